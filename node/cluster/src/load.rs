//! From the rows of the group 0 and local tables to the state of the cluster: all of it, at boot.
//!
//! Stored values are checked here, and one that no version of the program writes is an error that names its object:
//! a number that was guessed instead would purge tombstones, or send rows to another shard.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use cql_schema::{
    Column, ColumnKind, ColumnNumber, DroppedColumn, Keyspace, KeyspaceKind, RateLimit,
    RawUserType, Replication, Schema, Table, TableOptions, TableParts, TabletOptions, Tablets,
    resolve_user_types,
};
use cql_types::{ComponentOrder, Partitioner, TableId, UdtType, Uuid, WriteTime, parse_type};
use node_auth::Access;
use rpds::RedBlackTreeMapSync;
use system_tables::types::{ClusteringOrder, ColumnRole};
use system_tables::{TableError, catalog, system, system_schema};

use crate::load_topology::{load_spaces, load_tablets, load_topology};
use crate::schema_rows::VNODES;
use crate::state::{ClusterState, LocalNode, SpaceAssignment};
use crate::system_cache::SystemTableCache;
use crate::system_keyspaces::shard_tables;
use crate::tablet::TabletMap;

/// Why the system tables of a node do not form a valid cluster state.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A table cannot be read, or has an invalid value.
    #[error(transparent)]
    Table(#[from] TableError),
    /// A stored object is invalid.
    #[error("invalid stored metadata for {name}: {detail}; restore the node from a backup")]
    Object {
        /// Its name, with the keyspace.
        name: String,
        /// The rule that its rows violate, for the operator.
        detail: String,
    },
}

pub(crate) fn invalid(name: impl Into<String>, detail: impl fmt::Display) -> LoadError {
    LoadError::Object {
        name: name.into(),
        detail: detail.to_string(),
    }
}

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
    let mut tablets = Vec::new();
    let mut spaces = RedBlackTreeMapSync::default();
    let users = schema
        .keyspaces()
        .filter(|keyspace| keyspace.kind == KeyspaceKind::User);
    for table in users.flat_map(|keyspace| keyspace.tables.values()) {
        tablets.push((table.id, load_tablets(&system_cache, table)?));
        spaces.insert_mut(table.id, load_spaces(&system_cache, table)?);
    }
    for (space, table) in shard_tables() {
        let partitioner = table.schema().partitioner;
        let map = TabletMap::of_shards(partitioner, local.host_id, local.shards);
        tablets.push((table.id(), map));
        spaces.insert_mut(table.id(), Arc::from([SpaceAssignment::whole(space)]));
    }
    Ok(ClusterState {
        version: 1,
        schema,
        local,
        topology: load_topology(&system_cache)?,
        access: Access::load(&*system_cache)?,
        tablets: tablets.into_iter().collect(),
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
    let key = system_schema::tables::Key {
        keyspace_name: name.to_owned(),
    };
    for row in system_schema::tables::read(system_cache, &key)? {
        let table = load_table(system_cache, name, row, &keyspace.types)?;
        keyspace = keyspace.with_table(table);
    }
    Ok(keyspace)
}

/// A keyspace without its tables and types.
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
    let scylla = system_schema::scylla_keyspaces::Key {
        keyspace_name: name.to_owned(),
    };
    let scylla = system_schema::scylla_keyspaces::read(system_cache, &scylla)?;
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

/// A number that is stored with a sign and never has one.
pub(crate) fn non_negative(value: i32, what: impl Fn() -> String) -> Result<u32, LoadError> {
    u32::try_from(value).map_err(|_| invalid(what(), format!("{value} is negative")))
}

pub(crate) type UserTypes = BTreeMap<Arc<str>, Arc<UdtType>>;

pub(crate) fn load_table(
    system_cache: &SystemTableCache,
    keyspace: &str,
    row: system_schema::tables::Row,
    types: &UserTypes,
) -> Result<Table, LoadError> {
    let full = format!("table {keyspace}.{}", row.table_name);
    let numbers = Numbers::load(system_cache, keyspace, &row.table_name)?;
    let columns = load_columns(system_cache, keyspace, &row.table_name, types, &numbers)?;
    let dropped = load_dropped(system_cache, keyspace, &row.table_name, types, &numbers)?;
    let scylla = system_schema::scylla_tables::read_row(
        system_cache,
        &system_schema::scylla_tables::Key {
            keyspace_name: keyspace.to_owned(),
        },
        &system_schema::scylla_tables::Clustering {
            table_name: row.table_name.clone(),
        },
    )?;
    let version = scylla.as_ref().and_then(|row| row.version);
    let large_data_guardrails_enabled = scylla
        .as_ref()
        .and_then(|row| row.large_data_guardrails_enabled)
        == Some(true);
    let tablets = scylla.as_ref().and_then(|row| row.tablets.as_ref());
    let mut faults = Vec::new();
    let tablets = tablets.map(|map| TabletOptions::from_map(map, &mut faults));
    if let Some(fault) = faults.first() {
        return Err(invalid(full, fault));
    }
    let class = scylla.and_then(|row| row.partitioner);
    let partitioner = match &class {
        None => Partitioner::default(),
        Some(class) => Partitioner::of_class(class)
            .ok_or_else(|| invalid(full.clone(), format!("unknown partitioner {class}")))?,
    };
    let default = TableOptions::default();
    let option = |name: &str, value: i32| non_negative(value, || format!("{name} of {full}"));
    Table::from_parts(TableParts {
        id: TableId(row.id),
        keyspace: Arc::from(keyspace),
        name: Arc::from(row.table_name),
        version: version.unwrap_or(row.id),
        partitioner,
        columns,
        next_column: numbers.next,
        dropped,
        options: TableOptions {
            comment: row.comment,
            default_time_to_live: option("default_time_to_live", row.default_time_to_live)?,
            gc_grace_seconds: option("gc_grace_seconds", row.gc_grace_seconds)?,
            bloom_filter_fp_chance: row.bloom_filter_fp_chance,
            caching: row.caching,
            compaction: row.compaction,
            compression: row.compression,
            crc_check_chance: row.crc_check_chance,
            speculative_retry: row.speculative_retry,
            // Rows of older versions lack these.
            additional_write_policy: row
                .additional_write_policy
                .unwrap_or(default.additional_write_policy),
            read_repair: row.read_repair.unwrap_or(default.read_repair),
            allow_auto_snapshot: row
                .allow_auto_snapshot
                .unwrap_or(default.allow_auto_snapshot),
            incremental_backups: row
                .incremental_backups
                .unwrap_or(default.incremental_backups),
            memtable_flush_period_in_ms: option(
                "memtable_flush_period_in_ms",
                row.memtable_flush_period_in_ms,
            )?,
            min_index_interval: option("min_index_interval", row.min_index_interval)?,
            max_index_interval: option("max_index_interval", row.max_index_interval)?,
            large_data_guardrails_enabled,
            tablets: tablets.unwrap_or_default(),
            rate_limit: row
                .extensions
                .get(RateLimit::NAME)
                .map(|bytes| RateLimit::from_bytes(bytes))
                .unwrap_or_default(),
        },
    })
    .map_err(|error| invalid(full, error))
}

/// The numbers of a table's columns, live and dropped, by name.
struct Numbers {
    next: u16,
    by_name: BTreeMap<String, system::messina_columns::Row>,
}

impl Numbers {
    fn load(
        system_cache: &SystemTableCache,
        keyspace: &str,
        table: &str,
    ) -> Result<Self, LoadError> {
        let key = system::messina_columns::Key {
            keyspace_name: keyspace.to_owned(),
            table_name: table.to_owned(),
        };
        let mut numbers = Self {
            next: 0,
            by_name: BTreeMap::new(),
        };
        let Some((statics, rows)) = system::messina_columns::read(system_cache, &key)? else {
            return Ok(numbers);
        };
        numbers.next = u16::try_from(statics.next_number).map_err(|_| {
            let full = format!("table {keyspace}.{table}");
            invalid(full, "the next column number does not fit in 16 bits")
        })?;
        for row in rows {
            // Older nodes gave a column that was added again a new number: the live one counts, else the last.
            let is_live = |known: &system::messina_columns::Row| !known.retired;
            if !(row.retired && numbers.by_name.get(&row.column_name).is_some_and(is_live)) {
                numbers.by_name.insert(row.column_name.clone(), row);
            }
        }
        Ok(numbers)
    }

    fn of(&self, column: &str) -> Option<(ColumnNumber, &system::messina_columns::Row)> {
        let row = self.by_name.get(column)?;
        Some((ColumnNumber(u16::try_from(row.number).ok()?), row))
    }
}

fn load_columns(
    system_cache: &SystemTableCache,
    keyspace: &str,
    table: &str,
    types: &UserTypes,
    numbers: &Numbers,
) -> Result<Vec<Column>, LoadError> {
    let full = || format!("table {keyspace}.{table}");
    let position = |position: i32| {
        u16::try_from(position)
            .map_err(|_| invalid(full(), format!("a key column has position {position}")))
    };
    let resolve = |name: &str| types.get(name).cloned();
    let key = system_schema::columns::Key {
        keyspace_name: keyspace.to_owned(),
    };
    let mut columns = Vec::new();
    for column in system_schema::columns::rows_by_table_name(system_cache, &key, table) {
        let column = column?;
        let kind = kind_of(column.kind);
        let (number, void_until) = match kind {
            ColumnKind::PartitionKey | ColumnKind::Clustering => (ColumnNumber::KEY, None),
            ColumnKind::Static | ColumnKind::Regular => numbers
                .of(&column.column_name)
                .filter(|(_, row)| !row.retired)
                .map(|(number, row)| (number, row.void_until.map(WriteTime)))
                .ok_or_else(|| {
                    let why = format!("column {} has no number", column.column_name);
                    invalid(full(), why)
                })?,
        };
        columns.push(Column {
            number,
            void_until,
            name: Arc::from(column.column_name),
            ty: parse_type(&column.r#type, &resolve).map_err(|error| invalid(full(), error))?,
            kind,
            position: match kind {
                ColumnKind::PartitionKey | ColumnKind::Clustering => position(column.position)?,
                // Stored as -1: they have none.
                ColumnKind::Static | ColumnKind::Regular => 0,
            },
            order: match column.clustering_order {
                ClusteringOrder::Desc => ComponentOrder::Desc,
                ClusteringOrder::Asc | ClusteringOrder::None => ComponentOrder::Asc,
            },
        });
    }
    Ok(columns)
}

fn kind_of(role: ColumnRole) -> ColumnKind {
    match role {
        ColumnRole::PartitionKey => ColumnKind::PartitionKey,
        ColumnRole::Clustering => ColumnKind::Clustering,
        ColumnRole::Static => ColumnKind::Static,
        ColumnRole::Regular => ColumnKind::Regular,
    }
}

fn load_dropped(
    system_cache: &SystemTableCache,
    keyspace: &str,
    table: &str,
    types: &UserTypes,
    numbers: &Numbers,
) -> Result<Vec<DroppedColumn>, LoadError> {
    let full = || format!("table {keyspace}.{table}");
    let resolve = |name: &str| types.get(name).cloned();
    let key = system_schema::dropped_columns::Key {
        keyspace_name: keyspace.to_owned(),
    };
    let mut dropped = Vec::new();
    for column in system_schema::dropped_columns::rows_by_table_name(system_cache, &key, table) {
        let column = column?;
        let (number, row) = numbers.of(&column.column_name).ok_or_else(|| {
            let why = format!("the dropped column {} has no number", column.column_name);
            invalid(full(), why)
        })?;
        dropped.push(DroppedColumn {
            name: Arc::from(column.column_name),
            ty: parse_type(&column.r#type, &resolve).map_err(|error| invalid(full(), error))?,
            kind: column.kind.map_or(ColumnKind::Regular, kind_of),
            number,
            // Without an exact time the whole millisecond counts, so that nothing that was dropped comes back.
            dropped_at: WriteTime(row.void_until.unwrap_or_else(|| {
                column
                    .dropped_time
                    .0
                    .saturating_mul(1_000)
                    .saturating_add(999)
            })),
        });
    }
    Ok(dropped)
}

#[cfg(test)]
mod tests {
    use cql_types::CqlType;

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
