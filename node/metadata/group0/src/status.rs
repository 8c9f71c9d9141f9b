//! The status that members send each other: state id, digest of the tables, drained topology version, and progress of transitions.

use std::collections::{BTreeSet, VecDeque};

use cql_types::{HostId, TableId, Uuid};
use node_cluster::{ClusterFeature, LocalProgress, NodeLoad};
use node_topology::NodeReport;

use crate::event::Output;
use crate::message::{Body, Load, Progress, Status};
use crate::peers::{is_other_node, other_nodes};
use crate::relays::Relays;
use crate::state_machine::StateMachine;

/// Members send their status at this interval.
pub(crate) const STATUS_TICKS: u64 = 5;

/// The digests of so many states are remembered.
const STATES_MAX: usize = 16;

/// The recent statuses of this node, the newest first.
#[derive(Debug, Default)]
pub(crate) struct StatusReporter {
    recent: VecDeque<Status>,
    /// Its last load.
    pub(crate) load: Option<Load>,
    /// The nodes whose load it has.
    pub(crate) loads_known: BTreeSet<HostId>,
}

impl StatusReporter {
    /// Sends the status to one node, or to all that get it periodically. The digest is computed once for each state.
    pub(crate) fn send(
        &mut self,
        to: Option<HostId>,
        relays: &Relays,
        machine: &StateMachine,
        report: &NodeReport,
        out: &mut Output,
    ) {
        let state = machine.state_id().map_or(0, |id| id.as_u128());
        let known = self.recent.front().filter(|known| known.state == state);
        let known = known.map(|known| known.digest);
        let status = Status {
            state,
            digest: known.unwrap_or_else(|| machine.state().system_cache.group0_digest()),
            oldest_version: report.oldest_version,
            ..Status::default()
        };
        let is_wanted =
            machine.state().tablets.has_transitions() || report.progress.is_ready_to_leave;
        let progress = is_wanted.then(|| Progress::from(report));
        // Each command is reported to the leader, which must not cost a look at all nodes.
        let one = to.filter(|host| is_other_node(machine.state(), *host));
        let all = to.is_none().then(|| other_nodes(machine.state()));
        let all = all.into_iter().flatten();
        for host in all.filter(|host| relays.gets_status(*host)).chain(one) {
            let lacks_load = !self.loads_known.contains(&host)
                && machine
                    .state()
                    .feature_enabled(ClusterFeature::TabletMigration);
            let mut sent = Status {
                progress: progress.clone(),
                lacks_load,
                ..status.clone()
            };
            if to.is_none() {
                relays.extend_status(host, &mut sent);
            }
            out.send(host, Body::Status(sent));
        }
        if known.is_none() {
            self.recent.truncate(STATES_MAX - 1);
            self.recent.push_front(status);
        }
    }

    /// Whether a peer has other tables in a state that this node has had, too.
    pub(crate) fn has_diverged(&self, status: &Status) -> bool {
        let same = self.recent.iter().find(|known| known.state == status.state);
        same.is_some_and(|known| known.digest != status.digest)
    }
}

impl From<&NodeReport> for Progress {
    fn from(report: &NodeReport) -> Self {
        let LocalProgress {
            streamed,
            failed,
            failing_sources,
            reconfigured,
            is_ready_to_leave,
        } = &report.progress;
        Self {
            version: report.version,
            fence_version: report.fence_version,
            write_time: report.write_time,
            streamed: streamed.iter().map(Uuid::as_u128).collect(),
            failed: failed
                .iter()
                .map(|(session, cause)| (session.as_u128(), cause.clone()))
                .collect(),
            failing_sources: failing_sources
                .iter()
                .map(|(host, error)| (host.0.as_u128(), error.clone()))
                .collect(),
            reconfigured: reconfigured.iter().map(Uuid::as_u128).collect(),
            is_ready_to_leave: *is_ready_to_leave,
        }
    }
}

impl From<Status> for NodeReport {
    fn from(
        Status {
            oldest_version,
            progress,
            ..
        }: Status,
    ) -> Self {
        let Some(progress) = progress else {
            return Self {
                oldest_version,
                ..Self::default()
            };
        };
        let failed = progress.failed.into_iter();
        Self {
            oldest_version,
            version: progress.version,
            fence_version: progress.fence_version,
            write_time: progress.write_time,
            progress: LocalProgress {
                streamed: progress.streamed.into_iter().map(Uuid::from_u128).collect(),
                failed: failed
                    .map(|(session, cause)| (Uuid::from_u128(session), cause))
                    .collect(),
                failing_sources: progress
                    .failing_sources
                    .into_iter()
                    .map(|(host, error)| (HostId(Uuid::from_u128(host)), error))
                    .collect(),
                reconfigured: progress
                    .reconfigured
                    .into_iter()
                    .map(Uuid::from_u128)
                    .collect(),
                is_ready_to_leave: progress.is_ready_to_leave,
            },
        }
    }
}

impl From<&NodeLoad> for Load {
    fn from(load: &NodeLoad) -> Self {
        Self {
            used_bytes: load.used_bytes,
            available_bytes: load.available_bytes,
            table_bytes: load
                .table_bytes
                .iter()
                .map(|(table, bytes)| (table.0.as_u128(), *bytes))
                .collect(),
        }
    }
}

impl From<Load> for NodeLoad {
    fn from(load: Load) -> Self {
        let tables = load.table_bytes.into_iter();
        Self {
            used_bytes: load.used_bytes,
            available_bytes: load.available_bytes,
            table_bytes: tables
                .map(|(table, bytes)| (TableId(Uuid::from_u128(table)), bytes))
                .collect(),
        }
    }
}
