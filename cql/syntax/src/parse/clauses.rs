//! Clauses that several statements have: `WHERE`, the conditions of `IF`, and `USING`.

use nom::Parser as _;
use nom::branch::alt;

use super::expr::{coalesces_column, integer_or_marker, marker, marker_or, term};
use super::tokens::{
    Expected, Mismatch, Parsed, Tokens, after, and_list, comma_list, in_parens, keyword, name,
    phrase, qualified, symbol,
};
use crate::Spanned;
use crate::ast::{
    ComparisonOperator, Expr, InValues, Left, Relation, Test, Using, UsingKind, UsingParameter,
};
use crate::keyword::Keyword;
use crate::token::{Symbol, TokenKind};

/// `WHERE ...`, perhaps.
pub(super) fn where_clause(input: Tokens<'_>) -> Parsed<'_, Vec<Relation>> {
    after([Keyword::Where], and_list(relation))(input)
}

/// The `WHERE` clause of `CHANGES`, in which `token` has no arguments.
pub(super) fn changes_where_clause(input: Tokens<'_>) -> Parsed<'_, Vec<Relation>> {
    after([Keyword::Where], and_list(changes_relation))(input)
}

fn changes_relation(input: Tokens<'_>) -> Parsed<'_, Relation> {
    if input.keyword_at(0) == Some(Keyword::Token) && !input.is_symbol(1, Symbol::LeftParen) {
        return tested(input, input.advance(), Left::Token(Vec::new()));
    }
    relation(input)
}

/// A relation of `WHERE`.
pub(super) fn relation(input: Tokens<'_>) -> Parsed<'_, Relation> {
    match input.keyword_at(0) {
        Some(Keyword::Token) => {
            let (rest, columns) = in_parens(comma_list(name("a column")))(input.advance())?;
            return tested(input, rest, Left::Token(columns));
        }
        Some(Keyword::Expr) if input.is_symbol(1, Symbol::LeftParen) => {
            return index_question(input);
        }
        _ => {}
    }
    if !input.is_symbol(0, Symbol::LeftParen) {
        return column_test(input);
    }
    let columns = input.speculate(in_parens(comma_list(name("a column"))));
    if let Some((rest, columns)) = columns {
        return tested(input, rest, Left::Columns(columns));
    }
    let (rest, inner) = in_parens(relation)(input.deeper()?)?;
    Ok((rest.back_to(input), inner))
}

/// A relation of `IF`.
pub(super) fn condition(input: Tokens<'_>) -> Parsed<'_, Relation> {
    if !coalesces_column(input) {
        return column_test(input);
    }
    let (rest, column) = name("a column")(input.advance().advance())?;
    let (rest, default) = term(rest.advance())?;
    let (rest, _) = symbol(Symbol::RightParen)(rest)?;
    tested(input, rest, Left::Coalesce { column, default })
}

/// The test of a column, or of an element or field.
fn column_test(input: Tokens<'_>) -> Parsed<'_, Relation> {
    let (rest, column) = name("a column")(input)?;
    let (rest, left) = match rest.first().kind {
        TokenKind::Symbol(Symbol::LeftBracket) => {
            let (rest, key) = term(rest.advance())?;
            let (rest, _) = symbol(Symbol::RightBracket)(rest)?;
            (rest, Left::Element { column, key })
        }
        TokenKind::Symbol(Symbol::Dot) => {
            let (rest, field) = name("a field")(rest.advance())?;
            (rest, Left::Field { column, field })
        }
        _ => (rest, Left::Column(column)),
    };
    tested(input, rest, left)
}

fn index_question(input: Tokens<'_>) -> Parsed<'_, Relation> {
    let (rest, (index, value)) = in_parens(|input| {
        let (input, index) = qualified("an index")(input)?;
        let (input, _) = symbol(Symbol::Comma)(input)?;
        let (input, value) = term(input)?;
        Ok((input, (index, value)))
    })(input.advance())?;
    let relation = Relation {
        left: Left::Index(index),
        test: Test::Matches(value),
        span: input.span_to(rest),
    };
    Ok((rest, relation))
}

fn tested<'a>(start: Tokens<'a>, rest: Tokens<'a>, left: Left) -> Parsed<'a, Relation> {
    let (rest, test) = test(rest)?;
    let relation = Relation {
        left,
        test,
        span: start.span_to(rest),
    };
    Ok((rest, relation))
}

/// The operator that the next token is.
pub(super) fn comparison(input: Tokens<'_>) -> Option<ComparisonOperator> {
    match input.first().kind {
        TokenKind::Symbol(Symbol::Equal) => Some(ComparisonOperator::Equal),
        TokenKind::Symbol(Symbol::NotEqual) => Some(ComparisonOperator::NotEqual),
        TokenKind::Symbol(Symbol::Less) => Some(ComparisonOperator::Less),
        TokenKind::Symbol(Symbol::LessOrEqual) => Some(ComparisonOperator::LessOrEqual),
        TokenKind::Symbol(Symbol::Greater) => Some(ComparisonOperator::Greater),
        TokenKind::Symbol(Symbol::GreaterOrEqual) => Some(ComparisonOperator::GreaterOrEqual),
        _ => None,
    }
}

fn test(input: Tokens<'_>) -> Parsed<'_, Test> {
    if let Some(comparison) = comparison(input) {
        let (rest, value) = term(input.advance())?;
        let comparison = Spanned::new(comparison, input.first().span);
        return Ok((rest, Test::Compare(comparison, value)));
    }
    word_test(input)
}

fn word_test(input: Tokens<'_>) -> Parsed<'_, Test> {
    let rest = input.advance();
    match input.keyword_at(0) {
        Some(Keyword::In) => in_values.map(Test::In).parse(rest),
        Some(Keyword::Contains) => contains(rest, Test::ContainsKey, Test::Contains),
        Some(Keyword::Not) => match rest.keyword_at(0) {
            Some(Keyword::In) => in_values.map(Test::NotIn).parse(rest.advance()),
            Some(Keyword::Contains) => {
                contains(rest.advance(), Test::NotContainsKey, Test::NotContains)
            }
            _ => {
                rest.note(Expected::Keyword(Keyword::In));
                rest.expect(Expected::Keyword(Keyword::Contains))
            }
        },
        Some(Keyword::Like) => term.map(Test::Like).parse(rest),
        Some(Keyword::Between) => {
            let (rest, low) = term(rest)?;
            let (rest, _) = keyword(Keyword::And)(rest)?;
            let (rest, high) = term(rest)?;
            Ok((rest, Test::Between(low, high)))
        }
        Some(Keyword::Is) => alt((
            keyword(Keyword::Null).map(|_| Test::IsNull),
            phrase([Keyword::Not, Keyword::Null]).map(|_| Test::IsNotNull),
        ))
        .parse(rest),
        _ => {
            input.note(Expected::Kind("a comparison"));
            for word in [
                Keyword::In,
                Keyword::Contains,
                Keyword::Like,
                Keyword::Between,
                Keyword::Not,
            ] {
                input.note(Expected::Keyword(word));
            }
            input.expect(Expected::Keyword(Keyword::Is))
        }
    }
}

fn contains(input: Tokens<'_>, key: fn(Expr) -> Test, value: fn(Expr) -> Test) -> Parsed<'_, Test> {
    match keyword(Keyword::Key)(input) {
        Ok((rest, _)) => term.map(key).parse(rest),
        Err(_) => term.map(value).parse(input),
    }
}

fn in_values(input: Tokens<'_>) -> Parsed<'_, InValues> {
    match input.first().kind {
        TokenKind::Symbol(Symbol::LeftParen) => {
            let inside = input.advance();
            if let Ok((rest, _)) = symbol(Symbol::RightParen)(inside) {
                return Ok((rest, InValues::List(Vec::new())));
            }
            in_parens(comma_list(term)).map(InValues::List).parse(input)
        }
        TokenKind::Symbol(Symbol::Question | Symbol::Colon) => {
            marker.map(InValues::Marker).parse(input)
        }
        _ => {
            input.note(Expected::Symbol(Symbol::LeftParen));
            input.expect(Expected::Kind("a bind marker"))
        }
    }
}

/// `USING ...`, perhaps, with some of these parameters in any order.
pub(super) fn using<'a>(allowed: &'static [UsingKind]) -> impl Fn(Tokens<'a>) -> Parsed<'a, Using> {
    move |input| {
        let Ok((rest, _)) = keyword(Keyword::Using)(input) else {
            return Ok((input, Using::default()));
        };
        let (rest, parameters) = and_list(|input| using_parameter(input, allowed))(rest)?;
        Ok((rest, Using { parameters }))
    }
}

fn using_parameter<'a>(
    input: Tokens<'a>,
    allowed: &'static [UsingKind],
) -> Parsed<'a, UsingParameter> {
    let word = |kind| match kind {
        UsingKind::Timestamp => Keyword::Timestamp,
        UsingKind::Ttl => Keyword::Ttl,
        UsingKind::Timeout => Keyword::Timeout,
    };
    let found = input.keyword_at(0);
    let Some(kind) = allowed
        .iter()
        .copied()
        .find(|kind| found == Some(word(*kind)))
    else {
        for kind in allowed {
            input.note(Expected::Keyword(word(*kind)));
        }
        return Err(nom::Err::Error(Mismatch));
    };
    let (rest, value) = match kind {
        UsingKind::Timestamp | UsingKind::Ttl => integer_or_marker(input.advance())?,
        UsingKind::Timeout => marker_or("a duration", &[TokenKind::Duration])(input.advance())?,
    };
    let parameter = UsingParameter {
        kind,
        value,
        span: input.span_to(rest),
    };
    Ok((rest, parameter))
}
