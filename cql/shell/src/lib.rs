//! `messina cql`, the CQL shell.
//!
//! ```text
//! editor or script ── split ──► statement ── command ──► shell ── connection ──► output
//!                                                          └──► report, if it fails
//! ```
//!
//! The shell never rejects CQL itself, so it works with any server; our grammar only completes and adds hints.
//! It runs on the main thread and blocks there, while the driver's connections live on the runtime's workers.

mod cli;
mod commands;
mod complete;
mod connection;
mod editor;
mod failure;
pub mod fuzz;
mod help;
mod highlight;
mod output;
mod report;
mod scan;
mod script;
mod secret;
mod shell;
mod split;
mod statement;
mod terminal;

pub use cli::{command, main};
