//! `BEGIN SCHEMA BATCH ... APPLY BATCH`.

use super::tokens::{Expected, Parsed, Tokens, after_one, keyword, phrase, symbol};
use crate::Spanned;
use crate::ast::{SchemaBatch, StatementKind};
use crate::keyword::Keyword;
use crate::token::{Symbol, TokenKind};

/// The words that its statements start with. None of those holds other statements, so there is no recursion.
const VERBS: [Keyword; 5] = [
    Keyword::Create,
    Keyword::Alter,
    Keyword::Drop,
    Keyword::Comment,
    Keyword::Security,
];

/// It is no keyword, because many columns have this name.
const VERSION: &str = "VERSION";

/// Reads on behind `BEGIN SCHEMA`.
pub(super) fn schema_batch<'a>(
    input: Tokens<'a>,
    statement: fn(Tokens<'a>) -> Parsed<'a, StatementKind>,
) -> Parsed<'a, SchemaBatch> {
    let (input, _) = keyword(Keyword::Batch)(input)?;
    let (mut input, version) = after_one([Keyword::If], version)(input)?;
    let mut statements = Vec::new();
    while VERBS.iter().any(|verb| keyword(*verb)(input).is_ok()) {
        let (rest, node) = statement(input)?;
        let span = input.span_to(rest);
        statements.push(Spanned { node, span });
        input = match rest.keyword_at(0) {
            Some(Keyword::Apply) => rest,
            _ => symbol(Symbol::Semicolon)(rest)?.0,
        };
    }
    let (input, _) = phrase([Keyword::Apply, Keyword::Batch])(input)?;
    let batch = SchemaBatch {
        version,
        statements,
    };
    Ok((input, batch))
}

/// Reads on behind `IF`.
fn version(input: Tokens<'_>) -> Parsed<'_, Spanned<Box<str>>> {
    let word = input.text_of(input.first().span);
    if !word.eq_ignore_ascii_case(VERSION) {
        return input.expect(Expected::Kind(VERSION));
    }
    let (input, _) = symbol(Symbol::Equal)(input.advance())?;
    let token = input.first();
    if token.kind != TokenKind::Uuid {
        return input.expect(Expected::Kind("a UUID without quotes"));
    }
    let version = Spanned {
        node: input.text_of(token.span).to_ascii_lowercase().into(),
        span: token.span,
    };
    Ok((input.advance(), version))
}
