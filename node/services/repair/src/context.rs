//! What repair uses of its node.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, length_u32};
use node_cluster::ClusterState;
use node_coordinator::{Coordinator, HintBacklog};
use node_env::spawn::{OffloadError, offload};
use node_env::{Env, Published, Throttle};
use node_group0::Group0Handle;
use node_liveness::Liveness;
use node_replica::ShardHandle;
use node_rpc::Peers;
use node_storage::Storage;
use tokio::sync::oneshot;

use crate::message::Open;
use crate::tasks::Repairs;

/// The percentage of a thread's time that automatic repairs take for each shard, even on an idle node.
const AUTOMATIC_PERCENT: u32 = 10;
/// Sessions pause for the work of all, but not during each other's steps. So together they take up to
/// twice this share.
const AUTOMATIC_PERCENT_MAX: u32 = 50;
/// Whatever the coordinator asks for.
pub(crate) const CHUNK_BYTES_MAX: u64 = 1 << 20;

/// The live options of repair.
#[derive(Debug, Clone, Copy)]
pub struct RepairOptions {
    /// Whether repairs start by themselves.
    pub is_automatic: bool,
    /// The seconds between the repairs of a tablet; 0 derives them from its table.
    pub interval_s: u32,
    /// The seconds after a full repair of a tablet from which the next is full again.
    pub full_interval_s: u32,
    /// The limit for what a coordinator sends and receives; 0 is none.
    pub bytes_per_second: u64,
    /// After this time a write has reached its replicas or become a hint.
    pub write_timeout: Duration,
}

/// The parts of a node, as one of its shards has them.
pub struct RepairContext {
    /// Clock, threads, injection points.
    pub env: Env,
    /// Where the data is.
    pub storage: Storage,
    /// The states of the cluster.
    pub states: Arc<Published<ClusterState>>,
    pub liveness: Liveness,
    /// All shards, to flush them.
    pub shards: Vec<ShardHandle>,
    /// Writes rows, and replays the batchlog.
    pub coordinator: Rc<Coordinator>,
    /// How far hints are delivered, and which are lost.
    pub hints: HintBacklog,
    /// Records repair times.
    pub group0: Group0Handle,
    /// Connections to the other nodes.
    pub peers: Peers,
    /// Requests and counters.
    pub repairs: Arc<Repairs>,
    /// The options at this moment.
    pub options: Box<dyn Fn() -> RepairOptions>,
}

impl RepairContext {
    /// Runs a job off the shard. An urgent one runs beside the reads of clients, because nice threads starve on a busy machine.
    pub(crate) async fn offload<T: Send + 'static>(
        &self,
        is_urgent: bool,
        name: &'static str,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        if !is_urgent {
            return offload(&self.env.spawn, name, job).await;
        }
        let (sender, result) = oneshot::channel();
        let job = Box::new(move || drop(sender.send(job())));
        self.env.spawn.read_job(name, job)?;
        result.await.map_err(|_| OffloadError::Panicked { name })
    }

    pub(crate) fn is_up(&self, host: HostId) -> bool {
        self.liveness.is_up(&self.states.load().topology, host)
    }

    /// Returns a session's throttle. The sessions of each kind are one job, so that many take no
    /// more of the budget than one.
    pub(crate) fn throttle(&self, session: &Open) -> Throttle {
        let budget = &self.env.background;
        if session.is_automatic {
            let percent = AUTOMATIC_PERCENT * length_u32(self.shards.len());
            budget.shared_throttle("automatic repairs", percent.min(AUTOMATIC_PERCENT_MAX))
        } else {
            budget.parallel_throttle("requested repairs")
        }
    }

    /// About how much a replica reads at a time.
    pub(crate) fn chunk_bytes(&self) -> u64 {
        (self.storage.memtable_bytes() / 32).min(CHUNK_BYTES_MAX)
    }

    /// The address of a node, for a message.
    pub(crate) fn name_of(&self, host: HostId) -> String {
        self.states
            .load()
            .topology
            .format_addresses([host])
            .unwrap_or_default()
    }
}
