//! Rebuilds a damaged index from the headers of the blocks that it had.

use std::borrow::Cow;
use std::ops::Range;

use backend::{Bytes, Error};

use crate::block::data::DataBlock;
use crate::block::frame::{self, HEADER_BYTES, Handle, Part};
use crate::block::index::{IndexBuilder, separator};
use crate::table::source::{Source, unless_damaged};

/// A search for the next header reads this much at a time.
const SEARCH_BYTES: u64 = 64 << 10;

/// A search skips at least this much of what the disk cannot read.
const SECTOR_BYTES: u64 = 512;

/// The index of the data blocks in `range`. Bytes that may have been data blocks become a block whose read fails, and which
/// has all keys between its intact neighbours.
pub(super) fn rebuild_index(source: &Source, range: Range<u64>) -> Result<Bytes, Error> {
    let end = range.end.min(source.descriptor.length);
    let mut index = IndexBuilder::default();
    let mut last_key = Vec::new();
    let mut damaged_from = None;
    let mut offset = range.start;
    // No block is as short as its header, so reading this one reports damage.
    let damaged = |offset| Handle {
        offset,
        length: HEADER_BYTES as u64,
    };
    while let Some((handle, is_data)) = next_header(source, offset..end)? {
        if handle.offset > offset {
            damaged_from.get_or_insert(offset);
        }
        let mut bytes = vec![0; source.checked_length(Part::Data, handle)?];
        let read = unless_damaged(source.read_bytes(Part::Data, handle.offset, &mut bytes, false))?;
        let is_intact = read.is_some() && source.is_intact(handle.offset, &bytes)?;
        // A header in the midst of damage may be a coincidence, so it is trusted only with its block.
        // That of an encrypted block may be forged, to hide a data block.
        let may_be_data = is_data || damaged_from.is_some() || source.descriptor.key.is_some();
        if !is_intact && may_be_data {
            damaged_from.get_or_insert(handle.offset);
            offset = handle.offset + 1;
            continue;
        }
        offset = handle.end();
        if !is_data {
            continue;
        }
        let block =
            unless_damaged(source.decode(Part::Data, handle.offset, Cow::Owned(bytes), false))?;
        let keys = block.and_then(|block| {
            DataBlock::parse(&block)
                .and_then(|block| block.check())
                .ok()
        });
        let Some((first, last)) = keys.filter(|(first, _)| *first > last_key) else {
            damaged_from.get_or_insert(handle.offset);
            continue;
        };
        if let Some(from) = damaged_from.take() {
            last_key.push(0);
            if last_key < first {
                index.add(&last_key, damaged(from));
            }
            index.add(&first, handle);
        } else {
            index.add(separator(&last_key, &first), handle);
        }
        last_key = last;
    }
    let rest = (offset < end || index.blocks() == 0).then_some(offset);
    if let Some(from) = damaged_from.or(rest)
        && last_key < source.descriptor.last_key
    {
        last_key.push(0);
        index.add(&last_key, damaged(from));
    }
    let mut bytes = Vec::new();
    index.finish(&mut bytes);
    Ok(bytes.into())
}

/// The first block in `range` by its header, and whether it has data.
fn next_header(source: &Source, range: Range<u64>) -> Result<Option<(Handle, bool)>, Error> {
    let (mut start, mut window) = (range.start, HEADER_BYTES as u64);
    let mut skip = SECTOR_BYTES;
    while range.end.saturating_sub(start) >= HEADER_BYTES as u64 {
        let length = window.min(range.end - start);
        let mut bytes = vec![0; usize::try_from(length).unwrap_or(HEADER_BYTES)];
        if unless_damaged(source.read_bytes(Part::Data, start, &mut bytes, false))?.is_none() {
            // The file ends within this window, or has a bad sector there, behind which it may go on.
            if length == HEADER_BYTES as u64 {
                // A failing disk can take seconds for each read, so the steps grow.
                start = start.saturating_add(skip);
                skip = skip.saturating_mul(2);
            }
            window = (length / 2).max(HEADER_BYTES as u64);
            continue;
        }
        for (header, offset) in bytes.windows(HEADER_BYTES).zip(start..) {
            let peeked = header
                .first_chunk()
                .and_then(|header| frame::peek(header, source.seed(offset)));
            if let Some((length, is_data)) = peeked
                && length <= range.end - offset
            {
                return Ok(Some((Handle { offset, length }, is_data)));
            }
        }
        start += length + 1 - HEADER_BYTES as u64;
        (window, skip) = (SEARCH_BYTES, SECTOR_BYTES);
    }
    Ok(None)
}
