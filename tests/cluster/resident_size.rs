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

fn peak_resident_mib(node: &Node) -> usize {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let mut words = status
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:");
    words.nth(1).unwrap().parse::<usize>().unwrap() >> 10
}

#[tokio::test]
async fn large_writes_and_reads_at_once_stay_within_the_budget() {
    let memory = format!("--memory={MEMORY_MIB}MB");
    let options = [
        memory.as_str(),
        "--write-request-timeout-in-ms=60000",
        "--read-request-timeout-in-ms=60000",
    ];
    let node = Node::start(program(), 2, &options).await;
    let mut client = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p blob, c timeuuid, v blob, PRIMARY KEY (p, c))",
    ] {
        client.query(statement).await.unwrap();
    }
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

    let peak = peak_resident_mib(&node);
    assert!(
        peak <= MEMORY_MIB + OVERHEAD_MIB,
        "{peak} MiB were resident"
    );
}
