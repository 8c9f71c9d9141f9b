//! The exports that a source keeps between the requests for their chunks.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::Uuid;
use node_cluster::ClusterState;
use node_env::{NodeClock, Published};
use node_storage::FileExport;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::job::StreamJob;
use crate::message::FileRequest;

/// Further parts are sent as rows. The balancer begins far fewer streams from one node.
const EXPORTS_MAX: usize = 4_096;

/// An export keeps files that compactions have replaced, so it ends after this long without a request.
const IDLE_MAX: Duration = Duration::from_secs(120);

struct OpenExport {
    job: StreamJob,
    part: u64,
    export: FileExport,
    /// By the monotonic clock.
    used_at: Duration,
}

/// The exports of a node.
#[derive(Default)]
pub(crate) struct Exports {
    /// By session and receiver.
    open: Mutex<BTreeMap<(Uuid, u128), OpenExport>>,
    added: Notify,
}

impl Exports {
    pub(crate) fn count(&self) -> usize {
        self.open.lock().len()
    }

    /// Ends the export that a receiver has in a session.
    pub(crate) fn remove(&self, job: &StreamJob, request: &FileRequest) {
        self.open.lock().remove(&(job.session, request.receiver));
    }

    /// Keeps an export instead of the receiver's last one. Returns whether there was room.
    pub(crate) fn insert(
        &self,
        (job, request): (&StreamJob, &FileRequest),
        export: FileExport,
        now: Duration,
    ) -> bool {
        let mut open = self.open.lock();
        if open.len() >= EXPORTS_MAX {
            return false;
        }
        let added = OpenExport {
            job: job.clone(),
            part: request.part,
            export,
            used_at: now,
        };
        open.insert((job.session, request.receiver), added);
        self.added.notify_one();
        true
    }

    /// The export of the requested part, if it is still there.
    pub(crate) fn get(
        &self,
        job: &StreamJob,
        request: &FileRequest,
        now: Duration,
    ) -> Option<FileExport> {
        let mut open = self.open.lock();
        let found = open.get_mut(&(job.session, request.receiver));
        let found = found.filter(|found| found.part == request.part)?;
        found.used_at = now;
        Some(found.export.clone())
    }

    /// Ends the exports whose sessions are closed, or whose receivers have gone. Never ends.
    pub(crate) async fn expire(&self, states: &Published<ClusterState>, clock: &NodeClock) {
        loop {
            self.added.notified().await;
            // A subscription keeps its state in memory, so there is none while nothing is open.
            let mut states = states.subscribe();
            while self.keep_current(states.load(), clock.monotonic()) {
                tokio::select! {
                    biased;
                    _ = states.changed() => {}
                    () = sleep(IDLE_MAX / 4) => {}
                }
            }
        }
    }

    /// Returns whether any export is left.
    fn keep_current(&self, state: &ClusterState, now: Duration) -> bool {
        let mut open = self.open.lock();
        open.retain(|_, one| {
            now.saturating_sub(one.used_at) < IDLE_MAX && one.job.is_current(state)
        });
        !open.is_empty()
    }
}
