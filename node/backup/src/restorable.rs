//! The times that a location can restore, and its gaps, for `messina backup list`.

use std::collections::{BTreeMap, BTreeSet};

use node_archive::{Base, Cause, Coverage, Gap, Index, Scope, Span};
use node_backup_format::BackupId;
use node_repository::{Error, Repository};
use node_snapshot::Id;

/// Nodes upload at different moments, so a chain that ends so shortly before the latest one is not behind.
const UPLOAD_LAG_MICROS: i64 = 60_000_000;

/// A time in microseconds, rounded down to milliseconds.
fn time(micros: i64) -> String {
    jiff::Timestamp::from_millisecond(micros.div_euclid(1_000)).map_or_else(
        |_| "an unknown time".to_owned(),
        |time| format!("{time:.3}"),
    )
}

/// Both ends of the text lie within the times from `from` to before `until`.
fn period(from: i64, until: i64) -> String {
    format!(
        "{} to {}",
        time(from.saturating_add(999)),
        time(until.saturating_sub(1))
    )
}

fn gap_line(gap: &Gap) -> String {
    let times = match (gap.from, gap.until) {
        (i64::MIN, i64::MAX) => "always".to_owned(),
        (i64::MIN, until) => format!("until {}", time(until)),
        (from, i64::MAX) => format!("since {}", time(from)),
        (from, until) => format!("{} to {}", time(from), time(until)),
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

fn coverage_text(coverage: Coverage, backups: &[(BackupId, Base)]) -> String {
    let partial = coverage.partial_base.and_then(|base| backups.get(base));
    match (partial, coverage.is_complete) {
        (None, true) => "all writes".to_owned(),
        (None, false) => "at least the writes at QUORUM".to_owned(),
        (Some((id, _)), true) => format!("without what backup {id} lacks"),
        (Some((id, _)), false) => {
            format!("without what backup {id} lacks, and later writes below QUORUM may be missing")
        }
    }
}

fn span_lines(span: &Span, backups: &[(BackupId, Base)]) -> Vec<String> {
    let bases = Vec::from_iter(backups.iter().map(|(_, base)| *base));
    let (merged, gaps) = (span.merged(&bases), notable_gaps(span));
    let mut lines = vec![String::new(), "Restorable times:".to_owned()];
    if merged.is_empty() {
        lines.push(
            "  none yet: the nodes have not archived the writes that follow a backup".to_owned(),
        );
    }
    let mut last_end = None::<i64>;
    for (from, until, coverage) in merged {
        if let Some(end) = last_end.filter(|end| *end < from) {
            let cause = if gaps.iter().any(|gap| gap.from <= end && end <= gap.until) {
                "the archive has gaps"
            } else {
                "writes were not archived, or a restore, recovery or take-over needed a new backup"
            };
            lines.push(format!("  {}  not restorable: {cause}", period(end, from)));
        }
        let writes = coverage_text(coverage, backups);
        lines.push(format!("  {}  {writes}", period(from, until)));
        last_end = Some(until);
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
    for timeline in BTreeSet::from_iter(bases.iter().map(|base| base.timeline)) {
        indexes.push(Index::load(repository, timeline).await?);
    }
    let span = Span::of(&indexes, &bases, &Scope::default());
    Ok(span_lines(&span, backups))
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
            is_whole,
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
        let text = span_lines(&span, &backups(false)).join("\n");
        assert!(
            text.ends_with("Z  without what backup 20270104T000000.412Z lacks"),
            "{text}"
        );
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
            span_lines(&span, &backups(true))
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
