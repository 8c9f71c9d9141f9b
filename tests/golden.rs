//! Golden scripts: statements, and the answers that a node must give.
//!
//! `UPDATE_GOLDENFILES=1` writes the answers of the node into the scripts; look at the difference before you commit it.
//! `GOLDEN_SCRIPT=name` runs one script only.
//! `MESSINA_GOLDEN_AGAINST=host:port` asks another server, such as Apache Cassandra, and compares rows, columns and types exactly, errors by their code.
//! Cassandra 6 is asked for the scripts whose first line names it, and any other server for the rest.
//! All is asked several times: as it is written, row by row, prepared, and of what is flushed; the answers are the same.
//! The scripts in `access` need logins, and a node each. Scripts that begin with `own_` are about what Cassandra lacks.
//! Ask a Cassandra for the others with `roles_ --test-threads 1`, its caches of roles off and no pause between changes of a password.
//! That drops all its roles but the superuser.
//! Where answers differ on purpose, the statement says so and `docs/guide/compatibility.md` explains it.

mod log;
mod matrix;
mod run;
mod script;
mod secrets;

use std::fmt::Write as _;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};

use cql_protocol::{Compression, Version};
use messina_tests::client::{Connection, SUPERUSER};
use messina_tests::node::Node;
use messina_tests::program;
use messina_tests::render::{comparable, is_bare_error, without_pages};
use rstest::rstest;

use run::{Runner, SendMode};
use script::{Script, Step};

/// Shards of the node that answers: more than one, so that statements cross shards.
const SHARDS: u32 = 2;

/// A slow disk must not turn a response into a timeout.
const WRITE_TIMEOUT: &str = "--write-request-timeout-in-ms=20000";

/// Which answers must be equal in every letter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strictness {
    /// All: the node is ours.
    Letters,
    /// All but the warnings about options without effect, which depend on the engine.
    OtherEngine,
    /// All but where pages end.
    Rows,
    /// Rows, columns, types, codes of errors: the server is another one.
    Meaning,
}

fn scripts(folder: &str) -> Vec<(PathBuf, Script)> {
    let only = std::env::var("GOLDEN_SCRIPT").ok();
    let mut files: Vec<PathBuf> = std::fs::read_dir(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("golden")
            .join(folder),
    )
    .unwrap()
    .map(|entry| entry.unwrap().path())
    .filter(|path| path.extension().is_some_and(|end| end == "cql"))
    .collect();
    files.sort();
    files
        .into_iter()
        .map(|path| {
            let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
            let script = Script::parse(&name, &std::fs::read_to_string(&path).unwrap());
            (path, script)
        })
        .filter(|(_, script)| only.as_ref().is_none_or(|only| *only == script.name))
        .collect()
}

/// Whether the answers of the node are written into the scripts.
fn is_update() -> bool {
    std::env::var("UPDATE_GOLDENFILES").is_ok_and(|value| value == "1")
}

/// What is wrong with an answer; `None` if nothing.
fn difference(strictness: Strictness, step: &Step, got: &[String]) -> Option<String> {
    let same = match strictness {
        Strictness::Letters | Strictness::OtherEngine if is_bare_error(&step.expected) => {
            comparable(got) == step.expected
        }
        Strictness::OtherEngine => {
            let counts = |line: &&String| !line.contains("is accepted but has no effect");
            Iterator::eq(
                got.iter().filter(counts),
                step.expected.iter().filter(counts),
            )
        }
        Strictness::Letters => got == step.expected,
        Strictness::Rows => without_pages(got) == without_pages(&step.expected),
        Strictness::Meaning => comparable(got) == comparable(&step.expected),
    };
    if same {
        return None;
    }
    let mut text = String::new();
    for line in &step.expected {
        writeln!(text, "    expected  {line}").unwrap();
    }
    for line in got {
        writeln!(text, "    got       {line}").unwrap();
    }
    Some(text)
}

/// Runs a script; gives its answers and what is wrong with them.
async fn run(
    address: SocketAddr,
    script: &Script,
    strictness: Strictness,
    mode: SendMode<'_>,
) -> (Vec<Vec<String>>, String) {
    let (version, compression) = match mode {
        SendMode::AsWritten => (Version::V5, None),
        SendMode::Prepared => (Version::V5, Some(Compression::Lz4)),
        SendMode::Flushed(_) => (Version::V4, Some(Compression::Snappy)),
        SendMode::RowByRow | SendMode::InBatches => (Version::V4, None),
    };
    let connection = Connection::open_with(address, version, compression)
        .await
        .unwrap();
    let mut runner = Runner::start(
        address,
        connection.log_in(SUPERUSER, SUPERUSER).await.unwrap(),
        script,
        mode,
    )
    .await;
    let mut responses = Vec::new();
    let mut findings = String::new();
    for step in script.steps() {
        let skipped = strictness == Strictness::Meaning && step.differs.is_some();
        let refused = step
            .expected
            .first()
            .is_some_and(|line| line.starts_with("error "));
        if skipped && refused {
            // What has no effect here must have none there, or later answers would differ.
            responses.push(step.expected.clone());
            continue;
        }
        let got = runner.step(step).await;
        if !skipped && let Some(difference) = difference(strictness, step, &got) {
            let (name, line, text) = (&script.name, step.line, &step.text);
            write!(findings, "{name}.cql:{line}: {text}\n{difference}").unwrap();
        }
        responses.push(if skipped { step.expected.clone() } else { got });
    }
    (responses, findings)
}

#[expect(
    clippy::disallowed_methods,
    reason = "the scripts are files of the repository"
)]
fn rewrite(path: &Path, text: &str) {
    std::fs::write(path, text).unwrap();
    println!("wrote {}", path.display());
}

#[tokio::test]
async fn every_script_gets_its_responses() {
    let node = start(SHARDS).await;
    let (address, strictness) = other_server()
        .map_or((node.address(), Strictness::Letters), |address| {
            (address, Strictness::Meaning)
        });
    let mut all = String::new();
    for (path, script) in scripts("scripts") {
        if strictness == Strictness::Meaning && !is_oracle_of(address, &script).await {
            continue;
        }
        all += &check(address, &path, &script, strictness).await;
    }
    assert!(
        all.is_empty(),
        "{all}UPDATE_GOLDENFILES=1 accepts the answers of the node"
    );
}

#[tokio::test]
async fn roles_get_their_responses_and_no_secret_shows() {
    let mut all = String::new();
    for (path, script) in scripts("access") {
        match other_server() {
            Some(address) => {
                if is_oracle_of(address, &script).await && drop_roles(address).await {
                    all += &check(address, &path, &script, Strictness::Meaning).await;
                }
            }
            None => {
                let node = secrets::verbose_node().await;
                all += &check(node.address(), &path, &script, Strictness::Letters).await;
                secrets::search(node, &script).await;
            }
        }
    }
    assert!(all.is_empty(), "{all}");
}

#[tokio::test]
async fn roles_may_do_what_the_matrix_says() {
    match other_server() {
        Some(address) => {
            if drop_roles(address).await {
                matrix::check(address, false).await;
            }
        }
        None => {
            matrix::check(
                Node::start(program(), SHARDS, &secrets::LOGINS)
                    .await
                    .address(),
                true,
            )
            .await
        }
    }
}

fn other_server() -> Option<SocketAddr> {
    std::env::var("MESSINA_GOLDEN_AGAINST")
        .ok()?
        .to_socket_addrs()
        .unwrap()
        .next()
}

/// Whether the script has the answers of this release of Cassandra, or was asked for by name.
async fn is_oracle_of(address: SocketAddr, script: &Script) -> bool {
    let mut connection = run::log_in(address, SUPERUSER, SUPERUSER).await.unwrap();
    let local = connection.query("SELECT release_version FROM system.local");
    let release = local.await.unwrap().cells().remove(0).remove(0).unwrap();
    let has_release = release.starts_with(b"6.") == script.needs_cassandra_6();
    !script.name.starts_with("own_") && (has_release || std::env::var("GOLDEN_SCRIPT").is_ok())
}

/// Drops all roles of another server but its superuser; gives whether it has logins at all.
async fn drop_roles(address: SocketAddr) -> bool {
    let mut connection = run::log_in(address, SUPERUSER, SUPERUSER).await.unwrap();
    for mut row in connection
        .query("LIST ROLES")
        .await
        .map(|response| response.cells())
        .unwrap_or_default()
    {
        let role = String::from_utf8(row.remove(0).unwrap()).unwrap();
        assert_eq!(
            connection
                .query(&format!("DROP ROLE '{role}'"))
                .await
                .is_err(),
            role == SUPERUSER
        );
    }
    connection.needs_login
}

/// Runs a script as it is written; gives what is wrong, or writes the answers into it.
async fn check(
    address: SocketAddr,
    path: &Path,
    script: &Script,
    strictness: Strictness,
) -> String {
    let (mut responses, findings) = run(address, script, strictness, SendMode::AsWritten).await;
    if !is_update() {
        return findings;
    }
    if strictness == Strictness::Meaning {
        // Of another server only the code of an error is worth keeping.
        responses = responses
            .iter()
            .map(|response| comparable(response))
            .collect();
    }
    rewrite(path, &script.with_responses(&responses));
    String::new()
}

async fn start(shards: u32) -> Node {
    Node::start(program(), shards, &["--backend", "sstable", WRITE_TIMEOUT]).await
}

/// Asks a new node for everything once more, in another manner.
async fn run_again(node: &Node, strictness: Strictness, mode: SendMode<'_>) {
    if is_update() {
        return;
    }
    let mut all = String::new();
    for (_, script) in scripts("scripts") {
        let (_, findings) = run(node.address(), &script, strictness, mode).await;
        all.push_str(&findings);
    }
    assert!(all.is_empty(), "{all}");
}

#[tokio::test]
async fn rows_are_the_same_one_by_one() {
    run_again(&start(3).await, Strictness::Rows, SendMode::RowByRow).await;
}

#[tokio::test]
async fn prepared_statements_get_the_same_responses() {
    run_again(&start(1).await, Strictness::Letters, SendMode::Prepared).await;
}

#[tokio::test]
async fn writes_do_the_same_in_batches() {
    run_again(&start(3).await, Strictness::Meaning, SendMode::InBatches).await;
}

#[tokio::test]
async fn rows_are_the_same_when_they_are_flushed() {
    let node = start(SHARDS).await;
    run_again(&node, Strictness::Letters, SendMode::Flushed(&node)).await;
}

#[rstest]
#[tokio::test]
async fn other_engines_give_the_same_rows_and_warn_of_options(
    #[values("lsm", "fjall", "memory")] engine: &str,
) {
    let node = Node::start(program(), SHARDS, &["--backend", engine, WRITE_TIMEOUT]).await;
    run_again(&node, Strictness::OtherEngine, SendMode::Flushed(&node)).await;
    let mut client = node.connect().await;
    let keyspace =
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";
    client.query(keyspace).await.unwrap();
    let table = "CREATE TABLE k.t (p int PRIMARY KEY) WITH bloom_filter_fp_chance = 0.1";
    let warnings = client.query(table).await.unwrap().warnings.concat();
    assert!(warnings.contains("has no effect"), "{warnings}");
}

#[test]
fn every_difference_is_explained() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/guide/compatibility.md");
    let page = std::fs::read_to_string(page).unwrap_or_default();
    let mut missing: Vec<String> = ["scripts", "access"]
        .map(scripts)
        .iter()
        .flatten()
        .flat_map(|(_, script)| script.steps())
        .filter_map(|step| step.differs.clone())
        .filter(|reason| !page.contains(reason))
        .collect();
    missing.sort();
    missing.dedup();
    assert!(
        missing.is_empty(),
        "docs/guide/compatibility.md does not say:\n{}",
        missing.join("\n")
    );
}
