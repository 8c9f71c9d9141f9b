//! A node that was away does not spoil what others know: reads at QUORUM find what lives, and soon.

use std::time::Duration;

use cql_protocol::OutgoingParameters;
use cql_types::Consistency;
use node_env::files::Crash;
use tokio::time::{Instant, sleep};

use super::{HEAL_TIMEOUT, Member, cluster, isolate};
use crate::machine::{Client, run};

/// Rows that were deleted while one node was away.
const DELETED: usize = 600;

/// Values of a row that fits into no page, and their bytes.
const VALUES: usize = 40;
const LONG: usize = 20_000;

/// A few questions to another node take less, and one for each deleted row takes more.
const SOON: Duration = Duration::from_millis(100);

/// Runs a statement at QUORUM; gives the cells.
async fn request(client: &mut Client, statement: &str) -> Vec<Vec<Option<Vec<u8>>>> {
    let parameters = OutgoingParameters::new(Consistency::Quorum);
    let response = client.query_with(statement, &parameters).await.unwrap();
    response.cells()
}

async fn run_scenario(seed: u64) {
    let tables = [
        "CREATE TABLE k.repaired (p int, c int, v map<int, text>, PRIMARY KEY (p, c))",
        "CREATE TABLE k.left (p int, c int, v map<int, text>, PRIMARY KEY (p, c)) WITH read_repair = 'NONE'",
    ];
    let (network, members) = cluster(seed, &tables).await;
    members[0].set_hints(|hints| hints.window = Duration::ZERO);
    let mut first = members[0].node.connect(0).await.unwrap();
    for table in ["repaired", "left"] {
        for row in 0..=DELETED {
            let insert = format!("INSERT INTO k.{table} (p, c, v) VALUES (1, {row}, {{1: 'v'}})");
            request(&mut first, &insert).await;
        }
    }
    sleep(HEAL_TIMEOUT).await;
    isolate(&network, 3);
    sleep(HEAL_TIMEOUT).await;
    for table in ["repaired", "left"] {
        let delete = format!("DELETE FROM k.{table} WHERE p = 1 AND c < {DELETED}");
        request(&mut first, &delete).await;
    }
    let long = "l".repeat(LONG);
    for table in ["repaired", "left"] {
        for value in 0..VALUES {
            let add =
                format!("UPDATE k.{table} SET v = v + {{{value}: '{long}'}} WHERE p = 2 AND c = 0");
            request(&mut first, &add).await;
        }
    }
    // Nothing is on its way to it any more.
    sleep(HEAL_TIMEOUT).await;
    network.heal();
    isolate(&network, 2);
    sleep(HEAL_TIMEOUT).await;
    let mut third = members[2].node.connect(0).await.unwrap();
    for table in ["left", "repaired"] {
        let begun = Instant::now();
        let rows = request(
            &mut third,
            &format!("SELECT c FROM k.{table} WHERE p = 1 LIMIT 1"),
        )
        .await;
        let last = i32::try_from(DELETED).unwrap().to_be_bytes().to_vec();
        assert_eq!(rows, [[Some(last)]], "seed {seed}, {table}");
        let taken = begun.elapsed();
        assert!(taken < SOON, "seed {seed}, {table}: {taken:?}");
        let rows = request(&mut third, &format!("SELECT v FROM k.{table} WHERE p = 2")).await;
        let bytes = rows[0][0].as_ref().map_or(0, Vec::len);
        assert!(bytes > VALUES * LONG, "seed {seed}, {table}: {bytes} bytes");
    }
    assert_eq!(members[2].keys("k.repaired").await, [1, 2]);
}

#[test]
fn a_node_that_was_away_hides_nothing() {
    for seed in crate::seeds(1) {
        run(seed, run_scenario(seed));
    }
}

#[test]
fn a_node_that_is_back_is_reached_at_once() {
    for seed in crate::seeds(3) {
        run(seed, async {
            let (_network, mut members) =
                cluster(seed, &["CREATE TABLE k.t (p int PRIMARY KEY)"]).await;
            let mut last = members.pop().unwrap();
            last.machine
                .crash(Some(last.node), Crash::Process, seed)
                .await;
            // Without hints every write tries to reach it, so the link rests as long as it can.
            members[1].set_hints(|hints| hints.window = Duration::ZERO);
            for key in 0..60 {
                members[1]
                    .insert(Consistency::Quorum, "k.t", key)
                    .await
                    .unwrap();
                sleep(SOON).await;
            }
            let _back = Member::start(last.number, last.machine).await;
            sleep(SOON).await;
            members[1].insert(Consistency::All, "k.t", 0).await.unwrap();
        });
    }
}
