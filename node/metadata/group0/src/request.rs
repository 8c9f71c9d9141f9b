//! A request for a group 0 change, and its outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_schema::{Change, Schema, SchemaChange, SchemaError, Table};
use cql_types::{HostId, TableId, Uuid, WriteTime};
use node_auth::{Access, AccessChange, GuardrailCounters, Guardrails, Login};
use node_cluster::backups::BackupChange;
use node_cluster::{
    BuiltTokens, ClusterState, ConversionStage, IncompleteChange, ProfileChange, RepairRecord,
};
use node_topology::{
    Action, HealingChange, JoinRequest, NodeOperation, TabletMove, TabletRecovery, TabletStep,
    TopologyStep,
};

use crate::recovery::markers::UpgradeState;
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
    /// Of the schema, by several statements.
    SchemaBatch(Arc<SchemaBatch>, Author),
    /// Of roles, permissions or service levels.
    Access(Box<AccessChange>, Option<Login>),
    /// Of their version 1 tables, or from these to version 2.
    Migration(MigrationStep),
    /// As `UpdateNode`; if that founds the cluster, its roles and service levels start at version 1.
    FoundAtVersion1(Versions),
    /// Removes all rows of a table, for a statement or for the node itself.
    Truncate(TableId, Option<TruncateStatement>),
    /// Reports the base tokens from which this node has built a view.
    ViewBuild(TableId, BuiltTokens),
    /// Keeps the unique index with this table, whatever its build finds.
    KeepIndex(TableId),
    /// Takes a step of the conversion of a table.
    Conversion(TableId, ConversionStep),
    /// Records a repair.
    Repair(RepairRecord),
    /// Changes the possibly incomplete ranges.
    Incomplete(IncompleteChange),
    /// Puts the later ballots of a table above a time.
    RaiseBallotFloor(TableId, WriteTime),
    /// Updates the addresses, shard count and features of this node in the topology.
    UpdateNode(Versions),
    /// Balances the tablets of this node over its current shards.
    BalanceShards,
    /// Moves a tablet to another shard, or begins its move to another node.
    MoveTablet(TabletMove),
    /// Begins those actions of the balancer that still apply.
    Balance(Vec<Action>),
    /// Replaces the load profiles of tables.
    RecordLoad(Vec<ProfileChange>),
    /// Advances tablets in transition.
    AdvanceTablets(TabletStep),
    /// Leaves tablets that have lost their Raft majority with one replica each.
    RecoverTablets(Vec<TabletRecovery>),
    /// Takes replicas that may have lost Raft state from their tablets.
    GiveUpReplicas(Vec<node_topology::ReplicaLoss>),
    /// Completes or aborts merges of strongly consistent tablets.
    EndMerges(Vec<node_topology::MergeEnd>),
    /// Changes the state of self-healing.
    Healing(HealingChange),
    /// Changes the state of scheduled backups, at this time of the requester's clock.
    Backups(Box<BackupChange>, WriteTime),
    /// Records the request of an operator.
    Operation(NodeOperation),
    /// Stores the next upgrade state of this node, after the changes that were requested before.
    Upgrade(UpgradeState),
    /// A read barrier alone.
    Barrier,
    /// Compacts the Raft log up to the applied index.
    Snapshot,
    /// Transfers the leadership, if this node has it.
    StepDown,
    /// Records the request of a joining node. It may replace those nodes that were down when it came.
    Join(HostId, Box<JoinRequest>, BTreeSet<HostId>),
    /// A step of the topology coordinator.
    Step(TopologyStep),
}

/// A change that involves version 1 of the tables of roles and service levels.
#[derive(Debug, Clone)]
pub enum MigrationStep {
    /// Validates the tables and begins the upgrade, unless it has begun.
    BeginUpgrade,
    /// Copies the next rows to version 2, and switches the version with the last of them.
    Copy,
    /// A superuser's write, with the roles by which it was authorized.
    Write(Vec<Mutation>, Access),
    /// Empties a table that is not in force.
    Truncate(TableId),
    /// Adds the rows to a cluster at version 2, and then empties the tables.
    Import {
        /// Leaves invalid entries out instead of refusing.
        skips_invalid: bool,
    },
}

/// Schema statements that take effect together.
#[derive(Debug)]
pub struct SchemaBatch {
    /// The version that the schema must have.
    pub version: Option<Uuid>,
    /// In their order.
    pub statements: Vec<Box<dyn BatchStatement>>,
}

/// A statement of a [`SchemaBatch`]. It may name tables whose ids and columns are known only when the batch is proposed.
pub trait BatchStatement: Debug + Send + Sync {
    /// The change that it asks of the schema that the earlier statements leave.
    ///
    /// # Errors
    /// It makes no sense with that schema.
    fn compile(&self, schema: &Schema) -> Result<Change, SchemaError>;
}

/// A client's TRUNCATE.
#[derive(Debug, Clone)]
pub struct TruncateStatement {
    /// The name that the table must still have.
    pub name: Arc<str>,
    /// The ID of the follower, if one sends it.
    pub follower: Option<Uuid>,
}

/// Who changes the schema, and within which bounds.
#[derive(Debug, Clone, Default)]
pub struct Author {
    /// `None` on a node without logins.
    pub login: Option<Login>,
    /// The ID of the follower, if it is one.
    pub follower: Option<Uuid>,
    /// Those of this node.
    pub guardrails: Arc<Guardrails>,
    /// How often they are triggered.
    pub counters: Arc<GuardrailCounters>,
    /// For how long nodes have been down: new tables avoid those that may be lost.
    pub downtimes: BTreeMap<HostId, Duration>,
    /// Whether this node's engine follows `compaction`, `compression` and `bloom_filter_fp_chance`.
    pub supports_table_options: bool,
    /// Whether it is a step of a restore, whose comments can end with a marker.
    pub is_restore: bool,
    /// Whether that restore repairs the views of its tables itself, as the command of release 0.5 does.
    pub repairs_views: bool,
}

/// The outcome of a change, with its warnings.
#[derive(Debug, Clone, Default)]
pub struct ChangeOutcome {
    /// The change made to the schema; `None` if there was nothing to change.
    pub done: Option<SchemaChange>,
    /// The schema as a single statement has left or found it. Later ones may give its names to other objects.
    pub schema: Option<Schema>,
    /// Warnings for the client that asked.
    pub warnings: Vec<String>,
    /// The id of the topology request or tablet transition that it has begun, or found pending.
    pub pending: Option<Uuid>,
    /// Whether a change of roles, permissions or service levels had nothing to change.
    pub is_noop: bool,
    /// The views and global indexes that a schema batch has created.
    pub builds: Vec<TableId>,
    /// The tables whose standby state it has set. The caller must fence off the older writes to their Raft groups.
    pub fenced: Vec<Arc<Table>>,
    /// The requests for the changes of replication that a schema batch has begun, or found pending.
    pub(crate) moves: Vec<Uuid>,
    /// Whether more commands must follow.
    pub(crate) is_partial: bool,
    /// The tables whose writes must all be captured before the response is sent.
    pub(crate) captured: Box<[TableId]>,
}

/// A step of the conversion of a table. Each has no effect unless the conversion is in the stage that precedes it.
#[derive(Debug, Clone)]
pub enum ConversionStep {
    /// Reports the progress of the repairs, and ends any attempt.
    Repair {
        /// How many tablets have been repaired.
        tablets_done: u32,
        /// What it waits for.
        reason: Option<String>,
    },
    /// Takes the attempt with this ID to a stage that holds the writes.
    Hold(i64, ConversionStage),
    /// Gives the tablets Raft groups.
    Finish {
        /// The attempt that has made the replicas equal.
        attempt: i64,
        /// The state in which that began.
        since: Arc<ClusterState>,
        /// No replica has a later write time.
        last_time: WriteTime,
    },
    /// Gives the conversion up, and records why.
    Fail(String),
    /// Forgets a conversion that was cancelled.
    Forget,
}
