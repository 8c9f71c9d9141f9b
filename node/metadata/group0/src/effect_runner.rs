//! Carries out the effects of group 0 that need the disk.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::SchemaChange;
use node_cluster::{ClusterState, PREVIOUS_RELEASE};
use node_env::{Deadline, Env, InjectionPoint, Published};
use node_local::{LocalFrame, LocalStore, LocalStoreError, SpaceAllocator, Storage};

use crate::error::{FatalError, Rejection};
use crate::event::Event;
use crate::retention::Retention;
use crate::state_machine::spaces::DeadSpace;

/// A frame that is not durable after this time never will be: the disk is stalled.
const PERSIST_TIMEOUT: Duration = Duration::from_secs(120);

/// The delay after a frame has found no space.
const PERSIST_RETRY: Duration = Duration::from_millis(500);

/// The delay after the data format could not be raised.
const FORMAT_RETRY: Duration = Duration::from_secs(10);

/// The delay after a dead space could not be discarded.
const DISCARD_RETRY: Duration = Duration::from_secs(10);

/// So many dead ranges share the syncs of one discard.
const DISCARDS_MAX: usize = 256;

/// A change can still be rejected.
pub(crate) const BEFORE_PERSIST: InjectionPoint = InjectionPoint::new(
    "group0_keep_before",
    "before a group 0 change is persisted; a failure rejects the change",
);

/// A change is durable, and nobody knows.
pub(crate) const AFTER_PERSIST: InjectionPoint = InjectionPoint::new(
    "group0_keep_after",
    "after a group 0 change is persisted, before its state is published; a failure stops the node",
);

/// Called with all that a schema change has changed, after its state was published.
pub type SchemaListener = Box<dyn Fn(&[SchemaChange])>;

/// An event that an effect will cause.
pub(crate) type PendingEvent = Pin<Box<dyn Future<Output = Event>>>;

/// Tells the operator when the way back has closed.
pub(crate) fn log_raised_format() {
    tracing::info!(
        "raised the data format; this node cannot go back to release {PREVIOUS_RELEASE}"
    );
}

/// The resources used to carry out effects.
pub(crate) struct EffectRunner {
    pub(crate) store: LocalStore,
    pub(crate) storage: Storage,
    pub(crate) spaces: SpaceAllocator,
    pub(crate) retention: Box<dyn Retention>,
    pub(crate) env: Env,
    pub(crate) published: Arc<Published<ClusterState>>,
    /// Since when a frame is being persisted, by the monotonic clock.
    pub(crate) writing_since: Published<Option<Duration>>,
    pub(crate) listener: SchemaListener,
    pub(crate) on_left: Box<dyn Fn()>,
    /// Ranges to discard.
    pub(crate) dead: VecDeque<DeadSpace>,
    /// So many at its front were discarded with an earlier one.
    pub(crate) discarded: usize,
}

impl EffectRunner {
    pub(crate) fn allocate_space(&self, deadline: Deadline) -> PendingEvent {
        let spaces = self.spaces.clone();
        Box::pin(async move {
            match deadline.run(spaces.create()).await {
                Ok(Ok(space)) => Event::SpaceAllocated(space),
                Ok(Err(error)) => Event::Rejected(Rejection::SpaceAllocation(error)),
                Err(_) => Event::Rejected(Rejection::SpaceTimeout),
            }
        })
    }

    pub(crate) fn wait_for_capacity(&self, bytes: usize, deadline: Deadline) -> PendingEvent {
        let (store, env) = (self.store.clone(), self.env.clone());
        Box::pin(async move {
            let admitted = deadline.run(store.wait_for_capacity(bytes)).await;
            // The timeout of a change counts ticks, and those stop while the task waits for its disk.
            let in_time = admitted.ok().filter(|_| !deadline.has_passed());
            Event::Rejected(match (in_time, env.injections.pass(BEFORE_PERSIST).await) {
                (Some(Ok(())), Ok(())) => return Event::CapacityAvailable,
                (Some(Err(error)), _) => Rejection::LocalStore(error),
                (None, _) => Rejection::CommitLogTimeout,
                (_, Err(injected)) => Rejection::Injected(injected),
            })
        })
    }

    /// Discards the next dead space, with as many retries as it takes.
    pub(crate) fn discard_next(&mut self) -> Option<PendingEvent> {
        let (dead, spaces) = (self.dead.pop_front()?, self.spaces.clone());
        if let Some(left) = self.discarded.checked_sub(1) {
            self.discarded = left;
            return Some(Box::pin(std::future::ready(Event::Discarded(dead))));
        }
        let others = self.dead.iter().take(DISCARDS_MAX - 1);
        let ranges = Vec::from_iter([&dead].into_iter().chain(others).map(|dead| dead.range));
        self.discarded = ranges.len() - 1;
        Some(Box::pin(async move {
            while let Err(error) = spaces.discard(&ranges).await {
                tracing::warn!(table = %dead.table, %error, "failed to discard data that was dropped, truncated or moved away; retrying");
                tokio::time::sleep(DISCARD_RETRY).await;
            }
            Event::Discarded(dead)
        }))
    }

    /// Gives the directories the data format of this release, with as many retries as it takes.
    pub(crate) fn raise_data_format(&self) -> Pin<Box<dyn Future<Output = ()>>> {
        let storage = self.storage.clone();
        Box::pin(async move {
            while let Err(error) = storage.finalize().await {
                tracing::warn!(%error, "failed to raise the data format, which the features of this release wait for; retrying");
                tokio::time::sleep(FORMAT_RETRY).await;
            }
            log_raised_format();
        })
    }

    /// Makes a frame durable. After an error the change may come back with the next start, so the node must stop.
    ///
    /// A node that `is_running` waits for space as long as it takes, and serves its clients meanwhile. A start fails instead.
    pub(crate) async fn persist(
        &mut self,
        frame: &LocalFrame,
        is_running: bool,
    ) -> Result<(), FatalError> {
        self.writing_since.publish(Some(self.env.clock.monotonic()));
        self.retention
            .before_persist(&self.published.load(), frame)
            .await;
        let mut has_warned = false;
        loop {
            let written = Deadline::after(PERSIST_TIMEOUT)
                .run(self.write(frame))
                .await;
            match written.map_err(|_| FatalError::PersistTimeout(PERSIST_TIMEOUT))? {
                Ok(()) => break,
                Err(error) if is_running && error.is_lack_of_space() => {
                    if !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(%error, "failed to persist a group 0 entry; this node applies no schema or topology change until a retry succeeds");
                    }
                    tokio::time::sleep(PERSIST_RETRY).await;
                }
                Err(error) => return Err(FatalError::Persist(error)),
            }
        }
        if has_warned {
            tracing::info!("persisted the group 0 entry that waited for space");
        }
        let passed = self.env.injections.pass(AFTER_PERSIST).await;
        self.writing_since.publish(None);
        passed.map_err(FatalError::Injected)
    }

    async fn write(&mut self, frame: &LocalFrame) -> Result<(), LocalStoreError> {
        match self.store.write(frame).await {
            // Nothing has changed. A start waits for no capacity before it applies what an earlier run has committed.
            Err(LocalStoreError::Rejected(_)) => {
                self.store.wait_for_capacity(frame.bytes()).await?;
                self.store.write(frame).await
            }
            written => written,
        }
    }
}
