//! Buffers the blocks that a writer appends to its file.

use backend::Error;
use encryption::{FileKey, TAG_LEN};
use xxhash_rust::xxh3::xxh3_128;

use crate::block::cipher;
use crate::block::frame::{HEADER_BYTES, Handle, Part, Payload, Seed, seal, seal_detached};
use crate::file_system::WriteFile;
use crate::table::descriptor::Descriptor;

/// The buffer is written when it has this much.
const WRITE_BYTES: usize = 256 << 10;

/// The buffer keeps this capacity, and a longer payload passes it by unless it is encrypted there.
const BUFFER_BYTES_MAX: usize = 4 * WRITE_BYTES;

/// The digest with one more frame, of which `front` is the beginning and `back` the end.
#[inline]
fn next_digest(digest: [u8; 16], front: &[u8], back: &[u8]) -> [u8; 16] {
    // A plain frame begins with its checksum, and an encrypted one ends with its tag.
    let mut hashed = [0; 40];
    hashed[..16].copy_from_slice(&digest);
    hashed[16..24].copy_from_slice(front.split_at(8).0);
    hashed[24..].copy_from_slice(back.split_at(back.len() - 16).1);
    xxh3_128(&hashed).to_le_bytes()
}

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
        if payload.bytes.len() > BUFFER_BYTES_MAX {
            if self.key.is_none() {
                return self.put_unbuffered(part, payload);
            }
            // Otherwise the tag would move the frame to a buffer of twice the size.
            self.buffer
                .reserve_exact(HEADER_BYTES + payload.bytes.len() + TAG_LEN);
        }
        let start = self.buffer.len();
        payload.put_unsealed(&mut self.buffer, part);
        self.end_block(start)
    }

    /// Writes a long payload of a plain file from where it lies.
    #[cold]
    fn put_unbuffered(&mut self, part: Part, payload: Payload<'_>) -> Result<Handle, Error> {
        let (start, offset) = (self.buffer.len(), self.table_end());
        payload.put_header(&mut self.buffer, part);
        let header = self.buffer.split_at_mut(start).1;
        seal_detached(header, payload.bytes, Seed::new(self.table.1, offset));
        self.digest = next_digest(self.digest, header, payload.bytes);
        self.flush()?;
        let written = self.file.write_at(self.buffer_offset, payload.bytes);
        written.map_err(|error| Error::io("write an SSTable", error))?;
        self.buffer_offset += payload.bytes.len() as u64;
        let length = self.table_end() - offset;
        Ok(Handle { offset, length })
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
        let frame = self.buffer.split_at(start).1;
        self.digest = next_digest(self.digest, frame, frame);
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
        self.buffer.shrink_to(BUFFER_BYTES_MAX);
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Box<dyn WriteFile>, Error> {
        self.flush()?;
        Ok(self.file)
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use parking_lot::Mutex;

    use super::*;

    #[derive(Clone, Debug, Default)]
    struct File(Arc<Mutex<Vec<u8>>>);

    impl WriteFile for File {
        fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
            let mut content = self.0.lock();
            assert_eq!(offset, content.len() as u64);
            content.extend_from_slice(bytes);
            Ok(())
        }

        fn allocate(&mut self, _: u64) -> io::Result<()> {
            unreachable!()
        }

        fn sync(&mut self) -> io::Result<()> {
            unreachable!()
        }
    }

    #[test]
    fn a_long_payload_is_stored_as_if_it_had_been_buffered() {
        let bytes: Vec<u8> = (0..251).cycle().take(2 * BUFFER_BYTES_MAX).collect();
        let write = |is_buffered: bool| {
            let file = File::default();
            let mut output = Output::new(Box::new(file.clone()), 0);
            output
                .put_block(Part::Data, Payload::plain(b"before"))
                .unwrap();
            output.begin_table(u64::MAX - 50);
            // With its header, the fourth ends where a block of the hash function does.
            let long = BUFFER_BYTES_MAX;
            let handles = [9, long + 1, 2 * long, long + 1010, 9].map(|length| {
                let (payload, mut frame) = (Payload::plain(&bytes[..length]), Vec::new());
                if is_buffered {
                    payload.put_unsealed(&mut frame, Part::Data);
                    output.put_frame(&frame).unwrap()
                } else {
                    output.put_block(Part::Data, payload).unwrap()
                }
            });
            let digest = output.digest;
            output.finish().unwrap();
            let content = file.0.lock().clone();
            (handles, digest, content)
        };
        assert!(write(false) == write(true));
    }
}
