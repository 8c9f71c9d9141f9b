//! The scheduler that divides the CPU time of a shard among service levels by their shares.
//!
//! Each level has a virtual time: the time that its polls have taken, divided by its shares. A task whose level is ahead of
//! another one yields for as long as that one has work. So the shard never idles while there is work, and needs no timer and no
//! queue besides the runtime's.
//!
//! A class is current while its task is polled, so it is not passed down: requests to other shards carry its [`Share`], and
//! long reads take a [`ReadSlot`] of it. Without slots, a level with many reads would fill the memory budget for reads, which
//! is granted in order of arrival, and the other levels could not use their CPU time.
//!
//! # Cost
//! None without a class, which is how connections run until some role has a level. With one, two clock reads for each
//! poll; and two more polls for each while a level that is behind has been busy lately.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::counters;
use crate::metrics::Counter;

/// With so many shares, virtual time is real time.
const ALL_SHARES: u32 = 1_000;
/// How much virtual time a level saves up while it is idle; the others wait no longer when it comes back.
const CREDIT: Duration = Duration::from_millis(20);
/// Nobody yields to a level that had no poll for so long.
const IDLE: Duration = Duration::from_millis(50);
/// Tasks that have yielded are woken in any order, so one round without a poll of the others proves nothing.
const QUIET_ROUNDS: u8 = 2;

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
    /// What it got.
    pub counters: LevelCounters,
}

impl Default for Share {
    fn default() -> Self {
        Self {
            weight: ALL_SHARES.into(),
            counters: LevelCounters::default(),
        }
    }
}

impl Share {
    /// It has so many shares from now on.
    ///
    /// # Panics
    /// They are not from 1 to 1,000.
    pub fn set_weight(&self, shares: u32) {
        assert!((1..=ALL_SHARES).contains(&shares), "{shares} shares");
        self.weight.store(shares, Ordering::Relaxed);
    }

    fn weight(&self) -> u32 {
        self.weight.load(Ordering::Relaxed)
    }
}

/// The levels that have work on one shard.
#[derive(Default)]
pub struct Scheduler {
    classes: RefCell<Vec<Rc<Class>>>,
    current: RefCell<Option<Rc<Class>>>,
    /// The latest virtual time at which a poll has begun.
    virtual_now: Cell<Duration>,
}

/// A level on one shard.
pub struct Class {
    /// The level.
    pub share: Arc<Share>,
    used: Cell<Duration>,
    polls: Cell<u64>,
    last_poll: Cell<Instant>,
    /// Reads that have a slot or wait for one.
    readers: Cell<usize>,
    /// How many slots it has, and those of them that are free.
    slots: Cell<usize>,
    free: Semaphore,
}

/// How long a task has yielded in vain.
#[derive(Default)]
pub struct YieldState {
    polls_of_others: u64,
    rounds: u8,
}

/// One of the reads that a level may have in flight; given back when it is dropped.
pub struct ReadSlot<'s> {
    scheduler: &'s Scheduler,
    class: Rc<Class>,
    all: usize,
    is_taken: bool,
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
        classes
            .retain(|class| Rc::strong_count(class) > 1 || class.last_poll.get().elapsed() < IDLE);
        let class = Rc::new(Class {
            share,
            used: self.virtual_now.clone(),
            polls: Cell::new(0),
            last_poll: Cell::new(Instant::now()),
            readers: Cell::new(0),
            slots: Cell::new(0),
            free: Semaphore::new(0),
        });
        classes.push(Rc::clone(&class));
        class
    }

    /// The level that is being polled, if any.
    #[inline]
    pub fn current(&self) -> Option<Arc<Share>> {
        self.current
            .borrow()
            .as_ref()
            .map(|class| Arc::clone(&class.share))
    }

    /// Does something at once, in the time of a level.
    pub fn spend<T>(&self, class: &Rc<Class>, work: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        self.current.replace(Some(Rc::clone(class)));
        let done = work();
        self.current.take();
        self.charge(class, start, Instant::now());
        done
    }

    /// Polls a task of a level, unless that should yield.
    pub fn poll<F: Future>(
        &self,
        class: &Rc<Class>,
        yields: &mut YieldState,
        work: Pin<&mut F>,
        context: &mut Context<'_>,
    ) -> Poll<F::Output> {
        ready!(self.poll_ready(class, yields, context));
        self.spend(class, || work.poll(context))
    }

    /// Runs a whole task in the time of a level.
    ///
    /// # Cancel safety
    /// As `work`.
    pub async fn scope<F: Future>(self: Rc<Self>, share: Arc<Share>, work: F) -> F::Output {
        let (class, mut yields, mut work) = (self.class(share), YieldState::default(), pin!(work));
        poll_fn(|context| self.poll(&class, &mut yields, work.as_mut(), context)).await
    }

    /// Waits until the current level, if there is one, has less than its part of `all` slots for reads.
    ///
    /// # Cancel safety
    /// Safe; the place in the queue is lost.
    pub async fn read_slot(&self, all: usize) -> Option<ReadSlot<'_>> {
        let class = self.current.borrow().clone()?;
        class.readers.update(|readers| readers + 1);
        let mut slot = ReadSlot {
            scheduler: self,
            class,
            all,
            is_taken: false,
        };
        slot.rebalance();
        slot.class.free.acquire().await.ok()?.forget();
        slot.is_taken = true;
        Some(slot)
    }

    fn used(&self, class: &Class) -> Duration {
        class
            .used
            .get()
            .max(self.virtual_now.get().saturating_sub(CREDIT))
    }

    fn poll_ready(
        &self,
        class: &Class,
        yields: &mut YieldState,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        let (used, classes) = (self.used(class), self.classes.borrow());
        // Its own last poll tells the time well enough.
        let is_busy = |other: &Class| other.last_poll.get() + IDLE > class.last_poll.get();
        let behind = classes
            .iter()
            .filter(|other| self.used(other) < used && is_busy(other));
        let polls_of_others = behind.map(|other| other.polls.get()).sum();
        let rounds = if polls_of_others == yields.polls_of_others {
            yields.rounds + 1
        } else {
            0
        };
        if polls_of_others > 0 && rounds < QUIET_ROUNDS {
            *yields = YieldState {
                polls_of_others,
                rounds,
            };
            // Behind all tasks that are ready, and after a look at the sockets.
            return pin!(tokio::task::yield_now()).poll(context);
        }
        *yields = YieldState::default();
        self.virtual_now.set(self.virtual_now.get().max(used));
        Poll::Ready(())
    }

    fn charge(&self, class: &Class, start: Instant, end: Instant) {
        let time = end - start;
        // What other shards ask for is done without waiting, and must not run up a debt that takes minutes to repay.
        let used = self.used(class).min(self.virtual_now.get() + CREDIT);
        class
            .used
            .set(used + time * ALL_SHARES / class.share.weight());
        class.polls.update(|polls| polls + 1);
        class.last_poll.set(end);
        class
            .share
            .counters
            .micros
            .add(time.as_secs() * 1_000_000 + u64::from(time.subsec_micros()));
    }
}

impl ReadSlot<'_> {
    /// Gives its level its part among those that read now, as far as that can be done with free slots.
    fn rebalance(&self) {
        let (class, classes) = (&self.class, self.scheduler.classes.borrow());
        let weight = class.share.weight() as usize;
        let others = classes
            .iter()
            .filter(|other| other.readers.get() > 0 && !Rc::ptr_eq(other, class));
        let part = (self.all * weight).div_ceil(
            weight
                + others
                    .map(|other| other.share.weight() as usize)
                    .sum::<usize>(),
        );
        let slots = class.slots.get();
        class.free.add_permits(part.saturating_sub(slots));
        class
            .slots
            .set(slots.max(part) - class.free.forget_permits(slots.saturating_sub(part)));
    }
}

impl Drop for ReadSlot<'_> {
    fn drop(&mut self) {
        let (readers, slots) = (self.class.readers.get(), self.class.slots.get());
        debug_assert!(
            readers > 0 && slots >= usize::from(self.is_taken),
            "released a read slot that was not reserved: {readers} readers, {slots} slots"
        );
        self.class.slots.set(slots - usize::from(self.is_taken));
        self.class.readers.set(readers - 1);
        self.rebalance();
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::{Deadline, TaskGroup};

    fn share(weight: u32) -> Arc<Share> {
        let share = Share::default();
        share.set_weight(weight);
        share.into()
    }

    /// Each level has shares, tasks that never tire, and microseconds for a poll.
    #[rstest]
    #[case::by_shares([(200, 1, 500), (800, 1, 500)])]
    #[case::not_by_connections([(200, 30, 500), (800, 1, 500)])]
    #[case::not_by_turns([(200, 2, 900), (800, 5, 50)])]
    #[case::least([(1, 2, 100), (4, 3, 100)])]
    fn one_level_gets_four_times_the_time(#[case] levels: [(u32, u32, u64); 2]) {
        crate::simulation::runtime(1).block_on(async {
            let (scheduler, clock, tasks) = (
                Rc::<Scheduler>::default(),
                Rc::new(Cell::new(Instant::now())),
                TaskGroup::new("levels"),
            );
            let end = clock.get() + Duration::from_secs(5);
            let shares = levels.map(|(weight, count, micros)| {
                let share = share(weight);
                for _ in 0..count {
                    let (class, scheduler, clock) = (
                        scheduler.class(Arc::clone(&share)),
                        Rc::clone(&scheduler),
                        Rc::clone(&clock),
                    );
                    let mut yields = YieldState::default();
                    let work = async move {
                        while clock.get() < end {
                            poll_fn(|context| scheduler.poll_ready(&class, &mut yields, context))
                                .await;
                            let start = clock.replace(clock.get() + Duration::from_micros(micros));
                            scheduler.charge(&class, start, clock.get());
                            tokio::task::yield_now().await;
                        }
                    };
                    tasks.spawn("connection", work).unwrap();
                }
                share
            });
            tasks.close(Deadline::never()).await;
            let [less, more] = shares.map(|share| share.counters.micros.get());
            assert!((36..44).contains(&(more * 10 / less)), "{less} and {more}");
        });
    }

    #[rstest]
    #[case::alone(&[200], &[10])]
    #[case::by_shares(&[200, 800], &[2, 8])]
    #[case::never_none(&[1, 1_000], &[1, 10])]
    fn levels_have_their_part_of_the_read_slots(
        #[case] weights: &[u32],
        #[case] expected: &[usize],
    ) {
        crate::simulation::runtime(1).block_on(async {
            let (scheduler, tasks) = (Rc::<Scheduler>::default(), TaskGroup::new("reads"));
            let held = Vec::from_iter(weights.iter().map(|weight| {
                let (share, held) = (share(*weight), Rc::new(()));
                for _ in 0..100 {
                    let (own, held) = (Rc::clone(&scheduler), Rc::downgrade(&held));
                    let read = async move {
                        let _slot = (own.read_slot(10).await, held.upgrade());
                        tokio::time::sleep(Duration::from_secs(2)).await;
                    };
                    tasks
                        .spawn(
                            "read",
                            Rc::clone(&scheduler).scope(Arc::clone(&share), read),
                        )
                        .unwrap();
                }
                held
            }));
            tokio::time::sleep(Duration::from_secs(5)).await;
            assert_eq!(
                Vec::from_iter(held.iter().map(|held| Rc::strong_count(held) - 1)),
                expected
            );
        });
    }
}
