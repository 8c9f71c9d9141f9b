//! Transactions whose tablets move, split, merge, or are truncated or repaired.

use cql_types::Consistency::Quorum;
use messina_sim::tablets::{tablets, token};
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_topology::TabletChange;
use tokio::time::{sleep, timeout};

use super::super::injected_bugs::assert_needed;
use super::super::strong::strong_with;
use super::super::strong_merges::{MIDDLE, resize};
use super::super::{HOLD, SECOND, move_tablet};
use super::{AFTER, Bank, LOCK, PREPARE, QUERY, RESOLVE, key_led_by, set, transaction};
use crate::machine::run;

#[test]
fn records_move_with_their_tablet_and_survive_a_power_loss() {
    assert_needed(node_strong::bugs::SnapshotWithoutRecords, async |bugs| {
        let mut bank = Bank::with_factor(bugs, 1).await;
        bank.transfer_unresolved().await;
        move_tablet(bank.from, bank.node(1), bank.node(3)).await;
        let machine = bank.cluster.kill(3).await;
        bank.cluster.start(3, machine).await;
        sleep(3 * SECOND).await;
        bank.balances().await == AFTER
    });
}

#[test]
fn records_follow_a_split() {
    assert_needed(node_strong::bugs::SplitWithoutRecords, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.transfer_unresolved().await;
        let split = TabletChange::Split(vec![token(&bank.node(1).state(), bank.from)]);
        resize(bank.node(1), split).await;
        sleep(3 * SECOND).await;
        bank.balances().await == AFTER
    });
}

#[test]
fn a_merge_waits_for_the_records_of_its_tablets() {
    assert_needed(node_strong::bugs::MergeWithRecords, async |bugs| {
        let cluster = strong_with(bugs, 3, 3, 1).await;
        cluster.stop_balancer().await;
        resize(cluster.node(1), TabletChange::Split(vec![MIDDLE])).await;
        let bank = Bank::open(cluster, 0, 3).await;
        bank.transfer_unresolved().await;
        resize(bank.node(1), TabletChange::Merge(vec![MIDDLE])).await;
        sleep(SECOND / 2).await;
        bank.end_injections();
        sleep(2 * SECOND).await;
        assert_eq!(tablets(&bank.node(1).state()).len(), 1);
        bank.balances().await == AFTER
    });
}

#[test]
fn a_repair_does_not_end_before_a_prepared_transaction() {
    assert_needed(node_strong::bugs::RepairIgnoresRecords, async |bugs| {
        let bank = Bank::new(bugs).await;
        bank.transfer_unresolved().await;
        // Its time would let the tombstones of the transaction be purged before all replicas have them.
        let mut repair = std::pin::pin!(bank.node(1).repair_all());
        if timeout(5 * SECOND, &mut repair).await.is_ok() {
            return false;
        }
        bank.end_injections();
        repair.await;
        true
    });
}

#[test]
fn a_truncation_comes_wholly_before_or_after_a_transaction() {
    for (point, copied) in [(LOCK, &[][..]), (PREPARE, &[]), (RESOLVE, &[10])] {
        run(1, async {
            let bank = Bank::new(InjectedBugs::NONE).await;
            let (node, from, to) = (bank.node(3), bank.from, bank.to);
            node.run(Quorum, "CREATE TABLE k.u (p int PRIMARY KEY, v int)")
                .await;
            bank.set_timeout(20 * SECOND);
            bank.node(2).inject(point, HOLD);
            let copy = transaction(&format!(
                "LET a = (SELECT v FROM k.t WHERE p = {from}); \
                 UPDATE k.t SET v = a.v WHERE p = {to}; UPDATE k.u SET v = a.v WHERE p = 0;"
            ));
            tokio::join!(node.run(Quorum, &copy), async {
                bank.node(2).hit(point).await;
                node.run(Quorum, "TRUNCATE k.t").await;
                bank.end_injections();
            });
            assert_eq!(bank.balances().await, [0; 0], "{point}");
            assert_eq!(
                node.run(Quorum, "SELECT v FROM k.u").await,
                copied,
                "{point}"
            );
        });
    }
}

#[test]
fn a_table_that_is_dropped_during_its_prepare_leaves_the_outcome_unknown() {
    run(1, async {
        let bank = Bank::new(InjectedBugs::NONE).await;
        let node = bank.node(3);
        node.run(Quorum, "CREATE TABLE k.u (p int PRIMARY KEY, v int)")
            .await;
        sleep(4 * SECOND).await;
        bank.set_timeout(25 * SECOND);
        bank.node(2).inject(PREPARE, Action::Fail);
        bank.inject_all(QUERY, Action::Fail);
        bank.inject_all(RESOLVE, Action::Fail);
        let both = transaction(&format!(
            "{}; UPDATE k.u SET v = 1 WHERE p = {};",
            set(bank.from, 0),
            key_led_by(bank.node(2), "u")
        ));
        let (response, ()) = tokio::join!(node.request(Quorum, &both), async {
            bank.node(2).hit(PREPARE).await;
            bank.node(1).run(Quorum, "DROP TABLE k.u").await;
        });
        // Until the coordinator has given up resolving it.
        sleep(3 * SECOND).await;
        assert_eq!(bank.balances().await, [0, 20]);
        let error = response.unwrap_err().to_string();
        assert!(error.contains("may have been"), "{error}");
    });
}
