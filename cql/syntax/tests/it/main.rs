//! The integration tests of this crate, as one program, so that they are linked once.

mod golden;
mod properties;
mod reference;
