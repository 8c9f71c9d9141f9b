//! Operators between terms: what type a constant has beside a column, and what type comes out.

use std::sync::Arc;

use cql_syntax::{ArithmeticOp, Expr, ExprKind, Spanned};
use cql_types::CqlType;

use crate::error::PlanError;
use crate::expr::compile::{Compiler, Names};
use crate::expr::constant::{is_coercible, is_open};
use crate::expr::functions::{operator, result_of};
use crate::expr::markers::Receiver;
use crate::expr::term::{Call, Term};
use crate::expr::typed::Typed;

impl<N: Names> Compiler<'_, N> {
    /// Compiles an operator with its operands. Constants and markers become what is `wanted`, if they can.
    pub(crate) fn arithmetic(
        &mut self,
        expr: &Expr,
        wanted: Option<&CqlType>,
    ) -> Result<Typed<N::Column>, PlanError> {
        match &expr.kind {
            ExprKind::Binary { op, left, right } => {
                let name = |position| N::argument(name_of(op.node), position);
                let left = self.operand(left, wanted, &name(0))?;
                let beside = match (&left.ty, &right.kind) {
                    (CqlType::Date | CqlType::Timestamp, ExprKind::Marker(_)) => {
                        Some(&CqlType::Duration)
                    }
                    _ => wanted,
                };
                let right = self.operand(right, beside, &name(1))?;
                calculation(op, [left, right], None)
            }
            ExprKind::Negate(of) => {
                let of = self.operand(of, wanted, &N::argument("_negate", 0))?;
                // The smallest type, so that the result has that of the operand; a decimal would get another scale.
                let ty = match of.ty {
                    CqlType::Decimal => CqlType::Varint,
                    _ => CqlType::TinyInt,
                };
                let term = Term::Constant(Arc::from((-1_i8).to_be_bytes()));
                let minus_one = Typed { term, ty };
                // The product of a counter is a bigint, but its negation is a counter.
                let returns = (of.ty == CqlType::Counter).then_some(CqlType::Counter);
                let op = Spanned::new(ArithmeticOp::Multiply, expr.span);
                calculation(&op, [minus_one, of], returns)
            }
            _ => unreachable!("an operator: {expr}"),
        }
    }

    pub(super) fn operand(
        &mut self,
        expr: &Expr,
        wanted: Option<&CqlType>,
        name: &str,
    ) -> Result<Typed<N::Column>, PlanError> {
        match &expr.kind {
            ExprKind::Tuple(items) if items.len() == 1 => match items.first() {
                Some(only) => self.operand(only, wanted, name),
                None => unreachable!("one item"),
            },
            ExprKind::Binary { .. } | ExprKind::Negate(_) => self.arithmetic(expr, wanted),
            ExprKind::Call {
                function,
                arguments,
            } if self.means_coalesce(function) => {
                self.function_call(function, arguments, wanted, expr.span)
            }
            _ if !is_open(expr) => self.typed_for(expr, name),
            _ => {
                let Some(ty) = wanted.filter(|ty| is_coercible(expr, ty)).cloned() else {
                    return self.typed_or_default(expr, name);
                };
                let term = self.receive(expr, Receiver { name, ty: &ty })?;
                Ok(Typed { term, ty })
            }
        }
    }
}

/// The name that drivers see for an operator.
fn name_of(op: ArithmeticOp) -> &'static str {
    match op {
        ArithmeticOp::Add => "_add",
        ArithmeticOp::Subtract => "_substract",
        ArithmeticOp::Multiply => "_multiply",
        ArithmeticOp::Divide => "_divide",
        ArithmeticOp::Remainder => "_modulo",
    }
}

fn calculation<C>(
    op: &Spanned<ArithmeticOp>,
    operands: [Typed<C>; 2],
    returns: Option<CqlType>,
) -> Result<Typed<C>, PlanError> {
    let [left, right] = operands;
    let Some(ty) = returns.or_else(|| result_of(op.node, &left.ty, &right.ty)) else {
        let error = PlanError::invalid(format!(
            "the '{}' operation is not supported between {} and {}",
            op.node.symbol(),
            left.ty,
            right.ty
        ));
        // `2024-12-31` without quotes.
        let is_bare_date = op.node == ArithmeticOp::Subtract
            && left.ty == right.ty
            && matches!(left.ty, CqlType::Date | CqlType::Timestamp);
        let error = if is_bare_date {
            error.help("dates must be quoted: '2024-12-31'")
        } else {
            error
        };
        return Err(error.at(op.span));
    };
    let call = Call {
        function: operator(op.node),
        arguments: vec![left.term, right.term],
        types: vec![left.ty, right.ty],
        returns: ty.clone(),
        serial: 0,
        memo: None,
    };
    Ok(Typed {
        term: Term::Call(Box::new(call)),
        ty,
    })
}
