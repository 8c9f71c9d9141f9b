//! The part of a decommission that its node does, once it has no tablets: it stops serving clients, and hands over the writes
//! that only it knows of.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use node_cluster::LocalProgress;
use node_coordinator::Coordinator;
use node_env::Deadline;
use system_tables::types::NodeState;
use tokio::time::sleep;

use super::shared::NodeShared;

/// Drivers have been told that the node is gone, and act on that after about a second.
const CLIENT_GRACE: Duration = Duration::from_secs(2);

/// Hints for a node that stays down do not hold it back for longer, unless they are the only copies of writes at ANY.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(300);

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Between two searches for such copies.
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// Waits until no view update is pending, and no hint is left that may be the only copy of an acknowledged write.
async fn await_only_copies(node: &NodeShared, coordinator: &Coordinator) {
    for shard in &node.requests {
        while shard
            .stats()
            .await
            .is_some_and(|stats| stats.has_pending_view_updates)
        {
            tracing::warn!(
                "the decommission waits, because view updates of this node lack a majority of their replicas; start the nodes \
                 that are down, or remove them with `nodetool removenode`"
            );
            sleep(SEARCH_INTERVAL).await;
        }
    }
    loop {
        match coordinator.hints().find_only_copy().await {
            Ok(None) => return,
            Ok(Some(host)) => tracing::warn!(
                node = node.published.load().topology.format_addresses([host]),
                "the decommission waits, because this node has the only copy of writes at ANY for another; start that node, \
                 or remove it with `nodetool removenode`"
            ),
            Err(why) => tracing::warn!(why, "failed to read the hints before leaving; retrying"),
        }
        sleep(SEARCH_INTERVAL).await;
    }
}

/// Runs on one shard; never ends.
pub(super) async fn run(node: NodeShared, coordinator: Rc<Coordinator>) {
    let mut states = node.published.subscribe();
    let host = states.load().local.host_id;
    while states.load().topology.nodes.get(&host).map(|own| own.state)
        != Some(NodeState::Decommissioning)
    {
        states.changed().await;
    }
    drop(states);
    tracing::info!(
        "all tablets have left this node; closing client connections, and handing over hints, view updates and logged batches"
    );
    sleep(CLIENT_GRACE).await;
    node.closes_clients.cancel();
    let write_timeout = node.coordinator.load().write_timeout;
    sleep(write_timeout.min(CLIENT_GRACE)).await;
    let handover = async {
        while !coordinator.batchlog().replay_all().await {
            sleep(write_timeout).await;
        }
        for shard in &node.requests {
            while shard
                .stats()
                .await
                .is_some_and(|stats| stats.has_pending_view_updates)
            {
                sleep(RETRY_INTERVAL).await;
            }
        }
        node.hint_backlog.settled(write_timeout).await;
        while node.hint_backlog.queues() > 0 {
            sleep(RETRY_INTERVAL).await;
        }
    };
    if Deadline::after(HANDOVER_TIMEOUT)
        .run(handover)
        .await
        .is_err()
    {
        await_only_copies(&node, &coordinator).await;
        tracing::warn!(
            "leaving with hints or logged batches that could not be delivered; the replicas that are down miss these writes until they are repaired"
        );
    }
    if node.view_checks.required() > 0 {
        tracing::warn!(
            "leaving with unfinished view checks; run `nodetool viewcheck --repair` on another node"
        );
    }
    let progress = &node.group0.reports().progress;
    progress.publish_with(|old| {
        Arc::new(LocalProgress {
            is_ready_to_leave: true,
            ..LocalProgress::clone(old)
        })
    });
    std::future::pending().await
}
