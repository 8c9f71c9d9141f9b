//! What this node knows of the upgrade from the previous release without asking the others.

use node_cluster::{ClusterFeature, PREVIOUS_RELEASE};
use serde_json::{Value, json};

use crate::context::MonitorContext;

fn is_finalized(node: &MonitorContext) -> bool {
    let state = node.published.load();
    state.feature_enabled(ClusterFeature::FINALIZED)
}

/// The option may stay set after finalization, and then holds nothing.
pub(crate) fn is_held(node: &MonitorContext) -> bool {
    node.config.load().options.hold_upgrade && !is_finalized(node)
}

/// The part of the overview. It names the release, because nodes of two releases tell of different upgrades.
pub(crate) fn overview(node: &MonitorContext) -> Value {
    json!({
        "previous_release": PREVIOUS_RELEASE,
        "is_held": is_held(node),
        "can_go_back": !is_finalized(node) && !node.storage.is_finalized(),
    })
}
