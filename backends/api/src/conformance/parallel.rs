//! C34, C35 and C38: ingests and compactions side by side.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;

use super::engine_under_test::EngineUnderTest;
use super::fixtures::{
    Checked, Model, contents, expect, key, open, open_with, put_numbers, reopen, settle, value,
};
use super::report::{Failure, ensure};
use super::token_hooks::TokenHooks;
use crate::engine::{CompactionGoal, Engine};
use crate::gc::{Gc, GcHooks, GcRun};
use crate::merge::Age;

/// A call that takes this long is taken to wait for the compaction that the check holds.
const PATIENCE: Duration = Duration::from_secs(60);

fn numbered(numbers: std::ops::Range<u32>, generation: u32) -> Model {
    numbers
        .map(|n| (key(n), value(n, generation, 100)))
        .collect()
}

fn joined<T>(result: std::thread::Result<Checked<T>>) -> Checked<T> {
    result.unwrap_or_else(|_| Err(Failure::broken("a thread panicked")))
}

pub(super) fn ingests_apply_in_install_order(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    let (mut slow, mut aborted) = (engine.ingest()?, engine.ingest()?);
    for number in 0..100 {
        slow.put(&key(number), &value(number, 9, 100))?;
        aborted.put(&key(number + 200), b"aborted")?;
    }
    for generation in 0..6 {
        put_numbers(&*engine, 50..150, generation, 100)?;
    }
    settle(&*engine)?;
    let mut model = numbered(50..150, 5);
    expect(&*engine, &model, "beside unfinished ingests")?;
    aborted.abort();
    ensure!(engine.close().is_err(), "closed under the last ingest");
    slow.finish()?;
    model.extend(numbered(0..100, 9));
    expect(&*engine, &model, "after the ingest that began first")?;
    let engine = reopen(under_test, engine)?;
    expect(&*engine, &model, "after a reopen")?;
    engine.compact(CompactionGoal::Everything)?;
    expect(&*engine, &model, "after a whole compaction")
}

pub(super) fn threads_ingest_and_compact(under_test: &dyn EngineUnderTest) -> Checked {
    let engine = open(under_test)?;
    let work = |thread: u32| -> Checked {
        for generation in 0..12 {
            // The keys of the threads alternate, so that their runs overlap.
            put_numbers(&*engine, (thread..400).step_by(4), generation, 100)?;
            engine.compact(CompactionGoal::Due)?;
            let own = engine.get(&key(thread + 200))?;
            ensure!(
                own.as_deref() == Some(&value(thread + 200, generation, 100)),
                "thread {thread} does not read its generation {generation}"
            );
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads = [0, 1, 2, 3].map(|thread| scope.spawn(move || work(thread)));
        threads.into_iter().try_for_each(|t| joined(t.join()))
    })?;
    settle(&*engine)?;
    expect(&*engine, &numbered(0..400, 11), "afterwards")?;
    let engine = reopen(under_test, engine)?;
    expect(&*engine, &numbered(0..400, 11), "after a reopen")
}

/// Holds the first compaction that visits a key.
struct Gate {
    ends: Mutex<Option<(SyncSender<()>, Receiver<()>)>>,
    timed_out: AtomicBool,
}

impl Gate {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            ends: Mutex::new(None),
            timed_out: AtomicBool::new(false),
        })
    }

    /// Returns whether this call was held.
    fn pass(&self) -> bool {
        let Some((arrived, released)) = self.ends.lock().take() else {
            return false;
        };
        let is_released = arrived.send(()).is_ok() && released.recv_timeout(PATIENCE).is_ok();
        self.timed_out.store(!is_released, Ordering::SeqCst);
        true
    }

    /// Calls `body` while the due compaction of another thread is in its hook.
    fn while_held(&self, engine: &dyn Engine, body: impl FnOnce() -> Checked) -> Checked {
        let ((arrived, arrival), (release, released)) = (sync_channel(1), sync_channel(1));
        *self.ends.lock() = Some((arrived, released));
        std::thread::scope(|scope| {
            let held = scope.spawn(|| {
                let steps = settle(engine);
                self.ends.lock().take();
                steps
            });
            let result = match arrival.recv() {
                Ok(()) => body(),
                Err(_) => Err(Failure::broken("no compaction was due")),
            };
            release.send(()).ok();
            joined(held.join()).and(result)
        })?;
        let timed_out = self.timed_out.load(Ordering::SeqCst);
        ensure!(!timed_out, "a call waited for another thread's compaction");
        Ok(())
    }
}

#[derive(Clone)]
struct Gated(Arc<Gate>);

impl GcHooks for Gated {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(self.clone())
    }
}

impl GcRun for Gated {
    fn visit(&mut self, _key: &[u8], _value: &[u8]) -> Gc {
        self.0.pass();
        Gc::Keep
    }
}

pub(super) fn compactions_do_not_wait_for_each_other(under_test: &dyn EngineUnderTest) -> Checked {
    let gate = Gate::new();
    let engine = open_with(under_test, Arc::new(Gated(Arc::clone(&gate))))?;
    for generation in 0..10 {
        put_numbers(&*engine, 0..200, generation, 100)?;
    }
    gate.while_held(&*engine, || {
        settle(&*engine)?;
        for generation in 10..20 {
            put_numbers(&*engine, 0..100, generation, 100)?;
            settle(&*engine)?;
        }
        Ok(())
    })?;
    let mut model = numbered(0..200, 9);
    model.extend(numbered(0..100, 19));
    expect(&*engine, &model, "after compactions side by side")?;
    let engine = reopen(under_test, engine)?;
    expect(&*engine, &model, "after a reopen")
}

pub(super) fn other_versions_include_later_ingests(under_test: &dyn EngineUnderTest) -> Checked {
    const LATE: u8 = 99;
    let (gate, was_seen) = (Gate::new(), Arc::new(AtomicBool::new(false)));
    let (held, seen) = (Arc::clone(&gate), Arc::clone(&was_seen));
    let hooks = TokenHooks::visiting(move |_, _, others| {
        if held.pass() {
            let is_there = others.any(Age::Newer, &mut |tokens| tokens.contains(&LATE));
            seen.store(is_there, Ordering::SeqCst);
        }
        Gc::Keep
    });
    let engine = open_with(under_test, hooks)?;
    let merge_all = |token| -> Checked {
        let mut batch = engine.ingest()?;
        (0..50).try_for_each(|number| batch.merge(&key(number), &[token]))?;
        batch.finish()?;
        Ok(())
    };
    (0..10).try_for_each(merge_all)?;
    gate.while_held(&*engine, || merge_all(LATE))?;
    ensure!(
        was_seen.load(Ordering::SeqCst),
        "an ingest that finished during a compaction was missed"
    );
    let whole = Vec::from_iter((0..10).chain([LATE]));
    let model = Model::from_iter((0..50).map(|number| (key(number), whole.clone())));
    ensure!(
        contents(&*engine.snapshot())? == model,
        "an operand that came during a compaction is lost or out of order"
    );
    Ok(())
}
