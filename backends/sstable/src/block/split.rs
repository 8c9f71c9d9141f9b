//! The byte stream split encoding of data blocks.
//!
//! Entries of one kind, key length and value length form a matrix with a row for each. It is stored by columns, each byte as
//! the difference from the one above, and without the columns that never change. Keys, timestamps and numbers then compress
//! well, although the engine knows nothing of them. A block has a matrix for each such shape, so odd entries disturb no others.

use backend::MAX_KEY_BYTES;

use crate::block::data::{DataBlock, DataBuilder, Kind};
use crate::block::input::{Malformed, common_prefix, put_length, take, take_byte, take_length};

/// A block with more shapes stays plain.
const SHAPES_MAX: usize = 64;

/// So does one whose keys and values are longer in all. This bounds the work and memory of decoding.
const RAW_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Shape {
    kind: Kind,
    key_bytes: usize,
    value_bytes: usize,
}

impl Shape {
    fn width(self) -> usize {
        self.key_bytes + self.value_bytes
    }
}

/// Encodes one block after another, and keeps its buffers.
#[derive(Default)]
pub(crate) struct Splitter {
    shapes: Vec<Shape>,
    /// The rows of all matrices; only the first `shapes.len()` are in use.
    matrices: Vec<Vec<u8>>,
    shape_of_entry: Vec<u8>,
    key: Vec<u8>,
    changes: Vec<u8>,
}

impl Splitter {
    /// Replaces `out` by the encoding of a plain block. It returns false if too few entries have equal shapes.
    pub(crate) fn encode(&mut self, plain: &[u8], out: &mut Vec<u8>) -> bool {
        if plain.len() > RAW_BYTES_MAX / 4 || !self.gather(plain) {
            return false;
        }
        out.clear();
        put_length(out, plain.len());
        put_length(out, self.shapes.len());
        for (shape, rows) in self.shapes.iter().zip(&self.matrices) {
            out.push(shape.kind.0);
            put_length(out, shape.key_bytes);
            put_length(out, shape.value_bytes);
            put_length(out, rows.len() / shape.width());
            put_matrix(out, rows, shape.width(), &mut self.changes);
        }
        if self.shapes.len() > 1 {
            out.extend_from_slice(&self.shape_of_entry);
        }
        true
    }

    /// Sorts the entries into their matrices, and returns whether the block is fit for this encoding.
    fn gather(&mut self, plain: &[u8]) -> bool {
        self.shapes.clear();
        self.shape_of_entry.clear();
        self.matrices.resize_with(SHAPES_MAX, Vec::new);
        for rows in self.matrices.iter_mut().take_while(|rows| !rows.is_empty()) {
            rows.clear();
            rows.shrink_to(64 << 10);
        }
        let (mut raw_bytes, mut fits) = (0, true);
        let visit = |key: &[u8], kind, value: &[u8]| {
            let shape = Shape {
                kind,
                key_bytes: key.len(),
                value_bytes: value.len(),
            };
            raw_bytes += shape.width();
            fits &= raw_bytes <= RAW_BYTES_MAX;
            if !fits {
                return;
            }
            let number = self
                .shapes
                .iter()
                .position(|known| *known == shape)
                .unwrap_or_else(|| {
                    self.shapes.push(shape);
                    self.shapes.len() - 1
                });
            let (Some(rows), Ok(number)) = (self.matrices.get_mut(number), u8::try_from(number))
            else {
                fits = false;
                return;
            };
            rows.extend_from_slice(key);
            rows.extend_from_slice(value);
            self.shape_of_entry.push(number);
        };
        let parsed = DataBlock::parse(plain).and_then(|block| block.for_each(&mut self.key, visit));
        parsed.is_ok() && fits && self.shape_of_entry.len() >= 4 * self.shapes.len()
    }
}

#[expect(
    clippy::indexing_slicing,
    reason = "each row has `width` bytes, and the bitmap a bit for each"
)]
fn put_matrix(out: &mut Vec<u8>, rows: &[u8], width: usize, changes: &mut Vec<u8>) {
    let (first, later) = rows.split_at(width);
    out.extend_from_slice(first);
    if later.is_empty() {
        return;
    }
    changes.clear();
    changes.resize(width, 0);
    for row in later.chunks_exact(width) {
        for ((change, byte), first) in changes.iter_mut().zip(row).zip(first) {
            *change |= byte ^ first;
        }
    }
    let bitmap = out.len();
    out.resize(bitmap + width.div_ceil(8), 0);
    for column in (0..width).filter(|column| changes[*column] != 0) {
        out[bitmap + column / 8] |= 1 << (column % 8);
        let mut above = first[column];
        out.extend(
            later
                .chunks_exact(width)
                .map(|row| row[column].wrapping_sub(std::mem::replace(&mut above, row[column]))),
        );
    }
}

/// A matrix that is being decoded.
struct Matrix<'a> {
    shape: Shape,
    rows: usize,
    rows_taken: usize,
    row: Vec<u8>,
    /// Each column that changes, and its differences.
    streams: Vec<(usize, &'a [u8])>,
}

impl<'a> Matrix<'a> {
    fn take(input: &mut &'a [u8]) -> Result<Self, Malformed> {
        let shape = Shape {
            kind: Kind(take_byte(input)?),
            key_bytes: take_length(input)?,
            value_bytes: take_length(input)?,
        };
        let rows = take_length(input)?;
        if usize::from(shape.kind.0) >= Kind::COUNT
            || !(1..=MAX_KEY_BYTES).contains(&shape.key_bytes)
            || !(1..=RAW_BYTES_MAX).contains(&rows.saturating_mul(shape.width()))
        {
            return Err(Malformed);
        }
        let row = take(input, shape.width())?.to_vec();
        let mut streams = Vec::new();
        if rows > 1 {
            let bitmap = take(input, row.len().div_ceil(8))?;
            for column in 0..row.len() {
                if bitmap
                    .get(column / 8)
                    .is_some_and(|bits| bits >> (column % 8) & 1 == 1)
                {
                    streams.push((column, take(input, rows - 1)?));
                }
            }
        }
        Ok(Self {
            shape,
            rows,
            rows_taken: 0,
            row,
            streams,
        })
    }

    #[inline]
    fn next_row(&mut self) -> Result<(&[u8], &[u8]), Malformed> {
        if self.rows_taken == self.rows {
            return Err(Malformed);
        }
        if let Some(above) = self.rows_taken.checked_sub(1) {
            for (column, stream) in &self.streams {
                let byte = self.row.get_mut(*column).ok_or(Malformed)?;
                *byte = byte.wrapping_add(*stream.get(above).ok_or(Malformed)?);
            }
        }
        self.rows_taken += 1;
        Ok(self.row.split_at(self.shape.key_bytes))
    }
}

/// Restores the plain block.
pub(crate) fn decode(mut input: &[u8]) -> Result<Vec<u8>, Malformed> {
    let plain_bytes = take_length(&mut input)?;
    let shapes = take_length(&mut input)?;
    if plain_bytes > RAW_BYTES_MAX / 4 || !(1..=SHAPES_MAX).contains(&shapes) {
        return Err(Malformed);
    }
    let matrices = (0..shapes).map(|_| Matrix::take(&mut input));
    let mut matrices = matrices.collect::<Result<Vec<_>, _>>()?;
    let entries: usize = matrices.iter().map(|matrix| matrix.rows).sum();
    let raw_bytes: usize = matrices
        .iter()
        .map(|matrix| matrix.rows * matrix.row.len())
        .sum();
    if raw_bytes > RAW_BYTES_MAX || input.len() != if shapes > 1 { entries } else { 0 } {
        return Err(Malformed);
    }
    let mut builder = DataBuilder::with_capacity(plain_bytes);
    let mut last_key = Vec::new();
    for entry in 0..entries {
        let shape = input.get(entry).map_or(0, |shape| usize::from(*shape));
        let matrix = matrices.get_mut(shape).ok_or(Malformed)?;
        let kind = matrix.shape.kind;
        let (key, value) = matrix.next_row()?;
        builder.add(key, common_prefix(key, &last_key), kind, value);
        last_key.clear();
        last_key.extend_from_slice(key);
        if builder.len() > plain_bytes {
            return Err(Malformed);
        }
    }
    if builder.len() != plain_bytes {
        return Err(Malformed);
    }
    Ok(builder.finish(Vec::new()))
}
