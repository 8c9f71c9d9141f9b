//! SELECT: what is read, and what is shown of it.

use std::sync::Arc;

use cql_mutation::{ColumnSet, Order, Statics};
use cql_schema::{Column, Table, VectorIndex};

use crate::error::{DiagnosticCode, PlanError};
use crate::expr::Term;
use crate::plan::elements::NamedElements;
use crate::plan::projection::Projection;
use crate::plan::restrictions::{RangeOp, Restrictions};

/// `ORDER BY column ANN OF vector`.
#[derive(Debug)]
pub(crate) struct NearestTerm {
    pub(crate) column: Column,
    /// Of the column's index.
    pub(crate) number: u32,
    pub(crate) index: VectorIndex,
    pub(crate) vector: Term,
}

impl NearestTerm {
    /// As in Cassandra; the rows come in one page.
    pub(crate) const LIMIT_MAX: u64 = 1_000;

    pub(crate) fn bad_limit() -> PlanError {
        let why = format!(
            "Use of ANN OF in an ORDER BY clause requires a LIMIT that is not greater than {}",
            Self::LIMIT_MAX
        );
        PlanError::invalid(why).with_code(DiagnosticCode::Limit)
    }
}

/// The table and the WHERE clause of `CHANGES`.
#[derive(Debug)]
pub(crate) struct FeedPlan {
    pub(crate) base: Arc<Table>,
    pub(crate) position: Option<PositionTerm>,
    /// The right side of `position <=`.
    pub(crate) last_position: Option<Term>,
    /// At most one lower and one upper bound.
    pub(crate) tokens: Vec<(RangeOp, Term)>,
}

impl FeedPlan {
    pub(crate) fn end_without_start() -> PlanError {
        PlanError::invalid("position <= needs the position of an earlier page after position >")
            .with_code(DiagnosticCode::Where)
            .help("get one with position > created() or position > frontier()")
    }
}

/// The right side of `position >`.
#[derive(Debug)]
pub(crate) enum PositionTerm {
    Now,
    Frontier,
    Created,
    Blob(Term),
}

/// A planned SELECT.
#[derive(Debug)]
pub struct ReadPlan {
    pub(crate) table: Arc<Table>,
    pub(crate) fragments_of: Option<Arc<Table>>,
    pub(crate) feed: Option<Box<FeedPlan>>,
    pub(crate) restrictions: Restrictions,
    pub(crate) projection: Projection,
    pub(crate) columns: ColumnSet,
    /// The collections among those columns of which only some elements are read.
    pub(crate) elements: Vec<NamedElements>,
    pub(crate) statics: Statics,
    pub(crate) distinct: bool,
    pub(crate) bypass_cache: bool,
    pub(crate) order: Order,
    /// By how many clustering columns the rows of all partitions are ordered together: ORDER BY where IN may name several.
    pub(crate) ordered_across: Option<usize>,
    pub(crate) nearest: Option<Box<NearestTerm>>,
    pub(crate) limit: Option<Term>,
    pub(crate) per_partition_limit: Option<Term>,
    pub(crate) timeout: Option<Term>,
    pub(crate) warnings: Vec<String>,
    /// The same read with masked values, if the table has masks.
    pub(crate) masked: Option<Box<Self>>,
    pub(crate) restricted_masks: Vec<Arc<str>>,
    /// In a transaction, the table of the unique index that finds its row.
    pub(crate) unique_index: Option<Arc<Table>>,
}

impl ReadPlan {
    /// The table read.
    #[must_use]
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// The table in `MUTATION_FRAGMENTS()`; [`ReadPlan::table`] is then that of its fragments.
    #[must_use]
    #[inline]
    pub fn fragments_of(&self) -> Option<&Arc<Table>> {
        self.fragments_of.as_ref()
    }

    /// The table in `CHANGES()`. [`ReadPlan::table`] then has the columns of its feed, and the plan
    /// is bound by [`ReadPlan::bind_feed`].
    #[must_use]
    #[inline]
    pub fn changes_of(&self) -> Option<&Arc<Table>> {
        self.feed.as_ref().map(|feed| &feed.base)
    }

    /// Takes the plan for roles without UNMASK; `None` if the table has no masks.
    pub fn take_masked(&mut self) -> Option<Self> {
        self.masked.take().map(|plan| *plan)
    }

    /// The masked columns that its WHERE clause tests, and so could reveal.
    #[must_use]
    pub fn restricted_masks(&self) -> &[Arc<str>] {
        &self.restricted_masks
    }

    /// Whether it has `IS NULL` or `IS NOT NULL`.
    #[must_use]
    pub fn has_null_tests(&self) -> bool {
        self.restrictions
            .filters
            .iter()
            .any(|filter| filter.test.is_null_test())
    }

    /// Whether it uses a position or a selector that release 0.5 lacks, and that exists for exact copies.
    #[must_use]
    pub fn serves_copies(&self) -> bool {
        let has_new_position = self.feed.as_ref().is_some_and(|feed| {
            feed.last_position.is_some()
                || matches!(
                    feed.position,
                    Some(PositionTerm::Frontier | PositionTerm::Created)
                )
        });
        has_new_position || self.projection.reads_marker() || self.projection.reads_list_keys()
    }

    /// Whether its hints rule out an index.
    #[must_use]
    pub fn excludes_indexes(&self) -> bool {
        !self.restrictions.excluded_indexes.is_empty()
    }

    /// How rows become result rows.
    #[must_use]
    pub fn projection(&self) -> &Projection {
        &self.projection
    }

    /// Warnings to send to the client with the rows.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Whether it is a vector search, whose rows come in one page.
    #[must_use]
    #[inline]
    pub const fn is_search(&self) -> bool {
        self.nearest.is_some()
    }

    /// Whether a row of the answer stands for many: these go to [`ReadPlan::groups`].
    #[must_use]
    #[inline]
    pub fn is_aggregate(&self) -> bool {
        self.projection.is_aggregate()
    }
}
