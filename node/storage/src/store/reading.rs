//! Where a read runs: on its shard while the engine has its blocks in memory, and else on a thread that may wait for the disk.
//!
//! A round that needs the disk begins again there, with new copies of the memtables and a new snapshot.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use backend::ReadOptions;
use cql_mutation::{ReadCommand, Reconciler, ReplicaRows};
use cql_schema::Table;
use cql_types::PartitionKey;
use tokio::sync::oneshot;

use super::shard::Shard;
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::memtable::Memtable;
use crate::read::{
    self, CacheAccess, Candidates, Copied, CopyBudget, MergeScan, ReadOutput, ScanOutput, ScanPoll,
};
use crate::space::SpaceRange;
use crate::yield_now::yield_now;

/// One round of a read: it copies from memtables once, and merges that with one snapshot.
pub(super) struct Round<'a> {
    pub(super) table: &'a Arc<Table>,
    pub(super) command: &'a ReadCommand,
    pub(super) owned_ranges: &'a [SpaceRange],
    pub(super) number: u32,
    pub(super) candidates: Option<&'a Candidates>,
}

/// What a round gives.
pub(super) trait RoundOutput: Send + 'static {
    /// Whether the shard looks at its sockets between the turns. Otherwise the runtime does so only every few turns.
    const POLLS_SOCKETS: bool;

    fn reconciler<'c>(command: &'c ReadCommand, table: &'c Table) -> Reconciler<'c>;

    fn of(scan: MergeScan<'_>) -> Self;
}

/// The live rows.
impl RoundOutput for ScanOutput {
    /// A connection has a time slice of its own.
    const POLLS_SOCKETS: bool = false;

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
        let options = ReadOptions {
            nonblocking: true,
            bypass_cache: false,
        };
        unless_blocking(self.with_memtables(options, read))
    }

    /// Reads single rows in this turn; `None` if they are large. It fails if it would block.
    #[inline]
    pub(super) fn read_single_rows(
        &self,
        table: &Table,
        command: &ReadCommand,
        keys: &[PartitionKey],
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<ReadOutput>, StorageError> {
        let access = CacheAccess {
            cache: &self.node.row_cache,
            epoch: self.node.row_cache.epoch(),
            sampler: &self.cache_sampler,
            counters: &self.counters,
        };
        let options = ReadOptions {
            nonblocking: true,
            bypass_cache: command.bypass_cache
                || self.cache_sampler.bypasses_block_cache(table)
                    && !self.node.spaces.has_had_losses(),
        };
        self.with_memtables(options, |memtables, reader| {
            // Only the snapshot knows which rows a damaged block has made incomplete.
            let uses_cache = !command.bypass_cache && !self.node.spaces.has_had_losses();
            let cache = uses_cache.then_some(access);
            read::read_single_rows(table, command, keys, owned_ranges, memtables, reader, cache)
        })
    }

    /// `needs_disk` says that an earlier part of the read did, and is set if this one does.
    pub(super) async fn read_round<T: RoundOutput>(
        &self,
        round: Round<'_>,
        needs_disk: &mut bool,
    ) -> Result<(T, LogPosition), StorageError> {
        if !*needs_disk {
            match self.read_on_shard(&round, true).await {
                Err(error) if error.is_would_block() => *needs_disk = true,
                read => return read,
            }
        }
        // On the heap, so that other reads do not carry it.
        Box::pin(async {
            match self.read_on_thread(&round).await {
                // Waiting here slows down the clients that have filled the queue.
                Err(StorageError::Offload(_)) => self.read_on_shard(&round, false).await,
                read => read,
            }
        })
        .await
    }

    /// Memtables, then the snapshot, in one turn.
    fn copy(&self, round: &Round<'_>, nonblocking: bool) -> Result<(Copied, Reader), StorageError> {
        let Round { table, command, .. } = *round;
        let budget = CopyBudget::for_round(command, round.number);
        let options = ReadOptions {
            nonblocking,
            bypass_cache: command.bypass_cache,
        };
        self.with_memtables(options, |memtables, reader| {
            let copied = match round.candidates {
                Some(candidates) => {
                    read::copy_candidates(table, command, candidates, memtables, budget)
                }
                None => read::copy(table, command, round.owned_ranges, memtables, budget)?,
            };
            Ok((copied, reader))
        })
    }

    async fn read_on_shard<T: RoundOutput>(
        &self,
        round: &Round<'_>,
        nonblocking: bool,
    ) -> Result<(T, LogPosition), StorageError> {
        let (copied, reader) = self.copy(round, nonblocking)?;
        let depends_on = copied.depends_on;
        let reconciler = T::reconciler(round.command, round.table);
        let mut scan = MergeScan::new(round.command, reconciler, copied, reader);
        while scan.poll()? == ScanPoll::Pending {
            if T::POLLS_SOCKETS {
                tokio::task::yield_now().await;
            } else {
                yield_now().await;
            }
        }
        Ok((T::of(scan), depends_on))
    }

    async fn read_on_thread<T: RoundOutput>(
        &self,
        round: &Round<'_>,
    ) -> Result<(T, LogPosition), StorageError> {
        let (copied, reader) = self.copy(round, false)?;
        let depends_on = copied.depends_on;
        let (table, command) = (Arc::clone(round.table), round.command.clone());
        let (sender, receiver) = oneshot::channel();
        let job = Box::new(move || {
            let read = catch_unwind(AssertUnwindSafe(|| {
                let reconciler = T::reconciler(&command, &table);
                let mut scan = MergeScan::new(&command, reconciler, copied, reader);
                // The read may have timed out.
                while !sender.is_closed() {
                    if scan.poll()? == ScanPoll::Done {
                        return Ok(T::of(scan));
                    }
                }
                Err(StorageError::Stopped)
            }));
            drop(sender.send(read));
        });
        self.node.env.spawn.read_job("read from the disk", job)?;
        self.counters.disk_reads.add(1);
        match receiver.await.map_err(|_| StorageError::Stopped)? {
            Ok(output) => Ok((output?, depends_on)),
            // As on the shard, it costs the request and not the node.
            Err(panic) => resume_unwind(panic),
        }
    }
}
