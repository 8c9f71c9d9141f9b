//! Keeps the load profiles of tables current: the leader of group 0 asks all nodes what their
//! tablets hold and serve, and commits what has changed for long.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, ShardId, TableId, Token};
use futures_util::future::{LocalBoxFuture, join_all};
use node_cluster::{
    ClusterFeature, ClusterState, LoadProfile, Measure, ProfileChange, load_profiles,
};
use node_env::spawn::offload;
use node_env::{Deadline, Env, Published};
use node_group0::Group0Handle;
use node_liveness::Liveness;
use node_rpc::{Endpoint, Handlers, Peer, Peers, Reply, body, verb};
use node_storage::{SpaceRange, Storage};
use node_topology::{LoadHistory, LoadLimits, LoadReport, load_report};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::options::BalancerOptions;
use crate::LOGGER;

/// How long the leader waits for a report at least. Otherwise it waits for half an interval.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// The handles that measuring and recording the load of tablets use.
#[derive(Clone)]
pub struct ProfileContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// This node's end of internode RPC.
    pub endpoint: Endpoint,
    pub liveness: Liveness,
    /// The storage of all shards.
    pub storage: Storage,
    /// The live options of balancing and streaming.
    pub balancing: Published<BalancerOptions>,
}

impl ProfileContext {
    /// Adds the verb by which the leader asks for a report.
    #[must_use]
    pub fn register_handlers(self, handlers: Handlers) -> Handlers {
        // A measurement goes on after its request has timed out, so slow ones would pile up.
        let turn = Arc::new(Semaphore::new(1));
        handlers.with(&verb::TABLET_LOAD, move |request| {
            let (node, turn) = (self.clone(), Arc::clone(&turn));
            Reply::later(async move {
                let limits = body::from_bytes(&request.body).map_err(|bad| bad.to_string())?;
                let turn = turn.try_acquire_owned();
                let turn = turn.map_err(|_| "the last measurement has not ended")?;
                let spawn = Arc::clone(&node.env.spawn);
                let report = offload(&spawn, "measure tablets", move || {
                    let _turn = turn;
                    body::to_bytes(&node.measure(limits))
                });
                Ok(report.await.map_err(|error| error.to_string())?.into())
            })
        })
    }

    /// Blocks for the disk.
    fn measure(&self, limits: LoadLimits) -> LoadReport {
        let (state, now) = (self.published.load(), self.env.clock.monotonic());
        let rates = self.storage.request_samples().take(now);
        let meter = |table: TableId, measure: Measure, first: Token, last: Token| match measure {
            Measure::Requests => Some(rates.of(table, first, last)),
            Measure::Bytes => bytes(&state, &self.storage, table, first, last),
        };
        let profiles = load_profiles(&state.system_cache);
        load_report(&state, &profiles, state.local.host_id, limits, &meter)
    }

    /// The reports of the nodes that respond in time.
    async fn ask_all(
        &self,
        peers: &Peers,
        state: &ClusterState,
        options: BalancerOptions,
    ) -> BTreeMap<HostId, LoadReport> {
        let (limits, down) = (options.load_limits(), self.liveness.down.load());
        let request = body::to_bytes(&limits);
        let deadline = Deadline::after(TIMEOUT_MIN.max(options.load_interval / 2));
        let ask = async |host: HostId| {
            if host == state.local.host_id {
                let node = self.clone();
                let measure = move || node.measure(limits);
                let report = offload(&self.env.spawn, "measure tablets", measure).await;
                return Some((host, report.ok()?));
            }
            let address = state.topology.nodes.get(&host)?.addresses?.internal;
            let peer = Peer {
                address: (address, state.local.storage_port).into(),
                host_id: Some(host),
            };
            let response = peers.call(peer, &verb::TABLET_LOAD, &request, deadline);
            let report = match response.await {
                Ok(bytes) => body::from_bytes::<LoadReport>(&bytes).map_err(|bad| bad.to_string()),
                Err(error) => Err(error.to_string()),
            };
            if let Err(error) = &report {
                tracing::debug!(target: LOGGER, %host, %error, "a node has not reported the load of its tablets");
            }
            Some((host, report.ok()?))
        };
        let topology = &state.topology;
        let hosts = topology.present().map(|(host, _)| host);
        let hosts = hosts.filter(|host| topology.is_member(*host) && topology.is_up(*host, &down));
        let reports = join_all(hosts.map(ask)).await;
        reports.into_iter().flatten().collect()
    }

    /// One round of reports. A history that is lost with its job only delays the next change.
    async fn observe(
        &self,
        peers: &Peers,
        history: &mut LoadHistory,
        options: BalancerOptions,
    ) -> Vec<ProfileChange> {
        let reports = self.ask_all(peers, &self.published.load(), options).await;
        let (state, mut owned) = (self.published.load(), std::mem::take(history));
        let observing = move || {
            let profiles = load_profiles(&state.system_cache);
            let changes = owned.observe(&state, &profiles, options.load_limits(), &reports);
            (owned, changes)
        };
        let observed = offload(&self.env.spawn, "combine load reports", observing).await;
        let (kept, changes) = observed.unwrap_or_default();
        *history = kept;
        changes
    }

    async fn commit(&self, changes: Vec<ProfileChange>) {
        let count = changes.len();
        match self.group0.record_load(changes).await {
            Ok(()) => {
                tracing::info!(target: LOGGER, profiles = count, "recorded a change in the load of tables");
            }
            Err(error) => {
                tracing::warn!(target: LOGGER, %error, "failed to record the load of tables; measuring again");
            }
        }
    }
}

/// The bytes on disk of some tokens of a table, without tablets that are still arriving.
///
/// Its CDC log is left out: those rows lie at the last token of a tablet, and no split divides them.
fn bytes(
    state: &ClusterState,
    storage: &Storage,
    table: TableId,
    first: Token,
    last: Token,
) -> Option<u64> {
    let Some(spaces) = state.space_assignments(table) else {
        return Some(0);
    };
    let (_, spaces) = spaces.split_at(spaces.partition_point(|one| one.last < first));
    let overlapping = spaces.iter().take_while(|one| one.first <= last);
    let sizes = overlapping.filter(|one| !one.is_pending).map(|one| {
        storage.range_bytes(SpaceRange {
            space: one.space,
            first: one.first.max(first),
            last: one.last.min(last),
        })
    });
    sizes.sum()
}

/// Takes a round of reports at every interval while this node leads group 0; never ends.
pub fn run(node: ProfileContext) -> LocalBoxFuture<'static, ()> {
    Box::pin(take_rounds(node))
}

async fn take_rounds(node: ProfileContext) {
    let (mut options, mut history) = (node.balancing.subscribe(), LoadHistory::default());
    // Only a leader keeps connections for the reports.
    let mut peers = None;
    loop {
        let current = **options.load();
        tokio::select! {
            biased;
            () = sleep(current.load_interval) => {}
            _ = options.changed() => continue,
        }
        let state = node.published.load();
        let is_leader = node.group0.leader() == state.local.host_id
            && state.feature_enabled(ClusterFeature::TabletLoad);
        let has_tables = state.user_tablets().next().is_some();
        let changes = if is_leader && has_tables && current.balances_by_load {
            drop(state);
            let peers = peers.get_or_insert_with(|| Peers::new(node.endpoint.clone(), ShardId(0)));
            node.observe(peers, &mut history, current).await
        } else {
            (history, peers) = (LoadHistory::default(), None);
            if !is_leader {
                continue;
            }
            let keys = load_profiles(&state.system_cache).into_keys();
            keys.map(|key| (key, LoadProfile::default())).collect()
        };
        if !changes.is_empty() {
            node.commit(changes).await;
        }
    }
}
