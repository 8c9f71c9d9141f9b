//! The position of a feed's reader, and whether the log still has all changes after it.

use std::ops::RangeInclusive;

use cql_schema::Table;
use cql_types::{CdcStream, TableId, Uuid, WriteTime};

use super::key::{FeedKey, TIMES};
use super::record::grace_seconds;
use crate::codec::{Reader, crc32};

const FORMAT: u8 = 1;
const MICROS: i64 = 1_000_000;

/// A node that lags behind group 0 may go on writing with the former TTL for about this long.
const ALTER_LAG_MICROS: i64 = 60 * MICROS;

/// Up to where a reader has the changes of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeedPosition {
    /// It has all changes up to and with this key.
    pub key: FeedKey,
    /// The base table.
    pub table: TableId,
    /// The generation of its log.
    pub generation: WriteTime,
    /// The last truncation that the reader knows of.
    pub truncation: WriteTime,
    /// The streams that it has read.
    pub streams: RangeInclusive<CdcStream>,
}

/// Why a feed cannot go on from a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PositionError {
    /// The bytes are no position.
    #[error("The position is damaged; pass the bytes of the column position unchanged")]
    Damaged,
    /// It comes from another table.
    #[error(
        "The position belongs to another table, or to a dropped one of this name; begin again with a snapshot"
    )]
    OtherTable,
    /// It does not cover the streams that are asked for.
    #[error("The position belongs to another token range; keep one position for each range")]
    OtherRange,
    /// The table has no active log.
    #[error("CDC is not enabled for the table; use ALTER TABLE ... WITH cdc = {{'enabled': true}}")]
    Disabled,
    /// The log of a standby's table is inactive during its copy. Followers know both errors by their first words.
    #[error(
        "CDC is not enabled for the table while a follower copies it to this standby; begin with a snapshot after the copy, and see `messina nodetool health`"
    )]
    BeingCopied,
    /// Some writes after it were not captured.
    #[error(
        "The position is followed by a gap, because CDC was disabled, its 'delta' was changed or rows were restored since; begin again with a snapshot"
    )]
    Interrupted,
    /// The log does not have all writes since the table was created.
    #[error(
        "The position created() is followed by a gap, because CDC was enabled or its 'delta' was changed later, or the table was truncated, restored or converted; begin with a snapshot"
    )]
    NotSinceCreation,
    /// Changes after it may have expired.
    #[error(
        "The position is older than the TTL of the CDC log, so changes may have expired; begin again with a snapshot, and consider a longer 'ttl'"
    )]
    Expired,
    /// It was given out by a node whose clock was ahead.
    #[error(
        "The position is in the future, so changes may have been skipped; correct the clocks of the nodes, and begin again with a snapshot"
    )]
    InFuture,
}

impl PositionError {
    /// Why a table has no active log.
    #[must_use]
    pub fn without_log(base: &Table) -> Self {
        if base.options.cdc.enabled && base.is_being_copied() {
            Self::BeingCopied
        } else {
            Self::Disabled
        }
    }
}

/// The place after which the log of a table has all that was captured.
#[must_use]
pub fn oldest_kept(base: &Table, now: WriteTime) -> FeedKey {
    horizon(base, now, |_| 0)
}

fn horizon(base: &Table, now: WriteTime, grace: impl Fn(u32) -> u32) -> FeedKey {
    let expired = |ttl: u32| match ttl {
        0 => i64::MIN,
        ttl => now
            .0
            .saturating_sub((i64::from(ttl) + i64::from(grace(ttl))) * MICROS),
    };
    let former = base.dependents.cdc_log.and_then(|log| log.former_ttl);
    let former = former.map_or(i64::MIN, |(ttl, until)| {
        expired(ttl).min(until.0.saturating_add(ALTER_LAG_MICROS))
    });
    FeedKey::after(WriteTime(expired(base.options.cdc.ttl).max(former)))
}

impl FeedPosition {
    /// The length of its encoding.
    pub const BYTES: usize = 55;

    /// Checks that the log of `base` has all changes of some streams after this position.
    ///
    /// # Errors
    /// [`PositionError`].
    pub fn check(
        &self,
        base: &Table,
        streams: &RangeInclusive<CdcStream>,
        now: WriteTime,
    ) -> Result<(), PositionError> {
        let log = base
            .active_cdc_log()
            .ok_or_else(|| PositionError::without_log(base))?;
        if self.table != base.id {
            Err(PositionError::OtherTable)
        } else if self.generation != log.generation {
            Err(PositionError::Interrupted)
        } else if !self.streams.contains(streams.start()) || !self.streams.contains(streams.end()) {
            Err(PositionError::OtherRange)
        } else if self.key < horizon(base, now, grace_seconds) {
            Err(PositionError::Expired)
        } else if self.key.time > now && !base.is_strongly_consistent {
            Err(PositionError::InFuture)
        } else {
            Ok(())
        }
    }

    /// The bytes that clients get.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(Self::BYTES);
        out.push(FORMAT);
        out.extend(self.key.time.0.to_be_bytes());
        out.extend(self.key.order.to_be_bytes());
        out.extend(self.table.0.as_bytes());
        out.extend(self.generation.0.to_be_bytes());
        out.extend(self.truncation.0.to_be_bytes());
        out.extend([self.streams.start().index(), self.streams.end().index()]);
        out.extend(crc32(&out).to_be_bytes());
        out
    }

    /// Reads what [`FeedPosition::encode`] has returned.
    ///
    /// # Errors
    /// [`PositionError::Damaged`] for any other bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, PositionError> {
        let position = Self::read(&mut Reader::new(bytes));
        let is_valid = |one: &Self| TIMES.contains(&one.key.time) && one.encode() == bytes;
        position.filter(is_valid).ok_or(PositionError::Damaged)
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        let time = |reader: &mut Reader<'_>| Some(WriteTime(i64::from_be_bytes(reader.array()?)));
        let stream = |reader: &mut Reader<'_>| CdcStream::all().nth(reader.byte()?.into());
        reader.byte()?;
        Some(Self {
            key: FeedKey {
                time: time(reader)?,
                order: u64::from_be_bytes(reader.array()?),
            },
            table: TableId(Uuid::from_bytes(reader.array()?)),
            generation: time(reader)?,
            truncation: time(reader)?,
            streams: stream(reader)?..=stream(reader)?,
        })
    }
}
