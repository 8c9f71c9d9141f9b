//! The admission queue of a shard, which divides its CPU time among service levels by their shares, and evenly among the
//! flows of a level. A flow is a connection or a task.
//!
//! ```text
//!  round: look at the sockets ─► turns, lowest virtual time first, until they have taken 1 ms ─► next round
//! ```
//!
//! This is fair queueing on two tiers. A level's virtual time is the time that its turns have taken, divided by its
//! shares; a flow's is the time of its own turns. Both save up a little while they are idle. The shard never idles while there is work.
//!
//! In that order alone, a flow that is slightly ahead would wait for a turn of every other. So after each turn in order, the
//! flows of its level with the shortest turns may pass the queue for half as long. A light client thus waits for about one
//! round, however many heavy ones there are, unless lighter ones use up that time. Passing takes up to about a third of a
//! level's time, and only the rest is divided evenly.
//!
//! A turn is one poll. Nothing waits for a flow to take its turn, so a future that nobody polls holds up no other.
//! A class is current while its task is polled, so it is not passed down; requests to other shards carry its [`Share`].
//!
//! # Cost
//! Two clock reads for each poll. A flow queues only if the round is spent, others wait, or its level is ahead of the last one.

#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::counters;
use crate::metrics::Counter;

/// With so many shares, virtual time is real time.
const ALL_SHARES: u32 = 1_000;
/// How much virtual time a level saves up while it is idle; the others wait no longer when it comes back.
const CREDIT: Duration = Duration::from_millis(20);
/// The time of the turns between two looks at the sockets, and the time that an idle flow saves up.
const ROUND: Duration = Duration::from_millis(1);
/// The usual length of a heavy flow's turn. A longer one counts as this long in deciding which flows may pass the queue.
const QUANTUM: Duration = Duration::from_micros(500);
/// The mean turn of a new flow. It may pass the queue, but only after the flows that have shown that they are light.
const FIRST_MEAN: Duration = Duration::from_micros(125);
/// A turn has one part in so many of its flow's mean, so that a few that lose their processor do not make a light flow heavy.
const MEAN_TURNS: u32 = 8;
/// A longer turn has probably lost its processor, for which a light flow must not wait behind many turns of each heavy one.
const TURN_CHARGE_MAX: Duration = Duration::from_millis(2);
/// A long turn counts for so much less with each turn after it.
const FORGOTTEN_PER_TURN: Duration = Duration::from_micros(50);
/// A flow may wait so long on a shard that keeps up, because it waits for the end of a round.
const USUAL_WAIT: Duration = Duration::from_millis(2);

counters! {
    /// Counters of a service level on all shards, while some role has one.
    pub struct LevelCounters {
        /// Requests started.
        requests: Counter = "messina_service_level_requests_total",
        /// Requests shed.
        shed: Counter = "messina_service_level_requests_shed_total",
        /// Shard time used by requests of the service level.
        micros: Counter = "messina_service_level_busy_microseconds_total",
    }
}

/// A level, as all shards of a node know it.
#[derive(Debug)]
pub struct Share {
    weight: AtomicU32,
    is_background: bool,
    name: Option<Arc<str>>,
    /// What it got.
    pub counters: LevelCounters,
}

impl Default for Share {
    fn default() -> Self {
        Self {
            weight: ALL_SHARES.into(),
            is_background: false,
            name: None,
            counters: LevelCounters::default(),
        }
    }
}

impl Share {
    /// The share of background jobs, whose waits are no sign of load.
    #[must_use]
    pub fn background() -> Self {
        Self {
            is_background: true,
            ..Self::default()
        }
    }

    /// The share of a service level, which other nodes know by its name.
    #[must_use]
    pub fn named(name: Arc<str>) -> Self {
        Self {
            name: Some(name),
            ..Self::default()
        }
    }

    /// The name of its service level.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Whether it is that of background jobs.
    #[must_use]
    pub fn is_background(&self) -> bool {
        self.is_background
    }

    /// It has so many shares from now on.
    ///
    /// # Panics
    /// They are not from 1 to 1,000.
    pub fn set_weight(&self, shares: u32) {
        assert!((1..=ALL_SHARES).contains(&shares), "{shares} shares");
        self.weight.store(shares, Ordering::Relaxed);
    }

    /// How many shares it has.
    #[must_use]
    pub fn weight(&self) -> u32 {
        self.weight.load(Ordering::Relaxed)
    }
}

/// The levels and flows that have work on one shard. Nothing queues unless [`Scheduler::dispatch`] runs.
pub struct Scheduler {
    /// The microseconds that the flows of requests have waited for their turns, beyond what is usual.
    pub delay_micros: Arc<Counter>,
    classes: RefCell<Vec<Rc<Class>>>,
    /// The class of flows without a level.
    default: Rc<Class>,
    current: RefCell<Option<Rc<Class>>>,
    current_flow: Cell<Option<FlowId>>,
    /// The latest virtual time of a level at which a turn has begun.
    virtual_now: Cell<Duration>,
    /// The virtual time of the level that had the last turn, after that turn.
    last_used: Cell<Duration>,
    /// The time of this round's turns.
    spent: Cell<Duration>,
    waiting: Cell<usize>,
    /// The last number that a flow or a place in a queue has got.
    sequence: Cell<u64>,
    is_dispatching: Cell<bool>,
    dispatcher: Cell<Option<Waker>>,
    /// What a unit of work takes in a simulation, whose polls take no time.
    simulated_cost: Cell<Duration>,
}

/// A level on one shard.
pub struct Class {
    /// The level.
    pub share: Arc<Share>,
    used: Cell<Duration>,
    /// The virtual time of a flow that has got its fair part so far.
    flows_now: Cell<Duration>,
    /// By the virtual time at which their turns would end, so that a light flow passes heavy ones that were idle too.
    queue: RefCell<BTreeMap<(Duration, u64), Waiter>>,
    /// The same waiters by their mean turns, each with the virtual time of its place in `queue`.
    by_mean: RefCell<BTreeMap<(Duration, u64), Duration>>,
    /// The time that short turns may take before the next turn in the order of `queue`.
    slack: Cell<Duration>,
}

struct Waiter {
    flow: Weak<Flow>,
    /// The virtual time at which its turn would begin.
    used: Duration,
    mean: Duration,
    since: Instant,
}

/// Identifies a flow among those of its shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FlowId(u64);

impl FlowId {
    /// The number by which other shards and nodes tell it from the other flows of its shard.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }
}

/// A connection or a task that takes turns.
pub struct Flow {
    id: FlowId,
    class: RefCell<Rc<Class>>,
    used: Cell<Duration>,
    /// What its next turn probably takes: the longest of its recent ones.
    expected: Cell<Duration>,
    /// The moving average of its turns.
    mean: Cell<Duration>,
    /// Whether the turn that it has been granted passes the queue.
    is_passing: Cell<bool>,
    state: Cell<FlowState>,
    waker: Cell<Option<Waker>>,
    /// The units of work of this poll.
    work: Cell<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FlowState {
    Idle,
    Queued,
    Granted,
    Running,
}

impl Default for Scheduler {
    fn default() -> Self {
        let default = Class::new(Arc::default(), Duration::ZERO);
        Self {
            delay_micros: Arc::default(),
            classes: RefCell::new(vec![Rc::clone(&default)]),
            default,
            current: RefCell::default(),
            current_flow: Cell::default(),
            virtual_now: Cell::default(),
            last_used: Cell::default(),
            spent: Cell::default(),
            waiting: Cell::default(),
            sequence: Cell::default(),
            is_dispatching: Cell::default(),
            dispatcher: Cell::default(),
            simulated_cost: Cell::default(),
        }
    }
}

impl Class {
    fn new(share: Arc<Share>, used: Duration) -> Rc<Self> {
        Rc::new(Self {
            share,
            used: Cell::new(used),
            flows_now: Cell::default(),
            queue: RefCell::default(),
            by_mean: RefCell::default(),
            slack: Cell::default(),
        })
    }

    fn push(&self, flow: &Rc<Flow>, number: u64) {
        let waiter = Waiter {
            flow: Rc::downgrade(flow),
            used: flow.used(self),
            mean: flow.mean.get(),
            since: Instant::now(),
        };
        let end = waiter.used + flow.expected.get();
        self.by_mean.borrow_mut().insert((waiter.mean, number), end);
        self.queue.borrow_mut().insert((end, number), waiter);
    }

    /// Takes the waiter with the shortest turns if those fit into the slack, and else the first. Tells whether they fit.
    fn pop(&self) -> Option<(Waiter, bool)> {
        let (mut queue, mut by_mean) = (self.queue.borrow_mut(), self.by_mean.borrow_mut());
        let (&(mean, number), &end) = by_mean.first_key_value()?;
        let is_passing = mean < self.slack.get();
        let ((_, number), waiter) = if is_passing {
            queue.remove_entry(&(end, number))?
        } else {
            queue.pop_first()?
        };
        by_mean.remove(&(waiter.mean, number));
        Some((waiter, is_passing))
    }
}

impl Flow {
    /// Its identity.
    pub fn id(&self) -> FlowId {
        self.id
    }

    /// Notes so many requests or steps in this poll. Only a simulation charges for them.
    #[inline]
    pub fn count_work(&self, units: u32) {
        self.work.set(self.work.get().saturating_add(units));
    }

    fn used(&self, class: &Class) -> Duration {
        let saved_up = class.flows_now.get().saturating_sub(ROUND);
        self.used.get().max(saved_up)
    }

    /// Learns from a turn that has taken `time`.
    fn end_turn(&self, class: &Class, time: Duration) {
        self.state.set(FlowState::Idle);
        if self.expected.get().is_zero() {
            // Without this, a stream of new flows would keep the time from reaching one that has had a long turn.
            let flows = u32::try_from(class.queue.borrow().len() + 1).unwrap_or(u32::MAX);
            class.flows_now.update(|now| now + time / flows);
        }
        self.expected.update(|expected| {
            expected
                .saturating_sub(FORGOTTEN_PER_TURN)
                .max(time)
                .min(ROUND)
        });
        let time = time.min(QUANTUM);
        self.mean
            .update(|mean| (mean * (MEAN_TURNS - 1) + time) / MEAN_TURNS);
        if self.is_passing.take() {
            class.slack.update(|slack| slack.saturating_sub(time));
            // It may pass for ever, and must not run up a debt that starves its next heavy request.
            let used_max = class.flows_now.get() + TURN_CHARGE_MAX;
            self.used.update(|used| used.min(used_max));
        } else {
            class.slack.set(time / 2);
        }
    }
}

impl Scheduler {
    /// The class of a level on this shard.
    pub fn class(&self, share: Arc<Share>) -> Rc<Class> {
        let mut classes = self.classes.borrow_mut();
        if let Some(class) = classes
            .iter()
            .find(|class| Arc::ptr_eq(&class.share, &share))
        {
            return Rc::clone(class);
        }
        let virtual_now = self.virtual_now.get();
        // A level that is gone has nobody but its class to hold its share.
        classes.retain(|class| {
            Rc::strong_count(class) > 1
                || Arc::strong_count(&class.share) > 1
                || !class.queue.borrow().is_empty()
        });
        let class = Class::new(share, virtual_now);
        classes.push(Rc::clone(&class));
        class
    }

    /// A new flow without a level.
    pub fn flow(&self) -> Rc<Flow> {
        self.flow_with_id(None)
    }

    fn flow_with_id(&self, id: Option<FlowId>) -> Rc<Flow> {
        Rc::new(Flow {
            id: id.unwrap_or_else(|| FlowId(self.next_number())),
            class: RefCell::new(Rc::clone(&self.default)),
            used: Cell::default(),
            expected: Cell::default(),
            mean: Cell::new(FIRST_MEAN),
            is_passing: Cell::default(),
            state: Cell::new(FlowState::Idle),
            waker: Cell::default(),
            work: Cell::default(),
        })
    }

    /// Gives a flow a level, or none. If the flow is being polled, the rest of that poll belongs to the level.
    pub fn set_level(&self, flow: &Flow, share: Option<Arc<Share>>) {
        let class = share.map_or_else(|| Rc::clone(&self.default), |share| self.class(share));
        if self.current_flow.get() == Some(flow.id) {
            self.current.replace(Some(Rc::clone(&class)));
        }
        if !Rc::ptr_eq(&flow.class.replace(Rc::clone(&class)), &class) {
            flow.used.set(class.flows_now.get());
        }
    }

    /// The level that is being polled, if any.
    #[inline]
    pub fn current(&self) -> Option<Arc<Share>> {
        let current = self.current.borrow();
        let class = current.as_ref();
        let class = class.filter(|class| !Rc::ptr_eq(class, &self.default))?;
        Some(Arc::clone(&class.share))
    }

    /// The flow that is being polled, if any.
    #[inline]
    pub fn current_flow(&self) -> Option<FlowId> {
        self.current_flow.get()
    }

    /// Does something at once, in the time of a level.
    pub fn spend<T>(&self, class: &Rc<Class>, work: impl FnOnce() -> T) -> T {
        let (done, time) = self.measure(Rc::clone(class), None, work);
        self.charge(class, time);
        done
    }

    /// Runs a future in the time of a level, if there is one, and never makes it wait for a turn. This is for short work
    /// that other levels may wait for. It must not be part of a flow.
    ///
    /// # Cancel safety
    /// As `work`.
    pub async fn spend_on<F: Future>(
        self: Rc<Self>,
        share: Option<Arc<Share>>,
        work: F,
    ) -> F::Output {
        let (class, mut work) = (share.map(|share| self.class(share)), pin!(work));
        poll_fn(|context| {
            let Some(class) = &class else {
                return work.as_mut().poll(context);
            };
            let polled = self.spend(class, || work.as_mut().poll(context));
            self.charge(class, self.simulated_cost.get());
            polled
        })
        .await
    }

    /// Runs one poll of a flow, and charges its time. Before it does more than input and output, `work` asks
    /// [`Scheduler::poll_turn`].
    #[inline]
    pub fn run<T>(&self, flow: &Flow, work: impl FnOnce() -> T) -> T {
        let class = Rc::clone(&flow.class.borrow());
        let (done, time) = self.measure(class, Some(flow.id), work);
        let time = time + self.simulated_cost.get() * flow.work.take();
        let class = flow.class.borrow();
        flow.used.set(flow.used(&class) + time.min(TURN_CHARGE_MAX));
        self.charge(&class, time);
        if flow.state.get() == FlowState::Running {
            flow.end_turn(&class, time);
            self.last_used.set(class.used.get());
            self.spent.set(self.spent.get() + time);
            if self.is_round_due() {
                self.wake_dispatcher();
            }
        }
        done
    }

    /// Whether it is a flow's turn, which lasts for the present [`Scheduler::run`]. If not, the flow has a place in the queue.
    pub fn poll_turn(&self, flow: &Rc<Flow>, context: &mut Context<'_>) -> Poll<()> {
        let class = flow.class.borrow();
        let is_turn = match flow.state.get() {
            FlowState::Running => return Poll::Ready(()),
            _ if !self.is_dispatching.get() => true,
            FlowState::Granted => true,
            FlowState::Queued => false,
            FlowState::Idle => self.has_room_for(&class),
        };
        if is_turn {
            flow.state.set(FlowState::Running);
            self.virtual_now.update(|now| now.max(self.used(&class)));
            if !flow.is_passing.get() {
                class.flows_now.update(|now| now.max(flow.used(&class)));
            }
            return Poll::Ready(());
        }
        flow.waker.set(Some(context.waker().clone()));
        if flow.state.replace(FlowState::Queued) == FlowState::Idle {
            class.push(flow, self.next_number());
            self.waiting.update(|waiting| waiting + 1);
            self.wake_dispatcher();
        }
        Poll::Pending
    }

    /// Runs a whole task as a flow of a level, or of none. Each of its polls waits for a turn, so it must not be part of
    /// another flow.
    ///
    /// # Cancel safety
    /// As `work`.
    pub fn scope<F: Future>(
        self: Rc<Self>,
        share: impl Into<Option<Arc<Share>>>,
        work: F,
    ) -> impl Future<Output = F::Output> {
        self.scope_as(None, share.into(), work)
    }

    /// As [`Scheduler::scope`]. With an `id`, the task takes its own turns, but shares all other limits of that flow, such as
    /// its part of the read memory.
    ///
    /// # Cancel safety
    /// As `work`.
    pub async fn scope_as<F: Future>(
        self: Rc<Self>,
        id: Option<FlowId>,
        share: Option<Arc<Share>>,
        work: F,
    ) -> F::Output {
        let (flow, mut work) = (self.flow_with_id(id), pin!(work));
        self.set_level(&flow, share);
        // A task has saved up nothing, because one client can begin any number of them.
        flow.used.set(flow.class.borrow().flows_now.get());
        poll_fn(|context| {
            self.run(&flow, || {
                ready!(self.poll_turn(&flow, context));
                flow.count_work(1);
                work.as_mut().poll(context)
            })
        })
        .await
    }

    /// Makes each unit of work take so much virtual time, so that a simulated shard can be overloaded.
    pub fn simulate_cost(&self, cost: Duration) {
        self.simulated_cost.set(cost);
    }

    /// Gives the flows their turns. It never ends, and has a task of its own.
    ///
    /// # Cancel safety
    /// Once it is dropped, all flows run at once.
    pub async fn dispatch(&self) {
        let _dispatching = Dispatching::begin(self);
        loop {
            poll_fn(|context| self.poll_round_due(context)).await;
            self.end_round().await;
            // Those that the sockets have woken, and those that have yielded, take their places first.
            let_ready_tasks_run().await;
            self.grant_turns().await;
        }
    }

    /// Gives turns until the round is spent. It ends sooner if a level or a flow that has had its turn is still behind the
    /// next, because that one can only come back after the yield that ends the round.
    async fn grant_turns(&self) {
        let (mut next, mut least_used) = (self.next_class(), Duration::MAX);
        while let Some(class) = next {
            let flow = self.grant(&class);
            let_ready_tasks_run().await;
            if let Some(flow) = flow {
                least_used = least_used.min(flow.used.get());
            }
            next = self.next_class().filter(|next| {
                let is_due = if Rc::ptr_eq(next, &class) {
                    let queue = next.queue.borrow();
                    let first = queue.first_key_value();
                    first.is_some_and(|(_, waiter)| {
                        waiter.used.saturating_sub(least_used) < ROUND / 2
                    })
                } else {
                    least_used = Duration::MAX;
                    self.used(next) <= self.used(&class)
                };
                is_due && self.spent.get() < ROUND
            });
        }
    }

    async fn end_round(&self) {
        let spent = self.spent.get();
        if self.simulated_cost.get().is_zero() {
            yield_now().await;
            self.spent.take();
        } else if spent < ROUND {
            yield_now().await;
        } else {
            // Timers have whole milliseconds.
            let time = spent.saturating_sub(Duration::from_nanos(
                (spent.subsec_nanos() % 1_000_000).into(),
            ));
            sleep(time).await;
            self.spent.update(|spent| spent.saturating_sub(time));
        }
    }

    /// A round ends at half of its time if nobody waits, so that the flows of a shard that keeps up need not queue.
    fn is_round_due(&self) -> bool {
        let spent = self.spent.get();
        self.waiting.get() > 0
            || spent >= ROUND
            || spent >= ROUND / 2 && self.simulated_cost.get().is_zero()
    }

    fn poll_round_due(&self, context: &mut Context<'_>) -> Poll<()> {
        if self.is_round_due() {
            return Poll::Ready(());
        }
        self.dispatcher.set(Some(context.waker().clone()));
        Poll::Pending
    }

    fn wake_dispatcher(&self) {
        if let Some(dispatcher) = self.dispatcher.take() {
            dispatcher.wake();
        }
    }

    fn has_room_for(&self, class: &Class) -> bool {
        self.waiting.get() == 0
            && self.spent.get() < ROUND
            && class.used.get() <= self.last_used.get() + ROUND / 4
    }

    fn next_class(&self) -> Option<Rc<Class>> {
        let classes = self.classes.borrow();
        let waiting = classes
            .iter()
            .filter(|class| !class.queue.borrow().is_empty());
        waiting.min_by_key(|class| self.used(class)).cloned()
    }

    /// Wakes the next flow of a class, and gives it unless it has ended.
    fn grant(&self, class: &Class) -> Option<Rc<Flow>> {
        let Some((waiter, is_passing)) = class.pop() else {
            unreachable!("only a class whose flows wait gets a turn");
        };
        self.waiting.update(|waiting| waiting - 1);
        if !class.share.is_background {
            let delay = waiter.since.elapsed().saturating_sub(USUAL_WAIT);
            self.delay_micros.add(micros(delay));
        }
        let flow = waiter.flow.upgrade()?;
        flow.state.set(FlowState::Granted);
        flow.is_passing.set(is_passing);
        if let Some(waker) = flow.waker.take() {
            waker.wake();
        }
        Some(flow)
    }

    fn next_number(&self) -> u64 {
        self.sequence.update(|sequence| sequence + 1);
        self.sequence.get()
    }

    fn used(&self, class: &Class) -> Duration {
        let saved_up = self.virtual_now.get().saturating_sub(CREDIT);
        class.used.get().max(saved_up)
    }

    #[inline]
    fn measure<T>(
        &self,
        class: Rc<Class>,
        flow: Option<FlowId>,
        work: impl FnOnce() -> T,
    ) -> (T, Duration) {
        let _outer = Current {
            scheduler: self,
            class: self.current.replace(Some(class)),
            flow: self.current_flow.replace(flow),
        };
        let start = Instant::now();
        (work(), start.elapsed())
    }

    fn charge(&self, class: &Class, time: Duration) {
        // What other shards ask for is done without waiting, and must not run up a debt that takes minutes to repay.
        let used = self.used(class);
        let capped = used.min(self.virtual_now.get() + CREDIT);
        let weighted = match class.share.weight() {
            ALL_SHARES => time,
            weight => time * ALL_SHARES / weight,
        };
        class.used.set(used.max(capped + weighted));
        class.share.counters.micros.add(micros(time));
    }
}

/// Restores what was current before a poll, even if that panics.
struct Current<'s> {
    scheduler: &'s Scheduler,
    class: Option<Rc<Class>>,
    flow: Option<FlowId>,
}

impl Drop for Current<'_> {
    fn drop(&mut self) {
        self.scheduler.current.replace(self.class.take());
        self.scheduler.current_flow.set(self.flow);
    }
}

/// Marks a scheduler as one whose flows may queue, and lets them all go when it is dropped.
struct Dispatching<'s>(&'s Scheduler);

impl<'s> Dispatching<'s> {
    fn begin(scheduler: &'s Scheduler) -> Self {
        let has_another = scheduler.is_dispatching.replace(true);
        assert!(!has_another, "a scheduler has two dispatchers");
        Self(scheduler)
    }
}

impl Drop for Dispatching<'_> {
    fn drop(&mut self) {
        self.0.is_dispatching.set(false);
        while let Some(class) = self.0.next_class() {
            self.0.grant(&class);
        }
    }
}

/// Goes to the end of the runtime's queue. Unlike `yield_now`, this does not wait for a look at the sockets.
async fn let_ready_tasks_run() {
    let mut is_behind = false;
    poll_fn(|context| {
        if std::mem::replace(&mut is_behind, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

fn micros(time: Duration) -> u64 {
    time.as_secs() * 1_000_000 + u64::from(time.subsec_micros())
}
