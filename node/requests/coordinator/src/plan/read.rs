//! The paths of reads.

use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{IndexedCondition, Partitions, ReadCommand, RowRead};
use cql_schema::{Index, KeyspaceKind, Table};
use cql_types::{Consistency, PartitionKey, ShardId, Token};
use node_cluster::ClusterFeature;
use node_paxos::state_row;
use node_replica::{ReadCause, ReadError, Route, Scope, ShardView, keys_of_single_rows};
use system_tables::system::{batchlog, messina_pending_writes};

use super::planner::Planner;
use crate::quorum::{check_single_replica, needs_one_replica};
use crate::remote_replicas::supports_row_digests;

/// How a page is read.
pub enum ReadPath<'p> {
    /// The table is in the cache of system tables.
    CachedSystemTable,
    /// The node makes the rows when they are read.
    VirtualTable,
    /// `system.batchlog` is made of the rows of `system.batchlog_v2`.
    BatchlogV1,
    /// `system.messina_pending_writes` is made of the batchlog and the queues of hints.
    PendingWrites,
    /// This node's mutation fragments of a base table are read, whatever the level is.
    MutationFragments(&'p Arc<Table>),
    /// The stored partitions of each stream of a CDC log are merged.
    CdcLog(Replicas),
    /// Replicas name their nearest rows, which are then read and scored again.
    VectorSearch(Replicas),
    /// The partitions are read at SERIAL or LOCAL_SERIAL.
    Paxos,
    /// A fast path: this shard reads a few single rows or a short slice in the current poll.
    Inline {
        /// Which of the two it reads.
        rows: InlineRows,
        /// This shard.
        shard: ShardId,
        /// The token of the first partition.
        token: Token,
        /// The route to the table.
        route: Rc<Route>,
    },
    /// A fast path: another shard of this node reads a few single rows or a short slice in one poll.
    OtherShard {
        /// Which of the two it reads.
        rows: InlineRows,
        /// The shard that owns the rows.
        shard: ShardId,
        /// The token of the first partition.
        token: Token,
    },
    /// A fast path: this shard has the row at this token, and one digest completes the level.
    RowAndDigest(Token),
    /// A fast path: another shard or node has the row at this token, and one digest completes the level.
    OtherRowAndDigest(Token),
    /// A fast path: the row at this token is read from the nearest replica, which is another node.
    OtherNode(Token),
    /// A fast path: the row at this token is read from its replicas without a memory permit.
    ShortRow(Token, Replicas),
    /// The entries of a global index are read, and then the rows that they name.
    GlobalIndex(GlobalIndex<'p>, Replicas),
    /// The general path: memory is reserved, and the page is read part by part.
    Paged(Replicas),
}

/// What a shard reads in one poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InlineRows {
    /// A few single rows.
    Single,
    /// A page of one slice. Only its execution finds out whether it is short enough.
    Slice,
}

/// Which replicas serve each partition of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replicas {
    /// The nearest one.
    Nearest,
    /// As many as the consistency level needs, whose results are compared.
    Several,
    /// One replica of a strongly consistent table, after a read barrier in its Raft group.
    StronglyConsistent,
}

/// The global index from which a read starts.
pub struct GlobalIndex<'p> {
    /// The table of its entries.
    pub(crate) entries: &'p Arc<Table>,
    pub(crate) condition: IndexedCondition<'p>,
}

impl Replicas {
    /// The replicas that a level needs of a table. A `transactional_mode` makes every level linearizable.
    #[inline]
    pub(crate) fn of(table: &Table, level: Consistency) -> Self {
        if needs_one_replica(level) && !table.options.transactional_mode.is_on() {
            Self::Nearest
        } else if table.is_strongly_consistent {
            Self::StronglyConsistent
        } else {
            Self::Several
        }
    }

    /// How the parts of a page are routed.
    pub(crate) fn scope(self) -> Scope {
        match self {
            Self::Nearest => Scope::Nearest,
            Self::Several | Self::StronglyConsistent => Scope::Several,
        }
    }
}

/// Chooses the path of one page.
///
/// # Errors
/// The table is gone, or it cannot be read at this level.
#[inline]
pub(crate) fn plan_read<'p>(
    planner: Planner<'p>,
    table: &'p Table,
    command: &'p ReadCommand,
    level: Consistency,
) -> Result<ReadPath<'p>, ReadError> {
    let state = planner.state;
    // A table with a route is kept in shards, and its keyspace need not be looked up.
    let Some(route) = state.route(table.id) else {
        return plan_system_read(planner, table);
    };
    if matches!(level, Consistency::Serial | Consistency::LocalSerial)
        && needs_paxos(state, table, command)
    {
        return Ok(ReadPath::Paxos);
    }
    check_level(state, &route, table, level)?;
    let replicas = Replicas::of(table, level);
    if table.is_cdc_log() {
        return Ok(ReadPath::CdcLog(replicas));
    }
    if planner.uses_fast_paths
        && let Some((rows, [key, others @ ..])) = inline_rows(command)
    {
        let owner = |token| match replicas {
            // A replica here is the nearest one.
            Replicas::Nearest => route.read_owner(token),
            Replicas::Several | Replicas::StronglyConsistent => route.sole_owner(token),
        };
        let token = table.token(key);
        let is_on = |shard, key: &PartitionKey| owner(table.token(key)) == Some(shard);
        let sole = owner(token).filter(|shard| others.iter().all(|key| is_on(*shard, key)));
        if let Some(shard) = sole {
            return Ok(if shard == planner.shard {
                ReadPath::Inline {
                    rows,
                    shard,
                    token,
                    route,
                }
            } else {
                ReadPath::OtherShard { rows, shard, token }
            });
        }
        if rows == InlineRows::Single
            && others.is_empty()
            && command.slices_of(key).as_slice().len() == 1
        {
            return Ok(plan_row(planner, &route, command, token, replicas, level));
        }
    }
    if command.nearest.is_some() {
        return Ok(ReadPath::VectorSearch(replicas));
    }
    Ok(match plan_global_index(state, table, command) {
        Some(index) => ReadPath::GlobalIndex(index, replicas),
        None => ReadPath::Paged(replicas),
    })
}

/// The rows and partitions of a command that one shard may be able to read in one poll.
#[inline]
fn inline_rows(command: &ReadCommand) -> Option<(InlineRows, &[PartitionKey])> {
    if let Some(keys) = keys_of_single_rows(command) {
        return Some((InlineRows::Single, keys));
    }
    let (key, _) = command.only_slice()?;
    Some((InlineRows::Slice, std::slice::from_ref(key)))
}

/// The global index of a read; `None` unless it starts from one that is built.
pub(crate) fn plan_global_index<'p>(
    state: &'p ShardView,
    table: &'p Table,
    command: &'p ReadCommand,
) -> Option<GlobalIndex<'p>> {
    if table.views().is_empty() {
        return None;
    }
    let is_usable = |index: &Index| index.table.is_none_or(|id| state.is_view_built(id));
    let condition = IndexedCondition::of(table, command, is_usable)?;
    let entries = state.schema.table_by_id(condition.index.table?)?;
    Some(GlobalIndex { entries, condition })
}

/// Chooses the path for a table that no shard stores.
#[inline(never)]
fn plan_system_read<'p>(planner: Planner<'p>, table: &Table) -> Result<ReadPath<'p>, ReadError> {
    let state = planner.state;
    let keyspace = state.schema.keyspace(&table.keyspace);
    match keyspace.map(|keyspace| keyspace.kind) {
        None | Some(KeyspaceKind::User) => Err(ReadError::no_table(table)),
        Some(KeyspaceKind::System) if state.tablets.get(table.id).is_some() => {
            Err(ReadError::no_table(table))
        }
        Some(KeyspaceKind::System | KeyspaceKind::Virtual) => {
            Ok(if table.id == batchlog::TABLE.id() {
                ReadPath::BatchlogV1
            } else if table.id == messina_pending_writes::TABLE.id() {
                ReadPath::PendingWrites
            } else if (planner.is_virtual)(table.id) {
                ReadPath::VirtualTable
            } else {
                ReadPath::CachedSystemTable
            })
        }
    }
}

/// Whether a read at a serial level takes Paxos. A scan, a search, and a read of a table without
/// lightweight transactions are reads of a majority.
fn needs_paxos(state: &ShardView, table: &Table, command: &ReadCommand) -> bool {
    matches!(command.partitions, Partitions::Keys(_))
        && command.nearest.is_none()
        && may_have_paxos_state(state, table)
}

/// Whether conditional updates of a table that is stored in shards use Paxos.
pub(crate) fn may_have_paxos_state(state: &ShardView, table: &Table) -> bool {
    table.partitioner == state_row::TABLE.partitioner
        && !table.is_counter()
        && !table.is_strongly_consistent
        && state.feature_enabled(ClusterFeature::LightweightTransactions)
}

/// Chooses the path for one row that needs another node.
#[inline]
fn plan_row<'p>(
    planner: Planner<'p>,
    route: &Route,
    command: &ReadCommand,
    token: Token,
    replicas: Replicas,
    level: Consistency,
) -> ReadPath<'p> {
    let factors = route.factors();
    let needs_two = level == Consistency::Two
        || level == Consistency::Quorum && matches!(factors.total, 2 | 3)
        || level == Consistency::LocalQuorum && matches!(factors.local, 2 | 3);
    match replicas {
        _ if !RowRead::can_replace(command) => ReadPath::ShortRow(token, replicas),
        Replicas::Nearest => ReadPath::OtherNode(token),
        Replicas::Several if needs_two && supports_row_digests(planner.state) => {
            if route.owner(token) == Some(planner.shard) {
                ReadPath::RowAndDigest(token)
            } else {
                ReadPath::OtherRowAndDigest(token)
            }
        }
        Replicas::Several | Replicas::StronglyConsistent => ReadPath::ShortRow(token, replicas),
    }
}

#[inline]
fn check_level(
    state: &ShardView,
    route: &Route,
    table: &Table,
    level: Consistency,
) -> Result<(), ReadError> {
    if level == Consistency::Any {
        return Err(ReadError::Rejected(ReadCause::WriteOnlyConsistency(level)));
    }
    // Where other nodes have replicas, those that are up are counted for each partition.
    if needs_one_replica(level) || route.has_remote_replicas() {
        return Ok(());
    }
    check_single_replica(state, table, level).map_err(ReadError::Unavailable)
}

impl fmt::Display for Replicas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nearest => "the nearest replica",
            Self::Several => "as many replicas as the level needs",
            Self::StronglyConsistent => "one replica after a Raft read barrier",
        })
    }
}

impl fmt::Display for ReadPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CachedSystemTable => f.write_str("a read of a cached system table"),
            Self::VirtualTable => f.write_str("a read of a virtual table"),
            Self::BatchlogV1 | Self::PendingWrites => f.write_str("a scan of the stored batchlog"),
            Self::MutationFragments(_) => f.write_str("a read of this node's mutation fragments"),
            Self::VectorSearch(replicas) => write!(f, "a vector search on {replicas}"),
            Self::CdcLog(replicas) => write!(f, "a merge of CDC streams from {replicas}"),
            Self::Paxos => f.write_str("a read by Paxos"),
            Self::Inline { rows, shard, .. } => match rows {
                InlineRows::Single => write!(f, "an inline read on shard {shard}"),
                InlineRows::Slice => write!(f, "an inline slice read on shard {shard}"),
            },
            Self::OtherShard { rows, shard, .. } => match rows {
                InlineRows::Single => write!(f, "a point read sent to shard {shard}"),
                InlineRows::Slice => write!(f, "a slice read sent to shard {shard}"),
            },
            Self::RowAndDigest(_) => {
                f.write_str("an inline read with one digest from another replica")
            }
            Self::OtherRowAndDigest(_) => f.write_str(
                "a point read sent to another shard or node, with one digest from another replica",
            ),
            Self::OtherNode(_) => f.write_str("a point read sent to the nearest replica"),
            Self::ShortRow(_, replicas) => write!(f, "a read of one row from {replicas}"),
            Self::GlobalIndex(index, replicas) => {
                let index = &index.condition.index;
                let kind = if index.is_unique() {
                    "unique"
                } else {
                    "global"
                };
                write!(
                    f,
                    "a read by the {kind} index {} from {replicas}",
                    index.name
                )
            }
            Self::Paged(replicas) => write!(f, "a paged read from {replicas}"),
        }
    }
}
