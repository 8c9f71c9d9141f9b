//! The vector search of a shard. It scores rows in the order of their codes, until no code promises a nearer one.
//!
//! A filter takes one of three ways. If few rows pass it, all of them are scored. If most of the nearest rows do, it is tested on
//! those. Otherwise its indexes name the rows, and only the codes of these are scanned. That is also the way of a
//! filter whose rows are cached.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{
    Nearest, PageLimit, Partitions, Ranking, ReadCommand, ReadStats, Scorer, Slice,
};
use cql_schema::{Table, VectorIndex};
use cql_types::{PartitionKey, Seconds, Token, decode_partition_key, decode_token, length_usize};
use node_env::injected_bug;

use super::index_read::IndexRead;
use super::read_threads::on_shard_or_thread;
use super::shard::Shard;
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::index::catalog::IndexCatalog;
use crate::index::layout::{IndexId, RowKey, ShortKey, damaged_posting};
use crate::index::vector::filter::FilterRows;
use crate::index::vector::probe::{Probe, Probed, UnflushedVectors, Unusable};
use crate::layout::long_keys::Reader;
use crate::memtable::Memtable;
use crate::read::{ReadOutput, space_of};
use crate::space::SpaceRange;
use crate::yield_now::yield_now;

/// So many rows are scored rather than chosen among, so that a small table gets exact results.
const EXACT_ROWS: usize = 200;

/// Of a search in some partitions, so many rows are scanned before it turns to the index.
const PARTITION_ROWS: u64 = 512;

/// A filter may reject so many of the nearest rows before its indexes name all rows.
const REJECTED_MAX: usize = 96;

/// The rows that pass a filter differ less, so more of them are candidates. Keeping those saves a second scan of the codes.
const FILTER_CANDIDATES: usize = 3 * EXACT_ROWS;

/// A search that would keep more candidates scans instead, which takes no memory.
const CANDIDATES_MAX: usize = 32_768;

/// Candidates that are read together.
const BATCH: usize = 8;

/// Of a page of a scan.
const PAGE: (u64, u64) = (2_048, 1 << 20);

/// Reads a plain command in some of the shard's ranges.
pub(super) trait Read:
    AsyncFn(&ReadCommand, &[SpaceRange]) -> Result<ReadOutput, StorageError>
{
}

impl<R: AsyncFn(&ReadCommand, &[SpaceRange]) -> Result<ReadOutput, StorageError>> Read for R {}

pub(super) async fn search(
    shard: &Shard,
    table: &Table,
    command: &ReadCommand,
    owned_ranges: &[SpaceRange],
    read: impl Read,
) -> Result<ReadOutput, StorageError> {
    let Some(nearest) = command.nearest.as_deref() else {
        unreachable!("a read without a vector was taken for a search")
    };
    let invalid = |_| StorageError::corrupt("the vector of a search");
    let limit = length_usize(command.rows_left()).clamp(1, Ranking::LIMIT_MAX);
    let mut search = Search {
        shard,
        table,
        command,
        nearest,
        ranges: searched_ranges(table, command, nearest, owned_ranges)?,
        read,
        scorer: Scorer::new(table, nearest, command.now).map_err(invalid)?,
        limit,
        ranking: Ranking::new(limit),
        seen: BTreeSet::new(),
        accepted: 0,
        stats: ReadStats::default(),
        depends_on: LogPosition::NONE,
    };
    shard.counters.vector_searches.add(1);
    search.run().await?;
    let mut result = search.ranking.encode();
    result.stats = ReadStats {
        tombstones: 0,
        ..search.stats
    };
    Ok(ReadOutput {
        result,
        depends_on: search.depends_on,
    })
}

/// The parts of the shard's ranges that a command searches, ascending.
fn searched_ranges(
    table: &Table,
    command: &ReadCommand,
    nearest: &Nearest,
    owned_ranges: &[SpaceRange],
) -> Result<Vec<SpaceRange>, StorageError> {
    let mut ranges = Vec::new();
    match &command.partitions {
        Partitions::Keys(keys) => {
            for token in keys.iter().map(|key| table.token(key)) {
                let space =
                    space_of(owned_ranges, token).ok_or(StorageError::TokenNotOwned { token })?;
                ranges.push(SpaceRange {
                    space,
                    first: token,
                    last: token,
                });
            }
        }
        Partitions::Range { .. } => {
            for owned in owned_ranges {
                let later = nearest.ranges.iter().skip(
                    nearest
                        .ranges
                        .partition_point(|(_, last)| *last < owned.first),
                );
                ranges.extend(later.take_while(|(first, _)| *first <= owned.last).map(
                    |&(first, last)| SpaceRange {
                        space: owned.space,
                        first: first.max(owned.first),
                        last: last.min(owned.last),
                    },
                ));
            }
        }
    }
    ranges.sort_by_key(|range| range.first);
    ranges.dedup();
    Ok(ranges)
}

/// Why the scoring of candidates ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scored {
    /// The next one promises no nearer row.
    Enough,
    All,
    TooManyRejected,
}

/// The parts of a [`Probe`], in a form that can move to a read thread.
#[derive(Clone)]
struct OwnedProbe {
    catalog: Arc<IndexCatalog>,
    query: Arc<[f32]>,
    count: usize,
    capacity: usize,
    is_filtered: bool,
    filtered: Arc<FilterRows>,
    has_keys: bool,
    now: Seconds,
}

async fn run_probe(
    owned: &OwnedProbe,
    unflushed: UnflushedVectors,
    reader: Reader,
) -> Result<Result<Probed, Unusable>, StorageError> {
    let cache = &owned.catalog.vectors;
    let snapshot = match unflushed.with_snapshot(reader, cache)? {
        Ok(snapshot) => snapshot,
        Err(unusable) => return Ok(Err(unusable)),
    };
    let probe = Probe {
        query: &owned.query,
        count: owned.count,
        capacity: owned.capacity,
        is_filtered: owned.is_filtered,
        rows: &owned.filtered.sets,
        is_narrow: owned.has_keys || !owned.filtered.sets.is_empty(),
        now: owned.now,
    };
    let probed = snapshot.probe(&probe, cache).await?;
    Ok(Ok(probed))
}

struct Search<'a, R> {
    shard: &'a Shard,
    table: &'a Table,
    command: &'a ReadCommand,
    nearest: &'a Nearest,
    ranges: Vec<SpaceRange>,
    read: R,
    scorer: Scorer<'a>,
    limit: usize,
    ranking: Ranking,
    /// The positions of the candidates that were read.
    seen: BTreeSet<ShortKey>,
    /// The rows that they had with a vector, and that passed the filter.
    accepted: usize,
    stats: ReadStats,
    depends_on: LogPosition,
}

impl<R: Read> Search<'_, R> {
    async fn run(&mut self) -> Result<(), StorageError> {
        let filtered = self.filtered(0).await?;
        let has_keys = matches!(self.command.partitions, Partitions::Keys(_));
        let visits = if filtered.are_at_most(EXACT_ROWS.max(self.limit)) {
            Some(PARTITION_ROWS + 2 * self.limit as u64)
        } else {
            // The sets know nothing of slices.
            let has_slices = self.command.slices.as_slice() != [Slice::all()];
            (has_keys && (filtered.sets.is_empty() || has_slices)).then_some(PARTITION_ROWS)
        };
        if let Some(visits) = visits
            && self.scan(visits).await?
        {
            return Ok(());
        }
        match self.search_index(filtered, has_keys).await? {
            Ok(()) => return Ok(()),
            Err(unusable) => self.stats.is_index_building = unusable == Unusable::Building,
        }
        self.scan(u64::MAX).await.map(drop)
    }

    /// The command without its vector, for one page.
    fn plain_read(&self) -> ReadCommand {
        let (visits, bytes) = PAGE;
        ReadCommand {
            nearest: None,
            resume: None,
            row_limit: None,
            page: PageLimit {
                visits,
                bytes,
                row_bytes: self.command.page.row_bytes,
                ..PageLimit::NONE
            },
            ..self.command.clone()
        }
    }

    /// Ranks the rows of a command, unless that takes more visits. Returns whether it has all.
    async fn rank(
        &mut self,
        mut command: ReadCommand,
        mut visits: u64,
    ) -> Result<bool, StorageError> {
        loop {
            command.page.visits = visits.min(PAGE.0);
            let ReadOutput {
                mut result,
                depends_on,
            } = (self.read)(&command, &self.ranges).await?;
            self.depends_on = self.depends_on.max(depends_on);
            self.stats.add(result.stats);
            for neighbour in self.scorer.neighbours(&result) {
                self.accepted += 1;
                self.ranking.add(neighbour);
            }
            visits = visits.saturating_sub(result.stats.visits());
            command.resume = result.more.take();
            if command.resume.is_none() || visits == 0 {
                return Ok(command.resume.is_none());
            }
            yield_now().await;
        }
    }

    /// Scores all rows, unless that takes more visits; then it keeps none.
    async fn scan(&mut self, visits: u64) -> Result<bool, StorageError> {
        self.ranking = Ranking::new(self.limit);
        let has_all = self.rank(self.plain_read(), visits).await?;
        if has_all {
            self.shard.counters.vector_scans.add(1);
        } else {
            (self.ranking, self.accepted) = (Ranking::new(self.limit), 0);
        }
        Ok(has_all)
    }

    /// Asks the indexes of the filter for the rows of its narrow conditions, and of at least so many.
    async fn filtered(&self, least: usize) -> Result<FilterRows, StorageError> {
        let command = self.plain_read();
        let Some(indexed) = IndexRead::new(self.table, &command) else {
            return Ok(FilterRows::default());
        };
        let wanted = (self.nearest.is_per_partition(self.table), least);
        indexed
            .filter_rows(self.shard, self.table, &command, &self.ranges, wanted)
            .await
    }

    /// The number and the definition of the index that can serve the search.
    fn index(&self) -> Option<(u32, VectorIndex)> {
        self.table
            .vector_index(self.nearest.column)
            .filter(|(_, index)| {
                index.similarity == self.nearest.similarity
                    && usize::from(index.dimension) == self.scorer.query().len()
            })
    }

    /// Scans the nearest codes in a new snapshot.
    async fn probe(
        &self,
        probe: &OwnedProbe,
        needs_disk: &mut bool,
    ) -> Result<Result<Probed, Unusable>, StorageError> {
        let Some(index) = self.index() else {
            return Ok(Err(Unusable::Building));
        };
        let take = |memtables: &[&Memtable]| -> Result<UnflushedVectors, StorageError> {
            let skips = injected_bug!(self.shard.node.env.bugs, SearchWithoutSealedMemtables);
            let memtables = memtables.get(..1).filter(|_| skips).unwrap_or(memtables);
            let indexes = probe.catalog.load_for_thread();
            Ok(UnflushedVectors::new(
                index,
                &self.ranges,
                memtables,
                &indexes,
            ))
        };
        let probed = on_shard_or_thread(
            self.shard,
            self.command.bypass_cache,
            needs_disk,
            probe,
            take,
            run_probe,
        )
        .await;
        Ok(self.unless_damaged(probed)?.flatten())
    }

    /// Widens the search until it has the nearest rows that are alive and pass the filter, or has seen all.
    async fn search_index(
        &mut self,
        filtered: FilterRows,
        has_keys: bool,
    ) -> Result<Result<(), Unusable>, StorageError> {
        let is_filtered = !self.command.filter.is_empty();
        let capacity = if is_filtered {
            FILTER_CANDIDATES
        } else {
            EXACT_ROWS
        };
        let mut probe = OwnedProbe {
            catalog: Arc::clone(&self.shard.node.catalogs.indexes),
            query: self.scorer.query().into(),
            count: self.limit,
            capacity: capacity + 4 * self.limit,
            is_filtered,
            filtered: Arc::new(filtered),
            has_keys,
            now: self.command.now,
        };
        let (mut before, mut needs_disk) = ((0, 0), false);
        loop {
            let probed = match self.probe(&probe, &mut needs_disk).await? {
                Ok(probed) => probed,
                Err(unusable) => return Ok(Err(unusable)),
            };
            self.shard.counters.vector_codes.add(probed.codes as u64);
            self.shard
                .counters
                .vector_list_misses
                .add(probed.lists_read);
            let scored = self.score(&probed, probe.filtered.has_wide_lookups).await?;
            if scored == Scored::TooManyRejected {
                probe.filtered = Arc::new(self.filtered(probe.filtered.sets.len() + 1).await?);
                before = (self.seen.len(), self.accepted);
                continue;
            }
            // The wanted rows are about so far down among all that have a code.
            let rank = self.limit.saturating_mul(self.seen.len() - before.0)
                / (self.accepted - before.1).max(1);
            let has_candidates = scored == Scored::Enough || probed.is_complete;
            let has_lists = probed.has_all_lists
                || (self.ranking.threshold().is_some() && rank <= 3 * probe.count);
            if has_candidates && has_lists {
                return Ok(Ok(()));
            }
            if !has_candidates {
                probe.capacity = probe.capacity.saturating_mul(4);
            }
            if probe.capacity.max(self.seen.len()) > CANDIDATES_MAX {
                return Ok(Err(Unusable::Incomplete));
            }
            if !has_lists {
                probe.count = rank
                    .max(probe.count.saturating_mul(4))
                    .min(u32::MAX as usize);
            }
            yield_now().await;
        }
    }

    async fn score(&mut self, probed: &Probed, may_give_up: bool) -> Result<Scored, StorageError> {
        let mut candidates = probed.candidates.iter().peekable();
        let mut batches = 0_usize;
        while candidates.peek().is_some() {
            let threshold = self
                .ranking
                .threshold()
                .filter(|_| probed.codes > EXACT_ROWS);
            let mut rows = Vec::with_capacity(BATCH);
            while rows.len() < BATCH
                && let Some(candidate) =
                    candidates.next_if(|next| threshold.is_none_or(|last| next.bound < last))
            {
                let position = self.position(probed.position(candidate))?;
                if !self.seen.contains(&position) {
                    rows.push(row_of(&position).ok_or_else(damaged_posting)?);
                    self.seen.insert(position);
                }
            }
            if rows.is_empty() {
                return Ok(if candidates.peek().is_some() {
                    Scored::Enough
                } else {
                    Scored::All
                });
            }
            self.shard.counters.vector_rows.add(rows.len() as u64);
            // Partitions that were not asked for may have the token of one that was.
            if let Partitions::Keys(keys) = &self.command.partitions {
                rows.retain(|(_, key, _)| keys.contains(key));
            }
            let named = rows
                .iter()
                .map(|(token, key, row)| (*token, key, row.as_deref()));
            let mut read = self.nearest.read_of(self.table, self.command, named);
            read.page = PageLimit {
                bytes: PAGE.1,
                row_bytes: read.page.row_bytes,
                ..PageLimit::NONE
            };
            self.rank(read, u64::MAX).await?;
            if may_give_up
                && self.seen.len().saturating_sub(self.accepted) > REJECTED_MAX + 3 * self.accepted
            {
                return Ok(Scored::TooManyRejected);
            }
            batches += 1;
            if batches.is_multiple_of(BATCH) {
                yield_now().await;
            }
        }
        Ok(Scored::All)
    }

    /// What is read for a candidate: its row, or its partition if all rows of that have one vector.
    fn position(&self, position: ShortKey) -> Result<ShortKey, StorageError> {
        if !self.nearest.is_per_partition(self.table) {
            return Ok(position);
        }
        let row = RowKey::of_position(&position).ok_or_else(damaged_posting)?;
        Ok(RowKey {
            clustering: None,
            ..row
        }
        .position()
        .concat()
        .into())
    }

    /// Has the index rebuilt if a read of it has met damage.
    fn unless_damaged<T>(
        &self,
        read: Result<T, StorageError>,
    ) -> Result<Result<T, Unusable>, StorageError> {
        let error = match read {
            Err(error) if error.is_damage_or_loss() => error,
            read => return read.map(Ok),
        };
        let number = self
            .table
            .vector_index(self.nearest.column)
            .map(|(number, _)| number);
        let ids = self.ranges.iter().filter_map(|range| {
            Some(IndexId {
                space: range.space,
                number: number?,
            })
        });
        if ids
            .filter(|id| self.shard.node.catalogs.indexes.report_damage(*id))
            .count()
            > 0
        {
            tracing::error!(keyspace = %self.table.keyspace, table = %self.table.name, %error, "a vector index cannot be read; rebuilding it, and scanning meanwhile");
            self.shard.node.flush_workers.wake();
        }
        Ok(Err(Unusable::Building))
    }
}

fn row_of(position: &[u8]) -> Option<(Token, PartitionKey, Option<ShortKey>)> {
    let row = RowKey::of_position(position)?;
    let (token, key) = row.partition.split_first_chunk()?;
    let (key, _) = decode_partition_key(key).ok()?;
    let key = PartitionKey::from_bytes(Bytes::from(key)).ok()?;
    Some((
        decode_token(*token),
        key,
        row.clustering.map(ShortKey::from),
    ))
}
