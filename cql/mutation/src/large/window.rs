//! Bringing together versions of a large row that are divided differently.

use std::cmp::Ordering;

use bytes::Bytes;

use super::PART_BYTES;
use super::position::{CellPosition, PositionRef, between, cell_position, compare};
use super::split::{CellWriter, cells, cells_from, long_cell, merged};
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
        let Some(((number, path), order)) = self.long_position(at) else {
            return self;
        };
        match order {
            Ordering::Greater => Self {
                end: Some(cell_position(number, path)),
                cells: Bytes::new(),
                ..self
            },
            Ordering::Equal => Self {
                start: cell_position(number, path),
                end: Some(behind((number, path))),
                ..self
            },
            Ordering::Less => Self {
                start: behind((number, path)),
                cells: Bytes::new(),
                ..self
            },
        }
    }

    /// As [`RowPart::around`], but it copies no long path: such a cell stays in the part unless it lies before `at`.
    #[must_use]
    pub fn near(self, at: &[u8]) -> Self {
        let is_reference = RowRef::trusted(&self.cells).is_reference();
        let is_before = |(number, path): PositionRef<'_>| compare(number, path, at).is_lt();
        match self.long_path().filter(|_| !is_reference).map(is_before) {
            Some(true) => Self {
                cells: Bytes::new(),
                ..self
            },
            Some(false) => self,
            None => self.around(at),
        }
    }

    /// The position of its only cell, if the path of that is longer than a part.
    fn long_path(&self) -> Option<PositionRef<'_>> {
        let (number, path, _) = long_cell(&self.cells, PART_BYTES)?;
        Some((number, path.filter(|path| path.len() > PART_BYTES)?))
    }

    /// The position of its long cell if it has one, and how that compares to `at`.
    fn long_position(&self, at: &[u8]) -> Option<(PositionRef<'_>, Ordering)> {
        let (number, path, _) = long_cell(&self.cells, PART_BYTES)?;
        let path = path.unwrap_or_default();
        Some(((number, path), compare(number, path, at)))
    }

    /// Its cells from `from` up to but not including `to`; as they lie if these are all.
    fn between(&self, from: &[u8], to: Option<&CellPosition>) -> Bytes {
        if *from <= *self.start && to == self.end.as_ref() {
            return self.cells.clone();
        }
        let mut writer = CellWriter::default();
        for (number, path, cell) in cells_from(RowRef::trusted(&self.cells), from) {
            let at = path.unwrap_or_default();
            if to.is_some_and(|to| compare(number, at, to).is_ge()) {
                break;
            }
            writer.put(Header::default(), (number, path, cell));
        }
        writer.finish(Header::default()).into()
    }
}

/// The position right behind a cell: nothing lies between a position and that with a zero byte behind it.
fn behind((number, path): PositionRef<'_>) -> CellPosition {
    [&number.0.to_be_bytes(), path, &[0]].concat().into()
}

/// The first of `limit` and the ends of the parts as they are [around](RowPart::around) `at`. Long paths do not count yet.
fn window_end(at: &[u8], limit: Option<&CellPosition>, parts: &[RowPart]) -> Option<CellPosition> {
    let (mut end, mut here, mut ahead) = (limit, None, None);
    for part in parts {
        match part
            .long_position(at)
            .filter(|_| part.long_path().is_none())
        {
            Some((cell, Ordering::Equal)) => here = Some(cell),
            Some((cell, Ordering::Greater)) => ahead = ahead.into_iter().chain([cell]).min(),
            Some((_, Ordering::Less)) | None => end = end.into_iter().chain(&part.end).min(),
        }
    }
    let is_before_end = |(number, path): &PositionRef<'_>| {
        end.is_none_or(|end| compare(*number, path, end).is_lt())
    };
    match (here.filter(is_before_end), ahead.filter(is_before_end)) {
        (Some(cell), _) => Some(behind(cell)),
        (None, Some((number, path))) => Some(cell_position(number, path)),
        (None, None) => end.cloned(),
    }
}

/// Where a window from `at` must end so that its first long path is alone in it, or else is left to a later one. The
/// position is the shortest that will do, since that path may have megabytes.
fn end_for_long_path(
    at: &[u8],
    end: Option<&CellPosition>,
    parts: &[RowPart],
) -> Option<CellPosition> {
    let is_inside = |cell: &PositionRef<'_>| is_within(*cell, at, end);
    let long = parts.iter().filter_map(RowPart::long_path);
    let long = long.filter(is_inside).min()?;
    let inside = || {
        let all = parts
            .iter()
            .flat_map(|part| cells(RowRef::trusted(&part.cells)));
        all.map(|(number, path, _)| (number, path.unwrap_or_default()))
            .filter(is_inside)
    };
    match inside().filter(|cell| *cell < long).max() {
        Some(before) => Some(between(before, long)),
        None => Some(between(long, inside().filter(|cell| *cell > long).min()?)),
    }
}

fn is_within((number, path): PositionRef<'_>, at: &[u8], end: Option<&CellPosition>) -> bool {
    compare(number, path, at).is_ge() && end.is_none_or(|end| compare(number, path, end).is_lt())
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
    let parts: Vec<RowPart> = parts.into_iter().collect();
    let end = window_end(at, limit, &parts);
    let end = end_for_long_path(at, end.as_ref(), &parts).or(end);
    let mut all = Bytes::new();
    for part in &parts {
        let cells = match part.long_position(at) {
            None => part.between(at, end.as_ref()),
            Some((cell, _)) if is_within(cell, at, end.as_ref()) => part.cells.clone(),
            Some(_) => continue,
        };
        if RowRef::trusted(&cells).is_empty() {
            continue;
        }
        all = if all.is_empty() {
            cells
        } else {
            merged(&all, &cells)
        };
    }
    (all, end)
}

#[cfg(test)]
mod tests {
    use cql_schema::ColumnNumber;
    use cql_types::{Seconds, WriteTime};

    use super::*;
    use crate::row::CellRef;

    const COLUMN: ColumnNumber = ColumnNumber(1);

    fn part(path: &[u8], end: Option<&[u8]>) -> RowPart {
        let cell = CellRef::expiring(WriteTime(5), 0, Seconds(9), b"");
        let mut writer = CellWriter::default();
        writer.put(Header::default(), (COLUMN, Some(path), cell));
        RowPart {
            start: CellPosition::default(),
            end: end.map(|end| cell_position(COLUMN, end)),
            cells: writer.finish(Header::default()).into(),
        }
    }

    /// The window of parts that are narrowed one by one.
    fn expected(
        at: &[u8],
        limit: Option<&CellPosition>,
        parts: [RowPart; 2],
    ) -> (Bytes, Option<CellPosition>) {
        let parts = parts.map(|part| part.around(at));
        let end = parts
            .iter()
            .filter_map(|part| part.end.as_ref())
            .chain(limit)
            .min();
        let cells = parts.iter().map(|part| part.between(at, end));
        let cells = cells.filter(|cells| !RowRef::trusted(cells).is_empty());
        (
            cells.reduce(|a, b| merged(&a, &b)).unwrap_or_default(),
            end.cloned(),
        )
    }

    /// The windows of all parts that have cells, and the length of the longest position between two windows.
    fn walk(parts: &[RowPart]) -> (Vec<Bytes>, usize) {
        let (mut next, mut found, mut longest) = (Some(CellPosition::default()), Vec::new(), 0);
        while let Some(at) = next {
            longest = longest.max(at.len());
            let (cells, end) = merge_window(&at, None, parts.to_vec());
            assert!(end.as_ref().is_none_or(|end| at < *end));
            found.extend(Some(cells).filter(|cells| !cells.is_empty()));
            next = end;
        }
        (found, longest)
    }

    #[test]
    fn the_cells_from_a_position_are_those_not_before_it() {
        let (cell, mut writer) = (CellRef::live(WriteTime(1), b"v"), CellWriter::default());
        let paths: [&[u8]; 4] = [b"", b"a", b"a\0", b"c"];
        let mut positions = vec![CellPosition::default()];
        for number in [0, 1, 2, 300].map(ColumnNumber) {
            if number.0 == 1 {
                writer.put(Header::default(), (number, None, cell));
            }
            for path in paths {
                positions.push(cell_position(number, path));
                if number.0 != 1 && path != b"a\0" {
                    writer.put(Header::default(), (number, Some(path), cell));
                }
            }
        }
        let bytes = writer.finish(Header::default());
        let row = RowRef::trusted(&bytes);
        for from in &positions {
            let expected = cells(row).filter(|(number, path, _)| {
                compare(*number, path.unwrap_or_default(), from).is_ge()
            });
            assert!(cells_from(row, from).eq(expected), "{from:?}");
        }
    }

    #[test]
    fn a_long_path_is_a_window_of_its_own_and_is_not_copied() {
        let long = |byte: u8| part(&vec![byte; 2 * PART_BYTES], None);
        let parts = [
            part(b"a", None),
            long(b'b'),
            part(b"c", None),
            long(b'd'),
            long(b'e'),
        ];
        let mut versions = parts.to_vec();
        versions.push(long(b'd'));
        versions.reverse();
        let (found, longest) = walk(&versions);
        assert!(found.iter().eq(parts.iter().map(|part| &part.cells)));
        assert_eq!(found[1].as_ptr(), parts[1].cells.as_ptr());
        assert_eq!(longest, 3);

        let behind = cell_position(COLUMN, b"c");
        assert!(parts[1].clone().near(&[]) == parts[1]);
        assert!(parts[1].clone().near(&behind).cells.is_empty());
    }

    #[test]
    fn a_window_is_that_of_the_parts_around_its_position() {
        // The cells are long, but their paths are not.
        let (b, d) = (vec![b'b'; PART_BYTES - 1], vec![b'd'; PART_BYTES]);
        let behind_b = [&b[..], &[0]].concat();
        let paths: [&[u8]; 6] = [b"a", &b, &behind_b, b"c", &d, b"e"];
        let mut positions = vec![CellPosition::default()];
        positions.extend(paths.map(|path| cell_position(COLUMN, path)));
        let parts = [
            part(b"a", Some(b"b")),
            part(&b, Some(b"c")),
            part(&behind_b, None),
            part(b"c", None),
            part(&d, Some(b"e")),
        ];
        for (one, other) in parts
            .iter()
            .flat_map(|one| parts.iter().map(move |other| (one, other)))
        {
            for at in &positions {
                for limit in positions.iter().map(Some).chain([None]) {
                    let both = [one.clone(), other.clone()];
                    let found = merge_window(at, limit, both.clone());
                    assert!(found == expected(at, limit, both));
                }
            }
        }
    }
}
