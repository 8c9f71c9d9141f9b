//! Batchlog entries, as far as the node that stores one for a coordinator must understand them.

use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::WriteTime;
use node_env::NodeClock;
use system_tables::Timestamp;
use system_tables::system::batchlog_v2::{self, TABLE};
use system_tables::types::BatchStage;

use crate::error::MessageError;
use crate::messages::mutations;
pub use crate::messages::mutations::decode_next;

/// The format of an entry: the last truncation of its tables, eight bytes, and each mutation behind its length, four bytes;
/// big-endian. Format 1 has no truncation.
pub const VERSION: i32 = 2;

/// The format that a node writes until all nodes name truncations.
pub const VERSION_1: i32 = 1;

/// An entry that arrives at this age is late: its way was long, or the clock of its coordinator is behind.
/// One that is not confirmed within this time does not count.
pub const LATE: Duration = Duration::from_secs(10);

/// The `data` column of an entry, in the format [`VERSION`].
#[must_use]
pub fn encode<'m>(
    truncation: WriteTime,
    batch: impl IntoIterator<Item = &'m Mutation> + Clone,
) -> Vec<u8> {
    let mut data = truncation.0.to_be_bytes().to_vec();
    mutations::encode(batch, &mut data);
    data
}

/// The same in the format [`VERSION_1`].
#[must_use]
pub fn encode_version_1(batch: &[Mutation]) -> Vec<u8> {
    let mut data = Vec::new();
    mutations::encode(batch, &mut data);
    data
}

/// The truncation that an entry names, if its format has one, and its mutations.
///
/// # Errors
/// It is malformed, or of a later release.
pub fn decode(
    version: i32,
    data: &[u8],
) -> Result<(Option<WriteTime>, Vec<Mutation>), MessageError> {
    let (truncation, batch) = split(version, data)?;
    Ok((truncation, mutations::decode(batch)?))
}

/// As [`decode`], but leaves the mutations to [`decode_next`].
///
/// # Errors
/// As [`decode`].
pub fn split(version: i32, data: &[u8]) -> Result<(Option<WriteTime>, &[u8]), MessageError> {
    match (version, data.split_first_chunk()) {
        (VERSION_1, _) => Ok((None, data)),
        (VERSION, Some((time, rest))) => Ok((Some(WriteTime(i64::from_be_bytes(*time))), rest)),
        (VERSION, None) => Err(MessageError::Truncated),
        (other, _) => Err(MessageError::UnknownVersion(other)),
    }
}

/// The keys of all partitions of a stage.
pub fn keys(stage: BatchStage) -> impl Iterator<Item = batchlog_v2::Key> {
    (0..256).map(move |shard| batchlog_v2::Key {
        version: VERSION,
        stage,
        shard,
    })
}

/// The age of an entry; `None` if the clock of its coordinator was so far ahead that nobody knows.
pub fn age(clock: &NodeClock, written_at: Timestamp) -> Option<Duration> {
    let now = clock.newest_time().millis();
    let millis = now.saturating_sub(written_at.0);
    let apart = Duration::from_millis(millis.unsigned_abs());
    if millis >= 0 {
        Some(apart)
    } else {
        (apart <= LATE).then_some(Duration::ZERO)
    }
}

/// The truncation and the mutations of the batch whose entry this write is; `None` for any other write.
#[must_use]
pub fn batch_in_entry(write: &[Mutation]) -> Option<(WriteTime, Vec<Mutation>)> {
    if let [entry] = write
        && entry.table == TABLE.id()
        && let [(_, row)] = &entry.update.rows[..]
        && let Some(data) = batchlog_v2::cell::DATA.get(row.as_ref())
        && let Ok((Some(truncation), batch)) = decode(VERSION, data.bytes)
    {
        return Some((truncation, batch));
    }
    None
}

/// Sends a late entry of another node, or its removal, to the second stage: the clean-up may have passed its position.
/// After this node's clock has gone back that holds for every entry.
pub(crate) fn redirect_late_entry(clock: &NodeClock, mutations: &mut [Mutation]) {
    if let [entry] = mutations
        && entry.table == TABLE.schema().id
        && let Some(time) = entry.update.min_timestamp()
        && (age(clock, time.into()) > Some(LATE) || clock.is_write_time_ahead())
        && let Some(key) =
            keys(BatchStage::Initial).find(|key| TABLE.key(key).is_ok_and(|key| key == entry.key))
        && let Ok(aside) = TABLE.key(&batchlog_v2::Key {
            stage: BatchStage::FailedReplay,
            ..key
        })
    {
        (entry.token, entry.key) = (TABLE.schema().token(&aside), aside);
    }
}
