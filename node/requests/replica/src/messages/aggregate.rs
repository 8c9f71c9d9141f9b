//! The verb `aggregate`: a replica coordinates the read of a token range, and returns the partial states of aggregates.
//!
//! ```text
//! consistency level u16    is traced u8    version of the table 16    shard u32    flow u64
//! length u16    aggregates    a request of `read`
//! ```
//!
//! Numbers are little-endian. The response is CBOR. A failure has no encoding, since the sender then reads the range itself.

use bytes::Buf as _;
use cql_mutation::{PageLimit, Partitions, ReadCommand};
use cql_types::{Consistency, ShardId, Uuid, WriteTime};
use node_rpc::body;
use serde::{Deserialize, Serialize};

use super::read;
use crate::trace::Step;

/// A request to aggregate a token range, from its start or from where its command resumes.
#[derive(Debug, PartialEq, Eq)]
pub struct AggregateRequest {
    /// The level at which the rows are read.
    pub level: Consistency,
    /// Whether the response has the steps that it took.
    pub is_traced: bool,
    /// The aggregates name the columns of this version.
    pub table_version: Uuid,
    /// The sender's shard that has the client's connection.
    pub shard: ShardId,
    /// The number of that connection's flow on its shard.
    pub flow: u64,
    /// The version of the topology that the sender knows.
    pub topology_version: i64,
    /// The last truncation of the table that the sender knows.
    pub truncation: WriteTime,
    /// What is computed, as the planner encodes it.
    pub aggregates: Vec<u8>,
    /// The rows, and the limits of each page.
    pub command: ReadCommand,
}

/// The aggregates of some pages.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct AggregateResponse {
    /// The partial states, as the planner encodes them.
    #[serde(with = "serde_bytes")]
    pub states: Vec<u8>,
    /// The paging state; empty at the end of the range.
    #[serde(with = "serde_bytes")]
    pub more: Vec<u8>,
    /// What each page has read, in order.
    pub pages: Vec<PageCounts>,
    /// The steps of a traced request.
    pub steps: Vec<Step>,
}

/// What one page has read.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct PageCounts {
    /// Rows that lived and passed the filter.
    pub rows: u64,
    /// Rows that were looked at.
    pub scanned: u64,
    /// Dead cells and deletions that were passed.
    pub tombstones: u64,
}

impl AggregateRequest {
    /// Encodes it. A cluster that knows the verb has all features that a read command can need.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let Ok(length) = u16::try_from(self.aggregates.len()) else {
            unreachable!("the planner limits the number of aggregates")
        };
        let (version, truncation) = (Some(self.topology_version), Some(self.truncation));
        let mut out = self.level.code().to_le_bytes().to_vec();
        out.push(u8::from(self.is_traced));
        out.extend_from_slice(self.table_version.as_bytes());
        out.extend(self.shard.0.to_le_bytes());
        out.extend(self.flow.to_le_bytes());
        out.extend(length.to_le_bytes());
        out.extend_from_slice(&self.aggregates);
        out.extend(read::encode(version, truncation, &self.command, |_| true));
        out
    }

    /// Decodes one; `None` if it is malformed, or its command is no plain scan.
    #[must_use]
    pub fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let level = Consistency::from_code(bytes.try_get_u16_le().ok()?)?;
        let is_traced = bytes.try_get_u8().ok()? != 0;
        let table_version = Uuid::from_u128(bytes.try_get_u128().ok()?);
        let shard = ShardId(bytes.try_get_u32_le().ok()?);
        let flow = bytes.try_get_u64_le().ok()?;
        let length = usize::from(bytes.try_get_u16_le().ok()?);
        let (aggregates, rest) = bytes.split_at_checked(length)?;
        let read = read::decode(rest).ok()?;
        let command = read.command;
        let is_scan = matches!(command.partitions, Partitions::Range { .. })
            && (1..u64::MAX).contains(&command.page.rows)
            && command.page.bytes > 0
            && command.page.visits == PageLimit::NONE.visits
            && command.page.row_bytes == PageLimit::NONE.row_bytes
            && command.row_limit.is_none()
            && command.per_partition_limit.is_none()
            && command.narrowing.is_none()
            && command.rows.is_none()
            && command.driving.is_none()
            && command.nearest.is_none();
        is_scan.then(|| Self {
            level,
            is_traced,
            table_version,
            shard,
            flow,
            topology_version: read.version,
            truncation: read.truncation,
            aggregates: aggregates.to_vec(),
            command,
        })
    }
}

impl AggregateResponse {
    /// Encodes it.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        body::to_bytes(self)
    }

    /// Decodes one; `None` if it is malformed.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        body::from_bytes(bytes).ok()
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use cql_types::Seconds;
    use system_tables::system::messina_hints::TABLE;

    use super::*;

    #[test]
    fn a_request_comes_back_and_a_truncated_one_is_rejected() {
        let (start, end) = (Bound::Unbounded, Bound::Unbounded);
        let partitions = Partitions::Range { start, end };
        let mut command = ReadCommand::all_of(TABLE.schema(), partitions, Seconds(5));
        (command.page.rows, command.bypass_cache) = (100, true);
        let mut request = AggregateRequest {
            level: Consistency::LocalQuorum,
            is_traced: true,
            table_version: Uuid::from_u128(7),
            shard: ShardId(1),
            flow: 2,
            topology_version: 3,
            truncation: WriteTime(9),
            aggregates: vec![1, 0, 0, 0],
            command,
        };
        let bytes = request.to_bytes();
        let head: [&[u8]; 5] = [
            &[6, 0, 1],
            &[0; 15],
            &[7, 1, 0, 0, 0],
            &[2, 0, 0, 0, 0, 0, 0, 0],
            &[4, 0, 1, 0, 0, 0, 0xff, 3],
        ];
        assert!(bytes.starts_with(&head.concat()));
        assert_eq!(
            AggregateRequest::from_bytes(&bytes).as_ref(),
            Some(&request)
        );
        request.command.page.visits = 1;
        assert_eq!(AggregateRequest::from_bytes(&request.to_bytes()), None);
        for length in 0..bytes.len() {
            assert_eq!(AggregateRequest::from_bytes(&bytes[..length]), None);
        }
    }
}
