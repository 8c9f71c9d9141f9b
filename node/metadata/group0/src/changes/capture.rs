//! A change after which all writes to a table are captured for its CDC log, or go by its standby state.

use std::collections::BTreeSet;

use cql_schema::{AlterTable, AlterTableAction, CdcOptions, Change, Schema};
use cql_types::{HostId, TableId, Uuid};
use node_cluster::ClusterState;

use crate::context::Context;
use crate::error::{Group0Error, TimeoutCause};
use crate::request::ChangeOutcome;

/// The table whose older writes a statement must fence off. That also holds if it repeats the
/// option, because an earlier attempt may have timed out in its barrier.
pub(super) fn captured_table(change: &Change, before: &Schema, after: &Schema) -> Option<TableId> {
    if !matches!(change, Change::AlterTable(_) | Change::Annotate(_)) {
        return None;
    }
    let (keyspace, name) = change.subject();
    let old = before.table(keyspace, name?)?;
    let log = after.table_by_id(old.id)?.active_cdc_log()?;
    let names_option = matches!(change, Change::AlterTable(AlterTable { action: AlterTableAction::With { properties }, .. })
        if properties.iter().any(|(name, _)| name == CdcOptions::NAME));
    (names_option || old.active_cdc_log() != Some(log)).then_some(old.id)
}

/// Such a change is acknowledged when all live nodes have drained the older versions, and the
/// others are too few to acknowledge a write among themselves.
#[derive(Debug)]
pub(super) struct PendingCapture {
    pub(super) outcome: ChangeOutcome,
    pub(super) index: u64,
    pub(super) request: Uuid,
    /// The tick at which it times out.
    pub(super) deadline: u64,
}

impl PendingCapture {
    /// The response, once the barrier is passed or will not be in time.
    pub(super) fn poll(&self, cx: &Context<'_>) -> Option<Result<ChangeOutcome, Group0Error>> {
        let (state, tick) = (cx.machine.state(), cx.now.tick);
        let lags =
            |host: &HostId| *host != state.local.host_id && cx.peers.applied(*host) < self.index;
        if cx.machine.applied() < self.index
            || state.topology.requests.contains(&self.request)
            || cx.peers.live_members(state, tick).any(|host| lags(&host))
        {
            return (self.deadline <= tick).then(|| {
                Err(Group0Error::Timeout {
                    cause: cx.raft.timeout("barrier_and_drain").into(),
                    may_commit: true,
                })
            });
        }
        let lagging = state
            .topology
            .present()
            .map(|(host, _)| host)
            .filter(lags)
            .collect();
        let tables = &self.outcome.captured;
        Some(check_quorums(state, tables, &lagging, true).map(|()| self.outcome.clone()))
    }
}

/// Fails if the nodes that miss the change are a quorum of a tablet within one data center, as
/// they also are if they are a quorum of all its replicas.
pub(super) fn check_quorums(
    state: &ClusterState,
    tables: &[TableId],
    missing: &BTreeSet<HostId>,
    may_commit: bool,
) -> Result<(), Group0Error> {
    let topology = &state.topology;
    let misses = |host: &HostId| missing.contains(host) && !topology.is_excluded(*host);
    let data_center = |host: &HostId| topology.nodes.get(host).map(|node| &node.data_center);
    let tables = tables.iter().filter(|_| !missing.is_empty());
    let maps = tables.filter_map(|table| state.tablets.get(*table));
    for tablet in maps.flat_map(|map| map.tablets().iter()) {
        let hosts = || tablet.replicas.iter().map(|replica| replica.host);
        for host in hosts().filter(misses) {
            let local = || hosts().filter(|other| data_center(other) == data_center(&host));
            if 2 * local().filter(misses).count() > local().count() {
                let cause = TimeoutCause::UncapturedQuorum(host);
                return Err(Group0Error::Timeout { cause, may_commit });
            }
        }
    }
    Ok(())
}
