//! A slice of index builds and sweeps: the work of one ingest.

use std::collections::VecDeque;
use std::sync::Arc;

use backend::Direction;
use cql_mutation::{Postings, prefix_end};
use cql_schema::{Index, Table};
use cql_types::Token;

use crate::error::StorageError;
use crate::flush::sink::Sink;
use crate::flush::{FlushContext, Step, WorkBudget};
use crate::index::catalog::Indexes;
use crate::index::layout::{ENTRY_POSTINGS_BYTES_MAX, IndexId, RowKey, StoredPosting};
use crate::layout::key::parse_space_token;
use crate::layout::long_keys::KeyScan;
use crate::purge::rules::{SpaceRules, key_bounds};
use crate::space::SpaceRange;

/// Of one slice, for which a flush may have to wait: about a tenth of a second.
const SLICE: WorkBudget = WorkBudget {
    rows: 131_072,
    bytes: 64 << 20,
};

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
    left: WorkBudget,
    postings: Postings,
    /// The index that it has not finished, and about twice the tokens that a slice gets through.
    pub(super) span: Option<(IndexId, u64)>,
}

impl Slice {
    pub(super) fn new(
        sink: Sink,
        rules: Arc<SpaceRules>,
        tasks: VecDeque<(IndexId, SpaceRange)>,
    ) -> Self {
        Self {
            indexes: Arc::clone(&sink.postings.indexes),
            sink,
            rules,
            tasks,
            scan: None,
            left: SLICE,
            postings: Postings::default(),
            span: None,
        }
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
        let Some((id, locked, (table, index), mut mark)) = task else {
            self.sink.finish(context)?;
            return Ok(Step::Finished);
        };
        let is_build = !mark.is_built();
        let (from, start) = match mark.build_from {
            Some(_) => (&mut mark.build_from, id.space.0.to_be_bytes().to_vec()),
            None => (&mut mark.sweep_from, id.key(&[])),
        };
        // A build stops at the end of its lock, since flushes may be under way behind it.
        let lock_end = (is_build && locked.last < Token::MAX).then(|| key_bounds(locked).1);
        let span_to = |last: Token| {
            let tokens = last.0.abs_diff(locked.first.0).max(1);
            Some((id, tokens.saturating_mul(2)))
        };
        let mut scan = match self.scan.take() {
            Some(scan) => scan,
            None => {
                let end = lock_end.clone().unwrap_or_else(|| prefix_end(&start));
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
                if lock_end.is_some() {
                    // A gap between tablets must not take a slice for each doubling.
                    self.span = Some((id, u64::MAX));
                }
                *from = lock_end;
                self.tasks.pop_front();
                break;
            };
            if self.left.is_spent() || self.sink.postings.is_half_full() {
                let reached = parse_space_token(&key).filter(|_| is_build);
                self.span = span_to(reached.map_or(Token::MAX, |(_, token)| token));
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
