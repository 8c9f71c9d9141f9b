//! Messages between nodes about the agreed log, and their encoding.
//!
//! ```text
//! format  kind  group (16)  start (8)  applied (8)  known (8)  content
//! ```
//!
//! Entries and commands travel as they are, the rest as CBOR with the names of fields, so that another version skips what it
//! does not know. Nothing here believes a length beyond the bytes that are there.

use std::fmt;

use bytes::Bytes;
use node_raft::{GroupId, PeerMessage};
use node_rpc::body;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::join::JoinRequest;

const FORMAT: u8 = 1;

/// The bytes before the content.
const HEAD: usize = 2 + 16 + 8 + 8 + 8;

/// A message from one node to another.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Message {
    /// The group of the sender; 0 for one that joins.
    pub(crate) group: GroupId,
    /// When the sender was started, in µs: later starts have larger numbers.
    pub(crate) start: i64,
    /// The last entry whose effects the sender has on its disk.
    pub(crate) applied: u64,
    /// The last entry of which the receiver has ever said that.
    pub(crate) known: u64,
    pub(crate) body: Body,
}

/// The content of a message.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Body {
    /// From member to member of the Raft group.
    Raft(PeerMessage),
    /// For the log of the leader: a command, which is void if another one comes first.
    Propose(Bytes),
    /// The sender's status, sent twice a second.
    Status(Status),
    /// Asks for the next rows of the agreed tables.
    Pull(Pull),
    /// Some of them.
    Part(Part),
    /// Asks to be let in, again and again.
    Join(JoinRequest),
    /// The receiver may get the tables of this group.
    Admitted,
    /// The receiver must not join.
    Refused(Refused),
}

/// The state that a node has, and its digest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    /// The id of its newest state.
    pub(crate) state: u128,
    /// The digest of its agreed tables then.
    pub(crate) digest: u128,
    /// The oldest version of the topology under which it may still work.
    #[serde(default = "never_said")]
    pub(crate) oldest_version: i64,
}

/// An older program is not waited for; the fence shuts it out as it does a silent node.
fn never_said() -> i64 {
    i64::MAX
}

/// Asks for rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pull {
    /// All rows of one number are of one moment.
    pub(crate) pull: u64,
    /// Which of its questions this is.
    pub(crate) question: u64,
    /// Tables that have less than this entry are of no use.
    pub(crate) at_least: u64,
    /// What is read.
    pub(crate) read: ByteBuf,
}

/// Some rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) pull: u64,
    pub(crate) question: u64,
    /// The last entry that the tables have, its term, and the members then.
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) members: ByteBuf,
    pub(crate) schema_version: u128,
    /// Of all agreed tables.
    pub(crate) digest: u128,
    /// The answer to the read.
    pub(crate) rows: ByteBuf,
}

/// Why a node must not join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Refused {
    pub(crate) why: String,
}

/// Bytes are no message of this version.
#[derive(Debug)]
pub(crate) struct MessageError(String);

impl fmt::Display for MessageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "a message about the agreed log cannot be read: {}",
            self.0
        )
    }
}

fn damaged<T>(what: impl fmt::Display) -> Result<T, MessageError> {
    Err(MessageError(what.to_string()))
}

fn write(out: &mut Vec<u8>, value: &impl Serialize) {
    out.extend(body::to_bytes(value));
}

fn read<T: DeserializeOwned>(content: &[u8]) -> Result<T, MessageError> {
    body::from_bytes(content).or_else(damaged)
}

impl Message {
    /// The bytes that travel.
    pub(crate) fn encode(&self) -> Bytes {
        let kind = match &self.body {
            Body::Raft(_) => 1,
            Body::Propose(_) => 2,
            Body::Status(_) => 3,
            Body::Pull(_) => 4,
            Body::Part(_) => 5,
            Body::Join(_) => 6,
            Body::Admitted => 7,
            Body::Refused(_) => 8,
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
            Body::Pull(pull) => write(&mut out, pull),
            Body::Part(part) => write(&mut out, part),
            Body::Join(request) => write(&mut out, request),
            Body::Admitted => {}
            Body::Refused(refused) => write(&mut out, refused),
        }
        out.into()
    }

    /// Reads what [`Message::encode`] wrote; entries and commands share the memory.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, MessageError> {
        let Some((head, content)) = bytes.split_first_chunk::<HEAD>() else {
            return damaged("it is too short");
        };
        let [format, kind, numbers @ ..] = head;
        if *format != FORMAT {
            return damaged(format_args!("it has format {format}"));
        }
        let (group, numbers) = number(numbers);
        let (start, numbers) = number(numbers);
        let (applied, numbers) = number(numbers);
        let (known, _) = number(numbers);
        let body = match kind {
            1 => {
                let message = PeerMessage::decode(bytes.slice(HEAD..));
                Body::Raft(message.or_else(damaged)?)
            }
            2 => Body::Propose(bytes.slice(HEAD..)),
            3 => Body::Status(read(content)?),
            4 => Body::Pull(read(content)?),
            5 => Body::Part(read(content)?),
            6 => Body::Join(read(content)?),
            7 => Body::Admitted,
            8 => Body::Refused(read(content)?),
            kind => return damaged(format_args!("it is of kind {kind}")),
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

/// The next number of the head, whose length is known.
fn number<const N: usize>(bytes: &[u8]) -> ([u8; N], &[u8]) {
    match bytes.split_first_chunk() {
        Some((number, rest)) => (*number, rest),
        None => unreachable!("the head has {HEAD} bytes"),
    }
}
