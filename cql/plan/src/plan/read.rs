//! SELECT: what is read, and what is shown of it.

use std::sync::Arc;

use cql_mutation::{ColumnSet, Order, Statics};
use cql_schema::Table;

use crate::expr::Term;
use crate::plan::projection::Projection;
use crate::plan::restrictions::Restrictions;

/// A planned SELECT.
#[derive(Debug)]
pub struct ReadPlan {
    pub(crate) table: Arc<Table>,
    pub(crate) fragments_of: Option<Arc<Table>>,
    pub(crate) restrictions: Restrictions,
    pub(crate) projection: Projection,
    pub(crate) columns: ColumnSet,
    pub(crate) statics: Statics,
    pub(crate) distinct: bool,
    pub(crate) bypass_cache: bool,
    pub(crate) order: Order,
    /// By how many clustering columns the rows of all partitions are ordered together: ORDER BY where IN may name several.
    pub(crate) ordered_across: Option<usize>,
    pub(crate) limit: Option<Term>,
    pub(crate) per_partition_limit: Option<Term>,
    pub(crate) timeout: Option<Term>,
    pub(crate) warnings: Vec<String>,
    /// The same read with masked values, if the table has masks.
    pub(crate) masked: Option<Box<Self>>,
    pub(crate) restricted_masks: Vec<Arc<str>>,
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

    /// Takes the plan for roles without UNMASK; `None` if the table has no masks.
    pub fn take_masked(&mut self) -> Option<Self> {
        self.masked.take().map(|plan| *plan)
    }

    /// The masked columns that its WHERE clause tests, and so could reveal.
    #[must_use]
    pub fn restricted_masks(&self) -> &[Arc<str>] {
        &self.restricted_masks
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

    /// Whether a row of the answer stands for many: these go to [`ReadPlan::groups`].
    #[must_use]
    pub fn is_aggregate(&self) -> bool {
        self.projection.is_aggregate()
    }
}
