//! A request for a group 0 change, and its outcome.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Change, SchemaChange};
use cql_types::{HostId, TableId, Token, WriteTime};
use node_auth::{AccessChange, GuardrailCounters, Guardrails, Login};
use node_cluster::Transition;
use node_topology::{JoinRequest, TabletMove, TopologyStep};

use crate::versions::Versions;

/// A requested change.
#[derive(Debug)]
pub(crate) struct ChangeRequest {
    pub(crate) kind: ChangeKind,
    pub(crate) description: String,
    /// A write time between those of the requests before it and those that come later.
    pub(crate) at: WriteTime,
    pub(crate) requester: Requester,
    /// Counted from when it leaves the queue.
    pub(crate) timeout_ticks: u64,
}

/// Who requests a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Requester {
    /// The owner of group 0, which waits for the response and requests nothing else meanwhile.
    Owner,
    /// The topology coordinator, which sees the result in the state.
    Coordinator,
}

/// The kinds of changes.
#[derive(Debug, Clone)]
pub(crate) enum ChangeKind {
    /// Of the schema.
    Schema(Box<Change>, Author),
    /// Of roles, permissions or service levels.
    Access(Box<AccessChange>, Option<Login>),
    /// Removes all rows of a table.
    Truncate(TableId),
    /// Updates the addresses, shard count and features of this node in the topology.
    UpdateNode(Versions),
    /// Balances the tablets of this node over its current shards.
    BalanceShards,
    /// Moves a tablet to another shard.
    MoveTablet(TabletMove),
    /// Begins, advances or ends the transitions of the tablets that own these tokens.
    SetTransitions(TableId, Vec<(Token, Option<Transition>)>),
    /// A read barrier alone.
    Barrier,
    /// Compacts the Raft log up to the applied index.
    Snapshot,
    /// Transfers the leadership, if this node has it.
    StepDown,
    /// Records the request of a joining node.
    Join(HostId, Box<JoinRequest>),
    /// A step of the topology coordinator.
    Step(TopologyStep),
}

/// Who changes the schema, and within which bounds.
#[derive(Debug, Clone, Default)]
pub struct Author {
    /// `None` on a node without logins.
    pub login: Option<Login>,
    /// Those of this node.
    pub guardrails: Arc<Guardrails>,
    /// How often they are triggered.
    pub counters: Arc<GuardrailCounters>,
    /// For how long nodes have been down: new tables avoid those that may be lost.
    pub downtimes: BTreeMap<HostId, Duration>,
}

/// The outcome of a change, with its warnings.
#[derive(Debug, Clone, Default)]
pub struct ChangeOutcome {
    /// The change made to the schema; `None` if there was nothing to change.
    pub done: Option<SchemaChange>,
    /// Warnings for the client that asked.
    pub warnings: Vec<String>,
    /// Whether more commands must follow.
    pub(crate) is_partial: bool,
}
