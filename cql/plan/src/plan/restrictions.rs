//! The WHERE clause: which relations name the partition, which the rows in it, and which must be filtered.

use cql_schema::{Analysis, Column, ColumnKind, Index, IndexTarget, Table};
use cql_syntax::{ComparisonOperator, Span};
use cql_types::quoted;

use crate::expr::Term;
use crate::plan::key_values::{TupleSet, TupleTerm, ValueSet};

/// A compiled WHERE clause.
#[derive(Debug)]
pub(crate) struct Restrictions {
    /// The choice of each partition key column; `None` where there is none.
    pub(crate) partition: Vec<Option<ValueSet>>,
    /// Bounds on the token.
    pub(crate) tokens: Vec<TokenBound>,
    /// The rows of each partition.
    pub(crate) clustering: ClusteringRestriction,
    /// Relations that are checked row by row.
    pub(crate) filters: Vec<FilterTerm>,
    /// The numbers of the indexes that the hints of a SELECT rule out.
    pub(crate) excluded_indexes: Vec<u32>,
}

impl Restrictions {
    /// The indexes that may serve it.
    pub(crate) fn indexes<'a>(
        &'a self,
        table: &'a Table,
    ) -> impl Iterator<Item = &'a Index> + Clone {
        table
            .indexes()
            .iter()
            .filter(|index| !self.excluded_indexes.contains(&index.number))
    }

    /// The filters that need an index or ALLOW FILTERING, which a null test of a key column does not.
    pub(crate) fn costly_filters(&self) -> impl Iterator<Item = &FilterTerm> + Clone {
        self.filters.iter().filter(|filter| {
            !(filter.column.is_key()
                && matches!(filter.test, FilterTest::IsNull | FilterTest::IsNotNull))
        })
    }

    /// Whether it asks for a null in a key column that cannot have one.
    pub(crate) fn is_unsatisfiable(&self, table: &Table) -> bool {
        self.filters.iter().any(|FilterTerm { column, test, .. }| {
            matches!(test, FilterTest::IsNull)
                && (column.kind == ColumnKind::PartitionKey
                    || column.is_key() && !table.has_static())
        })
    }

    /// Whether every partition key column has a value.
    #[inline]
    pub(crate) fn names_partitions(&self) -> bool {
        self.partition.iter().all(Option::is_some)
    }

    /// Whether some partition key column has a value.
    pub(crate) fn touches_partition(&self) -> bool {
        self.partition.iter().any(Option::is_some)
    }

    /// Whether some relation is about the partition key.
    pub(crate) fn mentions_partition(&self) -> bool {
        let mut filters = self.filters.iter();
        self.touches_partition()
            || !self.tokens.is_empty()
            || filters.any(|filter| filter.column.kind == ColumnKind::PartitionKey)
    }

    /// Whether a partition key column may have one of several values.
    pub(crate) fn has_partition_in(&self) -> bool {
        let mut choices = self.partition.iter().flatten();
        choices.any(|choice| !choice.is_single_valued())
    }

    /// The columns whose values the relations test.
    pub(crate) fn columns<'a>(&'a self, table: &'a Table) -> impl Iterator<Item = &'a Column> {
        let keys = table.partition_key().iter().zip(&self.partition);
        let keys = keys.filter(|(_, choice)| choice.is_some() || !self.tokens.is_empty());
        let ranges = self.clustering.ranges.iter().map(|range| range.width);
        let beyond = ranges
            .chain(self.clustering.exclusions.iter().map(PrefixPart::width))
            .max();
        let clustering = table
            .clustering()
            .iter()
            .take(self.clustering.prefix_len() + beyond.unwrap_or(0));
        keys.map(|(column, _)| column)
            .chain(clustering)
            .chain(self.filters.iter().map(|filter| &filter.column))
    }

    /// Whether a column is restricted to one value.
    pub(crate) fn is_fixed(&self, column: &Column) -> bool {
        let position = usize::from(column.position);
        let by_key = match column.kind {
            ColumnKind::PartitionKey => {
                matches!(self.partition.get(position), Some(Some(choice)) if choice.is_single_valued())
            }
            ColumnKind::Clustering => self
                .clustering
                .prefix
                .iter()
                .flat_map(|part| std::iter::repeat_n(part, part.width()))
                .nth(position)
                .is_some_and(|part| match part {
                    PrefixPart::Single(choice) => choice.is_single_valued(),
                    PrefixPart::Tuple(_, choice) => choice.is_single_valued(),
                }),
            ColumnKind::Static | ColumnKind::Regular => false,
        };
        by_key
            || self.filters.iter().any(|filter| {
                filter.column.name == column.name
                    && match &filter.test {
                        FilterTest::Compare(op, _) => *op == ComparisonOperator::Equal,
                        FilterTest::In(choice) => choice.is_single_valued(),
                        _ => false,
                    }
            })
    }

    /// A primary key under which these relations need no filter, if there is one: first the columns with values, then the one with
    /// a range, then what keeps the rows apart.
    pub(crate) fn suggested_key(&self, table: &Table) -> Option<String> {
        let (named, rest) = table.clustering().split_at(self.clustering.prefix_len());
        let partition = table
            .partition_key()
            .iter()
            .zip(&self.partition)
            .filter(|(_, choice)| choice.is_some());
        let mut values: Vec<&Column> = partition.map(|(column, _)| column).chain(named).collect();
        let mut range = rest.first().filter(|_| self.clustering.has_range());
        for FilterTerm { column, test, .. } in &self.filters {
            match test {
                FilterTest::Compare(ComparisonOperator::Equal, _) | FilterTest::In(_) => {
                    values.push(column)
                }
                FilterTest::Compare(..) if range.is_none_or(|other| other == column) => {
                    range = Some(column)
                }
                _ => return None,
            }
        }
        let others = table
            .partition_key()
            .iter()
            .chain(rest)
            .filter(|column| !values.contains(column) && range != Some(column));
        let clustering: String = range
            .into_iter()
            .chain(others)
            .map(|column| format!(", {}", quoted(&column.name)))
            .collect();
        let partition = Vec::from_iter(values.iter().map(|column| quoted(&column.name))).join(", ");
        (!values.is_empty()).then(|| format!("PRIMARY KEY (({partition}){clustering})"))
    }

    /// Whether there is but one partition.
    pub(crate) fn names_one_partition(&self) -> bool {
        self.partition.iter().all(|choice| {
            choice
                .as_ref()
                .is_some_and(|choice| choice.is_single_valued())
        })
    }
}

/// A relation that is tested on each row.
#[derive(Debug)]
pub(crate) struct FilterTerm {
    /// The column whose cells are compared.
    pub(crate) column: Column,
    /// The test.
    pub(crate) test: FilterTest,
    /// Where it stands.
    pub(crate) span: Span,
}

impl FilterTerm {
    /// Whether it looks at a row, not only at its partition.
    pub(crate) fn needs_row(&self) -> bool {
        match self.column.kind {
            ColumnKind::Clustering | ColumnKind::Regular => true,
            ColumnKind::PartitionKey | ColumnKind::Static => false,
        }
    }
}

/// The test of a [`FilterTerm`].
#[derive(Debug)]
pub(crate) enum FilterTest {
    /// A comparison.
    Compare(ComparisonOperator, Term),
    /// `IN`.
    In(ValueSet),
    /// `CONTAINS`: an element or a value.
    Contains(Term),
    /// `CONTAINS KEY`.
    ContainsKey(Term),
    /// `column[key] = value`.
    Entry(Term, Term),
    /// `LIKE`.
    Like(Term),
    /// `LIKE` without ALLOW FILTERING, whose pattern must be a prefix for an index to serve it.
    Prefix(Term),
    /// `=`, `CONTAINS` or `LIKE` on text that an index analyzes.
    Terms(TermsTest),
    /// `NOT IN` and `NOT CONTAINS`.
    Not(Box<FilterTest>),
    /// Of the part that has this key, or this index among elements or fields.
    Part(Term, Box<FilterTest>),
    /// `IS NULL`.
    IsNull,
    /// `IS NOT NULL`.
    IsNotNull,
}

impl FilterTest {
    pub(crate) fn is_null_test(&self) -> bool {
        matches!(self.innermost(), Self::IsNull | Self::IsNotNull)
    }

    pub(crate) fn accepts_null(&self) -> bool {
        matches!(self.innermost(), Self::IsNull)
    }

    fn innermost(&self) -> &Self {
        if let Self::Part(_, test) = self {
            test
        } else {
            self
        }
    }
}

/// A test of the terms of a text.
#[derive(Debug)]
pub(crate) struct TermsTest {
    pub(crate) target: IndexTarget,
    pub(crate) analysis: Analysis,
    /// `None` for equality.
    pub(crate) like: Option<Like>,
    pub(crate) operand: Term,
}

/// Where the pattern of a `LIKE` on a SASI index may match.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Like {
    /// Only at the start of a term.
    AtStart,
    /// Also in its middle or at its end.
    Anywhere,
}

/// The restrictions of the clustering columns.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusteringRestriction {
    /// Columns with `=` or `IN`, from the first on.
    pub(crate) prefix: Vec<PrefixPart>,
    /// Ranges over the columns that follow the prefix.
    pub(crate) ranges: Vec<RangeBound>,
    /// `!=` and `NOT IN` of these: exclusions from the range.
    pub(crate) exclusions: Vec<PrefixPart>,
}

impl ClusteringRestriction {
    /// How many columns the prefix covers.
    pub(crate) fn prefix_len(&self) -> usize {
        self.prefix.iter().map(PrefixPart::width).sum()
    }

    /// Whether no column is restricted.
    pub(crate) fn is_empty(&self) -> bool {
        self.prefix.is_empty() && !self.has_range()
    }

    /// Whether something is said of the columns behind the prefix.
    pub(crate) fn has_range(&self) -> bool {
        !self.ranges.is_empty() || !self.exclusions.is_empty()
    }

    /// Whether it names one row.
    pub(crate) fn names_one_row(&self, table: &Table) -> bool {
        self.prefix.len() == table.clustering().len() && self.has_one_prefix()
    }

    /// Whether the prefix has nothing but equalities.
    pub(crate) fn has_one_prefix(&self) -> bool {
        self.prefix
            .iter()
            .all(|part| matches!(part, PrefixPart::Single(ValueSet::One(_))))
    }
}

/// One or more columns of the prefix.
#[derive(Debug, Clone)]
pub(crate) enum PrefixPart {
    /// One column.
    Single(ValueSet),
    /// Several columns, restricted together.
    Tuple(usize, TupleSet),
}

impl PrefixPart {
    /// How many columns it covers.
    pub(crate) fn width(&self) -> usize {
        match self {
            Self::Single(_) => 1,
            Self::Tuple(width, _) => *width,
        }
    }
}

/// `<`, `<=`, `>` or `>=` over one or more columns.
#[derive(Debug, Clone)]
pub(crate) struct RangeBound {
    /// The operator.
    pub(crate) op: RangeOp,
    /// How many columns.
    pub(crate) width: usize,
    /// One value for each column that the bound covers.
    pub(crate) tuple: TupleTerm,
}

/// The operator of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RangeOp {
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl RangeOp {
    /// The range that an operator makes; `None` for `=` and `!=`.
    pub(crate) fn of(op: ComparisonOperator) -> Option<Self> {
        match op {
            ComparisonOperator::Equal | ComparisonOperator::NotEqual => None,
            ComparisonOperator::Less => Some(Self::Less),
            ComparisonOperator::LessOrEqual => Some(Self::LessOrEqual),
            ComparisonOperator::Greater => Some(Self::Greater),
            ComparisonOperator::GreaterOrEqual => Some(Self::GreaterOrEqual),
        }
    }

    /// Whether it bounds from below.
    pub(crate) fn is_start(self) -> bool {
        matches!(self, Self::Greater | Self::GreaterOrEqual)
    }

    /// The operator as it is written.
    pub(crate) fn comparison(self) -> ComparisonOperator {
        match self {
            Self::Less => ComparisonOperator::Less,
            Self::LessOrEqual => ComparisonOperator::LessOrEqual,
            Self::Greater => ComparisonOperator::Greater,
            Self::GreaterOrEqual => ComparisonOperator::GreaterOrEqual,
        }
    }

    pub(crate) fn is_inclusive(self) -> bool {
        matches!(self, Self::LessOrEqual | Self::GreaterOrEqual)
    }
}

/// `token(...) op term`.
#[derive(Debug)]
pub(crate) struct TokenBound {
    /// The operator; `None` is equality.
    pub(crate) op: Option<RangeOp>,
    /// The other side of the comparison.
    pub(crate) term: TokenTerm,
}

/// The other side of a token relation.
#[derive(Debug)]
pub(crate) enum TokenTerm {
    /// A bigint.
    Number(Term),
    /// `token(term, ...)`.
    Key(Vec<Term>),
}

/// The name that drivers see for a bound token.
pub(crate) const TOKEN_NAME: &str = "partition key token";
