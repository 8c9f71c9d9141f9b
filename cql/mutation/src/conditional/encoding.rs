//! The bytes of a conditional update, for its only replica on another node; see `docs/internals/row-format.md`.

use bytes::Bytes;
use cql_schema::ColumnNumber;

use super::{
    Calculation, ColumnCondition, Condition, ConditionalUpdate, ListChange, ListOperation, RowTest,
    Sign, ValueTest,
};
use crate::clustering::ClusteringKey;
use crate::codec::{
    DecodeError, OrTruncated as _, Reader, put_bytes, put_option, put_varint, take_option,
};
use crate::read::{Operator, Partitions, ReadCommand};
use crate::row::RowBuf;
use crate::update::PartitionUpdate;

const FORMAT: u8 = 1;
/// This format also has calculations, and needs their cluster feature.
const CALCULATING_FORMAT: u8 = 2;
/// The same for a transaction, which needs a finalized upgrade from release 0.5.
const TRANSACTION_FORMAT: u8 = 3;
/// The same for a transaction that returns rows.
const RETURNING_FORMAT: u8 = 4;
/// This bit of the format says that the update tests `NOT NULL`. It needs the feature `extended_transactions`.
const TESTS_NOT_NULL: u8 = 0x80;
/// This bit of a calculation's operator says that a default follows the operand. It needs the same feature.
const HAS_DEFAULT: u8 = 2;
const WHAT: &str = "a conditional update";

impl ConditionalUpdate {
    /// Appends the bytes that go to another node.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let calculates = self.is_transaction || !self.calculations.is_empty();
        let format = if self.returns_rows {
            RETURNING_FORMAT
        } else if self.is_transaction {
            TRANSACTION_FORMAT
        } else if calculates {
            CALCULATING_FORMAT
        } else {
            FORMAT
        };
        out.push(
            format
                | if self.tests_not_null {
                    TESTS_NOT_NULL
                } else {
                    0
                },
        );
        let mut read = Vec::new();
        self.read.encode(&mut read);
        put_bytes(out, &read);
        put_varint(out, self.conditions.len() as u64);
        self.conditions
            .iter()
            .for_each(|condition| encode_condition(condition, out));
        put_varint(out, self.lists.len() as u64);
        self.lists
            .iter()
            .for_each(|change| encode_list_change(change, out));
        if calculates {
            put_varint(out, self.calculations.len() as u64);
            self.calculations
                .iter()
                .for_each(|one| encode_calculation(one, out));
        }
        self.update.encode(out);
    }

    /// The length of its encoding. It takes as long as encoding does.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes.len()
    }

    /// Reads an update that fills `bytes`; what is allocated is bounded by a multiple of them.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let reader = &mut Reader::new(bytes);
        let first = reader.byte().or_truncated(WHAT)?;
        let format = first & !TESTS_NOT_NULL;
        let (calculates, is_transaction) = match format {
            FORMAT => (false, false),
            CALCULATING_FORMAT => (true, false),
            TRANSACTION_FORMAT | RETURNING_FORMAT => (true, true),
            _ => {
                return Err(DecodeError::UnknownFormat {
                    what: WHAT,
                    found: first,
                });
            }
        };
        let read = ReadCommand::decode(reader.bytes().or_truncated(WHAT)?)?;
        let key = match &read.partitions {
            Partitions::Keys(keys) if keys.len() == 1 => keys.first().cloned(),
            Partitions::Keys(_) | Partitions::Range { .. } => None,
        };
        let update = Self {
            key: key.ok_or(DecodeError::Invalid {
                what: "a conditional update must read one partition",
            })?,
            read,
            conditions: several(reader, decode_condition)?,
            lists: several(reader, decode_list_change)?,
            calculations: if calculates {
                several(reader, decode_calculation)?
            } else {
                Vec::new()
            },
            update: PartitionUpdate::decode(reader)?,
            is_transaction,
            returns_rows: format == RETURNING_FORMAT,
            tests_not_null: first & TESTS_NOT_NULL != 0,
        };
        reader.finish(WHAT)?;
        Ok(update)
    }
}

fn several<T>(
    reader: &mut Reader<'_>,
    one: fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    (0..reader.count(1).or_truncated(WHAT)?)
        .map(|_| one(reader))
        .collect()
}

fn value(reader: &mut Reader<'_>) -> Result<Bytes, DecodeError> {
    reader
        .bytes()
        .map(Bytes::copy_from_slice)
        .or_truncated(WHAT)
}

fn nullable(reader: &mut Reader<'_>) -> Result<Option<Bytes>, DecodeError> {
    Ok(take_option(reader)?.map(Bytes::copy_from_slice))
}

fn encode_condition(condition: &Condition, out: &mut Vec<u8>) {
    put_option(condition.row.as_deref(), out);
    let ColumnCondition { column, part, test } = match &condition.test {
        RowTest::Exists => return out.push(0),
        RowTest::NotExists => return out.push(1),
        RowTest::Missing => return out.push(3),
        RowTest::Column(column) => column,
    };
    out.push(2);
    out.extend(column.0.to_le_bytes());
    put_option(part.as_deref(), out);
    encode_test(test, out);
}

fn encode_test(test: &ValueTest, out: &mut Vec<u8>) {
    match test {
        ValueTest::Compare(operator, operand) => {
            out.extend([0, operator.code()]);
            put_option(operand.as_deref(), out);
        }
        ValueTest::In(operands) => {
            out.push(1);
            put_varint(out, operands.len() as u64);
            operands
                .iter()
                .for_each(|operand| put_option(operand.as_deref(), out));
        }
        ValueTest::Contains(operand) => {
            out.push(2);
            put_bytes(out, operand);
        }
        ValueTest::ContainsKey(operand) => {
            out.push(3);
            put_bytes(out, operand);
        }
        ValueTest::WithDefault(default, test) => {
            out.push(4);
            put_bytes(out, default);
            encode_test(test, out);
        }
    }
}

const UNKNOWN_CONDITION: DecodeError = DecodeError::Invalid {
    what: "unknown kind of condition",
};

fn decode_condition(reader: &mut Reader<'_>) -> Result<Condition, DecodeError> {
    let row = take_option(reader)?.map(ClusteringKey::new);
    let test = match reader.byte().or_truncated(WHAT)? {
        0 => RowTest::Exists,
        1 => RowTest::NotExists,
        3 => RowTest::Missing,
        2 => RowTest::Column(ColumnCondition {
            column: ColumnNumber(u16::from_le_bytes(reader.array().or_truncated(WHAT)?)),
            part: nullable(reader)?,
            test: decode_test(reader, true)?,
        }),
        _ => return Err(UNKNOWN_CONDITION),
    };
    Ok(Condition { row, test })
}

fn decode_test(reader: &mut Reader<'_>, may_have_default: bool) -> Result<ValueTest, DecodeError> {
    Ok(match reader.byte().or_truncated(WHAT)? {
        0 => {
            let operator = Operator::from_code(reader.byte().or_truncated(WHAT)?);
            ValueTest::Compare(operator.ok_or(UNKNOWN_CONDITION)?, nullable(reader)?)
        }
        1 => ValueTest::In(several(reader, nullable)?),
        2 => ValueTest::Contains(value(reader)?),
        3 => ValueTest::ContainsKey(value(reader)?),
        4 if may_have_default => {
            ValueTest::WithDefault(value(reader)?, Box::new(decode_test(reader, false)?))
        }
        _ => return Err(UNKNOWN_CONDITION),
    })
}

fn encode_list_change(change: &ListChange, out: &mut Vec<u8>) {
    out.extend(change.statement.to_le_bytes());
    put_option(change.row.as_deref(), out);
    out.extend(change.column.0.to_le_bytes());
    put_option(change.preceding.as_ref().map(RowBuf::as_bytes), out);
    out.extend(change.ttl.to_le_bytes());
    match &change.operation {
        ListOperation::Set(index, value) => {
            out.push(0);
            out.extend(index.to_le_bytes());
            put_option(value.as_deref(), out);
        }
        ListOperation::Delete(index) => {
            out.push(1);
            out.extend(index.to_le_bytes());
        }
        ListOperation::Remove(values) => {
            out.push(2);
            put_bytes(out, values);
        }
    }
}

fn decode_list_change(reader: &mut Reader<'_>) -> Result<ListChange, DecodeError> {
    let index = |reader: &mut Reader<'_>| reader.array().map(i32::from_le_bytes).or_truncated(WHAT);
    Ok(ListChange {
        statement: u16::from_le_bytes(reader.array().or_truncated(WHAT)?),
        row: take_option(reader)?.map(ClusteringKey::new),
        column: ColumnNumber(u16::from_le_bytes(reader.array().or_truncated(WHAT)?)),
        preceding: take_option(reader)?.map(RowBuf::parse).transpose()?,
        ttl: u32::from_le_bytes(reader.array().or_truncated(WHAT)?),
        operation: match reader.byte().or_truncated(WHAT)? {
            0 => ListOperation::Set(index(reader)?, nullable(reader)?),
            1 => ListOperation::Delete(index(reader)?),
            2 => ListOperation::Remove(value(reader)?),
            _ => {
                return Err(DecodeError::Invalid {
                    what: "unknown kind of list change",
                });
            }
        },
    })
}

fn encode_calculation(calculation: &Calculation, out: &mut Vec<u8>) {
    put_option(calculation.row.as_deref(), out);
    out.extend(calculation.column.0.to_le_bytes());
    out.extend(calculation.ttl.to_le_bytes());
    let default = calculation.default.as_ref();
    out.push(u8::from(calculation.sign == Sign::Minus) | default.map_or(0, |_| HAS_DEFAULT));
    put_bytes(out, &calculation.operand);
    if let Some(default) = default {
        put_bytes(out, default);
    }
}

fn decode_calculation(reader: &mut Reader<'_>) -> Result<Calculation, DecodeError> {
    let row = take_option(reader)?.map(ClusteringKey::new);
    let column = ColumnNumber(u16::from_le_bytes(reader.array().or_truncated(WHAT)?));
    let ttl = u32::from_le_bytes(reader.array().or_truncated(WHAT)?);
    let operator = reader.byte().or_truncated(WHAT)?;
    Ok(Calculation {
        row,
        column,
        ttl,
        sign: match operator & !HAS_DEFAULT {
            0 => Sign::Plus,
            1 => Sign::Minus,
            _ => {
                return Err(DecodeError::Invalid {
                    what: "unknown operator of a calculation",
                });
            }
        },
        operand: value(reader)?,
        default: (operator & HAS_DEFAULT != 0)
            .then(|| value(reader))
            .transpose()?,
    })
}
