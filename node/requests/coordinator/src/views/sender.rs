//! Sends the pending view updates of one shard once they are durable, and deletes those that are delivered.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use cql_types::{Seconds, TableId, Token, WriteTime};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::{Injections, injected_bug};
use node_replica::{ApplyError, PendingUpdate, ViewBacklog, ViewWork, ViewWriter};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::delivery::{Terms, ViewDelivery};
use super::pending_deletions::visit_deletions;
use super::replay::{Replay, delete_updates};
use crate::injection_points::SEND_VIEW_UPDATE;
use crate::system_tables::{ReplayError, SystemTableStore};

/// How long delivered updates are gathered for one tombstone.
const DELETE_INTERVAL: Duration = Duration::from_millis(100);
/// Between two attempts at postponed updates.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The sender of one shard's pending view updates.
pub(crate) struct ViewSender {
    delivery: Rc<ViewDelivery>,
    tables: Rc<SystemTableStore>,
    injections: Injections,
    /// The updates of this run that are neither postponed nor deleted.
    open: RefCell<BTreeSet<WriteTime>>,
    /// Each from behind the id before its own, so that neighbours join.
    delivered: RefCell<Vec<RangeInclusive<i64>>>,
    has_delivered: Notify,
    /// Grows by the bytes of each update that is postponed.
    postponed_total: Cell<usize>,
    has_postponed: Notify,
}

impl ViewSender {
    pub(crate) fn new(
        delivery: Rc<ViewDelivery>,
        tables: Rc<SystemTableStore>,
        injections: Injections,
    ) -> Self {
        Self {
            delivery,
            tables,
            injections,
            open: RefCell::default(),
            delivered: RefCell::default(),
            has_delivered: Notify::new(),
            postponed_total: Cell::new(0),
            has_postponed: Notify::new(),
        }
    }

    /// Never ends.
    pub(crate) async fn run(&self) {
        tokio::join!(biased; self.send_queued(), self.delete_delivered(), self.replay_postponed());
    }

    /// See [`visit_deletions`].
    pub(crate) async fn visit_deletions(
        &self,
        table: TableId,
        visit: impl FnMut(Token, Seconds),
    ) -> Result<(), ReplayError> {
        visit_deletions(&self.tables, table, visit).await
    }

    fn backlog(&self) -> &ViewBacklog {
        self.delivery.local.replica().view_backlog()
    }

    async fn send_queued(&self) {
        let (mut sending, mut previous) = (FuturesUnordered::new(), None::<WriteTime>);
        loop {
            self.backlog()
                .write_timeout
                .set(self.delivery.options.get().write_timeout);
            for (update, work) in self.backlog().take_queued() {
                self.open.borrow_mut().insert(update.id);
                let first = previous
                    .replace(update.id)
                    .map_or(update.id.0, |previous| previous.0 + 1);
                sending.push(self.send(update, work, first));
            }
            tokio::select! {
                biased;
                Some(()) = sending.next() => {}
                () = self.backlog().queued() => {}
            }
        }
    }

    async fn send(&self, update: PendingUpdate, work: ViewWork, first: i64) {
        let local = &self.delivery.local;
        // Otherwise a crash could leave a view with a write that its base never had.
        let is_durable = injected_bug!(local.state().local.bugs, SendViewUpdatesEarly)
            || local.durable_at(update.position).await.is_ok();
        let may_begin = is_durable && self.injections.pass(SEND_VIEW_UPDATE).await.is_ok();
        let (is_done, failure) = match work {
            ViewWork::Send {
                updates,
                level,
                version,
            } => {
                let terms = Terms {
                    level,
                    version,
                    on_acknowledged: &|| update.respond(Ok(())),
                };
                let delivering = self
                    .delivery
                    .deliver_with(updates, update.truncation, &terms);
                (
                    may_begin && delivering.await.is_ok(),
                    ApplyError::ViewsPending,
                )
            }
            ViewWork::Delete(write) => {
                let deleting = Box::pin(ViewWriter::finish_deletion(
                    local.replica(),
                    &update,
                    *write,
                ));
                (may_begin && deleting.await, ApplyError::DeletionPending)
            }
        };
        if is_done {
            update.respond(Ok(()));
            self.delivered.borrow_mut().push(first..=update.id.0);
            return self.has_delivered.notify_one();
        }
        update.respond(Err(failure));
        self.open.borrow_mut().remove(&update.id);
        self.backlog().counters.postponed.add(1);
        self.backlog()
            .count_postponed(|bytes| bytes + update.stored_bytes, false);
        self.postponed_total
            .update(|bytes| bytes + update.stored_bytes);
        self.has_postponed.notify_one();
    }

    async fn delete_delivered(&self) {
        loop {
            self.has_delivered.notified().await;
            sleep(DELETE_INTERVAL).await;
            let mut ranges = self.delivered.take();
            let ids = Vec::from_iter(ranges.iter().map(|range| WriteTime(*range.end())));
            ranges.sort_by_key(|range| *range.start());
            ranges.dedup_by(|next, kept| {
                let joins = *next.start() == kept.end() + 1;
                if joins {
                    *kept = *kept.start()..=*next.end();
                }
                joins
            });
            // As a rule nothing older is left, and one tombstone replaces all before it.
            if let Some(first) = ranges.first_mut()
                && self.backlog().postponed_bytes() == Some(0)
                && self
                    .open
                    .borrow()
                    .first()
                    .is_some_and(|oldest| first.contains(&oldest.0))
            {
                *first = i64::MIN..=*first.end();
            }
            let key = PendingUpdate::key(self.delivery.local.shard());
            while delete_updates(&self.tables, &key, &ranges).await.is_err() {
                sleep(RETRY_INTERVAL).await;
            }
            let mut open = self.open.borrow_mut();
            for id in ids {
                open.remove(&id);
            }
        }
    }

    async fn replay_postponed(&self) {
        let is_open = |id| self.open.borrow().contains(&id) || self.backlog().is_queued(id);
        let replay = Replay {
            delivery: &self.delivery,
            tables: &self.tables,
            injections: &self.injections,
            is_open: &is_open,
        };
        loop {
            let before = self.postponed_total.get();
            match replay.pass().await {
                // What was postponed meanwhile may be counted twice, until the next pass.
                Ok(left) => self
                    .backlog()
                    .count_postponed(|_| left + (self.postponed_total.get() - before), true),
                Err(error) => {
                    tracing::warn!(%error, "failed to replay pending view updates; retrying")
                }
            }
            while self.backlog().postponed_bytes() == Some(0) {
                self.has_postponed.notified().await;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}
