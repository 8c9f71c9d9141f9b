//! What the nodes have reported of the writes that no replica may have: those at ANY, and logged batches. Such a write is given up
//! once a repair has covered it, so it holds repair times back. So does a node that does not report.
//!
//! In a large cluster nearly every tablet has a session of its own. So the sessions of one run share the reports, and a session's
//! repair time is no later than the oldest report that it uses.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_schema::{Table, TombstoneGcMode};
use cql_types::{HostId, Seconds, TableId, Uuid};
use futures_util::future::join_all;
use node_cluster::{ClusterFeature, ClusterState, PurgeHold};
use node_env::Stopwatch;
use parking_lot::Mutex;

use crate::message::OnlyCopies;

/// A node is asked again after this time.
const AGE_MAX: Duration = Duration::from_secs(300);

/// The nodes whose reports a table's repair time waits for. One that is out counts for as long as its rows are waited for.
pub(crate) fn reporters(
    state: &ClusterState,
    table: &Table,
    now: Seconds,
    is_up: impl Fn(HostId) -> bool,
) -> Vec<HostId> {
    // The mode `repair` has the writes delivered instead, and the other modes ignore repair times.
    if table.options.tombstone_gc.mode != TombstoneGcMode::TimeoutAndRepair
        || !state.feature_enabled(ClusterFeature::RepairAwaitsHints)
    {
        return Vec::new();
    }
    let topology = &state.topology;
    let is_long_out = |host: HostId| {
        let since = topology.healing.out.get(&host);
        since.is_some_and(|since| since.after(PurgeHold::duration_s(table)) <= now)
    };
    let hosts = topology.nodes.keys().copied();
    let members = hosts.filter(|host| topology.is_member(*host) && !topology.is_excluded(*host));
    Vec::from_iter(members.filter(|host| is_up(*host) || !is_long_out(*host)))
}

/// Why a node holds repair times back.
#[derive(Clone, Copy)]
pub(crate) enum Cause {
    /// It is down, or has not reported.
    NoReport,
    /// It has hints for this node.
    Hints(HostId),
    Batchlog,
}

/// The node that may have the oldest undelivered write.
#[derive(Clone, Copy)]
pub(crate) struct Holder {
    pub(crate) host: HostId,
    pub(crate) cause: Cause,
    /// That write did not begin before this second.
    pub(crate) since: Seconds,
}

impl Holder {
    fn without_report(host: HostId) -> Self {
        Self {
            host,
            cause: Cause::NoReport,
            since: Seconds::MIN,
        }
    }

    /// Hints follow their tablets, so those for any node count. A batch counts for its tables and their views.
    fn of_report(
        (state, table): (&ClusterState, TableId),
        host: HostId,
        report: &OnlyCopies,
    ) -> Option<Self> {
        let Some(writes) = report else {
            return Some(Self::without_report(host));
        };
        let holders = writes.iter().filter_map(|&(id, second)| {
            let (id, since) = (Uuid::from_u128(id), Seconds(second));
            let cause = match state.schema.table_by_id(TableId(id)) {
                None => Cause::Hints(HostId(id)),
                Some(one) if one.id == table || one.views().contains(&table) => Cause::Batchlog,
                Some(_) => return None,
            };
            Some(Self { host, cause, since })
        });
        holders.min_by_key(|holder| holder.since)
    }
}

/// The last report of each node, with the time since it was asked.
#[derive(Default)]
pub(crate) struct OnlyCopyReports(Mutex<BTreeMap<HostId, (Stopwatch, OnlyCopies)>>);

/// How far undelivered writes hold back the repair time of a session.
#[derive(Clone, Copy)]
pub(crate) struct Hold {
    pub(crate) holder: Option<Holder>,
    /// The age of the oldest report when the session began. Later writes are not known.
    age_s: u64,
}

impl Hold {
    /// The latest repair time for a session that `began` then.
    pub(crate) fn limit(self, began: Seconds) -> Seconds {
        let reported = Seconds(began.0.saturating_sub_unsigned(self.age_s));
        self.holder
            .map_or(reported, |holder| holder.since.min(reported))
    }
}

impl OnlyCopyReports {
    /// Begins a run, which must cover the writes before it.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }

    /// Asks those of the `hosts` that have no recent report.
    pub(crate) async fn hold(
        &self,
        table: (&ClusterState, TableId),
        hosts: &[HostId],
        is_up: impl Fn(HostId) -> bool,
        ask: impl AsyncFn(HostId) -> OnlyCopies,
    ) -> Hold {
        if let Some(&host) = hosts.iter().find(|host| !is_up(**host)) {
            return Hold {
                holder: Some(Holder::without_report(host)),
                age_s: 0,
            };
        }
        // A copy, since other sessions replace reports while this one waits.
        let mut reports = self.0.lock().clone();
        reports.retain(|_, (asked, _)| asked.elapsed() < AGE_MAX);
        let ages = hosts
            .iter()
            .filter_map(|host| Some(reports.get(host)?.0.elapsed().as_secs()));
        let age_s = ages.max().unwrap_or(0);
        let missing = hosts.iter().copied();
        let missing = Vec::from_iter(missing.filter(|host| !reports.contains_key(host)));
        let calls = missing.into_iter().map(async |host| {
            let asked = Stopwatch::start();
            (host, (asked, ask(host).await))
        });
        let responses = join_all(calls).await;
        self.0.lock().extend(responses.clone());
        reports.extend(responses);
        let holders = hosts
            .iter()
            .filter_map(|host| Holder::of_report(table, *host, &reports.get(host)?.1));
        Hold {
            holder: holders.min_by_key(|holder| holder.since),
            age_s,
        }
    }
}
