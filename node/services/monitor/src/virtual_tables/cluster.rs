//! `system.messina_cluster`, for tools that reach only the CQL port, with an ordinary role.

use system_tables::system::messina_cluster::{Key, Row, insert};

use super::view::{NodeView, Rows, RowsResult};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let key = Key {
        key: "local".to_owned(),
    };
    let row = Row {
        cluster_id: view.node.endpoint.membership().cluster_id(),
        enabled_features: view.state.topology.features.clone(),
    };
    rows.add(insert(&key, &row, view.now))
}
