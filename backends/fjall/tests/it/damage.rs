//! A damaged block costs its keys, and nothing else.

use std::fs::{self, File};
use std::ops::{Bound, Range};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{CompactionGoal, Direction, Engine, Error, Factory as _, KeepAll, OpenOptions};
use backend_fjall::FjallFactory;
use tempfile::TempDir;

const KEYS: u32 = 2_000;

fn open(folder: &Path) -> Arc<dyn Engine> {
    let opened = FjallFactory.open(&OpenOptions::new(folder), Arc::new(KeepAll));
    opened.expect("opened")
}

fn key(number: u32) -> Vec<u8> {
    format!("{number:06}").into_bytes()
}

fn value(number: u32, generation: u32) -> Vec<u8> {
    format!("{number} of {generation} ").repeat(9).into_bytes()
}

fn put(
    engine: &dyn Engine,
    numbers: impl Iterator<Item = u32>,
    generation: u32,
) -> Result<(), Error> {
    let mut ingest = engine.ingest()?;
    for number in numbers {
        ingest.put(&key(number), &value(number, generation))?;
    }
    ingest.finish().map(drop)
}

fn damage_newest(folder: &Path) {
    let tables = fs::read_dir(folder.join("database/keyspaces/1/tables")).expect("tables");
    let newest = tables.map(|entry| entry.expect("an entry").path()).max();
    let file = File::options().write(true).open(newest.expect("a table"));
    let written = file.expect("opened").write_all_at(b"damage", 10_000);
    written.expect("damaged");
}

/// Two generations of all keys; the newer has a damaged block.
fn damaged() -> (TempDir, Arc<dyn Engine>) {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    for generation in 0..2 {
        put(&*engine, 0..KEYS, generation).expect("written");
    }
    engine.close().expect("closed");
    drop(engine);
    damage_newest(folder.path());
    let engine = open(folder.path());
    (folder, engine)
}

/// The keys whose reads fail; no other has an outdated value.
fn unreadable(engine: &dyn Engine) -> Range<u32> {
    let fails = |number: &u32| match engine.get(&key(*number)) {
        Ok(found) => {
            assert_eq!(found.as_deref(), Some(&value(*number, 1)[..]));
            false
        }
        Err(Error::Corrupt { .. } | Error::Lost { .. }) => true,
        Err(other) => panic!("{other}"),
    };
    let keys = Vec::from_iter((0..KEYS).filter(fails));
    let range = keys
        .first()
        .zip(keys.last())
        .map_or(0..0, |(first, last)| *first..last + 1);
    assert_eq!(keys.len(), range.len());
    range
}

/// How many entries a scan returns before its end, or before an error.
fn scanned(engine: &dyn Engine, direction: Direction) -> Result<u32, u32> {
    let scan = engine
        .snapshot()
        .scan(Bound::Unbounded, Bound::Unbounded, direction);
    let (mut scan, mut count) = (scan.expect("a scan"), 0);
    while scan.next().map_err(|_| count)?.is_some() {
        count += 1;
    }
    Ok(count)
}

#[test]
fn lost_keys_fail_until_they_are_written_and_marked_as_restored() {
    let (folder, engine) = damaged();
    let lost = unreadable(&*engine);
    assert!((1..100).contains(&lost.len()), "{lost:?}");
    let reader = engine.snapshot();
    let busy = engine.compact(CompactionGoal::Due);
    assert!(matches!(busy, Err(Error::IngestInProgress)) && engine.damage().awaits_compaction);
    drop(reader);
    engine
        .compact(CompactionGoal::Everything)
        .expect("compacted");
    engine.close().expect("closed");
    drop(engine);

    let engine = open(folder.path());
    assert_eq!(unreadable(&*engine), lost);
    assert_eq!(scanned(&*engine, Direction::Forward), Err(lost.start));
    assert_eq!(scanned(&*engine, Direction::Reverse), Err(KEYS - lost.end));
    let outdated = engine.survivors().get(&key(lost.start)).expect("read");
    assert_eq!(outdated.as_deref(), Some(&value(lost.start, 0)[..]));
    assert_eq!(
        fs::read_dir(folder.path().join("damaged"))
            .expect("kept")
            .count(),
        1
    );

    put(&*engine, lost, 1).expect("written");
    assert_eq!(unreadable(&*engine), 0..0);
    for keys in engine.damage().lost {
        engine.mark_restored(&keys, &keys).expect("marked");
    }
    assert_eq!(scanned(&*engine, Direction::Forward), Ok(KEYS));
}

#[test]
fn damage_that_only_the_worker_has_met_is_isolated() {
    let (_folder, engine) = damaged();
    // The worker fails at some point between two of these.
    for _ in 0..1_000 {
        // A flush reads while it writes.
        let reader = engine.snapshot();
        drop((put(&*engine, [0, KEYS - 1].into_iter(), 1), reader));
        engine.compact(CompactionGoal::Due).expect("a step");
        if !engine.damage().lost.is_empty() {
            break;
        }
    }
    assert_eq!(engine.damage().lost.len(), 1);
    engine
        .compact(CompactionGoal::Everything)
        .expect("compacted");
    assert!((1..100).contains(&unreadable(&*engine).len()));
}

#[test]
fn verify_finds_damage_behind_the_cache_and_accepts_the_salvaged_file() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    put(&*engine, 0..KEYS, 1).expect("written");
    assert_eq!(unreadable(&*engine), 0..0);
    damage_newest(folder.path());
    let findings = || {
        engine
            .verify(&AtomicBool::new(false))
            .expect("verified")
            .damage
    };
    assert_eq!(findings().len(), 1);
    engine.compact(CompactionGoal::Due).expect("salvaged");
    assert_eq!(findings(), [""; 0]);
    assert_eq!(unreadable(&*engine), 0..0);
}

#[test]
fn a_flipped_bit_of_a_manifest_is_refused_and_costs_no_table() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    put(&*engine, 0..KEYS, 1).expect("written");
    engine.close().expect("closed");
    drop(engine);
    for tree in ["database/keyspaces/0", "database/keyspaces/1"] {
        let tree = folder.path().join(tree);
        let current = fs::read(tree.join("current")).expect("read");
        let version = u64::from_le_bytes(*current.first_chunk::<8>().expect("a version"));
        let path = tree.join(format!("v{version}"));
        let file = File::options().write(true).open(&path).expect("opened");
        for (offset, byte) in (0_u64..).zip(fs::read(&path).expect("read")) {
            file.write_all_at(&[byte ^ 1], offset).expect("damaged");
            let opened = FjallFactory.open(&OpenOptions::new(folder.path()), Arc::new(KeepAll));
            assert!(matches!(opened, Err(Error::Corrupt { .. })), "{offset}");
            file.write_all_at(&[byte], offset).expect("restored");
        }
    }
    assert_eq!(unreadable(&*open(folder.path())), 0..0);
}

/// Flips a bit of the byte that lies so far before the end of a file.
fn flip_from_end(path: &Path, distance: usize) {
    let bytes = fs::read(path).expect("read");
    let offset = bytes.len() - distance;
    let byte = bytes.get(offset).expect("a byte") ^ 1;
    let file = File::options().write(true).open(path).expect("opened");
    file.write_all_at(&[byte], offset as u64).expect("flipped");
}

fn first_table(tree: &Path) -> PathBuf {
    let mut tables = fs::read_dir(tree.join("tables")).expect("tables");
    tables.next().expect("a table").expect("an entry").path()
}

#[test]
fn damage_that_only_an_open_would_read_is_healed_without_a_loss() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    put(&*engine, 0..KEYS, 1).expect("written");
    let table = first_table(&folder.path().join("database/keyspaces/1"));
    // This is in the trailer.
    flip_from_end(&table, 20);
    let verify = || engine.verify(&AtomicBool::new(false)).expect("verified");
    assert_eq!(verify().damage.len(), 1);
    engine.compact(CompactionGoal::Due).expect("salvaged");
    assert!(!engine.damage().awaits_compaction);
    assert_eq!(verify().damage, [""; 0]);
    let other = TempDir::new().expect("a folder");
    let copy = other.path().join("copy");
    engine.checkpoint(&copy).expect("a checkpoint");
    let report = open(&copy).verify(&AtomicBool::new(false));
    assert_eq!(report.expect("verified").damage, [""; 0]);
    engine.close().expect("closed");
    drop(engine);
    assert_eq!(unreadable(&*open(folder.path())), 0..0);
}

#[test]
fn verification_covers_the_format_version_and_the_list_of_maps() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    put(&*engine, 0..KEYS, 1).expect("written");
    let findings = || {
        let cancel = AtomicBool::new(false);
        let rest = engine.verify_file(backend::LiveFile::REST, &cancel, &mut |_| {});
        [rest, engine.verify(&cancel)].map(|report| report.expect("verified").damage.len())
    };
    let version = folder.path().join("database/version");
    let tree = folder.path().join("database/keyspaces/0");
    for path in [version, tree.join("current"), first_table(&tree)] {
        flip_from_end(&path, 1);
        assert_eq!(findings(), [1, 1], "{}", path.display());
        flip_from_end(&path, 1);
        assert_eq!(findings(), [0, 0]);
    }
}

#[test]
fn a_checkpoint_refuses_a_damaged_manifest() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(&folder.path().join("live"));
    put(&*engine, 0..KEYS, 1).expect("written");
    let copy = folder.path().join("copy");
    let tree = folder.path().join("live/database/keyspaces/1");
    let current = || fs::read(tree.join("current")).expect("read");
    // The worker may move the new table to another level, which writes an intact manifest.
    engine.compact(CompactionGoal::Everything).expect("merged");
    let before = current();
    let version = u64::from_le_bytes(*before.first_chunk::<8>().expect("a version"));
    flip_from_end(&tree.join(format!("v{version}")), 1);
    let is_refused = matches!(engine.checkpoint(&copy), Err(Error::Corrupt { .. }));
    assert!(is_refused || current() != before);
}
