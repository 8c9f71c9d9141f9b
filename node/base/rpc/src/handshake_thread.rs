//! The thread of the TLS handshakes between nodes.
//!
//! The offload pool has a low priority and long jobs. On a busy node its handshakes time out, and so no peer can connect.

use std::sync::Arc;

use node_env::spawn::{Job, OffloadError, StartShard};
use node_env::{FailStop, Loop, LoopHandle, Priority, Spawn};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

/// [`node_env::FairOffload::serial`] hands over one job at a time.
const QUEUE_MAX: usize = 1;

/// Runs offloaded jobs on one thread of normal priority, which ends when this is dropped.
#[derive(Debug)]
pub(crate) struct HandshakeThread {
    spawn: Arc<dyn Spawn>,
    jobs: mpsc::Sender<Job>,
}

impl HandshakeThread {
    pub(crate) fn start(spawn: &Arc<dyn Spawn>) -> Arc<dyn Spawn> {
        let (jobs, mut inbox) = mpsc::channel::<Job>(QUEUE_MAX);
        let serving = async move {
            while let Some(job) = inbox.recv().await {
                job();
            }
        };
        spawn.shard("internode TLS", Box::new(|| Box::pin(serving)));
        let spawn = Arc::clone(spawn);
        Arc::new(Self { spawn, jobs })
    }
}

impl Spawn for HandshakeThread {
    fn dedicated(&self, name: &str, priority: Priority, body: Box<dyn Loop>) -> LoopHandle {
        self.spawn.dedicated(name, priority, body)
    }

    fn shard(&self, name: &str, start: StartShard) -> LoopHandle {
        self.spawn.shard(name, start)
    }

    fn offload_job(&self, _: &'static str, job: Job) -> Result<(), OffloadError> {
        self.jobs.try_send(job).map_err(|error| match error {
            TrySendError::Full(_) => OffloadError::Overloaded { waiting: QUEUE_MAX },
            TrySendError::Closed(_) => OffloadError::Stopped,
        })
    }

    fn fail_stop(&self) -> &FailStop {
        self.spawn.fail_stop()
    }
}
