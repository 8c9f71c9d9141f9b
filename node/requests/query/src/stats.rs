//! Statistics of client requests: by kind, table, statement and partition.
//!
//! ```text
//!  executor ─► Recorder: the profile of the request at hand ─► travels with the response ─► ShardStats ◄─ operators
//! ```
//!
//! A shard takes its own lock once for each write to a socket, and neighbouring responses with the same profile are counted
//! together. Operators hold that lock for one table or one bounded list at a time.

mod description;
mod failures;
mod hot_keys;
mod long_polls;
mod passwords;
mod profile;
mod recent_uses;
mod recorder;
mod requests;
mod shard;
mod slow_queries;
mod statements;

pub use description::Description;
pub use failures::Failure;
pub use hot_keys::{HotKey, KeySample, KeySampler, KeyWatch};
pub use long_polls::DescribedPoll;
pub use profile::{ErrorClass, RequestClass};
pub(crate) use profile::{Profile, Subject};
pub(crate) use recent_uses::Use;
pub(crate) use recorder::{Completed, Recorder};
pub use requests::{ClassStats, TableRequests};
pub use shard::ShardStats;
pub use slow_queries::SlowQuery;
pub use statements::StatementStats;
