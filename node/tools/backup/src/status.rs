//! `messina backup status`: the schedule, and one list of what can be restored and what has removed data. Only the nodes are asked.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::escape_controls;
use node_archive::{LATEST, span_period, span_time};
use node_backup_format::restore::{Listed, Task, Wanted, time_text};
use node_env::ColdSort as _;
use node_nodetool::remote::{BackupSchedule, size};
use node_snapshot::{Description, LiveTables, Names, SnapshotStep, Step, TableUsage};

use crate::cluster::Cluster;
use crate::node_source::ask_for_plan;
use crate::restore_request::is_names;
use crate::undo::Records;
use crate::{listing, schedule_status};

/// A line names so many tables of a snapshot.
const TABLES_MAX: usize = 3;

/// An entry has its time in microseconds, the value of `--at` for it, and what it is.
type Entry = (i64, String, String);

fn backup_entry(backup: &Listed) -> Entry {
    let warnings = String::from_iter(backup.warnings.iter().map(|text| format!("; {text}")));
    (
        backup.id.millis().saturating_mul(1_000),
        backup.id.to_string(),
        format!(
            "backup, {}{}",
            size(backup.bytes),
            escape_controls(&warnings)
        ),
    )
}

/// The tables of a snapshot, and its earliest times on any node.
struct Snapshot {
    tables: BTreeSet<String>,
    created_at: i64,
    expires_at: Option<i64>,
}

async fn snapshot_entries(
    cluster: &Cluster<'_>,
    live: &Description,
    names: &Names,
) -> Result<Vec<Entry>, String> {
    let step = Step::Snapshots(SnapshotStep::List);
    let lists = cluster
        .on_present::<Vec<TableUsage>>(&live.members, step)
        .await?;
    let mut by_tag = BTreeMap::<String, Snapshot>::new();
    let tables = lists.into_iter().flat_map(|(_, list)| list);
    for one in tables.filter(|one| names.has(&one.keyspace, Some(&one.table))) {
        let snapshot = by_tag.entry(one.tag).or_insert_with(|| Snapshot {
            tables: BTreeSet::new(),
            created_at: i64::MAX,
            expires_at: None,
        });
        snapshot
            .tables
            .insert(format!("{}.{}", one.keyspace, one.table));
        snapshot.created_at = snapshot.created_at.min(one.created_at);
        snapshot.expires_at = snapshot.expires_at.into_iter().chain(one.expires_at).min();
    }
    let entry = |(tag, snapshot): (String, Snapshot)| {
        let tables = if snapshot.tables.len() > TABLES_MAX {
            format!("{} tables", snapshot.tables.len())
        } else {
            Vec::from_iter(snapshot.tables).join(", ")
        };
        let end = snapshot
            .expires_at
            .map(|millis| millis.saturating_mul(1_000));
        let end = end.map(|time| format!(", kept until {}", span_time(time)));
        let text = format!("snapshot of {tables}{}", end.unwrap_or_default());
        (snapshot.created_at.saturating_mul(1_000), tag, text)
    };
    Ok(by_tag.into_iter().map(entry).collect())
}

/// The end of the first base in microseconds, unless the last check has found that only later times are restorable.
fn first_time(schedule: &BackupSchedule, first_base: i64) -> i64 {
    let check = schedule.last_check.as_ref();
    let earliest = check.and_then(|check| check.earliest);
    earliest.map_or(first_base, |millis| {
        first_base.max(millis.saturating_mul(1_000))
    })
}

/// The span from the first base to the time that a restore of the latest state would take now.
async fn span(
    cluster: &Cluster<'_>,
    schedule: &BackupSchedule,
    names: &Names,
    first: i64,
) -> String {
    let wanted = Wanted {
        backup: None,
        is_named: false,
        at: Some(LATEST),
        only: names.clone(),
        except: Vec::new(),
        allows_missing_writes: false,
        is_last: false,
        live: LiveTables::default(),
    };
    match ask_for_plan(cluster, &listing::location_of(schedule), wanted).await {
        Ok(plan) => {
            let Some(&Task::Plan(Wanted { at: Some(time), .. })) = plan.tasks.first() else {
                return "The node has not named the latest restorable time.".to_owned();
            };
            let warnings = plan
                .warnings
                .iter()
                .map(|text| format!("\nWarning: {text}"));
            format!(
                "The archived writes span {}.{}",
                span_period(first_time(schedule, first), time.saturating_add(1)),
                String::from_iter(warnings)
            )
        }
        Err(why) => format!("The latest time cannot be restored: {why}"),
    }
}

fn table(mut entries: Vec<Entry>) -> String {
    const HEADING: &str = "restore --at";
    if entries.is_empty() {
        return "There is no backup, snapshot, DROP or TRUNCATE.".to_owned();
    }
    entries.cold_sort();
    let widths = entries.iter().map(|(_, at, _)| at.len());
    let width = widths.fold(HEADING.len(), usize::max);
    let line = |time: &str, at: &str, what: &str| format!("{time:<24}  {at:<width$}  {what}");
    let mut lines = vec![line("Time", HEADING, "What")];
    lines.extend(
        entries
            .iter()
            .map(|(time, at, what)| line(&span_time(*time), at, what)),
    );
    lines.join("\n")
}

/// The schedule goes to `print` at once, because the rest needs a majority of the nodes.
pub(crate) async fn run(
    cluster: &Cluster<'_>,
    name: Option<&str>,
    print: fn(&str),
) -> Result<String, String> {
    if name.is_some_and(|name| !is_names(name)) {
        return Err("`status` takes KEYSPACE or KEYSPACE.TABLE; for a location, run `messina backup list LOCATION`".to_owned());
    }
    let names = name.into_iter().flat_map(|name| name.split(','));
    let names = Names(names.map(str::to_owned).collect());
    let schedule = cluster.schedule().await?;
    print(&schedule_status::describe(schedule.as_ref()));
    let live = cluster.describe(&names).await?;
    cluster.give_up_down(&live.members);
    let mut entries = snapshot_entries(cluster, &live, &names).await?;
    let listed = match &schedule {
        Some(schedule) => listing::backups(cluster, &listing::location_of(schedule)).await,
        None => Ok(Vec::new()),
    };
    let backups = listed.as_deref().unwrap_or_default();
    let first = backups
        .iter()
        .find(|one| one.is_base)
        .map(|one| one.ended_at);
    let is_archived = |time: i64| {
        let base = backups.iter().rfind(|one| one.ended_at < time);
        base.is_some_and(|base| base.is_base)
    };
    let records = Records::read(cluster, &live, &names).await?;
    for (time, text, is_undone) in records.statements(&names) {
        let before = is_archived(time).then(|| time_text(time.saturating_sub(1)));
        let undone = if is_undone { ", undone" } else { "" };
        entries.push((time, before.unwrap_or_default(), text + undone));
    }
    let mut lines = vec![String::new()];
    let exists = live.catalog.clone().select(&names).is_ok();
    if let Some(name) = name.filter(|_| !exists) {
        lines.push(format!("`{name}` does not exist now."));
    }
    let has_names = |one: &&Listed| {
        one.keyspaces.is_empty() || one.keyspaces.iter().any(|name| names.has(name, None))
    };
    entries.extend(backups.iter().filter(has_names).map(backup_entry));
    lines.push(table(entries));
    if let Some((schedule, first)) = schedule.as_ref().zip(first) {
        let tables = if exists { names } else { Names::default() };
        lines.push(span(cluster, schedule, &tables, first).await);
    }
    match listed {
        Ok(_) => Ok(lines.join("\n")),
        Err(why) => {
            print(&lines.join("\n"));
            Err(why)
        }
    }
}

#[cfg(test)]
mod tests {
    use node_nodetool::remote::BackupCheck;

    use super::*;

    #[test]
    fn the_span_begins_no_earlier_than_the_check_has_found() {
        let first = |earliest| {
            let schedule = BackupSchedule {
                last_check: Some(BackupCheck {
                    earliest,
                    ..BackupCheck::default()
                }),
                ..BackupSchedule::default()
            };
            first_time(&schedule, 5_000)
        };
        assert_eq!([None, Some(4), Some(9)].map(first), [5_000, 5_000, 9_000]);
    }
}
