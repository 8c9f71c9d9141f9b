//! The checks of the optional clauses, which bind only an engine whose factory supports them.

use super::report::Check;
use crate::feature::Feature;

/// A check, and the feature without which it proves nothing.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct OptionalCheck {
    /// The check.
    pub check: Check,
    /// What a factory must support.
    pub feature: Feature,
}
