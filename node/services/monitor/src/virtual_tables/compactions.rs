//! `system_views.sstable_tasks` and `system.compaction_history`.

use std::collections::BTreeMap;

use system_tables::system::compaction_history;
use system_tables::system_views::sstable_tasks;
use system_tables::value::Timestamp;

use super::view::{NodeView, Rows, RowsResult};
use crate::compactions::{history, status};

pub(super) fn add_tasks(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let storage = &view.node.storage;
    for one in status(storage, &view.state).compactions {
        let row = sstable_tasks::Row {
            completion_ratio: one.completion_ratio(),
            table_name: one.cf,
            task_id: one.id.parse()?,
            kind: one.task_type.to_lowercase(),
            progress: one.completed.cast_signed(),
            sstables: one.sstables.and_then(|count| count.try_into().ok()),
            target_directory: storage.data_directory().display().to_string(),
            total: one.total.map(u64::cast_signed),
            unit: one.unit,
        };
        let key = sstable_tasks::Key {
            keyspace_name: one.ks,
        };
        rows.add(sstable_tasks::insert(&key, &row, view.now))?;
    }
    Ok(())
}

pub(super) fn add_history(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for one in history(&view.node.storage, &view.state) {
        let key = compaction_history::Key {
            id: one.id.parse()?,
        };
        let row = compaction_history::Row {
            bytes_in: one.bytes_in.cast_signed(),
            bytes_out: one.bytes_out.cast_signed(),
            columnfamily_name: one.cf,
            compacted_at: Timestamp(one.compacted_at),
            compaction_properties: BTreeMap::from([
                ("compaction_type".to_owned(), one.compaction_type),
                ("duration_ms".to_owned(), one.duration_ms.to_string()),
            ]),
            keyspace_name: one.ks,
            rows_merged: BTreeMap::new(),
        };
        rows.add(compaction_history::insert(&key, &row, view.now))?;
    }
    Ok(())
}
