//! A leader in one term, over a model of its Raft log.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use cql_types::{Token, WriteTime};
use list_append::Value;
use node_transactions::{Command, Decision, Locks, Records, Ticket, TransactionId};
use tokio::sync::oneshot;

pub(crate) type List = Vec<Value>;

#[derive(Clone)]
pub(crate) enum Entry {
    Empty,
    Write(Token, List, WriteTime),
    Record(Token, TransactionId, Command<List>),
}

#[derive(Clone, Default)]
pub(crate) struct Machine {
    /// Each list is one cell, so a write with too low a time is lost.
    pub(crate) rows: BTreeMap<Token, (WriteTime, List)>,
    pub(crate) records: Records<List>,
    pub(crate) last_time: WriteTime,
}

impl Machine {
    pub(crate) fn apply(&mut self, entry: Entry) {
        let write = match entry {
            Entry::Empty => None,
            Entry::Write(token, list, time) => Some((token, (list, time))),
            Entry::Record(token, id, command) => {
                if let Command::Resolve(Decision::Commit(time)) = command {
                    self.last_time = self.last_time.max(time);
                }
                Some(token).zip(self.records.apply(token, id, command))
            }
        };
        if let Some((token, (list, time))) = write {
            self.last_time = self.last_time.max(time);
            let row = self.rows.entry(token).or_default();
            if time > row.0 {
                *row = (time, list);
            }
        }
    }

    pub(crate) fn list(&self, token: Token) -> List {
        self.rows.get(&token).cloned().unwrap_or_default().1
    }
}

pub(crate) struct Leader {
    pub(crate) group: u128,
    pub(crate) term: u64,
    pub(crate) tokens: RangeInclusive<Token>,
    pub(crate) applied: Machine,
    /// The state after its whole log.
    pub(crate) latest: Machine,
    pub(crate) uncommitted: VecDeque<Entry>,
    /// How many entries of this term are committed.
    pub(crate) committed: usize,
    pub(crate) locks: Locks<oneshot::Sender<Ticket>>,
    /// It goes on taking requests, but commits nothing and passes no barrier.
    pub(crate) is_deposed: bool,
    /// The leader's clock stands still at this time, which has nothing to do with that of any other.
    clock: WriteTime,
}

impl Leader {
    pub(crate) fn new(
        (group, term): (u128, u64),
        tokens: RangeInclusive<Token>,
        applied: Machine,
        clock: WriteTime,
    ) -> Self {
        Self {
            group,
            term,
            tokens,
            latest: applied.clone(),
            uncommitted: VecDeque::new(),
            committed: 0,
            locks: Locks::new(
                Ticket {
                    group,
                    term,
                    number: 0,
                },
                &applied.records,
            ),
            applied,
            is_deposed: false,
            clock,
        }
    }

    pub(crate) fn next_time(&self) -> WriteTime {
        self.clock.max(WriteTime(self.latest.last_time.0 + 1))
    }

    /// The number of its entries.
    pub(crate) fn logged(&self) -> usize {
        self.committed + self.uncommitted.len()
    }

    /// Returns the number of the entry.
    pub(crate) fn propose(&mut self, entry: Entry) -> usize {
        self.latest.apply(entry.clone());
        self.uncommitted.push_back(entry);
        self.logged()
    }

    pub(crate) fn resolve(&mut self, token: Token, id: TransactionId, decision: Decision) -> usize {
        let number = self.propose(Entry::Record(token, id, Command::Resolve(decision)));
        self.locks.resolve(token, id);
        number
    }

    pub(crate) fn commit(&mut self, entries: usize) {
        for entry in self.uncommitted.drain(..entries) {
            self.applied.apply(entry);
            self.committed += 1;
        }
    }

    /// Ends the term, and returns the state of a successor that has so many of the uncommitted entries.
    pub(crate) fn depose(&mut self, entries: usize) -> Machine {
        self.is_deposed = true;
        let mut machine = self.applied.clone();
        for entry in self.uncommitted.iter().take(entries) {
            machine.apply(entry.clone());
        }
        machine
    }

    pub(crate) fn wake_granted(&mut self) {
        while let Some((token, ticket, request)) = self.locks.next_granted() {
            if request.send(ticket).is_err() {
                self.locks.release(token, ticket);
            }
        }
    }
}
