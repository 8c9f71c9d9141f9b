//! The moves that were rolled back lately, so that the balancer does not repeat them at once, or for ever.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{TableId, Token, Uuid};
use node_cluster::ClusterState;
use node_env::{Backoff, Deadline};
use node_topology::{Action, TabletChange, TopologyStep};
use system_tables::types::NodeRequest;

/// How long a tablet rests after a rollback. Only the leader plans moves, so it needs no jitter.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), BACKOFF_MAX);
const BACKOFF_MAX: Duration = Duration::from_secs(300);

/// A decommission fails when one of its tablets was rolled back so often.
const ATTEMPTS_MAX: u32 = 5;

struct Rollback {
    transition: Uuid,
    count: u32,
    retry_at: Deadline,
    forget_at: Deadline,
}

/// By table and last token.
#[derive(Default)]
pub(super) struct Rollbacks(BTreeMap<(TableId, Token), Rollback>);

impl Rollbacks {
    /// Notes the rollbacks of a state, and returns the steps that end the decommissions that they make hopeless.
    pub(super) fn observe(&mut self, state: &ClusterState) -> Vec<TopologyStep> {
        self.0.retain(|_, known| !known.forget_at.has_passed());
        let mut steps = Vec::new();
        for (table, _, tablet, transition) in state.tablets.transitions() {
            let known = self.0.get(&(table, tablet.last_token));
            if !transition.is_rolling_back()
                || known.is_some_and(|known| known.transition == transition.id)
            {
                continue;
            }
            let count = known.map_or(0, |known| known.count) + 1;
            let backoff = BACKOFF.without_jitter(count - 1);
            let rollback = Rollback {
                transition: transition.id,
                count,
                retry_at: Deadline::after(backoff),
                forget_at: Deadline::after(backoff + BACKOFF_MAX),
            };
            self.0.insert((table, tablet.last_token), rollback);
            let is_leaving = |host| {
                state
                    .topology
                    .nodes
                    .get(&host)
                    .is_some_and(|node| node.request == Some(NodeRequest::Leave))
            };
            if let Some(source) = tablet
                .leaving_replica()
                .filter(|source| count >= ATTEMPTS_MAX && is_leaving(source.host))
            {
                let reason = &transition.reason;
                steps.push(TopologyStep::FailDrain(
                    source.host,
                    format!("the move of a tablet failed {count} times, and was last {reason}"),
                ));
            }
        }
        steps
    }

    /// Whether an action must wait.
    pub(super) fn delays(&self, action: &Action) -> bool {
        let TabletChange::Transition(change) = &action.change else {
            return false;
        };
        let known = self.0.get(&(action.table, change.last_token));
        known.is_some_and(|known| !known.retry_at.has_passed())
    }
}
