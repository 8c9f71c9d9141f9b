//! C14, C15, C29: a disk that says no, and then yes again.

use std::sync::Arc;

use super::engine_under_test::{EngineUnderTest, FaultKind, WriteFault};
use super::fixtures::{
    Checked, can, contents, expect, faults, key, needs, open, put_numbers, settle, some, value,
};
use super::report::{Failure, ensure};
use crate::capability::Capability;
use crate::engine::{CompactionGoal, Health, Progress};
use crate::error::Error;
use crate::gc::KeepAll;
use crate::open::OpenOptions;

/// Fails ingests, reads on, lets them go on.
fn ingest_resumes(under_test: &dyn EngineUnderTest, fault: WriteFault) -> Checked {
    needs(under_test, Capability::Resume)?;
    let faults = faults(under_test, FaultKind::RefuseWrites)?;
    let engine = open(under_test)?;
    put_numbers(&*engine, 0..50, 0, 100)?;
    let before = contents(&*engine.snapshot())?;
    faults.refuse_writes(fault);
    for attempt in 0..3 {
        let failed = put_numbers(&*engine, 0..200, 1, 1_000);
        let Err(error) = failed else {
            return Err(Failure::broken(format!(
                "attempt {attempt} succeeded without a disk"
            )));
        };
        let expected = match fault {
            WriteFault::NoSpace => error.is_no_space(),
            WriteFault::Io => matches!(error, Error::Io { .. }),
        };
        ensure!(expected, "attempt {attempt} failed with: {error}");
        expect(&*engine, &before, "while writes fail")?;
    }
    faults.allow_writes();
    put_numbers(&*engine, 0..200, 2, 100)?;
    for number in 0..200 {
        ensure!(
            engine.get(&key(number))? == some(&value(number, 2, 100)),
            "key {number} after writes resumed"
        );
    }
    settle(&*engine)?;
    Ok(())
}

pub(super) fn full_disk_ingest_resumes(under_test: &dyn EngineUnderTest) -> Checked {
    ingest_resumes(under_test, WriteFault::NoSpace)
}

pub(super) fn io_error_ingest_resumes(under_test: &dyn EngineUnderTest) -> Checked {
    ingest_resumes(under_test, WriteFault::Io)
}

pub(super) fn full_disk_compaction_resumes(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::Resume)?;
    needs(under_test, Capability::CompactionSteps)?;
    let faults = faults(under_test, FaultKind::RefuseWrites)?;
    for (database, goal) in [(0, CompactionGoal::Due), (1, CompactionGoal::Everything)] {
        let options = OpenOptions::new(under_test.directory(database));
        let engine = under_test.factory().open(&options, Arc::new(KeepAll))?;
        for generation in 0..6 {
            let numbers = (0..300).filter(|number| number % 6 != generation);
            put_numbers(&*engine, numbers, generation, 200)?;
        }
        let before = contents(&*engine.snapshot())?;
        faults.refuse_writes(WriteFault::NoSpace);
        for attempt in 0..3 {
            // Steps that only edit the engine's metadata, such as splits, may need no space.
            let mut steps = (0..100).map(|_| engine.compact(goal));
            let writing = steps.find(|step| {
                !matches!(
                    step,
                    Ok(Progress::Worked {
                        written_bytes: 0,
                        ..
                    })
                )
            });
            match writing.unwrap_or(Ok(Progress::Idle)) {
                Err(error) => ensure!(error.is_no_space(), "{goal:?}, attempt {attempt}: {error}"),
                Ok(done) => {
                    let reason = format!("{goal:?}, attempt {attempt}: {done:?} without a disk");
                    return Err(Failure::broken(reason));
                }
            }
            expect(&*engine, &before, "while compactions fail")?;
        }
        faults.allow_writes();
        let progress = engine.compact(goal)?;
        ensure!(
            progress != Progress::Idle,
            "{goal:?}: nothing was done once the disk had space"
        );
        settle(&*engine)?;
        expect(&*engine, &before, "after compactions resumed")?;
        put_numbers(&*engine, 0..10, 7, 200)?;
        ensure!(
            engine.get(&key(9))? == some(&value(9, 7, 200)),
            "a write after compactions resumed"
        );
    }
    Ok(())
}

pub(super) fn health_tells(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    ensure!(
        engine.health() == Health::Ok,
        "a new engine is not healthy: {:?}",
        engine.health()
    );
    let mistake = engine.ingest()?.put(b"", b"");
    ensure!(mistake.is_err(), "an empty key was accepted");
    ensure!(
        engine.health() == Health::Ok,
        "a caller's mistake made the engine unhealthy"
    );
    if can(under_test, Capability::Resume)
        && let Ok(faults) = faults(under_test, FaultKind::RefuseWrites)
    {
        faults.refuse_writes(WriteFault::NoSpace);
        ensure!(
            put_numbers(&*engine, 0..10, 0, 100).is_err(),
            "a write succeeded without a disk"
        );
        let health = engine.health();
        ensure!(
            matches!(health, Health::ReadOnly { .. }),
            "after a failed write the health is {health:?}"
        );
        if matches!(engine.compact(CompactionGoal::Due), Ok(Progress::Idle)) {
            ensure!(
                engine.health() != Health::Ok,
                "a compaction without work reset the health"
            );
        }
        faults.allow_writes();
        put_numbers(&*engine, 0..10, 0, 100)?;
        ensure!(
            engine.health() == Health::Ok,
            "writes work but the engine is not healthy: {:?}",
            engine.health()
        );
    }
    engine.close()?;
    let health = engine.health();
    ensure!(
        matches!(health, Health::Failed { .. }),
        "after close the health is {health:?}"
    );
    Ok(())
}
