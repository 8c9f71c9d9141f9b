//! Takes the conversion of one table from its rounds of repair to its end. It stores nothing that a successor would need.

use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::TableId;
use futures_util::future::try_join_all;
use node_cluster::{ClusterState, ConversionStage};
use node_env::{Backoff, Deadline, Stopwatch};
use node_group0::{ConversionStep, Group0Error};
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::attempt::Attempt;
use super::obstacles::{is_moving, members, obstacle};
use crate::client::SessionClient;
use crate::context::RepairContext;
use crate::error::{NodeError, RepairError};
use crate::message::{ConvertStep, Pace, RoundReport, Step};
use crate::participant::Participant;

/// The most tables that are converted at once. One that waits for an obstacle does not count.
pub(super) const TABLES_MAX: usize = 8;
/// Between two looks at who leads, and at an obstacle.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// After a failure, which may have held writes.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// An attempt may hold writes for so long, which leaves time for the elections within a second.
const HOLD_TIME: Duration = Duration::from_millis(700);
/// That grows after so many attempts were too slow, as they are between distant data centers, and up to this time.
const SLOW_ATTEMPTS_MAX: u32 = 3;
const HOLD_TIME_MAX: Duration = Duration::from_secs(10);
/// Holds that have grown are this much further apart, so that the table stays available for most of the time.
const PAUSE_FACTOR: u32 = 30;
/// After a round that was shorter, the next one does not pause.
const SHORT_ROUND: Duration = Duration::from_secs(5);

/// Why a conversion has not ended.
pub(super) enum Setback {
    /// Nothing was tried.
    Obstacle(String),
    Failed(String),
    /// The hold has reached its limit.
    TooSlow(String),
    /// It cannot end.
    Refused(String),
    /// It is cancelled, or another node coordinates it.
    Superseded,
}

impl From<RepairError> for Setback {
    fn from(error: RepairError) -> Self {
        match error {
            RepairError::Node {
                error: NodeError::FutureWrite { .. },
                ..
            } => Self::Refused(format!(
                "{error}, which all later writes would have to follow; convert it after that time, or copy the rows to another \
                 table without their write times"
            )),
            error => Self::Failed(error.to_string()),
        }
    }
}

impl From<Group0Error> for Setback {
    fn from(error: Group0Error) -> Self {
        match error {
            Group0Error::TooLarge { bytes, limit } => Self::Refused(format!(
                "the Raft groups of its tablets take {bytes} bytes of a change, which may have {limit}; give it fewer tablets"
            )),
            error => Self::Failed(error.to_string()),
        }
    }
}

/// Whether a table is being converted, or has the record of a cancelled conversion.
pub(super) fn has_work(state: &ClusterState, table: TableId) -> bool {
    let stored = state.tablets.get(table).and_then(|map| map.conversion());
    (state.schema.table_by_id(table))
        .is_some_and(|table| table.is_converting() || stored.is_some_and(|one| !one.has_ended()))
}

pub(super) struct Coordinator<'p> {
    members: Members<'p>,
    hold_time: Duration,
    slow_attempts: u32,
    failures: u32,
    /// Why the last round or attempt has failed.
    failure: Option<String>,
    has_repaired: bool,
}

/// Sends the steps of a conversion to all nodes.
pub(super) struct Members<'p>(SessionClient<'p>);

impl Members<'_> {
    pub(super) fn node(&self) -> &RepairContext {
        &self.0.local.node
    }

    pub(super) const fn table(&self) -> TableId {
        self.0.table
    }

    /// Ends with the first failure. If that is the deadline, it names a node that is late.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        state: &ClusterState,
        step: ConvertStep,
        deadline: Deadline,
    ) -> Result<Vec<T>, Setback> {
        let ask = async |host| {
            let response = deadline.run(self.0.call(host, Step::Convert(step))).await;
            let late = |_| {
                let what = match step {
                    ConvertStep::Round { .. } | ConvertStep::Repair(_) => "repair its tablets",
                    ConvertStep::Drain(_) | ConvertStep::Seal(_) => {
                        "finish, flush and survey its writes"
                    }
                    ConvertStep::DrainViews(_) => "deliver its view updates",
                };
                Setback::TooSlow(format!(
                    "{} did not {what} in time",
                    self.node().name_of(host)
                ))
            };
            Ok(response.map_err(late)??)
        };
        try_join_all(members(state).into_iter().map(ask)).await
    }
}

impl<'p> Coordinator<'p> {
    pub(super) fn new(local: &'p Participant, table: TableId) -> Self {
        Self {
            members: Members(SessionClient {
                local,
                session: 0,
                table,
                network_bytes: 0.into(),
            }),
            hold_time: HOLD_TIME,
            slow_attempts: 0,
            failures: 0,
            failure: None,
            has_repaired: false,
        }
    }

    /// Returns the table when nothing is left to do for it.
    pub(super) async fn run(mut self, turns: &Semaphore) -> TableId {
        let id = self.members.table();
        while has_work(&self.members.node().states.load(), id) {
            let setback = match self.convert(turns).await {
                Ok(()) => continue,
                Err(setback) => setback,
            };
            let pause = self.handle(setback).await.unwrap_or_else(|error| {
                tracing::debug!(table = %id, %error, "failed to record the state of a conversion; retrying");
                POLL_INTERVAL
            });
            self.pause(pause).await;
        }
        id
    }

    /// Ends early if the conversion is cancelled, or if another leader has begun a hold, which it may leave behind.
    async fn pause(&self, time: Duration) {
        let (node, id) = (self.members.node(), self.members.table());
        let is_unchanged = || {
            let state = node.states.load();
            let table = state.schema.table_by_id(id);
            table.is_some_and(|table| table.is_converting())
                && (state.conversion(id)).is_some_and(|one| one.stage == ConversionStage::Repairing)
        };
        let _is_over = Deadline::after(time)
            .run(async {
                sleep(POLL_INTERVAL).await;
                while is_unchanged() {
                    sleep(POLL_INTERVAL).await;
                }
            })
            .await;
    }

    /// Releases the writes and records the cause. Returns how long to wait.
    async fn handle(&mut self, setback: Setback) -> Result<Duration, Group0Error> {
        let (node, id) = (self.members.node(), self.members.table());
        self.failure = None;
        let reason = match setback {
            Setback::Superseded => {
                if self.leads() {
                    node.group0.convert(id, ConversionStep::Forget).await?;
                }
                return Ok(POLL_INTERVAL);
            }
            Setback::Obstacle(reason) => {
                self.report(0, Some(reason)).await?;
                return Ok(POLL_INTERVAL);
            }
            Setback::Refused(reason) => {
                tracing::warn!(table = %id, reason, "a table cannot be converted, and stays eventually consistent");
                node.group0
                    .convert(id, ConversionStep::Fail(reason))
                    .await?;
                return Ok(Duration::ZERO);
            }
            Setback::TooSlow(reason) => {
                self.slow_attempts += 1;
                if self.slow_attempts >= SLOW_ATTEMPTS_MAX {
                    self.hold_time = (self.hold_time * 3 / 2).min(HOLD_TIME_MAX);
                }
                reason
            }
            Setback::Failed(reason) => reason,
        };
        tracing::info!(table = %id, reason, "the conversion of a table has not ended; retrying");
        self.failure = Some(reason.clone());
        self.report(0, Some(reason)).await?;
        self.failures += 1;
        let backoff = BACKOFF.without_jitter(self.failures - 1);
        Ok(backoff.max((self.hold_time - HOLD_TIME) * PAUSE_FACTOR))
    }

    fn leads(&self) -> bool {
        let node = self.members.node();
        node.group0.leader() == node.states.load().local.host_id
    }

    /// The newest state and the table in it, if this node is to go on now.
    fn check(&self) -> Result<(Arc<ClusterState>, Arc<Table>), Setback> {
        let (node, state) = (self.members.node(), self.members.node().states.load());
        let table = state.schema.table_by_id(self.members.table()).cloned();
        let table = table.filter(|table| table.is_converting() && self.leads());
        let table = table.ok_or(Setback::Superseded)?;
        match obstacle(&state, &table, |host| node.is_up(host)) {
            Some(reason) => Err(Setback::Obstacle(reason)),
            None => Ok((state, table)),
        }
    }

    /// Records the progress, which never goes back. It also ends a hold, which a former leader may have left.
    async fn report(&self, tablets_done: u32, reason: Option<String>) -> Result<(), Group0Error> {
        let (node, id) = (self.members.node(), self.members.table());
        let stored = node.states.load().conversion(id).cloned();
        let tablets_done = tablets_done.max(stored.as_ref().map_or(0, |one| one.tablets_done));
        if stored.is_some_and(|one| {
            (one.stage, one.tablets_done, &one.reason)
                == (ConversionStage::Repairing, tablets_done, &reason)
        }) {
            return Ok(());
        }
        let step = ConversionStep::Repair {
            tablets_done,
            reason,
        };
        node.group0.convert(id, step).await
    }

    async fn convert(&mut self, turns: &Semaphore) -> Result<(), Setback> {
        self.check()?;
        let _turn = turns.try_acquire().map_err(|_| {
            Setback::Obstacle(format!("{TABLES_MAX} other tables are being converted"))
        })?;
        // The reason of a failure stays until a round gets anywhere, so that it does not flicker.
        self.report(0, self.failure.clone()).await?;
        if !self.has_repaired {
            self.round(Pace::First).await?;
            self.has_repaired = true;
        }
        let (mut last, mut is_urgent) = (self.round(Pace::Throttled).await?, false);
        loop {
            // Each round repairs what was written during the one before. One that is throttled may not gain on the writes.
            is_urgent |= last <= SHORT_ROUND;
            let pace = if is_urgent {
                Pace::Urgent
            } else {
                Pace::Throttled
            };
            let took = self.round(pace).await?;
            let has_gained = took < last * 3 / 4;
            if is_urgent && !has_gained && took > HOLD_TIME_MAX {
                let seconds = took.as_secs();
                return Err(Setback::Failed(format!(
                    "the repairs do not keep up with the writes, and a round takes {seconds} s; write less for a while"
                )));
            }
            if is_urgent && (took <= self.hold_time / 3 || !has_gained) {
                break;
            }
            (last, is_urgent) = (took, is_urgent || !has_gained);
        }
        let (state, table) = self.check()?;
        if is_moving(&state, &table) {
            return Err(Setback::Obstacle("its tablets are moving".to_owned()));
        }
        let held = Attempt::run(&self.members, state, &table, self.hold_time).await?;
        let (keyspace, held_ms) = (&table.keyspace, held.as_millis());
        tracing::info!(%keyspace, table = %table.name, held_ms, "converted a table to a strongly consistent one");
        Ok(())
    }

    /// Has every node repair its share of the tablets. Returns how long that took.
    async fn round(&self, pace: Pace) -> Result<Duration, Setback> {
        let (id, watch) = (self.members.node().repairs.session_id(), Stopwatch::start());
        loop {
            let (state, table) = self.check()?;
            let step = ConvertStep::Round { id, pace };
            let reports: Vec<RoundReport> =
                self.members.ask(&state, step, Deadline::never()).await?;
            let (took, total) = (
                watch.elapsed(),
                cql_types::length_u32(state.tablets_to_convert(&table)),
            );
            if reports.iter().all(|report| report.is_done) {
                self.report(total, None).await?;
                return Ok(took);
            }
            let done = reports.iter().map(|report| report.tablets_done);
            let done = done.fold(0, u32::saturating_add).min(total);
            // A node that waits again for what has held up the last round must not look healthy meanwhile.
            let is_stuck = reports.iter().any(|one| !one.is_done && !one.is_repairing);
            let conversion = state.conversion(table.id).filter(|_| is_stuck);
            self.report(done, conversion.and_then(|one| one.reason.clone()))
                .await?;
        }
    }
}
