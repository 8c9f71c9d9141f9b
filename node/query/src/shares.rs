//! The time of a shard, divided among service levels by their shares.
//!
//! Each level has a virtual time: what its turns have taken, divided by its shares. A task whose level is ahead of another one
//! gives way for as long as that one uses the chance. So the shard never idles while there is work, and needs no timer and no
//! queue besides the runtime's.
//!
//! # Cost
//! None without a class, which is how connections are until somebody creates a level. With one, a look at the clock for each
//! turn; and two more polls for each turn while a level that is behind has been busy lately.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use node_auth::ServiceLevel;

use crate::counters::LevelCounters;

/// How much virtual time a level saves up while it is idle; the others wait no longer when it comes back.
const CREDIT: Duration = Duration::from_millis(20);
/// Nobody gives way to a level that had no turn for so long.
const IDLE: Duration = Duration::from_millis(50);
/// Tasks that have given way are woken in any order, so one round without a turn of the others proves nothing.
const QUIET_ROUNDS: u8 = 2;

/// The levels that have tasks on one shard.
#[derive(Default)]
pub(crate) struct Scheduler {
    classes: RefCell<Vec<Weak<Class>>>,
    /// The latest virtual time at which a turn has begun.
    now: Cell<Duration>,
}

/// A level on one shard.
pub(crate) struct Class {
    scheduler: Rc<Scheduler>,
    pub(crate) counters: Arc<LevelCounters>,
    shares: Cell<i32>,
    used: Cell<Duration>,
    turns: Cell<u64>,
    last_turn: Cell<Duration>,
}

/// How long a task has given way in vain.
#[derive(Default)]
pub(crate) struct Waiting {
    turns_of_others: u64,
    rounds: u8,
}

impl Scheduler {
    /// The class of the level with these counters, which has so many shares from now on.
    pub(crate) fn class(self: &Rc<Self>, counters: Arc<LevelCounters>, shares: i32) -> Rc<Class> {
        let mut classes = self.classes.borrow_mut();
        classes.retain(|class| class.strong_count() > 0);
        if let Some(class) = classes
            .iter()
            .filter_map(Weak::upgrade)
            .find(|class| Arc::ptr_eq(&class.counters, &counters))
        {
            class.shares.set(shares);
            return class;
        }
        let class = Rc::new(Class {
            scheduler: Rc::clone(self),
            counters,
            shares: Cell::new(shares),
            used: self.now.clone(),
            turns: Cell::new(0),
            last_turn: Cell::default(),
        });
        classes.push(Rc::downgrade(&class));
        class
    }
}

impl Class {
    /// Ready when a task may have a turn.
    pub(crate) fn poll_turn(
        &self,
        now: Duration,
        waiting: &mut Waiting,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        let scheduler = &self.scheduler;
        let used = self
            .used
            .get()
            .max(scheduler.now.get().saturating_sub(CREDIT));
        self.used.set(used);
        let classes = scheduler.classes.borrow();
        let behind = classes
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|other| other.used.get() < used && other.last_turn.get() + IDLE > now);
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
        scheduler.now.set(scheduler.now.get().max(used));
        Poll::Ready(())
    }

    /// A turn has taken from `start` to `end`.
    pub(crate) fn charge(&self, start: Duration, end: Duration, requests: usize) {
        let time = end.saturating_sub(start);
        self.used.update(|used| {
            used + time * ServiceLevel::SHARES_MAX.unsigned_abs() / self.shares.get().unsigned_abs()
        });
        self.turns.update(|turns| turns + 1);
        self.last_turn.set(end);
        self.counters.requests.add(requests as u64);
        self.counters
            .micros
            .add(time.as_secs() * 1_000_000 + u64::from(time.subsec_micros()));
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use node_env::{Deadline, TaskGroup};
    use rstest::rstest;

    use super::*;

    /// Each level has shares, tasks that never tire, and microseconds for a turn.
    #[rstest]
    #[case::by_shares([(200, 1, 500), (800, 1, 500)])]
    #[case::not_by_connections([(200, 30, 500), (800, 1, 500)])]
    #[case::not_by_turns([(200, 2, 900), (800, 5, 50)])]
    #[case::least([(1, 2, 100), (4, 3, 100)])]
    fn one_level_gets_four_times_as_much(#[case] levels: [(i32, u32, u64); 2]) {
        node_env::simulation::runtime(1).block_on(async {
            let (scheduler, clock, tasks) = (
                Rc::<Scheduler>::default(),
                Rc::<Cell<Duration>>::default(),
                TaskGroup::new("levels"),
            );
            let counters = levels.map(|(shares, count, micros)| {
                let counters = Arc::<LevelCounters>::default();
                for _ in 0..count {
                    let (class, clock, mut waiting) = (
                        scheduler.class(Arc::clone(&counters), shares),
                        Rc::clone(&clock),
                        Waiting::default(),
                    );
                    let work = async move {
                        while clock.get().as_secs() < 5 {
                            poll_fn(|context| class.poll_turn(clock.get(), &mut waiting, context))
                                .await;
                            let start = clock.replace(clock.get() + Duration::from_micros(micros));
                            class.charge(start, clock.get(), 1);
                            tokio::task::yield_now().await;
                        }
                    };
                    tasks.spawn("connection", work).unwrap();
                }
                counters
            });
            tasks.close(Deadline::never()).await;
            let [less, more] = counters.map(|counters| counters.micros.get());
            assert!((36..44).contains(&(more * 10 / less)), "{less} and {more}");
        });
    }
}
