//! CREATE and DROP TABLE.

use std::sync::Arc;

use cql_types::{ComponentOrder, CqlType, Partitioner, TableId, is_reversed};

use super::cdc_log::{check_not_log, drop_log, follow_option};
use super::column_rules::{check_constraints, check_ttl_column, checked_mask};
use super::transaction::{TableChange, Transaction, table_error};
use crate::annotation::Annotations;
use crate::change::{ColumnDefinition, CreateTable, DropTable};
use crate::column::{Column, ColumnKind, ColumnNumber};
use crate::delta::Delta;
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::names;
use crate::options::{TableOptions, TombstoneGc, TransactionalMode};
use crate::staging::is_staging_name;
use crate::table::{Dependents, Table, TableParts};
use crate::types;

/// Most columns of a table at one time.
pub(super) const MAX_COLUMNS: usize = 8_192;

pub(super) const NOT_COMPACT: &str =
    "COMPACT STORAGE has no effect: the table is created as a regular table with the same columns";

pub(super) fn create(
    create: &CreateTable,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let keyspace = Arc::clone(transaction.keyspace(&create.keyspace)?);
    if keyspace.tables.contains_key(create.name.as_str()) {
        return if create.if_not_exists {
            Ok(transaction.nothing())
        } else {
            Err(SchemaError::table_exists(&create.keyspace, &create.name))
        };
    }
    // A node takes such a name only from a restore.
    if !is_staging_name(&create.name) {
        names::check_table(&create.name)?;
    }
    let (columns, options) = match &create.like {
        None => (columns(create, &keyspace)?, TableOptions::default()),
        Some((home, name)) => {
            let Some(model) = find(transaction.keyspace(home)?, name, false)? else {
                unreachable!("a missing table is an error")
            };
            check_not_log(model, "create a table like")?;
            let mut options = model.options.clone();
            options.pending_mode = TransactionalMode::Off;
            options
                .security_label
                .take_if(|_| !create.copies.security_labels);
            (columns_like(model, create, &keyspace)?, options)
        }
    };
    let mut altered = options.with(
        &create.properties,
        transaction.proposer.supports_table_options(),
    )?;
    let names_chance = create
        .properties
        .iter()
        .any(|(name, _)| name == "bloom_filter_fp_chance");
    let class = altered.options.compaction.get("class");
    // The default of Cassandra depends on it.
    if create.like.is_none()
        && !names_chance
        && class.is_some_and(|class| class.ends_with("LeveledCompactionStrategy"))
    {
        altered.options.bloom_filter_fp_chance =
            cql_spec::options::defaults::LEVELED_BLOOM_FILTER_FP_CHANCE;
    }
    altered
        .warnings
        .extend(create.is_compact.then(|| NOT_COMPACT.to_owned()));
    let by_bytes = columns
        .iter()
        .filter(|column| column.kind == ColumnKind::Clustering && column.ty.contains_custom());
    altered.warnings.extend(by_bytes.map(|column| {
        format!(
            "{} has a custom type, and is ordered by its bytes",
            column.name
        )
    }));
    let is_strongly_consistent = is_strongly_consistent(&keyspace, &altered.options)?;
    let id = new_id(altered.id, transaction)?;
    let next_column = columns
        .iter()
        .filter(|column| column.number != ColumnNumber::KEY)
        .count();
    let mut table = Table::from_parts(TableParts {
        id,
        keyspace: Arc::clone(&keyspace.name),
        name: Arc::from(create.name.as_str()),
        version: transaction.proposer.version(),
        partitioner: Partitioner::default(),
        columns,
        // There are MAX_COLUMNS at most.
        next_column: u16::try_from(next_column).unwrap_or(u16::MAX),
        dropped: Vec::new(),
        options: altered.options,
        dependents: Dependents::default(),
        view: None,
        is_strongly_consistent,
        // Clients may still have the paging states and result columns of the table that had this name.
        renames: u32::from(
            transaction
                .proposer
                .was_renamed(&keyspace.name, &create.name),
        ),
    })
    .map_err(|error| table_error(&error))?;
    check_counters(&table)?;
    check_constraints(&table)?;
    check_ttl_column(&table)?;
    check_tombstone_gc(&table, &table)?;
    follow_option(None, &mut table, transaction);
    let mut delta = transaction.change_tables(&keyspace, table.version, vec![table.into()]);
    delta.warnings = altered.warnings;
    Ok(delta)
}

/// Whether the tablets of a new table get Raft groups.
fn is_strongly_consistent(
    keyspace: &Keyspace,
    options: &TableOptions,
) -> Result<bool, SchemaError> {
    let is_transactional = options.transactional_mode.is_on();
    if is_transactional {
        check_tablets(keyspace)?;
    }
    Ok(is_transactional || keyspace.is_strongly_consistent)
}

/// Only tablets have Raft groups.
pub(super) fn check_tablets(keyspace: &Keyspace) -> Result<(), SchemaError> {
    if keyspace.uses_vnodes() {
        return Err(SchemaError::config(format!(
            "Transactions need tablets, and keyspace {} uses vnodes",
            keyspace.name
        ))
        .at(TransactionalMode::NAME)
        .help("create the table in a keyspace without tablets = {'enabled': false}"));
    }
    Ok(())
}

/// The id of a new table or view: that of `WITH ID`, or a fresh one.
pub(super) fn new_id(
    given: Option<TableId>,
    transaction: &mut Transaction<'_>,
) -> Result<TableId, SchemaError> {
    let Some(id) = given else {
        return Ok(transaction.proposer.table_id());
    };
    match transaction.schema.table_by_id(id) {
        None => Ok(id),
        Some(other) => Err(SchemaError::invalid(format!(
            "The id {id} belongs to table {}.{}",
            other.keyspace, other.name
        ))
        .at("id")),
    }
}

/// Counters are written in another way than all other cells, and cannot expire.
pub(super) fn check_counters(table: &Table) -> Result<(), SchemaError> {
    if !table.is_counter() {
        return Ok(());
    }
    let mut cells = table.statics().iter().chain(table.regulars());
    if let Some(other) = cells.find(|column| column.ty != CqlType::Counter) {
        return Err(SchemaError::invalid(
            "Cannot mix counter and non counter columns in the same table",
        )
        .at(&other.name)
        .help("keep the counters in a table of their own"));
    }
    if table.options.default_time_to_live > 0 {
        return Err(SchemaError::invalid(
            "Cannot set default_time_to_live on a table with counters",
        )
        .at("default_time_to_live"));
    }
    Ok(())
}

/// A replica that has missed entries of the Raft log copies the rows of another, and must find the tombstones among them.
pub(super) fn check_tombstone_gc(base: &Table, table: &Table) -> Result<(), SchemaError> {
    if !base.needs_raft_groups() || table.options.tombstone_gc.awaits_repair() {
        return Ok(());
    }
    Err(SchemaError::config(
        "A strongly consistent table purges tombstones only after a repair: a replica that was down could bring deleted rows back",
    )
    .at(TombstoneGc::NAME)
    .help("leave tombstone_gc out, or write tombstone_gc = {'mode': 'repair'}"))
}

/// The columns of another table, as if they were written here: user types are those of the new table's keyspace.
fn columns_like(
    model: &Table,
    create: &CreateTable,
    keyspace: &Keyspace,
) -> Result<Vec<Column>, SchemaError> {
    let names = |columns: &[Column]| {
        columns
            .iter()
            .map(|column| column.name.to_string())
            .collect()
    };
    let mut written = CreateTable {
        columns: model
            .columns()
            .iter()
            .map(|column| ColumnDefinition {
                name: column.name.to_string(),
                ty: column.ty.to_string(),
                is_static: column.kind == ColumnKind::Static,
                mask: column.mask.as_deref().cloned(),
                constraints: column.constraints.clone(),
                is_ttl: column.is_ttl,
            })
            .collect(),
        partition_key: names(model.partition_key()),
        clustering: names(model.clustering()),
        ..create.clone()
    };
    if written.clustering_order.is_empty() {
        written.clustering_order = model
            .clustering()
            .iter()
            .map(|column| (column.name.to_string(), column.order))
            .collect();
    }
    let mut copies = columns(&written, keyspace)?;
    for (copy, column) in copies.iter_mut().zip(model.columns()) {
        let Annotations {
            comment,
            security_label,
        } = column.annotations.clone();
        copy.annotations = Annotations {
            comment: comment.filter(|_| create.copies.comments),
            security_label: security_label.filter(|_| create.copies.security_labels),
        };
    }
    Ok(copies)
}

/// All columns, with their kinds, positions, orders and numbers.
fn columns(create: &CreateTable, keyspace: &Keyspace) -> Result<Vec<Column>, SchemaError> {
    let table = create.name.as_str();
    if create.columns.len() > MAX_COLUMNS {
        return Err(SchemaError::invalid(format!(
            "A table may have at most {MAX_COLUMNS} columns"
        )));
    }
    check_key(create)?;
    let orders = clustering_orders(create)?;
    let mut columns: Vec<Column> = Vec::with_capacity(create.columns.len());
    let mut names: Vec<&str> = create
        .columns
        .iter()
        .map(|column| column.name.as_str())
        .collect();
    names.sort_unstable();
    if let Some([name, _]) = names
        .windows(2)
        .find(|pair| matches!(pair, [a, b] if a == b))
    {
        return Err(SchemaError::invalid(format!(
            "Duplicate column '{name}' declaration for table '{table}'"
        ))
        .at(name));
    }
    let mut next_column = 0u16;
    for definition in &create.columns {
        let (name, ty) = read_column(definition, keyspace)?;
        let position = |names: &[String]| {
            names
                .iter()
                .zip(0u16..)
                .find(|(key, _)| **key == *name)
                .map(|(_, at)| at)
        };
        let (kind, position) = if let Some(position) = position(&create.partition_key) {
            (ColumnKind::PartitionKey, position)
        } else if let Some(position) = position(&create.clustering) {
            (ColumnKind::Clustering, position)
        } else if definition.is_static {
            (ColumnKind::Static, 0)
        } else {
            (ColumnKind::Regular, 0)
        };
        let (number, order) = match kind {
            ColumnKind::PartitionKey | ColumnKind::Clustering => {
                if definition.is_static {
                    return Err(SchemaError::invalid(format!(
                        "Static column '{name}' cannot be part of the PRIMARY KEY"
                    ))
                    .at(&name));
                }
                types::check_key_column(&ty, &name)?;
                let order = match orders.get(usize::from(position)) {
                    Some(_) if kind == ColumnKind::PartitionKey => ComponentOrder::Asc,
                    Some(_) if is_reversed(&definition.ty) => ComponentOrder::Desc,
                    order => order.copied().unwrap_or(ComponentOrder::Asc),
                };
                (ColumnNumber::KEY, order)
            }
            ColumnKind::Static | ColumnKind::Regular => {
                types::check_cell_column(&ty, &name)?;
                let number = ColumnNumber(next_column);
                next_column += 1;
                (number, ComponentOrder::Asc)
            }
        };
        if kind == ColumnKind::Static && create.clustering.is_empty() {
            return Err(static_without_clustering(&name));
        }
        columns.push(Column {
            mask: checked_mask(definition.mask.as_ref(), &ty, keyspace)?,
            constraints: definition.constraints.clone(),
            is_ttl: definition.is_ttl,
            annotations: Annotations::default(),
            name,
            ty,
            kind,
            number,
            position,
            order,
            void_until: None,
        });
    }
    Ok(columns)
}

/// Name and type of a new column.
pub(super) fn read_column(
    definition: &ColumnDefinition,
    keyspace: &Keyspace,
) -> Result<(Arc<str>, CqlType), SchemaError> {
    names::check_column(&definition.name)?;
    let ty = types::resolve(&definition.ty, &keyspace.name, &keyspace.types)?;
    Ok((Arc::from(definition.name.as_str()), ty))
}

pub(super) fn static_without_clustering(column: &str) -> SchemaError {
    SchemaError::invalid(
        "Static columns are only useful (and thus allowed) if the table has at least one clustering column",
    )
    .at(column)
}

/// Every column of the key is declared, and named once.
fn check_key(create: &CreateTable) -> Result<(), SchemaError> {
    let table = create.name.as_str();
    if create.partition_key.is_empty() {
        return Err(SchemaError::invalid(format!(
            "No PRIMARY KEY specified for table '{table}' (exactly one required)"
        ))
        .at(table));
    }
    let mut seen: Vec<&str> = Vec::new();
    for key in create.partition_key.iter().chain(&create.clustering) {
        let declared = || create.columns.iter().map(|column| column.name.as_str());
        if !declared().any(|name| name == key) {
            return Err(SchemaError::invalid(format!(
                "Unknown column '{key}' referenced in PRIMARY KEY for table '{table}'"
            ))
            .at(key)
            .did_you_mean(key, declared()));
        }
        if seen.contains(&key.as_str()) {
            return Err(SchemaError::invalid(format!(
                "Duplicate column '{key}' in PRIMARY KEY clause for table '{table}'"
            ))
            .at(key));
        }
        seen.push(key);
    }
    Ok(())
}

/// The order of each clustering column. Those that are written are the first ones, in key order; the rest ascends.
fn clustering_orders(create: &CreateTable) -> Result<Vec<ComponentOrder>, SchemaError> {
    let written = &create.clustering_order;
    for (index, (name, _)) in written.iter().enumerate() {
        if !create.clustering.contains(name) {
            return Err(SchemaError::invalid(format!(
                "Only clustering key columns can be defined in CLUSTERING ORDER directive: {name} is not one"
            ))
            .at(name)
            .did_you_mean(name, create.clustering.iter().map(String::as_str)));
        }
        if written.iter().take(index).any(|(other, _)| other == name) {
            return Err(SchemaError::invalid(format!(
                "Duplicate column '{name}' in CLUSTERING ORDER BY clause for table '{}'",
                create.name
            ))
            .at(name));
        }
    }
    let in_order = written
        .iter()
        .zip(&create.clustering)
        .all(|((name, _), column)| name == column);
    if !in_order {
        return Err(SchemaError::invalid(
            "CLUSTERING ORDER BY must list a prefix of the clustering columns, in primary key order",
        )
        .help(format!("the key has {}", create.clustering.join(", "))));
    }
    let written = written.iter().map(|(_, order)| *order);
    let rest = std::iter::repeat(ComponentOrder::Asc);
    Ok(written.chain(rest).take(create.clustering.len()).collect())
}

pub(super) fn drop_table(
    drop: &DropTable,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(keyspace) = transaction
        .keyspace_if(&drop.keyspace, drop.if_exists)?
        .cloned()
    else {
        return Ok(transaction.nothing());
    };
    let Some(table) = find(&keyspace, &drop.name, drop.if_exists)? else {
        return Ok(transaction.nothing());
    };
    if table.view.is_some() {
        return Err(SchemaError::invalid(
            "Cannot use DROP TABLE on a materialized view. Please use DROP MATERIALIZED VIEW instead.",
        )
        .at(&drop.name));
    }
    if table.is_cdc_log() {
        return drop_log(&keyspace, table, transaction);
    }
    let (indexes, views): (Vec<_>, Vec<_>) = transaction
        .schema
        .views_of(table)
        .partition(|view| view.is_index());
    if !views.is_empty() {
        let names = Vec::from_iter(views.iter().map(|view| &*view.name)).join(", ");
        return Err(SchemaError::invalid(format!(
            "Cannot drop a table when materialized views still depend on it ({names})"
        ))
        .at(&drop.name));
    }
    let dropped = indexes
        .into_iter()
        .chain([table])
        .cloned()
        .map(TableChange::Drop)
        .collect();
    let version = transaction.proposer.version();
    Ok(transaction.change_tables(&keyspace, version, dropped))
}

/// The table of that name; `None` if the statement says that it may be missing.
pub(super) fn find<'a>(
    keyspace: &'a Keyspace,
    name: &str,
    if_exists: bool,
) -> Result<Option<&'a Arc<Table>>, SchemaError> {
    match keyspace.table(name) {
        None if if_exists => Ok(None),
        Some(table) => Ok(Some(table)),
        None => Err(SchemaError::invalid(format!(
            "Table '{}.{name}' doesn't exist",
            keyspace.name
        ))
        .at(name)
        .did_you_mean(name, keyspace.table_names())),
    }
}

pub(super) fn no_column(table: &Table, name: &str) -> SchemaError {
    SchemaError::invalid(format!(
        "Column {name} was not found in table '{}.{}'",
        table.keyspace, table.name
    ))
    .at(name)
    .did_you_mean(name, table.columns().iter().map(|column| &*column.name))
}
