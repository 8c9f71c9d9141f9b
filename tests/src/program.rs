//! Finds or builds the `messina` program that the black-box tests start.
//!
//! `cargo test` compiles the node with the `simulation` feature, because other tests of the
//! workspace need it. The program is linked from those libraries, so the node is compiled once.
//! With another profile, such as `release`, the program has the features that ship.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// The variable that names a program which is built already.
const BINARY_VARIABLE: &str = "NODE_BINARY";

/// The folder of the profile `test` in a target directory.
const TEST_FOLDER: &str = "debug";

/// How the variables begin that cargo sets for a test. Build scripts such as that of `ring` watch
/// them, so a build that inherited them would compile again what `cargo build` has compiled.
const SET_FOR_TESTS: [&str; 4] = ["CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_BIN_EXE_", "OUT_DIR"];

/// Returns the path in `NODE_BINARY`, or else builds the program once, with the test's profile.
///
/// # Panics
/// The variable names no file, or the build fails.
#[must_use]
pub fn program() -> &'static Path {
    static PROGRAM: LazyLock<Result<PathBuf, String>> = LazyLock::new(|| {
        let Some(path) = env::var_os(BINARY_VARIABLE) else {
            return build();
        };
        workspace().join(&path).canonicalize().map_err(|error| {
            format!("{BINARY_VARIABLE}={path:?}: {error}; unset it to have the program built")
        })
    });
    PROGRAM.as_deref().unwrap_or_else(|why| panic!("{why}"))
}

/// Whether [`program`] is linked from the libraries of the tests, with their features.
#[must_use]
pub fn is_test_program() -> bool {
    let folder = program().parent().and_then(Path::file_name);
    env::var_os(BINARY_VARIABLE).is_none() && folder == Some(TEST_FOLDER.as_ref())
}

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn build() -> Result<PathBuf, String> {
    let test = env::current_exe().map_err(|error| format!("cannot find this test: {error}"))?;
    // Cargo puts a test into TARGET/PROFILE/build/PACKAGE/HASH/out.
    let output = test.ancestors().nth(5);
    let parts = output.and_then(|output| Some((output, output.parent()?, output.file_name()?)));
    let Some((output, target, profile)) = parts else {
        return Err(format!(
            "{} is not in a target directory; set {BINARY_VARIABLE}",
            test.display()
        ));
    };
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(["build", "--package", "messina"])
        .args(["--bin", "messina", "--bin", "schema-dsl"])
        .arg("--target-dir")
        .arg(target)
        .current_dir(workspace());
    if profile == TEST_FOLDER {
        // The simulator turns on the features of the tests; `.ci/check_features.py` checks that.
        cargo.args(["--package", "messina-sim", "--profile", "test"]);
    } else {
        cargo.arg("--profile").arg(profile);
    }
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if SET_FOR_TESTS.iter().any(|prefix| text.starts_with(prefix)) {
            cargo.env_remove(&name);
        }
    }
    match cargo.status() {
        Ok(status) if status.success() => Ok(output.join("messina")),
        Ok(status) => Err(format!("{cargo:?} failed with {status}")),
        Err(error) => Err(format!("cannot run {cargo:?}: {error}")),
    }
}
