//! Each safety rule of conversions, in a scenario that ends well with it and badly without it.

use cql_types::Consistency::{All, Any, One};
use futures_util::future::join_all;
use node_env::Clock as _;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::injected_bugs::{assert_needed, unbalanced};
use super::super::{HOLD, SECOND, TABLE, begin_move};
use super::{
    BEFORE_FINISH, BEFORE_HOLD, CONVERT, VIEW, await_conversion, conversion, convert_until,
    release, stored_rows,
};

const SELECT: &str = "SELECT p FROM k.t";

#[test]
fn the_last_writes_reach_all_replicas() {
    assert_needed(node_repair::bugs::ConvertWithoutLastRepair, async |bugs| {
        let cluster = unbalanced(bugs, 3, 3, TABLE).await;
        cluster.set_hint_window(0);
        convert_until(&cluster, BEFORE_HOLD).await;
        let writes = [
            "INSERT INTO k.t (p) VALUES (0)",
            "DELETE FROM k.t WHERE p = 1",
        ];
        cluster.node(2).run_alone(&writes).await;
        release(&cluster, BEFORE_HOLD);
        await_conversion(&cluster).await;
        let rows = join_all(cluster.members.iter().map(stored_rows)).await;
        rows.iter().all(|one| !one.is_empty() && *one == rows[0])
    });
}

#[test]
fn an_accepted_value_is_decided_first() {
    assert_needed(
        node_repair::bugs::ConvertWithUndecidedValues,
        async |bugs| {
            let cluster = unbalanced(bugs, 2, 2, TABLE).await;
            convert_until(&cluster, BEFORE_HOLD).await;
            let (proposer, other) = (cluster.node(1), cluster.node(2));
            other.inject("rpc_receive_paxos_propose", Action::Fail);
            let insert = "INSERT INTO k.t (p) VALUES (1) IF NOT EXISTS";
            proposer.request(One, insert).await.unwrap_err();
            release(&cluster, "rpc_receive_paxos_propose");
            release(&cluster, BEFORE_HOLD);
            await_conversion(&cluster).await;
            proposer.run(All, SELECT).await == [1]
        },
    );
}

#[test]
fn a_write_at_any_is_delivered_first() {
    assert_needed(node_repair::bugs::ConvertWithOnlyCopies, async |bugs| {
        let cluster = unbalanced(bugs, 3, 2, TABLE).await;
        convert_until(&cluster, BEFORE_HOLD).await;
        let holder = cluster.replicas(0).1[0];
        cluster.stop_hints();
        holder.inject("rpc_send_write", Action::Fail);
        holder.run(Any, "INSERT INTO k.t (p) VALUES (0)").await;
        release(&cluster, "rpc_send_write");
        release(&cluster, BEFORE_HOLD);
        sleep(3 * SECOND).await;
        release(&cluster, "rpc_send_hints");
        await_conversion(&cluster).await;
        sleep(3 * SECOND).await;
        holder.run(All, SELECT).await == [0]
    });
}

#[test]
fn a_logged_batch_is_replayed_first() {
    assert_needed(node_repair::bugs::ConvertWithLoggedBatches, async |bugs| {
        let cluster = unbalanced(bugs, 3, 3, TABLE).await;
        convert_until(&cluster, BEFORE_HOLD).await;
        let member = cluster.node(1);
        member.inject("batch_logged", Action::Fail);
        let batch = "BEGIN BATCH INSERT INTO k.t (p) VALUES (0); INSERT INTO k.t (p) VALUES (1) APPLY BATCH";
        member.request(One, batch).await.unwrap_err();
        release(&cluster, "batch_logged");
        release(&cluster, BEFORE_HOLD);
        await_conversion(&cluster).await;
        member.run(All, SELECT).await == [0, 1]
    });
}

#[test]
fn view_updates_are_delivered_first() {
    assert_needed(node_repair::bugs::ConvertWithViewUpdates, async |bugs| {
        let cluster = unbalanced(bugs, 3, 1, TABLE).await;
        let member = cluster.node(1);
        member.run(One, VIEW).await;
        convert_until(&cluster, BEFORE_HOLD).await;
        for one in &cluster.members {
            one.inject("view_update_send", HOLD);
        }
        let insert = async |key: i32| {
            member
                .request(
                    One,
                    &format!("INSERT INTO k.t (p, v) VALUES ({key}, {})", key + 1),
                )
                .await
        };
        join_all((0..8).map(insert)).await;
        release(&cluster, BEFORE_HOLD);
        sleep(3 * SECOND).await;
        release(&cluster, "view_update_send");
        await_conversion(&cluster).await;
        member.keys("k.by_v").await == member.keys("k.t").await
    });
}

#[test]
fn a_group_begins_above_the_write_times_of_its_rows() {
    assert_needed(node_repair::bugs::ConvertAtClockTime, async |bugs| {
        let cluster = unbalanced(bugs, 3, 3, TABLE).await;
        let member = cluster.node(1);
        let soon = member.machine.sim.clock.wall_micros() + 8_000_000;
        let update = format!("UPDATE k.t USING TIMESTAMP {soon} SET v = 1 WHERE p = 0");
        member.run(All, &update).await;
        member.run(One, CONVERT).await;
        member.run(One, "UPDATE k.t SET v = 2 WHERE p = 0").await;
        member.run(One, "SELECT v FROM k.t").await == [2]
    });
}

#[test]
fn no_hint_arrives_past_the_raft_log() {
    assert_needed(node_replica::bugs::WriteToFrozenTable, async |bugs| {
        let cluster = unbalanced(bugs, 3, 2, TABLE).await;
        convert_until(&cluster, BEFORE_HOLD).await;
        let holder = cluster.replicas(0).1[0];
        cluster.stop_hints();
        // The write times out, and never reaches a replica other than as a hint.
        for replica in cluster.replicas(0).0 {
            replica.inject("rpc_receive_write", HOLD);
        }
        holder
            .request(One, "INSERT INTO k.t (p) VALUES (0)")
            .await
            .unwrap_err();
        sleep(SECOND).await;
        assert_eq!(holder.own_rows("messina_hints").await, 2);
        release(&cluster, BEFORE_HOLD);
        await_conversion(&cluster).await;
        release(&cluster, "rpc_send_hints");
        sleep(5 * SECOND).await;
        assert_eq!(holder.own_rows("messina_hints").await, 0);
        holder.run(All, SELECT).await.is_empty()
    });
}

#[test]
fn a_move_interrupts_an_attempt() {
    assert_needed(node_group0::bugs::ConvertChangedTablets, async |bugs| {
        let cluster = unbalanced(bugs, 3, 2, TABLE).await;
        let leader = convert_until(&cluster, BEFORE_FINISH).await;
        let (replicas, others) = cluster.replicas(0);
        others[0].inject("rpc_send_stream", HOLD);
        begin_move(0, replicas[0], others[0]).await;
        release(&cluster, BEFORE_FINISH);
        sleep(SECOND / 2).await;
        // Otherwise the rows of the Raft group would overwrite those of the transition.
        conversion(leader)
            .await
            .contains("have changed during its last step")
    });
}
