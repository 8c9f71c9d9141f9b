//! The request of the verb `hints`: writes that a replica has missed.
//!
//! ```text
//! count u32    for each mutation the truncation before it, i64    a request of `write`          little-endian
//! ```
//!
//! The replica compares the truncations, not the sender: TRUNCATE completes when all replicas know of it, and the node
//! with the hints may not have heard of it then. No clock is asked.

use cql_types::{WriteTime, length_u32};

use super::write::WriteRequest;

/// Encodes a write with the last truncation before each of its mutations.
#[must_use]
pub fn encode(truncations: &[WriteTime], write: &WriteRequest) -> Vec<u8> {
    let mut out = length_u32(truncations.len()).to_le_bytes().to_vec();
    out.extend(truncations.iter().flat_map(|time| time.0.to_le_bytes()));
    out.extend(write.as_bytes());
    out
}

pub(crate) fn decode(bytes: &[u8]) -> Option<(Vec<WriteTime>, &[u8])> {
    let (count, rest) = bytes.split_first_chunk()?;
    let (times, write) =
        rest.split_at_checked((u32::from_le_bytes(*count) as usize).checked_mul(8)?)?;
    let times = times.as_chunks().0.iter();
    Some((
        times
            .map(|time| WriteTime(i64::from_le_bytes(*time)))
            .collect(),
        write,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fencing::Fence;

    #[test]
    fn the_bytes_stay_what_they_are() {
        let write = WriteRequest::new(
            Fence {
                version: 7,
                truncation: None,
            },
            &[],
        );
        let bytes = encode(&[WriteTime(0x0102)], &write);
        assert_eq!(
            bytes,
            [1, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0]
        );
        assert_eq!(
            decode(&bytes),
            Some((vec![WriteTime(0x0102)], write.as_bytes()))
        );
        assert!((0..12).all(|end| decode(&bytes[..end]).is_none()));
        assert_eq!(decode(&[0xff; 64]), None);
    }
}
