//! Has the nodes load a backup of format 2, and the archived writes after it.
//!
//! One task can have rows of all tables, so the restore has one list of them. The marker of the first table counts the tasks that
//! have ended, and that count holds only while every table has its marker.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use node_backup_format::restore::{Destination, Found, encode};
use node_env::Deadline;
use node_snapshot::{Catalog, ColumnMap, Id, Names, RangeProgress, RestoreMarker, SavedTable};

use crate::cluster::Cluster;
use crate::dispatch::Dispatch;
use crate::load::mark;
use crate::node_source::Scheduled;
use crate::session::{marker_id, targets};
use crate::source::Source;

/// Each record of progress is a command of group 0.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A saved table, the one that gets its rows, and the ID in the marker of that.
type Pair<'p> = (&'p SavedTable, &'p SavedTable, Id);

/// `None` if a table is missing.
fn pairs<'p>(
    cluster: &Cluster<'_>,
    source: &'p Source,
    scheduled: &Scheduled,
    live: &'p Catalog,
) -> Option<Vec<Pair<'p>>> {
    let tasks = Id::checksum(encode(&scheduled.tasks).as_bytes());
    let absent = String::from_iter(cluster.absent().iter().map(ToString::to_string));
    let work = format!("{tasks} {} {absent}", targets(source, live)?);
    let pairs = source.catalog.tables.iter().map(|saved| {
        let target = live.table(&saved.keyspace, &saved.name)?;
        Some((saved, target, marker_id(source, saved, target, &work)))
    });
    pairs.collect()
}

fn own_marker((_, target, id): &Pair<'_>) -> Option<RestoreMarker> {
    target.restore.filter(|marker| marker.id == *id)
}

fn tasks_done(pairs: &[Pair<'_>], total: usize) -> usize {
    let has_all = pairs.iter().all(|pair| own_marker(pair).is_some());
    let first = pairs.first().and_then(own_marker).filter(|_| has_all);
    first.map_or(0, |marker| marker.done.min(total))
}

/// The tasks that earlier runs have loaded; 0 for a source that the nodes do not read.
pub(crate) fn done_before(cluster: &Cluster<'_>, source: &Source, live: &Catalog) -> usize {
    let Some(scheduled) = source.scheduled_part() else {
        return 0;
    };
    let pairs = pairs(cluster, source, scheduled, live).unwrap_or_default();
    tasks_done(&pairs, scheduled.tasks.len())
}

pub(crate) async fn load(
    cluster: &Cluster<'_>,
    (source, scheduled): (&Source, &Scheduled),
    live: &Catalog,
    import_bytes: u64,
) -> Result<(), String> {
    let pairs = pairs(cluster, source, scheduled, live);
    let pairs = pairs.ok_or("a table that is to get rows is a view, or was dropped")?;
    let Some(&(_, first, first_id)) = pairs.first() else {
        return Ok(());
    };
    let (total, absent) = (scheduled.tasks.len(), cluster.absent().len());
    let (before, mut destinations) = (tasks_done(&pairs, total), BTreeMap::new());
    for &(saved, target, id) in &pairs {
        let columns = ColumnMap::new(saved, target)
            .map_err(|why| format!("cannot restore into {}: {why}", saved.full_name()))?;
        let columns = columns.with_expiry(source.expiry);
        let is_same = scheduled.bases.get(&saved.id) == Some(&saved.version);
        let destination = Destination {
            table: target.id,
            truncation: target.truncation,
            restore: id,
            columns: if is_same {
                columns
            } else {
                columns.for_other_versions()
            },
        };
        destinations.insert(saved.id, destination);
    }
    // The first table comes first, so its count is void before the others have their markers.
    for &(_, target, id) in pairs.iter().filter(|_| before == 0) {
        mark(cluster, target, Some(RestoreMarker { id, done: 0 })).await?;
    }
    if before > 0 {
        let text = format!("an interrupted run has loaded {before} of {total} parts");
        cluster.progress.note(&text);
    }
    let work = scheduled.work_for(cluster, &source.catalog, destinations, Some(import_bytes));
    let (dispatch, has_ended) = (Dispatch::new(work, before), Cell::new(false));
    let report = |done: usize| {
        for (_, target, _) in &pairs {
            cluster.set_restored(target.id, RangeProgress { done, total });
        }
    };
    report(before);
    let loading = async {
        let finish = |_: usize, _: Vec<Found>| report(dispatch.first_unfinished());
        let loaded = dispatch.run_tasks("parts to restore", &finish).await;
        has_ended.set(true);
        loaded
    };
    // This is never cancelled, because a statement that is on its way could bring a marker back.
    let recording = async {
        let (mut recorded, mut due) = (before, Deadline::after(PROGRESS_INTERVAL));
        loop {
            let (is_last, done) = (has_ended.get(), dispatch.first_unfinished());
            // A later run must not skip what lacks on a node that it takes for complete.
            let is_on_all = cluster.absent().len() == absent;
            if is_on_all && done > recorded && (is_last || due.has_passed()) {
                record(cluster, first, RestoreMarker { id: first_id, done }).await?;
                (recorded, due) = (done, Deadline::after(PROGRESS_INTERVAL));
            }
            if is_last {
                return Ok::<(), String>(());
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    };
    let (loaded, recorded) = futures_util::future::join(loading, recording).await;
    loaded.and(recorded)
}

/// An operator may have ended the restore by removing the marker, which must then stay away.
async fn record(
    cluster: &Cluster<'_>,
    table: &SavedTable,
    marker: RestoreMarker,
) -> Result<(), String> {
    let names = Names(vec![table.full_name()]);
    let live = cluster.describe(&names).await?.catalog;
    let live = live.table(&table.keyspace, &table.name);
    match live.filter(|live| live.restore.is_some_and(|own| own.id == marker.id)) {
        Some(live) => mark(cluster, live, Some(marker)).await,
        None => Ok(()),
    }
}
