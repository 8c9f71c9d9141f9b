//! This node as one replica: routes reads and writes to the shards that own their partitions.
//!
//! It knows nothing of consistency levels or other nodes. The coordinator on this node and the RPC handlers both use it.

mod mutation_read;
mod read;
mod update;
mod write;

use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

use cql_types::{ShardId, TableId};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::scheduler::Share;
use node_env::{Deadline, Published};
use node_storage::{LogError, LogPosition};

use crate::error::WriteError;
use crate::fallback::Fallback;
use crate::fencing::Fence;
use crate::read_memory::ReadMemory;
use crate::replica::Replica;
use crate::shard_client::ShardClient;
use crate::trace::{Recording, Trace, Tracer};
use crate::truncation::fence_of;
use crate::view::ShardView;

/// All shards of this node, as one of them sees them.
pub struct LocalShards {
    replica: Rc<Replica>,
    shard_client: Rc<ShardClient>,
    states: Arc<Published<ClusterState>>,
    /// For reads that a coordinator waits for. With one budget for these and for its own reads, two nodes could fill it and
    /// deadlock.
    memory: ReadMemory,
    tracer: Tracer,
}

impl LocalShards {
    /// For the shard of `replica`; `memory` is the budget for the reads of coordinators.
    #[must_use]
    pub fn new(
        replica: Rc<Replica>,
        shard_client: Rc<ShardClient>,
        states: Arc<Published<ClusterState>>,
        memory: ReadMemory,
    ) -> Self {
        Self {
            replica,
            shard_client,
            states,
            memory,
            tracer: Tracer::default(),
        }
    }

    /// The replica of this shard.
    #[must_use]
    #[inline]
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Sends requests to the other shards.
    #[must_use]
    #[inline]
    pub fn shard_client(&self) -> &ShardClient {
        &self.shard_client
    }

    /// The service level that is being polled, if there is one and other nodes understand requests that name it.
    #[must_use]
    #[inline]
    pub fn level_for_peers(&self) -> Option<Arc<Share>> {
        let share = self.shard_client.scheduler.current()?;
        let is_understood = self.state().feature_enabled(ClusterFeature::FINALIZED);
        is_understood.then_some(share)
    }

    /// Knows the trace of the request that this shard is polling.
    #[must_use]
    #[inline]
    pub fn tracer(&self) -> &Tracer {
        &self.tracer
    }

    /// The newest state of the cluster. A later call may return a newer one.
    #[must_use]
    #[inline]
    pub fn state(&self) -> Rc<ShardView> {
        self.replica.state()
    }

    /// The states of the cluster, for work that may leave the shard's thread.
    #[must_use]
    #[inline]
    pub fn published_states(&self) -> &Published<ClusterState> {
        &self.states
    }

    /// The shard.
    #[must_use]
    #[inline]
    pub fn shard(&self) -> ShardId {
        self.replica.shard()
    }

    /// Whether a response that depends on a commit log position may be sent.
    #[must_use]
    #[inline]
    pub fn is_durable(&self, position: LogPosition) -> bool {
        position == LogPosition::NONE || self.replica.store().is_durable(position)
    }

    /// Waits until a position is durable.
    ///
    /// # Errors
    /// The log has failed; what depends on the position may be lost, and may not.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn durable_at(&self, position: LogPosition) -> Result<(), LogError> {
        self.replica.store().durable(position).await
    }

    /// The most bytes of mutations in one frame of the commit log.
    #[must_use]
    pub fn batch_max(&self) -> usize {
        self.replica.store().batch_max()
    }

    /// Begins to record a request.
    #[must_use]
    pub fn begin_trace(&self) -> (Trace, Recording) {
        self.tracer
            .begin(self.state().local.listen_address, self.shard())
    }

    /// Adds a step to the trace of the current request, if that has one.
    #[inline]
    pub fn note(&self, activity: impl FnOnce() -> String) {
        self.tracer.note(activity);
    }

    /// Records in the current trace which path its request takes.
    #[inline]
    pub fn note_path(&self, path: &impl Display) {
        self.tracer.note(|| format!("Path: {path}"));
    }

    /// Records in the current trace that its request leaves a fast path for `path`.
    #[cold]
    pub fn note_fallback(&self, path: impl Display, why: Fallback) {
        self.tracer
            .note(|| format!("Falling back to {path}, because {why}"));
    }

    /// Waits for a state of the cluster of which something holds.
    pub async fn await_state(&self, holds: impl Fn(&ClusterState) -> bool) {
        let mut states = self.states.subscribe();
        while !holds(states.load()) {
            states.changed().await;
        }
    }

    /// After a write was rejected as stale: waits until this node knows more than it did.
    ///
    /// # Errors
    /// It does not in time.
    pub async fn await_newer_fence(
        &self,
        tables: &[TableId],
        stale: Fence,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let newer = self.await_state(|_| fence_of(&self.state(), tables.iter().copied()) != stale);
        deadline.run(newer).await.map_err(|_| WriteError::Stale)
    }
}
