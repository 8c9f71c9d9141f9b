//! One shard's coordinator: creates its components, and is the interface of the query layer to them.

mod cas;
mod read;
pub(crate) mod transaction;
mod write;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{Consistency, HostId, Seconds, ShardId, TableId, Token};
use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_env::scheduler::Scheduler;
use node_env::{
    BackgroundBudget, Deadline, FastPaths, InjectedBugs, Injections, NodeClock, Published, Reader,
    Rng, SeededRng, Setting, injected_bug,
};
use node_replica::{
    FindShare, LargeResponses, LocalShards, LogError, LogPosition, Mailbox, PeerLevels, ReadMemory,
    Recording, Replica, ReplicaService, RequestId, ShardClient, ShardResult, ShardView, Trace,
    ViewBacklog,
};
use node_rpc::{Handlers, Peers};
use node_strong::{StrongClient, StrongHandle};
use tokio::sync::Semaphore;

use crate::aggregate_queues::{self, AggregateQueues};
use crate::audit::AuditStore;
use crate::background::BackgroundTasks;
use crate::batchlog::{BatchlogLock, BatchlogManager, EntryQueues};
use crate::cdc::{Feed, LogReader};
use crate::clock_check::{ClockOutvoted, check_clock};
use crate::counter_write::CounterCoordinator;
use crate::counters::CoordinatorCounters;
use crate::hints::{HintBacklog, HintManager, HintQueues};
use crate::injection_points;
use crate::options::CoordinatorOptions;
use crate::paxos::{Ballots, MajorityChoice, Paxos, Pruner};
use crate::peer_schemas::PeerSchemas;
use crate::placement::replica_shards;
use crate::plan::Planner;
use crate::raised_level::QuorumKeyspaces;
use crate::read::{DroppedIndexGuard, InFlightReads, PagedReader, ReplicatedReader};
use crate::read_barrier::ReadBarrier;
use crate::remote_replicas::RemoteReplicas;
use crate::schema_agreement::SchemaAgreement;
use crate::strong_views::StrongViewWriter;
use crate::strong_write::StrongWriter;
use crate::system_tables::{SystemTableReader, SystemTableStore};
use crate::trace_store::TraceStore;
use crate::unique_ids::UniqueIds;
use crate::views::{ViewBuilder, ViewDelivery, ViewSender};
use crate::virtual_tables::VirtualTables;
use crate::write::{InFlightWrites, LiveReplicaCache, ReplicatedWriter};

/// Virtual tables get this part of the read memory: one of sixteen.
const VIRTUAL_PART: u64 = 16;

/// Reads for coordinators get this much on top of it: a quarter.
const REPLICA_PART: u64 = 4;

/// Slices and long rows from other shards get an eighth on top of it. In one budget with the paged
/// reads, those that have fallen back would take it all, and keep all later ones falling back.
const OTHER_SHARD_PART: u64 = 8;

/// What a coordinator is made of.
pub struct CoordinatorParts {
    /// The replica of its shard.
    pub replica: Rc<Replica>,
    /// The other shards of the node.
    pub shard_client: Rc<ShardClient>,
    /// The shard's connections to other nodes.
    pub peers: Rc<Peers>,
    /// The Raft groups of the node's strongly consistent tablets.
    pub strong: StrongHandle,
    /// The nodes that are marked down.
    pub down: Reader<BTreeSet<HostId>>,
    /// The schema versions of other nodes.
    pub peer_schemas: PeerSchemas,
    /// The leader of group 0; nil while none is known.
    pub leader: Box<dyn Fn() -> HostId>,
    /// The keyspaces in which requests need a quorum at every level.
    pub quorum_keyspaces: Reader<BTreeSet<Arc<str>>>,
    /// Until when the node may answer alone, by its monotonic clock; `None` if it needs no lease.
    pub lease: Setting<Option<Duration>>,
    /// For replays of old writes.
    pub read_barrier: ReadBarrier,
    /// The states of the cluster.
    pub states: Arc<Published<ClusterState>>,
    /// The node's clock.
    pub clock: Arc<NodeClock>,
    /// Seeds its unique ids.
    pub rng: SeededRng,
    /// How long requests may take, and how much memory.
    pub options: Setting<CoordinatorOptions>,
    /// The node's slots for responses that exceed their permit.
    pub large: LargeResponses,
    /// The rows of virtual tables.
    pub virtual_tables: Box<dyn VirtualTables>,
    /// How far the hints of all shards are delivered.
    pub hint_backlog: HintBacklog,
    /// The node's lock for scans of its batchlog.
    pub batchlog_lock: BatchlogLock,
    /// Where the node's shards take token ranges to aggregate.
    pub aggregate_queues: AggregateQueues,
    /// The counters that all shards share.
    pub counters: Arc<CoordinatorCounters>,
    /// The node's budget for background work.
    pub background: BackgroundBudget,
    /// The node's injection points.
    pub injections: Injections,
    /// For simulations only.
    pub bugs: InjectedBugs,
}

/// Coordinates the requests that arrive on one shard.
pub struct Coordinator {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) reader: Rc<PagedReader>,
    pub(crate) writer: Rc<ReplicatedWriter>,
    pub(crate) batchlog: Rc<BatchlogManager>,
    pub(crate) paxos: Rc<Paxos>,
    pub(crate) strong: Rc<StrongWriter>,
    pub(crate) virtual_tables: Rc<dyn VirtualTables>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) options: Setting<CoordinatorOptions>,
    pub(crate) background: BackgroundBudget,
    pub(crate) aggregate_queues: AggregateQueues,
    /// Bounds the requests that the aggregates of this shard have in flight.
    pub(crate) aggregate_requests: Semaphore,
    pub(crate) counters: Arc<CoordinatorCounters>,
    rows: Rc<InFlightReads>,
    feed: Rc<Feed>,
    counter_coordinator: Rc<CounterCoordinator>,
    system: Rc<SystemTableReader>,
    is_virtual: Box<dyn Fn(TableId) -> bool>,
    hints: Rc<HintManager>,
    view_sender: ViewSender,
    view_builder: ViewBuilder,
    traces: Rc<TraceStore>,
    audit: Rc<AuditStore>,
    schema_agreement: SchemaAgreement,
    replica_service: Rc<ReplicaService>,
    ids: Rc<UniqueIds>,
    quorum_keyspaces: QuorumKeyspaces,
}

impl Coordinator {
    /// A coordinator on the shard of its replica; created inside that shard's runtime.
    ///
    /// One thing: the wiring, with each component after those that it uses.
    #[must_use]
    pub fn new(parts: CoordinatorParts) -> Self {
        let CoordinatorParts {
            replica,
            shard_client,
            peers,
            strong,
            down,
            peer_schemas,
            leader,
            quorum_keyspaces,
            lease,
            read_barrier,
            states,
            clock,
            mut rng,
            options,
            large,
            virtual_tables,
            hint_backlog,
            batchlog_lock,
            aggregate_queues,
            counters,
            background,
            injections,
            bugs,
        } = parts;
        injections.register(&injection_points::ALL);
        read_barrier.share_with(&replica);
        let read_bytes = options.get().read_bytes;
        let virtual_bytes = read_bytes / VIRTUAL_PART;
        let virtual_tables: Rc<dyn VirtualTables> = virtual_tables.into();
        let ids = Rc::new(UniqueIds::new(rng.next_u64()));

        let scheduler = Rc::clone(&shard_client.scheduler);
        let memory = |bytes, large| ReadMemory::new(bytes, large, Rc::clone(&scheduler));
        let replica_memory = memory(read_bytes / REPLICA_PART, large.for_replica_reads());
        let local = Rc::new(LocalShards::new(
            replica,
            shard_client,
            states,
            replica_memory,
        ));
        let hint_counters = Arc::clone(&counters);
        let replica_service = Rc::new(ReplicaService {
            local: Rc::clone(&local),
            clock: Arc::clone(&clock),
            on_hint_discarded: Box::new(move || hint_counters.hints_discarded.add(1)),
            bugs,
        });
        let client = Rc::new(StrongClient::new(
            Rc::clone(&local),
            strong,
            Arc::clone(&clock),
            Rc::clone(&peers),
            down.clone(),
            rng.fork("strong backoff"),
            injections.clone(),
        ));
        let remote = Rc::new(RemoteReplicas::new(
            Rc::clone(&local),
            peers,
            down,
            Arc::clone(&counters),
        ));
        let views = Rc::new(StrongViewWriter {
            client,
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            clock: Arc::clone(&clock),
        });
        let strong = Rc::new(StrongWriter::new(views));
        let tasks = Rc::new(BackgroundTasks::new(local.tracer().clone()));

        let system = Rc::new(SystemTableReader {
            local: Rc::clone(&local),
            schemas: peer_schemas.clone(),
            virtual_tables: Rc::clone(&virtual_tables),
            virtual_memory: memory(virtual_bytes, large.clone()),
            options: options.clone(),
        });
        let listed = Rc::clone(&virtual_tables);
        let reader = Rc::new(PagedReader {
            local: Rc::clone(&local),
            replicated: ReplicatedReader::new(
                Rc::clone(&local),
                Rc::clone(&remote),
                Rc::clone(&strong.client),
                Arc::clone(&clock),
                Arc::clone(&counters),
                bugs,
            ),
            dropped_index: DroppedIndexGuard {
                local: Rc::clone(&local),
                remote: Rc::clone(&remote),
                schemas: peer_schemas.clone(),
                clock: Arc::clone(&clock),
                leader,
                lease: lease.clone(),
            },
            other_shard_memory: memory(read_bytes / OTHER_SHARD_PART, large.clone()),
            memory: memory(read_bytes - virtual_bytes, large),
            options: options.clone(),
        });
        let tables = Rc::new(SystemTableStore {
            local: Rc::clone(&local),
            reader: Rc::clone(&reader),
            clock: Arc::clone(&clock),
            options: options.clone(),
        });
        let hints = Rc::new(HintManager {
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            replica_service: Rc::clone(&replica_service),
            tables: Rc::clone(&tables),
            clock: Arc::clone(&clock),
            options: options.clone(),
            counters: Arc::clone(&counters),
            injections: injections.clone(),
            background: background.clone(),
            read_barrier,
            queues: HintQueues::new(hint_backlog),
        });
        let writer = Rc::new(ReplicatedWriter {
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            hints: Rc::clone(&hints),
            in_flight: Rc::new(InFlightWrites::new(
                Rc::clone(&local),
                Rc::clone(&remote),
                Rc::clone(&hints),
                Rc::clone(&tasks),
                Arc::clone(&clock),
                options.clone(),
                bugs,
            )),
            live_replicas: LiveReplicaCache::default(),
        });
        let delivery = Rc::new(ViewDelivery {
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            hints: Rc::clone(&hints),
            clock: Arc::clone(&clock),
            options: options.clone(),
        });
        let view_sender =
            ViewSender::new(Rc::clone(&delivery), Rc::clone(&tables), injections.clone());
        let view_builder = ViewBuilder {
            delivery,
            strong: Rc::clone(&strong.views),
            injections: injections.clone(),
        };
        let paxos = Rc::new(Paxos {
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            writer: Rc::clone(&writer),
            reader: Rc::clone(&reader),
            tasks: Rc::clone(&tasks),
            pruner: Rc::new(Pruner::new(Rc::clone(&writer), Arc::clone(&clock))),
            ballots: Ballots::new(Arc::clone(&clock), rng),
            majority: MajorityChoice::default(),
            queues: Rc::default(),
            options: options.clone(),
            counters: Arc::clone(&counters),
            bugs,
        });
        let counter_coordinator = Rc::new(CounterCoordinator {
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            writer: Rc::clone(&writer),
            options: options.clone(),
        });
        let batchlog = Rc::new(BatchlogManager {
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            writer: Rc::clone(&writer),
            strong: Rc::clone(&strong),
            tables: Rc::clone(&tables),
            ids: Rc::clone(&ids),
            clock: Arc::clone(&clock),
            options: options.clone(),
            counters: Arc::clone(&counters),
            injections,
            queues: EntryQueues::default(),
            scanning: if injected_bug!(bugs, FlushBesideBatchlogReplay) {
                BatchlogLock::default()
            } else {
                batchlog_lock
            },
        });
        let traces = Rc::new(TraceStore {
            local: Rc::clone(&local),
            remote: Rc::clone(&remote),
            tasks: Rc::clone(&tasks),
            ids: Rc::clone(&ids),
            counters: Arc::clone(&counters),
            in_flight: Rc::default(),
        });
        let audit = Rc::new(AuditStore {
            local: Rc::clone(&local),
            tables,
            tasks,
            ids: Rc::clone(&ids),
            clock: Arc::clone(&clock),
        });
        let schema_agreement = SchemaAgreement {
            local: Rc::clone(&local),
            remote,
            schemas: peer_schemas,
        };
        Self {
            local,
            feed: Rc::new(Feed::new(LogReader::new(Rc::clone(&reader)))),
            rows: Rc::new(InFlightReads::new(Rc::clone(&reader))),
            reader,
            writer,
            batchlog,
            paxos,
            strong,
            counter_coordinator,
            system,
            is_virtual: Box::new(move |table| listed.has(table)),
            virtual_tables,
            clock,
            options,
            background,
            aggregate_queues,
            aggregate_requests: Semaphore::new(aggregate_queues::REQUESTS_MAX),
            counters,
            hints,
            view_sender,
            view_builder,
            traces,
            audit,
            schema_agreement,
            replica_service,
            ids,
            quorum_keyspaces: QuorumKeyspaces {
                names: RefCell::new(quorum_keyspaces),
                lease,
            },
        }
    }

    /// This node as a replica.
    #[must_use]
    pub fn local_shards(&self) -> &LocalShards {
        &self.local
    }

    /// Whether requests take their fast paths, which only a simulation disables.
    #[must_use]
    #[inline]
    pub fn fast_paths(&self) -> FastPaths {
        self.local.replica().fast_paths()
    }

    #[inline]
    fn planner<'p>(&'p self, state: &'p ShardView) -> Planner<'p> {
        Planner {
            state,
            shard: self.local.shard(),
            uses_fast_paths: self.fast_paths().is_enabled(),
            is_virtual: &*self.is_virtual,
        }
    }

    /// Hinted handoff.
    #[must_use]
    pub fn hints(&self) -> &Rc<HintManager> {
        &self.hints
    }

    /// The view updates that are pending on this shard, and where some may have been lost.
    #[must_use]
    pub fn view_backlog(&self) -> &ViewBacklog {
        self.local.replica().view_backlog()
    }

    /// Visits the token and the time of each large deletion of a table that this node has stored and may not have applied yet.
    ///
    /// # Errors
    /// Why the pending view updates cannot be read.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn visit_pending_deletions(
        &self,
        table: TableId,
        visit: impl FnMut(Token, Seconds),
    ) -> Result<(), String> {
        let found = Box::pin(self.view_sender.visit_deletions(table, visit)).await;
        found.map_err(|error| error.to_string())
    }

    /// Builds views.
    #[must_use]
    pub fn view_builder(&self) -> &ViewBuilder {
        &self.view_builder
    }

    /// Writes view updates that no base write has derived, so that a test can choose their order.
    #[cfg(feature = "simulation")]
    #[must_use]
    pub fn view_delivery(&self) -> &ViewDelivery {
        &self.view_builder.delivery
    }

    /// Sends this shard's pending view updates; never ends.
    ///
    /// # Cancel safety
    /// The next start sends those that are not delivered.
    pub fn run_view_updates(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            self.view_sender.run().await;
        })
    }

    /// Logged batches.
    #[must_use]
    pub fn batchlog(&self) -> &Rc<BatchlogManager> {
        &self.batchlog
    }

    /// Lightweight transactions.
    #[must_use]
    pub fn paxos(&self) -> &Rc<Paxos> {
        &self.paxos
    }

    /// Strongly consistent tables.
    #[must_use]
    pub fn strong(&self) -> &Rc<StrongClient> {
        &self.strong.client
    }

    /// Stores traces.
    #[must_use]
    pub fn traces(&self) -> &Rc<TraceStore> {
        &self.traces
    }

    /// Stores audit records.
    #[must_use]
    pub fn audit(&self) -> &Rc<AuditStore> {
        &self.audit
    }

    /// Compares this node's schema with those of the others.
    #[must_use]
    pub fn schema_agreement(&self) -> &SchemaAgreement {
        &self.schema_agreement
    }

    /// Waits until this shard has a state of which `holds` is true.
    pub async fn await_state(&self, holds: impl Fn(&ClusterState) -> bool) {
        self.local.await_state(holds).await;
    }

    /// Adds the verbs that other coordinators send to the handlers of this shard.
    #[must_use]
    pub fn register_handlers(&self, handlers: Handlers, find_share: FindShare) -> Handlers {
        let handlers = self.replica_service.register_handlers(handlers);
        let handlers = self.aggregate_queues.with_handler(&self.local, handlers);
        let levels = PeerLevels::new(Rc::clone(&self.local), self.background.share(), find_share);
        levels.schedule(self.strong().register_handlers(handlers))
    }

    /// Counts this node's responses to replicated writes, and times these out; never ends.
    ///
    /// # Cancel safety
    /// Writes in flight get no response.
    pub fn run_write_handlers(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            Rc::clone(&self.writer.in_flight).run().await;
        })
    }

    /// Takes the responses of other shards to replicated reads of single rows, and hands the slow
    /// ones to the general read; never ends.
    ///
    /// # Cancel safety
    /// Reads in flight may get no response.
    pub fn run_read_handlers(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            self.rows.run().await;
        })
    }

    /// For a shard that stops, after its clients: what other replicas have not acknowledged becomes hints on its disk.
    ///
    /// # Cancel safety
    /// As a crash.
    pub fn flush_hints(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            self.hints.await_stragglers().await;
            self.writer.in_flight.expire(Deadline::never());
            self.hints.await_all_stored().await;
        })
    }

    /// The newest state of the cluster. A later call may return a newer one.
    #[must_use]
    pub fn state(&self) -> Rc<ShardView> {
        self.local.state()
    }

    /// The state that this shard has loaded last.
    #[must_use]
    pub fn state_seen(&self) -> Rc<ShardView> {
        self.local.replica().state_seen()
    }

    /// The node's clock.
    #[must_use]
    pub fn clock(&self) -> &Arc<NodeClock> {
        &self.clock
    }

    /// The shard.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.local.shard()
    }

    /// A number that differs from request to request.
    pub fn unique(&self) -> u64 {
        self.ids.next()
    }

    /// Whether a response that depends on a position may leave.
    #[must_use]
    pub fn is_durable(&self, position: LogPosition) -> bool {
        self.local.is_durable(position)
    }

    /// Waits until a position is durable.
    ///
    /// # Errors
    /// The log has failed; what depends on the position may be lost, and may not.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn durable_at(&self, position: LogPosition) -> Result<(), LogError> {
        self.local.durable_at(position).await
    }

    /// Runs `work`, and sends its requests to other shards together when it returns.
    #[inline]
    pub fn batch_shard_requests<T>(&self, work: impl FnOnce() -> T) -> T {
        self.local.shard_client().batch(self.fast_paths(), work)
    }

    /// Sends the response of another shard to a mailbox, under a number of its owner's choice.
    pub fn deliver(&self, request_id: RequestId, mailbox: Rc<Mailbox>, tag: usize) {
        self.local.shard_client().deliver(request_id, mailbox, tag);
    }

    /// Waits for the response of another shard.
    ///
    /// # Cancel safety
    /// The response is lost; the request goes on.
    pub fn shard_response(
        &self,
        request_id: RequestId,
    ) -> impl Future<Output = ShardResult> + use<> {
        self.local.shard_client().response(request_id)
    }

    /// Divides the time of this shard among service levels.
    #[must_use]
    pub fn scheduler(&self) -> &Rc<Scheduler> {
        &self.local.shard_client().scheduler
    }

    /// Lets `work` take its turns on this shard in the class of background jobs. It must not be part of another flow.
    pub fn in_background<T: 'static>(
        &self,
        work: LocalBoxFuture<'static, T>,
    ) -> LocalBoxFuture<'static, T> {
        Box::pin(Rc::clone(self.scheduler()).scope(self.background.share(), work))
    }

    /// The memory of the reads in flight.
    #[must_use]
    pub fn read_memory(&self) -> &ReadMemory {
        &self.reader.memory
    }

    /// The options that are in force.
    #[must_use]
    pub fn options(&self) -> CoordinatorOptions {
        self.options.get()
    }

    /// Whether the node's clock allows it to coordinate a request to these tables. Its local system tables stay open for drivers and operators.
    ///
    /// # Errors
    /// It does not.
    #[inline]
    pub fn check_clock(
        &self,
        tables: impl IntoIterator<Item = TableId>,
    ) -> Result<(), ClockOutvoted> {
        check_clock(&self.clock, tables)
    }

    /// The level at which a client's request to these tables runs. It is higher than the client's
    /// only while this node is cut off, and may have lost its replicas.
    #[inline]
    #[must_use]
    pub fn raised_level(
        &self,
        state: &ClusterState,
        tables: impl Iterator<Item = TableId>,
        level: Consistency,
    ) -> Consistency {
        self.quorum_keyspaces
            .level(state, &self.clock, tables, level)
    }

    /// The nodes that keep some of these tokens, each with its shards that do. None keeps a table that is in memory only.
    pub fn replica_shards(
        &self,
        ranges: impl Iterator<Item = (TableId, RangeInclusive<Token>)>,
    ) -> BTreeMap<IpAddr, BTreeSet<ShardId>> {
        replica_shards(&self.state(), ranges)
    }

    /// Begins to record a request.
    #[must_use]
    pub fn begin_trace(&self) -> (Trace, Recording) {
        self.local.begin_trace()
    }

    /// Adds a step to the trace of the current request, if that has one.
    #[inline]
    pub fn note(&self, activity: impl FnOnce() -> String) {
        self.local.note(activity);
    }

    /// Ends the steps of the current request with this one: the rest would tell of data that its client may not read.
    pub fn conceal_trace(&self, why: &str) {
        if let Some(trace) = self.local.tracer().current() {
            trace.conceal(why);
        }
    }
}
