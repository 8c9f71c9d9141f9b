//! Small rows as the engine stores them, which a stream copies without decoding.
//!
//! Each is its key without the space, and then its value; both after their length as a u32, little-endian.

use bytes::Bytes;
use cql_mutation::{ClusteringKey, DecodeError, PartitionUpdate, RowBuf, RowRef};
use cql_types::{CdcStream, PartitionKey, Partitioner, Space, Token, WriteTime};
use node_env::spawn::MinimumShare;

use crate::layout::key::{Kind, SUB_ROW, parse_front};
use crate::layout::value::{put_bytes, take_bytes};
use crate::scheduling::cpu_priority::YIELD_BYTES;

/// Bytes of the space in a key.
const SPACE: usize = size_of::<u32>();

/// The partitioner of a user table that stores a key under a token. Exports know no schema, but only
/// a CDC log has keys that spell out a token other than their hash.
pub(crate) fn partitioner_of(key: &[u8], token: Token) -> Partitioner {
    if CdcStream::token_of(key) == Some(token) && Partitioner::Murmur3.token(key) != token {
        Partitioner::CDC
    } else {
        Partitioner::Murmur3
    }
}

/// Rows in ascending order of their keys.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredRows {
    bytes: Bytes,
    /// Where the last row begins.
    last: usize,
}

/// Why bytes are no [`StoredRows`].
#[derive(Debug, thiserror::Error)]
pub enum StoredRowsError {
    /// They end inside a row.
    #[error("the rows are truncated")]
    Truncated,
    /// A key is not that of a row, or has another token than its partition.
    #[error("a key is malformed")]
    Key,
    /// A key is not above the one before it.
    #[error("the keys do not ascend")]
    Order,
    /// A value is no row.
    #[error("a row is malformed: {0}")]
    Row(#[from] DecodeError),
}

/// One of [`StoredRows`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoredRow<'r> {
    /// Without the space.
    pub(crate) key: &'r [u8],
    pub(crate) value: &'r [u8],
}

/// Gathers the rows of an export.
#[derive(Debug, Default)]
pub(crate) struct StoredRowsBuilder {
    bytes: Vec<u8>,
    last: usize,
}

impl StoredRowsBuilder {
    /// `expected` is about how many bytes there will be.
    pub(crate) fn push(&mut self, engine_key: &[u8], value: &[u8], expected: usize) {
        if self.bytes.is_empty() {
            self.bytes.reserve(expected);
        }
        self.last = self.bytes.len();
        put_bytes(engine_key.get(SPACE..).unwrap_or_default(), &mut self.bytes);
        put_bytes(value, &mut self.bytes);
    }

    pub(crate) fn finish(self) -> StoredRows {
        StoredRows {
            bytes: self.bytes.into(),
            last: self.last,
        }
    }
}

impl StoredRows {
    /// The version of the bytes of keys and rows. Nodes copy rows only if theirs are the same.
    pub const FORMAT: u8 = 1;

    /// Checks every byte that came from another node. It yields the CPU, so it is not for a shard.
    ///
    /// # Errors
    /// What is wrong with them.
    pub fn parse(bytes: Bytes) -> Result<Self, StoredRowsError> {
        let (mut at, mut last, mut previous) = (0, 0, &[][..]);
        let (mut scratch, mut share) = (Vec::new(), MinimumShare::default());
        while at < bytes.len() {
            last = at;
            let row = StoredRow::take(&bytes, &mut at).ok_or(StoredRowsError::Truncated)?;
            row.check_key(&mut scratch).ok_or(StoredRowsError::Key)?;
            if row.key <= previous {
                return Err(StoredRowsError::Order);
            }
            RowRef::parse(row.value)?;
            previous = row.key;
            if last / YIELD_BYTES != at / YIELD_BYTES {
                share.yield_cpu();
            }
        }
        Ok(Self { bytes, last })
    }

    /// What [`StoredRows::parse`] takes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The tokens of the first and the last row; `None` if there are no rows.
    #[must_use]
    pub fn tokens(&self) -> Option<(Token, Token)> {
        self.ends()
            .map(|(first, last)| (first.token(), last.token()))
    }

    pub(crate) fn ends(&self) -> Option<(StoredRow<'_>, StoredRow<'_>)> {
        self.row_at(&mut 0).zip(self.row_at(&mut { self.last }))
    }

    /// The row that begins at an offset, which moves behind it.
    pub(crate) fn row_at(&self, at: &mut usize) -> Option<StoredRow<'_>> {
        StoredRow::take(&self.bytes, at)
    }

    /// The largest write time in them.
    #[must_use]
    pub fn max_timestamp(&self) -> Option<WriteTime> {
        let mut at = 0;
        let rows = std::iter::from_fn(|| self.row_at(&mut at));
        rows.filter_map(|row| RowRef::trusted(row.value).max_timestamp())
            .max()
    }

    /// The token and the clustering key of each row that passes a test. Only those rows are decoded.
    #[must_use]
    pub fn keys_where(&self, test: &dyn Fn(RowRef<'_>) -> bool) -> Vec<(Token, ClusteringKey)> {
        let mut at = 0;
        let rows = std::iter::from_fn(|| self.row_at(&mut at));
        let passed = rows.filter(|row| test(RowRef::trusted(row.value)));
        let key = |row: StoredRow<'_>| Some((row.token(), row.decode()?.1.rows.pop()?.0));
        passed.filter_map(key).collect()
    }

    /// The same keys with other rows, and without those for which there is none.
    #[must_use]
    pub fn filter_map(&self, change: &dyn Fn(RowRef<'_>) -> Option<RowBuf>) -> Self {
        let (mut bytes, mut at, mut last) = (Vec::with_capacity(self.bytes.len()), 0, 0);
        while let Some(row) = self.row_at(&mut at) {
            if let Some(changed) = change(RowRef::trusted(row.value)) {
                last = bytes.len();
                put_bytes(row.key, &mut bytes);
                put_bytes(changed.as_bytes(), &mut bytes);
            }
        }
        Self {
            bytes: bytes.into(),
            last,
        }
    }

    /// Splits off the rows up to and with a token.
    #[must_use]
    pub fn split_to(&mut self, token: Token) -> Self {
        if self.tokens().is_none_or(|(_, last)| last <= token) {
            return std::mem::take(self);
        }
        let (mut at, mut end, mut last) = (0, 0, 0);
        while self.row_at(&mut at).is_some_and(|row| row.token() <= token) {
            (last, end) = (end, at);
        }
        self.last -= end;
        Self {
            bytes: self.bytes.split_to(end),
            last,
        }
    }
}

impl<'r> StoredRow<'r> {
    fn take(bytes: &'r [u8], at: &mut usize) -> Option<Self> {
        Some(Self {
            key: take_bytes(bytes, at)?,
            value: take_bytes(bytes, at)?,
        })
    }

    fn check_key(self, scratch: &mut Vec<u8>) -> Option<()> {
        let (_, rest) = self.key.split_first_chunk::<8>()?;
        let (encoded, behind) = cql_types::split_partition_key(rest).ok()?;
        let (key, _) = cql_types::decode_partition_key(encoded).ok()?;
        (partitioner_of(&key, self.token()).token(&key) == self.token()).then_some(())?;
        // Reads look for one encoding of a key, and the decoder takes several.
        scratch.clear();
        cql_types::encode_partition_key(&key, scratch);
        (scratch == encoded && (1..=cql_types::MAX_KEY_BYTES).contains(&key.len())).then_some(())?;
        matches!(behind, [kind, .., SUB_ROW] if *kind == Kind::Row.byte()).then_some(())
    }

    pub(crate) fn token(self) -> Token {
        let Some(token) = self.key.first_chunk() else {
            unreachable!("a stored row has no token: {:?}", self.key)
        };
        cql_types::decode_token(*token)
    }

    /// Replaces `out` by its key in a space.
    pub(crate) fn engine_key(self, space: Space, out: &mut Vec<u8>) {
        out.clear();
        out.extend_from_slice(&space.0.to_be_bytes());
        out.extend_from_slice(self.key);
    }

    /// What a memtable takes; `None` if the key is damaged.
    pub(crate) fn decode(self) -> Option<(PartitionKey, PartitionUpdate)> {
        let mut engine_key = Vec::new();
        self.engine_key(Space(0), &mut engine_key);
        let (_, _, key, prefix) = parse_front(&engine_key)?;
        let (_, clustering) = prefix.split(&engine_key)?;
        let row = RowRef::trusted(self.value).to_buf();
        let update = PartitionUpdate::of_row(ClusteringKey::new(clustering), row);
        Some((key, update))
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::RowBuilder;
    use cql_schema::ColumnNumber;
    use node_env::{Rng as _, SeededRng};

    use super::*;
    use crate::layout::key::PartitionPrefix;

    /// Ascending by token; with and without zero bytes.
    fn partition(index: usize) -> (Token, PartitionKey) {
        let mut all = [&b"key"[..], &[0, 0, 0, 7], &[1, 0]].map(|key| {
            let token = Partitioner::Murmur3.token(key);
            (token, PartitionKey::from_components(&[key]).unwrap())
        });
        all.sort_by_key(|(token, _)| *token);
        all[index].clone()
    }

    fn rows(partitions: &[usize]) -> StoredRows {
        let mut rows = StoredRowsBuilder::default();
        for (token, key) in partitions.iter().copied().map(partition) {
            let prefix = PartitionPrefix::new(Space(9), token, &key);
            let row = RowBuilder::new()
                .set(ColumnNumber(1), WriteTime(5), b"v")
                .take();
            rows.push(&prefix.row(b"c"), row.as_bytes(), 0);
        }
        rows.finish()
    }

    fn parse(bytes: &[u8]) -> Result<StoredRows, StoredRowsError> {
        StoredRows::parse(Bytes::copy_from_slice(bytes))
    }

    #[test]
    fn rows_are_split_behind_a_token() {
        let all = [0, 1, 2];
        for index in all {
            let (token, _) = partition(index);
            for (token, count) in [(Token(token.0 - 1), index), (token, index + 1)] {
                let mut rest = rows(&all);
                assert_eq!(rest.split_to(token), rows(&all[..count]));
                assert_eq!(rest, rows(&all[count..]));
            }
        }
    }

    #[test]
    fn keys_must_ascend() {
        assert_eq!(parse(rows(&[1, 2]).as_bytes()).unwrap(), rows(&[1, 2]));
        for order in [[2, 1], [1, 1]] {
            let parsed = parse(rows(&order).as_bytes());
            assert!(matches!(parsed, Err(StoredRowsError::Order)), "{parsed:?}");
        }
    }

    #[test]
    fn an_accepted_key_is_one_that_a_flush_would_write() {
        let (mut rng, mut accepted) = (SeededRng::new(1), 0);
        for _ in 0..20_000 {
            let mut bytes = rows(&[0, 1, 2]).as_bytes().to_vec();
            for _ in 0..=rng.below(2) {
                let at = rng.index(bytes.len());
                bytes[at] = [0, 0, 1, 2, 0xfe, 0xff, bytes[at] ^ 4][rng.index(7)];
            }
            let Ok(rows) = parse(&bytes) else { continue };
            let mut at = 0;
            while let Some(row) = rows.row_at(&mut at) {
                let (key, update) = row.decode().unwrap();
                let prefix = PartitionPrefix::new(
                    Space(0),
                    Partitioner::Murmur3.token(key.as_bytes()),
                    &key,
                );
                assert_eq!(&prefix.row(&update.rows[0].0)[SPACE..], row.key);
                accepted += 1;
            }
        }
        assert!(accepted > 1_000, "{accepted}");
    }
}
