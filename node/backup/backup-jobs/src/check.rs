//! One restore check: plans a restore of each table, and finds the tables that lag.

use std::collections::{BTreeMap, BTreeSet};

use node_backup_format::restore::Failure;
use node_backup_format::{BackupId, Backups, Damage};
use node_cluster::ClusterState;
use node_cluster::backups::{BackupJob, BackupState, LaggingTable, RestoreCheck, RestoreGap};
use node_env::{ColdCollect as _, ColdSort as _};
use node_repository::Error;
use node_snapshot::Id;

use crate::context::Node;
use crate::marker::read_marker;
use crate::restorable::{RestorableTimes, TableTime, restorable_times};
use crate::restorable_gaps::summarize;
use crate::restore_bases::DAMAGED;
use crate::retention;
use crate::whole_backups::backup_times;

/// The archive of nodes that are well is less than half as far behind.
pub(crate) const LAG_MILLIS: i64 = 120_000;

/// A check names so many tables, each with so many bytes of its reason. All nodes get it again and again.
const NAMED_MAX: usize = 100;
const REASON_BYTES_MAX: usize = 512;

/// Since when each table without a restorable time has had none, by its keyspace and name.
pub(crate) type Waiting = BTreeMap<(String, String), i64>;

/// Why a check has no result.
pub(crate) struct Unchecked {
    pub(crate) why: String,
    /// Whether the location works, and only lacks something that a new backup would bring.
    pub(crate) needs_backup: bool,
}

impl Unchecked {
    pub(crate) fn new(why: &str) -> Self {
        Self {
            why: shortened(why),
            needs_backup: false,
        }
    }
}

impl From<Error> for Unchecked {
    fn from(error: Error) -> Self {
        Self::new(&error.message)
    }
}

impl From<Failure> for Unchecked {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Final(why) => Self {
                why: shortened(&why),
                needs_backup: true,
            },
            Failure::Reader(error) | Failure::Import(error) => Self::new(&error.to_string()),
            Failure::Full(_) => Self::new("a replica lacks disk space"),
        }
    }
}

fn shortened(text: &str) -> String {
    let (start, _) = text.split_at(text.floor_char_boundary(REASON_BYTES_MAX));
    start.to_owned()
}

/// What the times of the tables are measured against, in milliseconds.
struct Expected {
    now: i64,
    archives_writes: bool,
    /// When the snapshots of the last good backup began.
    backup_began: i64,
    /// When the last backup ended.
    backup_ended: i64,
}

impl Expected {
    /// `is_saved` says whether the last good backup knows the table, which otherwise is newer. An overdue backup is reported
    /// as such, and not for each table.
    const fn lags(&self, latest: Option<i64>, is_saved: bool, waits_since: i64) -> bool {
        let late = self.now.saturating_sub(LAG_MILLIS);
        match latest {
            Some(latest) if self.archives_writes => latest < late,
            Some(latest) => latest < self.backup_began,
            None if self.archives_writes => {
                waits_since < late || (is_saved && self.backup_ended < late)
            }
            None => is_saved,
        }
    }
}

/// Checks the location of a schedule, unless that has no backup yet.
pub(crate) async fn run(
    node: &Node,
    state: &BackupState,
    now: i64,
    waiting: &mut Waiting,
) -> Result<RestoreCheck, Unchecked> {
    let mut check = RestoreCheck::empty(state.marker.lineage, now);
    let Some(good) = &state.last_good else {
        return Ok(check);
    };
    let backups = node.open_for_check(state).await?;
    check_marker(node, &backups).await?;
    check.deleted_backups = Box::pin(retention::update(node, &backups, state)).await?;
    let cluster = node.service.states.load();
    let damage = Damage::load(&backups).await?;
    let times = if state.timeline.is_some() {
        let before = damage.map(|damage| damage.before);
        Box::pin(restorable_times(&backups, &cluster, before)).await?
    } else {
        let mut times = Box::pin(backup_times(&backups, &cluster)).await?;
        if let Some(damage) = damage {
            without_damage(&mut times, first_intact(&backups, &damage).await?);
        }
        times
    };
    check.gaps = gaps_of(&times, now);
    let mut saved = Some(BTreeSet::new());
    if times.tables.iter().any(|table| table.latest.is_none()) {
        saved = saved_tables(&backups, &good.id).await?;
    }
    let is_saved = |table: &TableTime| {
        let live = cluster.schema.table(&table.keyspace, &table.table);
        let id = live.map(|live| Id::from(live.id.0));
        id.is_some_and(|id| saved.as_ref().is_none_or(|saved| saved.contains(&id)))
    };
    let last = state.outcomes.get(&BackupJob::Backup);
    let expected = Expected {
        now,
        archives_writes: state.timeline.is_some(),
        backup_began: good.snapshot_time.0,
        backup_ended: last.map_or(now, |last| last.ended_at.0),
    };
    judge(&mut check, &times, &expected, &is_saved, waiting);
    Ok(check)
}

/// A directory that is not mounted has no marker, and a copy of the cluster must not write into the original's location.
async fn check_marker(node: &Node, backups: &Backups) -> Result<(), Unchecked> {
    let (found, name) = (
        read_marker(backups.repository.clone()).await?,
        backups.repository.name(),
    );
    let Some(found) = found else {
        return Err(Unchecked::new(&format!(
            "{name} has no marker, so it was emptied or is not mounted"
        )));
    };
    let (state, cluster) = (node.backup_state(), node.service.states.load());
    if state.is_some_and(|state| state.may_archive(&cluster, &found)) {
        Ok(())
    } else {
        Err(Unchecked::new(&format!(
            "{name} may be in use by another cluster"
        )))
    }
}

/// The IDs of the tables that a backup knows, unless its schema is lost.
async fn saved_tables(backups: &Backups, id: &str) -> Result<Option<BTreeSet<Id>>, Error> {
    let Some(id) = BackupId::parse(id) else {
        return Ok(None);
    };
    match backups.schema(id).await {
        Ok(schema) => Ok(Some(
            schema
                .catalog
                .tables
                .iter()
                .map(|one| one.id)
                .cold_collect(),
        )),
        Err(error) if error.fault.is_of_object() => Ok(None),
        Err(error) => Err(error),
    }
}

/// When the oldest backup that needs no bad object began and ended.
async fn first_intact(backups: &Backups, damage: &Damage) -> Result<Option<(i64, i64)>, Error> {
    let mut first = None;
    for id in backups.ids().await?.into_iter().rev() {
        match backups.root(id).await {
            Ok(root) if root.began_at < damage.before => break,
            Ok(root) => first = Some((root.began_at, root.ended_at)),
            Err(error) if error.fault.is_of_object() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(first)
}

/// Takes away the times before the result of [`first_intact`].
fn without_damage(times: &mut RestorableTimes, intact: Option<(i64, i64)>) {
    let both = times.earliest.zip(intact);
    times.earliest = both.map(|(earliest, (_, ended))| earliest.max(ended));
    for table in &mut times.tables {
        if (table.latest).is_some_and(|latest| intact.is_none_or(|(began, _)| latest < began)) {
            (table.latest, table.reason) = (None, Some(DAMAGED.to_owned()));
        }
    }
}

/// The gaps of each table from the oldest base up to its last time. One that has none may not lag yet, so it lacks the times of the others.
fn gaps_of(times: &RestorableTimes, now: i64) -> Vec<RestoreGap> {
    let last = times.tables.iter().filter_map(|table| table.latest).max();
    let first = (times.earliest).map(|time| times.oldest_base.map_or(time, |base| base.min(time)));
    let mut gaps = Vec::new();
    for (table, span) in times.tables.iter().zip(&times.spans) {
        if let Some((first, last)) = first.zip(table.latest.or(last)) {
            for (gap, why) in span.gaps_in((first, last.saturating_add(1))) {
                let name = format!("{}.{}", table.keyspace, table.table);
                // A table without any time is reported once it lags.
                let is_loss = table.latest.is_some() && span.is_loss(gap, &why);
                gaps.push((name, gap, shortened(&why), is_loss));
            }
        }
    }
    summarize(gaps, now)
}

fn judge(
    check: &mut RestoreCheck,
    times: &RestorableTimes,
    expected: &Expected,
    is_saved: &dyn Fn(&TableTime) -> bool,
    waiting: &mut Waiting,
) {
    let (before, mut counted) = (std::mem::take(waiting), Vec::new());
    for table in &times.tables {
        let name = (table.keyspace.clone(), table.table.clone());
        let latest = table.latest.map(|micros| micros.div_euclid(1_000));
        let since = before.get(&name).copied().unwrap_or(expected.now);
        // A table that damage has cost its times is no new one.
        let is_damaged = table.reason.as_deref() == Some(DAMAGED);
        let lags = is_damaged || expected.lags(latest, is_saved(table), since);
        if lags {
            check.lagging.push(LaggingTable {
                keyspace: table.keyspace.clone(),
                table: table.table.clone(),
                latest,
                reason: table.reason.as_deref().map(shortened),
            });
        }
        if lags || latest.is_some() {
            counted.push(latest);
        }
        if latest.is_none() {
            waiting.insert(name, since);
        }
    }
    check.latest = counted.into_iter().min().flatten();
    // The times of an archive are rounded into its span. A backup has only one.
    let rounding = if expected.archives_writes { 999 } else { 0 };
    check.earliest =
        (times.earliest).map(|micros| micros.saturating_add(rounding).div_euclid(1_000));
    check.lagging_count = check.lagging.len();
    check.lagging.cold_sort_by_key(|table| table.latest);
    check.lagging.truncate(NAMED_MAX);
}

/// Whether a backup could save all rows of a table now.
pub(crate) fn can_be_saved(node: &Node, cluster: &ClusterState, table: &LaggingTable) -> bool {
    let down = node.service.down.load();
    let live = cluster.schema.table(&table.keyspace, &table.table);
    let live = live.filter(|live| !live.is_being_copied());
    let map = live.and_then(|live| cluster.tablets.get(live.id));
    map.is_some_and(|map| {
        map.ranges().all(|(_, tablet)| {
            let mut replicas = tablet.replicas.iter();
            replicas.any(|one| cluster.topology.is_up(one.host, &down))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_000_000;

    fn times(tables: &[(&str, Option<i64>)]) -> RestorableTimes {
        let tables = tables.iter().map(|(name, millis)| TableTime {
            keyspace: "k".to_owned(),
            table: (*name).to_owned(),
            latest: millis.map(|millis| millis * 1_000),
            reason: None,
        });
        RestorableTimes {
            earliest: Some(1),
            oldest_base: None,
            tables: tables.collect(),
            spans: Vec::new(),
        }
    }

    /// The last restorable time and the tables that lag. The last backup knows all tables but `new`.
    fn judged(
        times: &RestorableTimes,
        (now, archives_writes): (i64, bool),
        waiting: &mut Waiting,
    ) -> (Option<i64>, String) {
        let mut check = RestoreCheck::empty(Id(1), now);
        let expected = Expected {
            now,
            archives_writes,
            backup_began: 500,
            backup_ended: 600,
        };
        let is_saved = |table: &TableTime| table.table != "new";
        judge(&mut check, times, &expected, &is_saved, waiting);
        let names = Vec::from_iter(check.lagging.into_iter().map(|one| one.table));
        (check.latest, names.join(" "))
    }

    #[test]
    fn with_an_archive_a_table_lags_after_two_minutes() {
        let mut waiting = Waiting::new();
        let times = times(&[("t", Some(NOW)), ("old", Some(700)), ("new", None)]);
        let first = judged(&times, (NOW, true), &mut waiting);
        assert_eq!(first, (Some(700), "old".to_owned()));
        let later = judged(&times, (NOW + LAG_MILLIS + 1, true), &mut waiting);
        assert_eq!(later, (None, "new old t".to_owned()));
    }

    #[test]
    fn without_an_archive_a_table_lags_if_the_last_backup_lacks_it() {
        let times = times(&[("t", Some(500)), ("old", Some(100)), ("new", None)]);
        let found = judged(&times, (NOW, false), &mut Waiting::new());
        assert_eq!(found, (Some(100), "old".to_owned()));
    }

    #[test]
    fn damage_takes_away_the_times_before_the_next_backup() {
        let mut times = times(&[("t", Some(NOW))]);
        without_damage(&mut times, Some((500_000, 600_000)));
        assert_eq!(times.earliest, Some(600_000));
        let intact = judged(&times, (NOW, true), &mut Waiting::new());
        assert_eq!(intact, (Some(NOW), String::new()));
        without_damage(&mut times, None);
        let damaged = judged(&times, (NOW, true), &mut Waiting::new());
        assert_eq!(damaged, (None, "t".to_owned()));
    }
}
