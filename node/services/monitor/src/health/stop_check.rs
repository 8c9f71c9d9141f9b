//! `ok-to-stop`: asks every node what it knows at this moment, because heartbeats tell of a death only after seconds.
//!
//! # Two operators
//! A node reserves itself first and asks the others afterwards, so of two that reserve at once at least one sees the other.
//! The reservation is in the node's memory: it ends with the process, and from then on the node is silent or starting.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::{join_all, join3};
use node_api::reports::{Report, Selection};
use node_api::{AdminError, Membership, StopRequest, StopVerdict};
use node_cluster::ClusterState;
use node_env::{ColdCollect as _, ColdFromIter as _, Deadline};
use node_liveness::Phase;
use node_membership::node_states::membership;
use node_repair::has_damaged_replica;
use node_repair::system_losses::stop_obstacle;
use node_rpc::{Peer, Peers, verb};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::outages::{Outage, Outages};
use super::stop::Stop;
use crate::context::MonitorContext;
use crate::key_check::KeyCheck;
use crate::names::names;
use crate::report_errors::is_older_release;

/// For the other nodes, and for group 0.
const TIMEOUT: Duration = Duration::from_secs(2);

/// For the master keys of a node that another one asks.
const KEYS_TIMEOUT: Duration = Duration::from_secs(1);

const RESERVATION: Duration = Duration::from_secs(60);

/// What a node tells a check. The field names are wire format, and nodes are named by their host ids.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Standing {
    /// The nodes to which it sends no requests, itself included once it stops.
    down: BTreeSet<String>,
    /// Those for which it has hints.
    hinted: BTreeSet<String>,
    /// Those that are behind the log of a strongly consistent tablet that it leads.
    behind: BTreeSet<String>,
    is_reserved: bool,
    /// Whether it has lost rows or Paxos state of a tablet that has other replicas.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_damaged_replica: bool,
    /// Why it may not start again, as the rest of a sentence about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    damage: Option<String>,
}

/// What has come of asking a node.
#[derive(Clone, Debug)]
pub enum Response {
    /// It has told.
    Standing(Standing),
    /// It runs, and does not know the question.
    OlderRelease,
    /// It is dead, cut off or starting.
    Silent,
}

/// A node's part in the checks. Clones share its reservation.
#[derive(Clone)]
pub struct StopCheck {
    node: Arc<MonitorContext>,
    /// On the monotonic clock.
    reserved_until: Arc<Mutex<Duration>>,
}

/// Takes a reservation back, also if its caller gives up.
struct Tentative<'c>(Option<&'c Mutex<Duration>>);

impl Drop for Tentative<'_> {
    fn drop(&mut self) {
        if let Some(until) = self.0 {
            *until.lock() = Duration::ZERO;
        }
    }
}

impl StopCheck {
    /// For a node that has started.
    #[must_use]
    pub fn new(node: impl Into<Arc<MonitorContext>>) -> Self {
        Self {
            node: node.into(),
            reserved_until: Arc::default(),
        }
    }

    /// What this node tells a check.
    #[must_use]
    pub fn standing(&self) -> Standing {
        let node = &self.node;
        let state = node.published.load();
        let (own, losses) = (state.local.host_id, node.storage.for_repair().lost_ranges());
        let stopping = (*node.liveness.phase.load() == Phase::Stopping).then_some(&own);
        let (down, hinted) = (node.liveness.down.load(), node.hint_backlog.targets());
        Standing {
            down: down
                .iter()
                .chain(stopping)
                .map(ToString::to_string)
                .cold_collect(),
            hinted: hinted.iter().map(ToString::to_string).cold_collect(),
            behind: node
                .strong
                .nodes_behind()
                .iter()
                .map(ToString::to_string)
                .cold_collect(),
            is_reserved: node.env.clock.monotonic() < *self.reserved_until.lock(),
            has_damaged_replica: has_damaged_replica(&state, &losses),
            damage: stop_obstacle(&state, &node.storage)
                .or_else(|| node.encryption.keys.stop_obstacle()),
        }
    }

    /// What this node tells another one. Only a node that is to stop reads its master keys, which may run a command.
    pub(crate) async fn answer(&self, is_to_stop: bool) -> Standing {
        self.standing_after(self.check_keys(is_to_stop, KEYS_TIMEOUT).await)
    }

    /// Returns whether nothing is left unchecked.
    async fn check_keys(&self, is_to_stop: bool, wait: Duration) -> bool {
        !is_to_stop || self.node.encryption.keys.check_within(wait).await
    }

    fn standing_after(&self, are_keys_checked: bool) -> Standing {
        let mut standing = self.standing();
        if !are_keys_checked && standing.damage.is_none() {
            standing.damage = Some(KeyCheck::UNCHECKED.to_owned());
        }
        standing
    }

    /// Asks another node over the network.
    pub(crate) async fn ask(&self, peers: &Peers, request: &StopRequest, host: HostId) -> Response {
        let state = self.node.published.load();
        let node = state.topology.nodes.get(&host);
        let Some(addresses) = node.and_then(|node| node.addresses) else {
            return Response::OlderRelease;
        };
        let peer = Peer {
            address: (addresses.internal, state.local.storage_port).into(),
            host_id: Some(host),
        };
        let is_to_stop = find_all(&state, request).is_ok_and(|hosts| hosts.contains(&host));
        let selection = Selection {
            node: is_to_stop.then(|| host.to_string()),
            ..Selection::default()
        };
        let body = json!((Report::Standing, selection)).to_string();
        let deadline = Deadline::after(TIMEOUT);
        match peers
            .call(peer, &verb::REPORT, body.as_bytes(), deadline)
            .await
        {
            Ok(json) => serde_json::from_slice(&json).map_or(Response::Silent, Response::Standing),
            Err(error) if is_older_release(&error) => Response::OlderRelease,
            Err(_) => Response::Silent,
        }
    }

    /// Whether these nodes can be stopped. `ask` reaches another node, in bounded time.
    ///
    /// # Errors
    /// The request names something that is no node of the cluster.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn run(
        &self,
        request: &StopRequest,
        ask: impl AsyncFn(HostId) -> Response,
    ) -> Result<StopVerdict, AdminError> {
        let hosts = find_all(&self.node.published.load(), request)?;
        let mut verdict = self.check(request, &hosts, &ask).await;
        // A caller that must wait anyway holds nobody up.
        if !verdict.ok || !request.reserves {
            return Ok(verdict);
        }
        let Some(mut tentative) = self.reserve() else {
            verdict.ok = false;
            verdict.reasons.push(format!(
                "The node is reserved already; wait for its restart, or up to {} s",
                RESERVATION.as_secs()
            ));
            return Ok(verdict);
        };
        verdict = self.check(request, &hosts, &ask).await;
        if verdict.ok {
            tentative.0 = None;
            *self.reserved_until.lock() = self.node.env.clock.monotonic() + RESERVATION;
        }
        Ok(verdict)
    }

    fn reserve(&self) -> Option<Tentative<'_>> {
        let (now, mut until) = (self.node.env.clock.monotonic(), self.reserved_until.lock());
        if now < *until {
            return None;
        }
        *until = now + RESERVATION;
        Some(Tentative(Some(&self.reserved_until)))
    }

    async fn check(
        &self,
        request: &StopRequest,
        hosts: &BTreeSet<HostId>,
        ask: &impl AsyncFn(HostId) -> Response,
    ) -> StopVerdict {
        let (node, state) = (&self.node, self.node.published.load());
        let (local, down) = (state.local.host_id, node.liveness.down.load());
        let others = state
            .topology
            .present()
            .filter(|(host, member)| *host != local && !member.is_excluded && !down.contains(host));
        let asking = join_all(others.map(async |(host, _)| (host, ask(host).await)));
        let checking_keys = self.check_keys(hosts.contains(&local), TIMEOUT);
        let (responses, barrier, are_keys_checked) =
            join3(asking, node.group0.read_barrier(TIMEOUT), checking_keys).await;
        let mut responses = BTreeMap::cold_from_iter(responses);
        let own = self.standing_after(are_keys_checked);
        responses.insert(local, Response::Standing(own));

        let state = node.published.load();
        let mut verdict = StopVerdict {
            nodes: hosts.iter().map(|host| names(&state, [*host])).collect(),
            ..StopVerdict::default()
        };
        let running = hosts
            .iter()
            .filter(|host| !state.topology.is_excluded(**host) && !is_down(&responses, **host));
        let running = BTreeSet::from_iter(running.copied());
        if running.is_empty() {
            verdict.warnings.push("It is down already".to_owned());
        } else {
            let stop = Stop {
                state: &state,
                outages: &outages(node, &state, &responses),
                hosts: &running,
                allows_low_replication: request.allows_low_replication,
            };
            stop.judge(&mut verdict);
            verdict.reasons.extend(leaving(&state, &running));
            verdict.warnings.extend(unchecked(&state, &responses));
        }
        // Also a node that is drained still has its system tables in memory.
        for (host, standing) in standings(&responses).filter(|(host, _)| hosts.contains(host)) {
            let name = names(&state, [host]);
            let damage = standing.damage.iter();
            (verdict.reasons).extend(damage.map(|damage| format!("Node {name} {damage}")));
        }
        // A node that is cut off takes all others for down, and knows only of itself that it has stopped.
        let is_own_stop = running.is_empty() && hosts.iter().all(|host| *host == local);
        if barrier.is_err() && !is_own_stop {
            let why = "The Raft log does not respond, so what this node knows of the others may be outdated; see `messina nodetool health`";
            verdict.reasons.push(why.to_owned());
        }
        verdict.ok = verdict.reasons.is_empty();
        verdict
    }
}

fn find_all(state: &ClusterState, request: &StopRequest) -> Result<BTreeSet<HostId>, AdminError> {
    let rejected = |why| AdminError::Rejected { why };
    if request.nodes.is_empty() {
        return Ok([state.local.host_id].into());
    }
    if request.reserves {
        return Err(rejected("a node can only reserve itself".to_owned()));
    }
    let find = |name: &String| {
        state.topology.find_node(name).ok_or_else(|| {
            rejected(format!(
                "no node has the address or host ID `{name}`; `nodetool status` lists them"
            ))
        })
    };
    request.nodes.iter().map(find).collect()
}

fn standings(responses: &BTreeMap<HostId, Response>) -> impl Iterator<Item = (HostId, &Standing)> {
    responses.iter().filter_map(|(host, one)| match one {
        Response::Standing(standing) => Some((*host, standing)),
        Response::OlderRelease | Response::Silent => None,
    })
}

/// Whether no node sends it requests any more, as after a drain.
fn is_down(responses: &BTreeMap<HostId, Response>, host: HostId) -> bool {
    let name = host.to_string();
    standings(responses).all(|(_, standing)| standing.down.contains(&name))
}

fn outages(
    node: &MonitorContext,
    state: &ClusterState,
    responses: &BTreeMap<HostId, Response>,
) -> Outages {
    let mut outages = Outages::of(node, state);
    for (host, response) in responses {
        match response {
            Response::Silent => outages.add(*host, Outage::Silent),
            Response::Standing(own) if own.is_reserved => outages.add(*host, Outage::Reserved),
            Response::Standing(own) if own.has_damaged_replica => {
                outages.add(*host, Outage::Damaged)
            }
            Response::Standing(_) | Response::OlderRelease => {}
        }
    }
    let parse = |name: &String| name.parse().ok().map(HostId);
    for (_, standing) in standings(responses) {
        for host in standing.down.iter().filter_map(parse) {
            outages.add(host, Outage::DownForOthers);
        }
        for host in standing.hinted.iter().filter_map(parse) {
            outages.add(host, Outage::AwaitsHints);
        }
        for host in standing.behind.iter().filter_map(parse) {
            outages.add(host, Outage::CatchingUp);
        }
    }
    outages
}

fn leaving(state: &ClusterState, hosts: &BTreeSet<HostId>) -> Option<String> {
    let leaving = state
        .topology
        .present()
        .filter(|(host, node)| hosts.contains(host) && membership(node) == Membership::Leaving);
    let names = state
        .topology
        .format_addresses(leaving.map(|(host, _)| host))?;
    Some(format!(
        "A stop would stall the decommission of {names}; wait for it, or abort its task"
    ))
}

fn unchecked(state: &ClusterState, responses: &BTreeMap<HostId, Response>) -> Option<String> {
    let older = responses
        .iter()
        .filter(|(_, one)| matches!(one, Response::OlderRelease));
    let names = state
        .topology
        .format_addresses(older.map(|(host, _)| *host))?;
    Some(format!(
        "Nodes of an older release do not tell of their hints and disks: {names}"
    ))
}
