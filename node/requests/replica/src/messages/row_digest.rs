//! The request of the verb `row_digest`, whose response is that of `digest` with another hash.
//!
//! The version of the topology and the last truncation of the table, each an i64, little-endian,
//! come before a `RowRead`.

use bytes::Buf as _;
use cql_mutation::RowRead;
use cql_types::WriteTime;

use crate::error::MessageError;

/// A decoded request.
#[derive(Debug, PartialEq, Eq)]
pub struct RowDigestRequest {
    /// The version of the topology by which it was routed; the largest if it names none.
    pub(crate) version: i64,
    /// The last truncation of the table that the coordinator knows.
    pub(crate) truncation: WriteTime,
    pub(crate) read: RowRead,
}

/// Appends a request.
#[inline]
pub fn encode(
    version: Option<i64>,
    truncation: Option<WriteTime>,
    read: &RowRead,
    out: &mut Vec<u8>,
) {
    out.extend_from_slice(&version.unwrap_or(i64::MAX).to_le_bytes());
    out.extend_from_slice(&truncation.map_or(0, |time| time.0).to_le_bytes());
    read.encode(out);
}

/// Decodes a request.
///
/// # Errors
/// It is malformed.
#[inline]
pub fn decode(mut body: &[u8]) -> Result<RowDigestRequest, MessageError> {
    Ok(RowDigestRequest {
        version: body.try_get_i64_le()?,
        truncation: WriteTime(body.try_get_i64_le()?),
        read: RowRead::decode(body)?,
    })
}

pub(crate) fn encode_digest(digest: &u128, out: &mut Vec<u8>) {
    out.extend_from_slice(&digest.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use cql_mutation::{ClusteringKey, ColumnSet, Statics};
    use cql_schema::ColumnNumber;
    use cql_types::{PartitionKey, Seconds, TableId, Uuid};

    use super::*;

    fn example() -> (RowRead, Vec<u8>) {
        let read = RowRead {
            table: TableId(Uuid::from_u128(1)),
            key: PartitionKey::from_slice(&[0xaa]).unwrap(),
            clustering: ClusteringKey::new(&[0xbb, 0xcc]),
            columns: ColumnSet::from_iter([ColumnNumber(0), ColumnNumber(2)]),
            statics: Statics::Fetch,
            now: Seconds(5),
            tombstones: 3,
            bypass_cache: true,
        };
        let mut request = Vec::new();
        encode(Some(7), Some(WriteTime(9)), &read, &mut request);
        (read, request)
    }

    #[test]
    fn a_request_has_these_bytes() {
        let (read, request) = example();
        let expected = [
            "0700000000000000",
            "0900000000000000",
            "05",
            "00000000000000000000000000000001",
            "01aa",
            "02bbcc",
            "05000000000000000000",
            "0a",
            "03",
        ];
        let hex = format!("{:x}", bytes::Bytes::copy_from_slice(&request));
        assert_eq!(hex, expected.concat());
        let decoded = RowDigestRequest {
            version: 7,
            truncation: WriteTime(9),
            read,
        };
        assert_eq!(decode(&request), Ok(decoded));
    }

    #[test]
    fn a_request_that_is_cut_or_extended_is_rejected() {
        let (_, request) = example();
        for length in 0..request.len() {
            assert!(decode(&request[..length]).is_err(), "{length}");
        }
        assert!(decode(&[&request[..], &[0]].concat()).is_err());
    }
}
