//! The manual's procedure for the loss of a data center, with the commands that its page shows.

use cql_protocol::Consistency::{All, LocalOne, LocalQuorum, Quorum};
use messina_tests::node::Node;
use messina_tests::program;

use crate::cluster::recovery::{execute, until_voters};
use crate::cluster::{OPTIONS, host_id, post, request, texts, until_all_are_up};

const PAGE: &str = include_str!("../../docs/operations/data-centers.md");

const TABLES: [&str; 2] = ["shop.orders", "bank.accounts"];

/// The rows of each table before the loss.
const ROWS: usize = 20;

/// The commands in the code blocks of a section. Of the statements that set a replication, only
/// those for a cluster with or without the data center `north` count.
fn commands(heading: &str, has_north: bool) -> Vec<&'static str> {
    let (_, rest) = PAGE.split_once(&format!("\n## {heading}\n")).unwrap();
    let section = rest.split("\n## ").next().unwrap();
    let blocks = section.split("```").skip(1).step_by(2);
    // The first line of a block names its language.
    let lines = blocks.flat_map(|block| block.lines().skip(1).map(str::trim));
    let applies = |line: &&str| {
        !line.is_empty()
            && !line.starts_with("--")
            && (!line.contains("WITH replication") || line.contains("'north'") == has_north)
    };
    lines.filter(applies).collect()
}

/// Runs a statement or a `nodetool` command, and returns what the latter prints.
async fn run(node: &Node, command: &str) -> Result<String, String> {
    match command.strip_prefix("messina nodetool ") {
        Some(words) => node.nodetool(&Vec::from_iter(words.split(' '))).await,
        None => {
            execute(node, &[command]).await;
            Ok(String::new())
        }
    }
}

fn options<'a>(more: &[&'a str]) -> Vec<&'a str> {
    let tokens = ["--num-tokens", "2"];
    [&OPTIONS[..], &tokens[..], more].concat()
}

fn insert(table: &str, key: usize) -> String {
    format!("INSERT INTO {table} (p) VALUES ({key})")
}

/// The data center that `bank` prefers for its leaders.
async fn leaders(node: &Node) -> Option<String> {
    let described = texts(node, "DESCRIBE KEYSPACE bank")
        .await
        .concat()
        .concat();
    let (_, rest) = described.split_once("leader_data_center = '")?;
    Some(rest.split_once('\'')?.0.to_owned())
}

/// Five nodes, which all vote. The first ones are in `east`, and the others as named.
async fn five_nodes(others: &[&str], factors: &str) -> Vec<Node> {
    let shards = vec![1; 5 - others.len()];
    let mut nodes = Node::start_cluster(program(), &shards, &options(&["--dc", "east"])).await;
    for &name in others {
        let number = u8::try_from(nodes.len() + 1).unwrap();
        let mut node = nodes[0].new_peer(number, &options(&["--dc", name]));
        node.start_again(1).await;
        nodes.push(node);
    }
    until_all_are_up(&nodes).await;
    until_voters(&nodes[4], 5).await;
    let kinds = ["'eventual'", "'global' AND leader_data_center = 'east'"];
    for (table, consistency) in TABLES.into_iter().zip(kinds) {
        let (keyspace, _) = table.split_once('.').unwrap();
        let keyspace = format!(
            "CREATE KEYSPACE {keyspace} WITH replication = {{'class': 'NetworkTopologyStrategy', {factors}}} \
             AND tablets = {{'initial': 2}} AND consistency = {consistency}"
        );
        let definition = format!("CREATE TABLE {table} (p int PRIMARY KEY)");
        execute(&nodes[4], &[&keyspace, &definition]).await;
        for key in 0..=ROWS {
            request(&nodes[4], All, &insert(table, key)).await.unwrap();
        }
        let delete = format!("DELETE FROM {table} WHERE p = {ROWS}");
        request(&nodes[4], All, &delete).await.unwrap();
    }
    nodes
}

/// What the page says to work before any step. It adds one row to `shop.orders`.
async fn check_outage(survivor: &Node, has_north: bool) {
    let write = insert(TABLES[0], 100);
    request(survivor, LocalQuorum, &write).await.unwrap();
    assert_eq!(request(survivor, Quorum, &write).await.is_ok(), has_north);
    request(survivor, All, &write).await.unwrap_err();
    let read = format!("SELECT p FROM {}", TABLES[1]);
    request(survivor, LocalOne, &read).await.unwrap();
    assert_eq!(
        request(survivor, Quorum, &read).await.ok(),
        has_north.then_some(ROWS)
    );
}

/// Takes the steps that give up the nodes with these host IDs. It adds one row to `bank.accounts`.
async fn give_up(survivor: &Node, lost: &[String], has_north: bool) {
    let steps = commands("Give up a lost data center", has_north);
    assert_eq!(steps.len(), 6, "{steps:?}");
    assert_eq!(leaders(survivor).await.as_deref(), Some("east"));
    for step in steps {
        if step.contains("leader_data_center") {
            assert_eq!(leaders(survivor).await, None);
        }
        let command = step.replace("LOST_NODES", &lost.join(","));
        let outcome = run(survivor, &command).await;
        if step.contains("--confirm-dead") {
            let said = outcome.unwrap_err();
            assert!(said.contains("docs/operations/data-centers.md"), "{said}");
            assert_eq!(said.contains("Group 0 is recovered"), !has_north, "{said}");
            let write = insert(TABLES[1], 100);
            request(survivor, Quorum, &write).await.unwrap();
        } else {
            let said = outcome.unwrap_or_else(|said| panic!("{command}: {said}"));
            let names_all = lost.iter().all(|id| said.contains(id));
            assert!(names_all || !step.contains("--dry-run"), "{said}");
        }
    }
    assert_eq!(leaders(survivor).await.as_deref(), Some("west"));
    let status = survivor.nodetool(&["status"]).await.unwrap();
    assert!(!status.contains("east"), "{status}");
}

/// Starts two nodes at the addresses of lost ones, and gives them replicas.
async fn bring_up(nodes: &mut Vec<Node>, has_north: bool) {
    let steps = commands("Bring up a new data center", has_north);
    assert_eq!(steps.len(), 5, "{steps:?}");
    let flags = Vec::from_iter(steps[0].split(' ').skip(1));
    for number in [1, 2] {
        let mut node = nodes[0].new_peer(number, &options(&flags));
        node.start_again(1).await;
        nodes.push(node);
    }
    until_all_are_up(nodes).await;
    for step in &steps[1..] {
        run(&nodes[0], step).await.unwrap();
    }
    assert_eq!(leaders(&nodes[0]).await.as_deref(), Some("east"));
}

async fn lose_east(others: &[&str], factors: &str) {
    let has_north = others.contains(&"north");
    let mut lost = five_nodes(others, factors).await;
    let mut nodes = lost.split_off(5 - others.len());
    let mut ids = Vec::new();
    for node in &lost {
        ids.push(host_id(node).await);
    }
    lost.iter_mut().for_each(Node::kill);
    until_all_are_up(&nodes).await;
    check_outage(&nodes[0], has_north).await;

    give_up(&nodes[0], &ids, has_north).await;
    let reads = TABLES.map(|table| format!("SELECT p FROM {table}"));
    for read in &reads {
        assert_eq!(request(&nodes[1], All, read).await, Ok(ROWS + 1), "{read}");
    }

    // All at once, since they may be a majority of the former voters.
    for node in &mut lost {
        node.begin_start(1, &[]);
    }
    for mut node in lost {
        assert_eq!(node.exit().await.code(), Some(1));
        assert!(node.log().contains("with an empty"), "{}", node.log());
    }

    bring_up(&mut nodes, has_north).await;
    for node in &nodes[others.len()..] {
        post(node, "/raft/read_barrier").await;
        for read in &reads {
            assert_eq!(request(node, LocalOne, read).await, Ok(ROWS + 1), "{read}");
        }
        for table in TABLES {
            request(node, All, &insert(table, 0)).await.unwrap();
        }
    }
}

#[tokio::test]
async fn of_two_data_centers_the_one_with_most_voters_is_lost() {
    lose_east(&["west", "west"], "'east': 2, 'west': 2").await;
}

#[tokio::test]
async fn one_of_three_data_centers_is_lost() {
    let factors = "'east': 2, 'west': 2, 'north': 1";
    lose_east(&["west", "west", "north"], factors).await;
}
