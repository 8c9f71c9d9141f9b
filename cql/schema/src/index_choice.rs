//! Which index serves a condition, and which of several a read starts from.

use crate::column::ColumnId;
use crate::index::{Analysis, Index, IndexClass, IndexTarget, SasiMode};

/// A condition on a column, as far as it matters to an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup {
    /// This part of the column has a value: `=`, `CONTAINS`, `CONTAINS KEY` or `column[key] =`.
    Equal(IndexTarget),
    /// The terms of this part, after this analysis, match.
    Terms(IndexTarget, Analysis),
    /// `IN`.
    AnyOf,
    /// `<`, `<=`, `>` or `>=`.
    Range,
    /// `LIKE` with a wildcard at the end only.
    Prefix,
}

impl Lookup {
    /// Without statistics, this is the guess at which finds the fewest rows.
    const fn rank(self) -> u8 {
        match self {
            Self::Equal(_) => 0,
            Self::Terms(..) => 1,
            Self::AnyOf => 2,
            Self::Prefix => 3,
            Self::Range => 4,
        }
    }
}

impl Index {
    /// Whether it is a unique index on several columns, and finds the row for which a read has one value of each.
    #[must_use]
    pub fn serves_together(&self, has_value: impl Fn(ColumnId) -> bool) -> bool {
        self.unique.len() > 1
            && self
                .columns()
                .any(|column| matches!(column, ColumnId::Cell(_)))
            && self.columns().all(has_value)
    }

    /// Whether it is a unique index, and a condition on one of its columns allows only one of that column's terms.
    #[must_use]
    pub fn is_fixed_by(&self, lookup: Lookup) -> bool {
        self.is_unique()
            && (lookup == Lookup::Equal(IndexTarget::Whole)
                || self.ignores_case()
                    && lookup == Lookup::Terms(IndexTarget::Whole, self.analysis))
    }

    /// Whether it finds every row that satisfies a condition.
    #[must_use]
    pub fn serves(&self, column: ColumnId, lookup: Lookup) -> bool {
        let has_values = |target| self.target == target && self.analysis.is_identity();
        let is_ordered = self.is_attached() && self.class != IndexClass::Sasi(SasiMode::Contains);
        // A global index has no entry for a partition that has only static cells.
        let is_complete = self.is_attached() || !matches!(column, ColumnId::PartitionKey(_));
        self.column == column
            && is_complete
            && self.unique.len() <= 1
            && self.vector().is_none()
            && match lookup {
                Lookup::Equal(target) => has_values(target),
                Lookup::AnyOf => has_values(IndexTarget::Whole),
                Lookup::Range | Lookup::Prefix => has_values(IndexTarget::Whole) && is_ordered,
                Lookup::Terms(target, analysis) => {
                    (self.is_attached() || self.ignores_case())
                        && (self.target, self.analysis) == (target, analysis)
                }
            }
    }
}

/// The condition that a read starts from, by its position, and its index. Among equals the first one wins, and an attached index
/// wins over a global one, since it takes no second read.
pub fn choose_index<'i>(
    indexes: impl Iterator<Item = &'i Index> + Clone,
    conditions: impl Iterator<Item = (ColumnId, Option<Lookup>)>,
) -> Option<(usize, &'i Index)> {
    let lookups = conditions
        .enumerate()
        .filter_map(|(at, (column, lookup))| Some((at, column, lookup?)));
    let served = lookups.flat_map(|(at, column, lookup)| {
        let serving = indexes
            .clone()
            .filter(move |index| index.serves(column, lookup));
        serving.map(move |index| (lookup.rank(), at, index))
    });
    // A key column alone selects many rows, as each of its values stands for a whole group.
    let best = served.min_by_key(|(rank, at, index)| {
        (
            !matches!(index.column, ColumnId::Cell(_)),
            *rank,
            !index.is_attached(),
            *at,
        )
    });
    best.map(|(_, at, index)| (at, index))
}
