//! Frames: what stands on the wire between two nodes.
//!
//! ```text
//!  0  length   u32   bytes of the body
//!  4  kind     u8    see [`Kind`]
//!  5  flags    u8    1: the body is its length, u32, and a block of LZ4; any other means something that this version does not know
//!  6  detail   u16   the verb of a request or notice, the reason of a failure
//!  8  call     u32   which call; its answer has the same number
//! 12  wait     u32   milliseconds that the asker waits
//! 16  body
//! ```
//!
//! Numbers are little-endian. The time to wait is relative, so clocks need not agree.

use std::fmt;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

/// The bytes before a body.
pub(crate) const HEADER: usize = 16;

/// The flag of a compressed body.
const LZ4: u8 = 1;

/// Shorter bodies gain little, and longer ones would hold up their shard.
const COMPRESSED: std::ops::RangeInclusive<usize> = 256..=2 << 20;

/// The type of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The first of a connection: who is there.
    Hello,
    /// The answer to a hello that is not welcome, in words.
    Refusal,
    /// A request.
    Ask,
    /// The answer to a request.
    Answer,
    /// Why there is no answer.
    Failure,
    /// A request that wants no answer.
    Notice,
    /// Nobody waits for an answer any more.
    GiveUp,
    /// Is there somebody? The answer is the same frame.
    Beat,
}

impl Kind {
    const ALL: [Self; 8] = [
        Self::Hello,
        Self::Refusal,
        Self::Ask,
        Self::Answer,
        Self::Failure,
        Self::Notice,
        Self::GiveUp,
        Self::Beat,
    ];

    const fn number(self) -> u8 {
        match self {
            Self::Hello => 0,
            Self::Refusal => 1,
            Self::Ask => 2,
            Self::Answer => 3,
            Self::Failure => 4,
            Self::Notice => 5,
            Self::GiveUp => 6,
            Self::Beat => 7,
        }
    }
}

/// A frame without its body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) kind: Kind,
    pub(crate) detail: u16,
    pub(crate) call: u32,
    pub(crate) wait: u32,
}

impl Header {
    /// A frame of which only the kind counts.
    pub(crate) const fn bare(kind: Kind) -> Self {
        Self {
            kind,
            detail: 0,
            call: 0,
            wait: 0,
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
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BadFrame {
    /// A body longer than what the connection carries.
    TooLong { bytes: usize, max: usize },
    /// A kind that is not known.
    Kind(u8),
    /// A flag that is not known.
    Flags(u8),
    /// A compressed body that is not what it says.
    Compression,
}

impl fmt::Display for BadFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong { bytes, max } => {
                write!(f, "a frame of {bytes} bytes, where {max} are allowed")
            }
            Self::Compression => f.write_str("a frame that cannot be decompressed"),
            Self::Kind(kind) => write!(f, "a frame of the unknown kind {kind}"),
            Self::Flags(flags) => write!(f, "a frame with the unknown flags {flags:#04x}"),
        }
    }
}

/// Writes a frame.
pub(crate) fn write(out: &mut BytesMut, header: Header, body: &[u8]) {
    write_flagged(out, header, 0, body);
}

/// Writes a frame, compressed if that is wanted and makes it shorter.
pub(crate) fn pack(out: &mut BytesMut, header: Header, body: &[u8], compresses: bool) {
    let packed = (compresses && COMPRESSED.contains(&body.len()))
        .then(|| lz4_flex::compress_prepend_size(body));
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
    let body = lz4_flex::decompress(block, length).ok()?;
    (body.len() == length).then(|| body.into())
}

fn write_flagged(out: &mut BytesMut, header: Header, flags: u8, body: &[u8]) {
    let Ok(length) = u32::try_from(body.len()) else {
        unreachable!("a body of {} bytes was let through", body.len())
    };
    out.reserve(HEADER + body.len());
    out.put_u32_le(length);
    out.put_u8(header.kind.number());
    out.put_u8(flags);
    out.put_u16_le(header.detail);
    out.put_u32_le(header.call);
    out.put_u32_le(header.wait);
    out.put_slice(body);
}

/// Takes the next frame from what has arrived; `None` until it is whole.
///
/// The length is looked at before anything is made for it, so a lie about it costs nothing.
pub(crate) fn take(input: &mut BytesMut, body_max: usize) -> Result<Option<Frame>, BadFrame> {
    let Some(mut head) = input.get(..HEADER) else {
        return Ok(None);
    };
    let length = head.get_u32_le() as usize;
    let (kind, flags) = (head.get_u8(), head.get_u8());
    let (detail, call, wait) = (head.get_u16_le(), head.get_u32_le(), head.get_u32_le());
    let found = Kind::ALL.into_iter().find(|known| known.number() == kind);
    let kind = found.ok_or(BadFrame::Kind(kind))?;
    if flags & !LZ4 != 0 {
        return Err(BadFrame::Flags(flags));
    }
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
        header: Header {
            kind,
            detail,
            call,
            wait,
        },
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

    fn header(kind: Kind) -> Header {
        Header {
            kind,
            detail: 0x0102,
            call: 0x0304_0506,
            wait: 0x0708_090a,
        }
    }

    #[test]
    fn a_compressed_body_gets_no_more_room_than_another() {
        let (mut out, body) = (BytesMut::new(), [7; 5_000]);
        pack(&mut out, Header::bare(Kind::Ask), &body, true);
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
    fn the_bytes_of_a_frame() {
        let mut out = BytesMut::new();
        write(&mut out, header(Kind::Ask), b"xyz");
        let expected = [
            3, 0, 0, 0, 2, 0, 2, 1, 6, 5, 4, 3, 10, 9, 8, 7, b'x', b'y', b'z',
        ];
        assert_eq!(out, expected.as_slice());
    }

    #[test]
    fn a_frame_is_there_when_its_last_byte_is() {
        let mut whole = BytesMut::new();
        for kind in Kind::ALL {
            write(&mut whole, header(kind), b"xyz");
        }
        let mut input = BytesMut::new();
        let mut found = Vec::new();
        for byte in whole {
            input.put_u8(byte);
            found.extend(take(&mut input, 3).unwrap());
        }
        assert_eq!(found.len(), Kind::ALL.len());
        for (frame, kind) in found.iter().zip(Kind::ALL) {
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
