//! Breaking changes between two versions of the tables, and whom they affect.
//!
//! Each difference is named by the strongest category that it breaks:
//! stored bytes (disk), drivers and operators (wire), code that uses the accessors (API), people (documents).
//! All that CQL sees comes from [`diff`](crate::diff), as in a plan. The other modules add what only the files know.

mod findings;
mod frozen;
mod shared;
mod tables;
mod types;

pub use findings::Category;

use crate::diagnostic::{self, Diagnostic};
use crate::model::Model;
use findings::Findings;

/// Compares two models whose spans point into the same sources.
///
/// Findings of `level` and of stronger categories are errors, the others notes.
pub fn compare(old: &Model, new: &Model, level: Category) -> Vec<Diagnostic> {
    let mut found = differences(old, new, level).diagnostics;
    diagnostic::sort(&mut found);
    found
}

/// As [`compare`], but every change of the code that was generated from `old` is an error.
///
/// That includes additions which stored data and clients tolerate, such as a new field of `Row`.
pub fn compare_frozen(old: &Model, new: &Model, level: Category) -> Vec<Diagnostic> {
    let mut findings = differences(old, new, level.max(Category::Api));
    frozen::compare(old, new, &mut findings);
    diagnostic::sort(&mut findings.diagnostics);
    findings.diagnostics
}

fn differences(old: &Model, new: &Model, level: Category) -> Findings {
    let mut findings = Findings {
        level,
        diagnostics: Vec::new(),
    };
    shared::compare(old, new, &mut findings);
    tables::compare(old, new, &mut findings);
    types::compare(old, new, &mut findings);
    findings
}
