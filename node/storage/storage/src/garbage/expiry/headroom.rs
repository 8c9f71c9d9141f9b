//! Whether a node can afford a major compaction, which holds old and new files at once and keeps flushes from being merged.

use std::collections::BTreeMap;
use std::time::Duration;

use backend::Stats;
use cql_types::Space;

use crate::statistics::histogram::ExpiryHistogram;

/// A slow major compaction, on a busy node.
const REWRITTEN_BYTES_PER_S: f64 = 20e6;

/// Up to this size it is no longer than an ordinary step.
const STEP_BYTES: u64 = 512 << 20;

/// The time constant of the flush rate.
const AVERAGED_S: f64 = 600.0;

/// A moving average of the engine's ingests.
#[derive(Debug, Default)]
pub(crate) struct FlushRate {
    per_second: f64,
    last: Option<(u64, Duration)>,
}

impl FlushRate {
    pub(crate) fn observe(&mut self, ingests: u64, now: Duration) {
        // The ingests of the start count as recent, so that a large node first sees its load.
        let (before, then) = self.last.unwrap_or((0, now));
        self.last = Some((ingests.max(before), now));
        let decay = (-now.saturating_sub(then).as_secs_f64() / AVERAGED_S).exp();
        self.per_second =
            self.per_second * decay + ingests.saturating_sub(before) as f64 / AVERAGED_S;
    }

    /// Whether writes would be delayed before a major compaction ends. On such a node, ordinary compactions soon reach all data.
    pub(crate) fn outruns_major(&self, stats: &Stats) -> bool {
        let added = self.per_second * stats.disk_bytes as f64 / REWRITTEN_BYTES_PER_S;
        stats.disk_bytes > STEP_BYTES
            && stats
                .runs_limit
                .is_some_and(|limit| stats.runs as f64 + added > (limit / 2) as f64)
    }
}

/// About the bytes on disk that purging frees. The histograms count bytes before compression, so each space frees its share of
/// its own files. If the engine cannot tell those, all data is taken to compress alike.
pub(crate) fn freed_bytes(
    stored: &ExpiryHistogram,
    purgeable: &ExpiryHistogram,
    all_disk_bytes: u64,
    disk_bytes: impl Fn(Space) -> Option<u64>,
) -> u64 {
    let share = |disk: u64, purgeable: u64, stored: u64| {
        let freed = u128::from(disk) * u128::from(purgeable) / u128::from(disk.max(stored).max(1));
        u64::try_from(freed).map_or(disk, |freed| freed.min(disk))
    };
    let spaces = BTreeMap::from_iter(stored.space_bytes());
    let freed = purgeable
        .space_bytes()
        .map(|(space, bytes)| Some(share(disk_bytes(space)?, bytes, *spaces.get(&space)?)));
    freed.sum::<Option<u64>>().unwrap_or_else(|| {
        share(
            all_disk_bytes,
            purgeable.total_bytes(),
            stored.total_bytes(),
        )
    })
}

#[cfg(test)]
mod tests {
    use cql_types::{Seconds, WriteTime};

    use super::*;
    use crate::statistics::histogram::Bucket;

    #[test]
    fn a_large_node_waits_until_its_flushes_are_rare() {
        let of_size = |disk_bytes| Stats {
            disk_bytes,
            runs: 6,
            runs_limit: Some(64),
            ..Stats::default()
        };
        let mut rate = FlushRate::default();
        for minute in 0..60 {
            rate.observe(minute, Duration::from_secs(60 * minute));
        }
        assert!(rate.outruns_major(&of_size(500 << 30)) && !rate.outruns_major(&of_size(5 << 30)));
        rate.observe(59, Duration::from_secs(7_200));
        assert!(!rate.outruns_major(&of_size(500 << 30)));
    }

    #[test]
    fn compressed_data_frees_only_its_own_files() {
        let [stored, purgeable] = [100, 50].map(|value_bytes| {
            let mut histogram = ExpiryHistogram::default();
            histogram.add_bucket(
                Space(7),
                Bucket {
                    expires_at: Seconds(1),
                    written_at: Seconds(0),
                    timestamp: WriteTime(0),
                    value_bytes,
                    tombstone_bytes: 0,
                },
            );
            histogram
        });
        assert_eq!(freed_bytes(&stored, &purgeable, 999, |_| Some(20)), 10);
        assert_eq!(freed_bytes(&stored, &purgeable, 999, |_| Some(900)), 50);
        assert_eq!(freed_bytes(&stored, &purgeable, 40, |_| None), 20);
    }
}
