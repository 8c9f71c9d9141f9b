//! A change to one partition of one table: the body of a log frame, and what goes to other shards and nodes.
//!
//! ```text
//! format 01   table id, 16 bytes   length, partition key   partition update
//! ```
//!
//! The token is not in the bytes but follows from the key, and the format says how: log replay has no schema yet, and a
//! token that is not its key's cannot be written down.

use std::collections::BTreeMap;

use cql_schema::Table;
use cql_types::{PartitionKey, Partitioner, TableId, Token, Uuid};

use crate::codec::{DecodeError, OrTruncated as _, Reader, bytes_len, put_bytes};
use crate::update::{OmittedValue, PartitionUpdate, PartitionUpdateBuilder};

/// The format byte of a mutation of a table with [`Partitioner::Murmur3`].
pub const MUTATION_FORMAT: u8 = 1;
/// That of one with [`Partitioner::FixedShard`]; nothing else is different.
const FIXED_SHARD_FORMAT: u8 = 2;

/// A change to one partition of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mutation {
    /// Id of the table; its name is in the schema only.
    pub table: TableId,
    /// The key of the partition to change.
    pub key: PartitionKey,
    /// The token of `key`; not in the bytes.
    pub token: Token,
    /// The table's partitioner, which computed the key's token.
    pub partitioner: Partitioner,
    /// The rows and deletions.
    pub update: PartitionUpdate,
}

/// Mutations that come one by one and become one for each partition.
#[derive(Debug, Clone, Default)]
pub struct MutationsByPartition {
    partitions: BTreeMap<(TableId, PartitionKey), (Token, Partitioner, PartitionUpdateBuilder)>,
}

impl MutationsByPartition {
    /// Adds a mutation.
    pub fn add(&mut self, mutation: Mutation) {
        let Mutation {
            table,
            key,
            token,
            partitioner,
            update,
        } = mutation;
        let partition = self.partitions.entry((table, key));
        let (_, _, builder) =
            partition.or_insert_with(|| (token, partitioner, PartitionUpdateBuilder::new()));
        builder.add(update);
    }

    /// One mutation for each partition; together they do what those that were added do.
    pub fn finish(self) -> impl Iterator<Item = Mutation> {
        let partitions = self.partitions.into_iter();
        partitions.map(|((table, key), (token, partitioner, builder))| Mutation {
            table,
            key,
            token,
            partitioner,
            update: builder.finish(),
        })
    }
}

/// Whether no two mutations differ in their table or their partition key.
#[must_use]
pub fn is_one_partition(mutations: &[Mutation]) -> bool {
    mutations.split_first().is_none_or(|(first, others)| {
        others
            .iter()
            .all(|one| one.table == first.table && one.key == first.key)
    })
}

/// The front of an encoded [`Mutation`]: enough to find its owner, or to see that its table is gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MutationHeader<'a> {
    /// Id of the table; its name is in the schema only.
    pub table: TableId,
    /// The serialized partition key.
    pub key: &'a [u8],
    /// The token of `key`.
    pub token: Token,
    /// The partitioner that computed the key's token.
    pub partitioner: Partitioner,
}

impl Mutation {
    /// A change to the partition `key`; hashes the key.
    #[must_use]
    #[inline]
    pub fn new(table: &Table, key: PartitionKey, update: PartitionUpdate) -> Self {
        Self {
            table: table.id,
            token: table.token(&key),
            partitioner: table.partitioner,
            key,
            update,
        }
    }

    /// Appends the bytes in one pass.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_front(out);
        self.update.encode(out);
    }

    /// As [`Mutation::encode`], without the values that [`PartitionUpdate::take_long`] takes out, in their order.
    pub fn encode_without_long(
        &self,
        row_bytes: usize,
        out: &mut Vec<u8>,
        left_out: &mut Vec<OmittedValue>,
    ) {
        self.encode_front(out);
        self.update.encode_without_long(row_bytes, out, left_out);
    }

    fn encode_front(&self, out: &mut Vec<u8>) {
        put_header(self.partitioner, self.table, self.key.as_bytes(), out);
    }

    /// An upper bound of what [`Mutation::encode`] appends, exact but for a few dozen bytes.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        header_len(self.key.as_bytes()) + self.update.encoded_len()
    }

    /// Reads one mutation that fills `bytes`. Rows are allocated one by one and can be moved on.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong; nothing larger than a small multiple of `bytes` was allocated.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let MutationHeader {
            table,
            key,
            token,
            partitioner,
        } = read_header(&mut reader)?;
        let key = PartitionKey::from_slice(key).map_err(|_| DecodeError::Invalid {
            what: "a mutation has an invalid partition key",
        })?;
        let update = PartitionUpdate::decode(&mut reader)?;
        reader.finish("a mutation")?;
        Ok(Self {
            table,
            key,
            token,
            partitioner,
            update,
        })
    }

    /// Reads only the front, without a look at the rows.
    ///
    /// # Errors
    /// As [`Mutation::decode`], for the front.
    pub fn peek(bytes: &[u8]) -> Result<MutationHeader<'_>, DecodeError> {
        read_header(&mut Reader::new(bytes))
    }
}

/// Appends the front of a mutation.
#[inline]
pub(crate) fn put_header(partitioner: Partitioner, table: TableId, key: &[u8], out: &mut Vec<u8>) {
    out.push(match partitioner {
        Partitioner::Murmur3 => MUTATION_FORMAT,
        Partitioner::FixedShard => FIXED_SHARD_FORMAT,
    });
    out.extend_from_slice(table.0.as_bytes());
    put_bytes(out, key);
}

/// How many bytes [`put_header`] appends.
#[inline]
pub(crate) fn header_len(key: &[u8]) -> usize {
    1 + 16 + bytes_len(key)
}

#[inline]
pub(crate) fn read_header<'a>(reader: &mut Reader<'a>) -> Result<MutationHeader<'a>, DecodeError> {
    const WHAT: &str = "a mutation";
    let partitioner = match reader.byte().or_truncated(WHAT)? {
        MUTATION_FORMAT => Partitioner::Murmur3,
        FIXED_SHARD_FORMAT => Partitioner::FixedShard,
        found => return Err(DecodeError::UnknownFormat { what: WHAT, found }),
    };
    let table = TableId(Uuid::from_bytes(reader.array().or_truncated(WHAT)?));
    let key = reader.bytes().or_truncated(WHAT)?;
    Ok(MutationHeader {
        table,
        key,
        token: partitioner.token(key),
        partitioner,
    })
}
