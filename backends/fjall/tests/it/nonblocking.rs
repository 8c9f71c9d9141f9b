//! Reads that do not wait for the disk.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use backend::{
    CompactionGoal, Direction, Engine, Entry, Error, Factory as _, KeepAll, OpenOptions,
    ReadOptions, Snapshot,
};
use backend_fjall::FjallFactory;

const NONBLOCKING: ReadOptions = ReadOptions {
    nonblocking: true,
    bypass_cache: false,
};

fn open(directory: &Path) -> Arc<dyn Engine> {
    let options = OpenOptions::new(directory);
    FjallFactory.open(&options, Arc::new(KeepAll)).unwrap()
}

/// Versions differ in length, so that those of some keys lie in two blocks.
fn put_version(engine: &dyn Engine, version: u8) {
    let mut ingest = engine.ingest().unwrap();
    for number in 0..2_000_u32 {
        let value = vec![version; 100 + 70 * usize::from(version)];
        ingest.put(&number.to_be_bytes(), &value).unwrap();
    }
    ingest.finish().unwrap();
}

fn entries(snapshot: &dyn Snapshot, direction: Direction) -> Result<Vec<Entry>, Error> {
    let mut scan = snapshot.scan(Bound::Unbounded, Bound::Unbounded, direction)?;
    std::iter::from_fn(|| scan.next().transpose()).collect()
}

#[test]
fn a_nonblocking_read_fails_until_its_blocks_are_in_memory() {
    let (directory, key) = (tempfile::tempdir().unwrap(), 7_u32.to_be_bytes());
    let engine = open(directory.path());
    put_version(&*engine, 0);
    engine.compact(CompactionGoal::Everything).unwrap();
    engine.close().unwrap();
    drop(engine);
    let engine = open(directory.path());
    let snapshot = engine.snapshot_with(NONBLOCKING);
    assert!(snapshot.get(&key).unwrap_err().is_would_block());
    for direction in [Direction::Forward, Direction::Reverse] {
        assert!(entries(&*snapshot, direction).unwrap_err().is_would_block());
    }
    let value = engine.get(&key).unwrap();
    assert!(value.is_some());
    assert_eq!(snapshot.get(&key).unwrap(), value);
}

#[test]
fn nonblocking_scans_skip_the_versions_that_older_snapshots_keep() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path());
    let _older = [0, 1, 2].map(|version| {
        put_version(&*engine, version);
        engine.snapshot()
    });
    engine.compact(CompactionGoal::Everything).unwrap();
    let snapshot = engine.snapshot_with(NONBLOCKING);
    for direction in [Direction::Forward, Direction::Reverse] {
        // It also fills the block cache.
        let expected = entries(&*engine.snapshot(), direction).unwrap();
        assert_eq!(expected.len(), 2_000);
        assert!(entries(&*snapshot, direction).unwrap() == expected);
    }
}
