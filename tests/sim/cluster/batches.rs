//! A logged batch over several nodes is written whole or not at all, also if its coordinator never comes back.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::{ErrorCode, ErrorKind, WriteType};
use cql_types::Consistency::{All, One, Quorum};
use messina_tests::client::ClientError;
use node_env::files::Crash;
use node_env::injection::Action;
use tokio::time::sleep;

use super::hints::are_delivered;
use super::{HEAL_TIMEOUT, cluster};
use crate::cluster::Member;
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
        .request(Quorum, &batch(0, &["pairs.t"]))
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
            .request(Quorum, &batch(0, &tables))
            .await
            .unwrap_err();
        members[0]
            .request(One, "DROP TABLE k.dropped")
            .await
            .unwrap();
        members[0].request(One, "TRUNCATE k.emptied").await.unwrap();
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

/// The truncation comes from a clock that is ahead, so the entry of the batch looks older.
#[test]
fn a_batch_right_behind_a_truncation_is_finished() {
    run(1, async {
        let (_network, members) = cluster(1, &["CREATE TABLE k.t (p int PRIMARY KEY)"]).await;
        let (first, batch) = (&members[0], batch(0, &["k.t"]));
        first.inject("batch_logged", Action::Fail);
        for member in &members[1..] {
            member.machine.sim.clock.jump_wall_micros(500_000);
            member.node.shared.env.clock.follow_wall();
        }
        members[1].request(One, "TRUNCATE k.t").await.unwrap();
        first.request(Quorum, &batch).await.unwrap_err();
        let state = first.node.shared.published.load();
        let truncation = state.truncation(state.schema.table("k", "t").unwrap().id);
        assert!(first.node.shared.env.clock.newest_time() < truncation);
        assert_eq!(first.keys("k.t").await.len(), 0);
        sleep(REPLAYED).await;
        for member in &members {
            assert_eq!(member.keys("k.t").await.len(), ROWS);
        }
    });
}

/// The id of a table says nothing of when it was made, if a client has given it.
#[test]
fn a_dropped_table_with_an_id_from_the_future_holds_up_no_batch() {
    run(1, async {
        let definitions = [
            "CREATE TABLE k.t (p int PRIMARY KEY)",
            "CREATE TABLE k.given (p int PRIMARY KEY) WITH ID = 00000000-0000-1fff-8000-000000000001",
        ];
        let (_network, members) = cluster(1, &definitions).await;
        members[0].inject("batch_logged", Action::Fail);
        let batch = batch(0, &["k.t", "k.given"]);
        members[0].request(One, &batch).await.unwrap_err();
        members[0].request(One, "DROP TABLE k.given").await.unwrap();
        sleep(REPLAYED).await;
        for member in &members {
            assert_eq!(member.keys("k.t").await.len(), ROWS);
            assert_eq!(member.own_rows("batchlog_v2").await, 0);
        }
    });
}

/// It would take the table for a dropped one, and finish the batch without it.
#[test]
fn a_node_keeps_no_entry_with_a_table_that_it_has_yet_to_hear_of() {
    run(1, async {
        let (_network, members) = cluster(1, &[]).await;
        members[2].inject("rpc_receive_group0", Action::Fail);
        let create = "CREATE TABLE k.t (p int PRIMARY KEY)";
        members[0].request(One, create).await.unwrap();
        members[0].inject("batch_logged", Action::Fail);
        members[0]
            .request(One, &batch(0, &["k.t"]))
            .await
            .unwrap_err();
        sleep(HEAL_TIMEOUT).await;
        for (member, entries) in members.iter().zip([0, 1, 0]) {
            assert_eq!(member.own_rows("batchlog_v2").await, entries);
        }
    });
}

/// Drivers send a batch again after this one timeout.
#[test]
fn an_entry_that_nobody_confirms_is_a_timeout_of_the_batch_log() {
    run(1, async {
        let (_network, members) = cluster(1, &PAIRS).await;
        for keeper in &members[1..] {
            keeper.inject("rpc_receive_write", Action::Delay(HEAL_TIMEOUT));
        }
        let Err(ClientError::Server(rejection)) =
            members[0].request(One, &batch(0, &["pairs.t"])).await
        else {
            panic!("it is not refused");
        };
        assert!(
            matches!(
                rejection.error.kind,
                ErrorKind::WriteTimeout {
                    write_type: WriteType::BatchLog,
                    ..
                }
            ),
            "{rejection:?}"
        );
    });
}

const CLUSTERED: &str = "CREATE TABLE k.t (p int, c int, v text, PRIMARY KEY (p, c))";

/// A logged batch of three rows in one partition.
fn partition_batch(p: i32, value: &str) -> String {
    let insert = |c: i32| format!("INSERT INTO k.t (p, c, v) VALUES ({p}, {c}, '{value}');");
    let inserts = String::from_iter((0..3).map(insert));
    format!("BEGIN BATCH {inserts} APPLY BATCH")
}

/// Several hints could be delivered apart, and no batchlog entry would complete them.
#[test]
fn a_batch_for_one_partition_is_one_hint() {
    run(1, async {
        let (_network, members) = cluster(1, &[CLUSTERED]).await;
        members[2].inject("rpc_receive_write", Action::Fail);
        members[0]
            .request(Quorum, &partition_batch(1, ""))
            .await
            .unwrap();
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(members[0].counters().hints_written.get(), 1);
        members[2].end_injections();
        assert!(are_delivered(&members[0]).await);
        assert_eq!(members[2].keys("k.t").await, [1; 3]);
    });
}

/// Each row would fit into a frame, and no batchlog checks their sum.
#[test]
fn a_batch_for_one_partition_that_exceeds_a_frame_is_rejected_whole() {
    run(1, async {
        let (_network, members) = cluster(1, &[CLUSTERED]).await;
        let value = "x".repeat(members[0].machine.options.storage.log.body_max() * 2 / 5);
        let batch = partition_batch(1, &value);
        let error = members[0].request(One, &batch).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::Invalid), "{error}");
        sleep(HEAL_TIMEOUT).await;
        for member in &members {
            assert_eq!(member.keys("k.t").await, [0; 0]);
        }
    });
}

/// The timeout must not have the type `BATCH`, which tells a client that the batch will be replayed.
#[test]
fn a_batch_for_one_partition_has_no_entry_and_times_out_as_a_simple_write() {
    run(1, async {
        let (_network, members) = cluster(1, &[CLUSTERED]).await;
        members[0].inject("batch_logged", Action::Fail);
        members[0]
            .request(All, &partition_batch(1, ""))
            .await
            .unwrap();
        for member in &members {
            assert_eq!(member.keys("k.t").await, [1; 3]);
            assert_eq!(member.own_rows("batchlog_v2").await, 0);
        }

        for replica in &members[1..] {
            replica.inject("rpc_receive_write", Action::Delay(HEAL_TIMEOUT));
        }
        let Err(ClientError::Server(rejection)) =
            members[0].request(All, &partition_batch(2, "")).await
        else {
            panic!("the batch has not timed out");
        };
        assert!(
            matches!(
                rejection.error.kind,
                ErrorKind::WriteTimeout {
                    write_type: WriteType::Simple,
                    ..
                }
            ),
            "{rejection:?}"
        );
    });
}

/// The stages of the entries that a node has.
async fn stages(member: &Member) -> Vec<i32> {
    member
        .request(One, "SELECT CAST(stage AS int) FROM system.batchlog_v2")
        .await
        .unwrap()
}

#[test]
fn the_clean_up_spares_entries_that_are_young_have_failed_or_came_late() {
    run(1, async {
        let (_network, members) = cluster(1, &PAIRS).await;
        members[0].inject("batch_logged", Action::Fail);
        let leave = async |number| {
            members[0]
                .request(One, &batch(number, &["pairs.t"]))
                .await
                .unwrap_err()
        };
        members[1..]
            .iter()
            .for_each(|keeper| keeper.inject("storage_proxy_fail_replay_batch", Action::Fail));
        leave(0).await;
        sleep(Duration::from_secs(55)).await;
        leave(1).await;
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(stages(&members[1]).await, [0, 1]);

        // To the keepers, the clock of the coordinator is an hour behind, where they have cleaned up. It does not learn of that.
        members[0].inject("rpc_send_alive", Action::Fail);
        sleep(HEAL_TIMEOUT).await;
        for keeper in &members[1..] {
            keeper.machine.sim.clock.jump_wall_micros(3_600_000_000);
            keeper.node.shared.env.clock.trust_wall();
        }
        sleep(REPLAYED).await;
        leave(2).await;
        sleep(HEAL_TIMEOUT).await;
        assert_eq!(stages(&members[1]).await, [1, 1, 1]);

        members[0].machine.sim.clock.jump_wall_micros(3_600_000_000);
        members.iter().for_each(Member::end_injections);
        sleep(REPLAYED).await;
        assert_eq!(members[0].keys("pairs.t").await.len(), 3 * ROWS);
        assert_eq!(stages(&members[1]).await, [0; 0]);
    });
}

/// `MESSINA_SIM_BATCHES` asks for another number of them.
#[test]
#[expect(clippy::disallowed_methods, reason = "it prints what rounds cost")]
fn a_replay_does_not_read_the_batches_of_the_past() {
    run(1, async {
        let (_network, members) = cluster(1, &PAIRS).await;
        let count = crate::number("MESSINA_SIM_BATCHES").unwrap_or(100);
        for _ in 0..count {
            members[0].request(One, "BEGIN BATCH INSERT INTO pairs.t (p) VALUES (1); INSERT INTO pairs.t (p) VALUES (2) APPLY BATCH").await.unwrap();
        }
        sleep(REPLAYED).await;
        let visited = &members[1].counters().batch_rows_visited;
        let (before, began) = (visited.get(), std::time::Instant::now());
        sleep(REPLAYED).await;
        println!(
            "{count} batches: {before} rows visited, then two rounds in {:?}",
            began.elapsed()
        );
        assert!(before > 0);
        assert_eq!((visited.get(), stages(&members[1]).await), (before, vec![]));
    });
}
