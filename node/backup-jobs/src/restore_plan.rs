//! Chooses the backup and the archived writes of a restore, and divides them into tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use node_archive::{Base, CHAINS_AT_ONCE, Index, Scope, Span, Unit, hosts, node_units};
use node_backup_format::restore::{Failure, Plan, Task, Wanted, Writes, time_text};
use node_backup_format::{BackupId, Backups, Root};
use node_repository::{Error, Fault, Repository};
use node_snapshot::{Catalog, Id, SavedTable, decode_document};

use crate::context::Node;
use crate::restore_error::{failure, is_bad_object};

/// A task has at most so many archived objects, and about so many bytes, unless this share of its node's is more. The plan of a
/// large cluster must fit into one response.
pub(crate) const TASK_OBJECTS: usize = 256;
const TASK_BYTES: u64 = 64 << 20;
const NODE_TASKS: usize = 256;

/// Nodes that are well have archived a write after so many microseconds, so a restore waits for a more recent time.
const LAG_MICROS: i64 = 60_000_000;
const LAG_PAUSE: Duration = Duration::from_secs(2);

/// A message lists so many intervals or nodes.
const LISTED_MAX: usize = 20;

/// A way to restore a time.
struct Choice {
    root: Root,
    base: Base,
    catalog: Catalog,
    scope: Scope,
    span: Span,
    is_complete: bool,
}

/// The first time, the one after the last, and whether the writes of all nodes are there.
type Intervals = Vec<(i64, i64, bool)>;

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
        Some(time) => Box::pin(plan_time(node, backups, wanted, time)).await,
        None => {
            let id = match wanted.backup {
                Some(id) => id,
                None => newest(backups).await?,
            };
            let root = backups.root(id).await.map_err(failure)?;
            plan_base(backups, &root, None, wanted).await
        }
    }
}

/// An older backup must not be taken in place of one of format 1.
async fn newest(backups: &Backups) -> Result<BackupId, Failure> {
    let (name, ids) = (backups.repository.name(), backups.ids().await);
    let newest = ids.map_err(failure)?.last().copied();
    let mut manifests = backups.repository.list("backups", None);
    while let Some(object) = manifests.try_next().await.map_err(failure)? {
        let id = object.name.strip_prefix("backups/");
        if let Some(id) = id.and_then(BackupId::parse)
            && Some(id) > newest
        {
            return Err(Failure::Final(format!(
                "{name}: `messina backup` has taken the backup {id}, so the command must read it itself"
            )));
        }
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
    let saved = BTreeMap::from_iter(schema.catalog.tables.iter().map(|one| (one.id, one)));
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
            };
            all.push((root, base));
        }
    }
    Ok(all)
}

fn scope_of(catalog: &Catalog, wanted: &Wanted) -> Scope {
    // An empty set would stand for all tables, and no table has this ID.
    let mut scope = Scope {
        keyspaces: BTreeSet::new(),
        tables: BTreeSet::from([Id(0)]),
    };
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
) -> Result<Result<Choice, Intervals>, Failure> {
    let (repository, all) = (&backups.repository, read_bases(backups, wanted).await?);
    let bases = Vec::from_iter(all.iter().map(|(_, base)| *base));
    let (mut seen, mut intervals) = (BTreeSet::new(), Intervals::new());
    for timeline in bases.iter().rev().map(|base| base.timeline) {
        if !seen.insert(timeline) {
            continue;
        }
        let index = Index::load(repository, timeline).await.map_err(failure)?;
        let own = bases.iter().filter(|base| base.timeline == timeline);
        let first = own.map(|base| base.end).min().unwrap_or(time);
        let indexes = std::slice::from_ref(&index);
        let catalog: Catalog = match index.schema_at(repository, time.max(first)).await {
            Ok(bytes) => decode_document(&bytes)
                .map_err(|error| Failure::Final(format!("the archived schema: {error}")))?,
            Err(error) if error.fault == Fault::Missing => {
                let span = Span::of(indexes, &bases, &Scope::default());
                if span.choose(time, &bases).is_some() {
                    return Err(failure(error));
                }
                intervals.extend(span.merged());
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
            }));
        }
        intervals.extend(span.merged());
    }
    intervals.sort_unstable();
    Ok(Err(intervals))
}

fn outside(location: &str, time: i64, intervals: &[(i64, i64, bool)]) -> Failure {
    let start = format!("{location} cannot restore {}", time_text(time));
    if intervals.is_empty() {
        return Failure::Final(format!(
            "{start}, nor any other time: that needs a schedule that archives writes, and a backup that it has taken since"
        ));
    }
    let newest = intervals
        .iter()
        .skip(intervals.len().saturating_sub(LISTED_MAX));
    let lines = String::from_iter(newest.map(|(from, until, is_complete)| {
        let remark = if *is_complete {
            ""
        } else {
            ", without the writes of some nodes"
        };
        let last = until.saturating_sub(1);
        format!("\n  {} to {}{remark}", time_text(*from), time_text(last))
    }));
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
            Err(all) if !is_recent || all.first().is_some_and(|first| time < first.0) => {
                return Err(outside(name, time, &all));
            }
            Ok(_) | Err(_) => tokio::time::sleep(LAG_PAUSE).await,
        }
    };
    let (base, bases) = (choice.base, [choice.base]);
    let writes = list_writes(repository, &base, time).await;
    let writes = writes.map_err(failure)?;
    // A prune or a clock that went back may have taken objects away during the listing.
    let index = Index::load(repository, base.timeline).await;
    let after = Span::of(&[index.map_err(failure)?], &bases, &choice.scope);
    let Some(interval) = after.choose(time, &bases) else {
        return Err(outside(name, time, &after.merged()));
    };
    let mut plan = plan_base(backups, &choice.root, Some(choice.catalog), wanted).await?;
    plan.tasks.extend(writes.into_iter().map(Task::Writes));
    if !(choice.is_complete && interval.is_complete) {
        let gaps = choice.span.gaps_of(&base, time).into_iter();
        let gaps = gaps.chain(after.gaps_of(&base, time));
        let nodes = BTreeSet::from_iter(gaps.map(|gap| gap.address.as_str()));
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

/// The tasks for the archived writes. It holds the objects of only a few nodes at a time.
async fn list_writes(
    repository: &Repository,
    base: &Base,
    time: i64,
) -> Result<Vec<Writes>, Error> {
    let (all, mut writes) = (hosts(repository, base.timeline).await?, Vec::new());
    for some in all.chunks(CHAINS_AT_ONCE) {
        let listings = some
            .iter()
            .map(|host| node_units(repository, base, *host, time));
        for units in try_join_all(listings).await? {
            writes.extend(group(units));
        }
    }
    Ok(writes)
}

fn group(units: Vec<Unit>) -> Vec<Writes> {
    let total = (units.iter().map(|unit| unit.bytes)).fold(0, u64::saturating_add);
    let bytes_max = TASK_BYTES.max(total / NODE_TASKS as u64);
    let objects_max = TASK_OBJECTS.max(units.len().div_ceil(NODE_TASKS));
    let (mut all, mut bytes) = (Vec::<Writes>::new(), 0_u64);
    for unit in units {
        bytes = bytes.saturating_add(unit.bytes);
        if let Some(open) = all.last_mut()
            && (folder_of(&open.first), open.until) == (folder_of(&unit.name), unit.until)
            && open.objects < objects_max
            && bytes <= bytes_max
        {
            open.objects += 1;
            open.last = unit.name;
            continue;
        }
        bytes = unit.bytes;
        all.push(Writes {
            first: unit.name.clone(),
            last: unit.name,
            objects: 1,
            from: unit.from,
            until: unit.until,
        });
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tasks_of_a_node_are_few_however_much_it_has_archived() {
        for bytes in [1, 8 << 20] {
            let units = (0..100_000).map(|number| Unit {
                name: format!("a/{number}"),
                bytes,
                from: 0,
                until: 1,
            });
            let tasks = group(units.collect());
            assert!(tasks.len() <= 2 * NODE_TASKS, "{}", tasks.len());
            assert_eq!(tasks.iter().map(|one| one.objects).sum::<usize>(), 100_000);
        }
    }

    #[test]
    fn a_task_has_the_objects_of_one_node_that_count_until_the_same_time() {
        let units = [
            ("a/1", 1, 5),
            ("a/2", 1, 9),
            ("a/3", 1, 9),
            ("b/1", 1, 9),
            ("b/2", TASK_BYTES, 9),
        ];
        let units = units.map(|(name, bytes, until)| Unit {
            name: name.to_owned(),
            bytes,
            from: 0,
            until,
        });
        let tasks = group(units.to_vec());
        let shown = tasks.iter().map(|one| {
            let (first, last) = (&one.first, &one.last);
            format!("{first} {last} {} {}", one.objects, one.until)
        });
        assert_eq!(
            Vec::from_iter(shown),
            ["a/1 a/1 1 5", "a/2 a/3 2 9", "b/1 b/1 1 9", "b/2 b/2 1 9"]
        );
    }
}
