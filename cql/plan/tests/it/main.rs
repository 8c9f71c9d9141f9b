//! The integration tests of this crate, as one program, so that they are linked once.

mod elements;
mod golden;
mod literals;
mod names;
mod properties;
mod replay;
mod rows;
mod schema_batch;
mod single_row;
mod sql_habits;
mod support;
mod transactions;
