//! The changes of the backup state: when each applies, and what it does.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cql_schema::Table;
use cql_types::{Uuid, WriteTime, timeuuid_micros};
use system_tables::system::messina_backup_imports as imports;
use system_tables::types::{BackupJob, BackupPhase};
use system_tables::{Change, Group0, TableError, Timestamp};

use super::marker::Marker;
use super::schedule::{InvalidSchedule, Schedule};
use super::state::{
    BackupState, GoodBackup, Outcome, Run, clearing_rows, has_timeline, imports_key,
    node_addresses, own_entry,
};
use crate::state::ClusterState;

/// The state keeps so many bytes of an error or warning.
const MESSAGE_BYTES_MAX: usize = 1_024;

const MOVED: &str = "the Raft leader runs at an address that the schedule does not know, so this may be a copy of the cluster";
const FOREIGN: &str = "the location was last used by another cluster or schedule, or by a later state of this cluster";

/// A change of the backup state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupChange {
    /// Sets or replaces the schedule. Another location begins without a history.
    Set(Schedule),
    /// Removes the schedule. The backups stay.
    Clear,
    /// Lets only requested backups begin.
    Pause,
    /// Ends a pause.
    Resume {
        /// Whether it also ends a suspension: the operator says that the location is this cluster's.
        takes_over: bool,
    },
    /// Asks for a backup now. A backup that has begun does not count.
    Request,
    /// Asks for a new base backup of all tables, such as after a gap in the archived writes.
    NeedBase,
    /// Replaces this timeline by a new one, if it is still the current one.
    EndTimeline(Uuid),
    /// Makes the Raft leader the owner, with the ID of the command as its token.
    Claim,
    /// A step of the owner with this token.
    Step(Uuid, Step),
}

/// What the owner records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Records the current addresses of the nodes.
    RecordAddresses,
    /// The location holds this marker.
    MarkerWritten(Marker),
    /// The location holds a marker that this one may not replace, which suspends the schedule.
    ForeignMarker(Marker),
    /// Begins a job, with the ID of the backup that it takes or verifies.
    Begin(BackupJob, Option<String>),
    /// Puts the backup with this [`Run::id`] into a phase.
    Advance(Uuid, BackupPhase),
    /// Ends the job with this [`Run::id`].
    End(Uuid, JobResult),
}

/// How a job has ended. No text may hold credentials.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JobResult {
    /// A backup has succeeded.
    Saved(GoodBackup),
    /// A verification or a prune has succeeded.
    Done,
    /// A verification has found the last good backup intact, and this damage in earlier ones. That is no failure, which would
    /// keep them from ever being pruned.
    EarlierDamage(String),
    /// The job has failed for this reason.
    Failed(String),
}

/// Why a change is refused.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A setting is out of bounds.
    #[error(transparent)]
    Invalid(#[from] InvalidSchedule),
    /// The change needs a schedule.
    #[error("the cluster has no backup schedule; set one first")]
    NoSchedule,
    /// The schedule is suspended for this reason.
    #[error(
        "the backup schedule is suspended: {0}; if no other cluster uses the location, run `messina backup schedule resume --take-over`, and otherwise clear the schedule or set another location"
    )]
    Suspended(String),
    /// The token is not the owner's.
    #[error("another leader runs the backups now, or the schedule has changed")]
    Fenced,
    /// The step does not fit the job that runs, or the marker.
    #[error("the step does not apply to the state of the backups")]
    Stale,
    /// The stored state cannot be read.
    #[error("the backup schedule cannot be read; clear it and set it again: {0}")]
    Table(Box<TableError>),
}

/// What a change knows besides the backup state.
pub(super) struct Command {
    /// The ID of the state that it makes.
    pub(super) id: Uuid,
    /// The time on the requester's clock.
    pub(super) now: Timestamp,
    pub(super) own_address: String,
    pub(super) addresses: BTreeSet<String>,
}

/// The time of a command on the clock of group 0.
fn time_of(command: Uuid) -> WriteTime {
    WriteTime(timeuuid_micros(&command).unwrap_or(0))
}

fn shortened(text: &str) -> String {
    let (start, _) = text.split_at(text.floor_char_boundary(MESSAGE_BYTES_MAX));
    start.to_owned()
}

impl BackupChange {
    /// The rows of the command `state_id`; none if nothing changes.
    ///
    /// # Errors
    /// The change is invalid, or does not apply to this state.
    pub fn command_rows(
        &self,
        state: &ClusterState,
        state_id: Uuid,
        now: Timestamp,
    ) -> Result<Change<Group0>, BackupError> {
        let (tables, at) = (&*state.system_cache, time_of(state_id));
        if *self == Self::Clear {
            return Ok(clearing_rows(tables, at));
        }
        let before = BackupState::from_tables(tables)
            .map_err(|error| BackupError::Table(Box::new(error)))?;
        let command = Command {
            id: state_id,
            now,
            own_address: own_entry(state, before.as_ref()),
            addresses: node_addresses(state),
        };
        Ok(match self.next_state(before.clone(), &command)? {
            Some(after) => after.rows_after(before.as_ref(), at),
            None => clearing_rows(tables, at),
        })
    }

    pub(super) fn next_state(
        &self,
        before: Option<BackupState>,
        command: &Command,
    ) -> Result<Option<BackupState>, BackupError> {
        let mut state = match (self, before) {
            (Self::Set(schedule), before) => {
                schedule.validate_settings()?;
                let same =
                    before.filter(|old| old.schedule.location.is_same_place(&schedule.location));
                same.unwrap_or_else(|| new_state(schedule, command))
            }
            (_, Some(state)) => state,
            (Self::Clear | Self::NeedBase | Self::EndTimeline(_), None) => return Ok(None),
            (_, None) => return Err(BackupError::NoSchedule),
        };
        match self {
            Self::Set(schedule) => set(&mut state, schedule, command.id),
            Self::Clear => return Ok(None),
            Self::Pause => state.is_paused = true,
            Self::Resume { takes_over } => {
                if *takes_over {
                    take_over(&mut state, command);
                }
                check_not_suspended(&state)?;
                state.is_paused = false;
            }
            Self::Request => {
                check_not_suspended(&state)?;
                state.requested_at = state.requested_at.or(Some(command.now));
            }
            Self::NeedBase => {
                state.base_needed_since = state.timeline.map(|_| time_of(command.id));
            }
            Self::EndTimeline(timeline) => {
                if state.timeline == Some(*timeline) {
                    begin_timeline(&mut state, command.id);
                }
            }
            Self::Claim => {
                state.owner = Some(command.id);
                if state.addresses.contains(&command.own_address) {
                    change_marker(&mut state, command.id);
                } else {
                    suspend(&mut state, MOVED);
                }
            }
            Self::Step(owner, _) if state.owner != Some(*owner) => return Err(BackupError::Fenced),
            Self::Step(_, step) => take_step(&mut state, step, command)?,
        }
        Ok(Some(state))
    }
}

fn new_state(schedule: &Schedule, command: &Command) -> BackupState {
    BackupState {
        schedule: schedule.clone(),
        set_at: command.now,
        is_paused: false,
        suspension: None,
        addresses: command.addresses.clone(),
        marker: Marker::first(command.id),
        is_marker_written: false,
        is_taking_over: false,
        owner: None,
        requested_at: None,
        run: None,
        outcomes: BTreeMap::new(),
        last_good: None,
        is_prune_pending: false,
        timeline: None,
        base_needed_since: None,
        imports: BTreeMap::new(),
    }
}

fn set(state: &mut BackupState, schedule: &Schedule, command: Uuid) {
    let old = std::mem::replace(&mut state.schedule, schedule.clone());
    if (old.keep_count, old.keep_seconds) != (schedule.keep_count, schedule.keep_seconds) {
        state.is_prune_pending = true;
        // A prune that runs goes by the former retention, and may delete what is now to be kept.
        state.run.take_if(|run| run.job == BackupJob::Prune);
    }
    // Nothing would ever clear the failure of a job that no longer runs.
    if schedule.verify_seconds.is_none() {
        state.run.take_if(|run| run.job == BackupJob::Verification);
        state.outcomes.remove(&BackupJob::Verification);
    }
    if !schedule.has_retention() {
        state.outcomes.remove(&BackupJob::Prune);
    }
    if schedule.archives_writes != state.timeline.is_some() {
        begin_timeline(state, command);
    }
}

/// Ends the timeline, and begins another if writes are archived.
fn begin_timeline(state: &mut BackupState, command: Uuid) {
    state.timeline = state.schedule.archives_writes.then_some(command);
    state.base_needed_since = state.timeline.map(|_| time_of(command));
    state.imports.clear();
}

fn take_over(state: &mut BackupState, command: &Command) {
    state.suspension = None;
    state.addresses.clone_from(&command.addresses);
    state.marker = Marker::first(command.id);
    (state.is_marker_written, state.is_taking_over) = (false, true);
    (state.owner, state.run) = (None, None);
    // The other cluster may have pruned the backups that this one knows.
    (state.last_good, state.set_at) = (None, command.now);
    state.outcomes.clear();
    begin_timeline(state, command.id);
}

fn suspend(state: &mut BackupState, reason: &str) {
    state.suspension.get_or_insert_with(|| reason.to_owned());
    (state.run, state.requested_at) = (None, None);
}

fn check_not_suspended(state: &BackupState) -> Result<(), BackupError> {
    match &state.suspension {
        Some(reason) => Err(BackupError::Suspended(reason.clone())),
        None => Ok(()),
    }
}

/// A marker that is not written stays, so that a copy cannot count past the original.
fn change_marker(state: &mut BackupState, command: Uuid) {
    if state.is_marker_written {
        (state.marker, state.is_marker_written) = (state.marker.changed_by(command), false);
    }
}

fn take_step(state: &mut BackupState, step: &Step, command: &Command) -> Result<(), BackupError> {
    check_not_suspended(state)?;
    match step {
        Step::RecordAddresses => state.addresses.clone_from(&command.addresses),
        Step::MarkerWritten(marker) | Step::ForeignMarker(marker) if *marker != state.marker => {
            return Err(BackupError::Stale);
        }
        Step::MarkerWritten(_) => (state.is_marker_written, state.is_taking_over) = (true, false),
        Step::ForeignMarker(_) => suspend(state, FOREIGN),
        Step::Begin(..) if state.run.is_some() => return Err(BackupError::Stale),
        Step::Begin(job, backup_id) => {
            let is_backup = *job == BackupJob::Backup;
            state.run = Some(Run {
                id: command.id,
                job: *job,
                backup_id: backup_id.as_deref().map(shortened),
                phase: is_backup.then_some(BackupPhase::Snapshots),
                started_at: command.now,
            });
            state.requested_at = state.requested_at.filter(|_| !is_backup);
            change_marker(state, command.id);
        }
        Step::Advance(id, phase) => match &mut state.run {
            Some(run) if run.id == *id && run.job == BackupJob::Backup => run.phase = Some(*phase),
            Some(_) | None => return Err(BackupError::Stale),
        },
        Step::End(id, result) => {
            let run = state.run.take_if(|run| run.id == *id);
            end(state, run.ok_or(BackupError::Stale)?, result, command.now)?;
        }
    }
    Ok(())
}

fn end(
    state: &mut BackupState,
    run: Run,
    result: &JobResult,
    now: Timestamp,
) -> Result<(), BackupError> {
    let mut outcome = Outcome {
        backup_id: run.backup_id,
        started_at: run.started_at,
        ended_at: now,
        error: None,
        failures: 0,
    };
    match (result, run.job) {
        (JobResult::Failed(error), _) => {
            let earlier = state.outcomes.get(&run.job).map_or(0, |last| last.failures);
            (outcome.error, outcome.failures) = (Some(shortened(error)), earlier.saturating_add(1));
        }
        (JobResult::Saved(good), BackupJob::Backup) => {
            state.last_good = Some(GoodBackup {
                id: shortened(&good.id),
                warning: good.warning.as_deref().map(shortened),
                ..*good
            });
            state.is_prune_pending = true;
            // Its snapshots may lack the rows that came after it began.
            let began = time_of(run.id);
            state.base_needed_since = state.base_needed_since.filter(|since| *since >= began);
            state.imports.retain(|_, since| *since >= began);
        }
        (JobResult::Done, BackupJob::Verification) => {}
        (JobResult::EarlierDamage(damage), BackupJob::Verification) => {
            outcome.error = Some(shortened(damage));
        }
        (JobResult::Done, BackupJob::Prune) => state.is_prune_pending = false,
        (JobResult::Done, BackupJob::Backup)
        | (JobResult::EarlierDamage(_), BackupJob::Backup | BackupJob::Prune)
        | (JobResult::Saved(_), BackupJob::Verification | BackupJob::Prune) => {
            return Err(BackupError::Stale);
        }
    }
    state.outcomes.insert(run.job, outcome);
    Ok(())
}

/// The rows for the first command of a recovered group 0. It may have taken back changes of the
/// schema that are archived, so a new timeline begins.
///
/// A schedule that cannot be read must not prevent the recovery, and health reports it.
pub fn recovery_rows(state: &ClusterState, state_id: Uuid) -> Change<Group0> {
    let Ok(Some(before)) = BackupState::from_tables(&state.system_cache) else {
        return Change::new();
    };
    let mut after = before.clone();
    (after.owner, after.run) = (None, None);
    begin_timeline(&mut after, state_id);
    after.rows_after(Some(&before), time_of(state_id))
}

/// The rows for a command that ends the restore of a table, or abandons it.
///
/// Only a restore gives a table rows that no node has logged, and only while the table has a
/// restore marker. Streams, repairs and the delivery of retained rows copy rows of another replica,
/// and views and indexes are built again by a restore.
pub fn restored_table_rows(state: &ClusterState, table: &Table, at: WriteTime) -> Change<Group0> {
    if !has_timeline(&state.system_cache) || cql_schema::is_staging_name(&table.name) {
        return Change::new();
    }
    let (table_id, since) = (table.id.0, at.0);
    imports::upsert(&imports_key(), &imports::Row { table_id, since }, at)
}

/// The rows for a command that drops a table.
pub fn dropped_table_rows(state: &ClusterState, table: &Table, at: WriteTime) -> Change<Group0> {
    let (tables, table_id) = (&*state.system_cache, table.id.0);
    let (key, place) = (imports_key(), imports::Clustering { table_id });
    if matches!(imports::read_row(tables, &key, &place), Ok(Some(_))) {
        imports::delete_row(&key, &place, at)
    } else {
        Change::new()
    }
}

/// The description in the history of group 0.
impl fmt::Display for BackupChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Set(_) => "set the backup schedule",
            Self::Clear => "clear the backup schedule",
            Self::Pause => "pause the backup schedule",
            Self::Resume { takes_over: false } => "resume the backup schedule",
            Self::Resume { takes_over: true } => "take over the backup location",
            Self::Request => "request a backup",
            Self::NeedBase => "request a base backup",
            Self::EndTimeline(_) => "begin a new timeline of archived writes",
            Self::Claim => "claim the backup schedule",
            Self::Step(_, Step::RecordAddresses) => "record the addresses for the backup schedule",
            Self::Step(_, Step::MarkerWritten(_)) => "record the marker of the backup location",
            Self::Step(_, Step::ForeignMarker(_)) => "suspend the backup schedule",
            Self::Step(_, Step::Begin(..)) => "begin a job of the backup schedule",
            Self::Step(_, Step::Advance(..)) => "advance a scheduled backup",
            Self::Step(_, Step::End(..)) => "end a job of the backup schedule",
        })
    }
}
