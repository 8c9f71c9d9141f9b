//! The metrics of strongly consistent tables.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cql_types::{HostId, Uuid};

/// The most stopped groups that a node names; each of its heartbeats carries them.
pub(crate) const STOPPED_NAMED_MAX: usize = 64;

node_env::counters! {
    /// What the strongly consistent tables of a node have done.
    pub struct StrongCounters {
        /// Writes to strongly consistent tables that this node has coordinated, one for each partition.
        writes: node_env::Counter = "messina_strong_writes_total",
        /// Those whose outcome is unknown.
        writes_unknown: node_env::Counter = "messina_strong_writes_unknown_total",
        /// Those that failed and were not applied.
        writes_failed: node_env::Counter = "messina_strong_writes_failed_total",
        /// Linearizable reads that this node has coordinated, one for each part of a page.
        reads: node_env::Counter = "messina_strong_reads_total",
        /// Requests that this node has sent to another one, because that leads or has a replica.
        forwarded: node_env::Counter = "messina_strong_forwarded_total",
        /// Requests that were sent again, because a node did not lead or did not respond.
        retries: node_env::Counter = "messina_strong_retries_total",
        /// Transactions that this node has coordinated, including the batches and writes that run as one.
        transactions: node_env::Counter = "messina_transactions_total",
        /// Transactions whose outcome is unknown.
        transactions_unknown: node_env::Counter = "messina_transactions_unknown_total",
        /// Transactions that failed and were not applied.
        transactions_failed: node_env::Counter = "messina_transactions_failed_total",
        /// Attempts of transactions that this node has repeated, because a leader had changed or refused them, or has handed to the batchlog.
        transaction_retries: node_env::Counter = "messina_transaction_retries_total",
        /// Transactions that this node has ended in place of their coordinator.
        transactions_recovered: node_env::Counter = "messina_transactions_recovered_total",
        /// Transactions that have lost replicas or a table, and may be applied in part. Each shard with a record counts them.
        transactions_affected: node_env::Counter = "messina_transactions_affected_total",
        /// Partitions whose prepared writes this node has committed.
        commits_applied: node_env::Counter = "messina_transaction_commits_applied_total",
        /// Transactions and writes that have waited on this node for a locked partition.
        lock_waits: node_env::Counter = "messina_transaction_lock_waits_total",
        /// Locks that this node has released because their coordinator was down or out of time.
        locks_expired: node_env::Counter = "messina_transaction_locks_expired_total",
        /// Raft entries with writes that this node has applied.
        entries_applied: node_env::Counter = "messina_strong_entries_applied_total",
        /// Times that this node became the leader of a tablet.
        elections_won: node_env::Counter = "messina_strong_elections_won_total",
        /// Tablets that this node has copied, because it was new or behind the Raft log.
        snapshots_installed: node_env::Counter = "messina_strong_snapshots_installed_total",
        /// Tablets that have gone on from this node's replica alone, after `nodetool recovertablets --force`.
        recoveries: node_env::Counter = "messina_strong_recoveries_total",
        /// Replicas whose Raft state has moved to another shard of this node while it runs.
        shard_moves: node_env::Counter = "messina_strong_shard_moves_total",
        /// Merges of strongly consistent tablets that this node has ended as the leader of the cluster's Raft log.
        merges: node_env::Counter = "messina_strong_merges_total",
        /// Those that it has aborted, because a replica was not ready in time or a tablet had changed.
        merges_aborted: node_env::Counter = "messina_strong_merges_aborted_total",
        /// Raft messages that were dropped: their group or sender is unknown or outdated, or the shard is behind.
        messages_dropped: node_env::Counter = "messina_strong_messages_dropped_total",
    }
}

/// The groups of one shard at its last tick.
#[derive(Debug, Default)]
pub(crate) struct Gauges {
    pub(crate) groups: AtomicU64,
    pub(crate) leaders: AtomicU64,
    pub(crate) awake: AtomicU64,
    pub(crate) leaderless: AtomicU64,
    pub(crate) failed: AtomicU64,
    pub(crate) suspended: AtomicU64,
    pub(crate) log_bytes: AtomicU64,
    stopped: Mutex<Vec<Uuid>>,
    behind: Mutex<BTreeSet<HostId>>,
}

impl Gauges {
    /// The nodes that must copy a tablet which this shard leads before they can acknowledge its writes.
    pub(crate) fn behind(&self) -> MutexGuard<'_, BTreeSet<HostId>> {
        self.behind.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The suspended and the failed groups, up to one more than [`STOPPED_NAMED_MAX`].
    pub(crate) fn stopped(&self) -> MutexGuard<'_, Vec<Uuid>> {
        self.stopped.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
