//! Tombstone GC: purges range and partition tombstones once their grace has passed and nothing older is left.
//!
//! ```text
//!  round: every partition that is due    page: some of them, in key order    batch: one ingest, then other jobs run
//! ```
//!
//! The index says which partitions to look at and when, so the cost follows the tombstones, not the data.
//! For each partition the rows under its deletions are read. What is older than a deletion goes; that is also the proof
//! that nothing older remains, since nobody else writes and all memtables are above the purge watermark.
//!
//! A batch shares its rows and bytes among the partitions of its page, and a partition that needs more goes on in the
//! next round where it stopped: none holds up the others. Rounds follow each other until nothing is due.
//!
//! Flushes go first. Only when they have merged as many rows as a batch looks at, one batch goes before the next flush:
//! what writers leave behind is cleaned as fast as they write, or they wait for it.
//!
//! It also forgets the marks of dead spaces of which nothing is left: neither in the engine nor pinned, so neither in a
//! memtable nor in a log that a replay would read. Numbers never come back, so nobody asks for such a space again.

mod batch;
mod cursor;
mod index;
mod partition;

use std::collections::VecDeque;
use std::time::Duration;

use node_env::LoopPoll;

use self::batch::GcBatch;
pub(crate) use self::cursor::GcCursors;
use self::index::{DuePartition, IndexPage};
use super::worker::Completion;
use super::{FlushContext, Step, WorkBudget};
use crate::error::StorageError;

/// How often the index is looked at while nothing is due.
const ROUND_EVERY: Duration = Duration::from_secs(60);

/// How long it waits for compactions before it looks again.
const COMPACTION_WAIT: Duration = Duration::from_secs(1);

/// Tombstone GC of a node.
pub(super) struct TombstoneGc {
    round: Round,
    /// Partitions that the next batches look at.
    page: VecDeque<DuePartition>,
    batch: Option<GcBatch>,
    /// Some partitions of this round need another visit.
    again: bool,
    /// Who waits for the end of this round, and who for that of the next one.
    waiting: Vec<Completion>,
    requested: Vec<Completion>,
}

/// Where a round is.
enum Round {
    /// The next one begins at this time.
    After(Duration),
    /// It begins with the next batch.
    Begins,
    /// The next page begins with this entry of the index.
    IndexPage(Vec<u8>),
    /// There is no other page.
    Ends,
}

impl TombstoneGc {
    pub(super) fn new(context: &FlushContext) -> Self {
        Self {
            round: Round::After(context.clock.monotonic() + ROUND_EVERY),
            page: VecDeque::new(),
            batch: None,
            again: false,
            waiting: Vec::new(),
            requested: Vec::new(),
        }
    }

    /// Begins a round as soon as possible, and answers when it has ended.
    pub(super) fn request(&mut self, done: Completion) {
        self.requested.push(done);
    }

    /// Whether a batch has begun: nobody else may merge before its end.
    pub(super) fn is_merging(&self) -> bool {
        self.batch.is_some()
    }

    /// Whether flushes have merged so much since the last batch that the next one goes before them.
    pub(super) fn is_behind_flushes(&self, context: &FlushContext) -> bool {
        context.tombstone_gc.merged_rows >= WorkBudget::GC_BATCH.rows as u64
            && self.sleeps_for(context).is_zero()
            && !context.is_compaction_behind()
    }

    /// Gives up the batch in progress: the node stops.
    pub(super) fn stop(&mut self) {
        self.batch = None;
    }

    fn sleeps_for(&self, context: &FlushContext) -> Duration {
        match self.round {
            Round::After(time) if self.requested.is_empty() && !context.tombstone_gc.is_due => {
                time.saturating_sub(context.clock.monotonic())
            }
            Round::After(_) | Round::Begins | Round::IndexPage(_) | Round::Ends => Duration::ZERO,
        }
    }

    /// Does a bit of the batch in progress, begins the next one, or says when to come again.
    pub(super) fn poll(&mut self, context: &mut FlushContext) -> LoopPoll {
        let early = self.sleeps_for(context);
        if !early.is_zero() {
            return LoopPoll::IdleFor(early);
        }
        if self.batch.is_none() && context.is_compaction_behind() {
            return LoopPoll::IdleFor(COMPACTION_WAIT);
        }
        match self.step(context) {
            Ok(Step::More) => {}
            Ok(Step::Finished) => {
                self.sleep(context);
                for done in self.waiting.drain(..) {
                    done.complete(Ok(()));
                }
            }
            Err(error) => {
                tracing::warn!(error = %error, "tombstone GC failed, will retry");
                self.sleep(context);
                if let Some(done) = self.waiting.pop() {
                    done.complete(Err(error));
                }
            }
        }
        LoopPoll::Again
    }

    fn sleep(&mut self, context: &mut FlushContext) {
        self.batch = None;
        self.page.clear();
        self.round = Round::After(context.clock.monotonic() + ROUND_EVERY);
        context.tombstone_gc.merged_rows = 0;
    }

    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        if let Some(batch) = &mut self.batch {
            if let Step::Finished = batch.step(context, &mut self.page)? {
                self.again |= batch.again;
                self.batch = None;
            }
            return Ok(Step::More);
        }
        if self.page.is_empty()
            && let Round::Ends = self.round
        {
            if !self.again {
                return Ok(Step::Finished);
            }
            self.round = Round::Begins;
        }
        self.batch = Some(self.begin_batch(context)?);
        Ok(Step::More)
    }

    /// A batch, and a page for it if the last one is done with.
    fn begin_batch(&mut self, context: &mut FlushContext) -> Result<GcBatch, StorageError> {
        let mut batch = GcBatch::new(context);
        if self.page.is_empty() {
            let from = match std::mem::replace(&mut self.round, Round::Ends) {
                Round::IndexPage(entry) => Some(entry),
                Round::After(_) | Round::Begins | Round::Ends => {
                    self.waiting.append(&mut self.requested);
                    (self.again, context.tombstone_gc.is_due) = (false, false);
                    batch.forget_reclaimed(context)?;
                    None
                }
            };
            let page = IndexPage::read(&batch.sink.reader, from, batch.now)?;
            batch.drop_damaged(page.damaged);
            self.page = page.due;
            if let Some(next) = page.next {
                self.round = Round::IndexPage(next);
            }
        }
        batch.share_among(self.page.len());
        Ok(batch)
    }
}
