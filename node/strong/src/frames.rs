//! What the groups of a shard write in one turn, as few commit log frames in order.
//!
//! The commit log loses only its tail, so a later row that survives a crash vouches for all earlier ones.

use std::collections::VecDeque;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::WriteTime;
use node_raft::MemberId;
use node_replica::{ApplyError, Replica, ShardView, WriteBatch};
use system_tables::{Change, ShardLocal};

/// A frame takes no further part beyond so many bytes.
const FRAME_BYTES: usize = 256 << 10;

/// How long to wait before storage is asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Mutations that share a frame.
struct Part {
    mutations: Vec<Mutation>,
    bytes: usize,
    /// For rows of a tablet: the member that applies them, and the truncation that they follow.
    writer: Option<(MemberId, WriteTime)>,
}

#[derive(Default)]
pub(crate) struct Frames {
    parts: VecDeque<Part>,
}

/// Whether a row still belongs here. The table may have been truncated, or the tablet have left, while storage was full.
fn is_current(
    state: &ShardView,
    mutation: &Mutation,
    member: MemberId,
    truncation: WriteTime,
) -> bool {
    state.route(mutation.table).is_some_and(|route| {
        let group = route.tablet(mutation.token).raft_group.as_ref();
        route.truncation() == truncation
            && route.owner(mutation.token).is_some()
            && group.and_then(|group| group.member(state.local.host_id)) == Some(member.get())
    })
}

impl Frames {
    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Adds rows of the Raft tables.
    pub(crate) fn push(&mut self, rows: Change<ShardLocal>) {
        match rows.into_mutations() {
            Ok(mutations) => self.push_part(mutations, None),
            Err(error) => unreachable!("the state of a Raft group does not fit its table: {error}"),
        }
    }

    /// Adds the writes of a committed entry.
    pub(crate) fn push_writes(
        &mut self,
        mutations: Vec<Mutation>,
        member: MemberId,
        truncation: WriteTime,
    ) {
        self.push_part(mutations, Some((member, truncation)));
    }

    fn push_part(&mut self, mutations: Vec<Mutation>, writer: Option<(MemberId, WriteTime)>) {
        self.parts.push_back(Part {
            bytes: WriteBatch::bytes_of(&mutations),
            mutations,
            writer,
        });
    }

    /// Appends everything, waiting for as long as storage is full: the other members go on without this one meanwhile.
    /// `assigned` is not before any row of the Raft tables.
    pub(crate) async fn write(
        &mut self,
        replica: &Replica,
        assigned: WriteTime,
    ) -> Result<(), ApplyError> {
        let store = replica.store();
        let bytes_max = FRAME_BYTES.min(store.batch_max());
        // One delay for all frames of a turn: no group sends heartbeats meanwhile.
        let mut is_first = true;
        while !self.parts.is_empty() {
            let (mut count, mut bytes, mut length) = (0, 0, 0);
            for part in &self.parts {
                if count > 0 && bytes + part.bytes > bytes_max {
                    break;
                }
                (count, bytes, length) =
                    (count + 1, bytes + part.bytes, length + part.mutations.len());
            }
            let is_throttled = std::mem::take(&mut is_first) && !store.can_admit(bytes);
            if (is_throttled || store.is_full(bytes))
                && let Err(error) = Box::pin(store.admit(bytes)).await
            {
                tracing::debug!(%error, "the Raft groups of a shard wait for storage");
                tokio::time::sleep(RETRY_INTERVAL).await;
                continue;
            }
            let (state, mut frame) = (replica.state(), Vec::with_capacity(length));
            for Part {
                mutations, writer, ..
            } in self.parts.drain(..count)
            {
                frame.extend(mutations.into_iter().filter(|one| {
                    writer.is_none_or(|(member, truncation)| {
                        is_current(&state, one, member, truncation)
                    })
                }));
            }
            if !frame.is_empty() {
                replica.append(&state, frame, Some(assigned))?;
            }
        }
        Ok(())
    }
}
