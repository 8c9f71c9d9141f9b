//! What the standby state of a table allows statements to do, and which writes a change of it fences off.

use std::sync::Arc;

use cql_schema::{
    AlterTableAction, Change as Statement, Delta, Diff, SchemaError, Standby, StandbyState, Table,
};
use cql_types::{TableId, Uuid};
use node_cluster::{ClusterFeature, ClusterState};
use node_env::injected_bug;

use crate::error::Group0Error;
use crate::features::require;

fn sets_standby(statement: &Statement) -> bool {
    let mut options = statement.altered_options().iter();
    options.any(|(name, _)| name == Standby::NAME)
}

/// What a statement does to a table that only its follower may do, if the table is read-only.
fn reserved_action(statement: &Statement, before: &Table, after: &Table) -> Option<&'static str> {
    let unique = |table: &Table| table.indexes().iter().filter(|one| one.is_unique()).count();
    if let Statement::DropIndex(drop) = statement {
        // The node drops an index whose first build has failed.
        let is_reserved = drop.failed_build.is_none() && unique(after) < unique(before);
        return is_reserved.then_some("drop a unique index of");
    }
    let Statement::AlterTable(alter) = statement else {
        return None;
    };
    match alter.action {
        AlterTableAction::Drop { .. } => Some("drop a column of"),
        AlterTableAction::Rename { .. } => Some("rename a column of"),
        AlterTableAction::RenameTo { .. } => Some("rename"),
        _ => None,
    }
}

/// Rejects a statement of somebody else after which a read-only standby would not be a copy of its source.
fn check_other(statement: &Statement, delta: &Delta) -> Result<(), SchemaError> {
    for diff in &delta.tables {
        if let Diff::Updated { before, after } = diff
            && before.standby().is_some_and(Standby::refuses_others)
            && let Some(action) = reserved_action(statement, before, after)
        {
            return Err(SchemaError::invalid(format!(
                "Cannot {action} {}.{}, which is a read-only standby",
                before.keyspace, before.name
            ))
            .help("change its source, or run `messina promote`"));
        }
    }
    Ok(())
}

/// Rejects a statement that its sender may not make on a standby, and a standby state that the cluster or the table cannot have now.
pub(super) fn check_standbys(
    statement: &Statement,
    follower: Option<Uuid>,
    delta: &Delta,
    state: &ClusterState,
) -> Result<(), Group0Error> {
    if sets_standby(statement) {
        require(ClusterFeature::StandbyTables, state)?;
        for table in delta.tables.iter().filter_map(Diff::after) {
            let has_limits = |standby: &Standby| standby.is_followed() || standby.refuses_others();
            if table.standby().is_some_and(has_limits) && state.restore_by_id(table.id).is_some() {
                let why = format!(
                    "{}.{} cannot become a standby while it is being restored",
                    table.keyspace, table.name
                );
                let help = "finish the restore first; see `messina nodetool health`";
                return Err(SchemaError::invalid(why).help(help).into());
            }
        }
        // The option has its own rules, by which a follower can take a table over.
        if statement.altered_options().len() == 1 {
            return Ok(());
        }
    }
    if follower.is_none() {
        return Ok(check_other(statement, delta)?);
    }
    if injected_bug!(state.local.bugs, AdmitAnyFollower) {
        return Ok(());
    }
    for table in delta.tables.iter().filter_map(Diff::before) {
        let base = state.schema.base_of(table);
        let standby = base.standby();
        if let Some(standby) = standby.filter(|one| one.state != StandbyState::Detached) {
            standby.check_writer((&base.keyspace, &base.name), follower)?;
        }
    }
    Ok(())
}

/// Rejects a TRUNCATE by a follower or by somebody else. That one's coordinator stops a followed table first.
pub(super) fn check_truncation(
    table: TableId,
    follower: Option<Uuid>,
    state: &ClusterState,
) -> Result<(), SchemaError> {
    let Some(table) = state.schema.table_by_id(table) else {
        return Ok(());
    };
    let Table { keyspace, name, .. } = &**table;
    if table.is_standby_positions() {
        return Err(SchemaError::invalid(format!(
            "Cannot truncate {keyspace}.{name}, which has the positions of a standby's follower"
        ))
        .help("it goes with the last followed table of its keyspace, as by `messina promote`"));
    }
    let standby = table.standby();
    let Some(standby) = standby.filter(|_| !injected_bug!(state.local.bugs, TruncateAnyStandby))
    else {
        return Ok(());
    };
    standby.check_writer((keyspace, name), follower)?;
    if follower.is_none() && standby.is_followed() {
        return Err(SchemaError::invalid(format!(
            "{keyspace}.{name} has just become a standby, so nothing was done"
        ))
        .help("run the statement again, which stops its follower"));
    }
    Ok(())
}

/// The table whose older writes a statement must fence off, as it leaves that. It also does so if it repeats the option,
/// because an earlier attempt may have timed out in its barrier.
pub(super) fn fenced_table(
    statement: &Statement,
    delta: &Delta,
    state: &ClusterState,
) -> Option<Arc<Table>> {
    let (keyspace, name) = statement.subject();
    let before = state.schema.table(keyspace, name?)?;
    let after = delta.schema.table_by_id(before.id)?;
    let standby = after.standby()?;
    let is_fenced = before.standby().map(|old| old.fenced_at) != Some(standby.fenced_at)
        || sets_standby(statement) && standby.state != StandbyState::Stopped;
    (is_fenced && !injected_bug!(state.local.bugs, ChangeStandbyWithoutBarrier))
        .then(|| Arc::clone(after))
}
