//! Finds the damage in what a start must read, and makes up for lost metadata as far as that is safe.
//!
//! | Lost entry | Remedy |
//! |---|---|
//! | The next space | A number far above every space that has left a trace |
//! | The positions of a log that is gone | It counts as retired, since only then is a log deleted |
//! | Those of the system tables' log | An older position. Each later deletion is in that log too, and is replayed with it |
//! | Those of a shard's log | None, unless a later flush has written them again. A flushed write that is replayed could undo a deletion that came by repair or on another shard, and is purged |
//! | A dead range | None is needed. Nobody reads it, but its disk space may stay in use |
//! | The largest assigned time | The largest that is left, in the engine or in a log |

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use backend::{CompactionGoal, Direction, Engine, Error};
use cql_types::Space;
use node_env::{Env, injected_bug};

use crate::commitlog::LogId;
use crate::commitlog::reader::list_logs;
use crate::engine::panic_safe::catch_panic;
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::{MetadataKey, RETIRED};
use crate::layout::value::{decode_number, encode_number};
use crate::losses::{cut, keys_of};
use crate::options::StorageOptions;

/// An engine may isolate one file in each step.
const STEPS_MAX: usize = 64;

/// Spaces without rows in the engine leave no trace there. No node has allocated so many of them in a row.
const SPACES_SKIPPED: u32 = 1 << 20;

/// Repeats a read until the engine has isolated the damage that it meets. Blocks.
pub(crate) fn isolating<T>(
    engine: &dyn Engine,
    read: impl Fn() -> Result<T, StorageError>,
) -> Result<T, StorageError> {
    for _ in 0..STEPS_MAX {
        match read() {
            // A bad sector gives an I/O error until it is isolated. The step may go on to fail at other damage.
            Err(_) if engine.damage().awaits_compaction => {
                drop(engine.compact(CompactionGoal::Due));
            }
            read => return read,
        }
    }
    read()
}

/// Reads what is left of some keys, so that the engine knows which of them it has lost. Blocks.
pub(crate) fn isolate(engine: &dyn Engine, keys: &Range<Vec<u8>>) -> Result<(), StorageError> {
    isolating(engine, || {
        let (start, end) = (keys.start.clone(), keys.end.clone());
        let mut scan = Reader::for_flush(engine).scan(start, end, Direction::Forward)?;
        while scan.next()?.is_some() {}
        Ok(())
    })
}

/// Ends the losses among the entries of [`MetadataKey`]. No flush worker may have started. Blocks.
pub(crate) fn recover_metadata(
    engine: &dyn Engine,
    env: &Env,
    options: &StorageOptions,
) -> Result<(), StorageError> {
    if injected_bug!(env.bugs, LocalLossWithoutRemedy) {
        return Ok(());
    }
    let (start, end) = MetadataKey::all();
    let keys = start..end;
    isolate(engine, &keys)?;
    let lost = cut(&engine.damage().lost, &keys);
    if lost.is_empty() {
        return Ok(());
    }
    let metadata = LostMetadata { engine, lost };
    let logs = list_logs(&*env.files, &options.log_directory)?;
    for log in logs.iter().filter(|log| log.shard != LogId::LOCAL) {
        if !options.start_without.contains(log) && !metadata.knows_position(*log)? {
            let log = log.to_string();
            return Err(StorageError::PositionLost { log });
        }
    }
    let changes = metadata.changes(&logs)?;
    if !changes.is_empty() {
        let mut ingest = engine.ingest()?;
        for (key, number) in changes {
            match number {
                Some(number) => ingest.put(&key, &encode_number(number))?,
                None => ingest.delete(&key)?,
            }
        }
        ingest.finish()?;
    }
    let overlaps = |lost: &&Range<_>| lost.start < keys.end && keys.start < lost.end;
    for lost in engine.damage().lost.iter().filter(overlaps) {
        engine.mark_restored(lost, &keys)?;
    }
    tracing::warn!(
        "a damaged block held storage metadata; the node goes on from the intact entries"
    );
    Ok(())
}

struct LostMetadata<'a> {
    engine: &'a dyn Engine,
    lost: Vec<Range<Vec<u8>>>,
}

impl LostMetadata<'_> {
    /// The value of an entry; `None` if its newest version may be lost.
    fn current(&self, key: MetadataKey) -> Result<Option<Option<u64>>, StorageError> {
        match Reader::new(self.engine).get(&key.encode()) {
            Err(StorageError::Engine(Error::Lost { .. })) => Ok(None),
            read => Ok(Some(read?.as_deref().map(decode_number).transpose()?)),
        }
    }

    fn is_lost(&self, key: MetadataKey) -> Result<bool, StorageError> {
        Ok(self.current(key)?.is_none())
    }

    /// Whether the flushed position of a shard's log is exact, or the log was registered after the loss and never flushed.
    fn knows_position(&self, log: LogId) -> Result<bool, StorageError> {
        let keys = [MetadataKey::Flushed(log), MetadataKey::Durable(log)];
        let [flushed, registered] = keys.map(MetadataKey::encode);
        let mut losses = self.lost.iter().filter(|lost| lost.contains(&flushed));
        let is_newer = losses.all(|lost| lost.contains(&registered))
            && matches!(self.current(MetadataKey::Durable(log))?, Some(Some(_)));
        Ok(is_newer || !self.is_lost(MetadataKey::Flushed(log))?)
    }

    /// The puts and deletes after which the entries that are left can pass for current.
    fn changes(&self, logs: &[LogId]) -> Result<BTreeMap<Vec<u8>, Option<u64>>, StorageError> {
        let (mut changes, mut highest_space) = (BTreeMap::new(), Space::FIRST_DYNAMIC.0);
        let (start, end) = MetadataKey::all();
        let mut scan = Reader::for_flush(self.engine).scan(start, end, Direction::Forward)?;
        while let Some((bytes, value)) = scan.next()? {
            let key = MetadataKey::decode(&bytes);
            let key = key.ok_or(StorageError::corrupt("a storage metadata key"))?;
            match key {
                MetadataKey::Flushed(log)
                | MetadataKey::Durable(log)
                | MetadataKey::FirstSegment(log) => {
                    let flushed = MetadataKey::Flushed(log);
                    if !logs.contains(&log) && (self.is_lost(key)? || self.is_lost(flushed)?) {
                        changes.insert(flushed.encode(), Some(RETIRED));
                    } else if key == MetadataKey::FirstSegment(log) && self.is_lost(key)? {
                        // An older number may name a segment that is recycled.
                        changes.insert(key.encode(), None);
                    }
                }
                MetadataKey::NextSpace => {
                    let next = u32::try_from(decode_number(&value)?).unwrap_or(u32::MAX);
                    highest_space = highest_space.max(next);
                }
                MetadataKey::Dead(range) => {
                    highest_space = highest_space.max(range.space.primary().0);
                }
                MetadataKey::Assigned => {}
            }
        }
        if self.is_lost(MetadataKey::NextSpace)? {
            let highest = highest_space.max(isolating(self.engine, || self.last_space())?);
            let next = highest.saturating_add(SPACES_SKIPPED);
            let next = next.min(Space::DYNAMIC_END.0);
            changes.insert(MetadataKey::NextSpace.encode(), Some(next.into()));
        }
        Ok(changes)
    }

    /// The highest allocated space that has rows, or 0.
    fn last_space(&self) -> Result<u32, StorageError> {
        let keys = keys_of(Space::FIRST_DYNAMIC.0..Space::DYNAMIC_END.0);
        let (start, end) = (Bound::Included(&*keys.start), Bound::Excluded(&*keys.end));
        let survivors = self.engine.survivors();
        let last = catch_panic(|| survivors.scan(start, end, Direction::Reverse)?.next())?;
        let space = last.and_then(|(key, _)| key.first_chunk().copied());
        Ok(space.map_or(0, u32::from_be_bytes))
    }
}
