//! What opening, ingests and reads ask of the disk.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use backend::{CompactionGoal, Direction, Engine, ReadOptions};
use backend_sstable::Sizes;

use crate::support::{Database, append, compact_until_idle, key, list, merge};

fn count(calls: &[String], prefix: &str) -> usize {
    calls.iter().filter(|call| call.starts_with(prefix)).count()
}

fn blocks_read(engine: &dyn Engine) -> u64 {
    let lookups = engine.take_cache_lookups().expect("they are counted");
    lookups.iter().map(|(_, it)| it.hits + it.misses).sum()
}

#[test]
fn an_empty_engine_has_only_its_lock() {
    let database = Database::new();
    let engine = database.open();
    merge(&*engine, [], b"").unwrap();
    engine.discard_range(b"a", Some(b"b")).unwrap();
    compact_until_idle(&*engine);
    engine.close().unwrap();
    assert_eq!(database.files.take_calls(), [""; 0]);
    assert_eq!(list(&database.path()), [database.path().join("lock")]);
}

#[test]
fn startup_opens_only_the_manifest() {
    let database = Database::new();
    let engine = database.open();
    (0..20).for_each(|number| merge(&*engine, [number], b"a").unwrap());
    drop(engine);
    database.files.take_calls();
    assert_eq!(database.open().stats().files, 20);
    assert_eq!(database.files.take_calls(), ["open manifest"]);
}

#[test]
fn an_ingest_into_many_groups_is_one_file_and_four_syncs() {
    let mut sizes = Sizes::default();
    sizes.group_bytes = 2_000;
    let database = Database::with_sizes(sizes);
    let engine = database.open();
    let mut ingest = engine.ingest().unwrap();
    for number in 0..4_000_u32 {
        let value = number.pow(2).wrapping_mul(0x9e37_79b9).to_be_bytes();
        ingest.put(&key(number), &value).unwrap();
    }
    ingest.finish().unwrap();
    compact_until_idle(&*engine);
    assert!(engine.backlog_above(0).unwrap().len() > 4);
    database.files.take_calls();
    merge(&*engine, (0..4_000).step_by(100), b"a").unwrap();
    let calls = database.files.take_calls();
    assert_eq!(
        (count(&calls, "create"), count(&calls, "sync")),
        (1, 4),
        "{calls:?}"
    );
}

#[test]
fn an_ingest_leaves_the_removal_of_many_files_to_compaction() {
    let database = Database::new();
    let engine = database.open();
    (0..20).for_each(|number| merge(&*engine, [number], b"a").unwrap());
    let snapshot = engine.snapshot();
    engine.discard_range(b"", None).unwrap();
    drop(snapshot);
    merge(&*engine, [0], b"a").unwrap();
    assert!(database.data_files().len() > 15);
    compact_until_idle(&*engine);
    assert_eq!(database.data_files().len(), 1);
}

#[test]
fn a_huge_ingest_is_one_run_of_several_files() {
    let mut sizes = Sizes::default();
    sizes.file_bytes = 2_000;
    let database = Database::with_sizes(sizes);
    let engine = database.open();
    merge(&*engine, 0..50_000, b"a").unwrap();
    let stats = engine.stats();
    assert!(
        stats.files > 2 && stats.runs == 1 && stats.entries == 50_000,
        "{stats:?}"
    );
}

#[test]
fn a_point_read_stops_at_a_value_that_supersedes() {
    let database = Database::new();
    let engine = database.open();
    for operand in ["a", "b", "=c", "d"] {
        merge(&*engine, [1], operand.as_bytes()).unwrap();
    }
    blocks_read(&*engine);
    assert_eq!(engine.get(&key(1)).unwrap().unwrap(), "=cd");
    assert_eq!(blocks_read(&*engine), 2);
}

#[test]
fn a_scan_reads_only_the_sstables_that_it_needs() {
    let database = Database::new();
    let engine = database.open();
    let partition = |number: u32| number << 16;
    // The bounds of each SSTable include partition 5, and only one has it.
    for middle in [3, 4, 5, 6] {
        merge(&*engine, [1, middle, 9].map(partition), b"a").unwrap();
    }
    merge(&*engine, [partition(20)], b"b").unwrap();
    blocks_read(&*engine);
    let first = |start: &[u8], end: &[u8], direction| {
        let scan = engine
            .snapshot()
            .scan(Included(start), Excluded(end), direction);
        let (key, _) = scan.unwrap().next().unwrap().unwrap();
        (key.to_vec(), blocks_read(&*engine))
    };
    assert_eq!(
        first(&key(partition(5)), &[0, 6], Direction::Forward),
        (key(partition(5)), 1)
    );
    assert_eq!(
        first(&[0], &[1], Direction::Reverse),
        (key(partition(20)), 1)
    );
}

#[test]
fn a_snapshot_that_bypasses_the_cache_decodes_a_block_once() {
    let database = Database::new();
    let engine = database.open();
    merge(&*engine, 0..10, b"a").unwrap();
    let misses = |nonblocking| {
        let snapshot = engine.snapshot_with(ReadOptions {
            nonblocking,
            bypass_cache: true,
        });
        for number in [1, 2] {
            let scan = snapshot.scan(Included(&key(number)), Unbounded, Direction::Forward);
            assert_eq!(scan.unwrap().next().unwrap().unwrap().0, key(number));
        }
        if nonblocking {
            assert_eq!(snapshot.get(&key(3)).unwrap().unwrap(), "a");
        }
        let lookups = engine.take_cache_lookups().unwrap();
        lookups.iter().map(|(_, it)| it.misses).sum::<u64>()
    };
    assert_eq!([false, true].map(misses), [1, 1]);
}

#[test]
fn a_snapshot_that_bypasses_the_cache_keeps_blocks_from_its_second_lookup_on() {
    let database = Database::new();
    let engine = database.open();
    merge(&*engine, 0..10, b"a").unwrap();
    let snapshot = |nonblocking| {
        engine.snapshot_with(ReadOptions {
            nonblocking,
            bypass_cache: true,
        })
    };
    // A nonblocking read opens no file.
    assert_eq!(snapshot(false).get(&key(0)).unwrap().unwrap(), "a");
    blocks_read(&*engine);
    let misses = |lookups: u32| {
        let snapshot = snapshot(true);
        // Key 0 has the form of a partition header, whose block is always kept.
        for number in 1..=lookups {
            assert_eq!(snapshot.get(&key(number)).unwrap().unwrap(), "a");
        }
        let lookups = engine.take_cache_lookups().unwrap();
        lookups.iter().map(|(_, it)| it.misses).sum::<u64>()
    };
    assert_eq!([1, 5, 1].map(misses), [1, 2, 1]);
    assert_eq!(engine.get(&key(0)).unwrap().unwrap(), "a");
    blocks_read(&*engine);
    assert_eq!([1, 5].map(misses), [0, 0]);
}

#[test]
fn a_replaced_file_is_removed_by_the_next_writer_after_its_last_reader() {
    let database = Database::new();
    let engine = database.open();
    merge(&*engine, 0..10, b"a").unwrap();
    merge(&*engine, 0..10, b"b").unwrap();
    let snapshot = engine.snapshot();
    engine.compact(CompactionGoal::Everything).unwrap();
    assert_eq!(snapshot.get(&key(1)).unwrap().unwrap(), "ab");
    drop(snapshot);
    assert_eq!(database.data_files().len(), 3);
    compact_until_idle(&*engine);
    assert_eq!(database.data_files().len(), 1);
}

#[test]
fn an_ingest_compacts_only_at_the_limit_of_runs() {
    let database = Database::new();
    let engine = database.open();
    let limit = engine.stats().runs_limit.unwrap();
    (0..limit).for_each(|_| merge(&*engine, [1], b"a").unwrap());
    assert_eq!(
        (engine.stats().runs, engine.stats().compactions),
        (limit, 0)
    );
    merge(&*engine, [1], b"a").unwrap();
    assert!(engine.stats().runs < limit);
}

#[test]
fn long_values_that_a_merge_has_released_are_read_again() {
    let database = Database::new();
    let engine = database.open();
    let mut expected = BTreeMap::new();
    for (run, numbers) in [(1, [0, 2, 4]), (2, [1, 2, 5]), (3, [2, 3, 4])] {
        let mut ingest = engine.ingest().unwrap();
        for number in numbers {
            let value = vec![run; 600_000];
            ingest.put(&key(number), &value).unwrap();
            expected.insert(key(number), value);
        }
        ingest.finish().unwrap();
    }
    merge(&*engine, [4], b"a").unwrap();
    expected.insert(key(4), append(&expected[&key(4)], b"a"));
    for _ in 0..2 {
        for direction in [Direction::Forward, Direction::Reverse] {
            let snapshot = engine.snapshot();
            let mut scan = snapshot.scan(Unbounded, Unbounded, direction).unwrap();
            let entries = std::iter::from_fn(|| scan.next().unwrap());
            let found =
                BTreeMap::from_iter(entries.map(|(key, value)| (key.to_vec(), value.to_vec())));
            assert!(found == expected);
        }
        engine.compact(CompactionGoal::Everything).unwrap();
    }
}
