//! `token(...)` in a WHERE clause.

use cql_schema::{Column, Table};
use cql_syntax::{ComparisonOperator, Expr, ExprKind, Name, Relation, Test};
use cql_types::CqlType;

use crate::error::{PlanError, PlanErrorKind};
use crate::expr::{Receiver, Term, Variables, token_signature};
use crate::plan::{RangeOp, TOKEN_NAME, TokenBound, TokenTerm};

impl TokenBound {
    /// Compiles `token(names) test`.
    pub(crate) fn compile(
        names: &[Name],
        relation: &Relation,
        table: &Table,
        variables: &mut Variables,
    ) -> Result<Self, PlanError> {
        let keys = table.partition_key();
        let in_order = names.len() == keys.len()
            && names
                .iter()
                .zip(keys)
                .all(|(name, column)| name.as_str() == &*column.name);
        if !in_order {
            return Err(PlanError::invalid(format!(
                "The token function arguments must be in the partition key order: {}",
                names_of(keys)
            ))
            .at(relation.span));
        }
        let Test::Compare(op, expr) = &relation.test else {
            return Err(
                PlanError::unsupported("this operator on token()", relation.span)
                    .kind(PlanErrorKind::Syntax),
            );
        };
        let op = match op.node {
            ComparisonOperator::Equal => None,
            ComparisonOperator::NotEqual => {
                return Err(
                    PlanError::invalid("Unsupported \"!=\" relation on token()").at(relation.span)
                );
            }
            other => RangeOp::of(other),
        };
        let term = match &expr.kind {
            ExprKind::Token(arguments) => TokenTerm::key(arguments, expr, keys, variables)?,
            _ => {
                let to = Receiver {
                    name: TOKEN_NAME,
                    ty: &CqlType::BigInt,
                };
                TokenTerm::Number(Term::compile(expr, to, variables)?)
            }
        };
        Ok(Self { op, term })
    }
}

impl TokenTerm {
    fn key(
        arguments: &[Expr],
        call: &Expr,
        keys: &[Column],
        variables: &mut Variables,
    ) -> Result<Self, PlanError> {
        if arguments.len() != keys.len() {
            return Err(PlanError::invalid(format!(
                "Invalid number of arguments in call to function token: {} required but {} provided",
                keys.len(),
                arguments.len()
            ))
.help(token_signature(keys))
            .at(call.span));
        }
        let terms = arguments.iter().zip(keys).enumerate();
        terms
            .map(|(index, (argument, column))| {
                let name = format!("arg{index}(system.token)");
                let to = Receiver {
                    name: &name,
                    ty: &column.ty,
                };
                Term::compile(argument, to, variables)
            })
            .collect::<Result<_, _>>()
            .map(Self::Key)
    }
}

/// Names with commas between them.
pub(crate) fn names_of(columns: &[Column]) -> String {
    let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
    names.join(", ")
}
