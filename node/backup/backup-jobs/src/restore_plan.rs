//! Divides the backup and the archived writes of a restore into tasks.

use std::collections::BTreeMap;

use futures_util::TryStreamExt as _;
use node_archive::{LATEST, timelines};
use node_backup_format::restore::{Failure, Plan, Task, Wanted, Writes, time_text};
use node_backup_format::{BackupId, Backups, Root};
use node_env::ColdFromIter as _;
use node_snapshot::{Catalog, Id, LiveTables};

use crate::context::Node;
use crate::restore_bases::{LAG_MICROS, cause_lines, missing_rows};
use crate::restore_error::{failure, is_bad_object};
use crate::restore_time::{ALLOW_REMEDY, choose_latest, choose_time, chosen};

/// The search for a dropped table reads the schemas of at most so many backups.
const SCHEMAS_MAX: usize = 64;

const ROLES_OF_BASE: &str = "the archive of that time is in the format of release 0.5, which has no roles; \
                             if roles are restored, they are those of the backup, so repeat their later changes";

pub(crate) async fn plan(node: &Node, backups: &Backups, wanted: &Wanted) -> Result<Plan, Failure> {
    let wanted = &Wanted {
        live: LiveTables::of_state(&node.service.states.load()),
        ..wanted.clone()
    };
    match wanted.at {
        Some(LATEST) if wanted.is_last => Box::pin(plan_last(node, backups, wanted)).await,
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
    let may_go_back = causes.len() == tables.len();
    let partial = Vec::from_iter(causes.iter().map(|(table, _)| table.id));
    let lines = cause_lines(causes.into_iter());
    if !partial.is_empty() && (wanted.is_named || wanted.allows_missing_writes) {
        plan.warnings.push(format!("rows are missing:{lines}"));
    } else if !partial.is_empty() {
        match earlier_with_whole(backups, id, &partial).await? {
            Some(earlier) if may_go_back => root = earlier,
            earlier => {
                let hint = earlier.map(|earlier| {
                    format!(
                        "; `restore --from LOCATION --at {}` has them whole",
                        earlier.id
                    )
                });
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
    plan.is_partial = !partial.is_empty();
    if !wanted.is_named && !wanted.is_last && has_archive(backups, &root).await {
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
    let end = choose_latest(node, backups, wanted).await?;
    let (time, warning) = end.latest.map_err(Failure::Final)?;
    let ids = backups.ids().await.map_err(failure)?;
    let backup = last_of(backups, &ids)?;
    let last = time_text(time);
    // The archive may have been switched off or have failed long ago.
    if wanted.backup.is_none()
        && !end.is_before_restore
        && let Some(id) = later_backup(backups, &ids, time.saturating_add(1)).await?
    {
        return Err(Failure::Final(format!(
            "backup {id} is later than the last restorable time; restore it with `restore --from LOCATION --at {id}`, or pass --at {last}"
        )));
    }
    let at_end = Wanted {
        at: Some(time),
        except: [wanted.except.clone(), end.left_out].concat(),
        ..wanted.clone()
    };
    Ok(referral(backup, at_end, warning))
}

fn last_of(backups: &Backups, ids: &[BackupId]) -> Result<BackupId, Failure> {
    let (name, last) = (backups.repository.name(), ids.last().copied());
    last.ok_or_else(|| Failure::Final(format!("{name} has no complete backup")))
}

/// A plan whose only task is to plan another state. `loss` says which writes that state lacks.
fn referral(backup: BackupId, state: Wanted, loss: Option<String>) -> Plan {
    Plan {
        backup,
        catalog: Catalog::default(),
        roles: Vec::new(),
        bases: BTreeMap::new(),
        tasks: vec![Task::Plan(state)],
        unreadable: Vec::new(),
        is_partial: loss.is_some(),
        warnings: Vec::from_iter(loss),
    }
}

/// The newest backup that has the names. One that cannot be read may have them.
async fn newest_with_names(
    backups: &Backups,
    ids: &[BackupId],
    wanted: &Wanted,
) -> Result<Option<BackupId>, Failure> {
    let names = &wanted.only;
    for &id in ids.iter().rev().take(SCHEMAS_MAX) {
        let has_names = names.0.is_empty()
            || match backups.schema(id).await {
                Ok(mut schema) => {
                    wanted.live.follow(&mut schema.catalog);
                    schema.catalog.select(names).is_ok()
                }
                Err(error) if is_bad_object(&error) => true,
                Err(error) => return Err(failure(error)),
            };
        if has_names {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// Refers to the last state that has the names. That is a backup only if the archive has nothing later of them.
/// `wanted` has a backup if the command has read the location, and so knows of its backups of format 1.
async fn plan_last(node: &Node, backups: &Backups, wanted: &Wanted) -> Result<Plan, Failure> {
    let mut state = Wanted {
        backup: None,
        ..wanted.clone()
    };
    let end = choose_latest(node, backups, &state).await?;
    let ids = backups.ids().await.map_err(failure)?;
    if wanted.backup.is_none() {
        let archived = (end.at > 0).then(|| BackupId::at(end.at / 1_000));
        if let Some(id) = later_of_command(backups, archived.max(ids.last().copied())).await? {
            return Err(Failure::Final(format!(
                "`messina backup` has taken the later backup {id}, which the command must read itself: give --from and --at {id}"
            )));
        }
    }
    let (newest, names) = (last_of(backups, &ids)?, wanted.only.0.join(", "));
    let found = newest_with_names(backups, &ids, wanted).await?;
    let id = found.unwrap_or(newest);
    let (began, ended, is_base) = match backups.root(id).await {
        Ok(root) => (root.began_at, root.ended_at, root.timeline.is_some()),
        Err(error) if is_bad_object(&error) => {
            let time = id.millis().saturating_mul(1_000);
            (time, time, false)
        }
        Err(error) => return Err(failure(error)),
    };
    let is_backup_last = match &end.latest {
        Ok(_) => found.is_some() && end.with_names.is_none_or(|time| time < began),
        Err(_) => end.at <= ended,
    };
    if is_backup_last && !end.is_before_restore {
        let age = node.env.clock.newest_time().0.saturating_sub(ended);
        let keeps_up = end.latest.is_ok_and(|(time, warning)| {
            warning.is_none() && ended.saturating_sub(time) <= LAG_MICROS
        });
        let loss = (is_base && age > LAG_MICROS && !keeps_up).then(|| {
            format!("the writes after backup {id} were to be archived, but the archive lacks them")
        });
        (state.backup, state.at) = (Some(id), None);
        let mut plan = referral(id, state, loss);
        if id != newest {
            let warning = format!("the backups after {id} do not have {names}");
            plan.warnings.push(warning);
        }
        return Ok(plan);
    }
    let (latest, loss) = end.latest.map_err(Failure::Final)?;
    let time = end.with_names.unwrap_or(latest);
    let gone = (time < latest).then(|| format!("{names} last existed at {}", time_text(time)));
    // The other names would go back to that time too.
    if let Some(gone) = gone.as_ref().filter(|_| wanted.only.0.len() > 1) {
        return Err(Failure::Final(format!(
            "all of {gone}; restore one name at a time, or give --at that time"
        )));
    }
    state.at = Some(time);
    state.except.extend(end.left_out);
    let mut plan = referral(id, state, loss);
    plan.warnings.extend(gone);
    Ok(plan)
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
    let mut schema = backups.schema(root.id).await.map_err(failure)?;
    wanted.live.follow(&mut schema.catalog);
    let catalog = later.unwrap_or_else(|| schema.catalog.clone());
    let saved = BTreeMap::cold_from_iter(schema.catalog.tables.iter().map(|one| (one.id, one)));
    let mut bases = BTreeMap::new();
    for table in chosen(&catalog, wanted) {
        let name = table.full_name();
        if let Some(why) = table.why_partial()
            && (wanted.at.is_some() || !wanted.is_named)
        {
            return Err(Failure::Final(format!(
                "{name} was {why} at the time of that state, and may have had only a part of its rows; \
                 choose another time or backup with `restore --from LOCATION --at TIME|ID`, or leave it out with --except"
            )));
        }
        // The rows of a table that was created or truncated since the backup are all in the archive.
        match saved.get(&table.id) {
            Some(old) if old.truncation == table.truncation => {
                // The rows of a table that kept changing may be of any version, and none has this ID.
                let version = root.has_whole(table.id).then_some(old.version);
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
        is_partial: false,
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
    let (from, plain_from) = (choice.base.loads_from(), Some(choice.base.replays_from()));
    plan.tasks.extend(choice.runs.into_iter().map(|run| {
        Task::Writes(Writes {
            first: run.first,
            last: run.last,
            objects: run.objects,
            from,
            plain_from,
            until: run.until,
        })
    }));
    plan.warnings.extend(choice.warnings);
    plan.is_partial = choice.is_partial;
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
