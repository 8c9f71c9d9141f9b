//! Limits on client requests, and on the resources held for clients.

use cql_plan::KeyLimits;

use crate::policy::Policy;
use crate::routing::ShardAwareness;

/// The limits of a node's clients, and the memory for them.
#[derive(Debug, Clone)]
pub struct QueryOptions {
    /// The snitch, which clients only show.
    pub snitch: String,
    /// Limits of one request.
    pub limits: QueryLimits,
    /// The rules for clients.
    pub policy: Policy,
    /// Bytes of prepared statements.
    pub statement_bytes: u64,
    /// Bytes of compiled patterns and function bodies.
    pub code_bytes: u64,
    /// The longest frame of a client.
    pub frame_bytes: usize,
    /// Bytes of large requests in flight, over all shards.
    pub request_bytes: u64,
    /// `None` if drivers are told nothing of shards and tablets.
    pub shard_awareness: Option<ShardAwareness>,
    /// Whether the response to OPTIONS offers ScyllaDB's extensions.
    pub offers_extensions: bool,
}

/// Limits of one request.
#[derive(Debug, Clone, Copy)]
pub struct QueryLimits {
    /// The most bytes that a page may hold.
    pub page_bytes: u64,
    /// The most bytes that the response of a read without paging may hold.
    pub unpaged_bytes: u64,
    /// Above this many tombstones a read draws a warning.
    pub tombstone_warn: u64,
    /// A page that comes over more tombstones fails.
    pub tombstone_fail: u64,
    /// Above this a batch draws a warning.
    pub batch_warn_bytes: usize,
    /// Above this a batch is rejected.
    pub batch_fail_bytes: usize,
    /// An unlogged batch over more partitions draws a warning.
    pub batch_warn_partitions: u32,
    /// How much `IN` may ask for.
    pub keys: KeyLimits,
    /// Whether a guardrail names consistency levels of writes.
    pub guards_write_levels: bool,
}

impl Default for QueryLimits {
    fn default() -> Self {
        Self {
            page_bytes: 1 << 20,
            unpaged_bytes: 100 << 20,
            tombstone_warn: 1_000,
            tombstone_fail: 100_000,
            batch_warn_bytes: 5 << 10,
            batch_fail_bytes: 1024 << 10,
            batch_warn_partitions: 10,
            keys: KeyLimits::DEFAULT,
            guards_write_levels: false,
        }
    }
}
