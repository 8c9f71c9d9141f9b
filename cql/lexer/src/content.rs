//! What names and strings say, without their quotes.

use crate::scan::{starts_number, uuid_prefix};
use crate::token::{Token, TokenKind};

/// A word, quoted name or string without its quotes.
pub fn content<K>(token: Token<K>, written: &str) -> Option<Box<str>> {
    match token.kind {
        TokenKind::Word(_) => Some(written.to_ascii_lowercase().into()),
        TokenKind::QuotedName => {
            let inside = written.strip_prefix('"')?.strip_suffix('"')?;
            Some(undouble(inside, '"'))
        }
        TokenKind::Bare => Some(bare_content(written)),
        _ => string_content(token, written),
    }
}

/// A number stays as it is written; words and uuids are folded to lower case.
fn bare_content(written: &str) -> Box<str> {
    if starts_number(written) && uuid_prefix(written.as_bytes()).is_none() {
        written.into()
    } else {
        written.to_lowercase().into()
    }
}

/// A string token without its quotes.
pub fn string_content<K>(token: Token<K>, written: &str) -> Option<Box<str>> {
    match token.kind {
        TokenKind::String => {
            let inside = written.strip_prefix('\'')?.strip_suffix('\'')?;
            Some(undouble(inside, '\''))
        }
        TokenKind::DollarString => Some(written.strip_prefix("$$")?.strip_suffix("$$")?.into()),
        _ => None,
    }
}

/// Turns doubled quotes into single ones.
#[inline]
fn undouble(inside: &str, quote: char) -> Box<str> {
    if !inside.contains(quote) {
        return inside.into();
    }
    let mut text = String::with_capacity(inside.len());
    let mut characters = inside.chars();
    while let Some(character) = characters.next() {
        text.push(character);
        if character == quote {
            characters.next();
        }
    }
    text.into()
}
