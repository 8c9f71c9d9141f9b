//! What the indexes need of the flush that they observe.

use backend::Engine;
use cql_types::{Seconds, Space, Token, WriteTime};
use cql_vector::Threads;

/// Tells whether a token of a space was dropped.
pub type DeadTokens = Box<dyn Fn(Space, Token) -> bool + Send + Sync>;

/// The flush worker, as the indexes see it, with the threads that help it.
pub trait FlushHost: Threads {
    /// The engine that the flush writes to.
    fn engine(&self) -> &dyn Engine;

    /// The node's clock, from which vector lists take their ids.
    fn request_time(&self) -> WriteTime;

    /// Compactions may have removed the postings that expired by this second.
    fn purged_until(&self) -> Seconds;

    /// The tokens that were dropped, as of this call.
    fn dead_tokens(&self) -> DeadTokens;

    /// Offers the CPU to requests, unless flushes are behind.
    fn yield_cpu(&self);

    /// Counts the postings of an installed flush.
    fn count_postings(&self, written: u64, deleted: u64);

    /// Counts vectors that cannot be ranked.
    fn count_skipped_vectors(&self, count: usize);
}
