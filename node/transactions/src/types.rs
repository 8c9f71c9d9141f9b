//! The terms that coordinators and participants share.

use cql_types::{TableId, Token, WriteTime};

/// Names one attempt of a transaction. It is random, and a retry draws another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionId(pub u128);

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
