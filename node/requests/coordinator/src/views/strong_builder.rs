//! Builds a view of a strongly consistent table, a page at a time.
//!
//! A scan only finds the keys. Each row is read again under its lock, so no write can come between that and its view row.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{ColumnSet, PageLimit, Partitions, PrimaryKey, ReadCommand, Statics};
use cql_schema::Table;
use cql_types::{Consistency, Token};
use node_env::Deadline;
use node_replica::{ReadMode, RequestContext};

use super::cursor::{BuildCursor, BuildError};
use crate::strong_views::{Rewrite, Rewriter, StrongViewWriter};

const PAGE_BYTES: u64 = 256 << 10;
const READ_TIMEOUT: Duration = Duration::from_secs(30);
const FENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Builds the next page, which ends with its base tablet at the latest.
pub(super) async fn build_strong_page(
    rewriter: &Rewriter<'_>,
    cursor: &mut BuildCursor,
) -> Result<(), BuildError> {
    let StrongViewWriter {
        client,
        local,
        clock,
        ..
    } = rewriter.writer;
    // A page counts for all replicas, so none would make up for a wrong clock.
    let check_clock = || {
        clock
            .is_checked()
            .then_some(())
            .ok_or(BuildError::UncheckedClock)
    };
    check_clock()?;
    let (state, first) = (local.state(), cursor.next_token());
    let base = rewriter
        .view
        .view
        .as_ref()
        .and_then(|view| state.schema.table_by_id(view.base));
    let base = Arc::clone(base.ok_or(BuildError::Dropped)?);
    drop(state);
    let fenced_to = match cursor.fenced_to.filter(|last| first <= *last) {
        Some(last) => last,
        None => fence(rewriter.writer, &base, first).await?,
    };
    let state = local.state();
    let route = state.route(base.id).ok_or(BuildError::Dropped)?;
    let end = cursor
        .last
        .min(fenced_to)
        .min(route.tablet(first).last_token);
    let context = RequestContext::new(&state, Consistency::Quorum, Deadline::after(READ_TIMEOUT));
    let is_for_all = state.builds_views_for_all();
    drop((route, state));
    let tokens = Partitions::Range {
        start: Bound::Included(first),
        end: Bound::Included(end),
    };
    let command = ReadCommand {
        columns: ColumnSet::new(),
        statics: Statics::Skip,
        page: PageLimit {
            bytes: PAGE_BYTES,
            // A partition counts as a visit, too.
            visits: 2 * cursor.rows,
            rows: cursor.rows,
            ..PageLimit::NONE
        },
        resume: cursor.resume.clone(),
        ..ReadCommand::all_of(&base, tokens, clock.expiry_seconds())
    };
    // It waits for the transactions that were prepared before the fence.
    let page = client
        .read(&base, &command, ReadMode::Paged, context)
        .await?;
    let rows = Vec::from_iter(page.iter().filter_map(|row| {
        let key = PrimaryKey {
            token: row.partition.token,
            partition: page.partition_key(&row.partition)?,
            clustering: row.clustering?.into(),
        };
        Some(Rewrite {
            base: Some(key),
            stale: None,
        })
    }));
    let refused = rewriter.rewrite(&rows).await?;
    check_clock()?;
    if !refused.violations.is_empty() {
        cursor.violated_to = Some(page.more.as_ref().map_or(end, |more| more.token));
        return Err(BuildError::Violated(refused.violations));
    }
    // The same rows make the same report at each retry.
    if let Some(token) = refused.too_large.iter().copied().min() {
        return Err(BuildError::RowTooLarge(token));
    }
    let counters = &local.replica().view_backlog().counters;
    counters.built_rows.add(rows.len() as u64);
    counters.skipped.add(refused.skipped);
    cursor.fenced_to = Some(fenced_to);
    let next = cursor.resuming(page.more, end);
    cursor.advance(next, is_for_all);
    Ok(())
}

/// Ends the writes that do not know the views of `base`, from `token` up to the returned one.
///
/// Only members that know the views store the fence, and each later leader has it, so a majority is enough.
///
/// Release 0.5 has no such entry, so until the upgrade is finalized each replica is asked. It responds only once it has the
/// sender's version of the table. A replica that is added later has applied a later change of group 0.
async fn fence(
    writer: &StrongViewWriter,
    base: &Arc<Table>,
    token: Token,
) -> Result<Token, BuildError> {
    let (state, deadline) = (writer.local.state(), Deadline::after(FENCE_TIMEOUT));
    let context = RequestContext::new(&state, Consistency::Quorum, deadline);
    if state.builds_views_for_all() {
        drop(state);
        return Ok(writer.client.commit_fence(base, token, context).await?);
    }
    let route = state.route(base.id).ok_or(BuildError::Dropped)?;
    let tablet = route.tablet(token);
    let hosts = tablet.all_replicas().map(|replica| replica.host);
    for host in hosts.filter(|host| !state.topology.is_excluded(*host)) {
        let standing =
            writer
                .client
                .handle()
                .standing(&state, (base, tablet.last_token), host, deadline);
        standing.await.ok_or(BuildError::Unconfirmed(host))?;
    }
    let last = writer
        .client
        .commit_earlier_writes(base, token, context)
        .await?;
    Ok(last.min(tablet.last_token))
}
