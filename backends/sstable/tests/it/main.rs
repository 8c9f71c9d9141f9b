//! The integration tests of this crate, as one program, so that they are linked once.
#![expect(
    clippy::disallowed_methods,
    reason = "the tests damage their own files"
)]

mod compaction;
mod conformance;
mod costs;
mod damaged_files;
mod encrypted;
mod failed_writes;
mod faulty_files;
mod filter_memory;
mod golden;
mod model;
mod prefetch;
mod restricted;
mod support;
mod transfer;
