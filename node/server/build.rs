//! Tells the programs which commit they are built from, and at which optimisation level.
//!
//! `cargo run` and `cargo test` also give these variables to the running program. Their names do
//! not begin with `MESSINA_`, because a node warns of such a variable if it names no option.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Names the commit where there is no repository, as in a Docker build or a source archive.
const COMMIT_VARIABLE: &str = "MESSINA_COMMIT";

/// The folder of this package in Messina's repository.
const PACKAGE_FOLDER: &str = "node/server/";

/// Git's own abbreviation grows with the repository, so two clones could disagree on it.
const COMMIT_DIGITS: usize = 7;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-env-changed={COMMIT_VARIABLE}");
    let commit = given_commit()?.or_else(checked_out_commit);
    let commit = commit.as_deref().map_or("unknown", abbreviate);
    let (version, opt_level) = (env::var("CARGO_PKG_VERSION")?, env::var("OPT_LEVEL")?);
    println!("cargo::rustc-env=BUILD_COMMIT={commit}");
    println!("cargo::rustc-env=BUILD_LONG_VERSION={version} ({commit})");
    println!("cargo::rustc-env=BUILD_OPT_LEVEL={opt_level}");
    Ok(())
}

/// An empty variable counts as unset, because Docker makes one of a missing build argument.
fn given_commit() -> Result<Option<String>, String> {
    let value = env::var_os(COMMIT_VARIABLE).unwrap_or_default();
    let value = value.to_string_lossy();
    let commit = value.trim();
    if !commit.chars().all(|c| c.is_ascii_graphic()) {
        return Err(format!(
            "{COMMIT_VARIABLE} must be one word of ASCII, such as the hash of a commit"
        ));
    }
    Ok((!commit.is_empty()).then(|| commit.to_owned()))
}

fn checked_out_commit() -> Option<String> {
    // Sources that were unpacked inside another repository must not take its commit.
    if git(&["rev-parse", "--show-prefix"])? != PACKAGE_FOLDER {
        return None;
    }
    git(&["cat-file", "-e", "HEAD:./Cargo.toml"])?;
    // Cargo would run this script in every build if a path were missing.
    for path in head_files()?.iter().filter(|path| path.exists()) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    git(&["rev-parse", "HEAD"])
}

/// The files and folders of which one changes when HEAD moves. Not all of them exist.
fn head_files() -> Option<Vec<PathBuf>> {
    // A worktree has its own HEAD, and shares the branches.
    let own = PathBuf::from(git(&["rev-parse", "--git-dir"])?);
    let shared = PathBuf::from(git(&["rev-parse", "--git-common-dir"])?);
    let mut paths = vec![own.join("HEAD"), own.join("reftable")];
    if let Some(branch) = git(&["symbolic-ref", "--quiet", "HEAD"]) {
        // A packed branch has no file until it moves, which then shows in the folder above.
        let file = shared.join(branch);
        let nearest = file.ancestors().find(|path| path.exists());
        paths.extend(nearest.map(Path::to_owned));
        paths.push(shared.join("reftable"));
    }
    Some(paths)
}

/// Shortens a hash, and leaves any other name of a build as it is.
fn abbreviate(commit: &str) -> &str {
    let is_hash = commit.chars().all(|c| c.is_ascii_hexdigit());
    let digits = commit.get(..COMMIT_DIGITS);
    digits.filter(|_| is_hash).unwrap_or(commit)
}

/// The output of a git command in this package's folder; `None` if git is missing or fails.
fn git(arguments: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    // In a git hook, these may name another repository.
    for variable in ["GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE"] {
        command.env_remove(variable);
    }
    let output = command.args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
