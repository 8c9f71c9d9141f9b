//! `TupleValue` and `UDTValue`.

use cql_types::CqlType;

use crate::error::{Failure, ILLEGAL_ARGUMENT, Outcome, require};
use crate::library::row::{Section, native, sections};
use crate::runtime::arrays::{at_mut, out_of_bounds};
use crate::runtime::boxed::Boxed;
use crate::runtime::codec::{decode, decode_record, encode, field_named};
use crate::runtime::heap::Heap;
use crate::runtime::iteration::elements;
use crate::runtime::object::{Field, Object, field_type};
use crate::runtime::text::to_utf8;
use crate::types::{Class, Primitive, Type, element_types};
use crate::value::Value;

/// As in CQL, a name is case-sensitive only in double quotes.
fn index_of_name(heap: &Heap, ty: &CqlType, name: &[u16]) -> Outcome<usize> {
    heap.charge(4 + name.len() / 2)?;
    let name = to_utf8(name);
    let name = match name.strip_prefix('"').and_then(|it| it.strip_suffix('"')) {
        Some(quoted) => quoted.replace("\"\"", "\""),
        None if name
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'_') =>
        {
            name.to_ascii_lowercase()
        }
        None => name,
    };
    field_named(heap, ty, &name)
}

#[cold]
fn no_codec(ty: &CqlType) -> Failure {
    Failure::new(
        "CodecNotFoundException",
        format!("the field has the type {ty}; access it as {}", Type::of(ty)),
    )
    .uncatchable()
}

/// Finds a field by index or name. `classes` are those of the field and of its elements, or empty for any.
#[inline(always)]
fn field<'h>(
    heap: &'h Heap,
    record: Value,
    key: Value,
    classes: &[Class],
) -> Outcome<(i32, &'h CqlType, &'h Field)> {
    let record = heap.record(record)?;
    let index = if let Value::Int(index) = key {
        index as usize
    } else {
        index_of_name(heap, &record.ty, heap.text(key)?)?
    };
    let (ty, field) = field_type(&record.ty, index)
        .zip(record.fields.get(index))
        .ok_or_else(|| out_of_bounds(index as i32, record.fields.len()))?;
    // A class literal cannot say what a collection holds.
    let matches = match classes {
        [] => true,
        [class] => Class::of(ty) == *class && class.arity() == 0,
        [class, elements @ ..] => {
            Class::of(ty) == *class
                && element_types(ty)
                    .zip(elements)
                    .all(|(ty, class)| Class::of(ty) == *class && class.arity() == 0)
        }
    };
    if matches {
        Ok((index as i32, ty, field))
    } else {
        Err(no_codec(ty))
    }
}

fn duplicate(heap: &mut Heap, buffer: Value) -> Outcome<Value> {
    heap.add(Object::Buffer(*heap.buffer(buffer)?))
}

fn get(heap: &mut Heap, record: Value, key: Value, classes: &[Class]) -> Outcome<Value> {
    let (ty, bytes) = match field(heap, record, key, classes)? {
        (_, ty, Field::Inline(value)) if !ty.is_collection() => return Ok(*value),
        (_, ty, Field::Inline(_)) => (ty.clone(), None),
        (_, _, &Field::Shared(buffer)) => return duplicate(heap, buffer),
        (_, ty, Field::Serialized(bytes)) => {
            heap.scan(bytes.len() / 2)?;
            (ty.clone(), Some(bytes.clone()))
        }
    };
    if Class::of(&ty) != Class::ByteBuffer || heap.record(record)?.is_nested {
        return heap.within_field(|heap| decode(heap, &ty, bytes.as_deref()));
    }
    // From now on, the field sees what the body writes into the buffer.
    let buffer = decode(heap, &ty, bytes.as_deref())?;
    set(heap, record, key, buffer, &[]).map(|_| buffer)
}

/// Null reads as zero.
#[inline]
fn get_primitive(heap: &mut Heap, record: Value, key: Value, ty: Primitive) -> Outcome<Value> {
    let value = match field(heap, record, key, &[ty.wrapper()])?.2 {
        Field::Inline(value) => *value,
        Field::Serialized(_) | Field::Shared(_) => get(heap, record, key, &[])?,
    };
    Ok(if value.is_null() {
        Value::from_integer(0, ty)
    } else {
        value
    })
}

fn set(
    heap: &mut Heap,
    record: Value,
    key: Value,
    value: Value,
    classes: &[Class],
) -> Outcome<Value> {
    let (index, ty, _) = field(heap, record, key, classes)?;
    let new = if value.is_null() || value.primitive().map(Primitive::wrapper) == Some(Class::of(ty))
    {
        Field::Inline(value)
    } else if Class::of(ty) == Class::ByteBuffer {
        Field::Shared(duplicate(heap, value)?)
    } else {
        let (ty, mut bytes) = (ty.clone(), Vec::new());
        // Cassandra has classes of its own for these failures.
        encode(heap, &ty, value, &mut bytes).map_err(Failure::uncatchable)?;
        Field::Serialized(bytes.into())
    };
    *at_mut(&mut heap.record_mut(record)?.fields, index)? = new;
    Ok(record)
}

/// A tuple with a value for each field, or for none.
fn new_value(heap: &mut Heap, ty: Value, values: Option<Value>) -> Outcome<Value> {
    let ty = heap.record_type(ty)?.clone();
    let record = decode_record(heap, &ty, &[])?;
    if let Some(values) = values {
        let values = elements(heap, values)?;
        require(
            values.len() == heap.record(record)?.fields.len(),
            ILLEGAL_ARGUMENT,
            "the tuple has another number of fields",
        )?;
        for (index, value) in (0..).zip(values) {
            set(heap, record, Value::Int(index), value, &[])?;
        }
    }
    Ok(record)
}

const RECORDS: &[(Class, &str)] = &[(Class::TupleValue, "int"), (Class::UDTValue, "int String")];

/// Makes a getter and a setter of each entry: the end of their names, the type of the value, and its class.
macro_rules! accessors {
    (primitives { $($name:literal $ty:literal $primitive:ident,)* } objects { $($object:literal $class:ident,)* }) => {
        pub(super) const ACCESSORS: &[Section] = &[Section {
            classes: RECORDS,
            rows: &[
                $(
                    (&[concat!($ty, " get", $name, "($)")], native!(|h, it: Value, key: Value| get_primitive(h, it, key, Primitive::$primitive))),
                    (&[concat!("This set", $name, "($, ", $ty, ")")],
                        native!(|h, it: Value, key: Value, new: Value| set(h, it, key, new, &[Primitive::$primitive.wrapper()]))),
                )*
                $(
                    (&[concat!(stringify!($class), " get", $object, "($)")], native!(|h, it: Value, key: Value| get(h, it, key, &[Class::$class]))),
                    (&[concat!("This set", $object, "($, ", stringify!($class), ")")],
                        native!(|h, it: Value, key: Value, new: Value| set(h, it, key, new, &[Class::$class]))),
                )*
            ],
        }];
    };
}

accessors! {
    primitives {
        "Bool" "boolean" Boolean, "Byte" "byte" Byte, "Short" "short" Short, "Int" "int" Int, "Long" "long" Long,
        "Time" "long" Long, "Float" "float" Float, "Double" "double" Double,
    }
    objects {
        "String" String, "Bytes" ByteBuffer, "Varint" BigInteger, "Decimal" BigDecimal, "UUID" UUID, "Timestamp" Date,
        "Date" LocalDate, "Inet" InetAddress, "TupleValue" TupleValue, "UDTValue" UDTValue,
    }
}

/// Makes a getter and a setter that take classes. The setters are apart, because release 0.5 lacks them.
macro_rules! accessors_with_classes {
    ($($getter:literal $setter:literal |$($class:ident),*| $classes:expr;)*) => {
        pub(super) const GETTERS_WITH_CLASSES: &[Section] = &[Section {
            classes: RECORDS,
            rows: &[$((&[$getter], native!(|h, it: Value, key: Value $(, $class: Class)*| get(h, it, key, &$classes)))),*],
        }];
        pub(super) const SETTERS_WITH_CLASSES: &[Section] = &[Section {
            classes: RECORDS,
            rows: &[$((&[$setter], native!(|h, it: Value, key: Value, new: Value $(, $class: Class)*| set(h, it, key, new, &$classes)))),*],
        }];
    };
}

accessors_with_classes! {
    "X get($, Class<X>)" "This set($, T, Class<T>)" |class| [class];
    "List<X> getList($, Class<X>)" "This setList($, List<T>, Class<T>)" |of| [Class::List, of];
    "Set<X> getSet($, Class<X>)" "This setSet($, Set<T>, Class<T>)" |of| [Class::Set, of];
    "Map<X,Y> getMap($, Class<X>, Class<Y>)" "This setMap($, Map<T,U>, Class<T>, Class<U>)" |from, to| [Class::Map, from, to];
}

sections! {
    TupleValue "int", UDTValue "int String" {
        "boolean isNull($)" => |h, it: Value, key: Value| matches!(field(h, it, key, &[])?.2, Field::Inline(Value::Null));
        "List<X> getVector($, Class<X>)" => |h, it: Value, key: Value, of: Class| get(h, it, key, &[Class::List, of]);
        "Object getObject($)" => |h, it: Value, key: Value| get(h, it, key, &[]);
        "This setList($, List<T>)" | "This setVector($, List<T>)" | "This setSet($, Set<T>)" | "This setMap($, Map<T,U>)"
            | "This setToNull($)" => |h, it: Value, key: Value, new: Value| set(h, it, key, new, &[]);
    }
}

sections! {
    TYPES:
    TupleValue "TupleType", UDTValue "UserType" {
        "$ getType()" => |h, it: Value| Boxed::RecordType(h.record(it)?.ty.clone());
    }
    TupleType "TupleValue", UserType "UDTValue" {
        "$ newValue()" => |h, it: Value| new_value(h, it, None);
    }
    TupleType {
        "TupleValue newValue(Object...)" => |h, it: Value, values: Value| new_value(h, it, Some(values));
    }
}
