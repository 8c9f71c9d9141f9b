//! The methods that take regular expressions, `Pattern` and `Matcher`.

use std::ops::Range;
use std::sync::Arc;

use crate::error::{Failure, ILLEGAL_ARGUMENT, ILLEGAL_STATE, OUT_OF_BOUNDS, Outcome, require};
use crate::library::row::{Text, sections};
use crate::regex::search::{Match, Regex};
use crate::runtime::boxed::{Boxed, Matcher};
use crate::runtime::heap::Heap;
use crate::runtime::text::push;
use crate::value::Value;

fn pay(heap: &Heap, steps: usize, bytes: usize) -> Outcome<()> {
    heap.charge(steps)?;
    heap.check_room(bytes)
}

fn compile(heap: &Heap, pattern: &[u16]) -> Outcome<Regex> {
    Regex::new(pattern, &|steps, bytes| pay(heap, steps, bytes))
}

fn find(
    heap: &Heap,
    regex: &Regex,
    text: &[u16],
    from: usize,
    is_whole: bool,
) -> Outcome<Option<Match>> {
    regex.find(text, from, is_whole, &|steps, bytes| {
        pay(heap, steps, bytes)
    })
}

fn part(text: &[u16], range: Range<usize>) -> &[u16] {
    text.get(range).unwrap_or_default()
}

/// The parts between the first `limit - 1` matches. An empty match at the start gives none.
pub(super) fn split<'t>(
    heap: &Heap,
    text: &'t [u16],
    pattern: &[u16],
    limit: usize,
) -> Outcome<Vec<&'t [u16]>> {
    let (regex, mut parts, mut done, mut from) = (compile(heap, pattern)?, Vec::new(), 0, 0);
    while parts.len() + 1 != limit
        && let Some(found) = find(heap, &regex, text, from, false)?
    {
        if found.range().end > 0 {
            heap.check_room(parts.len() * size_of::<Value>())?;
            parts.push(part(text, done..found.range().start));
        }
        (done, from) = (found.range().end, found.next());
    }
    parts.push(part(text, done..text.len()));
    Ok(parts)
}

fn group<'t>(
    regex: &Regex,
    found: &Match,
    text: &'t [u16],
    index: i32,
) -> Outcome<Option<&'t [u16]>> {
    require(
        index as u32 <= regex.groups,
        OUT_OF_BOUNDS,
        "the pattern has no such group",
    )?;
    Ok(regex.group(found, index as usize)?.map(|it| part(text, it)))
}

/// Appends a replacement, in which `$1` is a group and a backslash escapes.
fn expand(
    heap: &Heap,
    regex: &Regex,
    found: &Match,
    text: &[u16],
    mut rest: &[u16],
    out: &mut Vec<u16>,
) -> Outcome<()> {
    loop {
        rest = match rest {
            [] => return Ok(()),
            [0x24, 0x7b, ..] => return Err(Failure::unsupported("a named group in a replacement")),
            [0x24, first @ 0x30..0x3a, tail @ ..] => {
                let (mut index, mut tail) = (i32::from(first - 0x30), tail);
                while let [digit @ 0x30..0x3a, more @ ..] = tail
                    && index * 10 + i32::from(digit - 0x30) <= regex.groups as i32
                {
                    heap.charge(1)?;
                    (index, tail) = (index * 10 + i32::from(digit - 0x30), more);
                }
                push(
                    heap,
                    group(regex, found, text, index)?.unwrap_or_default(),
                    out,
                )?;
                tail
            }
            [0x24, ..] | [0x5c] => {
                return Err(Failure::new(
                    ILLEGAL_ARGUMENT,
                    "a $ or \\ in a replacement needs a backslash before it",
                ));
            }
            [0x5c, unit, tail @ ..] | [unit, tail @ ..] => {
                push(heap, &[*unit], out).map(|()| tail)?
            }
        };
    }
}

fn replace(
    heap: &Heap,
    regex: &Regex,
    text: &[u16],
    new: Value,
    is_all: bool,
) -> Outcome<Vec<u16>> {
    // Only `replaceFirst` refuses null without a match.
    if !is_all {
        new.non_null()?;
    }
    let (mut out, mut done, mut from) = (Vec::new(), 0, 0);
    while (is_all || from == 0)
        && let Some(found) = find(heap, regex, text, from, false)?
    {
        push(heap, part(text, done..found.range().start), &mut out)?;
        expand(heap, regex, &found, text, heap.text(new)?, &mut out)?;
        (done, from) = (found.range().end, found.next());
    }
    push(heap, part(text, done..text.len()), &mut out).map(|()| out)
}

fn advance(heap: &mut Heap, matcher: Value, is_whole: bool) -> Outcome<bool> {
    let it = heap.matcher(matcher)?;
    let from = if is_whole { Some(0) } else { it.next };
    let from = from.ok_or_else(|| Failure::unsupported("find() after a failed match"))?;
    let found = find(heap, &it.regex, &it.text, from, is_whole)?;
    let it = heap.matcher_mut(matcher)?;
    (it.next, it.found) = (found.as_ref().map(Match::next), found);
    Ok(it.found.is_some())
}

fn last_match(heap: &Heap, matcher: Value) -> Outcome<&Match> {
    heap.matcher(matcher)?
        .found
        .as_ref()
        .ok_or_else(|| Failure::new(ILLEGAL_STATE, "No match found"))
}

sections! {
    String {
        "boolean matches(String)" => |h, it: Text, pattern: Text| find(h, &compile(h, pattern)?, it, 0, true)?.is_some();
        "String replaceAll(String, String)" => |h, it: Text, pattern: Text, new: Value| replace(h, &compile(h, pattern)?, it, new, true);
        "String replaceFirst(String, String)" => |h, it: Text, pattern: Text, new: Value| replace(h, &compile(h, pattern)?, it, new, false);
    }
    Pattern {
        "static This compile(String)" => |h, pattern: Text| Boxed::Pattern(Arc::new(compile(h, pattern)?));
        "static boolean matches(String, CharSequence)" => |h, pattern: Text, it: Text| find(h, &compile(h, pattern)?, it, 0, true)?.is_some();
        "Matcher matcher(String)" => |h, it: Value, text: Text| {
            Boxed::Matcher(Matcher { regex: Arc::clone(h.pattern(it)?), text: text.to_vec(), found: None, next: Some(0) })
        };
    }
    Matcher {
        "boolean find()" => |h, it: Value| advance(h, it, false);
        "boolean matches()" => |h, it: Value| advance(h, it, true);
        "int start()" => |h, it: Value| last_match(h, it)?.range().start;
        "int end()" => |h, it: Value| last_match(h, it)?.range().end;
        "int groupCount()" => |h, it: Value| h.matcher(it)?.regex.groups;
        "String group()" | "String group(int)" => |h, it: Value, index: Option<i32>| {
            let matcher = h.matcher(it)?;
            group(&matcher.regex, last_match(h, it)?, &matcher.text, index.unwrap_or(0))?.map(<[u16]>::to_vec)
        };
    }
}
