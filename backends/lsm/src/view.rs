//! A view: the immutable tables of one version, and how a key is found in them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{Bytes, Error};
use lsm_tree::table::filter::standard_bloom::Builder as BloomBuilder;
use lsm_tree::{AbstractTree, InternalValue, SeqNo, Table};

use crate::directory::Directory;
use crate::discards::KeyRange;
use crate::error::translate;
use crate::losses::{Loss, Losses};
use crate::opener::OpenTree;

/// Reads see all of a view: its tables are those of one version.
const EVERYTHING: SeqNo = SeqNo::MAX;

/// The tables of one version, the newest run first; in a run, tables are in key order and do not overlap.
///
/// The directory comes last: a deleted table unlinks its file when it drops, and must do so before the directory is free
/// for another engine, which may use the same file name again.
pub(crate) struct View {
    runs: Vec<Vec<Table>>,
    losses: Arc<[Loss]>,
    /// Set by whoever meets a damaged block.
    damaged: Arc<AtomicBool>,
    _directory: Arc<Directory>,
}

/// The result of reading data that was lost to damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnLoss {
    /// An error: nobody is told that it never was.
    Fails,
    /// What is left, for a flush that overwrites it.
    IsAbsent,
}

impl View {
    /// The tables of the tree's newest version. Waits for an install that is in progress.
    pub(crate) fn of(open: &OpenTree, losses: &Losses) -> Self {
        let runs = open.tree().map_or_else(Vec::new, |tree| {
            let version = tree.current_version();
            let levels = version.iter_levels();
            levels
                .flat_map(|level| level.iter())
                .map(|run| run.to_vec())
                .collect()
        });
        Self {
            runs,
            losses: losses.list(),
            damaged: losses.damaged.clone(),
            _directory: open.directory.clone(),
        }
    }

    pub(crate) fn losses(&self) -> &[Loss] {
        &self.losses
    }

    /// An error of a table. If a block is damaged, the next compaction looks for its table.
    pub(crate) fn failed(&self, doing: &'static str, error: lsm_tree::Error) -> Error {
        let error = translate(doing, error);
        if matches!(error, Error::Corrupt { .. }) {
            self.damaged.store(true, Ordering::Release);
        }
        error
    }

    pub(crate) fn runs(&self) -> &[Vec<Table>] {
        &self.runs
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.runs.iter().flatten()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.tables().map(table_bytes).sum()
    }

    /// The newest value of a key; newer runs hide older ones.
    pub(crate) fn get(&self, key: &[u8], lost: OnLoss) -> Result<Option<Bytes>, Error> {
        if key.is_empty() {
            return Ok(None);
        }
        let loss = match lost {
            OnLoss::Fails => self.losses.iter().find(|loss| loss.keys.contains(key)),
            OnLoss::IsAbsent => None,
        };
        let hash = BloomBuilder::get_hash(key);
        for run in &self.runs {
            let Some(table) = table_for(run, key) else {
                continue;
            };
            let item = table
                .get(key, EVERYTHING, hash)
                .map_err(|error| self.failed("read a value", error))?;
            if let Some(item) = item {
                return match loss {
                    Some(loss) if item.key.seqno <= loss.seqno => Err(loss.error()),
                    Some(_) | None => Ok((!item.key.is_tombstone()).then(|| item.value.into())),
                };
            }
        }
        loss.map_or(Ok(None), |loss| Err(loss.error()))
    }

    /// The tables that may hold keys of a range.
    pub(crate) fn overlapping(&self, range: &KeyRange) -> impl Iterator<Item = &Table> {
        self.tables().filter(|table| {
            range.overlaps(
                table.metadata.key_range.min(),
                table.metadata.key_range.max(),
            )
        })
    }
}

/// The newest version of a key in one table.
pub(crate) fn find(table: &Table, key: &[u8]) -> lsm_tree::Result<Option<InternalValue>> {
    table.get(key, EVERYTHING, BloomBuilder::get_hash(key))
}

/// The table of a run that may hold a key.
fn table_for<'run>(run: &'run [Table], key: &[u8]) -> Option<&'run Table> {
    let index = run.partition_point(|table| table.metadata.key_range.max()[..] < *key);
    run.get(index)
        .filter(|table| table.metadata.key_range.min()[..] <= *key)
}

pub(crate) fn table_bytes(table: &Table) -> u64 {
    table.metadata.file_size
}

pub(crate) fn bytes_of<'table>(tables: impl Iterator<Item = &'table Table>) -> u64 {
    tables.map(table_bytes).sum()
}
