//! Makes a shard's replicas apply what was decided, so that a snapshot contains it.

use std::rc::Rc;
use std::sync::Arc;

use cql_types::ShardId;
use futures_util::future::LocalBoxFuture;
use node_coordinator::Coordinator;
use node_snapshot::{BackupService, Settlement};
use tokio::sync::mpsc;

/// Finishes the conditional writes of the requested tables, and lets their strongly consistent
/// replicas catch up. It ends when the queue is closed.
pub fn serve_settlements(
    service: Arc<BackupService>,
    coordinator: &Coordinator,
    mut settlements: mpsc::Receiver<Settlement>,
) -> LocalBoxFuture<'static, ()> {
    let paxos = Rc::clone(coordinator.paxos());
    // One shard can make the Raft groups of all shards catch up.
    let strong = (coordinator.shard() == ShardId(0)).then(|| Rc::clone(coordinator.strong()));
    Box::pin(async move {
        while let Some((tables, done)) = settlements.recv().await {
            let mut result = Ok(());
            for table in tables {
                for run in service.tablet_runs(table) {
                    if let Err(error) = paxos.settle(table, run.first..=run.last).await {
                        result = Err(format!("failed to finish a conditional write: {error}"));
                    }
                    if let Some(strong) = strong.as_ref().filter(|_| run.has_majority)
                        && let Err(error) = strong.catch_up(table, run.first, run.last).await
                    {
                        result = Err(format!(
                            "a strongly consistent replica cannot catch up: {error}"
                        ));
                    }
                }
            }
            let _is_awaited = done.send(result);
        }
    })
}
