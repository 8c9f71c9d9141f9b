//! When tombstones are purged, and each rule that keeps deleted rows from returning.

use cql_types::Consistency::{All, Any, One};
use node_api::RepairRequest;
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::super::address;
use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, HOLD, SECOND, TABLE, move_tablet};
use super::whole;
use crate::machine::run;

const INSERT: &str = "INSERT INTO k.t (p) VALUES (0) USING TIMESTAMP 1";
const DELETE: &str = "DELETE FROM k.t USING TIMESTAMP 2 WHERE p = 0";

fn table(grace_s: u32, mode: &str) -> String {
    let mode = if mode.is_empty() {
        String::new()
    } else {
        format!("'mode': '{mode}', ")
    };
    format!(
        "{TABLE} WITH gc_grace_seconds = {grace_s} AND tombstone_gc = {{{mode}'propagation_delay_in_seconds': 0}}"
    )
}

/// Three replicas of a row, of which node 1 alone may have deleted it.
async fn with_row(bugs: InjectedBugs, is_deleted: bool) -> Cluster {
    let cluster = Cluster::for_repair(bugs, 3, &table(0, "")).await;
    cluster.node(1).run(All, INSERT).await;
    if is_deleted {
        cluster.node(1).run_alone(&[DELETE]).await;
        sleep(2 * SECOND).await;
    }
    cluster
}

async fn stays_deleted(cluster: &Cluster) -> bool {
    cluster.purge_all().await;
    cluster.node(1).repair_all().await;
    cluster
        .node(1)
        .run(All, "SELECT p FROM k.t")
        .await
        .is_empty()
}

#[test]
fn each_mode_waits_for_what_it_says() {
    // Whether a tombstone is left before and after a repair.
    for (grace_s, mode, expected) in [
        (0, "", [true, false]),
        (900, "", [true, true]),
        (0, "timeout", [false, false]),
        (900, "timeout", [true, true]),
        (900, "repair", [true, false]),
        (900, "immediate", [false, false]),
        (0, "disabled", [true, true]),
    ] {
        run(1, async {
            let cluster = Cluster::for_repair(InjectedBugs::NONE, 3, &table(grace_s, mode)).await;
            cluster
                .node(1)
                .run(All, "DELETE v FROM k.t WHERE p = 0")
                .await;
            sleep(2 * SECOND).await;
            for is_left in expected {
                cluster.purge_all().await;
                assert_eq!(
                    !cluster.node(2).fragments().await.is_empty(),
                    is_left,
                    "{grace_s} {mode:?}"
                );
                cluster.node(1).repair_all().await;
            }
        });
    }
}

#[test]
fn a_tombstone_waits_for_repair() {
    assert_needed(node_local::bugs::IgnoreRepairTime, async |bugs| {
        stays_deleted(&with_row(bugs, true).await).await
    });
}

#[test]
fn a_repair_without_one_replica_records_no_time() {
    assert_needed(node_repair::bugs::RepairTimeWithoutReplica, async |bugs| {
        let cluster = with_row(bugs, true).await;
        cluster
            .node(1)
            .try_repair(RepairRequest {
                ignored_hosts: vec![address(3).to_string()],
                ..whole()
            })
            .await
            .unwrap();
        assert_eq!(cluster.node(2).keys("k.t").await, [0; 0]);
        stays_deleted(&cluster).await
    });
}

#[test]
fn the_repair_time_is_its_start() {
    assert_needed(node_repair::bugs::RepairTimeAtEnd, async |bugs| {
        let cluster = with_row(bugs, false).await;
        let node = cluster.node(1);
        node.inject("repair_before_close", HOLD);
        tokio::join!(node.repair_all(), async {
            node.hit("repair_before_close").await;
            node.run_alone(&[DELETE]).await;
            sleep(2 * SECOND).await;
            node.end_injections();
        });
        stays_deleted(&cluster).await
    });
}

#[test]
fn a_failed_flush_of_hints_records_no_time() {
    assert_needed(
        node_repair::bugs::RepairTimeAfterFailedFlush,
        async |bugs| {
            let cluster = Cluster::for_repair(bugs, 4, &table(900, "repair")).await;
            let (replicas, others) = cluster.replicas(0);
            cluster.set_hint_window(900);
            for point in ["rpc_send_write", "rpc_send_hints"] {
                others[0].inject(point, Action::Fail);
            }
            others[0].run(Any, INSERT).await;
            sleep(2 * SECOND).await;
            let tablets = node_api::RepairTablets::Owning(vec![messina_sim::tablets::token(
                &others[0].state(),
                0,
            )]);
            let outcome = replicas[0]
                .try_repair(RepairRequest { tablets, ..whole() })
                .await;
            assert!(bugs.any() || outcome.unwrap_err().contains("hints were not delivered"));
            others[0].end_injections();
            sleep(5 * SECOND).await;
            replicas[0].run(All, "SELECT p FROM k.t").await == [0]
        },
    );
}

/// Its coordinator joins after the repair with a clock that is behind, so the hint is dated before it.
#[test]
fn a_hint_from_before_a_repair_is_not_replayed() {
    assert_needed(node_cluster::bugs::ReplayAfterRepair, async |bugs| {
        let mut cluster = Cluster::for_repair(bugs, 3, &table(900, "repair")).await;
        cluster.node(1).run(All, DELETE).await;
        sleep(2 * SECOND).await;
        cluster.node(1).repair_all().await;
        cluster.purge_all().await;
        assert_eq!(cluster.node(1).fragments().await, [""; 0]);
        let machine = cluster.machine(4);
        machine.sim.clock.jump_wall_micros(-8_000_000);
        cluster.start(4, machine).await;
        let late = cluster.node(4);
        late.inject("rpc_send_write", Action::Fail);
        late.run(Any, INSERT).await;
        late.end_injections();
        sleep(60 * SECOND).await;
        late.run(All, "SELECT p FROM k.t").await.is_empty()
    });
}

#[test]
fn nothing_is_purged_between_reading_and_writing() {
    assert_needed(node_repair::bugs::PurgeDuringRepair, async |bugs| {
        let cluster = Cluster::for_repair(bugs, 3, &table(0, "immediate")).await;
        let node = cluster.node(1);
        node.run_alone(&[INSERT]).await;
        node.inject("repair_before_write", HOLD);
        tokio::join!(node.repair_all(), async {
            node.hit("repair_before_write").await;
            node.run(All, DELETE).await;
            cluster.purge_all().await;
            node.end_injections();
        });
        node.run(All, "SELECT p FROM k.t").await.is_empty()
    });
}

#[test]
fn a_repair_writes_nothing_after_its_tablet_has_moved() {
    assert_needed(node_replica::bugs::IgnoreClosedSession, async |bugs| {
        let cluster = Cluster::for_repair(bugs, 4, &table(0, "immediate")).await;
        let (replicas, others) = cluster.replicas(0);
        let (node, moved) = (replicas[0], replicas[1]);
        node.run_alone(&[INSERT]).await;
        node.inject("repair_before_write", HOLD);
        let tablets =
            node_api::RepairTablets::Owning(vec![messina_sim::tablets::token(&node.state(), 0)]);
        let (outcome, ()) = tokio::join!(
            node.try_repair(RepairRequest { tablets, ..whole() }),
            async {
                node.hit("repair_before_write").await;
                move_tablet(0, moved, others[0]).await;
                move_tablet(0, others[0], moved).await;
                node.run(All, DELETE).await;
                cluster.purge_all().await;
                node.end_injections();
            }
        );
        outcome.unwrap();
        moved.keys("k.t").await.is_empty()
    });
}

#[test]
fn a_young_batch_is_replayed_early_only_in_the_mode_repair() {
    for (mode, expected) in [("repair", vec![0, 1]), ("timeout", vec![])] {
        run(1, async {
            let cluster = Cluster::for_repair(InjectedBugs::NONE, 3, &table(900, mode)).await;
            let node = cluster.node(1);
            node.inject("batch_logged", Action::Fail);
            node.request(
                One,
                &format!("BEGIN BATCH {INSERT}; INSERT INTO k.t (p) VALUES (1); APPLY BATCH"),
            )
            .await
            .unwrap_err();
            node.repair_all().await;
            assert_eq!(node.keys("k.t").await, expected, "{mode}");
        });
    }
}

#[test]
fn the_mode_repair_trusts_no_repair_without_a_flush() {
    run(1, async {
        let cluster = with_row(InjectedBugs::NONE, false).await;
        let node = cluster.node(1);
        node.repair_all().await;
        node.inject("repair_before_close", HOLD);
        tokio::join!(node.repair_all(), async {
            node.hit("repair_before_close").await;
            node.run(
                One,
                "ALTER TABLE k.t WITH tombstone_gc = {'mode': 'repair'}",
            )
            .await;
            node.end_injections();
        });
        assert!(node.repair_times().iter().all(Option::is_none));
    });
}
