//! The one comparison of two schemas: what differs, and what it costs to go from the older to the newer.
//!
//! `plan` turns each difference into a statement, and `breaking` into a finding. Whether a cluster takes a statement,
//! and when, is not decided here but by the server's own code.

mod annotations;
mod change;
mod derived;
mod functions;
mod keyspaces;
mod literals;
mod options;
mod renames;
mod tables;
mod types;

pub use change::{Change, Difference, KeyspaceSetting, Obstacle, Owner, Risk};
pub use derived::{index_rebuild, view_rebuild};

use crate::definition::Schema;

/// What a comparison depends on besides the schemas.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// The data centers that a `replication_factor` stands for.
    pub data_centers: &'a [String],
    /// Whether an index follows the rename of its column. Otherwise it differs afterwards.
    pub indexes_follow_renames: bool,
}

/// Reports all differences. Renames come first, and the others speak of `old` by its new names.
pub fn compare(
    old: &Schema,
    new: &Schema,
    context: Context<'_>,
    report: &mut dyn FnMut(Difference<'_>),
) {
    let old = &renames::follow(old, new, context.indexes_follow_renames, report);
    keyspaces::compare(old, new, context.data_centers, report);
    types::compare(old, new, report);
    functions::compare(old, new, report);
    tables::compare(old, new, report);
    derived::compare_views(old, new, report);
    derived::compare_indexes(old, new, report);
    annotations::compare(old, new, report);
}
