//! C41 and C42: ranges that move between two databases as files.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::engine_under_test::EngineUnderTest;
use super::fixtures::{Checked, Model, expect, expect_in, ingest, open, reopen, settle, value};
use super::report::{Failure, ensure};
use crate::changes::Visited;
use crate::engine::files::{Export, FileRange, Import};
use crate::engine::{CompactionGoal, Engine};
use crate::error::Error;
use crate::gc::KeepAll;
use crate::open::OpenOptions;

pub(super) const SOURCE: [u8; 4] = [0, 0, 0, 7];
pub(super) const TARGET: [u8; 4] = [0, 0, 1, 0];

/// The numbers of the keys that move, among `0..KEYS`.
const MOVED: Range<u32> = 110..290;
const KEYS: u32 = 400;

pub(super) const CHUNK_BYTES: usize = 8 << 10;

fn key(prefix: [u8; 4], number: u32) -> Vec<u8> {
    [prefix, number.to_be_bytes()].concat()
}

pub(super) fn moved(prefix: [u8; 4]) -> FileRange {
    FileRange {
        id: 1,
        prefix,
        start: MOVED.start.to_be_bytes().to_vec(),
        end: Some(MOVED.end.to_be_bytes().to_vec()),
    }
}

/// Puts keys, or without a generation deletes them.
pub(super) fn write(
    (engine, model): (&dyn Engine, &mut Model),
    prefix: [u8; 4],
    numbers: impl Iterator<Item = u32>,
    generation: Option<u32>,
) -> Checked {
    let change = |number| {
        let value = generation.map(|generation| value(number, generation, 200));
        (key(prefix, number), value)
    };
    let changes = BTreeMap::from_iter(numbers.map(change));
    ingest(engine, &changes)?;
    for (key, value) in changes {
        match value {
            Some(value) => model.insert(key, value),
            None => model.remove(&key),
        };
    }
    Ok(())
}

/// A second database with several runs, and what an import of its moved keys must read.
pub(super) fn source(under_test: &dyn EngineUnderTest) -> Checked<(Arc<dyn Engine>, Model)> {
    let options = OpenOptions::new(under_test.directory(1));
    let engine = under_test.factory().open(&options, Arc::new(KeepAll))?;
    let mut model = Model::new();
    write((&*engine, &mut model), SOURCE, 0..KEYS, Some(0))?;
    write(
        (&*engine, &mut model),
        SOURCE,
        (0..KEYS).step_by(3),
        Some(1),
    )?;
    write((&*engine, &mut model), SOURCE, (0..KEYS).step_by(7), None)?;
    let renamed = MOVED.filter_map(|number| {
        let value = model.remove(&key(SOURCE, number))?;
        Some((key(TARGET, number), value))
    });
    let renamed = renamed.collect();
    Ok((engine, renamed))
}

pub(super) fn add(import: &mut dyn Import, chunk: &[u8]) -> Result<(), Error> {
    import.add(chunk, &mut |_, _| ControlFlow::Continue(()))
}

/// Adds all chunks, and returns them.
fn copy(export: &dyn Export, import: &mut dyn Import) -> Result<Vec<Vec<u8>>, Error> {
    let mut chunks = Vec::new();
    while let Some(cursor) = import.cursor() {
        let chunk = export.read(cursor, CHUNK_BYTES)?;
        add(import, &chunk)?;
        chunks.push(chunk);
    }
    Ok(chunks)
}

fn receive(source: &dyn Engine, target: &dyn Engine) -> Result<Box<dyn Import>, Error> {
    let mut import = target.import_range(&moved(TARGET))?;
    copy(&*source.export_range(&moved(SOURCE))?, &mut *import)?;
    Ok(import)
}

pub(super) fn an_import_reads_as_its_export(under_test: &dyn EngineUnderTest) -> Checked {
    let ((source, model), target) = (source(under_test)?, open(under_test)?);
    let export = source.export_range(&moved(SOURCE))?;
    write((&*source, &mut Model::new()), SOURCE, 0..KEYS, Some(2))?;
    source.compact(CompactionGoal::Everything)?;
    let mut import = target.import_range(&moved(TARGET))?;
    copy(&*export, &mut *import)?;
    expect_in(&*import.snapshot()?, &model, "in the import")?;
    expect(&*target, &Model::new(), "before the install")?;
    import.into_ingest()?.finish()?;
    expect(&*target, &model, "after the install")?;
    let target = reopen(under_test, target)?;
    expect(&*target, &model, "after a reopen")?;
    let damage = target.verify(&AtomicBool::new(false))?.damage;
    ensure!(damage.is_empty(), "the imported files have {damage:?}");
    settle(&*target)?;
    target.compact(CompactionGoal::Everything)?;
    expect(&*target, &model, "after compactions")
}

pub(super) fn an_export_has_only_its_range(under_test: &dyn EngineUnderTest) -> Checked {
    let ((source, model), target) = (source(under_test)?, open(under_test)?);
    let export = source.export_range(&moved(SOURCE))?;
    let mut import = target.import_range(&moved(TARGET))?;
    let mut seen = Vec::new();
    while let Some(cursor) = import.cursor() {
        let chunk = export.read(cursor, CHUNK_BYTES)?;
        ensure!(
            chunk == export.read(cursor, CHUNK_BYTES)?,
            "a cursor gave two different chunks"
        );
        import.add(&chunk, &mut |key, _| {
            seen.push(key.to_vec());
            ControlFlow::Continue(())
        })?;
    }
    let keys = key(TARGET, MOVED.start)..key(TARGET, MOVED.end);
    ensure!(
        seen.iter().all(|key| keys.contains(key)),
        "a key outside of the range was sent"
    );
    ensure!(
        model.keys().all(|key| seen.contains(key)),
        "the check did not see every key"
    );
    Ok(())
}

pub(super) fn an_import_replaces_its_range_below_its_ingest(
    under_test: &dyn EngineUnderTest,
) -> Checked {
    let ((source, imported), target) = (source(under_test)?, open(under_test)?);
    let mut model = Model::new();
    write((&*target, &mut model), TARGET, 0..KEYS, Some(5))?;
    write((&*target, &mut model), TARGET, (0..KEYS).step_by(2), None)?;
    let (before, snapshot) = (model.clone(), target.snapshot());
    let mut ingest = receive(&*source, &*target)?.into_ingest()?;
    for number in MOVED {
        model.remove(&key(TARGET, number));
    }
    model.extend(imported);
    for number in [5, 200, 395] {
        ingest.put(&key(TARGET, number), b"above")?;
        model.insert(key(TARGET, number), b"above".to_vec());
        ingest.delete(&key(TARGET, number + 1))?;
        model.remove(&key(TARGET, number + 1));
    }
    expect(&*target, &before, "before the install")?;
    ingest.finish()?;
    expect_in(&*snapshot, &before, "in an older snapshot")?;
    drop(snapshot);
    write((&*target, &mut model), TARGET, 150..160, Some(6))?;
    expect(&*target, &model, "after the install")?;
    settle(&*target)?;
    expect(&*reopen(under_test, target)?, &model, "after a reopen")
}

pub(super) fn imported_keys_are_changes(under_test: &dyn EngineUnderTest) -> Checked {
    let ((source, model), target) = (source(under_test)?, open(under_test)?);
    write((&*target, &mut Model::new()), TARGET, 0..KEYS, Some(5))?;
    let import = receive(&*source, &*target)?;
    // The install counts, not the arrival of the chunks. An engine without changes owes nothing.
    let Some(sequence) = target.sequence() else {
        return Ok(());
    };
    import.into_ingest()?.finish()?;
    let mut found = BTreeSet::new();
    if let Some(changes) = target.changes_since(sequence) {
        changes.visit(&key(TARGET, 0), &key(TARGET, KEYS), &mut |key, visited| {
            if let Visited::Changed(_) = visited {
                found.insert(key.to_vec());
            }
            ControlFlow::Continue(())
        })?;
    }
    let missing = model.keys().filter(|key| !found.contains(*key)).count();
    ensure!(
        missing == 0,
        "{missing} imported keys are not shown as changed"
    );
    Ok(())
}

pub(super) fn bad_chunks_are_refused(under_test: &dyn EngineUnderTest) -> Checked {
    let ((source, _), target) = (source(under_test)?, open(under_test)?);
    let export = source.export_range(&moved(SOURCE))?;
    let chunks = copy(&*export, &mut *target.import_range(&moved(TARGET))?)?;
    let [first, second, ..] = &chunks[..] else {
        return Err(Failure::broken(
            "an export ignores the size of chunks".to_owned(),
        ));
    };
    let other = FileRange {
        id: 2,
        ..moved(SOURCE)
    };
    let mut bad = vec![
        (
            "of another transfer",
            source.export_range(&other)?.read(&[], CHUNK_BYTES)?,
        ),
        ("out of order", second.clone()),
    ];
    for at in (0..first.len()).step_by(397).chain([first.len() - 1]) {
        let flip = |(place, byte): (usize, &u8)| byte ^ u8::from(place == at);
        bad.push(("damaged", first.iter().enumerate().map(flip).collect()));
        bad.push(("truncated", first.iter().take(at).copied().collect()));
    }
    for (how, chunk) in bad {
        let mut import = target.import_range(&moved(TARGET))?;
        let added = add(&mut *import, &chunk);
        ensure!(
            matches!(added, Err(Error::Corrupt { .. })),
            "a chunk that is {how} gave {added:?}"
        );
        ensure!(
            add(&mut *import, first).is_err() && import.into_ingest().is_err(),
            "an import went on after a chunk that is {how}"
        );
    }
    let mut import = target.import_range(&moved(TARGET))?;
    let refused = import.add(first, &mut |_, _| ControlFlow::Break(()));
    ensure!(refused.is_err(), "an import ignores its check");
    let mut import = target.import_range(&moved(TARGET))?;
    add(&mut *import, first)?;
    ensure!(
        import.into_ingest().is_err(),
        "an import ends without its last chunk"
    );
    expect(&*target, &Model::new(), "after refusals")
}

pub(super) fn an_unfinished_import_leaves_nothing(under_test: &dyn EngineUnderTest) -> Checked {
    let ((source, _), target) = (source(under_test)?, open(under_test)?);
    let mut model = Model::new();
    write((&*target, &mut model), TARGET, 0..KEYS, Some(5))?;
    let before = target.stats().disk_bytes;
    drop(receive(&*source, &*target)?);
    receive(&*source, &*target)?.into_ingest()?.abort();
    expect(&*target, &model, "after an abort")?;
    let unfinished = receive(&*source, &*target)?;
    target.close()?;
    drop((target, unfinished));
    let target = open(under_test)?;
    let after = target.stats().disk_bytes;
    ensure!(after <= before, "{before} bytes have become {after}");
    expect(&*target, &model, "after a reopen")
}
