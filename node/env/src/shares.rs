//! The time of a shard, divided among service levels by their shares.
//!
//! Each level has a virtual time: what its turns have taken, divided by its shares. A task whose level is ahead of another one
//! gives way for as long as that one uses the chance. So the shard never idles while there is work, and needs no timer and no
//! queue besides the runtime's.
//!
//! A class is current while its task is polled, so nobody hands it down: requests to other shards take its [`Share`] along, and
//! long reads take a [`Place`] of it. Without places, a level with many reads would fill the memory for them, which is given in
//! the order of arrival, and the others would have nothing to spend their time on.
//!
//! # Cost
//! None without a class, which is how connections are until some role has a level. With one, two looks at the clock for each
//! turn; and two more polls for each turn while a level that is behind has been busy lately.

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
/// Nobody gives way to a level that had no turn for so long.
const IDLE: Duration = Duration::from_millis(50);
/// Tasks that have given way are woken in any order, so one round without a turn of the others proves nothing.
const QUIET_ROUNDS: u8 = 2;

counters! {
    /// What a service level got on all shards, while some role has one.
    pub struct LevelCounters {
        /// Requests taken up.
        requests: Counter = "messina_service_level_requests_total",
        /// Those of them that were shed.
        shed: Counter = "messina_service_level_requests_shed_total",
        /// Time of shards that its requests took.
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
    /// The latest virtual time at which a turn has begun.
    virtual_now: Cell<Duration>,
}

/// A level on one shard.
pub struct Class {
    /// The level.
    pub share: Arc<Share>,
    used: Cell<Duration>,
    turns: Cell<u64>,
    last_turn: Cell<Instant>,
    /// Reads that have a place or wait for one.
    readers: Cell<usize>,
    /// How many places it has, and those of them that are free.
    places: Cell<usize>,
    free: Semaphore,
}

/// How long a task has given way in vain.
#[derive(Default)]
pub struct Waiting {
    turns_of_others: u64,
    rounds: u8,
}

/// One of the reads that a level may have under way; given back when it is dropped.
pub struct Place<'s> {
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
            .retain(|class| Rc::strong_count(class) > 1 || class.last_turn.get().elapsed() < IDLE);
        let class = Rc::new(Class {
            share,
            used: self.virtual_now.clone(),
            turns: Cell::new(0),
            last_turn: Cell::new(Instant::now()),
            readers: Cell::new(0),
            places: Cell::new(0),
            free: Semaphore::new(0),
        });
        classes.push(Rc::clone(&class));
        class
    }

    /// The level whose turn it is, if any.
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

    /// Polls a task of a level, unless that should give way.
    pub fn poll<F: Future>(
        &self,
        class: &Rc<Class>,
        waiting: &mut Waiting,
        work: Pin<&mut F>,
        context: &mut Context<'_>,
    ) -> Poll<F::Output> {
        ready!(self.poll_turn(class, waiting, context));
        self.spend(class, || work.poll(context))
    }

    /// Runs a whole task in the time of a level.
    ///
    /// # Cancel safety
    /// As `work`.
    pub async fn govern<F: Future>(self: Rc<Self>, share: Arc<Share>, work: F) -> F::Output {
        let (class, mut waiting, mut work) = (self.class(share), Waiting::default(), pin!(work));
        poll_fn(|context| self.poll(&class, &mut waiting, work.as_mut(), context)).await
    }

    /// Waits until the current level, if there is one, has less than its part of `all` places for reads.
    ///
    /// # Cancel safety
    /// Safe; the place in the queue is lost.
    pub async fn place(&self, all: usize) -> Option<Place<'_>> {
        let class = self.current.borrow().clone()?;
        class.readers.update(|readers| readers + 1);
        let mut place = Place {
            scheduler: self,
            class,
            all,
            is_taken: false,
        };
        place.fit();
        place.class.free.acquire().await.ok()?.forget();
        place.is_taken = true;
        Some(place)
    }

    fn used(&self, class: &Class) -> Duration {
        class
            .used
            .get()
            .max(self.virtual_now.get().saturating_sub(CREDIT))
    }

    fn poll_turn(
        &self,
        class: &Class,
        waiting: &mut Waiting,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        let (used, classes) = (self.used(class), self.classes.borrow());
        // Its own last turn tells the time well enough.
        let is_busy = |other: &Class| other.last_turn.get() + IDLE > class.last_turn.get();
        let behind = classes
            .iter()
            .filter(|other| self.used(other) < used && is_busy(other));
        let turns_of_others = behind.map(|other| other.turns.get()).sum();
        let rounds = if turns_of_others == waiting.turns_of_others {
            waiting.rounds + 1
        } else {
            0
        };
        if turns_of_others > 0 && rounds < QUIET_ROUNDS {
            *waiting = Waiting {
                turns_of_others,
                rounds,
            };
            // Behind all tasks that are ready, and after a look at the sockets.
            return pin!(tokio::task::yield_now()).poll(context);
        }
        *waiting = Waiting::default();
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
        class.turns.update(|turns| turns + 1);
        class.last_turn.set(end);
        class
            .share
            .counters
            .micros
            .add(time.as_secs() * 1_000_000 + u64::from(time.subsec_micros()));
    }
}

impl Place<'_> {
    /// Gives its level its part among those that read now, as far as that can be done with free places.
    fn fit(&self) {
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
        let places = class.places.get();
        class.free.add_permits(part.saturating_sub(places));
        class
            .places
            .set(places.max(part) - class.free.forget_permits(places.saturating_sub(part)));
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.class
            .places
            .update(|places| places - usize::from(self.is_taken));
        self.class.readers.update(|readers| readers - 1);
        self.fit();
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

    /// Each level has shares, tasks that never tire, and microseconds for a turn.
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
                    let mut waiting = Waiting::default();
                    let work = async move {
                        while clock.get() < end {
                            poll_fn(|context| scheduler.poll_turn(&class, &mut waiting, context))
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
    fn levels_have_their_part_of_the_places(#[case] weights: &[u32], #[case] expected: &[usize]) {
        crate::simulation::runtime(1).block_on(async {
            let (scheduler, tasks) = (Rc::<Scheduler>::default(), TaskGroup::new("reads"));
            let held = Vec::from_iter(weights.iter().map(|weight| {
                let (share, held) = (share(*weight), Rc::new(()));
                for _ in 0..100 {
                    let (own, held) = (Rc::clone(&scheduler), Rc::downgrade(&held));
                    let read = async move {
                        let _place = (own.place(10).await, held.upgrade());
                        tokio::time::sleep(Duration::from_secs(2)).await;
                    };
                    tasks
                        .spawn(
                            "read",
                            Rc::clone(&scheduler).govern(Arc::clone(&share), read),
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
