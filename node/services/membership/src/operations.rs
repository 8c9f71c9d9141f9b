//! What an operator asks of the cluster: the request is recorded in group 0, and the caller waits for its end.
//!
//! The cluster adds missing replicas and deletes moved data by itself, so `rebuild` and `cleanup` only wait.

pub mod dry_runs;
pub mod resize;
pub mod waits;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, Uuid};
use node_api::{AdminError, Removal};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{Deadline, Published};
use node_group0::recovery::UpgradeState;
use node_group0::{Group0Handle, NodeOperation};
use node_liveness::Liveness;
use node_replica::ShardHandle;
use node_storage::Storage;
use node_topology::{Force, check_operation, find_node, missing_replicas, unreachable_factors};

use crate::balancer::BalancerContext;
use crate::data_at_risk::find_all;
use crate::errors::from_group0_error;
use crate::group0_recovery::RecoveryHandle;
use crate::replica_status::ranges_to_clean;

/// Between two looks at what an operator waits for; some look at all tablets.
const POLL_PERIOD: Duration = Duration::from_millis(200);

/// The same for the ends of moves and cleanups, which are cheap to read and often come within a second.
const SHORT_POLL_PERIOD: Duration = Duration::from_millis(20);

/// A cleanup that has freed nothing for so long compacts everything, which also reports why the engine cannot.
const CLEANUP_STALL: Duration = Duration::from_secs(60);

/// The handles that an operator's requests to the cluster use.
#[derive(Clone)]
pub struct OperationContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    pub liveness: Liveness,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// The storage of all shards.
    pub storage: Storage,
    /// The handle that recovers group 0 without a quorum.
    pub recovery: RecoveryHandle,
    /// The inputs of the balancer, from which a plan is made.
    pub balancer: BalancerContext,
}

/// The request for a removal, and all nodes that it excludes.
pub(crate) fn removal_request(
    node: &OperationContext,
    removal: &Removal,
) -> Result<(NodeOperation, BTreeSet<HostId>), AdminError> {
    let topology = Arc::clone(&node.published.load().topology);
    let ignore = removal.ignore.iter().map(|name| find_node(&topology, name));
    let ignore: BTreeSet<_> = ignore.collect::<Result<_, _>>().map_err(rejected)?;
    let dead = &ignore | &BTreeSet::from([removal.host]);
    let operation = NodeOperation::Remove {
        host: removal.host,
        ignore,
        force: force_of(removal),
        down: BTreeSet::clone(&node.liveness.down.load()),
    };
    Ok((operation, dead))
}

const fn force_of(removal: &Removal) -> Force {
    Force {
        fewer_replicas: removal.allows_fewer_replicas,
        data_loss: removal.accepts_data_loss,
    }
}

pub(crate) fn rejected(error: impl ToString) -> AdminError {
    AdminError::Rejected {
        why: error.to_string(),
    }
}

/// Removes a dead node, and waits until its replicas are rebuilt. In recovery mode it only marks
/// the node.
pub async fn remove_node(node: &OperationContext, removal: &Removal) -> Result<(), AdminError> {
    let (operation, dead) = removal_request(node, removal)?;
    crate::data_at_risk::log(
        &node.published.load(),
        dead.intersection(&node.liveness.down.load()).copied(),
    );
    if UpgradeState::of(&node.published.load().system_cache) != UpgradeState::Recovery {
        return request(node, operation).await;
    }
    check_operation(&node.published.load(), &operation).map_err(rejected)?;
    node.recovery.mark_removed(dead, force_of(removal)).await
}

/// Excludes dead nodes while group 0 has its quorum, as a recovery does without one.
pub async fn exclude(node: &OperationContext, names: &[String]) -> Result<(), AdminError> {
    if names.is_empty() {
        return Err(AdminError::Rejected {
            why: "name the dead nodes in `dead_nodes`; `nodetool status` lists the nodes"
                .to_owned(),
        });
    }
    let (dead, down) = (
        find_all(&node.published.load(), names)?,
        BTreeSet::clone(&node.liveness.down.load()),
    );
    crate::data_at_risk::log(&node.published.load(), dead.intersection(&down).copied());
    request(node, NodeOperation::Exclude { dead, down }).await
}

/// Records a request, and waits for its end.
pub async fn request(node: &OperationContext, operation: NodeOperation) -> Result<(), AdminError> {
    let outcome = node.group0.operate(operation).await;
    match outcome.map_err(from_group0_error)?.pending {
        Some(request) => await_request(node, request).await,
        None => Ok(()),
    }
}

pub(crate) async fn await_request(
    node: &OperationContext,
    request: Uuid,
) -> Result<(), AdminError> {
    let outcome = node.group0.await_request(request).await;
    outcome.map_err(|why| AdminError::Failed { why })
}

/// Turns the balancer on or off. Turning it off waits for the moves that have begun.
pub async fn set_balancing(node: &OperationContext, is_enabled: bool) -> Result<(), AdminError> {
    request(node, NodeOperation::SetBalancing(is_enabled)).await?;
    if !is_enabled {
        // Not those that begin later: a decommission goes on without the balancer.
        let running = transition_ids(&node.published.load());
        wait_until(&node.published, |state| {
            transition_ids(state).is_disjoint(&running)
        })
        .await;
    }
    Ok(())
}

fn transition_ids(state: &ClusterState) -> BTreeSet<Uuid> {
    state
        .tablets
        .transitions()
        .map(|(.., transition)| transition.id)
        .collect()
}

/// Waits until no tablet lacks a replica that the cluster can add.
pub async fn rebuild(node: &OperationContext) -> Result<(), AdminError> {
    read_barrier(node).await?;
    wait_until(&node.published, |state| missing_replicas(state) == 0).await;
    fail_if_any(&unreachable_factors(&node.published.load()))
}

fn fail_if_any(obstacles: &[String]) -> Result<(), AdminError> {
    match obstacles {
        [] => Ok(()),
        _ => Err(AdminError::Failed {
            why: obstacles.join("; "),
        }),
    }
}

/// Waits until no tablet moves, no request is pending, and the balancer plans nothing.
pub async fn quiesce(node: &OperationContext) -> Result<(), AdminError> {
    // The session of vnode moves is closed by a command of its own, after the last of them.
    let is_idle = |state: &ClusterState| {
        !state.tablets.has_transitions()
            && pending_requests(state) == 0
            && !state.has_idle_session()
    };
    read_barrier(node).await?;
    loop {
        poll_until(&node.published, SHORT_POLL_PERIOD, is_idle).await;
        let version = node.published.load().topology.version;
        if let Some(plan) = node.balancer.plan().await
            && plan.actions.is_empty()
        {
            read_barrier(node).await?;
            let state = node.published.load();
            if state.topology.version == version && is_idle(&state) {
                return fail_if_any(&plan.waiting);
            }
        }
        tokio::time::sleep(POLL_PERIOD).await;
    }
}

/// How many topology requests are not done.
pub fn pending_requests(state: &ClusterState) -> usize {
    let topology = &state.topology;
    let of_nodes = topology
        .nodes
        .values()
        .filter(|node| node.request.is_some());
    of_nodes.count() + topology.requests.len() + topology.replication_changes.len()
}

/// Waits until this node, or with `is_global` every node, has freed the tablets that it has lost.
pub async fn cleanup(node: &OperationContext, is_global: bool) -> Result<(), AdminError> {
    read_barrier(node).await?;
    wait_until(&node.published, |state| !state.tablets.has_transitions()).await;
    let version = node.published.load().topology.version;
    node.group0.reports().cleanups.publish(());
    flush(&node.requests, &node.storage, &node.published).await?;
    let progress = || {
        (
            ranges_to_clean(node.group0.reports(), &node.storage),
            node.storage.engine().cached_stats().disk_bytes,
        )
    };
    let (mut last, mut stall) = (progress(), Deadline::after(CLEANUP_STALL));
    while last.0 > 0 {
        if stall.has_passed() {
            let compacted = node.storage.compact().await;
            compacted.map_err(|error| AdminError::Failed {
                why: error.to_string(),
            })?;
            stall = Deadline::after(CLEANUP_STALL);
        }
        tokio::time::sleep(SHORT_POLL_PERIOD).await;
        let now = progress();
        if now.0 < last.0 || now.1 < last.1 {
            stall = Deadline::after(CLEANUP_STALL);
        }
        last = now;
    }
    // Without the feature no tablet has moved, and some node may not report.
    if is_global
        && node
            .published
            .load()
            .feature_enabled(ClusterFeature::TabletMigration)
    {
        while !are_others_clean(node, version)? {
            tokio::time::sleep(POLL_PERIOD).await;
        }
    }
    Ok(())
}

/// Whether all other members have freed what they lost up to a version of the topology.
fn are_others_clean(node: &OperationContext, version: i64) -> Result<bool, AdminError> {
    let (state, down, reports) = (
        node.published.load(),
        node.liveness.down.load(),
        node.liveness.reports.load(),
    );
    let topology = &state.topology;
    let is_clean = |host: &HostId| {
        reports
            .get(host)
            .is_some_and(|report| report.clean_version >= Some(version))
    };
    let others = topology
        .nodes
        .keys()
        .copied()
        .filter(|host| *host != state.local.host_id);
    let mut unclean = others.filter(|host| {
        topology.is_member(*host) && !topology.is_excluded(*host) && !is_clean(host)
    });
    match topology.format_addresses(unclean.clone().filter(|host| down.contains(host))) {
        Some(down) => Err(AdminError::Failed {
            why: format!(
                "this node is clean, but these are down, and clean up by themselves when they are back: {down}"
            ),
        }),
        None => Ok(unclean.next().is_none()),
    }
}

/// A memtable holds all tables of its shard, so a flush of one is a flush of all.
pub async fn flush(
    shards: &[ShardHandle],
    storage: &Storage,
    states: &Published<ClusterState>,
) -> Result<(), AdminError> {
    for shard in shards {
        shard.flush().await.map_err(|error| AdminError::Failed {
            why: format!("node {}: {error}", states.load().local.listen_address),
        })?;
    }
    storage.refresh_statistics().await;
    Ok(())
}

/// Fails in time without a quorum, where a wait would never end.
async fn read_barrier(node: &OperationContext) -> Result<(), AdminError> {
    let timeout = node.group0.timeouts().load().change;
    node.group0
        .read_barrier(timeout)
        .await
        .map_err(from_group0_error)
}

/// Waits for a state of the cluster.
pub async fn wait_until(
    published: &Published<ClusterState>,
    is_reached: impl Fn(&ClusterState) -> bool,
) {
    poll_until(published, POLL_PERIOD, is_reached).await;
}

async fn poll_until(
    published: &Published<ClusterState>,
    period: Duration,
    is_reached: impl Fn(&ClusterState) -> bool,
) {
    let mut states = published.subscribe();
    while !is_reached(states.load()) {
        tokio::join!(states.changed(), tokio::time::sleep(period));
    }
}
