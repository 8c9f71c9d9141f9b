//! The tables that a restore has not finished, and whether its command still runs.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{TableId, Uuid};
use node_api::{DataProblem, Progress, Task, TaskState};
use node_cluster::ClusterState;
use node_env::{ColdSort as _, Metric, metrics};
use node_snapshot::{RESTORE_HEARTBEAT_INTERVAL, RestoreActivity, RestoreMarker};

use super::words;

/// A command that has missed so many heartbeats has died.
const SILENCE_MAX: Duration = RESTORE_HEARTBEAT_INTERVAL.saturating_mul(5);

/// How many ended restores are remembered.
const ENDED_MAX: usize = 100;

const RESUME: &str = "repeat the `messina restore` command to resume it";

/// A table with a marker.
#[derive(Clone)]
pub(super) struct Restore {
    table: Arc<Table>,
    marker: RestoreMarker,
    /// When this node first saw the marker, in milliseconds since the epoch.
    started: i64,
    /// When it last saw the marker change, on its monotonic clock.
    changed: Duration,
    /// For how long its command has been silent, once that is too long.
    silence: Option<Duration>,
    /// How far its command has last said that it is.
    progress: Option<Progress>,
}

impl Restore {
    pub(super) fn task(&self) -> Task {
        let name = words::full_name(&self.table);
        let (state, description) = match self.silence {
            None => (TaskState::Running, format!("{name} is being restored")),
            Some(silence) => (
                TaskState::Failed(format!(
                    "its command has been silent for {}; {RESUME}",
                    words::duration(silence)
                )),
                format!("the restore of {name} has stopped unfinished"),
            ),
        };
        Task {
            id: self.table.id.0,
            kind: "restore".to_owned(),
            state,
            started: Some(self.started),
            keyspace: self.table.keyspace.to_string(),
            table: self.table.name.to_string(),
            description,
            progress: self.progress,
            ..Task::default()
        }
    }
}

/// What this node has seen of restores since its start.
#[derive(Default)]
pub(super) struct Restores {
    schema: Option<Uuid>,
    unfinished: BTreeMap<TableId, Restore>,
    pub(super) ended: VecDeque<Task>,
}

impl Restores {
    /// Looks at all tables, if the schema has changed. `now` is monotonic.
    pub(super) fn observe(&mut self, state: &ClusterState, now: Duration, wall_millis: i64) {
        let version = state.schema.version();
        if self.schema.replace(version) == Some(version) {
            // Progress is no change of the schema, but a sign of life.
            for restore in self.unfinished.values_mut() {
                let marker = state.restore_of(&restore.table);
                if let Some(marker) = marker.filter(|marker| *marker != restore.marker) {
                    (restore.marker, restore.changed) = (marker, now);
                }
            }
            return;
        }
        let mut before = std::mem::take(&mut self.unfinished);
        for table in state.schema.tables() {
            let Some(marker) = state.restore_of(table) else {
                continue;
            };
            let old = before.remove(&table.id);
            let same = old.as_ref().filter(|old| old.marker == marker);
            let restore = Restore {
                table: Arc::clone(table),
                marker,
                started: old.as_ref().map_or(wall_millis, |old| old.started),
                changed: same.map_or(now, |same| same.changed),
                silence: None,
                progress: None,
            };
            self.ended.retain(|task| task.id != table.id.0);
            self.unfinished.insert(table.id, restore);
        }
        for (id, restore) in before {
            if self.ended.len() == ENDED_MAX {
                self.ended.pop_front();
            }
            self.ended.push_back(Task {
                state: match state.schema.table_by_id(id) {
                    Some(_) => TaskState::Done,
                    None => TaskState::Failed("the table was dropped".to_owned()),
                },
                ended: Some(wall_millis),
                description: format!("the restore of {}", words::full_name(&restore.table)),
                ..restore.task()
            });
        }
    }

    pub(super) fn unfinished(&self, activity: &RestoreActivity, now: Duration) -> Vec<Restore> {
        let judge = |(id, restore): (&TableId, &Restore)| {
            let heard = activity.last_heard(*id).unwrap_or_default();
            let silence = now.saturating_sub(heard.max(restore.changed));
            Restore {
                silence: (silence > SILENCE_MAX).then_some(silence),
                progress: activity.progress(*id).map(Progress::from),
                ..restore.clone()
            }
        };
        self.unfinished.iter().map(judge).collect()
    }
}

pub(super) fn restore_problems(restores: &[Restore]) -> impl Iterator<Item = DataProblem> + use<> {
    let (stopped, running): (Vec<_>, Vec<_>) =
        restores.iter().partition(|one| one.silence.is_some());
    let names = |some: &[&Restore]| {
        let mut names = Vec::from_iter(some.iter().map(|one| words::full_name(&one.table)));
        names.cold_sort();
        words::tables(names.into_iter())
    };
    let silence = stopped.iter().filter_map(|one| one.silence).max();
    let stopped = silence.map(|silence| DataProblem {
        kind: "restore_stopped".to_owned(),
        subject: String::new(),
        text: format!(
            "The restore of {} has stopped unfinished, and its command has been silent for {}: reads may miss rows, and neither repair nor the purging of tombstones runs",
            names(&stopped),
            words::duration(silence)
        ),
        remedy: format!("{RESUME}, or abandon it: drop the table, or reset its comment"),
    });
    let running = (!running.is_empty()).then(|| DataProblem {
        kind: "restore_running".to_owned(),
        subject: String::new(),
        text: format!(
            "The restore of {} is not finished: reads may miss rows",
            names(&running)
        ),
        remedy: "wait for the `messina restore` command".to_owned(),
    });
    stopped.into_iter().chain(running)
}

pub(super) fn restore_metrics(restores: &[Restore]) -> Vec<Metric> {
    let stopped = restores.iter().filter(|one| one.silence.is_some());
    metrics! {
        /// Tables that a restore has begun and not finished.
        Gauge "messina_restores_unfinished" = restores.len(),
        /// Those whose restore command has been silent for 25 s.
        Gauge "messina_restores_stopped" = stopped.count(),
    }
}
