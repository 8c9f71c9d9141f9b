//! Tokens: what the grammar reads.

use crate::Span;

/// The words that a grammar knows.
pub trait Keywords: Copy + Eq {
    /// The keyword that `word` spells, in any case.
    fn lookup(word: &[u8]) -> Option<Self>;
}

/// The smallest piece of text with a meaning.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Token<K> {
    /// The kind of the token.
    pub kind: TokenKind<K>,
    /// The position of the token in the text.
    pub span: Span,
}

/// The kinds of [`Token`]. What a token says beyond its kind is in the text of its span.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TokenKind<K> {
    /// An unquoted word; a keyword if the grammar knows it.
    Word(Option<K>),
    /// `"name"`
    QuotedName,
    /// `'text'`
    String,
    /// `$$text$$`
    DollarString,
    /// `12`
    Integer,
    /// `1.5`, `1e3`
    Float,
    /// `123e4567-e89b-12d3-a456-426614174000`
    Uuid,
    /// `0x...`
    Blob,
    /// `1h30m`, `P1D`
    Duration,
    /// Punctuation or an operator.
    Symbol(Symbol),
    /// Unquoted text other than an ASCII word, such as `-1.5`, `99p`, a uuid or `größe`. Only
    /// [`Lexer::next_lenient`](crate::Lexer::next_lenient) returns this kind.
    Bare,
    /// A character that starts no token, such as a quote that is never closed. Only
    /// [`Lexer::next_lenient`](crate::Lexer::next_lenient) returns this kind.
    Stray,
    /// The end of the text, which follows the last token.
    End,
}

/// Punctuation and operators.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Symbol {
    LeftParen,
    RightParen,
    LeftBracket,
    RightBracket,
    LeftBrace,
    RightBrace,
    Comma,
    Semicolon,
    Colon,
    Dot,
    DotDot,
    Question,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Plus,
    Minus,
    PlusEqual,
    MinusEqual,
    Star,
    Slash,
    Percent,
}

impl Symbol {
    /// The spelling of the symbol.
    pub const fn text(self) -> &'static str {
        match self {
            Self::LeftParen => "(",
            Self::RightParen => ")",
            Self::LeftBracket => "[",
            Self::RightBracket => "]",
            Self::LeftBrace => "{",
            Self::RightBrace => "}",
            Self::Comma => ",",
            Self::Semicolon => ";",
            Self::Colon => ":",
            Self::Dot => ".",
            Self::DotDot => "..",
            Self::Question => "?",
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Plus => "+",
            Self::Minus => "-",
            Self::PlusEqual => "+=",
            Self::MinusEqual => "-=",
            Self::Star => "*",
            Self::Slash => "/",
            Self::Percent => "%",
        }
    }
}
