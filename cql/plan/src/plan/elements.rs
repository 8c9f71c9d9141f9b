//! The elements to read of a map or set, if a statement looks at no others.
//!
//! Terms and filters still get a collection, which has at least those elements. It may have more, such as the one by which
//! its row exists, whose value is then empty.

use std::sync::Arc;

use cql_mutation::{ColumnSet, is_named_by_key};
use cql_schema::{Column, ColumnNumber, Table};
use cql_types::{Bound, CqlType};

use crate::expr::{
    BindValues, ELEMENT, ELEMENT_METADATA_OF_SLICE, Function, METADATA_OF_PART, References, SLICE,
    Term,
};
use crate::plan::projection::{Projection, Source};
use crate::plan::restrictions::{FilterTest, Restrictions};

/// The least path of a negative integer.
const NEGATIVE: &[u8] = &[0x80];

/// All that a statement looks at of one collection.
#[derive(Debug)]
pub(crate) struct NamedElements {
    column: ColumnNumber,
    /// There is at least one.
    selectors: Vec<ElementSelector>,
}

/// `m[key]` or `m[from..to]`.
#[derive(Debug)]
pub(crate) enum ElementSelector {
    One(ElementKey),
    /// A bound of `None` is open.
    Slice([Option<ElementKey>; 2], KeyOrder),
}

/// A key that is known before the read.
#[derive(Debug)]
pub(crate) enum ElementKey {
    Constant(Arc<[u8]>),
    Marker(usize),
}

/// How the order of keys relates to that of their bytes, in which elements are stored.
#[derive(Debug, Clone, Copy)]
pub(crate) enum KeyOrder {
    Bytes,
    /// Integers of so many bytes, of which the negative ones lie behind the others.
    Signed(usize),
}

impl NamedElements {
    /// The elements that a read of these columns needs. `selected` tells what the result needs of a column, or `None` if it needs all.
    pub(crate) fn of_read(
        table: &Table,
        columns: &ColumnSet,
        restrictions: &Restrictions,
        selected: &dyn Fn(&Column) -> Option<Vec<ElementSelector>>,
    ) -> Vec<Self> {
        let of_column = |column: &Column| {
            let mut selectors = selected(column)?;
            for filter in &restrictions.filters {
                if filter.column.id() == column.id() {
                    selectors.push(ElementSelector::of_filter(&column.ty, &filter.test)?);
                }
            }
            (!selectors.is_empty()).then_some(Self {
                column: column.number,
                selectors,
            })
        };
        let all = table.statics().iter().chain(table.regulars());
        // A mask is a function of the whole value, and a transaction applies it to the rows of the unmasked read.
        all.filter(|column| is_named_by_key(&column.ty) && column.mask.is_none())
            .filter(|column| columns.contains(column.number))
            .filter_map(of_column)
            .collect()
    }

    /// The columns of a read, with only the named elements of these collections.
    pub(crate) fn bind<V: BindValues + ?Sized>(
        all: &[Self],
        columns: &ColumnSet,
        values: &V,
    ) -> ColumnSet {
        let is_whole = |number: &ColumnNumber| all.iter().all(|named| named.column != *number);
        let mut bound: ColumnSet = columns.iter().filter(is_whole).collect();
        for named in all {
            for selector in &named.selectors {
                selector.add_to(&mut bound, named.column, values);
            }
        }
        bound
    }
}

impl ElementSelector {
    /// The element with this key, unless the key is computed.
    pub(crate) fn of_key<C>(key: &Term<C>) -> Option<Self> {
        ElementKey::of(key).map(Self::One)
    }

    /// What a projection shows of a column; `None` if it needs all of it.
    pub(crate) fn of_projection(projection: &Projection, column: &Column) -> Option<Vec<Self>> {
        let (mut slots, mut found) = (projection.slots.iter(), Vec::new());
        let Some(slot) = slots.position(|slot| slot.number == column.number) else {
            return Some(found);
        };
        for term in projection.terms() {
            add_selectors(term, slot, &column.ty, &mut found)?;
        }
        Some(found)
    }

    /// The element that decides a filter. A negation has none, since it also tests that the collection is not null.
    fn of_filter(ty: &CqlType, test: &FilterTest) -> Option<Self> {
        match (ty, test) {
            (CqlType::Set { .. }, FilterTest::Contains(key))
            | (
                CqlType::Map { .. },
                FilterTest::ContainsKey(key) | FilterTest::Entry(key, _) | FilterTest::Part(key, _),
            ) => Self::of_key(key),
            _ => None,
        }
    }

    /// What a call needs of the collection that is its first argument, given its other arguments.
    fn of_call(function: &Function, ty: &CqlType, others: &[Term<Source>]) -> Option<Self> {
        let is = |other: &Function| std::ptr::eq(function, other);
        let bound = |term: &Term<Source>| match term {
            Term::Null => Some(None),
            key => ElementKey::of(key).map(Some),
        };
        match others {
            [key, ..] if is(&ELEMENT) || is(&METADATA_OF_PART) => Self::of_key(key),
            [from, to, ..] if is(&SLICE) || is(&ELEMENT_METADATA_OF_SLICE) => {
                Some(Self::Slice([bound(from)?, bound(to)?], KeyOrder::of(ty)?))
            }
            _ => None,
        }
    }

    fn add_to<V: BindValues + ?Sized>(
        &self,
        columns: &mut ColumnSet,
        number: ColumnNumber,
        values: &V,
    ) {
        match self {
            Self::One(key) => match key.bytes(values) {
                Some(path) => columns.insert_element(number, path),
                None => columns.insert(number),
            },
            Self::Slice([from, to], order) => {
                let from = from.as_ref().and_then(|key| key.bytes(values));
                let to = to.as_ref().and_then(|key| key.bytes(values));
                order.add_slice(columns, number, from, to);
            }
        }
    }
}

impl ElementKey {
    fn of<C>(term: &Term<C>) -> Option<Self> {
        match term {
            Term::Constant(bytes) => Some(Self::Constant(Arc::clone(bytes))),
            // A value with parts may be normalized before it is compared.
            Term::Marker { index, ty, .. } => {
                let is_known = ty.is_scalar() && References::locate(*index).is_none();
                is_known.then_some(Self::Marker(*index))
            }
            Term::Null | Term::Column(_) | Term::Parts { .. } | Term::Call(_) => None,
        }
    }

    fn bytes<'v, V: BindValues + ?Sized>(&'v self, values: &'v V) -> Option<&'v [u8]> {
        match self {
            Self::Constant(bytes) => Some(&**bytes),
            Self::Marker(index) => match values.get(*index) {
                Bound::Value(bytes) => Some(bytes),
                Bound::Null | Bound::Unset => None,
            },
        }
    }
}

impl KeyOrder {
    /// The order of a collection's keys, as [`cql_types::compare`] has it; `None` if a slice is scattered over its paths.
    fn of(ty: &CqlType) -> Option<Self> {
        let (CqlType::Map { key, .. } | CqlType::Set { element: key, .. }) = ty else {
            return None;
        };
        match **key {
            CqlType::Ascii
            | CqlType::Blob
            | CqlType::Date
            | CqlType::Inet
            | CqlType::Text
            | CqlType::Time => Some(Self::Bytes),
            CqlType::TinyInt => Some(Self::Signed(1)),
            CqlType::SmallInt => Some(Self::Signed(2)),
            CqlType::Int => Some(Self::Signed(4)),
            CqlType::BigInt | CqlType::Timestamp => Some(Self::Signed(8)),
            _ => None,
        }
    }

    /// Adds ranges of paths that have all keys between two bounds.
    fn add_slice(
        self,
        columns: &mut ColumnSet,
        number: ColumnNumber,
        from: Option<&[u8]>,
        to: Option<&[u8]>,
    ) {
        // Without such a bound the read only has more than it needs.
        let is_usable = |bound: &&[u8]| match self {
            Self::Bytes => true,
            Self::Signed(bytes) => bound.len() == bytes,
        };
        let (from, to) = (from.filter(is_usable), to.filter(is_usable));
        let first = from.unwrap_or_default();
        if from.is_none() && to.is_none() {
            return columns.insert(number);
        }
        if matches!(self, Self::Bytes) {
            return columns.insert_range(number, first, to);
        }
        // The empty key comes before all numbers. And a slice without any key must not leave the column out.
        columns.insert_element(number, first);
        let is_negative = |bound: &[u8]| bound >= NEGATIVE;
        if from.is_none_or(is_negative) {
            let last = to.filter(|to| is_negative(to));
            columns.insert_range(number, from.unwrap_or(NEGATIVE), last);
        }
        if to.is_none_or(|to| !is_negative(to)) {
            let first = from.filter(|from| !is_negative(from)).unwrap_or_default();
            columns.insert_range(number, first, to.or(Some(NEGATIVE)));
        }
    }
}

/// Notes what a term needs of the collection in a slot; `None` if that is all of it.
fn add_selectors(
    term: &Term<Source>,
    slot: usize,
    ty: &CqlType,
    found: &mut Vec<ElementSelector>,
) -> Option<()> {
    let inner = match term {
        Term::Column(
            Source::Cell(at) | Source::WriteTime(at) | Source::Ttl(at) | Source::ListKeys(at),
        ) if *at == slot => {
            return None;
        }
        Term::Null | Term::Constant(_) | Term::Marker { .. } | Term::Column(_) => return Some(()),
        Term::Parts { parts, .. } => parts,
        Term::Call(call) => {
            if let [Term::Column(Source::Cell(at)), others @ ..] = call.arguments.as_slice()
                && *at == slot
                && call.types.first() == Some(ty)
            {
                found.push(ElementSelector::of_call(call.function, ty, others)?);
                return Some(());
            }
            &call.arguments
        }
    };
    inner
        .iter()
        .try_for_each(|term| add_selectors(term, slot, ty, found))
}
