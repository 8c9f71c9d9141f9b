//! Compiles `tables/*.tables` into `tables.rs` in the output folder; a mistake in a table fails the build with its
//! place in the `.tables` file.
//!
//! So does a change of the code that a release has generated. That is checked here and not in a
//! test, so that the remedy is shown before the compile errors of all code that builds the struct.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// The folder with the tables of each release whose generated code is frozen, and its shown name.
const RELEASES: &[(&str, &str)] = &[
    ("released/0.4", "system-tables/released/0.4"),
    ("released/0.5", "system-tables/released/0.5"),
];

#[expect(
    clippy::print_stderr,
    reason = "cargo shows what a failing build script prints"
)]
fn main() -> ExitCode {
    println!("cargo::rerun-if-changed=tables");
    let Some(target) = std::env::var_os("OUT_DIR").map(PathBuf::from) else {
        eprintln!("error: OUT_DIR is not set; cargo sets it");
        return ExitCode::FAILURE;
    };
    let releases: Vec<(&Path, &str)> = RELEASES
        .iter()
        .map(|(folder, shown_as)| (Path::new(folder), *shown_as))
        .collect();
    let output = schema_compiler::build::compile_frozen(
        Path::new("tables"),
        "system-tables/tables",
        &releases,
    );
    for input in &output.inputs {
        println!("cargo::rerun-if-changed={input}");
    }
    eprint!("{}", output.report);
    let Some(code) = output.code else {
        return ExitCode::FAILURE;
    };
    match write(&target.join("tables.rs"), &code) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: cannot write the generated code: {error}");
            ExitCode::FAILURE
        }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "a build script writes into the output folder"
)]
fn write(path: &Path, code: &str) -> std::io::Result<()> {
    std::fs::write(path, code)
}
