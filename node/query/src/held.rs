//! Answers that wait for the log.
//!
//! They are encoded already, and leave in their order.
//! A sync of the log releases everything up to its position in one go.

use std::collections::VecDeque;

use bytes::{Buf as _, BytesMut};
use cql_protocol::Encoder;
use node_coordinator::{LogPosition, ReadRoom};

use crate::answer::{Answer, Hold};
use crate::failure;
use crate::outbound::{KEPT_BYTES, Outbound, Taken, empty};
use crate::responder::with_code;

/// The answers of one connection that wait for the log.
#[derive(Default)]
pub(crate) struct HeldAnswers {
    answers: VecDeque<Held>,
    /// Their frames, back to back.
    bytes: BytesMut,
}

struct Held {
    hold: Hold,
    bytes: usize,
    request: Taken,
    room: Option<Box<ReadRoom>>,
}

impl HeldAnswers {
    pub(crate) fn len(&self) -> usize {
        self.answers.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.answers.is_empty()
    }

    /// Bytes of the frames.
    pub(crate) fn byte_count(&self) -> usize {
        self.bytes.len()
    }

    /// The position that the first answer waits for.
    pub(crate) fn first(&self) -> Option<LogPosition> {
        self.answers.front().map(|held| held.hold.until)
    }

    /// Takes an answer that came in the turn of its request.
    pub(crate) fn push(&mut self, request: Taken, hold: Hold, frame: &[u8]) {
        self.note(request, hold, frame.len(), None);
        self.bytes.extend_from_slice(frame);
    }

    /// Takes an answer that came later.
    pub(crate) fn push_answer(&mut self, request: Taken, answer: Answer) {
        let Answer { bytes, hold, room } = answer;
        self.note(request, hold, bytes.len(), room);
        if self.bytes.is_empty() && bytes.len() > KEPT_BYTES {
            self.bytes = bytes;
        } else {
            self.bytes.extend_from_slice(&bytes);
        }
    }

    fn note(&mut self, request: Taken, hold: Hold, bytes: usize, room: Option<Box<ReadRoom>>) {
        // Released in order: an answer waits at most for those before it.
        let last = self.answers.back();
        let last = last.map_or(LogPosition::NONE, |held| held.hold.until);
        self.answers.push_back(Held {
            hold: Hold {
                until: hold.until.max(last),
                ..hold
            },
            bytes,
            request,
            room,
        });
    }

    /// Moves the answers whose positions are durable to the output.
    pub(crate) fn release(&mut self, is_durable: impl Fn(LogPosition) -> bool, out: &mut Outbound) {
        let mut bytes = 0;
        let may_leave = |held: &mut Held| is_durable(held.hold.until);
        while let Some(held) = self.answers.pop_front_if(may_leave) {
            bytes += held.bytes;
            out.count(held.request, held.room);
        }
        if bytes == 0 {
            return;
        }
        if self.answers.is_empty() {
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
    pub(crate) fn give_up(&mut self, why: &str, encoder: Encoder, out: &mut BytesMut) {
        self.bytes.clear();
        for held in self.answers.drain(..) {
            let error = failure::never_durable(why, held.hold.work);
            encoder.error(out, held.request.stream, &with_code(&error));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cql_protocol::Consistency;

    use super::*;

    #[test]
    fn answers_leave_in_their_order() {
        let mut held = HeldAnswers::default();
        let mut out = Outbound::new();
        // The second one waits for the first.
        for (position, frame) in [(2, "a"), (1, "b"), (3, "c"), (2, "d")] {
            let request = Taken {
                stream: 0,
                at: Duration::ZERO,
            };
            let hold = Hold::read(LogPosition(position), Consistency::One);
            held.push(request, hold, frame.as_bytes());
        }
        for (durable, sent) in [(1, ""), (2, "ab"), (3, "abcd")] {
            held.release(|position| position.0 <= durable, &mut out);
            assert_eq!(&out.bytes[..], sent.as_bytes());
        }
        assert!(held.is_empty());
        assert_eq!(held.byte_count(), 0);
    }
}
