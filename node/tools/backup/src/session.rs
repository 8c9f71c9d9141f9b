//! How a restore finds what an earlier run of it has done.
//!
//! **From its first change to its last, a restore can tell its own work from other data.** A table has a marker from its creation
//! on. Before the first marker goes, the nodes' journals record that all tables are loaded.

use std::collections::BTreeSet;

use node_snapshot::{
    Catalog, Description, Id, Journal, Member, Names, Phase, RestoreMarker, RestoreRecord,
    SavedTable, Step,
};

use crate::cluster::Cluster;
use crate::source::Source;

/// The bits of a marker's ID that say which rows go into which table. The others stand for the replicas.
const TABLE_BITS: u128 = u128::MAX << 64;

fn origin(source: &Source, saved: &SavedTable) -> String {
    let name = if source.is_automatic {
        "automatic"
    } else {
        &source.name
    };
    let mode = if source.is_replacement {
        " as a replacement"
    } else {
        ""
    };
    format!("{name} {} {}{mode}", saved.id, saved.truncation)
}

fn ranges(saved: &SavedTable) -> String {
    saved
        .ranges
        .iter()
        .map(|range| format!(" {} {}", range.host, range.first))
        .collect()
}

/// The same whenever the same rows go into a table that was not truncated in between.
fn table_id(source: &Source, saved: &SavedTable, target: &SavedTable) -> u128 {
    let text = format!(
        "{} {} {}",
        origin(source, saved),
        target.id,
        target.truncation
    );
    Id::checksum(text.as_bytes()).0 & TABLE_BITS
}

/// The marker with which a table is created. It stays until the table has its permissions.
pub(crate) fn first_marker(source: &Source, saved: &SavedTable) -> RestoreMarker {
    RestoreMarker {
        id: Id::checksum(origin(source, saved).as_bytes()),
        done: 0,
    }
}

/// The ID of the marker while rows are loaded. Its count of ranges holds only for the same saved and target replicas.
pub(crate) fn load_id(
    source: &Source,
    saved: &SavedTable,
    target: &SavedTable,
    absent: &BTreeSet<Id>,
) -> Id {
    let absent = String::from_iter(absent.iter().map(ToString::to_string));
    marker_id(source, saved, target, &(absent + &ranges(saved)))
}

/// The same for a count that holds only for the same text of `work`.
pub(crate) fn marker_id(
    source: &Source,
    saved: &SavedTable,
    target: &SavedTable,
    work: &str,
) -> Id {
    Id(table_id(source, saved, target) | Id::checksum(work.as_bytes()).0 & !TABLE_BITS)
}

/// The marker with which a table is emptied. Only its lower bits change with the truncation.
pub(crate) fn replace_marker(
    source: &Source,
    saved: &SavedTable,
    target: &SavedTable,
) -> RestoreMarker {
    let text = format!("truncate {} {}", origin(source, saved), target.id);
    let table = Id::checksum(text.as_bytes()).0 & TABLE_BITS;
    let truncation = Id::checksum(&target.truncation.to_le_bytes()).0 & !TABLE_BITS;
    RestoreMarker {
        id: Id(table | truncation | RestoreMarker::REPLACING_BITS),
        done: 0,
    }
}

/// Whether an earlier run has begun with this table.
pub(crate) fn resumes(source: &Source, saved: &SavedTable, target: &SavedTable) -> bool {
    target.restore.is_some_and(|marker| {
        let of_release_0_4 = format!(
            "{} {} {} {}{}",
            source.name,
            saved.id,
            target.id,
            target.truncation,
            ranges(saved)
        );
        let replacing = replace_marker(source, saved, target);
        let is_emptied =
            marker.id != replacing.id && (marker.id.0 ^ replacing.id.0) & TABLE_BITS == 0;
        marker.id.0 & TABLE_BITS == table_id(source, saved, target)
            || is_emptied
            || marker == first_marker(source, saved)
            || marker.id == Id::checksum(of_release_0_4.as_bytes())
    })
}

/// Stands for the tables that the rows go into; `None` if one is missing.
pub(crate) fn targets(source: &Source, live: &Catalog) -> Option<Id> {
    let mut bytes = Vec::new();
    for saved in &source.catalog.tables {
        let target = live.table(&saved.keyspace, &saved.name)?;
        bytes.extend(table_id(source, saved, target).to_le_bytes());
    }
    Some(Id::checksum(&bytes))
}

/// The record of a restore in the journals of the nodes.
pub(crate) struct Session {
    id: Id,
    /// Empty during an upgrade from a release without journals.
    members: Vec<Member>,
    last: Option<RestoreRecord>,
}

impl Session {
    pub(crate) async fn find(
        cluster: &Cluster<'_>,
        source: &Source,
        live: &Description,
    ) -> Result<Self, String> {
        let tables = source.catalog.tables.iter();
        let tables =
            tables.map(|saved| format!("{} {} ", origin(source, saved), saved.full_name()));
        let keyspaces = Names(source.catalog.keyspaces.keys().cloned().collect());
        let id = Id::checksum((String::from_iter(tables) + &keyspaces.0.join(" ")).as_bytes());
        Self::with_id(cluster, id, keyspaces, live).await
    }

    /// The nodes also send their statements about `keyspaces`, which do not matter here.
    pub(crate) async fn with_id(
        cluster: &Cluster<'_>,
        id: Id,
        keyspaces: Names,
        live: &Description,
    ) -> Result<Self, String> {
        let members = if live.has_journals {
            live.members.clone()
        } else {
            Vec::new()
        };
        let journals = cluster
            .on_present::<Journal>(&members, Step::ReadJournal(keyspaces))
            .await?;
        let records = journals
            .into_iter()
            .flat_map(|(_, journal)| journal.restores);
        let last = records
            .filter(|record| record.id == id)
            .max_by_key(|record| record.serial);
        Ok(Self { id, members, last })
    }

    pub(crate) fn phase(&self) -> Option<&Phase> {
        self.last.as_ref().map(|record| &record.phase)
    }

    pub(crate) async fn record(
        &mut self,
        cluster: &Cluster<'_>,
        phase: Phase,
    ) -> Result<(), String> {
        let serial = self
            .last
            .as_ref()
            .map_or(0, |last| last.serial.saturating_add(1));
        let record = self.last.insert(RestoreRecord {
            id: self.id,
            serial,
            phase,
        });
        let responses = cluster
            .on_each::<()>(&self.members, Step::Record(record.clone()))
            .await?;
        // One journal is enough, and a node that fails here has all rows.
        match responses.first() {
            Some((_, Err(error))) if responses.iter().all(|(_, one)| one.is_err()) => {
                Err(error.to_string())
            }
            Some(_) | None => Ok(()),
        }
    }
}
