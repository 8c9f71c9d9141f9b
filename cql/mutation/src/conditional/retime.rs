//! Gives an update that was bound at time 0 its write time. Expiry and deletion seconds stay as they were bound.

use cql_schema::Table;
use cql_types::{CqlType, WriteTime};

use crate::collection::advance_list_path;
use crate::range::RangeTombstone;
use crate::row::{CellRef, ColumnRef, Deletion, Liveness, RowBuf, RowBuilder, RowRef};
use crate::update::PartitionUpdate;

impl PartitionUpdate {
    /// An update that was bound at [`ConditionalUpdate::UNASSIGNED`](super::ConditionalUpdate::UNASSIGNED), as written at `time`.
    #[must_use]
    pub fn at_time(&self, table: &Table, time: WriteTime) -> Self {
        update(self, Some(table), time)
    }

    /// The same with all write times so much later. Its list elements keep their positions, so it merges with the original.
    #[must_use]
    pub fn delayed(&self, micros: i64) -> Self {
        update(self, None, WriteTime(micros))
    }
}

/// With a table, the positions of list elements advance too.
fn update(update: &PartitionUpdate, table: Option<&Table>, time: WriteTime) -> PartitionUpdate {
    let mut retimed = PartitionUpdate {
        deletion: update.deletion.map(|old| deletion(old, time)),
        static_row: update
            .static_row
            .as_ref()
            .map(|old| row(old.as_ref(), table, time)),
        // The Paxos state follows them.
        rows: Vec::with_capacity(update.rows.len() + 1),
        ..PartitionUpdate::default()
    };
    if let Some(capture) = &update.capture {
        let capture = retimed.capture.insert(capture.clone());
        capture.time = capture.time.map(|old| later(old, time));
    }
    let rows = update.rows.iter();
    retimed
        .rows
        .extend(rows.map(|(key, old)| (key.clone(), row(old.as_ref(), table, time))));
    for range in update.tombstones.iter() {
        retimed.tombstones.add(RangeTombstone {
            start: range.start.into(),
            end: range.end.into(),
            deletion: deletion(range.deletion, time),
        });
    }
    retimed
}

pub(super) fn row(row: RowRef<'_>, table: Option<&Table>, time: WriteTime) -> RowBuf {
    let plain = row.retime_plain(|old| later(old, time));
    plain.unwrap_or_else(|| rebuild_row(row, table, time))
}

/// The seconds of deletion and expiry are stored relative to their write times, so these cells are encoded again.
fn rebuild_row(row: RowRef<'_>, table: Option<&Table>, time: WriteTime) -> RowBuf {
    let mut out = RowBuilder::with_capacity([row.as_bytes().len()].into_iter());
    if let Some(marker) = row.liveness() {
        out.liveness(Liveness {
            timestamp: later(marker.timestamp, time),
            ..marker
        });
    }
    if let Some(old) = row.deletion() {
        out.delete_row(deletion(old, time));
    }
    if let Some(written) = row.written_clustering() {
        out.written_clustering(later(written.timestamp, time), written.bytes);
    }
    for (number, column) in row.cells() {
        let complex = match column {
            ColumnRef::Simple(old) => {
                out.cell(number, cell(old, time));
                continue;
            }
            ColumnRef::Complex(complex) => complex,
        };
        if let Some(old) = complex.deletion {
            out.collection_deletion(number, deletion(old, time));
        }
        let is_list = table
            .and_then(|table| table.column_by_number(number))
            .is_some_and(|column| matches!(column.ty, CqlType::List { .. }));
        for (path, old) in complex.elements() {
            match path.try_into() {
                Ok(path) if is_list => {
                    out.element(number, &advance_list_path(path, time), cell(old, time))
                }
                _ => out.element(number, path, cell(old, time)),
            };
        }
    }
    out.take()
}

/// The deletion before an overwritten collection is at -1, and stays just before the write.
fn later(offset: WriteTime, time: WriteTime) -> WriteTime {
    WriteTime(time.0.saturating_add(offset.0))
}

fn deletion(old: Deletion, time: WriteTime) -> Deletion {
    Deletion {
        timestamp: later(old.timestamp, time),
        ..old
    }
}

fn cell(old: CellRef<'_>, time: WriteTime) -> CellRef<'_> {
    CellRef {
        timestamp: later(old.timestamp, time),
        ..old
    }
}

#[cfg(test)]
mod tests {
    use cql_schema::ColumnNumber;
    use cql_types::Seconds;

    use super::*;

    #[test]
    fn only_a_plain_row_gets_its_time_without_being_encoded_again() {
        let (zero, long) = (WriteTime(0), [7; 300]);
        let cells = [
            (CellRef::live(zero, &long), true),
            (CellRef::live(WriteTime(1), b"b"), false),
            (CellRef::expiring(zero, 5, Seconds(9), b"b"), false),
            (CellRef::tombstone(zero, Seconds(4)), false),
        ];
        for (second, is_plain) in cells {
            for has_marker in [false, true] {
                let mut builder = RowBuilder::new();
                if has_marker {
                    builder.liveness(Liveness::non_expiring(zero));
                }
                builder.set(ColumnNumber(0), zero, b"a");
                builder.cell(ColumnNumber(70), second);
                let old = builder.finish();
                for time in [-3, 1 << 50, 1 << 60].map(WriteTime) {
                    let expected = is_plain.then(|| rebuild_row(old.as_ref(), None, time));
                    assert_eq!(old.as_ref().retime_plain(|_| time), expected);
                }
            }
        }
        let empty = RowBuilder::new().finish();
        assert_eq!(empty.as_ref().retime_plain(|_| WriteTime(1)), None);
    }
}
