//! The tokens of `cql-lexer` without what tells equal pieces apart: case, quotes and escapes.

use cql_lexer::{Keywords, Lexer, TokenKind, content};
use cql_text::Lookalike;

use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::source::{FileId, Span};

/// The kind of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A bare word in small letters, a number, a uuid.
    Word(String),
    /// A name between double quotes, without them.
    Name(String),
    /// A text between single quotes, without them.
    Text(String),
    /// Anything else, one character each.
    Punct(char),
}

/// A token with its place.
#[derive(Clone, Debug)]
pub struct Token {
    /// What the token is.
    pub kind: Kind,
    /// Where it stands.
    pub span: Span,
}

/// Words are compared as text here, so the lexer looks none up.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NoKeywords {}

impl Keywords for NoKeywords {
    fn lookup(_: &[u8]) -> Option<Self> {
        None
    }
}

/// All tokens, and an error for each quote that is not closed and each confusable character.
pub fn lex(file: FileId, text: &str) -> (Vec<Token>, Vec<Diagnostic>) {
    let (mut tokens, mut diagnostics) = (Vec::new(), Vec::new());
    let Some(mut lexer) = Lexer::<NoKeywords>::new(text) else {
        let span = Span {
            file,
            start: 0,
            end: 0,
        };
        let error = Diagnostic::error(codes::S0003, span, "the text has 4 GiB or more");
        return (tokens, vec![error.help("split it into smaller files")]);
    };
    loop {
        let token = lexer.next_lenient();
        let written = token.span.text(text);
        let span = Span {
            file,
            start: token.span.start,
            end: token.span.end,
        };
        let content = || content(token, written).unwrap_or_default().into_string();
        let kind = match token.kind {
            TokenKind::End => return (tokens, diagnostics),
            TokenKind::Symbol(_) | TokenKind::Stray => {
                // The server stores SQL's `<>` as `!=`.
                let symbol = if written == "<>" { "!=" } else { written };
                for c in symbol.chars() {
                    diagnostics.extend(mistake(c, span));
                    tokens.push(Token {
                        kind: Kind::Punct(c),
                        span,
                    });
                }
                continue;
            }
            TokenKind::QuotedName => Kind::Name(content()),
            TokenKind::String | TokenKind::DollarString => Kind::Text(content()),
            _ => Kind::Word(content()),
        };
        tokens.push(Token { kind, span });
    }
}

fn mistake(c: char, span: Span) -> Option<Diagnostic> {
    if matches!(c, '"' | '\'') {
        let error = Diagnostic::error(codes::S0002, span, "unterminated string or quoted name");
        return Some(error.help("close it with the same quote"));
    }
    let found = Lookalike::of(c)?;
    let error = Diagnostic::error(codes::S0001, span, format!("unexpected character {c:?}"));
    Some(error.help(format!("it is {found}")))
}
