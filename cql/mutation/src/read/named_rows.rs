//! Different rows of each of many partitions: the candidates of an index.

use bytes::Bytes;
use cql_types::PartitionKey;

use crate::clustering::Slices;
use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_varint};

/// The slices that replace those of a command, for some of its partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedRows(Vec<(Bytes, Slices)>);

impl FromIterator<(PartitionKey, Slices)> for NamedRows {
    fn from_iter<I: IntoIterator<Item = (PartitionKey, Slices)>>(rows: I) -> Self {
        let mut rows = Vec::from_iter(
            rows.into_iter()
                .map(|(key, slices)| (key.to_bytes(), slices)),
        );
        rows.sort_by(|a, b| a.0.cmp(&b.0));
        rows.dedup_by(|a, b| a.0 == b.0);
        Self(rows)
    }
}

impl NamedRows {
    pub(super) fn get(&self, key: &PartitionKey) -> Option<&Slices> {
        let at = self
            .0
            .binary_search_by(|(other, _)| other[..].cmp(key.as_bytes()))
            .ok()?;
        self.0.get(at).map(|(_, slices)| slices)
    }

    /// Writes only the slices of `keys`: a part of a read shares those of the whole.
    pub(super) fn encode(&self, keys: &[PartitionKey], out: &mut Vec<u8>) {
        let own = Self::from_iter(
            keys.iter()
                .filter_map(|key| Some((key.clone(), self.get(key)?.clone()))),
        );
        put_varint(out, own.0.len() as u64);
        for (key, slices) in &own.0 {
            put_bytes(out, key);
            slices.encode(out);
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        const WHAT: &str = "named rows";
        let mut rows: Vec<(Bytes, Slices)> = Vec::new();
        for _ in 0..reader.count(3).or_truncated(WHAT)? {
            let key = Bytes::copy_from_slice(reader.bytes().or_truncated(WHAT)?);
            if rows.last().is_some_and(|(last, _)| *last >= key) {
                return Err(DecodeError::NotAscending { what: WHAT });
            }
            rows.push((key, Slices::decode(reader)?));
        }
        Ok(Self(rows))
    }
}
