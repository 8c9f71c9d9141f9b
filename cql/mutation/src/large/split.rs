//! Taking cells out of rows, and packing them into parts.

use bytes::Bytes;
use cql_schema::ColumnNumber;

use super::position::{CellPosition, between, compare};
use crate::merge::merge_cells;
use crate::row::{CellRef, CellValue, ColumnRef, Header, RowRef, RowWriter};
use crate::view::liveness::{LIVENESS, generation};

/// A cell in its position: column, path if it is an element, cell.
pub(crate) type PositionedCell<'a> = (ColumnNumber, Option<&'a [u8]>, CellRef<'a>);

/// The cells of a row in the order of their positions.
pub(crate) fn cells(row: RowRef<'_>) -> impl Iterator<Item = PositionedCell<'_>> {
    cells_from(row, &[])
}

/// The cells at and behind a position. The elements before it are not decoded.
pub(super) fn cells_from<'a>(
    row: RowRef<'a>,
    from: &[u8],
) -> impl Iterator<Item = PositionedCell<'a>> {
    row.cells().flat_map(move |(number, column)| {
        let is_whole = compare(number, &[], from).is_ge();
        let (simple, elements) = match column {
            ColumnRef::Simple(cell) => (is_whole.then_some((number, None, cell)), None),
            ColumnRef::Complex(complex) => {
                let mut elements = complex.elements();
                if !is_whole {
                    // A position in a later column has no path in this one, which passes all.
                    elements.pass_before(from.strip_prefix(&number.0.to_be_bytes()));
                }
                (None, Some(elements))
            }
        };
        let elements = elements.into_iter().flatten();
        simple
            .into_iter()
            .chain(elements.map(move |(path, cell)| (number, Some(path), cell)))
    })
}

/// The cell of a row that has one.
pub(super) fn only_cell(row: RowRef<'_>) -> Option<PositionedCell<'_>> {
    let mut cells = cells(row);
    let only = cells.next()?;
    cells.next().is_none().then_some(only)
}

/// The cell of a part that has one, if it is longer than so many bytes or stands for a long value. It is never copied and
/// never put into a part with others.
pub(super) fn long_cell(part: &[u8], bytes: usize) -> Option<PositionedCell<'_>> {
    let row = RowRef::trusted(part);
    let is_long = part.len() > bytes || row.is_reference();
    is_long
        .then(|| only_cell(row))
        .flatten()
        .filter(|cell| cell.0 != LIVENESS)
}

/// Writes a row cell by cell, in the order of positions.
#[derive(Debug, Default)]
pub(crate) struct CellWriter {
    out: Vec<u8>,
    /// Where the row begins in `out`.
    start: usize,
    /// There once the front is written, with the first cell.
    writer: Option<RowWriter<'static>>,
    /// The complex column that is open.
    open: Option<ColumnNumber>,
}

impl CellWriter {
    /// Writes the row behind what `out` holds already.
    pub(crate) fn appending(out: Vec<u8>) -> Self {
        Self {
            start: out.len(),
            out,
            ..Self::default()
        }
    }

    /// Makes room for a row of so many bytes, so that it is not copied when it grows.
    pub(crate) fn reserve_whole(&mut self, bytes: usize) {
        self.out.reserve_exact(bytes.saturating_sub(self.len()));
    }

    /// Appends a cell; `front` comes before the first one.
    pub(crate) fn put(&mut self, front: Header<'_>, (number, path, cell): PositionedCell<'_>) {
        let out = &mut self.out;
        let writer = self
            .writer
            .get_or_insert_with(|| RowWriter::begin(front, cell.timestamp, out));
        if self.open != path.map(|_| number) {
            writer.close_complex(out);
            self.open = None;
        }
        match path {
            None => writer.cell(number, &cell, out),
            Some(path) => {
                if self.open.is_none() {
                    writer.open_complex(number, None, cell.timestamp, out);
                    self.open = Some(number);
                }
                writer.element(path, &cell, out);
            }
        }
    }

    /// Bytes of the row so far.
    pub(crate) fn len(&self) -> usize {
        self.out.len() - self.start
    }

    /// The row, behind what was there before it; with `front` alone if there was no cell.
    pub(crate) fn finish(self, front: Header<'_>) -> Vec<u8> {
        let Self {
            mut out, writer, ..
        } = self;
        let writer: Option<RowWriter<'_>> = writer;
        writer
            .unwrap_or_else(|| RowWriter::new(front))
            .finish(&mut out);
        out
    }
}

/// About what a cell takes beside path and value.
const CELL_BYTES: usize = 16;

pub(super) fn size((_, path, cell): &PositionedCell<'_>) -> usize {
    let value = match cell.value {
        CellValue::Live(value) => value.len(),
        CellValue::Expired | CellValue::Tombstone { .. } => 0,
    };
    CELL_BYTES + path.map_or(0, <[u8]>::len) + value
}

/// Packs cells, which come in the order of their positions, into parts of a wanted size.
///
/// A cell that is longer than a part is alone in its part, so that its neighbours change without it.
#[derive(Debug)]
pub struct CellPacker {
    part_bytes: usize,
    start: CellPosition,
    writer: CellWriter,
    /// A long cell, which is the open part instead of what `writer` has.
    alone: Option<Bytes>,
    /// The position of the last cell, without its path if `alone` has that.
    last: Vec<u8>,
    full: Vec<(CellPosition, Bytes)>,
}

impl CellPacker {
    /// Begins with a part at `start`, which must not be behind the first cell.
    #[must_use]
    pub fn new(start: CellPosition, part_bytes: usize) -> Self {
        Self {
            part_bytes,
            start,
            writer: CellWriter::default(),
            alone: None,
            last: Vec::new(),
            full: Vec::new(),
        }
    }

    /// Adds the cells of a row. What else the row holds is left out.
    pub fn push(&mut self, row: RowRef<'_>) {
        for cell in cells(row) {
            // The elements of a view row's liveness column mean something only together.
            let is_attached =
                cell.0 == LIVENESS && self.last.starts_with(&LIVENESS.0.to_be_bytes());
            if self.alone.is_some()
                || self.writer.len() + size(&cell) > self.part_bytes && !is_attached
            {
                self.close_before(&cell);
            }
            self.writer.put(Header::default(), cell);
            self.note(&cell);
        }
    }

    /// As [`CellPacker::push`]; a long cell that comes alone becomes a part as it lies.
    pub fn push_part(&mut self, part: &Bytes) {
        match long_cell(part, self.part_bytes) {
            Some(cell) => {
                self.close_before(&cell);
                self.alone = Some(part.clone());
                self.note(&(cell.0, None, cell.2));
            }
            None => self.push(RowRef::trusted(part)),
        }
    }

    fn note(&mut self, (number, path, _): &PositionedCell<'_>) {
        self.last.clear();
        self.last.extend_from_slice(&number.0.to_be_bytes());
        self.last.extend_from_slice(path.unwrap_or_default());
    }

    /// The parts that are complete, ascending. The last of them waits for what follows.
    pub fn take_full(&mut self) -> Vec<(CellPosition, Bytes)> {
        let last = self.full.len().saturating_sub(1);
        self.full.drain(..last).collect()
    }

    /// All parts that were not taken.
    #[must_use]
    pub fn finish(mut self) -> Vec<(CellPosition, Bytes)> {
        if self.is_open() {
            self.close(CellPosition::default());
        }
        // Otherwise a full part would leave a scrap behind with every cell that is added to it.
        let part_bytes = self.part_bytes;
        let is_short =
            |part: &Bytes| part.len() <= part_bytes && long_cell(part, part_bytes).is_none();
        if let [.., (_, before), (_, rest)] = self.full.as_mut_slice()
            && is_short(before)
            && is_short(rest)
        {
            *before = merged(before, rest);
            self.full.pop();
        }
        self.full
    }

    /// Whether the part that is being filled has cells.
    fn is_open(&self) -> bool {
        self.alone.is_some() || self.writer.len() > 0
    }

    /// The next part begins with this cell.
    fn close_before(&mut self, (number, path, _): &PositionedCell<'_>) {
        if self.is_open()
            && let Some((column, last)) = self.last.split_first_chunk::<2>()
        {
            let alone = self
                .alone
                .as_deref()
                .map(RowRef::trusted)
                .and_then(only_cell);
            let last = alone.and_then(|cell| cell.1).unwrap_or(last);
            let last = (ColumnNumber(u16::from_be_bytes(*column)), last);
            let next = between(last, (*number, path.unwrap_or_default()));
            self.close(next);
        }
    }

    fn close(&mut self, next: CellPosition) {
        let written = std::mem::take(&mut self.writer);
        let part = self
            .alone
            .take()
            .unwrap_or_else(|| written.finish(Header::default()).into());
        let start = std::mem::replace(&mut self.start, next);
        self.full.push((start, part));
    }
}

/// Divides a part that has grown to more than twice the wanted size; gives others back as they are.
pub(super) fn split_cells(
    start: CellPosition,
    part: Bytes,
    part_bytes: usize,
) -> Vec<(CellPosition, Bytes)> {
    let row = RowRef::trusted(&part);
    if part.len() <= 2 * part_bytes || cells(row).nth(1).is_none() {
        return vec![(start, part)];
    }
    let mut packer = CellPacker::new(start, part_bytes);
    packer.push(row);
    packer.finish()
}

/// The one of two versions of a cell that wins, as it lies; `None` if the parts hold anything else.
fn winner(a: &Bytes, b: &Bytes) -> Option<Bytes> {
    let (number, path, cell) = only_cell(RowRef::trusted(a))?;
    let (other_number, other_path, other) = only_cell(RowRef::trusted(b))?;
    let is_same = (number, path) == (other_number, other_path);
    is_same.then(|| {
        let wins = if cell.compare(&other).is_lt() { b } else { a };
        wins.clone()
    })
}

/// Two parts as one.
pub(super) fn merged(a: &Bytes, b: &Bytes) -> Bytes {
    if let Some(winner) = winner(a, b) {
        return winner;
    }
    let mut out = Vec::new();
    if !merge_cells(RowRef::trusted(a), RowRef::trusted(b), &mut out) {
        return out.into();
    }
    // The cells beside an older liveness element may have come with other parts of the later generation, so only the element goes.
    let (row, mut kept) = (RowRef::trusted(&out), CellWriter::default());
    let newest = generation(row);
    for cell in
        cells(row).filter(|(number, _, cell)| *number != LIVENESS || Some(cell.timestamp) == newest)
    {
        kept.put(Header::default(), cell);
    }
    kept.finish(Header::default()).into()
}
