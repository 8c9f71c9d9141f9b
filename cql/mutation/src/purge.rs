//! Dropping what no read and no later merge needs: old tombstones, and the bytes of expired cells.
//!
//! A tombstone may go only when two things hold: everyone has seen it (`gc_before`), and nothing
//! older than it can still come from a log that would be replayed (`floor`).
//! Expiry is judged by the policy's `now`, so this is the one place beside reading that knows a
//! time; it runs at flush and compaction, whose result is never replayed.

use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};

use crate::row::{
    CellRef, CellValue, ColumnRef, ComplexRef, Deletion, Header, Liveness, RowBuf, RowRef,
    RowWriter,
};
use crate::view::liveness::LIVENESS;

/// Which tombstones and expired cells may go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PurgePolicy {
    /// Tombstones made before this second are known everywhere: `now` minus gc grace.
    pub gc_before: Seconds,
    /// Tombstones with a write time (µs) below this shadow nothing that can still arrive.
    pub floor: WriteTime,
    /// The second at which expiry is judged. At most the `now` of the oldest read that is still
    /// running, since a cell that loses its bytes is gone for every read.
    pub now: Seconds,
}

impl PurgePolicy {
    /// Nothing may go.
    pub const NOTHING: Self = Self {
        gc_before: Seconds::MIN,
        floor: WriteTime::MIN,
        now: Seconds::MIN,
    };

    /// Whether a tombstone may be forgotten.
    #[must_use]
    pub fn can_purge(&self, timestamp: WriteTime, deleted_at: Seconds) -> bool {
        deleted_at < self.gc_before && timestamp < self.floor
    }

    /// Whether a deletion of a row, a range or a partition may be forgotten as far as time decides.
    ///
    /// For ranges and partitions a scan must have shown that nothing older is left.
    #[must_use]
    pub fn can_purge_deletion(&self, deletion: &Deletion) -> bool {
        self.can_purge(deletion.timestamp, deletion.deleted_at)
    }

    /// The write time of the newest tombstone or expired cell that [`purge`](crate::purge) drops from the row.
    #[must_use]
    pub fn newest_purged(&self, row: RowRef<'_>) -> Option<WriteTime> {
        let marker = row.liveness().filter(|one| self.marker(*one).is_none());
        let cell = |cell: CellRef<'_>| self.cell(cell).is_none().then_some(cell.timestamp);
        let deletion = |one: Option<Deletion>| {
            one.filter(|one| self.can_purge_deletion(one))
                .map(|one| one.timestamp)
        };
        let of_row = deletion(row.deletion()).max(marker.map(|one| one.timestamp));
        let of_columns = row.cells().map(|(_, column)| match column {
            ColumnRef::Simple(one) => cell(one),
            ColumnRef::Complex(complex) => {
                let elements = complex.elements().filter_map(|(_, one)| cell(one));
                elements.max().max(deletion(complex.deletion))
            }
        });
        of_columns.max().flatten().max(of_row)
    }

    pub(crate) fn marker(&self, marker: Liveness) -> Option<Liveness> {
        let written_at = marker.expires_at.before(marker.ttl);
        let gone = !marker.is_live(self.now) && self.can_purge(marker.timestamp, written_at);
        (!gone).then_some(marker)
    }

    fn cell<'a>(&self, cell: CellRef<'a>) -> Option<CellRef<'a>> {
        let gone = match cell.value {
            CellValue::Tombstone { deleted_at } => self.can_purge(cell.timestamp, deleted_at),
            CellValue::Live(_) | CellValue::Expired if cell.is_live(self.now) => false,
            CellValue::Live(_) | CellValue::Expired => {
                let written_at = cell.expires_at.before(cell.ttl);
                self.can_purge(cell.timestamp, written_at)
            }
        };
        match cell.value {
            _ if gone => None,
            CellValue::Live(_) if !cell.is_live(self.now) => Some(CellRef {
                value: CellValue::Expired,
                ..cell
            }),
            CellValue::Live(_) | CellValue::Expired | CellValue::Tombstone { .. } => Some(cell),
        }
    }

    pub(crate) fn deletion(&self, deletion: Option<Deletion>) -> Option<Deletion> {
        deletion.filter(|deletion| !self.can_purge_deletion(deletion))
    }
}

/// The outcome of purging a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Purged {
    /// As before.
    Unchanged,
    /// Smaller.
    Changed(RowBuf),
    /// Nothing is left; the row can be removed.
    Nothing,
}

/// As [`purge`](crate::purge), for bytes that stand for nothing but themselves.
pub(crate) fn purge_whole(row: RowRef<'_>, policy: &PurgePolicy) -> Purged {
    if row.is_empty() {
        return Purged::Nothing;
    }
    if is_plain(row, policy) {
        return Purged::Unchanged;
    }
    rewrite(row, policy, |_, _| false)
}

/// Removes the values of dropped columns: `dropped` has each with the write time up to which its values are void.
///
/// The head of a large row has no values, and stays as it is.
#[must_use]
pub fn purge_dropped(row: RowRef<'_>, dropped: &[(ColumnNumber, WriteTime)]) -> Purged {
    let until = |number| {
        dropped
            .iter()
            .find(|(one, _)| *one == number)
            .map(|(_, until)| *until)
    };
    if dropped.is_empty()
        || row.is_head()
        || row
            .raw_columns()
            .all(|column| until(column.number).is_none())
    {
        return Purged::Unchanged;
    }
    rewrite(row, &PurgePolicy::NOTHING, |number, time| {
        Some(time) <= until(number)
    })
}

/// The row without what the policy allows to go, and without cells that are void.
fn rewrite(
    row: RowRef<'_>,
    policy: &PurgePolicy,
    is_void: impl Fn(ColumnNumber, WriteTime) -> bool,
) -> Purged {
    let mut out = Vec::with_capacity(row.as_bytes().len());
    let mut writer = RowWriter::new(Header {
        liveness: row.liveness().and_then(|marker| policy.marker(marker)),
        deletion: policy.deletion(row.deletion()),
        clustering: row.written_clustering(),
    });
    for (number, column) in row.cells() {
        let kept = |cell| {
            policy
                .cell(cell)
                .filter(|cell| !is_void(number, cell.timestamp))
        };
        match column {
            ColumnRef::Simple(cell) => {
                if let Some(cell) = kept(cell) {
                    writer.cell(number, &cell, &mut out);
                }
            }
            ColumnRef::Complex(complex) => {
                if let Some(deletion) = policy.deletion(complex.deletion)
                    && !is_void(number, deletion.timestamp)
                {
                    writer.open_complex(number, Some(deletion), deletion.timestamp, &mut out);
                }
                for (path, cell) in complex.elements() {
                    let Some(cell) = kept(cell) else {
                        continue;
                    };
                    if !writer.is_open() {
                        writer.open_complex(number, None, cell.timestamp, &mut out);
                    }
                    writer.element(path, &cell, &mut out);
                }
                if number == LIVENESS && !writer.is_open() {
                    // The cells of a view row that is dead for good would never be deleted.
                    return Purged::Nothing;
                }
                writer.close_complex(&mut out);
            }
        }
    }
    writer.finish(&mut out);
    match RowRef::trusted(&out) {
        left if left.is_empty() => Purged::Nothing,
        left if left == row => Purged::Unchanged,
        _ => Purged::Changed(RowBuf::from_written(out)),
    }
}

/// Whether nothing in the row has expired or is a tombstone: the usual case, in one walk.
fn is_plain(row: RowRef<'_>, policy: &PurgePolicy) -> bool {
    let live_elements = |complex: ComplexRef<'_>| {
        complex.deletion.is_none() && complex.elements().all(|(_, cell)| cell.is_live(policy.now))
    };
    row.deletion().is_none()
        && row
            .liveness()
            .is_none_or(|marker| marker.is_live(policy.now))
        && row.cells().all(|(_, column)| match column {
            ColumnRef::Simple(cell) => cell.is_live(policy.now),
            ColumnRef::Complex(complex) => live_elements(complex),
        })
}
