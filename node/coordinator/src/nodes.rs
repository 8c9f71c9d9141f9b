//! The other nodes of the cluster, as one shard of this one asks them.
//!
//! ```text
//!  write ─► all replicas ─► Quorum ─► answer          those that miss it ─► hints
//!  read  ─► rows of the nearest replica, digests of as many more as the level needs ─► equal? ─► answer
//!                ▲ one more if one fails or is slow                                     └► compare, repair
//! ```
//!
//! A table whose tablets are on this node only never comes here.
//!
//! # Cost
//! A write is encoded once, and takes a call to each other replica. A read whose replicas agree takes one round of calls, and
//! the rows cross the network once at most.

mod compare;
mod read;
mod repair;
mod replicate;
mod slots;
mod speculation;
mod write;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use cql_schema::Table;
use cql_types::{Consistency, HostId};
use node_cluster::ClusterState;
use node_env::{Deadline, Published, Reader, TaskGroup};
use node_rpc::{CallError, Peer, Peers, Verb, body, verb};
use serde::{Deserialize, Serialize};

use crate::peer_schemas::PeerSchemas;
use crate::quorum::Quorum;
use crate::trace::{Step, Trace, Tracer};
use slots::Slots;
use speculation::Speculation;

pub(crate) use slots::Misses;
pub(crate) use write::Group;

/// The way of a shard to the other nodes.
pub struct Nodes {
    peers: Peers,
    /// Those that have been silent for too long.
    pub(crate) down: RefCell<Reader<BTreeSet<HostId>>>,
    pub(crate) schemas: PeerSchemas,
    states: Arc<Published<ClusterState>>,
    speculation: RefCell<Speculation>,
    /// Replicas that have not taken a read repair, and until when reads ask them last.
    unrepaired: RefCell<BTreeMap<HostId, Deadline>>,
    slots: Slots,
    /// What goes on after the client was answered.
    tasks: TaskGroup,
    pub(crate) tracer: Tracer,
}

/// The answer to another verb, and the steps that it took.
#[derive(Serialize, Deserialize)]
pub(crate) struct TracedAnswer {
    #[serde(with = "serde_bytes")]
    pub(crate) answer: Vec<u8>,
    pub(crate) steps: Vec<Step>,
}

impl Nodes {
    /// For one shard; made inside of its runtime.
    #[must_use]
    pub fn new(
        peers: Peers,
        down: &Published<BTreeSet<HostId>>,
        schemas: PeerSchemas,
        states: Arc<Published<ClusterState>>,
    ) -> Self {
        Self {
            peers,
            down: RefCell::new(down.subscribe()),
            schemas,
            states,
            speculation: RefCell::default(),
            unrepaired: RefCell::default(),
            slots: Slots::default(),
            tracer: Tracer::default(),
            tasks: TaskGroup::new("writes to other nodes"),
        }
    }

    /// Asks a node at the address that it has in this state; the call does not hold the state.
    pub(crate) fn call<'c>(
        &'c self,
        state: &ClusterState,
        host: HostId,
        verb: &'static Verb,
        request: &'c [u8],
        deadline: Deadline,
    ) -> impl Future<Output = Result<Bytes, CallError>> + use<'c> {
        debug_assert!(
            all_know(state, verb),
            "some node does not know `{}`",
            verb.name
        );
        let peer = peer(state, host);
        let trace = self
            .tracer
            .current()
            .filter(|_| all_know(state, &verb::TRACED) && verb.number != verb::AWAIT_SCHEMA.number);
        async move {
            let peer = peer.ok_or(CallError::NotSent(node_rpc::SendError::UnknownAddress))?;
            match trace {
                None => self.peers.call(peer, verb, request, deadline).await,
                Some(trace) => {
                    Box::pin(self.call_traced(trace, peer, verb, request, deadline)).await
                }
            }
        }
    }

    async fn call_traced(
        &self,
        trace: Trace,
        peer: Peer,
        verb: &Verb,
        request: &[u8],
        deadline: Deadline,
    ) -> Result<Bytes, CallError> {
        let (name, node) = (verb.name, peer.address.ip());
        trace.note(format!("Sending {name} to {node}, {} bytes", request.len()));
        let (sent, request) = (
            trace.elapsed(),
            [&verb.number.to_le_bytes(), request].concat(),
        );
        let answer = self
            .peers
            .call(peer, &verb::TRACED, &request, deadline)
            .await;
        let answer = answer
            .inspect_err(|error| trace.note(format!("No answer to {name} from {node}: {error}")))?;
        let TracedAnswer { answer, steps } =
            body::from_bytes(&answer).map_err(|bad| CallError::BadResponse(bad.into()))?;
        for step in steps {
            trace.add(Step {
                at: sent.saturating_add(step.elapsed),
                ..step
            });
        }
        trace.note(format!(
            "Answer to {name} from {node}, {} bytes",
            answer.len()
        ));
        Ok(answer.into())
    }

    /// Whether a node is worth asking.
    pub(crate) fn is_up(&self, host: HostId) -> bool {
        !self.down.borrow_mut().load().contains(&host)
    }

    /// Waits for a state of the cluster of which something holds.
    pub(crate) async fn await_state(&self, holds: impl Fn(&ClusterState) -> bool) {
        let mut states = self.states.subscribe();
        while !holds(states.load()) {
            states.changed().await;
        }
    }

    /// Goes on with work that no client waits for. It must have a deadline.
    pub(crate) fn in_background(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + 'static,
    ) {
        // Only a shard that stops refuses, and then it is as after a crash.
        let _ = match self.tracer.current() {
            None => self.tasks.spawn(name, work),
            Some(trace) => self
                .tasks
                .spawn(name, async move { trace.follow(work).await }),
        };
    }
}

/// Whether every node understands a verb; during an upgrade some may not.
pub(crate) fn all_know(state: &ClusterState, verb: &Verb) -> bool {
    verb.feature
        .is_none_or(|feature| state.feature_enabled(feature))
}

/// What a level asks of these replicas of a table; `None` if its keyspace is gone.
fn quorum(
    state: &ClusterState,
    table: &Table,
    level: Consistency,
    hosts: impl Iterator<Item = HostId>,
) -> Option<Quorum> {
    let replication = &state.schema.keyspace(&table.keyspace)?.replication;
    let replicas = hosts.map(|host| {
        let node = state.topology.nodes.get(&host);
        (host, node.map_or("", |node| &node.data_center))
    });
    Some(Quorum::new(
        level,
        replication,
        &state.local.data_center,
        replicas,
    ))
}

fn peer(state: &ClusterState, host: HostId) -> Option<Peer> {
    let addresses = state.topology.nodes.get(&host)?.addresses?;
    Some(Peer {
        address: (addresses.internal, state.local.storage_port).into(),
        host_id: Some(host),
    })
}

/// The addresses by which clients know some nodes in errors.
fn addresses(state: &ClusterState, hosts: impl Iterator<Item = HostId>) -> Box<[IpAddr]> {
    hosts
        .filter_map(|host| Some(peer(state, host)?.address.ip()))
        .collect()
}
