//! Loops and jobs polled by hand, one at a time: unit tests without a runtime.

use std::collections::VecDeque;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::wake::Signal;
use super::{
    Job, Loop, LoopEnd, LoopHandle, LoopPoll, OffloadError, Phase, Priority, Spawn, StartShard,
    panic_text, run_job,
};
use crate::fail_stop::FailStop;
use crate::rng::{Rng, SeededRng};

/// Runs nothing by itself: [`StepSpawn::step`] polls one loop or runs one job, chosen by the seed.
pub struct StepSpawn {
    state: Mutex<State>,
    fail_stop: FailStop,
}

struct State {
    rng: SeededRng,
    loops: Vec<Stepped>,
    jobs: VecDeque<(&'static str, Job)>,
}

struct Stepped {
    signal: Arc<Signal>,
    /// Out while it is being polled.
    body: Option<Box<dyn Loop>>,
    sleep: Sleep,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sleep {
    /// Wants another poll at once.
    None,
    /// No time passes here, so a timeout never ends the sleep.
    UntilWoken,
}

impl fmt::Debug for StepSpawn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.lock();
        let names: Vec<&str> = state
            .loops
            .iter()
            .map(|stepped| stepped.signal.name())
            .collect();
        f.debug_struct("StepSpawn")
            .field("loops", &names)
            .field("jobs", &state.jobs.len())
            .finish()
    }
}

impl StepSpawn {
    /// Steps in an order given by `rng`.
    #[must_use]
    pub fn new(rng: SeededRng) -> Self {
        Self {
            state: Mutex::new(State {
                rng,
                loops: Vec::new(),
                jobs: VecDeque::new(),
            }),
            fail_stop: FailStop::default(),
        }
    }

    /// Polls one loop that wants it, or runs one job. False if there is nothing to do.
    pub fn step(&self) -> bool {
        let mut state = self.lock();
        let ready: Vec<usize> = state
            .loops
            .iter()
            .enumerate()
            .filter(|(_, stepped)| {
                stepped.body.is_some()
                    && (stepped.sleep == Sleep::None || stepped.signal.is_pending())
            })
            .map(|(number, _)| number)
            .collect();
        let choice = ready.len() + usize::from(!state.jobs.is_empty());
        let chosen = state.rng.index(choice);
        if let Some(&number) = ready.get(chosen) {
            self.poll_loop(state, number);
            return true;
        }
        let Some((name, job)) = state.jobs.pop_front() else {
            return false;
        };
        drop(state);
        run_job(name, job, &self.fail_stop);
        true
    }

    /// Steps until nothing wants to. Stops after `limit` steps; returns whether it settled.
    pub fn settle(&self, limit: usize) -> bool {
        (0..limit).any(|_| !self.step())
    }

    /// The machine crashes: loops and jobs are dropped without a last poll.
    pub fn kill(&self) {
        let (loops, jobs) = {
            let mut state = self.lock();
            (
                std::mem::take(&mut state.loops),
                std::mem::take(&mut state.jobs),
            )
        };
        drop(jobs);
        for stepped in loops {
            stepped.signal.finish(LoopEnd::Killed);
        }
    }

    fn poll_loop(&self, mut state: MutexGuard<'_, State>, number: usize) {
        let Some(stepped) = state.loops.get_mut(number) else {
            return;
        };
        let Some(mut body) = stepped.body.take() else {
            return;
        };
        let signal = stepped.signal.clone();
        // The poll may give work to others, so the state is free meanwhile.
        drop(state);
        signal.take();
        let phase = signal.phase();
        let polled = catch_unwind(AssertUnwindSafe(|| body.poll(phase)));
        let sleep = match (polled, phase) {
            (Err(payload), _) => Err(LoopEnd::Panicked(panic_text(&*payload))),
            (Ok(LoopPoll::Again), _) => Ok(Sleep::None),
            (Ok(LoopPoll::Done), _)
            | (Ok(LoopPoll::Idle | LoopPoll::IdleFor(_)), Phase::Stopping) => Err(LoopEnd::Done),
            (Ok(LoopPoll::Idle | LoopPoll::IdleFor(_)), Phase::Running) => Ok(Sleep::UntilWoken),
        };
        let mut state = self.lock();
        let entry = state
            .loops
            .iter_mut()
            .find(|stepped| Arc::ptr_eq(&stepped.signal, &signal));
        match (sleep, entry) {
            (Ok(sleep), Some(stepped)) => {
                stepped.body = Some(body);
                stepped.sleep = sleep;
            }
            (Ok(_), None) => {}
            (Err(end), _) => {
                state
                    .loops
                    .retain(|stepped| !Arc::ptr_eq(&stepped.signal, &signal));
                drop(state);
                drop(body);
                signal.finish(end);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Spawn for StepSpawn {
    fn dedicated(&self, name: &str, _urgency: Priority, body: Box<dyn Loop>) -> LoopHandle {
        let signal = Signal::new(name, &self.fail_stop);
        self.lock().loops.push(Stepped {
            signal: signal.clone(),
            body: Some(body),
            sleep: Sleep::None,
        });
        LoopHandle(signal)
    }

    /// There is no runtime to run a shard on: it ends at once, as killed.
    fn shard(&self, name: &str, _start: StartShard) -> LoopHandle {
        let signal = Signal::new(name, &self.fail_stop);
        signal.finish(LoopEnd::Killed);
        LoopHandle(signal)
    }

    fn offload_job(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        self.lock().jobs.push_back((name, job));
        Ok(())
    }

    fn fail_stop(&self) -> &FailStop {
        &self.fail_stop
    }
}
