//! `messina cql`, the CQL shell. Under the name `cqlsh`, it prints what cqlsh prints.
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
mod config;
mod connection;
mod copy_options;
mod dialect;
mod editor;
mod extension;
mod failure;
pub mod fuzz;
mod help;
mod highlight;
mod ini;
mod manual;
mod output;
mod report;
mod rows;
mod scan;
mod script;
mod secret;
mod shell;
mod split;
mod statement;
mod status;
mod terminal;
mod trace;
mod undo;

pub use cli::{command, cqlsh_main, extended_main, main};
pub use extension::{AddedCommand, Extension, Reply};
