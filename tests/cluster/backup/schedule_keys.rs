//! Scheduled backups and archived writes have no plaintext if the node is encrypted, in a directory and in S3.

use std::fs::File;
use std::io::Write as _;
use std::time::Duration;

use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use tokio::time::{sleep, timeout};

use super::keys::key_file;
use super::mock_s3::{KEYS, LOCATION, MockS3};
use super::schedule::says;
use super::{cql, files, refused, until, with_rows};

/// No part of it repeats, so compression leaves it whole.
const MARKER: &str = "zq7Mark3rk9xW2";

/// The names and contents of all objects.
type Objects = Vec<(String, Vec<u8>)>;

/// Saves and archives the marker, and returns whether the backups and the archive show it.
async fn save_marker(node: &Node, location: &str, objects: impl Fn() -> Objects) -> [bool; 2] {
    let set = format!("backup schedule set {location} --point-in-time");
    says(node, &set, "active").await;
    says(node, "backup schedule run", "Saved backup").await;
    cql(
        node,
        &format!("INSERT INTO k.t (p, v) VALUES (99, '{MARKER}')"),
    )
    .await;
    let uploads = || {
        objects()
            .iter()
            .filter(|(name, _)| name.ends_with("-writes"))
            .count()
    };
    let before = uploads();
    says(node, "backup schedule run", "Saved backup").await;
    // The next objects may have been closed before the write.
    let waiting = async {
        while uploads() < before + 3 {
            sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(HANG_TIMEOUT, waiting).await.unwrap();
    let mut showing = objects();
    showing.retain(|(_, bytes)| String::from_utf8_lossy(bytes).contains(MARKER));
    let shows = |folder: &str| showing.iter().any(|(name, _)| name.contains(folder));
    let found = [shows("/format-2/"), shows("/archive/")];
    assert_eq!(showing.is_empty(), found == [false; 2]);
    found
}

async fn in_directory(is_encrypted: bool) {
    let folder = tempfile::tempdir().unwrap();
    let (root, key) = (folder.path().to_str().unwrap(), key_file(&folder, &[1]));
    let mut options = vec!["--backend=sstable", "--backup-allowed-locations", root];
    let location = format!("{root}/backups");
    let mut target = location.clone();
    if is_encrypted {
        options.extend(["--encryption-key-file", key.as_str()]);
        target += &format!(" --key-file {key}");
    }
    let node = with_rows(&options).await;
    let objects = || {
        // A temporary file may be gone by the time it is read.
        let read = |path: std::path::PathBuf| {
            Some((path.to_str()?.to_owned(), std::fs::read(&path).ok()?))
        };
        Objects::from_iter(files(&location).into_iter().filter_map(read))
    };
    assert_eq!(
        save_marker(&node, &location, objects).await,
        [!is_encrypted; 2]
    );
    if is_encrypted {
        refused(&node, &format!("backup list {location}"), "no key is set").await;
    }
    let list = format!("backup list {target}");
    let has_span = async || {
        says(&node, &list, "Restorable")
            .await
            .contains("Z  all writes")
    };
    until(has_span).await;
    let prune = format!("backup prune {target} --keep 1");
    says(&node, &prune, "of archived writes").await;
    // The uploads so far may all have been sealed before the second backup ended.
    until(has_span).await;
    says(&node, &format!("backup verify {target}"), "is intact").await;
}

#[tokio::test]
async fn a_directory_shows_the_marker_only_without_a_key() {
    tokio::join!(Box::pin(in_directory(false)), Box::pin(in_directory(true)));
}

#[tokio::test]
async fn a_bucket_of_an_encrypted_node_shows_no_marker() {
    let (folder, s3) = (tempfile::tempdir().unwrap(), MockS3::start().await);
    let (key, credentials) = (key_file(&folder, &[1]), folder.path().join("s3.env"));
    let mut file = File::create(&credentials).unwrap();
    for (name, value) in KEYS {
        writeln!(file, "{name}={value}").unwrap();
    }
    writeln!(file, "AWS_ENDPOINT_URL={}", s3.url).unwrap();
    let options = [
        "--backend=sstable",
        "--encryption-key-file",
        key.as_str(),
        "--backup-credentials-file",
        credentials.to_str().unwrap(),
    ];
    let node = with_rows(&options).await;
    let location = format!("{LOCATION} --endpoint {}", s3.url);
    let objects = || {
        let stored = s3.objects.borrow();
        Objects::from_iter(
            stored
                .iter()
                .map(|(name, object)| (name.clone(), object.bytes.clone())),
        )
    };
    s3.serve_during(async {
        assert_eq!(save_marker(&node, &location, objects).await, [false; 2]);
        for (command, expected) in [("list", "Z  all writes"), ("verify", "is intact")] {
            let words = [
                command,
                LOCATION,
                "--endpoint",
                s3.url.as_str(),
                "--key-file",
                key.as_str(),
            ];
            let said = node.tool("backup", &words, &KEYS).await.unwrap();
            assert!(said.contains(expected), "{said}");
        }
    })
    .await;
}
