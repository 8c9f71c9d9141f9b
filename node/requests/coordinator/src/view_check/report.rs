//! What a view check has found.

use cql_mutation::Difference;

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

    /// What this part of a check and another one have found together.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self {
            base_rows: self.base_rows + other.base_rows,
            view_rows: self.view_rows + other.view_rows,
            missing: self.missing + other.missing,
            surplus: self.surplus + other.surplus,
            different: self.different + other.different,
            skipped: self.skipped + other.skipped,
            repaired: self.repaired + other.repaired,
        }
    }

    pub(super) const fn count(&mut self, difference: Difference) {
        match difference {
            Difference::Missing => self.missing += 1,
            Difference::Surplus => self.surplus += 1,
            Difference::Different => self.different += 1,
        }
    }
}
