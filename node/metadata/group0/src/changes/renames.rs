//! What the cluster must allow before a table or a column is renamed, and the rows that follow a rename.

use std::borrow::Cow;
use std::sync::Arc;

use cql_schema::{AlterTableAction, Change as Statement, Delta, Diff, SchemaError, Table};
use cql_types::{TableId, WriteTime};
use node_auth::{AccessError, User, check_schema_change};
use node_cluster::{ClusterFeature, ClusterState, former_table_rows};
use node_env::injected_bug;
use system_tables::system::messina_indexes;
use system_tables::{Change, Group0};

use crate::error::Group0Error;
use crate::features::require;

/// Rejects the renames that an older node would not follow, and those that would mislead a running restore.
pub(super) fn check_renames(delta: &Delta, state: &ClusterState) -> Result<(), Group0Error> {
    for diff in &delta.tables {
        // Views and logs change with their base table. The columns of a log have no lasting numbers.
        if let Diff::Updated { before, after } = diff
            && before.view.is_none()
            && !before.is_cdc_log()
            && needs_feature(before, after)
        {
            if !injected_bug!(state.local.bugs, RenameBeforeUpgrade) {
                require(ClusterFeature::Renames, state)?;
            }
            if state.restore_of(before).is_some()
                && !injected_bug!(state.local.bugs, RenameDuringRestore)
            {
                let why = format!(
                    "Cannot rename {}.{} or its columns while it is being restored",
                    before.keyspace, before.name
                );
                let help = "finish the restore first; see `messina nodetool health`";
                return Err(SchemaError::invalid(why).help(help).into());
            }
        }
    }
    Ok(())
}

/// Every release renames the columns of the primary key that no index has.
fn needs_feature(before: &Table, after: &Table) -> bool {
    let mut indexed = after.indexes().iter().flat_map(|index| index.columns());
    let is_renamed = |id| {
        let both = before.column_by_id(id).zip(after.column_by_id(id));
        both.is_some_and(|(old, new)| old.name != new.name)
    };
    before.renames != after.renames || indexed.any(is_renamed)
}

/// The rows that go by the names of tables, and that the schema does not have.
pub(super) fn rename_rows(
    delta: &Delta,
    state: &ClusterState,
    at: WriteTime,
) -> Result<Change<Group0>, Group0Error> {
    let mut rows = Change::new();
    if !injected_bug!(state.local.bugs, ForgetFormerTypes) {
        rows = former_table_rows(delta, state, at)?;
    }
    for diff in &delta.tables {
        if let Diff::Updated { before, after } = diff
            && before.name != after.name
            && let Some(reason) = state.index_build_failure(before)
        {
            let key = messina_indexes::Key {
                keyspace_name: after.keyspace.to_string(),
                table_name: after.name.to_string(),
            };
            rows.add(messina_indexes::set_build_failure(&key, &reason, at));
        }
    }
    Ok(rows)
}

/// Rejects a statement that was planned before its table was renamed, because its name may mean another table by now.
pub(super) fn check_name(
    table: TableId,
    name: &str,
    state: &ClusterState,
) -> Result<(), SchemaError> {
    let name = (!injected_bug!(state.local.bugs, TruncateRenamedTable)).then_some(name);
    match state.schema.table_by_id(table).zip(name) {
        Some((now, name)) if *now.name != *name => Err(SchemaError::invalid(format!(
            "Table '{}.{name}' has just been renamed to {}, so nothing was done",
            now.keyspace, now.name
        ))
        .help("check the name, and run the statement again")),
        Some(_) | None => Ok(()),
    }
}

/// Rejects a change of the schema that the user may not make in this state.
///
/// # Errors
/// `UNAUTHORIZED`.
pub fn authorize_schema_change(
    user: &User,
    change: &Statement,
    state: &ClusterState,
) -> Result<(), AccessError> {
    let mut change = Cow::Borrowed(change);
    if injected_bug!(state.local.bugs, RenameWithAlterOnly)
        && let Statement::AlterTable(alter) = change.to_mut()
    {
        let properties = Vec::new();
        alter.action = AlterTableAction::With { properties };
    }
    check_schema_change(user, &change, &state.schema)
}

/// The change itself, unless an injected bug hides that its base table has been renamed.
pub(super) fn inject_stale_view<'c>(
    change: &'c Statement,
    state: &ClusterState,
) -> Cow<'c, Statement> {
    let mut change = Cow::Borrowed(change);
    if injected_bug!(state.local.bugs, CreateViewOfRenamedTable)
        && let Statement::CreateView(create) = change.to_mut()
        && let Some(base) = state.schema.table_by_id(create.base)
    {
        create.base_name = base.name.to_string();
    }
    change
}

/// Lets an injected bug take back what a rename does to views or indexes, and returns whether it has.
pub(super) fn inject_stale_dependents(delta: &mut Delta, state: &ClusterState) -> bool {
    let mut is_stale = false;
    for diff in &mut delta.tables {
        if let Diff::Updated { before, after } = diff
            && before.renames != after.renames
        {
            if injected_bug!(state.local.bugs, LeaveViewAtFormerName) && before.view.is_some() {
                (*after, is_stale) = (Arc::clone(before), true);
            } else if injected_bug!(state.local.bugs, LeaveIndexAtFormerName) {
                let after = Arc::make_mut(after);
                after.dependents.indexes = before.indexes().to_vec();
                is_stale = true;
            }
        }
    }
    is_stale
}
