//! A real node: threads.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, LocalOptions, LocalRuntime};

use super::pool::Pool;
use super::wake::{EndGuard, Signal};
use super::{
    Job, Loop, LoopEnd, LoopHandle, LoopPoll, OffloadError, Phase, Priority, Spawn, StartShard,
    panic_text,
};
use crate::fail_stop::FailStop;

/// Sizes of a real node's thread pool.
#[derive(Clone, Copy, Debug)]
pub struct RealSpawnOptions {
    /// Threads of the offload pool.
    pub offload_threads: usize,
    /// Jobs that may wait for them.
    pub offload_queue: usize,
}

impl Default for RealSpawnOptions {
    fn default() -> Self {
        Self {
            offload_threads: 2,
            offload_queue: 1_024,
        }
    }
}

/// The most reads that wait for the disk at once; about the queue depth that saturates an SSD.
const READ_THREADS_MAX: usize = 64;

/// Tasks that run between two looks at the sockets while tasks are ready: as many polls of connections are one wait of a new
/// request at most.
const EVENT_INTERVAL: u32 = 8;

/// A runtime of one thread, as shards and control have one.
///
/// # Errors
/// The operating system gives it no file descriptors.
pub fn local_runtime() -> io::Result<LocalRuntime> {
    Builder::new_current_thread()
        .enable_all()
        .event_interval(EVENT_INTERVAL)
        .build_local(LocalOptions::default())
}

/// Threads of the operating system.
#[derive(Debug)]
pub struct RealSpawn {
    pool: Pool,
    offload_threads: usize,
    readers: Pool,
    fail_stop: FailStop,
}

impl RealSpawn {
    /// Starts the offload pool.
    ///
    /// # Errors
    /// The operating system gives no thread.
    pub fn new(options: RealSpawnOptions) -> io::Result<Self> {
        let fail_stop = FailStop::default();
        Ok(Self {
            pool: Pool::start(options.offload_threads, options.offload_queue, &fail_stop)?,
            offload_threads: options.offload_threads,
            readers: Pool::on_demand("read", READ_THREADS_MAX, options.offload_queue, &fail_stop),
            fail_stop,
        })
    }
}

impl Spawn for RealSpawn {
    fn dedicated(&self, name: &str, priority: Priority, body: Box<dyn Loop>) -> LoopHandle {
        let signal = Signal::new(name, &self.fail_stop);
        start_thread(&signal, move |signal| {
            match priority {
                Priority::Background => lower_priority(),
                Priority::Foreground => {}
            }
            run_loop(signal, body);
            LoopEnd::Done
        });
        LoopHandle(signal)
    }

    fn shard(&self, name: &str, start: StartShard) -> LoopHandle {
        let signal = Signal::new(name, &self.fail_stop);
        start_thread(&signal, move |signal| match local_runtime() {
            Ok(runtime) => {
                runtime.block_on(start());
                LoopEnd::Done
            }
            Err(error) => {
                signal.failed_to_start(&error);
                LoopEnd::Killed
            }
        });
        LoopHandle(signal)
    }

    fn offload_job(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        self.pool.push(name, job)
    }

    fn read_job(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        self.readers.push(name, job)
    }

    fn offload_threads(&self) -> usize {
        self.offload_threads
    }

    fn fail_stop(&self) -> &FailStop {
        &self.fail_stop
    }
}

/// Runs `work` on a thread of its own and records how it ended, also when there is no thread to be had.
fn start_thread(signal: &Arc<Signal>, work: impl FnOnce(&Arc<Signal>) -> LoopEnd + Send + 'static) {
    let guard = EndGuard(signal.clone());
    let started = std::thread::Builder::new()
        .name(signal.name().to_owned())
        .spawn(move || {
            guard.0.bind_thread();
            let end = catch_unwind(AssertUnwindSafe(|| work(&guard.0)))
                .unwrap_or_else(|payload| LoopEnd::Panicked(panic_text(&*payload)));
            guard.0.finish(end);
        });
    if let Err(error) = started {
        signal.failed_to_start(&error);
    }
}

fn run_loop(signal: &Signal, mut body: Box<dyn Loop>) {
    loop {
        // Taken before the poll: what comes during it causes another one.
        signal.take();
        let phase = signal.phase();
        let timeout = match (body.poll(phase), phase) {
            (LoopPoll::Again, _) => continue,
            (LoopPoll::Done, _) | (LoopPoll::Idle | LoopPoll::IdleFor(_), Phase::Stopping) => {
                return;
            }
            (LoopPoll::Idle, Phase::Running) => None,
            (LoopPoll::IdleFor(timeout), Phase::Running) => Some(timeout),
        };
        park(signal, timeout);
    }
}

/// Parks until woken or timed out. Does not take the wake-up.
fn park(signal: &Signal, timeout: Option<Duration>) {
    let Some(timeout) = timeout else {
        while !signal.is_pending() {
            std::thread::park();
        }
        return;
    };
    // Without a look at the clock: an early return is only a poll that finds nothing to do.
    if !signal.is_pending() {
        std::thread::park_timeout(timeout);
    }
}

/// Makes the calling thread yield to others; an operating system that refuses is not worth stopping for.
pub(super) fn lower_priority() {
    if let Err(error) = platform::Platform::current().lower_thread_priority() {
        tracing::debug!(%error, "failed to lower the thread priority");
    }
}
