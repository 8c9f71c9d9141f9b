//! Lets the offload threads read the rows of a slice and derive their postings, beside its flush worker.
//!
//! This serves the engines that take one ingest at a time.
//!
//! The tokens of the slice are divided into parts, which all read its snapshot. The worker goes
//! through them in order, takes each as far as it has got, and does the rest itself. So it needs no
//! other thread to end, and the slice is still one ingest, whose mark passes only rows that were read.
//! [Long blocks](long_blocks) are left to the worker, so that their copies do not grow with the number of threads.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use backend::{Direction, long_blocks};
use cql_schema::{Index, Table};
use cql_types::Token;
use node_env::BackgroundBudget;
use node_env::spawn::yield_cpu;
use parking_lot::{Mutex, MutexGuard};

use crate::error::StorageError;
use crate::flush::offload::OffloadThreads;
use crate::flush::{FlushContext, WorkBudget};
use crate::index::catalog::Indexes;
use crate::index::flush::PostingsBuffer;
use crate::index::layout::{IndexId, RowKey};
use crate::layout::key::parse_space_token;
use crate::layout::long_keys::{KeyScan, Reader};
use crate::space::SpaceRange;
use crate::spaces::rules::{SpaceRules, key_bounds};

/// With more parts than threads, a slow thread leaves less to the worker.
const PARTS_PER_THREAD: usize = 2;

/// Adds the postings of a stored entry, unless its token is dead.
pub(super) fn add_postings(
    postings: &mut PostingsBuffer,
    rules: &SpaceRules,
    (id, table, index): (IndexId, &Table, &Index),
    (key, value): (&[u8], &[u8]),
) {
    let is_alive =
        parse_space_token(key).is_some_and(|(space, token)| !rules.is_dead(space, token));
    if let Some(row) = RowKey::of_entry(table, key).filter(|_| is_alive) {
        postings.add(id, (table, index), &row, None, Some(value));
    }
}

/// Some tokens of a slice, and what an offload thread has made of them.
pub(super) struct Part {
    /// Those that have no postings yet.
    keys: Range<Vec<u8>>,
    /// It is behind the entries that have their postings.
    scan: Option<KeyScan>,
    pub(super) is_done: bool,
    pub(super) postings: PostingsBuffer,
    /// The entries that have their postings, and their bytes.
    pub(super) rows: usize,
    pub(super) bytes: usize,
    /// How long that took.
    pub(super) time: Duration,
}

impl Part {
    /// Takes the scan of its other entries.
    pub(super) fn take_scan(&mut self, reader: &Reader) -> Result<KeyScan, StorageError> {
        let Range { start, end } = &self.keys;
        match self.scan.take() {
            Some(scan) => Ok(scan),
            None => reader.scan(start.clone(), end.clone(), Direction::Forward),
        }
    }
}

/// What the slice of one index reads.
pub(super) struct Source {
    pub(super) id: IndexId,
    pub(super) indexes: Arc<Indexes>,
    pub(super) rules: Arc<SpaceRules>,
    pub(super) reader: Reader,
}

struct Shared {
    source: Source,
    background: BackgroundBudget,
    /// An offload thread stops in a part that has so many rows, bytes, or bytes of postings.
    limit: WorkBudget,
    postings_limit: usize,
    /// The worker leaves `None`. An offload thread holds the lock for one step.
    parts: Vec<Mutex<Option<Result<Part, StorageError>>>>,
    /// The first part that no offload thread has begun.
    next: AtomicUsize,
}

/// The parts of a slice behind the first, which is the worker's alone. Dropping them ends their jobs.
pub(super) struct Parts {
    shared: Arc<Shared>,
    taken: usize,
}

impl Parts {
    /// Divides the locked tokens, and returns the key at which the first part ends. The parts
    /// together gather about twice the `budget` of the slice at most, and twice its postings.
    pub(super) fn start(
        source: Source,
        locked: SpaceRange,
        budget: WorkBudget,
        threads: &OffloadThreads,
        context: &FlushContext,
    ) -> (Self, Vec<u8>) {
        let count = PARTS_PER_THREAD * (threads.count + 1);
        let (first, others) = divide(locked, count);
        let new_buffer = || PostingsBuffer::new(&context.catalogs.indexes, context.bugs);
        let parts = others.into_iter().map(|range| {
            let (start, end) = key_bounds(range);
            Mutex::new(Some(Ok(Part {
                keys: start..end,
                scan: None,
                is_done: false,
                postings: new_buffer(),
                rows: 0,
                bytes: 0,
                time: Duration::ZERO,
            })))
        });
        let shared = Arc::new(Shared {
            source,
            background: context.background.clone(),
            limit: WorkBudget {
                rows: (2 * budget.rows).div_ceil(count),
                bytes: (2 * budget.bytes).div_ceil(count),
            },
            postings_limit: (2 * new_buffer().half_bytes()).div_ceil(count),
            parts: parts.collect(),
            next: AtomicUsize::new(0),
        });
        let weak = Arc::downgrade(&shared);
        threads.start_jobs("index build", shared.parts.len(), move || read_parts(&weak));
        (Self { shared, taken: 0 }, key_bounds(first).1)
    }

    /// Takes the next part from whoever works on it; `None` after the last.
    pub(super) fn take_next(&mut self) -> Result<Option<Part>, StorageError> {
        let Some(part) = self.shared.parts.get(self.taken) else {
            return Ok(None);
        };
        self.taken += 1;
        let Some(part) = part.lock().take() else {
            unreachable!("a part of an index build was taken twice")
        };
        part.map(Some)
    }
}

/// The first of at most `count` equal ranges, and the others.
fn divide(mut range: SpaceRange, count: usize) -> (SpaceRange, Vec<SpaceRange>) {
    let span = range.last.0.abs_diff(range.first.0) / count as u64;
    let last_from = |first: Token| Token(first.0.saturating_add_unsigned(span));
    let (end, mut others) = (range.last, Vec::new());
    range.last = last_from(range.first);
    let mut last = range.last;
    while let Some(first) = last.next().filter(|first| *first <= end) {
        last = last_from(first).min(end);
        others.push(SpaceRange {
            first,
            last,
            ..range
        });
    }
    (range, others)
}

/// The job of an offload thread.
fn read_parts(shared: &Weak<Shared>) {
    let mut current = None;
    while let Some(shared) = shared.upgrade() {
        let at = *current.get_or_insert_with(|| shared.next.fetch_add(1, Ordering::Relaxed));
        let Some(mut slot) = shared.parts.get(at).map(Mutex::lock) else {
            return;
        };
        let has_more = match &mut *slot {
            Some(Ok(part)) => shared.step(part),
            Some(Err(_)) | None => Ok(false),
        };
        match has_more {
            Ok(true) => {}
            Ok(false) => current = None,
            Err(error) => (*slot, current) = (Some(Err(error)), None),
        }
        // The worker may wait for the lock.
        MutexGuard::unlock_fair(slot);
        yield_cpu();
    }
}

impl Shared {
    /// Returns whether an offload thread should go on with this part.
    fn step(&self, part: &mut Part) -> Result<bool, StorageError> {
        let watch = self.background.cpu_watch();
        let has_more = match long_blocks::refusing(|| self.read(part)) {
            // The scan has ended, and the worker opens another at the first key that is left.
            Err(error) if error.is_would_block() => false,
            read => read?,
        };
        if !has_more {
            part.postings.sort(yield_cpu);
        }
        part.time += watch.cpu_time();
        Ok(has_more)
    }

    /// Adds the postings of some entries, and returns whether the part has more that fit.
    fn read(&self, part: &mut Part) -> Result<bool, StorageError> {
        let Source { id, indexes, .. } = &self.source;
        let Some((table, index)) = indexes.definition(*id) else {
            unreachable!("a slice has no definition of its index")
        };
        let mut step = WorkBudget::STEP;
        let mut scan = part.take_scan(&self.source.reader)?;
        let has_room = |part: &Part| {
            part.rows < self.limit.rows
                && part.bytes < self.limit.bytes
                && part.postings.bytes() < self.postings_limit
        };
        while !step.is_spent() && has_room(part) {
            let Some((key, value)) = scan.next()? else {
                part.is_done = true;
                break;
            };
            step.spend(value.len());
            part.keys.start.clear();
            part.keys.start.extend_from_slice(&key);
            part.keys.start.push(0);
            part.rows += 1;
            part.bytes += value.len();
            add_postings(
                &mut part.postings,
                &self.source.rules,
                (*id, &**table, index),
                (&key[..], &value[..]),
            );
        }
        part.scan = (!part.is_done).then_some(scan);
        Ok(!part.is_done && has_room(part))
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Space;

    use super::*;

    #[test]
    fn parts_cover_their_range_once() {
        let ends = [i64::MIN, i64::MIN + 1, -3, 0, 60, i64::MAX - 1, i64::MAX];
        for (first, last) in ends.into_iter().flat_map(|a| ends.map(|b| (a, b))) {
            let range = SpaceRange {
                space: Space(1025),
                first: Token(first.min(last)),
                last: Token(first.max(last)),
            };
            for count in [4, 7, 64] {
                let (lowest, others) = divide(range, count);
                assert!(others.len() < count && lowest.first == range.first);
                let end = others.iter().fold(lowest.last, |end, part| {
                    assert!(end.next() == Some(part.first) && part.first <= part.last);
                    part.last
                });
                assert_eq!(end, range.last);
            }
        }
    }
}
