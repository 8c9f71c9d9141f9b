//! Finds the masks that a live table has and its copy would lack, as those that were added after the restored state.

use cql_types::quoted;
use node_snapshot::{Catalog, Names, SavedColumn, SavedTable};

use crate::cluster::Cluster;

fn warning(copy: &SavedTable, original: &SavedTable, target: &SavedTable) -> Option<String> {
    let is_masked = |table: &SavedTable, column: &SavedColumn| {
        let own = copy.column_in(column, table);
        own.is_some_and(|own| own.is_masked)
    };
    let columns = copy.columns.iter();
    let bare = columns.filter(|column| is_masked(original, column) && !is_masked(target, column));
    let bare = Vec::from_iter(bare.map(|column| quoted(&column.name)));
    bare.first()?;
    Some(format!(
        "{} has a mask on {}, which {} lacks, so each role that may read the copy sees the clear values. \
         Restore into a keyspace that those roles cannot read, or first create the table with its masks",
        original.full_name(),
        bare.join(", "),
        copy.full_name()
    ))
}

/// `saved_names` are those of the tables of `copies` before `--as` renamed them.
pub(crate) async fn warnings(
    cluster: &Cluster<'_>,
    saved_names: &[String],
    copies: &Catalog,
) -> Result<Vec<String>, String> {
    let mut names = saved_names.to_vec();
    names.extend(copies.tables.iter().map(SavedTable::full_name));
    let live = cluster.describe(&Names(names)).await?.catalog;
    let pairs = saved_names.iter().zip(&copies.tables);
    Ok(Vec::from_iter(pairs.filter_map(|(name, copy)| {
        let (keyspace, table) = name.split_once('.')?;
        let target = live.table(&copy.keyspace, &copy.name).unwrap_or(copy);
        warning(copy, live.table(keyspace, table)?, target)
    })))
}
