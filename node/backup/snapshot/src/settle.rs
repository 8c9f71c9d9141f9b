//! Brings a node's replicas up to date before a backup: finishes Paxos proposals, and applies Raft logs.
//!
//! Both need a majority, so tablets that are known to lack one are not waited for.

use std::collections::BTreeSet;

use cql_types::{HostId, TableId, Token};
use node_cluster::ClusterState;
use tokio::sync::{mpsc, oneshot};

use crate::error::StepError;
use crate::format::Id;
use crate::stall_timeout::StallTimeout;

/// Asks a shard to finish the undecided Paxos proposals of some tables.
pub type Settlement = (Vec<TableId>, oneshot::Sender<Result<(), String>>);

/// Consecutive tablets.
#[derive(Debug, Clone, Copy)]
pub struct TabletRun {
    /// Their first token.
    pub first: Token,
    /// Their last token.
    pub last: Token,
    /// False if this node has replicas of them, and no majority is alive.
    pub has_majority: bool,
}

pub(crate) fn tablet_runs(
    state: &ClusterState,
    down: &BTreeSet<HostId>,
    table: TableId,
) -> Vec<TabletRun> {
    let mut runs = Vec::<TabletRun>::new();
    for (first, tablet) in state.tablets.get(table).iter().flat_map(|map| map.ranges()) {
        let replicas = tablet.replica_sets().write;
        let live = replicas
            .iter()
            .filter(|one| state.topology.is_up(one.host, down));
        let has_majority =
            2 * live.count() > replicas.len() || tablet.storage_on(state.local.host_id).is_none();
        let last = tablet.last_token;
        match runs.last_mut() {
            Some(run) if run.has_majority == has_majority => run.last = last,
            Some(_) | None => runs.push(TabletRun {
                first,
                last,
                has_majority,
            }),
        }
    }
    runs
}

/// Settles all that it can. The error is permanent if only tablets without a majority are left.
pub(crate) async fn settle(
    shards: &[mpsc::Sender<Settlement>],
    state: &ClusterState,
    down: &BTreeSet<HostId>,
    tables: &[Id],
    timeout: StallTimeout,
) -> Result<(), StepError> {
    let (mut transient, mut lacking) = (None, Vec::new());
    for id in tables.iter().map(|id| TableId(id.uuid())) {
        let Some(table) = state.schema.table_by_id(id) else {
            continue;
        };
        let (name, mut result) = (format!("{}.{}", table.keyspace, table.name), Ok(()));
        for shard in shards {
            let ask = async {
                let (done, settled) = oneshot::channel();
                let _is_running = shard.send((vec![id], done)).await;
                settled
                    .await
                    .unwrap_or_else(|_| Err("the node is stopping".to_owned()))
            };
            let what = format!("the other replicas of {name}");
            result = result.and(timeout.wait(&what, ask).await?);
        }
        let has_majority = tablet_runs(state, down, id)
            .iter()
            .all(|run| run.has_majority);
        match result {
            Err(why) if has_majority => transient = Some(format!("{name}: {why}")),
            Ok(()) if has_majority || !table.is_strongly_consistent => {}
            Ok(()) | Err(_) => lacking.push(name),
        }
    }
    match transient {
        Some(why) => Err(StepError::Transient(why)),
        None if lacking.is_empty() => Ok(()),
        None => Err(StepError::Permanent(format!(
            "tablets of {} have no majority",
            lacking.join(", ")
        ))),
    }
}
