//! The integration tests of this crate, as one program, so that they are linked once.

mod accessors;
mod attributes;
mod borrowed;
mod kinds;
mod tables;
mod values;

// The generated code in `kinds` looks for it at the root of its crate.
use system_tables::prelude;
