//! What the recovery commands tell an operator, and the way from a lost majority to a healthy cluster.

use cql_protocol::Consistency::{All, One};
use messina_tests::node::Node;
use messina_tests::program;

use crate::cluster::recovery::{DETACH, POST_RAFT, execute, host_id, restart, start, until_state};
use crate::cluster::{OPTIONS, cluster, keys, request, until_all_are_up, until_log_says};

const REPLICATION: &str = "replication = {'class': 'NetworkTopologyStrategy'";

fn assert_says(output: &str, texts: &[&str]) {
    for text in texts {
        assert!(output.contains(text), "`{text}` is not in:\n{output}");
    }
}

/// So many nodes in the data center `east`, and then one in `west`; each has a replica of `k.t`.
async fn two_data_centers(east: u8) -> Vec<Node> {
    let options = |name| [&OPTIONS[..], &["--dc", name]].concat();
    let mut nodes = Node::start_cluster(program(), &vec![1; east.into()], &options("east")).await;
    let mut west = nodes[0].new_peer(east + 1, &options("west"));
    west.start_again(1).await;
    nodes.push(west);
    until_all_are_up(&nodes).await;
    let keyspace = format!(
        "CREATE KEYSPACE k WITH {REPLICATION}, 'east': {east}, 'west': 1}} AND tablets = {{'initial': 2}}"
    );
    execute(
        &nodes[0],
        &[&keyspace, "CREATE TABLE k.t (p int PRIMARY KEY)"],
    )
    .await;
    nodes
}

#[tokio::test]
async fn recover_names_the_levels_that_a_lost_data_center_takes_with_it() {
    let mut nodes = two_data_centers(1).await;
    nodes[0].kill();
    let (west, east) = (&nodes[1], nodes[0].address().ip().to_string());
    let risk = [
        "Data at risk",
        "k.t",
        "LOCAL_QUORUM and LOCAL_SERIAL in east",
        "out of touch since 2",
    ];
    let plan = west
        .nodetool(&["recover", "--confirm-dead", &east, "--dry-run"])
        .await
        .unwrap();
    assert_says(&plan, &risk);
    assert_says(&plan, &["the survivors would form a new group"]);
    assert!(
        !plan.contains("in west") && !plan.contains(", QUORUM"),
        "{plan}"
    );
    let unnamed = west
        .nodetool(&["recover", "--confirm-dead", "--dry-run"])
        .await
        .unwrap();
    assert_says(&unnamed, &["no quorum", "is not named as dead"]);
    assert_says(
        &west.api("GET", "/raft/recovery").await.unwrap().1,
        &["LOCAL_QUORUM"],
    );
    assert_says(
        &west
            .nodetool(&["recover", "--confirm-dead", &east])
            .await
            .unwrap(),
        &risk,
    );
}

#[tokio::test]
async fn a_replacement_warns_of_them_and_the_guide_needs_no_lost_quorum() {
    let mut nodes = two_data_centers(2).await;
    let dead = host_id(&nodes[2]).await;
    let alive = nodes[0].nodetool(&["removenode", &dead]).await.unwrap_err();
    assert!(
        alive.contains("is up") && !alive.contains("out of touch"),
        "{alive}"
    );
    nodes[2].kill();
    nodes[0]
        .until_api_says("/failure_detector/count/endpoint/up", "2")
        .await;
    let first = &nodes[0];
    // The factor in `west` refuses it, after the warning.
    let refused = first.nodetool(&["removenode", &dead]).await.unwrap_err();
    assert_says(
        &refused,
        &["Data at risk", "LOCAL_QUORUM and LOCAL_SERIAL in west"],
    );
    let next = first
        .nodetool(&["recover", "--all", "--confirm-dead", &dead])
        .await
        .unwrap_err();
    assert_says(
        &next,
        &[&format!(
            "--dc west --rack rack1 --replace-node-first-boot {dead}"
        )],
    );
    let options = [
        &OPTIONS[..],
        &["--dc", "west", "--replace-node-first-boot", &dead],
    ]
    .concat();
    let mut successor = first.new_peer(4, &options);
    start(&mut successor, &[]).await;
    until_log_says(&successor, "LOCAL_QUORUM and LOCAL_SERIAL in west").await;
    assert_says(
        &first.nodetool(&["recover", "--all"]).await.unwrap(),
        &["The cluster is recovered"],
    );
}

#[tokio::test]
async fn one_command_leads_from_a_lost_majority_to_a_healthy_cluster() {
    let mut nodes = cluster(&[1; 3], &[]).await;
    let strong = |name: &str, factor: u8| {
        format!(
            "CREATE KEYSPACE {name} WITH {REPLICATION}, 'replication_factor': {factor}}} AND tablets = {{'initial': 2}} AND consistency = 'global'"
        )
    };
    let definitions = [
        &strong("s", 3),
        &strong("single", 1),
        "CREATE TABLE s.t (p int PRIMARY KEY)",
        "CREATE TABLE single.t (p int PRIMARY KEY)",
        "INSERT INTO s.t (p) VALUES (1)",
    ];
    execute(&nodes[2], &definitions).await;
    request(&nodes[2], All, "INSERT INTO k.t (p) VALUES (1)")
        .await
        .unwrap();
    assert_eq!(request(&nodes[2], All, "SELECT p FROM s.t").await, Ok(1));
    let dead = [host_id(&nodes[0]).await, host_id(&nodes[1]).await];
    nodes[..2].iter_mut().for_each(Node::kill);
    let survivor = &nodes[2];
    let guide = async |more: &[&str]| {
        survivor
            .nodetool(&[&["recover", "--all"], more].concat())
            .await
    };

    let confirm = format!("--confirm-dead {}", dead.join(","));
    let asked = guide(&[]).await.unwrap_err();
    assert_says(
        &asked,
        &[
            &confirm,
            "QUORUM, SERIAL",
            "every level",
            "single.t has no surviving replica",
            "viewcheck --repair",
        ],
    );
    let confirmed = ["--confirm-dead", &dead.join(",")];
    assert_says(
        &guide(&[&confirmed[..], &["--dry-run"]].concat())
            .await
            .unwrap(),
        &["Nothing was changed"],
    );
    let recovered = survivor
        .nodetool(&[&["recover"], &confirmed[..]].concat())
        .await;
    assert_says(&recovered.unwrap(), &["recover --all"]);
    let listed = survivor
        .nodetool(&["recovertablets", "--force", "--dry-run"])
        .await
        .unwrap();
    assert_eq!(
        listed
            .lines()
            .filter(|line| line.starts_with("s.t "))
            .count(),
        1,
        "{listed}"
    );
    assert_says(&listed, &["Nothing was changed", "single.t ha", "empty"]);

    let next = guide(&confirmed).await.unwrap_err();
    assert_says(
        &next,
        &[
            "Best replicas",
            &format!("--replace-node-first-boot {}", dead[1]),
        ],
    );
    request(survivor, One, "INSERT INTO s.t (p) VALUES (2)")
        .await
        .unwrap();
    let mut successor = survivor.new_peer(
        4,
        &[&OPTIONS[..], &["--replace-node-first-boot", &dead[0]]].concat(),
    );
    start(&mut successor, &[]).await;
    assert_says(
        &guide(&["--remove-dead"]).await.unwrap_err(),
        &["Removing node", "add nodes, or lower the factor"],
    );
    let mut added = survivor.new_peer(5, &OPTIONS);
    start(&mut added, &[]).await;
    assert_says(
        &guide(&[]).await.unwrap(),
        &[
            "single.t had lost all replicas",
            "The cluster is recovered",
            "can admit duplicates",
        ],
    );
    assert_eq!(keys(&added, All).await, [1].into());
    assert_eq!(request(&added, All, "SELECT p FROM s.t").await, Ok(2));
}

#[tokio::test]
async fn a_table_that_is_created_at_once_gets_no_dead_node_as_its_only_replica() {
    let mut nodes = cluster(&[1; 3], &[]).await;
    let (leader, dead) = (
        host_id(&nodes[2]).await,
        [host_id(&nodes[0]).await, host_id(&nodes[1]).await],
    );
    let keyspace = format!("CREATE KEYSPACE single WITH {REPLICATION}, 'replication_factor': 1}}");
    execute(&nodes[2], &[&keyspace]).await;
    nodes[..2].iter_mut().for_each(Node::kill);
    // This procedure leaves the dead nodes in the cluster.
    let survivor = &mut nodes[2];
    execute(survivor, &[DETACH]).await;
    restart(survivor, &["--recovery-leader", &leader]).await;
    until_state(survivor, POST_RAFT).await;
    execute(survivor, &["CREATE TABLE single.t (p int PRIMARY KEY)"]).await;
    assert_eq!(
        request(survivor, One, "SELECT p FROM single.t").await,
        Ok(0)
    );
    let path = format!("/raft/data_at_risk?dead_nodes={}", dead.join(","));
    let (_, risk) = survivor.api("GET", &path).await.unwrap();
    assert!(
        risk.contains(r#""keyspace":"k""#) && !risk.contains("single"),
        "{risk}"
    );
}
