//! The read of one row by its primary key, whose encoding is far shorter than that of a command.
//!
//! ```text
//! flags   table, 16 bytes   length, partition key   length, clustering key   columns   now   tombstones
//! ```

use bytes::Bytes;
use cql_types::{PartitionKey, Seconds, TableId, Uuid};

use super::{ColumnSet, Filter, Order, PageLimit, Partitions, ReadCommand, ReadResult, Statics};
use crate::clustering::{ClusteringKey, Slices};
use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_signed, put_varint};

const STATICS_FETCH: u8 = 0x01;
const STATICS_STAND_ALONE: u8 = 0x02;
const FLAG_BYPASS_CACHE: u8 = 0x04;

/// All that decides the result of a [`ReadCommand`] for one row without a filter. Its order and its
/// limits of rows and bytes do not, since each of them allows one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowRead {
    /// The ID of the table.
    pub table: TableId,
    /// The partition of the row.
    pub key: PartitionKey,
    /// The encoded clustering key of the row.
    pub clustering: ClusteringKey,
    /// The static and regular columns wanted.
    pub columns: ColumnSet,
    /// The treatment of static columns.
    pub statics: Statics,
    /// The second at which expiry is judged.
    pub now: Seconds,
    /// The read fails at so many tombstones.
    pub tombstones: u64,
    /// Whether the statement has `BYPASS CACHE`.
    pub bypass_cache: bool,
}

/// The partition key and the clustering key of a command that [`RowRead`] can stand for.
#[inline]
fn primary_key(command: &ReadCommand) -> Option<(&PartitionKey, &ClusteringKey)> {
    let Partitions::Keys(keys) = &command.partitions else {
        return None;
    };
    let ([key], [slice]) = (keys.as_slice(), command.slices.as_slice()) else {
        return None;
    };
    let is_plain = command.filter.is_empty()
        && !command.distinct
        && command.row_limit != Some(0)
        && command.per_partition_limit != Some(0)
        && command.resume.is_none()
        && command.narrowing.is_none()
        && command.rows.is_none()
        && command.driving.is_none()
        && command.nearest.is_none();
    (is_plain && slice.single_row().is_some()).then_some((key, &slice.start))
}

impl RowRead {
    /// Whether [`RowRead::of`] accepts a command.
    #[must_use]
    #[inline]
    pub fn can_replace(command: &ReadCommand) -> bool {
        primary_key(command).is_some()
    }

    /// The read that has the result of a command; `None` unless that names one row and has no filter.
    #[must_use]
    #[inline]
    pub fn of(command: &ReadCommand) -> Option<Self> {
        let (key, clustering) = primary_key(command)?;
        Some(Self {
            table: command.table,
            key: key.clone(),
            clustering: clustering.clone(),
            columns: command.columns.clone(),
            statics: command.statics,
            now: command.now,
            tombstones: command.page.tombstones,
            bypass_cache: command.bypass_cache,
        })
    }

    /// A command with the same result. Its only limit is that of tombstones.
    #[must_use]
    #[inline]
    pub fn into_command(self) -> ReadCommand {
        ReadCommand {
            table: self.table,
            partitions: Partitions::Keys(vec![self.key]),
            slices: Slices::row(&self.clustering),
            order: Order::Forward,
            columns: self.columns,
            statics: self.statics,
            distinct: false,
            filter: Filter::default(),
            row_limit: None,
            per_partition_limit: None,
            page: PageLimit {
                tombstones: self.tombstones,
                ..PageLimit::NONE
            },
            now: self.now,
            resume: None,
            narrowing: None,
            rows: None,
            driving: None,
            nearest: None,
            bypass_cache: self.bypass_cache,
        }
    }

    /// Appends the bytes that go to another node.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let statics = match self.statics {
            Statics::Skip => 0,
            Statics::Fetch => STATICS_FETCH,
            Statics::StandAlone => STATICS_STAND_ALONE,
        };
        out.push(
            statics
                | if self.bypass_cache {
                    FLAG_BYPASS_CACHE
                } else {
                    0
                },
        );
        out.extend_from_slice(self.table.0.as_bytes());
        put_bytes(out, self.key.as_bytes());
        put_bytes(out, &self.clustering);
        self.columns.encode(out);
        put_signed(out, self.now.0);
        put_varint(out, self.tombstones);
    }

    /// Decodes a read that fills `bytes`; what is allocated is bounded by a small multiple of them.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        const WHAT: &str = "the read of a row";
        let invalid = |what| DecodeError::Invalid { what };
        let mut reader = Reader::new(bytes);
        let flags = reader.byte().or_truncated(WHAT)?;
        let statics = match flags & !FLAG_BYPASS_CACHE {
            0 => Statics::Skip,
            STATICS_FETCH => Statics::Fetch,
            STATICS_STAND_ALONE => Statics::StandAlone,
            _ => return Err(invalid("the read of a row has unknown flags")),
        };
        let read = Self {
            table: TableId(Uuid::from_bytes(reader.array().or_truncated(WHAT)?)),
            key: PartitionKey::from_slice(reader.bytes().or_truncated(WHAT)?)
                .map_err(|_| invalid("the read of a row has an invalid partition key"))?,
            clustering: ClusteringKey::new(reader.bytes().or_truncated(WHAT)?),
            columns: ColumnSet::decode(&mut reader)?,
            now: Seconds(reader.signed().or_truncated(WHAT)?),
            tombstones: reader.varint().or_truncated(WHAT)?,
            statics,
            bypass_cache: flags & FLAG_BYPASS_CACHE != 0,
        };
        reader.finish(WHAT)?;
        if read.tombstones == 0 {
            return Err(invalid("the read of a row has a tombstone limit of 0"));
        }
        Ok(read)
    }

    /// As [`ReadResult::decode_response`], for the response to the command of this read.
    ///
    /// # Errors
    /// As [`ReadResult::decode`], and if it has another partition or ends in one.
    pub fn decode_response(&self, bytes: &Bytes) -> Result<ReadResult, DecodeError> {
        ReadResult::decode_requested(bytes, |_, key| key == self.key.as_bytes())
    }
}
