//! Keeps the lease without which a node with `require_lease_to_answer_alone` does not answer alone.
//!
//! ```text
//! none ── a read barrier ──► held ── extended while the node hears that leader ──► expired
//! ```
//!
//! The lease is a time of the monotonic clock that each request compares, so it also ends while
//! this task does not run. It is not stored, so a node starts without one.

use std::time::Duration;

use cql_types::HostId;
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::Deadline;
use node_topology::HealingChange;
use tokio::time::sleep;

use super::contact::Contact;
use crate::LOGGER;
use crate::balancer::{BalancerContext, LEASE};

/// Between two extensions.
const PERIOD: Duration = Duration::from_millis(250);

/// After a longer pause, what the failure detector says may be old.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// While a write of group 0 hangs, the node learns of no other leader.
const STALL_MAX: Duration = Duration::from_secs(2);

const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// The last acquisition or extension of the lease.
#[derive(Clone, Copy)]
struct Grant {
    leader: HostId,
    at: Duration,
}

/// Nothing happens behind the back of a cluster's only node.
fn needs_lease(node: &BalancerContext, state: &ClusterState) -> bool {
    node.balancing.load().requires_lease && state.topology.present().nth(1).is_some()
}

/// Whether group 0 can record that this node needs a lease or none, and has not.
fn must_record(state: &ClusterState, is_needed: bool) -> bool {
    let holders = &state.topology.healing.lease_holders;
    state.feature_enabled(ClusterFeature::DataFormat6)
        && holders.contains(&state.local.host_id) != is_needed
}

/// The leader, if this node is in touch with it and is not losing its replicas.
fn grantor(node: &BalancerContext) -> Option<HostId> {
    let (state, leader) = (node.published.load(), node.group0.leader());
    let (down, heartbeats) = (node.liveness.down.load(), node.liveness.reports.load());
    let contact = Contact {
        down: &down,
        heartbeats: &heartbeats,
    };
    let (topology, local) = (&state.topology, state.local.host_id);
    let is_lost = topology.is_out(local) || topology.is_excluded(local);
    let writing_since: Option<Duration> = *node.group0.writing_since().load();
    let is_stalled = writing_since.is_some_and(|at| at + STALL_MAX < node.env.clock.monotonic());
    // A full disk can stall it for long, so that counts only if a voter could lead unheard.
    let hears_voters = || (state.voters().iter().flatten()).all(|host| contact.hears(*host));
    let is_led = *node.group0.reports().is_led.load() && (!is_stalled || hears_voters());
    (!is_lost && is_led && contact.hears_leader(leader, &state)).then_some(leader)
}

/// Leaves a node that is about to serve without a lease, and returns the work of keeping one, which
/// never ends.
pub fn start(node: BalancerContext) -> LocalBoxFuture<'static, ()> {
    if needs_lease(&node, &node.published.load()) {
        node.group0.reports().lease.publish(Some(Duration::ZERO));
    }
    Box::pin(async move {
        tokio::join!(keep(&node), record(&node));
    })
}

/// Tells group 0 whether this node requires a lease, so that any leader waits for its end.
async fn record(node: &BalancerContext) {
    let (mut states, mut options) = (node.published.subscribe(), node.balancing.subscribe());
    loop {
        let state = states.load();
        let is_needed = needs_lease(node, state);
        let is_due = must_record(state, is_needed);
        if is_due && grantor(node).is_some() {
            let change = HealingChange::HoldLease(is_needed);
            let recording = node.group0.change_healing(change);
            // The next state shows whether it has worked.
            _ = Deadline::after(BARRIER_TIMEOUT).run(recording).await;
        }
        tokio::select! {
            biased;
            _ = options.changed() => {}
            _ = states.changed(), if !is_due => {}
            () = sleep(PERIOD), if is_due => {}
        }
    }
}

async fn keep(node: &BalancerContext) {
    let (mut states, mut options) = (node.published.subscribe(), node.balancing.subscribe());
    let (lease, clock) = (&node.group0.reports().lease, &node.env.clock);
    let (mut last, mut has_held, mut is_logged) = (None::<Grant>, false, false);
    loop {
        let state = states.load();
        let is_needed = needs_lease(node, state);
        // When an upgrade is finalized, all nodes propose their records at once, which may outlast
        // the leases that they have.
        let may_hold = is_needed && (has_held || !must_record(state, true));
        if lease.load().is_some() != is_needed {
            // A node that has answered alone until now gets the time to acquire its first lease.
            lease.publish(is_needed.then(|| clock.monotonic() + LEASE));
        }
        last = if may_hold {
            renew(node, last).await
        } else {
            None
        };
        if let Some(grant) = last {
            lease.publish(Some(grant.at + LEASE));
        }
        has_held = is_needed && (has_held || last.is_some());
        // One that a node has never had since its start does not expire.
        let until: Option<Duration> = *lease.load();
        let has_expired = until.is_some_and(|at| !at.is_zero() && at <= clock.monotonic());
        if std::mem::replace(&mut is_logged, has_expired) != has_expired {
            log(has_expired);
        }
        tokio::select! {
            biased;
            _ = options.changed() => {}
            _ = states.changed(), if !may_hold => {}
            () = sleep(PERIOD), if is_needed => {}
        }
    }
}

/// Extends the lease, or acquires it anew.
async fn renew(node: &BalancerContext, last: Option<Grant>) -> Option<Grant> {
    let (leader, at) = (grantor(node)?, node.env.clock.monotonic());
    let is_unbroken = |last: Grant| last.leader == leader && at <= last.at + PAUSE_MAX;
    if !last.is_some_and(is_unbroken) {
        let catching_up = node.group0.read_barrier(BARRIER_TIMEOUT);
        let outcome = Deadline::after(BARRIER_TIMEOUT).run(catching_up).await;
        // It may have learned just now that it is out.
        if !matches!(outcome, Ok(Ok(()))) || grantor(node).is_none() {
            return None;
        }
    }
    Some(Grant { leader, at })
}

fn log(has_expired: bool) {
    if has_expired {
        tracing::warn!(
            target: LOGGER,
            "the lease of this node has expired; until it has caught up with the Raft leader, its requests need a quorum and at least two replicas"
        );
    } else {
        tracing::info!(target: LOGGER, "this node may answer alone again");
    }
}
