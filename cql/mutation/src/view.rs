//! View updates: from a write to a base partition and what was stored before, to mutations of its materialized views and
//! global indexes.
//!
//! | the view's key has | a view row is | it is live |
//! |---|---|---|
//! | only base key columns | the base row; unselected cells have no value | as any row |
//! | a regular column | the selected cells, and a [liveness](liveness) element for that column's cell | while that element is |
//! | elements of a collection | a hidden element for each base element with the term | as any row |
//!
//! An *assertion* says that a base row has a view row, a *retraction* that a cell has lost and its view row with it.
//!
//! # Invariant
//! View updates commute. If each base replica gets all writes, in any order, then the merge of what they derive, in any
//! order, reads as the view of the merged base. It is enough that a view replica gets the assertions of one base replica and
//! the retractions of all.
//!
//! The views of strongly consistent tables need none of this; see [`StrongView`].

mod change;
mod check;
mod elements;
mod key;
pub(crate) mod liveness;
mod rewrite;
mod row;
mod spelling;
mod strong;
mod updater;

pub(crate) use change::{NOTHING, under};
pub use check::{DerivedRows, Difference, Mismatch, ViewComparer, flat_row};
pub use key::PrimaryKey;
pub use liveness::generation as view_generation;
pub use rewrite::BaseRewrite;
pub use row::retraction_of;
pub use strong::{StrongView, ViewRow, ViewRowError, rewrite_cells};
pub use updater::{ViewBudget, ViewUpdate, ViewUpdater, ViewUpdates};
