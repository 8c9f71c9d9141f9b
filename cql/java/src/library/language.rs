//! What operators and statements compile to, and the methods that all objects have.

use crate::error::Failure;
use crate::library::row::{NonNull, native, sections};
use crate::operators::Binary;
use crate::runtime::equality::{compare, equals, hash};
use crate::runtime::heap::Native;
use crate::runtime::object::Object;
use crate::runtime::text::text_of;
use crate::runtime::{arrays, collections, iteration};
use crate::types::{Class, Primitive};
use crate::value::Value;

#[cold]
fn of_array(failure: Failure, array: Value) -> Failure {
    if array.is_null() {
        failure
    } else {
        failure.narrowed("java.lang.ArrayIndexOutOfBoundsException")
    }
}

/// Whether a `catch` for a class takes an exception.
pub(crate) const CATCHES: Native = native!(|h, it: Value, class: Class| {
    let it = h.throwable(it)?;
    if it.is_vague && class != it.class && class.extends(it.class) {
        return Err(Failure::refusal(format!(
            "cannot tell whether {} has the class {}; catch {}",
            it.failure(),
            class.name(),
            it.class.name()
        )));
    }
    it.class.extends(class)
});
/// It always copies, so that a concatenation can append to the result.
pub(crate) const NEW_TEXT: Native = native!(|h, it: Value| text_of(h, it));
pub(crate) const APPEND: Native = native!(|h, text: Value, it: Value| {
    let tail = text_of(h, it)?;
    h.allocate(tail.len() * 2)?;
    h.text_mut(text)?.extend(tail);
    text
});
pub(crate) const LENGTH: Native = native!(|h, array: Value| arrays::length(h, array));
pub(crate) const LOAD: Native = native!(
    |h, array: Value, at: i32| arrays::load(h, array, at).map_err(|it| of_array(it, array))
);
pub(crate) const STORE: Native = native!(|h, array: Value, at: i32, it: Value| arrays::store(
    h, array, at, it
)
.map_err(|it| of_array(it, array)));
pub(crate) const ITERATOR: Native =
    native!(|h, it: Value| iteration::begin(h, it).map(Object::Cursor));
pub(crate) const HAS_NEXT: Native = native!(|h, it: Value| iteration::has_next(h, h.cursor(it)?));
pub(crate) const NEXT: Native = native!(|h, it: Value| {
    let mut cursor = *h.cursor(it)?;
    let next = iteration::next(h, &mut cursor)?;
    *h.cursor_mut(it)? = cursor;
    next
});
/// Its time grows with the difference of the exponents.
pub(crate) const FLOAT_REMAINDER: Native = native!(|h, a: Value, b: Value| {
    let exponent = |it: Value| {
        it.convert(Primitive::Double)?
            .bits()
            .map(|bits| (bits >> 52) as usize & 0x7ff)
    };
    h.charge(exponent(a)?.saturating_sub(exponent(b)?) / 4)?;
    Binary::Remainder.apply(a, b)
});

sections! {
    Object {
        "boolean equals(Object)" => |h, a: NonNull, b: Value| equals(h, a, b);
        "int hashCode()" => |h, it: NonNull| hash(h, it);
        "String toString()" => |h, it: NonNull| text_of(h, it);
    }
    Boolean, Character, Byte, Short, Integer, Long, Float, Double, String, BigInteger, BigDecimal, UUID, Date, ByteBuffer {
        "int compareTo(This)" => |h, a: Value, b: Value| compare(h, a, b);
    }
    Objects {
        "static boolean equals(Object, Object)" => |h, a: Value, b: Value| equals(h, a, b);
        "static boolean isNull(Object)" => |h, it: Value| it.is_null();
        "static boolean nonNull(Object)" => |h, it: Value| !it.is_null();
        "static String toString(Object)" => NEW_TEXT;
        "static T requireNonNull(T)" => |h, it: NonNull| it;
    }
    String "Object boolean char int long float double" {
        "static String valueOf($)" => NEW_TEXT;
    }
    StringBuilder "Object String boolean char int long float double" {
        "This append($)" => APPEND;
    }
    Iterable {
        "Iterator<E> iterator()" => ITERATOR;
    }
    Iterator {
        "boolean hasNext()" => HAS_NEXT;
        "E next()" => NEXT;
        "void remove()" => |h, it: Value| {
            let mut cursor = *h.cursor(it)?;
            collections::remove_current(h, &mut cursor)?;
            *h.cursor_mut(it)? = cursor;
        };
    }
}
