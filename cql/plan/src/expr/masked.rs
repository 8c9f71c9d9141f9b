//! The term that masks a value.

use std::sync::Arc;

use cql_schema::Mask;
use cql_syntax::Span;
use cql_types::CqlType;

use crate::expr::functions;
use crate::expr::overload::call;
use crate::expr::term::Term;
use crate::expr::typed::Typed;

/// The call of a mask's function on a value of type `ty`.
pub(crate) fn masked<C>(value: Term<C>, ty: &CqlType, mask: &Mask) -> Term<C> {
    let rest = mask.typed_arguments(ty).map(|(ty, value)| Typed {
        term: value.map_or(Term::Null, |value| Term::Constant(Arc::from(value))),
        ty,
    });
    let arguments = Vec::from_iter(
        [Typed {
            term: value,
            ty: ty.clone(),
        }]
        .into_iter()
        .chain(rest),
    );
    let mut overloads =
        functions::all().filter(|function| function.names.contains(&mask.function.as_str()));
    let Some(function) = overloads.find(|function| function.arguments.len() == arguments.len())
    else {
        unreachable!("{} is a native function", mask.function)
    };
    call(function, arguments, ty.clone(), Span::default()).term
}
