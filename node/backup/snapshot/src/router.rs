//! Passes the steps of a command on to the nodes that they are meant for.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cql_types::{HostId, TableId};
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_cluster::{ClusterFeature, ClusterState, TabletMap, TabletReplica};
use node_env::Deadline;
use node_rpc::{CallError, Peer, Peers, RemoteError, verb};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::chunk::Chunk;
use crate::cut::ClusterCut;
use crate::cut_step::{CutStep, NodeCut};
use crate::down_replicas;
use crate::error::StepError;
use crate::format::Id;
use crate::import::Target;
use crate::manifest::check_tag;
use crate::placement::unless_moved;
use crate::service::{BackupService, fail, respond};
use crate::step::{FullReplicas, LimitedRequest, Limits, Message, Step};

/// Each replica that is sent an import has a copy of it in memory here.
const REPLICAS_AT_ONCE: usize = 4;

/// Carries out an encoded [`crate::Request`], and encodes its result.
///
/// # Cancel safety
/// Safe; a step can be repeated.
pub fn route<'a>(
    service: &'a BackupService,
    peers: &'a Peers,
    request: Bytes,
) -> LocalBoxFuture<'a, Bytes> {
    // With the box, this is compiled here, and not in each crate that awaits it.
    Box::pin(async move {
        let Message { value, chunks } = match Message::<LimitedRequest>::decode(request) {
            Ok(request) => request,
            Err(error) => return fail(StepError::from(error).context("the request")),
        };
        let router = Router {
            service,
            peers,
            limits: value.limits,
        };
        let routed = router.route(&value.hosts, value.step, &chunks).await;
        routed.unwrap_or_else(fail)
    })
}

/// Has one node take a step, which may be this node. It stops waiting for a node that is down, or stalls for so many seconds.
/// This node leads a [`Step::Cut`] itself.
///
/// # Errors
/// The errors of the step and of the call, after the name of the node.
///
/// # Cancel safety
/// Safe; a step can be repeated.
pub async fn call_node<T: DeserializeOwned>(
    service: &BackupService,
    peers: &Peers,
    host: Id,
    step: Step,
    stall_seconds: u32,
) -> Result<T, StepError> {
    let response = send_step(service, peers, host, step, stall_seconds).await?;
    Message::<Result<T, StepError>>::decode(response)?.value
}

/// It is boxed and not generic, so that the steps are compiled here and not in the crate that calls [`call_node`].
fn send_step<'a>(
    service: &'a BackupService,
    peers: &'a Peers,
    host: Id,
    step: Step,
    stall_seconds: u32,
) -> LocalBoxFuture<'a, Result<Bytes, StepError>> {
    Box::pin(async move {
        let limits = Limits {
            stall_seconds: Some(stall_seconds),
            ..Limits::default()
        };
        let router = Router {
            service,
            peers,
            limits,
        };
        if let Step::Cut(step) = &step {
            Box::pin(router.cut(step)).await
        } else {
            Box::pin(router.call(HostId(host.uuid()), step, &[])).await
        }
    })
}

/// Sends a [`Step::Import`] of chunks that this node has read to their replicas.
///
/// # Errors
/// The errors of the replicas, after their names.
///
/// # Cancel safety
/// Safe; it can be repeated.
pub fn import_chunks<'a>(
    service: &'a BackupService,
    peers: &'a Peers,
    step: &'a Step,
    chunks: &'a [Chunk],
    limits: &'a Limits,
) -> LocalBoxFuture<'a, Result<FullReplicas, StepError>> {
    // With the box, this is compiled here, and not in each crate that awaits it.
    Box::pin(async move {
        assert!(matches!(step, Step::Import { .. }), "the step is an import");
        let router = Router {
            service,
            peers,
            limits: limits.clone(),
        };
        let response = Box::pin(router.route(&[], step.clone(), chunks)).await?;
        Message::<Result<FullReplicas, StepError>>::decode(response)?.value
    })
}

struct Router<'r> {
    service: &'r BackupService,
    peers: &'r Peers,
    limits: Limits,
}

/// Whether every QUORUM read finds the rows of a chunk although these nodes lack them.
///
/// A strongly consistent table needs them on all replicas: they bypass its Raft log, and any replica may lead. So it gives up
/// those that are down; see [`down_replicas`].
fn may_leave_out(
    state: &ClusterState,
    table: TableId,
    chunk: &Chunk,
    hosts: &BTreeSet<HostId>,
) -> bool {
    let is_enough = |replicas: &[TabletReplica]| {
        2 * replicas
            .iter()
            .filter(|one| hosts.contains(&one.host))
            .count()
            <= replicas.len()
    };
    let map = state
        .tablets
        .get(table)
        .filter(|map| !map.is_strongly_consistent());
    map.is_some_and(|map| {
        map.overlapping(chunk.first, chunk.last).all(|tablet| {
            let mut transition = tablet.transition.iter();
            is_enough(&tablet.replicas)
                && transition.all(|transition| is_enough(&transition.new_replicas))
                && tablet
                    .all_replicas()
                    .any(|one| !hosts.contains(&one.host) && !state.topology.is_excluded(one.host))
        })
    })
}

/// The command of release 0.5 would import below views that count as built. Group 0 refuses its marker, but other changes come
/// before that. It asks each existing table for data before its first change, so a refusal of that step leaves all as it was.
fn check_no_views(state: &ClusterState, table: Id) -> Result<(), StepError> {
    let table = state.schema.table_by_id(TableId(table.uuid()));
    match table.filter(|table| !table.views().is_empty()) {
        Some(table) if state.feature_enabled(ClusterFeature::RestoreRecords) => {
            Err(StepError::Permanent(format!(
                "{}.{} has views or indexes that this command cannot keep right; use the `messina` program of the cluster's release",
                table.keyspace, table.name
            )))
        }
        Some(_) | None => Ok(()),
    }
}

fn value_of(response: Bytes) -> Result<Box<RawValue>, StepError> {
    Message::decode(response)?.value
}

impl Router<'_> {
    async fn route(&self, hosts: &[Id], step: Step, chunks: &[Chunk]) -> Result<Bytes, StepError> {
        let state = self.service.states.load();
        if matches!(step, Step::Job(_) | Step::Checked(_)) {
            return Err(StepError::Permanent(
                "only the Raft leader runs the jobs of the schedule".to_owned(),
            ));
        }
        if matches!(
            step,
            Step::Restore(_) | Step::Barrier | Step::Truncate { .. }
        ) && !state.feature_enabled(ClusterFeature::BackupSchedule)
        {
            return Err(StepError::Permanent(
                "some nodes run a release that cannot read a location; finish the upgrade first"
                    .to_owned(),
            ));
        }
        if step.needs_journal() && !state.feature_enabled(ClusterFeature::RestoreJournal) {
            return Err(StepError::Permanent(
                "some nodes run a release without a journal; finish the upgrade first".to_owned(),
            ));
        }
        if matches!(step, Step::CheckLocation(_) | Step::UploadProgress)
            && !state.feature_enabled(ClusterFeature::BackupSchedule)
        {
            return Err(StepError::Permanent(
                "some nodes run a release without scheduled backups; finish the upgrade first"
                    .to_owned(),
            ));
        }
        if matches!(step, Step::ExpiringRows(_))
            && !state.feature_enabled(ClusterFeature::RestoreRecords)
        {
            let why = "the upgrade from release 0.5 is not finalized";
            return Err(StepError::Permanent(why.to_owned()));
        }
        if matches!(step, Step::FailingBuilds)
            && !state.feature_enabled(ClusterFeature::Transactions)
        {
            return Err(StepError::Permanent(
                "some nodes run a release without transactions; finish the upgrade first"
                    .to_owned(),
            ));
        }
        if !state.feature_enabled(ClusterFeature::Backup) {
            return Err(StepError::Permanent(
                "some nodes run a release without backups; finish the upgrade first".to_owned(),
            ));
        }
        if let Step::HasData(table) = step
            && !self.limits.awaits_rebuilds
        {
            check_no_views(&state, table)?;
        }
        if let Step::Cut(step) = &step {
            return Box::pin(self.cut(step)).await;
        }
        if let Step::Export { host, .. } = step {
            self.service.check_export(&step, &self.limits)?;
            return self.call(HostId(host.uuid()), step, &[]).await;
        }
        if let Step::Import {
            table,
            truncation,
            restore,
            ..
        } = step
        {
            let target = Target {
                table: TableId(table.uuid()),
                truncation,
                restore,
            };
            return self.import(target, &step, chunks).await.map(respond);
        }
        if hosts.is_empty() {
            return self.service.take_step(step, &[], &self.limits).await;
        }
        self.check_hosts(hosts)?;
        let calls = hosts
            .iter()
            .map(async |host| value_of(self.call(HostId(host.uuid()), step.clone(), &[]).await?));
        Ok(respond(join_all(calls).await))
    }

    async fn cut(&self, step: &CutStep) -> Result<Bytes, StepError> {
        let (CutStep::Begin(scope) | CutStep::Verify(scope)) = step;
        check_tag(&scope.tag)?;
        self.check_hosts(&scope.hosts)?;
        let call = async |host: Id, round| {
            let response = self
                .call(HostId(host.uuid()), Step::CutRound(round), &[])
                .await;
            Message::<Result<NodeCut, StepError>>::decode(response.ok()?)
                .ok()?
                .value
                .ok()
        };
        let cut = ClusterCut {
            service: self.service,
            scope,
            call,
        };
        Ok(match step {
            CutStep::Begin(_) => respond(cut.begin().await),
            CutStep::Verify(_) => respond(cut.verify().await),
        })
    }

    fn check_hosts(&self, hosts: &[Id]) -> Result<(), StepError> {
        if hosts.len() > self.service.states.load().topology.nodes.len() {
            return Err(StepError::Permanent(
                "the request names more nodes than the cluster has".to_owned(),
            ));
        }
        Ok(())
    }

    /// A node that was full may have space again, and be given new replicas. So it loses strongly consistent ones only if it
    /// lacks the space for these very rows, or each import would delete what the balancer has just built.
    async fn import(
        &self,
        target: Target,
        step: &Step,
        chunks: &[Chunk],
    ) -> Result<FullReplicas, StepError> {
        let mut still_full = BTreeSet::new();
        let known = self.limits.full.as_deref().unwrap_or_default();
        // Each round but the last adds one of the known nodes.
        loop {
            let found = self.import_once(target, step, chunks, &still_full).await?;
            let hosts = found.iter().flatten().map(|(host, _)| host);
            let hosts = hosts.filter(|host| known.contains(host));
            let before = still_full.len();
            still_full.extend(hosts.map(|host| HostId(host.uuid())));
            let is_strong = (self.service.states.load().tablets.get(target.table))
                .is_some_and(TabletMap::is_strongly_consistent);
            if still_full.len() == before || !is_strong {
                return Ok(found);
            }
        }
    }

    /// Strongly consistent tablets first give up their replicas on the `full` nodes, and on absent ones that are down.
    async fn import_once(
        &self,
        target: Target,
        step: &Step,
        chunks: &[Chunk],
        full: &BTreeSet<HostId>,
    ) -> Result<FullReplicas, StepError> {
        if !target.is_open(&self.service.states.load()) {
            self.service.barrier().await?;
        }
        let without =
            BTreeSet::from_iter(self.limits.without.iter().map(|host| HostId(host.uuid())));
        let dead = &(&without & &self.service.down.load()) | full;
        // Each round takes one node from a tablet.
        for _ in &dead {
            let state = self.service.states.load();
            let tablets = chunks.iter().flat_map(|one| target.tablets(&state, one));
            let tablets = (target.table, Vec::from_iter(tablets));
            let round = down_replicas::give_up(self.service, &state, tablets, &dead);
            if !target.is_open(&state) || !Box::pin(round).await? {
                break;
            }
        }
        let (state, mut by_host) = (self.service.states.load(), BTreeMap::<_, Vec<_>>::new());
        if !target.is_open(&state) {
            return Err(StepError::Permanent("the table was dropped or truncated, or its comment was changed, which ends its restore".to_owned()));
        }
        for chunk in chunks {
            let nowhere = || {
                StepError::Transient(
                    "a tablet has no replicas; unless they were just lost, check the replication of the keyspace".to_owned(),
                )
            };
            let mut hosts = target.hosts(&state, chunk).ok_or_else(nowhere)?;
            if may_leave_out(&state, target.table, chunk, &without) {
                hosts.retain(|host| !without.contains(host));
            }
            for host in hosts {
                by_host.entry(host).or_default().push(chunk.clone());
            }
        }
        // Or each retry would import the same rows on the others.
        if let Some(host) = self
            .service
            .down
            .load()
            .iter()
            .find(|host| by_host.contains_key(host))
        {
            let why = if without.contains(host) {
                ", and a tablet needs half of its replicas, or a majority if it is strongly consistent; start or remove that node"
            } else {
                ""
            };
            return Err(StepError::Transient(format!(
                "{} is down{why}",
                self.name(*host)
            )));
        }
        let import = async |(host, chunks): (HostId, Vec<Chunk>)| {
            let mut step = step.clone();
            if let Step::Import { placement, .. } = &mut step {
                *placement = Some(target.placement(&state, &chunks));
            }
            let response = self.call(host, step, &chunks).await?;
            let lack = Message::<Result<Option<String>, StepError>>::decode(response)?.value?;
            Ok::<_, StepError>(
                lack.map(|why| (Id::from(host.0), format!("{}: {why}", self.name(host)))),
            )
        };
        let imports = stream::iter(by_host)
            .map(import)
            .buffer_unordered(REPLICAS_AT_ONCE)
            .try_collect::<Vec<_>>();
        let results = unless_moved(self.service, &state, (target, chunks), imports).await?;
        let full = Vec::from_iter(results.into_iter().flatten());
        Ok(Some(full).filter(|full| !full.is_empty()))
    }

    /// A node that hangs closes no connection.
    async fn until_down(&self, host: HostId) {
        let mut down = self.service.down.subscribe();
        while !down.load().contains(&host) {
            down.changed().await;
        }
    }

    fn name(&self, host: HostId) -> String {
        let address = self.service.states.load().topology.format_addresses([host]);
        format!("node {}", address.unwrap_or_else(|| host.to_string()))
    }

    /// The response of a step that has succeeded.
    async fn call(&self, host: HostId, step: Step, chunks: &[Chunk]) -> Result<Bytes, StepError> {
        let response = if host == self.service.states.load().local.host_id {
            self.service.take_step(step, chunks, &self.limits).await
        } else {
            tokio::select! {
                biased;
                response = self.call_peer(host, step, chunks) => response,
                () = self.until_down(host), if self.limits.stall_seconds.is_some() => {
                    Err(StepError::Transient("it is down".to_owned()))
                }
            }
        };
        response.map_err(|error| error.context(&self.name(host)))
    }

    async fn call_peer(
        &self,
        host: HostId,
        step: Step,
        chunks: &[Chunk],
    ) -> Result<Bytes, StepError> {
        let state = self.service.states.load();
        let node = state
            .topology
            .present()
            .find(|(other, node)| *other == host && !node.is_excluded);
        let addresses = node.and_then(|(_, node)| node.addresses);
        let addresses = addresses
            .ok_or_else(|| StepError::Permanent("it is no member of this cluster".to_owned()))?;
        let peer = Peer {
            address: (addresses.internal, state.local.storage_port).into(),
            host_id: Some(host),
        };
        let deadline = Deadline::after(step.timeout());
        let request = Message::encode(
            &LimitedRequest {
                hosts: Vec::new(),
                step,
                limits: self.limits.clone(),
            },
            chunks,
        );
        match self
            .peers
            .call(peer, &verb::BACKUP, &request, deadline)
            .await
        {
            Ok(response) => value_of(response.clone()).map(|_| response),
            Err(error @ (CallError::TooLarge(_) | CallError::Remote(RemoteError::TooLarge(_)))) => {
                Err(StepError::Permanent(format!(
                    "{error}; raise the option `memory`"
                )))
            }
            Err(error) => Err(StepError::Transient(error.to_string())),
        }
    }
}
