//! CREATE, ALTER and DROP MATERIALIZED VIEW.

use std::sync::Arc;

use cql_types::{ComponentOrder, CqlType};

use super::cdc_log::check_not_log;
use super::table::{check_tombstone_gc, new_id};
use super::transaction::{TableChange, Transaction, table_error};
use crate::change::{AlterView, CreateView, DropView, Properties};
use crate::column::{Column, ColumnKind};
use crate::delta::Delta;
use crate::derived::ViewParts;
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::options::{AlteredOptions, Reader, TableOptions};
use crate::table::Table;
use crate::{names, types};

/// Most materialized views of a table: all their updates of one write share a commit log frame.
const MAX_VIEWS: usize = 64;

const SYNCHRONOUS_UPDATES: &str = "synchronous_updates";

pub(super) fn create(
    create: &CreateView,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let (keyspace, name) = (
        Arc::clone(transaction.keyspace(&create.keyspace)?),
        create.name.as_str(),
    );
    match keyspace.table(name) {
        Some(table) if table.view.is_none() => {
            return Err(SchemaError::invalid(format!(
                "Cannot create materialized view '{name}' - a table with the same name already exists"
            ))
            .at(name));
        }
        Some(_) if create.if_not_exists => return Ok(transaction.nothing()),
        Some(_) => return Err(SchemaError::table_exists(&create.keyspace, name)),
        None => names::check_table(name)?,
    }
    let Some(base) = transaction.schema.table_by_id(create.base).cloned() else {
        return Err(SchemaError::invalid(format!(
            "The base table of '{name}' was dropped"
        )));
    };
    check_names(create, &base)?;
    check_base(&base, transaction)?;
    let key = key_columns(create, &base)?;
    let regulars = regulars(create, &base, &key)?;
    let clustering = clustering(create, &key)?;
    let (altered, synchronous_updates) =
        options(&TableOptions::default(), &create.properties, transaction)?;
    let mut base_parts = base.to_parts();
    let parts = ViewParts {
        id: new_id(altered.id, transaction)?,
        name: Arc::from(name),
        version: transaction.proposer.version(),
        options: altered.options,
        partition_key: create
            .partition_key
            .iter()
            .map(|name| Arc::from(name.as_str()))
            .collect(),
        clustering,
        regulars,
        synchronous_updates: synchronous_updates.unwrap_or(true),
        includes_all_columns: create.columns.as_ref().is_none_or(Vec::is_empty),
        where_clause: create.where_clause.clone(),
        selection: create.selection.clone(),
    };
    let version = parts.version;
    base_parts.version = version;
    base_parts.dependents.views.push(parts.id);
    let base = Table::from_parts(base_parts).map_err(|error| table_error(&error))?;
    let view = parts.into_table(&base)?;
    check_strong(&base, &view)?;
    Ok(Delta {
        warnings: altered.warnings,
        ..transaction.change_tables(&keyspace, version, vec![base.into(), view.into()])
    })
}

/// The statement may have been compiled before a rename, and would then select by other columns than it names.
fn check_names(create: &CreateView, base: &Table) -> Result<(), SchemaError> {
    let mut restricted = create.restricted.iter();
    if *base.name == *create.base_name
        && restricted.all(|(name, id)| base.column(name).is_some_and(|one| one.id() == *id))
    {
        return Ok(());
    }
    Err(SchemaError::invalid(format!(
        "The base table of '{}' has just been renamed, or a column of it renamed or dropped",
        create.name
    ))
    .help("check the names, and run the statement again"))
}

fn check_base(base: &Table, transaction: &Transaction<'_>) -> Result<(), SchemaError> {
    check_not_log(base, "create a materialized view of")?;
    let why = if base.is_counter() {
        "Materialized views are not supported on counter tables".to_owned()
    } else if base.view.is_some() {
        "Materialized views cannot be created against other materialized views".to_owned()
    } else if base.options.gc_grace_seconds == 0 {
        format!(
            "Cannot create a materialized view for base table '{}' with gc_grace_seconds of 0, since this value is used to TTL undelivered updates.",
            base.name
        )
    } else if transaction
        .schema
        .views_of(base)
        .filter(|view| !view.is_index())
        .count()
        >= MAX_VIEWS
    {
        format!("A table may have at most {MAX_VIEWS} materialized views")
    } else {
        return Ok(());
    };
    Err(SchemaError::invalid(why).at(&base.name))
}

/// Checks a view against the rules of strongly consistent tables, if its table is one or is to become one.
pub(super) fn check_strong(base: &Table, view: &Table) -> Result<(), SchemaError> {
    let is_deferred = view
        .view
        .as_ref()
        .is_some_and(|view| !view.synchronous_updates);
    if base.needs_raft_groups() && is_deferred {
        return Err(SchemaError::invalid(
            "The view of a strongly consistent table is updated in the transaction of each write",
        )
        .at(SYNCHRONOUS_UPDATES)
        .help("leave synchronous_updates out"));
    }
    check_tombstone_gc(base, view)?;
    check_strong_key(base, view)
}

/// A strongly consistent view has exactly one row for each base row, so both tables must tell the same keys apart.
fn check_strong_key(base: &Table, view: &Table) -> Result<(), SchemaError> {
    let has_moved = |column: &&Column| {
        column.is_key()
            && column.ty.any(&|part| *part == CqlType::Decimal)
            && view
                .column(&column.name)
                .is_some_and(|own| own.kind != column.kind)
    };
    match base.columns().iter().find(has_moved) {
        Some(column) if base.needs_raft_groups() => Err(SchemaError::invalid(format!(
            "The view of a strongly consistent table cannot move the decimal column {} between partition key and clustering key: 9.5 and 9.50 are two partition keys, but one clustering key",
            column.name
        ))
        .at(&column.name)
        .help("keep it in the same part of the key, or create an index")),
        Some(_) | None => Ok(()),
    }
}

fn base_column<'t>(base: &'t Table, name: &str, view: &str) -> Result<&'t Column, SchemaError> {
    match base.column(name) {
        Some(column) if column.kind == ColumnKind::Static => Err(SchemaError::invalid(format!(
            "Cannot include static column '{name}' in materialized view '{view}'"
        ))
        .at(name)),
        Some(column) => Ok(column),
        None => Err(SchemaError::invalid(format!(
            "Unknown column '{name}' referenced in materialized view '{view}'"
        ))
        .at(name)
        .did_you_mean(name, base.columns().iter().map(|column| &*column.name))),
    }
}

/// The base columns of the view's primary key.
fn key_columns<'t>(create: &CreateView, base: &'t Table) -> Result<Vec<&'t Column>, SchemaError> {
    let view = create.name.as_str();
    let mut key: Vec<&Column> = Vec::new();
    for name in create.partition_key.iter().chain(&create.clustering) {
        let column = base_column(base, name, view)?;
        if key.contains(&column) {
            return Err(SchemaError::invalid(format!(
                "Duplicate column '{name}' in PRIMARY KEY clause for materialized view '{view}'"
            ))
            .at(name));
        }
        types::check_key_column(&column.ty, name)?;
        key.push(column);
    }
    let list = |columns: &mut dyn Iterator<Item = &Column>| {
        Vec::from_iter(columns.map(|column| &*column.name)).join(", ")
    };
    let missing = list(
        &mut base
            .columns()
            .iter()
            .filter(|column| column.is_key() && !key.contains(column)),
    );
    let cells = || key.iter().copied().filter(|column| !column.is_key());
    let unrestricted = list(
        &mut key
            .iter()
            .copied()
            .filter(|column| !create.restricted.iter().any(|(_, id)| *id == column.id())),
    );
    let why = if !missing.is_empty() {
        format!(
            "Cannot create materialized view '{view}' without primary key columns {missing} from base table '{}'",
            base.name
        )
    } else if cells().count() > 1 {
        format!(
            "Cannot include more than one non-primary key column in materialized view primary key (got {})",
            list(&mut cells())
        )
    } else if !unrestricted.is_empty() {
        format!(
            "Primary key columns {unrestricted} must be restricted with 'IS NOT NULL' or otherwise"
        )
    } else {
        return Ok(key);
    };
    Err(SchemaError::invalid(why))
}

/// The selected columns outside the key, whose columns are always included.
fn regulars(
    create: &CreateView,
    base: &Table,
    key: &[&Column],
) -> Result<Vec<Arc<str>>, SchemaError> {
    let mut names: Vec<&str> = match &create.columns {
        Some(names) if names.is_empty() => {
            base.regulars().iter().map(|column| &*column.name).collect()
        }
        Some(names) => names.iter().map(String::as_str).collect(),
        None => base.columns().iter().map(|column| &*column.name).collect(),
    };
    names.sort_unstable();
    names.dedup();
    let mut regulars = Vec::new();
    for name in names {
        let column = base_column(base, name, &create.name)?;
        regulars.extend((!key.contains(&column)).then(|| Arc::clone(&column.name)));
    }
    Ok(regulars)
}

/// Without CLUSTERING ORDER BY, a column keeps the order that it has in the base table.
fn clustering(
    create: &CreateView,
    key: &[&Column],
) -> Result<Vec<(Arc<str>, ComponentOrder)>, SchemaError> {
    let written = &create.clustering_order;
    if written.len() > create.clustering.len()
        || written
            .iter()
            .zip(&create.clustering)
            .any(|((name, _), column)| name != column)
    {
        return Err(SchemaError::invalid(
            "Clustering key columns must exactly match columns in CLUSTERING ORDER BY directive",
        )
        .help(format!("the key has {}", create.clustering.join(", "))));
    }
    let columns = key.iter().skip(create.partition_key.len()).enumerate();
    let order =
        |at: usize, column: &Column| written.get(at).map_or(column.order, |(_, order)| *order);
    Ok(columns
        .map(|(at, column)| (Arc::clone(&column.name), order(at, column)))
        .collect())
}

/// The table options after `properties`, and `synchronous_updates` if it is among them.
fn options(
    before: &TableOptions,
    properties: &Properties,
    transaction: &Transaction<'_>,
) -> Result<(AlteredOptions, Option<bool>), SchemaError> {
    let synchronous = Reader::all(properties)?
        .into_iter()
        .find(|property| property.name == SYNCHRONOUS_UPDATES);
    let others = Vec::from_iter(
        properties
            .iter()
            .filter(|(name, _)| name != SYNCHRONOUS_UPDATES)
            .cloned(),
    );
    let altered = before.with(&others, transaction.proposer.supports_table_options())?;
    altered.check_same_mode(before)?;
    if altered.options.cdc.enabled {
        return Err(
            SchemaError::invalid("Cannot enable CDC on a materialized view")
                .at("cdc")
                .help("enable it on the base table"),
        );
    }
    if altered.options.default_time_to_live > 0 {
        return Err(SchemaError::invalid(
            "Cannot set default_time_to_live for a materialized view. Data in a materialized view always expires at the same time as the corresponding data in the base table.",
        )
        .at("default_time_to_live"));
    }
    Ok((altered, synchronous.map(Reader::boolean).transpose()?))
}

/// A view, with what a change of it needs.
struct Found {
    keyspace: Arc<Keyspace>,
    base: Arc<Table>,
    view: Arc<Table>,
    parts: ViewParts,
}

/// The view of that name; `None` if the statement says that it may be missing.
fn find(
    transaction: &Transaction<'_>,
    keyspace: &str,
    name: &str,
    if_exists: bool,
) -> Result<Option<Found>, SchemaError> {
    let Some(keyspace) = transaction.keyspace_if(keyspace, if_exists)? else {
        return Ok(None);
    };
    let found = keyspace.table(name).and_then(|view| {
        Some(Found {
            keyspace: Arc::clone(keyspace),
            base: Arc::clone(transaction.schema.table_by_id(view.view.as_ref()?.base)?),
            view: Arc::clone(view),
            parts: ViewParts::of(view)?,
        })
    });
    if found.is_some() || if_exists {
        return Ok(found);
    }
    let views = keyspace
        .tables
        .values()
        .filter(|table| table.view.is_some() && !table.is_index());
    Err(SchemaError::invalid(format!(
        "Materialized view '{}.{name}' doesn't exist",
        keyspace.name
    ))
    .at(name)
    .did_you_mean(name, views.map(|view| &*view.name)))
}

pub(super) fn alter(
    alter: &AlterView,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(Found {
        keyspace,
        base,
        view,
        mut parts,
    }) = find(transaction, &alter.keyspace, &alter.name, alter.if_exists)?
    else {
        return Ok(transaction.nothing());
    };
    let (altered, synchronous_updates) = options(&view.options, &alter.properties, transaction)?;
    if altered.id.is_some() {
        return Err(SchemaError::config("Cannot alter the id of a materialized view").at("id"));
    }
    if altered.options.gc_grace_seconds == 0 && view.options.gc_grace_seconds > 0 {
        return Err(SchemaError::invalid(
            "Cannot alter gc_grace_seconds of a materialized view to 0, since this value is used to TTL undelivered updates.",
        )
        .at("gc_grace_seconds"));
    }
    parts.options = altered.options;
    parts.synchronous_updates = synchronous_updates.unwrap_or(parts.synchronous_updates);
    let mut after = parts.into_table(&base)?;
    check_strong(&base, &after)?;
    let delta = if after == *view {
        transaction.nothing()
    } else {
        after.version = transaction.proposer.version();
        transaction.change_tables(&keyspace, after.version, vec![after.into()])
    };
    Ok(Delta {
        warnings: altered.warnings,
        ..delta
    })
}

pub(super) fn drop_view(
    drop: &DropView,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(Found {
        keyspace,
        base,
        view,
        ..
    }) = find(transaction, &drop.keyspace, &drop.name, drop.if_exists)?
    else {
        return Ok(transaction.nothing());
    };
    let mut base = Table::clone(&base);
    base.dependents.views.retain(|id| *id != view.id);
    base.version = transaction.proposer.version();
    Ok(transaction.change_tables(
        &keyspace,
        base.version,
        vec![base.into(), TableChange::Drop(view)],
    ))
}
