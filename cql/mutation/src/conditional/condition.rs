//! The conditions of `IF`. Unlike in a filter, null is a value here: it equals null, and differs from all others.

use std::borrow::Cow;

use bytes::Bytes;
use cql_schema::{ColumnNumber, Table};
use cql_types::{CqlType, ListIter, MapIter, Seconds, TupleIter, compare};
use thiserror::Error;

use crate::collection::{assemble_collection, is_named_by_key};
use crate::read::{ColumnSet, Operator, RowName};
use crate::row::{ColumnRef, RowRef};

/// What must hold of one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// The clustering key; `None` for the static row.
    pub row: RowName,
    /// The test.
    pub test: RowTest,
}

/// The test of a [`Condition`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RowTest {
    /// `IF EXISTS`
    Exists,
    /// `IF NOT EXISTS`
    NotExists,
    /// The same for a row that is restored. The update keeps the write times that it brings along. Release 0.5 lacks it.
    Missing,
    /// `IF column ...`
    Column(ColumnCondition),
}

/// A condition on a column, or on an element or field of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnCondition {
    /// The column.
    pub column: ColumnNumber,
    /// The key of a map, or as an `int` the index of a list element or field.
    pub part: Option<Bytes>,
    /// What must hold of the value.
    pub test: ValueTest,
}

/// A test of a value. Operands are serialized, and `None` is null or an empty non-frozen collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueTest {
    /// Stands in this relation to the operand.
    Compare(Operator, Option<Bytes>),
    /// Equals one of these.
    In(Vec<Option<Bytes>>),
    /// A list or set has this element, or a map this value.
    Contains(Bytes),
    /// A map has this key.
    ContainsKey(Bytes),
    /// The other test holds, with this value in place of a null. Release 0.5 lacks it.
    WithDefault(Bytes, Box<ValueTest>),
}

/// Why a conditional update cannot be evaluated. Nothing is written.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ConditionError {
    /// A column was dropped after the statement was planned.
    #[error("a column of the conditional statement was dropped")]
    DroppedColumn,
    /// An element of a list without elements is set.
    #[error("Attempted to set an element on a list which is null")]
    SetInNullList,
    /// An element of a list without elements is deleted.
    #[error("Attempted to delete an element from a list which is null")]
    DeleteFromNullList,
    /// The index, and the size of the list.
    #[error("List index {0} out of bound, list has size {1}")]
    ListIndex(i32, u32),
    /// The result of a calculation has too many digits.
    #[error("{0}")]
    Calculation(Box<str>),
    /// The result of a calculation, or a resulting row, violates a constraint.
    #[error("{0}")]
    Constraint(Box<str>),
}

impl Condition {
    /// `row` has the live cells of the columns in `read`.
    pub(super) fn holds(
        &self,
        table: &Table,
        row: Option<RowRef<'_>>,
        read: &ColumnSet,
        now: Seconds,
    ) -> Result<bool, ConditionError> {
        // A static row has no marker, and exists by its cells.
        let exists = || {
            row.is_some_and(|row| {
                self.row.is_some() || row.cells().any(|(number, _)| read.contains(number))
            })
        };
        match &self.test {
            RowTest::Exists => Ok(exists()),
            RowTest::NotExists | RowTest::Missing => Ok(!exists()),
            RowTest::Column(condition) => condition.holds(table, row, now),
        }
    }
}

impl ColumnCondition {
    /// Whether it may be about one element, depending on the type of its column.
    #[inline]
    pub(super) const fn has_key(&self) -> bool {
        self.part.is_some()
            || matches!(
                self.test,
                ValueTest::Contains(_) | ValueTest::ContainsKey(_)
            )
    }

    /// The path of the element that decides it in a column of this type, if one does.
    pub(super) fn element(&self, ty: &CqlType) -> Option<&[u8]> {
        match (ty, &self.part, &self.test) {
            (CqlType::Map { .. }, Some(key), _)
            | (CqlType::Map { .. }, None, ValueTest::ContainsKey(key))
            | (CqlType::Set { .. }, None, ValueTest::Contains(key)) => {
                is_named_by_key(ty).then_some(&**key)
            }
            _ => None,
        }
    }

    fn holds(
        &self,
        table: &Table,
        row: Option<RowRef<'_>>,
        now: Seconds,
    ) -> Result<bool, ConditionError> {
        let ty = &table
            .column_by_number(self.column)
            .ok_or(ConditionError::DroppedColumn)?
            .ty;
        let value = row.and_then(|row| match row.cell(self.column)? {
            ColumnRef::Simple(cell) => cell.live_value(now).map(Cow::Borrowed),
            ColumnRef::Complex(complex) => {
                let mut value = Vec::new();
                assemble_collection(ty, &complex, now, &mut value).then_some(Cow::Owned(value))
            }
        });
        let (ty, value) = match &self.part {
            None => (ty, value.as_deref()),
            Some(key) => part(ty, value.as_deref(), key).ok_or(ConditionError::DroppedColumn)?,
        };
        Ok(self.test.holds(ty, value))
    }
}

/// The type and value of an element or field; `None` if the type has no such part.
fn part<'v>(
    ty: &'v CqlType,
    whole: Option<&'v [u8]>,
    key: &[u8],
) -> Option<(&'v CqlType, Option<&'v [u8]>)> {
    let index = || Some(u32::from_be_bytes(key.try_into().ok()?) as usize);
    match ty {
        CqlType::Map {
            key: key_ty, value, ..
        } => {
            let entry = |whole| {
                MapIter::trusted(whole).find(|(found, _)| compare(key_ty, found, key).is_eq())
            };
            Some((value, whole.and_then(entry).map(|(_, value)| value)))
        }
        CqlType::List { element, .. } => {
            let index = index()?;
            Some((
                element,
                whole.and_then(|whole| ListIter::trusted(whole).nth(index)?),
            ))
        }
        CqlType::Udt { def, .. } => {
            let index = index()?;
            Some((
                &def.fields.get(index)?.1,
                whole.and_then(|whole| TupleIter::trusted(whole).nth(index)?),
            ))
        }
        _ => None,
    }
}

impl ValueTest {
    fn holds(&self, ty: &CqlType, value: Option<&[u8]>) -> bool {
        match self {
            Self::Compare(operator, operand) => compares(ty, value, *operator, operand.as_deref()),
            Self::In(operands) => operands
                .iter()
                .any(|operand| compares(ty, value, Operator::Eq, operand.as_deref())),
            Self::Contains(operand) => value.is_some_and(|value| match ty {
                CqlType::List { element, .. } | CqlType::Set { element, .. } => {
                    ListIter::trusted(value)
                        .flatten()
                        .any(|part| compare(element, part, operand).is_eq())
                }
                CqlType::Map { value: ty, .. } => {
                    MapIter::trusted(value).any(|(_, part)| compare(ty, part, operand).is_eq())
                }
                _ => false,
            }),
            Self::WithDefault(default, test) => {
                let value = value.filter(|value| !reads_as_null(ty, value));
                test.holds(ty, value.or(Some(default)))
            }
            Self::ContainsKey(operand) => {
                matches!(ty, CqlType::Map { .. })
                    && part(ty, value, operand).is_some_and(|(_, value)| value.is_some())
            }
        }
    }
}

/// Drivers read an empty value as null, unless it is a text or a blob.
pub(super) const fn reads_as_null(ty: &CqlType, value: &[u8]) -> bool {
    value.is_empty() && !matches!(ty, CqlType::Ascii | CqlType::Text | CqlType::Blob)
}

fn compares(
    ty: &CqlType,
    value: Option<&[u8]>,
    operator: Operator,
    operand: Option<&[u8]>,
) -> bool {
    match (value, operand) {
        (Some(value), Some(operand)) => operator.accepts(compare(ty, value, operand)),
        (None, None) => operator == Operator::Eq,
        (None, Some(_)) | (Some(_), None) => operator == Operator::NotEq,
    }
}
