//! The notation of rows, and the conversions of their arguments and results.

use std::net::IpAddr;

use cql_types::{CqlDuration, Decimal};
use num_bigint::BigInt;

use crate::error::Outcome;
use crate::runtime::boxed::Boxed;
use crate::runtime::heap::{Heap, Native};
use crate::runtime::object::Object;
use crate::runtime::{big, text};
use crate::time::moment::{Moment, Unit};
use crate::time::zone::Zone;
use crate::types::Class;
use crate::value::{Rounding, Value};

/// Rows that some classes share.
pub(super) struct Section {
    /// Each has the types for `$`, separated by spaces.
    pub(super) classes: &'static [(Class, &'static str)],
    pub(super) rows: &'static [(&'static [&'static str], Native)],
}

/// Makes a [`Native`] of a closure over the heap and typed arguments. A constructor first gets its class.
macro_rules! native {
    ($constant:ident) => { $constant };
    (|$heap:ident $(, $name:tt: $ty:ty)*| $body:expr) => {
        |$heap, arguments| {
            let _rest = &mut arguments.iter().copied();
            $(let $name = <$ty as $crate::library::row::Argument>::read($heap, _rest.next().unwrap_or_default())?;)*
            let result = $body;
            $crate::library::row::Returned::store(result, $heap)
        }
    };
}

macro_rules! sections {
    ($list:ident: $($($class:ident $($types:literal)?),+ { $($($signature:literal)|+ => $native:tt $($name:ident $(, $argument:tt: $ty:ty)*| $body:expr)?;)* })*) => {
        pub(super) const $list: &[$crate::library::row::Section] = &[$($crate::library::row::Section {
            classes: &[$(($crate::types::Class::$class, concat!($($types)?))),+],
            rows: &[$((&[$($signature),+], $crate::library::row::native!($native $($name $(, $argument: $ty)*| $body)?))),*],
        }),*];
    };
    ($($rows:tt)*) => { $crate::library::row::sections! { SECTIONS: $($rows)* } };
}

pub(super) use {native, sections};

/// Reading throws for null and for another class, except for a [`Value`]. A missing argument is null.
pub(super) trait Argument {
    type Read<'h>;

    fn read(heap: &Heap, value: Value) -> Outcome<Self::Read<'_>>;
}

/// Any value but null.
pub(super) enum NonNull {}
/// A `CharSequence`.
pub(super) enum Text {}
/// A `CharSequence` that is charged for being read as a whole.
pub(super) enum WholeText {}
pub(super) enum Day {}
pub(super) enum Context {}
pub(super) enum Constant {}
/// A `java.time.Duration`.
pub(super) enum Nanos {}
pub(super) enum Period {}

macro_rules! arguments {
    (|$heap:ident, $value:ident| $($ty:ty => $read:ty: $source:expr, $pattern:pat => $result:expr;)*) => {$(
        impl Argument for $ty {
            type Read<'h> = $read;

            #[inline]
            fn read($heap: &Heap, $value: Value) -> Outcome<Self::Read<'_>> {
                if let $pattern = $source { Ok($result) } else { Err($value.mismatch()) }
            }
        }
    )*};
}

arguments! {
    |_heap, value|
    NonNull => Value: value.is_null(), false => value;
    bool => bool: value, Value::Boolean(it) => it;
    u16 => u16: value, Value::Char(it) => it;
    i32 => i32: value, Value::Int(it) => it;
    i64 => i64: value, Value::Long(it) => it;
    f32 => f32: value, Value::Float(it) => it;
    f64 => f64: value, Value::Double(it) => it;
    Class => Class: value, Value::Class(it) => it;
    Day => i32: value, Value::Day(it) => it;
    Constant => (Class, u8): value, Value::Constant(class, index) => (class, index);
    Unit => Unit: value, Value::Constant(Class::ChronoUnit, index) => *Unit::ALL.get(usize::from(index)).ok_or_else(|| value.mismatch())?;
    Rounding => Rounding: value, Value::Rounding(it) => it;
    Context => (i64, Rounding): value, Value::Context(digits, mode) => (digits.into(), mode);
}

arguments! {
    |heap, value|
    Text => &'h [u16]: heap.text(value), Ok(it) => it;
    WholeText => &'h [u16]: heap.text(value), Ok(it) => heap.charge(it.len() / 4).map(|()| it)?;
    BigInt => &'h BigInt: heap.get(value), Some(Object::BigInteger(it)) => heap.charge(big::words(it) / 4).map(|()| it)?;
    Decimal => &'h Decimal: heap.get(value), Some(Object::BigDecimal(it)) => heap.charge(big::words(&it.unscaled) / 4).map(|()| it)?;
    [i64; 2] => [i64; 2]: heap.get(value), Some(Object::Uuid(it)) => *it;
    Moment => Moment: heap.moment(value), Ok(it) => heap.charge(16).map(|()| *it)?;
    Nanos => i128: heap.duration(value), Ok(it) => heap.charge(4).map(|()| *it)?;
    Period => [i32; 3]: heap.period(value), Ok(it) => *it;
    Zone => Zone: heap.zone_id(value), Ok(it) => *it;
    IpAddr => IpAddr: heap.get(value), Some(Object::Inet(it)) => *it;
    CqlDuration => CqlDuration: heap.get(value), Some(Object::Duration(it)) => *it;
}

impl Argument for Value {
    type Read<'h> = Self;

    fn read(_: &Heap, value: Value) -> Outcome<Self> {
        Ok(value)
    }
}

/// An int that only some of the signatures of a row have.
impl Argument for Option<i32> {
    type Read<'h> = Self;

    fn read(_: &Heap, value: Value) -> Outcome<Self> {
        Ok(if let Value::Int(it) = value {
            Some(it)
        } else {
            None
        })
    }
}

pub(super) trait Returned {
    fn store(self, heap: &mut Heap) -> Outcome<Value>;
}

macro_rules! results {
    ($($ty:ty: |$it:pat_param, $heap:pat_param| $value:expr;)*) => {$(
        impl Returned for $ty {
            #[inline]
            fn store(self, $heap: &mut Heap) -> Outcome<Value> {
                let $it = self;
                $value
            }
        }
    )*};
}

results! {
    Value: |it, _| Ok(it);
    Option<Value>: |it, _| Ok(it.unwrap_or_default());
    (): |(), _| Ok(Value::Null);
    bool: |it, _| Ok(Value::Boolean(it));
    i8: |it, _| Ok(Value::Byte(it));
    i16: |it, _| Ok(Value::Short(it));
    u16: |it, _| Ok(Value::Char(it));
    i32: |it, _| Ok(Value::Int(it));
    u32: |it, _| Ok(Value::Int(it as i32));
    usize: |it, _| Ok(Value::Int(it as i32));
    Option<usize>: |index, _| Ok(Value::Int(index.map_or(-1, |it| it as i32)));
    i64: |it, _| Ok(Value::Long(it));
    f32: |it, _| Ok(Value::Float(it));
    f64: |it, _| Ok(Value::Double(it));
    Rounding: |it, _| Ok(Value::Rounding(it));
    Object: |it, heap| heap.add(it);
    Boxed: |it, heap| heap.add_boxed(it);
    Moment: |it, heap| heap.add_boxed(Boxed::Moment(it));
    Zone: |it, heap| heap.add_boxed(Boxed::ZoneId(it));
    Option<Vec<u16>>: |text, heap| text.map_or(Ok(Value::Null), |it| it.store(heap));
    Vec<u8>: |it, heap| heap.add(Object::Bytes(it));
    Vec<u16>: |it, heap| heap.add(Object::String(it));
    String: |it, heap| heap.add(Object::String(text::utf16(&it)));
    BigInt: |it, heap| heap.add(Object::BigInteger(it));
    Decimal: |it, heap| heap.add(Object::BigDecimal(it));
}

impl<T: Returned> Returned for Outcome<T> {
    #[inline]
    fn store(self, heap: &mut Heap) -> Outcome<Value> {
        self?.store(heap)
    }
}
