//! Each shard's own state, and how a shard starts.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_protocol::Events;
use cql_types::{HostId, ShardId, Space, TableId};
use node_cluster::{ClusterState, RetainedRange};
use node_coordinator::{
    Coordinator, CoordinatorParts, FindShare, ReadBarrier, VirtualTables, serve_aggregates,
};
use node_env::{Env, Setting, TaskGroup, injected_bug};
use node_group0::Group0Handle;
use node_membership::balancer::load;
use node_membership::decommission;
use node_query::{EventHub, RequestCounters, Service};
use node_replica::{AllPinned, Replica, ShardClient, ShardHandle, ShardInbox, serve_shards};
use node_roles::upgrade;
use node_rpc::{Handlers, IncomingConnection, Peers, echo, verb};
use node_snapshot::Snapshots;
use node_storage::{Owner, ReplayReport, Replayed, Storage};
use node_streaming::{StreamReceiver, StreamSource};
use node_strong::{GroupHost, Handover, HostParts, StrongHandle};
use node_views::checks::{automatic, losses, requested};
use node_views::{UnsyncedFile, builds};
use tokio::sync::mpsc;

use super::backups::ShardBackups;
use super::group0::StartedGroup0;
use super::peers;
use super::shared::NodeShared;
use crate::error::{BootContext, BootError};
use crate::tasks::{scheduled, spawn_until_stopped};

/// Schema changes, with all their events, that may wait for one shard.
const EVENTS_MAX: usize = 1_024;

/// The inputs for starting a shard on its own thread.
pub struct ShardInit {
    pub(super) shared: NodeShared,
    pub(super) inbox: Inbox,
    pub(super) replayed: Replayed,
    pub(super) backups: ShardBackups,
    /// For the one shard that finishes the logged batches of earlier runs.
    pub(super) batchlog_pin: Option<AllPinned>,
    pub(super) virtual_tables: Box<dyn VirtualTables + Send>,
}

/// A shard that serves.
pub struct Shard {
    /// State shared by the shard's connections.
    pub service: Rc<Service>,
    /// Its store and requests.
    pub replica: Rc<Replica>,
    /// Its tasks.
    pub tasks: Rc<TaskGroup>,
    batchlog_pin: Cell<Option<AllPinned>>,
}

impl Shard {
    /// Replays the batchlog of earlier runs, with the help of all other shards; before that no client is served.
    ///
    /// # Cancel safety
    /// Safe: the next start does it.
    pub async fn replay_batchlog(&self) {
        if let Some(pinned) = self.batchlog_pin.take() {
            let coordinator = self.service.executor.coordinator();
            coordinator.batchlog().replay_at_startup(pinned).await;
        }
    }
}

/// A shard's input from other threads, and the counters that they read.
pub(super) struct Inbox {
    number: ShardId,
    others: ShardInbox,
    groups: (node_strong::Inbox, Arc<Handover>),
    incoming: mpsc::Receiver<IncomingConnection>,
    events: mpsc::Receiver<Events>,
    counters: Arc<RequestCounters>,
}

/// The other ends of all inboxes, by shard.
#[derive(Default)]
pub(super) struct ShardSenders {
    pub(super) requests: Vec<ShardHandle>,
    pub(super) incoming: Vec<mpsc::Sender<IncomingConnection>>,
    pub(super) events: Vec<mpsc::Sender<Events>>,
    pub(super) counters: Vec<Arc<RequestCounters>>,
}

pub(super) fn inboxes(shards: u32) -> (ShardSenders, StrongHandle, Vec<Inbox>) {
    let mut senders = ShardSenders::default();
    let (strong, groups) = StrongHandle::new(shards);
    let handover = Arc::new(Handover::new(shards));
    let inboxes = ShardId::all(shards).zip(groups).map(|(number, groups)| {
        let (handle, others) = ShardHandle::new();
        let (connections, incoming) = mpsc::channel(peers::CONNECTIONS_QUEUED_MAX);
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let counters = Arc::<RequestCounters>::default();
        senders.requests.push(handle);
        senders.incoming.push(connections);
        senders.events.push(sender);
        senders.counters.push(Arc::clone(&counters));
        Inbox {
            number,
            others,
            groups: (groups, Arc::clone(&handover)),
            incoming,
            events,
            counters,
        }
    });
    let inboxes = inboxes.collect();
    (senders, strong, inboxes)
}

/// Gives the frames of older logs to the shards that own their partitions now.
pub(super) async fn replay(
    storage: &Storage,
    snapshots: &Snapshots,
    group0: &StartedGroup0,
) -> Result<(Vec<Replayed>, ReplayReport), BootError> {
    let state = group0.published.load();
    let dead: BTreeSet<Space> = group0.running.dead_spaces().collect();
    snapshots
        .forget_stale(&dead)
        .context("check the snapshots")?;
    let mut kept = BTreeSet::clone(&snapshots.kept().load());
    let retained = RetainedRange::all(&state.system_cache);
    kept.extend(retained.iter().map(|range| range.space));
    let tables: BTreeMap<Space, TableId> = state
        .spaces
        .iter()
        .flat_map(|(table, places)| places.iter().map(|place| (place.space, *table)))
        .collect();
    let is_pending = |state: &ClusterState, table, space| {
        let mut ranges = state
            .space_assignments(table)
            .into_iter()
            .flat_map(|all| all.iter());
        ranges.any(|range| range.space == space && range.is_pending)
    };
    let owner = move |space: Space, table, token| match tables.get(&space) {
        None if kept.contains(&space) => Owner::Shard(ShardId(0)),
        None if dead.contains(&space) => Owner::Gone,
        None => Owner::Unknown,
        Some(other) if *other != table => Owner::Foreign,
        Some(_)
            if injected_bug!(state.local.bugs, ReplayDropsPendingWrites)
                && is_pending(&state, table, space) =>
        {
            Owner::Gone
        }
        // A pending replica has writes of a tablet that may never come to it. Any shard can flush them.
        Some(_) => Owner::Shard(state.owner(table, token).unwrap_or(ShardId(0))),
    };
    let (replayed, report) = storage
        .replay(owner)
        .await
        .context("replay the commit log")?;
    if report.logs > 0 {
        tracing::info!(
            logs = report.logs,
            frames = report.frames,
            bytes = report.bytes,
            skipped = report.skipped,
            "replayed the commit log"
        );
    }
    Ok((replayed, report))
}

impl ShardInit {
    /// The shard's number.
    #[must_use]
    pub fn number(&self) -> ShardId {
        self.inbox.number
    }

    pub(crate) fn unsynced_file(&self) -> &UnsyncedFile {
        &self.shared.unsynced_file
    }

    /// The environment interfaces of its node.
    pub(crate) fn env(&self) -> &Env {
        &self.shared.env
    }

    /// Opens the shard, on its thread and inside its runtime, and starts its tasks.
    ///
    /// # Errors
    /// The log cannot be opened.
    pub fn start(self) -> Result<Shard, BootError> {
        let Self {
            shared,
            inbox,
            replayed,
            backups,
            batchlog_pin,
            virtual_tables,
        } = self;
        let env = &shared.env;
        let store = shared.storage.open_shard(inbox.number, replayed);
        let name = format!("shard {}", inbox.number);
        let tasks = Rc::new(TaskGroup::vital(&name, &env.fail_stop));
        spawn_until_stopped(&tasks, "store", Box::pin(store.run()))?;
        let states = shared.published.subscribe();
        let replica = Rc::new(Replica::new(
            inbox.number,
            store,
            states,
            shared.group0.drain().clone(),
            env,
        ));
        let shard_client = Rc::new(ShardClient::new(inbox.number, shared.requests.clone()));
        env.background
            .watch_shard(Arc::clone(&shard_client.scheduler.delay_micros));
        let receiving = Rc::clone(&shard_client).receive(inbox.others.responses);
        spawn_until_stopped(&tasks, "cross-shard responses", receiving)?;
        let long = Rc::new(TaskGroup::new(&format!("requests to {name}")));
        let (client, requests) = (Rc::clone(&shard_client), inbox.others.requests);
        let serving = serve_shards(Rc::clone(&replica), client, requests, long);
        spawn_until_stopped(&tasks, "cross-shard requests", serving)?;
        let following = Rc::clone(&replica).run_migrations(Rc::clone(&shard_client));
        spawn_until_stopped(&tasks, "incoming tablets", following)?;
        let peers = Rc::new(Peers::new(shared.endpoint.clone(), inbox.number));
        let coordinator = Rc::new(Coordinator::new(CoordinatorParts {
            replica: Rc::clone(&replica),
            shard_client,
            peers: Rc::clone(&peers),
            strong: shared.strong.clone(),
            down: shared.liveness.down.subscribe(),
            peer_schemas: shared.peer_schemas.clone(),
            read_barrier: read_barrier(shared.group0.clone()),
            leader: leader(shared.group0.clone()),
            quorum_keyspaces: shared.group0.reports().quorum_keyspaces.subscribe(),
            lease: Setting::from(&shared.group0.reports().lease),
            states: Arc::clone(&shared.published),
            clock: Arc::clone(&env.clock),
            rng: env.rng(&format!("coordinator {}", inbox.number)),
            options: Setting::from(&shared.coordinator),
            large: shared.large_responses.clone(),
            hint_backlog: shared.hint_backlog.clone(),
            batchlog_lock: shared.batchlog_lock.clone(),
            aggregate_queues: shared.aggregate_queues.clone(),
            counters: Arc::clone(&shared.coordinator_counters),
            background: env.background.clone(),
            bugs: env.bugs,
            injections: env.injections.clone(),
            virtual_tables,
        }));
        let writing = Rc::clone(&coordinator).run_write_handlers();
        spawn_until_stopped(&tasks, "writes to replicas", writing)?;
        let answers = Handlers::default().with(&verb::SHARD_ECHO, echo);
        let answers = coordinator.register_handlers(answers, find_share(&shared));
        let answers = backups.start(&coordinator, answers, &tasks)?;
        let answers = super::views::start(&shared, &coordinator, answers, &tasks)?;
        let answers = shared.monitor.clone().register_handlers(answers);
        let answers = shared.profile_context().register_handlers(answers);
        let (answers, streams) = start_streaming(&shared, &replica, &coordinator, answers, &tasks)?;
        let client = Rc::clone(coordinator.strong());
        let groups = group_host(&shared, &replica, client, peers, streams, inbox.groups);
        spawn_until_stopped(&tasks, "tablet Raft groups", groups.run())?;
        let answers = super::repair::start(&shared, &coordinator, answers, &tasks)?;
        let answers = super::healing::start_delivery(&shared, &coordinator, answers, &tasks)?;
        let serving_peers = shared.endpoint.serve_all(answers, inbox.incoming);
        spawn_until_stopped(&tasks, "internode connections", serving_peers)?;
        let events = EventHub::default();
        let (hub, mut event_queue) = (events.clone(), inbox.events);
        let forwarding = async move {
            while let Some(events) = event_queue.recv().await {
                hub.send(&events);
            }
        };
        spawn_until_stopped(&tasks, "events", Box::pin(forwarding))?;
        let service = Service::new(
            &shared.clients,
            Rc::clone(&coordinator),
            shared.group0.clone(),
            events,
            inbox.counters,
            env,
        );
        spawn_background_work(&shared, &coordinator, &tasks)?;
        Ok(Shard {
            service: Rc::new(service),
            replica,
            tasks,
            batchlog_pin: Cell::new(batchlog_pin),
        })
    }
}

/// The Raft groups of a shard's strongly consistent tablets.
fn group_host(
    shared: &NodeShared,
    replica: &Rc<Replica>,
    client: Rc<node_strong::StrongClient>,
    peers: Rc<Peers>,
    streams: Rc<StreamReceiver>,
    (inbox, handover): (node_strong::Inbox, Arc<Handover>),
) -> GroupHost {
    GroupHost::new(HostParts {
        env: shared.env.clone(),
        replica: Rc::clone(replica),
        peers,
        streams,
        client,
        inbox,
        handover,
        clock_skews: shared.liveness.clock_skews.clone(),
        states: shared.published.subscribe(),
        down: shared.liveness.down.subscribe(),
        full: shared.liveness.full.subscribe(),
        progress: shared.group0.reports().progress.clone(),
    })
}

fn spawn_background_work(
    shared: &NodeShared,
    coordinator: &Rc<Coordinator>,
    tasks: &TaskGroup,
) -> Result<(), BootError> {
    let scheduler = Rc::clone(coordinator.scheduler());
    let dispatching = async move { scheduler.dispatch().await };
    spawn_until_stopped(tasks, "admission queue", Box::pin(dispatching))?;
    let reads = Rc::clone(coordinator).run_read_handlers();
    spawn_until_stopped(tasks, "reads from replicas", reads)?;
    let aggregating = serve_aggregates(Rc::clone(coordinator));
    spawn_until_stopped(tasks, "aggregates", aggregating)?;
    super::expiry::start(shared, coordinator, tasks)?;
    if coordinator.shard() == ShardId(0) {
        shared.env.injections.register(&[upgrade::BEFORE_COPY]);
        let upgrading = upgrade::run(shared.role_upgrade_context(), Rc::clone(coordinator));
        spawn_until_stopped(tasks, "role upgrade", upgrading)?;
        let agreeing = shared.agreement.clone().serve(Rc::clone(coordinator));
        spawn_until_stopped(tasks, "role agreement", agreeing)?;
    }
    spawn_until_stopped(
        tasks,
        "view update losses",
        losses::report(shared.view_check_context(), Rc::clone(coordinator)),
    )?;
    spawn_until_stopped(
        tasks,
        "batchlog replay",
        scheduled(coordinator, Rc::clone(coordinator.batchlog()).run()),
    )?;
    spawn_until_stopped(
        tasks,
        "hints",
        scheduled(coordinator, Rc::clone(coordinator.hints()).run()),
    )?;
    spawn_until_stopped(
        tasks,
        "Paxos",
        scheduled(coordinator, Rc::clone(coordinator.paxos()).run()),
    )?;
    spawn_until_stopped(
        tasks,
        "view updates",
        Rc::clone(coordinator).run_view_updates(),
    )?;
    if coordinator.shard() == ShardId(0) {
        let measuring = shared.recall.clone().serve(Rc::clone(coordinator));
        spawn_until_stopped(tasks, "index recall", scheduled(coordinator, measuring))?;
        let reading = shared.standby_positions.clone().run(Rc::clone(coordinator));
        spawn_until_stopped(tasks, "standby positions", scheduled(coordinator, reading))?;
        let building = builds::run(shared.view_build_context(), Rc::clone(coordinator));
        spawn_until_stopped(tasks, "view builds", scheduled(coordinator, building))?;
        spawn_until_stopped(
            tasks,
            "decommission",
            decommission::run(shared.decommission_context(), Rc::clone(coordinator)),
        )?;
        let checks = requested::run(shared.view_check_context(), Rc::clone(coordinator));
        spawn_until_stopped(
            tasks,
            "requested view checks",
            scheduled(coordinator, checks),
        )?;
        let checks = automatic::run(
            shared.view_check_context(),
            Rc::clone(coordinator),
            shared.env.rng("view check backoff"),
        );
        spawn_until_stopped(
            tasks,
            "automatic view checks",
            scheduled(coordinator, checks),
        )?;
    }
    Ok(())
}

/// Lets a shard receive tablets, and adds the verb by which it sends them.
fn start_streaming(
    shared: &NodeShared,
    replica: &Rc<Replica>,
    coordinator: &Coordinator,
    handlers: Handlers,
    tasks: &TaskGroup,
) -> Result<(Handlers, Rc<StreamReceiver>), BootError> {
    let (shard, options) = (replica.shard(), shared.balancing.clone());
    let file_options = options.clone();
    let receiver = Rc::new(StreamReceiver {
        replica: Rc::clone(replica),
        shard,
        env: shared.env.clone(),
        storage: shared.storage.clone(),
        states: Arc::clone(&shared.published),
        peers: Peers::new(shared.endpoint.clone(), shard),
        streams: shared.streams.clone(),
        progress: shared.group0.reports().progress.clone(),
        rate: Box::new(move || options.load().stream_bytes_per_second),
        takes_files: Box::new(move || file_options.load().receives_files),
        free_space: load::free_space(&shared.env, &shared.storage),
    });
    let receiving = coordinator.in_background(Rc::clone(&receiver).run());
    spawn_until_stopped(tasks, "incoming streams", receiving)?;
    let repairs = Arc::clone(&shared.repairs);
    let source = StreamSource {
        note_incomplete: Box::new(move |state, table, tokens, host| {
            repairs.incomplete.add(state, table, tokens, Some(host));
        }),
        env: shared.env.clone(),
        storage: shared.storage.clone(),
        states: Arc::clone(&shared.published),
        shards: shared.requests.clone(),
        streams: shared.streams.clone(),
    };
    Ok((source.register_handlers(handlers), receiver))
}

fn find_share(shared: &NodeShared) -> FindShare {
    let clients = shared.clients.clone();
    Box::new(move |state: &ClusterState, name: &str| clients.find_share(&state.access, name))
}

fn leader(group0: Group0Handle) -> Box<dyn Fn() -> HostId> {
    Box::new(move || group0.leader())
}

fn read_barrier(group0: Group0Handle) -> ReadBarrier {
    const TIMEOUT: Duration = Duration::from_secs(10);
    ReadBarrier::new(move || {
        let group0 = group0.clone();
        async move {
            let passed = group0.read_barrier(TIMEOUT).await;
            passed.map_err(|error| error.to_string())
        }
    })
}
