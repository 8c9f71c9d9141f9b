//! `toString`, and the conversions between UTF-16 and UTF-8.

use std::net::IpAddr;

use cql_types::{CqlType, Uuid, civil_from_days, to_text};

use crate::constants;
use crate::error::{Failure, Outcome};
use crate::runtime::big;
use crate::runtime::float_text::float_text;
use crate::runtime::heap::Heap;
use crate::runtime::iteration::{elements, pairs};
use crate::runtime::object::Object;
use crate::types::Class;
use crate::value::Value;

pub(crate) fn utf16(text: &str) -> Vec<u16> {
    if text.is_ascii() {
        text.bytes().map(u16::from).collect()
    } else {
        text.encode_utf16().collect()
    }
}

/// Decodes UTF-8. Java replaces an encoded surrogate as a whole, where Rust replaces each of its bytes.
pub(crate) fn from_utf8(mut bytes: &[u8]) -> Vec<u16> {
    if let Ok(text) = str::from_utf8(bytes) {
        return utf16(text);
    }
    let mut out = Vec::new();
    while let Some(chunk) = bytes.utf8_chunks().next() {
        out.extend(chunk.valid().encode_utf16());
        bytes = match bytes.split_at(chunk.valid().len()).1 {
            [] => break,
            [0xed, 0xa0..=0xbf, 0x80..=0xbf, rest @ ..] | [0xed, 0xa0..=0xbf, rest @ ..] => rest,
            rest => rest.split_at(chunk.invalid().len()).1,
        };
        out.push(0xfffd);
    }
    out
}

/// As in Java, a lone surrogate becomes a question mark.
pub(crate) fn to_utf8(text: &[u16]) -> String {
    char::decode_utf16(text.iter().copied())
        .map(|char| char.unwrap_or('?'))
        .collect()
}

pub(crate) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().into(),
        IpAddr::V6(address) => address.octets().into(),
    }
}

pub(crate) fn host_address(heap: &Heap, address: IpAddr) -> Outcome<String> {
    heap.charge(40)?;
    Ok(to_text(&CqlType::Inet, &octets(address)).unwrap_or_default())
}

/// The year, the month and the day.
pub(crate) fn calendar_date(heap: &Heap, days: i32) -> Outcome<[i32; 3]> {
    heap.charge(2)?;
    Ok(<[i64; 3]>::from(civil_from_days(days.into())).map(|it| it as i32))
}

/// `String.valueOf`. The caller charges for the memory if it keeps the text.
pub(crate) fn text_of(heap: &mut Heap, value: Value) -> Outcome<Vec<u16>> {
    let mut out = Vec::new();
    write(heap, value, &mut out)?;
    Ok(out)
}

/// Appends to a text that is not in the heap yet.
pub(crate) fn push(heap: &Heap, text: &[u16], out: &mut Vec<u16>) -> Outcome<()> {
    heap.check_room((out.len() + text.len()) * 2)?;
    heap.charge(1 + text.len() / 64)?;
    out.extend_from_slice(text);
    Ok(())
}

pub(crate) fn write(heap: &mut Heap, value: Value, out: &mut Vec<u16>) -> Outcome<()> {
    let float = |number: f64, is_float| {
        let exponent = if number.is_finite() && number != 0.0 {
            (number.abs().to_bits() >> 52).abs_diff(1_023)
        } else {
            0
        };
        heap.charge(60 + exponent as usize / 2)
            .map(|()| float_text(number, is_float))
    };
    let text = match (value, heap.get(value)) {
        (_, Some(Object::String(text) | Object::Builder(text))) => return push(heap, text, out),
        (Value::Char(unit), _) => return push(heap, &[unit], out),
        (Value::Null, _) => "null".to_owned(),
        (Value::Boolean(it), _) => it.to_string(),
        (Value::Byte(_) | Value::Short(_) | Value::Int(_) | Value::Long(_), _) => {
            value.integer()?.to_string()
        }
        (Value::Float(it), _) => float(it.into(), true)?,
        (Value::Double(it), _) => float(it, false)?,
        (Value::Rounding(mode), _) => mode.name().to_owned(),
        (Value::Day(days), _) => {
            let [year, month, day] = calendar_date(heap, days)?;
            format!("{year}-{month:02}-{day:02}")
        }
        (_, Some(Object::BigInteger(it))) => {
            big::charge_digits(heap, it).map(|()| it.to_string())?
        }
        (_, Some(Object::BigDecimal(it))) => {
            big::charge_digits(heap, &it.unscaled).map(|()| it.to_string())?
        }
        (_, Some(Object::Uuid([high, low]))) => {
            Uuid::from_u64_pair(*high as u64, *low as u64).to_string()
        }
        (Value::Constant(class, index), _) if class.has_text() => {
            constants::name(class, index).to_owned()
        }
        (_, Some(Object::Boxed(it))) if let Some(text) = it.text()? => {
            heap.charge(60)?;
            return push(heap, &text, out);
        }
        (_, Some(Object::Inet(address))) => format!("/{}", host_address(heap, *address)?),
        _ => return heap.nested(|heap| write_parts(heap, value, out)),
    };
    heap.charge(3)?;
    push(heap, &utf16(&text), out)
}

fn write_parts(heap: &mut Heap, value: Value, out: &mut Vec<u16>) -> Outcome<()> {
    match heap.class(value).unwrap_or(Class::Object) {
        Class::Entry => {
            let entry = *heap.entry(value)?;
            write(heap, entry.key, out)?;
            out.push(b'='.into());
            write(heap, entry.value, out)
        }
        class if class.extends(Class::Map) => write_collection(heap, value, true, out),
        class if class.extends(Class::Collection) => write_collection(heap, value, false, out),
        class => Err(Failure::unsupported(format!(
            "the text of this {}",
            class.name()
        ))),
    }
}

pub(crate) fn write_collection(
    heap: &mut Heap,
    collection: Value,
    is_map: bool,
    out: &mut Vec<u16>,
) -> Outcome<()> {
    let (items, [open, close], itself) = if is_map {
        (
            pairs(heap, collection)?.into_flattened(),
            *b"{}",
            "(this Map)",
        )
    } else {
        (elements(heap, collection)?, *b"[]", "(this Collection)")
    };
    out.push(open.into());
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.extend(if is_map && index % 2 == 1 { "=" } else { ", " }.encode_utf16());
        }
        if item == collection && heap.class(item) != Some(Class::Object) {
            push(heap, &utf16(itself), out)?;
        } else {
            write(heap, item, out)?;
        }
    }
    push(heap, &[close.into()], out)
}
