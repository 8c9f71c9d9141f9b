//! What each node does for the coordinator of a conversion.

mod rounds;
mod survey;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{PartitionKey, TableId, WriteTime};
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{StreamExt as _, TryStreamExt as _};
use node_cluster::{ClusterState, Conversion, ConversionStage};
use node_coordinator::RequiredChecks;
use node_env::{Deadline, NodeClock, injected_bug};
use tokio::sync::oneshot;
use tokio::time::sleep;

use self::rounds::{Round, Rounds, Share, is_converting};
use self::survey::{Findings, Surveys};
use crate::context::RepairContext;
use crate::error::{NodeError, respond};
use crate::message::{ConvertStep, Hold, Pace};
use crate::tasks::Order;

/// How long a step waits until this node knows what its coordinator knows.
const LAG_MAX: Duration = Duration::from_secs(5);
/// Between two looks at the writes that are left, while clients wait.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Between two looks at the builds of indexes.
const BUILD_INTERVAL: Duration = Duration::from_millis(100);
/// How long a round waits for builds and deliveries. Then it fails, so that operators see the reason.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// So many Paxos values are finished at once.
const SETTLEMENTS_MAX: usize = 16;

/// This node's part in all conversions.
#[derive(Default)]
pub(crate) struct Conversions {
    rounds: Rounds,
    surveys: Surveys,
}

fn not_ready(why: &str) -> NodeError {
    NodeError::NotReady(why.to_owned())
}

/// Waits for a state in which a table's conversion passes a test, and returns the table.
async fn await_table(
    node: &RepairContext,
    id: TableId,
    is_wanted: impl Fn(&Conversion) -> bool,
) -> Result<(Arc<ClusterState>, Arc<Table>), NodeError> {
    let mut states = node.states.subscribe();
    let finding = async {
        loop {
            let state = states.load();
            let is_there = state
                .conversion(id)
                .is_some_and(|one| !one.has_ended() && is_wanted(one));
            if let Some(table) = state.schema.table_by_id(id).filter(|_| is_there) {
                return (Arc::clone(state), Arc::clone(table));
            }
            states.changed().await;
        }
    };
    let found = Deadline::after(LAG_MAX).run(finding).await;
    found.map_err(|_| not_ready("has not applied the latest changes of the cluster"))
}

fn ids<'t>(tables: impl Iterator<Item = &'t Arc<Table>>) -> Vec<TableId> {
    Vec::from_iter(tables.map(|table| table.id))
}

impl Conversions {
    /// Runs the rounds; never ends.
    pub(crate) async fn run(&self, node: &RepairContext) {
        let (mut running, mut states) = (FuturesUnordered::new(), node.states.subscribe());
        loop {
            tokio::select! {
                biased;
                Some(()) = running.next() => {}
                new = self.rounds.take_new() => {
                    running.extend(new.into_iter().map(|round| Box::pin(self.run_round(node, round))));
                }
                state = states.changed() => {
                    self.rounds.retain(state);
                    self.surveys.retain(|table| is_converting(state, table));
                    if !state.tablets.has_conversions() {
                        node.repairs.newest_writes.clear();
                    }
                }
            }
        }
    }

    /// Returns the encoded response.
    pub(crate) async fn serve(
        &self,
        node: &RepairContext,
        id: TableId,
        step: ConvertStep,
    ) -> Result<Vec<u8>, NodeError> {
        let in_stage = async |hold: Hold, is_frozen: bool| {
            let stage = match (is_frozen, hold.of_views) {
                (false, _) => ConversionStage::Draining,
                (true, false) => ConversionStage::Frozen,
                (true, true) => ConversionStage::ViewsFrozen,
            };
            let is_there =
                |one: &Conversion| (one.attempt, one.stage) == (Some(hold.attempt), stage);
            await_table(node, id, is_there).await
        };
        let frozen_tables = |hold: Hold, state: &ClusterState, table: &Arc<Table>| {
            let all = state.converted_with(table);
            ids(all.filter(|one| one.view.is_some() == hold.of_views))
        };
        Ok(match step {
            ConvertStep::Round { id: round, pace } => {
                let (state, table) = await_table(node, id, |_| true).await?;
                let tables = ids(state.converted_with(&table));
                drop(state);
                let share = || Share::new(node, tables, pace);
                respond(self.rounds.report((id, round), share).await?)
            }
            ConvertStep::Drain(hold) => {
                let (_, table) = in_stage(hold, false).await?;
                self.drain(node, &table, hold).await.map(respond)?
            }
            ConvertStep::Seal(hold) => {
                let (state, table) = in_stage(hold, true).await?;
                let tables = frozen_tables(hold, &state, &table);
                respond(self.seal(node, &table, &tables, hold).await?.0)
            }
            ConvertStep::Repair(hold) => {
                let (state, table) = in_stage(hold, true).await?;
                let tables = frozen_tables(hold, &state, &table);
                let share = Share::new(node, tables, Pace::Urgent);
                share.repair(node).await.map(respond)?
            }
            ConvertStep::DrainViews(hold) => {
                let (_, table) = in_stage(hold, true).await?;
                drain_views(node, &table).await.map(respond)?
            }
        })
    }

    async fn run_round(&self, node: &RepairContext, (round, share): (Rc<Round>, Share)) {
        let has_ended = |state: &ClusterState| !is_converting(state, round.table);
        let outcome = tokio::select! {
            biased;
            () = node.coordinator.await_state(has_ended) => Err(NodeError::TabletChanged),
            outcome = self.catch_up(node, round.table, &share) => outcome,
        };
        round.outcome.send_replace(Some(outcome));
    }

    /// Does in advance what it can of the work of a hold.
    async fn catch_up(
        &self,
        node: &RepairContext,
        id: TableId,
        share: &Share,
    ) -> Result<(), NodeError> {
        let (state, table) = await_table(node, id, |_| true).await?;
        let tables = ids(state.converted_with(&table));
        drop(state);
        let found = self.survey(node, id, &tables, share.pace).await?;
        // The other values still have their proposers.
        settle(node, id, found.abandoned).await?;
        let building = async {
            while !has_built_indexes(node, id) {
                sleep(BUILD_INTERVAL).await;
            }
        };
        let built = Deadline::after(WAIT_MAX).run(building).await;
        built
            .map_err(|_| not_ready("has yet to build the indexes that replace the global ones"))?;
        check_views(node, &tables).await?;
        // The replica that has acknowledged a hinted write may have lost it since, and a converted table takes no hints.
        // A hint follows its tablet, so those for a node that is no replica now count too.
        let hinted = node.hints.delivered(node.env.clock.write_time(), &[]);
        let hinted = Deadline::after(WAIT_MAX).run(hinted).await;
        hinted.map_err(|_| {
            let oldest = node.hints.delivered_until().into_iter();
            let target = oldest.min_by_key(|(_, time)| *time);
            let target = target.map_or_else(|| "others".to_owned(), |(host, _)| node.name_of(host));
            NodeError::NotReady(format!(
                "has hints for {target} that it has not delivered yet"
            ))
        })?;
        let delivered = Deadline::after(WAIT_MAX)
            .run(await_deliveries(node, &table, false))
            .await;
        delivered
            .map_err(|_| not_ready("has hints or view updates that it has not delivered yet"))??;
        share.repair(node).await
    }

    async fn survey(
        &self,
        node: &RepairContext,
        base: TableId,
        tables: &[TableId],
        pace: Pace,
    ) -> Result<Findings, NodeError> {
        let found = self.surveys.run(node, base, tables, pace).await?;
        let clock = &node.env.clock;
        if !clock.is_checked() || clock.is_outvoted() {
            return Err(not_ready(
                "has a clock that the other nodes have not confirmed; synchronize the clocks",
            ));
        }
        // As for a restore: the DROP of a column goes by the clock, and would leave the values of later writes.
        let ahead = found.newest.0.saturating_sub(clock.request_time().0);
        if ahead > 0 && !NodeClock::is_tolerable(ahead) {
            return Err(NodeError::FutureWrite {
                seconds: ahead.unsigned_abs().div_ceil(1_000_000),
                first: found.newest_among.0.0,
                last: found.newest_among.1.0,
            });
        }
        Ok(found)
    }

    async fn drain(
        &self,
        node: &RepairContext,
        table: &Table,
        hold: Hold,
    ) -> Result<(), NodeError> {
        node.group0.drain().wait_past(hold.version - 1).await;
        loop {
            let undecided = self
                .survey(node, table.id, &[table.id], Pace::Urgent)
                .await?
                .undecided;
            if undecided.is_empty() || injected_bug!(node.env.bugs, ConvertWithUndecidedValues) {
                return await_deliveries(node, table, true).await;
            }
            settle(node, table.id, undecided).await?;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a time that is not below any write time of the frozen `tables` on this node.
    async fn seal(
        &self,
        node: &RepairContext,
        table: &Table,
        tables: &[TableId],
        hold: Hold,
    ) -> Result<WriteTime, NodeError> {
        if hold.of_views {
            check_views(node, tables).await?;
        } else {
            // A request that was slow to be parsed may have begun its write after the drain.
            node.group0.drain().wait_past(hold.version - 1).await;
            await_deliveries(node, table, true).await?;
        }
        let (found, bugs) = (
            self.survey(node, table.id, tables, Pace::Urgent).await?,
            node.env.bugs,
        );
        if !found.undecided.is_empty() && !injected_bug!(bugs, ConvertWithUndecidedValues) {
            return Err(not_ready("has a conditional write that is not decided yet"));
        }
        // A feed may have reached the time of any clock.
        let now = node.env.clock.request_time();
        Ok(if injected_bug!(bugs, ConvertAtClockTime) {
            now
        } else {
            now.max(found.newest)
        })
    }
}

/// Whether this node has built the attached indexes that replace the global ones of a table.
fn has_built_indexes(node: &RepairContext, table: TableId) -> bool {
    let state = node.states.load();
    let stored = state.schema.table_by_id(table);
    let stored = stored.filter(|_| {
        state
            .space_assignments(table)
            .is_some_and(|all| !all.is_empty())
    });
    let mut indexes = stored.into_iter().flat_map(|table| table.indexes());
    indexes
        .all(|index| index.is_attached() || node.storage.index_status(table, index.number).is_built)
}

/// Fails while one of these tables is a view that may have lost updates. Once it is converted, it must never be stale.
async fn check_views(node: &RepairContext, tables: &[TableId]) -> Result<(), NodeError> {
    let stored = RequiredChecks::new(&node.coordinator).load().await;
    let (required, _) = stored.map_err(|error| NodeError::Failed(error.to_string()))?;
    if required.into_iter().any(|(view, _)| tables.contains(&view)) {
        return Err(not_ready(
            "has yet to check a view that may have lost updates, or has found rows in it that only an operator may repair; \
             see `messina nodetool tasks list view_check` and `messina nodetool health` on that node",
        ));
    }
    Ok(())
}

async fn settle(
    node: &RepairContext,
    table: TableId,
    keys: Vec<PartitionKey>,
) -> Result<(), NodeError> {
    let settling = stream::iter(keys).map(|key| node.coordinator.paxos().settle_key(table, key));
    let settled = settling
        .buffer_unordered(SETTLEMENTS_MAX)
        .try_collect::<()>()
        .await;
    settled
        .map_err(|error| NodeError::NotReady(format!("cannot finish a conditional write: {error}")))
}

/// Waits for the stored writes of this node that no replica may have: logged batches, hints of writes at ANY, and view updates.
/// Unless new writes are held, there are always some batches, so only those that are due are replayed then.
async fn await_deliveries(
    node: &RepairContext,
    table: &Table,
    is_held: bool,
) -> Result<(), NodeError> {
    let (batchlog, bugs) = (node.coordinator.batchlog(), node.env.bugs);
    let has_batches = async || {
        let oldest = batchlog.oldest_entries().await.map_err(NodeError::Failed)?;
        Ok::<_, NodeError>(oldest.contains_key(&table.id))
    };
    // Before the hints, since a batch at ANY becomes hints before its entry is removed.
    while !injected_bug!(bugs, ConvertWithLoggedBatches) && has_batches().await? {
        batchlog.flush(table.id).await.map_err(NodeError::Failed)?;
        if !is_held {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    let now = node.env.clock.write_time();
    let has_only_copies = || {
        let oldest = node.hints.only_copies();
        oldest.is_none_or(|oldest| oldest.values().any(|time| *time <= now))
    };
    while !injected_bug!(bugs, ConvertWithOnlyCopies) && has_only_copies() {
        sleep(POLL_INTERVAL).await;
    }
    drain_views(node, table).await
}

/// Waits for the view updates and the large deletions that are pending on this node.
async fn drain_views(node: &RepairContext, table: &Table) -> Result<(), NodeError> {
    if table.views().is_empty() || injected_bug!(node.env.bugs, ConvertWithViewUpdates) {
        return Ok(());
    }
    let workers = Vec::from_iter(node.repairs.workers.lock().values().cloned());
    let starting = || not_ready("is starting or stopping");
    if workers.len() < node.shards.len() {
        return Err(starting());
    }
    for worker in workers {
        let (reply, drained) = oneshot::channel();
        worker
            .send(Order::DrainViews(reply))
            .await
            .map_err(|_| starting())?;
        drained.await.map_err(|_| starting())?;
    }
    Ok(())
}
