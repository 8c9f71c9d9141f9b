//! `String` and `StringBuilder`, which are indexed in UTF-16.

use crate::error::{ILLEGAL_ARGUMENT, OUT_OF_BOUNDS, Outcome, require};
use crate::library::characters::{is_whitespace, lower, upper};
use crate::library::patterns;
use crate::library::row::{Constant, NonNull, Text, WholeText, sections};
use crate::library::sigma::lower_sigmas;
use crate::runtime::arrays::{self, at, at_mut, between};
use crate::runtime::heap::Heap;
use crate::runtime::iteration::elements;
use crate::runtime::object::Object;
use crate::runtime::text::{from_utf8, push, text_of, to_utf8, write};
use crate::types::Class;
use crate::value::Value;

const STRING_INDEX: &str = "java.lang.StringIndexOutOfBoundsException";

/// A lone surrogate is a code point of its own.
fn code_points(text: &[u16]) -> impl Iterator<Item = u32> {
    char::decode_utf16(text.iter().copied())
        .map(|it| it.map_or_else(|lone| lone.unpaired_surrogate().into(), u32::from))
}

pub(super) fn units(point: u32) -> Option<Vec<u16>> {
    u16::try_from(point)
        .ok()
        .map(|unit| vec![unit])
        .or_else(|| Some(char::from_u32(point)?.encode_utf16(&mut [0; 2]).to_vec()))
}

/// The first of these places at which the pattern starts. Each comparison is charged, since they can be quadratic.
fn search(
    heap: &Heap,
    text: &[u16],
    pattern: &[u16],
    places: impl Iterator<Item = usize>,
) -> Outcome<Option<usize>> {
    let mut unpaid = 0;
    for place in places {
        let same = text
            .iter()
            .skip(place)
            .zip(pattern)
            .take_while(|(a, b)| a == b)
            .count();
        unpaid += same + 2;
        if same == pattern.len() {
            return heap.scan(unpaid).map(|()| Some(place));
        }
        if unpaid > 1_024 {
            heap.scan(std::mem::take(&mut unpaid))?;
        }
    }
    heap.scan(unpaid).map(|()| None)
}

/// Searches for a string or a code point.
fn index_of(
    heap: &Heap,
    text: &[u16],
    wanted: Value,
    places: impl Iterator<Item = usize>,
) -> Outcome<Option<usize>> {
    match wanted {
        Value::Int(point) => {
            units(point as u32).map_or(Ok(None), |pattern| search(heap, text, &pattern, places))
        }
        _ => search(heap, text, heap.text(wanted)?, places),
    }
}

/// The parts between the first `limit - 1` occurrences of a separator. An empty one follows each character.
fn parts<'t>(
    heap: &Heap,
    mut text: &'t [u16],
    separator: &[u16],
    limit: usize,
) -> Outcome<Vec<&'t [u16]>> {
    let (mut parts, first) = (Vec::new(), usize::from(separator.is_empty()));
    while parts.len() + 1 != limit
        && let Some(place) = search(heap, text, separator, first..text.len() + first)?
    {
        heap.charge(2)?;
        parts.push(text.split_at(place).0);
        text = text.split_at(place + separator.len()).1;
    }
    parts.push(text);
    Ok(parts)
}

fn replace(heap: &Heap, text: &[u16], old: &[u16], new: &[u16]) -> Outcome<Vec<u16>> {
    let parts = if old.is_empty() {
        heap.charge(text.len())?;
        [old]
            .into_iter()
            .chain(text.chunks(1))
            .chain([old])
            .collect()
    } else {
        parts(heap, text, old, 0)?
    };
    heap.check_room((parts.len() - 1) * new.len() * 2)?;
    Ok(parts.join(new))
}

/// The only text that a regular expression matches, if it consists of plain and escaped characters.
pub(super) fn literal_pattern(pattern: &[u16]) -> Option<Vec<u16>> {
    let pattern = String::from_utf16(pattern).ok()?;
    let (mut chars, mut text) = (pattern.chars(), String::new());
    while let Some(char) = chars.next() {
        text.push(match char {
            '\\' => match chars.next()? {
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                other => Some(other).filter(char::is_ascii_punctuation)?,
            },
            _ if ".$|()[{^?*+".contains(char) => return None,
            _ => char,
        });
    }
    Some(text.encode_utf16().collect())
}

fn split(heap: &Heap, text: &[u16], pattern: &[u16], limit: i32) -> Outcome<Vec<Vec<u16>>> {
    let mut parts = match literal_pattern(pattern) {
        Some(separator) => parts(heap, text, &separator, limit as usize)?,
        None => patterns::split(heap, text, pattern, limit as usize)?,
    };
    while limit == 0 && !text.is_empty() && parts.pop_if(|it| it.is_empty()).is_some() {}
    Ok(parts.into_iter().map(Vec::from).collect())
}

fn join(heap: &mut Heap, separator: Value, parts: Value) -> Outcome<Vec<u16>> {
    let mut out = Vec::new();
    for (index, part) in elements(heap, parts)?.into_iter().enumerate() {
        if index > 0 {
            push(heap, heap.text(separator)?, &mut out)?;
        }
        heap.check_cast(part, Class::CharSequence)?;
        write(heap, part, &mut out)?;
    }
    Ok(out)
}

fn trimmed(mut text: &[u16], is_blank: fn(u16) -> bool) -> Vec<u16> {
    while let [first, rest @ ..] = text
        && is_blank(*first)
    {
        text = rest;
    }
    while let [rest @ .., last] = text
        && is_blank(*last)
    {
        text = rest;
    }
    text.to_vec()
}

/// Maps the runs between lone surrogates, which stay.
pub(super) fn with_case(heap: &Heap, text: &[u16], map: fn(&str) -> String) -> Outcome<Vec<u16>> {
    heap.charge(text.iter().filter(|unit| **unit > 0x7f).count() * 2)?;
    let (mut out, mut run) = (Vec::with_capacity(text.len()), String::new());
    for point in code_points(text) {
        match char::from_u32(point) {
            Some(char) => run.push(char),
            None => out.extend(
                map(&std::mem::take(&mut run))
                    .encode_utf16()
                    .chain([point as u16]),
            ),
        }
    }
    out.extend(map(&run).encode_utf16());
    Ok(out)
}

pub(super) fn equals_ignoring_case(heap: &Heap, a: &[u16], b: &[u16]) -> Outcome<bool> {
    heap.charge(a.len().min(b.len()))?;
    let folded = |text| code_points(text).map(upper).map(lower);
    Ok(a.len() == b.len() && folded(a).eq(folded(b)))
}

fn from_chars(heap: &mut Heap, array: Value) -> Outcome<Vec<u16>> {
    elements(heap, array)?
        .into_iter()
        .map(|it| Ok(it.integer()? as u16))
        .collect()
}

/// Replaces a range of a builder, whose end may lie beyond the text.
fn splice(heap: &mut Heap, builder: Value, begin: i32, end: i32, new: Vec<u16>) -> Outcome<Value> {
    let text = heap.text(builder)?;
    let old = between(text, begin, end.min(text.len() as i32))?.len();
    let begin = begin as usize;
    heap.scan(text.len() - begin)?;
    heap.allocate(new.len() * 2)?;
    heap.text_mut(builder)?.splice(begin..begin + old, new);
    Ok(builder)
}

/// Surrogate pairs keep their order.
fn reverse(text: &mut [u16]) {
    text.chunk_by_mut(|a, b| matches!((a, b), (0xd800..0xdc00, 0xdc00..0xe000)))
        .for_each(<[u16]>::reverse);
    text.reverse();
}

sections! {
    NEW_SECTIONS:
    String {
        "String toLowerCase(Locale)" => |h, it: WholeText, _: Constant| with_case(h, &lower_sigmas(h, it)?, str::to_lowercase);
        "String toUpperCase(Locale)" => |h, it: WholeText, _: Constant| with_case(h, it, str::to_uppercase);
    }
}

sections! {
    CharSequence {
        "int length()" => |h, it: Text| it.len();
        "char charAt(int)" => |h, it: Text, index: i32| *at(it, index).map_err(|it| it.narrowed(STRING_INDEX))?;
    }
    String "int String", StringBuilder "String" {
        "int indexOf($)" | "int indexOf($, int)" => |h, it: Text, wanted: Value, from: Option<i32>| {
            index_of(h, it, wanted, it.len().min(from.unwrap_or(0).max(0) as usize)..it.len() + 1)
        };
        "int lastIndexOf($)" | "int lastIndexOf($, int)" => |h, it: Text, wanted: Value, from: Option<i32>| {
            index_of(h, it, wanted, (0..(from.unwrap_or(i32::MAX).clamp(-1, it.len() as i32) + 1) as usize).rev())
        };
    }
    String, StringBuilder {
        "String substring(int)" | "String substring(int, int)" => |h, it: Text, begin: i32, end: Option<i32>| {
            between(it, begin, end.unwrap_or(it.len() as i32)).map_err(|it| it.narrowed(STRING_INDEX))?.to_vec()
        };
    }
    String {
        "new This()" => |h| String::new();
        "new This(String)" | "new This(StringBuilder)" => |h, _: Class, it: Text| it.to_vec();
        "new This(byte[])" => |h, _: Class, it: Value| from_utf8(h.bytes(it)?);
        "new This(char[])" => |h, _: Class, it: Value| from_chars(h, it);
        "static String valueOf(char[])" => |h, it: Value| from_chars(h, it);
        "static String join(CharSequence, CharSequence...)" | "static String join(CharSequence, Iterable<CharSequence>)"
            => |h, separator: NonNull, parts: Value| join(h, separator, parts);
        "boolean isEmpty()" => |h, it: Text| it.is_empty();
        "boolean isBlank()" => |h, it: WholeText| it.iter().copied().all(is_whitespace);
        "int codePointAt(int)" => |h, it: Text, index: i32| {
            at(it, index)?;
            code_points(it.split_at(index as usize).1).next().unwrap_or(0)
        };
        "int codePointCount(int, int)" => |h, it: WholeText, begin: i32, end: i32| code_points(between(it, begin, end)?).count();
        "boolean contains(CharSequence)" => |h, it: Text, part: Text| search(h, it, part, 0..it.len() + 1)?.is_some();
        "boolean startsWith(String)" => |h, it: Text, part: WholeText| it.starts_with(part);
        "boolean startsWith(String, int)" => |h, it: Text, part: WholeText, from: i32| {
            it.get(from as usize..).is_some_and(|rest| rest.starts_with(part))
        };
        "boolean endsWith(String)" => |h, it: Text, part: WholeText| it.ends_with(part);
        "boolean equalsIgnoreCase(String)" => |h, a: Text, b: Value| !b.is_null() && equals_ignoring_case(h, a, h.text(b)?)?;
        "String concat(String)" => |h, a: Text, b: Text| [a, b].concat();
        "String repeat(int)" => |h, it: Text, count: i32| {
            require(count >= 0, ILLEGAL_ARGUMENT, "count is negative")?;
            h.check_room(it.len() * count as usize * 2)?;
            it.repeat(count as usize)
        };
        "String replace(char, char)" => |h, it: Text, old: u16, new: u16| {
            Vec::from_iter(it.iter().map(|unit| if *unit == old { new } else { *unit }))
        };
        "String replace(CharSequence, CharSequence)" => |h, it: Text, old: Text, new: Text| replace(h, it, old, new);
        "String[] split(String)" | "String[] split(String, int)" => |h, it: Text, pattern: WholeText, limit: Option<i32>| {
            let parts = split(h, it, pattern, limit.unwrap_or(0))?;
            let parts = parts.into_iter().map(|part| h.add(Object::String(part))).collect::<Outcome<_>>()?;
            arrays::of(h, None, parts)
        };
        "String trim()" => |h, it: WholeText| trimmed(it, |unit| unit <= 0x20);
        "String strip()" => |h, it: WholeText| trimmed(it, is_whitespace);
        "String toLowerCase()" => |h, it: WholeText| with_case(h, &lower_sigmas(h, it)?, str::to_lowercase);
        "String toUpperCase()" => |h, it: WholeText| with_case(h, it, str::to_uppercase);
        "byte[] getBytes()" => |h, it: WholeText| to_utf8(it).into_bytes();
        "char[] toCharArray()" => |h, it: Text| {
            h.check_room(it.len() * size_of::<Value>())?;
            let chars = it.iter().copied().map(Value::Char).collect();
            arrays::of(h, None, chars)
        };
    }
    StringBuilder "Object String boolean char int long float double" {
        "This insert(int, $)" => |h, it: Value, at: i32, new: Value| text_of(h, new).and_then(|new| splice(h, it, at, at, new));
    }
    StringBuilder {
        "new This()" | "new This(int)" => |h, _: Class, capacity: Option<i32>| {
            require(capacity.unwrap_or(0) >= 0, "java.lang.NegativeArraySizeException", "the capacity is negative")?;
            Object::Builder(Vec::new())
        };
        "new This(CharSequence)" => |h, _: Class, it: Text| Object::Builder(it.to_vec());
        "This append(char[])" => |h, it: Value, new: Value| {
            let end = h.text(it)?.len() as i32;
            from_chars(h, new).and_then(|new| splice(h, it, end, end, new))
        };
        "This delete(int, int)" => |h, it: Value, begin: i32, end: i32| splice(h, it, begin, end, Vec::new());
        "This deleteCharAt(int)" => |h, it: Value, index: i32| {
            at(h.text(it)?, index)?;
            splice(h, it, index, index + 1, Vec::new())
        };
        "This replace(int, int, String)" => |h, it: Value, begin: i32, end: i32, new: NonNull| {
            text_of(h, new).and_then(|new| splice(h, it, begin, end, new))
        };
        "This reverse()" => |h, it: Value| {
            h.charge(h.text(it)?.len() / 4)?;
            reverse(h.text_mut(it)?);
            it
        };
        "void setCharAt(int, char)" => |h, it: Value, index: i32, new: u16| *at_mut(h.text_mut(it)?, index)? = new;
        "void setLength(int)" => |h, it: Value, len: i32| {
            require(len >= 0, OUT_OF_BOUNDS, "the length is negative")?;
            h.allocate((len as usize).saturating_sub(h.text(it)?.len()) * 2)?;
            h.text_mut(it)?.resize(len as usize, 0);
        };
    }
}
