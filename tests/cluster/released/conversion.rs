//! `messina convert` on the released directories: in both directions, and with a loss of power at each sync.
#![expect(clippy::disallowed_methods, reason = "it moves real files")]

use std::path::Path;
use std::process::{Command, Stdio};

use backend_trials::power_loss::Recording;
use cql_protocol::Consistency;
use messina_tests::node::Node;
use messina_tests::program;
use rstest::rstest;

use super::{age, content, expected_content, unpack};
use crate::cluster::OPTIONS;

fn command(workdir: &Path, target: &str) -> Command {
    let mut command = Command::new(program());
    command.args(["convert", "--to", target, "--", "--workdir"]);
    command.arg(workdir);
    command
}

/// The output, or the error.
pub(super) fn convert(workdir: &Path, target: &str) -> Result<String, String> {
    let output = command(workdir, target).output().unwrap();
    if output.status.success() {
        Ok(String::from_utf8(output.stdout).unwrap())
    } else {
        Err(String::from_utf8(output.stderr).unwrap())
    }
}

/// The number and checksum of the entries, as a conversion verifies them.
fn summary(workdir: &Path, target: &str) -> String {
    let text = convert(workdir, target).unwrap();
    text.split_once("Verified ").expect(&text).1.to_owned()
}

fn record(workdir: &Path, target: &str) -> Option<Recording> {
    let mut command = command(workdir, target);
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let recording = Recording::of(workdir, command);
    recording
        .inspect_err(|why| backend_trials::skip("power loss in a conversion", why))
        .ok()
}

fn leftovers(workdir: &Path) -> Vec<&'static str> {
    let names = ["CONVERSION", "engine.new", "engine.old"].into_iter();
    Vec::from_iter(names.filter(|name| workdir.join("data").join(name).exists()))
}

#[rstest]
#[case("0.1", "lsm", "sstable")]
#[case("0.2", "lsm", "sstable")]
#[case("0.3", "lsm", "sstable")]
#[case("0.3-three-nodes", "lsm", "sstable")]
#[case("0.4", "lsm", "sstable")]
#[case("0.4-fjall", "fjall", "sstable")]
#[case("0.4-three-nodes", "lsm", "sstable")]
#[case("0.3", "sstable", "lsm")]
fn a_conversion_resumes_after_a_loss_of_power_at_each_sync(
    #[case] archive: &str,
    #[case] source: &str,
    #[case] target: &str,
) {
    let folder = tempfile::tempdir().unwrap();
    unpack(archive, "n1/", folder.path());
    convert(folder.path(), source).unwrap();
    let Some(recording) = record(folder.path(), target) else {
        return;
    };
    let expected = summary(folder.path(), source);
    assert!(!expected.starts_with("0 "), "{expected}");
    let mut syncs = 0;
    for image in recording.images().map(Result::unwrap) {
        convert(image.path(), target).unwrap_or_else(|error| panic!("sync {syncs}: {error}"));
        assert_eq!(leftovers(image.path()), [""; 0], "sync {syncs}");
        assert_eq!(summary(image.path(), source), expected, "sync {syncs}");
        syncs += 1;
    }
    assert!(syncs > 10, "{syncs}");
}

#[tokio::test]
async fn a_node_starts_after_a_loss_of_power_at_each_sync_of_a_conversion() {
    let folder = tempfile::tempdir().unwrap();
    unpack("0.3", "n1/", folder.path());
    let Some(recording) = record(folder.path(), "sstable") else {
        return;
    };
    let (expected, mut engines) = (expected_content(age("0.3")).await, Vec::new());
    for image in recording.images().map(Result::unwrap) {
        let prepare = |_, workdir: &Path| {
            std::fs::create_dir_all(workdir).unwrap();
            let mut copy = Command::new("cp");
            copy.arg("-r").arg(image.path().join(".")).arg(workdir);
            assert!(copy.status().unwrap().success());
        };
        let nodes = Node::start_cluster_on(prepare, program(), &[1], &OPTIONS).await;
        assert_eq!(content(&nodes[0], Consistency::One).await, expected);
        assert_eq!(leftovers(&nodes[0].workdir()), [""; 0]);
        let format = std::fs::read_to_string(nodes[0].workdir().join("data/FORMAT")).unwrap();
        engines.push(format.lines().last().unwrap().to_owned());
    }
    engines.dedup();
    assert_eq!(engines, ["engine lsm", "engine sstable"]);
}

#[tokio::test]
async fn a_conversion_says_what_stands_in_its_way() {
    let empty = tempfile::tempdir().unwrap();
    let error = convert(empty.path(), "lsm").unwrap_err();
    assert!(error.contains("has no data of a node"), "{error}");
    assert_eq!(std::fs::read_dir(empty.path()).unwrap().count(), 0);

    let mut node = Node::start(program(), 1, &["--backend", "lsm"]).await;
    let error = convert(&node.workdir(), "sstable").unwrap_err();
    assert!(error.contains("another process"), "{error}");
    node.kill();
    let error = convert(&node.workdir(), "memory").unwrap_err();
    assert!(error.contains("are sstable, lsm, fjall"), "{error}");
    let [engine, moved] = ["data/engine", "moved"].map(|name| node.workdir().join(name));
    let rename = |from: &Path, to: &Path| Command::new("mv").args([from, to]).status().unwrap();
    rename(&engine, &moved);
    std::os::unix::fs::symlink(&moved, &engine).unwrap();
    let error = convert(&node.workdir(), "sstable").unwrap_err();
    assert!(error.contains("is a link or a mount point"), "{error}");
    rename(&engine, &node.workdir().join("link"));
    rename(&moved, &engine);
    let text = convert(&node.workdir(), "lsm").unwrap();
    assert!(text.contains("already uses the engine lsm"), "{text}");
    let output = command(&node.workdir(), "sstable")
        .arg("--backend=lsm")
        .output();
    let text = String::from_utf8(output.unwrap().stdout).unwrap();
    assert!(text.contains("remove the option backend"), "{text}");
    node.forget_option("--backend");
    node.start_again(1).await;
    assert!(node.log().contains("sstable"), "{}", node.log());
}

#[rstest]
#[case::committed("sstable", "engine.old", "sstable")]
#[case::resumed("lsm", "engine.new", "lsm")]
#[case::abandoned("lsm", "engine.new", "sstable")]
fn a_conversion_whose_engine_is_missing_deletes_nothing(
    #[case] unfinished: &str,
    #[case] kept: &str,
    #[case] target: &str,
) {
    let folder = tempfile::tempdir().unwrap();
    unpack("0.3", "n1/", folder.path());
    let expected = summary(folder.path(), "sstable");
    let data = folder.path().join("data");
    let (engine, moved) = (data.join("engine"), data.join(kept));
    std::fs::rename(&engine, &moved).unwrap();
    std::fs::write(data.join("CONVERSION"), unfinished).unwrap();

    let error = convert(folder.path(), target).unwrap_err();
    assert!(error.contains("nothing was deleted"), "{error}");
    assert_eq!(leftovers(folder.path()), ["CONVERSION", kept]);
    std::fs::create_dir(&engine).unwrap();
    let error = convert(folder.path(), target).unwrap_err();
    assert!(error.contains("nothing was deleted"), "{error}");

    std::fs::rename(&moved, &engine).unwrap();
    assert_eq!(summary(folder.path(), "lsm"), expected);
    assert_eq!(leftovers(folder.path()), [""; 0]);
}
