//! A disk that refuses a call in the middle of an install.

use std::io::ErrorKind;

use backend::{Engine, Error, Health};
use rstest::rstest;

use crate::support::{Database, contents, copy_directory, key, merge};

/// Fills a third of the manifest's room, so that some of these ingests need a new manifest.
fn ingest_long_key(engine: &dyn Engine, operand: &[u8]) -> Result<(), Error> {
    let mut ingest = engine.ingest()?;
    ingest.merge(&[7; 6_000], operand)?;
    ingest.finish().map(drop)
}

fn value(engine: &dyn Engine) -> Vec<u8> {
    engine
        .get(&[7; 6_000])
        .expect("a read")
        .unwrap_or_default()
        .to_vec()
}

#[rstest]
fn an_ingest_survives_the_failure_of_each_call(
    #[values(0, 1, 2)] earlier_ingests: usize,
    #[values(1, 2, usize::MAX)] failures: usize,
) {
    for first_failure in 0.. {
        let database = Database::new();
        let engine = database.open();
        (0..earlier_ingests).for_each(|_| ingest_long_key(&*engine, b"a").unwrap());
        let before = value(&*engine);
        let mut calls = 0_usize..;
        let failing = first_failure..failures.saturating_add(first_failure);
        database.files.take_calls();
        database
            .files
            .fail(move |_, _| failing.contains(&calls.next()?).then_some(ErrorKind::Other));
        let result = ingest_long_key(&*engine, b"b");
        let calls = database.files.take_calls();
        database.files.heal();
        let with_it = [&*before, b"b"].concat();
        let mut expected = if result.is_ok() {
            with_it.clone()
        } else {
            before
        };
        assert_eq!(value(&*engine), expected, "{calls:?}");
        assert_eq!(engine.health() == Health::Ok, result.is_ok());

        // A crash now leaves the ingest whole or not at all.
        let crashed = database.root.path().join("crashed");
        copy_directory(&database.path(), &crashed);
        let found = value(&*database.try_open(&crashed).unwrap());
        assert!(found == expected || found == with_it, "{calls:?}");

        merge(&*engine, [1], b"a shorter record").unwrap();
        ingest_long_key(&*engine, b"c").unwrap();
        expected.push(b'c');
        assert_eq!(engine.health(), Health::Ok);
        assert_eq!(
            database.data_files().len() as u64,
            engine.stats().files,
            "{calls:?}"
        );
        drop(engine);
        assert_eq!(value(&*database.open()), expected, "{calls:?}");
        if calls.len() <= first_failure {
            assert_eq!(
                calls.contains(&"rename manifest.new".to_owned()),
                earlier_ingests != 1
            );
            break;
        }
    }
}

#[test]
fn all_data_can_be_discarded_on_a_full_disk() {
    let database = Database::new();
    let engine = database.open();
    let table = |number: u8| [number; 500];
    for number in 0..100 {
        let mut ingest = engine.ingest().unwrap();
        ingest.put(&table(number), b"a").unwrap();
        ingest.finish().unwrap();
    }
    let is_refused = |call: &str| matches!(call, "create" | "allocate");
    database
        .files
        .fail(move |call, _| is_refused(call).then_some(ErrorKind::StorageFull));
    for number in 0..100 {
        let reclaimed = engine
            .discard_range(&[number], Some(&[number + 1]))
            .unwrap();
        assert!(reclaimed.bytes > 0);
    }
    assert_eq!(database.data_files().len(), 0);
    drop(engine);
    assert_eq!(database.open().stats().files, 0);
}

#[rstest]
fn installs_that_wait_for_a_record_share_its_fate_or_the_next(#[values(false, true)] fails: bool) {
    let database = Database::new();
    let engine = database.open();
    merge(&*engine, [0], b"a").unwrap();
    database.files.take_calls();
    let results: Vec<_> = std::thread::scope(|scope| {
        let held = database.files.hold_manifest_syncs();
        let engine = &*engine;
        let writers: Vec<_> = (1..=8)
            .map(|it| scope.spawn(move || merge(engine, [it], b"a")))
            .collect();
        database.files.wait_for(8, "sync directory");
        let mut fails = fails;
        database.files.fail(move |call, name| {
            let is_record = call == "sync" && name.starts_with("manifest");
            (is_record && std::mem::take(&mut fails)).then_some(ErrorKind::Other)
        });
        drop(held);
        writers
            .into_iter()
            .map(|writer| writer.join().unwrap().is_ok())
            .collect()
    });
    assert_eq!(results.contains(&false), fails);
    merge(&*engine, [9], b"a").unwrap();
    let installed = (1..)
        .zip(results)
        .filter_map(|(number, is_ok)| is_ok.then_some(number));
    let expected: Vec<_> = [0]
        .into_iter()
        .chain(installed)
        .chain([9])
        .map(key)
        .collect();
    let keys =
        |engine: &dyn Engine| Vec::from_iter(contents(&*engine.snapshot()).unwrap().into_keys());
    assert_eq!(keys(&*engine), expected);
    drop(engine);
    assert_eq!(keys(&*database.open()), expected);
}
