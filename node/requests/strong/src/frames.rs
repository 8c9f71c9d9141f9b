//! What the groups of a shard write in one turn, as few commit log frames in order.
//!
//! The commit log loses only its tail, so a later row that survives a crash vouches for all earlier ones.

use std::collections::VecDeque;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::{WriteTime, length_u32};
use node_raft::MemberId;
use node_replica::{ApplyError, ArchiveTime, Replica, ShardView, WriteBatch};
use system_tables::{Change, ShardLocal};

/// A frame takes no further part beyond so many bytes.
const FRAME_BYTES: usize = 256 << 10;

/// How long to wait before storage is asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Mutations that share a frame.
struct Part {
    mutations: Vec<Mutation>,
    /// The times of its first mutations in the archive of writes. The others get that of their frame.
    times: Vec<i64>,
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

/// Whether the tablet of a row has several replicas. Clients of an only replica expect its reads at `ONE` to see every
/// acknowledged write, also just after a crash.
fn is_replicated(state: &ShardView, mutation: &Mutation) -> bool {
    let route = state.route(mutation.table);
    route.is_some_and(|route| route.tablet(mutation.token).replicas.len() > 1)
}

/// The mutations keep their positions, because these tables have no Paxos state.
fn batch_of(
    state: &ShardView,
    mutations: Vec<Mutation>,
    assigned: WriteTime,
) -> Result<WriteBatch, ApplyError> {
    let mutations = mutations.into_iter().map(|one| {
        let space = state
            .route(one.table)
            .and_then(|route| route.space(one.token));
        Ok((space.ok_or(ApplyError::NoTable(one.table))?, one))
    });
    Ok(WriteBatch {
        mutations: mutations.collect::<Result<_, ApplyError>>()?,
        assigned: Some(assigned),
    })
}

impl Frames {
    pub(crate) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Adds rows of the Raft tables.
    pub(crate) fn push(&mut self, rows: Change<ShardLocal>) {
        match rows.into_mutations() {
            Ok(mutations) => self.push_part((mutations, Vec::new()), None),
            Err(error) => unreachable!("the state of a Raft group does not fit its table: {error}"),
        }
    }

    /// Adds the row of an entry of a Raft log.
    pub(crate) fn push_entry(&mut self, row: Mutation) {
        self.push_part((vec![row], Vec::new()), None);
    }

    /// Adds the writes of a committed entry, with the archive times of the first ones.
    pub(crate) fn push_writes(
        &mut self,
        writes: (Vec<Mutation>, Vec<i64>),
        member: MemberId,
        truncation: WriteTime,
    ) {
        self.push_part(writes, Some((member, truncation)));
    }

    fn push_part(
        &mut self,
        (mutations, times): (Vec<Mutation>, Vec<i64>),
        writer: Option<(MemberId, WriteTime)>,
    ) {
        self.parts.push_back(Part {
            bytes: WriteBatch::bytes_of(&mutations) + times.len() * ArchiveTime::BYTES,
            mutations,
            times,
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
        // The rows of committed entries need no sync of their own, behind which the next entry would wait.
        let is_recoverable =
            self.parts.iter().all(|part| part.writer.is_some()) && !store.is_archived();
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
            let mut dated = Vec::new();
            for Part {
                mutations,
                times,
                writer,
                ..
            } in self.parts.drain(..count)
            {
                let is_kept = |one: &Mutation| {
                    writer.is_none_or(|(member, truncation)| {
                        is_current(&state, one, member, truncation)
                    })
                };
                let times = times
                    .into_iter()
                    .zip(&mutations)
                    .filter(|(_, one)| is_kept(one));
                for ((time, _), mutation) in times.zip(length_u32(frame.len())..) {
                    dated.push(ArchiveTime { mutation, time });
                }
                frame.extend(mutations.into_iter().filter(is_kept));
            }
            if !dated.is_empty() && store.is_archived() {
                store.apply_dated(batch_of(&state, frame, assigned)?, &dated)?;
            } else if is_recoverable
                && !frame.is_empty()
                && frame.iter().all(|one| is_replicated(&state, one))
            {
                debug_assert!(
                    state.knows_columns(&frame),
                    "an entry has a column or field that this node has not applied"
                );
                store.apply_recoverable(batch_of(&state, frame, assigned)?)?;
            } else if !frame.is_empty() {
                replica.append(&state, frame, Some(assigned))?;
            }
        }
        Ok(())
    }
}
