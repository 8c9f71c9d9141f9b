//! The markers of every kind of table, index and view, in the backups and the archive of three nodes.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use cql_protocol::Consistency::One;
use messina_tests::node::Node;
use messina_tests::program;

use super::keys::key_file;
use super::point_in_time::{ALLOWED, ONE_REPLICA, folder, now};
use super::schedule::says;
use super::{files, single};
use crate::cluster::plaintext::{HINTED, MARKER, READS, SCHEMA, WRITES, execute, statements};
use crate::cluster::storage::until;
use crate::cluster::{OPTIONS, request, until_all_are_up};

/// The bytes of the vector spell it.
const VECTOR: &str = "MARKERVECTOR";

/// Compression may take the ends of a marker into a match, so any part of this length counts.
const PART_BYTES: usize = 8;

fn markers() -> BTreeSet<&'static str> {
    let scripts = [SCHEMA, WRITES, HINTED, VECTOR].into_iter();
    let words = scripts.flat_map(|script| script.split(|c: char| !c.is_ascii_uppercase()));
    words.filter(|word| word.starts_with(MARKER)).collect()
}

/// The archive is always compressed, which would hide the common prefix of the markers. These letters have nothing in common.
fn letters_of(marker: &str) -> String {
    if marker == VECTOR {
        return VECTOR[2..2 + PART_BYTES].to_owned();
    }
    String::from_iter((0..3 * PART_BYTES).map(|index| {
        let mut hasher = DefaultHasher::new();
        (marker, index).hash(&mut hasher);
        let [letter, case, ..] = hasher.finish().to_le_bytes();
        let first = if case < 128 { b'a' } else { b'A' };
        char::from(first + letter % 26)
    }))
}

fn with_letters(script: &str) -> String {
    let mut text = script.to_owned();
    // A longer marker goes before its prefix.
    for marker in markers().into_iter().rev() {
        text = text.replace(marker, &letters_of(marker));
    }
    text
}

/// The markers that the names or contents of the files below a directory show.
fn found_in(directory: &str) -> BTreeSet<&'static str> {
    let mut text = String::new();
    for path in files(directory) {
        text.push_str(path.to_str().unwrap());
        text.push_str(&String::from_utf8_lossy(&std::fs::read(&path).unwrap()));
    }
    let mut found = markers();
    found.retain(|marker| {
        let letters = letters_of(marker);
        let mut starts = (0..letters.len()).step_by(PART_BYTES);
        starts.any(|start| text.contains(&letters[start..start + PART_BYTES]))
    });
    found
}

/// Archives and saves the markers, and reads them from a restored node. No node runs afterwards.
async fn save_and_restore(location: &str, more: &[&str]) {
    let access = [&[ALLOWED, location][..], more].concat();
    let options = [&OPTIONS[..], &["--num-tokens", "4"][..], &access[..]].concat();
    let nodes = Node::start_cluster(program(), &[1, 2, 1], &options).await;
    until_all_are_up(&nodes).await;
    execute(&nodes[0], &with_letters(SCHEMA)).await;
    let set = format!("backup schedule set {location} --point-in-time");
    says(&nodes[0], &set, "active").await;
    says(&nodes[0], "backup schedule run", "Saved backup").await;
    execute(&nodes[0], &with_letters(WRITES)).await;
    execute(&nodes[0], &with_letters(HINTED)).await;
    // Only the archive has the rows of this time.
    let time = now().await;
    says(&nodes[0], "backup schedule run", "Saved backup").await;

    let target = single(&access).await;
    let restore = format!("restore {location} --only k,strong {ONE_REPLICA} --at {time}");
    says(&target, &restore, "Restored").await;
    drop(nodes);
    let nearest = "SELECT p FROM k.points ORDER BY v ANN OF $vector LIMIT 1";
    for select in statements(&format!("{}\n{nearest}", with_letters(READS))) {
        until(async || request(&target, One, &select).await == Ok(1)).await;
    }
}

#[tokio::test]
async fn no_marker_is_in_the_backups_or_the_archive_of_an_encrypted_cluster() {
    let (folder, location) = folder();
    let key = key_file(&folder, &[1]);
    save_and_restore(&location, &["--encryption-key-file", key.as_str()]).await;
    let found = found_in(&location);
    assert!(found.is_empty(), "{found:?}");
}

#[tokio::test]
async fn every_marker_is_in_the_backups_and_in_the_archive_without_encryption() {
    let (_folder, location) = folder();
    save_and_restore(&location, &[]).await;
    for part in ["format-2", "archive"] {
        let hidden = &markers() - &found_in(&format!("{location}/{part}"));
        assert!(hidden.is_empty(), "{part}: {hidden:?}");
    }
}
