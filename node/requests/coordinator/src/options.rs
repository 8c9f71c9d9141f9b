//! The options of a coordinator, and those of a single request.

use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::Consistency;

/// How long requests may take, and how much memory.
#[derive(Debug, Clone, Copy)]
pub struct CoordinatorOptions {
    /// How long a write may take.
    pub write_timeout: Duration,
    /// How long a counter update may take.
    pub counter_timeout: Duration,
    /// How long a lightweight transaction waits for others on its partition.
    pub cas_contention_timeout: Duration,
    /// How long a page of named partitions may take.
    pub read_timeout: Duration,
    /// How long a page of a token range may take.
    pub range_timeout: Duration,
    /// Bytes for the responses and copies of all reads in flight on one shard; fixed when it starts.
    pub read_bytes: u64,
    /// Whether hints are kept, how long, and how fast they are sent.
    pub hints: HintOptions,
    /// The batchlog is cleaned up after so many rounds of replays.
    pub replays_per_cleanup: u32,
}

impl CoordinatorOptions {
    /// How long a conditional update may take in all.
    #[must_use]
    pub fn cas_timeout(&self) -> Duration {
        self.write_timeout.max(self.cas_contention_timeout)
    }

    /// How long a page of a read may take, whatever table it is of.
    #[must_use]
    pub fn page_timeout(&self, command: &ReadCommand) -> Duration {
        match command.partitions {
            Partitions::Keys(_) => self.read_timeout,
            Partitions::Range { .. } => self.range_timeout,
        }
    }
}

/// The options of hints.
#[derive(Debug, Clone, Copy)]
pub struct HintOptions {
    /// How long a hint is kept, and for how long a node that is down gets new ones; zero for no hints.
    pub window: Duration,
    /// Bytes that a shard sends to one node in a second; 0 for no limit.
    pub bytes_per_second: u64,
    /// Bytes of one shard's hints that may wait for the disk. Beyond them, writes to their targets are rejected.
    /// Half as much may be on its way to replicas after the clients got their responses.
    pub unstored_bytes: usize,
}

impl Default for HintOptions {
    fn default() -> Self {
        Self {
            window: Duration::from_secs(3 * 3_600),
            bytes_per_second: 0,
            unstored_bytes: 10 << 20,
        }
    }
}

/// How many replicas must respond to a request, and how soon.
#[derive(Debug, Clone, Copy)]
pub struct RequestOptions {
    /// The consistency level.
    pub level: Consistency,
    /// That of the statement; without one the node's option counts.
    pub timeout: Option<Duration>,
    /// How much of the timeout the request has spent in a queue.
    pub waited_millis: u32,
}

impl RequestOptions {
    /// How much of the timeout the request has spent in a queue.
    #[must_use]
    pub fn waited(&self) -> Duration {
        Duration::from_millis(self.waited_millis.into())
    }

    /// What is left of the timeout of the statement, or else of the node's.
    #[inline]
    pub(crate) fn time_left(&self, default: impl FnOnce() -> Duration) -> Duration {
        let timeout = self.timeout.unwrap_or_else(default);
        if self.waited_millis == 0 {
            timeout
        } else {
            timeout.saturating_sub(self.waited())
        }
    }
}

impl From<Consistency> for RequestOptions {
    fn from(level: Consistency) -> Self {
        Self {
            level,
            timeout: None,
            waited_millis: 0,
        }
    }
}
