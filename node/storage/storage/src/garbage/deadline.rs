//! Decides what is past the [deadline](crate::spaces::deadlines) for deleted data.
//!
//! All that it needs is stored, so a restart changes only the age of SSTables from the future. Each rule needs data that was
//! written before the current period, so a compaction ends it for that period even if it frees nothing.

use std::ops::RangeInclusive;

use backend::Sstable;
use cql_types::{Seconds, Space, WriteTime};

use crate::engine::properties::format::{
    BucketRecord, Properties, SpaceRecord, space_of, spaces_of,
};
use crate::index::layout::IndexId;
use crate::spaces::deadlines::{Deadlines, period_start};
use crate::spaces::rules::SpaceRules;
use crate::statistics::earliest::Earliest;
use crate::statistics::erasure::{ANY_TABLE, Erasure};

/// A merge that is in progress when a period begins may write for one such part of it. As much of the last period is left for
/// the engine to forget the files that it has removed.
const MERGE_SHARE: u32 = 8;

/// The deadlines at one moment.
pub(crate) struct DeadlineCheck<'a> {
    pub(crate) deadlines: &'a Deadlines,
    pub(crate) rules: &'a SpaceRules,
    pub(crate) now: Seconds,
}

impl DeadlineCheck<'_> {
    /// As [`backend::PropertyHooks::is_past_deadline`].
    pub(super) fn of_sstable(
        &self,
        phase: u32,
        sstable: &Sstable<'_>,
        older: &[Sstable<'_>],
        may_hide: bool,
    ) -> bool {
        let Some(properties) = Properties::parse(sstable.properties) else {
            return false;
        };
        let (spaces, written_at) = (spaces_of(sstable), self.written_at(properties));
        let older = older
            .iter()
            .filter_map(|it| Properties::parse(it.properties));
        let oldest = older
            .map(|it| self.written_at(it))
            .fold(written_at, Ord::min);
        // Each space of a record whose current period began after all that, with the period and its start.
        let due = |spaces: &RangeInclusive<Space>| {
            let periods = self
                .periods(spaces, sstable.first_key, sstable.last_key)
                .into_iter();
            let starts = periods.map(|(space, period_s)| {
                (space, period_s, period_start(self.now, period_s, phase))
            });
            starts.filter(|(_, _, start)| oldest < *start)
        };
        let by_record = |record: SpaceRecord| {
            due(&record.spaces).any(|(space, period_s, start)| {
                may_hide && written_at < start.after(period_s / MERGE_SHARE)
                    || self.has_dropped_column(space, (written_at, period_s, start), Some(&record))
            })
        };
        let by_bucket = |BucketRecord { spaces, bucket }| {
            due(&spaces).any(|(space, period_s, start)| {
                // The watermark is left out, since the memtables of that time have been flushed.
                let policy = self
                    .rules
                    .policy(space, start.before(period_s), WriteTime::MAX);
                let is_purgeable = match Earliest::of_bucket(&bucket) {
                    Some(earliest) => earliest.is_purgeable(&policy),
                    None => bucket.purgeable_bytes(&policy) > 0,
                };
                is_purgeable && (space == Space::POSTINGS || self.rules.gc_grace_s(space).is_some())
            })
        };
        properties.spaces(spaces.clone()).any(by_record)
            || properties.buckets(spaces).any(by_bucket)
    }

    /// As [`backend::PropertyHooks::is_file_past_deadline`].
    pub(super) fn of_file(&self, sstable: &Sstable<'_>, first_key: &[u8], last_key: &[u8]) -> bool {
        let period_s = if first_key.is_empty() {
            self.deadlines.shortest_period_s()
        } else {
            let periods = self.periods(
                &(space_of(first_key)..=space_of(last_key)),
                first_key,
                last_key,
            );
            periods.into_iter().map(|(_, period_s)| period_s).min()
        };
        let properties = Properties::parse(sstable.properties);
        (period_s.zip(properties)).is_some_and(|(period_s, it)| {
            self.written_at(it).after(period_s - period_s / MERGE_SHARE) <= self.now
        })
    }

    /// Whether an engine without table properties needs a major compaction.
    pub(crate) fn of_node(&self, phase: u32, erasure: &Erasure) -> bool {
        erasure.pending.iter().any(|(&space, earliest)| {
            let period_s = match space {
                ANY_TABLE => self.deadlines.shortest_period_s(),
                _ => self
                    .rules
                    .gc_grace_s(space)
                    .and(self.deadlines.period_s(space)),
            };
            period_s.is_some_and(|period_s| {
                let (start, last) = (period_start(self.now, period_s, phase), erasure.last_major);
                let policy = self.rules.policy(space, start, WriteTime::MAX);
                last < start && earliest.is_purgeable(&policy)
                    || self.has_dropped_column(space, (last, period_s, start), None)
            })
        })
    }

    fn written_at(&self, properties: Properties<'_>) -> Seconds {
        self.deadlines.written_by(properties.written_at, self.now)
    }

    /// The spaces with a deadline, and their periods. What lies behind the tables counts as [`Space::POSTINGS`].
    fn periods(
        &self,
        spaces: &RangeInclusive<Space>,
        first_key: &[u8],
        last_key: &[u8],
    ) -> Vec<(Space, u32)> {
        let mut periods = self.deadlines.periods(spaces);
        if *spaces.end() >= Space::POSTINGS {
            let index = |key| IndexId::of_key(key).filter(|_| space_of(key) == Space::POSTINGS);
            let period_s = match index(first_key).zip(index(last_key)) {
                Some((first, last)) => {
                    let indexed = self.deadlines.periods(&(first.space..=last.space));
                    indexed.into_iter().map(|(_, period_s)| period_s).min()
                }
                None => self.deadlines.shortest_period_s(),
            };
            periods.extend(period_s.map(|period_s| (Space::POSTINGS, period_s)));
        }
        periods
    }

    /// Whether rows may have values of a column that was dropped a period before `start`. Flushes keep such values, so they
    /// may be written for a period after the drop.
    fn has_dropped_column(
        &self,
        space: Space,
        (written_at, period_s, start): (Seconds, u32, Seconds),
        record: Option<&SpaceRecord>,
    ) -> bool {
        self.rules
            .dropped_columns(space)
            .iter()
            .any(|(number, until)| {
                let may_have = |SpaceRecord {
                                    rows,
                                    has_other_entries,
                                    ..
                                }: &SpaceRecord| {
                    let columns = rows.simple_columns | rows.complex_columns;
                    let has_column = columns
                        .checked_shr(number.0.into())
                        .is_none_or(|bits| bits & 1 == 1);
                    *has_other_entries || has_column && rows.reaches_back_to(*until)
                };
                let flushed = until.seconds().after(period_s);
                written_at < flushed && flushed <= start && record.is_none_or(may_have)
            })
    }
}

#[cfg(test)]
mod tests {
    use backend::PropertyCollector as _;
    use cql_mutation::RowBuilder;
    use cql_schema::{ColumnNumber, TableOptions};
    use cql_types::{PartitionKey, Token};

    use super::*;
    use crate::engine::properties::collector::Collector;
    use crate::layout::key::PartitionPrefix;

    #[test]
    fn an_sstable_from_the_future_ages_from_when_it_is_first_seen() {
        let (deadlines, rules) = (Deadlines::new(true), SpaceRules::default());
        let (space, key) = (Space(2_000), PartitionKey::from_slice(b"a").unwrap());
        deadlines.define(space, &TableOptions::default());
        let period_s = deadlines.period_s(space).unwrap();
        let first_seen = Seconds(1_000_000_000);
        let key = PartitionPrefix::new(space, Token(0), &key)
            .row(&[])
            .to_vec();
        let mut row = RowBuilder::new();
        row.set(ColumnNumber(0), WriteTime(1), &[7]);
        let mut collector = Box::new(Collector::new(Some(first_seen.after(100 * period_s))));
        collector.add(&key, Some(row.finish().as_bytes()));
        let properties = collector.finish();
        let sstable = Sstable {
            first_key: &key,
            last_key: &key,
            disk_bytes: 1,
            properties: &properties,
        };
        let is_past = |now| {
            let check = DeadlineCheck {
                deadlines: &deadlines,
                rules: &rules,
                now,
            };
            [
                check.of_sstable(0, &sstable, &[], true),
                check.of_file(&sstable, &key, &key),
            ]
        };
        assert_eq!(is_past(first_seen), [false; 2]);
        assert_eq!(is_past(first_seen.after(period_s)), [true; 2]);
    }
}
