//! One client's connection: frames in, answers out.
//!
//! ```text
//!  read ─► inbound ─► every whole frame ─► execute ─► outbound ─────────► one write
//!                                             ├─► held (until durable) ─┘
//!                                             ├─► sent to a shard ──────┤
//!                                             └─► pending futures ──────┘
//! ```
//!
//! All requests of a turn share one read and one write.
//!
//! # Bounds
//! Reading stops while many requests run or much of their answers waits (`client_memory`).
//! So a client that sends without reading slows down itself only.

mod handshake;
mod watched;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use cql_protocol::{Encoder, ErrorBody, ErrorKind, Frame, FrameError, ProtocolError, Request};
use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_coordinator::{Letter, Mailbox};
use node_env::Deadline;
use node_tls::{CertificateNames, Encrypted};
use slab::Slab;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio_util::sync::CancellationToken;

use crate::answer::{Answer, is_error};
use crate::client_memory::ClientReservation;
use crate::connected::Connected;
use crate::events::Events;
use crate::exec::{Outcome, Reply, takes_long};
use crate::held::HeldAnswers;
use crate::inbound::{Inbound, Room};
use crate::login::Proof;
use crate::outbound::{Outbound, Taken};
use crate::responder::Responder;
use crate::service::Service;
use crate::session::{Session, Stage};
use crate::turn::Turn;

/// Why a connection ended by itself.
#[derive(Debug)]
pub enum Ended {
    /// The client closed it.
    ByClient,
    /// The node stops.
    ByNode,
    /// The node cannot keep its promises: what it still had to say may be wrong.
    ByFailStop,
    /// The client broke the protocol and was told so.
    Protocol(String),
    /// The client speaks a version that the node does not, and was told which to use. Drivers then connect again.
    Version(String),
    /// The client did not take its events in time.
    EventsOverflow,
    /// The client began with TLS, which this port does not speak.
    Tls,
    /// The client did not log in in time.
    NoLogin,
    /// The socket failed.
    Io(io::Error),
}

/// The message for a client that sends a password unasked.
const NO_LOGINS: &str = "the authenticator is AllowAllAuthenticator: nobody looked at the password";

/// How long a client may take to log in.
const LOGIN_PATIENCE: Duration = Duration::from_secs(30);

/// A request under way, and its answer.
type Pending = std::pin::Pin<Box<dyn Future<Output = (Taken, Answer)>>>;

/// A request that another shard was asked for.
struct Sent {
    request: Taken,
    reply: Reply,
    _room: Option<Room>,
}

struct Connection<'s, S> {
    service: &'s Service,
    socket: S,
    session: Session,
    inbound: Inbound,
    outbound: Outbound,
    held: HeldAnswers,
    /// Requests that another shard has, by the number on its answer.
    sent: Slab<Sent>,
    mailbox: Rc<Mailbox>,
    letters: VecDeque<Letter>,
    pending: FuturesUnordered<Pending>,
    events: Option<mpsc::Receiver<Events>>,
    closing: Option<Ended>,
    turn: Rc<Turn>,
    kept: ClientReservation,
    client: Connected,
    /// Those that the client has proved by TLS.
    names: Option<CertificateNames>,
    /// An attempt to log in. No other frame is looked at until it is answered.
    login: Option<(Responder, Proof)>,
    /// Until when it may try.
    login_deadline: Option<Deadline>,
    /// The version of the state that its rights and level are of, and whether it was a driver's control connection then.
    followed: Option<(u64, bool)>,
    /// From when on the requests of an interactive client are shed, if there is still no room for them.
    sheds_from: Option<Deadline>,
}

/// Serves the connection of a client, which comes from that address, until it ends.
///
/// # Cancel safety
/// Dropping it closes the socket; requests under way may have been applied.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    socket: S,
    client: SocketAddr,
    encrypted: Option<Encrypted>,
    service: Rc<Service>,
    stop: CancellationToken,
) -> Ended {
    let clock = service.executor.coordinator().clock();
    let turn = Rc::new(Turn::new(Arc::clone(clock)));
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
        outbound: Outbound::new(),
        held: HeldAnswers::default(),
        sent: Slab::new(),
        mailbox: Rc::default(),
        letters: VecDeque::new(),
        pending: FuturesUnordered::new(),
        events: None,
        closing: None,
        turn: Rc::clone(&turn),
        kept: service.kept.join(),
        client: service.connected.join(client),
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
            .then(|| Deadline::after(LOGIN_PATIENCE)),
        followed: None,
        sheds_from: None,
    };
    connection
        .client
        .note(|client| client.encrypted = encrypted);
    turn.each_poll(
        service.executor.coordinator().scheduler(),
        connection.run(&stop),
    )
    .await
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<'_, S> {
    async fn run(&mut self, stop: &CancellationToken) -> Ended {
        loop {
            self.take_letters();
            self.take_answers().await;
            let leaves_frames = self.execute_frames();
            if self.login.is_some()
                && stop
                    .run_until_cancelled(Box::pin(self.log_in()))
                    .await
                    .is_none()
            {
                return Ended::ByNode;
            }
            self.session.recent.forget();
            let coordinator = self.service.executor.coordinator();
            self.held.release(
                |position| coordinator.is_durable(position),
                &mut self.outbound,
            );
            if let Err(ended) = self.write(stop).await {
                return ended;
            }
            let idle = self.requests() == 0 && self.held.is_empty();
            if idle && let Some(ended) = self.closing.take() {
                // TLS says goodbye, for which a client that takes nothing is not waited for.
                let _ = self.socket.shutdown().now_or_never();
                return ended;
            }
            let has_more =
                !self.letters.is_empty() || (leaves_frames && (!self.is_full() || self.sheds()));
            let went_on = if has_more || self.turn.is_over() {
                yield_now().await;
                self.look_around(stop).await
            } else {
                self.wait(stop).await
            };
            if let Err(ended) = went_on {
                return ended;
            }
        }
    }

    /// Executes the whole frames that have arrived, as many as the turn takes; gives whether it may leave some.
    fn execute_frames(&mut self) -> bool {
        let sampling = self.service.sampling.get();
        let is_watched = {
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
            self.follow_state();
        }
        let is_watched = is_watched || self.sheds_from.is_some();
        while self.closing.is_none() {
            if self.is_full() && self.waits_for_room() || !self.turn.takes_frames() {
                return true;
            }
            match self.inbound.next() {
                Ok(Some((frame, room))) => {
                    self.turn.count_frame();
                    self.handle(&frame, room, is_watched);
                }
                Ok(None) => return false,
                Err(error) => self.refuse(&error),
            }
        }
        false
    }

    /// Answers a frame that is no request.
    fn refuse(&mut self, error: &FrameError) {
        self.service.counters.requests.add(1);
        let out = &mut self.outbound.bytes;
        let start = out.len();
        Encoder::reject(out, error);
        self.count_answer(self.outbound.bytes.get(start..));
        if !error.ends_connection {
            tracing::info!(%error, "a client's request is refused");
            return;
        }
        let why = error.to_string();
        self.closing = Some(if error.version.is_none() {
            Ended::Version(why)
        } else {
            Ended::Protocol(why)
        });
    }

    /// Answers a damaged segment and ends the connection. Its requests are unknown, so the answer has stream 0, as in Cassandra.
    fn refuse_segment(&mut self, error: &ProtocolError) {
        self.service.counters.requests.add(1);
        let out = &mut self.outbound.bytes;
        let start = out.len();
        let body = ErrorBody::new(ErrorKind::ProtocolError, error.to_string());
        self.session.encoder.error(out, 0, &body);
        self.count_answer(self.outbound.bytes.get(start..));
        self.closing = Some(Ended::Protocol(error.to_string()));
    }

    /// How many requests are under way.
    fn requests(&self) -> usize {
        self.sent.len() + self.pending.len()
    }

    /// Answers what other shards have done, as much as the turn takes.
    fn take_letters(&mut self) {
        self.mailbox.empty(&mut self.letters);
        while !self.turn.is_over()
            && let Some(Letter { tag, answer }) = self.letters.pop_front()
        {
            let Sent {
                request,
                reply,
                _room: room,
            } = self.sent.remove(tag);
            let responder = reply.responder();
            let out = &mut self.outbound.bytes;
            let start = out.len();
            let outcome = self.service.executor.answered(reply, answer, out);
            self.settle(request, responder, start, outcome, room);
        }
    }

    /// Lets the requests under way go on, and takes the answers of those that are done, for their part of the turn.
    async fn take_answers(&mut self) {
        let turn = Rc::clone(&self.turn);
        let frames_wait = !self.inbound.is_empty();
        let is_over = || {
            if frames_wait {
                turn.is_half_over()
            } else {
                turn.is_over()
            }
        };
        while !self.pending.is_empty() && !self.holds_much() && !is_over() {
            // The set lets a few of them take a step, in the order in which they became ready to.
            let steps = turn.steps();
            let next = poll_fn(|context| Poll::Ready(self.pending.poll_next_unpin(context))).await;
            match next {
                Poll::Ready(Some((request, answer))) => self.take_answer(request, answer),
                Poll::Ready(None) | Poll::Pending if turn.steps() == steps => return,
                Poll::Ready(None) | Poll::Pending => {}
            }
        }
    }

    fn take_answer(&mut self, request: Taken, answer: Answer) {
        if let Some(keyspace) = self.session.used_by_retry.take() {
            self.session.keyspace = Some(keyspace);
        }
        self.count_answer(Some(&answer.bytes));
        let coordinator = self.service.executor.coordinator();
        if coordinator.is_durable(answer.hold.until) {
            self.outbound.append(answer.bytes);
            self.outbound.count(request, answer.room);
        } else {
            self.held.push_answer(request, answer);
        }
    }

    fn is_full(&self) -> bool {
        !self
            .kept
            .takes_requests(self.requests(), self.answer_bytes())
    }

    /// Whether answers wait for the log or the client in such numbers that no more are taken.
    fn holds_much(&self) -> bool {
        !self.kept.takes_answers(self.answer_bytes())
    }

    fn answer_bytes(&self) -> usize {
        self.held.byte_count() + self.outbound.bytes.len()
    }

    fn handle(&mut self, frame: &Frame, mut room: Option<Room>, is_watched: bool) {
        self.service.counters.requests.add(1);
        let responder = self.session.responder(frame);
        let taken = Taken {
            stream: frame.stream,
            at: self.turn.start(),
        };
        let start = self.outbound.bytes.len();
        let outcome = if is_watched || frame.wants_tracing() {
            self.execute_watched(frame, responder, &mut room)
        } else {
            self.execute(frame, responder, &mut room)
        };
        self.settle(taken, responder, start, outcome, room);
    }

    #[inline]
    fn execute(
        &mut self,
        frame: &Frame,
        responder: Responder,
        room: &mut Option<Room>,
    ) -> Result<Outcome, ErrorBody> {
        match room.take_if(|_| takes_long(frame)) {
            Some(room) => {
                let executor = &self.service.executor;
                Ok(executor.large(&self.session, responder, frame, room))
            }
            None => match &Request::decode(frame) {
                Ok(request) => self.dispatch(responder, request).or_else(|error| {
                    let executor = &self.service.executor;
                    executor.retry_if_behind(&self.session, responder, frame, error)
                }),
                Err(error) => Err(ErrorBody::from(error)),
            },
        }
    }

    /// Does what the outcome of a request asks for; what was answered begins at `start` of the output.
    fn settle(
        &mut self,
        taken: Taken,
        responder: Responder,
        start: usize,
        outcome: Result<Outcome, ErrorBody>,
        room: Option<Room>,
    ) {
        let outcome = outcome.unwrap_or_else(|error| {
            self.service.executor.clients.counters.count(&error);
            responder.error(&error, &mut self.outbound.bytes);
            Outcome::READY
        });
        match outcome {
            Outcome::Answered(hold) => {
                let (_, answer) = self.outbound.bytes.split_at(start);
                self.count_answer(Some(answer));
                let coordinator = self.service.executor.coordinator();
                if coordinator.is_durable(hold.until) {
                    self.outbound.count(taken, None);
                } else {
                    self.held.push(taken, hold, answer);
                    self.outbound.bytes.truncate(start);
                }
            }
            Outcome::Sent(ticket, reply) => {
                let tag = self.sent.insert(Sent {
                    request: taken,
                    reply,
                    _room: room,
                });
                let coordinator = self.service.executor.coordinator();
                coordinator.deliver(ticket, Rc::clone(&self.mailbox), tag);
            }
            Outcome::Later(request) => {
                let answer = Rc::clone(&self.turn).counted(request);
                self.pending.push(Box::pin(async move {
                    let _room = room;
                    (taken, answer.await)
                }));
            }
        }
    }

    fn count_answer(&self, frame: Option<&[u8]>) {
        let counters = &self.service.counters;
        counters.answered.add(1);
        if frame.is_some_and(is_error) {
            counters.errors.add(1);
        }
    }

    fn dispatch(
        &mut self,
        responder: Responder,
        request: &Request<'_>,
    ) -> Result<Outcome, ErrorBody> {
        let Responder {
            encoder, stream, ..
        } = responder;
        let (session, out) = (&mut self.session, &mut self.outbound.bytes);
        let executor = &self.service.executor;

        match request {
            Request::Execute(execute) => {
                return executor.execute(session, responder, execute, out);
            }
            Request::Query(query) => {
                return executor.query(session, responder, query, out);
            }
            Request::Batch(batch) => {
                return executor.batch(session, responder, batch, out);
            }
            Request::Prepare(prepare) => {
                return executor.prepare(session, responder, *prepare, out);
            }
            Request::Register(types) => {
                session.events = session.events.union(*types);
                self.events = Some(self.service.events.listen(session.events));
                encoder.ready(out, stream);
            }
            Request::Options => encoder.supported(out, stream, &self.service.supported),
            Request::AuthResponse(_) if session.caller.user.is_none() => {
                encoder.auth_success(out, responder.head(&[NO_LOGINS.to_owned()]), None)
            }
            other => return Err(unexpected(other, "a request")),
        }
        Ok(Outcome::READY)
    }

    async fn write(&mut self, stop: &CancellationToken) -> Result<(), Ended> {
        self.kept.note(self.requests(), self.answer_bytes());
        self.count_unanswered();
        if self.outbound.bytes.is_empty() {
            return Ok(());
        }
        if self.service.fail_stop.is_ended() {
            return Err(Ended::ByFailStop);
        }
        let written = tokio::select! {
            biased;
            // A stopping node still answers what it has done, but waits for no slow client.
            written = self.outbound.write(&mut self.socket) => written,
            () = stop.cancelled() => return Err(Ended::ByNode),
        };
        let latencies = &self.service.counters.latencies;
        self.outbound.clear(self.turn.now(), latencies);
        // The answer to STARTUP is the last one outside of a segment.
        self.outbound.segments = self.session.segments;
        self.kept.note(self.requests(), self.answer_bytes());
        written.map_err(Ended::Io)
    }

    /// Takes one of the things that are there already; none of them can be kept out by a client that never pauses.
    async fn look_around(&mut self, stop: &CancellationToken) -> Result<(), Ended> {
        let mut wait = pin!(self.wait(stop));
        poll_fn(|context| match wait.as_mut().poll(context) {
            Poll::Pending => Poll::Ready(Ok(())),
            ready @ Poll::Ready(_) => ready,
        })
        .await
    }

    /// Waits until there is something to do.
    async fn wait(&mut self, stop: &CancellationToken) -> Result<(), Ended> {
        let coordinator = self.service.executor.coordinator();
        let first = self.held.first();
        let can_read = self.closing.is_none()
            && (!self.is_full() || self.sheds())
            && self.inbound.wants_more();
        let holds_much = self.holds_much();
        let alarm = self
            .login_deadline
            .or(self.sheds_from.filter(|_| !holds_much && !self.sheds()));
        tokio::select! {
            biased;
            () = stop.cancelled(), if self.closing.is_none() => {
                // What runs is answered; nothing more is read.
                self.closing = Some(Ended::ByNode);
            }
            events = next_events(&mut self.events) => match events {
                Some(events) => {
                    let types = self.session.events;
                    for event in events.iter().filter(|event| types.contains(event.event_type())) {
                        self.session.encoder.event(&mut self.outbound.bytes, event);
                    }
                }
                None => return Err(Ended::EventsOverflow),
            },
            durable = async { coordinator.durable_at(first.unwrap_or_default()).await }, if first.is_some() => {
                if let Err(error) = durable {
                    let out = &mut self.outbound.bytes;
                    self.held.give_up(&error.to_string(), self.session.encoder, out);
                }
            }
            read = self.inbound.read(&mut self.socket), if can_read => match read {
                Ok(true) => {}
                Ok(false) => return Err(Ended::ByClient),
                // Few clients end TLS before they close their socket.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Err(Ended::ByClient),
                Err(error) => self.refuse_segment(&error.downcast().map_err(Ended::Io)?),
            },
            () = ring(alarm), if alarm.is_some() => {}
            () = self.mailbox.has_mail(), if !self.sent.is_empty() => {}
            // Last: they have their part of every turn.
            Some((request, answer)) = self.pending.next(), if !self.pending.is_empty() && !holds_much => {
                self.take_answer(request, answer);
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

async fn ring(alarm: Option<Deadline>) {
    if let Some(alarm) = alarm {
        tokio::time::sleep_until(alarm.instant()).await;
    }
}

fn unexpected(request: &Request<'_>, expecting: &str) -> ErrorBody {
    ErrorBody::new(
        ErrorKind::ProtocolError,
        format!(
            "Unexpected message {}, expecting {expecting}",
            request.opcode()
        ),
    )
}
