//! From the rows of `system_schema` to a table with its indexes and views.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::RowSelection;
use cql_schema::{
    Annotations, CdcOptions, Column, ColumnKind, ColumnNumber, Dependents, DroppedColumn, Index,
    IndexParts, Keyspace, RateLimit, Table, TableOptions, TableParts, TabletOptions, TombstoneGc,
    TransactionalMode, ViewParts, cdc, index_table,
};
use cql_types::{ComponentOrder, Partitioner, TableId, UdtType, Uuid, WriteTime, parse_type};
use node_env::ColdSort as _;
use system_tables::types::{ClusteringOrder, ColumnRole};
use system_tables::{system, system_schema};

use crate::annotation_rows::load_table_annotations;
use crate::cdc_rows::load_cdc_log;
use crate::column_rule_rows::load_column_rules;
use crate::dependent_rows::{mask_of, options_of_view};
use crate::load_error::{LoadError, invalid, non_negative};
use crate::schema_rows::RENAMES;
use crate::standby_rows::load_standby;
use crate::system_cache::SystemTableCache;

pub(crate) type UserTypes = BTreeMap<Arc<str>, Arc<UdtType>>;

/// A table, followed by its materialized views, the tables of its global indexes and its CDC log.
/// The rows of a log give nothing, because they are only there for drivers.
pub(crate) fn load_with_dependents(
    system_cache: &SystemTableCache,
    home: &Keyspace,
    row: system_schema::tables::Row,
) -> Result<Vec<Table>, LoadError> {
    let (keyspace, types) = (&*home.name, &home.types);
    let (id, name) = (TableId(row.id), row.table_name.clone());
    let full = || format!("table {keyspace}.{name}");
    let renames = match row.extensions.get(RENAMES) {
        None => 0,
        Some(bytes) => <[u8; 4]>::try_from(bytes.as_slice())
            .map(u32::from_be_bytes)
            .map_err(|_| invalid(full(), "its count of renames is no int"))?,
    };
    let Properties {
        version,
        partitioner,
        is_cdc_log,
        options,
    } = load_properties(system_cache, keyspace, row)?;
    if is_cdc_log {
        return Ok(Vec::new());
    }
    let numbers = Numbers::load(system_cache, keyspace, &name)?;
    let columns = load_columns(system_cache, keyspace, &name, types, &numbers)?;
    let mut dependents = load_indexes(system_cache, keyspace, &name, &columns)?;
    dependents.cdc_log = load_cdc_log(system_cache, keyspace, &name)?;
    dependents.standby = load_standby(system_cache, id)?.map(Arc::new);
    let key = system::messina_views::Key {
        keyspace_name: keyspace.to_owned(),
        table_name: name.clone(),
    };
    let views = system::messina_views::read(system_cache, &key)?.into_iter();
    let views: Vec<ViewParts> = views
        .map(|row| load_view(system_cache, keyspace, row))
        .collect::<Result<_, _>>()?;
    dependents.views.extend(views.iter().map(|view| view.id));
    let is_strongly_consistent = home.is_strongly_consistent || options.transactional_mode.is_on();
    let mut parts = TableParts {
        id,
        keyspace: Arc::from(keyspace),
        name: Arc::from(name.as_str()),
        version,
        partitioner,
        columns,
        next_column: numbers.next,
        dropped: load_dropped(system_cache, keyspace, &name, types, &numbers)?,
        options,
        dependents,
        view: None,
        is_strongly_consistent,
        renames,
    };
    load_column_rules(system_cache, &mut parts)?;
    load_table_annotations(system_cache, &mut parts)?;
    let base = Table::from_parts(parts).map_err(|error| invalid(full(), error))?;
    let mut tables = Vec::from_iter(
        base.indexes()
            .iter()
            .filter_map(|index| index_table(&base, index)),
    );
    for view in views {
        tables.push(
            view.into_table(&base)
                .map_err(|error| invalid(format!("a view of {}", full()), error))?,
        );
    }
    tables.extend(cdc::log_table(&base).map_err(|error| invalid(full(), error))?);
    tables.insert(0, base);
    Ok(tables)
}

fn load_indexes(
    system_cache: &SystemTableCache,
    keyspace: &str,
    table: &str,
    columns: &[Column],
) -> Result<Dependents, LoadError> {
    let key = system::messina_indexes::Key {
        keyspace_name: keyspace.to_owned(),
        table_name: table.to_owned(),
    };
    let Some((statics, rows)) = system::messina_indexes::read(system_cache, &key)? else {
        return Ok(Dependents::default());
    };
    let mut dependents = Dependents {
        next_index: non_negative(statics.next_number, || {
            format!("the next index number of {keyspace}.{table}")
        })?,
        ..Dependents::default()
    };
    for row in rows {
        let full = || format!("index {keyspace}.{}", row.index_name);
        let key = system_schema::indexes::Key {
            keyspace_name: keyspace.to_owned(),
        };
        let place = system_schema::indexes::Clustering {
            table_name: table.to_owned(),
            index_name: row.index_name.clone(),
        };
        let definition = system_schema::indexes::read_row(system_cache, &key, &place)?
            .ok_or_else(|| invalid(full(), "it has no definition"))?;
        let parts = IndexParts {
            name: Arc::from(definition.index_name),
            number: non_negative(row.number, full)?,
            is_local: row.is_local,
            options: definition.options,
            table: row.table_id.map(TableId),
        };
        dependents.views.extend(parts.table);
        dependents.indexes.push(
            Index::from_parts(parts, columns, &mut Vec::new())
                .map_err(|error| invalid(full(), error))?,
        );
    }
    Ok(dependents)
}

fn load_view(
    system_cache: &SystemTableCache,
    keyspace: &str,
    own: system::messina_views::Row,
) -> Result<ViewParts, LoadError> {
    let full = || format!("view {keyspace}.{}", own.view_name);
    let key = system_schema::views::Key {
        keyspace_name: keyspace.to_owned(),
    };
    let place = system_schema::views::Clustering {
        view_name: own.view_name.clone(),
    };
    let row = system_schema::views::read_row(system_cache, &key, &place)?
        .ok_or_else(|| invalid(full(), "it has no definition"))?;
    let key = system_schema::columns::Key {
        keyspace_name: keyspace.to_owned(),
    };
    let mut columns: Vec<_> =
        system_schema::columns::rows_by_table_name(system_cache, &key, &own.view_name)
            .collect::<Result<_, _>>()?;
    columns.cold_sort_by_key(|column| column.position);
    let of_role = |role| {
        let columns = columns.iter().filter(move |column| column.kind == role);
        columns.map(|column| {
            (
                Arc::from(column.column_name.as_str()),
                order_of(column.clustering_order),
            )
        })
    };
    let Properties {
        version, options, ..
    } = load_properties(system_cache, keyspace, options_of_view(&row))?;
    Ok(ViewParts {
        id: TableId(row.id),
        name: Arc::from(row.view_name),
        version,
        options,
        partition_key: of_role(ColumnRole::PartitionKey)
            .map(|(name, _)| name)
            .collect(),
        clustering: of_role(ColumnRole::Clustering).collect(),
        regulars: of_role(ColumnRole::Regular).map(|(name, _)| name).collect(),
        synchronous_updates: own.synchronous_updates,
        includes_all_columns: row.include_all_columns,
        where_clause: row.where_clause,
        selection: RowSelection::decode(&own.row_selection)
            .map_err(|error| invalid(full(), error))?
            .encode(),
    })
}

/// What tables and views store alike.
struct Properties {
    version: Uuid,
    partitioner: Partitioner,
    is_cdc_log: bool,
    options: TableOptions,
}

fn load_properties(
    system_cache: &SystemTableCache,
    keyspace: &str,
    row: system_schema::tables::Row,
) -> Result<Properties, LoadError> {
    let full = format!("table {keyspace}.{}", row.table_name);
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
    let is_cdc_log = class.as_deref() == Some(Partitioner::CDC_CLASS);
    let partitioner = match &class {
        Some(_) if is_cdc_log => Partitioner::CDC,
        None => Partitioner::default(),
        Some(class) => Partitioner::of_class(class)
            .ok_or_else(|| invalid(full.clone(), format!("unknown partitioner {class}")))?,
    };
    let default = TableOptions::default();
    let tombstone_gc = match row.extensions.get(TombstoneGc::NAME) {
        None => default.tombstone_gc,
        Some(bytes) => TombstoneGc::from_bytes(bytes)
            .ok_or_else(|| invalid(full.clone(), "unknown tombstone_gc"))?,
    };
    let mode = |name| match row.extensions.get(name) {
        None => Ok(TransactionalMode::Off),
        Some(bytes) => TransactionalMode::from_bytes(bytes)
            .ok_or_else(|| invalid(full.clone(), "unknown transactional_mode")),
    };
    let transactional_mode = mode(TransactionalMode::NAME)?;
    let pending_mode = mode(TransactionalMode::PENDING)?;
    let cdc = match row.extensions.get(CdcOptions::NAME) {
        None => default.cdc,
        Some(bytes) => {
            cdc::from_extension(bytes).ok_or_else(|| invalid(full.clone(), "unknown cdc"))?
        }
    };
    let option = |name: &str, value: i32| non_negative(value, || format!("{name} of {full}"));
    Ok(Properties {
        is_cdc_log,
        version: version.unwrap_or(row.id),
        partitioner,
        options: TableOptions {
            comment: row.comment,
            security_label: None,
            cdc,
            default_time_to_live: option("default_time_to_live", row.default_time_to_live)?,
            gc_grace_seconds: option("gc_grace_seconds", row.gc_grace_seconds)?,
            tombstone_gc,
            transactional_mode,
            pending_mode,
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
            // Older nodes gave a column that was added again a new number: the live one counts, else the one dropped last.
            let rank = |row: &system::messina_columns::Row| (!row.retired, row.void_until);
            let known = numbers.by_name.get(&row.column_name);
            if known.is_none_or(|known| rank(known) <= rank(&row)) {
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
        let ty = parse_type(&column.r#type, &resolve).map_err(|error| invalid(full(), error))?;
        let masks = system_schema::column_masks::Key {
            keyspace_name: keyspace.to_owned(),
        };
        let place = system_schema::column_masks::Clustering {
            table_name: table.to_owned(),
            column_name: column.column_name.clone(),
        };
        let mask = system_schema::column_masks::read_row(system_cache, &masks, &place)?;
        columns.push(Column {
            mask: mask
                .map(|row| mask_of(row, &ty, &resolve))
                .transpose()
                .map_err(|error| invalid(full(), error))?,
            number,
            void_until,
            constraints: Vec::new(),
            is_ttl: false,
            annotations: Annotations::default(),
            name: Arc::from(column.column_name),
            ty,
            kind,
            position: match kind {
                ColumnKind::PartitionKey | ColumnKind::Clustering => position(column.position)?,
                // Stored as -1: they have none.
                ColumnKind::Static | ColumnKind::Regular => 0,
            },
            order: order_of(column.clustering_order),
        });
    }
    Ok(columns)
}

fn order_of(order: ClusteringOrder) -> ComponentOrder {
    match order {
        ClusteringOrder::Desc => ComponentOrder::Desc,
        ClusteringOrder::Asc | ClusteringOrder::None => ComponentOrder::Asc,
    }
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
