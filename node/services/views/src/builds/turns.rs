//! Tells when a node that is up loses its turn in the build of a view of a strongly consistent table.
//!
//! Any replica can build such a tablet for all, so the others need not wait for one that lacks the schema or has a wrong clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_types::{HostId, TableId};
use node_cluster::{ClusterState, TokenRanges};
use node_env::{ColdFromIter as _, Deadline};

/// A node that gets on reports once in each interval. After so many without a report, the next replica builds its tablets too.
const SILENT_INTERVALS_MAX: u32 = 6;

/// What each node has last reported as built, and when it counts as stalled unless it reports more.
#[derive(Default)]
pub(super) struct Turns(BTreeMap<HostId, (TokenRanges, Deadline)>);

impl Turns {
    /// The nodes that do not get on. One that reports a violation is not among them, since no other would get further.
    pub(super) fn stalled(
        &mut self,
        state: &ClusterState,
        view: TableId,
        report_interval: Duration,
    ) -> BTreeSet<HostId> {
        let table = state.schema.table_by_id(view);
        if !table.is_some_and(|table| table.is_strongly_consistent) {
            return BTreeSet::new();
        }
        let (mut reports, mut before) = (state.view_reports(view), std::mem::take(&mut self.0));
        let renewed = Deadline::after(report_interval.saturating_mul(SILENT_INTERVALS_MAX));
        for (host, _) in state.topology.present() {
            let report = reports.remove(&host).unwrap_or_default();
            let unchanged = before
                .remove(&host)
                .filter(|(built, _)| *built == report.own && report.violation.is_none());
            self.0
                .insert(host, unchanged.unwrap_or((report.own, renewed)));
        }
        let stalled = self.0.iter().filter(|(_, (_, until))| until.has_passed());
        BTreeSet::cold_from_iter(stalled.map(|(host, _)| *host))
    }
}
