//! What a restore means for the views, global indexes and unique indexes of its table.
//!
//! Imports derive no view updates. So the change that begins a restore marks the views as not built, and no node builds them
//! while it lasts. The change that ends it, in whatever way, empties them, because an import may have replaced any row that
//! they show. Their one build follows.
//!
//! The copy of a standby is treated alike, because the writes of its follower derive no view updates either.
//!
//! The command of release 0.5 repairs views itself, and waits for their builds before it ends its restore. So it may begin no
//! restore of a table that has any, and its changes leave those alone that it creates after its imports. If its restore is
//! abandoned, they are rebuilt as after any other.

use cql_schema::{Change as Statement, Delta, Diff, SchemaError, Table};
use cql_types::{TableId, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, ViewRebuild};
use system_tables::{Change, Group0};

use super::restores::Marking;
use crate::request::Author;

/// What a statement does to the views of tables that are restored.
#[derive(Default)]
pub(super) struct Rebuilds {
    /// They mark views as not built.
    pub(super) rows: Change<Group0>,
    /// The views to truncate.
    pub(super) emptied: Vec<TableId>,
}

impl Rebuilds {
    /// # Errors
    /// The statement must not touch a view that is being rebuilt.
    pub(super) fn of(
        (statement, author): (&Statement, &Author),
        delta: &Delta,
        (state, marking): (&ClusterState, Marking<'_>),
        at: WriteTime,
    ) -> Result<Self, SchemaError> {
        check_statement(statement, author, state)?;
        let mut rebuilds = Self::default();
        if !state.feature_enabled(ClusterFeature::RestoreRecords) {
            return Ok(rebuilds);
        }
        if author.repairs_views {
            return check_no_begin(delta, state, marking).map(|()| rebuilds);
        }
        for diff in &delta.tables {
            match diff {
                Diff::Created(table) => {
                    let base = table.view.as_ref().map(|view| view.base);
                    let base = base.and_then(|base| state.schema.table_by_id(base));
                    if base.is_some_and(|base| state.is_being_filled(base)) {
                        rebuilds.rows.add(ViewRebuild::rows(table.id, at));
                    }
                }
                Diff::Updated { before, after } => {
                    let was_open = state.is_being_filled(before);
                    let is_open = marking.restore_after(Some(&**before), after).is_some()
                        || after.is_being_copied() && state.is_being_filled(after);
                    if was_open == is_open {
                        continue;
                    }
                    // The build of such a table reads only leaders, and the last imports may have reached only other replicas.
                    let needs_repair = state.restore_of(before).is_some()
                        && !author.is_restore
                        && after.is_strongly_consistent;
                    for view in after.views() {
                        rebuilds.rows.add(ViewRebuild::rows(*view, at));
                        if needs_repair {
                            rebuilds.rows.add(ViewRebuild::repair_rows(*view, at));
                        }
                        rebuilds.emptied.extend(was_open.then_some(*view));
                    }
                }
                Diff::Dropped(_) => {}
            }
        }
        Ok(rebuilds)
    }
}

/// Whether a statement truncates views if it ends a restore or a copy.
pub(super) fn may_empty_views(statement: &Statement, state: &ClusterState) -> bool {
    subject(statement, state)
        .is_some_and(|table| !table.views().is_empty() && state.is_being_filled(table))
}

fn subject<'s>(statement: &Statement, state: &'s ClusterState) -> Option<&'s Table> {
    let (keyspace, name) = statement.subject();
    Some(&**state.schema.table(keyspace, name?)?)
}

/// The views of a table would count as built while the command of release 0.5 imports rows.
fn check_no_begin(
    delta: &Delta,
    state: &ClusterState,
    marking: Marking<'_>,
) -> Result<(), SchemaError> {
    for diff in &delta.tables {
        if let Diff::Updated { before, after } = diff
            && !after.views().is_empty()
            && state.restore_of(before).is_none()
            && marking.restore_after(Some(&**before), after).is_some()
        {
            return Err(SchemaError::invalid(format!(
                "{}.{} has views or indexes that this command cannot keep right; use the `messina` program of the cluster's release",
                after.keyspace, after.name
            )));
        }
    }
    Ok(())
}

/// The rows for a `CREATE UNIQUE INDEX IF NOT EXISTS` that is about to succeed, although its index is not built.
pub(super) fn keep_index(
    index: TableId,
    state: &ClusterState,
    at: WriteTime,
) -> Result<Change<Group0>, SchemaError> {
    if state.schema.table_by_id(index).is_none() {
        return Err(SchemaError::invalid(
            "The unique index was dropped before it was built; if rows violate it, build_failure in system.messina_indexes names them",
        ));
    }
    Ok(state.keep_index_rows(index, at))
}

fn check_statement(
    statement: &Statement,
    author: &Author,
    state: &ClusterState,
) -> Result<(), SchemaError> {
    let is_in_rebuild = |view: &TableId| state.view_rebuild(*view).is_some();
    // Its first build may have found the rows just before a restore began, or before another CREATE succeeded.
    if let Statement::DropIndex(drop) = statement
        && let Some(build) = &drop.failed_build
        && (is_in_rebuild(&build.table) || state.is_index_kept(build.table))
    {
        return Err(SchemaError::invalid(
            "a unique index that clients rely on is not dropped",
        ));
    }
    // That command would wait for ever for builds that wait for it.
    if author.repairs_views
        && let Some(table) = subject(statement, state)
        && table.views().iter().any(is_in_rebuild)
    {
        return Err(SchemaError::invalid(format!(
            "the views of {}.{} are not rebuilt yet after another restore; use the `messina` program of the cluster's release",
            table.keyspace, table.name
        )));
    }
    Ok(())
}
