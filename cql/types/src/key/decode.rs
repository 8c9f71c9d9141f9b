//! From ordered bytes back to serialized values.

use uuid::Uuid;

use super::encode::is_escaped;
use super::marks::{
    ESCAPE, NEXT, NEXT_EMPTY, NEXT_EMPTY_DESC, NEXT_NULL, TERMINATOR, ZERO_LAST, ZERO_MORE,
};
use crate::id::{timeuuid_from_order, uuid_from_order};
use crate::partition_key::KeyError;
use crate::ty::{ComponentOrder, CqlType};
use crate::vint;

/// Reads what [`encode_partition_key`](super::encode_partition_key) wrote at the front of `input`:
/// the serialized key, and what follows it.
///
/// # Errors
/// [`KeyError::Malformed`] if `input` does not start with an encoded partition key.
pub fn decode_partition_key(input: &[u8]) -> Result<(Vec<u8>, &[u8]), KeyError> {
    let mut key = Vec::with_capacity(input.len());
    let rest = decode_partition_key_into(input, &mut key)?;
    Ok((key, rest))
}

/// As [`decode_partition_key`], appending the key to `out`.
///
/// # Errors
/// As [`decode_partition_key`].
pub fn decode_partition_key_into<'a>(
    input: &'a [u8],
    out: &mut Vec<u8>,
) -> Result<&'a [u8], KeyError> {
    let mut reader = Reader::new(input);
    reader.unescape(out)?;
    reader.expect(TERMINATOR)?;
    Ok(reader.rest())
}

/// The encoded partition key at the front of `input`, and what follows it. Copies nothing.
///
/// # Errors
/// [`KeyError::Malformed`] if `input` does not start with an encoded partition key.
#[inline]
pub fn split_partition_key(input: &[u8]) -> Result<(&[u8], &[u8]), KeyError> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    const MORE_ZEROS: u64 = u64::from_le_bytes([ZERO_MORE; 8]);
    const _: () = assert!(ESCAPE == 0, "the search is for zero bytes");
    let mut at = 0;
    // Each stored key passes here several times, so this takes eight bytes in a step.
    loop {
        let word = word_at(input, at);
        // The lowest of these bits is in the first zero byte.
        let escapes = word.wrapping_sub(ONES) & !word & (ONES << 7);
        if escapes == 0 {
            at += 8;
            continue;
        }
        at += escapes.trailing_zeros() as usize / 8 + 1;
        while input.get(at) == Some(&ZERO_MORE) {
            at += (word_at(input, at) ^ MORE_ZEROS).trailing_zeros() as usize / 8;
        }
        // A zero byte followed by neither of its escapes ends the key.
        match input.get(at) {
            Some(&ZERO_LAST) => at += 1,
            Some(&TERMINATOR) => return Ok(input.split_at(at + 1)),
            _ => return Err(malformed("unterminated partition key")),
        }
    }
}

/// The eight bytes from `at` on, the first as the lowest. Those behind the end are zero.
#[inline]
fn word_at(input: &[u8], at: usize) -> u64 {
    let rest = input.get(at..).unwrap_or_default();
    if let Some(word) = rest.first_chunk::<8>() {
        u64::from_le_bytes(*word)
    } else if let Some(last) = input.last_chunk::<8>() {
        // One shift by all 64 bits would overflow.
        (u64::from_le_bytes(*last) >> 8) >> (8 * (7 - rest.len()))
    } else {
        rest.iter()
            .rfold(0, |word: u64, byte| (word << 8) | u64::from(*byte))
    }
}

/// Reads a whole clustering: one serialized value for each column, equal in CQL to what was encoded.
///
/// # Errors
/// [`KeyError::Malformed`] if the bytes are not an encoded clustering of these types.
pub fn decode_clustering(
    types: &[(CqlType, ComponentOrder)],
    input: &[u8],
) -> Result<Vec<Vec<u8>>, KeyError> {
    let mut decoder = ClusteringDecoder::new(types, input);
    let mut values = Vec::with_capacity(types.len());
    loop {
        let mut value = Vec::new();
        if decoder.next_into(&mut value)? {
            values.push(value);
        } else {
            return Ok(values);
        }
    }
}

/// Reads what [`encode_value`](super::encode_value) wrote and appends the serialized value, equal in CQL.
///
/// # Errors
/// [`KeyError::Malformed`]; `out` may then hold part of the value.
pub fn decode_value(ty: &CqlType, input: &[u8], out: &mut Vec<u8>) -> Result<(), KeyError> {
    let mut reader = Reader {
        fills_added: false,
        ..Reader::new(input)
    };
    reader.unframed(ty, out)?;
    reader.expect(TERMINATOR)?;
    match reader.rest() {
        [] => Ok(()),
        _ => Err(malformed("bytes after the end of the value")),
    }
}

/// Reads a clustering column by column into a buffer of the caller's.
#[derive(Debug)]
pub struct ClusteringDecoder<'a> {
    types: std::slice::Iter<'a, (CqlType, ComponentOrder)>,
    reader: Reader<'a>,
}

impl<'a> ClusteringDecoder<'a> {
    /// A decoder at the first column of an encoded clustering.
    #[must_use]
    #[inline]
    pub fn new(types: &'a [(CqlType, ComponentOrder)], input: &'a [u8]) -> Self {
        Self {
            types: types.iter(),
            reader: Reader::new(input),
        }
    }

    /// Appends the serialized value of the next column. False after the last one, when the end of the key
    /// was checked and nothing appended.
    ///
    /// # Errors
    /// [`KeyError::Malformed`]; `out` may then hold part of a value.
    #[inline(always)]
    pub fn next_into(&mut self, out: &mut Vec<u8>) -> Result<bool, KeyError> {
        let Some((ty, order)) = self.types.next() else {
            self.reader.expect(TERMINATOR)?;
            return match self.reader.rest() {
                [] => Ok(false),
                _ => Err(malformed("bytes after the end of the clustering")),
            };
        };
        let empty = match order {
            ComponentOrder::Asc => NEXT_EMPTY,
            ComponentOrder::Desc => NEXT_EMPTY_DESC,
        };
        match self.reader.next()? {
            NEXT => {
                self.reader.invert = if *order == ComponentOrder::Desc {
                    0xff
                } else {
                    0
                };
                // The usual types of a time series, without the call.
                match ty {
                    CqlType::Int => self.reader.signed::<4>(out)?,
                    CqlType::Timestamp => self.reader.signed::<8>(out)?,
                    CqlType::BigInt => out.extend_from_slice(&self.reader.integer()?.to_be_bytes()),
                    _ => self.reader.payload(ty, out)?,
                }
                self.reader.invert = 0;
            }
            mark if mark == empty && !is_escaped(ty) => {}
            _ => return Err(malformed("unknown marker before a clustering column")),
        }
        Ok(true)
    }

    pub(super) fn rest(&self) -> &'a [u8] {
        self.reader.rest()
    }

    /// Passes the remaining columns and the end of the key, and returns what follows. The key of a table without clustering
    /// columns may be empty.
    ///
    /// # Errors
    /// [`KeyError::Malformed`].
    pub fn skip_key(mut self) -> Result<&'a [u8], KeyError> {
        let mut value = Vec::new();
        while self.types.len() > 0 {
            value.clear();
            self.next_into(&mut value)?;
        }
        let rest = self.reader.rest();
        Ok(rest.strip_prefix(&[TERMINATOR]).unwrap_or(rest))
    }
}

pub(super) const fn malformed(what: &'static str) -> KeyError {
    KeyError::Malformed { what }
}

/// Bytes, inverted or not.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    pub(super) input: &'a [u8],
    pub(super) invert: u8,
    /// Whether nulls at the end of a user type are written also for fields that were added to it.
    fills_added: bool,
}

impl<'a> Reader<'a> {
    #[inline]
    const fn new(input: &'a [u8]) -> Self {
        Self {
            input,
            invert: 0,
            fills_added: true,
        }
    }

    const fn rest(&self) -> &'a [u8] {
        self.input
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.input.first().map(|byte| byte ^ self.invert)
    }

    #[inline]
    pub(super) fn next(&mut self) -> Result<u8, KeyError> {
        let Some((first, rest)) = self.input.split_first() else {
            return Err(malformed("truncated key"));
        };
        self.input = rest;
        Ok(first ^ self.invert)
    }

    fn expect(&mut self, byte: u8) -> Result<(), KeyError> {
        if self.next()? == byte {
            Ok(())
        } else {
            Err(malformed("unterminated key"))
        }
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Result<[u8; N], KeyError> {
        let (bytes, rest) = self
            .input
            .split_first_chunk::<N>()
            .ok_or(malformed("truncated key"))?;
        self.input = rest;
        Ok(bytes.map(|byte| byte ^ self.invert))
    }

    pub(super) fn copy(&mut self, len: usize, out: &mut Vec<u8>) -> Result<(), KeyError> {
        let (bytes, rest) = self
            .input
            .split_at_checked(len)
            .ok_or(malformed("truncated key"))?;
        self.input = rest;
        out.extend(bytes.iter().map(|byte| byte ^ self.invert));
        Ok(())
    }

    fn pair(&mut self) -> Result<(u64, u64), KeyError> {
        Ok((
            u64::from_be_bytes(self.array()?),
            u64::from_be_bytes(self.array()?),
        ))
    }

    /// A value of `ty` whose mark has been read.
    fn payload(&mut self, ty: &CqlType, out: &mut Vec<u8>) -> Result<(), KeyError> {
        match ty {
            CqlType::Ascii
            | CqlType::Blob
            | CqlType::Custom(_)
            | CqlType::Duration
            | CqlType::Inet
            | CqlType::Text => {
                self.unescape(out)?;
            }
            CqlType::TinyInt => self.signed::<1>(out)?,
            CqlType::SmallInt => self.signed::<2>(out)?,
            CqlType::Int => self.signed::<4>(out)?,
            CqlType::Timestamp => self.signed::<8>(out)?,
            CqlType::BigInt | CqlType::Counter => {
                let value = self.integer()?;
                out.extend(value.to_be_bytes());
            }
            CqlType::Date => out.extend(self.array::<4>()?),
            CqlType::Time => out.extend(self.array::<8>()?),
            CqlType::Boolean => out.extend(self.array::<1>()?),
            CqlType::Float => {
                let bits = u32::from_be_bytes(self.array()?);
                let flip = if bits >> 31 == 1 { 1 << 31 } else { u32::MAX };
                out.extend((bits ^ flip).to_be_bytes());
            }
            CqlType::Double => {
                let bits = u64::from_be_bytes(self.array()?);
                let flip = if bits >> 63 == 1 { 1 << 63 } else { u64::MAX };
                out.extend((bits ^ flip).to_be_bytes());
            }
            CqlType::TimeUuid => out.extend(Uuid::into_bytes(timeuuid_from_order(self.pair()?))),
            CqlType::Uuid => out.extend(Uuid::into_bytes(uuid_from_order(self.pair()?))),
            CqlType::Varint => self.varint(out)?,
            CqlType::Decimal => self.decimal(out)?,
            CqlType::List { element, .. } | CqlType::Set { element, .. } => {
                self.counted(&[element], out)?;
            }
            CqlType::Map { key, value, .. } => self.counted(&[key, value], out)?,
            CqlType::Tuple(parts) => self.fields(parts.iter(), parts.len(), out)?,
            CqlType::Udt { def, .. } => {
                let left_out = if self.fills_added { 0 } else { def.added };
                self.fields(
                    def.fields.iter().map(|(_, ty)| ty),
                    def.fields.len() - left_out,
                    out,
                )?;
            }
            CqlType::Vector {
                element,
                dimensions,
            } => {
                self.vector(element, *dimensions, out)?;
            }
        }
        Ok(())
    }

    fn unescape(&mut self, out: &mut Vec<u8>) -> Result<(), KeyError> {
        // A scan does this for each partition key, so it keeps its place out of `self` meanwhile.
        let (invert, mut rest) = (self.invert, self.input);
        loop {
            let plain = rest.iter().position(|byte| byte ^ invert == ESCAPE);
            let Some((plain, [_escape, after @ ..])) = plain.map(|plain| rest.split_at(plain))
            else {
                return Err(malformed("unterminated value"));
            };
            if invert == 0 {
                out.extend_from_slice(plain);
            } else {
                out.extend(plain.iter().map(|byte| byte ^ invert));
            }
            rest = after;
            while let [byte, after @ ..] = rest
                && byte ^ invert == ZERO_MORE
            {
                out.push(0);
                rest = after;
            }
            match rest {
                [byte, after @ ..] if byte ^ invert == ZERO_LAST => {
                    out.push(0);
                    rest = after;
                }
                _ => break,
            }
        }
        self.input = rest;
        Ok(())
    }

    #[inline]
    fn signed<const N: usize>(&mut self, out: &mut Vec<u8>) -> Result<(), KeyError> {
        let mut bytes = self.array::<N>()?;
        if let [first, ..] = &mut bytes[..] {
            *first ^= 0x80;
        }
        out.extend(bytes);
        Ok(())
    }

    /// A list, set or map: elements of `types` in turn, then the end; written with their count.
    fn counted(&mut self, types: &[&CqlType], out: &mut Vec<u8>) -> Result<(), KeyError> {
        let count_at = reserve_len(out);
        let mut count = 0_usize;
        while self.peek() != Some(TERMINATOR) {
            for ty in types {
                self.nullable(ty, out)?;
            }
            count += 1;
        }
        self.next()?;
        patch_len(out, count_at, count)
    }

    /// The fields that were encoded, and nulls behind them until there are `least`.
    fn fields<'t>(
        &mut self,
        types: impl Iterator<Item = &'t CqlType>,
        least: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), KeyError> {
        for (index, ty) in types.enumerate() {
            if self.peek() != Some(TERMINATOR) {
                self.nullable(ty, out)?;
            } else if index < least {
                out.extend([0xff; 4]);
            }
        }
        self.expect(TERMINATOR)
    }

    fn vector(&mut self, ty: &CqlType, dimensions: u16, out: &mut Vec<u8>) -> Result<(), KeyError> {
        let with_len = ty.vector_element_len().is_none();
        for _ in 0..dimensions {
            let start = out.len();
            self.unframed(ty, out)?;
            if with_len {
                // The length goes before the value, and its own length is known only now.
                let end = out.len();
                vint::push_unsigned((end - start) as u64, out);
                let len_len = out.len() - end;
                if let Some(element) = out.get_mut(start..) {
                    element.rotate_right(len_len);
                }
            }
        }
        self.expect(TERMINATOR)
    }

    /// As [`Reader::element`], or the mark of a null.
    fn nullable(&mut self, ty: &CqlType, out: &mut Vec<u8>) -> Result<(), KeyError> {
        if self.peek() != Some(NEXT_NULL) {
            return self.element(ty, out);
        }
        self.next()?;
        out.extend([0xff; 4]);
        Ok(())
    }

    /// A mark and a value, written with its length before it.
    fn element(&mut self, ty: &CqlType, out: &mut Vec<u8>) -> Result<(), KeyError> {
        let len_at = reserve_len(out);
        self.unframed(ty, out)?;
        let len = out.len() - len_at - 4;
        patch_len(out, len_at, len)
    }

    fn unframed(&mut self, ty: &CqlType, out: &mut Vec<u8>) -> Result<(), KeyError> {
        match self.next()? {
            NEXT => self.payload(ty, out),
            NEXT_EMPTY if !is_escaped(ty) => Ok(()),
            _ => Err(malformed("unknown marker before a value")),
        }
    }
}

fn reserve_len(out: &mut Vec<u8>) -> usize {
    out.extend([0; 4]);
    out.len() - 4
}

fn patch_len(out: &mut [u8], at: usize, len: usize) -> Result<(), KeyError> {
    let len = i32::try_from(len).map_err(|_| malformed("a value that is too long"))?;
    if let Some(place) = out
        .get_mut(at..)
        .and_then(|tail| tail.first_chunk_mut::<4>())
    {
        *place = len.to_be_bytes();
    }
    Ok(())
}
