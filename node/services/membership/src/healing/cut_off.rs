//! Keeps a node that is cut off from group 0 from answering alone for replicas that it may have lost.
//!
//! Such a node would miss deletes at ALL, and acknowledge writes that a TRUNCATE discards which it
//! has not heard of. So it serves only with quorums from well before it can be marked out, until it
//! has caught up. Every quorum has a replica that rejects an old topology.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::{LocalBoxFuture, join_all};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{ColdFromIter as _, Deadline, NodeClock, injected_bug};
use node_topology::healable_keyspaces;
use tokio::time::sleep;

use super::contact::Contact;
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

/// Requires the quorums of a node that hears nobody.
fn assume_alone(node: &BalancerContext, state: &ClusterState) {
    let is_local = |host: HostId| host == state.local.host_id;
    require_quorums(node, state, healable_keyspaces(state, is_local, false));
}

/// What is left of the timeout of a node that has had no leader since its start. It was in touch
/// when it applied its last change, and perhaps never since.
fn time_left(node: &BalancerContext, state: &ClusterState, timeout: Duration) -> Duration {
    let clock = &node.env.clock;
    let age = (clock.newest_time().0).saturating_sub(state.newest_change_time().0);
    // A clock that has jumped, or is behind a time that the node has stored, proves nothing.
    let is_wrong = clock.jump() != 0 || !NodeClock::is_tolerable(age.min(0));
    if is_wrong && !injected_bug!(node.env.bugs, TrustWrongClockAtStart) {
        return Duration::ZERO;
    }
    timeout.saturating_sub(Duration::from_micros(age.try_into().unwrap_or(0)))
}

/// Asks a peer whether this node is marked out, and returns `None` without an answer.
pub type SaysOut = Box<dyn Fn(HostId) -> LocalBoxFuture<'static, Option<bool>>>;

/// Judges a node that is about to serve at once, and returns the work of following it, which never
/// ends.
pub fn start(node: BalancerContext, says_out: SaysOut) -> LocalBoxFuture<'static, ()> {
    let state = node.published.load();
    let is_leaderless = node.group0.leader() == HostId::default();
    let timeout = cut_off_timeout(&node, &state).filter(|_| is_leaderless);
    let due = timeout.map(|timeout| {
        let left = time_left(&node, &state, timeout);
        if left.is_zero() {
            assume_alone(&node, &state);
        }
        Deadline::after(left)
    });
    Box::pin(follow(node, due, says_out))
}

/// Asks the peers that have not answered yet, and adds those that do not have this node marked out
/// to `asked`. Returns whether any has.
async fn ask_peers(
    mut peers: Vec<HostId>,
    asked: &mut BTreeSet<HostId>,
    says_out: &SaysOut,
) -> bool {
    peers.retain(|host| !asked.contains(host));
    let ask = async |host: HostId| (host, says_out(host).await);
    let answers = join_all(peers.into_iter().map(ask)).await;
    let denials = answers.iter().filter(|(_, is_out)| *is_out == Some(false));
    asked.extend(denials.map(|(host, _)| *host));
    answers.iter().any(|(_, is_out)| *is_out == Some(true))
}

/// `due` is when the timeout of a node that is cut off ends.
async fn follow(node: BalancerContext, mut due: Option<Deadline>, says_out: SaysOut) {
    let (mut down, mut heartbeats) = (
        node.liveness.down.subscribe(),
        node.liveness.reports.subscribe(),
    );
    let mut options = node.balancing.subscribe();
    let required = &node.group0.reports().quorum_keyspaces;
    // While the node has had no leader since its start: itself, and the peers that have answered
    // that it is not out. It has not seen what happened while it was stopped.
    let mut asked = due.map(|_| BTreeSet::from([node.published.load().local.host_id]));
    loop {
        if let Some(known) = &mut asked {
            let state = node.published.load();
            // The wall clock may have been corrected since the start.
            let is_over = |timeout| time_left(&node, &state, timeout).is_zero();
            if cut_off_timeout(&node, &state).is_some_and(is_over) {
                due = Some(Deadline::after(Duration::ZERO));
            }
            let peers = Vec::from_iter(heartbeats.load().keys().copied());
            if due.is_some_and(Deadline::has_passed)
                && state.feature_enabled(ClusterFeature::SelfHealing)
                && ask_peers(peers, known, &says_out).await
            {
                assume_alone(&node, &state);
                asked = None;
            }
        }
        let is_on = {
            let state = node.published.load();
            let timeout = cut_off_timeout(&node, &state);
            let contact = Contact {
                down: down.load(),
                heartbeats: heartbeats.load(),
            };
            due = timeout
                .and_then(|timeout| look(&node, &state, contact, (due, timeout), asked.as_ref()));
            timeout.is_some()
        };
        if due.is_none()
            && !required.load().is_empty()
            && (!is_on || node.group0.read_barrier(BARRIER_TIMEOUT).await.is_ok())
        {
            tracing::info!(target: LOGGER, "this node serves all consistency levels as usual again");
            required.publish(BTreeSet::new());
        }
        asked = asked.filter(|_| due.is_some());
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
/// A node that has seen itself cut off keeps its quorums until it has caught up. One that has
/// started that way keeps only those that the nodes call for which it hears and has `asked`.
fn look(
    node: &BalancerContext,
    state: &ClusterState,
    contact: Contact<'_>,
    (due, timeout): (Option<Deadline>, Duration),
    asked: Option<&BTreeSet<HostId>>,
) -> Option<Deadline> {
    if contact.hears_leader(node.group0.leader(), state) {
        return None;
    }
    let due = due.unwrap_or_else(|| Deadline::after(timeout));
    let is_out = state.topology.is_out(state.local.host_id);
    if due.has_passed() || is_out {
        let counts =
            |host: HostId| contact.hears(host) && asked.is_none_or(|all| all.contains(&host));
        let names = healable_keyspaces(state, counts, contact.hears_quorum(state));
        let required = &node.group0.reports().quorum_keyspaces;
        let known = required.load();
        if asked.is_some() && !is_out && !known.is_subset(&names) {
            tracing::info!(target: LOGGER, "this node reaches peers that rule out a rebuild of its replicas in some keyspaces, and serves all consistency levels there again");
            required.publish(BTreeSet::cold_from_iter(
                known.intersection(&names).cloned(),
            ));
        }
        require_quorums(node, state, names);
    }
    Some(due)
}
