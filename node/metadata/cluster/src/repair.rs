//! Which writes the repairs of a table have covered.

use cql_schema::{Table, TombstoneGcMode};
use cql_types::{Seconds, TableId, Token, WriteTime};
use node_env::injected_bug;

use crate::state::ClusterState;
use crate::tablet::{RepairTimes, TabletMap};
use crate::token_ranges::TokenRanges;

/// The result of a repair in which all replicas took part.
#[derive(Debug, Clone)]
pub struct RepairRecord {
    /// Its table.
    pub table: TableId,
    /// The last truncation of that, which tells it from a later table with the same id.
    pub truncation: WriteTime,
    /// The tablets that lie wholly in these ranges get the times.
    pub ranges: TokenRanges,
    /// Whether all hints and logged batches were delivered first.
    pub has_flushed_hints: bool,
    /// From this second on, some node may have a write that no replica has.
    pub held: Option<Seconds>,
    /// What it has established among the replicas.
    pub times: RepairTimes,
}

impl RepairRecord {
    /// The repair time of a tablet that had the time `old`.
    ///
    /// A time from clocks that were ahead is corrected; an earlier one is always true. But tombstones before the old time
    /// may be purged, so an undelivered write does not take it back.
    #[must_use]
    pub fn repair_time(&self, old: Option<Seconds>) -> Option<Seconds> {
        self.held.map_or(self.times.repaired, |held| {
            let held = Some(held).filter(|held| *held > Seconds(0));
            old.max(held).min(self.times.repaired)
        })
    }
}

impl RepairTimes {
    /// All replicas have the writes that began before this second.
    #[must_use]
    pub fn repaired_before(self, table: &Table) -> Seconds {
        self.repaired.map_or(Seconds::MIN, |time| {
            time.before(table.options.tombstone_gc.propagation_delay_s)
        })
    }
}

impl ClusterState {
    /// Whether a write that began then must not be replayed: in the `tombstone_gc` mode `repair`, a later tombstone may be gone
    /// before `gc_grace_seconds` are over.
    #[must_use]
    pub fn predates_repair(&self, table: &Table, token: Token, began: Seconds) -> bool {
        table.options.tombstone_gc.mode == TombstoneGcMode::Repair
            && !injected_bug!(self.local.bugs, ReplayAfterRepair)
            && self
                .tablets
                .get(table.id)
                .is_some_and(|map| began < map.repair_times(token).repaired_before(table))
    }

    /// Whether a tombstone that came after a write may be purged, so that replaying the write could bring deleted data back.
    /// `is_past_grace` says whether the write could arrive after `gc_grace_seconds`.
    ///
    /// Beyond the grace, `false` holds only in a state that has all recorded repairs.
    #[must_use]
    pub fn may_have_purged(
        &self,
        table: &Table,
        token: Token,
        began: Seconds,
        is_past_grace: bool,
    ) -> bool {
        let gc = table.options.tombstone_gc;
        // One replica is never repaired, and purges by age alone.
        let awaits_repair = |map: &TabletMap| {
            gc.awaits_repair()
                && map
                    .tablet(token)
                    .is_some_and(|tablet| !tablet.replica_sets().is_single)
                && began >= map.repair_times(token).repaired_before(table)
        };
        self.predates_repair(table, token, began)
            || is_past_grace
                && gc.mode != TombstoneGcMode::Disabled
                && !self.tablets.get(table.id).is_some_and(awaits_repair)
    }
}
