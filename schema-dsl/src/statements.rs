//! The types of CQL statements, from the planner of the server and without a cluster.
//!
//! ```text
//!  model ─ catalog ─► the server's schema ─┐
//!  CQL ─ parse ─────────────────────────── prepare ─┬─ markers  parameters
//!                                                   ├─ results  columns and rows
//!                                                   └─ text     the CQL for a driver
//! ```
//!
//! The planner decides what is valid, and the CQL type of everything. The files add what CQL does not know: enums,
//! named tuples, and which columns can be null.

mod advice;
mod breaking;
mod catalog;
mod declared;
mod markers;
mod planner;
mod results;
mod text;
mod typed;
mod types;

use crate::diagnostic::{self, Diagnostic, Severity};
use crate::model::{Model, Statement};
use crate::source::{Sources, Span};

pub use breaking::{broken, compare};
pub use planner::Planner;
pub use results::can_read_null;
pub use typed::{Column, Kind, Mistake, Parameter, Rows, Typed};
pub use types::{differs_from_raw, mask_leaves_type, without_enums};

/// Parses and checks all files, with the CQL of their statements; the model holds everything that could be understood.
pub fn compile(sources: &Sources) -> (Model, Vec<Diagnostic>) {
    let (model, mut diagnostics) = schema_compiler::compile(sources);
    let errors = diagnostics
        .iter()
        .filter(|one| one.severity == Severity::Error);
    let errors = Vec::from_iter(errors.map(|one| one.primary.span));
    let holds = |one: &Statement, span: &Span| {
        one.span.file == span.file && (one.span.start..one.cql_span.end).contains(&span.start)
    };
    // One mistake in a table would be reported again for each statement that uses it.
    let is_schema_sound =
        (errors.iter()).all(|span| model.statements.iter().any(|one| holds(one, span)));
    if is_schema_sound && !model.statements.is_empty() {
        let planner = Planner::new(&model);
        for statement in &model.statements {
            if !errors.iter().any(|span| holds(statement, span)) {
                diagnostics.extend(planner.check(statement).1);
            }
        }
        diagnostic::sort(&mut diagnostics);
    }
    (model, diagnostics)
}
