//! The patterns of `DateTimeFormatter` and `SimpleDateFormat`, which give some letters different meanings.

use std::sync::Arc;

use crate::error::{Failure, Outcome};
use crate::time::zone::Zone;

/// The bytes of a pattern, which bound the work of using it.
const PATTERN_BYTES_MAX: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Part {
    Literal(char),
    /// A letter, and how often it is repeated.
    Field(char, usize),
    IsoDate,
    IsoTime,
    /// The date and time in UTC, with seconds, and a `Z`.
    IsoInstant,
    IsoOffset {
        is_optional: bool,
    },
    /// An optional region in brackets.
    IsoRegion,
}

#[derive(Debug, Clone)]
pub(crate) struct Format {
    pub(crate) parts: Arc<[Part]>,
    /// Whether it is a `SimpleDateFormat`.
    pub(crate) is_legacy: bool,
    /// Whether parsing refuses a day that its month lacks.
    pub(crate) is_strict: bool,
    pub(crate) zone: Option<Zone>,
}

fn is_supported(letter: char, count: usize, is_legacy: bool) -> bool {
    match (letter, is_legacy) {
        ('X', _) | ('x' | 'Z' | 'D', false) => count <= 3,
        ('z', true) => count <= 3,
        (_, true) => "yYMdDEuaHkKhmsSwZ".contains(letter),
        ('y' | 'u' | 'Y' | 'M' | 'E', false) => count <= 4,
        ('d' | 'H' | 'k' | 'K' | 'h' | 'm' | 's' | 'w' | 'Q', false) => count <= 2,
        ('S', false) => count <= 9,
        _ => matches!((letter, count), ('a', 1) | ('V', 2)),
    }
}

impl Format {
    pub(crate) fn iso(parts: &[Part]) -> Self {
        Self {
            parts: parts.into(),
            is_legacy: false,
            is_strict: true,
            zone: None,
        }
    }

    pub(crate) fn new(pattern: &str, is_legacy: bool) -> Outcome<Self> {
        if pattern.len() > PATTERN_BYTES_MAX {
            return Err(Failure::unsupported(format!(
                "a date pattern of more than {PATTERN_BYTES_MAX} bytes"
            )));
        }
        let (mut chars, mut parts, mut is_quoted) = (pattern.chars().peekable(), Vec::new(), false);
        while let Some(char) = chars.next() {
            let mut count = 1;
            while (char == '\'' || !is_quoted && char.is_ascii_alphabetic())
                && chars.next_if_eq(&char).is_some()
            {
                count += 1;
            }
            match char {
                // The two classes read more quotes in a row differently.
                '\'' if count < 4 => {
                    parts.extend((count > 1).then_some(Part::Literal(char)));
                    is_quoted ^= count != 2;
                }
                _ if is_quoted && char != '\'' => parts.push(Part::Literal(char)),
                _ if char.is_ascii_alphabetic() && is_supported(char, count, is_legacy) => {
                    parts.push(Part::Field(char, count))
                }
                _ if char.is_ascii_alphabetic()
                    || char == '\''
                    || !is_legacy && "[]{}#".contains(char) =>
                {
                    return Err(Failure::unsupported(format!(
                        "{} in a date pattern",
                        char.to_string().repeat(count)
                    )));
                }
                _ => parts.push(Part::Literal(char)),
            }
        }
        if is_quoted {
            return Err(Failure::unsupported(
                "a date pattern whose quote is not closed",
            ));
        }
        Ok(Self {
            parts: parts.into(),
            is_legacy,
            is_strict: false,
            zone: None,
        })
    }

    /// The steps of printing or parsing with it.
    pub(crate) fn steps(&self) -> usize {
        60 + 20 * self.parts.len()
    }
}
