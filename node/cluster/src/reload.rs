//! The state after a change, made of the state before it and of the rows that changed.
//!
//! Only what these rows speak of is read again; the rest is shared with the state before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::{Keyspace, Schema};
use cql_types::TableId;
use system_tables::{TableError, system, system_schema};

use crate::load::{load, load_keyspace, load_keyspace_properties, load_types, schema_version};
use crate::load_error::LoadError;
use crate::load_table::load_with_dependents;
use crate::load_topology::{load_spaces, load_tablets, load_topology};
use crate::state::ClusterState;
use crate::system_cache::SystemTableCache;

/// A state, and how it differs from the one before.
#[derive(Debug)]
pub struct Reloaded {
    /// The cluster state after the reload.
    pub state: ClusterState,
    /// The user tables whose definition or places may have changed; some may be gone.
    pub tables: BTreeSet<TableId>,
}

/// Makes the state of a cache that differs from that of `before` by some rows.
///
/// # Errors
/// [`LoadError`] names the table or object that is damaged.
pub fn reload<'m>(
    before: &ClusterState,
    system_cache: Arc<SystemTableCache>,
    changed: impl IntoIterator<Item = &'m Mutation>,
) -> Result<Reloaded, LoadError> {
    let changed = Vec::from_iter(changed);
    let ChangedObjects {
        mut keyspaces,
        mut places,
        topology,
    } = ChangedObjects::of(changed.iter().copied())?;
    let version = schema_version(&system_cache)?;
    let mut schema = before.schema.clone();
    let mut tables = places.clone();
    for (name, parts) in &mut keyspaces {
        let old = schema.keyspace(name).cloned();
        let new = reload_keyspace(&system_cache, name, &schema, parts)?.map(Arc::new);
        for keyspace in old.iter().chain(&new) {
            tables.extend(parts.tables_of(keyspace));
        }
        schema = match new {
            Some(keyspace) if parts.whole || old.is_none() => {
                schema.with_keyspace(keyspace, version)
            }
            Some(keyspace) => schema.with_tables(keyspace, &parts.tables, version),
            None => schema.without_keyspace(name, version),
        };
    }
    if schema.version() != version {
        // Somebody has changed the version alone; nobody does, but rows are rows.
        let state = load(system_cache, Arc::clone(&before.local))?.replacing(before);
        tables.extend(state.spaces.keys());
        return Ok(Reloaded { state, tables });
    }
    // Tables that came or went have other places too, whatever their rows say.
    places.extend(
        tables
            .iter()
            .filter(|id| schema.table_by_id(**id).is_some() != before.spaces.contains_key(*id)),
    );
    let (mut tablets, mut spaces) = (before.tablets.clone(), before.spaces.clone());
    let local = before.local.host_id;
    for id in places {
        match schema.table_by_id(id) {
            Some(table) => {
                tablets.set(id, Some(load_tablets(&system_cache, table)?), local);
                spaces.insert_mut(id, load_spaces(&system_cache, table)?);
            }
            None => {
                tablets.set(id, None, local);
                spaces.remove_mut(&id);
            }
        }
    }
    let state = ClusterState {
        version: before.version + 1,
        access: before.access.reload(&*system_cache, &changed)?,
        schema,
        local: Arc::clone(&before.local),
        topology: if topology {
            load_topology(&system_cache)?
        } else {
            Arc::clone(&before.topology)
        },
        tablets,
        spaces,
        system_cache,
    };
    Ok(Reloaded { state, tables })
}

/// Adds to `parts` the views and global indexes of its tables, which are loaded with them.
fn reload_keyspace(
    system_cache: &SystemTableCache,
    name: &str,
    before: &Schema,
    parts: &mut ChangedParts,
) -> Result<Option<Keyspace>, LoadError> {
    let key = system_schema::keyspaces::Key {
        keyspace_name: name.to_owned(),
    };
    let Some(row) = system_schema::keyspaces::read(system_cache, &key)? else {
        return Ok(None);
    };
    let Some(old) = before.keyspace(name).filter(|_| !parts.whole) else {
        return load_keyspace(system_cache, name, row).map(Some);
    };
    let mut keyspace = Keyspace::clone(old);
    if parts.own {
        keyspace = Keyspace {
            tables: keyspace.tables,
            types: keyspace.types,
            ..load_keyspace_properties(system_cache, name, row)?
        };
    }
    if parts.types {
        keyspace.types = load_types(system_cache, name)?;
    }
    let key = system_schema::tables::Key {
        keyspace_name: name.to_owned(),
    };
    let named = Vec::from_iter(parts.tables.iter().cloned());
    // A view that has changed has its base table among them.
    for base in named
        .iter()
        .filter_map(|name| old.tables.get(name.as_str()))
        .filter(|table| table.view.is_none())
    {
        for table in before.views_of(base).chain([base]) {
            keyspace.tables.remove_mut(&table.name);
            parts.tables.insert(table.name.to_string());
        }
    }
    for table_name in named {
        let place = system_schema::tables::Clustering { table_name };
        if let Some(row) = system_schema::tables::read_row(system_cache, &key, &place)? {
            for table in load_with_dependents(system_cache, &keyspace, row)? {
                parts.tables.insert(table.name.to_string());
                keyspace = keyspace.with_table(table);
            }
        }
    }
    Ok(Some(keyspace))
}

/// The objects that some rows belong to.
#[derive(Debug, Default)]
struct ChangedObjects {
    keyspaces: BTreeMap<String, ChangedParts>,
    /// Tables whose tablets or spaces changed.
    places: BTreeSet<TableId>,
    /// Whether the nodes of the cluster have.
    topology: bool,
}

/// The changed parts of a keyspace.
#[derive(Debug, Default)]
struct ChangedParts {
    /// Everything may have.
    whole: bool,
    /// Its own properties.
    own: bool,
    /// Its types. The tables that use a changed one are rewritten with it.
    types: bool,
    /// Tables, by name.
    tables: BTreeSet<String>,
}

impl ChangedParts {
    fn tables_of(&self, keyspace: &Keyspace) -> Vec<TableId> {
        if self.whole {
            return keyspace.tables.values().map(|table| table.id).collect();
        }
        self.tables
            .iter()
            .filter_map(|name| Some(keyspace.tables.get(name.as_str())?.id))
            .collect()
    }
}

impl ChangedObjects {
    fn of<'m>(changed: impl IntoIterator<Item = &'m Mutation>) -> Result<Self, TableError> {
        let mut subjects = Self::default();
        for mutation in changed {
            subjects.add(mutation)?;
        }
        Ok(subjects)
    }

    fn add(&mut self, mutation: &Mutation) -> Result<(), TableError> {
        /// Tables of which a row belongs to a table of a keyspace.
        macro_rules! of_tables {
            ($($table:ident),*) => {$(
                if mutation.table == system_schema::$table::TABLE.id() {
                    let key: system_schema::$table::Key =
                        system_schema::$table::TABLE.key_of(mutation)?;
                    let parts = self.keyspaces.entry(key.keyspace_name).or_default();
                    let update = &mutation.update;
                    parts.whole |= update.deletion.is_some() || !update.tombstones.is_empty();
                    for place in system_schema::$table::TABLE.places_of(mutation)? {
                        let place: system_schema::$table::Clustering = place;
                        parts.tables.insert(place.table_name);
                    }
                }
            )*};
        }
        /// Tables of which a partition belongs to a keyspace.
        macro_rules! of_keyspaces {
            ($($table:ident: $part:ident),*) => {$(
                if mutation.table == system_schema::$table::TABLE.id() {
                    let key: system_schema::$table::Key =
                        system_schema::$table::TABLE.key_of(mutation)?;
                    self.keyspaces.entry(key.keyspace_name).or_default().$part = true;
                }
            )*};
        }
        of_tables!(tables, scylla_tables, columns, dropped_columns);
        of_keyspaces!(keyspaces: own, scylla_keyspaces: own, types: types);
        self.topology |= mutation.table == system::topology::TABLE.id();
        if mutation.table == system::messina_columns::TABLE.id() {
            let key: system::messina_columns::Key =
                system::messina_columns::TABLE.key_of(mutation)?;
            let parts = self.keyspaces.entry(key.keyspace_name).or_default();
            parts.tables.insert(key.table_name);
        }
        if mutation.table == system::messina_views::TABLE.id() {
            let key: system::messina_views::Key = system::messina_views::TABLE.key_of(mutation)?;
            let parts = self.keyspaces.entry(key.keyspace_name).or_default();
            parts.tables.insert(key.table_name);
        }
        if mutation.table == system::tablets::TABLE.id() {
            let key: system::tablets::Key = system::tablets::TABLE.key_of(mutation)?;
            self.places.insert(TableId(key.table_id));
        }
        if mutation.table == system::messina_spaces::TABLE.id() {
            let key: system::messina_spaces::Key =
                system::messina_spaces::TABLE.key_of(mutation)?;
            self.places.insert(TableId(key.table_id));
        }
        Ok(())
    }
}
