//! The server side of a connection, without I/O: decodes requests, encodes responses, enforces deadlines.
//!
//! # Invariants
//! * Every request is answered once, and by its deadline: if not with what it asked for, then with the reason.
//! * A peer that exceeds its flow control window is disconnected.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use hashbrown::HashMap;

use crate::client::{CALL_OVERHEAD, TIMEOUT_MAX};
use crate::connection_error::ConnectionError;
use crate::error::RemoteError;
use crate::frame::{self, FrameKind, Header};
use crate::packer::Packer;
use crate::timer_queue::{Tick, TimerQueue};
use crate::verb::{self, Verb};

/// A peer that has said nothing for so long has gone: it would have sent a ping.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// Requests of one peer on one connection.
pub(crate) struct ServerState {
    /// By the numbers of the peer.
    in_flight: HashMap<u32, InFlightRequest>,
    /// How many requests there were.
    requests: u64,
    due: TimerQueue,
    /// Bytes that the requests without a response take, and how many they may.
    in_flight_bytes: usize,
    window: usize,
    /// The longest response that the peer takes.
    response_max: usize,
    /// The bytes waiting to be sent.
    pub(crate) out: BytesMut,
    pub(crate) packer: Packer,
    /// When something last came.
    last_received: Duration,
}

struct InFlightRequest {
    request_id: RequestId,
    cost: usize,
    due: Tick,
}

/// A request that wants a response.
///
/// The peer uses the number of a call again once it is answered, be it by its deadline. Work that goes on after that must not
/// answer the next call, so each request has a number of this side, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestId {
    request: u64,
    call: u32,
}

/// Something that has come from a peer.
#[derive(Debug)]
pub(crate) enum ServerEvent {
    Request {
        verb: &'static Verb,
        body: Bytes,
        timeout: Duration,
        /// `None` if it wants no response.
        request_id: Option<RequestId>,
    },
    /// The peer does not wait for the response any more, which it gets all the same.
    Cancelled(RequestId),
}

impl ServerState {
    /// Of a connection that begins `now`, to a peer with this flow control window and this limit for a response.
    pub(crate) fn new(window: usize, response_max: usize, now: Duration) -> Self {
        Self {
            in_flight: HashMap::new(),
            requests: 0,
            due: TimerQueue::default(),
            in_flight_bytes: 0,
            window,
            response_max,
            out: BytesMut::new(),
            packer: Packer::default(),
            last_received: now,
        }
    }

    /// Takes the next request from what has arrived.
    ///
    /// # Errors
    /// The connection cannot go on.
    pub(crate) fn take_request(
        &mut self,
        input: &mut BytesMut,
        now: Duration,
    ) -> Result<Option<ServerEvent>, ConnectionError> {
        self.last_received = now;
        while let Some(frame) = frame::take(input, self.window)? {
            let Header {
                kind,
                detail,
                call,
                timeout,
            } = frame.header;
            match kind {
                FrameKind::Request => {
                    let timeout = Duration::from_millis(timeout.into()).min(TIMEOUT_MAX);
                    let request_id = self.admit(call, frame.body.len(), now + timeout)?;
                    let Some(verb) = verb::by_number(detail) else {
                        // A newer peer; it goes on with what both know.
                        self.respond(request_id, Err(&RemoteError::UnknownVerb));
                        continue;
                    };
                    return Ok(Some(ServerEvent::Request {
                        verb,
                        body: frame.body,
                        timeout,
                        request_id: Some(request_id),
                    }));
                }
                FrameKind::OneWay => {
                    if let Some(verb) = verb::by_number(detail) {
                        return Ok(Some(ServerEvent::Request {
                            verb,
                            body: frame.body,
                            timeout: TIMEOUT_MAX,
                            request_id: None,
                        }));
                    }
                }
                FrameKind::Cancel => {
                    // The response may have crossed it on the way.
                    if let Some(in_flight) = self.in_flight.get(&call) {
                        return Ok(Some(ServerEvent::Cancelled(in_flight.request_id)));
                    }
                }
                FrameKind::Ping => frame::write(&mut self.out, Header::bare(FrameKind::Ping), &[]),
                FrameKind::Hello | FrameKind::Reject | FrameKind::Response | FrameKind::Error => {
                    return Err(ConnectionError::Unexpected(kind));
                }
            }
        }
        Ok(None)
    }

    /// Whether the peer takes its responses; they would pile up otherwise.
    pub(crate) fn can_accept(&self) -> bool {
        self.out.len() < self.window
    }

    fn admit(
        &mut self,
        call: u32,
        bytes: usize,
        until: Duration,
    ) -> Result<RequestId, ConnectionError> {
        let cost = bytes + CALL_OVERHEAD;
        if self.in_flight_bytes + cost > self.window {
            return Err(ConnectionError::WindowExceeded);
        }
        self.requests += 1;
        let (request_id, due) = (
            RequestId {
                request: self.requests,
                call,
            },
            Tick::after(until),
        );
        let previous = self.in_flight.insert(
            call,
            InFlightRequest {
                request_id,
                cost,
                due,
            },
        );
        if previous.is_some() {
            return Err(ConnectionError::BadCallId(call));
        }
        self.in_flight_bytes += cost;
        self.due.add(due, call);
        Ok(request_id)
    }

    /// Answers a request, if it has no response yet.
    pub(crate) fn respond(&mut self, request_id: RequestId, response: Result<&[u8], &RemoteError>) {
        let call = request_id.call;
        let in_flight = self.in_flight.get(&call);
        let Some(cost) = in_flight
            .filter(|in_flight| in_flight.request_id == request_id)
            .map(|in_flight| in_flight.cost)
        else {
            return;
        };
        self.in_flight.remove(&call);
        self.in_flight_bytes -= cost;
        let too_long;
        let response = match response {
            Ok(body) if body.len() > self.response_max => {
                too_long = RemoteError::too_large(body.len(), self.response_max);
                Err(&too_long)
            }
            other => other,
        };
        let reason;
        let (kind, detail, body) = match response {
            Ok(body) => (FrameKind::Response, 0, body),
            Err(error) => {
                let code;
                (code, reason) = error.to_parts();
                (FrameKind::Error, code, &*reason)
            }
        };
        let header = Header {
            detail,
            call,
            ..Header::bare(kind)
        };
        self.packer.pack(&mut self.out, header, body);
    }

    /// Fails the requests whose deadline has passed, and returns them for cancellation.
    ///
    /// # Errors
    /// The peer has gone.
    pub(crate) fn expire(&mut self, now: Duration) -> Result<Vec<RequestId>, ConnectionError> {
        if now >= self.last_received + IDLE_TIMEOUT {
            return Err(ConnectionError::Timeout);
        }
        let mut expired = Vec::new();
        while let Some((tick, calls)) = self.due.next_due(now) {
            for call in calls {
                // Another request can have the number by now.
                let in_flight = self
                    .in_flight
                    .get(&call)
                    .filter(|in_flight| in_flight.due == tick);
                if let Some(request_id) = in_flight.map(|in_flight| in_flight.request_id) {
                    self.respond(request_id, Err(&RemoteError::Timeout));
                    expired.push(request_id);
                }
            }
        }
        Ok(expired)
    }

    /// When `expire` is due next.
    pub(crate) fn next_deadline(&self) -> Duration {
        let silence = self.last_received + IDLE_TIMEOUT;
        self.due.next().map_or(silence, |due| due.min(silence))
    }
}
