//! Splits and joins of compaction groups.

use super::*;

fn starts(rig: &Rig) -> Vec<Vec<u8>> {
    rig.groups().into_iter().map(|(start, _)| start).collect()
}

#[test]
fn a_large_table_is_split_at_its_bounds_and_tablets_without_a_rewrite() {
    let mut rig = Rig::new();
    let large = [0, 1, 2].map(|tablet| rows(5, tablet, 0..200)).concat();
    rig.write(
        Write::Put,
        &[rows(0, 0, 0..2), large, rows(9, 0, 0..2)].concat(),
    );
    assert_eq!(rig.settle(), 0);
    assert_eq!(
        starts(&rig),
        [vec![], vec![5], vec![5, 1], vec![5, 2], vec![6]]
    );
    rig.check();
}

#[test]
fn a_small_table_leaves_the_last_group_of_a_large_one() {
    let mut rig = Rig::new();
    rig.write(Write::Put, &[rows(5, 0, 0..400), rows(5, 1, 0..5)].concat());
    rig.settle();
    rig.write(Write::Put, &rows(9, 0, 0..2));
    rig.settle();
    assert_eq!(starts(&rig), [vec![], vec![5, 1], vec![6]]);
}

#[test]
fn tables_are_apart_only_while_their_strategies_differ() {
    let mut rig = Rig::new();
    let leveled = CompactionStrategy::Tiered { fanout: 2 };
    // The empty table 2 is no reason for a split.
    [2, 4]
        .into_iter()
        .for_each(|table| rig.set_strategy(table, leveled));
    rig.write(
        Write::Merge,
        &[1, 3, 4, 7].map(|table| rows(table, 0, 0..2)).concat(),
    );
    rig.settle();
    assert_eq!(starts(&rig), [vec![], vec![4], vec![5]]);
    rig.write(Write::Merge, &rows(1, 0, 0..2));
    rig.write(Write::Merge, &rows(7, 0, 0..2));
    rig.hooks.0.options.lock().clear();
    rig.settle();
    assert_eq!(rig.groups(), [(vec![], 2)]);
    rig.reopen();
    rig.check();
}

#[test]
fn a_file_that_is_mostly_dead_goes() {
    let mut rig = Rig::new();
    let both = [rows(0, 0, 0..2), rows(5, 0, 0..1000)].concat();
    rig.write(Write::Put, &both);
    rig.settle();
    let first = rig.database.data_files().remove(0);
    rig.write(Write::Put, &rows(5, 0, 0..1000));
    rig.settle();
    assert!(!first.exists());
    rig.check();
}
