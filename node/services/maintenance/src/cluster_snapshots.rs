//! Takes, lists and clears the snapshots of all nodes, through the router of backup steps.
//!
//! Steps travel over internode RPC, with its TLS, so an operator needs the REST port and the credentials of one node only.
//!
//! # Invariant
//! Each member has either taken its step or is named with the reason. One that fails keeps no other from its step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_types::HostId;
use node_api::{
    AdminError, ClusterSnapshotChange, ClusterSnapshotTable, ClusterSnapshots, SnapshotRequest,
};
use node_cluster::ClusterFeature;
use node_env::{ColdCollect as _, ColdFromIter as _};
use node_snapshot::{
    CutMode, CutScope, CutStep, Id, Message, Names, NodeSnapshot, NodeSnapshots, QueuedStep,
    Request, SnapshotSender, SnapshotStep, Step, StepError, TableUsage, Take,
    take_cluster_snapshot, watch_moves,
};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

use crate::local_snapshots::{SnapshotContext, admin_error, listed, step, to_take};

/// The number of nodes whose listings are in memory at a time.
const LISTINGS_AT_ONCE: usize = 16;

type Responses<T> = Vec<(Id, Result<T, StepError>)>;

/// One command for all nodes.
struct AllNodes {
    node: SnapshotContext,
    steps: mpsc::Sender<QueuedStep>,
    /// The members that have not failed yet.
    hosts: BTreeSet<HostId>,
    /// The others, with the reason.
    failed: BTreeMap<HostId, StepError>,
}

impl AllNodes {
    fn new(node: SnapshotContext, steps: mpsc::Sender<QueuedStep>) -> Result<Self, AdminError> {
        let (state, down) = (node.published.load(), node.liveness.down.load());
        if !state.feature_enabled(ClusterFeature::ClusterSnapshots) {
            return Err(AdminError::Rejected {
                why: "some nodes run a release without this command; finish the upgrade, or run it without `cluster` on each node"
                    .to_owned(),
            });
        }
        let topology = &state.topology;
        let hosts = topology.present().map(|(host, _)| host);
        let (down, hosts): (BTreeSet<_>, _) = hosts
            .filter(|host| topology.is_member(*host) && !topology.is_excluded(*host))
            .partition(|host| down.contains(host));
        let is_down = |host| (host, StepError::Transient("marked down".to_owned()));
        Ok(Self {
            node,
            steps,
            hosts,
            failed: down.into_iter().map(is_down).cold_collect(),
        })
    }

    async fn route<T: DeserializeOwned>(&self, request: Request) -> Result<T, AdminError> {
        let response = step(self.steps.clone(), request.encode()).await?;
        let response = Message::<Result<T, StepError>>::decode(response);
        response.map_err(admin_error)?.value.map_err(admin_error)
    }

    /// The response of each of `hosts` to a step, which they take all at once.
    async fn ask_each<T: DeserializeOwned>(
        &self,
        hosts: Vec<Id>,
        asked: SnapshotStep,
    ) -> Result<Responses<T>, AdminError> {
        // The router would take that for a step of its own node.
        if hosts.is_empty() {
            return Ok(Vec::new());
        }
        let request = Request {
            hosts: hosts.clone(),
            step: Step::Snapshots(asked),
        };
        let results: Vec<Result<T, StepError>> = self.route(request).await?;
        assert_eq!(results.len(), hosts.len(), "each node has a result");
        Ok(hosts.into_iter().zip(results).collect())
    }

    fn leave_out(&mut self, host: Id, why: StepError) {
        self.hosts.remove(&HostId(host.uuid()));
        self.failed.insert(HostId(host.uuid()), why);
    }

    /// The responses of those among `hosts` that take a step. The others are out of this command.
    async fn ask<T: DeserializeOwned>(
        &mut self,
        hosts: Vec<Id>,
        asked: SnapshotStep,
    ) -> Result<Vec<(HostId, T)>, AdminError> {
        let results = self.ask_each::<T>(hosts, asked).await?;
        let mut responses = Vec::new();
        for (host, result) in results {
            match result {
                Ok(response) => responses.push((HostId(host.uuid()), response)),
                Err(error) => self.leave_out(host, error),
            }
        }
        Ok(responses)
    }

    fn host_ids(&self) -> Vec<Id> {
        self.hosts.iter().map(|host| Id::from(host.0)).collect()
    }

    async fn ask_all<T: DeserializeOwned>(
        &mut self,
        asked: SnapshotStep,
    ) -> Result<Vec<(HostId, T)>, AdminError> {
        let hosts = self.host_ids();
        self.ask(hosts, asked).await
    }

    fn addresses(&self, hosts: impl IntoIterator<Item = HostId>) -> Option<String> {
        self.node.published.load().topology.format_addresses(hosts)
    }

    /// A line for each reason, with the nodes that have failed for it: a misspelt keyspace is the same on all.
    fn failures(&self) -> Vec<String> {
        let mut by_reason = BTreeMap::<_, Vec<_>>::new();
        for (host, error) in &self.failed {
            let name = format!("node {}", self.addresses([*host]).unwrap_or_default());
            let why = error.without_context(&name);
            by_reason.entry(why).or_default().push(*host);
        }
        let line = |(why, hosts)| format!("{}: {why}", self.addresses(hosts).unwrap_or_default());
        by_reason.into_iter().map(line).collect()
    }

    /// Fails unless all members have taken their steps. `done` says what the others have done.
    fn check_complete(&self, done: &str, remedy: &str) -> Result<(), AdminError> {
        if self.failed.is_empty() {
            return Ok(());
        }
        let (count, all) = (self.hosts.len(), self.hosts.len() + self.failed.len());
        let why = format!(
            "{done} on {count} of {all} nodes, but not on:\n{}",
            self.failures().join("\n")
        );
        let is_permanent = |error| matches!(error, &StepError::Permanent(_));
        Err(if count == 0 && self.failed.values().any(is_permanent) {
            AdminError::Rejected { why }
        } else {
            AdminError::Failed {
                why: format!("{why}\n{remedy}"),
            }
        })
    }

    async fn take(mut self, take: Take) -> Result<ClusterSnapshotChange, AdminError> {
        let tag = take.tag.clone();
        let found = self.ask_all::<bool>(SnapshotStep::Prepare(tag.clone()));
        let owners = found.await?.into_iter().filter(|(_, has_it)| *has_it);
        // Its parts would be of different times, and nothing would say so.
        if let Some(owners) = self.addresses(owners.map(|(host, _)| host)) {
            return Err(AdminError::Rejected {
                why: format!(
                    "snapshot `{tag}` already exists on {owners}, so none was taken; clear it, or choose another tag"
                ),
            });
        }
        let published = Arc::clone(&self.node.published);
        let mut sender = RoutedSender { all: self, take };
        let (taken, has_moved) = watch_moves(&published, take_cluster_snapshot(&mut sender)).await;
        let (taken, RoutedSender { mut all, take }) = (taken?, sender);
        for (host, why) in taken.failed {
            all.leave_out(host, why);
        }
        let mut warning = taken.cut_warning;
        if take.skip_flush && warning.is_some() {
            warning = Some("without a flush, transactions may be saved in part".to_owned());
        }
        all.check_complete(
            &format!("snapshot `{tag}` was taken"),
            &format!("The others keep it. Run `nodetool snapshot -t {tag}` on those nodes later, or clear it and take another."),
        )?;
        Ok(ClusterSnapshotChange {
            tags: vec![tag],
            nodes: all.hosts.len(),
            warning: has_moved.then(|| {
                "the topology changed meanwhile, so the snapshot may lack replicas of tablets that moved; take another when \
                 `nodetool tasks` lists no move, or use `messina backup`"
                    .to_owned()
            }).into_iter().chain(warning).reduce(|one, other| format!("{one}; {other}")),
        })
    }

    async fn clear(
        mut self,
        tag: Option<String>,
        names: Names,
    ) -> Result<ClusterSnapshotChange, AdminError> {
        let cleared = self.ask_all::<Vec<String>>(SnapshotStep::Clear(tag, names));
        let tags = BTreeSet::cold_from_iter(cleared.await?.into_iter().flat_map(|(_, tags)| tags));
        self.check_complete(
            "the matching snapshots were cleared",
            "Repeat the command when those nodes are back.",
        )?;
        Ok(ClusterSnapshotChange {
            tags: tags.into_iter().collect(),
            nodes: self.hosts.len(),
            warning: None,
        })
    }
}

/// Sends the steps of one snapshot through the router.
struct RoutedSender {
    all: AllNodes,
    take: Take,
}

impl SnapshotSender for RoutedSender {
    type Kept = ();
    type Error = AdminError;

    async fn plan_attempt(&mut self) -> Result<(CutScope, CutMode), AdminError> {
        let scope = CutScope {
            tag: self.take.tag.clone(),
            names: self.take.names.clone(),
            hosts: self.all.host_ids(),
        };
        let mode = if self.take.skip_flush {
            CutMode::Verify
        } else {
            CutMode::Drain
        };
        Ok((scope, mode))
    }

    async fn send_cut<T: DeserializeOwned>(&self, step: CutStep) -> Result<T, AdminError> {
        let request = Request {
            hosts: Vec::new(),
            step: Step::Cut(step),
        };
        self.all.route(request).await
    }

    async fn take_snapshots(&self, scope: CutScope) -> Result<NodeSnapshots<()>, AdminError> {
        let asked = SnapshotStep::Take(self.take.clone());
        let results = self.all.ask_each::<()>(scope.hosts, asked).await?;
        // The nodes send no manifests, so a move only causes a warning.
        let snapshot = |kept: ()| NodeSnapshot {
            kept,
            changed: None,
        };
        let results = results.into_iter();
        Ok(results
            .map(|(host, one)| (host, one.map(snapshot)))
            .collect())
    }

    async fn discard_attempt(
        &mut self,
        hosts: Vec<Id>,
        _: Option<String>,
    ) -> Result<(), AdminError> {
        let asked = SnapshotStep::Clear(Some(self.take.tag.clone()), Names::default());
        self.all.ask::<Vec<String>>(hosts, asked).await.map(drop)
    }
}

pub(crate) async fn list(
    node: SnapshotContext,
    steps: mpsc::Sender<QueuedStep>,
) -> Result<ClusterSnapshots, AdminError> {
    let (mut all, mut tables) = (AllNodes::new(node, steps)?, BTreeMap::new());
    for hosts in all.host_ids().chunks(LISTINGS_AT_ONCE) {
        let listings = all
            .ask::<Vec<TableUsage>>(hosts.to_vec(), SnapshotStep::List)
            .await?;
        for (tag, one) in listings.into_iter().flat_map(|(_, all)| all).map(listed) {
            let key = (tag.clone(), one.keyspace.clone(), one.table.clone());
            tables
                .entry(key)
                .and_modify(|sum: &mut ClusterSnapshotTable| sum.add_node(&one))
                .or_insert_with(|| ClusterSnapshotTable::new(tag, one));
        }
    }
    Ok(ClusterSnapshots {
        tables: tables.into_values().collect(),
        nodes: all.hosts.len() + all.failed.len(),
        failures: all.failures(),
    })
}

pub(crate) async fn change(
    node: SnapshotContext,
    steps: mpsc::Sender<QueuedStep>,
    request: SnapshotRequest,
) -> Result<ClusterSnapshotChange, AdminError> {
    let all = AllNodes::new(node, steps)?;
    match request {
        SnapshotRequest::Take {
            tag,
            names,
            skip_flush,
            ttl,
        } => {
            let take = to_take(&all.node, tag, names, skip_flush, ttl)?;
            all.take(take).await
        }
        SnapshotRequest::Clear { tag, names } => all.clear(tag, Names(names)).await,
    }
}
