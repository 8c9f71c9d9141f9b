//! The first and the last time to which a restore of each table would succeed.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use node_archive::Index;
use node_backup_format::Backups;
use node_backup_format::restore::Failure;
use node_cluster::ClusterState;
use node_env::{Deadline, Stopwatch};
use node_snapshot::{Catalog, Id, SavedTable};

use crate::restorable_gaps::{TableSpan, add_timeline, partial_tables};
use crate::restore_bases::{BaseBackups, LastTime};
use crate::restore_error::failure;
use crate::restore_time::read_schema;

const NO_BASE: &str = "no backup was taken while writes were archived";
const NO_WRITES: &str = "the nodes have not archived the writes that follow a backup";

/// The search for gaps begins no request after so long, or a long span would keep the last times from being checked.
const GAPS_TIMEOUT: Duration = Duration::from_secs(60);

/// What a location can restore. Times are microseconds since 1970.
pub(crate) struct RestorableTimes {
    /// The first time that any table can be restored to.
    pub earliest: Option<i64>,
    /// The end of the oldest base backup. It is earlier than that time if the span has lost its beginning.
    pub oldest_base: Option<i64>,
    /// One for each user table of the cluster.
    pub tables: Vec<TableTime>,
    /// One for each of those, if writes are archived.
    pub spans: Vec<TableSpan>,
}

pub(crate) struct TableTime {
    pub keyspace: String,
    pub table: String,
    /// The last time at which a restore of this table alone has all writes at QUORUM.
    pub latest: Option<i64>,
    /// Why it has no time, or none as late as the end of the archive.
    pub reason: Option<String>,
}

/// Plans a restore of each table to its latest time. It lists the objects of the base backups that those restores would take,
/// of the first one, and of those that end a gap. No backup counts that began before `damaged_before`.
pub(crate) async fn restorable_times(
    backups: &Backups,
    state: &ClusterState,
    damaged_before: Option<i64>,
) -> Result<RestorableTimes, Failure> {
    let (catalog, mut all) = (Catalog::of_schema(state), BaseBackups::default());
    let tables = Vec::from_iter(&catalog.tables);
    all.read_roots(backups, None).await?;
    (all.damaged_before, all.needs_quorum) = (damaged_before, true);
    let mut times = Vec::from_iter(tables.iter().map(|table| TableTime {
        keyspace: table.keyspace.clone(),
        table: table.name.clone(),
        latest: None,
        reason: None,
    }));
    let (mut earliest, mut time_left) = (None::<i64>, GAPS_TIMEOUT);
    let mut spans = vec![TableSpan::default(); tables.len()];
    for timeline in all.timelines_by_age() {
        let loading = Box::pin(Index::load(&backups.repository, timeline));
        let index = loading.await.map_err(failure)?;
        if times.iter().any(|time| time.latest.is_none()) {
            let found = checked_last_times(backups, &mut all, (timeline, &index), &tables).await?;
            for (time, last) in times
                .iter_mut()
                .zip(found)
                .filter(|one| one.0.latest.is_none())
            {
                time.latest = last.found.map(|found| found.0);
                // The newest timeline has the reason why an older one counts.
                time.reason = time.reason.take().or(last.reason);
            }
        }
        let first = first_time(backups, &mut all, &index, &tables).await?;
        earliest = earliest.into_iter().chain(first).min();
        let (own, watch) = ((timeline, &index), Stopwatch::start());
        let deadline = Deadline::after(time_left);
        Box::pin(add_timeline(
            backups, &mut all, own, &tables, &mut spans, deadline,
        ))
        .await?;
        time_left = time_left.saturating_sub(watch.elapsed());
    }
    let reason = if all.bases.is_empty() {
        NO_BASE
    } else {
        NO_WRITES
    };
    for time in times.iter_mut().filter(|time| time.latest.is_none()) {
        time.reason.get_or_insert_with(|| reason.to_owned());
    }
    // A prune deletes roots first, so what it has taken meanwhile is no loss. A verification reports its damage itself.
    let ids = backups.ids().await.map_err(failure)?;
    let kept = all.roots.iter().filter(|root| {
        ids.binary_search(&root.id).is_ok()
            && damaged_before.is_none_or(|time| time <= root.began_at)
    });
    Ok(RestorableTimes {
        earliest,
        oldest_base: kept.map(|root| root.ended_at).min(),
        tables: times,
        spans,
    })
}

async fn checked_last_times(
    backups: &Backups,
    all: &mut BaseBackups,
    (timeline, index): (Id, &Index),
    tables: &[&SavedTable],
) -> Result<Vec<LastTime>, Failure> {
    // Each further round has found a loss in one more backup.
    let mut found = loop {
        let (found, mut has_changed) = (all.last_times(index, timeline, tables), false);
        for (_, position) in found.iter().filter_map(|last| last.found) {
            has_changed |= all.finds_loss(backups, position).await?;
        }
        if !has_changed {
            break found;
        }
    };
    // Most tables have one of a few times, and the partial tables are all that is kept of each schema.
    let mut schemas = BTreeMap::<Option<i64>, Result<BTreeMap<Id, &str>, String>>::new();
    for (last, table) in found.iter_mut().zip(tables) {
        let Some((time, _)) = last.found else {
            continue;
        };
        let change = index.schema_change_at(time);
        if let Entry::Vacant(entry) = schemas.entry(change) {
            let schema = read_schema(backups, index, time).await?;
            entry.insert(schema.map(|(catalog, _)| partial_tables(&catalog)));
        }
        let reason = match schemas.get(&change) {
            Some(Err(why)) => why.clone(),
            Some(Ok(partial)) if let Some(&why) = partial.get(&table.id) => why.to_owned(),
            Some(Ok(_)) | None => continue,
        };
        (last.found, last.reason) = (None, Some(reason));
    }
    Ok(found)
}

/// The first time of a timeline to which any table can be restored.
async fn first_time(
    backups: &Backups,
    all: &mut BaseBackups,
    index: &Index,
    tables: &[&SavedTable],
) -> Result<Option<i64>, Failure> {
    let mut after = i64::MIN;
    loop {
        let firsts = all.for_each_table(index, tables, |table| {
            let span = all.span_of(index, &[table], false);
            let first = span.intervals.iter().find(|one| one.from > after)?.from;
            Some((first, span.choose(first, &all.bases)?.base))
        });
        let Some((time, position)) = firsts.into_iter().flatten().min() else {
            return Ok(None);
        };
        if all.finds_loss(backups, position).await? {
            continue;
        }
        if read_schema(backups, index, time).await?.is_ok() {
            return Ok(Some(time));
        }
        after = time;
    }
}
