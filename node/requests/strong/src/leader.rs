//! The writes of one term of a leader: their order, their write times and their entries.
//!
//! What reads a partition sees all earlier writes to it: through an [`Overlay`], or by waiting until they are applied. What it
//! derives is proposed in the same term or never, so it commits only after them, and followers evaluate nothing.

mod reads;
mod transactions;

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use cql_mutation::{ConditionalResult, ConditionalUpdate, Mutation, ReadCommand, ReadResult};
use cql_types::{HostId, Seconds, TableId, Token, WriteTime};
use node_env::injected_bug;
use node_raft::GroupId;
use node_replica::{WriteCause, WriteError};

use crate::barriers::{Barriers, Waiter};
use crate::cdc;
use crate::command::{Fence, Writes};
use crate::context::{CompletedRead, Context};
use crate::envelope::Versions;
use crate::handle::{Request, Responder};
use crate::invariants::assert_time_rises;
use crate::operation::{Operation, Outcome, Refusal};
use crate::overlay::Overlay;
use crate::participant::Participant;
use crate::standby::needs_admission;
use crate::tablet_time::{agreed_time, is_future, second_of, start_of};
use crate::transaction::records::{CommittedWrite, Records};
use crate::transaction::step::{TRANSACTION_WRITE_BYTES_MAX, only_key};

/// Requests that may wait for one group.
pub(crate) const REQUESTS_MAX: usize = 4_096;

/// Their bytes, with those of the writes that are not applied yet.
const REQUEST_BYTES_MAX: usize = 32 << 20;

/// The steps that end transactions may exceed both limits by this factor, because the others may be waiting for them.
const ENDING_FACTOR: usize = 4;

/// An entry takes no further write beyond so many bytes.
const ENTRY_BYTES: usize = 128 << 10;

/// What an entry and a mutation take beside the rows.
const ENTRY_OVERHEAD: usize = 128;

/// The writes of one entry, and who waits for them.
pub(crate) struct Batch {
    pub(crate) writes: Writes,
    /// The entry is this fence instead, and has no writes.
    fence: Option<Fence>,
    /// The writes of the transactions that it commits, which the replicas have in their records.
    committed: Vec<(Token, CommittedWrite)>,
    /// For its first mutations, the archive time of the first lock that may have read them. They must not get a later one.
    pub(crate) read_at: RefCell<Vec<i64>>,
    /// Of its writes, and of the rows in its outcomes.
    bytes: usize,
    write_bytes: usize,
    /// With the token that each has written to; a failed condition has none.
    pub(crate) waiters: Vec<(Option<Token>, Responder, Outcome)>,
}

impl Batch {
    fn writes_to(&self, token: Token) -> impl Iterator<Item = Cow<'_, Mutation>> {
        let committed = self.committed.iter().filter(move |(one, _)| *one == token);
        let committed = committed.flat_map(|(_, (write, time))| write.committed_at(*time));
        let plain = self
            .writes
            .mutations
            .iter()
            .filter(move |one| one.token == token);
        committed.map(Cow::Owned).chain(plain.map(Cow::Borrowed))
    }
}

/// An entry in the log of a leader, which a later leader may replace.
pub(crate) struct Proposal {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) batch: Batch,
}

/// Partitions whose tokens collide share one, which only makes them wait for each other.
#[derive(Default)]
struct Partition {
    /// Writes that are evaluated and not applied.
    unapplied: usize,
    /// Of these writes, from when a request first needs it.
    overlay: Option<Box<Overlay>>,
    is_reading: bool,
    queue: VecDeque<Request>,
}

/// What a leader needs of its group.
pub(crate) struct Scope<'s> {
    pub(crate) group: GroupId,
    pub(crate) table: TableId,
    /// The records of the applied entries.
    pub(crate) records: &'s Records,
    /// The number of the last ticket that this member has issued before it slept.
    pub(crate) last_ticket: u64,
    /// The first token that it may write.
    pub(crate) first: Token,
    /// The last one.
    pub(crate) last: Token,
    /// Of the applied entries, and of the rows that came outside the log.
    pub(crate) last_time: WriteTime,
    pub(crate) barriers: &'s mut Barriers,
    pub(crate) proposals: &'s VecDeque<Proposal>,
}

pub(crate) struct Leader {
    pub(crate) term: u64,
    /// Requests that were not looked at yet.
    arrived: VecDeque<Request>,
    partitions: BTreeMap<Token, Partition>,
    /// Partitions whose queue may go on.
    released: Vec<Token>,
    unproposed: VecDeque<Batch>,
    /// Of the requests in `arrived` and in queues.
    waiting: usize,
    waiting_bytes: usize,
    last_time: WriteTime,
    /// The latest expiry that a request has seen before the log had that time.
    seen_expiry: WriteTime,
    /// Until then, requests pay nothing for locks.
    has_met_transaction: bool,
    pub(crate) participant: Option<Box<Participant>>,
}

fn unapplied_batches<'b>(
    proposals: &'b VecDeque<Proposal>,
    unproposed: &'b VecDeque<Batch>,
) -> impl Iterator<Item = &'b Batch> {
    proposals.iter().map(|one| &one.batch).chain(unproposed)
}

fn clock_time(request: &Request, cx: &Context) -> Option<WriteTime> {
    agreed_time(&cx.clock, &cx.state, (request.table.id, request.token))
}

/// The most bytes that a write may take in an entry. The images of CDC count toward the limit of a transaction, and only the
/// leader knows them.
fn write_bytes_max(request: &Request, cx: &Context) -> usize {
    if matches!(&*request.operation, Operation::Conditional(one) if one.is_transaction) {
        return cx.entry_bytes_max().min(TRANSACTION_WRITE_BYTES_MAX);
    }
    cx.entry_bytes_max()
}

/// Above the last write time of the log, and above the times that a dropped column hides.
fn next_time(request: &Request, last_time: WriteTime, cx: &Context) -> WriteTime {
    let dropped = request.table.void().iter().map(|(_, until)| *until);
    let floor = dropped.fold(request.operation.time_floor(), Ord::max);
    let next = WriteTime(floor.max(last_time).0.saturating_add(1));
    let clock = clock_time(request, cx);
    if let Some(time) = clock.filter(|_| !cx.clock.is_outvoted()) {
        return next.max(time);
    }
    if injected_bug!(cx.bugs, ImportOutsideTabletLog) {
        return next;
    }
    // Group 0 and the other clocks stand in for this one. That is later than the rows that release 0.4 has restored without
    // telling the log, and than those of a backup that is merged into this table afterwards.
    (clock.into_iter()).fold(next.max(cx.state.newest_change_time()), Ord::max)
}

impl Leader {
    pub(crate) fn new(term: u64) -> Self {
        Self {
            term,
            arrived: VecDeque::new(),
            partitions: BTreeMap::new(),
            released: Vec::new(),
            unproposed: VecDeque::new(),
            waiting: 0,
            waiting_bytes: 0,
            last_time: WriteTime::MIN,
            seen_expiry: WriteTime::MIN,
            has_met_transaction: false,
            participant: None,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.waiting == 0 && self.partitions.is_empty() && self.unproposed.is_empty()
    }

    pub(crate) fn add(&mut self, request: Request, proposals: &VecDeque<Proposal>) {
        let batches = unapplied_batches(proposals, &self.unproposed);
        let batched: usize = batches.map(|batch| batch.bytes).sum();
        let mut factor = 1;
        if request.operation.is_transaction() {
            self.has_met_transaction = true;
            factor = request.operation.lock().map_or(ENDING_FACTOR, |_| 1);
        }
        if self.waiting >= factor * REQUESTS_MAX
            || self.waiting_bytes + batched >= factor * REQUEST_BYTES_MAX
        {
            let error = WriteError::Overloaded(WriteCause::TabletQueueFull);
            return request.responder.respond(Err(Refusal::Failed(error)));
        }
        self.waiting += 1;
        self.waiting_bytes += request.operation.write_bytes();
        self.arrived.push_back(request);
    }

    /// For a term that has ended: nothing of this is in a log.
    pub(crate) fn retry_all(self, leader: Option<HostId>) {
        let queued = self.partitions.into_values().flat_map(|one| one.queue);
        let locked_out = self
            .participant
            .into_iter()
            .flat_map(|mut one| one.take_requests());
        let requests = self.arrived.into_iter().chain(queued).chain(locked_out);
        let batched = self.unproposed.into_iter().flat_map(|batch| batch.waiters);
        let responders = requests.map(|request| request.responder);
        for responder in responders.chain(batched.map(|(_, responder, _)| responder)) {
            responder.retry(leader);
        }
    }

    /// A write of this term is applied.
    pub(crate) fn release(&mut self, token: Token) {
        let Some(partition) = self.partitions.get_mut(&token) else {
            unreachable!("a write to {token:?} is applied that its leader does not know")
        };
        partition.unapplied -= 1;
        partition.overlay.take_if(|_| partition.unapplied == 0);
        if partition.unapplied == 0 && !partition.queue.is_empty() {
            self.released.push(token);
        } else if partition.unapplied == 0 && !partition.is_reading {
            self.partitions.remove(&token);
        }
    }

    /// Evaluates all requests that need not wait. The leader must have applied an entry of its own term.
    pub(crate) fn advance(&mut self, scope: &mut Scope<'_>, cx: &mut Context) {
        while let Some(token) = self.released.pop() {
            self.drain(token, scope, cx);
        }
        if self.has_met_transaction || !scope.records.is_empty() {
            self.has_met_transaction = true;
            return self.advance_with_locks(scope, cx);
        }
        while let Some(request) = self.arrived.pop_front() {
            self.admit(request, scope, cx);
        }
    }

    /// Starts a request, or puts it into the queue of its partition.
    fn admit(&mut self, request: Request, scope: &mut Scope<'_>, cx: &mut Context) {
        let token = request.token;
        let has_queue = self
            .partitions
            .get(&token)
            .is_some_and(|one| !one.queue.is_empty());
        let blocked = if has_queue {
            Some(request)
        } else {
            self.start(request, scope, cx)
        };
        if let Some(request) = blocked {
            self.partitions
                .entry(token)
                .or_default()
                .queue
                .push_back(request);
        }
    }

    fn end_wait(&mut self, request: &Request) {
        self.waiting -= 1;
        self.waiting_bytes -= request.operation.write_bytes();
    }

    fn drain(&mut self, token: Token, scope: &mut Scope<'_>, cx: &mut Context) {
        while let Some(partition) = self.partitions.get_mut(&token) {
            let Some(request) = partition.queue.pop_front() else {
                if partition.unapplied == 0 && !partition.is_reading {
                    self.partitions.remove(&token);
                }
                return;
            };
            if let Some(request) = self.start(request, scope, cx) {
                return self
                    .partitions
                    .entry(token)
                    .or_default()
                    .queue
                    .push_front(request);
            }
        }
    }

    /// Evaluates a request, or begins its read; returns it if it must wait for its partition.
    fn start(
        &mut self,
        request: Request,
        scope: &mut Scope<'_>,
        cx: &mut Context,
    ) -> Option<Request> {
        let mut rows = None;
        if let Some(partition) = self.partitions.get(&request.token) {
            // A write that passed the read would precede the condition in the log, although the
            // condition has not seen it.
            if partition.is_reading {
                return Some(request);
            }
            // The stored rows lack these writes. On those rows alone, two conditions could both
            // succeed, and an increment could overwrite another.
            if partition.unapplied > 0
                && request.operation.needs_rows(&request.table)
                && !injected_bug!(cx.bugs, EvaluateBesideUnapplied)
            {
                let now = self.second(&request, scope, cx);
                let command = request.operation.read(&request.table, now);
                rows =
                    command.and_then(|command| self.read_unapplied(&request, &command, scope, cx));
                if rows.is_none() {
                    return Some(request);
                }
            }
        }
        if request.operation.is_transaction() {
            return self.start_reads(request, scope, cx);
        }
        self.end_wait(&request);
        match rows {
            _ if request.responder.is_abandoned() => {}
            _ if request.token < scope.first => request.responder.retry(None),
            Some(rows) => self.evaluate_rows(request, rows, scope, cx),
            None => self.read_applied(request, scope, cx),
        }
        None
    }

    /// The rows for a request whose partition has unapplied writes, if they can be had now.
    fn read_unapplied(
        &mut self,
        request: &Request,
        command: &ReadCommand,
        scope: &Scope<'_>,
        cx: &Context,
    ) -> Option<ReadResult> {
        let (key, truncation) = (
            only_key(command)?,
            cx.state.last_truncation([request.table.id]),
        );
        // An error comes again in the read that follows the wait.
        let stored = cx
            .replica
            .read_mutations_now(&request.table, command)
            .ok()??;
        let overlay = &mut self.partitions.get_mut(&request.token)?.overlay;
        if !overlay
            .as_ref()
            .is_some_and(|one| one.is_for(key, truncation))
        {
            let batches = unapplied_batches(scope.proposals, &self.unproposed);
            let current = batches.filter(|batch| batch.writes.truncation == truncation);
            let writes = current.flat_map(|batch| batch.writes_to(request.token));
            *overlay = Overlay::of((request.token, key), truncation, writes);
        }
        let rows = overlay.as_ref()?.read(stored, &request.table, command);
        reads::is_complete(&rows, command).then_some(rows)
    }

    fn read_applied(&mut self, request: Request, scope: &mut Scope<'_>, cx: &mut Context) {
        let now = self.second(&request, scope, cx);
        let Some(command) = request.operation.read(&request.table, now) else {
            return self.evaluate(request, ReadResult::default(), scope, cx);
        };
        if let Some(rows) = reads::read_now(&request, &command, cx) {
            drop(command);
            return self.evaluate_rows(request, rows, scope, cx);
        }
        let commands = vec![command.into_owned()];
        self.begin_read(request, commands, scope.group, cx);
    }

    fn begin_read(
        &mut self,
        request: Request,
        commands: Vec<ReadCommand>,
        group: GroupId,
        cx: &Context,
    ) {
        self.partitions.entry(request.token).or_default().is_reading = true;
        reads::begin(request, commands, (group, self.term), cx);
    }

    /// Goes on with a request of this term whose rows are read.
    pub(crate) fn on_read(&mut self, read: CompletedRead, scope: &mut Scope<'_>, cx: &mut Context) {
        let (token, request) = (read.request.token, read.request);
        if let Some(partition) = self.partitions.get_mut(&token) {
            partition.is_reading = false;
        }
        // If the table was truncated during the read, the condition would hold for rows that are
        // gone.
        match read.rows {
            Ok(Some(mut rows))
                if read.truncation == cx.state.last_truncation([request.table.id]) =>
            {
                if request.operation.is_transaction() {
                    self.grant(request, rows, scope, cx);
                } else {
                    let rows = rows.swap_remove(0);
                    // Another request may have seen a cell expire during the read.
                    if rows.next_expiry(Seconds::MIN) <= self.second(&request, scope, cx) {
                        request.responder.retry(Some(cx.state.local.host_id));
                    } else {
                        self.evaluate_rows(request, rows, scope, cx);
                    }
                }
            }
            Ok(_) => self.refuse(request, Refusal::Retry(Some(cx.state.local.host_id))),
            Err(error) => self.refuse(request, Refusal::Failed(error)),
        }
        self.released.push(token);
    }

    fn has_unapplied(&self, token: Token) -> bool {
        let partition = self.partitions.get(&token);
        partition.is_some_and(|one| one.unapplied > 0)
    }

    /// Whether what a request has read of a partition may depend on an entry that is not committed.
    fn has_uncommitted(&self, token: Token, scope: &Scope<'_>) -> bool {
        self.has_unapplied(token) || self.seen_expiry > scope.last_time
    }

    /// The second at which it judges expiry.
    fn second(&self, request: &Request, scope: &Scope<'_>, cx: &Context) -> Seconds {
        let clock = clock_time(request, cx);
        let last_time = self.last_time.max(scope.last_time);
        second_of(clock.into_iter().fold(last_time, Ord::max), clock)
    }

    /// Puts the latest expiry that a request has seen into the log. Returns false if the request must come again for that.
    fn log_expiry(
        &mut self,
        request: &Request,
        expiry: Seconds,
        scope: &Scope<'_>,
        cx: &Context,
    ) -> bool {
        if expiry <= scope.last_time.seconds() {
            return true;
        }
        // A merge may have been told the last write time already.
        let route = cx.state.route(scope.table);
        let is_frozen = route.is_some_and(|route| {
            let group = route.tablet(request.token).raft_group.as_deref();
            group.is_some_and(|one| cx.is_frozen(one))
        });
        let Some(clock) = clock_time(request, cx).filter(|_| !is_frozen) else {
            return false;
        };
        if !is_future(request.operation.asked_second(), clock) {
            self.seen_expiry = self.seen_expiry.max(start_of(expiry));
            self.last_time = self.last_time.max(self.seen_expiry);
            self.batch_for(ENTRY_OVERHEAD, cx.state.last_truncation([scope.table]), cx);
        }
        true
    }

    fn evaluate_rows(
        &mut self,
        request: Request,
        rows: ReadResult,
        scope: &mut Scope<'_>,
        cx: &mut Context,
    ) {
        let max = ConditionalUpdate::SHORT_READ_BYTES;
        // Its coordinator could fail to send larger rows, and must find that out before anything is written.
        if request.operation.returns_rows() && rows.byte_count() as u64 > max {
            let error = WriteError::Rejected(WriteCause::ConditionTooLarge(max));
            request.responder.respond(Err(Refusal::Failed(error)));
        } else if self.log_expiry(&request, rows.stats.last_expiry, scope, cx) {
            self.evaluate(request, rows, scope, cx);
        } else {
            request.responder.retry(Some(cx.state.local.host_id));
        }
    }

    /// Notes a write to a partition, which [`Leader::release`] is told of when it is applied.
    fn add_unapplied(
        &mut self,
        token: Token,
        mutations: &[Mutation],
        truncation: WriteTime,
    ) -> &Partition {
        let partition = self.partitions.entry(token).or_default();
        partition.unapplied += 1;
        for mutation in mutations {
            let overlay = partition.overlay.take();
            partition.overlay = overlay.and_then(|one| one.with(mutation, truncation));
        }
        partition
    }

    fn evaluate(
        &mut self,
        mut request: Request,
        rows: ReadResult,
        scope: &mut Scope<'_>,
        cx: &mut Context,
    ) {
        if let Operation::Fence(schema_time) = *request.operation {
            return self.commit_fence(request, Fence { schema_time }, scope, cx);
        }
        let (table, token) = (&request.table, request.token);
        let truncation = cx.state.last_truncation([table.id]);
        // A split has given the token to another group, whose leader would never see this write.
        if token < scope.first {
            return request.responder.retry(None);
        }
        // Its coordinator has yet to hear of a view, and will then make a transaction of it.
        let route = cx.state.route(table.id);
        let captured = route.as_ref().and_then(|route| route.captured_table());
        if route.as_ref().is_some_and(|route| request.operation.needs_transaction(route))
            && !injected_bug!(cx.bugs, WriteWithoutNewView)
            // It has been queued, and has read its rows, under other CDC options.
            || captured.is_some_and(|newest| newest.version != table.version)
            // Or it was admitted under another standby state.
            || route.as_ref().is_some_and(|route| route.has_fenced(table))
                && needs_admission(&request.operation)
        {
            return request.responder.retry(Some(cx.state.local.host_id));
        }
        // Replaying a logged batch from before a truncation would bring its rows back.
        if request.truncation < truncation && matches!(*request.operation, Operation::Replay(_)) {
            return request.responder.respond(Ok(Outcome::Done));
        }
        let last_time = self.last_time.max(scope.last_time);
        let (time, read_bytes) = (next_time(&request, last_time, cx), rows.byte_count());
        assert_time_rises(time, last_time, scope.group);
        if matches!(
            *request.operation,
            Operation::Advance(_) | Operation::AdvanceTo(_)
        ) {
            return self.commit_time(request, (time, truncation), scope, cx);
        }
        let now = cx.clock.expiry_seconds();
        let (outcome, update, old_rows) = request.operation.evaluate(table, rows, time, now);
        let has_rows = request.operation.returns_rows()
            || matches!(
                outcome,
                Outcome::Conditional(Ok(ConditionalResult::NotApplied(_)))
            );
        if has_rows && !request.responder.reserve(read_bytes, &cx.row_memory) {
            // A transaction can take the lock instead. A failed condition must wait.
            if !request.operation.returns_rows() {
                return request.responder.retry_for_room(&cx.state);
            }
            let error = WriteError::Overloaded(WriteCause::TabletQueueFull);
            return request.responder.respond(Err(Refusal::Failed(error)));
        }
        assert_no_newer_cells(&outcome, scope, cx);
        let Some((update, key)) = update.zip(request.operation.key()) else {
            return self.confirm(request, outcome, read_bytes, scope, cx);
        };
        let mut mutation = Mutation {
            table: table.id,
            key: key.clone(),
            token,
            partitioner: table.partitioner,
            update,
        };
        if captured.is_some()
            && let Err(error) = cdc::capture(table, &mut mutation, old_rows, (time, now))
        {
            return request
                .responder
                .respond(Err(Refusal::Failed(error.into())));
        }
        let bytes = mutation.encoded_len() + ENTRY_OVERHEAD;
        let max = write_bytes_max(&request, cx);
        // An entry that fits no commit log frame would stop the group on every member.
        if bytes > max {
            let error = WriteError::Rejected(WriteCause::EntryTooLarge(bytes, max));
            return request.responder.respond(Err(Refusal::Failed(error)));
        }
        let partition = self.add_unapplied(token, std::slice::from_ref(&mutation), truncation);
        assert!(
            !partition.is_reading,
            "group {} writes to {token:?} while a condition reads it",
            scope.group
        );
        self.last_time = time;
        let returned = usize::from(request.operation.returns_rows()) * read_bytes;
        let batch = self.batch_for(bytes + returned, truncation, cx);
        batch.write_bytes += bytes;
        batch.writes.mutations.push(mutation);
        batch
            .waiters
            .push((Some(token), request.responder, outcome));
    }

    /// Puts a write time into the log: the `next` one, unless the request names its own.
    fn commit_time(
        &mut self,
        request: Request,
        (next, truncation): (WriteTime, WriteTime),
        scope: &Scope<'_>,
        cx: &Context,
    ) {
        let mut fence = None;
        if let Operation::AdvanceTo(time) = *request.operation {
            if request.truncation < truncation {
                return request
                    .responder
                    .respond(Err(Refusal::Failed(WriteError::Stale)));
            }
            self.last_time = self.last_time.max(scope.last_time).max(time);
        } else {
            (self.last_time, fence) = (next, cdc::generation_fence(&request.table));
        }
        let outcome = Outcome::Covered(self.last_time, scope.last);
        let bytes = ENTRY_OVERHEAD + fence.as_ref().map_or(0, Mutation::encoded_len);
        let batch = self.batch_for(bytes, truncation, cx);
        batch.writes.mutations.extend(fence);
        batch.waiters.push((None, request.responder, outcome));
    }

    /// Puts a fence into an entry of its own, behind all writes that this leader has evaluated under an older schema.
    fn commit_fence(&mut self, request: Request, fence: Fence, scope: &Scope<'_>, cx: &Context) {
        if request.token < scope.first {
            return request.responder.retry(None);
        }
        if Versions::of(&cx.state, scope.table).schema_time < fence.schema_time {
            return request.responder.retry(Some(cx.state.local.host_id));
        }
        self.last_time = self.last_time.max(scope.last_time);
        let outcome = Outcome::Covered(self.last_time, scope.last);
        let earlier = std::mem::take(&mut self.unproposed);
        let batch = self.batch_for(ENTRY_OVERHEAD, cx.state.last_truncation([scope.table]), cx);
        batch.fence = (!injected_bug!(cx.bugs, FenceWithoutSchema)).then_some(fence);
        batch.waiters.push((None, request.responder, outcome));
        let mut own = std::mem::replace(&mut self.unproposed, earlier);
        self.unproposed.append(&mut own);
    }

    /// Responds to a request that has only read, once it is known that no other leader had taken over by then.
    fn confirm(
        &mut self,
        request: Request,
        outcome: Outcome,
        bytes: usize,
        scope: &mut Scope<'_>,
        cx: &Context,
    ) {
        if injected_bug!(cx.bugs, TrustFormerLeader) {
            return request.responder.respond(Ok(outcome));
        }
        let has_uncommitted = self.has_uncommitted(request.token, scope);
        // It has seen writes or a time that may never commit, which a barrier would not wait for. The next entry proves both.
        if has_uncommitted && !injected_bug!(cx.bugs, ReportUncommittedRows) {
            let truncation = cx.state.last_truncation([request.table.id]);
            let batch = self.batch_for(bytes + ENTRY_OVERHEAD, truncation, cx);
            return batch.waiters.push((None, request.responder, outcome));
        }
        scope
            .barriers
            .add(Waiter::evaluated(request, (self.term, outcome)));
    }

    /// The last batch or a new one, charged with so many bytes.
    fn batch_for(&mut self, bytes: usize, truncation: WriteTime, cx: &Context) -> &mut Batch {
        let (max, time) = (ENTRY_BYTES.min(cx.entry_bytes_max()), self.last_time);
        let fits = |last: &mut Batch| {
            last.fence.is_none()
                && last.writes.truncation == truncation
                && last.bytes + bytes <= max
        };
        let mut batch = self.unproposed.pop_back_if(fits).unwrap_or_else(|| Batch {
            writes: Writes {
                truncation,
                time,
                replicated: 0,
                records: Vec::new(),
                mutations: Vec::new(),
            },
            fence: None,
            committed: Vec::new(),
            read_at: RefCell::default(),
            bytes: 0,
            write_bytes: 0,
            waiters: Vec::new(),
        });
        (batch.writes.time, batch.bytes) = (time, batch.bytes + bytes);
        self.unproposed.push_back_mut(batch)
    }

    /// Puts batches into the log, and with `all` also those that could still grow; returns whether none is left.
    pub(crate) fn propose(
        &mut self,
        group: GroupId,
        proposals: &mut VecDeque<Proposal>,
        all: bool,
        cx: &mut Context,
    ) -> bool {
        while (all || self.is_batch_due(proposals))
            && cx.driver.can_propose(group)
            && let Some(mut batch) = self.unproposed.pop_front()
        {
            batch.writes.replicated = cx.driver.replicated(group);
            let command = match batch.fence {
                Some(fence) => fence.encode(),
                None => batch.writes.encode(batch.write_bytes),
            };
            let Some(index) = cx.driver.propose(group, self.term, command) else {
                self.unproposed.push_front(batch);
                break;
            };
            debug_assert!(
                cx.bugs.any()
                    || proposals.back().is_none_or(|last| {
                        last.term != self.term
                            || last.index < index && last.batch.writes.time <= batch.writes.time
                    }),
                "the write times of group {group} do not rise with its log at index {index}"
            );
            proposals.push_back(Proposal {
                index,
                term: self.term,
                batch,
            });
        }
        let has_more = proposals.len() > 1 || !self.unproposed.is_empty();
        cx.driver.defer_commit_messages(group, has_more);
        self.unproposed.is_empty()
    }

    /// Writes gather while entries are uncommitted. A second entry does not wait unless it is smaller than the first, so a
    /// light load keeps its latency and a heavy one gets few entries.
    fn is_batch_due(&self, proposals: &VecDeque<Proposal>) -> bool {
        let is_as_large =
            |(first, next): (&Proposal, &Batch)| next.waiters.len() >= first.batch.waiters.len();
        self.unproposed.len() > 1
            || proposals.is_empty()
            || proposals.len() == 1
                && proposals
                    .front()
                    .zip(self.unproposed.front())
                    .is_some_and(is_as_large)
    }
}

/// The last write time of a group covers all of its rows, so no stored cell hides a conditional write.
fn assert_no_newer_cells(outcome: &Outcome, scope: &Scope<'_>, cx: &Context) {
    let hidden = ConditionalResult::Applied {
        has_newer_cells: true,
    };
    debug_assert!(
        *outcome != Outcome::Conditional(Ok(hidden)) || cx.bugs.any(),
        "group {} has a row that its last write time {:?} does not cover",
        scope.group,
        scope.last_time
    );
}
