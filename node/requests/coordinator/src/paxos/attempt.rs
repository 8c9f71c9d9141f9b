//! One attempt of a transaction, under one ballot: prepare, finish what is in progress or evaluate, propose, commit.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::cdc::{self, Capture, Capturer, OldRows};
use cql_mutation::{
    ConditionError, ConditionalResult, ConditionalUpdate, Mutation, PartitionUpdate, ReadCommand,
    ReadResult,
};
use cql_types::{Consistency, HostId};
use node_cluster::ClusterFeature;
use node_env::injected_bug;
use node_paxos::{Ballot, Next, Proposal, Proposer, Summary, Value, state_row};
use node_replica::{
    LogPosition, Operation, ReadCause, ReadError, ReadPage, RequestContext, WriteCause, WriteError,
};
use smallvec::SmallVec;

use super::error::Failure;
use super::old_commit::update_to_resend;
use super::prune::Committed;
use super::round::Acceptors;
use super::service::{CasOptions, Paxos};
use crate::quorum::Quorum;
use crate::read::PagedRead;
use crate::write::{Derived, PendingWrite, copy_late_commit};

/// What a transaction does once nothing is in progress.
#[derive(Clone, Copy)]
pub(super) enum Goal<'g> {
    /// Tests conditions, and proposes the update if they hold.
    Write(&'g ConditionalUpdate),
    /// Reads a page.
    Read(&'g ReadCommand),
    /// Nothing more, but to send this proposal to all replicas if it is the last one that was committed.
    Settle(Option<&'g Proposal>),
}

/// What a transaction has achieved.
pub(super) enum Decided {
    /// The conditions held; the commit is on its way.
    Applied {
        has_newer_cells: bool,
        commit: PendingWrite,
    },
    /// They did not hold, or could not be evaluated.
    NotApplied(Result<ReadResult, ConditionError>),
    Read(ReadPage),
    Settled,
}

/// The end of an attempt that no acceptor has refused.
pub(super) enum Progress {
    Done(Decided),
    /// Done, but its promise is still open. The empty proposal under this ballot spares the next transaction a round.
    DoneEarly(Decided, Ballot),
    /// An earlier value was finished; prepare again.
    Again,
    /// What became of its own value cannot be told any more.
    Unknown,
}

/// What a transaction remembers between its attempts.
#[derive(Default)]
pub(super) struct Memory {
    pub(super) proposer: Proposer,
    has_newer_cells: bool,
}

pub(super) struct Attempt<'a> {
    pub(super) paxos: &'a Paxos,
    pub(super) acceptors: &'a Acceptors,
    pub(super) options: &'a CasOptions,
    pub(super) ballot: Ballot,
}

impl Attempt<'_> {
    /// `short_read` is what the acceptors read for the goal.
    pub(super) async fn run(
        &self,
        goal: Goal<'_>,
        short_read: Option<Arc<ReadCommand>>,
        memory: &mut Memory,
    ) -> Result<Progress, Failure> {
        let Self {
            paxos,
            acceptors,
            ballot,
            ..
        } = *self;
        paxos
            .local
            .note(|| format!("Paxos: preparing ballot {}", ballot.0.0));
        let prepare = Operation::Prepare {
            ballot: Some(ballot),
            proposer: paxos.proposer_id(),
            read: short_read,
            element_test: self.element_test(goal),
        };
        let promises = acceptors.round(paxos, prepare).await?;
        let summary = promises.summary();
        let next = match memory.proposer.next(&summary) {
            Next::Finish(_)
                if matches!(goal, Goal::Read(_))
                    && injected_bug!(paxos.bugs, SkipPaxosRecoveryOnRead) =>
            {
                return Ok(Progress::Done(Decided::Read(
                    Box::pin(self.read_page(goal)).await?,
                )));
            }
            next => next,
        };
        if let Next::Applied(value) = &next {
            paxos
                .local
                .note(|| "Paxos: another coordinator has finished the proposal".to_owned());
            return Ok(Progress::Done(self.applied(
                value.origin,
                value,
                None,
                memory,
            )?));
        }
        let own_commit = match goal {
            Goal::Settle(accepted) => {
                accepted.filter(|proposal| proposal.ballot == summary.committed)
            }
            Goal::Write(_) | Goal::Read(_) => None,
        };
        if let Some(Proposal {
            ballot,
            value: Some(value),
        }) = summary.missing_commit.as_ref().or(own_commit)
        {
            Box::pin(self.commit_again(&promises.holders(*ballot), *ballot, value)).await?;
        }
        match next {
            Next::Evaluate => {
                let rows = promises.into_rows().filter(|_| summary.is_uniform);
                self.evaluate(goal, rows, &summary, memory).await
            }
            Next::Finish(value) => Box::pin(self.finish(value, memory)).await,
            Next::Clear => self.propose(None).await.map(|()| Progress::Again),
            Next::Applied(_) | Next::Unknown => Ok(Progress::Unknown),
        }
    }

    /// The test by which acceptors report fewer elements for a write. Equal rows pass or fail it alike, so the rows of
    /// the promises are whole if a condition fails.
    #[inline]
    fn element_test(&self, goal: Goal<'_>) -> Option<Arc<ConditionalUpdate>> {
        let (Goal::Write(conditional), acceptors) = (goal, self.acceptors) else {
            return None;
        };
        let test = conditional.element_test(&acceptors.partition.table)?;
        let is_short = test.encoded_len() as u64 <= ConditionalUpdate::SHORT_READ_BYTES;
        (is_short && acceptors.state.feature_enabled(ClusterFeature::DataFormat6)).then_some(test)
    }

    /// Sends an earlier commit, which `holders` have, to the replicas that may lack it.
    async fn commit_again(
        &self,
        holders: &[HostId],
        ballot: Ballot,
        value: &Value,
    ) -> Result<(), WriteError> {
        self.paxos
            .local
            .note(|| "Paxos: sending the last commit to the replicas that lack it".to_owned());
        let update = update_to_resend(self.paxos, self.acceptors, holders, ballot, value).await?;
        self.commit(ballot, value, Some(update), self.acceptors.quorum.clone())?
            .await
    }

    async fn finish(&self, value: Value, memory: &Memory) -> Result<Progress, Failure> {
        self.paxos.local.note(|| {
            format!(
                "Paxos: finishing the proposal of ballot {}",
                value.origin.0.0
            )
        });
        self.propose(Some(value.clone())).await?;
        if memory.proposer.owns(&value) {
            return Ok(Progress::Done(self.applied(
                self.ballot,
                &value,
                None,
                memory,
            )?));
        }
        self.paxos.counters.cas_recovered.add(1);
        let mut update = value.update().map_err(WriteError::from)?;
        if injected_bug!(self.paxos.bugs, CdcPaxosRecoveryWithoutLog) {
            update.capture = Capture::without_records(&self.acceptors.partition.table);
        }
        self.commit(
            self.ballot,
            &value,
            Some(update),
            self.acceptors.quorum.clone(),
        )?
        .await?;
        Ok(Progress::Again)
    }

    /// `rows` came with the promises. Without them a majority is read now, which has all commits. Such a read is valid only
    /// if the proposal after it is accepted.
    async fn evaluate(
        &self,
        goal: Goal<'_>,
        rows: Option<ReadResult>,
        summary: &Summary,
        memory: &mut Memory,
    ) -> Result<Progress, Failure> {
        let is_final = rows.is_some() && summary.is_settled();
        let decided = match (goal, rows) {
            (Goal::Settle(_), _) => Decided::Settled,
            (Goal::Read(_), Some(rows)) => Decided::Read(ReadPage::of(rows, LogPosition::NONE)),
            (Goal::Read(_), None) => Decided::Read(Box::pin(self.read_page(goal)).await?),
            (Goal::Write(conditional), rows) => {
                let rows = match rows {
                    Some(rows) => rows,
                    None => Box::pin(self.read_page(goal)).await?.into_result(),
                };
                match cdc::evaluate(
                    &self.acceptors.partition.table,
                    conditional,
                    rows,
                    self.ballot.0,
                ) {
                    Ok((ConditionalResult::Applied { has_newer_cells }, update, old_rows)) => {
                        memory.has_newer_cells = has_newer_cells;
                        return self
                            .write(update.unwrap_or_default(), old_rows, memory)
                            .await;
                    }
                    Ok((ConditionalResult::NotApplied(rows), ..)) => Decided::NotApplied(Ok(rows)),
                    Err(error) => Decided::NotApplied(Err(error)),
                }
            }
        };
        if is_final {
            return Ok(Progress::DoneEarly(decided, self.ballot));
        }
        self.propose(None).await?;
        Ok(Progress::Done(decided))
    }

    async fn write(
        &self,
        mut update: PartitionUpdate,
        old_rows: Option<OldRows>,
        memory: &mut Memory,
    ) -> Result<Progress, Failure> {
        // The capture is part of the value, so whoever finishes that logs it.
        let (partition, clock) = (&self.acceptors.partition, &self.paxos.ballots.clock);
        if partition.table.options.cdc.enabled {
            let capturer = Capturer {
                table: &partition.table,
                id: cdc::id_of_write(partition.token, self.ballot.0),
                time: clock.newest_time(),
                now: clock.expiry_seconds(),
            };
            let captured = capturer.capture(&partition.key, &mut update, old_rows);
            captured.map_err(WriteError::from)?;
        }
        // Only now are the deletions of list elements known. A value that cannot be committed would block the partition.
        self.paxos
            .check_size(&self.acceptors.partition, update.encoded_len())?;
        let value = Value::at_level(
            self.options.serial,
            self.ballot,
            self.paxos.proposer_id(),
            &update,
        );
        self.paxos
            .check_request_size(&self.acceptors.partition, &value)?;
        memory.proposer.propose(&value);
        self.propose(Some(value.clone())).await?;
        Ok(Progress::Done(self.applied(
            self.ballot,
            &value,
            Some(update),
            memory,
        )?))
    }

    async fn read_page(&self, goal: Goal<'_>) -> Result<ReadPage, Failure> {
        let Self {
            paxos,
            acceptors,
            options,
            ..
        } = *self;
        paxos
            .local
            .note(|| "Paxos: reading from a majority".to_owned());
        let command = match goal {
            Goal::Write(conditional) => ReadCommand {
                page: options.read_limit,
                ..cdc::widen(&acceptors.partition.table, conditional).into_owned()
            },
            Goal::Read(command) => command.clone(),
            Goal::Settle(_) => unreachable!("settling reads no rows"),
        };
        let context = RequestContext::new(&acceptors.state, options.serial, acceptors.deadline);
        let read = PagedRead::of_partitions(
            Rc::clone(&acceptors.state),
            Arc::clone(&acceptors.partition.table),
            command,
            context.level,
        );
        let reading = paxos.reader.read_within(read, context);
        let page = reading.await.map_err(Failure::Read)?;
        if matches!(goal, Goal::Write(_))
            && (page.more.is_some() || page.byte_count() >= options.read_limit.bytes)
        {
            return Err(Failure::Read(ReadError::Rejected(
                ReadCause::ConditionTooLarge(options.read_limit.bytes - 1),
            )));
        }
        Ok(page)
    }

    async fn propose(&self, value: Option<Value>) -> Result<(), Failure> {
        self.paxos.local.note(|| {
            format!(
                "Paxos: proposing {}",
                if value.is_some() {
                    "the update"
                } else {
                    "no change"
                }
            )
        });
        let proposal = Proposal {
            ballot: self.ballot,
            value,
        };
        self.acceptors
            .round(self.paxos, Operation::Propose(proposal))
            .await
            .map(drop)
    }

    /// Commits the transaction's own value at its client's level.
    fn applied(
        &self,
        ballot: Ballot,
        value: &Value,
        update: Option<PartitionUpdate>,
        memory: &Memory,
    ) -> Result<Decided, WriteError> {
        let Acceptors {
            state, partition, ..
        } = self.acceptors;
        // Only the archive makes a write at ANY wait, and it needs the commit on a replica, so no hint counts.
        let level = if self.options.commit == Consistency::Any {
            Consistency::One
        } else {
            self.options.commit
        };
        let quorum = Quorum::for_write(state, &partition.table, level, partition.token)
            .filter(Quorum::is_reachable);
        let commit = self.commit(
            ballot,
            value,
            update,
            quorum.unwrap_or_else(|| self.acceptors.quorum.clone()),
        )?;
        Ok(Decided::Applied {
            has_newer_cells: memory.has_newer_cells,
            commit,
        })
    }

    /// Sends a decided value to all replicas now; the future waits for `quorum`. `update` is the value's, if it is at hand.
    fn commit(
        &self,
        ballot: Ballot,
        value: &Value,
        update: Option<PartitionUpdate>,
        quorum: Quorum,
    ) -> Result<PendingWrite, WriteError> {
        let Acceptors {
            state,
            partition,
            deadline,
            ..
        } = self.acceptors;
        self.paxos.local.note(|| "Paxos: committing".to_owned());
        let update = match update {
            Some(update) => update,
            None => value
                .update()
                .map_err(|error| WriteError::Failed(WriteCause::Paxos(error)))?,
        };
        let (table, key) = (&partition.table, partition.key.clone());
        let captured = update
            .capture
            .is_some()
            .then(|| Mutation::new(table, key.clone(), update.clone()));
        let mutation = Mutation {
            table: table.id,
            key: key.clone(),
            token: partition.token,
            partitioner: table.partitioner,
            update: state_row::commit(ballot, value, update),
        };
        let (pruner, id, truncation) = (
            Rc::clone(&self.paxos.pruner),
            table.id,
            state.last_truncation([table.id]),
        );
        let committed = Committed {
            ballot,
            truncation,
            // Any acceptor may have the value of another ballot.
            acceptors: if ballot == value.origin && ballot == self.ballot {
                self.acceptors.asked()
            } else {
                SmallVec::new()
            },
        };
        let derived = Derived {
            leader: None,
            on_all_acknowledged: Some(Box::new(move || pruner.add(id, key, committed))),
        };
        let context = RequestContext::new(state, quorum.level(), *deadline);
        let writer = Rc::clone(&self.paxos.writer);
        let writing = writer.write_derived(state, quorum, mutation, derived, *deadline);
        let Some(captured) = captured else {
            return Ok(writing);
        };
        Ok(Box::pin(async move {
            writing.await?;
            let copying = copy_late_commit(&writer, captured, truncation, context);
            copying.await.map_err(WriteError::into_partial)
        }))
    }
}
