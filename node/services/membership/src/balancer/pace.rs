//! When the leader plans again.
//!
//! A plan looks at all tablets, so a large cluster cannot afford one for each command. It plans at
//! once when something has happened that calls for moves, and while moves go on, whenever half of
//! them have ended. All else waits for a time that grows with the cost of a plan.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, length_u32};
use node_cluster::{ClusterState, Topology};
use node_env::Deadline;
use node_topology::{Action, TabletChange};

use super::options::BalancerOptions;

/// A node, with its tokens on the ring, costs a plan about as much as so many tablets.
const NODE_COST: usize = 64;

/// A plan for so many tablets is cheap enough to follow every change.
const CHEAP_COST: usize = 2_048;

/// How much longer each tablet lets the next plan wait, and the longest wait.
const TABLET_DELAY: Duration = Duration::from_micros(100);
const DELAY_MAX: Duration = Duration::from_secs(60);

/// A plan with so many actions may have been cut short, and has been worth its cost.
const MANY_ACTIONS: usize = 256;

/// What calls for a plan at once whenever it changes.
#[derive(PartialEq)]
pub(super) struct Urgent {
    /// Without its versions, which change with every stage of a transition.
    topology: Topology,
    down: Arc<BTreeSet<HostId>>,
    options: BalancerOptions,
}

impl Urgent {
    pub(super) fn new(
        topology: &Topology,
        down: Arc<BTreeSet<HostId>>,
        options: BalancerOptions,
    ) -> Self {
        let topology = Topology {
            version: 0,
            fence_version: 0,
            requests: BTreeSet::new(),
            ..topology.clone()
        };
        Self {
            topology,
            down,
            options,
        }
    }
}

/// What a plan has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Begun {
    Nothing,
    /// Transitions, which make room for more as they end.
    Transitions,
    /// Something that may allow more right away.
    More,
}

impl Begun {
    pub(super) fn by(actions: &[Action]) -> Self {
        let is_transition = |action: &Action| matches!(action.change, TabletChange::Transition(_));
        if actions.is_empty() {
            Self::Nothing
        } else if actions.len() < MANY_ACTIONS && actions.iter().all(is_transition) {
            Self::Transitions
        } else {
            Self::More
        }
    }
}

/// The size of a cluster, as far as the pace depends on it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Size {
    /// Of a plan, in tablets.
    cost: usize,
    transitions: usize,
}

impl Size {
    pub(super) fn of(state: &ClusterState) -> Self {
        Self {
            cost: state.tablets.count() + NODE_COST * state.topology.nodes.len(),
            transitions: state.tablets.transition_count(),
        }
    }

    /// What the next plan is paced by, if this was the size before the last one. A plan that has
    /// begun nothing may wait for transitions that have ended while it was made.
    pub(super) fn after(self, begun: Begun, now: Self) -> Self {
        let transitions = match begun {
            Begun::Nothing => self.transitions.max(now.transitions),
            Begun::Transitions | Begun::More => now.transitions,
        };
        Self { transitions, ..now }
    }
}

/// What makes the plan after the last one due.
pub(super) struct Pace {
    urgent: Urgent,
    at: Deadline,
    /// It is due once no more than so many tablets are in transition.
    transitions_left: Option<usize>,
}

impl Pace {
    /// `size` is that of the cluster once the plan is committed.
    pub(super) fn after_plan(urgent: Urgent, begun: Begun, size: Size) -> Self {
        let transitions_left = match begun {
            Begun::Nothing if size.transitions == 0 => None,
            Begun::Nothing | Begun::Transitions => Some(size.transitions / 2),
            Begun::More => Some(usize::MAX),
        };
        let delay = TABLET_DELAY.saturating_mul(length_u32(size.cost));
        Self {
            urgent,
            at: Deadline::after(delay.min(DELAY_MAX)),
            transitions_left,
        }
    }

    /// Whether a change of the balancer's input is to be planned for now.
    pub(super) fn is_due(&self, urgent: &Urgent, size: Size) -> bool {
        size.cost <= CHEAP_COST
            || self.at.has_passed()
            || self.transitions_left >= Some(size.transitions)
            || *urgent != self.urgent
    }
}

#[cfg(test)]
mod tests {
    use node_env::simulation::run;
    use tokio::time::sleep;

    use super::*;

    fn urgent(version: i64, down: &[HostId]) -> Urgent {
        let topology = Topology {
            version,
            ..Topology::default()
        };
        let down = Arc::new(down.iter().copied().collect());
        Urgent::new(&topology, down, BalancerOptions::default())
    }

    const fn size(cost: usize, transitions: usize) -> Size {
        Size { cost, transitions }
    }

    #[test]
    fn the_end_of_the_last_transition_during_a_plan_calls_for_another() {
        run(async {
            let now = size(100_000, 0);
            let paced = size(100_000, 1).after(Begun::Nothing, now);
            let pace = Pace::after_plan(urgent(1, &[]), Begun::Nothing, paced);
            assert!(pace.is_due(&urgent(2, &[]), now));
        });
    }

    #[test]
    fn a_large_cluster_is_not_planned_for_each_command() {
        run(async {
            let after = |begun, size| Pace::after_plan(urgent(1, &[]), begun, size);
            let later = urgent(9, &[]);
            assert!(after(Begun::Nothing, size(100, 0)).is_due(&later, size(100, 1)));

            let settled = after(Begun::Nothing, size(100_000, 0));
            assert!(!settled.is_due(&later, size(100_000, 1)));
            assert!(!settled.is_due(&later, size(100_000, 0)));
            assert!(settled.is_due(&urgent(1, &[HostId::default()]), size(100_000, 0)));

            let moving = after(Begun::Transitions, size(100_000, 64));
            assert!(!moving.is_due(&later, size(100_000, 33)));
            assert!(moving.is_due(&later, size(100_000, 32)));
            assert!(after(Begun::More, size(100_000, 64)).is_due(&later, size(100_000, 64)));

            sleep(Duration::from_secs(11)).await;
            assert!(settled.is_due(&later, size(100_000, 0)));
        });
    }
}
