//! The cells that one assignment or deletion of a column makes.
//!
//! The path of a list element is a time and a serial number, so that elements appended later sort behind the older ones and
//! prepended ones before.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;
use cql_mutation::cdc::list_path;
use cql_mutation::{
    Calculation, CellRef, ConditionalUpdate, Deletion, LIST_MIDDLE, ListChange, Liveness,
    ReadResult, RowBuilder, RowName, RowRef, Sign, element_cells, field_path,
};
use cql_schema::{ColumnNumber, Table};
use cql_types::{Bound, CqlType, ListIter, MapIter, Seconds, TupleIter, Uuid, WriteTime};

use crate::bind::constraint;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{BindContext, BindValues, NoRow, Term, mix};
use crate::plan::{Action, ListEnd, Operation};

/// Write time and time to live, which all cells of a statement share.
pub(crate) struct CellStamp {
    /// Whether Paxos or a Raft leader adds the write time later.
    pub(crate) is_unassigned: bool,
    pub(crate) timestamp: WriteTime,
    /// The write time at which collections, rows, ranges and partitions are deleted.
    pub(crate) deletion_time: WriteTime,
    pub(crate) ttl: u32,
    pub(crate) now: Seconds,
}

impl CellStamp {
    /// A live cell.
    pub(crate) fn live<'v>(&self, value: &'v [u8]) -> CellRef<'v> {
        match self.ttl {
            0 => CellRef::live(self.timestamp, value),
            ttl => CellRef::expiring(self.timestamp, ttl, self.now.after(ttl), value),
        }
    }

    /// A deleted cell.
    pub(crate) fn tombstone(&self) -> CellRef<'static> {
        CellRef::tombstone(self.timestamp, self.now)
    }

    /// A deletion of everything up to this statement.
    pub(crate) fn deletion(&self) -> Deletion {
        Deletion {
            timestamp: self.deletion_time,
            deleted_at: self.now,
        }
    }

    /// A deletion of what was there before this statement: what is written at the same time survives it, such as by the
    /// next statement of a batch.
    pub(crate) fn overwriting(&self) -> Deletion {
        Deletion {
            timestamp: self.timestamp.previous(),
            ..self.deletion()
        }
    }

    #[inline]
    pub(crate) fn liveness(&self) -> Liveness {
        match self.ttl {
            0 => Liveness::non_expiring(self.timestamp),
            ttl => Liveness::expiring(self.timestamp, ttl, self.now.after(ttl)),
        }
    }
}

/// What a write may tell its client of the lists that it reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Disclosure {
    /// Anything: the client could select them.
    #[default]
    Full,
    /// Errors do not give their lengths.
    Limited,
    /// Nor is any element removed by its value, so the size of the mutation depends on the request alone.
    Nothing,
}

/// Stored cells of one partition, read before a write that depends on them.
#[derive(Debug, Default)]
pub(crate) struct PriorCells<'r> {
    pub(crate) static_row: Option<RowRef<'r>>,
    /// By encoded clustering key.
    pub(crate) rows: BTreeMap<&'r [u8], RowRef<'r>>,
    pub(crate) disclosure: Disclosure,
    /// In a conditional update nothing is read yet, and what needs the cells is noted here.
    pub(crate) deferred: Option<&'r RefCell<DeferredChanges>>,
    pub(crate) is_in_transaction: bool,
}

impl<'r> PriorCells<'r> {
    /// For a write of a transaction, with what was read of its partition.
    pub(crate) fn of_transaction(found: Option<&'r ReadResult>) -> Self {
        let mut prior = Self {
            is_in_transaction: true,
            ..Self::default()
        };
        for row in found.into_iter().flatten() {
            prior.static_row = row.partition.static_row;
            prior.rows.extend(row.clustering.zip(row.row));
        }
        prior
    }
}

/// The changes that wait for the read of a conditional update.
#[derive(Debug, Default)]
pub(crate) struct DeferredChanges {
    pub(crate) lists: Vec<ListChange>,
    /// The calculation of each cell, with the number of its statement.
    pub(crate) calculations: BTreeMap<(RowName, ColumnNumber), (u16, Calculation)>,
    /// Of their values.
    pub(crate) bytes: usize,
}

impl DeferredChanges {
    /// Counts the memory of a change, which keeps a copy of its value for each row.
    pub(super) fn reserve(&mut self, bytes: usize) -> Result<(), PlanError> {
        const DEFERRED_BYTES_MAX: usize = 32 << 20;
        self.bytes += bytes;
        if self.bytes <= DEFERRED_BYTES_MAX {
            return Ok(());
        }
        Err(PlanError::invalid(format!(
            "the list changes and calculations of a statement exceed {DEFERRED_BYTES_MAX} bytes"
        ))
        .help("overwrite the whole value"))
    }

    fn add_calculation(
        &mut self,
        statement: u16,
        calculation: Calculation,
    ) -> Result<(), PlanError> {
        let default = calculation.default.as_ref().map_or(0, Bytes::len);
        self.reserve(size_of::<Calculation>() + calculation.operand.len() + default)?;
        let cell = (calculation.row.clone(), calculation.column);
        // Both would start from the stored value, so one would be lost. A row that IN names twice counts once.
        if self
            .calculations
            .entry(cell)
            .or_insert((statement, calculation))
            .0
            != statement
        {
            return Err(
                PlanError::invalid("Two statements of the batch calculate the same cell")
                    .with_code(DiagnosticCode::Batch)
                    .help("add up the operands in one statement"),
            );
        }
        Ok(())
    }
}

/// Makes the cells of one statement.
pub(crate) struct Cells<'s> {
    table: &'s Table,
    pub(crate) stamp: &'s CellStamp,
    pub(crate) ctx: &'s BindContext,
    /// The cells that were read of the partition.
    pub(crate) found: &'s PriorCells<'s>,
    /// The row that is changed, as it was read.
    pub(crate) before: Option<RowRef<'s>>,
    /// The name of the row, if changes are deferred.
    pub(crate) name: RowName,
    serial: u16,
}

impl<'s> Cells<'s> {
    pub(crate) fn new(
        table: &'s Table,
        stamp: &'s CellStamp,
        ctx: &'s BindContext,
        found: &'s PriorCells<'s>,
    ) -> Self {
        Self {
            stamp,
            table,
            ctx,
            found,
            before: None,
            name: None,
            serial: 0,
        }
    }

    /// Tests the new value of a column against its constraints.
    #[inline]
    fn check(&self, number: ColumnNumber, value: Option<&[u8]>) -> Result<(), PlanError> {
        if self.table.has_constraints()
            && let Some(column) = self.table.column_by_number(number)
        {
            return constraint::check(column, value);
        }
        Ok(())
    }

    /// Serial numbers for new elements of lists; the first of them.
    fn take_serials(&mut self, count: usize) -> Result<u16, PlanError> {
        let first = self.serial;
        let next = u16::try_from(count)
            .ok()
            .and_then(|count| first.checked_add(count));
        self.serial = next.ok_or_else(|| {
            PlanError::invalid("more than 65535 list elements in one statement")
                .help("append them in several statements")
        })?;
        Ok(first)
    }

    /// The path of a new list element: times count up behind the middle and down before it, and so do the numbers of the
    /// statement in its batch and of the element in the statement; then comes randomness, against another node at the same
    /// microsecond.
    fn list_path(&self, place: ListEnd, serial: u16) -> [u8; 16] {
        let time = if self.stamp.is_unassigned {
            ConditionalUpdate::UNASSIGNED.0
        } else {
            self.ctx.node_time
        };
        // A clock before 1970 tells no order.
        let time = u64::try_from(time).unwrap_or(0) % LIST_MIDDLE;
        let order = (u32::from(self.ctx.statement) << 16) | u32::from(serial);
        let (position, order) = match place {
            ListEnd::Back => (LIST_MIDDLE + time, order),
            ListEnd::Front => (LIST_MIDDLE - 1 - time, u32::MAX - order),
        };
        let random = mix(self.ctx.unique) >> 32;
        let tail = (u64::from(order) << 32) | random;
        ((u128::from(position) << 64) | u128::from(tail)).to_be_bytes()
    }
}

impl Operation {
    /// How long the value is that it sets, as far as that is known before it is made.
    pub(crate) fn value_len<V: BindValues + ?Sized>(&self, values: &V) -> usize {
        match &self.action {
            Action::Set(term) | Action::Calculate(_, term, _) => term.known_len(values),
            // With the length of the elements, the header, the path and its length.
            Action::Increment(_) | Action::Decrement(_) => 4 + 1 + 5 + size_of::<i64>(),
            Action::Add(..)
            | Action::Remove(_)
            | Action::SetElement(..)
            | Action::DeleteElement(_)
            | Action::SetIndex(..)
            | Action::SetByKey(..)
            | Action::DeleteIndex(_)
            | Action::RemoveEqual(_)
            | Action::SetField(..)
            | Action::Delete => 0,
        }
    }

    /// Adds the cells of this operation to a row.
    pub(crate) fn apply<V: BindValues + ?Sized>(
        &self,
        values: &V,
        cells: &mut Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        match &self.action {
            Action::Set(term) => match term.evaluate(values, cells.ctx)? {
                Bound::Unset => Ok(()),
                Bound::Null if self.ty.is_multi_cell() => {
                    row.collection_deletion(self.number, cells.stamp.overwriting());
                    Ok(())
                }
                Bound::Null => {
                    cells.check(self.number, None)?;
                    row.cell(self.number, cells.stamp.tombstone());
                    Ok(())
                }
                Bound::Value(bytes) if self.ty.is_multi_cell() => {
                    row.collection_deletion(self.number, cells.stamp.overwriting());
                    self.add_elements(&bytes, ListEnd::Back, cells, row)
                }
                Bound::Value(bytes) => {
                    cells.check(self.number, Some(&bytes))?;
                    if let Some((index, name)) = self.index.as_deref()
                        && let Err(error) = index.check(&bytes)
                        && !bytes.is_empty()
                    {
                        return Err(PlanError::invalid(format!(
                            "Cannot index this vector in column {name}: {error}"
                        )));
                    }
                    row.cell(self.number, cells.stamp.live(&bytes));
                    Ok(())
                }
            },
            Action::Add(term, place) => match term.evaluate(values, cells.ctx)? {
                Bound::Value(bytes) => self.add_elements(&bytes, *place, cells, row),
                Bound::Null | Bound::Unset => Ok(()),
            },
            Action::Remove(term) => match term.evaluate(values, cells.ctx)? {
                Bound::Value(bytes) => {
                    for key in ListIter::trusted(&bytes).flatten() {
                        self.put(key, None, cells, row);
                    }
                    Ok(())
                }
                Bound::Null | Bound::Unset => Ok(()),
            },
            Action::SetElement(key, value) => {
                let key = bound_key(key.evaluate(values, cells.ctx)?)?;
                match value.evaluate(values, cells.ctx)? {
                    Bound::Value(bytes) => self.put(&key, Some(&bytes), cells, row),
                    Bound::Null => self.put(&key, None, cells, row),
                    Bound::Unset => {}
                }
                Ok(())
            }
            Action::DeleteElement(key) => {
                match key.evaluate(values, cells.ctx)? {
                    // As in Cassandra, which refuses the same for a map.
                    Bound::Unset if matches!(self.ty, CqlType::Set { .. }) => {}
                    key => self.put(&bound_key(key)?, None, cells, row),
                }
                Ok(())
            }
            Action::SetIndex(index, value) => {
                self.change_index(index, Some(value), values, cells, row)
            }
            Action::SetByKey(key, value) => self.set_by_key(key, value, values, cells, row),
            Action::DeleteIndex(index) => self.change_index(index, None, values, cells, row),
            Action::RemoveEqual(term) => self.remove_equal(term, values, cells, row),
            Action::SetField(index, value) => {
                self.set_at(&field_path(*index), value, values, cells, row)
            }
            Action::Increment(term) => self.increment(term, false, values, cells, row),
            Action::Decrement(term) => self.increment(term, true, values, cells, row),
            Action::Calculate(sign, term, default) => {
                self.calculate(*sign, (term, default.as_ref()), values, cells, row)
            }
            Action::Delete => {
                if self.ty.is_multi_cell() || matches!(self.ty, CqlType::Counter) {
                    row.collection_deletion(self.number, cells.stamp.deletion());
                } else {
                    row.cell(self.number, cells.stamp.tombstone());
                }
                Ok(())
            }
        }
    }

    /// Sets or deletes the element of a list that a CDC log shows under a key.
    #[inline(never)]
    fn set_by_key<V: BindValues + ?Sized>(
        &self,
        key: &Term,
        value: &Term,
        values: &V,
        cells: &Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        let invalid = |what: &str| {
            PlanError::invalid(format!("Invalid {what} key in SCYLLA_TIMEUUID_LIST_INDEX"))
                .with_code(DiagnosticCode::Value)
                .help("use a key that the list has in a CDC log")
        };
        let path = match key.evaluate(values, cells.ctx)? {
            Bound::Value(key) => match Uuid::from_slice(&key) {
                Ok(key) if key.get_version_num() == 1 => list_path(&key),
                Ok(_) => return Err(invalid("non-timeuuid")),
                Err(_) => return Err(invalid("empty")),
            },
            Bound::Null => return Err(invalid("null")),
            Bound::Unset => return Err(invalid("unset")),
        };
        // Paxos and Raft would take these for new elements, and move them to an end of the list.
        if [LIST_MIDDLE - 1, LIST_MIDDLE]
            .iter()
            .any(|new| path.starts_with(&new.to_be_bytes()))
        {
            return Err(invalid("reserved"));
        }
        self.set_at(&path, value, values, cells, row)
    }

    /// Sets the element at a path, or deletes it if the value is null.
    pub(super) fn set_at<V: BindValues + ?Sized>(
        &self,
        path: &[u8],
        value: &Term,
        values: &V,
        cells: &Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        match value.evaluate(values, cells.ctx)? {
            Bound::Value(bytes) => {
                row.element(self.number, path, cells.stamp.live(&bytes));
            }
            Bound::Null => {
                row.element(self.number, path, cells.stamp.tombstone());
            }
            Bound::Unset => {}
        }
        Ok(())
    }

    /// Sets a cell to the result of an operator on its value. As in Cassandra, nothing changes if an operand is null.
    #[inline(never)]
    fn calculate<V: BindValues + ?Sized>(
        &self,
        sign: Sign,
        (term, default): (&Term, Option<&Term>),
        values: &V,
        cells: &Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        let without_result = || {
            cells
                .table
                .column_by_number(self.number)
                .map_or(Ok(()), constraint::check_null_result)
        };
        let operand = match term.evaluate(values, cells.ctx)? {
            Bound::Value(operand) => operand,
            Bound::Null => return without_result(),
            Bound::Unset => return Ok(()),
        };
        let default = default.map(|term| term.argument(&NoRow, values, cells.ctx));
        let default = default.transpose()?.flatten();
        if let Some(deferred) = cells.found.deferred {
            let calculation = Calculation {
                row: cells.name.clone(),
                column: self.number,
                ttl: cells.stamp.ttl,
                sign,
                operand: Bytes::copy_from_slice(&operand),
                default: default.as_deref().map(Bytes::copy_from_slice),
            };
            return deferred
                .borrow_mut()
                .add_calculation(cells.ctx.statement, calculation);
        }
        let stored = cells.before.and_then(|before| before.cell(self.number));
        let result = sign.calculate(
            &self.ty,
            (stored, default.as_deref()),
            &operand,
            cells.ctx.now,
        );
        let Some(result) = result.map_err(|error| PlanError::invalid(error.to_string()))? else {
            return without_result();
        };
        cells.check(self.number, Some(&result))?;
        row.cell(self.number, cells.stamp.live(&result));
        Ok(())
    }

    /// Adds an increment as a `CounterUpdate` has it: under a path of its own, so that those of a batch add up.
    #[inline(never)]
    fn increment<V: BindValues + ?Sized>(
        &self,
        term: &Term,
        negates: bool,
        values: &V,
        cells: &mut Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        let invalid =
            |message: String| PlanError::invalid(message).with_code(DiagnosticCode::Counter);
        let operand = match term.evaluate(values, cells.ctx)? {
            Bound::Unset => return Ok(()),
            Bound::Null => None,
            Bound::Value(bytes) => <[u8; 8]>::try_from(&*bytes).ok().map(i64::from_be_bytes),
        };
        let operand = operand
            .ok_or_else(|| invalid("Invalid null value for counter increment".to_owned()))?;
        let increment = if negates {
            operand.checked_neg()
        } else {
            Some(operand)
        };
        let increment = increment.ok_or_else(|| invalid(format!("The negation of {operand} overflows supported counter precision (signed 8 bytes integer)")))?;
        let path = (u32::from(cells.ctx.statement) << 16) | u32::from(cells.take_serials(1)?);
        row.element(
            self.number,
            &path.to_be_bytes(),
            cells.stamp.live(&increment.to_be_bytes()),
        );
        Ok(())
    }

    /// Sets or deletes the value of a map's key, or an element of a set, whose value is empty.
    fn put(&self, key: &[u8], value: Option<&[u8]>, cells: &Cells<'_>, row: &mut RowBuilder) {
        let stamp = cells.stamp;
        for (path, value) in element_cells(&self.ty, key, value) {
            let cell = value
                .as_deref()
                .map_or_else(|| stamp.tombstone(), |value| stamp.live(value));
            row.element(self.number, &path, cell);
        }
    }

    fn add_elements(
        &self,
        bytes: &[u8],
        place: ListEnd,
        cells: &mut Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        match &self.ty {
            CqlType::List { .. } => {
                let count = ListIter::trusted(bytes).flatten().count();
                let first = cells.take_serials(count)?;
                let serials = first..cells.serial;
                for (element, serial) in ListIter::trusted(bytes).flatten().zip(serials.clone()) {
                    let serial = match place {
                        ListEnd::Back => serial,
                        // Numbers count down towards the front.
                        ListEnd::Front => serials.end - 1 - (serial - serials.start),
                    };
                    let path = cells.list_path(place, serial);
                    row.element(self.number, &path, cells.stamp.live(element));
                }
            }
            CqlType::Set { .. } => {
                for element in ListIter::trusted(bytes).flatten() {
                    self.put(element, Some(&[]), cells, row);
                }
            }
            CqlType::Map { .. } => {
                for (key, value) in MapIter::trusted(bytes) {
                    self.put(key, Some(value), cells, row);
                }
            }
            CqlType::Udt { .. } => {
                for (index, field) in (0u16..).zip(TupleIter::trusted(bytes)) {
                    // The old value is deleted as a whole, so a null needs no tombstone, which would win a tie.
                    if let Some(value) = field {
                        row.element(self.number, &field_path(index), cells.stamp.live(value));
                    }
                }
            }
            _ => {
                return Err(PlanError::invalid(format!(
                    "a column of type {} has no elements",
                    self.ty
                )));
            }
        }
        Ok(())
    }
}

/// The key of a map or the element of a set.
fn bound_key<T>(key: Bound<T>) -> Result<T, PlanError> {
    match key {
        Bound::Value(bytes) => Ok(bytes),
        Bound::Null => Err(PlanError::invalid("Invalid null map key")),
        Bound::Unset => Err(PlanError::invalid("Invalid unset map key")),
    }
}
