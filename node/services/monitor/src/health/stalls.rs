//! Notices a shard, or a sync of its commit log, that hangs. Heartbeats come from another thread, so they go on regardless.

use std::time::Duration;

use futures_util::future::join_all;
use node_env::Deadline;
use node_liveness::Phase;

use super::cluster::STALL;
use crate::context::MonitorContext;

const PERIOD: Duration = Duration::from_secs(1);

/// Keeps [`MonitorContext::has_stalled_shard`] current until the node stops.
pub(super) async fn watch(node: &MonitorContext) {
    // For each shard whose responses wait for a sync: what is durable, and since when.
    let mut waits = vec![None; node.requests.len()];
    while *node.liveness.phase.load() != Phase::Stopping {
        let shards = node.requests.iter();
        let all = join_all(shards.map(|shard| Deadline::after(STALL).run(shard.stats()))).await;
        let (now, mut is_stalled) = (node.env.clock.monotonic(), all.iter().any(Result::is_err));
        for (wait, stats) in waits.iter_mut().zip(all) {
            let Ok(Some(stats)) = stats else { continue };
            let log = stats.status;
            let same = wait.filter(|(durable, _)| *durable == log.durable);
            *wait = (log.waiting > 0 && log.accepted > log.durable)
                .then(|| same.unwrap_or((log.durable, now)));
            is_stalled |= wait.is_some_and(|(_, since)| now.saturating_sub(since) >= STALL);
        }
        if is_stalled != *node.has_stalled_shard.load() {
            node.has_stalled_shard.publish(is_stalled);
        }
        tokio::time::sleep(PERIOD).await;
    }
}
