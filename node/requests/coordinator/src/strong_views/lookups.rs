//! The reads of a transaction that find their rows by unique indexes.
//!
//! ```text
//! peek at the entries ─► lock and read their rows with the other base partitions ─► evaluate ─► lock and read the entries
//! ```
//!
//! Base partitions must be locked before those of views, so the first read of an entry keeps no lock and is only a guess. The
//! attempt goes on only if the entry is the same under its lock. That lock also keeps a free value free until the commit.

use std::sync::Arc;

use cql_mutation::{IndexEntry, ReadResult, UniqueLookup};
use cql_schema::{Table, ViewKind};
use node_cluster::ClusterState;
use node_replica::{WriteCause, WriteError};
use node_strong::{Interrupted, LockSet, Transaction};

/// The lookups of one attempt, with the entries that it has assumed.
#[derive(Default)]
pub(super) struct Lookups<'l>(Vec<(&'l UniqueLookup, Option<IndexEntry>)>);

/// An index that is being built or rebuilt lacks rows, so it would call a taken value free.
fn check_built(state: &ClusterState, index: &Table) -> Result<(), Interrupted> {
    if state.is_view_built(index.id) {
        return Ok(());
    }
    let Some(ViewKind::Unique { name, .. }) = index.view.as_ref().map(|view| &view.kind) else {
        unreachable!("{} is no unique index", index.name)
    };
    let cause = WriteCause::UniqueIndexNotBuilt(Box::from(&**name));
    Err(Interrupted::Failed(WriteError::Rejected(cause)))
}

impl<'l> Lookups<'l> {
    /// No entry is assumed yet.
    pub(super) fn new(lookups: &'l [UniqueLookup]) -> Self {
        Self(lookups.iter().map(|lookup| (lookup, None)).collect())
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn check_built(&self, state: &ClusterState) -> Result<(), Interrupted> {
        let mut lookups = self.0.iter();
        lookups.try_for_each(|(lookup, _)| check_built(state, &lookup.index))
    }

    /// Appends the read of each entry.
    pub(super) fn add_entry_reads(&self, locks: &mut LockSet) {
        for (lookup, _) in &self.0 {
            let read = (Arc::clone(&lookup.index), lookup.entry_read());
            locks.reads.push(read);
        }
    }

    /// Locks the base partitions of a transaction, with those that the indexes name now. Returns the result of each read, and then
    /// that of each lookup.
    pub(super) async fn lock_rows(
        &mut self,
        transaction: &mut Transaction,
        locks: &LockSet,
    ) -> Result<Vec<ReadResult>, Interrupted> {
        let mut entries = LockSet::default();
        self.add_entry_reads(&mut entries);
        let (peeked, mut all) = (transaction.peek(&entries).await?, locks.clone());
        let mut has_read = Vec::with_capacity(self.0.len());
        for ((lookup, entry), found) in self.0.iter_mut().zip(&peeked) {
            *entry = lookup.entry(found);
            let read = entry.as_ref().and_then(|entry| lookup.row_read(entry));
            has_read.push(read.is_some());
            all.reads
                .extend(read.map(|read| (Arc::clone(&lookup.table), read)));
        }
        let mut results = transaction.lock(&all).await?;
        let mut rows = results.split_off(locks.reads.len()).into_iter();
        for has_read in has_read {
            results.push(has_read.then(|| rows.next()).flatten().unwrap_or_default());
        }
        Ok(results)
    }

    /// Takes the results of [`Self::add_entry_reads`] from the end of `found`, and ends the attempt if it has assumed other entries.
    pub(super) fn confirm(&self, found: &mut Vec<ReadResult>) -> Result<(), Interrupted> {
        let locked = found.split_off(found.len() - self.0.len());
        let mut all = self.0.iter().zip(&locked);
        if all.all(|((lookup, assumed), found)| lookup.entry(found) == *assumed) {
            Ok(())
        } else {
            Err(Interrupted::Retry)
        }
    }
}
