//! Writes the requests or responses of one connection, and counts those that go to another data
//! center.

use bytes::BytesMut;

use crate::counters::RpcCounters;
use crate::frame::{self, HEADER, Header};

/// By default it neither compresses nor counts.
#[derive(Default)]
pub(crate) struct Packer {
    compresses: bool,
    /// `None` within a data center.
    unreported: Option<Traffic>,
}

/// Bytes of frames, with their headers.
#[derive(Default)]
struct Traffic {
    uncompressed: usize,
    sent: usize,
}

impl Packer {
    pub(crate) fn new(compresses: bool, is_cross_dc: bool) -> Self {
        Self {
            compresses,
            unreported: is_cross_dc.then(Traffic::default),
        }
    }

    pub(crate) fn pack(&mut self, out: &mut BytesMut, header: Header, body: &[u8]) {
        let before = out.len();
        frame::pack(out, header, body, self.compresses);
        if let Some(traffic) = &mut self.unreported {
            traffic.uncompressed += HEADER + body.len();
            traffic.sent += out.len() - before;
        }
    }

    /// All threads share the counters, so a connection adds to them once for all frames of a write.
    pub(crate) fn report(&mut self, counters: &RpcCounters) {
        if let Some(traffic) = self.unreported.as_mut().filter(|one| one.sent > 0) {
            let Traffic { uncompressed, sent } = std::mem::take(traffic);
            counters
                .cross_dc_uncompressed_bytes
                .add(uncompressed as u64);
            counters.cross_dc_sent_bytes.add(sent as u64);
        }
    }
}
