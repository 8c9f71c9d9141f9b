//! Makes the pre-images, deltas and post-images of a change record, with the present columns of its table.

use std::borrow::Cow;

use cql_schema::cdc::{
    DELETED_ELEMENTS_PREFIX, DELETED_PREFIX, END_OF_BATCH, POSTIMAGE, PREIMAGE, TTL,
};
use cql_schema::{CdcOptions, Column, ColumnKind, ColumnNumber, Preimage, Table};
use cql_types::{
    CqlType, Seconds, TupleIter, compare, decode_bound, decode_clustering, key_component,
};
use smallvec::SmallVec;

use super::key::list_key;
use super::log_row::{Cell, LogRows, Operation, TRUE};
use super::record::Record;
use super::split::{has_content, named_rows, split_row, visit_stamps};
use crate::clustering::ClusteringKey;
use crate::codec::DecodeError;
use crate::collection::{assemble_collection, is_key_as_written, put_len, put_part};
use crate::row::{ColumnRef, ComplexRef, RowBuf, RowRef};

const NULL_FIELD: [u8; 4] = (-1_i32).to_be_bytes();

/// Why a change record cannot be shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ExpandError {
    /// It has a column or field that the reader's schema lacks.
    #[error("the table has been altered during the read; try again")]
    NewerSchema,
    /// The bytes of a change record are damaged.
    #[error("the CDC log is damaged: {0}")]
    Damaged(#[from] DecodeError),
}

/// A static or regular column of the base table, and its columns in the log.
struct LoggedColumn<'t> {
    base: &'t Column,
    value: ColumnNumber,
    deleted: ColumnNumber,
    deleted_elements: Option<ColumnNumber>,
}

pub(super) struct Expander<'t> {
    base: &'t Table,
    partition_key: Vec<ColumnNumber>,
    clustering: Vec<ColumnNumber>,
    /// Ascending by their numbers in the base table.
    columns: Vec<LoggedColumn<'t>>,
    /// The columns [`PREIMAGE`] and [`POSTIMAGE`], which only a feed can have.
    image_options: Option<(ColumnNumber, ColumnNumber)>,
}

/// The cells of a primary key.
type Key = SmallVec<Cell, 4>;

impl<'t> Expander<'t> {
    /// `log` has the columns of the log of this version of `base`.
    pub(super) fn new(base: &'t Table, log: &Table) -> Result<Self, ExpandError> {
        let number = |prefix: &str, column: &Column| {
            let found = log.column(&format!("{prefix}{}", column.name));
            found.map(|one| one.number).ok_or(ExpandError::NewerSchema)
        };
        let numbers = |key: &[Column]| Result::from_iter(key.iter().map(|one| number("", one)));
        let mut columns = Vec::new();
        for column in base.statics().iter().chain(base.regulars()) {
            let elements = || number(DELETED_ELEMENTS_PREFIX, column);
            columns.push(LoggedColumn {
                base: column,
                value: number("", column)?,
                deleted: number(DELETED_PREFIX, column)?,
                deleted_elements: column.ty.is_multi_cell().then(elements).transpose()?,
            });
        }
        columns.sort_unstable_by_key(|column| column.base.number);
        let image_options = log.column(PREIMAGE).zip(log.column(POSTIMAGE));
        Ok(Self {
            base,
            image_options: image_options.map(|(pre, post)| (pre.number, post.number)),
            partition_key: numbers(base.partition_key())?,
            clustering: numbers(base.clustering())?,
            columns,
        })
    }

    /// Replaces the rows in `out` with those of a record.
    pub(super) fn expand(&self, record: &Record<'_>, out: &mut LogRows) -> Result<(), ExpandError> {
        out.clear();
        let (options, update) = (record.header.options, &record.update);
        let partition = self.partition_cells(record.key, out);
        let mut rows = SmallVec::<_, 1>::new();
        for (name, row) in named_rows(update) {
            let key = self.key_cells(&partition, name, row, out)?;
            rows.push((name, row, key, record.old_rows.get(&name.cloned())));
        }
        let image = |name: Option<&ClusteringKey>, operation, written| Image {
            operation,
            kind: name.map_or(ColumnKind::Static, |_| ColumnKind::Regular),
            now: record.header.now,
            written,
        };
        if options.preimage != Preimage::Off {
            if rows.is_empty() && self.clustering.is_empty() {
                for (name, old) in &record.old_rows {
                    let image = image(name.as_ref(), Operation::Preimage, None);
                    self.add_image(&image, &partition, old.as_ref(), out)?;
                }
            }
            for (name, row, key, old) in &rows {
                let is_full = options.preimage == Preimage::Full || row.deletion().is_some();
                if let Some(old) = old {
                    let image = image(*name, Operation::Preimage, (!is_full).then_some(*row));
                    self.add_image(&image, key, old.as_ref(), out)?;
                }
            }
        }
        if update.deletion.is_some() {
            out.begin(Operation::PartitionDelete, &partition);
            if self.clustering.is_empty() {
                self.set_image_options(options, false, out);
            }
        }
        for range in update.tombstones.iter() {
            self.add_range(&partition, range.start, range.end, out);
        }
        for (_, row, key, _) in &rows {
            self.add_deltas(key, *row, options, out)?;
        }
        for (name, row, key, old) in &rows {
            if options.postimage && has_content(*row) {
                let new = old.map(|old| old.merged(&row.to_buf()));
                let new = new.as_ref().map_or(*row, RowBuf::as_ref);
                self.add_image(&image(*name, Operation::Postimage, None), key, new, out)?;
            }
        }
        if out.len() > 0 {
            out.set(END_OF_BATCH, TRUE);
        }
        Ok(())
    }

    fn partition_cells(&self, key: &[u8], out: &mut LogRows) -> Key {
        let numbers = self.partition_key.iter().enumerate();
        let cells = numbers.map(|(index, number)| match self.partition_key.len() {
            1 => out.share(*number, key),
            _ => out.share(*number, key_component(key, index).unwrap_or_default()),
        });
        cells.collect()
    }

    fn key_cells(
        &self,
        partition: &Key,
        name: Option<&ClusteringKey>,
        row: RowRef<'_>,
        out: &mut LogRows,
    ) -> Result<Key, ExpandError> {
        let (mut key, numbers) = (partition.clone(), self.clustering.iter());
        if let Some(written) = row.written_clustering() {
            let values = numbers.zip(TupleIter::trusted(written.bytes));
            key.extend(values.map(|(number, value)| out.share(*number, value.unwrap_or_default())));
        } else if let Some(name) = name.filter(|_| !self.clustering.is_empty()) {
            let values = decode_clustering(self.base.clustering_types(), name);
            let values = numbers.zip(values.map_err(|_| ExpandError::NewerSchema)?);
            key.extend(values.map(|(number, value)| out.share(*number, &value)));
        }
        Ok(key)
    }

    fn add_range(&self, partition: &Key, start: &[u8], end: &[u8], out: &mut LogRows) {
        for (position, is_start) in [(start, true), (end, false)] {
            let (values, is_after) = decode_bound(self.base.clustering_types(), position);
            let is_inclusive = values.is_empty() || is_after != is_start;
            let operation = match (is_start, is_inclusive) {
                (true, true) => Operation::RangeStartInclusive,
                (true, false) => Operation::RangeStartExclusive,
                (false, true) => Operation::RangeEndInclusive,
                (false, false) => Operation::RangeEndExclusive,
            };
            out.begin(operation, partition);
            for (number, value) in self.clustering.iter().zip(&values) {
                out.set(*number, value);
            }
        }
    }

    /// Adds one delta for each TTL in a row.
    fn add_deltas(
        &self,
        key: &Key,
        row: RowRef<'_>,
        options: CdcOptions,
        out: &mut LogRows,
    ) -> Result<(), ExpandError> {
        if options.keys_only || !has_content(row) {
            out.begin(operation_of(row), key);
            self.set_image_options(options, has_content(row), out);
            return Ok(());
        }
        let (mut shortest, mut longest) = (u32::MAX, 0);
        visit_stamps(row, |_, ttl| {
            (shortest, longest) = (shortest.min(ttl), longest.max(ttl))
        });
        if shortest == longest {
            return self.add_delta(key, row, longest, options, out);
        }
        let mut parts = split_row(row, |_, ttl| ttl).into_iter();
        parts.try_for_each(|(ttl, part)| {
            self.add_delta(key, part.finish().as_ref(), ttl, options, out)
        })
    }

    /// Says in a delta which images its record has, since a missing pre-image would otherwise look like a new row.
    fn set_image_options(&self, options: CdcOptions, is_write: bool, out: &mut LogRows) {
        let Some((preimage, postimage)) = self.image_options else {
            return;
        };
        let value = match options.preimage {
            Preimage::Off => "false",
            Preimage::Written => "true",
            Preimage::Full => "full",
        };
        out.set(preimage, value.as_bytes());
        if is_write {
            out.set(postimage, &[options.postimage.into()]);
        }
    }

    fn add_delta(
        &self,
        key: &Key,
        row: RowRef<'_>,
        ttl: u32,
        options: CdcOptions,
        out: &mut LogRows,
    ) -> Result<(), ExpandError> {
        out.begin(operation_of(row), key);
        self.set_image_options(options, has_content(row), out);
        if ttl != 0 {
            out.set(TTL, &i64::from(ttl).to_be_bytes());
        }
        for (number, cells) in row.cells() {
            let Some(column) = self.column(number, &cells)? else {
                continue;
            };
            let has_value = set_value(column, &cells, Seconds::MIN, out);
            let is_deleted = match &cells {
                ColumnRef::Simple(_) => !has_value,
                ColumnRef::Complex(complex) => {
                    if let Some(number) = column.deleted_elements {
                        out.set_with(number, |out| deleted_keys(&column.base.ty, complex, out));
                    }
                    // Consumers look for deleted fields only in a value that is not null.
                    if let CqlType::Udt { def, .. } = &column.base.ty
                        && !has_value
                        && complex.elements().next().is_some()
                    {
                        out.set(column.value, &NULL_FIELD.repeat(def.fields.len()));
                    }
                    complex.deletion.is_some()
                }
            };
            if is_deleted {
                out.set(column.deleted, TRUE);
            }
        }
        Ok(())
    }

    fn add_image(
        &self,
        image: &Image<'_>,
        key: &Key,
        row: RowRef<'_>,
        out: &mut LogRows,
    ) -> Result<(), ExpandError> {
        out.begin(image.operation, key);
        let written = image
            .written
            .map(|row| Vec::from_iter(row.cells().map(|(one, _)| one)));
        let is_shown = |number| {
            written
                .as_ref()
                .is_none_or(|all| all.binary_search(&number).is_ok())
        };
        let mut live = SmallVec::<ColumnNumber, 16>::new();
        for (number, cells) in row.cells().filter(|(number, _)| is_shown(*number)) {
            if let Some(column) = self.column(number, &cells)?
                && set_value(column, &cells, image.now, out)
            {
                live.push(number);
            }
        }
        if image.operation == Operation::Preimage {
            for LoggedColumn { base, deleted, .. } in &self.columns {
                let is_null = live.binary_search(&base.number).is_err();
                if is_null && base.kind == image.kind && is_shown(base.number) {
                    out.set(*deleted, TRUE);
                }
            }
        }
        Ok(())
    }

    /// The column of some cells; `None` if it was dropped after they were written.
    fn column(
        &self,
        number: ColumnNumber,
        cells: &ColumnRef<'_>,
    ) -> Result<Option<&LoggedColumn<'t>>, ExpandError> {
        if number.0 >= self.base.next_column() {
            return Err(ExpandError::NewerSchema);
        }
        let index = self
            .columns
            .binary_search_by_key(&number, |one| one.base.number);
        let Some(column) = index.ok().and_then(|index| self.columns.get(index)) else {
            return Ok(None);
        };
        let newest = || match cells {
            ColumnRef::Simple(cell) => Some(cell.timestamp),
            ColumnRef::Complex(complex) => {
                let times = complex.elements().map(|(_, cell)| cell.timestamp);
                times.chain(complex.deletion.map(|one| one.timestamp)).max()
            }
        };
        if column
            .base
            .void_until
            .is_some_and(|until| newest() <= Some(until))
        {
            return Ok(None);
        }
        if let (CqlType::Udt { def, .. }, ColumnRef::Complex(complex)) = (&column.base.ty, cells)
            && let Some((&[high, low], _)) = complex.elements().last()
            && usize::from(u16::from_be_bytes([high, low])) >= def.fields.len()
        {
            return Err(ExpandError::NewerSchema);
        }
        Ok(Some(column))
    }
}

struct Image<'r> {
    operation: Operation,
    /// Whether it shows the static or a regular row.
    kind: ColumnKind,
    now: Seconds,
    /// If it has only the columns of a write, the row of that write.
    written: Option<RowRef<'r>>,
}

fn operation_of(row: RowRef<'_>) -> Operation {
    if row.liveness().is_some() {
        Operation::Insert
    } else if has_content(row) || row.deletion().is_none() {
        Operation::Update
    } else {
        Operation::RowDelete
    }
}

/// Sets the value that cells have at `now`, and returns whether they have one.
fn set_value(
    column: &LoggedColumn<'_>,
    cells: &ColumnRef<'_>,
    now: Seconds,
    out: &mut LogRows,
) -> bool {
    out.set_with(column.value, |out| match (cells, &column.base.ty) {
        (ColumnRef::Simple(cell), _) => {
            let value = cell.live_value(now);
            value
                .inspect(|value| out.extend_from_slice(value))
                .is_some()
        }
        (ColumnRef::Complex(list), ty @ CqlType::List { .. }) => {
            let live = || {
                list.elements()
                    .filter_map(|(path, cell)| Some((path, cell.live_value(now)?)))
            };
            let count = live().count();
            put_len(out, count);
            for (path, value) in live() {
                put_part(out, &element_key(ty, path));
                put_part(out, value);
            }
            count > 0
        }
        (ColumnRef::Complex(complex), ty) => assemble_collection(ty, complex, now, out),
    })
}

/// Appends the set of the deleted elements' keys, and returns whether it has any.
fn deleted_keys(ty: &CqlType, column: &ComplexRef<'_>, out: &mut Vec<u8>) -> bool {
    let deleted = column
        .elements()
        .filter(|(path, cell)| !cell.is_live(Seconds::MIN) && !is_key_as_written(ty, path));
    let mut keys = Vec::from_iter(deleted.map(|(path, _)| element_key(ty, path)));
    if let CqlType::Set { element: key, .. } | CqlType::Map { key, .. } = ty {
        keys.sort_by(|a, b| compare(key, a, b));
    }
    put_len(out, keys.len());
    keys.iter().for_each(|key| put_part(out, key));
    !keys.is_empty()
}

fn element_key<'p>(ty: &CqlType, path: &'p [u8]) -> Cow<'p, [u8]> {
    match (ty, path.try_into()) {
        (CqlType::List { .. }, Ok(path)) => list_key(path).as_bytes().to_vec().into(),
        _ => path.into(),
    }
}
