//! The rows that an index proposes, united from several sources: the replicas of an attached index, or the terms of a global one.
//!
//! ```text
//!  sources ─► Candidates ─► a read of named rows, which filters them ─► where the page continues
//! ```
//!
//! A source may stop early, so only the candidates up to the shortest reach are complete.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use cql_schema::{ColumnId, ColumnKind, Table};
use cql_types::{BoundKind, PartitionKey, Token};
use smallvec::SmallVec;

use super::columns::ColumnSet;
use super::command::{Order, Partitions, ReadCommand, Statics};
use super::filter::Filter;
use super::indexed::IndexedCondition;
use super::page::PageLimit;
use super::position::Position;
use super::result::ReadResult;
use crate::clustering::{ClusteringKey, Slice, Slices};
use crate::global_index::IndexEntry;

/// A partition by its place in the answer: its position among the keys of the command, its token, its key.
type Rank = (usize, Token, PartitionKey);

/// The candidates of one round.
#[derive(Debug)]
pub struct Candidates<'c> {
    command: &'c ReadCommand,
    table: &'c Table,
    /// The places of the command's keys; empty for a range of tokens.
    places: BTreeMap<&'c PartitionKey, usize>,
    /// The rows of each, in any order and not unique; `None` is a whole partition.
    partitions: BTreeMap<Rank, Option<SmallVec<ClusteringKey, 1>>>,
    /// The partition and the row up to which every source has looked; without a row, all of the partition.
    reach: Option<(Rank, Option<ClusteringKey>)>,
}

impl<'c> Candidates<'c> {
    /// None yet, for what is left of `command`.
    #[must_use]
    pub fn new(table: &'c Table, command: &'c ReadCommand) -> Self {
        let places = match &command.partitions {
            Partitions::Keys(keys) => keys.iter().zip(0..).collect(),
            Partitions::Range { .. } => BTreeMap::new(),
        };
        Self {
            command,
            table,
            places,
            partitions: BTreeMap::new(),
            reach: None,
        }
    }

    fn rank(&self, token: Token, key: PartitionKey) -> Rank {
        (self.places.get(&key).copied().unwrap_or(0), token, key)
    }

    /// Whether row `a` comes before row `b` of its partition; `None` is the end of the partition.
    fn is_before(&self, a: Option<&ClusteringKey>, b: Option<&ClusteringKey>) -> bool {
        match (a, b, self.command.order) {
            (Some(a), Some(b), Order::Forward) => a < b,
            (Some(a), Some(b), Order::Reverse) => a > b,
            (a, b, _) => a.is_some() && b.is_none(),
        }
    }

    fn add(&mut self, token: Token, key: PartitionKey, row: Option<ClusteringKey>) {
        let rows = self
            .partitions
            .entry(self.rank(token, key))
            .or_insert_with(|| Some(SmallVec::new()));
        match (row, &mut *rows) {
            (Some(row), Some(rows)) => {
                rows.extend(self.command.slices.contains(&row).then_some(row))
            }
            (None, _) | (_, None) => *rows = None,
        }
    }

    fn stop_at(&mut self, token: Token, key: PartitionKey, row: Option<ClusteringKey>) {
        let rank = self.rank(token, key);
        let is_shorter = |(other, last): &(Rank, Option<ClusteringKey>)| {
            rank < *other || (rank == *other && self.is_before(row.as_ref(), last.as_ref()))
        };
        if self.reach.as_ref().is_none_or(is_shorter) {
            self.reach = Some((rank, row));
        }
    }

    /// The read by which a replica names up to `count` of the rows or partitions that satisfy `condition` there.
    pub fn replica_read(&mut self, condition: &IndexedCondition<'_>, count: u64) -> ReadCommand {
        let (table, by_partition) = (self.table, condition.selects_partitions(self.table));
        let is_about_rows = |column| {
            table.column_by_id(column).is_some_and(|column| {
                matches!(column.kind, ColumnKind::Clustering | ColumnKind::Regular)
            })
        };
        let comparisons = self.command.comparisons_with(table, condition.position);
        let comparisons = Vec::from_iter(
            comparisons
                .filter(|one| !(by_partition && is_about_rows(one.column)))
                .cloned(),
        );
        let mut resume = self.command.resume.clone();
        if let Some(position) = &mut resume {
            (position.remaining_rows, position.remaining_in_partition) = (None, None);
            if by_partition && position.clustering.take().is_some() {
                self.add(position.token, position.key.clone(), None);
            }
        }
        ReadCommand {
            slices: if by_partition {
                Slices::all()
            } else {
                self.command.slices.clone()
            },
            columns: match condition.comparison.column {
                ColumnId::Cell(number) => ColumnSet::from_iter([number]),
                ColumnId::PartitionKey(_) | ColumnId::Clustering(_) => ColumnSet::new(),
            },
            statics: if by_partition && table.has_static() {
                Statics::StandAlone
            } else {
                Statics::Skip
            },
            distinct: by_partition,
            filter: Filter::new(comparisons, self.command.filter.excluded_indexes().to_vec()),
            row_limit: None,
            per_partition_limit: None,
            page: PageLimit {
                rows: count,
                ..self.command.page
            },
            resume,
            driving: None,
            ..self.command.clone()
        }
    }

    /// Adds the answer to a [`Candidates::replica_read`].
    pub fn add_replica(&mut self, answer: &ReadResult) {
        for row in answer {
            if let Some(key) = answer.partition_key(&row.partition) {
                self.add(
                    row.partition.token,
                    key,
                    row.clustering.map(ClusteringKey::new),
                );
            }
        }
        if let Some(end) = answer.more.as_deref() {
            self.stop_at(end.token, end.key.clone(), end.clustering.clone());
        }
    }

    /// The read of up to `count` entries in one partition of the global index `index`.
    #[must_use]
    pub fn index_read(&self, index: &Table, term: PartitionKey, count: u64) -> ReadCommand {
        let bound = |token, key, kind| IndexEntry::bound(index, token, key, kind);
        let mut slice = Slice::all();
        match &self.command.partitions {
            Partitions::Keys(keys) => {
                let [key] = &keys[..] else {
                    unreachable!("a global index serves one partition or a range")
                };
                slice.start = bound(self.table.token(key), Some(key), BoundKind::StartInclusive);
                slice.end = bound(self.table.token(key), Some(key), BoundKind::EndInclusive);
            }
            Partitions::Range { start, end } => {
                let or = |token: &Bound<Token>, inclusive, exclusive, open| match *token {
                    Bound::Included(token) => bound(token, None, inclusive),
                    Bound::Excluded(token) => bound(token, None, exclusive),
                    Bound::Unbounded => open,
                };
                slice.start = or(
                    start,
                    BoundKind::StartInclusive,
                    BoundKind::StartExclusive,
                    slice.start,
                );
                slice.end = or(
                    end,
                    BoundKind::EndInclusive,
                    BoundKind::EndExclusive,
                    slice.end,
                );
            }
        }
        if let Some(Position {
            token,
            key,
            clustering,
            ..
        }) = self.command.resume.as_deref()
        {
            let entry = clustering.clone().map(|clustering| IndexEntry {
                token: *token,
                key: key.to_bytes(),
                clustering,
            });
            slice.start = slice
                .start
                .max(match entry.map(|entry| entry.encode(index)) {
                    Some(Ok(entry)) => Slice::row(&entry).end,
                    Some(Err(_)) => bound(*token, Some(key), BoundKind::StartInclusive),
                    None => bound(*token, Some(key), BoundKind::StartExclusive),
                });
        }
        ReadCommand {
            slices: Slices::new([slice]),
            // Retracted entries are no fault of the query; the page ends with its time instead.
            page: PageLimit {
                rows: count,
                tombstones: u64::MAX,
                ..self.command.page
            },
            ..ReadCommand::all_of(index, Partitions::Keys(vec![term]), self.command.now)
        }
    }

    /// Adds the answer to a [`Candidates::index_read`].
    pub fn add_entries(&mut self, index: &Table, answer: &ReadResult) {
        let decode = |encoded: &[u8]| {
            let entry = IndexEntry::decode(index, encoded)?;
            Some((
                entry.token,
                PartitionKey::from_bytes(entry.key).ok()?,
                entry.clustering,
            ))
        };
        for (token, key, row) in answer.iter().filter_map(|row| decode(row.clustering?)) {
            self.add(token, key, Some(row));
        }
        if let Some((token, key, row)) = answer
            .more
            .as_ref()
            .and_then(|end| decode(end.clustering.as_ref()?))
        {
            self.stop_at(token, key, Some(row));
        }
    }

    /// The command, for the candidates within the reach only; `None` if there are none.
    #[must_use]
    pub fn read(&self) -> Option<ReadCommand> {
        let (mut keys, mut named) = (Vec::with_capacity(self.partitions.len()), Vec::new());
        // Partitions of one row need no slices of their own.
        let common = if self.table.clustering().is_empty() && self.command.slices.contains(&[]) {
            Slices::new([Slice::row(&[])])
        } else {
            self.command.slices.clone()
        };
        for (rank, rows) in &self.partitions {
            let last = match &self.reach {
                Some((end, _)) if rank > end => break,
                Some((end, last)) if rank == end => last.as_ref(),
                Some(_) | None => None,
            };
            if let Some(rows) = rows {
                let rows = rows.iter().filter(|row| !self.is_before(last, Some(row)));
                let slices = Slices::new(rows.map(|row| Slice::row(row)));
                if slices.as_slice().is_empty() {
                    continue;
                }
                named.extend((slices != common).then(|| (rank.2.clone(), slices)));
            }
            keys.push(rank.2.clone());
        }
        let first = keys.first()?;
        Some(ReadCommand {
            row_limit: self.command.row_limit.map(|_| self.command.rows_left()),
            resume: self
                .command
                .resume
                .clone()
                .filter(|position| position.key == *first),
            slices: common,
            rows: Some(Arc::new(named.into_iter().collect())),
            driving: None,
            partitions: Partitions::Keys(keys),
            ..self.command.clone()
        })
    }

    /// Where the command continues after `parts`, the answer to [`Candidates::read`] up to the `end` of its page; `None` if nothing is left.
    #[must_use]
    pub fn continuation(
        self,
        end: Option<Box<Position>>,
        parts: &[ReadResult],
    ) -> Option<Box<Position>> {
        // That read calls a partition done after its last named row, although the sources may have stopped inside it.
        let is_past_reach = |end: &Position| {
            end.clustering.is_none()
                && self
                    .reach
                    .as_ref()
                    .is_some_and(|(rank, _)| rank.2 == end.key)
        };
        if end.as_deref().is_some_and(|end| !is_past_reach(end)) {
            return end;
        }
        let (rank, last) = self.reach?;
        let rows_left = self
            .command
            .rows_left()
            .saturating_sub(parts.iter().map(ReadResult::row_count).sum());
        let before = self
            .command
            .resume
            .as_deref()
            .filter(|position| position.key == rank.2);
        let shown = parts
            .iter()
            .flatten()
            .filter(|row| row.partition.key == rank.2.as_bytes())
            .count() as u64;
        let limit = before
            .and_then(|position| position.remaining_in_partition)
            .or(self.command.per_partition_limit);
        let remaining_in_partition = limit.map(|limit| limit.saturating_sub(shown));
        // A partition that is a candidate as a whole was read to its end.
        let is_done = remaining_in_partition == Some(0)
            || self.partitions.get(&rank).is_some_and(Option::is_none);
        let clustering = last.filter(|_| !is_done);
        (rows_left > 0).then(|| {
            Box::new(Position {
                partition_has_rows: shown > 0
                    || before.is_some_and(|position| position.partition_has_rows),
                token: rank.1,
                key: rank.2,
                remaining_rows: self.command.row_limit.map(|_| rows_left),
                remaining_in_partition: remaining_in_partition.filter(|_| clustering.is_some()),
                clustering,
            })
        })
    }
}
