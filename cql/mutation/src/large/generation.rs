//! The generation of a large view row.

use cql_types::WriteTime;

use super::head::liveness_of;
use super::position::cell_position;
use super::window::RowPart;
use crate::row::{RowBuf, RowRef};
use crate::view::liveness::{self, LIVENESS};

/// The liveness column of a large row whose parts `part` returns by position. Each piece of the row that travels alone needs it.
///
/// # Errors
/// That of `part`.
pub fn liveness_of_parts<E>(
    mut part: impl FnMut(&[u8]) -> Result<Option<RowPart>, E>,
) -> Result<Option<RowBuf>, E> {
    let (mut at, mut column) = (Some(cell_position(LIVENESS, &[])), None::<RowBuf>);
    // The part that holds the column's position may end before its first element.
    while let Some(found) = at.map(|at| part(&at)).transpose()?.flatten() {
        let elements = liveness_of(RowRef::trusted(&found.cells));
        column = column
            .into_iter()
            .chain(elements)
            .reduce(|a, b| a.merged(&b));
        at = found.end;
    }
    Ok(column)
}

/// The generation of a large view row; of two versions, only the cells of the later generation count. `None` in other tables.
///
/// # Errors
/// That of `part`.
pub fn generation_of_parts<E>(
    part: impl FnMut(&[u8]) -> Result<Option<RowPart>, E>,
) -> Result<Option<WriteTime>, E> {
    Ok(liveness_of_parts(part)?.and_then(|column| liveness::generation(column.as_ref())))
}
