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
    /// Notes a value that was accepted under a ballot. One that is known already, or a newer one, stays with its age.
    pub fn add(&self, table: TableId, key: PartitionKey, ballot: Ballot) {
        let mut partitions = self.partitions.borrow_mut();
        if partitions.is_empty() {
            self.added.notify_waiters();
        }
        // Each repair finds the value again, so frequent ones would otherwise keep it from ever being finished.
        let partition = (table, key);
        let is_known = partitions
            .get(&partition)
            .is_some_and(|(known, _)| *known >= ballot);
        if !is_known && partitions.len() < PARTITIONS_MAX {
            partitions.insert(partition, (ballot, Stopwatch::start()));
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

#[cfg(test)]
mod tests {
    use cql_types::WriteTime;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_newer_ballot_resets_the_age_of_a_value() {
        const AGE: Duration = Duration::from_secs(4);
        for (ballot, is_old) in [(0, true), (1, true), (2, false)] {
            let (undecided, table) = (Undecided::default(), TableId::default());
            let key = PartitionKey::from_components(&[&[7]]).unwrap();
            undecided.add(table, key.clone(), Ballot(WriteTime(1)));
            tokio::time::sleep(AGE).await;
            undecided.add(table, key, Ballot(WriteTime(ballot)));
            let waiting = Stopwatch::start();
            assert_eq!(undecided.take_older_than(AGE).await.len(), 1);
            assert_eq!(waiting.elapsed() < AGE, is_old);
        }
    }
}
