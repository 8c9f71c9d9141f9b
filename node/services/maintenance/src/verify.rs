//! Verifies the data files on a thread of its own, for as long as the operator waits.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use node_api::AdminError;
use node_cluster::ClusterState;
use node_env::{Deadline, Env, Loop, LoopPoll, NodeClock, Phase, Priority, Published, Throttle};
use node_repair::local_damage;
use node_storage::{DiskState, Storage};
use tokio::sync::{Mutex, oneshot};

/// Damaged places that an error names.
const SHOWN_MAX: usize = 20;

/// How long the response waits for the compaction that finds out which keys the damage has taken.
const ISOLATION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(50);

/// The verification works for at least this time between two pauses.
const STEP_MIN: Duration = Duration::from_millis(50);

/// Stops the verification when its command is dropped, as by an abort or a stop of the node.
struct CancelOnDrop {
    cancel: Arc<AtomicBool>,
    /// Dropping it ends a pause of the [`Pacer`], and all later ones.
    _running: mpsc::SyncSender<()>,
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.cancel.store(true, Ordering::Relaxed);
    }
}

/// Keeps the verification's thread within the budget for background work.
struct Pacer {
    clock: Arc<NodeClock>,
    throttle: Throttle,
    running: mpsc::Receiver<()>,
    step_began: Duration,
}

impl Pacer {
    /// Must be called on the verification's thread. The simulator's clock then stands still until
    /// the verification is over, so no step ends and nothing blocks the simulator.
    fn start(env: &Env, running: mpsc::Receiver<()>) -> Self {
        Self {
            clock: Arc::clone(&env.clock),
            throttle: env.background.throttle(100),
            running,
            step_began: env.clock.monotonic(),
        }
    }

    /// Charges the step if it has been long enough, and blocks for the pause that follows it.
    fn pace(&mut self, may_pause: bool) {
        let work = self.clock.monotonic().saturating_sub(self.step_began);
        if work >= STEP_MIN {
            if may_pause {
                // Nothing is ever sent, so this waits for the timeout or the drop of the sender.
                let _ = self.running.recv_timeout(self.throttle.charge(work));
            }
            self.step_began = self.clock.monotonic();
        }
    }
}

struct Once<F>(Option<F>);

impl<F: FnOnce() + Send> Loop for Once<F> {
    fn poll(&mut self, _: Phase) -> LoopPoll {
        if let Some(work) = self.0.take() {
            work();
        }
        LoopPoll::Done
    }
}

/// `lock` is held until the thread is done. `read_bytes` counts what the engine has read.
pub(crate) async fn verify(
    env: &Env,
    states: &Published<ClusterState>,
    storage: &Storage,
    lock: Arc<Mutex<()>>,
    read_bytes: Arc<AtomicU64>,
) -> Result<(), AdminError> {
    let locked = lock.try_lock_owned().map_err(|_| AdminError::Rejected {
        why: "another verification is running; wait until it has ended".to_owned(),
    })?;
    let (engine, cancel) = (Arc::clone(storage.engine()), Arc::default());
    let (sender, running) = mpsc::sync_channel(0);
    let _cancel = CancelOnDrop {
        cancel: Arc::clone(&cancel),
        _running: sender,
    };
    let (thread_env, thread_storage) = (env.clone(), storage.clone());
    let (reply, response) = oneshot::channel();
    let work = move || {
        let mut pacer = Pacer::start(&thread_env, running);
        let report = engine.verify_with_progress(&cancel, &mut |bytes| {
            read_bytes.fetch_add(bytes, Ordering::Relaxed);
            // Some engines cannot free replaced files until the verification has ended.
            pacer.pace(thread_storage.disk().state() == DiskState::Ok);
        });
        drop((pacer, thread_storage, locked));
        drop(reply.send(report));
    };
    env.spawn
        .dedicated("verify", Priority::Background, Box::new(Once(Some(work))));
    let why = match response.await.map_err(|_| AdminError::Stopping)? {
        Ok(report) if report.damage.is_empty() => return Ok(()),
        Ok(mut report) => {
            let places = report.damage.len();
            report.damage.truncate(SHOWN_MAX);
            let tables = affected_tables(states, storage).await;
            let tables = tables.map(|names| format!("; rows of {names} are affected"));
            format!(
                "damaged places in the data files: {places}{}; see docs/operations/troubleshooting.md\n{}",
                tables.unwrap_or_default(),
                report.damage.join("\n")
            )
        }
        Err(error) => format!("failed to read the data files: {error}"),
    };
    Err(AdminError::Failed { why })
}

async fn affected_tables(states: &Published<ClusterState>, storage: &Storage) -> Option<String> {
    let (repair, deadline) = (storage.for_repair(), Deadline::after(ISOLATION_TIMEOUT));
    // Asking starts that compaction.
    drop(repair.lost_ranges());
    while repair.is_locating_damage() && !deadline.has_passed() {
        tokio::time::sleep(POLL_PERIOD).await;
    }
    local_damage::lost_tables(states, storage)
}
