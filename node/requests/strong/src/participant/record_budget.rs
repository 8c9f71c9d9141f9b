//! Bounds the bytes of the records that a leader has accepted, for its group and for its shard.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use cql_types::length_usize;
use node_transactions::{Partition, Record, TransactionId};

use crate::context::Context;
use crate::transaction::records::{
    Records, WriteIntent, group_bytes_max, partitions_bytes, record_bytes,
};

/// The records of the groups that a shard leads may take this part of what its memtables may.
const SHARD_PART: u64 = 8;

/// What the records of one transaction share.
struct Shared {
    partitions: Arc<[Partition]>,
    /// The bytes of that list. Counting them for each record would take quadratic time.
    bytes: usize,
    records: usize,
}

pub(crate) struct RecordBudget {
    bytes: usize,
    shard_bytes: Rc<Cell<usize>>,
    transactions: BTreeMap<TransactionId, Shared>,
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
        let group_max = group_bytes_max(cx.entry_bytes_max());
        let shard_max = length_usize(cx.replica.store().memtable_bytes() / SHARD_PART);
        self.bytes + bytes <= group_max
            && self.shard_bytes.get() + bytes <= shard_max.max(2 * group_max)
    }

    /// The partitions of a transaction that has a record already.
    pub(crate) fn partitions(&self, id: TransactionId) -> Option<&Arc<[Partition]>> {
        self.transactions.get(&id).map(|one| &one.partitions)
    }

    /// The bytes of the list of a transaction's partitions.
    pub(crate) fn partitions_bytes(&self, id: TransactionId, partitions: &[Partition]) -> usize {
        let known = self.transactions.get(&id);
        known.map_or_else(|| partitions_bytes(partitions), |one| one.bytes)
    }

    pub(crate) fn add(&mut self, id: TransactionId, record: &Record<Arc<WriteIntent>>) {
        let mut bytes = record_bytes(record);
        let shared = self.transactions.entry(id).or_insert_with(|| Shared {
            partitions: Arc::clone(record.partitions()),
            bytes: partitions_bytes(record.partitions()),
            records: 0,
        });
        if shared.records == 0 {
            bytes += shared.bytes;
        }
        shared.records += 1;
        self.set_bytes(self.bytes + bytes);
    }

    pub(crate) fn remove(&mut self, id: TransactionId, record: &Record<Arc<WriteIntent>>) {
        let Some(shared) = self.transactions.get_mut(&id) else {
            unreachable!("the record of transaction {id} was never counted")
        };
        let mut bytes = record_bytes(record);
        shared.records -= 1;
        if shared.records == 0 {
            bytes += shared.bytes;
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
