//! Values that are the store's own: numbers, and the lengths inside of cut lists.
//!
//! Rows, partition headers and chunks of range tombstones have the bytes that `cql_mutation` gives them.

use cql_mutation::{PartitionHeader, RowBuf};
use cql_types::length_u32;
use node_commitlog::frame::{u32_at, u64_at};

use crate::error::StorageError;

/// The format byte of a cut list.
pub const CUT_LIST: u8 = 65;
/// The format byte of a number.
const NUMBER: u8 = 66;

/// A chunk of range tombstones is at most this long, unless one tombstone is longer.
pub const CHUNK_BYTES: usize = 4096;

/// Appends a length and the bytes.
#[inline]
pub fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&length_u32(bytes.len()).to_le_bytes());
    out.extend_from_slice(bytes);
}

/// The inverse of [`put_bytes`]; moves `at` behind it.
#[inline]
pub fn take_bytes<'a>(bytes: &'a [u8], at: &mut usize) -> Option<&'a [u8]> {
    let length = u32_at(bytes, *at)? as usize;
    let start = *at + 4;
    let taken = bytes.get(start..start.checked_add(length)?)?;
    *at = start + length;
    Some(taken)
}

/// Encodes the value of a metadata key.
pub fn encode_number(number: u64) -> [u8; 9] {
    let mut out = [NUMBER; 9];
    out[1..].copy_from_slice(&number.to_le_bytes());
    out
}

/// The inverse of [`encode_number`].
pub fn decode_number(value: &[u8]) -> Result<u64, StorageError> {
    match (value.first(), u64_at(value, 1), value.len()) {
        (Some(&NUMBER), Some(number), 9) => Ok(number),
        _ => Err(StorageError::corrupt("a storage metadata value")),
    }
}

/// Decodes the value of a partition's header.
#[inline]
pub fn decode_header(bytes: &[u8]) -> Result<PartitionHeader<'_>, StorageError> {
    PartitionHeader::decode(bytes)
        .map_err(|why| StorageError::undecodable("a partition header", why))
}

/// As [`decode_header`], but it trusts the elements of static collections.
#[inline]
pub fn decode_header_for_read(bytes: &[u8]) -> Result<PartitionHeader<'_>, StorageError> {
    PartitionHeader::decode_for_read(bytes)
        .map_err(|why| StorageError::undecodable("a partition header", why))
}

/// Checks a stored row, and copies it.
#[inline]
pub fn owned_row(bytes: &[u8]) -> Result<RowBuf, StorageError> {
    RowBuf::parse(bytes).map_err(|why| StorageError::undecodable("a row", why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_come_back() {
        assert_eq!(decode_number(&encode_number(u64::MAX)).unwrap(), u64::MAX);
        assert!(decode_number(&[NUMBER, 1]).is_err());
    }

    #[test]
    fn lengths_are_checked() {
        let mut out = Vec::new();
        put_bytes(b"abc", &mut out);
        let mut at = 0;
        assert_eq!(take_bytes(&out, &mut at), Some(b"abc".as_slice()));
        assert_eq!(at, out.len());
        assert_eq!(take_bytes(&out[..6], &mut 0), None);
        assert_eq!(take_bytes(&[0xff; 4], &mut 0), None);
    }
}
