//! Work with a name and an owner.
//!
//! ```text
//!            real node                          simulation                    by hand (unit tests)
//! shard      OS thread + LocalRuntime           task of the one runtime       -
//! dedicated  OS thread, parks when idle         task, awaits its wake-up      polled by StepSpawn::step
//! offload    small bounded pool of nice threads task after a virtual delay    run by StepSpawn::step
//! read       pool that grows with the reads     as offload                    as offload
//! ```
//!
//! [`Spawn`] is the interface. A *loop* ([`Loop`]) is the shape that serves all three columns: a body whose `poll` does one
//! bounded piece of work, may block on files, never awaits; code that gives it work wakes it by its [`Waker`]. Tasks on
//! a shard's own runtime are not behind the interface: they belong to a [`crate::TaskGroup`].

mod pool;
mod real;
mod share;
#[cfg(feature = "simulation")]
mod sim;
#[cfg(feature = "simulation")]
mod step;
mod wake;

use std::fmt;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use crate::fail_stop::FailStop;

pub use real::{RealSpawn, RealSpawnOptions, local_runtime};
pub use share::MinimumShare;
#[cfg(feature = "simulation")]
pub use sim::{SimSpawn, SimSpawnOptions};
#[cfg(feature = "simulation")]
pub use step::StepSpawn;
pub use wake::{LoopEnd, LoopHandle, Waker};

/// How a loop goes on after a poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoopPoll {
    /// There is more to do: poll again at once.
    Again,
    /// Nothing to do: poll again when woken. In [`Phase::Stopping`] this means that the loop is done.
    Idle,
    /// Nothing to do: poll again when woken or when this time has passed, whichever is first.
    IdleFor(Duration),
    /// Finished for good.
    Done,
}

/// Whether the loop was asked to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Normal operation.
    Running,
    /// Asked to stop: finish what was accepted; the next idle poll is the last.
    Stopping,
}

/// A loop with a thread of its own: commit log, flush worker.
///
/// A wake-up that comes during a poll causes another poll, so that none is lost.
pub trait Loop: Send {
    /// One bounded piece of work; may block on files.
    fn poll(&mut self, phase: Phase) -> LoopPoll;
}

/// The priority of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Somebody waits: the commit log, a flush.
    Foreground,
    /// It can wait for others: compaction. The thread is nice.
    Background,
}

/// A job for the offload pool.
pub type Job = Box<dyn FnOnce() + Send>;

/// Starts a shard: called once, where the shard will live.
pub type StartShard = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = ()>>> + Send>;

/// Why a job was not run to its end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OffloadError {
    /// The queue is full: do it later, or refuse the request.
    #[error("{waiting} background jobs are already queued; try again later")]
    Overloaded {
        /// How many jobs were waiting.
        waiting: usize,
    },
    /// The node is going down.
    #[error("the node is shutting down")]
    Stopped,
    /// The job panicked, and the node ends.
    #[error("the background job `{name}` panicked; see the log")]
    Panicked {
        /// The job's name.
        name: &'static str,
    },
}

/// Where work goes that does not run on the caller's runtime.
pub trait Spawn: Send + Sync + fmt::Debug {
    /// Gives a loop a thread of its own until it is done. Named after what it does and its owner, as `log 2`.
    fn dedicated(&self, name: &str, priority: Priority, body: Box<dyn Loop>) -> LoopHandle;

    /// Starts a shard, which lives until its future ends. A shard never assumes that it has a thread.
    fn shard(&self, name: &str, start: StartShard) -> LoopHandle;

    /// Puts a job into the pool's bounded queue. Prefer [`offload`], which brings back the result.
    ///
    /// # Errors
    /// [`OffloadError::Overloaded`], [`OffloadError::Stopped`].
    fn offload_job(&self, name: &'static str, job: Job) -> Result<(), OffloadError>;

    /// As [`Spawn::offload_job`], for a read that a client waits for, and that mostly waits for the disk. Many run at once.
    ///
    /// # Errors
    /// [`OffloadError::Overloaded`], [`OffloadError::Stopped`].
    fn read_job(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        self.offload_job(name, job)
    }

    /// How many jobs of [`Spawn::offload_job`] can use a CPU at once.
    fn offload_threads(&self) -> usize {
        1
    }

    /// Ended when a loop, a shard or a job panics: the rest of the node relies on each of them.
    fn fail_stop(&self) -> &FailStop;
}

/// Runs blocking or long work off the shard and brings back its result.
///
/// # Errors
/// [`OffloadError`]; the job was not begun, except after [`OffloadError::Panicked`].
///
/// # Cancel safety
/// Dropping the future forgets the result; the job runs to its end all the same.
pub async fn offload<T, F>(
    spawn: &Arc<dyn Spawn>,
    name: &'static str,
    job: F,
) -> Result<T, OffloadError>
where
    T: Send + 'static,
    F: FnOnce() -> T + Send + 'static,
{
    let (sender, result) = tokio::sync::oneshot::channel();
    spawn.offload_job(
        name,
        Box::new(move || {
            // A caller that has gone away needs no result.
            drop(sender.send(job()));
        }),
    )?;
    result.await.map_err(|_| OffloadError::Panicked { name })
}

/// Lets another thread have this CPU if one waits for it. Long background work calls it every few tenths of a millisecond:
/// the kernel preempts it only at a timer tick, so a shard on the same CPU would stall for up to 4 ms.
pub fn yield_cpu() {
    std::thread::yield_now();
}

/// Runs a job of the pool.
fn run_job(name: &str, job: Job, fail_stop: &FailStop) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(job)) {
        let text = panic_text(&*payload);
        fail_stop.end(format_args!("the background job `{name}` panicked: {text}"));
    }
}

/// The words of a panic, from what `catch_unwind` caught.
#[must_use]
pub fn panic_text(payload: &(dyn std::any::Any + Send)) -> String {
    payload
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| payload.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "panic without a message".to_owned())
}

#[cfg(test)]
mod tests;
