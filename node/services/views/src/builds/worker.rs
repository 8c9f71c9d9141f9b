//! One shard's work in the builds of views.

use std::rc::Rc;
use std::sync::Arc;

use cql_schema::{Change, DropIndex, FailedBuild};
use cql_types::TableId;
use futures_util::future::{LocalBoxFuture, join_all};
use node_cluster::BuiltTokens;
use node_coordinator::{BuildError, Coordinator, TablePause};
use node_env::ColdSort as _;
use node_group0::Author;

use super::ViewBuildContext;
use crate::LOGGER;
use crate::checks::tasks::operator_name;

/// A page spends most of its time waiting for replicas and their commit logs, so one alone would leave its shard idle.
pub(super) const PAGES_PER_SHARD: usize = 3;

/// A node reports so many of the violations in a page.
const VIOLATIONS_MAX: usize = 10;
const DROPPING: &str = "rows violate the unique index; see build_failure in system.messina_indexes";

/// Builds pages of whichever parts are next. It runs on every shard, and never ends.
pub fn run(node: ViewBuildContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(async move {
        join_all((0..PAGES_PER_SHARD).map(|_| build_pages(&node, &coordinator))).await;
    })
}

async fn build_pages(node: &ViewBuildContext, coordinator: &Coordinator) {
    let (queue, builder) = (&node.view_builds.queue, coordinator.view_builder());
    loop {
        let mut next = Some(queue.await_claim().await);
        // All views and shards are one job, which has a part of the budget only while it has work.
        let _job = node.background.parallel_throttle("view builds");
        while let Some((view, mut claim)) = next {
            let built = builder.build_page(view, &mut claim.cursor).await;
            let mut outcome = built.as_ref().copied().map_err(ToString::to_string);
            if let Err(BuildError::RowTooLarge(token)) = &built
                && node.published.load().builds_views_for_all()
            {
                claim.violation = Some(BuiltTokens::large_row(*token));
            }
            if let Err(BuildError::Violated(mut reasons)) = built {
                if node.published.load().builds_views_for_all() {
                    // Only its CREATE may give an index up. The same rows make the same report at each retry.
                    reasons.cold_sort();
                    reasons.truncate(VIOLATIONS_MAX);
                    claim.violation = Some(reasons.join("; "));
                } else if let Some(reason) = reasons.pop() {
                    outcome = Err(DROPPING.to_owned());
                    Box::pin(drop_index(node, coordinator, view, &reason)).await;
                }
            }
            let is_built = outcome.is_ok();
            queue.release(view, claim, outcome);
            if is_built {
                builder.pause().await;
            }
            next = queue.try_claim();
        }
    }
}

/// Drops a new unique index that rows violate, as release 0.5 does. Until an upgrade from it is finalized, group 0 cannot hold
/// a violation. If the drop fails, the retry of the page comes here again.
async fn drop_index(node: &ViewBuildContext, coordinator: &Coordinator, id: TableId, reason: &str) {
    let Some(table) = node.published.load().schema.table_by_id(id).cloned() else {
        return;
    };
    // A dropped table takes its votes with it, so its transactions end first.
    let pause = TablePause::begin(coordinator.strong(), vec![Arc::clone(&table)]).await;
    if pause.as_ref().is_some_and(|pause| !pause.is_drained) {
        return;
    }
    let (keyspace, index) = (&*table.keyspace, operator_name(&table));
    let change = Change::DropIndex(DropIndex {
        keyspace: keyspace.to_owned(),
        name: index.to_owned(),
        if_exists: true,
        failed_build: Some(FailedBuild {
            table: id,
            reason: format!("Cannot build the unique index {index}: {reason}"),
        }),
    });
    let description = format!("drop the unique index {keyspace}.{index}, whose build has failed");
    match node
        .group0
        .change_schema(change, Author::default(), &description)
        .await
    {
        Ok(outcome) if outcome.done.is_none() => {}
        Ok(_) => {
            tracing::warn!(target: LOGGER, keyspace, index, "dropped a new unique index that rows violate; build_failure in system.messina_indexes names them")
        }
        Err(error) => {
            tracing::info!(target: LOGGER, keyspace, index, %error, "failed to drop a new unique index that rows violate; retrying")
        }
    }
    // A leader that has not applied the DROP would prepare again once the pause ends.
    let _unconfirmed = coordinator
        .schema_agreement()
        .wait(|state| state.schema.version())
        .await;
}
