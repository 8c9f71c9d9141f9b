//! The hints of writes at ANY that no replica took: each may be the only copy of an acknowledged write.
//!
//! # Invariant
//! Such a hint has no TTL, and is removed only when its replicas have it, or it is void. Its values are left out only if they
//! could undo a later delete whose tombstone may be purged. Its tombstones are always delivered.

use std::collections::BTreeSet;
use std::ops::Bound;

use cql_mutation::{Mutation, Partitions, ReadCommand, RowRef, Slices};
use cql_schema::Table;
use cql_types::{HostId, WriteTime};
use node_cluster::SystemTableCache;
use node_env::NodeClock;
use node_replica::{ShardView, WriteCause, WriteError};
use system_tables::TableReader as _;
use system_tables::system::messina_hints;

use super::manager::{Hint, HintManager, Retention, lifetime_s};
use crate::system_tables::ReplayError;

/// The most hints, and about the most bytes, of one page of a search.
const PAGE_HINTS: u64 = 256;
const PAGE_BYTES: u64 = 256 << 10;

/// For each hint of a queue in a page, when its write began and how it is kept.
pub(super) fn stamps_of(
    page: &SystemTableCache,
    queue: &messina_hints::Key,
) -> Result<Vec<(WriteTime, Retention)>, ReplayError> {
    let table = &messina_hints::TABLE;
    let stored = page.partition(table.schema(), &table.key(queue)?, &Slices::all());
    let stored = stored.map_err(ReplayError::Cache)?;
    let rows = stored.iter().flat_map(|stored| &stored.rows);
    Ok(Vec::from_iter(rows.filter_map(|(_, row)| {
        Some((row.as_ref().max_timestamp()?, retention_of(row.as_ref())))
    })))
}

/// How a stored hint is kept.
fn retention_of(row: RowRef<'_>) -> Retention {
    match row.liveness() {
        Some(marker) if marker.ttl == 0 => Retention::OnlyCopy,
        Some(_) | None => Retention::Window,
    }
}

pub(super) fn warn_of_discarded_values(table: &Table) {
    tracing::warn!(
        keyspace = %table.keyspace,
        table = %table.name,
        "discarding the values of a write at ANY that reached no replica in time, because tombstones of later \
         deletes may be purged; raise gc_grace_seconds, or use the tombstone_gc mode repair with several replicas"
    );
}

/// What is to be sent of an only copy, in a state that has passed a read barrier. It calls `on_discard` if it leaves values out.
///
/// # Errors
/// That cannot be told yet.
pub(super) fn to_send(
    state: &ShardView,
    clock: &NodeClock,
    mut hint: Hint,
    on_discard: fn(&Table),
) -> Result<Option<Hint>, WriteError> {
    let (id, token) = (hint.mutation.table, hint.mutation.token);
    let route = state
        .route(id)
        .filter(|route| !route.is_newer_than(hint.truncation));
    let Some((table, route)) = state.schema.table_by_id(id).zip(route) else {
        return Ok(None);
    };
    let (truncation, now) = (state.last_truncation([id]), clock.newest_time());
    if hint.truncation < truncation {
        // The node was cut off when it took the write, so only the clocks can tell whether the TRUNCATE came first.
        let lead = clock.lead().ok_or_else(|| {
            let why = "no other node has told its time yet";
            WriteError::Failed(WriteCause::ReplayUndecided(why.into()))
        })?;
        if hint.began > now || WriteTime(hint.began.0.saturating_sub(lead)) <= truncation {
            return Ok(None);
        }
        hint.truncation = truncation;
    }
    let sets = route.replica_sets(token);
    if !sets.write.is_empty()
        && sets
            .write
            .iter()
            .all(|one| state.topology.is_excluded(one.host))
    {
        // The tablet is about to begin again on another node.
        return Err(WriteError::Unreachable(WriteCause::NoReplicas));
    }
    let began = hint.began.min(now).seconds();
    let is_past_grace = began.after(lifetime_s(table)) <= now.seconds();
    if state.may_have_purged(table, token, began, is_past_grace) {
        let deletions = hint.mutation.update.deletions();
        if deletions != hint.mutation.update {
            on_discard(table);
        }
        hint.mutation.update = deletions;
    }
    Ok(Some(hint).filter(|hint| !hint.mutation.update.is_empty()))
}

impl HintManager {
    /// The nodes for which some shard keeps a hint that may be the only copy of an acknowledged write.
    ///
    /// # Errors
    /// Why the hints cannot be read.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn find_only_copies(&self) -> Result<BTreeSet<HostId>, String> {
        let found = Box::pin(self.scan_for_only_copies()).await;
        found.map_err(|error| error.to_string())
    }

    async fn scan_for_only_copies(&self) -> Result<BTreeSet<HostId>, ReplayError> {
        let (table, now) = (&messina_hints::TABLE, self.clock.expiry_seconds());
        let all = Partitions::Range {
            start: Bound::Unbounded,
            end: Bound::Unbounded,
        };
        let mut command = ReadCommand::all_of(table.schema(), all, now);
        (command.page.rows, command.page.bytes) = (PAGE_HINTS, PAGE_BYTES);
        let (mut pages, mut targets) = (self.tables.pages(table, command), BTreeSet::new());
        while let Some(found) = pages.next(|page| self.targets_of_only_copies(page)).await? {
            targets.extend(found?);
            if !pages.is_done() {
                tokio::task::yield_now().await;
            }
        }
        Ok(targets)
    }

    fn targets_of_only_copies(&self, page: &SystemTableCache) -> Result<Vec<HostId>, ReplayError> {
        let (state, mut targets) = (self.local.state(), Vec::new());
        for queue in messina_hints::scan(page)? {
            let stamps = stamps_of(page, &queue.key)?;
            let has_one = stamps.iter().zip(&queue.rows).any(|((_, retention), row)| {
                *retention == Retention::OnlyCopy
                    && Mutation::peek(&row.mutation)
                        .is_ok_and(|header| state.route(header.table).is_some())
            });
            if has_one {
                targets.push(HostId(queue.key.target));
            }
        }
        Ok(targets)
    }
}
