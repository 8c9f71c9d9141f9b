//! What a statement returns: its columns, whether they can be null, and how many rows there are.

use cql_plan::{APPLIED, ResultColumn};
use cql_schema::{ColumnKind, Table};
use cql_syntax::{
    ComparisonOperator, Expr, ExprKind, Left, Literal, Select, Selector, Selectors, Test,
    Transaction, TransactionSelect,
};
use cql_types::CqlType;

use super::catalog::Scope;
use super::markers::{Walk, columns_of};
use super::typed::{Column, Kind, Rows};
use super::types;
use crate::ast::Role;
use crate::model::{self, Native, Type};

pub(super) struct Shape {
    pub(super) columns: Vec<Column>,
    pub(super) rows: Rows,
    pub(super) kind: Kind,
}

impl Shape {
    pub(super) const WRITE: Self = Self {
        columns: Vec::new(),
        rows: Rows::None,
        kind: Kind::Write,
    };
}

pub(super) fn select<'a>(
    select: &'a Select,
    planned: &[ResultColumn],
    is_aggregate: bool,
    scope: Scope<'a>,
) -> Shape {
    let scope = scope.of(&select.from);
    let is_total = is_aggregate && select.group_by.is_empty();
    // A total has a row even if nothing was found.
    let is_column_nullable = |name: &str| is_total || is_null_in_row(name, select, scope);
    let columns = planned.iter().enumerate().map(|(index, one)| {
        let expr = match &select.selectors {
            Selectors::All(_) => None,
            Selectors::List(list) => list.get(index).map(|selector| &selector.expr),
        };
        let hint = |scope: Scope<'a>| match expr {
            _ if select.json => None,
            Some(expr) => scope.type_of(expr),
            None => scope.column_type(&one.name),
        };
        let is_nullable = match expr {
            _ if select.json => false,
            Some(expr) => is_nullable(expr, &is_column_nullable, scope),
            None => is_column_nullable(&one.name),
        };
        let mut column = column(&one.name, &one.ty, &hint, is_nullable, scope);
        // A change has only those fields of an unfrozen user type that were written.
        column.is_raw |= select.function.is_some()
            && hint(scope).is_some_and(|ty| matches!(ty, Type::User { .. }) && ty.is_multi_cell())
            && types::differs_from_raw(scope.model, &column.ty);
        column
    });
    let rows = if is_total {
        Rows::One
    } else if names_one_row(select, scope) {
        Rows::AtMostOne
    } else {
        Rows::Many
    };
    Shape {
        columns: columns.collect(),
        rows,
        kind: Kind::Read,
    }
}

/// `hint` finds the type that the files have for the value. One that loses it by a mask keeps its named tuples.
fn column<'a>(
    name: &str,
    planned: &CqlType,
    hint: &dyn Fn(Scope<'a>) -> Option<&'a Type>,
    is_nullable: bool,
    scope: Scope<'a>,
) -> Column {
    let unmasked = Scope {
        is_result: false,
        ..scope
    };
    let is_declared = hint(scope).is_some();
    let mut ty = types::of(scope.model, planned, hint(unmasked));
    if !is_declared {
        ty = types::without_enums(scope.model, &ty);
    }
    Column {
        name: name.to_owned(),
        is_raw: !is_declared && types::differs_from_raw(scope.model, &ty),
        ty,
        is_nullable,
    }
}

fn is_nullable(expr: &Expr, is_column_nullable: &dyn Fn(&str) -> bool, scope: Scope<'_>) -> bool {
    if let ExprKind::Column(name) = &expr.kind {
        is_column_nullable(name.as_str())
    } else if let ExprKind::Literal(literal) = &expr.kind {
        *literal == Literal::Null
    } else if let Some(arguments) = scope.native_call(expr, &["coalesce"]) {
        (arguments.iter()).all(|one| is_nullable(one, is_column_nullable, scope))
    } else {
        expr.kind != ExprKind::CountRows && scope.native_call(expr, &["count", "sum"]).is_none()
    }
}

fn kind_of(table: &Table, column: &str) -> Option<ColumnKind> {
    Some(table.column(column)?.kind)
}

/// Can this column be null in a row that the read returns?
fn is_null_in_row(name: &str, select: &Select, scope: Scope<'_>) -> bool {
    if select.function.is_some() {
        // The last row of a page of a feed may have nothing but its position.
        return name != "position" || scope.column(name).is_some();
    }
    let (Some(table), Some(declared)) = (scope.planned(), scope.column(name)) else {
        return true;
    };
    let (for_null, for_value): (Vec<_>, Vec<_>) =
        (select.relations.iter()).partition(|one| matches!(one.test, Test::IsNull));
    let is_asked_null = for_null
        .iter()
        .any(|one| matches!(&one.left, Left::Column(own) if own.as_str() == name));
    if can_read_null(declared) || (is_asked_null && !declared.ty.is_multi_cell()) {
        return true;
    }
    let is_of_row = |name: &str| {
        matches!(
            kind_of(table, name),
            Some(ColumnKind::Clustering | ColumnKind::Regular)
        )
    };
    // A partition with nothing but static cells is returned as a row, unless a relation needs a value of a row.
    let mut restricted = for_value.iter().flat_map(|one| columns_of(&one.left));
    if table.has_static() && is_of_row(name) && !restricted.any(|one| is_of_row(one.as_str())) {
        return true;
    }
    let is_key = matches!(
        kind_of(table, name),
        Some(ColumnKind::PartitionKey | ColumnKind::Clustering)
    );
    // No write is needed for a row to lack a counter, or all fields of a type.
    let may_lack_cells = declared.ty == Type::Native(Native::Counter)
        || (matches!(declared.ty, Type::User { .. }) && declared.ty.is_multi_cell());
    !is_key && (declared.optional || may_lack_cells)
}

/// Can a read return null for the column, even if it has no `?`?
pub fn can_read_null(column: &model::Column) -> bool {
    // A row can be written before the static values of its partition. A null collection reads as an empty one.
    let is_collection = matches!(column.ty, Type::List(..) | Type::Set(..) | Type::Map(..));
    (column.role == Role::Static && !is_collection) || can_be_masked_as_null(column)
}

/// Can a role without `UNMASK` read null in place of a value? That of an unfrozen collection only makes it empty.
fn can_be_masked_as_null(column: &model::Column) -> bool {
    let mask = column.mask.as_ref().filter(|_| !column.ty.is_multi_cell());
    mask.is_some_and(|mask| {
        let has_null = mask
            .arguments
            .iter()
            .any(|one| one.eq_ignore_ascii_case("null"));
        // A user-defined function may return anything.
        mask.keyspace.is_some()
            || mask.function == "mask_null"
            || (mask.function == "mask_replace" && has_null)
    })
}

fn names_one_row(select: &Select, scope: Scope<'_>) -> bool {
    let Some(table) = scope.planned().filter(|_| select.function.is_none()) else {
        return false;
    };
    let is_fixed = |name: &str| {
        select.relations.iter().any(|one| {
            matches!(&one.test, Test::Compare(operator, _) if operator.node == ComparisonOperator::Equal)
                && matches!(one.left, Left::Column(_) | Left::Columns(_))
                && columns_of(&one.left).iter().any(|one| one.as_str() == name)
        })
    };
    let are_fixed = |key: &[cql_schema::Column]| key.iter().all(|one| is_fixed(&one.name));
    let is_one =
        |limit: &Expr| matches!(&limit.kind, ExprKind::Literal(Literal::Integer(n)) if &**n == "1");
    let mut unique = table.indexes().iter().filter(|index| index.is_unique());
    select.limit.as_ref().is_some_and(is_one)
        || (are_fixed(table.partition_key()) && (select.distinct || are_fixed(table.clustering())))
        || unique.any(|index| {
            let mut columns = index.columns().map(|id| table.column_by_id(id));
            columns.all(|one| one.is_some_and(|one| is_fixed(&one.name)))
        })
}

/// The server tells these columns only with a result, because they depend on its outcome.
pub(super) fn conditional(walk: &Walk<'_>, is_batch: bool, scope: Scope<'_>) -> Shape {
    let scope = walk.tables.first().map_or(scope, |table| scope.of(table));
    let mut shown = Vec::new();
    if let Some(table) = scope.planned() {
        if walk.tests_existence {
            shown.extend(table.columns());
        } else if is_batch {
            shown.extend(table.partition_key().iter().chain(table.clustering()));
        }
        shown.extend(
            walk.tested
                .iter()
                .filter_map(|name| table.column(name.as_str())),
        );
    }
    let mut columns = vec![Column {
        name: APPLIED.to_owned(),
        ty: Type::Native(Native::Boolean),
        is_nullable: false,
        is_raw: false,
    }];
    for one in shown {
        if columns.iter().all(|known| known.name != *one.name) {
            columns.push(column(
                &one.name,
                &one.ty,
                &|scope| scope.column_type(&one.name),
                true,
                scope,
            ));
        }
    }
    Shape {
        columns,
        rows: if is_batch { Rows::Many } else { Rows::One },
        kind: Kind::Conditional,
    }
}

pub(super) fn transaction(
    transaction: &Transaction,
    planned: &[ResultColumn],
    scope: Scope<'_>,
) -> Shape {
    let kind = |applied, branch| Kind::Transaction {
        applied,
        branch,
        branches: transaction.branches.len(),
    };
    let selectors = match &transaction.select {
        Some(TransactionSelect::References(selectors)) => selectors,
        Some(TransactionSelect::Rows(rows)) => {
            return Shape {
                kind: kind(None, None),
                ..select(rows, planned, false, scope)
            };
        }
        None => {
            return Shape {
                kind: kind(None, None),
                ..Shape::WRITE
            };
        }
    };
    let scope = Scope {
        lets: &transaction.lets,
        ..scope
    };
    let columns = selectors.iter().zip(planned).map(|(selector, one)| {
        let is_nullable =
            !selects(selector, "applied") && is_nullable(&selector.expr, &|_| true, scope);
        column(
            &one.name,
            &one.ty,
            &|scope| scope.type_of(&selector.expr),
            is_nullable,
            scope,
        )
    });
    let position = |name| selectors.iter().position(|one| selects(one, name));
    Shape {
        columns: columns.collect(),
        rows: Rows::One,
        kind: kind(position("applied"), position("branch")),
    }
}

/// What a transaction must select to tell the outcome of its `IF`, if it does not.
pub(super) fn missing_outcome(transaction: &Transaction) -> Option<&'static str> {
    let is_selected = |name: &str| {
        matches!(&transaction.select, Some(TransactionSelect::References(all))
            if all.iter().any(|one| selects(one, name)))
    };
    let branches = &transaction.branches;
    if branches.iter().all(|one| one.conditions.is_empty()) || is_selected("branch") {
        None
    } else if branches.iter().any(|one| one.conditions.is_empty()) {
        // With an ELSE, `[applied]` is always true.
        Some("[branch]")
    } else {
        (!is_selected("applied")).then_some("[applied]")
    }
}

/// Is it `[name]`?
fn selects(selector: &Selector, name: &str) -> bool {
    matches!(&selector.expr.kind, ExprKind::List(items)
        if matches!(items.as_slice(), [Expr { kind: ExprKind::Column(only), .. }] if only.as_str() == name))
}
