//! Creates or repairs the views and indexes of restored tables. One that fails does not stop the others.
//!
//! Imports keep attached indexes right, but derive no view updates. So new views are built afterwards, and others are repaired.

use std::collections::BTreeMap;
use std::time::Duration;

use node_snapshot::{Catalog, Dependent, Names, SavedTable, StepError};

use crate::cluster::{Cluster, down};
use crate::schema::{dependent_statements, has_raft_groups, is_unique_index};

const BUILD_INTERVAL: Duration = Duration::from_millis(250);

/// After so many looks at the builds, the operator is told how to find out whether one is stuck.
const LONG_BUILD_POLLS: u64 = 240;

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
    let built = await_builds(cluster, &names).await?;
    add_missing_unique_indexes(saved, &built, replaces, failures);
    warn_of_missing(cluster, saved, &built, failures);
    repair(cluster, &loaded, |_| true, failures).await
}

/// Finds the failures of a run that was interrupted after its load again, because they were only in its memory.
pub(crate) async fn resume(
    cluster: &Cluster<'_>,
    (saved, live): (&Catalog, &Catalog),
    replaces: bool,
    failures: &mut Failures,
) -> Result<(), String> {
    add_missing_unique_indexes(saved, live, replaces, failures);
    warn_of_missing(cluster, saved, live, failures);
    let must_be_exact = |table: &SavedTable| {
        saved.table(&table.keyspace, &table.name).is_some()
            && has_raft_groups(live.keyspaces.get(&table.keyspace), table)
            && !table.dependents.iter().any(|one| one.is_building)
    };
    repair(cluster, live, must_be_exact, failures).await
}

async fn repair(
    cluster: &Cluster<'_>,
    loaded: &Catalog,
    is_chosen: impl Fn(&SavedTable) -> bool,
    failures: &mut Failures,
) -> Result<(), String> {
    for table in loaded.tables.iter().filter(|table| is_chosen(table)) {
        let keyspace = &table.keyspace;
        for dependent in &table.dependents {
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

/// Builds go on without the command, so it does not wait for a node that stays down.
async fn await_builds(cluster: &Cluster<'_>, names: &Names) -> Result<Catalog, StepError> {
    let building = |catalog: &Catalog| {
        let dependents = catalog.tables.iter().flat_map(|table| &table.dependents);
        dependents.filter(|one| one.is_building).count()
    };
    let look = async || {
        let live = cluster.describe(names).await?;
        match down(&cluster.present(&live.members)).first() {
            Some(node) if building(&live.catalog) > 0 => Err(StepError::Transient(format!(
                "node {node} is down, and views are not built yet"
            ))),
            Some(_) | None => Ok(live),
        }
    };
    let mut polls = 0;
    loop {
        polls += 1;
        if polls == LONG_BUILD_POLLS {
            cluster.progress.note("views are still being built; on each node, `nodetool tasks list view_build` shows their progress and what they wait for");
        }
        let live = match cluster.retry(&look).await {
            Ok(live) => live,
            Err(_) => cluster.describe(names).await?,
        };
        match (building(&live.catalog), down(&live.members).first()) {
            (0, _) => return Ok(live.catalog),
            (_, Some(node)) => {
                cluster.warn(&format!(
                    "node {node} is down, so views and global indexes are still being built; see `nodetool viewbuildstatus`"
                ));
                return Ok(live.catalog);
            }
            (_, None) if cluster.has_full_nodes() => {
                cluster.warn("views and global indexes are built when all nodes have disk space; see `nodetool viewbuildstatus`");
                return Ok(live.catalog);
            }
            (count, None) => cluster.progress.begin("views to build", count),
        }
        tokio::time::sleep(BUILD_INTERVAL).await;
    }
}
