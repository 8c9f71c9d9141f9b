//! The Paxos values that this shard has accepted and not seen committed, so that somebody finishes them if their proposer dies.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{PartitionKey, TableId};
use node_env::Stopwatch;
use node_paxos::Ballot;
use tokio::sync::Notify;

/// Beyond so many, a value waits for the next statement on its partition or for the next start.
const PARTITIONS_MAX: usize = 16_384;

/// The partitions with an undecided value, each with its ballot and age.
#[derive(Default)]
pub struct Undecided {
    partitions: RefCell<BTreeMap<(TableId, PartitionKey), (Ballot, Stopwatch)>>,
    added: Notify,
}

impl Undecided {
    /// Notes a value that was accepted under a ballot.
    pub fn add(&self, table: TableId, key: PartitionKey, ballot: Ballot) {
        let mut partitions = self.partitions.borrow_mut();
        if partitions.is_empty() {
            self.added.notify_waiters();
        }
        if partitions.len() < PARTITIONS_MAX {
            partitions.insert((table, key), (ballot, Stopwatch::start()));
        }
    }

    /// Forgets a value, unless it came after this ballot.
    pub(crate) fn remove(&self, table: TableId, key: &PartitionKey, until: Ballot) {
        let mut partitions = self.partitions.borrow_mut();
        if !partitions.is_empty()
            && let Some((partition, newer)) = partitions.remove_entry(&(table, key.clone()))
            && newer.0 > until
        {
            partitions.insert(partition, newer);
        }
    }

    /// Waits until some values have been undecided for `age`, at most half as long again, and takes them out.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn take_older_than(&self, age: Duration) -> Vec<(TableId, PartitionKey, Ballot)> {
        loop {
            let added = self.added.notified();
            if self.partitions.borrow().is_empty() {
                added.await;
            }
            tokio::time::sleep(age / 2).await;
            let mut partitions = self.partitions.borrow_mut();
            let old = partitions.extract_if(.., |_, (_, since)| since.elapsed() >= age);
            let old = Vec::from_iter(old.map(|((table, key), (ballot, _))| (table, key, ballot)));
            if !old.is_empty() {
                return old;
            }
        }
    }
}
