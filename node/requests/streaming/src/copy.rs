//! The copy of a strongly consistent tablet that stands for the data of a Raft snapshot. Pure.

use std::pin::Pin;

use cql_types::{HostId, TableId, Token, Uuid, WriteTime};
use node_cluster::ClusterState;

/// What a member of a Raft group copies from another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TabletCopy {
    /// Their group.
    pub group: Uuid,
    /// Its table.
    pub table: TableId,
    /// The first token of the snapshot. The tablet may have been split since.
    pub first: Token,
    /// The last token of the tablet.
    pub last: Token,
    /// The last truncation of the table.
    pub truncation: WriteTime,
    /// The id of the receiver in the group.
    pub member: u64,
    /// The node that is read.
    pub source: HostId,
    /// Its id in the group.
    pub source_member: u64,
}

/// Gets the newest write time of copied rows before they are stored, and says whether they may be.
pub type CoverTime = dyn Fn(WriteTime) -> Pin<Box<dyn Future<Output = bool>>>;

/// Whether this node has stored some tokens ever since it became a member of their groups, and no truncation came in between.
pub(crate) fn is_member(
    state: &ClusterState,
    table: TableId,
    (first, last): (Token, Token),
    member: u64,
    truncation: WriteTime,
) -> bool {
    let host = state.local.host_id;
    let is_stored = state.tablets.get(table).is_some_and(|map| {
        map.overlapping(first, last).all(|tablet| {
            tablet.storage_on(host).is_some()
                && tablet
                    .raft_group
                    .as_ref()
                    .is_some_and(|group| group.member(host) == Some(member))
        })
    });
    first <= last && is_stored && state.truncation(table) == truncation
}
