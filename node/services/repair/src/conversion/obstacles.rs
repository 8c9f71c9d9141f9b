//! What a conversion waits for, as far as the cluster state tells. Pure.

use std::sync::Arc;

use cql_schema::Table;
use cql_types::HostId;
use node_cluster::{ClusterState, PurgeHold};

/// The nodes that may coordinate a write or have a replica.
pub(super) fn members(state: &ClusterState) -> Vec<HostId> {
    let topology = &state.topology;
    let present = topology.present().map(|(host, _)| host);
    Vec::from_iter(present.filter(|host| !topology.is_excluded(*host)))
}

/// Why the replicas of a table cannot be made equal now.
pub(super) fn obstacle(
    state: &ClusterState,
    table: &Arc<Table>,
    is_up: impl Fn(HostId) -> bool,
) -> Option<String> {
    let topology = &state.topology;
    let name = |host| topology.format_addresses([host]).unwrap_or_default();
    for host in members(state) {
        if !is_up(host) {
            return Some(format!(
                "{} is down; start, replace or remove it",
                name(host)
            ));
        }
        if !topology.is_member(host) {
            return Some(format!("{} is joining or leaving the cluster", name(host)));
        }
    }
    if state.restore_of(table).is_some() {
        return Some("the table is being restored; finish or abandon that".to_owned());
    }
    state.converted_with(table).find_map(|one| {
        let map = state.tablets.get(one.id)?;
        let holds = PurgeHold::of_table(&state.system_cache, one.id);
        if let Some(hold) = holds.first() {
            let host = name(hold.host);
            Some(format!(
                "{host} has yet to deliver the rows that it had when its replicas were rebuilt"
            ))
        } else if let Some(host) = map.hosts().find(|host| topology.is_excluded(*host)) {
            Some(format!(
                "the replicas of the removed node {} are not rebuilt yet",
                name(host)
            ))
        } else if one.view.is_some() && !state.is_view_built(one.id) {
            Some(format!("the view {} is not built yet", one.name))
        } else {
            None
        }
    })
}

/// Whether a tablet of the table or of its views is in transition.
pub(super) fn is_moving(state: &ClusterState, table: &Arc<Table>) -> bool {
    let mut maps = state
        .converted_with(table)
        .filter_map(|one| state.tablets.get(one.id));
    maps.any(|map| map.has_transitions())
}
