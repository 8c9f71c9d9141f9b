//! Stops a node whose shard reads a blocking snapshot, in builds with the feature `simulation`.
//!
//! It looks at the kind of snapshot and not at the caches, so it also finds a read that did not wait.

use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::{Bytes, Direction, Entry, Error, Scan, Snapshot, SstableVisitor, Visitor};
use node_env::{HAS_SIMULATION, ShardScope};

/// Wraps a snapshot whose reads may wait for the disk. Any thread may hold it.
pub(crate) fn guard(snapshot: Arc<dyn Snapshot>) -> Arc<dyn Snapshot> {
    if HAS_SIMULATION {
        Arc::new(BlockingSnapshot(snapshot))
    } else {
        snapshot
    }
}

struct BlockingSnapshot(Arc<dyn Snapshot>);

impl Snapshot for BlockingSnapshot {
    fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Snapshot>> {
        self.0.restricted_to(ranges).map(guard)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        ShardScope::check_may_block("read a key");
        self.0.get(key)
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        ShardScope::check_may_block("begin a scan");
        Ok(Box::new(BlockingScan(self.0.scan(start, end, direction)?)))
    }

    fn multi_get(&self, keys: &[&[u8]], out: &mut Vec<Option<Bytes>>) -> Result<(), Error> {
        ShardScope::check_may_block("read keys");
        self.0.multi_get(keys, out)
    }

    fn prefetch(&self, keys: &[&[u8]]) -> bool {
        ShardScope::check_may_block("prefetch keys");
        self.0.prefetch(keys)
    }

    fn get_since_loss(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        ShardScope::check_may_block("read a lost key");
        self.0.get_since_loss(key)
    }

    fn may_have_lost(&self, key: &[u8]) -> Option<bool> {
        self.0.may_have_lost(key)
    }

    fn visit_sstables(&self, start: &[u8], end: &[u8], visitor: &mut SstableVisitor<'_>) -> bool {
        self.0.visit_sstables(start, end, visitor)
    }
}

struct BlockingScan(Box<dyn Scan>);

impl Scan for BlockingScan {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        ShardScope::check_may_block("continue a scan");
        self.0.next()
    }

    fn visit(&mut self, visitor: &mut Visitor<'_>) -> Result<(), Error> {
        ShardScope::check_may_block("continue a scan");
        self.0.visit(visitor)
    }
}
