//! `messina restore`.

use std::time::Duration;

use node_snapshot::{Catalog, ColumnMap, Description, Names, Step, StepError};

use crate::cluster::{Cluster, down};
use crate::load::{TableLoad, restore_id};
use crate::repository::contents;
use crate::schema;
use crate::source::Source;

const BUILD_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct RestoreOptions<'o> {
    pub(crate) rename: Option<&'o str>,
    pub(crate) replication: Option<&'o str>,
    pub(crate) merges: bool,
    /// Then a truncated table keeps what was written since.
    pub(crate) undoes: bool,
    pub(crate) restores_roles: bool,
    /// Whether a keyspace or table that is created gets its permissions even without roles.
    pub(crate) grants_on_created: bool,
}

fn keyspaces(source: &Source) -> Names {
    Names(source.catalog.keyspaces.keys().cloned().collect())
}

pub(crate) async fn run(
    cluster: &Cluster<'_>,
    mut source: Source,
    options: &RestoreOptions<'_>,
) -> Result<String, String> {
    if let Some(name) = options.rename {
        schema::rename(&mut source.catalog, name)?;
    }
    if let Some(map) = options.replication {
        source
            .catalog
            .keyspaces
            .values_mut()
            .try_for_each(|keyspace| schema::set_replication(keyspace, map))?;
    }
    let checked = async {
        check(cluster, &source, options).await?;
        source.verify(cluster).await?;
        // That may have taken hours.
        check(cluster, &source, options).await
    };
    let before = checked
        .await
        .map_err(|why| format!("{why}\nNothing was changed."))?;
    let restored = restore(cluster, &source, &before, options).await;
    restored.map_err(|why| {
        format!(
            "{why}\nThe restore is incomplete; fix the cause, and repeat the command to resume it."
        )
    })?;
    let is_empty = source
        .catalog
        .ranges()
        .all(|range| range.chunks.as_ref().is_none_or(Vec::is_empty));
    let hint = if options.undoes && is_empty {
        "\nIt has no rows. To undo an earlier statement, find its tag with `nodetool listsnapshots`, and use --snapshot."
    } else {
        ""
    };
    Ok(format!(
        "Restored {}: {}.{hint}",
        source.name,
        contents(&source.catalog)
    ))
}

/// Whether the tables and types that exist can take the rows.
async fn check(
    cluster: &Cluster<'_>,
    source: &Source,
    options: &RestoreOptions<'_>,
) -> Result<Description, String> {
    let live = cluster.describe(&keyspaces(source)).await?;
    schema::check_types(&source.catalog, &live.catalog)?;
    for saved in &source.catalog.tables {
        let Some(target) = live.catalog.table(&saved.keyspace, &saved.name) else {
            continue;
        };
        let name = saved.full_name();
        ColumnMap::new(saved, target).map_err(|why| {
            format!("cannot restore into {name}: {why}; use another name with --as")
        })?;
        let resumes = target
            .restore
            .is_some_and(|marker| marker.id == restore_id(source, saved, target));
        let merges = options.merges || options.undoes && target.id == saved.id;
        // Once totals are folded, a saved one would count twice, or one sum would replace the other.
        let may_have_data = resumes || merges && !saved.has_counters();
        if !may_have_data
            && cluster
                .on_all(&live.members, Step::HasData(target.id))
                .await?
                .contains(&true)
        {
            let remedy = if saved.has_counters() {
                "counters cannot be merged, so use another name with --as"
            } else {
                "truncate it, use another name with --as, or add to it with --merge"
            };
            return Err(format!("{name} has rows or tombstones; {remedy}"));
        }
    }
    Ok(live)
}

async fn restore(
    cluster: &Cluster<'_>,
    source: &Source,
    before: &Description,
    options: &RestoreOptions<'_>,
) -> Result<(), String> {
    // Also waits for all nodes before anything changes.
    let import_bytes = cluster
        .on_all::<u64>(&before.members, Step::ImportLimit)
        .await?
        .into_iter()
        .min()
        .unwrap_or(0);
    schema::create(cluster, &source.catalog, &before.catalog).await?;
    if options.restores_roles {
        let statements = source
            .roles
            .iter()
            .chain(schema::grants(&source.catalog, &Catalog::default()));
        schema::restore_access(cluster, statements.collect(), before).await?;
    } else if options.grants_on_created {
        schema::restore_access(
            cluster,
            schema::grants(&source.catalog, &before.catalog),
            before,
        )
        .await?;
        schema::warn_of_missing_grants(cluster, &source.catalog, &before.catalog);
    }
    let (live, mut loads) = (cluster.describe(&keyspaces(source)).await?, Vec::new());
    schema::check_types(&source.catalog, &live.catalog)?;
    for saved in &source.catalog.tables {
        let failed = |why: &str| format!("cannot restore into {}: {why}", saved.full_name());
        let target = live
            .catalog
            .table(&saved.keyspace, &saved.name)
            .ok_or_else(|| failed("it is a view, or was dropped"))?;
        let (id, columns) = (
            restore_id(source, saved, target),
            ColumnMap::new(saved, target).map_err(|why| failed(&why))?,
        );
        loads.push(TableLoad {
            cluster,
            source,
            saved,
            target,
            id,
            columns,
            import_bytes,
        });
    }
    // Clients may write to a table that waits its turn: it must keep their tombstones, and stay resumable.
    for load in &loads {
        load.mark(Some(load.done_before())).await?;
    }
    cluster
        .progress
        .begin("ranges to restore", source.catalog.ranges().count());
    for load in &loads {
        load.run()
            .await
            .map_err(|why| format!("{}: {why}", load.saved.full_name()))?;
    }
    restore_dependents(cluster, source, &loads).await?;
    for load in &loads {
        load.mark(None).await?;
    }
    Ok(())
}

/// Imports keep attached indexes right, but derive no view updates. So new views are built afterwards, and others are repaired.
async fn restore_dependents(
    cluster: &Cluster<'_>,
    source: &Source,
    loads: &[TableLoad<'_>],
) -> Result<(), String> {
    let names = Names(
        source
            .catalog
            .tables
            .iter()
            .map(|table| table.full_name())
            .collect(),
    );
    if names.0.is_empty() {
        return Ok(());
    }
    let loaded = cluster.describe(&names).await?.catalog;
    // The original table has those that its owner wants now.
    let copies = loads.iter().filter(|load| load.target.id != load.saved.id);
    let wanted = Vec::from_iter(copies.flat_map(|load| {
        load.saved
            .dependents
            .iter()
            .map(|dependent| (load.saved, dependent))
    }));
    for (_, dependent) in &wanted {
        cluster
            .execute(dependent.create.clone())
            .await
            .map_err(|error| format!("cannot create {}: {error}", dependent.name))?;
    }
    let built = await_builds(cluster, &names).await?;
    for (table, dependent) in wanted {
        let now = built.table(&table.keyspace, &table.name);
        if now.is_none_or(|now| now.dependents.iter().all(|one| one.name != dependent.name)) {
            cluster.warn(&format!(
                "{} was not created on {}: its name is taken, or an equal index exists",
                dependent.name,
                table.full_name()
            ));
        }
    }
    for table in &loaded.tables {
        for view in table
            .dependents
            .iter()
            .filter_map(|dependent| dependent.view.as_ref())
        {
            cluster
                .progress
                .note(&format!("repairing the view {}.{view}", table.keyspace));
            if let left @ 1.. = cluster.repair_view(&table.keyspace, view).await? {
                return Err(format!(
                    "{left} rows of {}.{view} cannot be repaired; drop it, and create it again afterwards",
                    table.keyspace
                ));
            }
        }
    }
    Ok(())
}

async fn await_builds(cluster: &Cluster<'_>, names: &Names) -> Result<Catalog, StepError> {
    let look = async || {
        let live = cluster.describe(names).await?;
        let building = live
            .catalog
            .tables
            .iter()
            .flat_map(|table| &table.dependents)
            .filter(|one| one.is_building)
            .count();
        match down(&live.members).first() {
            Some(node) if building > 0 => Err(StepError::Transient(format!(
                "node {node} is down, and views are not built yet"
            ))),
            Some(_) | None => Ok((building, live.catalog)),
        }
    };
    loop {
        match cluster.retry(&look).await? {
            (0, catalog) => return Ok(catalog),
            (building, _) => cluster.progress.begin("views to build", building),
        }
        tokio::time::sleep(BUILD_INTERVAL).await;
    }
}
