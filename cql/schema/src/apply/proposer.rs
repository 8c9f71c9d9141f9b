//! The source of all that a change needs beside the statement and the schema.

use std::sync::Arc;

use cql_types::{TableId, Uuid, WriteTime};

use crate::schema::Schema;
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

    /// The ID of the follower, if one sends the statement.
    fn follower(&self) -> Option<Uuid> {
        None
    }

    /// Whether the statement is the step of a restore that marks its table.
    fn begins_restore(&self) -> bool {
        false
    }

    /// Whether a change of a table ends a restore or the copy of a standby, whose rows its CDC log lacks.
    fn ends_restore(&self, _before: &Table, _after: &Table) -> bool {
        false
    }

    /// Whether an earlier table of this name has seen a rename.
    fn was_renamed(&self, _keyspace: &str, _name: &str) -> bool {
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

/// The proposer of changes that are only tried. It counts its IDs and versions.
#[derive(Debug, Clone)]
pub struct DryRun {
    data_centers: Vec<DataCenter>,
    last: u128,
}

impl DryRun {
    /// One for changes to `schema`, which may itself come from a dry run.
    #[must_use]
    pub fn new(schema: &Schema, data_centers: Vec<DataCenter>) -> Self {
        let ids = schema.tables().map(|table| table.id.0);
        let ids = ids.chain([schema.version()]).map(|id| id.as_u128());
        // A real UUID has its version in the upper half.
        let last = ids.filter(|id| id >> 64 == 0).max().unwrap_or(0);
        Self { data_centers, last }
    }
}

impl Proposer for DryRun {
    fn table_id(&mut self) -> TableId {
        TableId(self.version())
    }

    fn version(&mut self) -> Uuid {
        self.last += 1;
        Uuid::from_u128(self.last)
    }

    fn write_time(&self) -> WriteTime {
        WriteTime(0)
    }

    fn data_centers(&self) -> Vec<DataCenter> {
        self.data_centers.clone()
    }
}
