//! Copies out of memtables: what one turn of a read takes along.

use std::borrow::Cow;

use cql_mutation::{
    ClusteringKey, Order, PARTITION_END, PARTITION_START, PartitionHead, Partitions, ReadCommand,
    RowBuilder, RowCopies, Slice, may_omit_shadowed, slices_after,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Space, Token, length_usize};

use super::memtable_share::MemtableShare;
use super::{Candidate, Candidates, CandidatesEnd, RowKeys, space_of, wanted_ranges};
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::layout::key::{PartitionPrefix, SpaceToken};
use crate::memtable::{Memtable, Partition, Row};
use crate::space::SpaceRange;

/// The most rows that one turn copies.
const ROWS_MAX: usize = 8192;
/// The fewest rows that one turn may copy, in all and of a partition.
const ROWS_MIN: usize = 16;
/// The most bytes that one turn copies.
const BYTES_MAX: usize = 1 << 20;
/// Rows for which there is space at once, if the partition has so many.
const ROWS_EXPECTED: usize = 128;
/// Partitions that one turn looks at; each costs a microsecond or two, mostly for allocations.
const PARTITIONS_MAX: usize = 256;
/// Candidates of one partition that one turn looks up.
const CANDIDATES_MAX: usize = 256;
/// About what a copied partition takes beside its rows.
const PARTITION_BYTES: usize = size_of::<CopiedPartition>() + size_of::<CopiedRows>() + 128;

/// How much a turn may still copy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CopyBudget {
    rows: usize,
    bytes: usize,
    partitions: usize,
    /// The most rows to copy from one partition in one memtable.
    partition_rows: usize,
}

impl CopyBudget {
    /// Enough for what is left of a page, and never more bytes than the page may hold; twice as many rows in each later
    /// turn of the same page.
    pub(crate) fn for_round(command: &ReadCommand, round: u32) -> Self {
        let wanted = command.page.rows.min(command.rows_left()).saturating_add(1);
        let wanted = length_usize(wanted).clamp(ROWS_MIN, ROWS_MAX);
        // Beyond this many turns there are as many as one may have anyway.
        let doublings = round.min(ROWS_MAX.ilog2());
        Self {
            rows: (wanted << doublings).min(ROWS_MAX),
            bytes: length_usize(command.page.bytes).min(BYTES_MAX),
            partitions: PARTITIONS_MAX,
            partition_rows: partition_rows_wanted(command),
        }
    }

    /// Less for a [limited scan](is_limited_scan). The engine mostly has nearly all of its rows, so copies for the whole
    /// limit would reach far beyond its end. If they are too few, the second turn copies enough for the rest.
    pub(crate) fn for_limited_scan(
        self,
        command: &ReadCommand,
        round: u32,
        share: &MemtableShare,
    ) -> Self {
        let wanted = command.rows_left();
        let partitions = match round {
            0 => share.copies_for(wanted),
            1 => length_usize(wanted).max(ROWS_MIN),
            _ => self.partitions,
        };
        Self {
            partitions: partitions.min(self.partitions),
            ..self
        }
    }

    /// An equal part for each of so many memtables. All of them are read up to where the first one ends, so one that
    /// took everything would leave the others, and so the read, a single row a turn.
    fn share(self, memtables: usize) -> Self {
        Self {
            rows: self.rows.div_ceil(memtables).min(self.partition_rows),
            bytes: self.bytes.div_ceil(memtables),
            ..self
        }
    }

    fn is_used_up(self) -> bool {
        self.rows == 0 || self.bytes == 0 || self.partitions == 0
    }
}

/// Whether a command scans one-row partitions, and ends at its LIMIT.
pub(crate) fn is_limited_scan(table: &Table, command: &ReadCommand) -> bool {
    matches!(command.partitions, Partitions::Range { .. })
        && command
            .row_limit
            .is_some_and(|limit| limit <= command.page.rows)
        && table.clustering().is_empty()
        && command.filter.is_empty()
}

/// Enough rows for DISTINCT or PER PARTITION LIMIT, unless many are dead. A turn for which they are too few ends within the
/// partition, so the next one takes all that its budget allows, as does a read with a filter.
fn partition_rows_wanted(command: &ReadCommand) -> usize {
    let resume = command.resume.as_ref();
    let is_within = resume.is_some_and(|position| position.clustering.is_some());
    let limit = command
        .distinct
        .then_some(1)
        .or(command.per_partition_limit);
    match limit.filter(|_| !is_within && command.filter.comparisons().is_empty()) {
        Some(limit) => length_usize(limit).saturating_add(ROWS_MIN),
        None => usize::MAX,
    }
}

/// One partition as the memtables have it.
#[derive(Debug)]
pub(crate) struct CopiedPartition {
    pub(crate) token: Token,
    pub(crate) key: PartitionKey,
    pub(crate) prefix: PartitionPrefix,
    pub(crate) head: PartitionHead,
    /// Rows in reading order, one list for each memtable that has some.
    pub(crate) rows: Vec<CopiedRows>,
    /// The only rows that are read, in reverse reading order; `None` for all in the slices.
    pub(crate) candidates: Option<RowKeys>,
}

/// Rows of one memtable.
#[derive(Debug)]
pub(crate) struct CopiedRows {
    pub(crate) rows: RowCopies,
    pub(crate) extent: Extent,
}

/// Whether everything was copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    All,
    /// There may be more behind the last row, of which there is at least one.
    Cut,
}

/// Copies made in one turn.
#[derive(Debug)]
pub(crate) struct Copied {
    /// In the order of the command.
    pub(crate) partitions: Vec<CopiedPartition>,
    /// Where the engine is to be scanned for further partitions; `None` if the list has all that are read.
    pub(crate) ranges: Option<Vec<SpaceRange>>,
    /// The read must not go past the last partition of the list.
    pub(crate) extent: Extent,
    pub(crate) depends_on: LogPosition,
    /// Copied rows that the deletions of their own memtable hide, by partition.
    pub(crate) shadowed: Vec<(SpaceToken, Vec<ClusteringKey>)>,
}

/// Copies what the command wants, newest memtable first in `memtables`, until the budget is used up.
pub(crate) fn copy(
    table: &Table,
    command: &ReadCommand,
    owned_ranges: &[SpaceRange],
    memtables: &[&Memtable],
    budget: CopyBudget,
) -> Result<Copied, StorageError> {
    let mut copier = Copier {
        table,
        command,
        memtables,
        budget,
        depends_on: LogPosition::NONE,
        shadowed: Vec::new(),
    };
    let (partitions, ranges, extent) = match &command.partitions {
        Partitions::Keys(keys) => {
            let (partitions, extent) = copier.keys(keys, owned_ranges)?;
            (partitions, None, extent)
        }
        Partitions::Range { .. } => {
            let ranges = wanted_ranges(command, owned_ranges);
            let (partitions, extent) = copier.ranges(&ranges);
            (partitions, Some(ranges), extent)
        }
    };
    Ok(Copied {
        partitions,
        ranges,
        extent,
        depends_on: copier.depends_on,
        shadowed: copier.shadowed,
    })
}

/// As [`copy`], of nothing but some candidates.
pub(crate) fn copy_candidates(
    table: &Table,
    command: &ReadCommand,
    candidates: &Candidates,
    memtables: &[&Memtable],
    budget: CopyBudget,
) -> Copied {
    let mut copier = Copier {
        table,
        command,
        memtables,
        budget,
        depends_on: LogPosition::NONE,
        shadowed: Vec::new(),
    };
    let count = candidates.partitions.len();
    let mut partitions = Vec::with_capacity(count.min(PARTITIONS_MAX));
    for candidate in &candidates.partitions {
        let is_cut = candidates.end == CandidatesEnd::Row && partitions.len() + 1 == count;
        partitions.push(copier.candidate(candidate, is_cut));
        if copier.budget.is_used_up() {
            break;
        }
    }
    let is_all = candidates.end == CandidatesEnd::Complete && partitions.len() == count;
    Copied {
        partitions,
        ranges: None,
        extent: if is_all { Extent::All } else { Extent::Cut },
        depends_on: copier.depends_on,
        shadowed: copier.shadowed,
    }
}

struct Copier<'a> {
    table: &'a Table,
    command: &'a ReadCommand,
    memtables: &'a [&'a Memtable],
    budget: CopyBudget,
    depends_on: LogPosition,
    shadowed: Vec<(SpaceToken, Vec<ClusteringKey>)>,
}

impl<'a> Copier<'a> {
    /// The versions of a partition.
    fn find(&mut self, space: Space, token: Token, key: &PartitionKey) -> Vec<&'a Partition> {
        let found = self.memtables.iter().filter_map(|memtable| {
            let partition = memtable.partition(space, token, key)?;
            self.depends_on = memtable.depends_on(partition).max(self.depends_on);
            Some(partition)
        });
        found.collect()
    }

    /// `is_cut` says that the partition may have candidates behind these.
    fn candidate(&mut self, candidate: &Candidate, is_cut: bool) -> CopiedPartition {
        let Candidate {
            space,
            token,
            key,
            rows,
        } = candidate;
        let (found, slices) = (
            self.find(*space, *token, key),
            slices_left(self.command, key),
        );
        let Some(all) = rows else {
            return self.partition(*space, *token, key, &found, &slices);
        };
        let mut left = all.iter().filter(|row| {
            let at = slices.partition_point(|slice| slice.end <= **row);
            slices.get(at).is_some_and(|slice| slice.contains(row))
        });
        let order = self.command.order;
        let mut next = || match order {
            Order::Forward => left.next(),
            Order::Reverse => left.next_back(),
        };
        let mut rows =
            RowKeys::from_iter(std::iter::from_fn(&mut next).take(CANDIDATES_MAX).cloned());
        let last = match next() {
            Some(_) => rows.last().cloned(),
            None => all.last().filter(|_| is_cut).cloned(),
        };
        rows.reverse();
        let wanted = if found.is_empty() { &[] } else { &rows[..] };
        let mut slices = Vec::from_iter(wanted.iter().map(|row| Slice::row(row)));
        if order == Order::Forward {
            slices.reverse();
        }
        let mut copied = self.partition(*space, *token, key, &found, &slices);
        if let Some(last) = last {
            // A source that ends with an empty version of the last row stops the read there, whoever else has that row.
            let mut end = RowCopies::default();
            end.push(&last, RowBuilder::new().finish().as_ref());
            copied.rows.push(CopiedRows {
                rows: end,
                extent: Extent::Cut,
            });
        }
        copied.candidates = Some(rows);
        copied
    }

    fn keys(
        &mut self,
        keys: &[PartitionKey],
        owned_ranges: &[SpaceRange],
    ) -> Result<(Vec<CopiedPartition>, Extent), StorageError> {
        let mut partitions = Vec::with_capacity(keys.len().min(PARTITIONS_MAX));
        let resumed = self.command.resume.as_ref();
        let skip = resumed.and_then(|position| keys.iter().position(|key| *key == position.key));
        // A turn that ended behind a partition which is done already would be repeated for ever.
        let done = resumed.is_some_and(|position| position.clustering.is_none());
        for key in keys.iter().skip(skip.unwrap_or(0)) {
            if self.budget.is_used_up() && partitions.len() > usize::from(done) {
                return Ok((partitions, Extent::Cut));
            }
            let token = self.table.token(key);
            let space =
                space_of(owned_ranges, token).ok_or(StorageError::TokenNotOwned { token })?;
            let (found, slices) = (self.find(space, token, key), slices_left(self.command, key));
            let mut copied = self.partition(space, token, key, &found, &slices);
            if let [only] = &slices[..] {
                copied.candidates = only
                    .single_row()
                    .map(|row| RowKeys::from([ClusteringKey::new(row)]));
            }
            partitions.push(copied);
        }
        Ok((partitions, Extent::All))
    }

    fn ranges(&mut self, ranges: &[SpaceRange]) -> (Vec<CopiedPartition>, Extent) {
        let mut partitions = Vec::new();
        for range in ranges {
            let end = match range.last.next() {
                Some(next) => SpaceToken::new(range.space, next),
                None => SpaceToken::after(range.space),
            };
            let mut walks: Vec<_> = self
                .memtables
                .iter()
                .map(|memtable| {
                    memtable
                        .range(SpaceToken::new(range.space, range.first), end)
                        .peekable()
                })
                .collect();
            loop {
                let heads = walks.iter_mut().filter_map(|walk| walk.peek());
                let Some((space_token, key)) = heads
                    .map(|(space_token, partition)| (*space_token, partition.key()))
                    .min()
                else {
                    break;
                };
                // Only a further partition cuts the copies, or the last page of a scan could promise more.
                if self.budget.is_used_up() && !partitions.is_empty() {
                    return (partitions, Extent::Cut);
                }
                let key = key.clone();
                let depends_on = &mut self.depends_on;
                let found = walks.iter_mut().zip(self.memtables);
                let found = found.filter_map(|(walk, memtable)| {
                    let (_, partition) =
                        walk.next_if(|(at, one)| *at == space_token && *one.key() == key)?;
                    *depends_on = memtable.depends_on(partition).max(*depends_on);
                    Some(partition)
                });
                let found: Vec<&Partition> = found.collect();
                if self.is_done(space_token.token(), &key) {
                    continue;
                }
                let slices = slices_left(self.command, &key);
                partitions.push(self.partition(
                    range.space,
                    space_token.token(),
                    &key,
                    &found,
                    &slices,
                ));
            }
        }
        (partitions, Extent::All)
    }

    /// Whether an earlier page has done with this partition.
    fn is_done(&self, token: Token, key: &PartitionKey) -> bool {
        self.command.resume.as_ref().is_some_and(|position| {
            let done = (position.token, &position.key);
            (token, key) < done || (token, key) == done && position.clustering.is_none()
        })
    }

    fn partition(
        &mut self,
        space: Space,
        token: Token,
        key: &PartitionKey,
        found: &[&Partition],
        slices: &[Slice],
    ) -> CopiedPartition {
        self.budget.partitions = self.budget.partitions.saturating_sub(1);
        self.budget.bytes = self.budget.bytes.saturating_sub(PARTITION_BYTES);
        let mut copied = CopiedPartition {
            token,
            key: key.clone(),
            prefix: PartitionPrefix::new(space, token, key),
            head: PartitionHead::default(),
            rows: Vec::new(),
            candidates: None,
        };
        for (at, partition) in found.iter().enumerate() {
            if let Some(extras) = partition.extras() {
                extras.add_to(&mut copied.head);
                if !slices.is_empty() {
                    copied.head.tombstones.share(&extras.tombstones);
                }
            }
            let share = self.budget.share(found.len() - at);
            let before = self.budget.rows;
            if let Some(rows) = self.rows(partition, slices, share) {
                copied.rows.push(rows);
            }
            // Only the newest memtable can change, and the flushes of the others are in progress.
            if at == 0 && partition.has_own_deletions() && may_omit_shadowed(self.table) {
                let count = before - self.budget.rows;
                self.note_shadowed(SpaceToken::new(space, token), partition, slices, count);
            }
        }
        copied
    }

    /// Looks for hidden rows among the `count` that were copied. A few cost a read too little to be worth it.
    fn note_shadowed(
        &mut self,
        at: SpaceToken,
        partition: &Partition,
        slices: &[Slice],
        count: usize,
    ) {
        if count < ROWS_MIN / 2 {
            return;
        }
        let rows = slices
            .iter()
            .flat_map(|slice| partition.rows_between(&slice.start, &slice.end));
        let hidden =
            |(key, row): (&ClusteringKey, &Row)| partition.hides_row(key, row).then(|| key.clone());
        let keys: Vec<ClusteringKey> = match self.command.order {
            Order::Forward => rows.take(count).filter_map(hidden).collect(),
            Order::Reverse => rows.rev().take(count).filter_map(hidden).collect(),
        };
        if keys.len() >= ROWS_MIN / 2 {
            self.shadowed.push((at, keys));
        }
    }

    fn rows(
        &mut self,
        partition: &Partition,
        slices: &[Slice],
        share: CopyBudget,
    ) -> Option<CopiedRows> {
        let mut left = share;
        let expected = partition.row_count().min(ROWS_EXPECTED);
        let mut rows = RowCopies::with_capacity(share.rows.min(expected));
        // At least one row is taken, so that every turn gets on.
        let mut take = |(key, row): (&ClusteringKey, &Row)| {
            if left.is_used_up() && !rows.is_empty() {
                return Extent::Cut;
            }
            left.rows = left.rows.saturating_sub(1);
            let bytes = row.as_ref().as_bytes().len() + key.len();
            left.bytes = left.bytes.saturating_sub(bytes);
            match row.parts() {
                None => rows.push(key.as_bytes(), row.as_ref()),
                Some(parts) => rows.push_large(key.as_bytes(), row.as_ref(), parts),
            }
            Extent::All
        };
        let between = |slice: &Slice| partition.rows_between(&slice.start, &slice.end);
        let all = match self.command.order {
            Order::Forward => slices
                .iter()
                .all(|slice| take_all(between(slice), &mut take)),
            Order::Reverse => {
                let mut slices = slices.iter().rev();
                slices.all(|slice| take_all(between(slice).rev(), &mut take))
            }
        };
        let extent = if all { Extent::All } else { Extent::Cut };
        let bytes = rows.heap_bytes().max(share.bytes - left.bytes);
        self.budget.bytes = self.budget.bytes.saturating_sub(bytes);
        self.budget.rows -= share.rows - left.rows;
        (!rows.is_empty()).then_some(CopiedRows { rows, extent })
    }
}

/// The slices of a partition that earlier pages have not done. A row that is done is not among them: it could use up a turn,
/// and then the next one.
pub(super) fn slices_left<'c>(command: &'c ReadCommand, key: &PartitionKey) -> Cow<'c, [Slice]> {
    let resume = command.resume.as_deref();
    slices_after(command, key, resume.filter(|position| position.key == *key))
}

/// From the start of the first slice to the end of the last.
pub(super) fn hull(slices: &[Slice]) -> Option<(&[u8], &[u8])> {
    let (first, last) = (slices.first()?, slices.last()?);
    Some((&first.start, &last.end))
}

/// Gives rows to `take` until it cuts them; returns whether it took all.
///
/// Each row is an allocation of its own. Touching several before any is copied lets their cache misses overlap.
fn take_all<'a>(
    mut rows: impl Iterator<Item = (&'a ClusteringKey, &'a Row)>,
    take: &mut impl FnMut((&ClusteringKey, &Row)) -> Extent,
) -> bool {
    loop {
        let mut batch = [None; 16];
        let mut touched = 0;
        for (slot, (key, row)) in batch.iter_mut().zip(&mut rows) {
            touched |= row.as_ref().as_bytes().first().copied().unwrap_or(0);
            *slot = Some((key, row));
        }
        std::hint::black_box(touched);
        for row in batch {
            match row.map(&mut *take) {
                None => return true,
                Some(Extent::Cut) => return false,
                Some(Extent::All) => {}
            }
        }
    }
}

/// Whether the slices are a whole partition.
pub(super) fn is_whole(start: &[u8], end: &[u8]) -> bool {
    start == PARTITION_START && end >= PARTITION_END
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;
    use std::sync::Arc;

    use cql_mutation::{Liveness, PART_BYTES, PageLimit, PartitionUpdate, Position, RowBuilder};
    use cql_schema::ColumnNumber;
    use cql_types::{ComponentOrder, CqlType, Seconds, WriteTime};

    use super::*;
    use crate::memtable::Origin;
    use crate::spaces::watermark::PurgeWatermarks;

    #[test]
    fn copies_take_no_more_than_a_page_may_hold() {
        const PAGE: usize = 64 << 10;
        let table = Table::builder("ks", "t")
            .partition_key("pk", CqlType::Int)
            .regular("v", CqlType::Int)
            .build()
            .unwrap();
        let mut memtable = Memtable::new(
            Arc::new(PurgeWatermarks::before_replay()),
            PART_BYTES,
            Origin::Import,
        );
        let space = Space(1025);
        for pk in 0..3_000_i32 {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::non_expiring(WriteTime(1))).set(
                ColumnNumber(0),
                WriteTime(1),
                &[7; 4],
            );
            let key = PartitionKey::from_components(&[&pk.to_be_bytes()]).unwrap();
            let update = PartitionUpdate::of_row(ClusteringKey::default(), row.take());
            memtable.apply(space, table.token(&key), key, update, LogPosition::NONE);
        }
        let all = Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        };
        let mut command = ReadCommand::all_of(&table, all, Seconds(0));
        command.page = PageLimit {
            bytes: PAGE as u64,
            ..PageLimit::NONE
        };
        let budget = CopyBudget::for_round(&command, 0);
        let owned_ranges = [SpaceRange::whole(space)];
        let copied = copy(&table, &command, &owned_ranges, &[&memtable], budget).unwrap();
        let bytes = copied.partitions.iter().map(|partition| {
            let rows = partition.rows.iter().map(|rows| rows.rows.heap_bytes());
            PARTITION_BYTES + rows.sum::<usize>()
        });
        let most = bytes.clone().max().unwrap();
        let bytes: usize = bytes.sum();
        assert!(bytes < PAGE + most, "{bytes} bytes");
        assert!(bytes > PAGE / 2, "{bytes} bytes");
        assert_eq!(copied.extent, Extent::Cut);
    }

    #[test]
    fn a_scan_with_a_limit_first_copies_a_part_of_it() {
        let table = Table::builder("ks", "t")
            .partition_key("pk", CqlType::Int)
            .build()
            .unwrap();
        let (space, watermarks) = (Space(1025), Arc::new(PurgeWatermarks::before_replay()));
        let mut memtable = Memtable::new(watermarks, PART_BYTES, Origin::Import);
        for pk in 0..1_000_i32 {
            let key = PartitionKey::from_components(&[&pk.to_be_bytes()]).unwrap();
            let mut row = RowBuilder::new();
            let row = row.liveness(Liveness::non_expiring(WriteTime(1))).take();
            let update = PartitionUpdate::of_row(ClusteringKey::default(), row);
            memtable.apply(space, table.token(&key), key, update, LogPosition::NONE);
        }
        // One partition in a hundred is in the memtables.
        let share = MemtableShare::new();
        share.note(6, 984);
        for (limit, page_rows, round, expected) in [
            (100, 5_000, 0, 4),
            (75, 5_000, 1, 75),
            (50, 5_000, 2, 204),
            (20, 5_000, 0, 3),
            (100, 50, 0, 51),
            (40_000, 50_000, 0, PARTITIONS_MAX),
        ] {
            let all = Partitions::Range {
                start: Bound::Unbounded,
                end: Bound::Unbounded,
            };
            let mut command = ReadCommand::all_of(&table, all, Seconds(0));
            (command.row_limit, command.page.rows) = (Some(limit), page_rows);
            let mut budget = CopyBudget::for_round(&command, round);
            if is_limited_scan(&table, &command) {
                budget = budget.for_limited_scan(&command, round, &share);
            }
            let owned_ranges = [SpaceRange::whole(space)];
            let copied = copy(&table, &command, &owned_ranges, &[&memtable], budget).unwrap();
            assert_eq!(copied.partitions.len(), expected, "LIMIT {limit}");
        }
    }

    #[test]
    fn copies_of_a_scan_are_cut_only_before_a_further_partition() {
        let table = Table::builder("ks", "t")
            .partition_key("pk", CqlType::Int)
            .build()
            .unwrap();
        let (space, watermarks) = (Space(1025), Arc::new(PurgeWatermarks::before_replay()));
        let mut memtable = Memtable::new(watermarks, PART_BYTES, Origin::Import);
        let all = Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        };
        let command = ReadCommand::all_of(&table, all, Seconds(0));
        let owned_ranges = [SpaceRange::whole(space)];
        let budget = CopyBudget {
            partitions: 2,
            ..CopyBudget::for_round(&command, 0)
        };
        let cases = [(1, Extent::All), (2, Extent::All), (2, Extent::Cut)];
        for (expected, pk) in cases.into_iter().zip(0_i32..) {
            let key = PartitionKey::from_components(&[&pk.to_be_bytes()]).unwrap();
            let mut row = RowBuilder::new();
            let row = row.liveness(Liveness::non_expiring(WriteTime(1))).take();
            let update = PartitionUpdate::of_row(ClusteringKey::default(), row);
            memtable.apply(space, table.token(&key), key, update, LogPosition::NONE);
            let copied = copy(&table, &command, &owned_ranges, &[&memtable], budget).unwrap();
            assert_eq!((copied.partitions.len(), copied.extent), expected);
        }
    }

    #[test]
    fn a_nearly_full_page_gets_past_a_key_that_is_done() {
        let table = Table::builder("ks", "t")
            .partition_key("pk", CqlType::Int)
            .build()
            .unwrap();
        let keys = [0_i32, 1, 2];
        let keys = keys.map(|pk| PartitionKey::from_components(&[&pk.to_be_bytes()]).unwrap());
        let mut command = ReadCommand::all_of(&table, Partitions::Keys(keys.to_vec()), Seconds(0));
        command.page.bytes = 1;
        command.resume = Some(Box::new(Position {
            token: table.token(&keys[0]),
            key: keys[0].clone(),
            clustering: None,
            partition_has_rows: true,
            remaining_rows: None,
            remaining_in_partition: None,
        }));
        let budget = CopyBudget::for_round(&command, 1);
        let owned_ranges = [SpaceRange::whole(Space(1025))];
        let copied = copy(&table, &command, &owned_ranges, &[], budget).unwrap();
        assert_eq!(copied.partitions.last().unwrap().key, keys[1]);
        assert_eq!(copied.extent, Extent::Cut);
    }

    #[test]
    fn the_limit_of_a_partition_bounds_its_copy() {
        let table = Table::builder("ks", "t")
            .partition_key("pk", CqlType::Int)
            .clustering("ck", CqlType::Int, ComponentOrder::Asc)
            .build()
            .unwrap();
        let (space, watermarks) = (Space(1025), Arc::new(PurgeWatermarks::before_replay()));
        let mut memtable = Memtable::new(watermarks, PART_BYTES, Origin::Import);
        for at in 0..20_000_u32 {
            let key = PartitionKey::from_components(&[&(at % 10).to_be_bytes()]).unwrap();
            let mut row = RowBuilder::new();
            let row = row.liveness(Liveness::non_expiring(WriteTime(1))).take();
            let update = PartitionUpdate::of_row(ClusteringKey::new(&at.to_be_bytes()), row);
            memtable.apply(space, table.token(&key), key, update, LogPosition::NONE);
        }
        for (distinct, per_partition_limit) in [(true, None), (false, Some(3))] {
            let all = Partitions::Range {
                start: Bound::Unbounded,
                end: Bound::Unbounded,
            };
            let command = ReadCommand {
                distinct,
                per_partition_limit,
                ..ReadCommand::all_of(&table, all, Seconds(0))
            };
            let budget = CopyBudget::for_round(&command, 20);
            let owned_ranges = [SpaceRange::whole(space)];
            let copied = copy(&table, &command, &owned_ranges, &[&memtable], budget).unwrap();
            assert_eq!((copied.partitions.len(), copied.extent), (10, Extent::All));
            for partition in &copied.partitions {
                let bytes = partition.rows[0].rows.heap_bytes();
                assert!(bytes < 2_000, "{bytes} bytes");
            }
        }
    }

    #[test]
    fn every_memtable_has_its_part_of_a_turn() {
        let table = Table::builder("ks", "t")
            .partition_key("pk", CqlType::Int)
            .clustering("ck", CqlType::Int, ComponentOrder::Asc)
            .build()
            .unwrap();
        let space = Space(1025);
        let key = PartitionKey::from_components(&[&[0, 0, 0, 1]]).unwrap();
        let memtables = [0, 1, 2].map(|_| {
            let watermarks = Arc::new(PurgeWatermarks::before_replay());
            let mut memtable = Memtable::new(watermarks, PART_BYTES, Origin::Import);
            for ck in 0..10_000_u32 {
                let mut row = RowBuilder::new();
                let row = row.liveness(Liveness::non_expiring(WriteTime(1))).take();
                let update = PartitionUpdate::of_row(ClusteringKey::new(&ck.to_be_bytes()), row);
                memtable.apply(
                    space,
                    table.token(&key),
                    key.clone(),
                    update,
                    LogPosition::NONE,
                );
            }
            memtable
        });
        let command = ReadCommand::all_of(&table, Partitions::Keys(vec![key]), Seconds(0));
        let owned_ranges = [SpaceRange::whole(space)];
        let memtables: Vec<&Memtable> = memtables.iter().collect();
        // However many turns a page has had.
        for round in [0, 5, 51, 63, 64, u32::MAX] {
            let budget = CopyBudget::for_round(&command, round);
            let copied = copy(&table, &command, &owned_ranges, &memtables, budget).unwrap();
            let rows = &copied.partitions[0].rows;
            let least = rows.iter().map(|rows| rows.rows.heap_bytes()).min();
            let most = rows.iter().map(|rows| rows.rows.heap_bytes()).max();
            assert_eq!((rows.len(), least), (3, most));
            assert!(least > Some(10_000), "{least:?} in turn {round}");
        }
    }
}
