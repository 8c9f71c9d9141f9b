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

fn fill(engine: &dyn Engine) {
    let mut ingest = engine.ingest().unwrap();
    for number in 0..2_000_u32 {
        ingest.put(&number.to_be_bytes(), &[0; 100]).unwrap();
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
    fill(&*engine);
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
