//! Where the rows of a feed have the columns of their table.

use std::collections::HashMap;
use std::sync::Arc;

use cql_types::CqlType;

use crate::table::{Column, Table, is_same_type};

/// The indexes of one column's parts in a row.
pub(crate) struct Place {
    pub(crate) value: usize,
    pub(crate) deleted: Option<usize>,
    pub(crate) removed: Option<usize>,
}

/// The position is the first column.
pub(crate) struct Layout<'a> {
    pub(crate) table: &'a Table,
    pub(crate) operation: usize,
    pub(crate) time: usize,
    pub(crate) end_of_batch: usize,
    pub(crate) ttl: usize,
    /// A feed has these two only on request.
    pub(crate) preimage: Option<usize>,
    pub(crate) postimage: Option<usize>,
    /// For each column of the table.
    pub(crate) places: Vec<Place>,
}

impl<'a> Layout<'a> {
    /// `None` if the columns are those of another version of the table.
    pub(crate) fn new(table: &'a Table, columns: &[(String, CqlType)]) -> Option<Self> {
        let found = columns.iter().enumerate().skip(1);
        let found: HashMap<&str, _> = found
            .map(|(at, (name, ty))| (name.as_str(), (at, ty)))
            .collect();
        let expected = Self::columns_of(table);
        let is_found = |(name, ty): &(String, _)| {
            found
                .get(name.as_str())
                .is_some_and(|one| is_same_type(ty, one.1))
        };
        let count = found
            .keys()
            .filter(|name| !name.starts_with("cdc$"))
            .count();
        if count != table.columns.len() || !expected.iter().skip(1).all(is_found) {
            return None;
        }
        let at = |name: &str| found.get(name).map(|(at, _)| *at);
        let places = table.columns.iter().map(|column| {
            Some(Place {
                value: at(&column.name)?,
                deleted: at(&deleted_name(column)).filter(|_| !column.is_key()),
                removed: at(&removed_name(column)).filter(|_| column.is_multi_cell),
            })
        });
        Some(Self {
            table,
            operation: at("cdc$operation")?,
            time: at("cdc$time")?,
            end_of_batch: at("cdc$end_of_batch")?,
            ttl: at("cdc$ttl")?,
            preimage: at("cdc$preimage"),
            postimage: at("cdc$postimage"),
            places: places.collect::<Option<_>>()?,
        })
    }

    /// The columns that are read from the feed of a table.
    pub(crate) fn columns_of(table: &Table) -> Vec<(String, CqlType)> {
        let mut columns = vec![
            ("position".to_owned(), CqlType::Blob),
            ("cdc$operation".to_owned(), CqlType::TinyInt),
            ("cdc$time".to_owned(), CqlType::TimeUuid),
            ("cdc$end_of_batch".to_owned(), CqlType::Boolean),
            ("cdc$ttl".to_owned(), CqlType::BigInt),
        ];
        for column in &table.columns {
            columns.push((column.name.clone(), value_type(column)));
            columns.extend((!column.is_key()).then(|| (deleted_name(column), CqlType::Boolean)));
            columns.extend(
                column
                    .is_multi_cell
                    .then(|| (removed_name(column), removed_type(column))),
            );
        }
        columns
    }
}

fn deleted_name(column: &Column) -> String {
    format!("cdc$deleted_{}", column.name)
}

fn removed_name(column: &Column) -> String {
    format!("cdc$deleted_elements_{}", column.name)
}

/// The type of a column in the log.
pub(crate) fn value_type(column: &Column) -> CqlType {
    match &column.ty {
        CqlType::List { element, .. } if column.is_multi_cell => CqlType::Map {
            key: Arc::new(CqlType::TimeUuid),
            value: Arc::clone(element),
            frozen: true,
        },
        ty => ty.clone(),
    }
}

/// The type of the deleted elements of a column that is not frozen.
pub(crate) fn removed_type(column: &Column) -> CqlType {
    let element = match value_type(column) {
        CqlType::Set { element: key, .. } | CqlType::Map { key, .. } => key,
        _ => Arc::new(CqlType::SmallInt),
    };
    CqlType::Set {
        element,
        frozen: true,
    }
}

/// The indexes of the fields in a valid value of the [`removed_type`] of a user type.
pub(crate) fn removed_fields(removed: &[u8]) -> impl Iterator<Item = usize> {
    cql_types::ListIter::trusted(removed)
        .filter_map(|index| Some(u16::from_be_bytes(index?.try_into().ok()?).into()))
}
