//! The messages of group 0, and their encoding.
//!
//! ```text
//! format  kind  group (16)  start (8)  applied (8)  known (8)  content
//! ```
//!
//! Entries and commands travel as they are, the rest as CBOR with the names of fields, so that another version skips what it
//! does not know. Nothing here believes a length beyond the bytes that are there.

use std::fmt;

use bytes::Bytes;
use cql_types::WriteTime;
use node_raft::{GroupId, PeerMessage};
use node_rpc::body;
use node_topology::{JoinRejection, JoinRequest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

const FORMAT: u8 = 1;

/// The bytes before the content.
const HEADER_BYTES: usize = 2 + 16 + 8 + 8 + 8;

/// A message from one node to another.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Message {
    /// The group of the sender; 0 for one that joins.
    pub(crate) group: GroupId,
    /// When the sender was started, in µs: later starts have larger numbers.
    pub(crate) start: i64,
    /// The sender's durable applied index.
    pub(crate) applied: u64,
    /// The highest applied index that the receiver has ever reported.
    pub(crate) known: u64,
    pub(crate) body: Body,
}

/// The content of a message.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Body {
    /// From member to member of the Raft group.
    Raft(PeerMessage),
    /// For the log of the leader: a command, which does nothing if another one comes first.
    Propose(Bytes),
    /// The sender's status, sent twice a second.
    Status(Status),
    /// Requests the next chunk of a snapshot.
    SnapshotRequest(SnapshotRequest),
    /// The response to that.
    SnapshotChunk(SnapshotChunk),
    /// Asks to join; repeated until there is a response.
    Join(JoinRequest),
    /// What a join request waits for, as text for the operator. Only a node that has asked for it gets it.
    Waiting(String),
    /// The receiver may fetch a snapshot of this group.
    Admitted,
    /// The receiver must not join, or is no member any more.
    Rejected(Rejected),
    /// How much the sender stores.
    Load(Load),
    /// How much another node stores, for a node whose status has asked for that.
    RelayedLoad(u128, Load),
}

impl Body {
    /// Rejects a join whose request was checked at `now`.
    pub(crate) fn rejected(rejection: &JoinRejection, now: WriteTime) -> Self {
        Self::Rejected(Rejected {
            reason: rejection.to_string(),
            has_left: false,
            is_temporary: false,
            earliest_clock: rejection.earliest_clock(now).map(|time| time.0),
        })
    }

    /// Rejects a join for a cause that may pass, so a node that waits asks again.
    pub(crate) fn rejected_for_now(reason: &dyn fmt::Display) -> Self {
        Self::Rejected(Rejected {
            reason: reason.to_string(),
            has_left: false,
            is_temporary: true,
            earliest_clock: None,
        })
    }

    /// Tells a node that it has left or is excluded, and why.
    pub(crate) fn left(reason: &dyn fmt::Display) -> Self {
        Self::Rejected(Rejected {
            reason: reason.to_string(),
            has_left: true,
            is_temporary: false,
            earliest_clock: None,
        })
    }
}

/// The state that a node has, and its digest.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    /// The id of its newest state.
    pub(crate) state: u128,
    /// The digest of its group 0 tables then.
    pub(crate) digest: u128,
    /// The oldest version of the topology under which it may still work.
    #[serde(default = "not_reported")]
    pub(crate) oldest_version: i64,
    /// Only while tablets are in transition or it is leaving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) progress: Option<Progress>,
    /// It has no load of the receiver, which then sends its last one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_load: bool,
    /// It needs the receiver's status, although neither is a relay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) wants_status: bool,
    /// The nodes whose loads the leader is to pass on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) wanted_loads: Vec<u128>,
    /// Only a relay sends one, and only to the other nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) summary: Option<Summary>,
}

/// What a relay has heard of all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// The nodes that have missed a status, each with the ticks since its last message, if there was one.
    pub(crate) silent: Vec<(u128, Option<u64>)>,
    /// What the tablets in transition wait for, if the relay is the leader.
    pub(crate) obstacles: Vec<String>,
}

/// A [`NodeReport`](node_topology::NodeReport) on the wire.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) version: i64,
    pub(crate) fence_version: i64,
    pub(crate) write_time: i64,
    pub(crate) streamed: Vec<u128>,
    pub(crate) failed: Vec<(u128, String)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) failing_sources: Vec<(u128, String)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) reconfigured: Vec<u128>,
    pub(crate) is_ready_to_leave: bool,
}

/// A [`NodeLoad`](node_cluster::NodeLoad) on the wire.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Load {
    pub(crate) used_bytes: u64,
    pub(crate) available_bytes: u64,
    pub(crate) table_bytes: Vec<(u128, u64)>,
}

/// An older version is not waited for; the fence shuts it out like a node that is down.
fn not_reported() -> i64 {
    i64::MAX
}

/// Requests the next chunk of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotRequest {
    /// All chunks of one transfer are of one snapshot.
    #[serde(rename = "pull")]
    pub(crate) transfer: u64,
    /// The number of this request in its transfer.
    #[serde(rename = "question")]
    pub(crate) sequence: u64,
    /// The snapshot must include this entry.
    #[serde(rename = "at_least")]
    pub(crate) min_index: u64,
    /// The encoded read command.
    pub(crate) read: ByteBuf,
}

/// Some rows of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotChunk {
    #[serde(rename = "pull")]
    pub(crate) transfer: u64,
    #[serde(rename = "question")]
    pub(crate) sequence: u64,
    /// The last entry of the snapshot, its term, and the members then.
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) members: ByteBuf,
    pub(crate) schema_version: u128,
    /// Of all group 0 tables.
    pub(crate) digest: u128,
    /// The sender has not finished the upgrade onto group 0, so a new node begins before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_before_upgrade: bool,
    /// The encoded result of the read.
    pub(crate) rows: ByteBuf,
}

/// Why a node must not join, as text for its operator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rejected {
    #[serde(rename = "why")]
    pub(crate) reason: String,
    /// Not a late response to a join: the node is out for good.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_left: bool,
    /// The same request may succeed later. Earlier releases ignore that, and exit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_temporary: bool,
    /// The request had an earlier time than this one, in µs. Earlier releases ignore that, and exit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) earliest_clock: Option<i64>,
}

impl Rejected {
    /// Whether the clock of the joining node has reached the time that its request lacked, so that a delay may be the only cause.
    pub(crate) fn may_be_delayed(&self, now: WriteTime) -> bool {
        self.earliest_clock
            .is_some_and(|earliest| earliest <= now.0)
    }
}

/// Why bytes are not a message of this version.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MessageError {
    #[error("truncated header")]
    Truncated,
    #[error("unknown format {0}")]
    UnknownFormat(u8),
    #[error("unknown message type {0}")]
    UnknownType(u8),
    #[error(transparent)]
    Raft(#[from] node_raft::DecodeError),
    #[error(transparent)]
    Body(#[from] body::BadBody),
}

fn write(out: &mut Vec<u8>, value: &impl Serialize) {
    out.extend(body::to_bytes(value));
}

fn read<T: DeserializeOwned>(content: &[u8]) -> Result<T, MessageError> {
    Ok(body::from_bytes(content)?)
}

impl Message {
    /// The bytes that travel.
    pub(crate) fn encode(&self) -> Bytes {
        let kind = match &self.body {
            Body::Raft(_) => 1,
            Body::Propose(_) => 2,
            Body::Status(_) => 3,
            Body::SnapshotRequest(_) => 4,
            Body::SnapshotChunk(_) => 5,
            // An earlier release would ignore what it asks for; this it drops.
            Body::Join(request) if request.needs_migration() => 9,
            Body::Join(_) => 6,
            Body::Waiting(_) => 12,
            Body::Admitted => 7,
            Body::Rejected(_) => 8,
            Body::Load(_) => 10,
            Body::RelayedLoad(..) => 14,
        };
        let mut out = vec![FORMAT, kind];
        out.extend(self.group.0.to_be_bytes());
        out.extend(self.start.to_be_bytes());
        out.extend(self.applied.to_be_bytes());
        out.extend(self.known.to_be_bytes());
        match &self.body {
            Body::Raft(message) => out.extend(message.encode()),
            Body::Propose(command) => out.extend_from_slice(command),
            Body::Status(status) => write(&mut out, status),
            Body::SnapshotRequest(request) => write(&mut out, request),
            Body::SnapshotChunk(chunk) => write(&mut out, chunk),
            Body::Join(request) => write(&mut out, request),
            Body::Waiting(reason) => write(&mut out, reason),
            Body::Admitted => {}
            Body::Rejected(rejected) => write(&mut out, rejected),
            Body::Load(load) => write(&mut out, load),
            Body::RelayedLoad(host, load) => write(&mut out, &(host, load)),
        }
        out.into()
    }

    /// Reads what [`Message::encode`] wrote; entries and commands share the memory.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, MessageError> {
        let Some((header, content)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Err(MessageError::Truncated);
        };
        let [format, kind, numbers @ ..] = header;
        if *format != FORMAT {
            return Err(MessageError::UnknownFormat(*format));
        }
        let (group, numbers) = number(numbers);
        let (start, numbers) = number(numbers);
        let (applied, numbers) = number(numbers);
        let (known, _) = number(numbers);
        let body = match kind {
            1 => {
                let message = PeerMessage::decode(bytes.slice(HEADER_BYTES..));
                Body::Raft(message?)
            }
            2 => Body::Propose(bytes.slice(HEADER_BYTES..)),
            3 => Body::Status(read(content)?),
            4 => Body::SnapshotRequest(read(content)?),
            5 => Body::SnapshotChunk(read(content)?),
            6 | 9 => Body::Join(read(content)?),
            12 => Body::Waiting(read(content)?),
            7 => Body::Admitted,
            8 => Body::Rejected(read(content)?),
            10 => Body::Load(read(content)?),
            14 => read(content).map(|(host, load)| Body::RelayedLoad(host, load))?,
            kind => return Err(MessageError::UnknownType(*kind)),
        };
        Ok(Self {
            group: GroupId(u128::from_be_bytes(group)),
            start: i64::from_be_bytes(start),
            applied: u64::from_be_bytes(applied),
            known: u64::from_be_bytes(known),
            body,
        })
    }
}

/// The next number of the header, whose length is known.
fn number<const N: usize>(bytes: &[u8]) -> ([u8; N], &[u8]) {
    match bytes.split_first_chunk() {
        Some((number, rest)) => (*number, rest),
        None => unreachable!("the header has {HEADER_BYTES} bytes"),
    }
}
