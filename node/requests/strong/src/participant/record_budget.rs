//! Bounds the bytes of the records that a leader has accepted, for its group and for its shard.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use cql_types::length_usize;
use node_transactions::{Partition, Record, TransactionId};

use crate::context::Context;
use crate::transaction::records::{Records, WriteIntent, partitions_bytes, record_bytes};

/// The most bytes of the records of one group. Its snapshot has them all, and is one message.
const GROUP_BYTES_MAX: usize = 4 << 20;

/// The records of the groups that a shard leads may take this part of what its memtables may.
const SHARD_PART: u64 = 8;

/// The snapshot must fit one commit log frame, beside the members of the group.
pub(crate) fn group_bytes_max(cx: &Context) -> usize {
    GROUP_BYTES_MAX.min(cx.entry_bytes_max() / 4 * 3)
}

pub(crate) struct RecordBudget {
    bytes: usize,
    shard_bytes: Rc<Cell<usize>>,
    /// The partitions of each transaction, which its records share, and the number of those records.
    transactions: BTreeMap<TransactionId, (Arc<[Partition]>, usize)>,
}

impl RecordBudget {
    pub(crate) fn new(records: &Records, cx: &Context) -> Self {
        let mut budget = Self {
            bytes: 0,
            shard_bytes: Rc::clone(&cx.record_bytes),
            transactions: BTreeMap::new(),
        };
        for (_, id, record) in records.iter() {
            budget.add(id, record);
        }
        budget
    }

    fn set_bytes(&mut self, bytes: usize) {
        self.shard_bytes
            .set(self.shard_bytes.get() - self.bytes + bytes);
        self.bytes = bytes;
    }

    pub(crate) fn has_room(&self, bytes: usize, cx: &Context) -> bool {
        let group_max = group_bytes_max(cx);
        let shard_max = length_usize(cx.replica.store().memtable_bytes() / SHARD_PART);
        self.bytes + bytes <= group_max
            && self.shard_bytes.get() + bytes <= shard_max.max(2 * group_max)
    }

    /// The partitions of a transaction that has a record already.
    pub(crate) fn partitions(&self, id: TransactionId) -> Option<&Arc<[Partition]>> {
        self.transactions.get(&id).map(|(partitions, _)| partitions)
    }

    pub(crate) fn add(&mut self, id: TransactionId, record: &Record<Arc<WriteIntent>>) {
        let mut bytes = record_bytes(record);
        let (_, count) = self.transactions.entry(id).or_insert_with(|| {
            bytes += partitions_bytes(record.partitions());
            (Arc::clone(record.partitions()), 0)
        });
        *count += 1;
        self.set_bytes(self.bytes + bytes);
    }

    pub(crate) fn remove(&mut self, id: TransactionId, record: &Record<Arc<WriteIntent>>) {
        let Some((partitions, count)) = self.transactions.get_mut(&id) else {
            unreachable!("the record of transaction {id} was never counted")
        };
        let mut bytes = record_bytes(record);
        *count -= 1;
        if *count == 0 {
            bytes += partitions_bytes(partitions);
            self.transactions.remove(&id);
        }
        self.set_bytes(self.bytes - bytes);
    }
}

impl Drop for RecordBudget {
    fn drop(&mut self) {
        self.set_bytes(0);
    }
}
