//! Read-modify-write operations on one partition: what each reads, and what it makes of that. Pure.
//!
//! [`Replica::update`](crate::Replica::update) runs them under the partition's lock.

use std::borrow::Cow;
use std::sync::Arc;

use cql_mutation::{
    ConditionalResult, ConditionalUpdate, CounterUpdate, CounterWriter, PartitionUpdate,
    ReadCommand, ReadResult, cdc,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Seconds, Token, WriteTime};
use node_paxos::{AcceptorState, Ballot, Proposal, ProposerId, state_row};

use crate::error::{WriteCause, WriteError};
use crate::fencing::FencingToken;

/// A request to read a partition and write what follows from it, with no other such request in between.
#[derive(Debug)]
pub struct Update {
    /// The table, in the schema that the operation was bound with or a later one.
    pub table: Arc<Table>,
    /// The partition.
    pub key: PartitionKey,
    /// Its token.
    pub token: Token,
    /// Checked in the poll that appends.
    pub fencing_token: FencingToken,
    /// What to do.
    pub operation: Operation,
}

/// The operations of an [`Update`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Reports the Paxos state and perhaps rows, and promises the ballot if there is one.
    Prepare {
        /// `None` only reads.
        ballot: Option<Ballot>,
        /// Who asks.
        proposer: ProposerId,
        /// The rows to report, within [`ConditionalUpdate::SHORT_READ_BYTES`].
        read: Option<Arc<ReadCommand>>,
        /// If this [test](ConditionalUpdate::element_test) holds, its rows are reported instead. Release 0.5 lacks it.
        element_test: Option<Arc<ConditionalUpdate>>,
    },
    /// Accepts a Paxos proposal.
    Propose(Proposal),
    /// Evaluates and applies a conditional update, as the only replica.
    Conditional(Arc<ConditionalUpdate>),
    /// Adds increments to this replica's totals.
    Increment(CounterUpdate),
}

/// The response to an [`Operation`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Updated {
    /// To [`Operation::Prepare`] and [`Operation::Propose`].
    Vote(Vote),
    /// To [`Operation::Conditional`]. `None` if it needs Paxos: there is another replica or an undecided value, the rows are large, or its clock is wrong.
    Conditional(Option<ConditionalResult>),
    /// To [`Operation::Increment`]: what was written, for the other replicas.
    Totals(PartitionUpdate),
}

/// The response of an acceptor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Vote {
    /// It has promised, with its state before that, and the rows unless they are large.
    Promised(AcceptorState, Option<ReadResult>),
    /// It has accepted.
    Accepted,
    /// It knows this ballot, which is at least as high.
    Rejected(Ballot),
}

/// What was read for an operation, at one moment.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) state: AcceptorState,
    /// `None` if none were asked for, or they are too large.
    pub(crate) rows: Option<ReadResult>,
}

/// What an operation writes.
pub(crate) struct Change {
    pub(crate) update: PartitionUpdate,
    /// The write time of a conditional update that has no state row.
    pub(crate) unstored_ballot: Option<Ballot>,
}

impl From<PartitionUpdate> for Change {
    fn from(update: PartitionUpdate) -> Self {
        Self {
            update,
            unstored_ballot: None,
        }
    }
}

/// What an operation needs to know of its replica.
pub(crate) struct ReplicaContext<'c> {
    pub(crate) writer: CounterWriter,
    pub(crate) now: Seconds,
    /// No conditional update of the partition that stored no ballot is later than this.
    pub(crate) floor: Ballot,
    /// No proposal up to this ballot is accepted: the promise that rules it out may have been purged.
    pub(crate) table_floor: Ballot,
    /// A new write time of the node's clock; `None` if the other nodes have outvoted that.
    pub(crate) write_time: &'c dyn Fn() -> Option<WriteTime>,
    /// Whether an update of this time need not store its ballot, because the node's bound on such times now covers it.
    pub(crate) may_omit_ballot: &'c dyn Fn(WriteTime) -> bool,
}

impl Operation {
    /// As whom it reads the Paxos state, if it does.
    pub(crate) fn state_reader(&self) -> Option<ProposerId> {
        match self {
            Self::Prepare { proposer, .. } => Some(*proposer),
            Self::Propose(_) | Self::Conditional(_) => Some(ProposerId(0)),
            Self::Increment(_) => None,
        }
    }

    /// The rows that it reads.
    pub(crate) fn read(&self, table: &Table, now: Seconds) -> Option<Cow<'_, ReadCommand>> {
        match self {
            Self::Prepare { read, .. } => read.as_deref().map(Cow::Borrowed),
            Self::Propose(_) => None,
            Self::Conditional(update) => Some(cdc::widen(table, update)),
            Self::Increment(update) => Some(Cow::Owned(update.read(table, now))),
        }
    }

    /// The test whose rows replace those of [`Operation::read`] if it holds.
    #[inline]
    pub(crate) fn element_test(&self, table: &Table) -> Option<Arc<ConditionalUpdate>> {
        match self {
            Self::Prepare { element_test, .. } => element_test.clone(),
            Self::Conditional(update) => update.element_test(table),
            Self::Propose(_) | Self::Increment(_) => None,
        }
    }

    /// About how many bytes it writes; `None` if it only reads.
    pub(crate) fn write_bytes(&self, key: &PartitionKey) -> Option<usize> {
        /// Headers of the frame and its mutations, and a state row.
        const OVERHEAD: usize = 256;
        let bytes = match self {
            Self::Prepare { ballot: None, .. } => return None,
            Self::Prepare { .. } => 0,
            Self::Propose(proposal) => proposal.value_bytes().len(),
            Self::Conditional(update) => update.write_bytes(),
            Self::Increment(update) => update.0.update.encoded_len(),
        };
        Some(OVERHEAD + 2 * key.as_bytes().len() + bytes)
    }

    /// The response, and what must be written before it is sent.
    pub(crate) fn modify(
        &self,
        table: &Table,
        found: Found,
        replica: &ReplicaContext<'_>,
    ) -> Result<(Updated, Option<Change>), WriteError> {
        let Found { mut state, rows } = found;
        let highest = state.highest().max(replica.floor).max(replica.table_floor);
        let rejected = (Updated::Vote(Vote::Rejected(highest)), None);
        Ok(match self {
            Self::Prepare {
                ballot: Some(ballot),
                ..
            } if *ballot <= highest => rejected,
            Self::Prepare { ballot, .. } => {
                if ballot.is_none() && replica.writer.is_only_replica && state.is_empty() {
                    // So a reader can tell whether an update came between two of its rounds.
                    state.committed = replica.floor;
                }
                let promise = ballot.map(|ballot| state_row::promise(ballot, &state).into());
                (Updated::Vote(Vote::Promised(state, rows)), promise)
            }
            Self::Propose(proposal)
                if !state.may_accept(proposal.ballot) || proposal.ballot <= replica.table_floor =>
            {
                rejected
            }
            Self::Propose(proposal) => (
                Updated::Vote(Vote::Accepted),
                Some(state_row::accept(proposal, &state).into()),
            ),
            Self::Conditional(conditional) => {
                let Some(time) = (replica.write_time)() else {
                    return Ok((Updated::Conditional(None), None));
                };
                let ballot = Ballot(time).max(highest.plus(1));
                let is_possible = replica.writer.is_only_replica
                    && !state.is_undecided()
                    && state.may_promise(ballot);
                let Some(rows) = rows.filter(|_| is_possible) else {
                    return Ok((Updated::Conditional(None), None));
                };
                let evaluated = cdc::evaluate(table, conditional, rows, ballot.0);
                let (result, mut update, old_rows) = evaluated
                    .map_err(|error| WriteError::Rejected(WriteCause::Condition(error)))?;
                if let Some(update) = update.as_mut().filter(|_| table.options.cdc.enabled) {
                    let id = cdc::id_of_write(table.token(&conditional.key), ballot.0);
                    let capturer = cdc::Capturer {
                        table,
                        id,
                        time,
                        now: replica.now,
                    };
                    capturer.capture(&conditional.key, update, old_rows)?;
                }
                let change = update.map(|update| {
                    // A promise must be overruled, and a ballot ahead of the clock must outlive a restart.
                    if state.is_empty() && ballot.0 == time && (replica.may_omit_ballot)(time) {
                        Change {
                            update,
                            unstored_ballot: Some(ballot),
                        }
                    } else {
                        state_row::commit_directly(ballot, &state, update, replica.now).into()
                    }
                });
                (Updated::Conditional(Some(result)), change)
            }
            Self::Increment(update) => {
                let Some(rows) = rows else {
                    unreachable!("the read of a counter update has no limit")
                };
                let totals = update.totals(&rows, replica.writer, replica.now);
                // Nobody replicates the totals of the only replica.
                let shared = if replica.writer.is_only_replica {
                    PartitionUpdate::default()
                } else {
                    totals.clone()
                };
                (Updated::Totals(shared), Some(totals.into()))
            }
        })
    }
}
