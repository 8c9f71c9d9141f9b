//! The integration tests of this crate, as one program, so that they are linked once.

mod changes;
mod cluster;
#[cfg(feature = "cli")]
mod command_line;
mod driver;
#[cfg(feature = "cli")]
mod generate;
#[cfg(feature = "cli")]
mod git;
mod golden;
mod import;
#[cfg(feature = "cli")]
mod lsp;
mod plan;
mod random;
mod statements;
mod tutorial;
