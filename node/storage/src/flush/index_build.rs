//! Builds, sweeps and removes attached indexes, in slices between the other jobs of the flush worker.
//!
//! A *build* adds the postings of the entries from the mark on. A *sweep* follows it if postings may be surplus, and deletes
//! those that their rows do not have. A slice is one ingest of postings and marks, so both resume after a crash.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use backend::Direction;
use cql_mutation::{Postings, prefix_end};
use cql_schema::{Index, Table};

use super::lost_postings::{has_lost_postings, has_lost_rows, restart_builds};
use super::sink::Sink;
use super::{FlushContext, Step, WorkBudget};
use crate::error::StorageError;
use crate::index::catalog::Indexes;
use crate::index::layout::{ENTRY_POSTINGS_BYTES_MAX, IndexId, RowKey, StoredPosting};
use crate::index::mark::Mark;
use crate::last_error::LastError;
use crate::layout::key::parse_space_token;
use crate::layout::long_keys::KeyScan;
use crate::purge::rules::SpaceRules;

/// Of one slice, for which a flush may have to wait: about a tenth of a second.
const SLICE: WorkBudget = WorkBudget {
    rows: 131_072,
    bytes: 64 << 20,
};

/// Reading a row by its key is as much work as scanning so many.
const LOOKUP_ROWS: usize = 4;

/// A sweep keeps a posting that it has not found in so many parts of its row.
const PARTS_MAX: usize = 256;

/// The wait after a failure, and for compactions to catch up.
const RETRY: Duration = Duration::from_secs(1);

/// How often it looks whether compactions have removed the postings of dropped indexes.
const RECLAIM_EVERY: Duration = Duration::from_secs(60);

/// After so many other jobs a slice goes first, so that a build ends under any load.
const JOBS_PER_SLICE: u32 = 4;

/// The index work of a node.
#[derive(Default)]
pub(super) struct IndexBuilder {
    slice: Option<Slice>,
    /// When to look for work without a change of the catalog.
    due: Option<Duration>,
    /// Jobs that have begun since the last slice.
    pub(super) jobs: u32,
    /// The dropped indexes that the engine knows of.
    discarded: BTreeSet<IndexId>,
    last_error: LastError,
}

impl IndexBuilder {
    /// Whether a slice has begun: nobody else may merge before its end.
    pub(super) const fn is_merging(&self) -> bool {
        self.slice.is_some()
    }

    pub(super) const fn is_starved(&self) -> bool {
        self.jobs >= JOBS_PER_SLICE
    }

    /// Gives up the slice in progress: the node stops.
    pub(super) fn stop(&mut self) {
        self.slice = None;
    }

    /// Begins a slice if one is due. Otherwise returns how long it may sleep, if that has a limit.
    pub(super) fn begin(&mut self, context: &mut FlushContext) -> Option<Duration> {
        self.jobs = 0;
        if !self.last_error.is_failing() && has_lost_postings(context) {
            self.due = Some(Duration::ZERO);
        }
        if self.due.is_none() && !context.indexes.is_changed() {
            return None;
        }
        let now = context.clock.monotonic();
        let wait = self
            .due
            .map_or(Duration::ZERO, |due| due.saturating_sub(now));
        if !wait.is_zero() && !context.indexes.is_changed() {
            return Some(wait);
        }
        if context.is_compaction_behind() {
            return Some(RETRY);
        }
        context.indexes.take_change();
        self.due = None;
        match self.plan(context) {
            Ok(slice) => self.slice = Some(slice),
            Err(error) => self.failed(context, &error),
        }
        self.due.map(|due| due.saturating_sub(now))
    }

    fn plan(&mut self, context: &mut FlushContext) -> Result<Slice, StorageError> {
        restart_builds(context)?;
        let (mut sink, rules) = (Sink::of_background_work(context), context.spaces.rules());
        let indexes = Arc::clone(&sink.postings.indexes);
        self.remove_dropped(context, &rules, &mut sink)?;
        let (mut tasks, lost) = (Vec::new(), context.engine.damage().lost);
        for id in indexes.defined() {
            let is_requested = indexes.must_rebuild(id);
            let mark = match indexes.marks().get(&id) {
                None => Mark::new(),
                Some(mark) if is_requested || !mark.is_current() => Mark::stale(),
                Some(mark) => mark.clone(),
            };
            if mark.build_from.is_some() || mark.sweep_from.is_some() {
                context.format.raise()?;
                if has_lost_rows(&lost, id.space) {
                    self.due = Some(context.clock.monotonic() + RETRY);
                } else {
                    tasks.push((mark.is_built(), id));
                }
                sink.postings.restarted.extend(is_requested.then_some(id));
                sink.postings.set_mark(id, Some(mark));
            }
        }
        // Reads wait for builds, and not for sweeps.
        tasks.sort_unstable();
        let tasks = tasks.into_iter().map(|(_, id)| id).collect();
        Ok(Slice {
            sink,
            rules,
            indexes,
            tasks,
            scan: None,
            left: SLICE,
            postings: Postings::default(),
        })
    }

    /// Discards the postings of dropped indexes and spaces. A mark goes last, so that a restart discards them again.
    fn remove_dropped(
        &mut self,
        context: &FlushContext,
        rules: &SpaceRules,
        sink: &mut Sink,
    ) -> Result<(), StorageError> {
        let indexes = Arc::clone(&sink.postings.indexes);
        self.discarded.retain(|id| indexes.marks().contains_key(id));
        let is_dropped = |id: &&IndexId| indexes.is_dropped(**id) || rules.is_dropped(id.space);
        for &id in indexes.marks().keys().filter(is_dropped) {
            let (start, end) = id.bounds();
            context.indexes.vectors.forget(id);
            if !self.discarded.contains(&id) {
                context.engine.discard_range(&start, Some(&end))?;
                context.compactor.wake();
                self.discarded.insert(id);
            } else if context.engine.stats().pending_discards == 0
                && sink
                    .reader
                    .scan(start, end, Direction::Forward)?
                    .next()?
                    .is_none()
            {
                sink.postings.set_mark(id, None);
                continue;
            }
            self.due = Some(context.clock.monotonic() + RECLAIM_EVERY);
        }
        Ok(())
    }

    /// Does a bit of the slice in progress.
    pub(super) fn step(&mut self, context: &FlushContext) {
        let Some(mut slice) = self.slice.take() else {
            return;
        };
        match slice.step(context) {
            Ok(Step::More) => self.slice = Some(slice),
            Ok(Step::Finished) => drop(self.last_error.clear()),
            Err(error) => self.failed(context, &error),
        }
    }

    fn failed(&mut self, context: &FlushContext, error: &StorageError) {
        if self.last_error.record(error) {
            tracing::warn!(%error, "index build failed, will retry");
        }
        // If a block that it reads is damaged, the next compaction puts it out of the way.
        context.compactor.wake();
        self.due = Some(context.clock.monotonic() + RETRY);
    }
}

/// The work of one ingest.
struct Slice {
    sink: Sink,
    rules: Arc<SpaceRules>,
    indexes: Arc<Indexes>,
    tasks: VecDeque<IndexId>,
    /// Of the first task: over entries in a build, over postings in a sweep.
    scan: Option<KeyScan>,
    left: WorkBudget,
    postings: Postings,
}

impl Slice {
    fn step(&mut self, context: &FlushContext) -> Result<Step, StorageError> {
        let indexes = Arc::clone(&self.indexes);
        let task = self.tasks.front().and_then(|&id| {
            Some((
                id,
                indexes.definition(id)?,
                self.sink.postings.mark(id)?.clone(),
            ))
        });
        let Some((id, (table, index), mut mark)) = task else {
            self.sink.finish(context)?;
            return Ok(Step::Finished);
        };
        let is_build = !mark.is_built();
        let (from, start) = match mark.build_from {
            Some(_) => (&mut mark.build_from, id.space.0.to_be_bytes().to_vec()),
            None => (&mut mark.sweep_from, id.key(&[])),
        };
        let mut scan = match self.scan.take() {
            Some(scan) => scan,
            None => {
                let end = prefix_end(&start);
                self.sink.reader.scan(
                    start.max(from.take().unwrap_or_default()),
                    end,
                    Direction::Forward,
                )?
            }
        };
        let mut step = WorkBudget::STEP;
        loop {
            if step.is_spent() {
                self.scan = Some(scan);
                return Ok(Step::More);
            }
            let Some((key, value)) = scan.next()? else {
                *from = None;
                self.tasks.pop_front();
                break;
            };
            if self.left.is_spent() || self.sink.postings.is_half_full() {
                *from = Some(key.to_vec());
                self.tasks.clear();
                break;
            }
            step.spend(value.len());
            self.left.spend(value.len());
            if is_build {
                self.build(id, (table, index), &key, &value);
                context.counters.index_build_rows.add(1);
            } else if !self.is_needed(id, (table, index), &key, &value)? {
                self.sink.postings.delete(id, &key);
            }
        }
        self.sink.postings.set_mark(id, Some(mark));
        Ok(Step::More)
    }

    fn build(&mut self, id: IndexId, (table, index): (&Table, &Index), key: &[u8], value: &[u8]) {
        let is_alive =
            parse_space_token(key).is_some_and(|(space, token)| !self.rules.is_dead(space, token));
        if let Some(row) = RowKey::of_entry(table, key).filter(|_| is_alive) {
            self.sink
                .postings
                .add(id, (table, index), &row, None, Some(value));
        }
    }

    /// Whether the row of a posting has it, or may have it.
    fn is_needed(
        &mut self,
        id: IndexId,
        (table, index): (&Table, &Index),
        key: &[u8],
        value: &[u8],
    ) -> Result<bool, StorageError> {
        let stored = StoredPosting::parse(key, value);
        let alive = stored.filter(|stored| {
            stored
                .token()
                .is_some_and(|token| !self.rules.is_dead(id.space, token))
        });
        let Some((wanted, row)) =
            alive.and_then(|stored| Some((stored.posting, RowKey::of_position(stored.position)?)))
        else {
            return Ok(false);
        };
        let has_it = |key: &RowKey<'_>, value: &[u8]| {
            let Some(row) = key.with_value(value) else {
                return false;
            };
            self.postings
                .set(table, index, &row, ENTRY_POSTINGS_BYTES_MAX);
            self.left.rows = self
                .left
                .rows
                .saturating_sub(LOOKUP_ROWS + self.postings.iter().len() / LOOKUP_ROWS);
            self.left.spend(value.len());
            self.postings
                .iter()
                .any(|posting| (posting.term, posting.path) == (wanted.term, wanted.path))
        };
        let found = row.find(&self.sink.reader, table, id.space, PARTS_MAX, has_it)?;
        Ok(found.unwrap_or(true))
    }
}
