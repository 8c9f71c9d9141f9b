//! The state of a connection, and the steps that the handshake, the fast path and the slow path share.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::{
    Encoder, ErrorBody, ErrorKind, Events, Frame, FrameError, ProtocolError, Request,
};
use futures_util::stream::FuturesUnordered;
use node_coordinator::{Mailbox, ShardResponse};
use node_env::{Deadline, Stopwatch};
use node_tls::CertificateNames;
use slab::Slab;
use tokio::sync::mpsc;

use super::signal::Signal;
use crate::arrivals::QueueClock;
use crate::client_memory::ClientReservation;
use crate::client_registry::ClientRegistration;
use crate::exec::{InFlight, Outcome, Reply, needs_offload};
use crate::inbound::Inbound;
use crate::login::Credentials;
use crate::look_ahead::LookAhead;
use crate::outbound::{Outbound, RequestMeta};
use crate::progress::Progress;
use crate::request_memory::MemoryPermit;
use crate::responder::Responder;
use crate::response::{Response, SyncWait, error_code, error_message};
use crate::service::Service;
use crate::session::Session;
use crate::shedding::Backlog;
use crate::stats::{ErrorClass, Profile};
use crate::time_slice::TimeSlice;
use crate::unsynced::UnsyncedResponses;

/// Why a connection was closed.
#[derive(Debug)]
pub enum CloseReason {
    /// The client closed it.
    ByClient,
    /// The node stops.
    ByNode,
    /// The node cannot keep its promises: what it still had to say may be wrong.
    ByFailStop,
    /// The client broke the protocol and was told so.
    Protocol(ProtocolError),
    /// The client speaks a version that the node does not, and was told which to use. Drivers then connect again.
    Version(ProtocolError),
    /// The client did not take its events in time.
    EventsOverflow,
    /// The client left so many bytes of responses unread while the node needed the memory.
    Stalled(usize),
    /// The client began with TLS, which this port does not speak.
    Tls,
    /// The client did not log in in time.
    NoLogin,
    /// The identity provider no longer gives the user any role.
    LoginRevoked,
    /// The role that logged in was dropped, and another has its name.
    RoleRecreated,
    /// The socket failed.
    Io(io::Error),
}

/// The message for a client that sends a password unasked.
const NO_AUTHENTICATOR: &str =
    "the authenticator is AllowAllAuthenticator: the password was not checked";

/// A request in flight, and its response.
pub(super) type Pending = std::pin::Pin<Box<dyn Future<Output = (RequestMeta, Response)>>>;

/// The response of [`Outcome::Later`].
type Responding = std::pin::Pin<Box<dyn Future<Output = Response>>>;

/// A request that was sent to another shard.
pub(super) struct ShardRequest {
    pub(super) request: RequestMeta,
    pub(super) reply: Reply,
    pub(super) _permit: Option<MemoryPermit>,
}

/// A request that waits for other nodes.
pub(super) struct ReplicatedRequest {
    pub(super) request: RequestMeta,
    pub(super) in_flight: InFlight,
    pub(super) permit: Option<MemoryPermit>,
}

/// A socket that has not taken all of the output.
#[derive(Clone, Copy)]
pub(super) struct Blocked {
    pub(super) progress: Progress,
    /// The same in the larger steps by which an oversized response keeps its slot.
    pub(super) large_progress: Progress,
    /// The client is given up if it takes nothing until then.
    pub(super) deadline: Deadline,
    /// For how long its responses have kept their read memory, if they do.
    pub(super) keeps_read_memory: Option<Stopwatch>,
}

pub(super) struct Connection<'s, S> {
    pub(super) service: &'s Service,
    pub(super) socket: S,
    pub(super) session: Session,
    pub(super) inbound: Inbound,
    pub(super) look_ahead: LookAhead,
    pub(super) outbound: Outbound,
    pub(super) unsynced: UnsyncedResponses,
    /// Requests that another shard has, by the number on its response.
    pub(super) sent: Slab<ShardRequest>,
    /// Requests that wait for other nodes, by the tag of their completion.
    pub(super) replicated: Slab<ReplicatedRequest>,
    pub(super) mailbox: Rc<Mailbox>,
    pub(super) shard_responses: VecDeque<ShardResponse>,
    pub(super) pending: FuturesUnordered<Pending>,
    /// Raised when one of `pending` may go on.
    pub(super) runnable: Signal,
    /// Raised when a blocked socket takes more.
    pub(super) writable: Signal,
    pub(super) blocked: Option<Blocked>,
    pub(super) queue_clock: QueueClock,
    /// The record of its late requests; `None` if its requests wait as long as it takes.
    pub(super) backlog: Option<Arc<Backlog>>,
    pub(super) events: Option<mpsc::Receiver<Events>>,
    pub(super) closing: Option<CloseReason>,
    pub(super) slice: Rc<TimeSlice>,
    pub(super) client_memory: ClientReservation,
    pub(super) client: ClientRegistration,
    /// Those that the client has proved by TLS.
    pub(super) names: Option<CertificateNames>,
    /// An attempt to log in. No other frame is looked at until it is answered.
    pub(super) login: Option<(Responder, Credentials)>,
    /// Until when it may try.
    pub(super) login_deadline: Option<Deadline>,
    /// The version of the state that its rights and level are of, and whether it was a driver's control connection then.
    pub(super) permissions_version: Option<(u64, u64, bool)>,
    /// From when on the requests of an interactive client are shed, if there is still no memory for them.
    pub(super) shed_after: Option<Deadline>,
}

impl<S> Connection<'_, S> {
    /// How many requests are in flight.
    pub(super) fn requests(&self) -> usize {
        self.sent.len() + self.replicated.len() + self.pending.len()
    }

    pub(super) fn is_full(&self) -> bool {
        !self
            .client_memory
            .accepts_requests(self.requests(), self.response_bytes())
    }

    /// Whether responses wait for the log or the client in such numbers that no further request begins.
    pub(super) fn is_output_full(&self) -> bool {
        !self.client_memory.accepts_responses(self.response_bytes())
    }

    pub(super) fn response_bytes(&self) -> usize {
        self.unsynced.byte_count() + self.outbound.byte_count()
    }

    /// Notes whether the client holds up its own requests, by leaving the output full.
    pub(super) fn set_held_up(&mut self, is_held_up: bool) {
        if is_held_up != self.queue_clock.is_paused() {
            self.queue_clock.set_paused(is_held_up, self.slice.start());
            let memory = self.service.executor.coordinator().read_memory();
            memory.set_blocked(self.slice.flow.id(), is_held_up);
        }
    }

    #[inline]
    pub(super) fn execute(
        &mut self,
        frame: &Frame,
        responder: Responder,
        permit: &mut Option<MemoryPermit>,
    ) -> Result<Outcome, ErrorBody> {
        match permit.take_if(|_| needs_offload(frame)) {
            Some(permit) => {
                let executor = &self.service.executor;
                match executor.large(&self.session, responder, frame, permit) {
                    Outcome::Later(request) => Ok(Outcome::Later(self.without_flow(request))),
                    outcome @ (Outcome::Ready(_) | Outcome::Sent(..) | Outcome::InFlight(_)) => {
                        Ok(outcome)
                    }
                }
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

    /// A large request holds memory that others wait for, so its reads go on while its client takes no responses.
    #[cold]
    fn without_flow(&self, request: Responding) -> Responding {
        let coordinator = Rc::clone(self.service.executor.coordinator());
        Box::pin(async move { coordinator.read_memory().without_flow(request).await })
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
                encoder.auth_success(out, responder.head(&[NO_AUTHENTICATOR.to_owned()]), None)
            }
            other => return Err(unexpected(other, "a request")),
        }
        Ok(Outcome::READY)
    }

    /// Does what the outcome of a request asks for; what was answered begins at `start` of the output.
    pub(super) fn handle_outcome(
        &mut self,
        at: Duration,
        responder: Responder,
        start: usize,
        outcome: Result<Outcome, ErrorBody>,
        permit: Option<MemoryPermit>,
    ) {
        let mut meta = RequestMeta {
            stream: responder.stream,
            at,
            profile: self.service.executor.recorder.current.take(),
        };
        // An outcome is large, so it is taken apart where it lies.
        match outcome {
            Ok(Outcome::Ready(sync)) => self.queue_response(meta, start, sync),
            Err(error) => {
                self.slice.count_error();
                self.service.executor.clients.counters.count(&error);
                responder.error(&error, &mut self.outbound.bytes);
                self.queue_response(meta, start, SyncWait::NONE);
            }
            Ok(Outcome::Sent(ticket, reply)) => {
                let tag = self.sent.insert(ShardRequest {
                    request: meta,
                    reply,
                    _permit: permit,
                });
                let coordinator = self.service.executor.coordinator();
                coordinator.deliver(ticket, Rc::clone(&self.mailbox), tag);
            }
            Ok(Outcome::InFlight(in_flight)) => {
                let entry = self.replicated.vacant_entry();
                in_flight.deliver(&self.mailbox, entry.key());
                entry.insert(ReplicatedRequest {
                    request: meta,
                    in_flight,
                    permit,
                });
            }
            Ok(Outcome::Later(mut request)) => {
                if permit.is_some() {
                    request = self.without_flow(request);
                }
                let slice = Rc::clone(&self.slice);
                self.pending.push(Box::pin(poll_fn(move |context| {
                    let _held = &permit;
                    let polled = slice.step(&mut meta.profile, context, |context| {
                        request.as_mut().poll(context)
                    });
                    polled.map(|response| (meta, response))
                })));
                self.runnable.raise();
            }
        }
    }

    /// Lets the response that begins at `start` of the output leave, now or once the log is durable.
    #[inline(always)]
    fn queue_response(&mut self, mut meta: RequestMeta, start: usize, sync: SyncWait) {
        let (_, response) = self.outbound.bytes.split_at(start);
        self.finish_profile(&mut meta.profile, response);
        let coordinator = self.service.executor.coordinator();
        if coordinator.is_durable(sync.until) {
            self.outbound.count(meta, None);
        } else {
            self.unsynced.push(meta, sync, response);
            self.outbound.bytes.truncate(start);
        }
    }

    /// Counts the response to a request, and keeps it for operators if it is an error.
    #[inline]
    pub(super) fn finish_profile(&self, profile: &mut Profile, response: &[u8]) {
        profile.error = self.count_response(Some(response));
        if profile.error.is_some() {
            let role = self.session.caller.login().map(|login| &login.role);
            let recorder = &self.service.executor.recorder;
            recorder.failed(profile, error_message(response), self.session.client, role);
        }
    }

    fn count_response(&self, frame: Option<&[u8]>) -> Option<ErrorClass> {
        let counters = &self.service.counters;
        counters.completed.add(1);
        let code = error_code(frame?)?;
        counters.errors.add(1);
        Some(code.into())
    }

    /// Answers a frame that is no request.
    pub(super) fn reject(&mut self, error: &FrameError) {
        self.client.requests.add(1);
        self.service.counters.requests.add(1);
        let out = &mut self.outbound.bytes;
        let start = out.len();
        Encoder::reject(out, error);
        self.count_response(self.outbound.bytes.get(start..));
        if !error.ends_connection {
            tracing::info!(%error, "rejected an invalid client frame");
            return;
        }
        let why = error.error.clone();
        self.closing = Some(if error.version.is_none() {
            CloseReason::Version(why)
        } else {
            CloseReason::Protocol(why)
        });
    }

    /// Answers a damaged segment and ends the connection. Its requests are unknown, so the response has stream 0, as in Cassandra.
    pub(super) fn reject_segment(&mut self, error: &ProtocolError) {
        self.client.requests.add(1);
        self.service.counters.requests.add(1);
        let out = &mut self.outbound.bytes;
        let start = out.len();
        let body = ErrorBody::new(ErrorKind::ProtocolError, error.to_string());
        self.session.encoder.error(out, 0, &body);
        self.count_response(self.outbound.bytes.get(start..));
        self.closing = Some(CloseReason::Protocol(error.clone()));
    }
}

impl<S> Drop for Connection<'_, S> {
    fn drop(&mut self) {
        // Its reads go first, or they would be granted memory now.
        self.pending.clear();
        self.set_held_up(false);
    }
}

pub(super) fn unexpected(request: &Request<'_>, expecting: &str) -> ErrorBody {
    ErrorBody::new(
        ErrorKind::ProtocolError,
        format!(
            "Unexpected message {}, expecting {expecting}",
            request.opcode()
        ),
    )
}
