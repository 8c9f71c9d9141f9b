//! Conditions that are looked at row by row, at the replica.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;
pub use cql_schema::ColumnId as FilterColumn;
use cql_schema::{Column, ColumnKind, ColumnNumber, Table};
use cql_types::{CqlType, ListIter, MapIter, PartitionKey, Seconds, TupleIter, compare};

use super::in_list::InList;
use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_varint};
use crate::collection::assemble_collection;
use crate::row::{ColumnRef, RowRef};
use crate::terms::TermMatch;

/// A conjunction of comparisons; without any it lets everything pass.
///
/// A null satisfies only [`Predicate::IsNull`], and bytes that are not of the column's type satisfy no comparison.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Filter {
    /// Shared by clones. `None` rather than empty: most reads have none, and pay nothing.
    parts: Option<Arc<FilterParts>>,
}

#[derive(Debug, PartialEq, Eq)]
struct FilterParts {
    comparisons: Vec<Comparison>,
    excluded_indexes: Vec<u32>,
}

/// An excluded index is encoded in the place of a comparison, with this kind of column.
const EXCLUDED_INDEX: u8 = 3;

impl From<Vec<Comparison>> for Filter {
    fn from(comparisons: Vec<Comparison>) -> Self {
        Self::new(comparisons, Vec::new())
    }
}

/// One condition on one column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    /// The column. Its type is that of the table at the replica.
    pub column: FilterColumn,
    /// The comparison that must hold.
    pub predicate: Predicate,
}

/// A condition; operands are serialized values of the column's type or of its parts' types.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Predicate {
    /// Stands in this relation to the operand.
    Compare(Operator, Bytes),
    /// Equals one of these.
    In(InList),
    /// A list or set has this element, or a map this value.
    Contains(Bytes),
    /// A map has this key.
    ContainsKey(Bytes),
    /// A map has this value for this key.
    Entry {
        /// The key to look up in the map.
        key: Bytes,
        /// The value that the entry is compared with.
        value: Bytes,
    },
    /// Is null, as is a collection without elements that is not frozen.
    IsNull,
    /// Is not null.
    IsNotNull,
    /// A text fits a pattern, in which `%` is any characters, `_` is one, and `\` takes the next as it is.
    Like(Bytes),
    /// The other does not hold, of a value that is not null.
    Not(Box<Predicate>),
    /// Holds of a part: a map's value with this key, or the element or field with this `int` as its index.
    Part(Bytes, Box<Predicate>),
    /// The terms of a text match, after the analysis of an index.
    Terms(Box<TermMatch>),
}

/// A relation in the order of the type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// `=`
    Eq,
    /// `!=`
    NotEq,
    /// `<`
    Lt,
    /// `<=`
    LtEq,
    /// `>`
    Gt,
    /// `>=`
    GtEq,
}

impl Operator {
    const ALL: [Self; 6] = [
        Self::Eq,
        Self::NotEq,
        Self::Lt,
        Self::LtEq,
        Self::Gt,
        Self::GtEq,
    ];

    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }

    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Eq => 0,
            Self::NotEq => 1,
            Self::Lt => 2,
            Self::LtEq => 3,
            Self::Gt => 4,
            Self::GtEq => 5,
        }
    }

    /// Whether a value that compares so to the operand satisfies the relation.
    #[must_use]
    pub const fn accepts(self, order: Ordering) -> bool {
        match self {
            Self::Eq => order.is_eq(),
            Self::NotEq => order.is_ne(),
            Self::Lt => order.is_lt(),
            Self::LtEq => order.is_le(),
            Self::Gt => order.is_gt(),
            Self::GtEq => order.is_ge(),
        }
    }
}

/// A row as a filter looks at it. Cells that are not live at `now` are null.
#[derive(Debug, Clone, Copy)]
pub struct FilterRow<'a> {
    /// The key of the row's partition.
    pub key: &'a PartitionKey,
    /// The encoded clustering key; `None` for a partition that stands alone.
    pub clustering: Option<&'a [u8]>,
    /// The static row.
    pub static_row: Option<RowRef<'a>>,
    /// The row to test, if there is one.
    pub row: Option<RowRef<'a>>,
    /// The second at which expiry is judged.
    pub now: Seconds,
}

impl Filter {
    /// A filter whose rows must be found without the indexes that have these numbers.
    #[must_use]
    #[inline]
    pub fn new(comparisons: Vec<Comparison>, excluded_indexes: Vec<u32>) -> Self {
        let is_empty = comparisons.is_empty() && excluded_indexes.is_empty();
        Self {
            parts: (!is_empty).then(|| {
                Arc::new(FilterParts {
                    comparisons,
                    excluded_indexes,
                })
            }),
        }
    }

    /// The numbers of the indexes that the hints of the statement rule out.
    #[must_use]
    pub fn excluded_indexes(&self) -> &[u32] {
        self.parts
            .as_ref()
            .map_or(&[], |parts| &parts.excluded_indexes)
    }

    /// The conditions, all of which must hold.
    #[must_use]
    pub fn comparisons(&self) -> &[Comparison] {
        self.parts.as_ref().map_or(&[], |parts| &parts.comparisons)
    }

    /// Whether it has neither comparisons nor excluded indexes.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.parts.is_none()
    }

    /// Whether all comparisons hold.
    #[must_use]
    pub fn matches(&self, table: &Table, subject: &FilterRow<'_>) -> bool {
        self.comparisons()
            .iter()
            .all(|comparison| comparison.holds(table, subject))
    }

    /// The cost of testing a row, measured in rows that are read without a filter.
    pub(super) fn work(&self) -> u64 {
        self.comparisons()
            .iter()
            .map(|one| one.predicate.work())
            .sum()
    }

    /// Whether it has predicates that the first versions of the node did not know.
    #[must_use]
    pub fn is_extended(&self) -> bool {
        self.comparisons().iter().any(|one| {
            matches!(
                one.predicate,
                Predicate::Like(_) | Predicate::Not(_) | Predicate::Part(..)
            )
        })
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let excluded = self.excluded_indexes();
        put_varint(out, (excluded.len() + self.comparisons().len()) as u64);
        for index in excluded {
            out.push(EXCLUDED_INDEX);
            out.extend(index.to_le_bytes());
        }
        for comparison in self.comparisons() {
            comparison.encode(out);
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.count(3).or_truncated("a filter")?;
        let (mut comparisons, mut excluded) = (Vec::with_capacity(count), Vec::new());
        for _ in 0..count {
            match reader.byte().or_truncated("a filter")? {
                EXCLUDED_INDEX => {
                    excluded.push(u32::from_le_bytes(reader.array().or_truncated("a filter")?))
                }
                kind => comparisons.push(Comparison::decode(kind, reader)?),
            }
        }
        Ok(Self::new(comparisons, excluded))
    }
}

impl Comparison {
    pub(super) fn holds(&self, table: &Table, subject: &FilterRow<'_>) -> bool {
        let Some((column, value)) = column_value(self.column, table, subject) else {
            return self.predicate.accepts_null();
        };
        self.predicate.holds(&column.ty, &value)
    }

    /// Whether it can select a partition for having no rows. Each replica may have one that another has deleted.
    pub(super) fn selects_static_only(&self) -> bool {
        matches!(self.column, FilterColumn::Clustering(_)) && self.predicate.accepts_null()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        encode_column(self.column, out);
        self.predicate.encode(out);
    }

    fn decode(kind: u8, reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let column = column_of_kind(kind, reader)?;
        let predicate = Predicate::decode(reader, 0)?;
        Ok(Self { column, predicate })
    }
}

pub(super) fn encode_column(column: FilterColumn, out: &mut Vec<u8>) {
    let (kind, number) = match column {
        FilterColumn::PartitionKey(position) => (0, position),
        FilterColumn::Clustering(position) => (1, position),
        FilterColumn::Cell(number) => (2, number.0),
    };
    out.push(kind);
    out.extend_from_slice(&number.to_le_bytes());
}

pub(super) fn decode_column(reader: &mut Reader<'_>) -> Result<FilterColumn, DecodeError> {
    column_of_kind(reader.byte().or_truncated("a comparison")?, reader)
}

fn column_of_kind(kind: u8, reader: &mut Reader<'_>) -> Result<FilterColumn, DecodeError> {
    let number = u16::from_le_bytes(reader.array().or_truncated("a comparison")?);
    Ok(match kind {
        0 => FilterColumn::PartitionKey(number),
        1 => FilterColumn::Clustering(number),
        2 => FilterColumn::Cell(ColumnNumber(number)),
        _ => {
            return Err(DecodeError::Invalid {
                what: "unknown kind of filtered column",
            });
        }
    })
}

/// The column's definition and its serialized value; `None` if it is null or does not exist.
pub(super) fn column_value<'a>(
    id: FilterColumn,
    table: &'a Table,
    subject: &FilterRow<'a>,
) -> Option<(&'a Column, Cow<'a, [u8]>)> {
    match id {
        FilterColumn::PartitionKey(position) => {
            let columns = table.partition_key();
            let mut components = subject.key.components(columns.len()).ok()?;
            let value = components.nth(usize::from(position))?;
            Some((columns.get(usize::from(position))?, Cow::Borrowed(value)))
        }
        FilterColumn::Clustering(position) => {
            let column = table.clustering().get(usize::from(position))?;
            let value = clustering_component(table, subject.clustering?, position)?;
            Some((column, Cow::Owned(value)))
        }
        FilterColumn::Cell(number) => {
            let column = table.column_by_number(number)?;
            let row = match column.kind {
                ColumnKind::Static => subject.static_row?,
                ColumnKind::Regular => subject.row?,
                ColumnKind::PartitionKey | ColumnKind::Clustering => return None,
            };
            let value = match row.cell(number)? {
                ColumnRef::Simple(cell) => Cow::Borrowed(cell.live_value(subject.now)?),
                ColumnRef::Complex(complex) => {
                    let mut value = Vec::new();
                    assemble_collection(&column.ty, &complex, subject.now, &mut value)
                        .then_some(Cow::Owned(value))?
                }
            };
            Some((column, value))
        }
    }
}

fn clustering_component(table: &Table, key: &[u8], position: u16) -> Option<Vec<u8>> {
    let values = cql_types::decode_clustering(table.clustering_types(), key).ok()?;
    values.into_iter().nth(usize::from(position))
}

fn part<'v>(ty: &'v CqlType, whole: &'v [u8], key: &[u8]) -> Option<(&'v CqlType, &'v [u8])> {
    let index = || Some(u32::from_be_bytes(key.try_into().ok()?) as usize);
    match ty {
        CqlType::Map { key: ty, value, .. } => Some((
            value,
            MapIter::trusted(whole)
                .find(|(found, _)| compare(ty, found, key).is_eq())?
                .1,
        )),
        CqlType::List { element, .. } => Some((element, ListIter::trusted(whole).nth(index()?)??)),
        CqlType::Udt { def, .. } => Some((
            &def.fields.get(index()?)?.1,
            TupleIter::trusted(whole).nth(index()?)??,
        )),
        _ => None,
    }
}

/// With `_` or `\` it goes back to the last `%`, and takes the product of the two lengths at worst; else their sum.
fn is_like(text: &[u8], pattern: &[u8]) -> bool {
    let (Ok(text), Ok(pattern)) = (str::from_utf8(text), str::from_utf8(pattern)) else {
        return false;
    };
    if !pattern.contains(['_', '\\'])
        && let Some((front, last)) = pattern.rsplit_once('%')
    {
        let (first, middle) = front.split_once('%').unwrap_or((front, ""));
        let between = text
            .strip_prefix(first)
            .and_then(|text| text.strip_suffix(last));
        return between
            .and_then(|text| {
                middle
                    .split('%')
                    .try_fold(text, |text, part| Some(text.split_once(part)?.1))
            })
            .is_some();
    }
    let (mut text, mut pattern, mut retry) = (text.chars(), pattern.chars(), None);
    loop {
        let fits = match pattern.next() {
            Some('%') => {
                retry = Some((text.clone(), pattern.clone()));
                true
            }
            Some('_') => text.next().is_some(),
            Some('\\') => text.next() == pattern.next().or(Some('\\')),
            None if text.as_str().is_empty() => return true,
            wanted => text.next() == wanted,
        };
        if !fits {
            let Some((later, rest)) = &mut retry else {
                return false;
            };
            if later.next().is_none() {
                return false;
            }
            (text, pattern) = (later.clone(), rest.clone());
        }
    }
}

impl Predicate {
    fn accepts_null(&self) -> bool {
        matches!(self, Self::IsNull) || matches!(self, Self::Part(_, test) if test.accepts_null())
    }

    fn work(&self) -> u64 {
        /// Operands, or letters of a pattern, that are compared as fast as a row is read.
        const OPERANDS: usize = 16;
        match self {
            Self::In(operands) => 1 + u64::from(operands.len() > OPERANDS),
            Self::Like(pattern) => 1 + (pattern.len() / OPERANDS) as u64,
            Self::Not(predicate) | Self::Part(_, predicate) => predicate.work(),
            Self::Terms(terms) => 1 + terms.operands.len() as u64,
            _ => 1,
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Compare(operator, operand) => {
                out.extend_from_slice(&[0, operator.code()]);
                put_bytes(out, operand);
            }
            Self::In(operands) => {
                out.push(1);
                put_varint(out, operands.len() as u64);
                operands.iter().for_each(|operand| put_bytes(out, operand));
            }
            Self::Contains(operand) => {
                out.push(2);
                put_bytes(out, operand);
            }
            Self::ContainsKey(operand) => {
                out.push(3);
                put_bytes(out, operand);
            }
            Self::Entry { key, value } => {
                out.push(4);
                put_bytes(out, key);
                put_bytes(out, value);
            }
            Self::IsNotNull => out.push(5),
            Self::Like(pattern) => {
                out.push(6);
                put_bytes(out, pattern);
            }
            Self::Not(predicate) => {
                out.push(7);
                predicate.encode(out);
            }
            Self::Part(key, predicate) => {
                out.push(8);
                put_bytes(out, key);
                predicate.encode(out);
            }
            Self::Terms(terms) => {
                out.push(9);
                terms.encode(out);
            }
            Self::IsNull => out.push(10),
        }
    }

    fn decode(reader: &mut Reader<'_>, depth: u8) -> Result<Self, DecodeError> {
        const WHAT: &str = "a predicate";
        /// A statement goes no deeper than a negation in a part.
        const DEPTH_MAX: u8 = 2;
        let operand = |reader: &mut Reader<'_>| {
            reader
                .bytes()
                .map(Bytes::copy_from_slice)
                .or_truncated(WHAT)
        };
        let predicate = match reader.byte().or_truncated(WHAT)? {
            0 => {
                let code = reader.byte().or_truncated(WHAT)?;
                let unknown = DecodeError::Invalid {
                    what: "unknown comparison operator",
                };
                Self::Compare(Operator::from_code(code).ok_or(unknown)?, operand(reader)?)
            }
            1 => {
                let count = reader.count(1).or_truncated(WHAT)?;
                Self::In(
                    (0..count)
                        .map(|_| operand(reader))
                        .collect::<Result<_, _>>()?,
                )
            }
            2 => Self::Contains(operand(reader)?),
            3 => Self::ContainsKey(operand(reader)?),
            4 => Self::Entry {
                key: operand(reader)?,
                value: operand(reader)?,
            },
            5 => Self::IsNotNull,
            6 => Self::Like(operand(reader)?),
            7 if depth < DEPTH_MAX => Self::Not(Box::new(Self::decode(reader, depth + 1)?)),
            8 if depth < DEPTH_MAX => {
                Self::Part(operand(reader)?, Box::new(Self::decode(reader, depth + 1)?))
            }
            9 => Self::Terms(Box::new(TermMatch::decode(reader)?)),
            10 => Self::IsNull,
            _ => {
                return Err(DecodeError::Invalid {
                    what: "unknown predicate",
                });
            }
        };
        Ok(predicate)
    }

    /// Whether it holds of a value that is not null.
    fn holds(&self, ty: &CqlType, value: &[u8]) -> bool {
        match self {
            Self::Compare(operator, operand) => operator.accepts(compare(ty, value, operand)),
            Self::In(operands) => operands.has_equal(ty, value),
            Self::Contains(operand) => match ty {
                CqlType::List { element, .. } | CqlType::Set { element, .. } => {
                    let mut parts = ListIter::trusted(value).flatten();
                    parts.any(|part| compare(element, part, operand).is_eq())
                }
                CqlType::Map { value: ty, .. } => {
                    MapIter::trusted(value).any(|(_, part)| compare(ty, part, operand).is_eq())
                }
                _ => false,
            },
            Self::ContainsKey(operand) => match ty {
                CqlType::Map { key, .. } => {
                    MapIter::trusted(value).any(|(part, _)| compare(key, part, operand).is_eq())
                }
                _ => false,
            },
            Self::Entry { key, value: wanted } => {
                part(ty, value, key).is_some_and(|(ty, part)| compare(ty, part, wanted).is_eq())
            }
            Self::IsNull => false,
            Self::IsNotNull => true,
            Self::Terms(terms) => terms.holds(ty, value),
            Self::Like(pattern) => is_like(value, pattern),
            Self::Not(predicate) => !predicate.holds(ty, value),
            Self::Part(key, predicate) => part(ty, value, key).map_or_else(
                || predicate.accepts_null(),
                |(ty, part)| predicate.holds(ty, part),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::is_like;

    proptest! {
        /// An escape changes nothing but the way in which a pattern is matched.
        #[test]
        fn both_ways_of_like_agree(text in "[aé]{0,6}", pattern in "[aé%]{0,5}") {
            let fits = |pattern: &str| is_like(text.as_bytes(), pattern.as_bytes());
            prop_assert_eq!(fits(&pattern), fits(&pattern.replace('a', "\\a")));
        }
    }
}
