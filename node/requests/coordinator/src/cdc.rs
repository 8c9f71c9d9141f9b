//! Change data capture on a coordinator; see `docs/internals/cdc.md`.

mod capture;
mod feed;
mod frontier;
mod log_reader;
mod transaction;

pub(crate) use capture::CapturedWrite;
pub(crate) use feed::Feed;
pub use feed::{FeedRequest, FeedStart};
pub(crate) use log_reader::LogReader;
pub(crate) use transaction::capture_transaction;
