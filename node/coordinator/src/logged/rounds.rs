//! Once a minute a node of a cluster finishes the batches that their coordinators have left, and cleans up its batch log.
//!
//! ```text
//!  first stage   ── cleaned: one range tombstone, never read again ──┤── replayed ──┤── too young ──► time
//!  second stage  entries whose replay has failed, or that came late: read in every round
//! ```
//!
//! # Cost
//! A round reads what came since the one before, however many batches there were earlier. Without batches it writes nothing.

use std::rc::Rc;
use std::time::Duration;

use cql_mutation::{Mutation, Partitions, Slices};
use cql_types::ShardId;
use system_tables::system::batchlog_v2::{self, TABLE};
use system_tables::{TableError, Timestamp};

use super::{BatchStage, EVERYTHING, entries_in, is_replicated};
use crate::batch_log::{LATE, VERSION};
use crate::coordinator::Coordinator;
use crate::points::REPLAY_ROUND;

pub(super) const PERIOD: Duration = Duration::from_millis(PERIOD_MILLIS.unsigned_abs());
const PERIOD_MILLIS: i64 = 60_000;

/// The first stage is cleaned from this age on, in milliseconds: beyond an entry that was not late and was confirmed in time.
const CLEANED_MILLIS: i64 = 30_000;

fn keys(stage: BatchStage) -> impl Iterator<Item = batchlog_v2::Key> {
    (0..256).map(move |shard| batchlog_v2::Key {
        version: VERSION,
        stage,
        shard,
    })
}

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

impl Coordinator {
    /// One shard does it for all, and only in a cluster.
    pub(super) async fn replay_in_rounds(self: &Rc<Self>) {
        if self.shard() != ShardId(0) {
            return;
        }
        self.nodes
            .await_state(|state| state.topology.nodes.len() > 1)
            .await;
        let mut cleaned = None;
        for round in 1_u32.. {
            tokio::time::sleep(PERIOD).await;
            self.await_checked_clock().await;
            if self.injections.pass(REPLAY_ROUND).await.is_err() {
                continue;
            }
            let cleans = round.is_multiple_of(self.options.get().replays_per_cleanup);
            tracing::debug!(cleans, "a replay of the batch log begins");
            match self.replay_round(&mut cleaned, cleans).await {
                Ok(0) => tracing::debug!("all entries of the batch log are replayed"),
                Ok(batches) => {
                    tracing::info!(batches, "finished all logged batches that were left")
                }
                Err(why) => {
                    tracing::warn!(%why, "not all replicas have the logged batches that were left; the node tries again")
                }
            }
        }
    }

    /// Gives how many batches it has finished. Before `cleaned` the first stage is empty.
    async fn replay_round(
        self: &Rc<Self>,
        cleaned: &mut Option<Timestamp>,
        cleans: bool,
    ) -> Result<u64, Box<dyn std::error::Error>> {
        let horizon = Timestamp(self.clock.newest_time().millis() - CLEANED_MILLIS);
        // The coordinator of a younger one may still be at it.
        let least_age = 2 * self.options.get().write_timeout;
        let is_due = |row: &batchlog_v2::Row, mutations: &[Mutation]| match self.age(row.written_at)
        {
            Some(age) => age > least_age,
            // Too early does no harm, but a batch of this node alone is left to the shard that began it.
            None => mutations.is_empty() || is_replicated(&self.state(), mutations),
        };
        let (mut fresh, mut aside) = (entries_in(EVERYTHING), Ok(0));
        // Unless the clock has gone back.
        if let Some(from) = cleaned.filter(|from| *from <= horizon) {
            aside = self
                .finish_entries(entries_in(partitions(BatchStage::FailedReplay)?), is_due)
                .await?
                .into_result();
            fresh.slices = Slices::new([TABLE.slice(&(first_at(from)..))?]);
        }
        let replayed = self.finish_entries(fresh, is_due).await?;
        self.counters.batch_rows_visited.add(replayed.visited);
        if cleans {
            let end = replayed
                .oldest_left
                .map_or(horizon, |oldest| oldest.min(horizon));
            if replayed.visited > 0 {
                let at = self.clock.write_time();
                self.write_own(
                    keys(BatchStage::Initial)
                        .map(|key| batchlog_v2::delete_range(&key, ..first_at(end), at)),
                )
                .await?;
            }
            *cleaned = Some(end);
        }
        Ok(aside? + replayed.into_result()?)
    }

    /// Moves an entry to the second stage, where it holds up no clean-up; gives whether it did.
    pub(super) async fn set_aside(&self, key: &batchlog_v2::Key, row: &batchlog_v2::Row) -> bool {
        let aside = batchlog_v2::Key {
            stage: BatchStage::FailedReplay,
            ..*key
        };
        // An entry from the future ages from the round before the one that has first seen it.
        let dated = self
            .age(row.written_at)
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
                .write_own([batchlog_v2::insert(&aside, moved, self.clock.write_time())])
                .await
                .is_ok()
            && self.remove_entry(key, row).await.is_ok()
    }

    /// Sends a late entry of another node, or its removal, to the second stage: the clean-up may have passed its place.
    /// After this node's clock has gone back that holds for every entry.
    pub(crate) fn set_late_entry_aside(&self, mutations: &mut [Mutation]) {
        if let [entry] = mutations
            && entry.table == TABLE.schema().id
            && let Some(time) = entry.update.min_timestamp()
            && (self.age(time.into()) > Some(LATE) || self.clock.is_write_time_ahead())
            && let Some(key) = keys(BatchStage::Initial)
                .find(|key| TABLE.key(key).is_ok_and(|key| key == entry.key))
            && let Ok(aside) = TABLE.key(&batchlog_v2::Key {
                stage: BatchStage::FailedReplay,
                ..key
            })
        {
            (entry.token, entry.key) = (TABLE.schema().token(&aside), aside);
        }
    }
}
