//! The definitions of both clusters, compared and made equal by the planner of schema files.
//!
//! ```text
//!  source ─ snapshot ─┬─ matching (by ID) ─ round (the planner) ─ align ─► target
//!  target ─ snapshot ─┘
//! ```
//!
//! What [`align`] does depends only on the two schemas and on the [links](Link) of its last success. So a kill at any
//! moment does no harm, provided that the follower stores the new links before it writes a row by them.

mod align;
mod attempts;
mod builds;
mod comparison;
mod findings;
mod link;
mod matching;
mod node;
mod options;
mod round;
mod snapshot;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::collections::BTreeSet;

use cql_types::Uuid;
use schema_plan::definition::Table as Declared;

use crate::declaration::Declaration;
use crate::error::{Error, say};
use crate::fault::Fault;
use crate::feed::option::CdcOption;
use crate::source::Cluster;
use crate::table::{Column, Table};
pub(super) use align::Aligned;
use builds::Built;
pub(super) use comparison::compare;
pub(super) use link::Link;
pub(super) use matching::{Alignment, Followed};
use node::Node;
use snapshot::{Side, Snapshot};

/// A table of the source.
pub(super) struct Definition {
    pub(super) id: String,
    pub(super) table: Table,
    pub(super) cdc: CdcOption,
    pub(super) is_strong: bool,
    /// How often Messina has renamed it or its columns.
    pub(super) renames: u32,
    /// The last microsecond in which a column may have been dropped.
    pub(super) dropped_until: i64,
    statement: String,
    unique_indexes: Vec<Vec<usize>>,
}

impl Definition {
    fn of(side: Side<'_>) -> Option<Self> {
        let (stored, table) = (side.stored, side.columns());
        Some(Self {
            id: stored.id.clone(),
            cdc: match &stored.cdc {
                Some(bytes) => CdcOption::decode(bytes)?,
                None => CdcOption::default(),
            },
            is_strong: side.is_strong(),
            renames: stored.renames,
            dropped_until: stored.dropped_until(),
            statement: stored.statement.clone(),
            unique_indexes: unique_indexes(side.table, &table.columns),
            table,
        })
    }

    pub(super) fn declarations(&self) -> Vec<Declaration> {
        Declaration::all(&self.statement)
    }

    /// Whether a restore writes rows to it, which its feed lacks.
    pub(super) async fn is_restoring(&self, from: &Cluster) -> bool {
        if !self.statement.contains("[restoring ") {
            return false;
        }
        // A user's comment can look like the marker, but release 0.5 has nothing else.
        let query = format!(
            "SELECT restore_id FROM system.messina_restores WHERE table_id = {}",
            self.id
        );
        let rows: Result<Vec<(Option<Uuid>,)>, _> = from.query(&query, ()).await;
        match rows.as_deref() {
            Ok([(restore,)]) => restore.is_some(),
            _ => self.statement.contains(" ranges done]'"),
        }
    }

    /// The columns of each unique index.
    pub(super) fn unique_indexes(&self) -> Vec<Vec<usize>> {
        self.unique_indexes.clone()
    }
}

fn unique_indexes(table: &Declared, columns: &[Column]) -> Vec<Vec<usize>> {
    let place = |name| columns.iter().position(|column| column.name == name);
    let unique = table.indexes.iter().filter(|index| index.is_unique);
    unique
        .filter_map(|index| index.columns().map(place).collect())
        .collect()
}

/// Some keyspaces of the source at one moment.
pub(super) struct Definitions {
    keyspaces: Vec<String>,
    snapshot: Snapshot,
    tables: Vec<Definition>,
    /// The newest version of the source's schema that is known to have these definitions.
    version: Cell<Uuid>,
    /// `None` if all unique indexes and strongly consistent views are built, or if the role cannot see that.
    built: Option<Built>,
}

impl Definitions {
    pub(super) async fn load(from: &Cluster, keyspaces: &[String]) -> Result<Self, Fault> {
        let snapshot = Box::pin(Snapshot::load(from, keyspaces)).await?;
        let mut tables = Vec::new();
        for stored in &snapshot.stored.tables {
            let definition = snapshot.side(stored).and_then(Definition::of);
            tables.push(definition.ok_or_else(|| {
                let (name, causes) = (stored.quoted(), snapshot.unread.join("; "));
                Fault::Permanent(from.blame(&format!(
                    "cannot read the definition of {name}; run the release of that cluster. {causes}"
                )))
            })?);
        }
        let mut built = None;
        if Built::default().missing_rules(&snapshot) > 0 {
            built = Built::read(&Node::any(from).await?).await?;
        }
        Ok(Self {
            keyspaces: keyspaces.to_vec(),
            tables,
            version: Cell::new(snapshot.version),
            built: built.filter(|built| built.missing_rules(&snapshot) > 0),
            snapshot,
        })
    }

    /// Whether the source still has these definitions, and has built no unique index or strongly consistent view since.
    pub(super) async fn is_current(&self, from: &Cluster) -> Result<bool, Fault> {
        let product = self.snapshot.server.product;
        if !node::is_newest(from, product, self.version.get()).await? {
            // All keyspaces share the version.
            let (stored, version) =
                Box::pin(snapshot::read(from, &self.keyspaces, product)).await?;
            if stored != self.snapshot.stored {
                return Ok(false);
            }
            self.version.set(version);
        }
        let Some(before) = &self.built else {
            return Ok(true);
        };
        let now = Built::read(&Node::any(from).await?).await?;
        Ok(now.is_some_and(|now| !now.has_more_rules_than(before, &self.snapshot)))
    }

    /// Whether the source has not built a unique index of a table, which the target then does not get.
    pub(super) fn has_unbuilt_index(&self, table: &Table) -> bool {
        let declared = self
            .snapshot
            .live
            .schema
            .table(&table.keyspace, &table.name);
        let both = self.built.as_ref().zip(declared);
        both.is_some_and(|(built, table)| built.lacks_unique_index(table))
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Definition> {
        self.tables.iter()
    }

    /// Gives the target these definitions.
    pub(super) async fn align(
        &self,
        to: &Cluster,
        request: Alignment<'_>,
    ) -> Result<Aligned, Fault> {
        let (source, built) = (&self.snapshot, self.built.as_ref());
        Box::pin(align::run(to, &self.keyspaces, source, built, request)).await
    }

    /// Finds the target's table for each one that is not `excluded`, and changes nothing.
    pub(super) async fn match_tables(
        &self,
        to: &Cluster,
        followed: &Followed,
        excluded: &[String],
    ) -> Result<Aligned, Fault> {
        let target = Box::pin(Snapshot::load(to, &self.keyspaces)).await?;
        Aligned::without_changes(&self.snapshot, &target, followed, excluded)
            .map_err(Fault::Permanent)
    }
}

/// The indexes and views that are not built, with the reason if one is known. There are none if the role cannot see
/// builds, which every role can on a cluster with standby states.
pub(super) async fn unbuilt(to: &Cluster, keyspaces: &[String]) -> Result<Vec<String>, Error> {
    let builds = Box::pin(builds::running(to, keyspaces)).await?;
    Ok(Vec::from_iter(
        builds.iter().flatten().map(ToString::to_string),
    ))
}

/// Waits while builds make progress, and fails if one is not done. `only` chooses some by their keyspaces and names.
pub(super) async fn await_builds(
    to: &Cluster,
    keyspaces: &[String],
    only: Option<&BTreeSet<(String, String)>>,
) -> Result<(), Error> {
    let chosen = |build: &builds::Build| {
        only.is_none_or(|names| names.contains(&(build.keyspace.clone(), build.name.clone())))
    };
    let Some(unbuilt) = Box::pin(builds::wait(to, keyspaces, chosen)).await? else {
        say(
            "NOT COMPARED: whether the target has built its indexes and views; grant SELECT on system.\"IndexInfo\" and system.built_views there",
        );
        return Ok(());
    };
    if unbuilt.is_empty() {
        return Ok(());
    }
    let unbuilt = Vec::from_iter(unbuilt.iter().map(ToString::to_string)).join(", ");
    Err(format!("the target has not built {unbuilt}; run this command again once it has").into())
}
