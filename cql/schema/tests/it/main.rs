//! The integration tests of this crate, as one program, so that they are linked once.

mod cdc_extension;
mod ddl;
mod properties;
mod support;
