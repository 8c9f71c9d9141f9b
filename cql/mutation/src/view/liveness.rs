//! The hidden column that decides whether a row is live, in views whose key has a regular column of the base table.
//!
//! Its elements stand for base cells: live for the one that put the row there, tombstones for those that have lost. The newest
//! write time among them is the row's *generation*. A base replica sends the whole row when its key cell changes, so an older
//! generation has nothing to add, and [`merge`](crate::merge()) drops it whole. Its cells must not stay: the base may delete
//! one while the row has another key, and purge the tombstone before the key comes back.
//!
//! The same holds for a [large row](crate::large), of which every piece that travels carries the column.
//!
//! The column has a reserved number, so that merging and purging need no schema.

use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};

use crate::row::{ColumnRef, Elements, Liveness, RowRef};

pub(crate) const LIVENESS: ColumnNumber = ColumnNumber::VIEW_LIVENESS;

pub(crate) fn elements(row: RowRef<'_>) -> Option<Elements<'_>> {
    match row.cell(LIVENESS)? {
        ColumnRef::Complex(complex) => Some(complex.elements()),
        ColumnRef::Simple(_) => None,
    }
}

/// The generation of a view row, which replaces all versions of an earlier one.
///
/// `None` for a row of another table, a bare row deletion, and the other parts of a large row.
#[must_use]
pub fn generation(row: RowRef<'_>) -> Option<WriteTime> {
    elements(row)?.map(|(_, cell)| cell.timestamp).max()
}

/// The one of two versions of a view row that replaces the other, if one does.
#[inline(never)]
pub(crate) fn newer<'r>(a: RowRef<'r>, b: RowRef<'r>) -> Option<RowRef<'r>> {
    let (of_a, of_b) = (generation(a), generation(b));
    let replaces = |row: RowRef<'_>, own: Option<WriteTime>, other: Option<WriteTime>| {
        other.is_some_and(|other| {
            own > Some(other) || row.deletion().is_some_and(|one| one.shadows(other))
        })
    };
    if replaces(a, of_a, of_b) {
        Some(a)
    } else {
        replaces(b, of_b, of_a).then_some(b)
    }
}

/// The row marker that a reader sees in place of the column; `None` if the row is not live at `now`.
///
/// It goes into the digest, so that replicas agree only if the same base cell keeps their rows alive.
#[inline(never)]
pub(crate) fn marker(row: RowRef<'_>, now: Seconds) -> Option<Liveness> {
    let live = elements(row)?.filter(|(_, cell)| cell.is_live(now));
    live.map(|(_, cell)| Liveness::expiring(cell.timestamp, cell.ttl, cell.expires_at))
        .max()
}
