//! `system.token_ring`: which node has which tokens of which table.

use std::net::IpAddr;

use cql_schema::KeyspaceKind;
use cql_types::{HostId, Token};
use node_cluster::{ClusterState, Ring};
use system_tables::system::token_ring::{Key, Row, TABLE, insert};
use system_tables::types::NodeState;

use super::view::{NodeView, Rows, RowsResult};

/// The table name of the one ring of a keyspace with vnodes.
const ALL_TABLES: &str = "<ALL>";

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let state = &view.state;
    let ring = Ring::of_members(&state.topology);
    for keyspace in state
        .schema
        .keyspaces()
        .filter(|keyspace| keyspace.kind == KeyspaceKind::User)
    {
        let key = Key {
            keyspace_name: keyspace.name.to_string(),
        };
        if !rows.want(&TABLE.key(&key)?) {
            continue;
        }
        let mut add = |table: &str, start: Token, end: Token, host| {
            let Some((endpoint, dc, rack)) = place(state, host) else {
                return Ok(());
            };
            let row = Row {
                table_name: table.to_owned(),
                start_token: start.0.to_string(),
                endpoint,
                dc,
                end_token: end.0.to_string(),
                rack,
            };
            rows.add(insert(&key, &row, view.now))
        };
        if keyspace.uses_vnodes() {
            // The first range wraps around.
            let ends = ring.tokens().map(|(token, _)| token);
            let starts = ends.clone().next_back().into_iter().chain(ends.clone());
            for (start, end) in starts.zip(ends) {
                for host in ring.replicas(&keyspace.replication, end) {
                    add(ALL_TABLES, start, end, host)?;
                }
            }
            continue;
        }
        for table in keyspace.tables.values() {
            let mut start = Token::MIN;
            for tablet in state
                .tablets
                .get(table.id)
                .into_iter()
                .flat_map(|map| map.tablets())
            {
                for replica in &tablet.replicas {
                    add(&table.name, start, tablet.last_token, replica.host)?;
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
    let node = state
        .topology
        .nodes
        .get(&host)
        .filter(|node| node.state != NodeState::Left)?;
    let address = node.addresses?.internal;
    Some((address, node.data_center.clone(), node.rack.clone()))
}
