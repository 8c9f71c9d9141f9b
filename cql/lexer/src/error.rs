//! Why a text has no tokens. `cql-syntax` words the messages.

use crate::Span;

/// Characters that make no token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LexError {
    /// The mistake.
    pub kind: LexErrorKind,
    /// The first characters of what is wrong.
    pub span: Span,
}

/// The kinds of [`LexError`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LexErrorKind {
    /// A string without its closing quote.
    UnterminatedString,
    /// A string without its closing `$$`.
    UnterminatedDollarString,
    /// A quoted name without its closing quote.
    UnterminatedName,
    /// `""`
    EmptyName,
    /// A comment without its `*/`.
    UnterminatedComment,
    /// A character that no token starts with.
    UnknownCharacter(char),
}
