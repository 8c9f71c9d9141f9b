//! The resident size of a real process stays within `memory` and the overhead that the manual states.

use cql_protocol::{ErrorCode, OutgoingValues};
use cql_types::Bound;
use futures_util::future::join_all;
use messina_tests::client::one;
use messina_tests::node::Node;
use messina_tests::program;

const MIB: usize = 1 << 20;
const MEMORY_MIB: usize = 256;
const OVERHEAD_MIB: usize = 64;

const INSERT: &str = "INSERT INTO k.t (p, c, v) VALUES (?, now(), ?)";
const SELECT: &str = "SELECT v FROM k.t WHERE p = ?";
const INSERT_SET: &str = "INSERT INTO k.s (p, v) VALUES (?, ?)";
const SELECT_SET: &str = "SELECT v FROM k.s WHERE p = ?";

/// Runs a statement so many times on a connection of its own, and repeats what is rejected as overload.
async fn repeat(node: &Node, times: usize, statement: &str, values: &[&[u8]]) {
    let mut connection = node.connect().await;
    let prepared = connection.prepare(statement).await.unwrap();
    let values: Vec<_> = values.iter().copied().map(Bound::Value).collect();
    let mut parameters = one();
    parameters.values = OutgoingValues::Positional(&values);
    let (mut done, mut rejected) = (0, 0);
    while done < times {
        match connection.execute(&prepared.id, &parameters).await {
            Ok(_) => done += 1,
            Err(error) if error.code() == Some(ErrorCode::Overloaded) && rejected < 20 => {
                rejected += 1;
            }
            Err(error) => panic!("{statement}: {error:?}"),
        }
    }
}

/// A size from the status of the process, such as `VmHWM:`.
fn status_mib(node: &Node, name: &str) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let mut words = status.split_whitespace().skip_while(|word| *word != name);
    words.nth(1).unwrap().parse::<usize>().unwrap() >> 10
}

fn assert_within_budget(peak_mib: usize) {
    assert!(
        peak_mib <= MEMORY_MIB + OVERHEAD_MIB,
        "{peak_mib} MiB were resident"
    );
}

async fn start(engine: &str) -> Node {
    let memory = format!("--memory={MEMORY_MIB}MB");
    let options = [
        memory.as_str(),
        "--backend",
        engine,
        "--write-request-timeout-in-ms=60000",
        "--read-request-timeout-in-ms=60000",
    ];
    let node = Node::start(program(), 2, &options).await;
    let mut client = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p blob, c timeuuid, v blob, PRIMARY KEY (p, c))",
        "CREATE TABLE k.s (p blob PRIMARY KEY, v set<blob>)",
    ] {
        client.query(statement).await.unwrap();
    }
    node
}

#[tokio::test]
async fn large_writes_and_reads_at_once_stay_within_the_budget() {
    let node = start("sstable").await;
    let bytes = vec![7_u8; 15 * MIB];
    let (large, medium, small) = (&bytes[..], &bytes[..MIB], &bytes[..30_000]);
    let keys: [&[u8]; 5] = [b"one row", b"many rows", b"large", b"medium", b"small"];
    repeat(&node, 1, INSERT, &[keys[0], large]).await;
    repeat(&node, 400, INSERT, &[keys[1], small]).await;

    let loads = [
        (4, INSERT, vec![keys[2], large]),
        (15, INSERT, vec![keys[3], medium]),
        (400, INSERT, vec![keys[4], small]),
        (4, SELECT, vec![keys[0]]),
        (4, SELECT, vec![keys[1]]),
    ];
    let clients = loads.iter().cycle().take(3 * loads.len());
    join_all(clients.map(|(times, statement, values)| repeat(&node, *times, statement, values)))
        .await;

    assert_within_budget(status_mib(&node, "VmHWM:"));
}

/// Eight clients write rows with one element that does not compress, and read them.
async fn long_set_elements_stay_within_the_budget(engine: &str) {
    const ELEMENT_BYTES: u32 = 15 << 20;
    let node = start(engine).await;
    let mut set = [1, ELEMENT_BYTES].map(u32::to_be_bytes).concat();
    let mut noise = 1_u64;
    for _ in 0..ELEMENT_BYTES / 8 {
        noise ^= noise << 13;
        noise ^= noise >> 7;
        noise ^= noise << 17;
        set.extend(noise.to_be_bytes());
    }
    let (node, set) = (&node, &set[..]);
    let clients = (0..8_u8).map(|client| async move {
        for row in 0..2_u8 {
            let (key, first) = ([client, row], [client, 0]);
            repeat(node, 1, INSERT_SET, &[&key[..], set]).await;
            repeat(node, 1, SELECT_SET, &[&first[..]]).await;
        }
    });
    join_all(clients).await;
    // This load leaves no cache to give way to the code, of which a test build has more than a release.
    assert_within_budget(status_mib(node, "VmHWM:") - status_mib(node, "RssFile:"));
}

#[tokio::test]
async fn long_set_elements_stay_within_the_budget_with_sstable() {
    long_set_elements_stay_within_the_budget("sstable").await;
}

#[tokio::test]
async fn long_set_elements_stay_within_the_budget_with_fjall() {
    long_set_elements_stay_within_the_budget("fjall").await;
}

#[tokio::test]
async fn long_set_elements_stay_within_the_budget_with_lsm() {
    long_set_elements_stay_within_the_budget("lsm").await;
}
