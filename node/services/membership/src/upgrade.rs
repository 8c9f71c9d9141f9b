//! Finalizes the upgrade from the previous release: by itself once the last node is upgraded, or at an operator's command.
//!
//! The topology says what a node ran at some time, and the node may have gone back since. So each node is asked anew, and the hello
//! of its running process is its confirmation. [`node_group0`] takes the steps that follow.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::{StreamExt as _, poll_fn};
use node_api::{AdminError, Downgrade, NodeUpgrade, UpgradeStage, UpgradeStatus};
use node_cluster::{ClusterFeature, PREVIOUS_RELEASE, Topology};
use node_env::Deadline;
use node_group0::Group0Handle;
use node_rpc::verb::SHARD_ECHO;
use node_rpc::{CallError, Peer, Peers};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use crate::address_book::AddressBook;
use crate::heartbeats::HeartbeatTasks;
use crate::{LOGGER, from_group0_error};

/// What a node with `hold_upgrade` adds to the features in its hello. Earlier releases ignore it.
pub const HOLD: &str = "hold_upgrade";

/// How often the leader of group 0 asks the nodes, until the upgrade is finalized.
const POLL_PERIOD: Duration = Duration::from_secs(1);

/// How long a node, or a quorum, may take to respond.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// How long after the confirmations the command may still be proposed.
const CONFIRMATION_LIFETIME: Duration = Duration::from_secs(5);

/// The most requests of operators that are served at a time. The same number may wait.
const REQUESTS_MAX: usize = 8;

type Stages = BTreeMap<HostId, UpgradeStage>;

struct Request {
    finalizes: bool,
    reply: oneshot::Sender<Result<UpgradeStatus, AdminError>>,
}

/// Passes an operator's requests to the control thread.
#[derive(Clone)]
pub struct UpgradeHandle(mpsc::Sender<Request>);

impl UpgradeHandle {
    /// Asks all nodes how far they are.
    pub async fn status(&self) -> Result<UpgradeStatus, AdminError> {
        self.ask(false).await
    }

    /// Finalizes the upgrade in spite of holds, and waits until every node has raised its data format. It may be repeated.
    ///
    /// # Cancel safety
    /// The upgrade may be finalized.
    pub async fn finalize(&self) -> Result<UpgradeStatus, AdminError> {
        self.ask(true).await
    }

    async fn ask(&self, finalizes: bool) -> Result<UpgradeStatus, AdminError> {
        let (reply, response) = oneshot::channel();
        let sent = self.0.try_send(Request { finalizes, reply });
        sent.map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                AdminError::Busy("too many requests about the upgrade are waiting")
            }
            mpsc::error::TrySendError::Closed(_) => AdminError::Stopping,
        })?;
        response.await.map_err(|_| AdminError::Stopping)?
    }
}

/// The means to ask the other nodes, which exist before group 0 does.
pub struct UpgradeService {
    peers: Rc<Peers>,
    book: Rc<AddressBook>,
    /// The features in this node's hello.
    own: BTreeSet<String>,
}

impl UpgradeService {
    #[must_use]
    pub fn new(tasks: &HeartbeatTasks) -> Self {
        Self {
            peers: Rc::clone(&tasks.peers),
            book: Rc::clone(&tasks.address_book),
            own: tasks.endpoint.features().clone(),
        }
    }

    /// Returns the operator's handle, and the task that serves it. This node counts as upgraded from then on.
    pub fn start(self, group0: Group0Handle) -> (UpgradeHandle, LocalBoxFuture<'static, ()>) {
        let (sender, mut requests) = mpsc::channel::<Request>(REQUESTS_MAX);
        let task = async move {
            let (service, group0) = (&self, &group0);
            let requests = poll_fn(|context| requests.poll_recv(context));
            let serving = requests.for_each_concurrent(REQUESTS_MAX, |request| async move {
                let status = if request.finalizes {
                    service.finalize(group0).await
                } else {
                    Ok(service.status(group0).await)
                };
                drop(request.reply.send(status));
            });
            tokio::join!(serving, service.finalize_unless_held(group0));
        };
        (UpgradeHandle(sender), Box::pin(task))
    }

    fn is_finalized(&self) -> bool {
        let state = self.book.published.load();
        state.feature_enabled(ClusterFeature::FINALIZED)
    }

    /// Ends when the upgrade is finalized, or this node can have no part in that.
    async fn finalize_unless_held(&self, group0: &Group0Handle) {
        if self.own.contains(HOLD) && self.is_finalized() {
            tracing::info!(target: LOGGER, "hold_upgrade has no effect on this release, because its upgrade is finalized");
        } else if self.own.contains(HOLD) {
            tracing::warn!(target: LOGGER, "the upgrade from release {PREVIOUS_RELEASE} is held; `messina nodetool upgrade finalize` completes it");
        }
        if stage_of(&self.own, &self.own) != UpgradeStage::Upgraded {
            return;
        }
        let host = self.book.published.load().local.host_id;
        while !self.is_finalized() {
            if group0.leader() == host {
                let stages = self.survey().await;
                let is_ready =
                    |stage: &UpgradeStage| confirms(*stage) && *stage != UpgradeStage::Held;
                if stages.values().all(is_ready)
                    && let Err(error) = commit(group0, stages).await
                {
                    tracing::warn!(target: LOGGER, %error, "failed to finalize the upgrade; retrying");
                }
            }
            sleep(POLL_PERIOD).await;
        }
    }

    async fn status(&self, group0: &Group0Handle) -> UpgradeStatus {
        // Finalization is never undone, so only its absence can be outdated.
        let is_current =
            async { self.is_finalized() || group0.read_barrier(ASK_TIMEOUT).await.is_ok() };
        let (is_current, stages) = tokio::join!(is_current, self.survey());
        status_of(&self.book.published.load().topology, &stages, is_current)
    }

    async fn finalize(&self, group0: &Group0Handle) -> Result<UpgradeStatus, AdminError> {
        let mut states = self.book.published.subscribe();
        if !self.is_finalized() {
            let stages = self.survey().await;
            if let Some(why) = refusal(&states.load().topology, &stages) {
                // This node may be behind. Without a quorum it cannot tell, so the refusal says nothing of the way back.
                let _is_current = group0.read_barrier(ASK_TIMEOUT).await;
                if !self.is_finalized() {
                    return Err(AdminError::Rejected { why });
                }
            } else {
                commit(group0, stages).await?;
            }
        }
        if !self.is_finalized() {
            let why = "the upgrade was not finalized, because a node has begun to join or leave; try again when it is done";
            return Err(AdminError::Rejected {
                why: why.to_owned(),
            });
        }
        let deadline = Deadline::after(group0.timeouts().load().change);
        while let Some(why) = unfinished(&states.load().topology, &self.own) {
            let changed = deadline.run(states.changed()).await;
            changed.map_err(|_| AdminError::Timeout { why })?;
        }
        Ok(self.status(group0).await)
    }

    /// A node greets its peers early in its start, which may still fail. Its shards respond only after the replay of its commit log.
    async fn ask(&self, peer: Peer, deadline: Deadline) -> Result<BTreeSet<String>, CallError> {
        let features = self.peers.current_features(peer, deadline).await?;
        if features.contains(ClusterFeature::FINALIZED.name()) {
            self.peers.call(peer, &SHARD_ECHO, &[], deadline).await?;
        }
        Ok(features)
    }

    /// Asks all nodes of the topology at once.
    async fn survey(&self) -> Stages {
        let (state, deadline) = (self.book.published.load(), Deadline::after(ASK_TIMEOUT));
        let (topology, local) = (&state.topology, state.local.host_id);
        let asked = topology.present().map(|(host, _)| async move {
            let features = match self.book.peer(host) {
                _ if host == local => Some(self.own.clone()),
                Some(peer) => self.ask(peer, deadline).await.ok(),
                None => None,
            };
            let stage = match features {
                None => UpgradeStage::Unreachable,
                Some(_) if !topology.is_normal(host) => UpgradeStage::JoiningOrLeaving,
                Some(features) => stage_of(&features, &self.own),
            };
            (host, stage)
        });
        let mut stages = Stages::new();
        stages.extend(join_all(asked).await);
        stages
    }
}

async fn commit(group0: &Group0Handle, confirmed: Stages) -> Result<(), AdminError> {
    let finalizing =
        group0.finalize_upgrade(confirmed.into_keys().collect(), CONFIRMATION_LIFETIME);
    finalizing.await.map_err(from_group0_error)
}

/// What the features in a hello say of its node, to a node that has the features `own`.
fn stage_of(features: &BTreeSet<String>, own: &BTreeSet<String>) -> UpgradeStage {
    let is_known = |name: &String| {
        name == HOLD || own.contains(name) || ClusterFeature::NAMES.contains(&name.as_str())
    };
    if !features.contains(ClusterFeature::FINALIZED.name()) {
        UpgradeStage::EarlierRelease
    } else if !features.iter().all(is_known) {
        UpgradeStage::LaterRelease
    } else if features.contains(HOLD) {
        UpgradeStage::Held
    } else {
        UpgradeStage::Upgraded
    }
}

/// A node of a later release cannot go back as far as the previous one, and completes the upgrade itself.
fn confirms(stage: UpgradeStage) -> bool {
    matches!(stage, UpgradeStage::Held | UpgradeStage::Upgraded)
}

/// Why these nodes cannot be finalized, if any has not confirmed.
fn refusal(topology: &Topology, stages: &Stages) -> Option<String> {
    let remedies = [
        (
            UpgradeStage::EarlierRelease,
            "upgrade the nodes that run an earlier release",
        ),
        (
            UpgradeStage::Unreachable,
            "start or remove the nodes that do not respond",
        ),
        (
            UpgradeStage::JoiningOrLeaving,
            "wait for the nodes that are joining or leaving",
        ),
        (
            UpgradeStage::LaterRelease,
            "run this command on one of the nodes that run a later release",
        ),
    ];
    let remedies = Vec::from_iter(remedies.into_iter().filter_map(|(wanted, remedy)| {
        let hosts = stages.iter().filter(|(_, stage)| **stage == wanted);
        let nodes = topology.format_addresses(hosts.map(|(host, _)| *host))?;
        Some(format!("{remedy} ({nodes})"))
    }));
    (!remedies.is_empty()).then(|| {
        format!(
            "cannot finalize the upgrade, because every node must confirm it; {}",
            remedies.join(", and ")
        )
    })
}

/// What a finalized upgrade still waits for.
fn unfinished(topology: &Topology, own: &BTreeSet<String>) -> Option<String> {
    let behind = topology
        .present()
        .filter(|(host, _)| !has_raised(topology, *host) && topology.is_normal(*host));
    if let Some(nodes) = topology.format_addresses(behind.map(|(host, _)| host)) {
        return Some(format!(
            "the upgrade is finalized, but its new features wait for these nodes to raise their data format: {nodes}; \
             check that they run this release, and that their disks have space"
        ));
    }
    let is_missing = |name: &&&str| own.contains(**name) && !topology.features.contains(**name);
    let name = ClusterFeature::NAMES.iter().find(is_missing)?;
    Some(format!(
        "the upgrade is finalized, but the feature {name} is not enabled yet; check that group 0 has a leader"
    ))
}

/// The row of a joining node has all its features, whatever its data format.
fn has_raised(topology: &Topology, host: HostId) -> bool {
    let node = topology.nodes.get(&host);
    topology.is_normal(host) && node.is_some_and(|node| node.supports(ClusterFeature::FINALIZED))
}

fn status_of(topology: &Topology, stages: &Stages, is_current: bool) -> UpgradeStatus {
    let is_finalized = topology.feature_enabled(ClusterFeature::FINALIZED);
    let nodes = stages.iter().map(|(host, stage)| NodeUpgrade {
        address: topology.format_addresses([*host]).unwrap_or_default(),
        host_id: host.to_string(),
        stage: if confirms(*stage) && has_raised(topology, *host) {
            UpgradeStage::Finalized
        } else {
            *stage
        },
    });
    // A leader of the previous release stores all features of a node that joins, and the node corrects its row only once it runs.
    let is_past = |(host, stage): (&HostId, &UpgradeStage)| {
        (confirms(*stage) && has_raised(topology, *host)) || *stage == UpgradeStage::LaterRelease
    };
    let may_be_past = |(host, stage): (&HostId, &UpgradeStage)| {
        *stage == UpgradeStage::Unreachable && has_raised(topology, *host)
    };
    UpgradeStatus {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        previous_release: PREVIOUS_RELEASE.to_owned(),
        is_finalized,
        downgrade: if is_finalized || stages.iter().any(is_past) {
            Downgrade::Impossible
        } else if is_current && !stages.iter().any(may_be_past) {
            Downgrade::Possible
        } else {
            Downgrade::Unknown
        },
        nodes: nodes.collect(),
    }
}

#[cfg(test)]
mod tests;
