//! CREATE and DROP of functions and aggregates.
//!
//! INITCOND is checked here, and bodies after authorization. All that concerns other objects is checked when the change is applied.

use cql_schema::{Change, CreateAggregate, CreateFunction, DropFunction, Keyspace, function_type};
use cql_syntax::{self as ast, Expr, Name, OnNull, QualifiedName, StatementKind, TypeName};
use cql_types::CqlType;

use crate::compile::ddl::type_text;
use crate::compile::resolve::Scope;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{Receiver, Term};

const LANGUAGE: &str = "java";

/// Each group decodes INITCOND, and cannot pause meanwhile.
const INITIAL_BYTES_MAX: usize = 64 << 10;

/// The change; `None` for any other statement.
pub(super) fn plan(
    statement: &StatementKind,
    scope: &Scope<'_>,
) -> Result<Option<Change>, PlanError> {
    Ok(Some(match statement {
        StatementKind::CreateFunction(create) => Change::CreateFunction(function(create, scope)?),
        StatementKind::CreateAggregate(create) => {
            Change::CreateAggregate(aggregate(create, scope)?)
        }
        StatementKind::DropFunction(drop) => Change::DropFunction(dropped(drop, scope)?),
        StatementKind::DropAggregate(drop) => Change::DropAggregate(dropped(drop, scope)?),
        _ => return Ok(None),
    }))
}

fn function(create: &ast::CreateFunction, scope: &Scope<'_>) -> Result<CreateFunction, PlanError> {
    let keyspace = scope.existing_keyspace(&create.name)?;
    if !create.language.as_str().eq_ignore_ascii_case(LANGUAGE) {
        return Err(
            PlanError::invalid(format!("Unsupported language {}", create.language))
                .at(create.language.span)
                .help(format!("the only supported language is {LANGUAGE}")),
        );
    }
    let mut arguments = Vec::new();
    for (name, ty) in &create.parameters {
        let text = type_text(ty, &create.name, scope)?;
        resolved(&text, ty, keyspace)?;
        arguments.push((owned(name), text));
    }
    let return_type = type_text(&create.returns, &create.name, scope)?;
    resolved(&return_type, &create.returns, keyspace)?;
    Ok(CreateFunction {
        keyspace: keyspace.name.to_string(),
        name: owned(&create.name.name),
        arguments,
        return_type,
        called_on_null_input: create.on_null == OnNull::Called,
        language: LANGUAGE.to_owned(),
        body: create.body.node.to_string(),
        or_replace: create.or_replace,
        if_not_exists: create.if_not_exists,
    })
}

fn aggregate(
    create: &ast::CreateAggregate,
    scope: &Scope<'_>,
) -> Result<CreateAggregate, PlanError> {
    let keyspace = scope.existing_keyspace(&create.name)?;
    let state_type = type_text(&create.state_type, &create.name, scope)?;
    let initial_state = match &create.initial {
        Some(expr) => initial_state(expr, &resolved(&state_type, &create.state_type, keyspace)?)
            .map_err(|error| error.at(expr.span))?,
        None => None,
    };
    Ok(CreateAggregate {
        keyspace: keyspace.name.to_string(),
        name: owned(&create.name.name),
        argument_types: type_texts(&create.parameters, &create.name, scope)?,
        state_function: owned(&create.state_function),
        state_type,
        final_function: create.final_function.as_ref().map(owned),
        reduce_function: create.reduce_function.as_ref().map(owned),
        initial_state,
        or_replace: create.or_replace,
        if_not_exists: create.if_not_exists,
    })
}

fn initial_state(expr: &Expr, ty: &CqlType) -> Result<Option<Vec<u8>>, PlanError> {
    let value = Term::constant_value(
        expr,
        Receiver {
            name: "INITCOND",
            ty,
        },
    )?;
    match value.as_ref().map(Vec::len) {
        Some(0) if !matches!(ty, CqlType::Ascii | CqlType::Text | CqlType::Blob) => Err(
            PlanError::invalid(format!("INITCOND of type {ty} must not be empty"))
                .help("write a value, or null"),
        ),
        Some(bytes) if bytes > INITIAL_BYTES_MAX => Err(PlanError::invalid(format!(
            "INITCOND has {bytes} bytes, but at most {INITIAL_BYTES_MAX} are allowed"
        ))
        .with_code(DiagnosticCode::Limit)),
        Some(_) | None => Ok(value),
    }
}

fn dropped(drop: &ast::DropFunction, scope: &Scope<'_>) -> Result<DropFunction, PlanError> {
    Ok(DropFunction {
        keyspace: scope.keyspace_of(&drop.name)?,
        name: owned(&drop.name.name),
        argument_types: drop
            .parameters
            .as_deref()
            .map(|types| type_texts(types, &drop.name, scope))
            .transpose()?,
        if_exists: drop.if_exists,
    })
}

fn resolved(text: &str, ty: &TypeName, keyspace: &Keyspace) -> Result<CqlType, PlanError> {
    function_type(text, keyspace).map_err(|error| PlanError::invalid(error.to_string()).at(ty.span))
}

fn type_texts(
    types: &[TypeName],
    owner: &QualifiedName,
    scope: &Scope<'_>,
) -> Result<Vec<String>, PlanError> {
    types.iter().map(|ty| type_text(ty, owner, scope)).collect()
}

fn owned(name: &Name) -> String {
    name.as_str().to_owned()
}
