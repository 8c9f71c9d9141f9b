//! Delivers the pending view updates that are only on disk: those that were postponed, and those of earlier runs.
//!
//! One that cannot be delivered stays where it is, and holds up no other.

use std::ops::RangeInclusive;
use std::time::Duration;

use cql_mutation::{Mutation, ReadCommand};
use cql_types::{Seconds, WriteTime};
use futures_util::future::join_all;
use node_env::{Injections, injected_bug};
use node_replica::{LossCause, WriteError, batchlog_entry};
use system_tables::system::messina_view_updates::{self, Clustering, Key, Row, TABLE};
use tokio::sync::OnceCell;
use tokio::time::sleep;

use super::delivery::ViewDelivery;
use crate::clock_check::await_checked_clock;
use crate::hints::lifetime_s;
use crate::injection_points::SEND_VIEW_UPDATE;
use crate::system_tables::{ReplayError, SystemTableStore};

const PAGE_ROWS: u64 = 128;
const PAGE_BYTES: u64 = 256 << 10;
/// Every shard looks at its start, and as a rule finds nothing.
const FIRST_PAGE_BYTES: u64 = 4 << 10;
/// After a page of which nothing could be delivered, so that a long outage does not keep the shard busy.
const IDLE_PAUSE: Duration = Duration::from_millis(20);

/// Deletes the updates with these ids from a queue.
pub(super) async fn delete_updates(
    tables: &SystemTableStore,
    queue: &Key,
    ids: &[RangeInclusive<i64>],
) -> Result<(), WriteError> {
    let at = tables.clock.write_time();
    let deletion = |ids: &RangeInclusive<i64>| {
        messina_view_updates::delete_range(
            queue,
            Clustering { id: *ids.start() }..=Clustering { id: *ids.end() },
            at,
        )
    };
    tables.write(ids.iter().map(deletion)).await
}

/// Reads and delivers the stored updates of one shard.
pub(super) struct Replay<'r> {
    pub(super) delivery: &'r ViewDelivery,
    pub(super) tables: &'r SystemTableStore,
    pub(super) injections: &'r Injections,
    /// Whether an update is still in memory, where the sender has it.
    pub(super) is_open: &'r dyn Fn(WriteTime) -> bool,
}

impl Replay<'_> {
    /// Tries each update once, and returns the bytes of those that are left.
    pub(super) async fn pass(&self) -> Result<usize, ReplayError> {
        let mut command = ReadCommand::all_of(TABLE.schema(), self.tables.own_queues(), Seconds(0));
        (command.page.rows, command.page.bytes) = (PAGE_ROWS, FIRST_PAGE_BYTES);
        let (mut pages, mut left) = (self.tables.pages(&TABLE, command), 0);
        let backlog = self.delivery.local.replica().view_backlog();
        let mut missing = backlog.awaited_postponed();
        missing.retain(|id| !(self.is_open)(*id));
        while let Some(queues) = pages.next(messina_view_updates::scan).await? {
            for queue in queues? {
                for row in &queue.rows {
                    missing.remove(&WriteTime(row.id));
                }
                left += self.replay_page(&queue.key, &queue.rows).await?;
            }
            pages.set_page_bytes(PAGE_BYTES);
        }
        if !missing.is_empty() {
            // A damaged block has taken them, and the writes to their partitions would wait for ever.
            backlog.acknowledge_postponed(&Vec::from_iter(missing));
        }
        Ok(left)
    }

    /// Returns the bytes that are left.
    async fn replay_page(&self, queue: &Key, rows: &[Row]) -> Result<usize, ReplayError> {
        let stored = Vec::from_iter(
            rows.iter()
                .enumerate()
                .filter(|(_, row)| !(self.is_open)(WriteTime(row.id))),
        );
        if stored.is_empty() {
            return Ok(0);
        }
        await_checked_clock(&self.delivery.clock).await;
        let is_current = OnceCell::new();
        let outcomes = join_all(
            stored
                .iter()
                .map(|(_, row)| self.deliver(queue.version, row, &is_current)),
        )
        .await;
        let (mut runs, mut ids) = (Vec::<RangeInclusive<i64>>::new(), Vec::new());
        let (mut left, mut freed, mut behind_run) = (0, 0, None);
        for ((at, row), is_done) in stored.into_iter().zip(outcomes) {
            if !is_done {
                left += row.mutations.len();
                continue;
            }
            freed += row.mutations.len();
            ids.push(WriteTime(row.id));
            match runs.last_mut().filter(|_| behind_run == Some(at)) {
                Some(run) => *run = *run.start()..=row.id,
                None => runs.push(row.id..=row.id),
            }
            behind_run = Some(at + 1);
        }
        if runs.is_empty() {
            sleep(IDLE_PAUSE).await;
            return Ok(left);
        }
        let backlog = self.delivery.local.replica().view_backlog();
        backlog.acknowledge_postponed(&ids);
        delete_updates(self.tables, queue, &runs).await?;
        // Zero means that nothing is stored, and only the end of a pass can say so.
        backlog.count_postponed(|bytes| bytes.saturating_sub(freed).max(1), false);
        Ok(left)
    }

    /// Whether the update is delivered, or never can be. The rows of a page share one read barrier in `is_current`.
    async fn deliver(&self, version: i32, row: &Row, is_current: &OnceCell<bool>) -> bool {
        let Ok((Some(truncation), mut mutations)) = batchlog_entry::decode(version, &row.mutations)
        else {
            let losses = &self.delivery.local.replica().view_backlog().losses;
            losses.note(None, LossCause::Damaged);
            return true;
        };
        let began = WriteTime(row.id).seconds();
        let is_past_grace = self.keep_harmless(&mut mutations, truncation, began);
        if mutations.is_empty() {
            return true;
        }
        if !self.delivery.is_available(&mutations) {
            return false;
        }
        if is_past_grace {
            let barrier = async || self.delivery.hints.read_barrier.pass().await.is_ok();
            if !*is_current.get_or_init(barrier).await {
                return false;
            }
            self.keep_harmless(&mut mutations, truncation, began);
        }
        self.injections.pass(SEND_VIEW_UPDATE).await.is_ok()
            && self.delivery.deliver(mutations, truncation).await.is_ok()
    }

    /// Leaves out what is void, and what could bring deleted data back. Returns whether some of the rest is older than the grace
    /// of its table, and is kept because no repair is known to have covered it.
    fn keep_harmless(
        &self,
        mutations: &mut Vec<Mutation>,
        truncation: WriteTime,
        began: Seconds,
    ) -> bool {
        let (local, now) = (&self.delivery.local, self.delivery.clock.expiry_seconds());
        let (state, mut has_old) = (local.state(), false);
        let drops_deletions = injected_bug!(state.local.bugs, AcknowledgeDeferredDeletion);
        mutations.retain_mut(|mutation| {
            let table = state.schema.table_by_id(mutation.table);
            let Some(table) = table.filter(|table| state.last_truncation([table.id]) <= truncation)
            else {
                return false;
            };
            let is_past_grace = began.after(lifetime_s(table)) <= now;
            let is_expired = state.may_have_purged(table, mutation.token, began, is_past_grace)
                || drops_deletions && is_past_grace;
            if !is_expired {
                has_old |= is_past_grace;
                return true;
            }
            if table.view.is_some() || drops_deletions {
                let losses = &local.replica().view_backlog().losses;
                losses.note(Some(table.id), LossCause::Expired);
                return false;
            }
            // A large deletion never expires. Nobody was told that the values beside it are written.
            mutation.update = mutation.update.deletions();
            !mutation.update.is_empty()
        });
        has_old
    }
}
