//! Once a minute a node of a cluster replays the batches that their coordinators did not complete, and cleans up its batchlog.
//!
//! ```text
//!  first stage   ── cleaned: one range tombstone, never read again ──┤── replayed ──┤── too young ──► time
//!  second stage  entries whose replay has failed, or that came late: read in every round
//! ```
//!
//! # Cost
//! A round reads what came since the one before, however many batches there were earlier. Without batches it writes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_mutation::{Mutation, Partitions, Slices};
use cql_schema::TombstoneGcMode;
use cql_types::{Seconds, ShardId, TableId};
use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_env::Deadline;
use node_replica::batchlog_entry::{age, keys};
use node_replica::truncation::tables_of;
use system_tables::system::batchlog_v2::{self, TABLE};
use system_tables::types::BatchStage;
use system_tables::{TableError, Timestamp};

use super::entry::mutations_of;
use super::manager::{BatchlogManager, RETRY_INTERVAL};
use super::replay::{ALL_PARTITIONS, PERIOD, ReplayStats, entries_in, is_replicated};
use super::version_1;
use crate::clock_check::await_checked_clock;
use crate::injection_points::REPLAY_ROUND;
use crate::system_tables::ReplayError;

/// The first stage is cleaned from this age on, in milliseconds: beyond an entry that was not late and was confirmed in time.
const CLEANED_MILLIS: i64 = 30_000;

/// The least pause before a round that somebody waits for.
const AWAITED_PAUSE: Duration = Duration::from_secs(1);

fn partitions(stage: BatchStage) -> Result<Partitions, TableError> {
    let mut keys = keys(stage)
        .map(|key| TABLE.key(&key))
        .collect::<Result<Vec<_>, _>>()?;
    // So that each shard is asked once.
    keys.sort_by_cached_key(|key| TABLE.schema().token(key));
    Ok(Partitions::Keys(keys))
}

fn first_at(written_at: Timestamp) -> batchlog_v2::Clustering {
    batchlog_v2::Clustering {
        written_at,
        id: cql_types::Uuid::nil(),
    }
}

impl BatchlogManager {
    /// One shard does it for all. A single node needs it only for the batches of strongly consistent tables.
    pub(super) async fn replay_periodically(&self) {
        if self.local.shard() != ShardId(0) {
            return;
        }
        self.local
            .await_state(|state| {
                state.topology.nodes.len() > 1
                    || state.tablets.strongly_consistent().next().is_some()
            })
            .await;
        let (mut cleaned, mut is_migrated, mut round) = (None, false, 0_u32);
        let mut pause = AWAITED_PAUSE;
        loop {
            round = round.wrapping_add(1);
            self.await_round(pause).await;
            await_checked_clock(&self.clock).await;
            let _alone = self.scanning.mutex.lock().await;
            is_migrated = is_migrated || version_1::migrate(self).await;
            if self.injections.pass(REPLAY_ROUND).await.is_err() {
                continue;
            }
            // Rounds after a clean-up do not read all entries of format 1.
            let cleanup =
                is_migrated && round.is_multiple_of(self.options.get().replays_per_cleanup);
            tracing::debug!(cleanup, "starting batchlog replay");
            let replayed = self.replay_round(&mut cleaned, cleanup).await;
            // Each attempt writes the batches that are left to their replicas and feeds again, and any role can ask for one.
            pause = if replayed.is_ok() {
                AWAITED_PAUSE
            } else {
                RETRY_INTERVAL
            };
            match replayed {
                Ok(0) => tracing::debug!(
                    all_replayed = true,
                    "batchlog replay found nothing to replay"
                ),
                Ok(batches) => {
                    tracing::info!(batches, all_replayed = true, "batchlog replay completed")
                }
                Err(error) => {
                    tracing::warn!(%error, all_replayed = false, "failed to replay logged batches to all replicas; retrying in the next round")
                }
            }
        }
    }

    /// A round begins early when a node is excluded: its batches may have their last batchlog entry here.
    /// It also does a `pause` after [`Self::hasten_replay`].
    async fn await_round(&self, pause: Duration) {
        let count = |state: &ClusterState| {
            state
                .topology
                .nodes
                .values()
                .filter(|node| node.is_excluded)
                .count()
        };
        let before = count(&self.local.state());
        let excluded = async {
            let mut nodes = self.local.state().topology.nodes.clone();
            while count(&self.local.state()) <= before {
                let have_changed = |state: &ClusterState| !state.topology.nodes.is(&nodes);
                self.local.await_state(have_changed).await;
                nodes = self.local.state().topology.nodes.clone();
            }
            tokio::time::sleep(2 * self.options.get().write_timeout).await;
        };
        let early = async {
            tokio::select! {
                biased;
                () = excluded => {}
                () = self.scanning.is_awaited.notified() => tokio::time::sleep(pause).await,
            }
        };
        let _early_or_not = Deadline::after(PERIOD).run(early).await;
    }

    /// Begins the next round early if a batch that was logged in this second is due.
    pub(crate) fn hasten_replay(&self, logged: Seconds) {
        let age = age(&self.clock, Timestamp(logged.0.saturating_mul(1_000)));
        if age.is_none_or(|age| age > self.replay_age(&[])) {
            self.scanning.is_awaited.notify_one();
        }
    }

    /// The coordinator of a younger batch may still be at it. But a repair counts on those older than its propagation delay.
    fn replay_age(&self, mutations: &[Mutation]) -> Duration {
        let state = self.local.state();
        let options = tables_of(mutations)
            .filter_map(|id| Some(state.schema.table_by_id(id)?.options.tombstone_gc));
        let delays = options
            .filter(|gc| gc.mode == TombstoneGcMode::Repair)
            .map(|gc| Duration::from_secs(gc.propagation_delay_s.into()));
        delays.fold(2 * self.options.get().write_timeout, Ord::min)
    }

    /// Replays the entries that are due and write to a table, before its repair.
    ///
    /// # Errors
    /// Why some are left.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn flush(&self, table: TableId) -> LocalBoxFuture<'_, Result<(), String>> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let _alone = self.scanning.mutex.lock().await;
            let is_due = |row: &batchlog_v2::Row, mutations: &[Mutation]| {
                tables_of(mutations).any(|one| one == table)
                    && age(&self.clock, row.written_at)
                        .is_none_or(|age| age >= self.replay_age(mutations))
            };
            let stats = self
                .replay_entries(entries_in(ALL_PARTITIONS), is_due)
                .await;
            stats
                .and_then(ReplayStats::into_result)
                .map(drop)
                .map_err(|error| error.to_string())
        })
    }

    /// For each table, when the oldest batch was logged that this node has yet to replay. No repair must cover it.
    ///
    /// # Errors
    /// Why the entries cannot be read.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn oldest_entries(&self) -> LocalBoxFuture<'_, Result<BTreeMap<TableId, Seconds>, String>> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let found = self.find_oldest_entries().await;
            found.map_err(|error| error.to_string())
        })
    }

    /// [`Self::oldest_entries`], for one client of the node at a time.
    pub(crate) async fn oldest_entries_for_client(
        &self,
    ) -> Result<BTreeMap<TableId, Seconds>, String> {
        let _alone = self.scanning.for_clients.lock().await;
        self.oldest_entries().await
    }

    async fn find_oldest_entries(&self) -> Result<BTreeMap<TableId, Seconds>, ReplayError> {
        let mut oldest = BTreeMap::<TableId, Seconds>::new();
        // An entry that moves is in the second stage before it leaves the first, so this order needs no lock.
        for stages in [ALL_PARTITIONS, partitions(BatchStage::FailedReplay)?] {
            let mut pages = self.tables.pages(&TABLE, entries_in(stages));
            while let Some(page) = pages.next(batchlog_v2::scan).await? {
                for entries in page? {
                    for row in &entries.rows {
                        let logged = Seconds(row.written_at.0 / 1_000);
                        let batch = mutations_of(&self.local, &entries.key, row).await;
                        for one in batch.into_iter().flat_map(|(_, mutations)| mutations) {
                            let time = oldest.entry(one.table).or_insert(logged);
                            *time = logged.min(*time);
                        }
                    }
                }
            }
        }
        Ok(oldest)
    }

    /// Replays every entry of this node, however young, for a node that leaves. Returns whether none is left.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn replay_all(&self) -> LocalBoxFuture<'_, bool> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let stats = self
                .replay_entries(entries_in(ALL_PARTITIONS), |_, _| true)
                .await;
            let replayed = stats.and_then(ReplayStats::into_result);
            replayed
            .inspect_err(
                |error| tracing::warn!(%error, "failed to replay logged batches before leaving"),
            )
            .is_ok()
        })
    }

    /// Returns how many batches it has replayed. Before `cleaned` the first stage is empty.
    async fn replay_round(
        &self,
        cleaned: &mut Option<Timestamp>,
        cleanup: bool,
    ) -> Result<u64, ReplayError> {
        let horizon = Timestamp(self.clock.newest_time().millis() - CLEANED_MILLIS);
        let is_due =
            |row: &batchlog_v2::Row, mutations: &[Mutation]| match age(&self.clock, row.written_at)
            {
                Some(age) => age > self.replay_age(mutations),
                // Too early does no harm, but a batch of this node alone is left to the shard that began it.
                None => mutations.is_empty() || is_replicated(&self.local.state(), mutations),
            };
        let (mut fresh, mut retried) = (entries_in(ALL_PARTITIONS), Ok(0));
        // Unless the clock has gone back.
        if let Some(from) = cleaned.filter(|from| *from <= horizon) {
            retried = self
                .replay_entries(entries_in(partitions(BatchStage::FailedReplay)?), is_due)
                .await?
                .into_result();
            fresh.slices = Slices::new([TABLE.slice(&(first_at(from)..))?]);
        }
        let stats = self.replay_entries(fresh, is_due).await?;
        self.counters.batch_rows_visited.add(stats.visited);
        if cleanup {
            let end = stats
                .oldest_remaining
                .map_or(horizon, |oldest| oldest.min(horizon));
            if stats.visited > 0 {
                let at = self.clock.write_time();
                self.tables
                    .write(
                        keys(BatchStage::Initial)
                            .map(|key| batchlog_v2::delete_range(&key, ..first_at(end), at)),
                    )
                    .await?;
            }
            *cleaned = Some(end);
        }
        Ok(retried? + stats.into_result()?)
    }
}
