//! Executes one client request: from the decoded frame to the encoded response.
//!
//! ```text
//! EXECUTE ─► cache ─┬► Execution ─► bind ─► coordinator ─► response in the output buffer, with its commit log position
//! QUERY   ─► plan ──┘                            ├─ one other shard ─► a request ID, and the context of the response
//!                                                └─ DDL, many shards or pages, writes that read ─► a future
//! ```
//!
//! `executor` dispatches to the file of each kind of statement: `read`, `feed`, `write`, `conditional`, `batch`, `follower_batch`, `transaction`, `ddl`, `schema_batch`, `prune`, `describe`, `list`, `explain`.
//! `forwarded` runs the transactions that other nodes send to their leader.
//! `other_writers` tells the follower of a standby what others are about to write.
//! What this shard can do by itself runs inline and costs no task and no queue; what another shard can do costs an entry in
//! its queue; only the rest becomes a future.
//! The context of a response is one value, a `RowsReply` or a `WriteReply`, whether it is sent now or later.
//! Nothing waits for the disk here: the connection holds a response back until its commit log position is durable.

mod aggregate;
mod batch;
mod batch_limits;
mod bound;
mod calls;
mod compilation;
mod completion;
mod conditional;
mod conditional_batch;
mod ddl;
mod ddl_log;
mod describe;
mod direct_rows;
mod execution;
mod executor;
mod expiry;
mod explain;
mod explain_path;
mod feed;
mod follower_batch;
mod forwarded;
mod forwarded_message;
mod full_page;
mod generated;
mod large_request;
mod list;
mod offload;
mod other_writers;
mod outcome;
mod pacer;
mod prune;
mod read;
mod read_reply;
mod retry;
mod schema_batch;
mod schema_sync;
mod trace;
mod transaction;
mod write;
mod write_reply;

pub use executor::Executor;

pub(crate) use large_request::needs_offload;
pub(crate) use outcome::{InFlight, Outcome, Reply};
pub(crate) use trace::TracedExecution;
