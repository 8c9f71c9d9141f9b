//! What the balancer wants done. Each action names what it expects, and is skipped if the tablet has changed since.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::{HostId, TableId, Token};
use node_cluster::TabletReplica;

/// A description names no further reason once it has so many bytes; the history cuts it at 1 KB.
const DESCRIPTION_BYTES: usize = 768;

/// The result of one run of the balancer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// No two concern the same tablet, and none a tablet in transition.
    pub actions: Vec<Action>,
    /// Why work that is due cannot begin, for the operator: a few lines, however many tablets wait.
    pub waiting: Vec<String>,
    /// Leaving nodes whose tablets can go nowhere, each with the reason. Nodes that are merely down are none.
    pub undrainable: Vec<(HostId, String)>,
}

/// A change of the tablets of one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    /// The table.
    pub table: TableId,
    /// What changes.
    pub change: TabletChange,
    /// Why, for the operator.
    pub reason: Arc<str>,
}

/// What the history of group 0 says of some actions: the first reason, and those of the moves
/// between shards, which have no task that could show them.
#[must_use]
pub fn describe_actions(actions: &[Action]) -> String {
    let first = actions.first().map_or("", |action| &action.reason);
    let mut text = format!("{} tablet changes: {first}", actions.len());
    let mut named = BTreeSet::from([first]);
    for action in actions {
        if matches!(action.change, TabletChange::Reassign(_)) && named.insert(&action.reason) {
            if text.len() >= DESCRIPTION_BYTES {
                return text + "; the leader's log has more";
            }
            text.push_str("; ");
            text.push_str(&action.reason);
        }
    }
    text
}

/// The kinds of actions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TabletChange {
    /// Begins a transition that adds one replica, takes one away, or both. Replicas that stay keep their shards.
    Transition(ReplicaChange),
    /// Changes replicas at once: the shard within a node, or all nodes of a tablet whose replicas are all excluded.
    Reassign(ReplicaChange),
    /// Makes each of these tokens the last one of a tablet, on the replicas that have it now.
    Split(Vec<Token>),
    /// Joins each tablet that ends at one of these tokens with the next one, which has the same replicas.
    /// Strongly consistent tablets are only [frozen](crate::TabletMerge) for that.
    Merge(Vec<Token>),
}

/// New replicas for one tablet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaChange {
    /// The last token of the tablet.
    pub last_token: Token,
    /// Its replicas now.
    pub from: Vec<TabletReplica>,
    /// Its replicas afterwards.
    pub to: Vec<TabletReplica>,
}
