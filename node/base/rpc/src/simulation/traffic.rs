//! Counts the traffic on a simulated network, by sender and verb. It cannot read encrypted frames.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::AddAssign;

use bytes::BytesMut;

use crate::frame::{self, Frame, FrameKind};
use crate::handshake::PREAMBLE_BYTES;
use crate::{message, verb};

/// What was sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of requests, responses and other frames, whether or not they shared a message.
    pub messages: u64,
    /// Their bytes on the wire, without those of TCP.
    pub bytes: u64,
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Self) {
        self.messages += other.messages;
        self.bytes += other.bytes;
    }
}

/// The traffic of each sender, by the name of the verb. A response counts under the verb of its
/// request, and the other frames as `hello`, `cancel` or `ping`.
pub type TrafficByVerb = BTreeMap<(IpAddr, &'static str), Traffic>;

/// One direction of a connection.
struct Direction {
    sender: IpAddr,
    reverse: u64,
    preamble_left: usize,
    partial_frame: BytesMut,
    /// The verb of the last call with each ID that has gone this way.
    calls: BTreeMap<u32, &'static str>,
}

/// Follows the connections that are opened after it was made.
#[derive(Default)]
pub(super) struct TrafficMeter {
    directions: BTreeMap<u64, Direction>,
    pub(super) totals: TrafficByVerb,
}

impl TrafficMeter {
    /// A connection is opened; each end has its address and the number of the pipe that it writes.
    pub(super) fn open_pipes(&mut self, dialer: (IpAddr, u64), listener: (IpAddr, u64)) {
        for ((sender, pipe), reverse, preamble_left) in [
            (dialer, listener.1, PREAMBLE_BYTES),
            (listener, dialer.1, 0),
        ] {
            let direction = Direction {
                sender,
                reverse,
                preamble_left,
                partial_frame: BytesMut::new(),
                calls: BTreeMap::new(),
            };
            self.directions.insert(pipe, direction);
        }
    }

    pub(super) fn close_pipe(&mut self, pipe: u64) {
        self.directions.remove(&pipe);
    }

    /// Counts the frames that these bytes complete.
    pub(super) fn count_frames(&mut self, pipe: u64, bytes: &[u8]) {
        let Some(direction) = self.directions.get_mut(&pipe) else {
            return;
        };
        let (preamble, bytes) = bytes.split_at(direction.preamble_left.min(bytes.len()));
        direction.preamble_left -= preamble.len();
        let mut input = std::mem::take(&mut direction.partial_frame);
        input.extend_from_slice(bytes);
        let (sender, reverse, mut left) = (direction.sender, direction.reverse, input.len());
        while let Ok(Some(frame)) = frame::take(&mut input, usize::MAX) {
            let parts = self.parts_of(frame, pipe, reverse);
            // The parts divide the bytes on the wire, which may be compressed, by their lengths.
            let mut wire_bytes = left - input.len();
            let mut weights: usize = parts.iter().map(|(_, weight)| weight).sum();
            for (name, weight) in parts {
                let share = wire_bytes * weight / weights;
                (wire_bytes, weights) = (wire_bytes - share, weights - weight);
                *self.totals.entry((sender, name)).or_default() += Traffic {
                    messages: 1,
                    bytes: share as u64,
                };
            }
            left = input.len();
        }
        if let Some(direction) = self.directions.get_mut(&pipe).filter(|_| left > 0) {
            direction.partial_frame = input;
        }
    }

    /// The name of each request or response in a frame, and its weight, which is never 0.
    fn parts_of(&mut self, frame: Frame, pipe: u64, reverse: u64) -> Vec<(&'static str, usize)> {
        let Frame { header, mut body } = frame;
        let named = verb::by_number(header.detail).map_or("unknown", |verb| verb.name);
        if matches!(header.kind, FrameKind::Request | FrameKind::Requests)
            && let Some(direction) = self.directions.get_mut(&pipe)
        {
            direction.calls.insert(header.call, named);
        }
        let verb_of = |call: u32| {
            let requests = self.directions.get(&reverse);
            let name = requests.and_then(|requests| requests.calls.get(&call).copied());
            name.unwrap_or("unknown")
        };
        let mut parts = Vec::new();
        match header.kind {
            FrameKind::Hello | FrameKind::Reject => parts.push(("hello", 1)),
            FrameKind::Cancel => parts.push(("cancel", 1)),
            FrameKind::Ping => parts.push(("ping", 1)),
            FrameKind::OneWay | FrameKind::Request => parts.push((named, 1)),
            FrameKind::Response | FrameKind::Error => parts.push((verb_of(header.call), 1)),
            FrameKind::Requests => {
                while let Ok(request) = message::take_request(&mut body) {
                    parts.push((named, message::REQUEST_PREFIX + request.len()));
                }
            }
            FrameKind::Responses => {
                while let Ok(response) = message::take_response(&mut body) {
                    let weight = message::RESPONSE_PREFIX + response.body.len();
                    parts.push((verb_of(response.call), weight));
                }
            }
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::{HEADER, Header};

    #[test]
    fn a_response_counts_under_its_verb_however_the_bytes_are_cut() {
        let (client, server) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let mut meter = TrafficMeter::default();
        meter.open_pipes((client, 1), (server, 2));
        let request = Header {
            detail: verb::ECHO.number,
            call: 7,
            ..Header::bare(FrameKind::Request)
        };
        let response = Header {
            call: 7,
            ..Header::bare(FrameKind::Response)
        };
        let (mut out, mut back) = (BytesMut::zeroed(PREAMBLE_BYTES), BytesMut::new());
        frame::write(&mut out, request, b"hello");
        frame::write(&mut out, Header::bare(FrameKind::Ping), &[]);
        frame::write(&mut back, response, b"hi");
        out.chunks(3).for_each(|part| meter.count_frames(1, part));
        meter.count_frames(2, &back);
        let one = |body: usize| Traffic {
            messages: 1,
            bytes: (HEADER + body) as u64,
        };
        let expected = [
            ((client, "echo"), one(5)),
            ((client, "ping"), one(0)),
            ((server, "echo"), one(2)),
        ];
        assert_eq!(meter.totals, TrafficByVerb::from(expected));
    }

    #[test]
    fn each_request_and_response_of_a_shared_message_counts() {
        let (client, server) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let mut meter = TrafficMeter::default();
        meter.open_pipes((client, 1), (server, 2));
        let (mut requests, mut responses) = (Vec::new(), Vec::new());
        for index in 0..3 {
            message::put_request(&mut requests, b"hello");
            message::put_response(&mut responses, 7, index, b"hi");
        }
        let header = Header {
            detail: verb::ECHO.number,
            call: 7,
            ..Header::bare(FrameKind::Requests)
        };
        let (mut out, mut back) = (BytesMut::zeroed(PREAMBLE_BYTES), BytesMut::new());
        frame::write(&mut out, header, &requests);
        frame::write(&mut back, Header::bare(FrameKind::Responses), &responses);
        meter.count_frames(1, &out);
        meter.count_frames(2, &back);
        let three = |body: &[u8]| Traffic {
            messages: 3,
            bytes: (HEADER + body.len()) as u64,
        };
        let expected = [
            ((client, "echo"), three(&requests)),
            ((server, "echo"), three(&responses)),
        ];
        assert_eq!(meter.totals, TrafficByVerb::from(expected));
    }
}
