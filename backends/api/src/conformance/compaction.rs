//! C18 to C23: compaction, hooks, discarded ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;

use super::engine_under_test::EngineUnderTest;
use super::fixtures::{
    Checked, Model, can, contents, expect, expect_in, ingest, key, needs, open, open_with,
    put_numbers, reopen, settle, some, value,
};
use super::report::ensure;
use crate::capability::Capability;
use crate::engine::{CompactionGoal, Engine, Progress};
use crate::gc::{Gc, GcHooks, GcRun};

/// Many overlapping ingests with deletes.
fn churn(engine: &dyn Engine) -> Checked {
    for generation in 0..10_u32 {
        let mut changes = BTreeMap::new();
        for number in (0..400).filter(|number| (number + generation) % 3 != 0) {
            let delete = (number * 7 + generation) % 11 == 0;
            changes.insert(
                key(number),
                (!delete).then(|| value(number, generation, 120)),
            );
        }
        ingest(engine, &changes)?;
    }
    Ok(())
}

pub(super) fn compaction_is_invisible(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    churn(&*engine)?;
    let before = contents(&*engine.snapshot())?;
    for _ in 0..1_000 {
        if engine.compact(CompactionGoal::Due)? == Progress::Idle {
            break;
        }
        expect(&*engine, &before, "between compaction steps")?;
    }
    engine.compact(CompactionGoal::Everything)?;
    expect(&*engine, &before, "after a whole compaction")?;
    let engine = reopen(under_test, engine)?;
    expect(&*engine, &before, "after a whole compaction and a reopen")
}

pub(super) fn compaction_ends(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::CompactionSteps)?;
    let engine = open(under_test)?;
    settle(&*engine)?;
    ensure!(
        engine.compact(CompactionGoal::Everything)? == Progress::Idle,
        "an empty map was compacted"
    );
    churn(&*engine)?;
    settle(&*engine)?;
    let again = settle(&*engine)?;
    ensure!(again == 0, "idle, and then {again} more steps");
    let idle = engine.stats();
    ensure!(idle.runs <= 8, "{} runs are left when idle", idle.runs);
    ensure!(
        idle.runs_limit.is_none_or(|limit| limit >= 4 * 8),
        "ingests wait from {:?} runs on, which leaves no time to slow down",
        idle.runs_limit
    );
    Ok(())
}

pub(super) fn compaction_drops_hidden_versions(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    for generation in 0..8 {
        put_numbers(&*engine, 0..200, generation, 1_000)?;
    }
    let deletes: BTreeMap<_, _> = (0..100).map(|number| (key(number), None)).collect();
    ingest(&*engine, &deletes)?;
    engine.compact(CompactionGoal::Everything)?;
    let stats = engine.stats();
    ensure!(
        stats.entries == 100,
        "{} entries are stored where 100 are alive",
        stats.entries
    );
    // Files need not shrink, but what was overwritten seven times must not be there.
    ensure!(
        stats.disk_bytes < 800 * 1_024,
        "{} bytes are stored for 100 KB of data that never were more than 200 KB",
        stats.disk_bytes
    );
    Ok(())
}

/// Whether a run was on the last level, and the keys it was asked about.
type SeenRun = (bool, Vec<Vec<u8>>);

/// What the runs were asked, and what they are to answer.
#[derive(Clone, Default)]
struct Recorder {
    runs: Arc<Mutex<Vec<SeenRun>>>,
    verdicts: Arc<Mutex<BTreeMap<Vec<u8>, Gc>>>,
}

impl Recorder {
    fn runs(&self) -> Vec<SeenRun> {
        self.runs.lock().clone()
    }

    fn set_verdict(&self, number: u32, verdict: Gc) {
        self.verdicts.lock().insert(key(number), verdict);
    }

    fn clear_verdicts(&self) {
        self.verdicts.lock().clear();
    }
}

impl GcHooks for Recorder {
    fn run(&self, last_level: bool) -> Box<dyn GcRun> {
        let mut runs = self.runs.lock();
        runs.push((last_level, Vec::new()));
        Box::new(RecorderRun {
            recorder: self.clone(),
            index: runs.len() - 1,
        })
    }
}

struct RecorderRun {
    recorder: Recorder,
    index: usize,
}

impl GcRun for RecorderRun {
    fn visit(&mut self, key: &[u8], _value: &[u8]) -> Gc {
        let mut runs = self.recorder.runs.lock();
        if let Some((_, keys)) = runs.get_mut(self.index) {
            keys.push(key.to_vec());
        }
        let verdicts = self.recorder.verdicts.lock();
        verdicts.get(key).cloned().unwrap_or(Gc::Keep)
    }
}

pub(super) fn hooks_run_in_key_order(under_test: &dyn EngineUnderTest) -> Checked {
    let recorder = Recorder::default();
    let engine = open_with(under_test, Arc::new(recorder.clone()))?;
    churn(&*engine)?;
    settle(&*engine)?;
    engine.compact(CompactionGoal::Everything)?;
    let runs = recorder.runs();
    ensure!(!runs.is_empty(), "no hook was ever called");
    for (index, (_, keys)) in runs.iter().enumerate() {
        ensure!(
            keys.is_sorted(),
            "run {index} did not visit its keys in order"
        );
    }
    Ok(())
}

pub(super) fn hooks_never_resurrect(under_test: &dyn EngineUnderTest) -> Checked {
    let recorder = Recorder::default();
    let engine = open_with(under_test, Arc::new(recorder.clone()))?;
    // Old versions at the bottom, newer ones above, in several runs.
    for generation in 0..3 {
        put_numbers(&*engine, 0..300, generation, 100)?;
        if generation == 0 {
            engine.compact(CompactionGoal::Everything)?;
        }
    }
    for number in 0..100 {
        recorder.set_verdict(number, Gc::Remove);
        recorder.set_verdict(number + 100, Gc::Replace(b"replaced".to_vec()));
    }
    for generation in 3..6 {
        put_numbers(
            &*engine,
            (0..300).filter(|number| number % 10 == 0),
            generation,
            100,
        )?;
        settle(&*engine)?;
        let seen = contents(&*engine.snapshot())?;
        for number in 0..300 {
            let newest = if number % 10 == 0 { generation } else { 2 };
            let newest = value(number, newest, 100);
            let allowed = match (number / 100, seen.get(&key(number))) {
                (0, None) => true,
                (1, Some(found)) if found == b"replaced" => true,
                (_, Some(found)) => *found == newest,
                (_, None) => false,
            };
            ensure!(
                allowed,
                "generation {generation}: key {number} shows neither its newest value nor the hook's verdict"
            );
        }
    }
    engine.compact(CompactionGoal::Everything)?;
    for number in 0..300 {
        let expected = match number / 100 {
            0 => None,
            1 => some(b"replaced"),
            _ => some(&value(number, if number % 10 == 0 { 5 } else { 2 }, 100)),
        };
        ensure!(
            engine.get(&key(number))? == expected,
            "key {number} after everything was rewritten"
        );
    }
    recorder.clear_verdicts();
    put_numbers(&*engine, [5], 9, 100)?;
    engine.compact(CompactionGoal::Everything)?;
    ensure!(
        engine.get(&key(5))? == some(&value(5, 9, 100)),
        "a removed key can be put again"
    );
    Ok(())
}

pub(super) fn everything_shows_every_key(under_test: &dyn EngineUnderTest) -> Checked {
    let recorder = Recorder::default();
    let engine = open_with(under_test, Arc::new(recorder.clone()))?;
    churn(&*engine)?;
    settle(&*engine)?;
    let alive: BTreeSet<_> = contents(&*engine.snapshot())?.into_keys().collect();
    let before = recorder.runs().len();
    engine.compact(CompactionGoal::Everything)?;
    let runs = recorder.runs();
    let shown: BTreeSet<_> = runs
        .iter()
        .skip(before)
        .filter(|run| run.0)
        .flat_map(|run| run.1.clone())
        .collect();
    ensure!(
        shown == alive,
        "{} keys are alive, {} were shown on the last level",
        alive.len(),
        shown.len()
    );
    Ok(())
}

pub(super) fn hooks_do_not_disturb_snapshots(under_test: &dyn EngineUnderTest) -> Checked {
    let recorder = Recorder::default();
    let engine = open_with(under_test, Arc::new(recorder.clone()))?;
    churn(&*engine)?;
    let snapshot = engine.snapshot();
    let before = contents(&*snapshot)?;
    for number in 0..400 {
        recorder.set_verdict(
            number,
            if number % 2 == 0 {
                Gc::Remove
            } else {
                Gc::Replace(b"other".to_vec())
            },
        );
    }
    settle(&*engine)?;
    engine.compact(CompactionGoal::Everything)?;
    expect_in(&*snapshot, &before, "a snapshot from before the hooks")?;
    let after = contents(&*engine.snapshot())?;
    let expected: Model = before
        .keys()
        .filter(|key| !is_even(key))
        .map(|key| (key.clone(), b"other".to_vec()))
        .collect();
    ensure!(after == expected, "the hooks' verdicts were not applied");
    Ok(())
}

fn is_even(key: &[u8]) -> bool {
    key.last().is_some_and(|digit| digit % 2 == 0)
}

pub(super) fn discarded_ranges_come_back(under_test: &dyn EngineUnderTest) -> Checked {
    needs(under_test, Capability::Discards)?;
    // An engine that narrows the bounds of an SSTable can only estimate the entries within them.
    let error_max =
        20 * u64::from(crate::Feature::RangeOptions.is_supported_by(under_test.factory()));
    let engine = open(under_test)?;
    for generation in 0..3 {
        put_numbers(&*engine, 0..1_000, generation, 1_000)?;
    }
    engine.compact(CompactionGoal::Everything)?;
    let full = engine.stats();
    let snapshot = engine.snapshot();
    let kept = snapshot.get(&key(950))?;
    engine.discard_range(&key(100), Some(&key(900)))?;
    engine.discard_range(&key(100), Some(&key(900)))?;
    settle(&*engine)?;
    let after = engine.stats();
    ensure!(
        after.pending_discards == 0,
        "{} discards are pending when idle",
        after.pending_discards
    );
    ensure!(
        after.disk_bytes < full.disk_bytes / 3 && after.entries.abs_diff(200) <= error_max,
        "{} bytes of {} and {} entries are left, where a fifth is alive",
        after.disk_bytes,
        full.disk_bytes,
        after.entries
    );
    ensure!(
        snapshot.get(&key(950))? == kept,
        "a snapshot changed outside of the discarded range"
    );
    let left = contents(&*engine.snapshot())?;
    ensure!(
        left.len() == 200,
        "{} keys are left of 200 outside the discarded range",
        left.len()
    );
    engine.discard_range(&key(900), None)?;
    settle(&*engine)?;
    ensure!(
        engine.stats().entries.abs_diff(100) <= error_max,
        "{} entries are left below an open range",
        engine.stats().entries
    );
    Ok(())
}

pub(super) fn discard_keeps_the_neighbours(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    churn(&*engine)?;
    let mut model = contents(&*engine.snapshot())?;
    let ranges = [
        (key(20), key(21)),
        (key(50), key(60)),
        (key(55), key(70)),
        (key(300), key(300)),
        (key(200), key(100)),
    ];
    for (start, end) in &ranges {
        engine.discard_range(start, Some(end))?;
        model.retain(|key, _| !(start <= key && key < end));
    }
    let outside = |key: &[u8]| {
        !ranges
            .iter()
            .any(|(start, end)| &start[..] <= key && key < &end[..])
    };
    for when in ["at once", "when it was carried out"] {
        let mut seen = contents(&*engine.snapshot())?;
        seen.retain(|key, _| outside(key));
        ensure!(seen == model, "a discard touched its neighbours {when}");
        settle(&*engine)?;
    }
    if can(under_test, Capability::Discards) {
        expect(&*engine, &model, "after the discards were carried out")?;
    }
    ensure!(
        engine.stats().pending_discards == 0,
        "discards are pending when idle"
    );
    // What lies outside may be written as ever.
    put_numbers(&*engine, [19, 21, 70], 50, 100)?;
    for number in [19, 21, 70] {
        ensure!(
            engine.get(&key(number))? == some(&value(number, 50, 100)),
            "key {number} written after the discards"
        );
    }
    let engine = reopen(under_test, engine)?;
    ensure!(
        engine.get(&key(21))? == some(&value(21, 50, 100)),
        "key 21 after a reopen"
    );
    Ok(())
}
