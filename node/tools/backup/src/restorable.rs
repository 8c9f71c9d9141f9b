//! The times that a location can restore, and its gaps, for `messina backup list`.

use std::collections::{BTreeMap, BTreeSet};

use node_archive::{Base, Cause, Gap, Index, Scope, Span, span_line, span_period, span_time};
use node_backup_format::BackupId;
use node_env::ColdFromIter as _;
use node_repository::{Error, Repository};
use node_snapshot::Id;

/// Nodes upload at different moments, so a chain that ends so shortly before the latest one is not behind.
const UPLOAD_LAG_MICROS: i64 = 60_000_000;

const AFTER_RESTORE: &str = "not restorable for a table that a restore has loaded; for others, try `restore NAME --from LOCATION --at TIME --dry-run`";

fn gap_line(gap: &Gap) -> String {
    let times = match (gap.from, gap.until) {
        (i64::MIN, i64::MAX) => "always".to_owned(),
        (i64::MIN, until) => format!("until {}", span_time(until)),
        (from, i64::MAX) => format!("since {}", span_time(from)),
        (from, until) => format!("{} to {}", span_time(from), span_time(until)),
    };
    let node = if gap.address.is_empty() {
        gap.host.uuid().to_string()
    } else {
        gap.address.clone()
    };
    format!("  {times}  node {node}: {}", gap.cause)
}

/// The gaps, without the ends of the chains that are up to date.
fn notable_gaps(span: &Span) -> Vec<&Gap> {
    let is_end = |gap: &Gap| gap.cause == Cause::Pending && gap.until == i64::MAX;
    let mut latest = BTreeMap::<Id, i64>::new();
    for (timeline, gap) in span.gaps.iter().filter(|(_, gap)| is_end(gap)) {
        let end = latest.entry(*timeline).or_insert(gap.from);
        *end = gap.from.max(*end);
    }
    let is_current = |timeline: &Id, gap: &Gap| {
        let end = latest.get(timeline).copied().unwrap_or(i64::MAX);
        is_end(gap) && gap.from != i64::MIN && gap.from >= end.saturating_sub(UPLOAD_LAG_MICROS)
    };
    let notable = span
        .gaps
        .iter()
        .filter(|(timeline, gap)| !is_current(timeline, gap));
    notable.map(|(_, gap)| gap).collect()
}

/// `untouched` is the span of the tables that no restore has loaded.
fn span_lines(span: &Span, untouched: &Span, backups: &[(BackupId, Base)]) -> Vec<String> {
    let (ids, bases): (Vec<BackupId>, Vec<Base>) = backups.iter().copied().unzip();
    let (merged, gaps) = (span.merged(&bases), notable_gaps(span));
    let mut lines = vec![String::new(), "Restorable times:".to_owned()];
    let mut last_end = None::<i64>;
    for (from, until, coverage) in merged {
        if let Some(end) = last_end.filter(|end| *end < from) {
            let cause = if untouched.choose(end, &bases).is_some() {
                AFTER_RESTORE
            } else if gaps.iter().any(|gap| gap.from <= end && end <= gap.until) {
                "not restorable: the archive has gaps"
            } else {
                "not restorable: writes were not archived, or a recovery or take-over needed a new backup"
            };
            lines.push(format!("  {}  {cause}", span_period(end, from)));
        }
        lines.push(span_line((from, until, coverage), &ids));
        last_end = Some(until);
    }
    // Until the backup that follows a restore, the list would stop without a reason.
    let end = last_end.or_else(|| untouched.intervals.first().map(|one| one.from));
    let last = untouched.intervals.iter().map(|one| one.until).max();
    match end.zip(last) {
        Some((end, last)) if end < last => {
            lines.push(format!("  {}  {AFTER_RESTORE}", span_period(end, last)));
        }
        Some(_) => {}
        None => lines.push(
            "  none yet: the nodes have not archived the writes that follow a backup".to_owned(),
        ),
    }
    if !gaps.is_empty() {
        lines.push("Gaps:".to_owned());
        lines.extend(gaps.into_iter().map(gap_line));
    }
    lines
}

/// Returns no lines if no backup was taken while writes were archived.
pub(crate) async fn lines(
    repository: &Repository,
    backups: &[(BackupId, Base)],
) -> Result<Vec<String>, Error> {
    let bases = Vec::from_iter(backups.iter().map(|(_, base)| *base));
    if bases.is_empty() {
        return Ok(Vec::new());
    }
    let mut indexes = Vec::new();
    for timeline in BTreeSet::cold_from_iter(bases.iter().map(|base| base.timeline)) {
        indexes.push(Index::load(repository, timeline).await?);
    }
    let span = Span::of(&indexes, &bases, &Scope::default());
    let untouched = Span::of(&indexes, &bases, &Scope::of_no_table());
    let mut lines = span_lines(&span, &untouched, backups);
    let bad = indexes.iter().flat_map(Index::bad_members);
    lines.extend(bad.map(|error| {
        format!(
            "Not restorable from this file until the first backup after its replacement: {error}"
        )
    }));
    Ok(lines)
}

#[cfg(test)]
mod tests {
    use node_archive::Interval;

    use super::*;

    fn backups(is_whole: bool) -> [(BackupId, Base); 1] {
        let base = Base {
            timeline: Id(1),
            begin: 0,
            end: 0,
            group0_time: 0,
            is_whole,
            lacks_cut: false,
        };
        [(BackupId::parse("20270104T000000.412Z").unwrap(), base)]
    }

    #[test]
    fn a_time_that_only_a_partial_backup_covers_names_that_backup() {
        let span = Span {
            intervals: vec![Interval {
                base: 0,
                from: 0,
                until: 1_000_000,
                is_complete: true,
            }],
            gaps: Vec::new(),
        };
        let text = span_lines(&span, &span, &backups(false)).join("\n");
        assert!(
            text.ends_with("Z  without what backup 20270104T000000.412Z lacks"),
            "{text}"
        );
    }

    #[test]
    fn the_times_after_a_restore_are_not_denied_for_other_tables() {
        let span = |seconds: &[(i64, i64)]| Span {
            intervals: Vec::from_iter(seconds.iter().map(|&(from, until)| Interval {
                base: 0,
                from: from * 1_000_000,
                until: until * 1_000_000,
                is_complete: true,
            })),
            gaps: Vec::new(),
        };
        let lines = span_lines(&span(&[(1, 2), (3, 4)]), &span(&[(1, 9)]), &backups(true));
        let text = lines.join("\n").replace("1970-01-01T00:", "");
        for period in ["00:02.000Z to 00:02.999Z", "00:04.000Z to 00:08.999Z"] {
            let line = format!("{period}  {AFTER_RESTORE}");
            assert!(text.contains(&line), "{text}");
        }
    }

    #[test]
    fn each_gap_has_its_cause_and_a_current_chain_is_none() {
        let micros = |seconds: i64| seconds.saturating_mul(1_000_000);
        let interval = |from, until, is_complete| Interval {
            base: 0,
            from: micros(from),
            until: micros(until),
            is_complete,
        };
        let gap = |address: &str, from, until, cause| {
            let gap = Gap {
                host: Id(2),
                address: address.to_owned(),
                from: micros(from),
                until: micros(until),
                cause,
            };
            (Id(1), gap)
        };
        let span = Span {
            intervals: vec![interval(1, 2, true), interval(5, 200, false)],
            gaps: vec![
                gap("a", 2, 3, Cause::Disk),
                gap("b", 5, i64::MAX, Cause::Pending),
                gap("c", 200, i64::MAX, Cause::Pending),
            ],
        };
        assert_eq!(
            span_lines(&span, &span, &backups(true))
                .join("\n")
                .replace("1970-01-01T00:", ""),
            "
Restorable times:
  00:01.000Z to 00:01.999Z  all writes
  00:02.000Z to 00:04.999Z  not restorable: the archive has gaps
  00:05.000Z to 03:19.999Z  at least the writes at QUORUM
Gaps:
  00:02.000Z to 00:03.000Z  node a: the node could not write or read its spool
  since 00:05.000Z  node b: the node has not uploaded these writes"
        );
    }
}
