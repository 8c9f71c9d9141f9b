//! `resize` and `recommission`: any member records them, and waits until the nodes have left.

use std::collections::{BTreeMap, BTreeSet};

use node_api::{AdminError, NodeSelection, Stakes};
use node_env::ColdCollect as _;
use node_group0::NodeOperation;
use node_topology::Resize;

use super::{OperationContext, await_request, rejected, request};

fn observed(node: &OperationContext, names: &NodeSelection) -> Resize {
    Resize {
        pattern: names.pattern.clone(),
        keep: names.keep.iter().cloned().cold_collect(),
        down: BTreeSet::clone(&node.liveness.down.load()),
        loads: BTreeMap::clone(&node.group0.reports().loads.load()),
    }
}

/// Decommissions the selected nodes, and lets the kept ones stay or join again.
///
/// # Errors
/// The request is rejected, or a decommission has failed. [`AdminError::Stopping`] means that this
/// node leaves, so another one must be asked.
///
/// # Cancel safety
/// Safe; the decommissions continue.
pub async fn resize(node: &OperationContext, names: &NodeSelection) -> Result<(), AdminError> {
    // A kept node may be too far with its decommission to stay. A later round lets its name join again.
    loop {
        let local = node.published.load().local.host_id;
        if !node.published.load().topology.is_normal(local) {
            return Err(AdminError::Stopping);
        }
        let resize = observed(node, names);
        request(node, NodeOperation::Resize(Box::new(resize.clone()))).await?;
        let state = node.published.load();
        let plan = resize.plan(&state).map_err(rejected)?;
        if let Some(nodes) = state.topology.format_addresses(plan.leaving) {
            return Err(AdminError::Failed {
                why: format!(
                    "the decommission of {nodes} has failed; `nodetool tasks list node_ops` says why"
                ),
            });
        }
        if plan.pending.is_empty() && plan.recommissioned.is_empty() {
            return Ok(());
        }
        // A node that has left hears nothing of the others.
        let awaited = plan
            .pending
            .iter()
            .filter(|host| **host == local || !plan.pending.contains(&local));
        let requests =
            Vec::from_iter(awaited.filter_map(|host| state.topology.nodes.get(host)?.request_id));
        drop(state);
        futures_util::future::try_join_all(requests.into_iter().map(|id| await_request(node, id)))
            .await?;
    }
}

/// Says what [`resize`] would do.
pub(super) fn dry_run(
    node: &OperationContext,
    names: &NodeSelection,
) -> Result<Stakes, AdminError> {
    let state = node.published.load();
    let plan = observed(node, names).plan(&state).map_err(rejected)?;
    let mut effects = Vec::new();
    for (hosts, effect) in [
        (plan.leaving, "is decommissioned"),
        (plan.pending, "goes on with its decommission"),
        (plan.staying, "stays, and its decommission is cancelled"),
        (plan.recommissioned, "may join again"),
    ] {
        let named = hosts
            .iter()
            .filter_map(|host| state.topology.nodes.get(host)?.name.as_ref());
        effects.extend(named.map(|name| format!("Node {name} {effect}.")));
    }
    Ok(Stakes {
        effects,
        refusal: None,
    })
}
