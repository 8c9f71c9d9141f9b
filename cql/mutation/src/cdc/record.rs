//! A change record: the stored form of all log rows with one `cdc$time`.

use cql_types::WriteTime;

use crate::codec::{DecodeError, OrTruncated as _, Reader, bytes_len, put_bytes};
use crate::update::PartitionUpdate;
use crate::update::capture::{
    Header, OldRows, old_rows_len, put_old_rows, put_optional, take_old_rows, take_optional,
};

const WHAT: &str = "a change record";
const FORMAT: u8 = 1;

/// The most bytes of a record and of its stored row, beside key, write and old rows.
const FIXED_BYTES_MAX: usize = 104;

/// A record outlives the positions before it by this much, in case the clock of a replica is ahead.
const CLOCK_SKEW_SECONDS: u32 = 10;

/// A position stays valid for so long after the TTL, so that a reader which begins with the oldest
/// change has time to ask for its second page.
pub(super) fn grace_seconds(ttl: u32) -> u32 {
    (ttl / 10).clamp(10, 60)
}

/// How long replicas keep a record; 0 is for ever.
pub(super) fn stored_ttl(ttl: u32) -> u32 {
    match ttl {
        0 => 0,
        ttl => ttl.saturating_add(grace_seconds(ttl) + CLOCK_SKEW_SECONDS),
    }
}

/// A record that was read.
pub(super) struct Record<'a> {
    pub(super) header: Header,
    /// In a copy for the feed, the time under which the log has the change.
    pub(super) original_time: Option<WriteTime>,
    /// The serialized key of the base partition.
    pub(super) key: &'a [u8],
    pub(super) old_rows: OldRows,
    pub(super) update: PartitionUpdate,
}

impl<'a> Record<'a> {
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        match reader.byte().or_truncated(WHAT)? {
            FORMAT => {}
            found => return Err(DecodeError::UnknownFormat { what: WHAT, found }),
        }
        Ok(Self {
            header: Header::decode(&mut reader)?,
            original_time: take_optional(&mut reader)?.map(WriteTime),
            key: reader.bytes().or_truncated(WHAT)?,
            old_rows: take_old_rows(&mut reader)?,
            update: PartitionUpdate::from_bytes(reader.rest())?,
        })
    }
}

/// The part of a write that has one logged time.
pub(super) struct Change<'a> {
    pub(super) time: WriteTime,
    pub(super) key: &'a [u8],
    pub(super) old_rows: &'a OldRows,
    pub(super) update: &'a PartitionUpdate,
}

impl Change<'_> {
    /// An upper bound of the bytes of its stored row.
    pub(super) fn stored_len(&self) -> usize {
        let variable = old_rows_len(self.old_rows) + self.update.encoded_len();
        FIXED_BYTES_MAX + bytes_len(self.key) + variable
    }

    pub(super) fn encode(&self, header: &Header, is_copy: bool) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.stored_len());
        out.push(FORMAT);
        header.encode(&mut out);
        put_optional(is_copy.then_some(self.time.0), &mut out);
        put_bytes(&mut out, self.key);
        put_old_rows(self.old_rows, &mut out);
        self.update.encode(&mut out);
        out
    }
}
