//! The changes since a sequence number (C43), also for `fjall`.
//!
//! Each entry keeps the number of its ingest through all compactions, and each table knows its
//! highest. So only the tables with a new entry are read, and their old entries are skipped.

use std::ops::Bound;
use std::sync::Arc;

use backend::{ChangeVisitor, Changes, Error, Visited};
use lsm_tree::merge::Merger;
use lsm_tree::{Table, UserKey};

use crate::view::View;

/// A sequence number above those of all entries of some tables.
pub(crate) fn sequence_after<'t>(tables: impl Iterator<Item = &'t Table>) -> u64 {
    let highest = tables.map(Table::get_highest_seqno).max();
    highest.map_or(0, |highest| highest + 1)
}

/// The tables of one version that have an entry from a sequence number on.
struct NewerTables {
    runs: Vec<Vec<Table>>,
    sequence: u64,
}

impl NewerTables {
    /// Picks them from sorted runs.
    fn of<'t>(runs: impl Iterator<Item = impl Iterator<Item = &'t Table>>, sequence: u64) -> Self {
        let is_newer = |table: &&Table| table.get_highest_seqno() >= sequence;
        Self {
            runs: Vec::from_iter(runs.map(|run| Vec::from_iter(run.filter(is_newer).cloned()))),
            sequence,
        }
    }

    /// As [`Changes::visit`].
    fn visit(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut ChangeVisitor<'_>,
    ) -> lsm_tree::Result<()> {
        if start >= end {
            return Ok(());
        }
        let overlaps = |table: &&Table| {
            let keys = &table.metadata.key_range;
            keys.min()[..] < *end && keys.max()[..] >= *start
        };
        let bounds = || {
            (
                Bound::Included(UserKey::new(start)),
                Bound::Excluded(UserKey::new(end)),
            )
        };
        let mut runs = Vec::new();
        for run in &self.runs {
            let tables = run.iter().filter(overlaps);
            runs.push(tables.flat_map(|table| table.range(bounds())));
        }
        let mut last: Option<UserKey> = None;
        // The newest version of a key comes first.
        for entry in Merger::new(runs) {
            let entry = entry?;
            let key = &entry.key.user_key;
            if last.replace(key.clone()).is_some_and(|last| last == *key) {
                continue;
            }
            let visited = if entry.key.seqno < self.sequence || entry.is_tombstone() {
                let bytes = entry.value.len();
                Visited::Skipped { bytes }
            } else {
                Visited::Changed(&entry.value[..])
            };
            if visitor(&key[..], visited).is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// The changes of a view. The view comes last, so that the writer which retires it deletes the files.
pub(crate) struct ViewChanges {
    tables: NewerTables,
    view: Arc<View>,
}

impl ViewChanges {
    pub(crate) fn new(view: Arc<View>, sequence: u64) -> Self {
        let runs = view.runs().iter();
        let runs = runs.map(|run| run.iter().map(|reader| reader.table()));
        let tables = NewerTables::of(runs, sequence);
        Self { tables, view }
    }
}

impl Changes for ViewChanges {
    fn visit(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut ChangeVisitor<'_>,
    ) -> Result<(), Error> {
        let visited = self.tables.visit(start, end, visitor);
        // A salvage may have put another file in the place of one that was read.
        let mut readers = self.view.runs().iter().flatten();
        readers
            .try_for_each(|reader| reader.checked(Ok(())))
            .and(visited)
            .map_err(|error| self.view.failed("read the changes of a range", error))
    }
}
