//! The client side of a connection, without I/O: encodes requests, matches responses, sends keepalives.
//!
//! # Invariants
//! * A call is one message, with one request or several. Each request is answered once: by the peer, by its deadline, or by the
//!   end of the connection.
//! * The number of a call is free again when the peer has answered all of it, not when nobody waits any more: no response reaches another call.
//! * What the peer has not answered yet takes no more of its memory than it has offered.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use slab::Slab;
use smallvec::SmallVec;
use tokio::time::Instant;

use crate::connection_error::ConnectionError;
use crate::error::{CallError, RemoteError, RequestTooLarge, SendError};
use crate::frame::{self, FrameKind, Header};
use crate::message;
use crate::open_messages::{Envelope, OpenMessages};
use crate::outbound_memory::OutboundMemory;
use crate::packer::Packer;
use crate::timer_queue::{Tick, TimerQueue};
use crate::verb::{Class, Verb};

/// What a request costs the peer beyond its body.
pub(crate) const CALL_OVERHEAD: usize = 512;

/// The longest that a call can wait.
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// While something is awaited, the peer is pinged after this silence.
const PING_INTERVAL: Duration = Duration::from_millis(500);

/// While nothing is awaited, after this one, so that both ends notice when the other has gone without a word.
const IDLE_PING_INTERVAL: Duration = Duration::from_secs(30);

/// How long the response to a ping may take.
const PING_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A peer answers every call by its deadline. One that is so late does not work, though it responds to pings.
const OVERDUE_MAX: Duration = Duration::from_secs(30);

/// A message that gets a second request makes room for so many more at once.
const FIRST_GROWTH: usize = 15;

/// Calls on one connection. `W` is the waiter for a response.
pub(crate) struct ClientState<W> {
    calls: Slab<Call<W>>,
    due: TimerQueue,
    /// Bytes of the peer that calls without a response take, and how many there may be.
    in_flight_bytes: usize,
    window: usize,
    /// The longest response.
    response_max: usize,
    /// The bytes waiting to be sent.
    pub(crate) out: BytesMut,
    pub(crate) memory: OutboundMemory,
    pub(crate) packer: Packer,
    /// Whether the peer reads messages with several requests.
    pub(crate) shares_messages: bool,
    open: OpenMessages,
    /// The number of calls that were begun since the counter was last updated.
    pub(crate) unreported_calls: u64,
    /// The rest of the shared message whose responses are being taken.
    responses: Bytes,
    /// When something last came, or began to be awaited.
    quiet_since: Duration,
    /// When the unanswered ping was sent.
    ping_sent_at: Option<Duration>,
    /// Whether the [`LinkWatch`](crate::LinkWatch) is on.
    pub(crate) is_watched: bool,
    /// The unanswered ping was reported to that.
    is_silence_reported: bool,
    /// Nothing has come since a one-way message of a data connection was sent.
    has_unconfirmed: bool,
    /// So many more idle pings keep a watched connection open.
    pings_left: u32,
}

struct Call<W> {
    requests: SmallVec<SentRequest<W>, 1>,
    /// The number of requests to which the peer has not responded.
    unanswered: usize,
    due: Tick,
    /// Its deadline has passed; `due` is when the peer is given up.
    is_overdue: bool,
}

struct SentRequest<W> {
    /// The waiter is taken when it gets its result or cancels the call.
    waiter: Option<W>,
    /// The request's share of the window, which is 0 once the peer has responded.
    cost: usize,
}

/// The outcome of a call.
pub(crate) type CallResult = Result<Bytes, CallError>;

impl<W> ClientState<W> {
    /// Of a connection that begins `now`, to a peer that takes so many bytes at a time.
    pub(crate) fn new(window: usize, response_max: usize, now: Duration) -> Self {
        Self {
            calls: Slab::new(),
            due: TimerQueue::default(),
            in_flight_bytes: 0,
            window,
            response_max,
            out: BytesMut::new(),
            memory: OutboundMemory::unlimited(),
            packer: Packer::default(),
            shares_messages: false,
            open: OpenMessages::default(),
            unreported_calls: 0,
            responses: Bytes::new(),
            quiet_since: now,
            ping_sent_at: None,
            is_watched: false,
            is_silence_reported: false,
            has_unconfirmed: false,
            pings_left: unused_pings_max(Class::Control),
        }
    }

    /// Begins a call.
    ///
    /// # Errors
    /// The request is not sent, and the error says why.
    pub(crate) fn send_request(
        &mut self,
        verb: &Verb,
        body: &[u8],
        now: Duration,
        timeout: Duration,
        waiter: W,
    ) -> Result<u32, CallError> {
        let request = self.reserve(body, waiter)?;
        let timeout = timeout.min(TIMEOUT_MAX);
        let call = self.begin_call(verb, request, now, Tick::after(now + timeout));
        let header = Header {
            kind: FrameKind::Request,
            detail: verb.number,
            call,
            timeout: frame::millis(timeout),
        };
        // A Paxos round must not overtake the commit of the round before it.
        self.close_messages();
        self.packer.pack(&mut self.out, header, body);
        Ok(call)
    }

    /// Sends a request that cannot be cancelled. It shares a message with those of its verb whose
    /// deadlines fall into the same tick, so it expires when it would alone.
    ///
    /// `clock` returns the present time and the time left until `deadline`. Only the first request
    /// of a message calls it.
    ///
    /// # Errors
    /// The request is not sent, and the error says why.
    #[inline]
    pub(crate) fn send_shared(
        &mut self,
        verb: &Verb,
        body: &[u8],
        deadline: Instant,
        clock: impl FnOnce() -> (Duration, Duration),
        waiter: W,
    ) -> Result<(), CallError> {
        if !self.shares_messages || body.len() > message::BODY_MAX {
            let (now, timeout) = clock();
            return self
                .send_request(verb, body, now, timeout, waiter)
                .map(drop);
        }
        let request = self.reserve(body, waiter)?;
        if let Some(call) = self.open.try_append(verb.number, deadline, body) {
            let Some(call) = self.calls.get_mut(call as usize) else {
                unreachable!("a call has ended while its message was open")
            };
            if call.requests.len() == 1 {
                call.requests.reserve_exact(FIRST_GROWTH);
            }
            call.requests.push(request);
            call.unanswered += 1;
            return Ok(());
        }
        let (now, timeout) = clock();
        let timeout = timeout.min(TIMEOUT_MAX);
        let due = Tick::after(now + timeout);
        let envelope = Envelope {
            verb: verb.number,
            call: self.begin_call(verb, request, now, due),
            deadlines: deadline..deadline + due.time().saturating_sub(now + timeout),
            timeout,
        };
        self.open
            .open_message(envelope, body, &mut self.packer, &mut self.out);
        Ok(())
    }

    /// Writes the open messages to the output buffer.
    pub(crate) fn close_messages(&mut self) {
        self.open.write_messages(&mut self.packer, &mut self.out);
    }

    /// Takes a request's share of the window and of the node's memory.
    #[inline]
    fn reserve(&mut self, body: &[u8], waiter: W) -> Result<SentRequest<W>, CallError> {
        let cost = body.len() + CALL_OVERHEAD;
        if cost > self.window {
            return Err(CallError::TooLarge(RequestTooLarge {
                bytes: body.len(),
                max: self.window.saturating_sub(CALL_OVERHEAD),
            }));
        }
        if self.in_flight_bytes + cost > self.window {
            return Err(CallError::NotSent(SendError::Backpressure));
        }
        if !self.memory.admit_request(body.len()) {
            return Err(CallError::NotSent(SendError::OutOfMemory));
        }
        self.in_flight_bytes += cost;
        Ok(SentRequest {
            waiter: Some(waiter),
            cost,
        })
    }

    fn begin_call(&mut self, verb: &Verb, first: SentRequest<W>, now: Duration, due: Tick) -> u32 {
        if self.calls.is_empty() {
            self.quiet_since = now;
            self.due.drop_before(due);
        }
        self.pings_left = unused_pings_max(verb.class);
        self.unreported_calls += 1;
        let call = call_id(self.calls.insert(Call {
            requests: SmallVec::from([first]),
            unanswered: 1,
            due,
            is_overdue: false,
        }));
        self.due.add(due, call);
        call
    }

    /// Sends a one-way message; returns whether it fit into the window and the node's memory.
    pub(crate) fn notify(&mut self, verb: &Verb, body: &[u8]) -> bool {
        if self.out.len() + body.len() + CALL_OVERHEAD > self.window
            || !self.memory.admit_one_way(body.len())
        {
            return false;
        }
        self.pings_left = unused_pings_max(verb.class);
        self.has_unconfirmed = verb.class == Class::Data;
        let header = Header {
            detail: verb.number,
            ..Header::bare(FrameKind::OneWay)
        };
        self.close_messages();
        self.packer.pack(&mut self.out, header, body);
        true
    }

    /// Nobody waits for the response any more.
    pub(crate) fn cancel(&mut self, call: u32) {
        let cancelled = self.calls.get_mut(call as usize);
        let cancelled = cancelled.and_then(|cancelled| cancelled.requests.first_mut());
        if cancelled.is_some_and(|cancelled| cancelled.waiter.take().is_some()) {
            let header = Header {
                call,
                ..Header::bare(FrameKind::Cancel)
            };
            frame::write(&mut self.out, header, &[]);
        }
    }

    /// Takes the next response that somebody waits for from what has arrived.
    ///
    /// # Errors
    /// The connection cannot go on.
    pub(crate) fn take_response(
        &mut self,
        input: &mut BytesMut,
        now: Duration,
    ) -> Result<Option<(W, CallResult)>, ConnectionError> {
        self.quiet_since = now;
        self.ping_sent_at = None;
        (self.is_silence_reported, self.has_unconfirmed) = (false, false);
        // A peer could otherwise end a call whose message still takes requests.
        self.close_messages();
        loop {
            let (call, index, response) = if self.responses.is_empty() {
                let Some(frame) = frame::take(input, self.response_max)? else {
                    return Ok(None);
                };
                let response = match frame.header.kind {
                    FrameKind::Response => Ok(frame.body),
                    FrameKind::Error => Err(CallError::Remote(RemoteError::from_parts(
                        frame.header.detail,
                        &frame.body,
                    ))),
                    FrameKind::Responses => {
                        self.responses = frame.body;
                        continue;
                    }
                    FrameKind::Ping => continue,
                    other => return Err(ConnectionError::Unexpected(other)),
                };
                (frame.header.call, frame.header.timeout, response)
            } else {
                let response = message::take_response(&mut self.responses)?;
                (response.call, response.index.into(), Ok(response.body))
            };
            if let Some(waiter) = self.finish_request(call, index)? {
                return Ok(Some((waiter, response)));
            }
        }
    }

    /// Releases a request to which the peer has responded, and returns its waiter if it has one.
    fn finish_request(&mut self, call_id: u32, index: u32) -> Result<Option<W>, ConnectionError> {
        let Some(call) = self.calls.get_mut(call_id as usize) else {
            return Err(ConnectionError::BadCallId(call_id));
        };
        let request = call.requests.get_mut(index as usize);
        let Some(request) = request.filter(|request| request.cost > 0) else {
            return Err(ConnectionError::BadCallId(call_id));
        };
        self.in_flight_bytes -= std::mem::take(&mut request.cost);
        let waiter = request.waiter.take();
        call.unanswered -= 1;
        if call.unanswered == 0 {
            self.calls.remove(call_id as usize);
        }
        Ok(waiter)
    }

    /// Returns the waiters whose deadline has passed, and pings a silent peer.
    ///
    /// # Errors
    /// The peer is as good as gone.
    pub(crate) fn expire(&mut self, now: Duration) -> Result<Vec<W>, ConnectionError> {
        let mut expired = Vec::new();
        while let Some((tick, calls)) = self.due.next_due(now) {
            for call_id in calls {
                // Another call can have the number by now; it is due at another time, or due as well.
                let call = self.calls.get_mut(call_id as usize);
                let Some(call) = call.filter(|call| call.due == tick) else {
                    continue;
                };
                if call.is_overdue {
                    return Err(ConnectionError::Timeout);
                }
                expired.push(call_id);
                call.is_overdue = true;
                call.due = Tick::after(now + OVERDUE_MAX);
                self.due.add(call.due, call_id);
            }
        }
        match self.ping_sent_at {
            Some(since) if now >= since + PING_TIMEOUT => return Err(ConnectionError::Timeout),
            None if now >= self.quiet_since + self.ping_interval() => {
                if self.is_watched && self.is_waiting_for_nothing() {
                    let left = self.pings_left.checked_sub(1);
                    self.pings_left = left.ok_or(ConnectionError::Unused)?;
                }
                frame::write(&mut self.out, Header::bare(FrameKind::Ping), &[]);
                self.ping_sent_at = Some(now);
            }
            Some(_) | None => {}
        }
        // Taken last: after an error they must be among those that `end` gives.
        let mut waiters = Vec::new();
        for call_id in expired {
            if let Some(call) = self.calls.get_mut(call_id as usize) {
                let requests = call.requests.iter_mut();
                waiters.extend(requests.filter_map(|request| request.waiter.take()));
            }
        }
        Ok(waiters)
    }

    /// Returns `true` once for each ping of a watched connection whose response is late.
    pub(crate) fn take_silence(&mut self, now: Duration) -> bool {
        let is_late = |sent: Duration| now >= sent + PING_INTERVAL;
        let is_due = self.will_report_silence() && self.ping_sent_at.is_some_and(is_late);
        self.is_silence_reported |= is_due;
        is_due
    }

    fn will_report_silence(&self) -> bool {
        self.is_watched && !self.is_silence_reported
    }

    /// When `expire` or `take_silence` is due next.
    pub(crate) fn next_deadline(&self) -> Duration {
        let ping = match self.ping_sent_at {
            Some(since) if self.will_report_silence() => since + PING_INTERVAL,
            Some(since) => since + PING_TIMEOUT,
            None => self.quiet_since + self.ping_interval(),
        };
        self.due.next().map_or(ping, |due| due.min(ping))
    }

    /// The Raft groups of tablets make no calls, so a watched connection also waits after theirs.
    fn is_waiting_for_nothing(&self) -> bool {
        self.calls.is_empty() && !(self.is_watched && self.has_unconfirmed)
    }

    fn ping_interval(&self) -> Duration {
        if self.is_waiting_for_nothing() {
            IDLE_PING_INTERVAL
        } else {
            PING_INTERVAL
        }
    }

    /// Whether every call has its response, also those that nobody waits for.
    #[cfg(test)]
    pub(crate) fn is_idle(&self) -> bool {
        self.calls.is_empty() && self.in_flight_bytes == 0
    }

    /// Ends the connection; gives those who still wait.
    pub(crate) fn end(self) -> impl Iterator<Item = W> {
        let requests = self.calls.into_iter().flat_map(|(_, call)| call.requests);
        requests.filter_map(|request| request.waiter)
    }
}

/// A watched connection is closed once it was unused for so many idle pings.
const fn unused_pings_max(class: Class) -> u32 {
    match class {
        Class::Control => 1,
        // The leader asks for the load of tablets once a minute.
        Class::Background => 2,
        // Clients wait for it to open again.
        Class::Data => 20,
    }
}

fn call_id(key: usize) -> u32 {
    match u32::try_from(key) {
        Ok(call_id) => call_id,
        Err(_) => unreachable!("{key} calls in flight on one connection despite flow control"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verb;

    #[test]
    fn a_call_that_expires_with_its_connection_is_not_forgotten() {
        let mut client = ClientState::new(1 << 20, 1 << 20, Duration::ZERO);
        let timeout = PING_INTERVAL + PING_TIMEOUT / 2;
        client
            .send_request(&verb::TABLET_READ, &[], Duration::ZERO, timeout, "waiter")
            .unwrap();
        assert!(client.expire(PING_INTERVAL).unwrap().is_empty());
        client.expire(PING_INTERVAL + PING_TIMEOUT).unwrap_err();
        assert!(client.end().eq(["waiter"]));
    }

    #[test]
    fn only_a_peer_with_the_feature_gets_a_shared_message() {
        use FrameKind::{Request, Requests};
        for (shares_messages, count, expected) in [
            (false, 2, &[Request, Request][..]),
            (true, 1, &[Request][..]),
            (true, 2, &[Requests][..]),
        ] {
            let mut client = ClientState::new(1 << 20, 1 << 20, Duration::ZERO);
            client.shares_messages = shares_messages;
            let deadline = node_env::Deadline::never().instant();
            for _ in 0..count {
                let clock = || (Duration::ZERO, PING_INTERVAL);
                client
                    .send_shared(&verb::WRITE, b"x", deadline, clock, ())
                    .unwrap();
            }
            client.close_messages();
            let frames = std::iter::from_fn(|| frame::take(&mut client.out, 100).unwrap());
            let kinds: Vec<_> = frames.map(|frame| frame.header.kind).collect();
            assert_eq!(kinds, expected);
        }
    }

    fn client_after(verb: &Verb, is_watched: bool) -> ClientState<()> {
        let mut client = ClientState::new(1 << 20, 1 << 20, Duration::ZERO);
        client.is_watched = is_watched;
        assert!(client.notify(verb, &[]));
        client
    }

    /// Responds to up to 100 pings, and returns how many there were before the connection closed.
    fn pings_until_closed(mut client: ClientState<()>) -> Option<u32> {
        (0..100).find(|_| {
            let now = client.next_deadline();
            let is_closed = matches!(client.expire(now), Err(ConnectionError::Unused));
            client.take_response(&mut BytesMut::new(), now).unwrap();
            is_closed
        })
    }

    #[test]
    fn only_a_watched_connection_is_closed_when_it_is_unused() {
        let pings = |verb, is_watched| pings_until_closed(client_after(verb, is_watched));
        assert_eq!(pings(&verb::HEARTBEAT, false), None);
        assert_eq!(pings(&verb::HEARTBEAT, true), Some(1));
        // The first ping confirms the message.
        assert_eq!(pings(&verb::TABLET_RAFT, true), Some(21));
    }

    #[test]
    fn a_peer_that_confirms_no_raft_message_is_reported_once() {
        let unwatched = client_after(&verb::TABLET_RAFT, false);
        assert_eq!(unwatched.next_deadline(), IDLE_PING_INTERVAL);
        let mut client = client_after(&verb::TABLET_RAFT, true);
        client.expire(PING_INTERVAL).unwrap();
        assert!(!client.take_silence(PING_INTERVAL));
        let late = client.next_deadline();
        assert_eq!(late, 2 * PING_INTERVAL);
        assert!(client.take_silence(late));
        assert!(!client.take_silence(late));
        assert_eq!(client.next_deadline(), PING_INTERVAL + PING_TIMEOUT);
    }
}
