//! How long ago a table was repaired, and who keeps it from being repaired again.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::{Table, TombstoneGcMode};
use cql_types::{HostId, Seconds};
use node_cluster::{ClusterFeature, ClusterState, PurgeHold, RepairTimes, empty_at};
use node_storage::Storage;

use crate::local_session::stored_ranges;
use crate::only_copies::{Cause, Holder};
use crate::tasks::Repairs;

/// The largest number of tables that are named for one cause.
const NAMED_MAX: usize = 5;

/// The seconds between two repairs of a tablet; `configured` is 0 to derive them.
pub(crate) fn interval_s(table: &Table, configured: u32) -> u32 {
    match configured {
        0 => (table.options.gc_grace_seconds / 2).clamp(3_600, 5 * 86_400),
        configured => configured,
    }
}

/// Whether a node has been marked out for so long that the mode `repair` does without its hints.
/// Those from before have expired. The moves of its replicas have fenced off any later ones until
/// it knows the repair times, which then rule them out.
pub(crate) fn is_long_out(state: &ClusterState, table: &Table, host: HostId, now: Seconds) -> bool {
    let since = state.topology.healing.out.get(&host);
    since.is_some_and(|since| since.after(table.options.gc_grace_seconds) <= now)
        && (PurgeHold::all(&state.system_cache).iter()).any(|hold| hold.host == host)
}

/// The seconds since the oldest of the full repairs on which this node's replicas of a table build. A replica that has
/// had none since it came here does not count, because its next repair is full.
#[must_use]
pub fn full_repair_age_s(
    table: &Table,
    state: &ClusterState,
    storage: &Storage,
    now: Seconds,
) -> Option<u64> {
    let (spaces, storage) = (state.space_assignments(table.id)?, storage.for_repair());
    let ranges = stored_ranges(spaces, (i64::MIN, i64::MAX));
    let times = ranges.filter_map(|range| storage.oldest_full_repair(range));
    Some(now.0.saturating_sub(times.min()?.0).max(0).unsigned_abs())
}

/// The repairs of a table that has several replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RepairStatus {
    /// Seconds since its least recently repaired tablet was repaired, or since the table was created or truncated.
    pub age_s: u64,
    /// Whether that is more than twice the interval.
    pub is_overdue: bool,
    /// The nodes that a repair needs and that are down or not upgraded, and the one at which this node's last attempt has failed.
    pub blocked_by: BTreeSet<HostId>,
}

impl RepairStatus {
    /// `None` if no tablet has a second replica, and for a CDC log, which is repaired with its base.
    #[must_use]
    pub fn of(
        table: &Table,
        state: &ClusterState,
        down: &BTreeSet<HostId>,
        repairs: &Repairs,
        configured_interval_s: u32,
        now: Seconds,
    ) -> Option<Self> {
        let map = state
            .tablets
            .get(table.id)
            .filter(|_| !table.is_cdc_log())?;
        let topology = &state.topology;
        let tablets = || {
            map.tablets()
                .iter()
                .filter(|tablet| tablet.replicas.len() > 1)
        };
        let age_s = oldest_age_s(table, state, RepairTimes::compared, now)?;
        let interval = u64::from(interval_s(table, configured_interval_s));
        let needs_all = table.options.tombstone_gc.mode == TombstoneGcMode::Repair;
        let is_needed = |host: HostId| {
            needs_all && topology.is_member(host) && !is_long_out(state, table, host, now)
                || tablets().any(|tablet| tablet.storage_on(host).is_some())
        };
        let blockers = topology.present().filter(|(host, node)| {
            !node.supports(ClusterFeature::Repair) || down.contains(host) && is_needed(*host)
        });
        let failed_at = repairs
            .failed_at
            .lock()
            .get(&table.id)
            .copied()
            .filter(|_| age_s > interval);
        Some(Self {
            age_s,
            is_overdue: age_s > 2 * interval,
            blocked_by: blockers.map(|(host, _)| host).chain(failed_at).collect(),
        })
    }
}

/// The greatest age of one of the repair times of a table's replicated tablets, but at most the age of its rows.
fn oldest_age_s(
    table: &Table,
    state: &ClusterState,
    time: impl Fn(RepairTimes) -> Option<Seconds>,
    now: Seconds,
) -> Option<u64> {
    let map = state.tablets.get(table.id)?;
    let replicated = map.tablets().iter().filter(|one| one.replicas.len() > 1);
    let oldest = replicated
        .map(|tablet| time(map.repair_times(tablet.last_token)))
        .min()?;
    let since = oldest.into_iter().fold(empty_at(state, table), Ord::max);
    Some(now.0.saturating_sub(since.0).max(0).unsigned_abs())
}

/// The node that has held back this node's last repair of a table by more than the time between repairs.
fn lasting_holder(
    table: &Table,
    state: &ClusterState,
    repairs: &Repairs,
    configured_interval_s: u32,
    now: Seconds,
) -> Option<Holder> {
    let holder = repairs.holders.lock().get(&table.id).copied();
    holder.filter(|holder| {
        table.options.tombstone_gc.mode == TombstoneGcMode::TimeoutAndRepair
            && !state.topology.is_excluded(holder.host)
            && holder.since.after(interval_s(table, configured_interval_s)) <= now
    })
}

/// For health: the tables whose repair time undelivered writes have held back for two intervals, in one sentence for each cause.
#[must_use]
pub fn purge_problems(
    state: &ClusterState,
    repairs: &Repairs,
    configured_interval_s: u32,
    now: Seconds,
) -> Vec<String> {
    let held = Vec::from_iter(repairs.holders.lock().keys().copied());
    let mut by_cause = BTreeMap::<String, Vec<String>>::new();
    for table in held
        .into_iter()
        .filter_map(|id| state.schema.table_by_id(id))
    {
        if let Some(holder) = lasting_holder(table, state, repairs, configured_interval_s, now)
            && oldest_age_s(table, state, |times| times.repaired, now)
                > Some(2 * u64::from(interval_s(table, configured_interval_s)))
        {
            let names = by_cause.entry(cause_and_remedy(state, holder)).or_default();
            names.push(format!("{}.{}", table.keyspace, table.name));
        }
    }
    Vec::from_iter(by_cause.into_iter().map(|(cause, mut names)| {
        let more = names.len().saturating_sub(NAMED_MAX);
        names.truncate(NAMED_MAX);
        names.extend((more > 0).then(|| format!("and {more} more")));
        format!(
            "The purging of tombstones in {} waits for {cause}; then run `messina nodetool repair`",
            names.join(", ")
        )
    }))
}

fn cause_and_remedy(state: &ClusterState, holder: Holder) -> String {
    const IF_LOST: &str = "or else replace it or run `messina nodetool removenode`";
    let name = |host: HostId| state.topology.format_addresses([host]).unwrap_or_default();
    let node = name(holder.host);
    match holder.cause {
        Cause::NoReport => format!(
            "node {node}, which did not respond to the last repair and may keep undelivered writes; start or reconnect it, {IF_LOST}"
        ),
        Cause::Hints(target) => format!(
            "the hints that node {node} keeps for node {}, which may be writes at ANY; correct the error that the former logs, or start or reconnect the latter, {IF_LOST}",
            name(target)
        ),
        Cause::Batchlog => format!(
            "a logged batch that node {node} cannot deliver, and its log says why; if the batch is too large, give all nodes their former commitlog_segment_size_in_mb; otherwise start the replica that fails, {IF_LOST}"
        ),
    }
}
