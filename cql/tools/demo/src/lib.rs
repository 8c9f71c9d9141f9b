//! `messina demo`: a cluster on this machine, with a small shop, a load and the shell.
//!
//! ```text
//! main thread:    shell ── NODE commands ──┐
//! control thread: signals, load, cluster ◄─┘ ──► a child process for each node
//! ```
//!
//! The control thread owns the processes and the directory, and dropping them is the only cleanup. If the demo is
//! killed, the nodes end because their standard input closes, and the next demo removes the directory.

mod addresses;
mod cli;
mod cluster;
mod control;
mod directory;
mod process;
mod settings;
mod shell;
mod shop;

pub use cli::{command, run};
pub use process::end_with_demo;
