//! Plans a statement with markers in place of its literals, so that the plan serves other values.
//!
//! A literal is replaced only where its receiver has the type, and the plan does not look at the
//! value. The others stay constants: those of selectors and GROUP BY, which name and type the
//! result, and those below functions, operators, casts and hints, which take part in typing.

use cql_schema::Schema;
use cql_syntax::{
    BatchStatement, BatchStatementKind, Condition, ConditionKind, Delete, Expr, ExprKind, InValues,
    Insert, InsertSource, Left, LiteralToken, Marker, OrderBy, Relation, Select, Statement,
    StatementKind, Target, Test, Transaction, TransactionSelect, TransactionTest, Update, Using,
};
use cql_types::CqlType;

use crate::compile::assignment::is_list_key;
use crate::compile::prepare::prepare_with_markers;
use crate::expr::{LiteralTypes, takes_constant};
use crate::plan::{Prepared, PreparedKind};

/// Plans a read or write for all texts of its shape. `literals` are those that
/// [`scan_shape`](cql_syntax::scan_shape) has found in its text, which [`prepare`](crate::prepare)
/// must have accepted.
///
/// With the values of [`LiteralTypes::convert`], the plan binds to the same command or mutations
/// as that of the other text, or fails with the same message. The span of such an error is wrong
/// for the other text.
///
/// Returns `None` for any other statement, for one with markers, and for a write that reads its rows,
/// whose errors need their spans after it was bound. The same holds for user-defined functions in terms.
#[must_use]
pub fn prepare_parameterized(
    mut statement: Statement,
    literals: &[LiteralToken],
    schema: &Schema,
    keyspace: Option<&str>,
) -> Option<(Prepared, LiteralTypes)> {
    if !statement.markers().is_empty() {
        return None;
    }
    let mut replaced = Vec::new();
    for expr in Operands::of(&mut statement.kind)? {
        let span = expr.span;
        // The scan leaves out some literals, and takes the operator of `n-1` for a sign.
        if let Ok(position) = literals.binary_search_by_key(&span, |literal| literal.span) {
            let index = u16::try_from(replaced.len()).ok()?;
            let marker = ExprKind::Marker(Marker {
                index,
                name: None,
                span,
            });
            replaced.push((position, std::mem::replace(&mut expr.kind, marker)));
        }
    }
    let prepared = prepare_with_markers(&statement, replaced.len(), schema, keyspace).ok()?;
    let has_calls = prepared
        .functions
        .as_ref()
        .is_some_and(|functions| functions.precede_binding());
    if has_calls || reads_rows(&prepared.kind) {
        return None;
    }
    let mut types = vec![None; literals.len()];
    for ((position, kind), variable) in replaced.iter().zip(&prepared.variables) {
        let ty = &variable.ty;
        let fits = matches!(kind, ExprKind::Literal(literal) if takes_constant(ty, literal));
        // The constants of a custom type have their own conversion.
        if !fits || matches!(ty, CqlType::Custom(_)) {
            return None;
        }
        *types.get_mut(*position)? = Some(ty.clone());
    }
    Some((prepared, LiteralTypes(types.into_boxed_slice())))
}

fn reads_rows(kind: &PreparedKind) -> bool {
    matches!(kind, PreparedKind::Write(plan) if plan.depends_on_rows())
        || matches!(kind, PreparedKind::Batch(batch)
            if batch.statements.iter().any(|plan| plan.depends_on_rows()))
}

/// Collects the literals of a statement that mean the same as a marker with their value.
struct Operands<'s>(Vec<&'s mut Expr>);

impl<'s> Operands<'s> {
    /// The literals in the order of the text; `None` unless the statement reads or writes rows.
    fn of(kind: &'s mut StatementKind) -> Option<Vec<&'s mut Expr>> {
        let mut operands = Self(Vec::new());
        match kind {
            StatementKind::Select(select) => operands.select(select),
            StatementKind::Insert(insert) => operands.insert(insert),
            StatementKind::Update(update) => operands.update(update),
            StatementKind::Delete(delete) => operands.delete(delete),
            StatementKind::Batch(batch) => {
                operands.using(&mut batch.using);
                operands.writes(&mut batch.statements);
            }
            StatementKind::Transaction(transaction) => operands.transaction(transaction),
            _ => return None,
        }
        operands.0.sort_by_key(|expr| expr.span);
        Some(operands.0)
    }

    fn transaction(&mut self, transaction: &'s mut Transaction) {
        for row in &mut transaction.lets {
            self.select(&mut row.select);
        }
        if let Some(TransactionSelect::Rows(select)) = &mut transaction.select {
            self.select(select);
        }
        for branch in &mut transaction.branches {
            for condition in &mut branch.conditions {
                if let TransactionTest::Compare(_, right) = &mut condition.test {
                    self.term(&mut condition.left);
                    self.term(right);
                }
            }
            self.writes(&mut branch.writes);
        }
        self.writes(&mut transaction.trailing_writes);
    }

    fn writes(&mut self, statements: &'s mut [BatchStatement]) {
        for statement in statements {
            match &mut statement.kind {
                BatchStatementKind::Insert(insert) => self.insert(insert),
                BatchStatementKind::Update(update) => self.update(update),
                BatchStatementKind::Delete(delete) => self.delete(delete),
            }
        }
    }

    fn select(&mut self, select: &'s mut Select) {
        self.relations(&mut select.relations);
        for column in &mut select.order_by {
            match &mut column.by {
                OrderBy::Nearest(vector) | OrderBy::NearestDescending(vector) => self.term(vector),
                OrderBy::Ascending | OrderBy::Descending => {}
            }
        }
        self.terms(select.per_partition_limit.as_mut_slice());
        self.terms(select.limit.as_mut_slice());
        self.using(&mut select.using);
    }

    fn insert(&mut self, insert: &'s mut Insert) {
        match &mut insert.source {
            InsertSource::Values {
                values, more_rows, ..
            } => {
                self.terms(values);
                for row in more_rows {
                    self.terms(&mut row.node);
                }
            }
            InsertSource::Json { value, .. } => self.term(value),
        }
        self.using(&mut insert.using);
    }

    fn update(&mut self, update: &'s mut Update) {
        self.using(&mut update.using);
        for assignment in &mut update.assignments {
            self.target(&mut assignment.target);
            self.terms(assignment.default.as_mut_slice());
            self.term(&mut assignment.value);
        }
        self.relations(&mut update.relations);
        self.condition(update.condition.as_mut());
    }

    fn delete(&mut self, delete: &'s mut Delete) {
        for target in &mut delete.targets {
            self.target(target);
        }
        self.using(&mut delete.using);
        self.relations(&mut delete.relations);
        self.condition(delete.condition.as_mut());
    }

    fn using(&mut self, using: &'s mut Using) {
        for parameter in &mut using.parameters {
            self.term(&mut parameter.value);
        }
    }

    fn target(&mut self, target: &'s mut Target) {
        if let Target::Element { key, .. } = target {
            self.term(key);
        }
    }

    fn condition(&mut self, condition: Option<&'s mut Condition>) {
        if let Some(condition) = condition
            && let ConditionKind::All(relations) = &mut condition.kind
        {
            self.relations(relations);
        }
    }

    fn relations(&mut self, relations: &'s mut [Relation]) {
        for Relation { left, test, .. } in relations {
            // In `(a) = 1` the literal is the value of `a`, but a marker would be a tuple.
            let takes_tuples = matches!(left, Left::Columns(_));
            if let Left::Element { key: term, .. } | Left::Coalesce { default: term, .. } = left {
                self.term(term);
            }
            let operands: Vec<&'s mut Expr> = match test {
                Test::Compare(_, value)
                | Test::Contains(value)
                | Test::ContainsKey(value)
                | Test::NotContains(value)
                | Test::NotContainsKey(value)
                | Test::Like(value) => vec![value],
                Test::Between(low, high) => vec![low, high],
                Test::In(InValues::List(values)) | Test::NotIn(InValues::List(values)) => {
                    values.iter_mut().collect()
                }
                Test::In(InValues::Marker(_))
                | Test::NotIn(InValues::Marker(_))
                | Test::IsNull
                | Test::IsNotNull
                | Test::Matches(_) => Vec::new(),
            };
            for operand in operands {
                if !(takes_tuples && matches!(operand.kind, ExprKind::Literal(_))) {
                    self.term(operand);
                }
            }
        }
    }

    fn terms(&mut self, exprs: &'s mut [Expr]) {
        for expr in exprs {
            self.term(expr);
        }
    }

    fn term(&mut self, expr: &'s mut Expr) {
        if matches!(expr.kind, ExprKind::Literal(_)) {
            self.0.push(expr);
            return;
        }
        match &mut expr.kind {
            // The arguments of `token` have the types of the partition key.
            ExprKind::List(items)
            | ExprKind::Set(items)
            | ExprKind::Tuple(items)
            | ExprKind::Token(items) => self.terms(items),
            ExprKind::Call {
                function,
                arguments,
            } if is_list_key(function) => self.terms(arguments),
            ExprKind::Map(entries) => {
                for (key, value) in entries {
                    self.term(key);
                    self.term(value);
                }
            }
            ExprKind::Udt(fields) => {
                for (_, value) in fields {
                    self.term(value);
                }
            }
            ExprKind::Literal(_)
            | ExprKind::Marker(_)
            | ExprKind::Call { .. }
            | ExprKind::CountRows
            | ExprKind::CellMetadata { .. }
            | ExprKind::Cast { .. }
            | ExprKind::TypeHint { .. }
            | ExprKind::Binary { .. }
            | ExprKind::Negate(_)
            | ExprKind::Column(_)
            | ExprKind::Field { .. }
            | ExprKind::Element { .. }
            | ExprKind::Slice { .. } => {}
        }
    }
}
