//! Heads of large rows: making them, and what is done to whole rows and to heads alike.

use super::position::{CellPosition, cell_position};
use super::split::{CellWriter, cells};
use crate::merge::{Shadowed, merge, shadow_whole};
use crate::purge::{PurgePolicy, Purged, purge_whole};
use crate::row::{Deletion, HEAD_FORMAT, Header, Liveness, RowBuf, RowRef, RowWriter};
use crate::view::liveness::{self, LIVENESS};

/// The head that a row has when its cells lie apart; of a head, the head itself.
#[must_use]
pub fn head_of(row: RowRef<'_>) -> RowBuf {
    into_head(without_cells(row))
}

/// The whole row that a head is without any part: its cells can be merged in.
#[must_use]
pub fn row_of_head(head: RowRef<'_>) -> RowBuf {
    RowBuf::from_written(without_cells(head))
}

/// The liveness column of a view row, or of its last part, as a row. A piece of a view row that travels alone needs it, to say
/// which generation it belongs to.
#[must_use]
pub(crate) fn liveness_of(row: RowRef<'_>) -> Option<RowBuf> {
    let mut column = CellWriter::default();
    for (path, cell) in liveness::elements(row)? {
        column.put(Header::default(), (LIVENESS, Some(path), cell));
    }
    Some(RowBuf::from_written(column.finish(Header::default())))
}

/// Each cell of a row as a row that can travel alone, in the order of their positions.
pub fn single_cells(row: RowRef<'_>) -> impl Iterator<Item = (CellPosition, RowBuf)> {
    let liveness = liveness_of(row);
    cells(row).map(move |cell| {
        let mut writer = CellWriter::default();
        writer.put(Header::default(), cell);
        let mut alone = RowBuf::from_written(writer.finish(Header::default()));
        if let Some(liveness) = &liveness {
            alone = alone.merged(liveness);
        }
        (cell_position(cell.0, cell.1.unwrap_or_default()), alone)
    })
}

/// The head of two versions of a row together; each may be a head or a whole row.
#[must_use]
pub fn merge_heads(a: RowRef<'_>, b: RowRef<'_>) -> RowBuf {
    let (a, b) = (without_cells(a), without_cells(b));
    let mut out = Vec::with_capacity(a.len() + b.len());
    merge(RowRef::trusted(&a), RowRef::trusted(&b), &mut out);
    into_head(out)
}

/// Removes from `row` what a deletion of its partition, or of a range around it, shadows.
/// The head of a large row stays, even with nothing in it.
///
/// Costs one walk; allocates only if something goes and something stays.
#[must_use]
pub fn shadow(row: RowRef<'_>, deletion: Deletion) -> Shadowed {
    if row.is_head() {
        shadow_head(row, deletion)
    } else {
        shadow_whole(row, deletion)
    }
}

/// What a deletion around the row leaves of its head.
fn shadow_head(head: RowRef<'_>, deletion: Deletion) -> Shadowed {
    let rest = match shadow_whole(head, deletion) {
        Shadowed::Untouched => return Shadowed::Untouched,
        Shadowed::Partly(rest) => head_of(rest.as_ref()),
        Shadowed::Gone => head_of(RowRef::trusted(&[])),
    };
    if rest.as_ref() == head {
        Shadowed::Untouched
    } else {
        Shadowed::Partly(rest)
    }
}

/// Drops from `row` what `policy` allows. Allocates only if something goes.
/// The head of a large row stays, even with nothing in it.
#[must_use]
pub fn purge(row: RowRef<'_>, policy: &PurgePolicy) -> Purged {
    if row.is_head() {
        purge_head(row, policy)
    } else {
        purge_whole(row, policy)
    }
}

/// What `policy` leaves of a head.
fn purge_head(head: RowRef<'_>, policy: &PurgePolicy) -> Purged {
    let marker = head.liveness().and_then(|marker| policy.marker(marker));
    let rest = into_head(write(head, marker, |deletion| {
        policy.deletion(Some(deletion))
    }));
    if rest.as_ref() == head {
        Purged::Unchanged
    } else {
        Purged::Changed(rest)
    }
}

/// Marks written bytes without cells as a head.
fn into_head(mut row: Vec<u8>) -> RowBuf {
    if let Some(format) = row.first_mut() {
        *format = HEAD_FORMAT;
    }
    RowBuf::from_written(row)
}

/// All of a row but its cells, as a row.
fn without_cells(row: RowRef<'_>) -> Vec<u8> {
    write(row, row.liveness(), Some)
}

/// The front of `row` with another marker, and its deletions as far as `keep` gives them back.
fn write(
    row: RowRef<'_>,
    liveness: Option<Liveness>,
    keep: impl Fn(Deletion) -> Option<Deletion>,
) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = RowWriter::new(Header {
        liveness,
        deletion: row.deletion().and_then(&keep),
        clustering: row.written_clustering(),
    });
    let columns = row.collection_deletions();
    for (number, deletion) in columns.filter_map(|(number, old)| Some((number, keep(old)?))) {
        writer.open_complex(number, Some(deletion), deletion.timestamp, &mut out);
        writer.close_complex(&mut out);
    }
    writer.finish(&mut out);
    out
}
