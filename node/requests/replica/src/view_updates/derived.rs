//! The view updates of one write, and the frame that holds them.

use std::borrow::Cow;
use std::cell::Cell;
use std::rc::Rc;

use cql_mutation::{Mutation, PartitionUpdate, ViewBudget, ViewUpdate, ViewUpdates};
use cql_types::{Seconds, ShardId, Space, Token, WriteTime};
use node_env::{NodeClock, injected_bug};
use node_storage::{LogPosition, WriteBatch};
use smallvec::SmallVec;
use system_tables::system::messina_view_updates;
use tokio::sync::oneshot;

use super::backlog::{
    BasePartition, BaseWrite, PendingUpdate, ViewBacklog, ViewMutation, ViewWork,
};
use super::ticket::{Applied, Ticket};
use crate::batchlog_entry;
use crate::error::ApplyError;
use crate::fencing::{FencingToken, Origin};
use crate::view::{Route, ShardView};

/// About what the rows of a write's pending updates take in a frame beside their mutations.
const ROWS_BYTES: usize = 256;

/// Where and when view updates are derived.
#[derive(Clone, Copy)]
pub(crate) struct Derivation<'s> {
    pub(crate) state: &'s ShardView,
    /// This shard, unless tablets are moving to it.
    pub(crate) shard: Option<ShardId>,
    pub(crate) now: Seconds,
    /// Whether the write has come in a stream.
    pub(crate) is_streamed: bool,
    /// The most bytes of one commit log frame.
    pub(crate) frame_max: usize,
}

/// The shard that logs a base write with its view updates.
#[derive(Clone, Copy)]
pub(crate) struct BaseShard<'s> {
    pub(crate) state: &'s ShardView,
    pub(crate) shard: ShardId,
    pub(crate) clock: &'s NodeClock,
    pub(crate) backlog: &'s Rc<ViewBacklog>,
}

/// All that a write does to one base partition, if that may change a view.
pub(crate) struct AffectedPartition<'w> {
    pub(crate) route: Rc<Route>,
    pub(crate) space: Space,
    pub(crate) write: Cow<'w, Mutation>,
}

/// The partitions of a write that this node stores, and whose views it may change.
pub(crate) fn affected_partitions<'w>(
    state: &ShardView,
    mutations: &'w [Mutation],
) -> SmallVec<AffectedPartition<'w>, 1> {
    let affected = mutations.iter().filter_map(|write| {
        let route = state.route(write.table)?;
        let space = route.space(write.token)?;
        let is_affected = route
            .views()
            .iter()
            .any(|view| view.is_affected_by(&write.update));
        is_affected.then_some(AffectedPartition {
            route,
            space,
            write: Cow::Borrowed(write),
        })
    });
    let mut affected: SmallVec<_, 1> = affected.collect();
    // Apart, two writes to one row would not retract each other.
    affected.sort_by(|a, b| (a.write.table, &a.write.key).cmp(&(b.write.table, &b.write.key)));
    affected.dedup_by(|next, kept| {
        let is_same = (next.write.table, &next.write.key) == (kept.write.table, &kept.write.key);
        if is_same {
            let update = &mut kept.write.to_mut().update;
            *update = std::mem::take(update).merge(next.write.update.clone());
        }
        is_same
    });
    affected
}

/// The view updates of a write, by where they go.
#[derive(Default)]
pub(crate) struct Derived {
    /// Their only replica is this shard, or they are for the base partition itself.
    local: Vec<Mutation>,
    synchronous: Vec<ViewMutation>,
    asynchronous: Vec<ViewMutation>,
    /// Those with synchronous views.
    partitions: SmallVec<BasePartition, 1>,
    skipped: u64,
    /// What earlier partitions of the write have left.
    budget: Option<ViewBudget>,
    /// Whether the write deletes so many rows that it is stored now, and applied piece by piece.
    is_deferred: bool,
}

/// A pending update whose frame is about to be appended.
type Staged = (WriteTime, WriteTime, usize, ViewWork);

impl Derived {
    pub(crate) fn deferred() -> Self {
        Self {
            is_deferred: true,
            ..Self::default()
        }
    }

    /// Adds the updates of one partition.
    pub(crate) fn add(
        &mut self,
        Derivation {
            state,
            shard,
            now,
            is_streamed,
            frame_max,
        }: Derivation<'_>,
        AffectedPartition { route, write, .. }: &AffectedPartition<'_>,
        stored: &PartitionUpdate,
    ) {
        let budget = Some(self.budget.unwrap_or(ViewBudget::new(frame_max)));
        let mut derived = ViewUpdates {
            budget,
            ..ViewUpdates::default()
        };
        for updater in route.views() {
            if is_streamed {
                updater.derive_streamed(write, stored, now, &mut derived);
            } else {
                updater.derive(write, stored, now, &mut derived);
            }
            let view = updater.view();
            let is_synchronous = view
                .view
                .as_ref()
                .is_some_and(|view| view.synchronous_updates);
            if is_synchronous && self.partitions.last() != Some(&(write.table, write.token)) {
                self.partitions.push((write.table, write.token));
            }
            let is_local = |token: Token| {
                shard.is_some() && route.shard_of_views() == shard
                    || state.route(view.id).is_some_and(|view| {
                        view.is_local(token) && shard.is_some() && view.owner(token) == shard
                    })
            };
            for ViewUpdate {
                mutation,
                is_retraction,
            } in derived.updates.drain(..)
            {
                let may_pair =
                    !is_retraction || injected_bug!(state.local.bugs, RetractAtPartnerOnly);
                let pairs_with = may_pair.then_some((write.table, write.token));
                match (is_local(mutation.token), is_synchronous) {
                    (true, _) => self.local.push(mutation),
                    (false, true) => self.synchronous.push(ViewMutation {
                        mutation,
                        pairs_with,
                    }),
                    (false, false) => self.asynchronous.push(ViewMutation {
                        mutation,
                        pairs_with,
                    }),
                }
            }
        }
        self.local.append(&mut derived.base);
        self.budget = derived.budget;
        self.skipped += derived.skipped.len() as u64;
    }

    fn pending(&self) -> impl Iterator<Item = &Mutation> {
        self.synchronous
            .iter()
            .chain(&self.asynchronous)
            .map(|one| &one.mutation)
    }

    pub(crate) fn is_deferred(&self) -> bool {
        self.is_deferred
    }

    pub(crate) fn has_updates(&self) -> bool {
        !self.local.is_empty() || self.pending().next().is_some()
    }

    /// Whether it adds to the backlog.
    pub(crate) fn has_pending(&self) -> bool {
        self.is_deferred || self.pending().next().is_some()
    }

    /// No less than what it adds to the frame of its write.
    pub(crate) fn frame_bytes(&self) -> usize {
        let rows = if self.has_pending() { ROWS_BYTES } else { 0 };
        rows + WriteBatch::bytes_of(self.local.iter().chain(self.pending()))
    }

    /// Keeps the updates that fit into so many bytes of a frame, the shortest first.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let mut longest = bytes;
        while self.frame_bytes() > bytes && longest > 0 {
            self.local.retain(|one| one.encoded_len() < longest);
            for updates in [&mut self.synchronous, &mut self.asynchronous] {
                updates.retain(|one| one.mutation.encoded_len() < longest);
            }
            longest /= 2;
        }
    }

    /// The mutations of the frame, for a write that adds nothing to the backlog.
    pub(crate) fn add_local_to(&mut self, mutations: &mut Vec<Mutation>, backlog: &ViewBacklog) {
        backlog.counters.local.add(self.local.len() as u64);
        if self.skipped > 0 {
            backlog.counters.skipped.add(self.skipped);
        }
        mutations.append(&mut self.local);
    }

    /// Has `append` log the write and its view updates as one frame, and queues those that are pending.
    pub(crate) fn commit(
        mut self,
        BaseShard {
            state,
            shard,
            clock,
            backlog,
        }: BaseShard<'_>,
        mut mutations: Vec<Mutation>,
        origin: Origin,
        append: impl FnOnce(Vec<Mutation>, Option<WriteTime>) -> Result<LogPosition, ApplyError>,
    ) -> Result<Applied, ApplyError> {
        assert!(
            !self.is_deferred
                || origin.level.is_some()
                || injected_bug!(state.local.bugs, AcknowledgeDeferredDeletion),
            "a write without a ticket would be acknowledged before it is applied"
        );
        let version = match origin.fencing_token {
            FencingToken::Fenced(fence) => origin.level.map(|_| fence.version),
            FencingToken::Local | FencingToken::Planned(_) => None,
        };
        let send = |updates: Vec<_>| {
            backlog.counters.queued.add(updates.len() as u64);
            (!updates.is_empty()).then_some(ViewWork::Send {
                updates,
                level: origin.level,
                version,
            })
        };
        let awaited = if self.is_deferred {
            let mutations = std::mem::take(&mut mutations);
            Some(ViewWork::Delete(Box::new(BaseWrite { mutations, origin })))
        } else {
            send(std::mem::take(&mut self.synchronous))
        };
        self.add_local_to(&mut mutations, backlog);
        let mut last = None;
        let staged = [awaited, send(self.asynchronous)].map(|work| {
            let id = *last.insert(clock.write_time());
            work.map(|work| stage(state, shard, id, work, &mut mutations))
        });
        let position = append(mutations, origin.assigned.max(last))?;
        let mut own = None;
        for (staged, is_awaited) in staged.into_iter().zip([origin.level.is_some(), false]) {
            let Some((id, truncation, stored_bytes, work)) = staged else {
                continue;
            };
            let (writer, response) = is_awaited.then(oneshot::channel).unzip();
            own = own.or(response);
            let update = PendingUpdate {
                id,
                position,
                truncation,
                stored_bytes,
                partitions: if is_awaited {
                    self.partitions.clone()
                } else {
                    SmallVec::new()
                },
                writer: Cell::new(writer),
                memory_bytes: mutations_of(&work).map(ViewBacklog::bytes_of).sum(),
                is_deletion: matches!(work, ViewWork::Delete(_)),
                backlog: Rc::clone(backlog),
                _epoch: Rc::clone(&backlog.epoch.borrow()),
            };
            backlog.push(update, work);
        }
        let ticket = origin.level.zip(last).map(|(level, last)| {
            Box::new(Ticket {
                backlog: Rc::clone(backlog),
                level,
                own,
                partitions: self.partitions,
                last,
                is_deferred: self.is_deferred,
            })
        });
        Ok(Applied { position, ticket })
    }
}

fn mutations_of(work: &ViewWork) -> impl Iterator<Item = &Mutation> + Clone {
    let (updates, base) = match work {
        ViewWork::Send { updates, .. } => (&updates[..], &[][..]),
        ViewWork::Delete(write) => (&[][..], &write.mutations[..]),
    };
    updates.iter().map(|one| &one.mutation).chain(base)
}

/// Adds the row of a pending update to a frame.
fn stage(
    state: &ShardView,
    shard: ShardId,
    id: WriteTime,
    work: ViewWork,
    frame: &mut Vec<Mutation>,
) -> Staged {
    let truncation = state.last_truncation(mutations_of(&work).map(|mutation| mutation.table));
    let row = messina_view_updates::Row {
        id: id.0,
        mutations: batchlog_entry::encode(truncation, mutations_of(&work)),
    };
    let rows =
        match messina_view_updates::insert(&PendingUpdate::key(shard), &row, id).into_mutations() {
            Ok(rows) => rows,
            Err(error) => unreachable!("a pending view update does not fit its table: {error}"),
        };
    if !injected_bug!(state.local.bugs, ViewUpdatesOutsideFrame) {
        frame.extend(rows);
    }
    (id, truncation, row.mutations.len(), work)
}
