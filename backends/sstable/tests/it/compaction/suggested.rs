//! Merges of the key ranges in which scans pass many deletes.

use std::ops::Bound::Unbounded;

use backend::{Direction, ReadOptions};

use super::*;

const DELETES: u16 = 9_000;

/// A last run, and one with deletes at its start that no merge is due for.
fn with_deletes() -> Rig {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, [5, 6]));
    rig.write(Write::Put, &rows(1, 0, DELETES..DELETES + 4_000));
    rig.engine
        .compact(CompactionGoal::Everything)
        .expect("it is compacted");
    rig.write(Write::Delete, &rows(1, 0, 0..DELETES));
    rig
}

#[test]
fn a_scan_has_only_the_deletes_that_it_has_passed_merged() {
    let rig = with_deletes();
    rig.settle();
    assert!(rig.engine.stats().entries > DELETES.into());
    rig.check();
    assert!(rig.settle() < GROUP_BYTES);
    assert!(rig.engine.stats().entries < 4_100);
    rig.check();
    assert_eq!(rig.step(), Progress::Idle);
}

#[test]
fn a_nonblocking_scan_leaves_very_many_deletes_to_another_thread() {
    let mut rig = with_deletes();
    rig.check();
    // No scan of the new version has passed the deletes yet.
    rig.write(Write::Put, &rows(1, 0, [DELETES + 4_000]));
    let options = ReadOptions {
        nonblocking: true,
        bypass_cache: false,
    };
    let snapshot = rig.engine.snapshot_with(options);
    let mut scan = snapshot
        .scan(Unbounded, Unbounded, Direction::Forward)
        .unwrap();
    assert!(scan.next().unwrap_err().is_would_block());
}

#[test]
fn a_group_without_compaction_ignores_suggestions() {
    let rig = with_deletes();
    rig.set_strategy(1, CompactionStrategy::Disabled);
    rig.check();
    rig.settle();
    assert!(rig.engine.stats().entries > DELETES.into());
}
