//! Snapshots and their scans.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{
    Bytes, ChangeVisitor, Changes, Direction, Entry, Error, MAX_KEY_BYTES, Scan, Snapshot,
};
use backend_lsm::changes::NewerTables;
use backend_lsm::salvage::{Loss, Losses};
use fjall::{AbstractTree as _, Readable};

use crate::database::{Map, Opened};
use crate::error::translate;

/// The map at one moment.
pub(crate) struct View {
    /// `None` before the first ingest: nothing is there.
    snapshot: Option<fjall::Snapshot>,
    map: Arc<Map>,
    /// The keys whose reads fail.
    lost: Arc<[Loss]>,
    damaged: Arc<AtomicBool>,
}

impl View {
    pub(crate) fn new(opened: &Opened, losses: &Losses) -> Self {
        // Before the snapshot, which may lack the values of a range that is restored meanwhile.
        let lost = losses.list();
        let snapshot = opened.database.snapshot();
        Self {
            // fjall takes a snapshot with the number 0 for none, and may then forget what others read.
            snapshot: (snapshot.seqno() > 0).then_some(snapshot),
            map: Arc::clone(&opened.map),
            lost,
            damaged: Arc::clone(&losses.damaged),
        }
    }

    /// The same, with lost keys absent instead of an error.
    pub(crate) fn survivors(self) -> Self {
        Self {
            lost: Arc::default(),
            ..self
        }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let is_valid = (1..=MAX_KEY_BYTES).contains(&key.len());
        let Some(snapshot) = self.snapshot.as_ref().filter(|_| is_valid) else {
            return Ok(None);
        };
        let failed = |error| read_error(&self.damaged, "read a value", error);
        let Some(loss) = Loss::of_key(&self.lost, key) else {
            let value = snapshot.get(&self.map.keyspace, key).map_err(failed)?;
            return Ok(value.map(Bytes::from));
        };
        let tree = &self.map.keyspace.tree;
        let newest = tree.get_internal_entry(key, snapshot.seqno());
        // A key is never absent there: repair deletes outdated entries before it has their successors.
        let item = newest
            .map_err(|error| failed(error.into()))?
            .filter(|item| !loss.outdates(item.key.seqno) && !item.key.is_tombstone())
            .ok_or_else(|| loss.error())?;
        Ok(Some(item.value.into()))
    }
}

/// Translates an error, and has the next compaction look for damage.
pub(crate) fn read_error(damaged: &AtomicBool, doing: &'static str, error: fjall::Error) -> Error {
    damaged.store(true, Ordering::Release);
    translate(doing, error)
}

pub(crate) struct FjallSnapshot {
    /// `None` when the engine was closed already.
    pub(crate) view: Option<View>,
}

impl Snapshot for FjallSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.view.as_ref().ok_or(Error::Closed)?.get(key)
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
            loss: snapshot.and_then(|_| Loss::first_in_scan(&view.lost, start, end, direction)),
            entries,
            direction,
            damaged: Arc::clone(&view.damaged),
            _map: Arc::clone(&view.map),
        }))
    }
}

/// The changes since a sequence number. All entries are in tables, since there are only ingests.
pub(crate) struct FjallChanges {
    tables: NewerTables,
    damaged: Arc<AtomicBool>,
    /// It keeps the files from being reopened, and so must go after the tables.
    _map: Arc<Map>,
}

impl FjallChanges {
    pub(crate) fn new(map: Arc<Map>, losses: &Losses, sequence: u64) -> Self {
        let version = map.keyspace.tree.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        let tables = NewerTables::of(runs.map(|run| run.iter()), sequence);
        Self {
            tables,
            damaged: Arc::clone(&losses.damaged),
            _map: map,
        }
    }
}

impl Changes for FjallChanges {
    fn visit(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut ChangeVisitor<'_>,
    ) -> Result<(), Error> {
        let doing = "read the changes of a range";
        let visited = self.tables.visit(start, end, visitor);
        visited.map_err(|error| read_error(&self.damaged, doing, error.into()))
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
    /// The first place of the range where something is lost.
    loss: Option<Loss>,
    damaged: Arc<AtomicBool>,
    _map: Arc<Map>,
}

impl Scan for FjallScan {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        let Some(entries) = &mut self.entries else {
            return Ok(None);
        };
        let next = match self.direction {
            Direction::Forward => entries.next(),
            Direction::Reverse => entries.next_back(),
        };
        let entry = next
            .map(fjall::Guard::into_inner)
            .transpose()
            .map_err(|error| read_error(&self.damaged, "read a range", error))
            .and_then(|entry| {
                let key = entry.as_ref().map(|(key, _)| &key[..]);
                match &self.loss {
                    Some(loss) if loss.is_reached(key, self.direction) => Err(loss.error()),
                    _ => Ok(entry.map(|(key, value)| (key.into(), value.into()))),
                }
            });
        if !matches!(entry, Ok(Some(_))) {
            self.entries = None;
        }
        entry
    }
}
