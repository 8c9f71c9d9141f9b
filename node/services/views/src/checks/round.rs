//! The rounds of view checks on one node: ranges that its shards scan side by side, for a while.
//!
//! A shard takes a range for one page, and splits its rest while there are fewer ranges than
//! shards. When the time is over, the shards finish the tokens that they have begun and confirm
//! their suspects. So all that a round does not give back is reported and repaired.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use cql_types::{ShardId, TableId};
use node_coordinator::{
    CheckCursor, CheckRange, Coordinator, ViewCheck, ViewCheckError, ViewCheckReport,
};
use node_env::{Deadline, Published};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::message::{RoundRequest, RoundResponse};

/// A round scans for so long: several times the wait between two comparisons of its suspects.
const ROUND_TIME: Duration = Duration::from_secs(20);

/// A round that has waited so long for those of other checks gives all its ranges back.
const TURN_TIMEOUT: Duration = Duration::from_secs(240);

/// Why a round has failed, and what it had found by then.
pub(super) struct RoundFailure {
    pub(super) report: ViewCheckReport,
    pub(super) error: ViewCheckError,
}

#[derive(Default)]
struct State {
    /// No shard is at a page of these.
    waiting: VecDeque<CheckCursor>,
    /// How many shards are at a page.
    scanning: usize,
    /// How many shards have joined, and have not confirmed their last suspects.
    working: usize,
    reports: BTreeMap<ShardId, ViewCheckReport>,
    rest: Vec<CheckRange>,
    error: Option<ViewCheckError>,
}

struct Round {
    view: TableId,
    repairs: bool,
    rewrites_base: bool,
    scans_until: Deadline,
    state: Mutex<State>,
    changed: Notify,
    /// It stops the shards, also if nobody waits for the round any more.
    ended: CancellationToken,
}

/// A node runs one round at a time, which bounds its memory however many nodes coordinate checks.
pub(super) struct Rounds {
    turn: tokio::sync::Mutex<()>,
    latest: Published<Option<Arc<Round>>>,
}

impl Rounds {
    pub(super) fn new() -> Self {
        Self {
            turn: tokio::sync::Mutex::new(()),
            latest: Published::new(None),
        }
    }

    /// Has the shards run a round. Dropping the future stops them.
    pub(super) async fn run(&self, request: RoundRequest) -> Result<RoundResponse, RoundFailure> {
        let Ok(_turn) = Deadline::after(TURN_TIMEOUT).run(self.turn.lock()).await else {
            return Ok(RoundResponse {
                report: ViewCheckReport::default(),
                rest: request.ranges,
            });
        };
        let round = Arc::new(Round {
            view: request.view,
            repairs: request.repairs,
            rewrites_base: request.rewrites_base,
            scans_until: Deadline::after(ROUND_TIME),
            state: Mutex::new(State {
                waiting: request.ranges.into_iter().map(CheckCursor::new).collect(),
                ..State::default()
            }),
            changed: Notify::new(),
            ended: CancellationToken::new(),
        });
        let _ends = round.ended.clone().drop_guard();
        self.latest.publish(Some(Arc::clone(&round)));
        loop {
            let changed = round.changed.notified();
            if let Some(outcome) = round.take_outcome() {
                return outcome;
            }
            changed.await;
        }
    }

    /// Does the work of the shard of `coordinator` in each round; never ends.
    pub(super) async fn serve(&self, coordinator: &Coordinator) {
        let mut latest = self.latest.subscribe();
        loop {
            let round: Option<Arc<Round>> = (**latest.load()).clone();
            if let Some(round) = round.filter(|round| !round.ended.is_cancelled()) {
                let work = Box::pin(round.work(coordinator));
                round.ended.run_until_cancelled(work).await;
            }
            latest.changed().await;
        }
    }
}

impl Round {
    fn take_outcome(&self) -> Option<Result<RoundResponse, RoundFailure>> {
        let state = &mut *self.state.lock();
        if state.error.is_none() && (state.working > 0 || !state.waiting.is_empty()) {
            return None;
        }
        let reports = state.reports.values().copied();
        let report = reports.fold(ViewCheckReport::default(), ViewCheckReport::and);
        let rest = std::mem::take(&mut state.rest);
        Some(match state.error.take() {
            None => Ok(RoundResponse { report, rest }),
            Some(error) => Err(RoundFailure { report, error }),
        })
    }

    async fn work(&self, coordinator: &Coordinator) {
        let (shard, shards) = (
            coordinator.shard(),
            coordinator.state().local.shards as usize,
        );
        let mut check = ViewCheck::new(coordinator, self.view, self.repairs, shards);
        if self.rewrites_base {
            check.allow_base_rewrites();
        }
        self.state.lock().working += 1;
        let checked = self.scan(&mut check, shard, shards).await;
        let mut state = self.state.lock();
        state.working -= 1;
        state.reports.insert(shard, check.report());
        if let Err(error) = checked {
            state.error.get_or_insert(error);
        }
        drop(state);
        self.changed.notify_waiters();
    }

    async fn scan(
        &self,
        check: &mut ViewCheck,
        shard: ShardId,
        shards: usize,
    ) -> Result<(), ViewCheckError> {
        while let Some(mut cursor) = self.claim().await {
            check.check_page(&mut cursor).await?;
            self.release(cursor, (shard, check.report()), shards);
        }
        check.confirm_suspects().await
    }

    /// Waits for a range to scan a page of; `None` once no shard can bring another.
    async fn claim(&self) -> Option<CheckCursor> {
        loop {
            let changed = self.changed.notified();
            {
                let state = &mut *self.state.lock();
                while let Some(mut cursor) = state.waiting.pop_front() {
                    if self.scans_until.has_passed() {
                        state.rest.extend(cursor.take_unscanned());
                    }
                    if !cursor.is_done() {
                        state.scanning += 1;
                        return Some(cursor);
                    }
                }
                if state.scanning == 0 {
                    return None;
                }
            }
            changed.await;
        }
    }

    /// The rest of a range goes before those that no shard has begun.
    fn release(
        &self,
        mut cursor: CheckCursor,
        (shard, report): (ShardId, ViewCheckReport),
        shards: usize,
    ) {
        let mut state = self.state.lock();
        if state.waiting.len() + state.scanning < shards
            && let Some(upper) = cursor.split_off()
        {
            state.waiting.push_front(CheckCursor::new(upper));
        }
        if !cursor.is_done() {
            state.waiting.push_front(cursor);
        }
        state.scanning -= 1;
        state.reports.insert(shard, report);
        drop(state);
        self.changed.notify_waiters();
    }
}
