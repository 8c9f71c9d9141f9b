//! The state of scheduled backups, and its rows.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use cql_types::{TableId, Uuid, WriteTime, timeuuid_micros};
use node_env::ColdCollect as _;
use system_tables::system::{
    messina_backup_imports as imports, messina_backup_outcomes as outcomes,
    messina_backup_schedule as schedules,
};
use system_tables::types::{BackupJob, BackupPhase};
use system_tables::{Change, Group0, TableError, Timestamp};

use super::marker::Marker;
use super::schedule::{Location, Schedule};
use crate::state::ClusterState;
use crate::system_cache::SystemTableCache;

/// The key of the one partition of each table.
const KEY: &str = "backup";

/// A schedule, and what has become of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupState {
    /// What the operator has set.
    pub schedule: Schedule,
    /// When the location was set.
    pub set_at: Timestamp,
    /// Whether only requested backups begin. Writes are still archived.
    pub is_paused: bool,
    /// Why the cluster leaves the location alone until an operator takes it over.
    pub suspension: Option<String>,
    /// The internode addresses at which the nodes are known to run.
    pub addresses: BTreeSet<String>,
    /// What the location must hold before a job uses it.
    pub marker: Marker,
    /// Whether the location holds that marker.
    pub is_marker_written: bool,
    /// Whether the marker may replace that of another cluster.
    pub is_taking_over: bool,
    /// The fencing token of the leader that runs the jobs.
    pub owner: Option<Uuid>,
    /// When an operator asked for a backup that has not begun.
    pub requested_at: Option<Timestamp>,
    /// The job that has begun and not ended.
    pub run: Option<Run>,
    /// How the last job of each kind has ended.
    pub outcomes: BTreeMap<BackupJob, Outcome>,
    /// The last backup that succeeded in this location.
    pub last_good: Option<GoodBackup>,
    /// Whether no prune has followed that backup, or the last change of the retention.
    pub is_prune_pending: bool,
    /// The time-based ID under which writes are archived, if they are. No restore combines a backup
    /// and writes of different timelines.
    pub timeline: Option<Uuid>,
    /// Since when all tables need a new base backup. While group 0 is ahead of the clocks, its commands
    /// are only microseconds apart.
    pub base_needed_since: Option<WriteTime>,
    /// The tables that need one, and since when.
    pub imports: BTreeMap<TableId, WriteTime>,
}

/// A job that has begun.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// The time-based ID of the command that began it.
    pub id: Uuid,
    /// Its kind.
    pub job: BackupJob,
    /// The backup that it takes or verifies.
    pub backup_id: Option<String>,
    /// How far it is, if it is a backup.
    pub phase: Option<BackupPhase>,
    /// When it began.
    pub started_at: Timestamp,
}

/// How a job has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The backup that it took or verified.
    pub backup_id: Option<String>,
    /// When it began.
    pub started_at: Timestamp,
    /// When it ended.
    pub ended_at: Timestamp,
    /// Why it failed. Without failures, it is the damage that a verification has found in earlier backups.
    pub error: Option<String>,
    /// How many such jobs have failed in a row.
    pub failures: u32,
}

/// A backup that has succeeded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GoodBackup {
    /// Its ID in the location.
    pub id: String,
    /// When its snapshots were taken.
    pub snapshot_time: Timestamp,
    /// Its size.
    pub bytes: u64,
    /// What it lacks, such as the replicas of a node that was down.
    pub warning: Option<String>,
}

fn number(stored: i64) -> u32 {
    u32::try_from(stored).unwrap_or(u32::MAX)
}

pub(super) fn imports_key() -> imports::Key {
    imports::Key {
        key: KEY.to_owned(),
    }
}

fn outcomes_key() -> outcomes::Key {
    outcomes::Key {
        key: KEY.to_owned(),
    }
}

fn schedule_key() -> schedules::Key {
    schedules::Key {
        key: KEY.to_owned(),
    }
}

fn socket(state: &ClusterState, address: IpAddr) -> String {
    SocketAddr::new(address, state.local.storage_port).to_string()
}

/// The internode address of this process. The topology may still have that of its last run.
fn own_address(state: &ClusterState) -> String {
    socket(state, state.local.listen_address)
}

/// The entry that stands for all nodes of a named deployment among the recorded addresses.
fn deployment(state: &ClusterState) -> Option<String> {
    let name = state.local.deployment_name.as_ref()?;
    Some(format!("deployment {name}"))
}

/// The entry by which a schedule knows this process: its deployment if that is recorded, or else its address.
pub(super) fn own_entry(state: &ClusterState, backups: Option<&BackupState>) -> String {
    deployment(state)
        .filter(|name| backups.is_some_and(|backups| backups.addresses.contains(name)))
        .unwrap_or_else(|| own_address(state))
}

/// The internode addresses of the nodes that are not excluded, and their deployment.
pub(super) fn node_addresses(state: &ClusterState) -> BTreeSet<String> {
    let others = state.topology.present();
    let others = others.filter(|(host, node)| *host != state.local.host_id && !node.is_excluded);
    let others = others.filter_map(|(_, node)| Some(socket(state, node.addresses?.internal)));
    others
        .chain([own_address(state)])
        .chain(deployment(state))
        .cold_collect()
}

/// Whether writes are archived. Unlike a whole state, this costs nothing for each imported table.
pub(super) fn has_timeline(tables: &SystemTableCache) -> bool {
    matches!(schedules::read(tables, &schedule_key()), Ok(Some(row)) if row.timeline.is_some())
}

/// Deletes the schedule and all that belongs to it, even if its rows cannot be read.
pub(super) fn clearing_rows(tables: &SystemTableCache, at: WriteTime) -> Change<Group0> {
    if !tables.has_rows(schedules::TABLE.id()) {
        return Change::new();
    }
    schedules::delete_partition(&schedule_key(), at)
        .and(outcomes::delete_partition(&outcomes_key(), at))
        .and(imports::delete_partition(&imports_key(), at))
}

impl BackupState {
    /// Reads it from [`ClusterState::system_cache`]; `None` if the cluster has no schedule.
    ///
    /// # Errors
    /// A row is damaged.
    pub fn from_tables(tables: &SystemTableCache) -> Result<Option<Self>, TableError> {
        let Some(row) = schedules::read(tables, &schedule_key())? else {
            return Ok(None);
        };
        let ended = outcomes::read(tables, &outcomes_key())?
            .into_iter()
            .map(|row| {
                let outcome = Outcome {
                    backup_id: row.backup_id,
                    started_at: row.started_at,
                    ended_at: row.ended_at,
                    error: row.error,
                    failures: number(row.failures),
                };
                (row.job, outcome)
            });
        let imported = imports::read(tables, &imports_key())?.into_iter();
        let run = match (row.run_id, row.run_job, row.run_started_at) {
            (Some(id), Some(job), Some(started_at)) => Some(Run {
                id,
                job,
                backup_id: row.run_backup_id,
                phase: row.run_phase,
                started_at,
            }),
            _ => None,
        };
        let last_good = match (row.good_backup_id, row.good_snapshot_time) {
            (Some(id), Some(snapshot_time)) => Some(GoodBackup {
                id,
                snapshot_time,
                bytes: row.good_bytes.unwrap_or(0).unsigned_abs(),
                warning: row.good_warning,
            }),
            _ => None,
        };
        Ok(Some(Self {
            schedule: Schedule {
                location: Location {
                    url: row.location,
                    endpoint: row.endpoint,
                    is_virtual_hosted: row.is_virtual_hosted,
                    region: row.region,
                },
                interval_seconds: number(row.interval_seconds),
                keep_count: row.keep_count.map(number),
                keep_seconds: row.keep_seconds.map(number),
                verify_seconds: row.verify_seconds.map(number),
                archives_writes: row.timeline.is_some(),
            },
            set_at: row.set_at,
            is_paused: row.is_paused,
            suspension: row.suspension,
            addresses: row.addresses,
            marker: Marker {
                lineage: row.marker_lineage.into(),
                sequence: row.marker_sequence,
                id: row.marker_id.into(),
            },
            is_marker_written: row.is_marker_written,
            is_taking_over: row.is_taking_over,
            owner: row.owner_id,
            requested_at: row.requested_at,
            run,
            outcomes: ended.cold_collect(),
            last_good,
            is_prune_pending: row.is_prune_pending,
            timeline: row.timeline,
            base_needed_since: row.base_needed_since.map(WriteTime),
            imports: imported
                .map(|row| (TableId(row.table_id), WriteTime(row.since)))
                .cold_collect(),
        }))
    }

    /// The timeline under which writes are archived, if they are. It reads one row.
    #[must_use]
    pub fn timeline_in(tables: &SystemTableCache) -> Option<Uuid> {
        schedules::read(tables, &schedule_key()).ok()??.timeline
    }

    /// Whether two states are known to have the same backup state, without reading it.
    #[must_use]
    pub fn is_same_in(one: &ClusterState, other: &ClusterState) -> bool {
        let tables = [
            schedules::TABLE.id(),
            outcomes::TABLE.id(),
            imports::TABLE.id(),
        ];
        tables
            .into_iter()
            .all(|id| one.system_cache.has_same_table(&other.system_cache, id))
    }

    /// Whether the running job may write into the location, and delete from it.
    #[must_use]
    pub const fn may_write(&self) -> bool {
        self.is_marker_written && self.suspension.is_none()
    }

    /// Whether the location may be new, because no marker has been written since it was set or
    /// taken over. Later, one without a marker is probably a directory that is not mounted.
    #[must_use]
    pub const fn may_create(&self) -> bool {
        // The first marker changes only after it has been written.
        self.marker.sequence == 0 && !self.is_marker_written
    }

    /// Whether the owner may write its marker over the one that the location has, if any.
    #[must_use]
    pub fn may_replace(&self, found: Option<&Marker>) -> bool {
        let is_own = found.map_or(self.may_create(), |found| self.marker.descends_from(found));
        self.suspension.is_none() && (self.is_taking_over || is_own)
    }

    /// Whether a timeline, which may have ended, began since the location was set or taken over.
    #[must_use]
    pub fn owns_timeline(&self, timeline: Uuid) -> bool {
        timeuuid_micros(&self.marker.lineage.uuid()) <= timeuuid_micros(&timeline)
    }

    /// Whether this node may archive into a location that has the marker `found`.
    ///
    /// The state of a copy that cannot reach its peers never changes. So the caller must have
    /// passed a read barrier since its process started, and should read the marker again from time
    /// to time. A marker may also be ahead because this node lags, so `false` only means "not now".
    #[must_use]
    pub fn may_archive(&self, state: &ClusterState, found: &Marker) -> bool {
        self.suspension.is_none()
            && self.addresses.contains(&own_entry(state, Some(self)))
            && self.marker.descends_from(found)
    }

    /// Whether the recorded addresses are those of the nodes.
    #[must_use]
    pub fn has_current_addresses(&self, state: &ClusterState) -> bool {
        self.suspension.is_some() || self.addresses == node_addresses(state)
    }

    /// The rows that make this state of the one before.
    pub(super) fn rows_after(&self, before: Option<&Self>, at: WriteTime) -> Change<Group0> {
        /// One command forgets so many imports while others remain. Those make another backup due,
        /// which forgets the rest.
        const FORGOTTEN_MAX: usize = 64;
        let mut rows = Change::new();
        if before == Some(self) {
            return rows;
        }
        rows.add(schedules::upsert(&schedule_key(), &self.schedule_row(), at));
        for job in [BackupJob::Backup, BackupJob::Verification, BackupJob::Prune] {
            let old = before.and_then(|before| before.outcomes.get(&job));
            match self.outcomes.get(&job) {
                new if new == old => {}
                Some(new) => {
                    let row = outcomes::Row {
                        job,
                        backup_id: new.backup_id.clone(),
                        ended_at: new.ended_at,
                        error: new.error.clone(),
                        failures: new.failures.into(),
                        started_at: new.started_at,
                    };
                    rows.add(outcomes::upsert(&outcomes_key(), &row, at));
                }
                None => {
                    let place = outcomes::Clustering { job };
                    rows.add(outcomes::delete_row(&outcomes_key(), &place, at));
                }
            }
        }
        let old = before.into_iter().flat_map(|before| before.imports.keys());
        let mut gone = old
            .filter(|table| !self.imports.contains_key(*table))
            .peekable();
        if self.imports.is_empty() && gone.peek().is_some() {
            rows.add(imports::delete_partition(&imports_key(), at));
            return rows;
        }
        for table in gone.take(FORGOTTEN_MAX) {
            let place = imports::Clustering { table_id: table.0 };
            rows.add(imports::delete_row(&imports_key(), &place, at));
        }
        rows
    }

    fn schedule_row(&self) -> schedules::Row {
        let (schedule, run, good) = (&self.schedule, self.run.as_ref(), self.last_good.as_ref());
        schedules::Row {
            addresses: self.addresses.clone(),
            base_needed_since: self.base_needed_since.map(|since| since.0),
            endpoint: schedule.location.endpoint.clone(),
            good_backup_id: good.map(|good| good.id.clone()),
            good_bytes: good.map(|good| i64::try_from(good.bytes).unwrap_or(i64::MAX)),
            good_snapshot_time: good.map(|good| good.snapshot_time),
            good_warning: good.and_then(|good| good.warning.clone()),
            interval_seconds: schedule.interval_seconds.into(),
            is_marker_written: self.is_marker_written,
            is_paused: self.is_paused,
            is_prune_pending: self.is_prune_pending,
            is_taking_over: self.is_taking_over,
            is_virtual_hosted: schedule.location.is_virtual_hosted,
            keep_count: schedule.keep_count.map(i64::from),
            keep_seconds: schedule.keep_seconds.map(i64::from),
            location: schedule.location.url.clone(),
            marker_id: self.marker.id.uuid(),
            marker_lineage: self.marker.lineage.uuid(),
            marker_sequence: self.marker.sequence,
            owner_id: self.owner,
            region: schedule.location.region.clone(),
            requested_at: self.requested_at,
            run_backup_id: run.and_then(|run| run.backup_id.clone()),
            run_id: run.map(|run| run.id),
            run_job: run.map(|run| run.job),
            run_phase: run.and_then(|run| run.phase),
            run_started_at: run.map(|run| run.started_at),
            set_at: self.set_at,
            suspension: self.suspension.clone(),
            timeline: self.timeline,
            verify_seconds: schedule.verify_seconds.map(i64::from),
        }
    }
}
