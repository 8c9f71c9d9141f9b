//! How large a transaction may be. Pure.

use crate::transaction::step::{
    READ_BYTES_MAX, TRANSACTION_PARTITIONS_MAX, TRANSACTION_WRITE_BYTES_MAX,
};

/// The limits that a coordinator sets for a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionLimits {
    /// Those of clients.
    Ordinary,
    /// Those of the batch of a follower, which must take any transaction of its source together with its positions.
    /// They need the cluster feature `standby_tables`.
    Follower,
}

impl TransactionLimits {
    /// The most partitions, including those of views. A follower may add a position for each of them.
    #[must_use]
    pub const fn partitions(self) -> usize {
        match self {
            Self::Ordinary => TRANSACTION_PARTITIONS_MAX,
            Self::Follower => 4 * TRANSACTION_PARTITIONS_MAX,
        }
    }

    /// The most bytes of writes, with views and change records. The records of a group have room for all of them.
    #[must_use]
    pub const fn write_bytes(self) -> usize {
        match self {
            Self::Ordinary => TRANSACTION_WRITE_BYTES_MAX,
            Self::Follower => 3 * TRANSACTION_WRITE_BYTES_MAX,
        }
    }

    /// The most bytes of reads. A leader reads no more of one partition than an ordinary transaction may in all.
    pub(crate) const fn read_bytes(self) -> usize {
        match self {
            Self::Ordinary => READ_BYTES_MAX,
            Self::Follower => 3 * READ_BYTES_MAX,
        }
    }
}
