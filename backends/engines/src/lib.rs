//! The storage engines that a node can choose from, each in one line.
//!
//! `cargo run --release -p messina-backend-engines --example scorecard` says what each can do, and what it costs.

// This crate is part of the stable API.
#![warn(missing_docs)]

use backend::{Factory, WithFormerMethods};
use backend_fjall::FjallFactory;
use backend_lsm::LsmFactory;
use backend_memory::MemoryFactory;
use backend_sstable::SstableFactory;

/// The engines that the option `backend` can name; the default comes first.
#[must_use]
pub fn engines() -> Vec<Box<dyn Factory>> {
    vec![
        Box::new(WithFormerMethods::new(SstableFactory::default())),
        Box::new(WithFormerMethods::new(LsmFactory::default())),
        Box::new(WithFormerMethods::new(FjallFactory)),
        Box::new(WithFormerMethods::new(MemoryFactory::default())),
    ]
}

#[cfg(test)]
mod tests {
    mod features;

    use std::collections::BTreeMap;
    use std::ops::Bound::{Excluded, Included, Unbounded};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use backend::long_blocks::{self, LONG_BYTES};
    use backend::{CompactionGoal, Direction, Engine, KeepAll, OpenOptions, Progress, ReadOptions};

    use super::{Factory, FjallFactory, LsmFactory, engines};

    /// Scans the rows below `end` in pages of 200.
    fn scan(engine: &dyn Engine, end: u32) {
        for page in (0..end).step_by(200) {
            let (start, end) = (page.to_be_bytes(), (page + 200).to_be_bytes());
            let (start, end) = (Included(&start[..]), Excluded(&end[..]));
            let mut rows = engine
                .snapshot()
                .scan(start, end, Direction::Forward)
                .unwrap();
            assert_eq!(std::iter::from_fn(|| rows.next().unwrap()).count(), 200);
        }
    }

    /// The data blocks that `read` misses, if the engine counts them.
    fn misses(engine: &dyn Engine, read: impl FnOnce()) -> Option<u64> {
        engine.take_cache_lookups();
        read();
        let lookups = engine.take_cache_lookups()?;
        Some(lookups.iter().map(|(_, lookups)| lookups.misses).sum())
    }

    /// The row cache gets what `cache_bytes` leaves. An engine that reports none shares no memory with it.
    #[test]
    fn a_large_scan_takes_no_cache_from_point_reads_and_a_repeated_one_is_cached() {
        const CACHE_BYTES: u64 = 8 << 20;
        const ROWS: u32 = 60_000;
        for factory in engines() {
            let (name, directory) = (factory.name(), tempfile::tempdir().unwrap());
            let options = OpenOptions {
                cache_bytes: CACHE_BYTES,
                ..OpenOptions::new(directory.path().join("data"))
            };
            let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
            let mut ingest = engine.ingest().unwrap();
            for key in (0..ROWS).map(u32::to_be_bytes) {
                ingest.put(&key, &key.repeat(100)).unwrap();
            }
            ingest.finish().unwrap();
            let read_points = || {
                for key in (ROWS - 400..ROWS).map(u32::to_be_bytes) {
                    assert!(engine.get(&key).unwrap().is_some());
                }
            };
            read_points();
            let before = engine.cache_bytes();

            scan(&*engine, ROWS);
            let growth = Option::zip(engine.cache_bytes(), before).map(|(now, then)| now - then);
            assert!(
                growth.is_none_or(|bytes| bytes < CACHE_BYTES / 8),
                "{name}: {growth:?}"
            );
            assert_eq!(misses(&*engine, read_points).unwrap_or(0), 0, "{name}");

            (0..12).for_each(|_| scan(&*engine, 400));
            assert_eq!(
                misses(&*engine, || scan(&*engine, 400)).unwrap_or(0),
                0,
                "{name}"
            );
        }
    }

    /// A key that `round` writes has this value; every third one is long, and every fifth is deleted.
    fn mixed_value(round: u8, key: u8) -> Option<Vec<u8>> {
        let bytes = if key.is_multiple_of(3) {
            LONG_BYTES + 1
        } else {
            100
        };
        (!(key + round).is_multiple_of(5)).then(|| vec![key + round; bytes])
    }

    fn assert_has(engine: &dyn Engine, model: &BTreeMap<u8, Vec<u8>>, name: &str) {
        for direction in [Direction::Forward, Direction::Reverse] {
            let all = engine.snapshot().scan(Unbounded, Unbounded, direction);
            let mut all = all.unwrap();
            let mut found = Vec::from_iter(std::iter::from_fn(|| all.next().unwrap()));
            if direction == Direction::Reverse {
                found.reverse();
            }
            let found = found.iter().map(|(key, value)| (key[0], &value[..]));
            let expected = model.iter().map(|(key, value)| (*key, &value[..]));
            assert!(found.eq(expected), "{name}");
        }
    }

    /// A conversion and a stream write such files, which the strategy moves to the last level without a merge.
    #[test]
    fn lsm_compresses_files_that_overlap_nothing() {
        let (engines, directory) = (engines(), tempfile::tempdir().unwrap());
        let factory = engines.iter().find(|one| one.name() == "lsm").unwrap();
        let options = OpenOptions::new(directory.path().join("data"));
        let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
        let value = vec![7; 64 << 10];
        for file in 0..8_u8 {
            let mut ingest = engine.ingest().unwrap();
            (0..=u8::MAX).for_each(|row| ingest.put(&[file, row], &value).unwrap());
            ingest.finish().unwrap();
            while engine.compact(CompactionGoal::Due).unwrap() != Progress::Idle {}
        }
        assert!(engine.stats().disk_bytes < 80 << 20);
        for file in 0..8_u8 {
            assert_eq!(engine.get(&[file, 9]).unwrap().unwrap(), value);
        }
    }

    #[test]
    fn long_values_of_many_runs_are_scanned_and_merged() {
        for factory in engines().iter().filter(|one| one.name() != "memory") {
            let (name, directory) = (factory.name(), tempfile::tempdir().unwrap());
            let options = OpenOptions::new(directory.path().join("data"));
            let open = || factory.open(&options, Arc::new(KeepAll)).unwrap();
            let (mut engine, mut model) = (open(), BTreeMap::new());
            for round in 0..12_u8 {
                let mut ingest = engine.ingest().unwrap();
                for key in (round % 2..8).step_by(usize::from(round % 3 + 1)) {
                    if let Some(value) = mixed_value(round, key) {
                        ingest.put(&[key], &value).unwrap();
                        model.insert(key, value);
                    } else {
                        ingest.delete(&[key]).unwrap();
                        model.remove(&key);
                    }
                }
                ingest.finish().unwrap();
                if round % 6 == 5 {
                    assert_has(&*engine, &model, name);
                    while engine.compact(CompactionGoal::Due).unwrap() != Progress::Idle {}
                    assert!(name == "sstable" || engine.stats().runs < 6, "{name}");
                    assert_has(&*engine, &model, name);
                }
            }
            engine.compact(CompactionGoal::Everything).unwrap();
            engine.close().unwrap();
            drop(engine);
            engine = open();
            assert_has(&*engine, &model, name);
        }
    }

    #[test]
    fn a_long_block_is_refused_to_a_read_that_has_no_memory_for_it() {
        let mut noise = 1_u64;
        let random = Vec::from_iter((0..=LONG_BYTES / 8).flat_map(|_| {
            noise ^= noise << 13;
            noise ^= noise >> 7;
            noise ^= noise << 17;
            noise.to_be_bytes()
        }));
        for factory in engines().iter().filter(|one| one.name() != "memory") {
            let (name, directory) = (factory.name(), tempfile::tempdir().unwrap());
            let options = OpenOptions::new(directory.path().join("data"));
            let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
            for (key, value) in [(b"a", &random), (b"b", &vec![7; random.len()])] {
                let mut ingest = engine.ingest().unwrap();
                ingest.put(key, value).unwrap();
                ingest.finish().unwrap();
                let refused = long_blocks::refusing(|| engine.get(key));
                assert!(refused.is_err_and(|error| error.is_would_block()), "{name}");
                let nonblocking = engine.snapshot_with(ReadOptions {
                    nonblocking: true,
                    bypass_cache: false,
                });
                let refused = nonblocking.get(key);
                assert!(refused.is_err_and(|error| error.is_would_block()), "{name}");
                assert!(engine.get(key).unwrap().unwrap() == *value, "{name}");
            }
        }
    }

    #[test]
    fn a_scan_that_ends_before_a_long_block_does_not_load_it_again() {
        let factories: [&dyn Factory; 2] = [&LsmFactory::default(), &FjallFactory];
        for factory in factories {
            let directory = tempfile::tempdir().unwrap();
            let options = OpenOptions::new(directory.path().join("data"));
            let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
            let mut ingest = engine.ingest().unwrap();
            ingest.put(b"a", &[1; 8 << 10]).unwrap();
            ingest.put(b"d", &vec![2; 2 * LONG_BYTES]).unwrap();
            ingest.finish().unwrap();
            let options = ReadOptions {
                nonblocking: false,
                bypass_cache: true,
            };
            let count = |end: &[u8], direction| -> Result<usize, backend::Error> {
                let snapshot = engine.snapshot_with(options);
                let mut scan = snapshot.scan(Unbounded, Included(end), direction)?;
                let mut count = 0;
                while scan.next()?.is_some() {
                    count += 1;
                }
                Ok(count)
            };
            for direction in [Direction::Forward, Direction::Reverse] {
                assert_eq!(count(b"d", direction).unwrap(), 2);
                assert_eq!(long_blocks::refusing(|| count(b"c", direction)).unwrap(), 1);
            }
        }
    }

    #[test]
    fn every_block_cache_follows_its_limit_in_both_directions() {
        const CACHE_BYTES: u64 = 8 << 20;
        for factory in engines().iter().filter(|one| one.name() != "memory") {
            let (name, directory) = (factory.name(), tempfile::tempdir().unwrap());
            let options = OpenOptions {
                cache_bytes: CACHE_BYTES,
                ..OpenOptions::new(directory.path().join("data"))
            };
            let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
            let keys = || (0..30_000).map(u32::to_be_bytes);
            let mut ingest = engine.ingest().unwrap();
            keys().for_each(|key| ingest.put(&key, &key.repeat(100)).unwrap());
            ingest.finish().unwrap();
            let (large, small) = (CACHE_BYTES / 2..=CACHE_BYTES, 0..=CACHE_BYTES / 4);
            for (limit, expected) in [(CACHE_BYTES, &large), (0, &small), (u64::MAX, &large)] {
                engine.limit_cache(limit);
                assert!(engine.cache_bytes().unwrap() <= *expected.end(), "{name}");
                let inserted = engine.cache_inserted_bytes().unwrap();
                keys().for_each(|key| assert!(engine.get(&key).unwrap().is_some()));
                let bytes = engine.cache_bytes().unwrap();
                assert!(expected.contains(&bytes), "{name}: {bytes} of {limit}");
                assert!(engine.cache_inserted_bytes().unwrap() > inserted, "{name}");
            }
        }
    }

    #[test]
    fn every_engine_reports_the_bytes_of_a_verification_as_it_goes() {
        for factory in engines() {
            let (name, directory) = (factory.name(), tempfile::tempdir().unwrap());
            let options = OpenOptions::new(directory.path().join("data"));
            let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
            // The values do not compress, so the file is longer than any one read.
            let (mut ingest, mut noise) = (engine.ingest().unwrap(), 1_u64);
            for key in 0..1_000_u32 {
                let value = Vec::from_iter((0..128).flat_map(|_| {
                    noise ^= noise << 13;
                    noise ^= noise >> 7;
                    noise ^= noise << 17;
                    noise.to_be_bytes()
                }));
                ingest.put(&key.to_be_bytes(), &value).unwrap();
            }
            ingest.finish().unwrap();

            let (cancel, mut reads) = (AtomicBool::new(false), Vec::new());
            let whole = engine.verify_with_progress(&cancel, &mut |bytes| reads.push(bytes));
            let whole = whole.unwrap();
            assert!(whole.complete && reads.len() > 1, "{name}: {reads:?}");
            assert_eq!(reads.iter().sum::<u64>(), whole.bytes, "{name}");

            let mut read = 0;
            let part = engine.verify_with_progress(&cancel, &mut |bytes| {
                read += bytes;
                cancel.store(true, Ordering::Relaxed);
            });
            assert!(!part.unwrap().complete, "{name}");
            assert!(read < whole.bytes, "{name} read on after a cancellation");
        }
    }
}
