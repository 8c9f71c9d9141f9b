//! Raft snapshots: the group 0 tables go to a node that has none, or is behind the compacted log.
//!
//! ```text
//!  receiver                                              sender
//!  fetch ──── request: read table n from there on ─────► the tables as of one Raft index
//!        ◄─── chunk: rows, and that index ──────────────
//!  install ─► the difference to the local tables, in one frame or several
//! ```

mod fetch;
mod install;
pub(crate) mod receiver;
pub(crate) mod sender;
