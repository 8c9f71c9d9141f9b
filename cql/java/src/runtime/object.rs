//! The kinds of objects. They refer to each other by index, so a cycle leaks nothing and no drop recurses.

use std::net::IpAddr;

use cql_types::{CqlDuration, CqlType, Decimal};
use num_bigint::BigInt;

use crate::runtime::boxed::Boxed;
use crate::runtime::table::Table;
use crate::types::Class;
use crate::value::Value;

#[derive(Debug, Clone)]
#[repr(u8)]
pub(crate) enum Object {
    String(Vec<u16>),
    Builder(Vec<u16>),
    BigInteger(BigInt),
    BigDecimal(Decimal),
    /// The most and the least significant bits.
    Uuid([i64; 2]),
    Date(i64),
    Inet(IpAddr),
    Duration(CqlDuration),
    /// A `byte[]`.
    Bytes(Vec<u8>),
    Buffer(Buffer),
    /// A list, or any other array.
    List(List),
    Table(Box<Table>),
    /// A collection that is backed by a map or an array.
    View(Value, Part),
    Entry(Box<MapEntry>),
    Cursor(Cursor),
    Record(Box<Record>),
    Boxed(Box<Boxed>),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Buffer {
    pub(crate) array: Value,
    pub(crate) position: usize,
    pub(crate) limit: usize,
    /// Whether it is a copy of a part of a field, whose bytes it would share in Cassandra.
    pub(crate) is_nested: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct List {
    pub(crate) kind: ListKind,
    pub(crate) items: Vec<Value>,
    /// It counts structural changes, which invalidate iterators.
    pub(crate) version: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListKind {
    ArrayList,
    LinkedList,
    /// The elements of an array can be replaced, but its size is fixed.
    Array,
    /// An empty or singleton list, which throws when a method would change it.
    ReadOnly,
    /// A CQL vector, which throws when a method could change it.
    Vector,
    /// The result of `List.of`, which also throws when it is asked for null.
    Immutable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Keys,
    Values,
    Entries,
    Elements,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct MapEntry {
    pub(crate) map: Value,
    pub(crate) key: Value,
    pub(crate) value: Value,
    pub(crate) validity: Validity,
}

/// When Java's `TreeMap` removes a key, it may move the next one into that entry. That depends on the shape of its tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Validity {
    Valid,
    /// The key and value of the entry are right, but the map may have them in another entry.
    ReadOnly,
    Undefined,
}

/// An `Iterator`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cursor {
    pub(crate) source: Value,
    pub(crate) next: usize,
    pub(crate) left: usize,
    pub(crate) version: u32,
    pub(crate) can_remove: bool,
}

/// A tuple or UDT value. As in Cassandra, getters and setters copy, except for the bytes of a blob.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    pub(crate) ty: CqlType,
    pub(crate) fields: Vec<Field>,
    /// Whether it was read from a field of another record.
    pub(crate) is_nested: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Field {
    /// Null or a primitive.
    Inline(Value),
    Serialized(Box<[u8]>),
    /// A buffer that only this field refers to, over an array that the body can change.
    Shared(Value),
}

/// The type of a field of a tuple or UDT.
pub(crate) fn field_type(ty: &CqlType, index: usize) -> Option<&CqlType> {
    match ty {
        CqlType::Tuple(types) => types.get(index),
        CqlType::Udt { def, .. } => def.fields.get(index).map(|(_, ty)| ty),
        _ => None,
    }
}

pub(crate) fn field_types(ty: &CqlType) -> impl Iterator<Item = &CqlType> {
    (0..).map_while(|index| field_type(ty, index))
}

impl Object {
    pub(crate) fn list(kind: ListKind, items: Vec<Value>) -> Self {
        Self::List(List {
            kind,
            items,
            version: 0,
        })
    }

    pub(crate) fn uuid(bytes: [u8; 16]) -> Self {
        let bits = i128::from_be_bytes(bytes);
        Self::Uuid([(bits >> 64) as i64, bits as i64])
    }

    pub(crate) fn class(&self) -> Class {
        match self {
            Self::String(_) => Class::String,
            Self::Builder(_) => Class::StringBuilder,
            Self::BigInteger(_) => Class::BigInteger,
            Self::BigDecimal(_) => Class::BigDecimal,
            Self::Uuid(_) => Class::UUID,
            Self::Date(_) => Class::Date,
            Self::Inet(_) => Class::InetAddress,
            Self::Duration(_) => Class::Duration,
            Self::Bytes(_) => Class::Object,
            Self::Buffer(_) => Class::ByteBuffer,
            Self::List(list) => match list.kind {
                ListKind::ArrayList => Class::ArrayList,
                ListKind::LinkedList => Class::LinkedList,
                ListKind::Array => Class::Object,
                ListKind::ReadOnly | ListKind::Vector | ListKind::Immutable => Class::List,
            },
            Self::Table(table) => table.class,
            Self::View(_, Part::Keys | Part::Entries) => Class::Set,
            Self::View(_, Part::Values) => Class::Collection,
            Self::View(_, Part::Elements) => Class::List,
            Self::Entry(_) => Class::Entry,
            Self::Cursor(_) => Class::Iterator,
            Self::Record(record) => Class::of(&record.ty),
            Self::Boxed(it) => it.class(),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        let owned = match self {
            Self::String(text) | Self::Builder(text) => text.capacity() * 2,
            Self::BigInteger(unscaled) | Self::BigDecimal(Decimal { unscaled, .. }) => {
                unscaled.bits() as usize / 8
            }
            Self::Bytes(bytes) => bytes.capacity(),
            Self::List(list) => list.items.capacity() * size_of::<Value>(),
            Self::Table(table) => table.bytes(),
            Self::Boxed(it) => it.bytes(),
            Self::Entry(_) => size_of::<MapEntry>(),
            Self::Record(record) => record
                .fields
                .iter()
                .fold(size_of::<Record>(), |sum, field| match field {
                    Field::Inline(_) | Field::Shared(_) => sum + size_of::<Field>(),
                    Field::Serialized(bytes) => sum + size_of::<Field>() + bytes.len(),
                }),
            Self::Uuid(_)
            | Self::Date(_)
            | Self::Inet(_)
            | Self::Duration(_)
            | Self::Buffer(_)
            | Self::View(..)
            | Self::Cursor(_) => 0,
        };
        size_of::<Self>() + owned
    }

    /// Visits the index of each object that it refers to.
    pub(crate) fn trace(&mut self, visit: &mut impl FnMut(&mut u32)) {
        let mut visit_value = |value: &mut Value| {
            if let Value::Object(index) = value {
                visit(index);
            }
        };
        match self {
            Self::Buffer(Buffer { array: source, .. })
            | Self::View(source, _)
            | Self::Cursor(Cursor { source, .. }) => visit_value(source),
            Self::List(list) => list.items.iter_mut().for_each(visit_value),
            Self::Entry(entry) => [&mut entry.map, &mut entry.key, &mut entry.value]
                .into_iter()
                .for_each(visit_value),
            Self::Record(record) => {
                for field in &mut record.fields {
                    if let Field::Shared(buffer) = field {
                        visit_value(buffer);
                    }
                }
            }
            Self::Table(table) => {
                for entry in table.entries.iter_mut().flatten() {
                    for value in [&mut entry.key, &mut entry.value] {
                        if let Value::Object(index) = value {
                            visit(index);
                        }
                    }
                    entry.object.iter_mut().for_each(&mut *visit);
                }
            }
            Self::String(_)
            | Self::Builder(_)
            | Self::BigInteger(_)
            | Self::BigDecimal(_)
            | Self::Uuid(_)
            | Self::Date(_)
            | Self::Inet(_)
            | Self::Duration(_)
            | Self::Boxed(_)
            | Self::Bytes(_) => {}
        }
    }
}
