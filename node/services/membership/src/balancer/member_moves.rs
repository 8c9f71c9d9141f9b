//! The Raft groups of which a member has just changed its shard.
//!
//! A plan moves one member of a group at most. But group 0 does not learn when that member runs
//! again, and the next plan follows at once. So the group rests before another member moves.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{TableId, Token};
use node_cluster::ClusterState;
use node_env::Deadline;
use node_topology::{Action, TabletChange};

/// A member drains its requests for up to 0.5 s, syncs three times, and then catches up.
const REST: Duration = Duration::from_secs(2);

/// The table and the last token of a tablet.
type Key = (TableId, Token);

/// The tablet that an action gives other shards, if it has several replicas.
fn moved_tablet(action: &Action) -> Option<Key> {
    match &action.change {
        TabletChange::Reassign(change) => {
            (change.from.len() > 1).then_some((action.table, change.last_token))
        }
        TabletChange::Transition(_) | TabletChange::Split(_) | TabletChange::Merge(_) => None,
    }
}

/// The strongly consistent tablets of which some actions move a member between shards.
pub(super) fn moved_groups(actions: &[Action], state: &ClusterState) -> Vec<Key> {
    let is_strong = |(table, _): &Key| {
        let map = state.tablets.get(*table);
        map.is_some_and(|map| map.is_strongly_consistent())
    };
    Vec::from_iter(actions.iter().filter_map(moved_tablet).filter(is_strong))
}

/// The end of the rest of each tablet.
#[derive(Default)]
pub(super) struct MemberMoves(BTreeMap<Key, Deadline>);

impl MemberMoves {
    /// Whether an action must wait for a later plan.
    pub(super) fn delays(&self, action: &Action) -> bool {
        let end = moved_tablet(action).and_then(|key| self.0.get(&key));
        end.is_some_and(|end| !end.has_passed())
    }

    /// Notes that the moves of these tablets were committed just now, or may have been.
    pub(super) fn begin_rests(&mut self, tablets: Vec<Key>) {
        self.0.retain(|_, end| !end.has_passed());
        let end = Deadline::after(REST);
        self.0.extend(tablets.into_iter().map(|key| (key, end)));
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{HostId, ShardId, Uuid};
    use node_cluster::TabletReplica;
    use node_env::simulation::run;
    use node_topology::ReplicaChange;
    use tokio::time::sleep;

    use super::*;

    const TABLE: TableId = TableId(Uuid::from_u128(9));

    fn action(kind: fn(ReplicaChange) -> TabletChange, last_token: Token) -> Action {
        let replicas = [1, 2, 3].map(|number| TabletReplica {
            host: HostId(Uuid::from_u128(number)),
            shard: ShardId(0),
        });
        Action {
            table: TABLE,
            change: kind(ReplicaChange {
                last_token,
                from: replicas.to_vec(),
                to: replicas.to_vec(),
            }),
            reason: "".into(),
        }
    }

    #[test]
    fn a_rest_delays_only_the_next_move_of_that_group_between_shards() {
        run(async {
            let mut moves = MemberMoves::default();
            let next = action(TabletChange::Reassign, Token::MAX);
            moves.begin_rests(vec![(TABLE, Token::MAX)]);
            assert!(moves.delays(&next));
            assert!(!moves.delays(&action(TabletChange::Reassign, Token(0))));
            assert!(!moves.delays(&action(TabletChange::Transition, Token::MAX)));
            sleep(2 * REST).await;
            assert!(!moves.delays(&next));
            moves.begin_rests(Vec::new());
            assert!(moves.0.is_empty());
        });
    }
}
