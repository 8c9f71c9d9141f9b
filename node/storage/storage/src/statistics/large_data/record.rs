//! Thresholds, and the records of what exceeds them.

use cql_types::Seconds;

use crate::metrics::stats::NodeCounters;

/// The name of the logger that warns of large data.
pub const LARGE_DATA_LOGGER: &str = "large_data";

/// What is above one of these is recorded; `u64::MAX` disables it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LargeThresholds {
    /// Bytes of a partition.
    pub partition_bytes: u64,
    /// Rows and range tombstones of a partition.
    pub rows: u64,
    /// Bytes of a row.
    pub row_bytes: u64,
    /// Bytes of a cell or a collection.
    pub cell_bytes: u64,
    /// Elements of a collection.
    pub elements: u64,
}

/// The [weight](LargeThresholds::weight) of a partition at a threshold.
pub(super) const THRESHOLD_WEIGHT: u64 = 1 << 20;

/// The size of a partition, or of a change to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Size {
    pub(super) bytes: i64,
    pub(super) rows: i64,
}

impl Size {
    pub(super) const fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            rows: self.rows.saturating_add(other.rows),
        }
    }
}

impl LargeThresholds {
    /// Bytes and rows on one scale: the share of the nearer threshold. A loss weighs as much as a gain.
    pub(super) fn weight(&self, size: Size) -> u64 {
        let share = |part: i64, whole: u64| {
            part.unsigned_abs().saturating_mul(THRESHOLD_WEIGHT) / whole.max(1)
        };
        share(size.bytes, self.partition_bytes).max(share(size.rows, self.rows))
    }

    /// Whether a partition has too many bytes, and too many rows.
    pub(super) fn exceeded_by(&self, size: Size) -> [bool; 2] {
        [(size.bytes, self.partition_bytes), (size.rows, self.rows)]
            .map(|(value, limit)| value.max(0).cast_unsigned() > limit)
    }
}

/// What a record describes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LargeKind {
    /// A partition.
    #[default]
    Partition,
    /// A row or a static row.
    Row,
    /// A cell, frozen collections included.
    Cell,
    /// A collection or user-defined type that is not frozen.
    Collection,
}

impl LargeKind {
    /// In lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Row => "row",
            Self::Cell => "cell",
            Self::Collection => "collection",
        }
    }
}

/// Something on this node that is above a threshold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LargeRecord {
    /// What it is.
    pub kind: LargeKind,
    /// The keyspace of its table.
    pub keyspace: String,
    /// Its table.
    pub table: String,
    /// Stands for the name of an SSTable, since a partition may lie in many files: `space-` and the number of its space.
    pub location: String,
    /// The components, separated by colons; a long key is cut.
    pub partition_key: String,
    /// The same; empty for a partition and for what is static.
    pub clustering_key: String,
    /// Empty for a partition or row.
    pub column: String,
    /// Its size before compression.
    pub bytes: u64,
    /// The rows of a partition, dead ones and range tombstones included.
    pub rows: u64,
    /// The deleted and expired ones among them.
    pub dead_rows: u64,
    /// The range tombstones among them.
    pub range_tombstones: u64,
    /// The elements of a collection.
    pub elements: u64,
    /// When it was last measured.
    pub measured_at: Seconds,
    /// Whether it has too many bytes, and too many rows or elements.
    pub(crate) exceeds: [bool; 2],
}

impl LargeRecord {
    fn identity(&self) -> (LargeKind, &str, &str, &str) {
        (
            self.kind,
            &self.partition_key,
            &self.clustering_key,
            &self.column,
        )
    }

    /// Counts and logs the thresholds that it has crossed since its partition had the records `before`.
    pub(super) fn report(&self, before: &[Self], counters: &NodeCounters) {
        let known = before.iter().find(|old| old.identity() == self.identity());
        let ([had_bytes, had_count], [has_bytes, has_count]) =
            (known.map_or([false; 2], |old| old.exceeds), self.exceeds);
        let (by_bytes, by_count) = (has_bytes && !had_bytes, has_count && !had_count);
        if !by_bytes && !by_count {
            return;
        }
        let (counter, count) = match self.kind {
            LargeKind::Partition => (&counters.large_partitions, format!("/{} rows", self.rows)),
            LargeKind::Row => (&counters.large_rows, String::new()),
            LargeKind::Cell => (&counters.large_cells, String::new()),
            LargeKind::Collection => {
                counters.large_collections.add(by_count.into());
                (
                    &counters.large_cells,
                    format!("/{} elements", self.elements),
                )
            }
        };
        counter.add(by_bytes.into());
        // Keys are users' data, and stay out of the log.
        let Self {
            keyspace,
            table,
            column,
            bytes,
            location,
            ..
        } = self;
        let (kind, column) = (self.kind.name(), column.escape_debug());
        tracing::warn!(target: LARGE_DATA_LOGGER, "Writing large {kind} {keyspace}/{table}: {column} ({bytes} bytes{count}) to {location}");
    }
}
