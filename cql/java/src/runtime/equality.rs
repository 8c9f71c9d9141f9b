//! `equals`, `hashCode` and `compareTo`, and the searches that they and collections need of each other.

use std::cmp::Ordering;

use cql_types::{CqlType, normalize};
use num_bigint::BigInt;

use crate::error::Outcome;
use crate::runtime::big;
use crate::runtime::heap::Heap;
use crate::runtime::iteration::{self, elements, pairs, size};
use crate::runtime::object::{Field, ListKind, Object, Part, Record, field_types};
use crate::runtime::text::octets;
use crate::types::{Class, element_types};
use crate::value::Value;

/// The interface that defines the equality of a value with parts.
fn interface(heap: &Heap, value: Value) -> Option<Class> {
    heap.class(value)?
        .ancestors()
        .find(|it| matches!(it, Class::List | Class::Set | Class::Map | Class::Entry))
}

/// `Objects.equals`.
pub(crate) fn equals(heap: &mut Heap, a: Value, b: Value) -> Outcome<bool> {
    let (Some(left), Some(right)) = (heap.get(a), heap.get(b)) else {
        return Ok(match (a, b) {
            (Value::Float(_), Value::Float(_)) | (Value::Double(_), Value::Double(_)) => {
                a.bits()? == b.bits()?
            }
            _ => a == b,
        });
    };
    Ok(match (left, right) {
        _ if a == b => true,
        // A map hands out the same view each time, and its values compare by identity.
        (Object::View(x, Part::Values), Object::View(y, Part::Values)) => x == y,
        (Object::String(x), Object::String(y)) => {
            x.len() == y.len() && heap.scan(x.len()).map(|()| x == y)?
        }
        (Object::BigDecimal(x), Object::BigDecimal(y)) if x.scale != y.scale => false,
        (Object::Boxed(x), Object::Boxed(y)) => heap.charge(16).and_then(|()| x.equals(y))?,
        (Object::Inet(x), Object::Inet(y)) => x == y,
        (Object::Duration(x), Object::Duration(y)) => x == y,
        (Object::Record(x), Object::Record(y)) => {
            same_type(heap, &x.ty, &y.ty)? && fingerprint(heap, x)? == fingerprint(heap, y)?
        }
        _ if left.class() == right.class() && left.class().is_comparable() => {
            compare(heap, a, b)? == 0
        }
        _ => match interface(heap, a) {
            Some(class) if heap.is_instance(b, class) => {
                heap.nested(|heap| equal_parts(heap, class, a, b))?
            }
            _ => false,
        },
    })
}

pub(crate) fn equal_parts(heap: &mut Heap, class: Class, a: Value, b: Value) -> Outcome<bool> {
    if class == Class::Entry {
        let (a, b) = (*heap.entry(a)?, *heap.entry(b)?);
        return Ok(equals(heap, a.key, b.key)? && equals(heap, a.value, b.value)?);
    }
    if size(heap, a)? != size(heap, b)? {
        return Ok(false);
    }
    // A tree throws when it is asked for a key of another class, which Java takes for inequality.
    let fits = |heap: &Heap, collection, key| match heap.backing(collection) {
        (table, Part::Keys) => heap
            .table(table)
            .map(|it| !it.is_sorted() || heap.class(it.entry(0).key) == heap.class(key)),
        _ => Ok(true),
    };
    match class {
        Class::Set => all(elements(heap, b)?, |it| {
            Ok(fits(heap, a, it)? && position(heap, a, it)?.is_some())
        }),
        Class::Map => all(pairs(heap, a)?, |[key, value]| {
            Ok(fits(heap, b, key)? && find_pair(heap, b, key, value)?.is_some())
        }),
        _ => all(
            elements(heap, a)?.into_iter().zip(elements(heap, b)?),
            |(a, b)| equals(heap, a, b),
        ),
    }
}

/// Whether a test that can throw holds for each item.
pub(crate) fn all<T>(
    items: impl IntoIterator<Item = T>,
    mut test: impl FnMut(T) -> Outcome<bool>,
) -> Outcome<bool> {
    for item in items {
        if !test(item)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether two types are equal, frozen or not.
fn same_type(heap: &Heap, a: &CqlType, b: &CqlType) -> Outcome<bool> {
    heap.charge(1)?;
    Ok(match (a, b) {
        (CqlType::Udt { def: a, .. }, CqlType::Udt { def: b, .. }) => a.name == b.name,
        (CqlType::Tuple(a), CqlType::Tuple(b)) => {
            a.len() == b.len() && all(a.iter().zip(&**b), |(a, b)| same_type(heap, a, b))?
        }
        _ => {
            std::mem::discriminant(a) == std::mem::discriminant(b)
                && all(element_types(a).zip(element_types(b)), |(a, b)| {
                    same_type(heap, a, b)
                })?
        }
    })
}

/// Bytes that are the same for equal records of one type.
fn fingerprint(heap: &Heap, record: &Record) -> Outcome<Vec<u8>> {
    let mut out = Vec::new();
    for (field, ty) in record.fields.iter().zip(field_types(&record.ty)) {
        heap.charge(2)?;
        match field {
            Field::Inline(Value::Null) => out.push(0),
            // A null collection reads as an empty one.
            Field::Serialized(bytes) if ty.is_collection() && **bytes == [0; 4] => out.push(0),
            Field::Inline(value) => out.extend([1].into_iter().chain(value.bits()?.to_be_bytes())),
            Field::Serialized(bytes) => push_normalized(heap, ty, bytes, &mut out)?,
            Field::Shared(buffer) => push_normalized(heap, ty, heap.remaining(*buffer)?, &mut out)?,
        }
    }
    Ok(out)
}

fn push_normalized(heap: &Heap, ty: &CqlType, bytes: &[u8], out: &mut Vec<u8>) -> Outcome<()> {
    heap.charge(bytes.len() / 2)?;
    out.extend([2].into_iter().chain(bytes.len().to_be_bytes()));
    out.extend_from_slice(normalize(ty, bytes).as_deref().unwrap_or(bytes));
    Ok(())
}

fn mix(hash: i32, next: i32) -> i32 {
    hash.wrapping_mul(31).wrapping_add(next)
}

fn hash_long(bits: i64) -> i32 {
    (bits ^ (bits >> 32)) as i32
}

fn hash_items(heap: &Heap, first: i32, items: impl ExactSizeIterator<Item = i32>) -> Outcome<i32> {
    heap.scan(items.len())?;
    Ok(items.fold(first, mix))
}

fn hash_big(heap: &Heap, number: &BigInt) -> Outcome<i32> {
    Ok(hash_items(
        heap,
        0,
        number.iter_u32_digits().rev().map(u32::cast_signed),
    )?
    .wrapping_mul(big::signum(number)))
}

/// It is Java's `hashCode` where [`Class::has_hash_code`] holds, and agrees with [`equals`] everywhere.
pub(crate) fn hash(heap: &mut Heap, value: Value) -> Outcome<i32> {
    let Some(object) = heap.get(value) else {
        return Ok(match value {
            Value::Boolean(true) => 1231,
            Value::Boolean(false) => 1237,
            Value::Long(_) | Value::Double(_) => hash_long(value.bits()?),
            Value::Int(it) | Value::Day(it) => it,
            Value::Constant(_, index) => index.into(),
            Value::Byte(_) | Value::Short(_) | Value::Char(_) | Value::Float(_) => {
                value.bits()? as i32
            }
            Value::Null
            | Value::Class(_)
            | Value::Rounding(_)
            | Value::Context(..)
            | Value::Object(_) => 0,
        });
    };
    match object {
        Object::String(text) => hash_items(heap, 0, text.iter().map(|it| i32::from(*it))),
        Object::BigInteger(number) => hash_big(heap, number),
        Object::BigDecimal(number) => Ok(mix(hash_big(heap, &number.unscaled)?, number.scale)),
        Object::Uuid([high, low]) => Ok(hash_long(high ^ low)),
        Object::Date(time) => Ok(hash_long(*time)),
        Object::Inet(address) => hash_items(heap, 0, octets(*address).into_iter().map(i32::from)),
        Object::Duration(it) => Ok(mix(mix(it.months, it.days), hash_long(it.nanos))),
        Object::Buffer(_) => hash_items(
            heap,
            1,
            heap.remaining(value)?
                .iter()
                .rev()
                .map(|it| i32::from(*it as i8)),
        ),
        Object::Record(record) => Ok(fingerprint(heap, record)?
            .into_iter()
            .fold(0, |hash, byte| {
                (hash ^ i32::from(byte)).wrapping_mul(0x0100_0193)
            })),
        Object::Boxed(it) => Ok(it.hash()),
        Object::Builder(_) | Object::Bytes(_) | Object::Cursor(_) => Ok(0),
        Object::List(_) | Object::Table(_) | Object::View(..) | Object::Entry(_) => {
            heap.nested(|heap| hash_parts(heap, value))
        }
    }
}

fn hash_parts(heap: &mut Heap, value: Value) -> Outcome<i32> {
    match interface(heap, value) {
        Some(Class::List) => elements(heap, value)?
            .into_iter()
            .try_fold(1, |sum, it| Ok(mix(sum, hash(heap, it)?))),
        Some(Class::Set) => elements(heap, value)?
            .into_iter()
            .try_fold(0, |sum, it| Ok(hash(heap, it)?.wrapping_add(sum))),
        Some(Class::Map) => pairs(heap, value)?
            .into_iter()
            .try_fold(0, |sum, [key, value]| {
                Ok((hash(heap, key)? ^ hash(heap, value)?).wrapping_add(sum))
            }),
        Some(_) => {
            let entry = *heap.entry(value)?;
            Ok(hash(heap, entry.key)? ^ hash(heap, entry.value)?)
        }
        None => Ok(0),
    }
}

/// The difference of the first items that differ, or else of the lengths.
fn difference<T: Copy>(heap: &Heap, a: &[T], b: &[T], number: impl Fn(T) -> i32) -> Outcome<i32> {
    heap.scan(a.len().min(b.len()))?;
    let first = a
        .iter()
        .zip(b)
        .map(|(a, b)| number(*a) - number(*b))
        .find(|it| *it != 0);
    Ok(first.unwrap_or(a.len() as i32 - b.len() as i32))
}

/// `compareTo`, with the very number that Java returns.
pub(crate) fn compare(heap: &Heap, a: Value, b: Value) -> Outcome<i32> {
    heap.charge(1)?;
    let order = match (a.non_null()?, b) {
        (Value::Int(a), Value::Int(b)) => a.cmp(&b),
        (Value::Long(a), Value::Long(b)) => a.cmp(&b),
        (Value::Float(_), Value::Float(_)) | (Value::Double(_), Value::Double(_)) => {
            match (a.bits()?, b.bits()?) {
                (a @ ..0, b @ ..0) => b.cmp(&a),
                (a, b) => a.cmp(&b),
            }
        }
        (Value::Rounding(a), Value::Rounding(b)) => return Ok(a as i32 - b as i32),
        (Value::Constant(class, a), Value::Constant(other, b))
            if class == other && class.is_enum() =>
        {
            return Ok(i32::from(a) - i32::from(b));
        }
        _ if a.primitive().is_some() && a.primitive() == b.primitive() => {
            return Ok((a.integer()? - b.integer()?) as i32);
        }
        _ => match heap.get(a).zip(heap.get(b)) {
            Some(
                (Object::String(a), Object::String(b)) | (Object::Builder(a), Object::Builder(b)),
            ) => return difference(heap, a, b, i32::from),
            Some((Object::Buffer(_), Object::Buffer(_))) => {
                return difference(heap, heap.remaining(a)?, heap.remaining(b)?, |it| {
                    (it as i8).into()
                });
            }
            Some((Object::BigInteger(a), Object::BigInteger(b))) => {
                heap.scan(big::words(a)).map(|()| a.cmp(b))?
            }
            Some((Object::BigDecimal(a), Object::BigDecimal(b))) => big::compare(heap, a, b)?,
            Some((Object::Uuid(a), Object::Uuid(b))) => a.cmp(b),
            Some((Object::Date(a), Object::Date(b))) => a.cmp(b),
            Some((Object::Boxed(x), Object::Boxed(y))) => {
                heap.charge(16)?;
                // Java can also order some other classes, such as calendars.
                return x.compare(y).ok_or_else(|| b.mismatch().uncatchable());
            }
            _ => return Err(b.mismatch()),
        },
    };
    Ok(order as i32)
}

/// Where a key is in a table, or where it belongs.
pub(crate) enum Slot {
    Occupied(usize),
    Vacant { index: usize, hash: i32 },
}

pub(crate) fn slot(heap: &mut Heap, table: Value, key: Value) -> Outcome<Slot> {
    let entries = heap.table(table)?;
    let (mut low, mut high) = (0, entries.len);
    if entries.is_sorted() {
        // Even an empty tree refuses a key that has no order.
        compare(heap, key, key)?;
        while low < high {
            let middle = usize::midpoint(low, high);
            match compare(heap, key, entries.entry(middle).key)?.cmp(&0) {
                Ordering::Less => high = middle,
                Ordering::Equal => return Ok(Slot::Occupied(middle)),
                Ordering::Greater => low = middle + 1,
            }
        }
        return Ok(Slot::Vacant {
            index: low,
            hash: 0,
        });
    }
    let (hash, mut previous) = (hash(heap, key)?, None);
    while let Some(index) = heap.table(table)?.candidate(hash, previous) {
        heap.charge(1)?;
        let entry = *heap.table(table)?.entry(index);
        if entry.hash == hash && equals(heap, key, entry.key)? {
            return Ok(Slot::Occupied(index));
        }
        previous = Some(index);
    }
    Ok(Slot::Vacant { index: high, hash })
}

pub(crate) fn find(heap: &mut Heap, table: Value, key: Value) -> Outcome<Option<usize>> {
    Ok(match slot(heap, table, key)? {
        Slot::Occupied(index) => Some(index),
        Slot::Vacant { .. } => None,
    })
}

fn find_pair(heap: &mut Heap, map: Value, key: Value, value: Value) -> Outcome<Option<usize>> {
    let Some(index) = find(heap, map, key)? else {
        return Ok(None);
    };
    let found = heap.table(map)?.entry(index).value;
    Ok(equals(heap, value, found)?.then_some(index))
}

/// The first index of an element in what backs a collection.
pub(crate) fn position(
    heap: &mut Heap,
    collection: Value,
    wanted: Value,
) -> Outcome<Option<usize>> {
    match heap.backing(collection) {
        (table, Part::Keys) => return find(heap, table, wanted),
        (map, Part::Entries) => {
            let Some(&entry) = heap
                .is_instance(wanted, Class::Entry)
                .then(|| heap.entry(wanted))
                .transpose()?
            else {
                return Ok(None);
            };
            return find_pair(heap, map, entry.key, entry.value);
        }
        (list, Part::Elements)
            if wanted.is_null() && heap.array(list)?.kind == ListKind::Immutable =>
        {
            return Err(wanted.mismatch());
        }
        (_, Part::Elements | Part::Values) => {}
    }
    let mut cursor = iteration::begin(heap, collection)?;
    while cursor.left > 0 {
        let element = iteration::next(heap, &mut cursor)?;
        if equals(heap, wanted, element)? {
            return Ok(Some(cursor.next - 1));
        }
    }
    Ok(None)
}
