//! Constants: which type takes which, and which one they have where nothing asks for a type.

use std::sync::Arc;

use cql_syntax::{Expr, ExprKind, Literal, Span};
use cql_types::{CqlType, parse_custom, parse_scalar};

use crate::error::PlanError;
use crate::expr::functions::CURRENT_TIMESTAMP;
use crate::expr::markers::Receiver;
use crate::expr::term::Term;

/// Serializes a constant for a receiver.
pub(super) fn constant<C>(
    literal: &Literal,
    span: Span,
    to: Receiver<'_>,
) -> Result<Term<C>, PlanError> {
    let (kind, text) = match literal {
        Literal::Null => return Ok(Term::Null),
        Literal::Boolean(value) => ("BOOLEAN", if *value { "true" } else { "false" }),
        Literal::Integer(text) => ("INTEGER", &**text),
        Literal::Float(text) => ("FLOAT", &**text),
        Literal::String(text) => ("STRING", &**text),
        Literal::Uuid(text) => ("UUID", &**text),
        Literal::Blob(text) => ("HEX", &**text),
        Literal::Duration(text) => ("DURATION", &**text),
    };
    if !takes_constant(to.ty, literal) {
        let error = PlanError::invalid(format!(
            "Invalid {kind} constant ({text}) for \"{}\" of type {}",
            to.name, to.ty
        ))
        .at(span);
        let is_string = matches!(literal, Literal::String(_));
        let is_text = matches!(to.ty, CqlType::Ascii | CqlType::Text);
        return Err(if is_text {
            error.help("put it in single quotes")
        } else if is_string && matches!(to.ty, CqlType::Blob) {
            error.help("write hexadecimal digits after 0x without quotes, or use text_as_blob()")
        } else if is_string
            && to.ty.is_scalar()
            && parse_scalar(to.ty, text).is_ok()
            && !text.is_empty()
        {
            error.help("write it without quotes")
        } else {
            error
        });
    }
    if is_now(to.ty, text) {
        return Ok(current_timestamp());
    }
    let bytes = match to.ty {
        CqlType::Custom(class) if !matches!(literal, Literal::Blob(_)) => parse_custom(class, text),
        ty => parse_scalar(ty, text),
    };
    bytes
        .map(|bytes| Term::Constant(Arc::from(bytes)))
        .map_err(|error| PlanError::invalid(error.to_string()).at(span))
}

/// Whether a constant stands for the time of each request, and so has no value of its own.
#[inline]
pub(super) fn is_now(ty: &CqlType, text: &str) -> bool {
    matches!(ty, CqlType::Timestamp) && text.eq_ignore_ascii_case("now")
}

/// Which kinds of constant a type is written with.
pub(crate) fn takes_constant(ty: &CqlType, literal: &Literal) -> bool {
    use CqlType as Ty;
    match literal {
        _ if matches!(ty, Ty::Custom(_)) => true,
        Literal::Null => true,
        Literal::Boolean(_) => matches!(ty, Ty::Boolean),
        Literal::Integer(_) => matches!(
            ty,
            Ty::BigInt
                | Ty::Counter
                | Ty::Date
                | Ty::Decimal
                | Ty::Double
                | Ty::Float
                | Ty::Int
                | Ty::SmallInt
                | Ty::Time
                | Ty::Timestamp
                | Ty::TinyInt
                | Ty::Varint
        ),
        Literal::Float(_) => matches!(ty, Ty::Decimal | Ty::Double | Ty::Float),
        Literal::String(_) => matches!(
            ty,
            Ty::Ascii | Ty::Text | Ty::Inet | Ty::Date | Ty::Time | Ty::Timestamp
        ),
        Literal::Uuid(_) => matches!(ty, Ty::Uuid | Ty::TimeUuid),
        Literal::Blob(_) => matches!(ty, Ty::Blob),
        Literal::Duration(_) => matches!(ty, Ty::Duration),
    }
}

/// Whether an expression gets its type from where it stands: constants, markers, and constructors of them.
pub(crate) fn is_open(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Literal(_) | ExprKind::Marker(_) => true,
        ExprKind::List(items) | ExprKind::Set(items) | ExprKind::Tuple(items) => {
            items.iter().all(is_open)
        }
        ExprKind::Map(entries) => entries.iter().all(|(k, v)| is_open(k) && is_open(v)),
        ExprKind::Udt(fields) => fields.iter().all(|(_, value)| is_open(value)),
        _ => false,
    }
}

/// An expression without the parentheses around it, for places that take no tuple.
pub(super) fn without_parentheses(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Tuple(items) if let [only] = items.as_slice() => without_parentheses(only),
        _ => expr,
    }
}

/// Whether an open expression may become a value of a type.
pub(crate) fn is_coercible(expr: &Expr, ty: &CqlType) -> bool {
    match &expr.kind {
        ExprKind::Literal(literal) => takes_constant(ty, literal),
        ExprKind::Marker(_) => true,
        ExprKind::List(_) => matches!(ty, CqlType::List { .. } | CqlType::Vector { .. }),
        ExprKind::Set(items) => match ty {
            CqlType::Set { .. } => true,
            CqlType::Map { .. } => items.is_empty(),
            _ => false,
        },
        ExprKind::Map(_) => matches!(ty, CqlType::Map { .. }),
        ExprKind::Udt(_) => matches!(ty, CqlType::Udt { .. }),
        ExprKind::Tuple(items) => match items.as_slice() {
            [only] => is_coercible(only, ty) || matches!(ty, CqlType::Tuple(_)),
            _ => matches!(ty, CqlType::Tuple(_) | CqlType::Udt { .. }),
        },
        _ => false,
    }
}

/// The type that an open expression has as the argument of a function that takes many types.
pub(crate) fn default_type(expr: &Expr) -> Option<CqlType> {
    Some(match &expr.kind {
        ExprKind::Literal(literal) => match literal {
            Literal::Null => return None,
            Literal::Boolean(_) => CqlType::Boolean,
            Literal::Integer(digits) if digits.parse::<i32>().is_ok() => CqlType::Int,
            Literal::Integer(digits) if digits.parse::<i64>().is_ok() => CqlType::BigInt,
            Literal::Integer(_) => CqlType::Varint,
            Literal::Float(_) => CqlType::Double,
            Literal::String(text) if text.is_ascii() => CqlType::Ascii,
            Literal::String(_) => CqlType::Text,
            Literal::Uuid(digits) if digits.get(14..15) == Some("1") => CqlType::TimeUuid,
            Literal::Uuid(_) => CqlType::Uuid,
            Literal::Blob(_) => CqlType::Blob,
            Literal::Duration(_) => CqlType::Duration,
        },
        ExprKind::List(items) => CqlType::List {
            element: Arc::new(default_type(items.first()?)?),
            frozen: true,
        },
        ExprKind::Set(items) => CqlType::Set {
            element: Arc::new(default_type(items.first()?)?),
            frozen: true,
        },
        ExprKind::Tuple(items) => {
            CqlType::Tuple(items.iter().map(default_type).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

/// The term for the constant `'now'` of a timestamp.
pub(crate) fn current_timestamp<C>() -> Term<C> {
    Term::of(&CURRENT_TIMESTAMP, Vec::new())
}
