//! Writes that have reached their level and are still on their way to other replicas: each may yet become a hint.

use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use cql_types::HostId;
use futures_util::{Stream, StreamExt as _};
use node_env::Deadline;
use node_replica::ShardView;

use super::backlog::poll_until;
use super::store::Receipt;
use crate::coordinator::Coordinator;
use crate::error::WriteError;
use crate::quorum::Quorum;
use crate::verbs::WriteRequest;

/// About what the task and the calls of a straggler take.
const TASK_BYTES: usize = 2 << 10;

/// How long a shard that stops waits for its stragglers, and then for their hints.
const STOP_PATIENCE: Duration = Duration::from_secs(1);

/// What becomes of a write for the replicas that miss it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Misses {
    /// It is kept for them.
    Hinted,
    /// The caller writes it again, or can do without.
    Ignored,
}

/// A write, for the replicas that miss it.
pub(crate) struct Owed {
    /// That of the write: a hint names the truncation that came before it, not before the miss.
    pub(crate) state: Rc<ShardView>,
    pub(crate) request: WriteRequest,
    pub(crate) misses: Misses,
}

impl Owed {
    pub(crate) fn hint(&self, coordinator: &Coordinator, host: HostId) -> Option<Receipt> {
        (self.misses == Misses::Hinted)
            .then(|| coordinator.hint(&self.state, host, self.request.mutations()))?
    }
}

impl Coordinator {
    /// Sees to it that each replica that has yet to answer gets the write or a hint, within the time of one more write.
    ///
    /// Returns at once while stragglers take little memory. Beyond that the client waits: its request is counted, and a slow
    /// replica slows it down instead of filling the node.
    pub(crate) async fn follow_stragglers(
        self: &Rc<Self>,
        owed: Owed,
        mut quorum: Quorum,
        mut writes: impl Stream<Item = (HostId, Result<(), WriteError>)> + Unpin + 'static,
    ) {
        let (coordinator, options) = (Rc::clone(self), self.options.get());
        let bytes = owed.request.as_bytes().len() + TASK_BYTES;
        let before = self
            .hints
            .backlog
            .straggler_bytes(self.shard())
            .fetch_add(bytes, Relaxed);
        let (done, waiting) = (before + bytes > options.hints.unstored_bytes / 2)
            .then(tokio::sync::oneshot::channel::<()>)
            .unzip();
        self.nodes
            .in_background("write to the other replicas", async move {
                let answers = async {
                    while let Some((host, written)) = writes.next().await {
                        quorum.count(host, written.is_ok());
                        if written.is_err_and(|error| error.may_pass()) {
                            owed.hint(&coordinator, host);
                        }
                    }
                };
                let _in_time = coordinator
                    .hints
                    .stopping
                    .run_until_cancelled(Deadline::after(options.write_timeout).run(answers))
                    .await;
                for host in quorum.awaited() {
                    owed.hint(&coordinator, host);
                }
                coordinator
                    .hints
                    .backlog
                    .straggler_bytes(coordinator.shard())
                    .fetch_sub(bytes, Relaxed);
                drop(done);
            });
        if let Some(waiting) = waiting {
            let _dropped = waiting.await;
        }
    }

    /// For a shard that stops, after its clients: what other replicas have not confirmed becomes hints on its disk.
    ///
    /// # Cancel safety
    /// As a crash.
    pub async fn settle_hints(&self) {
        let has_no_stragglers = || {
            self.hints
                .backlog
                .straggler_bytes(self.shard())
                .load(Relaxed)
                == 0
        };
        poll_until(STOP_PATIENCE, has_no_stragglers).await;
        self.hints.stopping.cancel();
        poll_until(STOP_PATIENCE, || {
            has_no_stragglers() && self.hints.unstored_bytes.borrow().is_empty()
        })
        .await;
    }
}
