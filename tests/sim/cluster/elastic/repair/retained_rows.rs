//! The rows of a node whose replicas were rebuilt without it: what only it had arrives, and nothing
//! deleted comes back.

use cql_types::Consistency::{All, One};
use node_cluster::{PurgeHold, RetainedRange};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Deadline, InjectedBugs};
use node_group0::NodeOperation;
use tokio::time::sleep;

use super::super::healing::{SELECT, UPDATE, await_delivered, cluster, heal, nodes, victim};
use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, SECOND, TABLE, TIMEOUT, move_tablet, until};
use crate::machine::{Machine, run};

const RACKS: &str = "1111";

const WITHOUT_GRACE: &str = "CREATE TABLE k.t (p int, c int, PRIMARY KEY (p, c)) WITH gc_grace_seconds = 0 \
                             AND tombstone_gc = {'propagation_delay_in_seconds': 0}";

/// Longer than the purge hold of a table without a grace lasts.
const FOUR_DAYS_MICROS: i64 = 4 * 86_400_000_000;

/// Starts a node that was healed, which cannot deliver until its injections end.
pub(super) async fn start_without_delivery(cluster: &mut Cluster, number: u8, machine: Machine) {
    let injections = &machine.injections;
    injections.enable_early(
        "rpc_send_delivery",
        Action::Fail,
        Times::Always,
        Parameters::new(),
    );
    cluster.start(number, machine).await;
    until("a node is back in", || {
        let mut members = cluster.members.iter();
        members.all(|member| member.state().topology.healing.out.is_empty())
    })
    .await;
    // Until all have heard it.
    sleep(3 * SECOND).await;
}

/// A write that one replica alone has acknowledged, and that node after it was healed.
pub(super) async fn lone_write(cluster: &mut Cluster) -> (u8, Machine) {
    let number = victim(cluster);
    cluster.node(number).run_alone(&[UPDATE]).await;
    (number, heal(cluster, number).await)
}

/// Lets the holds for the node of a stopped machine expire.
pub(super) async fn expire_holds(cluster: &Cluster, machine: &Machine) {
    machine.sim.clock.jump_wall_micros(FOUR_DAYS_MICROS);
    for member in &cluster.members {
        member.machine.sim.clock.jump_wall_micros(FOUR_DAYS_MICROS);
        member.node.shared.env.clock.trust_wall();
    }
    until("the hold is released", || {
        let holds = PurgeHold::all(&cluster.node(1).state().system_cache);
        holds.iter().all(|hold| hold.is_released)
    })
    .await;
    sleep(2 * SECOND).await;
}

/// The same, and repairs without that node.
async fn release_holds(cluster: &Cluster, machine: &Machine) {
    expire_holds(cluster, machine).await;
    cluster.node(1).repair_all().await;
}

#[test]
fn a_write_that_only_the_healed_node_had_is_delivered() {
    assert_needed(
        node_group0::bugs::DiscardRowsOfHealedReplica,
        async |bugs| {
            let mut cluster = cluster(bugs, RACKS, 3, TABLE).await;
            let (number, machine) = lone_write(&mut cluster).await;
            cluster.start(number, machine).await;
            await_delivered(&cluster).await;
            cluster.node(1).run(All, SELECT).await == [7]
        },
    );
}

#[test]
fn a_delivery_obeys_the_throughput_limit_of_streams() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, RACKS, 3, TABLE).await;
        let (number, mut machine) = lone_write(&mut cluster).await;
        // Three copies of the row and its hash are more than 60 bytes.
        machine.options.balancing.stream_bytes_per_second = 4;
        cluster.start(number, machine).await;
        sleep(15 * SECOND).await;
        assert!(PurgeHold::any(&cluster.node(1).state().system_cache));
        await_delivered(&cluster).await;
        assert_eq!(cluster.node(1).run(All, SELECT).await, [7]);
    });
}

#[test]
fn a_table_without_a_grace_waits_for_the_delivery_too() {
    assert_needed(node_cluster::bugs::ReleaseHoldEarly, async |bugs| {
        let table = format!("{TABLE} WITH gc_grace_seconds = 0");
        let mut cluster = cluster(bugs, RACKS, 3, &table).await;
        let (number, machine) = lone_write(&mut cluster).await;
        sleep(15 * SECOND).await;
        cluster.start(number, machine).await;
        await_delivered(&cluster).await;
        cluster.node(1).run(All, SELECT).await == [7]
    });
}

/// With the short logs of the simulation the node catches up by a snapshot.
#[test]
fn the_rows_outlast_restarts_and_the_return_of_their_tablet() {
    let long_log = |machine: &mut Machine| {
        let retention = &mut machine.options.group0.log_retention;
        (retention.snapshot_entries, retention.trailing_entries) = (1_000, 1_000);
    };
    let changes: [fn(&mut Machine); 2] = [|_| {}, long_log];
    for change in changes {
        run(1, async {
            let empty = nodes(InjectedBugs::NONE, RACKS, change).await;
            let mut cluster = Cluster::found(empty, 0, 3, TABLE).await;
            let (number, machine) = lone_write(&mut cluster).await;
            start_without_delivery(&mut cluster, number, machine).await;
            let returned = cluster.node(number);
            move_tablet(0, cluster.replicas(0).0[0], returned).await;
            let reports = returned.node.shared.group0.reports();
            until("health tells of it", || {
                reports.delivery.load().obstacle.is_some()
            })
            .await;
            assert!(RetainedRange::any(&returned.state().system_cache));
            returned.node.purge().await.unwrap();
            let machine = cluster.kill(number).await;
            cluster.start(number, machine).await;
            await_delivered(&cluster).await;
            for member in cluster.replicas(0).0 {
                assert_eq!(member.keys("k.t").await, [0], "node {}", member.number);
            }
        });
    }
}

#[test]
fn tombstones_are_kept_until_the_node_has_delivered() {
    assert_needed(node_local::bugs::PurgeDuringHold, async |bugs| {
        let table = format!(
            "{TABLE} WITH tombstone_gc = {{'mode': 'repair', 'propagation_delay_in_seconds': 0}}"
        );
        let mut cluster = cluster(bugs, RACKS, 3, &table).await;
        let update = "UPDATE k.t USING TIMESTAMP 1 SET v = 7 WHERE p = 0";
        cluster.node(1).run(All, update).await;
        let number = victim(&cluster);
        let machine = heal(&mut cluster, number).await;
        let delete = "DELETE FROM k.t USING TIMESTAMP 2 WHERE p = 0";
        cluster.node(1).run(All, delete).await;
        start_without_delivery(&mut cluster, number, machine).await;
        cluster.node(1).repair_all().await;
        cluster.purge_all().await;
        cluster.node(number).end_injections();
        await_delivered(&cluster).await;
        cluster.node(1).run(All, SELECT).await.is_empty()
    });
}

/// The second node has taken part in a repair, but that lacked the delete of the first.
#[test]
fn a_delivered_delete_is_kept_for_a_node_that_was_lost_later() {
    assert_needed(node_group0::bugs::HoldOnlySinceRepair, async |bugs| {
        let table = format!(
            "{TABLE} WITH gc_grace_seconds = 0 \
             AND tombstone_gc = {{'mode': 'repair', 'propagation_delay_in_seconds': 0}}"
        );
        let mut cluster = cluster(bugs, "11111", 3, &table).await;
        let update = "UPDATE k.t USING TIMESTAMP 1 SET v = 7 WHERE p = 0";
        let delete = "DELETE FROM k.t USING TIMESTAMP 2 WHERE p = 0";
        cluster.node(1).run(All, update).await;
        let first = victim(&cluster);
        cluster.node(first).run_alone(&[delete]).await;
        let first_machine = heal(&mut cluster, first).await;
        release_holds(&cluster, &first_machine).await;
        let second = victim(&cluster);
        let host = cluster.node(second).host();
        let second_machine = heal(&mut cluster, second).await;
        cluster.start(first, first_machine).await;
        until("the first node has delivered", || {
            let holds = PurgeHold::all(&cluster.node(1).state().system_cache);
            holds.iter().all(|hold| hold.host == host)
        })
        .await;
        sleep(2 * SECOND).await;
        cluster.purge_all().await;
        cluster.start(second, second_machine).await;
        await_delivered(&cluster).await;
        cluster.node(1).run(All, SELECT).await.is_empty()
    });
}

#[test]
fn rows_that_are_too_old_are_reported_and_only_their_deletes_arrive() {
    assert_needed(node_repair::bugs::DeliverAfterHold, async |bugs| {
        let mut cluster = cluster(bugs, RACKS, 3, WITHOUT_GRACE).await;
        for row in 1..=3 {
            let insert = format!("INSERT INTO k.t (p, c) VALUES (0, {row}) USING TIMESTAMP 1");
            cluster.node(1).run(All, &insert).await;
        }
        let delete =
            |row: i32| format!("DELETE FROM k.t USING TIMESTAMP 2 WHERE p = 0 AND c = {row}");
        let number = victim(&cluster);
        cluster.node(number).run_alone(&[&delete(1)]).await;
        let machine = heal(&mut cluster, number).await;
        cluster.node(1).run(All, &delete(2)).await;
        release_holds(&cluster, &machine).await;
        cluster.purge_all().await;
        cluster.start(number, machine).await;
        await_delivered(&cluster).await;
        let status = cluster
            .node(number)
            .node
            .shared
            .group0
            .reports()
            .delivery
            .load();
        cluster.node(1).run(All, "SELECT c FROM k.t").await == [3]
            && status.too_old_rows.get("k.t") == Some(&1)
    });
}

#[test]
fn a_late_delete_is_kept_until_every_replica_has_it() {
    assert_needed(node_local::bugs::PurgeLateDeletes, async |bugs| {
        let mut cluster = cluster(bugs, RACKS, 3, WITHOUT_GRACE).await;
        let insert = "INSERT INTO k.t (p, c) VALUES (0, 1) USING TIMESTAMP 1";
        let delete = "DELETE FROM k.t USING TIMESTAMP 2 WHERE p = 0 AND c = 1";
        let select = "SELECT c FROM k.t WHERE p = 0";
        cluster.node(1).run(All, insert).await;
        let number = victim(&cluster);
        cluster.node(number).run_alone(&[delete]).await;
        let machine = heal(&mut cluster, number).await;
        release_holds(&cluster, &machine).await;
        for member in cluster.members.iter().filter(|member| member.number != 1) {
            member.inject("rpc_receive_delivery", Action::Fail);
        }
        cluster.start(number, machine).await;
        let deadline = Deadline::after(TIMEOUT);
        while !cluster.node(1).run(One, select).await.is_empty() {
            assert!(!deadline.has_passed(), "node 1 does not get the delete");
            sleep(SECOND).await;
        }
        cluster
            .node(number)
            .inject("rpc_send_delivery", Action::Fail);
        sleep(SECOND).await;
        cluster.purge_all().await;
        cluster.node(1).repair_all().await;
        cluster.node(1).run(All, select).await.is_empty()
    });
}

#[test]
fn a_truncation_takes_the_retained_rows_along() {
    assert_needed(node_repair::bugs::DeliverTruncatedRows, async |bugs| {
        let mut cluster = cluster(bugs, RACKS, 3, TABLE).await;
        let (number, machine) = lone_write(&mut cluster).await;
        start_without_delivery(&mut cluster, number, machine).await;
        cluster.node(1).run(All, "TRUNCATE k.t").await;
        cluster.node(number).end_injections();
        await_delivered(&cluster).await;
        cluster.node(1).run(All, SELECT).await.is_empty()
    });
}

#[test]
fn a_drop_ends_the_hold_of_a_node_that_is_still_away() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, RACKS, 3, TABLE).await;
        let (number, machine) = lone_write(&mut cluster).await;
        start_without_delivery(&mut cluster, number, machine).await;
        let retained = RetainedRange::all(&cluster.node(number).state().system_cache)[0];
        let (_, machine) = cluster.lose(number).await;
        cluster.node(1).run(All, "DROP TABLE k.t").await;
        until("the hold has ended", || {
            !PurgeHold::any(&cluster.node(1).state().system_cache)
        })
        .await;
        cluster.start(number, machine).await;
        await_delivered(&cluster).await;
        until("the rows are discarded", || {
            let spaces = cluster.node(number).state().allocated_spaces().unwrap();
            spaces.iter().all(|(space, ..)| *space != retained.space)
        })
        .await;
    });
}

#[test]
fn the_counter_totals_of_the_node_are_not_folded_before_it_has_delivered() {
    assert_needed(node_repair::bugs::FoldDuringHold, async |bugs| {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, n counter) \
                     WITH tombstone_gc = {'propagation_delay_in_seconds': 0}";
        let mut cluster = cluster(bugs, RACKS, 3, table).await;
        let add = |amount: i32| format!("UPDATE k.t SET n = n + {amount} WHERE p = 0");
        let number = victim(&cluster);
        // Two runs of the node give two totals to fold.
        cluster.node(number).run(All, &add(1)).await;
        let machine = cluster.kill(number).await;
        cluster.start(number, machine).await;
        sleep(2 * SECOND).await;
        cluster.node(number).run(All, &add(1)).await;
        cluster.node(number).run_alone(&[&add(2)]).await;
        let machine = heal(&mut cluster, number).await;
        cluster.node(1).repair_all().await;
        cluster.start(number, machine).await;
        await_delivered(&cluster).await;
        cluster
            .node(1)
            .run(All, "SELECT CAST(n AS int) FROM k.t")
            .await
            == [4]
    });
}

#[test]
fn a_node_delivers_before_it_is_decommissioned() {
    assert_needed(node_membership::bugs::LeaveWithRetainedRows, async |bugs| {
        let mut cluster = cluster(bugs, RACKS, 3, TABLE).await;
        let (number, machine) = lone_write(&mut cluster).await;
        start_without_delivery(&mut cluster, number, machine).await;
        let leaving = cluster.node(number);
        let has_left = || *leaving.node.shared.group0.reports().has_left.load();
        let decommission = NodeOperation::Decommission { force: false };
        leaving.operate(decommission).await.unwrap();
        sleep(20 * SECOND).await;
        if !has_left() {
            leaving.end_injections();
        }
        until("a node has left", has_left).await;
        cluster.node(1).run(All, SELECT).await == [7]
    });
}
