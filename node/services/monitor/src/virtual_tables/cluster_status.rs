//! `system.cluster_status`: the nodes of the cluster, and who lives.

use cql_types::length_u32;
use node_api::Membership;
use node_cluster::NodeAddresses;
use node_membership::node_states::{listed_nodes, membership};
use system_tables::system;
use system_tables::types::NodeState;

use super::view::{NodeView, Rows, RowsResult};
use crate::table_storage::disk_bytes_of;

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let (state, down) = (&view.state, view.node.liveness.down.load());
    let count = state.topology.present().count();
    for (host, node) in listed_nodes(&state.topology) {
        let is_own = host == state.local.host_id;
        let peer = match node.addresses {
            Some(NodeAddresses { internal, .. }) => internal,
            None if is_own => state.local.listen_address,
            None => continue,
        };
        let key = system::cluster_status::Key { peer };
        let disk_bytes = disk_bytes_of(
            host,
            &view.node.published,
            &view.node.storage,
            &view.node.liveness.reports,
        );
        let row = system::cluster_status::Row {
            dc: node.data_center.clone(),
            draining: membership(node) == Membership::Leaving,
            excluded: node.is_excluded,
            host_id: host.0,
            load: disk_bytes
                .map(|bytes| bytes.to_string())
                .unwrap_or_default(),
            owns: 1.0 / count as f32,
            rack: node.rack.clone(),
            status: node.state.to_string().to_uppercase(),
            tokens: length_u32(node.tokens.len()).cast_signed(),
            up: !down.contains(&host) && node.state != NodeState::Left,
        };
        rows.add(system::cluster_status::insert(&key, &row, view.now))?;
    }
    Ok(())
}
