//! The keys of the table that holds a global index: a partition for each term, a row for each base row that has it.

use bytes::Bytes;
use cql_schema::{Column, IndexTarget, Table};
use cql_types::{
    BoundKind, CqlType, KeyError, PartitionKey, Token, bound_bytes, decode_clustering,
    encode_clustering_prefix, encode_value,
};

use crate::clustering::ClusteringKey;
use crate::digest::digest_128;
use crate::terms::{TERM_BYTES_MAX, encode_term, fold_case};

/// The partition of the entries of one value in a column of type `column`. `values` is that value, element or key, or the key
/// and the value of a map entry.
///
/// # Errors
/// The values do not fit the column and the target.
pub fn index_partition(
    column: &CqlType,
    target: IndexTarget,
    values: &[&[u8]],
) -> Result<PartitionKey, KeyError> {
    let mut term = Vec::new();
    match (target.term_type(column), column, values) {
        (Some(ty), _, [value]) => encode_term(ty, value, &mut term)?,
        (
            None,
            CqlType::Map {
                key: key_type,
                value: value_type,
                ..
            },
            [key, value],
        ) => {
            encode_term(key_type, key, &mut term)?;
            encode_term(value_type, value, &mut term)?;
            term.truncate(TERM_BYTES_MAX);
        }
        _ => {
            return Err(KeyError::WrongCount {
                expected: 1,
                found: values.len(),
            });
        }
    }
    PartitionKey::from_bytes(Bytes::from(term))
}

/// The partition of some values in a unique index. Equal values have the same one, however they are spelled.
///
/// A long term ends in a hash of the whole. A collision could refuse a value, but never admit a duplicate.
pub(crate) fn unique_partition<'v>(
    values: impl IntoIterator<Item = (&'v Column, &'v [u8])>,
    ignores_case: bool,
) -> Result<PartitionKey, KeyError> {
    let mut term = Vec::new();
    for (column, value) in values {
        if ignores_case
            && column.can_ignore_case()
            && let Ok(text) = str::from_utf8(value)
        {
            encode_value(&column.ty, fold_case(text).as_bytes(), &mut term)?;
        } else {
            encode_value(&column.ty, value, &mut term)?;
        }
    }
    if let Some(start) = term.get(..TERM_BYTES_MAX) {
        term = [start, &digest_128(&term).to_le_bytes()].concat();
    }
    PartitionKey::from_bytes(Bytes::from(term))
}

/// The base row that an entry names. Entries sort as the base table does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct IndexEntry {
    /// The token of the base partition.
    pub token: Token,
    /// Its serialized key.
    pub key: Bytes,
    /// The encoded clustering key of the base row.
    pub clustering: ClusteringKey,
}

impl IndexEntry {
    /// The encoded clustering key of the entry in `index`.
    ///
    /// # Errors
    /// The partition key is longer than a key may be.
    pub fn encode(&self, index: &Table) -> Result<Vec<u8>, KeyError> {
        let mut out = Vec::new();
        encode_clustering_prefix(
            index.clustering_types(),
            &[&self.token.0.to_be_bytes(), &self.key],
            &mut out,
        )?;
        // Apart, because it is made of many values, and may be longer than one.
        encode_value(&CqlType::Blob, &self.clustering, &mut out)?;
        Ok(out)
    }

    /// Reads the clustering key of an entry; `None` if it is damaged.
    #[must_use]
    pub fn decode(index: &Table, encoded: &[u8]) -> Option<Self> {
        let [token, key, clustering] =
            <[Vec<u8>; 3]>::try_from(decode_clustering(index.clustering_types(), encoded).ok()?)
                .ok()?;
        Some(Self {
            token: Token(i64::from_be_bytes(token.try_into().ok()?)),
            key: key.into(),
            clustering: ClusteringKey::new(&clustering),
        })
    }

    /// The position in `index` before or after all entries of a token, or of one partition with that token.
    #[must_use]
    pub fn bound(
        index: &Table,
        token: Token,
        key: Option<&PartitionKey>,
        kind: BoundKind,
    ) -> ClusteringKey {
        let token = token.0.to_be_bytes();
        let values = Vec::from_iter(
            [&token[..]]
                .into_iter()
                .chain(key.map(PartitionKey::as_bytes)),
        );
        let mut prefix = Vec::new();
        if let Err(error) = encode_clustering_prefix(index.clustering_types(), &values, &mut prefix)
        {
            unreachable!("a token and a partition key fit an index entry: {error}")
        }
        ClusteringKey::new(&bound_bytes(&prefix, kind))
    }
}
