//! How many stored bytes of each space expire when, before compression.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_mutation::{CellRef, CellValue, ColumnRef, PurgePolicy, RowRef};
use cql_types::{Seconds, Space, WriteTime};

/// The buckets of a node are shared among its spaces, each of which gets a number in this range.
const BUCKETS: usize = 16_384;
const SPACE_BUCKETS: (usize, usize) = (4, 128);

/// Expiry is rounded up by at most one such part of the TTL.
const TTL_PARTS: u32 = 32;

/// Rows that expire at about the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bucket {
    /// These three are the latest of any cell.
    pub(crate) expires_at: Seconds,
    pub(crate) written_at: Seconds,
    pub(crate) timestamp: WriteTime,
    /// These go when they expire.
    pub(crate) value_bytes: u64,
    /// These stay as tombstones until their grace has passed.
    pub(crate) tombstone_bytes: u64,
}

impl Bucket {
    /// Visits the parts of a row that have a TTL. Each value goes at its own expiry, and the rest with the last one.
    pub(crate) fn of_row(row: RowRef<'_>, key_bytes: usize, mut visit: impl FnMut(Self)) {
        let (mut all, mut is_permanent, mut earlier_bytes) = (None::<Self>, false, 0);
        let mut add = |cell: CellRef<'_>| {
            if cell.ttl == 0 {
                is_permanent |= cell.is_non_expiring();
                return;
            }
            let mut one = Self {
                expires_at: Seconds(
                    cell.expires_at.0 | ((1 << (cell.ttl / TTL_PARTS).max(1).ilog2()) - 1),
                ),
                written_at: cell.expires_at.before(cell.ttl),
                timestamp: cell.timestamp,
                value_bytes: match cell.value {
                    CellValue::Live(value) => value.len() as u64,
                    CellValue::Expired | CellValue::Tombstone { .. } => 0,
                },
                tombstone_bytes: 0,
            };
            if let Some(all) = all.as_mut().filter(|all| all.expires_at != one.expires_at) {
                let earlier = if all.expires_at < one.expires_at {
                    all
                } else {
                    &mut one
                };
                visit(*earlier);
                earlier_bytes += std::mem::take(&mut earlier.value_bytes);
            }
            all = Some(all.map_or(one, |all| all.joined(one)));
        };
        if let Some(marker) = row.liveness() {
            add(CellRef {
                ttl: marker.ttl,
                expires_at: marker.expires_at,
                ..CellRef::live(marker.timestamp, &[])
            });
        }
        for (_, column) in row.cells() {
            match column {
                ColumnRef::Simple(cell) => add(cell),
                ColumnRef::Complex(complex) => complex.elements().for_each(|(_, cell)| add(cell)),
            }
        }
        let Some(mut all) = all else { return };
        if !is_permanent {
            all.tombstone_bytes = ((key_bytes + row.as_bytes().len()) as u64)
                .saturating_sub(all.value_bytes + earlier_bytes);
        }
        visit(all);
    }

    fn joined(self, other: Self) -> Self {
        Self {
            expires_at: self.expires_at.max(other.expires_at),
            written_at: self.written_at.max(other.written_at),
            timestamp: self.timestamp.max(other.timestamp),
            value_bytes: self.value_bytes.saturating_add(other.value_bytes),
            tombstone_bytes: self.tombstone_bytes.saturating_add(other.tombstone_bytes),
        }
    }

    /// What a compaction would remove of it.
    pub(crate) fn purgeable_bytes(&self, policy: &PurgePolicy) -> u64 {
        if self.expires_at > policy.now {
            0
        } else if policy.can_purge(self.timestamp, self.written_at) {
            self.total_bytes()
        } else {
            self.value_bytes
        }
    }

    fn ttl_s(&self) -> i64 {
        self.expires_at.0.saturating_sub(self.written_at.0).max(1)
    }

    pub(crate) const fn total_bytes(&self) -> u64 {
        self.value_bytes.saturating_add(self.tombstone_bytes)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExpiryHistogram {
    /// Ascending by expiry; neither a space nor a bucket is empty.
    spaces: BTreeMap<Space, Vec<Bucket>>,
}

impl ExpiryHistogram {
    pub(crate) fn is_empty(&self) -> bool {
        self.spaces.is_empty()
    }

    pub(crate) fn buckets(&self) -> impl Iterator<Item = (Space, Bucket)> {
        self.spaces
            .iter()
            .flat_map(|(space, buckets)| buckets.iter().map(|bucket| (*space, *bucket)))
    }

    pub(crate) fn total_bytes(&self) -> u64 {
        self.buckets()
            .map(|(_, bucket)| bucket.total_bytes())
            .fold(0, u64::saturating_add)
    }

    pub(crate) fn space_bytes(&self) -> impl Iterator<Item = (Space, u64)> {
        let sum = |buckets: &[Bucket]| {
            buckets
                .iter()
                .map(Bucket::total_bytes)
                .fold(0, u64::saturating_add)
        };
        self.spaces
            .iter()
            .map(move |(space, buckets)| (*space, sum(buckets)))
    }

    pub(crate) fn add_bucket(&mut self, space: Space, bucket: Bucket) {
        if bucket.total_bytes() == 0 {
            return;
        }
        let spaces = self.spaces.len() + 1;
        let buckets = self.spaces.entry(space).or_default();
        let most = (BUCKETS / spaces).clamp(SPACE_BUCKETS.0, SPACE_BUCKETS.1);
        add_to_buckets(buckets, bucket, most);
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        for (space, bucket) in other.buckets() {
            self.add_bucket(space, bucket);
        }
    }

    /// The two may have joined different buckets, so what one bucket lacks is taken from earlier ones.
    pub(crate) fn subtract_all(&mut self, other: &Self) {
        let cancel =
            |a: &mut u64, b: &mut u64| (*a, *b) = (a.saturating_sub(*b), b.saturating_sub(*a));
        for (space, mut gone) in other.buckets() {
            let Some(buckets) = self.spaces.get_mut(&space) else {
                continue;
            };
            let at = buckets.partition_point(|bucket| bucket.expires_at < gone.expires_at);
            for bucket in buckets.iter_mut().take(at + 1).rev() {
                cancel(&mut bucket.value_bytes, &mut gone.value_bytes);
                cancel(&mut bucket.tombstone_bytes, &mut gone.tombstone_bytes);
            }
            buckets.retain(|bucket| bucket.total_bytes() > 0);
            if buckets.is_empty() {
                self.spaces.remove(&space);
            }
        }
    }

    /// Whether it had the space.
    pub(crate) fn forget_space(&mut self, space: Space) -> bool {
        self.spaces.remove(&space).is_some()
    }

    /// What is live and past half of its TTL.
    pub(crate) fn expiring_soon(&self, now: Seconds) -> Self {
        let mut soon = Self::default();
        for (space, bucket) in self.buckets() {
            if (1..=bucket.ttl_s() / 2).contains(&bucket.expires_at.0.saturating_sub(now.0)) {
                soon.add_bucket(space, bucket);
            }
        }
        soon
    }

    /// The harmonic mean by bytes, which is how long a steady load takes to write them all.
    pub(crate) fn mean_ttl(&self) -> Duration {
        let bytes_per_s =
            |(_, bucket): (_, Bucket)| bucket.total_bytes() as f64 / bucket.ttl_s() as f64;
        let seconds = self.total_bytes() as f64 / self.buckets().map(bytes_per_s).sum::<f64>();
        Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
    }

    /// What a compaction would remove under each space's policy.
    pub(crate) fn purgeable(&self, policy_of: impl Fn(Space) -> PurgePolicy) -> Self {
        let mut purgeable = Self::default();
        for (space, buckets) in &self.spaces {
            let policy = policy_of(*space);
            for mut bucket in buckets
                .iter()
                .copied()
                .take_while(|bucket| bucket.expires_at <= policy.now)
            {
                if !policy.can_purge(bucket.timestamp, bucket.written_at) {
                    bucket.tombstone_bytes = 0;
                }
                purgeable.add_bucket(*space, bucket);
            }
        }
        purgeable
    }
}

/// Adds to buckets that ascend by expiry, and keeps at most so many.
pub(crate) fn add_to_buckets(buckets: &mut Vec<Bucket>, bucket: Bucket, most: usize) {
    let at = buckets.partition_point(|other| other.expires_at < bucket.expires_at);
    match buckets.get_mut(at) {
        Some(same) if same.expires_at == bucket.expires_at => *same = same.joined(bucket),
        Some(_) | None => {
            buckets.insert(at, bucket);
            join_buckets(buckets, most);
        }
    }
}

/// Joining the smallest neighbours postpones the fewest bytes.
pub(crate) fn join_buckets(buckets: &mut Vec<Bucket>, most: usize) {
    while buckets.len() > most
        && let Some((at, joined)) = smallest_pair(buckets)
    {
        buckets.splice(at..at + 2, [joined]);
    }
}

fn smallest_pair(buckets: &[Bucket]) -> Option<(usize, Bucket)> {
    let pairs = buckets
        .iter()
        .zip(buckets.iter().skip(1))
        .map(|(a, b)| a.joined(*b));
    pairs
        .enumerate()
        .min_by_key(|(_, joined)| joined.total_bytes())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn it_is_bounded_loses_nothing_and_is_never_early(
            rows in proptest::collection::vec((0..1_000_i64, 1..1_000_u64), 0..400),
            now in 0..1_000_i64,
        ) {
            let mut histogram = ExpiryHistogram::default();
            for &(second, value_bytes) in &rows {
                let (expires_at, written_at) = (Seconds(second), Seconds(0));
                histogram.add_bucket(Space(1), Bucket { expires_at, written_at, timestamp: WriteTime(0), value_bytes, tombstone_bytes: 0 });
            }
            let until = |now| rows.iter().filter(|row| row.0 <= now).map(|row| row.1).sum::<u64>();
            let policy = |_| PurgePolicy { now: Seconds(now), ..PurgePolicy::NOTHING };
            let purgeable = histogram.purgeable(policy);
            prop_assert!(histogram.buckets().count() <= SPACE_BUCKETS.1);
            prop_assert!(purgeable.total_bytes() <= until(now));
            histogram.subtract_all(&purgeable);
            prop_assert!(histogram.purgeable(policy).is_empty());
            prop_assert_eq!(histogram.total_bytes() + purgeable.total_bytes(), until(i64::MAX));
        }
    }
}
