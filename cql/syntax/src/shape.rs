//! The shape of a statement: its text with the kind of each literal in place of that literal.
//!
//! Texts with the same shape have the same tokens apart from their literals, so a plan cache can
//! find a statement without parsing it. The scan is the lexer's, which skips most other tokens.

use std::borrow::Cow;

use cql_lexer::Lexer;

use crate::Span;
use crate::keyword::Keyword;
use crate::token::{Symbol, TokenKind};

/// The most literals that a shape may have. Each one becomes a marker of a cached plan.
const LITERALS_MAX: usize = 256;

/// The kind of a literal, as the byte that stands for it in a shape. UTF-8 has none of these bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
enum Kind {
    Boolean = 0xf8,
    Integer,
    Float,
    Duration,
    String,
    Uuid,
    Blob,
}

impl Kind {
    /// The kind of the literal that a token is. `null`, `NaN` and `Infinity` stay in the shape.
    #[inline]
    const fn of(token: TokenKind) -> Option<Self> {
        match token {
            TokenKind::Word(Some(Keyword::True | Keyword::False)) => Some(Self::Boolean),
            TokenKind::Integer => Some(Self::Integer),
            TokenKind::Float => Some(Self::Float),
            TokenKind::Duration => Some(Self::Duration),
            TokenKind::String | TokenKind::DollarString => Some(Self::String),
            TokenKind::Uuid => Some(Self::Uuid),
            TokenKind::Blob => Some(Self::Blob),
            TokenKind::Word(_)
            | TokenKind::QuotedName
            | TokenKind::Symbol(_)
            | TokenKind::Bare
            | TokenKind::Stray
            | TokenKind::End => None,
        }
    }

    const fn is_signed(self) -> bool {
        matches!(self, Self::Integer | Self::Float | Self::Duration)
    }
}

/// A literal that [`scan_shape`] has found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LiteralToken {
    kind: Kind,
    /// The place of the literal, with a minus sign that touches it. Where that sign is an operator,
    /// as in `n-1`, no literal of the syntax tree has this span.
    pub span: Span,
}

impl LiteralToken {
    /// What the literal says in the `text` that was scanned. This is the text of its
    /// [`Literal`](crate::Literal), except that uuids and booleans keep their case.
    #[must_use]
    #[inline]
    pub fn content(self, text: &str) -> Cow<'_, str> {
        let written = self.span.text(text);
        match self.kind {
            Kind::String if written.starts_with('$') => Cow::Borrowed(unquoted(written, 2)),
            Kind::String => match unquoted(written, 1) {
                inside if inside.contains('\'') => Cow::Owned(inside.replace("''", "'")),
                inside => Cow::Borrowed(inside),
            },
            Kind::Blob => Cow::Borrowed(written.get(2..).unwrap_or("")),
            Kind::Boolean | Kind::Integer | Kind::Float | Kind::Duration | Kind::Uuid => {
                Cow::Borrowed(written)
            }
        }
    }
}

/// A string without so many bytes of quotes at each end.
#[inline]
fn unquoted(written: &str, quote_bytes: usize) -> &str {
    let end = written.len().saturating_sub(quote_bytes);
    written.get(quote_bytes..end).unwrap_or("")
}

#[inline]
fn is_boolean(word: &[u8]) -> bool {
    word.eq_ignore_ascii_case(b"true") || word.eq_ignore_ascii_case(b"false")
}

/// Appends the shape of `text` to `shape`, and replaces `literals` with those of the text, in
/// order. A comment becomes a space, since some clients put the ID of each request into one. No
/// shape has the byte `0xff`.
///
/// Returns `false` if the text has no shape, because it has a lexical error or too many literals.
#[must_use]
pub fn scan_shape(text: &str, shape: &mut Vec<u8>, literals: &mut Vec<LiteralToken>) -> bool {
    scan(text, shape, literals).is_some()
}

fn scan(text: &str, shape: &mut Vec<u8>, literals: &mut Vec<LiteralToken>) -> Option<()> {
    literals.clear();
    let (mut lexer, bytes) = (Lexer::<Keyword>::new(text)?, text.as_bytes());
    // The text before `copied` is in the shape, and `minus` is the last minus sign.
    let (mut copied, mut minus) = (0, None::<Span>);
    loop {
        let skipped = lexer.skip_to_constant(is_boolean);
        let token = lexer.next_token().ok()?;
        let follows_comment = token.span.start as usize > skipped;
        if follows_comment {
            shape.extend_from_slice(bytes.get(copied..skipped)?);
            shape.push(b' ');
            copied = token.span.start as usize;
        }
        if token.kind == TokenKind::End {
            shape.extend_from_slice(bytes.get(copied..)?);
            return Some(());
        }
        if token.kind == TokenKind::Symbol(Symbol::Minus) {
            minus = Some(token.span);
        }
        let Some(kind) = Kind::of(token.kind) else {
            continue;
        };
        if literals.len() == LITERALS_MAX {
            return None;
        }
        // With signs in the shape, a statement with n numbers would have 2^n shapes.
        let sign = minus.filter(|sign| sign.end == token.span.start && kind.is_signed());
        let span = sign.map_or(token.span, |sign| sign.to(token.span));
        shape.extend_from_slice(bytes.get(copied..span.start as usize)?);
        shape.push(kind as u8);
        copied = span.end as usize;
        literals.push(LiteralToken { kind, span });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use cql_lexer::string_content;

    use super::*;
    use crate::lexer::lex;

    fn scanned(text: &str) -> Option<(Vec<u8>, Vec<LiteralToken>)> {
        let (mut shape, mut literals) = (Vec::new(), Vec::new());
        scan_shape(text, &mut shape, &mut literals).then_some((shape, literals))
    }

    /// The literals that the whole lexer finds, and all tokens with a kind for each literal.
    fn lexed(text: &str) -> Option<(Vec<LiteralToken>, Vec<String>)> {
        let (mut literals, mut words) = (Vec::new(), Vec::new());
        for token in lex(text).ok()? {
            let (mut span, written) = (token.span, token.span.text(text));
            let Some(kind) = Kind::of(token.kind) else {
                words.push(written.to_owned());
                continue;
            };
            if kind.is_signed() && text[..span.start as usize].ends_with('-') {
                assert_eq!(words.pop().as_deref(), Some("-"), "{text}");
                span.start -= 1;
            }
            let literal = LiteralToken { kind, span };
            if let Some(content) = string_content(token, written) {
                assert_eq!(&*literal.content(text), &*content, "{text}");
            }
            literals.push(literal);
            words.push(format!("<{kind:?}>"));
        }
        Some((literals, words))
    }

    #[test]
    fn the_scan_agrees_with_the_lexer_on_all_short_texts() {
        let pieces = "a|e|x|_|P|P1D|P0001-02-03T04:05:06|true|FALSE|NaN|0|12|1.5|1e-3|1h|0xAb\
            |cafe4567-e89b-12d3-a456-426614174000|123e4567-e89b-12d3-a456-426614174000\
            |'|'it''s 1'|\"|\"1\"\"'\"|$|$$1'$$|-|--|/|*|/* '1 */|\n| |.|=|<|!|+|:|\u{b5}s";
        let pieces = Vec::from_iter(pieces.split('|'));
        let mut words_by_shape = BTreeMap::new();
        for first in &pieces {
            for second in &pieces {
                for third in &pieces {
                    let text = format!("{first}{second}{third}");
                    let (found, expected) = (scanned(&text), lexed(&text));
                    assert_eq!(found.is_some(), expected.is_some(), "{text}");
                    if let Some(((shape, found), (expected, words))) = found.zip(expected) {
                        assert_eq!(found, expected, "{text}");
                        let known = words_by_shape.entry(shape).or_insert_with(|| words.clone());
                        assert_eq!(*known, words, "{text}");
                    }
                }
            }
        }
        assert!(words_by_shape.len() > 1_000);
    }

    #[test]
    fn a_shape_has_no_values_signs_or_comments() {
        let shape = |text: &str| scanned(text).unwrap().0;
        let first = shape("SET a = 1, b = 'x', c = true/* 17 */WHERE k = 0x");
        assert_eq!(first, b"SET a = \xf9, b = \xfc, c = \xf8 WHERE k = \xfe");
        assert_eq!(
            first,
            shape("SET a = -20, b = $$'$$, c = FALSE-- 18\nWHERE k = 0xff")
        );
        assert_ne!(shape("a = 1"), shape("a = 1.0"));
        assert_ne!(shape("a = \"1\""), shape("a = \"2\""));
    }

    #[test]
    fn a_text_with_too_many_literals_has_no_shape() {
        assert!(scanned(&"1 ".repeat(LITERALS_MAX)).is_some());
        assert!(scanned(&"1 ".repeat(LITERALS_MAX + 1)).is_none());
    }
}
