//! `system.snapshots`.

use system_tables::Timestamp;
use system_tables::system::snapshots::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for one in node_snapshot::usage(&view.node.snapshots) {
        let key = Key {
            keyspace_name: one.keyspace,
        };
        let row = Row {
            table_name: one.table,
            snapshot_name: one.tag,
            live: one.live.cast_signed(),
            total: one.total.cast_signed(),
            created_at: Timestamp(one.created_at),
            expires_at: one.expires_at.map(Timestamp),
        };
        rows.add(insert(&key, &row, view.now))?;
    }
    Ok(())
}
