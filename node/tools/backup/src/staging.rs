//! The staging tables of `--missing-rows`. Each has the present columns of its table, and nothing that acts on rows or hides them.
//!
//! It keeps its restore marker until it is dropped. So it needs no base backup, and the health check names one that is left over.

use cql_types::quoted;
use node_env::ColdSort as _;
use node_snapshot::{
    Catalog, ColumnMap, Id, MissingRowsStep, STAGING_PREFIX, SavedColumn, SavedTable, Step,
    StepError,
};

use crate::cluster::Cluster;
use crate::schema::{self, qualified};

/// What the names of all staging tables of a table begin with.
fn name_prefix(live: &SavedTable) -> String {
    let table = Id::checksum(live.full_name().as_bytes());
    format!("{STAGING_PREFIX}{:016x}", table.0 >> 64)
}

/// Each run has a table of its own, so that none gets the rows of two sources.
pub(crate) fn staging_name(live: &SavedTable, began: i64) -> String {
    format!("{}{:016x}", name_prefix(live), began.cast_unsigned())
}

/// The keyspaces and names of all staging tables. It fails unless the cluster can restore missing rows.
pub(crate) async fn list_staging(cluster: &Cluster<'_>) -> Result<Vec<(String, String)>, String> {
    let listed = cluster.step(Step::MissingRows(MissingRowsStep::ListStaging));
    listed.await.map_err(|error| {
        let why = error.to_string();
        if why.contains("unknown variant") {
            "the node runs a release without --missing-rows; finish the upgrade first".to_owned()
        } else {
            why
        }
    })
}

pub(crate) async fn drop_staging(
    cluster: &Cluster<'_>,
    keyspace: &str,
    name: &str,
) -> Result<(), String> {
    let table = qualified(keyspace, name);
    let statement = format!("DROP TABLE IF EXISTS {table}");
    match cluster.execute(statement).await {
        Ok(_) => Ok(()),
        Err(error) => Err(format!(
            "cannot drop the staging table {table}: {error}; the next --missing-rows of its table drops it, and so can a superuser"
        )),
    }
}

/// Drops what earlier runs on these tables have left. The other staging tables may be in use.
pub(crate) async fn drop_leftovers(
    cluster: &Cluster<'_>,
    tables: &[&SavedTable],
) -> Result<(), String> {
    for (keyspace, name) in list_staging(cluster).await? {
        let table = qualified(&keyspace, &name);
        if tables.iter().any(|one| name.starts_with(&name_prefix(one))) {
            let note = format!("dropping the staging table {table} of an earlier run");
            cluster.progress.note(&note);
            drop_staging(cluster, &keyspace, &name).await?;
        } else {
            cluster.warn(&format!(
                "{table} is the staging table of another --missing-rows; drop it if that command has ended"
            ));
        }
    }
    Ok(())
}

/// The kind and the type of a column, and whether its order is descending.
fn parts_of(column: &SavedColumn) -> (&str, &str, bool) {
    let (kind, rest) = column.definition.split_once(' ').unwrap_or_default();
    let descending = rest.strip_suffix(" desc");
    (kind, descending.unwrap_or(rest), descending.is_some())
}

fn create_statement(live: &SavedTable, name: &str) -> String {
    let (mut columns, mut partition) = (String::new(), Vec::new());
    let (mut clustering, mut orders) = (String::new(), Vec::new());
    for column in &live.columns {
        let (own, (kind, ty, is_descending)) = (quoted(&column.name), parts_of(column));
        let suffix = if kind == "static" { " static" } else { "" };
        columns += &format!("{own} {ty}{suffix}, ");
        if kind == "partition_key" {
            partition.push(own.to_string());
        } else if kind == "clustering" {
            clustering += &format!(", {own}");
            let order = if is_descending { "DESC" } else { "ASC" };
            orders.push(format!("{own} {order}"));
        }
    }
    let order = if orders.is_empty() {
        String::new()
    } else {
        format!("CLUSTERING ORDER BY ({}) AND ", orders.join(", "))
    };
    format!(
        "CREATE TABLE {} ({columns}PRIMARY KEY (({}){clustering})) WITH {order}allow_auto_snapshot = false \
         AND comment = 'The saved rows of {} for messina restore --missing-rows. Drop it if that command has ended. '",
        qualified(&live.keyspace, name),
        partition.join(", "),
        live.full_name()
    )
}

pub(crate) async fn create_staging(
    cluster: &Cluster<'_>,
    live: &SavedTable,
    name: &str,
) -> Result<(), String> {
    // With the same column numbers, the saved rows need no decoding.
    let mut columns = Vec::from_iter(&live.columns);
    columns.cold_sort_by_key(|column| column.number);
    let step = Step::Execute {
        statement: create_statement(live, name),
        column_order: columns.iter().map(|one| one.name.clone()).collect(),
        unique_indexes: Vec::new(),
        awaits_rebuilds: true,
    };
    let created: Result<Vec<String>, StepError> = cluster.step(step).await;
    created.map(drop).map_err(|error| {
        format!(
            "cannot create a staging table for {}: {error}",
            live.full_name()
        )
    })
}

/// Makes a saved table one whose rows go into the staging table of `live`. Returns the columns that are left out, because they
/// were dropped since. A column that was added again has none of its old values in any other row either.
pub(crate) fn fit_columns(
    saved: &mut SavedTable,
    live: &SavedTable,
) -> Result<Vec<String>, String> {
    ColumnMap::new(saved, live)?;
    let (mut columns, mut dropped) = (Vec::new(), Vec::new());
    for column in &saved.columns {
        let is_void =
            |own: &SavedColumn| saved.id == live.id && own.void_until != column.void_until;
        match saved.column_in(column, live).filter(|own| !is_void(own)) {
            // The staging table has the present names.
            Some(own) => columns.push(SavedColumn {
                name: own.name.clone(),
                is_masked: false,
                ..column.clone()
            }),
            None => dropped.push(column.name.clone()),
        }
    }
    saved.columns = columns;
    saved.dropped.extend(dropped.iter().cloned());
    Ok(dropped)
}

/// A table that still is the saved one has the saved types, whatever their fields are called now. Others must be compared.
pub(crate) fn fit_types(saved: &mut Catalog, live: &Catalog) -> Result<(), String> {
    for (name, keyspace) in &mut saved.keyspaces {
        let is_recreated = |table: &&SavedTable| {
            let own = live.table(name, &table.name);
            table.keyspace == *name && own.is_some_and(|own| own.id != table.id)
        };
        let recreated = Vec::from_iter(saved.tables.iter().filter(is_recreated));
        let is_used = |ty: &String| recreated.iter().any(|table| table.types.contains(ty));
        keyspace.types.retain(|ty| is_used(&ty.name));
    }
    schema::check_types(saved, live)
}
