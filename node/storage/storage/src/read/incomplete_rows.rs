//! Hides the rows that were flushed into a lost range, until repair has restored it.
//!
//! The engine returns them, but they lack the cells of the damaged block. A counter update would go on from a wrong total.

use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::{Bytes, Direction, Engine, Error, ReadOptions, Scan, Snapshot};

use crate::layout::key::parse_space_token;
use crate::layout::long_keys::Reader;
use crate::spaces::rules::{PurgeRules, SpaceRules};

/// A reader for requests.
#[inline]
pub(crate) fn request_reader(
    engine: &dyn Engine,
    spaces: &PurgeRules,
    options: ReadOptions,
) -> Reader {
    let reader = Reader::of(engine.snapshot_with(options));
    // After the snapshot: a flush sets it before it writes.
    if spaces.has_had_losses() {
        guarded_reader(engine, spaces, options)
    } else {
        reader
    }
}

#[cold]
fn guarded_reader(engine: &dyn Engine, spaces: &PurgeRules, options: ReadOptions) -> Reader {
    // Ranges may be restored or lost while the snapshot is taken.
    let (mut lost, snapshot) = (engine.damage().lost, engine.snapshot_with(options));
    lost.extend(engine.damage().lost);
    if lost.is_empty() {
        return Reader::of(snapshot);
    }
    Reader::of(Arc::new(GuardedSnapshot {
        snapshot,
        lost,
        rules: spaces.rules(),
    }))
}

struct GuardedSnapshot {
    snapshot: Arc<dyn Snapshot>,
    lost: Vec<Range<Vec<u8>>>,
    rules: Arc<SpaceRules>,
}

impl Snapshot for GuardedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let awaits_repair =
            parse_space_token(key).is_some_and(|(space, _)| self.rules.is_replicated(space));
        match self
            .lost
            .iter()
            .find(|lost| (&lost.start[..]..&lost.end[..]).contains(&key))
        {
            Some(lost) if awaits_repair => Err(Error::Lost {
                what: "a range awaits repair".to_owned(),
                keys: Box::new((lost.start.clone(), lost.end.clone())),
            }),
            _ => self.snapshot.get(key),
        }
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
