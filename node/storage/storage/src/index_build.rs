//! Builds, sweeps and removes attached indexes, in slices between the other jobs of the flush workers.
//!
//! A *build* adds the postings of the entries from the mark on. A *sweep* follows it if postings may be surplus, and deletes
//! those that their rows do not have. A slice is one ingest of postings and marks, so both resume after a crash.
//!
//! A slice locks the tokens that it builds. So it waits for the flushes that have passed their rows by, or that
//! began before the index existed, and a later flush changes their postings.
//!
//! With concurrent ingests, the slices of a large build run in [`parallel`]. Otherwise the slices of a space follow each
//! other, and the offload threads read each in [`parts`].

mod lost_postings;
mod parallel;
mod parts;
mod slice;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use backend::{Direction, long_blocks};
use cql_types::{Space, Token};
use node_env::{CpuWatch, FlushPermit, Spawn, Throttle};
use parking_lot::Mutex;

use self::lost_postings::{has_lost_postings, has_lost_rows, restart_builds};
use self::parallel::{ParallelSlices, ParallelTask};
use self::slice::Slice;
use crate::disk::directories::INDEXED_VERSION;
use crate::error::StorageError;
use crate::flush::offload::OffloadThreads;
use crate::flush::range_locks::LockSet;
use crate::flush::sink::Sink;
use crate::flush::{FlushContext, FlushJob, Step};
use crate::index::catalog::Indexes;
use crate::index::layout::IndexId;
use crate::index::mark::Mark;
use crate::layout::key::parse_space_token;
use crate::metrics::last_error::LastError;
use crate::scheduling::backpressure::postings_of;
use crate::space::SpaceRange;

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::flush::index_build";

/// The wait after a failure, and for compactions to catch up.
const RETRY: Duration = Duration::from_secs(1);

/// How often it looks whether compactions have removed the postings of dropped indexes.
const RECLAIM_EVERY: Duration = Duration::from_secs(60);

/// A slice locks at most so many indexes whose size is not known.
const INDEXES_PER_SLICE: usize = 1_024;

/// The index work of a node. Slices of different spaces run on different workers.
pub(crate) struct IndexBuilder {
    threads: Arc<OffloadThreads>,
    schedule: Mutex<Schedule>,
    /// The dropped indexes that the engine knows of.
    discarded: Mutex<BTreeSet<IndexId>>,
}

#[derive(Default)]
struct Schedule {
    /// When to look for work without a change of the catalog.
    due: Option<Duration>,
    /// The budget allows the next slice at this time. A slice cannot pause, since flushes wait for
    /// its lock.
    paused_until: Duration,
    /// The spaces of the slices that workers have taken and not finished, but for the parallel ones.
    claimed: BTreeSet<Space>,
    parallel: ParallelSlices,
    /// The last look has passed over claimed spaces, so the end of a slice must lead to another look.
    has_passed_over: bool,
    /// For indexes that take more than a slice: how many tokens the next one locks, so that most flushes go on beside it.
    spans: BTreeMap<IndexId, u64>,
    last_error: LastError,
}

impl Schedule {
    fn due_by(&mut self, time: Duration) {
        self.due = Some(self.due.map_or(time, |due| due.min(time)));
    }

    /// The next slice of a build that runs in parallel, if one may begin now.
    fn begin_parallel(
        &mut self,
        indexes: &Indexes,
        id: IndexId,
        build_from: &[u8],
        span: u64,
    ) -> Option<ParallelTask> {
        if let Some(retry) = self.parallel.retries.get(&id).copied() {
            self.due_by(retry);
            return None;
        }
        self.parallel.begin(indexes, id, build_from, span)
    }
}

/// What one slice is to work on.
#[derive(Default)]
pub(crate) struct SlicePlan {
    /// The indexes to build or sweep, each with the tokens that it locks.
    tasks: BTreeMap<IndexId, SpaceRange>,
    /// Its only task, if that runs beside others of its index.
    parallel: Option<ParallelTask>,
    /// Dropped indexes, and whether their postings are still to be discarded.
    dropped: BTreeMap<IndexId, bool>,
    /// It restarts the builds of indexes with lost postings, which may be any.
    has_losses: bool,
    /// Another worker would find a plan too.
    pub(crate) leaves_work: bool,
}

impl SlicePlan {
    pub(crate) fn lock_set(&self) -> LockSet {
        if self.has_losses {
            return LockSet::everything();
        }
        // A flush that began before the drop still writes postings.
        let discarded = self.dropped.iter().filter(|(_, is_new)| **is_new);
        let discarded = discarded.map(|(id, _)| SpaceRange::whole(id.space));
        LockSet::of_ranges(self.tasks.values().copied().chain(discarded))
    }

    /// The spaces that it claims.
    fn spaces(&self) -> impl Iterator<Item = Space> {
        let alone = self.tasks.keys().filter(|_| self.parallel.is_none());
        alone.chain(self.dropped.keys()).map(|id| id.space)
    }
}

/// The mark with which the work on an index goes on, if there is any.
fn unfinished_mark(indexes: &Indexes, id: IndexId) -> Option<Mark> {
    let mark = match indexes.marks().get(&id) {
        None => Mark::new(),
        Some(mark) if indexes.must_rebuild(id) || !mark.is_current() => Mark::stale(),
        Some(mark) => mark.clone(),
    };
    (mark.build_from.is_some() || mark.sweep_from.is_some()).then_some(mark)
}

/// The first token that the next slice depends on; `None` for a sweep, which reads rows of any token.
fn first_token(mark: &Mark) -> Option<Token> {
    let from = parse_space_token(mark.build_from.as_ref()?);
    Some(from.map_or(Token::MIN, |(_, token)| token))
}

/// Whether compactions are behind in the postings of an index or in the marks, which each slice writes too.
fn awaits_compaction(id: IndexId, context: &FlushContext) -> bool {
    context.is_compaction_behind(postings_of(id.space, id.number..=id.number))
        || context.is_compaction_behind(postings_of(Space::STORE, 0..=u32::MAX))
}

impl IndexBuilder {
    pub(crate) fn new(spawn: &Arc<dyn Spawn>, shards: u32, is_concurrent: bool) -> Self {
        let (workers, readers) = if is_concurrent {
            (shards, 1)
        } else {
            (1, shards)
        };
        Self {
            threads: Arc::new(OffloadThreads::new(spawn, readers)),
            schedule: Mutex::new(Schedule {
                parallel: ParallelSlices::new(workers as usize),
                ..Schedule::default()
            }),
            discarded: Mutex::default(),
        }
    }

    /// Takes the next plan. The error is the time after which there may be one, if that has a limit.
    pub(crate) fn claim(&self, context: &FlushContext) -> Result<SlicePlan, Option<Duration>> {
        let (schedule, now) = (&mut *self.schedule.lock(), context.clock.monotonic());
        let has_losses = has_lost_postings(context);
        if has_losses && !schedule.last_error.is_failing() {
            schedule.due = Some(Duration::ZERO);
        }
        if !context.catalogs.indexes.is_changed() && schedule.due.is_none_or(|due| due > now) {
            return Err(schedule.due.map(|due| due.saturating_sub(now)));
        }
        if now < schedule.paused_until && !has_losses {
            return Err(Some(schedule.paused_until.saturating_sub(now)));
        }
        schedule.has_passed_over = !schedule.claimed.is_empty();
        context.catalogs.indexes.take_change();
        schedule.due = None;
        schedule.parallel.retries.retain(|_, retry| *retry > now);
        let mut plan = SlicePlan {
            has_losses,
            ..SlicePlan::default()
        };
        let (indexes, rules) = (
            context.catalogs.indexes.load(),
            context.catalogs.spaces.rules(),
        );
        {
            let mut discarded = self.discarded.lock();
            discarded.retain(|id| indexes.marks().contains_key(id));
            let is_dropped = |id: &&IndexId| indexes.is_dropped(**id) || rules.is_dropped(id.space);
            let dropped = indexes.marks().keys().filter(is_dropped);
            let free = dropped.filter(|id| !schedule.claimed.contains(&id.space));
            plan.dropped = free.map(|id| (*id, !discarded.contains(id))).collect();
        }
        Self::choose_tasks(schedule, &indexes, &mut plan, context);
        if plan.tasks.is_empty() && plan.dropped.is_empty() && !has_losses {
            return Err(schedule.due.map(|due| due.saturating_sub(now)));
        }
        schedule.claimed.extend(plan.spaces());
        if plan.leaves_work {
            schedule.due = Some(now);
        }
        Ok(plan)
    }

    /// Chooses one large index, or else many of unknown size. Whoever has claimed a space looks at it again afterwards.
    fn choose_tasks(
        schedule: &mut Schedule,
        indexes: &Indexes,
        plan: &mut SlicePlan,
        context: &FlushContext,
    ) {
        let unfinished = indexes
            .defined()
            .filter_map(|id| Some((id, unfinished_mark(indexes, id)?)));
        let unfinished = BTreeMap::from_iter(unfinished);
        schedule.spans.retain(|id, _| unfinished.contains_key(id));
        let mut unfinished = Vec::from_iter(unfinished);
        unfinished.retain(|(id, _)| !schedule.claimed.contains(&id.space));
        // Reads wait for builds, and not for sweeps. The builds of different spaces share the workers evenly.
        unfinished
            .sort_by_key(|(id, mark)| (mark.is_built(), schedule.parallel.running_in(id.space)));
        let (lost, mut is_full) = (context.engine.damage().lost, false);
        for (id, mark) in unfinished {
            let is_stored = indexes.marks().get(&id) == Some(&mark) && !indexes.must_rebuild(id);
            let is_lost = has_lost_rows(&lost, id.space);
            if is_stored && is_lost || awaits_compaction(id, context) {
                schedule.due_by(context.clock.monotonic() + RETRY);
                continue;
            }
            let span = schedule.spans.get(&id).copied().filter(|_| is_stored);
            if is_stored && is_full
                || span.is_some() && !plan.tasks.is_empty()
                || plan.tasks.len() == INDEXES_PER_SLICE
            {
                plan.leaves_work = true;
                continue;
            }
            if let (Some(span), Some(from)) = (span, &mark.build_from)
                && schedule.parallel.may_build(indexes, id)
            {
                let Some(task) = schedule.begin_parallel(indexes, id, from, span) else {
                    continue;
                };
                plan.tasks.insert(id, task.locked);
                (plan.parallel, plan.leaves_work) = (Some(task), true);
                return;
            }
            // Its lock would hold up the parallel slices, so it waits for their end.
            if is_stored && schedule.parallel.running_in(id.space) > 0 {
                continue;
            }
            let mut range = SpaceRange::whole(id.space);
            if let Some(first) = first_token(&mark).filter(|_| is_stored) {
                range.first = first;
                range.last = Token(first.0.saturating_add_unsigned(span.unwrap_or(u64::MAX)));
            }
            plan.tasks.insert(id, range);
            is_full |= span.is_some();
        }
    }

    /// Begins the slice of a plan that has its lock. The catalog may have changed since, and is then planned again.
    fn begin(&self, plan: &SlicePlan, context: &FlushContext) -> Result<Slice, StorageError> {
        if plan.has_losses {
            restart_builds(context)?;
        }
        let (mut sink, rules) = (
            Sink::of_background_work(context),
            context.catalogs.spaces.rules(),
        );
        let indexes = Arc::clone(&sink.postings.indexes);
        self.remove_dropped(plan, context, &mut sink)?;
        let (mut tasks, lost) = (Vec::new(), context.engine.damage().lost);
        for (&id, &range) in &plan.tasks {
            let Some(mark) = indexes.definition(id).and(unfinished_mark(&indexes, id)) else {
                continue;
            };
            let may_begin = if plan.parallel.is_some() {
                // Only a stored mark makes later flushes change the postings.
                indexes.marks().get(&id) == Some(&mark)
                    && !mark.is_built()
                    && !indexes.must_rebuild(id)
            } else {
                range == SpaceRange::whole(id.space)
                    || !indexes.must_rebuild(id) && first_token(&mark) == Some(range.first)
            };
            if !may_begin {
                continue;
            }
            context.format.raise(INDEXED_VERSION)?;
            if !has_lost_rows(&lost, id.space) {
                tasks.push((mark.is_built(), id, range));
            }
            let is_requested = indexes.must_rebuild(id);
            sink.postings.restarted.extend(is_requested.then_some(id));
            sink.postings.set_mark(id, Some(mark));
        }
        tasks.sort_unstable();
        let tasks = tasks.into_iter().map(|(_, id, range)| (id, range));
        let (threads, parallel) = (Arc::clone(&self.threads), plan.parallel.clone());
        Ok(Slice::new(sink, rules, tasks.collect(), threads, parallel))
    }

    /// Discards the postings of dropped indexes and spaces. A mark goes last, so that a restart discards them again.
    fn remove_dropped(
        &self,
        plan: &SlicePlan,
        context: &FlushContext,
        sink: &mut Sink,
    ) -> Result<(), StorageError> {
        for (&id, &is_new) in &plan.dropped {
            let (start, end) = id.bounds();
            context.catalogs.indexes.vectors.forget(id);
            if is_new {
                context.engine.discard_range(&start, Some(&end))?;
                context.compactor.wake();
                self.discarded.lock().insert(id);
            } else if context.engine.stats().pending_discards == 0
                && sink
                    .reader
                    .scan(start, end, Direction::Forward)?
                    .next()?
                    .is_none()
            {
                sink.postings.set_mark(id, None);
            }
        }
        Ok(())
    }
}

/// A plan that has its lock.
pub(crate) struct SliceJob {
    builder: Arc<IndexBuilder>,
    plan: SlicePlan,
    slice: Option<Slice>,
    /// Held while a slice with long blocks reads. Its worker runs no other job meanwhile.
    permit: Option<FlushPermit>,
    /// Builds and sweeps draw on the budget for background work.
    throttled: Option<(Throttle, CpuWatch)>,
}

impl SliceJob {
    pub(crate) fn new(builder: Arc<IndexBuilder>, plan: SlicePlan, context: &FlushContext) -> Self {
        let throttled = (!plan.tasks.is_empty()).then(|| {
            let throttle = context.background.parallel_throttle("index builds");
            (throttle, context.background.cpu_watch())
        });
        Self {
            builder,
            plan,
            slice: None,
            permit: None,
            throttled,
        }
    }

    fn try_step(&mut self, context: &FlushContext) -> Result<Step, StorageError> {
        let Some(slice) = &mut self.slice else {
            self.slice = Some(self.builder.begin(&self.plan, context)?);
            return Ok(Step::More);
        };
        if slice.is_read() {
            self.permit = None;
            return slice.step(context);
        }
        if self.permit.is_some() {
            return slice.step(context);
        }
        match long_blocks::refusing(|| slice.step(context)) {
            Err(error) if error.is_would_block() => {
                // The slice has written nothing yet, so it begins again.
                self.slice = None;
                self.slice = Some(self.builder.begin(&self.plan, context)?);
                self.permit = Some(context.memory.flush_permit());
                Ok(Step::More)
            }
            stepped => stepped,
        }
    }
}

impl FlushJob for SliceJob {
    fn step(&mut self, context: &mut FlushContext) -> Result<Step, StorageError> {
        // Only the steps count as the time of a slice.
        if let Some((_, watch)) = &mut self.throttled {
            watch.resume();
        }
        let ended = match self.try_step(context) {
            Ok(Step::More) => {
                if let Some((_, watch)) = &mut self.throttled {
                    watch.suspend();
                }
                return Ok(Step::More);
            }
            ended => ended,
        };
        let schedule = &mut *self.builder.schedule.lock();
        for space in self.plan.spaces() {
            schedule.claimed.remove(&space);
        }
        let now = context.clock.monotonic();
        if let Some(task) = &self.plan.parallel {
            schedule.parallel.end(task);
            let retry = ended.is_err().then(|| (task.id, now + RETRY));
            schedule.parallel.retries.extend(retry);
        }
        if let Err(error) = ended {
            if schedule.last_error.record(&error) {
                tracing::warn!(target: LOGGER, %error, "index build failed, will retry");
            }
            // If a block that it reads is damaged, the next compaction puts it out of the way.
            context.compactor.wake();
            schedule.due = Some(now + RETRY);
            return Ok(Step::Finished);
        }
        schedule.last_error.clear();
        let span = self.slice.as_ref().and_then(|slice| slice.span);
        schedule.spans.extend(span);
        if let Some((throttle, watch)) = &self.throttled {
            schedule.paused_until = now + throttle.charge_step(watch);
            // Steps that have run side by side are paid one after the other.
            let offloaded = self.slice.as_ref().map(|slice| slice.offloaded);
            if let Some(offloaded) = offloaded.filter(|time| !time.is_zero()) {
                schedule.paused_until = now + throttle.charge(offloaded);
            }
        }
        if !self.plan.tasks.is_empty() || self.plan.has_losses || schedule.has_passed_over {
            schedule.due_by(now);
        } else {
            schedule.due_by(now + RECLAIM_EVERY);
        }
        Ok(Step::Finished)
    }
}
