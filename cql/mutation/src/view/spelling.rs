//! The spelling of a base row's clustering key, for views that have one of its columns in their partition key.
//!
//! `9.5` and `9.50` name one base row, but two view partitions. The view row lies in the partition of the base row's spelling,
//! and moves when that changes.
//!
//! # Invariant
//! The spelling of such a base row only grows, in the order of its bytes, until the whole row is deleted. The one that the encoded
//! key gives back is the least. So all replicas reach the same spelling in any order of writes, and a view row never returns
//! to a partition in which its own retraction would shadow it.

use cql_schema::{ColumnId, MaterializedView, Table};
use cql_types::{Seconds, is_lossless};

use super::change::RowChange;
use crate::large::cells;
use crate::row::{ColumnRef, RowBuf, RowBuilder, RowRef};

/// Whether the partition of a view row depends on how the clustering key of its base row was written.
pub(super) fn decides_partition(base: &Table, view: &Table, definition: &MaterializedView) -> bool {
    let mut partition_key = definition.key.iter().take(view.partition_key().len());
    partition_key.any(|column| match column {
        ColumnId::Clustering(at) => base
            .clustering_types()
            .get(usize::from(*at))
            .is_some_and(|(ty, _)| !is_lossless(ty)),
        ColumnId::PartitionKey(_) | ColumnId::Cell(_) => false,
    })
}

/// Whether a row has more than its deletion.
pub(super) fn has_content(row: RowRef<'_>) -> bool {
    row.liveness().is_some() || row.cells().next().is_some()
}

/// The spelling of a stored row.
pub(super) fn of_row(row: RowRef<'_>) -> Option<&[u8]> {
    row.written_clustering().map(|written| written.bytes)
}

/// The spelling under which the view has a row after a change. A deletion goes to where the row was.
pub(super) fn after<'a>(change: &RowChange<'a>) -> Option<&'a [u8]> {
    match (has_content(change.new), has_content(change.old)) {
        (false, true) => of_row(change.old),
        (false, false) => change.spelling,
        (true, _) => {
            let deletion = change.new.deletion();
            [change.old, change.written]
                .into_iter()
                .filter_map(RowRef::written_clustering)
                .filter(|one| deletion.is_none_or(|deletion| !deletion.shadows(one.timestamp)))
                .map(|one| one.bytes)
                .max()
        }
    }
}

/// What gives a merged base row this spelling for as long as any of its cells stays; `None` if it has that already.
pub(super) fn correction(row: RowRef<'_>, spelling: &[u8]) -> Option<RowBuf> {
    let at = row.max_timestamp()?;
    let is_right = row
        .written_clustering()
        .is_some_and(|one| (one.timestamp, one.bytes) == (at, spelling));
    if is_right || !has_content(row) {
        return None;
    }
    let mut out = RowBuilder::new();
    out.written_clustering(at, spelling);
    // A row with nothing else would count as empty, so it repeats the least that the base row has.
    let shortest =
        cells(row).min_by_key(|(.., cell)| cell.live_value(Seconds::MIN).map(<[u8]>::len));
    match (row.liveness(), shortest) {
        (Some(marker), _) => out.liveness(marker),
        (None, Some((number, None, cell))) => out.cell(number, cell),
        (None, Some((number, Some(path), cell))) => out.element(number, path, cell),
        (None, None) => match row.cells().next()? {
            (number, ColumnRef::Complex(complex)) => {
                out.collection_deletion(number, complex.deletion?)
            }
            (_, ColumnRef::Simple(_)) => return None,
        },
    };
    Some(out.finish())
}
