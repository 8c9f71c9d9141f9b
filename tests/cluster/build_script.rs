//! The node's build script finds its commit, and has cargo run it again just when that may change.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::SystemTime;

use tempfile::TempDir;

const PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/server");

/// The compiled script, and a folder for repositories.
struct Script {
    folder: TempDir,
}

/// What a run of the script has told cargo.
struct Run {
    commit: String,
    watched: Vec<PathBuf>,
    modified: Vec<Option<SystemTime>>,
}

impl Script {
    fn compile() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let compiled = Command::new("rustc")
            .args(["--edition=2024", "build.rs", "--out-dir"])
            .arg(folder.path())
            .current_dir(PACKAGE)
            .status();
        assert!(compiled.unwrap().success());
        Self { folder }
    }

    /// Makes a folder with the package's place in it.
    fn sources(&self, name: &str) -> PathBuf {
        let root = self.folder.path().join(name);
        std::fs::create_dir_all(root.join("node/server")).unwrap();
        std::fs::File::create(root.join("node/server/Cargo.toml")).unwrap();
        root
    }

    fn output(&self, root: &Path, variables: &[(&str, &str)]) -> Output {
        Command::new(self.folder.path().join("build"))
            .env_remove("MESSINA_COMMIT")
            .envs([("CARGO_PKG_VERSION", "1.2.3"), ("OPT_LEVEL", "s")])
            .envs(variables.iter().copied())
            .current_dir(root.join("node/server"))
            .output()
            .unwrap()
    }

    fn run(&self, root: &Path, variables: &[(&str, &str)]) -> Run {
        let output = self.output(root, variables);
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let values = |key: &str| Vec::from_iter(text.lines().filter_map(|l| l.strip_prefix(key)));
        let commit = values("cargo::rustc-env=BUILD_COMMIT=").concat();
        let long_version = values("cargo::rustc-env=BUILD_LONG_VERSION=");
        assert_eq!(long_version, [format!("1.2.3 ({commit})")]);
        assert_eq!(values("cargo::rustc-env=BUILD_OPT_LEVEL="), ["s"]);
        assert_eq!(values("cargo::rerun-if-env-changed="), ["MESSINA_COMMIT"]);
        // A node under `cargo run` would warn of such a variable.
        assert!(values("cargo::rustc-env=MESSINA_").is_empty(), "{text}");
        let paths = values("cargo::rerun-if-changed=").into_iter();
        let watched = Vec::from_iter(paths.map(|path| root.join("node/server").join(path)));
        let modified = Vec::from_iter(watched.iter().map(|path| last_modified(path)));
        assert!(modified.iter().all(Option::is_some), "{watched:?}");
        Run {
            commit,
            watched,
            modified,
        }
    }

    /// Checks that the script names HEAD, and that cargo would notice the next commit.
    fn assert_follows_head(&self, root: &Path) {
        let run = self.run(root, &[]);
        assert_eq!(run.commit, git(root, "rev-parse HEAD")[..7]);
        git(root, "status");
        assert!(!run.is_stale(), "{:?}", run.watched);
        commit(root);
        assert!(run.is_stale(), "{:?}", run.watched);
    }
}

impl Run {
    fn is_stale(&self) -> bool {
        let now = self.watched.iter().map(|path| last_modified(path));
        now.ne(self.modified.iter().copied())
    }
}

/// As cargo does, it takes the latest time of everything in a folder.
fn last_modified(path: &Path) -> Option<SystemTime> {
    let own = path.metadata().ok()?.modified().ok();
    let entries = path.read_dir().into_iter().flatten();
    let inner = entries.map(|entry| last_modified(&entry.unwrap().path()));
    inner.chain([own]).max().flatten()
}

fn git(root: &Path, arguments: &str) -> String {
    // Neither the user's settings nor the variables of a git hook may reach these repositories.
    let output = Command::new("git")
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .args(["-c", "user.name=test", "-c", "user.email=test@example.com"])
        .args(arguments.split(' '))
        .current_dir(root)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn commit(root: &Path) {
    git(root, "commit --allow-empty --message=next");
}

#[test]
fn the_commit_follows_head() {
    let script = Script::compile();
    let root = script.sources("checkout");
    git(&root, "init --initial-branch=topic/one");
    git(&root, "add .");
    commit(&root);
    script.assert_follows_head(&root);
    for change in ["pack-refs --all", "checkout --detach"] {
        git(&root, change);
        script.assert_follows_head(&root);
    }

    git(&root, "worktree add -b other ../worktree");
    let worktree = root.with_file_name("worktree");
    script.assert_follows_head(&worktree);
    let run = script.run(&worktree, &[]);
    commit(&root);
    assert!(!run.is_stale());
    git(&worktree, "checkout topic/one");
    assert!(run.is_stale());

    assert_eq!(script.run(&root, &[("PATH", "")]).commit, "unknown");
}

#[test]
fn sources_without_their_repository_take_the_commit_from_the_variable() {
    let script = Script::compile();
    let (outer, inner) = (script.sources("outer"), script.sources("outer/inner"));
    assert_eq!(script.run(&outer, &[]).commit, "unknown");
    git(&outer, "init");
    git(&outer, "add inner");
    commit(&outer);
    // The repository has the one at another place, and does not track the other.
    for root in [&inner, &outer] {
        assert_eq!(script.run(root, &[]).commit, "unknown");
    }
    for (given, shown) in [
        ("0123456789abcdef0123456789abcdef01234567", "0123456"),
        ("nightly-2027.01\n", "nightly-2027.01"),
        ("", "unknown"),
    ] {
        let run = script.run(&inner, &[("MESSINA_COMMIT", given)]);
        assert_eq!(run.commit, shown);
    }
    let refused = script.output(&inner, &[("MESSINA_COMMIT", "two\nlines")]);
    assert!(!refused.status.success());
}
