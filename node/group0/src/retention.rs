//! Lets snapshots keep the data of dropped and truncated tables.
//!
//! A kept space is dead in the system tables like any other; only its discard waits. So an earlier release just discards it.

use std::collections::{BTreeSet, VecDeque};
use std::pin::Pin;

use cql_types::{Space, TableId};
use node_cluster::ClusterState;
use node_env::Reader;
use node_local::LocalFrame;

use crate::rows::markers::required_snapshot_index;
use crate::state_machine::spaces::DeadSpace;

/// Keeps data that would otherwise be discarded or purged.
pub trait Retention {
    /// Called before a frame that follows the state `before` becomes durable. Group 0 waits, so it must have a timeout.
    fn before_persist<'a>(
        &'a self,
        before: &'a ClusterState,
        frame: &'a LocalFrame,
    ) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

    /// Called before a state is published, with the tables whose options or spaces may have changed.
    fn before_publish(&self, state: &ClusterState, tables: &BTreeSet<TableId>);

    /// The spaces that must not be discarded.
    fn kept(&self) -> Reader<BTreeSet<Space>>;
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
}

impl KeptRanges {
    pub(crate) fn new(retention: &dyn Retention) -> Self {
        Self {
            spaces: retention.kept(),
            ranges: Vec::new(),
        }
    }

    /// Takes a range that has died, if any, and queues all that are not kept.
    pub(crate) fn release(&mut self, new: Option<DeadSpace>, to_discard: &mut VecDeque<DeadSpace>) {
        self.ranges.extend(new);
        let kept = self.spaces.load();
        to_discard.extend(
            self.ranges
                .extract_if(.., |dead| !kept.contains(&dead.range.space)),
        );
    }
}
