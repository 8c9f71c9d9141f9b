//! From a call to the native or user-defined function that it means.

use std::sync::Arc;

use cql_schema::Keyspace;
use cql_syntax::{Expr, ExprKind, QualifiedName, Span};
use cql_types::{CqlType, parse_type};

use crate::error::PlanError;
use crate::expr::constant::is_open;
use crate::expr::markers::{Receiver, Variables};
use crate::expr::overload::{Argument, is_native};
use crate::expr::term::Term;
use crate::expr::typed::Typed;
use crate::expr::user_call::{Callee, UserCall};
use crate::expr::user_overload::{choose, narrow};

/// Compiles the arguments of a call, in whichever clause it stands.
pub(crate) trait Arguments<C> {
    fn variables(&mut self) -> &mut Variables;

    /// The name that drivers see for a marker that is an argument.
    fn marker_name(keyspace: &str, function: &str, position: usize) -> String;

    fn with_own_type(&mut self, expr: &Expr, name: &str) -> Result<Typed<C>, PlanError>;

    /// Compiles an expression with a type of its own, whose constants and markers become what is `wanted`, if they can.
    fn as_operand(
        &mut self,
        expr: &Expr,
        wanted: Option<&CqlType>,
        name: &str,
    ) -> Result<Typed<C>, PlanError>;

    fn with_type(&mut self, expr: &Expr, to: Receiver<'_>) -> Result<Term<C>, PlanError>;
}

/// What a call turns out to be.
pub(crate) enum Resolved<'e, C> {
    User(UserCall<C>),
    /// It has the arguments if they had to be compiled to find that out.
    Native(Option<Vec<Argument<'e, C>>>),
}

/// Resolves a call whose result should be of the type `wanted`. Each argument is compiled once, however deep it lies.
pub(crate) fn resolve<'e, C, A: Arguments<C>>(
    compiler: &mut A,
    name: &QualifiedName,
    written: &'e [Expr],
    wanted: Option<&CqlType>,
    span: Span,
) -> Result<Resolved<'e, C>, PlanError> {
    let (text, variables) = (name.name.as_str(), compiler.variables());
    if variables.schema.is_none() && !is_native(name) {
        return Err(PlanError::invalid(format!("{name} is not a native function"))
            .at(name.span())
            .help("user-defined functions can be called only in SELECT, INSERT, UPDATE and DELETE"));
    }
    let Some(keyspace) = variables.defining_keyspace(name) else {
        return Ok(Resolved::Native(None));
    };
    let mut overloads = Callee::overloads(&keyspace, text);
    variables.functions.note_name(&keyspace, text);
    narrow(name, &mut overloads, written.len(), wanted)?;
    let marker = |position| A::marker_name(&keyspace.name, text, position).to_lowercase();
    let (callee, given) = match &overloads[..] {
        [] => return Ok(Resolved::Native(None)),
        [only] if !is_native(name) => (only, written.iter().map(Argument::Open).collect()),
        _ => {
            let given = (0..)
                .zip(written)
                .map(|(position, expr)| argument(compiler, expr, &marker(position), &keyspace));
            let given = given.collect::<Result<Vec<_>, _>>()?;
            match choose(name, &overloads, written, &given, span)? {
                Some(callee) => (callee, given),
                None => return Ok(Resolved::Native(Some(given))),
            }
        }
    };
    let arguments = terms(compiler, given, callee.parameters(), &marker)?;
    let variables = compiler.variables();
    variables.functions.note_call(callee);
    variables
        .labels
        .keyspaces
        .insert(span.start, Arc::clone(&keyspace.name));
    Ok(Resolved::User(UserCall {
        callee: callee.clone(),
        arguments,
        keyspace,
    }))
}

/// Gives the open arguments the types of the chosen function.
pub(super) fn terms<C>(
    compiler: &mut impl Arguments<C>,
    given: Vec<Argument<'_, C>>,
    types: &[CqlType],
    marker: &dyn Fn(usize) -> String,
) -> Result<Vec<Term<C>>, PlanError> {
    let terms = given
        .into_iter()
        .zip(types)
        .enumerate()
        .map(|(position, (argument, ty))| match argument {
            Argument::Typed(typed) => Ok(typed.term),
            Argument::Open(expr) => compiler.with_type(
                expr,
                Receiver {
                    name: &marker(position),
                    ty,
                },
            ),
        });
    terms.collect()
}

/// An argument of a function that has several overloads.
fn argument<'e, C>(
    compiler: &mut impl Arguments<C>,
    expr: &'e Expr,
    name: &str,
    keyspace: &Keyspace,
) -> Result<Argument<'e, C>, PlanError> {
    if is_open(expr) {
        return Ok(Argument::Open(expr));
    }
    if let ExprKind::TypeHint { ty, value } = &expr.kind
        && let Ok(ty) = parse_type(&ty.to_string(), &|name| keyspace.types.get(name).cloned())
    {
        let term = compiler.with_type(value, Receiver { name, ty: &ty })?;
        return Ok(Argument::Typed(Typed { term, ty }));
    }
    let error = match compiler.with_own_type(expr, name) {
        Ok(typed) => return Ok(Argument::Typed(typed)),
        Err(error) => error,
    };
    // Nothing inside of these has been compiled yet.
    let needs_receiver = match &expr.kind {
        ExprKind::Call { arguments, .. } => arguments.iter().all(is_open),
        ExprKind::List(_)
        | ExprKind::Set(_)
        | ExprKind::Map(_)
        | ExprKind::Tuple(_)
        | ExprKind::Udt(_) => error.span == Some(expr.span),
        _ => false,
    };
    if needs_receiver {
        Ok(Argument::Open(expr))
    } else {
        Err(error)
    }
}

/// The user-defined function that a mask means for a column of type `ty`; `None` if it means a native one.
pub(crate) fn resolve_mask<C>(
    compiler: &mut impl Arguments<C>,
    name: &QualifiedName,
    written: &[Expr],
    ty: &CqlType,
    keyspace: &Keyspace,
) -> Result<Option<Callee>, PlanError> {
    let (mut overloads, span) = (Callee::overloads(keyspace, name.name.as_str()), name.span());
    if overloads.is_empty() {
        return Ok(None);
    }
    narrow(name, &mut overloads, written.len() + 1, Some(ty))?;
    let mut given = vec![Argument::Typed(Typed {
        term: Term::Null,
        ty: ty.clone(),
    })];
    for expr in written {
        given.push(argument(compiler, expr, name.name.as_str(), keyspace)?);
    }
    let column = Expr {
        kind: ExprKind::Column(cql_syntax::Name {
            text: "the column".into(),
            ..name.name.clone()
        }),
        span,
    };
    Ok(choose(
        name,
        &overloads,
        &[&[column], written].concat(),
        &given,
        span,
    )?
    .cloned())
}
