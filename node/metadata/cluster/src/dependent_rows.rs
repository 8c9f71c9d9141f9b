//! The rows of a table's indexes and masks, and those that make a table a view.
//!
//! Each is written and deleted by itself, and only if it exists, so that the changes of other tables need no cluster feature.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::{Column, Diff, Index, IndexClass, Mask, Table};
use cql_types::{
    CqlType, ResolveUdt, ValueError, WriteTime, parse_scalar, parse_type, to_literal, to_text,
};
use system_tables::system::{messina_indexes, messina_views};
use system_tables::system_schema::{column_masks, indexes, tables, views};
use system_tables::types::IndexKind;
use system_tables::{Change, Group0};

/// Copies the columns that `system_schema.tables` and `system_schema.views` share.
macro_rules! with_options {
    ($to:ident { $($own:tt)* }, $from:expr) => {{
        let from = $from.clone();
        $to::Row {
            $($own)*
            bloom_filter_fp_chance: from.bloom_filter_fp_chance,
            caching: from.caching,
            comment: from.comment,
            compaction: from.compaction,
            compression: from.compression,
            crc_check_chance: from.crc_check_chance,
            dclocal_read_repair_chance: from.dclocal_read_repair_chance,
            default_time_to_live: from.default_time_to_live,
            extensions: from.extensions,
            gc_grace_seconds: from.gc_grace_seconds,
            id: from.id,
            max_index_interval: from.max_index_interval,
            memtable_flush_period_in_ms: from.memtable_flush_period_in_ms,
            min_index_interval: from.min_index_interval,
            read_repair_chance: from.read_repair_chance,
            speculative_retry: from.speculative_retry,
            additional_write_policy: from.additional_write_policy,
            allow_auto_snapshot: from.allow_auto_snapshot,
            cdc: from.cdc,
            incremental_backups: from.incremental_backups,
            memtable: from.memtable,
            read_repair: from.read_repair,
        }
    }};
}

/// The options of a view, as the row that a table with them has.
pub(crate) fn options_of_view(row: &views::Row) -> tables::Row {
    with_options!(
        tables {
            table_name: row.view_name.clone(),
            flags: BTreeSet::new(),
        },
        row
    )
}

/// The rows that stand for `options` if the table is a materialized view.
pub(crate) fn view_row(
    table: &Table,
    options: &tables::Row,
    at: WriteTime,
) -> Option<Change<Group0>> {
    let view = table.view.as_ref()?;
    let definition = view.materialized()?;
    let row = with_options!(
        views {
            view_name: table.name.to_string(),
            base_table_id: view.base.0,
            base_table_name: definition.base_name.to_string(),
            include_all_columns: definition.includes_all_columns,
            where_clause: definition.where_clause.clone(),
        },
        options
    );
    let keyspace_name = table.keyspace.to_string();
    let mut change = views::upsert(
        &views::Key {
            keyspace_name: keyspace_name.clone(),
        },
        &row,
        at,
    );
    let key = messina_views::Key {
        keyspace_name,
        table_name: row.base_table_name,
    };
    let row = messina_views::Row {
        view_name: row.view_name,
        row_selection: definition.selection.clone(),
        synchronous_updates: view.synchronous_updates,
    };
    change.add(messina_views::upsert(&key, &row, at));
    Some(change)
}

/// Writes the indexes and masks that a table has, and deletes what it had.
pub(crate) fn dependent_rows(diff: &Diff<Table>, at: WriteTime) -> Change<Group0> {
    let mut change = Change::new();
    let after = diff.after();
    if let Some(before) = diff.before() {
        let keyspace_name = || before.keyspace.to_string();
        let table_name = || before.name.to_string();
        let own_key = messina_indexes::Key {
            keyspace_name: keyspace_name(),
            table_name: table_name(),
        };
        // An index that keeps its name is written over.
        let is_kept = |index: &&Index| {
            after.is_some_and(|after| after.indexes().iter().any(|one| one.name == index.name))
        };
        for index in before.indexes().iter().filter(|index| !is_kept(index)) {
            let index_name = index.name.to_string();
            change.add(messina_indexes::delete_row(
                &own_key,
                &messina_indexes::Clustering {
                    index_name: index_name.clone(),
                },
                at,
            ));
            let place = indexes::Clustering {
                table_name: table_name(),
                index_name,
            };
            change.add(indexes::delete_row(
                &indexes::Key {
                    keyspace_name: keyspace_name(),
                },
                &place,
                at,
            ));
        }
        if after.is_none() && before.dependents.next_index > 0 {
            change.add(messina_indexes::delete_partition(&own_key, at));
        }
        let is_masked = |name: &str| {
            after
                .and_then(|after| after.column(name))
                .is_some_and(|column| column.mask.is_some())
        };
        for column in before
            .columns()
            .iter()
            .filter(|column| column.mask.is_some() && !is_masked(&column.name))
        {
            let place = column_masks::Clustering {
                table_name: table_name(),
                column_name: column.name.to_string(),
            };
            change.add(column_masks::delete_row(
                &column_masks::Key {
                    keyspace_name: keyspace_name(),
                },
                &place,
                at,
            ));
        }
        if let (None, Some(view)) = (
            after,
            before.view.as_ref().and_then(|view| view.materialized()),
        ) {
            change.add(views::delete_row(
                &views::Key {
                    keyspace_name: keyspace_name(),
                },
                &views::Clustering {
                    view_name: table_name(),
                },
                at,
            ));
            let key = messina_views::Key {
                keyspace_name: keyspace_name(),
                table_name: view.base_name.to_string(),
            };
            change.add(messina_views::delete_row(
                &key,
                &messina_views::Clustering {
                    view_name: table_name(),
                },
                at,
            ));
        }
    }
    if let Some(table) = after {
        for index in table.indexes() {
            change.add(index_rows(table, index, at));
        }
        change.add(next_index_row(diff.before(), table, at));
        for column in table.columns() {
            if let Some(mask) = &column.mask {
                change.add(mask_row(table, column, mask, at));
            }
        }
    }
    change
}

fn index_rows(table: &Table, index: &Index, at: WriteTime) -> Change<Group0> {
    let (keyspace_name, table_name) = (table.keyspace.to_string(), table.name.to_string());
    let row = indexes::Row {
        table_name: table_name.clone(),
        index_name: index.name.to_string(),
        kind: index
            .class_name()
            .map_or(IndexKind::Composites, |_| IndexKind::Custom),
        options: index.options.clone(),
    };
    let mut change = indexes::upsert(
        &indexes::Key {
            keyspace_name: keyspace_name.clone(),
        },
        &row,
        at,
    );
    let key = messina_indexes::Key {
        keyspace_name,
        table_name,
    };
    let row = messina_indexes::Row {
        index_name: row.index_name,
        number: index.number.cast_signed(),
        is_local: index.class == IndexClass::Local,
        table_id: index.table.map(|id| id.0),
    };
    change.add(messina_indexes::upsert(&key, &row, at));
    change
}

/// No index number is used twice, so the count outlasts the indexes of a table, also under a new name.
fn next_index_row(before: Option<&Arc<Table>>, table: &Table, at: WriteTime) -> Change<Group0> {
    let next = table.dependents.next_index;
    if table.indexes().is_empty() && next == before.map_or(0, |one| one.dependents.next_index) {
        return Change::new();
    }
    let key = messina_indexes::Key {
        keyspace_name: table.keyspace.to_string(),
        table_name: table.name.to_string(),
    };
    messina_indexes::set_next_number(&key, next.cast_signed(), at)
}

/// Whether `column_masks` has a value as hexadecimal digits, as in Cassandra, because it has no other text.
fn is_shown_as_bytes(ty: &CqlType) -> bool {
    !ty.is_scalar() || matches!(ty, CqlType::Blob | CqlType::Custom(_))
}

/// A value whose text would read back as other bytes, such as a `varint` with leading zeros, is a blob literal.
fn argument_text(ty: &CqlType, value: &[u8]) -> String {
    let mut blob = to_literal(&CqlType::Blob, value);
    if is_shown_as_bytes(ty) {
        return blob.split_off("0x".len());
    }
    let text = to_text(ty, value).unwrap_or_default();
    if argument_value(ty, &text).is_ok_and(|back| back == value) {
        text
    } else {
        blob
    }
}

fn argument_value(ty: &CqlType, text: &str) -> Result<Vec<u8>, ValueError> {
    let is_blob = is_shown_as_bytes(ty)
        || (text.starts_with("0x") && !matches!(ty, CqlType::Text | CqlType::Ascii));
    parse_scalar(if is_blob { &CqlType::Blob } else { ty }, text)
}

fn mask_row(table: &Table, column: &Column, mask: &Mask, at: WriteTime) -> Change<Group0> {
    let arguments = || mask.typed_arguments(&column.ty);
    let row = column_masks::Row {
        table_name: table.name.to_string(),
        column_name: column.name.to_string(),
        function_argument_nulls: arguments().map(|(_, value)| value.is_none()).collect(),
        function_argument_types: arguments().map(|(ty, _)| ty.to_string()).collect(),
        function_argument_values: arguments()
            .map(|(ty, value)| argument_text(&ty, value.unwrap_or_default()))
            .collect(),
        function_keyspace: mask.function_keyspace(&table.keyspace).to_owned(),
        function_name: mask.function.clone(),
    };
    column_masks::upsert(
        &column_masks::Key {
            keyspace_name: table.keyspace.to_string(),
        },
        &row,
        at,
    )
}

/// The mask of a column of type `ty`, from its row.
pub(crate) fn mask_of(
    row: column_masks::Row,
    ty: &CqlType,
    resolve: &ResolveUdt<'_>,
) -> Result<Arc<Mask>, String> {
    let is_native = row.function_keyspace == "system";
    let types = if is_native {
        Mask::argument_types(&row.function_name, row.function_argument_values.len(), ty)
            .map_err(|error| error.to_string())?
    } else {
        let types = row
            .function_argument_types
            .iter()
            .map(|text| parse_type(text, resolve));
        types
            .collect::<Result<_, _>>()
            .map_err(|error| error.to_string())?
    };
    let texts = row
        .function_argument_values
        .iter()
        .zip(&row.function_argument_nulls);
    let arguments = types
        .iter()
        .zip(texts)
        .map(|(ty, (text, is_null))| (!is_null).then(|| argument_value(ty, text)).transpose());
    let arguments: Vec<_> = arguments
        .collect::<Result<_, ValueError>>()
        .map_err(|error| error.to_string())?;
    if arguments.len() != types.len() {
        return Err("the arguments of a mask are incomplete".to_owned());
    }
    Ok(Arc::new(Mask {
        function: row.function_name,
        arguments,
        user_types: (!is_native).then(|| std::iter::once(ty.clone()).chain(types).collect()),
    }))
}
