//! `ByteBuffer`, which is always big-endian.

#![expect(
    clippy::indexing_slicing,
    reason = "ranges are checked against the limit, which lies within the array"
)]

use std::ops::Range;

use crate::error::{Failure, ILLEGAL_ARGUMENT, Outcome, UNSUPPORTED, require};
use crate::library::row::sections;
use crate::runtime::arrays::{filled, out_of_bounds, wrap};
use crate::runtime::codec::encode_primitive;
use crate::runtime::heap::Heap;
use crate::runtime::object::Object;
use crate::value::Value;

const UNDERFLOW: &str = "java.nio.BufferUnderflowException";
const OVERFLOW: &str = "java.nio.BufferOverflowException";

/// The array and the range of an access. Without an index it is at the position, and advances it.
fn access(
    heap: &mut Heap,
    buffer: Value,
    index: Option<i32>,
    len: usize,
    exception: &'static str,
) -> Outcome<(Value, Range<usize>)> {
    heap.scan(len)?;
    let buffer = heap.buffer_mut(buffer)?;
    let start = index.map_or(buffer.position, |it| it as usize);
    if start.saturating_add(len) > buffer.limit {
        return Err(index.map_or_else(
            || Failure::bare(exception),
            |it| out_of_bounds(it, buffer.limit),
        ));
    }
    if index.is_none() {
        buffer.position += len;
    }
    Ok((buffer.array, start..start + len))
}

fn read<const N: usize>(heap: &mut Heap, buffer: Value, index: Option<i32>) -> Outcome<[u8; N]> {
    let (array, range) = access(heap, buffer, index, N, UNDERFLOW)?;
    let mut bytes = [0; N];
    bytes.copy_from_slice(&heap.bytes(array)?[range]);
    Ok(bytes)
}

/// The array of a buffer, through which a body can change it.
fn writable_array(heap: &Heap, buffer: Value) -> Outcome<Value> {
    let buffer = heap.buffer(buffer)?;
    require(
        !buffer.is_nested,
        UNSUPPORTED,
        "a blob inside a field's collection, tuple or UDT has no put() or array(); copy it with get(byte[]) first",
    ).map_err(Failure::uncatchable)?;
    Ok(buffer.array)
}

fn write(heap: &mut Heap, buffer: Value, index: Option<i32>, bytes: &[u8]) -> Outcome<Value> {
    let array = writable_array(heap, buffer)?;
    let (_, range) = access(heap, buffer, index, bytes.len(), OVERFLOW)?;
    heap.bytes_mut(array)?[range].copy_from_slice(bytes);
    Ok(buffer)
}

fn write_number(
    heap: &mut Heap,
    buffer: Value,
    index: Option<i32>,
    number: Value,
) -> Outcome<Value> {
    let mut bytes = Vec::new();
    encode_primitive(number, &mut bytes);
    write(heap, buffer, index, &bytes)
}

/// Changes the position and the limit.
fn adjust(
    heap: &mut Heap,
    value: Value,
    change: impl FnOnce(usize, usize) -> (usize, usize),
) -> Outcome<Value> {
    let capacity = heap.bytes(heap.buffer(value)?.array)?.len();
    let buffer = heap.buffer_mut(value)?;
    let (position, limit) = change(buffer.position, buffer.limit);
    require(
        position <= limit && limit <= capacity,
        ILLEGAL_ARGUMENT,
        "the position or the limit is outside the buffer",
    )?;
    (buffer.position, buffer.limit) = (position, limit);
    Ok(value)
}

sections! {
    ByteBuffer {
        "static This allocate(int)" => |h, len: i32| {
            require(len >= 0, ILLEGAL_ARGUMENT, "the capacity is negative")?;
            filled(h, Value::Byte(0), Value::Int(len)).and_then(|array| wrap(h, array))
        };
        "static This wrap(byte[])" => |h, array: Value| wrap(h, array);
        "byte[] array()" => |h, it: Value| writable_array(h, it);
        "This duplicate()" => |h, it: Value| Object::Buffer(*h.buffer(it)?);
        "int capacity()" => |h, it: Value| h.bytes(h.buffer(it)?.array)?.len();
        "int position()" => |h, it: Value| h.buffer(it)?.position;
        "int limit()" => |h, it: Value| h.buffer(it)?.limit;
        "int remaining()" => |h, it: Value| h.remaining(it)?.len();
        "boolean hasRemaining()" => |h, it: Value| !h.remaining(it)?.is_empty();
        "This position(int)" => |h, it: Value, to: i32| adjust(h, it, |_, limit| (to as usize, limit));
        "This limit(int)" => |h, it: Value, to: i32| adjust(h, it, |position, _| (position.min(to as usize), to as usize));
        "This flip()" => |h, it: Value| adjust(h, it, |position, _| (0, position));
        "This rewind()" => |h, it: Value| adjust(h, it, |_, limit| (0, limit));
        "byte get()" | "byte get(int)" => |h, it: Value, at: Option<i32>| read(h, it, at).map(i8::from_be_bytes);
        "char getChar()" | "char getChar(int)" => |h, it: Value, at: Option<i32>| read(h, it, at).map(u16::from_be_bytes);
        "short getShort()" | "short getShort(int)" => |h, it: Value, at: Option<i32>| read(h, it, at).map(i16::from_be_bytes);
        "int getInt()" | "int getInt(int)" => |h, it: Value, at: Option<i32>| read(h, it, at).map(i32::from_be_bytes);
        "long getLong()" | "long getLong(int)" => |h, it: Value, at: Option<i32>| read(h, it, at).map(i64::from_be_bytes);
        "float getFloat()" | "float getFloat(int)" => |h, it: Value, at: Option<i32>| read(h, it, at).map(f32::from_be_bytes);
        "double getDouble()" | "double getDouble(int)" => |h, it: Value, at: Option<i32>| read(h, it, at).map(f64::from_be_bytes);
        "This get(byte[])" => |h, it: Value, into: Value| {
            let len = h.bytes(into)?.len();
            let (array, range) = access(h, it, None, len, UNDERFLOW)?;
            *h.bytes_mut(into)? = h.bytes(array)?[range].to_vec();
            it
        };
        "This put(byte)" | "This putShort(short)" | "This putInt(int)" | "This putLong(long)"
            | "This putFloat(float)" | "This putDouble(double)"
            => |h, it: Value, number: Value| write_number(h, it, None, number);
        "This put(int, byte)" | "This putShort(int, short)" | "This putInt(int, int)" | "This putLong(int, long)"
            | "This putFloat(int, float)" | "This putDouble(int, double)"
            => |h, it: Value, at: Option<i32>, number: Value| write_number(h, it, at, number);
        "This put(byte[])" => |h, it: Value, from: Value| {
            h.buffer(it)?;
            h.bytes(from).cloned().and_then(|bytes| write(h, it, None, &bytes))
        };
        "This put(This)" => |h, it: Value, from: Value| {
            // A body can catch a failure, so none may follow an unpaid copy or a change of the source.
            h.buffer(it)?;
            require(it != from, ILLEGAL_ARGUMENT, "The source buffer is this buffer")?;
            let bytes = h.remaining(from)?.to_vec();
            write(h, it, None, &bytes)?;
            adjust(h, from, |_, limit| (limit, limit)).map(|_| it)
        };
    }
}
