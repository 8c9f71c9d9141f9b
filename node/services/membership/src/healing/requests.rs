//! What an operator asks of self-healing: its status, and the maintenance of a node.

use std::collections::BTreeSet;

use cql_types::HostId;
use node_api::{AdminError, HealingNode, SelfHealing};
use node_cluster::PurgeHold;
use node_topology::{HealingChange, find_node};

use crate::balancer::BalancerContext;
use crate::errors::from_group0_error;
use crate::operations::rejected;

/// A maintenance that nobody ends must not leave a node without self-healing for good.
const MAINTENANCE_MAX_S: u32 = 30 * 86_400;

/// Self-healing as this node sees it.
#[must_use]
pub fn status(node: &BalancerContext) -> SelfHealing {
    let (state, reports) = (node.published.load(), node.group0.reports());
    let (topology, holds) = (&state.topology, PurgeHold::all(&state.system_cache));
    let healing = &topology.healing;
    let mut hosts = BTreeSet::from_iter(holds.iter().map(|hold| hold.host));
    hosts.extend(healing.out.keys().chain(healing.maintenance.keys()));
    hosts.retain(|host| !topology.is_excluded(*host));
    let describe = |host: HostId| {
        let own = holds.iter().filter(|hold| hold.host == host);
        HealingNode {
            address: topology.format_addresses([host]).unwrap_or_default(),
            host_id: host.to_string(),
            out_since: healing.out.get(&host).map(|second| second.0),
            maintenance_until: healing.maintenance.get(&host).map(|second| second.0),
            tables_to_deliver: own.clone().count(),
            tables_too_old: own.filter(|hold| hold.is_released).count(),
        }
    };
    let delivery = reports.delivery.load();
    SelfHealing {
        delay_seconds: node.balancing.load().healing_delay_in(topology),
        nodes: hosts.into_iter().map(describe).collect(),
        notices: reports.healing.load().notices.clone(),
        delivered_rows: delivery.delivered_rows,
        too_old_rows: delivery.too_old_rows.clone(),
        delivery_error: delivery.obstacle.clone(),
    }
}

/// Announces the maintenance of a node for so many seconds, or ends it. Without a name it is that
/// of this node.
///
/// # Errors
/// The node is unknown, the time is too short or too long, or group 0 does not commit the change.
///
/// # Cancel safety
/// The change may be made.
pub async fn set_maintenance(
    node: BalancerContext,
    name: Option<String>,
    seconds: Option<u32>,
) -> Result<(), AdminError> {
    let state = node.published.load();
    let named = name.map(|name| find_node(&state.topology, &name));
    let host = named.transpose().map_err(rejected)?;
    let host = host.unwrap_or(state.local.host_id);
    if state.topology.is_excluded(host) {
        return Err(rejected(format!(
            "node {host} is being removed or replaced, and never returns"
        )));
    }
    drop(state);
    let change = match seconds {
        None => HealingChange::EndMaintenance(host),
        Some(seconds @ 1..=MAINTENANCE_MAX_S) => HealingChange::BeginMaintenance(host, seconds),
        Some(0) => {
            return Err(rejected(format!(
                "a maintenance lasts from 1 to {MAINTENANCE_MAX_S} seconds, not 0; `messina nodetool maintenance --end NODE` ends one"
            )));
        }
        Some(seconds) => {
            return Err(rejected(format!(
                "a maintenance lasts from 1 to {MAINTENANCE_MAX_S} seconds, not {seconds}; announce it again to extend it"
            )));
        }
    };
    let changed = node.group0.change_healing(change).await;
    changed.map_err(from_group0_error)
}
