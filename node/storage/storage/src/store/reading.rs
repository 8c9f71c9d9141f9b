//! Where a read runs: on its shard while the engine has its blocks in memory, and else on a thread that may wait for the disk.
//!
//! A round that needs the disk begins again there, with new copies of the memtables and a new snapshot.

use std::sync::Arc;

use cql_mutation::{DirectRead, ReadCommand, ReadResult, Reconciler, ReplicaRows};
use cql_schema::Table;

use super::read_threads::on_thread;
use super::shard::Shard;
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::memtable::Memtable;
use crate::read::{
    self, CacheAccess, Candidates, Copied, CopyBudget, DirectSources, MemtableShare, MergeScan,
    ReadOutput, ScanPoll, Skipper,
};
use crate::space::{SpaceRange, space_of};
use crate::statistics::shared::Statistics;
use crate::yield_now::yield_now;

/// One round of a read: it copies from memtables once, and merges that with one snapshot.
pub(super) struct Round<'a> {
    pub(super) table: &'a Arc<Table>,
    pub(super) command: &'a ReadCommand,
    pub(super) owned_ranges: &'a [SpaceRange],
    pub(super) number: u32,
    pub(super) candidates: Option<&'a Candidates>,
}

impl Round<'_> {
    /// `share` is for a limited scan in which another round follows at little cost if the copies are too few.
    fn copy(
        &self,
        memtables: &[&Memtable],
        share: Option<&MemtableShare>,
    ) -> Result<Copied, StorageError> {
        let Self { table, command, .. } = *self;
        let mut budget = CopyBudget::for_round(command, self.number);
        if let Some(share) = share {
            budget = budget.for_limited_scan(command, self.number, share);
        }
        match self.candidates {
            Some(candidates) => Ok(read::copy_candidates(
                table, command, candidates, memtables, budget,
            )),
            None => read::copy(table, command, self.owned_ranges, memtables, budget),
        }
    }
}

/// What a round gives.
pub(super) trait RoundOutput: Send + 'static {
    /// Whether the shard looks at its sockets between the turns. Otherwise the runtime does so only every few turns.
    const POLLS_SOCKETS: bool;
    /// Whether storage itself goes on where the copies of a round end.
    const JOINS_ROUNDS: bool;

    fn reconciler<'c>(command: &'c ReadCommand, table: &'c Table) -> Reconciler<'c>;

    fn of(scan: MergeScan<'_>) -> Self;
}

/// The live rows.
impl RoundOutput for ReadResult {
    /// A connection has a time slice of its own.
    const POLLS_SOCKETS: bool = false;
    const JOINS_ROUNDS: bool = true;

    fn reconciler<'c>(command: &'c ReadCommand, table: &'c Table) -> Reconciler<'c> {
        Reconciler::new(command, table)
    }

    fn of(scan: MergeScan<'_>) -> Self {
        scan.finish()
    }
}

/// The rows with all that is dead.
impl RoundOutput for ReplicaRows {
    /// View builds and checks read page after page.
    const POLLS_SOCKETS: bool = true;
    const JOINS_ROUNDS: bool = false;

    fn reconciler<'c>(command: &'c ReadCommand, table: &'c Table) -> Reconciler<'c> {
        Reconciler::retaining(command, table)
    }

    fn of(scan: MergeScan<'_>) -> Self {
        scan.finish_rows()
    }
}

/// `None` for a read that needs the disk.
pub(super) fn unless_blocking<T>(
    read: Result<Option<T>, StorageError>,
) -> Result<Option<T>, StorageError> {
    match read {
        Err(error) if error.is_would_block() => Ok(None),
        read => read,
    }
}

impl Shard {
    /// Reads in this turn; `None` if that needs the disk.
    #[inline]
    pub(super) fn read_cached<T>(
        &self,
        read: impl FnOnce(&[&Memtable], Reader) -> Result<Option<T>, StorageError>,
    ) -> Result<Option<T>, StorageError> {
        unless_blocking(self.with_memtables(false, read))
    }

    /// Reads single rows in this turn; `None` if they are large. It fails if it would block.
    #[inline]
    pub(super) fn read_single_rows(
        &self,
        table: &Table,
        command: &ReadCommand,
        keys: read::SingleKeys<'_>,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<ReadOutput>, StorageError> {
        let access = self.cache_access();
        let bypass_cache = self.bypasses_block_cache(table, command.bypass_cache);
        self.with_memtables(bypass_cache, |memtables, reader| {
            let cache = self.uses_row_cache(command.bypass_cache).then_some(access);
            read::read_single_rows(table, command, keys, owned_ranges, memtables, reader, cache)
        })
    }

    /// Runs a direct read in this turn; `None` if it is declined. It fails if it would block.
    #[inline]
    pub(super) fn feed_direct(
        &self,
        read: &mut DirectRead<'_>,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<LogPosition>, StorageError> {
        let (command, (token, key)) = (read.command(), read.partition());
        let Some(space) = space_of(owned_ranges, token) else {
            return Err(StorageError::TokenNotOwned { token });
        };
        let bypass_cache = match read.single_row() {
            Some(_) => self.bypasses_block_cache(read.table(), command.bypass_cache),
            None => command.bypass_cache,
        };
        let prefix = PartitionPrefix::in_buffer(space, token, key, self.key_buffer.take());
        let access = self.cache_access();
        let fed = self.with_lazy_snapshot(bypass_cache, |memtables, reader| {
            let sources = DirectSources {
                space,
                prefix: &prefix,
                memtables,
                reader,
                // A later snapshot may see the first flush into a lost range. The epoch is older than
                // that install, so the cache takes none of its rows.
                cache: self.uses_row_cache(command.bypass_cache).then_some(access),
            };
            sources.feed(read)
        });
        self.key_buffer.set(prefix.into_buffer());
        fed.map(|depends_on| (!read.is_declined()).then_some(depends_on))
    }

    /// A read takes it before its snapshot.
    #[inline]
    fn cache_access(&self) -> CacheAccess<'_> {
        CacheAccess {
            cache: &self.node.row_cache,
            epoch: self.node.row_cache.epoch(),
            sampler: &self.cache_sampler,
            counters: &self.counters,
        }
    }

    /// Only the snapshot knows which rows a damaged block has made incomplete.
    #[inline]
    fn uses_row_cache(&self, bypass_cache: bool) -> bool {
        !bypass_cache && !self.node.catalogs.spaces.has_losses()
    }

    /// Whether a read of single rows leaves the block cache alone.
    #[inline]
    fn bypasses_block_cache(&self, table: &Table, bypass_cache: bool) -> bool {
        bypass_cache
            || self.cache_sampler.bypasses_block_cache(table)
                && !self.node.catalogs.spaces.has_losses()
    }

    /// `needs_disk` says that an earlier part of the read did, and is set if this one does.
    pub(super) async fn read_round<T: RoundOutput>(
        &self,
        round: Round<'_>,
        needs_disk: &mut bool,
    ) -> Result<(T, LogPosition), StorageError> {
        if !*needs_disk {
            match self.read_on_shard(&round).await {
                Err(error) if error.is_would_block() => *needs_disk = true,
                read => return read,
            }
        }
        // On the heap, so that other reads do not carry it.
        Box::pin(self.read_on_thread(&round)).await
    }

    async fn read_on_shard<T: RoundOutput>(
        &self,
        round: &Round<'_>,
    ) -> Result<(T, LogPosition), StorageError> {
        let skipper = Skipper::new(&self.old_stretches, round.table);
        let is_limited_scan = T::JOINS_ROUNDS
            && round.candidates.is_none()
            && read::is_limited_scan(round.table, round.command);
        let share = is_limited_scan.then(|| self.memtable_shares.of(round.table.id));
        let (mut copied, reader) = self
            .with_memtables(round.command.bypass_cache, |memtables, reader| {
                Ok((round.copy(memtables, share)?, reader))
            })?;
        for (at, rows) in std::mem::take(&mut copied.shadowed) {
            self.active.borrow_mut().drop_rows_if_shadowed(at, &rows);
        }
        let (depends_on, copies) = (copied.depends_on, copied.partitions.len());
        let reconciler = T::reconciler(round.command, round.table);
        let statistics = &self.node.catalogs.statistics;
        let mut scan = MergeScan::new(
            round.command,
            reconciler,
            copied,
            reader,
            skipper,
            statistics,
        );
        while scan.poll()? == ScanPoll::Pending {
            if T::POLLS_SOCKETS {
                tokio::task::yield_now().await;
            } else {
                yield_now().await;
            }
        }
        if let Some(share) = share {
            let copies_read = copies - scan.copies_left();
            share.note(copies_read as u64, scan.partitions_read());
        }
        Ok((T::of(scan), depends_on))
    }

    async fn read_on_thread<T: RoundOutput>(
        &self,
        round: &Round<'_>,
    ) -> Result<(T, LogPosition), StorageError> {
        let input = || {
            let statistics = Arc::clone(&self.node.catalogs.statistics);
            let skipper = Skipper::new(&self.old_stretches, round.table);
            (
                Arc::clone(round.table),
                round.command.clone(),
                skipper,
                statistics,
            )
        };
        let take = |memtables: &[&Memtable]| round.copy(memtables, None);
        on_thread(self, round.command.bypass_cache, input, take, merge::<T>).await
    }
}

/// Merges copies of the memtables with their snapshot, on a read thread.
async fn merge<T: RoundOutput>(
    (table, command, skipper, statistics): &(Arc<Table>, ReadCommand, Skipper, Arc<Statistics>),
    copied: Copied,
    reader: Reader,
) -> Result<(T, LogPosition), StorageError> {
    let depends_on = copied.depends_on;
    let mut scan = MergeScan::new(
        command,
        T::reconciler(command, table),
        copied,
        reader,
        skipper.clone(),
        statistics,
    );
    while scan.poll()? == ScanPoll::Pending {
        yield_now().await;
    }
    Ok((T::of(scan), depends_on))
}
