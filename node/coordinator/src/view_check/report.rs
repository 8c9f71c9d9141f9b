//! How far a view check is, and what it has found.

use cql_mutation::Difference;
use cql_types::Token;

/// What a view check has found. A row counts once, however many replicas differ in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ViewCheckReport {
    /// Live base rows that were scanned.
    pub base_rows: u64,
    /// View rows that were scanned, and are live on some replica.
    pub view_rows: u64,
    /// Rows that a view replica lacks.
    pub missing: u64,
    /// Rows of a view replica that no base row derives.
    pub surplus: u64,
    /// Rows that a view replica has with other cells.
    pub different: u64,
    /// Base rows that cannot be in the view, because their key there would be too long.
    pub skipped: u64,
    /// Missing, surplus and different rows that are right now on all replicas.
    pub repaired: u64,
}

impl ViewCheckReport {
    /// The missing, surplus and different rows.
    #[must_use]
    pub const fn differences(&self) -> u64 {
        self.missing + self.surplus + self.different
    }

    pub(super) const fn count(&mut self, difference: Difference) {
        match difference {
            Difference::Missing => self.missing += 1,
            Difference::Surplus => self.surplus += 1,
            Difference::Different => self.different += 1,
        }
    }
}

/// The first token that a view check has yet to scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckPosition {
    /// In the base table.
    Base(Token),
    /// In the view; the base table is done.
    View(Token),
    /// Both are done.
    End,
}

impl CheckPosition {
    /// Where a check begins.
    pub const START: Self = Self::Base(Token(i64::MIN));

    /// How much lies before it, from 0 to 100.
    #[must_use]
    pub fn percent(self) -> u64 {
        let half = |token: Token| (token.0.abs_diff(i64::MIN) / (u64::MAX / 50)).min(49);
        match self {
            Self::Base(token) => half(token),
            Self::View(token) => 50 + half(token),
            Self::End => 100,
        }
    }
}
