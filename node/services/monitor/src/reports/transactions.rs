//! The transactions that block partitions of this node, or that may have lost a part.

use node_api::reports::Selection;
use node_api::{ListedPartition, ListedTransaction};
use node_strong::ReportedPartition;

use super::hot_keys::format_key;
use crate::context::MonitorContext;

fn listed(partition: &ReportedPartition) -> ListedPartition {
    let table = partition.table.as_ref();
    ListedPartition {
        keyspace: table.map_or_else(String::new, |table| table.keyspace.to_string()),
        table: table.map_or_else(
            || partition.table_id.0.to_string(),
            |table| table.name.to_string(),
        ),
        token: partition.token.0.to_string(),
        key: table.and_then(|table| format_key(table, &partition.key)),
        is_blocked: partition.is_blocked,
    }
}

pub(super) fn list(node: &MonitorContext, selection: &Selection) -> Vec<ListedTransaction> {
    let reports = node.strong.transactions().reports().into_iter();
    let all = reports.map(|report| ListedTransaction {
        id: report.id.to_string(),
        since: report.since,
        outcome: report.outcome().to_owned(),
        cause: report.cause().to_owned(),
        has_ended: report.has_ended,
        partitions: report.partitions.iter().map(listed).collect(),
    });
    let is_selected = |one: &ListedPartition| selection.includes(&one.keyspace, &one.table);
    all.filter(|one| one.partitions.iter().any(is_selected))
        .take(selection.limit)
        .collect()
}
