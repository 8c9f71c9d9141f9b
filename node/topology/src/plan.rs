//! What the balancer wants done. Each action names what it expects, and is skipped if the tablet has changed since.

use std::sync::Arc;

use cql_types::{HostId, TableId, Token};
use node_cluster::TabletReplica;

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
