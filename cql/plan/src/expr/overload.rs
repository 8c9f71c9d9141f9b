//! Overload resolution: the function that a call means, by its name and the types of its arguments.

use std::sync::Arc;

use cql_syntax::{Expr, QualifiedName, Span};
use cql_types::CqlType;

use super::functions::FROM_JSON;
use crate::error::PlanError;
use crate::expr::aggregate::Aggregate;
use crate::expr::constant::{default_type, is_coercible, without_parentheses};
use crate::expr::functions::{Function, ParameterType, ReturnType, all};
use crate::expr::label::label;
use crate::expr::number::is_number;
use crate::expr::signature::signatures;
use crate::expr::term::{Call, Term};
use crate::expr::typed::{Typed, assignable};

/// An argument as it was written.
pub(crate) enum Argument<'e, C> {
    /// It has a type of its own.
    Typed(Typed<C>),
    /// It takes the type that the function wants.
    Open(&'e Expr),
}

/// How well arguments fit a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MatchQuality {
    /// Some can stand for what is wanted.
    Loose,
    /// Each is of the type that is wanted.
    Exact,
}

/// The functions of a name that take `arity` arguments; at least one.
pub(super) fn overloads(
    name: &QualifiedName,
    arity: usize,
    span: Span,
) -> Result<Vec<&'static Function>, PlanError> {
    let text = name.name.as_str();
    let mut named: Vec<&'static Function> = rows(name).collect();
    if named.is_empty() {
        return Err(unknown(name));
    }
    let fitting = |function: &&Function| function.arguments.len() == arity;
    if !named.iter().any(fitting) {
        let mut wanted: Vec<String> = named
            .iter()
            .map(|function| function.arguments.len().to_string())
            .collect();
        wanted.dedup();
        return Err(PlanError::invalid(format!(
            "Invalid number of arguments in call to function {text}: {} required but {} provided",
            wanted.join(" or "),
            arity
        ))
        .at(span)
        .help(signatures(text, &named)));
    }
    named.retain(fitting);
    Ok(named)
}

/// The overload that fits the arguments best, and the types that they will have.
pub(super) fn resolve<C>(
    text: &str,
    overloads: &[&'static Function],
    arguments: &[Expr],
    given: &[Argument<'_, C>],
    span: Span,
) -> Result<(&'static Function, Vec<CqlType>), PlanError> {
    let candidates = overloads.iter().filter_map(|function| {
        let (types, fit) = types(function.arguments, given)?;
        Some((*function, types, fit))
    });
    let mut candidates: Vec<_> = candidates.collect();
    let best = candidates.iter().map(|(_, _, fit)| *fit).max();
    candidates.retain(|(_, _, fit)| Some(*fit) == best);
    let (function, types) = match (candidates.pop(), candidates.is_empty()) {
        (Some((function, types, _)), true) => (function, types),
        (Some(_), false) => {
            return Err(PlanError::invalid(format!(
                "Ambiguous call to function {text}: more than one overload matches"
            ))
            .at(span)
            .help("add a type hint to an argument, such as (int) ?"));
        }
        (None, _) => {
            return Err(no_matching_overload(text, arguments, given, span)
                .help(signatures(text, overloads)));
        }
    };
    if let ([ParameterType::Vector, ParameterType::Vector], [a, b]) =
        (function.arguments, &types[..])
        && a != b
    {
        return Err(
            PlanError::invalid("All arguments must have the same vector dimensions")
                .at(span)
                .help(format!("got {a} and {b}")),
        );
    }
    Ok((function, types))
}

/// Whether a name can mean a native function or aggregate.
pub(super) fn is_native(name: &QualifiedName) -> bool {
    let text = name.name.as_str();
    rows(name).next().is_some()
        || name.keyspace.is_none()
            && (Aggregate::find(text).is_some() || FROM_JSON.names.contains(&text))
}

/// How well the best native function or aggregate of a name fits.
pub(super) fn native_fit<C>(
    name: &QualifiedName,
    given: &[Argument<'_, C>],
) -> Option<MatchQuality> {
    if let (None, Some(aggregate), [only]) =
        (&name.keyspace, Aggregate::find(name.name.as_str()), given)
    {
        let takes = match only {
            Argument::Typed(typed) => aggregate.takes(&typed.ty),
            Argument::Open(expr) => aggregate.takes(&default_type(expr)?),
        };
        return takes.then_some(MatchQuality::Exact);
    }
    let fitting = rows(name).filter(|function| function.arguments.len() == given.len());
    fitting
        .filter_map(|function| Some(types(function.arguments, given)?.1))
        .max()
}

/// A function of one argument, and the type of that, where only the type of the result tells them: `from_json(text)`, `abs(?)`.
pub(crate) fn by_result(
    name: &QualifiedName,
    argument: &Expr,
    result: &CqlType,
) -> Option<(&'static Function, CqlType)> {
    if FROM_JSON.names.contains(&name.name.as_str()) {
        return Some((&FROM_JSON, CqlType::Text));
    }
    let argument = without_parentheses(argument);
    if !(matches!(argument.kind, cql_syntax::ExprKind::Marker(_)) && is_number(result)) {
        return None;
    }
    let keeps_type = |function: &&Function| {
        matches!(
            (function.arguments, &function.returns),
            ([ParameterType::Number], ReturnType::First)
        )
    };
    Some((rows(name).find(keeps_type)?, result.clone()))
}

/// The call of a function that the planner has chosen.
pub(crate) fn call<C>(
    function: &'static Function,
    arguments: Vec<Typed<C>>,
    returns: CqlType,
    span: Span,
) -> Typed<C> {
    let (arguments, types) = arguments
        .into_iter()
        .map(|argument| (argument.term, argument.ty))
        .unzip();
    let call = Call {
        function,
        arguments,
        types,
        returns: returns.clone(),
        serial: u64::from(span.start),
        memo: None,
    };
    Typed {
        term: Term::Call(Box::new(call)),
        ty: returns,
    }
}

/// The functions of a name; all of them belong to the keyspace `system`.
fn rows(name: &QualifiedName) -> impl Iterator<Item = &'static Function> {
    let keyspace = name
        .keyspace
        .as_ref()
        .map_or("system", |name| name.as_str());
    let is_native = keyspace == "system";
    all().filter(move |function| is_native && function.names.contains(&name.name.as_str()))
}

fn unknown(name: &QualifiedName) -> PlanError {
    let function = name.name.as_str();
    let others = [
        "coalesce",
        "count",
        "min",
        "max",
        "sum",
        "avg",
        "token",
        "writetime",
        "ttl",
    ];
    if FROM_JSON.names.contains(&function) {
        return PlanError::invalid(format!(
            "{function}() takes one text argument and cannot be used where its result type is unknown"
        ))
        .at(name.span())
        .help("add a type hint, such as (int) from_json(?)");
    }
    let known = all().flat_map(|function| function.names).copied();
    match &name.keyspace {
        Some(keyspace) if keyspace.as_str() != "system" => PlanError::invalid(format!(
            "Unknown function '{}.{function}'",
            keyspace.as_str()
        ))
        .at(name.span()),
        _ => {
            let error =
                PlanError::invalid(format!("Unknown function '{function}'")).at(name.span());
            match sql_function_hint(function) {
                Some(hint) => error.help(hint),
                None => error.did_you_mean(function, known.chain(others)),
            }
        }
    }
}

/// What takes the place of a function of SQL.
fn sql_function_hint(function: &str) -> Option<&'static str> {
    Some(match function {
        "lower" | "upper" => {
            "define it with CREATE FUNCTION; to search regardless of case, create an index USING 'sai' WITH OPTIONS = {'case_sensitive': 'false'}"
        }
        "if_not_exists" | "ifnull" | "isnull" | "nvl" => "write coalesce()",
        "nullif" => "define it with CREATE FUNCTION ... CALLED ON NULL INPUT",
        "greatest" | "least" | "ltrim" | "replace" | "rtrim" | "substr" | "substring" | "trim" => {
            "define it with CREATE FUNCTION"
        }
        "array_agg" | "group_concat" | "string_agg" => "define it with CREATE AGGREGATE",
        "concat" => "join text with +",
        "char_length" | "len" => "write length()",
        "date_trunc" => "write floor(), as in floor(at, 1h)",
        "getdate" | "sysdate" => "write current_timestamp()",
        "gen_random_uuid" | "newid" | "nextval" | "uuid_generate_v4" => "write uuid()",
        _ => return None,
    })
}

pub(super) fn no_matching_overload<C>(
    name: &str,
    written: &[Expr],
    given: &[Argument<'_, C>],
    span: Span,
) -> PlanError {
    let shown: Vec<String> = written
        .iter()
        .zip(given)
        .map(|(expr, argument)| match argument {
            Argument::Typed(typed) => format!("{} of type {}", label(expr), typed.ty),
            Argument::Open(_) => label(expr),
        })
        .collect();
    PlanError::invalid(format!(
        "Invalid call to function {name}: no overload accepts {}",
        shown.join(", ")
    ))
    .at(span)
}

/// The types that the arguments will have; none if some cannot be what the function wants.
fn types<C>(
    shapes: &[ParameterType],
    given: &[Argument<'_, C>],
) -> Option<(Vec<CqlType>, MatchQuality)> {
    let mut types: Vec<CqlType> = Vec::with_capacity(shapes.len());
    let mut fit = MatchQuality::Exact;
    for (shape, argument) in shapes.iter().zip(given) {
        let (ty, one) = match shape {
            ParameterType::Is(ty) => (ty.clone(), as_type(argument, ty)?),
            ParameterType::First => {
                let first = types.first()?.clone();
                let fit = as_type(argument, &first)?;
                (first, fit)
            }
            ParameterType::Vector => (vector(argument, given)?, MatchQuality::Exact),
            ParameterType::Quantity if matches!(argument, Argument::Open(expr) if default_type(expr).is_none()) => {
                (CqlType::Int, as_type(argument, &CqlType::Int)?)
            }
            class => {
                let ty = match argument {
                    Argument::Typed(typed) => typed.ty.clone(),
                    Argument::Open(expr) => default_type(expr)
                        .filter(|ty| class.has(ty))
                        .or_else(|| default_type(without_parentheses(expr)))?,
                };
                (class.has(&ty).then_some(ty)?, MatchQuality::Exact)
            }
        };
        fit = fit.min(one);
        types.push(ty);
    }
    Some((types, fit))
}

fn as_type<C>(argument: &Argument<'_, C>, wanted: &CqlType) -> Option<MatchQuality> {
    match argument {
        Argument::Typed(typed) if typed.ty == *wanted => Some(MatchQuality::Exact),
        Argument::Typed(typed) => assignable(&typed.ty, wanted).then_some(MatchQuality::Loose),
        Argument::Open(expr) if default_type(expr).as_ref() == Some(wanted) => {
            Some(MatchQuality::Exact)
        }
        Argument::Open(expr) => is_coercible(expr, wanted).then_some(MatchQuality::Loose),
    }
}

/// The type of a vector; one without a type has that of another argument, else as many dimensions as it is written
/// with.
fn vector<C>(argument: &Argument<'_, C>, given: &[Argument<'_, C>]) -> Option<CqlType> {
    let typed = |argument: &Argument<'_, C>| match argument {
        Argument::Typed(typed) if ParameterType::Vector.has(&typed.ty) => Some(typed.ty.clone()),
        Argument::Typed(_) | Argument::Open(_) => None,
    };
    let written = |argument: &Argument<'_, C>| match argument {
        Argument::Open(Expr {
            kind: cql_syntax::ExprKind::List(items),
            ..
        }) => Some(CqlType::Vector {
            element: Arc::new(CqlType::Float),
            dimensions: u16::try_from(items.len()).ok()?,
        }),
        Argument::Typed(_) | Argument::Open(_) => None,
    };
    if let Argument::Typed(_) = argument {
        return typed(argument);
    }
    let known = given.iter().find_map(typed);
    let known = known.or_else(|| given.iter().find_map(written))?;
    match argument {
        Argument::Open(expr) => is_coercible(expr, &known).then_some(known),
        Argument::Typed(_) => None,
    }
}

impl ParameterType {
    /// Whether a type is of this class.
    fn has(&self, ty: &CqlType) -> bool {
        match self {
            Self::Is(wanted) => wanted == ty,
            Self::First | Self::Any => true,
            Self::Number => is_number(ty),
            Self::Text => matches!(ty, CqlType::Ascii | CqlType::Text),
            Self::Quantity => {
                matches!(ty, CqlType::TinyInt | CqlType::SmallInt)
                    || assignable(ty, &CqlType::Varint)
                    || Self::Text.has(ty)
            }
            Self::Collection => ty.is_collection(),
            Self::Map => matches!(ty, CqlType::Map { .. }),
            Self::ListOrSet => matches!(ty, CqlType::List { .. } | CqlType::Set { .. }),
            Self::Numbers => match ty {
                CqlType::List { element, .. } | CqlType::Set { element, .. } => is_number(element),
                _ => false,
            },
            Self::Vector => match ty {
                CqlType::Vector { element, .. } => **element == CqlType::Float,
                _ => false,
            },
        }
    }
}

pub(super) fn returned(returned: &ReturnType, types: &[CqlType]) -> CqlType {
    match (returned, types.first()) {
        (ReturnType::Is(ty), _) => ty.clone(),
        (ReturnType::First, Some(first)) => first.clone(),
        (
            ReturnType::Element,
            Some(CqlType::List { element, .. } | CqlType::Set { element, .. }),
        ) => (**element).clone(),
        (ReturnType::Keys, Some(CqlType::Map { key, .. })) => CqlType::Set {
            element: Arc::clone(key),
            frozen: false,
        },
        (ReturnType::Values, Some(CqlType::Map { value, .. })) => CqlType::List {
            element: Arc::clone(value),
            frozen: false,
        },
        (returned, first) => unreachable!("{returned:?} of {first:?}"),
    }
}
