//! Gathers the statistics of one ingest or compaction, without a lock, and reports them at its end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cql_mutation::{PartitionHeader, RowRef};
use cql_types::{Seconds, Space};

use super::earliest::Earliest;
use super::histogram::{Bucket, ExpiryHistogram};
use super::large_data::detector::{Detector, EntryChange, Writer};
use super::row_summary::RowSummary;
use super::shared::Statistics;
use crate::layout::key::{Kind, SpaceToken, parse_space_token, prefix_len};

pub(crate) struct Observer {
    statistics: Arc<Statistics>,
    writer: Writer,
    /// Above the last level, the engine keeps the key of a row that a compaction removes.
    frees_keys: bool,
    detector: Option<Detector>,
    added: ExpiryHistogram,
    removed: ExpiryHistogram,
    /// The current second and what is left to remove in each space, if a deadline needs to know.
    erasure: Option<(Seconds, BTreeMap<Space, Earliest>)>,
}

impl Observer {
    pub(crate) fn of_ingest(statistics: &Arc<Statistics>) -> Self {
        Self::new(statistics, Writer::Ingest, true)
    }

    pub(crate) fn of_compaction(statistics: &Arc<Statistics>, is_last_level: bool) -> Self {
        Self::new(statistics, Writer::Compaction, is_last_level)
    }

    fn new(statistics: &Arc<Statistics>, writer: Writer, frees_keys: bool) -> Self {
        let notes_erasure = !statistics.supports_merge && {
            let reclaimer = statistics.reclaimer.lock();
            !reclaimer.erasure.pending.is_empty()
                && (writer == Writer::Ingest || reclaimer.is_major_running())
        };
        Self {
            erasure: notes_erasure.then(|| (statistics.clock.expiry_seconds(), BTreeMap::new())),
            statistics: Arc::clone(statistics),
            writer,
            frees_keys,
            detector: statistics.large_data.lock().detector(writer),
            added: ExpiryHistogram::default(),
            removed: ExpiryHistogram::default(),
        }
    }

    /// Keys ascend.
    pub(crate) fn observe_entry(&mut self, key: &[u8], older: Option<&[u8]>, newer: Option<&[u8]>) {
        if let Some(change) = parse(key, None, older, newer) {
            self.observe(change);
        }
    }

    /// As [`Self::observe_entry`] without an older value, for a key whose [`prefix_len`] is known.
    pub(crate) fn observe_with_prefix(
        &mut self,
        key: &[u8],
        prefix_len: usize,
        value: Option<&[u8]>,
    ) {
        if let Some(change) = parse(key, Some(prefix_len), None, value) {
            self.observe(change);
        }
    }

    #[inline]
    fn observe(&mut self, change: EntryChange<'_>) {
        let (older, newer) = (change.older, change.newer);
        let space = change.partition.space();
        if let Some(detector) = &mut self.detector
            && space == space.primary()
        {
            detector.observe(change);
        }
        let is_ingest = self.writer == Writer::Ingest;
        if let Some((now, spaces)) = &mut self.erasure {
            let earliest = spaces.entry(space.primary()).or_insert(Earliest::NONE);
            if let Some(row) = newer.and_then(|value| row_of(change.kind, value)) {
                earliest.add(Earliest::of_row(row, &RowSummary::of(row), *now));
            }
            // The version that an ingest replaces stays in an older file.
            if is_ingest && older.is_some() {
                earliest.add(Earliest::expiring_at(*now));
            }
        }
        let is_same = !is_ingest && older.map(<[u8]>::len) == newer.map(<[u8]>::len);
        if is_same || self.statistics.supports_merge {
            return;
        }
        let counts_tombstones = is_ingest || newer.is_none() && self.frees_keys;
        for (histogram, value) in [(&mut self.added, newer), (&mut self.removed, older)] {
            let row = value.and_then(|value| row_of(change.kind, value));
            let Some(row) = row else { continue };
            Bucket::of_row(row, change.key_bytes, |mut bucket| {
                if !counts_tombstones {
                    bucket.tombstone_bytes = 0;
                }
                histogram.add_bucket(space, bucket);
            });
        }
    }

    /// After an ingest is installed, or a compaction has seen its last entry.
    pub(crate) fn submit(&mut self) {
        if let Some(detector) = self.detector.take() {
            self.statistics
                .large_data
                .lock()
                .add_candidates(detector, self.statistics.supports_merge);
        }
        let (added, mut removed) = (
            std::mem::take(&mut self.added),
            std::mem::take(&mut self.removed),
        );
        if let Some((_, spaces)) = self.erasure.take() {
            let reclaimer = &mut *self.statistics.reclaimer.lock();
            for (space, earliest) in spaces {
                reclaimer.is_unsaved |= reclaimer.erasure.add(space, earliest);
            }
        }
        match self.writer {
            Writer::Ingest => self.statistics.reclaimer.lock().ingested(&added, &removed),
            Writer::Compaction => {
                removed.subtract_all(&added);
                self.statistics.reclaimer.lock().filtered(&removed);
            }
        }
        if self.statistics.supports_merge && self.writer == Writer::Ingest {
            self.statistics
                .has_new_sstables
                .store(true, Ordering::Release);
        }
        self.statistics.wake_worker();
    }
}

fn row_of(kind: Kind, value: &[u8]) -> Option<RowRef<'_>> {
    match kind {
        Kind::Row | Kind::Part => Some(RowRef::trusted(value)),
        Kind::Header => PartitionHeader::decode(value).ok()?.static_row,
        Kind::Chunk => None,
    }
}

/// `None` for what belongs to the node itself.
#[inline]
fn parse<'a>(
    key: &[u8],
    known_prefix_len: Option<usize>,
    older: Option<&'a [u8]>,
    newer: Option<&'a [u8]>,
) -> Option<EntryChange<'a>> {
    let (space, token) = parse_space_token(key)?;
    if !space.is_for_data() || space.primary() < Space::FIRST_DYNAMIC {
        return None;
    }
    let at = known_prefix_len.or_else(|| prefix_len(key))?;
    let (kind, rest) = key.get(at..)?.split_first()?;
    Some(EntryChange {
        partition: SpaceToken::new(space, token),
        kind: Kind::from_byte(*kind)?,
        // Without the byte that ends the clustering.
        key_bytes: rest.len().saturating_sub(1),
        older,
        newer,
    })
}
