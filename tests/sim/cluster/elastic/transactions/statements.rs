//! Statements on several partitions, and the warning for a write that is not isolated.

use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::SECOND;
use super::super::strong::{strong_with, too_many_deletes};
use super::{Bank, PREPARE};
use crate::machine::run;

const WARNING: &str = "applied without isolation";

/// Adds the table `k.a`, whose partitions 1 and 2 have the balances 100 and 5.
async fn with_accounts() -> Bank {
    let bank = Bank::new(InjectedBugs::NONE).await;
    let table = "CREATE TABLE k.a (p int PRIMARY KEY, balance int CHECK balance >= 0, n int, l list<int>) \
                 WITH transactional_mode = 'full'";
    bank.node(3).run(Quorum, table).await;
    sleep(4 * SECOND).await;
    for values in ["1, 100, 0, [1, 2]", "2, 5, 0, [1]"] {
        let insert = format!("INSERT INTO k.a (p, balance, n, l) VALUES ({values})");
        bank.node(3).run(Quorum, &insert).await;
    }
    bank
}

async fn error_of(bank: &Bank, statement: &str) -> String {
    let response = bank.node(3).request(Quorum, statement).await;
    format!("{:?}", response.unwrap_err())
}

/// The values of a column of `k.a`, in ascending order.
async fn column(bank: &Bank, name: &str) -> Vec<i32> {
    let select = format!("SELECT {name} FROM k.a WHERE p IN (1, 2)");
    bank.node(3).run(Quorum, &select).await
}

#[test]
fn a_statement_that_one_partition_rejects_changes_none() {
    run(1, async {
        let bank = with_accounts().await;
        let debit = "UPDATE k.a SET balance = balance - 10 WHERE p IN (1, 2)";
        let error = error_of(&bank, debit).await;
        assert!(error.contains("errors#constraint"), "{error}");
        assert_eq!(column(&bank, "balance").await, [5, 100]);

        let error = error_of(&bank, "UPDATE k.a SET l[1] = 7, n = 1 WHERE p IN (1, 2)").await;
        assert!(error.contains("Invalid"), "{error}");
        assert_eq!(column(&bank, "n").await, [0, 0]);

        bank.node(3)
            .run(Quorum, "CREATE UNIQUE INDEX ON k.t (v)")
            .await;
        let error = error_of(&bank, "UPDATE k.t SET v = 77 WHERE p IN (20001, 20002)").await;
        assert!(
            error.contains("Invalid") && error.contains("Duplicate"),
            "{error}"
        );
        let select = "SELECT v FROM k.t WHERE p IN (20001, 20002)";
        assert!(bank.node(3).run(Quorum, select).await.is_empty());

        // An unlogged batch asks for no more than each partition by itself.
        let error = error_of(&bank, &format!("BEGIN UNLOGGED BATCH {debit} APPLY BATCH")).await;
        assert!(error.contains("WriteTimeout"), "{error}");
        assert_eq!(column(&bank, "balance").await, [5, 90]);
    });
}

#[test]
fn a_write_above_the_limits_of_a_transaction_succeeds_with_a_warning() {
    run(1, async {
        let bank = with_accounts().await;
        let (node, deletes) = (bank.node(3), too_many_deletes());
        for (statement, is_warned) in [
            ("DELETE FROM k.t WHERE p IN (1000, 1001)".to_owned(), false),
            (deletes.clone(), true),
            (format!("BEGIN BATCH {deletes} APPLY BATCH"), true),
            (format!("BEGIN UNLOGGED BATCH {deletes} APPLY BATCH"), false),
        ] {
            let warnings = node.warnings(&statement).await;
            assert_eq!(warnings.contains(WARNING), is_warned, "{warnings}");
        }

        // Only the transaction finds that the partitions of a view put it above the limit.
        let view = "CREATE MATERIALIZED VIEW k.by_v AS SELECT p, v FROM k.t \
                    WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY ((v, p))";
        node.run(Quorum, view).await;
        sleep(4 * SECOND).await;
        bank.set_timeout(20 * SECOND);
        let keys = Vec::from_iter((20_000..20_200).map(|key| key.to_string())).join(", ");
        let warnings = node
            .warnings(&format!("UPDATE k.t SET v = 3 WHERE p IN ({keys})"))
            .await;
        assert!(warnings.contains("exceeds the limits"), "{warnings}");
        let values = node.run(Quorum, "SELECT v FROM k.t").await;
        assert_eq!(values.iter().filter(|value| **value == 3).count(), 200);
    });
}

/// Each partition fits a commit log frame of the simulator, and both together do not.
#[rstest::rstest]
#[case::plain("", 10)]
#[case::checked(", n = n - 1", 9)]
fn a_statement_whose_records_outgrow_its_tablet_is_written_separately(
    #[case] assignment: &str,
    #[case] expected: i32,
) {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 1, 1, 1).await;
        let node = cluster.node(1);
        let table = "CREATE TABLE k.u (p int PRIMARY KEY, t text, n int CHECK n >= 0) \
                     WITH transactional_mode = 'full'";
        node.run(Quorum, table).await;
        node.set_options(|options| options.write_timeout = 20 * SECOND);
        node.run(Quorum, "UPDATE k.u SET n = 10 WHERE p IN (0, 1)")
            .await;
        let text = "x".repeat(20_000);
        let update = format!("UPDATE k.u SET t = '{text}'{assignment} WHERE p IN (0, 1)");
        let warnings = node.warnings(&update).await;
        assert!(warnings.contains("exceeds the limits"), "{warnings}");
        let select = format!("SELECT n FROM k.u WHERE t = '{text}' ALLOW FILTERING");
        assert_eq!(node.run(Quorum, &select).await, [expected; 2]);
    });
}

/// Each partition fits a Raft entry of the simulator, but not a record.
#[test]
fn a_statement_that_is_too_large_for_its_leader_succeeds_on_any_coordinator() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        let table = "CREATE TABLE k.u (p int PRIMARY KEY, t text, n int) \
                     WITH transactional_mode = 'full'";
        cluster.node(1).run(Quorum, table).await;
        sleep(4 * SECOND).await;
        let text = "x".repeat(24_000);
        for number in 1..=3 {
            let node = cluster.node(number);
            let update = format!("UPDATE k.u SET t = '{text}', n = {number} WHERE p IN (0, 1)");
            let warnings = node.warnings(&update).await;
            assert!(warnings.contains("exceeds the limits"), "{warnings}");
            let values = node.run(Quorum, "SELECT n FROM k.u").await;
            assert_eq!(values, [i32::from(number); 2]);
        }
    });
}

#[test]
fn contended_writes_succeed_with_a_warning() {
    const WRITES: i32 = 24;
    run(1, async {
        let bank = with_accounts().await;
        // In turn, the writes need more than their timeout.
        bank.inject_all(PREPARE, Action::Delay(SECOND / 8));
        let plain = "UPDATE k.t SET v = 1 WHERE p IN (1, 2)";
        for (statement, way) in [
            (plain, "through the batchlog"),
            (
                &*format!("BEGIN BATCH {plain} APPLY BATCH"),
                "through the batchlog",
            ),
            (
                "UPDATE k.a SET n = n + 1 WHERE p IN (1, 2)",
                "written separately",
            ),
        ] {
            let warnings = join_all((0..WRITES).map(|_| bank.node(3).warnings(statement))).await;
            let is_warned = |one: &String| one.contains("contended") && one.contains(way);
            assert!(warnings.iter().any(is_warned), "{warnings:?}");
            assert!(warnings.iter().any(String::is_empty), "{warnings:?}");
        }
        assert_eq!(column(&bank, "n").await, [WRITES; 2]);
    });
}

#[test]
fn contention_does_not_divide_a_statement_with_a_constraint() {
    run(1, async {
        let bank = with_accounts().await;
        bank.inject_all(PREPARE, Action::Delay(SECOND / 4));
        let debit = "UPDATE k.a SET balance = balance - 1 WHERE p IN (1, 2)";
        let responses = join_all((0..24).map(|_| bank.node(3).request(Quorum, debit))).await;
        assert!(responses.iter().any(Result::is_ok));
        bank.end_injections();
        sleep(3 * SECOND).await;
        let balances = column(&bank, "balance").await;
        assert_eq!(balances[1] - balances[0], 95, "{balances:?}");
    });
}
