//! What the engine asks about whole SSTables: their time window, whether they have expired, and whether to compact them.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use backend::{OverlappingSstables, PropertyCollector, PropertyHooks, Sstable};
use cql_types::{Seconds, Token, WriteTime};
use node_env::injected_bug;

use super::context::FilterContext;
use super::deadline::DeadlineCheck;
use super::expiry::estimate::{GarbageEstimate, hidden_bytes_max};
use crate::engine::properties::collector::Collector;
use crate::engine::properties::format::{Properties, SpaceRecord, key_at, position_of, spaces_of};
use crate::layout::key::{SpaceToken, first_key, parse_space_token};

/// Until the storage is set up, it collects properties and lets nothing go.
pub(crate) struct SstableHooks(pub(crate) Arc<OnceLock<FilterContext>>);

impl SstableHooks {
    fn now(&self) -> Option<Seconds> {
        Some(self.0.get()?.clock.expiry_seconds())
    }

    fn check_deadline(&self, is_past: impl FnOnce(&DeadlineCheck<'_>) -> bool) -> bool {
        self.0.get().is_some_and(|context| {
            is_past(&DeadlineCheck {
                deadlines: &context.catalogs.statistics.deadlines,
                rules: &context.catalogs.spaces.rules(),
                now: context.clock.purge_seconds(),
            })
        })
    }
}

impl PropertyHooks for SstableHooks {
    fn collector(&self) -> Box<dyn PropertyCollector> {
        Box::new(Collector::new(self.now()))
    }

    fn key_ranges(&self, sstable: Sstable<'_>) -> Option<Vec<Range<Vec<u8>>>> {
        let bugs = self.0.get().map(|context| context.bugs);
        if bugs.is_some_and(|bugs| injected_bug!(bugs, LossSpansOtherSpaces)) {
            return None;
        }
        let records = Properties::parse(sstable.properties)?.spaces(spaces_of(&sstable));
        let ranges = records.map(|SpaceRecord { spaces, .. }| {
            let end = match spaces.end().0.checked_add(1) {
                Some(next) => next.to_be_bytes().to_vec(),
                None => [sstable.last_key, &[0]].concat(),
            };
            // The token ranges of the space before end there, so a shorter key would put that space into the loss.
            first_key(SpaceToken::new(*spaces.start(), Token::MIN))..end
        });
        Some(ranges.collect())
    }

    /// A write time from the future would keep its SSTable in the newest window, where it is merged again and again.
    fn time_window(&self, sstable: Sstable<'_>, window_seconds: u64) -> Option<i64> {
        let properties = Properties::parse(sstable.properties)?;
        // Static rows and partition deletions say nothing of time, and may outlast their window.
        let records = properties.spaces(spaces_of(&sstable));
        let records = records.filter(|record| record.rows.max_timestamp != WriteTime::MIN);
        let latest = records.map(|record| record.window_timestamp).max()?;
        let written_at = Some(properties.written_at).filter(|second| *second != Seconds::MIN);
        let latest = (latest != WriteTime::MIN).then(|| latest.seconds());
        let second = latest
            .into_iter()
            .chain(written_at.or_else(|| self.now()))
            .min()?;
        second
            .0
            .checked_div_euclid(i64::try_from(window_seconds).ok()?)
    }

    fn is_expired(&self, sstable: Sstable<'_>, overlapping: &mut dyn OverlappingSstables) -> bool {
        let (Some(context), Some(properties)) =
            (self.0.get(), Properties::parse(sstable.properties))
        else {
            return false;
        };
        let now = context.clock.purge_seconds();
        let mut records = properties.spaces(spaces_of(&sstable)).peekable();
        let is_expired = records.peek().is_some()
            && records.all(|record| is_purgeable(&record, context, now, overlapping));
        let partition = |key| {
            let (space, token) = parse_space_token(&key_at(position_of(key)))?;
            Some(SpaceToken::new(space, token))
        };
        if is_expired
            && let Some((first, last)) =
                partition(sstable.first_key).zip(partition(sstable.last_key))
        {
            context
                .catalogs
                .statistics
                .large_data
                .lock()
                .note_expired(first..=last.max(first));
            context.catalogs.statistics.wake_worker();
        }
        is_expired
    }

    fn is_worth_compacting(&self, sstables: &[Sstable<'_>]) -> bool {
        self.is_worth_merging(sstables, 0, None)
    }

    fn hidden_bytes_max(&self, sstables: &[Sstable<'_>]) -> u64 {
        hidden_bytes_max(sstables)
    }

    /// The rows of a window expire within its length, so only after two of them does something keep its files.
    fn is_worth_merging(
        &self,
        sstables: &[Sstable<'_>],
        hidden_bytes: u64,
        window_seconds: Option<u64>,
    ) -> bool {
        let delay_s = u32::try_from(window_seconds.unwrap_or(0).saturating_mul(2));
        self.0.get().is_some_and(|context| {
            let estimate = GarbageEstimate::new(&context.catalogs.statistics);
            let mut estimate = estimate.earlier_by(delay_s.unwrap_or(u32::MAX));
            estimate.is_worth_merging(sstables, hidden_bytes)
        })
    }

    fn is_overdue(&self, sstables: &[Sstable<'_>], window_seconds: u64) -> bool {
        self.is_worth_merging(sstables, 0, Some(window_seconds))
    }

    fn is_past_deadline(
        &self,
        range_start: &[u8],
        sstable: Sstable<'_>,
        older: &[Sstable<'_>],
        may_hide: bool,
    ) -> bool {
        let phase = crc32fast::hash(range_start);
        self.check_deadline(|check| check.of_sstable(phase, &sstable, older, may_hide))
    }

    fn is_file_past_deadline(
        &self,
        sstable: Sstable<'_>,
        first_key: &[u8],
        last_key: &[u8],
    ) -> bool {
        self.check_deadline(|check| check.of_file(&sstable, first_key, last_key))
    }
}

/// Whether a compaction would purge every row of the record.
fn is_purgeable(
    record: &SpaceRecord,
    context: &FilterContext,
    now: Seconds,
    overlapping: &mut dyn OverlappingSstables,
) -> bool {
    let SpaceRecord { spaces, rows, .. } = record;
    // Among several spaces there may be one whose table nobody has described yet.
    let space = *spaces.start();
    if space != *spaces.end() || record.has_other_entries || rows.latest_expiry > now {
        return false;
    }
    // The watermark comes first: a flush that has dropped its pin since is among the overlapping SSTables.
    let watermark = context.catalogs.watermarks.watermark(space);
    let rules = context.catalogs.spaces.rules();
    let policy = rules.policy(space, now, watermark);
    let mut has_shadowed_rows = |other: Sstable<'_>| {
        Properties::parse(other.properties).is_none_or(|other| {
            let other = other.rows(space);
            other.reaches_back_to(rows.max_timestamp) && other.latest_expiry > policy.now
        })
    };
    rows.latest_expiry <= policy.now
        && policy.can_purge(rows.max_timestamp, rows.latest_deletion)
        && (rules.is_append_only(space)
            || injected_bug!(context.bugs, ExpireWithoutOverlaps)
            || !overlapping.any(&mut has_shadowed_rows))
}

#[cfg(test)]
mod tests {
    use cql_mutation::RowBuilder;
    use cql_schema::ColumnNumber;
    use cql_types::{PartitionKey, Space, Token};

    use super::*;
    use crate::layout::key::PartitionPrefix;

    fn key(token: i64) -> Vec<u8> {
        let key = PartitionKey::from_slice(b"a\0b").unwrap();
        let prefix = PartitionPrefix::new(Space(2_000), Token(token), &key);
        prefix.row(&[]).to_vec()
    }

    /// The properties, at second 1,000, of a row for each token and second of writing.
    fn collect(rows: &[(i64, i64)]) -> Vec<u8> {
        let mut collector = Box::new(Collector::new(Some(Seconds(1_000))));
        for &(token, second) in rows {
            let mut row = RowBuilder::new();
            row.set(ColumnNumber(0), WriteTime(second * 1_000_000), &[7]);
            let row = row.finish();
            collector.add(&key(token), Some(row.as_bytes()));
        }
        collector.finish()
    }

    #[test]
    fn write_times_from_the_future_do_not_choose_the_window() {
        let window = |properties: &[u8]| {
            let sstable = Sstable {
                first_key: &key(0),
                last_key: &key(1),
                disk_bytes: 1,
                properties,
            };
            SstableHooks(Arc::default()).time_window(sstable, 100)
        };
        assert_eq!(window(&collect(&[(0, 900), (1, 5_000)])), Some(9));
        assert_eq!(window(&collect(&[(1, 5_000)])), Some(10));
        assert_eq!(window(&[]), None);
    }
}
