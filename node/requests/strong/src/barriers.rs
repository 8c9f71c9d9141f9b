//! Read barriers. The requests of a group share them, and no clock decides anything.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, Token};
use node_raft::{Driver, GroupId, LogPosition, RaftError, RequestId};
use node_replica::{WriteCause, WriteError};
use node_transactions::{Record, TransactionId};

use crate::command::Machine;
use crate::handle::{Request, Responder};
use crate::operation::{Operation, Outcome, Refusal, Response};
use crate::tablet_time::ReadTime;
use crate::transaction::records::Records;

/// After this time the coordinator tries another replica, because a follower may be cut off from its leader.
const FOLLOWER_TIMEOUT: Duration = Duration::from_millis(600);

/// No replica is faster than the leader, so giving up on a slow quorum would only begin the wait again. A leader that has lost
/// its quorum steps down sooner, which ends its barriers.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// The ticks after which the coordinator tries another replica for a read that waits for transactions.
const BLOCKED_TICKS: u32 = 12;

/// So many reads may wait for transactions. They do not count against the reads of other partitions.
const BLOCKED_MAX: usize = 4_096;

/// Later requests wait for the next barrier, which all of them share.
const IN_FLIGHT_MAX: usize = 2;

/// A request that waits for a barrier.
pub(crate) struct Waiter {
    /// The lowest token that it is about.
    token: Token,
    operation: Arc<Operation>,
    responder: Responder,
    /// The outcome that the leader of a term has found without writing. That holds if the term has not ended.
    evaluated: Option<Box<(u64, Outcome)>>,
}

impl Waiter {
    pub(crate) fn new(request: Request) -> Self {
        Self {
            token: request.token,
            operation: request.operation,
            responder: request.responder,
            evaluated: None,
        }
    }

    pub(crate) fn evaluated(request: Request, evaluated: (u64, Outcome)) -> Self {
        Self {
            evaluated: Some(Box::new(evaluated)),
            ..Self::new(request)
        }
    }

    /// The prepared transactions that write what it is about to read. Their clients may have been told of the commit.
    fn writers(&self, records: &Records) -> Vec<(Token, TransactionId)> {
        if let Operation::Settle(last) = *self.operation {
            return records.writers(&(self.token..=last)).collect();
        }
        let Operation::ReadBarrier(ranges) = &*self.operation else {
            return Vec::new();
        };
        let own = self.token..=self.token;
        let ranges = ranges.iter().chain([&own]);
        ranges.flat_map(|tokens| records.writers(tokens)).collect()
    }

    /// The outcome of a barrier that has been passed.
    fn passed(&self, machine: Machine, records: &Records) -> Outcome {
        let latest = machine.last_time;
        if let Operation::Settle(last) = *self.operation {
            let has_prepared = records.writers(&(self.token..=last)).next().is_some();
            return Outcome::Settled(latest, has_prepared);
        }
        let Operation::ReadBarrier(ranges) = &*self.operation else {
            return Outcome::Time(latest);
        };
        let mut settled = latest;
        if !records.is_empty() {
            let own = self.token..=self.token;
            for tokens in ranges.iter().chain([&own]) {
                settled = settled.min(records.prepared_since(tokens));
            }
        }
        Outcome::Readable(ReadTime { latest, settled })
    }
}

/// A read that has passed its barrier. It waits only for the transactions that were prepared then, so later ones cannot starve it.
struct Blocked {
    waiter: Waiter,
    writers: Vec<(Token, TransactionId)>,
    ticks: u32,
}

#[derive(Default)]
pub(crate) struct Barriers {
    next: Vec<Waiter>,
    in_flight: VecDeque<(RequestId, Vec<Waiter>)>,
    blocked: Vec<Blocked>,
    /// Whether one of those in flight may have the timeout of a leader.
    has_led: bool,
}

impl Barriers {
    pub(crate) fn is_empty(&self) -> bool {
        self.next.is_empty() && self.in_flight.is_empty() && self.blocked.is_empty()
    }

    pub(crate) fn waiting(&self) -> usize {
        self.next.len()
    }

    pub(crate) fn add(&mut self, waiter: Waiter) {
        self.next.push(waiter);
    }

    /// Begins a barrier for those that have come since the last one; returns its id.
    pub(crate) fn begin(&mut self, group: GroupId, driver: &mut Driver) -> Option<RequestId> {
        if self.next.is_empty() || self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        // No request joins a barrier that has already begun, because its index may precede a write
        // that was acknowledged before the request came.
        let waiters = std::mem::take(&mut self.next);
        let timeout = if driver.led_term(group).is_some() {
            self.has_led = true;
            LEADER_TIMEOUT
        } else {
            FOLLOWER_TIMEOUT
        };
        let Ok(id) = driver.read_barrier(group, timeout) else {
            waiters
                .into_iter()
                .for_each(|one| one.responder.retry(None));
            return None;
        };
        self.in_flight.push_back((id, waiters));
        Some(id)
    }

    /// Adds the responses of those that have waited for a barrier, except for reads that must wait for transactions.
    pub(crate) fn complete(
        &mut self,
        id: RequestId,
        result: Result<LogPosition, RaftError>,
        (machine, records): (Option<Machine>, &Records),
        responses: &mut Vec<(Responder, Response)>,
    ) {
        let index = self.in_flight.iter().position(|(one, _)| *one == id);
        let waiters = index.and_then(|index| self.in_flight.remove(index));
        let passed = result.ok().zip(machine);
        for mut waiter in waiters.into_iter().flat_map(|(_, all)| all) {
            // After a split, another group has the later writes to the token.
            let passed = passed.filter(|(_, machine)| machine.first <= waiter.token);
            if passed.is_some() && !records.is_empty() {
                let writers = waiter.writers(records);
                if !writers.is_empty() && self.blocked.len() >= BLOCKED_MAX {
                    let error = WriteError::Overloaded(WriteCause::TransactionUndecided);
                    responses.push((waiter.responder, Err(Refusal::Failed(error))));
                    continue;
                }
                if !writers.is_empty() {
                    self.blocked.push(Blocked {
                        waiter,
                        writers,
                        ticks: 0,
                    });
                    continue;
                }
            }
            let outcome = passed.and_then(|(position, machine)| match waiter.evaluated.take() {
                None => Some(waiter.passed(machine, records)),
                Some(evaluated) => (evaluated.0 == position.term).then_some(evaluated.1),
            });
            responses.push((waiter.responder, outcome.ok_or(Refusal::Retry(None))));
        }
    }

    /// Adds the responses of the reads whose transactions have all been resolved.
    pub(crate) fn unblock(
        &mut self,
        (machine, records): (Machine, &Records),
        responses: &mut Vec<(Responder, Response)>,
    ) {
        let is_resolved = |(token, id): &mut (Token, TransactionId)| {
            !matches!(records.get(*token, *id), Some(Record::Prepared(_)))
        };
        let is_free = |read: &mut Blocked| {
            while read.writers.pop_if(is_resolved).is_some() {}
            read.writers.is_empty()
        };
        for Blocked { waiter, .. } in self.blocked.extract_if(.., is_free) {
            // A split takes records away without resolving them.
            let outcome = (machine.first <= waiter.token).then(|| waiter.passed(machine, records));
            responses.push((waiter.responder, outcome.ok_or(Refusal::Retry(None))));
        }
    }

    /// Ends the barriers of a former leader, and the reads that have waited too long for a transaction. This replica may be cut
    /// off from its leader.
    pub(crate) fn tick(&mut self, is_leader: bool) {
        if !is_leader && std::mem::take(&mut self.has_led) {
            let waiters = self.in_flight.drain(..).flat_map(|(_, all)| all);
            waiters.for_each(|one| one.responder.retry(None));
        }
        let is_overdue = |read: &mut Blocked| {
            read.ticks += 1;
            read.ticks > BLOCKED_TICKS
        };
        for Blocked { waiter, .. } in self.blocked.extract_if(.., is_overdue) {
            let error = WriteError::Unreachable(WriteCause::TransactionUndecided);
            waiter.responder.respond(Err(Refusal::Failed(error)));
        }
    }

    /// For a group that stops.
    pub(crate) fn retry_all(&mut self, leader: Option<HostId>) {
        let in_flight = self.in_flight.drain(..).flat_map(|(_, all)| all);
        let blocked = self.blocked.drain(..).map(|read| read.waiter);
        for waiter in in_flight.chain(self.next.drain(..)).chain(blocked) {
            waiter.responder.retry(leader);
        }
    }
}
