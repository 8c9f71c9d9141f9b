//! How the rest of the node requests group 0 changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Change, SchemaError};
use cql_types::{HostId, TableId, Uuid, WriteTime};
use node_auth::{AccessChange, AccessVersion, Login};
use node_cluster::backups::BackupChange;
use node_cluster::{
    BuiltTokens, ClusterState, Drain, IncompleteChange, ProfileChange, RepairRecord,
};
use node_env::{Deadline, Published};
use node_topology::{
    Action, HealingChange, NodeOperation, TabletMove, TopologyStep, describe_actions,
};
use system_tables::system;
use tokio::sync::{mpsc, oneshot};

use crate::error::{Group0Error, RaftTimeout, StopCause};
use crate::options::ChangeTimeouts;
use crate::recovery::{MemberReport, RecoveryError, RecoveryStep, UpgradeState};
use crate::replication_warnings::unfinished_warning;
use crate::reports::Reports;
use crate::request::{
    Author, ChangeKind, ChangeOutcome, ConversionStep, MigrationStep, SchemaBatch,
    TruncateStatement,
};
use crate::rows::history;

/// Changes that may wait. Beyond this, callers wait within their own deadline.
const QUEUE_MAX: usize = 256;

/// How long a schema batch waits for the moves that it begins. Its client must learn of the commit before it gives up.
const SHORT_MOVE: Duration = Duration::from_secs(5);

/// A request to the control task.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) kind: ChangeKind,
    pub(crate) description: String,
    /// Until then it may wait for commit log capacity.
    pub(crate) deadline: Deadline,
    /// Signalled when it starts. If the receiver is gone, it must not start.
    pub(crate) started: oneshot::Sender<()>,
    pub(crate) reply: oneshot::Sender<Result<ChangeOutcome, Group0Error>>,
}

/// A step of a recovery, and who waits for it.
pub(crate) type StepRequest = (
    RecoveryStep,
    oneshot::Sender<Result<MemberReport, RecoveryError>>,
);

/// What the control task serves. Recovery steps must not wait behind changes that have no quorum.
pub(crate) struct Queues {
    pub(crate) changes: mpsc::Receiver<Request>,
    pub(crate) steps: mpsc::Receiver<StepRequest>,
}

/// The leader of group 0; while none is known, the error for a change that times out.
pub(crate) type Leader = Result<HostId, RaftTimeout>;

/// Requests group 0 changes; clones use the same control task.
#[derive(Debug, Clone)]
pub struct Group0Handle {
    queue: mpsc::Sender<Request>,
    steps: mpsc::Sender<StepRequest>,
    timeouts: Published<ChangeTimeouts>,
    leader: Published<Leader>,
    writing_since: Published<Option<Duration>>,
    drain: Drain,
    reports: Reports,
    states: Arc<Published<ClusterState>>,
}

impl Group0Handle {
    /// A handle, and the queue that the control task serves.
    pub(crate) fn new(
        timeouts: ChangeTimeouts,
        states: Arc<Published<ClusterState>>,
        reports: Reports,
    ) -> (Self, Queues) {
        let (queue, changes) = mpsc::channel(QUEUE_MAX);
        let (step_queue, steps) = mpsc::channel(QUEUE_MAX);
        let timeouts = Published::new(timeouts);
        let leader = Published::new(Ok(HostId::default()));
        let handle = Self {
            queue,
            steps: step_queue,
            timeouts,
            leader,
            writing_since: Published::new(None),
            drain: Drain::default(),
            reports,
            states,
        };
        (handle, Queues { changes, steps })
    }

    /// How long changes may take; new values count for the next change.
    #[must_use]
    pub fn timeouts(&self) -> &Published<ChangeTimeouts> {
        &self.timeouts
    }

    /// The leader of group 0; nil while none is known.
    #[must_use]
    pub fn leader(&self) -> HostId {
        self.leader.load().as_ref().clone().unwrap_or_default()
    }

    /// Since when a write of group 0 has been waiting for the disk, by the monotonic clock. Meanwhile the node learns of no
    /// change, and [`Group0Handle::leader`] is stale.
    #[must_use]
    pub fn writing_since(&self) -> &Published<Option<Duration>> {
        &self.writing_since
    }

    /// Where shards note the versions of the topology that they work under; barriers wait for it.
    #[must_use]
    pub fn drain(&self) -> &Drain {
        &self.drain
    }

    /// Progress and load, to and from the other nodes.
    #[must_use]
    pub fn reports(&self) -> &Reports {
        &self.reports
    }

    pub(crate) fn leader_cell(&self) -> &Published<Leader> {
        &self.leader
    }

    /// How long a change of the schema may take.
    #[must_use]
    pub fn change_timeout(&self) -> Duration {
        self.timeouts.load().change
    }

    /// Changes the schema; when it returns, every shard of this node has the new state. A change of replication that takes
    /// longer than the timeout goes on, and succeeds with a warning.
    ///
    /// # Errors
    /// [`Group0Error`] if the change is invalid, is rejected or times out, or if the node stops.
    /// After `Timeout` or `OutcomeUnknown` it may still take effect.
    ///
    /// # Cancel safety
    /// A change that has not started yet is not made; of any other the outcome stays unknown.
    pub async fn change_schema(
        &self,
        change: Change,
        author: Author,
        description: &str,
    ) -> Result<ChangeOutcome, Group0Error> {
        let down = author.downtimes.keys().copied().collect();
        let kind = ChangeKind::Schema(Box::new(change), author);
        let deadline = Deadline::after(self.change_timeout());
        let mut outcome = self.request_whole(kind, description).await?;
        if let Some(request) = outcome.pending {
            let moved = self.await_replication(request, &deadline, down, &outcome.warnings);
            let unfinished = moved.await.map_err(SchemaError::invalid)?;
            outcome.warnings.extend(unfinished);
        }
        Ok(outcome)
    }

    /// As [`Group0Handle::change_schema`], for statements that take effect together or not at all. A change of replication
    /// that fails afterwards is a warning, because the other statements stay in effect.
    ///
    /// # Errors
    /// As [`Group0Handle::change_schema`]; [`Group0Error::SchemaChanged`] and [`Group0Error::InStatement`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn apply_schema_batch(
        &self,
        batch: SchemaBatch,
        author: Author,
        description: &str,
    ) -> Result<ChangeOutcome, Group0Error> {
        let down = BTreeSet::from_iter(author.downtimes.keys().copied());
        let kind = ChangeKind::SchemaBatch(Arc::new(batch), author);
        let mut outcome = self.request_whole(kind, description).await?;
        let deadline = Deadline::after(SHORT_MOVE.min(self.change_timeout()));
        let mut later = Vec::new();
        for request in &outcome.moves {
            let moved =
                self.await_replication(*request, &deadline, down.clone(), &outcome.warnings);
            later.extend(moved.await.unwrap_or_else(|why| {
                Some(format!(
                    "the batch is committed, but a change of replication has failed: {why}"
                ))
            }));
        }
        outcome.warnings.append(&mut later);
        Ok(outcome)
    }

    /// Waits for a change of replication, and returns the warning that it goes on after the deadline.
    async fn await_replication(
        &self,
        request: Uuid,
        deadline: &Deadline,
        down: BTreeSet<HostId>,
        warnings: &[String],
    ) -> Result<Option<String>, String> {
        // A client that gives up before the response never sees them.
        for warning in warnings {
            tracing::warn!(%request, "{warning}");
        }
        if let Ok(done) = deadline.run(self.await_request(request)).await {
            return done.map(|()| None);
        }
        let (state, obstacles) = (self.states.load(), self.reports.obstacles.load());
        Ok(Some(unfinished_warning(&state, request, &obstacles, down)))
    }

    /// Requests a change until its last command is applied.
    async fn request_whole(
        &self,
        kind: ChangeKind,
        description: &str,
    ) -> Result<ChangeOutcome, Group0Error> {
        loop {
            let timeout = self.timeouts.load().change;
            let outcome = self.request(kind.clone(), description, timeout).await?;
            if !outcome.is_partial {
                return Ok(outcome);
            }
        }
    }

    /// Waits until a topology request that this node knows is done.
    ///
    /// # Errors
    /// Why it has failed.
    ///
    /// # Cancel safety
    /// Safe; the request goes on.
    pub async fn await_request(&self, id: Uuid) -> Result<(), String> {
        let (mut states, mut has_left) =
            (self.states.subscribe(), self.reports.has_left.subscribe());
        loop {
            let state = states.load();
            let request = state
                .request(id)
                .ok_or("the request is no longer recorded")?;
            match request.outcome {
                Some(outcome) => return outcome,
                None if **has_left.load() && request.target == Some(state.local.host_id) => {
                    return Ok(());
                }
                None => tokio::select! {
                    biased;
                    _ = states.changed() => {}
                    _ = has_left.changed() => {}
                },
            }
        }
    }

    /// Changes roles, permissions or service levels, by as many commands as it takes.
    ///
    /// # Errors
    /// As [`Group0Handle::change_schema`]. A role with many grants may have lost some, and its login.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn change_access(
        &self,
        change: &AccessChange,
        login: Option<&Login>,
        description: &str,
    ) -> Result<ChangeOutcome, Group0Error> {
        let kind = ChangeKind::Access(Box::new(change.clone()), login.cloned());
        self.request_whole(kind, description).await
    }

    /// Takes a step of the migration of roles and service levels, by as many commands as it needs.
    ///
    /// # Errors
    /// As [`Group0Handle::change_schema`]. A part may be done; the same step again does the rest.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn migrate(
        &self,
        step: MigrationStep,
        description: &str,
    ) -> Result<ChangeOutcome, Group0Error> {
        self.request_whole(ChangeKind::Migration(step), description)
            .await
    }

    /// Removes all rows of a table that were written before. The table must still allow the `statement`, if one asks for it.
    /// A `timeout` replaces the node's option.
    ///
    /// # Errors
    /// [`Group0Error`] if the truncation is invalid, is rejected or times out, or if the node stops.
    /// After `Timeout` or `OutcomeUnknown` it may still take effect.
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn truncate(
        &self,
        table: TableId,
        statement: Option<TruncateStatement>,
        timeout: Option<Duration>,
        description: &str,
    ) -> Result<ChangeOutcome, Group0Error> {
        if AccessVersion::One.tables().contains(&table)
            || table == system_tables::system_auth::cidr_groups::TABLE.id()
        {
            return self
                .migrate(MigrationStep::Truncate(table), description)
                .await;
        }
        if [
            system::discovery::TABLE.id(),
            system::topology::TABLE.id(),
            system::scylla_local::TABLE.id(),
            system::group0_history::TABLE.id(),
        ]
        .contains(&table)
        {
            let outcome = self.truncate_for_recovery(table).await;
            return outcome.map_err(|error| SchemaError::invalid(error.to_string()).into());
        }
        let timeout = timeout.unwrap_or_else(|| self.timeouts.load().truncate);
        self.request(ChangeKind::Truncate(table, statement), description, timeout)
            .await
    }

    /// Reports all base tokens from which this node has built a view. The report that completes the build marks it as built.
    ///
    /// # Errors
    /// [`Group0Error`] if it is rejected or times out, or if the node stops. Reporting again is right.
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn report_view_build(
        &self,
        view: TableId,
        built: BuiltTokens,
    ) -> Result<(), Group0Error> {
        let (description, timeout) = (format!("build view {view}"), self.timeouts.load().change);
        self.request(ChangeKind::ViewBuild(view, built), &description, timeout)
            .await
            .map(drop)
    }

    /// Keeps the CREATE of a unique index, which has this table, from dropping it for rows that violate it.
    ///
    /// # Errors
    /// The index is gone; otherwise as [`Group0Handle::report_view_build`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn keep_index(&self, index: TableId) -> Result<(), Group0Error> {
        let (description, timeout) = (format!("keep index {index}"), self.timeouts.load().change);
        self.request(ChangeKind::KeepIndex(index), &description, timeout)
            .await
            .map(drop)
    }

    /// Advances the repair times of tablets.
    ///
    /// # Errors
    /// As [`Group0Handle::report_view_build`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn record_repair(&self, record: RepairRecord) -> Result<(), Group0Error> {
        let (description, timeout) = (
            format!("repair table {}", record.table),
            self.timeouts.load().change,
        );
        self.request(ChangeKind::Repair(record), &description, timeout)
            .await
            .map(drop)
    }

    /// Changes the possibly incomplete ranges, by as many commands as it takes. This node has applied them when it returns.
    ///
    /// # Errors
    /// As [`Group0Handle::report_view_build`]. A part may be done.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn change_incomplete_ranges(
        &self,
        change: IncompleteChange,
    ) -> Result<(), Group0Error> {
        let description = match change {
            IncompleteChange::Report { .. } => "report possibly incomplete ranges",
            IncompleteChange::Accept(_) => "accept possibly incomplete ranges",
            IncompleteChange::Review => "review possibly incomplete ranges",
        };
        loop {
            let kind = ChangeKind::Incomplete(change.clone());
            let timeout = self.timeouts.load().change;
            if !self.request(kind, description, timeout).await?.is_partial {
                return Ok(());
            }
        }
    }

    /// Takes a step of the conversion of a table. This node has applied it when it returns, but it may have had no effect.
    ///
    /// # Errors
    /// As [`Group0Handle::report_view_build`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn convert(&self, table: TableId, step: ConversionStep) -> Result<(), Group0Error> {
        let description = format!("convert table {table}");
        let (kind, timeout) = (
            ChangeKind::Conversion(table, step),
            self.timeouts.load().change,
        );
        self.request(kind, &description, timeout).await.map(drop)
    }

    /// Puts the later ballots of a table above `floor`. This node has applied that when it returns.
    ///
    /// # Errors
    /// As [`Group0Handle::report_view_build`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn raise_ballot_floor(
        &self,
        table: TableId,
        floor: WriteTime,
    ) -> Result<(), Group0Error> {
        let description = format!("raise the ballot floor of table {table}");
        let kind = ChangeKind::RaiseBallotFloor(table, floor);
        let timeout = self.timeouts.load().change;
        self.request(kind, &description, timeout).await.map(drop)
    }

    /// Gives a tablet to another shard of this node, which owns it when this returns; or begins its transition to another node.
    ///
    /// # Errors
    /// [`Group0Error`] if the move is invalid, is rejected or times out, or if the node stops.
    /// After `Timeout` or `OutcomeUnknown` it may still take effect.
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn move_tablet(
        &self,
        tablet_move: TabletMove,
        description: &str,
    ) -> Result<ChangeOutcome, Group0Error> {
        let timeout = self.timeouts.load().change;
        self.request(ChangeKind::MoveTablet(tablet_move), description, timeout)
            .await
    }

    /// Leaves tablets that have lost their Raft majority with one replica each, as many as fit into a command.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn recover_tablets(
        &self,
        tablets: Vec<node_topology::TabletRecovery>,
    ) -> Result<ChangeOutcome, Group0Error> {
        let timeout = self.timeouts.load().change;
        self.request(
            ChangeKind::RecoverTablets(tablets),
            "recover tablets that have lost their majority",
            timeout,
        )
        .await
    }

    /// Takes replicas that may have lost Raft state, or would miss an import, from their tablets, as many as fit into a command.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn give_up_replicas(
        &self,
        losses: Vec<node_topology::ReplicaLoss>,
    ) -> Result<ChangeOutcome, Group0Error> {
        let timeout = self.timeouts.load().change;
        self.request(
            ChangeKind::GiveUpReplicas(losses),
            "give up strongly consistent replicas",
            timeout,
        )
        .await
    }

    /// Completes or aborts merges of strongly consistent tablets, as many as fit into a command.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn end_merges(&self, ends: Vec<node_topology::MergeEnd>) -> Result<(), Group0Error> {
        let description = format!("end {} merges of strongly consistent tablets", ends.len());
        let timeout = self.timeouts.load().change;
        self.request(ChangeKind::EndMerges(ends), &description, timeout)
            .await
            .map(drop)
    }

    /// Changes the state of self-healing, if the change still applies.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn change_healing(&self, change: HealingChange) -> Result<(), Group0Error> {
        let (description, timeout) = (change.to_string(), self.timeouts.load().change);
        self.request(ChangeKind::Healing(change), &description, timeout)
            .await
            .map(drop)
    }

    /// Changes the state of scheduled backups. `now` is the time of the clock by which the caller
    /// asks what is due. Returns the ID of the command, unless nothing has changed: it is the token
    /// of a claim, and the ID of a job that begins.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`]. [`Group0Error::Schema`] has the text of a
    /// [`BackupError`](node_cluster::backups::BackupError).
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn change_backups(
        &self,
        change: BackupChange,
        now: WriteTime,
    ) -> Result<Option<Uuid>, Group0Error> {
        let (description, timeout) = (change.to_string(), self.timeouts.load().change);
        let kind = ChangeKind::Backups(Box::new(change), now);
        Ok(self.request(kind, &description, timeout).await?.pending)
    }

    /// Records the request of an operator; [`ChangeOutcome::pending`] names it, if there is something to wait for.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn operate(&self, operation: NodeOperation) -> Result<ChangeOutcome, Group0Error> {
        let description = match &operation {
            NodeOperation::Decommission { .. } => "decommission".to_owned(),
            NodeOperation::Resize(resize) => format!("keep {} named nodes", resize.keep.len()),
            NodeOperation::Remove { host, .. } => format!("remove node {host}"),
            NodeOperation::Exclude { dead, .. } => format!("exclude {} nodes", dead.len()),
            NodeOperation::Cancel(request) => format!("cancel request {request}"),
            NodeOperation::SetBalancing(is_enabled) => {
                format!("set tablet balancing to {is_enabled}")
            }
        };
        let timeout = self.timeouts.load().change;
        self.request(ChangeKind::Operation(operation), &description, timeout)
            .await
    }

    /// Begins those actions of a plan that still apply, as far as they fit in a command.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn balance(&self, actions: Vec<Action>) -> Result<(), Group0Error> {
        let description = describe_actions(&actions);
        let timeout = self.timeouts.load().change;
        self.request(ChangeKind::Balance(actions), &description, timeout)
            .await
            .map(drop)
    }

    /// Replaces the load profiles of tables, as far as they fit in a command.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn record_load(&self, changes: Vec<ProfileChange>) -> Result<(), Group0Error> {
        let description = format!("record {} load profiles", changes.len());
        let timeout = self.timeouts.load().change;
        self.request(ChangeKind::RecordLoad(changes), &description, timeout)
            .await
            .map(drop)
    }

    /// Takes a step of a request, if it still applies.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn take_step(&self, step: TopologyStep) -> Result<(), Group0Error> {
        let (description, timeout) = (step.to_string(), self.timeouts.load().change);
        self.request(ChangeKind::Step(step), &description, timeout)
            .await
            .map(drop)
    }

    /// Finalizes the upgrade, unless there is a node that is not among those that have `confirmed` it. A command that is
    /// not proposed within `timeout` is dropped, because the confirmations are old by then.
    ///
    /// # Errors
    /// As [`Group0Handle::move_tablet`].
    ///
    /// # Cancel safety
    /// As [`Group0Handle::change_schema`].
    pub async fn finalize_upgrade(
        &self,
        confirmed: BTreeSet<HostId>,
        timeout: Duration,
    ) -> Result<(), Group0Error> {
        let step = TopologyStep::FinalizeUpgrade(confirmed);
        let description = step.to_string();
        self.request(ChangeKind::Step(step), &description, timeout)
            .await
            .map(drop)
    }

    /// Waits until this node has everything that was committed anywhere before this call.
    ///
    /// # Errors
    /// [`Group0Error::Timeout`] names the dead nodes if there are too many of them.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn read_barrier(&self, timeout: Duration) -> Result<(), Group0Error> {
        let passed = self
            .request(ChangeKind::Barrier, "read barrier", timeout)
            .await;
        passed.map(drop)
    }

    /// Transfers the leadership if this node has it: before a planned stop, so that nobody waits for an election.
    ///
    /// # Errors
    /// [`Group0Error::Timeout`]: no other node has taken over.
    ///
    /// # Cancel safety
    /// Safe; another node may lead or not.
    pub async fn step_down(&self, timeout: Duration) -> Result<(), Group0Error> {
        let done = self
            .request(ChangeKind::StepDown, "step down", timeout)
            .await;
        done.map(drop)
    }

    /// Compacts the Raft log up to the applied index: a node that lacks an entry gets a snapshot.
    ///
    /// # Errors
    /// Other changes take too long, or the node stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn snapshot(&self, timeout: Duration) -> Result<(), Group0Error> {
        self.request(ChangeKind::Snapshot, "snapshot", timeout)
            .await
            .map(drop)
    }

    /// Takes a step of a recovery on this node, and reports where it stands then.
    ///
    /// # Errors
    /// The step does not apply, or the node cannot take it now.
    ///
    /// # Cancel safety
    /// A step that has not started yet is not taken.
    pub async fn recovery_step(&self, step: RecoveryStep) -> Result<MemberReport, RecoveryError> {
        let (reply, response) = oneshot::channel();
        self.steps
            .try_send((step, reply))
            .map_err(|_| RecoveryError::Busy)?;
        response.await.unwrap_or(Err(RecoveryError::Busy))
    }

    /// Stores the next upgrade state, once the changes that were requested before have ended.
    ///
    /// # Errors
    /// Those take too long, or the node is in recovery mode.
    ///
    /// # Cancel safety
    /// It may be stored.
    pub async fn enter_upgrade_state(&self, state: UpgradeState) -> Result<(), Group0Error> {
        let timeout = self.timeouts.load().change;
        self.request(ChangeKind::Upgrade(state), state.name(), timeout)
            .await
            .map(drop)
    }

    /// Runbooks for compatible systems truncate topology and history. Here they are what the new group begins with.
    async fn truncate_for_recovery(&self, table: TableId) -> Result<ChangeOutcome, RecoveryError> {
        let mut outcome = ChangeOutcome::default();
        if table == system::discovery::TABLE.id() {
            self.recovery_step(RecoveryStep::ForgetDiscovery).await?;
        } else if table == system::scylla_local::TABLE.id() {
            return Err(RecoveryError::InvalidWrite);
        } else if UpgradeState::of(&self.states.load().system_cache) == UpgradeState::Recovery {
            outcome.warnings.push(
                "the table keeps its rows, because the recovered group 0 starts from them"
                    .to_owned(),
            );
        } else {
            return Err(RecoveryError::NotInRecovery);
        }
        Ok(outcome)
    }

    async fn request(
        &self,
        kind: ChangeKind,
        description: &str,
        timeout: Duration,
    ) -> Result<ChangeOutcome, Group0Error> {
        let deadline = Deadline::after(timeout);
        let (started, mut has_started) = oneshot::channel();
        let (reply, response) = oneshot::channel();
        let request = Request {
            kind,
            description: history::description(description),
            deadline,
            started,
            reply,
        };
        let accepted = async {
            self.queue
                .send(request)
                .await
                .map_err(|_| Group0Error::Stopping)?;
            (&mut has_started).await.map_err(|_| Group0Error::Stopping)
        };
        match deadline.run(accepted).await {
            Ok(accepted) => accepted?,
            Err(_) => {
                // From here on it cannot start; but it may have started in this moment.
                has_started.close();
                if has_started.try_recv().is_err() {
                    return Err(match &*self.leader.load() {
                        Ok(_) => Group0Error::QueueTimeout { waited: timeout },
                        // Those before it wait for the same.
                        Err(timeout) => Group0Error::Timeout {
                            cause: timeout.clone().into(),
                            may_commit: false,
                        },
                    });
                }
            }
        }
        // No deadline here: a change that may have been made must not be said to have failed, and whoever makes it responds in
        // time.
        response
            .await
            .unwrap_or_else(|_| Err(Group0Error::OutcomeUnknown(StopCause::Shutdown)))
    }
}
