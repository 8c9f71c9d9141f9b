//! `MUTATION_FRAGMENTS(t)`: what a replica has of a table, dead or alive, as the rows of another table.
//!
//! A partition is its start, its static row, its rows and range tombstone changes in clustering order, and its end.

mod cursor;
mod json;
mod page;
mod table;

pub use page::FragmentPage;
pub use table::fragments_table;
