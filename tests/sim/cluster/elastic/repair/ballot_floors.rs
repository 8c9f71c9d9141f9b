//! The least ballot of a table comes from the times that conditional updates have used, and from no clock as such.

use cql_types::Consistency::{All, One};
use node_env::InjectedBugs;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::injected_bugs::assert_needed;
use super::super::strong_times::{SKEW, restore_rows};
use super::super::{Cluster, SECOND, TABLE, all_keys, replication};
use crate::machine::run;

const HOURS: i64 = 8 * 3_600_000_000;

async fn apply(member: &Member, statement: &str) {
    let mut client = member.node.connect(0).await.unwrap();
    let response = client.query(statement).await.unwrap();
    assert_eq!(response.cells()[0][0], Some(vec![1]), "{statement}");
}

/// The first conditional update of a run stores its ballot, and this one does not.
async fn apply_without_ballot(member: &Member, statement: &str) {
    apply(member, "INSERT INTO k.t (p) VALUES (0) IF NOT EXISTS").await;
    sleep(3 * SECOND).await;
    apply(member, statement).await;
}

async fn restart(cluster: &mut Cluster, number: u8, jump_micros: i64) {
    let machine = cluster.kill(number).await;
    machine.sim.clock.jump_wall_micros(jump_micros);
    cluster.start(number, machine).await;
    sleep(5 * SECOND).await;
}

/// Whether a plain DELETE removes what a transaction has just inserted.
async fn is_deletable(member: &Member) -> bool {
    apply(member, "INSERT INTO k.t (p, v) VALUES (1, 1) IF NOT EXISTS").await;
    member.run(All, "DELETE FROM k.t WHERE p = 1").await;
    member
        .run(All, "SELECT v FROM k.t WHERE p = 1")
        .await
        .is_empty()
}

#[rstest]
fn a_wrong_clock_puts_no_transaction_ahead(#[values(1, 3)] factor: usize) {
    assert_needed(node_cluster::bugs::BallotFloorFromClock, async |bugs| {
        let mut cluster = Cluster::with_bugs(bugs, 3, 1, TABLE).await;
        cluster.stop_balancer().await;
        let (replicas, others) = cluster.replicas(1);
        let (wrong, right) = (replicas[0].number, others[0].number);
        apply_without_ballot(
            cluster.node(right),
            "INSERT INTO k.t (p) VALUES (1) IF NOT EXISTS",
        )
        .await;
        cluster
            .node(right)
            .run(All, "DELETE FROM k.t WHERE p = 1")
            .await;
        restart(&mut cluster, wrong, HOURS).await;
        let alter = format!("ALTER KEYSPACE k WITH {}", replication(factor));
        cluster.node(right).run(One, &alter).await;
        cluster.settle(factor).await;
        restart(&mut cluster, wrong, -HOURS).await;
        is_deletable(cluster.node(right)).await
    });
}

#[rstest]
fn a_time_that_was_used_stays_below_later_transactions(#[values(false, true)] restarts: bool) {
    run(1, async {
        let mut cluster = Cluster::with_bugs(InjectedBugs::NONE, 1, 1, TABLE).await;
        restart(&mut cluster, 1, HOURS).await;
        let node = cluster.node(1);
        apply_without_ballot(node, "INSERT INTO k.t (p, v) VALUES (1, 1) IF NOT EXISTS").await;
        assert!(node.node.shared.env.clock.conditional_times().bound().0 > 0);
        if restarts {
            restart(&mut cluster, 1, -HOURS).await;
        } else {
            node.machine.sim.clock.jump_wall_micros(-HOURS);
        }
        cluster
            .node(1)
            .node
            .shared
            .clock_file
            .confirm()
            .await
            .unwrap();
        sleep(3 * SECOND).await;
        restart(&mut cluster, 1, 0).await;
        let node = cluster.node(1);
        apply(node, "UPDATE k.t SET v = 2 WHERE p = 1 IF v = 1").await;
        assert_eq!(node.run(One, "SELECT v FROM k.t WHERE p = 1").await, [2]);
    });
}

#[rstest]
fn transactions_follow_restored_rows_that_are_ahead_of_the_clocks(#[values(1, 3)] factor: usize) {
    run(1, async {
        let cluster = Cluster::with_bugs(InjectedBugs::NONE, 3, factor, TABLE).await;
        restore_rows(&cluster, SKEW).await;
        let node = cluster.node(2);
        for key in all_keys() {
            let update = format!("UPDATE k.t SET v = 1 WHERE p = {key} IF v = 0");
            apply(node, &update).await;
        }
        let values = node.run(All, "SELECT v FROM k.t").await;
        assert_eq!(values, vec![1; all_keys().len()]);
    });
}

#[test]
fn a_restored_timestamp_of_a_client_puts_no_transaction_ahead() {
    run(1, async {
        let cluster = Cluster::with_bugs(InjectedBugs::NONE, 3, 3, TABLE).await;
        restore_rows(&cluster, HOURS).await;
        let node = cluster.node(2);
        apply(node, "INSERT INTO k.t (p, v) VALUES (-1, 1) IF NOT EXISTS").await;
        node.run(All, "DELETE FROM k.t WHERE p = -1").await;
        let values = node.run(All, "SELECT v FROM k.t WHERE p = -1").await;
        assert!(values.is_empty());
    });
}
