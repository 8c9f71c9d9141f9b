//! Verifies the data files on a thread of its own, for as long as the operator waits.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_api::AdminError;
use node_cluster::ClusterState;
use node_env::{Deadline, Env, Loop, LoopPoll, Phase, Priority, Published};
use node_repair::local_damage;
use node_storage::Storage;
use tokio::sync::{Mutex, oneshot};

/// Damaged places that an error names.
const SHOWN_MAX: usize = 20;

/// How long the response waits for the compaction that finds out which keys the damage has taken.
const ISOLATION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(50);

struct CancelOnDrop(Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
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

/// `lock` is held until the thread is done.
pub(crate) async fn verify(
    env: &Env,
    states: &Published<ClusterState>,
    storage: &Storage,
    lock: Arc<Mutex<()>>,
) -> Result<(), AdminError> {
    let running = lock.try_lock_owned().map_err(|_| AdminError::Rejected {
        why: "another verification is running; wait until it has ended".to_owned(),
    })?;
    let (engine, cancel) = (Arc::clone(storage.engine()), Arc::default());
    let _cancel = CancelOnDrop(Arc::clone(&cancel));
    let (reply, response) = oneshot::channel();
    let work = move || {
        let report = engine.verify(&cancel);
        drop(running);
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
