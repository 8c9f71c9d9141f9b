//! Range tombstones of the engine, found by position: what lies elsewhere in the partition is not read.

use std::ops::{ControlFlow, Range};

use backend::Direction;
use cql_mutation::{
    ClusteringKey, Deletion, FirstRanges, Order, PARTITION_END, PARTITION_START, PartitionHead,
    RangeTombstone, RangeTombstoneRef, RangeTombstones, Slice,
};

use crate::error::StorageError;
use crate::key::{Kind, PartitionPrefix};
use crate::long_keys::{KeyScan, Reader};
use crate::value::decode_header_for_read;

/// [`read_slice`] reads about so many bytes of chunks at most.
const SLICE_BYTES_MAX: usize = 2 << 20;

/// Adds a stored header to what memtables know.
#[inline]
pub fn add_header(stored: &[u8], head: &mut PartitionHead) -> Result<(), StorageError> {
    let header = decode_header_for_read(stored)?;
    head.add(header.deletion, header.static_row);
    head.stored_ranges = header.ranges;
    Ok(())
}

/// Decodes a stored chunk into `ranges`.
pub fn add_chunk(chunk: &[u8], ranges: &mut RangeTombstones) -> Result<(), StorageError> {
    let added = ranges.add_chunk(chunk);
    added.map_err(|why| StorageError::undecodable("a chunk of range tombstones", why))
}

/// Decodes the chunk that is stored at `start`, where its first range must begin.
pub fn decode_chunk(start: &[u8], chunk: &[u8]) -> Result<RangeTombstones, StorageError> {
    let mut ranges = RangeTombstones::new();
    add_chunk(chunk, &mut ranges)?;
    if ranges
        .iter()
        .next()
        .is_none_or(|first| first.start != start)
    {
        return Err(StorageError::corrupt("a chunk of range tombstones"));
    }
    Ok(ranges)
}

/// Copies a range.
pub fn owned(range: RangeTombstoneRef<'_>) -> RangeTombstone {
    RangeTombstone {
        start: range.start.into(),
        end: range.end.into(),
        deletion: range.deletion,
    }
}

/// The chunks of a partition from the last one before a key on.
fn chunks_from(
    reader: &Reader,
    prefix: &PartitionPrefix,
    key: Vec<u8>,
) -> Result<KeyScan, StorageError> {
    let (mut start, end) = prefix.chunks();
    if key > prefix.chunk(PARTITION_START) {
        let mut before = reader.scan(start, key.clone(), Direction::Reverse)?;
        start = before.next()?.map_or(key, |(key, _)| key.to_vec());
    }
    reader.scan(start, end, Direction::Forward)
}

/// Shows `visit` the ranges of a partition from a key on, and some before it, until it breaks. They ascend, and do not
/// depend on where chunks end.
pub fn visit_from(
    reader: &Reader,
    prefix: &PartitionPrefix,
    key: &[u8],
    mut visit: impl FnMut(RangeTombstoneRef<'_>) -> ControlFlow<()>,
) -> Result<(), StorageError> {
    if *key >= *prefix.chunks().1 {
        return Ok(());
    }
    let mut chunks = chunks_from(reader, prefix, key.to_vec())?;
    let mut ranges = RangeTombstones::new();
    while let Some((key, chunk)) = chunks.next()? {
        let start = start_of(prefix, &key)?;
        let is_whole = |range: &RangeTombstoneRef<'_>| range.end < &start[..];
        let flow = ranges.iter().take_while(is_whole).try_for_each(&mut visit);
        if flow.is_break() {
            return Ok(());
        }
        ranges.retain(|range| !is_whole(&range));
        add_chunk(&chunk, &mut ranges)?;
    }
    _ = ranges.iter().try_for_each(visit);
    Ok(())
}

/// The stored ranges at the front of a slice.
pub struct SliceRanges {
    /// All that begin before `end`, and some around them.
    pub ranges: RangeTombstones,
    /// The end of the slice, or the start of the first chunk that was not read.
    pub end: ClusteringKey,
    /// Whether a chunk reaches into the next one, which only damage causes.
    pub has_overlaps: bool,
}

impl SliceRanges {
    /// For a partition without chunks.
    pub fn none(slice: &Slice) -> Self {
        Self {
            ranges: RangeTombstones::new(),
            end: slice.end.clone(),
            has_overlaps: false,
        }
    }
}

/// Reads the chunks of a slice until it has about `ranges_max` ranges. The end lies behind the start of the slice.
pub fn read_slice(
    reader: &Reader,
    prefix: &PartitionPrefix,
    slice: &Slice,
    ranges_max: usize,
) -> Result<SliceRanges, StorageError> {
    let mut chunks = chunks_from(reader, prefix, prefix.chunk(&slice.start))?;
    let (mut found, mut count, mut bytes) = (SliceRanges::none(slice), 0, 0);
    while let Some((key, chunk)) = chunks.next()? {
        let start = ClusteringKey::from(start_of(prefix, &key)?);
        let is_full = count >= ranges_max || bytes >= SLICE_BYTES_MAX;
        if start >= slice.end || is_full && start > slice.start {
            found.end = found.end.min(start);
            break;
        }
        let ranges = decode_chunk(&start, &chunk)?;
        let last = found.ranges.iter().next_back();
        found.has_overlaps |= last.is_some_and(|last| last.end > start.as_bytes());
        (count, bytes) = (count + ranges.len(), bytes + chunk.len());
        found.ranges.merge(ranges);
    }
    Ok(found)
}

/// The stored ranges that overlap a slice, and some that lie near it; `None` if that takes more than
/// `chunks_max` chunks. A slice of one row takes at most two.
pub fn read_overlapping(
    reader: &Reader,
    prefix: &PartitionPrefix,
    slice: &Slice,
    chunks_max: usize,
) -> Result<Option<RangeTombstones>, StorageError> {
    let (first, _) = prefix.chunks();
    let behind = prefix.chunks_behind(&slice.end);
    let mut before = reader.scan(first, behind, Direction::Reverse)?;
    let mut ranges = RangeTombstones::new();
    for _ in 0..chunks_max {
        let Some((key, chunk)) = before.next()? else {
            return Ok(Some(ranges));
        };
        add_chunk(&chunk, &mut ranges)?;
        if start_of(prefix, &key)?.as_slice() <= slice.start.as_bytes() {
            return Ok(Some(ranges));
        }
    }
    Ok(None)
}

/// The deletion of a stored range at one position.
pub fn stored_deletion(
    reader: &Reader,
    prefix: &PartitionPrefix,
    position: &[u8],
) -> Result<Option<Deletion>, StorageError> {
    let chunk = chunk_at(reader, prefix, position)?;
    Ok(chunk.and_then(|(_, ranges)| ranges.covering(position)))
}

/// The only chunk that can have a range at a position, with the start of its first range.
fn chunk_at(
    reader: &Reader,
    prefix: &PartitionPrefix,
    position: &[u8],
) -> Result<Option<(Vec<u8>, RangeTombstones)>, StorageError> {
    let (first, _) = prefix.chunks();
    let behind = prefix.chunks_behind(position);
    let mut before = reader.scan(first, behind, Direction::Reverse)?;
    let Some((key, chunk)) = before.next()? else {
        return Ok(None);
    };
    let mut ranges = RangeTombstones::new();
    add_chunk(&chunk, &mut ranges)?;
    Ok(Some((start_of(prefix, &key)?, ranges)))
}

/// The position in the key of a chunk.
pub fn start_of(prefix: &PartitionPrefix, key: &[u8]) -> Result<Vec<u8>, StorageError> {
    match prefix.split(key) {
        Some((Kind::Chunk, start)) => Ok(start.to_vec()),
        Some((Kind::Header | Kind::Row | Kind::Part, _)) | None => Err(StorageError::corrupt(
            "the key of a chunk of range tombstones",
        )),
    }
}

/// The stored range tombstones of one partition, read where a walk finds rows, one chunk at a time.
pub struct StoredRanges {
    reader: Reader,
    prefix: PartitionPrefix,
    chunk: RangeTombstones,
    /// No other chunk has ranges at these positions.
    known: Range<Vec<u8>>,
}

impl StoredRanges {
    /// Reads nothing yet.
    pub fn new(reader: Reader, prefix: PartitionPrefix) -> Self {
        Self {
            reader,
            prefix,
            chunk: RangeTombstones::new(),
            known: Vec::new()..Vec::new(),
        }
    }

    /// The deletion at a position. Positions near the one before cost no look-up.
    #[inline]
    pub fn covering(&mut self, position: &[u8]) -> Result<Option<Deletion>, StorageError> {
        Ok(self.chunk_for(position)?.covering(position))
    }

    /// The only chunk that can have a range at a position.
    #[inline]
    pub fn chunk_for(&mut self, position: &[u8]) -> Result<&RangeTombstones, StorageError> {
        if position < &self.known.start[..] || &self.known.end[..] <= position {
            self.find(position)?;
        }
        Ok(&self.chunk)
    }

    /// The ranges of a slice that come first in reading order, about so many bytes of them.
    pub fn first(
        &self,
        slice: &Slice,
        order: Order,
        bytes: usize,
    ) -> Result<FirstRanges, StorageError> {
        /// So many have a second one with another behind it, where a response can end.
        const LEAST: usize = 3;
        let (start, end) = (slice.start.as_bytes(), slice.end.as_bytes());
        let (first, last) = self.prefix.chunks();
        let mut ranges = RangeTombstones::new();
        let mut scan = match order {
            Order::Forward => {
                // One that begins before the slice may reach into it.
                if let Some((_, chunk)) = chunk_at(&self.reader, &self.prefix, start)? {
                    ranges.merge(chunk);
                }
                let behind = self.prefix.chunks_behind(start);
                self.reader.scan(behind, last, Direction::Forward)?
            }
            Order::Reverse => {
                let behind = self.prefix.chunks_behind(end);
                self.reader.scan(first, behind, Direction::Reverse)?
            }
        };
        let mut is_whole = true;
        while let Some((key, chunk)) = scan.next()? {
            let chunk_start = start_of(&self.prefix, &key)?;
            if order == Order::Forward && &chunk_start[..] >= end {
                break;
            }
            // Most ranges of the first chunk may lie outside of the slice.
            if ranges.within(slice).nth(LEAST - 1).is_some() && ranges.heap_bytes() > bytes {
                is_whole = false;
                break;
            }
            add_chunk(&chunk, &mut ranges)?;
            if order == Order::Reverse && &chunk_start[..] <= start {
                break;
            }
        }
        let found = FirstRanges::of(&ranges, slice, order, bytes);
        if is_whole || found.end.is_some() {
            return Ok(found);
        }
        let found = FirstRanges::of(&ranges, slice, order, 0);
        assert!(found.end.is_some(), "range tombstones were left unread");
        Ok(found)
    }

    fn find(&mut self, position: &[u8]) -> Result<(), StorageError> {
        let (start, chunk) = chunk_at(&self.reader, &self.prefix, position)?
            .unwrap_or_else(|| (PARTITION_START.to_vec(), RangeTombstones::new()));
        let (_, last) = self.prefix.chunks();
        let behind = self.prefix.chunks_behind(position);
        let mut after = self.reader.scan(behind, last, Direction::Forward)?;
        let end = match after.next()? {
            Some((key, _)) => start_of(&self.prefix, &key)?,
            None => PARTITION_END.to_vec(),
        };
        self.chunk = chunk;
        self.known = start..end;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use backend::{Factory as _, KeepAll, OpenOptions};
    use backend_memory::{MemoryDisk, MemoryFactory};
    use cql_types::{PartitionKey, Seconds, Space, Token, WriteTime};

    use super::*;

    #[test]
    fn the_first_ranges_of_a_slice_do_not_depend_on_where_chunks_end() {
        const RANGES: u8 = 30;
        let all = RangeTombstones::from_iter((0..RANGES).map(|at| RangeTombstone {
            start: ClusteringKey::new(&[at, 2]),
            end: ClusteringKey::new(&[at, 3]),
            deletion: Deletion {
                timestamp: WriteTime(1),
                deleted_at: Seconds(1),
            },
        }));
        let factory = MemoryFactory::new(MemoryDisk::new());
        let engine = factory
            .open(&OpenOptions::new("/engine"), Arc::new(KeepAll))
            .unwrap();
        let key = PartitionKey::from_components(&[&[0, 0, 0, 1]]).unwrap();
        let prefix = PartitionPrefix::new(Space(1025), Token(0), &key);
        let (chunks, mut ingest) = (all.to_chunks(60), engine.ingest().unwrap());
        assert!((3..=10).contains(&chunks.len()), "{} chunks", chunks.len());
        for (start, chunk) in chunks {
            ingest.put(&prefix.chunk(&start), &chunk).unwrap();
        }
        ingest.finish().unwrap();
        let stored = StoredRanges::new(Reader::new(&*engine), prefix);
        for (from, to) in (1..=RANGES).flat_map(|to| (0..to).map(move |from| (from, to))) {
            let slice = Slice {
                start: ClusteringKey::new(&[from, 1]),
                end: ClusteringKey::new(&[to, 1]),
            };
            for order in [Order::Forward, Order::Reverse] {
                for bytes in [0, usize::MAX] {
                    assert_eq!(
                        stored.first(&slice, order, bytes).unwrap(),
                        FirstRanges::of(&all, &slice, order, bytes),
                        "{from}..{to}, {order:?}, {bytes} bytes"
                    );
                }
            }
        }
    }
}
