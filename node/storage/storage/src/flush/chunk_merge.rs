//! Adds range tombstones to the stored chunks of a partition, and removes some. It reads and writes only the chunks that
//! those touch and their neighbours, and holds a few at a time.
//!
//! ```text
//! stored    [ a b c ] [ d e f ] [ g h i ] [ j k l ]
//! added                    x
//! written             [ d e ] [ x f ]
//! ```
//!
//! Reads rely on chunks that do not overlap, and repair on equal neighbours being joined. So a stretch of chunks is taken
//! apart until nothing in it reaches the next one. As in a B-tree, a full chunk is split in the middle and one that is
//! less than half full takes its successor in, so that only the last chunk of a partition stays small.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use backend::{Direction, Entry};
use cql_mutation::{ClusteringKey, RangeTombstoneRef, RangeTombstones, Slice};
use cql_types::Seconds;

use super::WorkBudget;
use super::range_cursor::RangeCursor;
use super::sink::Sink;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::KeyScan;
use crate::layout::range_tombstones::{add_chunk, decode_chunk, owned, start_of};
use crate::layout::value::CHUNK_BYTES;

/// A smaller chunk takes its successor in.
const CHUNK_BYTES_MIN: usize = CHUNK_BYTES / 2;

/// With more bytes of merged ranges, the first ones are written.
const PENDING_BYTES_MAX: usize = 4 * CHUNK_BYTES;

/// Chunks that wait in memory for their deletion. Further ones are read again when it is their turn.
const REPLACED_MAX: usize = 16;

/// A change of the range tombstones of one partition, on its way into a [`Sink`].
pub(crate) struct ChunkMerge {
    prefix: PartitionPrefix,
    added: RangeCursor,
    removed: RangeCursor,
    /// Whether a stretch is being taken apart.
    is_open: bool,
    /// The first stored chunk that is neither taken apart nor passed.
    next: Option<Chunk>,
    /// The stored chunks behind it.
    unread: ChunkScan,
    /// The merged ranges of the stretch that are in no new chunk yet.
    pending: RangeTombstones,
    /// About their bytes in a chunk.
    pending_bytes: usize,
    replaced: Replaced,
    /// The keys and values of new chunks that are not written yet.
    output: VecDeque<(Vec<u8>, Vec<u8>)>,
    /// When the first of the merged ranges was deleted.
    pub(super) earliest: Option<Seconds>,
}

/// A stored chunk.
struct Chunk {
    entry: Entry,
    start: Vec<u8>,
    ranges: Result<RangeTombstones, StorageError>,
}

impl ChunkMerge {
    /// A stored range goes if `removed` covers all of it with deletions that are not smaller. Without `has_chunks`, nothing
    /// is read.
    pub(crate) fn new(
        prefix: &PartitionPrefix,
        has_chunks: bool,
        added: Arc<RangeTombstones>,
        removed: RangeTombstones,
    ) -> Self {
        let (first, end) = prefix.chunks();
        let end = if has_chunks { end } else { Vec::new() };
        Self {
            prefix: prefix.clone(),
            added: RangeCursor::new(added),
            removed: RangeCursor::new(Arc::new(removed)),
            is_open: false,
            next: None,
            unread: ChunkScan::new(first..end),
            pending: RangeTombstones::new(),
            pending_bytes: 0,
            replaced: Replaced::default(),
            output: VecDeque::new(),
            earliest: None,
        }
    }

    /// Goes on until the budget is spent. Returns whether all is written.
    pub(crate) fn step(
        &mut self,
        sink: &mut Sink,
        budget: &mut WorkBudget,
    ) -> Result<bool, StorageError> {
        while !budget.is_spent() {
            let has_replaced = !self.replaced.chunks.is_empty();
            let bytes = if !self.output.is_empty() || has_replaced && !self.is_open {
                self.write(sink)?
            } else if self.is_open {
                self.advance(sink)?
            } else if let Some(change) = self.next_change().map(ClusteringKey::new) {
                self.open(&change, sink)?
            } else {
                return Ok(true);
            };
            budget.spend(bytes);
        }
        Ok(false)
    }

    /// Where the next added or removed range begins.
    fn next_change(&self) -> Option<&[u8]> {
        let ranges = self.added.peek().into_iter().chain(self.removed.peek());
        ranges.map(|range| range.start).min()
    }

    /// Begins a stretch with the last chunk that starts before a change, since that one may reach it.
    fn open(&mut self, change: &[u8], sink: &mut Sink) -> Result<usize, StorageError> {
        self.is_open = true;
        let ranges = self
            .next
            .as_ref()
            .and_then(|next| next.ranges.as_ref().ok());
        let last = ranges.and_then(|ranges| ranges.iter().next_back());
        if last.is_none_or(|last| last.end < change) {
            let Range { start, end } = self.unread.keys.clone();
            let key = self.prefix.chunk(change);
            let skipped = start..key.clone().min(end.clone());
            match ChunkScan::new(skipped).read(Direction::Reverse, sink)? {
                Some(entry) => {
                    self.unread = ChunkScan::new(behind(&entry.0)..end);
                    self.next = Some(self.chunk(entry)?);
                }
                // No chunk begins between that one and the change.
                None if self.next.is_some() => {}
                None => {
                    self.unread = ChunkScan::new(key..end);
                    return self.read_next(sink).map(|()| 0);
                }
            }
        }
        self.take_next(sink)
    }

    /// Takes in the next change or the next chunk, or ends the stretch.
    fn advance(&mut self, sink: &mut Sink) -> Result<usize, StorageError> {
        let next = self.next.as_ref();
        let comes_first = |start: &[u8]| next.is_none_or(|next| start < &next.start[..]);
        let mut bytes = 0;
        if let Some(range) = self.added.peek().filter(|one| comes_first(one.start)) {
            bytes = stored_bytes(range);
            self.pending.add(owned(range));
            self.pending_bytes += bytes;
            self.added.advance();
        } else if self
            .removed
            .peek()
            .is_some_and(|one| comes_first(one.start))
        {
            self.removed.advance();
        } else if next.is_some_and(|next| self.needs(next)) {
            bytes = self.take_next(sink)?;
        } else {
            self.close()?;
        }
        if self.pending_bytes > PENDING_BYTES_MAX {
            self.spill();
        }
        Ok(bytes)
    }

    /// Whether the stretch must include a chunk, once all changes that begin before it are taken in.
    fn needs(&self, next: &Chunk) -> bool {
        let start = &next.start[..];
        let first = next.ranges.as_ref().ok().and_then(|all| all.iter().next());
        let last = self.pending.iter().next_back();
        self.next_change() == Some(start)
            || self.removed.passed() > start
            || last.is_some_and(|last| {
                last.end > start
                    || last.end == start && first.is_some_and(|it| it.deletion == last.deletion)
                    || total_bytes(&self.pending) < CHUNK_BYTES_MIN
            })
    }

    fn take_next(&mut self, sink: &mut Sink) -> Result<usize, StorageError> {
        let Some(Chunk { entry, ranges, .. }) = self.next.take() else {
            unreachable!("a stretch took a chunk that it had not read");
        };
        match ranges {
            Ok(mut ranges) => {
                if !self.removed.ranges.is_empty() {
                    ranges.retain(|range| !covers(&self.removed.ranges, range));
                }
                self.pending.merge(ranges);
                self.pending_bytes = total_bytes(&self.pending);
            }
            Err(error) => sink.damaged(&entry.0, Some(&entry.1), &error),
        }
        let bytes = entry.1.len();
        self.replaced.push(entry);
        self.read_next(sink).map(|()| bytes)
    }

    fn read_next(&mut self, sink: &mut Sink) -> Result<(), StorageError> {
        let entry = self.unread.next(sink)?;
        self.next = entry.map(|entry| self.chunk(entry)).transpose()?;
        Ok(())
    }

    fn chunk(&self, entry: Entry) -> Result<Chunk, StorageError> {
        let start = start_of(&self.prefix, &entry.0)?;
        Ok(Chunk {
            ranges: decode_chunk(&start, &entry.1),
            start,
            entry,
        })
    }

    /// Cuts off the full chunks that nothing can change any more. Two stay, for [`Self::close`] to even out.
    fn spill(&mut self) {
        let next = self.next.as_ref().map(|next| &next.start[..]);
        let unmerged = next.into_iter().chain(self.next_change()).min();
        let mut chunks = self.pending.to_chunks(CHUNK_BYTES);
        chunks.pop();
        chunks.retain(|(start, _)| unmerged.is_none_or(|unmerged| &start[..] < unmerged));
        if let Some((rest, _)) = chunks.pop() {
            self.emit(chunks);
            self.pending.retain(|range| range.start >= &rest[..]);
        }
        self.pending_bytes = total_bytes(&self.pending);
    }

    fn close(&mut self) -> Result<(), StorageError> {
        let mut chunks = self.pending.to_chunks(CHUNK_BYTES);
        // At the end of a partition the small chunk stays, so that ranges that come in ascending order fill their chunks.
        if self.next.is_some()
            && let [.., (_, full), (_, small)] = &chunks[..]
            && small.len() < CHUNK_BYTES_MIN
        {
            let mut both = RangeTombstones::new();
            add_chunk(full, &mut both)?;
            add_chunk(small, &mut both)?;
            chunks.truncate(chunks.len() - 2);
            for half in halves(both) {
                chunks.extend(half.to_chunks(CHUNK_BYTES));
            }
        }
        self.emit(chunks);
        (self.pending, self.pending_bytes, self.is_open) = (RangeTombstones::new(), 0, false);
        Ok(())
    }

    fn emit(&mut self, chunks: Vec<(Vec<u8>, Vec<u8>)>) {
        let seconds = self.pending.iter().map(|range| range.deletion.deleted_at);
        self.earliest = seconds.chain(self.earliest).min();
        for (start, value) in chunks {
            self.output.push_back((self.prefix.chunk(&start), value));
        }
    }

    /// Writes the first key among the new chunks and those that they replace.
    fn write(&mut self, sink: &mut Sink) -> Result<usize, StorageError> {
        let first = self.output.front().map(|(key, _)| &key[..]);
        let older = self.replaced.pop_up_to(first, sink)?;
        let is_first = |key: &[u8]| older.as_ref().is_none_or(|older| older.0[..] == *key);
        let newer = self.output.pop_front_if(|(key, _)| is_first(key));
        let older = older.as_ref().map(|(key, value)| (&key[..], &value[..]));
        let newer = newer.as_ref().map(|(key, value)| (&key[..], &value[..]));
        let Some((key, value)) = newer.or(older) else {
            unreachable!("a merge of chunks had nothing to write");
        };
        sink.replace(key, older.unzip().1, newer.unzip().1)?;
        Ok(value.len())
    }
}

/// The chunks that were taken apart, and are neither overwritten nor deleted yet. There may be very many: the chunk of a
/// wide range comes before all that it covers, and is known only behind them.
#[derive(Default)]
struct Replaced {
    /// The first ones. It is empty only if there are none.
    chunks: VecDeque<Entry>,
    /// The keys of the others.
    more: Option<Range<Vec<u8>>>,
}

impl Replaced {
    fn push(&mut self, entry: Entry) {
        match &mut self.more {
            Some(more) => more.end = behind(&entry.0),
            None if self.chunks.len() < REPLACED_MAX => self.chunks.push_back(entry),
            None => self.more = Some(entry.0.to_vec()..behind(&entry.0)),
        }
    }

    /// Takes the first one, unless it lies behind `key`.
    fn pop_up_to(
        &mut self,
        key: Option<&[u8]>,
        sink: &mut Sink,
    ) -> Result<Option<Entry>, StorageError> {
        let first = self
            .chunks
            .pop_front_if(|(first, _)| key.is_none_or(|key| first[..] <= *key));
        if let Some(more) = self.more.take_if(|_| self.chunks.is_empty()) {
            let mut scan = ChunkScan::new(more);
            while self.chunks.len() < REPLACED_MAX
                && let Some(entry) = scan.next(sink)?
            {
                self.chunks.push_back(entry);
            }
            self.more = Some(scan.keys).filter(|keys| !keys.is_empty());
        }
        Ok(first)
    }
}

/// A scan that begins when it is first read, and ends at damage.
struct ChunkScan {
    /// What is left of it.
    keys: Range<Vec<u8>>,
    scan: Option<KeyScan>,
}

impl ChunkScan {
    const fn new(keys: Range<Vec<u8>>) -> Self {
        Self { keys, scan: None }
    }

    fn next(&mut self, sink: &mut Sink) -> Result<Option<Entry>, StorageError> {
        let entry = self.read(Direction::Forward, sink)?;
        self.keys.start = match &entry {
            Some((key, _)) => behind(key),
            None => self.keys.end.clone(),
        };
        Ok(entry)
    }

    fn read(
        &mut self,
        direction: Direction,
        sink: &mut Sink,
    ) -> Result<Option<Entry>, StorageError> {
        if self.keys.is_empty() {
            return Ok(None);
        }
        let Range { start, end } = &self.keys;
        let read = match &mut self.scan {
            Some(scan) => scan.next(),
            none => {
                let scan = sink.reader.scan(start.clone(), end.clone(), direction);
                scan.and_then(|scan| none.insert(scan).next())
            }
        };
        match read {
            Err(error) if error.is_damage() => {
                sink.damaged(start, None, &error);
                Ok(None)
            }
            read => read,
        }
    }
}

/// The first key after this one.
fn behind(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// About what a range takes in a chunk: two lengths, the write time and the second come to its bounds.
const fn stored_bytes(range: RangeTombstoneRef<'_>) -> usize {
    range.start.len() + range.end.len() + 11
}

fn total_bytes(ranges: &RangeTombstones) -> usize {
    ranges.iter().map(stored_bytes).sum()
}

/// Divides ranges where the bytes of both sides are closest.
fn halves(ranges: RangeTombstones) -> [RangeTombstones; 2] {
    let total = total_bytes(&ranges);
    [(ranges.clone(), true), (ranges, false)].map(|(mut half, is_first)| {
        let mut before = 0;
        half.retain(|range| {
            let bytes = stored_bytes(range);
            before += bytes;
            (2 * before - bytes <= total) == is_first
        });
        half
    })
}

/// Whether every position of a range has a deletion in `ranges` that is not smaller.
fn covers(ranges: &RangeTombstones, range: RangeTombstoneRef<'_>) -> bool {
    let slice = Slice {
        start: range.start.into(),
        end: range.end.into(),
    };
    let end = ranges.within(&slice).try_fold(range.start, |at, one| {
        (one.start == at && one.deletion >= range.deletion).then_some(one.end)
    });
    end == Some(range.end)
}
