//! The events that tell clients how the schema changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_schema::{
    ChangeKind, ChangeTarget, Keyspace, KeyspaceKind, Schema, SchemaChange, Table, function_events,
};
use cql_types::TableId;
use node_env::ColdCollect as _;

/// Everything that users have changed, in the order in which it can be read again: what is gone goes from the inside out,
/// what is new comes from the outside in.
///
/// A new keyspace that has objects, and a new table that has views, are also reported as updated. The Python driver handles two
/// events at a time, and forgets an object whose keyspace or base table it has not loaded yet. With both of its threads
/// loading that, one has finished before the next event is handled.
///
/// Costs a look at each keyspace, at the types and functions of those that are not shared, and at `tables`: no other may have changed.
#[must_use]
pub fn schema_events(
    before: &Schema,
    after: &Schema,
    tables: &BTreeSet<TableId>,
) -> Vec<SchemaChange> {
    if before.is(after) {
        return Vec::new();
    }
    let tables_in = |schema: &Schema, keyspace: &Keyspace| -> Objects<Table> {
        let tables = tables
            .iter()
            .filter_map(|id| schema.table_by_id(*id))
            .filter(|table| table.keyspace == keyspace.name && !table.is_index());
        tables
            .map(|table| (Arc::clone(&table.name), Arc::clone(table)))
            .cold_collect()
    };
    let mut events = Vec::new();
    for old in before.keyspaces().filter(of_user) {
        let new = after.keyspace(&old.name);
        if new.is_some_and(|new| Arc::ptr_eq(old, new)) {
            continue;
        }
        let [had, has] = [before, after].map(|schema| tables_in(schema, old));
        let types = new.map(|new| &new.types);
        let gone = had.values().filter(|table| !has_kept_name(&has, table));
        events.extend(gone.map(|table| dropped(old, ChangeTarget::Table, &table.name)));
        let functions = function_events(Some(old), new).into_iter();
        events.extend(functions.filter(|event| event.change == ChangeKind::Dropped));
        events.extend(lost(&old.types, types).map(|name| dropped(old, ChangeTarget::Type, name)));
        if new.is_none() {
            events.push(event(
                ChangeKind::Dropped,
                ChangeTarget::Keyspace,
                old,
                None,
            ));
        }
    }
    for new in after.keyspaces().filter(of_user) {
        let old = before.keyspace(&new.name);
        if old.is_some_and(|old| Arc::ptr_eq(old, new)) {
            continue;
        }
        let change = match old {
            None => Some(ChangeKind::Created),
            Some(old) if has_own_changes(old, new) => Some(ChangeKind::Updated),
            Some(_) => None,
        };
        let keyspace = change.map(|change| event(change, ChangeTarget::Keyspace, new, None));
        events.extend(keyspace);
        let is_empty = new.types.is_empty() && new.functions.is_empty() && new.tables.is_empty();
        if old.is_none() && !is_empty {
            events.push(event(
                ChangeKind::Updated,
                ChangeTarget::Keyspace,
                new,
                None,
            ));
        }
        let annotated = old.into_iter().flat_map(|old| annotated_types(old, new));
        let types = changed(old.map(|old| &old.types), &new.types)
            .chain(annotated.map(|name| (ChangeKind::Updated, name)));
        events.extend(types.map(|(kind, name)| event(kind, ChangeTarget::Type, new, Some(name))));
        let functions = function_events(old, Some(new)).into_iter();
        events.extend(functions.filter(|event| event.change != ChangeKind::Dropped));
        let [had, has] = [before, after].map(|schema| tables_in(schema, new));
        events.extend(table_events(new, (before, had), (after, &has)));
    }
    events
}

/// The events for the tables and views of a keyspace that are new or different.
fn table_events(
    keyspace: &Keyspace,
    (before, mut had): (&Schema, Objects<Table>),
    (after, has): (&Schema, &Objects<Table>),
) -> Vec<SchemaChange> {
    use ChangeKind::{Created, Dropped, Updated};
    had.retain(|_, table| has_kept_name(has, table));
    let changes = changed(Some(&had), has).filter_map(|(kind, name)| Some((kind, has.get(name)?)));
    // Drivers ignore a view whose base table they do not know yet.
    let (views, tables): (Vec<_>, Vec<_>) = changes.partition(|(_, table)| table.view.is_some());
    let mut events = Vec::new();
    for (kind, table) in tables.into_iter().chain(views) {
        let kinds: &[ChangeKind] = match kind {
            Created if after.views_of(table).any(|view| !view.is_index()) => &[Created, Updated],
            // The Python driver must load the view after it has loaded the base table by its new name. It reloads an object at
            // any event, but skips an event that equals a pending one, so it gets one of each kind.
            Updated if has_renamed_base(table, before, after) => &[Dropped, Created, Updated],
            Created | Updated | Dropped => &[kind],
        };
        let of_kind = |kind: &_| event(*kind, ChangeTarget::Table, keyspace, Some(&table.name));
        events.extend(kinds.iter().map(of_kind));
    }
    events
}

fn of_user(keyspace: &&Arc<Keyspace>) -> bool {
    keyspace.kind == KeyspaceKind::User
}

fn has_own_changes(old: &Keyspace, new: &Keyspace) -> bool {
    let own = |keyspace: &Keyspace| (keyspace.durable_writes, keyspace.tablets);
    own(old) != own(new) || old.replication != new.replication || old.annotations != new.annotations
}

/// The names of the types of which only a comment or security label has changed.
fn annotated_types<'a>(old: &'a Keyspace, new: &'a Keyspace) -> impl Iterator<Item = &'a Arc<str>> {
    new.types.iter().filter_map(|(name, def)| {
        let differs = old
            .annotations_of_type(def)
            .ne(new.annotations_of_type(def));
        (differs && old.types.get(name) == Some(def)).then_some(name)
    })
}

type Objects<T> = BTreeMap<Arc<str>, Arc<T>>;

/// The protocol knows no renames, so a table that has not is reported as dropped, and as created under its new name.
fn has_kept_name(tables: &Objects<Table>, table: &Table) -> bool {
    tables
        .get(&table.name)
        .is_some_and(|now| now.id == table.id)
}

fn has_renamed_base(view: &Table, before: &Schema, after: &Schema) -> bool {
    let base = view.view.as_ref().map(|view| view.base);
    let both = base.and_then(|id| before.table_by_id(id).zip(after.table_by_id(id)));
    both.is_some_and(|(old, new)| old.name != new.name)
}

/// The names of objects that are gone.
fn lost<'a, T>(
    old: &'a Objects<T>,
    new: Option<&'a Objects<T>>,
) -> impl Iterator<Item = &'a Arc<str>> {
    let names = old.keys();
    names.filter(move |name| new.is_none_or(|new| !new.contains_key(*name)))
}

/// The names of objects that are new or different.
fn changed<'a, T: PartialEq>(
    old: Option<&'a Objects<T>>,
    new: &'a Objects<T>,
) -> impl Iterator<Item = (ChangeKind, &'a Arc<str>)> {
    new.iter().filter_map(move |(name, new)| {
        let old = old.and_then(|old| old.get(name));
        match old {
            None => Some((ChangeKind::Created, name)),
            Some(old) if Arc::ptr_eq(old, new) || old == new => None,
            Some(_) => Some((ChangeKind::Updated, name)),
        }
    })
}

fn dropped(keyspace: &Keyspace, target: ChangeTarget, name: &Arc<str>) -> SchemaChange {
    event(ChangeKind::Dropped, target, keyspace, Some(name))
}

fn event(
    change: ChangeKind,
    target: ChangeTarget,
    keyspace: &Keyspace,
    name: Option<&Arc<str>>,
) -> SchemaChange {
    SchemaChange {
        change,
        target,
        keyspace: Arc::clone(&keyspace.name),
        name: name.cloned(),
        argument_types: Vec::new(),
    }
}
