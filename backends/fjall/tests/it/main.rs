//! The integration tests of this crate, as one program, so that they are linked once.

mod conformance;
mod damage;
mod nonblocking;
mod recovery;
