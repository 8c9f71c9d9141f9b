//! The last whole backup of each table, which is its last restorable time if no writes are archived.

use std::collections::BTreeMap;

use node_backup_format::{BackupId, Backups, lost_tables};
use node_cluster::ClusterState;
use node_env::{ColdCollect as _, ColdFromIter as _};
use node_repository::Error;
use node_snapshot::{Catalog, Id};

use crate::restorable::{RestorableTimes, TableTime};
use crate::restore_bases::lacks_quorum;

/// When the snapshots of a backup began, and for each table that it knows, why it cannot restore that.
type Contents = (i64, BTreeMap<Id, Option<String>>);

async fn read_contents(backups: &Backups, id: BackupId) -> Result<Contents, Error> {
    let root = backups.root(id).await?;
    let tables = backups.schema(id).await?.catalog.tables;
    let mut lost = Box::pin(lost_tables(backups, &root)).await?;
    let faults = tables.iter().map(|table| {
        let fault = if !root.has_whole(table.id) {
            Some(format!("backup {id} has no replica of some of its tokens"))
        } else if let Some(why) = table.why_partial() {
            Some(format!("it was {why} during backup {id}"))
        } else if lost.lacking_quorum.contains(&table.id) {
            Some(lacks_quorum(id))
        } else {
            lost.unreadable.remove(&table.id)
        };
        (table.id, fault)
    });
    Ok((root.began_at, faults.cold_collect()))
}

/// Whether a backup may have any of these tables whole. That saves the listings of the backups that were taken without them.
async fn may_have(backups: &Backups, id: BackupId, tables: &BTreeMap<Id, usize>) -> bool {
    let root = backups.root(id).await.ok();
    root.is_none_or(|root| tables.keys().any(|table| root.has_whole(*table)))
}

/// As [`crate::restorable::restorable_times`], with the times of backups.
pub(crate) async fn backup_times(
    backups: &Backups,
    state: &ClusterState,
) -> Result<RestorableTimes, Error> {
    let (catalog, ids) = (Catalog::of_schema(state), backups.ids().await?);
    let mut tables = Vec::from_iter(catalog.tables.iter().map(|table| TableTime {
        keyspace: table.keyspace.clone(),
        table: table.name.clone(),
        latest: None,
        reason: None,
    }));
    let positions = catalog.tables.iter().map(|table| table.id).zip(0_usize..);
    let mut wanted = BTreeMap::<Id, usize>::cold_from_iter(positions);
    // The oldest backup that has given a table its time.
    let mut oldest = None::<(BackupId, i64)>;
    for &id in ids.iter().rev() {
        if wanted.is_empty() {
            break;
        }
        if Some(&id) != ids.last() && !may_have(backups, id, &wanted).await {
            continue;
        }
        let contents = match read_contents(backups, id).await {
            Err(error) if !error.fault.is_of_object() => return Err(error),
            read => read.map_err(|error| error.message),
        };
        wanted.retain(|table, position| {
            let fault = match &contents {
                Ok((began_at, faults)) => faults.get(table).map(|fault| match fault {
                    Some(why) => Err(why),
                    None => Ok(*began_at),
                }),
                Err(why) => Some(Err(why)),
            };
            match (fault, tables.get_mut(*position)) {
                (Some(Ok(began_at)), Some(time)) => {
                    (time.latest, oldest) = (Some(began_at), Some((id, began_at)));
                    false
                }
                (Some(Err(why)), Some(time)) => {
                    time.reason.get_or_insert_with(|| why.clone());
                    true
                }
                // The table is newer than this backup.
                (None, _) | (_, None) => false,
            }
        });
    }
    let mut earliest = oldest.map(|(_, time)| time);
    for &id in (ids.iter()).take_while(|id| oldest.is_some_and(|oldest| **id < oldest.0)) {
        match read_contents(backups, id).await {
            Ok((began_at, faults)) if faults.values().any(Option::is_none) => {
                earliest = Some(began_at);
                break;
            }
            Err(error) if !error.fault.is_of_object() => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(RestorableTimes {
        earliest,
        oldest_base: None,
        tables,
        spans: Vec::new(),
    })
}
