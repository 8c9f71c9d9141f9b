//! Changes of a list that depend on what is in it: elements named by index or by value.
//!
//! Operations of one statement see what those before them have done to the list.

use std::borrow::Cow;
use std::collections::BTreeSet;

use cql_mutation::{ColumnRef, RowBuf, RowBuilder, RowRef};
use cql_types::{Bound, CqlType, ListIter, MapIter, Seconds, TupleIter, VectorIter};

use crate::bind::cells::{Cells, Disclosure};
use crate::error::PlanError;
use crate::expr::{BindValues, Term};
use crate::plan::{Index, Operation};

impl Index {
    /// Chooses among the elements of a list; none if the index is unset.
    fn of<'l, V: BindValues + ?Sized>(
        &self,
        list: &[(&'l [u8], &'l [u8])],
        change: ListChange,
        values: &V,
        cells: &Cells<'_>,
    ) -> Result<Option<&'l [u8]>, PlanError> {
        let index = match self.term.evaluate(values, cells.ctx)? {
            Bound::Value(bytes) => <[u8; 4]>::try_from(&*bytes).map(i32::from_be_bytes),
            Bound::Unset if change == ListChange::Delete => return Ok(None),
            Bound::Unset => return Err(self.wrong("Invalid unset value for list index")),
            Bound::Null => return Err(self.wrong("Invalid null value for list index")),
        };
        let Ok(index) = index else {
            return Err(self
                .wrong("Invalid value for list index")
                .help("the index must be an int"));
        };
        let size = list.len();
        let element = usize::try_from(index)
            .ok()
            .and_then(|index| list.get(index));
        if element.is_none() && cells.found.disclosure != Disclosure::Full {
            return Err(self
                .wrong(format!("List index {index} out of bound"))
                .help("list indexes start at 0"));
        }
        if size == 0 {
            return Err(self.wrong(match change {
                ListChange::Set => "Attempted to set an element on a list which is null",
                ListChange::Delete => "Attempted to delete an element from a list which is null",
            }));
        }
        match element {
            Some((path, _)) => Ok(Some(path)),
            None => Err(self
                .wrong(format!(
                    "List index {index} out of bound, list has size {size}"
                ))
                .help("list indexes start at 0")),
        }
    }

    fn wrong(&self, message: impl Into<String>) -> PlanError {
        PlanError::invalid(message).at(self.span)
    }
}

/// The purpose of an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ListChange {
    Set,
    Delete,
}

/// The live elements of a list, in order: path and value.
type List<'l> = Vec<(&'l [u8], &'l [u8])>;

impl Operation {
    /// Sets the element at an index, or deletes it if there is no value to set.
    pub(crate) fn change_index<V: BindValues + ?Sized>(
        &self,
        index: &Index,
        value: Option<&Term>,
        values: &V,
        cells: &Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        let current = Current::of(self, cells, row);
        let list = current.list(self, cells.ctx.now);
        let change = match value {
            Some(_) => ListChange::Set,
            None => ListChange::Delete,
        };
        let Some(path) = index.of(&list, change, values, cells)? else {
            return Ok(());
        };
        let value = match value {
            Some(value) => value.evaluate(values, cells.ctx)?,
            None => Bound::Null,
        };
        match value {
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

    pub(crate) fn remove_equal<V: BindValues + ?Sized>(
        &self,
        term: &Term,
        values: &V,
        cells: &Cells<'_>,
        row: &mut RowBuilder,
    ) -> Result<(), PlanError> {
        let Bound::Value(bytes) = term.evaluate(values, cells.ctx)? else {
            return Ok(());
        };
        if cells.found.disclosure == Disclosure::Nothing {
            return Ok(());
        }
        let CqlType::List { element, .. } = &self.ty else {
            unreachable!("removal by value on a non-list type: {}", self.ty);
        };
        let has_user_type = element.any(&|ty| matches!(ty, CqlType::Udt { .. }));
        let key = |value| comparison_key(element, has_user_type, value);
        let current = Current::of(self, cells, row);
        let removed = BTreeSet::from_iter(ListIter::trusted(&bytes).flatten().map(key));
        let list = current.list(self, cells.ctx.now);
        for (path, value) in &list {
            if removed.contains(&key(value)) {
                row.element(self.number, path, cells.stamp.tombstone());
            }
        }
        Ok(())
    }
}

/// Bytes that are equal for elements that `l = l - [...]` takes for the same.
///
/// As in Cassandra these are the element's own, so 1.0 is not 1.00. But null fields at the end of a user type do not count: a
/// value that was written before `ALTER TYPE ... ADD` lacks them.
fn comparison_key<'v>(ty: &CqlType, has_user_type: bool, value: &'v [u8]) -> Cow<'v, [u8]> {
    if !has_user_type {
        return Cow::Borrowed(value);
    }
    let mut key = Vec::new();
    push_key(ty, Some(value), &mut key);
    Cow::Owned(key)
}

fn push_key(ty: &CqlType, value: Option<&[u8]>, key: &mut Vec<u8>) {
    const NULL: u8 = 0;
    const BYTES: u8 = 1;
    const OPEN: u8 = 2;
    const CLOSE: u8 = 3;
    let Some(value) = value else {
        return key.push(NULL);
    };
    key.push(OPEN);
    match ty {
        CqlType::Udt { def, .. } if !value.is_empty() => {
            let mut end = key.len();
            for ((_, ty), field) in def.fields.iter().zip(TupleIter::trusted(value)) {
                push_key(ty, field, key);
                if field.is_some() {
                    end = key.len();
                }
            }
            key.truncate(end);
        }
        CqlType::Tuple(types) if !value.is_empty() => {
            for (ty, part) in types.iter().zip(TupleIter::trusted(value)) {
                push_key(ty, part, key);
            }
        }
        CqlType::List { element, .. } | CqlType::Set { element, .. } if !value.is_empty() => {
            ListIter::trusted(value).for_each(|part| push_key(element, part, key));
        }
        CqlType::Map {
            key: of_keys,
            value: of_values,
            ..
        } if !value.is_empty() => {
            for (name, part) in MapIter::trusted(value) {
                push_key(of_keys, Some(name), key);
                push_key(of_values, Some(part), key);
            }
        }
        CqlType::Vector {
            element,
            dimensions,
        } if !value.is_empty() => {
            for part in VectorIter::trusted(value, *dimensions, element.vector_element_len()) {
                push_key(element, Some(part), key);
            }
        }
        _ => {
            key.push(BYTES);
            key.extend_from_slice(&value.len().to_be_bytes());
            key.extend_from_slice(value);
        }
    }
    key.push(CLOSE);
}

/// The row as a change of its list finds it.
enum Current<'r> {
    /// As it was read.
    Before(Option<RowRef<'r>>),
    /// With what the statement has done to the list so far.
    Changed(RowBuf),
}

impl<'r> Current<'r> {
    fn of(operation: &Operation, cells: &Cells<'r>, row: &RowBuilder) -> Self {
        // Operations come by column.
        if row.last_column() != Some(operation.number) {
            return Self::Before(cells.before);
        }
        let done = row.clone().finish();
        Self::Changed(match cells.before {
            None => done,
            Some(before) => before.to_buf().merged(&done),
        })
    }

    /// The live elements of the list.
    fn list(&self, operation: &Operation, now: Seconds) -> List<'_> {
        let row = match self {
            Self::Before(row) => *row,
            Self::Changed(row) => Some(row.as_ref()),
        };
        match row.and_then(|row| row.cell(operation.number)) {
            Some(ColumnRef::Complex(list)) => list
                .elements()
                .filter_map(|(path, cell)| Some((path, cell.live_value(now)?)))
                .collect(),
            Some(ColumnRef::Simple(_)) | None => Vec::new(),
        }
    }
}
