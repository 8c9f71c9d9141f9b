//! The marker of a table that is being restored, and `system.messina_restores`.
//!
//! It is the restore's session. Replicas import only while it is there, and purge no tombstone of the table: the rows that one
//! covers may come from another saved replica, after any number of restarts.
//!
//! A table's row decides. Without one, a marker at the end of the comment does, which is where release 0.5 keeps it. So a restore
//! outlasts the finalization of an upgrade, and a later comment that only looks like a marker gets a row which says so.

use std::fmt;

use cql_schema::Table;
use cql_types::WriteTime;
use serde::{Deserialize, Serialize};
use system_tables::system::messina_restores as restores;
use system_tables::{Change, Group0};

use crate::hex_id::HexId;
use crate::system_cache::SystemTableCache;

/// Which restore a table is in, and how far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreMarker {
    /// Stands for what is restored.
    pub id: HexId,
    /// So many of its ranges are on all replicas.
    pub done: usize,
}

impl RestoreMarker {
    /// An ID that has all of these bits is that of a restore which truncates the table first.
    pub const REPLACING_BITS: u128 = 0xffff_ffff;

    /// Shows a recorded restore at the end of the table's comment.
    pub const SUFFIX: &str = "[restoring from a backup]";

    /// Whether nodes keep the snapshot of a truncation whatever their options and those of the table say.
    #[must_use]
    pub const fn is_replacing(&self) -> bool {
        self.id.0 & Self::REPLACING_BITS == Self::REPLACING_BITS
    }

    /// The user's part of a table's comment, and the table's marker.
    pub(crate) fn of<'t>(tables: &SystemTableCache, table: &'t Table) -> (&'t str, Option<Self>) {
        let comment = table.options.comment.as_str();
        let Some(row) = row_of(tables, table) else {
            return Self::split(comment);
        };
        let marker = row.restore_id.map(|id| Self {
            id: id.into(),
            done: usize::try_from(row.ranges_done).unwrap_or(0),
        });
        let own = marker.and_then(|_| comment.strip_suffix(Self::SUFFIX));
        (own.unwrap_or(comment), marker)
    }

    /// Records that a table has this marker, or none.
    pub fn rows(
        tables: &SystemTableCache,
        table: &Table,
        marker: Option<Self>,
        at: WriteTime,
    ) -> Change<Group0> {
        if marker.is_none() && Self::split(&table.options.comment).1.is_none() {
            return Self::removal_rows(tables, table, at);
        }
        let row = restores::Row {
            keyspace_name: table.keyspace.to_string(),
            ranges_done: marker.map_or(0, |marker| i64::try_from(marker.done).unwrap_or(0)),
            restore_id: marker.map(|marker| marker.id.uuid()),
            table_name: table.name.to_string(),
        };
        restores::upsert(&key_of(table), &row, at)
    }

    /// Deletes the row of a table, if it has one.
    pub fn removal_rows(tables: &SystemTableCache, table: &Table, at: WriteTime) -> Change<Group0> {
        let removal = |_| restores::delete_partition(&key_of(table), at);
        row_of(tables, table).map_or_else(Change::new, removal)
    }

    /// A text without the marker at its end, and that marker. Only the cluster state knows whether a table has one.
    #[must_use]
    pub fn split(comment: &str) -> (&str, Option<Self>) {
        let parse = || {
            let (own, marker) = comment
                .strip_suffix(" ranges done]")?
                .rsplit_once("[restoring ")?;
            let (id, done) = marker.split_once(", ")?;
            Some((
                own,
                Some(Self {
                    id: id.to_owned().try_into().ok()?,
                    done: done.parse().ok()?,
                }),
            ))
        };
        parse().unwrap_or((comment, None))
    }
}

const fn key_of(table: &Table) -> restores::Key {
    restores::Key {
        table_id: table.id.0,
    }
}

/// A row lacks cells only while a node awaits a Raft snapshot, which brings them back.
fn row_of(tables: &SystemTableCache, table: &Table) -> Option<restores::Row> {
    if !tables.has_rows(restores::TABLE.id()) {
        return None;
    }
    restores::read(tables, &key_of(table)).ok()?
}

impl fmt::Display for RestoreMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[restoring {}, {} ranges done]", self.id, self.done)
    }
}
