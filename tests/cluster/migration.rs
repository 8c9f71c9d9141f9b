//! Moves of one tablet that an operator requests, while its stream is disturbed or the leader is killed.

use std::time::Duration;

use cql_protocol::Consistency::{One, Quorum};
use futures_util::future::join_all;
use messina_tests::HANG_TIMEOUT;
use messina_tests::node::Node;
use node_env::Deadline;
use tokio::time::sleep;

use crate::cluster::journal::Journal;
use crate::cluster::{cluster, host_id, inject, post, request, texts, until_all_are_up};

/// That of the `int` 0.
const TOKEN: i64 = -3_485_513_579_396_041_028;

const STAGES: [&str; 7] = [
    "allow_write_both_read_old",
    "write_both_read_old",
    "streaming",
    "write_both_read_new",
    "use_new",
    "cleanup",
    "end_migration",
];

const POINTS: &str = "/v2/error_injection/injection";

const PAUSE: Duration = Duration::from_millis(5);

/// The nodes with a replica of partition 0 of table `t`, and those without.
pub(crate) async fn placement(
    nodes: &[Node],
    asked: &Node,
    keyspace: &str,
) -> (Vec<usize>, Vec<usize>) {
    post(asked, "/raft/read_barrier").await;
    let path = format!("/storage_service/natural_endpoints/{keyspace}?cf=t&key=0");
    let (_, replicas) = asked.api("GET", &path).await.unwrap();
    (0..nodes.len())
        .partition(|node| replicas.contains(&format!("\"{}\"", nodes[*node].address().ip())))
}

pub(crate) async fn move_path(keyspace: &str, from: &Node, to: &Node) -> String {
    let (from, to) = (host_id(from).await, host_id(to).await);
    format!(
        "/storage_service/tablets/move?ks={keyspace}&table=t&token={TOKEN}&src_host={from}&src_shard=0&dst_host={to}&dst_shard=0"
    )
}

async fn hits(node: &Node, point: &str) -> usize {
    let path = format!("{POINTS}/{point}/enters");
    node.api("GET", &path).await.unwrap().1.parse().unwrap()
}

async fn until_hit(node: &Node, point: &str, before: usize) {
    let deadline = Deadline::after(HANG_TIMEOUT);
    while hits(node, point).await <= before {
        assert!(!deadline.has_passed(), "{point} is never hit");
        sleep(PAUSE).await;
    }
}

/// Deletes a row, and purges its tombstone wherever that is allowed.
async fn delete_and_compact(replicas: [&Node; 2], row: i32) {
    let delete = format!("DELETE FROM single.t WHERE p = 0 AND c = {row}");
    request(replicas[0], One, &delete).await.unwrap();
    // Even without a grace, a tombstone stays for the second of its deletion.
    sleep(Duration::from_millis(1_100)).await;
    join_all(replicas.map(|node| post(node, "/storage_service/compact"))).await;
}

async fn stale_streams_bring_no_rows_back(nodes: &[Node]) {
    const IMPORT: &str = "stream_before_import";
    const REQUEST: &str = "rpc_receive_stream";
    for statement in [
        "CREATE KEYSPACE single WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}",
        "CREATE TABLE single.t (p int, c int, PRIMARY KEY (p, c)) WITH gc_grace_seconds = 0 AND tombstone_gc = {'mode': 'timeout'}",
        "INSERT INTO single.t (p, c) VALUES (0, 1)",
        "INSERT INTO single.t (p, c) VALUES (0, 2)",
        "INSERT INTO single.t (p, c) VALUES (0, 3)",
    ] {
        request(&nodes[0], One, statement).await.unwrap();
    }
    let (with, without) = placement(nodes, &nodes[0], "single").await;
    let (source, target) = (&nodes[with[0]], &nodes[without[0]]);
    let path = move_path("single", source, target).await;

    inject(target, &format!("{IMPORT}?one_shot=true")).await;
    let (status, body) = nodes[0].api("POST", &path).await.unwrap();
    assert!(
        status != 200 && body.contains("cannot receive it"),
        "{body}"
    );
    assert_eq!(placement(nodes, &nodes[0], "single").await.0, with);

    // The first request is held at the source, and outlives its connection and the move.
    inject(
        source,
        &format!("{REQUEST}?action=await_message&one_shot=true"),
    )
    .await;
    inject(target, &format!("{IMPORT}?action=await_message")).await;
    let imports = hits(target, IMPORT).await;
    let disturbing = async {
        until_hit(source, REQUEST, 0).await;
        let disconnect = format!("/v2/error_injection/disconnect/{}", source.address().ip());
        post(target, &disconnect).await;
        // The second stream has fetched all rows.
        until_hit(target, IMPORT, imports).await;
        delete_and_compact([source, target], 1).await;
        post(target, &format!("{POINTS}/{IMPORT}/message")).await;
    };
    tokio::join!(post(&nodes[0], &path), disturbing);
    assert_eq!(placement(nodes, &nodes[0], "single").await.0, [without[0]]);
    delete_and_compact([source, target], 2).await;
    post(source, &format!("{POINTS}/{REQUEST}/message")).await;
    let select = "SELECT CAST(c AS text) FROM single.t";
    assert_eq!(texts(target, select).await, [["3"]]);

    // Nor does the source's old copy return with the tablet.
    post(&nodes[0], &move_path("single", target, source).await).await;
    assert_eq!(texts(source, select).await, [["3"]]);
}

async fn leader(nodes: &[Node]) -> usize {
    post(&nodes[0], "/raft/read_barrier").await;
    let (_, id) = nodes[0].api("GET", "/raft/leader_host").await.unwrap();
    let ids = join_all(nodes.iter().map(host_id)).await;
    ids.iter().position(|one| id.contains(one)).unwrap()
}

/// Lets the leader write one frame of group 0 at a time, until it has applied `stage`.
async fn hold_in_stage(leader: &Node, stage: &str) {
    const POINT: &str = "group0_persist_after";
    let select =
        format!("SELECT last_token FROM system.tablets WHERE stage = '{stage}' ALLOW FILTERING");
    let mut client = leader.connect().await;
    for released in 0.. {
        until_hit(leader, POINT, released).await;
        if !client.query(&select).await.unwrap().cells().is_empty() {
            return;
        }
        post(leader, &format!("{POINTS}/{POINT}/message")).await;
    }
}

async fn move_and_kill_the_leader(nodes: &mut [Node], stage: &str, turn: usize) {
    let leader = leader(nodes).await;
    let (with, without) = placement(nodes, &nodes[leader], "k").await;
    // The leader takes turns as source, target and bystander.
    let (source, target) = (with[turn % with.len()], without[0]);
    let path = move_path("k", &nodes[source], &nodes[target]).await;
    let asked = (leader + 1) % nodes.len();
    let [held, asked_node] = nodes.get_disjoint_mut([leader, asked]).unwrap();
    inject(held, "group0_persist_after?action=await_own_message").await;
    let killing = async {
        hold_in_stage(held, stage).await;
        held.kill();
        held.start_again(1).await;
    };
    tokio::join!(post(asked_node, &path), killing);
    until_all_are_up(nodes).await;
    assert_eq!(
        placement(nodes, &nodes[asked], "k").await.1,
        [source],
        "{stage}"
    );
}

#[tokio::test]
async fn a_move_outlives_stale_streams_and_a_killed_leader_in_every_stage() {
    let mut nodes = cluster(&[1; 4], &["--num-tokens", "1"]).await;
    post(
        &nodes[0],
        "/storage_service/tablets/balancing?enabled=false",
    )
    .await;
    let journal = Journal::begin(&nodes[0]).await;
    journal
        .during(stale_streams_bring_no_rows_back(&nodes))
        .await;
    for (turn, stage) in STAGES.into_iter().enumerate() {
        journal
            .during(move_and_kill_the_leader(&mut nodes, stage, turn))
            .await;
        journal.check(&nodes[0], Quorum).await;
    }
}
