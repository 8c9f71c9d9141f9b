//! Hint replay: reads the queues, sends their hints to the target nodes, and deletes what these have acknowledged.
//!
//! A queue has one page in flight, so a node that comes back gets its hints no faster than it responds.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_mutation::{Mutation, Partitions, ReadCommand, Slices};
use cql_types::{HostId, Seconds, WriteTime, length_u32};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_cluster::SystemTableCache;
use node_env::{Deadline, NodeClock, Stopwatch};
use node_replica::{UndeliveredPage, UndeliveredScan, WriteCause, WriteError};
use system_tables::system::messina_hints;
use tokio::time::{sleep, sleep_until};

use super::backlog::Queue;
use super::late_copies::is_marked;
use super::manager::{Hint, HintManager, Retention, lifetime_s, recipients, send_timeout_s};
use super::only_copies::{self, stamps_of, warn_of_discarded_values};
use super::send::HintSender;
use crate::clock_check::await_checked_clock;
use crate::system_tables::ReplayError;

/// About the CPU time in which a hint is read and sent.
const HINT_TIME: Duration = Duration::from_micros(10);

/// The most hints, and about the most bytes, that are sent at a time.
const PAGE_HINTS: u64 = 256;

const PAGE_BYTES: u64 = 256 << 10;

/// How long a queue waits after a failure, and between two looks at a node that is down.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a node may take for a page; no client waits.
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

impl HintManager {
    pub(super) async fn replay_queues(&self) {
        while let Err(error) = self.open_stored_queues().await {
            tracing::warn!(%error, "failed to read the hints of the previous run; retrying");
            sleep(PAGE_TIMEOUT).await;
        }
        self.queues.backlog.mark_shard_scanned();
        let mut replays = FuturesUnordered::new();
        loop {
            replays.extend(
                self.queues
                    .opened
                    .take()
                    .into_iter()
                    .map(|queue| self.replay_queue(queue)),
            );
            tokio::select! {
                biased;
                () = self.queues.has_opened.notified() => {}
                Some(()) = replays.next() => {}
            }
        }
    }

    async fn open_stored_queues(&self) -> Result<(), ReplayError> {
        if self.local.state().topology.nodes.len() < 2 {
            return Ok(());
        }
        let command = ReadCommand {
            per_partition_limit: Some(1),
            // The clock may not be checked yet, and a queue of expired hints ends by itself.
            now: Seconds(0),
            ..self.hint_page(self.tables.own_queues())
        };
        let mut pages = self.tables.pages(&messina_hints::TABLE, command);
        while let Some(partitions) = pages.next(messina_hints::scan).await? {
            for partition in partitions? {
                let queue = Queue {
                    shard: partition.key.shard,
                    target: HostId(partition.key.target),
                };
                self.queues.open(queue, self.clock.write_time());
                // Only reading all of it could tell whether it has one, and whether that came from another queue.
                self.queues
                    .backlog
                    .mark_only_copy(queue, Some(WriteTime::MIN));
            }
        }
        Ok(())
    }

    fn hint_page(&self, partitions: Partitions) -> ReadCommand {
        let mut command = ReadCommand::all_of(
            messina_hints::TABLE.schema(),
            partitions,
            self.clock.expiry_seconds(),
        );
        (command.page.rows, command.page.bytes) = (PAGE_HINTS, PAGE_BYTES);
        command
    }

    /// Replays a queue until it is empty.
    async fn replay_queue(&self, queue: Queue) {
        let (mut delivered, mut is_failing) = (WriteTime::MIN, false);
        loop {
            await_checked_clock(&self.clock).await;
            let end = self.queues.settled_end(queue);
            match self.replay_page(queue, delivered).await {
                Ok(Some(until)) => {
                    (delivered, is_failing) = (until, false);
                    self.queues.backlog.set(queue, Some(until));
                }
                // Only if no hint came while the page was read.
                Ok(None) if end.is_some() && end == self.queues.settled_end(queue) => break,
                Ok(None) => sleep(RETRY_INTERVAL).await,
                Err(error) => {
                    self.counters.hint_send_errors.add(1);
                    if std::mem::replace(&mut is_failing, true) {
                        tracing::debug!(node = %queue.target, %error, "failed again to replay hints; retrying");
                    } else {
                        tracing::info!(node = %queue.target, %error, "failed to replay hints; retrying");
                    }
                    sleep(RETRY_INTERVAL).await;
                }
            }
        }
        self.queues.replaying.borrow_mut().remove(&queue);
        self.queues.backlog.set(queue, None);
        self.queues.backlog.missed_writes().forget_delivered(
            queue.shard,
            queue.target,
            self.clock.expiry_seconds(),
        );
    }

    /// Replays the first hints after a time; returns the time up to which none is left, or `None` if there were none.
    async fn replay_page(
        &self,
        queue: Queue,
        after: WriteTime,
    ) -> Result<Option<WriteTime>, ReplayError> {
        // A node that has left is never up again, so its hints go to other replicas at once.
        let mut is_down = self.remote.is_marked_down(queue.target);
        let reading = Stopwatch::start();
        // For a node that is down, a look at one hint tells which have expired.
        let (mut rows, mut stamps) = self
            .read_hints(queue, after, if is_down { 1 } else { PAGE_HINTS })
            .await?;
        if is_down && self.count_healed(queue.target, &rows) > 0 {
            (rows, stamps) = self.read_hints(queue, after, PAGE_HINTS).await?;
            let healed = self.count_healed(queue.target, &rows);
            is_down = healed == 0;
            rows.truncate(healed.max(1));
            stamps.truncate(rows.len());
        }
        let Some(last) = rows.last().map(messina_hints::Row::clustering) else {
            return Ok(None);
        };
        let until = WriteTime(last.written_at);
        if is_down {
            drop(rows);
            sleep(RETRY_INTERVAL).await;
            return Ok(Some(until.previous()));
        }
        // Writes wait for the task of hints, so it is not in the class of background jobs, and pays by an estimate.
        let throttle = self.background.parallel_throttle("hints");
        let work = HINT_TIME * length_u32(rows.len());
        let next_page = Deadline::after(throttle.charge_weighted(work, reading.elapsed()));
        if let Some(first) = rows.first() {
            // Or a page that keeps failing would hold repair times back to before its oldest hint.
            let before = WriteTime(first.written_at).previous();
            self.queues.backlog.set(queue, Some(before));
        }
        let bytes: usize = rows.iter().map(|row| row.mutation.len()).sum();
        let found = rows.len() as u64;
        if stamps
            .iter()
            .any(|(_, retention)| *retention == Retention::OnlyCopy)
        {
            self.read_barrier.pass().await?;
        }
        let hints = self.unexpired_hints(rows, stamps)?;
        let marked = Vec::from_iter(hints.iter().filter(|hint| is_marked(hint)).cloned());
        let deadline = self.send_deadline(&marked);
        let sent = self.send_to_replicas(queue.target, hints).await?;
        HintSender::of(self)
            .copy_late_hints(marked, deadline, self.queues.backlog.slow_replays())
            .await?;
        self.counters.hints_sent.add(sent);
        self.counters.hints_discarded.add(found - sent);
        let removal = messina_hints::delete_range(&queue.key(), ..=last, self.clock.write_time());
        self.tables.write([removal]).await?;
        // Repairs and operators need not wait for the pauses.
        self.queues.backlog.set(queue, Some(until));
        if let Some(micros) =
            (bytes as u64 * 1_000_000).checked_div(self.options.get().hints.bytes_per_second)
        {
            sleep(Duration::from_micros(micros)).await;
        }
        if !next_page.has_passed() {
            sleep_until(next_page.instant()).await;
        }
        Ok(Some(until))
    }

    /// How many of the first hints for a node that is marked out need not wait for it, because its
    /// replicas of their tablets were rebuilt on others. It may never return.
    fn count_healed(&self, target: HostId, rows: &[messina_hints::Row]) -> usize {
        let state = self.local.state();
        let is_awaited = |hint: Mutation| {
            state.schema.table_by_id(hint.table).is_some()
                && recipients(&state, Some(target), &hint).contains(&target)
        };
        let healed = rows.iter().take_while(|row| {
            state.topology.is_out(target) && !Mutation::decode(&row.mutation).is_ok_and(is_awaited)
        });
        healed.count()
    }

    /// By when hints must be applied so that none is older than the grace of its table.
    fn send_deadline(&self, hints: &[Hint]) -> Deadline {
        let state = self.local.state();
        let tables = hints
            .iter()
            .filter_map(|hint| state.schema.table_by_id(hint.mutation.table));
        // Only copies are also sent for tables without a grace.
        let timeouts = tables.map(|table| send_timeout_s(table));
        let least_s = timeouts.filter(|seconds| *seconds > 0).min();
        Deadline::after(least_s.map_or(PAGE_TIMEOUT, |seconds| Duration::from_secs(seconds.into())))
    }

    /// Sends hints to where their tablets are now. Returns how many were not discarded.
    async fn send_to_replicas(&self, target: HostId, hints: Vec<Hint>) -> Result<u64, WriteError> {
        let (state, hold) = (self.local.state(), self.local.replica().hold_version());
        let (count, mut by_host) = (hints.len() as u64, BTreeMap::<HostId, Vec<_>>::new());
        for hint in hints {
            for host in recipients(&state, Some(target), &hint.mutation) {
                by_host.entry(host).or_default().push(hint.clone());
            }
        }
        // Another node that is down must not hold up this queue.
        let down = by_host.extract_if(.., |host, _| {
            *host != target && !self.remote.is_up(&state, *host)
        });
        let mut receipts = Vec::new();
        for (host, hints) in down {
            for hint in hints {
                if hint.truncation >= state.last_truncation([hint.mutation.table]) {
                    let receipt = self.submit(
                        &state,
                        host,
                        vec![hint.mutation],
                        hint.began,
                        hint.retention,
                    );
                    receipts.push((host, hint.retention, receipt));
                }
            }
        }
        drop(state);
        let storing = receipts
            .into_iter()
            .map(async |(host, retention, receipt)| {
                // Any other that cannot be stored is counted as dropped.
                let is_stored = self.await_any_stored(Vec::from_iter(receipt)).await;
                (!is_stored && retention == Retention::OnlyCopy).then_some(host)
            });
        if let Some(host) = join_all(storing).await.into_iter().flatten().next() {
            return Err(WriteError::Unreachable(WriteCause::NodeDown(host)));
        }
        let mut discarded = 0;
        for (host, hints) in by_host {
            let deadline = self.send_deadline(&hints);
            let sent = HintSender::of(self)
                .send_deliverable(host, &hints, hold.version(), deadline)
                .await?;
            discarded = discarded.max(hints.len() as u64 - sent);
        }
        Ok(count - discarded)
    }

    /// Sends what a replay of the only copies of all shards would deliver. It reads only the queues that may have one.
    pub(crate) async fn scan_only_copies(
        &self,
        pages: &UndeliveredScan,
    ) -> Result<(), ReplayError> {
        // The archive gets later hints from the commit log.
        let end = self.clock.write_time();
        let queues = self.queues.backlog.queues_with_only_copies();
        for (queue, mut after) in Deadline::after(PAGE_TIMEOUT).run(queues).await? {
            while after < end {
                let (rows, stamps) = self.read_hints(queue, after, PAGE_HINTS).await?;
                let Some(last) = rows.last() else { break };
                after = WriteTime(last.written_at);
                let page = self.only_copies_in(rows, stamps);
                if pages.send(Ok(Some(page))).await.is_err() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn only_copies_in(
        &self,
        rows: Vec<messina_hints::Row>,
        stamps: Vec<(WriteTime, Retention)>,
    ) -> UndeliveredPage {
        let (state, mut page) = (self.local.state(), UndeliveredPage::default());
        for (row, (began, retention)) in rows.into_iter().zip(stamps) {
            page.read_bytes += row.mutation.len() as u64;
            if retention != Retention::OnlyCopy {
                continue;
            }
            // The replay reports a hint that it cannot decode.
            let Ok(mutation) = Mutation::decode(&row.mutation) else {
                continue;
            };
            let hint = Hint {
                mutation,
                truncation: WriteTime(row.truncation),
                began,
                retention,
            };
            // A hint that the replay cannot judge yet counts as it was stored.
            let judged = only_copies::to_send(&state, &self.clock, hint.clone(), |_| {});
            let due = judged.unwrap_or(Some(hint));
            page.writes
                .extend(due.map(|due| (due.truncation, due.mutation)));
        }
        page
    }

    /// The next hints of a queue, each with when its write began and how it is kept.
    async fn read_hints(
        &self,
        queue: Queue,
        after: WriteTime,
        limit: u64,
    ) -> Result<(Vec<messina_hints::Row>, Vec<(WriteTime, Retention)>), ReplayError> {
        let table = &messina_hints::TABLE;
        let first = messina_hints::Clustering {
            written_at: after.0 + 1,
        };
        let command = ReadCommand {
            slices: Slices::new([table.slice(&(first..))?]),
            row_limit: Some(limit),
            ..self.hint_page(Partitions::Keys(vec![table.key(&queue.key())?]))
        };
        let decode = |page: &SystemTableCache| -> Result<_, ReplayError> {
            let key = queue.key();
            Ok((messina_hints::read(page, &key)?, stamps_of(page, &key)?))
        };
        let mut pages = self.tables.pages(table, command);
        while let Some(page) = pages.next(decode).await? {
            let (rows, stamps) = page?;
            assert_eq!(
                stamps.len(),
                rows.len(),
                "a page must contain only live rows"
            );
            // Behind very many expired hints a page may end before its first row.
            if !rows.is_empty() {
                return Ok((rows, stamps));
            }
        }
        Ok((Vec::new(), Vec::new()))
    }

    /// The hints whose table is still there, and has not shortened its grace below their age.
    fn unexpired_hints(
        &self,
        rows: Vec<messina_hints::Row>,
        stamps: Vec<(WriteTime, Retention)>,
    ) -> Result<Vec<Hint>, WriteError> {
        let (state, now) = (self.local.state(), self.clock.newest_time());
        let window_s = u32::try_from(self.options.get().hints.window.as_secs()).unwrap_or(u32::MAX);
        let mut hints = Vec::with_capacity(rows.len());
        for (row, (began, retention)) in rows.into_iter().zip(stamps) {
            let mutation = Mutation::decode(&row.mutation).inspect_err(|error| {
                tracing::warn!(%error, "discarding a hint that cannot be decoded; the replica misses this write");
            });
            let Ok(mutation) = mutation else { continue };
            let (table, token) = (state.schema.table_by_id(mutation.table), mutation.token);
            let hint = Hint {
                mutation,
                truncation: WriteTime(row.truncation),
                began,
                retention,
            };
            if retention == Retention::OnlyCopy {
                hints.extend(only_copies::to_send(
                    &state,
                    &self.clock,
                    hint,
                    warn_of_discarded_values,
                )?);
                continue;
            }
            // One of a clock that was ahead has no age, and counts as the oldest that there can be.
            let began = if began <= now || NodeClock::is_tolerable(began.0.saturating_sub(now.0)) {
                began.seconds()
            } else {
                now.seconds().before(window_s)
            };
            if table.is_some_and(|table| {
                now.seconds() < began.after(lifetime_s(table))
                    && !state.predates_repair(table, token, began)
            }) {
                hints.push(hint);
            }
        }
        Ok(hints)
    }
}
