//! The locks and records of a leader in one term. It decides each step of a transaction, and its `Leader` carries that out.

pub(crate) mod archive_time;
mod record_budget;

use std::sync::Arc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::{HostId, Seconds, Token, WriteTime};
use node_env::injected_bug;
use node_raft::GroupId;
use node_replica::{WriteCause, WriteError};
use node_transactions::{
    Command, Decision, Grant, Locks, Mode, Partition, Prepared, Status, Ticket, TransactionId,
};

use crate::context::{Context, TICK_MILLIS};
use crate::handle::Request;
use crate::operation::{Operation, Outcome, Refusal, Response};
use crate::participant::record_budget::RecordBudget;
use crate::request::schema_time;
use crate::transaction::records::{
    CommittedWrite, RECORD_OVERHEAD, RecordChange, Records, WriteIntent, group_bytes_max,
    prepared_bytes,
};
use crate::transaction::shared::{LockWait, short_key};
use crate::transaction::step::{Lock, Step, StepOutcome, only_key};

/// So many requests may wait for locks, with so many bytes. That is half of what a leader takes, so other partitions are still served.
const WAITING_MAX: usize = 2_048;
const WAITING_BYTES_MAX: usize = 16 << 20;

/// The most locks without a record in one group.
const LEASES_MAX: usize = 65_536;

/// No lock without a record lasts longer, whatever the timeout of its request is.
const LEASE_MILLIS_MAX: u32 = 30_000;

/// A coordinator that counts as down has so many ticks, because it may just have come back.
const DOWN_TICKS: u64 = 10;

/// The owner of the lock that a write outside of transactions waits for.
const PLAIN_WRITE: TransactionId = TransactionId(0);

/// What a leader does with a request.
pub(crate) enum Action {
    /// It evaluates the request behind the earlier ones of its partition.
    Proceed,
    Respond(Response),
    /// It responds once the writes to the partition are committed.
    AwaitWrites,
    /// It responds after a read barrier in its term.
    Confirm,
    /// It responds once its next entry is committed.
    AwaitEntry(Outcome),
    /// It logs these mutations, which have this write time.
    Write(Vec<Mutation>, WriteTime),
    /// It logs a change, and responds once that is committed.
    Log(LoggedChange, Outcome),
}

/// A change of a record on its way into the log.
pub(crate) struct LoggedChange {
    pub(crate) change: RecordChange,
    pub(crate) bytes: usize,
    /// The last write time must not be below this.
    pub(crate) time: WriteTime,
    /// What the replicas write when they apply it.
    pub(crate) committed: Option<CommittedWrite>,
}

/// Bounds the time of a lock that has no record. Ending a lock early is always safe.
struct Lease {
    token: Token,
    ticket: Ticket,
    coordinator: HostId,
    /// The tick at which its request has arrived.
    since: u64,
    ticks: u64,
    /// The archive time of its grant, or `i64::MAX` before that.
    archive_time: i64,
    /// The first cell that was read under it expires then.
    next_expiry: Seconds,
}

pub(crate) struct Participant {
    /// A request waits with the tick at which it has arrived.
    locks: Locks<(Request, u64)>,
    /// Those of locks that have ended are dropped at the next tick.
    leases: Vec<Lease>,
    /// The records after all entries of this leader, including those that are not proposed yet.
    records: Records,
    budget: RecordBudget,
    /// The requests that wait for a lock, and their bytes.
    waiting: usize,
    waiting_bytes: usize,
    /// These wait for an entry that is needed anyway, or for the next tick.
    forgets: Vec<RecordChange>,
    has_ticked: bool,
    /// Requests that have left their queue without the lock, and will not be evaluated.
    dropped: Vec<Request>,
    first: Token,
    ticks: u64,
}

fn refuse() -> Action {
    Action::Respond(Ok(StepOutcome::Refused.into()))
}

fn fail(error: WriteError) -> Action {
    Action::Respond(Err(Refusal::Failed(error)))
}

/// Whether the leader may still log the write of a transaction.
fn accepts_write(request: &Request, id: TransactionId, cx: &Context) -> bool {
    cx.state.route(request.table.id).is_some_and(|route| {
        // The coordinator derives the view updates and captures the write, so it must know the newest schema.
        let base = route
            .strong_views()
            .first()
            .map(|view| schema_time(view.base()))
            .or_else(|| route.captured_table().map(|table| schema_time(table)));
        if base > Some(id.change_time().0) && !injected_bug!(cx.bugs, WriteWithoutNewView) {
            return false;
        }
        if route.is_fenced_since(id.change_time()) {
            return false;
        }
        // A truncation has deleted the rows that were read, and a merge waits for the last record.
        let group = route.tablet(request.token).raft_group.as_deref();
        route.truncation() <= id.change_time() && !group.is_some_and(|one| cx.is_frozen(one))
    })
}

fn at_time(request: &Request, mutations: &[Mutation], time: WriteTime) -> Vec<Mutation> {
    Vec::from_iter(mutations.iter().map(|one| Mutation {
        key: one.key.clone(),
        update: one.update.at_time(&request.table, time),
        ..*one
    }))
}

impl Participant {
    /// The leader must have applied an entry of its term, and have logged no change of `records`.
    /// `last_ticket` is the number of the last ticket that this member has issued.
    pub(crate) fn new(
        (group, term, last_ticket): (GroupId, u64, u64),
        records: &Records,
        cx: &Context,
    ) -> Self {
        let last = Ticket {
            group: group.0,
            term,
            number: last_ticket,
        };
        let locks = if injected_bug!(cx.bugs, LeadWithoutLocks) {
            Locks::new(last, &Records::default())
        } else {
            Locks::new(last, records)
        };
        Self {
            locks,
            leases: Vec::new(),
            records: records.clone(),
            budget: RecordBudget::new(records, cx),
            waiting: 0,
            waiting_bytes: 0,
            forgets: Vec::new(),
            has_ticked: false,
            dropped: Vec::new(),
            first: Token::MIN,
            ticks: 0,
        }
    }

    pub(crate) const fn last_ticket(&self) -> Ticket {
        self.locks.last_ticket()
    }

    pub(crate) fn has_locks(&self) -> bool {
        !self.locks.is_empty()
    }

    pub(crate) const fn records(&self) -> &Records {
        &self.records
    }

    /// No transaction that holds a lock here gets an earlier archive time.
    pub(crate) fn unresolved_since(&self) -> i64 {
        let granted = self.leases.iter().map(|lease| lease.archive_time);
        granted.fold(self.records.unresolved_since(), i64::min)
    }

    pub(crate) fn note_grant(&mut self, grant: Grant, next_expiry: Seconds) {
        if let Some(lease) = self
            .leases
            .iter_mut()
            .rfind(|one| one.ticket == grant.ticket)
        {
            lease.archive_time = lease.archive_time.min(grant.archive_time);
            lease.next_expiry = lease.next_expiry.min(next_expiry);
        }
    }

    /// Whether a cell that was read under a lock has expired by a time. Others may have seen that, since reads take no lock.
    fn has_expired(&self, ticket: Ticket, time: WriteTime) -> bool {
        let lease = self.leases.iter().rfind(|one| one.ticket == ticket);
        lease.is_some_and(|lease| lease.next_expiry <= time.seconds())
    }

    /// Gives up the tokens below `first`, whose records a split hands to other groups.
    pub(crate) fn follow_split(&mut self, first: Token, cx: &Context) {
        if std::mem::replace(&mut self.first, first) < first {
            let waiting = self.locks.drop_below(first).into_iter();
            self.dropped.extend(waiting.map(|(request, _)| request));
            self.forgets.retain(|change| change.token >= first);
            self.records = self.records.extract(first..=Token::MAX);
            self.budget = RecordBudget::new(&self.records, cx);
        }
    }

    /// Takes all requests that wait, when the term has ended.
    pub(crate) fn take_requests(&mut self) -> Vec<Request> {
        let mut all = self.locks.take_waiting(|_| true);
        all.extend(std::iter::from_fn(|| Some(self.locks.next_granted()?.2)));
        let requests = all.into_iter().map(|(request, _)| request);
        requests.chain(self.dropped.drain(..)).collect()
    }

    /// Ends the locks and the waits that no coordinator needs any more.
    pub(crate) fn tick(&mut self, cx: &Context) {
        (self.ticks, self.has_ticked) = (self.ticks + 1, true);
        let ended = self.locks.take_waiting(|(request, since)| {
            let (lock, waited) = (request.operation.lock(), (self.ticks - since) * TICK_MILLIS);
            request.responder.is_abandoned() || lock.is_some_and(|(_, one)| one.is_overdue(waited))
        });
        self.dropped
            .extend(ended.into_iter().map(|(request, _)| request));
        self.leases.retain(|lease| {
            let age = self.ticks - lease.since;
            let is_over = age > lease.ticks || age > DOWN_TICKS && !cx.is_up(lease.coordinator);
            if is_over && self.locks.release(lease.token, lease.ticket) {
                cx.handle.counters().locks_expired.add(1);
            }
            self.locks.holds(lease.token, lease.ticket)
        });
    }

    /// The refusal of a request that would have to wait, if too many do.
    fn refuse_wait(&self) -> Option<Action> {
        let is_full = self.waiting >= WAITING_MAX || self.waiting_bytes >= WAITING_BYTES_MAX;
        is_full.then(|| fail(WriteError::Overloaded(WriteCause::TabletQueueFull)))
    }

    /// Plain writes do not count, because they do not keep the lock.
    fn exceeds_queue_max(&self, token: Token, lock: &Lock) -> bool {
        let mut transactions = self.locks.queue(token).filter(|one| *one != PLAIN_WRITE);
        (lock.queue_max).is_some_and(|max| transactions.nth(usize::from(max.get()) - 1).is_some())
    }

    /// Lets a request wait for the lock of its partition.
    pub(crate) fn enqueue(&mut self, request: Request, cx: &Context) {
        cx.handle.counters().lock_waits.add(1);
        cx.transactions().count_lock_wait(|| {
            let read = request.operation.transaction_reads().first();
            LockWait {
                table: request.table.id,
                token: request.token,
                key: short_key(request.operation.key().or(read.and_then(only_key))),
            }
        });
        self.waiting += 1;
        self.waiting_bytes += request.operation.write_bytes();
        let lock = request.operation.lock();
        let (owner, mode) = lock.map_or((PLAIN_WRITE, Mode::Exclusive), |(id, one)| (id, one.mode));
        let age = Duration::from_millis(lock.map_or(0, |(_, one)| one.age_millis.into()));
        let began = cx.clock.monotonic().saturating_sub(age);
        self.locks
            .enqueue(request.token, owner, mode, began, (request, self.ticks));
    }

    /// Takes a request whose wait is over. It must join the queue of its partition before any other does.
    pub(crate) fn next_ready(&mut self) -> Option<Request> {
        let request = self.next_granted().or_else(|| self.dropped.pop())?;
        self.waiting -= 1;
        self.waiting_bytes -= request.operation.write_bytes();
        Some(request)
    }

    fn next_granted(&mut self) -> Option<Request> {
        let (token, ticket, (mut request, since)) = self.locks.next_granted()?;
        match request.operation.lock() {
            Some((_, lock)) if !request.responder.is_abandoned() => {
                self.lease(token, ticket, lock, since);
                request.ticket = ticket.number;
            }
            // A plain write needs no lock from here on, because the next holder reads behind it.
            Some(_) | None => _ = self.locks.release(token, ticket),
        }
        Some(request)
    }

    fn lease(&mut self, token: Token, ticket: Ticket, lock: &Lock, since: u64) {
        let millis = lock.timeout_millis.min(LEASE_MILLIS_MAX);
        self.leases.push(Lease {
            token,
            ticket,
            coordinator: lock.coordinator,
            since,
            ticks: u64::from(millis).div_ceil(TICK_MILLIS),
            archive_time: i64::MAX,
            next_expiry: Seconds::MAX,
        });
    }

    /// The ticket of the lock under which a request reads.
    pub(crate) const fn ticket_of(&self, request: &Request) -> Ticket {
        Ticket {
            number: request.ticket,
            ..self.last_ticket()
        }
    }

    /// Releases the lock of a request whose coordinator gets no grant.
    pub(crate) fn unlock(&mut self, request: &Request) {
        if request.operation.lock().is_some() {
            self.locks.release(request.token, self.ticket_of(request));
        }
    }

    /// Releases the lock of a request that has read under it, and returns whether it has lasted until now.
    pub(crate) fn end_read(&mut self, request: &Request) -> bool {
        self.locks.release(request.token, self.ticket_of(request))
    }

    /// Takes a change that forgets a commit, if an entry is about to be proposed or a tick has passed.
    pub(crate) fn next_forget(&mut self, has_entry: bool, cx: &Context) -> Option<LoggedChange> {
        let is_due = std::mem::take(&mut self.has_ticked) || has_entry;
        let change = self.forgets.pop_if(|_| is_due)?;
        Some(self.log(change, cx))
    }

    /// Decides on a request that takes no lock, but may not write to a locked partition.
    fn decide_without_lock(&self, request: &Request) -> Option<Action> {
        if !request.operation.is_write() || !self.locks.is_locked(request.token) {
            return Some(Action::Proceed);
        }
        // Its coordinator waits for the lock instead, and so knows after a timeout that nothing was written.
        if matches!(&*request.operation, Operation::Conditional(one) if one.is_transaction) {
            return Some(fail(WriteError::Overloaded(
                WriteCause::TooManyTransactions,
            )));
        }
        self.refuse_wait()
    }

    /// Decides on a request that has arrived. `next_time` gives the leader's next write time.
    /// Without an action, the request must [wait](Self::enqueue) for the lock.
    pub(crate) fn decide(
        &mut self,
        request: &mut Request,
        next_time: impl FnOnce(&Request) -> WriteTime,
        cx: &Context,
    ) -> Option<Action> {
        let token = request.token;
        let Operation::Transaction(id, step) = &*request.operation else {
            return self.decide_without_lock(request);
        };
        let (id, time) = (*id, next_time(request));
        let change = |command| RecordChange { token, id, command };
        Some(match step {
            _ if token < self.first => Action::Respond(Err(Refusal::Retry(None))),
            Step::Lock(_) if self.leases.len() >= LEASES_MAX => {
                fail(WriteError::Overloaded(WriteCause::TooManyTransactions))
            }
            Step::Lock(lock) => {
                // The request may be a repetition, which must not wait for its own lock.
                self.locks.refuse(token, id);
                match self.locks.try_lock(token, id, lock.mode) {
                    Some(ticket) => {
                        self.lease(token, ticket, lock, self.ticks);
                        request.ticket = ticket.number;
                        Action::Proceed
                    }
                    None if lock.is_overdue(0) || self.exceeds_queue_max(token, lock) => {
                        fail(WriteError::Overloaded(WriteCause::TabletQueueFull))
                    }
                    None if lock.may_wait => return self.refuse_wait(),
                    None => Action::Respond(Ok(StepOutcome::Busy.into())),
                }
            }
            Step::Read(ticket, _) if self.locks.holds(token, *ticket) => {
                request.ticket = ticket.number;
                Action::Proceed
            }
            Step::AwaitWrites(ticket) if self.locks.holds(token, *ticket) => Action::AwaitWrites,
            Step::Read(..) | Step::AwaitWrites(_) => refuse(),
            Step::Release(ticket) => {
                self.locks.release(token, *ticket);
                Action::Respond(Ok(Outcome::Done))
            }
            Step::Confirm(ticket)
            | Step::Write(ticket, _)
            | Step::Prepare(Grant { ticket, .. }, ..)
                if self.has_expired(*ticket, time) =>
            {
                self.locks.release(token, *ticket);
                refuse()
            }
            // The barrier shows that no other leader had taken over while the lock was held.
            Step::Confirm(ticket) => {
                let was_held = self.locks.release(token, *ticket);
                if was_held { Action::Confirm } else { refuse() }
            }
            Step::Write(ticket, mutations) => {
                if !self.locks.release(token, *ticket) || !accepts_write(request, id, cx) {
                    return Some(refuse());
                }
                Action::Write(at_time(request, mutations, time), time)
            }
            Step::Prepare(grant, partitions, mutations) => {
                let time = time.max(grant.time);
                let partitions = self.budget.partitions(id).unwrap_or(partitions);
                let prepared = prepared(
                    request,
                    partitions,
                    mutations,
                    (time, grant.archive_time),
                    cx,
                );
                let action = self.prepare(request, (id, *grant), prepared, cx);
                // This ends only a lock that has got no record.
                self.locks.release(token, grant.ticket);
                action
            }
            Step::Pause(_) => unreachable!("a pause is sent to a group, and not to its node"),
            Step::Query(since) => self.query(token, id, *since, cx),
            Step::Resolve(decision) => {
                self.locks.resolve(token, id);
                let logged = self.log(change(Command::Resolve(*decision)), cx);
                Action::Log(logged, Outcome::Done)
            }
            &Step::Forget { is_known } => {
                if self.records.get(token, id).is_some() {
                    self.forgets.push(change(Command::Forget { is_known }));
                }
                Action::Respond(Ok(Outcome::Done))
            }
        })
    }

    /// No encoding of the record is longer.
    fn bytes_with_partitions(
        &self,
        id: TransactionId,
        prepared: &Prepared<Arc<WriteIntent>>,
    ) -> usize {
        prepared_bytes(prepared) + self.budget.partitions_bytes(id, &prepared.partitions)
    }

    fn prepare(
        &mut self,
        request: &Request,
        (id, grant): (TransactionId, Grant),
        prepared: Prepared<Arc<WriteIntent>>,
        cx: &Context,
    ) -> Action {
        let (token, mut ticket) = (request.token, grant.ticket);
        let bytes = self.bytes_with_partitions(id, &prepared);
        let group_max = group_bytes_max(cx.entry_bytes_max());
        if bytes > group_max {
            let cause = WriteCause::EntryTooLarge(bytes, group_max);
            return fail(WriteError::Rejected(cause));
        }
        if !self.budget.has_room(bytes, cx) {
            return Action::Respond(Ok(StepOutcome::Busy.into()));
        }
        if injected_bug!(cx.bugs, PrepareInAnotherTerm) && ticket.term != self.last_ticket().term {
            ticket = (self.locks.try_lock(token, id, prepared.mode)).unwrap_or(ticket);
        }
        if !accepts_write(request, id, cx)
            || cx.handle.transactions().is_paused(&prepared.partitions)
            || archive_time::is_stale(prepared.archive_time, cx)
            || !self.locks.prepare(token, ticket)
        {
            return refuse();
        }
        let outcome = StepOutcome::Status(Status::Prepared(prepared.time));
        let command = Command::Prepare(prepared);
        let logged = self.log(RecordChange { token, id, command }, cx);
        Action::Log(logged, outcome.into())
    }

    fn query(&mut self, token: Token, id: TransactionId, since: WriteTime, cx: &Context) -> Action {
        if !injected_bug!(cx.bugs, PrepareAfterRefusal) {
            self.locks.refuse(token, id);
        }
        let outcome = StepOutcome::Status(self.records.status(token, id, since)).into();
        if injected_bug!(cx.bugs, RefuseWithoutEntry) {
            return Action::Respond(Ok(outcome));
        }
        // This leader may be deposed, and its last entries may never commit.
        Action::AwaitEntry(outcome)
    }

    fn log(&mut self, change: RecordChange, cx: &Context) -> LoggedChange {
        let (token, id) = (change.token, change.id);
        let (time, bytes) = match &change.command {
            Command::Prepare(prepared) => (prepared.time, self.bytes_with_partitions(id, prepared)),
            Command::Resolve(Decision::Commit(time))
                if !injected_bug!(cx.bugs, CommitKeepsWriteTime) =>
            {
                (*time, RECORD_OVERHEAD)
            }
            Command::Resolve(_) | Command::Forget { .. } => (WriteTime::MIN, RECORD_OVERHEAD),
        };
        if let Some(record) = self.records.get(token, id) {
            self.budget.remove(id, record);
        }
        let write = self.records.apply(token, id, change.command.clone());
        if let Some(record) = self.records.get(token, id) {
            self.budget.add(id, record);
        }
        let write = write.filter(|(write, _)| {
            let tables = write.mutations.iter().map(|one| one.table);
            write.truncation == cx.state.last_truncation(tables)
        });
        LoggedChange {
            change,
            bytes,
            time,
            committed: write,
        }
    }
}

fn prepared(
    request: &Request,
    partitions: &Arc<[Partition]>,
    mutations: &[Mutation],
    (time, archive_time): (WriteTime, i64),
    cx: &Context,
) -> Prepared<Arc<WriteIntent>> {
    let write = (!mutations.is_empty()).then(|| WriteIntent {
        truncation: cx.state.last_truncation([request.table.id]),
        time,
        mutations: at_time(request, mutations, time),
    });
    Prepared {
        partitions: Arc::clone(partitions),
        mode: write.as_ref().map_or(Mode::Shared, |_| Mode::Exclusive),
        write: write.map(Arc::new),
        time,
        archive_time,
    }
}
