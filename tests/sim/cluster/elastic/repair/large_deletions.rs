//! A large deletion in a table with an index is not acknowledged before it is applied, and never expires.

use cql_types::Consistency::{All, One, Quorum};
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, HOLD, SECOND};
use crate::machine::run;

const DELETE: &str = "DELETE FROM k.t WHERE p = 0";
const COUNT: &str = "SELECT CAST(count(*) AS int) FROM k.t WHERE p = 0";

/// With more rows than one frame deletes. Few of them are in the index, which keeps the scenario short.
async fn with_rows(bugs: InjectedBugs, mode: &str) -> Cluster {
    let table = format!(
        "CREATE TABLE k.t (p int, c int, v int, PRIMARY KEY (p, c)) WITH gc_grace_seconds = 4 \
         AND tombstone_gc = {{'mode': '{mode}', 'propagation_delay_in_seconds': 0}}"
    );
    let cluster = Cluster::for_repair(bugs, 3, &table).await;
    let node = cluster.node(1);
    for first in (0..1_100).step_by(50) {
        let rows =
            (first + 1..first + 50).map(|c| format!("INSERT INTO k.t (p, c) VALUES (0, {c});"));
        let batch = format!(
            "BEGIN UNLOGGED BATCH INSERT INTO k.t (p, c, v) VALUES (0, {first}, 1); {} APPLY BATCH",
            String::from_iter(rows)
        );
        node.run(All, &batch).await;
    }
    node.run(One, "CREATE INDEX ON k.t (v)").await;
    sleep(10 * SECOND).await;
    cluster
}

/// Node 3 is down for longer than the grace, while the others purge. Gives how many rows there are then.
async fn rows_after_outage(mut cluster: Cluster) -> Vec<i32> {
    let machine = cluster.kill(3).await;
    sleep(6 * SECOND).await;
    cluster.purge_all().await;
    cluster.start(3, machine).await;
    cluster.node(3).end_injections();
    sleep(10 * SECOND).await;
    cluster.node(1).run(All, COUNT).await
}

#[test]
fn a_repair_waits_for_a_large_deletion() {
    assert_needed(
        node_replica::bugs::AcknowledgeDeferredDeletion,
        async |bugs| {
            let cluster = with_rows(bugs, "repair").await;
            let (first, third) = (cluster.node(1), cluster.node(3));
            third.inject("rpc_receive_write", Action::Fail);
            first.run(Quorum, DELETE).await;
            sleep(3 * SECOND).await;
            third.end_injections();
            third.inject("view_update_send", HOLD);
            tokio::select! {
                _ = first.repair_all() => {}
                () = async {
                    sleep(8 * SECOND).await;
                    third.end_injections();
                    std::future::pending().await
                } => {}
            }
            rows_after_outage(cluster).await == [0]
        },
    );
}

#[test]
fn a_pending_deletion_holds_the_repair_time_of_its_tablet_back_and_outlasts_the_grace() {
    run(1, async {
        let cluster = with_rows(InjectedBugs::NONE, "timeout").await;
        let (first, third) = (cluster.node(1), cluster.node(3));
        third.inject("rpc_send_write", Action::Fail);
        third.inject("view_update_send", HOLD);
        third.request(One, DELETE).await.unwrap_err();
        let deleted = third.node.shared.env.clock.expiry_seconds();
        sleep(3 * SECOND).await;
        first.repair_all().await;
        let state = first.state();
        let map = state.tablets.get(state.schema.table("k", "t").unwrap().id);
        let own = messina_sim::tablets::tablet(&state, 0).last_token;
        assert!(map.unwrap().repair_times(own).repaired <= Some(deleted));
        let times = first.repair_times();
        let held_back = times.iter().filter(|time| **time <= Some(deleted));
        assert!(times.len() > 1 && held_back.count() == 1, "{times:?}");
        assert_eq!(rows_after_outage(cluster).await, [0]);
    });
}
