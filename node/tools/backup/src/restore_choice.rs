//! Chooses the cheapest source of the last state that has the data, for a restore that names no state.
//!
//! After a DROP or TRUNCATE, that is the automatic snapshot, or else the time just before the statement, or else the last backup
//! before it. Without such a statement, it is the last state in the schedule's location.

use node_backup_format::BackupId;
use node_snapshot::Description;

use crate::cluster::Cluster;
use crate::dispatch::NodeLocation;
use crate::listing;
use crate::selection::Selection;
use crate::source::Source;
use crate::undo::{LostRows, Records};

/// The statement that a restore undoes.
pub(crate) struct Undone {
    pub(crate) statement: String,
    /// As in [`LostRows`].
    pub(crate) is_old: bool,
}

pub(crate) enum Choice {
    /// The statement that is undone, and its snapshot.
    Snapshot(Undone, Box<Source>),
    /// The statement that is undone, and the backup or the time before it.
    Before(LostRows, Option<BackupId>, Option<i64>),
    Latest,
}

/// What the command line does with the rows.
pub(crate) struct Purpose<'p> {
    pub(crate) rename: Option<&'p str>,
    pub(crate) replaces: bool,
    pub(crate) merges: bool,
}

/// The loss that the command means, if there is one.
fn meant_loss(
    cluster: &Cluster<'_>,
    live: &Description,
    records: &Records,
    selection: &Selection,
    purpose: &Purpose<'_>,
) -> Result<Option<LostRows>, String> {
    let names = &selection.only;
    let Some(loss) = records.lost_rows(names, &live.catalog.tables, live.now) else {
        return Ok(None);
    };
    let statement = &loss.statement;
    let is_live_keyspace = |name: &String| live.catalog.keyspaces.contains_key(name);
    let takes_all = purpose.rename.is_some() || purpose.replaces || purpose.merges;
    if takes_all && !loss.is_of_keyspace && names.0.iter().all(is_live_keyspace) {
        cluster.warn(&format!(
            "the latest state lacks the rows from before {statement}; to get those, name the table, or give --at"
        ));
        return Ok(None);
    }
    if names.0.len() > 1 {
        return Err(format!(
            "{statement} has removed rows, so these names have no common last state; restore one at a time, or give --at"
        ));
    }
    // A replacement truncates, so the last statement may be that of an interrupted run.
    let mut tables = live.catalog.tables.iter();
    if purpose.replaces && tables.any(|table| table.restore.is_some()) {
        return Err(
            "a restore of these tables is unfinished; to resume it, give --at the time or the tag that it has printed".to_owned(),
        );
    }
    Ok(Some(loss))
}

/// `live` describes the selection, which this narrows to the tables that have lost their rows. `location` is the schedule's.
pub(crate) async fn last_with_data(
    cluster: &Cluster<'_>,
    live: &Description,
    location: Option<&NodeLocation>,
    selection: &mut Selection,
    purpose: &Purpose<'_>,
) -> Result<Choice, String> {
    if selection.only.0.is_empty() {
        return Ok(Choice::Latest);
    }
    let mut records = Records::read(cluster, live, &selection.only).await?;
    records.keep_losses_of_rows();
    let Some(loss) = meant_loss(cluster, live, &records, selection, purpose)? else {
        return Ok(Choice::Latest);
    };
    let chosen = &*selection;
    let snapshot = async || {
        let undoing = records.undo(cluster, live, &chosen.only, purpose.rename);
        let (statement, found) = undoing.await?;
        let mut source = Source::snapshot(cluster, found, chosen).await;
        if let Ok(source) = &mut source
            && !loss.has_all_snapshots
        {
            source.add_loss("the tables of which no node has a snapshot are left out");
        }
        let undone = Undone {
            statement,
            is_old: loss.is_old,
        };
        Ok::<_, String>(source.map(|source| Choice::Snapshot(undone, Box::new(source))))
    };
    let Some(location) = location else {
        return snapshot().await?;
    };
    if loss.has_all_snapshots {
        match snapshot().await? {
            Ok(choice) => return Ok(choice),
            Err(why) => cluster.warn(&format!("{why}; trying the backups instead")),
        }
    }
    let backups = listing::backups(cluster, location).await?;
    let mut earlier = backups.iter().filter(|backup| backup.ended_at < loss.at);
    let Some(backup) = earlier.next_back() else {
        let has_tables = !live.catalog.tables.is_empty();
        if loss.has_any_snapshot || !has_tables {
            return snapshot().await?;
        }
        cluster.warn(&format!(
            "no snapshot or backup has the rows from before {}, so this takes the latest state",
            loss.statement
        ));
        return Ok(Choice::Latest);
    };
    if !loss.is_of_keyspace {
        selection.only.0.clone_from(&loss.tables);
    }
    Ok(if backup.is_base {
        let time = loss.at.saturating_sub(1);
        Choice::Before(loss, None, Some(time))
    } else {
        Choice::Before(loss, Some(backup.id), None)
    })
}

/// The archive dates a statement by the slowest clock, so the time just before it may already lack the rows.
pub(crate) fn check_is_before(source: &Source, loss: &LostRows) -> Result<(), String> {
    let mut tables = source.catalog.tables.iter();
    if tables.any(|table| loss.incarnations.contains(&(table.id, table.truncation))) {
        return Ok(());
    }
    Err(format!(
        "{} does not have the tables as they were before {}; give --at a time some seconds earlier",
        source.name, loss.statement
    ))
}
