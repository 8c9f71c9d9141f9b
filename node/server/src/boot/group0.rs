//! Starts group 0, which publishes the first state of the cluster.

use std::sync::Arc;

use cql_protocol::{Event, Events};
use node_api::Startup;
use node_cluster::{ClusterFeature, ClusterState, LocalNode};
use node_config::Config;
use node_env::{Env, InjectionPoint, Published};
use node_group0::{
    Group0Deps, Group0Handle, Group0Options, Group0Task, PeerTransport, Reports, SchemaListener,
    Versions,
};
use node_membership::former_node::FormerNode;
use node_rpc::Endpoint;
use node_storage::Storage;
use tokio::sync::mpsc;

use super::backups::retention;
use super::healing::catch_up;
use super::identity::{VERSIONS, check_name};
use super::open::Opened;
use crate::error::{BootContext, BootError};

/// The Raft log, and the state that it publishes.
pub(super) struct StartedGroup0 {
    pub(super) running: Group0Task,
    pub(super) handle: Group0Handle,
    pub(super) published: Arc<Published<ClusterState>>,
    /// Whether the node was no member when this run began.
    pub(super) is_joining: bool,
}

pub(super) async fn start(
    env: &Env,
    (opened, former): (Opened, Option<FormerNode>),
    (published, reports): (Arc<Published<ClusterState>>, Reports),
    (transport, endpoint): (PeerTransport, &Endpoint),
    versions: &Versions,
    (options, config, startup): (Group0Options, Published<Config>, &Startup),
    (shards, on_started): (
        Vec<mpsc::Sender<Events>>,
        impl FnOnce(&Group0Handle) -> Result<(), BootError>,
    ),
) -> Result<StartedGroup0, BootError> {
    let (host, storage) = (published.load().local.host_id, opened.storage);
    let parts = Group0Deps {
        store: opened.store,
        system_cache: opened.system_cache,
        storage: storage.clone(),
        retention: retention(opened.snapshots, config),
        env: env.clone(),
        local: Arc::clone(&published.load().local),
        published: Arc::clone(&published),
        listener: notify_shards(shards),
        on_left: Box::new(move || former.iter().for_each(|former| former.mark(host))),
        transport,
        reports,
    };
    let (mut running, handle) = node_group0::start(parts, versions, options)
        .await
        .context("start group 0")?;
    startup.set_has_cluster();
    on_started(&handle)?;
    // A new one, and one that died while it joined or was given the group 0 tables.
    let is_joining = !running.has_joined();
    if is_joining && !node_env::injected_bug!(env.bugs, ServeBeforeJoin) {
        tracing::info!("joining the cluster");
        let on_wait = |wait| startup.set_wait(Some(wait));
        let joining = running.join(&on_wait);
        joining.await.context("join the cluster")?;
        startup.set_wait(None);
    } else {
        // A table that was dropped meanwhile would take writes, and forget them.
        catch_up(&mut running, env, &published, endpoint).await;
    }
    check_not_ended(env)?;
    check_name(&published.load())?;
    follow_finalization(&storage, &published.load()).await?;
    Ok(StartedGroup0 {
        running,
        handle,
        published,
        is_joining,
    })
}

/// Raises the data format before the node serves, if its cluster is finalized. Group 0 retries after a failure, but a node that has
/// just joined cannot wait for that: it lists the new features from the beginning, so its peers may send it new formats at once.
async fn follow_finalization(storage: &Storage, state: &ClusterState) -> Result<(), BootError> {
    if storage.is_finalized() || !state.feature_enabled(ClusterFeature::FINALIZED) {
        return Ok(());
    }
    let raised = storage.finalize().await;
    let own = state.topology.nodes.get(&state.local.host_id);
    if own.is_some_and(|own| own.supports(ClusterFeature::FINALIZED)) {
        raised.context("raise the data format")?;
    }
    Ok(())
}

/// Ends the start of a simulated node where a real process has exited.
pub(super) fn check_not_ended(env: &Env) -> Result<(), BootError> {
    let reason = env.fail_stop.reason();
    reason.map_or(Ok(()), Err).context("join the cluster")
}

/// What this node says that it can do.
pub(super) fn versions(env: &Env) -> Versions {
    const SUPPRESS: InjectionPoint = InjectionPoint::new(
        "suppress_features",
        "at startup; the node acts as an older version without the features in `value`, separated by `;`",
    );
    env.injections.register(&[SUPPRESS]);
    let Some(activation) = env.injections.enter(SUPPRESS) else {
        return VERSIONS;
    };
    let suppressed = Vec::from_iter(
        activation
            .get("value")
            .into_iter()
            .flat_map(|names| names.split(';')),
    );
    // The later features cannot do without that one.
    let mut features = if suppressed.contains(&ClusterFeature::FINALIZED.name()) {
        ClusterFeature::before_finalization(VERSIONS.features).to_vec()
    } else {
        VERSIONS.features.to_vec()
    };
    features.retain(|feature| !suppressed.contains(feature));
    // Once in the life of a process.
    Versions {
        features: features.leak(),
        ..VERSIONS
    }
}

/// A state that nobody sees: group 0 publishes the first real one.
pub(super) fn empty_state(local: &Arc<LocalNode>) -> ClusterState {
    ClusterState {
        access: Default::default(),
        version: 0,
        schema: cql_schema::Schema::empty(cql_types::Uuid::nil()),
        local: Arc::clone(local),
        topology: Arc::default(),
        tablets: Default::default(),
        spaces: Default::default(),
        system_cache: Arc::default(),
    }
}

/// Tells the clients of all shards of schema changes.
fn notify_shards(shards: Vec<mpsc::Sender<Events>>) -> SchemaListener {
    Box::new(move |changes| {
        let events = changes.iter().map(node_query::schema_event);
        let events: Events = events.map(Event::Schema).collect();
        for (number, shard) in shards.iter().enumerate() {
            if shard.try_send(Arc::clone(&events)).is_err() {
                tracing::warn!(
                    shard = number,
                    "shard event queue is full; its clients will notice the schema change late"
                );
            }
        }
    })
}
