//! C24 to C30: checkpoints, verification, opening and closing, statistics.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::engine_under_test::{EngineUnderTest, FaultKind};
use super::fixtures::{
    Checked, can, contents, expect, faults, key, needs, open, put_numbers, settle, some, value,
};
use super::report::{Failure, ensure};
use crate::capability::Capability;
use crate::engine::{CompactionGoal, Progress, Reclaimed};
use crate::error::Error;
use crate::gc::KeepAll;
use crate::open::OpenOptions;

pub(super) fn checkpoint_opens_with_its_content(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::Checkpoints)?;
    let engine = open(under_test)?;
    put_numbers(&*engine, 0..300, 0, 200)?;
    settle(&*engine)?;
    put_numbers(&*engine, 100..400, 1, 200)?;
    let then = contents(&*engine.snapshot())?;
    engine.checkpoint(&under_test.directory(1))?;
    put_numbers(&*engine, 0..400, 2, 200)?;
    engine.compact(CompactionGoal::Everything)?;
    let now = contents(&*engine.snapshot())?;
    let options = OpenOptions::new(under_test.directory(1));
    let copy = under_test.factory().open(&options, Arc::new(KeepAll))?;
    expect(&*copy, &then, "the checkpoint")?;
    put_numbers(&*copy, 0..400, 3, 200)?;
    copy.compact(CompactionGoal::Everything)?;
    expect(&*engine, &now, "the original, after its checkpoint changed")?;
    copy.close()?;
    drop(copy);
    let report = engine.verify(&AtomicBool::new(false))?;
    ensure!(
        report.damage.is_empty(),
        "a checkpoint damaged the original: {:?}",
        report.damage
    );
    Ok(())
}

pub(super) fn checkpoint_wants_an_empty_place(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::Checkpoints)?;
    let engine = open(under_test)?;
    put_numbers(&*engine, 0..3, 0, 20)?;
    engine.checkpoint(&under_test.directory(1))?;
    let again = engine.checkpoint(&under_test.directory(1));
    ensure!(
        matches!(again, Err(Error::NotEmpty { .. })),
        "a checkpoint over another gave {again:?}"
    );
    let onto_itself = engine.checkpoint(&under_test.directory(0));
    ensure!(
        onto_itself.is_err(),
        "a checkpoint onto its own database was made"
    );
    expect(&*engine, &contents(&*engine.snapshot())?, "afterwards")
}

pub(super) fn verify_accepts_good_data(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    put_numbers(&*engine, 0..500, 0, 200)?;
    put_numbers(&*engine, 200..700, 1, 200)?;
    let report = engine.verify(&AtomicBool::new(false))?;
    ensure!(
        report.complete && report.damage.is_empty(),
        "good data was not accepted: {report:?}"
    );
    ensure!(
        (700..=1_000).contains(&report.entries),
        "{} entries were checked where 700 are alive and 1000 were put",
        report.entries
    );
    let mut read = 0;
    let report =
        engine.verify_with_progress(&AtomicBool::new(false), &mut |bytes| read += bytes)?;
    ensure!(
        report.complete && (read == 0 || read == report.bytes),
        "the progress adds up to {read} bytes, but the report is {report:?}"
    );
    let damage = damage_by_file(&*engine)?;
    ensure!(damage.is_empty(), "good files were refused: {damage:?}");
    let cancelled = engine.verify(&AtomicBool::new(true))?;
    ensure!(
        !cancelled.complete,
        "a cancelled verification says that it is complete"
    );
    Ok(())
}

/// What the verifications of all live files find.
fn damage_by_file(engine: &dyn crate::Engine) -> Result<Vec<String>, Error> {
    let mut damage = Vec::new();
    for file in engine.live_files()? {
        let report = engine.verify_file(file.number, &AtomicBool::new(false), &mut |_| {})?;
        if !report.complete {
            damage.push(format!("file {} was not read to its end", file.number));
        }
        damage.extend(report.damage);
    }
    Ok(damage)
}

pub(super) fn damage_is_found(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::Checksums)?;
    let faults = faults(under_test, FaultKind::FlipByte)?;
    let (mut answered, mut found) = (0, 0);
    for seed in 0..12 {
        let directory = under_test.directory(u32::try_from(seed).unwrap_or(0));
        let options = OpenOptions::new(&directory);
        let engine = under_test.factory().open(&options, Arc::new(KeepAll))?;
        put_numbers(&*engine, 0..400, 0, 200)?;
        engine.close()?;
        drop(engine);
        ensure!(
            faults.flip_byte(&directory, seed),
            "seed {seed}: nothing to damage"
        );
        let engine = match under_test.factory().open(&options, Arc::new(KeepAll)) {
            Ok(engine) => engine,
            Err(Error::Corrupt { .. } | Error::Format { .. } | Error::Io { .. }) => {
                found += 1;
                continue;
            }
            Err(other) => return Err(other.into()),
        };
        let mut damaged = 0;
        for number in 0..400 {
            match engine.get(&key(number)) {
                Ok(found) => {
                    ensure!(
                        found == some(&value(number, 0, 200)),
                        "seed {seed}: a wrong value for key {number}"
                    );
                    answered += 1;
                }
                Err(Error::Corrupt { .. } | Error::Io { .. }) => damaged += 1,
                Err(other) => return Err(other.into()),
            }
        }
        let report = engine.verify(&AtomicBool::new(false))?;
        // The byte may have been one of those that hold nothing.
        ensure!(
            damaged == 0 || !report.damage.is_empty(),
            "seed {seed}: {damaged} keys are damaged, and the verification found nothing"
        );
        ensure!(
            damaged == 0 || !damage_by_file(&*engine)?.is_empty(),
            "seed {seed}: {damaged} keys are damaged, and no file is"
        );
        found += report.damage.len();
    }
    ensure!(answered > 0, "no undamaged key could be read in any round");
    ensure!(found > 0, "no damage was found in any round");
    Ok(())
}

pub(super) fn damage_does_not_spread(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::Salvage)?;
    let faults = faults(under_test, FaultKind::FlipByte)?;
    let mut opened = 0;
    for seed in 0..8 {
        let directory = under_test.directory(u32::try_from(seed).unwrap_or(0));
        let options = OpenOptions::new(&directory);
        let engine = under_test.factory().open(&options, Arc::new(KeepAll))?;
        for generation in 0..3 {
            put_numbers(&*engine, 0..400, generation, 200)?;
        }
        engine.close()?;
        drop(engine);
        ensure!(
            faults.flip_byte(&directory, seed),
            "seed {seed}: nothing to damage"
        );
        let engine = match under_test.factory().open(&options, Arc::new(KeepAll)) {
            Ok(engine) => engine,
            Err(Error::Corrupt { .. } | Error::Format { .. } | Error::Io { .. }) => continue,
            Err(other) => return Err(other.into()),
        };
        opened += 1;
        // Some steps may fail before the damage is out of the way.
        let mut left = 200;
        for generation in 0..80 {
            put_numbers(&*engine, 1_000..1_010, generation, 200)?;
            while left > 0 && engine.compact(CompactionGoal::Due).is_err() {
                left -= 1;
            }
        }
        // An engine may learn of damage only when somebody reads it.
        for number in 0..400 {
            drop(engine.get(&key(number)));
        }
        while left > 0 && !matches!(engine.compact(CompactionGoal::Due), Ok(Progress::Idle)) {
            left -= 1;
        }
        ensure!(left > 0, "seed {seed}: compactions fail for ever");
        let survivors = engine.survivors();
        for number in 0..400 {
            let expected = some(&value(number, 2, 200));
            match engine.get(&key(number)) {
                Ok(found) => ensure!(
                    found == expected && survivors.get(&key(number))? == expected,
                    "seed {seed}: a wrong value for key {number}"
                ),
                Err(Error::Corrupt { .. } | Error::Lost { .. }) => {
                    let left = survivors.get(&key(number))?;
                    ensure!(
                        left != expected,
                        "seed {seed}: key {number} is readable and fails"
                    );
                }
                Err(other) => return Err(other.into()),
            }
        }
        put_numbers(&*engine, 0..400, 9, 200)?;
        for number in 0..400 {
            ensure!(
                engine.get(&key(number))? == some(&value(number, 9, 200)),
                "seed {seed}: key {number}, written after the damage"
            );
        }
    }
    ensure!(opened > 0, "no damaged database could be opened");
    Ok(())
}

pub(super) fn open_makes_and_locks(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    ensure!(
        contents(&*engine.snapshot())?.is_empty(),
        "a new database is not empty"
    );
    match open(under_test) {
        Err(Failure::Broken { reason }) if reason.contains("in use") => {}
        Err(other) => return Err(other),
        Ok(_) => return Err(Failure::broken("a database was opened twice")),
    }
    put_numbers(&*engine, 0..3, 0, 20)?;
    drop(engine);
    let engine = open(under_test)?;
    ensure!(
        contents(&*engine.snapshot())?.len() == 3,
        "dropped without close, and the data is not there"
    );
    Ok(())
}

pub(super) fn close_refuses_and_releases(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    put_numbers(&*engine, 0..3, 0, 20)?;
    let batch = engine.ingest()?;
    let early = engine.close();
    ensure!(
        matches!(early, Err(Error::IngestInProgress)),
        "closed under an ingest: {early:?}"
    );
    batch.abort();
    let snapshot = engine.snapshot();
    engine.close()?;
    engine.close()?;
    let closed = |what: &str, refused: bool| {
        if refused {
            Ok(())
        } else {
            Err(Failure::broken(format!("{what} works on a closed engine")))
        }
    };
    closed("get", matches!(engine.get(&key(0)), Err(Error::Closed)))?;
    closed("ingest", matches!(engine.ingest(), Err(Error::Closed)))?;
    closed(
        "compact",
        matches!(engine.compact(CompactionGoal::Due), Err(Error::Closed)),
    )?;
    closed(
        "a new snapshot",
        matches!(engine.snapshot().get(&key(0)), Err(Error::Closed)),
    )?;
    if can(under_test, Capability::Discards) {
        closed(
            "discard_range",
            matches!(engine.discard_range(&key(0), None), Err(Error::Closed)),
        )?;
    }
    if can(under_test, Capability::Checkpoints) {
        closed(
            "checkpoint",
            matches!(
                engine.checkpoint(&under_test.directory(1)),
                Err(Error::Closed)
            ),
        )?;
    }
    ensure!(
        snapshot.get(&key(1))? == some(&value(1, 0, 20)),
        "a snapshot from before the close is not readable"
    );
    ensure!(
        open(under_test).is_err(),
        "opened again while a snapshot lives"
    );
    drop(snapshot);
    let again = open(under_test)?;
    ensure!(
        again.get(&key(2))? == some(&value(2, 0, 20)),
        "the data after close and open"
    );
    Ok(())
}

pub(super) fn statistics_follow_the_data(under_test: &dyn EngineUnderTest) -> Checked {
    let options = OpenOptions {
        cache_bytes: 256 * 1_024,
        ..OpenOptions::new(under_test.directory(0))
    };
    let engine = under_test.factory().open(&options, Arc::new(KeepAll))?;
    let empty = engine.stats();
    ensure!(
        empty.entries == 0 && empty.ingests == 0,
        "a new database counts {empty:?}"
    );
    for generation in 0..5 {
        put_numbers(&*engine, 0..1_000, generation, 500)?;
    }
    let full = engine.stats();
    ensure!(
        (1_000..=5_000).contains(&full.entries) && full.ingests == 5,
        "after 5 ingests of the same 1000 keys: {full:?}"
    );
    ensure!(
        full.disk_bytes > 400_000,
        "0.5 MB of living data take {} bytes",
        full.disk_bytes
    );
    ensure!(full.files > 0 && full.runs > 0, "after 5 ingests: {full:?}");
    let steps = settle(&*engine)?;
    let last = engine.compact(CompactionGoal::Everything)?;
    let compacted = engine.stats();
    ensure!(
        compacted.runs <= 1 && compacted.entries == 1_000,
        "after compaction: {compacted:?}"
    );
    ensure!(
        (steps == 0 && last == Progress::Idle)
            || (compacted.compactions > 0 && compacted.compaction_written_bytes > 0),
        "after compaction: {compacted:?}"
    );
    for number in 0..1_000 {
        engine.get(&key(number))?;
    }
    let cached = engine.stats().cache_bytes;
    ensure!(
        cached <= options.cache_bytes,
        "the cache holds {cached} of {} bytes",
        options.cache_bytes
    );
    Ok(())
}

/// Nobody may take for done what an engine cannot do.
pub(super) fn what_is_missing_is_said(under_test: &dyn EngineUnderTest) -> Checked {
    let factory = under_test.factory();
    for warning in crate::feature_warnings(factory) {
        // Such an engine keeps the contract. The line goes past the harness, which hides what passing tests print.
        let line = format!("warning: engine {}: {warning}\n", factory.name());
        std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes()).ok();
    }
    let engine = open(under_test)?;
    put_numbers(&*engine, 0..300, 0, 100)?;
    let before = contents(&*engine.snapshot())?;
    if !can(under_test, Capability::Checkpoints) {
        let made = engine.checkpoint(&under_test.directory(1));
        let missing = Capability::Checkpoints;
        ensure!(
            matches!(&made, Err(Error::Unsupported { missing: said }) if *said == missing),
            "an engine without checkpoints returned {made:?}"
        );
        let there = under_test.factory().open(
            &OpenOptions::new(under_test.directory(1)),
            Arc::new(KeepAll),
        )?;
        ensure!(
            contents(&*there.snapshot())?.is_empty(),
            "a rejected checkpoint exists"
        );
    }
    if !can(under_test, Capability::Discards) {
        let freed = engine.discard_range(&key(400), None)?;
        let pending = engine.stats().pending_discards;
        ensure!(
            freed == Reclaimed::default() && pending == 0,
            "an engine without discards reclaimed {freed:?}, and {pending} are pending"
        );
    }
    if !can(under_test, Capability::CompactionSteps) {
        let done = engine.compact(CompactionGoal::Due)?;
        ensure!(
            done == Progress::Idle,
            "an engine that compacts by itself did a step when it was asked: {done:?}"
        );
    }
    expect(&*engine, &before, "after all that")
}
