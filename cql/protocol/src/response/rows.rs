//! Rows, written cell by cell into the output buffer.

use bytes::BytesMut;

use crate::response::encoder::{FrameTooLarge, FrameWriter};
use crate::write;

/// A cell of at most so many bytes is short.
const SHORT: usize = 64;

/// Appends a cell, or one without a value, outside of a frame; see [`RowsWriter::adopt`].
#[inline(always)]
pub fn put_cell(out: &mut BytesMut, value: Option<&[u8]>) {
    let Some(value) = value else {
        return out.extend_from_slice(&(-1_i32).to_be_bytes());
    };
    // Numbers and timestamps are copied with their length, and without a call.
    if let Ok(number) = <[u8; 8]>::try_from(value) {
        let mut cell = [0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0];
        cell.split_at_mut(4).1.copy_from_slice(&number);
        out.extend_from_slice(&cell);
    } else if let Ok(number) = <[u8; 4]>::try_from(value) {
        let cell = (4_u64 << 32) | u64::from(u32::from_be_bytes(number));
        out.extend_from_slice(&cell.to_be_bytes());
    } else {
        write::bytes(out, value);
    }
}

/// A result of rows in the making.
///
/// Write every cell of a row in the order of the columns, then [`RowsWriter::end_row`].
/// Dropped before [`RowsWriter::finish`], it leaves nothing behind.
#[derive(Debug)]
pub struct RowsWriter<'a> {
    frame: FrameWriter<'a>,
    count_at: usize,
    rows: u32,
}

impl<'a> RowsWriter<'a> {
    /// Follows the metadata.
    #[inline]
    pub(crate) fn new(mut frame: FrameWriter<'a>) -> Self {
        let count_at = frame.body().len();
        frame.body().extend_from_slice(&[0; 4]);
        Self {
            frame,
            count_at,
            rows: 0,
        }
    }

    /// A cell. One that the frame has no room for is left out, and then the answer cannot be finished.
    #[inline(always)]
    pub fn cell(&mut self, value: &[u8]) {
        // As many short ones as a statement can name do no harm, and they are the usual ones.
        if value.len() <= SHORT || self.frame.fits(4 + value.len()) {
            put_cell(self.frame.body(), Some(value));
        }
    }

    /// A cell without a value.
    #[inline]
    pub fn null(&mut self) {
        put_cell(self.frame.body(), None);
    }

    /// A cell, or one without a value.
    #[inline(always)]
    pub fn cell_or_null(&mut self, value: Option<&[u8]>) {
        match value {
            Some(value) => self.cell(value),
            None => self.null(),
        }
    }

    /// Ends a row.
    #[inline]
    pub fn end_row(&mut self) {
        self.rows += 1;
    }

    /// Takes in the `rows` rows that [`put_cell`] has written as the last `bytes` bytes before this
    /// frame. A caller can thus write its rows before it knows the metadata.
    ///
    /// # Panics
    /// The buffer has fewer bytes before the frame.
    #[inline]
    pub fn adopt(&mut self, bytes: usize, rows: u32) {
        self.frame.append_preceding(bytes);
        self.count_at -= bytes;
        self.rows += rows;
    }

    /// Rows so far.
    #[must_use]
    pub fn rows(&self) -> u32 {
        self.rows
    }

    /// Bytes of the frame so far.
    #[must_use]
    pub fn len(&self) -> usize {
        self.frame.len()
    }

    /// Whether there is no row yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// Completes the frame.
    ///
    /// # Errors
    /// The rows are too many for one frame; nothing of them is left in the buffer.
    pub fn finish(mut self) -> Result<(), FrameTooLarge> {
        let (at, rows) = (self.count_at, self.rows);
        if let Some(slot) = self
            .frame
            .body()
            .get_mut(at..)
            .and_then(|rest| rest.first_chunk_mut::<4>())
        {
            *slot = rows.to_be_bytes();
        }
        self.frame.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ColumnsMetadata, Compression, Described, Encoder, RowsMetadata, Version};

    #[test]
    fn adopted_rows_give_the_frame_of_written_ones() {
        let long = [7; 5_000];
        let cells: [Option<&[u8]>; 5] = [
            Some(b"8 bytes."),
            Some(b"four"),
            None,
            Some(b""),
            Some(&long),
        ];
        let metadata = RowsMetadata {
            columns: &ColumnsMetadata::new(&[]),
            described: Described::No,
            paging_state: Some(b"state"),
        };
        for compression in [None, Some(Compression::Lz4)] {
            let encoder = Encoder {
                compression,
                ..Encoder::new(Version::V4)
            };
            let earlier = BytesMut::from(&b"an earlier response"[..]);
            let (mut written, mut adopted) = (earlier.clone(), earlier.clone());
            let mut writer = encoder.rows(&mut written, 3_i16, &metadata);
            for cell in cells {
                writer.cell_or_null(cell);
                writer.end_row();
                put_cell(&mut adopted, cell);
            }
            writer.finish().unwrap();
            let bytes = adopted.len() - earlier.len();
            let mut writer = encoder.rows(&mut adopted, 3_i16, &metadata);
            writer.adopt(bytes, 5);
            writer.finish().unwrap();
            assert_eq!(adopted, written);
        }
    }
}
