//! `breaking --against` with a git revision, run as a program in real repositories.

#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests")]

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

fn table(name: &str, ty: &str) -> String {
    format!("table ks.{name} {{\n home distributed\n partition id int\n column body {ty}\n}}\n")
}

/// A program that knows nothing of the user's git configuration, nor of repositories above the temporary directory.
fn isolated(program: &str, directory: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .current_dir(directory)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .env("GIT_CONFIG_NOSYSTEM", "1")
        .env("GIT_CEILING_DIRECTORIES", std::env::temp_dir());
    command
}

struct Repository(TempDir);

impl Repository {
    /// With `db/a.tables` and `db/b.tables`, tagged `v1`.
    fn new() -> Self {
        let repository = Self(tempfile::tempdir().unwrap());
        repository.git("init -q");
        repository.write("db/a.tables", table("a", "text"));
        repository.write("db/b.tables", table("b", "text"));
        repository.write("db/notes.txt", "not a schema");
        repository.commit();
        repository.git("tag v1");
        repository
    }

    fn write(&self, path: &str, text: impl AsRef<[u8]>) {
        let path = self.0.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn git(&self, line: &str) {
        let mut git = isolated("git", self.0.path());
        git.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        let output = git.args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }

    fn commit(&self) {
        self.git("add -A");
        self.git("commit -q --allow-empty -m change");
    }

    fn command(&self, directory: &str, line: &str) -> Command {
        let program = env!("CARGO_BIN_EXE_messina-schema-dsl");
        let mut command = isolated(program, &self.0.path().join(directory));
        command
            .args(["breaking", "--against"])
            .args(line.split(' '));
        command
    }

    #[track_caller]
    fn expect(&self, line: &str, status: i32, part: &str) {
        expect(&mut self.command(".", line), status, part);
    }
}

#[track_caller]
fn expect(command: &mut Command, status: i32, part: &str) {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{text}");
    assert!(text.contains(part), "{text}");
}

#[test]
fn the_work_tree_is_compared_with_any_revision() {
    let repository = Repository::new();
    repository.expect("v1 db", 0, "no breaking changes");
    repository.write("db/a.tables", table("a", "int"));
    repository.expect("HEAD db", 1, "HEAD:db/a.tables:4:9");
    repository.commit();
    repository.expect("HEAD db", 0, "no breaking changes");
    for line in [
        "v1 db",
        "HEAD~1 .",
        "v1 db/a.tables",
        "v1:db db",
        "v1: db",
        "HEAD@{1} db/",
    ] {
        repository.expect(line, 1, "changed from `text` to `int`");
    }
    repository.expect("v1 db/b.tables", 0, "no breaking changes");
    for line in [
        "v1 .",
        "v1 a.tables",
        "v1:../db .",
        "v1:./a.tables a.tables",
    ] {
        expect(&mut repository.command("db", line), 1, "B101");
    }
    // As in a hook.
    let mut hook = repository.command(".", "v1 db");
    expect(hook.env("GIT_DIR", ".git"), 1, "B101");
}

#[test]
fn a_deleted_file_is_noticed_even_if_only_the_others_are_named() {
    let repository = Repository::new();
    repository.git("rm -q db/b.tables");
    repository.expect("v1 db", 1, "`ks.b`");
    repository.expect("v1 db/a.tables", 1, "`ks.b`");
    repository.expect("v1:db/a.tables db/a.tables", 0, "no breaking changes");
}

#[test]
fn renamed_and_new_files_break_nothing() {
    let repository = Repository::new();
    repository.git("mv db/b.tables db/c.tables");
    repository.write("db/more/d.tables", table("d", "text"));
    for paths in ["db", "db/c.tables", "db/a.tables db/c.tables db/more"] {
        repository.expect(&format!("v1 {paths}"), 0, "no breaking changes");
    }
    repository.write("db/c.tables", table("b", "int"));
    repository.expect("v1 db/c.tables", 1, "v1:db/b.tables");
}

#[test]
fn a_moved_directory_gets_its_old_place_suggested() {
    let repository = Repository::new();
    repository.git("mv db schema");
    repository.expect(
        "v1 schema",
        2,
        "no `.tables` file at `./schema` in revision `v1`",
    );
    repository.expect("v1 schema", 2, "`--against v1:db`");
    repository.expect("v1:db schema", 0, "no breaking changes");
}

#[test]
fn old_files_are_read_as_new_ones_are() {
    let repository = Repository::new();
    let text = format!("\u{feff}{}", table("c", "text").replace('\n', "\r\n"));
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    repository.write("[é]/c d.tables", utf16);
    std::os::unix::fs::symlink("../db/a.tables", repository.0.path().join("[é]/a.tables")).unwrap();
    repository.commit();
    repository.write("[é]/c d.tables", table("c", "int"));
    repository.write("db/a.tables", table("a", "int"));
    repository.expect("HEAD [é]", 1, "2 errors");

    repository.write("db/a.tables", b"// caf\xe9\n");
    repository.commit();
    repository.write("db/a.tables", "");
    repository.expect(
        "HEAD db",
        2,
        "cannot read `HEAD:db/a.tables`: line 1 is not UTF-8",
    );
}

#[test]
fn a_path_wins_over_a_revision_of_the_same_name() {
    let repository = Repository::new();
    repository.write("v1/a.tables", table("a", "int"));
    repository.expect("v1 db", 1, "v1/a.tables");
    repository.expect("v1~0 db", 0, "no breaking changes");
}

#[test]
fn each_failure_has_its_own_message() {
    let repository = Repository::new();
    for revision in ["v2", "--all", "^v1", "v1..HEAD"] {
        let part = "neither a file, a directory nor a git revision";
        repository.expect(&format!("{revision} db"), 2, part);
    }
    repository.expect("v1 nowhere", 2, "S0009");
    expect(
        repository.command(".", "v1 db").env("PATH", "/nowhere"),
        2,
        "install git",
    );

    repository.commit();
    let url = format!("file://{}", repository.0.path().display());
    repository.git(&format!("clone -q --depth 1 {url} shallow"));
    expect(
        &mut repository.command("shallow", "v1 db"),
        2,
        "git fetch --unshallow",
    );
    expect(
        &mut repository.command("shallow", "HEAD db ../db"),
        2,
        "outside the repository",
    );

    fs::remove_dir_all(repository.0.path().join(".git")).unwrap();
    repository.expect("v1 db", 2, "git cannot open a repository");
}

#[test]
fn a_virtual_table_may_become_a_stored_one_but_not_the_reverse() {
    let repository = Repository::new();
    let with = |home| table("a", "text").replace("distributed", home);
    repository.write("db/a.tables", with("virtual"));
    repository.expect("HEAD db", 1, "B104");
    repository.commit();
    repository.write("db/a.tables", with("group0\n space 7"));
    repository.expect("HEAD db", 0, "no breaking changes");
}
