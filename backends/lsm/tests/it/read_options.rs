//! Reads that do not wait for the disk, or do not fill the cache.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs::File;
use std::io::IoSliceMut;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use backend::{Direction, Engine, Factory as _, KeepAll, OpenOptions, ReadOptions, Snapshot};
use backend_lsm::LsmFactory;
use rustix::fs::{Advice, fadvise};
use rustix::io::{Errno, ReadWriteFlags, preadv2};
use tempfile::TempDir;

const KEYS: u32 = 30_000;

const NONBLOCKING: ReadOptions = ReadOptions {
    nonblocking: true,
    bypass_cache: false,
};

fn key(number: u32) -> Vec<u8> {
    format!("{number:06}").into_bytes()
}

/// One table of the even keys, with several partitions of its index and its filter.
fn filled(cache_bytes: u64) -> (TempDir, Arc<dyn Engine>) {
    let folder = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let options = OpenOptions {
        cache_bytes,
        ..OpenOptions::new(folder.path())
    };
    let factory = LsmFactory::default().with_block_bytes(1_024);
    let engine = factory.open(&options, Arc::new(KeepAll)).unwrap();
    let mut ingest = engine.ingest().unwrap();
    for number in (0..KEYS).step_by(2) {
        ingest.put(&key(number), &key(number).repeat(20)).unwrap();
    }
    ingest.finish().unwrap();
    (folder, engine)
}

/// Drops the tables from the page cache. Returns whether their file system then refuses a read that must not wait.
fn evict(directory: &Path) -> bool {
    std::fs::read_dir(directory.join("tables"))
        .unwrap()
        .all(|entry| {
            let file = File::open(entry.unwrap().path()).unwrap();
            fadvise(&file, 0, None, Advice::DontNeed).unwrap();
            let mut byte = [0];
            preadv2(
                &file,
                &mut [IoSliceMut::new(&mut byte)],
                0,
                ReadWriteFlags::NOWAIT,
            ) == Err(Errno::AGAIN)
        })
}

fn count(snapshot: &dyn Snapshot, from: u32) -> Result<u32, backend::Error> {
    let start = key(from);
    let mut scan = snapshot.scan(
        Bound::Included(&start),
        Bound::Unbounded,
        Direction::Forward,
    )?;
    let mut count = 0;
    while let Some((found, _)) = scan.next()? {
        assert_eq!(found, key(from + 2 * count));
        count += 1;
    }
    Ok(count)
}

#[test]
fn a_nonblocking_read_fails_until_its_blocks_are_in_memory() {
    let (folder, engine) = filled(16 << 20);
    let snapshot = engine.snapshot_with(NONBLOCKING);
    // A disk that answers at once may let single reads through.
    let refused = (1..30).filter(|part| {
        let (can_refuse, key) = (evict(folder.path()), key(part * 1_000));
        let first = snapshot.get(&key);
        let value = engine.get(&key).unwrap();
        evict(folder.path());
        assert_eq!(snapshot.get(&key).unwrap(), value);
        match first {
            Ok(first) => {
                assert_eq!(first, value);
                !can_refuse
            }
            Err(error) => error.is_would_block(),
        }
    });
    assert!(refused.count() > 0);
}

fn reverse_keys(snapshot: &dyn Snapshot, end: u32) -> Result<Vec<Vec<u8>>, backend::Error> {
    let end = key(end);
    let mut scan = snapshot.scan(Bound::Unbounded, Bound::Excluded(&end), Direction::Reverse)?;
    let mut keys = Vec::new();
    while let Some((found, _)) = scan.next()? {
        keys.push(found.to_vec());
    }
    Ok(keys)
}

#[test]
fn a_nonblocking_reverse_scan_fails_beyond_its_cached_blocks() {
    let (folder, engine) = filled(16 << 20);
    let snapshot = engine.snapshot_with(NONBLOCKING);
    // It opens the file, and caches the block in which the scan begins.
    assert!(engine.get(&key(KEYS - 2)).unwrap().is_some());
    if evict(folder.path()) {
        assert!(reverse_keys(&*snapshot, KEYS).unwrap_err().is_would_block());
    }
    let expected = Vec::from_iter((0..KEYS / 2).rev().map(|half| key(2 * half)));
    // Only a scan that is repeated is cached.
    for _ in 0..30 {
        assert!(reverse_keys(&*engine.snapshot(), KEYS).unwrap() == expected);
    }
    evict(folder.path());
    assert!(reverse_keys(&*snapshot, KEYS).unwrap() == expected);
}

#[test]
fn a_nonblocking_read_opens_no_file() {
    let (folder, engine) = filled(16 << 20);
    engine.close().unwrap();
    drop(engine);
    let options = OpenOptions::new(folder.path());
    let engine = LsmFactory::default().open(&options, Arc::new(KeepAll));
    let snapshot = engine.as_ref().unwrap().snapshot_with(NONBLOCKING);
    assert!(snapshot.get(&key(0)).unwrap_err().is_would_block());
}

#[test]
fn reads_find_the_same_without_memory_for_pinning() {
    let (_folder, engine) = filled(64 << 10);
    let bypassing = ReadOptions {
        nonblocking: false,
        bypass_cache: true,
    };
    let snapshot = engine.snapshot_with(bypassing);
    for number in (0..KEYS + 50).step_by(7) {
        let is_stored = number % 2 == 0 && number < KEYS;
        let expected = is_stored.then(|| key(number).repeat(20).into());
        assert_eq!(snapshot.get(&key(number)).unwrap(), expected);
    }
    for from in [0, 10_000, KEYS - 2, KEYS] {
        assert_eq!(count(&*snapshot, from).unwrap(), (KEYS - from) / 2);
        let expected = Vec::from_iter((0..from / 2).rev().map(|half| key(2 * half)));
        assert!(reverse_keys(&*snapshot, from).unwrap() == expected);
    }
}

#[test]
fn a_scan_that_bypasses_the_cache_leaves_no_data_in_it() {
    let (_folder, engine) = filled(16 << 20);
    let cached_after = |bypass_cache| {
        let options = ReadOptions {
            nonblocking: false,
            bypass_cache,
        };
        assert_eq!(count(&*engine.snapshot_with(options), 0).unwrap(), KEYS / 2);
        engine.stats().cache_bytes
    };
    // Only a scan that is repeated is cached.
    let [bypassing, repeated] = [true, false].map(|bypass| [bypass; 4].map(cached_after)[3]);
    assert!(bypassing * 10 < repeated);
}
