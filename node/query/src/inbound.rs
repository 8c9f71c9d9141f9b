//! Input from a client: bytes in, whole frames out.
//!
//! ```text
//!  socket ─► buffer ─► whole frame
//!               └─ large? wait for room ─► buffer of its own ─► whole frame, and its room
//! ```
//!
//! A frame that fits into the buffer that its connection has anyway waits for nobody.
//! A larger one gets room for all of it before its body is read, in the order of arrival; so frames that are half there
//! never wait for each other, and a connection that waits does not read its socket.
//!
//! # Bounds
//! A connection holds some 64 KiB of small frames, and in version 5 two segments; large ones of all connections share one [`RequestMemory`].
//! One that finds no room in [`ROOM_PATIENCE`], or has it and is not whole after [`FRAME_PATIENCE`], is given up: its
//! bytes are thrown away as they come, and the client is told then.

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

/// The bytes of a large frame that are read in one turn.
const READ_PER_TURN: usize = 1 << 20;

/// How long a large frame waits for room.
const ROOM_PATIENCE: Duration = Duration::from_secs(10);

/// How long a large frame that has room may take to arrive.
const FRAME_PATIENCE: Duration = Duration::from_secs(30);

const NO_ROOM: &str = "the large requests under way take all the memory that there is for them; \
                       try again later, or send smaller ones";

const NOT_WHOLE: &str = "the request did not arrive in time";

/// One permit.
const UNIT: usize = 1 << 10;

/// The memory of large requests, from when they arrive until they are answered; all shards share it.
#[derive(Clone, Debug)]
pub(crate) struct RequestMemory {
    room: Arc<Semaphore>,
    units: u32,
}

/// The room of one request; given back when it is dropped.
#[derive(Debug)]
pub(crate) struct Room {
    _held: OwnedSemaphorePermit,
}

impl RequestMemory {
    /// Room for so many bytes.
    pub(crate) fn new(bytes: u64) -> Self {
        // What is beyond 4 TB is not used.
        let units = u32::try_from(bytes / UNIT as u64).unwrap_or(u32::MAX);
        let units = units.max(1);
        Self {
            room: Arc::new(Semaphore::new(units as usize)),
            units,
        }
    }

    /// Bytes that large requests take now.
    pub(crate) fn taken_bytes(&self) -> u64 {
        let free = self.room.available_permits() as u64;
        (u64::from(self.units) - free) * UNIT as u64
    }

    /// Waits for room. A request that takes more than there is gets all of it.
    fn room(&self, bytes: usize, patience: Duration) -> Waiting {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX);
        let waiting = Arc::clone(&self.room).acquire_many_owned(units.min(self.units));
        let deadline = Deadline::after(patience);
        Box::pin(async move {
            match deadline.run(waiting).await? {
                Ok(held) => Ok(Room { _held: held }),
                Err(closed) => unreachable!("nobody closes the memory of requests: {closed}"),
            }
        })
    }
}

type Waiting = Pin<Box<dyn Future<Output = Result<Room, DeadlinePassed>>>>;

/// A frame that takes more than its connection may hold by itself.
enum Large {
    /// None of its body is read.
    Waits(LargeFrame, Waiting),
    /// It has room, and a time by which it must be whole.
    Arrives(LargeFrame, Room, Deadline),
}

/// Where the bytes of frames come from: the socket, or its segments.
#[derive(Default)]
struct Source {
    segments: Option<Segments>,
    wrapped: BytesMut,
    unwrapped: BytesMut,
}

impl Source {
    /// As `read_buf` of a socket, and as safe to cancel.
    async fn read(
        &mut self,
        socket: &mut (impl AsyncRead + Unpin),
        out: &mut impl BufMut,
    ) -> io::Result<usize> {
        /// The least room for one read.
        const READ_BYTES: usize = 16 << 10;
        let Some(segments) = self.segments else {
            return socket.read_buf(out).await;
        };
        let wanted = out.chunk_mut().len().min(BUFFER_BYTES);
        loop {
            while self.unwrapped.len() < wanted {
                match segments.read(&mut self.wrapped, &mut self.unwrapped) {
                    Ok(true) => {}
                    Err(error) if self.unwrapped.is_empty() => return Err(io::Error::other(error)),
                    // The requests before a damaged segment come first; the next call finds it again.
                    Ok(false) | Err(_) => break,
                }
            }
            if !self.unwrapped.is_empty() {
                let bytes = wanted.min(self.unwrapped.len());
                out.put_slice(&self.unwrapped.split_to(bytes));
                return Ok(bytes);
            }
            self.wrapped.reserve(READ_BYTES);
            if socket.read_buf(&mut self.wrapped).await? == 0 {
                return Ok(0);
            }
        }
    }
}

/// Client input that has not been executed yet.
pub(crate) struct Inbound {
    decoder: FrameDecoder,
    buffer: BytesMut,
    large: Option<Large>,
    source: Source,
    /// How long requests of a client in a hurry wait for memory.
    pub(crate) patience: Option<Duration>,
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
            patience: None,
            memory,
            counters,
        }
    }

    /// The client is let in: its frames may have their full length.
    pub(crate) fn trust(&mut self) {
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
            self.source.wrapped.extend_from_slice(&self.buffer.split());
        }
    }

    /// Whether nothing waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// The next whole frame, and its room if it is large.
    pub(crate) fn next(&mut self) -> Result<Option<(Frame, Option<Room>)>, FrameError> {
        let decoded = self.decoder.decode(&mut self.buffer);
        if let Ok(None) = decoded {
            if self.large.is_none() && !self.buffer.is_empty() {
                let large = self.decoder.large(&self.buffer);
                self.large = large.map(|frame| {
                    Large::Waits(
                        frame,
                        self.memory
                            .room(frame.memory, self.patience.unwrap_or(ROOM_PATIENCE)),
                    )
                });
            }
            return Ok(None);
        }
        let room = match self.large {
            None => None,
            Some(_) => self.end_large(),
        };
        Ok(decoded?.map(|frame| (frame, room)))
    }

    /// Whether the next frame may need more than has come.
    pub(crate) fn wants_more(&self) -> bool {
        match &self.large {
            // The first of so many bytes of small frames is whole.
            None => self.buffer.len() < BUFFER_BYTES,
            Some(Large::Waits(..)) => true,
            Some(Large::Arrives(frame, ..)) => self.buffer.len() < frame.length,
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
            Some(Large::Waits(frame, room)) => {
                let (room, frame) = (room.await, *frame);
                match room {
                    Ok(room) => self.begin_large(frame, room),
                    Err(_) => self.give_up(frame, NO_ROOM),
                }
            }
            Some(Large::Arrives(frame, _, whole_by)) => {
                let missing = frame.length - self.buffer.len();
                let mut rest = (&mut self.buffer).limit(missing.min(READ_PER_TURN));
                match whole_by.run(self.source.read(socket, &mut rest)).await {
                    Ok(read) => {
                        let goes_on = read? > 0;
                        yield_now().await;
                        return Ok(goes_on);
                    }
                    Err(_) => {
                        let frame = *frame;
                        self.give_up(frame, NOT_WHOLE);
                    }
                }
            }
        }
        Ok(true)
    }

    fn begin_large(&mut self, frame: LargeFrame, room: Room) {
        self.decoder.set_memory_limit(frame.memory);
        if self.buffer.capacity() < frame.length {
            let mut larger = BytesMut::with_capacity(frame.length);
            larger.extend_from_slice(&self.buffer);
            self.buffer = larger;
        }
        let whole_by = Deadline::after(FRAME_PATIENCE);
        self.large = Some(Large::Arrives(frame, room, whole_by));
    }

    /// The large frame is out of the buffer; gives its room.
    fn end_large(&mut self) -> Option<Room> {
        self.decoder.set_memory_limit(BUFFER_BYTES);
        // Nothing was read behind a frame with a buffer of its own, which goes with it.
        if self.buffer.is_empty() {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        match self.large.take()? {
            Large::Waits(..) => None,
            Large::Arrives(_, room, _) => Some(room),
        }
    }

    fn give_up(&mut self, frame: LargeFrame, why: &'static str) {
        tracing::warn!(
            bytes = frame.memory,
            "a client's request is given up: {why}"
        );
        self.counters.given_up.add(1);
        let error = ProtocolError::Overloaded(why.into());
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
                while let Some((frame, _room)) = inbound.next().unwrap() {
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
    fn large_frames_take_room_and_leave_nothing_behind() {
        run(async {
            let memory = RequestMemory::new(2 << 20);
            let mut inbound = Inbound::new(Limits::default(), memory, Arc::default());
            inbound.trust();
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
