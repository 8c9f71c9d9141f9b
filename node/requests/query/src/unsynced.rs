//! Responses that wait for a commit log sync.
//!
//! They are already encoded, and are sent in order. One sync releases everything up to its position.

use std::collections::VecDeque;
use std::error::Error;

use bytes::{Buf as _, BytesMut};
use cql_protocol::Encoder;
use node_coordinator::{LogPosition, ReadPermit};

use crate::failure;
use crate::outbound::{Outbound, RETAINED_BYTES_MAX, RequestMeta, empty};
use crate::responder::with_code;
use crate::response::{Response, SyncWait};

/// The responses of one connection that wait for the log.
#[derive(Default)]
pub(crate) struct UnsyncedResponses {
    responses: VecDeque<Unsynced>,
    /// Their frames, back to back.
    bytes: BytesMut,
}

struct Unsynced {
    sync: SyncWait,
    bytes: usize,
    request: RequestMeta,
    permit: Option<Box<ReadPermit>>,
}

impl UnsyncedResponses {
    pub(crate) fn len(&self) -> usize {
        self.responses.len()
    }

    /// Bytes of the frames.
    pub(crate) fn byte_count(&self) -> usize {
        self.bytes.len()
    }

    /// The position that the first response waits for.
    pub(crate) fn first(&self) -> Option<LogPosition> {
        self.responses.front().map(|unsynced| unsynced.sync.until)
    }

    /// Takes a response that came in the time slice of its request.
    pub(crate) fn push(&mut self, request: RequestMeta, sync: SyncWait, frame: &[u8]) {
        self.enqueue(request, sync, frame.len(), None);
        self.bytes.extend_from_slice(frame);
    }

    /// Takes a response that came later.
    pub(crate) fn push_response(&mut self, request: RequestMeta, response: Response) {
        let Response {
            bytes,
            sync,
            permit,
        } = response;
        self.enqueue(request, sync, bytes.len(), permit);
        if self.bytes.is_empty() && bytes.len() > RETAINED_BYTES_MAX {
            self.bytes = bytes;
        } else {
            self.bytes.extend_from_slice(&bytes);
        }
    }

    fn enqueue(
        &mut self,
        request: RequestMeta,
        sync: SyncWait,
        bytes: usize,
        permit: Option<Box<ReadPermit>>,
    ) {
        // Released in order: a response waits at most for those before it.
        let last = self.responses.back();
        let last = last.map_or(LogPosition::NONE, |unsynced| unsynced.sync.until);
        self.responses.push_back(Unsynced {
            sync: SyncWait {
                until: sync.until.max(last),
                ..sync
            },
            bytes,
            request,
            permit,
        });
    }

    /// Moves the responses whose positions are durable to the output.
    pub(crate) fn release(&mut self, is_durable: impl Fn(LogPosition) -> bool, out: &mut Outbound) {
        let mut bytes = 0;
        let may_leave = |unsynced: &mut Unsynced| is_durable(unsynced.sync.until);
        while let Some(unsynced) = self.responses.pop_front_if(may_leave) {
            bytes += unsynced.bytes;
            out.count(unsynced.request, unsynced.permit);
        }
        if bytes == 0 {
            return;
        }
        if self.responses.is_empty() {
            // The longer one stays where it is.
            if self.bytes.len() > out.bytes.len() {
                std::mem::swap(&mut out.bytes, &mut self.bytes);
            }
            out.bytes.extend_from_slice(&self.bytes);
            empty(&mut self.bytes);
        } else {
            let (released, _) = self.bytes.split_at(bytes);
            out.bytes.extend_from_slice(released);
            self.bytes.advance(bytes);
        }
    }

    /// The log has failed: what waits for it may have been applied, and its clients are told so.
    pub(crate) fn fail_all(&mut self, cause: &impl Error, encoder: Encoder, out: &mut BytesMut) {
        self.bytes.clear();
        for unsynced in self.responses.drain(..) {
            let error = failure::never_durable(cause, unsynced.sync.request_kind);
            encoder.error(out, unsynced.request.stream, &with_code(&error));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cql_protocol::Consistency;

    use super::*;

    #[test]
    fn responses_are_released_in_order() {
        let mut unsynced = UnsyncedResponses::default();
        let mut out = Outbound::new();
        // The second one waits for the first.
        for (position, frame) in [(2, "a"), (1, "b"), (3, "c"), (2, "d")] {
            let request = RequestMeta {
                stream: 0,
                at: Duration::ZERO,
                profile: Default::default(),
            };
            let sync = SyncWait::read(LogPosition(position), Consistency::One);
            unsynced.push(request, sync, frame.as_bytes());
        }
        for (durable, sent) in [(1, ""), (2, "ab"), (3, "abcd")] {
            unsynced.release(|position| position.0 <= durable, &mut out);
            assert_eq!(&out.bytes[..], sent.as_bytes());
        }
        assert_eq!(unsynced.len(), 0);
        assert_eq!(unsynced.byte_count(), 0);
    }
}
