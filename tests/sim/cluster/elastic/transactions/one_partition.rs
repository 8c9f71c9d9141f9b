//! Transactions that the leader of their only partition evaluates.

use std::sync::Arc;

use cql_protocol::ErrorCode;
use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use node_env::InjectedBugs;
use node_query::Policy;
use tokio::time::sleep;

use super::super::SECOND;
use super::super::strong::answer;
use super::{AFTER, BEFORE, Bank, select, set, transaction};
use crate::machine::run;

fn int(value: i32) -> Vec<u8> {
    value.to_be_bytes().to_vec()
}

fn withdraw(key: i32, amount: i32, result: &str) -> String {
    transaction(&format!(
        "LET a = ({}); SELECT {result}; \
         IF a.v >= {amount} THEN UPDATE k.t SET v -= {amount} WHERE p = {key}; END IF",
        select(key)
    ))
}

fn withdraw_with_lock(key: i32, amount: i32) -> String {
    transaction(&format!(
        "LET a = ({}); SELECT a.v; UPDATE k.t SET v = a.v - {amount} WHERE p = {key};",
        select(key)
    ))
}

#[test]
fn a_transaction_on_one_partition_takes_one_round_trip() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, key) = (bank.node(3), bank.from);
        let counts = || {
            let [leader, coordinator] = [1, 3].map(|one| &bank.node(one).node.shared.strong);
            assert_eq!(leader.counters().transactions.get(), 0);
            assert_eq!(leader.counters().writes.get(), 0);
            [
                coordinator.counters().transactions.get(),
                coordinator.counters().forwarded.get(),
                leader.counters().entries_applied.get(),
                coordinator.counters().writes.get(),
            ]
        };
        let (blind, read) = (format!("{};", set(key, 8)), format!("{};", select(key)));
        let named = format!("LET a = ({}); SELECT a.v;", select(key));
        for (statement, cell, requests, entries) in [
            (transaction(&blind), None, 1, 1),
            (transaction(&read), Some(int(8)), 1, 0),
            (transaction(&named), Some(int(8)), 1, 0),
            (withdraw(key, 3, "[applied]"), Some(vec![1]), 1, 1),
            (withdraw(key, 6, "[applied]"), Some(vec![0]), 1, 0),
            (withdraw(key, 1, "a.v"), Some(int(5)), 1, 1),
            (withdraw(key, 6, "a.v"), Some(int(4)), 1, 0),
            (transaction(&format!("{read} {blind}")), Some(int(4)), 1, 1),
            (withdraw_with_lock(key, 4), Some(int(8)), 1, 1),
        ] {
            sleep(SECOND).await;
            let [begun, sent, applied, written] = counts();
            let rows = answer(node, &statement).await.unwrap();
            assert_eq!(rows.into_iter().flatten().flatten().next(), cell);
            let expected = [
                begun + 1,
                sent + requests,
                applied + entries,
                written + entries,
            ];
            assert_eq!(counts(), expected, "{statement}");
        }
        assert_eq!(node.run(Quorum, &select(key)).await, [4]);
    });
}

#[test]
fn a_transaction_warns_of_tombstones_with_and_without_a_lock() {
    run(1, async {
        let mut bank = Bank::new(InjectedBugs::NONE).await;
        let mut machine = bank.cluster.kill(3).await;
        machine.options.query.limits.tombstone_warn = 0;
        bank.cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        let (node, read) = (bank.node(3), select(bank.from));
        let delete = format!("DELETE v FROM k.t WHERE p = {}", bank.from);
        let copy = format!("UPDATE k.t SET v = a.v WHERE p = {}", bank.from);
        node.run(Quorum, &delete).await;
        for test in ["IS NULL", "IS NOT NULL"] {
            let [on_leader, locked] = [delete.as_str(), copy.as_str()].map(|write| {
                transaction(&format!(
                    "LET a = ({read}); SELECT a.v; IF a.v {test} THEN {write}; END IF"
                ))
            });
            sleep(SECOND).await;
            let expected = node.warnings(&locked).await;
            assert!(expected.contains("tombstone cells"), "{expected}");
            sleep(SECOND).await;
            assert_eq!(node.warnings(&on_leader).await, expected);
        }
    });
}

#[test]
fn a_transaction_that_returns_large_rows_takes_the_lock_and_is_applied_once() {
    run(1, async {
        let bank = Bank::with_large_entries().await;
        let (node, key, text) = (bank.node(3), bank.from, "x".repeat(70_000));
        node.run(Quorum, "ALTER TABLE k.t ADD large text").await;
        sleep(SECOND).await;
        let update = format!("UPDATE k.t SET large = '{text}' WHERE p = {key}");
        node.run(Quorum, &update).await;
        let statement = transaction(&format!(
            "SELECT large FROM k.t WHERE p = {key}; UPDATE k.t SET v += 1 WHERE p = {key};"
        ));
        let forwarded = || node.node.shared.strong.counters().forwarded.get();
        let before = forwarded();
        let rows = answer(node, &statement).await.unwrap();
        assert_eq!(rows, [[Some(text.into_bytes())]]);
        assert_eq!(forwarded(), before + 3);
        assert_eq!(bank.balances().await, [11, 20]);
    });
}

#[test]
fn the_leader_captures_a_transaction_in_one_round_trip() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, key) = (bank.node(3), bank.from);
        let alter = "ALTER TABLE k.t WITH cdc = {'enabled': true, 'preimage': true}";
        node.run(Quorum, alter).await;
        sleep(5 * SECOND).await;
        let forwarded = || node.node.shared.strong.counters().forwarded.get();
        let before = forwarded();
        assert_eq!(node.run(Quorum, &withdraw(key, 3, "a.v")).await, [10]);
        let blind = transaction(&format!("{};", set(key, 1)));
        node.run(Quorum, &blind).await;
        assert_eq!(forwarded(), before + 2);
        let mut log = node.run(Quorum, "SELECT v FROM k.t_scylla_cdc_log").await;
        log.sort_unstable();
        assert_eq!(log, [1, 7, 7, 10]);
    });
}

#[test]
fn the_images_of_cdc_count_toward_the_limit_of_a_transaction() {
    run(1, async {
        let bank = Bank::with_large_entries().await;
        let (node, key, text) = (bank.node(3), bank.from, "x".repeat(100_000));
        node.run(Quorum, "ALTER TABLE k.t ADD m map<int, text>")
            .await;
        sleep(SECOND).await;
        for element in 0..11 {
            let update = format!("UPDATE k.t SET m[{element}] = '{text}' WHERE p = {key}");
            node.run(Quorum, &update).await;
        }
        let alter = "ALTER TABLE k.t WITH cdc = {'enabled': true, 'preimage': true}";
        node.run(Quorum, alter).await;
        sleep(5 * SECOND).await;
        let delete = transaction(&format!("DELETE FROM k.t WHERE p = {key};"));
        assert_eq!(answer(node, &delete).await, Err(Some(ErrorCode::Invalid)));
        assert_eq!(bank.balances().await, BEFORE);
    });
}

#[test]
fn guardrails_on_sizes_cost_a_small_transaction_no_round_trip() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, key) = (bank.node(3), bank.from);
        let alter = "ALTER TABLE k.t WITH large_data_guardrails_enabled = true";
        node.run(Quorum, alter).await;
        sleep(SECOND).await;
        let forwarded = || node.node.shared.strong.counters().forwarded.get();
        let before = forwarded();
        assert_eq!(node.run(Quorum, &withdraw(key, 3, "a.v")).await, [10]);
        assert_eq!(forwarded(), before + 1);
    });
}

#[test]
fn explain_names_the_lock_that_a_guardrail_needs() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (node, statement) = (bank.node(3), withdraw(bank.from, 1, "a.v"));
        let alter = "ALTER TABLE k.t WITH large_data_guardrails_enabled = true";
        node.run(Quorum, alter).await;
        sleep(SECOND).await;
        let explain = format!("EXPLAIN {statement}");
        for (rows, path) in [(2, "its Raft leader evaluates"), (1, "locks 1 partition")] {
            let published = &node.node.shared.clients.policy;
            let mut policy = Policy::clone(&published.load());
            Arc::make_mut(&mut policy.guardrails).large_data[3] =
                Some(("rows_count_fail_threshold", rows));
            published.publish(policy);
            let cells = answer(node, &explain).await.unwrap().into_iter().flatten();
            let plan = String::from_utf8(cells.flatten().flatten().collect()).unwrap();
            assert!(plan.contains(path), "{plan}");
            assert_eq!(node.warnings(&statement).await.is_empty(), rows == 2);
        }
    });
}

#[test]
fn transactions_with_and_without_locks_lose_no_update() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.node(3).run(Quorum, &set(bank.from, 100)).await;
        let statements = [
            withdraw(bank.from, 1, "a.v"),
            withdraw_with_lock(bank.from, 1),
        ];
        let members = bank.cluster.members.iter().cycle();
        let clients = members.zip(statements.iter().cycle()).take(30);
        for response in join_all(clients.map(|(member, one)| answer(member, one))).await {
            response.unwrap();
        }
        assert_eq!(bank.balances().await, [70, 20]);
    });
}

#[test]
fn a_read_only_transaction_waits_for_a_prepared_one_and_keeps_no_lock() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.transfer_unresolved().await;
        let read = transaction(&format!("{};", select(bank.from)));
        let (rows, ()) = tokio::join!(bank.node(3).run(Quorum, &read), async {
            sleep(SECOND / 4).await;
            bank.end_injections();
        });
        assert_eq!(rows, AFTER[..1]);
        let counters = bank.node(1).node.shared.strong.counters();
        let waits = counters.lock_waits.get();
        bank.node(3).run(Quorum, &set(bank.from, 0)).await;
        assert_eq!(counters.lock_waits.get(), waits);
    });
}

#[test]
fn a_transaction_that_times_out_behind_a_lock_is_not_applied() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.transfer_unresolved().await;
        let statement = transaction(&format!("{};", set(bank.from, 0)));
        for number in [1, 3] {
            let response = bank.node(number).request(Quorum, &statement).await;
            let error = response.unwrap_err().to_string();
            assert!(
                error.contains("locked") && !error.contains("may have been"),
                "{error}"
            );
        }
        assert_eq!(bank.balances().await, AFTER);
    });
}
