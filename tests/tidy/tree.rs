//! The files of the workspace as git knows them, read once.

use std::path::{Path, PathBuf};
use std::process::Command;

/// One file: its path from the root and its text.
pub(crate) struct File {
    /// Path from the workspace root, with `/`.
    pub(crate) path: String,
    /// The whole text; empty for a file that is not UTF-8.
    pub(crate) text: String,
}

impl File {
    /// Whether the file holds tests only.
    pub(crate) fn is_test(&self) -> bool {
        self.path.starts_with("tests/")
            || self.path.starts_with("benches/")
            || self.path.contains("/tests/")
            || self.path.contains("/tests.rs")
            || self.path.ends_with("_tests.rs")
    }

    /// The lines before the first inline test module.
    pub(crate) fn source_lines(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = Vec::from_iter(self.text.lines());
        // Other items for tests, such as `mod tests;` or a method, may stand above code that ships.
        let begins_tests = |at: &usize| {
            let mut item = lines[*at..].iter().skip_while(|line| is_attribute(line));
            (lines[*at] == "#[cfg(test)]" || lines[*at].starts_with("#[cfg(all(test,"))
                && item
                    .next()
                    .is_some_and(|line| line.contains("mod ") && line.ends_with('{'))
        };
        let end = (0..lines.len()).find(begins_tests).unwrap_or(lines.len());
        (1..).zip(lines).take(end)
    }
}

/// Whether a line at the top level of a file belongs to an attribute, which may take several.
fn is_attribute(line: &str) -> bool {
    line.starts_with(['#', ' ', ')'])
}

/// The tracked and the new files of the workspace.
pub(crate) struct Tree {
    /// Sorted by path.
    pub(crate) files: Vec<File>,
}

impl Tree {
    /// Reads every file that git tracks or would track.
    pub(crate) fn load() -> Self {
        let root = root();
        let listed = if is_clone() {
            git(&["ls-files", "--cached", "--others", "--exclude-standard"])
        } else {
            files_of_archive()
        };
        let mut files: Vec<File> = listed
            .lines()
            .filter(|path| root.join(path).is_file())
            .map(|path| File {
                path: path.to_owned(),
                text: std::fs::read_to_string(root.join(path)).unwrap_or_default(),
            })
            .collect();
        files.sort_by(|a, b| a.path.cmp(&b.path));
        files.dedup_by(|a, b| a.path == b.path);
        Self { files }
    }

    /// The Rust sources.
    pub(crate) fn rust(&self) -> impl Iterator<Item = &File> {
        self.files.iter().filter(|file| file.path.ends_with(".rs"))
    }

    /// The manifests of the members.
    pub(crate) fn manifests(&self) -> impl Iterator<Item = &File> {
        self.files
            .iter()
            .filter(|file| file.path.ends_with("/Cargo.toml"))
            .filter(|file| !file.text.lines().any(|line| line == "[workspace]"))
    }
}

/// The workspace root.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap()
        .to_owned()
}

/// Whether the workspace is a clone, and not an unpacked source archive.
pub(crate) fn is_clone() -> bool {
    root().join(".git").exists()
}

/// The output of a git command in the workspace root.
pub(crate) fn git(arguments: &[&str]) -> String {
    let mut command = Command::new("git");
    let output = command
        .args(arguments)
        .current_dir(root())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "git {arguments:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

/// Git applies `.gitignore` only for a repository, so each test borrows an empty one.
fn files_of_archive() -> String {
    let (process, thread) = (std::process::id(), std::thread::current().id());
    let folder = std::env::temp_dir().join(format!("messina-tidy-{process}-{thread:?}"));
    let git_dir = format!("--git-dir={}", folder.display());
    git(&[&git_dir, "init", "--bare"]);
    let listed = git(&[
        &git_dir,
        "--work-tree=.",
        "ls-files",
        "--others",
        "--exclude-standard",
    ]);
    std::fs::remove_dir_all(folder).unwrap();
    listed
}

/// Entries of the top level that the layout does not know.
pub(crate) fn foreign_top_level(tree: &Tree) -> Vec<String> {
    const KNOWN: &[&str] = &[
        "Cargo.toml",
        "Cargo.lock",
        "README.md",
        "LICENSE",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "rust-toolchain.toml",
        "node",
        "backends",
        "schema-dsl",
        "system-tables",
        "cql",
        "tests",
        "benches",
        "docs",
    ];
    let mut tops: Vec<&str> = tree
        .files
        .iter()
        .filter_map(|file| file.path.split('/').next())
        .filter(|top| !top.starts_with('.') && !KNOWN.contains(top))
        .collect();
    tops.dedup();
    tops.into_iter()
        .map(|top| format!("{top}: not in the fixed top level; put it into one of {KNOWN:?}"))
        .collect()
}
