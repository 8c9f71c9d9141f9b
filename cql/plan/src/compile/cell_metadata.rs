//! `writetime`, `maxwritetime` and `ttl` of a column or of a part of it.
//!
//! A column that is stored in parts has a list with the fact of each; a part of such a column has its own.
//! What is stored whole has one fact, and so has each part of it that is there.

use std::sync::Arc;

use cql_schema::ColumnKind;
use cql_syntax::{CellMetadata, Expr, ExprKind, Name, Span};
use cql_types::CqlType;

use crate::compile::resolve::column;
use crate::compile::selector::{SelectorCompiler, TypedSelector};
use crate::error::PlanError;
use crate::expr::{
    ELEMENT_METADATA_OF_SLICE, GREATEST, METADATA, METADATA_OF_PART, METADATA_OF_SLICE, Term,
    Typed, call,
};
use crate::plan::Source;

/// Compiles `metadata(of)`.
pub(crate) fn cell_metadata(
    compiler: &mut SelectorCompiler<'_, '_>,
    metadata: CellMetadata,
    of: &Expr,
    span: Span,
) -> Result<TypedSelector, PlanError> {
    let element_metadata = element_metadata(compiler, metadata, of, span)?;
    match (metadata, &element_metadata.ty) {
        (CellMetadata::MaxWriteTime, CqlType::List { .. }) => Ok(call(
            &GREATEST,
            vec![element_metadata],
            CqlType::BigInt,
            span,
        )),
        _ => Ok(element_metadata),
    }
}

fn element_metadata(
    compiler: &mut SelectorCompiler<'_, '_>,
    metadata: CellMetadata,
    of: &Expr,
    span: Span,
) -> Result<TypedSelector, PlanError> {
    let (base, is_slice) = match &of.kind {
        ExprKind::Column(name) => return of_column(compiler, metadata, name, span),
        ExprKind::Field { base, .. } | ExprKind::Element { base, .. } => (base, false),
        ExprKind::Slice { base, .. } => (base, true),
        _ => unreachable!("the grammar only allows a column, element or field: {of}"),
    };
    let element_metadata = element_metadata(compiler, metadata, base, span)?;
    let part = compiler.typed(of)?;
    let CqlType::List { element, .. } = &element_metadata.ty else {
        let ty = element_metadata.ty.clone();
        let function = if is_slice {
            &METADATA_OF_SLICE
        } else {
            &METADATA
        };
        return Ok(call(function, vec![part, element_metadata], ty, span));
    };
    let (function, ty) = if is_slice {
        (&ELEMENT_METADATA_OF_SLICE, element_metadata.ty.clone())
    } else {
        (&METADATA_OF_PART, (**element).clone())
    };
    // The part is a call with the whole value and the key; the facts are found with the same.
    let Term::Call(part) = part.term else {
        unreachable!("an element or field selector must compile to a call: {of}");
    };
    let arguments = part.arguments.into_iter().zip(part.types);
    let mut arguments: Vec<TypedSelector> =
        arguments.map(|(term, ty)| Typed { term, ty }).collect();
    arguments.push(element_metadata);
    Ok(call(function, arguments, ty, span))
}

fn of_column(
    compiler: &mut SelectorCompiler<'_, '_>,
    metadata: CellMetadata,
    name: &Name,
    span: Span,
) -> Result<TypedSelector, PlanError> {
    let column = column(compiler.names.table, name)?;
    if let ColumnKind::PartitionKey | ColumnKind::Clustering = column.kind {
        return Err(PlanError::invalid(format!(
            "Cannot use selection function {} on PRIMARY KEY part {}",
            metadata.name(),
            column.name
        ))
        .at(span));
    }
    let slot = compiler.names.projection.slot(column);
    let (source, ty) = match metadata {
        CellMetadata::WriteTime | CellMetadata::MaxWriteTime => {
            (Source::WriteTime(slot), CqlType::BigInt)
        }
        CellMetadata::Ttl => (Source::Ttl(slot), CqlType::Int),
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
