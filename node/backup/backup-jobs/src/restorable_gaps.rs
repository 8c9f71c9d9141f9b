//! The times between the oldest base backup and the last restorable time at which a restore of a table would fail.

use std::collections::{BTreeMap, BTreeSet};

use node_archive::Index;
use node_backup_format::Backups;
use node_backup_format::restore::Failure;
use node_cluster::backups::RestoreGap;
use node_env::{ColdFromIter as _, ColdSort as _, Deadline};
use node_snapshot::{Catalog, Id, SavedTable};

use crate::restore_bases::{BaseBackups, LOADED_ROWS};
use crate::restore_time::read_schema;

const BEING_RESTORED: &str = "a restore is loading its rows";
const BEING_COPIED: &str = "a standby's follower is copying its rows";
const NOT_COVERED: &str = "no backup that can be read is followed by the writes of these times";
const UNCHECKED: &str = "these times may be restorable, but the check ran out of time before it had read their backups and schemas";
const SEVERAL: &str = "several gaps lie in these times; a restore of one of them says why";

/// A check has so many gaps, and each names so many tables. All nodes get it again and again.
const GAPS_MAX: usize = 16;
const NAMED_MAX: usize = 8;

/// The first time and the one after the last, in microseconds since 1970.
type Times = (i64, i64);

const ALL_TIMES: Times = (i64::MIN, i64::MAX);

/// The times at which a restore of one table would succeed, over all timelines.
#[derive(Clone, Default)]
pub(crate) struct TableSpan {
    /// The times of the bases whose objects were listed.
    covered: Vec<Times>,
    /// Where those end, and why.
    ends: Vec<(i64, String)>,
    /// The times that their schema rules out, and why.
    excepted: Vec<(Times, String)>,
    /// The first time whose schema has the table, or cannot be read.
    exists_from: Option<i64>,
}

/// The tables of an archived schema that may have only a part of their rows, each with the reason.
pub(crate) fn partial_tables(catalog: &Catalog) -> BTreeMap<Id, &'static str> {
    BTreeMap::cold_from_iter(catalog.tables.iter().filter_map(|table| {
        let restore = table.restore.map(|_| BEING_RESTORED);
        let copy = table.is_being_copied.then_some(BEING_COPIED);
        Some((table.id, restore.or(copy)?))
    }))
}

/// The parts of some times that lie in none of `covered`.
fn uncovered(covered: &[Times], (mut next, end): Times) -> Vec<Times> {
    let (mut covered, mut parts) = (covered.to_vec(), Vec::new());
    covered.cold_sort_by_key(|one| one.0);
    for (from, until) in covered.into_iter().chain([(end, end)]) {
        if next < from.min(end) {
            parts.push((next, from.min(end)));
        }
        next = next.max(until);
    }
    parts
}

impl TableSpan {
    /// The parts of some times that it lacks, each with the reason.
    pub(crate) fn gaps_in(&self, times: Times) -> Vec<(Times, String)> {
        let mut gaps = Vec::new();
        for gap in uncovered(&self.covered, times) {
            let earlier = self.ends.iter().filter(|end| end.0 <= gap.0);
            let last = earlier.max_by_key(|end| end.0);
            let why = last.map_or(NOT_COVERED, |end| end.1.as_str());
            gaps.push((gap, why.to_owned()));
        }
        for ((from, until), why) in &self.excepted {
            let gap = (times.0.max(*from), times.1.min(*until));
            if gap.0 < gap.1 {
                gaps.push((gap, why.clone()));
            }
        }
        gaps
    }

    /// Whether a result of [`Self::gaps_in`] has times that were to be restorable, and are known not to be.
    pub(crate) fn is_loss(&self, (_, until): Times, why: &str) -> bool {
        let is_explained = [BEING_RESTORED, BEING_COPIED, LOADED_ROWS, UNCHECKED]
            .into_iter()
            .any(|text| why.starts_with(text));
        !is_explained && self.exists_from.is_some_and(|from| from < until)
    }

    fn note_existence(&mut self, time: i64) {
        self.exists_from = Some(self.exists_from.map_or(time, |from| from.min(time)));
    }

    /// The schemas are read from the newest on, so times join those of the last call from below.
    fn except(&mut self, times: Times, why: &str) {
        match self.excepted.last_mut() {
            Some((last, same)) if last.0 == times.1 && same.as_str() == why => last.0 = times.0,
            Some(_) | None => self.excepted.push((times, why.to_owned())),
        }
    }
}

/// The span of a table in one timeline, and the oldest base that would add to it if its objects were listed.
fn listed_span(
    all: &BaseBackups,
    (timeline, index): (Id, &Index),
    table: &SavedTable,
) -> (TableSpan, Option<usize>) {
    let (mut span, mut unlisted) = (TableSpan::default(), Vec::new());
    for one in all.span_of(index, &[table], false).intervals {
        if all.is_listed(one.base) {
            span.covered.push((one.from, one.until));
        } else {
            unlisted.push(one);
        }
    }
    let own = all.bases.iter().filter(|base| base.timeline == timeline);
    let (first_end, mut wanted) = (own.map(|base| base.end).min(), None);
    for (from, until) in uncovered(&span.covered, ALL_TIMES) {
        let mut others = unlisted.iter();
        let other = others.find(|one| one.from < until && from < one.until);
        wanted = wanted.or(other.map(|one| one.base));
        let why = other.map(|_| UNCHECKED.to_owned()).or_else(|| {
            let time = from.max(first_end?);
            all.obstacle(index, all.newest_base(timeline, time)?, time, table)
        });
        let why = why.unwrap_or_else(|| NOT_COVERED.to_owned());
        span.ends.push((from, why));
    }
    (span, wanted)
}

/// Adds a timeline to the spans of the tables. What is not read by the deadline counts as a gap.
///
/// A restore passes over a base that has lost objects, so one intact base is enough for a time. While the archive is complete,
/// the first one has all times, and no other is listed.
pub(crate) async fn add_timeline(
    backups: &Backups,
    all: &mut BaseBackups,
    (timeline, index): (Id, &Index),
    tables: &[&SavedTable],
    spans: &mut [TableSpan],
    deadline: Deadline,
) -> Result<(), Failure> {
    let found = loop {
        let found = all.for_each_table(index, tables, |table| {
            listed_span(all, (timeline, index), table)
        });
        let wanted = found.iter().filter_map(|one| one.1).min();
        let Some(position) = wanted.filter(|_| !deadline.has_passed()) else {
            break found;
        };
        all.finds_loss(backups, position).await?;
    };
    let covered = found.iter().flat_map(|one| &one.0.covered);
    let first = covered.map(|times| times.0).min();
    for (span, (more, _)) in spans.iter_mut().zip(found) {
        span.covered.extend(more.covered);
        span.ends.extend(more.ends);
    }
    let (Some(first), mut until) = (first, index.end()) else {
        return Ok(());
    };
    // The newest times matter most, so the deadline costs the oldest.
    while first < until {
        if deadline.has_passed() {
            for span in spans.iter_mut() {
                span.except((first, until), UNCHECKED);
            }
            break;
        }
        let last = until.saturating_sub(1);
        let since = index.schema_since(last);
        let from = since.max(first);
        match read_schema(backups, index, last).await? {
            Ok((catalog, _)) => {
                let partial = partial_tables(&catalog);
                let existing = BTreeSet::cold_from_iter(catalog.tables.iter().map(|one| one.id));
                for (span, table) in spans.iter_mut().zip(tables) {
                    if existing.contains(&table.id) {
                        span.note_existence(since);
                    }
                    if let Some(why) = partial.get(&table.id) {
                        span.except((from, until), why);
                    }
                }
            }
            Err(why) => {
                for span in spans.iter_mut() {
                    span.note_existence(from);
                    span.except((from, until), &why);
                }
            }
        }
        until = from;
    }
    Ok(())
}

/// The gaps of the tables, each between the full name of its table and whether it is a loss, as a check at `now` reports them.
/// They grow to whole milliseconds, and the oldest are joined if there are too many, so no time of a gap is ever left out.
pub(crate) fn summarize(gaps: Vec<(String, Times, String, bool)>, now: i64) -> Vec<RestoreGap> {
    let mut alike = BTreeMap::<(i64, i64, String), (BTreeSet<String>, bool)>::new();
    for (table, (from, until), why, is_loss) in gaps {
        let (from, until) = (from.div_euclid(1_000), until.saturating_add(998));
        let key = (from, until.div_euclid(1_000), why);
        let entry = alike.entry(key).or_default();
        entry.0.insert(table);
        entry.1 |= is_loss;
    }
    while alike.len() > GAPS_MAX
        && let Some(((from, until, _), (tables, is_loss))) = alike.pop_first()
        && let Some(((_, next_until, _), (more, is_next_loss))) = alike.pop_first()
    {
        let key = (from, until.max(next_until), SEVERAL.to_owned());
        let entry = alike.entry(key).or_default();
        entry.0.extend(tables.into_iter().chain(more));
        entry.1 |= is_loss || is_next_loss;
    }
    let mut reported = Vec::new();
    for ((from, until, reason), (tables, is_loss)) in alike {
        reported.push(RestoreGap {
            from,
            until,
            table_count: tables.len(),
            tables: tables.into_iter().take(NAMED_MAX).collect(),
            reason,
            found_at: is_loss.then_some(now),
        });
    }
    reported
}

/// Gives each loss that an earlier check had found the time of that. A prune moves the beginning of a gap, but not its end.
pub(crate) fn keep_found_times(gaps: &mut [RestoreGap], earlier: &[RestoreGap]) {
    for gap in gaps.iter_mut().filter(|gap| gap.found_at.is_some()) {
        let until = gap.until;
        let same = earlier
            .iter()
            .filter(|old| (old.from..=old.until).contains(&until));
        gap.found_at = same.filter_map(|old| old.found_at).max().or(gap.found_at);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_lies_between_two_bases_or_has_a_bad_schema() {
        let mut span = TableSpan {
            covered: vec![(50, 90), (10, 20), (15, 30)],
            ends: vec![(30, "lost writes".to_owned())],
            excepted: Vec::new(),
            exists_from: None,
        };
        span.except((70, 200), "no schema");
        span.except((60, 70), "no schema");
        let expected = [
            ((5, 10), NOT_COVERED),
            ((30, 50), "lost writes"),
            ((60, 80), "no schema"),
        ];
        let expected = expected.map(|(times, why)| (times, why.to_owned()));
        assert_eq!(span.gaps_in((5, 80)), expected);
        assert!(span.gaps_in((10, 30)).is_empty());
    }

    #[test]
    fn too_many_gaps_are_joined_and_none_is_left_out() {
        let mut gaps = Vec::new();
        for second in 0..40_i64 {
            let times = (second * 1_000_000 + 500, second * 1_000_000 + 1_002);
            for table in 0..10 {
                gaps.push((format!("k.t{table}"), times, "why".to_owned(), second == 0));
            }
        }
        let reported = summarize(gaps, 7);
        assert_eq!(reported.len(), GAPS_MAX);
        let (first, last) = (reported.first().unwrap(), reported.last().unwrap());
        assert_eq!((first.from, first.until), (0, 24_002));
        assert_eq!((last.from, last.until), (39_000, 39_002));
        assert_eq!((last.tables.len(), last.table_count), (NAMED_MAX, 10));
        assert_eq!((first.found_at, last.found_at), (Some(7), None));
    }

    #[test]
    fn a_restore_a_copy_or_the_creation_of_a_table_is_no_loss() {
        let mut span = TableSpan::default();
        span.note_existence(50);
        assert!(span.is_loss((40, 60), NOT_COVERED) && !span.is_loss((40, 50), NOT_COVERED));
        for why in [BEING_RESTORED, BEING_COPIED, LOADED_ROWS, UNCHECKED] {
            assert!(!span.is_loss((60, 70), why));
        }
    }

    #[test]
    fn a_loss_is_found_only_once() {
        let loss = |times: Times| ("k.t".to_owned(), times, "why".to_owned(), true);
        let earlier = summarize(vec![loss((1_000, 5_000))], 7);
        let mut gaps = summarize(vec![loss((2_000, 5_000)), loss((8_000, 9_000))], 9);
        keep_found_times(&mut gaps, &earlier);
        let found = Vec::from_iter(gaps.iter().map(|gap| gap.found_at));
        assert_eq!(found, [Some(7), Some(9)]);
    }
}
