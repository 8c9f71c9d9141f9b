//! CREATE and DROP INDEX.

use std::sync::Arc;

use cql_types::CqlType;

use super::cdc_log::check_not_log;
use super::table::find;
use super::transaction::{TableChange, Transaction, table_error};
use crate::change::{CreateIndex, DropIndex, IndexedColumn};
use crate::column::{Column, ColumnKind};
use crate::delta::Delta;
use crate::derived::index_table;
use crate::error::SchemaError;
use crate::index::{
    CLASS_NAME, Index, IndexClass, IndexParts, IndexTarget, LEGACY_CLASS, TARGET, UNIQUE,
};
use crate::keyspace::Keyspace;
use crate::names;
use crate::options::{OptionMap, Reader};
use crate::table::Table;

/// Most indexes of a table: each adds work to every write and flush.
const MAX_INDEXES: usize = 128;

/// Most columns of a unique index.
const MAX_UNIQUE_COLUMNS: usize = 32;

pub(super) fn create(
    create: &CreateIndex,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let mut options = custom_options(create)?;
    let keyspace = Arc::clone(transaction.keyspace(&create.keyspace)?);
    let Some(table) = find(&keyspace, &create.table, false)? else {
        unreachable!("a missing table is an error")
    };
    let exists = |why: String| {
        if create.if_not_exists {
            Ok(transaction.nothing())
        } else {
            Err(SchemaError::invalid(why))
        }
    };
    if let Some(name) = create
        .name
        .as_ref()
        .filter(|name| keyspace.index(name).is_some())
    {
        return exists(format!("Index '{name}' already exists"));
    }
    check_table(table, create)?;
    let targets = if create.unique.is_empty() {
        vec![target(table, &create.column)?]
    } else {
        options.insert(UNIQUE.to_owned(), "true".to_owned());
        unique_targets(table, create)?
    };
    let columns = Vec::from_iter(targets.iter().map(|(column, _)| *column));
    let generated = || unused_name(&keyspace, &generated_name(table, &columns));
    let name = create.name.clone().unwrap_or_else(generated);
    names::check_index(&name)?;
    let texts = Vec::from_iter(targets.iter().map(|(column, target)| target.text(column)));
    options.insert(TARGET.to_owned(), texts.join(", "));
    let parts = IndexParts {
        name: Arc::from(name),
        number: table.dependents.next_index,
        is_local: create.partition_key.is_some(),
        options,
        table: None,
    };
    let mut warnings = Vec::new();
    let mut index = Index::from_parts(parts, table.columns(), &mut warnings)?;
    if let Some(other) = table
        .indexes()
        .iter()
        .find(|other| is_duplicate(&index, other))
    {
        return exists(format!(
            "Index {} is a duplicate of existing index {}",
            index.name, other.name
        ));
    }
    let mut parts = table.to_parts();
    let (Some(next), ..MAX_INDEXES) = (
        index
            .number
            .checked_add(1)
            .filter(|next| i32::try_from(*next).is_ok()),
        table.indexes().len(),
    ) else {
        return Err(SchemaError::invalid(format!(
            "A table may have at most {MAX_INDEXES} indexes"
        ))
        .at(&create.table));
    };
    // The entry of a global index lives as long as one cell of one row, which key and static columns do not have.
    // It would also be eventually consistent.
    let is_global = index.class == IndexClass::Plain
        && targets
            .iter()
            .all(|(column, _)| column.kind == ColumnKind::Regular)
        && !table.needs_raft_groups();
    if is_global || index.is_unique() {
        index.table = Some(transaction.proposer.table_id());
    }
    let entries = index_table(table, &index);
    parts.dependents.next_index = next;
    parts.dependents.views.extend(index.table);
    parts.dependents.indexes.push(index);
    parts.version = transaction.proposer.version();
    let after = Table::from_parts(parts).map_err(|error| table_error(&error))?;
    let version = after.version;
    let changes = entries.into_iter().chain([after]).map(Into::into).collect();
    Ok(Delta {
        warnings,
        ..transaction.change_tables(&keyspace, version, changes)
    })
}

/// The class and the options of `WITH OPTIONS`.
fn custom_options(create: &CreateIndex) -> Result<OptionMap, SchemaError> {
    let is_unique = !create.unique.is_empty();
    if is_unique && create.class.is_some() {
        return Err(SchemaError::invalid("A unique index takes no class").help("leave USING out"));
    }
    let mut options = OptionMap::new();
    for property in Reader::all(&create.properties)? {
        if property.name != "options" {
            return Err(property
                .syntax(format!("Unknown property '{}'", property.name))
                .help("write WITH OPTIONS = {...}"));
        }
        options = property.map()?;
    }
    if let Some(name) = [CLASS_NAME, TARGET]
        .into_iter()
        .chain(is_unique.then_some(UNIQUE))
        .find(|name| options.contains_key(*name))
    {
        return Err(
            SchemaError::invalid(format!("Cannot specify {name} as a CUSTOM option")).at(name),
        );
    }
    match create
        .class
        .as_ref()
        .filter(|class| !class.eq_ignore_ascii_case(LEGACY_CLASS))
    {
        Some(_) if create.partition_key.is_some() => {
            return Err(SchemaError::invalid("a local index cannot have a class")
                .help("name only the column"));
        }
        Some(class) => options.extend([(CLASS_NAME.to_owned(), class.clone())]),
        None if create.is_custom => {
            return Err(
                SchemaError::config("A CUSTOM index requires an index class")
                    .help("add USING 'sai'"),
            );
        }
        None if is_unique || create.properties.is_empty() => {}
        None => {
            return Err(
                SchemaError::invalid("Cannot specify options for a non-CUSTOM index")
                    .help("add USING 'sai'"),
            );
        }
    }
    Ok(options)
}

fn check_table(table: &Table, create: &CreateIndex) -> Result<(), SchemaError> {
    check_not_log(table, "create an index on")?;
    let refuse = |why: &str| Err(SchemaError::invalid(why).at(&create.table));
    let key = || table.partition_key().iter().map(|column| &*column.name);
    if table.is_counter() {
        refuse("Secondary indexes on counter tables aren't supported")
    } else if table.view.is_some() {
        refuse("Secondary indexes on materialized views aren't supported")
    } else if create
        .partition_key
        .as_ref()
        .is_some_and(|named| !key().eq(named))
    {
        refuse(&format!(
            "a local index must name the whole partition key: ({})",
            Vec::from_iter(key()).join(", ")
        ))
    } else {
        Ok(())
    }
}

/// The columns of a unique index.
fn unique_targets<'t>(
    table: &'t Table,
    create: &CreateIndex,
) -> Result<Vec<(&'t Column, IndexTarget)>, SchemaError> {
    let refuse =
        |why: &str, help: &str| Err(SchemaError::invalid(why).at(&create.table).help(help));
    if !table.is_strongly_consistent {
        return refuse(
            "A unique index needs a strongly consistent table",
            table.how_to_become_strong(),
        );
    }
    if table.options.default_time_to_live > 0 {
        return refuse(
            "The values of a unique index cannot expire, but the table has a default_time_to_live",
            "set it to 0 first",
        );
    }
    if create.unique.len() > MAX_UNIQUE_COLUMNS {
        return refuse(
            &format!("A unique index may have at most {MAX_UNIQUE_COLUMNS} columns"),
            "name fewer",
        );
    }
    let mut targets: Vec<(&Column, IndexTarget)> = Vec::new();
    for written in &create.unique {
        let (column, target) = match table.partition_key() {
            // Values may be unique within each partition.
            [only]
                if *only.name == *written.name
                    && written.target.is_none()
                    && create.unique.len() > 1 =>
            {
                (only, IndexTarget::Whole)
            }
            _ => target(table, written)?,
        };
        let why = if column.kind == ColumnKind::Static {
            "is static"
        } else if target != IndexTarget::Whole {
            "is not frozen"
        } else if targets.contains(&(column, target)) {
            "is named twice"
        } else {
            targets.push((column, target));
            continue;
        };
        let message = format!(
            "Cannot create a unique index on column {}, which {why}",
            column.name
        );
        return Err(SchemaError::invalid(message).at(&column.name));
    }
    Ok(targets)
}

fn target<'t>(
    table: &'t Table,
    written: &IndexedColumn,
) -> Result<(&'t Column, IndexTarget), SchemaError> {
    let name = written.name.as_str();
    let refuse = |why: String| Err(SchemaError::invalid(why).at(name));
    let Some(column) = table.column(name) else {
        let known = table.columns().iter().map(|column| &*column.name);
        return Err(
            SchemaError::invalid(format!("Column '{name}' doesn't exist"))
                .at(name)
                .did_you_mean(name, known),
        );
    };
    let ty = &column.ty;
    if ty.contains_duration() {
        return refuse(format!(
            "Secondary indexes are not supported on durations, which column {name} contains"
        ));
    }
    if column.kind == ColumnKind::PartitionKey && table.partition_key().len() == 1 {
        return refuse(format!(
            "Cannot create secondary index on the only partition key column {name}"
        ));
    }
    let target = match (written.target, ty.is_collection(), ty.is_multi_cell()) {
        (None, false, false) | (Some(IndexTarget::Whole), true, false) => IndexTarget::Whole,
        (None | Some(IndexTarget::Values), true, true) => IndexTarget::Values,
        (_, true, false) => {
            return refuse(format!(
                "Frozen collections are immutable and must be fully indexed by using the 'full({name})' modifier"
            ));
        }
        (Some(IndexTarget::Whole), ..) => {
            return refuse("full() indexes can only be created on frozen collections".to_owned());
        }
        (None, false, true) => {
            return refuse(format!(
                "Cannot create index on non-frozen UDT column {name}"
            ));
        }
        (Some(_), false, _) => {
            return refuse(format!(
                "Non-collection columns such as {name} only support simple indexes"
            ));
        }
        (Some(target), true, true) if matches!(ty, CqlType::Map { .. }) => target,
        (Some(_), true, true) => {
            return refuse(format!(
                "Cannot create index on keys or entries of column {name} with non-map type"
            ));
        }
    };
    Ok((column, target))
}

/// `<table>_<column>_idx`.
pub(super) fn generated_name(table: &Table, columns: &[&Column]) -> String {
    let columns = Vec::from_iter(columns.iter().map(|column| &*column.name));
    let mut base = format!("{}_{}_idx", table.name, columns.join("_"));
    base.retain(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    base
}

/// The name, with a number if an index has it.
pub(super) fn unused_name(keyspace: &Keyspace, base: &str) -> String {
    let (mut name, mut number) = (base.to_owned(), 0);
    while keyspace.index(&name).is_some() {
        number += 1;
        name = format!("{base}_{number}");
    }
    name
}

/// Two storage-attached indexes on one target would leave open which analysis a query gets.
fn is_duplicate(new: &Index, old: &Index) -> bool {
    if new.vector().and(old.vector()).is_some() {
        return new.column == old.column;
    }
    if new.is_unique() && old.is_unique() {
        return (&new.unique, new.analysis) == (&old.unique, old.analysis);
    }
    let is_same_target = (new.column, new.target, new.class) == (old.column, old.target, old.class);
    is_same_target && (new.class == IndexClass::Sai || new.options == old.options)
}

pub(super) fn drop_index(
    drop: &DropIndex,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(keyspace) = transaction
        .keyspace_if(&drop.keyspace, drop.if_exists)?
        .cloned()
    else {
        return Ok(transaction.nothing());
    };
    let is_meant = |index: &Index| {
        drop.failed_build
            .as_ref()
            .is_none_or(|build| index.table == Some(build.table))
    };
    let Some((table, index)) = keyspace
        .index(&drop.name)
        .filter(|(_, index)| is_meant(index))
    else {
        if drop.if_exists {
            return Ok(transaction.nothing());
        }
        return Err(SchemaError::invalid(format!(
            "Index '{}.{}' doesn't exist",
            drop.keyspace, drop.name
        ))
        .at(&drop.name)
        .did_you_mean(
            &drop.name,
            keyspace.indexes().map(|(_, index)| &*index.name),
        ));
    };
    let mut parts = table.to_parts();
    parts
        .dependents
        .indexes
        .retain(|other| other.number != index.number);
    parts.dependents.views.retain(|id| Some(*id) != index.table);
    parts.version = transaction.proposer.version();
    let after = Table::from_parts(parts).map_err(|error| table_error(&error))?;
    let entries = index
        .table
        .and_then(|id| transaction.schema.table_by_id(id))
        .cloned();
    let version = after.version;
    let changes = entries
        .map(TableChange::Drop)
        .into_iter()
        .chain([after.into()])
        .collect();
    Ok(transaction.change_tables(&keyspace, version, changes))
}
