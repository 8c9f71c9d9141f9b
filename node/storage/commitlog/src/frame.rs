//! Frames of the commit log: the bytes around one batch.
//!
//! The shard reserves the header and writes the body ([`append`]); the sync thread, which alone knows what is durable by
//! then, seals it ([`seal`]). Long values of a body are not copied: they are a [`SharedValue`] until they are written.
//! Layout in `docs/internals/storage-format.md`.
//!
//! # Invariants
//! * A frame starts at a multiple of [`ALIGN`] and is padded with zeros to one.
//! * [`parse`] never believes a length before it was compared with the bytes at hand, and no frame before its crc.

use bytes::Bytes;
use cql_types::length_u32;
use smallvec::SmallVec;

/// Frames start at multiples of this many bytes.
pub const ALIGN: usize = 8;

/// Bytes before the body.
pub const HEADER: usize = 32;

/// The content of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A batch of mutations.
    Mutations,
    /// A batch of mutations that is encrypted, and then its tag.
    Encrypted,
    /// Nothing: it stands behind the last frame and says that this one is durable. The next frame takes its place.
    End,
}

impl Kind {
    fn byte(self) -> u8 {
        match self {
            Self::Mutations => 1,
            Self::End => 2,
            Self::Encrypted => 3,
        }
    }

    fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            1 => Some(Self::Mutations),
            2 => Some(Self::End),
            3 => Some(Self::Encrypted),
            _ => None,
        }
    }
}

/// A frame that checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The frame's position in its log.
    pub sequence: u64,
    /// Every frame up to this sequence was durable when this one was written.
    pub durable_before: u64,
    /// What the body holds.
    pub kind: Kind,
    /// The record, which the log does not interpret.
    pub body: &'a [u8],
}

/// A long value that belongs into a body and is not copied there.
#[derive(Clone, Debug)]
pub struct SharedValue {
    /// Before which of the body's own bytes it belongs.
    pub at: usize,
    /// The value.
    pub bytes: Bytes,
}

/// Bytes of long values.
pub fn shared_bytes(shared: &[SharedValue]) -> usize {
    shared.iter().map(|value| value.bytes.len()).sum()
}

/// Frames, or one with long values, in the order in which they are written.
pub fn chunks<'a>(frames: &'a [u8], shared: &'a [SharedValue]) -> SmallVec<&'a [u8], 3> {
    let mut chunks = SmallVec::new();
    let mut written = 0;
    for value in shared {
        let at = HEADER + value.at;
        chunks.extend([frames.get(written..at).unwrap_or_default(), &value.bytes]);
        written = at;
    }
    chunks.push(frames.get(written..).unwrap_or_default());
    chunks
}

/// The bytes that a frame with this body takes in a segment.
pub fn size(body: usize) -> usize {
    (HEADER + body).next_multiple_of(ALIGN)
}

/// Appends an unsealed frame to `out`: header, what `body` writes, padding; all but what is shared.
pub fn append(
    out: &mut Vec<u8>,
    sequence: u64,
    kind: Kind,
    shared: &[SharedValue],
    body: impl FnOnce(&mut Vec<u8>),
) {
    let start = out.len();
    let mut header = [0_u8; HEADER];
    header[16..24].copy_from_slice(&sequence.to_le_bytes());
    header[28] = kind.byte();
    out.extend_from_slice(&header);
    body(out);
    let shared = shared_bytes(shared);
    let body = out.len() - start - HEADER + shared;
    if let Some(field) = out.get_mut(start..start + 4) {
        field.copy_from_slice(&length_u32(body).to_le_bytes());
    }
    out.resize(start + size(body) - shared, 0);
}

/// Completes the frame at the start of `bytes`: salt, distance to the durable position, crc. Returns how many of them are
/// its own.
///
/// `None` when the bytes are not an unsealed frame, which is a bug of the caller.
pub fn seal(bytes: &mut [u8], shared: &[SharedValue], salt: u64, durable: u64) -> Option<usize> {
    let length = u32_at(bytes, 0)? as usize;
    let sequence = u64_at(bytes, 16)?;
    let shared_len = shared_bytes(shared);
    let total = size(length).checked_sub(shared_len)?;
    let frame = bytes.get_mut(..total)?;
    let unsynced = sequence.checked_sub(durable).filter(|ahead| *ahead > 0);
    let Some(Ok(unsynced)) = unsynced.map(u32::try_from) else {
        panic!("frame {sequence} is not ahead of durable position {durable}");
    };
    frame.get_mut(8..16)?.copy_from_slice(&salt.to_le_bytes());
    frame
        .get_mut(24..28)?
        .copy_from_slice(&unsynced.to_le_bytes());
    let crc = checksum(frame.get(..HEADER + length - shared_len)?, shared)?;
    frame.get_mut(4..8)?.copy_from_slice(&crc.to_le_bytes());
    Some(total)
}

/// The mark behind the last frame once everything up to it is durable.
pub fn end(salt: u64, durable: u64) -> [u8; HEADER] {
    let mut frame = [0; HEADER];
    frame[8..16].copy_from_slice(&salt.to_le_bytes());
    frame[16..24].copy_from_slice(&durable.to_le_bytes());
    frame[28] = Kind::End.byte();
    let Some(crc) = checksum(&frame, &[]) else {
        unreachable!("a header has a checksum")
    };
    frame[4..8].copy_from_slice(&crc.to_le_bytes());
    frame
}

/// The frame at the start of `bytes` if it belongs to the segment with this salt and checks, and its size.
pub fn parse(bytes: &[u8], salt: u64) -> Option<(Frame<'_>, usize)> {
    if u64_at(bytes, 8)? != salt {
        return None;
    }
    let length = u32_at(bytes, 0)? as usize;
    let whole = bytes.get(..HEADER.checked_add(length)?)?;
    if checksum(whole, &[])? != u32_at(bytes, 4)? {
        return None;
    }
    let sequence = u64_at(bytes, 16)?;
    let frame = Frame {
        sequence,
        durable_before: sequence.checked_sub(u64::from(u32_at(bytes, 24)?))?,
        kind: Kind::from_byte(*bytes.get(28)?)?,
        body: whole.get(HEADER..)?,
    };
    Some((frame, size(length)))
}

/// The kind of the frame at the start of `bytes`, which need not be sealed.
pub(crate) fn kind_of(bytes: &[u8]) -> Option<Kind> {
    Kind::from_byte(*bytes.get(28)?)
}

/// As [`parse`], under the salt that the frame itself names: for segments whose header is damaged.
pub fn parse_without_header(bytes: &[u8]) -> Option<(Frame<'_>, usize)> {
    // Salts are odd and the last bytes of a header zero: that keeps the search for frames in other bytes cheap.
    let salt = u64_at(bytes, 8)?;
    let looks_like_one = salt % 2 == 1 && bytes.get(29..HEADER)? == [0; 3];
    looks_like_one.then(|| parse(bytes, salt)).flatten()
}

/// The crc of a whole frame without padding: everything but the crc itself.
fn checksum(frame: &[u8], shared: &[SharedValue]) -> Option<u32> {
    let chunks = chunks(frame, shared);
    let (first, others) = chunks.split_first()?;
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(first.get(..4)?);
    hasher.update(first.get(8..)?);
    others.iter().for_each(|chunk| hasher.update(chunk));
    Some(hasher.finalize())
}

/// Reads a little-endian `u32`; `None` if the bytes end before it does.
#[inline]
pub fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// Reads a little-endian `u64`; `None` if the bytes end before it does.
#[inline]
pub fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sealed(body: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        append(&mut out, 42, Kind::Mutations, &[], |out| {
            out.extend_from_slice(body)
        });
        assert_eq!(seal(&mut out, &[], 7, 40), Some(out.len()));
        out
    }

    #[test]
    fn a_frame_with_long_values_has_the_same_bytes() {
        let body: Vec<u8> = (0..90).collect();
        for [first, second, third, fourth] in [[0, 0, 90, 90], [0, 7, 8, 50], [3, 20, 20, 90]] {
            let shared = [(0, first..second), (third - second, third..fourth)];
            let shared = shared.map(|(behind, value)| SharedValue {
                at: first + behind,
                bytes: Bytes::copy_from_slice(&body[value]),
            });
            let mut out = Vec::new();
            append(&mut out, 42, Kind::Mutations, &shared, |out| {
                out.extend_from_slice(&body[..first]);
                out.extend_from_slice(&body[second..third]);
                out.extend_from_slice(&body[fourth..]);
            });
            assert_eq!(seal(&mut out, &shared, 7, 40), Some(out.len()));
            assert_eq!(chunks(&out, &shared).concat(), sealed(&body));
        }
    }

    #[test]
    fn a_sealed_frame_comes_back() {
        for length in 0..40 {
            let body = vec![9; length];
            let bytes = sealed(&body);
            assert_eq!(bytes.len() % ALIGN, 0);
            let (frame, taken) = parse(&bytes, 7).unwrap();
            assert_eq!(taken, bytes.len());
            assert_eq!(
                frame,
                Frame {
                    sequence: 42,
                    durable_before: 40,
                    kind: Kind::Mutations,
                    body: &body
                }
            );
        }
    }

    #[test]
    fn any_changed_bit_is_refused() {
        let good = sealed(b"some bytes");
        for bit in 0..(HEADER + 10) * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(parse(&bad, 7), None, "bit {bit}");
        }
        assert_eq!(parse(&good, 8), None);
        for cut in 0..HEADER + 10 {
            assert_eq!(parse(&good[..cut], 7), None);
        }
    }

    #[test]
    fn an_end_says_what_is_durable() {
        let (end, taken) = parse(&end(7, 42), 7)
            .map(|(end, taken)| ((end.kind, end.sequence, end.durable_before), taken))
            .unwrap();
        assert_eq!((end, taken), ((Kind::End, 42, 42), HEADER));
    }

    #[test]
    fn golden_frame() {
        let bytes = sealed(&[0xaa, 0xbb]);
        assert_eq!(bytes.len(), 40);
        assert_eq!(bytes[..4], [2, 0, 0, 0]);
        assert_eq!(bytes[8..16], [7, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(bytes[16..24], [42, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(
            bytes[24..],
            [2, 0, 0, 0, 1, 0, 0, 0, 0xaa, 0xbb, 0, 0, 0, 0, 0, 0]
        );
    }
}
