//! Segments: the checksummed pieces in which frames travel in version 5, once STARTUP is answered.
//!
//! ```text
//!  length (17 bits) [plain length (17 bits)] self-contained (1 bit) | CRC-24 | payload | CRC-32      all little-endian
//! ```
//!
//! A self-contained segment holds whole frames; a frame that is longer than a segment has several for itself.
//! Source: section 2 of Apache Cassandra's `native_protocol_v5.spec`.
//!
//! Cost: one more copy of each byte in either direction, and its checksum.

use bytes::{Buf, BufMut, BytesMut};
use crc::{Algorithm, CRC_24_OPENPGP, Crc};

use crate::compression::{COMPRESS_BYTES_MIN, Compression};
use crate::error::ProtocolError;
use crate::frame::HEADER;
use crate::version::Version;

const LENGTH_BITS: u32 = 17;
const PAYLOAD_MAX: usize = (1 << LENGTH_BITS) - 1;
const CRC24_BYTES: usize = 3;

static CRC24: Crc<u32> = Crc::<u32>::new(&Algorithm {
    poly: 0x97_4F0B,
    init: 0x87_5060,
    ..CRC_24_OPENPGP
});

fn crc32(payload: &[u8]) -> u32 {
    /// The checksum of `FA 2D 55 CA`, with which the protocol primes it.
    const PRIMED: u32 = 0x4477_7ED3;
    let mut crc = crc32fast::Hasher::new_with_initial(PRIMED);
    crc.update(payload);
    crc.finalize()
}

/// Whether these bytes end where a frame does.
fn are_whole(mut frames: &[u8]) -> bool {
    while let Some((&[.., a, b, c, d], rest)) = frames.split_first_chunk::<HEADER>() {
        match rest.get(u32::from_be_bytes([a, b, c, d]) as usize..) {
            Some(rest) => frames = rest,
            None => return false,
        }
    }
    frames.is_empty()
}

/// The form of a connection's segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Segments {
    /// Payloads are as they are.
    Plain,
    /// A payload may be a block of LZ4.
    Lz4,
}

impl Segments {
    /// Those of a connection that has negotiated this; `None` before version 5.
    ///
    /// # Errors
    /// Version 5 has no Snappy.
    pub fn negotiated(
        version: Version,
        compression: Option<Compression>,
    ) -> Result<Option<Self>, ProtocolError> {
        match compression {
            _ if !version.has_v5() => Ok(None),
            None => Ok(Some(Self::Plain)),
            Some(Compression::Lz4) => Ok(Some(Self::Lz4)),
            Some(Compression::Snappy) => Err(ProtocolError::Rule(
                "Snappy compression is not supported in protocol V5; use lz4, or version 4".into(),
            )),
        }
    }

    const fn header_bytes(self) -> usize {
        match self {
            Self::Plain => 3,
            Self::Lz4 => 5,
        }
    }

    /// Takes the next segment out of `input`, if it is whole, and appends its 128 KiB at most to `frames`; tells whether it did.
    ///
    /// # Errors
    /// The segment is damaged. Nobody can say then which requests were in it, so the connection must end.
    pub fn read(self, input: &mut BytesMut, frames: &mut BytesMut) -> Result<bool, ProtocolError> {
        let damaged =
            |what| ProtocolError::Rule(format!("CRC mismatch in the {what} of a segment").into());
        if input.len() < self.header_bytes() + CRC24_BYTES {
            return Ok(false);
        }
        let (mut header, mut rest) = input.split_at(self.header_bytes());
        if rest.get_uint_le(CRC24_BYTES) != u64::from(CRC24.checksum(header)) {
            return Err(damaged("header"));
        }
        let bits = cql_types::length_usize(header.get_uint_le(self.header_bytes()));
        let Some((payload, mut rest)) = rest.split_at_checked(bits & PAYLOAD_MAX) else {
            return Ok(false);
        };
        let Ok(crc) = rest.try_get_u32_le() else {
            return Ok(false);
        };
        if crc != crc32(payload) {
            return Err(damaged("payload"));
        }
        let upper = bits >> LENGTH_BITS;
        let expanded;
        let (plain, flags) = match (self, upper & PAYLOAD_MAX) {
            (Self::Plain, _) => (payload, upper),
            (Self::Lz4, 0) => (payload, upper >> LENGTH_BITS),
            (Self::Lz4, length) => {
                expanded = Compression::Lz4.expand(payload, length)?;
                (&expanded[..], upper >> LENGTH_BITS)
            }
        };
        // Its client would wait for an answer, and the node for the rest.
        if flags & 1 == 1 && !are_whole(plain) {
            return Err(ProtocolError::Rule(
                "A self-contained segment ends inside a frame".into(),
            ));
        }
        frames.extend_from_slice(plain);
        input.advance(input.len() - rest.len());
        Ok(true)
    }

    /// Begins to write whole frames that lie back to back.
    #[must_use]
    pub fn writer(self, frames: &[u8]) -> SegmentWriter<'_> {
        SegmentWriter {
            segments: self,
            frames,
            left_of_long: 0,
        }
    }

    fn write(self, plain: &[u8], is_self_contained: bool, out: &mut BytesMut) {
        let block = (self == Self::Lz4 && plain.len() >= COMPRESS_BYTES_MIN)
            .then(|| lz4_flex::block::compress(plain));
        let whole = u64::from(is_self_contained);
        let (payload, upper) = match (self, &block) {
            (Self::Plain, _) => (plain, whole),
            (Self::Lz4, Some(block)) if block.len() < plain.len() => {
                (&block[..], whole << LENGTH_BITS | plain.len() as u64)
            }
            (Self::Lz4, _) => (plain, whole << LENGTH_BITS),
        };
        let bits = (upper << LENGTH_BITS | payload.len() as u64).to_le_bytes();
        let (header, _) = bits.split_at(self.header_bytes());
        out.reserve(header.len() + CRC24_BYTES + payload.len() + size_of::<u32>());
        out.put_slice(header);
        out.put_uint_le(CRC24.checksum(header).into(), CRC24_BYTES);
        out.put_slice(payload);
        out.put_u32_le(crc32(payload));
    }
}

/// Puts frames into segments, one segment at a time, so that a long answer is never there twice.
#[derive(Debug)]
pub struct SegmentWriter<'f> {
    segments: Segments,
    frames: &'f [u8],
    left_of_long: usize,
}

/// How far a [`SegmentWriter`] has come.
#[derive(Clone, Copy, Debug)]
pub struct SegmentPosition {
    left: usize,
    left_of_long: usize,
}

impl SegmentWriter<'_> {
    /// Whether all frames are written.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.frames.is_empty()
    }

    /// How far it has come.
    #[must_use]
    pub fn position(&self) -> SegmentPosition {
        SegmentPosition {
            left: self.frames.len(),
            left_of_long: self.left_of_long,
        }
    }

    /// Goes on where an earlier writer of the same frames has stopped.
    ///
    /// # Panics
    /// The position is that of longer frames.
    pub fn seek(&mut self, position: SegmentPosition) {
        (_, self.frames) = self.frames.split_at(self.frames.len() - position.left);
        self.left_of_long = position.left_of_long;
    }

    /// Appends the next segment.
    ///
    /// # Panics
    /// The last frame is not whole.
    pub fn write_next(&mut self, out: &mut BytesMut) {
        let mut whole = 0;
        while self.left_of_long == 0 && whole < self.frames.len() {
            let (_, mut length) = self.frames.split_at(whole + HEADER - size_of::<u32>());
            let length = HEADER + length.get_u32() as usize;
            if whole + length <= PAYLOAD_MAX {
                whole += length;
            } else if whole == 0 {
                self.left_of_long = length;
            } else {
                break;
            }
        }
        let piece = self.left_of_long.min(PAYLOAD_MAX);
        self.left_of_long -= piece;
        let (payload, rest) = self.frames.split_at(whole + piece);
        self.segments.write(payload, piece == 0, out);
        self.frames = rest;
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn frame(length: usize) -> Vec<u8> {
        let body = cql_types::length_u32(length - HEADER).to_be_bytes();
        [5, 0, 0, 0, 5]
            .into_iter()
            .chain(body)
            .chain((0..251).cycle())
            .take(length)
            .collect()
    }

    fn written(segments: Segments, frames: &[u8]) -> BytesMut {
        let (mut writer, mut out) = (segments.writer(frames), BytesMut::new());
        while !writer.is_done() {
            writer.write_next(&mut out);
        }
        out
    }

    #[test]
    fn options_have_the_bytes_of_other_servers() {
        assert_eq!(
            format!("{:x}", written(Segments::Plain, &frame(HEADER))),
            "090002a4c8c10500000005000000001086284d"
        );
    }

    #[rstest]
    fn only_long_frames_are_cut(#[values(Segments::Plain, Segments::Lz4)] segments: Segments) {
        let frames = [9, 600, PAYLOAD_MAX, PAYLOAD_MAX + 1, 20]
            .map(frame)
            .concat();
        let (mut input, mut pieces) = (BytesMut::new(), Vec::new());
        for byte in written(segments, &frames) {
            input.put_u8(byte);
            let mut piece = BytesMut::new();
            if segments.read(&mut input, &mut piece).unwrap() {
                pieces.push(piece);
            }
        }
        assert_eq!(
            Vec::from_iter(pieces.iter().map(BytesMut::len)),
            [609, PAYLOAD_MAX, PAYLOAD_MAX, 1, 20]
        );
        assert_eq!(pieces.concat(), frames);
    }

    #[rstest]
    fn only_a_segment_that_says_so_may_end_inside_a_frame(
        #[values(Segments::Plain, Segments::Lz4)] segments: Segments,
        #[values(1, 600 + HEADER - 1, 1_199)] length: usize,
        #[values(false, true)] is_self_contained: bool,
    ) {
        let (frames, mut input) = (frame(600).repeat(2), BytesMut::new());
        segments.write(&frames[..length], is_self_contained, &mut input);
        let read = segments.read(&mut input, &mut BytesMut::new());
        assert_eq!(read.is_err(), is_self_contained);
    }

    #[rstest]
    fn every_flipped_bit_is_noticed(#[values(Segments::Plain, Segments::Lz4)] segments: Segments) {
        let good = written(segments, &frame(600));
        for bit in 0..8 * good.len() {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(segments.read(&mut bad, &mut BytesMut::new()).is_err());
        }
    }
}
