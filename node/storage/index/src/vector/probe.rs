//! Scans the codes of the memtables and of the nearest lists, in one snapshot.

use std::collections::BTreeSet;
use std::sync::Arc;

use backend::Direction;
use cql_mutation::{OVERFLOW_TERM, prefix_end};
use cql_schema::VectorIndex;
use cql_types::{Seconds, Space};
use cql_vector::{Candidate, List, Shortlist, padded, rotate};
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;
use node_layout::space::SpaceRange;
use node_layout::yield_now::yield_now;

use super::cache::{Header, VectorCache};
use super::memtable::VectorSet;
use super::packed_list::{PackedList, Positions};
use super::row_set::RowSet;
use crate::catalog::Indexes;
use crate::layout::{IndexId, ShortKey, StoredPosting, damaged_posting};
use crate::mark::Mark;
use crate::memtable::IndexedMemtable;

/// Codes that are scanned in one turn; one that is read from the engine counts as [`READ_COST`].
const CODES_PER_TURN: usize = 32_768;
const READ_COST: usize = 16;

/// A shard that has less than this part of the codes in the nearest lists goes on to farther ones.
const SMALLEST_SHARE: usize = 16;

/// The rows that pass a filter are often far from the query, where lists and codes tell them apart less well. So the width is
/// multiplied: for twice the lists, and for a margin of two standard errors.
const FILTER_FACTORS: [u32; 2] = [2, 3];

/// However few rows of a shard pass a filter, it scans so many of their codes before it judges the farther lists by them.
const FILTERED_CODES_MIN: usize = 512;

/// The number of best candidates, plus two for each wanted row, that tell whether farther lists still have near rows.
const WATCHED_CANDIDATES: usize = 12;

/// With more vectors that are too long for a code, the search scans.
const UNCODED_MAX: usize = 1_024;

/// The index in one space.
struct SpaceIndex {
    id: IndexId,
    /// The tokens that are searched, ascending.
    ranges: Vec<SpaceRange>,
    sets: Vec<VectorSet>,
    header: Option<Arc<Header>>,
    uncoded: Arc<Positions>,
}

/// The vectors of a shard's memtables, taken in the same poll as a snapshot of the engine.
///
/// Taking them reads nothing, so the search can begin on another thread.
pub struct UnflushedVectors {
    index: VectorIndex,
    spaces: Vec<UnflushedSpace>,
}

struct UnflushedSpace {
    id: IndexId,
    /// Whether the index is defined, and needs no rebuild.
    is_current: bool,
    ranges: Vec<SpaceRange>,
    /// `None` if a memtable is older than the index.
    sets: Option<Vec<VectorSet>>,
}

/// The vectors of a shard's memtables, and the snapshot of the engine that goes with them.
pub struct VectorSnapshot {
    index: VectorIndex,
    reader: Reader,
    spaces: Vec<SpaceIndex>,
}

/// Why the index cannot serve a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unusable {
    /// The index is not built yet.
    Building,
    /// A memtable is older than the index, or too many vectors have no code or must be read.
    Incomplete,
}

/// What one scan looks for.
pub struct Probe<'a> {
    /// The vector whose neighbours are wanted.
    pub query: &'a [f32],
    /// How many of the nearest vectors matter.
    pub count: usize,
    /// How many candidates it keeps.
    pub capacity: usize,
    /// Whether a filter may reject candidates, so that more codes are scanned.
    pub is_filtered: bool,
    /// It scans only the codes of rows that are in each.
    pub rows: &'a [Arc<RowSet>],
    /// Whether it looks among these rows, or in some partitions, which may lie in any lists.
    pub is_narrow: bool,
    /// Vectors that have expired by then are skipped.
    pub now: Seconds,
}

enum Source {
    Memtable(VectorSet),
    List(Arc<PackedList>),
    Positions(Arc<Positions>),
}

/// What it found.
pub struct Probed {
    /// Lowest bound first.
    pub candidates: Vec<Candidate>,
    /// Whether no scanned code was dropped.
    pub is_complete: bool,
    /// Whether it scanned every list.
    pub has_all_lists: bool,
    /// How many codes it compared.
    pub codes: usize,
    /// How many lists it did not find in the cache.
    pub lists_read: u64,
    sources: Vec<Source>,
}

impl Probed {
    /// The position of a candidate's row.
    pub fn position(&self, candidate: &Candidate) -> ShortKey {
        match self.sources.get(candidate.source) {
            Some(Source::Memtable(set)) => set.lock().positions.get(candidate.at).into(),
            Some(Source::List(list)) => list.positions.get(candidate.at).into(),
            Some(Source::Positions(positions)) => positions.get(candidate.at).into(),
            None => unreachable!("{candidate:?} is of another scan"),
        }
    }
}

impl UnflushedVectors {
    /// `ranges` ascend. `indexes` must be loaded after the snapshot was taken: the entries of a dropped index go at any time.
    pub fn new(
        (number, index): (u32, VectorIndex),
        ranges: &[SpaceRange],
        memtables: &[&impl IndexedMemtable],
        indexes: &Indexes,
    ) -> Self {
        let mut spaces = Vec::new();
        for space in BTreeSet::<Space>::from_iter(ranges.iter().map(|range| range.space)) {
            let id = IndexId { space, number };
            let ranges = joined(ranges.iter().filter(|range| range.space == space));
            let with_rows = memtables
                .iter()
                .filter(|memtable| memtable.has_some_of(&ranges));
            let sets = with_rows
                .map(|memtable| memtable.postings().vectors(id).cloned())
                .collect();
            spaces.push(UnflushedSpace {
                id,
                is_current: indexes.definition(id).is_some() && !indexes.must_rebuild(id),
                ranges,
                sets,
            });
        }
        Self { index, spaces }
    }

    /// Reads the marks and the headers of the index in the snapshot.
    pub fn with_snapshot(
        self,
        reader: Reader,
        cache: &VectorCache,
    ) -> Result<Result<VectorSnapshot, Unusable>, StorageError> {
        let (index, mut spaces) = (self.index, Vec::new());
        for space in self.spaces {
            let id = space.id;
            // Vectors are not analyzed, so they ignore the version of Unicode.
            if !space.is_current
                || !Mark::read(&reader, id, true)?.is_some_and(|mark| mark.is_built())
            {
                return Ok(Err(Unusable::Building));
            }
            let (Some(sets), Some(uncoded)) = (space.sets, read_uncoded(&reader, id)?) else {
                return Ok(Err(Unusable::Incomplete));
            };
            let header = cache.header(&reader, id, padded(index.dimension.into()))?;
            spaces.push(SpaceIndex {
                id,
                ranges: space.ranges,
                sets,
                header,
                uncoded: Arc::new(uncoded),
            });
        }
        Ok(Ok(VectorSnapshot {
            index,
            reader,
            spaces,
        }))
    }
}

impl VectorSnapshot {
    /// The lists of all spaces, nearest first.
    fn nearest_lists(&self, rotated: &[f32], count: usize) -> Vec<(&SpaceIndex, &List)> {
        let mut lists = Vec::new();
        for space in &self.spaces {
            let directory = space.header.iter().map(|header| &header.directory);
            let nearest =
                directory.flat_map(|lists| lists.nearest(self.index.similarity, rotated, count));
            lists.extend(nearest.map(|(distance, list)| (distance, space, list)));
        }
        lists.sort_by(|a, b| a.0.total_cmp(&b.0));
        let nearest = lists.into_iter().take(count);
        nearest.map(|(_, space, list)| (space, list)).collect()
    }

    async fn scan_unlisted(&self, probe: &Probe<'_>, shortlist: &mut Shortlist<'_>) -> Vec<Source> {
        let mut sources = Vec::new();
        for space in &self.spaces {
            let accepts = |positions: &Positions, at| {
                positions.is_in_ranges(at, &space.ranges) && positions.is_in_sets(at, probe.rows)
            };
            for (number, set) in space.sets.iter().enumerate() {
                if number > 0 {
                    yield_now().await;
                }
                let vectors = set.lock();
                vectors.scan(sources.len(), probe.query, shortlist, |at| {
                    accepts(&vectors.positions, at)
                });
                sources.push(Source::Memtable(Arc::clone(set)));
            }
            for at in (0..space.uncoded.len()).filter(|at| accepts(&space.uncoded, *at)) {
                let (bound, source) = (f32::NEG_INFINITY, sources.len());
                shortlist.add(Candidate { bound, source, at });
            }
            sources.push(Source::Positions(Arc::clone(&space.uncoded)));
        }
        sources
    }

    /// Scans the memtables and the nearest lists for candidates.
    pub async fn probe(
        &self,
        probe: &Probe<'_>,
        cache: &VectorCache,
    ) -> Result<Probed, StorageError> {
        let (index, rotated) = (self.index, rotate(probe.query));
        let factors = if probe.is_filtered {
            FILTER_FACTORS
        } else {
            [1, 1]
        };
        let [width, margin] = factors.map(|factor| index.width.times(factor));
        let mut shortlist = Shortlist::new(index.similarity, &rotated, margin, probe.capacity);
        let mut sources = self.scan_unlisted(probe, &mut shortlist).await;
        let headers = self.spaces.iter().filter_map(|space| space.header.as_ref());
        let list_count = headers.map(|header| header.directory.lists().len()).sum();
        let probes = width.probes(list_count, probe.count);
        let mut lists = self.nearest_lists(&rotated, probes);
        let members: usize = lists.iter().map(|(_, list)| list.size as usize).sum();
        let (unlisted, first_list) = (shortlist.scanned(), sources.len());
        let mut enough = members / SMALLEST_SHARE;
        // For each list, the codes that were scanned in it and in the nearer ones.
        let mut totals: Vec<usize> = Vec::new();
        let (mut done, mut own_codes, mut work, mut lists_read) = (0, 0, 0, 0);
        while done < list_count {
            let scanned = shortlist.scanned() - unlisted;
            if done == probes && !probe.rows.is_empty() {
                enough = enough.min(FILTERED_CODES_MIN.max(own_codes / SMALLEST_SHARE));
            }
            if done >= probes && scanned >= enough && probe.is_narrow {
                // It goes on until the farther half of its codes has none of the best candidates.
                let last = shortlist.last_source_of_best(
                    probe
                        .count
                        .saturating_mul(2)
                        .saturating_add(WATCHED_CANDIDATES),
                );
                let total = last.and_then(|source| totals.get(source.checked_sub(first_list)?));
                enough = 2 * total.map_or(0, |total| members.min(*total));
            }
            if done >= probes && scanned >= enough {
                break;
            }
            if done == lists.len() {
                let near =
                    BTreeSet::from_iter(lists.iter().map(|(space, list)| (space.id, list.id)));
                let all = self.nearest_lists(&rotated, list_count).into_iter();
                lists.extend(all.filter(|(space, list)| !near.contains(&(space.id, list.id))));
            }
            let Some(&(space, list)) = lists.get(done) else {
                unreachable!("{} of {list_count} lists were ranked", lists.len())
            };
            let (packed, was_read) = cache.list(&self.reader, space.id, list, probe.now)?;
            let (codes, positions) = (
                (sources.len(), &*list.centroid, &packed.codes),
                &packed.positions,
            );
            let ranges = positions
                .in_ranges(&space.ranges)
                .inspect(|range| own_codes += range.end - range.start);
            match probe.rows {
                [] => shortlist.scan(codes, ranges, |_| true),
                // The usual case, without a loop for each code.
                [rows] => shortlist.scan(codes, ranges, |at| {
                    positions.is_in_sets(at, std::slice::from_ref(rows))
                }),
                rows => shortlist.scan(codes, ranges, |at| positions.is_in_sets(at, rows)),
            }
            work += packed.codes.len() * if was_read { READ_COST } else { 1 };
            lists_read += u64::from(was_read);
            done += 1;
            totals.push(shortlist.scanned() - unlisted);
            sources.push(if was_read {
                // The cache may not keep it, and a search must not hold a whole index.
                let mut kept = Positions::default();
                for candidate in shortlist.of_source(sources.len()) {
                    kept.push(positions.get(candidate.at));
                    candidate.at = kept.len() - 1;
                }
                Source::Positions(Arc::new(kept))
            } else {
                Source::List(packed)
            });
            if work >= CODES_PER_TURN {
                work = 0;
                yield_now().await;
            }
        }
        let codes = shortlist.scanned();
        let (candidates, is_complete) = shortlist.finish();
        Ok(Probed {
            candidates,
            is_complete,
            has_all_lists: done == list_count,
            codes,
            lists_read,
            sources,
        })
    }
}

/// Ascending ranges, with neighbours as one.
fn joined<'r>(ranges: impl Iterator<Item = &'r SpaceRange>) -> Vec<SpaceRange> {
    let mut joined: Vec<SpaceRange> = Vec::new();
    for range in ranges {
        match joined.last_mut() {
            Some(last) if last.last.next().is_none_or(|next| next >= range.first) => {
                last.last = last.last.max(range.last)
            }
            _ => joined.push(*range),
        }
    }
    joined
}

/// The rows whose vector is stored in pieces; `None` if they are too many.
fn read_uncoded(reader: &Reader, id: IndexId) -> Result<Option<Positions>, StorageError> {
    let start = id.key(&[OVERFLOW_TERM]);
    let end = prefix_end(&start);
    let (mut scan, mut positions) = (
        reader.scan(start, end, Direction::Forward)?,
        Positions::default(),
    );
    while let Some((key, value)) = scan.next()? {
        if positions.len() == UNCODED_MAX {
            return Ok(None);
        }
        let stored = StoredPosting::parse(&key, &value);
        stored
            .and_then(|stored| positions.push(stored.position))
            .ok_or_else(damaged_posting)?;
    }
    Ok(Some(positions))
}
