//! A real node from its first line of log to its last: sockets, a thread for each shard, one for control.
//!
//! ```text
//! ports, REST, metrics ─► boot ─► shards ─► accept ─► ... told to stop ... ─► shards ─► local store ─► storage
//! ```

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use backend::Factory;
use node_api::{Guard, Services, Startup};
use node_config::{Config, Source};
use node_env::{Deadline, Env, InjectionPoint, LoopHandle, TaskGroup};
use node_liveness::Phase;
use node_membership::drain::{DrainContext, announce_stop, left};
use node_repair::system_losses::prepare_stop;
use node_roles::rest_guard::RestGuard;
use node_rpc::{Listener, TcpNetwork};
use node_storage::{ShardStore, StorageError};
use node_views::UnsyncedFile;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::admin::config::ConfigAdmin;
use crate::admin_thread::start_admin_thread;
use crate::boot::{AdminParts, Control, PROGRAM, Transport, boot_with, start_admin};
use crate::certificates::watch_client_tls;
use crate::check_options::startup_warnings;
use crate::config_reload::{LiveOptions, ReadConfig, follow_log_level};
use crate::engines::log_missing;
use crate::error::{BootContext as _, BootError};
use crate::hosts::resolve_hosts;
use crate::http_ports::HttpPorts;
use crate::listener::ClientListener;
use crate::log::NodeLogLevels;
use crate::native_transport::NativeTransport;
use crate::open_files::RaisedLimit;
use crate::options::{check_injections, damaged_logs, enable_injections, node_options};
use crate::policy::policy;
use crate::readiness::{announce_ready, log_complete};
use crate::rest_host_names::rest_host_names;
use crate::rest_queries::RestQueries;
use crate::shard_thread::{CONNECTION_BEGINS, ShardThread, close};
use crate::sockets::{bind, listen};
use crate::tasks::spawn_until_stopped;
use crate::{signals, systemd};

/// How often the node's clock looks at the time of day.
const CLOCK_PERIOD: Duration = Duration::from_secs(1);

/// How long the store of the system tables may take to flush when the node stops.
const SYSTEM_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a stop waits for damaged system tables to be written again.
const REMEDY_TIMEOUT: Duration = Duration::from_secs(4);

/// How long the flush worker and the engine of a stopping node may take to come to the end of what they are doing.
const STORAGE_CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a stopping node waits for its last writes to be archived. The next start uploads the rest.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a stopping node waits for its own tasks.
const TASK_TIMEOUT: Duration = Duration::from_secs(1);

/// The node looks at the wall clock, once a second, in a task that all rely on.
pub(crate) const CLOCK_TICK: InjectionPoint = InjectionPoint::new(
    "clock_looks",
    "the node is about to sample the wall clock, once a second",
);

/// The node was told to stop.
const STOP_BEGINS: InjectionPoint = InjectionPoint::new(
    "stop_begins",
    "the node has received a stop signal and is about to shut down",
);

/// A node that serves.
struct Serving {
    read_config: ReadConfig,
    shards: Vec<ShardThread>,
    /// The store of the system tables.
    local: ShardStore,
    options: LiveOptions,
    /// The handles that announce the stop, and close the storage.
    node: DrainContext,
    /// The cuts of backups, which must not delay the last flush.
    cuts: Arc<node_snapshot::Cuts>,
    unsynced_file: UnsyncedFile,
    tasks: Rc<TaskGroup>,
    /// The thread of REST and metrics.
    admin_thread: LoopHandle,
    /// Cancelled when no new HTTP connection may begin.
    closing: CancellationToken,
    /// Cancelled when CQL connections must end: by a stop, a drain or a decommission.
    stops_cql: CancellationToken,
}

/// Runs a node until it is told to stop, or has left its cluster.
///
/// # Errors
/// It could not start.
pub(crate) async fn run(
    config: Config,
    read_config: ReadConfig,
    env: Env,
    factory: &dyn Factory,
    engines: Arc<[Box<dyn Factory>]>,
    log_levels: Arc<NodeLogLevels>,
    file_limit: RaisedLimit,
) -> Result<(), BootError> {
    let signals = signals::listen(&env);
    let starting = start(
        config,
        read_config,
        env,
        factory,
        engines,
        log_levels,
        file_limit,
    );
    let serving = tokio::select! {
        biased;
        // Whatever it was doing: a start can be broken off at any time, as by a crash.
        () = signals.stop.cancelled() => return Ok(()),
        serving = starting => serving?,
    };
    let (published, config) = (
        Arc::clone(&serving.node.published),
        serving.options.config.clone(),
    );
    let group0 = serving.node.group0.clone();
    let mut completing = pin!(log_complete(Arc::clone(&published), config.clone()));
    let mut membership = pin!(async move {
        announce_ready(published, config).await;
        left(group0).await;
    });
    loop {
        tokio::select! {
            biased;
            () = signals.stop.cancelled() => break,
            never = &mut completing => match never {},
            () = &mut membership => break,
            () = signals.reload.notified() => drop(serving.options.reload_options(&serving.read_config)),
        }
    }
    systemd::notify_stopping();
    serving.stop().await;
    tracing::info!("stopped");
    Ok(())
}

async fn start(
    config: Config,
    read_config: ReadConfig,
    env: Env,
    factory: &dyn Factory,
    engines: Arc<[Box<dyn Factory>]>,
    log_levels: Arc<NodeLogLevels>,
    file_limit: RaisedLimit,
) -> Result<Serving, BootError> {
    let config = prepare(config, &env, factory, file_limit).await?;
    let mut options = node_options(&config);
    options.storage.start_without = damaged_logs(&config)?;
    let tls = watch_client_tls(&env, &config.options.client_encryption_options);
    let (tls, renewal) = tls.context("use client_encryption_options")?.unzip();
    let providers = node_identity::providers(&config, &env).context("set up external logins")?;
    // The port is taken first: a node that cannot be reached need not touch its data.
    let address = SocketAddr::from(config.native());
    let listener = bind(address, "native_transport_port", "listen for CQL clients")?;
    let shard_aware = listen_for_shards(&config)?;
    if let (Some(awareness), None) = (&mut options.query.shard_awareness, &shard_aware) {
        awareness.port = None;
    }
    let internode = listen_for_peers(&config)?;
    let (http, http_counters) = HttpPorts::open(&env, &config)?;
    let transport = tcp_transport(&config, internode);
    let closing = CancellationToken::new();
    let guard = RestGuard::new(&config, policy(&config.options));
    let (guard, mut audit) = guard.context("use api_token_file")?.unzip();
    let services = rest_services(&config, &env, &options.startup, &log_levels, guard.clone());
    let (started, queries) = (Arc::clone(&services.admin), Arc::clone(&services.queries));
    let (monitor, init) = oneshot::channel();
    let admin_thread = start_admin_thread(&env, services, http, init, closing.clone());
    let on_locked = || guard.iter().for_each(|guard| guard.ensure_token());
    let (control, inits) = boot_with(env, options, factory, engines, transport, on_locked).await?;
    log_missing(factory, &**control.shared.storage.engine());
    control.shared.clients.providers.publish(providers);
    http_counters.get_or_init(|| control.shared.listener_context().counters);
    let clients = Arc::new(ClientListener::new(control.shared.listener_context(), tls));
    let stops_cql = control.shared.closes_clients.child_token();
    // All at once: each waits for the disk to make its log.
    let starting: Vec<_> = inits
        .into_iter()
        .map(|init| ShardThread::start(init, Arc::clone(&clients), audit.take(), stops_cql.clone()))
        .collect();
    let shards = futures_util::future::try_join_all(starting).await?;
    check_injections(&control.shared.env.injections)?;
    let Control {
        shared: node,
        running,
        tasks,
    } = control;
    let local = running.store().store().clone();
    spawn_until_stopped(&tasks, "group 0", running.run())?;
    if let Some(renewal) = renewal {
        spawn_until_stopped(&tasks, "client certificate reload", Box::pin(renewal))?;
    }
    let queues = Vec::from_iter(shards.iter().map(|shard| shard.connections.clone()));
    let rest = RestQueries::new(&config, guard.clone(), &node.clients, &queues, &stops_cql);
    assert!(queries.set(Arc::new(rest)).is_ok(), "a node starts once");
    let ports = (listener, shard_aware);
    let native = NativeTransport::start(&node.clients, ports, clients, queues, &tasks, &stops_cql)?;
    let parts = AdminParts {
        config: ConfigAdmin {
            options: Arc::new(node.live_options()),
            read_config: Arc::clone(&read_config),
            transport: native,
        },
        engine: factory,
        local: &local,
        stops_cql: stops_cql.clone(),
        clients_closed: Vec::from_iter(shards.iter().map(|shard| shard.clients_closed.clone())),
        monitor,
    };
    let admin_api = start_admin(&node, parts, &tasks)?;
    let logging = follow_log_level(&node.config, log_levels);
    spawn_until_stopped(&tasks, "log level", Box::pin(logging))?;
    spawn_until_stopped(&tasks, "clock", Box::pin(follow_wall(node.env.clone())))?;
    if let Some(guard) = guard {
        guard.serve(node.login_context());
    }
    node.liveness.phase.publish(Phase::Serving);
    assert!(started.set(admin_api).is_ok(), "a node starts once");
    tracing::info!(%address, "Starting listening for CQL clients");
    Ok(Serving {
        read_config,
        shards,
        local,
        options: node.live_options(),
        node: node.drain_context(),
        cuts: Arc::clone(&node.backups().cuts),
        unsynced_file: node.unsynced_file,
        tasks,
        admin_thread,
        closing,
        stops_cql,
    })
}

/// What REST has before the node has started; `admin` and `queries` are set then.
fn rest_services(
    config: &Config,
    env: &Env,
    startup: &Arc<Startup>,
    log_levels: &Arc<NodeLogLevels>,
    guard: Option<Arc<RestGuard>>,
) -> Services {
    Services {
        admin: Arc::default(),
        startup: Arc::clone(startup),
        log_levels: Arc::<NodeLogLevels>::clone(log_levels),
        injections: Some(env.injections.clone()),
        guard: guard.map(|guard| guard as Arc<dyn Guard>),
        requires_login: config.options.api_require_login,
        queries: Arc::default(),
        host_names: rest_host_names(config),
        metrics: config.metrics_url(),
    }
}

/// Applies the options that count before any port or file is opened. Returns the configuration with
/// its host names resolved.
async fn prepare(
    config: Config,
    env: &Env,
    factory: &dyn Factory,
    file_limit: RaisedLimit,
) -> Result<Config, BootError> {
    enable_injections(&config, &env.injections)?;
    let config = resolve_hosts(config, env).await?;
    log_startup(&config, factory);
    file_limit.log(config.shards());
    env.injections
        .register(&[CLOCK_TICK, CONNECTION_BEGINS, STOP_BEGINS]);
    let grace_period = Duration::from_millis(config.options.clock_jump_grace_period_in_ms);
    env.clock.set_jump_timeout(grace_period);
    Ok(config)
}

/// The port where drivers choose their shard. They can do without, so a node goes on if the default one is taken.
fn listen_for_shards(config: &Config) -> Result<Option<TcpListener>, BootError> {
    const OPTION: &str = "native_shard_aware_transport_port";
    let socket = config
        .shard_aware_port()
        .map(|port| (config.native().0, port));
    match listen(OPTION, "listen for shard-aware drivers", socket) {
        Err(error) if config.source(OPTION) == Source::Default => {
            tracing::warn!(%error, "shard-aware port is disabled; drivers will use the regular CQL port");
            Ok(None)
        }
        listener => listener,
    }
}

/// The port for other nodes. Several nodes that are alone may share an address without a word about this port: the first
/// has it, and the others go on without. One that is to join a cluster could not be answered.
fn listen_for_peers(config: &Config) -> Result<Option<Box<dyn Listener>>, BootError> {
    let bound = bind(
        config.storage().into(),
        "storage_port",
        "listen for other nodes",
    );
    match bound {
        Err(error)
            if config.source("storage_port") == Source::Default
                && config.other_seeds().next().is_none() =>
        {
            tracing::warn!(%error, "internode port is disabled; other nodes cannot connect to this one");
            Ok(None)
        }
        bound => {
            let listener = tokio::net::TcpListener::from_std(bound?);
            Ok(Some(Box::new(listener.context("listen for other nodes")?)))
        }
    }
}

fn tcp_transport(config: &Config, listener: Option<Box<dyn Listener>>) -> Transport {
    let from = config.storage().0;
    Transport {
        network: Arc::new(TcpNetwork { from }),
        listener,
    }
}

/// Looks at the wall clock once a second: the node's own follows it, unless it jumps.
async fn follow_wall(env: Env) {
    loop {
        tokio::time::sleep(CLOCK_PERIOD).await;
        if env.injections.check(CLOCK_TICK).is_ok() {
            env.clock.follow_wall();
        }
    }
}

/// The first lines of the log: what runs here, on what, and where to ask it; then what is odd about
/// the build and the configuration.
fn log_startup(config: &Config, factory: &dyn Factory) {
    let socket = |socket: Option<(IpAddr, u16)>| match socket {
        Some((address, port)) => SocketAddr::new(address, port).to_string(),
        None => "off".to_owned(),
    };
    tracing::info!(
        workdir = %config.options.workdir.display(),
        shards = config.shards(),
        memory = %config.memory(),
        backend = %config.options.backend,
        console = config.console_url().unwrap_or_else(|| "off".to_owned()),
        rest = socket(config.api()),
        metrics = socket(config.prometheus()),
        "Messina {}",
        PROGRAM.long_version
    );
    if PROGRAM.opt_level == "0" {
        tracing::warn!(
            "this is an unoptimised build, which is many times slower; \
             use `cargo run --release` or `cargo install`"
        );
    }
    if platform::Platform::current() == platform::Platform::Portable {
        tracing::warn!(
            "this node uses the fallbacks for systems other than Linux, so it is slower \
             and does not know its resident size; use Linux in production"
        );
    }
    if node_env::HAS_SIMULATION {
        tracing::warn!(
            "this build has the `simulation` feature, which is for tests and costs speed; \
             build without `--workspace`, which turns it on"
        );
    }
    for warning in startup_warnings(config, factory) {
        tracing::warn!("{warning}");
    }
}

impl Serving {
    /// The start, backwards: clients, shards, local store, storage. Each step has an end; a disk that hangs has none, and
    /// then the deadline of [`signals`] counts.
    async fn stop(self) {
        let (env, node) = (&self.options.env, &self.node);
        let deadline = Deadline::after(REMEDY_TIMEOUT);
        let remedies = prepare_stop(env, &node.published, &node.storage, deadline);
        tokio::join!(announce_stop(node), remedies);
        // It may delay the stop; there is nothing to fail.
        let _ = self.options.env.injections.pass(STOP_BEGINS).await;
        self.cuts.close();
        self.closing.cancel();
        for shard in &self.shards {
            shard.stop();
        }
        self.stops_cql.cancel();
        for shard in &self.shards {
            shard.stopped().await;
        }
        self.unsynced_file.remove();
        self.node.archive.finish(ARCHIVE_TIMEOUT).await;
        close(&self.local, "system tables", SYSTEM_FLUSH_TIMEOUT).await;
        // Without the copy, the next start merely depends on the file of the last flush.
        drop(
            Deadline::after(TASK_TIMEOUT)
                .run(self.node.storage.repeat_log_positions())
                .await,
        );
        self.tasks.close(Deadline::after(TASK_TIMEOUT)).await;
        let _ = Deadline::after(TASK_TIMEOUT)
            .run(self.admin_thread.ended())
            .await;
        if let Err(error) = self
            .node
            .storage
            .close(Deadline::after(STORAGE_CLOSE_TIMEOUT))
            .await
        {
            match error {
                // A large compaction, most often; the next start begins it again.
                StorageError::Timeout { .. } => {
                    tracing::info!(%error, "stopping without waiting for background maintenance");
                }
                _ => {
                    tracing::warn!(%error, "storage did not close cleanly; no acknowledged write is lost")
                }
            }
        }
    }
}
