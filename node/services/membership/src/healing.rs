//! Self-healing on the control thread: the leader marks nodes out, and a node marks itself in.
//!
//! Every node counts for how long it has seen the others down, so a new leader need not begin
//! again. The balancer rebuilds the replicas, and `node_repair` delivers the rows of a node that
//! returns.

mod assessment;
mod contact;
pub mod cut_off;
pub mod lease;
pub mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterFeature, ClusterState, PurgeHold};
use node_env::Deadline;
use node_env::spawn::offload;
use node_topology::{BalancerInput, Expiries, HealingChange, may_mark_out};
use tokio::time::sleep;

use self::assessment::{Assessment, Subject};
use crate::LOGGER;
use crate::balancer::{BalancerContext, BalancerOptions};

/// Between two looks while a node is down, out or in maintenance.
const PERIOD: Duration = Duration::from_millis(500);

/// The least time between two looks at all tablets, and at all holds, while no node comes or goes.
const SLOW_PERIOD: Duration = Duration::from_secs(5);

/// Follows the cluster; never ends. It sleeps while all nodes are up.
pub fn run(node: BalancerContext) -> LocalBoxFuture<'static, ()> {
    Box::pin(follow_cluster(node))
}

async fn follow_cluster(node: BalancerContext) {
    let (mut states, mut down) = (node.published.subscribe(), node.liveness.down.subscribe());
    let (mut options, mut watch) = (node.balancing.subscribe(), Watch::default());
    loop {
        let (state, down_now) = (Arc::clone(states.load()), Arc::clone(down.load()));
        watch.look(&node, &state, &down_now, **options.load()).await;
        let healing = &state.topology.healing;
        let is_idle = down_now.is_empty()
            && healing.out.is_empty()
            && healing.maintenance.is_empty()
            && !PurgeHold::any(&state.system_cache);
        drop(state);
        tokio::select! {
            biased;
            _ = down.changed() => {}
            _ = options.changed() => {}
            _ = states.changed(), if is_idle => {}
            () = sleep(PERIOD), if !is_idle => {}
        }
    }
}

/// What a node remembers between two looks.
#[derive(Default)]
struct Watch {
    /// Since when each node is down and has not marked itself in, by the monotonic clock.
    down_since: BTreeMap<HostId, Duration>,
    assessment: Assessment,
    /// When the assessment is repeated although its subject is the same.
    assess_at: Option<Deadline>,
    expire_at: Option<Deadline>,
    has_told_of_option: bool,
    is_failing: bool,
}

fn is_due(at: Option<Deadline>) -> bool {
    at.is_none_or(|at| at.has_passed())
}

impl Watch {
    async fn look(
        &mut self,
        node: &BalancerContext,
        state: &Arc<ClusterState>,
        down: &BTreeSet<HostId>,
        options: BalancerOptions,
    ) {
        let (topology, local) = (&state.topology, state.local.host_id);
        let delay_s = options.healing_delay_in(topology);
        let is_available = state.feature_enabled(ClusterFeature::SelfHealing);
        if is_available
            && delay_s == 0
            && options.healing_delay_s.is_none()
            && topology.nodes.len() > 1
            && !std::mem::replace(&mut self.has_told_of_option, true)
        {
            tracing::info!(
                target: LOGGER,
                "self-healing is off, because an earlier release has founded this cluster; set self_healing_delay_in_s to rebuild the replicas of a dead node without a command"
            );
        }
        let subject = Subject {
            delay_s,
            down: down.clone(),
            overdue: self.overdue(state, down, delay_s, node.env.clock.monotonic()),
            healing: topology.healing.clone(),
        };
        let is_assessed = self.assess(node, state, subject, options).await;
        if topology.is_out(local) {
            if self.propose(node, HealingChange::MarkIn).await {
                tracing::info!(target: LOGGER, "this node was marked out by self-healing, and is back");
            }
        } else if is_available && is_assessed && node.group0.leader() == local {
            self.lead(node, state).await;
        }
    }

    /// The nodes that have been down for the delay; while self-healing is off, for its default.
    fn overdue(
        &mut self,
        state: &ClusterState,
        down: &BTreeSet<HostId>,
        delay_s: u32,
        now: Duration,
    ) -> BTreeSet<HostId> {
        let (topology, before) = (&state.topology, &self.assessment.subject.healing);
        // One that has marked itself in was alive a moment ago, whatever its heartbeats say.
        let has_returned = |host: &HostId| before.out.contains_key(host) && !topology.is_out(*host);
        self.down_since
            .retain(|host, _| down.contains(host) && !has_returned(host));
        let delay = Duration::from_secs(match delay_s {
            0 => BalancerOptions::HEALING_DELAY_S.into(),
            seconds => seconds.into(),
        });
        let mut overdue = BTreeSet::new();
        for &host in down {
            let since = *self.down_since.entry(host).or_insert(now);
            let is_member = topology.is_normal(host) && !topology.is_excluded(host);
            if is_member && now.saturating_sub(since) >= delay {
                overdue.insert(host);
            }
        }
        overdue
    }

    /// Brings the assessment up to date, and publishes it. Returns whether it is of this subject.
    async fn assess(
        &mut self,
        node: &BalancerContext,
        state: &Arc<ClusterState>,
        subject: Subject,
        options: BalancerOptions,
    ) -> bool {
        if subject.is_quiet() {
            self.assessment = Assessment::quiet(subject);
        } else if subject != self.assessment.subject
            || is_due(self.assess_at) && !is_rebuilding(state)
        {
            self.assess_at = Some(Deadline::after(SLOW_PERIOD));
            let (state, loads) = (Arc::clone(state), node.group0.reports().loads.load());
            let assess = move || {
                let down = subject.down.clone();
                let input = BalancerInput {
                    state: &state,
                    loads: &loads,
                    down: &down,
                    target_tablet_bytes: options.target_tablet_bytes,
                    hot_requests: options.hot_requests,
                };
                Assessment::of(&input, subject)
            };
            match offload(&node.env.spawn, "assess self-healing", assess).await {
                Ok(assessment) => self.assessment = assessment,
                Err(_) => return false,
            }
        }
        let published = &node.group0.reports().healing;
        if *published.load() != self.assessment.status {
            published.publish(self.assessment.status.clone());
        }
        true
    }

    /// Marks out the nodes that are due, and lets maintenance and holds expire.
    async fn lead(&mut self, node: &BalancerContext, state: &ClusterState) {
        let (subject, clock) = (&self.assessment.subject, &node.env.clock);
        let may_heal = subject.delay_s > 0 && !self.assessment.is_suspended;
        let due = subject.overdue.iter().copied();
        for host in Vec::from_iter(due.filter(|host| may_heal && may_mark_out(state, *host))) {
            // The commands before this one may have taken long.
            if node.liveness.down.load().contains(&host)
                && self.propose(node, HealingChange::MarkOut(host)).await
            {
                tracing::warn!(
                    target: LOGGER,
                    address = state.topology.format_addresses([host]),
                    "a node has been down for self_healing_delay_in_s, and is marked out; its replicas are rebuilt on other nodes"
                );
            }
        }
        // A clock that is ahead would release holds early, and the writes behind them were lost.
        if is_due(self.expire_at) && clock.is_checked() && !clock.is_outvoted() {
            self.expire_at = Some(Deadline::after(SLOW_PERIOD));
            if !Expiries::at(state, clock.expiry_seconds()).is_empty() {
                self.propose(node, HealingChange::Expire).await;
            }
        }
    }

    /// Returns whether the change was made. The next look proposes it again if not.
    async fn propose(&mut self, node: &BalancerContext, change: HealingChange) -> bool {
        let outcome = node.group0.change_healing(change).await;
        let was_failing = std::mem::replace(&mut self.is_failing, outcome.is_err());
        if let (Err(error), false) = (&outcome, was_failing) {
            tracing::warn!(target: LOGGER, %error, "failed to commit a step of self-healing; retrying");
        }
        outcome.is_ok()
    }
}

/// While replicas are rebuilt, every node would look at all tablets again and again.
fn is_rebuilding(state: &ClusterState) -> bool {
    let mut transitions = state.tablets.transitions();
    transitions.any(|(.., transition)| transition.is_healing())
}
