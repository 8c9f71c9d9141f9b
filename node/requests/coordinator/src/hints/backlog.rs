//! How far the hints of all shards are delivered, for operators who wait for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cql_types::{HostId, ShardId, WriteTime};
use node_env::{Deadline, Published};
use system_tables::system::messina_hints;

use super::missed_writes::MissedWrites;
use super::slow_replays::SlowReplays;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The hints that one shard has written for one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Queue {
    /// After a start with fewer shards, the last one delivers for those that are gone.
    pub(super) shard: i16,
    pub(super) target: HostId,
}

impl Queue {
    pub(super) fn key(self) -> messina_hints::Key {
        messina_hints::Key {
            shard: self.shard,
            target: self.target.0,
        }
    }
}

/// The queues of a node that have hints; a clone is the same.
#[derive(Debug, Clone)]
pub struct HintBacklog {
    backlog: Published<Backlog>,
    stragglers: Arc<[StragglerBytes]>,
    missed_writes: Arc<MissedWrites>,
    slow_replays: Arc<SlowReplays>,
}

/// Of one shard, in a cache line of their own: every write changes them.
#[derive(Debug, Default)]
#[repr(align(64))]
pub(crate) struct StragglerBytes(AtomicUsize);

impl StragglerBytes {
    /// Returns the bytes that are reserved with these.
    pub(crate) fn reserve(&self, bytes: usize) -> usize {
        self.0.fetch_add(bytes, Relaxed) + bytes
    }

    pub(crate) fn release(&self, bytes: usize) {
        let reserved = self.0.fetch_sub(bytes, Relaxed);
        debug_assert!(
            bytes <= reserved,
            "released {bytes} straggler bytes, but only {reserved} are reserved"
        );
    }

    pub(super) fn is_zero(&self) -> bool {
        self.0.load(Relaxed) == 0
    }
}

#[derive(Debug, Clone)]
struct Backlog {
    /// Shards that have not yet looked for the hints of earlier runs.
    unscanned_shards: u32,
    delivered_until: BTreeMap<Queue, WriteTime>,
    /// Those of its queues that may have the only copy of a write at ANY. Each has the earliest time at which one began that
    /// was taken over from another queue, and so is older than its place in this one.
    with_only_copies: BTreeMap<Queue, WriteTime>,
}

impl HintBacklog {
    /// For a node that starts with so many shards.
    #[must_use]
    pub fn new(shards: u32) -> Self {
        Self {
            missed_writes: Arc::default(),
            slow_replays: Arc::default(),
            stragglers: (0..shards).map(|_| StragglerBytes::default()).collect(),
            backlog: Published::new(Backlog {
                unscanned_shards: shards,
                delivered_until: BTreeMap::new(),
                with_only_copies: BTreeMap::new(),
            }),
        }
    }

    /// Where hints may not make up for missed writes.
    #[must_use]
    pub fn missed_writes(&self) -> &MissedWrites {
        &self.missed_writes
    }

    pub(crate) fn slow_replays(&self) -> &SlowReplays {
        &self.slow_replays
    }

    /// How many pairs of a shard and another node have hints.
    #[must_use]
    pub fn queues(&self) -> usize {
        self.backlog.load().delivered_until.len()
    }

    /// The nodes for which there are hints.
    #[must_use]
    pub fn targets(&self) -> BTreeSet<HostId> {
        let backlog = self.backlog.load();
        let queues = backlog.delivered_until.keys();
        queues.map(|queue| queue.target).collect()
    }

    /// The nodes for which there are hints, each with the time up to which it has all of them.
    #[must_use]
    pub fn delivered_until(&self) -> BTreeMap<HostId, WriteTime> {
        let mut oldest = BTreeMap::new();
        for (queue, delivered) in &self.backlog.load().delivered_until {
            let time = oldest.entry(queue.target).or_insert(*delivered);
            *time = (*time).min(*delivered);
        }
        oldest
    }

    /// Waits until the writes that were acknowledged so far have reached their replicas or become hints.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn settled(&self, write_timeout: Duration) {
        // Under load there are always some, but none is older than this.
        poll_until(write_timeout + 20 * POLL_INTERVAL, || {
            self.stragglers.iter().all(StragglerBytes::is_zero)
        })
        .await;
    }

    pub(super) fn straggler_bytes(&self, shard: ShardId) -> &StragglerBytes {
        let Some(bytes) = self.stragglers.get(shard.index()) else {
            unreachable!("the node has no shard {shard}")
        };
        bytes
    }

    /// Waits until no hint up to that time is left for these nodes, or for any if none is named.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn delivered(&self, until: WriteTime, targets: &[HostId]) {
        let lags = |(queue, delivered): (&Queue, &WriteTime)| {
            *delivered < until && (targets.is_empty() || targets.contains(&queue.target))
        };
        let mut backlog = self.backlog.subscribe();
        while backlog.seen().unscanned_shards > 0 || backlog.seen().delivered_until.iter().any(lags)
        {
            backlog.changed().await;
        }
    }

    /// The nodes for which a hint may be the only copy of a write at ANY, each with a time before which no such hint was first
    /// stored. `None` while the hints of earlier runs are not known.
    #[must_use]
    pub fn only_copies(&self) -> Option<BTreeMap<HostId, WriteTime>> {
        let (backlog, mut oldest) = (self.backlog.load(), BTreeMap::new());
        for (queue, taken_over) in &backlog.with_only_copies {
            if let Some(delivered) = backlog.delivered_until.get(queue) {
                let time = oldest.entry(queue.target).or_insert(WriteTime::MAX);
                *time = (*time).min(*delivered).min(*taken_over);
            }
        }
        (backlog.unscanned_shards == 0).then_some(oldest)
    }

    /// The queues that may have the only copy of a write at ANY, each with the time up to which it is delivered. It waits until
    /// those of earlier runs are known.
    pub(super) async fn queues_with_only_copies(&self) -> Vec<(Queue, WriteTime)> {
        let mut changes = self.backlog.subscribe();
        while changes.seen().unscanned_shards > 0 {
            changes.changed().await;
        }
        let backlog = self.backlog.load();
        let mut queues = Vec::new();
        for (queue, delivered) in &backlog.delivered_until {
            if backlog.with_only_copies.contains_key(queue) {
                queues.push((*queue, *delivered));
            }
        }
        queues
    }

    /// Until it is empty, an open queue may have the only copy of a write at ANY. `began` is set for one that comes late.
    pub(super) fn mark_only_copy(&self, queue: Queue, began: Option<WriteTime>) {
        let began = began.unwrap_or(WriteTime::MAX);
        let known = self.backlog.load().with_only_copies.get(&queue).copied();
        if known.is_none_or(|known| began < known) {
            self.change(|backlog| {
                let oldest = backlog.with_only_copies.entry(queue).or_insert(began);
                *oldest = began.min(*oldest);
            });
        }
    }

    /// Notes up to when a queue has no hints any more; `None` if it is empty.
    pub(super) fn set(&self, queue: Queue, delivered_until: Option<WriteTime>) {
        self.change(|backlog| {
            match delivered_until {
                Some(time) => backlog.delivered_until.insert(queue, time),
                None => {
                    backlog.with_only_copies.remove(&queue);
                    backlog.delivered_until.remove(&queue)
                }
            };
        });
    }

    /// A shard has named all queues that earlier runs left it.
    pub(super) fn mark_shard_scanned(&self) {
        self.change(|backlog| {
            assert!(
                backlog.unscanned_shards > 0,
                "more shards have scanned their hints than the node has"
            );
            backlog.unscanned_shards -= 1;
        });
    }

    fn change(&self, change: impl FnOnce(&mut Backlog)) {
        self.backlog.publish_with(|old| {
            let mut new = Backlog::clone(old);
            change(&mut new);
            Arc::new(new)
        });
    }
}

/// Waits for something for so long at most. Those who wait are rare, and look, so that writes need not tell anybody.
pub(super) async fn poll_until(timeout: Duration, holds: impl Fn() -> bool) {
    let _in_time = Deadline::after(timeout)
        .run(async {
            while !holds() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await;
}
