//! Frames: what stands on the wire between two nodes.
//!
//! ```text
//!  0  length   u32   bytes of the body
//!  4  kind     u8    see [`FrameKind`]
//!  5  flags    u8    1: the body is its length, u32, and a block of LZ4; any other means something that this version does not know
//!  6  detail   u16   the verb of a request or one-way message, or an error code
//!  8  call     u32   which call; its response has the same number
//! 12  timeout  u32   the caller's timeout in milliseconds; in a response or error, the index of the request in its message
//! 16  body
//! ```
//!
//! Numbers are little-endian. The time to wait is relative, so clocks need not agree.

use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

/// The bytes before a body.
pub(crate) const HEADER: usize = 16;

/// The flag of a compressed body.
pub(crate) const LZ4: u8 = 1;

/// Shorter bodies gain little, and longer ones would hold up their shard.
const COMPRESSED: std::ops::RangeInclusive<usize> = 256..=2 << 20;

/// The type of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// The first of a connection: who is there.
    Hello,
    /// The response to a hello that is not welcome, in words.
    Reject,
    /// A request.
    Request,
    /// The response to a request.
    Response,
    /// Why there is no response.
    Error,
    /// A request that wants no response.
    OneWay,
    /// Nobody waits for a response any more.
    Cancel,
    /// A keepalive. The peer sends the same frame back.
    Ping,
    /// Several requests with one verb, call ID and timeout.
    Requests,
    /// Responses to such requests.
    Responses,
}

impl FrameKind {
    const ALL: [Self; 10] = [
        Self::Hello,
        Self::Reject,
        Self::Request,
        Self::Response,
        Self::Error,
        Self::OneWay,
        Self::Cancel,
        Self::Ping,
        Self::Requests,
        Self::Responses,
    ];

    const fn number(self) -> u8 {
        match self {
            Self::Hello => 0,
            Self::Reject => 1,
            Self::Request => 2,
            Self::Response => 3,
            Self::Error => 4,
            Self::OneWay => 5,
            Self::Cancel => 6,
            Self::Ping => 7,
            Self::Requests => 8,
            Self::Responses => 9,
        }
    }
}

/// A frame without its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) kind: FrameKind,
    pub(crate) detail: u16,
    pub(crate) call: u32,
    pub(crate) timeout: u32,
}

impl Header {
    /// A frame of which only the kind counts.
    pub(crate) const fn bare(kind: FrameKind) -> Self {
        Self {
            kind,
            detail: 0,
            call: 0,
            timeout: 0,
        }
    }
}

/// A whole frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) header: Header,
    pub(crate) body: Bytes,
}

/// Bytes that no peer of this version sends. The connection has no next frame.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadFrame {
    /// A body longer than what the connection carries.
    #[error("a frame of {bytes} bytes, which exceeds the limit of {max} bytes")]
    TooLong {
        /// The announced length.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// A kind that is not known.
    #[error("a frame of unknown kind {0}")]
    UnknownKind(u8),
    /// A flag that is not known.
    #[error("a frame with unknown flags {0:#04x}")]
    Flags(u8),
    /// A compressed body that is not what it says.
    #[error("a frame that cannot be decompressed")]
    Compression,
    /// A shared message that is empty or truncated, or has too many requests.
    #[error("a malformed message of several requests or responses")]
    Message,
}

/// A timeout as a header holds it.
pub(crate) fn millis(timeout: Duration) -> u32 {
    u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX)
}

/// Writes a frame.
pub(crate) fn write(out: &mut BytesMut, header: Header, body: &[u8]) {
    write_flagged(out, header, 0, body);
}

/// Writes a frame, compressed if that is wanted and makes it shorter.
pub(crate) fn pack(out: &mut BytesMut, header: Header, body: &[u8], compress: bool) {
    let packed = (compress && COMPRESSED.contains(&body.len()))
        .then(|| lz4_flex::block::compress_prepend_size(body));
    match packed.filter(|packed| packed.len() < body.len()) {
        Some(packed) => write_flagged(out, header, LZ4, &packed),
        None => write(out, header, body),
    }
}

fn unpack(packed: &[u8], body_max: usize) -> Option<Bytes> {
    let (length, block) = lz4_flex::block::uncompressed_size(packed).ok()?;
    if length > body_max.min(*COMPRESSED.end()) {
        return None;
    }
    let body = lz4_flex::block::decompress(block, length).ok()?;
    (body.len() == length).then(|| body.into())
}

pub(crate) fn write_flagged(out: &mut BytesMut, header: Header, flags: u8, body: &[u8]) {
    let Ok(length) = u32::try_from(body.len()) else {
        unreachable!("a body of {} bytes passed the size check", body.len())
    };
    out.reserve(HEADER + body.len());
    let mut bytes = [0; HEADER];
    let mut head = &mut bytes[..];
    head.put_u32_le(length);
    head.put_u8(header.kind.number());
    head.put_u8(flags);
    head.put_u16_le(header.detail);
    head.put_u32_le(header.call);
    head.put_u32_le(header.timeout);
    out.extend_from_slice(&bytes);
    out.extend_from_slice(body);
}

/// For how much of the rest of its first frame `input` should have room, so that it is not copied
/// again and again while it grows. That is bounded by what has come, so a lie costs little.
pub(crate) fn room_for_rest(input: &[u8]) -> usize {
    const FACTOR: usize = 64;
    const BYTES_MAX: usize = 2 << 20;
    let length = input
        .first_chunk::<4>()
        .map_or(0, |length| u32::from_le_bytes(*length) as usize);
    let missing = length.saturating_sub(input.len().saturating_sub(HEADER));
    missing
        .min(input.len().saturating_mul(FACTOR))
        .min(BYTES_MAX)
}

/// What a frame announces before its body.
pub(crate) struct Front {
    pub(crate) header: Header,
    flags: u8,
    /// The bytes of the body on the wire.
    pub(crate) length: usize,
}

/// Reads the front of the next frame, if that has arrived.
#[inline]
pub(crate) fn read_front(input: &[u8]) -> Result<Option<Front>, BadFrame> {
    let Some(mut head) = input.get(..HEADER) else {
        return Ok(None);
    };
    let length = head.get_u32_le() as usize;
    let (kind, flags) = (head.get_u8(), head.get_u8());
    let (detail, call, timeout) = (head.get_u16_le(), head.get_u32_le(), head.get_u32_le());
    let found = FrameKind::ALL
        .into_iter()
        .find(|known| known.number() == kind);
    let kind = found.ok_or(BadFrame::UnknownKind(kind))?;
    if flags & !LZ4 != 0 {
        return Err(BadFrame::Flags(flags));
    }
    Ok(Some(Front {
        header: Header {
            kind,
            detail,
            call,
            timeout,
        },
        flags,
        length,
    }))
}

/// Takes the next frame from what has arrived; `None` until it is whole.
///
/// The length is looked at before anything is made for it, so a lie about it costs nothing.
pub(crate) fn take(input: &mut BytesMut, body_max: usize) -> Result<Option<Frame>, BadFrame> {
    let Some(Front {
        header,
        flags,
        length,
    }) = read_front(input)?
    else {
        return Ok(None);
    };
    if length > body_max {
        return Err(BadFrame::TooLong {
            bytes: length,
            max: body_max,
        });
    }
    if input.len() < HEADER + length {
        return Ok(None);
    }
    input.advance(HEADER);
    let body = input.split_to(length).freeze();
    Ok(Some(Frame {
        header,
        body: if flags == LZ4 {
            unpack(&body, body_max).ok_or(BadFrame::Compression)?
        } else {
            body
        },
    }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn header(kind: FrameKind) -> Header {
        Header {
            kind,
            detail: 0x0102,
            call: 0x0304_0506,
            timeout: 0x0708_090a,
        }
    }

    #[test]
    fn a_compressed_body_has_the_same_size_limit() {
        let (mut out, body) = (BytesMut::new(), [7; 5_000]);
        pack(&mut out, Header::bare(FrameKind::Request), &body, true);
        assert!(out.len() < 100);
        assert_eq!(
            take(&mut out.clone(), 5_000).unwrap().unwrap().body,
            body[..]
        );
        assert_eq!(take(&mut out.clone(), 4_999), Err(BadFrame::Compression));
        out[HEADER] += 1;
        assert_eq!(take(&mut out, 9_000), Err(BadFrame::Compression));
    }

    #[test]
    fn the_room_for_a_frame_is_bounded_by_what_has_come() {
        let mut whole = BytesMut::new();
        write(&mut whole, header(FrameKind::Request), &vec![7; 1 << 20]);
        for come in [32 << 10, 1 << 20, whole.len()] {
            assert_eq!(come + room_for_rest(&whole[..come]), whole.len());
        }
        assert_eq!(room_for_rest(&[]), 0);
        assert_eq!(room_for_rest(&[0xff; HEADER]), 1 << 10);
        assert_eq!(room_for_rest(&vec![0xff; 1 << 20]), 2 << 20);
    }

    #[test]
    fn the_bytes_of_a_frame() {
        let mut out = BytesMut::new();
        write(&mut out, header(FrameKind::Request), b"xyz");
        let expected = [
            3, 0, 0, 0, 2, 0, 2, 1, 6, 5, 4, 3, 10, 9, 8, 7, b'x', b'y', b'z',
        ];
        assert_eq!(out, expected.as_slice());
    }

    #[test]
    fn a_frame_is_there_when_its_last_byte_is() {
        let mut whole = BytesMut::new();
        for kind in FrameKind::ALL {
            write(&mut whole, header(kind), b"xyz");
        }
        let mut input = BytesMut::new();
        let mut found = Vec::new();
        for byte in whole {
            input.put_u8(byte);
            found.extend(take(&mut input, 3).unwrap());
        }
        assert_eq!(found.len(), FrameKind::ALL.len());
        for (frame, kind) in found.iter().zip(FrameKind::ALL) {
            assert_eq!((frame.header, &frame.body[..]), (header(kind), &b"xyz"[..]));
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_a_frame_or_an_error(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let mut input = BytesMut::from(&bytes[..]);
            while let Ok(Some(frame)) = take(&mut input, 32) {
                assert!(frame.body.len() <= 32);
            }
        }
    }
}
