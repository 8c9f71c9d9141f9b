//! The rules in which [`parse_leniently`](super::parse_leniently) differs from the server.
//!
//! `schema import` has always accepted these forms. The rules turn to them if
//! [`Tokens::is_lenient`]. Only schema statements are parsed so.

use cql_lexer::{Keywords, content};

use super::tokens::{
    Expected, Parsed, Tokens, comma_list, given, if_exists, is_name, keyword, name, symbol,
};
use crate::Spanned;
use crate::ast::{
    AlterTableAction, Direction, Expr, ExprKind, Literal, Name, Relation, Selector, Selectors,
};
use crate::keyword::Keyword;
use crate::token::{Symbol, TokenKind};

pub(super) const PARENS: [Symbol; 2] = [Symbol::LeftParen, Symbol::RightParen];

/// A string, or a word or number in its place.
pub(super) fn string(input: Tokens<'_>) -> Parsed<'_, Spanned<Box<str>>> {
    let token = input.first();
    match content(token, input.text_of(token.span)) {
        Some(text) if token.kind != TokenKind::QuotedName => {
            Ok((input.advance(), Spanned::new(text, token.span)))
        }
        _ => input.expect(Expected::Kind("a string or a number")),
    }
}

/// The keyword that a quoted name spells, as in `"keys"(c)`.
pub(super) fn quoted_keyword(input: Tokens<'_>) -> Option<Keyword> {
    let token = input.first();
    if !input.is_lenient() || token.kind != TokenKind::QuotedName {
        return None;
    }
    Keyword::lookup(content(token, input.text_of(token.span))?.as_bytes())
}

/// [`items`] between two brackets.
pub(super) fn list<'a, T>(
    input: Tokens<'a>,
    [open, close]: [Symbol; 2],
    item: impl Fn(Tokens<'a>) -> Parsed<'a, T>,
) -> Parsed<'a, Vec<T>> {
    let (input, _) = symbol(open)(input)?;
    let (input, all) = items(input, close, item)?;
    let (input, _) = symbol(close)(input)?;
    Ok((input, all))
}

/// The items before `close`, perhaps none, perhaps with a comma behind the last.
pub(super) fn items<'a, T>(
    mut input: Tokens<'a>,
    close: Symbol,
    item: impl Fn(Tokens<'a>) -> Parsed<'a, T>,
) -> Parsed<'a, Vec<T>> {
    let mut all = Vec::new();
    while !input.is_symbol(0, close) {
        let (rest, one) = item(input)?;
        all.push(one);
        match symbol(Symbol::Comma)(rest) {
            Ok((rest, _)) => input = rest,
            Err(_) => return Ok((rest, all)),
        }
    }
    Ok((input, all))
}

/// Items that each follow `WITH` or `AND`.
pub(super) fn with_clause<'a, T>(
    mut input: Tokens<'a>,
    item: impl Fn(Tokens<'a>) -> Parsed<'a, T>,
) -> Parsed<'a, Vec<T>> {
    let mut all = Vec::new();
    while let Some(Keyword::With | Keyword::And) = input.keyword_at(0) {
        let (rest, one) = item(input.advance())?;
        all.push(one);
        input = rest;
    }
    let next = if all.is_empty() {
        Keyword::With
    } else {
        Keyword::And
    };
    input.note(Expected::Keyword(next));
    Ok((input, all))
}

/// Ascending unless `DESC` is written.
pub(super) fn direction(input: Tokens<'_>) -> Parsed<'_, Direction> {
    let (input, _) = given([Keyword::Asc])(input)?;
    Ok(match given([Keyword::Desc])(input)? {
        (rest, true) => (rest, Direction::Descending),
        (rest, false) => (rest, Direction::Ascending),
    })
}

/// `DROP` and one column, whatever follows it. Any other action is skipped.
pub(super) fn drop_or_skip(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    if input.keyword_at(0) != Some(Keyword::Drop) {
        return Ok((
            skip_until(input, |_| false),
            AlterTableAction::With(Vec::new()),
        ));
    }
    let (mut rest, mut column) = name("a column")(input.advance())?;
    // Before another name, `COLUMN` is SQL's keyword.
    if input.keyword_at(1) == Some(Keyword::Column) {
        let (behind, _) = if_exists(rest)?;
        if is_name(behind) {
            (rest, column) = name("a column")(behind)?;
        }
    }
    let drop = AlterTableAction::Drop {
        if_exists: false,
        columns: vec![column],
        timestamp: None,
    };
    Ok((skip_until(rest, |_| false), drop))
}

/// The columns of a view, which are only names.
pub(super) fn selected_columns(input: Tokens<'_>) -> Parsed<'_, Selectors> {
    let (rest, names) = comma_list(name("a column"))(input)?;
    let selector = |name: Name| Selector {
        expr: Expr {
            span: name.span,
            kind: ExprKind::Column(name),
        },
        alias: None,
    };
    Ok((
        rest,
        Selectors::List(names.into_iter().map(selector).collect()),
    ))
}

/// Goes to the primary key of a view.
pub(super) fn skip_where_clause(input: Tokens<'_>) -> Parsed<'_, Vec<Relation>> {
    let (input, _) = keyword(Keyword::Where)(input)?;
    let is_end = |kind| kind == TokenKind::Word(Some(Keyword::Primary));
    Ok((skip_until(input, is_end), Vec::new()))
}

/// The argument of a mask or a similar term, as a string with its text.
pub(super) fn argument(input: Tokens<'_>) -> Parsed<'_, Expr> {
    let is_end = |kind| {
        matches!(
            kind,
            TokenKind::Symbol(Symbol::Comma | Symbol::RightParen | Symbol::Semicolon)
                | TokenKind::Word(Some(Keyword::And | Keyword::Primary | Keyword::Ttl))
        )
    };
    let rest = skip_until(input, is_end);
    let span = input.span_to(rest);
    let kind = ExprKind::Literal(Literal::String(input.text_of(span).into()));
    Ok((rest, Expr { kind, span }))
}

/// Goes to the first token outside of brackets that `is_end` accepts, or to the end.
fn skip_until(mut input: Tokens<'_>, is_end: impl Fn(TokenKind) -> bool) -> Tokens<'_> {
    use Symbol::{LeftBrace, LeftBracket, LeftParen, RightBrace, RightBracket, RightParen};
    let mut depth = 0_isize;
    while !input.at_end() && (depth > 0 || !is_end(input.first().kind)) {
        depth += match input.first().kind {
            TokenKind::Symbol(LeftParen | LeftBracket | LeftBrace) => 1,
            TokenKind::Symbol(RightParen | RightBracket | RightBrace) => -1,
            _ => 0,
        };
        input = input.advance();
    }
    input
}
