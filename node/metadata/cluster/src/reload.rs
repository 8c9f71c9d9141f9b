//! The state after a change, made of the state before it and of the rows that changed.
//!
//! Only what these rows speak of is read again; the rest is shared with the state before. Debug
//! builds compare the tablets, spaces and nodes of a small cluster with those that are read whole.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::{Keyspace, Schema, Table};
use cql_types::{TableId, Uuid};
use system_tables::{TableError, system, system_schema};

use crate::function_rows::load_functions;
use crate::load::{load, load_keyspace, load_keyspace_properties, load_types, schema_version};
use crate::load_error::LoadError;
use crate::load_table::load_with_dependents;
use crate::load_topology::{
    load_spaces, load_tablets, load_topology, reload_spaces, reload_tablets, reload_topology,
};
use crate::purge_holds::PurgeHold;
use crate::state::{ClusterState, SpaceAssignment};
use crate::system_cache::SystemTableCache;
use crate::tablet::TabletMap;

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
        keyspaces,
        mut places,
        topology,
        requests,
    } = ChangedObjects::of(changed.iter().copied())?;
    for id in held_tables(&system_cache, &changed) {
        places.entry(id).or_default();
    }
    let mut tables = BTreeSet::from_iter(places.keys().copied());
    let Some(schema) = reload_keyspaces(&system_cache, before, keyspaces, &mut tables)? else {
        // Somebody has changed the version alone; nobody does, but rows are rows.
        let state = load(system_cache, Arc::clone(&before.local))?.replacing(before);
        tables.extend(state.spaces.keys());
        return Ok(Reloaded { state, tables });
    };
    // Tables that came or went have other places too, whatever their rows say.
    for id in &tables {
        if schema.table_by_id(*id).is_some() != before.spaces.contains_key(id) {
            places.entry(*id).or_default();
        }
    }
    let (mut tablets, mut spaces) = (before.tablets.clone(), before.spaces.clone());
    let local = before.local.host_id;
    for (id, rows) in places {
        match schema.table_by_id(id).map(|table| (table, table.cdc_base)) {
            Some((log, Some(base))) => {
                let assigned = match before.space_assignments(id).filter(|_| !rows.is_whole()) {
                    Some(old) => reload_spaces(&system_cache, log, old, &rows.spaces.keys)?,
                    None => load_spaces(&system_cache, log)?,
                };
                tablets.share(id, base);
                spaces.insert_mut(id, assigned);
            }
            Some((table, None)) => {
                // The spaces of its log must follow these tablets too.
                tables.extend(table.dependents.cdc_log.map(|log| log.table));
                let (map, assigned) = reload_places(&system_cache, table, before, &rows)?;
                tablets.set(id, Some(map), local);
                spaces.insert_mut(id, assigned);
            }
            None => {
                tablets.set(id, None, local);
                spaces.remove_mut(&id);
            }
        }
    }
    let has_changes = !before.topology.replication_changes.is_empty();
    let topology = match topology.or_else(|| (requests && has_changes).then(Changed::default)) {
        None => Arc::clone(&before.topology),
        Some(rows) if rows.is_whole => load_topology(&system_cache)?,
        Some(rows) => {
            let topology = reload_topology(&system_cache, before, &rows.keys, requests)?;
            if before.checks_derivations() {
                assert_eq!(topology, load_topology(&system_cache)?);
            }
            topology
        }
    };
    let state = ClusterState {
        version: before.version + 1,
        access: before.access.reload(&*system_cache, &changed)?,
        schema,
        local: Arc::clone(&before.local),
        topology,
        tablets,
        spaces,
        system_cache,
    };
    Ok(Reloaded { state, tables })
}

/// The schema that [`reload`] would make, without the cost of the changed tablets.
///
/// # Errors
/// As [`reload`].
pub fn reload_schema<'m>(
    before: &ClusterState,
    system_cache: Arc<SystemTableCache>,
    changed: impl IntoIterator<Item = &'m Mutation>,
) -> Result<Schema, LoadError> {
    let tablets = system::tablets::TABLE.id();
    let changed = changed.into_iter().filter(|one| one.table != tablets);
    let keyspaces = ChangedObjects::of(changed)?.keyspaces;
    match reload_keyspaces(&system_cache, before, keyspaces, &mut BTreeSet::new())? {
        Some(schema) => Ok(schema),
        None => Ok(load(system_cache, Arc::clone(&before.local))?.schema),
    }
}

/// The schema with its changed keyspaces, whose changed tables are added to `tables`. It is `None`
/// if only the version has changed.
fn reload_keyspaces(
    system_cache: &SystemTableCache,
    before: &ClusterState,
    mut keyspaces: BTreeMap<String, ChangedParts>,
    tables: &mut BTreeSet<TableId>,
) -> Result<Option<Schema>, LoadError> {
    let version = schema_version(system_cache)?;
    let mut schema = before.schema.clone();
    for (name, parts) in &mut keyspaces {
        let old = schema.keyspace(name).cloned();
        let new = reload_keyspace(system_cache, name, &schema, parts)?.map(Arc::new);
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
    Ok((schema.version() == version).then_some(schema))
}

/// The tables with a released purge hold, if these rows may have marked its node in or out. That
/// decides whether the hold keeps tombstones.
fn held_tables(system_cache: &SystemTableCache, changed: &[&Mutation]) -> Vec<TableId> {
    let healing = system::messina_healing::TABLE.id();
    if !changed.iter().any(|one| one.table == healing) || !PurgeHold::any(system_cache) {
        return Vec::new();
    }
    let holds = PurgeHold::all(system_cache).into_iter();
    Vec::from_iter(holds.filter(|hold| hold.is_released).map(|hold| hold.table))
}

/// The tablets and spaces of a table, of which some rows have changed.
fn reload_places(
    system_cache: &SystemTableCache,
    table: &Table,
    before: &ClusterState,
    changed: &ChangedPlaces,
) -> Result<(TabletMap, Arc<[SpaceAssignment]>), LoadError> {
    let load_whole = || -> Result<_, LoadError> {
        let map = load_tablets(system_cache, table)?;
        Ok((map, load_spaces(system_cache, table)?))
    };
    let old = before.tablets.get(table.id);
    let old = old.zip(before.space_assignments(table.id));
    let Some((map, spaces)) = old.filter(|_| !changed.is_whole()) else {
        return load_whole();
    };
    let map = match &changed.tablets {
        Some(rows) => reload_tablets(system_cache, table, map, &rows.keys)?,
        None => map.clone(),
    };
    let spaces = reload_spaces(system_cache, table, spaces, &changed.spaces.keys)?;
    let places = (map, spaces);
    if before.checks_derivations() {
        assert_eq!(places, load_whole()?, "the places of {}", table.name);
    }
    Ok(places)
}

/// Adds to `parts` the views, global indexes and CDC logs of its tables, which are loaded with them.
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
            functions: keyspace.functions,
            aggregates: keyspace.aggregates,
            ..load_keyspace_properties(system_cache, name, row)?
        };
    }
    if parts.types {
        keyspace.types = load_types(system_cache, name)?;
        // A body can name any type of its keyspace, so none stays compiled.
        keyspace.functions.clear();
    }
    if parts.types || parts.functions {
        load_functions(system_cache, &mut keyspace)?;
    }
    let key = system_schema::tables::Key {
        keyspace_name: name.to_owned(),
    };
    let named = Vec::from_iter(parts.tables.iter().cloned());
    // A view or CDC log that has changed has its base table among them.
    for base in named
        .iter()
        .filter_map(|name| old.tables.get(name.as_str()))
        .filter(|table| table.view.is_none() && !table.is_cdc_log())
    {
        for table in before
            .views_of(base)
            .chain(before.cdc_log_of(base))
            .chain([base])
        {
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
    places: BTreeMap<TableId, ChangedPlaces>,
    /// The changed nodes, if anything in the topology has changed.
    topology: Option<Changed<Uuid>>,
    /// Whether topology requests have.
    requests: bool,
}

/// The changed rows of one partition.
#[derive(Debug, Default)]
struct Changed<K> {
    /// Any row may have changed.
    is_whole: bool,
    keys: BTreeSet<K>,
}

impl<K: Ord> Changed<K> {
    fn add(&mut self, mutation: &Mutation, keys: impl Iterator<Item = K>) {
        let update = &mutation.update;
        self.is_whole |= update.deletion.is_some() || !update.tombstones.is_empty();
        self.keys.extend(keys);
    }
}

/// The changed rows of a table's tablets and spaces.
#[derive(Debug, Default)]
struct ChangedPlaces {
    /// By last token; `None` if not even the static row has changed.
    tablets: Option<Changed<i64>>,
    /// By first token and number.
    spaces: Changed<(i64, i64)>,
}

impl ChangedPlaces {
    fn is_whole(&self) -> bool {
        self.spaces.is_whole || self.tablets.as_ref().is_some_and(|rows| rows.is_whole)
    }
}

/// The changed parts of a keyspace.
#[derive(Debug, Default)]
struct ChangedParts {
    /// Everything may have.
    whole: bool,
    /// Its own properties, or the annotations of itself and its types.
    own: bool,
    /// Its types. The tables that use a changed one are rewritten with it.
    types: bool,
    /// Its functions or aggregates.
    functions: bool,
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
            ($home:ident; $($table:ident: $part:ident),*) => {$(
                if mutation.table == $home::$table::TABLE.id() {
                    let key: $home::$table::Key = $home::$table::TABLE.key_of(mutation)?;
                    self.keyspaces.entry(key.keyspace_name).or_default().$part = true;
                }
            )*};
        }
        of_tables!(tables, scylla_tables, columns, dropped_columns);
        of_keyspaces!(system_schema; keyspaces: own, scylla_keyspaces: own, types: types);
        of_keyspaces!(system_schema; functions: functions, aggregates: functions, scylla_aggregates: functions);
        of_keyspaces!(system; messina_aggregates: functions, messina_keyspace_annotations: own);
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
        self.add_places(mutation)
    }

    /// Notes the rows of nodes, tablets and spaces.
    fn add_places(&mut self, mutation: &Mutation) -> Result<(), TableError> {
        /// Tables of which a row belongs to a range of a space.
        macro_rules! of_spaces {
            ($($table:ident),*) => {$(
                if mutation.table == system::$table::TABLE.id() {
                    let key: system::$table::Key = system::$table::TABLE.key_of(mutation)?;
                    let rows: Vec<system::$table::Clustering> =
                        system::$table::TABLE.places_of(mutation)?;
                    let places = self.places.entry(TableId(key.table_id)).or_default();
                    let keys = rows.into_iter().map(|row| (row.first_token, row.space));
                    places.spaces.add(mutation, keys);
                }
            )*};
        }
        of_spaces!(messina_spaces, messina_pending_spaces);
        if mutation.table == system::tablets::TABLE.id() {
            let key: system::tablets::Key = system::tablets::TABLE.key_of(mutation)?;
            let rows: Vec<system::tablets::Clustering> =
                system::tablets::TABLE.places_of(mutation)?;
            let places = self.places.entry(TableId(key.table_id)).or_default();
            let tablets = places.tablets.get_or_insert_default();
            tablets.add(mutation, rows.into_iter().map(|row| row.last_token));
        }
        if mutation.table == system::topology::TABLE.id() {
            let rows: Vec<system::topology::Clustering> =
                system::topology::TABLE.places_of(mutation)?;
            let nodes = self.topology.get_or_insert_default();
            nodes.add(mutation, rows.into_iter().map(|row| row.host_id));
        }
        if mutation.table == system::messina_healing::TABLE.id() {
            self.topology.get_or_insert_default();
        }
        if mutation.table == system::messina_purge_holds::TABLE.id() {
            let key: system::messina_purge_holds::Key =
                system::messina_purge_holds::TABLE.key_of(mutation)?;
            self.places.entry(TableId(key.table_id)).or_default();
        }
        self.requests |= mutation.table == system::topology_requests::TABLE.id();
        Ok(())
    }
}
