//! The request of the verb `write`.
//!
//! ```text
//! topology version i64    truncation i64, if the top bit of the version is set    mutations, as in the batchlog
//! little-endian
//! ```
//!
//! If a table of the write has views, the seven bits below the top one may hold the code of its consistency level, plus one.

use bytes::{Buf as _, Bytes};
use cql_mutation::Mutation;
use cql_types::{Consistency, WriteTime};
use node_storage::WriteBatch;

use super::mutations;
use crate::error::MessageError;
use crate::fencing::Fence;

const NAMES_TRUNCATION: i64 = i64::MIN;
const LEVEL_SHIFT: u32 = 56;

/// A write, encoded once for all replicas; clones share the bytes.
#[derive(Clone)]
pub struct WriteRequest(Bytes);

impl WriteRequest {
    /// Encodes mutations with their fence.
    #[must_use]
    pub fn new(fence: Fence, mutations: &[Mutation]) -> Self {
        Self::at(None, fence, mutations)
    }

    /// The same with the level that its views must reach. Only nodes that know views can read one.
    #[must_use]
    pub fn at(
        level: Option<Consistency>,
        Fence {
            version,
            truncation,
        }: Fence,
        mutations: &[Mutation],
    ) -> Self {
        let version = version | level.map_or(0, |level| i64::from(level.code() + 1) << LEVEL_SHIFT);
        let mut out = Vec::with_capacity(16 + WriteBatch::bytes_of(mutations));
        match truncation {
            Some(time) => {
                out.extend_from_slice(&(version | NAMES_TRUNCATION).to_le_bytes());
                out.extend_from_slice(&time.0.to_le_bytes());
            }
            None => out.extend_from_slice(&version.to_le_bytes()),
        }
        mutations::append(mutations, &mut out);
        Self(out.into())
    }

    /// The mutations once more, for a replica that has missed them.
    #[must_use]
    pub fn mutations(&self) -> Vec<Mutation> {
        match decode(&self.0) {
            Ok((_, _, mutations)) => mutations,
            Err(error) => unreachable!("failed to decode a write that this node encoded: {error}"),
        }
    }

    /// The list of its encoded mutations.
    #[inline]
    pub(crate) fn list(&self) -> &[u8] {
        match split(&self.0) {
            Ok((.., list)) => list,
            Err(error) => unreachable!("failed to split a write that this node encoded: {error}"),
        }
    }

    /// The body of the request.
    #[must_use]
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

pub(crate) fn decode(
    bytes: &[u8],
) -> Result<(Fence, Option<Consistency>, Vec<Mutation>), MessageError> {
    let (fence, level, list) = split(bytes)?;
    Ok((fence, level, mutations::decode(list)?))
}

/// As [`decode`], but leaves the list of mutations encoded.
#[inline]
pub(crate) fn split(mut bytes: &[u8]) -> Result<(Fence, Option<Consistency>, &[u8]), MessageError> {
    let mut number = || bytes.try_get_i64_le().map_err(|_| MessageError::Truncated);
    let version = number()?;
    let truncation = (version & NAMES_TRUNCATION != 0)
        .then(number)
        .transpose()?
        .map(WriteTime);
    let [.., top] = (version & !NAMES_TRUNCATION).to_le_bytes();
    let level = top
        .checked_sub(1)
        .map(|code| Consistency::from_code(code.into()).ok_or(MessageError::Inconsistent));
    Ok((
        Fence {
            version: version & ((1 << LEVEL_SHIFT) - 1),
            truncation,
        },
        level.transpose()?,
        bytes,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_is_none_is_named() {
        let empty = WriteRequest::new(
            Fence {
                version: 7,
                truncation: None,
            },
            &[],
        );
        assert_eq!(empty.as_bytes(), [7, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(decode(empty.as_bytes()).unwrap().0.truncation, None);
        let fence = Fence {
            version: 7,
            truncation: Some(WriteTime(9)),
        };
        let named = WriteRequest::new(fence, &[]);
        assert_eq!(
            named.as_bytes(),
            [7, 0, 0, 0, 0, 0, 0, 0x80, 9, 0, 0, 0, 0, 0, 0, 0]
        );
        assert_eq!(decode(named.as_bytes()).unwrap().0, fence);
        for level in (0..11).map(Consistency::from_code) {
            let request = WriteRequest::at(level, fence, &[]);
            assert_eq!(
                decode(request.as_bytes()).unwrap(),
                (fence, level, Vec::new())
            );
        }
        assert!(decode(&[7, 0, 0, 0, 0, 0, 0, 12]).is_err());
        assert!(decode(b"short").is_err());
        assert!(decode(&[9; 40]).is_err());
    }
}
