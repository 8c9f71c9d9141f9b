//! The end of a conversion: holds the requests of the table, makes its replicas equal, and founds their Raft groups.

use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::WriteTime;
use node_cluster::{ClusterState, ConversionStage};
use node_env::{Deadline, InjectionPoint, Stopwatch, injected_bug};
use node_group0::ConversionStep;

use super::coordinator::{Members, Setback};
use crate::error::RepairError;
use crate::message::{ConvertStep, Hold};

pub(crate) const BEFORE_HOLD: InjectionPoint = InjectionPoint::new(
    "conversion_before_hold",
    "the coordinator of a conversion has repaired the table, and is about to hold its writes",
);

pub(crate) const BEFORE_FINISH: InjectionPoint = InjectionPoint::new(
    "conversion_before_finish",
    "the coordinator of a conversion has made the frozen replicas equal, and is about to found their Raft groups",
);

pub(super) struct Attempt<'a> {
    members: &'a Members<'a>,
    /// From before it began.
    state: Arc<ClusterState>,
    id: i64,
    deadline: Deadline,
}

impl<'a> Attempt<'a> {
    /// Returns for how long it has held the writes. After an error, the caller must release them.
    pub(super) async fn run(
        members: &'a Members<'a>,
        state: Arc<ClusterState>,
        table: &Arc<Table>,
        limit: Duration,
    ) -> Result<Duration, Setback> {
        let (node, injections) = (members.node(), &members.node().env.injections);
        injections
            .pass(BEFORE_HOLD)
            .await
            .map_err(RepairError::from)?;
        let (watch, has_views) = (Stopwatch::start(), state.converted_with(table).count() > 1);
        let attempt = Self {
            members,
            state,
            id: node.repairs.session_id().cast_signed(),
            deadline: Deadline::after(limit),
        };
        let draining = attempt.enter(ConversionStage::Draining).await?;
        attempt.ask(ConvertStep::Drain(draining)).await?;
        let frozen = attempt.enter(ConversionStage::Frozen).await?;
        let mut last_time = attempt.make_equal(frozen).await?;
        if has_views {
            // The last repair of the table has derived further updates.
            attempt.ask(ConvertStep::DrainViews(frozen)).await?;
            let frozen = attempt.enter(ConversionStage::ViewsFrozen).await?;
            last_time = last_time.max(attempt.make_equal(frozen).await?);
        }
        injections
            .pass(BEFORE_FINISH)
            .await
            .map_err(RepairError::from)?;
        let finish = ConversionStep::Finish {
            attempt: attempt.id,
            since: attempt.state,
            last_time,
        };
        node.group0.convert(table.id, finish).await?;
        match node.states.load().conversion(table.id) {
            Some(conversion) if conversion.stage == ConversionStage::Done => Ok(watch.elapsed()),
            Some(_) | None => Err(interrupted()),
        }
    }

    async fn enter(&self, stage: ConversionStage) -> Result<Hold, Setback> {
        let (node, table) = (self.members.node(), self.members.table());
        node.group0
            .convert(table, ConversionStep::Hold(self.id, stage))
            .await?;
        let state = node.states.load();
        let conversion = state.conversion(table);
        if !conversion.is_some_and(|one| (one.attempt, one.stage) == (Some(self.id), stage)) {
            return Err(interrupted());
        }
        Ok(Hold {
            attempt: self.id,
            version: state.topology.version,
            of_views: stage == ConversionStage::ViewsFrozen,
        })
    }

    async fn ask(&self, step: ConvertStep) -> Result<(), Setback> {
        let asking = self.members.ask::<()>(&self.state, step, self.deadline);
        asking.await.map(drop)
    }

    /// Returns a time that is not below any write time of the frozen tables. A repair only copies what some replica has.
    async fn make_equal(&self, hold: Hold) -> Result<WriteTime, Setback> {
        let step = ConvertStep::Seal(hold);
        let times: Vec<i64> = self.members.ask(&self.state, step, self.deadline).await?;
        if !injected_bug!(self.members.node().env.bugs, ConvertWithoutLastRepair) {
            self.ask(ConvertStep::Repair(hold)).await?;
        }
        Ok(WriteTime(times.into_iter().fold(0, i64::max)))
    }
}

fn interrupted() -> Setback {
    Setback::Failed(
        "the table, its tablets or the nodes have changed during its last step".to_owned(),
    )
}
