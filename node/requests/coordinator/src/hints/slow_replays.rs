//! The replays of hints and logged batches that may have missed the feeds of their tables, for a switch to warn of.

use std::collections::{BTreeMap, BTreeSet};

use cql_mutation::Mutation;
use cql_types::{TableId, WriteTime};
use parking_lot::Mutex;

/// For each table, when this node last gave up bringing a replayed write into its feed.
#[derive(Debug, Default)]
pub(crate) struct SlowReplays(Mutex<BTreeMap<TableId, WriteTime>>);

impl SlowReplays {
    pub(crate) fn note<'m>(&self, writes: impl Iterator<Item = &'m Mutation>, now: WriteTime) {
        let logged = writes.filter(|write| write.update.capture.is_some());
        for table in BTreeSet::from_iter(logged.map(|write| write.table)) {
            tracing::warn!(
                %table,
                "replicas took a replayed write too slowly, so feeds may lack it; compare their targets with this cluster"
            );
            let mut times = self.0.lock();
            let time = times.entry(table).or_insert(now);
            *time = now.max(*time);
        }
    }

    pub(crate) fn all(&self) -> BTreeMap<TableId, WriteTime> {
        self.0.lock().clone()
    }
}
