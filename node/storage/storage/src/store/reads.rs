//! The reads of a store: a point read that never waits, and a range read. Each takes a [`TombstoneMode`],
//! which says whether the result includes tombstones.
//!
//! Paxos and view updates read on every write, so they have point reads that need no command.

use std::sync::Arc;

use cql_mutation::{
    ColumnSet, DirectRead, PartitionUpdate, Partitions, ReadCommand, ReadResult, ReplicaRows,
    Rounds,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Space, Token};

use super::index_read::IndexRead;
use super::reading::{Round, unless_blocking};
use super::slice_backoff::Backoff;
use super::{ShardStore, nearest};
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::metrics::table_activity::Operation;
use crate::read::{self, BareRow, ReadOutput};
use crate::space::{SpaceRange, space_of};
use crate::yield_now::yield_now;

/// A read returns the live rows that pass its filter, as a client sees them.
///
/// Attached indexes make it faster, and change nothing about its rows.
#[derive(Clone, Copy, Debug)]
pub struct LiveRows;

/// A read returns the rows as they are stored, unfiltered and including tombstones.
///
/// A point read takes one partition only. A range read may end anywhere behind where it begins.
#[derive(Clone, Copy, Debug)]
pub struct WithTombstones;

/// [`LiveRows`] or [`WithTombstones`]. They are types because their results differ.
pub trait TombstoneMode {
    /// The result of a point read.
    type Point;
    /// The result of a range read.
    type Range;

    /// Implements [`ShardStore::read_now`].
    fn read_now(
        store: &ShardStore,
        table: &Table,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<Self::Point>, StorageError>;

    /// Implements [`ShardStore::read`].
    fn read(
        store: &ShardStore,
        table: &Arc<Table>,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> impl Future<Output = Result<Self::Range, StorageError>>;
}

impl TombstoneMode for LiveRows {
    type Point = ReadOutput;
    type Range = ReadOutput;

    fn read_now(
        store: &ShardStore,
        table: &Table,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<ReadOutput>, StorageError> {
        unless_blocking(store.try_read_inline(table, command, None, owned_ranges))
    }

    #[inline]
    fn read(
        store: &ShardStore,
        table: &Arc<Table>,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> impl Future<Output = Result<ReadOutput, StorageError>> {
        store.read_live_rows(table, command, owned_ranges)
    }
}

impl TombstoneMode for WithTombstones {
    type Point = PartitionUpdate;
    type Range = (ReplicaRows, LogPosition);

    fn read_now(
        store: &ShardStore,
        table: &Table,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<PartitionUpdate>, StorageError> {
        let Some([key]) = read::keys_of_single_rows(command) else {
            return Ok(None);
        };
        let token = table.token(key);
        let space = space_of(owned_ranges, token).ok_or(StorageError::TokenNotOwned { token })?;
        let slices = command.slices_of(key).as_slice();
        store.shard.read_cached(|memtables, reader| {
            let rows = slices.iter().filter_map(|slice| slice.single_row());
            read::read_raw_rows(
                (space, token, key),
                rows,
                usize::MAX,
                true,
                &|| None,
                &mut read::StoredVersions::default(),
                (memtables, &reader),
            )
        })
    }

    #[inline]
    fn read(
        store: &ShardStore,
        table: &Arc<Table>,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> impl Future<Output = Result<Self::Range, StorageError>> {
        store.read_mutations(table, command, owned_ranges)
    }
}

impl ShardStore {
    /// The point read: reads a few single rows, or the live rows of a short slice, without waiting. `None` if the command
    /// asks for more, or needs the disk.
    ///
    /// `owned_ranges` are the disjoint token ranges of the table that the shard holds, and the spaces they are in.
    ///
    /// # Errors
    /// The engine's; [`StorageError::TokenNotOwned`] for a key outside of `owned_ranges`.
    #[inline]
    pub fn read_now<M: TombstoneMode>(
        &self,
        table: &Table,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
        _mode: M,
    ) -> Result<Option<M::Point>, StorageError> {
        M::read_now(self, table, command, owned_ranges)
    }

    /// The range read: serves any command, a page at most. The rows of a partition in one turn are one state; a page may take
    /// several turns if it is large or filters much away.
    ///
    /// # Errors
    /// As [`ShardStore::read_now`].
    ///
    /// # Cancel safety
    /// Safe.
    #[inline]
    pub fn read<M: TombstoneMode>(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
        _mode: M,
    ) -> impl Future<Output = Result<M::Range, StorageError>> {
        M::read(self, table, command, owned_ranges)
    }

    /// The nearest rows to the vector of a command with [`ReadCommand::nearest`], as a [`cql_mutation::Ranking`].
    ///
    /// # Errors
    /// As [`ShardStore::read_now`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn search(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<ReadOutput, StorageError> {
        let read = async |command: &ReadCommand, ranges: &[SpaceRange]| {
            self.read_live_rows(table, command, ranges).await
        };
        nearest::search(&self.shard, table, command, owned_ranges, read).await
    }

    /// Reads the row with the empty clustering key in one lookup, in a space without static rows and partition or range deletions.
    /// `None` if it is large or needs the disk, and takes [`ShardStore::read`].
    ///
    /// # Errors
    /// The engine's.
    pub fn read_bare_row(
        &self,
        space: Space,
        token: Token,
        key: &PartitionKey,
    ) -> Result<Option<BareRow>, StorageError> {
        self.shard.read_cached(|memtables, reader| {
            read::read_bare_row((space, token, key), memtables, &reader)
        })
    }

    /// Reads rows of a partition in this turn, including tombstones, for a caller that has no command. The keys ascend. `None` if a row
    /// is large or needs the disk, or more than `found_max` rows exist; that takes [`ShardStore::read`]. Of a long row it may leave
    /// out the cells that `wanted` lacks. With a `found_max` of 0 it is also `None` if the partition has flushed range deletions.
    ///
    /// # Errors
    /// The engine's.
    pub fn read_rows_by_key<'k>(
        &self,
        partition: (Space, Token, &PartitionKey),
        rows: impl Iterator<Item = &'k [u8]>,
        found_max: usize,
        wanted: &dyn Fn() -> Option<ColumnSet>,
    ) -> Result<Option<PartitionUpdate>, StorageError> {
        self.shard.read_cached(|memtables, reader| {
            let mut stored_versions = self.shard.stored_versions.borrow_mut();
            read::read_raw_rows(
                partition,
                rows,
                found_max,
                false,
                wanted,
                &mut stored_versions,
                (memtables, &reader),
            )
        })
    }

    /// As [`ShardStore::read_now`] for live rows, for a caller that must know why it got none.
    /// `first_token` is that of the command's first key, if the caller has it.
    ///
    /// # Errors
    /// As [`ShardStore::read_now`], and one that [would block](StorageError::is_would_block).
    #[inline]
    pub fn try_read_now(
        &self,
        table: &Table,
        command: &ReadCommand,
        first_token: Option<Token>,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<ReadOutput>, StorageError> {
        let Some(keys) = read::keys_of_single_rows(command) else {
            return Ok(None);
        };
        let shard = &self.shard;
        let mut timer = shard.activity.begin(table.id, Operation::Read);
        let keys = read::SingleKeys { keys, first_token };
        let output = shard.read_single_rows(table, command, keys, owned_ranges);
        if let Ok(Some(output)) = &output {
            shard.counters.reads.add(1);
            shard.counters.inline_reads.add(1);
            shard.requests.count_read(table, command);
            shard
                .counters
                .rows_visited
                .add(output.result.stats.rows_scanned);
        } else {
            shard.activity.cancel(Operation::Read, &mut timer);
            return output.map_err(|error| error.in_table(table));
        }
        output
    }

    /// As [`ShardStore::try_read_now`]. With fast paths it also serves a short slice of one partition.
    ///
    /// # Errors
    /// As [`ShardStore::try_read_now`].
    #[inline]
    pub fn try_read_inline(
        &self,
        table: &Table,
        command: &ReadCommand,
        first_token: Option<Token>,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<ReadOutput>, StorageError> {
        if self.shard.node.env.fast_paths.is_enabled()
            && let Some(read) = DirectRead::new(command, table, first_token)
        {
            return self.read_into_result(read, owned_ranges);
        }
        self.try_read_now(table, command, first_token, owned_ranges)
    }

    /// Runs a direct read in this turn, and returns the position that its rows depend on. `None` if
    /// it is left to [`ShardStore::read`]: it is too long, or recent slices like it were declined.
    ///
    /// # Errors
    /// As [`ShardStore::try_read_now`].
    pub fn read_direct(
        &self,
        read: &mut DirectRead<'_>,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<LogPosition>, StorageError> {
        let (shard, table) = (&self.shard, read.table());
        let is_slice = read.single_row().is_none();
        let backoff = is_slice.then(|| shard.slice_backoff.of(table.id, read.rows_wanted()));
        if backoff.is_some_and(Backoff::skips) {
            return Ok(None);
        }
        let mut timer = shard.activity.begin(table.id, Operation::Read);
        let fed = shard.feed_direct(read, owned_ranges);
        if let Some(backoff) = backoff {
            backoff.note(matches!(fed, Ok(Some(_))));
        }
        let Ok(Some(depends_on)) = fed else {
            shard.activity.cancel(Operation::Read, &mut timer);
            return fed.map_err(|error| error.in_table(table));
        };
        shard.counters.reads.add(1);
        shard.counters.inline_reads.add(u64::from(!is_slice));
        shard.counters.direct_reads.add(1);
        shard.counters.rows_visited.add(read.stats().rows_scanned);
        shard.requests.count_read(table, read.command());
        Ok(Some(depends_on))
    }

    #[inline]
    fn read_into_result(
        &self,
        mut read: DirectRead<'_>,
        owned_ranges: &[SpaceRange],
    ) -> Result<Option<ReadOutput>, StorageError> {
        let depends_on = self.read_direct(&mut read, owned_ranges)?;
        Ok(depends_on.map(|depends_on| ReadOutput {
            result: read.finish(),
            depends_on,
        }))
    }

    async fn read_live_rows(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<ReadOutput, StorageError> {
        let mut needs_disk = match self.try_read_now(table, command, None, owned_ranges) {
            Ok(Some(output)) => return Ok(output),
            Ok(None) => false,
            Err(error) if error.is_would_block() => true,
            Err(error) => return Err(error),
        };
        self.shard.counters.reads.add(1);
        let _timer = self.shard.activity.begin(table.id, command.into());
        self.shard.requests.count_read(table, command);
        let mut command = command.clone();
        let mut round = 0;
        let mut rounds = Rounds::new(command.page);
        let mut depends_on = LogPosition::NONE;
        let mut indexed = IndexRead::new(table, &command);
        loop {
            if let Some(indexed) = &mut indexed {
                // On the heap, so that other reads do not carry it.
                Box::pin(indexed.advance(&self.shard, table, &mut command, owned_ranges)).await?;
            }
            let candidates = indexed
                .as_ref()
                .and_then(|indexed| indexed.candidates.as_ref());
            let next = Round {
                table,
                command: &command,
                owned_ranges,
                number: round,
                candidates,
            };
            let (mut result, position): (ReadResult, _) = self
                .shard
                .read_round(next, &mut needs_disk)
                .await
                .map_err(|error| error.in_table(table))?;
            if let Some(indexed) = &indexed {
                result.stats.is_index_building = indexed.is_building;
            }
            self.shard
                .counters
                .rows_visited
                .add(result.stats.rows_scanned);
            let again = rounds.push(result, |left| match &mut indexed {
                Some(indexed) => indexed.charge(left),
                None => Some(left),
            });
            depends_on = depends_on.max(position);
            let Some((position, page_left)) = again else {
                let result = rounds.finish();
                return Ok(ReadOutput { result, depends_on });
            };
            // The next round sees later writes. With the limits of a whole page, one round may cover the partition.
            if command.page.is_tentative() && matches!(command.partitions, Partitions::Keys(_)) {
                return Err(StorageError::RowOutgrowsPage);
            }
            // A search of an index can advance without a row.
            debug_assert!(
                indexed.is_some() || command.resume.as_ref() != Some(&position),
                "a round of a read made no progress"
            );
            command.resume = Some(position);
            command.page = page_left;
            round += 1;
            yield_now().await;
        }
    }

    async fn read_mutations(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        owned_ranges: &[SpaceRange],
    ) -> Result<(ReplicaRows, LogPosition), StorageError> {
        self.shard.counters.reads.add(1);
        let _timer = self.shard.activity.begin(table.id, command.into());
        self.shard.requests.count_read(table, command);
        let round = Round {
            table,
            command,
            owned_ranges,
            number: 0,
            // It skips no row for an index: another replica may have the cell that matches.
            candidates: None,
        };
        self.shard
            .read_round(round, &mut false)
            .await
            .map_err(|error| error.in_table(table))
    }
}
