//! CQL text to tokens with spans.
//!
//! The schema compiler reads pieces of CQL, and the build script of the system tables runs it. The
//! lexer is therefore apart from `cql-syntax` and takes its [`Keywords`] from the caller: an edit
//! to the grammar does not generate the accessors again.
//!
//! Every unprepared request is lexed, so the functions on that path are generic or `#[inline]`.

mod content;
mod error;
mod scan;
mod span;
mod token;

pub use content::{content, string_content};
pub use error::{LexError, LexErrorKind};
pub use scan::Lexer;
pub use span::{Position, Span, Spanned};
pub use token::{Keywords, Symbol, Token, TokenKind};
