//! `system.cluster_status`: the nodes of the cluster, and who lives.

use cql_types::length_u32;
use node_cluster::{NodeAddresses, topology_key};
use system_tables::system;

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let (state, down) = (&view.state, view.node.down.load());
    let members = system::topology::read(&*state.system_cache, &topology_key())?;
    let members = members.into_iter().flat_map(|(_, members)| members);
    let count = state.topology.present().count();
    for (host, node) in state.topology.present() {
        let is_own = host == state.local.host_id;
        let peer = match node.addresses {
            Some(NodeAddresses { internal, .. }) => internal,
            None if is_own => state.local.listen_address,
            None => continue,
        };
        let tokens = members.clone().find(|member| member.host_id == host.0);
        let key = system::cluster_status::Key { peer };
        let disk_bytes = view.node.disk_bytes_of(host);
        let row = system::cluster_status::Row {
            dc: node.data_center.clone(),
            draining: false,
            excluded: false,
            host_id: host.0,
            load: disk_bytes
                .map(|bytes| bytes.to_string())
                .unwrap_or_default(),
            owns: 1.0 / count as f32,
            rack: node.rack.clone(),
            status: node.state.to_string().to_uppercase(),
            tokens: length_u32(tokens.map_or(0, |member| member.tokens.len())).cast_signed(),
            up: !down.contains(&host),
        };
        rows.add(system::cluster_status::insert(&key, &row, view.now))?;
    }
    Ok(())
}
