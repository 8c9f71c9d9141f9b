//! Tombstone GC of large rows: it removes those of which a compaction would leave nothing if they were whole.
//!
//! A compaction purges each part by itself. That leaves the head, and in a view the cells that have outlived the liveness
//! column. Here the partition is locked, so the stored row is all there is below the purge watermark. A dead row loses all
//! its parts in one ingest, and what is left of its head becomes a whole row.
//!
//! A flush adds an entry to the index for a row that may die. The visit moves it to the second at which the row can, or
//! removes it: a permanent cell goes only by another write.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    PartitionHeader, PurgePolicy, Purged, RowBuf, RowRef, liveness_of_parts, purge, purge_dropped,
    row_of_head,
};
use cql_types::{Seconds, Space, WriteTime};

use super::index::DuePartition;
use crate::error::StorageError;
use crate::flush::sink::Sink;
use crate::flush::{FlushContext, WorkBudget};
use crate::layout::key::STATIC_ROW;
use crate::layout::long_keys::{KeyScan, Reader};
use crate::layout::metadata_keys::encode_gc_row_key;
use crate::layout::parts::StoredParts;
use crate::layout::value::decode_header;
use crate::space::SpaceRange;
use crate::spaces::deadlines::period_start;
use crate::spaces::rules::{OLDEST_READ_S, SpaceRules};
use crate::statistics::earliest::Earliest;
use crate::statistics::row_summary::{NEVER, RowSummary};

/// A row that should be gone and has to stay waits for as long as it is late, and at least so many seconds.
const RETRY_S: u32 = 60;

/// The wait of a row that cannot be judged: its table is not known, or its partition is damaged.
const RETRY_UNKNOWN_S: u32 = 3_600;

/// The longest wait without a deadline, since the grace may be shortened.
const WAIT_MAX_S: u32 = 14 * 86_400;

/// What a visit has done.
#[derive(Default)]
pub(super) struct Swept {
    /// The largest write time that was purged.
    pub(super) newest: Option<WriteTime>,
    /// The sum of [`DeadRow::stuck_bytes`].
    stuck_bytes: u64,
    /// An entry of the index is gone that had outlived its row, and so was the last copy of its key.
    has_outlived_row: bool,
}

impl Swept {
    pub(super) fn installed(&self, context: &FlushContext, space: Space, now: Seconds) {
        let statistics = &context.catalogs.statistics;
        (statistics.large_rows.removed_bytes).fetch_add(self.stuck_bytes, Relaxed);
        if self.has_outlived_row {
            let reclaimer = &mut *statistics.reclaimer.lock();
            let is_new = (reclaimer.erasure).add(space.primary(), Earliest::expiring_at(now));
            reclaimer.is_unsaved |= is_new;
        }
    }
}

enum Fate {
    /// It is gone, or whole.
    NotLarge,
    /// Some of it stays at least until this second, which may be [`NEVER`] or have passed.
    Stays(Seconds),
    Unknown,
    Dead(DeadRow),
}

/// A row whose parts and pieces have all been read, so that damage among them fails no batch.
struct DeadRow {
    /// The key of the row, or of the header that has it.
    key: Vec<u8>,
    older: Bytes,
    newer: Option<Vec<u8>>,
    /// What no compaction would have removed: the head, and in a view also the parts and pieces.
    stuck_bytes: usize,
    newest: Option<WriteTime>,
}

/// A visit to the large rows of one partition.
pub(super) struct RowSweep<'a> {
    context: &'a FlushContext,
    rules: &'a SpaceRules,
    due: &'a DuePartition,
    now: Seconds,
    policy: PurgePolicy,
    /// No row waits beyond this second. Its entry has its key, which the deadline covers once the row is deleted.
    latest: Seconds,
}

impl<'a> RowSweep<'a> {
    pub(super) fn new(
        context: &'a FlushContext,
        rules: &'a SpaceRules,
        due: &'a DuePartition,
        now: Seconds,
        watermark: WriteTime,
    ) -> Self {
        let period_s = context.catalogs.statistics.deadlines.period_s(due.space);
        let wait_s = period_s.unwrap_or(WAIT_MAX_S).clamp(1, WAIT_MAX_S);
        // The entries of one row meet there, and those of all rows are spread out.
        let phase = u32::try_from(due.token.unsigned() >> 32).unwrap_or(0);
        Self {
            context,
            rules,
            due,
            now,
            policy: rules.policy(due.space, now, watermark),
            latest: period_start(now, wait_s, phase).after(wait_s),
        }
    }

    /// Takes rows with their entries in the index out of `rows`, until the budget is spent.
    pub(super) fn run(
        &self,
        rows: &mut BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
        sink: &mut Sink,
        budget: &mut WorkBudget,
    ) -> Result<Swept, StorageError> {
        let _permit = sink.turn.permit();
        let (mut swept, mut dead) = (Swept::default(), Vec::new());
        while !budget.is_spent()
            && let Some((clustering, entries)) = rows.pop_first()
        {
            budget.spend(clustering.len());
            let fate = match self.fate(&clustering, sink, budget) {
                // Reads and compactions report it.
                Err(error) if error.is_damage_or_loss() => Fate::Unknown,
                fate => fate?,
            };
            let is_indexed = !entries.is_empty();
            let next = match fate {
                Fate::NotLarge => {
                    swept.has_outlived_row |= is_indexed;
                    None
                }
                Fate::Stays(until) => (until != NEVER).then(|| self.next_visit(until)),
                Fate::Unknown => is_indexed.then(|| self.now.after(RETRY_UNKNOWN_S)),
                Fate::Dead(row) => {
                    swept.newest = swept.newest.max(row.newest);
                    swept.stuck_bytes += row.stuck_bytes as u64;
                    dead.push((clustering.clone(), row));
                    None
                }
            };
            for entry in entries {
                sink.delete_last(entry);
            }
            if let Some(next) = next {
                let entry = encode_gc_row_key(next.min(self.latest), &self.due.prefix, &clustering);
                // Each compaction of a row notes it again, which must not cause a write and so the next compaction.
                if is_indexed || !matches!(sink.reader.get(&entry), Ok(Some(_))) {
                    sink.put_index(entry);
                }
            }
        }
        for (_, row) in &dead {
            sink.replace(&row.key, Some(&row.older[..]), row.newer.as_deref())?;
            sink.stats.dropped += u64::from(row.newer.is_none());
        }
        // The keys are read again, since each may hold a set element of megabytes. Postings expire by themselves.
        for (clustering, _) in &dead {
            let mut scan = self.parts_and_pieces(clustering, &sink.reader)?;
            while let Some((key, _)) = scan.next()? {
                sink.delete(&key)?;
            }
        }
        Ok(swept)
    }

    fn next_visit(&self, until: Seconds) -> Seconds {
        match self.now.0.saturating_sub(until.0) {
            late if late >= 0 => {
                Seconds(self.now.0.saturating_add(late)).max(self.now.after(RETRY_S))
            }
            _ => until,
        }
    }

    fn fate(
        &self,
        clustering: &[u8],
        sink: &Sink,
        budget: &mut WorkBudget,
    ) -> Result<Fate, StorageError> {
        let (space, token, prefix) = (self.due.space, self.due.token, &self.due.prefix);
        let (first, last) = (token, token);
        if self.rules.is_dead(space, token) {
            return Ok(Fate::NotLarge);
        }
        // A lost part may be the one that keeps the row alive.
        if sink.stored.has_loss_in(SpaceRange { space, first, last }) {
            return Ok(Fate::Unknown);
        }
        let is_static = clustering == STATIC_ROW;
        let key = if is_static {
            prefix.header()
        } else {
            prefix.row(clustering)
        };
        let Some(older) = sink.reader.get(&key)? else {
            return Ok(Fate::NotLarge);
        };
        let header = is_static.then(|| decode_header(&older)).transpose()?;
        let head = match &header {
            Some(header) => header.static_row,
            None => Some(RowRef::trusted(&older)),
        };
        let Some(head) = head.filter(|row| row.is_head()) else {
            return Ok(Fate::NotLarge);
        };
        // A dropped table has no grace either once it is forgotten, so this is asked only of a row that exists.
        if self.rules.gc_grace_s(space).is_none() {
            return Ok(Fate::Unknown);
        }
        let front = row_of_head(head);
        let mut newest = self.policy.newest_purged(front.as_ref());
        let notes = &self.context.catalogs.statistics.large_rows;
        let needs_liveness = notes.needs_liveness(space) && head.liveness().is_none();
        let until = if needs_liveness {
            let mut parts = StoredParts::new(&sink.reader, prefix, clustering);
            budget.spend(self.context.part_bytes);
            let liveness = liveness_of_parts(|place| parts.part(place))?;
            liveness.and_then(|column| self.stays_until(column.as_ref(), &mut newest))
        } else {
            self.parts_stay_until(clustering, &sink.reader, &mut newest, budget)?
        };
        if let Some(until) = until {
            return Ok(Fate::Stays(until));
        }
        let left = match purge(front.as_ref(), &self.policy) {
            Purged::Unchanged => Some(front),
            Purged::Changed(less) => Some(less),
            Purged::Nothing => None,
        };
        let newer = match header {
            Some(header) => encode_header(&PartitionHeader {
                static_row: left.as_ref().map(RowBuf::as_ref),
                ..header
            }),
            None => left.map(|row| row.as_bytes().to_vec()),
        };
        let mut scan = self.parts_and_pieces(clustering, &sink.reader)?;
        let mut stuck_bytes = key.len() + older.len();
        while let Some((key, value)) = scan.next()? {
            budget.spend(key.len() + value.len());
            stuck_bytes += usize::from(needs_liveness) * (key.len() + value.len());
        }
        Ok(Fate::Dead(DeadRow {
            key: key.to_vec(),
            older,
            newer,
            stuck_bytes,
            newest,
        }))
    }

    /// `None` if no part stays. Behind one that does, it reads only a few more to find a later second.
    fn parts_stay_until(
        &self,
        clustering: &[u8],
        reader: &Reader,
        newest: &mut Option<WriteTime>,
        budget: &mut WorkBudget,
    ) -> Result<Option<Seconds>, StorageError> {
        let (start, end) = self.due.prefix.parts_of(clustering);
        let mut scan = reader.scan(start, end, Direction::Forward)?;
        let (mut until, mut further) = (None, WorkBudget::STEP);
        while let Some((_, part)) = scan.next()? {
            budget.spend(part.len());
            until = until.max(self.stays_until(RowRef::trusted(&part), newest));
            if let Some(second) = until {
                further.spend(part.len());
                if second >= self.latest || further.is_spent() {
                    break;
                }
            }
        }
        Ok(until)
    }

    /// The second from which time alone lets some cells go; `None` if they may go now, and `newest` then covers them.
    fn stays_until(&self, cells: RowRef<'_>, newest: &mut Option<WriteTime>) -> Option<Seconds> {
        let kept = purge_dropped(cells, self.rules.dropped_columns(self.due.space));
        let cells = match &kept {
            Purged::Unchanged => cells,
            Purged::Changed(rest) => rest.as_ref(),
            Purged::Nothing => return None,
        };
        if purge(cells, &self.policy) == Purged::Nothing {
            *newest = (*newest).max(self.policy.newest_purged(cells));
            return None;
        }
        let grace_s = self.rules.gc_grace_s(self.due.space).unwrap_or(0);
        let summary = RowSummary::of(cells).rows;
        let after_grace = summary.latest_deletion.after(grace_s).after(1);
        Some(summary.latest_expiry.after(OLDEST_READ_S).max(after_grace))
    }

    fn parts_and_pieces(
        &self,
        clustering: &[u8],
        reader: &Reader,
    ) -> Result<KeyScan, StorageError> {
        let (start, _) = self.due.prefix.parts_of(clustering);
        let (_, end) = self.due.prefix.pieces_of(clustering);
        reader.scan(start, end, Direction::Forward)
    }
}

/// `None` if it says nothing.
fn encode_header(header: &PartitionHeader<'_>) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    header.encode(&mut bytes);
    (!header.is_empty()).then_some(bytes)
}
