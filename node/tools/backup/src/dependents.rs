//! Creates the views and indexes of restored tables, and waits until all are right. One that fails does not stop the others.
//!
//! Imports keep attached indexes right, but derive no view updates. So the nodes rebuild all other views when the restore of their
//! table ends. Until an upgrade from release 0.5 is finalized they do not, and the command repairs those that existed before.

use std::collections::BTreeMap;

use node_snapshot::{Catalog, Dependent, Description, Names, SavedTable, Step, StepError};

use crate::builds::{await_builds, effect};
use crate::cluster::{Cluster, down};
use crate::schema::{
    dependent_statements, has_raft_groups, is_unique_index, restore_access, warn_of_skipped_grant,
};

/// Why views and indexes are missing or wrong, by `KEYSPACE.NAME`.
pub(crate) type Failures = BTreeMap<String, String>;

const VIOLATED: &str = "restored rows violate it: they have the same value, or one with a TTL. It refuses writes to its columns until you \
    delete those rows or set their values to null, and is then built by itself. The column `violation` of \
    system.messina_view_builds names them";

fn names(saved: &Catalog) -> Names {
    Names(saved.tables.iter().map(SavedTable::full_name).collect())
}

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

/// Creates the chosen views and indexes of copies. Adds to `failures`, and tries none that is there already.
async fn create(
    cluster: &Cluster<'_>,
    (saved, live): (&Catalog, &Catalog),
    replaces: bool,
    is_chosen: fn(&Dependent) -> bool,
    failures: &mut Failures,
) -> Result<(), String> {
    for (table, target) in copies(saved, live, replaces) {
        for (one, statement) in table.dependents.iter().zip(dependent_statements(table)) {
            let exists = target.dependents.iter().any(|own| own.create == one.create);
            if exists || !is_chosen(one) || failures.contains_key(&statement.subject) {
                continue;
            }
            match statement.run(cluster).await {
                Ok(()) => {}
                Err(StepError::Permanent(why)) => drop(failures.insert(statement.subject, why)),
                Err(StepError::Transient(why)) => return Err(statement.failure(&why)),
            }
        }
    }
    Ok(())
}

/// Before the load, creates the unique indexes that have not come with their tables, so that they refuse writes during it.
/// A cluster that does not rebuild views would take them for built, so it gets them after the load.
pub(crate) async fn create_unique_indexes(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) -> Result<(), String> {
    let mut dependents = saved.tables.iter().flat_map(|table| &table.dependents);
    if !dependents.any(is_unique_index) {
        return Ok(());
    }
    let live = cluster.describe(&names(saved)).await?;
    if !live.rebuilds_views {
        return Ok(());
    }
    create(
        cluster,
        (saved, &live.catalog),
        replaces,
        is_unique_index,
        failures,
    )
    .await
}

/// Adds to `failures`, and tries none that is there already. An error is worth another run.
pub(crate) async fn restore(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) -> Result<(), String> {
    if saved.tables.is_empty() {
        return Ok(());
    }
    let loaded = cluster.describe(&names(saved)).await?.catalog;
    create(cluster, (saved, &loaded), replaces, |_| true, failures).await?;
    let (live, stalled) = await_builds(cluster, &names(saved)).await?;
    if live.rebuilds_views {
        return Ok(());
    }
    let stalled = Failures::from_iter(stalled);
    report(cluster, (saved, &live), replaces, &stalled, failures);
    // Nodes refuse to check a view that is being built.
    let can_repair = |table: &SavedTable, dependent: &Dependent| {
        !stalled.contains_key(&format!("{}.{}", table.keyspace, dependent.name))
    };
    repair(cluster, &loaded, can_repair, failures).await
}

fn dependent_in<'c>(catalog: &'c Catalog, table: &SavedTable, name: &str) -> Option<&'c Dependent> {
    let table = catalog.table(&table.keyspace, &table.name)?;
    table.dependents.iter().find(|one| one.name == name)
}

/// Grants the saved permissions on views, which exist only after the load. Those of `except` keep the ones that they have.
pub(crate) async fn grant_on_views(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    except: Option<&Catalog>,
) -> Result<(), String> {
    let mut dependents = saved.tables.iter().flat_map(|table| &table.dependents);
    if dependents.all(|one| one.grants.is_empty()) {
        return Ok(());
    }
    let (live, mut statements) = (cluster.describe(&names(saved)).await?, Vec::new());
    for table in &saved.tables {
        for view in &table.dependents {
            let Some(own) = dependent_in(&live.catalog, table, &view.name) else {
                continue;
            };
            let is_kept = except.is_some_and(|all| dependent_in(all, table, &view.name).is_some());
            for grant in view.grants.iter().filter(|one| !own.grants.contains(one)) {
                if is_kept {
                    warn_of_skipped_grant(cluster, grant);
                } else {
                    statements.push(grant);
                }
            }
        }
    }
    restore_access(cluster, statements, &live).await
}

/// Finds the failures of a run that was interrupted after its load again, because they were only in its memory.
pub(crate) async fn resume(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) -> Result<(), String> {
    if saved.tables.is_empty() || cluster.describe(&names(saved)).await?.rebuilds_views {
        return Ok(());
    }
    let (live, stalled) = await_builds(cluster, &names(saved)).await?;
    if live.rebuilds_views {
        return Ok(());
    }
    let stalled = Failures::from_iter(stalled);
    report(cluster, (saved, &live), replaces, &stalled, failures);
    let must_be_exact = |table: &SavedTable, dependent: &Dependent| {
        has_raft_groups(live.catalog.keyspaces.get(&table.keyspace), table)
            && !dependent.is_building
    };
    repair(cluster, &live.catalog, must_be_exact, failures).await
}

/// Waits for the builds that the end of the restore has started, if the cluster rebuilds views.
pub(crate) async fn await_rebuilds(
    cluster: &Cluster<'_>,
    saved: &Catalog,
    replaces: bool,
    failures: &mut Failures,
) -> Result<(), String> {
    if saved.tables.is_empty() || !cluster.describe(&names(saved)).await?.rebuilds_views {
        return Ok(());
    }
    let (live, stalled) = await_builds(cluster, &names(saved)).await?;
    let (mut unbuilt, mut has_views) = (Failures::from_iter(stalled), false);
    for table in &live.catalog.tables {
        has_views |= table.dependents.iter().any(|one| one.view.is_some());
        // Clients rely on a strongly consistent one to be exact. Of the others, they are warned.
        if !has_raft_groups(live.catalog.keyspaces.get(&table.keyspace), table) {
            continue;
        }
        for one in table.dependents.iter().filter(|one| one.is_building) {
            let why = if one.is_violated {
                VIOLATED.to_owned()
            } else {
                let effect = effect(&live, one);
                format!("it {effect} until it is built; see `nodetool viewbuildstatus`")
            };
            let name = format!("{}.{}", table.keyspace, one.name);
            unbuilt.entry(name).or_insert(why);
        }
    }
    report(cluster, (saved, &live), replaces, &unbuilt, failures);
    if has_views && down(&live.members).is_empty() {
        // The next request of a client may go to any node. One that is late refuses it for a moment.
        let present = cluster.present(&live.members);
        let _unconfirmed = cluster.on_each::<()>(&present, Step::Barrier).await;
    }
    Ok(())
}

/// Adds the builds that have not ended, and what is missing.
fn report(
    cluster: &Cluster<'_>,
    (saved, live): (&Catalog, &Description),
    replaces: bool,
    unbuilt: &Failures,
    failures: &mut Failures,
) {
    for (name, why) in unbuilt {
        // The repairs before the summary can take hours.
        if !live.rebuilds_views {
            cluster.warn(&format!("{name}: {why}"));
        }
        failures.insert(name.clone(), why.clone());
    }
    add_missing_unique_indexes(saved, live, replaces, failures);
    warn_of_missing(cluster, saved, &live.catalog, failures);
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
    live: &Description,
    replaces: bool,
    failures: &mut Failures,
) {
    /// The columns of a unique index. Names of tables and indexes have no parentheses.
    fn columns(index: &Dependent) -> Option<&str> {
        let (_, columns) = index.create.split_once('(')?;
        is_unique_index(index).then_some(columns)
    }
    for (table, target) in copies(saved, &live.catalog, replaces) {
        for index in table.dependents.iter().filter(|one| is_unique_index(one)) {
            let why = match target
                .dependents
                .iter()
                .find(|one| columns(one) == columns(index))
            {
                Some(own) if own.is_building && !live.rebuilds_views => {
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
