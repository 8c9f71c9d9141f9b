//! The integration tests of this crate, as one program, so that they are linked once.

mod ddl;
mod properties;
mod support;
