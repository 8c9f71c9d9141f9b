//! What this node tells its peers, and its own health check, of its replicas: which it cannot serve in
//! full, and how many it has yet to clean up.

use node_group0::Reports;
use node_liveness::{Impairment, Liveness, StoppedGroups};
use node_storage::{DiskState, Storage};
use node_strong::StrongHandle;

/// What this node cannot do for its replicas, if anything.
pub fn impairment(
    storage: &Storage,
    strong: &StrongHandle,
    liveness: &Liveness,
    has_stalled_shard: bool,
) -> Option<Impairment> {
    let impairment = Impairment {
        rejects_writes: has_stalled_shard
            || storage.disk().state() >= DiskState::Full
            || !matches!(storage.engine().health(), backend::Health::Ok),
        stopped_groups: StoppedGroups::new(strong.stopped_groups()),
        damaged_tablets: liveness.damaged_tablets.load().as_ref().clone(),
    };
    (impairment != Impairment::default()).then_some(impairment)
}

/// How many dead token ranges still take disk space: first group 0 hands them to the engine, then that compacts them away.
pub fn ranges_to_clean(reports: &Reports, storage: &Storage) -> u64 {
    // In this order, a range that is being handed over counts twice and never not at all.
    let to_discard = *reports.ranges_to_discard.load() as u64;
    to_discard + storage.engine().cached_stats().pending_discards
}
