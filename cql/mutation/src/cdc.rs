//! Change data capture; see `docs/internals/cdc.md`.
//!
//! ```text
//!  write   Mutation + Capture ─► each replica: log_mutations ─► change records in the log table
//!  read    change records ─► RecordMerge ─► LogPage or FeedPage ─► the rows that consumers see
//! ```
//!
//! A write carries its [`Capture`] through hints, the batchlog, Paxos and Raft, so nothing can separate the two. A change
//! record follows from both without a schema or a clock, and is therefore the same on all replicas.

mod expand;
mod feed_page;
mod images;
mod key;
mod log_page;
mod log_row;
mod merge;
mod position;
mod record;
mod split;
mod writer;

pub use crate::update::capture::{Capture, OldRows};
pub use expand::ExpandError;
pub use feed_page::FeedPage;
pub use images::{evaluate, narrow, old_rows, read_for_images, widen};
pub use key::{FeedKey, assemble_list_keys, list_key, list_path};
pub use log_page::LogPage;
pub use merge::{MergedRecords, RecordMerge};
pub use position::{FeedPosition, PositionError, oldest_kept};
pub use writer::{
    CaptureError, Capturer, MAX_DELAY_MICROS, copy_if_late, id_of_write, log_mutations,
};
