//! The keys and values of postings.
//!
//! ```text
//! key        FFFFFFFD [space][index][kind] [term] [position] [path]
//! position   [token][partition key] 00                 the static row
//!            [token][partition key] 02 [clustering]    a row
//! value      43, length of the term (u16), length of the path (u8), expiry (i64) if there is one
//!            45, the same lengths, expiry, payload      in a vector index
//! ```

use cql_mutation::{Posting, prefix_end};
use cql_types::{Seconds, Space, Token, decode_token};
use node_layout::error::StorageError;
pub use node_layout::row_key::RowKey;
pub(crate) use node_layout::row_key::partition_of;
use smallvec::SmallVec;

const POSTING_FORMAT: u8 = 67;
const PAYLOAD_FORMAT: u8 = 69;

/// The other kinds are those of [vector indexes](super::vector::layout).
const KIND_POSTING: u8 = 0;

/// Bytes of a key before the term.
pub const PREFIX_BYTES: usize = 13;

const SPACE_BYTES: usize = size_of::<u32>();

/// An entry whose postings would take more bytes gets an overflow posting instead.
pub const ENTRY_POSTINGS_BYTES_MAX: usize = 4 << 20;

/// A position, or a term and a position. One of usual length allocates nothing.
pub type ShortKey = SmallVec<u8, 40>;

/// One index in one space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IndexId {
    /// The space of the indexed rows.
    pub space: Space,
    /// The number of the index in its table.
    pub number: u32,
}

impl IndexId {
    pub(super) fn encode(self) -> [u8; 8] {
        (u64::from(self.space.0) << 32 | u64::from(self.number)).to_be_bytes()
    }

    /// Reads it at the front of `bytes`.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (space, rest) = bytes.split_first_chunk()?;
        Some(Self {
            space: Space(u32::from_be_bytes(*space)),
            number: u32::from_be_bytes(*rest.first_chunk()?),
        })
    }

    /// The index that a key of the postings space belongs to; `None` for a mark.
    pub fn of_key(key: &[u8]) -> Option<Self> {
        Self::decode(key.get(SPACE_BYTES..)?).filter(|id| id.space != Space::STORE)
    }

    /// The keys of all its entries, the end excluded.
    pub fn bounds(self) -> (Vec<u8>, Vec<u8>) {
        let start = [&Space::POSTINGS.0.to_be_bytes()[..], &self.encode()].concat();
        let end = prefix_end(&start);
        (start, end)
    }

    /// The key of a posting, or its beginning: the parts follow each other behind the prefix.
    pub fn key(self, parts: &[&[u8]]) -> Vec<u8> {
        self.key_of_kind(KIND_POSTING, parts)
    }

    pub(super) fn key_of_kind(self, kind: u8, parts: &[&[u8]]) -> Vec<u8> {
        let mut key =
            Vec::with_capacity(PREFIX_BYTES + parts.iter().map(|part| part.len()).sum::<usize>());
        key.extend(Space::POSTINGS.0.to_be_bytes());
        key.extend(self.encode());
        key.push(kind);
        parts.iter().for_each(|part| key.extend_from_slice(part));
        key
    }
}

/// The value of a posting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PostingValue {
    term_bytes: u16,
    path_bytes: u8,
    expires_at: Seconds,
}

impl PostingValue {
    /// The value that describes a posting.
    #[inline]
    pub fn of(posting: &Posting<'_>) -> Self {
        let (Ok(term_bytes), Ok(path_bytes)) =
            (posting.term.len().try_into(), posting.path.len().try_into())
        else {
            unreachable!("terms and paths are cut: {posting:?}")
        };
        Self {
            term_bytes,
            path_bytes,
            expires_at: posting.expires_at,
        }
    }

    /// Appends its bytes.
    #[inline]
    pub fn encode(self, out: &mut Vec<u8>) {
        let [low, high] = self.term_bytes.to_le_bytes();
        out.extend([POSTING_FORMAT, low, high, self.path_bytes]);
        if self.expires_at != Posting::NEVER {
            out.extend(self.expires_at.0.to_le_bytes());
        }
    }

    pub(super) fn with_payload(self, payload: &[u8]) -> Vec<u8> {
        let [low, high] = self.term_bytes.to_le_bytes();
        let front = [PAYLOAD_FORMAT, low, high, self.path_bytes];
        [&front[..], &self.expires_at.0.to_le_bytes(), payload].concat()
    }

    /// Empty in the posting of an index of terms.
    pub(super) fn payload(value: &[u8]) -> &[u8] {
        match value {
            [PAYLOAD_FORMAT, _, _, _, rest @ ..] => {
                rest.get(size_of::<i64>()..).unwrap_or_default()
            }
            _ => &[],
        }
    }
}

/// A posting as the engine has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredPosting<'a> {
    /// The term, path and expiry.
    pub posting: Posting<'a>,
    /// The row that has the term.
    pub position: &'a [u8],
}

impl<'a> StoredPosting<'a> {
    /// Checks the lengths; the position is checked by [`RowKey::of_position`].
    #[inline]
    pub fn parse(key: &'a [u8], value: &[u8]) -> Option<Self> {
        let [format, low, high, path_bytes, ref rest @ ..] = *value else {
            return None;
        };
        let expires_at = match (format, rest) {
            (POSTING_FORMAT, []) => Posting::NEVER,
            (POSTING_FORMAT, expiry) => Seconds(i64::from_le_bytes(expiry.try_into().ok()?)),
            (PAYLOAD_FORMAT, rest) => Seconds(i64::from_le_bytes(*rest.first_chunk()?)),
            _ => return None,
        };
        let (term, rest) = key
            .get(PREFIX_BYTES..)?
            .split_at_checked(u16::from_le_bytes([low, high]).into())?;
        let (position, path) = rest.split_at(rest.len().checked_sub(path_bytes.into())?);
        Some(Self {
            posting: Posting {
                term,
                path,
                expires_at,
            },
            position,
        })
    }

    /// The token of the row; `None` if the position is too short.
    #[inline]
    pub fn token(&self) -> Option<Token> {
        self.position.first_chunk().copied().map(decode_token)
    }
}

/// The error for a posting that cannot be parsed.
pub const fn damaged_posting() -> StorageError {
    StorageError::corrupt("a posting of an index")
}

#[cfg(test)]
mod tests {
    use cql_schema::Table;
    use cql_types::{ComponentOrder, CqlType, PartitionKey};
    use node_env::{Rng as _, SeededRng};
    use node_layout::key::PartitionPrefix;

    use super::*;
    use crate::mark::Mark;

    const ID: IndexId = IndexId {
        space: Space(1025),
        number: 7,
    };
    const CLUSTERING: &[u8] = b"\x40ab\x00\x38";

    fn prefix() -> PartitionPrefix {
        PartitionPrefix::new(
            ID.space,
            Token(-3),
            &PartitionKey::from_components(&[b"k\0"]).unwrap(),
        )
    }

    fn table() -> Table {
        let table = Table::builder("ks", "t").partition_key("pk", CqlType::Blob);
        table
            .clustering("ck", CqlType::Text, ComponentOrder::Asc)
            .build()
            .unwrap()
    }

    fn posting() -> (Vec<u8>, Vec<u8>) {
        let key = prefix().row(CLUSTERING);
        let position = RowKey::of_entry(&table(), &key)
            .unwrap()
            .position()
            .concat();
        let posting = Posting {
            term: b"\x40t\x00\x38",
            path: b"p",
            expires_at: Seconds(9),
        };
        let mut value = Vec::new();
        PostingValue::of(&posting).encode(&mut value);
        (ID.key(&[posting.term, &position, posting.path]), value)
    }

    #[test]
    fn the_bytes_of_a_posting_are_pinned() {
        let (key, value) = posting();
        let expected: [&[u8]; 6] = [
            b"\xff\xff\xff\xfd\0\0\x04\x01\0\0\0\x07\0",
            b"\x40t\x00\x38",
            b"\x7f\xff\xff\xff\xff\xff\xff\xfd",
            b"k\0\xfe\x38\x02",
            CLUSTERING,
            b"p",
        ];
        assert_eq!(key, expected.concat());
        assert_eq!(value, b"\x43\x04\0\x01\x09\0\0\0\0\0\0\0");
        let row =
            RowKey::of_position(StoredPosting::parse(&key, &value).unwrap().position).unwrap();
        assert_eq!(row.entry_key(ID.space), &prefix().row(CLUSTERING)[..]);
        assert_eq!(row.parts(ID.space), prefix().parts_of(CLUSTERING));
    }

    #[test]
    fn damaged_bytes_are_refused_or_read_as_they_are() {
        let (mut rng, table, mut accepted) = (SeededRng::new(1), table(), 0);
        let part = [prefix().parts_of(CLUSTERING).0, b"place".to_vec()].concat();
        let (key, value) = posting();
        for _ in 0..20_000 {
            let [key, value, part, mark] =
                [&key, &value, &part, &Mark::stale().encode(false)].map(|bytes| {
                    let mut bytes = bytes.clone();
                    let at = rng.index(bytes.len());
                    match rng.below(3) {
                        0 => bytes[at] = [0, 1, 2, 3, 0x38, 0xfe, 0xff][rng.index(7)],
                        1 => bytes.truncate(at),
                        _ => {}
                    }
                    bytes
                });
            let _ = (RowKey::of_entry(&table, &part), IndexId::of_key(&key));
            assert!(Mark::decode(&mark).is_none_or(|found| found.encode(false) == mark));
            let Some(StoredPosting { posting, position }) = StoredPosting::parse(&key, &value)
            else {
                continue;
            };
            assert_eq!(
                [posting.term, position, posting.path].concat(),
                key[PREFIX_BYTES..]
            );
            if let Some(row) = RowKey::of_position(position) {
                assert_eq!(row.position().concat(), position);
                accepted += 1;
            }
        }
        assert!(accepted > 1_000, "{accepted}");
    }
}
