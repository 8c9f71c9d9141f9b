//! Bringing together versions of a large row that are divided differently.

use std::cmp::Ordering;

use bytes::Bytes;

use super::PART_BYTES;
use super::position::{CellPosition, cell_position, compare};
use super::split::{CellWriter, cells, long_cell, merged};
use crate::row::{Header, RowRef};

/// A part of one version of a large row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowPart {
    /// Where it begins.
    pub start: CellPosition,
    /// Where the next part begins; `None` for the last one.
    pub end: Option<CellPosition>,
    /// Its cells, as a row.
    pub cells: Bytes,
}

impl RowPart {
    /// The part as it is around a position. A long cell is a window of its own: a caller that is not at its position has
    /// nothing to do with it, and need not even have its value.
    #[must_use]
    pub fn around(self, at: &[u8]) -> Self {
        let Some((number, path, _)) = long_cell(&self.cells, PART_BYTES) else {
            return self;
        };
        let cell = cell_position(number, path.unwrap_or_default());
        // Nothing lies between a position and the position with a zero byte behind it.
        let behind = [&cell, &[0][..]].concat().into();
        match at.cmp(&cell) {
            Ordering::Less => Self {
                end: Some(cell),
                cells: Bytes::new(),
                ..self
            },
            Ordering::Equal => Self {
                start: cell,
                end: Some(behind),
                ..self
            },
            Ordering::Greater => Self {
                start: behind,
                cells: Bytes::new(),
                ..self
            },
        }
    }

    /// Its cells from `from` up to but not including `to`; as they lie if these are all.
    fn between(&self, from: &[u8], to: Option<&CellPosition>) -> Bytes {
        if *from <= *self.start && to == self.end.as_ref() {
            return self.cells.clone();
        }
        let mut writer = CellWriter::default();
        for (number, path, cell) in cells(RowRef::trusted(&self.cells)) {
            let at = path.unwrap_or_default();
            if to.is_some_and(|to| compare(number, at, to).is_ge()) {
                break;
            }
            if compare(number, at, from).is_ge() {
                writer.put(Header::default(), (number, path, cell));
            }
        }
        writer.finish(Header::default()).into()
    }
}

/// The cells that several versions of a row have from `at` on, merged, up to `limit` or to where the first of their
/// parts ends.
///
/// `parts` are those that hold `at`, or the next ones behind it. Answers the cells, as a row (nothing if there are
/// none), and where to go on; `None` behind the last part of all. Costs a copy only where versions overlap, and never one
/// of a long cell.
#[must_use]
pub fn merge_window(
    at: &[u8],
    limit: Option<&CellPosition>,
    parts: impl IntoIterator<Item = RowPart>,
) -> (Bytes, Option<CellPosition>) {
    let parts: Vec<RowPart> = parts.into_iter().map(|part| part.around(at)).collect();
    let ends = parts.iter().filter_map(|part| part.end.as_ref());
    let end = ends.chain(limit).min();
    let mut all = Bytes::new();
    for part in &parts {
        let cells = part.between(at, end);
        if RowRef::trusted(&cells).is_empty() {
            continue;
        }
        all = if all.is_empty() {
            cells
        } else {
            merged(&all, &cells)
        };
    }
    (all, end.cloned())
}
