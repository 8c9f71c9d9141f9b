//! Runs the archive's blocking work on the offload threads.

use std::sync::Arc;
use std::time::Duration;

use node_env::spawn::OffloadError;
use node_env::{Env, offload};
use parking_lot::Mutex;

const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Waits while the queue is full, because a job that is dropped would lose writes. It never returns once the node stops.
pub(crate) async fn blocking<T: Send + 'static>(
    env: &Env,
    name: &'static str,
    job: impl FnOnce() -> T + Send + 'static,
) -> T {
    let job = Arc::new(Mutex::new(Some(job)));
    loop {
        let own = Arc::clone(&job);
        let run = move || {
            let job = own.lock().take();
            job.map(|job| job())
        };
        match offload(&env.spawn, name, run).await {
            Ok(Some(done)) => return done,
            Ok(None) => unreachable!("the job `{name}` has run twice"),
            Err(OffloadError::Overloaded { .. }) => tokio::time::sleep(RETRY_INTERVAL).await,
            Err(OffloadError::Stopped) => return std::future::pending().await,
            Err(error @ OffloadError::Panicked { .. }) => {
                env.fail_stop.end(format_args!("{error}"));
                return std::future::pending().await;
            }
        }
    }
}
