//! Keeps a node from serving under a false identity: from an older copy of its data directory, or as a second cluster in
//! the place of a member that has lost its directory.
//!
//! ```text
//!  own generation:   stored ─► heartbeat ─► peers store it ─► their hellos name it
//!  hello of a peer:  a generation that this node lacks, or a call for another member ─► stored refusal ─► exit
//! ```

use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::{HostId, timeuuid_micros};
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterNode, ClusterState, NodeMap, SystemTableCache};
use node_env::{Deadline, Env, Published, injected_bug};
use node_group0::recovery::{Id, Markers};
use node_group0::{MembershipStore, Refusal, forces_older_copy, group_id, is_standalone};
use node_liveness::{Heartbeat, Phase};
use node_local::LocalStore;
use node_rpc::{Endpoint, Generation, MisdirectedCall};
use tokio::sync::Notify;

use crate::LOGGER;
use crate::address_book::AddressBook;
use crate::heartbeats::HeartbeatTasks;
use crate::strong_replicas::RaftLossFile;

/// A running member begins a new generation so often, which dates a copy that was taken while it ran.
const GENERATION_PERIOD: Duration = Duration::from_secs(10);

/// The membership of a node, as its directory has it.
pub struct DirectoryGuard {
    store: MembershipStore,
    endpoint: Endpoint,
    /// Whether the node had a cluster before this start.
    pub is_member: bool,
    is_standalone: bool,
}

impl DirectoryGuard {
    /// Tells the endpoint what the directory remembers. Before any connection.
    pub fn load<'a>(
        env: &'a Env,
        force_start: Option<&'a str>,
        store: &'a LocalStore,
        system_cache: &'a mut SystemTableCache,
        raft_loss: &'a mut RaftLossFile,
        endpoint: &'a Endpoint,
    ) -> LocalBoxFuture<'a, Result<Self, Box<dyn Error>>> {
        Box::pin(Self::read_membership(
            env,
            force_start,
            store,
            system_cache,
            raft_loss,
            endpoint,
        ))
    }

    async fn read_membership(
        env: &Env,
        force_start: Option<&str>,
        store: &LocalStore,
        system_cache: &mut SystemTableCache,
        raft_loss: &mut RaftLossFile,
        endpoint: &Endpoint,
    ) -> Result<Self, Box<dyn Error>> {
        let mut store = MembershipStore::new(store, env);
        if forces_older_copy(system_cache, force_start)? {
            raft_loss.create()?;
        }
        let loaded = store.load(system_cache, force_start, endpoint.membership());
        loaded.await?;
        Ok(Self {
            store,
            endpoint: endpoint.clone(),
            is_member: group_id(system_cache)?.is_some(),
            is_standalone: is_standalone(system_cache)?,
        })
    }

    /// Says whether this node creates a cluster only on request. It may then have got an address that another cluster still calls.
    #[must_use]
    pub fn with_explicit_init(mut self, is_explicit: bool) -> Self {
        self.is_standalone |= is_explicit;
        self
    }

    /// Records generations, and ends the node if it must not serve.
    pub fn watch(self, tasks: &HeartbeatTasks) -> LocalBoxFuture<'static, ()> {
        let book = Rc::clone(&tasks.address_book);
        let recorder = Recorder {
            store: self.store.clone(),
            endpoint: self.endpoint.clone(),
            published: Arc::clone(&tasks.published),
            phase: tasks.liveness.phase.clone(),
            reports: tasks.liveness.reports.clone(),
            has_advanced: Rc::clone(&tasks.has_advanced),
            unsaved: BTreeMap::new(),
        };
        Box::pin(async move {
            tokio::join!(self.check(&book), recorder.run());
        })
    }

    async fn check(mut self, book: &AddressBook) {
        let mut states = book.published.subscribe();
        let (mut announced, mut logged) = (None, None);
        loop {
            self.announce_group(states.load(), book);
            self.announce_members(states.load(), &mut announced);
            self.inherit_groups().await;
            if let Some(id) = self.endpoint.membership().cluster_id()
                && logged.replace(id) != Some(id)
            {
                tracing::info!(target: LOGGER, cluster_id = %id, "this node belongs to a cluster");
            }
            if let Some(refusal) = self.refusal(states.load()) {
                return self.store.refuse(refusal).await;
            }
            tokio::select! {
                biased;
                () = self.endpoint.membership().conflict() => {}
                _ = states.changed() => {}
            }
        }
    }

    /// Keeps hellos up with the stored group. After a recovery, nodes that it does not await must say hello again.
    fn announce_group(&self, state: &ClusterState, book: &AddressBook) {
        let (tables, membership) = (&state.system_cache, self.endpoint.membership());
        let (Ok(group @ Some(_)), Ok(mut markers)) = (group_id(tables), Markers::read(tables))
        else {
            return;
        };
        if injected_bug!(state.local.bugs, AcceptFormerGroup)
            && let Some(new) = &mut markers.regrouping
        {
            new.members
                .extend(state.topology.nodes.keys().map(|host| Id::from(*host)));
        }
        let before = membership.group();
        markers.announce(group, membership);
        if let Some(new) = markers
            .regrouping
            .filter(|_| !markers.is_detached && before != group)
        {
            let (awaited, advertised) = (new.awaited(), book.advertised.borrow());
            let known = state
                .topology
                .present()
                .map(|(host, _)| host)
                .chain(advertised.keys().copied());
            for peer in known
                .filter(|host| !awaited.contains(host))
                .filter_map(|host| book.peer(host))
            {
                self.endpoint.disconnect(peer.address.ip());
            }
        }
    }

    /// Tells the endpoint of the members, unless the nodes are still those of `announced`.
    fn announce_members(&self, state: &ClusterState, announced: &mut Option<NodeMap<ClusterNode>>) {
        let (topology, membership) = (&state.topology, self.endpoint.membership());
        let before = announced.replace(topology.nodes.clone());
        if before.is_some_and(|before| before.is(&topology.nodes)) {
            return;
        }
        let is_member = |host: &HostId| topology.is_member(*host) && !topology.is_excluded(*host);
        let members = topology.nodes.keys().copied().filter(is_member);
        membership.set_members(is_member(&state.local.host_id).then(|| members.collect()));
    }

    /// Lets a node that has joined after a recovery stop the former members too.
    async fn inherit_groups(&mut self) {
        let membership = self.endpoint.membership();
        if let Some(groups) = membership.inherit_groups()
            && let Err(error) = self.store.save_inherited_groups(groups).await
        {
            // The store reports its own problem, and the next start hears of them again.
            tracing::debug!(target: LOGGER, %error, "failed to persist the former groups");
        }
    }

    fn refusal(&self, state: &ClusterState) -> Option<Refusal> {
        let membership = self.endpoint.membership();
        if let Some(witness) = membership.superseded_by() {
            return Some(Refusal::Superseded(witness));
        }
        if let Some(lost) = membership.lost_generation() {
            return Some(Refusal::OlderCopy {
                evidence: format!(
                    "the node at {} has seen its generation {}, which this data directory does not contain",
                    lost.witness, lost.generation
                ),
                count: lost.generation.count,
            });
        }
        // A call that comes while the node starts is judged when it knows its cluster.
        if !state.topology.is_member(state.local.host_id) {
            return None;
        }
        let call = membership.take_misdirected_call()?;
        self.is_second_cluster(&call, state)
            .then_some(Refusal::SecondCluster(call))
    }

    /// No caller ends a node that has other members, or whose cluster was there before the caller's.
    fn is_second_cluster(&self, call: &MisdirectedCall, state: &ClusterState) -> bool {
        let topology = &state.topology;
        let mut members = topology
            .nodes
            .keys()
            .filter(|host| topology.is_member(**host));
        let group = self.endpoint.membership().group();
        let founded = group.as_ref().and_then(timeuuid_micros);
        let is_newer = !self.is_member || founded > timeuuid_micros(&call.group);
        members.nth(1).is_none() && is_newer && !self.is_standalone && group.is_some()
    }
}

/// Advances this node's generation, and stores those of its peers. A node that is alone writes nothing.
struct Recorder {
    store: MembershipStore,
    endpoint: Endpoint,
    published: Arc<Published<ClusterState>>,
    phase: Published<Phase>,
    reports: Published<BTreeMap<HostId, Heartbeat>>,
    has_advanced: Rc<Notify>,
    unsaved: BTreeMap<HostId, Generation>,
}

impl Recorder {
    /// Ends with the generation of an orderly stop.
    async fn run(mut self) {
        let (mut states, mut phase) = (self.published.subscribe(), self.phase.subscribe());
        let mut reports = self.reports.subscribe();
        while states.load().topology.present().nth(1).is_none() {
            states.changed().await;
        }
        drop(states);
        let mut next = Deadline::after(Duration::ZERO);
        loop {
            let is_stopping = **phase.load() == Phase::Stopping;
            let is_urgent = self.observe(reports.load());
            if is_stopping || next.has_passed() {
                self.save(true).await;
                next = Deadline::after(GENERATION_PERIOD);
            } else if is_urgent {
                self.save(false).await;
            }
            if is_stopping {
                return;
            }
            // Reports are published twice a second.
            tokio::select! {
                biased;
                _ = phase.changed() => {}
                _ = reports.changed() => {}
            }
        }
    }

    /// Returns whether a peer has started or stops. Other generations wait for this node's next one, and share its sync.
    fn observe(&mut self, reports: &BTreeMap<HostId, Heartbeat>) -> bool {
        let (membership, mut is_urgent) = (self.endpoint.membership(), false);
        for (host, report) in reports {
            let known = membership.peer_generation(*host);
            if let Some(heard) = report.generation
                && known.is_none_or(|known| heard.count > known.count)
            {
                is_urgent |= report.is_stopping || known.is_none_or(|known| known.run != heard.run);
                membership.set_peer_generation(*host, heard);
                self.unsaved.insert(*host, heard);
            }
        }
        is_urgent
    }

    async fn save(&mut self, advances: bool) {
        let membership = self.endpoint.membership();
        let lineage = advances.then(|| {
            let mut lineage = membership.lineage();
            lineage.advance(self.endpoint.incarnation());
            lineage
        });
        let saved = self.store.save(lineage.as_ref(), self.unsaved.clone());
        if let Err(error) = saved.await {
            // The store reports its own problem, and the next generation tries again.
            return tracing::debug!(target: LOGGER, %error, "failed to persist generations");
        }
        self.unsaved.clear();
        if let Some(lineage) = lineage {
            membership.set_lineage(lineage);
            self.has_advanced.notify_one();
        }
    }
}
