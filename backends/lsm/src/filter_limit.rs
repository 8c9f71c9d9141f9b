//! Which tables use their Bloom filter: the smallest filters that fit the limit.

use std::sync::Arc;

use backend::FilterMemory;

use crate::table::TableReader;

/// Replaces the readers whose filter is dropped or comes back. What they pinned is freed with the last view that has them.
pub(crate) fn apply<'a>(
    readers: impl Iterator<Item = &'a mut Arc<TableReader>>,
    limit_bytes: u64,
) -> FilterMemory {
    let mut readers = Vec::from_iter(readers);
    readers.sort_by_key(|reader| reader.table().filter_size());
    let mut memory = FilterMemory::default();
    for reader in readers {
        let bytes = u64::from(reader.table().filter_size());
        let fits = memory.used_bytes + bytes <= limit_bytes;
        if fits {
            memory.used_bytes += bytes;
        } else {
            memory.reclaimed_bytes += bytes;
        }
        if reader.uses_filter() != fits {
            *reader = Arc::new(reader.with_filter(fits));
        }
    }
    memory
}
