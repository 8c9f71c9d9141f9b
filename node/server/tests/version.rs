//! Both programs that this package installs print their version and commit.

use std::process::Command;

use rstest::rstest;

#[rstest]
#[case("messina", env!("CARGO_BIN_EXE_messina"))]
#[case("schema-dsl", env!("CARGO_BIN_EXE_schema-dsl"))]
fn version_and_commit_are_printed(#[case] name: &str, #[case] program: &str) {
    let output = Command::new(program).arg("--version").output();
    let output = output.expect("cargo has built the program");
    assert!(output.status.success(), "{output:?}");
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("BUILD_COMMIT"));
    assert_eq!(
        String::from_utf8_lossy(&output.stdout).trim(),
        format!("{name} {version} ({commit})")
    );
}
