//! `per_partition_rate_limit`: counts what the clients of this node ask of each partition in the current second.
//!
//! Cost: a lock of the node for each request to a table with a limit, and nothing for other tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_protocol::{ErrorBody, ErrorKind, RateLimitedOperation};
use cql_schema::Table;
use cql_types::{TableId, Token};
use node_env::NodeClock;
use parking_lot::Mutex;

/// Further partitions are not counted in that second. One that is asked for often is among the first.
const COUNTED_MAX: usize = 1 << 15;

/// The counts of a node. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct RateLimiter(Arc<Mutex<Window>>);

#[derive(Debug, Default)]
struct Window {
    second: u64,
    counts: BTreeMap<(Token, TableId, &'static str), u32>,
}

impl RateLimiter {
    /// Counts a request for some partitions, and rejects it if one of them has had enough.
    #[inline]
    pub(crate) fn admit(
        &self,
        table: &Table,
        operation: RateLimitedOperation,
        tokens: impl Iterator<Item = Token>,
        clock: &NodeClock,
    ) -> Result<(), ErrorBody> {
        let limit = table.options.rate_limit;
        let (Some(most), what) = (match operation {
            RateLimitedOperation::Read => (limit.reads, "reads"),
            RateLimitedOperation::Write => (limit.writes, "writes"),
        }) else {
            return Ok(());
        };
        let mut window = self.0.lock();
        let second = clock.monotonic().as_secs();
        if window.second != second {
            *window = Window {
                second,
                counts: BTreeMap::new(),
            };
        }
        for key in tokens.map(|token| (token, table.id, what)) {
            if window.counts.len() == COUNTED_MAX && !window.counts.contains_key(&key) {
                continue;
            }
            let count = window.counts.entry(key).or_default();
            if *count >= most.get() {
                let why = format!(
                    "Per-partition rate limit reached for {what} in table {}.{}, rejected by coordinator",
                    table.keyspace, table.name
                );
                return Err(ErrorBody::new(
                    ErrorKind::RateLimitError {
                        operation,
                        rejected_by_coordinator: true,
                    },
                    why,
                ));
            }
            *count += 1;
        }
        Ok(())
    }
}
