//! This crate has no code. Its manifest turns on every feature that a test build needs, so that
//! `cargo test -p CRATE` uses the same compiled dependencies for every crate.
//!
//! It is only ever a dev-dependency, so it adds nothing to the program that ships.
