//! A committed truncation that waits for the other nodes.

use std::collections::BTreeSet;

use cql_types::{HostId, TableId, Uuid};
use node_cluster::ClusterState;

use crate::context::Context;
use crate::error::{Group0Error, Rejection, TimeoutCause};
use crate::request::ChangeOutcome;

/// A truncation is acknowledged when its topology request is done and all replicas have applied its entry: rows that are
/// written from then on stay.
#[derive(Debug)]
pub(super) struct PendingTruncate {
    pub(super) table: TableId,
    pub(super) index: u64,
    pub(super) request: Uuid,
    /// The tick at which it times out.
    pub(super) deadline: u64,
}

impl PendingTruncate {
    /// The response, once the truncation has reached all nodes that it concerns or will not in time.
    pub(super) fn poll(&self, cx: &Context<'_>) -> Option<Result<ChangeOutcome, Group0Error>> {
        let (state, tick) = (cx.machine.state(), cx.now.tick);
        let mut lagging = remote_replicas(state, self.table);
        // The others coordinate: a hint that they store before they know would count as older.
        lagging.extend(cx.peers.live_members(state, tick));
        lagging.retain(|host| cx.peers.applied(*host) < self.index);
        if lagging.is_empty() && !state.topology.requests.contains(&self.request) {
            return Some(Ok(ChangeOutcome::default()));
        }
        let cause = match lagging.intersection(&cx.peers.down(state, tick)).next() {
            Some(host) => TimeoutCause::ReplicaDown(*host),
            None if self.deadline <= tick => cx.raft.timeout("barrier_and_drain").into(),
            None => return None,
        };
        Some(Err(Group0Error::Timeout {
            cause,
            may_commit: true,
        }))
    }
}

/// Rejects a truncation while a replica of its table is down.
pub(super) fn check_replicas_up(table: TableId, cx: &Context<'_>) -> Result<(), Rejection> {
    let state = cx.machine.state();
    let down = cx.peers.down(state, cx.now.tick);
    match remote_replicas(state, table).intersection(&down).next() {
        Some(host) => Err(Rejection::ReplicaDown(*host)),
        None => Ok(()),
    }
}

/// A table, its materialized views and the tables of its global indexes: they are truncated together.
pub(super) fn with_views(state: &ClusterState, table: TableId) -> impl Iterator<Item = TableId> {
    let views = state
        .schema
        .table_by_id(table)
        .into_iter()
        .flat_map(|base| base.views());
    std::iter::once(table).chain(views.copied())
}

/// The other nodes that have replicas of a table or its views.
fn remote_replicas(state: &ClusterState, table: TableId) -> BTreeSet<HostId> {
    let maps = with_views(state, table).filter_map(|table| state.tablets.get(table));
    maps.flat_map(|map| map.hosts())
        .filter(|host| *host != state.local.host_id && !state.topology.is_excluded(*host))
        .collect()
}
