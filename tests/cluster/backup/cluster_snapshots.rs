//! `nodetool cluster snapshot` and its relatives, and what the commands for one node say of a snapshot.

use std::path::Path;

use messina_tests::client::{SUPERUSER, cheap_hash};
use messina_tests::node::Node;
use messina_tests::program;

use super::{KEYSPACE, count, cql, inject, messina, refused, with_rows};
use crate::cluster::OPTIONS;

#[tokio::test]
async fn one_command_reaches_all_nodes_and_names_those_that_fail() {
    let options = [&OPTIONS[..], &["--num-tokens", "2"]].concat();
    let mut nodes = Node::start_cluster(program(), &[1, 1, 1], &options).await;
    let rows = String::from_iter((0..20).map(|p| format!("\nINSERT INTO k.t (p) VALUES ({p})")));
    let script = format!("{KEYSPACE}\nCREATE TABLE k.t (p int PRIMARY KEY){rows}");
    cql(&nodes[0], &script).await;
    let taken = messina(&nodes[1], "nodetool cluster snapshot -t monday").await;
    assert_eq!(taken.unwrap(), "Took snapshot monday on 3 of 3 nodes.\n");
    messina(&nodes[0], "restore --snapshot monday --as copy")
        .await
        .unwrap();
    assert_eq!(count(&nodes[0], "copy.t").await, 20);
    refused(
        &nodes[0],
        "nodetool cluster snapshot nope",
        "no user keyspace",
    )
    .await;

    // Without `cluster`, a command is for one node.
    messina(&nodes[2], "nodetool snapshot -t own k")
        .await
        .unwrap();
    let third = nodes[2].address().ip();
    let exists = format!("already exists on {third}, so none was taken");
    refused(&nodes[0], "nodetool cluster snapshot -t own", &exists).await;
    let listed = messina(&nodes[0], "nodetool cluster listsnapshots").await;
    let listed = listed.unwrap();
    let shares = listed.lines().skip(2).filter_map(|line| {
        let mut words = line.split_whitespace();
        Some((words.next()?, words.nth(2)?))
    });
    let shares = Vec::from_iter(shares.take(2));
    assert_eq!(shares, [("monday", "3/3"), ("own", "1/3")], "{listed}");

    inject(&nodes[1], "snapshot_before_write").await;
    nodes[2].terminate().await;
    let second = nodes[1].address().ip();
    let error = messina(&nodes[0], "nodetool cluster snapshot -t tuesday k").await;
    let error = error.unwrap_err();
    for part in [
        "1 of 3 nodes",
        &format!("{second}: "),
        &format!("{third}: "),
    ] {
        assert!(error.contains(part), "{error}");
    }
    for command in ["listsnapshots", "clearsnapshot --all"] {
        let line = format!("nodetool cluster {command}");
        refused(&nodes[0], &line, &format!("{third}: ")).await;
    }
    for node in &nodes[..2] {
        assert_eq!(count(node, "system.snapshots").await, 0);
    }
}

#[tokio::test]
async fn the_login_of_a_superuser_at_one_node_reaches_all_nodes() {
    let password = format!("--auth-superuser-salted-password={}", cheap_hash(SUPERUSER));
    let logins = ["--authenticator=PasswordAuthenticator", &password];
    let nodes = Node::start_cluster(program(), &[1, 1], &[&OPTIONS[..], &logins].concat()).await;
    let role = format!(
        "CREATE ROLE r WITH LOGIN = true AND HASHED PASSWORD = '{}'",
        cheap_hash("r")
    );
    let script = format!("{KEYSPACE}\nCREATE TABLE k.t (p int PRIMARY KEY)\n{role}");
    cql(&nodes[0], &script).await;
    for (command, before, after) in [
        ("snapshot -t one", 0, 1),
        ("listsnapshots", 1, 1),
        ("clearsnapshot -t one", 1, 0),
    ] {
        let line = |login: &str| format!("nodetool{login} cluster {command}");
        if before != after {
            refused(&nodes[0], &line(""), "--token-file").await;
            refused(&nodes[0], &line(" -u r -pw r"), "superuser").await;
        }
        assert_eq!(count(&nodes[1], "system.snapshots").await, before);
        let login = format!(" -u {SUPERUSER} -pw {SUPERUSER}");
        let output = messina(&nodes[0], &line(&login)).await.unwrap();
        assert!(before != after || output.contains("2/2"), "{output}");
        for node in &nodes {
            assert_eq!(count(node, "system.snapshots").await, after);
        }
    }
}

#[tokio::test]
async fn a_snapshot_has_a_real_directory_and_unflushed_rows_have_a_size() {
    let node = with_rows(&[]).await;
    // Its rows share a block with those of the other table.
    let script = "
        CREATE TABLE k.u (p int PRIMARY KEY)
        INSERT INTO k.u (p) VALUES (1)
        DROP TABLE k.t
        DROP TABLE k.u";
    cql(&node, script).await;
    let listed = messina(&node, "nodetool listsnapshots").await.unwrap();
    assert_eq!(listed.matches("\ndropped-").count(), 2, "{listed}");
    assert!(!listed.contains(" 0 bytes"), "{listed}");

    cql(&node, "CREATE TABLE k.v (p int PRIMARY KEY)").await;
    let taken = messina(&node, "nodetool snapshot -t one").await.unwrap();
    assert_eq!(taken, "Snapshot directory: one\n");
    let taken = messina(&node, "nodetool --json snapshot -t two").await;
    let taken: serde_json::Value = serde_json::from_str(&taken.unwrap()).unwrap();
    assert!(Path::new(taken["directory"].as_str().unwrap()).is_dir());
}
