//! Frames: header, limits, compression, and what every body may begin with.

use bytes::{Buf, Bytes, BytesMut};
use cql_types::Uuid;

use crate::compression::{Compression, LENGTH_PREFIX_BYTES};
use crate::error::ProtocolError;
use crate::opcode::Opcode;
use crate::read::Reader;
use crate::version::Version;

pub(crate) const HEADER: usize = 9;

/// Header of versions 1 and 2.
const OLD_HEADER: usize = 8;

pub(crate) const RESPONSE: u8 = 0x80;
pub(crate) const COMPRESSED: u8 = 0x01;
pub(crate) const TRACING: u8 = 0x02;
pub(crate) const CUSTOM_PAYLOAD: u8 = 0x04;
pub(crate) const WARNING: u8 = 0x08;

/// How large bodies may be, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Until [`FrameDecoder::start`]: a peer that has not introduced itself gets little memory.
    pub before_startup: usize,
    /// After that; also of the plain body of a compressed one.
    pub body: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            before_startup: 100_000,
            body: 256 << 20,
        }
    }
}

/// The other end of the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peer {
    /// It sends requests.
    Client,
    /// It sends responses.
    Server,
}

/// One message, not yet understood. Its body is plain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The protocol version of the header.
    pub version: Version,
    /// Header flags.
    pub flags: u8,
    /// Which request it is, or answers; −1 for events.
    pub stream: i16,
    /// Which message the body is.
    pub opcode: Opcode,
    /// Body.
    pub body: Bytes,
    /// Whether EXECUTE and the answer to PREPARE have an id of the result's columns.
    pub has_metadata_ids: bool,
}

impl Frame {
    /// Whether the client asks for a trace.
    #[must_use]
    pub fn wants_tracing(&self) -> bool {
        self.flags & TRACING != 0
    }
}

/// Cuts a stream of bytes into frames.
///
/// A frame that is refused although its end is known is skipped, and the next one can be read; after any other error the
/// stream has no frame boundaries any more: [`FrameError::ends_connection`].
///
/// Frames that take more memory than the memory limit allows stay in the buffer; [`FrameDecoder::large`] tells of them.
#[derive(Debug)]
pub struct FrameDecoder {
    peer: Peer,
    limits: Limits,
    memory_limit: usize,
    started: bool,
    has_metadata_ids: bool,
    version: Option<Version>,
    compression: Option<Compression>,
    discarded: Option<DiscardedFrame>,
}

/// A frame of which nothing is kept, and why.
#[derive(Debug)]
struct DiscardedFrame {
    /// Bytes that have not come yet.
    left: usize,
    error: FrameError,
}

/// A frame that takes more memory than the memory limit allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LargeFrame {
    /// Its bytes, from header to end.
    pub length: usize,
    /// Bytes that it takes while it is decoded: its own, and those of its plain body if it is compressed.
    pub memory: usize,
    version: Version,
    stream: i16,
}

struct Header {
    version: Version,
    flags: u8,
    stream: i16,
    opcode: Opcode,
    length: usize,
}

impl FrameDecoder {
    /// A decoder for a new connection.
    #[must_use]
    pub fn new(peer: Peer, limits: Limits) -> Self {
        Self {
            peer,
            limits,
            memory_limit: usize::MAX,
            started: false,
            has_metadata_ids: false,
            version: None,
            compression: None,
            discarded: None,
        }
    }

    /// From now on a frame may take so many bytes of memory; without this, as many as it likes.
    pub fn set_memory_limit(&mut self, bytes: usize) {
        self.memory_limit = bytes;
    }

    /// The handshake has got so far that the full limit applies.
    pub fn start(&mut self) {
        self.started = true;
    }

    /// From now on bodies may be compressed.
    pub fn set_compression(&mut self, compression: Option<Compression>) {
        self.compression = compression;
    }

    /// From now on the extension counts that brings the ids of result metadata to older versions.
    pub fn set_metadata_ids(&mut self, is_on: bool) {
        self.has_metadata_ids = is_on;
    }

    /// The version of the connection, fixed by its first frame.
    #[must_use]
    pub fn version(&self) -> Option<Version> {
        self.version
    }

    /// The frame that `buffer` begins with, if it takes more than the memory limit allows.
    #[must_use]
    pub fn large(&self, buffer: &[u8]) -> Option<LargeFrame> {
        if self.discarded.is_some() {
            return None;
        }
        let header = self.header(buffer).ok()??;
        let memory = self.memory(&header, buffer)?;
        (memory > self.memory_limit).then_some(LargeFrame {
            length: HEADER + header.length,
            memory,
            version: header.version,
            stream: header.stream,
        })
    }

    /// Refuses the large frame that `buffer` begins with: nothing of it is kept, and when all of it has come,
    /// [`FrameDecoder::decode`] gives the error.
    pub fn discard(&mut self, frame: LargeFrame, buffer: &mut BytesMut, error: ProtocolError) {
        let come = buffer.len().min(frame.length);
        buffer.advance(come);
        self.discarded = Some(DiscardedFrame {
            left: frame.length - come,
            error: FrameError::in_frame(frame.version, frame.stream, error),
        });
    }

    /// Takes the next frame out of `buffer`; `None` if it has not come whole, or exceeds the memory limit.
    ///
    /// The body shares the memory of `buffer` unless it was compressed.
    ///
    /// # Errors
    /// A frame against the rules, once it has come whole or the connection must end.
    pub fn decode(&mut self, buffer: &mut BytesMut) -> Result<Option<Frame>, FrameError> {
        if let Some(discarded) = self.discarded.take() {
            return self.skip(discarded, buffer);
        }
        let Some(header) = self.header(buffer)? else {
            return Ok(None);
        };
        let whole = HEADER + header.length;
        if let Err(error) = self.check(&header) {
            let error = FrameError::in_frame(header.version, header.stream, error);
            return self.skip(DiscardedFrame { left: whole, error }, buffer);
        }
        if buffer.len() < whole {
            return Ok(None);
        }
        let is_compressed = header.flags & COMPRESSED != 0;
        if (whole > self.memory_limit || is_compressed)
            && self.memory(&header, buffer) > Some(self.memory_limit)
        {
            return Ok(None);
        }
        self.version = Some(header.version);
        let mut body = buffer.split_to(whole);
        body.advance(HEADER);
        let mut body = body.freeze();
        let Header {
            version,
            flags,
            stream,
            opcode,
            length: _,
        } = header;
        if is_compressed {
            let compression = self.compression.ok_or_else(|| {
                ProtocolError::Rule(
                    "Received a compressed frame, but no compression was negotiated in STARTUP"
                        .into(),
                )
            });
            body = compression
                .and_then(|compression| compression.decompress(&body, self.max_body()))
                .map_err(|error| FrameError::in_frame(version, stream, error))?;
        }
        Ok(Some(Frame {
            version,
            flags,
            stream,
            opcode,
            body,
            has_metadata_ids: self.has_metadata_ids || version.has_v5(),
        }))
    }

    /// Bytes that a frame takes while it is decoded; `None` as long as that is not known.
    fn memory(&self, header: &Header, buffer: &[u8]) -> Option<usize> {
        let whole = HEADER + header.length;
        let compression = match self.compression {
            Some(compression) if header.flags & COMPRESSED != 0 && header.length > 0 => compression,
            _ => return Some(whole),
        };
        let length_prefix = buffer.get(HEADER..HEADER + LENGTH_PREFIX_BYTES.min(header.length))?;
        // A body that claims what cannot be is refused before it is decompressed.
        let plain = compression.plain_length(length_prefix, header.length, self.max_body());
        Some(whole + plain.unwrap_or(0))
    }

    /// Throws away what has come of a refused frame; gives the error when it is gone.
    fn skip(
        &mut self,
        mut discarded: DiscardedFrame,
        buffer: &mut BytesMut,
    ) -> Result<Option<Frame>, FrameError> {
        let bytes = discarded.left.min(buffer.len());
        buffer.advance(bytes);
        discarded.left -= bytes;
        if discarded.left == 0 {
            return Err(discarded.error);
        }
        self.discarded = Some(discarded);
        Ok(None)
    }

    /// Whether a frame is taken: the version is that of the connection, and the length within the limit.
    fn check(&self, header: &Header) -> Result<(), ProtocolError> {
        let number = header.version;
        if let Some(before) = self.version
            && before != number
        {
            return Err(ProtocolError::Rule(
                format!(
                    "Invalid message version. Got {number} but previous messages on this connection had version {before}"
                )
                .into(),
            ));
        }
        let (length, max) = (header.length, self.max_body());
        if length > max {
            Err(ProtocolError::too_big(length, max))
        } else {
            Ok(())
        }
    }

    fn max_body(&self) -> usize {
        if self.started {
            self.limits.body
        } else {
            self.limits.before_startup.min(self.limits.body)
        }
    }

    /// Reads the header; an error says that what follows may be anything.
    #[inline(always)]
    fn header(&self, buffer: &[u8]) -> Result<Option<Header>, FrameError> {
        if let Some(error) = self.unsupported_version(buffer) {
            return Err(error);
        }
        let Some([version, flags, s0, s1, opcode, l0, l1, l2, l3]) = buffer.first_chunk::<HEADER>()
        else {
            return Ok(None);
        };
        let Some(number) = Version::from_number(version & !RESPONSE) else {
            return Ok(None); // an old header that has not come whole
        };
        let stream = i16::from_be_bytes([*s0, *s1]);
        let error = |error| FrameError {
            ends_connection: true,
            ..FrameError::in_frame(number, stream, error)
        };
        let Some(opcode) = Opcode::from_code(*opcode) else {
            return Err(error(ProtocolError::Rule(
                format!("Unknown opcode {opcode}").into(),
            )));
        };
        let from_server = version & RESPONSE != 0;
        let expected = match self.peer {
            Peer::Client => !from_server && opcode.is_request(),
            Peer::Server => from_server && !opcode.is_request(),
        };
        if !expected {
            let what = match self.peer {
                Peer::Client => "request",
                Peer::Server => "response",
            };
            return Err(error(ProtocolError::Rule(
                format!("Wrong protocol direction: a {what} is expected, got {opcode}").into(),
            )));
        }
        let length = i32::from_be_bytes([*l0, *l1, *l2, *l3]);
        match usize::try_from(length) {
            Ok(length) => Ok(Some(Header {
                version: number,
                // Segments are compressed instead, and some drivers set the flag all the same.
                flags: if number.has_v5() {
                    flags & !COMPRESSED
                } else {
                    *flags
                },
                stream,
                opcode,
                length,
            })),
            Err(_) => Err(error(ProtocolError::Length {
                what: "frame body",
                at: 0,
                length: i64::from(length),
            })),
        }
    }

    /// The error for a version that is not spoken here, as soon as its header has come.
    fn unsupported_version(&self, buffer: &[u8]) -> Option<FrameError> {
        let number = buffer.first()? & !RESPONSE;
        if Version::from_number(number).is_some() {
            return None;
        }
        let (stream, old_header) = match number {
            // A client that has spoken a version of ours is answered with our header, which segments count on.
            1 | 2 if !self.started => {
                let [_, _, stream, ..] = buffer.first_chunk::<OLD_HEADER>()?;
                (i16::from(stream.cast_signed()), Some(number))
            }
            // A newer client: gocql takes the answer for a refused version only from stream 0, which Cassandra uses, and
            // the others wait for it there too, because it is the first stream that they use.
            _ => {
                buffer.first_chunk::<HEADER>()?;
                (0, None)
            }
        };
        let error = ProtocolError::Rule(
            format!(
                "Invalid or unsupported protocol version ({number}); the lowest supported version is {} \
                 and the greatest is {}",
                Version::LOWEST.number(),
                Version::GREATEST.number()
            )
            .into(),
        );
        Some(FrameError {
            version: None,
            stream,
            error,
            ends_connection: true,
            old_header,
        })
    }
}

/// Why a frame is no request, and how to say so: [`crate::Encoder::reject`] writes the answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
pub struct FrameError {
    /// Version of the frame, if it is one of ours.
    pub version: Option<Version>,
    /// Stream of the frame.
    pub stream: i16,
    /// The error to answer with.
    pub error: ProtocolError,
    /// Whether nobody can say where the next frame begins.
    pub ends_connection: bool,
    /// Version of a client that knows only the header of 8 bytes.
    pub(crate) old_header: Option<u8>,
}

impl FrameError {
    /// An error after which the next frame can be read.
    fn in_frame(version: Version, stream: i16, error: ProtocolError) -> Self {
        Self {
            version: Some(version),
            stream,
            error,
            ends_connection: false,
            old_header: None,
        }
    }
}

/// The optional parts with which a response's body may begin.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Prelude {
    /// Session of the trace.
    pub tracing_id: Option<Uuid>,
    /// Warnings.
    pub warnings: Vec<String>,
    /// Custom payload; a null value is `None`.
    pub payload: Vec<(String, Option<Vec<u8>>)>,
}

impl Prelude {
    /// Reads what the flags of a response announce.
    pub(crate) fn read(flags: u8, reader: &mut Reader<'_>) -> Result<Self, ProtocolError> {
        let mut prelude = Self::default();
        if flags & TRACING != 0 {
            prelude.tracing_id = Some(reader.uuid("tracing id")?);
        }
        if flags & WARNING != 0 {
            prelude.warnings = reader.string_list("warnings")?;
        }
        if flags & CUSTOM_PAYLOAD != 0 {
            for _ in 0..reader.short("custom payload")? {
                let key = reader.string("key of the custom payload")?.to_owned();
                let value = reader
                    .bytes("value of the custom payload")?
                    .map(<[u8]>::to_vec);
                prelude.payload.push((key, value));
            }
        }
        Ok(prelude)
    }
}
