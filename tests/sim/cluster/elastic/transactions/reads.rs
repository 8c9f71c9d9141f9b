//! What plain reads and read-only transactions see.

use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use node_env::injection::Action;
use node_env::{InjectedBug, InjectedBugs};
use tokio::time::{sleep, timeout};

use super::super::SECOND;
use super::super::injected_bugs::assert_needed;
use super::super::strong::{answer, strong_with};
use super::{AFTER, Bank, RECEIVE_RAFT, SEND_RAFT, select, set, transaction};
use crate::machine::run;

#[test]
fn every_linearizable_read_waits_for_a_prepared_transaction() {
    assert_needed(node_strong::bugs::ReadIgnoresRecords, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.node(1).run(Quorum, "CREATE INDEX ON k.t (v)").await;
        sleep(5 * SECOND).await;
        bank.transfer_unresolved().await;
        let (from, to) = (bank.from, bank.to);
        let reads = [
            (select(from), &AFTER[..1]),
            (
                format!("SELECT v FROM k.t WHERE p IN ({from}, {to})"),
                &AFTER,
            ),
            ("SELECT v FROM k.t".to_owned(), &AFTER),
            ("SELECT v FROM k.t WHERE v = 21".to_owned(), &AFTER[1..]),
        ];
        let reads = bank.cluster.members.iter().flat_map(|member| {
            reads
                .iter()
                .map(move |(select, rows)| async move { member.run(Quorum, select).await == *rows })
        });
        let (are_current, ()) = tokio::join!(join_all(reads), async {
            sleep(SECOND).await;
            bank.end_injections();
        });
        !are_current.contains(&false)
    });
}

#[test]
fn an_undecided_transaction_blocks_only_its_partitions_and_is_named_as_the_cause() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.transfer_unresolved().await;
        for key in -20..0 {
            bank.node(3).run(Quorum, &set(key, 1)).await;
            assert_eq!(bank.node(3).run(Quorum, &select(key)).await, [1]);
        }
        let read = bank.node(3).request(Quorum, &select(bank.from)).await;
        for error in [
            read.unwrap_err().to_string(),
            bank.transfer().await.unwrap_err(),
        ] {
            assert!(
                error.contains("locked") && !error.contains("may have been"),
                "{error}"
            );
        }
        assert_eq!(bank.balances().await, AFTER);
    });
}

fn read_only(key: i32) -> String {
    transaction(&format!("{};", select(key)))
}

/// It might write, so its rows are confirmed in a step of their own.
fn read_with_lock(key: i32) -> String {
    transaction(&format!(
        "LET a = ({}); SELECT a.v; IF a.v < 0 THEN UPDATE k.t SET v = a.v WHERE p = {key}; END IF",
        select(key)
    ))
}

#[rstest::rstest]
#[case::one_step(node_strong::bugs::TrustFormerLeader, read_only)]
#[case::two_steps(node_strong::bugs::UnconfirmedReadOnly, read_with_lock)]
fn a_former_leader_answers_no_read_only_transaction(
    #[case] bug: InjectedBug,
    #[case] statement: fn(i32) -> String,
) {
    assert_needed(bug, async |bugs| {
        let bank = Bank::new(bugs).await;
        // The leader is idle, and does not notice that it is cut off.
        sleep(3 * SECOND).await;
        bank.node(1).inject(RECEIVE_RAFT, Action::Fail);
        bank.node(1)
            .inject("rpc_receive_tablet_operation", Action::Fail);
        let (update, others) = (set(bank.from, 100), [bank.node(2), bank.node(3)]);
        for member in others {
            member.inject("rpc_send_tablet_operation", Action::Fail);
        }
        let write = || join_all(others.map(|one| one.request(Quorum, &update)));
        while !write().await.iter().any(Result::is_ok) {}
        let read = statement(bank.from);
        !bank
            .node(1)
            .request(Quorum, &read)
            .await
            .is_ok_and(|rows| rows == [10])
    });
}

#[rstest::rstest]
#[case::one_step(node_strong::bugs::ReportUncommittedRows, read_only)]
#[case::two_steps(node_strong::bugs::ConfirmBeforeCommit, read_with_lock)]
fn a_read_only_transaction_shows_no_write_that_is_then_lost(
    #[case] bug: InjectedBug,
    #[case] statement: fn(i32) -> String,
) {
    assert_needed(bug, async |bugs| {
        let mut bank = Bank::new(bugs).await;
        let leader = bank.node(1);
        // Only the leader's log gets the entry; a heartbeat is answered sooner than it is sent again.
        leader.inject(SEND_RAFT, Action::Fail);
        timeout(SECOND / 10, leader.request(Quorum, &set(bank.from, 100)))
            .await
            .unwrap_err();
        leader.end_injections();
        let read = statement(bank.from);
        assert_eq!(leader.run(Quorum, &read).await, [100]);
        leader.inject(SEND_RAFT, Action::Fail);
        bank.cluster.kill(1).await;
        sleep(5 * SECOND).await;
        bank.balances().await == [100, 20]
    });
}

#[test]
fn one_partition_may_take_most_of_what_a_transaction_reads_but_all_together_no_more() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 1, 1, 1).await;
        let node = cluster.node(1);
        node.run(Quorum, "CREATE TABLE k.u (p int PRIMARY KEY, t text)")
            .await;
        let keys = |count| Vec::from_iter((0..count).map(|key: i32| key.to_string())).join(", ");
        let read = transaction(&format!("SELECT t FROM k.u WHERE p IN ({});", keys(256)));
        let text = "x".repeat(20_000);
        let update = |keys: String| format!("UPDATE k.u SET t = '{text}' WHERE p IN ({keys})");
        node.run(Quorum, &update(keys(2))).await;
        assert_eq!(answer(node, &read).await.unwrap().len(), 2);
        for key in 2..220 {
            node.run(Quorum, &update(key.to_string())).await;
        }
        node.set_options(|options| options.write_timeout = 20 * SECOND);
        let error = node.request(Quorum, &read).await.unwrap_err().to_string();
        assert!(error.contains("4194304 bytes of reads"), "{error}");
        node.run(Quorum, "DELETE FROM k.u WHERE p = 0").await;
        assert_eq!(node.node.shared.strong.counters().locks_expired.get(), 0);
    });
}
