//! Prepares the lookups of many ascending keys in one SSTable.
//!
//! A lookup needs up to three blocks, each of which names the next: a filter partition, an index partition and a data block.
//! Each step asks the disk for the blocks of all keys before it waits for the first.
//!
//! An SSTable that does without filters reads their partitions here and keeps none. One has the keys of many data blocks.

use std::num::NonZeroU64;

use backend::{Bytes, Error, ReadOptions};

use crate::block::filter::Filter;
use crate::block::frame::{Handle, Part};
use crate::table::indexes::{Access, parse_top};
use crate::table::lookup::Lookup;
use crate::table::reader::Table;
use crate::table::source::{Source, unless_damaged};

/// Blocks that lie so near to each other are requested together.
const GAP_BYTES_MAX: u64 = 8 << 10;

/// Linux cuts a request to the device's read-ahead, which is this much by default.
const REQUEST_BYTES_MAX: u64 = 128 << 10;

/// Returns for each key whether the SSTable may have it, and begins to read the data blocks of those that it may have.
pub(crate) fn prefetch_blocks(table: &Table, lookups: &[Lookup<'_>]) -> Result<Vec<bool>, Error> {
    let may_contain = |lookup: &Lookup<'_>| table.may_contain(lookup, ReadOptions::default());
    let mut passes = (lookups.iter().map(may_contain)).collect::<Result<Vec<bool>, Error>>()?;
    if !passes.contains(&true) {
        return Ok(passes);
    }
    let (source, access) = (&table.source, Access::caching(false));
    let top = table.indexes.top(source, access)?;
    if !table.keeps_filters() {
        ask_stored_filters(source, &top, lookups, &mut passes)?;
    }
    let passed = lookups.iter().zip(&passes).filter(|(_, it)| **it);
    let keys = Vec::from_iter(passed.map(|(lookup, _)| lookup.key));
    let partitions = parse_top(&top).partitions;
    let mut numbers = Vec::from_iter(keys.iter().map(|key| partitions.find(key)));
    numbers.dedup();
    let missing = numbers.into_iter().filter_map(|number| {
        let handle = partitions.handle(number);
        (!table.indexes.has_partition(source, number, handle)).then_some(handle)
    });
    request(source, missing);
    let blocks = keys.iter().map(|key| table.block_of(key, access));
    request(source, blocks.collect::<Result<Vec<Handle>, Error>>()?);
    Ok(passes)
}

/// Clears `passes` for the keys that the filters in the file rule out. A damaged partition rules out none.
fn ask_stored_filters(
    source: &Source,
    top: &Bytes,
    lookups: &[Lookup<'_>],
    passes: &mut [bool],
) -> Result<(), Error> {
    let filters = parse_top(top).filters;
    let mut questions: Vec<(Handle, u64, &mut bool)> = Vec::new();
    for (lookup, may_have) in lookups.iter().zip(passes) {
        let handle = filters.handle(filters.find(lookup.key));
        if let Some(hash) = lookup.hash_in(&source.descriptor)
            && *may_have
            && handle.length > 0
        {
            questions.push((handle, hash, may_have));
        }
    }
    request(source, questions.iter().map(|(handle, ..)| *handle));
    for of_partition in questions.chunk_by_mut(|a, b| a.0 == b.0) {
        let Some(handle) = of_partition.first().map(|(handle, ..)| *handle) else {
            continue;
        };
        let bytes = unless_damaged(source.read(Part::Filter, handle, false))?;
        if let Some(filter) = bytes.as_deref().and_then(|it| Filter::parse(it).ok()) {
            for (_, hash, may_have) in of_partition {
                **may_have = filter.may_contain(*hash);
            }
        }
    }
    Ok(())
}

/// Begins to read ascending blocks. A block may be named repeatedly.
fn request(source: &Source, blocks: impl IntoIterator<Item = Handle>) {
    let mut ranges = Vec::from_iter(blocks);
    // The read of such a block reports the damage.
    ranges.retain(|block| block.end() <= source.descriptor.length);
    ranges.dedup();
    ranges.dedup_by(|next, range| {
        let length = next.end().saturating_sub(range.offset);
        let is_near = (range.end()..=range.end() + GAP_BYTES_MAX).contains(&next.offset);
        let joins = is_near && length <= REQUEST_BYTES_MAX;
        if joins {
            range.length = length;
        }
        joins
    });
    for range in ranges {
        if let Some(bytes) = NonZeroU64::new(range.length.min(REQUEST_BYTES_MAX)) {
            let offset = source.descriptor.offset + range.offset;
            source.file.start_reading(offset, bytes);
        }
    }
}
