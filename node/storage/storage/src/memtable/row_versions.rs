//! A long row with its latest writes beside it, so that a short write does not cost the whole row.
//!
//! A write merges with the versions of about its own size, so each is over four times as long as the next. A row therefore
//! has a few versions, and a byte is merged a logarithmic number of times.

use std::sync::OnceLock;

use cql_mutation::{RowBuf, RowRef, VersionBuf, is_worth_deferring};

/// A version stays apart from a later one only if it is more than so many times as long.
const RATIO: usize = 4;

/// Every write merges with a version of up to so many bytes.
const SHORT_VERSION_BYTES: usize = 256;

#[derive(Debug)]
pub(crate) struct RowVersions {
    /// The oldest and longest comes first. There is at least one.
    versions: Vec<VersionBuf>,
    /// Their merge, once a reader or a flush has needed all of the row. It replaces them at the next write.
    merged: OnceLock<RowBuf>,
}

impl RowVersions {
    pub(super) fn new(old: RowBuf, new: RowBuf) -> Self {
        Self {
            versions: vec![VersionBuf::new(old), VersionBuf::new(new)],
            merged: OnceLock::new(),
        }
    }

    /// Whether a write is to be added, and not merged with the whole row.
    pub(super) fn defers(&self, new: RowRef<'_>) -> bool {
        let oldest = self.versions.first();
        oldest.is_some_and(|oldest| is_worth_deferring(new, oldest.row().as_ref()))
    }

    pub(super) fn add_version(&mut self, mut new: RowBuf) {
        if let Some(merged) = self.merged.take() {
            self.versions.clear();
            self.versions.push(VersionBuf::new(merged));
        }
        while let Some(last) = self.versions.pop_if(|last| {
            last.row().as_bytes().len() <= SHORT_VERSION_BYTES.max(RATIO * new.as_bytes().len())
        }) {
            new = new.into_merged(last.row());
        }
        self.versions.push(VersionBuf::new(new));
    }

    /// The versions, whether or not their merge is at hand.
    pub(super) fn all_versions(&self) -> &[VersionBuf] {
        &self.versions
    }

    /// The bytes of all versions.
    pub(super) fn version_bytes(&self) -> usize {
        self.versions
            .iter()
            .map(|one| one.row().as_bytes().len())
            .sum()
    }

    /// The whole row.
    pub(super) fn whole_row(&self) -> &RowBuf {
        if let Some(merged) = self.merged.get() {
            return merged;
        }
        let Some((newest, older)) = self.versions.split_last() else {
            unreachable!("a row has no version")
        };
        if older.is_empty() {
            return newest.row();
        }
        // It is merged outside of the lock, so that a shard never waits for the thread of a flush.
        let older = older.iter().map(VersionBuf::row);
        let merged = older.rfold(newest.row().clone(), RowBuf::into_merged);
        self.merged.get_or_init(|| merged)
    }
}
