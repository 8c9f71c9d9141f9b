//! What the leader of a partition is asked about a transaction, and its responses. Pure.

use std::collections::BTreeSet;
use std::num::NonZeroU8;
use std::sync::Arc;

use cql_mutation::{Mutation, Partitions, ReadCommand, ReadResult};
use cql_types::{HostId, PartitionKey, TableId, WriteTime};
use node_transactions::{Decision, Grant, Mode, Partition, Status, Ticket};

/// The most partitions that a transaction reads and writes, including those of views.
pub const TRANSACTION_PARTITIONS_MAX: usize = 256;

/// The most bytes that a transaction writes.
pub const TRANSACTION_WRITE_BYTES_MAX: usize = 1 << 20;

/// The most bytes that a transaction, a condition or a list change reads.
pub(crate) const READ_BYTES_MAX: usize = 4 << 20;

/// The most reads of a transaction in one partition.
pub(crate) const READS_MAX: usize = 4_096;

/// A request for the lock and the rows of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lock {
    pub(crate) mode: Mode,
    pub(crate) may_wait: bool,
    /// The transaction has no other step. The leader releases the lock once it has read, and confirms the rows before it
    /// responds. Release 0.5 lacks this.
    pub(crate) confirms: bool,
    /// The request fails as overloaded if it would wait with so many transactions in the queue, or [for too long](Self::is_overdue).
    pub(crate) queue_max: Option<NonZeroU8>,
    /// The lock ends early if this node is down.
    pub(crate) coordinator: HostId,
    /// The time that the client's request has left. Without a record, the lock ends then.
    pub(crate) timeout_millis: u32,
    /// The time since the client's request began. The oldest waiter gets the lock first.
    pub(crate) age_millis: u32,
    /// The partition counts as busy if its rows are larger. The coordinator then asks one leader at a time, which bounds its memory.
    pub(crate) bytes_max: u32,
    pub(crate) reads: Arc<[ReadCommand]>,
}

impl Lock {
    /// Whether a request with a `queue_max` has used a quarter of its time. Its coordinator needs the rest for the batchlog.
    pub(crate) fn is_overdue(&self, waited_millis: u64) -> bool {
        let (age, left) = (u64::from(self.age_millis), u64::from(self.timeout_millis));
        self.queue_max.is_some() && age + waited_millis > (age + left) / 4
    }
}

/// A request about one partition of a transaction. Write times count from 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Locks and reads the partition.
    Lock(Lock),
    /// Reads more of a partition that is locked.
    Read(Ticket, Arc<[ReadCommand]>),
    /// Releases a lock that has no record.
    Release(Ticket),
    /// Waits until the writes that were read are committed.
    AwaitWrites(Ticket),
    /// Releases a lock, and passes a read barrier.
    Confirm(Ticket),
    /// Commits a transaction that has no other partition, in one phase.
    Write(Ticket, Vec<Mutation>),
    /// Logs a record that names all partitions.
    Prepare(Grant, Arc<[Partition]>, Vec<Mutation>),
    /// Asks for the status, and refuses a transaction that has no record.
    Query(WriteTime),
    /// Logs the outcome.
    Resolve(Decision),
    /// Removes the record of a commit.
    Forget {
        /// Whether the coordinator knows of the commit.
        is_known: bool,
    },
    /// Has a whole node refuse the prepares of transactions that use these tables; an empty set ends that pause.
    /// The node is busy while it has records of such transactions.
    Pause(Arc<BTreeSet<TableId>>),
}

/// The response to a [`Step`], unless that is just `Outcome::Done`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StepOutcome {
    /// These are the results of the reads. The partition is locked, unless the request has had them confirmed.
    Granted(Grant, Vec<ReadResult>),
    /// Another transaction has the lock, or others have all the room for records. Nothing was done.
    Busy,
    /// Nothing was done, and this attempt of the transaction cannot commit.
    Refused,
    /// The log has committed this status.
    Status(Status),
}

/// The partition of a read that names exactly one.
pub(crate) fn only_key(command: &ReadCommand) -> Option<&PartitionKey> {
    match &command.partitions {
        Partitions::Keys(keys) => keys.first().filter(|_| keys.len() == 1),
        Partitions::Range { .. } => None,
    }
}

pub(crate) fn bytes_of(results: &[ReadResult]) -> usize {
    results.iter().map(ReadResult::byte_count).sum()
}

impl Step {
    /// Whether it must not be sent again if its outcome is unknown.
    pub(crate) const fn is_write(&self) -> bool {
        matches!(self, Self::Write(..) | Self::Prepare(..))
    }

    pub(crate) fn reads(&self) -> &[ReadCommand] {
        if let Self::Lock(Lock { reads, .. }) | Self::Read(_, reads) = self {
            return reads;
        }
        &[]
    }

    pub(crate) fn mutations(&self) -> &[Mutation] {
        if let Self::Write(_, mutations) | Self::Prepare(_, _, mutations) = self {
            return mutations;
        }
        &[]
    }
}
