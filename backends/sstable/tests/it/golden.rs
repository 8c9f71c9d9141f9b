//! Databases that releases have written. Every later release must open them, so never change one.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use backend::{CompactionGoal, Error};
use backend_sstable::{Sizes, SstableFactory};

use crate::support::{Database, Map, compact_until_idle, contents, copy_directory, key, merge};

const KEYS: u32 = 600;

fn golden(format_version: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/databases/version-{format_version}"))
}

fn value(number: u32) -> Vec<u8> {
    format!(
        "{:x}",
        u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    )
    .into_bytes()
}

/// Writes a database whose manifest has each kind of edit, and whose SSTables each kind of entry.
fn write(keyring: Option<u64>) -> Result<Database, Box<dyn std::error::Error>> {
    let mut sizes = Sizes::default();
    sizes.group_bytes = 2_000;
    let mut database = Database::with_sizes(sizes).with_keyring(keyring);
    let engine = database.open();
    merge(&*engine, 1_000..1_010, b"lost")?;
    drop(engine);
    std::fs::write(database.path().join("00000001.sst"), b"")?;
    let engine = database.open();
    assert!(engine.get(&key(1_000)).is_err());
    let mut ingest = engine.ingest()?;
    (0..KEYS).try_for_each(|number| ingest.put(&key(number), &value(number)))?;
    ingest.finish()?;
    compact_until_idle(&*engine);
    engine.discard_range(&key(100), Some(&key(400)))?;
    compact_until_idle(&*engine);
    // With larger sizes, groups are joined again.
    drop(engine);
    database.factory = SstableFactory::default();
    let engine = database.open();
    compact_until_idle(&*engine);
    merge(
        &*engine,
        (0..100).chain(400..KEYS).filter(|it| it % 3 == 0),
        b"+",
    )?;
    let mut ingest = engine.ingest()?;
    (50..60).try_for_each(|number| ingest.delete(&key(number)))?;
    ingest.merge(&key(1_005), b"since")?;
    ingest.finish()?;
    Ok(database)
}

fn check(directory: &Path, keyring: Option<u64>) -> Result<(), Error> {
    let database = Database::new().with_keyring(keyring);
    copy_directory(directory, &database.path());
    let engine = database.open();
    let numbers = (0..50).chain(60..100).chain(400..KEYS);
    let entry = |it| {
        (
            key(it),
            [value(it), Vec::from_iter((it % 3 == 0).then_some(b'+'))].concat(),
        )
    };
    let mut expected: Map = numbers.map(entry).collect();
    expected.insert(key(1_005), b"since".to_vec());
    let mut properties = Vec::new();
    engine
        .snapshot()
        .visit_sstables(&key(1_005), &key(1_006), &mut |_, sstable| {
            properties.push(sstable.properties.to_vec());
        });
    assert_eq!(properties, [b"1"]);
    let findings = engine.verify(&AtomicBool::new(false))?.damage;
    assert!(
        findings.iter().all(|line| line.contains("were lost")),
        "{findings:?}"
    );
    for _ in 0..2 {
        assert_eq!(contents(&*engine.survivors())?, expected);
        assert!(matches!(engine.get(&key(1_005)), Err(Error::Lost { .. })));
        engine.compact(CompactionGoal::Everything)?;
    }
    Ok(())
}

#[test]
fn a_database_of_format_version_1_opens() {
    check(&golden(1), None).unwrap();
    check(&golden(1), Some(1)).unwrap();
}

/// `UPDATE_GOLDENFILES=1` has written it.
#[test]
fn an_encrypted_database_of_format_version_2_opens() {
    let database = write(Some(1)).unwrap();
    check(&database.path(), Some(1)).unwrap();
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !golden(2).exists() {
        copy_directory(&database.path(), &golden(2));
    }
    check(&golden(2), Some(1)).unwrap();
}

/// A new format version gets its directory from here, with `UPDATE_GOLDENFILES=1`.
#[test]
fn this_release_writes_a_database_with_the_same_content() {
    let database = write(None).unwrap();
    check(&database.path(), None).unwrap();
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() && !golden(1).exists() {
        copy_directory(&database.path(), &golden(1));
    }
}
