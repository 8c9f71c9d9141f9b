//! Tokens to the tree: the grammar.
//!
//! Each rule is a function from [`Tokens`] to a nom `IResult`; rules are glued with nom's combinators and with plain `?`.
//! A rule that does not fit returns an error that says nothing.
//! What was expected is noted on the side, for the furthest place at which any rule failed, because there the text most likely goes wrong.
//! Noting costs, so the first pass does not do it; only when it fails does a second one, over the same tokens.
//!
//! Recursion is bounded by [`DEPTH_MAX`], and chains of operators by the height of their tree, so that no walk over a tree overflows the stack.

mod access;
mod annotation;
mod clauses;
mod constraint;
mod ddl;
mod describe;
mod dml;
mod expr;
mod help;
mod lenient;
mod objects;
mod schema_batch;
mod select;
mod sql_habits;
mod statement;
mod tokens;
mod transaction;
mod types;

pub use tokens::DEPTH_MAX;

use crate::ast::{Statement, TypeName};
use crate::error::SyntaxError;
use crate::lexer::{lex, lex_leniently};
use crate::normalize::digest;
use crate::token::{Symbol, Token};
use tokens::{Context, Parsed, Tokens, end, symbol};

/// Parses one statement; semicolons behind it are allowed.
///
/// # Errors
/// Says where the text stops being CQL and what could stand there.
pub fn parse_statement(text: &str) -> Result<Statement, SyntaxError> {
    whole(text, only_statement)
}

/// As [`parse_statement`], with a hash that statements share if they have the same [normalized](crate::normalized) text.
///
/// # Errors
/// As [`parse_statement`].
#[inline]
pub fn parse_with_digest(text: &str) -> Result<(Statement, u64), SyntaxError> {
    let tokens = lex(text)?;
    Ok((
        whole_of(text, &tokens, only_statement)?,
        digest(text, &tokens),
    ))
}

/// Parses one schema statement for a tool that converts it, and so accepts more than the server.
///
/// It is meant for `USE`, `ALTER TABLE`, comments, labels, and `CREATE` of a schema object.
///
/// * Any word or number is a name, even a reserved one.
/// * A list may be empty or end in a comma, and `WITH` and `AND` stand for each other.
/// * A constant in an option is a [`Literal::String`](crate::Literal::String), quoted or not.
/// * A type with arguments is [`TypeNameKind::Unchecked`](crate::TypeNameKind::Unchecked).
/// * Expressions are not parsed. The argument of a mask, the right side of a constraint and an
///   `INITCOND` are strings with their text. A view has no relations: its `WHERE` clause is the
///   text between its table and its primary key.
/// * `ALTER TABLE ... DROP` ends with its first column. An action other than `ADD`, `DROP`,
///   `CHECK` and `TTL` is not parsed, and becomes a `WITH` without options.
///
/// # Errors
/// As [`parse_statement`].
pub fn parse_leniently(text: &str) -> Result<Statement, SyntaxError> {
    let (tokens, context) = (lex_leniently(text)?, Context::lenient(text));
    match only_statement(Tokens::new(&tokens, &context)) {
        Ok((_, statement)) => Ok(statement),
        Err(_) => Err(context.into_error(&tokens)),
    }
}

fn only_statement(input: Tokens<'_>) -> Parsed<'_, Statement> {
    let (input, statement) = statement::statement(input)?;
    let (input, ()) = semicolons(input)?;
    Ok((end(input)?, statement))
}

/// Parses a script: statements with semicolons between them. Spans count from the start of the script.
///
/// # Errors
/// As [`parse_statement`], for the first statement that is wrong.
pub fn parse_statements(text: &str) -> Result<Vec<Statement>, SyntaxError> {
    whole(text, |input| {
        let (mut input, ()) = semicolons(input)?;
        let mut statements = Vec::new();
        while !input.at_end() {
            let (rest, statement) = statement::statement(input.with_fresh_markers())?;
            statements.push(statement);
            if rest.at_end() {
                input = rest;
            } else {
                let (rest, _) = symbol(Symbol::Semicolon)(rest)?;
                (input, ()) = semicolons(rest)?;
            }
        }
        Ok((input, statements))
    })
}

/// Parses the name of a type, such as `frozen<map<text, ks.address>>`.
///
/// # Errors
/// As [`parse_statement`].
pub fn parse_type(text: &str) -> Result<TypeName, SyntaxError> {
    whole(text, |input| {
        let (input, ty) = types::type_name(input)?;
        Ok((end(input)?, ty))
    })
}

fn semicolons(mut input: Tokens<'_>) -> Parsed<'_, ()> {
    while let Ok((rest, _)) = symbol(Symbol::Semicolon)(input) {
        input = rest;
    }
    Ok((input, ()))
}

/// Runs `rule` over all tokens of `text`; once more if it fails, to learn why.
fn whole<T>(text: &str, rule: impl Fn(Tokens<'_>) -> Parsed<'_, T>) -> Result<T, SyntaxError> {
    whole_of(text, &lex(text)?, rule)
}

fn whole_of<T>(
    text: &str,
    tokens: &[Token],
    rule: impl Fn(Tokens<'_>) -> Parsed<'_, T>,
) -> Result<T, SyntaxError> {
    let quick = Context::quick(text);
    if let Ok((_, node)) = rule(Tokens::new(tokens, &quick)) {
        return Ok(node);
    }
    let with_diagnostics = Context::with_diagnostics(text);
    match rule(Tokens::new(tokens, &with_diagnostics)) {
        Ok((_, node)) => Ok(node),
        Err(_) => Err(with_diagnostics.into_error(tokens)),
    }
}
