//! Writes in flight to replicas. Each has a response handler, which responses find by its id.
//!
//! ```text
//!  other nodes ──────┐
//!  other shards ─────┼─► handler: open ─► decided, the client gets its response ─► removed when all have responded
//!  this shard's log ─┘                     └ stragglers that fail or time out get hints
//! ```
//!
//! # Cost
//! No task, future or timer for a replica, unless the queue of its connection or shard is full.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, WriteTime};
use node_env::{Deadline, InjectedBugs, NodeClock, Setting, injected_bug};
use node_replica::cdc::refresh_captures;
use node_replica::messages::write::WriteRequest;
use node_replica::truncation::{fence_of, tables_of};
use node_replica::{
    ApplyError, ApplyOutcome, Completions, Fallback, FencingToken, LocalShards, LogPosition,
    Mailbox, Origin, ResponseCounts, ShardResponse, ShardView, Write, WriteCause, WriteError,
    local_owner,
};
use node_rpc::{CallError, Peer, ResponseCallback};
use tokio::sync::{Notify, oneshot};

use super::live_replicas::LiveReplicas;
use super::open_handlers::OpenHandlers;
use super::outcome::{WriteCompletion, WriteOutcome};
use super::response_handler::{
    Attempt, Client, Conclude, Decision, Derived, HintPolicy, ReplicaGroup, SentWrite,
    WriteResponseHandler, may_be_applied,
};
use crate::background::BackgroundTasks;
use crate::hints::{HintManager, HintReceipt, Retention, mark_for_copy};
use crate::options::CoordinatorOptions;
use crate::plan::WritePath;
use crate::quorum::{Quorum, Verdict};
use crate::remote_replicas::{RemoteReplicas, addresses, peer};

/// About what a handler and its calls take.
const HANDLER_BYTES: usize = 1 << 10;

/// Between two looks for handlers whose time is over. Calls have deadlines of their own; this is for a disk that hangs, and
/// for the stragglers of statements that may take long.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(50);

/// Sends writes to their replicas, and counts the responses.
pub(crate) struct InFlightWrites {
    local: Rc<LocalShards>,
    remote: Rc<RemoteReplicas>,
    hints: Rc<HintManager>,
    tasks: Rc<BackgroundTasks>,
    clock: Arc<NodeClock>,
    options: Setting<CoordinatorOptions>,
    bugs: InjectedBugs,
    handlers: ResponseHandlers,
}

/// The response handlers of one shard.
#[derive(Default)]
struct ResponseHandlers {
    open: RefCell<OpenHandlers<WriteResponseHandler>>,
    has_open: Notify,
    /// Those that this shard has applied, in the order of its log.
    unsynced: RefCell<VecDeque<(LogPosition, usize)>>,
    has_unsynced: Notify,
    /// For the responses of other shards.
    mailbox: Rc<Mailbox>,
    outcomes: Completions<Result<WriteOutcome, WriteError>>,
}

impl ResponseCallback for InFlightWrites {
    fn on_response(&self, id: usize, by: Peer, response: Result<Bytes, CallError>) {
        let Some(host) = by.host_id else {
            unreachable!("a write was sent to {by} without a host id")
        };
        self.count_response(id, host, self.remote.write_response(id, host, response));
    }
}

impl InFlightWrites {
    pub(crate) fn new(
        local: Rc<LocalShards>,
        remote: Rc<RemoteReplicas>,
        hints: Rc<HintManager>,
        tasks: Rc<BackgroundTasks>,
        clock: Arc<NodeClock>,
        options: Setting<CoordinatorOptions>,
        bugs: InjectedBugs,
    ) -> Self {
        Self {
            local,
            remote,
            hints,
            tasks,
            clock,
            options,
            bugs,
            handlers: ResponseHandlers::default(),
        }
    }

    /// Sends mutations to the replicas of a quorum.
    pub(super) fn send(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        ReplicaGroup {
            quorum,
            mut mutations,
        }: ReplicaGroup,
        assigned: Option<WriteTime>,
        hint_policy: HintPolicy,
        derived: Derived,
        deadline: Deadline,
    ) -> SentWrite {
        let attempt = Attempt {
            fence: fence_of(state, tables_of(&mutations)),
            planned: state.time(),
            level: quorum.level(),
            assigned,
            hint_policy,
            deadline,
            in_time_until: None,
        };
        let (client, decision) = oneshot::channel();
        let (id, request, origin) = self.open(
            state,
            &quorum,
            &mut mutations,
            &attempt,
            derived.on_all_acknowledged,
            Client::Future(client),
        );
        let try_send = |peer| self.try_send(state, peer, &request, deadline, id);
        for host in quorum.hosts() {
            if let Some(leader) = derived.leader.filter(|leader| leader.host == host) {
                self.count_leader(id, host, leader.position);
            } else if host == state.local.host_id {
                let mutations = std::mem::take(&mut mutations);
                let (write, encoded) = (Write { mutations, origin }, Some(&request));
                if let Some(position) = self.apply_local(id, write, encoded, deadline) {
                    self.await_sync(id, position);
                }
            } else if hint_policy == HintPolicy::Hint
                && !self.remote.is_up(state, host)
                && self.hints.should_hint(state, host)
            {
                // Without a hint it would be tried all the same: a node that is not heard may still hear.
                self.count_response(
                    id,
                    host,
                    Err(WriteError::Unreachable(WriteCause::NodeDown(host))),
                );
            } else if !self.local.replica().fast_paths().is_enabled() {
                self.send_later(id, host, &request, deadline, Fallback::Disabled);
            } else if !peer(state, host).is_some_and(try_send) {
                self.send_later(id, host, &request, deadline, Fallback::ConnectionNotReady);
            }
        }
        (request, decision)
    }

    /// The fast path of [`InFlightWrites::send`]: sends a client's write to replicas that are all
    /// up, without a future. If the write fails, `writer` makes the future that concludes it.
    #[inline]
    pub(super) fn send_to_live(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        replicas: &LiveReplicas,
        mut mutations: Vec<Mutation>,
        attempt: Attempt,
        writer: Weak<dyn Conclude>,
    ) -> WriteCompletion {
        let (promise, completion) = self.handlers.outcomes.begin();
        let client = Client::Completion {
            promise,
            writer,
            attempt,
        };
        let (id, request, origin) = self.open(
            state,
            &replicas.quorum,
            &mut mutations,
            &attempt,
            None,
            client,
        );
        let (local_host, deadline) = (state.local.host_id, attempt.deadline);
        let mut applied = None;
        for (host, peer) in &replicas.peers {
            if *host == local_host {
                let mutations = std::mem::take(&mut mutations);
                let (write, encoded) = (Write { mutations, origin }, Some(&request));
                applied = self.apply_local(id, write, encoded, deadline);
            } else if !self.try_send(state, *peer, &request, deadline, id) {
                self.send_later(id, *host, &request, deadline, Fallback::ConnectionNotReady);
            }
        }
        match applied {
            // With a periodic commit log there is nothing to wait for.
            Some(position) if self.local.is_durable(position) => {
                self.count_response(id, local_host, Ok(()));
            }
            Some(position) => self.await_sync(id, position),
            None => {}
        }
        completion
    }

    /// Encodes a write and opens its response handler, whose id comes first in the result.
    #[inline]
    fn open(
        &self,
        state: &Rc<ShardView>,
        quorum: &Quorum,
        mutations: &mut [Mutation],
        attempt: &Attempt,
        on_all_acknowledged: Option<Box<dyn FnOnce()>>,
        client: Client,
    ) -> (usize, WriteRequest, Origin) {
        debug_assert!(
            quorum.is_reachable(),
            "a write requires more responses than it has replicas: {quorum:?}"
        );
        refresh_captures(state, self.local.replica().clock(), mutations);
        let level = tables_of(mutations)
            .any(|table| state.has_views(table))
            .then_some(attempt.level);
        let origin = Origin {
            level,
            assigned: attempt.assigned,
            fencing_token: FencingToken::Fenced(attempt.fence),
            is_repair: false,
        };
        let request = WriteRequest::at(level, attempt.fence, mutations);
        let mut open = self.handlers.open.borrow_mut();
        if open.is_empty() {
            self.handlers.has_open.notify_one();
        }
        let id = open.insert(WriteResponseHandler {
            quorum: quorum.clone(),
            state: Rc::clone(state),
            _version: self.local.replica().hold_version(),
            request: request.clone(),
            origin,
            hint_policy: attempt.hint_policy,
            on_all_acknowledged,
            deadline: attempt.deadline,
            errors: Vec::new(),
            may_be_applied: false,
            may_be_accepted: false,
            straggler_bytes: None,
            decision: None,
            client: Some(client),
        });
        drop(open);
        if injected_bug!(self.bugs, CountNonReplica)
            && quorum.hosts().all(|host| host != state.local.host_id)
            && let Some(host) = quorum.hosts().next()
        {
            self.count_response(id, host, Ok(()));
        }
        (id, request, origin)
    }

    /// Sends a write if the connection can take it now.
    #[inline]
    fn try_send(
        self: &Rc<Self>,
        state: &ShardView,
        peer: Peer,
        request: &WriteRequest,
        deadline: Deadline,
        id: usize,
    ) -> bool {
        let callback = Rc::<Self>::downgrade(self);
        self.remote
            .try_send_write(state, peer, request, deadline, callback, id)
    }

    /// Sends a write from a task, which can wait for the connection.
    #[cold]
    fn send_later(
        self: &Rc<Self>,
        id: usize,
        host: HostId,
        request: &WriteRequest,
        deadline: Deadline,
        why: Fallback,
    ) {
        self.local
            .note_fallback("a write that waits for its connection", why);
        let (writes, request) = (Rc::clone(self), request.clone());
        self.tasks.spawn("wait for a connection", async move {
            let written = writes.remote.write_remote(host, &request, deadline).await;
            writes.count_response(id, host, written);
        });
    }

    fn count_leader(&self, id: usize, leader: HostId, position: LogPosition) {
        if position == LogPosition::NONE {
            return self.count_response(id, leader, Ok(()));
        }
        self.await_sync(id, position);
    }

    /// Counts this node for a write once a position of this shard's log is durable.
    fn await_sync(&self, id: usize, position: LogPosition) {
        let mut unsynced = self.handlers.unsynced.borrow_mut();
        if unsynced.is_empty() {
            self.handlers.has_unsynced.notify_one();
        }
        unsynced.push_back((position, id));
    }

    /// Begins this node's part of a write; `encoded` has the same mutations.
    ///
    /// Returns the position in this shard's log if the write was applied there at once. The caller
    /// must then count this node when that is durable.
    fn apply_local(
        self: &Rc<Self>,
        id: usize,
        mut write: Write,
        encoded: Option<&WriteRequest>,
        deadline: Deadline,
    ) -> Option<LogPosition> {
        self.local
            .note(|| "Writing to the replica on this node".to_owned());
        let handlers = &self.handlers;
        match local_owner(&self.local.state(), &write.mutations) {
            Some(other) if other != self.local.shard() => {
                match self.local.shard_client().send_write(other, write, deadline) {
                    Ok(request_id) => {
                        let mailbox = Rc::clone(&handlers.mailbox);
                        self.local.shard_client().deliver(request_id, mailbox, id);
                        return None;
                    }
                    Err(back) => {
                        self.local
                            .note_fallback(WritePath::OneShard(other), Fallback::QueueFull);
                        write = back;
                    }
                }
            }
            Some(shard) => {
                match self
                    .local
                    .replica()
                    .try_apply(write.mutations, encoded, write.origin)
                {
                    Ok(ApplyOutcome::Applied(position)) => return Some(position),
                    Ok(ApplyOutcome::Declined(back, why)) => {
                        self.local.note_fallback(WritePath::OneShard(shard), why);
                        write.mutations = back;
                    }
                    Err(error) => {
                        self.count_local_response(id, Err(error.into()));
                        return None;
                    }
                }
            }
            None => {}
        }
        let writes = Rc::clone(self);
        self.tasks.spawn("wait for shards", async move {
            writes.count_local_response(
                id,
                writes
                    .local
                    .write_local(write.mutations, write.origin, deadline)
                    .await,
            );
        });
        None
    }

    fn count_local_response(&self, id: usize, written: Result<(), WriteError>) {
        self.count_response(id, self.local.state().local.host_id, written);
    }

    /// Counts the response of a replica. One that is late or a duplicate changes no count.
    fn count_response(&self, id: usize, host: HostId, written: Result<(), WriteError>) {
        let mut open = self.handlers.open.borrow_mut();
        // Its time was over.
        let Some(handler) = open.get_mut(id) else {
            return;
        };
        handler.quorum.count(host, written.is_ok());
        if injected_bug!(self.bugs, CountAckTwice) && written.is_ok() {
            let other = handler.quorum.pending().next();
            handler.quorum.count(other.unwrap_or(host), true);
        }
        handler.may_be_applied |= may_be_applied(&written);
        handler.may_be_accepted |=
            may_be_applied(&written) && !matches!(written, Err(WriteError::Stale));
        if let Err(error) = written {
            handler.errors.push((host, error));
        }

        let stragglers = self.hints.straggler_bytes();
        let is_last = handler.quorum.pending().next().is_none();
        if handler.straggler_bytes.is_some() {
            if !handler.errors.is_empty() && !handler.is_fenced_off() {
                self.store_hints(handler);
                handler.errors.clear();
            }
        } else if is_last || handler.may_be_applied && handler.quorum.verdict() != Verdict::Open {
            // A lost level is not enough to say that nothing was written: for that all replicas must have said no.
            debug_assert!(
                handler.decision.is_none() && handler.client.is_some(),
                "a write is decided twice"
            );
            handler.decision = Some(self.decide(handler));
            let (bytes, options) = (
                handler.request.as_bytes().len() + HANDLER_BYTES,
                self.options.get(),
            );
            handler.straggler_bytes = Some(bytes);
            handler.deadline = Deadline::after(options.write_timeout);
            // Beyond this the client waits: its request is counted, and a slow replica slows it down instead of filling the node.
            if stragglers.reserve(bytes) <= options.hints.unstored_bytes / 2 {
                handler.respond();
            }
        }
        if is_last && let Some(bytes) = handler.straggler_bytes {
            stragglers.release(bytes);
            handler.respond();
            if let Some(callback) = handler
                .on_all_acknowledged
                .take()
                .filter(|_| handler.quorum.is_unanimous())
            {
                callback();
            }
            open.remove(id);
        }
    }

    fn store_hints(&self, handler: &WriteResponseHandler) -> Vec<HintReceipt> {
        let missed = handler.errors.iter().filter(|(_, error)| {
            handler.hint_policy == HintPolicy::Hint
                && error.is_retryable()
                && !error.is_waiting_for_views()
        });
        let began = || {
            handler
                .origin
                .assigned
                .unwrap_or_else(|| self.clock.newest_time())
        };
        let receipts = missed.filter_map(|(host, error)| {
            // The window bounds what is kept for a node that stays down, also at ANY.
            let is_only_copy = handler.quorum.level() == Consistency::Any
                && handler.straggler_bytes.is_none()
                && handler.quorum.verdict() != Verdict::Reached
                && self.hints.should_hint(&handler.state, *host);
            let retention = if is_only_copy {
                Retention::OnlyCopy
            } else {
                Retention::Window
            };
            let mut mutations = handler.request.mutations();
            if handler.quorum.verdict() != Verdict::Reached {
                mark_for_copy(&mut mutations);
            }
            let receipt = self
                .hints
                .submit(&handler.state, *host, mutations, began(), retention);
            // Its mutations may fit one by one, but a write at ANY cannot count on that.
            receipt.filter(|_| !error.is_rejection())
        });
        receipts.collect()
    }

    fn decide(&self, handler: &mut WriteResponseHandler) -> Decision {
        if handler.errors.is_empty() && handler.quorum.verdict() == Verdict::Reached {
            return Decision {
                written: Ok(()),
                hints: Vec::new(),
            };
        }
        if handler.is_fenced_off() {
            // The errors are kept, and get their hints if a straggler accepts the write.
            return Decision {
                written: Err(WriteError::Stale),
                hints: Vec::new(),
            };
        }
        let is_any = handler.quorum.level() == Consistency::Any;
        // A client that is told that nothing was written must not find it later.
        let may_be_hinted = is_any && !handler.errors.iter().all(|(_, error)| error.is_rejection());
        let mut hints = if handler.may_be_applied || may_be_hinted {
            self.store_hints(handler)
        } else {
            Vec::new()
        };
        let errors = std::mem::take(&mut handler.errors);
        let written = if handler.quorum.verdict() == Verdict::Reached {
            Ok(())
        } else if errors
            .iter()
            .any(|(_, error)| matches!(error, WriteError::Stale))
        {
            Err(WriteError::Stale)
        } else {
            Err(self.client_error(
                &handler.quorum,
                errors,
                handler.may_be_applied || !hints.is_empty(),
            ))
        };
        // The hints of a stale write may be from before a truncation, and thrown away.
        if !is_any || matches!(written, Ok(()) | Err(WriteError::Stale)) {
            hints.clear();
        }
        Decision { written, hints }
    }

    /// What the client is told of a level that was not reached.
    fn client_error(
        &self,
        quorum: &Quorum,
        mut errors: Vec<(HostId, WriteError)>,
        may_be_applied: bool,
    ) -> WriteError {
        let state = self.local.state();
        // The failures of nodes that are known to be down say nothing new.
        errors.sort_by_key(|(host, error)| {
            (
                error.is_rejection(),
                self.remote.is_up(&state, *host),
                !matches!(error, WriteError::Unreachable { .. }),
            )
        });
        let failed = errors
            .iter()
            .filter(|(host, error)| self.remote.is_up(&state, *host) && error.is_failure());
        let responses = ResponseCounts {
            required: quorum.required(),
            received: quorum.received(),
            failed: addresses(&state, failed.map(|(host, _)| *host)),
        };
        match errors.pop() {
            Some((_, WriteError::Unknown(cause) | WriteError::Unreachable(cause))) => {
                WriteError::TooFewResponses {
                    responses,
                    cause: Box::new(cause),
                }
            }
            Some((_, error)) if may_be_applied => WriteError::TooFewResponses {
                responses,
                cause: Box::new(error.into_cause()),
            },
            Some((_, error)) => error,
            None => unreachable!("a reachable consistency level was missed without an error"),
        }
    }

    /// Stops waiting for the replicas of the writes whose deadlines are no later than this one.
    pub(crate) fn expire(&self, until: Deadline) {
        let open = self.handlers.open.borrow();
        let late = open.iter().filter(|(_, handler)| handler.deadline <= until);
        let mut timed_out: Vec<_> = late
            .flat_map(|(id, handler)| handler.quorum.pending().map(|host| (*id, host)))
            .collect();
        drop(open);
        // Older writes time out first, whichever slots they have.
        timed_out.sort_by_key(|(id, _)| *id);
        for (id, host) in timed_out {
            self.count_response(
                id,
                host,
                Err(WriteError::Unknown(WriteCause::NodeTimeout(host))),
            );
        }
    }

    /// Counts the responses of this node, and times out handlers; never ends.
    ///
    /// # Cancel safety
    /// Writes in flight get no response.
    pub(crate) async fn run(self: Rc<Self>) {
        tokio::join!(
            self.receive_syncs(),
            self.receive_shard_responses(),
            self.expire_periodically()
        );
    }

    async fn receive_syncs(&self) {
        let handlers = &self.handlers;
        loop {
            let next = handlers.unsynced.borrow_mut().pop_front();
            let Some((position, id)) = next else {
                handlers.has_unsynced.notified().await;
                continue;
            };
            let durable = self.local.durable_at(position).await;
            self.count_local_response(id, durable.map_err(|error| ApplyError::Log(error).into()));
        }
    }

    async fn receive_shard_responses(self: &Rc<Self>) {
        let (handlers, mut responses) = (&self.handlers, VecDeque::new());
        loop {
            handlers.mailbox.ready().await;
            handlers.mailbox.drain_into(&mut responses);
            for ShardResponse { tag, response } in responses.drain(..) {
                match response.map(|response| response.written()) {
                    Ok(Err(ApplyError::Moved(mutations))) => {
                        let handler = handlers
                            .open
                            .borrow_mut()
                            .get_mut(tag)
                            .map(|handler| (handler.origin, handler.deadline));
                        if let Some((origin, deadline)) = handler
                            && let Some(position) =
                                self.apply_local(tag, Write { mutations, origin }, None, deadline)
                        {
                            self.await_sync(tag, position);
                        }
                    }
                    Ok(written) => {
                        self.count_local_response(tag, written.map_err(WriteError::from))
                    }
                    Err(error) => self.count_local_response(tag, Err(error.into())),
                }
            }
        }
    }

    async fn expire_periodically(&self) {
        let handlers = &self.handlers;
        loop {
            handlers.has_open.notified().await;
            while !handlers.open.borrow().is_empty() {
                // Taken before the sleep, so that responses go first: they say more.
                let now = Deadline::after(Duration::ZERO);
                tokio::time::sleep(EXPIRY_INTERVAL).await;
                self.expire(now);
            }
            handlers.open.borrow_mut().shrink();
        }
    }
}
