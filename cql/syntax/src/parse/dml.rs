//! `INSERT`, `UPDATE`, `DELETE`, `BATCH`.

use nom::Parser as _;
use nom::combinator::opt;

use super::clauses::{condition, using, where_clause};
use super::expr::{coalesces_column, marker_or, spanned_parens, term, term_or_reference};
use super::tokens::{
    Expected, Parsed, Tokens, and_list, comma_list, given, in_parens, is_name, keyword, name,
    phrase, qualified, symbol,
};
use crate::Spanned;
use crate::ast::{
    Assignment, AssignmentOp, Batch, BatchKind, BatchStatement, BatchStatementKind, Condition,
    ConditionKind, Delete, Expr, ExprKind, Insert, InsertSource, JsonDefault, Name, Target, Update,
    UsingKind,
};
use crate::keyword::Keyword;
use crate::token::{Symbol, TokenKind};

/// Reads on behind `INSERT`.
pub(super) fn insert(input: Tokens<'_>) -> Parsed<'_, Insert> {
    let (input, _) = keyword(Keyword::Into)(input)?;
    let (input, table) = qualified("a table")(input)?;
    let (input, source) = match keyword(Keyword::Json)(input) {
        Ok((rest, _)) => json(rest)?,
        Err(_) => values(input)?,
    };
    let (input, if_not_exists) =
        opt(phrase([Keyword::If, Keyword::Not, Keyword::Exists])).parse(input)?;
    let (input, using) = using(ALL)(input)?;
    let insert = Insert {
        table,
        source,
        if_not_exists,
        using,
    };
    Ok((input, insert))
}

fn values(input: Tokens<'_>) -> Parsed<'_, InsertSource> {
    let (input, columns) = in_parens(comma_list(name("a column")))(input)?;
    let (input, _) = keyword(Keyword::Values)(input)?;
    let (mut input, (values, values_span)) = spanned_parens(input, comma_list(term_or_reference))?;
    let mut more_rows = Vec::new();
    while input.is_symbol(0, Symbol::Comma) {
        let (rest, (row, span)) = spanned_parens(input.advance(), comma_list(term_or_reference))?;
        more_rows.push(Spanned::new(row, span));
        input = rest;
    }
    let source = InsertSource::Values {
        columns,
        values,
        values_span,
        more_rows,
    };
    Ok((input, source))
}

fn json(input: Tokens<'_>) -> Parsed<'_, InsertSource> {
    let (input, value) =
        marker_or("a string", &[TokenKind::String, TokenKind::DollarString])(input)?;
    let (input, default) = match keyword(Keyword::Default)(input) {
        Err(_) => (input, JsonDefault::Null),
        Ok((rest, _)) => match rest.keyword_at(0) {
            Some(Keyword::Null) => (rest.advance(), JsonDefault::Null),
            Some(Keyword::Unset) => (rest.advance(), JsonDefault::Unset),
            _ => {
                rest.note(Expected::Keyword(Keyword::Null));
                return rest.expect(Expected::Keyword(Keyword::Unset));
            }
        },
    };
    Ok((input, InsertSource::Json { value, default }))
}

/// All parameters.
const ALL: &[UsingKind] = &[UsingKind::Timestamp, UsingKind::Ttl, UsingKind::Timeout];
/// Those of statements whose effect does not expire.
const NO_TTL: &[UsingKind] = &[UsingKind::Timestamp, UsingKind::Timeout];

/// Reads on behind `UPDATE`.
pub(super) fn update(input: Tokens<'_>) -> Parsed<'_, Update> {
    let (input, table) = qualified("a table")(input)?;
    let (input, using) = using(ALL)(input)?;
    let (input, _) = keyword(Keyword::Set)(input)?;
    let (input, assignments) = comma_list(assignment)(input)?;
    let (input, relations) = where_clause(input)?;
    let (input, condition) = if_clause(input)?;
    let update = Update {
        table,
        using,
        assignments,
        relations,
        condition,
    };
    Ok((input, update))
}

fn assignment(input: Tokens<'_>) -> Parsed<'_, Assignment> {
    let (rest, target) = target(input)?;
    let mut default = None;
    let (rest, op, value) = match (&target, rest.first().kind) {
        (Target::Column(_), TokenKind::Symbol(Symbol::PlusEqual)) => {
            let (rest, value) = term_or_reference(rest.advance())?;
            (rest, AssignmentOp::Add, value)
        }
        (Target::Column(_), TokenKind::Symbol(Symbol::MinusEqual)) => {
            let (rest, value) = subtrahend(rest.advance())?;
            (rest, AssignmentOp::Subtract, value)
        }
        (Target::Column(column), _) => {
            if !rest.is_symbol(0, Symbol::Equal) {
                rest.note(Expected::Symbol(Symbol::PlusEqual));
                rest.note(Expected::Symbol(Symbol::MinusEqual));
            }
            let (rest, _) = symbol(Symbol::Equal)(rest)?;
            if coalesces_column(rest) {
                let (rest, stand_in) = coalesced_column(rest, column)?;
                default = Some(stand_in);
                signed_operand(rest)?
            } else {
                right_side(rest, column)?
            }
        }
        (Target::Element { .. } | Target::Field { .. }, _) => {
            let (rest, _) = symbol(Symbol::Equal)(rest)?;
            let (rest, value) = term_or_reference(rest)?;
            (rest, AssignmentOp::Set, value)
        }
    };
    let assignment = Assignment {
        target,
        op,
        default,
        value,
        span: input.span_to(rest),
    };
    Ok((rest, assignment))
}

/// The value behind `-=`. A sum gets parentheses, which tell it from `c = c - a + b`.
fn subtrahend(input: Tokens<'_>) -> Parsed<'_, Expr> {
    let (rest, mut value) = term_or_reference(input.deeper()?)?;
    if value.is_sum() {
        value = Expr {
            span: value.span,
            kind: ExprKind::Tuple(vec![value]),
        };
    }
    Ok((rest.back_to(input), value))
}

type RightSide<'a> = (Tokens<'a>, AssignmentOp, Expr);

/// `v`, `column + v`, `column - v` or `v + column`.
fn right_side<'a>(
    input: Tokens<'a>,
    column: &Name,
) -> Result<RightSide<'a>, nom::Err<super::tokens::Mismatch>> {
    if is_name(input) && (input.is_symbol(1, Symbol::Plus) || input.is_symbol(1, Symbol::Minus)) {
        return signed_operand(same_column(input, column)?);
    }
    let (rest, value) = term_or_reference(input)?;
    let prepends = rest.is_symbol(0, Symbol::Plus) && is_name(rest.advance());
    if !prepends {
        return Ok((rest, AssignmentOp::Set, value));
    }
    let rest = same_column(rest.advance(), column)?;
    Ok((rest, AssignmentOp::Prepend, value))
}

/// `+ v` or `- v`.
fn signed_operand(input: Tokens<'_>) -> Result<RightSide<'_>, nom::Err<super::tokens::Mismatch>> {
    let (rest, op) = match symbol(Symbol::Plus)(input) {
        Ok((rest, _)) => (rest, AssignmentOp::Add),
        Err(_) => (symbol(Symbol::Minus)(input)?.0, AssignmentOp::Subtract),
    };
    let (rest, value) = term_or_reference(rest)?;
    Ok((rest, op, value))
}

/// The `d` of `coalesce(column, d)`.
fn coalesced_column<'a>(input: Tokens<'a>, column: &Name) -> Parsed<'a, Expr> {
    let rest = same_column(input.advance().advance(), column)?;
    let (rest, default) = term_or_reference(rest.advance())?;
    let (rest, _) = symbol(Symbol::RightParen)(rest)?;
    Ok((rest, default))
}

/// Only the column itself can be added to.
fn same_column<'a>(
    input: Tokens<'a>,
    column: &Name,
) -> Result<Tokens<'a>, nom::Err<super::tokens::Mismatch>> {
    let (rest, found) = name("a column")(input)?;
    if found.text == column.text {
        return Ok(rest);
    }
    input.note(Expected::Same(column.text.clone()));
    Err(nom::Err::Error(super::tokens::Mismatch))
}

/// `c`, `c[k]` or `c.f`.
fn target(input: Tokens<'_>) -> Parsed<'_, Target> {
    let (rest, column) = name("a column")(input)?;
    match rest.first().kind {
        TokenKind::Symbol(Symbol::LeftBracket) => {
            let (rest, key) = term(rest.advance())?;
            let (rest, _) = symbol(Symbol::RightBracket)(rest)?;
            Ok((rest, Target::Element { column, key }))
        }
        TokenKind::Symbol(Symbol::Dot) => {
            let (rest, field) = name("a field")(rest.advance())?;
            Ok((rest, Target::Field { column, field }))
        }
        _ => Ok((rest, Target::Column(column))),
    }
}

/// Reads on behind a `DELETE` that is in no batch or transaction.
pub(super) fn single_delete(input: Tokens<'_>) -> Parsed<'_, Delete> {
    let (input, mut delete) = delete(input)?;
    let (input, bypass) =
        opt(phrase([Keyword::Bypass, Keyword::LargeDataGuardrails])).parse(input)?;
    delete.bypass_large_data_guardrails = bypass;
    Ok((input, delete))
}

/// Reads on behind `DELETE`.
fn delete(input: Tokens<'_>) -> Parsed<'_, Delete> {
    let (input, targets) = match keyword(Keyword::From)(input) {
        Ok(_) => (input, Vec::new()),
        Err(_) => comma_list(target)(input)?,
    };
    let (input, _) = keyword(Keyword::From)(input)?;
    let (input, table) = qualified("a table")(input)?;
    let (input, using) = using(NO_TTL)(input)?;
    let (input, relations) = where_clause(input)?;
    let (input, condition) = if_clause(input)?;
    let delete = Delete {
        targets,
        table,
        using,
        relations,
        condition,
        bypass_large_data_guardrails: None,
    };
    Ok((input, delete))
}

/// `IF EXISTS` or `IF a = 1 AND ...`, perhaps.
fn if_clause(input: Tokens<'_>) -> Parsed<'_, Option<Condition>> {
    let Ok((rest, _)) = keyword(Keyword::If)(input) else {
        return Ok((input, None));
    };
    // A column may be called `exists`, but then something follows.
    let exists = given([Keyword::Exists])(rest)
        .ok()
        .filter(|(preceded_by, given)| *given && !starts_test(*preceded_by));
    let (rest, kind) = match exists {
        Some((rest, _)) => (rest, ConditionKind::Exists),
        None => {
            let (rest, all) = and_list(condition)(rest)?;
            (rest, ConditionKind::All(all))
        }
    };
    let span = input.span_to(rest);
    Ok((rest, Some(Condition { kind, span })))
}

fn starts_test(input: Tokens<'_>) -> bool {
    match input.first().kind {
        TokenKind::Symbol(symbol) => !matches!(symbol, Symbol::Semicolon),
        TokenKind::Word(Some(Keyword::In | Keyword::Is | Keyword::Not | Keyword::Contains)) => true,
        _ => false,
    }
}

/// Reads on behind `BEGIN`.
pub(super) fn batch(input: Tokens<'_>) -> Parsed<'_, Batch> {
    let (input, kind) = match input.keyword_at(0) {
        Some(Keyword::Unlogged) => (input.advance(), BatchKind::Unlogged),
        Some(Keyword::Counter) => (input.advance(), BatchKind::Counter),
        Some(Keyword::Logged) => (input.advance(), BatchKind::Logged),
        _ => {
            input.note(Expected::Keyword(Keyword::Unlogged));
            input.note(Expected::Keyword(Keyword::Counter));
            (input, BatchKind::Logged)
        }
    };
    let (input, _) = keyword(Keyword::Batch)(input)?;
    let (mut input, using) = using(ALL)(input)?;
    let mut statements = Vec::new();
    while input.keyword_at(0) != Some(Keyword::Apply) {
        let (rest, statement) = batch_statement(input, Keyword::Apply)?;
        let (rest, _) = opt(symbol(Symbol::Semicolon)).parse(rest)?;
        statements.push(statement);
        input = rest;
    }
    let (input, _) = phrase([Keyword::Apply, Keyword::Batch])(input)?;
    let batch = Batch {
        kind,
        using,
        statements,
    };
    Ok((input, batch))
}

/// A write of a batch or transaction; `closing` is the word that could stand in its place.
pub(super) fn batch_statement(input: Tokens<'_>, closing: Keyword) -> Parsed<'_, BatchStatement> {
    let rest = input.advance();
    let (rest, kind) = match input.keyword_at(0) {
        Some(Keyword::Insert) => {
            let (rest, insert) = insert(rest)?;
            (rest, BatchStatementKind::Insert(Box::new(insert)))
        }
        Some(Keyword::Update) => {
            let (rest, update) = update(rest)?;
            (rest, BatchStatementKind::Update(Box::new(update)))
        }
        Some(Keyword::Delete) => {
            let (rest, delete) = delete(rest)?;
            (rest, BatchStatementKind::Delete(Box::new(delete)))
        }
        _ => {
            for verb in [Keyword::Insert, Keyword::Update, Keyword::Delete] {
                input.note(Expected::Keyword(verb));
            }
            return input.expect(Expected::Keyword(closing));
        }
    };
    let span = input.span_to(rest);
    Ok((rest, BatchStatement { kind, span }))
}
