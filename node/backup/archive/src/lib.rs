//! The continuous archive of writes, for point-in-time restore.
//!
//! ```text
//! commit logs ─► blocks ─► spool ─► LOCATION/archive/ ─► Index ─► Span: which times can be restored
//!                                          └───────────► runs ──► UnitReader: the mutations up to a time
//! ```
//!
//! Each node writes one *chain* of numbered objects, whose names say which times they cover. All times are microseconds since 1970
//! by the clock of a node. `docs/internals/point-in-time.md` has the formats, and the argument for each write path.

mod archiver;
mod base;
mod blocking;
pub mod bugs;
mod chain;
mod chain_writer;
mod format;
#[doc(hidden)]
pub mod fuzz;
mod handle;
mod index;
mod losses;
mod members;
mod names;
mod packer;
mod placement;
mod prune;
mod reader;
mod recorder;
mod runs;
mod spaces;
mod span;
mod span_text;
mod spool;
#[cfg(test)]
mod tests;
mod undelivered;
mod uploader;
mod verify;

pub use archiver::{ArchiveContext, Archiver};
pub use base::{Base, Scope};
pub use chain::Gap;
pub use handle::{Archive, UnresolvedSince};
pub use index::Index;
pub use losses::Losses;
pub use names::{Cause, SKEW_MICROS};
pub use node_replica::UndeliveredScan;
pub use prune::{Pruned, prune, timelines};
pub use reader::{SelectedTable, Selection, Unit, UnitReader, units};
pub use recorder::SpoolLimit;
pub use runs::{RUN_OBJECTS, Run};
pub use span::{Coverage, Interval, LATEST, Span, import_end};
pub use span_text::{span_line, span_period, span_time};
pub use undelivered::archive_undelivered;
pub use uploader::ReadMarker;
pub use verify::{archiving_hosts, verify_writes};
