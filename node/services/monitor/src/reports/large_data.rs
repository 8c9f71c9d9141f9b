//! The largest partitions, rows and cells of a node.

use node_api::reports::Selection;
use serde_json::{Value, json};

use crate::context::MonitorContext;
use crate::large_data::records;

pub(super) fn report(node: &MonitorContext, selection: &Selection) -> Value {
    let selected = records(&node.storage, &node.snapshots, &node.published)
        .into_iter()
        .filter(|record| selection.includes(&record.keyspace, &record.table));
    let records = selected.take(selection.limit).map(|record| {
        json!({
            "kind": record.kind.name(),
            "keyspace": record.keyspace,
            "table": record.table,
            "partition_key": record.partition_key,
            "clustering_key": Some(record.clustering_key).filter(|key| !key.is_empty()),
            "column": Some(record.column).filter(|name| !name.is_empty()),
            "bytes": record.bytes,
            "rows": Some(record.rows).filter(|rows| *rows > 0),
            "elements": Some(record.elements).filter(|elements| *elements > 0),
        })
    });
    json!({ "records": Value::from_iter(records) })
}
