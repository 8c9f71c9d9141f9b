//! One shard's proposer: what all of its transactions share.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::PageLimit;
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey, Token};
use node_env::{InjectedBugs, Setting};
use node_paxos::{ProposerId, Value};
use node_replica::{ApplyError, LocalShards, LogError, PartitionLocks, WriteCause, WriteError};

use super::ballots::Ballots;
use super::majority::MajorityChoice;
use super::prune::Pruner;
use crate::background::BackgroundTasks;
use crate::counters::CoordinatorCounters;
use crate::options::CoordinatorOptions;
use crate::read::PagedReader;
use crate::remote_replicas::RemoteReplicas;
use crate::write::ReplicatedWriter;

/// Coordinates the lightweight transactions of one shard.
pub struct Paxos {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) writer: Rc<ReplicatedWriter>,
    pub(crate) reader: Rc<PagedReader>,
    pub(crate) tasks: Rc<BackgroundTasks>,
    pub(crate) pruner: Rc<Pruner>,
    pub(crate) ballots: Ballots,
    pub(crate) majority: MajorityChoice,
    /// Transactions on one partition take turns here, instead of preempting each other.
    pub(crate) queues: Rc<PartitionLocks>,
    pub(crate) options: Setting<CoordinatorOptions>,
    pub(crate) counters: Arc<CoordinatorCounters>,
    pub(crate) bugs: InjectedBugs,
}

impl Paxos {
    /// Refuses an update of so many bytes if its commit would not fit into a frame of the commit log.
    pub(super) fn check_size(
        &self,
        partition: &Partition,
        update_bytes: usize,
    ) -> Result<(), WriteError> {
        /// The headers and the state row.
        const OVERHEAD: usize = 1 << 10;
        let (bytes, max) = (
            update_bytes + 2 * partition.key.as_bytes().len() + OVERHEAD,
            self.local.batch_max(),
        );
        if bytes > max {
            return Err(ApplyError::Storage(LogError::TooLarge { bytes, max }.into()).into());
        }
        Ok(())
    }

    /// Refuses a value if its proposal, its commit or the hint of that would not fit into a request to another replica.
    /// This node's acceptor would take it all the same, and every later round would fail to finish it.
    pub(super) fn check_request_size(
        &self,
        partition: &Partition,
        value: &Value,
    ) -> Result<(), WriteError> {
        /// The headers of a hint, and the state row.
        const OVERHEAD: usize = 512;
        let (bytes, max) = (
            value.as_bytes().len() + partition.key.as_bytes().len() + OVERHEAD,
            self.remote.request_max(),
        );
        if bytes <= max {
            return Ok(());
        }
        let state = self.local.state();
        let is_sent = state.route(partition.table.id).is_some_and(|route| {
            let sets = route.replica_sets(partition.token);
            let mut replicas = sets.write.iter().chain(sets.pending.unwrap_or_default());
            replicas.any(|replica| replica.host != state.local.host_id)
        });
        if is_sent {
            let cause = WriteCause::ProposalTooLarge(bytes, max);
            return Err(WriteError::Rejected(cause));
        }
        Ok(())
    }

    pub(super) fn proposer_id(&self) -> ProposerId {
        let [low, high, ..] = self.local.state().local.host_id.0.into_bytes();
        let [shard_low, shard_high, ..] = self.local.shard().0.to_le_bytes();
        ProposerId(
            u16::from_le_bytes([low, high])
                .wrapping_add(u16::from_le_bytes([shard_low, shard_high])),
        )
    }
}

/// The consistency levels and limits of a lightweight transaction.
#[derive(Debug, Clone, Copy)]
pub struct CasOptions {
    /// SERIAL or LOCAL_SERIAL: which replicas vote.
    pub serial: Consistency,
    /// How many replicas must have the commit before the client is told.
    pub commit: Consistency,
    /// That of the statement; without one the node's options count.
    pub timeout: Option<Duration>,
    /// How much of the timeout the request has spent in a queue.
    pub waited: Duration,
    /// For rows that are too large to come with the promises.
    pub read_limit: PageLimit,
}

impl CasOptions {
    pub(crate) fn check_levels(&self) -> Result<(), WriteError> {
        let is_serial = |level| matches!(level, Consistency::Serial | Consistency::LocalSerial);
        if !is_serial(self.serial) {
            return Err(WriteError::Rejected(WriteCause::Consistency(
                "Invalid consistency for conditional update. Must be one of SERIAL or LOCAL_SERIAL",
            )));
        }
        if is_serial(self.commit) {
            return Err(WriteError::Rejected(WriteCause::Consistency(
                "SERIAL is not supported as conditional update commit consistency; set it as the serial consistency, and use another level such as QUORUM",
            )));
        }
        Ok(())
    }
}

/// The partition of a transaction.
#[derive(Clone)]
pub(crate) struct Partition {
    pub(crate) table: Arc<Table>,
    pub(super) key: PartitionKey,
    pub(crate) token: Token,
}

impl Partition {
    pub(crate) fn new(table: Arc<Table>, key: PartitionKey) -> Self {
        Self {
            token: table.token(&key),
            table,
            key,
        }
    }
}
