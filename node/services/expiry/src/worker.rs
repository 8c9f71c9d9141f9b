//! One shard's work in the scans for expired rows.

use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{ColumnSet, PageLimit, Partitions, Position, ReadCommand, Statics};
use cql_types::{Consistency, TableId};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{self, StreamExt as _};
use node_coordinator::Coordinator;
use parking_lot::Mutex;

use crate::context::ExpiryContext;
use crate::cutoff::{Verdict, ttl_cell};
use crate::delete::{Candidate, Deleter};
use crate::error::ExpiryError;
use crate::scan::{Cursor, Scan};
use crate::service::BEFORE_PAGE;

/// Tombstones have no limit, because expiry leaves many. They count as visits.
const PAGE: PageLimit = PageLimit {
    rows: 1_024,
    bytes: 128 << 10,
    visits: 2_048,
    ..PageLimit::NONE
};
const DELETES_IN_FLIGHT: usize = 32;
/// After so many retries, a page leaves its failing rows to the next scan.
const RETRIES_MAX: u32 = 3;

/// Scans one page of each table in turn, so that a large table does not delay a small one. It runs
/// on every shard, and never ends.
pub fn run(node: ExpiryContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(scan_pages(node, coordinator))
}

async fn scan_pages(node: ExpiryContext, coordinator: Rc<Coordinator>) {
    let (shard, clock) = (coordinator.shard(), &node.env.clock);
    loop {
        // The planner repeats this while any scan is unfinished.
        node.expiry.has_work.notified().await;
        let _job = node.env.background.parallel_throttle("row expiry");
        let mut has_worked = true;
        while std::mem::take(&mut has_worked) {
            let scans = node.expiry.scans.lock().clone();
            for (table, scan) in scans {
                let Some(cursor) = scan.lock().next(shard, clock.monotonic()) else {
                    continue;
                };
                let outcome =
                    Box::pin(expire_page(&node, &coordinator, table, &cursor, &scan)).await;
                let outcome = outcome.map_err(|error| error.to_string());
                scan.lock()
                    .advance((shard, &cursor), outcome, clock.monotonic());
                has_worked = true;
                tokio::task::yield_now().await;
            }
        }
    }
}

/// Deletes the expired rows of a page, and returns the position behind it unless it was the last.
async fn expire_page(
    node: &ExpiryContext,
    coordinator: &Rc<Coordinator>,
    table: TableId,
    cursor: &Cursor,
    scan: &Mutex<Scan>,
) -> Result<Option<Box<Position>>, ExpiryError> {
    node.env.injections.pass(BEFORE_PAGE).await?;
    let state = node.published.load();
    let truncation = state.truncation(table);
    let table = state
        .schema
        .table_by_id(table)
        .cloned()
        .ok_or(ExpiryError::TableChanged)?;
    drop(state);
    let column = table.ttl_column().ok_or(ExpiryError::TableChanged)?;
    let deleter = Deleter {
        node,
        coordinator,
        table: &table,
        column,
        truncation,
    };
    let (candidates, more) = read_page(&deleter, cursor).await?;
    let (counters, is_last_try) = (&node.expiry.counters, cursor.failures >= RETRIES_MAX);
    // Deletions in flight are awaited, because a dropped one could leave locks or a Paxos round behind.
    let failure = std::cell::OnceCell::new();
    let rows = candidates.iter().take_while(|_| failure.get().is_none());
    let deleting = stream::iter(rows).for_each_concurrent(DELETES_IN_FLIGHT, async |row| {
        // Rows that need no other node would otherwise all be deleted in one poll.
        tokio::task::yield_now().await;
        match deleter.expire(row).await {
            Ok(is_deleted) => counters.deleted_rows.add(is_deleted.into()),
            Err(error) if is_last_try && !error.blocks_tablet() => {
                counters.failed_rows.add(1);
                scan.lock().row_error = Some(error.to_string());
            }
            Err(error) => drop(failure.set(error)),
        }
    });
    deleting.await;
    failure.into_inner().map_or(Ok(more), Err)
}

/// Returns the rows that have expired on the nearest replica, and where to go on.
async fn read_page(
    deleter: &Deleter<'_>,
    cursor: &Cursor,
) -> Result<(Vec<Candidate>, Option<Box<Position>>), ExpiryError> {
    let Deleter {
        node,
        coordinator,
        table,
        column,
        ..
    } = *deleter;
    let cutoff = node.cutoff(table)?;
    let tokens = Partitions::Range {
        start: Bound::Included(cursor.first),
        end: Bound::Included(cursor.last),
    };
    let command = ReadCommand {
        columns: ColumnSet::from_iter([column.number]),
        statics: Statics::Skip,
        page: PAGE,
        resume: cursor.resume.clone(),
        bypass_cache: true,
        ..ReadCommand::all_of(table, tokens, node.env.clock.expiry_seconds())
    };
    let level = Consistency::One.into();
    let page = coordinator.read_async(coordinator.state(), Arc::clone(table), command, level);
    let (page, counters) = (
        page.await.map_err(ExpiryError::Scan)?,
        &node.expiry.counters,
    );
    counters.scanned_rows.add(page.row_count());
    let rows = page
        .parts
        .iter()
        .flat_map(|part| part.iter().map(move |row| (part, row)));
    let candidates = rows.filter_map(|(part, found)| {
        let (_, value) = ttl_cell(found.row?, column)?;
        match cutoff.judge(&column.ty, value) {
            Verdict::Live => None,
            Verdict::TooOld => {
                counters.ignored_rows.add(1);
                None
            }
            Verdict::Expired => Some(Candidate {
                token: found.partition.token,
                key: part.partition_key(&found.partition)?,
                clustering: found.clustering?.into(),
                value: Bytes::copy_from_slice(value),
            }),
        }
    });
    Ok((candidates.collect(), page.more))
}
