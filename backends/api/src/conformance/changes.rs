//! C43: the changes since a sequence number.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use super::engine_under_test::EngineUnderTest;
use super::fixtures::{
    Checked, Model, can, ingest, key, open, put_numbers, reopen, settle, shown, value,
};
use super::report::{Failure, ensure};
use crate::capability::Capability;
use crate::changes::{Changes, Visited};
use crate::engine::{CompactionGoal, Engine};

const KEYS: u32 = 300;
const VALUE_BYTES: usize = 40;

fn sequence(engine: &dyn Engine) -> Checked<u64> {
    let sequence = engine.sequence();
    sequence.ok_or_else(|| Failure::broken("the engine has no sequence number".to_owned()))
}

fn changes_since(engine: &dyn Engine, sequence: u64) -> Checked<Arc<dyn Changes>> {
    let changes = engine.changes_since(sequence);
    changes.ok_or_else(|| Failure::broken("the engine tells no changes".to_owned()))
}

/// The changed entries from the key of one number up to that of another.
fn changed(changes: &dyn Changes, first: u32, end: u32) -> Checked<Model> {
    let (mut keys, mut found) = (Vec::new(), Model::new());
    changes.visit(&key(first), &key(end), &mut |key, visited| {
        keys.push(key.to_vec());
        if let Visited::Changed(value) = visited {
            found.insert(key.to_vec(), value.to_vec());
        }
        ControlFlow::Continue(())
    })?;
    ensure!(
        keys.is_sorted_by(|a, b| a < b),
        "the keys of changes do not ascend"
    );
    Ok(found)
}

fn model(numbers: impl IntoIterator<Item = u32>, generation: u32) -> Model {
    let entry = |number| (key(number), value(number, generation, VALUE_BYTES));
    numbers.into_iter().map(entry).collect()
}

pub(super) fn changes_are_what_came_later(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    let when_empty = sequence(&*engine)?;
    put_numbers(&*engine, 0..KEYS, 0, VALUE_BYTES)?;
    let later = sequence(&*engine)?;
    let all = changed(&*changes_since(&*engine, when_empty)?, 0, KEYS)?;
    ensure!(all == model(0..KEYS, 0), "the first ingest is no change");

    let before = changes_since(&*engine, later)?;
    let mut writes = BTreeMap::from([(key(7), None)]);
    writes.extend(
        model([3, 50, 120], 1)
            .into_iter()
            .map(|(k, v)| (k, Some(v))),
    );
    ingest(&*engine, &writes)?;
    ensure!(
        changed(&*before, 0, KEYS)?.is_empty(),
        "changes show an ingest from before their number, or from after they were taken"
    );
    let changes = changes_since(&*engine, later)?;
    for (first, end, expected) in [(0, KEYS, &[3, 50, 120][..]), (50, 120, &[50][..])] {
        let found = changed(&*changes, first, end)?;
        // An engine that compacts by itself may have merged the two ingests.
        let is_exact = can(under_test, Capability::CompactionSteps);
        let expected = model(expected.iter().copied(), 1);
        ensure!(
            expected.iter().all(|(k, v)| found.get(k) == Some(v))
                && (found.len() == expected.len() || !is_exact),
            "{} keys from {first} to {end} are shown as changed instead of {}",
            found.len(),
            expected.len()
        );
    }
    let mut visits = 0;
    changes.visit(&key(0), &key(KEYS), &mut |_, _| {
        visits += 1;
        ControlFlow::Break(())
    })?;
    ensure!(visits == 1, "a visit of changes goes on after a break");
    Ok(())
}

pub(super) fn changes_outlast_compactions_and_reopens(under_test: &dyn EngineUnderTest) -> Checked {
    let mut engine = open(under_test)?;
    put_numbers(&*engine, 0..KEYS, 0, VALUE_BYTES)?;
    let (since, mut expected) = (sequence(&*engine)?, Model::new());
    for round in 1..=8 {
        let numbers = || (round..KEYS).step_by(37);
        put_numbers(&*engine, numbers(), round, VALUE_BYTES)?;
        expected.extend(model(numbers(), round));
        settle(&*engine)?;
        if round % 3 == 0 {
            engine.compact(CompactionGoal::Everything)?;
        }
        if round % 2 == 0 && can(under_test, Capability::Persistent) {
            engine = reopen(under_test, engine)?;
        }
        let found = changed(&*changes_since(&*engine, since)?, 0, KEYS)?;
        for (key, value) in &expected {
            ensure!(
                found.get(key) == Some(value),
                "the change of {} is missing after round {round}",
                shown(key)
            );
        }
    }
    Ok(())
}
