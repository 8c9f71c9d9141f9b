//! Puts the relations on clustering columns into column order: a prefix with values, then ranges, then what is left.

use std::sync::Arc;

use cql_schema::Table;
use cql_syntax::{ComparisonOperator, Span};

use crate::compile::relation::Filtering;
use crate::error::PlanError;
use crate::expr::Term;
use crate::plan::{
    ClusteringRestriction, FilterTerm, FilterTest, PrefixPart, RangeBound, RangeOp, TupleSet,
    TupleTerm, ValueSet,
};

/// A single-column relation on a clustering column.
pub(crate) enum ClusteringTest {
    ValueSet(ValueSet),
    Range(RangeOp, Term),
}

/// A relation on several clustering columns.
pub(crate) enum TupleTest {
    ValueSet(TupleSet),
    Range(RangeOp, TupleTerm),
}

/// The relations on clustering columns, in the order of the text.
pub(crate) struct ClusteringRelations<'a> {
    table: &'a Table,
    /// By the position of the column.
    singles: Vec<(usize, ClusteringTest, Span)>,
    /// By the position of the first column and the number of columns.
    tuples: Vec<(usize, usize, TupleTest, Span)>,
    /// `!=` and `NOT IN`, by the position of the first column.
    exclusions: Vec<(usize, PrefixPart, Span)>,
}

impl<'a> ClusteringRelations<'a> {
    pub(crate) fn new(table: &'a Table) -> Self {
        Self {
            table,
            singles: Vec::new(),
            tuples: Vec::new(),
            exclusions: Vec::new(),
        }
    }

    pub(crate) fn single(&mut self, position: usize, test: ClusteringTest, span: Span) {
        self.singles.push((position, test, span));
    }

    pub(crate) fn tuple(&mut self, position: usize, width: usize, test: TupleTest, span: Span) {
        self.tuples.push((position, width, test, span));
    }

    pub(crate) fn exclusion(&mut self, position: usize, values: PrefixPart, span: Span) {
        self.exclusions.push((position, values, span));
    }

    /// The restriction, and what must be filtered.
    ///
    /// No two relations are about the same column, but a lower and an upper bound: [`crate::compile::restriction_kind::RestrictionKinds`] sees to it.
    pub(crate) fn finish(
        mut self,
        filtering: Filtering,
    ) -> Result<(ClusteringRestriction, Vec<FilterTerm>), PlanError> {
        let mut clustering = ClusteringRestriction::default();
        self.singles.sort_by_key(|(position, _, _)| *position);
        self.tuples.sort_by_key(|(position, _, _, _)| *position);
        let mut next = 0;
        while let Some(part) = self.choice_at(next) {
            next += part.width();
            clustering.prefix.push(part);
        }
        clustering.ranges = self.ranges_at(next);
        clustering.exclusions = self
            .exclusions
            .extract_if(.., |exclusion| exclusion.0 == next)
            .map(|exclusion| exclusion.1)
            .collect();
        match filtering {
            Filtering::Forbidden => {
                self.reject_rest(next, clustering.has_range())?;
                Ok((clustering, Vec::new()))
            }
            Filtering::Allowed => {
                let filters = self.filter_rest()?;
                Ok((clustering, filters))
            }
        }
    }

    /// Refuses what follows a column without a relation, or one with a range.
    fn reject_rest(&self, next: usize, ranged: bool) -> Result<(), PlanError> {
        let single = self.singles.first().map(|(at, _, span)| (*at, *span));
        let tuple = self.tuples.first().map(|(at, _, _, span)| (*at, *span));
        let exclusion = self.exclusions.first().map(|(at, _, span)| (*at, *span));
        let Some((position, span)) = single.or(tuple).or(exclusion) else {
            return Ok(());
        };
        let (column, before) = (self.name_at(position), self.name_at(next));
        let message = if ranged {
            format!(
                "Clustering column \"{column}\" cannot be restricted (preceding column \"{before}\" is restricted by a non-EQ relation)"
            )
        } else {
            format!(
                "PRIMARY KEY column \"{column}\" cannot be restricted as preceding column \"{before}\" is not restricted"
            )
        };
        Err(PlanError::invalid(message).at(span))
    }

    /// Makes filters of what is left.
    fn filter_rest(self) -> Result<Vec<FilterTerm>, PlanError> {
        let mut singles = self.singles;
        for (position, width, test, span) in self.tuples {
            match test {
                TupleTest::ValueSet(choice) => {
                    let choices = choice.by_column(width).ok_or_else(|| {
                        PlanError::invalid("Multicolumn IN filters are not supported").at(span)
                    })?;
                    let tests = choices.into_iter().map(ClusteringTest::ValueSet);
                    singles.extend((position..).zip(tests).map(|(at, test)| (at, test, span)));
                }
                TupleTest::Range(..) => {
                    return Err(PlanError::invalid(
                        "Multi-column slice restrictions cannot be used for filtering.",
                    )
                    .at(span));
                }
            }
        }
        let columns = self.table.clustering();
        let mut filters = Vec::new();
        for (position, values, span) in self.exclusions {
            let (PrefixPart::Single(choice), Some(column)) =
                (values, columns.get(position).cloned())
            else {
                return Err(
                    PlanError::invalid("Multicolumn NOT IN filters are not supported").at(span),
                );
            };
            filters.push(FilterTerm {
                column,
                test: FilterTest::Not(Box::new(FilterTest::In(choice))),
                span,
            });
        }
        Ok(singles
            .into_iter()
            .filter_map(|(position, test, span)| {
                let column = columns.get(position)?.clone();
                let test = match test {
                    ClusteringTest::ValueSet(ValueSet::One(term)) => {
                        FilterTest::Compare(ComparisonOperator::Equal, term)
                    }
                    ClusteringTest::ValueSet(choice) => FilterTest::In(choice),
                    ClusteringTest::Range(op, term) => FilterTest::Compare(op.comparison(), term),
                };
                Some(FilterTerm { column, test, span })
            })
            .chain(filters)
            .collect())
    }

    fn name_at(&self, position: usize) -> Arc<str> {
        self.table
            .clustering()
            .get(position)
            .map_or_else(|| Arc::from(""), |column| Arc::clone(&column.name))
    }

    /// Takes the `=` or `IN` that begins at a column.
    fn choice_at(&mut self, position: usize) -> Option<PrefixPart> {
        let single = self.singles.extract_if(.., |(at, test, _)| {
            *at == position && matches!(test, ClusteringTest::ValueSet(_))
        });
        if let Some((_, ClusteringTest::ValueSet(choice), _)) = single.last() {
            return Some(PrefixPart::Single(choice));
        }
        let tuple = self.tuples.extract_if(.., |(at, _, test, _)| {
            *at == position && matches!(test, TupleTest::ValueSet(_))
        });
        match tuple.last() {
            Some((_, width, TupleTest::ValueSet(choice), _)) => {
                Some(PrefixPart::Tuple(width, choice))
            }
            _ => None,
        }
    }

    /// Takes the ranges that begin at a column.
    fn ranges_at(&mut self, position: usize) -> Vec<RangeBound> {
        let singles = self.singles.extract_if(.., |(at, test, _)| {
            *at == position && matches!(test, ClusteringTest::Range(..))
        });
        let mut ranges: Vec<RangeBound> = singles
            .filter_map(|(_, test, _)| match test {
                ClusteringTest::Range(op, term) => Some(RangeBound {
                    op,
                    width: 1,
                    tuple: TupleTerm::Terms(vec![term]),
                }),
                ClusteringTest::ValueSet(_) => None,
            })
            .collect();
        let tuples = self.tuples.extract_if(.., |(at, _, test, _)| {
            *at == position && matches!(test, TupleTest::Range(..))
        });
        ranges.extend(tuples.filter_map(|(_, width, test, _)| match test {
            TupleTest::Range(op, tuple) => Some(RangeBound { op, width, tuple }),
            TupleTest::ValueSet(_) => None,
        }));
        ranges
    }
}
