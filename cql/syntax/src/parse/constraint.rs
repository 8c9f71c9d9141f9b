//! The constraints of a column.

use super::clauses::comparison;
use super::expr::term;
use super::lenient;
use super::tokens::{
    Expected, Parsed, Tokens, and_list, in_parens, keyword, name, possibly_empty_list,
};
use crate::ast::{ComparisonOperator, Constraint, ConstraintKind, Expr};
use crate::keyword::Keyword;
use crate::token::Symbol;

/// Reads on behind `CHECK`.
pub(super) fn constraints(input: Tokens<'_>) -> Parsed<'_, Vec<Constraint>> {
    let (rest, groups) = and_list(group)(input)?;
    Ok((rest, groups.into_iter().flatten().collect()))
}

/// One constraint, or several in parentheses, as SQL writes them.
fn group(input: Tokens<'_>) -> Parsed<'_, Vec<Constraint>> {
    if input.is_symbol(0, Symbol::LeftParen) {
        let (rest, inner) = in_parens(constraints)(input.deeper()?)?;
        return Ok((rest.back_to(input), inner));
    }
    let (rest, kind) = kind(input)?;
    let span = input.span_to(rest);
    Ok((rest, vec![Constraint { kind, span }]))
}

fn kind(input: Tokens<'_>) -> Parsed<'_, ConstraintKind> {
    if let Ok((rest, _)) = keyword(Keyword::Not)(input) {
        let (rest, _) = keyword(Keyword::Null)(rest)?;
        return Ok((rest, ConstraintKind::NotNull));
    }
    let (input, name) = name("a constraint")(input)?;
    let (input, arguments) = if input.is_symbol(0, Symbol::LeftParen) {
        let (rest, arguments) = possibly_empty_list(input, term)?;
        (rest, Some(arguments))
    } else {
        (input, None)
    };
    let (input, test) = test(input)?;
    let kind = match (arguments, test) {
        (None, Some((op, value))) => ConstraintKind::Scalar {
            column: name,
            op,
            value,
        },
        (arguments, test) => ConstraintKind::Function {
            name,
            arguments,
            test,
        },
    };
    Ok((input, kind))
}

fn test(input: Tokens<'_>) -> Parsed<'_, Option<(ComparisonOperator, Expr)>> {
    let Some(op) = comparison(input) else {
        input.note(Expected::Kind("a comparison"));
        return Ok((input, None));
    };
    let value = if input.is_lenient() {
        lenient::argument
    } else {
        term
    };
    let (rest, value) = value(input.advance())?;
    Ok((rest, Some((op, value))))
}
