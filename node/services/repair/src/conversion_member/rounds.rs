//! The rounds of repair that a node runs for conversions. A round outlasts the request that has begun it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::TableId;
use node_cluster::{ClusterState, TokenRanges};
use node_env::Deadline;
use tokio::sync::{Notify, watch};

use crate::context::RepairContext;
use crate::error::NodeError;
use crate::job::repair_table;
use crate::message::{Pace, RoundReport};
use crate::tasks::{Purpose, RepairTask, Repairs};

/// A request waits so long for the end of a round, and then reports its progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(3);

/// This node's share of the tablets of some tables. Its sessions end when it is dropped.
pub(super) struct Share {
    repairs: Arc<Repairs>,
    task: Arc<RepairTask>,
    pub(super) pace: Pace,
}

impl Share {
    pub(super) fn new(node: &RepairContext, tables: Vec<TableId>, pace: Pace) -> Self {
        let purpose = match pace {
            Pace::First | Pace::Throttled => Purpose::Conversion,
            Pace::Urgent => Purpose::UrgentConversion,
        };
        Self {
            pace,
            repairs: Arc::clone(&node.repairs),
            task: node.repairs.begin_conversion(tables, purpose),
        }
    }

    pub(super) async fn repair(&self, node: &RepairContext) -> Result<(), NodeError> {
        let (job, state) = (&self.task.job, node.states.load());
        let ranges = |table: &TableId| (*table, job.scope.ranges_of(&state, *table));
        let work = Vec::from_iter(job.scope.tables.iter().map(ranges));
        drop(state);
        let tablets = work.iter().map(|(_, ranges)| ranges.len() as u64).sum();
        job.update(|progress| progress.tablets = tablets);
        for (table, ranges) in work {
            let ranges = TokenRanges::from_iter(ranges);
            let repaired = repair_table(node, &self.task, table, &ranges).await;
            repaired.map_err(|error| {
                NodeError::NotReady(format!("cannot repair its tablets: {error}"))
            })?;
        }
        Ok(())
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.repairs.tasks.forget(&self.task);
    }
}

pub(super) struct Round {
    id: Cell<u64>,
    task: Arc<RepairTask>,
    pub(super) table: TableId,
    pub(super) outcome: watch::Sender<Option<Result<(), NodeError>>>,
}

/// The last round of each table.
#[derive(Default)]
pub(super) struct Rounds {
    last: RefCell<BTreeMap<TableId, Rc<Round>>>,
    /// Those that have yet to run; there is at most one for each table.
    new: RefCell<Vec<(Rc<Round>, Share)>>,
    has_new: Notify,
}

impl Rounds {
    /// Begins the round `id`, unless it has begun, and waits for it a little.
    pub(super) async fn report(
        &self,
        (table, id): (TableId, u64),
        share: impl FnOnce() -> Share,
    ) -> Result<RoundReport, NodeError> {
        let last = self.last.borrow().get(&table).cloned();
        // A new coordinator takes over the round that runs, which may be hours into a tablet.
        let known = last.filter(|round| round.id.get() == id || round.outcome.borrow().is_none());
        let round = known.unwrap_or_else(|| self.begin(table, share()));
        round.id.set(id);
        let mut outcome = round.outcome.subscribe();
        let _may_go_on = Deadline::after(REPORT_INTERVAL)
            .run(async { outcome.wait_for(Option::is_some).await.is_ok() })
            .await;
        let outcome = round.outcome.borrow().clone();
        let progress = round.task.job.progress();
        Ok(RoundReport {
            is_done: outcome.transpose()?.is_some(),
            is_repairing: progress.tablets > 0,
            tablets_done: u32::try_from(progress.tablets_done)
                .map_err(|error| NodeError::Failed(error.to_string()))?,
        })
    }

    fn begin(&self, table: TableId, share: Share) -> Rc<Round> {
        let round = Rc::new(Round {
            id: Cell::default(),
            task: Arc::clone(&share.task),
            table,
            outcome: watch::Sender::new(None),
        });
        self.last.borrow_mut().insert(table, Rc::clone(&round));
        self.new.borrow_mut().push((Rc::clone(&round), share));
        self.has_new.notify_one();
        round
    }

    /// Waits for rounds to run.
    pub(super) async fn take_new(&self) -> Vec<(Rc<Round>, Share)> {
        self.has_new.notified().await;
        self.new.take()
    }

    /// Forgets the tables that are not being converted.
    pub(super) fn retain(&self, state: &ClusterState) {
        let mut last = self.last.borrow_mut();
        last.retain(|table, _| is_converting(state, *table));
    }
}

pub(super) fn is_converting(state: &ClusterState, table: TableId) -> bool {
    let table = state.schema.table_by_id(table);
    table.is_some_and(|table| table.is_converting())
}
