//! Finds the stretch of purgeable tombstones around a row at which a read has passed many.
//!
//! Reads go by the age of a tombstone alone. This applies the rules of compactions to what is stored, so a merge of the
//! stretch frees what it has found, and none is suggested that would free little.

use std::ops::{ControlFlow, Range};

use backend::Direction;
use cql_mutation::{PurgePolicy, Purged, RowRef, purge};
use cql_types::{Seconds, Space, Token, WriteTime};

use crate::error::StorageError;
use crate::layout::key::{Kind, SpaceToken, first_key, parse_front, parse_space_token, prefix_len};
use crate::layout::long_keys::{CUT_KEY_BYTES, Reader};
use crate::spaces::watermark::SpaceWatermark;

/// A row costs a read as much as so many bytes, besides its own.
const ROW_BYTES: u64 = 64;

/// A stretch keeps at most so many bytes for each that it frees.
const KEPT_PER_FREED: i64 = 4;

/// It ends where the rows that follow would keep this much too many.
const GAP_BYTES: i64 = 64 << 10;

/// It reaches at most so far in either direction. The next read finds the rest.
const BYTES_MAX: u64 = 64 << 20;

/// Less is not worth the install of a merge.
const FREED_BYTES_MIN: u64 = 8 << 10;

/// With fewer rows of tombstones stored here, the read has found its garbage in a memtable.
const STORED_ROWS_MIN: u64 = 64;

/// What a compaction of a space may purge now.
pub(crate) struct PurgeLimits {
    /// Its floor is the least of any partition.
    pub(crate) policy: PurgePolicy,
    pub(crate) watermark: SpaceWatermark,
}

#[derive(Debug, Default)]
pub(crate) struct Stretch {
    keys: Option<Range<Vec<u8>>>,
    freed_bytes: u64,
    /// The rows that were seen with tombstones, purgeable or not.
    rows_with_tombstones: u64,
    /// Whether the purge watermark keeps some of them.
    is_pinned: bool,
}

impl Stretch {
    /// Looks in both directions from a key.
    pub(crate) fn around(
        reader: &Reader,
        space: Space,
        key: &[u8],
        limits: &PurgeLimits,
    ) -> Result<Self, StorageError> {
        let [first, end] =
            [SpaceToken::new(space, Token::MIN), SpaceToken::after(space)].map(first_key);
        let mut stretch = Self::default();
        stretch.extend(reader, key.to_vec()..end, Direction::Forward, limits)?;
        stretch.extend(reader, first..key.to_vec(), Direction::Reverse, limits)?;
        Ok(stretch)
    }

    /// The keys whose merge is worth its cost, if there are any.
    pub(crate) fn worthwhile(&self) -> Option<&Range<Vec<u8>>> {
        self.keys
            .as_ref()
            .filter(|_| self.freed_bytes >= FREED_BYTES_MIN)
    }

    /// Whether the garbage that the read has passed cannot go before memtables are flushed.
    pub(crate) const fn needs_flush(&self) -> bool {
        self.is_pinned || self.rows_with_tombstones < STORED_ROWS_MIN
    }

    fn extend(
        &mut self,
        reader: &Reader,
        keys: Range<Vec<u8>>,
        direction: Direction,
        limits: &PurgeLimits,
    ) -> Result<(), StorageError> {
        let origin = match direction {
            Direction::Forward => keys.start.clone(),
            Direction::Reverse => keys.end.clone(),
        };
        let (mut balance, mut best, mut freed_bytes, mut read_bytes) = (0, 0, 0, 0);
        let (mut edge, mut best_freed_bytes) = (Vec::new(), 0);
        reader
            .scan(keys.start, keys.end, direction)?
            .visit(|key, value| {
                let bytes = ROW_BYTES + value.len() as u64;
                let kept = self.kept_bytes(key, value, limits).min(bytes);
                (freed_bytes, read_bytes) = (freed_bytes + bytes - kept, read_bytes + bytes);
                balance += KEPT_PER_FREED * (bytes - kept).cast_signed() - kept.cast_signed();
                if balance > best {
                    (best, best_freed_bytes) = (balance, freed_bytes);
                    key.clone_into(&mut edge);
                }
                if balance < best - GAP_BYTES || read_bytes > BYTES_MAX {
                    return ControlFlow::Break(());
                }
                ControlFlow::Continue(())
            })?;
        if best > 0 {
            self.freed_bytes += best_freed_bytes;
            let keys = self.keys.get_or_insert_with(|| origin.clone()..origin);
            match direction {
                Direction::Forward => keys.end = [edge.as_slice(), &[0]].concat(),
                Direction::Reverse => keys.start = edge,
            }
        }
        Ok(())
    }

    /// What a compaction would leave of an entry.
    fn kept_bytes(&mut self, key: &[u8], value: &[u8], limits: &PurgeLimits) -> u64 {
        let kind = prefix_len(key).and_then(|at| Kind::from_byte(*key.get(at)?));
        let whole = ROW_BYTES + value.len() as u64;
        if !matches!(kind, Some(Kind::Row | Kind::Part)) || key.len() >= CUT_KEY_BYTES {
            return whole;
        }
        let row = RowRef::trusted(value);
        let unpinned = PurgePolicy {
            floor: WriteTime::MAX,
            ..limits.policy
        };
        let of_any_age = PurgePolicy {
            gc_before: Seconds::MAX,
            ..unpinned
        };
        self.rows_with_tombstones += u64::from(of_any_age.newest_purged(row).is_some());
        let mut policy = unpinned;
        if let Some((newest, (_, token))) = unpinned.newest_purged(row).zip(parse_space_token(key))
        {
            policy.floor = limits.policy.floor.max(limits.watermark.at(token, newest));
            self.is_pinned |= newest >= policy.floor;
        }
        match purge(row, &policy) {
            Purged::Unchanged => whole,
            Purged::Changed(rest) => ROW_BYTES + rest.as_bytes().len() as u64,
            Purged::Nothing => 0,
        }
    }
}

/// Where the cells of a row begin: at its key, or at its first part if it is large.
pub(crate) fn cells_of(reader: &Reader, key: Vec<u8>) -> Result<Vec<u8>, StorageError> {
    let is_large = (reader.get(&key)?).is_some_and(|row| RowRef::trusted(&row).is_head());
    let parts = parse_front(&key)
        .filter(|_| is_large)
        .and_then(|(.., prefix)| {
            let (_, clustering) = prefix.split(&key)?;
            Some(prefix.parts_of(clustering).0)
        });
    Ok(parts.unwrap_or(key))
}
