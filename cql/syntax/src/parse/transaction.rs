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
    Let, Selectors, Transaction, TransactionCondition, TransactionSelect, TransactionTest,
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
    let (mut input, conditions) = after([Keyword::If], and_list(condition))(input)?;
    if !conditions.is_empty() {
        (input, _) = keyword(Keyword::Then)(input)?;
    }
    let closing = if conditions.is_empty() {
        Keyword::Commit
    } else {
        Keyword::End
    };
    let mut writes = Vec::new();
    while !matches!(input.keyword_at(0), Some(Keyword::Commit | Keyword::End)) {
        let (rest, write) = batch_statement(input, closing)?;
        writes.push(write);
        (input, _) = symbol(Symbol::Semicolon)(rest)?;
    }
    if !conditions.is_empty() {
        (input, _) = phrase([Keyword::End, Keyword::If])(input)?;
    }
    // YugabyteDB writes `END TRANSACTION`.
    let input = match input.keyword_at(0) {
        Some(Keyword::End) => input.advance(),
        _ => keyword(Keyword::Commit)(input)?.0,
    };
    let (input, _) = keyword(Keyword::Transaction)(input)?;
    let transaction = Transaction {
        lets,
        select,
        conditions,
        writes,
    };
    Ok((input.with_references(false), transaction))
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
