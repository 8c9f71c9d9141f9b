//! The paths of writes and of conditional updates.

use std::collections::BTreeSet;
use std::fmt;

use cql_mutation::{ConditionalUpdate, Mutation, is_one_partition};
use cql_schema::Table;
use cql_types::{Consistency, ShardId, TableId, Token};
use node_cluster::ClusterFeature;
use node_replica::{ShardView, WriteCause, WriteError};
use node_strong::{TRANSACTION_PARTITIONS_MAX, TRANSACTION_WRITE_BYTES_MAX};

use super::planner::Planner;
use super::view_keys::check_view_keys;
use crate::quorum::{check_single_replica, needs_one_replica};

/// What a client asks of the mutations of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteKind {
    /// Each partition is written whole or not at all.
    Unlogged,
    /// The mutations are those of one statement. That is all or nothing on strongly consistent tables, and else unlogged.
    Statement,
    /// All mutations are written, or none.
    Logged,
    /// The mutations are counter updates.
    Counter,
}

/// How mutations are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WritePath {
    /// There is no mutation.
    Nothing,
    /// A superuser writes to stored system tables.
    SystemTable,
    /// The node acts on a write to virtual tables.
    VirtualTable,
    /// A fast path: this shard is the only replica, and applies one frame in the current poll.
    Inline(ShardId),
    /// A fast path: another shard is the only replica, and its queue takes the write at once.
    OtherShard(ShardId),
    /// This shard of the node is the only replica, and the write may wait for it.
    OneShard(ShardId),
    /// Several shards of this node are the only replicas.
    LocalShards,
    /// Other nodes have replicas, and all replicas get the write. A batch for one partition is
    /// merged into one mutation first.
    Replicated,
    /// A logged batch for several partitions is stored in the batchlog before its replicas get it.
    Batchlog,
    /// The Raft leader of each partition commits it.
    StronglyConsistent,
    /// A logged batch or a statement for several strongly consistent partitions is one transaction.
    Transaction,
    /// Such a batch that cannot be a transaction is stored in the batchlog before its Raft leaders get it.
    StronglyConsistentBatchlog,
    /// Such a statement that cannot be a transaction is committed by the Raft leader of each partition.
    StronglyConsistentPartitions,
    /// A fast path: this shard leads the counter update of one partition in the current poll.
    InlineCounter(ShardId),
    /// A replica of each partition leads its counter update.
    Counter,
}

impl WritePath {
    /// Whether Raft groups commit the write.
    pub(crate) const fn is_strongly_consistent(self) -> bool {
        matches!(
            self,
            Self::StronglyConsistent
                | Self::Transaction
                | Self::StronglyConsistentBatchlog
                | Self::StronglyConsistentPartitions
        )
    }
}

/// How a conditional update is decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CasPath {
    /// A fast path: this shard is the only replica, and decides in the current poll.
    Inline(ShardId),
    /// The only replica decides under the lock of the partition.
    OnlyReplica,
    /// The replicas decide by Paxos.
    Paxos,
    /// The Raft leader of a strongly consistent tablet decides.
    Raft,
}

/// Chooses the path of a write.
///
/// # Errors
/// A table is gone, the level does not suit it, or a view could have no key for a row.
#[inline]
pub(crate) fn plan_write(
    planner: Planner<'_>,
    mutations: &[Mutation],
    level: Consistency,
    kind: WriteKind,
) -> Result<WritePath, WriteError> {
    if kind == WriteKind::Counter {
        return plan_counter_write(planner, mutations, level);
    }
    let state = planner.state;
    let (mut checked, mut route, mut unrouted) = (None, None, None);
    let (mut owner, mut has_remote_replicas) = (None, false);
    for (index, mutation) in mutations.iter().enumerate() {
        if checked != Some(mutation.table) {
            checked = Some(mutation.table);
            route = state.route(mutation.table);
            match route.as_deref() {
                Some(route) if route.is_strongly_consistent() => {
                    return plan_strong_write(state, mutations, level, kind);
                }
                // The replicas that are up are counted for each partition, when it is sent.
                Some(route) if route.has_remote_replicas() => {
                    reject_serial(level)?;
                    has_remote_replicas = true;
                }
                // Most writes want one replica, and the schema need not be asked for them.
                Some(_) if needs_one_replica(level) => {}
                Some(_) | None => check_local_level(state, mutation.table, level)?,
            }
        }
        let Some(route) = route.as_deref() else {
            unrouted = Some(mutation.table);
            continue;
        };
        if !route.views().is_empty() {
            check_view_keys(route, mutation)?;
        }
        owner = route
            .sole_owner(mutation.token)
            .filter(|shard| index == 0 || owner == Some(*shard));
    }
    if let Some(table) = unrouted {
        return plan_system_write(planner, mutations, table);
    }
    Ok(match owner {
        Some(shard) if !planner.uses_fast_paths => WritePath::OneShard(shard),
        Some(shard) if shard == planner.shard => WritePath::Inline(shard),
        Some(shard) => WritePath::OtherShard(shard),
        None if mutations.is_empty() => WritePath::Nothing,
        // Each replica logs the write of one partition as one frame, so it has all of it or nothing.
        None if kind == WriteKind::Logged && !is_one_partition(mutations) => WritePath::Batchlog,
        None if has_remote_replicas => WritePath::Replicated,
        None => WritePath::LocalShards,
    })
}

/// Chooses the path of a write to so many partitions of strongly consistent tables, in some of
/// which the Raft leader must read a list.
///
/// # Errors
/// The level is a serial one, or the write would need the batchlog, which cannot hold it.
pub fn plan_list_write(
    state: &ShardView,
    partitions: usize,
    level: Consistency,
    kind: WriteKind,
) -> Result<WritePath, WriteError> {
    reject_serial(level)?;
    if kind == WriteKind::Logged && partitions > 1 {
        if state.feature_enabled(ClusterFeature::Transactions) {
            return Ok(WritePath::Transaction);
        }
        return Err(WriteError::Rejected(WriteCause::ListsInLoggedBatch));
    }
    if kind == WriteKind::Statement && partitions > 1 {
        return Ok(if fits_transaction(state, partitions) {
            WritePath::Transaction
        } else {
            WritePath::StronglyConsistentPartitions
        });
    }
    Ok(WritePath::StronglyConsistent)
}

/// Chooses the path of a conditional update of the partition at `token`.
pub(crate) fn plan_cas(planner: Planner<'_>, table: &Table, token: Token) -> CasPath {
    if table.is_strongly_consistent {
        return CasPath::Raft;
    }
    match planner.state.route(table.id) {
        Some(route)
            if planner.uses_fast_paths && route.sole_owner(token) == Some(planner.shard) =>
        {
            CasPath::Inline(planner.shard)
        }
        Some(route) if route.replica_sets(token).is_single => CasPath::OnlyReplica,
        // Paxos also reports a table that is gone.
        Some(_) | None => CasPath::Paxos,
    }
}

fn fits_transaction(state: &ShardView, partitions: usize) -> bool {
    state.feature_enabled(ClusterFeature::Transactions) && partitions <= TRANSACTION_PARTITIONS_MAX
}

/// A Raft leader adds its write time to those of a mutation, so it must not get one that has real times.
fn was_bound_before_conversion(state: &ShardView, mutation: &Mutation) -> bool {
    let route = state.route(mutation.table);
    route.is_some_and(|route| route.is_frozen())
        && mutation.update.max_timestamp() > Some(ConditionalUpdate::UNASSIGNED)
}

#[inline(never)]
fn plan_strong_write(
    state: &ShardView,
    mutations: &[Mutation],
    level: Consistency,
    kind: WriteKind,
) -> Result<WritePath, WriteError> {
    reject_serial(level)?;
    if mutations
        .iter()
        .any(|one| was_bound_before_conversion(state, one))
    {
        return Err(WriteError::Overloaded(WriteCause::Converted));
    }
    if matches!(kind, WriteKind::Unlogged | WriteKind::Counter) || is_one_partition(mutations) {
        return Ok(WritePath::StronglyConsistent);
    }
    let partitions = BTreeSet::from_iter(mutations.iter().map(|one| (one.table, one.token)));
    let is_transaction = fits_transaction(state, partitions.len())
        && mutations.iter().map(Mutation::encoded_len).sum::<usize>()
            <= TRANSACTION_WRITE_BYTES_MAX;
    if kind == WriteKind::Statement && !is_transaction {
        return Ok(WritePath::StronglyConsistentPartitions);
    }
    // A leader could refuse a part for the size of its CDC log rows after the batch is logged.
    Ok(if is_transaction || state.captures_any(mutations) {
        WritePath::Transaction
    } else {
        WritePath::StronglyConsistentBatchlog
    })
}

#[inline(never)]
fn plan_counter_write(
    planner: Planner<'_>,
    mutations: &[Mutation],
    level: Consistency,
) -> Result<WritePath, WriteError> {
    let Some(first) = mutations.first() else {
        return Ok(WritePath::Nothing);
    };
    let route = planner.state.route(first.table);
    // The Raft leader of a strongly consistent table adds to its counters.
    if route
        .as_ref()
        .is_some_and(|route| route.is_strongly_consistent())
    {
        return plan_strong_write(planner.state, mutations, level, WriteKind::Counter);
    }
    let reject = |message| Err(WriteError::Rejected(WriteCause::Consistency(message)));
    if level == Consistency::Any {
        return reject(
            "Consistency level ANY is not supported for counter tables; use ONE or higher",
        );
    }
    if matches!(level, Consistency::Serial | Consistency::LocalSerial) {
        return reject("Counter operations are inherently non-serializable");
    }
    let leads_inline = planner.uses_fast_paths
        && is_one_partition(mutations)
        && route.is_some_and(|route| route.read_owner(first.token) == Some(planner.shard));
    Ok(if leads_inline {
        WritePath::InlineCounter(planner.shard)
    } else {
        WritePath::Counter
    })
}

/// Chooses the path of a write to tables of which no shard stores `unrouted`.
#[cold]
fn plan_system_write(
    planner: Planner<'_>,
    mutations: &[Mutation],
    unrouted: TableId,
) -> Result<WritePath, WriteError> {
    let is_stored = |mutation: &Mutation| {
        let table = planner.state.schema.table_by_id(mutation.table);
        table.is_some_and(|table| table.is_superuser_writable())
    };
    let is_virtual = |mutation: &Mutation| (planner.is_virtual)(mutation.table);
    if mutations.iter().any(is_stored) {
        Ok(WritePath::SystemTable)
    } else if mutations.iter().all(is_virtual) {
        Ok(WritePath::VirtualTable)
    } else if mutations.iter().any(is_virtual) {
        Err(WriteError::Rejected(WriteCause::MixedVirtualBatch))
    } else {
        Err(WriteError::no_table(unrouted))
    }
}

#[inline]
fn reject_serial(level: Consistency) -> Result<(), WriteError> {
    if matches!(level, Consistency::Serial | Consistency::LocalSerial) {
        return Err(WriteError::Rejected(WriteCause::SerialConsistency));
    }
    Ok(())
}

/// Checks the level of a write to a table that no other node has a replica of.
fn check_local_level(state: &ShardView, id: TableId, level: Consistency) -> Result<(), WriteError> {
    let Some(table) = state.schema.table_by_id(id) else {
        return Err(WriteError::no_table(id));
    };
    reject_serial(level)?;
    check_single_replica(state, table, level).map_err(WriteError::Unavailable)
}

impl fmt::Display for WritePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("an empty write"),
            Self::SystemTable => f.write_str("a write to a stored system table"),
            Self::VirtualTable => f.write_str("a write to a virtual table"),
            Self::Inline(shard) => write!(f, "an inline write on shard {shard}"),
            Self::OtherShard(shard) => write!(f, "a write sent to shard {shard}"),
            Self::OneShard(shard) => write!(f, "a write that waits for shard {shard}"),
            Self::LocalShards => f.write_str("a write to several shards of this node"),
            Self::Replicated => f.write_str("a write to all replicas"),
            Self::Batchlog => f.write_str("a write through the batchlog"),
            Self::StronglyConsistent => f.write_str("a write by the Raft leader of each partition"),
            Self::Transaction => f.write_str("a write as one transaction"),
            Self::StronglyConsistentBatchlog => {
                f.write_str("a write through the batchlog and the Raft leaders")
            }
            Self::StronglyConsistentPartitions => {
                f.write_str("a write by the Raft leader of each partition, without a transaction")
            }
            Self::InlineCounter(shard) => write!(f, "a counter update led inline on shard {shard}"),
            Self::Counter => f.write_str("a counter update led by a replica of each partition"),
        }
    }
}

impl fmt::Display for CasPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Inline(shard) => write!(f, "an inline conditional update on shard {shard}"),
            Self::OnlyReplica => f.write_str("a conditional update on the only replica"),
            Self::Paxos => f.write_str("a conditional update by Paxos"),
            Self::Raft => f.write_str("a conditional update by the Raft leader"),
        }
    }
}
