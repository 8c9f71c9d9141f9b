//! Keys: `[space][token][partition key][kind][clustering][sub]`, and for the parts of large rows a place behind that.

use std::ops::Range;

use cql_types::{PartitionKey, Space, Token, encode_partition_key, encode_token};
use smallvec::SmallVec;

/// The byte after the clustering of everything but parts of large rows.
pub const SUB_ROW: u8 = 0;

/// The byte after the clustering of a part of a large row; the place where the part begins follows.
pub const SUB_PART: u8 = 1;

/// The byte after the clustering of a piece of a long value; the length of its cell's place, the place and the number
/// of the piece follow.
pub(crate) const SUB_PIECE: u8 = 2;

/// Stands for the clustering in the keys of the parts of a large static row: no encoded clustering and no position
/// begins with so small a byte.
pub const STATIC_ROW: &[u8] = &[0x10];

/// The parts of a partition, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Deletion and static row.
    Header,
    /// Range tombstones.
    Chunk,
    /// A row, or the head of a large one.
    Row,
    /// Cells of a large row. They lie behind all rows, so that scans of rows do not pass over them.
    Part,
}

impl Kind {
    /// The byte that stands for it in a key.
    #[inline]
    pub const fn byte(self) -> u8 {
        match self {
            Self::Header => 0,
            Self::Chunk => 1,
            Self::Row => 2,
            Self::Part => 3,
        }
    }

    /// The inverse of [`byte`](Self::byte).
    #[inline]
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Header),
            1 => Some(Self::Chunk),
            2 => Some(Self::Row),
            3 => Some(Self::Part),
            _ => None,
        }
    }
}

/// The byte after every kind: ends the ranges of a partition.
const KIND_END: u8 = 4;

/// Bytes of space and token.
pub const FRONT: usize = 12;

/// Space and token as one number that orders like their bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SpaceToken(u128);

impl SpaceToken {
    /// Joins a space and a token.
    #[inline]
    pub const fn new(space: Space, token: Token) -> Self {
        Self(((space.0 as u128) << 64) | token.unsigned() as u128)
    }

    /// Its space.
    #[inline]
    pub const fn space(self) -> Space {
        #[expect(clippy::cast_possible_truncation, reason = "the upper half is a u32")]
        Space((self.0 >> 64) as u32)
    }

    /// Its token.
    #[inline]
    pub const fn token(self) -> Token {
        #[expect(clippy::cast_possible_truncation, reason = "the lower half")]
        Token::from_unsigned(self.0 as u64)
    }

    /// The position after the last one of the space.
    #[inline]
    pub const fn after(space: Space) -> Self {
        Self((space.0 as u128 + 1) << 64)
    }
}

/// The key of one entry, for a look-up or a change. One of usual length allocates nothing.
pub type EntryKey = SmallVec<u8, ENTRY_KEY_BYTES>;
const ENTRY_KEY_BYTES: usize = 64;

/// Replaces `out` with the key of the row with an empty clustering key. `key` is the serialized
/// partition key.
#[inline]
pub fn write_bare_row_key(space: Space, token: Token, key: &[u8], out: &mut Vec<u8>) {
    write_prefix(space, token, key, out);
    out.extend_from_slice(&[Kind::Row.byte(), SUB_ROW]);
}

#[inline]
fn write_prefix(space: Space, token: Token, key: &[u8], out: &mut Vec<u8>) {
    out.clear();
    out.extend_from_slice(&space.0.to_be_bytes());
    out.extend_from_slice(&encode_token(token));
    encode_partition_key(key, out);
}

/// The keys of one partition: its prefix, to which kinds and clustering keys are added.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionPrefix(Vec<u8>);

impl PartitionPrefix {
    /// Encodes the prefix of a partition.
    #[inline]
    pub fn new(space: Space, token: Token, key: &PartitionKey) -> Self {
        let buffer = Vec::with_capacity(FRONT + key.as_bytes().len() + 24);
        Self::in_buffer(space, token, key, buffer)
    }

    /// As [`PartitionPrefix::new`], in the memory of `buffer`.
    #[inline]
    pub fn in_buffer(space: Space, token: Token, key: &PartitionKey, mut buffer: Vec<u8>) -> Self {
        write_prefix(space, token, key.as_bytes(), &mut buffer);
        Self(buffer)
    }

    /// Gives its memory back, for [`PartitionPrefix::in_buffer`].
    #[inline]
    pub fn into_buffer(self) -> Vec<u8> {
        self.0
    }

    /// The bytes that all keys of the partition begin with.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    fn with(&self, kind: u8, rest: &[u8], sub: &[u8]) -> Vec<u8> {
        [self.0.as_slice(), &[kind], rest, sub].concat()
    }

    #[inline]
    fn entry(&self, kind: Kind, clustering: &[u8]) -> EntryKey {
        let mut inline = [0; ENTRY_KEY_BYTES];
        let mut out = match inline.get_mut(..self.0.len()) {
            // The methods of a small vector cost more than the copy.
            Some(front) => {
                front.copy_from_slice(&self.0);
                EntryKey::inline_with_length(inline, self.0.len())
            }
            None => EntryKey::from(&self.0[..]),
        };
        out.push(kind.byte());
        // A small vector takes two calls of `memcpy` for nothing, and every read of a row has an empty key.
        if !clustering.is_empty() {
            out.extend_from_slice_copy(clustering);
        }
        out.push(SUB_ROW);
        out
    }

    /// The key of the partition's header.
    #[inline]
    pub fn header(&self) -> EntryKey {
        self.entry(Kind::Header, &[])
    }

    /// The key of the chunk whose first range tombstone begins at `start`.
    #[inline]
    pub fn chunk(&self, start: &[u8]) -> Vec<u8> {
        self.with(Kind::Chunk.byte(), start, &[SUB_ROW])
    }

    /// Where the chunks begin whose first range starts behind a position.
    #[inline]
    pub fn chunks_behind(&self, position: &[u8]) -> Vec<u8> {
        self.with(Kind::Chunk.byte(), position, &[SUB_ROW, 0])
    }

    /// The key of a row, or of the head of a large one.
    #[inline]
    pub fn row(&self, clustering: &[u8]) -> EntryKey {
        self.entry(Kind::Row, clustering)
    }

    /// From the first chunk to the last, the end excluded.
    #[inline]
    pub fn chunks(&self) -> (Vec<u8>, Vec<u8>) {
        (
            self.with(Kind::Chunk.byte(), &[], &[]),
            self.with(Kind::Row.byte(), &[], &[]),
        )
    }

    /// All rows, the end excluded.
    #[inline]
    pub fn rows(&self) -> (Vec<u8>, Vec<u8>) {
        (
            self.with(Kind::Row.byte(), &[], &[]),
            self.with(Kind::Part.byte(), &[], &[]),
        )
    }

    /// The keys of the parts of one large row, the end excluded. All begin as the first does; the place follows.
    #[inline]
    pub fn parts_of(&self, clustering: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let key = |sub| self.with(Kind::Part.byte(), clustering, &[sub]);
        (key(SUB_PART), key(SUB_PART + 1))
    }

    /// The keys of the pieces of its long values, which lie behind its parts; all begin as the first does.
    #[inline]
    pub fn pieces_of(&self, clustering: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let key = |sub| self.with(Kind::Part.byte(), clustering, &[sub]);
        (key(SUB_PIECE), key(SUB_PIECE + 1))
    }

    /// The parts of all large rows, the end excluded.
    #[inline]
    pub fn parts(&self) -> (Vec<u8>, Vec<u8>) {
        (self.with(Kind::Part.byte(), &[], &[]), self.end())
    }

    /// The keys of the parts of large rows from one clustering position up to but not including another.
    #[inline]
    pub fn parts_between(&self, start: &[u8], end: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let position = |position| self.with(Kind::Part.byte(), position, &[SUB_ROW]);
        (position(start), position(end))
    }

    /// The keys of the rows from one clustering position up to but not including another.
    #[inline]
    pub fn rows_between(&self, start: &[u8], end: Option<&[u8]>) -> (Vec<u8>, Vec<u8>) {
        let end = end.map_or_else(|| self.rows().1, |end| self.row_position(end));
        (self.row_position(start), end)
    }

    /// The key of a clustering position among the rows. The zero byte behind every position keeps their order.
    #[inline]
    pub fn row_position(&self, position: &[u8]) -> Vec<u8> {
        self.with(Kind::Row.byte(), position, &[SUB_ROW])
    }

    /// After everything of the partition.
    #[inline]
    pub fn end(&self) -> Vec<u8> {
        self.with(KIND_END, &[], &[])
    }

    /// Where the clustering lies in the key of a row of this partition; `None` for any other key.
    #[inline]
    pub fn clustering_of_row(&self, key: &[u8]) -> Option<Range<usize>> {
        let (kind, clustering) = self.split(key)?;
        let start = self.0.len() + 1;
        (kind == Kind::Row).then(|| start..start + clustering.len())
    }

    /// The clustering in a key of [`PartitionPrefix::rows_between`], whose prefix needs no check.
    #[inline]
    pub fn clustering_within_rows<'a>(&self, key: &'a [u8]) -> &'a [u8] {
        debug_assert!(
            self.clustering_of_row(key).is_some(),
            "a scan has left its range"
        );
        let clustering = key.get(self.0.len() + 1..key.len().saturating_sub(1));
        clustering.unwrap_or_default()
    }

    /// Kind and clustering of a key of this partition; `None` for a key of another one. Of a part the place comes too,
    /// which changes nothing about the ranges that the row lies in.
    #[inline]
    pub fn split<'a>(&self, key: &'a [u8]) -> Option<(Kind, &'a [u8])> {
        let rest = key.strip_prefix(self.0.as_slice())?;
        let (kind, rest) = rest.split_first()?;
        match Kind::from_byte(*kind)? {
            Kind::Part => Some((Kind::Part, rest)),
            kind => Some((kind, rest.split_last()?.1)),
        }
    }
}

/// For the key of a header, that of the row which has an empty clustering key. A few other keys end like a header.
#[inline]
pub fn bare_row_of_header(key: &[u8]) -> Option<EntryKey> {
    let prefix = key.strip_suffix(&[Kind::Header.byte(), SUB_ROW])?;
    let mut row = EntryKey::from(prefix);
    row.extend_from_slice_copy(&[Kind::Row.byte(), SUB_ROW]);
    Some(row)
}

/// The first key of a position.
#[inline]
pub fn first_key(space_token: SpaceToken) -> Vec<u8> {
    let mut out = Vec::with_capacity(FRONT);
    // A position past the last space starts after every key.
    let space = u32::try_from(space_token.0 >> 64).unwrap_or(u32::MAX);
    out.extend_from_slice(&space.to_be_bytes());
    out.extend_from_slice(&encode_token(space_token.token()));
    out
}

/// Reads space, token and partition key at the front of a key of user data.
#[inline]
pub fn parse_front(key: &[u8]) -> Option<(Space, Token, PartitionKey, PartitionPrefix)> {
    let (space, token) = parse_space_token(key)?;
    let (pk, rest) = cql_types::decode_partition_key(key.get(FRONT..)?).ok()?;
    let prefix = key.get(..key.len().checked_sub(rest.len())?)?;
    let key = PartitionKey::from_slice(&pk).ok()?;
    Some((space, token, key, PartitionPrefix(prefix.to_vec())))
}

/// Reads the key of a row that has an empty clustering key: returns its token, and replaces `partition_key`.
#[inline]
pub fn parse_bare_row(key: &[u8], partition_key: &mut Vec<u8>) -> Option<Token> {
    let (_, token) = parse_space_token(key)?;
    partition_key.clear();
    let rest = cql_types::decode_partition_key_into(key.get(FRONT..)?, partition_key).ok()?;
    (rest == [Kind::Row.byte(), SUB_ROW]).then_some(token)
}

/// The length of the prefix of the partition that a key belongs to. Copies nothing.
#[inline]
pub fn prefix_len(key: &[u8]) -> Option<usize> {
    let (pk, _) = cql_types::split_partition_key(key.get(FRONT..)?).ok()?;
    Some(FRONT + pk.len())
}

/// Reads space and token at the front of a key.
#[inline]
pub fn parse_space_token(key: &[u8]) -> Option<(Space, Token)> {
    let (space, rest) = key.split_first_chunk::<4>()?;
    let token = rest.first_chunk::<8>()?;
    Some((
        Space(u32::from_be_bytes(*space)),
        cql_types::decode_token(*token),
    ))
}
