//! Built-in aggregates over a token range, on the shards that have its tablets.
//!
//! ```text
//!  parallel ─ a tablet's range ─► verb `aggregate`, or this node ─► AggregateQueues ─► service ─► pages
//!     └ if that fails or is late ──────────────────────────────────────────────────────────────► pages
//! ```
//!
//! The shard that gets a range reads it as any coordinator does, so consistency levels, read repair, Raft barriers and tablet
//! moves need nothing new. A request covers a few pages, and leaves no state behind. So it can be repeated anywhere, no
//! timeout depends on the size of a table, and work ends when its client has gone.

mod pages;
mod parallel;
mod placement;
mod service;
mod tombstones;

pub use parallel::{ParallelAggregation, can_aggregate_in_parallel};
pub use service::serve_aggregates;
