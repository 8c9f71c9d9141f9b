//! One relation of a WHERE clause at a time: its column, its operator and its values.

use std::sync::Arc;

use cql_schema::{Column, ColumnKind, Table};
use cql_syntax::{
    ComparisonOperator, Expr, ExprKind, InValues, Left, Marker, Name, Relation, Span, Spanned, Test,
};
use cql_types::CqlType;

use crate::compile::assignment::{compile_part, part_name, receiver, user_field};
use crate::compile::clustering::{ClusteringRelations, ClusteringTest, TupleTest};
use crate::compile::resolve;
use crate::compile::restriction_kind::{RestrictedColumns, RestrictionKind, RestrictionKinds};
use crate::compile::token::names_of;
use crate::error::{DiagnosticCode, PlanError, PlanErrorKind, WithCode as _};
use crate::expr::{Receiver, Term, Variables};
use crate::plan::{
    FilterTerm, FilterTest, PrefixPart, RangeOp, Restrictions, TokenBound, TupleSet, TupleTerm,
    ValueSet,
};

/// Whether relations that no slice expresses may be tested row by row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filtering {
    /// ALLOW FILTERING was said.
    Allowed,
    /// It was not, or the statement writes.
    Forbidden,
}

impl Restrictions {
    /// Compiles the relations of a statement.
    pub(crate) fn compile(
        relations: &[Relation],
        table: &Table,
        variables: &mut Variables,
        filtering: Filtering,
    ) -> Result<Self, PlanError> {
        let mut compiler = Compiler::new(table, variables, filtering);
        for relation in relations {
            compiler
                .relation(relation)
                .with_code(DiagnosticCode::Where)?;
        }
        compiler.finish().with_code(DiagnosticCode::Where)
    }
}

/// Sorts the relations of one WHERE clause by what they restrict.
pub(crate) struct Compiler<'a, 'v> {
    table: &'a Table,
    variables: &'v mut Variables,
    filtering: Filtering,
    partition: Vec<Option<ValueSet>>,
    tokens: Vec<TokenBound>,
    clustering: ClusteringRelations<'a>,
    filters: Vec<FilterTerm>,
    restriction_kinds: RestrictionKinds,
}

impl<'a, 'v> Compiler<'a, 'v> {
    pub(crate) fn new(
        table: &'a Table,
        variables: &'v mut Variables,
        filtering: Filtering,
    ) -> Self {
        Self {
            table,
            variables,
            filtering,
            partition: vec![None; table.partition_key().len()],
            tokens: Vec::new(),
            clustering: ClusteringRelations::new(table),
            filters: Vec::new(),
            restriction_kinds: RestrictionKinds::default(),
        }
    }

    /// All relations together.
    pub(crate) fn finish(self) -> Result<Restrictions, PlanError> {
        let (clustering, rest) = self.clustering.finish(self.filtering)?;
        let mut filters = self.filters;
        filters.extend(rest);
        Ok(Restrictions {
            partition: self.partition,
            tokens: self.tokens,
            clustering,
            filters,
            excluded_indexes: Vec::new(),
        })
    }
}

impl Compiler<'_, '_> {
    /// Takes the next relation.
    pub(crate) fn relation(&mut self, relation: &Relation) -> Result<(), PlanError> {
        if let Test::Between(low, high) = &relation.test {
            let bounds = [
                (ComparisonOperator::GreaterOrEqual, low),
                (ComparisonOperator::LessOrEqual, high),
            ];
            return bounds.into_iter().try_for_each(|(op, bound)| {
                self.relation(&Relation {
                    left: relation.left.clone(),
                    test: Test::Compare(Spanned::new(op, relation.span), bound.clone()),
                    span: relation.span,
                })
            });
        }
        match &relation.left {
            Left::Column(name) => self.single(name, relation),
            Left::Columns(names) => self.tuple(names, relation),
            Left::Token(names) => {
                let bound = TokenBound::compile(names, relation, self.table, self.variables)?;
                let keys = names_of(self.table.partition_key());
                self.restriction_kinds.add(
                    RestrictedColumns::TOKEN,
                    RestrictionKind::of(bound.op),
                    &keys,
                    relation.span,
                )?;
                self.tokens.push(bound);
                Ok(())
            }
            Left::Element { column, key } => self.element(column, key, relation),
            Left::Field { column, field } => self.field(column, field, relation),
            Left::Coalesce { .. } => unreachable!("the parser takes coalesce only in conditions"),
            Left::Index(_) => Err(PlanError::unsupported(
                "this kind of restriction",
                relation.span,
            )
            .kind(PlanErrorKind::Syntax)),
        }
    }

    fn single(&mut self, name: &Name, relation: &Relation) -> Result<(), PlanError> {
        let (column, span) = (resolve::column(self.table, name)?, relation.span);
        let test = self.test(relation, receiver(column))?;
        let restriction_kind = match &test {
            // These go with any other relation on their column.
            FilterTest::IsNull | FilterTest::IsNotNull => {
                self.filter(column, test, span);
                return Ok(());
            }
            FilterTest::Compare(op, _) => RestrictionKind::of(RangeOp::of(*op)),
            FilterTest::In(_) => RestrictionKind::Value,
            FilterTest::Not(_) | FilterTest::Like(_) => RestrictionKind::Exclusion,
            _ => RestrictionKind::Part,
        };
        self.restriction_kinds.add(
            RestrictedColumns::column(column),
            restriction_kind,
            &column.name,
            span,
        )?;
        let position = usize::from(column.position);
        match (column.kind, test) {
            (ColumnKind::PartitionKey, FilterTest::Compare(ComparisonOperator::Equal, term)) => {
                self.partition_choice(column, ValueSet::One(term))
            }
            (ColumnKind::PartitionKey, FilterTest::In(choice)) => {
                self.partition_choice(column, choice)
            }
            (ColumnKind::PartitionKey, FilterTest::Compare(..))
                if self.filtering == Filtering::Forbidden =>
            {
                let why = "Only EQ and IN relation are supported on the partition key (unless you use the token() function or ALLOW FILTERING)";
                return Err(PlanError::invalid(why).at(span).help("list the keys with IN; for ranges, make the column a clustering column of a table or materialized view"));
            }
            (ColumnKind::Clustering, FilterTest::Compare(op, term)) => {
                let test = match RangeOp::of(op) {
                    Some(op) => ClusteringTest::Range(op, term),
                    None => ClusteringTest::ValueSet(ValueSet::One(term)),
                };
                self.clustering.single(position, test, span);
            }
            (ColumnKind::Clustering, FilterTest::In(choice)) => {
                self.clustering
                    .single(position, ClusteringTest::ValueSet(choice), span)
            }
            (ColumnKind::Clustering, FilterTest::Not(test)) => match *test {
                FilterTest::In(choice) => {
                    self.clustering
                        .exclusion(position, PrefixPart::Single(choice), span)
                }
                _ => self.filter(column, FilterTest::Not(test), span),
            },
            (_, test) => self.filter(column, test, span),
        }
        Ok(())
    }

    /// The operator and the right side of a relation on a column, or on a part of one.
    fn test(&mut self, relation: &Relation, of: Receiver<'_>) -> Result<FilterTest, PlanError> {
        let Receiver { name, ty } = of;
        let refuse = |why: String| Err(PlanError::invalid(why).at(relation.span));
        let whole = |op| {
            refuse(format!(
                "Collection column '{name}' ({ty}) cannot be restricted by a '{op}' relation"
            ))
        };
        let test = match (&relation.test, ty) {
            (Test::Compare(op, _), _) if ty.is_multi_cell() => return whole(op.node.symbol()),
            (Test::In(_) | Test::NotIn(_), _) if ty.is_multi_cell() => return whole("IN"),
            (Test::Compare(op, _), _)
                if RangeOp::of(op.node).is_some() && ty.contains_duration() =>
            {
                return refuse(format!(
                    "Slice restrictions are not supported on {name}: durations are not ordered"
                ));
            }
            (Test::Compare(op, expr), _) => {
                let term = Term::compile(expr, of, self.variables)?;
                match op.node {
                    ComparisonOperator::NotEqual => FilterTest::In(ValueSet::One(term)),
                    op => FilterTest::Compare(op, term),
                }
            }
            (Test::In(list) | Test::NotIn(list), _) => FilterTest::In(self.choice(list, of)?),
            (
                Test::Contains(expr) | Test::NotContains(expr),
                CqlType::List { element: ty, .. }
                | CqlType::Set { element: ty, .. }
                | CqlType::Map { value: ty, .. },
            ) => FilterTest::Contains(compile_part(
                expr,
                &format!("value({name})"),
                ty,
                self.variables,
            )?),
            (Test::Contains(_) | Test::NotContains(_), _) => {
                return refuse(format!(
                    "Cannot use CONTAINS on non-collection column {name}"
                ));
            }
            (Test::ContainsKey(expr) | Test::NotContainsKey(expr), CqlType::Map { key, .. }) => {
                FilterTest::ContainsKey(compile_part(
                    expr,
                    &format!("key({name})"),
                    key,
                    self.variables,
                )?)
            }
            (Test::ContainsKey(_) | Test::NotContainsKey(_), _) => {
                return refuse(format!("Cannot use CONTAINS KEY on non-map column {name}"));
            }
            (Test::Like(expr), CqlType::Ascii | CqlType::Text) => {
                FilterTest::Like(Term::compile(expr, of, self.variables)?)
            }
            (Test::Like(_), _) => {
                return refuse(format!(
                    "LIKE is only supported on string types, and {name} is not a string"
                ));
            }
            (Test::IsNull, _) => FilterTest::IsNull,
            (Test::IsNotNull, _) => FilterTest::IsNotNull,
            (Test::Between(..) | Test::Matches(_), _) => {
                unreachable!("the relation was rewritten as two bounds, or is an index expression")
            }
        };
        Ok(if is_negated(&relation.test) {
            FilterTest::Not(Box::new(test))
        } else {
            test
        })
    }

    /// `column[key]` of a map or a list.
    fn element(&mut self, name: &Name, key: &Expr, relation: &Relation) -> Result<(), PlanError> {
        let (column, span) = (resolve::column(self.table, name)?, relation.span);
        let (role, key_ty, ty) = match &column.ty {
            CqlType::Map { frozen: true, .. } => {
                return Err(PlanError::invalid(format!(
                    "Map-entry equality predicates on frozen map column {} are not supported",
                    column.name
                ))
                .at(span)
                .help("compare the whole map, or use CONTAINS for its keys and values"));
            }
            CqlType::Map { key, value, .. } => ("key", &**key, value),
            CqlType::List { element, .. } => ("idx", &CqlType::Int, element),
            ty => {
                return Err(PlanError::invalid(format!(
                    "Column {} of type {ty} has no entries to compare",
                    column.name
                ))
                .at(span));
            }
        };
        let key = compile_part(key, &part_name(role, column), key_ty, self.variables)?;
        let test = match (
            self.test(
                relation,
                Receiver {
                    name: &part_name("value", column),
                    ty,
                },
            )?,
            &column.ty,
        ) {
            // Replicas of older versions know this one.
            (FilterTest::Compare(ComparisonOperator::Equal, value), CqlType::Map { .. }) => {
                FilterTest::Entry(key, value)
            }
            (test, _) => FilterTest::Part(key, Box::new(test)),
        };
        self.part(column, test, span)
    }

    /// `column.field` of a user type.
    fn field(&mut self, name: &Name, field: &Name, relation: &Relation) -> Result<(), PlanError> {
        let column = resolve::column(self.table, name)?;
        let CqlType::Udt { def, .. } = &column.ty else {
            return Err(PlanError::invalid(format!(
                "Column {} of type {} has no fields",
                column.name, column.ty
            ))
            .at(relation.span));
        };
        let (index, ty) = user_field(def, field)?;
        let test = self.test(
            relation,
            Receiver {
                name: &format!("{}.{}", column.name, field.as_str()),
                ty,
            },
        )?;
        let index = Term::Constant(Arc::from(i32::from(index).to_be_bytes()));
        self.part(
            column,
            FilterTest::Part(index, Box::new(test)),
            relation.span,
        )
    }

    /// Adds a condition on a part of a column.
    fn part(&mut self, column: &Column, test: FilterTest, span: Span) -> Result<(), PlanError> {
        self.restriction_kinds.add(
            RestrictedColumns::column(column),
            RestrictionKind::Part,
            &column.name,
            span,
        )?;
        self.filter(column, test, span);
        Ok(())
    }

    fn filter(&mut self, column: &Column, test: FilterTest, span: Span) {
        self.filters.push(FilterTerm {
            column: column.clone(),
            test,
            span,
        });
    }

    fn partition_choice(&mut self, column: &Column, choice: ValueSet) {
        if let Some(slot) = self.partition.get_mut(usize::from(column.position)) {
            *slot = Some(choice);
        }
    }

    fn choice(&mut self, list: &InValues, of: Receiver<'_>) -> Result<ValueSet, PlanError> {
        match list {
            InValues::List(items) => items
                .iter()
                .map(|item| Term::compile(item, of, self.variables))
                .collect::<Result<_, _>>()
                .map(ValueSet::Many),
            InValues::Marker(marker) => Ok(ValueSet::List(self.list_marker(
                marker,
                of.name,
                &list_of(of.ty),
            ))),
        }
    }

    fn list_marker(&mut self, marker: &Marker, name: &str, ty: &CqlType) -> Term {
        let name = format!("in({name})");
        self.variables.marker(marker, Receiver { name: &name, ty })
    }

    fn tuple(&mut self, names: &[Name], relation: &Relation) -> Result<(), PlanError> {
        let span = relation.span;
        let columns = names
            .iter()
            .map(|name| resolve::column(self.table, name).cloned())
            .collect::<Result<Vec<_>, _>>()?;
        let Some(first) = columns.first() else {
            return Err(PlanError::invalid("an empty list of columns").at(span));
        };
        for (column, position) in columns.iter().zip(first.position..) {
            if column.kind != ColumnKind::Clustering {
                return Err(PlanError::invalid(format!(
                    "Multi-column relations can only be applied to clustering columns but was applied to: {}",
                    column.name
                ))
                .at(span));
            }
            if column.position != position {
                return Err(PlanError::invalid(format!(
                    "Clustering columns must appear in the PRIMARY KEY order in multi-column relations: {}",
                    names_of(&columns)
                ))
                .at(span));
            }
        }
        let restriction_kind = match &relation.test {
            test if is_negated(test) => RestrictionKind::Exclusion,
            Test::Compare(op, _) => RestrictionKind::of(RangeOp::of(op.node)),
            _ => RestrictionKind::Value,
        };
        let last = columns.last().unwrap_or(first);
        let subject = RestrictedColumns::columns(first, last.position - first.position + 1);
        self.restriction_kinds
            .add(subject, restriction_kind, &names_of(&columns), span)?;
        let position = usize::from(first.position);
        let test = match &relation.test {
            Test::Compare(op, expr) => {
                let tuple = self.tuple_term(expr, &columns)?;
                match RangeOp::of(op.node) {
                    Some(op) => TupleTest::Range(op, tuple),
                    None => TupleTest::ValueSet(TupleSet::One(tuple)),
                }
            }
            Test::In(InValues::List(items)) | Test::NotIn(InValues::List(items)) => {
                let tuples = items
                    .iter()
                    .map(|item| self.tuple_term(item, &columns))
                    .collect::<Result<_, _>>()?;
                TupleTest::ValueSet(TupleSet::Many(tuples))
            }
            Test::In(InValues::Marker(marker)) | Test::NotIn(InValues::Marker(marker)) => {
                let ty = list_of(&tuple_type(&columns));
                let name = marker_name(&columns);
                TupleTest::ValueSet(TupleSet::List(self.list_marker(marker, &name, &ty)))
            }
            _ => {
                return Err(PlanError::unsupported(
                    "this operator in a multi-column relation",
                    span,
                )
                .kind(PlanErrorKind::Syntax));
            }
        };
        match test {
            TupleTest::ValueSet(choice) if restriction_kind == RestrictionKind::Exclusion => self
                .clustering
                .exclusion(position, PrefixPart::Tuple(columns.len(), choice), span),
            test => self.clustering.tuple(position, columns.len(), test, span),
        }
        Ok(())
    }

    fn tuple_term(&mut self, expr: &Expr, columns: &[Column]) -> Result<TupleTerm, PlanError> {
        match &expr.kind {
            ExprKind::Tuple(items) if items.len() == columns.len() => {
                let terms = items
                    .iter()
                    .zip(columns)
                    .map(|(item, column)| {
                        let to = Receiver {
                            name: &column.name,
                            ty: &column.ty,
                        };
                        Term::compile(item, to, self.variables)
                    })
                    .collect::<Result<_, _>>()?;
                Ok(TupleTerm::Terms(terms))
            }
            ExprKind::Marker(marker) => {
                let name = format!("({})", marker_name(columns));
                let to = Receiver {
                    name: &name,
                    ty: &tuple_type(columns),
                };
                Ok(TupleTerm::Marker(self.variables.marker(marker, to)))
            }
            ExprKind::Tuple(items) => Err(PlanError::invalid(format!(
                "Expected {} elements in value tuple, but got {}",
                columns.len(),
                items.len()
            ))
            .at(expr.span)),
            _ => match columns {
                [column] => {
                    let to = Receiver {
                        name: &column.name,
                        ty: &column.ty,
                    };
                    Term::compile(expr, to, self.variables).map(|term| TupleTerm::Terms(vec![term]))
                }
                _ => Err(PlanError::invalid("expected a tuple").at(expr.span)),
            },
        }
    }
}

fn is_negated(test: &Test) -> bool {
    match test {
        Test::Compare(op, _) => op.node == ComparisonOperator::NotEqual,
        test => matches!(
            test,
            Test::NotIn(_) | Test::NotContains(_) | Test::NotContainsKey(_)
        ),
    }
}

fn tuple_type(columns: &[Column]) -> CqlType {
    CqlType::Tuple(columns.iter().map(|column| column.ty.clone()).collect())
}

/// The name that drivers see for a marker of several columns.
fn marker_name(columns: &[Column]) -> String {
    let names: Vec<&str> = columns.iter().map(|column| &*column.name).collect();
    names.join(",")
}

/// The list type of an `IN ?` marker: one without nulls.
pub(crate) fn list_of(element: &CqlType) -> CqlType {
    CqlType::List {
        element: Arc::new(element.clone()),
        frozen: false,
    }
}
