//! Databases with a keyring: what their files reveal, and what other keys do to them.

use std::fs;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use backend::{CompactionGoal, Engine, FileRange, Import, Unencrypted};

use crate::support::{Database, Map, Random, compact_until_idle, contents, key, list, merge};

const MARKER: &[u8] = b"a secret of 1815";

/// Ingests rows whose keys and values have the marker.
fn write(engine: &dyn Engine, rows: u32) {
    let (mut ingest, mut random) = (engine.ingest().expect("an ingest"), Random(rows.into()));
    for row in 0..rows {
        let mut value = Vec::from_iter((0..100).map(|_| random.below(256).to_le_bytes()[0]));
        value.extend_from_slice(MARKER);
        let marked = [key(7), MARKER.to_vec(), key(row)].concat();
        ingest.put(&marked, &value).expect("an entry");
    }
    ingest.finish().expect("it is installed");
}

fn files(directory: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let read = |path: PathBuf| {
        let bytes = fs::read(&path).expect("a file");
        (path, bytes)
    };
    list(directory).into_iter().map(read).collect()
}

/// How many files of a directory have the marker.
fn marked_files(directory: &Path) -> usize {
    let has_marker = |bytes: &[u8]| bytes.windows(MARKER.len()).any(|it| it == MARKER);
    files(directory)
        .iter()
        .filter(|(_, bytes)| has_marker(bytes))
        .count()
}

fn all(engine: &dyn Engine) -> Map {
    contents(&*engine.snapshot()).expect("a scan")
}

/// Receives all rows of `source` under another prefix, and does not install them.
fn receive(source: &dyn Engine, target: &dyn Engine) -> Box<dyn Import> {
    let range = |space: u32| FileRange {
        id: 1,
        prefix: space.to_be_bytes(),
        start: Vec::new(),
        end: None,
    };
    let export = source.export_range(&range(7)).expect("an export");
    let mut import = target.import_range(&range(8)).expect("an import");
    while let Some(cursor) = import.cursor() {
        let chunk = export.read(cursor, 32 << 10).expect("a chunk");
        let added = import.add(&chunk, &mut |_, _| ControlFlow::Continue(()));
        added.expect("a good chunk");
    }
    import
}

#[test]
fn a_marker_is_in_each_file_of_a_plain_database_and_in_none_of_an_encrypted_one() {
    for (keyring, expected) in [(None, [4, 3]), (Some(1), [0, 0])] {
        let database = Database::new().with_keyring(keyring);
        let (engine, checkpoint) = (database.open(), database.root.path().join("checkpoint"));
        write(&*engine, 4_000);
        write(&*engine, 10);
        engine.compact(CompactionGoal::Everything).unwrap();
        write(&*engine, 20);
        engine.checkpoint(&checkpoint).unwrap();
        let _unfinished = receive(&*engine, &*engine);
        // A compaction, an ingest and the import have a file each, and the manifest has bounds.
        let found = [marked_files(&database.path()), marked_files(&checkpoint)];
        assert_eq!(found, expected);
    }
}

#[test]
fn the_marker_leaves_the_manifest_at_open_and_the_data_files_by_compaction() {
    let database = Database::new();
    let engine = database.open();
    write(&*engine, 4_000);
    write(&*engine, 10);
    let content = all(&*engine);
    assert_eq!(marked_files(&database.path()), 3);
    drop(engine);
    let database = database.with_keyring(Some(1));
    let engine = database.open();
    assert_eq!(
        (marked_files(&database.path()), engine.unencrypted().files),
        (2, 2)
    );
    compact_until_idle(&*engine);
    assert_eq!(marked_files(&database.path()), 0);
    assert_eq!(engine.unencrypted(), Unencrypted::default());
    drop(engine);
    database.files.take_calls();
    let engine = database.open();
    assert_eq!(database.files.take_calls(), ["open manifest"]);
    assert!(all(&*engine) == content);
    assert_eq!(
        engine.verify(&AtomicBool::new(false)).unwrap().damage,
        [""; 0]
    );
}

#[test]
fn a_missing_or_wrong_key_changes_no_file() {
    let mut database = Database::new().with_keyring(Some(1));
    write(&*database.open(), 10);
    // An open that succeeds removes the orphan, and repairs the manifest.
    fs::write(database.path().join("00000009.sst"), b"orphan").unwrap();
    let manifest = database.path().join("manifest");
    let mut bytes = fs::read(&manifest).unwrap();
    bytes[60] ^= 1;
    fs::write(&manifest, bytes).unwrap();
    let before = files(&database.path());
    for keyring in [None, Some(2)] {
        database = database.with_keyring(keyring);
        let error = database.try_open(&database.path()).err().unwrap();
        assert!(
            error.is_wrong_key() && error.to_string().contains("manifest"),
            "{error}"
        );
        assert!(files(&database.path()) == before);
    }
    let database = database.with_keyring(Some(1));
    assert_eq!(all(&*database.open()).len(), 10);
    assert_eq!(database.data_files().len(), 1);
}

#[test]
fn the_first_open_with_a_keyring_may_fail_at_each_call() {
    for failing in 0.. {
        let database = Database::new();
        write(&*database.open(), 10);
        let database = database.with_keyring(Some(1));
        let calls = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&calls);
        database.files.fail(move |_, _| {
            (counted.fetch_add(1, SeqCst) == failing).then_some(ErrorKind::StorageFull)
        });
        drop(database.try_open(&database.path()));
        database.files.heal();
        assert_eq!(all(&*database.open()).len(), 10, "call {failing}");
        assert_eq!(marked_files(&database.path()), 1, "call {failing}");
        if calls.load(SeqCst) <= failing {
            assert!(failing > 3);
            break;
        }
    }
}

#[test]
fn an_encrypted_manifest_is_replaced_as_it_grows() {
    let database = Database::new().with_keyring(Some(1));
    for round in 0..4 {
        let engine = database.open();
        for number in 100 * round..100 * (round + 1) {
            merge(&*engine, [number], b"a").unwrap();
        }
        assert_eq!(
            engine.verify(&AtomicBool::new(false)).unwrap().damage,
            [""; 0]
        );
    }
    let calls = database.files.take_calls();
    assert!(calls.iter().filter(|it| it.starts_with("rename")).count() > 1);
    assert_eq!(all(&*database.open()).len(), 400);
}
