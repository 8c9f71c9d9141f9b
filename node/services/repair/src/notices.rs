//! Keeps the possibly incomplete ranges in group 0, so that every node reports them, also when this one has left.

use std::time::Duration;

use cql_types::HostId;
use node_cluster::{IncompleteChange, IncompleteRange};
use node_group0::Group0Error;
use tokio::time::sleep;

use crate::context::RepairContext;

/// Between two comparisons with group 0, while this node or group 0 has a range.
const PERIOD: Duration = Duration::from_secs(2);

/// Never ends. It runs beside all else, so that no restore waits for group 0.
pub(crate) async fn share(node: &RepairContext) {
    let (incomplete, mut has_failed) = (&node.repairs.incomplete, false);
    loop {
        if incomplete.is_empty() {
            tokio::select! {
                biased;
                () = incomplete.has_new.notified() => {}
                () = node.coordinator.await_state(IncompleteRange::any) => {}
            }
        }
        let shared = share_once(node).await;
        if let Some(error) = shared.as_ref().err().filter(|_| !has_failed) {
            tracing::warn!(%error, "failed to record the possibly incomplete ranges in group 0; retrying");
        }
        has_failed = shared.is_err();
        tokio::select! {
            biased;
            () = incomplete.has_new.notified() => {}
            () = sleep(PERIOD) => {}
        }
    }
}

async fn share_once(node: &RepairContext) -> Result<(), Group0Error> {
    let leader = node.group0.leader();
    // Without a leader, a change would only hold up the others until it times out.
    if leader == HostId::default() {
        return Ok(());
    }
    let _turn = node.repairs.incomplete.turn.lock().await;
    report(node).await?;
    if leader == node.states.load().local.host_id {
        request(node, IncompleteChange::Review).await?;
    }
    Ok(())
}

/// Ends the notices of which an operator has taken note, whichever node has reported them.
pub(crate) async fn accept(
    node: &RepairContext,
    known: Vec<IncompleteRange>,
) -> Result<(), Group0Error> {
    if known.is_empty() {
        return Ok(());
    }
    let _turn = node.repairs.incomplete.turn.lock().await;
    // First, because a report that has timed out may yet commit, and would bring the notice back.
    report(node).await?;
    request(node, IncompleteChange::Accept(known.clone())).await?;
    node.repairs.incomplete.forget(&known);
    Ok(())
}

/// The caller has the turn.
async fn report(node: &RepairContext) -> Result<(), Group0Error> {
    let incomplete = &node.repairs.incomplete;
    let own = incomplete.own_ranges(&node.states.load());
    // A node that cannot write its file needs group 0 all the more. The repair service logs that failure.
    let is_saved = incomplete.save().await.is_ok();
    request(node, IncompleteChange::Report { own, is_saved }).await
}

async fn request(node: &RepairContext, change: IncompleteChange) -> Result<(), Group0Error> {
    if !change.is_needed(&node.states.load()) {
        return Ok(());
    }
    Box::pin(node.group0.change_incomplete_ranges(change)).await
}
