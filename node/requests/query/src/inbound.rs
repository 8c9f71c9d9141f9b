//! Input from a client: bytes in, whole frames out.
//!
//! ```text
//!  socket ─► buffer ─► whole frame
//!               └─ large? reserve memory ─► buffer of its own ─► whole frame, and its permit
//! ```
//!
//! A frame that fits into the buffer that its connection has anyway waits for nobody.
//! A larger one reserves memory for all of it before its body is read, in the order of arrival; so frames that are half there
//! never wait for each other, and a connection that waits does not read its socket.
//!
//! # Bounds
//! A connection holds some 64 KiB of small frames, and in version 5 two segments; large ones of all connections share one [`RequestMemory`].
//! One that gets no memory in [`MEMORY_TIMEOUT`], or has it and is not whole after [`FRAME_TIMEOUT`], is dropped:
//! its bytes are discarded as they arrive, and the client is told then.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use cql_protocol::{
    Encoder, Frame, FrameDecoder, FrameError, LargeFrame, Limits, Peer, ProtocolError, Segments,
};
use node_env::{Deadline, DeadlinePassed};
use node_tls::TLS_HANDSHAKE;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::yield_now;

use crate::counters::RequestCounters;

/// The buffer of a connection, and the most memory that a frame takes without asking.
pub(crate) const BUFFER_BYTES: usize = 64 << 10;

/// The bytes of a large frame that are read in one time slice.
const READ_PER_SLICE: usize = 1 << 20;

/// How long a large frame waits for memory.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a large frame that has its memory may take to arrive.
const FRAME_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a large request is dropped unread.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum DropReason {
    #[error("the memory for large requests is exhausted; retry later, or send smaller requests")]
    NoMemory,
    #[error("timed out while receiving the request")]
    Timeout,
}

/// One permit.
const UNIT: usize = 1 << 10;

/// The memory of large requests, from when they arrive until they are answered; all shards share it.
#[derive(Clone, Debug)]
pub(crate) struct RequestMemory {
    semaphore: Arc<Semaphore>,
    units: u32,
}

/// The memory reserved for one request; released on drop.
#[derive(Debug)]
pub(crate) struct MemoryPermit {
    _permit: OwnedSemaphorePermit,
}

impl RequestMemory {
    /// A budget of so many bytes.
    pub(crate) fn new(bytes: u64) -> Self {
        // What is beyond 4 TB is not used.
        let units = u32::try_from(bytes / UNIT as u64).unwrap_or(u32::MAX);
        let units = units.max(1);
        Self {
            semaphore: Arc::new(Semaphore::new(units as usize)),
            units,
        }
    }

    /// Bytes that large requests take now.
    pub(crate) fn taken_bytes(&self) -> u64 {
        let free = self.semaphore.available_permits() as u64;
        (u64::from(self.units) - free) * UNIT as u64
    }

    /// Reserves memory. A request that takes more than there is gets all of it.
    fn acquire(&self, bytes: usize, memory_timeout: Duration) -> PermitFuture {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX);
        let acquiring = Arc::clone(&self.semaphore).acquire_many_owned(units.min(self.units));
        let deadline = Deadline::after(memory_timeout);
        Box::pin(async move {
            match deadline.run(acquiring).await? {
                Ok(permit) => Ok(MemoryPermit { _permit: permit }),
                Err(closed) => {
                    unreachable!("the request memory semaphore is never closed: {closed}")
                }
            }
        })
    }
}

type PermitFuture = Pin<Box<dyn Future<Output = Result<MemoryPermit, DeadlinePassed>>>>;

/// A frame that takes more than its connection may hold by itself.
enum LargeFrameState {
    /// None of its body is read.
    AwaitingMemory(LargeFrame, PermitFuture),
    /// It has its memory, and a deadline to be complete.
    Receiving(LargeFrame, MemoryPermit, Deadline),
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
        counters: Arc<RequestCounters>,
    ) -> Self {
        let mut decoder = FrameDecoder::new(Peer::Client, limits);
        decoder.set_memory_limit(BUFFER_BYTES);
        Self {
            decoder,
            buffer: BytesMut::with_capacity(BUFFER_BYTES),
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
        self.buffer.is_empty()
    }

    /// The input behind the frame that was taken last.
    pub(crate) fn unread(&self) -> &[u8] {
        &self.buffer
    }

    /// The next whole frame, and its permit if it is large.
    pub(crate) fn next(&mut self) -> Result<Option<(Frame, Option<MemoryPermit>)>, FrameError> {
        let decoded = self.decoder.decode(&mut self.buffer);
        if let Ok(None) = decoded {
            if self.large.is_none() && !self.buffer.is_empty() {
                let large = self.decoder.large(&self.buffer);
                self.large = large.map(|frame| {
                    LargeFrameState::AwaitingMemory(
                        frame,
                        self.memory
                            .acquire(frame.memory, self.memory_timeout.unwrap_or(MEMORY_TIMEOUT)),
                    )
                });
            }
            return Ok(None);
        }
        let permit = match self.large {
            None => None,
            Some(_) => self.end_large(),
        };
        Ok(decoded?.map(|frame| (frame, permit)))
    }

    /// Whether the next frame may need more than has come.
    pub(crate) fn wants_more(&self) -> bool {
        match &self.large {
            // The first of so many bytes of small frames is whole.
            None => self.buffer.len() < BUFFER_BYTES,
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
        match &mut self.large {
            None => {
                if self.buffer.capacity() - self.buffer.len() < BUFFER_BYTES / 4 {
                    self.buffer.reserve(BUFFER_BYTES);
                }
                return Ok(self.source.read(socket, &mut self.buffer).await? > 0);
            }
            Some(LargeFrameState::AwaitingMemory(frame, permit)) => {
                let (permit, frame) = (permit.await, *frame);
                match permit {
                    Ok(permit) => self.begin_large(frame, permit),
                    Err(_) => self.drop_request(frame, DropReason::NoMemory),
                }
            }
            Some(LargeFrameState::Receiving(frame, _, deadline)) => {
                let missing = frame.length - self.buffer.len();
                let mut rest = (&mut self.buffer).limit(missing.min(READ_PER_SLICE));
                match deadline.run(self.source.read(socket, &mut rest)).await {
                    Ok(read) => {
                        let is_open = read? > 0;
                        yield_now().await;
                        return Ok(is_open);
                    }
                    Err(_) => {
                        let frame = *frame;
                        self.drop_request(frame, DropReason::Timeout);
                    }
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
        let deadline = Deadline::after(FRAME_TIMEOUT);
        self.large = Some(LargeFrameState::Receiving(frame, permit, deadline));
    }

    /// The large frame is out of the buffer; returns its permit.
    fn end_large(&mut self) -> Option<MemoryPermit> {
        self.decoder.set_memory_limit(BUFFER_BYTES);
        // Nothing was read behind a frame with a buffer of its own, which goes with it.
        if self.buffer.is_empty() {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        match self.large.take()? {
            LargeFrameState::AwaitingMemory(..) => None,
            LargeFrameState::Receiving(_, permit, _) => Some(permit),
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
        self.end_large();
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
    fn large_frames_reserve_memory_and_release_it() {
        run(async {
            let memory = RequestMemory::new(2 << 20);
            let mut inbound = Inbound::new(Limits::default(), memory, Arc::default());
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
