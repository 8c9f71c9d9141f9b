//! The entries that have changed since a repair mark, as a [`RepairChunk`] of their digests.
//!
//! An entry may be only an operand, a part of a large row or a chunk of range tombstones, so it is
//! never sent. A replica that has the same entry has its data. Where entries differ, the replicas
//! compare the whole rows that they belong to.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use backend::{Changes, Direction, Visited};
use cql_mutation::{Purged, RowRef};
use node_env::MemoryBudget;
use node_env::spawn::MinimumShare;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::chunk::RepairChunk;
use super::scan::{Keep, RepairRead, cursor_at, normalize};
use crate::engine::panic_safe::catch_panic;
use crate::error::StorageError;
use crate::layout::key::{Kind, PartitionPrefix, STATIC_ROW, prefix_len};
use crate::layout::long_keys::{CUT_KEY_BYTES, Reader};
use crate::layout::range_scan::StoredPartition;
use crate::read::export::{ExportCursor, entry_key};
use crate::read::long_reads::in_turn;
use crate::scheduling::cpu_priority::YIELD_BYTES;
use crate::space::{SpaceRange, key_bounds};
use crate::spaces::rules::PurgeRules;

/// What a node had flushed since a repair mark, at one moment. It keeps those files on disk.
#[derive(Clone)]
pub struct RepairChanges {
    pub(super) entries: Arc<dyn Changes>,
    pub(super) spaces: Arc<PurgeRules>,
    pub(super) memory: MemoryBudget,
}

pub(super) fn keys_of(ranges: &[SpaceRange]) -> Vec<Range<Vec<u8>>> {
    let bounds = ranges.iter().copied().map(key_bounds);
    bounds.map(|(start, end)| start..end).collect()
}

impl RepairChanges {
    /// As [`RepairSnapshot::restricted_to`](super::RepairSnapshot::restricted_to).
    #[must_use]
    pub fn restricted_to(self, ranges: &[SpaceRange]) -> Self {
        let restricted = catch_panic(|| Ok(self.entries.restricted_to(&keys_of(ranges))));
        Self {
            entries: restricted.ok().flatten().unwrap_or(self.entries),
            spaces: self.spaces,
            memory: self.memory,
        }
    }

    /// Whether a range has so few changes that reading them costs less than reading all. Blocks.
    #[must_use]
    pub fn is_worth_reading(&self, range: SpaceRange) -> bool {
        let (start, end) = key_bounds(range);
        catch_panic(|| Ok(self.entries.is_worth_reading(&start, &end))).unwrap_or(false)
    }

    /// Reads the next chunk of the changes of a range. Blocks.
    ///
    /// # Errors
    /// The engine's.
    pub fn read_chunk(&self, read: &RepairRead) -> Result<RepairChunk, StorageError> {
        in_turn(&self.memory, || self.digest_chunk(read, Keep::Fragments))
    }

    /// With [`Keep::WriteTime`], it has digests only of the entries whose write times take a read of their rows.
    pub(super) fn digest_chunk(
        &self,
        read: &RepairRead,
        keep: Keep,
    ) -> Result<RepairChunk, StorageError> {
        let (space, rules) = (read.range.space, self.spaces.rules());
        let (range_start, end) = key_bounds(read.range);
        let start = entry_key(space, &read.from).max(range_start);
        let digest = |value: &[u8]| xxh3_64_with_seed(value, read.seed).to_le_bytes();
        let mut chunk = RepairChunk::new(read.table, space, read.seed);
        let (mut read_bytes, mut spent, mut share) = (0, 0, MinimumShare::default());
        let mut add = |key: &[u8], visited: Visited<'_>| {
            if spent >= read.bytes.max(1) {
                chunk.next = Some(cursor_at(key, &[]));
                return ControlFlow::Break(());
            }
            let (bytes, found) = match visited {
                Visited::Skipped { bytes } => (bytes, None),
                Visited::Changed(value) if keep == Keep::WriteTime && is_small_row(key, value) => {
                    chunk.newest = chunk.newest.max(RowRef::trusted(value).max_timestamp());
                    (value.len(), None)
                }
                // Each replica compacts at its own times, which must not look like a difference.
                Visited::Changed(value) if is_small_row(key, value) => {
                    let (row, dropped) = (RowRef::trusted(value), rules.dropped_columns(space));
                    let found = match normalize(row, dropped, &read.policy) {
                        Purged::Nothing => None,
                        Purged::Changed(rest) => Some(digest(rest.as_bytes())),
                        Purged::Unchanged => Some(digest(value)),
                    };
                    (value.len(), found)
                }
                Visited::Changed(value) => (value.len(), Some(digest(value))),
            };
            if let Some(found) = found {
                chunk.push(key, &[], &found, 0);
            }
            read_bytes += key.len() + bytes;
            let before = spent;
            spent += key.len() + bytes + RepairChunk::FRAGMENT_BYTES;
            if before / YIELD_BYTES != spent / YIELD_BYTES {
                share.yield_cpu();
            }
            ControlFlow::Continue(())
        };
        catch_panic(|| self.entries.visit(&start, &end, &mut add))?;
        chunk.digested_bytes = Some(read_bytes);
        Ok(chunk)
    }
}

fn is_small_row(key: &[u8], value: &[u8]) -> bool {
    let kind = prefix_len(key).and_then(|at| key.get(at)).copied();
    key.len() < CUT_KEY_BYTES && kind == Some(Kind::Row.byte()) && !RowRef::trusted(value).is_head()
}

/// For the entries of a chunk that have some hashes, the rows that they belong to, in the form that
/// [`read_rows`](super::scan::read_rows) takes.
pub(super) fn rows_of(
    reader: &Reader,
    chunk: &RepairChunk,
    hashes: &BTreeSet<u64>,
) -> Result<Vec<(u64, ExportCursor)>, StorageError> {
    let mut rows = Vec::new();
    for (hash, key) in chunk.keys_of(hashes) {
        // All of its token stands in for a row that cannot be told.
        let whole_token = || ExportCursor::before(cursor_at(key, &[]).token);
        // A list of long keys can hold several partitions.
        if key.len() >= CUT_KEY_BYTES {
            rows.push((hash, whole_token()));
            continue;
        }
        let partition = StoredPartition::of(key)?;
        let header = || cursor_at(&partition.prefix.header(), &[]);
        let row = match partition.split(key)? {
            (Kind::Row, _) => cursor_at(key, &[]),
            (Kind::Header | Kind::Chunk, _) => header(),
            (Kind::Part, place) if place.starts_with(STATIC_ROW) => header(),
            (Kind::Part, place) => {
                head_of(reader, &partition.prefix, place)?.unwrap_or_else(whole_token)
            }
        };
        rows.push((hash, row));
    }
    Ok(rows)
}

/// The head of the large row that has a part. Only the schema could tell where the clustering key ends
/// in `place`, but no such key begins another, so the head is the last row before it.
fn head_of(
    reader: &Reader,
    prefix: &PartitionPrefix,
    place: &[u8],
) -> Result<Option<ExportCursor>, StorageError> {
    let (start, end) = (prefix.rows().0, prefix.row_position(place));
    let before = reader.scan(start, end, Direction::Reverse)?.next()?;
    Ok(before.and_then(|(key, _)| {
        let (_, clustering) = prefix.split(&key)?;
        place.starts_with(clustering).then(|| cursor_at(&key, &[]))
    }))
}
