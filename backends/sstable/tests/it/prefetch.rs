//! What a snapshot reads for the keys that it was told to prefetch.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use backend::{Engine, ReadOptions, Snapshot};
use backend_sstable::Sizes;

use crate::support::{Database, Random, compact_until_idle, key, merge};

fn bypassing(engine: &dyn Engine) -> Arc<dyn Snapshot> {
    engine.snapshot_with(ReadOptions {
        nonblocking: false,
        bypass_cache: true,
    })
}

fn prefetch(snapshot: &dyn Snapshot, keys: &[Vec<u8>]) {
    assert!(snapshot.prefetch(&Vec::from_iter(keys.iter().map(Vec::as_slice))));
}

/// Each row is a partition of its own, and is stored in one of four runs.
fn number(row: u32, run: u32) -> u32 {
    ((4 * row + run) << 16) | 1
}

/// The fourth run is missing, and no filter is in memory.
fn without_filters(database: &Database) -> Arc<dyn Engine> {
    let engine = database.open();
    for run in 0..3 {
        let keys = (0..16_000).map(|row| number(row, run));
        merge(&*engine, keys, &[b'='; 200]).expect("an ingest");
    }
    engine.limit_filter_memory(0);
    engine
}

/// 250 keys that are several blocks apart.
fn sparse_keys(run: u32) -> Vec<Vec<u8>> {
    Vec::from_iter((0..16_000).step_by(64).map(|row| key(number(row, run))))
}

/// The data blocks that the reads of some keys visit, and how many of the keys exist.
fn read(engine: &dyn Engine, keys: &[Vec<u8>], prefetches: bool) -> (u64, usize) {
    let snapshot = bypassing(engine);
    engine.take_cache_lookups();
    if prefetches {
        prefetch(&*snapshot, keys);
    }
    let exists = |key: &&Vec<u8>| snapshot.get(key).expect("a read").is_some();
    let found = keys.iter().filter(exists).count();
    let lookups = engine.take_cache_lookups().expect("they are counted");
    let blocks = lookups.iter().map(|(_, it)| it.hits + it.misses).sum();
    (blocks, found)
}

#[test]
fn stored_filters_spare_the_blocks_of_runs_without_the_key() {
    let database = Database::new();
    let engine = without_filters(&database);
    for (run, found, blocks_max) in [(3, 0, 40), (0, 250, 290)] {
        let keys = sparse_keys(run);
        let (alone, prefetched) = (read(&*engine, &keys, false), read(&*engine, &keys, true));
        assert_eq!((alone.1, prefetched.1), (found, found));
        assert!(alone.0 > 500, "{alone:?}");
        assert!(prefetched.0 <= blocks_max, "{prefetched:?}");
    }
    assert_eq!(engine.filter_memory().used_bytes, 0);
}

#[test]
fn the_disk_is_asked_for_all_blocks_before_the_first_is_read() {
    let database = Database::new();
    let engine = database.open();
    let (mut ingest, mut random) = (engine.ingest().expect("an ingest"), Random(1));
    for row in 0..4_000 {
        let words = (0..100).map(|_| random.below(u32::MAX).to_le_bytes());
        let value = Vec::from_iter(words.flatten());
        ingest.put(&key(number(row, 0)), &value).expect("a put");
    }
    ingest.finish().expect("an install");
    let requests = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&requests);
    database.files.before("start_reading", move || {
        counted.fetch_add(1, Ordering::Relaxed);
        true
    });
    let requests_for = |rows: Vec<u32>| {
        let keys = Vec::from_iter(rows.into_iter().map(|row| key(number(row, 0))));
        prefetch(&*bypassing(&*engine), &keys);
        requests.swap(0, Ordering::Relaxed)
    };
    // Each distant block needs a request, and the index needs a few.
    let sparse = requests_for(Vec::from_iter((0..4_000).step_by(200)));
    assert!((20..30).contains(&sparse), "{sparse}");
    // Neighbouring blocks share one.
    let dense = requests_for(Vec::from_iter(0..200));
    assert!((1..4).contains(&dense), "{dense}");
    let lookups = engine.take_cache_lookups().expect("they are counted");
    assert!(lookups.iter().all(|(_, it)| it.hits + it.misses == 0));
}

#[test]
fn a_prefetch_changes_no_value() {
    for seed in 0..10 {
        let (database, mut random) = (
            Database::with_sizes(Sizes::divided_by(1 << 16)),
            Random(seed),
        );
        let engine = database.open();
        let draw = |random: &mut Random| {
            let numbers = (0..150).map(|_| (random.below(200) << 16) | random.below(4));
            Vec::from_iter(BTreeSet::from_iter(numbers).into_iter().map(key))
        };
        for round in 0..8_u8 {
            let mut ingest = engine.ingest().expect("an ingest");
            for key in draw(&mut random) {
                let written = match random.below(4) {
                    0 => ingest.delete(&key),
                    1 => ingest.put(&key, &[round; 40]),
                    _ => ingest.merge(&key, &[round; 10]),
                };
                written.expect("an entry");
            }
            ingest.finish().expect("an install");
            if random.below(3) == 0 {
                compact_until_idle(&*engine);
            }
            engine.limit_filter_memory(u64::from(random.below(3)) * 500);
            let (snapshot, keys) = (bypassing(&*engine), draw(&mut random));
            prefetch(&*snapshot, &keys);
            // Other keys may be read in between.
            let mut all = [keys, draw(&mut random)].concat();
            all.sort();
            for key in &all {
                let expected = engine.get(key).expect("a read");
                assert_eq!(snapshot.get(key).expect("a read"), expected, "seed {seed}");
            }
        }
    }
}
