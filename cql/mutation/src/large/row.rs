//! A large row in memory.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cql_schema::ColumnNumber;
use cql_types::WriteTime;

use super::deletions::Deletions;
use super::generation::generation_of_parts;
use super::head::{head_of, merge_heads};
use super::position::{CellPosition, PositionRef, between, cell_position, compare};
use super::split::{CellPacker, CellWriter, cells, merged, only_cell, split_cells};
use super::window::{RowPart, merge_window};
use crate::merge::Shadowed;
use crate::row::{Header, RowBuf, RowRef};
use crate::view::liveness::generation;

/// The parts of one version of a large row, by the positions where they begin.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RowParts(BTreeMap<CellPosition, Bytes>);

/// About what an entry of the map takes beside its bytes.
const SLOT_BYTES: usize = size_of::<CellPosition>() + size_of::<Bytes>() + 32;

/// So much of a path tells its part, unless long paths begin alike.
const SEARCHED_PATH_BYTES: usize = 4096;

impl RowParts {
    /// The cells of a row.
    #[must_use]
    pub fn of(row: RowRef<'_>, part_bytes: usize) -> Self {
        let mut parts = Self::default();
        parts.merge(row, part_bytes);
        parts
    }

    /// The part that holds `position`, or else the next one behind it.
    #[must_use]
    pub fn part(&self, position: &[u8]) -> Option<RowPart> {
        let up_to = (Bound::Unbounded, Bound::Included(position));
        let mut behind = self
            .0
            .range::<[u8], _>((Bound::Excluded(position), Bound::Unbounded));
        let holds = self.0.range::<[u8], _>(up_to).next_back();
        let (start, cells) = holds.or_else(|| behind.next())?;
        Some(RowPart {
            start: start.clone(),
            end: behind.next().map(|(next, _)| next.clone()),
            cells: cells.clone(),
        })
    }

    /// See [`generation_of_parts`].
    #[must_use]
    pub fn generation(&self) -> Option<WriteTime> {
        let Ok(generation) = generation_of_parts(|at| Ok::<_, Infallible>(self.part(at)));
        generation
    }

    /// The position of the first cell at or behind `position`.
    #[must_use]
    pub fn next_cell(&self, position: &[u8]) -> Option<CellPosition> {
        let mut part = self.part(position)?;
        loop {
            let found = cells(RowRef::trusted(&part.cells))
                .map(|(number, path, _)| (number, path.unwrap_or_default()))
                .find(|(number, path)| compare(*number, path, position).is_ge());
            match found {
                Some((number, path)) => return Some(cell_position(number, path)),
                None => part = self.part(&part.end?)?,
            }
        }
    }

    /// A position in the part that holds a cell. It leaves out most of a long path if it can.
    fn position_near(&self, number: ColumnNumber, path: &[u8]) -> CellPosition {
        if let Some(front) = path.get(..SEARCHED_PATH_BYTES) {
            let near = cell_position(number, front);
            let behind = (Bound::Excluded(&*near), Bound::Unbounded);
            let next = self.0.range::<[u8], _>(behind).next();
            if next.is_none_or(|(next, _)| compare(number, path, next).is_lt()) {
                return near;
            }
        }
        cell_position(number, path)
    }

    /// Merges the cells of a row in, each into the part that it belongs to; answers how many bytes the changed parts
    /// took before, and how many they take now.
    fn merge(&mut self, row: RowRef<'_>, part_bytes: usize) -> (usize, usize) {
        let (mut before, mut after) = (0, 0);
        if self.0.is_empty() {
            let mut packer = CellPacker::new(CellPosition::default(), part_bytes);
            packer.push(row);
            self.0.extend(packer.finish());
            after = self.0.iter().map(|(start, part)| bytes(start, part)).sum();
            return (before, after);
        }
        // What a new version replaces as a whole need not be merged with it.
        let deletions = Deletions::of(row);
        let mut cells = cells(row).peekable();
        while let Some((number, path, _)) = cells.peek() {
            let first = self.position_near(*number, path.unwrap_or_default());
            let behind = (Bound::Excluded(&*first), Bound::Unbounded);
            let end = self.0.range::<[u8], _>(behind).next();
            let end = end.map(|(end, _)| end.clone());
            let mut new = CellWriter::default();
            while let Some(cell) = cells.next_if(|(number, path, _)| {
                end.as_ref()
                    .is_none_or(|end| compare(*number, path.unwrap_or_default(), end).is_lt())
            }) {
                new.put(Header::default(), cell);
            }
            let new = Bytes::from(new.finish(Header::default()));
            let (was, is) = self.put(&first, new, &deletions, part_bytes);
            before += was;
            after += is;
        }
        (before, after)
    }

    /// Merges cells into the part that holds `first`.
    fn put(
        &mut self,
        first: &CellPosition,
        new: Bytes,
        deletions: &Deletions,
        part_bytes: usize,
    ) -> (usize, usize) {
        let (mut before, mut after) = (0, 0);
        let holds = (Bound::Unbounded, Bound::Included(&**first));
        let old = self.0.range::<[u8], _>(holds).next_back();
        let parts = match old.map(|(start, old)| (start.clone(), old.clone())) {
            None => split_cells(CellPosition::default(), new, part_bytes),
            Some((start, old)) => {
                before += bytes(&start, &old);
                match deletions.shadow_all(RowRef::trusted(&old)) {
                    Shadowed::Untouched => combine(start, old, new, part_bytes),
                    Shadowed::Partly(rest) => {
                        combine(start, rest.into_bytes().into(), new, part_bytes)
                    }
                    Shadowed::Gone => split_cells(start, new, part_bytes),
                }
            }
        };
        for (start, part) in parts {
            after += bytes(&start, &part);
            self.0.insert(start, part);
        }
        (before, after)
    }
}

fn bytes(start: &CellPosition, part: &Bytes) -> usize {
    SLOT_BYTES + start.len() + part.len()
}

/// The parts that two versions of one part become.
fn combine(
    start: CellPosition,
    old: Bytes,
    new: Bytes,
    part_bytes: usize,
) -> Vec<(CellPosition, Bytes)> {
    // The liveness column of a view row is never divided.
    if [&new, &old]
        .iter()
        .all(|part| generation(RowRef::trusted(part)).is_some())
    {
        return split_cells(start, merged(&old, &new), part_bytes);
    }
    // Large cells beside each other stay where they are: neither is copied.
    if old.len() + new.len() > 2 * part_bytes
        && let (Some(of_old), Some(of_new)) = (ends(&old), ends(&new))
    {
        let (next, left, right) = match (of_old.1 < of_new.0, of_new.1 < of_old.0) {
            (true, _) => (between(of_old.1, of_new.0), old, new),
            (_, true) => (between(of_new.1, of_old.0), new, old),
            (false, false) => return interleave(start, old, new, part_bytes),
        };
        let mut parts = split_cells(start, left, part_bytes);
        parts.extend(split_cells(next, right, part_bytes));
        return parts;
    }
    vec![(start, merged(&old, &new))]
}

/// The positions of the first and the last cell of a part.
fn ends(part: &[u8]) -> Option<(PositionRef<'_>, PositionRef<'_>)> {
    let mut places =
        cells(RowRef::trusted(part)).map(|(number, path, _)| (number, path.unwrap_or_default()));
    let first = places.next()?;
    Some((first, places.last().unwrap_or(first)))
}

/// As [`combine`], for parts of which one has cells on both sides of the other: a long one stays as it lies.
fn interleave(
    start: CellPosition,
    old: Bytes,
    new: Bytes,
    part_bytes: usize,
) -> Vec<(CellPosition, Bytes)> {
    let mut packer = CellPacker::new(start.clone(), part_bytes);
    let versions = [old, new].map(|cells| RowPart {
        start: start.clone(),
        end: None,
        cells,
    });
    let mut at = Some(start);
    while let Some(from) = at {
        let (window, end) = merge_window(&from, None, versions.clone());
        packer.push_part(&window);
        at = end;
    }
    packer.finish()
}

/// A large row in memory. An update costs the parts that it touches.
///
/// Deletions are only noted, in the head; parts may hold what they shadow.
#[derive(Debug, Clone)]
pub struct LargeRow {
    head: RowBuf,
    /// Shared with readers, for whom it stays as it is.
    parts: Arc<RowParts>,
    /// Bytes of all parts.
    bytes: usize,
    part_bytes: usize,
}

impl LargeRow {
    /// Divides a row into parts of about `part_bytes`.
    #[must_use]
    pub fn new(row: RowRef<'_>, part_bytes: usize) -> Self {
        let mut parts = RowParts::default();
        let (_, bytes) = parts.merge(row, part_bytes);
        Self {
            head: head_of(row),
            parts: Arc::new(parts),
            bytes,
            part_bytes,
        }
    }

    /// Merges a row in.
    pub fn merge(&mut self, row: RowRef<'_>) {
        self.head = merge_heads(self.head.as_ref(), row);
        match generation(row).map(|new| Some(new).cmp(&self.parts.generation())) {
            Some(Ordering::Greater) => (self.parts, self.bytes) = (Arc::default(), 0),
            Some(Ordering::Less) => return,
            Some(Ordering::Equal) | None => {}
        }
        self.change(|parts, part_bytes| parts.merge(row, part_bytes));
    }

    /// Merges a cell in that is a part already. It is not copied: it may have megabytes.
    pub fn put(&mut self, cell: Bytes) {
        let Some((number, path, _)) = only_cell(RowRef::trusted(&cell)) else {
            unreachable!("a part of {} bytes has more than one cell", cell.len())
        };
        let position = self.parts.position_near(number, path.unwrap_or_default());
        let nothing = Deletions::of(RowRef::trusted(&[]));
        self.change(|parts, part_bytes| parts.put(&position, cell, &nothing, part_bytes));
    }

    fn change(&mut self, change: impl FnOnce(&mut RowParts, usize) -> (usize, usize)) {
        let (before, after) = change(Arc::make_mut(&mut self.parts), self.part_bytes);
        self.bytes = self.bytes + after - before;
    }

    /// The head.
    #[must_use]
    pub const fn head(&self) -> &RowBuf {
        &self.head
    }

    /// The parts, as they are now.
    #[must_use]
    pub const fn parts(&self) -> &Arc<RowParts> {
        &self.parts
    }

    /// About the bytes of memory that it takes.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        self.head.as_bytes().len() + self.bytes
    }
}
