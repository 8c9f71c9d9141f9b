//! A borrowed view of the usual mutation, which changes one row and nothing else.
//!
//! It is made from a [`Mutation`] or from its encoding, without an allocation. The row is walked
//! once, and the view keeps what a replica, its commit log and its memtable need to know of it.

use cql_types::{MAX_KEY_BYTES, PartitionKey, WriteTime};

use crate::clustering::{ClusteringKey, PARTITION_END};
use crate::codec::{Reader, bytes_len, put_bytes};
use crate::merge::{replaces, replaces_plain};
use crate::mutation::{Mutation, MutationHeader, header_len, put_header, read_header};
use crate::row::{RowBuf, RowRef};
use crate::update::{FIXED_BYTES_MAX, ONE_ROW, PartitionUpdate};

/// A mutation of one row that is neither static nor Paxos state, without deletions of ranges or of
/// the partition.
#[derive(Debug, Clone, Copy)]
pub struct RowMutation<'a> {
    header: MutationHeader<'a>,
    clustering: &'a [u8],
    row: RowRef<'a>,
    min_timestamp: WriteTime,
    plain_columns: Option<u64>,
    /// The encoding of the whole mutation, if that exists already.
    encoded: Option<&'a [u8]>,
}

impl<'a> RowMutation<'a> {
    /// The view of a mutation, or `None` if it has another shape.
    #[must_use]
    #[inline]
    pub fn of(mutation: &'a Mutation) -> Option<Self> {
        let update = &mutation.update;
        let [(clustering, row)] = &update.rows[..] else {
            return None;
        };
        if update.deletion.is_some()
            || update.static_row.is_some()
            || !update.tombstones.is_empty()
            || update.capture.is_some()
        {
            return None;
        }
        let header = MutationHeader {
            table: mutation.table,
            key: mutation.key.as_bytes(),
            token: mutation.token,
            partitioner: mutation.partitioner,
        };
        let row = row.as_ref();
        Self::new(header, clustering.as_bytes(), row, row.plain_columns())
    }

    /// The view of an encoded mutation, which is checked as [`Mutation::decode`] checks it.
    ///
    /// Returns `None` for another shape and for malformed bytes; `decode` tells them apart.
    #[must_use]
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let header = read_header(&mut reader).ok()?;
        if header.key.len() > MAX_KEY_BYTES || reader.array::<2>()? != ONE_ROW {
            return None;
        }
        let (clustering, row) = (reader.bytes()?, reader.bytes()?);
        if !reader.is_empty() {
            return None;
        }
        let mut mutation = Self::checked(header, clustering, row)?;
        mutation.encoded = Some(bytes);
        Some(mutation)
    }

    /// The view of one encoded row of a mutation, or `None` if it is malformed or Paxos state.
    #[inline]
    pub(crate) fn checked(
        header: MutationHeader<'a>,
        clustering: &'a [u8],
        row: &'a [u8],
    ) -> Option<Self> {
        // A plain row has no deletion or collection, so the walk over it is its whole check.
        let plain = RowRef::trusted(row).plain_columns();
        let row = match plain {
            Some(_) => RowRef::trusted(row),
            None => RowRef::parse(row).ok()?,
        };
        Self::new(header, clustering, row, plain)
    }

    #[inline]
    fn new(
        header: MutationHeader<'a>,
        clustering: &'a [u8],
        row: RowRef<'a>,
        plain: Option<(WriteTime, u64)>,
    ) -> Option<Self> {
        if clustering == PARTITION_END {
            return None;
        }
        Some(Self {
            header,
            clustering,
            row,
            min_timestamp: match plain {
                Some((timestamp, _)) => timestamp,
                None => row.min_timestamp()?,
            },
            plain_columns: plain.map(|(_, columns)| columns),
            encoded: None,
        })
    }

    /// Makes [`RowMutation::encode`] copy these bytes, which must be the encoding of this mutation.
    #[inline]
    pub fn reuse_encoding(&mut self, bytes: &'a [u8]) {
        debug_assert_eq!(Mutation::decode(bytes), Ok(self.to_mutation()));
        self.encoded = Some(bytes);
    }

    /// The table, the partition key and its token.
    #[must_use]
    #[inline]
    pub const fn header(&self) -> &MutationHeader<'a> {
        &self.header
    }

    /// A copy of the partition key.
    #[must_use]
    #[inline]
    pub fn partition_key(&self) -> PartitionKey {
        match PartitionKey::from_slice(self.header.key) {
            Ok(key) => key,
            Err(error) => unreachable!("an invalid partition key has passed its check: {error}"),
        }
    }

    /// The encoded clustering key of the row.
    #[must_use]
    #[inline]
    pub const fn clustering(&self) -> &'a [u8] {
        self.clustering
    }

    /// The changes of the row.
    #[must_use]
    #[inline]
    pub const fn row(&self) -> RowRef<'a> {
        self.row
    }

    /// The smallest write time in the row.
    #[must_use]
    #[inline]
    pub const fn min_timestamp(&self) -> WriteTime {
        self.min_timestamp
    }

    /// A bit for each column of the row, if [`RowRef::plain_columns`] has them.
    #[must_use]
    #[inline]
    pub const fn plain_columns(&self) -> Option<u64> {
        self.plain_columns
    }

    /// Whether the row [`replaces`] a stored one.
    #[must_use]
    #[inline]
    pub fn replaces(&self, old: RowRef<'_>) -> bool {
        self.plain_columns
            .and_then(|columns| replaces_plain((self.min_timestamp, columns), old))
            .unwrap_or_else(|| replaces(self.row, old))
    }

    /// Merges the row into a stored one. A row that replaces one of its length takes its memory.
    pub fn merge_into(&self, stored: &mut RowBuf) {
        let old = stored.as_ref();
        if self.replaces(old) {
            stored.overwrite(self.row);
        } else {
            *stored = RowBuf::merged_by_cell(old, self.row);
        }
    }

    /// Appends the bytes of the mutation.
    #[inline]
    pub fn encode(&self, out: &mut Vec<u8>) {
        if let Some(bytes) = self.encoded {
            return out.extend_from_slice(bytes);
        }
        let header = &self.header;
        put_header(header.partitioner, header.table, header.key, out);
        out.extend_from_slice(&ONE_ROW);
        put_bytes(out, self.clustering);
        put_bytes(out, self.row.as_bytes());
    }

    /// The same upper bound as [`Mutation::encoded_len`], so that both meet the same size limits.
    #[must_use]
    #[inline]
    pub fn encoded_len(&self) -> usize {
        // The slack also covers three lengths that a peer has written with needless bytes.
        header_len(self.header.key)
            + FIXED_BYTES_MAX
            + bytes_len(self.clustering)
            + bytes_len(self.row.as_bytes())
    }

    /// An owned copy, for which nothing is checked or hashed again.
    #[must_use]
    pub fn to_mutation(&self) -> Mutation {
        let MutationHeader {
            table,
            token,
            partitioner,
            ..
        } = self.header;
        Mutation {
            table,
            key: self.partition_key(),
            token,
            partitioner,
            update: PartitionUpdate::of_row(ClusteringKey::new(self.clustering), self.row.to_buf()),
        }
    }
}
