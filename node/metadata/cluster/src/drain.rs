//! Which versions of the topology a node still works under.
//!
//! A shard holds the version that it sees, and a write shares that hold until all replicas have answered or are owed a hint. So
//! a request counts nothing here; a lock is taken when a shard sees a new version, and when it is done with an old one.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_env::Published;

/// The versions in use on all shards of a node; a clone is the same.
#[derive(Debug, Clone)]
pub struct Drain {
    holders: Published<BTreeMap<i64, u32>>,
}

/// Keeps a version in use until it is dropped.
#[derive(Debug)]
pub struct VersionHold {
    drain: Drain,
    version: i64,
}

impl Default for Drain {
    fn default() -> Self {
        Self {
            holders: Published::new(BTreeMap::new()),
        }
    }
}

impl Drain {
    /// Notes that a shard works under a version.
    #[must_use]
    pub fn hold(&self, version: i64) -> VersionHold {
        self.count(version, 1);
        VersionHold {
            drain: self.clone(),
            version,
        }
    }

    /// Waits until nothing is left that began under `version` or before, and gives the oldest version in use. Before its shards
    /// have started, a node says nothing.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn wait_past(&self, version: i64) -> i64 {
        let mut holders = self.holders.subscribe();
        loop {
            if let Some(&oldest) = holders.seen().keys().next()
                && oldest > version
            {
                return oldest;
            }
            holders.changed().await;
        }
    }

    fn count(&self, version: i64, more: i32) {
        self.holders.publish_with(|old| {
            let mut holders = BTreeMap::clone(old);
            let count = holders.entry(version).or_default();
            *count = count.strict_add_signed(more);
            holders.retain(|_, count| *count > 0);
            Arc::new(holders)
        });
    }
}

impl VersionHold {
    /// The version that it holds.
    #[must_use]
    pub const fn version(&self) -> i64 {
        self.version
    }
}

impl Drop for VersionHold {
    fn drop(&mut self) {
        self.drain.count(self.version, -1);
    }
}
