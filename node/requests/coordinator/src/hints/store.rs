//! Which missed writes become hints, and how they are written to disk.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::{HostId, WriteTime};
use futures_util::future::try_join_all;
use node_cluster::ClusterState;
use node_env::{ColdCollect as _, Deadline, injected_bug};
use node_replica::{WriteCause, WriteError};
use node_rpc::verb;
use system_tables::Stamp;
use system_tables::system::messina_hints;
use tokio::sync::oneshot;

use super::backlog::{Queue, poll_until};
use super::manager::{HintManager, HintReceipt, Retention, UnstoredHint, lifetime_s};
use super::missed_writes::MissedKey;
use crate::injection_points::STORE_HINTS;
use crate::remote_replicas::verb_supported;

/// The most hints, and about the most bytes, that go into the log in one poll.
const FRAME_HINTS: usize = 512;

const FRAME_BYTES: usize = 1 << 20;

/// How long hints wait for an overloaded shard, and between two tries.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);
const DISK_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// How long a shard that stops waits for stragglers, and then for their hints.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

impl HintManager {
    /// Whether a write that this node misses would be kept for it.
    pub(crate) fn should_hint(&self, state: &ClusterState, target: HostId) -> bool {
        let since = self.queues.down_since.borrow().get(&target).copied();
        let downtime = since
            .map(|since| self.clock.monotonic() - since)
            .unwrap_or_default();
        downtime < self.options.get().hints.window && verb_supported(state, &verb::HINTS)
    }

    /// For how long nodes have been down, as far as this run knows.
    #[must_use]
    pub fn downtimes(&self) -> BTreeMap<HostId, Duration> {
        let (since, now) = (self.queues.down_since.borrow(), self.clock.monotonic());
        since
            .iter()
            .map(|(host, since)| (*host, now - *since))
            .cold_collect()
    }

    /// Rejects a write to nodes whose hints come faster than the disk takes them.
    pub(crate) fn check_memory(
        &self,
        mut replicas: impl Iterator<Item = HostId>,
    ) -> Result<(), WriteError> {
        let unstored = self.queues.unstored_bytes.borrow();
        if unstored.is_empty() {
            return Ok(());
        }
        let bytes: usize = unstored.values().sum();
        if bytes <= self.options.get().hints.unstored_bytes
            || !replicas.any(|host| unstored.contains_key(&host))
        {
            return Ok(());
        }
        self.counters.writes_refused_for_hints.add(1);
        Err(WriteError::Overloaded(WriteCause::TooManyHints(bytes)))
    }

    /// Queues hints for a node that has missed them; `state` is that in which their write `began`.
    /// `None` if none is kept.
    pub(crate) fn submit(
        &self,
        state: &ClusterState,
        target: HostId,
        mutations: Vec<Mutation>,
        began: WriteTime,
        retention: Retention,
    ) -> Option<HintReceipt> {
        let options = self.options.get().hints;
        let Ok(shard) = i16::try_from(self.local.shard().0) else {
            unreachable!(
                "shard {} exceeds the maximum shard count",
                self.local.shard()
            )
        };
        let (missed, now) = (
            self.queues.backlog.missed_writes(),
            self.clock.expiry_seconds(),
        );
        let note = |mutation: &Mutation, expires| {
            missed.note(
                MissedKey {
                    shard,
                    target,
                    table: mutation.table,
                },
                mutation.token,
                now,
                expires,
            )
        };
        // The limit of memory rejects new writes. Those in flight have had theirs all along.
        // A Paxos proposer may commit a value that is newer than its schema, and must not store that.
        // A converted table takes no hints, so none must acknowledge a write at ANY while it is frozen.
        let newest = self.local.state();
        if retention == Retention::Window && !self.should_hint(state, target)
            || !newest.knows_columns(&mutations)
            || newest.is_any_frozen(&mutations)
        {
            self.counters.hints_dropped.add(mutations.len() as u64);
            mutations.iter().for_each(|mutation| note(mutation, now));
            return None;
        }
        let queue = Queue { shard, target };
        let receipt = mutations.into_iter().map(|mutation| {
            let (stored, receipt) = oneshot::channel();
            let table = state.schema.table_by_id(mutation.table);
            let grace_s = table.map_or(0, |table| lifetime_s(table));
            let ttl_s = u32::try_from(options.window.as_secs())
                .map_or(grace_s, |window_s| window_s.min(grace_s));
            let is_over = |seconds| seconds == 0 || began.seconds().after(seconds) <= now;
            let stamp = match retention {
                Retention::Window => {
                    note(&mutation, began.seconds().after(ttl_s));
                    (!is_over(ttl_s)).then(|| Stamp::expiring(began, ttl_s))
                }
                Retention::OnlyCopy => table
                    .filter(|table| {
                        !is_over(grace_s)
                            || mutation.update.deletions() == mutation.update
                            || !state.may_have_purged(table, mutation.token, began.seconds(), true)
                    })
                    .map(|_| Stamp::from(began)),
            };
            let Some(stamp) = stamp else {
                self.counters.hints_dropped.add(1);
                return receipt;
            };
            let time = self.clock.write_time();
            let mut row = messina_hints::Row {
                written_at: time.0,
                mutation: Vec::with_capacity(mutation.encoded_len()),
                truncation: state.truncation(mutation.table).0,
            };
            mutation.encode(&mut row.mutation);
            let hint = UnstoredHint {
                queue,
                row,
                stamp,
                stored,
            };
            *self
                .queues
                .unstored_bytes
                .borrow_mut()
                .entry(target)
                .or_default() += hint.bytes();
            self.queues.unstored.borrow_mut().push_back(hint);
            self.queues.has_unstored.notify_one();
            self.queues.open(queue, time);
            if retention == Retention::OnlyCopy {
                let age = Duration::from_micros(time.0.abs_diff(began.0));
                let is_late = age > self.options.get().write_timeout;
                self.queues
                    .backlog
                    .mark_only_copy(queue, is_late.then_some(began));
            }
            receipt
        });
        Some(receipt.collect())
    }

    /// Whether a write is durable, whole, in the hints for at least one node.
    pub(crate) async fn await_any_stored(&self, receipts: Vec<HintReceipt>) -> bool {
        // The time of the write itself may have gone by in waiting for replicas.
        let deadline = Deadline::after(self.options.get().write_timeout);
        for receipt in receipts {
            if let Ok(Ok(_)) = deadline.run(try_join_all(receipt)).await {
                return true;
            }
        }
        false
    }

    /// Writes hints in the order in which they came; never ends.
    pub(super) async fn store_hints(&self) {
        loop {
            let frame = self.next_frame();
            if frame.is_empty() {
                self.queues.has_unstored.notified().await;
                continue;
            }
            let written = self.write_hints(&frame).await;
            // The health check reports a full disk, and every write would repeat it.
            if let Some(error) = written.as_ref().err().filter(|error| !error.is_full_disk()) {
                tracing::warn!(%error,
                    hints = frame.len(),
                    "failed to store hints; their replicas miss these writes until they are repaired"
                );
            }
            let mut unstored = self.queues.unstored_bytes.borrow_mut();
            for hint in frame {
                let reserved = unstored.entry(hint.queue.target).or_default();
                assert!(
                    hint.bytes() <= *reserved,
                    "released {} bytes of hints, but only {reserved} are reserved",
                    hint.bytes()
                );
                *reserved -= hint.bytes();
                if written.is_ok() {
                    self.counters.hints_written.add(1);
                    // Most writes do not wait for it.
                    let _ = hint.stored.send(());
                } else {
                    self.counters.hints_dropped.add(1);
                    self.queues.backlog.missed_writes().expire(
                        hint.queue.shard,
                        hint.queue.target,
                        self.clock.expiry_seconds(),
                    );
                }
            }
            unstored.retain(|_, bytes| *bytes > 0);
            assert_eq!(
                unstored.is_empty(),
                self.queues.unstored.borrow().is_empty(),
                "hint memory must be reserved exactly while hints are queued"
            );
        }
    }

    /// The oldest hints, as many as a frame of the log takes. A larger one comes alone, and fails alone.
    fn next_frame(&self) -> Vec<UnstoredHint> {
        let max = FRAME_BYTES.min(self.local.batch_max());
        let mut unstored = self.queues.unstored.borrow_mut();
        let (mut frame, mut bytes) = (Vec::new(), 0);
        while frame.len() < FRAME_HINTS
            && let Some(hint) =
                unstored.pop_front_if(|hint| bytes == 0 || bytes + hint.bytes() <= max)
        {
            bytes += hint.bytes();
            frame.push(hint);
        }
        frame
    }

    async fn write_hints(&self, frame: &[UnstoredHint]) -> Result<(), WriteError> {
        self.injections
            .pass(STORE_HINTS)
            .await
            .map_err(|injected| WriteError::Failed(WriteCause::Injected(injected)))?;
        let rows = frame
            .iter()
            .map(|hint| messina_hints::insert(&hint.queue.key(), &hint.row, hint.stamp));
        if injected_bug!(self.replica_service.bugs, DropHintsWhileDiskStalls) {
            return self.tables.write(rows).await;
        }
        let deadline = Deadline::after(DISK_TIMEOUT);
        loop {
            match self.tables.write(rows.clone()).await {
                // Hints that waited for space would fill their memory, and stop writes that other replicas can take.
                Err(error) if error.is_full_disk() => return Err(error),
                // No client waits, and the hints behind these are bounded.
                Err(WriteError::Overloaded { .. }) if !deadline.has_passed() => {
                    tokio::time::sleep(DISK_RETRY_INTERVAL).await
                }
                written => return written,
            }
        }
    }

    /// Notes since when nodes are down; never ends.
    pub(super) async fn track_downtimes(&self) {
        let mut down = self.remote.watch_down();
        loop {
            let (before, now) = (self.queues.down_since.take(), self.clock.monotonic());
            let since = down
                .load()
                .iter()
                .map(|host| (*host, before.get(host).copied().unwrap_or(now)));
            self.queues.down_since.replace(since.cold_collect());
            down.changed().await;
        }
    }

    /// Waits a little until all replicas have responded to the writes whose clients have their response.
    pub(crate) async fn await_stragglers(&self) {
        poll_until(SHUTDOWN_TIMEOUT, || self.straggler_bytes().is_zero()).await;
    }

    /// Waits a little until all hints are on disk.
    pub(crate) async fn await_all_stored(&self) {
        poll_until(SHUTDOWN_TIMEOUT, || {
            self.queues.unstored_bytes.borrow().is_empty()
        })
        .await;
    }
}
