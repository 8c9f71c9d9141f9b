//! `system.table_conversions`: how far tables are converted to strongly consistent ones.

use cql_types::length_u32;
use node_cluster::ConversionStage;
use system_tables::system::table_conversions::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};

const HELD: &str =
    "it holds the requests of the table until a majority of group 0 commits its last step";

pub(super) fn add_rows(node: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let state = &node.state;
    for table in state.schema.tables() {
        let is_base = table.view.is_none() && !table.is_cdc_log();
        let conversion = state.conversion(table.id).filter(|_| is_base);
        if conversion.is_none() && !table.is_converting() {
            continue;
        }
        let tablets = length_u32(state.tablets_to_convert(table));
        let reason = conversion.and_then(|one| {
            let held = || one.holds_writes().then(|| HELD.to_owned());
            one.reason.clone().or_else(held)
        });
        let done = conversion.map_or(0, |one| one.tablets_done).min(tablets);
        let (name, done) = match conversion.map(|one| one.stage) {
            Some(ConversionStage::Done) => ("done", tablets),
            Some(ConversionStage::Failed) => ("failed", done),
            _ if reason.is_some() => ("waiting", done),
            _ => ("running", done),
        };
        let key = Key {
            keyspace_name: table.keyspace.to_string(),
        };
        let row = Row {
            table_name: table.name.to_string(),
            reason,
            state: name.to_owned(),
            tablets: tablets.cast_signed(),
            tablets_done: done.cast_signed(),
        };
        rows.add(insert(&key, &row, node.now))?;
    }
    Ok(())
}
