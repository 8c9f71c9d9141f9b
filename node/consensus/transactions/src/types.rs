//! The terms that coordinators and participants share.

use std::fmt;

use cql_types::{TableId, Token, Uuid, WriteTime};

/// Names one attempt of a transaction. A retry draws another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionId(pub u128);

impl TransactionId {
    /// The ID of an attempt whose coordinator has applied the cluster's metadata up to the change at this time.
    #[must_use]
    pub const fn new(change_time: WriteTime, random: u64) -> Self {
        Self(Uuid::from_u64_pair(change_time.0.cast_unsigned(), random).as_u128())
    }

    /// Its coordinator knew of all truncations and schema changes up to this time.
    #[must_use]
    pub const fn change_time(self) -> WriteTime {
        WriteTime(Uuid::from_u128(self.0).as_u64_pair().0.cast_signed())
    }
}

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Uuid::from_u128(self.0).fmt(f)
    }
}

/// A participant. It does not name a tablet, which may split or merge. Keys whose tokens collide share one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partition {
    /// The table of the partition.
    pub table: TableId,
    /// The token of the partition.
    pub token: Token,
}

/// How a partition is locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The transaction only reads it.
    Shared,
    /// The transaction may write to it.
    Exclusive,
}

/// Names one grant of a lock. No leader issues a ticket twice, or accepts that of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// The Raft group of the leader.
    pub group: u128,
    /// The term of the leader.
    pub term: u64,
    /// The number of the lock within that term.
    pub number: u64,
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// All its writes get this time.
    Commit(WriteTime),
    /// It has no effect.
    Abort,
}

/// What the log of a partition says of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The partition has a record with this time, and waits for the outcome.
    Prepared(WriteTime),
    /// The transaction was committed at this time.
    Committed(WriteTime),
    /// The partition has no record, and never gets one.
    Absent,
    /// The partition has no record, but may have forgotten a commit.
    Forgotten,
}
