//! The source of all that a change needs beside the statement and the schema.

use std::sync::Arc;

use cql_types::{TableId, Uuid, WriteTime};

use crate::table::Table;

/// The source of everything in a change that is neither in the statement nor in the schema.
pub trait Proposer {
    /// A fresh table id.
    fn table_id(&mut self) -> TableId;

    /// The version of the next schema, also given to the tables that change; asked for once a change.
    fn version(&mut self) -> Uuid;

    /// A write time (µs since the epoch) above those of the requests before the change, and below those that come later.
    fn write_time(&self) -> WriteTime;

    /// The data centers that have nodes; a `replication_factor` of `NetworkTopologyStrategy` means these.
    fn data_centers(&self) -> Vec<DataCenter>;

    /// Whether tables get their missing replicas when nodes join; decides what a factor above the nodes is warned of.
    fn adds_missing_replicas(&self) -> bool {
        false
    }

    /// Whether a change of a table ends a restore, whose rows its CDC log lacks.
    fn ends_restore(&self, _before: &Table, _after: &Table) -> bool {
        false
    }

    /// Whether this node's engine follows `compaction`, `compression` and `bloom_filter_fp_chance`; decides their warnings.
    fn supports_table_options(&self) -> bool {
        false
    }
}

/// A data center with nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataCenter {
    /// As in the options of its nodes.
    pub name: Arc<str>,
    /// How many nodes it has.
    pub nodes: u32,
}
