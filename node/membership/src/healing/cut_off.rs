//! Keeps a node that is cut off from group 0 from answering alone for replicas that it may have lost.
//!
//! Such a node would miss deletes at ALL, and acknowledge writes that a TRUNCATE discards which it
//! has not heard of. So it serves only with quorums from well before it can be marked out, until it
//! has caught up. Every quorum has a replica that rejects an old topology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, timeuuid_micros};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{Deadline, Published, injected_bug};
use node_liveness::Heartbeat;
use node_topology::healable_keyspaces;
use tokio::time::sleep;

use crate::LOGGER;
use crate::balancer::BalancerContext;

/// Between two looks while a node is down, or this one is cut off.
const PERIOD: Duration = Duration::from_millis(500);

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// For how long a node may be cut off and still answer alone; `None` if self-healing is off. The
/// other half of the delay allows for nodes that notice a failure at different times.
fn cut_off_timeout(node: &BalancerContext, state: &ClusterState) -> Option<Duration> {
    let (bugs, delay_s) = (
        node.env.bugs,
        node.balancing.load().healing_delay_in(&state.topology),
    );
    let is_off = delay_s == 0
        || injected_bug!(bugs, ServeAloneWhileCutOff)
        || injected_bug!(bugs, ServeBeforeCatchUp);
    (!is_off).then_some(Duration::from_secs(delay_s.into()) / 2)
}

fn require_quorums(node: &BalancerContext, state: &ClusterState, mut names: BTreeSet<Arc<str>>) {
    let published = &node.group0.reports().quorum_keyspaces;
    let known = published.load();
    if state.feature_enabled(ClusterFeature::SelfHealing) && !names.is_subset(&known) {
        tracing::warn!(
            target: LOGGER,
            "this node is cut off from the Raft leader, and self-healing may rebuild its replicas; until it has caught up, its requests need a quorum at every consistency level"
        );
        names.extend(known.iter().cloned());
        published.publish(names);
    }
}

/// Judges a node that is about to serve at once, and returns the work of following it, which never
/// ends.
pub fn start(
    node: BalancerContext,
    heartbeats: Published<BTreeMap<HostId, Heartbeat>>,
) -> impl Future<Output = ()> {
    let state = node.published.load();
    let is_leaderless = node.group0.leader() == HostId::default();
    let timeout = cut_off_timeout(&node, &state).filter(|_| is_leaderless);
    let due = timeout.map(|timeout| {
        // The node was in touch when it applied its last change, and perhaps never since.
        let changed = timeuuid_micros(&state.newest_change()).unwrap_or_default();
        let age = node.env.clock.newest_time().0.saturating_sub(changed);
        let left = timeout.saturating_sub(Duration::from_micros(age.try_into().unwrap_or(0)));
        if left.is_zero() {
            let is_local = |host: HostId| host == state.local.host_id;
            require_quorums(&node, &state, healable_keyspaces(&state, is_local, false));
        }
        Deadline::after(left)
    });
    follow(node, heartbeats, due)
}

/// `due` is when the timeout of a node that is cut off ends.
async fn follow(
    node: BalancerContext,
    heartbeats: Published<BTreeMap<HostId, Heartbeat>>,
    mut due: Option<Deadline>,
) {
    let (mut down, mut heartbeats) = (node.down.subscribe(), heartbeats.subscribe());
    let mut options = node.balancing.subscribe();
    let required = &node.group0.reports().quorum_keyspaces;
    // A start assumes that the node hears nobody, which holds only until it knows better.
    let mut is_assumed = !required.load().is_empty();
    loop {
        let is_on = {
            let state = node.published.load();
            let timeout = cut_off_timeout(&node, &state);
            let view = (&**down.load(), &**heartbeats.load());
            due = timeout.and_then(|timeout| look(&node, &state, view, (due, timeout), is_assumed));
            timeout.is_some()
        };
        if due.is_none()
            && !required.load().is_empty()
            && (!is_on || node.group0.read_barrier(BARRIER_TIMEOUT).await.is_ok())
        {
            tracing::info!(target: LOGGER, "this node serves all consistency levels as usual again");
            required.publish(BTreeSet::new());
        }
        is_assumed &= due.is_some();
        let is_busy = due.is_some() || !down.seen().is_empty() || !required.load().is_empty();
        tokio::select! {
            biased;
            _ = options.changed() => {}
            _ = down.changed(), if is_on => {}
            _ = heartbeats.changed(), if is_on && !is_busy => {}
            () = sleep(PERIOD), if is_on && is_busy => {}
        }
    }
}

/// Returns when the timeout of this node ends, if it is cut off, and acts once it has.
///
/// A node that has seen itself cut off keeps its quorums until it has caught up. With `is_assumed`
/// it has started that way, and keeps only those that the nodes which it now hears call for.
fn look(
    node: &BalancerContext,
    state: &ClusterState,
    (down, heartbeats): (&BTreeSet<HostId>, &BTreeMap<HostId, Heartbeat>),
    (due, timeout): (Option<Deadline>, Duration),
    is_assumed: bool,
) -> Option<Deadline> {
    let hears = |host: HostId| {
        !down.contains(&host) && !heartbeats.get(&host).is_some_and(|one| one.misses_receiver)
    };
    let is_heard = |voters: &BTreeSet<HostId>| {
        2 * voters.iter().filter(|host| hears(**host)).count() > voters.len()
    };
    // A learner does not notice that its leader has stepped down.
    let hears_quorum = down.is_empty() || state.voters().iter().all(is_heard);
    let leader = node.group0.leader();
    if leader != HostId::default() && hears(leader) && hears_quorum {
        return None;
    }
    let due = due.unwrap_or_else(|| Deadline::after(timeout));
    let is_out = state.topology.is_out(state.local.host_id);
    if due.has_passed() || is_out {
        let names = healable_keyspaces(state, hears, hears_quorum);
        let required = &node.group0.reports().quorum_keyspaces;
        let known = required.load();
        if is_assumed && !is_out && !known.is_subset(&names) {
            tracing::info!(target: LOGGER, "this node reaches peers that rule out a rebuild of its replicas in some keyspaces, and serves all consistency levels there again");
            required.publish(BTreeSet::from_iter(known.intersection(&names).cloned()));
        }
        require_quorums(node, state, names);
    }
    Some(due)
}
