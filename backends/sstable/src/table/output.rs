//! Buffers the blocks that a writer appends to its file.

use backend::Error;
use encryption::FileKey;
use xxhash_rust::xxh3::xxh3_128;

use crate::block::cipher;
use crate::block::frame::{Handle, Part, Payload, Seed, seal};
use crate::file_system::WriteFile;
use crate::table::descriptor::Descriptor;

/// The buffer is written when it has this much.
const WRITE_BYTES: usize = 256 << 10;

pub(super) struct Output {
    file: Box<dyn WriteFile>,
    buffer: Vec<u8>,
    /// Where the buffer belongs in the file.
    buffer_offset: u64,
    /// Where the open SSTable begins, and its salt.
    table: (u64, u64),
    /// The [digest](Descriptor::digest) of the open SSTable so far.
    digest: [u8; 16],
    /// The file only grows, so no offset is a nonce twice.
    pub(super) key: Option<FileKey>,
}

impl Output {
    pub(super) fn new(file: Box<dyn WriteFile>, offset: u64) -> Self {
        Self {
            file,
            buffer: Vec::new(),
            buffer_offset: offset,
            table: (offset, 0),
            digest: [0; 16],
            key: None,
        }
    }

    /// The end of the file, with what is buffered.
    pub(super) fn end(&self) -> u64 {
        self.buffer_offset + self.buffer.len() as u64
    }

    pub(super) fn begin_table(&mut self, salt: u64) {
        (self.table, self.digest) = ((self.end(), salt), [0; 16]);
    }

    /// The end of the open SSTable, from its start.
    pub(super) fn table_end(&self) -> u64 {
        self.end() - self.table.0
    }

    pub(super) fn put_block(&mut self, part: Part, payload: Payload<'_>) -> Result<Handle, Error> {
        let start = self.buffer.len();
        payload.put_unsealed(&mut self.buffer, part);
        self.end_block(start)
    }

    /// Appends a plain block of another SSTable, with the checksums or the tag of its new place.
    pub(super) fn put_frame(&mut self, frame: &[u8]) -> Result<Handle, Error> {
        let start = self.buffer.len();
        self.buffer.extend_from_slice(frame);
        self.end_block(start)
    }

    /// Appends the footer and the trailer, and completes the descriptor.
    pub(super) fn end_table(&mut self, table: &mut Descriptor) {
        let start = self.buffer.len();
        Payload::plain(&table.footer()).put_unsealed(&mut self.buffer, Part::Footer);
        self.protect(start);
        let trailer = table.trailer(self.buffer.len() - start);
        self.buffer.extend_from_slice(&trailer);
        (table.length, table.digest) = (self.table_end(), Some(self.digest));
    }

    fn end_block(&mut self, start: usize) -> Result<Handle, Error> {
        let handle = self.protect(start);
        if self.buffer.len() >= WRITE_BYTES {
            self.flush()?;
        }
        Ok(handle)
    }

    /// Seals or encrypts the frame that fills the buffer from `start` on.
    fn protect(&mut self, start: usize) -> Handle {
        let file_offset = self.buffer_offset + start as u64;
        let offset = file_offset - self.table.0;
        let seed = Seed::new(self.table.1, offset);
        match &self.key {
            Some(key) => cipher::encrypt(&mut self.buffer, start, seed, key, file_offset),
            None => seal(self.buffer.split_at_mut(start).1, seed),
        }
        // A plain frame begins with its checksum, and an encrypted one ends with its tag.
        let (frame, mut hashed) = (self.buffer.split_at(start).1, [0; 40]);
        hashed[..16].copy_from_slice(&self.digest);
        hashed[16..24].copy_from_slice(frame.split_at(8).0);
        hashed[24..].copy_from_slice(frame.split_at(frame.len() - 16).1);
        self.digest = xxh3_128(&hashed).to_le_bytes();
        let length = frame.len() as u64;
        Handle { offset, length }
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
