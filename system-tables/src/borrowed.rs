//! Single cells, borrowed from a row, with their write times and TTLs.
//!
//! The module `cell` of each table has a constant for each static and regular column. Unlike the readers of whole rows, these
//! take any row of the table, such as one of a mutation, copy nothing, and do not judge whether a value has expired.

use std::fmt;
use std::marker::PhantomData;

use cql_mutation::{CellRef, CellValue, ColumnRef, RowRef};
use cql_schema::ColumnNumber;
use cql_types::{ValueError, WriteTime};

use crate::cells::column;
use crate::table::AnyTable;
use crate::value::FromCql;

/// A column that is stored as one cell, with values of the type `T`.
pub struct SimpleColumn<T> {
    table: &'static dyn AnyTable,
    number: ColumnNumber,
    value: PhantomData<fn() -> T>,
}

impl<T> SimpleColumn<T> {
    /// The column that the generated code declares.
    #[must_use]
    pub const fn new(table: &'static dyn AnyTable, number: u16) -> Self {
        Self {
            table,
            number: ColumnNumber(number),
            value: PhantomData,
        }
    }

    /// The number under which rows store it.
    #[must_use]
    pub const fn number(self) -> ColumnNumber {
        self.number
    }

    /// The column's cell in a row of its table; none if the row has no value for it, or deletes it.
    #[must_use]
    pub fn get(self, row: RowRef<'_>) -> Option<Cell<'_, T>> {
        if let ColumnRef::Simple(cell) = row.cell(self.number)?
            && let CellValue::Live(bytes) = cell.value
        {
            return Some(Cell {
                bytes,
                write_time: cell.timestamp,
                ttl_s: Some(cell.ttl).filter(|ttl| *ttl != 0),
                column: self,
            });
        }
        None
    }
}

impl<T> Clone for SimpleColumn<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for SimpleColumn<T> {}

impl<T> fmt::Debug for SimpleColumn<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "column {} of {:?}", self.number, self.table)
    }
}

/// A cell that has a value.
#[derive(Debug)]
pub struct Cell<'r, T> {
    /// The serialized value, which for a `blob` is the value itself.
    pub bytes: &'r [u8],
    /// When it was written.
    pub write_time: WriteTime,
    /// The TTL that it was written with, in seconds; none if it never expires.
    pub ttl_s: Option<u32>,
    column: SimpleColumn<T>,
}

impl<T: FromCql> Cell<'_, T> {
    /// Decodes the value.
    ///
    /// # Errors
    /// The bytes are not of the column's type.
    pub fn value(&self) -> Result<T, ValueError> {
        let SimpleColumn { table, number, .. } = self.column;
        T::from_cql(&column(table.schema(), number.0).ty, self.bytes)
    }
}

/// A column that is stored as a cell for each element: a counter, or a collection or user-defined type that is not frozen.
#[derive(Clone, Copy, Debug)]
pub struct ComplexColumn {
    number: ColumnNumber,
}

impl ComplexColumn {
    /// The column that the generated code declares.
    #[must_use]
    pub const fn new(number: u16) -> Self {
        Self {
            number: ColumnNumber(number),
        }
    }

    /// The number under which rows store it.
    #[must_use]
    pub const fn number(self) -> ColumnNumber {
        self.number
    }

    /// The paths and cells of its elements in a row of its table, including those that the row deletes.
    pub fn elements(self, row: RowRef<'_>) -> impl Iterator<Item = (&[u8], CellRef<'_>)> {
        let elements = match row.cell(self.number) {
            Some(ColumnRef::Complex(complex)) => Some(complex.elements()),
            Some(ColumnRef::Simple(_)) | None => None,
        };
        elements.into_iter().flatten()
    }
}
