//! Logged batches that run as transactions.

use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_storage::LogOptions;
use tokio::time::sleep;

use super::super::SECOND;
use super::super::strong::strong_with;
use super::{AFTER, Bank, PREPARE, RECEIVE_RAFT, set};
use crate::machine::run;

async fn error_of_batch(bank: &Bank) -> String {
    let (first, second) = (set(bank.from, 1), set(bank.to, 2));
    let batch = format!("BEGIN BATCH {first}; {second} APPLY BATCH");
    let response = bank.node(3).request(Quorum, &batch).await;
    format!("{:?}", response.unwrap_err())
}

/// Drivers send a batch again after `BATCH_LOG`, and may take `BATCH` for a success.
#[test]
fn a_timeout_invites_a_retry_only_if_the_batch_had_no_effect() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        // A view keeps the batch out of the batchlog, although the batch does not change it.
        for definition in [
            "ALTER TABLE k.t ADD w int",
            "CREATE UNIQUE INDEX ON k.t (w)",
        ] {
            bank.node(3).run(Quorum, definition).await;
        }
        sleep(4 * SECOND).await;
        bank.set_timeout(SECOND / 4);
        bank.transfer_unresolved().await;
        let error = error_of_batch(&bank).await;
        assert!(error.contains("write_type: BatchLog"), "{error}");
        assert_eq!(bank.balances().await, AFTER);

        // This leader logs its record, and does not learn that it is committed.
        bank.node(1).inject(RECEIVE_RAFT, Action::Fail);
        let error = error_of_batch(&bank).await;
        assert!(error.contains("write_type: UnloggedBatch"), "{error}");
        bank.end_injections();
        sleep(3 * SECOND).await;
        assert_eq!(bank.balances().await, [1, 2]);
    });
}

#[test]
fn a_timeout_promises_a_replay_once_the_batchlog_has_the_batch() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.transfer_unresolved().await;
        // Three wait until they are overdue, and the others find the queue too long.
        let errors = join_all((0..5).map(|_| error_of_batch(&bank))).await;
        let count = |words| errors.iter().filter(|one| one.contains(words)).count();
        let counts = ["write_type: BatchLog", "write_type: Batch "].map(count);
        assert_eq!(counts, [0, 5], "{errors:?}");
        let counters = bank.node(3).node.shared.strong.counters();
        assert_eq!(counters.transactions_failed.get(), 0);
    });
}

#[test]
fn a_waiting_batch_may_be_retried_if_its_table_gains_a_unique_index() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.transfer_unresolved().await;
        let create = async {
            sleep(SECOND / 20).await;
            let statement = "CREATE UNIQUE INDEX ON k.t (v)";
            bank.node(3).run(Quorum, statement).await;
        };
        let (error, ()) = tokio::join!(error_of_batch(&bank), create);
        assert!(error.contains("Overloaded"), "{error}");
    });
}

#[test]
fn contended_batches_use_the_batchlog_unless_a_table_needs_transactions() {
    const BATCHES: i32 = 24;
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, columns) = (bank.node(3), "(p int, c int, v int, PRIMARY KEY (p, c))");
        for definition in [
            &format!("CREATE TABLE k.plain {columns}"),
            &format!("CREATE TABLE k.isolated {columns} WITH transactional_mode = 'full'"),
            &format!("CREATE TABLE k.indexed {columns}"),
            "CREATE UNIQUE INDEX ON k.indexed (v)",
        ] {
            node.run(Quorum, definition).await;
        }
        sleep(4 * SECOND).await;
        // In turn, the batches need more than their timeout.
        bank.inject_all(PREPARE, Action::Delay(SECOND / 8));
        for (p, other) in [(0, "plain"), (2, "isolated"), (4, "indexed")] {
            let partitions = [("plain", p), (other, p + 1)];
            let write = async |c| {
                let inserts = partitions
                    .map(|(table, p)| format!("INSERT INTO k.{table} (p, c) VALUES ({p}, {c});"));
                let batch = format!("BEGIN BATCH {} APPLY BATCH", inserts.concat());
                node.request(Quorum, &batch).await.is_ok()
            };
            let succeeded = join_all((0..BATCHES).map(write)).await;
            assert_eq!(succeeded.contains(&false), other != "plain", "{other}");
            sleep(3 * SECOND).await;
            let selects =
                partitions.map(|(table, p)| format!("SELECT c FROM k.{table} WHERE p = {p}"));
            let rows = node.run(Quorum, &selects[0]).await;
            assert_eq!(rows, node.run(Quorum, &selects[1]).await, "{other}");
            for (c, has_succeeded) in (0..).zip(succeeded) {
                assert!(!has_succeeded || rows.contains(&c), "{other} lacks {c}");
            }
        }
    });
}

#[test]
fn a_batch_may_fill_a_small_commit_log_frame() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 1, 1, 1).await;
        let mut machine = cluster.kill(1).await;
        machine.options.storage.log = LogOptions::with_segments(1 << 20);
        machine.options.storage.memtable_bytes = 32 << 20;
        cluster.start(1, machine).await;
        let node = cluster.node(1);
        node.run(Quorum, "ALTER TABLE k.t ADD s text").await;
        for kib in [335, 450] {
            let (text, other) = ("x".repeat(kib << 10), set(1, 1));
            let large = format!("UPDATE k.t SET v = {kib}, s = '{text}' WHERE p = 0");
            let batch = format!("BEGIN BATCH {large}; {other} APPLY BATCH");
            node.request(Quorum, &batch).await.unwrap();
            let values = node.run(Quorum, "SELECT v FROM k.t").await;
            assert_eq!(values, [1, i32::try_from(kib).unwrap()]);
        }
        // Only the smaller one is isolated.
        assert_eq!(node.node.shared.strong.counters().transactions.get(), 1);
    });
}
