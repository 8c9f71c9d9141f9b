//! Numbers and byte strings, and their reading from bytes that may be malformed.

use std::cmp::Ordering;

/// Bytes that break the format although their checksum is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// Appends a number as LEB128.
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "it takes the low bits")]
pub(crate) fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
pub(crate) fn put_length(out: &mut Vec<u8>, length: usize) {
    put_varint(out, length as u64);
}

#[inline]
pub(crate) fn take_byte(input: &mut &[u8]) -> Result<u8, Malformed> {
    input.split_off_first().copied().ok_or(Malformed)
}

#[inline]
pub(crate) fn take<'a>(input: &mut &'a [u8], bytes: usize) -> Result<&'a [u8], Malformed> {
    let (taken, rest) = input.split_at_checked(bytes).ok_or(Malformed)?;
    *input = rest;
    Ok(taken)
}

#[inline]
pub(crate) fn take_varint(input: &mut &[u8]) -> Result<u64, Malformed> {
    let mut number = 0;
    for step in 0..10 {
        let byte = take_byte(input)?;
        number |= u64::from(byte & 0x7f) << (7 * step);
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(Malformed)
}

/// Takes a varint below 2^32, so that sums of a few cannot overflow.
#[inline]
pub(crate) fn take_length(input: &mut &[u8]) -> Result<usize, Malformed> {
    if let Some((&byte @ ..0x80, rest)) = input.split_first() {
        *input = rest;
        return Ok(usize::from(byte));
    }
    let length = u32::try_from(take_varint(input)?).map_err(|_| Malformed)?;
    Ok(length as usize)
}

/// Narrows a length within a block, which the limits of keys and values keep far below 4 GiB.
pub(crate) fn narrow(length: usize) -> u32 {
    u32::try_from(length).expect("a block is shorter than 4 GiB")
}

/// The number of bytes with which both begin.
#[inline]
pub(crate) fn common_prefix(a: &[u8], b: &[u8]) -> usize {
    let mut common = 0;
    for (a, b) in a.as_chunks::<8>().0.iter().zip(b.as_chunks::<8>().0) {
        let difference = u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b);
        if difference != 0 {
            return common + difference.trailing_zeros() as usize / 8;
        }
        common += 8;
    }
    let length = a.len().min(b.len());
    // The last eight bytes overlap those that are known to be equal. Neighbouring keys mostly differ there.
    let last = |bytes: &[u8]| Some(u64::from_le_bytes(*bytes.get(..length)?.last_chunk()?));
    if let (Some(a), Some(b)) = (last(a), last(b)) {
        return length - 8 + (a ^ b).trailing_zeros() as usize / 8;
    }
    let rest = a.iter().zip(b);
    rest.take_while(|(a, b)| a == b).count()
}

/// The first eight bytes as a number, padded with zeros. Where two such numbers differ, they order as the bytes do.
#[inline]
pub(crate) fn front(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(front) => u64::from_be_bytes(*front),
        None => (bytes.iter().zip((0..8).rev())).fold(0, |front, (byte, place)| {
            front | u64::from(*byte) << (8 * place)
        }),
    }
}

/// Compares keys that mostly differ in their first eight bytes, which then needs no call of `memcmp`.
#[inline]
pub(crate) fn compare(a: &[u8], b: &[u8]) -> Ordering {
    match (a.first_chunk::<8>(), b.first_chunk::<8>()) {
        (Some(a), Some(b)) if a != b => u64::from_be_bytes(*a).cmp(&u64::from_be_bytes(*b)),
        _ => a.cmp(b),
    }
}
