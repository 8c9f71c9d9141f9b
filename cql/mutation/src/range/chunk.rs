//! Range tombstones as bytes: in updates, and in the chunks that the engine keeps.

use cql_types::{Seconds, WriteTime};

use super::{RangeTombstoneRef, RangeTombstones};
use crate::codec::{
    DecodeError, OrTruncated as _, Reader, bytes_len, put_bytes, put_signed, put_varint,
};
use crate::row::Deletion;

/// The format byte of a chunk of range tombstones, as stored.
pub const RANGE_CHUNK_FORMAT: u8 = 1;

impl RangeTombstones {
    /// Appends the ranges: count, then start, end and deletion of each.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.len() as u64);
        for range in self.iter() {
            encode_range(range, out);
        }
    }

    pub(crate) fn encoded_len(&self) -> usize {
        // A deletion takes at most twenty bytes.
        let range =
            |range: RangeTombstoneRef<'_>| bytes_len(range.start) + bytes_len(range.end) + 20;
        10 + self.iter().map(range).sum::<usize>()
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader
            .count(4)
            .or_truncated("the number of range tombstones")?;
        let mut decoded = Self::new();
        for _ in 0..count {
            decoded.push_decoded(reader)?;
        }
        Ok(decoded)
    }

    /// Reads a range, which must lie behind all others.
    fn push_decoded(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let range = decode_range(reader)?;
        if self
            .edges
            .last()
            .is_some_and(|last| last.at.as_bytes() > range.start)
        {
            return Err(DecodeError::NotAscending {
                what: "range tombstones",
            });
        }
        self.push(range);
        Ok(())
    }

    /// Cuts the list into the values of stored chunks, each at most `chunk_bytes` long unless one range
    /// is longer, with the start of its first range, which is the position to store it at.
    #[must_use]
    pub fn to_chunks(&self, chunk_bytes: usize) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut chunks: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
        for range in self.iter() {
            let mut encoded = Vec::new();
            encode_range(range, &mut encoded);
            match chunks.last_mut() {
                Some((_, chunk)) if chunk.len() + encoded.len() <= chunk_bytes => {
                    chunk.append(&mut encoded);
                }
                _ => {
                    let mut chunk = vec![RANGE_CHUNK_FORMAT];
                    chunk.append(&mut encoded);
                    chunks.push((range.start.to_vec(), chunk));
                }
            }
        }
        chunks
    }

    /// Adds the ranges of one stored chunk.
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are no chunk; nothing was added then.
    pub fn add_chunk(&mut self, chunk: &[u8]) -> Result<(), DecodeError> {
        let mut reader = Reader::new(chunk);
        let format = reader.byte().or_truncated("a range tombstone chunk")?;
        if format != RANGE_CHUNK_FORMAT {
            return Err(DecodeError::UnknownFormat {
                what: "a range tombstone chunk",
                found: format,
            });
        }
        let mut ranges = Self::new();
        while !reader.is_empty() {
            ranges.push_decoded(&mut reader)?;
        }
        self.merge(ranges);
        Ok(())
    }
}

/// Start, end, write time, and the deletion second as the difference to the second of the write time.
fn encode_range(range: RangeTombstoneRef<'_>, out: &mut Vec<u8>) {
    put_bytes(out, range.start);
    put_bytes(out, range.end);
    put_deletion(range.deletion, out);
}

fn decode_range<'a>(reader: &mut Reader<'a>) -> Result<RangeTombstoneRef<'a>, DecodeError> {
    let start = reader
        .bytes()
        .or_truncated("the start of a range tombstone")?;
    let end = reader
        .bytes()
        .or_truncated("the end of a range tombstone")?;
    let deletion = take_deletion(reader).or_truncated("a range tombstone")?;
    if start >= end {
        return Err(DecodeError::Invalid {
            what: "a range tombstone is empty",
        });
    }
    Ok(RangeTombstoneRef {
        start,
        end,
        deletion,
    })
}

/// Eight bytes of write time, then the deletion second as the difference to the second of it.
pub(crate) fn put_deletion(deletion: Deletion, out: &mut Vec<u8>) {
    out.extend_from_slice(&deletion.timestamp.0.to_le_bytes());
    let second = deletion.timestamp.seconds().0;
    put_signed(out, deletion.deleted_at.0.wrapping_sub(second));
}

/// The inverse of [`put_deletion`].
pub(crate) fn take_deletion(reader: &mut Reader<'_>) -> Option<Deletion> {
    let timestamp = WriteTime(i64::from_le_bytes(reader.array()?));
    let second = timestamp.seconds().0;
    Some(Deletion {
        timestamp,
        deleted_at: Seconds(second.wrapping_add(reader.signed()?)),
    })
}
