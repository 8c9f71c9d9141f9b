//! How nodes and tables are named for operators.

use cql_types::{HostId, TableId};
use node_cluster::ClusterState;

/// The addresses of nodes.
pub fn names(state: &ClusterState, hosts: impl IntoIterator<Item = HostId>) -> String {
    state.topology.format_addresses(hosts).unwrap_or_default()
}

/// Keyspace and name of a table; its id if it was dropped.
pub fn table_name(state: &ClusterState, id: TableId) -> (String, String) {
    match state.schema.table_by_id(id) {
        Some(table) => (table.keyspace.to_string(), table.name.to_string()),
        None => (String::new(), id.0.to_string()),
    }
}
