//! Reads a block from its file, if need be without waiting for the disk.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use backend::page_cache;
use lsm_tree::table::block::BlockType;
use lsm_tree::table::{Block, BlockHandle};
use lsm_tree::{CompressionType, Table};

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
/// `WouldBlock`, if the read is `nonblocking` and the page cache lacks a part of the block.
pub(super) fn read_block(
    file: &File,
    table: &Table,
    handle: &BlockHandle,
    block_type: BlockType,
    nonblocking: bool,
) -> io::Result<Option<Block>> {
    let mut bytes = vec![0; handle.size() as usize];
    let read = if nonblocking {
        page_cache::read_at(file, *handle.offset(), &mut bytes)
    } else {
        file.read_exact_at(&mut bytes, *handle.offset())
    };
    match read {
        Ok(()) => {
            let compression = compression_of(table, block_type);
            let block = Block::from_reader(&mut &bytes[..], compression).ok();
            Ok(block.filter(|block| block.header.block_type == block_type))
        }
        Err(error) if nonblocking && error.kind() == io::ErrorKind::WouldBlock => Err(error),
        Err(_) => Ok(None),
    }
}
