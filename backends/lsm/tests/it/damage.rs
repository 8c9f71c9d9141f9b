//! Flipped bits in table files: what they damage is lost, named and kept aside, and everything else goes on.

use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{CompactionGoal, Direction, Engine, Error, KeepAll, OpenOptions, Progress};
use backend_lsm::{LsmEngine, LsmFactory};
use tempfile::TempDir;

fn open(folder: &Path) -> Arc<LsmEngine> {
    let options = OpenOptions::new(folder);
    let factory = LsmFactory::default().with_block_bytes(1_024);
    factory
        .open_engine(&options, Arc::new(KeepAll))
        .expect("opened")
}

fn key(number: u32) -> Vec<u8> {
    format!("{number:06}").into_bytes()
}

fn value(number: u32, generation: u32) -> Vec<u8> {
    format!("{number} of {generation} ").repeat(9).into_bytes()
}

fn put(engine: &dyn Engine, numbers: std::ops::Range<u32>, generation: u32) {
    let mut ingest = engine.ingest().expect("an ingest");
    for number in numbers {
        let value = value(number, generation);
        ingest.put(&key(number), &value).expect("put");
    }
    ingest.finish().expect("finished");
}

/// Turns a bit of a file over, in place.
fn flip(file: &Path, at: usize) {
    let mut bytes = fs::read(file).expect("read");
    *bytes.get_mut(at).expect("a byte") ^= 4;
    let copy = file.with_file_name(".tmp-flipped");
    let mut out = fs::File::create(&copy).expect("a copy");
    std::io::Write::write_all(&mut out, &bytes).expect("written");
    fs::copy(&copy, file).expect("copied");
    #[expect(clippy::disallowed_methods, reason = "the test's own file")]
    fs::remove_file(&copy).expect("removed");
}

fn largest_table(folder: &Path) -> PathBuf {
    let tables = fs::read_dir(folder.join("tables")).expect("the tables");
    let tables = tables.map(|entry| entry.expect("an entry").path());
    let length = |path: &PathBuf| path.metadata().expect("its length").len();
    tables.max_by_key(length).expect("a table")
}

/// A database of 2,000 keys with a damaged block in the middle.
fn damaged() -> (TempDir, Arc<LsmEngine>) {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    put(&*engine, 0..2_000, 0);
    engine.close().expect("closed");
    drop(engine);
    let table = largest_table(folder.path());
    flip(&table, 20_000);
    let engine = open(folder.path());
    (folder, engine)
}

/// Numbers whose reads fail; the others are right.
fn lost(engine: &dyn Engine) -> Vec<u32> {
    let fails = |number: &u32| match engine.get(&key(*number)) {
        Ok(found) => {
            assert_eq!(found.as_deref(), Some(&value(*number, 0)[..]));
            false
        }
        Err(Error::Corrupt { .. } | Error::Lost { .. }) => true,
        Err(other) => panic!("{other}"),
    };
    (0..2_000).filter(fails).collect()
}

#[test]
fn a_discard_that_begins_in_a_damaged_block_succeeds() {
    let (_folder, engine) = damaged();
    let first = *lost(&*engine).first().expect("a lost key");
    let discarded = engine.discard_range(&key(first), None);
    discarded.expect("discarded");
    assert_eq!(engine.stats().pending_discards, 1);
}

#[test]
fn writes_and_compactions_go_on_beside_a_damaged_block() {
    let (folder, engine) = damaged();
    // Other keys, more often than a database has room for runs without compactions.
    for generation in 0..300 {
        put(&*engine, 5_000..5_010, generation);
        // What overlaps all keys makes compactions take the damaged table.
        put(&*engine, 9_000..9_001, generation);
    }
    let lost = lost(&*engine);
    assert!((1..20).contains(&lost.len()), "{lost:?}");
    let mut steps = 0;
    while engine.compact(CompactionGoal::Due).ok() != Some(Progress::Idle) {
        steps += 1;
        assert!(steps < 100, "compactions fail for ever");
    }
    engine
        .compact(CompactionGoal::Everything)
        .expect("everything is rewritten");
    assert!(engine.stats().runs <= 1);
    assert_eq!(self::lost(&*engine), lost, "no other key is lost by it");

    // The error names what is lost, scans fail there and only there, and the file is kept.
    let first = *lost.first().expect("a lost key");
    let last = *lost.last().expect("a lost key");
    let error = engine.get(&key(first)).expect_err("it is lost");
    assert!(error.to_string().contains("keys 000"), "{error}");
    let scan = |from: u32, to: u32, direction| {
        let (from, to) = (key(from), key(to));
        let bounds = (Bound::Included(&from[..]), Bound::Excluded(&to[..]));
        let scan = engine.snapshot().scan(bounds.0, bounds.1, direction);
        let mut scan = scan.expect("a scan");
        let mut found = 0;
        loop {
            match scan.next() {
                Ok(Some(_)) => found += 1,
                Ok(None) => return Ok(found),
                Err(_) => return Err(found),
            }
        }
    };
    assert_eq!(scan(0, first - 1, Direction::Forward), Ok(first - 1));
    assert_eq!(scan(0, 2_000, Direction::Forward), Err(first));
    assert_eq!(scan(0, 2_000, Direction::Reverse), Err(1_999 - last));
    let kept = fs::read_dir(folder.path().join("damaged")).expect("the folder of damaged files");
    assert_eq!(kept.count(), 1);
    let report = engine.verify(&AtomicBool::new(false)).expect("verified");
    assert_eq!(report.damage.len(), 1, "{report:?}");
}

#[test]
fn lost_keys_can_be_written_again_and_stay_lost_until_then() {
    let (folder, engine) = damaged();
    let before = lost(&*engine);
    // A read has met the block, so the next step looks for it.
    engine.compact(CompactionGoal::Due).expect("a step");
    assert_eq!(lost(&*engine), before);
    engine.close().expect("closed");
    drop(engine);
    let engine = open(folder.path());
    assert_eq!(lost(&*engine), before, "after a reopen");
    let survivors = engine.survivors();
    for number in &before {
        assert_eq!(survivors.get(&key(*number)).expect("a read"), None);
    }
    drop(survivors);
    put(&*engine, 0..2_000, 1);
    for number in 0..2_000 {
        let found = engine.get(&key(number)).expect("a read");
        assert_eq!(found.as_deref(), Some(&value(number, 1)[..]));
    }
    engine
        .compact(CompactionGoal::Everything)
        .expect("rewritten");
    engine.close().expect("closed");
    drop(engine);
    let engine = open(folder.path());
    for number in before {
        let found = engine.get(&key(number)).expect("a read");
        assert_eq!(found.as_deref(), Some(&value(number, 1)[..]));
    }
}

#[test]
fn an_empty_database_has_no_files_but_its_lock() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(&folder.path().join("new"));
    assert_eq!(
        engine.compact(CompactionGoal::Due).expect("a step"),
        Progress::Idle
    );
    assert_eq!(engine.get(b"a").expect("a read"), None);
    let files = fs::read_dir(folder.path().join("new")).expect("the folder");
    let names: Vec<_> = files
        .map(|file| file.expect("a file").file_name())
        .collect();
    assert_eq!(names, ["lock"]);
    put(&*engine, 0..3, 0);
    engine.close().expect("closed");
    drop(engine);
    let engine = open(&folder.path().join("new"));
    assert_eq!(
        engine.get(&key(2)).expect("a read").as_deref(),
        Some(&value(2, 0)[..])
    );
}

#[test]
fn a_snapshot_does_not_read_the_file_that_has_replaced_a_damaged_one() {
    let (_folder, engine) = damaged();
    let lost = lost(&*engine);
    let before = engine.snapshot();
    engine.compact(CompactionGoal::Due).expect("salvaged");
    let behind = key(lost.last().expect("a lost key") + 1);
    assert!(matches!(before.get(&behind), Err(Error::Io { .. })));
    assert!(engine.get(&behind).expect("read").is_some());
}

#[test]
fn a_scan_returns_the_keys_before_a_damaged_block_of_a_newer_run() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    let put_keys = |engine: &dyn Engine, keys: &[&[u8]], bytes| {
        let mut ingest = engine.ingest().expect("an ingest");
        for key in keys {
            // Bytes that do not compress.
            let value = (0..bytes)
                .map(|at: u64| xxhash_rust::xxh3::xxh3_64(&at.to_le_bytes()).to_le_bytes()[0]);
            ingest.put(key, &Vec::from_iter(value)).expect("put");
        }
        ingest.finish().expect("finished");
    };
    put_keys(&*engine, &[b"a", b"z"], 1);
    // A block each.
    put_keys(&*engine, &[b"m", b"n"], 2_000);
    put_keys(&*engine, &[b"m"], 1);
    engine.close().expect("closed");
    drop(engine);
    flip(&largest_table(folder.path()), 3_000);
    let snapshot = open(folder.path()).snapshot();
    let mut scan = snapshot
        .scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward)
        .expect("a scan");
    assert_eq!(
        scan.next().expect("undamaged").expect("an entry").0,
        &b"a"[..]
    );
    assert!(matches!(scan.next(), Err(Error::Corrupt { .. })));
}

#[test]
fn damage_that_only_an_open_would_read_is_healed_without_a_loss() {
    let folder = TempDir::new().expect("a folder");
    let engine = open(folder.path());
    put(&*engine, 0..2_000, 0);
    // A list of salvaged files that is not UTF-8 must still accept the new file.
    let mut list = fs::File::create(folder.path().join("salvaged")).expect("a list");
    std::io::Write::write_all(&mut list, b"\xff\n").expect("written");
    let table = largest_table(folder.path());
    // This is in the trailer.
    flip(&table, fs::read(&table).expect("read").len() - 20);
    let verify = || engine.verify(&AtomicBool::new(false)).expect("verified");
    assert_eq!(verify().damage.len(), 1);
    for _ in 0..2 {
        engine.compact(CompactionGoal::Due).expect("a step");
    }
    assert!(!engine.damage().awaits_compaction);
    assert_eq!(verify().damage, [""; 0]);
    let other = TempDir::new().expect("a folder");
    let copy = other.path().join("copy");
    engine.checkpoint(&copy).expect("a checkpoint");
    let report = open(&copy).verify(&AtomicBool::new(false));
    assert_eq!(report.expect("verified").damage, [""; 0]);
    engine.close().expect("closed");
    drop(engine);
    assert_eq!(lost(&*open(folder.path())), [0_u32; 0]);
}
