//! What the shards of a node share about transactions with backups, the archive of writes and monitoring.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use cql_types::{PartitionKey, ShardId, TableId, Token};
use node_env::Deadline;
use node_replica::FlushHold;
use node_transactions::Partition;
use parking_lot::{Mutex, RwLock};

use crate::transaction::report::{Cause, TransactionReport};

/// No pause lasts longer, whatever is asked for.
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(20);

/// A node has at most so many pauses at a time, and as many holds. Their owners notice one that is missing.
const PAUSES_MAX: usize = 64;

/// A repair or a copy waits so long for a backup, which is less than their timeouts.
const IMPORT_DELAY_MAX: Duration = Duration::from_secs(15);

/// A node lists so many transactions that have ended.
const ENDED_MAX: usize = 1_000;

/// A shard with so many samples of lock waits drops every other one.
const LOCK_WAITS_MAX: usize = 256;

/// A longer key is known by its token.
const KEY_BYTES_MAX: usize = 256;

/// Selects the transactions that have a partition in one of some tables. An empty set selects all.
pub(crate) type Tables = Arc<BTreeSet<TableId>>;

pub(crate) fn selects(tables: &Tables, partitions: &[Partition]) -> bool {
    tables.is_empty() || partitions.iter().any(|one| tables.contains(&one.table))
}

/// The bytes of a key for a report; none if it is unknown or long.
pub(crate) fn short_key(key: Option<&PartitionKey>) -> Vec<u8> {
    let key = key.filter(|key| key.as_bytes().len() <= KEY_BYTES_MAX);
    key.map_or_else(Vec::new, |key| key.as_bytes().to_vec())
}

/// A request that has waited for the lock of a partition.
#[derive(Debug)]
pub struct LockWait {
    /// The table of the partition.
    pub table: TableId,
    /// The token of the partition.
    pub token: Token,
    /// The bytes of its key; none if that is unknown or long.
    pub key: Vec<u8>,
}

#[derive(Default)]
struct LockWaits {
    samples: Vec<LockWait>,
    count: u64,
    /// How often the samples have been halved.
    halvings: u32,
}

/// The alignment keeps shards out of each other's cache lines.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct ShardTransactions {
    /// No transaction that the shard has yet to apply has an earlier archive time. It is 0 until the groups have started.
    pub(crate) unresolved_since: AtomicI64,
    /// The number of blocked partitions, and the oldest transactions that have not ended.
    pub(crate) unfinished: Mutex<(u64, Vec<Arc<TransactionReport>>)>,
    lock_waits: Mutex<LockWaits>,
}

impl ShardTransactions {
    pub(crate) fn count_lock_wait(&self, sample: impl FnOnce() -> LockWait) {
        let waits = &mut *self.lock_waits.lock();
        waits.count += 1;
        if waits.count.trailing_zeros() >= waits.halvings {
            waits.samples.push(sample());
        }
        if waits.samples.len() >= LOCK_WAITS_MAX {
            waits.samples = waits.samples.drain(..).step_by(2).collect();
            waits.halvings += 1;
        }
    }
}

/// The transactions of a node, for any of its threads.
pub struct NodeTransactions {
    shards: Box<[ShardTransactions]>,
    are_used: AtomicBool,
    /// Spares prepares the lock of `pauses`.
    has_pauses: AtomicBool,
    pauses: RwLock<BTreeMap<u128, (Tables, Deadline)>>,
    holds: Mutex<Vec<(FlushHold, Deadline)>>,
    ended: Mutex<VecDeque<Arc<TransactionReport>>>,
}

impl NodeTransactions {
    pub(crate) fn new(shards: u32) -> Self {
        Self {
            shards: ShardId::all(shards).map(|_| Default::default()).collect(),
            are_used: AtomicBool::new(false),
            has_pauses: AtomicBool::new(false),
            pauses: RwLock::default(),
            holds: Mutex::default(),
            ended: Mutex::default(),
        }
    }

    pub(crate) fn shard(&self, shard: ShardId) -> &ShardTransactions {
        let found = self.shards.get(shard.index());
        found.unwrap_or_else(|| unreachable!("the node has no shard {shard}"))
    }

    pub(crate) fn set_used(&self) {
        if !self.are_used.load(Ordering::SeqCst) {
            self.are_used.store(true, Ordering::SeqCst);
        }
    }

    /// Whether a tablet of this node may ever have prepared a transaction.
    #[must_use]
    pub fn are_used(&self) -> bool {
        self.unresolved_since() == 0 || self.are_used.load(Ordering::SeqCst)
    }

    /// The time that the archive of this node must not pass, because a transaction of that time may still commit.
    #[must_use]
    pub fn unresolved_since(&self) -> i64 {
        let times = (self.shards.iter()).map(|one| one.unresolved_since.load(Ordering::SeqCst));
        times.min().unwrap_or(i64::MAX)
    }

    /// Has the leaders refuse some prepares for a while. It replaces the pause with the same ID.
    pub(crate) fn pause(&self, id: u128, tables: Tables, duration: Duration) {
        let mut pauses = self.pauses.write();
        pauses.retain(|other, (_, end)| *other != id && !end.has_passed());
        if !duration.is_zero() && pauses.len() < PAUSES_MAX {
            pauses.insert(id, (tables, Deadline::after(duration.min(PAUSE_MAX))));
        }
        self.has_pauses.store(!pauses.is_empty(), Ordering::SeqCst);
    }

    /// Ends a pause before its time.
    pub fn resume(&self, id: u128) {
        self.pause(id, Tables::default(), Duration::ZERO);
    }

    pub(crate) fn is_paused(&self, partitions: &[Partition]) -> bool {
        self.has_pauses.load(Ordering::SeqCst)
            && (self.pauses.read().values())
                .any(|(tables, end)| selects(tables, partitions) && !end.has_passed())
    }

    /// Lets a hold also delay the rows that come outside the Raft logs, which may be of later transactions.
    pub fn delay_imports(&self, hold: &FlushHold) {
        let mut holds = self.holds.lock();
        holds.retain(|(other, _)| other.delays(true));
        if hold.delays(holds.len() < PAUSES_MAX) {
            holds.push((hold.clone(), Deadline::after(IMPORT_DELAY_MAX)));
        }
    }

    pub(crate) fn delays_imports(&self) -> bool {
        let holds = self.holds.lock();
        holds
            .iter()
            .any(|(hold, end)| hold.delays(!end.has_passed()))
    }

    /// Takes the samples of lock waits, each with the number of waits that it stands for.
    #[must_use]
    pub fn take_lock_waits(&self) -> Vec<(LockWait, u64)> {
        Vec::from_iter(self.shards.iter().flat_map(|shard| {
            let LockWaits {
                samples, halvings, ..
            } = std::mem::take(&mut *shard.lock_waits.lock());
            samples.into_iter().map(move |one| (one, 1 << halvings))
        }))
    }

    /// The partitions of this node's replicas that a transaction has kept locked for some seconds.
    #[must_use]
    pub fn blocked_partitions(&self) -> u64 {
        self.shards.iter().map(|one| one.unfinished.lock().0).sum()
    }

    /// The transactions that are overdue or may have lost a part: first those that have not ended, and then the newest.
    /// Each shard lists a transaction by itself.
    #[must_use]
    pub fn reports(&self) -> Vec<Arc<TransactionReport>> {
        let mut all = Vec::from_iter(
            self.shards
                .iter()
                .flat_map(|one| one.unfinished.lock().1.clone()),
        );
        all.extend(self.ended.lock().iter().rev().cloned());
        all
    }

    pub(crate) fn add_ended(&self, report: TransactionReport) {
        let mut ended = self.ended.lock();
        ended.push_back(Arc::new(report));
        if ended.len() > ENDED_MAX {
            let harmless = ended.iter().position(|one| one.cause == Cause::Blocked);
            ended.remove(harmless.unwrap_or(0));
        }
    }
}
