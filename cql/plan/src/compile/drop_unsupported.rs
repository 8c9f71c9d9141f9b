//! DROP of objects of kinds that the database does not have yet: none of them exists.

use cql_syntax::{Span, StatementKind};

use crate::compile::resolve::Scope;
use crate::error::PlanError;

/// Refuses to drop what does not exist; `Ok(true)` if that is fine, because IF EXISTS was said, and `Ok(false)` if the
/// statement is another one.
pub(crate) fn drops_nothing(
    statement: &StatementKind,
    scope: &Scope<'_>,
) -> Result<bool, PlanError> {
    let (if_exists, what, name, span) = match statement {
        StatementKind::DropFunction(drop) => {
            (drop.if_exists, "Function", &drop.name, drop.name.span())
        }
        StatementKind::DropAggregate(drop) => {
            (drop.if_exists, "Aggregate", &drop.name, drop.name.span())
        }
        StatementKind::DropTrigger(drop) => {
            scope.keyspace_of(&drop.table)?;
            let name = drop.name.as_str();
            return not_found(drop.if_exists, "Trigger", name, drop.name.span);
        }
        _ => return Ok(false),
    };
    let full = format!("{}.{}", scope.keyspace_of(name)?, name.name.as_str());
    not_found(if_exists, what, &full, span)
}

fn not_found(if_exists: bool, what: &str, name: &str, span: Span) -> Result<bool, PlanError> {
    if if_exists {
        Ok(true)
    } else {
        Err(PlanError::invalid(format!("{what} '{name}' doesn't exist")).at(span))
    }
}
