//! From the rows of the group 0 and local tables to the state of the cluster: all of it, at boot.
//!
//! Stored values are checked here, and one that no version of the program writes is an error that names its object:
//! a number that was guessed instead would purge tombstones, or send rows to another shard.

use std::sync::Arc;

use cql_schema::{
    Keyspace, KeyspaceKind, RawUserType, Replication, Schema, Tablets, resolve_user_types,
};
use cql_types::Uuid;
use node_auth::Access;
use rpds::RedBlackTreeMapSync;
use system_tables::{catalog, system, system_schema};

use crate::annotation_rows::load_keyspace_annotations;
use crate::function_rows::load_functions;
use crate::load_error::{LoadError, invalid, non_negative};
use crate::load_table::{UserTypes, load_with_dependents};
use crate::load_topology::{load_spaces, load_tablets, load_topology};
use crate::schema_rows::{GLOBAL, VNODES};
use crate::state::{ClusterState, LocalNode, SpaceAssignment};
use crate::system_cache::SystemTableCache;
use crate::system_keyspaces::shard_tables;
use crate::tablet::TabletMap;

/// Makes the state of a cache.
///
/// # Errors
/// [`LoadError`] names the table or object that is damaged.
pub fn load(
    system_cache: Arc<SystemTableCache>,
    local: Arc<LocalNode>,
) -> Result<ClusterState, LoadError> {
    let own = catalog::keyspaces();
    let mut keyspaces = Vec::new();
    for (key, row) in system_schema::keyspaces::scan(&*system_cache)? {
        if own
            .iter()
            .all(|keyspace| *keyspace.name != *key.keyspace_name)
        {
            keyspaces.push(load_keyspace(&system_cache, &key.keyspace_name, row)?);
        }
    }
    keyspaces.extend(own);
    let schema = Schema::from_parts(keyspaces, schema_version(&system_cache)?);
    let (mut tablets, mut logs) = (Vec::new(), Vec::new());
    let mut spaces = RedBlackTreeMapSync::default();
    let users = schema
        .keyspaces()
        .filter(|keyspace| keyspace.kind == KeyspaceKind::User);
    for table in users.flat_map(|keyspace| keyspace.tables.values()) {
        match table.cdc_base {
            Some(base) => logs.push((table.id, base)),
            None => tablets.push((table.id, load_tablets(&system_cache, table)?)),
        }
        spaces.insert_mut(table.id, load_spaces(&system_cache, table)?);
    }
    for (space, table) in shard_tables() {
        let partitioner = table.schema().partitioner;
        let map = TabletMap::of_shards(partitioner, local.host_id, local.shards);
        tablets.push((table.id(), map));
        spaces.insert_mut(table.id(), Arc::from([SpaceAssignment::whole(space)]));
    }
    let mut tablets = crate::tablets::Tablets::from_iter(tablets);
    for (log, base) in logs {
        tablets.share(log, base);
    }
    Ok(ClusterState {
        version: 1,
        schema,
        local,
        topology: load_topology(&system_cache)?,
        access: Access::load(&*system_cache)?,
        tablets,
        spaces,
        system_cache,
    })
}

/// The key of the row that holds the version of the schema.
pub const SCHEMA_VERSION_KEY: &str = "group0_schema_version";

/// The version of the schema that the rows say; nil on a new node.
pub(crate) fn schema_version(system_cache: &SystemTableCache) -> Result<Uuid, LoadError> {
    let key = system::scylla_local::Key {
        key: SCHEMA_VERSION_KEY.to_owned(),
    };
    let Some(row) = system::scylla_local::read(system_cache, &key)? else {
        return Ok(Uuid::nil());
    };
    Uuid::parse_str(&row.value)
        .map_err(|error| invalid(format!("the schema version {:?}", row.value), error))
}

pub(crate) fn load_keyspace(
    system_cache: &SystemTableCache,
    name: &str,
    row: system_schema::keyspaces::Row,
) -> Result<Keyspace, LoadError> {
    let mut keyspace = load_keyspace_properties(system_cache, name, row)?;
    keyspace.types = load_types(system_cache, name)?;
    load_functions(system_cache, &mut keyspace)?;
    let key = system_schema::tables::Key {
        keyspace_name: name.to_owned(),
    };
    for row in system_schema::tables::read(system_cache, &key)? {
        let tables = load_with_dependents(system_cache, &keyspace, row)?;
        keyspace = tables.into_iter().fold(keyspace, Keyspace::with_table);
    }
    Ok(keyspace)
}

/// A keyspace without its tables, types, functions and aggregates.
pub(crate) fn load_keyspace_properties(
    system_cache: &SystemTableCache,
    name: &str,
    row: system_schema::keyspaces::Row,
) -> Result<Keyspace, LoadError> {
    let replication = row
        .replication
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    let replication = Replication::from_map(replication)
        .map_err(|error| invalid(format!("the replication of {name}"), error))?;
    let mut keyspace = Keyspace::new(name, KeyspaceKind::User, replication);
    keyspace.durable_writes = row.durable_writes;
    load_keyspace_annotations(system_cache, &mut keyspace)?;
    let scylla = system_schema::scylla_keyspaces::Key {
        keyspace_name: name.to_owned(),
    };
    let scylla = system_schema::scylla_keyspaces::extended::read(system_cache, &scylla)?;
    keyspace.leader_data_center = scylla
        .as_ref()
        .and_then(|row| row.leader_data_center.as_deref().map(Arc::from));
    keyspace.is_strongly_consistent = scylla
        .as_ref()
        .is_some_and(|row| row.consistency.as_deref() == Some(GLOBAL));
    let options = scylla.as_ref().and_then(|row| row.storage_options.as_ref());
    if options
        .and_then(|options| options.get(VNODES.0))
        .is_some_and(|value| value == VNODES.1)
    {
        keyspace.tablets = Some(Tablets {
            enabled: false,
            initial: None,
        });
        return Ok(keyspace);
    }
    let initial = scylla
        .and_then(|row| row.initial_tablets)
        .map(|initial| non_negative(initial, || format!("initial_tablets of keyspace {name}")))
        .transpose()?;
    keyspace.tablets = initial.map(|initial| Tablets {
        enabled: true,
        // 0 stands for the balancer's choice.
        initial: Some(initial).filter(|count| *count > 0),
    });
    Ok(keyspace)
}

pub(crate) fn load_types(
    system_cache: &SystemTableCache,
    keyspace: &str,
) -> Result<UserTypes, LoadError> {
    let key = system_schema::types::Key {
        keyspace_name: keyspace.to_owned(),
    };
    let mut raw = Vec::new();
    for row in system_schema::types::read(system_cache, &key)? {
        let key = system::messina_types::Key {
            keyspace_name: keyspace.to_owned(),
            type_name: row.type_name,
        };
        let added =
            system::messina_types::read(system_cache, &key)?.map_or(0, |row| row.added_fields);
        let fields = Vec::from_iter(row.field_names.into_iter().zip(row.field_types));
        let name = key.type_name;
        let Some(added) = usize::try_from(added)
            .ok()
            .filter(|added| *added < fields.len())
        else {
            let why = format!("{added} of its {} fields were added", fields.len());
            return Err(invalid(format!("type {keyspace}.{name}"), why));
        };
        raw.push(RawUserType {
            name,
            fields,
            added,
        });
    }
    resolve_user_types(keyspace, raw)
        .map_err(|error| invalid(format!("the types of {keyspace}"), error))
}

#[cfg(test)]
mod tests {
    use cql_schema::{Table, TableOptions, TabletOptions};
    use cql_types::{CqlType, WriteTime};

    use super::*;
    use crate::schema_rows::rows_of_keyspace;

    #[test]
    fn tablet_options_come_back_from_their_rows() {
        let asked = TabletOptions {
            min_count: Some(8),
            min_per_shard: Some(0.25),
            expected_gb: Some(1 << 40),
        };
        let of = |enabled, initial| Some(Tablets { enabled, initial });
        for (tablets, options) in [
            (None, asked),
            (of(false, None), TabletOptions::default()),
            (of(true, Some(4)), asked),
        ] {
            let options = TableOptions {
                tablets: options,
                ..TableOptions::default()
            };
            let table = Table::builder("k", "t")
                .partition_key("p", CqlType::Int)
                .options(options);
            let keyspace = Keyspace::new("k", KeyspaceKind::User, Replication::Simple { rf: 1 });
            let keyspace = Keyspace {
                tablets,
                ..keyspace
            }
            .with_table(table.build().unwrap());
            let rows = rows_of_keyspace(&keyspace, WriteTime(10))
                .into_mutations()
                .unwrap();
            let system_cache = SystemTableCache::default().with(&rows);
            let key = system_schema::keyspaces::Key {
                keyspace_name: "k".to_owned(),
            };
            let row = system_schema::keyspaces::read(&system_cache, &key)
                .unwrap()
                .unwrap();
            assert_eq!(load_keyspace(&system_cache, "k", row).unwrap(), keyspace);
        }
    }
}
