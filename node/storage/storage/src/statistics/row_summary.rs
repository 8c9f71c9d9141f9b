//! The timestamps, columns and expiry of one row or of many.

use cql_mutation::{CellRef, CellValue, ColumnRef, Deletion, RowRef};
use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};

/// The expiry of what stays.
pub(crate) const NEVER: Seconds = Seconds(i64::MAX);

/// A row has a marker.
const HAS_MARKER: u8 = 1;
/// A row has a row deletion.
const HAS_DELETION: u8 = 2;
/// A row has something that the summary does not describe: a column above 63, a written clustering, or cells in parts.
const HAS_MORE: u8 = 4;

/// About what a tombstone takes in a row, beside its path.
const TOMBSTONE_BYTES: u64 = 4;

/// What some rows have between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RowsSummary {
    pub(crate) min_timestamp: WriteTime,
    pub(crate) max_timestamp: WriteTime,
    /// From this second on nothing in them is live.
    pub(crate) latest_expiry: Seconds,
    /// The latest second from which the grace of a tombstone or an expiring cell counts.
    pub(crate) latest_deletion: Seconds,
    /// A bit for each column number.
    pub(crate) simple_columns: u64,
    pub(crate) complex_columns: u64,
    pub(crate) flags: u8,
}

impl RowsSummary {
    pub(crate) const EMPTY: Self = Self {
        min_timestamp: WriteTime::MAX,
        max_timestamp: WriteTime::MIN,
        latest_expiry: Seconds::MIN,
        latest_deletion: Seconds::MIN,
        simple_columns: 0,
        complex_columns: 0,
        flags: 0,
    };

    /// The summary of a row for which [`RowRef::plain_columns`] has returned these.
    #[inline]
    pub(crate) fn of_plain_row(timestamp: WriteTime, simple_columns: u64) -> Self {
        Self {
            min_timestamp: timestamp,
            max_timestamp: timestamp,
            latest_expiry: NEVER,
            simple_columns,
            flags: HAS_MARKER,
            ..Self::EMPTY
        }
    }

    #[inline]
    pub(crate) fn add(&mut self, other: &Self) {
        self.min_timestamp = self.min_timestamp.min(other.min_timestamp);
        self.max_timestamp = self.max_timestamp.max(other.max_timestamp);
        self.latest_expiry = self.latest_expiry.max(other.latest_expiry);
        self.latest_deletion = self.latest_deletion.max(other.latest_deletion);
        self.simple_columns |= other.simple_columns;
        self.complex_columns |= other.complex_columns;
        self.flags |= other.flags;
    }

    pub(crate) fn has_row_deletion(&self) -> bool {
        self.flags & HAS_DELETION != 0
    }

    /// Whether a tombstone of this write time may shadow something in them.
    pub(crate) fn reaches_back_to(&self, timestamp: WriteTime) -> bool {
        self.min_timestamp <= timestamp
    }
}

/// One row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowSummary {
    pub(crate) rows: RowsSummary,
    /// The write time of its row deletion.
    deleted: Option<WriteTime>,
    /// The complex columns that have a deletion.
    replaced_columns: u64,
    /// Whether it must never be merged without being read: it is the head of a large row, or a view row, whose generations
    /// do not merge associatively.
    pub(crate) needs_put: bool,
    pub(crate) has_ttl: bool,
    /// The latest write time and the latest second of its tombstones.
    pub(crate) tombstones: Option<Deletion>,
    /// About the bytes of its deleted cells.
    pub(crate) tombstone_bytes: u64,
    /// The earliest second at which a value expires.
    pub(crate) first_expiry: Seconds,
    /// The earliest second from which the grace of a tombstone, or of a cell without its expired value, counts.
    pub(crate) first_deletion: Seconds,
}

impl RowSummary {
    const EMPTY: Self = Self {
        rows: RowsSummary::EMPTY,
        deleted: None,
        replaced_columns: 0,
        needs_put: false,
        has_ttl: false,
        tombstones: None,
        tombstone_bytes: 0,
        first_expiry: NEVER,
        first_deletion: NEVER,
    };

    #[inline]
    pub(crate) fn of(row: RowRef<'_>) -> Self {
        let Some((timestamp, simple_columns)) = row.plain_columns() else {
            return Self::cell_by_cell(row);
        };
        Self {
            rows: RowsSummary::of_plain_row(timestamp, simple_columns),
            ..Self::EMPTY
        }
    }

    fn cell_by_cell(row: RowRef<'_>) -> Self {
        let mut summary = Self::EMPTY;
        if row.is_head() {
            summary.needs_put = true;
            summary.rows.flags |= HAS_MORE;
            summary.rows.latest_expiry = NEVER;
        }
        if let Some(marker) = row.liveness() {
            summary.rows.flags |= HAS_MARKER;
            let cell = CellRef::expiring(marker.timestamp, marker.ttl, marker.expires_at, &[]);
            summary.add_cell(cell, &[]);
            // A marker has no value to lose.
            summary.first_expiry = NEVER;
        }
        if let Some(deletion) = row.deletion() {
            summary.rows.flags |= HAS_DELETION;
            summary.deleted = Some(deletion.timestamp);
            summary.add_tombstone(deletion);
        }
        if let Some(written) = row.written_clustering() {
            summary.rows.flags |= HAS_MORE;
            summary.add_timestamp(written.timestamp);
        }
        for (number, column) in row.cells() {
            let bit = 1_u64.checked_shl(number.0.into()).unwrap_or(0);
            if bit == 0 {
                summary.rows.flags |= HAS_MORE;
                summary.needs_put |= number == ColumnNumber::VIEW_LIVENESS;
            }
            match column {
                ColumnRef::Simple(cell) => {
                    summary.rows.simple_columns |= bit;
                    summary.add_cell(cell, &[]);
                }
                ColumnRef::Complex(complex) => {
                    summary.rows.complex_columns |= bit;
                    if let Some(deletion) = complex.deletion {
                        summary.replaced_columns |= bit;
                        summary.add_tombstone(deletion);
                    }
                    for (path, cell) in complex.elements() {
                        summary.add_cell(cell, path);
                    }
                }
            }
        }
        summary
    }

    fn add_timestamp(&mut self, timestamp: WriteTime) {
        self.rows.min_timestamp = self.rows.min_timestamp.min(timestamp);
        self.rows.max_timestamp = self.rows.max_timestamp.max(timestamp);
    }

    fn add_tombstone(&mut self, deletion: Deletion) {
        self.add_timestamp(deletion.timestamp);
        self.rows.latest_deletion = self.rows.latest_deletion.max(deletion.deleted_at);
        self.first_deletion = self.first_deletion.min(deletion.deleted_at);
        let latest = self.tombstones.get_or_insert(deletion);
        latest.timestamp = latest.timestamp.max(deletion.timestamp);
        latest.deleted_at = latest.deleted_at.max(deletion.deleted_at);
    }

    fn add_cell(&mut self, cell: CellRef<'_>, path: &[u8]) {
        self.add_timestamp(cell.timestamp);
        match cell.value {
            CellValue::Tombstone { deleted_at } => {
                self.tombstone_bytes += TOMBSTONE_BYTES + path.len() as u64;
                self.add_tombstone(Deletion {
                    timestamp: cell.timestamp,
                    deleted_at,
                });
            }
            CellValue::Live(_) if cell.ttl == 0 => self.rows.latest_expiry = NEVER,
            CellValue::Live(_) | CellValue::Expired => {
                let rows = &mut self.rows;
                rows.latest_expiry = rows.latest_expiry.max(cell.expires_at);
                rows.latest_deletion = rows.latest_deletion.max(cell.expires_at.before(cell.ttl));
                self.has_ttl = true;
                if matches!(cell.value, CellValue::Expired) {
                    self.first_deletion = self.first_deletion.min(cell.expires_at.before(cell.ttl));
                } else {
                    self.first_expiry = self.first_expiry.min(cell.expires_at);
                }
            }
        }
    }

    /// Whether it has tombstones and nothing else.
    pub(crate) fn is_deleted(&self) -> bool {
        self.tombstones.is_some() && self.rows.latest_expiry == Seconds::MIN
    }

    /// Whether merging any of the `older` rows into it gives its own bytes.
    #[inline]
    pub(crate) fn overwrites(&self, older: &RowsSummary) -> bool {
        let covers_each_part = || {
            self.rows.min_timestamp > older.max_timestamp
                && older.simple_columns & !self.rows.simple_columns == 0
                && older.complex_columns & !self.replaced_columns == 0
                && older.flags & !self.rows.flags == 0
        };
        older.flags & !(HAS_MARKER | HAS_DELETION) == 0
            && (self.deleted > Some(older.max_timestamp) || covers_each_part())
    }
}
