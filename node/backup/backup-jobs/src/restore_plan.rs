//! Divides the backup and the archived writes of a restore into tasks.

use std::collections::BTreeMap;

use futures_util::TryStreamExt as _;
use node_archive::{LATEST, timelines};
use node_backup_format::restore::{Failure, Plan, Task, Wanted, Writes, time_text};
use node_backup_format::{BackupId, Backups, Root};
use node_env::ColdFromIter as _;
use node_snapshot::{Catalog, Id};

use crate::context::Node;
use crate::restore_bases::{cause_lines, missing_rows};
use crate::restore_error::{failure, is_bad_object};
use crate::restore_time::{ALLOW_REMEDY, choose_latest, choose_time, chosen};

const ROLES_OF_BASE: &str = "the archive of that time is in the format of release 0.5, which has no roles; \
                             if roles are restored, they are those of the backup, so repeat their later changes";

pub(crate) async fn plan(node: &Node, backups: &Backups, wanted: &Wanted) -> Result<Plan, Failure> {
    match wanted.at {
        Some(LATEST) => Box::pin(plan_latest(node, backups, wanted)).await,
        Some(time) => Box::pin(plan_time(node, backups, wanted, time)).await,
        None => Box::pin(plan_backup(backups, wanted)).await,
    }
}

async fn plan_backup(backups: &Backups, wanted: &Wanted) -> Result<Plan, Failure> {
    let id = match wanted.backup {
        Some(id) => id,
        None => newest(backups).await?,
    };
    let mut root = backups.root(id).await.map_err(failure)?;
    let mut plan = plan_base(backups, &root, None, wanted).await?;
    let tables = chosen(&plan.catalog, wanted);
    let causes = tables
        .iter()
        .filter_map(|&table| Some((table, missing_rows(&root, table)?)));
    let causes = Vec::from_iter(causes);
    // An earlier backup is taken unasked only if that holds no other table back.
    let may_go_back = !wanted.is_named && causes.len() == tables.len();
    let partial = Vec::from_iter(causes.iter().map(|(table, _)| table.id));
    let lines = cause_lines(causes.into_iter());
    if !partial.is_empty() && wanted.allows_missing_writes {
        plan.warnings.push(format!("rows are missing:{lines}"));
    } else if !partial.is_empty() {
        match earlier_with_whole(backups, id, &partial).await? {
            Some(earlier) if may_go_back => root = earlier,
            earlier => {
                let hint = earlier.map(|earlier| format!("; --id {} has them whole", earlier.id));
                return Err(Failure::Final(format!(
                    "backup {id} cannot restore all tables:{lines}\n{ALLOW_REMEDY}{}",
                    hint.unwrap_or_default()
                )));
            }
        }
        plan = plan_base(backups, &root, None, wanted).await?;
        let warning = format!(
            "backup {} is not the newest, and lacks the later writes:{lines}",
            root.id
        );
        plan.warnings.push(warning);
    }
    if !wanted.is_named && has_archive(backups, &root).await {
        plan.warnings.push(format!(
            "the writes after backup {} are archived, and this restore leaves them out; --at latest restores them too",
            root.id
        ));
    }
    Ok(plan)
}

/// The newest backup before `than` that has all of these tables, and has them whole.
async fn earlier_with_whole(
    backups: &Backups,
    than: BackupId,
    tables: &[Id],
) -> Result<Option<Root>, Failure> {
    let ids = backups.ids().await.map_err(failure)?;
    for id in ids.into_iter().rev().filter(|id| *id < than) {
        let root = match backups.root(id).await {
            Ok(root) => root,
            Err(error) if is_bad_object(&error) => continue,
            Err(error) => return Err(failure(error)),
        };
        if tables.iter().all(|table| root.has_whole(*table)) {
            let saved = backups.schema(id).await.map_err(failure)?.catalog.tables;
            let has_all = tables
                .iter()
                .all(|table| saved.iter().any(|one| one.id == *table));
            return Ok(has_all.then_some(root));
        }
    }
    Ok(None)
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
async fn plan_latest(node: &Node, backups: &Backups, wanted: &Wanted) -> Result<Plan, Failure> {
    let (time, warning) = choose_latest(node, backups, wanted).await?;
    let ids = backups.ids().await.map_err(failure)?;
    let Some(&backup) = ids.last() else {
        let name = backups.repository.name();
        return Err(Failure::Final(format!("{name} has no complete backup")));
    };
    let last = time_text(time);
    // The archive may have been switched off or have failed long ago.
    if wanted.backup.is_none()
        && let Some(id) = later_backup(backups, &ids, time.saturating_add(1)).await?
    {
        return Err(Failure::Final(format!(
            "backup {id} is later than the last restorable time; restore it with --id instead of --at, or pass --at {last}"
        )));
    }
    let at_end = Wanted {
        at: Some(time),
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
                // The rows of a table that kept changing may be of any version, and none has this ID.
                let version = Some(old.version).filter(|_| root.has_whole(table.id));
                bases.insert(table.id, version.unwrap_or(Id(0)));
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

async fn plan_time(
    node: &Node,
    backups: &Backups,
    wanted: &Wanted,
    time: i64,
) -> Result<Plan, Failure> {
    let choice = choose_time(node, backups, wanted, time).await?;
    let mut plan = plan_base(backups, &choice.root, Some(choice.catalog), wanted).await?;
    let from = choice.base.loads_from();
    plan.tasks.extend(choice.runs.into_iter().map(|run| {
        Task::Writes(Writes {
            first: run.first,
            last: run.last,
            objects: run.objects,
            from,
            until: run.until,
        })
    }));
    plan.warnings.extend(choice.warnings);
    match choice.roles {
        Some(roles) => plan.roles = roles,
        None if wanted.only.0.is_empty() => plan.warnings.push(ROLES_OF_BASE.to_owned()),
        None => {}
    }
    Ok(plan)
}

/// The folder of an archived object, which is that of its node.
pub(crate) fn folder_of(name: &str) -> &str {
    name.rsplit_once('/').map_or("", |(folder, _)| folder)
}
