//! The body of the verb `tablet_raft`: the messages of one turn for the groups of one shard.

use std::collections::BTreeMap;

use bytes::{Buf as _, Bytes};
use cql_types::{HostId, ShardId, TableId, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, TabletReplica};
use node_raft::{GroupId, PeerMessage};
use node_replica::MessageError;
use node_rpc::{Peer, Peers, verb};

use crate::request::schema_time;
use crate::sized::{put_sized, take_sized};

const RAFT: u8 = 1;
const QUIESCE: u8 = 2;
const VERSIONS: u8 = 3;

/// A body is sent when it has so many bytes.
const BODY_BYTES: usize = 256 << 10;

/// A message for one group.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Envelope {
    pub(crate) group: GroupId,
    /// The last truncation of its table that the sender knows. A member that knows a later one drops the message, so a leader
    /// that has missed a TRUNCATE acknowledges no write that this would void.
    pub(crate) truncation: WriteTime,
    /// Those of the sender, with entries or a snapshot.
    pub(crate) versions: Option<Versions>,
    pub(crate) content: Content,
}

/// How far a node has applied group 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Versions {
    pub(crate) topology: i64,
    /// The time of the table's version.
    pub(crate) schema_time: i64,
}

impl Versions {
    pub(crate) fn of(state: &ClusterState, table: TableId) -> Self {
        let table = state.schema.table_by_id(table);
        Self {
            topology: state.topology.version,
            schema_time: table.map_or(i64::MIN, |table| schema_time(table)),
        }
    }

    /// Those to send with a message, if its receiver stores something and all nodes can read them.
    pub(crate) fn for_content(
        state: &ClusterState,
        table: TableId,
        content: &Content,
    ) -> Option<Self> {
        let has_data = match content {
            Content::Raft(message) => message.entries().len() > 0 || message.has_snapshot(),
            Content::Quiesce { .. } => false,
        };
        (has_data && state.feature_enabled(ClusterFeature::RecoverableTabletLogs))
            .then(|| Self::of(state, table))
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Content {
    Raft(PeerMessage),
    /// The leader of a term stops its heartbeats; its log ends at an index, and all members have it up to another.
    Quiesce {
        term: u64,
        index: u64,
        replicated: u64,
    },
}

impl Envelope {
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.group.0.to_be_bytes());
        out.extend(self.truncation.0.to_le_bytes());
        if let Some(versions) = self.versions {
            out.push(VERSIONS);
            out.extend(versions.topology.to_le_bytes());
            out.extend(versions.schema_time.to_le_bytes());
        }
        match &self.content {
            Content::Raft(message) => {
                out.push(RAFT);
                put_sized(out, |out| message.encode_into(out));
            }
            Content::Quiesce {
                term,
                index,
                replicated,
            } => {
                out.push(QUIESCE);
                out.extend(
                    [term, index, replicated]
                        .into_iter()
                        .flat_map(|number| number.to_le_bytes()),
                );
            }
        }
    }

    /// Reads the next one.
    pub(crate) fn decode(bytes: &mut &[u8]) -> Result<Self, MessageError> {
        let (group, truncation) = (
            GroupId(bytes.try_get_u128()?),
            WriteTime(bytes.try_get_i64_le()?),
        );
        let (mut kind, mut versions) = (bytes.try_get_u8()?, None);
        if kind == VERSIONS {
            versions = Some(Versions {
                topology: bytes.try_get_i64_le()?,
                schema_time: bytes.try_get_i64_le()?,
            });
            kind = bytes.try_get_u8()?;
        }
        let content = match kind {
            RAFT => {
                // Copied: the log keeps the entries, and must not keep the connection's buffer with them.
                let message = PeerMessage::decode(Bytes::copy_from_slice(take_sized(bytes)?));
                Content::Raft(message.map_err(|_| MessageError::Inconsistent)?)
            }
            QUIESCE => Content::Quiesce {
                term: bytes.try_get_u64_le()?,
                index: bytes.try_get_u64_le()?,
                replicated: bytes.try_get_u64_le()?,
            },
            other => return Err(MessageError::UnknownVersion(other.into())),
        };
        Ok(Self {
            group,
            truncation,
            versions,
            content,
        })
    }
}

/// Takes the shard that a body is for from its front.
pub(crate) fn take_shard(body: &mut Bytes) -> Result<ShardId, MessageError> {
    Ok(ShardId(body.try_get_u32_le()?))
}

/// Where a node is now.
pub(crate) fn peer(state: &ClusterState, host: HostId) -> Option<Peer> {
    let addresses = state.topology.nodes.get(&host)?.addresses?;
    Some(Peer {
        address: (addresses.internal, state.local.storage_port).into(),
        host_id: Some(host),
    })
}

/// Gathers the messages of a turn.
#[derive(Default)]
pub(crate) struct Outbox(BTreeMap<TabletReplica, Vec<u8>>);

impl Outbox {
    pub(crate) fn push(
        &mut self,
        peers: &Peers,
        state: &ClusterState,
        to: TabletReplica,
        envelope: &Envelope,
    ) {
        let body = self.0.entry(to).or_insert_with(|| {
            let mut body = Vec::with_capacity(1 << 10);
            body.extend(to.shard.0.to_le_bytes());
            body
        });
        envelope.encode(body);
        if body.len() >= BODY_BYTES {
            self.send(peers, state);
        }
    }

    pub(crate) fn send(&mut self, peers: &Peers, state: &ClusterState) {
        while let Some((to, body)) = self.0.pop_first() {
            if let Some(peer) = peer(state, to.host) {
                peers.notify(peer, &verb::TABLET_RAFT, &body);
            }
        }
    }
}
