//! Programs written against release 0.4. If one stops compiling or passing, a change has broken the
//! promise of compatibility: fix that change, and never these files.

#![allow(warnings, deprecated, clippy::all)]

pub mod engine;

mod engine_api;
mod generated_types;

#[cfg(test)]
mod accessors;
#[cfg(test)]
mod conformance;
