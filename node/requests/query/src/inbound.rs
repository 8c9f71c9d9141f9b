//! Input from a client: bytes in, whole frames out.
//!
//! ```text
//!  socket ─► read ahead ─► buffer ─► whole frame
//!                             └─ large? reserve memory ─► buffer of its own ─► whole frame, and its permit
//! ```
//!
//! A frame that fits into the buffer that its connection has anyway waits for nobody.
//! A larger one reserves memory for all of it at once, in the order of arrival; so frames that are half there never wait for each
//! other. It does so only when it has arrived whole, or when the rest of it cannot be read ahead.
//!
//! # Bounds
//! A connection holds some 64 KiB of small frames, what it reads ahead, and in version 5 two segments; large frames of all
//! connections share one [`RequestMemory`]. One that gets no memory in [`MEMORY_TIMEOUT`], is not whole after [`FRAME_TIMEOUT`],
//! or stalls while it holds memory that others wait for, is dropped: its bytes are discarded as they arrive, and the client is
//! told then.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use cql_protocol::{
    Encoder, Frame, FrameDecoder, FrameError, LargeFrame, Limits, Peer, ProtocolError, Segments,
};
use node_env::Deadline;
use node_tls::TLS_HANDSHAKE;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::task::yield_now;

use crate::arrivals::Arrivals;
use crate::counters::RequestCounters;
use crate::progress::Progress;
use crate::read_ahead::{InputBudget, ReadAhead};
use crate::request_memory::{MemoryPermit, PermitFuture, RequestMemory};

/// The buffer of a connection, and the most memory that a frame takes without asking.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;

/// The bytes of a large frame that are read in one time slice.
const READ_PER_SLICE: usize = 1 << 20;

/// How long a large frame waits for memory.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a large frame may take to arrive, before and after it has its memory.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a large frame may stall while others wait for its memory.
const STALL_MAX: Duration = Duration::from_secs(1);

/// Why a large request is dropped unread.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum DropReason {
    #[error("the memory for large requests is exhausted; retry later, or send smaller requests")]
    NoMemory,
    #[error("timed out while receiving the request")]
    Timeout,
    #[error("the request stopped arriving while others waited for its memory")]
    Stalled,
}

/// A frame that takes more than its connection may hold by itself.
enum LargeFrameState {
    /// It is being read ahead, and holds nothing that others need.
    Arriving(LargeFrame, Deadline),
    /// No more of it is read.
    AwaitingMemory(LargeFrame, PermitFuture),
    /// It has its memory, and a deadline to be complete.
    Receiving(LargeFrame, MemoryPermit, Deadline, Progress),
}

/// Where the bytes of frames come from: the socket, or its segments.
#[derive(Default)]
struct Source {
    segments: Option<Segments>,
    segment_bytes: BytesMut,
    frame_bytes: BytesMut,
}

impl Source {
    /// As `read_buf` of a socket, and as safe to cancel.
    async fn read(
        &mut self,
        socket: &mut (impl AsyncRead + Unpin),
        out: &mut impl BufMut,
    ) -> io::Result<usize> {
        /// The least buffer space for one read.
        const READ_BYTES: usize = 16 << 10;
        let Some(segments) = self.segments else {
            return socket.read_buf(out).await;
        };
        let wanted = out.chunk_mut().len().min(BUFFER_BYTES);
        loop {
            while self.frame_bytes.len() < wanted {
                match segments.read(&mut self.segment_bytes, &mut self.frame_bytes) {
                    Ok(true) => {}
                    Err(error) if self.frame_bytes.is_empty() => {
                        return Err(io::Error::other(error));
                    }
                    // The requests before a damaged segment come first; the next call finds it again.
                    Ok(false) | Err(_) => break,
                }
            }
            if !self.frame_bytes.is_empty() {
                let bytes = wanted.min(self.frame_bytes.len());
                out.put_slice(&self.frame_bytes.split_to(bytes));
                return Ok(bytes);
            }
            self.segment_bytes.reserve(READ_BYTES);
            if socket.read_buf(&mut self.segment_bytes).await? == 0 {
                return Ok(0);
            }
        }
    }
}

/// Client input that has not been executed yet.
pub(crate) struct Inbound {
    decoder: FrameDecoder,
    buffer: BytesMut,
    /// The input behind the buffer.
    ahead: ReadAhead,
    arrivals: Arrivals,
    /// Whether a whole frame may be among the input.
    may_have_frames: bool,
    /// Whether the input has ended or failed. That is told only when the frames before it have been taken.
    has_ended: bool,
    large: Option<LargeFrameState>,
    source: Source,
    /// How long requests of a client in a hurry wait for memory.
    pub(crate) memory_timeout: Option<Duration>,
    memory: RequestMemory,
    counters: Arc<RequestCounters>,
}

impl Inbound {
    pub(crate) fn new(
        limits: Limits,
        memory: RequestMemory,
        input: InputBudget,
        counters: Arc<RequestCounters>,
    ) -> Self {
        let mut decoder = FrameDecoder::new(Peer::Client, limits);
        decoder.set_memory_limit(BUFFER_BYTES);
        Self {
            decoder,
            buffer: BytesMut::with_capacity(BUFFER_BYTES),
            ahead: ReadAhead::new(input),
            arrivals: Arrivals::default(),
            may_have_frames: false,
            has_ended: false,
            large: None,
            source: Source::default(),
            memory_timeout: None,
            memory,
            counters,
        }
    }

    /// The client is let in: its frames may have their full length.
    pub(crate) fn lift_size_limit(&mut self) {
        self.decoder.start();
        self.ahead.enable();
    }

    /// Whether the client begins with the record of a TLS handshake.
    pub(crate) fn is_tls(&self) -> bool {
        self.buffer.starts_with(&[TLS_HANDSHAKE, 3])
    }

    /// STARTUP is answered: bodies may be compressed.
    pub(crate) fn start(&mut self, encoder: &Encoder, segments: Option<Segments>) {
        self.decoder.set_compression(encoder.compression);
        self.decoder
            .set_metadata_ids(encoder.extensions.metadata_id);
        self.source.segments = segments;
        if segments.is_some() {
            self.source
                .segment_bytes
                .extend_from_slice(&self.buffer.split());
        }
    }

    /// Whether nothing waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty() && self.ahead.is_empty()
    }

    /// The bytes that wait.
    #[inline]
    pub(crate) fn byte_count(&self) -> usize {
        self.buffer.len() + self.ahead.len()
    }

    /// Notes when the bytes that were read since the last call have arrived.
    #[inline]
    pub(crate) fn stamp(&mut self, now: Duration) {
        self.arrivals.stamp(now);
    }

    /// When the last byte of the frame that was taken last has arrived, and how many bytes came later, if it has a stamp.
    #[inline]
    pub(crate) fn arrival(&mut self) -> Option<(Duration, usize)> {
        self.arrivals.before(self.byte_count())
    }

    /// Whether a large frame holds shared memory or is in line for it. Such a frame must go on whatever its connection holds.
    pub(crate) fn is_reserving(&self) -> bool {
        !matches!(self.large, None | Some(LargeFrameState::Arriving(..)))
    }

    /// No more frames will be taken, so the memory of a large one is given back.
    pub(crate) fn abandon(&mut self) {
        if self.large.take().is_some() {
            self.buffer = BytesMut::new();
        }
    }

    /// The input behind the frame that was taken last.
    pub(crate) fn unread(&self) -> &[u8] {
        &self.buffer
    }

    /// The next whole frame, and its permit if it is large.
    #[inline]
    pub(crate) fn next(&mut self) -> Result<Option<(Frame, Option<MemoryPermit>)>, FrameError> {
        let mut decoded = self.decoder.decode(&mut self.buffer);
        while let Ok(None) = decoded {
            if self.is_empty() || !self.refill() {
                self.may_have_frames = false;
                return Ok(None);
            }
            decoded = self.decoder.decode(&mut self.buffer);
        }
        let permit = match self.large {
            None => None,
            Some(_) => self.end_large(),
        };
        Ok(decoded?.map(|frame| (frame, permit)))
    }

    /// Brings a frame that is not whole in the buffer a step further; gives whether the buffer has more now.
    fn refill(&mut self) -> bool {
        if self.large.is_none() && !self.buffer.is_empty() {
            let large = self.decoder.large(&self.buffer);
            self.large =
                large.map(|frame| LargeFrameState::Arriving(frame, Deadline::after(FRAME_TIMEOUT)));
        }
        match self.large {
            None => self.ahead.move_into(&mut self.buffer, BUFFER_BYTES) > 0,
            Some(LargeFrameState::Arriving(frame, _)) if !self.takes_more_of(frame) => {
                let timeout = self.memory_timeout.unwrap_or(MEMORY_TIMEOUT);
                let permit =
                    self.memory
                        .acquire(frame.memory, self.byte_count() >= frame.length, timeout);
                self.large = Some(LargeFrameState::AwaitingMemory(frame, permit));
                false
            }
            Some(_) => false,
        }
    }

    fn has_room_in_buffer(&self) -> bool {
        // The first of so many bytes of small frames is whole.
        self.buffer.len() < BUFFER_BYTES && self.ahead.is_empty()
    }

    fn has_room(&self) -> bool {
        self.has_room_in_buffer() || self.ahead.has_room()
    }

    /// Whether a large frame goes on arriving before it reserves its memory.
    fn takes_more_of(&self, frame: LargeFrame) -> bool {
        let missing = frame.length.saturating_sub(self.byte_count());
        missing > 0 && (self.has_room_in_buffer() || self.ahead.has_room_for(missing))
    }

    /// Whether `read` has something to do. `takes_frames` says whether `next` is called after it.
    pub(crate) fn wants_more(&self, takes_frames: bool) -> bool {
        if self.has_ended && self.may_have_frames {
            return false;
        }
        match &self.large {
            None => self.has_room(),
            Some(LargeFrameState::Arriving(frame, _)) => takes_frames || self.takes_more_of(*frame),
            Some(LargeFrameState::AwaitingMemory(..)) => true,
            Some(LargeFrameState::Receiving(frame, ..)) => self.buffer.len() < frame.length,
        }
    }

    /// Reads more, or waits until it may; gives whether the client may send more.
    ///
    /// # Errors
    /// That of the socket, or one around the [`ProtocolError`] of a damaged segment.
    ///
    /// # Cancel safety
    /// Safe: what was read stays, and an end comes again.
    pub(crate) async fn read(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<bool> {
        let read = match self.large {
            None => self.read_small(socket).await,
            Some(_) => self.read_large(socket).await,
        };
        if self.may_have_frames && !matches!(read, Ok(true)) {
            self.has_ended = true;
            return Ok(true);
        }
        read
    }

    async fn read_small(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<bool> {
        let bytes = if self.has_room_in_buffer() {
            self.ahead.release_unused();
            if self.buffer.capacity() - self.buffer.len() < BUFFER_BYTES / 4 {
                self.buffer.reserve(BUFFER_BYTES);
            }
            self.source.read(socket, &mut self.buffer).await?
        } else {
            let bytes = self.source.read(socket, self.ahead.room()).await?;
            self.ahead.count(bytes);
            bytes
        };
        Ok(self.count(bytes))
    }

    /// Notes the bytes of a read; gives whether there were any.
    fn count(&mut self, bytes: usize) -> bool {
        self.arrivals.count(bytes);
        self.may_have_frames |= bytes > 0;
        bytes > 0
    }

    async fn read_large(&mut self, socket: &mut (impl AsyncRead + Unpin)) -> io::Result<bool> {
        match &mut self.large {
            None => {}
            Some(LargeFrameState::Arriving(frame, deadline)) => {
                let (frame, deadline) = (*frame, *deadline);
                if self.takes_more_of(frame) {
                    match deadline.run(self.read_small(socket)).await {
                        Ok(read) => return read,
                        Err(_) => self.drop_request(frame, DropReason::Timeout),
                    }
                }
            }
            Some(LargeFrameState::AwaitingMemory(frame, permit)) => {
                let (permit, frame) = (permit.await, *frame);
                match permit {
                    Ok(permit) => self.begin_large(frame, permit),
                    Err(_) => self.drop_request(frame, DropReason::NoMemory),
                }
            }
            Some(LargeFrameState::Receiving(frame, _, deadline, progress)) => {
                let (frame, deadline) = (*frame, *deadline);
                let missing = frame.length - self.buffer.len();
                let mut rest = (&mut self.buffer).limit(missing.min(READ_PER_SLICE));
                // A busy connection cancels this read again and again, so the time of the check must not move.
                let check = deadline.or_earlier(if self.memory.is_wanted() {
                    progress.deadline(STALL_MAX)
                } else {
                    progress.next_check(STALL_MAX)
                });
                let read = check.run(self.source.read(socket, &mut rest)).await;
                if let Ok(read) = read {
                    let bytes = read?;
                    progress.count(bytes);
                    let is_stalled = progress.has_stalled_for(STALL_MAX);
                    if !self.count(bytes) {
                        return Ok(false);
                    }
                    if bytes < missing && is_stalled && self.memory.is_wanted() {
                        self.drop_request(frame, DropReason::Stalled);
                    }
                    yield_now().await;
                } else if deadline.has_passed() {
                    self.drop_request(frame, DropReason::Timeout);
                } else if self.memory.is_wanted() {
                    self.drop_request(frame, DropReason::Stalled);
                }
            }
        }
        Ok(true)
    }

    fn begin_large(&mut self, frame: LargeFrame, permit: MemoryPermit) {
        self.decoder.set_memory_limit(frame.memory);
        if self.buffer.capacity() < frame.length {
            let mut larger = BytesMut::with_capacity(frame.length);
            larger.extend_from_slice(&self.buffer);
            self.buffer = larger;
        }
        let missing = frame.length.saturating_sub(self.buffer.len());
        self.ahead.move_into(&mut self.buffer, missing);
        self.may_have_frames = true;
        let deadline = Deadline::after(FRAME_TIMEOUT);
        self.large = Some(LargeFrameState::Receiving(
            frame,
            permit,
            deadline,
            Progress::begin(),
        ));
    }

    /// The large frame is out of the buffer; returns its permit.
    fn end_large(&mut self) -> Option<MemoryPermit> {
        self.decoder.set_memory_limit(BUFFER_BYTES);
        // Nothing was read behind a frame with a buffer of its own, which goes with it.
        if self.buffer.is_empty() {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        match self.large.take()? {
            LargeFrameState::Arriving(..) | LargeFrameState::AwaitingMemory(..) => None,
            LargeFrameState::Receiving(_, permit, ..) => Some(permit.arrived()),
        }
    }

    fn drop_request(&mut self, frame: LargeFrame, why: DropReason) {
        tracing::warn!(
            bytes = frame.memory,
            "dropped a large client request: {why}"
        );
        self.counters.dropped.add(1);
        let error = ProtocolError::Overloaded(why.to_string().into());
        self.decoder.discard(frame, &mut self.buffer, error);
        // Its permit must not count as that of a request which has arrived.
        self.large = None;
        self.end_large();
        self.may_have_frames = true;
    }
}

#[cfg(test)]
mod tests {
    use cql_protocol::{Compression, Opcode, RequestEncoder, Version};
    use node_env::simulation::run;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    /// What arrives after `requests` were sent, and the most memory that large ones took meanwhile.
    async fn receive(inbound: &mut Inbound, mut requests: &[u8]) -> (Vec<usize>, u64) {
        let (mut ours, mut theirs) = tokio::io::duplex(1 << 10);
        let mut lengths = Vec::new();
        let mut taken = 0;
        let receiving = async {
            while inbound.read(&mut ours).await.unwrap() {
                while let Some((frame, _permit)) = inbound.next().unwrap() {
                    taken = taken.max(inbound.memory.taken_bytes());
                    lengths.push(frame.body.len());
                }
            }
        };
        let sending = async {
            theirs.write_all_buf(&mut requests).await.unwrap();
            drop(theirs);
        };
        tokio::join!(receiving, sending);
        (lengths, taken)
    }

    #[test]
    fn a_stalled_frame_gives_way_although_its_reads_are_cancelled() {
        run(async {
            let memory = RequestMemory::new(1 << 20);
            let budget = InputBudget::new(0);
            let mut inbound =
                Inbound::new(Limits::default(), memory.clone(), budget, Arc::default());
            inbound.lift_size_limit();
            let encoder = RequestEncoder {
                version: Version::V4,
                compression: None,
            };
            let mut request = BytesMut::new();
            encoder.frame(&mut request, 0, Opcode::Options, |out| {
                out.put_bytes(0, 2 << 20);
            });
            let (mut ours, mut theirs) = tokio::io::duplex(1 << 20);
            theirs.write_all(&request[..100_000]).await.unwrap();
            while memory.taken_bytes() == 0 {
                assert!(inbound.read(&mut ours).await.unwrap());
                assert!(inbound.next().unwrap().is_none());
            }
            let busy = async {
                for _ in 0..300 {
                    let pause = Deadline::after(Duration::from_millis(10));
                    let _cancelled = pause.run(inbound.read(&mut ours)).await;
                }
            };
            let (other, ()) = tokio::join!(memory.acquire(100_000, true, 2 * STALL_MAX), busy);
            assert!(other.is_ok());
            assert_eq!(inbound.counters.dropped.get(), 1);
        });
    }

    #[test]
    fn a_large_request_waits_for_one_stalled_sender_and_not_for_each() {
        run(async {
            let (memory, mut request) = (RequestMemory::new(2 << 20), BytesMut::new());
            let encoder = RequestEncoder {
                version: Version::V4,
                compression: None,
            };
            encoder.frame(&mut request, 0, Opcode::Options, |out| {
                out.put_bytes(0, 2 << 20);
            });
            let stall = async |_| {
                let budget = InputBudget::new(0);
                let mut inbound =
                    Inbound::new(Limits::default(), memory.clone(), budget, Arc::default());
                inbound.lift_size_limit();
                let (mut ours, mut theirs) = tokio::io::duplex(1 << 20);
                theirs.write_all(&request[..100_000]).await.unwrap();
                while inbound.counters.dropped.get() == 0 {
                    assert!(inbound.read(&mut ours).await.unwrap());
                    assert!(inbound.next().unwrap().is_none());
                }
            };
            let later = async {
                tokio::time::sleep(STALL_MAX / 2).await;
                memory.acquire(1 << 20, false, STALL_MAX).await.is_ok()
            };
            let stalled = futures_util::future::join_all((0..8).map(stall));
            assert!(tokio::join!(later, stalled).0);
        });
    }

    #[test]
    fn large_frames_reserve_memory_and_release_it() {
        run(async {
            let memory = RequestMemory::new(2 << 20);
            let mut inbound = Inbound::new(
                Limits::default(),
                memory,
                InputBudget::new(8 << 20),
                Arc::default(),
            );
            inbound.lift_size_limit();
            inbound.start(
                &Encoder {
                    compression: Some(Compression::Lz4),
                    ..Encoder::new(Version::V4)
                },
                None,
            );
            let lengths = [10, 1_000_000, BUFFER_BYTES, BUFFER_BYTES - 9, 3, 4 << 20, 0];
            for (compression, taken) in [(None, 2 << 20), (Some(Compression::Lz4), 2 << 20)] {
                let encoder = RequestEncoder {
                    version: Version::V4,
                    compression,
                };
                let mut requests = BytesMut::new();
                for length in lengths {
                    encoder.frame(&mut requests, 0, Opcode::Options, |out| {
                        out.put_bytes(0, length);
                    });
                }
                let received = receive(&mut inbound, &requests).await;
                assert_eq!(received, (lengths.to_vec(), taken));
                assert_eq!(inbound.memory.taken_bytes(), 0);
                assert!(inbound.buffer.capacity() <= 2 * BUFFER_BYTES);
            }
            // A small frame takes none, however many there are.
            let encoder = RequestEncoder {
                version: Version::V4,
                compression: None,
            };
            let mut requests = BytesMut::new();
            for _ in 0..100 {
                encoder.frame(&mut requests, 0, Opcode::Options, |out| {
                    out.put_bytes(0, BUFFER_BYTES / 3);
                });
            }
            let received = receive(&mut inbound, &requests).await;
            assert_eq!(received, (vec![BUFFER_BYTES / 3; 100], 0));
        });
    }
}
