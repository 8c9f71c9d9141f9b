//! What a tablet's group can be asked, and its responses. Pure.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use cql_mutation::cdc::{self, OldRows};
use cql_mutation::{
    ConditionError, ConditionalResult, ConditionalUpdate, CounterUpdate, CounterWriter, Mutation,
    PartitionUpdate, ReadCommand, ReadResult, StrongView,
};
use cql_schema::Table;
use cql_types::{HostId, PartitionKey, Seconds, Token, Uuid, WriteTime};
use node_replica::{Route, WriteCause, WriteError};
use node_transactions::TransactionId;

use crate::tablet_time::ReadTime;
use crate::transaction::step::{Lock, Step, StepOutcome};

/// The log orders all increments, so a counter needs one total.
const COUNTER_WRITER: CounterWriter = CounterWriter {
    id: [0; 12],
    is_only_replica: false,
};

/// A request to the group of a tablet. Write times count from [`ConditionalUpdate::UNASSIGNED`], unless a variant says otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    /// Writes to a partition.
    Write(Mutation),
    /// Writes to a partition if conditions hold; without any, it changes lists.
    Conditional(Arc<ConditionalUpdate>),
    /// Adds to counters.
    Increment(CounterUpdate),
    /// A part of a batch that was logged with this write time. It gets a later one, so that its replay changes nothing.
    Logged(Mutation, WriteTime),
    /// The replay of such a part, which keeps its write time.
    Replay(Mutation),
    /// Commits a write time above this one and all earlier writes, and writes nothing.
    Advance(WriteTime),
    /// Commits exactly this write time, unless it or a later one is committed. It is stale after a truncation that its coordinator lacks.
    AdvanceTo(WriteTime),
    /// Commits an entry that only members with the table's version of this time store, so every later leader has that version.
    Fence(i64),
    /// Waits until the replica has a later write time, and does not wake its group.
    AwaitWrite(WriteTime),
    /// Makes it durable that the replica's last write time is not below this one, before it gets such rows outside the log.
    Raise(WriteTime),
    /// Asks whether the replica is suspended, and how far its log goes.
    Standing,
    /// Waits until the replica has applied all that was committed before.
    Barrier,
    /// The same, and then waits for the transactions that are prepared to write its token or these ranges. It stays on its node.
    ReadBarrier(Box<[RangeInclusive<Token>]>),
    /// A [`Self::ReadBarrier`] for all tokens from its own to this one, which another node may ask for. It is stale unless the
    /// group ends there.
    Settle(Token),
    /// A step of a transaction.
    Transaction(TransactionId, Step),
    /// Flushes the tablet for a member that copies it, if the replica has the rows of its snapshot.
    Flush(FlushRequest),
    /// Asks where the replica's log ends.
    LogEnd,
    /// Asks whether the replica is frozen for a merge, and has applied its whole log; or withdraws that question.
    Frozen(MergeRequest),
}

/// What the leader of group 0 sends to the replicas of a merge.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MergeRequest {
    /// The ID of the merge.
    pub merge: Uuid,
    /// Tells this attempt to complete it from all others; 0 if it comes from release 0.5.
    pub attempt: u64,
    /// Whether that attempt will never propose the completion.
    pub is_withdrawn: bool,
}

/// The log of a replica that is frozen for a merge. All of it is applied and synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrozenLog {
    /// The term of its last entry.
    pub term: u64,
    /// The index of that entry.
    pub index: u64,
    /// No row of the replica is later.
    pub last_time: WriteTime,
}

/// The snapshot whose rows a member is about to copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FlushRequest {
    /// Its index.
    pub index: u64,
    /// For a replica that has not offered it: its group and its first token.
    pub log: Option<(Uuid, Token)>,
}

/// The last entry of the log that has a replica's writes to a tablet; the index is 0 if there is none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// Its term.
    pub term: u64,
    /// Its index.
    pub index: u64,
    /// If the replica has not applied the split that begins the tablet: the last token of the tablet whose log this is.
    pub ancestor: Option<Token>,
}

impl LogEnd {
    /// Of two replicas, the one of higher rank has all committed writes of the other. A split ends what the parent's log has of
    /// the tablet, and a nearer ancestor has a lower last token.
    #[must_use]
    pub fn rank(self) -> impl Ord {
        let generation = (self.ancestor.is_none(), Reverse(self.ancestor));
        (self.index > 0, generation, self.term, self.index)
    }
}

/// Where a replica stands in its group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Standing {
    /// Whether it may have lost Raft state, and takes no part.
    pub is_suspended: bool,
    /// The last entry.
    pub end: LogEnd,
    /// The sets of member ids of which it needs a majority each: two during a change of members, and none if it cannot lead.
    pub voters: Vec<BTreeSet<u64>>,
    /// Whether it does without a single retired voter of even sets, once it knows of that. Never while a node of release 0.5 may ask.
    pub may_spare: bool,
}

/// What a leader has found for a conditional update that [is a transaction](ConditionalUpdate::is_transaction).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evaluation {
    /// Whether the conditions held.
    pub is_applied: bool,
    /// The live rows that it has read.
    pub rows: u64,
    /// The rows that it has looked at.
    pub rows_scanned: u64,
    /// The tombstones that it has met.
    pub tombstones: u64,
    /// What it has read, if the update [returns that](ConditionalUpdate::returns_rows).
    pub found: Option<Box<ReadResult>>,
}

/// The result of an [`Operation`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// A write is committed, or a flush is done.
    Done,
    /// The result of a conditional update.
    Conditional(Result<ConditionalResult, ConditionError>),
    /// The result of a conditional update that is a transaction, unless its evaluation fails.
    Evaluated(Evaluation),
    /// The result of a barrier: the last write time in the log.
    Time(WriteTime),
    /// The result of [`Operation::ReadBarrier`].
    Readable(ReadTime),
    /// The result of [`Operation::Settle`]: the last write time in the log, and whether a transaction is still prepared.
    Settled(WriteTime, bool),
    /// The result of [`Operation::Advance`], `Fence` and `Raise`: later writes are above this time, up to this token.
    Covered(WriteTime, Token),
    /// The result of [`Operation::Standing`].
    Standing(Standing),
    /// The result of [`Operation::LogEnd`].
    LogEnd(LogEnd),
    /// The result of [`Operation::Frozen`].
    Frozen(FrozenLog),
    /// The result of [`Operation::Transaction`].
    Step(StepOutcome),
}

impl From<StepOutcome> for Outcome {
    fn from(outcome: StepOutcome) -> Self {
        Self::Step(outcome)
    }
}

impl Outcome {
    pub(crate) fn into_step(self) -> Option<StepOutcome> {
        if let Self::Step(outcome) = self {
            Some(outcome)
        } else {
            None
        }
    }
}

/// Why an operation has no outcome.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// Nothing was done; another replica, this one if it is named, or a later attempt may succeed.
    Retry(Option<HostId>),
    /// Nothing was done, because this leader has no memory for the rows of the response. It is asked again.
    NoRoom(HostId),
    /// The error says whether it may have been applied.
    Failed(WriteError),
}

impl Refusal {
    /// It is in a log, and nobody here will learn whether it is committed.
    pub(crate) fn unknown() -> Self {
        Self::Failed(WriteError::Unknown(WriteCause::LeaderChanged))
    }
}

pub(crate) type Response = Result<Outcome, Refusal>;

impl Operation {
    /// Whether it may put rows into the log, which only the leader can.
    pub(crate) fn is_write(&self) -> bool {
        self.key().is_some() || matches!(self, Self::Transaction(_, step) if step.is_write())
    }

    pub(crate) const fn is_transaction(&self) -> bool {
        matches!(self, Self::Transaction(..))
    }

    /// Whether its outcome has the rows that it has read, even if it writes.
    pub(crate) fn returns_rows(&self) -> bool {
        matches!(self, Self::Conditional(one) if one.returns_rows)
    }

    /// The lock that it asks for.
    pub(crate) const fn lock(&self) -> Option<(TransactionId, &Lock)> {
        if let Self::Transaction(id, Step::Lock(lock)) = self {
            Some((*id, lock))
        } else {
            None
        }
    }

    pub(crate) fn transaction_reads(&self) -> &[ReadCommand] {
        if let Self::Transaction(_, step) = self {
            step.reads()
        } else {
            &[]
        }
    }

    /// The partition that it writes outside of a transaction.
    pub(crate) fn key(&self) -> Option<&PartitionKey> {
        match self {
            Self::Write(mutation)
            | Self::Increment(CounterUpdate(mutation))
            | Self::Logged(mutation, _)
            | Self::Replay(mutation) => Some(&mutation.key),
            Self::Conditional(conditional) => Some(&conditional.key),
            Self::Advance(_)
            | Self::Raise(_)
            | Self::AwaitWrite(_)
            | Self::AdvanceTo(_)
            | Self::Fence(_)
            | Self::Standing => None,
            Self::ReadBarrier(_) | Self::Settle(_) | Self::Transaction(..) => None,
            Self::Barrier | Self::Flush(_) | Self::LogEnd | Self::Frozen(_) => None,
        }
    }

    /// Whether it is a write outside of transactions that may change one of the views of its table. No leader takes that.
    #[must_use]
    #[inline]
    pub fn affects_views(&self, views: &[StrongView]) -> bool {
        views.iter().any(|view| {
            if let Self::Write(write) | Self::Logged(write, _) | Self::Replay(write) = self {
                view.is_affected_by(&write.update)
            } else if let Self::Conditional(conditional) = self {
                let mut columns = conditional.dependent_columns();
                view.is_affected_by(&conditional.update)
                    || columns.any(|column| view.columns().contains(column))
            } else {
                false
            }
        })
    }

    /// Whether only a transaction can write it. A replay keeps its old write time, which a feed has passed.
    #[inline]
    pub(crate) fn needs_transaction(&self, route: &Route) -> bool {
        self.affects_views(route.strong_views())
            || matches!(self, Self::Replay(_)) && route.captured_table().is_some()
    }

    /// About how many bytes it writes.
    #[must_use]
    pub fn write_bytes(&self) -> usize {
        match self {
            Self::Write(mutation)
            | Self::Increment(CounterUpdate(mutation))
            | Self::Logged(mutation, _)
            | Self::Replay(mutation) => mutation.encoded_len(),
            Self::Conditional(conditional) => {
                conditional.key.as_bytes().len() + conditional.write_bytes()
            }
            Self::Transaction(_, step) => step.mutations().iter().map(Mutation::encoded_len).sum(),
            Self::Advance(_)
            | Self::Raise(_)
            | Self::AwaitWrite(_)
            | Self::AdvanceTo(_)
            | Self::Fence(_)
            | Self::Standing
            | Self::Settle(_)
            | Self::ReadBarrier(_) => 0,
            Self::Barrier | Self::Flush(_) | Self::LogEnd | Self::Frozen(_) => 0,
        }
    }

    /// Whether what it writes depends on the stored rows.
    pub(crate) fn needs_rows(&self, table: &Table) -> bool {
        matches!(self, Self::Conditional(one) if !one.is_blind())
            || matches!(self, Self::Increment(_))
            || table.options.cdc.has_images() && self.read(table, Seconds(0)).is_some()
    }

    /// The latest second at which its coordinator wants expiry to be judged.
    pub(crate) fn asked_second(&self) -> Seconds {
        if let Self::Conditional(conditional) = self {
            return conditional.read.now;
        }
        let seconds = self.transaction_reads().iter().map(|read| read.now);
        seconds.max().unwrap_or(Seconds::MIN)
    }

    /// The read of those rows, at the second `now` or a later one.
    pub(crate) fn read(&self, table: &Table, now: Seconds) -> Option<Cow<'_, ReadCommand>> {
        match self {
            Self::Conditional(one) if one.is_blind() && !table.options.cdc.has_images() => None,
            Self::Conditional(conditional) => {
                let mut command = cdc::widen(table, conditional);
                if command.now < now {
                    command.to_mut().now = now;
                }
                Some(command)
            }
            Self::Increment(increments) => Some(Cow::Owned(increments.read(table, now))),
            Self::Write(write) | Self::Logged(write, _) if table.options.cdc.has_images() => {
                cdc::read_for_images(table, &write.key, &write.update, now).map(Cow::Owned)
            }
            Self::Write(_)
            | Self::Logged(..)
            | Self::Replay(_)
            | Self::Advance(_)
            | Self::Raise(_)
            | Self::AwaitWrite(_)
            | Self::AdvanceTo(_)
            | Self::Fence(_)
            | Self::Standing
            | Self::Barrier
            | Self::Settle(_)
            | Self::ReadBarrier(_)
            | Self::Transaction(..)
            | Self::Flush(_)
            | Self::LogEnd
            | Self::Frozen(_) => None,
        }
    }

    /// Its write time must be above this.
    pub(crate) fn time_floor(&self) -> WriteTime {
        match self {
            Self::Logged(_, time) | Self::Advance(time) => *time,
            Self::Replay(mutation) => mutation.update.max_timestamp().unwrap_or(WriteTime::MIN),
            Self::Write(_)
            | Self::Conditional(_)
            | Self::Increment(_)
            | Self::Raise(_)
            | Self::AwaitWrite(_)
            | Self::AdvanceTo(_)
            | Self::Fence(_)
            | Self::Standing
            | Self::Barrier
            | Self::Settle(_)
            | Self::ReadBarrier(_)
            | Self::Transaction(..)
            | Self::Flush(_)
            | Self::LogEnd
            | Self::Frozen(_) => WriteTime::MIN,
        }
    }

    /// Its outcome if it comes at `time` in the log and has read `rows`, what it writes, and the old rows for its CDC images.
    pub(crate) fn evaluate(
        &self,
        table: &Table,
        rows: ReadResult,
        time: WriteTime,
        now: Seconds,
    ) -> (Outcome, Option<PartitionUpdate>, Option<OldRows>) {
        let update = match self {
            Self::Write(mutation) => mutation.update.at_time(table, time),
            Self::Logged(mutation, logged) => {
                mutation.update.delayed(time.0.saturating_sub(logged.0))
            }
            Self::Replay(mutation) => mutation.update.clone(),
            Self::Increment(CounterUpdate(increments)) => CounterUpdate(Mutation {
                update: increments.update.at_time(table, time),
                key: increments.key.clone(),
                ..*increments
            })
            .totals(&rows, COUNTER_WRITER, now),
            Self::Conditional(conditional) => {
                let (count, stats) = (rows.row_count(), rows.stats);
                let found = conditional.returns_rows.then(|| Box::new(rows.clone()));
                return match cdc::evaluate(table, conditional, rows, time) {
                    Ok((_, update, old)) if conditional.is_transaction => {
                        let evaluation = Evaluation {
                            is_applied: update.is_some(),
                            rows: count,
                            rows_scanned: stats.rows_scanned,
                            tombstones: stats.tombstones,
                            found,
                        };
                        (Outcome::Evaluated(evaluation), update, old)
                    }
                    Ok((result, update, old)) => (Outcome::Conditional(Ok(result)), update, old),
                    Err(error) => (Outcome::Conditional(Err(error)), None, None),
                };
            }
            Self::Advance(_)
            | Self::Raise(_)
            | Self::AwaitWrite(_)
            | Self::AdvanceTo(_)
            | Self::Fence(_)
            | Self::Standing
            | Self::Barrier
            | Self::Settle(_)
            | Self::ReadBarrier(_)
            | Self::Transaction(..)
            | Self::Flush(_)
            | Self::LogEnd
            | Self::Frozen(_) => {
                unreachable!("{self:?} is evaluated as a write")
            }
        };
        let old = table
            .options
            .cdc
            .has_images()
            .then(|| cdc::old_rows(table, &update, &rows));
        (Outcome::Done, Some(update), old)
    }
}
