//! Takes replicas that are down or full from the strongly consistent tablets of an import.
//!
//! Imported rows bypass the Raft log, so a member that has missed them would never catch up, and might lead. It leaves its
//! tablet first, and the balancer builds another under a new member id. The others drop its messages from then on, and each has
//! applied that change before it imports.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::{HostId, TableId};
use futures_util::future::join_all;
use node_cluster::{ClusterFeature, ClusterState, Tablet};
use node_env::Deadline;
use node_group0::ReplicaLoss;

use crate::error::StepError;
use crate::service::BackupService;

/// How long a replica has for a read barrier; enough for an election.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// The change that takes one of the `dead` nodes from a tablet, if a majority without them has all that is committed.
async fn loss(
    service: &BackupService,
    state: &ClusterState,
    (table, tablet): (TableId, &Tablet),
    dead: &BTreeSet<HostId>,
) -> Option<ReplicaLoss> {
    let leaving = tablet.all_replicas().find(|one| dead.contains(&one.host))?;
    let loss = ReplicaLoss::without(table, tablet, leaving.host)?;
    let (table, deadline) = (
        state.schema.table_by_id(table)?,
        Deadline::after(BARRIER_TIMEOUT),
    );
    let holders = &ReplicaLoss::holders(tablet, &state.topology) - dead;
    let barriers = holders.into_iter().map(async |host| {
        let target = (table, tablet.last_token);
        let passes = service.strong.passes_barrier(state, target, host, deadline);
        passes.await.then_some(host)
    });
    let passed = BTreeSet::from_iter(join_all(barriers).await.into_iter().flatten());
    (!tablet.lacks_majority(|host| !passed.contains(&host))).then_some(loss)
}

/// Takes one of the `dead` nodes from each of these tablets that can do without it. Returns whether any could.
pub(crate) async fn give_up(
    service: &BackupService,
    state: &ClusterState,
    (table, mut tablets): (TableId, Vec<&Tablet>),
    dead: &BTreeSet<HostId>,
) -> Result<bool, StepError> {
    // A leader of release 0.4 would keep the voter.
    if !state.feature_enabled(ClusterFeature::TabletLogTimes) {
        return Ok(false);
    }
    let mut seen = BTreeSet::new();
    tablets.retain(|one| one.raft_group.is_some() && seen.insert(one.last_token));
    let losses = tablets.into_iter();
    let losses = join_all(losses.map(|tablet| loss(service, state, (table, tablet), dead)));
    let losses = Vec::from_iter(losses.await.into_iter().flatten());
    if losses.is_empty() {
        return Ok(false);
    }
    tracing::warn!(%table, tablets = losses.len(), "a restore gives up strongly consistent replicas on nodes that are down or full; they are rebuilt");
    let given_up = service.group0.give_up_replicas(losses).await;
    given_up.map_err(|error| StepError::Transient(error.to_string()))?;
    Ok(true)
}
