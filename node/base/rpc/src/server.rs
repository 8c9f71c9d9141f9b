//! The server side of a connection, without I/O: decodes requests, encodes responses, enforces deadlines.
//!
//! # Invariants
//! * Every request is answered once, and by its deadline: if not with what it asked for, then with the reason.
//! * The requests of a message have one deadline, and otherwise nothing to do with each other.
//! * A peer that exceeds its flow control window is disconnected.

use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use hashbrown::HashMap;
use smallvec::SmallVec;

use crate::client::{CALL_OVERHEAD, TIMEOUT_MAX};
use crate::connection_error::ConnectionError;
use crate::error::RemoteError;
use crate::frame::{self, FrameKind, Front, HEADER, Header};
use crate::message::{self, RESPONSE_PREFIX};
use crate::packer::Packer;
use crate::timer_queue::{Tick, TimerQueue};
use crate::verb::{self, Verb};

/// A peer that has said nothing for so long has gone: it would have sent a ping.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// Requests of one peer on one connection.
pub(crate) struct ServerState {
    /// By the numbers of the peer.
    in_flight: HashMap<u32, InFlightCall>,
    /// The number of calls that the connection has admitted.
    calls: u64,
    /// The requests of the last message that have not been taken yet.
    waiting: Option<WaitingRequests>,
    /// The rejected frame whose bytes are being dropped as they arrive.
    skipped: Option<SkippedFrame>,
    /// The responses to requests of shared messages wait here to share one in turn.
    responses: Vec<u8>,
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

/// Each request's share of the window, which is 0 once it has its response.
type Costs = SmallVec<usize, 1>;

struct InFlightCall {
    sequence: u64,
    costs: Costs,
    unanswered: usize,
    due: Tick,
}

struct WaitingRequests {
    verb: &'static Verb,
    timeout: Duration,
    next: RequestId,
    message: Bytes,
}

struct SkippedFrame {
    header: Header,
    bytes_left: usize,
}

/// A request that wants a response.
///
/// The peer uses the number of a call again once it is answered, be it by its deadline. Work that goes on after that must not
/// answer the next call, so each call has a number of this side, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestId {
    sequence: u64,
    /// The request's position in its message.
    index: u16,
    call: u32,
}

impl RequestId {
    /// Returns whether the request is the first of its message. The others follow it without a gap.
    pub(crate) fn is_first_of_message(self) -> bool {
        self.index == 0
    }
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
            calls: 0,
            waiting: None,
            skipped: None,
            responses: Vec::new(),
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
        if self.skipped.is_some() {
            self.skip_input(input);
        }
        while self.waiting.is_none()
            && let Some(frame) = frame::take(input, self.window)?
        {
            let Header {
                kind,
                detail,
                call,
                timeout,
            } = frame.header;
            let timeout = Duration::from_millis(timeout.into()).min(TIMEOUT_MAX);
            match kind {
                FrameKind::Request => {
                    let costs = SmallVec::from([frame.body.len() + CALL_OVERHEAD]);
                    let request_id = self.admit(call, costs, now + timeout)?;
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
                FrameKind::Requests => {
                    let mut costs = Costs::with_capacity(message::REQUESTS_MAX);
                    message::check_requests(&frame.body, |bytes| {
                        costs.push(bytes + CALL_OVERHEAD)
                    })?;
                    let next = self.admit(call, costs, now + timeout)?;
                    let Some(verb) = verb::by_number(detail) else {
                        self.fail_call(call, &RemoteError::UnknownVerb);
                        continue;
                    };
                    self.waiting = Some(WaitingRequests {
                        verb,
                        timeout,
                        next,
                        message: frame.body,
                    });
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
                        return Ok(Some(ServerEvent::Cancelled(RequestId {
                            sequence: in_flight.sequence,
                            index: 0,
                            call,
                        })));
                    }
                }
                FrameKind::Ping => frame::write(&mut self.out, Header::bare(FrameKind::Ping), &[]),
                FrameKind::Hello
                | FrameKind::Reject
                | FrameKind::Response
                | FrameKind::Responses
                | FrameKind::Error => {
                    return Err(ConnectionError::Unexpected(kind));
                }
            }
        }
        self.take_waiting()
    }

    /// Rejects the incomplete request or one-way message at the start of `input` for lack of memory.
    pub(crate) fn reject_frame(&mut self, front: &Front, input: &mut BytesMut) {
        self.skipped = Some(SkippedFrame {
            header: front.header,
            bytes_left: HEADER + front.length,
        });
        self.skip_input(input);
    }

    /// Drops what has arrived of a rejected frame. The failure follows its last byte, because the
    /// peer's window also bounds what it has yet to send.
    #[cold]
    fn skip_input(&mut self, input: &mut BytesMut) {
        if let Some(skipped) = &mut self.skipped {
            let bytes = skipped.bytes_left.min(input.len());
            input.advance(bytes);
            skipped.bytes_left -= bytes;
        }
        if let Some(skipped) = self.skipped.take_if(|skipped| skipped.bytes_left == 0)
            && skipped.header.kind == FrameKind::Request
        {
            let error = RemoteError::Overloaded;
            let (detail, reason) = error.to_parts();
            let header = Header {
                detail,
                call: skipped.header.call,
                ..Header::bare(FrameKind::Error)
            };
            self.packer.pack(&mut self.out, header, &reason);
        }
    }

    /// Takes the next request of the last message, if it has one left.
    fn take_waiting(&mut self) -> Result<Option<ServerEvent>, ConnectionError> {
        let Some(waiting) = &mut self.waiting else {
            return Ok(None);
        };
        let request = ServerEvent::Request {
            verb: waiting.verb,
            body: message::take_request(&mut waiting.message)?,
            timeout: waiting.timeout,
            request_id: Some(waiting.next),
        };
        waiting.next.index += 1;
        if waiting.message.is_empty() {
            self.waiting = None;
        }
        Ok(Some(request))
    }

    /// Whether the peer takes its responses; they would pile up otherwise.
    pub(crate) fn can_accept(&self) -> bool {
        self.out.len() < self.window
    }

    /// Admits the requests of a message, and returns the ID of the first.
    fn admit(
        &mut self,
        call: u32,
        costs: Costs,
        until: Duration,
    ) -> Result<RequestId, ConnectionError> {
        let cost: usize = costs.iter().sum();
        if self.in_flight_bytes + cost > self.window {
            return Err(ConnectionError::WindowExceeded);
        }
        self.calls += 1;
        let (sequence, due) = (self.calls, Tick::after(until));
        if self.in_flight.is_empty() {
            self.due.drop_before(due);
        }
        let in_flight = InFlightCall {
            sequence,
            unanswered: costs.len(),
            costs,
            due,
        };
        if self.in_flight.insert(call, in_flight).is_some() {
            return Err(ConnectionError::BadCallId(call));
        }
        self.in_flight_bytes += cost;
        self.due.add(due, call);
        Ok(RequestId {
            sequence,
            index: 0,
            call,
        })
    }

    /// Answers a request, if it has no response yet.
    pub(crate) fn respond(&mut self, request_id: RequestId, response: Result<&[u8], &RemoteError>) {
        let RequestId {
            sequence,
            index,
            call,
        } = request_id;
        let in_flight = self.in_flight.get_mut(&call);
        let Some(in_flight) = in_flight.filter(|in_flight| in_flight.sequence == sequence) else {
            return;
        };
        let cost = in_flight.costs.get_mut(usize::from(index));
        let Some(cost) = cost.map(std::mem::take).filter(|cost| *cost > 0) else {
            return;
        };
        // A peer that has sent a shared message can also read one.
        let is_shared = in_flight.costs.len() > 1;
        in_flight.unanswered -= 1;
        if in_flight.unanswered == 0 {
            self.in_flight.remove(&call);
        }
        self.in_flight_bytes -= cost;
        if is_shared
            && let Ok(body) = response
            && RESPONSE_PREFIX + body.len() <= message::BODY_MAX.min(self.response_max)
        {
            let bytes = self.responses.len() + RESPONSE_PREFIX + body.len();
            if bytes > message::BYTES_MAX.min(self.response_max) {
                self.close_responses();
            }
            return message::put_response(&mut self.responses, call, index, body);
        }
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
            kind,
            detail,
            call,
            timeout: index.into(),
        };
        self.packer.pack(&mut self.out, header, body);
    }

    /// Writes the responses that share a message to the output buffer.
    pub(crate) fn close_responses(&mut self) {
        if !self.responses.is_empty() {
            let header = Header::bare(FrameKind::Responses);
            self.packer.pack(&mut self.out, header, &self.responses);
            self.responses.clear();
        }
    }

    /// Fails the requests of a call that have no response yet, and returns them.
    fn fail_call(&mut self, call: u32, error: &RemoteError) -> Vec<RequestId> {
        // The requests that have not been taken are never executed.
        self.waiting.take_if(|waiting| waiting.next.call == call);
        let Some(in_flight) = self.in_flight.get(&call) else {
            return Vec::new();
        };
        let failed: Vec<_> = (0..)
            .zip(&in_flight.costs)
            .filter(|(_, cost)| **cost > 0)
            .map(|(index, _)| RequestId {
                sequence: in_flight.sequence,
                index,
                call,
            })
            .collect();
        for request_id in &failed {
            self.respond(*request_id, Err(error));
        }
        failed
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
                let in_flight = self.in_flight.get(&call);
                if in_flight.is_some_and(|in_flight| in_flight.due == tick) {
                    expired.extend(self.fail_call(call, &RemoteError::Timeout));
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
