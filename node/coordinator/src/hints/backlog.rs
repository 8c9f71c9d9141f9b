//! How far the hints of all shards are delivered, for operators who wait for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::{HostId, WriteTime};
use node_env::Published;
use system_tables::system::messina_hints;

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
pub struct HintBacklog(Published<Backlog>);

#[derive(Debug, Clone)]
struct Backlog {
    /// Shards that have not yet looked for the hints of earlier runs.
    unknown_shards: u32,
    delivered_until: BTreeMap<Queue, WriteTime>,
}

impl HintBacklog {
    /// For a node that starts with so many shards.
    #[must_use]
    pub fn new(shards: u32) -> Self {
        Self(Published::new(Backlog {
            unknown_shards: shards,
            delivered_until: BTreeMap::new(),
        }))
    }

    /// How many pairs of a shard and another node have hints.
    #[must_use]
    pub fn queues(&self) -> usize {
        self.0.load().delivered_until.len()
    }

    /// Waits until no hint up to that time is left for these nodes, or for any if none is named.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn delivered(&self, until: WriteTime, targets: &[HostId]) {
        let lags = |(queue, delivered): (&Queue, &WriteTime)| {
            *delivered < until && (targets.is_empty() || targets.contains(&queue.target))
        };
        let mut backlog = self.0.subscribe();
        while backlog.seen().unknown_shards > 0 || backlog.seen().delivered_until.iter().any(lags) {
            backlog.changed().await;
        }
    }

    /// Notes up to when a queue has no hints any more; `None` if it is empty.
    pub(super) fn set(&self, queue: Queue, delivered_until: Option<WriteTime>) {
        self.change(|backlog| {
            match delivered_until {
                Some(time) => backlog.delivered_until.insert(queue, time),
                None => backlog.delivered_until.remove(&queue),
            };
        });
    }

    /// A shard has named all queues that earlier runs left it.
    pub(super) fn shard_is_known(&self) {
        self.change(|backlog| backlog.unknown_shards -= 1);
    }

    fn change(&self, change: impl FnOnce(&mut Backlog)) {
        self.0.publish_with(|old| {
            let mut new = Backlog::clone(old);
            change(&mut new);
            Arc::new(new)
        });
    }
}
