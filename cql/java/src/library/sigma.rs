//! The lower case of `Σ`, which depends on its place in a word. Java's words are not those of Unicode and Rust.

use std::borrow::Cow;

use crate::error::{Failure, Outcome};
use crate::runtime::heap::Heap;

const SIGMA: u16 = 'Σ' as u16;

#[derive(Clone, Copy)]
enum Kind {
    Cased,
    Digit,
    Accent,
    /// It ends a word, except between two characters of a kind that it joins.
    Separator {
        joins_letters: bool,
        joins_digits: bool,
    },
}

/// Returns `None` for a character whose role is not known here. The end of the text counts as a space.
fn kind(unit: Option<&u16>) -> Option<Kind> {
    let char = unit.map_or(Some(' '), |unit| char::from_u32((*unit).into()))?;
    Some(match char {
        'A'..='z' | 'À'..='ɏ' | 'Ά'..='ԯ' | 'Ḁ'..='ῼ'
            if char.is_lowercase() || char.is_uppercase() =>
        {
            Kind::Cased
        }
        '0'..='9' => Kind::Digit,
        '\u{300}'..='\u{344}' => Kind::Accent,
        '\0'..='©' | '«' | '®' | '·' | '»' | '\u{37e}' | '\u{387}' | '‐'..='…' | '€' => {
            Kind::Separator {
                joins_letters: matches!(char, '"' | '\'' | '.' | '-' | '_' | '‐'..='―'),
                joins_digits: matches!(char, '"' | '\'' | '.' | ','),
            }
        }
        _ => return None,
    })
}

/// Whether the word has a cased letter on one side of a `Σ`. The characters lead away from it.
fn has_cased<'t>(mut side: impl Iterator<Item = &'t u16>) -> Option<bool> {
    let mut previous = Kind::Cased;
    loop {
        previous = match kind(side.next())? {
            Kind::Cased => return Some(true),
            Kind::Separator {
                joins_letters: false,
                joins_digits: false,
            } => return Some(false),
            Kind::Separator {
                joins_letters,
                joins_digits,
            } => match (previous, kind(side.next())?) {
                (Kind::Accent, _) | (_, Kind::Accent) => return None,
                (Kind::Cased, Kind::Cased) => return Some(joins_letters),
                (Kind::Digit, Kind::Digit) if joins_digits => Kind::Digit,
                _ => return Some(false),
            },
            other @ (Kind::Digit | Kind::Accent) => other,
        };
    }
}

/// Replaces each `Σ`. The time is linear, because a search ends at the next one.
pub(super) fn lower_sigmas<'t>(heap: &Heap, text: &'t [u16]) -> Outcome<Cow<'t, [u16]>> {
    if !text.contains(&SIGMA) {
        return Ok(text.into());
    }
    heap.charge(text.len() / 2)?;
    let lowered = text.iter().enumerate().map(|(index, unit)| {
        if *unit != SIGMA {
            return Ok(*unit);
        }
        let (before, rest) = text.split_at(index);
        match (has_cased(before.iter().rev()), has_cased(rest.iter().skip(1))) {
            (Some(true), Some(false)) => Ok('ς' as u16),
            (Some(false), _) | (_, Some(true)) => Ok('σ' as u16),
            _ => Err(Failure::refusal(
                format!("toLowerCase() cannot tell whether the Σ at index {index} ends a word; replace it with σ or ς first"),
            )),
        }
    });
    lowered.collect()
}
