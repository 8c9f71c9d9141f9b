//! Hides the rows that were flushed into a lost range, until the loss has ended.
//!
//! The engine returns them, but they lack the cells of the damaged block. A counter update would go on from a wrong total.

use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::{Bytes, Direction, Engine, Error, ReadOptions, Scan, Snapshot};

use crate::layout::key::parse_space_token;
use crate::layout::long_keys::Reader;
use crate::spaces::rules::PurgeRules;

/// A reader for requests.
#[inline]
pub(crate) fn request_reader(
    engine: &dyn Engine,
    spaces: &PurgeRules,
    options: ReadOptions,
) -> Reader {
    // A flush notes the losses before it writes into one.
    let snapshot = spaces.without_losses(|| engine.snapshot_with(options));
    Reader::of(snapshot.unwrap_or_else(|| guarded_snapshot(engine, options)))
}

#[cold]
fn guarded_snapshot(engine: &dyn Engine, options: ReadOptions) -> Arc<dyn Snapshot> {
    let snapshot = engine.snapshot_with(options);
    if snapshot.may_have_lost(&[]).is_some() {
        let lost = Vec::new();
        return Arc::new(GuardedSnapshot { snapshot, lost });
    }
    // Ranges may be restored or lost while the snapshot is taken.
    let (mut lost, snapshot) = (engine.damage().lost, engine.snapshot_with(options));
    lost.extend(engine.damage().lost);
    Arc::new(GuardedSnapshot { snapshot, lost })
}

struct GuardedSnapshot {
    snapshot: Arc<dyn Snapshot>,
    /// It is empty if the snapshot knows its losses itself.
    lost: Vec<Range<Vec<u8>>>,
}

impl Snapshot for GuardedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        // The engine's own error says more.
        let value = self.snapshot.get(key)?;
        let contains = |lost: &Range<Vec<u8>>| *lost.start <= *key && *key < *lost.end;
        let is_lost = self.snapshot.may_have_lost(key);
        if is_lost.unwrap_or_else(|| self.lost.iter().any(contains))
            && parse_space_token(key).is_some_and(|(space, _)| space.is_for_data())
        {
            return Err(Error::Lost {
                what: "a row was written after a damaged block took its older cells".to_owned(),
                keys: Box::new((key.to_vec(), [key, &[0]].concat())),
            });
        }
        Ok(value)
    }

    /// The engine fails every scan that reaches a lost range.
    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        self.snapshot.scan(start, end, direction)
    }
}
