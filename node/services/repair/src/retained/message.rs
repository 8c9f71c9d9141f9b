//! The verb `delivery`: a CBOR [`Request`], and a CBOR `Result` of what it returns.

use cql_types::{HostId, TableId, Token, Uuid};
use node_cluster::{ClusterState, Tablet};
use node_env::Deadline;
use node_rpc::{Peer, Peers, body, verb};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::error::NodeError;
use crate::local_session::hosts_of;
use crate::message::{Cursor, Tokens};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Returns the [`Standing`] of the caller.
    Standing,
    /// Returns those of the hashes that the replica has not found.
    Compare(Target, Comparison),
    /// Writes encoded mutations. Returns how many of them were too old.
    Write(Target, Vec<ByteBuf>),
}

/// What a node knows of another.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Standing {
    /// Of its topology.
    pub(crate) version: i64,
    pub(crate) is_out: bool,
}

/// Where rows are to go, as their sender sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) table: u128,
    pub(crate) truncation: i64,
    /// When the purge hold of the sender began.
    pub(crate) held_at: i64,
    pub(crate) tokens: Tokens,
    /// The replicas of all these tokens, ascending.
    pub(crate) replicas: Vec<u128>,
}

/// The hashes of a chunk, and how it was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Comparison {
    pub(crate) from: Cursor,
    pub(crate) bytes: u64,
    pub(crate) seed: u64,
    /// The second at which expiry is judged.
    pub(crate) now: i64,
    pub(crate) hashes: ByteBuf,
}

impl Target {
    pub(crate) const fn table(&self) -> TableId {
        TableId(Uuid::from_u128(self.table))
    }

    /// Whether a state has these tokens at rest on these replicas, and no later truncation. A
    /// stream that has begun could miss the rows.
    pub(crate) fn is_current(&self, state: &ClusterState) -> bool {
        let (first, last) = (Token(self.tokens.0), Token(self.tokens.1));
        let is_in_place = |tablet: &Tablet| {
            let hosts = hosts_of(tablet).into_iter().map(|host| host.0.as_u128());
            tablet.transition.is_none() && hosts.eq(self.replicas.iter().copied())
        };
        let map = state.tablets.get(self.table()).filter(|_| first <= last);
        map.is_some_and(|map| map.overlapping(first, last).all(is_in_place))
            && state.truncation(self.table()).0 == self.truncation
    }
}

/// Sends a request to another node.
pub(super) async fn call<T: DeserializeOwned>(
    peers: &Peers,
    state: &ClusterState,
    host: HostId,
    request: &Request,
    deadline: Deadline,
) -> Result<T, NodeError> {
    let node = state.topology.nodes.get(&host);
    let addresses = node.and_then(|node| node.addresses);
    let address = addresses.ok_or(NodeError::Down)?.internal;
    let peer = Peer {
        address: (address, state.local.storage_port).into(),
        host_id: Some(host),
    };
    let request = body::to_bytes(request);
    let response = peers
        .call(peer, &verb::DELIVERY, &request, deadline)
        .await?;
    body::from_bytes::<Result<T, NodeError>>(&response)?
}
