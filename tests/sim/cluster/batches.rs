//! A logged batch over several nodes is written whole or not at all, also if its coordinator never comes back.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::{ErrorKind, WriteType};
use cql_types::Consistency::{One, Quorum};
use messina_tests::client::ClientError;
use node_env::files::Crash;
use node_env::injection::Action;
use node_env::{Rng as _, SeededRng};
use tokio::time::{sleep, timeout};

use super::{HEALING, cluster, cluster_of, disturb, mend, nodes_of};
use crate::machine::run;

const ROWS: usize = 12;

/// Two rounds of replays.
const REPLAYED: Duration = Duration::from_secs(125);

/// Two replicas, so that no node has all of a batch.
const PAIRS: [&str; 2] = [
    "CREATE KEYSPACE pairs WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2}",
    "CREATE TABLE pairs.t (p int PRIMARY KEY)",
];

/// The batch of that number, which writes its own keys to each table.
fn batch(number: usize, tables: &[&str]) -> String {
    let keys = number * ROWS..(number + 1) * ROWS;
    let inserts = keys.flat_map(|key| {
        tables
            .iter()
            .map(move |table| format!("INSERT INTO {table} (p) VALUES ({key});"))
    });
    format!("BEGIN BATCH {} APPLY BATCH", String::from_iter(inserts))
}

/// How many rows the others have in the end, if the coordinator dies for good when its batch has reached some of them.
async fn written_without_coordinator(is_replayed: bool) -> BTreeSet<usize> {
    let (_network, mut members) = cluster(1, &PAIRS).await;
    let mut first = members.remove(0);
    members[0].inject("rpc_receive_write", Action::Fail);
    first.inject("rpc_send_hints", Action::Fail);
    first
        .ask(Quorum, &batch(0, &["pairs.t"]))
        .await
        .unwrap_err();
    first
        .machine
        .crash(Some(first.node), Crash::Process, 1)
        .await;
    members[0].end_injections();
    if !is_replayed {
        members[1].inject("skip_batch_replay", Action::Fail);
    }
    sleep(REPLAYED).await;
    BTreeSet::from([
        members[0].keys("pairs.t").await.len(),
        members[1].keys("pairs.t").await.len(),
    ])
}

#[test]
fn others_finish_the_batch_of_a_coordinator_that_is_gone() {
    let whole = BTreeSet::from([ROWS]);
    assert_eq!(run(1, written_without_coordinator(true)), whole);
    assert_ne!(run(1, written_without_coordinator(false)), whole);
}

#[test]
fn a_replay_leaves_out_what_was_dropped_or_truncated() {
    run(1, async {
        let tables = ["k.t", "k.dropped", "k.emptied"];
        let definitions = tables.map(|table| format!("CREATE TABLE {table} (p int PRIMARY KEY)"));
        let (_network, members) = cluster(1, &definitions.each_ref().map(String::as_str)).await;
        members[0].inject("batch_logged", Action::Fail);
        members[0]
            .ask(Quorum, &batch(0, &tables))
            .await
            .unwrap_err();
        members[0].ask(One, "DROP TABLE k.dropped").await.unwrap();
        members[0].ask(One, "TRUNCATE k.emptied").await.unwrap();
        for (member, entries) in members.iter().zip([0, 1, 1]) {
            assert_eq!(member.own_rows("batchlog_v2").await, entries);
        }
        sleep(REPLAYED).await;
        for member in &members {
            assert_eq!(member.keys("k.t").await.len(), ROWS);
            assert_eq!(member.keys("k.emptied").await.len(), 0);
            assert_eq!(member.own_rows("batchlog_v2").await, 0);
        }
    });
}

/// Drivers send a batch again after this one timeout.
#[test]
fn an_entry_that_nobody_confirms_is_a_timeout_of_the_batch_log() {
    run(1, async {
        let (_network, members) = cluster(1, &PAIRS).await;
        for keeper in &members[1..] {
            keeper.inject("rpc_receive_write", Action::Delay(HEALING));
        }
        let Err(ClientError::Refused(refusal)) = members[0].ask(One, &batch(0, &["pairs.t"])).await
        else {
            panic!("it is not refused");
        };
        assert!(
            matches!(
                refusal.error.kind,
                ErrorKind::WriteTimeout {
                    write_type: WriteType::BatchLog,
                    ..
                }
            ),
            "{refusal:?}"
        );
    });
}

async fn play(seed: u64) {
    let mut chance = SeededRng::new(seed).fork("batches");
    let (network, mut members) = cluster_of(nodes_of(seed), seed, &PAIRS).await;
    let mut acknowledged = Vec::new();
    for number in 0..20 {
        match chance.below(4) {
            0 => disturb(&network, nodes_of(seed), &mut chance),
            1 => mend(&network),
            _ => sleep(Duration::from_millis(chance.below(2_000))).await,
        }
        let member = members.remove(chance.index(members.len()));
        let life = if chance.one_in(4) {
            Duration::from_millis(chance.below(20))
        } else {
            HEALING
        };
        let answer = timeout(life, member.ask(Quorum, &batch(number, &["pairs.t"]))).await;
        acknowledged.push(matches!(answer, Ok(Ok(_))));
        members.push(if answer.is_ok() {
            member
        } else {
            member.crash_and_start(&mut chance).await
        });
    }
    mend(&network);
    sleep(REPLAYED).await;
    let keys = members[0].keys("pairs.t").await;
    for member in &members {
        assert_eq!(member.keys("pairs.t").await, keys, "seed {seed}");
        assert_eq!(member.own_rows("batchlog_v2").await, 0, "seed {seed}");
    }
    for (number, is_acknowledged) in acknowledged.into_iter().enumerate() {
        let rows = keys
            .iter()
            .filter(|key| key.unsigned_abs() as usize / ROWS == number)
            .count();
        assert!(
            rows == ROWS || rows == 0 && !is_acknowledged,
            "seed {seed}: batch {number} has {rows} rows"
        );
    }
}

#[test]
fn batches_are_whole_whatever_breaks() {
    for seed in crate::seeds(3) {
        run(seed, play(seed));
    }
}
