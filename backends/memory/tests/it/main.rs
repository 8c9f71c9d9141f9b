//! The integration tests of this crate, as one program, so that they are linked once.

mod conformance;
mod disk;
mod encryption;
mod files;
mod suite_can_fail;
