//! From a directory to a node that can serve: each step is a function of what the one before it returned.
//!
//! ```text
//! open ─► identity ─► peers ─────────► group0 ────────► shards
//! engine, whose it    endpoint,        group 0: found,  old logs replayed for their new owners,
//! own     is          discovery (on a  join or resume;  what each shard starts from
//! tables              new node),       first state
//!                     liveness
//! ```
//!
//! Nothing here opens a socket or starts a thread, so a simulation boots a node with the same steps on one thread.

mod admin;
mod archive;
mod backups;
mod contexts;
mod expiry;
mod group0;
mod healing;
mod identity;
mod keys;
mod losses;
mod offline;
mod open;
mod peers;
mod recovery;
mod repair;
mod repositories;
pub(crate) mod requests;
mod shards;
mod shared;
mod stored_names;
mod views;

use std::rc::Rc;
use std::sync::Arc;

use backend::Factory;
use node_coordinator::HintBacklog;
use node_env::{BackgroundBudget, Env, Published, TaskGroup};
use node_group0::{Group0Handle, Group0Task};
use node_local::LocalStore;
use node_membership::balancer::load;
use node_membership::directory_guard::DirectoryGuard;
use node_membership::strong_replicas::{RaftLossFile, merges, suspended};
use node_membership::upgrade::UpgradeService;
use node_membership::{balancer, clocks, data_at_risk};
use node_monitor::NodeVirtualTables;
use node_query::Clients;
use node_repair::local_damage;
use node_replica::AllPinned;
use node_roles::superuser;
use node_storage::Replayed;
use node_streaming::Streams;
use node_views::checks::losses::may_lack_writes;
use node_views::{UnsyncedFile, ViewChecks};
use tokio_util::sync::CancellationToken;

use crate::error::BootContext as _;
use crate::tasks::spawn_until_stopped;

pub use node_liveness::{ClockSkews, Heartbeat, Liveness, Phase};
pub use node_membership::balancer::BalancerOptions;
pub use node_membership::clocks::ClockFile;
pub use node_membership::decommission::Handover;
pub use node_membership::group0_recovery::RecoveryHandle;
pub use node_membership::upgrade::UpgradeHandle;
pub use node_monitor::Program;

pub use crate::error::BootError;
pub use crate::options::{Identity, NodeOptions};
pub(crate) use admin::{AdminParts, start_admin};
pub use identity::{PROGRAM, VERSIONS};
pub(crate) use offline::OfflineTables;
pub use peers::Transport;
pub use shards::{Shard, ShardInit};
pub use shared::NodeShared;

/// The control task's part of a node.
pub struct Control {
    /// State shared by all threads.
    pub shared: NodeShared,
    /// The Raft log; run it.
    pub running: Group0Task,
    /// Maintenance of the system table store runs here.
    pub tasks: Rc<TaskGroup>,
}

/// Opens the directory and brings the node to where its shards can be started.
///
/// `factory` opens the data. Snapshots and restores use the first of `engines` that reads their files.
///
/// # Errors
/// [`BootError`] names the step, what went wrong and what to do.
///
/// # Cancel safety
/// Not safe: start again with a new process.
pub async fn boot(
    env: Env,
    options: NodeOptions,
    factory: &dyn Factory,
    engines: Arc<[Box<dyn Factory>]>,
    transport: Transport,
) -> Result<(Control, Vec<ShardInit>), BootError> {
    boot_with(env, options, factory, engines, transport, || {}).await
}

/// As [`boot`]; `on_locked` runs once the data directory is this process's, before anything waits for other nodes.
///
/// One thing: the wiring, with each component after those that it uses.
pub(crate) async fn boot_with(
    mut env: Env,
    options: NodeOptions,
    factory: &dyn Factory,
    engines: Arc<[Box<dyn Factory>]>,
    transport: Transport,
    on_locked: impl FnOnce(),
) -> Result<(Control, Vec<ShardInit>), BootError> {
    let started = env.clock.monotonic();
    let tasks = Rc::new(TaskGroup::vital("control", &env.fail_stop));
    let superuser =
        superuser::configured(&options.config.options).context("set up the superuser")?;
    let master_keys = keys::load(&env, &options.config).await?;
    let repositories = repositories::prepare(&env, &options, master_keys.as_ref()).await?;
    let former = identity::succeed_former_node(&env, &options)?;
    let keyring_file = keys::open_keyring(&mut env, &options, factory, master_keys.as_deref())?;
    let mut opened = open::open(&env, &options.storage, factory, engines, &tasks).await?;
    on_locked();
    let options = stored_names::keep(options, &opened.system_cache)?;
    let local = identity::identify(&env, &options, &opened.system_cache)?;
    let (shards, versions) = (options.storage.shards, group0::versions(&env));
    let endpoint = peers::endpoint(&env, &options, &local, &versions, transport.network, &tasks)?;
    let guard = DirectoryGuard::load(
        &env,
        options.config.options.force_start.as_deref(),
        &opened.store,
        &mut opened.system_cache,
        &mut opened.raft_loss,
        &endpoint,
    );
    let guard = guard.await.context("use the data directory")?;
    let (storage, clock_file) = (opened.storage.clone(), opened.clock_file.clone());
    let raft_loss = opened.raft_loss.clone();
    let (senders, strong, inboxes) = shards::inboxes(shards);
    let published = Arc::new(Published::new(group0::empty_state(&local)));
    let (listener, incoming) = (transport.listener, senders.incoming);
    let control = peers::ControlRpc::open(
        &env, &endpoint, &options, &published, listener, incoming, &tasks,
    )?;
    let heartbeats = control.heartbeat_tasks(
        &env,
        (storage.clone(), strong.clone()),
        senders.events.clone(),
    );
    let (recovery, service) = recovery::prepare(&env, &options, &opened, &control, &heartbeats)?;
    let start_recovery = |group0: &Group0Handle| {
        spawn_until_stopped(&tasks, "group 0 recovery", service.start(group0))
    };
    let guard = guard.with_explicit_init(options.config.options.waits_for_cluster());
    let is_member = guard.is_member;
    spawn_until_stopped(&tasks, "membership", guard.watch(&heartbeats))?;
    let seed = if is_member {
        control.resume(&env, &options, &opened).await?;
        None
    } else {
        control.discover(&env, &options, &mut opened).await?
    };
    let (liveness, peer_schemas) = (heartbeats.liveness.clone(), heartbeats.schemas.clone());
    let upgrade = UpgradeService::new(&heartbeats);
    let has_stalled_shard = heartbeats.has_stalled_shard.clone();
    let group0_reports = heartbeats.group0_reports.clone();
    control.track_addresses(&env, &heartbeats, &tasks)?;
    spawn_until_stopped(&tasks, "liveness", heartbeats.run())?;
    let (snapshots, config) = (opened.snapshots.clone(), Published::new(options.config));
    let raft = group0::start(
        &env,
        (opened, former),
        (published, group0_reports),
        (control.into_transport(seed), &endpoint),
        &versions,
        (options.group0, config.clone(), &options.startup),
        (senders.events, start_recovery),
    );
    let mut raft = raft.await?;
    crate::storage_limits::apply(&storage, &config.load());
    let archive = archive::start(
        &env,
        (&storage, &raft, &strong),
        (&repositories, &config),
        &tasks,
    )
    .await?;
    // The batch log may still bring old writes when the commit logs are done with.
    let batchlog_pin = storage.watermarks().pin_all();
    let (replayed, report) = shards::replay(&storage, &snapshots, &raft).await?;
    // Only now, so that a release that cannot read this node's data leaves the way back open.
    let alone = raft.running.finalize_alone(options.group0.holds_upgrade);
    alone.await.context("finalize the upgrade")?;
    let (upgrade, finalizing) = upgrade.start(raft.handle.clone());
    spawn_until_stopped(&tasks, "upgrade", finalizing)?;
    let lacks_writes = may_lack_writes(&options.storage, &report) || raft_loss.exists();
    let unsynced_file = open_unsynced_file(&env, &options.storage)?;
    let shared = NodeShared {
        clients: Clients::new(&options.query, shards, VERSIONS.cql, &env),
        streams: Streams::new(Arc::clone(&env.clock)),
        strong,
        repairs: Arc::new(node_repair::Repairs::new(&env, &options.storage.directory)),
        view_builds: Arc::new(node_views::ViewBuilds::new(&env)),
        view_checks: Arc::new(ViewChecks::new(&env)),
        row_expiry: Arc::new(node_expiry::RowExpiry::new(&env)),
        monitor: Default::default(),
        recall: Default::default(),
        standby_positions: Default::default(),
        agreement: Default::default(),
        table_storage: Arc::default(),
        closes_clients: CancellationToken::new(),
        handover: Arc::default(),
        balancing: Published::new(options.balancing),
        env,
        storage,
        snapshots,
        keys: node_monitor::KeyCheck::new(
            master_keys.zip(keyring_file),
            &repositories,
            &raft.published,
        ),
        unencrypted: Published::new(node_api::UnencryptedData::default()),
        repositories,
        archive,
        backups: Arc::default(),
        published: raft.published,
        group0: raft.handle,
        recovery,
        upgrade,
        requests: senders.requests,
        endpoint,
        liveness,
        has_stalled_shard,
        clock_file,
        peer_schemas,
        coordinator: Published::new(options.coordinator),
        hint_backlog: HintBacklog::new(shards),
        batchlog_lock: node_coordinator::BatchlogLock::default(),
        aggregate_queues: node_coordinator::AggregateQueues::default(),
        coordinator_counters: Arc::default(),
        may_have_lost_writes: unsynced_file.awaits_checks() || lacks_writes,
        unsynced_file,
        large_responses: options.large_responses,
        counters: senders.counters,
        config,
        started,
    };
    clocks::check_at_start(&shared.clock_context(), is_member).await;
    spawn_maintenance(&shared, superuser, raft_loss, raft.running.store(), &tasks)?;
    let backups = backups::start_service(&shared, &tasks)?;
    let inits = shard_inits(&shared, inboxes, replayed, backups, batchlog_pin);
    Ok((Control::new(shared, raft.running, tasks), inits))
}

fn open_unsynced_file(
    env: &Env,
    options: &node_storage::StorageOptions,
) -> Result<UnsyncedFile, BootError> {
    UnsyncedFile::open(&env.files, options).context("record the commit log mode")
}

impl Control {
    fn new(shared: NodeShared, running: Group0Task, tasks: Rc<TaskGroup>) -> Self {
        Self {
            shared,
            running,
            tasks,
        }
    }
}

fn spawn_maintenance(
    shared: &NodeShared,
    superuser: Option<node_auth::AccessChange>,
    raft_loss: RaftLossFile,
    store: &LocalStore,
    tasks: &TaskGroup,
) -> Result<(), BootError> {
    data_at_risk::log(&shared.published.load(), []);
    spawn_until_stopped(
        tasks,
        "background limit",
        Box::pin(follow_background_limit(
            shared.config.clone(),
            shared.env.background.clone(),
        )),
    )?;
    spawn_until_stopped(
        tasks,
        "clock maintenance",
        clocks::run_maintenance(shared.clock_context()),
    )?;
    spawn_until_stopped(
        tasks,
        "snapshot expiry",
        Arc::clone(&shared.snapshots).run_expiry(Arc::clone(&shared.published)),
    )?;
    let suspended = suspended::run(shared.strong_replica_context(), raft_loss);
    spawn_until_stopped(tasks, "suspended replicas", suspended)?;
    let merges = merges::run(shared.strong_replica_context());
    spawn_until_stopped(tasks, "tablet merges", merges)?;
    spawn_until_stopped(tasks, "load reports", load::run(shared.load_context()))?;
    let profiles = balancer::profiles::run(shared.profile_context());
    spawn_until_stopped(tasks, "load profiles", profiles)?;
    let damage = local_damage::run(shared.damage_context(), shared.system_table_owners(store));
    spawn_until_stopped(tasks, "damage", damage)?;
    spawn_until_stopped(tasks, "balancer", balancer::run(shared.balancer_context()))?;
    let healing = node_membership::healing::run(shared.balancer_context());
    spawn_until_stopped(tasks, "self-healing", healing)?;
    healing::watch_leader_contact(shared, tasks)?;
    spawn_until_stopped(
        tasks,
        "superuser",
        superuser::ensure(shared.superuser_context(), superuser),
    )
}

/// Passes the live option on to the budget. Never ends.
async fn follow_background_limit(config: Published<node_config::Config>, budget: BackgroundBudget) {
    let mut configs = config.subscribe();
    loop {
        budget.set_limit(configs.load().options.background_work_limit_percent);
        configs.changed().await;
    }
}

/// What each shard starts from; the first one finishes the logged batches of earlier runs.
fn shard_inits(
    shared: &NodeShared,
    inboxes: Vec<shards::Inbox>,
    replayed: Vec<Replayed>,
    backups: Vec<backups::ShardBackups>,
    batchlog_pin: AllPinned,
) -> Vec<ShardInit> {
    let mut batchlog_pin = Some(batchlog_pin);
    let virtual_tables = NodeVirtualTables::new(shared.monitor_context());
    let inits = inboxes.into_iter().zip(replayed).zip(backups);
    let inits = inits.map(|((inbox, replayed), backups)| ShardInit {
        backups,
        shared: shared.clone(),
        inbox,
        replayed,
        batchlog_pin: batchlog_pin.take(),
        virtual_tables: Box::new(virtual_tables.clone()),
    });
    inits.collect()
}
