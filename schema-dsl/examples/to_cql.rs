//! The compiler as a library: a description in, its statements or its mistakes out.
//!
//! `cargo run -p messina-schema-dsl --example to_cql -- system-tables/tables`
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a program")]

use std::path::PathBuf;
use std::process::ExitCode;

use schema_dsl::diagnostic::{has_errors, render};
use schema_dsl::{Sources, compile, cql};

fn main() -> ExitCode {
    let paths: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    let (sources, mut diagnostics) = Sources::load(&paths);
    let (model, mistakes) = compile(&sources);
    diagnostics.extend(mistakes);
    eprint!("{}", render(&sources, &diagnostics));
    if has_errors(&diagnostics) {
        return ExitCode::FAILURE;
    }
    print!("{}", cql::statements(&model));
    ExitCode::SUCCESS
}
