//! The messages of a connection that still take requests.
//!
//! Reads and writes alternate, and have different verbs and timeouts, so several messages are open
//! at a time. All are closed when the connection's task runs: none ever waits for more requests.

use std::ops::Range;
use std::time::Duration;

use bytes::BytesMut;
use tokio::time::Instant;

use crate::frame::{self, FrameKind, Header};
use crate::message::{self, REQUEST_PREFIX};
use crate::packer::Packer;

/// The most messages that are open at a time.
const OPEN_MAX: usize = 4;

/// What the requests of a message have in common.
pub(crate) struct Envelope {
    pub(crate) verb: u16,
    pub(crate) call: u32,
    /// The deadlines from that of the first request to the time at which the call expires.
    pub(crate) deadlines: Range<Instant>,
    /// The timeout of the first request.
    pub(crate) timeout: Duration,
}

struct OpenMessage {
    envelope: Envelope,
    last_deadline: Instant,
    requests: usize,
    body: Vec<u8>,
}

/// The open messages, in the order of their first requests.
#[derive(Default)]
pub(crate) struct OpenMessages {
    open: Vec<OpenMessage>,
    /// The buffers of closed messages.
    spare: Vec<Vec<u8>>,
}

impl OpenMessages {
    /// Adds a request to a message that suits it and has room, and returns the ID of its call.
    #[inline]
    pub(crate) fn try_append(&mut self, verb: u16, deadline: Instant, body: &[u8]) -> Option<u32> {
        let message = self.open.iter_mut().rfind(|message| {
            message.envelope.verb == verb && message.envelope.deadlines.contains(&deadline)
        })?;
        if message.requests == message::REQUESTS_MAX
            || message.body.len() + REQUEST_PREFIX + body.len() > message::BYTES_MAX
        {
            return None;
        }
        message::put_request(&mut message.body, body);
        message.requests += 1;
        message.last_deadline = message.last_deadline.max(deadline);
        Some(message.envelope.call)
    }

    /// Opens a message with its first request. If too many are open, those are written first.
    pub(crate) fn open_message(
        &mut self,
        envelope: Envelope,
        request: &[u8],
        packer: &mut Packer,
        out: &mut BytesMut,
    ) {
        if self.open.len() == OPEN_MAX {
            self.write_messages(packer, out);
        }
        let mut body = self.spare.pop().unwrap_or_default();
        message::put_request(&mut body, request);
        self.open.push(OpenMessage {
            last_deadline: envelope.deadlines.start,
            envelope,
            requests: 1,
            body,
        });
    }

    /// Closes all messages and writes them. A single request becomes an ordinary frame.
    #[inline]
    pub(crate) fn write_messages(&mut self, packer: &mut Packer, out: &mut BytesMut) {
        if self.open.is_empty() {
            return;
        }
        for mut message in self.open.drain(..) {
            let envelope = message.envelope;
            let (kind, skipped, timeout) = if message.requests == 1 {
                (FrameKind::Request, REQUEST_PREFIX, envelope.timeout)
            } else {
                let spread = message.last_deadline - envelope.deadlines.start;
                (FrameKind::Requests, 0, envelope.timeout + spread)
            };
            let header = Header {
                kind,
                detail: envelope.verb,
                call: envelope.call,
                timeout: frame::millis(timeout),
            };
            packer.pack(out, header, message.body.get(skipped..).unwrap_or_default());
            message.body.clear();
            self.spare.push(message.body);
        }
    }
}
