//! Searches UTF-16 by backtracking, which prefers the matches and groups that Java prefers, and pays for each move.

use std::ops::Range;
use std::sync::Arc;

use regex_syntax::hir::{Class, ClassUnicodeRange, Hir, HirKind, Look};

use crate::error::{Failure, Outcome};
use crate::regex::parser::parse_for_search;

const PATTERN_BYTES_MAX: usize = 4 << 10;
const INSTRUCTIONS_MAX: usize = 10_000;
const UNSET: u32 = u32::MAX;
/// In a backtracking entry it marks a slot to restore, instead of an instruction to try.
const RESTORE: u32 = 1 << 31;

/// Charges so many steps, and checks that there is room for so many bytes.
pub(crate) type Meter<'m> = &'m dyn Fn(usize, usize) -> Outcome<()>;

/// Jumps count from the next instruction.
#[derive(Debug, Clone)]
enum Instruction {
    Character(char),
    Class(Arc<[ClassUnicodeRange]>),
    Look(Look),
    Save(u32),
    Jump(i32),
    /// Takes the first jump, and the second if that fails.
    Split(i32, i32),
}

#[derive(Debug)]
pub(crate) struct Regex {
    code: Vec<Instruction>,
    pub(crate) groups: u32,
    /// Java can keep the text of a group within a repeated group from an attempt that has failed.
    has_nested_groups: bool,
    pub(crate) bytes: usize,
}

/// The start and the end of each group, of which the first is the whole match.
#[derive(Debug, Clone)]
pub(crate) struct Match(Vec<u32>);

impl Match {
    fn group(&self, index: usize) -> Option<Range<usize>> {
        let (start, end) = (*self.0.get(index * 2)?, *self.0.get(index * 2 + 1)?);
        (end != UNSET).then_some(start as usize..end as usize)
    }

    pub(crate) fn range(&self) -> Range<usize> {
        self.group(0).unwrap_or_default()
    }

    /// Where the next search begins.
    pub(crate) fn next(&self) -> usize {
        self.range().end + usize::from(self.range().is_empty())
    }
}

fn refusal(why: &str) -> Failure {
    Failure::refusal(format!("cannot use this regular expression: {why}"))
}

/// With `checks_only`, the time is proportional to the length.
pub(crate) fn tree(pattern: &[u16], checks_only: bool) -> Outcome<(Hir, u32)> {
    let pattern = String::from_utf16(pattern).map_err(|_| refusal("it has a lone surrogate"))?;
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(refusal(&format!(
            "it must not exceed {PATTERN_BYTES_MAX} bytes"
        )));
    }
    parse_for_search(&pattern, checks_only).map_err(|why| refusal(&why))
}

fn has_group(tree: &Hir) -> bool {
    matches!(tree.kind(), HirKind::Capture(it) if it.index > 0)
        || tree.kind().subs().iter().any(has_group)
}

impl Regex {
    pub(crate) fn new(pattern: &[u16], meter: Meter<'_>) -> Outcome<Self> {
        // A Unicode category has hundreds of ranges, which each further item in its brackets is merged with.
        let categories = pattern
            .windows(2)
            .filter(|it| matches!(it, [0x5c, 0x50 | 0x70]))
            .count();
        meter(
            100 + pattern.len() * if categories > 0 { 200 } else { 30 } + categories * 2_000,
            0,
        )?;
        let (tree, groups) = tree(pattern, false)?;
        let mut regex = Self {
            code: Vec::new(),
            groups,
            has_nested_groups: false,
            bytes: size_of::<Self>(),
        };
        regex.code = regex.compile(&tree, meter)?;
        regex.bytes += regex.code.len() * size_of::<Instruction>();
        Ok(regex)
    }

    fn compile(&mut self, tree: &Hir, meter: Meter<'_>) -> Outcome<Vec<Instruction>> {
        let mut code = Vec::new();
        let append = |code: &mut Vec<_>, more: &[Instruction]| {
            meter(1 + more.len(), 0)?;
            if code.len() + more.len() > INSTRUCTIONS_MAX {
                return Err(refusal(
                    "it is too large; lower the counts of its repetitions",
                ));
            }
            code.extend_from_slice(more);
            Ok(())
        };
        match tree.kind() {
            HirKind::Empty => {}
            HirKind::Literal(text) => code.extend(
                String::from_utf8_lossy(&text.0)
                    .chars()
                    .map(Instruction::Character),
            ),
            HirKind::Class(Class::Unicode(class)) => {
                self.bytes += size_of_val(class.ranges());
                code.push(Instruction::Class(class.ranges().into()));
            }
            // Only the class without characters consists of bytes.
            HirKind::Class(Class::Bytes(_)) => code.push(Instruction::Class([].into())),
            HirKind::Look(look) => code.push(Instruction::Look(*look)),
            HirKind::Capture(group) => {
                code = self.compile(&group.sub, meter)?;
                if group.index > 0 {
                    code.insert(0, Instruction::Save(group.index * 2));
                    code.push(Instruction::Save(group.index * 2 + 1));
                }
            }
            HirKind::Concat(all) => all
                .iter()
                .try_for_each(|it| append(&mut code, &self.compile(it, meter)?))?,
            HirKind::Alternation(all) => {
                for (index, one) in all.iter().enumerate() {
                    let one = self.compile(one, meter)?;
                    if index > 0 {
                        meter(code.len() / 4, 0)?;
                        code.insert(0, Instruction::Split(0, code.len() as i32 + 1));
                        code.push(Instruction::Jump(one.len() as i32));
                    }
                    append(&mut code, &one)?;
                }
            }
            HirKind::Repetition(it) => {
                if it.max != Some(1) && it.sub.properties().minimum_len() == Some(0) {
                    return Err(refusal("a repeated group must not match the empty text"));
                }
                self.has_nested_groups |=
                    it.max != Some(1) && it.sub.kind().subs().iter().any(has_group);
                let body = self.compile(&it.sub, meter)?;
                let split = |exit: usize| {
                    if it.greedy {
                        Instruction::Split(0, exit as i32)
                    } else {
                        Instruction::Split(exit as i32, 0)
                    }
                };
                (0..it.min).try_for_each(|_| append(&mut code, &body))?;
                if let Some(max) = it.max {
                    for left in (1..=(max - it.min) as usize).rev() {
                        code.push(split(left * (body.len() + 1) - 1));
                        append(&mut code, &body)?;
                    }
                } else {
                    code.push(split(body.len() + 1));
                    append(&mut code, &body)?;
                    code.push(Instruction::Jump(-(body.len() as i32) - 2));
                }
            }
        }
        Ok(code)
    }

    /// Where a group has matched, if it has.
    pub(crate) fn group(&self, found: &Match, index: usize) -> Outcome<Option<Range<usize>>> {
        if index > 0 && self.has_nested_groups {
            return Err(refusal(
                "its groups cannot be read, because one is within a repeated group",
            ));
        }
        Ok(found.group(index))
    }

    /// The first match from a place on. With `is_whole` it must reach from there to the end.
    pub(crate) fn find(
        &self,
        text: &[u16],
        from: usize,
        is_whole: bool,
        meter: Meter<'_>,
    ) -> Outcome<Option<Match>> {
        let (mut slots, mut stack, mut moves) = (
            vec![UNSET; self.groups as usize * 2 + 2],
            Vec::new(),
            0_usize,
        );
        meter(8 + slots.len() / 8, 0)?;
        for start in from..=if is_whole { from } else { text.len() } {
            stack.push((0_u32, start as u32));
            while let Some((mut next, place)) = stack.pop() {
                if let Some(slot) = next
                    .checked_sub(RESTORE)
                    .and_then(|it| slots.get_mut(it as usize))
                {
                    *slot = place;
                    continue;
                }
                let mut place = place as usize;
                loop {
                    moves += 1;
                    if moves.is_multiple_of(256) {
                        meter(128, size_of_val(&*stack))?;
                    }
                    let Some(instruction) = self.code.get(next as usize) else {
                        if is_whole && place < text.len() {
                            break;
                        }
                        if matches!(text.get(start), Some(0xdc00..0xe000)) {
                            return Err(refusal(
                                "it could match between the halves of a surrogate pair",
                            ));
                        }
                        slots.splice(..2, [start as u32, place as u32]);
                        return meter(moves % 256 / 2, 0).map(|()| Some(Match(slots)));
                    };
                    next += 1;
                    match instruction {
                        Instruction::Character(_) | Instruction::Class(_) => {
                            match width(instruction, text, place, start)? {
                                Some(units) => place += units,
                                None => break,
                            }
                        }
                        Instruction::Look(look) if holds(*look, text, place)? => {}
                        Instruction::Look(_) => break,
                        Instruction::Save(index) => {
                            let old = slots
                                .get_mut(*index as usize)
                                .map(|it| std::mem::replace(it, place as u32));
                            stack.extend(old.map(|old| (RESTORE + index, old)));
                        }
                        Instruction::Jump(by) => next = next.wrapping_add_signed(*by),
                        Instruction::Split(first, second) => {
                            stack.push((next.wrapping_add_signed(*second), place as u32));
                            next = next.wrapping_add_signed(*first);
                        }
                    }
                }
            }
        }
        meter(moves % 256 / 2, 0).map(|()| None)
    }
}

/// The units of the character at a place, if the instruction takes it.
fn width(
    instruction: &Instruction,
    text: &[u16],
    place: usize,
    start: usize,
) -> Outcome<Option<usize>> {
    let (char, units) = match char::decode_utf16(text.iter().skip(place).copied()).next() {
        None => return Ok(None),
        Some(Ok(char)) => (char, char.len_utf16()),
        // Some versions of Java begin a match within a pair. A class that has this neighbour may have the second half too.
        Some(Err(_)) if place == start && matches!(text.get(place), Some(0xdc00..0xe000)) => {
            ('\u{e000}', 1)
        }
        Some(Err(_)) => return Err(refusal("the text has a lone surrogate")),
    };
    let is_taken = match instruction {
        Instruction::Character(wanted) => *wanted == char,
        Instruction::Class(ranges) => ranges
            .get(ranges.partition_point(|it| it.end() < char))
            .is_some_and(|it| it.start() <= char),
        Instruction::Look(_)
        | Instruction::Save(_)
        | Instruction::Jump(_)
        | Instruction::Split(..) => false,
    };
    Ok(is_taken.then_some(units))
}

fn holds(look: Look, text: &[u16], place: usize) -> Outcome<bool> {
    let (before, after) = text.split_at(place);
    let is_word = |unit: Option<&u16>| match unit.map(|it| u8::try_from(*it)) {
        None => Ok(false),
        Some(Ok(byte @ ..0x80)) => Ok(byte.is_ascii_alphanumeric() || byte == b'_'),
        Some(_) => Err(refusal(
            r"the meaning of \b beside a character outside ASCII depends on the version of Java",
        )),
    };
    Ok(match look {
        Look::Start => before.is_empty(),
        Look::End => after.is_empty(),
        Look::EndLF => match after {
            [] | [0x0d, 0x0a] | [0x0d | 0x85 | 0x2028 | 0x2029] => true,
            [0x0a] => before.last() != Some(&0x0d),
            _ => false,
        },
        _ => (is_word(before.last())? != is_word(after.first())?) == (look == Look::WordAscii),
    })
}
