//! Lets snapshots keep the data of dropped and truncated tables, and the replicas that an `ALTER KEYSPACE` deletes.
//!
//! A kept space is dead in the system tables like any other; only its discard waits. So an earlier release just discards it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::Arc;

use cql_types::{Space, TableId};
use node_cluster::ClusterState;
use node_env::Reader;
use node_local::{LocalFrame, SpaceRange};

use crate::rows::markers::required_snapshot_index;
use crate::state_machine::spaces::DeadSpace;

/// Keeps data that would otherwise be discarded or purged.
pub trait Retention {
    /// Called before a frame that follows the state `before` becomes durable. Group 0 waits for it, so what it writes is durable first.
    fn before_persist<'a>(
        &'a self,
        before: &'a ClusterState,
        frame: &'a LocalFrame,
    ) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

    /// Called before a state is published, with the tables whose options or spaces may have changed.
    fn before_publish(&self, state: &ClusterState, tables: &BTreeSet<TableId>);

    /// The spaces of which something must not be discarded.
    fn kept(&self) -> Reader<BTreeSet<Space>>;

    /// What that is. Whenever it changes, [`Retention::kept`] is published again.
    fn kept_ranges(&self) -> Vec<SpaceRange>;
}

/// Whether a frame leaves the group 0 tables incomplete, because the rest of a Raft snapshot follows.
#[must_use]
pub fn is_partial_snapshot(frame: &LocalFrame) -> bool {
    !matches!(required_snapshot_index(frame.system_cache()), Ok(None))
}

/// Dead ranges whose discard waits.
pub(crate) struct KeptRanges {
    pub(crate) spaces: Reader<BTreeSet<Space>>,
    pub(crate) ranges: Vec<DeadSpace>,
    /// The tokens that snapshots keep of each space, as of this value of `spaces`.
    kept: (Arc<BTreeSet<Space>>, BTreeMap<Space, Vec<SpaceRange>>),
}

impl KeptRanges {
    pub(crate) fn new(retention: &dyn Retention) -> Self {
        Self {
            spaces: retention.kept(),
            ranges: Vec::new(),
            kept: Default::default(),
        }
    }

    /// Takes a range that has died, if any, and queues all that are not kept. A space may be in use and have a kept range, which
    /// must not hold back the tablets that merely move away.
    pub(crate) fn release(
        &mut self,
        retention: &dyn Retention,
        new: Option<DeadSpace>,
        to_discard: &mut VecDeque<DeadSpace>,
    ) {
        let (spaces, mut unchecked) = (self.spaces.load(), self.ranges.len());
        if !Arc::ptr_eq(spaces, &self.kept.0) {
            (self.kept, unchecked) = ((Arc::clone(spaces), BTreeMap::new()), 0);
            for range in retention.kept_ranges() {
                self.kept.1.entry(range.space).or_default().push(range);
            }
        }
        self.ranges.extend(new);
        let is_free = |DeadSpace { range, .. }: &mut DeadSpace| {
            let mut kept = self.kept.1.get(&range.space).into_iter().flatten();
            !kept.any(|kept| kept.first <= range.last && range.first <= kept.last)
        };
        to_discard.extend(self.ranges.extract_if(unchecked.., is_free));
    }
}
