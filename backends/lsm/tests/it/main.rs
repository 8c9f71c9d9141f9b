//! The integration tests of this crate, as one program, so that they are linked once.

mod conformance;
mod damage;
mod directory;
mod file_growth;
mod in_place;
mod levels;
mod read_options;
mod space_amplification;
