//! The three ways out of a lost majority, recovery mode, and offline edits.

use std::process::Command;
use std::time::Duration;

use cql_protocol::{Consistency, ErrorCode};
use messina_tests::client::cheap_hash;
use messina_tests::client::{Connection, SUPERUSER};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use tokio::time::{sleep, timeout};

use crate::cluster::{cluster, keys, texts, until_log_says, until_rows};

pub(crate) const POST_RAFT: &str = "use_post_raft_procedures";
pub(crate) const CREATE: &str = "CREATE TABLE k.after (p int PRIMARY KEY)";
pub(crate) const ENTER: &str =
    "UPDATE system.scylla_local SET value = 'recovery' WHERE key = 'group0_upgrade_state'";
pub(crate) const LEAVE: &str = "DELETE FROM system.scylla_local WHERE key = 'group0_upgrade_state'";
pub(crate) const DETACH: &str =
    "DELETE value FROM system.scylla_local WHERE key = 'raft_group0_id'";
const FORMER: &str = "the cluster was recovered without this node";

pub(crate) async fn execute(node: &Node, statements: &[&str]) {
    let mut client = node.connect().await;
    for statement in statements {
        client
            .query(statement)
            .await
            .unwrap_or_else(|error| panic!("{statement}: {error}"));
    }
}

pub(crate) async fn assert_invalid(node: &Node, statement: &str, text: &str) {
    let error = node.connect().await.query(statement).await.unwrap_err();
    assert!(
        error.code() == Some(ErrorCode::Invalid) && error.to_string().contains(text),
        "{statement}: {error}"
    );
}

pub(crate) async fn until_state(node: &Node, state: &str) {
    let select = format!(
        "SELECT key FROM system.scylla_local WHERE key = 'group0_upgrade_state' AND value = '{state}' ALLOW FILTERING"
    );
    until_rows(node, &select, 1).await;
}

pub(crate) async fn until_voters(node: &Node, count: usize) {
    until_rows(
        node,
        "SELECT server_id FROM system.raft_state WHERE can_vote = true ALLOW FILTERING",
        count,
    )
    .await;
}

pub(crate) async fn restart(node: &mut Node, options: &[&str]) {
    assert!(node.terminate().await.success());
    start(node, options).await;
}

pub(crate) async fn start(node: &mut Node, options: &[&str]) {
    node.begin_start(1, options);
    node.until_api_says("/storage_service/operation_mode", "\"NORMAL\"")
        .await;
}

pub(crate) async fn inject(node: &Node, method: &str, point: &str) {
    let response = node
        .api(method, &format!("/v2/error_injection/injection/{point}"))
        .await
        .unwrap();
    assert_eq!(response.0, 200, "{response:?}");
}

pub(crate) async fn recover(node: &Node, dead: &[Node]) -> Result<String, String> {
    let dead = Vec::from_iter(dead.iter().map(|node| node.address().ip().to_string())).join(",");
    node.nodetool(&["recover", "--confirm-dead", &dead]).await
}

pub(crate) async fn host_id(node: &Node) -> String {
    let (_, id) = node
        .api("GET", "/storage_service/hostid/local")
        .await
        .unwrap();
    id.trim_matches('"').to_owned()
}

/// Four nodes with a row, and their host ids. Two of the three voters are dead, and the last node lacks the table `k.late`.
async fn without_majority() -> (Vec<Node>, Vec<String>) {
    let mut nodes = cluster(&[1; 4], &[]).await;
    let ids = futures_util::future::join_all(nodes.iter().map(host_id)).await;
    execute(&nodes[0], &["INSERT INTO k.t (p) VALUES (1)"]).await;
    assert_eq!(keys(&nodes[0], Consistency::All).await, [1].into());
    assert!(nodes[3].terminate().await.success());
    execute(&nodes[2], &["CREATE TABLE k.late (p int PRIMARY KEY)"]).await;
    nodes[..2].iter_mut().for_each(Node::kill);
    nodes[3].start_again(1).await;
    (nodes, ids)
}

async fn assert_recovered(nodes: &mut [Node]) {
    for node in &nodes[2..] {
        until_state(node, POST_RAFT).await;
    }
    execute(&nodes[3], &[CREATE, "DROP TABLE k.late"]).await;
    until_rows(&nodes[3], "SELECT p FROM k.t", 1).await;
    assert_eq!(nodes[0].start_until_exit(1).await.code(), Some(1));
    assert!(nodes[0].log().contains(FORMER), "{}", nodes[0].log());
}

#[tokio::test]
async fn an_election_is_not_reported_as_a_lost_quorum() {
    let mut nodes = cluster(&[1, 1, 1], &[]).await;
    until_voters(&nodes[1], 3).await;
    nodes[0].kill();
    let said = nodes[1].nodetool(&["recover"]).await.unwrap();
    assert!(said.contains("Group 0 has a quorum"), "{said}");
}

#[tokio::test]
async fn nodetool_recovers_from_the_newest_survivor_after_interruptions() {
    let (mut nodes, ids) = without_majority().await;
    let plan = nodes[3].nodetool(&["recover"]).await.unwrap();
    assert!(
        plan.lines()
            .any(|line| line.contains(&ids[2]) && line.contains("best founder")),
        "{plan}"
    );
    for (dead, text) in [(1, "gone for good"), (3, "still up")] {
        let error = recover(&nodes[3], &nodes[..dead]).await.unwrap_err();
        assert!(error.contains(text), "{error}");
    }
    for point in ["before", "after"] {
        inject(
            &nodes[3],
            "POST",
            &format!("group0_recovery_{point}_founding?one_shot=true"),
        )
        .await;
        let error = recover(&nodes[3], &nodes[..2]).await.unwrap_err();
        assert!(error.contains("interrupted"), "{error}");
    }
    assert_recovered(&mut nodes).await;
    // Drivers must not wait for the excluded nodes to agree.
    let (_, version) = nodes[3]
        .api("GET", "/storage_service/schema_version")
        .await
        .unwrap();
    let version = version.trim_matches('"');
    let agreeing =
        format!("SELECT peer FROM system.peers WHERE schema_version = {version} ALLOW FILTERING");
    until_rows(&nodes[3], &agreeing, 3).await;
    assert!(
        recover(&nodes[3], &[])
            .await
            .unwrap_err()
            .contains("has a quorum")
    );
    // It stays down even where no survivor can tell it.
    nodes[2..].iter_mut().for_each(Node::kill);
    assert_eq!(nodes[0].start_until_exit(1).await.code(), Some(1));
}

#[tokio::test]
async fn a_node_that_joins_after_a_recovery_stops_a_former_member() {
    let (mut nodes, ids) = without_majority().await;
    recover(&nodes[3], &nodes[..2]).await.unwrap();
    // At the address of the node that it replaces, which the other former member knows.
    let options = [
        &crate::cluster::OPTIONS[..],
        &["--replace-node-first-boot", &ids[1]],
    ]
    .concat();
    let mut later = nodes[2].new_peer(2, &options);
    assert_eq!(later.address(), nodes[1].address());
    start(&mut later, &[]).await;
    assert!(later.terminate().await.success());
    nodes[2..].iter_mut().for_each(Node::kill);
    later.begin_start(1, &[]);
    assert_eq!(nodes[0].start_until_exit(1).await.code(), Some(1));
    assert!(nodes[0].log().contains(FORMER), "{}", nodes[0].log());
}

#[tokio::test]
async fn cql_and_restarts_recover_a_cluster() {
    let (mut nodes, ids) = without_majority().await;
    for node in &mut nodes[2..] {
        execute(node, &[ENTER]).await;
        restart(node, &[]).await;
    }
    let dead = nodes[..2]
        .iter()
        .zip(&ids)
        .map(|(node, id)| (id, node.address().ip()));
    let dead = Vec::from_iter(std::collections::BTreeMap::from_iter(dead).into_values());
    // In the log of this run: a node that has just started counts no peer as down.
    let is_noticed = || {
        nodes[2]
            .log()
            .rsplit("RECOVERY mode")
            .next()
            .unwrap()
            .contains(&format!("down={dead:?}"))
    };
    let noticing = async {
        while !is_noticed() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(HANG_TIMEOUT, noticing).await.unwrap();
    for id in &ids[..2] {
        nodes[2]
            .nodetool(&["removenode", "--force", id])
            .await
            .unwrap();
    }
    for node in &nodes[2..] {
        execute(
            node,
            &[
                "TRUNCATE system.topology",
                "TRUNCATE system.discovery",
                "TRUNCATE system.group0_history",
                DETACH,
                LEAVE,
            ],
        )
        .await;
    }
    for node in &mut nodes[2..] {
        restart(node, &[]).await;
    }
    assert_recovered(&mut nodes).await;
    until_rows(&nodes[3], "SELECT peer FROM system.peers", 1).await;
}

#[tokio::test]
async fn the_recovery_leader_must_be_known_newest_and_agreed_on() {
    const OPTION: &str = "--recovery-leader";
    let (mut nodes, ids) = without_majority().await;
    for node in &nodes[2..] {
        // It is local, so the dead nodes need not confirm it.
        let truncated = node
            .connect()
            .await
            .query("TRUNCATE system.discovery")
            .await;
        assert_eq!(truncated.unwrap().warnings, [""; 0]);
        execute(node, &[DETACH]).await;
    }
    restart(&mut nodes[3], &[OPTION, &ids[3]]).await;
    until_log_says(
        &nodes[3],
        &format!("node {} has applied more", nodes[2].address().ip()),
    )
    .await;
    // However long the newer node takes to restart, the older one founds no group meanwhile.
    assert!(nodes[2].terminate().await.success());
    until_log_says(&nodes[3], "to respond again").await;
    start(&mut nodes[2], &[OPTION, &ids[2]]).await;
    until_log_says(&nodes[2], "has another recovery_leader").await;
    nodes[3].kill();
    nodes[3].forget_option(OPTION);
    nodes[3].begin_start(1, &[OPTION, "nobody"]);
    assert!(!nodes[3].exit().await.success() && nodes[3].log().contains("is not the host ID"));
    nodes[3].forget_option(OPTION);
    nodes[3].start_again(1).await;
    restart(&mut nodes[3], &[OPTION, &ids[2]]).await;
    assert_recovered(&mut nodes).await;
    for names in [&[&*ids[0], "--ignore-dead-nodes", &ids[1]][..], &[&ids[1]]] {
        let remove = [&["removenode", "--force"], names].concat();
        nodes[2].nodetool(&remove).await.unwrap();
    }
    until_rows(&nodes[3], "SELECT peer FROM system.peers", 1).await;
    restart(&mut nodes[3], &[]).await;
    until_log_says(&nodes[3], "recovery_leader is ignored").await;
}

#[tokio::test]
async fn roles_grants_and_service_levels_outlive_the_majority() {
    let hash = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let options = [
        "--authenticator=PasswordAuthenticator",
        "--authorizer=CassandraAuthorizer",
        &hash,
    ];
    let mut nodes = cluster(&[1; 3], &options).await;
    let role = format!(
        "CREATE ROLE ann WITH LOGIN = true AND HASHED PASSWORD = '{}'",
        cheap_hash("ann")
    );
    let statements = [
        &role,
        "GRANT SELECT ON k.t TO ann",
        "CREATE SERVICE LEVEL gold",
        "ATTACH SERVICE LEVEL gold TO ann",
    ];
    execute(&nodes[2], &statements).await;
    nodes[..2].iter_mut().for_each(Node::kill);
    let dead = [0, 1].map(|node| nodes[node].address().ip().to_string());
    let dead = dead.join(",");
    let login = ["-u", SUPERUSER, "-pw", SUPERUSER];
    let command = [&login[..], &["recover", "--confirm-dead", &dead]].concat();
    nodes[2].nodetool(&command).await.unwrap();

    execute(&nodes[2], &[CREATE, "CREATE ROLE bob"]).await;
    until_rows(&nodes[2], "LIST ATTACHED SERVICE LEVEL OF ann", 1).await;
    let ann = Connection::open(nodes[2].address()).await.unwrap();
    let mut ann = ann.log_in("ann", "ann").await.unwrap();
    ann.query("SELECT p FROM k.t").await.unwrap();
    let refused = ann.query("SELECT p FROM k.after").await;
    assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::Unauthorized));
}

#[tokio::test]
async fn recovery_mode_serves_logins_and_data_and_refuses_changes() {
    let hash = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let node = &mut cluster(&[1], &["--authenticator=PasswordAuthenticator", &hash]).await[0];
    let role = format!(
        "CREATE ROLE ann WITH LOGIN = true AND HASHED PASSWORD = '{}'",
        cheap_hash("ann")
    );
    execute(node, &[&role, "CREATE SERVICE LEVEL gold"]).await;
    assert_invalid(node, "TRUNCATE system.topology", "only allowed in recovery").await;
    assert_invalid(
        node,
        "DELETE FROM system.topology WHERE key = 'topology'",
        "not user-modifiable",
    )
    .await;
    for key in ["auth_version", "raft_group0_id"] {
        assert_invalid(
            node,
            &ENTER.replace("group0_upgrade_state", key),
            "takes only",
        )
        .await;
    }
    assert_invalid(node, "TRUNCATE system.scylla_local", "takes only").await;
    execute(node, &[&ENTER.replace("'recovery'", "'garbage'")]).await;
    restart(node, &[]).await;
    until_log_says(node, "unknown group0_upgrade_state").await;
    until_log_says(node, "RECOVERY mode").await;
    let ann = Connection::open(node.address()).await.unwrap();
    let refused = ann.log_in("ann", "ann").await.unwrap().query(LEAVE).await;
    assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::Unauthorized));
    until_rows(node, "LIST ROLES", 2).await;
    until_rows(node, "LIST SERVICE LEVEL gold", 1).await;
    assert_eq!(
        texts(
            node,
            "SELECT value FROM system.scylla_local WHERE key = 'auth_version'"
        )
        .await,
        [["2"]]
    );
    for change in [
        CREATE,
        "CREATE ROLE bob",
        "DROP SERVICE LEVEL gold",
        "TRUNCATE k.t",
    ] {
        assert_invalid(node, change, "recovery mode").await;
    }
    execute(node, &["INSERT INTO k.t (p) VALUES (1)", LEAVE, CREATE]).await;
}

#[tokio::test]
async fn a_tablet_row_that_stops_the_start_is_repaired_offline() {
    let node = &mut cluster(&[1], &[]).await[0];
    execute(node, &["INSERT INTO k.t (p) VALUES (1)"]).await;
    let (workdir, id) = (node.workdir(), host_id(node).await);
    let local = |line: &str, expected: &str| {
        let mut command = Command::new(program());
        command
            .arg("local")
            .args(line.split(' '))
            .args(["--", "--workdir"])
            .arg(&workdir);
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(text.contains(expected), "{line}: {text}");
    };
    let edit = format!("edit tablet k.t {}", i64::MAX);
    local("tablets k.t", "cannot open the data directory");
    node.kill();
    local("tablets k.t", &format!("{} {id}:0", i64::MAX));
    local("tablets k.none", "there is no table");
    local(&format!("{edit} --delete"), "cannot start yet");
    assert!(!node.start_until_exit(1).await.success());
    local(
        &format!("{edit} --replicas {id}:7"),
        "no such node or shard",
    );
    local(
        &format!("{edit} --replicas {id}:0"),
        "starts in recovery mode",
    );
    // The option takes no cluster back before the upgrade.
    start(node, &["--consistent-cluster-management", "false"]).await;
    execute(node, &[LEAVE]).await;
    assert_invalid(node, CREATE, "recovery mode").await;
    node.nodetool(&["recover", "--confirm-dead"]).await.unwrap();
    until_state(node, POST_RAFT).await;
    execute(node, &[CREATE]).await;
    assert_eq!(keys(node, Consistency::One).await, [1].into());
}
