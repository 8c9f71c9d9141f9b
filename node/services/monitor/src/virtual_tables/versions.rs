//! `system.versions`: the program.

use system_tables::system;

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let key = system::versions::Key {
        key: "local".to_owned(),
    };
    let row = system::versions::Row {
        build_id: view.node.program.build_id.to_owned(),
        build_mode: view.node.program.build_mode.to_owned(),
        version: view.node.program.version.to_owned(),
    };
    rows.add(system::versions::insert(&key, &row, view.now))
}
