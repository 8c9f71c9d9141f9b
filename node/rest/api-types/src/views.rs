//! What a node tells of materialized views and global indexes.

use serde::{Deserialize, Serialize};

/// What a view check has found. A row counts once, however many replicas differ in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewCheckResult {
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

impl ViewCheckResult {
    /// The rows that still differ.
    #[must_use]
    pub const fn unrepaired(&self) -> u64 {
        (self.missing + self.surplus + self.different).saturating_sub(self.repaired)
    }
}

/// How far a node has built its part of a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewBuildStatus {
    /// It is building.
    Started,
    /// It is done.
    Success,
}

impl ViewBuildStatus {
    /// The name that tools know.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Started => "STARTED",
            Self::Success => "SUCCESS",
        }
    }
}
