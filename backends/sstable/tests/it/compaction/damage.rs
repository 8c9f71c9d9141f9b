//! Damaged, unreadable and missing files.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use super::*;

/// An older run of puts, and a newer one of operands, whose file is returned.
fn with_two_runs() -> (Rig, PathBuf, Map) {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, 0..300));
    let older = rig.model.clone();
    rig.write(Write::Merge, &rows(1, 0, 0..300));
    let file = rig.database.data_files().pop().expect("a file");
    (rig, file, older)
}

fn damage_the_middle(path: &Path) {
    let mut bytes = std::fs::read(path).expect("a file");
    let middle = bytes.len() / 2;
    bytes
        .iter_mut()
        .skip(middle)
        .take(4)
        .for_each(|byte| *byte ^= 0xff);
    std::fs::write(path, bytes).expect("it is written");
}

fn lost_keys(rig: &Rig) -> Vec<Vec<u8>> {
    let mut lost = Vec::new();
    for (key, value) in &rig.model {
        match rig.engine.get(key) {
            Err(Error::Lost { .. }) => lost.push(key.clone()),
            read => assert_eq!(read.expect("a read").as_deref(), Some(value.as_slice())),
        }
    }
    lost
}

#[test]
fn a_loss_keeps_its_place_among_the_versions_until_it_is_restored() {
    let (mut rig, file, older) = with_two_runs();
    damage_the_middle(&file);
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    assert!(file.with_extension("damaged").exists());
    let lost = lost_keys(&rig);
    assert!((3..100).contains(&lost.len()), "{}", lost.len());
    let [put, deleted, merged] = lost.first_chunk().unwrap();
    rig.write(Write::Put, std::slice::from_ref(put));
    rig.write(Write::Delete, std::slice::from_ref(deleted));
    (0..5).for_each(|_| rig.write(Write::Merge, std::slice::from_ref(merged)));
    rig.settle();
    rig.engine.schedule_rewrite();
    rig.settle();
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    rig.reopen();
    assert_eq!(Some(&*lost_keys(&rig)), lost.get(2..));
    assert_eq!(rig.engine.get(deleted).unwrap(), None);
    let since = rig.model[merged].split_at(200).1;
    assert_eq!(
        rig.engine
            .snapshot()
            .get_since_loss(merged)
            .unwrap()
            .unwrap(),
        since
    );
    let left = [&older[merged], since].concat();
    assert_eq!(rig.engine.survivors().get(merged).unwrap().unwrap(), left);
    // The keys around the loss are one run all the same.
    assert_eq!(rig.engine.stats().entries, 303);

    let damage = rig.engine.damage();
    assert!(!damage.awaits_compaction);
    damage
        .lost
        .iter()
        .for_each(|lost| rig.engine.mark_restored(lost, lost).unwrap());
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    assert_eq!(rig.engine.get(merged).unwrap().unwrap(), left);
    assert_eq!(rig.engine.stats().entries, 299);
}

#[test]
fn a_later_loss_of_the_same_keys_outlives_the_restore_of_the_first() {
    let mut rig = Rig::new();
    let mut lose = || {
        rig.write(Write::Put, &rows(1, 0, 0..100));
        std::fs::write(rig.database.data_files().pop().unwrap(), b"").unwrap();
        assert!(rig.engine.get(&key(1, 0, 5)).is_err());
        rig.settle();
        rig.engine.damage().lost
    };
    let (known, both) = (lose(), lose());
    assert_eq!(both, [known.clone(), known.clone()].concat());
    for rows_left in [100, 0] {
        for lost in &known {
            rig.engine.mark_restored(lost, lost).unwrap();
        }
        let is_lost = |key: &&Vec<u8>| matches!(rig.engine.get(key), Err(Error::Lost { .. }));
        assert_eq!(rig.model.keys().filter(is_lost).count(), rows_left);
    }
}

#[test]
fn a_delete_stays_above_lost_keys_although_no_sstable_has_them() {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, 0..100));
    std::fs::write(rig.database.data_files().remove(0), b"").unwrap();
    assert!(rig.engine.get(&key(1, 0, 5)).is_err());
    assert!(rig.engine.damage().awaits_compaction);
    rig.settle();
    rig.write(Write::Delete, &rows(1, 0, [5]));
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    rig.hooks.0.expired_below.store(60, SeqCst);
    rig.settle();
    assert_eq!(rig.engine.get(&key(1, 0, 5)).unwrap(), None);
    assert_eq!(lost_keys(&rig).len(), 99);
    rig.engine.discard_range(&[1], Some(&[2])).unwrap();
    assert_eq!(rig.engine.damage(), backend::Damage::default());
}

#[test]
fn expired_sstables_stay_above_the_loss_of_a_running_salvage() {
    let mut rig = Rig::new();
    rig.time = 50;
    rig.write(Write::Put, &rows(1, 0, 0..100));
    std::fs::write(rig.database.data_files().remove(0), b"").unwrap();
    rig.time = 1;
    rig.write(Write::Merge, &rows(1, 0, [5]));
    rig.write(Write::Merge, &rows(1, 0, [6]));
    assert!(rig.engine.get(&key(1, 0, 50)).is_err());
    let (engine, files, knobs) = (&rig.engine, &rig.database.files, &rig.hooks.0);
    knobs.expired_below.store(30, SeqCst);
    files.take_calls();
    std::thread::scope(|scope| {
        let _held = files.hold_manifest_syncs();
        let step = || engine.compact(CompactionGoal::Due).unwrap();
        scope.spawn(step);
        files.wait_for(1, "sync manifest");
        // This step does not see the loss yet. At its second answer it has claimed the first SSTable.
        scope.spawn(step);
        while knobs.expired_answers.load(SeqCst) < 2 {
            std::thread::yield_now();
        }
    });
    assert!(!engine.damage().lost.is_empty());
    for row in [5, 6] {
        let kept = engine.snapshot().get_since_loss(&key(1, 0, row));
        assert!(kept.unwrap().is_some(), "row {row}");
    }
}

#[rstest::rstest]
fn an_outage_of_the_disk_costs_no_key(#[values(false, true)] lasts_into_the_salvage: bool) {
    let (mut rig, file, _) = with_two_runs();
    rig.reopen();
    rig.database.files.fail_reads_until_a_sync();
    // After `Corrupt` a flush would go on without the row.
    let read = rig.engine.get(&key(1, 0, 5));
    assert!(matches!(read, Err(Error::Io { .. })), "{read:?}");
    if lasts_into_the_salvage {
        let error = rig.engine.compact(CompactionGoal::Due).unwrap_err();
        assert!(error.to_string().contains("fail only at times"), "{error}");
    } else {
        rig.write(Write::Put, &rows(1, 0, [400]));
    }
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    assert_eq!(rig.engine.damage(), backend::Damage::default());
    assert!(!file.with_extension("damaged").exists());
    rig.check();
}

#[test]
fn a_bad_sector_is_reported_by_verify_and_costs_its_block() {
    let (rig, file, _) = with_two_runs();
    rig.set_strategy(1, CompactionStrategy::Disabled);
    let middle = file.metadata().unwrap().len() / 2;
    rig.database.files.fail_reads_of(&file, middle);
    let report = rig.engine.verify(&AtomicBool::new(false)).unwrap();
    assert!(report.complete && report.damage.len() == 1, "{report:?}");
    assert!(rig.engine.damage().awaits_compaction);
    rig.settle();
    assert!(!rig.engine.damage().awaits_compaction);
    assert_eq!(report.entries + lost_keys(&rig).len() as u64, 600);
}

#[test]
fn no_key_is_given_up_unless_the_damaged_file_is_kept() {
    let (rig, file, _) = with_two_runs();
    damage_the_middle(&file);
    let refuse_links = |call: &str, _: &str| (call == "link").then_some(ErrorKind::StorageFull);
    rig.database.files.fail(refuse_links);
    assert!(rig.engine.compact(CompactionGoal::Everything).is_err());
    assert!(file.exists());
    rig.database.files.heal();
    rig.engine.compact(CompactionGoal::Everything).unwrap();
    assert!(!file.exists() && file.with_extension("damaged").exists());
}

#[test]
fn the_operator_can_accept_losses_once() {
    let (mut rig, file, _) = with_two_runs();
    damage_the_middle(&file);
    rig.write(Write::Merge, &rows(1, 0, 0..300));
    rig.settle();
    assert!(!lost_keys(&rig).is_empty());
    let marker = rig.database.path().join("accept-losses");
    std::fs::write(&marker, b"").unwrap();
    for _ in 0..2 {
        rig.reopen();
        assert!(!marker.exists());
        assert_eq!(contents(&*rig.engine.snapshot()).unwrap().len(), 300);
    }
}

#[test]
fn a_file_that_cannot_be_opened_costs_no_key_and_stops_no_other_merge() {
    let mut rig = Rig::new();
    rig.write(Write::Put, &rows(1, 0, 0..5));
    rig.database.files.fail(|call, name| {
        (call == "open" && name == "00000001.sst").then_some(ErrorKind::NotFound)
    });
    let mut failures = 0;
    for _ in 0..30 {
        rig.write(Write::Put, &rows(1, 0, 0..4));
        failures += (0..3)
            .filter(|_| rig.engine.compact(CompactionGoal::Due).is_err())
            .count();
    }
    assert!(
        failures > 0 && rig.engine.stats().runs <= 5,
        "{failures}, {:?}",
        rig.groups()
    );
    rig.database.files.heal();
    rig.settle();
    rig.check();
}

#[test]
fn no_suggested_merge_crosses_a_loss() {
    let (rig, file, _) = with_two_runs();
    damage_the_middle(&file);
    rig.engine.verify(&AtomicBool::new(false)).unwrap();
    rig.settle();
    let lost = lost_keys(&rig);
    assert!(!lost.is_empty());
    rig.engine.suggest_compaction(&[1], &[2], u64::MAX);
    rig.settle();
    assert_eq!(lost_keys(&rig), lost);
}
