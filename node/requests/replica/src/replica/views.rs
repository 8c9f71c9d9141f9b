//! Writes to tables with views: locks, reads, derives, and appends one frame; see [`crate::view_updates`].

use std::collections::BTreeSet;
use std::rc::Rc;
use std::slice;
use std::time::Duration;

use cql_mutation::{ClusteringKey, Mutation, PARTITION_END, PartitionUpdate, Slice};
use node_cluster::ClusterState;
use node_env::{Deadline, injected_bug};
use node_storage::{LogPosition, StorageError};

use super::Replica;
use crate::error::ApplyError;
use crate::fencing::Origin;
use crate::partition_locks::PartitionGuard;
use crate::view::ShardView;
use crate::view_updates::{
    AffectedPartition, Applied, BaseShard, BaseWrite, DeletionId, Derivation, Derived, Extent,
    LossCause, PendingUpdate, StoredReader, affected_partitions, deletes_ranges, deletions_within,
};
use crate::write_routing::logged_bytes;

/// The rows in a piece of a large deletion, unless their keys are long.
const PIECE_ROWS: u64 = 256;

/// How long one attempt of a hint or repair works on a large deletion: less than a step of a repair may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(50);

/// How long a hint or repair waits for the memory of the backlog: no longer than any sender of hints waits.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(1);

/// Applies writes to tables with views on one shard.
#[derive(Clone, Copy)]
pub struct ViewWriter<'r> {
    replica: &'r Replica,
    origin: Origin,
    /// For streamed rows: whether their session is open in a state.
    is_open: Option<&'r dyn Fn(&ClusterState) -> bool>,
    /// Whether it waits for room in the backlog, instead of being refused.
    waits_for_room: bool,
}

/// The view updates of a write. They hold in their state, until the poll in which they were derived ends.
pub(super) struct Prepared {
    state: Rc<ShardView>,
    derived: Derived,
    _locks: Vec<PartitionGuard>,
}

impl Prepared {
    pub(super) fn is_deferred(&self) -> bool {
        self.derived.is_deferred()
    }
}

fn read_failed(error: &StorageError) -> ApplyError {
    match error {
        StorageError::RowOutgrowsPage => ApplyError::ViewUpdatesTooLarge,
        error => ApplyError::ViewRead(error.to_string().into()),
    }
}

impl<'r> ViewWriter<'r> {
    pub(super) fn new(replica: &'r Replica, origin: Origin) -> Self {
        Self {
            replica,
            origin,
            is_open: None,
            waits_for_room: false,
        }
    }

    /// Writes the rows of a stream. Those that meet others here have their view updates derived, and nothing is written in a
    /// state in which `is_open` does not hold.
    ///
    /// # Errors
    /// As [`Replica::write`]; a large deletion may be applied in part.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn write_streamed(
        replica: &'r Replica,
        mutations: Vec<Mutation>,
        origin: Origin,
        is_open: &'r dyn Fn(&ClusterState) -> bool,
    ) -> Result<(), ApplyError> {
        let writer = Self {
            replica,
            origin,
            is_open: Some(is_open),
            waits_for_room: true,
        };
        replica.view_backlog.await_room().await;
        let mut prepared = writer.admit(&mutations, Extent::Bounded).await?;
        if prepared.is_deferred() {
            drop(prepared);
            writer.delete_in_pieces(&mutations).await?;
            prepared = writer.admit(&mutations, Extent::NamedRows).await?;
        }
        writer.commit(prepared, mutations).map(drop)
    }

    /// Applies the large deletion of a pending update, and responds to its writer. Returns whether it is applied.
    ///
    /// # Cancel safety
    /// It may be applied in part.
    pub async fn finish_deletion(
        replica: &'r Replica,
        pending: &PendingUpdate,
        write: BaseWrite,
    ) -> bool {
        let (writer, mutations) = (
            Self {
                waits_for_room: true,
                ..Self::new(replica, write.origin)
            },
            write.mutations,
        );
        let applied = async {
            writer.delete_in_pieces(&mutations).await?;
            let prepared = writer.admit(&mutations, Extent::NamedRows).await?;
            let applied = writer.commit(prepared, mutations)?;
            replica
                .store
                .durable(applied.position)
                .await
                .map_err(ApplyError::Log)?;
            Ok::<_, ApplyError>(applied)
        };
        let Ok(applied) = applied.await else {
            pending.respond(Err(ApplyError::DeletionPending));
            return false;
        };
        pending.respond(applied.await_views(Deadline::never()).await);
        true
    }

    /// Applies a checked write in this poll, if it has nothing to wait for.
    #[inline(never)]
    pub(super) fn apply_now(
        self,
        state: &ShardView,
        mut mutations: Vec<Mutation>,
    ) -> Result<LogPosition, ApplyError> {
        let replica = self.replica;
        let partitions = affected_partitions(state, &mutations);
        if !partitions.is_empty() {
            let is_local =
                |one: &AffectedPartition<'_>| one.route.shard_of_views() == Some(replica.shard);
            let may_be_done = partitions.iter().all(is_local)
                && replica.view_backlog.is_acknowledged()
                && !self.is_locked(&partitions);
            let derived = if may_be_done {
                self.derive_now(state, &partitions)?
            } else {
                None
            };
            drop(partitions);
            let fits = |derived: &Derived| {
                let bytes = logged_bytes(&mutations) + derived.frame_bytes();
                !derived.has_pending() && replica.store.can_admit(bytes)
            };
            let Some(mut derived) = derived.filter(fits) else {
                return Err(ApplyError::MustWait(mutations));
            };
            derived.add_local_to(&mut mutations, &replica.view_backlog);
            return replica.append(state, mutations, self.origin.assigned);
        }
        drop(partitions);
        replica.append(state, mutations, self.origin.assigned)
    }

    /// Applies a write that storage has admitted without its view updates.
    pub(super) async fn write(self, mutations: Vec<Mutation>) -> Result<Applied, ApplyError> {
        let backlog = &self.replica.view_backlog;
        let mut prepared = self.prepare_admitted(&mutations, Extent::Bounded).await?;
        // A page of hints has several frames. If the first ones made it refuse the last, they would do so in every retry.
        let mut deadline = None;
        while self.origin.level.is_none()
            && prepared.derived.has_pending()
            && backlog.is_only_memory_full()
        {
            drop(prepared);
            // A hint must not be applied long after its sender has given up.
            let deadline = deadline.get_or_insert_with(|| Deadline::after(MEMORY_TIMEOUT));
            let waited = deadline.run(backlog.await_memory()).await;
            if waited.is_err() {
                backlog.counters.refused.add(1);
                return Err(ApplyError::ViewBacklogFull);
            }
            prepared = Box::pin(self.admit(&mutations, Extent::Bounded)).await?;
        }
        if !prepared.is_deferred()
            || self.origin.level.is_some()
            || injected_bug!(self.replica.store.bugs(), AcknowledgeDeferredDeletion)
        {
            return self.commit(prepared, mutations);
        }
        drop(prepared);
        // Its sender repeats it until it is acknowledged, so storing each attempt would only fill the backlog.
        let writer = Self {
            waits_for_room: true,
            ..self
        };
        let deleting = Box::pin(writer.delete_in_pieces(&mutations));
        match Deadline::after(ATTEMPT_TIMEOUT).run(deleting).await {
            Ok(Ok(())) => {}
            // The error has only the piece.
            Ok(Err(ApplyError::Moved(_))) => return Err(ApplyError::Moved(mutations)),
            Ok(Err(error)) => return Err(error),
            Err(_) => return Err(ApplyError::DeletionUnfinished),
        }
        let prepared = writer.admit(&mutations, Extent::NamedRows).await?;
        writer.commit(prepared, mutations)
    }

    async fn admit(self, mutations: &[Mutation], extent: Extent) -> Result<Prepared, ApplyError> {
        self.replica.store.admit(logged_bytes(mutations)).await?;
        self.prepare_admitted(mutations, extent).await
    }

    /// Derives the view updates of a write, so that its frame fits, and the log has room for it.
    pub(super) async fn prepare_admitted(
        self,
        mutations: &[Mutation],
        extent: Extent,
    ) -> Result<Prepared, ApplyError> {
        let (store, base_bytes) = (&self.replica.store, logged_bytes(mutations));
        let mut admitted = base_bytes;
        loop {
            let mut prepared = self.prepare(mutations, extent).await?;
            let room = store.batch_max().saturating_sub(base_bytes);
            if prepared.derived.has_updates() && prepared.derived.frame_bytes() > room {
                if extent == Extent::Bounded && mutations.iter().any(deletes_ranges) {
                    prepared.derived = Derived::deferred();
                } else {
                    self.give_up(mutations, extent)?;
                    prepared.derived.shrink_to(room);
                }
            }
            let bytes = base_bytes + prepared.derived.frame_bytes();
            if bytes <= admitted || bytes > store.batch_max() || store.has_log_space(bytes) {
                return Ok(prepared);
            }
            drop(prepared);
            store.admit(bytes).await?;
            admitted = bytes;
        }
    }

    /// The view updates of a write are too large. A client's write is refused, but one that other replicas have, or that Paxos has
    /// decided, must be applied.
    fn give_up(self, mutations: &[Mutation], extent: Extent) -> Result<(), ApplyError> {
        let is_commit = |one: &Mutation| {
            one.update
                .rows
                .last()
                .is_some_and(|(key, _)| key.as_bytes() == PARTITION_END)
        };
        match extent {
            Extent::Piece => Err(ApplyError::ViewUpdatesTooLarge),
            Extent::Bounded if self.origin.level.is_some() && !mutations.iter().any(is_commit) => {
                Err(ApplyError::ViewUpdatesTooLarge)
            }
            Extent::Bounded | Extent::NamedRows => {
                let losses = &self.replica.view_backlog.losses;
                mutations
                    .iter()
                    .for_each(|one| losses.note(Some(one.table), LossCause::TooLarge));
                Ok(())
            }
        }
    }

    async fn prepare(self, mutations: &[Mutation], extent: Extent) -> Result<Prepared, ApplyError> {
        let (replica, mut locks) = (self.replica, Vec::new());
        let skips_locks = injected_bug!(replica.store.bugs(), SkipViewLock);
        // What one poll could not read without the locks, it cannot read with them either.
        let mut is_tried = false;
        loop {
            replica.await_tablets(mutations).await;
            let state = replica.state();
            let is_here = replica
                .holds(&state, mutations, self.origin.fencing_token)
                .is_some();
            let partitions = affected_partitions(&state, if is_here { mutations } else { &[] });
            // Without partitions nothing may wait, since `is_same_for` would not notice that they are back.
            let may_try = !is_tried || partitions.is_empty();
            if may_try && (!locks.is_empty() || !self.is_locked(&partitions)) {
                if let Some(derived) = self.derive_now(&state, &partitions)? {
                    return Ok(Prepared {
                        state,
                        derived,
                        _locks: locks,
                    });
                }
                is_tried = true;
            }
            if locks.is_empty() && !skips_locks {
                // In one order, so that two batches cannot wait for each other.
                for (table, token) in
                    BTreeSet::from_iter(mutations.iter().map(|one| (one.table, one.token)))
                {
                    let lock = replica.view_locks.lock(table, token).await;
                    locks.push(lock.map_err(|_| ApplyError::ViewBacklogFull)?);
                }
                continue;
            }
            let stored = self.read(&partitions, extent).await;
            if skips_locks {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            let newest = replica.state();
            if is_same_for(&partitions, &state, &newest) {
                let derived = stored?.map_or_else(Derived::deferred, |stored| {
                    let mut derived = Derived::default();
                    for (partition, stored) in partitions.iter().zip(&stored) {
                        self.derive(&newest, partition, stored, &mut derived);
                    }
                    derived
                });
                return Ok(Prepared {
                    state: newest,
                    derived,
                    _locks: locks,
                });
            }
        }
    }

    fn is_locked(self, partitions: &[AffectedPartition<'_>]) -> bool {
        partitions.iter().any(|one| {
            self.replica
                .view_locks
                .is_locked(one.write.table, one.write.token)
        })
    }

    /// `None` if the rows cannot be read in this poll.
    fn derive_now(
        self,
        state: &ShardView,
        partitions: &[AffectedPartition<'_>],
    ) -> Result<Option<Derived>, ApplyError> {
        let mut derived = Derived::default();
        for partition in partitions {
            let stored = StoredReader(&self.replica.store).read_now(partition);
            let Some(stored) = stored.map_err(|error| read_failed(&error))? else {
                return Ok(None);
            };
            self.derive(state, partition, &stored, &mut derived);
        }
        Ok(Some(derived))
    }

    fn derive(
        self,
        state: &ShardView,
        partition: &AffectedPartition<'_>,
        stored: &PartitionUpdate,
        out: &mut Derived,
    ) {
        let replica = self.replica;
        let shard = (!replica.pending_tablets.borrow().any_pending()).then_some(replica.shard);
        let derivation = Derivation {
            state,
            shard,
            now: replica.clock.expiry_seconds(),
            is_streamed: self.is_open.is_some(),
            frame_max: replica.store.batch_max(),
        };
        out.add(derivation, partition, stored);
    }

    /// The stored rows of each partition; `None` if the write deletes too many.
    async fn read(
        self,
        partitions: &[AffectedPartition<'_>],
        extent: Extent,
    ) -> Result<Option<Vec<PartitionUpdate>>, ApplyError> {
        let _permit = self.replica.view_reads.acquire().await;
        let (reader, mut all, mut deleted) = (StoredReader(&self.replica.store), Vec::new(), 0);
        for partition in partitions {
            // One partition may have kept the others from being read by key.
            if partitions.len() > 1
                && let Some(stored) = reader
                    .read_if_new(partition)
                    .map_err(|error| read_failed(&error))?
            {
                all.push(stored);
                continue;
            }
            let stored = match reader.read(partition, extent).await {
                Ok(Some(stored)) => stored,
                Ok(None) => return Ok(None),
                Err(StorageError::RowOutgrowsPage) => {
                    self.give_up(slice::from_ref(&partition.write), extent)?;
                    PartitionUpdate::default()
                }
                Err(error) => return Err(read_failed(&error)),
            };
            deleted += stored
                .rows
                .len()
                .saturating_sub(partition.write.update.rows.len()) as u64;
            if extent == Extent::Bounded && deleted > StoredReader::DELETED_ROWS_MAX {
                return Ok(None);
            }
            all.push(stored);
        }
        Ok(Some(all))
    }

    /// Appends a write with its view updates, in the poll in which they were derived.
    pub(super) fn commit(
        self,
        prepared: Prepared,
        mut mutations: Vec<Mutation>,
    ) -> Result<Applied, ApplyError> {
        let (
            replica,
            Prepared {
                state,
                derived,
                _locks,
            },
        ) = (self.replica, prepared);
        let backlog = &replica.view_backlog;
        if self.is_open.is_some_and(|is_open| !is_open(&state)) {
            return Err(ApplyError::Stale);
        }
        replica.check(&state, &mut mutations, &self.origin)?;
        if derived.has_pending() && backlog.is_full() && !self.waits_for_room {
            backlog.counters.refused.add(1);
            return Err(ApplyError::ViewBacklogFull);
        }
        let shard = BaseShard {
            state: &state,
            shard: replica.shard,
            clock: &replica.clock,
            backlog,
        };
        derived.commit(shard, mutations, self.origin, |frame, assigned| {
            replica.append(&state, frame, assigned)
        })
    }

    /// Applies the range and partition deletions of a write as range tombstones over a few rows each. A write that comes in
    /// between is shadowed by the pieces before it, or is seen by those after it.
    async fn delete_in_pieces(self, mutations: &[Mutation]) -> Result<(), ApplyError> {
        for write in mutations.iter().filter(|write| deletes_ranges(write)) {
            let id = DeletionId::of(self.replica.state().space(write.table, write.token), write);
            let (mut rest, mut rows) = (self.replica.deletions.rest(id), PIECE_ROWS);
            while rest.start < rest.end {
                self.replica.view_backlog.await_room().await;
                let piece = Slice {
                    start: rest.start.clone(),
                    end: self.end_of_piece(write, &rest, rows).await?,
                };
                let deletions = vec![deletions_within(write, &piece)];
                // A single row that is too large is deleted all the same.
                let prepared = match self.admit(&deletions, Extent::Piece).await {
                    Err(ApplyError::ViewUpdatesTooLarge) if rows > 1 => {
                        rows /= 2;
                        continue;
                    }
                    Err(ApplyError::ViewUpdatesTooLarge) => {
                        self.give_up(&deletions, Extent::NamedRows)?;
                        self.admit(&deletions, Extent::NamedRows).await?
                    }
                    prepared => prepared?,
                };
                self.commit(prepared, deletions)?;
                rest = self.replica.deletions.advance(id, piece.end);
                rows = PIECE_ROWS.min(2 * rows);
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn end_of_piece(
        self,
        write: &Mutation,
        rest: &Slice,
        rows: u64,
    ) -> Result<ClusteringKey, ApplyError> {
        let deletions = [deletions_within(write, rest)];
        let Some(partition) = affected_partitions(&self.replica.state(), &deletions).pop() else {
            return Ok(rest.end.clone());
        };
        let _permit = self.replica.view_reads.acquire().await;
        let end = StoredReader(&self.replica.store)
            .end_of_piece(&partition, rows)
            .await;
        Ok(end
            .map_err(|error| read_failed(&error))?
            .unwrap_or_else(|| rest.end.clone()))
    }
}

/// Whether rows that were read in one state are those of the same tables, with the same views, in another.
fn is_same_for(
    partitions: &[AffectedPartition<'_>],
    before: &ShardView,
    after: &ShardView,
) -> bool {
    before.tablets.moves() == after.tablets.moves()
        && before.schema.version() == after.schema.version()
        && partitions
            .iter()
            .all(|one| after.space(one.write.table, one.write.token) == Some(one.space))
}
