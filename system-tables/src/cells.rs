//! The cells of a row or of the static row, by the numbers of their columns.

use std::collections::{BTreeMap, BTreeSet};

use cql_mutation::{
    CellRef, ClusteringKey, ColumnRef, Deletion, LIST_MIDDLE, RowBuilder, RowRef,
    assemble_collection, field_path,
};
use cql_schema::{Column, ColumnNumber, Table};
use cql_types::{CqlType, PartitionKey, Seconds, ValueError};

use crate::change::CellTimes;
use crate::error::{TableError, TableFailure, full_name};
use crate::fields::field_type;
use crate::keys::{KeyReader, KeyWriter, describe};
use crate::value::{FromCql, ToCql, serialized, tuple_fields};

/// The path of the total in a counter that has one writer.
pub(crate) const COUNTER_WRITER: [u8; 12] = [0; 12];

/// The static columns of a table.
pub trait StaticCells: Sized {
    /// Writes all of it.
    fn write(&self, cells: &mut CellWriter<'_>);

    /// Reads all of it.
    ///
    /// # Errors
    /// [`TableFailure::Absent`], [`TableFailure::StoredValue`].
    fn read(cells: &CellReader<'_>) -> Result<Self, TableError>;
}

/// A row with its place in the partition.
pub trait RowCells: Sized {
    /// Writes its clustering columns.
    fn write_clustering(&self, out: &mut KeyWriter<'_>);

    /// Writes its other columns.
    fn write(&self, cells: &mut CellWriter<'_>);

    /// Reads all of it.
    ///
    /// # Errors
    /// [`TableFailure::Absent`], [`TableFailure::StoredValue`].
    fn read(key: &mut KeyReader<'_>, cells: &CellReader<'_>) -> Result<Self, TableError>;
}

/// The treatment of absent values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absent {
    /// Nothing is there that would have to be deleted.
    Skip,
    /// Delete the cell that may be there.
    Delete,
}

/// Where new elements of a list go.
#[derive(Clone, Copy)]
enum ListPlace {
    Front,
    /// Between those that are prepended and appended at the same time.
    Whole,
    Back,
}

/// Writes cells into one row.
pub struct CellWriter<'a> {
    table: &'a Table,
    row: RowBuilder,
    moment: CellTimes,
    absent: Absent,
    scratch: Vec<u8>,
    error: Option<TableError>,
}

impl<'a> CellWriter<'a> {
    pub(crate) fn new(table: &'a Table, moment: CellTimes, absent: Absent) -> Self {
        Self {
            table,
            row: RowBuilder::new(),
            moment,
            absent,
            scratch: Vec::new(),
            error: None,
        }
    }

    /// Adds the row marker. Behind the cells, it would make the builder copy them and merge them again.
    pub(crate) fn marker(&mut self) {
        self.row.liveness(self.moment.liveness());
    }

    pub(crate) fn finish(self) -> Result<RowBuilder, TableError> {
        match self.error {
            Some(error) => Err(error),
            None => Ok(self.row),
        }
    }

    /// Writes a value.
    pub fn value(&mut self, number: u16, value: &(impl ToCql + ?Sized)) {
        let column = column(self.table, number);
        self.scratch.clear();
        match value.to_cql(&column.ty, &mut self.scratch) {
            Ok(()) => {
                self.row
                    .cell(column.number, self.moment.cell(&self.scratch));
            }
            Err(source) => self.fail(column, source),
        }
    }

    /// Writes a value that may be absent.
    pub fn optional<T: ToCql + ?Sized>(&mut self, number: u16, value: Option<&T>) {
        match (value, self.absent) {
            (Some(value), _) => self.value(number, value),
            (None, Absent::Delete) => self.clear(number),
            (None, Absent::Skip) => {}
        }
    }

    /// Makes a value absent.
    pub fn clear(&mut self, number: u16) {
        self.row.cell(ColumnNumber(number), self.moment.tombstone());
    }

    /// Replaces a set.
    pub fn set<T: ToCql>(&mut self, number: u16, elements: &BTreeSet<T>) {
        self.replace(number);
        for element in elements {
            self.add(number, element);
        }
    }

    /// Replaces a map.
    pub fn map<K: ToCql, V: ToCql>(&mut self, number: u16, entries: &BTreeMap<K, V>) {
        self.replace(number);
        for (key, value) in entries {
            self.put(number, key, value);
        }
    }

    /// Adds an element to a set.
    pub fn add(&mut self, number: u16, element: &(impl ToCql + ?Sized)) {
        let column = column(self.table, number);
        match serialized(element, path_type(&column.ty)) {
            Ok(path) => {
                self.row
                    .element(column.number, &path, self.moment.cell(&[]));
            }
            Err(source) => self.fail(column, source),
        }
    }

    /// Puts an entry into a map.
    pub fn put(&mut self, number: u16, key: &(impl ToCql + ?Sized), value: &(impl ToCql + ?Sized)) {
        let column = column(self.table, number);
        let path = serialized(key, path_type(&column.ty));
        let value = serialized(value, value_type(&column.ty));
        match path.and_then(|path| Ok((path, value?))) {
            Ok((path, value)) => {
                self.row
                    .element(column.number, &path, self.moment.cell(&value));
            }
            Err(source) => self.fail(column, source),
        }
    }

    /// Removes an element of a set or an entry of a map.
    pub fn remove(&mut self, number: u16, path: &(impl ToCql + ?Sized)) {
        let column = column(self.table, number);
        match serialized(path, path_type(&column.ty)) {
            Ok(path) => {
                self.row
                    .element(column.number, &path, self.moment.tombstone());
            }
            Err(source) => self.fail(column, source),
        }
    }

    /// Replaces a list.
    pub fn list<T: ToCql>(&mut self, number: u16, elements: &[T]) {
        self.replace(number);
        self.list_elements(number, elements, ListPlace::Whole);
    }

    /// Adds elements at the end of a list.
    ///
    /// Write times order the calls. Different calls with one time are all kept, in an order that their contents decide;
    /// a call that is repeated with its time adds nothing.
    pub fn append<T: ToCql>(&mut self, number: u16, elements: &[T]) {
        self.list_elements(number, elements, ListPlace::Back);
    }

    /// Adds elements at the start of a list; otherwise as [`Self::append`].
    pub fn prepend<T: ToCql>(&mut self, number: u16, elements: &[T]) {
        self.list_elements(number, elements, ListPlace::Front);
    }

    /// A path is the time, as in those of CQL statements; then a checksum in place of their randomness; then the index.
    fn list_elements<T: ToCql>(&mut self, number: u16, elements: &[T], place: ListPlace) {
        let column = column(self.table, number);
        let values = elements
            .iter()
            .map(|element| serialized(element, value_type(&column.ty)));
        let values = match values.collect::<Result<Vec<_>, _>>() {
            Ok(values) => values,
            Err(source) => return self.fail(column, source),
        };
        let mut checksum = crc32fast::Hasher::new();
        for value in &values {
            checksum.update(&(value.len() as u64).to_be_bytes());
            checksum.update(value);
        }
        let time = u64::try_from(self.moment.deletion().timestamp.0).unwrap_or(0);
        let (position, call) = match place {
            ListPlace::Front => (LIST_MIDDLE - 1 - time, checksum.finalize()),
            ListPlace::Whole => (LIST_MIDDLE + time, 0),
            ListPlace::Back => (LIST_MIDDLE + time, checksum.finalize().max(1)),
        };
        let first = u128::from(position) << 64 | u128::from(call) << 32;
        for (path, value) in (first..).zip(&values) {
            self.row
                .element(column.number, &path.to_be_bytes(), self.moment.cell(value));
        }
    }

    /// Replaces a user-defined type that is not frozen.
    pub fn user_type<T: ToCql>(&mut self, number: u16, value: Option<&T>) {
        self.replace(number);
        let column = column(self.table, number);
        let (Some(value), CqlType::Udt { def, .. }) = (value, &column.ty) else {
            return;
        };
        let written = serialized(value, &column.ty).and_then(|bytes| {
            for (field, value) in (0..).zip(tuple_fields(&bytes, def.fields.len())?) {
                if let Some(value) = value {
                    self.row
                        .element(column.number, &field_path(field), self.moment.cell(value));
                }
            }
            Ok(())
        });
        if let Err(source) = written {
            self.fail(column, source);
        }
    }

    /// Deletes a user-defined type that is not frozen, with the fields that are written at the same time.
    pub fn clear_user_type(&mut self, number: u16) {
        self.row
            .collection_deletion(ColumnNumber(number), self.moment.deletion());
    }

    /// Writes one field of a user-defined type that is not frozen.
    ///
    /// # Panics
    /// If the type has no such field, which generated code excludes.
    pub fn field(&mut self, number: u16, field: u16, value: &(impl ToCql + ?Sized)) {
        let column = column(self.table, number);
        let Some(ty) = field_type(&column.ty, usize::from(field)) else {
            panic!("{} has no field with the number {field}", column.name);
        };
        match serialized(value, ty) {
            Ok(value) => {
                _ = self
                    .row
                    .element(column.number, &field_path(field), self.moment.cell(&value))
            }
            Err(source) => self.fail(column, source),
        }
    }

    /// Makes one field of a user-defined type that is not frozen absent.
    pub fn clear_field(&mut self, number: u16, field: u16) {
        self.row.element(
            ColumnNumber(number),
            &field_path(field),
            self.moment.tombstone(),
        );
    }

    /// Writes what the one writer of a counter has added in all.
    pub fn counter(&mut self, number: u16, total: impl Into<Option<i64>>) {
        if let Some(total) = total.into() {
            self.row.element(
                ColumnNumber(number),
                &COUNTER_WRITER,
                self.moment.cell(&total.to_be_bytes()),
            );
        }
    }

    /// Deletes what a collection held before; what is written at the same time stays.
    fn replace(&mut self, number: u16) {
        if self.absent == Absent::Delete {
            let Deletion {
                timestamp,
                deleted_at,
            } = self.moment.deletion();
            let before = Deletion {
                timestamp: timestamp.previous(),
                deleted_at,
            };
            self.row.collection_deletion(ColumnNumber(number), before);
        }
    }

    fn fail(&mut self, column: &Column, source: ValueError) {
        let error = TableError::from(TableFailure::Value {
            table: full_name(self.table),
            column: column.name.to_string(),
            source,
        });
        self.error.get_or_insert(error);
    }
}

/// Reads cells of one row as of one moment.
pub struct CellReader<'a> {
    table: &'a Table,
    key: &'a PartitionKey,
    clustering: Option<&'a ClusteringKey>,
    row: Option<RowRef<'a>>,
    /// The bits of the row's columns, so that an absent column costs no walk over the others.
    present: u64,
    now: Seconds,
}

/// Columns may share a bit, which then costs only a walk.
const fn column_bit(number: ColumnNumber) -> u64 {
    1 << (number.0 % 64)
}

impl<'a> CellReader<'a> {
    pub(crate) fn new(
        table: &'a Table,
        key: &'a PartitionKey,
        clustering: Option<&'a ClusteringKey>,
        row: Option<RowRef<'a>>,
        now: Seconds,
    ) -> Self {
        let present = row.map_or(0, |row| {
            let bits = row.cells().map(|(number, _)| column_bit(number));
            bits.fold(0_u64, |all, bit| all | bit)
        });
        Self {
            table,
            key,
            clustering,
            row,
            present,
            now,
        }
    }

    fn cell(&self, column: &Column) -> Option<ColumnRef<'a>> {
        if self.present & column_bit(column.number) == 0 {
            return None;
        }
        self.row?.cell(column.number)
    }

    /// Reads a value.
    ///
    /// # Errors
    /// [`TableFailure::Absent`], [`TableFailure::StoredValue`].
    pub fn value<T: FromCql>(&self, number: u16) -> Result<T, TableError> {
        self.optional(number)?.ok_or_else(|| {
            TableError::from(TableFailure::Absent {
                table: full_name(self.table),
                key: describe(self.table, self.key, self.clustering),
                column: column(self.table, number).name.to_string(),
            })
        })
    }

    /// Reads a value that may be absent.
    ///
    /// # Errors
    /// [`TableFailure::StoredValue`] if the stored value cannot be decoded.
    pub fn optional<T: FromCql>(&self, number: u16) -> Result<Option<T>, TableError> {
        let column = column(self.table, number);
        match self.cell(column) {
            Some(ColumnRef::Simple(cell)) => cell
                .live_value(self.now)
                .map(|bytes| {
                    T::from_cql(&column.ty, bytes).map_err(|source| self.wrong(column, source))
                })
                .transpose(),
            Some(ColumnRef::Complex(cells)) => {
                let mut bytes = Vec::new();
                assemble_collection(&column.ty, &cells, self.now, &mut bytes)
                    .then(|| {
                        T::from_cql(&column.ty, &bytes).map_err(|source| self.wrong(column, source))
                    })
                    .transpose()
            }
            None => Ok(None),
        }
    }

    /// Reads a list or a counter, which is empty or zero if nothing is stored.
    ///
    /// # Errors
    /// [`TableFailure::StoredValue`] if the stored value cannot be decoded.
    pub fn or_default<T: FromCql + Default>(&self, number: u16) -> Result<T, TableError> {
        Ok(self.optional(number)?.unwrap_or_default())
    }

    /// Reads a set, which is empty if nothing is stored.
    ///
    /// # Errors
    /// [`TableFailure::StoredValue`] if a stored element cannot be decoded.
    pub fn set<T: FromCql + Ord>(&self, number: u16) -> Result<BTreeSet<T>, TableError> {
        let column = column(self.table, number);
        let ty = path_type(&column.ty);
        self.elements(column)
            .map(|(path, _)| T::from_cql(ty, path).map_err(|source| self.wrong(column, source)))
            .collect()
    }

    /// Reads a map, which is empty if nothing is stored.
    ///
    /// # Errors
    /// [`TableFailure::StoredValue`] if a stored key or value cannot be decoded.
    pub fn map<K: FromCql + Ord, V: FromCql>(
        &self,
        number: u16,
    ) -> Result<BTreeMap<K, V>, TableError> {
        let column = column(self.table, number);
        let (key_type, value_type) = (path_type(&column.ty), value_type(&column.ty));
        self.elements(column)
            .map(|(path, value)| {
                let entry = K::from_cql(key_type, path)
                    .and_then(|key| Ok((key, V::from_cql(value_type, value)?)));
                entry.map_err(|source| self.wrong(column, source))
            })
            .collect()
    }

    fn elements(&self, column: &Column) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let now = self.now;
        let complex = match self.cell(column) {
            Some(ColumnRef::Complex(complex)) => Some(complex),
            Some(ColumnRef::Simple(_)) | None => None,
        };
        let live = move |(path, cell): (&'a [u8], CellRef<'a>)| Some((path, cell.live_value(now)?));
        complex
            .map(|complex| complex.elements())
            .into_iter()
            .flatten()
            .filter_map(live)
    }

    fn wrong(&self, column: &Column, source: ValueError) -> TableError {
        TableError::from(TableFailure::StoredValue {
            table: full_name(self.table),
            key: describe(self.table, self.key, self.clustering),
            column: column.name.to_string(),
            source,
        })
    }
}

/// The column of a number that the generated code took from the same declaration as the schema object.
pub(crate) fn column(table: &Table, number: u16) -> &Column {
    match table.column_by_number(ColumnNumber(number)) {
        Some(column) => column,
        None => panic!(
            "{} has no column with the number {number}",
            full_name(table)
        ),
    }
}

/// The type of the paths of elements.
fn path_type(ty: &CqlType) -> &CqlType {
    match ty {
        CqlType::Set { element, .. } => element,
        CqlType::Map { key, .. } => key,
        other => other,
    }
}

/// The type of the values of entries, or of the elements of a list.
fn value_type(ty: &CqlType) -> &CqlType {
    match ty {
        CqlType::Map { value, .. } => value,
        CqlType::List { element, .. } => element,
        other => other,
    }
}
