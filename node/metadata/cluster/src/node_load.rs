//! How much a node stores, as it reports to the others.

use std::collections::BTreeMap;

use cql_types::TableId;

/// The last load report of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeLoad {
    /// Bytes of its data files.
    pub used_bytes: u64,
    /// Bytes that its disk has left.
    pub available_bytes: u64,
    /// The bytes of one whole copy of each table, before compression, extrapolated from the node's tablets. Tokens are hashes, so
    /// a tablet has its share of that. Empty tables are left out.
    pub table_bytes: BTreeMap<TableId, u64>,
}

impl NodeLoad {
    /// With less space than this a node receives no tablets: flushes and compactions need the rest.
    pub const RESERVE_BYTES: u64 = 256 << 20;

    /// The bytes that its data may take.
    #[must_use]
    pub const fn capacity_bytes(&self) -> u64 {
        self.used_bytes.saturating_add(self.available_bytes)
    }
}
