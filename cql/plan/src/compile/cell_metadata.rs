//! `writetime`, `maxwritetime` and `ttl` of a column or of a part of it, and the selectors of row markers and list keys.
//!
//! A column that is stored in parts has a list with the fact of each; a part of such a column has its own.
//! What is stored whole has one fact, and so has each part of it that is there.

use std::sync::Arc;

use cql_schema::ColumnKind;
use cql_syntax::{CellMetadata, Expr, ExprKind, Name, Span};
use cql_types::CqlType;

use crate::compile::resolve::column;
use crate::compile::selector::{Masks, SelectorCompiler, TypedSelector};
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

/// Compiles a call that shows how a row is stored; `None` if no such selector has the name.
pub(crate) fn stored_form(
    compiler: &mut SelectorCompiler<'_, '_>,
    name: &str,
    arguments: &[Expr],
    span: Span,
) -> Option<Result<TypedSelector, PlanError>> {
    let (source, ty) = match name {
        "row_marker_writetime" => (Source::MarkerWriteTime, CqlType::BigInt),
        "row_marker_ttl" => (Source::MarkerTtl, CqlType::Int),
        "list_keys" => return Some(list_keys(compiler, arguments, span)),
        _ => return None,
    };
    if !arguments.is_empty() {
        let error = PlanError::invalid(format!("{name} takes no arguments")).at(span);
        return Some(Err(error.help("for a column, use writetime or ttl")));
    }
    let term = Term::Column(source);
    Some(Ok(Typed { term, ty }))
}

fn list_keys(
    compiler: &mut SelectorCompiler<'_, '_>,
    arguments: &[Expr],
    span: Span,
) -> Result<TypedSelector, PlanError> {
    let names = &mut *compiler.names;
    let named = match arguments {
        [only] if let ExprKind::Column(name) = &only.kind => Some(column(names.table, name)?),
        _ => None,
    };
    let list = named.filter(|one| matches!(one.ty, CqlType::List { frozen: false, .. }));
    let Some(list) = list else {
        return Err(PlanError::invalid(
            "list_keys takes one column, which must be a list that is not frozen",
        )
        .at(span)
        .help("for the keys of a map, use map_keys"));
    };
    let term = Term::Column(Source::ListKeys(names.projection.slot(list)));
    // The keys would tell how many elements a masked list has.
    let hides = names.masks == Masks::Apply && list.mask.is_some();
    Ok(Typed {
        term: if hides { Term::Null } else { term },
        ty: CqlType::List {
            element: Arc::new(CqlType::TimeUuid),
            frozen: false,
        },
    })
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
