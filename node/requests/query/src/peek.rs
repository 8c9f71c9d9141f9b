//! Finds the statement id and the values of EXECUTE frames that wait in the input, without decoding
//! them. It validates nothing, so its results are only hints.

use bytes::BytesMut;
use cql_protocol::{Frame, FrameDecoder, Limits, Peer, Request};
use cql_types::Bound;

use crate::statement_id::StatementId;

const HEADER_BYTES: usize = 9;
const EXECUTE: u8 = 0x0A;

/// The frame flags for compression and a custom payload, either of which hides the body.
const OPAQUE: u8 = 0x01 | 0x04;

/// The query flags for values and for their names.
const VALUES: u8 = 0x01;
const NAMES: u8 = 0x40;

/// What the layout of an EXECUTE depends on. It is the same for all frames of a connection.
#[derive(Clone, Copy)]
pub(crate) struct ExecuteLayout {
    flag_bytes: usize,
    has_metadata_id: bool,
}

/// An EXECUTE with positional values.
pub(crate) struct PeekedExecute<'a> {
    pub(crate) id: &'a StatementId,
    count: u16,
    values: &'a [u8],
}

/// Splits the first frame off the input, if it is whole.
#[inline]
pub(crate) fn split_frame(input: &[u8]) -> Option<(&[u8], &[u8])> {
    let [.., a, b, c, d] = *input.first_chunk::<HEADER_BYTES>()?;
    let length = u32::from_be_bytes([a, b, c, d]) as usize;
    input.split_at_checked(length.checked_add(HEADER_BYTES)?)
}

impl ExecuteLayout {
    pub(crate) fn like(frame: &Frame) -> Self {
        Self {
            flag_bytes: if frame.version.has_v5() { 4 } else { 1 },
            has_metadata_id: frame.has_metadata_ids,
        }
    }

    #[inline]
    pub(crate) fn peek_execute(self, frame: &[u8]) -> Option<PeekedExecute<'_>> {
        let (&[_, flags, _, _, opcode, ..], body) = frame.split_first_chunk::<HEADER_BYTES>()?;
        if opcode != EXECUTE || flags & OPAQUE != 0 {
            return None;
        }
        let (id, mut rest) = split_short_bytes(body)?;
        if self.has_metadata_id {
            rest = split_short_bytes(rest)?.1;
        }
        // The consistency level comes first, and both flags are in the last byte of the flags.
        let (&[flags, high, low], values) =
            rest.get(1 + self.flag_bytes..)?.split_first_chunk::<3>()?;
        (flags & (VALUES | NAMES) == VALUES).then_some(PeekedExecute {
            id: <&StatementId>::try_from(id).ok()?,
            count: u16::from_be_bytes([high, low]),
            values,
        })
    }
}

#[inline]
fn split_short_bytes(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<2>()?;
    rest.split_at_checked(usize::from(u16::from_be_bytes(*length)))
}

impl<'a> PeekedExecute<'a> {
    /// The value of a marker, unless it is missing, null or unset.
    #[inline]
    pub(crate) fn marker_value(&self, marker: u16) -> Option<&'a [u8]> {
        if marker >= self.count {
            return None;
        }
        let mut rest = self.values;
        for _ in 0..marker {
            let (length, after) = rest.split_first_chunk::<4>()?;
            rest = after.get(usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0)..)?;
        }
        let (length, after) = rest.split_first_chunk::<4>()?;
        after.get(..usize::try_from(i32::from_be_bytes(*length)).ok()?)
    }
}

/// Peeks at any bytes, and compares the result with that of the decoder.
///
/// # Panics
/// If they differ for a valid request.
pub fn fuzz_peek(bytes: &[u8]) {
    compare_with_decoder(bytes);
}

/// Returns the number of values that were compared.
fn compare_with_decoder(mut bytes: &[u8]) -> usize {
    let mut decoder = FrameDecoder::new(Peer::Client, Limits::default());
    let (mut input, mut compared) = (BytesMut::from(bytes), 0);
    while let Some((raw, rest)) = split_frame(bytes) {
        bytes = rest;
        for (flag_bytes, has_metadata_id) in [(1, false), (1, true), (4, true)] {
            let layout = ExecuteLayout {
                flag_bytes,
                has_metadata_id,
            };
            std::hint::black_box(layout.peek_execute(raw).and_then(|one| one.marker_value(2)));
        }
        let Ok(Some(frame)) = decoder.decode(&mut input) else {
            break;
        };
        assert_eq!(input.len(), rest.len());
        let peeked = ExecuteLayout::like(&frame).peek_execute(raw);
        let (Some(peeked), Ok(request)) = (peeked, Request::decode(&frame)) else {
            continue;
        };
        let Request::Execute(execute) = request else {
            unreachable!("another request was taken for an EXECUTE")
        };
        assert_eq!(peeked.id.as_slice(), execute.id);
        for marker in 0..=peeked.count.min(32) {
            let expected = match execute.parameters.values.get(usize::from(marker)) {
                Some(Bound::Value(value)) => Some(value),
                Some(Bound::Null | Bound::Unset) | None => None,
            };
            assert_eq!(peeked.marker_value(marker), expected);
            compared += usize::from(expected.is_some());
        }
    }
    compared
}

#[cfg(test)]
mod tests {
    use cql_protocol::{Consistency, OutgoingParameters, OutgoingValues, RequestEncoder, Version};
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn peeking_agrees_with_the_decoder_on_whole_and_damaged_frames() {
        let (mut rng, data) = (SeededRng::new(1), Vec::from_iter(0..40_u8));
        for _ in 0..3_000 {
            let version = [Version::V4, Version::V5][rng.index(2)];
            let encoder = RequestEncoder {
                version,
                compression: None,
            };
            let (mut input, mut expected) = (BytesMut::new(), 0);
            for _ in 0..3 {
                let mut values: Vec<Bound<&[u8]>> = Vec::new();
                for _ in 0..rng.index(6) {
                    let kind = rng.index(4);
                    expected += usize::from(kind > 1);
                    values.push(match kind {
                        0 => Bound::Null,
                        1 => Bound::Unset,
                        _ => Bound::Value(&data[rng.index(41)..]),
                    });
                }
                let mut parameters = OutgoingParameters::new(Consistency::One);
                parameters.values = OutgoingValues::Positional(&values);
                parameters.metadata_id = version.has_v5().then_some(&data[..16]);
                encoder.execute(&mut input, 1, &data[3..19], &parameters);
                encoder.options(&mut input, 2);
            }
            assert_eq!(compare_with_decoder(&input), expected);
            for _ in 0..4 {
                let at = rng.index(input.len());
                input[at] ^= 1_u8 << rng.index(8);
                fuzz_peek(&input);
                fuzz_peek(&input[..at]);
            }
        }
    }
}
