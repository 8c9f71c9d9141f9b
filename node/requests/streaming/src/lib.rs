//! Streams the data of tablets in transition.
//!
//! ```text
//! receiver: sees the stage `streaming` ─ request: session, range, cursor ─► source: flushes once, exports a chunk
//!           gathers chunks ◄────── mutations, stored rows, next cursor ──┘
//!           imports them, and reports the session as done to the leader of group 0
//! ```
//!
//! The receiver pulls, so the source keeps no cursor. A stream holds no version of the topology, so it
//! delays no barrier. It ends when its session is closed, and imports nothing afterwards.
//!
//! A new replica copies its nearest source. Any other source sends only what the receiver lacks, which the two find by
//! comparing hashes.
//!
//! Between engines with the same file format, that copy consists of the stored blocks of the source's SSTables. The source
//! then keeps the files of one part of the tablet, until the next part, the end of the session or a timeout.
//!
//! The rows of a table with views take the write path instead of an import, and derive view updates where they meet others.
//!
//! The rows of a CDC log follow those of its base table, under the same session.
//!
//! A replica of a strongly consistent tablet copies it when its Raft group asks for that, in any stage or none.
//!
//! # Cost
//! A shard receives two streams at a time, each with one chunk and one import batch in memory. Exports and decoding run
//! on background threads, imports on the flush worker.

pub mod bugs;
mod compare;
mod copy;
mod exports;
mod file_source;
#[doc(hidden)]
pub mod fuzz;
mod job;
mod message;
mod receiver;
mod source;
mod streams;
mod write;

pub use copy::{CoverTime, TabletCopy};
pub use receiver::{FreeSpace, StreamReceiver};
pub use source::{NoteIncomplete, StreamSource};
pub use streams::{StreamCounters, StreamStatus, Streams};
