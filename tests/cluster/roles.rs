//! The import of Cassandra's roles, and the upgrade of roles from version 1, through nodetool and REST.

use std::time::Duration;

use messina_tests::client::Connection;
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};

use crate::cluster::recovery::{ENTER, assert_invalid, execute, restart};
use crate::cluster::{OPTIONS, cluster, texts, until_all_are_up, until_rows};

const LOGINS: [&str; 2] = [
    "--authenticator=PasswordAuthenticator",
    "--authorizer=CassandraAuthorizer",
];
const UPGRADE: &str = "/storage_service/raft_topology/upgrade";

/// Written by `COPY TO` from Apache Cassandra 5.0.8.
const DUMP: [(&str, &str); 3] = [
    (
        "roles (role, can_login, is_superuser, member_of, salted_hash)",
        include_str!("cassandra_roles/roles.csv"),
    ),
    (
        "role_members (role, member)",
        include_str!("cassandra_roles/role_members.csv"),
    ),
    (
        "role_permissions (role, resource, permissions)",
        include_str!("cassandra_roles/role_permissions.csv"),
    ),
];

/// What `LIST ALL PERMISSIONS OF ann` has shown there.
const PERMISSIONS_OF_ANN: [&str; 6] = [
    "ann <all roles> DESCRIBE",
    "readers <all functions> EXECUTE",
    "readers <all mbeans> SELECT",
    "readers <keyspace shop> SELECT",
    "writers <all tables in shop> ALTER",
    "writers <table shop.orders> MODIFY",
];

/// A line of the dump as CQL literals.
fn literals(line: &str) -> String {
    let mut is_quoted = false;
    let fields = line.split(|sign| {
        is_quoted ^= sign == '"';
        sign == ',' && !is_quoted
    });
    let literals = fields.map(|field| match field.trim_matches('"') {
        "" => "null".to_owned(),
        same if same.starts_with('{') || ["True", "False"].contains(&same) => same.to_owned(),
        text => format!("'{}'", text.replace('\'', "''")),
    });
    Vec::from_iter(literals).join(", ")
}

async fn import(node: &Node, flags: &[&str]) -> Result<String, String> {
    let command = ["-u", "cassandra", "-pw", "cassandra", "importroles"];
    node.nodetool(&[&command, flags].concat()).await
}

#[tokio::test]
async fn a_dump_of_cassandra_keeps_its_passwords_and_permissions() {
    let node = &mut cluster(&[1], &LOGINS).await[0];
    let mut client = node.connect().await;
    // Or cqlsh's COPY fails.
    let select = "replication FROM system_schema.keyspaces WHERE keyspace_name = 'system_auth'";
    let keyspace = crate::cluster::virtual_tables::select(&mut client, select, None).await;
    assert!(keyspace[0].to_string().contains("SimpleStrategy"));
    for (table, lines) in DUMP {
        for line in lines.lines() {
            client
                .query(&format!(
                    "INSERT INTO system_auth.{table} VALUES ({})",
                    literals(line)
                ))
                .await
                .unwrap();
        }
    }
    let refusal = import(node, &[]).await.unwrap_err();
    assert!(
        refusal.contains("<table shop.orders> doesn't exist"),
        "{refusal}"
    );
    let preview = import(node, &["--dry-run", "--skip-invalid"])
        .await
        .unwrap();
    assert!(
        preview.starts_with("Would import 5 roles") && preview.contains("left out: 6"),
        "{preview}"
    );
    for definition in [
        "CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE shop.orders (id int PRIMARY KEY)",
    ] {
        client.query(definition).await.unwrap();
    }
    assert_eq!(
        import(node, &[]).await.unwrap().trim(),
        "Imported 5 roles, 3 memberships, 10 grants, 0 attributes and 0 service levels.\n\
         Existing roles keep their password, LOGIN and SUPERUSER: cassandra"
    );
    node.kill();
    node.start_again(1).await;

    let log_in = async |role, password| {
        Connection::open(node.address())
            .await
            .unwrap()
            .log_in(role, password)
            .await
            .unwrap()
    };
    let (mut ann, mut reader) = (
        log_in("ann", "ann").await,
        log_in("Zoë, O'Neil", "pässword").await,
    );
    let insert = "INSERT INTO shop.orders (id) VALUES (1)";
    ann.query(insert).await.unwrap();
    reader.query(insert).await.unwrap_err();
    assert_eq!(
        reader
            .query("SELECT * FROM shop.orders")
            .await
            .unwrap()
            .cells()
            .len(),
        1
    );
    let rows = ann
        .query("LIST ALL PERMISSIONS OF ann")
        .await
        .unwrap()
        .cells();
    let mut listed = Vec::from_iter(rows.into_iter().map(|row| {
        String::from_utf8(Vec::from_iter(row.into_iter().skip(1).flatten()).join(&b' ')).unwrap()
    }));
    listed.sort();
    assert_eq!(listed, PERMISSIONS_OF_ANN);
}

#[tokio::test]
async fn the_upgrade_fails_in_time_without_a_quorum_and_ends_with_all_nodes() {
    let off = ["--consistent-cluster-management", "false"];
    let mut nodes =
        Node::start_cluster(program(), &[1, 1], &[&OPTIONS[..], &LOGINS, &off].concat()).await;
    nodes[0]
        .connect()
        .await
        .query("CREATE SERVICE LEVEL quick")
        .await
        .unwrap();
    for node in &mut nodes {
        node.forget_option(off[0]);
        node.kill();
    }
    nodes[1].start_again(1).await;
    let post = async |node: &Node, path| node.api("POST", path).await.unwrap();
    assert_eq!(
        post(
            &nodes[1],
            "/v2/config/group0_raft_op_timeout_in_ms?value=1000"
        )
        .await
        .0,
        200
    );
    let (status, text) = post(&nodes[1], UPGRADE).await;
    assert!(
        status == 500 && text.contains("timed out, there is no raft quorum"),
        "{status} {text}"
    );
    nodes[1].until_api_says(UPGRADE, "\"not_upgraded\"").await;

    nodes[0].start_again(1).await;
    until_all_are_up(&nodes).await;
    // It is refused until the upgrade onto group 0 has finished.
    let begin = async {
        while post(&nodes[0], UPGRADE).await.0 != 200 {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(HANG_TIMEOUT, begin).await.unwrap();
    for node in &nodes {
        node.until_api_says(UPGRADE, "\"done\"").await;
        let levels = node
            .connect()
            .await
            .query("SELECT * FROM system.service_levels_v2")
            .await;
        assert_eq!(levels.unwrap().cells().len(), 1);
    }

    // Recovery mode stays at version 2, which alone has these rows.
    let node = &mut nodes[0];
    execute(
        node,
        &["CREATE ROLE late", "CREATE SERVICE LEVEL late", ENTER],
    )
    .await;
    restart(node, &[]).await;
    until_rows(node, "LIST ROLES OF late", 1).await;
    until_rows(node, "LIST SERVICE LEVEL late", 1).await;
    let version = "SELECT value FROM system.scylla_local WHERE key = 'auth_version'";
    assert_eq!(texts(node, version).await, [["2"]]);
    assert_invalid(node, "DROP ROLE late", "recovery mode").await;
}
