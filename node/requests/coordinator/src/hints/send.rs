//! Sends hints to one node.

use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::HostId;
use node_env::{Deadline, NodeClock};
use node_replica::messages::hints::encode;
use node_replica::messages::write::WriteRequest;
use node_replica::{Fence, LocalShards, ReplicaService, ShardView, WriteError};
use node_rpc::verb;

use super::manager::{Hint, HintManager, Retention};
use crate::remote_replicas::{RemoteReplicas, write_result};

/// Sends hints, whichever queue or batch they come from.
pub(crate) struct HintSender<'a> {
    pub(super) local: &'a LocalShards,
    pub(super) remote: &'a RemoteReplicas,
    pub(super) clock: &'a NodeClock,
    replica_service: &'a Rc<ReplicaService>,
}

impl<'a> HintSender<'a> {
    pub(crate) fn of(hints: &'a HintManager) -> Self {
        Self {
            local: &hints.local,
            remote: &hints.remote,
            clock: &hints.clock,
            replica_service: &hints.replica_service,
        }
    }

    /// Sends hints, and returns how many. One that its node will never take is left out, or it would block the queue.
    /// But an only copy waits until its node has the memory for it.
    pub(super) async fn send_deliverable(
        &self,
        target: HostId,
        hints: &[Hint],
        version: i64,
        deadline: Deadline,
    ) -> Result<u64, WriteError> {
        let (mut unsent, mut sent) = (vec![hints], 0);
        while let Some(hints) = unsent.pop() {
            let sending = self.send_hints(target, hints, version, deadline);
            match (sending.await, hints) {
                (Ok(()), _) => sent += hints.len() as u64,
                (Err(error @ WriteError::TooLarge(_)), [hint])
                    if hint.retention == Retention::OnlyCopy =>
                {
                    return Err(error);
                }
                (Err(error), [hint]) if error.is_rejection() => tracing::warn!(
                    node = %target,
                    table = %hint.mutation.table,
                    %error,
                    "discarding a hint that its target rejects; the replica misses this write"
                ),
                (Err(error), [_, _, ..]) if error.is_rejection() => {
                    let (first, second) = hints.split_at(hints.len() / 2);
                    unsent.extend([second, first]);
                }
                (Err(error), _) => return Err(error),
            }
        }
        Ok(sent)
    }

    /// Brings mutations to the node that has missed them, each with the last truncation of its table before it.
    async fn send_hints(
        &self,
        host: HostId,
        hints: &[Hint],
        version: i64,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let (truncations, mutations): (Vec<_>, Vec<_>) = hints
            .iter()
            .map(|hint| (hint.truncation, hint.mutation.clone()))
            .unzip();
        let request = encode(
            &truncations,
            &WriteRequest::new(
                Fence {
                    version,
                    truncation: truncations.iter().copied().max(),
                },
                &mutations,
            ),
        );
        drop(mutations);
        if host == self.local.state().local.host_id {
            return self.replica_service.apply_hints(&request, deadline).await;
        }
        let response = self.remote.call(host, &verb::HINTS, &request, deadline);
        write_result(host, response.await)
    }

    /// Sends a part of a logged batch as hints, which a replica takes whatever the size of its commit log.
    pub(crate) async fn send_as_hints(
        &self,
        state: &ShardView,
        host: HostId,
        mutations: &[Mutation],
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let hints = Vec::from_iter(mutations.iter().map(|mutation| Hint {
            mutation: mutation.clone(),
            truncation: state.last_truncation([mutation.table]),
            began: self.clock.newest_time(),
            retention: Retention::OnlyCopy,
        }));
        let mut unsent = vec![hints.as_slice()];
        while let Some(part) = unsent.pop() {
            let sending = self.send_hints(host, part, state.topology.version, deadline);
            match sending.await {
                Err(WriteError::TooLarge(_)) if part.len() > 1 => {
                    let (first, second) = part.split_at(part.len() / 2);
                    unsent.extend([second, first]);
                }
                sent => sent?,
            }
        }
        Ok(())
    }
}
