//! What the nodes have reported of the writes that no replica may have: those at ANY, and logged batches. Such a write is given up
//! once a repair has covered it, so it holds repair times back. A node that does not report holds them at its last report,
//! so they advance although some node is always down.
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
///
/// Until the upgrade is finalized, a held repair leaves no record, so nothing may wait for a node that is down.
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
    let awaits_down = state.feature_enabled(ClusterFeature::FINALIZED);
    Vec::from_iter(members.filter(|host| is_up(*host) || awaits_down && !is_long_out(*host)))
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
    /// The writes of a report that count for a table. Hints follow their tablets, so those for any node count. A batch counts
    /// for its tables and their views.
    fn of_writes(
        (state, table): (&ClusterState, TableId),
        host: HostId,
        writes: &[(u128, i64)],
    ) -> Vec<Self> {
        Vec::from_iter(writes.iter().filter_map(|&(id, second)| {
            let (id, since) = (Uuid::from_u128(id), Seconds(second));
            let cause = match state.schema.table_by_id(TableId(id)) {
                None => Cause::Hints(HostId(id)),
                Some(one) if one.id == table || one.views().contains(&table) => Cause::Batchlog,
                Some(_) => return None,
            };
            Some(Self { host, cause, since })
        }))
    }
}

/// What a node had when it last responded. Whatever else it has now began later.
struct LastReport {
    asked: Stopwatch,
    /// The time of `asked`, since a stopwatch may stand still while the machine is suspended.
    second: Seconds,
    writes: Vec<(u128, i64)>,
}

/// The reports that this node has asked for.
#[derive(Default)]
pub(crate) struct OnlyCopyReports {
    /// The reports of the current run, each with the time since it was asked for.
    run: Mutex<BTreeMap<HostId, (Stopwatch, OnlyCopies)>>,
    last: Mutex<BTreeMap<HostId, LastReport>>,
}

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
        self.run.lock().clear();
    }

    /// A node that is down or does not respond, by its last report.
    pub(crate) fn absent(
        &self,
        table: (&ClusterState, TableId),
        host: HostId,
        now: Seconds,
    ) -> Holder {
        let reports = self.last.lock();
        let since = reports.get(&host).map_or(Seconds::MIN, |last| {
            let age_s = last.asked.elapsed().as_secs() + 1;
            let asked = Seconds(now.0.saturating_sub_unsigned(age_s)).min(last.second);
            let writes = Holder::of_writes(table, host, &last.writes);
            writes.iter().map(|one| one.since).fold(asked, Ord::min)
        });
        Holder {
            host,
            cause: Cause::NoReport,
            since,
        }
    }

    fn note(&self, state: &ClusterState, now: Seconds, new: &[(HostId, (Stopwatch, OnlyCopies))]) {
        self.run.lock().extend(new.iter().cloned());
        let mut last = self.last.lock();
        last.retain(|host, _| state.topology.is_member(*host));
        for (host, (asked, report)) in new {
            if let Some(writes) = report {
                let report = LastReport {
                    asked: *asked,
                    second: now,
                    writes: writes.clone(),
                };
                last.insert(*host, report);
            }
        }
    }

    /// Asks those of the `hosts` that are up and have no recent report.
    pub(crate) async fn hold(
        &self,
        table: (&ClusterState, TableId),
        hosts: &[HostId],
        now: Seconds,
        is_up: impl Fn(HostId) -> bool,
        ask: impl AsyncFn(HostId) -> OnlyCopies,
    ) -> Hold {
        // A copy, since other sessions replace reports while this one waits.
        let mut reports = self.run.lock().clone();
        reports.retain(|_, (asked, _)| asked.elapsed() < AGE_MAX);
        let ages = hosts
            .iter()
            .filter_map(|host| Some(reports.get(host)?.0.elapsed().as_secs()));
        let age_s = ages.max().unwrap_or(0);
        let up = hosts.iter().copied().filter(|host| is_up(*host));
        let missing = Vec::from_iter(up.filter(|host| !reports.contains_key(host)));
        let calls = missing.into_iter().map(async |host| {
            let asked = Stopwatch::start();
            (host, (asked, ask(host).await))
        });
        let (state, responses) = (table.0, join_all(calls).await);
        self.note(state, now, &responses);
        reports.extend(responses);
        let holders = hosts.iter().flat_map(|host| match reports.get(host) {
            Some((_, Some(writes))) => Holder::of_writes(table, *host, writes),
            Some((_, None)) | None => vec![self.absent(table, *host, now)],
        });
        let awaits_down = state.feature_enabled(ClusterFeature::FINALIZED);
        let is_down = |host: HostId| state.topology.is_member(host) && !is_up(host);
        let counted = holders.filter(|holder| {
            awaits_down || !matches!(holder.cause, Cause::Hints(target) if is_down(target))
        });
        Hold {
            holder: counted.min_by_key(|holder| holder.since),
            age_s,
        }
    }
}
