//! Reads the data blocks of a key range as they are stored, for another SSTable.

use std::sync::Arc;

use backend::{Compression, Direction, Error};

use crate::block::copied::{CopiedBlock, StoredBlock};
use crate::block::data::{DataBlock, DataBuilder, Kind};
use crate::block::dictionary::LoadedDictionary;
use crate::block::encoder::Encoder;
use crate::block::frame::{self, Fault, Handle, Part, Seed};
use crate::block::input::common_prefix;
use crate::table::indexes::Access;
use crate::table::position::Position;
use crate::table::reader::Table;

/// The keys `start..end` of an SSTable. It reads past the cache.
pub(crate) struct BlockReader<'a> {
    pub(crate) table: &'a Table,
    pub(crate) start: &'a [u8],
    pub(crate) end: &'a [u8],
}

/// What one read has appended.
#[derive(Default)]
pub(crate) struct Blocks {
    pub(crate) stored: Vec<StoredBlock>,
    /// The start of the keys that it has not reached.
    pub(crate) rest: Option<Vec<u8>>,
}

impl BlockReader<'_> {
    /// The compression dictionary; `None` if there is none, or no intact copy of it.
    pub(crate) fn dictionary(&self) -> Result<Option<Arc<LoadedDictionary>>, Error> {
        self.table.source.dictionary(false)
    }

    /// Appends the frames of about `bytes`, and of one block at least. Plain ones are not checked,
    /// and encrypted ones become plain.
    ///
    /// A block that may have keys outside of the range is encoded again without them.
    pub(crate) fn read(&self, bytes: usize, frames: &mut Vec<u8>) -> Result<Blocks, Error> {
        let (table, mut blocks) = (self.table, Blocks::default());
        // Neighbouring blocks are read with one system call.
        let (mut unread, mut unread_blocks, mut taken) = (Handle::default(), Vec::new(), 0);
        let mut next = Some(Position::find(
            table,
            None,
            (self.start, true),
            Access::ONCE,
        )?);
        while let Some(position) = next {
            let (keys, handle) = (position.keys(table.descriptor()), position.handle());
            if keys.start.as_slice() >= self.end {
                break;
            }
            if taken >= bytes.max(1) {
                blocks.rest = Some(keys.start);
                break;
            }
            let length = table.source.checked_length(Part::Data, handle)?;
            let is_inside = self.start <= keys.start.as_slice() && keys.end.as_slice() <= self.end;
            if !is_inside || handle.offset != unread.end() {
                self.append(unread, &mut unread_blocks, frames)?;
                blocks.stored.append(&mut unread_blocks);
                unread = Handle {
                    length: 0,
                    ..handle
                };
            }
            if is_inside {
                unread.length += handle.length;
                let seed = table.descriptor().salt.wrapping_add(handle.offset);
                unread_blocks.push(StoredBlock { seed, length });
            } else {
                blocks.stored.extend(self.append_trimmed(handle, frames)?);
            }
            taken += length;
            next = position.neighbour(table, Direction::Forward, Access::ONCE)?;
        }
        self.append(unread, &mut unread_blocks, frames)?;
        blocks.stored.append(&mut unread_blocks);
        Ok(blocks)
    }

    /// Checks what [`Self::read`] has appended without decoding it, and that the dictionary is there.
    pub(crate) fn verify(&self, mut frames: &[u8], stored: &[StoredBlock]) -> Result<(), Error> {
        let (source, written) = (&self.table.source, self.table.descriptor());
        if let Some([first, _]) = written.dictionaries
            && self.dictionary()?.is_none()
        {
            let fault = Fault::Damaged("has no intact copy");
            return Err(source.fault(Part::Dictionary, first.offset, fault));
        }
        for block in stored {
            let (frame, later) = frames.split_at(block.length);
            frames = later;
            if !frame::is_intact(frame, Seed::new(block.seed, 0)) {
                let offset = block.seed.wrapping_sub(written.salt);
                let fault = Fault::Damaged("has a wrong checksum");
                return Err(source.fault(Part::Data, offset, fault));
            }
        }
        Ok(())
    }

    /// Checks a block that [`Self::read`] has appended. Damage marks the SSTable.
    pub(crate) fn check<'b>(
        &self,
        (frame, seed): (&'b [u8], u64),
        dictionary: Option<&'b LoadedDictionary>,
    ) -> Result<CopiedBlock<'b>, Error> {
        let (source, written) = (&self.table.source, self.table.descriptor());
        CopiedBlock::decode(frame, seed, dictionary, written.renamed_to())
            .map_err(|fault| source.fault(Part::Data, seed.wrapping_sub(written.salt), fault))
    }

    /// Appends neighbouring blocks, which `stored` describes. Decryption shortens them.
    fn append(
        &self,
        blocks: Handle,
        stored: &mut [StoredBlock],
        frames: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let (source, start) = (&self.table.source, frames.len());
        let Ok(length) = usize::try_from(blocks.length) else {
            let fault = Fault::Damaged("has an impossible length");
            return Err(source.fault(Part::Data, blocks.offset, fault));
        };
        if length == 0 {
            return Ok(());
        }
        frames.resize(start + length, 0);
        let out = frames.split_at_mut(start).1;
        source.read_bytes(Part::Data, blocks.offset, out, false)?;
        let (mut from, mut to) = (0, 0);
        for block in stored {
            let frame = out.split_at_mut(from).1.split_at_mut(block.length).0;
            let offset = blocks.offset + from as u64;
            let Some(length) = source.decrypt(Part::Data, offset, frame)? else {
                return Ok(());
            };
            frame::seal(frame.split_at_mut(length).0, source.seed(offset));
            out.copy_within(from..from + length, to);
            (from, to) = (from + block.length, to + length);
            block.length = length;
        }
        frames.truncate(start + to);
        Ok(())
    }

    /// Appends a block with those entries of another that lie in the range, if there are any.
    fn append_trimmed(
        &self,
        handle: Handle,
        frames: &mut Vec<u8>,
    ) -> Result<Option<StoredBlock>, Error> {
        let source = &self.table.source;
        let whole = source.read(Part::Data, handle, false)?;
        let (mut builder, mut last_key) = (DataBuilder::default(), Vec::new());
        let add = |key: &[u8], kind: Kind, value: &[u8]| {
            if self.start <= key && key < self.end {
                builder.add(key, common_prefix(&last_key, key), kind, value);
                key.clone_into(&mut last_key);
            }
        };
        let visited = DataBlock::parse(&whole).and_then(|it| it.for_each(&mut Vec::new(), add));
        visited.map_err(|fault| source.fault(Part::Data, handle.offset, fault))?;
        if builder.entries() == 0 {
            return Ok(None);
        }
        let compression = if handle.length < whole.len() as u64 {
            Compression::Lz4
        } else {
            Compression::None
        };
        let (plain, mut encoder) = (builder.finish(Vec::new()), Encoder::default());
        let (start, seed) = (
            frames.len(),
            source.descriptor.salt.wrapping_add(handle.offset),
        );
        let (payload, _) = encoder.encode(&plain, compression, false);
        payload.put(frames, Part::Data, Seed::new(seed, 0));
        let length = frames.len() - start;
        Ok(Some(StoredBlock { seed, length }))
    }
}
