//! An outbound connection to a peer, from the first call that needs it to its end.
//!
//! ```text
//!  first call ─► connecting ─► open ─► closed: the next call reconnects
//!                    └─────► backoff: calls fail fast until the next attempt
//! ```

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use node_env::{Backoff, Deadline, SeededRng};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::{Notify, oneshot};

use crate::client::{CallResult, ClientState};
use crate::connection_error::ConnectionError;
use crate::endpoint::{Endpoint, SHARED_MESSAGES};
use crate::error::{CallError, ConnectError, SendError};
use crate::frame::FrameKind;
use crate::framed_socket::{FramedSocket, Timer};
use crate::handshake::{HANDSHAKE_TIMEOUT, Hello, Preamble, TLS_HANDSHAKE_TIMEOUT};
use crate::outbound_memory::OutboundMemory;
use crate::peers::Peer;
use crate::verb::{Class, Verb};

/// How long calls fail immediately after a peer could not be reached. The longest delay is short,
/// so that a node that comes back is soon found.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(1));

/// A peer whose connection takes longer to open is reported as silent.
const SLOW_DIAL: Duration = Duration::from_secs(1);

/// So many short one-way messages wait for a connection: the first heartbeat and the first vote count.
const QUEUED_MAX: usize = 8;
const QUEUED_BYTES_MAX: usize = 4 << 10;

/// The input buffer is replaced after a read that completes so many bytes of responses. Each
/// connection would otherwise keep the memory of its longest response.
const LONG_INPUT_BYTES: usize = 64 << 10;

/// The connection to a peer for one class of verbs.
pub(crate) struct OutboundConnection {
    endpoint: Endpoint,
    peer: Peer,
    preamble: Preamble,
    state: RefCell<State>,
    /// Those of the endpoint when it last began to dial.
    accepted_count: Cell<u64>,
    /// One-way messages that wait for the connection.
    queued: RefCell<Vec<(&'static Verb, Vec<u8>)>>,
    /// The features in the peer's last hello. Only control connections keep them, because the others are many.
    pub(crate) peer_features: RefCell<BTreeSet<String>>,
    changed: Notify,
    /// Of the task that reads and writes.
    waker: AtomicWaker,
    rng: RefCell<SeededRng>,
}

/// Takes the responses to [`Peers::try_send`](crate::Peers::try_send).
pub trait ResponseCallback {
    /// Called once for each request, by its deadline, from the task of the connection. It must not send.
    fn on_response(&self, tag: usize, by: Peer, response: CallResult);
}

enum Waiter {
    Future(oneshot::Sender<CallResult>),
    ResponseCallback(Weak<dyn ResponseCallback>, usize),
}

enum State {
    /// Nobody has needed it since it ended.
    Closed,
    Connecting {
        failures: u32,
    },
    Open(Box<ClientState<Waiter>>),
    Backoff {
        failures: u32,
        until: Deadline,
        error: Arc<ConnectError>,
    },
}

impl OutboundConnection {
    pub(crate) fn new(endpoint: Endpoint, peer: Peer, preamble: Preamble) -> Self {
        let name = format!("{} {:?} {}", peer.address, preamble.class, preamble.shard);
        let rng = endpoint.inner.rng.fork(&name);
        Self {
            endpoint,
            peer,
            preamble,
            state: RefCell::new(State::Closed),
            accepted_count: Cell::new(0),
            queued: RefCell::default(),
            peer_features: RefCell::default(),
            changed: Notify::new(),
            waker: AtomicWaker::new(),
            rng: RefCell::new(rng),
        }
    }

    /// Whether somebody has to [`OutboundConnection::run`] it now, which is up to the caller if so.
    pub(crate) fn start_connecting(&self) -> bool {
        let mut state = self.state.borrow_mut();
        let accepted_count = self.endpoint.inner.accepted_count.get();
        let failures = match &*state {
            State::Closed => 0,
            // A node that is back calls all others first, so whoever has called may be the peer.
            State::Backoff {
                failures, until, ..
            } if until.has_passed() || accepted_count != self.accepted_count.get() => *failures,
            State::Connecting { .. } | State::Open(_) | State::Backoff { .. } => return false,
        };
        self.accepted_count.set(accepted_count);
        self.queued.take();
        *state = State::Connecting { failures };
        true
    }

    /// Sends a request and waits for its response.
    pub(crate) async fn call(
        self: Rc<Self>,
        verb: &'static Verb,
        body: &[u8],
        deadline: Deadline,
    ) -> CallResult {
        let response = loop {
            match &mut *self.state.borrow_mut() {
                State::Open(client) => {
                    break self.begin(client, verb, body, deadline.remaining())?;
                }
                State::Connecting { .. } => {}
                State::Backoff { error, .. } => {
                    return Err(CallError::NotSent(SendError::Connect(Arc::clone(error))));
                }
                State::Closed => return Err(CallError::NotSent(SendError::Closed)),
            }
            let dialed = Box::pin(deadline.run(self.changed.notified())).await;
            dialed.map_err(|_| {
                let timeout = ConnectError::Timeout(self.peer.address);
                CallError::NotSent(SendError::Connect(Arc::new(timeout)))
            })?;
        };
        response.await
    }

    fn begin(
        self: &Rc<Self>,
        client: &mut ClientState<Waiter>,
        verb: &Verb,
        body: &[u8],
        timeout: Duration,
    ) -> Result<PendingCall, CallError> {
        let (sender, response) = oneshot::channel();
        let now = self.endpoint.now();
        let call = client.send_request(verb, body, now, timeout, Waiter::Future(sender))?;
        self.waker.wake();
        Ok(PendingCall {
            connection: Rc::clone(self),
            call,
            response,
        })
    }

    /// Sends a request if it can go immediately; gives whether it could.
    pub(crate) fn try_send(
        &self,
        verb: &Verb,
        body: &[u8],
        deadline: Deadline,
        to: Weak<dyn ResponseCallback>,
        tag: usize,
    ) -> bool {
        let State::Open(client) = &mut *self.state.borrow_mut() else {
            return false;
        };
        // Only the first request of a message gets here, and the others need no wake-up either.
        let clock = || {
            self.waker.wake();
            // In this order a pause between the two readings cannot make the call expire early.
            let timeout = deadline.remaining();
            (self.endpoint.now(), timeout)
        };
        let waiter = Waiter::ResponseCallback(to, tag);
        client
            .send_shared(verb, body, deadline.instant(), clock, waiter)
            .is_ok()
    }

    fn complete(&self, waiter: Waiter, response: CallResult) {
        match waiter {
            // A caller that has given up takes no response.
            Waiter::Future(sender) => drop(sender.send(response)),
            Waiter::ResponseCallback(callback, tag) => {
                if response.is_err() {
                    self.endpoint.counters().calls_failed.add(1);
                }
                if let Some(callback) = callback.upgrade() {
                    callback.on_response(tag, self.peer, response);
                }
            }
        }
    }

    /// Sends what wants no response, if it can go soon; gives whether it could.
    pub(crate) fn notify(&self, verb: &'static Verb, body: &[u8]) -> bool {
        let sent = match &mut *self.state.borrow_mut() {
            State::Open(client) => client.notify(verb, body),
            State::Connecting { .. }
                if self.queued.borrow().len() < QUEUED_MAX && body.len() <= QUEUED_BYTES_MAX =>
            {
                self.queued.borrow_mut().push((verb, body.to_vec()));
                true
            }
            State::Closed | State::Connecting { .. } | State::Backoff { .. } => false,
        };
        self.waker.wake();
        sent
    }

    /// Dials, and then carries calls until the connection ends.
    ///
    /// # Cancel safety
    /// Each waiter is told that the connection has ended, also when this never began.
    pub(crate) fn run(self: Rc<Self>) -> impl Future<Output = ()> {
        let guard = CloseGuard(Rc::clone(&self));
        async move {
            let has_failed = matches!(*self.state.borrow(), State::Connecting { failures: 1.. });
            let timeout = if has_failed && self.preamble.is_encrypted {
                TLS_HANDSHAKE_TIMEOUT
            } else {
                HANDSHAKE_TIMEOUT
            };
            match Deadline::after(timeout).run(self.watched_dial()).await {
                Ok(Ok((framed, peer))) => {
                    let error = self.serve(framed, &peer).await;
                    self.end(error);
                }
                Ok(Err(error)) => self.back_off(error),
                Err(_) => self.back_off(ConnectError::Timeout(self.peer.address)),
            }
            drop(guard);
        }
    }

    /// Carries calls until the connection ends.
    async fn serve(&self, mut framed: FramedSocket, peer: &Hello) -> ConnectionError {
        let counters = self.endpoint.counters();
        counters.connections_opened.add(1);
        let local = self.endpoint.hello();
        let mut client = ClientState::new(
            peer.max_in_flight_bytes,
            local.response_max(),
            self.endpoint.now(),
        );
        if self.preamble.class == Class::Control {
            self.peer_features.borrow_mut().clone_from(&peer.features);
        } else {
            let node = Arc::clone(&self.endpoint.inner.outbound_bytes);
            client.memory = OutboundMemory::new(node, local.max_in_flight_bytes);
        }
        client.packer = self.endpoint.packer(peer);
        client.shares_messages = peer.features.contains(SHARED_MESSAGES);
        for (verb, body) in self.queued.take() {
            client.notify(verb, &body);
        }
        *self.state.borrow_mut() = State::Open(Box::new(client));
        self.changed.notify_waiters();
        let error = tokio::select! {
            biased;
            () = self.endpoint.disconnected(self.peer.address.ip()) => ConnectionError::Disconnected,
            error = self.drive(&mut framed) => error,
        };
        error.report(self.peer.address, counters);
        error
    }

    /// Dials, and reports the peer as silent if that fails or is slow.
    async fn watched_dial(&self) -> Result<(FramedSocket, Hello), ConnectError> {
        let watch = self.endpoint.link_watch();
        let mut dialing = pin!(self.dial());
        if watch.is_on() {
            let dialed = Deadline::after(SLOW_DIAL).run(&mut dialing).await;
            if !matches!(dialed, Ok(Ok(_))) {
                watch.report_silence(self.peer.host_id);
            }
            if let Ok(dialed) = dialed {
                return dialed;
            }
        }
        dialing.await
    }

    /// Opens a connection and finds out who is there.
    async fn dial(&self) -> Result<(FramedSocket, Hello), ConnectError> {
        let address = self.peer.address;
        let unreachable = |error| ConnectError::Unreachable { address, error };
        // An address where nobody answers never gets the longer timeout of TLS.
        let dialing =
            Deadline::after(HANDSHAKE_TIMEOUT).run(self.endpoint.inner.network.dial(address));
        let socket = dialing.await.map_err(|_| ConnectError::Timeout(address))?;
        let mut socket = socket.map_err(|error| unreachable(ConnectionError::Io(error)))?;
        socket
            .write_all(&self.preamble.to_bytes())
            .await
            .map_err(|error| unreachable(ConnectionError::Io(error)))?;
        let mut framed = match self.endpoint.dialing_tls() {
            Some(tls) => tls
                .handshake(Some(address.ip()), socket, &self.endpoint.inner.handshakes)
                .await
                .map(FramedSocket::new)
                .map_err(|error| match error.kind() {
                    // It speaks TLS, and the error says what is wrong.
                    std::io::ErrorKind::InvalidData => ConnectError::Tls { address, error },
                    _ => ConnectError::TlsUnsupported { address, error },
                })?,
            None => FramedSocket::new(socket),
        };
        let local = self.endpoint.hello_to(self.peer.host_id);
        let handshake = async {
            framed
                .send_handshake(FrameKind::Hello, &local.to_bytes())
                .await?;
            framed.read_handshake().await
        };
        let frame = handshake.await.map_err(unreachable)?;
        let peer = match frame.header.kind {
            FrameKind::Hello => {
                Hello::from_bytes(&frame.body).map_err(|bad| unreachable(bad.into()))?
            }
            FrameKind::Reject => {
                let why = String::from_utf8_lossy(&frame.body).into_owned();
                if self.endpoint.should_log(&why) {
                    tracing::warn!(%address, why, "connection rejected by peer");
                }
                return Err(ConnectError::RejectedByPeer(why));
            }
            other => return Err(unreachable(ConnectionError::Unexpected(other))),
        };
        self.endpoint.membership().observe(&local, &peer);
        if let Some(rejection) = local.check_peer(&peer) {
            return Err(ConnectError::Rejected(Box::new(rejection)));
        }
        match self.peer.host_id {
            Some(expected) if expected != peer.host_id => Err(ConnectError::WrongNode {
                address,
                expected,
                found: peer.host_id,
            }),
            Some(_) | None => Ok((framed, peer)),
        }
    }

    /// The peer could not be reached: calls fail immediately for a while, so that they do not wait in vain.
    fn back_off(&self, error: ConnectError) {
        let mut state = self.state.borrow_mut();
        let State::Connecting { failures } = *state else {
            unreachable!("backoff without a connection attempt")
        };
        let backoff = BACKOFF.with_jitter(failures, &mut self.rng.borrow_mut());
        if failures == 0 {
            tracing::info!(address = %self.peer.address, why = error.to_string(), "failed to connect to peer");
        }
        *state = State::Backoff {
            failures: failures.saturating_add(1),
            until: Deadline::after(backoff),
            error: Arc::new(error),
        };
        drop(state);
        self.changed.notify_waiters();
    }

    /// Tells everybody who waits that there is no connection any more.
    fn end(&self, error: ConnectionError) {
        let mut state = self.state.borrow_mut();
        if matches!(*state, State::Backoff { .. } | State::Closed) {
            return;
        }
        if let State::Open(client) = std::mem::replace(&mut *state, State::Closed) {
            let error = Arc::new(error);
            for waiter in client.end() {
                self.complete(waiter, Err(CallError::ConnectionLost(Arc::clone(&error))));
            }
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// Reads and writes until the connection breaks.
    async fn drive(&self, framed: &mut FramedSocket) -> ConnectionError {
        let mut timer = Timer::new();
        std::future::poll_fn(|context| {
            self.waker.register(context.waker());
            match self.poll_once(framed, &mut timer, context) {
                Ok(has_read) => {
                    // One read per poll: yield to the other tasks of the thread, then poll again.
                    if has_read {
                        context.waker().wake_by_ref();
                    }
                    Poll::Pending
                }
                Err(error) => Poll::Ready(error),
            }
        })
        .await
    }

    fn poll_once(
        &self,
        framed: &mut FramedSocket,
        timer: &mut Timer,
        context: &mut Context<'_>,
    ) -> Result<bool, ConnectionError> {
        let mut state = self.state.borrow_mut();
        let State::Open(client) = &mut *state else {
            unreachable!("only an open connection is polled")
        };
        client.close_messages();
        if client.unreported_calls > 0 {
            let calls = std::mem::take(&mut client.unreported_calls);
            self.endpoint.counters().call_messages.add(calls);
        }
        let now = self.endpoint.now();
        // What has come counts before time does: after a pause of this process, all of it may seem late.
        let has_read = match framed.poll_read(context) {
            Poll::Ready(read) => {
                read?;
                let received = framed.input.len();
                while let Some((waiter, response)) = client.take_response(&mut framed.input, now)? {
                    self.complete(waiter, response);
                }
                if received - framed.input.len() > LONG_INPUT_BYTES {
                    framed.release_input();
                }
                true
            }
            Poll::Pending => false,
        };
        let watch = self.endpoint.link_watch();
        client.is_watched = watch.is_on();
        while timer.poll_expired(client.next_deadline(), now, context) {
            if client.take_silence(now) {
                watch.report_silence(self.peer.host_id);
            }
            for waiter in client.expire(now)? {
                self.complete(waiter, Err(CallError::Timeout));
            }
        }
        client.packer.report(self.endpoint.counters());
        framed.write_some(&mut client.out, context)?;
        client.memory.after_write(&mut client.out);
        Ok(has_read)
    }
}

/// Closes a connection whose task is dropped.
struct CloseGuard(Rc<OutboundConnection>);

impl Drop for CloseGuard {
    fn drop(&mut self) {
        self.0.end(ConnectionError::Shutdown);
    }
}

/// A call in flight; dropping it sends a cancellation to the peer.
pub(crate) struct PendingCall {
    connection: Rc<OutboundConnection>,
    call: u32,
    response: oneshot::Receiver<CallResult>,
}

impl Future for PendingCall {
    type Output = CallResult;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<CallResult> {
        // The connection completes all calls when it ends; only a node that stops drops it.
        let stopped = |_| {
            Err(CallError::ConnectionLost(Arc::new(
                ConnectionError::Shutdown,
            )))
        };
        let response = Pin::new(&mut self.response).poll(context);
        response.map(|response| response.unwrap_or_else(stopped))
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        // With the response on its way the number may belong to another call already.
        if matches!(
            self.response.try_recv(),
            Err(oneshot::error::TryRecvError::Empty)
        ) && let State::Open(client) = &mut *self.connection.state.borrow_mut()
        {
            client.cancel(self.call);
            self.connection.waker.wake();
        }
    }
}
