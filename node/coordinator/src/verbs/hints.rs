//! `hints`: a replica applies writes that it has missed, but for those that a truncation has overtaken.
//!
//! ```text
//! count u32    for each mutation the truncation before it, i64    a request of `write`          little-endian
//! ```
//!
//! The replica compares the truncations, not the sender: TRUNCATE is answered when all replicas know of it, and the node
//! with the hints may not have heard of it then. No clock is asked.

use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::{HostId, WriteTime, length_u32};
use node_env::{Deadline, injected_bug};
use node_replica::{Fence, WriteBatch};
use node_rpc::{HandlerResult, Request, verb};

use super::answer::of_write;
use super::write_request::WriteRequest;
use crate::coordinator::Coordinator;
use crate::error::WriteError;
use crate::truncation::tables_of;

pub(super) fn encode(truncations: &[WriteTime], write: &WriteRequest) -> Vec<u8> {
    let mut out = length_u32(truncations.len()).to_le_bytes().to_vec();
    out.extend(truncations.iter().flat_map(|time| time.0.to_le_bytes()));
    out.extend(write.as_bytes());
    out
}

pub(super) fn decode(bytes: &[u8]) -> Option<(Vec<WriteTime>, &[u8])> {
    let (count, rest) = bytes.split_first_chunk()?;
    let (times, write) =
        rest.split_at_checked((u32::from_le_bytes(*count) as usize).checked_mul(8)?)?;
    let times = times.as_chunks().0.iter();
    Some((
        times
            .map(|time| WriteTime(i64::from_le_bytes(*time)))
            .collect(),
        write,
    ))
}

impl Coordinator {
    /// Brings mutations to the node that has missed them, each with the last truncation of its table before it.
    pub(crate) async fn send_hints(
        &self,
        host: HostId,
        hints: &[(WriteTime, Mutation)],
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let (truncations, mutations): (Vec<_>, Vec<_>) = hints.iter().cloned().unzip();
        let request = encode(
            &truncations,
            &WriteRequest::new(
                Fence {
                    version: self.state().topology.version,
                    truncation: truncations.iter().copied().max(),
                },
                &mutations,
            ),
        );
        drop(mutations);
        if host == self.state().local.host_id {
            return self.take_hints(&request, deadline).await;
        }
        self.call_to_write(host, &verb::HINTS, &request, deadline)
            .await
    }

    async fn take_hints(&self, body: &[u8], deadline: Deadline) -> Result<(), WriteError> {
        let damaged = || WriteError::Refused {
            why: "hints do not have one truncation each".to_owned(),
        };
        let (truncations, write) = decode(body).ok_or_else(damaged)?;
        let (mut fence, mutations) =
            super::write_request::decode(write).map_err(|why| WriteError::Refused { why })?;
        self.admit_write(fence, &mutations, deadline).await?;
        if deadline.has_passed() {
            // The sender's margin for the call is used up: a tombstone that covers one may be gone.
            return Err(WriteError::Failed {
                why: "the hints have waited for too long".to_owned(),
            });
        }
        if truncations.len() != mutations.len() {
            return Err(damaged());
        }
        let state = self.state();
        let mut wanted = Vec::with_capacity(mutations.len());
        for (truncation, mutation) in truncations.into_iter().zip(mutations) {
            // Refusing what this node's log can never take would hold up all hints behind it.
            let fits = WriteBatch::bytes_of([&mutation]) <= self.replica.store().batch_max();
            if !fits {
                tracing::warn!(
                    table = %mutation.table,
                    bytes = mutation.encoded_len(),
                    "a hint is too large for the commit log, and is discarded; raise commitlog_segment_size_in_mb"
                );
            }
            if fits
                && (truncation == state.last_truncation([mutation.table])
                    || injected_bug!(self.bugs, ReplayTruncatedHints))
            {
                wanted.push(mutation);
            } else {
                self.counters.hints_discarded.add(1);
            }
        }
        fence.truncation = Some(state.last_truncation(tables_of(&wanted)));
        drop(state);
        self.write_in_frames(wanted, fence.into(), deadline).await
    }
}

pub(super) async fn serve(coordinator: Rc<Coordinator>, request: Request) -> HandlerResult {
    Ok(of_write(
        coordinator
            .take_hints(&request.body, request.deadline)
            .await,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_stay_what_they_are() {
        let write = WriteRequest::new(
            Fence {
                version: 7,
                truncation: None,
            },
            &[],
        );
        let bytes = encode(&[WriteTime(0x0102)], &write);
        assert_eq!(
            bytes,
            [1, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0]
        );
        assert_eq!(
            decode(&bytes),
            Some((vec![WriteTime(0x0102)], write.as_bytes()))
        );
        assert!((0..12).all(|end| decode(&bytes[..end]).is_none()));
        assert_eq!(decode(&[0xff; 64]), None);
    }
}
