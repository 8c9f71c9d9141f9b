//! The CDC log of a table, which is derived from the columns of that table.

use std::sync::Arc;

pub use cql_spec::options::cdc::LOG_SUFFIX;
use cql_spec::options::compaction::PACKAGE;
use cql_types::{ComponentOrder, CqlType, Partitioner};

use crate::annotation::Annotations;
pub use crate::cdc_state::{CdcLog, RECORD};
use crate::column::{Column, ColumnKind, ColumnNumber};
use crate::error::SchemaError;
use crate::mask::Mask;
use crate::options::{TableOptions, TombstoneGcMode};
pub use crate::options::{from_extension, to_extension};
use crate::table::{Dependents, Table, TableParts};

/// Begins the column that says whether a base column was deleted.
pub const DELETED_PREFIX: &str = "cdc$deleted_";
/// Begins the column with the deleted elements of a base column.
pub const DELETED_ELEMENTS_PREFIX: &str = "cdc$deleted_elements_";

/// The column of a feed that tells with which option `preimage` a change was logged.
pub const PREIMAGE: &str = "cdc$preimage";
/// The column of a feed that tells whether a write has a post-image.
pub const POSTIMAGE: &str = "cdc$postimage";

/// The column `cdc$stream_id` of a feed. In a log, this one and the next two are the primary key.
pub const STREAM_ID: ColumnNumber = ColumnNumber(1);
/// The column `cdc$time` of a feed.
pub const TIME: ColumnNumber = ColumnNumber(2);
/// The column `cdc$batch_seq_no` of a feed.
pub const BATCH_SEQ_NO: ColumnNumber = ColumnNumber(3);
/// The column `cdc$operation`.
pub const OPERATION: ColumnNumber = ColumnNumber(4);
/// The column `cdc$ttl`.
pub const TTL: ColumnNumber = ColumnNumber(5);
/// The column `cdc$end_of_batch`.
pub const END_OF_BATCH: ColumnNumber = ColumnNumber(6);

/// The time windows that the TTL of a log spans. More would free the disk sooner, and give a read
/// more SSTables to visit.
const WINDOWS: u32 = 12;

/// The log of a table, if it has one.
///
/// # Errors
/// The log would have too many columns, or two with one name.
pub fn log_table(base: &Table) -> Result<Option<Table>, SchemaError> {
    let Some(log) = base.dependents.cdc_log else {
        return Ok(None);
    };
    let mut regulars = vec![
        regular("cdc$operation", CqlType::TinyInt),
        regular("cdc$ttl", CqlType::BigInt),
        regular("cdc$end_of_batch", CqlType::Boolean),
    ];
    for column in base.columns() {
        let (name, (value, element)) = (&column.name, logged_types(&column.ty));
        regulars.push(Column {
            mask: logged_mask(column),
            ..regular(name, value)
        });
        if !column.is_key() {
            let name = format!("{DELETED_PREFIX}{name}");
            regulars.push(regular(&name, CqlType::Boolean));
        }
        if let Some(element) = element {
            let (name, frozen) = (format!("{DELETED_ELEMENTS_PREFIX}{name}"), true);
            regulars.push(Column {
                mask: column.mask.as_ref().map(|_| null_mask()),
                ..regular(&name, CqlType::Set { element, frozen })
            });
        }
    }
    let mut next_column = OPERATION.0;
    for column in &mut regulars {
        column.number = ColumnNumber(next_column);
        next_column = next_column.saturating_add(1);
    }
    let key = |name, ty, kind, position| Column {
        kind,
        position,
        ..regular(name, ty)
    };
    let mut columns = vec![
        key("cdc$stream_id", CqlType::Blob, ColumnKind::PartitionKey, 0),
        key("cdc$time", CqlType::TimeUuid, ColumnKind::Clustering, 0),
        key("cdc$batch_seq_no", CqlType::Int, ColumnKind::Clustering, 1),
    ];
    columns.extend(regulars);
    let table = Table::from_parts(TableParts {
        id: log.table,
        keyspace: Arc::clone(&base.keyspace),
        name: format!("{}{LOG_SUFFIX}", base.name).into(),
        version: base.version,
        partitioner: Partitioner::CDC,
        columns,
        next_column,
        dropped: Vec::new(),
        options: log_options(base),
        dependents: Dependents::default(),
        view: None,
        is_strongly_consistent: base.is_strongly_consistent,
        renames: base.renames,
    });
    let mut table = table.map_err(|error| {
        SchemaError::invalid(format!(
            "Table {}.{} cannot have a CDC log, because in that log {error}",
            base.keyspace, base.name
        ))
    })?;
    table.cdc_base = Some(base.id);
    Ok(Some(table))
}

/// The columns of `CHANGES(t)`: the position as the partition key, and those of the log as regular ones.
/// With `all_columns`, it also has [`PREIMAGE`] and [`POSTIMAGE`].
///
/// # Errors
/// The log has as many columns as a table can have.
pub fn feed_table(log: &Table, all_columns: bool) -> Result<Table, SchemaError> {
    let mut parts = log.to_parts();
    for (column, number) in parts
        .columns
        .iter_mut()
        .zip([STREAM_ID, TIME, BATCH_SEQ_NO])
    {
        (column.kind, column.number, column.position) = (ColumnKind::Regular, number, 0);
    }
    if all_columns {
        for (name, ty) in [(PREIMAGE, CqlType::Text), (POSTIMAGE, CqlType::Boolean)] {
            parts.columns.push(Column {
                number: ColumnNumber(parts.next_column),
                ..regular(name, ty)
            });
            parts.next_column = parts.next_column.saturating_add(1);
        }
    }
    let name = match log.column("position") {
        None => "position",
        Some(_) => "cdc$position",
    };
    parts.columns.push(Column {
        kind: ColumnKind::PartitionKey,
        ..regular(name, CqlType::Blob)
    });
    let table = Table::from_parts(parts);
    let mut table = table.map_err(|error| SchemaError::invalid(error.to_string()))?;
    table.cdc_base = log.cdc_base;
    Ok(table)
}

fn log_options(base: &Table) -> TableOptions {
    let mut options = TableOptions {
        comment: format!("CDC log for {}.{}", base.keyspace, base.name),
        transactional_mode: base.options.transactional_mode,
        compression: base.options.compression.clone(),
        speculative_retry: base.options.speculative_retry.clone(),
        allow_auto_snapshot: false,
        ..TableOptions::default()
    };
    for value in options.caching.values_mut() {
        "NONE".clone_into(value);
    }
    // No row is overwritten or deleted, so an expired one hides nothing that could come back.
    options.tombstone_gc.mode = TombstoneGcMode::Immediate;
    let minutes = base.options.cdc.ttl.div_ceil(WINDOWS * 60);
    if minutes > 0 {
        let windows = [
            ("class", format!("{PACKAGE}TimeWindowCompactionStrategy")),
            ("compaction_window_unit", "MINUTES".to_owned()),
            ("compaction_window_size", minutes.to_string()),
        ];
        options
            .compaction
            .extend(windows.map(|(key, value)| (key.to_owned(), value)));
    }
    options
}

/// A list is a map in the log, which fits neither a list that replaces it nor a user-defined function.
fn logged_mask(column: &Column) -> Option<Arc<Mask>> {
    let mask = column.mask.as_ref()?;
    let becomes_map = column.ty.is_multi_cell() && matches!(column.ty, CqlType::List { .. });
    Some(
        if becomes_map && (!mask.arguments.is_empty() || mask.user_types.is_some()) {
            null_mask()
        } else {
            Arc::clone(mask)
        },
    )
}

fn null_mask() -> Arc<Mask> {
    Arc::new(Mask {
        function: "mask_null".to_owned(),
        arguments: Vec::new(),
        user_types: None,
    })
}

fn regular(name: &str, ty: CqlType) -> Column {
    Column {
        name: name.into(),
        ty,
        kind: ColumnKind::Regular,
        number: ColumnNumber::KEY,
        position: 0,
        order: ComponentOrder::Asc,
        void_until: None,
        mask: None,
        constraints: Vec::new(),
        is_ttl: false,
        annotations: Annotations::default(),
    }
}

/// The type of a base column in the log and, unless it is frozen, the type that names its elements.
fn logged_types(ty: &CqlType) -> (CqlType, Option<Arc<CqlType>>) {
    let (mut logged, frozen) = (ty.clone(), true);
    let element = match &mut logged {
        _ if !ty.is_multi_cell() => None,
        CqlType::List { element, .. } => {
            let (key, value) = (Arc::new(CqlType::TimeUuid), Arc::clone(element));
            let element = Some(Arc::clone(&key));
            return (CqlType::Map { key, value, frozen }, element);
        }
        CqlType::Set {
            element: key,
            frozen,
        }
        | CqlType::Map { key, frozen, .. } => {
            *frozen = true;
            Some(Arc::clone(key))
        }
        CqlType::Udt { frozen, .. } => {
            *frozen = true;
            Some(Arc::new(CqlType::SmallInt))
        }
        _ => None,
    };
    (logged, element)
}
