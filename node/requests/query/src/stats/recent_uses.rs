//! When tables were last used in a way that strongly consistent ones refuse, so that a conversion can warn of it.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::TableId;

/// Beyond so many uses, a shard forgets the oldest.
const USES_MAX: usize = 1_024;

/// What a write has done with a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    /// It had `USING TIMESTAMP`.
    Timestamp,
    /// It was a batch that has also written to this table.
    BatchWith(TableId),
}

/// The last time of each use, by the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct RecentUses(BTreeMap<(TableId, Use), Duration>);

impl RecentUses {
    pub(super) fn note(&mut self, key: (TableId, Use), now: Duration) {
        if self.0.insert(key, now).is_none() && self.0.len() > USES_MAX {
            let oldest = self.0.iter().min_by_key(|(_, time)| **time);
            if let Some(key) = oldest.map(|(key, _)| *key) {
                self.0.remove(&key);
            }
        }
    }

    pub(super) fn since(&self, table: TableId, since: Duration) -> Vec<Use> {
        let own = self.0.range((table, Use::Timestamp)..);
        let own = own.take_while(|((other, _), _)| *other == table);
        Vec::from_iter(
            own.filter(|(_, time)| **time >= since)
                .map(|((_, one), _)| *one),
        )
    }
}
