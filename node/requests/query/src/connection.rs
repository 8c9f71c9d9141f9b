//! One client's connection: frames in, responses out.
//!
//! ```text
//!  read ─► inbound ─► every whole frame ─► execute ─► outbound ─────────► one write
//!                                             ├─► unsynced responses ───┘
//!                                             ├─► sent to a shard ──────┤
//!                                             ├─► sent to other nodes ──┤
//!                                             └─► pending futures ──────┘
//! ```
//!
//! All requests of a time slice share one write. The connection works only in its turn, but reads its socket while it waits for
//! that, because a request's time begins when it arrives.
//!
//! # Invariant
//! Nothing that is shared waits for the socket. A request that has begun runs to its response whatever the client does, and a
//! full output (`client_memory`) only keeps further requests from beginning. So a client that sends without reading slows down
//! itself only.

mod handshake;
mod output;
mod signal;
mod slow_path;
mod state;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use cql_protocol::{Events, Frame};
use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_auth::Login;
use node_coordinator::ShardResponse;
use node_env::Deadline;
use node_tls::TlsSession;
use slab::Slab;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio_util::sync::CancellationToken;

use crate::arrivals::QueueClock;
use crate::inbound::Inbound;
use crate::look_ahead::LookAhead;
use crate::outbound::{Outbound, RequestMeta};
use crate::request_memory::MemoryPermit;
use crate::response::Response;
use crate::service::Service;
use crate::session::{Session, Stage};
use crate::shedding::WAIT_MIN;
use crate::time_slice::TimeSlice;
use crate::unsynced::UnsyncedResponses;
use signal::Signal;
use state::{Connection, ReplicatedRequest, ShardRequest};

pub use state::CloseReason;

/// How long a client may take to log in.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Requests that have arrived together, and are taken up in one time slice.
struct Queued {
    /// The bytes of input that have arrived after them.
    later_bytes: usize,
    /// When their time began, by the node's clock.
    at: Duration,
    requests: u64,
}

impl Queued {
    const NONE: Self = Self {
        later_bytes: usize::MAX,
        at: Duration::ZERO,
        requests: 0,
    };
}

/// Serves the connection of a client, which comes from that address, until it ends.
///
/// # Cancel safety
/// Dropping it closes the socket; requests in flight may have been applied.
pub fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    socket: S,
    client: SocketAddr,
    encrypted: Option<TlsSession>,
    service: Rc<Service>,
    stop: CancellationToken,
) -> impl Future<Output = CloseReason> {
    serve_as(socket, client, encrypted, None, service, stop)
}

/// As [`serve`]. With a `login`, which the REST API has checked, the client is asked for no credentials.
///
/// # Cancel safety
/// As [`serve`].
pub async fn serve_as<S: AsyncRead + AsyncWrite + Unpin>(
    socket: S,
    client: SocketAddr,
    encrypted: Option<TlsSession>,
    login: Option<Login>,
    service: Rc<Service>,
    stop: CancellationToken,
) -> CloseReason {
    let clock = service.executor.coordinator().clock();
    let slice = Rc::new(TimeSlice::new(
        Arc::clone(clock),
        Rc::clone(&service.executor.recorder),
        Rc::clone(service.executor.coordinator().scheduler()),
    ));
    let mut connection = Connection {
        service: &service,
        socket,
        session: Session::new(
            service.executor.coordinator().state().local.listen_address,
            client.ip(),
        ),
        inbound: Inbound::new(
            service.limits,
            service.requests.clone(),
            service.client_memory.input.clone(),
            Arc::clone(&service.counters),
        ),
        look_ahead: LookAhead::default(),
        outbound: Outbound::new(),
        unsynced: UnsyncedResponses::default(),
        sent: Slab::new(),
        replicated: Slab::new(),
        mailbox: Rc::default(),
        shard_responses: VecDeque::new(),
        pending: FuturesUnordered::new(),
        runnable: Signal::default(),
        writable: Signal::default(),
        blocked: None,
        queue_clock: QueueClock::default(),
        backlog: Some(Arc::default()),
        events: None,
        closing: None,
        slice: Rc::clone(&slice),
        client_memory: service.client_memory.reserve(),
        client: service.connected.register(client),
        names: encrypted
            .as_ref()
            .and_then(|encrypted| encrypted.names.clone()),
        login: None,
        login_deadline: service
            .policy
            .borrow_mut()
            .load()
            .authentication
            .is_on()
            .then(|| Deadline::after(LOGIN_TIMEOUT)),
        permissions_version: None,
        shed_after: None,
    };
    connection.session.caller.stop = stop.clone();
    if let Some(login) = login {
        connection.set_user(login);
    }
    connection
        .client
        .update(|client| client.encrypted = encrypted);
    slice.each_poll(connection.run(&stop)).await
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    async fn run(&mut self, stop: &CancellationToken) -> CloseReason {
        let service = self.service;
        let coordinator = service.executor.coordinator();
        loop {
            let turn = poll_fn(|context| Poll::Ready(self.slice.poll_turn(context))).await;
            if turn.is_pending()
                && let Err(reason) = self.wait_for_turn().await
            {
                return reason;
            }
            self.collect_shard_responses();
            self.collect_completions();
            self.poll_pending();
            let leaves_frames = coordinator.batch_shard_requests(|| self.execute_frames());
            if self.login.is_some()
                && stop
                    .run_until_cancelled(Box::pin(self.log_in()))
                    .await
                    .is_none()
            {
                return CloseReason::ByNode;
            }
            self.session.recent_statements.release();
            self.client.follow_keyspace(self.session.keyspace.as_ref());
            self.unsynced.release(
                |position| coordinator.is_durable(position),
                &mut self.outbound,
            );
            let leaves_output = match self.write() {
                Ok(leaves_output) => leaves_output,
                Err(reason) => return reason,
            };
            if self.closing.is_some() {
                self.inbound.abandon();
                // A stopping node still answers what it has done, but waits for no slow client.
                if self.blocked.is_some()
                    && !leaves_output
                    && !self.writable.is_raised()
                    && stop.is_cancelled()
                {
                    return CloseReason::ByNode;
                }
                if self.requests() == 0
                    && self.response_bytes() == 0
                    && let Some(reason) = self.closing.take()
                {
                    // TLS says goodbye, for which a client that takes nothing is not waited for.
                    let _ = self.socket.shutdown().now_or_never();
                    return reason;
                }
            }
            let has_more = leaves_output
                || !self.shard_responses.is_empty()
                || self.mailbox.has_completed()
                || (leaves_frames && self.takes_frames());
            let result = if has_more || self.slice.is_over() {
                yield_now().await;
                self.poll_events(stop).await
            } else {
                self.wait(stop).await
            };
            if let Err(reason) = result {
                return reason;
            }
        }
    }

    /// Waits in the shard's admission queue, and meanwhile notes when further requests arrive.
    async fn wait_for_turn(&mut self) -> Result<(), CloseReason> {
        loop {
            let can_read = self.can_read(false);
            tokio::select! {
                biased;
                () = poll_fn(|context| self.slice.poll_turn(context)) => return Ok(()),
                read = self.inbound.read(&mut self.socket), if can_read => self.on_read(read)?,
            }
        }
    }

    #[inline]
    fn on_read(&mut self, read: io::Result<bool>) -> Result<(), CloseReason> {
        match read {
            Ok(true) => self.inbound.stamp(self.queue_clock.at(self.slice.start())),
            Ok(false) => return self.on_end_of_input(),
            // Few clients end TLS before they close their socket.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return self.on_end_of_input();
            }
            Err(error) => self.reject_segment(&error.downcast().map_err(CloseReason::Io)?),
        }
        Ok(())
    }

    /// A client that has closed only its own half still gets the responses that are on their way.
    fn on_end_of_input(&mut self) -> Result<(), CloseReason> {
        if self.outbound.byte_count() == 0 {
            return Err(CloseReason::ByClient);
        }
        self.closing = Some(CloseReason::ByClient);
        Ok(())
    }

    /// Whether to read the socket. A client that holds up its own requests gets none of the shard's memory for reading ahead.
    #[inline]
    fn can_read(&self, takes_frames: bool) -> bool {
        self.closing.is_none()
            && (!self.queue_clock.is_paused() || self.inbound.is_reserving())
            && self.inbound.wants_more(takes_frames)
    }

    /// Whether a frame that is whole would be executed or shed now.
    fn takes_frames(&self) -> bool {
        (!self.is_full() || self.is_shedding()) && !self.awaits_segments()
    }

    /// Whether the response to STARTUP has yet to be set apart from the responses that go into segments.
    fn awaits_segments(&self) -> bool {
        self.outbound.segments != self.session.segments
    }

    /// Executes the whole frames that have arrived, as many as the time slice takes; gives whether it may leave some.
    fn execute_frames(&mut self) -> bool {
        let sampling = self.service.sampling.get();
        let needs_slow_path = {
            let mut policy = self.service.policy.borrow_mut();
            let policy = policy.load();
            sampling.logs_slow
                || sampling.probability > 0.0
                || policy.audit.is_some()
                || policy.requests_max.is_some()
        };
        if self.awaits_segments() {
            return true;
        }
        if self.session.stage != Stage::Ready {
            if self.is_output_full() && !self.inbound.is_reserving() {
                return true;
            }
            return self.execute_first_frame();
        }
        // The frames at hand were sent before this moment, so nothing that is revoked later concerns them.
        if self.session.caller.user.is_some() {
            self.refresh_permissions();
        }
        let needs_slow_path = needs_slow_path || self.shed_after.is_some();
        let mut queued = Queued::NONE;
        let leaves_frames = loop {
            if self.closing.is_some() {
                break false;
            }
            if self.is_full() && !self.inbound.is_reserving() && self.waits_for_memory()
                || !self.slice.accepts_frames()
            {
                break true;
            }
            match self.inbound.next() {
                Ok(Some((frame, permit))) => {
                    self.slice.count_frame();
                    if self.inbound.byte_count() < queued.later_bytes {
                        self.count_queued(&queued);
                        queued = self.take_up();
                    }
                    queued.requests += 1;
                    self.handle(&frame, queued.at, permit, needs_slow_path);
                    if self.look_ahead.is_batch_due() && !self.inbound.is_empty() {
                        self.look_ahead.prefetch_batch(
                            self.service.executor.coordinator(),
                            (&frame, &self.session.recent_statements),
                            self.inbound.unread(),
                        );
                    }
                }
                Ok(None) => break false,
                Err(error) => {
                    self.slice.count_frame();
                    self.reject(&error);
                }
            }
        };
        self.count_queued(&queued);
        leaves_frames
    }

    /// Begins with the requests that have arrived together with the frame that was taken last.
    fn take_up(&mut self) -> Queued {
        let start = self.slice.start();
        let now = self.queue_clock.at(start);
        let (arrival, later_bytes) = self.inbound.arrival().unwrap_or((now, 0));
        let waited = now.saturating_sub(arrival);
        self.session.caller.wait = if waited < WAIT_MIN {
            None
        } else {
            self.wait_of(waited)
        };
        Queued {
            later_bytes,
            at: start.saturating_sub(waited),
            requests: 0,
        }
    }

    #[inline]
    fn count_queued(&self, queued: &Queued) {
        if queued.requests > 0 {
            let waited = self.slice.start().saturating_sub(queued.at);
            self.service
                .counters
                .queue_times
                .add(waited, queued.requests);
        }
    }

    /// Answers what other shards have done, as much as the time slice takes.
    fn collect_shard_responses(&mut self) {
        self.mailbox.drain_into(&mut self.shard_responses);
        while !self.shard_responses.is_empty()
            && !self.slice.is_over()
            && let Some(ShardResponse { tag, response }) = self.shard_responses.pop_front()
        {
            let ShardRequest {
                request,
                reply,
                _permit: permit,
            } = self.sent.remove(tag);
            let responder = reply.responder();
            self.service.executor.recorder.current.set(request.profile);
            let out = &mut self.outbound.bytes;
            let start = out.len();
            let outcome = self
                .service
                .executor
                .completer
                .on_shard_response(reply, response, out);
            self.handle_outcome(request.at, responder, start, outcome, permit);
        }
    }

    /// Responds to the requests that the coordinator has completed, as far as the time slice allows.
    fn collect_completions(&mut self) {
        let mut count = 0;
        while self.mailbox.has_completed()
            && self.slice.accepts_completion(count)
            && let Some(tag) = self.mailbox.pop_completed()
        {
            count += 1;
            let ReplicatedRequest {
                request,
                in_flight,
                permit,
            } = self.replicated.remove(tag);
            let responder = in_flight.responder();
            let executor = &self.service.executor;
            executor.recorder.current.set(request.profile);
            let out = &mut self.outbound.bytes;
            let start = out.len();
            let outcome = executor.completer.on_completion(in_flight, out);
            self.handle_outcome(request.at, responder, start, outcome, permit);
        }
    }

    /// Lets the requests in flight go on, and takes the responses of those that are done, for their part of the time slice.
    fn poll_pending(&mut self) {
        if self.stops_requests() || !self.runnable.take() {
            return;
        }
        let frames_wait = !self.inbound.is_empty();
        while !self.pending.is_empty() {
            // The set lets a few of them take a step, in the order in which they became ready to.
            let steps = self.slice.steps();
            let next = self.pending.poll_next_unpin(&mut self.runnable.context());
            match next {
                Poll::Ready(Some((request, response))) => self.push_response(request, response),
                Poll::Ready(None) | Poll::Pending if self.slice.steps() == steps => return,
                Poll::Ready(None) | Poll::Pending => {}
            }
            if frames_wait && self.slice.is_half_over() || self.slice.is_over() {
                self.runnable.raise();
                return;
            }
        }
    }

    fn push_response(&mut self, mut request: RequestMeta, response: Response) {
        if let Some(keyspace) = self.session.used_by_retry.take() {
            self.session.keyspace = Some(keyspace);
        }
        self.finish_profile(&mut request.profile, &response.bytes);
        let coordinator = self.service.executor.coordinator();
        if coordinator.is_durable(response.sync.until) {
            self.outbound.append(response.bytes);
            self.outbound.count(request, response.permit);
        } else {
            self.unsynced.push_response(request, response);
        }
    }

    fn handle(
        &mut self,
        frame: &Frame,
        at: Duration,
        mut permit: Option<MemoryPermit>,
        needs_slow_path: bool,
    ) {
        self.client.requests.add(1);
        self.service.counters.requests.add(1);
        let responder = self.session.responder(frame);
        let start = self.outbound.bytes.len();
        let outcome = if needs_slow_path || frame.wants_tracing() {
            self.execute_slow_path(frame, responder, &mut permit)
        } else {
            self.execute(frame, responder, &mut permit)
        };
        self.handle_outcome(at, responder, start, outcome, permit);
    }

    /// Takes one of the things that are there already; none of them can be kept out by a client that never pauses.
    async fn poll_events(&mut self, stop: &CancellationToken) -> Result<(), CloseReason> {
        let mut wait = pin!(self.wait(stop));
        poll_fn(|context| match wait.as_mut().poll(context) {
            Poll::Pending => Poll::Ready(Ok(())),
            ready @ Poll::Ready(_) => ready,
        })
        .await
    }

    /// Waits until there is something to do.
    async fn wait(&mut self, stop: &CancellationToken) -> Result<(), CloseReason> {
        let coordinator = self.service.executor.coordinator();
        let first = self.unsynced.first();
        let can_read = self.can_read(self.takes_frames());
        let takes_events = !self.queue_clock.is_paused();
        let shed_at = self
            .shed_after
            .filter(|_| !self.is_output_full() && !self.is_shedding());
        let wake_at = match (self.next_socket_check(), self.login_deadline.or(shed_at)) {
            // A deadline for the login that has passed must not wake a blocked connection again and again.
            (Some(check), Some(other)) if !other.has_passed() => Some(check.or_earlier(other)),
            (check, other) => check.or(other),
        };
        tokio::select! {
            biased;
            () = stop.cancelled(), if self.closing.is_none() => {
                // What runs is answered; nothing more is read.
                self.closing = Some(CloseReason::ByNode);
            }
            events = next_events(&mut self.events), if takes_events => match events {
                Some(events) => {
                    let types = self.session.events;
                    for event in events.iter().filter(|event| types.contains(event.event_type())) {
                        self.session.encoder.event(&mut self.outbound.bytes, event);
                    }
                }
                None => return Err(CloseReason::EventsOverflow),
            },
            durable = async { coordinator.durable_at(first.unwrap_or_default()).await }, if first.is_some() => {
                if let Err(error) = durable {
                    let out = &mut self.outbound.bytes;
                    self.unsynced.fail_all(&error, self.session.encoder, out);
                }
            }
            read = self.inbound.read(&mut self.socket), if can_read => self.on_read(read)?,
            () = sleep_until(wake_at), if wake_at.is_some() => {}
            () = self.mailbox.ready_for(true), if !self.sent.is_empty() || !self.replicated.is_empty() => {}
            () = self.runnable.raised(), if !self.pending.is_empty() && !self.stops_requests() => {}
            () = self.writable.raised(), if self.blocked.is_some() => {}
        }
        Ok(())
    }
}

/// The next events, or never if nobody listens.
async fn next_events(events: &mut Option<mpsc::Receiver<Events>>) -> Option<Events> {
    match events {
        Some(events) => events.recv().await,
        None => std::future::pending().await,
    }
}

async fn sleep_until(wake_at: Option<Deadline>) {
    if let Some(wake_at) = wake_at {
        tokio::time::sleep_until(wake_at.instant()).await;
    }
}
