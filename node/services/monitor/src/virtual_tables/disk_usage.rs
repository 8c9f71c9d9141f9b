//! `system_views.disk_usage`.

use system_tables::system_views::disk_usage::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};
use crate::table_storage::measure;

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for (id, size) in measure(&view.state, &view.node.storage) {
        if let Some(table) = view.state.schema.table_by_id(id) {
            let key = Key {
                keyspace_name: table.keyspace.to_string(),
                table_name: table.name.to_string(),
            };
            let mebibytes = size.disk_bytes.div_ceil(1 << 20).cast_signed();
            rows.add(insert(&key, &Row { mebibytes }, view.now))?;
        }
    }
    Ok(())
}
