//! Writes stored rows of another node into the engine. They become operands where they may. Of the others, only
//! those that have an older version here are decoded.
//!
//! The ingest holds nothing but these rows, not even the position of the schema log, which would make it overlap every other
//! table of the engine. Group 0 notices a node that has lost the entries of a transition.

use backend::Direction;
use bytes::Bytes;
use cql_mutation::RowRef;
use cql_types::{Space, WriteTime};
use tokio::sync::oneshot;

use super::large_row::needs_parts;
use super::sink::{RowChange, Sink};
use super::{FlushContext, FlushJob, Step, WorkBudget};
use crate::commitlog::LogPosition;
use crate::engine::stored_rows::{StoredRow, StoredRows};
use crate::error::StorageError;
use crate::layout::long_keys::KeyScan;
use crate::memtable::Memtable;
use crate::space::SpaceRange;
use crate::spaces::watermark::WatermarkPin;

/// Chunks whose keys ascend from the first to the last.
#[derive(Debug)]
pub(crate) struct CopiedRows {
    chunks: Vec<(Space, StoredRows, WatermarkPin)>,
}

impl CopiedRows {
    pub(crate) fn new(space: Space, rows: StoredRows, pin: WatermarkPin) -> Self {
        Self {
            chunks: vec![(space, rows, pin)],
        }
    }

    /// The tokens from the first to the last row of each chunk.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = SpaceRange> {
        self.chunks.iter().filter_map(|(space, rows, _)| {
            let (first, last) = rows.ends()?;
            Some(SpaceRange {
                space: *space,
                first: first.token(),
                last: last.token(),
            })
        })
    }

    pub(crate) fn ends_before(&self, space: Space, rows: &StoredRows) -> bool {
        let last = self.chunks.last();
        let end = last.and_then(|(space, rows, _)| Some((*space, rows.ends()?.1.key)));
        end < rows.ends().map(|(first, _)| (space, first.key))
    }

    pub(crate) fn push(&mut self, space: Space, rows: StoredRows, pin: WatermarkPin) {
        assert!(self.ends_before(space, &rows), "copied rows must ascend");
        self.chunks.push((space, rows, pin));
    }
}

/// The versions that the engine has of the rows of one chunk.
enum OlderRows {
    /// Mostly there are none, which one scan proves for all rows. With the entry that it has come to.
    Scan(KeyScan, Option<(Bytes, Bytes)>),
    /// The range is damaged, or has many more rows than the chunk.
    Lookups,
}

impl OlderRows {
    /// So many entries in a row that the chunk lacks make lookups cheaper.
    const SKIPS_MAX: usize = 64;

    fn new(sink: &Sink, space: Space, rows: &StoredRows) -> Self {
        let Some((first, last)) = rows.ends() else {
            return Self::Lookups;
        };
        let (mut start, mut end) = (Vec::new(), Vec::new());
        first.engine_key(space, &mut start);
        last.engine_key(space, &mut end);
        end.push(0);
        let scan = sink.reader.scan(start, end, Direction::Forward);
        scan.and_then(|mut scan| scan.next().map(|next| Self::Scan(scan, next)))
            .unwrap_or(Self::Lookups)
    }

    /// Keys ascend.
    fn get(&mut self, key: &[u8], sink: &mut Sink) -> Result<Option<Bytes>, StorageError> {
        // A scan does not show the head that stands in for a lost one.
        if let Self::Scan(scan, next) = self
            && !sink.stored.is_lost(key)
        {
            for _ in 0..Self::SKIPS_MAX {
                match next {
                    Some((found, value)) if found == key => return Ok(Some(value.clone())),
                    Some((found, _)) if found[..] < *key => {}
                    Some(_) | None => return Ok(None),
                }
                // The lookup reports the error, if it concerns this row.
                let Ok(entry) = scan.next() else { break };
                *next = entry;
            }
            *self = Self::Lookups;
        }
        sink.older(key)
    }
}

/// A copy in progress.
pub(crate) struct RowCopy {
    rows: CopiedRows,
    /// The chunk, and the offset in it, of the next row.
    next: (usize, usize),
    /// They are looked for when the first row of a chunk needs them.
    older: Option<OlderRows>,
    sink: Sink,
    /// Takes the rows that must be merged in parts, and goes back to the caller at the end.
    large: Option<(Memtable, oneshot::Sender<Memtable>)>,
}

impl RowCopy {
    pub(crate) fn new(
        rows: CopiedRows,
        large: (Memtable, oneshot::Sender<Memtable>),
        context: &FlushContext,
    ) -> Self {
        Self {
            rows,
            next: (0, 0),
            older: None,
            sink: Sink::new(context),
            large: Some(large),
        }
    }

    fn finish(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        self.sink.finish(context)?;
        context.counters.merges.add(1);
        for (space, ..) in &self.rows.chunks {
            context.tombstone_gc.copied_into(*space);
        }
        if let Some((memtable, caller)) = self.large.take() {
            // If the caller is gone, so is the stream.
            drop(caller.send(memtable));
        }
        Ok(Step::Finished)
    }
}

fn add_to(memtable: &mut Memtable, space: Space, row: StoredRow<'_>) -> Result<(), StorageError> {
    let (key, update) = row.decode().ok_or(StorageError::corrupt("a key"))?;
    memtable.apply(space, row.token(), key, update, LogPosition::NONE);
    Ok(())
}

impl FlushJob for RowCopy {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        let (index, at) = &mut self.next;
        let (Some((space, rows, _)), Some((large, _))) =
            (self.rows.chunks.get(*index), &mut self.large)
        else {
            return self.finish(context);
        };
        if *at == 0 {
            self.older = None;
        }
        let rules = context.catalogs.spaces.rules();
        let policy = rules.policy(*space, context.clock.purge_seconds(), WriteTime::MIN);
        let (mut budget, mut key) = (WorkBudget::STEP, Vec::new());
        while !budget.is_spent() {
            let Some(row) = rows.row_at(at) else {
                self.next = (*index + 1, 0);
                break;
            };
            budget.spend(row.value.len());
            if rules.is_dead(*space, row.token()) {
                context.counters.flush_skipped_dead.add(1);
                continue;
            }
            row.engine_key(*space, &mut key);
            let newer = RowRef::trusted(row.value);
            if self.sink.try_blind_write(&key, newer, false)? {
                continue;
            }
            let older = self
                .older
                .get_or_insert_with(|| OlderRows::new(&self.sink, *space, rows));
            let older = older.get(&key, &mut self.sink)?;
            let stored = older.as_ref().map(|older| RowRef::trusted(older));
            if needs_parts(stored, newer, context.part_bytes) {
                add_to(large, *space, row)?;
            } else if older.is_none() {
                self.sink.replace(&key, None, Some(row.value))?;
            } else {
                let change = RowChange {
                    key: &key,
                    older: older.as_ref(),
                    newer,
                    deletion: None,
                };
                self.sink.row(*space, &policy, change)?;
            }
        }
        Ok(Step::More)
    }
}
