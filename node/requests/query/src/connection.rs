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
//! All requests of a time slice share one read and one write.
//!
//! # Bounds
//! Reading stops while many requests run or much of their responses waits (`client_memory`).
//! So a client that sends without reading slows down itself only.

mod handshake;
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
use node_coordinator::ShardResponse;
use node_env::Deadline;
use node_tls::TlsSession;
use slab::Slab;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio_util::sync::CancellationToken;

use crate::inbound::{Inbound, MemoryPermit};
use crate::look_ahead::LookAhead;
use crate::outbound::{Outbound, RequestMeta};
use crate::response::Response;
use crate::service::Service;
use crate::session::{Session, Stage};
use crate::time_slice::TimeSlice;
use crate::unsynced::UnsyncedResponses;
use state::{Connection, ReplicatedRequest, ShardRequest};

pub use state::CloseReason;

/// How long a client may take to log in.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves the connection of a client, which comes from that address, until it ends.
///
/// # Cancel safety
/// Dropping it closes the socket; requests in flight may have been applied.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    socket: S,
    client: SocketAddr,
    encrypted: Option<TlsSession>,
    service: Rc<Service>,
    stop: CancellationToken,
) -> CloseReason {
    let clock = service.executor.coordinator().clock();
    let slice = Rc::new(TimeSlice::new(
        Arc::clone(clock),
        Rc::clone(&service.executor.recorder),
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
    connection
        .client
        .update(|client| client.encrypted = encrypted);
    slice
        .each_poll(
            service.executor.coordinator().scheduler(),
            connection.run(&stop),
        )
        .await
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    async fn run(&mut self, stop: &CancellationToken) -> CloseReason {
        let service = self.service;
        let coordinator = service.executor.coordinator();
        loop {
            self.collect_shard_responses();
            self.collect_completions();
            self.poll_pending().await;
            let leaves_frames = coordinator.batch_shard_requests(|| self.execute_frames());
            if self.login.is_some()
                && stop
                    .run_until_cancelled(Box::pin(self.log_in()))
                    .await
                    .is_none()
            {
                return CloseReason::ByNode;
            }
            self.session.last_statement.forget();
            self.client.follow_keyspace(self.session.keyspace.as_ref());
            self.unsynced.release(
                |position| coordinator.is_durable(position),
                &mut self.outbound,
            );
            if let Err(reason) = self.write(stop).await {
                return reason;
            }
            let idle = self.requests() == 0 && self.unsynced.is_empty();
            if idle && let Some(reason) = self.closing.take() {
                // TLS says goodbye, for which a client that takes nothing is not waited for.
                let _ = self.socket.shutdown().now_or_never();
                return reason;
            }
            let has_more = !self.shard_responses.is_empty()
                || (self.mailbox.has_completed() && !self.is_output_full())
                || (leaves_frames && (!self.is_full() || self.is_shedding()));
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
        if self.session.stage != Stage::Ready {
            return self.execute_first_frame();
        }
        // The frames at hand were sent before this moment, so nothing that is revoked later concerns them.
        if self.session.caller.user.is_some() {
            self.refresh_permissions();
        }
        let needs_slow_path = needs_slow_path || self.shed_after.is_some();
        while self.closing.is_none() {
            if self.is_full() && self.waits_for_memory() || !self.slice.accepts_frames() {
                return true;
            }
            match self.inbound.next() {
                Ok(Some((frame, permit))) => {
                    self.slice.count_frame();
                    self.handle(&frame, permit, needs_slow_path);
                    if self.look_ahead.is_batch_due() && !self.inbound.is_empty() {
                        self.look_ahead.prefetch_batch(
                            self.service.executor.coordinator(),
                            (&frame, &self.session.last_statement),
                            self.inbound.unread(),
                        );
                    }
                }
                Ok(None) => return false,
                Err(error) => self.reject(&error),
            }
        }
        false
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

    /// Responds to the requests that the coordinator has completed, as far as the time slice and the
    /// output allow.
    fn collect_completions(&mut self) {
        let mut count = 0;
        while self.mailbox.has_completed()
            && !self.is_output_full()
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
    async fn poll_pending(&mut self) {
        let slice = Rc::clone(&self.slice);
        let frames_wait = !self.inbound.is_empty();
        let is_over = || {
            if frames_wait {
                slice.is_half_over()
            } else {
                slice.is_over()
            }
        };
        while !self.pending.is_empty() && !self.is_output_full() && !is_over() {
            // The set lets a few of them take a step, in the order in which they became ready to.
            let steps = slice.steps();
            let next = poll_fn(|context| Poll::Ready(self.pending.poll_next_unpin(context))).await;
            match next {
                Poll::Ready(Some((request, response))) => self.push_response(request, response),
                Poll::Ready(None) | Poll::Pending if slice.steps() == steps => return,
                Poll::Ready(None) | Poll::Pending => {}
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

    fn handle(&mut self, frame: &Frame, mut permit: Option<MemoryPermit>, needs_slow_path: bool) {
        self.client.requests.add(1);
        self.service.counters.requests.add(1);
        let responder = self.session.responder(frame);
        let at = self.slice.start();
        let start = self.outbound.bytes.len();
        let outcome = if needs_slow_path || frame.wants_tracing() {
            self.execute_slow_path(frame, responder, &mut permit)
        } else {
            self.execute(frame, responder, &mut permit)
        };
        self.handle_outcome(at, responder, start, outcome, permit);
    }

    async fn write(&mut self, stop: &CancellationToken) -> Result<(), CloseReason> {
        self.client_memory
            .update(self.requests(), self.response_bytes());
        self.count_in_flight();
        if self.outbound.bytes.is_empty() {
            return Ok(());
        }
        if self.service.fail_stop.is_ended() {
            return Err(CloseReason::ByFailStop);
        }
        let written = tokio::select! {
            biased;
            // A stopping node still answers what it has done, but waits for no slow client.
            written = self.outbound.write(&mut self.socket) => written,
            () = stop.cancelled() => return Err(CloseReason::ByNode),
        };
        self.outbound.clear(
            self.slice.now(),
            &self.service.counters,
            &self.service.executor.recorder,
            self.session.client,
        );
        // The response to STARTUP is the last one outside of a segment.
        self.outbound.segments = self.session.segments;
        self.client_memory
            .update(self.requests(), self.response_bytes());
        written.map_err(CloseReason::Io)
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
        let can_read = self.closing.is_none()
            && (!self.is_full() || self.is_shedding())
            && self.inbound.wants_more();
        let is_output_full = self.is_output_full();
        let wake_at = self.login_deadline.or(self
            .shed_after
            .filter(|_| !is_output_full && !self.is_shedding()));
        tokio::select! {
            biased;
            () = stop.cancelled(), if self.closing.is_none() => {
                // What runs is answered; nothing more is read.
                self.closing = Some(CloseReason::ByNode);
            }
            events = next_events(&mut self.events) => match events {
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
            read = self.inbound.read(&mut self.socket), if can_read => match read {
                Ok(true) => {}
                Ok(false) => return Err(CloseReason::ByClient),
                // Few clients end TLS before they close their socket.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(CloseReason::ByClient),
                Err(error) => self.reject_segment(&error.downcast().map_err(CloseReason::Io)?),
            },
            () = sleep_until(wake_at), if wake_at.is_some() => {}
            () = self.mailbox.ready_for(!is_output_full), if !self.sent.is_empty() || !self.replicated.is_empty() => {}
            // Last: they have their part of every time slice.
            Some((request, response)) = self.pending.next(), if !self.pending.is_empty() && !is_output_full => {
                self.push_response(request, response);
            }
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
