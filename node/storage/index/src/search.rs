//! Finds the next candidates of a read: the rows that all of its lookups have.
//!
//! Each lookup is first united over memtables and engine, since one cell of a row may be flushed and another not. Then the
//! unions seek to each other's positions, so the one with the fewest postings sets the pace.

use bytes::Bytes;
use cql_mutation::{Lookup, Order, ReadCommand, Slice, TermSet, prefix_end};
use cql_types::{PartitionKey, decode_partition_key, decode_token, length_usize};
use node_env::{InjectedBugs, injected_bug};
use node_layout::error::StorageError;

use super::cursor::{Meter, POSTINGS_PER_ROW, Union};
use super::layout::{RowKey, damaged_posting, partition_of};
use super::range::{Alternative, RangeSearch};
use super::segment::{IndexSnapshot, Segment};
use crate::candidates::{Candidate, Candidates, CandidatesEnd, RowKeys};

/// The fewest and the most candidates that a search looks for.
const WANTED: (usize, usize) = (16, 8_192);

/// Bytes of their keys.
const BYTES_MAX: usize = 1 << 20;

/// A range keeps so many positions for each wanted candidate if other conditions may reject them.
const SPARE_POSITIONS: usize = 4;

/// A range may cost as much as so many rows, however few are wanted, since most candidates of other lookups may fail.
const SAVED_ROWS_MIN: usize = 128;

/// A search in progress.
pub struct Search<'a> {
    snapshot: &'a IndexSnapshot,
    command: &'a ReadCommand,
    bugs: InjectedBugs,
    wanted: usize,
    found: Candidates,
    count: usize,
    bytes: usize,
    /// The front of the positions in the last partition found.
    partition: Vec<u8>,
    /// How much more work the intersections may do.
    budget: u64,
    meter: Meter,
}

impl<'a> Search<'a> {
    /// Each further `attempt` of one page looks for twice as many candidates.
    pub fn new(
        snapshot: &'a IndexSnapshot,
        command: &'a ReadCommand,
        attempt: u32,
        bugs: InjectedBugs,
    ) -> Self {
        let (least, most) = WANTED;
        let wanted = length_usize(command.page.rows.min(command.rows_left())).clamp(least, most);
        Self {
            snapshot,
            command,
            bugs,
            wanted: (wanted << attempt.min(most.ilog2())).min(most),
            found: Candidates::default(),
            count: 0,
            bytes: 0,
            partition: Vec::new(),
            budget: command.page.visits.saturating_mul(POSTINGS_PER_ROW),
            meter: Meter::default(),
        }
    }

    /// The candidates, or `None` if a scan is cheaper; and the work that it took, in postings.
    pub async fn run(mut self) -> Result<(Option<Candidates>, u64), StorageError> {
        for segment in &self.snapshot.segments {
            let mut unions = self.unions(segment).await?;
            // One that names rows leads, so that every position it stops at is a row.
            unions.sort_by_key(|union| union.is_per_partition);
            let Some((lead, others)) = unions.split_first_mut() else {
                return Ok((None, self.meter.work));
            };
            let before = self.meter.work;
            self.found.end = self.intersect(lead, others, segment).await?;
            self.budget = self.budget.saturating_sub(self.meter.work - before);
            if self.found.end != CandidatesEnd::Complete {
                break;
            }
        }
        if let (CandidatesEnd::Row, Order::Reverse, Some(last)) = (
            self.found.end,
            self.command.order,
            self.found.partitions.back_mut(),
        ) {
            // The rows that come first are those that were not reached.
            last.rows = None;
            self.found.end = CandidatesEnd::Partition;
        }
        Ok((Some(self.found), self.meter.work))
    }

    async fn unions(&mut self, segment: &Segment) -> Result<Vec<Union>, StorageError> {
        let IndexSnapshot {
            lookups, reader, ..
        } = self.snapshot;
        let kept = match self.command.filter.comparisons().len() {
            ..=1 => self.wanted,
            _ => self.wanted * SPARE_POSITIONS,
        };
        let (mut unions, mut ranges) = (Vec::with_capacity(lookups.len()), Vec::new());
        for lookup in lookups {
            match &lookup.terms {
                TermSet::Exact(terms) => unions.push(Union::of_terms(lookup, terms, segment)),
                TermSet::Ranges(terms) => ranges.push((lookup, terms)),
            }
        }
        // A narrow range comes first, since it may leave a wide one little to save.
        if ranges.len() > 1 {
            for (lookup, terms) in std::mem::take(&mut ranges) {
                let alternative = other_lookups(lookups, &unions, segment, SAVED_ROWS_MIN);
                let search = RangeSearch::new(lookup, segment, reader, alternative, kept);
                match search.run(terms, &mut self.meter).await? {
                    Some(union) => unions.push(union),
                    None => ranges.push((lookup, terms)),
                }
            }
        }
        let visits = length_usize(self.command.page.visits);
        let rows_max = self.wanted.min(visits).max(SAVED_ROWS_MIN);
        for (at, &(lookup, terms)) in ranges.iter().enumerate() {
            let alternative = if unions.is_empty() && at + 1 == ranges.len() {
                Alternative::Scan
            } else {
                other_lookups(lookups, &unions, segment, rows_max)
            };
            let search = RangeSearch::new(lookup, segment, reader, alternative, kept);
            unions.extend(search.run(terms, &mut self.meter).await?);
        }
        Ok(unions)
    }

    /// Adds the candidates of a segment. A search can only end at a candidate, so one that must end takes the position where
    /// it stands for one.
    async fn intersect(
        &mut self,
        lead: &mut Union,
        others: &mut [Union],
        segment: &Segment,
    ) -> Result<CandidatesEnd, StorageError> {
        let reader = &self.snapshot.reader;
        let horizon = others
            .iter()
            .chain([&*lead])
            .filter_map(|union| union.horizon.clone())
            .min();
        let has_slices = !matches!(self.command.slices.as_slice(), [only] if *only == Slice::all());
        let is_lead_cut = lead.horizon.is_some();
        let work_end = self.meter.work.saturating_add(self.budget);
        let start = partition_of(&segment.start).filter(|_| lead.is_per_partition);
        let (mut target, mut position) = (start.unwrap_or(&segment.start).to_vec(), Vec::new());
        'search: loop {
            self.meter.yield_if_due().await;
            if let [other] = others {
                lead.skip_unshared_tokens(other, &mut target, &mut self.meter);
            }
            let found = lead.seek(&target, segment, reader, &mut self.meter)?;
            position.clear();
            match (found, &horizon) {
                (Some(found), Some(horizon)) if found >= &horizon[..] => {
                    return self.add(horizon, segment);
                }
                (Some(found), _) if self.meter.work >= work_end => return self.add(found, segment),
                (Some(found), _) => position.extend_from_slice(found),
                (None, Some(horizon)) if is_lead_cut => return self.add(horizon, segment),
                (None, _) => return Ok(CandidatesEnd::Complete),
            }
            if has_slices && let Some(next) = self.next_in_slices(&position) {
                target = next;
                continue;
            }
            for union in &mut *others {
                match union.seek(&position, segment, reader, &mut self.meter)? {
                    None => return Ok(CandidatesEnd::Complete),
                    Some(found) if found == position => {}
                    Some(found) => {
                        found.clone_into(&mut target);
                        continue 'search;
                    }
                }
            }
            target = prefix_end(&position);
            if injected_bug!(self.bugs, IntersectBeforeUnion) {
                let has_all = |at| {
                    others
                        .iter()
                        .chain([&*lead])
                        .all(|union| union.holders(&position).get(at) == Some(&true))
                };
                if !has_all(0) && !has_all(1) {
                    continue;
                }
            }
            let is_same_partition = self.count > 0 && position.starts_with(&self.partition);
            // A reverse read needs all candidates of a partition.
            let wanted = if is_same_partition && self.command.order == Order::Reverse {
                WANTED.1
            } else {
                self.wanted
            };
            if self.count >= wanted || self.bytes >= BYTES_MAX {
                return Ok(if is_same_partition {
                    CandidatesEnd::Row
                } else {
                    CandidatesEnd::Partition
                });
            }
            self.add(&position, segment)?;
        }
    }

    /// Where to go on, if the position is that of a row outside the slices.
    fn next_in_slices(&self, position: &[u8]) -> Option<Vec<u8>> {
        let slices = self.command.slices.as_slice();
        let row = RowKey::of_position(position)?;
        let clustering = row.clustering?;
        match slices.get(slices.partition_point(|slice| slice.end.as_bytes() <= clustering)) {
            None => Some(prefix_end(row.partition)),
            Some(slice) if slice.contains(clustering) => None,
            Some(slice) => Some(
                RowKey {
                    clustering: Some(&slice.start),
                    ..row
                }
                .position()
                .concat(),
            ),
        }
    }

    /// Adds a row, or a whole partition. Returns how the candidates end if it is the last.
    fn add(&mut self, position: &[u8], segment: &Segment) -> Result<CandidatesEnd, StorageError> {
        let partition = partition_of(position).ok_or_else(damaged_posting)?;
        if partition != self.partition {
            let (token, key) = partition.split_first_chunk().ok_or_else(damaged_posting)?;
            let key = decode_partition_key(key)
                .ok()
                .and_then(|(key, _)| PartitionKey::from_bytes(Bytes::from(key)).ok());
            self.found.partitions.push_back(Candidate {
                space: segment.space,
                token: decode_token(*token),
                key: key.ok_or_else(damaged_posting)?,
                rows: Some(RowKeys::new()),
            });
            partition.clone_into(&mut self.partition);
            self.bytes += partition.len();
        }
        self.count += 1;
        self.bytes += position.len() - partition.len();
        let clustering = RowKey::of_position(position).and_then(|row| row.clustering);
        let Some(last) = self.found.partitions.back_mut() else {
            unreachable!("the partition was added above")
        };
        match (&mut last.rows, clustering) {
            (Some(rows), Some(clustering)) => {
                rows.push(clustering.into());
                Ok(CandidatesEnd::Row)
            }
            (rows, _) => {
                *rows = None;
                Ok(CandidatesEnd::Partition)
            }
        }
    }
}

/// What serves a read without one more range. That saves no more rows than any of the other lookups has; how many rows
/// one per partition has is not known.
fn other_lookups(
    lookups: &[Lookup],
    unions: &[Union],
    segment: &Segment,
    rows_max: usize,
) -> Alternative {
    let cursors = lookups.iter().filter_map(|lookup| match &lookup.terms {
        TermSet::Exact(terms) if !lookup.is_per_partition => {
            let union = Union::of_terms(lookup, terms, segment);
            Some((union, segment.start.clone()))
        }
        TermSet::Exact(_) | TermSet::Ranges(_) => None,
    });
    let gathered = unions.iter().filter_map(Union::gathered_rows);
    Alternative::OtherLookups {
        rows_max: gathered.fold(rows_max, usize::min),
        cursors: cursors.collect(),
    }
}
