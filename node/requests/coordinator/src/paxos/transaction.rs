//! A transaction on one partition: waits for its turn on this shard, and makes attempts until one ends it or time is over.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::ReadCommand;
use cql_types::WriteTime;
use node_env::{Deadline, Stopwatch};
use node_paxos::{Ballot, Proposal};
use node_replica::{Operation, PartitionGuard, ResponseCounts, WriteCause, WriteError};

use super::attempt::{Attempt, Decided, Goal, Memory, Progress};
use super::error::{CasError, Failure};
use super::round::Acceptors;
use super::service::{CasOptions, Partition, Paxos};

/// A ballot is a write time, and gets no further ahead of the one that it must beat.
const LAG_MAX: Duration = Duration::from_millis(5);

pub(super) struct Transaction<'t> {
    paxos: &'t Rc<Paxos>,
    partition: &'t Partition,
    options: &'t CasOptions,
    deadline: Deadline,
    /// Until then it waits for its turn and tries again. To learn what became of its own value it takes until the deadline.
    contention_deadline: Deadline,
    memory: Memory,
    /// The highest ballot that has preempted it, and since when it is known.
    highest: (Ballot, Stopwatch),
    failures: u32,
    /// The truncation of the table at its last attempt.
    truncation: Option<WriteTime>,
    /// For the error: how many acceptors must respond, how many did last, and what was in the way.
    required: u32,
    received: u32,
    obstacle: Option<WriteCause>,
}

impl<'t> Transaction<'t> {
    pub(super) fn new(
        paxos: &'t Rc<Paxos>,
        partition: &'t Partition,
        options: &'t CasOptions,
        deadline: Deadline,
    ) -> Self {
        let contention = options
            .timeout
            .unwrap_or_else(|| paxos.options.get().cas_contention_timeout);
        Self {
            paxos,
            partition,
            options,
            deadline,
            contention_deadline: Deadline::after(contention).or_earlier(deadline),
            memory: Memory::default(),
            highest: (Ballot::NONE, Stopwatch::start()),
            failures: 0,
            truncation: None,
            required: 1,
            received: 0,
            obstacle: None,
        }
    }

    /// `short_read` is what the acceptors read for the goal.
    ///
    /// # Cancel safety
    /// A value that was proposed is finished by the next transaction, or by its acceptors.
    pub(super) async fn run(
        mut self,
        goal: Goal<'_>,
        short_read: Option<Arc<ReadCommand>>,
    ) -> Result<Decided, CasError> {
        let (queues, Partition { table, token, .. }) = (&self.paxos.queues, self.partition);
        let turn = if queues.is_locked(table.id, *token) {
            self.paxos
                .local
                .note(|| "Paxos: waiting for earlier transactions on the partition".to_owned());
            self.paxos.counters.cas_queued.add(1);
            self.contention_deadline
                .run(queues.lock(table.id, *token))
                .await
                .map_err(|_| self.give_up_in_queue())?
        } else {
            queues.lock(table.id, *token).await
        };
        let turn = turn.map_err(CasError::Refused)?;
        // The local replica may wait for its disk beyond the deadline.
        match self
            .deadline
            .run(self.attempts(goal, short_read, turn))
            .await
        {
            Ok(decided) => decided,
            Err(late) => Err(self.give_up(WriteCause::Deadline(late))),
        }
    }

    async fn attempts(
        &mut self,
        goal: Goal<'_>,
        short_read: Option<Arc<ReadCommand>>,
        turn: PartitionGuard,
    ) -> Result<Decided, CasError> {
        loop {
            let acceptors = Acceptors::new(
                self.paxos,
                self.partition,
                self.options.serial,
                self.deadline,
            );
            let acceptors = acceptors.map_err(|error| self.fail(error))?;
            self.required = acceptors.quorum.required();
            if matches!(goal, Goal::Write(_)) && acceptors.is_fenced() {
                return Err(self.fail(WriteError::standby_changed()));
            }
            if matches!(goal, Goal::Write(_)) && self.truncation.is_none() {
                // Only the first attempt: after it, all acceptors are better told.
                acceptors.prefer_majority(self.paxos);
            }
            let truncation = acceptors.state.last_truncation([self.partition.table.id]);
            if self
                .truncation
                .replace(truncation)
                .is_some_and(|earlier| earlier != truncation)
                && self.memory.proposer.is_pending()
            {
                // The record of its value is gone.
                return Err(self.fail(WriteError::Stale));
            }
            let ballot = self.paxos.ballots.next(
                (self.partition.table.id, truncation, self.partition.token),
                self.highest.0,
                self.highest.1.elapsed(),
            );
            let floor = acceptors
                .state
                .route(self.partition.table.id)
                .map(|route| route.ballot_floor());
            let ballot = floor.map_or(ballot, |floor| ballot.max(Ballot(floor).plus(1)));
            let (attempt, began) = (
                Attempt {
                    paxos: self.paxos,
                    acceptors: &acceptors,
                    options: self.options,
                    ballot,
                },
                Stopwatch::start(),
            );
            match attempt
                .run(goal, short_read.clone(), &mut self.memory)
                .await
            {
                Ok(Progress::Done(decided)) => return Ok(decided),
                Ok(Progress::DoneEarly(decided, ballot)) => {
                    self.close_promise(acceptors, ballot, turn);
                    return Ok(decided);
                }
                Ok(Progress::Again) => {}
                Ok(Progress::Unknown) => return Err(self.give_up(WriteCause::Contention)),
                Err(failure) => Box::pin(self.recover(failure, acceptors, began.elapsed())).await?,
            }
        }
    }

    /// Returns when the next attempt may begin.
    async fn recover(
        &mut self,
        failure: Failure,
        acceptors: Acceptors,
        took: Duration,
    ) -> Result<(), CasError> {
        let (paxos, fence, is_pending) = (
            self.paxos,
            acceptors.fence,
            self.memory.proposer.is_pending(),
        );
        // A barrier must not wait for a backoff.
        drop(acceptors);
        match failure {
            Failure::Preempted(ballot) => {
                paxos
                    .local
                    .note(|| format!("Paxos: preempted by ballot {}", ballot.0.0));
                paxos.counters.cas_contention.add(1);
                // After several defeats it also makes up for the time that the news has taken.
                let lag = if self.failures > 2 {
                    i64::try_from(took.min(LAG_MAX).as_micros()).unwrap_or(0)
                } else {
                    0
                };
                self.highest = (ballot.plus(lag), Stopwatch::start());
                self.obstacle = Some(WriteCause::Contention);
            }
            Failure::Replicas(_, WriteError::Stale) => {
                let newer = paxos
                    .local
                    .await_newer_fence(&[self.partition.table.id], fence, self.deadline)
                    .await;
                return newer.map_err(|error| self.fail(error));
            }
            Failure::Replicas(received, error) => {
                self.received = received;
                if !is_pending {
                    return Err(self.fail(error));
                }
                self.obstacle = Some(error.into_cause());
            }
            Failure::Read(error) => return Err(CasError::Read(error)),
        }
        let deadline = if is_pending {
            self.deadline
        } else {
            self.contention_deadline
        };
        if deadline.has_passed() {
            return Err(self.give_up(WriteCause::Contention));
        }
        let backoff = paxos.ballots.backoff(took, self.failures);
        self.failures += 1;
        tokio::time::sleep(backoff.min(deadline.remaining() / 2)).await;
        Ok(())
    }

    /// Proposes the empty value after the response. The next transaction of this shard waits for it.
    fn close_promise(&self, acceptors: Acceptors, ballot: Ballot, turn: PartitionGuard) {
        let paxos = Rc::clone(self.paxos);
        self.paxos.tasks.spawn("empty Paxos proposal", async move {
            let proposing = acceptors.round(
                &paxos,
                Operation::Propose(Proposal {
                    ballot,
                    value: None,
                }),
            );
            let _best_effort = acceptors.deadline.run(proposing).await;
            drop(turn);
        });
    }

    fn fail(&mut self, error: WriteError) -> CasError {
        let is_refusal = error.is_failure() && !self.memory.proposer.is_pending();
        if is_refusal {
            return CasError::Refused(error);
        }
        self.obstacle = None;
        self.give_up(error.into_cause())
    }

    fn give_up_in_queue(&mut self) -> CasError {
        let serial = self.options.serial;
        if let Ok(acceptors) = Acceptors::new(self.paxos, self.partition, serial, self.deadline) {
            self.required = acceptors.quorum.required();
        }
        self.give_up(WriteCause::Contention)
    }

    /// The error for an end without a result; an earlier obstacle says more than `cause`.
    fn give_up(&mut self, cause: WriteCause) -> CasError {
        let responses = ResponseCounts {
            required: self.required,
            received: self.received,
            failed: Box::default(),
        };
        let cause = Box::new(self.obstacle.take().unwrap_or(cause));
        if self.memory.proposer.is_pending() {
            CasError::Unknown { responses, cause }
        } else {
            CasError::Timeout { responses, cause }
        }
    }
}
