//! `kill -9` under conditional writes and counter updates: no acknowledged one is lost, and none is applied twice.

use std::net::SocketAddr;

use futures_util::future::join_all;
use messina_tests::client::{ClientError, Connection};
use messina_tests::node::Node;
use messina_tests::{HANG_TIMEOUT, program};
use rstest::rstest;
use tokio::sync::watch;
use tokio::time::timeout;

/// The shards of each start.
const SHARDS: [u32; 4] = [2, 1, 3, 2];

const CLIENTS: usize = 8;

/// The node is killed after so many acknowledgments.
const STEP: usize = 200;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Conditional,
    Counter,
}

impl Kind {
    fn columns(self) -> &'static str {
        match self {
            Self::Conditional => "n bigint",
            Self::Counter => "n counter",
        }
    }

    /// Takes a client's number from `old` to the next.
    fn increment(self, client: usize, old: i64) -> String {
        let (new, row) = (
            old + 1,
            format!("WHERE p = {} AND c = {client}", client / 2),
        );
        match (self, old) {
            (Self::Counter, _) => format!("UPDATE k.t SET n = n + 1 {row}"),
            (Self::Conditional, 0) => format!("UPDATE k.t SET n = 1 {row} IF n = null"),
            (Self::Conditional, _) => format!("UPDATE k.t SET n = {new} {row} IF n = {old}"),
        }
    }
}

/// Counts up until the node dies; gives the last number that was acknowledged.
async fn count(
    kind: Kind,
    address: SocketAddr,
    client: usize,
    mut number: i64,
    done: &watch::Sender<usize>,
) -> i64 {
    let Ok(mut connection) = Connection::open(address).await else {
        return number;
    };
    loop {
        match connection.query(&kind.increment(client, number)).await {
            Ok(response) => assert!(
                response.cells().iter().all(|row| row[0] == Some(vec![1])),
                "{response:?}"
            ),
            Err(ClientError::Stream(_)) => return number,
            Err(error) => panic!("{error}"),
        }
        number += 1;
        done.send_modify(|done| *done += 1);
    }
}

#[rstest]
#[case(Kind::Conditional, "batch")]
#[case(Kind::Conditional, "periodic")]
#[case(Kind::Counter, "batch")]
#[tokio::test]
async fn updates_survive_kill_9(#[case] kind: Kind, #[case] sync: &str) {
    let arguments = [&crate::crash::ARGUMENTS[..], &["--commitlog-sync", sync]].concat();
    let mut node = Node::start(program(), SHARDS[0], &arguments).await;
    let mut connection = node.connect().await;
    for statement in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        &format!(
            "CREATE TABLE k.t (p int, c int, {}, PRIMARY KEY (p, c))",
            kind.columns()
        ),
    ] {
        connection.query(statement).await.unwrap();
    }
    let mut numbers = [0; CLIENTS];
    for shards in &SHARDS[1..] {
        let (address, (done, mut progress)) = (node.address(), watch::channel(0));
        let clients =
            (0..CLIENTS).map(|client| count(kind, address, client, numbers[client], &done));
        let (acknowledged, ()) = tokio::join!(join_all(clients), async {
            let enough = timeout(HANG_TIMEOUT, progress.wait_for(|done| *done >= STEP));
            drop(enough.await.unwrap().unwrap());
            node.kill();
        });
        node.start_again(*shards).await;
        let mut connection = node.connect().await;
        for (client, least) in acknowledged.into_iter().enumerate() {
            let select = format!(
                "SELECT n FROM k.t WHERE p = {} AND c = {client}",
                client / 2
            );
            let cell = connection
                .query(&select)
                .await
                .unwrap()
                .cells()
                .concat()
                .pop()
                .flatten();
            numbers[client] = cell.map_or(0, |cell| i64::from_be_bytes(cell.try_into().unwrap()));
            // One update was in flight.
            assert!(
                (least..=least + 1).contains(&numbers[client]),
                "client {client}: {least} became {}",
                numbers[client]
            );
        }
    }
}
