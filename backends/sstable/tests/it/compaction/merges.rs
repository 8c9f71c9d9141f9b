//! Which runs are merged, in which steps, and what the hooks' decisions do.

use backend::Compression;

use super::*;

/// One tablet of ten files, with as much again in a newer run.
fn with_a_large_merge_due() -> Rig {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, 0..3000));
    rig.engine
        .compact(CompactionGoal::Everything)
        .expect("a compaction");
    rig.write(Write::Put, &rows(1, 0, 0..3000));
    rig
}

/// A large last run, and above it four small runs that are due.
fn with_a_small_merge_due(how: Write) -> Rig {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, 0..1000));
    (0..4).for_each(|_| rig.write(how, &rows(1, 0, 5..10)));
    rig
}

#[test]
fn a_large_merge_goes_in_bounded_steps_that_survive_a_restart() {
    let mut rig = with_a_large_merge_due();
    for _ in 0..4 {
        let Progress::Worked { written_bytes, .. } = rig.step() else {
            panic!("a merge is due");
        };
        assert!(
            (1..GROUP_BYTES * 3 / 2).contains(&written_bytes),
            "{written_bytes}"
        );
        rig.check();
    }
    rig.reopen();
    rig.check();
    rig.settle();
    rig.check();
    assert_eq!(rig.groups(), [(vec![], 1)]);
    assert_eq!(rig.engine.compaction_backlog_bytes(), 0);
}

#[test]
fn threads_share_one_merge_and_newer_runs_are_merged_beside_it() {
    let mut rig = with_a_large_merge_due();
    let finish = rig.pause_a_step();
    assert!(rig.settle() > 8 * GROUP_BYTES);
    (0..4).for_each(|_| rig.write(Write::Merge, &rows(1, 0, 0..5)));
    assert!(rig.settle() > 0);
    assert_eq!(rig.groups(), [(vec![], 3)]);
    finish().unwrap();
    rig.settle();
    assert_eq!(rig.groups(), [(vec![], 2)]);
    rig.check();
}

#[test]
fn the_group_with_the_most_runs_goes_first() {
    let mut rig = Rig::new();
    rig.write(
        Write::Put,
        &[1, 2, 3].map(|table| rows(table, 0, 0..1000)).concat(),
    );
    rig.settle();
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    for (table, runs) in [(1, 5), (2, 7), (3, 6)] {
        (0..runs).for_each(|_| rig.write(Write::Put, &rows(table, 0, 0..5)));
    }
    for expected in [[6, 2, 7], [6, 2, 2], [2, 2, 2]] {
        rig.step();
        assert_eq!(Vec::from_iter(rig.groups().iter().map(|it| it.1)), expected);
    }
}

#[test]
fn sstables_that_overlap_nothing_are_moved() {
    let mut rig = Rig::new();
    for batch in 0..8 {
        rig.write(Write::Put, &rows(1, 0, batch * 100..batch * 100 + 100));
    }
    assert_eq!(rig.settle(), 0);
    assert_eq!(rig.groups(), [(vec![], 1)]);
    rig.check();
}

#[test]
fn deletes_stay_while_an_older_run_has_their_keys() {
    let mut rig = with_a_small_merge_due(Write::Delete);
    rig.settle();
    assert_eq!(rig.groups(), [(vec![], 2)]);
    rig.check();
    *rig.hooks.0.minds_deletes.lock() = true;
    rig.settle();
    assert_eq!(rig.engine.stats().entries, 995);
    rig.write(Write::Put, &rows(1, 0, [2000]));
    rig.check();
}

#[test]
fn a_removed_put_still_hides_older_versions() {
    let mut rig = with_a_small_merge_due(Write::Put);
    rig.write(Write::Merge, &rows(1, 0, 5..10));
    rig.on_visit(|_, _, others| {
        assert!(!has_other(others, Age::Older));
        Gc::Remove
    });
    rig.settle();
    rig.model.retain(|key, _| !rows(1, 0, 5..10).contains(key));
    rig.check();
}

#[test]
fn removed_operands_leave_the_older_versions() {
    let mut rig = with_a_small_merge_due(Write::Merge);
    rig.on_visit(|_, _, others| {
        assert!(has_other(others, Age::Older) && !has_other(others, Age::Newer));
        Gc::Remove
    });
    rig.settle();
    rig.model.values_mut().for_each(|value| value.truncate(100));
    rig.check();
}

#[test]
fn the_hooks_see_an_ingest_that_finishes_during_their_step() {
    let mut rig = with_a_small_merge_due(Write::Merge);
    let (engine, seen) = (
        Arc::downgrade(&rig.engine),
        Arc::new(Mutex::new(Vec::new())),
    );
    let record = Arc::clone(&seen);
    rig.on_visit(move |visited, _, others| {
        record.lock().push(has_other(others, Age::Newer));
        if visited == key(1, 0, 5) {
            let engine = engine.upgrade().unwrap();
            let ingest = move || {
                let mut ingest = engine.ingest()?;
                ingest.merge(&key(1, 0, 7), b"")?;
                ingest.finish()
            };
            std::thread::spawn(ingest).join().unwrap().unwrap();
        }
        Gc::Keep
    });
    rig.step();
    assert_eq!(*seen.lock(), [false, false, true, false, false]);
    rig.reopen();
    rig.check();
}

#[test]
fn a_scheduled_rewrite_merges_all_runs_and_applies_new_options() {
    let rig = Rig::new();
    let mut uncompressed = RangeOptions::default();
    uncompressed.compression = Compression::None;
    rig.hooks.0.options.lock().insert(1, uncompressed);
    for (first, count) in [(0, 1500), (0, 10)] {
        let mut ingest = rig.engine.ingest().unwrap();
        for key in [0, 1].map(|tablet| rows(1, tablet, first..count)).concat() {
            ingest.put(&key, &[1; 100]).unwrap();
        }
        ingest.finish().unwrap();
        rig.settle();
    }
    assert_eq!(rig.groups(), [(vec![], 2), (vec![1, 1], 2)]);
    let before = rig.engine.stats().disk_bytes;
    rig.hooks.0.options.lock().clear();
    assert_eq!(rig.engine.rewrite_backlog_bytes(), Some(0));
    rig.engine.schedule_rewrite();
    let finish = rig.pause_a_step();
    assert!(rig.settle() > 0);
    assert!(rig.engine.rewrite_backlog_bytes() > Some(0));
    finish().unwrap();
    rig.settle();
    assert_eq!(rig.engine.rewrite_backlog_bytes(), Some(0));
    let stats = rig.engine.stats();
    assert_eq!((stats.runs, stats.entries), (1, 3000));
    assert!(
        stats.disk_bytes < before / 4,
        "{} of {before}",
        stats.disk_bytes
    );
}

#[test]
fn minimizing_space_merges_into_the_last_run_early() {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, 0..1000));
    rig.write(Write::Put, &rows(1, 0, 0..200));
    assert_eq!(rig.settle(), 0);
    assert!(rig.engine.minimize_space_amplification(true));
    rig.settle();
    assert_eq!(rig.engine.stats().entries, 1000);
}

#[test]
fn disabled_compaction_only_keeps_writes_from_being_delayed() {
    let mut rig = Rig::new();
    rig.set_strategy(1, CompactionStrategy::Disabled);
    let runs = (0..60).map(|_| {
        rig.write(Write::Put, &rows(1, 0, [0]));
        rig.settle();
        rig.engine.stats().runs
    });
    assert_eq!(runs.max(), Some(47));
    assert_eq!(rig.engine.compaction_backlog_bytes(), 0);
    rig.set_strategy(1, CompactionStrategy::Tiered { fanout: 2 });
    rig.settle();
    assert_eq!(rig.engine.stats().runs, 1);
}

#[test]
fn a_table_with_zstandard_begins_an_sstable_unless_the_open_one_is_short() {
    for (rows_before, expected) in [(12_000, 2), (1_000, 1)] {
        let mut rig = Rig::new();
        rig.database = Database::with_sizes(Sizes::default());
        rig.reopen();
        let mut zstd = RangeOptions::default();
        zstd.compression = Compression::Zstd { level: 3 };
        rig.hooks.0.options.lock().insert(2, zstd);
        let keys = [rows(1, 0, 0..rows_before), rows(2, 0, 0..100)].concat();
        rig.write(Write::Put, &keys);
        rig.write(Write::Put, &keys);
        rig.engine.compact(CompactionGoal::Everything).unwrap();
        let mut sstables = 0;
        let snapshot = rig.engine.snapshot();
        assert!(snapshot.visit_sstables(&[0], &[3], &mut |_, _| sstables += 1));
        assert_eq!((sstables, rig.engine.stats().files), (expected, expected));
        rig.check();
    }
}
