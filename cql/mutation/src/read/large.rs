//! A large row on its way into an answer: part by part, and only those that are asked for.

use std::collections::VecDeque;

use cql_schema::ColumnNumber;
use cql_types::{WriteTime, length_usize};

use super::RowSource;
use super::emit::{RowFilterView, RowVisibility, without_value};
use super::narrow::NarrowedRow;
use crate::clustering::ClusteringKey;
use crate::large::{
    CellPosition, CellWriter, Deletions, PART_BYTES, RowPart, RowParts, cell_position, cells,
    merge_heads, merge_window,
};
use crate::row::{Header, RowBuf, RowBuilder, RowRef};
use crate::view::liveness::{self, LIVENESS};

/// A row of more bytes gets its capacity before they are written.
const LONG: usize = 1 << 20;
/// Up to here that capacity doubles, because the allocator reuses such blocks, whereas it maps far longer ones anew and
/// each of their pages faults. A longer row gets capacity for the longest that is allowed, or for [`RESERVE_BYTES_MAX`].
const DOUBLED_BYTES_MAX: usize = 8 << 20;
const RESERVE_BYTES_MAX: usize = 64 << 20;

/// The wanted columns of a large row, while they are being put together.
#[derive(Debug)]
pub(super) struct LargeRead {
    key: ClusteringKey,
    /// The merged heads of all versions.
    head: RowBuf,
    deletions: Deletions,
    /// Versions that are whole rows.
    whole: Vec<RowParts>,
    /// Where wanted columns lie, in order; the last one may end nowhere.
    wanted: VecDeque<(CellPosition, Option<CellPosition>)>,
    /// Where the next window begins.
    at: CellPosition,
    row: CellWriter,
    /// Of the row, in the page that it is read for.
    most_bytes: u64,
    seen: RowVisibility,
    /// Whether it, or a collection in it, was deleted.
    is_deleted: bool,
    /// While the liveness column of a view has yet to say if the row exists: where it goes on, and what was read of it.
    liveness: Option<(CellPosition, RowBuf)>,
    /// The cells for a narrowed comparison.
    pub(super) narrowed: Option<NarrowedRow>,
    /// See [`outdated_sources`].
    pub(super) outdated: Vec<usize>,
}

/// The sources that have an earlier generation of a view row than another one; their cells do not count.
pub(super) fn outdated_sources<S: RowSource>(
    sources: &mut [S],
    key: &[u8],
) -> Result<Vec<usize>, S::Error> {
    let mut generations = Vec::new();
    for (at, source) in sources.iter_mut().enumerate() {
        match source.current().filter(|(found, _)| *found == key) {
            Some((_, row)) if row.is_head() => generations.push((at, source.generation()?)),
            Some((_, row)) => generations.push((at, liveness::generation(row))),
            None => {}
        }
    }
    let newest = generations
        .iter()
        .filter_map(|(_, generation)| *generation)
        .max();
    Ok(generations
        .into_iter()
        .filter(|(_, own)| *own < newest)
        .map(|(at, _)| at)
        .collect())
}

/// The progress of a large row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LargeStep {
    /// There is more; so many bytes were looked at.
    More(usize),
    Done,
    /// The wanted columns have more bytes than the page allows a row.
    OutgrowsPage,
}

impl LargeRead {
    /// Begins with the merged head; `view` has the deletion around the row, which is written behind what `out` holds.
    pub(super) fn new(
        key: &[u8],
        head: RowBuf,
        view: &RowFilterView<'_>,
        most_bytes: u64,
        out: Vec<u8>,
        narrowed: Option<NarrowedRow>,
    ) -> Self {
        let deletions = Deletions::of(head.as_ref());
        let is_deleted = !deletions.is_empty();
        let deletions = deletions.under(view.bound);
        let wanted = wanted_positions(view);
        let live = front(&head, &deletions, view).liveness.is_some();
        Self {
            key: ClusteringKey::new(key),
            at: next_position(&wanted, narrowed.as_ref()),
            head,
            deletions,
            whole: Vec::new(),
            wanted,
            row: CellWriter::appending(out),
            most_bytes,
            seen: RowVisibility {
                live,
                ..RowVisibility::LIVE
            },
            is_deleted,
            liveness: view
                .needs_liveness
                .then(|| (cell_position(LIVENESS, &[]), RowBuf::copy_of(&[]))),
            narrowed,
            outdated: Vec::new(),
        }
    }

    /// Adds a version that is a whole row.
    pub(super) fn add_whole(&mut self, row: RowRef<'_>) {
        self.whole.push(RowParts::of(row, PART_BYTES));
    }

    /// Takes the next window out of `parts`, which are asked for with the key of the row and the position where it begins.
    pub(super) fn step<E>(
        &mut self,
        view: &RowFilterView<'_>,
        parts: impl FnOnce(&[u8], &[u8]) -> Result<Vec<RowPart>, E>,
    ) -> Result<LargeStep, E> {
        if let Some((at, before)) = self.liveness.take() {
            let parts = parts(&self.key, &at)?;
            return Ok(self.read_liveness(view, &at, &before, parts));
        }
        let (is_live, narrowed) = (self.seen.live, self.narrowed.as_ref());
        let is_decided = narrowed.map_or(is_live, |row| row.is_done(is_live));
        let limit = match self.wanted.front() {
            Some((_, limit)) => limit.clone(),
            None if is_decided => return Ok(LargeStep::Done),
            // Nothing wanted is live, so any other column may show that the row exists.
            None => None,
        };
        let mut parts = parts(&self.key, &self.at)?;
        parts.extend(self.whole.iter().filter_map(|whole| whole.part(&self.at)));
        let (window, end) = merge_window(&self.at, limit.as_ref(), parts);
        if !self.wanted.is_empty() {
            self.reserve(window.len());
        }
        let front = front(&self.head, &self.deletions, view);
        for cell in cells(RowRef::trusted(&window)) {
            let (number, path, value) = cell;
            let is_void = view
                .void_until(number)
                .is_some_and(|until| value.timestamp <= until);
            // As in a small row: what a deletion shadows is not there, and no tombstone.
            if !view.known.contains(number) || is_void || self.deletions.shadow(&cell) {
                continue;
            }
            let live = self.seen.count(&value, view);
            // A read without the memory for a long path must not copy it.
            let path_bytes = path.map_or(0, <[u8]>::len);
            if path_bytes > LONG && live && (!self.wanted.is_empty() || self.row.len() == 0) {
                if (self.row.len() + path_bytes) as u64 > self.most_bytes {
                    return Ok(LargeStep::OutgrowsPage);
                }
                self.row
                    .reserve_whole(length_usize(self.most_bytes).min(RESERVE_BYTES_MAX));
            }
            match &mut self.narrowed {
                Some(row) if self.wanted.is_empty() => row.add_other(cell, live, view.wanted),
                Some(row) => row.add_wanted(cell),
                None => {}
            }
            if live && !self.wanted.is_empty() {
                self.row.put(front, cell);
            } else if live && self.row.len() == 0 {
                self.row.put(front, (number, path, without_value(value)));
            }
            // The search is over, and the rest of its window has thousands of cells.
            if live
                && self.wanted.is_empty()
                && self.narrowed.as_ref().is_none_or(|row| row.is_done(true))
            {
                break;
            }
        }
        let retained = self.narrowed.as_ref().map_or(0, NarrowedRow::len);
        if self.row.len().max(retained) as u64 > self.most_bytes {
            return Ok(LargeStep::OutgrowsPage);
        }
        if let Some(end) = end.filter(|end| Some(end) != limit.as_ref()) {
            self.at = end;
        } else if self.wanted.pop_front().is_some() {
            self.at = next_position(&self.wanted, self.narrowed.as_ref());
        } else {
            if let Some(row) = &mut self.narrowed {
                row.reach_end();
            }
            return Ok(LargeStep::Done);
        }
        Ok(LargeStep::More(window.len()))
    }

    /// Makes room for so many further bytes of a long row, unless it would outgrow its page.
    fn reserve(&mut self, bytes: usize) {
        let (needed, most) = (self.row.len() + bytes, length_usize(self.most_bytes));
        if needed <= LONG || needed > most {
            return;
        }
        let capacity = if needed <= DOUBLED_BYTES_MAX {
            needed.next_power_of_two()
        } else {
            RESERVE_BYTES_MAX
        };
        self.row.reserve_whole(capacity.min(most));
    }

    fn read_liveness(
        &mut self,
        view: &RowFilterView<'_>,
        at: &[u8],
        before: &RowBuf,
        mut parts: Vec<RowPart>,
    ) -> LargeStep {
        parts.extend(self.whole.iter().filter_map(|whole| whole.part(at)));
        let (window, end) = merge_window(at, None, parts);
        let column = before.merged(&RowBuf::copy_of(&window));
        // A part of some version may end before the column, or within it.
        if let Some(end) = end {
            self.liveness = Some((end, column));
            return LargeStep::More(window.len());
        }
        if let Some(marker) = liveness::marker(column.as_ref(), view.now) {
            let marked = RowBuilder::new().liveness(marker).take();
            self.head = merge_heads(self.head.as_ref(), marked.as_ref());
        }
        self.seen.live = front(&self.head, &self.deletions, view).liveness.is_some();
        self.is_deleted |= !self.seen.live;
        if self.seen.live {
            LargeStep::More(window.len())
        } else {
            self.seen.note_liveness(column.as_ref(), view);
            LargeStep::Done
        }
    }

    /// The key, the buffer with the row as a reader sees it, and what was seen on the way.
    pub(super) fn finish(
        self,
        view: &RowFilterView<'_>,
    ) -> (ClusteringKey, Vec<u8>, RowVisibility) {
        let front = front(&self.head, &self.deletions, view);
        let seen = self.seen.end(self.is_deleted, self.head.as_ref(), view);
        (self.key, self.row.finish(front), seen)
    }
}

/// Where the next wanted cells begin, or else the search for one by which the row exists.
fn next_position(
    wanted: &VecDeque<(CellPosition, Option<CellPosition>)>,
    narrowed: Option<&NarrowedRow>,
) -> CellPosition {
    match wanted.front() {
        Some((from, _)) => from.clone(),
        None => narrowed.map(NarrowedRow::start).unwrap_or_default(),
    }
}

/// The visible front of a row.
fn front<'a>(head: &'a RowBuf, deletions: &Deletions, view: &RowFilterView<'_>) -> Header<'a> {
    let is_newer = |time: WriteTime| deletions.row().is_none_or(|bound| time > bound);
    let marker = head.as_ref().liveness();
    let written = head.as_ref().written_clustering();
    Header {
        liveness: marker.filter(|marker| is_newer(marker.timestamp) && marker.is_live(view.now)),
        deletion: None,
        clustering: written.filter(|written| is_newer(written.timestamp)),
    }
}

/// Neighbouring columns are read in one go, ranges of elements one by one.
fn wanted_positions(view: &RowFilterView<'_>) -> VecDeque<(CellPosition, Option<CellPosition>)> {
    let mut places: VecDeque<(CellPosition, Option<CellPosition>)> = VecDeque::new();
    for number in view.wanted.iter() {
        let to = number.0.checked_add(1);
        let to = to.map(|next| cell_position(ColumnNumber(next), &[]));
        let elements = view.wanted.ranges(number).map(|(first, last)| {
            // Nothing lies between a path and the path with a zero byte behind it.
            let end = last.map(|last| cell_position(number, &[last, &[0]].concat()));
            (cell_position(number, first), end.or_else(|| to.clone()))
        });
        let before = places.len();
        places.extend(elements);
        if places.len() > before {
            continue;
        }
        let from = cell_position(number, &[]);
        match places.back_mut() {
            Some((_, end)) if end.as_ref() == Some(&from) => *end = to,
            _ => places.push_back((from, to)),
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use cql_types::Seconds;

    use super::*;
    use crate::large::head_of;
    use crate::read::ColumnSet;
    use crate::row::CellRef;

    const COLUMN: ColumnNumber = ColumnNumber(1);

    fn read_in_parts(row: &RowBuf, wanted: &ColumnSet) -> (Vec<u8>, RowVisibility) {
        let known: ColumnSet = [COLUMN].into_iter().collect();
        let view = RowFilterView {
            now: Seconds(5),
            gc_before: Seconds::MIN,
            known: &known,
            wanted,
            wants_all: wanted.has_columns_of(&known),
            void: &[],
            bound: None,
            needs_liveness: false,
        };
        let head = head_of(row.as_ref());
        let mut read = LargeRead::new(&[], head, &view, u64::MAX, Vec::new(), None);
        read.add_whole(row.as_ref());
        while read.step(&view, |_, _| Ok::<_, ()>(Vec::new())) != Ok(LargeStep::Done) {}
        let (_, out, seen) = read.finish(&view);
        (out, seen)
    }

    #[test]
    fn the_search_for_a_live_cell_ends_at_the_first() {
        let mut row = RowBuilder::new();
        for key in 0..1_000_u16 {
            let cell = match key {
                2 => CellRef::live(WriteTime(1), b"v"),
                _ => CellRef::tombstone(WriteTime(1), Seconds(1)),
            };
            row.element(COLUMN, &key.to_be_bytes(), cell);
        }
        let mut wanted = ColumnSet::new();
        wanted.insert_element(COLUMN, b"none");
        let (_, seen) = read_in_parts(&row.finish(), &wanted);
        assert_eq!((seen.live, seen.tombstones), (true, 2));
    }

    #[test]
    fn a_range_reads_only_its_elements() {
        let mut row = RowBuilder::new();
        for key in 0..30_000_u16 {
            row.element(
                COLUMN,
                &key.to_be_bytes(),
                CellRef::live(WriteTime(1), b"v"),
            );
        }
        let [first, last, open] = [10_u16, 12, 29_998].map(u16::to_be_bytes);
        let mut wanted = ColumnSet::new();
        wanted.insert_range(COLUMN, &first, Some(last.as_slice()));
        wanted.insert_range(COLUMN, &open, None);
        let (out, _) = read_in_parts(&row.finish(), &wanted);
        let paths = cells(RowRef::trusted(&out)).filter_map(|(_, path, _)| path);
        let expected = [10_u16, 11, 12, 29_998, 29_999].map(u16::to_be_bytes);
        assert_eq!(Vec::from_iter(paths), expected);
    }

    #[test]
    fn the_buffer_of_a_long_value_follows_its_length() {
        let wanted: ColumnSet = [COLUMN].into_iter().collect();
        for bytes in [1_500_000, 4_000_000] {
            let mut row = RowBuilder::new();
            row.set(COLUMN, WriteTime(1), &vec![7; bytes]);
            let (out, _) = read_in_parts(&row.finish(), &wanted);
            assert!(out.len() > bytes && out.capacity() < 2 * bytes);
        }
    }
}
