//! Compiles `coalesce(a, b, ...)`, whose arguments must have one type in common.

use cql_syntax::{ArithmeticOp, Expr, ExprKind, QualifiedName, Span};
use cql_types::CqlType;

use crate::error::PlanError;
use crate::expr::call::Arguments;
use crate::expr::constant::{default_type, is_open, without_parentheses};
use crate::expr::functions::{CAST, COALESCE, result_of};
use crate::expr::markers::Receiver;
use crate::expr::number::is_number;
use crate::expr::overload::call;
use crate::expr::typed::{Typed, assignable};

const NAME: &str = "coalesce";

/// Whether a name means it, unless a user's function has that name.
pub(super) fn is_coalesce(name: &QualifiedName) -> bool {
    let keyspace = name.keyspace.as_ref();
    name.name.as_str() == NAME && keyspace.is_none_or(|keyspace| keyspace.as_str() == "system")
}

/// Whether an argument takes the type of the others.
fn takes_type(expr: &Expr) -> bool {
    is_open(expr)
        || matches!(
            without_parentheses(expr).kind,
            ExprKind::List(_)
                | ExprKind::Set(_)
                | ExprKind::Map(_)
                | ExprKind::Tuple(_)
                | ExprKind::Udt(_)
        )
}

/// The type for the values of two others. Numbers are widened as in their sum.
fn common_type(one: &CqlType, other: &CqlType, span: Span) -> Result<CqlType, PlanError> {
    // Any value can be assigned to a blob, but that is hardly what is meant here.
    let fits = |from, to: &CqlType| assignable(from, to) && (from == to || *to != CqlType::Blob);
    let ty = if one == other {
        None
    } else {
        result_of(ArithmeticOp::Add, one, other).filter(is_number)
    };
    ty.or_else(|| fits(other, one).then(|| one.clone()))
        .or_else(|| fits(one, other).then(|| other.clone()))
        .ok_or_else(|| {
            PlanError::invalid(format!(
                "Type error: the arguments of {NAME} have the types {one} and {other}"
            ))
            .at(span)
            .help("convert one of them with CAST")
        })
}

/// The type of arguments of which none has one of its own.
fn type_of_constants(arguments: &[Expr], span: Span) -> Result<CqlType, PlanError> {
    let mut types = arguments
        .iter()
        .filter_map(|expr| default_type(without_parentheses(expr)));
    let first = types.next().ok_or_else(|| {
        PlanError::invalid(format!("Cannot infer the type of the arguments of {NAME}"))
            .at(span)
            .help("add a type hint to one of them, such as (int) ?")
    })?;
    let ty = types.try_fold(first, |ty, other| common_type(&ty, &other, span))?;
    // A marker beside `'a'` must take any text.
    Ok(if ty == CqlType::Ascii {
        CqlType::Text
    } else {
        ty
    })
}

/// Compiles a call whose result should be of the type `wanted`.
pub(super) fn compile<C, A: Arguments<C>>(
    compiler: &mut A,
    arguments: &[Expr],
    wanted: Option<&CqlType>,
    span: Span,
) -> Result<Typed<C>, PlanError> {
    if arguments.is_empty() {
        return Err(PlanError::invalid(format!(
            "Invalid number of arguments in call to function {NAME}: at least 1 required but 0 provided"
        ))
        .at(span));
    }
    // Definitions are compiled without a schema. They are stored as text, which any release must be able to read.
    if compiler.variables().schema.is_none() {
        return Err(PlanError::invalid(format!(
            "{NAME} can be called only in SELECT, INSERT, UPDATE and DELETE"
        ))
        .at(span)
        .help("write its result"));
    }
    compiler.variables().calls_coalesce = true;
    let name = |position| A::marker_name("system", NAME, position);
    let (mut known, mut compiled) = (None::<CqlType>, Vec::with_capacity(arguments.len()));
    for (position, expr) in arguments.iter().enumerate() {
        if takes_type(expr) {
            compiled.push(None);
            continue;
        }
        let beside = known.as_ref().or(wanted);
        let typed = compiler.as_operand(expr, beside, &name(position))?;
        known = Some(match &known {
            Some(ty) => common_type(ty, &typed.ty, expr.span)?,
            None => typed.ty.clone(),
        });
        compiled.push(Some(typed));
    }
    let ty = match known.or_else(|| wanted.cloned()) {
        Some(ty) => ty,
        None => type_of_constants(arguments, span)?,
    };
    let mut terms = Vec::with_capacity(arguments.len());
    for (position, (expr, typed)) in arguments.iter().zip(compiled).enumerate() {
        terms.push(match typed {
            Some(typed) if typed.ty != ty && is_number(&typed.ty) && is_number(&ty) => {
                call(&CAST, vec![typed], ty.clone(), expr.span)
            }
            Some(typed) => typed,
            None => {
                let name = &name(position);
                let term = compiler.with_type(expr, Receiver { name, ty: &ty })?;
                let ty = ty.clone();
                Typed { term, ty }
            }
        });
    }
    Ok(call(&COALESCE, terms, ty, span))
}
