//! Builds a view from the base tablets that this node stores, a page at a time.
//!
//! A build takes no lock and stores no pending update. A write that comes after a page was read derives its own updates, which
//! commute with those of the page, and the cursor moves only when a page is delivered.
//!
//! A replica may have missed a write before the view existed, and then nobody has retracted the row that it asserts. So the page
//! of a materialized view is compared with those of the other base replicas, and their differences are repaired. A global index
//! needs neither: its reads check the base.
//!
//! A page yields the updates that each of the replicas that were read would derive. If those are all replicas of its tablet, the
//! page is built *for all*, and no other replica builds it.

use std::cmp;
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    ColumnSet, Mutation, Narrowing, PageLimit, Partitions, ReadCommand, ReplicaRows, Statics,
    ViewUpdater, ViewUpdates,
};
use cql_types::{Consistency, HostId, TableId, Token, WriteTime};
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use node_cluster::{ClusterState, Tablet};
use node_env::{ColdSort as _, Deadline, Injections, injected_bug};
use node_replica::{LossCause, ReadError, ReadMode, RequestContext, Route, ShardView, WriteError};
use node_rpc::verb;

use super::base_repair::BaseRepair;
use super::cursor::{BuildCursor, BuildError};
use super::delivery::ViewDelivery;
use super::page_replicas::PageReplicas;
use super::page_versions::{derive_partition, versions_of};
use super::strong_builder::build_strong_page;
use crate::injection_points::BUILD_VIEW_PAGE;
use crate::strong_views::{Rewriter, StrongViewWriter};

/// Requests get a turn after so many rows are written, or derived in whole partitions. That takes less than half a round of
/// the scheduler.
const TURN_ROWS: usize = 64;
/// The turns of a page that may wait for replicas at once.
const WRITES_IN_FLIGHT: usize = 8;
/// About what the flush of a page takes. In this time it needs no CPU that requests want.
const FLUSH_PAUSE: Duration = Duration::from_millis(3);
const PAGE_BYTES: u64 = 256 << 10;
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Of a longer row, only the columns that the view needs are read.
const WHOLE_ROW_BYTES: u64 = 64 << 10;

/// The view updates of some base rows.
struct Page {
    mutations: Vec<Mutation>,
    truncation: WriteTime,
    base_rows: usize,
    next: BuildCursor,
    is_for_all: bool,
}

/// Builds pages of views on one shard. The shard that owns their base rows only reads those.
pub struct ViewBuilder {
    pub(crate) delivery: Rc<ViewDelivery>,
    pub(crate) strong: Rc<StrongViewWriter>,
    pub(crate) injections: Injections,
}

impl ViewBuilder {
    /// Builds the next page of a view, which ends with its base tablet at the latest.
    ///
    /// # Errors
    /// [`BuildError`]; the cursor has not moved.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn build_page<'a>(
        &'a self,
        view: TableId,
        cursor: &'a mut BuildCursor,
    ) -> LocalBoxFuture<'a, Result<(), BuildError>> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            self.injections.pass(BUILD_VIEW_PAGE).await?;
            let table = self
                .delivery
                .local
                .state()
                .schema
                .table_by_id(view)
                .cloned();
            if let Some(view) = table.filter(|table| table.is_strongly_consistent) {
                let timeout = self.delivery.options.get().write_timeout;
                let rewriter = Rewriter {
                    writer: &self.strong,
                    view: &view,
                    timeout,
                };
                return Box::pin(build_strong_page(&rewriter, cursor)).await;
            }
            // One after the other: a read beside the writes would keep the shard from looking at its sockets between their turns.
            let page = self.read_page(view, cursor.clone()).await?;
            self.deliver(page.mutations, page.truncation).await?;
            cursor.advance(page.next, page.is_for_all);
            let counters = &self.delivery.local.replica().view_backlog().counters;
            counters.built_rows.add(page.base_rows as u64);
            Ok(())
        })
    }

    /// Ends the turn after a page, and pauses if this shard's flushes are behind.
    ///
    /// # Cancel safety
    /// Safe; the rest of the pause is left out.
    pub async fn pause(&self) {
        if self.delivery.local.replica().store().is_flush_urgent() {
            tokio::time::sleep(FLUSH_PAUSE).await;
        } else {
            tokio::task::yield_now().await;
        }
    }

    /// Whether a node is neither excluded nor missed by the failure detector.
    #[must_use]
    pub fn is_up(&self, state: &ClusterState, host: HostId) -> bool {
        self.delivery.remote.is_up(state, host)
    }

    async fn deliver(
        &self,
        mut mutations: Vec<Mutation>,
        truncation: WriteTime,
    ) -> Result<(), WriteError> {
        // A turn then spans few tablets, and so takes few requests to nodes and shards.
        mutations.cold_sort_by_key(|mutation| mutation.token);
        let turns = stream::iter(mutations)
            .chunks(TURN_ROWS)
            .then(async |turn| {
                tokio::task::yield_now().await;
                Ok(turn)
            });
        turns
            .try_for_each_concurrent(WRITES_IN_FLIGHT, |turn| {
                self.delivery.deliver(turn, truncation)
            })
            .await
    }

    async fn read_page(&self, view: TableId, mut cursor: BuildCursor) -> Result<Page, BuildError> {
        let (local, state) = (&self.delivery.local, self.delivery.local.state());
        let base = state
            .schema
            .table_by_id(view)
            .and_then(|table| state.route(table.view.as_ref()?.base));
        let base = base.ok_or(BuildError::Dropped)?;
        let updater = base
            .views()
            .iter()
            .find(|one| one.view().id == view)
            .ok_or(BuildError::Dropped)?;
        let (token, host) = (cursor.next_token(), state.local.host_id);
        if !base.read_hosts(token).any(|one| one == host) {
            return Err(BuildError::NotStored);
        }
        let end = cursor.last.min(base.tablet(token).last_token);
        let tablet = base.tablet(token);
        let mut peers = self.peers(&state, tablet, updater, (token, end))?;
        // A pending replica may have a write from before the view that no other has, so it builds for itself.
        let mut is_for_all = state.builds_views_for_all()
            && tablet.transition.is_none()
            && !peers.is_empty()
            && peers.len() + 1 == tablet.replicas.len()
            && self.await_schema(&state, &peers).await;
        let is_index = updater.view().is_index();
        if is_index && !is_for_all {
            peers.clear();
        }
        let backlog = local.replica().view_backlog();
        let read = async |cursor: &BuildCursor, columns| {
            let command = self.command(updater, cursor, end, columns);
            local
                .read_mutations(
                    updater.base(),
                    &command,
                    ReadMode::Paged,
                    Deadline::after(READ_TIMEOUT),
                )
                .await
        };
        let rows = loop {
            match read(&cursor, updater.columns().collect()).await {
                Err(ReadError::RowOutgrowsPage) if cursor.rows > 1 => cursor.rows /= 2,
                Err(ReadError::RowOutgrowsPage) => {
                    backlog.losses.note(Some(view), LossCause::TooLarge);
                    let mut skipped = read(&cursor, ColumnSet::new()).await?;
                    skipped
                        .partitions
                        .iter_mut()
                        .for_each(|one| one.update.rows.clear());
                    peers.clear();
                    break skipped;
                }
                rows => break rows?,
            }
        };
        let command = self.command(updater, &cursor, end, updater.columns().collect());
        let version = state.topology.version;
        let others = match self.read_peers(&peers, updater, &command, version).await {
            // They build these rows themselves then.
            Err(_) if is_index => Vec::new(),
            others => others?,
        };
        // A node that a tablet has left has none of its rows.
        let has_stayed = |route: Rc<Route>| route.tablet(token) == tablet;
        is_for_all &= others.len() + 1 == tablet.replicas.len()
            && local
                .state()
                .route(updater.base().id)
                .is_some_and(has_stayed);
        if !is_index {
            let pages = others.iter().map(|(host, page)| (*host, page));
            let pages = pages.chain([(host, &rows)]);
            let repair = BaseRepair {
                delivery: &self.delivery,
                state: &state,
                base: updater.base(),
            };
            is_for_all &= repair.run(&command, pages).await?;
        }
        let ends = others.iter().map(|(_, page)| cursor.behind(page, end));
        let next = ends.fold(cursor.behind(&rows, end), |a, b| {
            cmp::min_by_key(a, b, BuildCursor::progress)
        });
        // What lies behind the shortest page is compared with the next one.
        let last = next.remaining().map_or(end, |(first, _)| first);
        let pages = std::iter::once(rows).chain(others.into_iter().map(|(_, page)| page));
        let (mutations, base_rows) = self.derive(updater, pages, last).await;
        Ok(Page {
            mutations,
            truncation: state.last_truncation([view]),
            base_rows,
            next,
            is_for_all,
        })
    }

    /// Returns the view updates of these pages up to the token `last`, and the number of their base rows.
    async fn derive(
        &self,
        updater: &ViewUpdater,
        pages: impl Iterator<Item = ReplicaRows>,
        last: Token,
    ) -> (Vec<Mutation>, usize) {
        let (now, mut derived) = (self.delivery.clock.expiry_seconds(), ViewUpdates::default());
        let (mut turn, mut base_rows) = (0, 0);
        for versions in versions_of(updater.base(), pages, last) {
            let count = derive_partition(updater, &versions, now, &mut derived);
            base_rows += count;
            turn += count;
            if turn >= TURN_ROWS {
                turn = 0;
                tokio::task::yield_now().await;
            }
        }
        let counters = &self.delivery.local.replica().view_backlog().counters;
        counters.skipped.add(derived.skipped.len() as u64);
        let updates = derived.updates.into_iter();
        (updates.map(|update| update.mutation).collect(), base_rows)
    }

    /// The live replicas to compare a page of these tokens with.
    fn peers(
        &self,
        state: &ShardView,
        tablet: &Tablet,
        updater: &ViewUpdater,
        (first, last): (Token, Token),
    ) -> Result<Vec<HostId>, BuildError> {
        if injected_bug!(state.local.bugs, BuildFromOwnRows) {
            return Ok(Vec::new());
        }
        let (view, is_up) = (updater.view(), |host: HostId| self.is_up(state, host));
        let has_built = |host: HostId| {
            let reported = state.view_build(view.id).map(|all| all.reported_by(host));
            reported.is_some_and(|tokens| tokens.first_gap(first, last).is_none())
        };
        let replicas = if view.is_index() {
            PageReplicas::of_index(state, tablet, is_up)
        } else {
            PageReplicas::of_view(state, tablet, is_up, has_built)?
        };
        if replicas.needs_check {
            let losses = &self.delivery.local.replica().view_backlog().losses;
            losses.note(Some(view.id), LossCause::BuiltWithoutReplica);
        }
        Ok(replicas.peers)
    }

    /// Whether these nodes know the view. One that does not would derive nothing from a write after its page was read.
    async fn await_schema(&self, state: &ShardView, peers: &[HostId]) -> bool {
        let deadline = Deadline::after(self.delivery.options.get().range_timeout);
        let (remote, version) = (&self.delivery.remote, state.schema.version());
        let calls = peers
            .iter()
            .map(|host| remote.call(*host, &verb::AWAIT_SCHEMA, version.as_bytes(), deadline));
        join_all(calls).await.iter().all(Result::is_ok)
    }

    /// Leaves out a replica whose page has a row that is too large; its own build reports that.
    async fn read_peers(
        &self,
        peers: &[HostId],
        updater: &ViewUpdater,
        command: &ReadCommand,
        version: i64,
    ) -> Result<Vec<(HostId, ReplicaRows)>, ReadError> {
        let deadline = Deadline::after(self.delivery.options.get().range_timeout);
        let read = |host: &HostId| {
            self.delivery.remote.read_mutations(
                *host,
                updater.base(),
                command,
                ReadMode::Paged,
                RequestContext {
                    level: Consistency::One,
                    deadline,
                    version,
                },
            )
        };
        let pages = peers.iter().zip(join_all(peers.iter().map(read)).await);
        pages
            .filter(|(_, page)| !matches!(page, Err(ReadError::RowOutgrowsPage)))
            .map(|(host, page)| Ok((*host, page?)))
            .collect()
    }

    fn command(
        &self,
        updater: &ViewUpdater,
        cursor: &BuildCursor,
        end: Token,
        columns: ColumnSet,
    ) -> ReadCommand {
        let tokens = Partitions::Range {
            start: Bound::Included(cursor.next_token()),
            end: Bound::Included(end),
        };
        ReadCommand {
            columns,
            statics: Statics::Skip,
            page: PageLimit {
                bytes: PAGE_BYTES,
                // A partition counts as a visit, too.
                visits: 2 * cursor.rows,
                rows: cursor.rows,
                row_bytes: self.delivery.local.batch_max() as u64,
                ..PageLimit::NONE
            },
            resume: cursor.resume.clone(),
            narrowing: Some(Arc::new(Narrowing::new(WHOLE_ROW_BYTES))),
            ..ReadCommand::all_of(updater.base(), tokens, self.delivery.clock.expiry_seconds())
        }
    }
}
