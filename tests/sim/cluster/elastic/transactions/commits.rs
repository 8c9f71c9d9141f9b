//! Locks, prepares and recovery.

use cql_types::Consistency::Quorum;
use futures_util::future::join_all;
use messina_sim::tablets::token;
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_storage::Reserve;
use rstest::rstest;
use tokio::time::{sleep, timeout};

use super::super::injected_bugs::assert_needed;
use super::super::strong::answer;
use super::super::strong_merges::write_ahead_of_clocks;
use super::super::{HOLD, SECOND, until};
use super::{
    AFTER, BEFORE, Bank, LOCK, PREPARE, QUERY, RECEIVE_RAFT, RESOLVE, SEND_RAFT, select, set,
    transaction, transfer,
};
use crate::machine::run;

#[test]
fn contention_aborts_nothing_and_leaves_the_groups_idle() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let members = &bank.cluster.members;
        let (there, back) = (transfer(bank.from, bank.to), transfer(bank.to, bank.from));
        let clients = members
            .iter()
            .cycle()
            .zip([&there, &back].into_iter().cycle());
        join_all(
            clients
                .take(31)
                .map(|(member, statement)| member.run(Quorum, statement)),
        )
        .await;
        assert_eq!(bank.balances().await, AFTER);
        let handles = Vec::from_iter(members.iter().map(|member| &member.node.shared.strong));
        until("all groups are idle", || {
            handles.iter().all(|one| one.awake_groups() == 0)
        })
        .await;
        assert!(
            handles
                .iter()
                .any(|one| one.counters().lock_waits.get() > 0)
        );
        for counters in handles.iter().map(|one| one.counters()) {
            assert_eq!(counters.transaction_retries.get(), 0);
            assert_eq!(counters.transactions_recovered.get(), 0);
            assert_eq!(counters.locks_expired.get(), 0);
        }
    });
}

#[test]
fn a_lock_goes_to_the_oldest_request_even_if_that_joins_the_queue_last() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.set_timeout(10 * SECOND);
        bank.transfer_unresolved().await;
        bank.inject_all(LOCK, Action::Delay(SECOND / 10));
        // With DISTINCT, and through its leader, it asks for the lock at once.
        bank.node(1)
            .set_options(|options| options.write_timeout = 10 * SECOND);
        let read = format!("SELECT DISTINCT p FROM k.t WHERE p = {}", bank.from);
        let older = transaction(&format!("{read}; {};", set(bank.from, 1)));
        let younger = async {
            // The age of the older request does not include the delay of its second attempt to lock.
            sleep(SECOND * 3 / 20).await;
            bank.node(3).run(Quorum, &set(bank.from, 2)).await
        };
        let release = async {
            sleep(SECOND / 2).await;
            bank.end_injections();
        };
        tokio::join!(bank.node(1).run(Quorum, &older), younger, release);
        assert_eq!(bank.balances().await, [2, AFTER[1]]);
    });
}

#[test]
fn wide_transactions_that_share_one_partition_all_commit_in_time() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let state = bank.node(1).state();
        let mut keys = Vec::from_iter(-400..0);
        keys.sort_by_key(|key| token(&state, *key));
        let shared = keys.remove(0);
        // Taken one by one, the locks of a transaction would need more than its timeout.
        bank.inject_all(LOCK, Action::Delay(SECOND / 30));
        let statements = Vec::from_iter(keys.chunks(100).map(|own| {
            let updates = own.iter().chain([&shared]).map(|key| set(*key, 1) + ";");
            transaction(&String::from_iter(updates))
        }));
        join_all(statements.iter().map(|one| bank.node(3).run(Quorum, one))).await;
        assert_eq!(
            bank.node(3).run(Quorum, "SELECT v FROM k.t").await.len(),
            402
        );
    });
}

#[rstest]
#[case::transaction("BEGIN TRANSACTION", "COMMIT TRANSACTION")]
#[case::batch("BEGIN BATCH", "APPLY BATCH")]
fn a_client_that_disconnects_leaves_no_lock(#[case] begin: &str, #[case] end: &str) {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        bank.set_timeout(20 * SECOND);
        // One lock is granted before the client leaves, and the other after that.
        bank.node(2).inject(LOCK, Action::Delay(SECOND / 5));
        let statement = format!("{begin} {}; {}; {end}", set(bank.from, 1), set(bank.to, 2));
        let request = bank.node(3).request(Quorum, &statement);
        timeout(SECOND / 10, request).await.unwrap_err();
        sleep(SECOND / 5).await;
        bank.end_injections();
        timeout(SECOND / 2, bank.transfer()).await.unwrap().unwrap();
        assert_eq!(bank.balances().await, [0, 3]);
    });
}

#[test]
fn a_coordinator_that_dies_at_any_step_blocks_nothing_for_long() {
    for (point, nodes, expected) in [
        (PREPARE, &[1, 2][..], BEFORE),
        (PREPARE, &[1], BEFORE),
        (RESOLVE, &[1, 2], AFTER),
        (RESOLVE, &[1], AFTER),
    ] {
        run(1, async {
            let mut bank = Bank::new(InjectedBugs::NONE).await;
            for number in nodes {
                bank.node(*number).inject(point, Action::Fail);
            }
            let _ = timeout(SECOND / 10, bank.transfer()).await;
            bank.cluster.kill(3).await;
            sleep(SECOND / 2).await;
            bank.end_injections();
            // It has the default timeout of 2 s.
            bank.node(1)
                .run(Quorum, &transfer(bank.from, bank.to))
                .await;
            assert_eq!(
                bank.balances().await,
                [expected[0] - 1, expected[1] + 1],
                "{point} {nodes:?}"
            );
        });
    }
}

#[test]
fn a_lock_of_a_former_leader_admits_no_prepare() {
    assert_needed(node_strong::bugs::PrepareInAnotherTerm, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.set_timeout(20 * SECOND);
        bank.inject_all(PREPARE, HOLD);
        let (transferred, ()) = tokio::join!(bank.transfer(), async {
            bank.node(1).hit(PREPARE).await;
            bank.depose_first().await;
            bank.node(3).run(Quorum, &set(bank.from, 100)).await;
            bank.end_injections();
        });
        transferred.unwrap();
        bank.balances().await == [99, 21]
    });
}

#[test]
fn what_a_transaction_has_read_holds_until_it_commits() {
    assert_needed(node_strong::bugs::NoRecordForReads, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.set_timeout(20 * SECOND);
        bank.node(2).inject(PREPARE, HOLD);
        let (read, to) = (select(bank.from), bank.to);
        let copy = transaction(&format!(
            "LET a = ({read}); UPDATE k.t SET v = a.v WHERE p = {to};"
        ));
        tokio::join!(bank.node(3).run(Quorum, &copy), async {
            bank.node(2).hit(PREPARE).await;
            bank.depose_first().await;
            bank.node(3).run(Quorum, &set(bank.from, 100)).await;
            // So the copy comes after that write.
            assert_eq!(bank.node(3).run(Quorum, &select(to)).await, [20]);
            bank.end_injections();
        });
        bank.balances().await == [100, 100]
    });
}

#[test]
fn a_prepare_without_a_response_leaves_the_outcome_unknown() {
    assert_needed(node_strong::bugs::AbortOnTimeout, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.set_timeout(8 * SECOND);
        // All logs get the record, and only the next leader commits it.
        bank.node(1).inject(RECEIVE_RAFT, Action::Fail);
        let error = bank.transfer().await.unwrap_err();
        assert_eq!(bank.balances().await, AFTER);
        error.contains("may have been")
    });
}

#[test]
fn a_recovery_counts_no_record_that_is_then_lost() {
    assert_needed(node_strong::bugs::RefuseWithoutEntry, async |bugs| {
        let mut bank = Bank::new(bugs).await;
        bank.set_timeout(20 * SECOND);
        bank.node(1).inject(PREPARE, HOLD);
        bank.node(1).inject(QUERY, HOLD);
        let lose_record = async {
            bank.node(1).hit(QUERY).await;
            bank.node(1).inject(SEND_RAFT, Action::Fail);
            for point in [PREPARE, QUERY] {
                bank.end_injection(1, point);
                sleep(SECOND / 10).await;
            }
        };
        tokio::select! {
            biased;
            response = bank.transfer() => panic!("{response:?}"),
            () = lose_record => {}
        }
        bank.cluster.kill(1).await;
        sleep(8 * SECOND).await;
        bank.balances().await.iter().sum::<i32>() == 30
    });
}

#[test]
fn a_prepare_that_comes_after_a_recovery_is_refused() {
    assert_needed(node_strong::bugs::PrepareAfterRefusal, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.set_timeout(20 * SECOND);
        bank.node(1).inject(PREPARE, HOLD);
        bank.node(1).inject(RESOLVE, HOLD);
        let (transferred, ()) = tokio::join!(bank.transfer(), async {
            bank.node(1).hit(RESOLVE).await;
            bank.end_injection(1, PREPARE);
        });
        transferred.unwrap();
        bank.balances().await == AFTER
    });
}

#[test]
fn a_commit_is_remembered_while_a_partition_is_prepared() {
    assert_needed(node_strong::bugs::ForgetCommitEarly, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.transfer_unresolved().await;
        bank.end_injection(2, RESOLVE);
        sleep(3 * SECOND).await;
        bank.balances().await == AFTER
    });
}

#[test]
fn a_new_leader_keeps_prepared_partitions_locked() {
    assert_needed(node_strong::bugs::LeadWithoutLocks, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.set_timeout(20 * SECOND);
        bank.transfer_unresolved().await;
        bank.depose_first().await;
        let stale = format!("{} IF v = 10", set(bank.from, 0));
        let (response, ()) = tokio::join!(answer(bank.node(3), &stale), async {
            sleep(SECOND).await;
            bank.end_injections();
        });
        response.unwrap();
        bank.balances().await == AFTER
    });
}

#[test]
fn a_write_comes_after_a_commit_whose_time_is_ahead_of_its_clock() {
    assert_needed(node_strong::bugs::CommitKeepsWriteTime, async |bugs| {
        let bank = Bank::new(bugs).await;
        let node = bank.node(3);
        node.run(Quorum, "CREATE TABLE k.u (p int PRIMARY KEY, v int)")
            .await;
        write_ahead_of_clocks(&bank.cluster).await;
        let both =
            transaction("UPDATE k.t SET v = 1 WHERE p = 0; UPDATE k.u SET v = 1 WHERE p = 0;");
        node.run(Quorum, &both).await;
        node.run(Quorum, "UPDATE k.u SET v = 2 WHERE p = 0").await;
        node.run(Quorum, "SELECT v FROM k.u").await == [2]
    });
}

#[test]
fn a_full_disk_refuses_a_prepare_and_still_resolves() {
    run(1, async {
        let mut bank = Bank::with_factor(InjectedBugs::NONE, 1).await;
        let mut machine = bank.cluster.kill(1).await;
        machine.options.storage.reserve = Reserve::Fixed(4 << 20);
        bank.cluster.start(1, machine).await;
        sleep(3 * SECOND).await;
        bank.transfer_unresolved().await;
        let (full, files) = (&bank.node(1).node.shared, &bank.node(1).machine.sim.files);
        files.set_quota(Some(files.used()));
        until("the disk is full", || full.storage.disk().is_full()).await;
        assert_eq!(bank.balances().await, AFTER);
        let alone = transaction(&format!("{};", set(bank.from, 0)));
        bank.node(3).request(Quorum, &alone).await.unwrap_err();
        sleep(3 * SECOND).await;
        assert_eq!(full.strong.counters().locks_expired.get(), 0);
        let error = bank.transfer().await.unwrap_err();
        assert!(
            error.contains("disk") && !error.contains("may have been"),
            "{error}"
        );
        assert_eq!(bank.balances().await, AFTER);
    });
}
