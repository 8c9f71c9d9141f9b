//! `BEGIN TRANSACTION ... COMMIT TRANSACTION`.

use super::clauses::comparison;
use super::dml::batch_statement;
use super::expr::{row_or_term, term_or_reference};
use super::select::{select, selectors};
use super::tokens::{
    Expected, Parsed, Tokens, after, after_one, and_list, given, in_parens, keyword, name, phrase,
    symbol,
};
use crate::ast::{
    BatchStatement, Let, Selectors, Transaction, TransactionBranch, TransactionCondition,
    TransactionSelect, TransactionTest,
};
use crate::keyword::Keyword;
use crate::token::Symbol;

/// Reads on behind `BEGIN TRANSACTION`.
pub(super) fn transaction(input: Tokens<'_>) -> Parsed<'_, Transaction> {
    let mut input = input.with_references(true);
    let mut lets = Vec::new();
    while let Ok((rest, _)) = keyword(Keyword::Let)(input) {
        let (rest, row) = named_row(rest)?;
        lets.push(row);
        (input, _) = symbol(Symbol::Semicolon)(rest)?;
    }
    let (input, select) = after_one([Keyword::Select], result)(input)?;
    let (input, branches) = branches(input)?;
    let (input, trailing_writes) = writes(input, Keyword::Commit, false)?;
    // YugabyteDB writes `END TRANSACTION`.
    let input = match input.keyword_at(0) {
        Some(Keyword::End) => input.advance(),
        _ => keyword(Keyword::Commit)(input)?.0,
    };
    let (input, _) = keyword(Keyword::Transaction)(input)?;
    let transaction = Transaction {
        lets,
        select,
        branches,
        trailing_writes,
    };
    Ok((input.with_references(false), transaction))
}

/// The writes, with the `IF ... END IF` that may enclose them.
fn branches(mut input: Tokens<'_>) -> Parsed<'_, Vec<TransactionBranch>> {
    let mut branches = Vec::new();
    loop {
        let conditions;
        (input, conditions) = after([Keyword::If], and_list(condition))(input)?;
        let has_conditions = !conditions.is_empty();
        if has_conditions {
            (input, _) = keyword(Keyword::Then)(input)?;
        }
        let is_in_if = has_conditions || !branches.is_empty();
        let closing = if is_in_if {
            Keyword::End
        } else {
            Keyword::Commit
        };
        let (rest, writes) = writes(input, closing, has_conditions)?;
        input = rest;
        branches.push(TransactionBranch { conditions, writes });
        if has_conditions && input.keyword_at(0) == Some(Keyword::Else) {
            input = input.advance();
            continue;
        }
        if is_in_if {
            (input, _) = phrase([Keyword::End, Keyword::If])(input)?;
        }
        return Ok((input, branches));
    }
}

/// Writes with their semicolons. An error also names the words that could end them.
fn writes(
    mut input: Tokens<'_>,
    closing: Keyword,
    allows_else: bool,
) -> Parsed<'_, Vec<BatchStatement>> {
    let mut writes = Vec::new();
    while !matches!(
        input.keyword_at(0),
        Some(Keyword::Commit | Keyword::Else | Keyword::End)
    ) {
        if allows_else {
            input.note(Expected::Keyword(Keyword::Else));
        }
        let (rest, write) = batch_statement(input, closing)?;
        writes.push(write);
        (input, _) = symbol(Symbol::Semicolon)(rest)?;
    }
    Ok((input, writes))
}

/// Reads on behind `LET`.
fn named_row(input: Tokens<'_>) -> Parsed<'_, Let> {
    let (input, name) = name("a name")(input)?;
    let (input, _) = symbol(Symbol::Equal)(input)?;
    let (input, select) = in_parens(|input| select(keyword(Keyword::Select)(input)?.0))(input)?;
    let spelling = input.text_of(name.span).into();
    Ok((
        input,
        Let {
            name,
            spelling,
            select,
        },
    ))
}

/// Reads on behind `SELECT`, with the semicolon.
fn result(input: Tokens<'_>) -> Parsed<'_, TransactionSelect> {
    if let Ok((rest, Selectors::List(references))) = selectors(input)
        && let Ok((rest, _)) = symbol(Symbol::Semicolon)(rest)
    {
        return Ok((rest, TransactionSelect::References(references)));
    }
    let (rest, rows) = select(input)?;
    let (rest, _) = symbol(Symbol::Semicolon)(rest)?;
    Ok((rest, TransactionSelect::Rows(Box::new(rows))))
}

fn condition(input: Tokens<'_>) -> Parsed<'_, TransactionCondition> {
    let (rest, left) = row_or_term(input)?;
    let (rest, test) = match comparison(rest) {
        Some(operator) => {
            let (rest, right) = term_or_reference(rest.advance())?;
            (rest, TransactionTest::Compare(operator, right))
        }
        None => {
            rest.note(Expected::Kind("a comparison"));
            let (rest, _) = keyword(Keyword::Is)(rest)?;
            let (rest, is_negated) = given([Keyword::Not])(rest)?;
            let (rest, _) = keyword(Keyword::Null)(rest)?;
            (
                rest,
                if is_negated {
                    TransactionTest::IsNotNull
                } else {
                    TransactionTest::IsNull
                },
            )
        }
    };
    let span = input.span_to(rest);
    Ok((rest, TransactionCondition { left, test, span }))
}
