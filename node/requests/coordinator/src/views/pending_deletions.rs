//! Finds the large deletions that a node has stored and may not have applied yet.
//!
//! A repair does not see them in the rows that it compares, so they hold its time back. Otherwise their tombstones would count
//! as covered, and could be purged before they reach the other replicas.

use std::ops::Bound;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Seconds, TableId, Token};
use node_replica::batchlog_entry;
use system_tables::system::messina_view_updates::{self, TABLE};

use crate::system_tables::{ReplayError, SystemTableStore};

const PAGE_ROWS: u64 = 128;
const PAGE_BYTES: u64 = 256 << 10;

/// Visits the token and the time of each pending deletion of a base table, on any shard.
pub(super) async fn visit_deletions(
    tables: &SystemTableStore,
    table: TableId,
    mut visit: impl FnMut(Token, Seconds),
) -> Result<(), ReplayError> {
    let all = Partitions::Range {
        start: Bound::Unbounded,
        end: Bound::Unbounded,
    };
    let mut command = ReadCommand::all_of(TABLE.schema(), all, Seconds(0));
    (command.page.rows, command.page.bytes) = (PAGE_ROWS, PAGE_BYTES);
    let mut pages = tables.pages(&TABLE, command);
    while let Some(queues) = pages.next(messina_view_updates::scan).await? {
        for queue in queues? {
            // The replay reports those that are damaged.
            let decoded = queue
                .rows
                .iter()
                .filter_map(|row| batchlog_entry::decode(queue.key.version, &row.mutations).ok());
            for mutation in decoded.flat_map(|(_, mutations)| mutations) {
                let update = &mutation.update;
                let ranges = update.tombstones.iter().map(|range| range.deletion);
                let deletions = ranges
                    .chain(update.deletion)
                    .filter(|_| mutation.table == table);
                deletions.for_each(|one| visit(mutation.token, one.deleted_at));
            }
        }
        if !pages.is_done() {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}
