//! The entries and snapshots of a tablet's group; see `docs/internals/storage-format.md`.

use bytes::{Buf as _, Bytes};
use cql_mutation::Mutation;
use cql_types::{Token, WriteTime};
use node_raft::GroupId;
use node_replica::MessageError;

use crate::sized::{put_mutations, put_sized, take_mutations, take_sized};
use crate::transaction::records::{Listed, RecordChange, Records, put_records, take_records};

const WRITE: u8 = 1;
const SPLIT: u8 = 2;
const WRITE_WITH_RECORDS: u8 = 3;
const FENCE: u8 = 8;

const MACHINE_BYTES: usize = 16;

/// The content of a Raft entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Command {
    Write(Writes),
    Split(Split),
    Fence(Fence),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Writes {
    /// The last truncation of the table that the leader knew. A later one makes the mutations void.
    pub(crate) truncation: WriteTime,
    /// No write of the log so far is later.
    pub(crate) time: WriteTime,
    /// All members had the log up to this index, so followers may compact it.
    pub(crate) replicated: u64,
    pub(crate) records: Vec<RecordChange>,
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

/// Changes nothing, but only a member that has the table's version of this time stores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fence {
    pub(crate) schema_time: i64,
}

/// What a group's state machine has beside the rows of its tablet and the records of transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Machine {
    /// The first token that the group serves.
    pub(crate) first: Token,
    /// No applied write is later.
    pub(crate) last_time: WriteTime,
}

impl Writes {
    /// `bytes` is about what its mutations take.
    pub(crate) fn encode(&self, bytes: usize) -> Bytes {
        let mut out = Vec::with_capacity(25 + bytes + 4 * self.mutations.len());
        let has_records = !self.records.is_empty();
        out.push(if has_records {
            WRITE_WITH_RECORDS
        } else {
            WRITE
        });
        out.extend(self.truncation.0.to_le_bytes());
        out.extend(self.time.0.to_le_bytes());
        out.extend(self.replicated.to_le_bytes());
        if has_records {
            put_sized(&mut out, |out| {
                let mut listed = Listed::default();
                for change in &self.records {
                    change.encode(out, &mut listed);
                }
            });
        }
        put_mutations(&mut out, &self.mutations);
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

impl Fence {
    pub(crate) fn encode(self) -> Bytes {
        [&[FENCE][..], &self.schema_time.to_le_bytes()]
            .concat()
            .into()
    }
}

impl Command {
    /// Whether an encoded command changes the records of transactions.
    pub(crate) fn has_records(bytes: &[u8]) -> bool {
        bytes.first() == Some(&WRITE_WITH_RECORDS)
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Self, MessageError> {
        match bytes.try_get_u8()? {
            kind @ (WRITE | WRITE_WITH_RECORDS) => {
                let mut writes = Writes {
                    truncation: WriteTime(bytes.try_get_i64_le()?),
                    time: WriteTime(bytes.try_get_i64_le()?),
                    replicated: bytes.try_get_u64_le()?,
                    records: Vec::new(),
                    mutations: Vec::new(),
                };
                if kind == WRITE_WITH_RECORDS {
                    let (mut changes, mut listed) = (take_sized(&mut bytes)?, Listed::default());
                    while !changes.is_empty() {
                        writes
                            .records
                            .push(RecordChange::decode(&mut changes, &mut listed)?);
                    }
                }
                writes.mutations = take_mutations(bytes)?;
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
            FENCE => Ok(Self::Fence(Fence {
                schema_time: bytes.try_get_i64_le()?,
            })),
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
    pub(crate) fn encode(self, records: &Records) -> Bytes {
        let mut encoded = Vec::new();
        put_records(&mut encoded, records);
        self.join(&encoded)
    }

    /// The same, from records that are encoded already.
    pub(crate) fn join(self, records: &[u8]) -> Bytes {
        let (first, time) = (self.first.0.to_le_bytes(), self.last_time.0.to_le_bytes());
        [&first[..], &time, records].concat().into()
    }

    /// The encoded records in the data of a snapshot.
    pub(crate) fn records_in(data: &[u8]) -> &[u8] {
        data.get(MACHINE_BYTES..).unwrap_or_default()
    }

    /// Reads the data of a snapshot up to its records.
    pub(crate) fn decode(mut bytes: &[u8]) -> Result<Self, MessageError> {
        Ok(Self {
            first: Token(bytes.try_get_i64_le()?),
            last_time: WriteTime(bytes.try_get_i64_le()?),
        })
    }

    pub(crate) fn decode_with_records(data: &[u8]) -> Result<(Self, Records), MessageError> {
        let machine = Self::decode(data)?;
        let records = take_records(Self::records_in(data), machine.last_time)?;
        Ok((machine, records))
    }
}
