//! What expires in restored rows, by a TTL column or by the TTL of a cell.
//!
//! **A copy shows the rows of the saved state, and any other restore says what has expired since.**

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use cql_syntax::StatementKind;
use cql_types::quoted;
use node_snapshot::{Id, Names, RowCount, SavedTable, Step};

use crate::cluster::Cluster;
use crate::source::Source;

/// For each table that has any, its rows with cells that lose their TTLs or have expired.
type Counts = Vec<(Id, RowCount)>;

/// The name of the TTL column, and the place of the word `TTL` in the table's statement.
fn ttl_column(table: &SavedTable) -> Option<(String, Range<usize>)> {
    let StatementKind::CreateTable(create) = cql_syntax::parse_statement(&table.create).ok()?.kind
    else {
        return None;
    };
    create.columns.iter().find_map(|column| {
        let word = column.ttl?;
        Some((
            column.name.as_str().to_owned(),
            word.start as usize..word.end as usize,
        ))
    })
}

fn set_ttl(table: &SavedTable, value: &str) -> String {
    format!(
        "ALTER TABLE {}.{} TTL {value}",
        quoted(&table.keyspace),
        quoted(&table.name)
    )
}

/// A copy is there to show the saved rows, so it gets no TTL column. Returns a warning if it had one.
fn leave_out(table: &mut SavedTable) -> Option<String> {
    let (column, word) = ttl_column(table)?;
    table.create.replace_range(word, "");
    Some(format!(
        "{} gets no TTL column, so that it keeps the rows that have expired since they were saved. To let rows expire, run: {}",
        table.full_name(),
        set_ttl(table, &quoted(&column))
    ))
}

/// A warning if restored rows expire. It refuses a TTL column that the rows were not saved with, which may be
/// the very mistake that the restore is to undo.
pub(crate) fn check(
    saved: &SavedTable,
    target: Option<&SavedTable>,
) -> Result<Option<String>, String> {
    let Some((column, _)) = ttl_column(target.unwrap_or(saved)) else {
        return Ok(None);
    };
    if saved.columns.iter().all(|one| one.name != column) {
        return Ok(None);
    }
    let name = saved.full_name();
    if ttl_column(saved).is_none_or(|(own, _)| own != column) {
        return Err(format!(
            "{name} would delete restored rows by its TTL column `{column}`, which they do not bring along; \
             use another name with --as, or first run: {}",
            set_ttl(saved, "NULL")
        ));
    }
    Ok(Some(format!(
        "{name} will delete the restored rows whose TTL column `{column}` has passed. \
         To keep them, use another name with --as, or first set row_ttl_enabled: false on all nodes"
    )))
}

/// Takes the TTL columns from the tables of a copy, and if it `removes_ttls`, also the TTLs from its cells. Returns the warnings.
pub(crate) async fn prepare_copy(
    cluster: &Cluster<'_>,
    source: &mut Source,
    removes_ttls: bool,
) -> Vec<String> {
    let mut warnings = Vec::from_iter(source.catalog.tables.iter_mut().filter_map(leave_out));
    if removes_ttls {
        // Replicas of a release that ignores the rule would differ from the others.
        match cluster.step::<Counts>(Step::ExpiringRows(Vec::new())).await {
            Ok(_) => source.expiry.removes_ttls = true,
            Err(why) => warnings.push(format!(
                "the copy will lack the values whose TTL has passed since they were saved: {why}"
            )),
        }
    }
    warnings
}

/// The tables with such rows, and their number. A node that does not respond has no rows that the other replicas lack.
async fn count_rows(cluster: &Cluster<'_>, source: &Source) -> Option<Vec<(String, u128)>> {
    let names = source.catalog.tables.iter().map(SavedTable::full_name);
    let live = cluster.describe(&Names(names.collect())).await.ok()?;
    let step = Step::ExpiringRows(live.catalog.tables.iter().map(|table| table.id).collect());
    let asking = cluster.on_each_within::<Counts>(Duration::ZERO, &live.members, step);
    let mut counts = BTreeMap::<Id, RowCount>::new();
    for (_, response) in asking.await.ok()? {
        for (table, count) in response.unwrap_or_default() {
            counts.entry(table).or_default().add_count(&count);
        }
    }
    let named = |table: &SavedTable| Some((table.full_name(), counts.get(&table.id)?.rows()));
    Some(live.catalog.tables.iter().filter_map(named).collect())
}

/// A line for each table whose cells have lost their TTLs, or have expired. Nodes of release 0.5 count nothing.
pub(crate) async fn summary(cluster: &Cluster<'_>, source: &Source) -> String {
    let line = |(name, rows): (String, u128)| {
        if source.expiry.removes_ttls {
            format!(
                "\nAbout {rows} rows of {name} had values with a TTL. The copy has them without it, so they do not expire."
            )
        } else {
            format!(
                "\nWarning: about {rows} rows of {name} are missing or lack values, because their TTL has expired since they were saved. \
                 A copy shows them: messina restore NAME [--at ...] [--from ...] --as COPY"
            )
        }
    };
    let counts = count_rows(cluster, source).await.unwrap_or_default();
    counts.into_iter().map(line).collect()
}
