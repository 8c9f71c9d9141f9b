//! What CQL defines, as tables that the server and the tools share.
//!
//! The build script of the system tables reads them too, so an edit here rebuilds the whole node.
//! This crate therefore holds only data, and depends on nothing.

pub mod options;
pub mod reserved;
