//! `n = n + 1` on a column that is no counter.
//!
//! Only the result is replicated and logged, so no replay adds twice.

use bytes::Bytes;
use cql_schema::{ColumnNumber, Constraint, Table};
use cql_types::{CqlType, DIGITS_MAX, Decimal, Seconds, WriteTime, can_calculate, compare};
use num_bigint::BigInt;

use super::condition::{ConditionError, reads_as_null};
use crate::read::RowName;
use crate::row::{CellRef, ColumnRef, RowBuilder, RowRef};
use crate::update::PartitionUpdateBuilder;

/// An addition to the number in a cell, or a subtraction from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Calculation {
    /// The clustering key; `None` for the static row.
    pub row: RowName,
    /// The column.
    pub column: ColumnNumber,
    /// The TTL of the result, in seconds; 0 for none.
    pub ttl: u32,
    /// The operator.
    pub sign: Sign,
    /// A serialized value of the column's type.
    pub operand: Bytes,
    /// The value that stands in for a null in the cell. Release 0.5 lacks it.
    pub default: Option<Bytes>,
}

/// The operator of a [`Calculation`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    /// `+`
    Plus,
    /// `-`
    Minus,
}

impl Calculation {
    /// Adds the result to an update that is written at a time and a second.
    pub(super) fn apply(
        &self,
        table: &Table,
        found: Option<RowRef<'_>>,
        (time, now): (WriteTime, Seconds),
        update: &mut PartitionUpdateBuilder,
    ) -> Result<(), ConditionError> {
        let column = table
            .column_by_number(self.column)
            .ok_or(ConditionError::DroppedColumn)?;
        let stored = found.and_then(|row| row.cell(self.column));
        let result = self.sign.calculate(
            &column.ty,
            (stored, self.default.as_deref()),
            &self.operand,
            now,
        )?;
        // No other kind of constraint can reject a number. Without one, the rest of the write could still create the row.
        let violated = column
            .constraints
            .iter()
            .find(|constraint| match (constraint, &result) {
                (
                    Constraint::Value {
                        comparison, value, ..
                    },
                    Some(result),
                ) => !comparison.holds(compare(&column.ty, result, value)),
                (Constraint::NotNull, None) => true,
                _ => false,
            });
        if let Some(constraint) = violated {
            let message = format!(
                "The result for column '{}' does not satisfy its constraint {}",
                column.name,
                constraint.to_cql(&column.name)
            );
            return Err(ConditionError::Constraint(message.into()));
        }
        let Some(result) = result else {
            return Ok(());
        };
        let cell = match self.ttl {
            0 => CellRef::live(time, &result),
            ttl => CellRef::expiring(time, ttl, now.after(ttl), &result),
        };
        let row = RowBuilder::new().cell(self.column, cell).take();
        match &self.row {
            None => update.static_row(row),
            Some(key) => update.row(key.clone(), row),
        };
        Ok(())
    }
}

impl Sign {
    /// The new value of a cell; `None` if both it and its default are null, or a number is empty.
    /// Integers wrap, and texts are concatenated.
    ///
    /// # Errors
    /// A number has too many digits.
    pub fn calculate(
        self,
        ty: &CqlType,
        (stored, default): (Option<ColumnRef<'_>>, Option<&[u8]>),
        operand: &[u8],
        now: Seconds,
    ) -> Result<Option<Vec<u8>>, ConditionError> {
        let stored = match stored {
            Some(ColumnRef::Simple(cell)) => cell.live_value(now),
            Some(ColumnRef::Complex(_)) | None => None,
        };
        let Some(stored) = stored.filter(|value| !reads_as_null(ty, value)).or(default) else {
            return Ok(None);
        };
        macro_rules! fixed {
            ($number:ty, $plus:path, $minus:path) => {{
                let read = |bytes: &[u8]| bytes.try_into().ok().map(<$number>::from_be_bytes);
                read(stored).zip(read(operand)).map(|(a, b)| {
                    let result: $number = match self {
                        Self::Plus => $plus(a, b),
                        Self::Minus => $minus(a, b),
                    };
                    result.to_be_bytes().to_vec()
                })
            }};
        }
        Ok(match ty {
            CqlType::Ascii | CqlType::Text => Some([stored, operand].concat()),
            CqlType::TinyInt => fixed!(i8, i8::wrapping_add, i8::wrapping_sub),
            CqlType::SmallInt => fixed!(i16, i16::wrapping_add, i16::wrapping_sub),
            CqlType::Int => fixed!(i32, i32::wrapping_add, i32::wrapping_sub),
            CqlType::BigInt => fixed!(i64, i64::wrapping_add, i64::wrapping_sub),
            CqlType::Float => fixed!(f32, std::ops::Add::add, std::ops::Sub::sub),
            CqlType::Double => fixed!(f64, std::ops::Add::add, std::ops::Sub::sub),
            _ if stored.is_empty() || operand.is_empty() => None,
            CqlType::Varint => Some(self.varints(stored, operand).ok_or_else(too_many_digits)?),
            CqlType::Decimal => Some(self.decimals(stored, operand).ok_or_else(too_many_digits)?),
            _ => return Err(ConditionError::DroppedColumn),
        })
    }

    fn varints(self, a: &[u8], b: &[u8]) -> Option<Vec<u8>> {
        let read =
            |bytes: &[u8]| can_calculate(bytes.len()).then(|| BigInt::from_signed_bytes_be(bytes));
        let result = match self {
            Self::Plus => read(a)? + read(b)?,
            Self::Minus => read(a)? - read(b)?,
        };
        Some(result.to_signed_bytes_be())
    }

    fn decimals(self, a: &[u8], b: &[u8]) -> Option<Vec<u8>> {
        let read = |bytes: &[u8]| {
            can_calculate(bytes.len().saturating_sub(size_of::<i32>()))
                .then(|| Decimal::from_bytes(bytes))?
        };
        let result = match self {
            Self::Plus => read(a)?.plus(&read(b)?),
            Self::Minus => read(a)?.minus(&read(b)?),
        };
        Some(result?.to_bytes())
    }
}

fn too_many_digits() -> ConditionError {
    ConditionError::Calculation(format!("calculations are limited to {DIGITS_MAX} digits").into())
}
