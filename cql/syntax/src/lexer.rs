//! All tokens of a text, in one allocation; the last is always [`TokenKind::End`].

use cql_lexer::{LexError, LexErrorKind, Lexer};

use crate::Span;
use crate::error::{SyntaxError, SyntaxErrorKind};
use crate::keyword::Keyword;
use crate::token::{Token, TokenKind};

/// How many words and signs a statement may have. A tree takes some hundred bytes for each, so this bounds its memory,
/// however long the text is.
pub(crate) const TOKENS_MAX: usize = 1 << 20;

/// Longer texts get no more room for tokens in advance.
const PREALLOCATED_BYTES: usize = 64 << 10;

/// All tokens of `text`.
pub(crate) fn lex(text: &str) -> Result<Vec<Token>, SyntaxError> {
    let mut lexer = lexer(text)?;
    // CQL has about one token in five bytes; a short guess costs one more allocation.
    // A long text is mostly one long value.
    let mut tokens = Vec::with_capacity(text.len().min(PREALLOCATED_BYTES) / 4 + 4);
    loop {
        let token = lexer
            .next_token()
            .map_err(|error| syntax_error(error, text))?;
        if tokens.len() >= TOKENS_MAX {
            return Err(SyntaxError::new(
                SyntaxErrorKind::TooManyTokens,
                token.span,
                text,
            ));
        }
        tokens.push(token);
        if token.kind == TokenKind::End {
            return Ok(tokens);
        }
    }
}

/// The tokens of any text, as [`Lexer::next_lenient`] finds them.
pub(crate) fn lex_leniently(text: &str) -> Result<Vec<Token>, SyntaxError> {
    let (mut lexer, mut tokens) = (lexer(text)?, Vec::new());
    loop {
        let token = lexer.next_lenient();
        tokens.push(token);
        if token.kind == TokenKind::End {
            return Ok(tokens);
        }
    }
}

fn lexer(text: &str) -> Result<Lexer<'_, Keyword>, SyntaxError> {
    Lexer::new(text)
        .ok_or_else(|| SyntaxError::new(SyntaxErrorKind::TooLong, Span::default(), text))
}

#[cold]
fn syntax_error(error: LexError, text: &str) -> SyntaxError {
    let kind = match error.kind {
        LexErrorKind::UnterminatedString => SyntaxErrorKind::UnterminatedString,
        LexErrorKind::UnterminatedDollarString => SyntaxErrorKind::UnterminatedDollarString,
        LexErrorKind::UnterminatedName => SyntaxErrorKind::UnterminatedName,
        LexErrorKind::EmptyName => SyntaxErrorKind::EmptyName,
        LexErrorKind::UnterminatedComment => SyntaxErrorKind::UnterminatedComment,
        LexErrorKind::UnknownCharacter(character) => SyntaxErrorKind::UnknownCharacter(character),
    };
    let help = [
        ('|', "join text with +, not with ||"),
        ('`', "quote names with double quotes"),
        ('$', "write a bind marker as ? or :name"),
    ]
    .into_iter()
    .find(|(character, _)| kind == SyntaxErrorKind::UnknownCharacter(*character))
    .map(|(_, help)| help.to_owned());
    SyntaxError {
        help,
        ..SyntaxError::new(kind, error.span, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(text: &str) -> Vec<String> {
        let tokens = lex(text).unwrap();
        let show = |token: &Token| match token.kind {
            TokenKind::Word(None) => format!("word {}", token.span.text(text)),
            TokenKind::Word(Some(keyword)) => keyword.word().to_owned(),
            TokenKind::Symbol(symbol) => symbol.text().to_owned(),
            kind => format!("{kind:?} {}", token.span.text(text)),
        };
        tokens.iter().take(tokens.len() - 1).map(show).collect()
    }

    #[test]
    fn numbers() {
        assert_eq!(
            texts("1 1. 1.5 1e3 1.5E-3 1..3 0xcafe 0x 1AND 1d 1d2 12h30m 1mo 5\u{b5}s 1y2mo"),
            [
                "Integer 1",
                "Float 1.",
                "Float 1.5",
                "Float 1e3",
                "Float 1.5E-3",
                "Integer 1",
                "..",
                "Integer 3",
                "Blob 0xcafe",
                "Blob 0x",
                "Integer 1",
                "AND",
                "Duration 1d",
                "Integer 1",
                "word d2",
                "Duration 12h30m",
                "Duration 1mo",
                "Duration 5\u{b5}s",
                "Duration 1y2mo",
            ]
        );
    }

    #[test]
    fn uuids_and_iso_durations() {
        assert_eq!(
            texts(
                "123e4567-e89b-12d3-a456-426614174000 cafe4567-e89b-12d3-a456-426614174000 \
                 P1Y p3w PT1H P0001-02-03T04:05:06 p point P1 PT P1YT P1H"
            ),
            [
                "Uuid 123e4567-e89b-12d3-a456-426614174000",
                "Uuid cafe4567-e89b-12d3-a456-426614174000",
                "Duration P1Y",
                "word p3w",
                "Duration PT1H",
                "Duration P0001-02-03T04:05:06",
                "word p",
                "word point",
                "word P1",
                "word PT",
                "word P1YT",
                "word P1H",
            ]
        );
    }

    #[test]
    fn strings_names_and_comments() {
        assert_eq!(
            texts("'it''s' $$a'b$$ \"x\"\"y\" -- c\n // d\n a /* e */ - b/c '' $$$$"),
            [
                "String 'it''s'",
                "DollarString $$a'b$$",
                "QuotedName \"x\"\"y\"",
                "word a",
                "-",
                "word b",
                "/",
                "word c",
                "String ''",
                "DollarString $$$$",
            ]
        );
    }

    #[test]
    fn operators() {
        assert_eq!(
            texts("a<=b>=c!=d+=e-=f").join(" "),
            "word a <= word b >= word c != word d += word e -= word f"
        );
    }
}
