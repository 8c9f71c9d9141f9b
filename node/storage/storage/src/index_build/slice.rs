//! A slice of index builds and sweeps: the work of one ingest.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use backend::Direction;
use cql_mutation::{Postings, prefix_end};
use cql_schema::{Index, Table};
use cql_types::Token;
use node_env::injected_bug;

use super::parallel::ParallelTask;
use super::parts::{Parts, Source, add_postings};
use crate::error::StorageError;
use crate::flush::list_time::ListTime;
use crate::flush::offload::OffloadThreads;
use crate::flush::sink::Sink;
use crate::flush::{FlushContext, Step, WorkBudget};
use crate::index::catalog::Indexes;
use crate::index::layout::{ENTRY_POSTINGS_BYTES_MAX, IndexId, RowKey, StoredPosting};
use crate::index::mark::Mark;
use crate::layout::key::parse_space_token;
use crate::layout::long_keys::KeyScan;
use crate::space::SpaceRange;
use crate::spaces::rules::{SpaceRules, key_bounds};

/// Of one slice, for which a flush may have to wait: about a tenth of a second.
const SLICE: WorkBudget = WorkBudget {
    rows: 131_072,
    bytes: 64 << 20,
};

/// A slice that is read in parts, or beside others, should use so many thousandths of its limits. One
/// that reaches them wastes the parts that follow, or leaves a gap.
const DIVIDED_PERMILLE: u128 = 750;

/// Reading a row by its key is as much work as scanning so many.
const LOOKUP_ROWS: usize = 4;

/// A sweep keeps a posting that it has not found in so many parts of its row.
const PARTS_MAX: usize = 256;

/// The work of one ingest.
pub(super) struct Slice {
    sink: Sink,
    rules: Arc<SpaceRules>,
    indexes: Arc<Indexes>,
    /// Each has the tokens that the job has locked.
    tasks: VecDeque<(IndexId, SpaceRange)>,
    /// Of the first task: over entries in a build, over postings in a sweep.
    scan: Option<KeyScan>,
    threads: Arc<OffloadThreads>,
    /// The tokens of the first task that follow those of `scan`.
    parts: Option<Parts>,
    /// Its only task, if that runs beside others of its index.
    parallel: Option<ParallelTask>,
    left: WorkBudget,
    postings: Postings,
    /// The index that it has not finished, and how many tokens its next slice should lock.
    pub(super) span: Option<(IndexId, u64)>,
    /// The time that offload threads have worked for it.
    pub(super) offloaded: Duration,
}

impl Slice {
    pub(super) fn new(
        sink: Sink,
        rules: Arc<SpaceRules>,
        tasks: VecDeque<(IndexId, SpaceRange)>,
        threads: Arc<OffloadThreads>,
        parallel: Option<ParallelTask>,
    ) -> Self {
        Self {
            indexes: Arc::clone(&sink.postings.indexes),
            sink,
            rules,
            tasks,
            scan: None,
            threads,
            parts: None,
            parallel,
            left: SLICE,
            postings: Postings::default(),
            span: None,
            offloaded: Duration::ZERO,
        }
    }

    /// Whether only its ingest is left.
    pub(super) fn is_read(&self) -> bool {
        self.tasks.is_empty()
    }

    pub(super) fn step(&mut self, context: &FlushContext) -> Result<Step, StorageError> {
        let indexes = Arc::clone(&self.indexes);
        let task = self.tasks.front().and_then(|&(id, locked)| {
            Some((
                id,
                locked,
                indexes.definition(id)?,
                self.sink.postings.mark(id)?.clone(),
            ))
        });
        let Some((id, locked, (table, index), mark)) = task else {
            let before = context.offloaded.so_far();
            self.sink.finish(context)?;
            self.offloaded += context.offloaded.so_far().saturating_sub(before);
            return Ok(Step::Finished);
        };
        // The slice has locked the whole table, so no other job changes the lists while it reads.
        let list_time = index.vector().is_some().then(|| ListTime::start(context));
        let step = self.read(id, locked, (table, index), mark, context)?;
        if let Some(time) = list_time {
            time.count(None, context);
        }
        Ok(step)
    }

    /// Takes one step of the first task.
    fn read(
        &mut self,
        id: IndexId,
        locked: SpaceRange,
        (table, index): (&Arc<Table>, &Index),
        mut mark: Mark,
        context: &FlushContext,
    ) -> Result<Step, StorageError> {
        if let Some(task) = &self.parallel {
            mark.build_from = Some(task.from.clone());
        }
        let is_build = !mark.is_built();
        let (from, start) = match mark.build_from {
            Some(_) => (&mut mark.build_from, id.space.0.to_be_bytes().to_vec()),
            None => (&mut mark.sweep_from, id.key(&[])),
        };
        // A build stops at the end of its lock, since flushes may be under way behind it.
        let lock_end = (is_build && locked.last < Token::MAX).then(|| key_bounds(locked).1);
        // The time of a vector index goes into its lists, whose work is shared when the slice ends.
        let is_divided = is_build && self.threads.count > 0 && index.vector().is_none();
        let is_fitted = is_divided || self.parallel.is_some();
        let mut scan = match self.scan.take() {
            Some(scan) => scan,
            None => {
                let end = lock_end.clone().unwrap_or_else(|| prefix_end(&start));
                let keys = start.max(from.take().unwrap_or_default())..end;
                // Only a lock that ends early has about the rows of one slice.
                let divided = (is_divided && lock_end.is_some()).then_some(locked);
                self.begin_scan(id, keys, divided, context)?
            }
        };
        let mut step = WorkBudget::STEP;
        loop {
            if step.is_spent() {
                self.scan = Some(scan);
                return Ok(Step::More);
            }
            let Some((key, value)) = scan.next()? else {
                self.scan = self.next_unread_part(context)?;
                if self.scan.is_some() {
                    return Ok(Step::More);
                }
                if is_fitted && lock_end.is_some() && self.left.rows < SLICE.rows {
                    self.span = Some((id, self.next_span(locked.first, locked.last, true)));
                } else if lock_end.is_some() {
                    // A gap between tablets must not take a slice for each doubling.
                    self.span = Some((id, u64::MAX));
                }
                *from = lock_end;
                self.tasks.pop_front();
                break;
            };
            if self.left.is_spent() || self.sink.postings.is_half_full() {
                let reached = parse_space_token(&key).filter(|_| is_build);
                let reached = reached.map_or(Token::MAX, |(_, token)| token);
                self.span = Some((id, self.next_span(locked.first, reached, is_fitted)));
                *from = Some(key.to_vec());
                self.tasks.clear();
                break;
            }
            step.spend(value.len());
            self.left.spend(value.len());
            if is_build {
                let (postings, entry) = (&mut self.sink.postings, (&key[..], &value[..]));
                add_postings(postings, &self.rules, (id, &**table, index), entry);
                context.counters.index_build_rows.add(1);
            } else if !self.is_needed(id, (table, index), &key, &value)? {
                self.sink.postings.delete(id, &key);
            }
        }
        self.parts = None;
        self.end_task(id, mark, context);
        Ok(Step::More)
    }

    /// Notes that a task has got as far as `mark` says.
    fn end_task(&mut self, id: IndexId, mark: Mark, context: &FlushContext) {
        let Some(task) = self.parallel.take() else {
            self.sink.postings.set_mark(id, Some(mark));
            return;
        };
        if !task.moves_mark {
            let rows = SLICE.rows - self.left.rows;
            context.counters.index_build_parallel_rows.add(rows as u64);
        }
        let end = mark.build_from.unwrap_or_else(|| key_bounds(task.locked).1);
        self.sink
            .postings
            .add_built(id, task.from..end, task.moves_mark);
    }

    /// The scan of a task's keys, or of their first part if their tokens are to be `divided`.
    fn begin_scan(
        &mut self,
        id: IndexId,
        mut keys: Range<Vec<u8>>,
        divided: Option<SpaceRange>,
        context: &FlushContext,
    ) -> Result<KeyScan, StorageError> {
        if let Some(locked) = divided {
            let source = Source {
                id,
                indexes: Arc::clone(&self.indexes),
                rules: Arc::clone(&self.rules),
                reader: self.sink.reader.clone(),
            };
            let (parts, end) = Parts::start(source, locked, SLICE, &self.threads, context);
            (self.parts, keys.end) = (Some(parts), end);
        }
        let reader = &self.sink.reader;
        reader.scan(keys.start, keys.end, Direction::Forward)
    }

    /// Takes the postings of the next parts, up to one that is not read to its end, and returns the scan of its rest.
    fn next_unread_part(
        &mut self,
        context: &FlushContext,
    ) -> Result<Option<KeyScan>, StorageError> {
        let Some(parts) = &mut self.parts else {
            return Ok(None);
        };
        while let Some(mut part) = parts.take_next()? {
            let is_read = part.is_done || injected_bug!(context.bugs, IndexSkipsUnreadPart);
            let rest = (!is_read).then(|| part.take_scan(&self.sink.reader));
            self.left.rows = self.left.rows.saturating_sub(part.rows);
            self.left.bytes = self.left.bytes.saturating_sub(part.bytes);
            self.offloaded += part.time;
            context.counters.index_build_rows.add(part.rows as u64);
            let offloaded_rows = &context.counters.index_build_offloaded_rows;
            offloaded_rows.add(part.rows as u64);
            self.sink.postings.append(part.postings);
            if rest.is_some() {
                return rest.transpose();
            }
        }
        Ok(None)
    }

    /// How many tokens the next slice should lock, after this one has got from `first` to `last`.
    fn next_span(&self, first: Token, last: Token, is_fitted: bool) -> u64 {
        let tokens = last.0.abs_diff(first.0).max(1);
        if !is_fitted {
            return tokens.saturating_mul(2);
        }
        let permille = |used: usize, limit: usize| 1_000 * used as u128 / limit as u128;
        let postings = &self.sink.postings;
        let used = permille(SLICE.rows - self.left.rows, SLICE.rows)
            .max(permille(SLICE.bytes - self.left.bytes, SLICE.bytes))
            .max(permille(postings.bytes(), postings.half_bytes()));
        u64::try_from(u128::from(tokens) * DIVIDED_PERMILLE / used.max(1)).unwrap_or(u64::MAX)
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
