//! Tests of the compiler and the interpreter through their public interface.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test may stop at the first surprise"
)]

mod aggregates;
mod bodies;
mod limits;
mod oracle;
mod patterns;
mod properties;
mod support;
