//! Golden scripts: statements, and the answers that a node must give.
//!
//! `UPDATE_GOLDENFILES=1` writes the answers of the node into the scripts; look at the difference before you commit it.
//! `GOLDEN_SCRIPT=name` runs one script only.
//! `MESSINA_GOLDEN_AGAINST=host:port` asks another server, such as Apache Cassandra, and compares rows, columns and types exactly, errors by their code.
//! All is asked several times: as it is written, row by row, prepared, and of what is flushed; the answers are the same.
//! Where answers differ on purpose, the statement says so and `docs/cql-differences.md` explains it.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may stop at the first surprise and talks to who started it"
)]

mod run;
mod script;

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use cql_protocol::{Compression, Version};
use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::render::{comparable, is_bare_error, without_pages};

use run::{Manner, Runner};
use script::{Script, Step};

/// Shards of the node that answers: more than one, so that statements cross shards.
const SHARDS: u32 = 2;

/// Which answers must be equal in every letter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Measure {
    /// All: the node is ours.
    Letters,
    /// All but where pages end.
    Rows,
    /// Rows, columns, types, codes of errors: the server is another one.
    Meaning,
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("golden/scripts")
}

fn scripts() -> Vec<(PathBuf, Script)> {
    let only = std::env::var("GOLDEN_SCRIPT").ok();
    let mut files: Vec<PathBuf> = std::fs::read_dir(folder())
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
fn difference(measure: Measure, step: &Step, got: &[String]) -> Option<String> {
    let same = match measure {
        Measure::Letters if is_bare_error(&step.expected) => comparable(got) == step.expected,
        Measure::Letters => got == step.expected,
        Measure::Rows => without_pages(got) == without_pages(&step.expected),
        Measure::Meaning => comparable(got) == comparable(&step.expected),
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
    measure: Measure,
    manner: Manner<'_>,
) -> (Vec<Vec<String>>, String) {
    let (version, compression) = match manner {
        Manner::AsWritten => (Version::V5, None),
        Manner::Prepared => (Version::V5, Some(Compression::Lz4)),
        Manner::Flushed(_) => (Version::V4, Some(Compression::Snappy)),
        Manner::RowByRow | Manner::InBatches => (Version::V4, None),
    };
    let connection = Connection::open_with(address, version, compression)
        .await
        .unwrap();
    let mut runner = Runner::start(connection, script, manner).await;
    let mut answers = Vec::new();
    let mut findings = String::new();
    for step in script.steps() {
        let skipped = measure == Measure::Meaning && step.differs.is_some();
        let refused = step
            .expected
            .first()
            .is_some_and(|line| line.starts_with("error "));
        if skipped && refused {
            // What has no effect here must have none there, or later answers would differ.
            answers.push(step.expected.clone());
            continue;
        }
        let got = runner.step(step).await;
        if !skipped && let Some(difference) = difference(measure, step, &got) {
            let (name, line, text) = (&script.name, step.line, &step.text);
            write!(findings, "{name}.cql:{line}: {text}\n{difference}").unwrap();
        }
        answers.push(if skipped { step.expected.clone() } else { got });
    }
    (answers, findings)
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
async fn every_script_gets_its_answers() {
    let against = std::env::var("MESSINA_GOLDEN_AGAINST").ok();
    let update = is_update();
    let (node, address, measure) = match against {
        Some(address) => {
            let address = tokio::net::lookup_host(address)
                .await
                .unwrap()
                .next()
                .unwrap();
            (None, address, Measure::Meaning)
        }
        None => {
            let node = start(SHARDS).await;
            let address = node.address();
            (Some(node), address, Measure::Letters)
        }
    };
    let mut all = String::new();
    for (path, script) in scripts() {
        let (answers, findings) = run(address, &script, measure, Manner::AsWritten).await;
        if update {
            // Of another server only the code of an error is worth keeping.
            let kept: Vec<Vec<String>> = answers
                .iter()
                .map(|answer| match measure {
                    Measure::Letters | Measure::Rows => answer.clone(),
                    Measure::Meaning => comparable(answer),
                })
                .collect();
            rewrite(&path, &script.with_answers(&kept));
        } else {
            all.push_str(&findings);
        }
    }
    drop(node);
    if !all.is_empty() {
        println!("{all}");
        panic!("answers differ; UPDATE_GOLDENFILES=1 accepts those of the node");
    }
}

async fn start(shards: u32) -> Node {
    Node::start(env!("CARGO_BIN_EXE_messina-node"), shards, &[]).await
}

/// Asks a new node for everything once more, in another manner.
async fn ask_again(node: &Node, measure: Measure, manner: Manner<'_>) {
    if is_update() {
        return;
    }
    let mut all = String::new();
    for (_, script) in scripts() {
        let (_, findings) = run(node.address(), &script, measure, manner).await;
        all.push_str(&findings);
    }
    assert!(all.is_empty(), "{all}");
}

#[tokio::test]
async fn rows_are_the_same_one_by_one() {
    ask_again(&start(3).await, Measure::Rows, Manner::RowByRow).await;
}

#[tokio::test]
async fn prepared_statements_get_the_same_answers() {
    ask_again(&start(1).await, Measure::Letters, Manner::Prepared).await;
}

#[tokio::test]
async fn writes_do_the_same_in_batches() {
    ask_again(&start(3).await, Measure::Meaning, Manner::InBatches).await;
}

#[tokio::test]
async fn rows_are_the_same_when_they_are_flushed() {
    let node = start(SHARDS).await;
    ask_again(&node, Measure::Letters, Manner::Flushed(&node)).await;
}

#[test]
fn every_difference_is_explained() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/cql-differences.md");
    let page = std::fs::read_to_string(page).unwrap_or_default();
    let mut missing: Vec<String> = scripts()
        .iter()
        .flat_map(|(_, script)| script.steps())
        .filter_map(|step| step.differs.clone())
        .filter(|reason| !page.contains(reason))
        .collect();
    missing.sort();
    missing.dedup();
    assert!(
        missing.is_empty(),
        "docs/cql-differences.md does not say:\n{}",
        missing.join("\n")
    );
}
