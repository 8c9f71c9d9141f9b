//! Starts the thread of the jobs, so that neither a shard nor group 0 waits for manifests.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_cluster::backups::BackupState;
use node_snapshot::JobStep;
use tokio::sync::{mpsc, oneshot};

use crate::context::{JobContext, Node};
use crate::{checker, scheduler, snapshots, worker};

fn has_schedule(state: &ClusterState) -> bool {
    matches!(BackupState::from_tables(&state.system_cache), Ok(Some(_)))
}

/// Runs the scheduler and the node's parts in its jobs, from the first schedule on. Never ends.
///
/// # Cancel safety
/// Safe; the thread ends too.
pub fn run(context: JobContext, steps: mpsc::Receiver<JobStep>) -> LocalBoxFuture<'static, ()> {
    // With the box, this is compiled here, and not in each crate that awaits it.
    Box::pin(async move {
        let left = context
            .service
            .snapshots
            .tags_with_prefix(snapshots::PREFIX);
        let mut states = context.service.states.subscribe();
        while left.is_empty() && !has_schedule(states.load()) {
            states.changed().await;
        }
        drop(states);
        let (_running, stopped) = oneshot::channel::<()>();
        let spawn = Arc::clone(&context.env.spawn);
        let start = move || {
            Box::pin(run_jobs(context, steps, stopped)) as Pin<Box<dyn Future<Output = ()>>>
        };
        drop(spawn.shard("backup jobs", Box::new(start)));
        std::future::pending::<()>().await;
    })
}

async fn run_jobs(
    context: JobContext,
    steps: mpsc::Receiver<JobStep>,
    stopped: oneshot::Receiver<()>,
) {
    let node = Node::new(context);
    tokio::select! {
        biased;
        _ = stopped => {}
        () = Box::pin(scheduler::run(&node)) => {}
        () = Box::pin(checker::run(&node)) => {}
        () = Box::pin(worker::run(&node, steps)) => {}
        () = Box::pin(snapshots::clear_unused(&node)) => {}
    }
}
