//! A view: the immutable tables of one version, and how a key is found in them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::suggestions::{DeletedRanges, Suggestions};
use backend::{Bytes, Error, FilterMemory, ReadOptions};
use lsm_tree::table::filter::standard_bloom::Builder as BloomBuilder;
use lsm_tree::{AbstractTree, AnyTree, InternalValue, SeqNo, Table};

use crate::discards::KeyRange;
use crate::error::{is_damage, translate};
use crate::filter_limit;
use crate::losses::{Loss, Losses};
use crate::opener::{OpenTree, Opener};
use crate::table::{
    BlockCache, LastBlocks, Lookup, TableReader, check_may_block, prefetch_restart_points,
};

/// Reads see all of a view: its tables are those of one version.
const EVERYTHING: SeqNo = SeqNo::MAX;

/// So many keys are looked up together; their blocks fit the processor's cache.
const BATCH_KEYS: usize = 64;

/// Tables in key order that do not overlap.
pub(crate) type Run = Vec<Arc<TableReader>>;

/// The tables of one version, the newest run first.
///
/// The directory comes last: a deleted table unlinks its file when it drops, and must do so before the directory is free
/// for another engine, which may use the same file name again.
#[derive(Clone)]
pub(crate) struct View {
    runs: Vec<Run>,
    filter_limit_bytes: u64,
    pub(crate) filter_memory: FilterMemory,
    losses: Arc<[Loss]>,
    /// Set by whoever meets a damaged block.
    damaged: Arc<AtomicBool>,
    pub(crate) suggestions: Arc<Suggestions>,
    /// What scans have found in these tables.
    pub(crate) deleted: Arc<DeletedRanges>,
    _directory: Arc<dyn Send + Sync>,
}

/// The reference of one thread to a view. Its count has a cache line of its own.
#[repr(align(128))]
pub(crate) struct ThreadView(pub(crate) Arc<View>);

impl Deref for ThreadView {
    type Target = View;

    fn deref(&self) -> &View {
        &self.0
    }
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
    /// The tables of the tree's newest version; those of `previous` keep what is pinned. Waits for an install that is in progress.
    pub(crate) fn of(open: &OpenTree, opener: &Opener, previous: Option<&Self>) -> Self {
        let (cache, directory) = (&opener.cache, Arc::clone(&open.directory));
        let (losses, suggestions) = (&opener.losses, &opener.suggestions);
        Self::of_tree(open.tree(), cache, losses, suggestions, directory, previous)
    }

    /// As [`View::of`], also for a tree that another engine drives. `directory` keeps its directory in use.
    pub(crate) fn of_tree(
        tree: Option<&AnyTree>,
        cache: &Arc<BlockCache>,
        losses: &Losses,
        suggestions: &Arc<Suggestions>,
        directory: Arc<dyn Send + Sync>,
        previous: Option<&Self>,
    ) -> Self {
        let known = previous.iter().flat_map(|view| view.runs.iter().flatten());
        // By address: a reopened tree has other files under the same numbers.
        let address = |table: &Table| std::ptr::from_ref(&table.metadata);
        let known = BTreeMap::from_iter(known.map(|reader| (address(reader.table()), reader)));
        let runs = tree.map_or_else(Vec::new, |tree| {
            let reader = |table: &Table| match known.get(&address(table)) {
                Some(reader) => Arc::clone(reader),
                None => Arc::new(TableReader::new(tree, table.clone(), Some(cache))),
            };
            let version = tree.current_version();
            let levels = version.iter_levels();
            levels
                .flat_map(|level| level.iter())
                .map(|run| run.iter().map(reader).collect())
                .collect()
        });
        let filter_limit_bytes = previous.map_or(u64::MAX, |view| view.filter_limit_bytes);
        Self {
            runs,
            filter_limit_bytes,
            filter_memory: FilterMemory::default(),
            losses: losses.list(),
            damaged: losses.damaged.clone(),
            suggestions: Arc::clone(suggestions),
            deleted: Arc::default(),
            _directory: directory,
        }
        .with_filter_limit(filter_limit_bytes)
    }

    /// The same tables, with no more than `bytes` of filters in use. Later views inherit the limit.
    pub(crate) fn with_filter_limit(mut self, bytes: u64) -> Self {
        self.filter_limit_bytes = bytes;
        self.filter_memory = filter_limit::apply(self.runs.iter_mut().flatten(), bytes);
        self
    }

    pub(crate) fn with_losses(self, losses: Arc<[Loss]>) -> Self {
        Self { losses, ..self }
    }

    pub(crate) fn losses(&self) -> &[Loss] {
        &self.losses
    }

    /// An error of a table. If a block is damaged, the next compaction looks for its table.
    pub(crate) fn failed(&self, doing: &'static str, error: lsm_tree::Error) -> Error {
        let error = translate(doing, error);
        if is_damage(&error) {
            self.damaged.store(true, Ordering::Release);
        }
        error
    }

    pub(crate) fn runs(&self) -> &[Run] {
        &self.runs
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.runs.iter().flatten().map(|reader| reader.table())
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.tables().map(table_bytes).sum()
    }

    /// The bytes of the files that `other` lacks.
    pub(crate) fn bytes_missing_in(&self, other: &Self) -> u64 {
        let ids = BTreeSet::from_iter(other.tables().map(Table::id));
        bytes_of(self.tables().filter(|table| !ids.contains(&table.id())))
    }

    /// About the bytes of the files' parts from `start` to `end`.
    pub(crate) fn bytes_between(&self, start: &[u8], end: &[u8]) -> u64 {
        let touched = self.runs.iter().flat_map(|run| {
            let first =
                run.partition_point(|reader| reader.table().metadata.key_range.max()[..] < *start);
            run.iter()
                .skip(first)
                .take_while(|reader| reader.table().metadata.key_range.min()[..] < *end)
        });
        // A file whose index cannot be read counts whole.
        let part = |reader: &TableReader| {
            Some(
                reader
                    .offset_of(end)?
                    .saturating_sub(reader.offset_of(start)?),
            )
        };
        touched
            .map(|reader| part(reader).unwrap_or_else(|| table_bytes(reader.table())))
            .sum()
    }

    /// The newest value of a key; newer runs hide older ones.
    pub(crate) fn get(
        &self,
        key: &[u8],
        lost: OnLoss,
        options: ReadOptions,
        last_blocks: Option<&LastBlocks>,
    ) -> Result<Option<Bytes>, Error> {
        if key.is_empty() {
            return Ok(None);
        }
        let loss = match lost {
            OnLoss::Fails => Loss::of_key(&self.losses, key),
            OnLoss::IsAbsent => None,
        };
        if let Some(loss) = loss {
            check_may_block(options).map_err(|error| self.failed("read a value", error))?;
            return self.get_after(loss, key);
        }
        let readers = self.runs.iter().filter_map(|run| table_for(run, key));
        Ok(self
            .first_version(readers, key, options, last_blocks)?
            .into_value())
    }

    fn first_version<'a>(
        &self,
        readers: impl Iterator<Item = &'a TableReader>,
        key: &[u8],
        options: ReadOptions,
        last_blocks: Option<&LastBlocks>,
    ) -> Result<Lookup, Error> {
        let hash = BloomBuilder::get_hash(key);
        for reader in readers {
            match reader
                .get(key, hash, options, last_blocks)
                .map_err(|error| self.failed("read a value", error))?
            {
                Lookup::Absent => {}
                found => return Ok(found),
            }
        }
        Ok(Lookup::Absent)
    }

    /// As [`View::get`] for each key. The keys of a batch mostly exist, or lie beside one that does. So where the oldest table
    /// has its block in the cache, it is searched without asking its filter, and the searches wait for memory together.
    pub(crate) fn multi_get(
        &self,
        keys: &[&[u8]],
        lost: OnLoss,
        options: ReadOptions,
        out: &mut Vec<Option<Bytes>>,
    ) -> Result<(), Error> {
        for keys in keys.chunks(BATCH_KEYS) {
            // Each block with its table and offset; for each key the number of its block.
            let (mut blocks, mut places) = (
                Vec::<(&TableReader, _, Bytes)>::with_capacity(keys.len()),
                [None; BATCH_KEYS],
            );
            for (key, place) in keys
                .iter()
                .zip(&mut places)
                .filter(|_| self.losses.is_empty())
            {
                let mut runs = self.runs.iter().enumerate().rev();
                let Some((run, reader)) =
                    runs.find_map(|(at, run)| Some((at, table_for(run, key)?)))
                else {
                    continue;
                };
                let Some(handle) = reader.block_of(key, options) else {
                    continue;
                };
                if !blocks.last().is_some_and(|(last, offset, _)| {
                    std::ptr::eq(*last, reader) && *offset == handle.offset()
                }) {
                    let Some(block) = reader.cached_block(&handle, key) else {
                        continue;
                    };
                    blocks.push((reader, handle.offset(), block));
                }
                *place = Some((run, blocks.len() - 1));
            }
            prefetch_restart_points(blocks.iter().map(|(_, _, block)| &block[..]));
            for (key, place) in keys.iter().zip(places) {
                let Some((run, (_, _, block))) =
                    place.and_then(|(run, block)| Some((run, blocks.get(block)?)))
                else {
                    out.push(self.get(key, lost, options, None)?);
                    continue;
                };
                let newer = self
                    .runs
                    .iter()
                    .take(run)
                    .filter_map(|run| table_for(run, key));
                let found = match self.first_version(newer, key, options, None)? {
                    Lookup::Absent => Lookup::in_block(block, key)
                        .map_err(|error| self.failed("read a value", error))?,
                    found => found,
                };
                out.push(found.into_value());
            }
        }
        Ok(())
    }

    /// The value of a key in a lost range, if it was written after the loss. A key is never absent there: repair deletes
    /// outdated entries before it has their successors.
    #[cold]
    fn get_after(&self, loss: &Loss, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let mut versions = self
            .runs
            .iter()
            .filter_map(|run| table_for(run, key))
            .filter_map(|reader| reader.checked(find(reader.table(), key)).transpose());
        let newest = versions
            .next()
            .transpose()
            .map_err(|error| self.failed("read a value", error))?;
        let item = newest
            .filter(|item| !loss.outdates(item.key.seqno) && !item.key.is_tombstone())
            .ok_or_else(|| loss.error())?;
        Ok(Some(item.value.into()))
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
fn table_for<'run>(run: &'run Run, key: &[u8]) -> Option<&'run TableReader> {
    let index = run.partition_point(|reader| reader.table().metadata.key_range.max()[..] < *key);
    let reader = run.get(index)?;
    (reader.table().metadata.key_range.min()[..] <= *key).then_some(reader)
}

pub(crate) fn table_bytes(table: &Table) -> u64 {
    table.metadata.file_size
}

pub(crate) fn bytes_of<'table>(tables: impl Iterator<Item = &'table Table>) -> u64 {
    tables.map(table_bytes).sum()
}
