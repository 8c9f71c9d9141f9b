//! From an expression to a [`Term`].

use std::borrow::Cow;
use std::convert::Infallible;
use std::fmt::Debug;
use std::sync::Arc;

use cql_syntax::{Expr, ExprKind, QualifiedName, Span, TypeName, standard_type};
use cql_types::{CqlType, UdtType, parse_type};

use crate::error::{DiagnosticCode, PlanError, WithCode as _};
use crate::expr::call::{self, Arguments, Resolved};
use crate::expr::coalesce;
use crate::expr::constant::{constant, default_type, is_open, without_parentheses};
use crate::expr::functions::{CAST, ELEMENT, FIELD, TO_JSON, can_cast};
use crate::expr::label::{label, reference_name};
use crate::expr::markers::{Receiver, Variables};
use crate::expr::overload::{self, Argument};
use crate::expr::term::{NoRow, Term, serialize};
use crate::expr::typed::{Typed, assignable};
use crate::expr::user_call::UserCall;
use crate::expr::user_overload::suggest_user_function;
use crate::expr::values;

/// The meaning of the names in an expression, which depends on its clause.
pub(crate) trait Names: Sized {
    /// A column, or a part of one, that terms can read.
    type Column: Debug + Clone;

    /// Compiles what only some places know: columns, their parts, conversions.
    fn named(
        compiler: &mut Compiler<'_, Self>,
        expr: &Expr,
    ) -> Result<Typed<Self::Column>, PlanError>;

    /// Compiles the call of a native function; `given` has its arguments if they are compiled already.
    fn call(
        compiler: &mut Compiler<'_, Self>,
        name: &QualifiedName,
        arguments: &[Expr],
        given: Option<Vec<Argument<'_, Self::Column>>>,
        span: Span,
    ) -> Result<Typed<Self::Column>, PlanError> {
        named_call(compiler, name, arguments, given, span)
    }

    /// Notes the call of a user-defined function or aggregate, and gives the term for its result.
    fn user_call(
        compiler: &mut Compiler<'_, Self>,
        call: UserCall<Self::Column>,
    ) -> Result<Term<Self::Column>, PlanError>;

    /// The name that drivers see for an argument that is a marker.
    fn argument_in(keyspace: &str, function: &str, position: usize) -> String;

    /// The same for a native function.
    fn argument(function: &str, position: usize) -> String {
        Self::argument_in("system", function, position)
    }

    /// A user type of the keyspace.
    fn user_type(&self, name: &str) -> Option<Arc<UdtType>>;

    /// Whether `(x)` for a user type gives its first field. In Cassandra's selectors it is just `x`.
    fn parentheses_make_user_types(&self) -> bool {
        true
    }
}

/// Compiles expressions; notes the types of their markers.
pub(crate) struct Compiler<'a, N> {
    pub(crate) names: &'a mut N,
    pub(crate) variables: &'a mut Variables,
}

impl Names for NoRow {
    type Column = Infallible;

    fn named(
        compiler: &mut Compiler<'_, Self>,
        expr: &Expr,
    ) -> Result<Typed<Infallible>, PlanError> {
        Err(match &expr.kind {
            ExprKind::Cast { value, to } => {
                let function = format!("cast_as_{to}");
                let name = &Self::argument(&function, 0);
                let from = compiler.typed_or_default(without_parentheses(value), name)?;
                return cast(compiler, value, from, to, expr.span);
            }
            ExprKind::Tuple(items) if items.len() == 1 => {
                return compiler
                    .typed_or_default(without_parentheses(expr), &Self::argument("", 0));
            }
            ExprKind::Field { base, field } if compiler.variables.is_in_transaction() => {
                return match &base.kind {
                    ExprKind::Column(row) => compiler.variables.references().column(row, field),
                    _ => field_of(compiler, base, field, expr.span),
                };
            }
            ExprKind::Element { base, key } => {
                return referenced_element(compiler, base, key, expr.span);
            }
            ExprKind::Column(name) if compiler.variables.is_in_transaction() => {
                PlanError::invalid(format!("the row {name} cannot be used as a value"))
                    .at(expr.span)
                    .help(format!("name one of its columns, as {name}.column"))
            }
            ExprKind::Column(name) => PlanError::invalid(format!(
                "the column {} cannot be used as a value here",
                name.as_str()
            ))
            .at(expr.span)
            .help(format!("write '{}' if you meant a string", name.as_str())),
            _ => PlanError::invalid("this expression cannot be used as a value here").at(expr.span),
        })
    }

    fn user_call(compiler: &mut Compiler<'_, Self>, call: UserCall) -> Result<Term, PlanError> {
        match call.callee.aggregate() {
            Some(aggregate) => Err(PlanError::invalid(format!(
                "the aggregate {} can be used only in the selection of a SELECT",
                aggregate.name
            ))),
            None => compiler.variables.result_of(call),
        }
    }

    fn argument_in(keyspace: &str, function: &str, position: usize) -> String {
        format!("arg{position}({keyspace}.{function})")
    }

    fn user_type(&self, _: &str) -> Option<Arc<UdtType>> {
        None
    }
}

/// SQL's `now()` is a time, and CQL's is a timeuuid.
fn with_time_hint(error: PlanError, from: &CqlType, to: &CqlType) -> PlanError {
    match (from, to) {
        (CqlType::TimeUuid, CqlType::Timestamp) => {
            error.help("write current_timestamp(), or convert a timeuuid with to_timestamp()")
        }
        (CqlType::TimeUuid, CqlType::Date) => {
            error.help("write current_date(), or convert a timeuuid with to_date()")
        }
        _ => error,
    }
}

/// Compiles `base.field`.
pub(crate) fn field_of<N: Names>(
    compiler: &mut Compiler<'_, N>,
    base: &Expr,
    field: &cql_syntax::Name,
    span: Span,
) -> Result<Typed<N::Column>, PlanError> {
    let whole = compiler.typed(base)?;
    let name = label(base);
    let CqlType::Udt { def, .. } = &whole.ty else {
        return Err(PlanError::invalid(format!(
            "Invalid field selection: {name} of type {} is not a user type",
            whole.ty
        ))
        .at(span));
    };
    let found = def
        .field(field.as_str())
        .and_then(|(index, ty)| Some((i32::try_from(index).ok()?, ty.clone())));
    let Some((index, ty)) = found else {
        return Err(PlanError::invalid(format!(
            "{name} of type {} has no field {}",
            def.name,
            field.as_str()
        ))
        .at(field.span)
        .did_you_mean(field.as_str(), def.fields.iter().map(|(name, _)| &**name)));
    };
    let index = Typed {
        term: Term::Constant(Arc::from(index.to_be_bytes())),
        ty: CqlType::Int,
    };
    Ok(overload::call(&FIELD, vec![whole, index], ty, span))
}

/// Compiles `base[key]` of a reference.
fn referenced_element(
    compiler: &mut Compiler<'_, NoRow>,
    base: &Expr,
    key: &Expr,
    span: Span,
) -> Result<Typed<Infallible>, PlanError> {
    let whole = compiler.typed(base)?;
    let (role, ty, element) = match &whole.ty {
        CqlType::Map { key, value, .. } => ("key", CqlType::clone(key), value),
        CqlType::Set { element, .. } => ("value", CqlType::clone(element), element),
        CqlType::List { element, .. } => ("idx", CqlType::Int, element),
        ty => {
            return Err(PlanError::invalid(format!(
                "{} of type {ty} has no elements",
                label(base)
            ))
            .at(span));
        }
    };
    let (name, returns) = (
        &format!("{role}({})", reference_name(base)),
        CqlType::clone(element),
    );
    let term = compiler.receive(key, Receiver { name, ty: &ty })?;
    if compiler.variables.is_in_transaction() {
        compiler.variables.references().note_element(&whole, &term);
    }
    Ok(overload::call(
        &ELEMENT,
        vec![whole, Typed { term, ty }],
        returns,
        span,
    ))
}

/// Compiles the call of a native function.
pub(crate) fn named_call<N: Names>(
    compiler: &mut Compiler<'_, N>,
    name: &QualifiedName,
    arguments: &[Expr],
    given: Option<Vec<Argument<'_, N::Column>>>,
    span: Span,
) -> Result<Typed<N::Column>, PlanError> {
    let text = name.name.as_str();
    let overloads = overload::overloads(name, arguments.len(), span)
        .map_err(|error| suggest_user_function(error, name, compiler.variables))?;
    let compiled = (0..).zip(arguments).map(|(position, argument)| {
        if is_open(argument) {
            Ok(Argument::Open(argument))
        } else {
            compiler
                .typed_for(argument, &N::argument(text, position))
                .map(Argument::Typed)
        }
    });
    let given = given.map_or_else(|| compiled.collect(), Ok)?;
    let (function, types) = overload::resolve(text, &overloads, arguments, &given, span)?;
    let terms = call::terms(compiler, given, &types, &|position| {
        N::argument(text, position)
    })?;
    // Its escapes double with each level.
    if function.names == TO_JSON && terms.iter().any(|term| term.nesting(TO_JSON) >= 3) {
        return Err(
            PlanError::invalid("to_json may be nested at most 3 levels deep")
                .at(span)
                .with_code(DiagnosticCode::Limit),
        );
    }
    let returns = overload::returned(&function.returns, &types);
    let arguments = terms.into_iter().zip(types);
    let arguments = arguments.map(|(term, ty)| Typed { term, ty }).collect();
    Ok(overload::call(function, arguments, returns, span))
}

/// Compiles `CAST(value AS to)`; `from` is the compiled value.
pub(crate) fn cast<N: Names>(
    compiler: &Compiler<'_, N>,
    value: &Expr,
    from: Typed<N::Column>,
    to: &TypeName,
    span: Span,
) -> Result<Typed<N::Column>, PlanError> {
    // The conditions of a view, which are compiled without a schema, are stored as written.
    let keeps_name = |name: &str| {
        compiler.variables.schema.is_none() || compiler.names.user_type(name).is_some()
    };
    let to = compiler.hint(&standard_type(to, &keeps_name), span)?;
    if from.ty == to {
        return Ok(from);
    }
    if !can_cast(&from.ty, &to) {
        return Err(PlanError::invalid(format!(
            "{} of type {} cannot be cast to {to}",
            label(value),
            from.ty
        ))
        .at(span));
    }
    Ok(overload::call(&CAST, vec![from], to, span))
}

impl<N: Names> Compiler<'_, N> {
    /// Compiles an expression for a receiver.
    pub(crate) fn receive(
        &mut self,
        expr: &Expr,
        to: Receiver<'_>,
    ) -> Result<Term<N::Column>, PlanError> {
        let term = match &expr.kind {
            ExprKind::Literal(literal) => constant(literal, expr.span, to)?,
            ExprKind::Marker(marker) => self.variables.marker(marker, to),
            ExprKind::List(items) => match to.ty {
                CqlType::List { element, .. } => self.sequence(items, element, to)?,
                CqlType::Vector {
                    element,
                    dimensions,
                } => {
                    if items.len() != usize::from(*dimensions) {
                        return Err(PlanError::invalid(format!(
                            "Invalid vector literal for {}: expected {dimensions} elements, but given {}",
                            to.name,
                            items.len()
                        ))
                        .at(expr.span));
                    }
                    self.sequence(items, element, to)?
                }
                _ => return Err(mismatch("list literal", expr.span, to)),
            },
            ExprKind::Set(items) => match to.ty {
                CqlType::Set { element, .. } => self.sequence(items, element, to)?,
                CqlType::Map { .. } if items.is_empty() => Term::Parts {
                    ty: to.ty.clone(),
                    parts: Vec::new(),
                },
                _ => return Err(mismatch("set literal", expr.span, to)),
            },
            ExprKind::Map(entries) => {
                let CqlType::Map { key, value, .. } = to.ty else {
                    return Err(mismatch("map literal", expr.span, to));
                };
                let mut parts = Vec::with_capacity(entries.len() * 2);
                for (k, v) in entries {
                    parts.push(self.element(k, key, "key", to)?);
                    parts.push(self.element(v, value, "value", to)?);
                }
                Term::Parts {
                    ty: to.ty.clone(),
                    parts,
                }
            }
            ExprKind::Udt(entries) if matches!(to.ty, CqlType::Map { .. }) => {
                return self.receive(&map_of_columns(entries, expr.span), to);
            }
            ExprKind::Udt(entries) => self.fields(entries, expr.span, to)?,
            ExprKind::Tuple(items) => self.tuple(items, expr.span, to)?,
            ExprKind::Call {
                function,
                arguments,
            } if let [argument] = arguments.as_slice()
                && let Some((chosen, ty)) = overload::by_result(function, argument, to.ty)
                && !self.is_user_defined(function) =>
            {
                let name = &N::argument(function.name.as_str(), 0);
                let term = self.receive(argument, Receiver { name, ty: &ty })?;
                overload::call(chosen, vec![Typed { term, ty }], to.ty.clone(), expr.span).term
            }
            // Where the type is not known, the hint is no more than a comment.
            ExprKind::TypeHint { ty, value } if self.hint(ty, expr.span).is_err() => {
                return self.receive(value, to);
            }
            _ => {
                let Typed { term, ty } = match &expr.kind {
                    ExprKind::Binary { .. } | ExprKind::Negate(_) => {
                        self.arithmetic(expr, Some(to.ty))?
                    }
                    ExprKind::Call {
                        function,
                        arguments,
                    } => self.function_call(function, arguments, Some(to.ty), expr.span)?,
                    _ => self.typed_for(expr, to.name)?,
                };
                if !assignable(&ty, to.ty) {
                    let error = PlanError::invalid(format!(
                        "Type error: cannot assign {} (type {ty}) to {} (type {})",
                        self.variables.labels.of(expr),
                        to.name,
                        to.ty
                    ));
                    return Err(with_time_hint(error.at(expr.span), &ty, to.ty));
                }
                term
            }
        };
        term.folded(expr.span)
    }

    /// Compiles an expression that has a type of its own.
    pub(crate) fn typed(&mut self, expr: &Expr) -> Result<Typed<N::Column>, PlanError> {
        self.typed_for(expr, &N::argument("", 0))
    }

    /// The same; drivers know a marker behind a type hint by `name`.
    pub(crate) fn typed_for(
        &mut self,
        expr: &Expr,
        name: &str,
    ) -> Result<Typed<N::Column>, PlanError> {
        match &expr.kind {
            ExprKind::Call {
                function,
                arguments,
            } => self.function_call(function, arguments, None, expr.span),
            ExprKind::TypeHint { ty, value } => {
                let ty = self.hint(ty, expr.span)?;
                let term = self.receive(value, Receiver { name, ty: &ty })?;
                Ok(Typed { term, ty })
            }
            ExprKind::Binary { .. } | ExprKind::Negate(_) => self.arithmetic(expr, None),
            _ => N::named(self, expr),
        }
    }

    /// Whether a function, and not only an aggregate, has the name. Either way the statement depends on the answer.
    fn is_user_defined(&mut self, name: &QualifiedName) -> bool {
        let Some(keyspace) = self.variables.defining_keyspace(name) else {
            return false;
        };
        let text = name.name.as_str();
        self.variables.functions.note_name(&keyspace, text);
        keyspace.functions_named(text).next().is_some()
    }

    /// A user's function of that name hides the native one altogether, so its calls keep the meaning that they have always had.
    pub(super) fn means_coalesce(&mut self, name: &QualifiedName) -> bool {
        coalesce::is_coalesce(name) && self.variables.defining_keyspace(name).is_none()
    }

    pub(super) fn function_call(
        &mut self,
        name: &QualifiedName,
        arguments: &[Expr],
        wanted: Option<&CqlType>,
        span: Span,
    ) -> Result<Typed<N::Column>, PlanError> {
        if self.means_coalesce(name) {
            let typed = coalesce::compile(self, arguments, wanted, span);
            return typed.with_code(DiagnosticCode::Function);
        }
        let typed =
            call::resolve(self, name, arguments, wanted, span).and_then(
                |resolved| match resolved {
                    Resolved::Native(given) => N::call(self, name, arguments, given, span),
                    Resolved::User(call) => Ok(Typed {
                        ty: call.callee.returns().clone(),
                        term: N::user_call(self, call).map_err(|error| error.at(span))?,
                    }),
                },
            );
        typed.with_code(DiagnosticCode::Function)
    }

    /// Compiles an expression for a function; one without a type has the default one.
    pub(crate) fn typed_or_default(
        &mut self,
        expr: &Expr,
        name: &str,
    ) -> Result<Typed<N::Column>, PlanError> {
        if !is_open(expr) {
            return self.typed_for(expr, name);
        }
        let Some(ty) = default_type(expr) else {
            return Err(
                PlanError::invalid(format!("Ambiguous operation with {}", label(expr)))
                    .at(expr.span)
                    .help("add a type hint, such as (int) ?"),
            );
        };
        let term = self.receive(expr, Receiver { name, ty: &ty })?;
        Ok(Typed { term, ty })
    }

    /// The type that a hint or a conversion names.
    pub(crate) fn hint(&self, ty: &TypeName, span: Span) -> Result<CqlType, PlanError> {
        parse_type(&ty.to_string(), &|name| self.names.user_type(name))
            .map_err(|error| PlanError::invalid(error.to_string()).at(span))
    }

    fn sequence(
        &mut self,
        items: &[Expr],
        ty: &CqlType,
        to: Receiver<'_>,
    ) -> Result<Term<N::Column>, PlanError> {
        let parts = items
            .iter()
            .map(|item| self.element(item, ty, "value", to))
            .collect::<Result<_, _>>()?;
        Ok(Term::Parts {
            ty: to.ty.clone(),
            parts,
        })
    }

    fn element(
        &mut self,
        item: &Expr,
        ty: &CqlType,
        role: &str,
        of: Receiver<'_>,
    ) -> Result<Term<N::Column>, PlanError> {
        let name = &format!("{role}({})", of.name);
        match self.receive(item, Receiver { name, ty })? {
            Term::Null => {
                Err(PlanError::invalid("null is not supported inside collections").at(item.span))
            }
            term => Ok(term),
        }
    }

    fn fields(
        &mut self,
        entries: &[(cql_syntax::Name, Expr)],
        span: Span,
        to: Receiver<'_>,
    ) -> Result<Term<N::Column>, PlanError> {
        let CqlType::Udt { def, .. } = to.ty else {
            return Err(mismatch("user type literal", span, to));
        };
        let mut parts = vec![Term::Null; def.fields.len()];
        for (name, value) in entries {
            let Some((index, ty)) = def.field(name.as_str()) else {
                return Err(PlanError::invalid(format!(
                    "Unknown field '{}' in value of user defined type {}",
                    name.as_str(),
                    def.name
                ))
                .at(name.span)
                .did_you_mean(name.as_str(), def.fields.iter().map(|(name, _)| &**name)));
            };
            let name = &format!("{}.{}", to.name, name.as_str());
            let term = self.receive(value, Receiver { name, ty })?;
            if let Some(part) = parts.get_mut(index) {
                *part = term;
            }
        }
        Ok(Term::Parts {
            ty: to.ty.clone(),
            parts,
        })
    }

    /// A tuple, or a user type by the order of its fields.
    fn tuple(
        &mut self,
        items: &[Expr],
        span: Span,
        to: Receiver<'_>,
    ) -> Result<Term<N::Column>, PlanError> {
        let types: Vec<&CqlType> = match (to.ty, items) {
            (CqlType::Tuple(types), _) => types.iter().collect(),
            (CqlType::Udt { def, .. }, [first, rest @ ..])
                if !rest.is_empty()
                    || self.names.parentheses_make_user_types()
                        && def
                            .fields
                            .first()
                            .is_some_and(|(_, ty)| has_shape(first, ty)) =>
            {
                def.fields.iter().map(|(_, ty)| ty).collect()
            }
            // One expression in parentheses is that expression.
            (_, [only]) => return self.receive(only, to),
            _ => return Err(mismatch("tuple literal", span, to)),
        };
        if items.len() > types.len() {
            return Err(PlanError::invalid(format!(
                "Invalid tuple literal for {}: too many elements. Type {} expects {} but got {}",
                to.name,
                to.ty,
                types.len(),
                items.len()
            ))
            .at(span));
        }
        let mut parts = Vec::with_capacity(types.len());
        for (index, (item, ty)) in items.iter().zip(types).enumerate() {
            let name = &format!("{}[{index}]", to.name);
            parts.push(self.receive(item, Receiver { name, ty })?);
        }
        Ok(Term::Parts {
            ty: to.ty.clone(),
            parts,
        })
    }
}

impl<N: Names> Arguments<N::Column> for Compiler<'_, N> {
    fn variables(&mut self) -> &mut Variables {
        self.variables
    }

    fn marker_name(keyspace: &str, function: &str, position: usize) -> String {
        N::argument_in(keyspace, function, position)
    }

    fn with_own_type(&mut self, expr: &Expr, name: &str) -> Result<Typed<N::Column>, PlanError> {
        self.typed_for(expr, name)
    }

    fn as_operand(
        &mut self,
        expr: &Expr,
        wanted: Option<&CqlType>,
        name: &str,
    ) -> Result<Typed<N::Column>, PlanError> {
        self.operand(expr, wanted, name)
    }

    fn with_type(&mut self, expr: &Expr, to: Receiver<'_>) -> Result<Term<N::Column>, PlanError> {
        self.receive(expr, to)
    }
}

/// Whether an expression could be of a type, judging by its fields alone: `({a: 1})` is a value in parentheses unless `a` is a field
/// of the first field.
fn has_shape(expr: &Expr, ty: &CqlType) -> bool {
    match (&expr.kind, ty) {
        (ExprKind::TypeHint { value, .. }, _) => has_shape(value, ty),
        (ExprKind::Udt(entries), CqlType::Udt { def, .. }) => entries
            .iter()
            .all(|(name, _)| def.field(name.as_str()).is_some()),
        (ExprKind::Udt(_), _) => false,
        (ExprKind::Tuple(_), CqlType::Tuple(_) | CqlType::Udt { .. }) => true,
        (ExprKind::Tuple(items), _) => matches!(&items[..], [only] if has_shape(only, ty)),
        _ => true,
    }
}

/// `{k: v}` of two columns is read as a value with fields; only its type tells that it is a map.
fn map_of_columns(entries: &[(cql_syntax::Name, Expr)], span: Span) -> Expr {
    let entries = entries.iter().map(|(name, value)| {
        let (kind, span) = (ExprKind::Column(name.clone()), name.span);
        (Expr { kind, span }, value.clone())
    });
    let kind = ExprKind::Map(entries.collect());
    Expr { kind, span }
}

fn mismatch(what: &str, span: Span, to: Receiver<'_>) -> PlanError {
    PlanError::invalid(format!("Invalid {what} for {} of type {}", to.name, to.ty)).at(span)
}

impl Term {
    /// The value of an expression that becomes part of the schema; `None` is null.
    pub(crate) fn constant_value(
        expr: &Expr,
        to: Receiver<'_>,
    ) -> Result<Option<Vec<u8>>, PlanError> {
        let term = Self::compile(expr, to, &mut Variables::new(0))?;
        values::constant(|values, ctx| Ok(term.argument(&NoRow, values, ctx)?.map(Cow::into_owned)))
    }

    /// Compiles `expr` for a receiver.
    pub(crate) fn compile(
        expr: &Expr,
        to: Receiver<'_>,
        variables: &mut Variables,
    ) -> Result<Self, PlanError> {
        let names = &mut NoRow;
        Compiler { names, variables }
            .receive(expr, to)
            .with_code(DiagnosticCode::Value)
    }
}

impl<C> Term<C> {
    /// Serializes a constructor whose parts are all constants.
    fn folded(self, span: Span) -> Result<Self, PlanError> {
        let Self::Parts { ty, parts } = &self else {
            return Ok(self);
        };
        let constants = parts.iter().map(|part| match part {
            Self::Constant(bytes) => Some(Some(Cow::Borrowed(&**bytes))),
            Self::Null => Some(None),
            Self::Marker { .. } | Self::Column(_) | Self::Parts { .. } | Self::Call(_) => None,
        });
        let Some(constants) = constants.collect::<Option<Vec<_>>>() else {
            return Ok(self);
        };
        let bytes = serialize(ty, &constants).map_err(|error| error.at(span))?;
        Ok(Self::Constant(Arc::from(bytes)))
    }
}
