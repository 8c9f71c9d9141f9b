//! Where the projection of a result goes on after a yield.

use cql_mutation::{ReadResult, ResultRow, ResultRows};

use crate::bind::project::memos::Memos;

/// The rows of a result that are still to be written.
#[derive(Debug)]
pub struct RowCursor<'r> {
    pub(super) next: Option<ResultRow<'r>>,
    pub(super) rest: ResultRows<'r>,
    /// How many rows were computed, which gives each its own randomness.
    pub(super) computed: u64,
    pub(super) memos: Memos<'r>,
}

impl<'r> RowCursor<'r> {
    /// A cursor before the first row.
    #[must_use]
    #[inline]
    pub fn new(result: &'r ReadResult) -> Self {
        let mut rest = result.iter();
        Self {
            next: rest.next(),
            rest,
            computed: 0,
            memos: Memos::default(),
        }
    }

    /// Whether all rows are written.
    #[must_use]
    #[inline]
    pub fn is_done(&self) -> bool {
        self.next.is_none()
    }
}
