//! From a directory to a node that can serve: each step is a function of what the one before it returned.
//!
//! ```text
//! open ─► identity ─► peers ─────────► agree ─────────► shards
//! engine, whose it    endpoint,        group 0: found,  old logs replayed for their new owners,
//! own     is          discovery (on a  join or resume;  what each shard starts from
//! tables              new node),       first state
//!                     liveness
//! ```
//!
//! Nothing here opens a socket or starts a thread, so a simulation boots a node with the same steps on one thread.

mod agree;
mod clock_file;
mod clock_readings;
mod clocks;
mod error;
mod identity;
mod liveness;
mod membership;
mod open;
mod options;
mod peers;
mod places;
mod shards;
mod stored_names;
mod superuser;

use std::rc::Rc;
use std::sync::Arc;

use backend::Factory;
use node_coordinator::HintBacklog;
use node_env::{Env, Published, TaskGroup};
use node_group0::Group0Task;
use node_query::Clients;
use node_replica::AllPinned;
use node_storage::Replayed;

pub use clock_file::ClockFile;
pub use clock_readings::ClockSkews;
pub(crate) use clock_readings::clock_troubles;
pub use error::BootError;
pub(crate) use error::{BootContext, spawn_until_stopped};
pub use identity::{PROGRAM, Program, VERSIONS};
pub use liveness::{Heartbeat, Phase};
pub use options::{Identity, NodeOptions};
pub use peers::Wire;
pub use shards::{NodeShared, Shard, ShardSeed};

use crate::virtual_tables::NodeTables;
use membership::MembershipGuard;

/// The control task's part of a node.
pub struct Control {
    /// State shared by all threads.
    pub shared: NodeShared,
    /// The agreed log; run it.
    pub running: Group0Task,
    /// Upkeep of the local store runs here.
    pub tasks: Rc<TaskGroup>,
}

/// Opens the directory and brings the node to where its shards can be started.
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
    wire: Wire,
) -> Result<(Control, Vec<ShardSeed>), BootError> {
    boot_with(env, options, factory, wire, || {}).await
}

/// As [`boot`]; `on_locked` runs once the data directory is this process's, before anything waits for other nodes.
pub(crate) async fn boot_with(
    env: Env,
    options: NodeOptions,
    factory: &dyn Factory,
    wire: Wire,
    on_locked: impl FnOnce(),
) -> Result<(Control, Vec<ShardSeed>), BootError> {
    let started = env.clock.monotonic();
    let tasks = Rc::new(TaskGroup::vital("control", &env.fail_stop));
    let shards = options.storage.shards;
    let superuser = superuser::wanted(&options.config.options)?;
    let mut opened = open::open(&env, &options.storage, factory, &tasks).await?;
    on_locked();
    let options = stored_names::keep(options, &opened.image)?;
    let local = identity::identify(&env, &options, &opened.image)?;
    let versions = agree::versions(&env);
    let endpoint = peers::endpoint(&env, &options, &local, &versions, wire.network, &tasks)?;
    let guard = MembershipGuard::load(&env, &options, &mut opened, &endpoint).await?;
    let storage = opened.storage.clone();
    let clock_file = opened.clock_file.clone();
    let (outlets, inboxes) = shards::inboxes(shards);
    let published = Arc::new(Published::new(agree::empty_state(&local)));
    let (listener, arrivals) = (wire.listener, outlets.arrivals);
    let control = peers::Control::open(
        &env, &endpoint, &options, &published, listener, arrivals, &tasks,
    )?;
    let liveness = control.liveness(&env, storage.clone(), outlets.events.clone());
    let is_old = guard.is_old;
    spawn_until_stopped(&tasks, "membership", guard.watch(&liveness))?;
    let seed = if is_old {
        control.resume(&env, &opened).await?;
        None
    } else {
        let search = control.search();
        let found = search.discover(&options.config, &env, &mut opened).await;
        found.doing("find the cluster")?
    };
    let peer_schemas = liveness.schemas.clone();
    let (phase, down, reports) = (
        liveness.phase.clone(),
        liveness.down.clone(),
        liveness.reports.clone(),
    );
    let clock_skews = liveness.clock_skews.clone();
    spawn_until_stopped(&tasks, "liveness", async move {
        let (send, monitor) = (liveness.send_heartbeats(), liveness.monitor_heartbeats());
        tokio::join!(send, monitor, liveness.compare_clocks());
    })?;
    let search = control.search();
    let finding = search.find_moved(options.config.clone(), env.clone(), down.clone());
    spawn_until_stopped(&tasks, "members that have moved", finding)?;
    let others = control.into_others(seed);
    let agreed = agree::agree(
        &env,
        opened,
        published,
        others,
        &versions,
        options.group0,
        outlets.events,
    );
    let agreed = agreed.await?;
    // The batch log may still bring old writes when the commit logs are done with.
    let earlier_batches = storage.watermarks().pin_all();
    let replayed = shards::replay(&storage, &agreed.published, &agreed.running).await?;
    let shared = NodeShared {
        clients: Clients::new(&options.query, shards, VERSIONS.cql, &env),
        env,
        storage,
        published: agreed.published,
        group0: agreed.handle,
        requests: outlets.requests,
        endpoint,
        down,
        phase,
        reports,
        clock_skews,
        clock_file,
        peer_schemas,
        coordinator: Published::new(options.coordinator),
        hint_backlog: HintBacklog::new(shards),
        coordinator_counters: Arc::default(),
        large_answers: options.large_answers,

        counters: outlets.counters,
        config: Published::new(options.config),
        started,
    };
    clocks::check_at_start(&shared, is_old).await;
    spawn_until_stopped(&tasks, "clock upkeep", clocks::upkeep(shared.clone()))?;
    let providing = superuser::provide(shared.clone(), superuser);
    spawn_until_stopped(&tasks, "superuser", providing)?;
    let seeds = shard_seeds(&shared, inboxes, replayed, earlier_batches);
    let control = Control {
        shared,
        running: agreed.running,
        tasks,
    };
    Ok((control, seeds))
}

/// What each shard starts from; the first one finishes the logged batches of earlier runs.
fn shard_seeds(
    shared: &NodeShared,
    inboxes: Vec<shards::Inbox>,
    replayed: Vec<Replayed>,
    earlier_batches: AllPinned,
) -> Vec<ShardSeed> {
    let mut earlier_batches = Some(earlier_batches);
    let virtual_tables = NodeTables::new(Arc::new(shared.clone()));
    let seeds = inboxes.into_iter().zip(replayed);
    let seeds = seeds.map(|(inbox, replayed)| ShardSeed {
        shared: shared.clone(),
        inbox,
        replayed,
        earlier_batches: earlier_batches.take(),
        virtual_tables: Box::new(virtual_tables.clone()),
    });
    seeds.collect()
}
