//! From when on a compaction can remove anything at all from some rows, which is what a deadline needs to know.
//!
//! A histogram cannot tell, since it rounds times up and joins its buckets.

use cql_mutation::{PurgePolicy, RowRef};
use cql_types::{Seconds, WriteTime};

use super::histogram::Bucket;
use super::row_summary::{NEVER, RowSummary};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Earliest {
    /// From this second on something can go, whatever the grace.
    pub(crate) expiry: Seconds,
    /// From this second the grace of a tombstone counts.
    pub(crate) deletion: Seconds,
    pub(crate) rows_with_tombstones: u64,
}

impl Earliest {
    pub(crate) const NONE: Self = Self::expiring_at(NEVER);

    pub(crate) const fn expiring_at(expiry: Seconds) -> Self {
        Self {
            expiry,
            deletion: NEVER,
            rows_with_tombstones: 0,
        }
    }

    pub(crate) fn of_row(row: RowRef<'_>, summary: &RowSummary, now: Seconds) -> Self {
        let mut earliest = Self {
            expiry: summary.first_expiry,
            deletion: summary.first_deletion,
            rows_with_tombstones: summary.tombstones.is_some().into(),
        };
        match row.liveness().filter(|marker| marker.ttl > 0) {
            Some(marker) if marker.expires_at > now => {
                earliest.expiry = earliest.expiry.min(marker.expires_at);
            }
            Some(marker) => {
                earliest.deletion = earliest.deletion.min(marker.expires_at.before(marker.ttl));
            }
            None => {}
        }
        earliest
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.expiry = self.expiry.min(other.expiry);
        self.deletion = self.deletion.min(other.deletion);
        self.rows_with_tombstones = self
            .rows_with_tombstones
            .saturating_add(other.rows_with_tombstones);
    }

    pub(crate) fn is_purgeable(self, policy: &PurgePolicy) -> bool {
        self.expiry <= policy.now || self.deletion < policy.gc_before
    }

    /// It is stored as a bucket without bytes, which means nothing to a release that does not know it.
    pub(crate) const fn to_bucket(self) -> Bucket {
        Bucket {
            expires_at: self.expiry,
            written_at: self.deletion,
            timestamp: WriteTime(self.rows_with_tombstones.cast_signed()),
            value_bytes: 0,
            tombstone_bytes: 0,
        }
    }

    pub(crate) fn of_bucket(bucket: &Bucket) -> Option<Self> {
        (bucket.total_bytes() == 0).then_some(Self {
            expiry: bucket.expires_at,
            deletion: bucket.written_at,
            rows_with_tombstones: bucket.timestamp.0.cast_unsigned(),
        })
    }
}
