//! Chooses the backup and the archived writes of a restore, and divides them into tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use node_archive::{Base, Index, LATEST, Run, Scope, Span, span_line, timelines};
use node_backup_format::restore::{Failure, Plan, Task, Wanted, Writes, time_text};
use node_backup_format::{BackupId, Backups, Root};
use node_env::ColdFromIter as _;
use node_snapshot::{Catalog, SavedTable, decode_document};

use crate::context::Node;
use crate::restore_error::{failure, is_bad_object};

/// Nodes that are well have archived a write after so many microseconds, so a restore waits for a more recent time.
const LAG_MICROS: i64 = 60_000_000;
const LAG_PAUSE: Duration = Duration::from_secs(2);

/// A message lists so many intervals or nodes.
const LISTED_MAX: usize = 20;

const NEEDS_ARCHIVE: &str =
    "that needs a schedule that archives writes, and a backup that it has taken since";

/// A way to restore a time.
struct Choice {
    root: Root,
    base: Base,
    catalog: Catalog,
    scope: Scope,
    span: Span,
    is_complete: bool,
    /// The archived objects, if the listing has looked for those of this base.
    runs: Option<Vec<Run>>,
}

/// The first time, the one after the last, and the line for the operator.
type Intervals = Vec<(i64, i64, String)>;

/// What a location has instead of a time.
#[derive(Default)]
struct Refusal {
    intervals: Intervals,
    /// No chain of the newest timeline goes beyond this time.
    archive_end: i64,
}

/// `ids` are those of the `bases`.
fn intervals_of(span: &Span, bases: &[Base], ids: &[BackupId]) -> Intervals {
    let merged = span.merged(bases).into_iter();
    Vec::from_iter(merged.map(|one| (one.0, one.1, span_line(one, ids))))
}

fn chosen<'c>(catalog: &'c Catalog, wanted: &Wanted) -> Vec<&'c SavedTable> {
    let is_chosen = |table: &&SavedTable| {
        wanted.only.has(&table.keyspace, Some(&table.name))
            && !wanted.except.contains(&table.keyspace)
            && !wanted.except.contains(&table.full_name())
    };
    catalog.tables.iter().filter(is_chosen).collect()
}

pub(crate) async fn plan(node: &Node, backups: &Backups, wanted: &Wanted) -> Result<Plan, Failure> {
    match wanted.at {
        Some(LATEST) => Box::pin(plan_latest(backups, wanted)).await,
        Some(time) => Box::pin(plan_time(node, backups, wanted, time)).await,
        None => {
            let id = match wanted.backup {
                Some(id) => id,
                None => newest(backups).await?,
            };
            let root = backups.root(id).await.map_err(failure)?;
            let mut plan = plan_base(backups, &root, None, wanted).await?;
            if !wanted.is_named && has_archive(backups, &root).await {
                plan.warnings.push(format!(
                    "the writes after backup {id} are archived, and this restore leaves them out; --at latest restores them too"
                ));
            }
            Ok(plan)
        }
    }
}

/// This takes one request for each timeline, whereas the span would need a listing of the whole archive.
async fn has_archive(backups: &Backups, root: &Root) -> bool {
    let Some(timeline) = root.timeline else {
        return false;
    };
    let found = timelines(&backups.repository).await.ok();
    found.is_none_or(|found| found.contains(&timeline))
}

/// The only task of this plan is to plan the last restorable time. So the command knows that time before it reads anything.
async fn plan_latest(backups: &Backups, wanted: &Wanted) -> Result<Plan, Failure> {
    let refused = choose(backups, wanted, LATEST).await?.err();
    let refused = refused.unwrap_or_default();
    let end = refused.intervals.iter().map(|one| one.1).max();
    let ids = backups.ids().await.map_err(failure)?;
    let (Some(end), Some(&backup)) = (end, ids.last()) else {
        let name = backups.repository.name();
        return Err(Failure::Final(format!(
            "{name} can restore no time: {NEEDS_ARCHIVE}. Without --at, the command restores the newest backup"
        )));
    };
    let last = time_text(end.saturating_sub(1));
    // The archive may have been switched off or have failed long ago.
    if wanted.backup.is_none()
        && let Some(id) = later_backup(backups, &ids, end).await?
    {
        return Err(Failure::Final(format!(
            "backup {id} is later than the last restorable time; restore it with --id instead of --at, or pass --at {last}"
        )));
    }
    let ends_early = refused.archive_end.saturating_sub(end) > LAG_MICROS;
    let warning = ends_early.then(|| format!(
        "some writes are archived until {}, but a gap or an earlier restore ends the restorable times of these tables before that; \
         `messina backup list` names the cause, and fewer tables with --only or --except may have a later time",
        time_text(refused.archive_end)
    ));
    let at_end = Wanted {
        at: Some(end.saturating_sub(1)),
        ..wanted.clone()
    };
    Ok(Plan {
        backup,
        catalog: Catalog::default(),
        roles: Vec::new(),
        bases: BTreeMap::new(),
        tasks: vec![Task::Plan(at_end)],
        unreadable: Vec::new(),
        warnings: Vec::from_iter(warning),
    })
}

/// A backup of any format that began after `time`, and whose root can be read.
async fn later_backup(
    backups: &Backups,
    ids: &[BackupId],
    time: i64,
) -> Result<Option<BackupId>, Failure> {
    for &id in ids.iter().rev() {
        match backups.root(id).await {
            Ok(root) if root.began_at > time => return Ok(Some(id)),
            Ok(_) => break,
            Err(error) if is_bad_object(&error) => {}
            Err(error) => return Err(failure(error)),
        }
    }
    later_of_command(backups, Some(BackupId::at(time / 1_000))).await
}

/// A backup of format 1 with a greater ID.
async fn later_of_command(
    backups: &Backups,
    than: Option<BackupId>,
) -> Result<Option<BackupId>, Failure> {
    let (mut manifests, mut newest) = (backups.repository.list("backups", None), None);
    while let Some(object) = manifests.try_next().await.map_err(failure)? {
        let id = object.name.strip_prefix("backups/");
        newest = newest.max(id.and_then(BackupId::parse));
    }
    Ok(newest.filter(|_| newest > than))
}

/// An older backup must not be taken in place of one of format 1.
async fn newest(backups: &Backups) -> Result<BackupId, Failure> {
    let (name, ids) = (backups.repository.name(), backups.ids().await);
    let newest = ids.map_err(failure)?.last().copied();
    if let Some(id) = later_of_command(backups, newest).await? {
        return Err(Failure::Final(format!(
            "{name}: `messina backup` has taken the backup {id}, so the command must read it itself"
        )));
    }
    newest.ok_or_else(|| Failure::Final(format!("{name} has no complete backup")))
}

/// The tasks for the rows in a backup that belong to the tables of `later`, or else to its own.
async fn plan_base(
    backups: &Backups,
    root: &Root,
    later: Option<Catalog>,
    wanted: &Wanted,
) -> Result<Plan, Failure> {
    let schema = backups.schema(root.id).await.map_err(failure)?;
    let catalog = later.unwrap_or_else(|| schema.catalog.clone());
    let saved = BTreeMap::cold_from_iter(schema.catalog.tables.iter().map(|one| (one.id, one)));
    let mut bases = BTreeMap::new();
    for table in chosen(&catalog, wanted) {
        let name = table.full_name();
        if table.restore.is_some() && (wanted.at.is_some() || !wanted.is_named) {
            return Err(Failure::Final(format!(
                "{name} was being restored at the time of that state, and had only a part of its rows; \
                 choose another time with --at or another backup with --id, or leave it out with --except"
            )));
        }
        // The rows of a table that was created or truncated since the backup are all in the archive.
        match saved.get(&table.id) {
            Some(old) if old.truncation == table.truncation => {
                if !root.has_whole(table.id) && (wanted.at.is_some() || !wanted.is_named) {
                    return Err(Failure::Final(format!(
                        "backup {0} lacks rows of {name}, since no replica of some tablets could be saved; leave the table out \
                         with --except, take it from an earlier backup with --only and --id, or accept the loss with --id {0} and no time",
                        root.id
                    )));
                }
                bases.insert(table.id, old.version);
            }
            Some(old) if old.truncation > table.truncation => {
                return Err(Failure::Final(format!(
                    "{name} was truncated at about that time; choose a time a few seconds earlier"
                )));
            }
            Some(_) | None => {}
        }
    }
    let (mut tasks, mut unreadable) = (Vec::new(), Vec::new());
    for saved in root.nodes.iter().filter(|_| !bases.is_empty()) {
        let manifest = match backups.node(root.id, saved).await {
            Ok(manifest) => manifest,
            Err(error) if is_bad_object(&error) => {
                unreadable.push((saved.host, error.message));
                continue;
            }
            Err(error) => return Err(failure(error)),
        };
        for part in manifest.parts {
            let next = bases.range(part.first.0..).next();
            if next.is_some_and(|(table, _)| *table <= part.last.0) {
                let (host, skip) = (saved.host, Vec::new());
                tasks.push(Task::Part { host, part, skip });
            }
        }
    }
    let warnings = root.warnings.iter();
    let warnings = warnings.map(|warning| format!("backup {}: {warning}", root.id));
    Ok(Plan {
        backup: root.id,
        catalog,
        roles: schema.roles,
        bases,
        tasks,
        unreadable,
        warnings: warnings.collect(),
    })
}

/// The backups that archived writes can complete, the oldest first.
async fn read_bases(backups: &Backups, wanted: &Wanted) -> Result<Vec<(Root, Base)>, Failure> {
    let ids = match wanted.backup {
        Some(id) => vec![id],
        None => backups.ids().await.map_err(failure)?,
    };
    let mut all = Vec::new();
    for id in ids {
        let root = match backups.root(id).await {
            Ok(root) => root,
            // An older backup restores the same times.
            Err(error) if is_bad_object(&error) && wanted.backup.is_none() => continue,
            Err(error) => return Err(failure(error)),
        };
        if let Some(timeline) = root.timeline {
            let (begin, end) = (root.began_at, root.ended_at);
            let base = Base {
                timeline,
                begin,
                end,
                is_whole: root.is_whole(),
                lacks_cut: root.lacks_cut,
            };
            all.push((root, base));
        }
    }
    Ok(all)
}

fn scope_of(catalog: &Catalog, wanted: &Wanted) -> Scope {
    let mut scope = Scope::of_no_table();
    for table in chosen(catalog, wanted) {
        scope.keyspaces.insert(table.keyspace.clone());
        scope.tables.insert(table.id);
    }
    scope
}

/// The way of the newest timeline that has the time, or else the times that there are.
async fn choose(
    backups: &Backups,
    wanted: &Wanted,
    time: i64,
) -> Result<Result<Choice, Refusal>, Failure> {
    let (repository, all) = (&backups.repository, read_bases(backups, wanted).await?);
    let bases = Vec::from_iter(all.iter().map(|(_, base)| *base));
    let ids = Vec::from_iter(all.iter().map(|(root, _)| root.id));
    let (mut seen, mut intervals) = (BTreeSet::new(), Intervals::new());
    let mut archive_end = None;
    for timeline in bases.iter().rev().map(|base| base.timeline) {
        if !seen.insert(timeline) {
            continue;
        }
        let own = bases.iter().filter(|base| base.timeline == timeline);
        // Only a gap makes the span choose another base, so one listing is usually enough.
        let earlier = own.clone().filter(|base| base.end <= time);
        let newest = earlier.clone().max_by_key(|base| base.end);
        let likely = earlier.max_by_key(|base| (base.is_whole, base.end));
        let first = own.map(|base| base.end).min().unwrap_or(time);
        let times = likely.map(|base| base.replays_from()..=time);
        let listed = Index::load_with_runs(repository, timeline, times).await;
        let (index, runs) = listed.map_err(failure)?;
        let indexes = std::slice::from_ref(&index);
        archive_end.get_or_insert(index.end());
        let catalog: Catalog = match index.schema_at(repository, time.max(first)).await {
            Ok(bytes) => decode_document(&bytes)
                .map_err(|error| Failure::Final(format!("the archived schema: {error}")))?,
            Err(error) if error.fault.is_of_object() => {
                let span = Span::of(indexes, &bases, &Scope::default());
                if span.choose(time, &bases).is_some() {
                    return Err(failure(error));
                }
                intervals.extend(intervals_of(&span, &bases, &ids));
                continue;
            }
            Err(error) => return Err(failure(error)),
        };
        let scope = scope_of(&catalog, wanted);
        let span = Span::of(indexes, &bases, &scope);
        if let Some(interval) = span.choose(time, &bases)
            && let Some((root, base)) = all.get(interval.base)
        {
            return Ok(Ok(Choice {
                root: root.clone(),
                base: *base,
                catalog,
                scope,
                span,
                is_complete: interval.is_complete,
                runs: (likely == Some(base)).then_some(runs),
            }));
        }
        // Otherwise the latest time would be an earlier one, without a reason.
        if let Some((at, error)) = newest.and_then(|base| index.members_end(base.replays_from()))
            && seen.len() == 1
            && *at <= time
        {
            return Err(Failure::Final(format!(
                "{error}; `messina backup list` shows the times that can still be restored"
            )));
        }
        intervals.extend(intervals_of(&span, &bases, &ids));
    }
    intervals.sort_unstable();
    Ok(Err(Refusal {
        intervals,
        archive_end: archive_end.unwrap_or(0),
    }))
}

fn outside(location: &str, time: i64, intervals: &[(i64, i64, String)]) -> Failure {
    let start = format!("{location} cannot restore {}", time_text(time));
    if intervals.is_empty() {
        return Failure::Final(format!("{start}, nor any other time: {NEEDS_ARCHIVE}"));
    }
    let newest = intervals
        .iter()
        .skip(intervals.len().saturating_sub(LISTED_MAX));
    let lines = String::from_iter(newest.map(|(_, _, line)| format!("\n{line}")));
    Failure::Final(format!("{start}. The restorable span is:{lines}"))
}

async fn plan_time(
    node: &Node,
    backups: &Backups,
    wanted: &Wanted,
    time: i64,
) -> Result<Plan, Failure> {
    let (repository, name) = (&backups.repository, backups.repository.name());
    let choice = loop {
        let age = node.env.clock.newest_time().0.saturating_sub(time);
        let is_recent = (0..LAG_MICROS).contains(&age);
        match choose(backups, wanted, time).await? {
            Ok(choice) if choice.is_complete || !is_recent => break choice,
            // Waiting cannot help a time that is before all backups.
            Err(Refusal { intervals: all, .. })
                if !is_recent || all.first().is_some_and(|first| time < first.0) =>
            {
                return Err(outside(name, time, &all));
            }
            Ok(_) | Err(_) => tokio::time::sleep(LAG_PAUSE).await,
        }
    };
    let (base, bases) = (choice.base, [choice.base]);
    let (span, is_complete, runs) = match choice.runs {
        Some(runs) => (choice.span, choice.is_complete, runs),
        None => {
            let times = Some(base.replays_from()..=time);
            let listed = Index::load_with_runs(repository, base.timeline, times).await;
            let (index, runs) = listed.map_err(failure)?;
            // A prune or a clock that went back may have taken objects away since the first listing.
            let span = Span::of(&[index], &bases, &choice.scope);
            let Some(interval) = span.choose(time, &bases) else {
                let all = intervals_of(&span, &bases, &[choice.root.id]);
                return Err(outside(name, time, &all));
            };
            (span, interval.is_complete, runs)
        }
    };
    let mut plan = plan_base(backups, &choice.root, Some(choice.catalog), wanted).await?;
    plan.tasks.extend(runs.into_iter().map(|run| {
        Task::Writes(Writes {
            first: run.first,
            last: run.last,
            objects: run.objects,
            from: base.loads_from(),
            until: run.until,
        })
    }));
    if !is_complete {
        let gaps = span.gaps_of(&base, time).into_iter();
        let nodes = BTreeSet::cold_from_iter(gaps.map(|gap| gap.address.as_str()));
        plan.warnings.push(format!(
            "the archive lacks writes of node {} before that time; every write at QUORUM or LOCAL_QUORUM is restored, but those at lower levels may be missing",
            Vec::from_iter(nodes.into_iter().take(LISTED_MAX)).join(", ")
        ));
    }
    Ok(plan)
}

/// The folder of an archived object, which is that of its node.
pub(crate) fn folder_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(folder, _)| folder)
}
