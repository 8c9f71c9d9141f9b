//! Ballots, values and proposals.

use bytes::Bytes;
use cql_mutation::{DecodeError, PartitionUpdate};
use cql_types::{Consistency, WriteTime};
use thiserror::Error;

const VALUE_FORMAT: u8 = 1;
/// The same, of a value that was first proposed at `LOCAL_SERIAL`.
const LOCAL_FORMAT: u8 = 0x81;

/// The format, the origin and the proposer.
const VALUE_HEADER_BYTES: usize = 1 + 8 + 2;

/// A time in microseconds. It needs no proposer id, because an acceptor never promises the same time twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ballot(pub WriteTime);

impl Ballot {
    /// Below all ballots.
    pub const NONE: Self = Self(WriteTime::MIN);

    /// The ballot so many microseconds later.
    #[must_use]
    pub const fn plus(self, micros: i64) -> Self {
        Self(WriteTime(self.0.0.saturating_add(micros)))
    }
}

impl Default for Ballot {
    fn default() -> Self {
        Self::NONE
    }
}

/// A coordinating shard, which has one value in flight for a partition. If two share an id, more outcomes stay unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProposerId(pub u16);

/// Paxos state that this release cannot read. It stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FormatError {
    /// A later release wrote it.
    #[error("a Paxos proposal has the unknown format {0}; upgrade this node")]
    Unknown(u8),
    /// It ends too early.
    #[error("a Paxos proposal is truncated")]
    Truncated,
    /// Its update is malformed.
    #[error("a Paxos proposal is malformed: {0}")]
    Update(Box<DecodeError>),
}

/// An update that is proposed. Clones share the bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    /// The ballot of its first proposal: its write time, and its identity.
    pub origin: Ballot,
    /// Who proposed it first.
    pub proposer: ProposerId,
    bytes: Bytes,
}

impl Value {
    /// The value of an update whose write time is `origin`, for SERIAL.
    #[must_use]
    pub fn new(origin: Ballot, proposer: ProposerId, update: &PartitionUpdate) -> Self {
        Self::at_level(Consistency::Serial, origin, proposer, update)
    }

    /// The same, for either serial level.
    #[must_use]
    pub fn at_level(
        level: Consistency,
        origin: Ballot,
        proposer: ProposerId,
        update: &PartitionUpdate,
    ) -> Self {
        let mut bytes = Vec::with_capacity(VALUE_HEADER_BYTES + update.encoded_len());
        bytes.push(if level == Consistency::LocalSerial {
            LOCAL_FORMAT
        } else {
            VALUE_FORMAT
        });
        bytes.extend(origin.0.0.to_le_bytes());
        bytes.extend(proposer.0.to_le_bytes());
        update.encode(&mut bytes);
        Self {
            origin,
            proposer,
            bytes: bytes.into(),
        }
    }

    /// Reads what [`Proposal::value_bytes`] returned; `None` for the empty value.
    ///
    /// # Errors
    /// The format is unknown, or the header is truncated.
    pub fn parse(bytes: Bytes) -> Result<Option<Self>, FormatError> {
        match *bytes {
            [] => Ok(None),
            [
                VALUE_FORMAT | LOCAL_FORMAT,
                a,
                b,
                c,
                d,
                e,
                f,
                g,
                h,
                low,
                high,
                ..,
            ] => Ok(Some(Self {
                origin: Ballot(WriteTime(i64::from_le_bytes([a, b, c, d, e, f, g, h]))),
                proposer: ProposerId(u16::from_le_bytes([low, high])),
                bytes,
            })),
            [VALUE_FORMAT | LOCAL_FORMAT, ..] => Err(FormatError::Truncated),
            [format, ..] => Err(FormatError::Unknown(format)),
        }
    }

    /// As it is stored and sent.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The level of its first proposal. Only majorities of that level are sure to see it.
    #[must_use]
    pub fn level(&self) -> Consistency {
        if self.bytes.first() == Some(&LOCAL_FORMAT) {
            Consistency::LocalSerial
        } else {
            Consistency::Serial
        }
    }

    /// The update.
    ///
    /// # Errors
    /// It is malformed.
    pub fn update(&self) -> Result<PartitionUpdate, FormatError> {
        let bytes = self
            .bytes
            .get(VALUE_HEADER_BYTES..)
            .ok_or(FormatError::Truncated)?;
        PartitionUpdate::from_bytes(bytes).map_err(|error| FormatError::Update(Box::new(error)))
    }
}

/// A value under a ballot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// The ballot.
    pub ballot: Ballot,
    /// `None` is the empty value: it changes nothing and needs no commit, but rules out all undecided earlier ones.
    pub value: Option<Value>,
}

impl Proposal {
    /// The value as it is stored and sent.
    #[must_use]
    pub fn value_bytes(&self) -> &[u8] {
        self.value.as_ref().map_or(&[], |value| &value.bytes)
    }
}
