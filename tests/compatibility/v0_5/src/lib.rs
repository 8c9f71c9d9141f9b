//! Programs that use what release 0.5 added. If one stops compiling or passing, a change has broken
//! the promise of compatibility: fix that change, and never these files.

#![allow(warnings, deprecated, clippy::all)]

pub mod engine;

mod engine_api;
mod generated_types;
mod page;
mod transfer;
mod writing;

#[cfg(test)]
mod accessors;
#[cfg(test)]
mod conformance;
