//! Picks the partitions that are worth measuring from the entries of one ingest or compaction. Reads nothing.
//!
//! A partition that grows slowly looks small in every flush. So flushes take a sample by growth: whenever all partitions
//! together have grown by about a sixteenth of a threshold, the one at hand is a candidate. The chance that a partition
//! reaches the threshold unnoticed is about e^-16, and no state has to outlive the process.

use cql_mutation::{ColumnRef, RangeTombstones, RowRef};
use node_env::{Rng as _, SeededRng};

use super::record::{LargeThresholds, Size, THRESHOLD_WEIGHT};
use crate::layout::key::{Kind, SpaceToken};

/// So many candidates are kept, and as many again that are [`Reason::Size`].
const CANDIDATES_MAX: usize = 4_096;

/// Why a partition is a candidate, the weakest reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// It is tracked, and has changed.
    Changed,
    /// One of its rows or cells may be large.
    Row,
    /// It may be large itself.
    Size,
}

impl Reason {
    /// Whether it may join so many. A table of blobs must not crowd out a large partition.
    pub(super) fn fits(self, candidates: usize) -> bool {
        match self {
            Self::Changed | Self::Row => candidates < CANDIDATES_MAX,
            Self::Size => candidates < 2 * CANDIDATES_MAX,
        }
    }
}

pub(super) struct Candidate {
    pub(super) partition: SpaceToken,
    pub(super) reason: Reason,
    pub(super) growth: Size,
}

/// Who writes the entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Writer {
    Ingest,
    Compaction,
}

/// A stored value of a partition, before and after.
#[derive(Clone, Copy)]
pub(crate) struct EntryChange<'a> {
    pub(crate) partition: SpaceToken,
    pub(crate) kind: Kind,
    /// Of its key, without the partition's prefix.
    pub(crate) key_bytes: usize,
    pub(crate) older: Option<&'a [u8]>,
    pub(crate) newer: Option<&'a [u8]>,
}

/// Picks points on a line, at random distances of up to an eighth of a threshold.
struct Sampler {
    distance_max: u64,
    left: u64,
}

impl Sampler {
    fn new(threshold: u64, rng: &mut SeededRng) -> Self {
        let distance_max = threshold / 8 + 1;
        // The distance to the next point from a random place, so that small flushes are sampled as densely as large ones.
        let left = rng.below(distance_max).min(rng.below(distance_max));
        Self { distance_max, left }
    }

    /// Goes on by `growth`; whether that passes a point.
    fn passes(&mut self, growth: i64, rng: &mut SeededRng) -> bool {
        let left = self.left.checked_sub(growth.max(0).cast_unsigned());
        self.left = left.unwrap_or_else(|| rng.below(self.distance_max));
        left.is_none()
    }
}

pub(crate) struct Detector {
    writer: Writer,
    thresholds: LargeThresholds,
    /// A value up to this length holds nothing large.
    small_bytes: u64,
    /// Those that are not passed yet, descending.
    tracked: Vec<SpaceToken>,
    rng: SeededRng,
    by_bytes: Sampler,
    by_rows: Sampler,
    current: Option<Candidate>,
    is_changed: bool,
    candidates: Vec<Candidate>,
}

impl Detector {
    pub(super) fn new(
        writer: Writer,
        thresholds: LargeThresholds,
        mut tracked: Vec<SpaceToken>,
        mut rng: SeededRng,
    ) -> Self {
        tracked.sort_by(|a, b| b.cmp(a));
        Self {
            writer,
            thresholds,
            small_bytes: thresholds
                .row_bytes
                .min(thresholds.cell_bytes)
                .min(thresholds.elements),
            tracked,
            by_bytes: Sampler::new(thresholds.partition_bytes, &mut rng),
            by_rows: Sampler::new(thresholds.rows, &mut rng),
            rng,
            current: None,
            is_changed: false,
            candidates: Vec::new(),
        }
    }

    /// Keys ascend.
    pub(crate) fn observe(&mut self, change: EntryChange<'_>) {
        let EntryChange {
            partition,
            kind,
            key_bytes,
            older,
            newer,
        } = change;
        if let Some(ended) = self
            .current
            .take_if(|current| current.partition != partition)
        {
            self.end_partition(ended);
        }
        let bytes = |value: Option<&[u8]>| {
            value.map_or(0, |value| ((key_bytes + value.len()) as u64).cast_signed())
        };
        let rows = |value: Option<&[u8]>| match (kind, value) {
            (Kind::Row, Some(_)) => 1,
            (Kind::Chunk, Some(chunk)) => {
                let mut ranges = RangeTombstones::new();
                // Reads report a damaged one.
                ranges
                    .add_chunk(chunk)
                    .map_or(0, |()| (ranges.iter().count() as u64).cast_signed())
            }
            (Kind::Header | Kind::Part, _) | (_, None) => 0,
        };
        self.is_changed |= self.writer == Writer::Ingest || bytes(older) != bytes(newer);
        // A compaction adds up all that it keeps.
        let older = older.filter(|_| self.writer == Writer::Ingest);
        let may_be_large = newer.is_some_and(|value| self.may_be_large(kind, key_bytes, value));
        let current = self.current.get_or_insert(Candidate {
            partition,
            reason: Reason::Changed,
            growth: Size::default(),
        });
        current.growth = current.growth.plus(Size {
            bytes: bytes(newer) - bytes(older),
            rows: rows(newer) - rows(older),
        });
        if may_be_large {
            current.reason = Reason::Row;
        }
    }

    fn may_be_large(&self, kind: Kind, key_bytes: usize, value: &[u8]) -> bool {
        let (bytes, limits) = ((key_bytes + value.len()) as u64, &self.thresholds);
        match kind {
            Kind::Part => self.small_bytes < u64::MAX,
            Kind::Header => bytes > self.small_bytes,
            Kind::Row if bytes > self.small_bytes => {
                bytes > limits.row_bytes.min(limits.cell_bytes)
                    || RowRef::trusted(value)
                        .cells()
                        .any(|(_, column)| match column {
                            ColumnRef::Simple(_) => false,
                            ColumnRef::Complex(complex) => {
                                complex.elements().count() as u64 > limits.elements
                            }
                        })
            }
            Kind::Row | Kind::Chunk => false,
        }
    }

    fn end_partition(&mut self, mut candidate: Candidate) {
        while self
            .tracked
            .pop_if(|tracked| *tracked < candidate.partition)
            .is_some()
        {}
        let is_tracked = self.tracked.last() == Some(&candidate.partition);
        let is_sampled = match self.writer {
            Writer::Ingest => {
                self.by_bytes.passes(candidate.growth.bytes, &mut self.rng)
                    | self.by_rows.passes(candidate.growth.rows, &mut self.rng)
            }
            // Other levels may hold the rest.
            Writer::Compaction => {
                self.thresholds
                    .weight(std::mem::take(&mut candidate.growth))
                    > THRESHOLD_WEIGHT / 2
            }
        };
        if is_sampled && !is_tracked {
            candidate.reason = Reason::Size;
        }
        let is_changed = std::mem::take(&mut self.is_changed);
        let is_wanted = if is_tracked {
            is_changed
        } else {
            candidate.reason != Reason::Changed && candidate.reason.fits(self.candidates.len())
        };
        if is_wanted {
            self.candidates.push(candidate);
        }
    }

    pub(super) fn into_candidates(mut self) -> Vec<Candidate> {
        if let Some(last) = self.current.take() {
            self.end_partition(last);
        }
        self.candidates
    }
}
