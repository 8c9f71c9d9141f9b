//! The entries and snapshots of a tablet's group; see `docs/internals/storage-format.md`.

use bytes::{Buf as _, Bytes};
use cql_mutation::Mutation;
use cql_types::{Token, WriteTime, length_u32};
use node_raft::GroupId;
use node_replica::MessageError;

const WRITE: u8 = 1;
const SPLIT: u8 = 2;

/// The content of a Raft entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Command {
    Write(Writes),
    Split(Split),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Writes {
    /// The last truncation of the table that the leader knew. A later one makes the entry void.
    pub(crate) truncation: WriteTime,
    /// No write of the log so far is later.
    pub(crate) time: WriteTime,
    /// All members had the log up to this index, so followers may compact it.
    pub(crate) replicated: u64,
    pub(crate) mutations: Vec<Mutation>,
}

/// Gives the lower tokens of a group to new groups with the same members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Split {
    /// A version of the topology that has the new tablets.
    pub(crate) version: i64,
    /// Their groups and last tokens, ascending.
    pub(crate) children: Vec<(GroupId, Token)>,
}

/// What a group's state machine has beside the rows of its tablet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Machine {
    /// The first token that the group serves.
    pub(crate) first: Token,
    /// No applied write is later.
    pub(crate) last_time: WriteTime,
}

/// Appends what `write` does, behind its length.
pub(crate) fn put_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend([0; 4]);
    write(out);
    let length = length_u32(out.len() - start - 4).to_le_bytes();
    if let Some(field) = out.get_mut(start..start + 4) {
        field.copy_from_slice(&length);
    }
}

pub(crate) fn take_sized<'b>(bytes: &mut &'b [u8]) -> Result<&'b [u8], MessageError> {
    let length = bytes.try_get_u32_le()? as usize;
    let (piece, rest) = bytes
        .split_at_checked(length)
        .ok_or(MessageError::Truncated)?;
    *bytes = rest;
    Ok(piece)
}

impl Writes {
    /// `bytes` is about what its mutations take.
    pub(crate) fn encode(&self, bytes: usize) -> Bytes {
        let mut out = Vec::with_capacity(25 + bytes + 4 * self.mutations.len());
        out.push(WRITE);
        out.extend(self.truncation.0.to_le_bytes());
        out.extend(self.time.0.to_le_bytes());
        out.extend(self.replicated.to_le_bytes());
        for mutation in &self.mutations {
            put_sized(&mut out, |out| mutation.encode(out));
        }
        out.into()
    }
}

impl Split {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![SPLIT];
        out.extend(self.version.to_le_bytes());
        for (group, last) in &self.children {
            out.extend(group.0.to_be_bytes());
            out.extend(last.0.to_le_bytes());
        }
        out.into()
    }
}

impl Command {
    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Self, MessageError> {
        match bytes.try_get_u8()? {
            WRITE => {
                let mut writes = Writes {
                    truncation: WriteTime(bytes.try_get_i64_le()?),
                    time: WriteTime(bytes.try_get_i64_le()?),
                    replicated: bytes.try_get_u64_le()?,
                    mutations: Vec::new(),
                };
                while !bytes.is_empty() {
                    writes
                        .mutations
                        .push(Mutation::decode(take_sized(&mut bytes)?)?);
                }
                Ok(Self::Write(writes))
            }
            SPLIT => {
                let (version, mut children) = (bytes.try_get_i64_le()?, Vec::new());
                while !bytes.is_empty() {
                    children.push((
                        GroupId(bytes.try_get_u128()?),
                        Token(bytes.try_get_i64_le()?),
                    ));
                }
                let is_valid = children.is_sorted_by(|a, b| a.1 < b.1)
                    && children.last().is_some_and(|(_, last)| *last < Token::MAX);
                is_valid
                    .then_some(Self::Split(Split { version, children }))
                    .ok_or(MessageError::Inconsistent)
            }
            other => Err(MessageError::UnknownVersion(other.into())),
        }
    }
}

impl Machine {
    /// Of a group that has applied nothing.
    pub(crate) const fn new(first: Token) -> Self {
        Self {
            first,
            last_time: WriteTime(0),
        }
    }

    /// The data of a Raft snapshot.
    pub(crate) fn encode(self) -> Bytes {
        [self.first.0.to_le_bytes(), self.last_time.0.to_le_bytes()]
            .concat()
            .into()
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Self, MessageError> {
        let machine = Self {
            first: Token(bytes.try_get_i64_le()?),
            last_time: WriteTime(bytes.try_get_i64_le()?),
        };
        bytes
            .is_empty()
            .then_some(machine)
            .ok_or(MessageError::Inconsistent)
    }
}
