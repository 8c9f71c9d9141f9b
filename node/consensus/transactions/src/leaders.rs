//! The requests about one attempt of a transaction. Each goes to the leader of a partition, and ends after a bounded time.

use std::sync::Arc;

use cql_types::WriteTime;

use crate::types::{Decision, Partition, Status, Ticket};

/// A lock that was granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The proof of the lock.
    pub ticket: Ticket,
    /// The leader's next write time.
    pub time: WriteTime,
    /// The earliest time that the transaction may have in the archive of writes. A prepare has the latest of all its grants.
    pub archive_time: i64,
    /// Whether the rows include writes that are not committed yet.
    pub has_uncommitted: bool,
}

/// The response to a request for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Locked<R> {
    /// The partition is locked, and has these rows. They may come from a leader that is deposed.
    Granted(Grant, R),
    /// The request would have had to wait.
    Busy,
    /// The request has failed.
    Failed,
}

/// The response to a prepare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vote {
    /// The record is committed, with this time.
    Prepared(WriteTime),
    /// The record is in no log.
    Refused,
    /// The record may be committed, now or later.
    Unknown,
}

/// The requests that anybody may send, any number of times.
pub trait Participants {
    /// Asks for the [status](crate::Records::status). Returns `None` if there was no response.
    fn query(&self, partition: Partition, since: WriteTime)
    -> impl Future<Output = Option<Status>>;

    /// Logs the outcome, and returns whether that entry is known to be committed.
    fn resolve(&self, partition: Partition, decision: Decision) -> impl Future<Output = bool>;

    /// Logs [`crate::Command::Forget`]. Nobody waits for that, and a recovery repeats a request that is lost.
    fn forget(&self, partition: Partition, is_known: bool);
}

/// The requests that only the coordinator sends.
pub trait Leaders {
    /// What the transaction reads of a partition.
    type Rows;
    /// What it writes to a partition.
    type Write;

    /// Locks a partition, and reads it with all writes that are in the leader's log.
    fn lock(
        &self,
        partition: Partition,
        may_wait: bool,
    ) -> impl Future<Output = Locked<Self::Rows>>;

    /// Releases a lock. Nobody waits for that.
    fn release(&self, partition: Partition, ticket: Ticket);

    /// Waits until the leader of the ticket has committed the writes that were read. Returns whether it has.
    fn await_writes(&self, partition: Partition, ticket: Ticket) -> impl Future<Output = bool>;

    /// Releases a lock, and returns whether it was held until then by a leader that then passes a read barrier.
    fn confirm(&self, partition: Partition, ticket: Ticket) -> impl Future<Output = bool>;

    /// Logs the write of a transaction that has no other partition, if the lock is still held, and releases that. Returns whether it
    /// is committed, or `None` if that is unknown.
    fn write(
        &self,
        partition: Partition,
        ticket: Ticket,
        write: Self::Write,
    ) -> impl Future<Output = Option<bool>>;

    /// As [`Participants::query`], while the client waits.
    fn status(
        &self,
        partition: Partition,
        since: WriteTime,
    ) -> impl Future<Output = Option<Status>>;

    /// Logs a record, if the lock is still held. It must not be sent again.
    fn prepare(
        &self,
        lock: (Partition, Grant),
        partitions: &Arc<[Partition]>,
        write: Option<Self::Write>,
    ) -> impl Future<Output = Vote>;
}
