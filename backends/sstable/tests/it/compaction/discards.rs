//! Discarded ranges.

use std::io::ErrorKind;

use super::*;

/// The large table 5 between two small ones, all in several runs.
fn with_a_large_table() -> Rig {
    let mut rig = Rig::new();
    for _ in 0..6 {
        let large = [0, 1].map(|tablet| rows(5, tablet, 0..400)).concat();
        rig.write(
            Write::Put,
            &[rows(0, 0, 0..2), large, rows(9, 0, 0..2)].concat(),
        );
        rig.settle();
    }
    rig.engine
        .compact(CompactionGoal::Everything)
        .expect("a compaction");
    rig
}

fn drop_table(rig: &mut Rig, table: u8) -> u64 {
    rig.model.retain(|key, _| key.first() != Some(&table));
    rig.engine
        .discard_range(&[table], Some(&[table + 1]))
        .expect("a discard")
        .bytes
}

#[test]
fn a_large_table_goes_at_once_on_a_full_disk_and_nothing_is_rewritten() {
    let mut rig = with_a_large_table();
    rig.database
        .files
        .fail(|call, _| matches!(call, "create" | "allocate").then_some(ErrorKind::StorageFull));
    assert!(drop_table(&mut rig, 5) > 80_000);
    assert!(rig.bytes_in_files() < 2000);
    assert_eq!(rig.engine.stats().pending_discards, 0);
    assert_eq!(rig.settle(), 0);
    assert_eq!(rig.groups(), [(vec![], 1)]);
    rig.check();
}

#[test]
fn a_neighbour_that_once_shared_a_file_is_not_rewritten_after_the_drop() {
    let mut rig = Rig::new();
    rig.write(
        Write::Put,
        &[rows(4, 0, 0..100), rows(5, 0, 0..100)].concat(),
    );
    for _ in 0..6 {
        rig.write(Write::Put, &rows(5, 0, 0..2000));
        rig.settle();
    }
    drop_table(&mut rig, 5);
    assert!(rig.bytes_in_files() < 12_000, "{}", rig.bytes_in_files());
    assert_eq!(rig.settle(), 0);
    rig.check();
}

#[test]
fn a_discard_cancels_the_step_in_its_range() {
    let mut rig = with_a_large_table();
    (0..2).for_each(|_| rig.write(Write::Put, &rows(5, 0, 0..400)));
    let finish = rig.pause_a_step();
    drop_table(&mut rig, 5);
    finish().unwrap();
    assert!(rig.bytes_in_files() < 2000);
    rig.check();
}

#[test]
fn a_step_in_another_range_does_not_keep_the_files() {
    let mut rig = with_a_large_table();
    (0..4).for_each(|_| rig.write(Write::Merge, &rows(9, 0, 0..2)));
    let finish = rig.pause_a_step();
    drop_table(&mut rig, 5);
    assert!(rig.bytes_in_files() < 5000);
    finish().unwrap();
    rig.check();
}

#[test]
fn a_shared_sstable_is_rewritten_also_after_a_restart() {
    let mut rig = Rig::new();
    rig.write(
        Write::Put,
        &[1, 2, 3, 4, 5].map(|table| rows(table, 0, 0..40)).concat(),
    );
    let before = rig.bytes_in_files();
    drop_table(&mut rig, 1);
    rig.reopen();
    drop_table(&mut rig, 1);
    assert_eq!(rig.engine.stats().pending_discards, 1);
    assert!(rig.settle() > 0);
    drop_table(&mut rig, 3);
    rig.settle();
    assert_eq!(rig.engine.stats().pending_discards, 0);
    assert!(rig.bytes_in_files() < before * 2 / 3);
    rig.check();
}

#[test]
fn repeated_discards_write_nothing() {
    let mut rig = Rig::new();
    rig.write(
        Write::Put,
        &[1, 2, 100].map(|table| rows(table, 0, 0..40)).concat(),
    );
    drop_table(&mut rig, 2);
    rig.settle();
    rig.reopen();
    rig.database.files.take_calls();
    (2..200)
        .filter(|table| *table != 100)
        .for_each(|table| _ = drop_table(&mut rig, table));
    assert_eq!(rig.step(), Progress::Idle);
    assert_eq!(rig.engine.stats().pending_discards, 0);
    let calls = rig.database.files.take_calls();
    assert!(
        calls.iter().all(|call| call.starts_with("open")),
        "{calls:?}"
    );
}
