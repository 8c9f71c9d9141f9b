//! An inbound connection: the handshake, then concurrent requests from a peer to the handlers.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{AbortHandle, Abortable, LocalBoxFuture};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::{Deadline, Published, TaskGroup};
use tokio::sync::mpsc;

use crate::client::CALL_OVERHEAD;
use crate::connection_error::ConnectionError;
use crate::endpoint::Endpoint;
use crate::error::{Rejection, RemoteError};
use crate::frame::{self, FrameKind};
use crate::framed_socket::{FramedSocket, Timer};
use crate::handlers::{HandlerResult, Handlers, Reply, Request};
use crate::handshake::{HANDSHAKE_TIMEOUT, Hello, TLS_HANDSHAKE_TIMEOUT};
use crate::inbound_memory::{CONNECTION_BYTES, InboundMemory, Reservation};
use crate::listener::IncomingConnection;
use crate::server::{RequestId, ServerEvent, ServerState};
use crate::verb::{Class, Verb};

/// Requests that are read, and responses that are collected, in one poll.
const REQUESTS_PER_POLL: usize = 64;

/// A poll reads no more requests after this long, since a handler may read a whole slice inline.
const POLL_TIME_MAX: Duration = Duration::from_micros(500);

/// Requests between two clock checks.
const REQUESTS_PER_CLOCK_CHECK: usize = 8;

/// Why the handshake of an inbound connection failed.
#[derive(Debug, thiserror::Error)]
enum AcceptError {
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    #[error("handshake timed out")]
    Timeout,
    #[error(
        "the peer requested TLS, but this node has no certificate in server_encryption_options"
    )]
    NoCertificate,
    #[error("TLS handshake failed: {0}")]
    Tls(io::Error),
    #[error(transparent)]
    Rejected(Box<Rejection>),
}

impl Endpoint {
    /// Serves the connections that come to this thread, each in a task of its own; never ends.
    ///
    /// # Cancel safety
    /// As [`Self::serve`].
    pub fn serve_all(
        &self,
        handlers: Handlers,
        mut incoming: mpsc::Receiver<IncomingConnection>,
    ) -> LocalBoxFuture<'static, ()> {
        let endpoint = self.clone();
        Box::pin(async move {
            let handlers = Rc::new(handlers);
            let connections = TaskGroup::new("internode connections");
            while let Some(connection) = incoming.recv().await {
                let (endpoint, handlers) = (endpoint.clone(), Rc::clone(&handlers));
                let serving = async move { endpoint.serve(connection, handlers).await };
                if connections.spawn("connection", serving).is_err() {
                    return;
                }
            }
        })
    }

    /// Serves a connection until it ends, on the thread that it was dispatched to.
    ///
    /// # Cancel safety
    /// Requests in flight are cancelled; mutations may have been applied.
    pub async fn serve(&self, incoming: IncomingConnection, handlers: Rc<Handlers>) {
        let (from, class) = (incoming.from, incoming.preamble.class);
        let timeout = if incoming.preamble.is_encrypted {
            TLS_HANDSHAKE_TIMEOUT
        } else {
            HANDSHAKE_TIMEOUT
        };
        let handshake = Deadline::after(timeout).run(self.handshake(incoming));
        let (framed, peer) = match handshake.await {
            Ok(Ok(handshake)) => handshake,
            Ok(Err(error)) => return self.report_rejected(from, &error),
            Err(_) => return self.report_rejected(from, &AcceptError::Timeout),
        };
        let window = self.hello().max_in_flight_bytes;
        let mut server = ServerState::new(window, peer.response_max(), self.now());
        server.packer = self.packer(&peer);
        let memory = Rc::new(match class {
            Class::Control => InboundMemory::unlimited(),
            // All of them together get as much as the window offers to each.
            Class::Data | Class::Background => InboundMemory::new(
                Rc::clone(&handlers.held_bytes),
                Arc::clone(&self.inner.inbound_bytes),
                window,
            ),
        });
        let mut connection = InboundConnection {
            endpoint: self,
            handlers,
            peer: Rc::new(peer),
            framed,
            server,
            long_frame: None,
            unsent: Reservation::new(&memory, 0),
            memory,
            running: FuturesUnordered::new(),
            cancellable: BTreeMap::new(),
            awaiting_sync: VecDeque::new(),
            deadline: Deadline::never(),
            class,
            has_input: true,
        };
        let error = tokio::select! {
            biased;
            () = self.disconnected(connection.peer.address.ip()) => ConnectionError::Disconnected,
            error = connection.drive() => error,
        };
        error.report(connection.peer.address, self.counters());
        connection.finish_mutations().await;
    }

    fn report_rejected(&self, from: SocketAddr, error: &AcceptError) {
        self.counters().connections_rejected.add(1);
        let why = error.to_string();
        if self.should_log(&why) {
            tracing::warn!(%from, why, "rejected internode connection");
        }
    }

    /// Reads the peer's hello and sends this node's.
    async fn handshake(
        &self,
        incoming: IncomingConnection,
    ) -> Result<(FramedSocket, Hello), AcceptError> {
        let socket = (incoming.socket)().map_err(ConnectionError::Io)?;
        let (tls, is_encrypted) = (
            self.inner.options.tls.as_ref().map(Published::load),
            incoming.preamble.is_encrypted,
        );
        let mut framed = if is_encrypted {
            let tls = tls.as_ref().ok_or(AcceptError::NoCertificate)?;
            tls.handshake(None, socket, &self.inner.handshakes)
                .await
                .map(FramedSocket::new)
                .map_err(AcceptError::Tls)?
        } else {
            FramedSocket::new(socket)
        };
        let frame = framed.read_handshake().await?;
        if frame.header.kind != FrameKind::Hello {
            return Err(ConnectionError::Unexpected(frame.header.kind).into());
        }
        let peer = Hello::from_bytes(&frame.body).map_err(ConnectionError::BadHello)?;
        let local = self.hello_to(Some(peer.host_id));
        let is_encryption_ok = is_encrypted || tls.is_none_or(|tls| !tls.is_required);
        let rejection = if !is_encryption_ok {
            Some(Box::new(Rejection::EncryptionRequired))
        } else {
            self.membership().observe(&local, &peer);
            local
                .check_peer(&peer)
                .map(Box::new)
                .or_else(|| self.mark_seen(&peer, self.now()).err())
        };
        if let Some(rejection) = rejection {
            // So that the operator of the other node reads it, too. It may have hung up already.
            let must_stop =
                peer.generation_lost_to(&local).is_some() || peer.is_superseded_by(&local);
            let _ = if is_encryption_ok && must_stop {
                // Words would not end it: it needs the evidence.
                framed
                    .send_handshake(FrameKind::Hello, &local.to_bytes())
                    .await
            } else {
                framed
                    .send_handshake(FrameKind::Reject, rejection.to_string().as_bytes())
                    .await
            };
            return Err(AcceptError::Rejected(rejection));
        }
        framed
            .send_handshake(FrameKind::Hello, &local.to_bytes())
            .await?;
        Ok((framed, peer))
    }
}

/// A request in flight: its ID if it wants a response, and the response unless it was cancelled.
type PendingResponse = LocalBoxFuture<'static, (Option<RequestId>, Option<HandlerResult>)>;

struct InboundConnection<'e> {
    endpoint: &'e Endpoint,
    handlers: Rc<Handlers>,
    peer: Rc<Hello>,
    framed: FramedSocket,
    server: ServerState,
    memory: Rc<InboundMemory>,
    /// The memory of the long frame that is arriving.
    long_frame: Option<Reservation>,
    /// The memory of the output buffer.
    unsent: Reservation,
    running: FuturesUnordered<PendingResponse>,
    /// Abort handles of the read-only requests.
    cancellable: BTreeMap<RequestId, AbortHandle>,
    /// Responses, each behind the position of the log that it waits for.
    awaiting_sync: VecDeque<(u64, RequestId, Bytes)>,
    /// The deadline of the last message, which all its requests have.
    deadline: Deadline,
    class: Class,
    /// Whether requests may wait, in the buffer or in the socket.
    has_input: bool,
}

impl InboundConnection<'_> {
    /// Reads, answers and writes until the connection breaks.
    async fn drive(&mut self) -> ConnectionError {
        let mut timer = Timer::new();
        std::future::poll_fn(|context| match self.poll_once(&mut timer, context) {
            Ok(has_more) => {
                // Yield to the other tasks of the thread, then poll again.
                if has_more {
                    context.waker().wake_by_ref();
                }
                Poll::Pending
            }
            Err(error) => Poll::Ready(error),
        })
        .await
    }

    fn poll_once(
        &mut self,
        timer: &mut Timer,
        context: &mut Context<'_>,
    ) -> Result<bool, ConnectionError> {
        let now = self.endpoint.now();
        self.read_requests(now, context)?;
        let has_more = self.collect_responses(context);
        while let Some((_, request_id, response)) =
            self.awaiting_sync.pop_front_if(|(position, ..)| {
                self.handlers.poll_durable(*position, context).is_ready()
            })
        {
            self.respond(Some(request_id), Ok(&response));
        }
        while timer.poll_expired(self.server.next_deadline(), now, context) {
            for expired in self.server.expire(now)? {
                self.cancel(expired);
            }
        }
        self.server.close_responses();
        self.server.packer.report(self.endpoint.counters());
        self.framed.write_some(&mut self.server.out, context)?;
        self.unsent.set_bytes(self.server.out.len());
        // With a full output buffer, the socket wakes the task when the peer has read.
        Ok(has_more || self.has_input && self.server.can_accept())
    }

    /// Takes some requests. Unless `has_input` holds afterwards, the socket wakes the task for more.
    fn read_requests(
        &mut self,
        now: Duration,
        context: &mut Context<'_>,
    ) -> Result<(), ConnectionError> {
        for number in 1..=REQUESTS_PER_POLL {
            let is_late = number.is_multiple_of(REQUESTS_PER_CLOCK_CHECK)
                && self.endpoint.now().saturating_sub(now) > POLL_TIME_MAX;
            // A peer that does not read its responses is not read from either.
            if is_late || !self.server.can_accept() {
                break;
            }
            if self.has_input {
                if let Some(event) = self.server.take_request(&mut self.framed.input, now)? {
                    self.dispatch(event);
                    continue;
                }
                self.admit_long_frame()?;
            }
            self.has_input = self.framed.poll_read(context)?.is_ready();
            if !self.has_input {
                return Ok(());
            }
            if self.class == Class::Control {
                // Another process has taken the place of this one; it is told so when it dials again.
                self.endpoint
                    .mark_seen(&self.peer, now)
                    .map_err(|_| ConnectionError::Disconnected)?;
            }
        }
        self.has_input = true;
        Ok(())
    }

    /// Reserves memory for the incomplete frame in the input if it is long, or rejects it.
    fn admit_long_frame(&mut self) -> Result<(), ConnectionError> {
        let front = frame::read_front(&self.framed.input)?;
        let Some(front) = front.filter(|front| front.length > CONNECTION_BYTES) else {
            self.long_frame = None;
            return Ok(());
        };
        if self.long_frame.is_some() {
            return Ok(());
        }
        if matches!(front.header.kind, FrameKind::Request | FrameKind::OneWay)
            && !self.memory.has_room_for(front.length)
        {
            self.endpoint.counters().requests.add(1);
            self.endpoint.counters().requests_rejected.add(1);
            self.server.reject_frame(&front, &mut self.framed.input);
        } else {
            self.long_frame = Some(Reservation::new(&self.memory, front.length));
        }
        Ok(())
    }

    fn dispatch(&mut self, event: ServerEvent) {
        match event {
            ServerEvent::Request {
                verb,
                body,
                timeout,
                request_id,
            } => {
                self.endpoint.counters().requests.add(1);
                if request_id.is_none_or(RequestId::is_first_of_message) {
                    self.deadline = Deadline::after(timeout);
                }
                let bytes = body.len() + CALL_OVERHEAD;
                // Short one-way messages keep Raft groups alive, and their handlers do not wait.
                if self.long_frame.take().is_some() {
                    self.framed.release_input();
                } else if request_id.is_some() && !self.memory.has_room_for(bytes) {
                    return self.reject_overloaded(request_id);
                }
                let request = Request {
                    from: Rc::clone(&self.peer),
                    body,
                    deadline: self.deadline,
                };
                match self.reply(verb, request) {
                    Some(Reply::Now(response)) => self.complete(request_id, Some(response)),
                    Some(Reply::WhenDurable(position, response)) => self
                        .awaiting_sync
                        .extend(request_id.map(|request_id| (position, request_id, response))),
                    Some(Reply::Later(response)) => {
                        self.start_handler(verb, request_id, bytes, response)
                    }
                    None => self.respond(request_id, Err(&RemoteError::UnknownVerb)),
                }
            }
            ServerEvent::Cancelled(request_id) => {
                if self.cancel(request_id) {
                    self.server.respond(request_id, Err(&RemoteError::Timeout));
                }
            }
        }
    }

    fn reply(&self, verb: &'static Verb, request: Request) -> Option<Reply> {
        let injections = &self.endpoint.inner.injections;
        if !injections.is_enabled(verb.receive_point) {
            return self.handlers.handle(verb, request);
        }
        let (injections, handlers) = (injections.clone(), Rc::clone(&self.handlers));
        Some(Reply::later(async move {
            let passed = injections.pass(verb.receive_point).await;
            passed.map_err(|injected| injected.to_string())?;
            match handlers.handle(verb, request) {
                Some(Reply::Now(response)) => response,
                Some(Reply::WhenDurable(position, response)) => {
                    std::future::poll_fn(|context| handlers.poll_durable(position, context)).await;
                    Ok(response)
                }
                Some(Reply::Later(response)) => response.await,
                None => Err(format!("no handler is registered for verb `{}`", verb.name)),
            }
        }))
    }

    fn start_handler(
        &mut self,
        verb: &Verb,
        request_id: Option<RequestId>,
        bytes: usize,
        response: LocalBoxFuture<'static, HandlerResult>,
    ) {
        let (abort, registration) = AbortHandle::new_pair();
        if let Some(request_id) = request_id
            && !verb.mutates
        {
            self.cancellable.insert(request_id, abort);
        }
        let response = Abortable::new(response, registration);
        // A mutation may outlast its deadline and its connection, and so its share of the window.
        let reservation = Reservation::new(&self.memory, bytes);
        self.running.push(Box::pin(async move {
            let response = response.await.ok();
            drop(reservation);
            (request_id, response)
        }));
    }

    /// Takes the responses that are ready, some of them; gives whether there may be more.
    fn collect_responses(&mut self, context: &mut Context<'_>) -> bool {
        for _ in 0..REQUESTS_PER_POLL {
            match self.running.poll_next_unpin(context) {
                Poll::Ready(Some((request_id, response))) => {
                    self.finish_handler(request_id, response)
                }
                Poll::Ready(None) | Poll::Pending => return false,
            }
        }
        true
    }

    /// A short read may have a long response, which is dropped if there is no memory for it.
    fn finish_handler(&mut self, request_id: Option<RequestId>, response: Option<HandlerResult>) {
        self.unsent.set_bytes(self.server.out.len());
        if let Some(Ok(body)) = &response
            && !self.memory.has_room_for(body.len())
            && request_id.is_some_and(|request_id| self.cancellable.contains_key(&request_id))
        {
            return self.reject_overloaded(request_id);
        }
        self.complete(request_id, response);
    }

    #[cold]
    fn reject_overloaded(&mut self, request_id: Option<RequestId>) {
        self.endpoint.counters().requests_rejected.add(1);
        self.respond(request_id, Err(&RemoteError::Overloaded));
    }

    fn complete(&mut self, request_id: Option<RequestId>, response: Option<HandlerResult>) {
        match response {
            Some(Ok(body)) => self.respond(request_id, Ok(&body)),
            Some(Err(why)) => self.respond(request_id, Err(&RemoteError::Rejected(why))),
            // It was cancelled, and the peer has been told.
            None => {}
        }
    }

    fn respond(&mut self, request_id: Option<RequestId>, response: Result<&[u8], &RemoteError>) {
        if let Some(request_id) = request_id {
            self.cancellable.remove(&request_id);
            self.server.respond(request_id, response);
        }
    }

    /// Ends a request that nobody waits for, unless it may be in the middle of a change; gives whether it did.
    fn cancel(&mut self, request_id: RequestId) -> bool {
        // Or they would pile up behind a disk that hangs.
        if let Ok(position) = self
            .awaiting_sync
            .binary_search_by_key(&request_id, |(_, awaiting_sync, _)| *awaiting_sync)
        {
            return self.awaiting_sync.remove(position).is_some();
        }
        let abort = self.cancellable.remove(&request_id);
        abort.inspect(AbortHandle::abort).is_some()
    }

    /// After the connection: what changes something goes on to its end.
    async fn finish_mutations(mut self) {
        for abort in self.cancellable.values() {
            abort.abort();
        }
        while self.running.next().await.is_some() {}
    }
}
