//! The request of the verbs `read`, `digest` and `versions`, and the response to `digest`.
//!
//! The request is a `ReadCommand`. That of a table that was truncated follows `00` and the time of the truncation, an i64,
//! little-endian. Once tablets can move, `ff` and the version of the topology, likewise, come before all.
//! With the cluster feature `bypass_cache`, `fe` directly before the command stands for `BYPASS CACHE`.
//!
//! `read` returns a `ReadResult`, the live rows of a part of a page; `digest` 16 bytes, little-endian, that stand for these rows
//! and for where they end; `versions`, the mutation read, `ReplicaRows` with the tombstones.

use cql_mutation::{ReadCommand, ReadResult};
use cql_types::WriteTime;
use node_cluster::ClusterFeature;

use crate::error::{MessageError, ReadCause, ReadError};
use crate::read_memory::ReadMode;

/// No command begins with this.
const NAMES_TRUNCATION: u8 = 0;
const NAMES_VERSION: u8 = 0xff;
const BYPASS_CACHE: u8 = 0xfe;

/// Enough for most commands.
const COMMAND_BYTES: usize = 128;

/// A decoded request.
pub struct ReadRequest {
    /// That of the topology by which it was routed; the largest if it names none.
    pub(crate) version: i64,
    /// The last truncation of the table that the coordinator knows.
    pub(crate) truncation: WriteTime,
    /// What to read.
    pub command: ReadCommand,
    /// Within which limits.
    pub mode: ReadMode,
}

/// Encodes a request. Its [`ReadMode`] is implied by the limits of the command. `is_enabled` knows the cluster features.
#[must_use]
pub fn encode(
    version: Option<i64>,
    truncation: Option<WriteTime>,
    command: &ReadCommand,
    is_enabled: impl FnOnce(ClusterFeature) -> bool,
) -> Vec<u8> {
    let mut request = Vec::with_capacity(COMMAND_BYTES);
    if let Some(version) = version {
        request.push(NAMES_VERSION);
        request.extend(version.to_le_bytes());
    }
    if let Some(WriteTime(time @ 1..)) = truncation {
        request.push(NAMES_TRUNCATION);
        request.extend(time.to_le_bytes());
    }
    if command.bypass_cache && is_enabled(ClusterFeature::BypassCache) {
        request.push(BYPASS_CACHE);
    }
    command.encode(&mut request);
    request
}

/// Decodes a request.
///
/// # Errors
/// It is malformed.
pub fn decode(body: &[u8]) -> Result<ReadRequest, ReadError> {
    let (version, body) = match body.split_first_chunk::<9>() {
        Some(([NAMES_VERSION, version @ ..], rest)) => (i64::from_le_bytes(*version), rest),
        Some(_) | None => (i64::MAX, body),
    };
    let (named, command) = match body.split_first_chunk::<9>() {
        Some(([NAMES_TRUNCATION, time @ ..], rest)) => (i64::from_le_bytes(*time), rest),
        Some(_) | None => (0, body),
    };
    let bypassing = command.strip_prefix(&[BYPASS_CACHE]);
    let mut command = ReadCommand::decode(bypassing.unwrap_or(command))
        .map_err(|error| ReadError::Failed(ReadCause::Malformed(error.into())))?;
    command.bypass_cache = bypassing.is_some();
    Ok(ReadRequest {
        version,
        truncation: WriteTime(named),
        mode: ReadMode::decode(&command.page),
        command,
    })
}

pub(crate) fn encode_digest(rows: &ReadResult, out: &mut Vec<u8>) {
    out.extend(rows.digest().to_le_bytes());
}

/// Decodes the content of a response to `digest`.
///
/// # Errors
/// It has another length.
pub fn decode_digest(content: &[u8]) -> Result<u128, MessageError> {
    let digest = content
        .try_into()
        .map_err(|_| MessageError::DigestLength(content.len()))?;
    Ok(u128::from_le_bytes(digest))
}

#[cfg(test)]
mod tests {
    use cql_mutation::Partitions;
    use cql_types::Seconds;
    use system_tables::system::messina_hints::TABLE;

    use super::*;

    #[test]
    fn bypass_cache_is_sent_only_with_its_feature() {
        let plain = ReadCommand::all_of(TABLE.schema(), Partitions::Keys(Vec::new()), Seconds(5));
        let bypassing = ReadCommand {
            bypass_cache: true,
            ..plain.clone()
        };
        let encode = |command, feature| encode(Some(3), Some(WriteTime(9)), command, |_| feature);
        assert_eq!(
            decode(&encode(&bypassing, true)).unwrap().command,
            bypassing
        );
        assert_eq!(encode(&bypassing, false), encode(&plain, true));
    }

    #[test]
    fn the_read_mode_is_encoded_in_the_row_limit() {
        let mut command =
            ReadCommand::all_of(TABLE.schema(), Partitions::Keys(Vec::new()), Seconds(5));
        assert_eq!(
            decode(&encode(None, None, &command, |_| true))
                .unwrap()
                .mode,
            ReadMode::Paged
        );
        command.page = ReadMode::short_row_limit(command.page);
        // Older releases compare with this number.
        assert_eq!(command.page.row_bytes, 8_192);
        assert_eq!(
            decode(&encode(None, None, &command, |_| true))
                .unwrap()
                .mode,
            ReadMode::ShortRow
        );
    }
}
