//! Compactions with the names of their tables, for REST and virtual tables.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{Space, TableId, Uuid};
use node_api::{ANY_TABLE, Compaction, CompactionRecord, CompactionStatus};
use node_cluster::ClusterState;
use node_storage::Storage;

/// The compactions that run now, and the work that is pending.
pub fn status(storage: &Storage, state: &ClusterState) -> CompactionStatus {
    let (log, stats) = (storage.compaction_log(), storage.engine().cached_stats());
    let running = log.in_progress().into_iter().map(|one| {
        let (ks, cf) = names(state, user_spaces(state).get(&one.space));
        let (sstables, total) = one.major_input.unzip();
        Compaction {
            id: one.id.to_string(),
            ks,
            cf,
            task_type: kind(one.is_major),
            completed: one.entries,
            total,
            unit: "keys".to_owned(),
            sstables,
        }
    });
    let mut compactions = Vec::from_iter(running);
    // Scripts wait until none is listed, so a major compaction must not vanish while it pauses.
    if compactions.is_empty() && storage.engine().rewrite_backlog_bytes() > Some(0) {
        let (ks, cf) = names(state, None);
        compactions.push(Compaction {
            id: Uuid::from_u128(0).to_string(),
            ks,
            cf,
            task_type: kind(true),
            completed: 0,
            total: None,
            unit: "keys".to_owned(),
            sstables: None,
        });
    }
    CompactionStatus {
        auto_compaction: !log.is_paused(),
        completed: stats.compactions,
        failed: storage.counters().compaction_failures.get(),
        written_bytes: stats.compaction_written_bytes,
        sorted_runs: stats.runs,
        compactions,
    }
}

/// The latest compactions that have ended.
pub fn history(storage: &Storage, state: &ClusterState) -> Vec<CompactionRecord> {
    let owners = user_spaces(state);
    let records = storage.compaction_log().history().into_iter().map(|one| {
        let tables = BTreeSet::from_iter(
            one.spaces
                .iter()
                .flatten()
                .filter_map(|space| owners.get(space).copied()),
        );
        let (ks, cf) = names(state, tables.first().filter(|_| tables.len() == 1));
        CompactionRecord {
            id: one.id.to_string(),
            ks,
            cf,
            compaction_type: kind(one.is_major),
            compacted_at: one.ended.0.saturating_mul(1_000),
            duration_ms: u64::try_from(one.duration.as_millis()).unwrap_or(u64::MAX),
            bytes_in: one.read_bytes,
            bytes_out: one.written_bytes,
        }
    });
    records.collect()
}

fn kind(is_major: bool) -> String {
    String::from(if is_major {
        "Major compaction"
    } else {
        "Compaction"
    })
}

fn user_spaces(state: &ClusterState) -> BTreeMap<Space, TableId> {
    let tables = state
        .user_tablets_with_logs()
        .filter_map(|(table, _)| Some((table, state.space_assignments(table)?)));
    tables
        .flat_map(|(table, spaces)| spaces.iter().map(move |one| (one.space, table)))
        .collect()
}

fn names(state: &ClusterState, table: Option<&TableId>) -> (String, String) {
    match table.and_then(|id| state.schema.table_by_id(*id)) {
        Some(table) => (table.keyspace.to_string(), table.name.to_string()),
        None => (ANY_TABLE.to_owned(), ANY_TABLE.to_owned()),
    }
}
