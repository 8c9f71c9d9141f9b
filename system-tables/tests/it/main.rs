//! The integration tests of this crate, as one program, so that they are linked once.

mod accessors;
mod kinds;
mod tables;
mod values;
