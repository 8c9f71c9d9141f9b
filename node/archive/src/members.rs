//! The document that says whose writes a restore needs. Field names are file format.

use std::collections::BTreeMap;

use node_cluster::HexId;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Members {
    /// The nodes that may take writes, with their addresses.
    pub(crate) nodes: BTreeMap<HexId, String>,
    /// For each keyspace, how many nodes may be missing while every QUORUM write is still on another.
    pub(crate) spare: BTreeMap<String, usize>,
    /// The tables into which a restore has loaded rows that no node has logged, and when it ended.
    pub(crate) imports: BTreeMap<HexId, i64>,
}
