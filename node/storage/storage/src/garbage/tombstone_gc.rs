//! Tombstone GC: purges range and partition tombstones once their grace has passed and nothing older is left.
//!
//! ```text
//!  round: every partition that is due    page: some of them, in key order    batch: one ingest, then other jobs run
//! ```
//!
//! The index says which partitions to look at and when, so the cost follows the tombstones, not the data.
//! For each partition the rows under its deletions are read. What is older than a deletion goes; that is also the proof
//! that nothing older remains, since the batch locks the partition and all memtables are above the purge watermark.
//!
//! A batch shares its rows and bytes among the partitions of its page, and a partition that needs more goes on in the
//! next round where it stopped: none holds up the others. Rounds follow each other until nothing is due. A partition that
//! keeps very many range tombstones then pauses in proportion to them.
//!
//! A page is divided among the flush workers, whose batches run side by side.
//!
//! Flushes go first. Only when they have merged as many rows as a batch looks at, batches go before the next flush,
//! for half a second at most. That slows writers down without refusing them; if they delete faster still, tombstones stay longer.
//!
//! The index also names large rows that may die, since no compaction can remove one as a whole: see [`large_row`].
//!
//! It also forgets the marks of dead spaces of which nothing is left: neither in the engine nor pinned, so neither in a
//! memtable nor in a log that a replay would read. Numbers never come back, so nobody asks for such a space again.

mod batch;
mod index;
mod large_row;
mod partition;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cql_types::Space;
use parking_lot::Mutex;

use self::batch::GcBatch;
use self::index::{DuePartition, IndexPage};
use crate::error::StorageError;
use crate::flush::completion::Completion;
use crate::flush::range_locks::{DICTIONARIES, LockSet};
use crate::flush::{FlushContext, FlushJob, Step, WorkBudget};
use crate::layout::key::SpaceToken;
use crate::layout::long_keys::Reader;
use crate::space::SpaceRange;

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::flush::tombstone_gc";

/// How often the index is looked at while nothing is due.
const ROUND_EVERY: Duration = Duration::from_secs(60);

/// How long it waits for compactions before it looks again.
const COMPACTION_WAIT: Duration = Duration::from_secs(1);

/// The pause before the next round, if this one has passed over partitions whose compactions are behind.
const POSTPONED_WAIT: Duration = Duration::from_secs(10);

/// Fewer partitions are not worth an ingest of their own.
const PARTITIONS_PER_WORKER_MIN: usize = 16;

/// Tombstone GC of a node.
pub(crate) struct TombstoneGc {
    /// Among so many workers a page is divided.
    workers: usize,
    /// It is held while a page is read.
    schedule: Mutex<Schedule>,
    /// Who waits for the end of the next round.
    requested: Mutex<Vec<Completion>>,
}

struct Schedule {
    round: Round,
    /// The parts of the page that no worker has taken.
    plans: VecDeque<GcPlan>,
    /// Plans that workers have taken and not finished.
    claimed: usize,
    /// Some partitions of this round need another visit.
    again: bool,
    /// This round has passed over partitions whose compactions are behind.
    has_postponed: bool,
    /// Who waits for the end of this round.
    waiting: Vec<Completion>,
}

/// Where a round is.
enum Round {
    /// The next one begins at this time.
    After(Duration),
    /// The next page begins with this entry of the index.
    IndexPage(Vec<u8>),
    /// There is no other page.
    Ends,
}

/// What one batch is to look at.
#[derive(Default)]
pub(crate) struct GcPlan {
    /// They ascend.
    due: VecDeque<DuePartition>,
    /// Entries of the index that name no partition.
    damaged: Vec<Vec<u8>>,
    /// Dropped spaces of which nothing may be left.
    dropped: BTreeSet<Space>,
    /// Another worker would find a plan too.
    pub(crate) leaves_work: bool,
}

impl GcPlan {
    pub(crate) fn lock_set(&self) -> LockSet {
        let tokens = self.due.iter();
        let dropped = self.dropped.iter().copied().map(SpaceRange::whole);
        let dictionaries = (!self.dropped.is_empty()).then_some(DICTIONARIES);
        LockSet::of_tokens(tokens.map(|due| SpaceToken::new(due.space, due.token)))
            .with_ranges(dropped.chain(dictionaries))
    }
}

impl TombstoneGc {
    /// `now` is on the monotonic clock.
    pub(crate) fn new(workers: usize, now: Duration) -> Self {
        Self {
            workers: workers.max(1),
            schedule: Mutex::new(Schedule {
                round: Round::After(now + ROUND_EVERY),
                plans: VecDeque::new(),
                claimed: 0,
                again: false,
                has_postponed: false,
                waiting: Vec::new(),
            }),
            requested: Mutex::default(),
        }
    }

    /// Begins a round as soon as possible, and answers when it has ended.
    pub(crate) fn request(&self, done: Completion) {
        self.requested.lock().push(done);
    }

    /// The node stops, so no round will end.
    pub(crate) fn stop(&self) {
        self.schedule.lock().waiting.clear();
        self.requested.lock().clear();
    }

    /// Whether flushes have merged so much since the last batch that the next one, if any is due, goes before them.
    pub(crate) fn is_behind_flushes(context: &FlushContext) -> bool {
        context.tombstone_gc.merged_rows.load(Relaxed) >= WorkBudget::GC_BATCH.rows as u64
    }

    /// Takes the next plan. The error is the time after which there may be one.
    pub(crate) fn claim(&self, context: &FlushContext) -> Result<GcPlan, Duration> {
        let schedule = &mut *self.schedule.lock();
        loop {
            if let Round::After(time) = schedule.round
                && self.requested.lock().is_empty()
                && !context.tombstone_gc.is_due.load(Relaxed)
                && let Some(early) = time.checked_sub(context.clock.monotonic())
                && !early.is_zero()
            {
                return Err(early);
            }
            // Every batch writes the index.
            if context.is_compaction_behind(SpaceRange::whole(Space::CLEANUP)) {
                return Err(COMPACTION_WAIT);
            }
            if let Some(mut plan) = schedule.plans.pop_front() {
                plan.due.retain(|due| {
                    let (space, first, last) = (due.space, due.token, due.token);
                    let waits = context.is_compaction_behind(SpaceRange { space, first, last });
                    schedule.has_postponed |= waits;
                    !waits
                });
                schedule.claimed += 1;
                plan.leaves_work = !schedule.plans.is_empty();
                return Ok(plan);
            }
            let from = match &schedule.round {
                Round::IndexPage(entry) => Some(entry.clone()),
                // The worker that ends the last batch comes here again.
                Round::After(_) | Round::Ends if schedule.claimed > 0 => return Err(ROUND_EVERY),
                Round::Ends if !schedule.again => {
                    schedule.sleep(context);
                    if schedule.has_postponed {
                        schedule.round = Round::After(context.clock.monotonic() + POSTPONED_WAIT);
                        continue;
                    }
                    for done in schedule.waiting.drain(..) {
                        done.complete(Ok(()));
                    }
                    continue;
                }
                Round::After(_) | Round::Ends => {
                    schedule.waiting.append(&mut self.requested.lock());
                    (schedule.again, schedule.has_postponed) = (false, false);
                    context.tombstone_gc.is_due.store(false, Relaxed);
                    None
                }
            };
            if let Err(error) = self.read_page(schedule, from, context) {
                schedule.failed(error, context);
            }
        }
    }

    /// Makes at least one plan. The page may be out of date when its batches run, since they read each partition anew.
    fn read_page(
        &self,
        schedule: &mut Schedule,
        from: Option<Vec<u8>>,
        context: &FlushContext,
    ) -> Result<(), StorageError> {
        let rules = context.catalogs.spaces.rules();
        let dropped = rules.dead_ranges().filter(|range| {
            from.is_none()
                && *range == SpaceRange::whole(range.space)
                && !context.catalogs.watermarks.is_pinned(range.space)
        });
        let dropped = dropped.map(|range| range.space).collect();
        let reader = Reader::for_flush(&*context.engine);
        let notes = &context.catalogs.statistics.large_rows;
        let mut page = IndexPage::read(&reader, from, context.clock.purge_seconds(), notes)?;
        schedule.round = page.next.map_or(Round::Ends, Round::IndexPage);
        let share = page.due.len().div_ceil(self.workers);
        let share = share.max(PARTITIONS_PER_WORKER_MIN);
        let mut plan = GcPlan {
            damaged: page.damaged,
            dropped,
            ..GcPlan::default()
        };
        loop {
            plan.due = page.due.drain(..share.min(page.due.len())).collect();
            schedule.plans.push_back(std::mem::take(&mut plan));
            if page.due.is_empty() {
                return Ok(());
            }
        }
    }
}

impl Schedule {
    fn failed(&mut self, error: StorageError, context: &FlushContext) {
        tracing::warn!(target: LOGGER, error = %error, "tombstone GC failed, will retry");
        self.sleep(context);
        if let Some(done) = self.waiting.pop() {
            done.complete(Err(error));
        }
    }

    fn sleep(&mut self, context: &FlushContext) {
        self.plans.clear();
        self.round = Round::After(context.clock.monotonic() + ROUND_EVERY);
        context.tombstone_gc.merged_rows.store(0, Relaxed);
    }
}

/// A batch, and the partitions that it has not come to.
pub(crate) struct GcJob {
    gc: Arc<TombstoneGc>,
    batch: GcBatch,
    plan: GcPlan,
}

impl GcJob {
    pub(crate) fn new(gc: Arc<TombstoneGc>, mut plan: GcPlan, context: &FlushContext) -> Self {
        let mut batch = GcBatch::new(context);
        batch.drop_damaged(std::mem::take(&mut plan.damaged));
        batch.share_among(plan.due.len());
        Self { gc, batch, plan }
    }

    fn try_step(&mut self, context: &FlushContext) -> Result<Step, StorageError> {
        let dropped = std::mem::take(&mut self.plan.dropped);
        if !dropped.is_empty() {
            self.batch.forget_reclaimed(context, &dropped)?;
        }
        self.batch.step(context, &mut self.plan.due)
    }
}

impl FlushJob for GcJob {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        let ended = match self.try_step(context) {
            Ok(Step::More) => return Ok(Step::More),
            ended => ended,
        };
        let schedule = &mut *self.gc.schedule.lock();
        schedule.claimed -= 1;
        match ended {
            Err(error) => schedule.failed(error, context),
            // Another batch has failed, and ended the round.
            Ok(_) if matches!(schedule.round, Round::After(_)) => {}
            Ok(_) => {
                schedule.again |= self.batch.again;
                if !self.plan.due.is_empty() {
                    schedule.plans.push_front(std::mem::take(&mut self.plan));
                }
            }
        }
        Ok(Step::Finished)
    }
}
