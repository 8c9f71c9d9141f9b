//! Creates or repairs the views and indexes of restored tables. One that fails does not stop the others.
//!
//! Imports keep attached indexes right, but derive no view updates. So new views are built afterwards, and others are repaired.

use std::collections::BTreeMap;

use node_snapshot::{Catalog, Dependent, Names, SavedTable, StepError};

use crate::builds::await_builds;
use crate::cluster::Cluster;
use crate::schema::{dependent_statements, has_raft_groups, is_unique_index};

/// Why views and indexes are missing or wrong, by `KEYSPACE.NAME`.
pub(crate) type Failures = BTreeMap<String, String>;

/// The saved tables that are restored as copies. The original table has the views and indexes that its owner wants now, unless
/// the restore `replaces` it.
fn copies<'c>(
    saved: &'c Catalog,
    live: &'c Catalog,
    replaces: bool,
) -> impl Iterator<Item = (&'c SavedTable, &'c SavedTable)> {
    let both = saved
        .tables
        .iter()
        .filter_map(|table| Some((table, live.table(&table.keyspace, &table.name)?)));
    both.filter(move |(table, target)| replaces || target.id != table.id)
}

/// Adds to `failures`, and tries none that is there already. An error is worth another run.
pub(crate) async fn restore(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) -> Result<(), String> {
    let names = Names(saved.tables.iter().map(SavedTable::full_name).collect());
    if names.0.is_empty() {
        return Ok(());
    }
    let loaded = cluster.describe(&names).await?.catalog;
    for statement in
        copies(saved, &loaded, replaces).flat_map(|(table, _)| dependent_statements(table))
    {
        if failures.contains_key(&statement.subject) {
            continue;
        }
        match statement.run(cluster).await {
            Ok(()) => {}
            Err(StepError::Permanent(why)) => drop(failures.insert(statement.subject, why)),
            Err(StepError::Transient(why)) => return Err(statement.failure(&why)),
        }
    }
    let (_, stalled) = finish_builds(cluster, saved, replaces, failures).await?;
    // Nodes refuse to check a view that is being built.
    let can_repair = |table: &SavedTable, dependent: &Dependent| {
        !stalled.contains_key(&format!("{}.{}", table.keyspace, dependent.name))
    };
    repair(cluster, &loaded, can_repair, failures).await
}

/// Finds the failures of a run that was interrupted after its load again, because they were only in its memory.
pub(crate) async fn resume(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) -> Result<(), String> {
    if saved.tables.is_empty() {
        return Ok(());
    }
    let (live, _) = finish_builds(cluster, saved, replaces, failures).await?;
    let must_be_exact = |table: &SavedTable, dependent: &Dependent| {
        has_raft_groups(live.keyspaces.get(&table.keyspace), table) && !dependent.is_building
    };
    repair(cluster, &live, must_be_exact, failures).await
}

/// Waits for the builds, and reports what is missing after them. Returns the restored tables, and the builds that keep failing.
async fn finish_builds(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) -> Result<(Catalog, Failures), String> {
    let names = Names(saved.tables.iter().map(SavedTable::full_name).collect());
    let (built, stalled) = await_builds(cluster, &names).await?;
    for (name, why) in &stalled {
        // The repairs before the summary can take hours.
        cluster.warn(&format!("{name}: {why}"));
        failures.insert(name.clone(), why.clone());
    }
    add_missing_unique_indexes(saved, &built, replaces, failures);
    warn_of_missing(cluster, saved, &built, failures);
    Ok((built, Failures::from_iter(stalled)))
}

async fn repair(
    cluster: &Cluster<'_>,
    loaded: &Catalog,
    is_chosen: impl Fn(&SavedTable, &Dependent) -> bool,
    failures: &mut Failures,
) -> Result<(), String> {
    for table in &loaded.tables {
        let keyspace = &table.keyspace;
        for dependent in table.dependents.iter().filter(|one| is_chosen(table, one)) {
            let (Some(view), name) = (&dependent.view, &dependent.name) else {
                continue;
            };
            if !cluster.absent().is_empty() {
                let why = format!(
                    "lacks the restored rows until you run `nodetool viewcheck --repair {keyspace} {name}`, which needs all nodes"
                );
                // Clients rely on a strongly consistent one to be exact.
                if has_raft_groups(loaded.keyspaces.get(keyspace), table) {
                    failures.insert(format!("{keyspace}.{name}"), format!("it {why}"));
                } else {
                    cluster.warn(&format!("{keyspace}.{name} {why}"));
                }
                continue;
            }
            cluster.progress.note(&if is_unique_index(dependent) {
                format!("repairing the unique index {keyspace}.{name}")
            } else {
                format!("repairing the view {keyspace}.{view}")
            });
            if let left @ 1.. = cluster.repair_view(keyspace, view).await? {
                let noun = if left == 1 { "row" } else { "rows" };
                let why = format!("{left} {noun} cannot be repaired; drop it, and create it again");
                failures.insert(format!("{keyspace}.{name}"), why);
            }
        }
    }
    Ok(())
}

/// A table that lacks its unique index takes duplicates, so a warning would not do.
fn add_missing_unique_indexes(
    saved: &Catalog,
    live: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) {
    /// The columns of a unique index. Names of tables and indexes have no parentheses.
    fn columns(index: &Dependent) -> Option<&str> {
        let (_, columns) = index.create.split_once('(')?;
        is_unique_index(index).then_some(columns)
    }
    for (table, target) in copies(saved, live, replaces) {
        for index in table.dependents.iter().filter(|one| is_unique_index(one)) {
            let why = match target
                .dependents
                .iter()
                .find(|one| columns(one) == columns(index))
            {
                Some(live) if live.is_building => {
                    "it admits duplicates until it is built; see `nodetool viewbuildstatus`"
                }
                Some(_) => continue,
                None => {
                    "its name is taken, or rows violate it; see build_failure in system.messina_indexes"
                }
            };
            failures
                .entry(format!("{}.{}", table.keyspace, index.name))
                .or_insert_with(|| why.to_owned());
        }
    }
}

fn warn_of_missing(cluster: &Cluster<'_>, saved: &Catalog, live: &Catalog, failures: &Failures) {
    for (table, target) in copies(saved, live, false) {
        for name in table.dependents.iter().map(|dependent| &dependent.name) {
            if target.dependents.iter().all(|one| one.name != *name)
                && !failures.contains_key(&format!("{}.{name}", table.keyspace))
            {
                cluster.warn(&format!(
                    "{name} was not created on {}: its name is taken, or an equal index exists",
                    table.full_name()
                ));
            }
        }
    }
}
