//! `system."IndexInfo"`: the indexes that are completely built on this node; a global one must be built on all.

use system_tables::system::index_info::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for keyspace in view.state.schema.keyspaces() {
        let key = Key {
            table_name: keyspace.name.to_string(),
        };
        for table in keyspace.tables.values() {
            for index in table.indexes() {
                let is_built = match index.table {
                    Some(entries) => view.state.is_view_built(entries),
                    None => {
                        view.node
                            .storage
                            .index_status(table.id, index.number)
                            .is_built
                    }
                };
                if is_built {
                    let row = Row {
                        index_name: index.name.to_string(),
                        value: None,
                    };
                    rows.add(insert(&key, &row, view.now))?;
                }
            }
        }
    }
    Ok(())
}
