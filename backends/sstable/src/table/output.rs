//! Buffers the blocks that a writer appends to its file.

use backend::Error;

use crate::block::frame::{Handle, Part, Payload, Seed, seal};
use crate::file_system::WriteFile;

/// The buffer is written when it has this much.
const WRITE_BYTES: usize = 256 << 10;

pub(super) struct Output {
    file: Box<dyn WriteFile>,
    buffer: Vec<u8>,
    /// Where the buffer belongs in the file.
    buffer_offset: u64,
    /// Where the open SSTable begins, and its salt.
    table: (u64, u64),
}

impl Output {
    pub(super) fn new(file: Box<dyn WriteFile>, offset: u64) -> Self {
        Self {
            file,
            buffer: Vec::new(),
            buffer_offset: offset,
            table: (offset, 0),
        }
    }

    /// The end of the file, with what is buffered.
    pub(super) fn end(&self) -> u64 {
        self.buffer_offset + self.buffer.len() as u64
    }

    pub(super) fn begin_table(&mut self, salt: u64) {
        self.table = (self.end(), salt);
    }

    /// The end of the open SSTable, from its start.
    pub(super) fn table_end(&self) -> u64 {
        self.end() - self.table.0
    }

    pub(super) fn put_block(&mut self, part: Part, payload: Payload<'_>) -> Result<Handle, Error> {
        let offset = self.table_end();
        payload.put(&mut self.buffer, part, Seed::new(self.table.1, offset));
        self.end_block(offset)
    }

    /// Appends a block of another SSTable, with the checksums of its new place.
    pub(super) fn put_frame(&mut self, frame: &[u8]) -> Result<Handle, Error> {
        let (offset, start) = (self.table_end(), self.buffer.len());
        self.buffer.extend_from_slice(frame);
        let seed = Seed::new(self.table.1, offset);
        seal(self.buffer.split_at_mut(start).1, seed);
        self.end_block(offset)
    }

    fn end_block(&mut self, offset: u64) -> Result<Handle, Error> {
        let length = self.table_end() - offset;
        if self.buffer.len() >= WRITE_BYTES {
            self.flush()?;
        }
        Ok(Handle { offset, length })
    }

    pub(super) fn put_footer(&mut self, footer: &[u8]) {
        self.buffer.extend_from_slice(footer);
    }

    fn flush(&mut self) -> Result<(), Error> {
        if !self.buffer.is_empty() {
            let written = self.file.write_at(self.buffer_offset, &self.buffer);
            written.map_err(|error| Error::io("write an SSTable", error))?;
        }
        self.buffer_offset = self.end();
        self.buffer.clear();
        self.buffer.shrink_to(4 * WRITE_BYTES);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Box<dyn WriteFile>, Error> {
        self.flush()?;
        Ok(self.file)
    }
}
