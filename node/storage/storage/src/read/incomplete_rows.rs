//! Hides the rows that were flushed into a lost range, until the loss has ended.
//!
//! The engine returns them, but they lack the cells of the damaged block. A counter update would go on from a wrong total.

use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::{Bytes, Direction, Engine, Error, ReadOptions, Scan, Snapshot};

use crate::layout::key::{Kind, parse_space_token, prefix_len};
use crate::layout::long_keys::Reader;
use crate::spaces::rules::{LostRanges, PurgeRules};

/// A reader for requests.
#[inline]
pub(crate) fn request_reader(
    engine: &dyn Engine,
    spaces: &PurgeRules,
    options: ReadOptions,
) -> Reader {
    // A flush notes the losses before it writes into one.
    let snapshot = spaces.without_losses(|| engine.snapshot_with(options));
    Reader::of(snapshot.unwrap_or_else(|| guarded_snapshot(engine, spaces, options)))
}

#[cold]
fn guarded_snapshot(
    engine: &dyn Engine,
    spaces: &PurgeRules,
    options: ReadOptions,
) -> Arc<dyn Snapshot> {
    // Ranges may be restored or lost while the snapshot is taken.
    let before = spaces.known_losses();
    let snapshot = engine.snapshot_with(options);
    if snapshot.may_have_lost(&[]).is_some() {
        let lost = [before, spaces.known_losses()];
        return Arc::new(GuardedSnapshot { snapshot, lost });
    }
    // These ranges alone will decide, so none may have ended since the last check.
    let (before, snapshot) = (engine.damage().lost, engine.snapshot_with(options));
    let lost = [before.into(), engine.damage().lost.into()];
    Arc::new(GuardedSnapshot { snapshot, lost })
}

struct GuardedSnapshot {
    snapshot: Arc<dyn Snapshot>,
    /// From before and after the snapshot was taken.
    lost: [LostRanges; 2],
}

impl GuardedSnapshot {
    fn lost(&self) -> impl Iterator<Item = &Range<Vec<u8>>> {
        self.lost.iter().flat_map(|ranges| ranges.iter())
    }

    /// Fails if a scan of these keys would meet a loss anywhere.
    fn check_whole(&self, start: &[u8], end: &[u8]) -> Result<(), Error> {
        for lost in self.lost() {
            let (start, end) = (start.max(&lost.start[..]), end.min(&lost.end[..]));
            if start < end {
                let (start, end) = (Bound::Included(start), Bound::Excluded(end));
                self.snapshot.scan(start, end, Direction::Forward)?.next()?;
            }
        }
        Ok(())
    }
}

/// Whether a key lies among the parts of large rows or the chunks of range tombstones.
fn is_part_or_chunk(key: &[u8]) -> bool {
    let kind = prefix_len(key).and_then(|length| key.get(length));
    kind.is_some_and(|kind| [Kind::Part.byte(), Kind::Chunk.byte()].contains(kind))
}

impl Snapshot for GuardedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        // The engine's own error says more.
        let value = self.snapshot.get(key)?;
        let contains = |lost: &Range<Vec<u8>>| *lost.start <= *key && *key < *lost.end;
        let is_lost = self.snapshot.may_have_lost(key);
        if is_lost.unwrap_or_else(|| self.lost().any(contains))
            && parse_space_token(key).is_some_and(|(space, _)| space.is_for_data())
        {
            return Err(Error::Lost {
                what: "a row was written after a damaged block took its older cells".to_owned(),
                keys: Box::new((key.to_vec(), [key, &[0]].concat())),
            });
        }
        Ok(value)
    }

    /// The engine fails every scan that reaches a lost range. But the search for the part or chunk that holds a place ends at
    /// the first one before it, which a flush may have begun amid the places of a lost one.
    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        if direction == Direction::Reverse
            && let (Bound::Included(first), Bound::Included(last) | Bound::Excluded(last)) =
                (start, end)
            && is_part_or_chunk(first)
        {
            self.check_whole(first, last)?;
        }
        self.snapshot.scan(start, end, direction)
    }
}

#[cfg(test)]
mod tests {
    use backend::Factory as _;
    use cql_types::{PartitionKey, Seconds, Space, Token};

    use super::*;
    use crate::layout::key::PartitionPrefix;

    #[test]
    fn a_search_for_a_part_or_chunk_fails_behind_a_lost_one() {
        let key = PartitionKey::from_slice(b"p").unwrap();
        let prefix = PartitionPrefix::new(Space::FIRST_DYNAMIC, Token(0), &key);
        for ((start, end), is_found) in [
            (prefix.chunks(), false),
            (prefix.parts_of(b"row"), false),
            (prefix.rows(), true),
        ] {
            let disk = backend_memory::MemoryDisk::new();
            let (options, hooks) = (backend::OpenOptions::new("/engine"), backend::KeepAll);
            let factory = backend_memory::MemoryFactory::new(disk.clone());
            let engine = factory.open(&options, Arc::new(hooks)).unwrap();
            let at = |place: u8| [&start[..], &[place]].concat();
            disk.lose("/engine".as_ref(), at(1)..at(2));
            let spaces = PurgeRules::new(Seconds(0));
            spaces.check_losses(&*engine);
            let mut ingest = engine.ingest().unwrap();
            ingest.put(&at(3), b"later").unwrap();
            ingest.finish().unwrap();

            let reader = request_reader(&*engine, &spaces, ReadOptions::default());
            let scan = reader.scan(start, end, Direction::Reverse);
            assert_eq!(scan.and_then(|mut scan| scan.next()).is_ok(), is_found);
        }
    }
}
