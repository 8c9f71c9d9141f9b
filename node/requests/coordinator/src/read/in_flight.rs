//! The fast path of a read of one row that needs one other node, or two replicas.
//!
//! ```text
//!  the row: from this shard, another shard or the nearest replica ─┬─ equal ─► the client's Completion
//!  `row_digest` from a second replica, if the level needs one ─────┘
//!                      └ slow, failed, different or long ─► the general read, with these requests
//! ```
//!
//! The general read decides as if it had sent the requests itself, so speculative retries, read
//! repair, timeouts and their counts have one implementation.
//!
//! # Invariants
//! * Each request gets one response, by its deadline. A read keeps its slot until then, so no
//!   response reaches another read.
//! * A read holds its topology version for at most [`WAIT_MAX`], whatever its client does.
//!
//! # Cost
//! A read has no task, future or timer of its own, and allocates only the copy of a local row.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{ReadCommand, ReadResult, RowRead};
use cql_schema::Table;
use cql_types::{HostId, Token};
use node_env::{Deadline, Stopwatch};
use node_replica::{
    Completions, Fallback, LogPosition, Mailbox, PointError, PointRead, Read, ReadError, ReadMode,
    ReadPage, ReplicaRequest, RequestContext, ShardResponse, ShardResult, Trace, check_tombstones,
};
use node_rpc::{CallError, Peer, ResponseCallback};
use slab::Slab;
use tokio::sync::Notify;

use super::outcome::{PendingRead, ReadCompletion, ReadOutcome};
use super::paged::PagedReader;
use super::replica_choices::{ReplicaChoices, RoutedRead};
use super::row_in_flight::{Call, Client, Limits, RowInFlight, Status};
use super::sent::SentRequests;
use super::short_row::ShortRowRead;
use crate::options::RequestOptions;
use crate::plan::{ReadPath, Replicas};
use crate::remote_replicas::ResponseTarget;

/// The general read takes over long before the deadline, so that its timeout counts the same responses.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// The tag of a request to another node is twice the slot of its read, plus one of these.
const ROWS: usize = 0;
const DIGEST: usize = 1;

/// The reads of single rows that one shard has in flight.
pub(crate) struct InFlightReads {
    reader: Rc<PagedReader>,
    choices: ReplicaChoices,
    reads: RefCell<Slab<RowInFlight>>,
    next_serial: Cell<u64>,
    /// The slots and serial numbers of the reads that may still have to be handed over.
    watched: RefCell<Vec<(usize, u64)>>,
    /// No later than the first of them is due.
    next_check: Cell<Option<Deadline>>,
    check_moved: Notify,
    /// For the responses of other shards.
    mailbox: Rc<Mailbox>,
    outcomes: Completions<Result<ReadOutcome, ReadError>>,
    handed_over_rows: Completions<Result<ReadResult, ReadError>>,
    handed_over_digests: Completions<Result<u128, ReadError>>,
}

impl ResponseCallback for InFlightReads {
    fn on_response(&self, tag: usize, _: Peer, response: Result<Bytes, CallError>) {
        let remote = &self.reader.replicated.remote;
        self.update(tag / 2, |read| {
            if let Some(call) = read.digest.as_mut().filter(|_| tag % 2 == DIGEST) {
                let digest = remote.digest_response(call.host, call.traced.take(), response);
                call.receive(digest);
            } else {
                let (call, row) = (&mut read.rows, &read.read);
                let rows = remote.row_response(call.host, call.traced.take(), row, response);
                call.receive(rows);
            }
            None
        });
    }
}

impl InFlightReads {
    pub(crate) fn new(reader: Rc<PagedReader>) -> Self {
        Self {
            reader,
            choices: ReplicaChoices::default(),
            reads: RefCell::default(),
            next_serial: Cell::new(0),
            watched: RefCell::default(),
            next_check: Cell::new(None),
            check_moved: Notify::new(),
            mailbox: Rc::default(),
            outcomes: Completions::default(),
            handed_over_rows: Completions::default(),
            handed_over_digests: Completions::default(),
        }
    }

    /// Executes [`ReadPath::RowAndDigest`] and the other paths of one or two direct requests.
    #[inline(never)]
    pub(crate) fn read(
        self: &Rc<Self>,
        token: Token,
        replicas: Replicas,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> ReadOutcome {
        let (reader, began) = (&self.reader, Stopwatch::start());
        let timeout = reader.page_timeout(command, options);
        // The state may be newer than that of the plan.
        let state = reader.local.state();
        let context = RequestContext::new(&state, options.level, began.deadline(timeout));
        let begun = state.route(table.id).map(|route| {
            let routed = RoutedRead {
                state: &state,
                route: &route,
                table,
                command,
                token,
                replicas,
                context,
            };
            self.begin(&routed, began, timeout)
        });
        match begun.unwrap_or(Err(Fallback::TabletMoved)) {
            Ok(completion) => ReadOutcome::InFlight(completion),
            Err(why) => {
                let path = ReadPath::ShortRow(token, replicas);
                reader.local.note_fallback(path, why);
                ReadOutcome::Pending(
                    reader.read_short_row(token, replicas, table, command, context),
                )
            }
        }
    }

    /// Sends the requests of a read. If it fails, it has sent none.
    #[inline]
    fn begin(
        self: &Rc<Self>,
        routed: &RoutedRead<'_>,
        began: Stopwatch,
        timeout: Duration,
    ) -> Result<ReadCompletion, Fallback> {
        let (local, replicated) = (&self.reader.local, &self.reader.replicated);
        // The steps below may load a newer state, which would release the version of this one.
        let version = local.replica().hold_version();
        debug_assert_eq!(version.version(), routed.context.version);
        let Some(read) = RowRead::of(routed.command) else {
            unreachable!("a read of several rows or with a filter was planned as that of one row")
        };
        let choice = self.choices.get(replicated, routed);
        let choice = choice.ok_or(Fallback::OtherReplicas)?;
        let delay = replicated.delay_of(choice.speculative_retry);
        if delay == Some(Duration::ZERO) {
            return Err(Fallback::OtherReplicas);
        }
        let slot = self.reads.borrow().vacant_key();
        let (rows, depends_on) = self.request_rows(routed, choice.rows, slot)?;
        let digest = choice.digest.and_then(|host| {
            let (target, context) = (self.target(slot, DIGEST), routed.context);
            let remote = &replicated.remote;
            let sent = remote.try_send_row_digest(routed.state, host, &read, context, target);
            sent.ok().map(|traced| Call::sent(host, traced))
        });
        let is_unsent = choice.digest.is_some() && digest.is_none();
        let wait = delay.unwrap_or(WAIT_MAX).min(WAIT_MAX).min(timeout / 2);
        let (serial, hand_over_at) = (self.next_serial.get(), began.deadline(wait));
        self.next_serial.set(serial + 1);
        let (promise, completion) = self.outcomes.begin();
        let taken = self.reads.borrow_mut().insert(RowInFlight {
            serial,
            table: Arc::clone(routed.table),
            token: routed.token,
            read,
            limits: Limits::of(routed.command),
            replicas: routed.replicas,
            context: routed.context,
            began,
            hand_over_at,
            rows,
            depends_on,
            digest,
            client: Some(Client {
                promise,
                trace: local.tracer().current(),
                _version: version,
            }),
        });
        assert_eq!(taken, slot, "the requests of a read name another slot");
        if is_unsent {
            self.update(slot, |_| Some(Fallback::ConnectionNotReady));
            return Ok(completion);
        }
        if choice.digest.is_none() {
            // Its row may have come to this shard since it was planned.
            self.update(slot, |_| None);
        }
        self.watched.borrow_mut().push((slot, serial));
        if self.next_check.get().is_none_or(|next| hand_over_at < next) {
            self.next_check.set(Some(hand_over_at));
            self.check_moved.notify_one();
        }
        Ok(completion)
    }

    /// Reads the row on this shard, or sends a request for it.
    #[inline]
    fn request_rows(
        self: &Rc<Self>,
        routed: &RoutedRead<'_>,
        host: HostId,
        slot: usize,
    ) -> Result<(Call<ReadResult>, LogPosition), Fallback> {
        let (local, route, token) = (&self.reader.local, routed.route, routed.token);
        if host != routed.state.local.host_id || route.owner(token) != Some(local.shard()) {
            return Ok((self.send_for_rows(routed, host, slot)?, LogPosition::NONE));
        }
        match local.read_row(routed.state, route, routed.table, routed.command, token) {
            Ok((rows, depends_on)) => Ok((Call::served(host, rows), depends_on)),
            Err(PointError::Declined(why)) => Err(why),
            Err(PointError::Failed(_)) => Err(Fallback::ReadFailed),
        }
    }

    /// Asks another shard or node for the row, which responds when that is durable there.
    #[inline(never)]
    fn send_for_rows(
        self: &Rc<Self>,
        routed: &RoutedRead<'_>,
        host: HostId,
        slot: usize,
    ) -> Result<Call<ReadResult>, Fallback> {
        let RoutedRead {
            state,
            token,
            context,
            ..
        } = *routed;
        let mut command = routed.command.clone();
        command.page = ReadMode::short_row_limit(command.page);
        if host != state.local.host_id {
            let (remote, target) = (&self.reader.replicated.remote, self.target(slot, ROWS));
            let traced = remote.try_send_read(state, host, &command, context, target)?;
            return Ok(Call::sent(host, traced));
        }
        let shard = routed.route.owner(token).ok_or(Fallback::TabletMoved)?;
        let read = Read {
            table: Arc::clone(routed.table),
            command,
            moves: state.tablets.moves(),
        };
        let request = ReplicaRequest::ReadNow(Box::new(PointRead {
            read,
            shard,
            token,
            permit: None,
        }));
        let shards = self.reader.local.shard_client();
        let sent = shards.send(shard, request, context.deadline);
        let request_id = sent.map_err(|_| Fallback::QueueFull)?;
        shards.deliver(request_id, Rc::clone(&self.mailbox), slot);
        Ok(Call::sent(host, None))
    }

    #[inline]
    fn target(self: &Rc<Self>, slot: usize, kind: usize) -> ResponseTarget {
        ResponseTarget {
            callback: Rc::<Self>::downgrade(self),
            tag: slot * 2 + kind,
        }
    }

    /// Changes a read, and completes it or hands it over if it can. `change` may return a reason to
    /// hand it over at once. It sends nothing, so a callback of a connection may call it.
    #[inline]
    fn update(&self, slot: usize, change: impl FnOnce(&mut RowInFlight) -> Option<Fallback>) {
        let mut reads = self.reads.borrow_mut();
        let Some(read) = reads.get_mut(slot) else {
            unreachable!("slot {slot} was released before its last response")
        };
        let reason = change(read);
        if read.client.is_some() {
            self.advance(read, reason);
        }
        if !read.awaits_responses() {
            debug_assert!(read.client.is_none(), "a read has ended without an outcome");
            reads.remove(slot);
        }
    }

    fn advance(&self, read: &mut RowInFlight, reason: Option<Fallback>) {
        let status = match reason {
            Some(why) => Status::Undecided(why),
            None => read.status(self.reader.replicated.bugs),
        };
        let outcome = match status {
            Status::Open => return,
            Status::Confirmed if self.reader.local.is_durable(read.depends_on) => {
                let Some(rows) = read.rows.take() else {
                    unreachable!("a read is confirmed without its rows")
                };
                let digest = read.digest.as_ref().map(|call| call.host);
                let replicated = &self.reader.replicated;
                replicated.record_direct_read(read.began, read.rows.host, digest);
                check_tombstones(&rows.stats, &read.limits.page)
                    .map(|()| ReadOutcome::Local(rows, LogPosition::NONE))
            }
            Status::Confirmed => Ok(ReadOutcome::Pending(self.await_sync(read))),
            Status::Undecided(why) => {
                let (general, sent) = self.hand_over(read);
                let fall_back = || general.fall_back(sent, why);
                Ok(ReadOutcome::Pending(during(trace_of(read), fall_back)))
            }
        };
        if let Some(client) = read.client.take() {
            client.promise.complete(outcome);
        }
    }

    /// The general form of a read, and its requests to other nodes. This node is read again.
    #[cold]
    fn hand_over(&self, read: &mut RowInFlight) -> (ShortRowRead, Option<SentRequests>) {
        let this_node = self.reader.local.replica().state_seen().local.host_id;
        let rows = read.rows.hand_over(&self.handed_over_rows);
        let rows = rows.filter(|sent| sent.host != this_node);
        let digest = read.digest.as_mut();
        let digest = digest.and_then(|call| call.hand_over(&self.handed_over_digests));
        let sent = (rows.is_some() || digest.is_some()).then_some(SentRequests {
            version: read.context.version,
            began: read.began,
            rows,
            digest,
        });
        let general = ShortRowRead::new(
            &self.reader,
            read.token,
            read.replicas,
            &read.table,
            read.limits.command(&read.read),
            read.context,
        );
        (general, sent)
    }

    /// Waits until the local row that a digest has confirmed is durable. If the commit log is slow
    /// or has failed, the general read finds another replica.
    #[cold]
    fn await_sync(&self, read: &mut RowInFlight) -> PendingRead {
        let Some(rows) = read.rows.take() else {
            unreachable!("a read is confirmed without its rows")
        };
        let (local, digest) = (read.rows.host, read.digest.as_ref().map(|call| call.host));
        let (began, until, depends_on) = (read.began, read.hand_over_at, read.depends_on);
        let (reader, limit) = (Rc::clone(&self.reader), read.limits.page);
        let (general, sent) = self.hand_over(read);
        Box::pin(async move {
            let why = match until.run(reader.local.durable_at(depends_on)).await {
                Ok(Ok(())) => {
                    reader.replicated.record_direct_read(began, local, digest);
                    check_tombstones(&rows.stats, &limit)?;
                    return Ok(ReadPage::of(rows, LogPosition::NONE));
                }
                Ok(Err(_)) => Fallback::ReadFailed,
                Err(_) => Fallback::SlowReplica,
            };
            general.fall_back(sent, why).await
        })
    }

    /// Takes the responses of other shards, and hands over the reads that are slow; never ends.
    ///
    /// # Cancel safety
    /// Reads in flight may get no outcome.
    pub(crate) async fn run(&self) {
        tokio::join!(self.receive_shard_responses(), self.watch_reads());
    }

    async fn receive_shard_responses(&self) {
        let mut responses = VecDeque::new();
        loop {
            self.mailbox.ready().await;
            self.mailbox.drain_into(&mut responses);
            for ShardResponse { tag, response } in responses.drain(..) {
                self.update(tag, |read| self.on_shard_response(read, response));
            }
        }
    }

    fn on_shard_response(&self, read: &mut RowInFlight, response: ShardResult) -> Option<Fallback> {
        let why = match response.map(|response| response.read_now()) {
            Ok((point, Ok(rows))) => {
                if let Some(trace) = trace_of(read) {
                    trace.during(|| self.reader.local.tracer().note_read(point.shard, &rows));
                }
                read.rows.receive(Ok(rows));
                return None;
            }
            Ok((_, Err(PointError::Declined(why)))) => why,
            Ok((_, Err(PointError::Failed(_)))) | Err(_) => Fallback::ReadFailed,
        };
        read.rows.decline();
        Some(why)
    }

    async fn watch_reads(&self) {
        loop {
            let moved = self.check_moved.notified();
            let Some(next) = self.next_check.get() else {
                moved.await;
                continue;
            };
            if next.run(moved).await.is_err() {
                // The responses that have arrived by now go first.
                tokio::task::yield_now().await;
                self.hand_over_slow_reads();
            }
        }
    }

    fn hand_over_slow_reads(&self) {
        let now = Deadline::after(Duration::ZERO);
        let mut next = None::<Deadline>;
        self.watched.borrow_mut().retain(|&(slot, serial)| {
            let reads = self.reads.borrow();
            let read = reads.get(slot);
            let read = read.filter(|read| read.serial == serial && read.client.is_some());
            let Some(due) = read.map(|read| read.hand_over_at) else {
                return false;
            };
            drop(reads);
            if due <= now {
                self.update(slot, |_| Some(Fallback::SlowReplica));
                return false;
            }
            next = Some(next.map_or(due, |next| next.or_earlier(due)));
            true
        });
        self.next_check.set(next);
    }
}

fn trace_of(read: &RowInFlight) -> Option<&Trace> {
    read.client.as_ref()?.trace.as_ref()
}

/// Does some work of a request outside of its poll.
fn during<T>(trace: Option<&Trace>, work: impl FnOnce() -> T) -> T {
    match trace {
        Some(trace) => trace.during(work),
        None => work(),
    }
}
