//! A simulated node: every loop, shard and job is a task of the one runtime, with a seeded virtual delay before
//! each poll, so that the order of events is explored and repeatable.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::task::AbortHandle;

use super::wake::{EndGuard, Signal};
use super::{
    Job, Loop, LoopEnd, LoopHandle, LoopPoll, OffloadError, Phase, Priority, Spawn, StartShard,
    panic_text, run_job,
};
use crate::fail_stop::FailStop;
use crate::pause::Pause;
use crate::rng::{Rng, SeededRng};

/// How slow a simulated node is.
#[derive(Clone, Debug)]
pub struct SimSpawnOptions {
    /// Virtual time before each poll of a foreground loop.
    pub foreground: Range<Duration>,
    /// Virtual time before each poll of a background loop and before each offloaded job.
    pub background: Range<Duration>,
    /// Jobs that may wait.
    pub offload_queue: usize,
    /// Holds up all loops and jobs, as a disk does that hangs.
    pub stall: Pause,
}

impl Default for SimSpawnOptions {
    fn default() -> Self {
        let micros = Duration::from_micros;
        Self {
            foreground: micros(20)..micros(2_000),
            background: micros(50)..micros(10_000),
            offload_queue: 1_024,
            stall: Pause::default(),
        }
    }
}

/// Tasks on the caller's `LocalRuntime`, with virtual delays from a seed.
#[derive(Debug)]
pub struct SimSpawn {
    options: SimSpawnOptions,
    waiting: Arc<AtomicUsize>,
    state: Mutex<State>,
    fail_stop: FailStop,
}

#[derive(Debug)]
struct State {
    rng: SeededRng,
    /// One stream of delays per loop, so that one loop's work does not change another's delays.
    started: u64,
    tasks: Vec<AbortHandle>,
    killed: bool,
}

impl SimSpawn {
    /// A spawner whose delays come from `rng`.
    #[must_use]
    pub fn new(rng: SeededRng, options: SimSpawnOptions) -> Self {
        let state = State {
            rng,
            started: 0,
            tasks: Vec::new(),
            killed: false,
        };
        Self {
            options,
            waiting: Arc::default(),
            state: Mutex::new(state),
            fail_stop: FailStop::default(),
        }
    }

    /// The machine crashes: everything started here is dropped where it waits, without a last poll.
    /// What is started from now on never runs.
    pub fn kill(&self) {
        let mut state = self.lock();
        state.killed = true;
        for task in std::mem::take(&mut state.tasks) {
            task.abort();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn delays(&self, name: &str, priority: Priority) -> Delays {
        let mut state = self.lock();
        state.started += 1;
        let rng = state.rng.fork(&format!("{name} {}", state.started));
        let range = match priority {
            Priority::Foreground => self.options.foreground.clone(),
            Priority::Background => self.options.background.clone(),
        };
        Delays { rng, range }
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this is the wrapper that other crates must use"
    )]
    fn start(&self, future: impl Future<Output = ()> + 'static) {
        let mut state = self.lock();
        if state.killed {
            return;
        }
        state.tasks.retain(|task| !task.is_finished());
        state.tasks.push(
            tokio::task::spawn_local(self.options.stall.clone().scope(future)).abort_handle(),
        );
    }
}

struct Delays {
    rng: SeededRng,
    range: Range<Duration>,
}

impl Delays {
    async fn pass(&mut self) {
        let nanos = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let delay = self
            .rng
            .between(nanos(self.range.start), nanos(self.range.end));
        if delay == 0 {
            tokio::task::yield_now().await;
        } else {
            tokio::time::sleep(Duration::from_nanos(delay)).await;
        }
    }
}

impl Spawn for SimSpawn {
    fn dedicated(&self, name: &str, priority: Priority, body: Box<dyn Loop>) -> LoopHandle {
        let signal = Signal::new(name, &self.fail_stop);
        let guard = EndGuard(signal.clone());
        let delays = self.delays(name, priority);
        self.start(async move {
            let end = run_loop(&guard.0, body, delays).await;
            guard.0.finish(end);
        });
        LoopHandle(signal)
    }

    fn shard(&self, name: &str, start: StartShard) -> LoopHandle {
        let signal = Signal::new(name, &self.fail_stop);
        let guard = EndGuard(signal.clone());
        self.start(async move {
            start().await;
            guard.0.finish(LoopEnd::Done);
        });
        LoopHandle(signal)
    }

    fn offload_job(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        if self.lock().killed {
            return Err(OffloadError::Stopped);
        }
        let waiting = self.waiting.load(Ordering::Relaxed);
        if waiting >= self.options.offload_queue {
            return Err(OffloadError::Overloaded { waiting });
        }
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let (mut delays, counter) = (
            self.delays(name, Priority::Background),
            self.waiting.clone(),
        );
        let fail_stop = self.fail_stop.clone();
        self.start(async move {
            delays.pass().await;
            counter.fetch_sub(1, Ordering::Relaxed);
            run_job(name, job, &fail_stop);
        });
        Ok(())
    }

    fn fail_stop(&self) -> &FailStop {
        &self.fail_stop
    }
}

async fn run_loop(signal: &Signal, mut body: Box<dyn Loop>, mut delays: Delays) -> LoopEnd {
    loop {
        delays.pass().await;
        // Taken before the poll: what comes during it causes another one.
        signal.take();
        let phase = signal.phase();
        let polled = match catch_unwind(AssertUnwindSafe(|| body.poll(phase))) {
            Ok(polled) => polled,
            Err(payload) => return LoopEnd::Panicked(panic_text(&*payload)),
        };
        match (polled, phase) {
            (LoopPoll::Again, _) => {}
            (LoopPoll::Done, _) | (LoopPoll::Idle | LoopPoll::IdleFor(_), Phase::Stopping) => {
                return LoopEnd::Done;
            }
            (LoopPoll::Idle, Phase::Running) => signal.woken().await,
            (LoopPoll::IdleFor(timeout), Phase::Running) => {
                // Timed out or woken: both cause a poll.
                drop(tokio::time::timeout(timeout, signal.woken()).await);
            }
        }
    }
}
