//! Runs the balancer on the leader of group 0, off the control thread, and commits what it plans.

mod alignment_pace;
mod lease_wait;
pub mod load;
mod member_moves;
mod merge_attempts;
mod options;
mod pace;
pub mod profiles;
mod rollbacks;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{Deadline, Env, Published};
use node_group0::Group0Handle;
use node_liveness::Liveness;
use node_topology::{
    AlignmentPlan, BalancerInput, Plan, TopologyStep, plan, plan_alignment, request_steps,
};
use tokio::time::sleep;

use crate::LOGGER;
use alignment_pace::AlignmentPace;
use lease_wait::LeaseWait;
use member_moves::{MemberMoves, moved_groups};
use merge_attempts::MergeAttempts;
use pace::{Begun, Pace, Size, Urgent};
use rollbacks::Rollbacks;

pub(crate) use lease_wait::LEASE;
pub use options::BalancerOptions;

/// How often a node looks whether it leads, and after how long a change of the schema alone is planned for.
const INTERVAL: Duration = Duration::from_millis(500);

/// The percentage of a thread's time that planning takes at most.
const TIME_PERCENT: u32 = 20;

/// The handles that the balancer uses.
#[derive(Clone)]
pub struct BalancerContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    pub liveness: Liveness,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The live options of balancing and streaming.
    pub balancing: Published<BalancerOptions>,
}

/// All that the leader plans at once.
struct Planned {
    plan: Plan,
    steps: Vec<TopologyStep>,
    /// The moves that align shards; none unless there is nothing else to do.
    alignment: AlignmentPlan,
}

impl BalancerContext {
    /// What the balancer would do now; `None` before the cluster has enabled it, or while the node stops.
    pub fn plan(&self) -> impl Future<Output = Option<Plan>> + Send + use<> {
        let planning = self.plan_all(None);
        async { planning.await.map(|(planned, _)| planned.plan) }
    }

    /// Also searches for alignment if it gets the position at which to begin. The time is the CPU time of planning.
    fn plan_all(
        &self,
        align_from: Option<usize>,
    ) -> impl Future<Output = Option<(Planned, Duration)>> + Send + use<> {
        let (state, down, loads) = (
            self.published.load(),
            self.liveness.down.load(),
            self.group0.reports().loads.load(),
        );
        let (spawn, options) = (Arc::clone(&self.env.spawn), *self.balancing.load());
        let budget = self.env.background.clone();
        async move {
            if !state.feature_enabled(ClusterFeature::TabletMigration) {
                return None;
            }
            let planning = move || {
                let mut state = ClusterState::clone(&state);
                let is_unknown = |host| {
                    state.topology.is_normal(host)
                        && !down.contains(&host)
                        && !loads.contains_key(&host)
                };
                if state.topology.present().any(|(host, _)| is_unknown(host)) {
                    // Large tables would pass for small ones. Nodes are drained and replicas rebuilt all the same.
                    Arc::make_mut(&mut state.topology).is_balancing_disabled = true;
                }
                if !state.topology.healing.out.is_empty() {
                    let is_enabled = options.healing_delay_in(&state.topology) > 0;
                    Arc::make_mut(&mut state.topology).healing.is_enabled = is_enabled;
                }
                let input = BalancerInput {
                    state: &state,
                    loads: &loads,
                    down: &down,
                    target_tablet_bytes: options.target_tablet_bytes,
                    hot_requests: options.hot_requests,
                };
                let plan = plan(&input);
                let steps = request_steps(&state, &plan);
                let alignment = align_from
                    .filter(|_| plan.actions.is_empty() && steps.is_empty())
                    .map(|start| plan_alignment(&input, start))
                    .unwrap_or_default();
                Planned {
                    plan,
                    steps,
                    alignment,
                }
            };
            budget
                .measure(&spawn, "plan tablet moves", planning)
                .await
                .ok()
        }
    }
}

/// Plans and commits tablet moves whenever this node leads group 0; never ends.
pub fn run(node: BalancerContext) -> LocalBoxFuture<'static, ()> {
    Box::pin(plan_and_commit(node))
}

async fn plan_and_commit(node: BalancerContext) {
    let (mut states, mut down) = (node.published.subscribe(), node.liveness.down.subscribe());
    let (mut loads, mut options) = (
        node.group0.reports().loads.subscribe(),
        node.balancing.subscribe(),
    );
    // The inputs of the last plan that found nothing to do.
    let mut settled = None;
    let mut rollbacks = Rollbacks::default();
    let mut pace: Option<Pace> = None;
    let mut merges = MergeAttempts::default();
    let mut member_moves = MemberMoves::default();
    let mut alignment_pace = AlignmentPace::default();
    let mut lease_wait = LeaseWait::default();
    loop {
        let state = Arc::clone(states.load());
        let inputs = (
            state.version,
            Arc::clone(down.load()),
            Arc::clone(loads.load()),
            **options.load(),
        );
        let (topology, is_leader) = (
            Arc::clone(&state.topology),
            node.group0.leader() == state.local.host_id,
        );
        let has_work = is_leader
            && (state.tablets.count() > 0
                || topology.nodes.values().any(|one| one.request.is_some())
                || !topology.replication_changes.is_empty()
                || state.has_idle_session());
        let awaits_lease = lease_wait.is_waiting(&state, options.seen().requires_lease);
        let mut is_deferred = false;
        if has_work && (settled.as_ref() != Some(&inputs) || alignment_pace.is_due()) {
            // A rollback is over within a few commands, so it must not wait for the next plan.
            let failed = rollbacks.observe(&state);
            let size = Size::of(&state);
            drop(state);
            let urgent = Urgent::new(&topology, Arc::clone(down.seen()), **options.seen());
            is_deferred = awaits_lease
                || failed.is_empty()
                    && pace
                        .as_ref()
                        .is_some_and(|pace| !pace.is_due(&urgent, size));
            if !is_deferred {
                let (is_settled, begun) = balance_once(
                    &node,
                    &rollbacks,
                    &mut merges,
                    &mut member_moves,
                    &mut alignment_pace,
                    failed,
                )
                .await;
                settled = is_settled.then_some(inputs);
                let size = size.after(begun, Size::of(&node.published.load()));
                pace = Some(Pace::after_plan(urgent, begun, size));
            }
        } else {
            drop(state);
        }
        let is_idle = settled.is_some() && !is_deferred || !has_work;
        let changed = async {
            // A burst of schema changes is planned for once, but it does not hold up the next moves.
            if Arc::ptr_eq(&states.changed().await.topology, &topology) {
                let has_moved =
                    async { while Arc::ptr_eq(&states.changed().await.topology, &topology) {} };
                _ = Deadline::after(INTERVAL).run(has_moved).await;
            }
        };
        let is_alone = topology.present().nth(1).is_none();
        tokio::select! {
            biased;
            () = changed => {}
            _ = down.changed() => {}
            _ = loads.changed() => {}
            _ = options.changed() => {}
            () = sleep(INTERVAL), if !(is_alone && is_leader && is_idle) => {}
        }
    }
}

/// Also takes the steps for the decommissions that have `failed`. Returns whether there was nothing
/// to do, and what it has begun.
async fn balance_once(
    node: &BalancerContext,
    rollbacks: &Rollbacks,
    merges: &mut MergeAttempts,
    member_moves: &mut MemberMoves,
    alignment_pace: &mut AlignmentPace,
    failed: Vec<TopologyStep>,
) -> (bool, Begun) {
    let throttle = node.env.background.throttle(TIME_PERCENT);
    let may_align = !alignment_pace.is_paused();
    let align_from = may_align.then_some(alignment_pace.start());
    let Some((
        Planned {
            mut plan,
            steps,
            alignment,
        },
        work,
    )) = node.plan_all(align_from).await
    else {
        alignment_pace.admit(false);
        return (true, Begun::Nothing);
    };
    let (is_settled, pause) = (
        plan.actions.is_empty() && steps.is_empty(),
        throttle.charge(work),
    );
    // A commit may wait long for a quorum, and needs no share meanwhile.
    drop(throttle);
    plan.actions
        .retain(|action| !rollbacks.delays(action) && !member_moves.delays(action));
    merges.limit(&mut plan.actions, &node.published.load());
    let begun = Begun::by(&plan.actions);
    if !is_settled {
        // Other work begins the pause anew.
        alignment_pace.admit(false);
    } else if !may_align {
        alignment_pace.postpone();
    } else if alignment.actions.is_empty() {
        match alignment.next {
            Some(next) => alignment_pace.advance(next),
            None => alignment_pace.begin_rest(node.published.load().tablets.count()),
        }
    } else if alignment_pace.admit(true) {
        // These moves do not count as begun, so they hasten no plan.
        plan.actions = alignment.actions;
    }
    let moved = moved_groups(&plan.actions, &node.published.load());
    let committed = async {
        for step in failed.into_iter().chain(steps) {
            node.group0.take_step(step).await?;
        }
        if plan.actions.is_empty() {
            return Ok(());
        }
        node.group0.balance(plan.actions).await
    };
    if let Err(error) = committed.await {
        tracing::warn!(target: LOGGER, %error, "failed to commit a plan of the balancer; planning again");
    }
    member_moves.begin_rests(moved);
    sleep(pause).await;
    (is_settled, begun)
}
