//! The schedule of backups as a text for the operator. Pure.

use cql_types::escape_controls;
use node_archive::span_time;
use node_nodetool::remote::{BackupCheck, BackupGap, BackupOutcome, BackupSchedule, size};

/// A time in milliseconds since 1970, as in `2026-12-27T09:30:00Z`.
fn time(millis: i64) -> String {
    jiff::Timestamp::from_millisecond(millis)
        .map_or_else(|_| millis.to_string(), |time| format!("{time:.0}"))
}

/// The same with milliseconds, for a time that `--at` must take as it is.
fn exact_time(millis: i64) -> String {
    span_time(millis.saturating_mul(1_000))
}

/// A duration as the flags take it.
fn duration(seconds: u32) -> String {
    let units = [(86_400, "d"), (3_600, "h"), (60, "m")];
    let unit = units
        .into_iter()
        .find(|(length, _)| seconds.is_multiple_of(*length));
    let (length, letter) = unit.unwrap_or((1, "s"));
    format!("{}{letter}", seconds / length)
}

fn state(schedule: &BackupSchedule) -> String {
    match &schedule.suspension {
        Some(why) => format!(
            "suspended: {why}. If no other cluster uses the location, run `messina backup schedule resume --take-over`"
        ),
        None if schedule.paused => "paused, until `messina backup schedule resume`".to_owned(),
        None => "active".to_owned(),
    }
}

fn retention(schedule: &BackupSchedule) -> String {
    match (schedule.keep, schedule.keep_for_seconds.map(duration)) {
        (None, None) => "all backups".to_owned(),
        (Some(count), None) => format!("the newest {count}"),
        (None, Some(age)) => format!("for {age}"),
        (Some(count), Some(age)) => {
            format!("for {age}, and at least the newest {count}")
        }
    }
}

fn outcome(last: &BackupOutcome) -> String {
    let ended = time(last.ended_at);
    match (&last.error, last.failures) {
        (None, _) => format!("succeeded at {ended}"),
        (Some(damage), 0) => {
            format!("ended at {ended}; the last good backup was intact, but {damage}")
        }
        (Some(why), 1) => format!("failed at {ended}: {why}"),
        (Some(why), count) => format!("failed at {ended}, {count} times in a row: {why}"),
    }
}

fn restorable(check: &BackupCheck) -> String {
    let age = check.age_seconds.unwrap_or(0);
    match check.latest {
        _ if check.error.is_some() => "unknown, because the last check has failed".to_owned(),
        Some(latest) => format!("{}, {age} s ago", exact_time(latest)),
        None if check.lagging_count > 0 => "no time has all tables".to_owned(),
        None if check.earliest.is_some() => {
            "no time has all tables yet, because one was just created or restored".to_owned()
        }
        None => "no time yet".to_owned(),
    }
}

fn gap_line(gap: &BackupGap) -> String {
    let mut tables = gap.tables.join(", ");
    let more = gap.table_count.saturating_sub(gap.tables.len());
    if more > 0 {
        tables += &format!(" and {more} more");
    }
    let (from, until) = (exact_time(gap.from), exact_time(gap.until));
    format!("{from} to {until}, for {tables}: {}", gap.reason)
}

/// The rows on the last restore check.
fn check_rows(check: Option<&BackupCheck>) -> Vec<(&'static str, Option<String>)> {
    let Some(check) = check else {
        return vec![(
            "Restorable until",
            Some("unknown, because this node has heard of no check yet".to_owned()),
        )];
    };
    let mut rows = vec![
        ("Restorable from", check.earliest.map(exact_time)),
        ("Restorable until", Some(restorable(check))),
    ];
    rows.extend(check.gaps.iter().map(|gap| ("Gap", Some(gap_line(gap)))));
    for lag in &check.lagging {
        let until = lag.latest.map_or_else(
            || "has no restorable time".to_owned(),
            |latest| format!("is restorable until {}", exact_time(latest)),
        );
        let reason = lag.reason.as_ref().map(|why| format!(": {why}"));
        let line = format!("{} {until}{}", lag.table, reason.unwrap_or_default());
        rows.push(("Lagging", Some(line)));
    }
    let more = check.lagging_count.saturating_sub(check.lagging.len());
    let cut = (check.deleted_backups > 0).then(|| {
        format!(
            "it was cut: `messina backup prune` or something else has deleted {} of the backups that the schedule keeps",
            check.deleted_backups
        )
    });
    let mut ended = match &check.error {
        Some(why) => format!("failed at {}: {why}", time(check.checked_at)),
        None => time(check.checked_at),
    };
    if check.overdue {
        ended += "; the next one is overdue, so the times above may no longer hold";
    }
    rows.extend([
        ("Lagging", (more > 0).then(|| format!("and {more} more"))),
        ("Span", cut),
        ("Last check", Some(ended)),
    ]);
    rows
}

pub(crate) fn describe(schedule: Option<&BackupSchedule>) -> String {
    let Some(schedule) = schedule else {
        return "The cluster has no backup schedule. Set one with `messina backup set LOCATION --keep 30d`.".to_owned();
    };
    let good = schedule.last_good.as_ref();
    let mut last_good = good.map_or_else(
        || "none yet".to_owned(),
        |good| {
            format!(
                "{}, {}, with the data of {}",
                good.id,
                size(good.bytes),
                time(good.snapshot_time)
            )
        },
    );
    if schedule.overdue {
        last_good += "; a backup is overdue";
    }
    let point_in_time = match (&schedule.timeline, schedule.base_needed_since) {
        (None, _) => "off".to_owned(),
        (Some(_), None) => "on".to_owned(),
        (Some(_), Some(_)) if good.is_none() => "on; it begins with the first backup".to_owned(),
        (Some(_), Some(since)) => format!("on, but a new backup is needed since {}", time(since)),
    };
    let running = schedule.running.as_ref().map(|run| {
        let words = [Some(run.job.as_str()), run.backup_id.as_deref()];
        let job = Vec::from_iter(words.into_iter().flatten()).join(" ");
        let phase = run
            .phase
            .as_ref()
            .map(|phase| format!(", in phase {phase}"));
        format!(
            "{job}, since {}{}",
            time(run.started_at),
            phase.unwrap_or_default()
        )
    });
    let verification = schedule.verify_interval_seconds.map_or_else(
        || "never".to_owned(),
        |seconds| format!("every {}", duration(seconds)),
    );
    let rows = [
        ("Location", Some(schedule.location.clone())),
        ("Endpoint", schedule.endpoint.clone()),
        ("Region", schedule.region.clone()),
        (
            "Virtual-hosted",
            schedule.virtual_hosted.then(|| "yes".to_owned()),
        ),
        ("State", Some(state(schedule))),
        ("Interval", Some(duration(schedule.interval_seconds))),
        ("Keeps", Some(retention(schedule))),
        (
            "Also keeps",
            schedule
                .keep
                .map(|count| format!("all backups of the last {count} intervals")),
        ),
        ("Verifies", Some(verification)),
        ("Point-in-time", Some(point_in_time)),
        ("Requested", schedule.requested_at.map(time)),
        ("Running", running),
        ("Last good backup", Some(last_good)),
        ("Its warning", good.and_then(|good| good.warning.clone())),
        ("Last backup", schedule.last_backup.as_ref().map(outcome)),
        (
            "Last verification",
            schedule.last_verification.as_ref().map(outcome),
        ),
        ("Last prune", schedule.last_prune.as_ref().map(outcome)),
    ];
    let lines = rows
        .into_iter()
        .chain(check_rows(schedule.last_check.as_ref()))
        .filter_map(|(name, value)| Some(format!("{name:<17}  {}", escape_controls(&value?))));
    Vec::from_iter(lines).join("\n")
}

#[cfg(test)]
mod tests {
    use node_nodetool::remote::BackupLag;

    use super::*;

    #[test]
    fn a_check_with_a_first_time_does_not_deny_all_times() {
        let mut check = BackupCheck::default();
        assert_eq!(restorable(&check), "no time yet");
        check.earliest = Some(1_000);
        assert!(restorable(&check).contains("just created or restored"));
    }

    #[test]
    fn a_check_shows_its_age_and_the_tables_that_lag_and_a_failed_one_no_time() {
        let shown = |check| {
            describe(Some(&BackupSchedule {
                last_check: Some(check),
                ..BackupSchedule::default()
            }))
        };
        let text = shown(BackupCheck {
            latest: Some(1_500),
            age_seconds: Some(300),
            lagging: vec![BackupLag {
                table: "k.t".to_owned(),
                latest: Some(1_500),
                reason: Some("a gap".to_owned()),
            }],
            lagging_count: 3,
            gaps: vec![BackupGap {
                from: 1_100,
                until: 1_200,
                tables: vec!["k.u".to_owned()],
                table_count: 5,
                reason: "no schema".to_owned(),
            }],
            ..BackupCheck::default()
        });
        for expected in [
            "01.500Z, 300 s ago",
            "k.t is restorable until",
            "a gap",
            "and 2 more",
            "01.100Z to 1970-01-01T00:00:01.200Z, for k.u and 4 more: no schema",
        ] {
            assert!(text.contains(expected), "{text}");
        }
        let text = shown(BackupCheck {
            error: Some("no key".to_owned()),
            ..BackupCheck::default()
        });
        assert!(
            text.contains("unknown") && text.contains("no key"),
            "{text}"
        );
    }

    #[test]
    fn a_count_keeps_the_line_of_release_0_5() {
        let text = describe(Some(&BackupSchedule {
            keep: Some(7),
            ..BackupSchedule::default()
        }));
        assert!(text.contains("Keeps              the newest 7\n"), "{text}");
        assert!(text.contains("the last 7 intervals"), "{text}");
    }

    #[test]
    fn a_new_schedule_says_that_its_times_begin_with_the_first_backup() {
        let text = describe(Some(&BackupSchedule {
            timeline: Some("1".to_owned()),
            base_needed_since: Some(0),
            ..BackupSchedule::default()
        }));
        assert!(
            text.contains("on; it begins with the first backup"),
            "{text}"
        );
    }

    #[test]
    fn a_suspension_and_failures_are_shown_with_their_causes() {
        let ended = |failures| BackupOutcome {
            backup_id: None,
            started_at: 0,
            ended_at: 61_000,
            error: Some("a cause\nState".to_owned()),
            failures,
        };
        let text = describe(Some(&BackupSchedule {
            interval_seconds: 43_200,
            keep_for_seconds: Some(90),
            suspension: Some("a copy".to_owned()),
            last_backup: Some(ended(2)),
            last_verification: Some(ended(0)),
            ..BackupSchedule::default()
        }));
        for expected in [
            "Interval           12h\n",
            "Keeps              for 90s\n",
            "resume --take-over",
            "failed at 1970-01-01T00:01:01Z, 2 times in a row: a cause",
            "was intact, but a cause\\nState",
        ] {
            assert!(text.contains(expected), "{text}");
        }
    }
}
