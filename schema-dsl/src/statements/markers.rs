//! One walk over a statement, which finds what each bind marker stands for, and what the writes do.

use cql_syntax::{
    Assignment, AssignmentOp, BatchStatement, BatchStatementKind, ComparisonOperator, Condition,
    ConditionKind, Delete, Expr, ExprKind, InValues, Insert, InsertSource, Left, Literal, Name,
    OrderBy, QualifiedName, Relation, Select, Selectors, Statement, StatementKind, Target, Test,
    Transaction, TransactionSelect, TransactionTest, Update, Using,
};

use super::catalog::Scope;
use super::typed::Mistake;
use super::types;
use crate::model::{Field, Form, Stored, Type};

/// Whether a place takes null.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Null {
    /// The server refuses it.
    Refused,
    /// It would be stored in the column or field of this description, which has no `?`.
    Undeclared(String),
    /// The server takes it.
    #[default]
    Taken,
    /// It is stored in a column with `?`.
    Declared,
}

/// Where a value stands.
#[derive(Clone, Debug, Default)]
pub(super) struct Place {
    /// The type that the files have there.
    pub(super) ty: Option<Type>,
    pub(super) null: Null,
    pub(super) takes_unset: bool,
}

impl Place {
    fn new(ty: Option<&Type>, null: Null) -> Self {
        Self {
            ty: ty.cloned(),
            null,
            takes_unset: false,
        }
    }

    fn or_unset(self) -> Self {
        Self {
            takes_unset: true,
            ..self
        }
    }
}

/// Decides which literals may stand for an enum.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Only its present values are written.
    Stored,
    /// Old rows may still have a retired value.
    Compared,
    /// A range may end anywhere.
    Bound,
}

pub(super) struct Walk<'a> {
    /// By the index of the marker.
    pub(super) places: Vec<Place>,
    /// Each mention of a table.
    pub(super) tables: Vec<&'a QualifiedName>,
    /// The columns that `IF` tests.
    pub(super) tested: Vec<&'a Name>,
    /// Whether there is `IF EXISTS` or `IF NOT EXISTS`.
    pub(super) tests_existence: bool,
    /// Whether a second run could write something else than the first.
    pub(super) is_volatile: bool,
    /// The literals that their enums lack.
    pub(super) unknown_values: Vec<Mistake>,
    /// What the value that is being walked is for.
    purpose: Purpose,
}

impl<'a> Walk<'a> {
    pub(super) fn of(statement: &'a Statement, scope: Scope<'a>) -> Self {
        let mut walk = Self {
            places: vec![Place::default(); statement.markers().len()],
            tables: Vec::new(),
            tested: Vec::new(),
            tests_existence: false,
            is_volatile: false,
            unknown_values: Vec::new(),
            purpose: Purpose::Compared,
        };
        let kind = &statement.kind;
        if let StatementKind::Select(select) = kind {
            walk.select(select, scope);
        } else if let StatementKind::Insert(insert) = kind {
            walk.insert(insert, scope);
        } else if let StatementKind::Update(update) = kind {
            walk.update(update, scope);
        } else if let StatementKind::Delete(delete) = kind {
            walk.delete(delete, scope);
        } else if let StatementKind::Batch(batch) = kind {
            walk.using(&batch.using, scope);
            for one in &batch.statements {
                walk.write(one, scope);
            }
        } else if let StatementKind::Transaction(transaction) = kind {
            walk.transaction(transaction, scope);
        }
        walk
    }

    fn enter(&mut self, table: &'a QualifiedName, using: &Using, scope: Scope<'a>) -> Scope<'a> {
        self.tables.push(table);
        self.using(using, scope);
        scope.of(table)
    }

    fn using(&mut self, using: &Using, scope: Scope<'a>) {
        for parameter in &using.parameters {
            let place = Place::new(None, Null::Refused).or_unset();
            self.value(&parameter.value, place, scope);
        }
    }

    fn transaction(&mut self, transaction: &'a Transaction, scope: Scope<'a>) {
        for row in &transaction.lets {
            self.select(&row.select, scope);
        }
        let with_rows = Scope {
            lets: &transaction.lets,
            ..scope
        };
        match &transaction.select {
            Some(TransactionSelect::Rows(select)) => self.select(select, scope),
            Some(TransactionSelect::References(selectors)) => {
                self.operands(selectors.iter().map(|one| &one.expr), None, with_rows);
            }
            None => {}
        }
        for condition in transaction.branches.iter().flat_map(|one| &one.conditions) {
            let mut sides = vec![&condition.left];
            if let TransactionTest::Compare(operator, right) = &condition.test {
                sides.push(right);
                if !is_equality(*operator) {
                    self.purpose = Purpose::Bound;
                }
            }
            let ty = sides.iter().find_map(|side| with_rows.type_of(side));
            self.operands(sides, ty, with_rows);
            self.purpose = Purpose::Compared;
        }
        for write in transaction.writes() {
            self.write(write, with_rows);
        }
    }

    fn select(&mut self, select: &'a Select, scope: Scope<'a>) {
        let scope = self.enter(&select.from, &select.using, scope);
        if let Selectors::List(selectors) = &select.selectors {
            self.operands(selectors.iter().map(|one| &one.expr), None, scope);
        }
        self.relations(&select.relations, &Null::Refused, scope);
        for order in &select.order_by {
            if let OrderBy::Nearest(vector) = &order.by {
                self.value(vector, Place::new(None, Null::Refused), scope);
            }
        }
        for limit in select.limit.iter().chain(&select.per_partition_limit) {
            self.value(limit, Place::new(None, Null::Refused).or_unset(), scope);
        }
    }

    fn write(&mut self, write: &'a BatchStatement, scope: Scope<'a>) {
        match &write.kind {
            BatchStatementKind::Insert(insert) => self.insert(insert, scope),
            BatchStatementKind::Update(update) => self.update(update, scope),
            BatchStatementKind::Delete(delete) => self.delete(delete, scope),
        }
    }

    fn insert(&mut self, insert: &'a Insert, scope: Scope<'a>) {
        let scope = self.enter(&insert.table, &insert.using, scope);
        self.tests_existence |= insert.if_not_exists.is_some();
        match &insert.source {
            InsertSource::Json { value, .. } => {
                self.value(value, Place::new(None, Null::Refused), scope);
            }
            InsertSource::Values {
                columns,
                values,
                more_rows,
                ..
            } => {
                for row in std::iter::once(values).chain(more_rows.iter().map(|row| &row.node)) {
                    for (column, value) in columns.iter().zip(row) {
                        self.value_for(Purpose::Stored, value, written(column, scope), scope);
                    }
                }
            }
        }
    }

    fn update(&mut self, update: &'a Update, scope: Scope<'a>) {
        let scope = self.enter(&update.table, &update.using, scope);
        for assignment in &update.assignments {
            self.assignment(assignment, scope);
        }
        self.relations(&update.relations, &Null::Refused, scope);
        self.condition(update.condition.as_ref(), scope);
    }

    fn assignment(&mut self, assignment: &Assignment, scope: Scope<'a>) {
        let ty = self.target(&assignment.target, scope);
        let place = match (assignment.op, &assignment.target) {
            (AssignmentOp::Set, Target::Column(column)) => written(column, scope),
            (AssignmentOp::Set, Target::Element { .. }) => Place::new(ty, Null::Taken).or_unset(),
            (AssignmentOp::Set, Target::Field { field, .. }) => {
                let whole = scope.column_type(assignment.target.column().as_str());
                in_field(types::declared_field(scope.model, whole, field.as_str())).or_unset()
            }
            (op @ (AssignmentOp::Add | AssignmentOp::Subtract | AssignmentOp::Prepend), _) => {
                let is_collection = ty.is_some_and(Type::is_multi_cell);
                let grows_list = matches!(ty, Some(Type::List(..))) && op != AssignmentOp::Subtract;
                self.is_volatile |= !is_collection || grows_list;
                if is_collection {
                    Place::new(ty, Null::Taken).or_unset()
                } else {
                    Place::new(None, Null::Refused).or_unset()
                }
            }
        };
        let purpose = if assignment.op == AssignmentOp::Subtract {
            Purpose::Compared
        } else {
            Purpose::Stored
        };
        self.value_for(purpose, &assignment.value, place, scope);
        self.operands(&assignment.default, None, scope);
    }

    /// Returns the type of what changes.
    fn target(&mut self, target: &Target, scope: Scope<'a>) -> Option<&'a Type> {
        let ty = scope.column_type(target.column().as_str());
        match target {
            Target::Column(_) => ty,
            Target::Element { key, .. } => {
                // The same index may mean another element the next time.
                self.is_volatile |= matches!(ty, Some(Type::List(..)));
                self.element(ty, key, scope)
            }
            Target::Field { field, .. } => types::field(scope.model, ty, field.as_str()),
        }
    }

    /// Returns the type of the element.
    fn element(&mut self, of: Option<&'a Type>, key: &Expr, scope: Scope<'a>) -> Option<&'a Type> {
        let (key_type, ty) = types::element(of);
        self.value(key, Place::new(key_type, Null::Refused), scope);
        ty
    }

    fn delete(&mut self, delete: &'a Delete, scope: Scope<'a>) {
        let scope = self.enter(&delete.table, &delete.using, scope);
        for target in &delete.targets {
            self.target(target, scope);
        }
        self.relations(&delete.relations, &Null::Refused, scope);
        self.condition(delete.condition.as_ref(), scope);
    }

    fn condition(&mut self, condition: Option<&'a Condition>, scope: Scope<'a>) {
        match condition.map(|condition| &condition.kind) {
            Some(ConditionKind::All(relations)) => {
                self.tested
                    .extend(relations.iter().flat_map(|one| columns_of(&one.left)));
                self.relations(relations, &Null::Taken, scope);
            }
            Some(ConditionKind::Exists) => self.tests_existence = true,
            None => {}
        }
    }

    fn relations(&mut self, relations: &[Relation], null: &Null, scope: Scope<'a>) {
        for Relation { left, test, .. } in relations {
            let ty = self.left(left, scope);
            let (key, element) = types::element(ty.as_ref());
            let (values, ty) = match test {
                Test::Compare(_, value) => (vec![value], ty.as_ref()),
                Test::Between(low, high) => (vec![low, high], ty.as_ref()),
                Test::In(InValues::List(values)) | Test::NotIn(InValues::List(values)) => {
                    (Vec::from_iter(values), ty.as_ref())
                }
                Test::In(InValues::Marker(marker)) | Test::NotIn(InValues::Marker(marker)) => {
                    let list = ty.map(|ty| Type::List(Box::new(ty), Form::Frozen));
                    self.mark(marker.index, Place::new(list.as_ref(), Null::Refused));
                    continue;
                }
                Test::Contains(value) | Test::NotContains(value) => (vec![value], element),
                Test::ContainsKey(value) | Test::NotContainsKey(value) => (vec![value], key),
                Test::Like(value) | Test::Matches(value) => (vec![value], None),
                Test::IsNull | Test::IsNotNull => continue,
            };
            let null = if takes_null(test) {
                null
            } else {
                &Null::Refused
            };
            let is_range = matches!(test, Test::Between(..))
                || matches!(test, Test::Compare(operator, _) if !is_equality(operator.node));
            let purpose = if is_range {
                Purpose::Bound
            } else {
                Purpose::Compared
            };
            for value in values {
                self.value_for(purpose, value, Place::new(ty, null.clone()), scope);
            }
        }
    }

    /// Returns the type of the left side of a relation.
    fn left(&mut self, left: &Left, scope: Scope<'a>) -> Option<Type> {
        let of = |column: &Name| scope.column_type(column.as_str());
        let ty = match left {
            Left::Column(column) => of(column),
            Left::Columns(columns) => {
                let types = columns.iter().map(|column| of(column).cloned());
                return types.collect::<Option<_>>().map(Type::Tuple);
            }
            Left::Element { column, key } => self.element(of(column), key, scope),
            Left::Field { column, field } => types::field(scope.model, of(column), field.as_str()),
            Left::Coalesce { column, default } => {
                self.operands([default], of(column), scope);
                of(column)
            }
            Left::Token(_) | Left::Index(_) => None,
        };
        ty.cloned()
    }

    fn mark(&mut self, index: u16, place: Place) {
        if let Some(slot) = self.places.get_mut(usize::from(index)) {
            *slot = place;
        }
    }

    /// Values that may be null, but not unset.
    fn operands<'e>(
        &mut self,
        all: impl IntoIterator<Item = &'e Expr>,
        ty: Option<&Type>,
        scope: Scope<'a>,
    ) {
        for one in all {
            self.value(one, Place::new(ty, Null::Taken), scope);
        }
    }

    fn value_for(&mut self, purpose: Purpose, expr: &Expr, place: Place, scope: Scope<'a>) {
        self.purpose = purpose;
        self.value(expr, place, scope);
        self.purpose = Purpose::Compared;
    }

    fn value(&mut self, expr: &Expr, place: Place, scope: Scope<'a>) {
        let ty = place.ty.as_ref();
        let parts = ty.map(Type::children).unwrap_or_default();
        let inside = |ty: Option<&&Type>| Place::new(ty.copied(), Null::Refused);
        match &expr.kind {
            ExprKind::Marker(marker) => self.mark(marker.index, place),
            ExprKind::TypeHint { value, .. } => self.value(value, place, scope),
            ExprKind::List(items) | ExprKind::Set(items) => {
                for item in items {
                    self.value(item, inside(parts.first()), scope);
                }
            }
            ExprKind::Map(entries) => {
                for (key, value) in entries {
                    self.value(key, inside(parts.first()), scope);
                    self.value(value, inside(parts.last()), scope);
                }
            }
            ExprKind::Udt(fields) => {
                for (name, value) in fields {
                    let field = types::declared_field(scope.model, ty, name.as_str());
                    self.value(value, in_field(field), scope);
                }
            }
            ExprKind::Tuple(items) => {
                for (index, item) in items.iter().enumerate() {
                    let own = match ty {
                        Some(Type::Record(name)) => in_field(
                            (scope.model.tuple(name)).and_then(|one| one.fields.get(index)),
                        ),
                        Some(Type::Tuple(_)) | None => {
                            Place::new(parts.get(index).copied(), Null::Taken)
                        }
                        // Parentheses around one value.
                        Some(_) => Place::new(ty, place.null.clone()),
                    };
                    self.value(item, own, scope);
                }
            }
            ExprKind::Call { arguments, .. } => {
                // Each native function without arguments reads the clock, or is random.
                self.is_volatile |= arguments.is_empty();
                let is_coalesce = scope.native_call(expr, &["coalesce"]).is_some();
                let ty = ty.or_else(|| scope.type_of(expr)).filter(|_| is_coalesce);
                self.operands(arguments, ty, scope);
            }
            ExprKind::Token(items) => self.operands(items, None, scope),
            ExprKind::Binary { left, right, .. } => self.operands([&**left, &**right], None, scope),
            ExprKind::Element { base, key } => {
                self.operands([&**base], None, scope);
                self.element(scope.type_of(base), key, scope);
            }
            ExprKind::Slice { base, from, to } => {
                self.operands([&**base], None, scope);
                for bound in from.iter().chain(to) {
                    self.element(scope.type_of(base), bound, scope);
                }
            }
            ExprKind::CellMetadata { of: only, .. }
            | ExprKind::Cast { value: only, .. }
            | ExprKind::Field { base: only, .. }
            | ExprKind::Negate(only) => self.operands([&**only], None, scope),
            ExprKind::Literal(_) => {
                let mistake = unknown_value(expr, ty, self.purpose, scope);
                self.unknown_values.extend(mistake);
            }
            ExprKind::CountRows | ExprKind::Column(_) => {}
        }
    }
}

/// The place of the whole value of a column in a write.
fn written(name: &Name, scope: Scope<'_>) -> Place {
    let Some(column) = scope.column(name.as_str()) else {
        return Place::default();
    };
    if column.role.is_key() {
        return Place::new(Some(&column.ty), Null::Refused);
    }
    // Null satisfies no constraint.
    let null = if !column.constraints.is_empty() {
        Null::Refused
    } else if column.optional {
        Null::Declared
    } else if column.ty.is_multi_cell() {
        Null::Taken
    } else {
        Null::Undeclared(format!("the column `{}`", column.name))
    };
    Place::new(Some(&column.ty), null).or_unset()
}

/// The place of the value of a field. A null collection reads as an empty one.
fn in_field(field: Option<&Field>) -> Place {
    let Some(field) = field else {
        return Place::default();
    };
    let null =
        if field.optional || matches!(field.ty, Type::List(..) | Type::Set(..) | Type::Map(..)) {
            Null::Taken
        } else {
            Null::Undeclared(format!("the field `{}`", field.name))
        };
    Place::new(Some(&field.ty), null)
}

/// Can a condition make this test with null?
fn takes_null(test: &Test) -> bool {
    matches!(test, Test::In(_))
        || matches!(test, Test::Compare(operator, _) if is_equality(operator.node))
}

fn is_equality(operator: ComparisonOperator) -> bool {
    matches!(
        operator,
        ComparisonOperator::Equal | ComparisonOperator::NotEqual
    )
}

/// The mistake in a literal that stands for an enum. The server knows only the type in which that is stored.
fn unknown_value(
    expr: &Expr,
    ty: Option<&Type>,
    purpose: Purpose,
    scope: Scope<'_>,
) -> Option<Mistake> {
    let Type::Enum(name) = ty? else {
        return None;
    };
    let stored = if let ExprKind::Literal(Literal::String(text)) = &expr.kind {
        Stored::Text(text.to_string())
    } else if let ExprKind::Literal(Literal::Integer(digits)) = &expr.kind {
        Stored::Number(digits.parse().ok()?)
    } else {
        return None;
    };
    let declared = scope.model.enumeration(name)?;
    let retired = (declared.retired.iter()).filter(|_| purpose == Purpose::Compared);
    let mut allowed = declared.values.iter().chain(retired);
    if purpose == Purpose::Bound || allowed.any(|one| one.stored == stored) {
        return None;
    }
    let values = Vec::from_iter(
        declared
            .values
            .iter()
            .map(|one| types::literal(&one.stored)),
    );
    Some(Mistake {
        message: format!(
            "{} is no value of the enum `{name}`",
            types::literal(&stored)
        ),
        help: Some(format!("write one of {}", values.join(", "))),
        span: Some(expr.span),
    })
}

/// The columns on the left side of a relation.
pub(super) fn columns_of(left: &Left) -> &[Name] {
    match left {
        Left::Column(column)
        | Left::Element { column, .. }
        | Left::Field { column, .. }
        | Left::Coalesce { column, .. } => std::slice::from_ref(column),
        Left::Columns(columns) => columns,
        Left::Token(_) | Left::Index(_) => &[],
    }
}
