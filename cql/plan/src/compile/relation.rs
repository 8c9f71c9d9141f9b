//! One relation of a WHERE clause at a time: its column, its operator and its values.

use std::sync::Arc;

use cql_schema::{Column, ColumnKind, Table};
use cql_syntax::{
    ComparisonOperator, Expr, ExprKind, InValues, Left, Marker, Name, Relation, Span, Test,
};
use cql_types::CqlType;

use crate::compile::arrange::{Arranger, ClusteringTest, TupleTest};
use crate::compile::assignment::{compile_part, part_name};
use crate::compile::claim::{Claim, Claims, Subject};
use crate::compile::resolve;
use crate::compile::token::names_of;
use crate::error::{PlanError, PlanErrorKind};
use crate::expr::{Receiver, Term, Variables};
use crate::plan::{
    Choice, FilterTerm, FilterTest, RangeOp, Restrictions, TokenBound, TupleChoice, TupleTerm,
};

/// Whether relations that no slice expresses may be tested row by row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filtering {
    /// ALLOW FILTERING was said.
    Allowed,
    /// It was not, or the statement writes.
    Refused,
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
            compiler.relation(relation)?;
        }
        compiler.finish()
    }
}

/// What may stand in the place of `!=`.
const NO_INEQUALITY: &str = "WHERE finds rows by =, IN and ranges, and leaves none out";

/// Sorts the relations of one WHERE clause by what they restrict.
pub(crate) struct Compiler<'a, 'v> {
    table: &'a Table,
    variables: &'v mut Variables,
    filtering: Filtering,
    partition: Vec<Option<Choice>>,
    tokens: Vec<TokenBound>,
    clustering: Arranger<'a>,
    filters: Vec<FilterTerm>,
    claims: Claims,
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
            clustering: Arranger::new(table),
            filters: Vec::new(),
            claims: Claims::default(),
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
        })
    }
}

impl Compiler<'_, '_> {
    /// Takes the next relation.
    pub(crate) fn relation(&mut self, relation: &Relation) -> Result<(), PlanError> {
        match &relation.left {
            Left::Column(name) => self.single(name, relation),
            Left::Columns(names) => self.tuple(names, relation),
            Left::Token(names) => {
                let bound = TokenBound::compile(names, relation, self.table, self.variables)?;
                let keys = names_of(self.table.partition_key());
                self.claims
                    .add(Subject::TOKEN, Claim::of(bound.op), &keys, relation.span)?;
                self.tokens.push(bound);
                Ok(())
            }
            Left::Element { column, key } => self.entry(column, key, relation),
            Left::Field { .. } | Left::Index(_) => Err(PlanError::unsupported(
                "this kind of restriction",
                relation.span,
            )
            .kind(PlanErrorKind::Syntax)),
        }
    }

    fn single(&mut self, name: &Name, relation: &Relation) -> Result<(), PlanError> {
        let column = resolve::column(self.table, name)?.clone();
        let to = Receiver {
            name: &column.name,
            ty: &column.ty,
        };
        let span = relation.span;
        match &relation.test {
            Test::Compare(op, expr) => {
                let term = Term::compile(expr, to, self.variables)?;
                self.compared(column, op.node, term, span)
            }
            Test::Between(low, high) => {
                let low = Term::compile(low, to, self.variables)?;
                let high = Term::compile(high, to, self.variables)?;
                self.compared(
                    column.clone(),
                    ComparisonOperator::GreaterOrEqual,
                    low,
                    span,
                )?;
                self.compared(column, ComparisonOperator::LessOrEqual, high, span)
            }
            Test::In(list) => {
                let choice = self.choice(list, &column)?;
                self.claims
                    .add(Subject::column(&column), Claim::Value, &column.name, span)?;
                match column.kind {
                    ColumnKind::PartitionKey => self.partition_choice(&column, choice),
                    ColumnKind::Clustering => {
                        let test = ClusteringTest::Choice(choice);
                        self.clustering
                            .single(usize::from(column.position), test, span);
                    }
                    ColumnKind::Static | ColumnKind::Regular => {
                        self.filter(column, FilterTest::In(choice), span);
                    }
                }
                Ok(())
            }
            Test::Contains(expr) => {
                let element = match &column.ty {
                    CqlType::List { element, .. } | CqlType::Set { element, .. } => element,
                    CqlType::Map { value, .. } => value,
                    _ => {
                        return Err(PlanError::invalid(format!(
                            "Cannot use CONTAINS on non-collection column {}",
                            column.name
                        ))
                        .at(span));
                    }
                };
                let term =
                    compile_part(expr, &part_name("value", &column), element, self.variables)?;
                self.part(column.clone(), FilterTest::Contains(term), span)
            }
            Test::ContainsKey(expr) => {
                let CqlType::Map { key, .. } = &column.ty else {
                    return Err(PlanError::invalid(format!(
                        "Cannot use CONTAINS KEY on non-map column {}",
                        column.name
                    ))
                    .at(span));
                };
                let term = compile_part(expr, &part_name("key", &column), key, self.variables)?;
                self.part(column.clone(), FilterTest::ContainsKey(term), span)
            }
            Test::IsNotNull => Err(PlanError::invalid(format!(
                "Unsupported restriction: {} IS NOT NULL",
                column.name
            ))
            .at(span)),
            Test::Like(_) => Err(PlanError::unsupported("LIKE", span)),
            Test::NotIn(_) | Test::NotContains(_) | Test::NotContainsKey(_) | Test::Matches(_) => {
                Err(PlanError::unsupported("this operator", span))
            }
        }
    }

    fn compared(
        &mut self,
        column: Column,
        op: ComparisonOperator,
        term: Term,
        span: Span,
    ) -> Result<(), PlanError> {
        if column.ty.is_multi_cell() {
            return Err(PlanError::invalid(format!(
                "Collection column '{}' ({}) cannot be restricted by a '{}' relation",
                column.name,
                column.ty,
                op.symbol()
            ))
            .at(span));
        }
        if op == ComparisonOperator::NotEqual {
            return Err(PlanError::invalid(format!(
                "Unsupported \"!=\" relation: {} != ...",
                column.name
            ))
            .at(span)
            .help(NO_INEQUALITY));
        }
        let position = usize::from(column.position);
        let range = RangeOp::of(op);
        if range.is_some() && column.ty.contains_duration() {
            return Err(PlanError::invalid(format!(
                "Slice restrictions are not supported on {}: durations have no order",
                column.name
            ))
            .at(span));
        }
        self.claims.add(
            Subject::column(&column),
            Claim::of(range),
            &column.name,
            span,
        )?;
        match (column.kind, range) {
            (ColumnKind::Static | ColumnKind::Regular, _) => {
                self.filter(column, FilterTest::Compare(op, term), span);
            }
            (ColumnKind::PartitionKey, None) => self.partition_choice(&column, Choice::One(term)),
            (ColumnKind::PartitionKey, Some(_)) if self.filtering == Filtering::Allowed => {
                self.filter(column, FilterTest::Compare(op, term), span);
            }
            (ColumnKind::PartitionKey, Some(_)) => {
                return Err(PlanError::invalid(
                    "Only EQ and IN relation are supported on the partition key (unless you use the token() function or ALLOW FILTERING)",
                )
                .at(span));
            }
            (ColumnKind::Clustering, None) => {
                let test = ClusteringTest::Choice(Choice::One(term));
                self.clustering.single(position, test, span);
            }
            (ColumnKind::Clustering, Some(op)) => {
                self.clustering
                    .single(position, ClusteringTest::Range(op, term), span);
            }
        }
        Ok(())
    }

    /// `column[key] = value`.
    fn entry(&mut self, name: &Name, key: &Expr, relation: &Relation) -> Result<(), PlanError> {
        let column = resolve::column(self.table, name)?.clone();
        let span = relation.span;
        let CqlType::Map {
            key: key_ty,
            value: value_ty,
            frozen,
        } = &column.ty
        else {
            return Err(PlanError::invalid(format!(
                "Column {} of type {} has no entries to compare",
                column.name, column.ty
            ))
            .at(span));
        };
        if *frozen {
            return Err(PlanError::invalid(format!(
                "Map-entry equality predicates on frozen map column {} are not supported",
                column.name
            ))
            .at(span)
            .help("compare the whole map, or its keys and values by CONTAINS"));
        }
        let Test::Compare(op, expr) = &relation.test else {
            return Err(PlanError::unsupported("this operator on a map entry", span)
                .kind(PlanErrorKind::Syntax));
        };
        if op.node != ComparisonOperator::Equal {
            return Err(PlanError::unsupported("this operator on a map entry", span));
        }
        let key = compile_part(key, &part_name("key", &column), key_ty, self.variables)?;
        let name = part_name("value", &column);
        let value = compile_part(expr, &name, value_ty, self.variables)?;
        self.part(column.clone(), FilterTest::Entry(key, value), span)
    }

    /// Adds a condition on a part of a column.
    fn part(&mut self, column: Column, test: FilterTest, span: Span) -> Result<(), PlanError> {
        self.claims
            .add(Subject::column(&column), Claim::Part, &column.name, span)?;
        self.filter(column, test, span);
        Ok(())
    }

    fn filter(&mut self, column: Column, test: FilterTest, span: Span) {
        self.filters.push(FilterTerm { column, test, span });
    }

    fn partition_choice(&mut self, column: &Column, choice: Choice) {
        if let Some(slot) = self.partition.get_mut(usize::from(column.position)) {
            *slot = Some(choice);
        }
    }

    fn choice(&mut self, list: &InValues, column: &Column) -> Result<Choice, PlanError> {
        if column.ty.is_multi_cell() {
            return Err(PlanError::invalid(format!(
                "Collection column '{}' ({}) cannot be restricted by a 'IN' relation",
                column.name, column.ty
            )));
        }
        match list {
            InValues::List(items) => {
                let terms = items
                    .iter()
                    .map(|item| {
                        let to = Receiver {
                            name: &column.name,
                            ty: &column.ty,
                        };
                        Term::compile(item, to, self.variables)
                    })
                    .collect::<Result<Vec<_>, _>>()?;
                Ok(Choice::Many(terms))
            }
            InValues::Marker(marker) => {
                let ty = list_of(&column.ty);
                Ok(Choice::List(self.list_marker(marker, &column.name, &ty)))
            }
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
        let claim = match &relation.test {
            Test::Compare(op, _) => Claim::of(RangeOp::of(op.node)),
            _ => Claim::Value,
        };
        let last = columns.last().unwrap_or(first);
        let subject = Subject::columns(first, last.position - first.position + 1);
        self.claims.add(subject, claim, &names_of(&columns), span)?;
        let position = usize::from(first.position);
        let test = match &relation.test {
            Test::Compare(op, expr) => {
                let tuple = self.tuple_term(expr, &columns)?;
                match (op.node, RangeOp::of(op.node)) {
                    (ComparisonOperator::Equal, _) => TupleTest::Choice(TupleChoice::One(tuple)),
                    (_, Some(op)) => TupleTest::Range(op, tuple),
                    (_, None) => {
                        return Err(PlanError::invalid(format!(
                            "Unsupported \"!=\" relation: ({}) != ...",
                            names_of(&columns)
                        ))
                        .at(span)
                        .help(NO_INEQUALITY));
                    }
                }
            }
            Test::In(InValues::List(items)) => {
                let tuples = items
                    .iter()
                    .map(|item| self.tuple_term(item, &columns))
                    .collect::<Result<_, _>>()?;
                TupleTest::Choice(TupleChoice::Many(tuples))
            }
            Test::In(InValues::Marker(marker)) => {
                let ty = list_of(&tuple_type(&columns));
                let name = marker_name(&columns);
                TupleTest::Choice(TupleChoice::List(self.list_marker(marker, &name, &ty)))
            }
            _ => {
                return Err(
                    PlanError::unsupported("this operator on several columns", span)
                        .kind(PlanErrorKind::Syntax),
                );
            }
        };
        self.clustering.tuple(position, columns.len(), test, span);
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
                _ => Err(PlanError::invalid("a tuple is expected here").at(expr.span)),
            },
        }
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
