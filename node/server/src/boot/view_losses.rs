//! Notes that view updates may have been lost with a node, or with the end of a commit log.

use std::collections::BTreeSet;
use std::rc::Rc;

use cql_types::HostId;
use node_cluster::ClusterState;
use node_coordinator::Coordinator;
use node_replica::LossCause;
use node_storage::{ReplayReport, StorageOptions, SyncMode};

use super::shared::NodeShared;

/// Whether a start may have found less in the commit logs than the node had acknowledged. In periodic mode view updates leave
/// before their base write is synced; a node that stops cleanly leaves nothing to replay.
pub(super) fn may_lack_writes(options: &StorageOptions, replay: &ReplayReport) -> bool {
    !options.start_without.is_empty() || options.log.sync != SyncMode::Batch && replay.frames > 0
}

/// The excluded nodes that some table with views still names as a replica.
fn lost_replicas(state: &ClusterState) -> BTreeSet<HostId> {
    if !state.topology.nodes.values().any(|node| node.is_excluded) {
        return BTreeSet::new();
    }
    let bases = BTreeSet::from_iter(
        state
            .views()
            .filter_map(|table| Some(table.view.as_ref()?.base)),
    );
    let tablets = bases
        .into_iter()
        .filter_map(|base| state.tablets.get(base))
        .flat_map(|map| map.tablets());
    let hosts = tablets
        .flat_map(|tablet| &tablet.replicas)
        .map(|replica| replica.host);
    hosts
        .filter(|host| state.topology.is_excluded(*host))
        .collect()
}

/// Runs on one shard; never ends. A lost node is noted once its base replicas are rebuilt, since a check reads all replicas.
pub(super) async fn run(node: NodeShared, coordinator: Rc<Coordinator>) {
    let (losses, mut states) = (
        &coordinator.view_backlog().losses,
        node.published.subscribe(),
    );
    if node.may_have_lost_writes && states.load().views().next().is_some() {
        losses.note(None, LossCause::CommitLog);
    }
    let (mut lost, mut version) = (BTreeSet::new(), None);
    loop {
        let state = states.load();
        if version.replace(state.topology.version) != Some(state.topology.version)
            || !lost.is_empty()
        {
            let before = std::mem::replace(&mut lost, lost_replicas(state));
            if !before.is_subset(&lost) {
                losses.note(None, LossCause::NodeLost);
            }
        }
        states.changed().await;
    }
}
