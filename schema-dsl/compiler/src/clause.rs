//! Pieces of CQL that the language carries in strings: the conditions of a view, constraints, and literals.
//!
//! They are rebuilt from their tokens, so that equal pieces are equal text, and none can end its statement.

pub mod tokens;

use self::tokens::{Kind, lex};
use crate::model::{Condition, Constraint};
use crate::names;
use crate::source::FileId;

const KEYWORDS: [&str; 8] = [
    "and", "between", "contains", "in", "is", "like", "not", "null",
];

/// The tokens of a piece, or none if its quotes or brackets do not match or it has a semicolon.
pub(crate) fn tokens(file: FileId, text: &str) -> Option<Vec<Kind>> {
    let (tokens, diagnostics) = lex(file, text);
    let kinds: Vec<Kind> = tokens.into_iter().map(|token| token.kind).collect();
    let depth = kinds.iter().try_fold(0_usize, |depth, kind| {
        depth.checked_add_signed(nesting(kind))
    });
    let is_whole = depth == Some(0) && !kinds.is_empty() && !kinds.contains(&Kind::Punct(';'));
    (is_whole && diagnostics.is_empty()).then_some(kinds)
}

/// By how much a token changes the depth of brackets.
fn nesting(kind: &Kind) -> isize {
    match kind {
        Kind::Punct('(' | '[' | '{') => 1,
        Kind::Punct(')' | ']' | '}') => -1,
        Kind::Punct(_) | Kind::Word(_) | Kind::Name(_) | Kind::Text(_) => 0,
    }
}

/// Tokens as CQL.
pub fn text(kinds: &[Kind]) -> String {
    let mut out = String::new();
    let mut before = &Kind::Punct('(');
    for kind in kinds {
        let is_joined = match (before, kind) {
            (Kind::Punct('(' | '[' | '{'), _)
            | (_, Kind::Punct(')' | ']' | '}' | ',' | ':'))
            | (Kind::Punct('<' | '>' | '!'), Kind::Punct('=')) => true,
            (Kind::Word(word), Kind::Punct('(')) => !KEYWORDS.contains(&word.as_str()),
            _ => false,
        };
        if !is_joined {
            out.push(' ');
        }
        match kind {
            Kind::Word(word) if KEYWORDS.contains(&word.as_str()) => {
                out.push_str(&word.to_uppercase())
            }
            Kind::Word(word) => out.push_str(word),
            Kind::Name(name) => out.push_str(&names::cql(name)),
            Kind::Text(text) => out.push_str(&names::cql_text(text)),
            Kind::Punct(punct) => out.push(*punct),
        }
        before = kind;
    }
    out
}

/// The conditions of a WHERE clause; none if one of them is not a column, an operator and an operand.
pub fn conditions(kinds: &[Kind]) -> Option<Vec<Condition>> {
    let mut in_between = false;
    let is_separator = |kind: &Kind| match kind {
        Kind::Word(word) if word == "between" => {
            in_between = true;
            false
        }
        Kind::Word(word) if word == "and" => !std::mem::take(&mut in_between),
        _ => false,
    };
    kinds.split(is_separator).map(condition).collect()
}

/// The condition after a column has been renamed.
pub(crate) fn renamed(file: FileId, before: &Condition, from: &str, to: &str) -> Option<Condition> {
    let mut kinds = tokens(file, &before.text)?;
    for kind in kinds.iter_mut().take_while(|kind| !begins_operator(kind)) {
        if matches!(kind, Kind::Word(name) | Kind::Name(name) if name == from) {
            *kind = Kind::Name(to.to_owned());
        }
    }
    condition(&kinds)
}

fn begins_operator(kind: &Kind) -> bool {
    match kind {
        Kind::Punct(punct) => matches!(punct, '=' | '<' | '>' | '!'),
        Kind::Word(word) => KEYWORDS.contains(&word.as_str()),
        Kind::Name(_) | Kind::Text(_) => false,
    }
}

fn condition(kinds: &[Kind]) -> Option<Condition> {
    let operator = kinds.iter().position(begins_operator)?;
    let (left, right) = kinds.split_at_checked(operator)?;
    let columns: Vec<String> = left
        .iter()
        .filter_map(|kind| match kind {
            Kind::Word(name) | Kind::Name(name) => Some(name.clone()),
            Kind::Text(_) | Kind::Punct(_) => None,
        })
        .collect();
    (!columns.is_empty() && right.len() > 1).then(|| Condition {
        text: text(kinds),
        columns,
    })
}

/// Conditions as one clause.
pub fn joined(conditions: &[Condition]) -> String {
    let texts: Vec<&str> = conditions.iter().map(|one| one.text.as_str()).collect();
    texts.join(" AND ")
}

/// What stands behind the `CHECK` of a column; none if a part is no constraint on that column.
pub fn constraints(kinds: &[Kind], column: &str) -> Option<Vec<Constraint>> {
    kinds
        .split(|kind| matches!(kind, Kind::Word(word) if word == "and"))
        .map(|part| constraint(part, column))
        .collect()
}

fn constraint(kinds: &[Kind], column: &str) -> Option<Constraint> {
    let is_operator = |kind: &Kind| matches!(kind, Kind::Punct('=' | '<' | '>' | '!'));
    let (left, right) = kinds.split_at(kinds.iter().position(is_operator).unwrap_or(kinds.len()));
    let (operator, constant) =
        right.split_at(right.iter().take_while(|kind| is_operator(kind)).count());
    let operator = text(operator);
    let compares = ["=", "!=", "<", "<=", ">", ">="].contains(&operator.as_str())
        && matches!(
            constant,
            [Kind::Word(_) | Kind::Text(_)] | [Kind::Punct('-'), Kind::Word(_)]
        );
    let function = match (text(left).as_str(), left) {
        ("NOT NULL", _) if right.is_empty() => return Some(Constraint::NOT_NULL),
        ("json" | "json()", _) if right.is_empty() => Some("JSON"),
        _ if !compares => return None,
        ("length()", _) => Some("LENGTH()"),
        ("octet_length()", _) => Some("OCTET_LENGTH()"),
        ("regexp()", _) if !operator.contains(['<', '>']) => Some("REGEXP()"),
        (_, [Kind::Name(name)]) if name == column => None,
        // Cassandra's DESCRIBE leaves the quotes of the name out.
        (_, [Kind::Word(name)]) if name.eq_ignore_ascii_case(column) => None,
        _ => return None,
    };
    Some(Constraint {
        function,
        comparison: text(right),
    })
}

/// Does CQL write the literals of this type between quotes?
pub fn has_string_literals(cql_type: &str) -> bool {
    matches!(
        cql_type,
        "text" | "varchar" | "ascii" | "date" | "time" | "timestamp" | "inet"
    )
}
