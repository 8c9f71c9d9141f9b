//! Which nodes do not serve their replicas, and why.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, TableId};
use node_cluster::{ClusterState, Tablet};
use node_liveness::{DamagedTablets, Impairment, Phase, StoppedGroups};
use node_membership::replica_status::impairment;

use crate::context::MonitorContext;

/// Nodes that a sentence names for one cause.
const NAMED_MAX: usize = 5;

/// Why a node's replicas do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outage {
    Excluded,
    Down,
    Starting,
    /// This node has just started, and has had no heartbeat of it.
    Unheard,
    /// The peer's heartbeats arrive, and say that those of this node do not.
    Unreached,
    /// It still serves reads.
    RejectsWrites,
    /// It serves its other replicas.
    StoppedGroups,
    /// This and the following are known of a whole node only after all nodes were asked.
    Silent,
    DownForOthers,
    AwaitsHints,
    /// It must copy a strongly consistent tablet before it can acknowledge a write to that.
    CatchingUp,
    /// It fails the requests for the rows or the Paxos state that a damaged block held.
    Damaged,
    Reserved,
}

impl Outage {
    /// Whether the node runs and votes in the Raft log all the same.
    pub(super) const fn is_partial(self) -> bool {
        matches!(
            self,
            Self::RejectsWrites | Self::AwaitsHints | Self::CatchingUp | Self::Damaged
        )
    }

    /// What is said of one node, and of several, and the remedy.
    const fn words(self) -> [&'static str; 3] {
        match self {
            Self::Excluded => [
                "is gone, and its replicas are not rebuilt yet",
                "are gone, and their replicas are not rebuilt yet",
                "follow the rebuild with `messina nodetool tasks`, and if none runs, remove or replace the nodes that are gone",
            ],
            Self::Down => [
                "is down",
                "are down",
                "start the nodes that are down; replace only those that are lost for good",
            ],
            Self::Starting => [
                "is starting",
                "are starting",
                "wait until `messina nodetool ready` succeeds there",
            ],
            Self::Unheard => [
                "has sent no heartbeat yet",
                "have sent no heartbeat yet",
                "wait for the next heartbeats",
            ],
            Self::Unreached => [
                "does not hear this node",
                "do not hear this node",
                "check the network, and firewalls on the internode port",
            ],
            Self::RejectsWrites => [
                "takes no writes",
                "take no writes",
                "see `messina nodetool health` there: a disk is full, has failed or hangs",
            ],
            Self::StoppedGroups => [
                "has suspended or failed replicas",
                "have suspended or failed replicas",
                "see `messina nodetool health` there",
            ],
            Self::Silent => [
                "does not respond",
                "do not respond",
                "check that those nodes run",
            ],
            Self::DownForOthers => [
                "is down for some nodes",
                "are down for some nodes",
                "check the network if that lasts",
            ],
            Self::AwaitsHints => [
                "has yet to receive hints",
                "have yet to receive hints",
                "wait for the hints, which `messina_hint_queues` counts on their senders",
            ],
            Self::CatchingUp => [
                "has yet to catch up with strongly consistent tablets",
                "have yet to catch up with strongly consistent tablets",
                "wait until those are copied, and if that lasts, see `messina nodetool health` there",
            ],
            Self::Damaged => [
                "has yet to restore what a damaged block held",
                "have yet to restore what damaged blocks held",
                "wait until that is restored, and if it lasts, see `messina nodetool health` there",
            ],
            Self::Reserved => [
                "is about to be stopped by another operator",
                "are about to be stopped by other operators",
                "wait for that restart, or for the reservation to expire",
            ],
        }
    }
}

/// The nodes that serve less than all of their replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outages {
    nodes: BTreeMap<HostId, Outage>,
    groups: BTreeMap<HostId, StoppedGroups>,
    damaged: BTreeMap<HostId, DamagedTablets>,
}

impl Outages {
    /// From the heartbeats. This node has started, or it could not be asked.
    pub(super) fn of(node: &MonitorContext, state: &ClusterState) -> Self {
        let (down, reports, mut all) = (
            node.liveness.down.load(),
            node.liveness.reports.load(),
            Self::default(),
        );
        let is_stalled = *node.has_stalled_shard.load();
        let own = impairment(&node.storage, &node.strong, &node.liveness, is_stalled);
        // The others then count this node as down, although they hear it.
        let is_stopping = *node.liveness.phase.load() == Phase::Stopping;
        for (host, member) in &state.topology.nodes {
            let report = reports.get(host);
            let serving = match report {
                _ if member.is_excluded => Err(Outage::Excluded),
                _ if *host == state.local.host_id && is_stopping => Err(Outage::Down),
                _ if *host == state.local.host_id => Ok(own.as_ref()),
                _ if down.contains(host) => Err(Outage::Down),
                None => Err(Outage::Unheard),
                Some(report) if !report.serves_clients => Err(Outage::Starting),
                Some(report) if report.misses_receiver && !is_stopping => Err(Outage::Unreached),
                Some(report) => Ok(report.impairment.as_ref()),
            };
            match serving {
                Ok(None) => {}
                Ok(Some(impairment)) => all.impair(*host, impairment),
                Err(outage) => all.add(*host, outage),
            }
        }
        all
    }

    fn impair(&mut self, host: HostId, impairment: &Impairment) {
        if impairment.rejects_writes {
            self.add(host, Outage::RejectsWrites);
        }
        if impairment.stopped_groups != StoppedGroups::default() {
            self.groups.insert(host, impairment.stopped_groups.clone());
        }
        if !impairment.damaged_tablets.is_empty() {
            self.damaged
                .insert(host, impairment.damaged_tablets.clone());
        }
    }

    /// The first cause counts, unless the node still serves something in spite of it.
    pub(super) fn add(&mut self, host: HostId, outage: Outage) {
        let known = self.nodes.entry(host).or_insert(outage);
        if known.is_partial() && !outage.is_partial() {
            *known = outage;
        }
    }

    pub(super) fn get(&self, host: HostId) -> Option<Outage> {
        self.nodes.get(&host).copied()
    }

    fn runs_group(&self, host: HostId, tablet: &Tablet) -> bool {
        let group = tablet.raft_group.as_ref();
        group.is_none_or(|group| {
            let stopped = self.groups.get(&host);
            stopped.is_none_or(|stopped| !stopped.includes(group.id))
        })
    }

    /// Whether a node's heartbeat says that it has lost rows of a tablet. The other methods leave that out, because
    /// `ok-to-stop` asks the nodes themselves.
    pub(super) fn has_lost_rows(&self, host: HostId, table: TableId, tablet: &Tablet) -> bool {
        let damaged = self.damaged.get(&host);
        damaged.is_some_and(|damaged| damaged.includes(table, tablet.last_token))
    }

    pub(super) fn serves_reads(&self, host: HostId, tablet: &Tablet) -> bool {
        matches!(self.get(host), None | Some(Outage::RejectsWrites))
            && self.runs_group(host, tablet)
    }

    pub(super) fn serves_writes(&self, host: HostId, tablet: &Tablet) -> bool {
        self.get(host).is_none() && self.runs_group(host, tablet)
    }

    /// The nodes of a tablet that do not serve it in full.
    pub(super) fn of_tablet<'o>(&'o self, tablet: &'o Tablet) -> impl Iterator<Item = HostId> {
        let hosts = tablet.all_replicas().map(|replica| replica.host);
        hosts.filter(|host| !self.serves_writes(*host, tablet))
    }

    /// What is wrong with these nodes, and what to do; `None` if there are none.
    pub(super) fn explain(
        &self,
        state: &ClusterState,
        hosts: &BTreeSet<HostId>,
    ) -> Option<(String, String)> {
        let mut by_outage = BTreeMap::<_, Vec<_>>::new();
        for host in hosts {
            let outage = match self.get(*host) {
                Some(outage) => outage,
                None if self.groups.contains_key(host) => Outage::StoppedGroups,
                None => Outage::Damaged,
            };
            by_outage.entry(outage).or_default().push(*host);
        }
        let explain = |(outage, hosts): (Outage, Vec<HostId>)| {
            let [one, several, remedy] = outage.words();
            let named = hosts.iter().copied().take(NAMED_MAX);
            let names = state.topology.format_addresses(named).unwrap_or_default();
            let cause = match hosts.len() {
                1 => format!("{names} {one}"),
                ..=NAMED_MAX => format!("{names} {several}"),
                count => format!("{names} and {} more {several}", count - NAMED_MAX),
            };
            (cause, remedy)
        };
        let (causes, remedies): (Vec<_>, Vec<_>) = by_outage.into_iter().map(explain).unzip();
        (!causes.is_empty()).then(|| (causes.join("; "), remedies.join("; ")))
    }
}
