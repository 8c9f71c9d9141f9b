//! `MASKED WITH`.

use std::sync::Arc;

use cql_schema::Mask;
use cql_syntax::ColumnMask;
use cql_types::{Bound, CqlType};

use crate::error::PlanError;
use crate::expr::{Receiver, Term, Variables, constant, masked};

/// The mask of a column of type `ty`, with its arguments evaluated.
pub(crate) fn definition(mask: &ColumnMask, column: &str, ty: &CqlType) -> Result<Mask, PlanError> {
    let (name, written) = match mask {
        ColumnMask::Default => {
            return checked(
                Mask {
                    function: "mask_default".to_owned(),
                    arguments: Vec::new(),
                },
                column,
                ty,
            );
        }
        ColumnMask::Call(name, arguments) => (name, arguments),
    };
    if name
        .keyspace
        .as_ref()
        .is_some_and(|keyspace| keyspace.as_str() != "system")
    {
        return Err(
            PlanError::invalid(format!("Unable to find masking function {name}"))
                .at(name.span())
                .help("only native functions can mask a column"),
        );
    }
    let function = name.name.as_str().to_owned();
    let types = Mask::argument_types(&function, written.len(), ty)
        .map_err(|error| PlanError::invalid(error.to_string()).at(name.span()))?;
    let mut arguments = Vec::new();
    for (expr, ty) in written.iter().zip(&types) {
        let term = Term::compile(expr, Receiver { name: column, ty }, &mut Variables::new(0))?;
        arguments.push(constant(|values, ctx| {
            Ok(match term.evaluate(values, ctx)? {
                Bound::Value(value) => Some(value.into_owned()),
                Bound::Null | Bound::Unset => None,
            })
        })?);
    }
    checked(
        Mask {
            function,
            arguments,
        },
        column,
        ty,
    )
    .map_err(|error| error.at(name.span()))
}

fn checked(mask: Mask, column: &str, ty: &CqlType) -> Result<Mask, PlanError> {
    if *ty == CqlType::Ascii
        && mask
            .arguments
            .get(2)
            .is_some_and(|padding| !padding.as_deref().unwrap_or_default().is_ascii())
    {
        return Err(PlanError::invalid(format!(
            "The padding of the ascii column {column} must be an ASCII character"
        )));
    }
    // What the function rejects would fail every read of the column.
    let value = match ty {
        CqlType::Text | CqlType::Ascii | CqlType::Blob => Term::Constant(Arc::from(&b"sample"[..])),
        _ => Term::Null,
    };
    let sample = masked(value, ty, &mask);
    constant(|values, ctx| sample.evaluate(values, ctx).map(drop))
        .map_err(|error| PlanError::invalid(error.message))?;
    Ok(mask)
}
