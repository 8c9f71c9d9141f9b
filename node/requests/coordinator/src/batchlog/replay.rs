//! Batchlog replay: applies the batches of entries again, and removes the entries. It runs at startup, after a batch of this
//! shard has failed, and [periodically](super::periodic_replay).

use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;
use std::time::Duration;

use cql_mutation::cdc::{MAX_DELAY_MICROS, copy_if_late};
use cql_mutation::{Mutation, Partitions, ReadCommand};
use cql_types::{Consistency, HostId, Seconds, WriteTime};
use futures_util::future::{LocalBoxFuture, join_all};
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_replica::batchlog_entry::{VERSION, age};
use node_replica::truncation::tables_of;
use node_replica::{
    AllPinned, Fence, RequestContext, ShardView, UndeliveredPage, UndeliveredScan, WriteCause,
    WriteError,
};
use node_strong::Operation;
use system_tables::Timestamp;
use system_tables::system::batchlog_v2;
use system_tables::types::BatchStage;

use super::entry::{MUTATIONS_PER_SLICE, mutations_of};
use super::manager::{BatchlogManager, RETRY_INTERVAL, Recovery};
use crate::hints::{HintSender, copy_in_time};
use crate::injection_points::REPLAY_BATCH;
use crate::quorum::Quorum;
use crate::strong_write::StrongWrite;
use crate::system_tables::ReplayError;
use crate::write::{HintPolicy, ReplicaGroup};

/// Between two periodic replays.
pub(super) const PERIOD: Duration = Duration::from_millis(PERIOD_MILLIS.unsigned_abs());
const PERIOD_MILLIS: i64 = 60_000;

pub(super) const ALL_PARTITIONS: Partitions = Partitions::Range {
    start: Bound::Unbounded,
    end: Bound::Unbounded,
};

/// How long a start waits for the batches of earlier runs.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Entries that are read at a time.
const ENTRIES_PER_PAGE: u64 = 128;

pub(super) fn entries_in(partitions: Partitions) -> ReadCommand {
    let mut command = ReadCommand::all_of(batchlog_v2::TABLE.schema(), partitions, Seconds(0));
    command.page.rows = ENTRIES_PER_PAGE;
    command
}

/// What came of a walk over entries.
#[derive(Default)]
pub(super) struct ReplayStats {
    /// Rows of the log, dead or alive.
    pub(super) visited: u64,
    replayed: u64,
    failure: Option<WriteError>,
    /// Of the entries that stay in the first stage.
    pub(super) oldest_remaining: Option<Timestamp>,
}

impl ReplayStats {
    pub(super) fn into_result(self) -> Result<u64, ReplayError> {
        self.failure
            .map_or(Ok(self.replayed), |error| Err(error.into()))
    }
}

impl BatchlogManager {
    /// Replays the logged batches that earlier runs of the node have left. One shard does it for all, before the node serves;
    /// what cannot be done in time is done later.
    ///
    /// Until `pinned` is dropped no tombstone goes.
    ///
    /// # Cancel safety
    /// Safe: the next start does it.
    pub fn replay_at_startup(&self, pinned: AllPinned) -> LocalBoxFuture<'_, ()> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let now = Timestamp::from(self.clock.write_time());
            let recovery = Recovery::new(now, pinned);
            self.queues.recovery.replace(Some(recovery));
            let replaying = Deadline::after(STARTUP_TIMEOUT).run(self.replay_earlier_runs());
            let error = match replaying.await {
                Ok(Ok(())) => return,
                Ok(Err(error)) => error,
                Err(late) => late.into(),
            };
            tracing::warn!(%error,
                "failed to replay the batchlog of the previous run; retrying in the background"
            );
            self.queues.has_failed.notify_one();
        })
    }

    async fn replay_earlier_runs(&self) -> Result<(), ReplayError> {
        let Some(until) = self.queues.recovery_until() else {
            return Ok(());
        };
        // Batches over several nodes wait for the next round: a start must not depend on those nodes.
        let replayed = self.replay_entries(entries_in(ALL_PARTITIONS), |row, mutations| {
            row.written_at <= until && !is_replicated(&self.local.state(), mutations)
        });
        let replayed = replayed.await?.into_result()?;
        if replayed > 0 {
            tracing::info!(
                batches = replayed,
                "replayed the batchlog of the previous run"
            );
        }
        self.queues.recovery.replace(None);
        Ok(())
    }

    pub(super) async fn replay_failed(&self) {
        loop {
            self.queues.has_failed.notified().await;
            tokio::time::sleep(RETRY_INTERVAL).await;
            let failed = std::mem::take(&mut *self.queues.failed.borrow_mut());
            for entry in failed {
                let partition = Partitions::Keys(vec![entry.partition.clone()]);
                let replayed = self.replay_entries(entries_in(partition), |row, _| {
                    row.id == entry.clustering.id
                });
                if let Err(error) = replayed.await.and_then(ReplayStats::into_result) {
                    tracing::warn!(%error,
                        "failed to replay a logged batch; retrying"
                    );
                    self.queues.replay_later(entry);
                }
            }
            if let Err(error) = self.replay_earlier_runs().await {
                tracing::warn!(%error, "failed to replay the batchlog of the previous run; retrying");
                self.queues.has_failed.notify_one();
            }
        }
    }

    /// Replays batches whose entries are in some partitions of the log, and removes them. One that cannot be replayed keeps
    /// no other from it.
    pub(super) async fn replay_entries(
        &self,
        command: ReadCommand,
        is_due: impl Fn(&batchlog_v2::Row, &[Mutation]) -> bool,
    ) -> Result<ReplayStats, ReplayError> {
        let mut pages = self.tables.pages(&batchlog_v2::TABLE, command);
        let mut stats = ReplayStats::default();
        while let Some(partitions) = pages.next(batchlog_v2::scan).await? {
            for entries in partitions? {
                for row in &entries.rows {
                    let key = &entries.key;
                    if let Some((state, mutations)) = mutations_of(&self.local, key, row)
                        .await
                        .filter(|(_, mutations)| is_due(row, mutations))
                    {
                        // The shard that began a batch of this node alone looks for its entry where it has put it.
                        let may_move = is_replicated(&state, &mutations);
                        match self.replay_entry(&state, key, row, mutations).await {
                            Ok(()) => {
                                stats.replayed += 1;
                                continue;
                            }
                            Err(error) => stats.failure = Some(error),
                        }
                        if may_move && self.move_to_failed_stage(key, row).await {
                            continue;
                        }
                    }
                    if key.stage == BatchStage::Initial {
                        stats.oldest_remaining = stats
                            .oldest_remaining
                            .into_iter()
                            .chain([row.written_at])
                            .min();
                    }
                }
            }
        }
        stats.visited = pages.rows_scanned();
        Ok(stats)
    }

    /// Sends what a replay of all entries would apply, except the writes that count only once a Raft log has committed them.
    pub(crate) async fn scan_entries(&self, pages: &UndeliveredScan) -> Result<(), ReplayError> {
        let mut stored = self
            .tables
            .pages(&batchlog_v2::TABLE, entries_in(ALL_PARTITIONS));
        while let Some(partitions) = stored.next(batchlog_v2::scan).await? {
            let mut found = UndeliveredPage::default();
            for entries in partitions? {
                for row in &entries.rows {
                    found.read_bytes += row.data.len() as u64;
                    let batch = mutations_of(&self.local, &entries.key, row).await;
                    let Some((state, mutations)) = batch else {
                        continue;
                    };
                    // A batch of this node alone holds its tombstones back.
                    let is_pinned = !is_replicated(&state, &mutations);
                    let age_s = self.age_at_arrival_s(row.written_at);
                    let began = Seconds(row.written_at.0 / 1_000);
                    for one in mutations {
                        let is_due = state.schema.table_by_id(one.table).is_some_and(|table| {
                            let is_past_grace = age_s >= u64::from(table.options.gc_grace_seconds);
                            !table.is_strongly_consistent
                                && (is_pinned
                                    || !state.may_have_purged(
                                        table,
                                        one.token,
                                        began,
                                        is_past_grace,
                                    ))
                        });
                        if is_due {
                            found.writes.push((state.last_truncation([one.table]), one));
                        }
                    }
                }
            }
            if pages.send(Ok(Some(found))).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Applies a batch again, as it is in that state, and removes its entry.
    async fn replay_entry(
        &self,
        state: &Rc<ShardView>,
        key: &batchlog_v2::Key,
        row: &batchlog_v2::Row,
        mutations: Vec<Mutation>,
    ) -> Result<(), WriteError> {
        self.counters.batch_replays.add(1);
        self.injections
            .pass(REPLAY_BATCH)
            .await
            .map_err(|injected| WriteError::Failed(WriteCause::Injected(injected)))?;
        // A slice that one replica fails must not keep the rest from the others.
        let (mut rest, mut replayed) = (mutations.into_iter(), Ok(()));
        while rest.len() > 0 {
            let slice = Vec::from_iter(rest.by_ref().take(MUTATIONS_PER_SLICE));
            let replay = async || self.replay_slice(state, row, slice.clone()).await;
            let copied = copy_in_time(replay).await;
            if matches!(copied, Ok(false)) {
                let slow_replays = self.writer.hints.backlog().slow_replays();
                slow_replays.note(slice.iter(), self.clock.newest_time());
            }
            replayed = replayed.and(copied.map(drop));
            tokio::task::yield_now().await;
        }
        replayed?;
        self.remove_entry(key, row).await
    }

    /// Applies mutations, unless their tables were truncated since they were `checked`.
    /// Returns whether their copies for feeds arrived in time.
    async fn replay_slice(
        &self,
        checked: &ShardView,
        row: &batchlog_v2::Row,
        mut mutations: Vec<Mutation>,
    ) -> Result<bool, WriteError> {
        if self.is_past_grace(row.written_at, &mutations) {
            self.writer.hints.read_barrier.pass().await?;
        }
        let (state, tables) = (&self.local.state(), || tables_of(&mutations));
        if state.last_truncation(tables()) != checked.last_truncation(tables()) {
            return Err(WriteError::Stale);
        }
        let deadline = Deadline::after(self.options.get().write_timeout);
        // Feeds have passed the time of the batch, so they need a copy, which must arrive before they pass that too.
        let in_time = Deadline::after(Duration::from_micros(MAX_DELAY_MICROS.unsigned_abs()));
        let (now, mut has_copies) = (self.clock.newest_time(), false);
        for mutation in &mut mutations {
            has_copies |= copy_if_late(&mut mutation.update, now);
        }
        if is_replicated(state, &mutations) {
            self.replay_to_all(state, mutations, row.written_at, deadline)
                .await?;
        } else {
            let fence = Fence {
                version: state.topology.version,
                truncation: Some(state.last_truncation(tables_of(&mutations))),
            };
            self.local.replay(mutations, fence, deadline).await?;
        }
        Ok(!has_copies || !in_time.has_passed())
    }

    /// The age of a batch by the time that its replay has arrived, in seconds.
    fn age_at_arrival_s(&self, written_at: Timestamp) -> u64 {
        // An entry without an age has come since the last round, which would have given it one.
        let age = age(&self.clock, written_at).unwrap_or(PERIOD);
        (age + self.options.get().write_timeout).as_secs()
    }

    /// Whether only the repair times can tell if a batch over several nodes may still be replayed.
    fn is_past_grace(&self, written_at: Timestamp, mutations: &[Mutation]) -> bool {
        let (state, age_s) = (self.local.state(), self.age_at_arrival_s(written_at));
        let mut tables = tables_of(mutations).filter_map(|id| state.schema.table_by_id(id));
        is_replicated(&state, mutations)
            && tables.any(|table| age_s >= table.options.gc_grace_seconds.into())
    }

    /// Removes an entry, whose coordinator may have a clock that is ahead of this one.
    pub(super) async fn remove_entry(
        &self,
        key: &batchlog_v2::Key,
        row: &batchlog_v2::Row,
    ) -> Result<(), WriteError> {
        // Older versions write the cells a moment after `written_at`.
        let written = WriteTime(row.written_at.0.saturating_add(1_000).saturating_mul(1_000));
        let at = self.clock.write_time().max(written);
        self.tables
            .write([batchlog_v2::delete_row(key, &row.clustering(), at)])
            .await
    }

    /// Writes a batch to every replica that can be reached; fails unless all have it then.
    async fn replay_to_all(
        &self,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        written_at: Timestamp,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let (age_s, began) = (
            self.age_at_arrival_s(written_at),
            Seconds(written_at.0 / 1_000),
        );
        let mut skipped = 0_usize;
        let (mut groups, mut strong) = (Vec::new(), Vec::new());
        let mut by_host = BTreeMap::<HostId, Vec<Mutation>>::new();
        for mutation in mutations {
            let table = state
                .schema
                .table_by_id(mutation.table)
                .zip(state.route(mutation.table));
            let (table, route) = table.ok_or_else(|| WriteError::no_table(mutation.table))?;
            let is_past_grace = age_s >= table.options.gc_grace_seconds.into();
            if state.may_have_purged(table, mutation.token, began, is_past_grace) {
                skipped += 1;
            } else {
                if table.is_strongly_consistent {
                    strong.push(StrongWrite::new(state, mutation, |_, mutation| {
                        Operation::Replay(mutation)
                    })?);
                    continue;
                }
                let sets = route.replica_sets(mutation.token);
                let pending = sets
                    .pending
                    .into_iter()
                    .flatten()
                    .filter(|new| sets.write.iter().all(|old| old.host != new.host));
                let hosts: Vec<HostId> = sets
                    .write
                    .iter()
                    .chain(pending)
                    .map(|replica| replica.host)
                    .collect();
                for host in &hosts {
                    by_host.entry(*host).or_default().push(mutation.clone());
                }
                ReplicaGroup::add(
                    &mut groups,
                    Quorum::among(Consistency::All, &hosts),
                    mutation,
                );
            }
        }
        if skipped > 0 {
            tracing::warn!(
                mutations = skipped,
                age_s,
                "not replaying a part of a logged batch, because tombstones of later deletes may be purged; raise \
                 gc_grace_seconds, or use the tombstone_gc mode repair with several replicas"
            );
        }
        let writing = self
            .writer
            .write_groups(state, groups, None, HintPolicy::NoHint, deadline);
        match writing.await {
            // Release 0.5 would discard a hint that is too large, and acknowledge it.
            Err(error)
                if may_be_too_large(&error) && state.feature_enabled(ClusterFeature::FINALIZED) =>
            {
                let hints = HintSender::of(&self.writer.hints);
                let calls = by_host
                    .iter()
                    .map(|(host, part)| hints.send_as_hints(state, *host, part, deadline));
                join_all(calls)
                    .await
                    .into_iter()
                    .collect::<Result<(), _>>()?;
            }
            written => written?,
        }
        let context = RequestContext::new(state, Consistency::Quorum, deadline);
        self.strong.write(strong, context).await
    }

    /// Moves an entry to the second stage, where it holds up no clean-up; returns whether it did.
    async fn move_to_failed_stage(&self, key: &batchlog_v2::Key, row: &batchlog_v2::Row) -> bool {
        let failed_key = batchlog_v2::Key {
            stage: BatchStage::FailedReplay,
            ..*key
        };
        // An entry from the future ages from the round before the one that has first seen it.
        let dated = age(&self.clock, row.written_at)
            .is_none()
            .then(|| batchlog_v2::Row {
                written_at: Timestamp(self.clock.newest_time().millis() - PERIOD_MILLIS),
                ..row.clone()
            });
        let moved = dated.as_ref().unwrap_or(row);
        // One after the other, since they may lie in two logs.
        key.version == VERSION
            && (key.stage == BatchStage::Initial || dated.is_some())
            && self
                .tables
                .write([batchlog_v2::insert(
                    &failed_key,
                    moved,
                    self.clock.write_time(),
                )])
                .await
                .is_ok()
            && self.remove_entry(key, row).await.is_ok()
    }
}

/// Whether a replica has refused a write, as it does if its commit log is too small. Other nodes send only the text of a cause.
fn may_be_too_large(error: &WriteError) -> bool {
    let cause = if let WriteError::TooFewResponses { cause, .. } = error {
        &**cause
    } else if let WriteError::Unknown(cause) = error {
        cause
    } else {
        return error.is_rejection();
    };
    // Once another replica or shard has applied the write, the rejection is only the cause of the error.
    if let WriteCause::Nested(inner) | WriteCause::Partial(inner) = cause {
        return may_be_too_large(inner);
    }
    matches!(cause, WriteCause::Remote(_) | WriteCause::Apply(_))
}

/// Whether other nodes keep some of a batch.
pub(super) fn is_replicated(state: &ShardView, mutations: &[Mutation]) -> bool {
    tables_of(mutations).any(|table| state.has_remote_replicas(table))
}
