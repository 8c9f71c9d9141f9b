//! `CREATE FUNCTION` and `CREATE AGGREGATE`.

use cql_syntax::{CreateAggregate, CreateFunction, Name, OnNull, QualifiedName, TypeName};
use schema_compiler::clause;

use super::reader::{Imported, Reader};
use super::tables;
use crate::definition::{Function, Schema, has_signature};
use crate::model::{Aggregate, FunctionKind, Scalar};

pub(super) fn function(
    reader: &mut Reader<'_>,
    create: &CreateFunction,
    schema: &mut Schema,
) -> Imported<()> {
    let kind = FunctionKind::Scalar(Scalar {
        names: create
            .parameters
            .iter()
            .map(|(name, _)| text(name))
            .collect(),
        called_on_null_input: create.on_null == OnNull::Called,
        language: create.language.text.to_lowercase(),
        body: create.body.node.to_string(),
    });
    let parameters = create.parameters.iter().map(|(_, ty)| ty);
    let function = resolved(reader, &create.name, parameters, &create.returns, kind)?;
    add(schema, function, create.or_replace);
    Ok(())
}

pub(super) fn aggregate(
    reader: &mut Reader<'_>,
    create: &CreateAggregate,
    schema: &mut Schema,
) -> Imported<()> {
    let initial = create
        .initial
        .as_ref()
        .map(|term| clause::text(&reader.tokens(term.span)));
    let kind = FunctionKind::Aggregate(Aggregate {
        state_function: text(&create.state_function),
        reduce_function: create.reduce_function.as_ref().map(text),
        final_function: create.final_function.as_ref().map(text),
        initial: initial.filter(|literal| literal != "NULL"),
    });
    let aggregate = resolved(
        reader,
        &create.name,
        create.parameters.iter(),
        &create.state_type,
        kind,
    )?;
    add(schema, aggregate, create.or_replace);
    Ok(())
}

fn text(name: &Name) -> String {
    name.text.to_string()
}

fn resolved<'a>(
    reader: &mut Reader<'_>,
    written: &QualifiedName,
    parameters: impl Iterator<Item = &'a TypeName>,
    ty: &'a TypeName,
    kind: FunctionKind,
) -> Imported<Function> {
    let (keyspace, name) = reader.qualified_name(written)?;
    let span = reader.span(written.span());
    let mut resolve = |written| tables::ty(reader, written, 0).map(|ty| ty.thawed().clone());
    Ok(Function {
        keyspace,
        name,
        doc: String::new(),
        parameters: parameters.map(&mut resolve).collect::<Imported<_>>()?,
        ty: resolve(ty)?,
        kind,
        span,
    })
}

fn add(schema: &mut Schema, new: Function, replaces: bool) {
    let mut known = schema.functions.iter_mut();
    match known.find(|old| has_signature(old, &new.keyspace, &new.name, &new.parameters)) {
        Some(old) if replaces => *old = new,
        Some(_) => {}
        None => schema.functions.push(new),
    }
}
