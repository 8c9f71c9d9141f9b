//! The programs, the log and the console name the version and the commit.

use std::net::TcpListener;
use std::process::Command;

use messina_tests::node::Node;
use messina_tests::{is_test_program, program};
use serde_json::Value;

use crate::cluster::{OPTIONS, texts};

/// All crates of the workspace have the same.
const VERSION: &str = env!("CARGO_PKG_VERSION");

fn printed(arguments: &[&str]) -> String {
    let output = Command::new(program()).args(arguments).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// The commit that `--version` prints after the name and the version.
pub(crate) fn commit() -> String {
    let line = printed(&["--version"]);
    let rest = line.strip_prefix(&format!("messina {VERSION} ("));
    let commit = rest.and_then(|rest| rest.strip_suffix(')'));
    commit.unwrap_or_else(|| panic!("{line}")).to_owned()
}

#[test]
fn the_schema_tool_prints_the_version_and_commit_of_the_node() {
    let expected = format!("schema-dsl {VERSION} ({})", commit());
    assert_eq!(printed(&["schema", "--version"]), expected);
    let mut alone = Command::new(program().with_file_name("schema-dsl"));
    let output = alone.arg("--version").output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), expected);
}

#[tokio::test]
async fn a_node_names_its_commit_and_keeps_bare_versions_bare() {
    let (mut node, commit) = (Node::start(program(), 1, &OPTIONS).await, commit());
    let (_, overview) = node.api("GET", "/messina/cluster/overview").await.unwrap();
    let overview: Value = serde_json::from_str(&overview).unwrap();
    let report = &overview["nodes"][0]["report"];
    assert_eq!(report["version"], VERSION, "{overview}");
    assert_eq!(report["commit"], commit.as_str(), "{overview}");

    let path = "/storage_service/scylla_release_version";
    let (_, bare) = node.api("GET", path).await.unwrap();
    assert_eq!(bare, format!("\"{VERSION}\""));
    let versions = texts(&node, "SELECT version, build_id FROM system.versions").await;
    assert_eq!(versions, [[VERSION, VERSION]]);
    for (name, value) in [("version", VERSION), ("commit", commit.as_str())] {
        let select = format!(
            "SELECT value FROM system_views.system_properties WHERE name = 'messina.{name}'"
        );
        assert_eq!(texts(&node, &select).await, [[value]]);
    }

    node.terminate().await;
    let log = node.log();
    let first = log.lines().next().unwrap();
    assert!(
        first.contains(&format!("Messina {VERSION} ({commit}) ")),
        "{log}"
    );
}

#[tokio::test]
async fn warnings_follow_the_version_and_spare_the_variable_of_the_build() {
    // The node logs its first lines, and exits because its port is taken.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let mut node = Node::new(program(), &["--native-transport-port", &port]);
    node.set_variable("MESSINA_COMMIT", "abc1234");
    node.set_variable("MESSINA_API_PROT", "1");
    assert!(!node.start_until_exit(1).await.success());
    let log = node.log();
    let (first, rest) = log.split_once('\n').unwrap();
    assert!(first.contains(&format!("Messina {VERSION} (")), "{log}");
    assert!(rest.contains("MESSINA_API_PROT"), "{log}");
    assert!(!rest.contains("MESSINA_COMMIT"), "{log}");
}

#[tokio::test]
async fn only_an_unoptimised_build_warns_that_it_is_slow() {
    let mut node = Node::start(program(), 1, &OPTIONS).await;
    let build_mode = texts(&node, "SELECT build_mode FROM system.versions").await;
    node.terminate().await;
    let log = node.log();
    let warnings = Vec::from_iter(log.lines().filter(|line| line.contains("unoptimised")));
    // Only the profiles `dev` and `test` have debug assertions, and `test` optimises the node.
    let is_slow = build_mode == [["debug"]] && !is_test_program();
    assert_eq!(warnings.len(), usize::from(is_slow), "{log}");
    for warning in warnings {
        for part in ["WARN", "slower", "cargo run --release", "cargo install"] {
            assert!(warning.contains(part), "{warning}");
        }
    }
}

#[tokio::test]
async fn only_the_program_of_the_tests_has_the_simulation_feature() {
    let mut node = Node::start(program(), 1, &OPTIONS).await;
    node.terminate().await;
    let log = node.log();
    assert_eq!(log.contains("`simulation`"), is_test_program(), "{log}");
}
