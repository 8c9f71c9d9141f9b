//! The replay of entries in the first format, and of very large ones.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::One;
use node_env::SeededRng;
use node_env::injection::{Action, Parameters, Times};
use node_storage::LogOptions;
use tokio::time::sleep;

use super::{Member, cluster_with};
use crate::machine::run;

pub(super) const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY)";

/// A little more than the time between two replays.
pub(super) const ROUND: Duration = Duration::from_secs(65);

/// Logs a batch, and applies nothing of it.
pub(super) async fn leave_entry(member: &Member, table: &str, keys: std::ops::Range<i32>) {
    member.inject("batch_logged", Action::Fail);
    let inserts =
        String::from_iter(keys.map(|key| format!("INSERT INTO {table} (p) VALUES ({key});")));
    let error = member
        .request(One, &format!("BEGIN BATCH {inserts} APPLY BATCH"))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("batch_logged"), "{error}");
}

async fn entries(member: &Member, table: &str) -> Vec<Vec<Option<Vec<u8>>>> {
    let mut client = member.node.connect(0).await.unwrap();
    client
        .query(&format!("SELECT id, written_at FROM system.{table}"))
        .await
        .unwrap()
        .cells()
}

#[test]
fn entries_of_version_1_move_once_all_nodes_are_upgraded() {
    run(1, async {
        let definitions = [TABLE, "CREATE TABLE k.emptied (p int PRIMARY KEY)"];
        let (_network, mut members) = cluster_with(3, 1, &definitions, |number, machine| {
            if number == 1 {
                let value = Parameters::from([("value".to_owned(), "truncation_fence".to_owned())]);
                machine.injections.enable_early(
                    "suppress_features",
                    Action::Custom,
                    Times::Always,
                    value,
                );
            }
        })
        .await;
        let (old, node) = (members.remove(0), &members[1]);
        node.inject("skip_batch_replay", Action::Fail);
        leave_entry(node, "k.t", 0..10).await;
        leave_entry(node, "k.emptied", 0..10).await;
        sleep(ROUND).await;
        let logged = BTreeSet::from_iter(entries(node, "batchlog").await);
        assert_eq!(
            node.request(One, "SELECT version FROM system.batchlog")
                .await
                .unwrap(),
            [1, 1]
        );

        let old = old.crash_and_start(&mut SeededRng::new(1)).await;
        sleep(ROUND).await;
        assert!(entries(node, "batchlog").await.is_empty());
        let moved = entries(
            node,
            "batchlog_v2 WHERE version = 2 AND stage = 1 ALLOW FILTERING",
        )
        .await;
        assert_eq!(BTreeSet::from_iter(moved), logged);

        node.request(One, "TRUNCATE k.emptied").await.unwrap();
        leave_entry(&old, "k.t", 10..20).await;
        assert!(entries(&old, "batchlog").await.is_empty());
        node.end_injections();
        sleep(2 * ROUND).await;
        for member in members.iter().chain([&old]) {
            assert_eq!(member.keys("k.t").await, Vec::from_iter(0..20));
            assert!(member.keys("k.emptied").await.is_empty());
            assert_eq!(member.own_rows("batchlog_v2").await, 0);
        }
    });
}

#[test]
fn requests_are_served_during_the_replay_of_a_large_batch() {
    const ROWS: i32 = 1_500;
    run(1, async {
        let (_network, members) = cluster_with(2, 1, &[TABLE], |_, machine| {
            machine.options.storage.log = LogOptions::with_segments(1 << 20);
            machine.options.storage.memtable_bytes = 8 << 20;
            machine.options.query.limits.batch_fail_bytes = 1 << 20;
        })
        .await;
        // It has one shard, which replays and serves.
        let node = &members[1];
        node.inject("skip_batch_replay", Action::AwaitMessage);
        leave_entry(&members[0], "k.t", 0..ROWS).await;
        sleep(ROUND).await;
        let keys = Vec::from_iter((0..ROWS).step_by(100).map(|key| key.to_string()));
        let (sample, mut seen) = (
            format!("k.t WHERE p IN ({})", keys.join(", ")),
            BTreeSet::new(),
        );
        node.end_injections();
        for _ in 0..1_000 {
            seen.insert(node.keys(&sample).await.len());
            if seen.contains(&keys.len()) {
                break;
            }
            sleep(Duration::from_millis(1)).await;
        }
        assert!(seen.range(1..keys.len()).count() >= 3, "{seen:?}");
        sleep(Duration::from_secs(1)).await;
        assert_eq!(members[0].keys("k.t").await, Vec::from_iter(0..ROWS));
    });
}

#[test]
fn a_batch_reaches_a_replica_whose_commit_log_is_too_small_for_it() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, v text) WITH cdc = {'enabled': true}";
        let (_network, members) = cluster_with(3, 1, &[table], |number, machine| {
            let segment_bytes = if number == 3 { 16 << 10 } else { 256 << 10 };
            machine.options.storage.log = LogOptions::with_segments(segment_bytes);
        })
        .await;
        let value = "x".repeat(10_000);
        let batch = format!(
            "BEGIN BATCH INSERT INTO k.t (p, v) VALUES (0, '{value}'); INSERT INTO k.t (p) VALUES (1); APPLY BATCH"
        );
        members[0].inject("batch_logged", Action::Fail);
        members[0].request(One, &batch).await.unwrap_err();
        sleep(2 * ROUND).await;
        for member in &members {
            assert_eq!(member.keys("k.t").await, [0, 1]);
            assert_eq!(member.own_rows("batchlog_v2").await, 0);
        }
    });
}
