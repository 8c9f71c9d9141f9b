//! The budget of the rows that leaders hold until a read barrier or an entry confirms them.

use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use messina_sim::tablets::token;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::strong::answer;
use super::super::{SECOND, replication, until};
use super::{BEFORE, Bank, RECEIVE_RAFT, SEND_RAFT, set, transaction};
use crate::machine::run;

/// A leader still returns such a row with the decision on a transaction.
const ROW_BYTES: usize = 60_000;

/// The rows of 139 requests fit the budget of 8 MiB.
const REQUESTS: usize = 150;

async fn bank_with_large_row() -> Bank {
    let bank = Bank::with_large_entries().await;
    let (node, key, text) = (bank.node(3), bank.from, "x".repeat(ROW_BYTES));
    node.run(Quorum, "ALTER TABLE k.t ADD large text").await;
    sleep(SECOND).await;
    let update = format!("UPDATE k.t SET large = '{text}' WHERE p = {key}");
    node.run(Quorum, &update).await;
    sleep(SECOND).await;
    bank.set_timeout(10 * SECOND);
    bank
}

fn retries(bank: &Bank, number: u8) -> u64 {
    let counters = bank.node(number).node.shared.strong.counters();
    counters.retries.get()
}

fn failed_condition(key: i32) -> String {
    format!("{} IF large = 'other'", set(key, 0))
}

fn increment(key: i32) -> String {
    transaction(&format!(
        "SELECT large FROM k.t WHERE p = {key}; UPDATE k.t SET v += 1 WHERE p = {key};"
    ))
}

/// Sends more requests through node 3 than their leader has room for, and gives it its quorum back after `meanwhile`.
async fn spend_budget(bank: &Bank, statement: &str, meanwhile: impl Future<Output = ()>) {
    let before = retries(bank, 3);
    bank.node(1).inject(SEND_RAFT, Action::Fail);
    let requests = join_all((0..REQUESTS).map(|_| answer(bank.node(3), statement)));
    let (responses, ()) = tokio::join!(requests, async {
        until("the budget is spent", || retries(bank, 3) > before).await;
        meanwhile.await;
        bank.end_injections();
    });
    for response in responses {
        response.unwrap();
    }
}

#[rstest::rstest]
#[case::read(true)]
#[case::failed_condition(false)]
fn a_request_whose_rows_do_not_fit_is_answered_once_there_is_room(#[case] only_reads: bool) {
    run(1, async {
        let bank = bank_with_large_row().await;
        let statement = if only_reads {
            transaction(&format!("SELECT large FROM k.t WHERE p = {};", bank.from))
        } else {
            failed_condition(bank.from)
        };
        let groups = &bank.node(1).node.shared.strong;
        let led = groups.led_groups();
        // Requests are also repeated once the leader has stepped down.
        let check = async { assert_eq!(groups.led_groups(), led) };
        spend_budget(&bank, &statement, check).await;
        assert_eq!(bank.balances().await, BEFORE);
    });
}

#[rstest::rstest]
fn a_request_that_finds_no_room_in_time_is_told_so(
    #[values(true, false)] only_reads: bool,
    #[values(1, 2)] coordinator: u8,
) {
    run(1, async {
        let bank = bank_with_large_row().await;
        let (node, others) = (bank.node(coordinator), failed_condition(bank.from));
        let statement = if only_reads {
            transaction(&format!("SELECT large FROM k.t WHERE p = {};", bank.from))
        } else {
            failed_condition(bank.from)
        };
        // It ends before the leader steps down.
        node.set_options(|options| {
            options.write_timeout = SECOND / 5;
            options.cas_contention_timeout = SECOND / 5;
        });
        let check = async {
            let response = node.request(Quorum, &statement).await;
            let error = response.unwrap_err().to_string();
            assert!(error.contains("timed out and was not applied"), "{error}");
            assert!(error.contains("no memory for the rows"), "{error}");
        };
        spend_budget(&bank, &others, check).await;
    });
}

#[test]
fn a_writing_transaction_whose_rows_do_not_fit_takes_the_lock() {
    run(1, async {
        let bank = bank_with_large_row().await;
        let (node, statement) = (bank.node(2), increment(bank.from));
        let forwarded = || node.node.shared.strong.counters().forwarded.get();
        let (before, retried) = (forwarded(), retries(&bank, 3));
        let writing = async {
            until("the budget is spent", || retries(&bank, 3) > retried).await;
            answer(node, &statement).await.unwrap()
        };
        // The requests are the conditional write, the lock, and the write under the lock.
        let has_lock = until("it writes under the lock", || forwarded() >= before + 3);
        let others = failed_condition(bank.from);
        let (rows, ()) = tokio::join!(writing, spend_budget(&bank, &others, has_lock));
        assert_eq!(rows, [[Some(vec![b'x'; ROW_BYTES])]]);
        assert_eq!(forwarded(), before + 3);
        assert_eq!(bank.balances().await, [11, 20]);
    });
}

#[test]
fn a_former_leader_frees_the_rows_that_nobody_waits_for() {
    run(1, async {
        let bank = bank_with_large_row().await;
        let (leader, node) = (bank.node(1), bank.node(2));
        // A tablet with one replica has a quorum while its node is cut off.
        let keyspace = format!(
            "CREATE KEYSPACE alone WITH {} AND tablets = {{'initial': 32}} AND consistency = 'global'",
            replication(1)
        );
        let table = "CREATE TABLE alone.t (p int PRIMARY KEY, large text)";
        for definition in [keyspace.as_str(), table] {
            node.run(Quorum, definition).await;
        }
        sleep(4 * SECOND).await;
        let state = leader.state();
        let shard = |keyspace: &str, key: i32| {
            let table = state.schema.table(keyspace, "t").unwrap().id;
            state.owner(table, token(&state, key))
        };
        let is_neighbor = |key: &i32| shard("alone", *key) == shard("k", bank.from);
        let key = (0..10_000).find(is_neighbor).unwrap();
        // The few writes that were not proposed leave less room than this.
        let text = "x".repeat(5 * ROW_BYTES);
        let update = format!("UPDATE alone.t SET large = '{text}' WHERE p = {key}");
        node.run(Quorum, &update).await;

        for point in [SEND_RAFT, RECEIVE_RAFT] {
            leader.inject(point, Action::Fail);
        }
        let (statement, before) = (increment(bank.from), retries(&bank, 2));
        let writes = join_all((0..REQUESTS).map(|_| answer(leader, &statement)));
        let condition = format!(
            "UPDATE alone.t USING TIMEOUT 20s SET large = '' WHERE p = {key} IF large = 'other'"
        );
        let (_, response) = tokio::join!(writes, async {
            sleep(SECOND / 4).await;
            answer(node, &condition).await
        });
        assert_eq!(response.unwrap()[0][0], Some(vec![0]));
        assert!(retries(&bank, 2) > before);
    });
}
