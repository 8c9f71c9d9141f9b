//! Output to a client: the responses of a time slice, in one write that never waits.
//!
//! What the socket does not take at once is set aside, and later responses gather behind it.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use cql_protocol::{SegmentPosition, Segments};
use node_coordinator::{LargeSlot, ReadPermit};
use tokio::io::AsyncWrite;

use crate::counters::RequestCounters;
use crate::inbound::BUFFER_BYTES;
use crate::stats::{Completed, Profile, Recorder, RequestClass};

/// The most memory that an empty buffer keeps, and the most of a response that is copied.
pub(crate) const RETAINED_BYTES_MAX: usize = 256 << 10;

/// The bytes written to a client in one time slice.
const WRITTEN_PER_SLICE: usize = 1 << 20;

/// What is kept of a request until its response is written.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestMeta {
    /// The stream of its response.
    pub(crate) stream: i16,
    /// When it arrived.
    pub(crate) at: Duration,
    /// What it was, as far as it has run.
    pub(crate) profile: Profile,
}

/// Frames on their way out.
pub(crate) struct Outbound {
    /// Encoded; answers are appended to it.
    pub(crate) bytes: BytesMut,
    /// The requests whose responses are among them.
    responses: Vec<Completed>,
    /// Their share of the memory for reads.
    read_permits: Vec<ReadPermit>,
    /// The slots of oversized responses among them, whose permits were given back.
    large_slots: Vec<LargeSlot>,
    /// What they are put into, in version 5.
    pub(crate) segments: Option<Segments>,
    cursor: Cursor,
    /// The frames before these, of which the socket has taken a part.
    earlier: Option<Box<Self>>,
}

/// How far frames are written.
#[derive(Default)]
struct Cursor {
    /// The bytes of the frames, or of `segment`, that the socket has taken.
    written: usize,
    segment: BytesMut,
    position: Option<SegmentPosition>,
}

/// How a write has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteEnd {
    Done,
    /// The time slice has written its part.
    More,
    /// The socket takes no more, and wakes the context when it does.
    Blocked,
}

/// Who is told of the responses that have left.
pub(crate) struct Observers<'o> {
    pub(crate) counters: &'o RequestCounters,
    pub(crate) recorder: &'o Recorder,
    pub(crate) client: IpAddr,
}

impl Outbound {
    pub(crate) fn new() -> Self {
        Self::with_buffer(BytesMut::with_capacity(BUFFER_BYTES), None)
    }

    fn with_buffer(bytes: BytesMut, segments: Option<Segments>) -> Self {
        Self {
            bytes,
            responses: Vec::new(),
            read_permits: Vec::new(),
            large_slots: Vec::new(),
            segments,
            cursor: Cursor::default(),
            earlier: None,
        }
    }

    /// The bytes of all frames that it holds.
    #[inline]
    pub(crate) fn byte_count(&self) -> usize {
        self.bytes.len()
            + self
                .earlier
                .as_ref()
                .map_or(0, |earlier| earlier.bytes.len())
    }

    /// Gives back the shard's read memory, so that the connection alone answers for the frames.
    pub(crate) fn release_read_memory(&mut self) {
        let permits = self.read_permits.drain(..);
        self.large_slots
            .extend(permits.filter_map(ReadPermit::into_large_slot));
        for slot in &mut self.large_slots {
            slot.release_if_unsent_fits(self.bytes.len());
        }
        if let Some(earlier) = &mut self.earlier {
            earlier.release_read_memory();
        }
    }

    /// Whether it holds some of the shard's read memory.
    pub(crate) fn has_read_memory(&self) -> bool {
        let earlier = self.earlier.as_ref();
        !self.read_permits.is_empty() || earlier.is_some_and(|earlier| earlier.has_read_memory())
    }

    /// Whether one of its permits is that of an oversized response.
    pub(crate) fn has_oversized(&self) -> bool {
        let earlier = self
            .earlier
            .iter()
            .flat_map(|earlier| &earlier.read_permits);
        earlier.chain(&self.read_permits).any(ReadPermit::is_large)
    }

    /// The slots of oversized responses, of which the node has few, as far as their permits were given back.
    pub(crate) fn large_slots(&self) -> impl Iterator<Item = &LargeSlot> {
        let earlier = self.earlier.iter().flat_map(|earlier| &earlier.large_slots);
        earlier.chain(&self.large_slots)
    }

    /// Takes an encoded answer. They may leave in any order, so a large one need not be copied.
    pub(crate) fn append(&mut self, mut response: BytesMut) {
        if response.len() > self.bytes.len().max(RETAINED_BYTES_MAX) {
            std::mem::swap(&mut self.bytes, &mut response);
        }
        self.bytes.extend_from_slice(&response);
    }

    /// The response to a request is among the frames.
    #[inline]
    pub(crate) fn count(&mut self, request: RequestMeta, permit: Option<Box<ReadPermit>>) {
        if let Some(permit) = permit {
            self.read_permits.push(*permit);
        }
        if let Some(last) = self.responses.last_mut()
            && last.began == request.at
            && last.profile.absorb(&request.profile)
        {
            last.requests += 1;
        } else {
            self.responses.push(Completed {
                began: request.at,
                profile: request.profile,
                requests: 1,
            });
        }
    }

    /// Writes what the socket takes at once, and gives the count of those bytes too.
    #[inline]
    pub(crate) fn write(
        &mut self,
        mut socket: Pin<&mut impl AsyncWrite>,
        context: &mut Context<'_>,
        now: impl Fn() -> Duration,
        observers: &Observers<'_>,
    ) -> io::Result<(WriteEnd, usize)> {
        let mut budget = WRITTEN_PER_SLICE;
        let mut end = WriteEnd::Done;
        while end == WriteEnd::Done && self.byte_count() > 0 {
            let mut earlier = self.earlier.take();
            let oldest = earlier.as_deref_mut().unwrap_or(&mut *self);
            end = match oldest.poll_write(socket.as_mut(), context, &mut budget)? {
                Poll::Ready(end) => end,
                Poll::Pending => WriteEnd::Blocked,
            };
            if end == WriteEnd::Done {
                oldest.clear(now(), observers);
            } else {
                let later = Self::with_buffer(BytesMut::new(), self.segments);
                let earlier = earlier.unwrap_or_else(|| Box::new(std::mem::replace(self, later)));
                self.earlier = Some(earlier);
            }
        }
        Ok((end, WRITTEN_PER_SLICE - budget))
    }

    #[inline]
    fn poll_write(
        &mut self,
        mut socket: Pin<&mut impl AsyncWrite>,
        context: &mut Context<'_>,
        budget: &mut usize,
    ) -> Poll<io::Result<WriteEnd>> {
        while let Some(rest) = self.cursor.rest(&self.bytes, self.segments) {
            if *budget == 0 {
                return Poll::Ready(Ok(WriteEnd::More));
            }
            let next = rest.get(..*budget).unwrap_or(rest);
            let written = ready!(socket.as_mut().poll_write(context, next))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.cursor.written += written;
            *budget -= written;
        }
        // TLS may have kept some of it.
        socket.poll_flush(context).map_ok(|()| WriteEnd::Done)
    }

    /// All of it was written: gives its memory back, and notes how long the requests have taken.
    fn clear(&mut self, now: Duration, observers: &Observers<'_>) {
        let Observers {
            counters,
            recorder,
            client,
        } = *observers;
        self.cursor.written = 0;
        if self.cursor.position.take().is_some() {
            self.cursor.segment = BytesMut::new();
        }
        self.large_slots.clear();
        empty(&mut self.bytes);
        self.read_permits.clear();
        recorder.record(&self.responses, now, client);
        for Completed {
            began,
            profile,
            requests,
        } in self.responses.drain(..)
        {
            let took = now.saturating_sub(began);
            if profile.class != RequestClass::Feed {
                counters.latencies.add(took, requests);
            }
            if profile.class == RequestClass::Lwt {
                counters.lwt_latencies.add(took, requests);
            } else if profile.class == RequestClass::Counter {
                counters.counter_latencies.add(took, requests);
            }
        }
    }
}

impl Cursor {
    /// The next bytes for the socket, or `None` when all frames are written.
    #[inline]
    fn rest<'b>(&'b mut self, frames: &'b [u8], segments: Option<Segments>) -> Option<&'b [u8]> {
        let Some(segments) = segments else {
            return frames.get(self.written..).filter(|rest| !rest.is_empty());
        };
        if self.written == self.segment.len() {
            let mut writer = segments.writer(frames);
            if let Some(position) = self.position {
                writer.seek(position);
            }
            if writer.is_done() {
                return None;
            }
            self.segment.clear();
            writer.write_next(&mut self.segment);
            (self.written, self.position) = (0, Some(writer.position()));
        }
        self.segment.get(self.written..)
    }
}

/// Empties a buffer, which gives its memory back if that is much.
pub(crate) fn empty(buffer: &mut BytesMut) {
    if buffer.capacity() > RETAINED_BYTES_MAX {
        *buffer = BytesMut::with_capacity(BUFFER_BYTES)
    } else {
        buffer.clear()
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use bytes::BufMut as _;
    use cql_protocol::{Opcode, RequestEncoder, Version};
    use futures_util::FutureExt as _;
    use rstest::rstest;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[rstest]
    fn a_socket_that_takes_little_at_a_time_gets_everything(
        #[values(None, Some(Segments::Plain))] segments: Option<Segments>,
    ) {
        let encoder = RequestEncoder {
            version: Version::V4,
            compression: None,
        };
        let mut outbound = Outbound::with_buffer(BytesMut::new(), segments);
        for (byte, length) in [(1, 10), (2, 300_000), (3, 20)] {
            encoder.frame(&mut outbound.bytes, 0, Opcode::Options, |out| {
                out.put_bytes(byte, length)
            });
        }
        let (mut ours, mut theirs) = tokio::io::duplex(10_000);
        let (mut context, mut received) = (Context::from_waker(Waker::noop()), BytesMut::new());
        let mut end = Poll::Pending;
        while end != Poll::Ready(WriteEnd::Done) {
            end = outbound
                .poll_write(Pin::new(&mut ours), &mut context, &mut 15_000)
                .map(Result::unwrap);
            while theirs.read_buf(&mut received).now_or_never().is_some() {}
        }
        if let Some(segments) = segments {
            let mut input = received.split();
            while segments.read(&mut input, &mut received).unwrap() {}
        }
        assert!(received == outbound.bytes);
    }
}
