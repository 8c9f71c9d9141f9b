//! Finds what a frame of group 0 drops or truncates, and writes it into the journal before it takes effect.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{
    Index, Internals, Keyspace, KeyspaceKind, Table, describe_index, describe_table_in,
};
use cql_types::{TableId, timeuuid_micros};
use node_cluster::{ClusterState, load, reload_schema};
use node_env::{ColdFromIter as _, ColdSort as _, offload};
use node_group0::is_partial_snapshot;
use node_local::LocalFrame;
use system_tables::{catalog, system, system_schema};

use crate::catalog::is_saved;
use crate::journal::{Loss, LossKind, Statement};
use crate::store::Snapshots;

/// Follows the frames of group 0.
#[derive(Default)]
pub(crate) struct Recorder {
    has_started: Cell<bool>,
    /// Whether the last frame had a part of a Raft snapshot.
    is_installing: Cell<bool>,
}

impl Recorder {
    /// `ttl` gives `None` if the node takes no automatic snapshots.
    pub(crate) async fn record(
        &self,
        snapshots: &Arc<Snapshots>,
        before: &ClusterState,
        frame: &LocalFrame,
        ttl: &dyn Fn() -> Option<u32>,
    ) {
        let journal = &snapshots.journal;
        let mut must_save = !self.has_started.replace(true)
            && time(before).is_some_and(|time| journal.forget_after(time));
        if let Some(statement) = self.statement(before, frame) {
            journal.add_statement(statement);
            // Without a snapshot, there is nothing that it could be mistaken for.
            must_save |= ttl().is_some() || !snapshots.kept().load().is_empty();
        }
        if must_save {
            let node = Arc::clone(snapshots);
            let saved = offload(&snapshots.env.spawn, "save the journal", move || {
                node.journal.save()
            });
            if let Err(error) = saved.await {
                journal.mark_stale();
                tracing::warn!(%error, "failed to save the journal of DROP and TRUNCATE");
            }
        }
    }

    fn statement(&self, before: &ClusterState, frame: &LocalFrame) -> Option<Statement> {
        let was_installing = self.is_installing.replace(is_partial_snapshot(frame));
        if self.is_installing.get() {
            return None;
        }
        let (tablets, schema) = (
            &system::tablets::TABLE,
            system_schema::tables::TABLE.declaration().keyspace,
        );
        let rows = frame.mutations().iter();
        let statics = rows
            .clone()
            .filter(|one| one.table == tablets.id() && one.update.static_row.is_some());
        let keys = statics.filter_map(|one| tablets.key_of::<system::tablets::Key>(one).ok());
        let mut truncated = BTreeSet::cold_from_iter(keys.map(|key| TableId(key.table_id)));
        let mut tables = rows.clone().filter_map(|one| catalog::find(one.table));
        let system_cache = || Arc::new(frame.system_cache().clone());
        // Group 0 has loaded the same rows without an error.
        let after = if was_installing {
            truncated.extend(before.user_tablets().map(|(table, _)| table));
            load(system_cache(), Arc::clone(&before.local)).ok()?
        } else if tables.any(|table| table.declaration().keyspace == schema) {
            // Nothing below asks for its tablets, of which a new table has thousands.
            ClusterState {
                schema: reload_schema(before, system_cache(), rows).ok()?,
                system_cache: system_cache(),
                ..before.clone()
            }
        } else {
            truncated.first()?;
            ClusterState {
                system_cache: system_cache(),
                ..before.clone()
            }
        };
        let mut losses = Vec::new();
        let changed = after.schema.tables_changed_since(&before.schema);
        let mut changed = Vec::from_iter(changed.into_iter().filter_map(|(_, old, _)| old));
        changed.cold_sort_by(|a, b| (&a.keyspace, &a.name).cmp(&(&b.keyspace, &b.name)));
        let keyspaces = before.schema.keyspaces();
        for keyspace in keyspaces
            .take_while(|_| !after.schema.is(&before.schema))
            .filter(|one| one.kind == KeyspaceKind::User)
        {
            let now = after.schema.keyspace(&keyspace.name);
            if now.is_none_or(|now| !Arc::ptr_eq(now, keyspace)) {
                add_dropped(&mut losses, before, &after, keyspace, &changed);
            }
        }
        for table in truncated
            .into_iter()
            .filter_map(|id| before.schema.table_by_id(id))
        {
            if is_saved(table)
                && !has_partial_copy(before, table)
                && after.schema.table_by_id(table.id).is_some()
                && after.truncation(table.id) != before.truncation(table.id)
            {
                losses.push(of_rows(LossKind::Rows, before, table));
            }
        }
        losses.first()?;
        Some(Statement {
            after: time(before).unwrap_or(0),
            at: time(&after)?,
            losses,
        })
    }
}

/// Whether a follower has already truncated a table for the copy that it is making. Another truncation then loses nothing,
/// and must not hide the first one from an undo.
pub(crate) fn has_partial_copy(state: &ClusterState, table: &Table) -> bool {
    let standby = table.standby().filter(|_| table.is_being_copied());
    standby.is_some_and(|standby| state.truncation(table.id) > standby.since)
}

fn time(state: &ClusterState) -> Option<i64> {
    Some(state.newest_change())
        .filter(|id| !id.is_nil())
        .and_then(|id| timeuuid_micros(&id))
}

fn loss(kind: LossKind, keyspace: &str, table: &str, name: &str) -> Loss {
    Loss {
        kind,
        keyspace: keyspace.to_owned(),
        table: table.to_owned(),
        name: name.to_owned(),
        incarnation: None,
        table_id: None,
        create: None,
    }
}

fn of_rows(kind: LossKind, before: &ClusterState, table: &Table) -> Loss {
    Loss {
        incarnation: Some((table.id.0.into(), before.truncation(table.id).0)),
        ..loss(kind, &table.keyspace, &table.name, &table.name)
    }
}

/// `changed` are the tables of `before` that `after` does not have as they were.
fn add_dropped(
    losses: &mut Vec<Loss>,
    before: &ClusterState,
    after: &ClusterState,
    keyspace: &Keyspace,
    changed: &[&Arc<Table>],
) {
    let name = &*keyspace.name;
    match after.schema.keyspace(name) {
        None => losses.push(loss(LossKind::Keyspace, name, "", name)),
        Some(now) => {
            let dropped = keyspace
                .types
                .keys()
                .filter(|one| !now.types.contains_key(*one));
            losses.extend(dropped.map(|one| loss(LossKind::Type, name, "", one)));
            let dropped = keyspace
                .functions
                .keys()
                .filter(|one| !now.functions.contains_key(*one));
            losses.extend(dropped.map(|one| loss(LossKind::Function, name, "", &one.to_string())));
            let dropped = keyspace
                .aggregates
                .keys()
                .filter(|one| !now.aggregates.contains_key(*one));
            losses.extend(dropped.map(|one| loss(LossKind::Aggregate, name, "", &one.to_string())));
        }
    }
    let tables = changed.iter().copied();
    for table in tables.filter(|table| table.keyspace == keyspace.name && is_saved(table)) {
        let Some(now) = after.schema.table_by_id(table.id) else {
            losses.push(of_rows(LossKind::Table, before, table));
            continue;
        };
        let part = |kind, own: &str, create| Loss {
            create,
            table_id: Some(table.id.0.into()),
            ..loss(kind, name, &table.name, own)
        };
        for view in before.schema.views_of(table) {
            if !view.is_index() && after.schema.table_by_id(view.id).is_none() {
                let create = describe_table_in(keyspace, view, Internals::Hide);
                losses.push(part(LossKind::View, &view.name, Some(create)));
            }
        }
        // A failed build drops its unique index, which must not hide an earlier statement from an undo.
        let was_complete = |index: &&Index| {
            !index.is_unique()
                || index
                    .table
                    .is_some_and(|id| before.is_view_built(id) || before.view_rebuild(id).is_some())
        };
        for index in table.indexes().iter().filter(was_complete) {
            if now
                .indexes()
                .iter()
                .all(|other| other.number != index.number)
            {
                losses.push(part(
                    LossKind::Index,
                    &index.name,
                    Some(describe_index(table, index)),
                ));
            }
        }
        for column in &now.dropped {
            let mut known = table.dropped.iter();
            if !known.any(|old| old.number == column.number && old.dropped_at == column.dropped_at)
            {
                // A renamed column may have taken its name in the same change.
                let old = table.column_by_number(column.number);
                let name = old.map_or(&column.name, |old| &old.name);
                losses.push(part(LossKind::Column, name, None));
            }
        }
    }
}
