//! Transactions on one partition whose statement goes to the leader.

use std::sync::Arc;

use cql_protocol::{ErrorCode, OutgoingParameters, OutgoingValues};
use cql_types::Bound;
use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use node_env::InjectedBugs;
use node_env::injection::{Action, Parameters, Times};
use node_query::Policy;
use tokio::time::sleep;

use super::super::SECOND;
use super::super::strong::{answer, leader_and_followers, strong_with};
use super::{
    AFTER, BEFORE, Bank, Member, PREPARE, RECEIVE_RAFT, SEND_RAFT, key_led_by, select, set,
    transaction,
};
use crate::machine::run;

/// Returns the balance, and doubles it.
fn double(key: i32) -> String {
    transaction(&format!(
        "LET a = ({}); SELECT a.v; UPDATE k.t SET v += a.v WHERE p = {key};",
        select(key)
    ))
}

/// The requests that a node has sent to others.
fn sent(bank: &Bank, number: u8) -> u64 {
    let counters = bank.node(number).node.shared.strong.counters();
    counters.forwarded.get()
}

/// Each case finds `v` = 1 and `l` = [5] in row 0, and `v` = 2 in row 1. `a` is row 0.
#[rstest::rstest]
#[case::written_reference("SELECT a.v; UPDATE k.u SET v = a.v + 6 WHERE $ROW;", &[1], 7)]
#[case::function("SELECT a.v; UPDATE k.u SET v = k.triple(a.v) WHERE $ROW;", &[1], 3)]
#[case::function_before_binding("SELECT a.v; UPDATE k.u SET v = a.v + k.triple(2) WHERE $ROW;", &[1], 7)]
#[case::computed_result("SELECT k.triple(v) FROM k.u WHERE $ROW; UPDATE k.u SET v = 7 WHERE $ROW;", &[3], 7)]
#[case::range("SELECT v FROM k.u WHERE p = $KEY; UPDATE k.u SET v = 7 WHERE $ROW;", &[1, 2], 7)]
#[case::two_references(
    "LET b = (SELECT v FROM k.u WHERE p = $KEY AND c = 1); \
     IF a.v < b.v THEN UPDATE k.u SET v = 7 WHERE $ROW; END IF", &[], 7
)]
#[case::failed_condition(
    "SELECT a.v; IF a.v > 1 THEN UPDATE k.u SET v = a.v + 6 WHERE $ROW; END IF", &[1], 1
)]
#[case::list_index("UPDATE k.u SET l[0] = 6, v = 7 WHERE $ROW;", &[], 7)]
fn every_kind_takes_one_round_trip(#[case] body: &str, #[case] rows: &[i32], #[case] value: i32) {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let node = bank.node(3);
        for definition in [
            "CREATE TABLE k.u (p int, c int, v int, l list<int>, PRIMARY KEY (p, c))",
            "CREATE FUNCTION k.triple(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return 3 * a;'",
        ] {
            node.run(Quorum, definition).await;
        }
        sleep(5 * SECOND).await;
        let key = key_led_by(bank.node(1), "u").to_string();
        let fill = |text: &str| {
            text.replace("$ROW", "p = $KEY AND c = 0")
                .replace("$KEY", &key)
        };
        for write in [
            "UPDATE k.u SET v = 1, l = [5] WHERE $ROW",
            "UPDATE k.u SET v = 2 WHERE p = $KEY AND c = 1",
        ] {
            node.run(Quorum, &fill(write)).await;
        }
        let read = fill("SELECT v FROM k.u WHERE $ROW");
        let statement = transaction(&format!("LET a = ({read}); {}", fill(body)));
        let requests = || [1, 2, 3].map(|number| sent(&bank, number));
        let [first, second, third] = requests();
        let cells = answer(node, &statement).await.unwrap().concat();
        assert_eq!(requests(), [first, second, third + 1]);
        let expected = rows.iter().map(|cell| Some(cell.to_be_bytes().to_vec()));
        assert_eq!(cells, Vec::from_iter(expected));
        assert_eq!(node.run(Quorum, &read).await, [value]);
    });
}

#[test]
fn a_prepared_statement_brings_its_keyspace_its_values_and_its_trace() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let mut client = bank.node(3).node.connect(0).await.unwrap();
        client.query("USE k").await.unwrap();
        let statement = transaction(
            "LET a = (SELECT v FROM t WHERE p = ?); SELECT a.v; UPDATE t SET v = a.v + ? WHERE p = ?;",
        );
        let id = client.prepare(&statement).await.unwrap().id;
        let (key, before) = (bank.from.to_be_bytes(), sent(&bank, 3));
        client.is_traced = true;
        for (amount, found) in [(1_i32, 10_i32), (5, 11)] {
            let amount = amount.to_be_bytes();
            let values = [&key[..], &amount[..], &key[..]].map(Bound::Value);
            let parameters = OutgoingParameters {
                values: OutgoingValues::Positional(&values),
                ..OutgoingParameters::new(Quorum)
            };
            let cells = client.execute(&id, &parameters).await.unwrap().cells();
            assert_eq!(cells, [[Some(found.to_be_bytes().to_vec())]]);
        }
        client.is_traced = false;
        assert_eq!(sent(&bank, 3), before + 2);
        let trace = client.trace.unwrap();
        sleep(SECOND).await;
        let events =
            format!("SELECT activity FROM system_traces.events WHERE session_id = {trace}");
        let cells = client.query(&events).await.unwrap().cells();
        let mut events = cells.into_iter().flatten().flatten();
        assert!(events.any(|event| event.starts_with(b"Committed the transaction in one phase")));
        assert_eq!(bank.balances().await, [16, 20]);
    });
}

/// A plan that serves other literals has no text that a leader could plan.
#[test]
fn statements_of_one_shape_each_bring_their_own_literals() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let mut client = bank.node(3).node.connect(0).await.unwrap();
        let before = sent(&bank, 3);
        for amount in 1..=4 {
            let statement = double(bank.from).replace("v += a.v", &format!("v = a.v + {amount}"));
            client.query(&statement).await.unwrap();
        }
        assert_eq!(sent(&bank, 3), before + 4);
        assert_eq!(bank.balances().await, [20, 20]);
    });
}

#[test]
fn a_table_with_cdc_captures_it_in_one_round_trip() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let node = bank.node(3);
        let alter = "ALTER TABLE k.t WITH cdc = {'enabled': true, 'preimage': true}";
        node.run(Quorum, alter).await;
        sleep(5 * SECOND).await;
        let before = sent(&bank, 3);
        assert_eq!(node.run(Quorum, &double(bank.from)).await, [10]);
        assert_eq!(sent(&bank, 3), before + 1);
        let mut log = node.run(Quorum, "SELECT v FROM k.t_scylla_cdc_log").await;
        log.sort_unstable();
        assert_eq!(log, [10, 20]);
    });
}

#[test]
fn the_guardrails_of_the_coordinator_apply_and_count_once() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let alter = "ALTER TABLE k.t WITH large_data_guardrails_enabled = true";
        bank.node(3).run(Quorum, alter).await;
        sleep(SECOND).await;
        let clients = |number: u8| &bank.node(number).node.shared.clients;
        // More than half of the limit draws a warning.
        for (rows, requests, warnings) in [(2, 1, 0), (1, 3, 1)] {
            let mut policy = Policy::clone(&clients(3).policy.load());
            Arc::make_mut(&mut policy.guardrails).large_data[3] =
                Some(("rows_count_fail_threshold", rows));
            clients(3).policy.publish(policy);
            let before = sent(&bank, 3);
            let text = bank.node(3).warnings(&double(bank.from)).await;
            assert_eq!(text.contains("rows_count_fail_threshold"), warnings == 1);
            assert_eq!(sent(&bank, 3), before + requests);
            let counted = [1, 3].map(|number| clients(number).guardrail_counters.warned.get());
            assert_eq!(counted, [0, warnings]);
        }
        assert_eq!(bank.balances().await, [40, 20]);
    });
}

#[test]
fn an_error_is_the_same_as_through_the_leader() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let statement = double(bank.from).replace("v += a.v", "v = 1 / (a.v - 10)");
        let error = async |number: u8| {
            let response = bank.node(number).request(Quorum, &statement).await;
            response.unwrap_err().to_string()
        };
        assert_eq!(error(3).await, error(1).await);
        assert_eq!(bank.balances().await, BEFORE);
    });
}

#[test]
fn a_leader_with_another_schema_declines() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let leader = bank.cluster.leader().await;
        let behind = if leader == 3 { 1 } else { 3 };
        bank.node(behind).inject("rpc_receive_group0", Action::Fail);
        let create = "CREATE TYPE k.pair (a int, b int)";
        bank.node(leader).run(Quorum, create).await;
        sleep(SECOND / 4).await;
        let version = |number: u8| bank.node(number).state().schema.version();
        assert_ne!(version(1), version(3));
        let before = sent(&bank, 3);
        assert_eq!(bank.node(3).run(Quorum, &double(bank.from)).await, [10]);
        assert_eq!(sent(&bank, 3), before + 3);
        assert_eq!(bank.balances().await, [20, 20]);
    });
}

#[test]
fn a_node_that_no_longer_leads_runs_it_and_names_the_leader() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 4, 3, 1).await;
        cluster.stop_balancer().await;
        sleep(4 * SECOND).await;
        let (former, _) = leader_and_followers(&cluster);
        let (replicas, others) = cluster.replicas(0);
        former.run(Quorum, &set(0, 1)).await;
        for point in [SEND_RAFT, RECEIVE_RAFT] {
            former.inject(point, Action::Fail);
        }
        // A request wakes a follower, which then misses its leader.
        let follower = replicas.iter().find(|one| one.number != former.number);
        while follower.unwrap().request(Quorum, &select(0)).await.is_err() {}
        while former.request(Quorum, &set(0, 1)).await.is_err() {}
        let requests = |member: &Member| member.node.shared.strong.counters().forwarded.get();
        for (found, is_relayed) in [(1, true), (2, false)] {
            let before = [requests(others[0]), requests(former)];
            assert_eq!(others[0].run(Quorum, &double(0)).await, [found]);
            assert_eq!(requests(others[0]), before[0] + 1);
            assert_eq!(requests(former) > before[1], is_relayed);
        }
    });
}

#[test]
fn a_lost_response_leaves_the_outcome_unknown_and_applies_it_once() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        // The followers get the entry, and only the next leader commits it.
        bank.node(1).inject(RECEIVE_RAFT, Action::Fail);
        let response = bank.node(3).request(Quorum, &double(bank.from)).await;
        let error = response.unwrap_err().to_string();
        assert!(error.contains("may have been"), "{error}");
        let unknown = [1, 3].map(|number| {
            let counters = bank.node(number).node.shared.strong.counters();
            [
                counters.transactions_unknown.get(),
                counters.writes_unknown.get(),
            ]
        });
        assert_eq!(unknown, [[0, 0], [1, 1]]);
        bank.end_injections();
        sleep(3 * SECOND).await;
        assert_eq!(bank.balances().await, [20, 20]);
    });
}

#[test]
fn a_write_that_has_lost_its_lock_is_left_to_the_coordinator() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (delay, once) = (Action::Delay(SECOND), Times::Once { skip: 0 });
        let injections = &bank.node(1).node.shared.env.injections;
        (injections.enable(PREPARE, delay, once, Parameters::new())).unwrap();
        let before = sent(&bank, 3);
        assert_eq!(bank.node(3).run(Quorum, &double(bank.from)).await, [10]);
        assert_eq!(sent(&bank, 3), before + 3);
        assert_eq!(bank.balances().await, [20, 20]);
    });
}

#[test]
fn one_that_times_out_behind_a_lock_is_not_applied() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.transfer_unresolved().await;
        let response = bank.node(3).request(Quorum, &double(bank.from)).await;
        let error = response.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::WriteTimeout));
        assert!(!error.to_string().contains("may have been"), "{error}");
        assert_eq!(bank.balances().await, AFTER);
    });
}

#[test]
fn concurrent_ones_on_one_partition_each_take_one_round_trip() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let (statement, before) = (double(bank.from), sent(&bank, 3));
        join_all((0..8).map(|_| bank.node(3).run(Quorum, &statement))).await;
        assert_eq!(sent(&bank, 3), before + 8);
        assert_eq!(bank.balances().await, [10 << 8, 20]);
    });
}
