//! `kill -9` under writes to an indexed table: after each start, its indexes and its view give the rows of a scan.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use messina_tests::client::{ClientError, Connection};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

const CLIENTS: usize = 8;
const VALUES: usize = 5;

/// The node is killed after so many acknowledgments.
const STEP: usize = 400;

/// Each is made before one round, so the later ones are built from rows, and may be killed at it.
const DEFINITIONS: [&str; 3] = [
    "CREATE INDEX ON k.t (attached) USING 'sai'",
    "CREATE INDEX ON k.t (global)",
    "CREATE MATERIALIZED VIEW k.v AS SELECT * FROM k.t WHERE p IS NOT NULL AND c IS NOT NULL AND viewed IS NOT NULL PRIMARY KEY (viewed, p, c)",
];

/// Overwrites and deletes rows until the node dies.
async fn write(address: SocketAddr, client: usize, done: &watch::Sender<usize>) {
    let Ok(mut connection) = Connection::open(address).await else {
        return;
    };
    loop {
        let step = *done.borrow() * 7 + client;
        let (row, value) = (step % 97, step % VALUES);
        let statement = match step % 11 {
            0 => format!("DELETE FROM k.t WHERE p = {} AND c = {row}", row % 9),
            _ => format!(
                "INSERT INTO k.t (p, c, attached, global, viewed) VALUES ({}, {row}, {value}, {value}, {value})",
                row % 9
            ),
        };
        match connection.query(&statement).await {
            Ok(_) => done.send_modify(|done| *done += 1),
            Err(ClientError::Stream(_)) => return,
            Err(error) => panic!("{error}"),
        }
    }
}

async fn rows(connection: &mut Connection, select: &str) -> BTreeSet<Vec<Option<Vec<u8>>>> {
    connection
        .query(select)
        .await
        .unwrap()
        .cells()
        .into_iter()
        .collect()
}

#[tokio::test]
async fn indexes_and_views_survive_kill_9() {
    let mut node = Node::start(program(), 2, &crate::crash::ARGUMENTS).await;
    let mut connection = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (p int, c int, attached int, global int, viewed int, PRIMARY KEY (p, c))",
    ] {
        connection.query(statement).await.unwrap();
    }
    for (round, shards) in [1, 3, 2, 2].into_iter().enumerate() {
        if let Some(definition) = DEFINITIONS.get(round) {
            connection.query(definition).await.unwrap();
        }
        let (address, (done, mut progress)) = (node.address(), watch::channel(0));
        tokio::join!(
            join_all((0..CLIENTS).map(|client| write(address, client, &done))),
            async {
                drop(
                    timeout(HANG_TIMEOUT, progress.wait_for(|done| *done >= STEP))
                        .await
                        .unwrap()
                        .unwrap(),
                );
                node.kill();
            }
        );
        node.start_again(shards).await;
        connection = node.connect().await;
        let all = rows(&mut connection, "SELECT c, attached FROM k.t").await;
        assert!(all.len() > 50);
        for (table, column) in [("t", "attached"), ("t", "global"), ("v", "viewed")]
            .into_iter()
            .take(round + 1)
        {
            // The view updates of writes that were not acknowledged are applied after the start.
            let agreeing = async {
                loop {
                    let mut found = BTreeSet::new();
                    for value in 0..VALUES {
                        found.extend(
                            rows(
                                &mut connection,
                                &format!(
                                    "SELECT c, {column} FROM k.{table} WHERE {column} = {value}"
                                ),
                            )
                            .await,
                        );
                    }
                    if found == all {
                        return;
                    }
                    assert_ne!(column, "attached", "postings are atomic with their rows");
                    sleep(Duration::from_millis(50)).await;
                }
            };
            assert!(
                timeout(HANG_TIMEOUT, agreeing).await.is_ok(),
                "{column} differs from a scan in round {round}"
            );
        }
    }
}
