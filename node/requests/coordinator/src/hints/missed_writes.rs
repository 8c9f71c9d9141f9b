//! Where replicas have missed writes whose hints were dropped or have expired, so that repair can look there first.
//!
//! This is kept in memory, in constant space for each table and node. After a restart, the periodic repair covers it.

use std::collections::BTreeMap;

use cql_types::{HostId, Seconds, TableId, Token};
use node_cluster::TokenRanges;
use parking_lot::Mutex;

/// A token falls into one of 128 buckets by the bits above these.
const BUCKET_BITS: u32 = 57;

/// The writes of one shard that a node has missed in a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Missed {
    /// When the last one was missed.
    pub last: Seconds,
    /// When the first hint was or will be gone.
    expires: Seconds,
    buckets: u128,
}

impl Missed {
    /// Ranges that contain their tokens.
    #[must_use]
    pub fn ranges(&self) -> TokenRanges {
        let buckets = (0..128_u64).filter(|bucket| self.buckets >> bucket & 1 == 1);
        buckets
            .map(|bucket| bucket << BUCKET_BITS)
            .map(|first| {
                (
                    Token::from_unsigned(first),
                    Token::from_unsigned(first | ((1 << BUCKET_BITS) - 1)),
                )
            })
            .collect()
    }
}

/// Identifies the writes of one shard to one table that a node has missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MissedKey {
    pub(super) shard: i16,
    pub(super) target: HostId,
    pub(super) table: TableId,
}

/// The missed writes of all shards of a node.
#[derive(Debug, Default)]
pub struct MissedWrites(Mutex<BTreeMap<MissedKey, Missed>>);

impl MissedWrites {
    /// Notes a write whose hint lasts until `expires`.
    pub(super) fn note(&self, key: MissedKey, token: Token, now: Seconds, expires: Seconds) {
        let mut all = self.0.lock();
        let missed = all.entry(key).or_insert(Missed {
            last: now,
            expires,
            buckets: 0,
        });
        (missed.last, missed.expires) = (now, missed.expires.min(expires));
        missed.buckets |= 1 << (token.unsigned() >> BUCKET_BITS);
    }

    /// Notes that any replica of some tables may have missed any write, because a damaged block has taken hints.
    pub fn note_all(&self, tables: impl IntoIterator<Item = TableId>, now: Seconds) {
        let missed = Missed {
            last: now,
            expires: now,
            buckets: u128::MAX,
        };
        let key = |table| MissedKey {
            // No queue has this shard.
            shard: -1,
            target: HostId::default(),
            table,
        };
        let all = tables.into_iter().map(|table| (key(table), missed));
        self.0.lock().extend(all);
    }

    /// Some hints of a queue could not be stored.
    pub(super) fn expire(&self, shard: i16, target: HostId, now: Seconds) {
        for (_, missed) in self
            .0
            .lock()
            .iter_mut()
            .filter(|(key, _)| (key.shard, key.target) == (shard, target))
        {
            missed.expires = missed.expires.min(now);
        }
    }

    /// A queue is empty, so the hints that have not expired were delivered.
    pub(super) fn forget_delivered(&self, shard: i16, target: HostId, now: Seconds) {
        self.0.lock().retain(|key, missed| {
            (key.shard, key.target) != (shard, target) || missed.expires <= now
        });
    }

    /// Takes those of which a hint was gone by that second.
    pub fn take_lost(&self, by: Seconds) -> Vec<(TableId, Missed)> {
        let mut all = self.0.lock();
        let lost = all.extract_if(.., |_, missed| missed.expires <= by);
        lost.map(|(key, missed)| (key.table, missed)).collect()
    }
}
