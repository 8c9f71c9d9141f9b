//! The rows of self-healing: who is marked out or in maintenance, and the purge holds.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, Seconds, TableId, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, Healing, PurgeHold, RetainedRange, Tablet};
use node_env::injected_bug;
use node_topology::{Expiries, HealingChange, may_mark_out};
use system_tables::system::messina_healing as healing;
use system_tables::types::TabletStage;
use system_tables::{Change, Group0, Timestamp};

/// Turns self-healing on for the nodes of a new cluster that do not set its option.
pub(super) fn enabling_rows(at: WriteTime) -> Change<Group0> {
    healing::set_is_enabled(&Healing::key(), true, at)
}

/// The rows of a change; none if it no longer applies.
pub(crate) fn healing_rows(
    state: &ClusterState,
    change: &HealingChange,
    at: WriteTime,
) -> Change<Group0> {
    let (topology, local, key) = (&state.topology, state.local.host_id, Healing::key());
    let row = |host: HostId| healing::Clustering { host_id: host.0 };
    match change {
        HealingChange::MarkOut(host) if may_mark_out(state, *host) => {
            healing::set_out_since(&key, &row(*host), Timestamp::from(at), at)
        }
        HealingChange::MarkIn if topology.is_out(local) => {
            healing::clear_out_since(&key, &row(local), at)
        }
        HealingChange::HoldLease(holds)
            if state.feature_enabled(ClusterFeature::DataFormat6)
                && topology.healing.lease_holders.contains(&local) != *holds =>
        {
            healing::set_holds_lease(&key, &row(local), *holds, at)
        }
        HealingChange::BeginMaintenance(host, seconds) if !topology.is_excluded(*host) => {
            let until = Timestamp(at.seconds().after(*seconds).0.saturating_mul(1_000));
            healing::set_maintenance_until(&key, &row(*host), until, at)
        }
        HealingChange::EndMaintenance(host) if topology.healing.maintenance.contains_key(host) => {
            healing::clear_maintenance_until(&key, &row(*host), at)
        }
        HealingChange::Expire => {
            let (due, mut rows) = (Expiries::at(state, at.seconds()), Change::new());
            for host in due.maintenance {
                rows.add(healing::clear_maintenance_until(&key, &row(host), at));
            }
            for host in due.excluded {
                rows.add(healing::delete_row(&key, &row(host), at));
            }
            for mut hold in due.released {
                hold.is_released = true;
                rows.add(hold.rows(at));
            }
            for hold in due.deleted {
                rows.add(hold.deletion(at));
            }
            rows
        }
        HealingChange::Delivered(table, ranges) => {
            // The command applies to this state or not at all, so no range comes in between.
            let mut retained = state
                .with_log(*table)
                .flat_map(|id| RetainedRange::of_table(&state.system_cache, id));
            let hold = PurgeHold::find(&state.system_cache, *table, local);
            let done = hold.filter(|_| retained.all(|range| ranges.contains(&range)));
            done.map(|hold| hold.deletion(at)).unwrap_or_default()
        }
        HealingChange::MarkOut(_)
        | HealingChange::MarkIn
        | HealingChange::HoldLease(_)
        | HealingChange::BeginMaintenance(..)
        | HealingChange::EndMaintenance(_) => Change::new(),
    }
}

/// The second before which each replica of a tablet has all its tombstones.
fn complete_before(state: &ClusterState, id: TableId, tablet: &Tablet) -> Seconds {
    let Some((table, map)) = state.schema.table_by_id(id).zip(state.tablets.get(id)) else {
        return Seconds::MIN;
    };
    // A node that was lost earlier may yet deliver tombstones that no repair has seen. If its hold
    // is released, a table that purges by age alone would not keep those anyway.
    let awaits_repair = table.options.tombstone_gc.awaits_repair();
    let earlier = PurgeHold::of_table(&state.system_cache, id).into_iter();
    let earlier = earlier.filter(|hold| awaits_repair || !hold.is_released);
    let repaired = map.repair_times(tablet.last_token).repaired_before(table);
    if injected_bug!(state.local.bugs, HoldOnlySinceRepair) {
        return repaired;
    }
    earlier.map(|hold| hold.since).fold(repaired, Ord::min)
}

/// The purge holds that the steps of one command begin or extend.
#[derive(Debug, Default)]
pub(super) struct NewHolds(BTreeMap<(TableId, HostId), PurgeHold>);

impl NewHolds {
    /// Notes that the transition of a tablet enters the stage `to`, or ends.
    ///
    /// A node needs a hold if it may lose the replica with writes that no other has, or may not
    /// learn in which stage it has lost it. A Raft group has no such writes.
    pub(super) fn add(
        &mut self,
        state: &ClusterState,
        (table, tablet): (TableId, &Tablet),
        to: Option<TabletStage>,
        at: WriteTime,
    ) {
        let (topology, begins_cleanup) = (&state.topology, to == Some(TabletStage::Cleanup));
        let Some(transition) = tablet.transition.as_deref().filter(|transition| {
            tablet.raft_group.is_none()
                && !transition.is_rolling_back()
                && matches!(
                    to,
                    Some(TabletStage::Cleanup | TabletStage::EndMigration) | None
                )
        }) else {
            return;
        };
        let leaving = tablet.leaving_replica().filter(|one| {
            topology.is_out(one.host)
                || begins_cleanup && transition.is_healing() && !topology.is_excluded(one.host)
        });
        let arriving = tablet.pending_replica();
        let arriving = arriving.filter(|one| begins_cleanup && topology.is_out(one.host));
        for replica in leaving.into_iter().chain(arriving) {
            let since = complete_before(state, table, tablet);
            let hold = self.0.entry((table, replica.host)).or_insert_with(|| {
                PurgeHold::find(&state.system_cache, table, replica.host).unwrap_or(PurgeHold {
                    table,
                    host: replica.host,
                    held_at: at,
                    since,
                    is_released: false,
                    arrivals: BTreeSet::new(),
                })
            });
            hold.since = hold.since.min(since);
            if Some(replica) == arriving {
                hold.arrivals.insert(transition.id);
            }
        }
    }

    /// The rows of those that have changed.
    pub(super) fn rows(&self, state: &ClusterState, at: WriteTime) -> Change<Group0> {
        let mut rows = Change::new();
        for hold in self.0.values() {
            if PurgeHold::find(&state.system_cache, hold.table, hold.host).as_ref() != Some(hold) {
                rows.add(hold.rows(at));
            }
        }
        rows
    }
}
