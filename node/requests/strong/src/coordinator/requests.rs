//! Sends the steps of one attempt of a transaction to the leaders of its partitions.

use std::cell::{Cell, RefCell};
use std::num::NonZeroU8;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Mutation, ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{Consistency, WriteTime, length_u32};
use node_env::{Deadline, InjectedBugs, injected_bug};
use node_replica::{MessageError, RequestContext, WriteCause, WriteError};
use node_transactions::{
    Decision, Grant, Leaders, Locked, Mode, Participants, Partition, Status, Ticket, TransactionId,
    Vote,
};

use crate::client::StrongClient;
use crate::coordinator::attempt_bytes::AttemptBytes;
use crate::operation::{Operation, Outcome};
use crate::transaction::limits::TransactionLimits;
use crate::transaction::step::{Lock, Step, StepOutcome, bytes_of};

/// The time for a step that no client waits for. It outlasts an election.
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends the steps that need no lock, for a coordinator or a recovery.
#[derive(Clone)]
pub(crate) struct Resolver {
    pub(crate) client: Rc<StrongClient>,
    pub(crate) id: TransactionId,
}

impl Resolver {
    fn bugs(&self) -> InjectedBugs {
        self.client.state().local.bugs
    }

    /// Whether the table of a partition is gone, as opposed to one that this node has yet to hear of.
    pub(crate) fn is_dropped(&self, partition: Partition) -> bool {
        let (state, began) = (self.client.state(), self.id.change_time());
        match state.route(partition.table) {
            Some(route) => route.is_newer_than(began),
            None => state.newest_change_time() > began,
        }
    }

    async fn send(&self, partition: Partition, step: Step) -> Option<Outcome> {
        let (state, deadline) = (self.client.state(), Deadline::after(BACKGROUND_TIMEOUT));
        let table = Arc::clone(state.schema.table_by_id(partition.table)?);
        let target = (&table, state.last_truncation([table.id]));
        let context = RequestContext::new(&state, Consistency::Serial, deadline);
        drop(state);
        let operation = Arc::new(Operation::Transaction(self.id, step));
        (self.client)
            .submit(target, partition.token, operation, context)
            .await
            .ok()
    }

    /// Releases a lock. If that fails, the lock ends with its lease.
    pub(crate) fn release(&self, partition: Partition, ticket: Ticket) {
        let resolver = self.clone();
        self.client.spawn("release of a lock", async move {
            let step = Step::Release(ticket);
            resolver.send(partition, step).await;
        });
    }
}

fn status_of(outcome: Outcome) -> Option<Status> {
    match outcome.into_step()? {
        StepOutcome::Status(status) => Some(status),
        StepOutcome::Granted(..) | StepOutcome::Busy | StepOutcome::Refused => None,
    }
}

impl Participants for Resolver {
    async fn query(&self, partition: Partition, since: WriteTime) -> Option<Status> {
        // The client may have been told of the commit, so a dropped table does not vote against it.
        if self.is_dropped(partition) {
            return Some(Status::Prepared(WriteTime::MIN));
        }
        status_of(self.send(partition, Step::Query(since)).await?)
    }

    async fn resolve(&self, partition: Partition, decision: Decision) -> bool {
        let step = Step::Resolve(decision);
        self.is_dropped(partition)
            || self.send(partition, step).await == Some(Outcome::Done)
            || injected_bug!(self.bugs(), ForgetCommitEarly)
    }

    fn forget(&self, partition: Partition, is_known: bool) {
        let operation = Operation::Transaction(self.id, Step::Forget { is_known });
        self.client
            .notify_leader(partition.table, partition.token, operation);
    }
}

pub(crate) fn reads_too_large(limits: TransactionLimits) -> WriteError {
    let max = length_u32(limits.read_bytes());
    WriteError::Rejected(WriteCause::TransactionTooLarge(max, "bytes of reads"))
}

/// What a transaction does with a partition.
pub(crate) struct Access {
    pub(crate) partition: Partition,
    pub(crate) table: Arc<Table>,
    pub(crate) mode: Mode,
    /// The reads of its next step.
    pub(crate) reads: Arc<[ReadCommand]>,
}

/// Sends the steps that a client waits for.
pub(crate) struct Requests {
    pub(crate) resolver: Resolver,
    pub(crate) context: RequestContext,
    /// The time that the request had left when its first attempt began.
    pub(crate) timeout: Duration,
    pub(crate) limits: TransactionLimits,
    /// It applies to the locks that are being taken; see [`LockSet::queue_max`](crate::LockSet::queue_max).
    pub(crate) queue_max: Option<NonZeroU8>,
    /// Whether the lock that is being taken [is the only step](Lock::confirms).
    pub(crate) confirms: bool,
    /// Whether another node coordinates it, and counts its write.
    pub(crate) is_forwarded: bool,
    /// They are sorted by partition.
    pub(crate) accesses: Vec<Access>,
    /// What the locks that are taken one by one may still read.
    pub(crate) bytes_left: Cell<usize>,
    /// The highest time of a grant.
    pub(crate) time: Cell<WriteTime>,
    /// The last error. A step fails only if sending it again cannot help.
    pub(crate) error: RefCell<Option<WriteError>>,
}

impl Requests {
    pub(crate) fn partitions(&self) -> impl Iterator<Item = Partition> {
        self.accesses.iter().map(|one| one.partition)
    }

    /// The index of a partition's access.
    pub(crate) fn position(&self, partition: Partition) -> Option<usize> {
        let accesses = &self.accesses;
        (accesses.binary_search_by_key(&partition, |one| one.partition)).ok()
    }

    pub(crate) fn access(&self, partition: Partition) -> &Access {
        match self
            .position(partition)
            .and_then(|at| self.accesses.get(at))
        {
            Some(access) => access,
            None => unreachable!("{partition:?} is no part of {:?}", self.resolver.id),
        }
    }

    /// It is not `async`, so that its future holds no copy of the step.
    fn send(
        &self,
        partition: Partition,
        step: Step,
    ) -> impl Future<Output = Result<Outcome, WriteError>> {
        let (client, table) = (&self.resolver.client, &self.access(partition).table);
        let target = (table, client.state().last_truncation([table.id]));
        let operation = Arc::new(Operation::Transaction(self.resolver.id, step));
        client.submit(target, partition.token, operation, self.context)
    }

    /// As [`Self::send`], but the step does not count as a write of this node.
    async fn send_uncounted(
        &self,
        partition: Partition,
        step: Step,
    ) -> Result<Outcome, WriteError> {
        let (client, table) = (&self.resolver.client, &self.access(partition).table);
        let target = (table, client.state().last_truncation([table.id]));
        let operation = Arc::new(Operation::Transaction(self.resolver.id, step));
        client
            .submit_until(target, partition.token, &operation, self.context)
            .await
    }

    fn note_error(&self, error: WriteError) {
        self.error.replace(Some(error));
    }

    async fn is_done(&self, partition: Partition, step: Step) -> bool {
        let outcome = self.send(partition, step).await;
        outcome.map_err(|error| self.note_error(error)) == Ok(Outcome::Done)
    }

    fn locked(&self, outcome: Result<Outcome, WriteError>) -> Locked<Vec<ReadResult>> {
        let outcome = outcome.map_err(|error| self.note_error(error));
        match outcome.ok().and_then(Outcome::into_step) {
            Some(StepOutcome::Granted(grant, rows)) => {
                // Rows whose lock is released again are dropped, so an attempt keeps no more than it may read.
                AttemptBytes::update(|sum| (sum + bytes_of(&rows)).min(self.limits.read_bytes()));
                self.time.set(self.time.get().max(grant.time));
                Locked::Granted(grant, rows)
            }
            Some(StepOutcome::Busy) => Locked::Busy,
            Some(StepOutcome::Refused | StepOutcome::Status(_)) | None => Locked::Failed,
        }
    }

    /// Reads a partition that is locked already.
    pub(crate) async fn read(
        &self,
        partition: Partition,
        ticket: Ticket,
    ) -> Locked<Vec<ReadResult>> {
        let step = Step::Read(ticket, Arc::clone(&self.access(partition).reads));
        self.locked(self.send(partition, step).await)
    }

    /// The vote of a write or prepare that has not succeeded.
    fn failed_vote(&self, outcome: Result<Option<StepOutcome>, WriteError>) -> Vote {
        let error = match outcome {
            Ok(Some(StepOutcome::Refused)) => return Vote::Refused,
            Ok(Some(StepOutcome::Busy)) => WriteError::Overloaded(WriteCause::TooManyTransactions),
            Ok(_) => WriteError::Unknown(WriteCause::Malformed(MessageError::Inconsistent)),
            Err(error) => error,
        };
        let is_unknown =
            error.may_be_applied() && !injected_bug!(self.resolver.bugs(), AbortOnTimeout);
        self.note_error(error);
        if is_unknown {
            Vote::Unknown
        } else {
            Vote::Refused
        }
    }
}

impl Leaders for Requests {
    type Rows = Vec<ReadResult>;
    type Write = Vec<Mutation>;

    async fn lock(&self, partition: Partition, may_wait: bool) -> Locked<Self::Rows> {
        let (access, deadline) = (self.access(partition), self.context.deadline);
        let client = &self.resolver.client;
        if may_wait {
            let Table { keyspace, name, .. } = &*access.table;
            let token = partition.token.0;
            client.note(|| format!("Waiting for the lock of token {token} in {keyspace}.{name}"));
        }
        let bytes_max = if may_wait {
            self.bytes_left.get()
        } else {
            self.limits.read_bytes() / self.accesses.len()
        };
        let millis = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        let remaining = deadline.remaining();
        let step = Step::Lock(Lock {
            mode: access.mode,
            may_wait,
            confirms: self.confirms,
            queue_max: self.queue_max,
            coordinator: client.state().local.host_id,
            timeout_millis: millis(remaining),
            age_millis: millis(self.timeout.saturating_sub(remaining)),
            bytes_max: length_u32(bytes_max),
            reads: Arc::clone(&access.reads),
        });
        let locked = self.locked(match self.send(partition, step).await {
            // Its leader has just responded to the attempt without a wait.
            Err(WriteError::Unreachable(WriteCause::NoLeader)) if may_wait => {
                Err(WriteError::Unreachable(WriteCause::LockTimeout))
            }
            Ok(Outcome::Step(StepOutcome::Busy)) if may_wait => Err(reads_too_large(self.limits)),
            outcome => outcome,
        });
        if may_wait && let Locked::Granted(_, rows) = &locked {
            self.bytes_left
                .set(bytes_max.saturating_sub(bytes_of(rows)));
        }
        locked
    }

    fn release(&self, partition: Partition, ticket: Ticket) {
        self.resolver.release(partition, ticket);
    }

    async fn await_writes(&self, partition: Partition, ticket: Ticket) -> bool {
        injected_bug!(self.resolver.bugs(), ConfirmBeforeCommit)
            || self.is_done(partition, Step::AwaitWrites(ticket)).await
    }

    async fn confirm(&self, partition: Partition, ticket: Ticket) -> bool {
        if injected_bug!(self.resolver.bugs(), UnconfirmedReadOnly) {
            self.release(partition, ticket);
            return true;
        }
        self.is_done(partition, Step::Confirm(ticket)).await
    }

    async fn write(
        &self,
        partition: Partition,
        ticket: Ticket,
        write: Self::Write,
    ) -> Option<bool> {
        let step = Step::Write(ticket, write);
        let outcome = if self.is_forwarded {
            Box::pin(self.send_uncounted(partition, step)).await
        } else {
            self.send(partition, step).await
        };
        match outcome {
            Ok(Outcome::Done) => Some(true),
            other => {
                let vote = self.failed_vote(other.map(Outcome::into_step));
                (vote == Vote::Refused).then_some(false)
            }
        }
    }

    async fn prepare(
        &self,
        (partition, grant): (Partition, Grant),
        partitions: &Arc<[Partition]>,
        write: Option<Self::Write>,
    ) -> Vote {
        if injected_bug!(self.resolver.bugs(), NoRecordForReads) && write.is_none() {
            return Vote::Prepared(grant.time);
        }
        let is_dropped = |one: &Partition| self.resolver.is_dropped(*one);
        let step = Step::Prepare(grant, Arc::clone(partitions), write.unwrap_or_default());
        match self.send(partition, step).await.map(Outcome::into_step) {
            Ok(Some(StepOutcome::Status(Status::Prepared(time)))) => Vote::Prepared(time),
            // A recovery before the drop may have aborted it, and a later one counts this partition as prepared.
            _ if is_dropped(&partition) && !partitions.iter().all(is_dropped) => Vote::Unknown,
            other => self.failed_vote(other),
        }
    }

    async fn status(&self, partition: Partition, since: WriteTime) -> Option<Status> {
        status_of(self.send(partition, Step::Query(since)).await.ok()?)
    }
}
