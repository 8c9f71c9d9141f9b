//! Random bits flip in all kinds of files of one replica, under load. No row is wrong, lost or back at QUORUM, and the node
//! heals by itself or names its remedy.
//!
//! `MESSINA_BIT_FLIPS=N` runs the seeds below N with each engine.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cql_protocol::Consistency::{All, Quorum};
use cql_protocol::OutgoingParameters;
use messina_tests::client::Connection;
use messina_tests::node::Node;
use node_env::{Rng, SeededRng};
use rstest::rstest;
use tokio::time::sleep;

use crate::cluster::elastic::settle;
use crate::cluster::journal::Journal;
use crate::cluster::storage::until;
use crate::cluster::{OPTIONS, cluster, host_id, post, request, until_all_are_up};

/// Enough for a row that is stored in parts.
const ELEMENTS: u64 = 600;

/// All files below a directory that have bytes, by their names without numbers.
fn files_by_kind(directory: &Path, found: &mut BTreeMap<String, Vec<PathBuf>>) {
    // A running node may delete a file or a directory meanwhile.
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(file) if file.is_dir() => files_by_kind(&entry.path(), found),
            Ok(file) if file.len() > 0 => {
                let name = entry.file_name().into_string().unwrap();
                let kind = name.replace(|letter: char| letter.is_ascii_digit(), "");
                found.entry(kind).or_default().push(entry.path());
            }
            Ok(_) | Err(_) => {}
        }
    }
}

/// Flips a bit, in half of the cases in a data file, and returns the file and the offset; `None` if the file has just gone.
fn flip(node: &Node, rng: &mut SeededRng) -> Option<String> {
    let mut kinds = BTreeMap::new();
    files_by_kind(&node.workdir(), &mut kinds);
    let data = [".sst", ""].iter().find_map(|kind| kinds.get(*kind));
    let any = kinds.values().nth(rng.index(kinds.len()));
    let files = data.filter(|_| rng.one_in(2)).or(any)?;
    let path = &files[rng.index(files.len())];
    let bytes = std::fs::read(path).ok()?;
    // Most of a commit log segment is preallocated.
    let written = bytes.iter().rposition(|byte| *byte != 0);
    let offset = rng.index(written.map_or(bytes.len(), |last| last + 1));
    let file = File::options().write(true).open(path).ok()?;
    let flipped = bytes[offset] ^ (1 << rng.below(8));
    file.write_all_at(&[flipped], offset as u64).unwrap();
    Some(format!("{} at {offset}", path.display()))
}

/// The map of `k.m`, which loses an element and gets another with each flip.
struct LargeMap {
    first: u64,
}

impl LargeMap {
    fn value(key: u64) -> String {
        let mut rng = SeededRng::new(key);
        String::from_iter((0..60).map(|_| format!("{:016x}", rng.next_u64())))
    }

    async fn put(node: &Node, key: u64) {
        let update = format!(
            "UPDATE k.m SET m[{key}] = '{}' WHERE p = 0",
            Self::value(key)
        );
        request(node, All, &update).await.unwrap();
    }

    async fn create(node: &Node) -> Self {
        let table = "CREATE TABLE k.m (p int PRIMARY KEY, v int, m map<bigint, text>) \
                     WITH tombstone_gc = {'mode': 'immediate', 'propagation_delay_in_seconds': 5}";
        for statement in [
            table,
            "CREATE INDEX ON k.m (v) USING 'sai'",
            "UPDATE k.m SET v = 7 WHERE p = 0",
        ] {
            request(node, All, statement).await.unwrap();
        }
        for key in 0..ELEMENTS {
            Self::put(node, key).await;
        }
        Self { first: 0 }
    }

    async fn change(&mut self, node: &Node) {
        let delete = format!("DELETE m[{}] FROM k.m WHERE p = 0", self.first);
        request(node, All, &delete).await.unwrap();
        Self::put(node, self.first + ELEMENTS).await;
        self.first += 1;
    }

    async fn check(&self, node: &Node) {
        let mut expected = u32::try_from(ELEMENTS).unwrap().to_be_bytes().to_vec();
        for key in self.first..self.first + ELEMENTS {
            for part in [&key.to_be_bytes()[..], Self::value(key).as_bytes()] {
                expected.extend(u32::try_from(part.len()).unwrap().to_be_bytes());
                expected.extend(part);
            }
        }
        let (mut client, level) = (node.connect().await, OutgoingParameters::new(Quorum));
        let found = client.query_with("SELECT m FROM k.m WHERE v = 7", &level);
        let is_right = found.await.unwrap().cells() == [[Some(expected)]];
        assert!(is_right, "the large map differs");
    }
}

fn asks_for_replacement(text: &str) -> bool {
    let text = text.to_lowercase();
    text.contains("replace this node") || text.contains("replace the node")
}

/// Starts a node, and returns whether it serves. One that exits must name the remedy.
async fn start(node: &mut Node) -> bool {
    let before = node.log().len();
    node.begin_start(1, &[]);
    while node.try_exit().is_none() {
        if let Ok(mut client) = Connection::open(node.address()).await
            && client.query("SELECT key FROM system.local").await.is_ok()
        {
            return true;
        }
        sleep(Duration::from_millis(50)).await;
    }
    let log = node.log().split_off(before);
    assert!(asks_for_replacement(&log), "no remedy is named");
    false
}

/// What it has taken to end some damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Remedy {
    NoCommand,
    Compaction,
    Replacement,
}

/// Has a node read all its files, and does what its health asks for, short of a replacement.
async fn heal(node: &Node) -> Remedy {
    // It fails if it finds damage.
    drop(node.nodetool(&["verify"]).await);
    let mut remedy = Remedy::NoCommand;
    until(async || {
        let health = node.api("GET", "/health").await.unwrap().1;
        if health.contains("run `messina nodetool compact` and then `messina nodetool verify`") {
            let has_helped = node.nodetool(&["compact"]).await.is_ok()
                && node.nodetool(&["verify"]).await.is_ok();
            remedy = if has_helped {
                Remedy::Compaction
            } else {
                Remedy::Replacement
            };
        } else if asks_for_replacement(&health) {
            remedy = Remedy::Replacement;
        }
        remedy == Remedy::Replacement
            || health.contains(r#""status":"ok""#) && node.nodetool(&["verify"]).await.is_ok()
    })
    .await;
    remedy
}

/// Replaces the last node by one at the other of two addresses.
async fn replace(nodes: &mut Vec<Node>, id: &str, options: &[&str]) {
    let number = if nodes[2].address().ip().to_string().ends_with(".3") {
        4
    } else {
        3
    };
    nodes.truncate(2);
    for node in &*nodes {
        node.until_api_says("/failure_detector/count/endpoint/down", "1")
            .await;
    }
    let options = [&OPTIONS, options, &["--replace-node-first-boot", id]].concat();
    let mut new = nodes[0].new_peer(number, &options);
    new.start_again(1).await;
    new.nodetool(&["rebuild"]).await.unwrap();
    nodes.push(new);
    settle(nodes).await;
}

/// Flips one bit of the last node, and has it healed.
async fn damage(nodes: &mut [Node], journal: &Journal, seed: u64) -> Remedy {
    let (mut rng, node) = (SeededRng::new(seed), &mut nodes[2]);
    post(node, "/storage_service/flush").await;
    journal.some_steps().await;
    let is_running = rng.one_in(2);
    if !is_running {
        node.kill();
    }
    let place = std::iter::repeat_with(|| flip(node, &mut rng));
    let place = place.flatten().next().unwrap();
    println!("seed {seed}: {place}, running: {is_running}");
    let mut remedy = Remedy::NoCommand;
    if is_running {
        journal.some_steps().await;
        remedy = heal(node).await;
        if remedy == Remedy::Replacement {
            return remedy;
        }
        assert!(node.terminate().await.success());
    }
    if start(node).await {
        remedy.max(heal(node).await)
    } else {
        Remedy::Replacement
    }
}

#[rstest]
#[tokio::test]
async fn no_flipped_bit_changes_a_row(#[values("sstable", "lsm", "fjall")] engine: &str) {
    let usual = test_seeds::by_length(0, if engine == "sstable" { 200 } else { 20 });
    let seeds = test_seeds::asked("MESSINA_BIT_FLIPS").unwrap_or(0..usual);
    if seeds.is_empty() {
        let why = "they take minutes, so they run only with MESSINA_BIT_FLIPS or LONG_TESTS=1";
        backend_trials::skip(&format!("random bit flips with {engine}"), why);
        return;
    }
    let options = ["--backend", engine, "--num-tokens=2"];
    let mut nodes = cluster(&[1; 3], &options).await;
    let journal = Journal::begin(&nodes[0]).await;
    let mut map = LargeMap::create(&nodes[0]).await;
    // Lost Paxos state is settled after the propagation delay, and the loss of `lsm` or `fjall` can span its space.
    let hasten =
        "ALTER TABLE k.t WITH tombstone_gc = {'mode': 'repair', 'propagation_delay_in_seconds': 5}";
    request(&nodes[0], All, hasten).await.unwrap();
    let mut remedies = BTreeMap::<Remedy, u32>::new();
    for seed in seeds {
        map.change(&nodes[0]).await;
        let id = host_id(&nodes[2]).await;
        let flipping = async {
            let remedy = damage(&mut nodes, &journal, seed).await;
            *remedies.entry(remedy).or_default() += 1;
            if remedy == Remedy::Replacement {
                replace(&mut nodes, &id, &options).await;
            }
            until_all_are_up(&nodes).await;
        };
        journal.during(flipping).await;
        journal.check(&nodes[2], Quorum).await;
        map.check(&nodes[2]).await;
        println!("{engine}: {remedies:?}");
    }
    journal.check(&nodes[0], All).await;
}
