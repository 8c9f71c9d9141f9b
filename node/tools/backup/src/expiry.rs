//! TTL columns, which delete restored rows as soon as the restore has ended.

use std::ops::Range;

use cql_syntax::StatementKind;
use cql_types::{escape_controls, quoted};
use node_snapshot::SavedTable;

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
pub(crate) fn leave_out(table: &mut SavedTable) -> Option<String> {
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
            "{name} would delete restored rows by its TTL column `{}`, which they do not bring along; \
             use another name with --as, or first run: {}",
            escape_controls(&column),
            set_ttl(saved, "NULL")
        ));
    }
    Ok(Some(format!(
        "{name} will delete the restored rows whose TTL column `{column}` has passed. \
         To keep them, use another name with --as, or first set row_ttl_enabled: false on all nodes"
    )))
}
