//! Operations on one column: the assignments of UPDATE and the targets of DELETE.

use std::sync::Arc;

use cql_mutation::Sign;
use cql_schema::{Column, ColumnKind, Table};
use cql_syntax::Span;
use cql_syntax::{
    ArithmeticOp, Assignment, AssignmentOp, Expr, ExprKind, QualifiedName, Target as AstTarget,
};
use cql_types::CqlType;

use crate::compile::resolve::column;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{Receiver, Term, Variables, is_number, result_of};
use crate::plan::{Action, Index, ListEnd};

/// The column as what a term is assigned to.
pub(crate) fn receiver(column: &Column) -> Receiver<'_> {
    Receiver {
        name: &column.name,
        ty: &column.ty,
    }
}

/// The column that an assignment or deletion names: not one of the key.
pub(crate) fn assigned<'t>(table: &'t Table, target: &AstTarget) -> Result<&'t Column, PlanError> {
    let name = target.column();
    let column = column(table, name)?;
    match column.kind {
        ColumnKind::Static | ColumnKind::Regular => Ok(column),
        ColumnKind::PartitionKey | ColumnKind::Clustering => Err(PlanError::invalid(format!(
            "PRIMARY KEY part {} found in SET part",
            column.name
        ))
        .at(name.span)),
    }
}

/// Compiles the right side of an assignment. `is_atomic` says whether Paxos or Raft orders the statement.
pub(crate) fn assignment_action(
    column: &Column,
    assignment: &Assignment,
    variables: &mut Variables,
    is_atomic: bool,
) -> Result<Action, PlanError> {
    let Assignment {
        target,
        op,
        value,
        default,
        ..
    } = assignment;
    let op = *op;
    if let Some(default) = default
        && (column.ty == CqlType::Counter || calculation(column, op).is_none())
    {
        return Err(needless_default(column).at(default.span));
    }
    if let (AstTarget::Column(name), CqlType::Counter) = (target, &column.ty) {
        return counter_action(column, name.span, op, value, variables);
    }
    if let (AstTarget::Column(name), Some(operator)) = (target, calculation(column, op)) {
        return calculation_action(
            (column, name.span),
            operator,
            assignment,
            variables,
            is_atomic,
        );
    }
    match (target, op) {
        (AstTarget::Column(_), AssignmentOp::Set) => {
            Term::compile(value, receiver(column), variables).map(Action::Set)
        }
        (AstTarget::Column(name), AssignmentOp::Add | AssignmentOp::Prepend) => {
            if !column.ty.is_multi_cell() || matches!(column.ty, CqlType::Udt { .. }) {
                return Err(not_multi_cell(column, "+").at(name.span));
            }
            let place = match (op, &column.ty) {
                (AssignmentOp::Prepend, CqlType::List { .. }) => ListEnd::Front,
                (AssignmentOp::Prepend, _) => {
                    return Err(PlanError::invalid(format!(
                        "Invalid operation: {} is not a list, so nothing can be prepended to it",
                        column.name
                    ))
                    .at(name.span)
                    .help(format!("write {0} = {0} + ...", column.name)));
                }
                (AssignmentOp::Set | AssignmentOp::Add | AssignmentOp::Subtract, _) => {
                    ListEnd::Back
                }
            };
            Term::compile(value, receiver(column), variables).map(|term| Action::Add(term, place))
        }
        (AstTarget::Column(name), AssignmentOp::Subtract) => {
            removal_action((column, name.span), value, variables)
        }
        (AstTarget::Element { key, column: name }, AssignmentOp::Set) => match &column.ty {
            CqlType::Map {
                key: key_ty,
                value: value_ty,
                frozen: false,
            } => {
                let key = compile_part(key, &part_name("key", column), key_ty, variables)?;
                let value = compile_part(value, &part_name("value", column), value_ty, variables)?;
                Ok(Action::SetElement(key, value))
            }
            CqlType::List {
                element,
                frozen: false,
            } => list_element_action((column, element), key, value, variables),
            _ => Err(not_multi_cell(column, "[]").at(name.span)),
        },
        (
            AstTarget::Field {
                field,
                column: name,
            },
            AssignmentOp::Set,
        ) => {
            let CqlType::Udt { def, frozen: false } = &column.ty else {
                return Err(not_multi_cell(column, ".").at(name.span));
            };
            let (index, ty) = user_field(def, field)?;
            let name = format!("{}.{}", column.name, field.as_str());
            let value = compile_part(value, &name, ty, variables)?;
            Ok(Action::SetField(index, value))
        }
        (AstTarget::Element { .. } | AstTarget::Field { .. }, _) => Err(PlanError::unsupported(
            "this assignment to an element or field",
            target.column().span,
        )),
    }
}

fn removal_action(
    (column, span): (&Column, Span),
    value: &Expr,
    variables: &mut Variables,
) -> Result<Action, PlanError> {
    match &column.ty {
        CqlType::Set { frozen: false, .. } => {
            Term::compile(value, receiver(column), variables).map(Action::Remove)
        }
        CqlType::Map {
            key, frozen: false, ..
        } => {
            let ty = CqlType::Set {
                element: Arc::clone(key),
                frozen: true,
            };
            let to = Receiver {
                name: &column.name,
                ty: &ty,
            };
            Term::compile(value, to, variables).map(Action::Remove)
        }
        CqlType::List { frozen: false, .. } => {
            Term::compile(value, receiver(column), variables).map(Action::RemoveEqual)
        }
        _ => Err(not_multi_cell(column, "-").at(span)),
    }
}

fn list_element_action(
    (column, element): (&Column, &CqlType),
    subscript: &Expr,
    value: &Expr,
    variables: &mut Variables,
) -> Result<Action, PlanError> {
    let value = |variables: &mut Variables| {
        compile_part(value, &part_name("value", column), element, variables)
    };
    Ok(match list_key(subscript, column, variables)? {
        Some(key) => Action::SetByKey(key, value(variables)?),
        None => Action::SetIndex(
            Index::compile(subscript, column, variables)?,
            value(variables)?,
        ),
    })
}

/// Whether a call in the subscript of a list names an element by its key in a CDC log.
pub(crate) fn is_list_key(function: &QualifiedName) -> bool {
    function.keyspace.is_none() && function.name.as_str() == "scylla_timeuuid_list_index"
}

/// Compiles the key in `SCYLLA_TIMEUUID_LIST_INDEX(key)`; `None` for any other subscript.
fn list_key(
    subscript: &Expr,
    column: &Column,
    variables: &mut Variables,
) -> Result<Option<Term>, PlanError> {
    let ExprKind::Call {
        function,
        arguments,
    } = &subscript.kind
    else {
        return Ok(None);
    };
    match arguments.as_slice() {
        _ if !is_list_key(function) => Ok(None),
        // ScyllaDB's Rust replicator binds a uuid, and its driver checks the type of the marker.
        [key] => compile_part(key, &part_name("idx", column), &CqlType::Uuid, variables).map(Some),
        _ => Err(
            PlanError::invalid("SCYLLA_TIMEUUID_LIST_INDEX takes one timeuuid").at(subscript.span),
        ),
    }
}

/// Compiles `+=` or `-=` of a number or a text.
fn calculation_action(
    (column, span): (&Column, Span),
    operator: ArithmeticOp,
    Assignment { value, default, .. }: &Assignment,
    variables: &mut Variables,
    is_atomic: bool,
) -> Result<Action, PlanError> {
    if !(variables.is_in_transaction() || is_atomic && is_number(&column.ty)) {
        let help = if is_number(&column.ty) {
            "add a condition such as IF EXISTS, or use a counter or a strongly consistent table"
        } else {
            "only a transaction can calculate with this column; put the statement between BEGIN TRANSACTION and COMMIT TRANSACTION"
        };
        return Err(invalid_operation(column, operator.symbol())
            .at(span)
            .help(help));
    }
    // The grammar takes all behind the first sign for one operand, so `c - a - b` would add `b`.
    if operator == ArithmeticOp::Subtract && value.is_sum() {
        return Err(
            PlanError::invalid(format!("Ambiguous subtraction from {}", column.name))
                .at(value.span)
                .help(format!(
                    "put all that is subtracted in parentheses, as in {0} = {0} - (a + b)",
                    column.name
                )),
        );
    }
    let sign = if operator == ArithmeticOp::Subtract {
        Sign::Minus
    } else {
        Sign::Plus
    };
    variables.calls_coalesce |= default.is_some();
    let mut compile = |expr| Term::compile(expr, receiver(column), variables);
    let default = default.as_ref().map(&mut compile).transpose()?;
    Ok(Action::Calculate(sign, compile(value)?, default))
}

fn needless_default(column: &Column) -> PlanError {
    let error = invalid_operation(column, "coalesce");
    if column.ty == CqlType::Counter || column.ty.is_multi_cell() {
        error.help("leave coalesce out; a counter starts at 0, and a collection without elements")
    } else {
        error.help("read the row with LET in a transaction, and calculate with the reference")
    }
}

/// The operator of `+=` or `-=`, if the column is a number or a text that has it.
fn calculation(column: &Column, op: AssignmentOp) -> Option<ArithmeticOp> {
    let operator = match op {
        AssignmentOp::Add => ArithmeticOp::Add,
        AssignmentOp::Subtract => ArithmeticOp::Subtract,
        AssignmentOp::Set | AssignmentOp::Prepend => return None,
    };
    result_of(operator, &column.ty, &column.ty).map(|_| operator)
}

fn counter_action(
    column: &Column,
    span: Span,
    op: AssignmentOp,
    value: &Expr,
    variables: &mut Variables,
) -> Result<Action, PlanError> {
    let action = match op {
        AssignmentOp::Add => Action::Increment,
        AssignmentOp::Subtract => Action::Decrement,
        AssignmentOp::Set | AssignmentOp::Prepend => {
            return Err(PlanError::invalid(format!(
                "Cannot set the value of counter column {} (counters can only be incremented/decremented, not set)",
                column.name
            ))
            .with_code(DiagnosticCode::Counter)
            .at(span)
            .help(format!("write {0} = {0} + ...", column.name)));
        }
    };
    Term::compile(value, receiver(column), variables).map(action)
}

/// Compiles a target of DELETE: a column, or a part of it.
pub(crate) fn delete_action(
    column: &Column,
    target: &AstTarget,
    variables: &mut Variables,
) -> Result<Action, PlanError> {
    match target {
        AstTarget::Column(_) => Ok(Action::Delete),
        AstTarget::Element { key, column: name } => match &column.ty {
            CqlType::Map {
                key: ty,
                frozen: false,
                ..
            } => {
                let key = compile_part(key, &part_name("key", column), ty, variables)?;
                Ok(Action::DeleteElement(key))
            }
            CqlType::Set {
                element: ty,
                frozen: false,
            } => {
                let element = compile_part(key, &part_name("value", column), ty, variables)?;
                Ok(Action::DeleteElement(element))
            }
            CqlType::List { frozen: false, .. } => match list_key(key, column, variables)? {
                Some(key) => Ok(Action::SetByKey(key, Term::Null)),
                None => Index::compile(key, column, variables).map(Action::DeleteIndex),
            },
            _ => Err(not_multi_cell(column, "[]").at(name.span)),
        },
        AstTarget::Field {
            field,
            column: name,
        } => {
            let CqlType::Udt { def, frozen: false } = &column.ty else {
                return Err(not_multi_cell(column, ".").at(name.span));
            };
            let (index, _) = user_field(def, field)?;
            Ok(Action::SetField(index, Term::Null))
        }
    }
}

pub(crate) fn user_field<'d>(
    def: &'d cql_types::UdtType,
    field: &cql_syntax::Name,
) -> Result<(u16, &'d CqlType), PlanError> {
    let found = def.field(field.as_str());
    found
        .and_then(|(index, ty)| Some((u16::try_from(index).ok()?, ty)))
        .ok_or_else(|| {
            PlanError::invalid(format!(
                "UDT column does not have a field named {}",
                field.as_str()
            ))
            .at(field.span)
            .did_you_mean(field.as_str(), def.fields.iter().map(|(name, _)| &**name))
        })
}

/// The name that drivers see for a part of a column.
pub(crate) fn part_name(role: &str, column: &Column) -> String {
    format!("{role}({})", column.name)
}

pub(crate) fn compile_part(
    expr: &Expr,
    name: &str,
    ty: &CqlType,
    variables: &mut Variables,
) -> Result<Term, PlanError> {
    Term::compile(expr, Receiver { name, ty }, variables)
}

fn invalid_operation(column: &Column, op: &str) -> PlanError {
    PlanError::invalid(format!(
        "Invalid operation ({op}) for column {} of type {}",
        column.name, column.ty
    ))
}

fn not_multi_cell(column: &Column, op: &str) -> PlanError {
    invalid_operation(column, op).help("only elements of non-frozen collections and fields of non-frozen user types can be updated individually")
}
