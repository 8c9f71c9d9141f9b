//! The locks of one leader in one term.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use cql_types::Token;

use crate::records::{Record, Records};
use crate::types::{Mode, Ticket, TransactionId};

#[derive(Debug)]
enum State<T> {
    /// The request waits, and its transaction began at this time.
    Waiting(Box<T>, Duration),
    Held,
    /// A record is in the log, so only an outcome releases the lock.
    Prepared,
}

#[derive(Debug)]
struct Lock<T> {
    number: u64,
    owner: TransactionId,
    mode: Mode,
    state: State<T>,
}

impl<T> Lock<T> {
    const fn is_held(&self) -> bool {
        matches!(self.state, State::Held)
    }

    const fn is_prepared(&self) -> bool {
        matches!(self.state, State::Prepared)
    }

    fn is_younger_waiter(&self, than: Duration) -> bool {
        matches!(self.state, State::Waiting(_, began) if began > than)
    }

    fn into_request(self) -> Option<T> {
        match self.state {
            State::Waiting(request, _) => Some(*request),
            State::Held | State::Prepared => None,
        }
    }
}

/// Grants each lock to its oldest waiter. `T` is a request that waits. The leader bounds the number of its requests, and the time for
/// which a lock without a record is held.
#[derive(Debug)]
pub struct Locks<T> {
    /// The last ticket that was drawn.
    last: Ticket,
    /// The holders of each partition, and then those who wait.
    queues: BTreeMap<Token, VecDeque<Lock<T>>>,
    granted: VecDeque<(Token, Ticket, T)>,
}

impl<T> Locks<T> {
    /// Begins a term with the locks of all prepared records. The leader must have applied an entry of this term.
    /// The tickets follow `last`.
    #[must_use]
    pub fn new<W>(last: Ticket, records: &Records<W>) -> Self {
        let mut locks = Self {
            last,
            queues: BTreeMap::new(),
            granted: VecDeque::new(),
        };
        for (token, owner, record) in records.iter() {
            if let Record::Prepared(prepared) = record {
                locks.push(token, owner, prepared.mode, State::Prepared);
            }
        }
        locks
    }

    fn push(&mut self, token: Token, owner: TransactionId, mode: Mode, state: State<T>) {
        self.last.number += 1;
        let number = self.last.number;
        let queue = self.queues.entry(token);
        let queue = queue.or_insert_with(|| VecDeque::with_capacity(1));
        let position = match state {
            State::Waiting(_, began) => queue.partition_point(|one| !one.is_younger_waiter(began)),
            State::Held | State::Prepared => queue.len(),
        };
        let lock = Lock {
            number,
            owner,
            mode,
            state,
        };
        queue.insert(position, lock);
    }

    /// Whether no partition is locked.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Whether anybody holds the lock of a partition.
    #[must_use]
    pub fn is_locked(&self, token: Token) -> bool {
        self.queues.contains_key(&token)
    }

    /// Lists those who hold the lock of a partition, and then those who wait for it.
    pub fn queue(&self, token: Token) -> impl Iterator<Item = TransactionId> {
        let queue = self.queues.get(&token).into_iter().flatten();
        queue.map(|lock| lock.owner)
    }

    /// The last ticket that was drawn.
    #[must_use]
    pub const fn last_ticket(&self) -> Ticket {
        self.last
    }

    /// Whether a lock is held, and has no record yet.
    #[must_use]
    pub fn holds(&self, token: Token, ticket: Ticket) -> bool {
        let number = self.number_of(ticket);
        let mut queue = self.queues.get(&token).into_iter().flatten();
        queue.any(|lock| Some(lock.number) == number && lock.is_held())
    }

    /// Takes some of the requests that wait out of their queues.
    pub fn take_waiting(&mut self, is_taken: impl Fn(&T) -> bool) -> Vec<T> {
        let is_taken =
            |lock: &Lock<T>| matches!(&lock.state, State::Waiting(one, _) if is_taken(one));
        let (mut requests, mut changed) = (Vec::new(), Vec::new());
        for (token, queue) in &mut self.queues {
            if queue.iter().any(is_taken) {
                let taken: VecDeque<_>;
                (taken, *queue) = std::mem::take(queue).into_iter().partition(is_taken);
                requests.extend(taken.into_iter().filter_map(Lock::into_request));
                changed.push(*token);
            }
        }
        changed.into_iter().for_each(|token| self.grant(token));
        requests
    }

    /// Drops the locks below a token, for a split of the tablet. Returns the requests that have waited for them.
    pub fn drop_below(&mut self, first: Token) -> Vec<T> {
        let dropped = self.queues.extract_if(..first, |_, _| true);
        let locks = dropped.flat_map(|(_, queue)| queue);
        locks.filter_map(Lock::into_request).collect()
    }

    /// Locks a partition, unless that would have to wait.
    pub fn try_lock(&mut self, token: Token, owner: TransactionId, mode: Mode) -> Option<Ticket> {
        let mut others = self.queues.get(&token).into_iter().flatten();
        if !others.all(|other| mode == Mode::Shared && other.mode == Mode::Shared) {
            return None;
        }
        self.push(token, owner, mode, State::Held);
        Some(self.last)
    }

    /// Adds a request to the queue of a partition. [`Self::next_granted`] returns it once it has the lock.
    ///
    /// It passes those that `began` later, by the leader's steady clock. A transaction that joined the end of each queue
    /// would keep its first lock all that time, and starve the requests for that one.
    pub fn enqueue(
        &mut self,
        token: Token,
        owner: TransactionId,
        mode: Mode,
        began: Duration,
        request: T,
    ) {
        self.push(token, owner, mode, State::Waiting(Box::new(request), began));
        self.grant(token);
    }

    /// Takes a request that has got its lock.
    pub fn next_granted(&mut self) -> Option<(Token, Ticket, T)> {
        self.granted.pop_front()
    }

    fn grant(&mut self, token: Token) {
        let queue = self.queues.get_mut(&token).into_iter().flatten();
        for (position, lock) in queue.enumerate() {
            let is_exclusive = lock.mode == Mode::Exclusive;
            if (position == 0 || !is_exclusive)
                && matches!(lock.state, State::Waiting(..))
                && let State::Waiting(request, _) = std::mem::replace(&mut lock.state, State::Held)
            {
                let number = lock.number;
                let ticket = Ticket {
                    number,
                    ..self.last
                };
                self.granted.push_back((token, ticket, *request));
            }
            if is_exclusive {
                return;
            }
        }
    }

    /// Returns whether there was such a lock.
    fn remove(&mut self, token: Token, is_removed: impl Fn(&Lock<T>) -> bool) -> bool {
        let Some(queue) = self.queues.get_mut(&token) else {
            return false;
        };
        let before = queue.len();
        queue.retain(|lock| !is_removed(lock));
        let has_removed = queue.len() < before;
        if queue.is_empty() {
            self.queues.remove(&token);
        } else {
            self.grant(token);
        }
        has_removed
    }

    fn number_of(&self, ticket: Ticket) -> Option<u64> {
        let is_own = (ticket.group, ticket.term) == (self.last.group, self.last.term);
        is_own.then_some(ticket.number)
    }

    /// Releases a lock that has no record, and returns whether it was held until now.
    pub fn release(&mut self, token: Token, ticket: Ticket) -> bool {
        let number = self.number_of(ticket);
        self.remove(token, |lock| Some(lock.number) == number && lock.is_held())
    }

    /// Returns whether the lock is still held. The leader must then put the record into its log, in this term.
    pub fn prepare(&mut self, token: Token, ticket: Ticket) -> bool {
        let number = self.number_of(ticket);
        let mut queue = self.queues.get_mut(&token).into_iter().flatten();
        let lock = queue.find(|lock| Some(lock.number) == number && lock.is_held());
        lock.map(|lock| lock.state = State::Prepared).is_some()
    }

    /// Makes sure that a transaction which has no record here yet never gets one.
    pub fn refuse(&mut self, token: Token, owner: TransactionId) {
        self.remove(token, |lock| lock.owner == owner && lock.is_held());
    }

    /// Releases the lock of a transaction whose outcome the leader has put into its log. Later writes follow it there.
    pub fn resolve(&mut self, token: Token, owner: TransactionId) {
        self.remove(token, |lock| {
            lock.owner == owner && (lock.is_held() || lock.is_prepared())
        });
    }
}
