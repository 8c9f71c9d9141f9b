//! What the leader needs for any job: its steps in group 0, and its orders to the nodes.

use std::time::Duration;

use cql_types::Uuid;
use node_backup_format::Backups;
use node_cluster::backups::{BackupChange, Step as StateStep};
use node_env::Deadline;
use node_snapshot::{Id, Step, StepError, call_node};
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use crate::context::Node;
use crate::order::{Claim, Order, Report, Status, Work, from_text, to_text};

/// For so long a node may fail or be down without getting further. That is enough for a restart.
const RETRY_SECONDS: u32 = 120;
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// For so long a node may work without a sign of progress. A snapshot gives none, and may copy all data.
const STALL_TIMEOUT: Duration = Duration::from_secs(3_600);

/// Why a job stops before its end.
pub(crate) enum Stop {
    /// It has failed for this reason.
    Failed(String),
    /// This node does not know whether it still runs the job. Whoever claims the schedule next goes on.
    Fenced,
}

impl From<node_repository::Error> for Stop {
    fn from(error: node_repository::Error) -> Self {
        Self::Failed(error.message)
    }
}

/// Changes the state of the backups, and returns once this node has applied that.
pub(crate) async fn change(node: &Node, change: BackupChange) -> Result<Option<Uuid>, Stop> {
    let (service, now) = (&node.service, node.env.clock.request_time());
    let changed = Box::pin(service.group0.change_backups(change, now)).await;
    let id = changed.map_err(|error| {
        tracing::debug!(%error, "failed to change the state of the backups");
        Stop::Fenced
    })?;
    service.barrier().await.map_err(|_| Stop::Fenced)?;
    Ok(id)
}

pub(crate) async fn record(node: &Node, owner: Uuid, step: StateStep) -> Result<(), Stop> {
    change(node, BackupChange::Step(owner, step))
        .await
        .map(drop)
}

/// A job in a location that has this cluster's marker.
pub(crate) struct Leader<'l> {
    pub(crate) node: &'l Node,
    pub(crate) claim: Claim,
    pub(crate) backups: Backups,
}

impl Leader<'_> {
    /// Succeeds if the job was still this leader's at some time after the call began.
    pub(crate) async fn confirm_claim(&self) -> Result<(), Stop> {
        let passed = self.node.service.barrier().await;
        let state = self.node.backup_state();
        let holds = passed.is_ok() && state.is_some_and(|state| self.claim.holds_in(&state));
        holds.then_some(()).ok_or(Stop::Fenced)
    }

    async fn call_once<T: DeserializeOwned>(&self, host: Id, step: Step) -> Result<T, StepError> {
        let node = self.node;
        call_node(&node.service, &node.peers, host, step, RETRY_SECONDS).await
    }

    /// Has a node take a step, and repeats it for a while if it may succeed later.
    pub(crate) async fn call_step<T: DeserializeOwned>(
        &self,
        host: Id,
        step: &Step,
    ) -> Result<T, String> {
        let give_up_at = Deadline::after(Duration::from_secs(RETRY_SECONDS.into()));
        loop {
            match self.call_once(host, step.clone()).await {
                Err(StepError::Transient(_)) if !give_up_at.has_passed() => {
                    sleep(RETRY_PAUSE).await
                }
                result => return result.map_err(String::from),
            }
        }
    }

    /// Has a node carry out its part, and returns its report, or why the job must do without it.
    pub(crate) async fn order(&self, host: Id, work: Work) -> Result<Report, String> {
        let claim = self.claim;
        let step = Step::Job(to_text(&Order { claim, work }));
        let (mut give_up_at, mut stall) = (None::<Deadline>, Deadline::after(STALL_TIMEOUT));
        let (mut latest, mut most) = (0, 0);
        loop {
            let response = self.call_once::<String>(host, step.clone()).await;
            match response.and_then(|text| from_text::<Status>(&text)) {
                Ok(Status::Done(report)) => return Ok(report),
                Ok(Status::Running(bytes)) => {
                    if bytes != latest {
                        (latest, stall) = (bytes, Deadline::after(STALL_TIMEOUT));
                    }
                    // A node that always fails at the same place must not be retried for ever.
                    if bytes > most {
                        (most, give_up_at) = (bytes, None);
                    }
                    if stall.has_passed() {
                        let seconds = STALL_TIMEOUT.as_secs();
                        return Err(format!(
                            "node {} has made no progress for {seconds} s",
                            host.uuid()
                        ));
                    }
                }
                Err(StepError::Permanent(why)) => return Err(why),
                Err(StepError::Transient(why)) => {
                    let retry_time = Duration::from_secs(RETRY_SECONDS.into());
                    if give_up_at
                        .get_or_insert_with(|| Deadline::after(retry_time))
                        .has_passed()
                    {
                        return Err(why);
                    }
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }
}

/// The reason for a report that does not fit its order.
pub(crate) fn unexpected_report() -> String {
    "a node has responded with the report of other work".to_owned()
}
