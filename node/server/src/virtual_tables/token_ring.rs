//! `system.token_ring`: which node has which tokens of which table.

use std::net::IpAddr;

use cql_schema::KeyspaceKind;
use cql_types::{HostId, Token};
use node_cluster::ClusterState;
use system_tables::system;

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let keyspaces = view.state.schema.keyspaces();
    for keyspace in keyspaces.filter(|keyspace| keyspace.kind == KeyspaceKind::User) {
        let key = system::token_ring::Key {
            keyspace_name: keyspace.name.to_string(),
        };
        for table in keyspace.tables.values() {
            let map = view.state.tablets.get(table.id);
            let mut start = Token::MIN;
            for tablet in map.into_iter().flat_map(|map| map.tablets()) {
                for replica in &tablet.replicas {
                    let Some((endpoint, dc, rack)) = place(&view.state, replica.host) else {
                        continue;
                    };
                    let row = system::token_ring::Row {
                        table_name: table.name.to_string(),
                        start_token: start.0.to_string(),
                        endpoint,
                        dc,
                        end_token: tablet.last_token.0.to_string(),
                        rack,
                    };
                    rows.add(system::token_ring::insert(&key, &row, view.now))?;
                }
                start = tablet.last_token;
            }
        }
    }
    Ok(())
}

/// Address, data center and rack of a node; `None` if it has left, or an older version has written it down.
fn place(state: &ClusterState, host: HostId) -> Option<(IpAddr, String, String)> {
    let local = &state.local;
    if host == local.host_id {
        let (center, rack) = (local.data_center.clone(), local.rack.clone());
        return Some((local.listen_address, center, rack));
    }
    let node = state.topology.nodes.get(&host)?;
    let address = node.addresses?.internal;
    Some((address, node.data_center.clone(), node.rack.clone()))
}
