//! A position in the entries of the engine.
//!
//! Entries are copied in batches: owning one costs an allocation and two reference counts, which is more than most rows' bytes.

use std::ops::{ControlFlow, Range};

use backend::Direction;
use bytes::Bytes;

use crate::error::StorageError;
use crate::layout::long_keys::{KeyScan, Reader};

/// Entries that a seek steps over before it reopens the scan.
const STEPS_MAX: usize = 16;

/// Each batch has twice the entries of the one before, so that a short read does little in vain.
const BATCH_ENTRIES: Range<usize> = 4..32;

/// A batch ends with the entry that reaches this.
const BATCH_BYTES: usize = 4 << 10;

/// A scan with one entry of look-ahead, that can go forward to a key.
pub(super) struct Cursor {
    reader: Reader,
    entries: Entries,
    direction: Direction,
    batch: Batch,
    /// What follows the batch, if that is not an entry. An error counts only once the read comes to it.
    end: Option<Result<(), StorageError>>,
}

/// Where a cursor gets its entries.
enum Entries {
    Range {
        scan: KeyScan,
        start: Vec<u8>,
        end: Vec<u8>,
    },
    /// Lookups, which filters spare most runs of the engine; the next key is the last.
    Keys(Vec<Bytes>),
}

/// Entries that were read ahead.
#[derive(Default)]
struct Batch {
    /// Key, value, key, value.
    bytes: Vec<u8>,
    /// Where each key begins, ends, and where its value ends.
    bounds: Vec<[usize; 3]>,
    at: usize,
}

impl Batch {
    fn clear(&mut self) {
        self.bytes.clear();
        self.bounds.clear();
        self.at = 0;
    }

    #[inline]
    fn push(&mut self, key: &[u8], value: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.bounds
            .push([start, start + key.len(), self.bytes.len()]);
    }
}

impl Cursor {
    pub(super) fn open(
        reader: &Reader,
        start: Vec<u8>,
        end: Vec<u8>,
        direction: Direction,
    ) -> Result<Self, StorageError> {
        let scan = reader.scan(start.clone(), end.clone(), direction)?;
        let batch = Batch {
            bytes: Vec::with_capacity(BATCH_BYTES / 2),
            bounds: Vec::with_capacity(BATCH_ENTRIES.end),
            at: 0,
        };
        Self::new(
            reader,
            Entries::Range { scan, start, end },
            direction,
            batch,
        )
    }

    /// Over the entries with these keys, from the last to the first.
    pub(super) fn of_keys(
        reader: &Reader,
        keys: Vec<Bytes>,
        direction: Direction,
    ) -> Result<Self, StorageError> {
        Self::new(reader, Entries::Keys(keys), direction, Batch::default())
    }

    fn new(
        reader: &Reader,
        entries: Entries,
        direction: Direction,
        batch: Batch,
    ) -> Result<Self, StorageError> {
        let mut cursor = Self {
            reader: reader.clone(),
            entries,
            direction,
            batch,
            end: None,
        };
        cursor.next_batch()?;
        Ok(cursor)
    }

    pub(super) const fn reader(&self) -> &Reader {
        &self.reader
    }

    /// Key and value.
    #[inline]
    pub(super) fn current(&self) -> Option<(&[u8], &[u8])> {
        let Batch { bytes, bounds, at } = &self.batch;
        let [start, middle, end] = *bounds.get(*at)?;
        Some((bytes.get(start..middle)?, bytes.get(middle..end)?))
    }

    #[inline]
    pub(super) fn advance(&mut self) -> Result<(), StorageError> {
        self.batch.at += 1;
        if self.batch.at < self.batch.bounds.len() {
            return Ok(());
        }
        self.next_batch()
    }

    /// Passes entries while `take` accepts them. Those beyond the batch are lent straight from the engine.
    #[inline]
    pub(super) fn take_while(
        &mut self,
        mut take: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StorageError> {
        while let Some((key, value)) = self.current() {
            if !take(key, value) {
                return Ok(());
            }
            let batch = &mut self.batch;
            if batch.at + 1 == batch.bounds.len()
                && let (Entries::Range { scan, .. }, None) = (&mut self.entries, &self.end)
            {
                batch.clear();
                let has_more = scan.visit(|key, value| {
                    if take(key, value) {
                        return ControlFlow::Continue(());
                    }
                    batch.push(key, value);
                    ControlFlow::Break(())
                });
                if !matches!(has_more, Ok(true)) {
                    self.end = Some(Ok(()));
                }
                return has_more.map(drop);
            }
            self.advance()?;
        }
        Ok(())
    }

    #[inline(never)]
    fn next_batch(&mut self) -> Result<(), StorageError> {
        let batch = &mut self.batch;
        let wanted = (2 * batch.bounds.len()).clamp(BATCH_ENTRIES.start, BATCH_ENTRIES.end);
        batch.clear();
        match &mut self.entries {
            Entries::Range { .. } if self.end.is_some() => {}
            Entries::Range { scan, .. } => {
                let has_more = scan.visit(|key, value| {
                    batch.push(key, value);
                    if batch.bounds.len() < wanted && batch.bytes.len() < BATCH_BYTES {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(())
                    }
                });
                if !matches!(has_more, Ok(true)) {
                    self.end = Some(has_more.map(drop));
                }
            }
            Entries::Keys(keys) => {
                while batch.bounds.is_empty()
                    && let Some(key) = keys.pop()
                {
                    if let Some(value) = self.reader.get(&key)? {
                        batch.push(&key, &value);
                    }
                }
            }
        }
        match &mut self.end {
            Some(end) if batch.bounds.is_empty() => std::mem::replace(end, Ok(())),
            Some(_) | None => Ok(()),
        }
    }

    /// Goes to the first entry at or behind `key` in the direction of the scan: in reverse, before it.
    pub(super) fn seek(&mut self, key: &[u8]) -> Result<(), StorageError> {
        let direction = self.direction;
        let is_reached = |found: &[u8]| match direction {
            Direction::Forward => found >= key,
            Direction::Reverse => found < key,
        };
        for step in 0..=STEPS_MAX {
            if self.current().is_none_or(|(found, _)| is_reached(found)) {
                return Ok(());
            }
            if step < STEPS_MAX {
                self.advance()?;
            }
        }
        match &mut self.entries {
            Entries::Range { scan, start, end } => {
                match direction {
                    Direction::Forward => *start = key.to_vec(),
                    Direction::Reverse => *end = key.to_vec(),
                }
                *scan = self.reader.scan(start.clone(), end.clone(), direction)?;
            }
            Entries::Keys(keys) => keys.retain(|found| is_reached(found)),
        }
        self.batch.clear();
        self.end = None;
        self.next_batch()
    }
}
