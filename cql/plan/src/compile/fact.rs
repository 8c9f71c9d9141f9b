//! `writetime`, `maxwritetime` and `ttl` of a column or of a part of it.
//!
//! A column that is stored in parts has a list with the fact of each; a part of such a column has its own.
//! What is stored whole has one fact, and so has each part of it that is there.

use std::sync::Arc;

use cql_schema::ColumnKind;
use cql_syntax::{CellFact, Expr, ExprKind, Name, Span};
use cql_types::CqlType;

use crate::compile::resolve::column;
use crate::compile::selector::{Selected, Selecting};
use crate::error::PlanError;
use crate::expr::{FACT, FACT_OF_PART, FACT_OF_SLICE, FACTS_OF_SLICE, GREATEST, Term, Typed, call};
use crate::plan::Source;

/// Compiles `fact(of)`.
pub(crate) fn cell_fact(
    compiler: &mut Selecting<'_, '_>,
    fact: CellFact,
    of: &Expr,
    span: Span,
) -> Result<Selected, PlanError> {
    let facts = facts(compiler, fact, of, span)?;
    match (fact, &facts.ty) {
        (CellFact::MaxWriteTime, CqlType::List { .. }) => {
            Ok(call(&GREATEST, vec![facts], CqlType::BigInt, span))
        }
        _ => Ok(facts),
    }
}

fn facts(
    compiler: &mut Selecting<'_, '_>,
    fact: CellFact,
    of: &Expr,
    span: Span,
) -> Result<Selected, PlanError> {
    let (base, is_slice) = match &of.kind {
        ExprKind::Column(name) => return of_column(compiler, fact, name, span),
        ExprKind::Field { base, .. } | ExprKind::Element { base, .. } => (base, false),
        ExprKind::Slice { base, .. } => (base, true),
        _ => unreachable!("the grammar has columns and their parts: {of}"),
    };
    let facts = facts(compiler, fact, base, span)?;
    let part = compiler.typed(of)?;
    let CqlType::List { element, .. } = &facts.ty else {
        let ty = facts.ty.clone();
        let function = if is_slice { &FACT_OF_SLICE } else { &FACT };
        return Ok(call(function, vec![part, facts], ty, span));
    };
    let (function, ty) = if is_slice {
        (&FACTS_OF_SLICE, facts.ty.clone())
    } else {
        (&FACT_OF_PART, (**element).clone())
    };
    // The part is a call with the whole value and the key; the facts are found with the same.
    let Term::Call(part) = part.term else {
        unreachable!("a part is a call: {of}");
    };
    let arguments = part.arguments.into_iter().zip(part.types);
    let mut arguments: Vec<Selected> = arguments.map(|(term, ty)| Typed { term, ty }).collect();
    arguments.push(facts);
    Ok(call(function, arguments, ty, span))
}

fn of_column(
    compiler: &mut Selecting<'_, '_>,
    fact: CellFact,
    name: &Name,
    span: Span,
) -> Result<Selected, PlanError> {
    let column = column(compiler.names.table, name)?;
    if let ColumnKind::PartitionKey | ColumnKind::Clustering = column.kind {
        return Err(PlanError::invalid(format!(
            "Cannot use selection function {} on PRIMARY KEY part {}",
            fact.name(),
            column.name
        ))
        .at(span));
    }
    let slot = compiler.names.projection.slot(column);
    let (source, ty) = match fact {
        CellFact::WriteTime | CellFact::MaxWriteTime => (Source::WriteTime(slot), CqlType::BigInt),
        CellFact::Ttl => (Source::Ttl(slot), CqlType::Int),
    };
    let ty = if column.ty.is_multi_cell() {
        CqlType::List {
            element: Arc::new(ty),
            frozen: false,
        }
    } else {
        ty
    };
    let term = Term::Column(source);
    Ok(Typed { term, ty })
}
