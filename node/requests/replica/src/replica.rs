//! The replica of one shard: finds the space of a request and hands it to the store.

mod migration;
mod read;
mod serve;
mod update;
mod views;
mod write;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use cql_types::{ShardId, length_usize};
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterState, Drain, VersionHold};
use node_env::{Env, FastPaths, Injections, NodeClock, Reader, Rng as _, injected_bug};
use node_storage::ShardStore;
use tokio::sync::{Notify, Semaphore};

use crate::ballot_floors::BallotFloors;
use crate::counters::ReplicaCounters;
use crate::orphans::Orphans;
use crate::partition_locks::PartitionLocks;
use crate::pending_tablets::{PendingTablets, ShardAddress};
use crate::shard_handle::ShardStats;
use crate::undecided::Undecided;
use crate::view::ShardView;
use crate::view_updates::{DeletionProgress, ViewBacklog};

pub use migration::MIGRATION_POINTS;
pub use serve::serve_shards;
pub use update::UpdateResult;
pub use views::ViewWriter;

/// Pending view updates may take this part of what memtables may: about a tenth of the shard's memory.
const VIEW_BACKLOG_PART: u64 = 4;
/// So many writes read large rows or ranges for their view updates at a time.
const VIEW_READS_MAX: usize = 4;

/// What one shard keeps.
pub struct Replica {
    shard: ShardId,
    store: ShardStore,
    states: RefCell<Reader<ClusterState>>,
    view: RefCell<Rc<ShardView>>,
    /// Of the topology in that view.
    version: RefCell<Rc<VersionHold>>,
    pending_tablets: RefCell<PendingTablets>,
    /// Tablets that were on their way have arrived.
    arrived: Notify,
    drain: Drain,
    injections: Injections,
    locks: Rc<PartitionLocks>,
    /// Of base partitions, from the read for their view updates to the append. A conditional update takes one under its own.
    view_locks: Rc<PartitionLocks>,
    view_reads: Semaphore,
    view_backlog: Rc<ViewBacklog>,
    deletions: DeletionProgress,
    counters: ReplicaCounters,
    orphans: Rc<Orphans>,
    undecided: Undecided,
    ballot_floors: BallotFloors,
    clock: Arc<NodeClock>,
    /// In the ids of counter writers. Random for each start, which may have lost the last totals of the one before.
    process_id: u64,
    /// Random bits of the host id, since other nodes use the same space numbers.
    host_hash: u32,
}

impl Replica {
    /// A replica over the store of a shard, which holds everything that the newest state gives it.
    #[must_use]
    pub fn new(
        shard: ShardId,
        store: ShardStore,
        mut states: Reader<ClusterState>,
        drain: Drain,
        env: &Env,
    ) -> Self {
        let process_id = if injected_bug!(env.bugs, ReuseCounterWriterId) {
            states.load().local.host_id.0.as_u64_pair().0
        } else {
            env.rng("counter writer").next_u64()
        };
        let (host_hash, ..) = states.load().local.host_id.0.as_fields();
        env.injections.register(&MIGRATION_POINTS);
        let pending_tablets = PendingTablets::all(states.load());
        let orphans = Rc::<Orphans>::default();
        let view = Rc::new(ShardView::new(
            Arc::clone(states.load()),
            Rc::clone(&orphans),
        ));
        Self {
            shard,
            view_locks: Rc::default(),
            view_reads: Semaphore::new(VIEW_READS_MAX),
            view_backlog: Rc::new(ViewBacklog::new(length_usize(
                store.memtable_bytes() / VIEW_BACKLOG_PART,
            ))),
            store,
            states: RefCell::new(states),
            version: RefCell::new(Rc::new(drain.hold(view.topology.version))),
            view: RefCell::new(view),
            pending_tablets: RefCell::new(pending_tablets),
            arrived: Notify::new(),
            drain,
            injections: env.injections.clone(),
            locks: Rc::default(),
            deletions: DeletionProgress::default(),
            counters: ReplicaCounters::default(),
            orphans,
            undecided: Undecided::default(),
            ballot_floors: BallotFloors::new(if injected_bug!(env.bugs, BallotFloorFromClock) {
                env.clock.write_time()
            } else {
                env.clock.conditional_times().of_earlier_runs()
            }),
            clock: Arc::clone(&env.clock),
            process_id,
            host_hash,
        }
    }

    /// Gives it a read barrier of group 0, whose result says whether it has passed. Only the first call counts.
    pub fn set_read_barrier(&self, begin: impl Fn() -> LocalBoxFuture<'static, bool> + 'static) {
        self.orphans.barrier.get_or_init(|| Box::new(begin));
    }

    /// The shard that this replica runs on.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// The store, for its maintenance and status.
    #[must_use]
    pub fn store(&self) -> &ShardStore {
        &self.store
    }

    /// The node's clock.
    #[must_use]
    #[inline]
    pub fn clock(&self) -> &NodeClock {
        &self.clock
    }

    /// Whether requests take their fast paths, which only a simulation disables.
    #[must_use]
    #[inline]
    pub fn fast_paths(&self) -> FastPaths {
        self.store.fast_paths()
    }

    /// The counters of this shard's replica.
    #[must_use]
    pub fn counters(&self) -> &ReplicaCounters {
        &self.counters
    }

    /// The view updates that are pending here.
    #[must_use]
    pub fn view_backlog(&self) -> &ViewBacklog {
        &self.view_backlog
    }

    /// The Paxos values that wait for their commit here.
    #[must_use]
    pub fn undecided(&self) -> &Undecided {
        &self.undecided
    }

    /// The cluster as it is now. From this moment on the shard takes nothing for tablets that have left it.
    #[must_use]
    #[inline]
    pub fn state(&self) -> Rc<ShardView> {
        let mut states = self.states.borrow_mut();
        let state = states.load();
        let mut view = self.view.borrow_mut();
        if !view.is_of(state) {
            self.update_view(&mut view, state);
        }
        Rc::clone(&view)
    }

    #[cold]
    fn update_view(&self, view: &mut Rc<ShardView>, state: &Arc<ClusterState>) {
        let mut pending_tablets = self.pending_tablets.borrow_mut();
        if !pending_tablets.is_current(&state.tablets) {
            pending_tablets.update(&state.tablets, self.address(state));
        }
        if state.topology.version != view.topology.version {
            self.version
                .replace(Rc::new(self.drain.hold(state.topology.version)));
        }
        *view = Rc::new(view.next(Arc::clone(state)));
    }

    /// What [`Replica::state`] has returned last.
    #[must_use]
    pub fn state_seen(&self) -> Rc<ShardView> {
        Rc::clone(&self.view.borrow())
    }

    /// Makes barriers wait until it is dropped. Only for work that ends by itself: a request whose client does not read may keep
    /// its view for ever.
    #[must_use]
    pub fn hold_version(&self) -> Rc<VersionHold> {
        Rc::clone(&self.version.borrow())
    }

    fn address(&self, state: &ClusterState) -> ShardAddress {
        ShardAddress {
            host: state.local.host_id,
            shard: self.shard,
            shards: state.local.shards,
        }
    }

    /// How this shard is doing.
    #[must_use]
    pub fn stats(&self) -> ShardStats {
        ShardStats {
            shard: self.shard,
            metrics: [
                self.store.metrics(),
                self.view_backlog.metrics(),
                self.counters.counts(),
            ]
            .concat(),
            has_pending_view_updates: self.view_backlog.has_pending(),
            status: self.store.status(),
        }
    }
}
