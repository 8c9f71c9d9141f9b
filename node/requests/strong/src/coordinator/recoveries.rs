//! Ends the transactions whose records have grown old on a shard, in place of their coordinators.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use node_transactions::{Partition, TransactionId, recover};

use crate::client::StrongClient;
use crate::context::Context;
use crate::coordinator::requests::Resolver;
use crate::group::Group;

/// The records are looked at once in so many ticks.
const SWEEP_TICKS: u64 = 4;

/// A recovery begins when a record is so many ticks old, and is repeated as often.
const RECOVERY_TICKS: u64 = 20;

/// Later partitions of a transaction wait up to so many ticks more, so that one recovery usually does the work.
const STAGGER_TICKS_MAX: usize = 20;

/// The recoveries of a shard ask at most so many partitions at a time.
const PARTITIONS_MAX: usize = 2_048;

/// A transaction that has a record on this shard.
struct Unfinished {
    partitions: Arc<[Partition]>,
    /// The tick from which on it may be recovered.
    due: u64,
    /// Whether a group that has one of its records leads.
    is_led: bool,
    /// A recovery holds a clone while it runs.
    running: Rc<()>,
}

impl Unfinished {
    fn is_running(&self) -> bool {
        Rc::strong_count(&self.running) > 1
    }
}

pub(crate) struct Recoveries {
    client: Rc<StrongClient>,
    ticks: u64,
    unfinished: BTreeMap<TransactionId, Unfinished>,
}

impl Recoveries {
    pub(crate) const fn new(client: Rc<StrongClient>) -> Self {
        Self {
            client,
            ticks: 0,
            unfinished: BTreeMap::new(),
        }
    }

    /// A group that has records is always among those that are `awake`.
    pub(crate) fn tick<'g>(&mut self, awake: impl Iterator<Item = &'g Group>, cx: &Context) {
        self.ticks += 1;
        if self.ticks.is_multiple_of(SWEEP_TICKS) {
            self.sweep(awake, cx);
            self.begin_due();
        }
    }

    /// Followers count the age too, so that a new leader need not wait again.
    fn sweep<'g>(&mut self, awake: impl Iterator<Item = &'g Group>, cx: &Context) {
        let mut known = std::mem::take(&mut self.unfinished);
        known.values_mut().for_each(|one| one.is_led = false);
        for group in awake.filter(|group| !group.records.is_empty()) {
            let (table, is_led) = (group.identity.table, group.ready_term(cx).is_some());
            for (token, id, record) in group.records.iter() {
                let new = || {
                    let partitions = Arc::clone(record.partitions());
                    let before = partitions.iter().take(STAGGER_TICKS_MAX);
                    let before = before.take_while(|one| **one != Partition { table, token });
                    Unfinished {
                        due: self.ticks + RECOVERY_TICKS + before.count() as u64,
                        partitions,
                        is_led,
                        running: Rc::default(),
                    }
                };
                let entry = self.unfinished.entry(id);
                let one = entry.or_insert_with(|| known.remove(&id).unwrap_or_else(new));
                one.is_led |= is_led;
            }
        }
        let running = known.into_iter().filter(|(_, one)| one.is_running());
        self.unfinished.extend(running);
    }

    fn begin_due(&mut self) {
        let running = self.unfinished.values().filter(|one| one.is_running());
        let mut asked: usize = running.map(|one| one.partitions.len()).sum();
        let is_due = |one: &Unfinished| one.is_led && one.due <= self.ticks && !one.is_running();
        let mut due = Vec::from_iter(self.unfinished.iter_mut().filter(|(_, one)| is_due(one)));
        // Those that wait for a lost tablet must not keep the others from their turn.
        due.sort_by_key(|(_, one)| one.due);
        for (&id, one) in due {
            asked += one.partitions.len();
            if asked > PARTITIONS_MAX {
                return;
            }
            one.due = self.ticks + RECOVERY_TICKS;
            let (partitions, running) = (Arc::clone(&one.partitions), Rc::clone(&one.running));
            let client = Rc::clone(&self.client);
            self.client.spawn("recovery of a transaction", async move {
                let resolver = Resolver { client, id };
                if let Some(decision) = recover(&resolver, &partitions).await {
                    tracing::debug!(transaction = %id, ?decision, "recovered a transaction");
                    let counters = resolver.client.handle().counters();
                    counters.transactions_recovered.add(1);
                }
                drop(running);
            });
        }
    }
}
