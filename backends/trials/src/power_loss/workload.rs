//! The recorded workload, and the expected contents of the database after each step.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{
    CompactionGoal, Direction, DiskBudget, Engine, Error, Factory, Feature, KeepAll, OpenOptions,
    Progress,
};

pub(super) type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// One step of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Open,
    Put { from: u32, to: u32, generation: u32 },
    Delete { from: u32, to: u32 },
    Compact,
    CompactEverything,
    RewriteFileByFile,
    Discard { from: u32, to: u32 },
    Checkpoint,
    Reopen,
}

/// Nothing is free but the reserve.
struct FullDisk;

impl DiskBudget for FullDisk {
    fn is_short(&self) -> bool {
        true
    }

    fn spare_bytes(&self) -> u64 {
        0
    }

    fn loan_bytes_max(&self) -> u64 {
        1 << 20
    }

    fn borrow(&self, _bytes: u64) {}
}

/// The steps that an engine can do.
pub(super) fn steps(factory: &dyn Factory) -> Vec<Step> {
    let makes_checkpoints = Feature::Checkpoints.is_supported_by(factory);
    let mut steps = all_steps();
    steps.retain(|step| makes_checkpoints || *step != Step::Checkpoint);
    steps
}

fn all_steps() -> Vec<Step> {
    let put = |from, to, generation| Step::Put {
        from,
        to,
        generation,
    };
    vec![
        Step::Open,
        put(0, 60, 0),
        put(30, 90, 1),
        Step::Delete { from: 50, to: 55 },
        put(0, 20, 2),
        put(10, 40, 3),
        Step::Compact,
        put(5, 95, 4),
        Step::Checkpoint,
        Step::Reopen,
        Step::Discard { from: 80, to: 200 },
        Step::CompactEverything,
        put(0, 10, 5),
        Step::RewriteFileByFile,
        Step::Reopen,
        put(1, 3, 6),
    ]
}

/// Where the database lies below the recorded folder: in folders that it must make itself.
pub(super) fn directory(root: &Path) -> PathBuf {
    root.join("data").join("engine")
}

/// Where its checkpoint goes.
pub(super) fn checkpoint(root: &Path) -> PathBuf {
    root.join("checkpoints").join("first")
}

fn key(number: u32) -> Vec<u8> {
    format!("key-{number:04}").into_bytes()
}

fn value(number: u32, generation: u32) -> Vec<u8> {
    format!("value-{number}-{generation}-")
        .repeat(20)
        .into_bytes()
}

/// The expected contents of the database after these steps.
///
/// Discarded keys are not part of it, from the beginning: whether they are there says nothing.
pub(super) fn model(steps: &[Step]) -> Model {
    let mut model = Model::new();
    for step in steps {
        match *step {
            Step::Put {
                from,
                to,
                generation,
            } => {
                model.extend((from..to).map(|number| (key(number), value(number, generation))));
            }
            Step::Delete { from, to } => {
                (from..to).for_each(|number| drop(model.remove(&key(number))))
            }
            Step::Open
            | Step::Compact
            | Step::CompactEverything
            | Step::RewriteFileByFile
            | Step::Discard { .. }
            | Step::Checkpoint
            | Step::Reopen => {}
        }
    }
    forget_discarded(model)
}

fn forget_discarded(mut model: Model) -> Model {
    for step in all_steps() {
        if let Step::Discard { from, to } = step {
            model.retain(|found, _| *found < key(from) || *found >= key(to));
        }
    }
    model
}

/// The recorded run: each step done is one byte on standard output.
pub(super) fn run(factory: &dyn Factory, root: &Path) {
    let mut engine = None;
    for step in steps(factory) {
        execute(factory, root, step, &mut engine)
            .unwrap_or_else(|error| panic!("{step:?}: {error}"));
        let mut out = std::io::stdout();
        out.write_all(b".")
            .and_then(|()| out.flush())
            .unwrap_or_else(|error| panic!("nobody listens: {error}"));
    }
}

fn open(factory: &dyn Factory, directory: &Path) -> Result<Arc<dyn Engine>, Error> {
    factory.open(&OpenOptions::new(directory), Arc::new(KeepAll))
}

fn execute(
    factory: &dyn Factory,
    root: &Path,
    step: Step,
    slot: &mut Option<Arc<dyn Engine>>,
) -> Result<(), Error> {
    if step == Step::Reopen {
        *slot = None;
    }
    let engine = match &mut *slot {
        Some(engine) => engine,
        closed => closed.insert(open(factory, &directory(root))?),
    };
    match step {
        Step::Open | Step::Reopen => Ok(()),
        Step::Put {
            from,
            to,
            generation,
        } => {
            let mut ingest = engine.ingest()?;
            (from..to)
                .try_for_each(|number| ingest.put(&key(number), &value(number, generation)))?;
            ingest.finish().map(drop)
        }
        Step::Delete { from, to } => {
            let mut ingest = engine.ingest()?;
            (from..to).try_for_each(|number| ingest.delete(&key(number)))?;
            ingest.finish().map(drop)
        }
        Step::Compact => loop {
            if engine.compact(CompactionGoal::Due)? == Progress::Idle {
                return Ok(());
            }
        },
        Step::CompactEverything => engine.compact(CompactionGoal::Everything).map(drop),
        Step::RewriteFileByFile => {
            engine.schedule_rewrite();
            while engine.compact_within(&FullDisk)? != Progress::Idle {}
            Ok(())
        }
        Step::Discard { from, to } => {
            engine.discard_range(&key(from), Some(&key(to)))?;
            execute(factory, root, Step::Compact, slot)
        }
        Step::Checkpoint => engine.checkpoint(&checkpoint(root)),
    }
}

/// What the database in a folder holds, after checking every byte of it and writing to it once more.
pub(super) fn contents(factory: &dyn Factory, directory: &Path) -> Result<Model, String> {
    let problem = |error: Error| error.to_string();
    let engine = open(factory, directory).map_err(problem)?;
    let report = engine.verify(&AtomicBool::new(false)).map_err(problem)?;
    if !report.damage.is_empty() {
        return Err(format!("damage: {:?}", report.damage));
    }
    let unbounded = std::ops::Bound::Unbounded;
    let mut scan = engine
        .snapshot()
        .scan(unbounded, unbounded, Direction::Forward)
        .map_err(problem)?;
    let mut model = Model::new();
    while let Some((key, value)) = scan.next().map_err(problem)? {
        model.insert(key.to_vec(), value.to_vec());
    }
    let mut ingest = engine.ingest().map_err(problem)?;
    ingest
        .put(b"written after the loss", b"value")
        .map_err(problem)?;
    ingest.finish().map_err(problem)?;
    Ok(forget_discarded(model))
}
