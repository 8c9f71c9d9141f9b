//! Reads a block from its file, if need be without waiting for the disk.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use backend::long_blocks::{LONG_BYTES, is_refused};
use backend::{Bytes, page_cache};
use lsm_tree::coding::Decode as _;
use lsm_tree::table::block::{BlockType, Header};
use lsm_tree::table::{Block, BlockHandle};
use lsm_tree::{CompressionType, Table};

use super::long_starts::LONG_STORED_BYTES_MIN;

pub(super) fn compression_of(table: &Table, block_type: BlockType) -> CompressionType {
    match block_type {
        BlockType::Data => table.metadata.data_block_compression,
        BlockType::Index => table.metadata.index_block_compression,
        BlockType::Filter | BlockType::Meta => CompressionType::None,
    }
}

/// `Ok(None)` if anything is amiss; the tree's reader then tries again, and says what it is.
///
/// # Errors
/// `WouldBlock`, if the read is `nonblocking` and the page cache lacks a part of the block, or if a long block
/// [is refused](is_refused).
pub(super) fn read_block(
    file: &File,
    table: &Table,
    handle: &BlockHandle,
    block_type: BlockType,
    nonblocking: bool,
) -> io::Result<Option<Block>> {
    let (length, compression) = (handle.size() as usize, compression_of(table, block_type));
    let is_right = |block: &Block| block.header.block_type == block_type;
    if block_type == BlockType::Data && length > LONG_BYTES {
        if is_refused(length, nonblocking) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        // This makes one copy less.
        return Ok(Block::from_file(file, *handle, compression)
            .ok()
            .filter(is_right));
    }
    let mut bytes = vec![0; length];
    let read = if nonblocking {
        page_cache::read_at(file, *handle.offset(), &mut bytes)
    } else {
        file.read_exact_at(&mut bytes, *handle.offset())
    };
    match read {
        Ok(()) => {
            if block_type == BlockType::Data
                && length > LONG_STORED_BYTES_MIN
                && let Ok(header) = Header::decode_from(&mut &bytes[..])
                && is_refused(header.uncompressed_length as usize, nonblocking)
            {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let block = Block::from_reader(&mut &bytes[..], compression).ok();
            Ok(block.filter(is_right))
        }
        Err(error) if nonblocking && error.kind() == io::ErrorKind::WouldBlock => Err(error),
        Err(_) => Ok(None),
    }
}

/// A value to keep. It shares its block, unless a short value would keep a long block alive.
#[inline]
pub(super) fn value_in(block: &Bytes, value: Range<usize>) -> Bytes {
    let value = block.slice(value);
    if block.len() > LONG_BYTES && value.len() < block.len() / 2 {
        return Bytes::copy_from_slice(&value);
    }
    value
}
