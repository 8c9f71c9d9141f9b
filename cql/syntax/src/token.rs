//! Tokens: what the grammar reads.

pub(crate) use cql_lexer::Symbol;

use crate::keyword::Keyword;

pub(crate) type Token = cql_lexer::Token<Keyword>;

pub(crate) type TokenKind = cql_lexer::TokenKind<Keyword>;
