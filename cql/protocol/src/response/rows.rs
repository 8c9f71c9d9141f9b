//! Rows, written cell by cell into the output buffer.

use bytes::BufMut;

use crate::response::encoder::{FrameTooLarge, FrameWriter};
use crate::write;

/// A cell of at most so many bytes is short.
const SHORT: usize = 64;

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
    pub(crate) fn new(mut frame: FrameWriter<'a>) -> Self {
        let count_at = frame.body().len();
        frame.body().put_u32(0);
        Self {
            frame,
            count_at,
            rows: 0,
        }
    }

    /// A cell. One that the frame has no room for is left out, and then the answer cannot be finished.
    #[inline(always)]
    pub fn cell(&mut self, value: &[u8]) {
        // Numbers and timestamps are copied with their length, and without a call.
        if let [a, b, c, d, e, f, g, h] = *value {
            self.frame
                .body()
                .extend_from_slice(&[0, 0, 0, 8, a, b, c, d, e, f, g, h]);
        } else if let [a, b, c, d] = *value {
            self.frame
                .body()
                .extend_from_slice(&[0, 0, 0, 4, a, b, c, d]);
        } else {
            self.any_cell(value);
        }
    }

    fn any_cell(&mut self, value: &[u8]) {
        // As many short ones as a statement can name do no harm, and they are the usual ones.
        if value.len() <= SHORT || self.frame.fits(4 + value.len()) {
            write::bytes(self.frame.body(), value);
        }
    }

    /// A cell without a value.
    #[inline]
    pub fn null(&mut self) {
        self.frame.body().put_i32(-1);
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
