//! Files that are damaged, cut short or missing.

use std::fs;
use std::sync::atomic::AtomicBool;

use backend::{CompactionGoal, Engine, Error};

use crate::support::{Database, Map, compact_until_idle, contents, key, merge};

/// A closed database of three files, and its content.
fn written() -> (Database, Map) {
    let database = Database::new();
    let engine = database.open();
    for (keys, operand) in [(0..20, b"a"), (10..30, b"b"), (15..18, b"c")] {
        merge(&*engine, keys, operand).expect("an ingest");
    }
    let content = contents(&*engine.snapshot()).expect("a scan");
    (database, content)
}

fn findings(engine: &dyn Engine) -> Vec<String> {
    engine
        .verify(&AtomicBool::new(false))
        .expect("a report")
        .damage
}

#[test]
fn a_file_is_verified_by_itself_and_past_the_cache() {
    let (database, content) = written();
    let engine = database.open();
    assert_eq!(contents(&*engine.snapshot()).unwrap(), content);
    let (cached, filters) = (engine.cache_bytes(), engine.filter_memory());
    let path = &database.data_files()[1];
    let mut bytes = fs::read(path).unwrap();
    bytes[20] ^= 1;
    fs::write(path, bytes).unwrap();
    let is_damaged = |number| {
        let report = engine.verify_file(number, &AtomicBool::new(false), &mut |_| {});
        let report = report.unwrap();
        assert!(report.complete);
        (!report.damage.is_empty(), engine.damage().awaits_compaction)
    };
    let numbers = Vec::from_iter(engine.live_files().unwrap().iter().map(|it| it.number));
    assert_eq!(numbers, [0, 1, 2, 3]);
    assert_eq!([0, 1, 3, 99].map(is_damaged), [(false, false); 4]);
    assert_eq!(is_damaged(2), (true, true));
    assert_eq!(
        (engine.cache_bytes(), engine.filter_memory()),
        (cached, filters)
    );
}

/// The error of an open that must not remove anything.
fn refusal(database: &Database) -> String {
    let files = database.data_files();
    let Err(error @ Error::Corrupt { .. }) = database.try_open(&database.path()) else {
        panic!("the damage was not found");
    };
    assert_eq!(database.data_files(), files);
    error.to_string()
}

/// The length of a half of a manifest, and that of its log.
fn extent(manifest: &[u8]) -> (usize, usize) {
    let (half, _) = manifest.split_at(manifest.len() / 2);
    (
        half.len(),
        half.iter().rposition(|byte| *byte != 0).expect("a log") + 1,
    )
}

#[test]
fn damage_to_one_copy_of_the_manifest_is_repaired() {
    let (database, content) = written();
    let path = database.path().join("manifest");
    let good = fs::read(&path).unwrap();
    let (half, used) = extent(&good);
    let flips = (0..used + 20)
        .step_by(3)
        .flat_map(|at| [at..at + 1, half + at..half + at + 1]);
    for range in flips.chain([0..512, half..half + 512]) {
        let mut bytes = good.clone();
        bytes[range.clone()]
            .iter_mut()
            .for_each(|byte| *byte ^= 0x55);
        fs::write(&path, bytes).unwrap();
        let engine = database.open();
        assert_eq!(contents(&*engine.snapshot()).unwrap(), content, "{range:?}");
        assert!(fs::read(&path).unwrap() == good, "{range:?}");
        if range.start < used {
            assert!(findings(&*engine)[0].contains("manifest"), "{range:?}");
            assert_eq!(findings(&*engine), [""; 0]);
        }
    }
}

#[test]
fn damage_to_both_copies_of_the_manifest_is_named_and_removes_nothing() {
    let (database, _) = written();
    let path = database.path().join("manifest");
    let good = fs::read(&path).unwrap();
    let (half, used) = extent(&good);
    for at in 0..used {
        let mut bytes = good.clone();
        bytes[at] ^= 0x10;
        bytes[half + at] ^= 0x10;
        fs::write(&path, bytes).unwrap();
        assert!(refusal(&database).contains("manifest"), "{at}");
    }
    for length in [0, 10, used - 1, used, half, half + used - 1, good.len() - 1] {
        fs::write(&path, &good[..length]).unwrap();
        assert!(refusal(&database).contains("manifest"), "{length}");
    }
    fs::remove_file(&path).unwrap();
    assert!(refusal(&database).contains("manifest is missing"));
}

#[test]
fn verify_replaces_a_manifest_that_was_damaged_while_it_was_open() {
    let (database, content) = written();
    let engine = database.open();
    let path = database.path().join("manifest");
    fs::write(&path, vec![0; fs::read(&path).unwrap().len()]).unwrap();
    assert!(findings(&*engine)[0].contains("manifest has no valid header"));
    drop(engine);
    assert_eq!(contents(&*database.open().snapshot()).unwrap(), content);
}

#[test]
fn verify_restores_a_copy_of_the_manifest_on_a_full_disk() {
    let (database, _) = written();
    let engine = database.open();
    let path = database.path().join("manifest");
    let good = fs::read(&path).unwrap();
    let mut bytes = good.clone();
    bytes[50] ^= 0x10;
    fs::write(&path, bytes).unwrap();
    let is_refused = |call: &str| matches!(call, "create" | "allocate");
    database
        .files
        .fail(move |call, _| is_refused(call).then_some(std::io::ErrorKind::StorageFull));
    assert_eq!(findings(&*engine).len(), 1);
    assert!(fs::read(&path).unwrap() == good);
    engine.discard_range(&[], None).unwrap();
    assert_eq!(database.data_files().len(), 0);
}

#[test]
fn orphans_are_removed_at_open() {
    let (database, content) = written();
    database.files.take_calls();
    for name in ["00000009.sst", "manifest.new"] {
        fs::write(database.path().join(name), b"a part").unwrap();
    }
    assert_eq!(contents(&*database.open().snapshot()).unwrap(), content);
    assert_eq!(database.data_files().len(), 3);
    assert!(!database.path().join("manifest.new").exists());
    // The disk may still have a record that lists the orphan, although the page cache has not.
    let calls = database.files.take_calls();
    let before = calls.split(|call| call == "remove 00000009.sst").next();
    assert!(before.unwrap().contains(&"sync manifest".to_owned()));
}

#[test]
fn a_directory_of_something_else_is_refused() {
    let database = Database::new();
    fs::create_dir_all(database.path().join("tables")).unwrap();
    assert!(matches!(
        database.try_open(&database.path()),
        Err(Error::Format { .. })
    ));
}

#[test]
fn each_byte_of_a_data_file_is_checked() {
    let (database, content) = written();
    let path = &database.data_files()[1];
    let good = fs::read(path).unwrap();
    for at in 0..good.len() {
        let mut bytes = good.clone();
        bytes[at] ^= 0x10;
        fs::write(path, bytes).unwrap();
        let engine = database.open();
        match contents(&*engine.snapshot()) {
            Ok(found) => assert_eq!(found, content, "{at}"),
            Err(error) => assert!(error.to_string().contains("00000002.sst"), "{at}: {error}"),
        }
        let found = findings(&*engine);
        assert!(
            found.iter().any(|line| line.contains("00000002.sst")),
            "{at}: {found:?}"
        );
        assert!(engine.damage().awaits_compaction, "{at}");
    }
}

#[test]
fn a_missing_data_file_is_named_and_an_empty_one_becomes_a_loss() {
    let (database, _) = written();
    let path = &database.data_files()[1];
    fs::remove_file(path).unwrap();
    assert!(refusal(&database).contains("00000002.sst is missing"));

    fs::write(path, b"").unwrap();
    let engine = database.open();
    assert!(matches!(engine.get(&key(16)), Err(Error::Corrupt { .. })));
    assert!(engine.damage().awaits_compaction);
    compact_until_idle(&*engine);
    merge(&*engine, [16], b"=d").unwrap();
    engine.compact(CompactionGoal::Everything).unwrap();
    drop(engine);

    let engine = database.open();
    let damage = engine.damage();
    assert!(!damage.awaits_compaction);
    assert_eq!(engine.get(&key(9)).unwrap().unwrap(), "a");
    assert!(matches!(engine.get(&key(16)), Err(Error::Lost { .. })));
    assert!(matches!(
        contents(&*engine.snapshot()),
        Err(Error::Lost { .. })
    ));
    assert_eq!(
        engine.snapshot().get_since_loss(&key(15)).unwrap().unwrap(),
        "c"
    );
    assert_eq!(engine.survivors().get(&key(15)).unwrap().unwrap(), "ac");

    engine
        .mark_restored(&damage.lost[0], &(key(15)..key(16)))
        .unwrap();
    drop(engine);
    let engine = database.open();
    assert_eq!(engine.get(&key(15)).unwrap().unwrap(), "ac");
    assert!(matches!(engine.get(&key(14)), Err(Error::Lost { .. })));
    assert_eq!(engine.damage().lost.len(), 2);
}
