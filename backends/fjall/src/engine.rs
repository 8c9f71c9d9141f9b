//! The engine, its snapshots and its scans.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use backend::{
    Bytes, CompactionGoal, Direction, Engine, Entry, Error, Health, Ingest, MAX_KEY_BYTES,
    Progress, Scan, Snapshot, Stats,
};
use fjall::{Keyspace, Readable};

use crate::database::Map;
use crate::error::translate;
use crate::ingest::FjallIngest;
use crate::state::FjallState;

/// From this many runs on, an ingest rewrites everything first: the worker has fallen far behind, and the manifest has
/// room for 255 in a level.
const RUNS_SOFT_LIMIT: u64 = 128;

/// fjall behind the storage trait.
pub struct FjallEngine {
    state: Arc<FjallState>,
}

impl FjallEngine {
    pub(crate) fn new(state: FjallState) -> Self {
        Self {
            state: Arc::new(state),
        }
    }

    fn begin(&self) -> Result<(), Error> {
        self.state.recover()?;
        if runs(&self.state.map()?.keyspace) >= RUNS_SOFT_LIMIT {
            self.rewrite()?;
        }
        Ok(())
    }

    /// Rewrites everything on the caller's thread.
    fn rewrite(&self) -> Result<Progress, Error> {
        // Held to the end, so that no other thread reopens the database meanwhile.
        let map = self.state.map()?;
        let keyspace = &map.keyspace;
        if keyspace.table_count() == 0 {
            return Ok(Progress::Idle);
        }
        let read_bytes = keyspace.disk_space();
        if let Err(error) = keyspace.major_compact() {
            self.state.mark_for_recovery();
            return Err(translate("compact", error));
        }
        // fjall keeps the replaced tables until an ingest and another compaction have followed, or it is reopened.
        self.state.note_orphan_files();
        let written_bytes = keyspace.disk_space();
        self.state.compactions.fetch_add(1, Ordering::Relaxed);
        self.state
            .compaction_written_bytes
            .fetch_add(written_bytes, Ordering::Relaxed);
        Ok(Progress::Worked {
            read_bytes,
            written_bytes,
        })
    }
}

/// Runs that a read may have to visit, counted by the tables of the first level, where each ingest adds one or more.
fn runs(keyspace: &Keyspace) -> u64 {
    let first = keyspace.l0_table_count();
    (first + usize::from(keyspace.table_count() > first)) as u64
}

impl Engine for FjallEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        get(key, |key| {
            self.state.map()?.keyspace.get(key).map_err(reading)
        })
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        let view = self.state.with(|opened| {
            let snapshot = opened.database.snapshot();
            View {
                // fjall takes a snapshot with the number 0 for none, and may then forget what others read.
                snapshot: (snapshot.seqno() > 0).then_some(snapshot),
                map: Arc::clone(&opened.map),
            }
        });
        Arc::new(FjallSnapshot { view: view.ok() })
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        self.state.begin_ingest()?;
        let ingest = Box::new(FjallIngest::new(Arc::clone(&self.state)));
        let begun = self.begin();
        if begun.is_err() {
            self.state.record_outcome(&begun);
        }
        begun.map(|()| ingest as Box<dyn Ingest>)
    }

    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        match goal {
            // A reader may have kept the last rewrite from deleting its old files.
            CompactionGoal::Due if self.state.has_orphan_files.load(Ordering::Acquire) => {
                self.state.recover().map(|()| Progress::Idle)
            }
            CompactionGoal::Due => self.state.map().map(|_| Progress::Idle),
            CompactionGoal::Everything => {
                let done = self.state.recover().and_then(|()| self.rewrite());
                let done = done.and_then(|progress| self.state.recover().map(|()| progress));
                self.state.record_outcome(&done);
                done
            }
        }
    }

    fn stats(&self) -> Stats {
        let stats = self.state.with(|opened| {
            let keyspace = &opened.map.keyspace;
            Stats {
                disk_bytes: keyspace.disk_space(),
                files: keyspace.table_count() as u64,
                entries: keyspace.approximate_len() as u64,
                runs: runs(keyspace),
                runs_limit: Some(RUNS_SOFT_LIMIT),
                cache_bytes: opened.database.cache_size(),
                pinned_bytes: 0,
                pending_discards: 0,
                ingests: self.state.ingests.load(Ordering::Relaxed),
                // Of the worker's only their number is known.
                compactions: self.state.compactions.load(Ordering::Relaxed)
                    + opened.database.compactions_completed() as u64,
                compaction_written_bytes: self
                    .state
                    .compaction_written_bytes
                    .load(Ordering::Relaxed),
            }
        });
        stats.unwrap_or_default()
    }

    fn health(&self) -> Health {
        self.state.health()
    }

    fn close(&self) -> Result<(), Error> {
        self.state.close()
    }
}

/// Reads a key that may be there.
fn get(
    key: &[u8],
    read: impl FnOnce(&[u8]) -> Result<Option<fjall::UserValue>, Error>,
) -> Result<Option<Bytes>, Error> {
    match key.len() {
        1..=MAX_KEY_BYTES => Ok(read(key)?.map(Bytes::from)),
        _ => Ok(None),
    }
}

fn reading(error: fjall::Error) -> Error {
    translate("read a value", error)
}

/// The map at one moment.
struct View {
    /// `None` before the first ingest: nothing is there.
    snapshot: Option<fjall::Snapshot>,
    map: Arc<Map>,
}

struct FjallSnapshot {
    /// `None` when the engine was closed already.
    view: Option<View>,
}

impl Snapshot for FjallSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let view = self.view.as_ref().ok_or(Error::Closed)?;
        let Some(snapshot) = &view.snapshot else {
            return Ok(None);
        };
        get(key, |key| {
            snapshot.get(&view.map.keyspace, key).map_err(reading)
        })
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        let view = self.view.as_ref().ok_or(Error::Closed)?;
        let snapshot = view.snapshot.as_ref().filter(|_| !is_empty(start, end));
        let entries =
            snapshot.map(|snapshot| snapshot.range::<&[u8], _>(&view.map.keyspace, (start, end)));
        Ok(Box::new(FjallScan {
            entries,
            direction,
            _map: Arc::clone(&view.map),
        }))
    }
}

/// Whether no key can lie between the bounds.
fn is_empty(start: Bound<&[u8]>, end: Bound<&[u8]>) -> bool {
    match (start, end) {
        (Bound::Included(start), Bound::Included(end)) => start > end,
        (Bound::Included(start), Bound::Excluded(end))
        | (Bound::Excluded(start), Bound::Included(end) | Bound::Excluded(end)) => start >= end,
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
    }
}

struct FjallScan {
    /// `None` at the end, and after an error.
    entries: Option<fjall::Iter>,
    direction: Direction,
    _map: Arc<Map>,
}

impl Scan for FjallScan {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        let next = self
            .entries
            .as_mut()
            .and_then(|entries| match self.direction {
                Direction::Forward => entries.next(),
                Direction::Reverse => entries.next_back(),
            });
        let entry = next.map(fjall::Guard::into_inner).transpose();
        if !matches!(entry, Ok(Some(_))) {
            self.entries = None;
        }
        let entry = entry.map_err(|error| translate("read a range", error))?;
        Ok(entry.map(|(key, value)| (key.into(), value.into())))
    }
}
