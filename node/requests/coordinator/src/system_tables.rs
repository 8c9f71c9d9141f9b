//! The node's local system tables: most are cached in its cache, some are stored in shards, and the rows of virtual ones are
//! made when they are read.

mod reader;
mod store;

pub(crate) use reader::SystemTableReader;
pub(crate) use store::{ReplayError, SystemTableStore};
