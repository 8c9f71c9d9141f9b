//! Converts between serialized CQL values and Java's. Recursion follows the type, whose depth is bounded.

use std::borrow::Cow;
use std::fmt::Display;
use std::net::IpAddr;

use cql_types::{
    CqlDuration, CqlType, Decimal, ListIter, MapIter, TupleIter, VectorIter, normalize, push_count,
    push_element, push_vector_element, validate,
};
use num_bigint::BigInt;

use crate::error::{Failure, ILLEGAL_ARGUMENT, NULL_POINTER, Outcome, require};
use crate::runtime::heap::Heap;
use crate::runtime::iteration::{elements, pairs};
use crate::runtime::object::{Field, ListKind, Object, Record, field_types};
use crate::runtime::{arrays, big, collections, text};
use crate::types::{Class, outermost};
use crate::value::Value;

#[cold]
fn invalid(cause: impl Display) -> Failure {
    Failure::new("InvalidTypeException", cause.to_string()).uncatchable()
}

fn exactly<const N: usize>(bytes: &[u8]) -> Outcome<[u8; N]> {
    bytes.try_into().map_err(|_| wrong_length())
}

fn wrong_length() -> Failure {
    invalid("a value has the wrong length for its type")
}

#[inline(always)]
fn decode_primitive(ty: &CqlType, bytes: &[u8]) -> Option<Value> {
    Some(match ty {
        CqlType::Boolean => Value::Boolean(u8::from_be_bytes(bytes.try_into().ok()?) != 0),
        CqlType::TinyInt => Value::Byte(i8::from_be_bytes(bytes.try_into().ok()?)),
        CqlType::SmallInt => Value::Short(i16::from_be_bytes(bytes.try_into().ok()?)),
        CqlType::Int => Value::Int(i32::from_be_bytes(bytes.try_into().ok()?)),
        CqlType::BigInt | CqlType::Counter | CqlType::Time => {
            Value::Long(i64::from_be_bytes(bytes.try_into().ok()?))
        }
        CqlType::Float => Value::Float(f32::from_be_bytes(bytes.try_into().ok()?)),
        CqlType::Double => Value::Double(f64::from_be_bytes(bytes.try_into().ok()?)),
        _ => return None,
    })
}

#[inline(always)]
pub(crate) fn decode_argument(
    heap: &mut Heap,
    ty: &CqlType,
    bytes: Option<&[u8]>,
) -> Outcome<Value> {
    let Some(bytes) = bytes else {
        return Ok(Value::Null);
    };
    match decode_primitive(ty, bytes) {
        Some(value) => Ok(value),
        None if bytes.is_empty() => decode(heap, ty, Some(bytes)),
        None => decode(heap, outermost(ty), Some(bytes)),
    }
}

/// Decodes an element or a field, where a null collection is an empty one.
pub(crate) fn decode(heap: &mut Heap, ty: &CqlType, bytes: Option<&[u8]>) -> Outcome<Value> {
    heap.charge(1)?;
    let bytes = match bytes {
        None | Some([]) if ty.is_collection() => &[0; 4],
        None => return Ok(Value::Null),
        Some(bytes) => bytes,
    };
    heap.check_room(bytes.len())?;
    let object = match ty {
        CqlType::Ascii | CqlType::Text => Object::String(text::from_utf8(bytes)),
        CqlType::Blob | CqlType::Custom(_) => {
            let array = heap.add(Object::Bytes(bytes.to_vec()))?;
            return arrays::wrap(heap, array);
        }
        CqlType::Tuple(_) | CqlType::Udt { .. } => return decode_record(heap, ty, bytes),
        _ if bytes.is_empty() => return Ok(Value::Null),
        CqlType::Boolean
        | CqlType::TinyInt
        | CqlType::SmallInt
        | CqlType::Int
        | CqlType::BigInt
        | CqlType::Counter
        | CqlType::Time
        | CqlType::Float
        | CqlType::Double => return decode_primitive(ty, bytes).ok_or_else(wrong_length),
        CqlType::Date => return Ok(Value::Day(i32::from_be_bytes(exactly(bytes)?) ^ i32::MIN)),
        CqlType::Timestamp => Object::Date(i64::from_be_bytes(exactly(bytes)?)),
        CqlType::Uuid | CqlType::TimeUuid => Object::uuid(exactly(bytes)?),
        CqlType::Varint => Object::BigInteger(BigInt::from_signed_bytes_be(bytes)),
        CqlType::Decimal => {
            Object::BigDecimal(Decimal::from_bytes(bytes).ok_or_else(wrong_length)?)
        }
        CqlType::Duration => Object::Duration(CqlDuration::from_bytes(bytes).map_err(invalid)?),
        CqlType::Inet if bytes.len() == 4 => Object::Inet(exactly::<4>(bytes)?.into()),
        CqlType::Inet => Object::Inet(IpAddr::from(exactly::<16>(bytes)?).to_canonical()),
        CqlType::List { element, .. } => {
            let items = ListIter::parse(bytes)
                .map_err(invalid)?
                .map(|bytes| decode(heap, element, bytes));
            Object::list(ListKind::ArrayList, items.collect::<Outcome<_>>()?)
        }
        CqlType::Vector {
            element,
            dimensions,
        } => {
            let items = VectorIter::parse(bytes, *dimensions, element.vector_element_len())
                .map_err(invalid)?;
            Object::list(
                ListKind::Vector,
                items
                    .map(|bytes| decode(heap, element, Some(bytes))?.non_null())
                    .collect::<Outcome<_>>()?,
            )
        }
        CqlType::Set { element, .. } => {
            let set = collections::create(heap, Class::LinkedHashSet)?;
            for bytes in ListIter::parse(bytes).map_err(invalid)? {
                let element = decode(heap, element, bytes)?;
                collections::add(heap, set, element)?;
            }
            return Ok(set);
        }
        CqlType::Map { key, value, .. } => {
            let map = collections::create(heap, Class::LinkedHashMap)?;
            for pair in MapIter::parse(bytes).map_err(invalid)? {
                let (key, value) = (
                    decode(heap, key, Some(pair.0))?,
                    decode(heap, value, Some(pair.1))?,
                );
                collections::put(heap, map, key, value)?;
            }
            return Ok(map);
        }
    };
    heap.add(object)
}

pub(crate) fn decode_record(heap: &mut Heap, ty: &CqlType, bytes: &[u8]) -> Outcome<Value> {
    let mut present = TupleIter::parse(bytes, field_types(ty).count()).map_err(invalid)?;
    let fields = Vec::from_iter(field_types(ty).map(|ty| {
        match present.next().flatten() {
            Some(bytes) => decode_primitive(ty, bytes)
                .map_or_else(|| Field::Serialized(bytes.into()), Field::Inline),
            None => Field::Inline(Value::Null),
        }
    }));
    heap.add(Object::Record(Box::new(Record {
        ty: ty.clone(),
        fields,
        is_nested: false,
    })))
}

/// Returns false if the value is no primitive.
#[inline(always)]
pub(crate) fn encode_primitive(value: Value, out: &mut Vec<u8>) -> bool {
    match value {
        Value::Boolean(it) => out.push(it.into()),
        Value::Byte(it) => out.push(it as u8),
        Value::Short(it) => out.extend_from_slice(&it.to_be_bytes()),
        Value::Int(it) => out.extend_from_slice(&it.to_be_bytes()),
        Value::Long(it) => out.extend_from_slice(&it.to_be_bytes()),
        Value::Float(it) => out.extend_from_slice(&it.to_be_bytes()),
        Value::Double(it) => out.extend_from_slice(&it.to_be_bytes()),
        _ => return false,
    }
    true
}

/// Appends a valid and normalized value, or returns false for null.
#[inline(always)]
pub(crate) fn encode_result(
    heap: &mut Heap,
    ty: &CqlType,
    value: Value,
    out: &mut Vec<u8>,
) -> Outcome<bool> {
    if value.is_null() {
        return Ok(false);
    }
    // Not every long is a time.
    if matches!(ty, CqlType::Time) || !encode_primitive(value, out) {
        let start = out.len();
        encode_normalized(heap, ty, value, out).inspect_err(|_| out.truncate(start))?;
    }
    Ok(true)
}

fn encode_normalized(
    heap: &mut Heap,
    ty: &CqlType,
    value: Value,
    out: &mut Vec<u8>,
) -> Outcome<()> {
    let start = out.len();
    encode(heap, outermost(ty), value, out)?;
    if let Cow::Owned(sorted) = normalize(ty, out.split_at(start).1).map_err(invalid)? {
        out.truncate(start);
        out.extend(sorted);
    }
    Ok(())
}

/// Appends a value, with sets and maps in the order of their iteration.
pub(crate) fn encode(
    heap: &mut Heap,
    ty: &CqlType,
    value: Value,
    out: &mut Vec<u8>,
) -> Outcome<()> {
    require(
        !value.is_null(),
        NULL_POINTER,
        "a CQL collection cannot hold null",
    )?;
    heap.check_cast(value, Class::of(ty))?;
    heap.charge(1)?;
    match ty {
        CqlType::List { element, .. } | CqlType::Set { element, .. } => {
            let items = elements(heap, value)?;
            if matches!(ty, CqlType::Set { .. }) {
                charge_sorting(heap, items.len())?;
            }
            push_count(items.len(), out).map_err(invalid)?;
            items.into_iter().try_for_each(|item| {
                with_length(heap, out, |heap, out| encode(heap, element, item, out))
            })
        }
        CqlType::Map {
            key: keys,
            value: values,
            ..
        } => {
            let pairs = pairs(heap, value)?;
            charge_sorting(heap, pairs.len())?;
            push_count(pairs.len(), out).map_err(invalid)?;
            pairs.into_iter().try_for_each(|[key, value]| {
                with_length(heap, out, |heap, out| encode(heap, keys, key, out))?;
                with_length(heap, out, |heap, out| encode(heap, values, value, out))
            })
        }
        CqlType::Vector {
            element,
            dimensions,
        } => {
            let (items, mut bytes) = (elements(heap, value)?, Vec::new());
            // Cassandra ignores further elements.
            let items = items.get(..usize::from(*dimensions)).ok_or_else(|| {
                invalid(format!(
                    "{ty} needs {dimensions} elements, but the list has {}",
                    items.len()
                ))
            })?;
            items.iter().try_for_each(|item| {
                bytes.clear();
                encode(heap, element, *item, &mut bytes)?;
                push_vector_element(&bytes, element.vector_element_len(), out).map_err(invalid)
            })
        }
        _ => {
            let start = out.len();
            encode_leaf(heap, ty, value, out)?;
            heap.allocate(out.len() - start)
        }
    }
}

/// Charges for the sorting of keys in the result.
fn charge_sorting(heap: &Heap, keys: usize) -> Outcome<()> {
    heap.charge(keys * keys.max(1).ilog2() as usize / 2)
}

fn with_length(
    heap: &mut Heap,
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Heap, &mut Vec<u8>) -> Outcome<()>,
) -> Outcome<()> {
    heap.allocate(4)?;
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    write(heap, out)?;
    if let Some((length, element)) = out.split_at_mut(start).1.split_first_chunk_mut() {
        *length = (element.len() as i32).to_be_bytes();
    }
    Ok(())
}

fn encode_leaf(heap: &Heap, ty: &CqlType, value: Value, out: &mut Vec<u8>) -> Outcome<()> {
    match (value, heap.get(value)) {
        (Value::Day(days), _) => out.extend((days ^ i32::MIN).to_be_bytes()),
        (_, Some(Object::String(text)))
            if *ty == CqlType::Ascii && text.iter().any(|unit| *unit > 0x7f) =>
        {
            return Err(invalid("the string is not ASCII"));
        }
        (_, Some(Object::String(text))) => out.extend_from_slice(text::to_utf8(text).as_bytes()),
        (_, Some(Object::Buffer(_))) => out.extend_from_slice(heap.remaining(value)?),
        (_, Some(Object::BigInteger(number))) => out.extend(number.to_signed_bytes_be()),
        (_, Some(Object::BigDecimal(number))) => {
            // Sorting decimals in a set multiplies them.
            big::charge_digits(heap, &number.unscaled)?;
            out.extend(number.to_bytes());
        }
        (_, Some(Object::Date(time))) => out.extend(time.to_be_bytes()),
        (_, Some(Object::Inet(address))) => out.extend(text::octets(*address)),
        (_, Some(Object::Duration(duration))) => duration.write(out),
        (_, Some(Object::Uuid(halves))) => {
            let bytes = halves.map(i64::to_be_bytes);
            validate(ty, bytes.as_flattened()).map_err(invalid)?;
            out.extend_from_slice(bytes.as_flattened());
        }
        (_, Some(Object::Record(record))) => encode_record(heap, ty, record, out)?,
        _ if encode_primitive(value, out) => {}
        _ => return Err(value.mismatch()),
    }
    Ok(())
}

/// Finds a field of a UDT by its exact name.
pub(crate) fn field_named(heap: &Heap, ty: &CqlType, name: &str) -> Outcome<usize> {
    let fields = if let CqlType::Udt { def, .. } = ty {
        &*def.fields
    } else {
        &[]
    };
    heap.scan(fields.len() * (4 + name.len() / 16))?;
    fields
        .iter()
        .position(|(field, _)| **field == *name)
        .ok_or_else(|| Failure::new(ILLEGAL_ARGUMENT, format!("{name} is not a field of {ty}")))
}

/// The record may be of another type. Cassandra then copies the bytes of its fields, by position or by name.
fn encode_record(heap: &Heap, ty: &CqlType, record: &Record, out: &mut Vec<u8>) -> Outcome<()> {
    let (start, mut inline) = (out.len(), Vec::new());
    for (mut index, target) in field_types(ty).enumerate() {
        heap.charge(1)?;
        if let (CqlType::Udt { def, .. }, CqlType::Udt { def: own, .. }) = (ty, &record.ty)
            && def.name != own.name
            && let Some((name, _)) = def.fields.get(index)
        {
            index = field_named(heap, &record.ty, name)?;
        }
        inline.clear();
        let bytes = match arrays::at(&record.fields, index as i32)? {
            Field::Inline(value) => encode_primitive(*value, &mut inline).then_some(&*inline),
            Field::Serialized(bytes) => Some(&**bytes),
            Field::Shared(buffer) => {
                // Many fields can share one large array.
                heap.check_room(out.len() - start)?;
                Some(heap.remaining(*buffer)?)
            }
        };
        // The result is normalized, which sorts the sets in each copy of a field.
        if !target.is_scalar() {
            heap.charge(bytes.map_or(0, <[u8]>::len) / 4)?;
        }
        push_element(bytes, out).map_err(invalid)?;
    }
    Ok(())
}
