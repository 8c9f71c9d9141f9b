//! The leaders, the network between them, and the faults of both.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use cql_types::{Token, WriteTime};
use list_append::Transaction;
use node_env::{Rng as _, SeededRng, TaskGroup};
use node_transactions::Records;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::leader::{Leader, Machine};

pub(crate) const KEYS: i64 = 5;
pub(crate) const TICK: Duration = Duration::from_millis(2);

pub(crate) type Shared = Rc<RefCell<Leader>>;

pub(crate) struct World {
    /// In the order of their tokens.
    leaders: RefCell<Vec<Shared>>,
    deposed: RefCell<Vec<Shared>>,
    rng: RefCell<SeededRng>,
    tasks: TaskGroup,
    counter: Cell<u64>,
    pub(crate) has_faults: Cell<bool>,
    /// Whether requests and locks time out soon. That goes on after the faults have ended.
    has_timeouts: bool,
    pub(crate) is_stopped: Cell<bool>,
    pub(crate) history: RefCell<Vec<Transaction>>,
    pub(crate) counts: RefCell<BTreeMap<&'static str, u64>>,
}

impl World {
    pub(crate) fn start(seed: u64, has_faults: bool) -> Rc<Self> {
        let world = Rc::new(Self {
            leaders: RefCell::default(),
            deposed: RefCell::default(),
            rng: RefCell::new(SeededRng::new(seed)),
            tasks: TaskGroup::new("model"),
            counter: Cell::new(0),
            has_faults: Cell::new(has_faults),
            has_timeouts: has_faults,
            is_stopped: Cell::new(false),
            history: RefCell::default(),
            counts: RefCell::default(),
        });
        let found = |first, last| world.found(Token(first)..=Token(last), Machine::default());
        *world.leaders.borrow_mut() = vec![found(0, 0), found(1, 2), found(3, KEYS - 1)];
        world.spawn(Rc::clone(&world).tick_until_stopped());
        world
    }

    pub(crate) fn below(&self, bound: u64) -> u64 {
        self.rng.borrow_mut().below(bound)
    }

    pub(crate) fn index(&self, len: usize) -> usize {
        self.rng.borrow_mut().index(len)
    }

    /// Whether a fault strikes, which happens once in so many times.
    pub(crate) fn fails(&self, one_in: u64) -> bool {
        self.has_faults.get() && self.below(one_in) == 0
    }

    /// A number above all earlier ones, for IDs, values and the order in real time.
    pub(crate) fn next(&self) -> u64 {
        self.counter.replace(self.counter.get() + 1)
    }

    pub(crate) fn count(&self, event: &'static str) {
        *self.counts.borrow_mut().entry(event).or_default() += 1;
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.tasks.spawn("request", task).unwrap();
    }

    /// Without faults nothing may time out, so only a deadlock takes this long.
    pub(crate) fn timeout(&self) -> Duration {
        TICK * if self.has_timeouts { 100 } else { 5_000 }
    }

    pub(crate) async fn delay(&self) {
        let millis = if self.fails(25) { 400 } else { 6 };
        sleep(Duration::from_millis(self.below(millis))).await;
    }

    fn route(&self, token: Token) -> Shared {
        let has_token = |leader: &&Shared| leader.borrow().tokens.contains(&token);
        let deposed = self.deposed.borrow();
        let stale = deposed.iter().rfind(has_token).filter(|_| self.fails(12));
        let leaders = self.leaders.borrow();
        Rc::clone(stale.or_else(|| leaders.iter().find(has_token)).unwrap())
    }

    /// Sends a request, which goes on when its caller stops waiting. The handler returns `None` for no response.
    pub(crate) fn call<T: 'static, H: AsyncFnOnce(Rc<Self>, Shared) -> Option<T> + 'static>(
        self: &Rc<Self>,
        token: Token,
        handle: H,
    ) -> impl Future<Output = Option<T>> + use<T, H> {
        let (world, (sender, receiver)) = (Rc::clone(self), oneshot::channel());
        let (limit, has_timeouts) = (self.timeout(), self.has_timeouts);
        self.spawn(async move {
            world.delay().await;
            if world.fails(40) {
                return;
            }
            let handled = handle(Rc::clone(&world), world.route(token));
            if let Ok(Some(response)) = timeout(limit * 2, handled).await
                && !world.fails(20)
            {
                world.delay().await;
                drop(sender.send(response));
            }
        });
        async move {
            let response = timeout(limit, receiver).await.ok()?;
            if response.is_err() && has_timeouts {
                // The loss of a message shows only when its time is up, or when the connection breaks.
                sleep(limit / 4).await;
            }
            response.ok()
        }
    }

    fn elect(&self, id: (u128, u64), tokens: RangeInclusive<Token>, machine: Machine) -> Shared {
        let clock = WriteTime(self.below(1_000).cast_signed());
        Rc::new(RefCell::new(Leader::new(id, tokens, machine, clock)))
    }

    fn found(&self, tokens: RangeInclusive<Token>, machine: Machine) -> Shared {
        self.elect((self.next().into(), 1), tokens, machine)
    }

    fn depose(&self, leader: Shared) -> (RangeInclusive<Token>, Machine) {
        let kept = self.index(leader.borrow().uncommitted.len() + 1);
        let machine = leader.borrow_mut().depose(kept);
        let tokens = leader.borrow().tokens.clone();
        self.deposed.borrow_mut().push(leader);
        (tokens, machine)
    }

    /// Holds an election, or splits or merges a tablet.
    fn change_leader(&self) {
        let mut leaders = self.leaders.borrow_mut();
        let position = self.index(leaders.len());
        let old = leaders.remove(position);
        let next_term = (old.borrow().group, old.borrow().term + 1);
        let (tokens, mut machine) = self.depose(old);
        let (first, last) = (*tokens.start(), *tokens.end());
        let is_at_rest = |other: &Shared| {
            let other = other.borrow();
            other.uncommitted.is_empty() && other.applied.records.is_empty()
        };
        let new = match self.below(4) {
            0 if first < last => {
                self.count("split");
                let upper = Machine {
                    records: machine.records.extract(last..=Token::MAX),
                    ..machine.clone()
                };
                machine.rows.remove(&last);
                let lower = self.found(first..=Token(last.0 - 1), machine);
                vec![lower, self.elect(next_term, last..=last, upper)]
            }
            1 if machine.records.is_empty() && leaders.get(position).is_some_and(is_at_rest) => {
                self.count("merge");
                let (above, mut other) = self.depose(leaders.remove(position));
                machine.rows.retain(|token, _| tokens.contains(token));
                machine.rows.extend(other.rows.split_off(above.start()));
                machine.last_time = machine.last_time.max(other.last_time);
                machine.records = Records::restore(Vec::new(), machine.last_time);
                vec![self.found(first..=*above.end(), machine)]
            }
            _ => vec![self.elect(next_term, tokens, machine)],
        };
        leaders.splice(position..position, new);
    }

    /// The present leaders, and those deposed ones that still run.
    pub(crate) fn all_leaders(&self) -> Vec<Shared> {
        [self.leaders.borrow().as_slice(), &self.deposed.borrow()].concat()
    }

    async fn tick_until_stopped(self: Rc<Self>) {
        let mut slow = Token(0);
        while !self.is_stopped.get() {
            sleep(TICK).await;
            if self.fails(120) {
                self.change_leader();
            }
            if self.fails(30) {
                slow = Token(self.below(KEYS.cast_unsigned()).cast_signed());
            }
            self.deposed.borrow_mut().retain(|_| self.below(100) != 0);
            for leader in self.leaders.borrow().iter() {
                let mut leader = leader.borrow_mut();
                if !(self.has_faults.get() && leader.tokens.contains(&slow)) || self.below(15) == 0
                {
                    let entries = self.index(leader.uncommitted.len() + 1);
                    leader.commit(entries);
                }
            }
            for leader in self.all_leaders() {
                leader.borrow_mut().wake_granted();
            }
        }
    }

    pub(crate) async fn heal(&self) {
        self.has_faults.set(false);
        sleep(TICK * 1_000).await;
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        self.leaders.borrow().iter().all(|leader| {
            let leader = leader.borrow();
            leader.locks.is_empty() && leader.applied.records.iter().next().is_none()
        })
    }

    pub(crate) fn stop(&self) {
        self.is_stopped.set(true);
    }
}
