//! Nodes join, leave, and are removed or replaced; what is refused, and why.

use cql_types::Consistency::{All, Any, One, Quorum, Three};
use messina_sim::tablets::tablets;
use node_env::Clock as _;
use node_env::injection::Action;
use node_group0::NodeOperation;
use rstest::rstest;
use tokio::time::{Instant, sleep, timeout};

use super::super::{Member, address, isolate};
use super::injected_bugs::assert_needed;
use super::{Cluster, HOLD, KEYS, SECOND, TABLE, TIMEOUT, all_keys, replication, until};
use crate::machine::{Machine, run};

const DECOMMISSION: NodeOperation = NodeOperation::Decommission { force: false };

#[track_caller]
pub(super) fn assert_refused<T: std::fmt::Debug>(outcome: Result<T, String>, reason: &str) {
    let refusal = outcome.unwrap_err();
    assert!(refusal.contains(reason), "{refusal}");
}

/// Why a node does not start, or ends soon after.
pub(super) async fn refusal(machine: &mut Machine) -> Result<(), String> {
    let node = machine.boot(1).await.map_err(|error| error.to_string())?;
    let fail_stop = &node.shared.env.fail_stop;
    let _or_it_serves = timeout(10 * SECOND, fail_stop.ended()).await;
    fail_stop
        .reason()
        .map_or(Ok(()), |reason| Err(reason.to_owned()))
}

#[test]
fn one_node_grows_to_three_and_loses_the_first() {
    run(1, async {
        let mut cluster = Cluster::new(1, 3, TABLE).await;
        cluster.fill(One).await;
        cluster.join(2).await;
        cluster.join(3).await;
        cluster.settle(3).await;
        cluster.lose(1).await;
        for member in &cluster.members {
            assert_eq!(member.keys("k.t").await, all_keys());
            member.insert(Quorum, "k.t", 0).await.unwrap();
        }
    });
}

#[test]
fn leaders_are_decommissioned_down_to_one_node() {
    run(1, async {
        let mut cluster = Cluster::new(3, 1, TABLE).await;
        cluster.fill(One).await;
        for _ in 0..2 {
            let leader = cluster.leader().await;
            cluster.node(leader).complete(DECOMMISSION).await.unwrap();
            assert!(
                *cluster
                    .node(leader)
                    .node
                    .shared
                    .group0
                    .reports()
                    .has_left
                    .load()
            );
            cluster.kill(leader).await;
            cluster.settle(1).await;
            cluster.assert_all_have(&all_keys()).await;
        }
        let last = cluster.members[0].number;
        let forced = NodeOperation::Decommission { force: true };
        assert_refused(cluster.node(last).operate(forced).await, "no other node");
        let machine = cluster.kill(last).await;
        cluster.start(last, machine).await;
        cluster
            .node(last)
            .run(One, "CREATE TABLE k.later (p int PRIMARY KEY)")
            .await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[rstest]
fn a_node_is_replaced_when_all_are_replicas(#[values(1, 4)] number: u8) {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.fill(All).await;
        let (dead, mut old) = cluster.lose(1).await;
        let mut machine = cluster.machine(number);
        machine.set_replaced(dead);
        let tokens = cluster.node(2).state().topology.nodes[&dead].tokens.clone();
        cluster.start(number, machine).await;
        cluster.settle(3).await;
        let new = cluster.node(number);
        assert_eq!(new.state().topology.nodes[&new.host()].tokens, tokens);
        if number != 1 {
            assert_refused(refusal(&mut old).await, "was removed");
        }
        cluster.lose(2).await;
        assert_eq!(cluster.node(number).keys("k.t").await, all_keys());
        cluster.node(number).insert(Quorum, "k.t", 0).await.unwrap();
    });
}

#[test]
fn a_replacement_waits_until_a_node_that_has_just_died_is_down() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.fill(All).await;
        let dead = cluster.node(1).host();
        let mut early = cluster.machine(5);
        early.set_replaced(dead);
        assert_refused(refusal(&mut early).await, "is up");
        let mut mistaken = cluster.machine(6);
        mistaken.set_replaced(cql_types::HostId(cql_types::Uuid::from_u128(7)));
        assert_refused(refusal(&mut mistaken).await, "there is no node");
        cluster.kill(1).await;
        sleep(SECOND).await;
        let mut machine = cluster.machine(4);
        machine.set_replaced(dead);
        cluster.start(4, machine).await;
        cluster.settle(3).await;
        assert_eq!(cluster.node(4).keys("k.t").await, all_keys());
    });
}

#[test]
fn a_seed_that_is_behind_catches_up_before_it_calls_a_replaced_node_unknown() {
    assert_needed(
        node_group0::bugs::RejectReplacementBeforeBarrier,
        async |bugs| {
            let mut cluster = Cluster::with_bugs(bugs, 3, 3, TABLE).await;
            cluster.stop_balancer().await;
            let behind = 1 + cluster.leader().await % 3;
            isolate(&cluster.network, behind);
            sleep(3 * SECOND).await;
            cluster.join(4).await;
            let dead = cluster.node(4).host();
            cluster.kill(4).await;
            assert!(
                !cluster
                    .node(behind)
                    .state()
                    .topology
                    .nodes
                    .contains_key(&dead)
            );

            let now = cluster.node(behind).machine.sim.clock.wall_micros();
            let mut machine = cluster.machine(5).joining([address(behind)], now);
            machine.set_replaced(dead);
            cluster.network.set_cut(address(5), address(behind), false);
            let (started, ()) = tokio::join!(refusal(&mut machine), async {
                sleep(3 * SECOND).await;
                cluster.network.heal();
            });
            // A seed that has only just learned of the node may not have marked it down yet.
            !started.is_err_and(|why| why.contains("there is no node"))
        },
    );
}

#[test]
fn what_would_lose_replicas_is_refused_unless_forced() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.fill(All).await;
        let (first, third) = (cluster.node(1), cluster.node(3).host());
        assert_refused(
            first.operate(DECOMMISSION).await,
            "has replication factor 3",
        );
        assert_refused(
            first.operate(first.removal(third, true)).await,
            "127.0.0.3 is up",
        );
        let mut replacement = cluster.machine(4);
        replacement.set_replaced(third);
        assert_refused(refusal(&mut replacement).await, "127.0.0.3 is up");

        cluster
            .node(1)
            .run(One, &format!("ALTER KEYSPACE k WITH {}", replication(1)))
            .await;
        cluster.settle(1).await;
        let key = all_keys()
            .into_iter()
            .find(|key| cluster.replicas(*key).0[0].number == 3)
            .unwrap();
        let mut kept = all_keys();
        kept.retain(|key| cluster.replicas(*key).0[0].number != 3);
        cluster.lose(3).await;
        cluster.leader().await;
        let first = cluster.node(1);
        assert_refused(
            first.operate(first.removal(third, false)).await,
            "would lose its last replica",
        );
        first.complete(first.removal(third, true)).await.unwrap();
        cluster.settle(1).await;
        cluster.assert_all_have(&kept).await;
        first.insert(One, "k.t", key).await.unwrap();
    });
}

#[test]
fn a_data_center_is_added_and_the_first_one_is_removed() {
    run(1, async {
        let mut cluster = Cluster::new(1, 1, TABLE).await;
        cluster.fill(One).await;
        for number in [2, 3] {
            let mut machine = cluster.machine(number);
            machine.options.identity.data_center = "far".to_owned();
            cluster.start(number, machine).await;
        }
        let first = cluster.node(1);
        for (near, replicas) in [(1, 3), (0, 2)] {
            let factors =
                format!("{{'class': 'NetworkTopologyStrategy', 'datacenter1': {near}, 'far': 2}}");
            first
                .run(
                    One,
                    &format!("ALTER KEYSPACE k WITH replication = {factors}"),
                )
                .await;
            cluster.settle(replicas).await;
            cluster.assert_all_have(&all_keys()).await;
        }
        first.complete(DECOMMISSION).await.unwrap();
        cluster.kill(1).await;
        cluster.settle(2).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_removed_node_that_is_alive_behind_a_partition_ends_when_it_is_heard_again() {
    run(1, async {
        let mut cluster = Cluster::new(4, 3, TABLE).await;
        cluster.fill(All).await;
        let hidden = cluster.members.pop().unwrap();
        isolate(&cluster.network, hidden.number);
        let first = cluster.node(1);
        until("it is down", || {
            first
                .node
                .shared
                .liveness
                .down
                .load()
                .contains(&hidden.host())
        })
        .await;
        first
            .complete(first.removal(hidden.host(), false))
            .await
            .unwrap();
        // It is kept as a hint, under a version that is fenced off.
        hidden.insert(Any, "k.t", KEYS).await.unwrap();
        cluster.network.heal();
        let fail_stop = &hidden.node.shared.env.fail_stop;
        timeout(TIMEOUT, fail_stop.ended()).await.unwrap();
        assert!(fail_stop.reason().unwrap().contains("was removed"));
        cluster.settle(3).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_node_dies_during_its_decommission_and_is_removed() {
    run(1, async {
        let mut cluster = Cluster::new(3, 2, TABLE).await;
        cluster.fill(All).await;
        for member in &cluster.members {
            member.inject("stream_before_import", HOLD);
        }
        let id = cluster
            .node(3)
            .operate(DECOMMISSION)
            .await
            .unwrap()
            .unwrap();
        sleep(SECOND).await;
        let (dead, _) = cluster.lose(3).await;
        cluster.members.iter().for_each(Member::end_injections);
        let leader = cluster.node(cluster.leader().await);
        leader.complete(leader.removal(dead, false)).await.unwrap();
        assert_refused(
            leader.node.shared.group0.await_request(id).await,
            "was removed before",
        );
        cluster.settle(2).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn of_two_dead_nodes_one_is_removed_and_one_replaced() {
    run(1, async {
        let mut cluster = Cluster::new(5, 5, TABLE).await;
        cluster.fill(Quorum).await;
        let ((removed, _), (replaced, _)) = (cluster.lose(1).await, cluster.lose(2).await);
        let leader = cluster.node(cluster.leader().await);
        let removal = NodeOperation::Remove {
            host: removed,
            ignore: [replaced].into(),
            force: true.into(),
            down: [removed, replaced].into(),
        };
        leader.complete(removal).await.unwrap();
        let mut machine = cluster.machine(6);
        machine.set_replaced(replaced);
        cluster.start(6, machine).await;
        cluster.settle(4).await;
        assert_eq!(cluster.node(6).keys("k.t").await, all_keys());
    });
}

#[test]
fn a_decommission_fails_if_the_factor_rises_meanwhile() {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.fill(One).await;
        let first = cluster.node(1);
        first.inject("stream_before_fetch", Action::Delay(SECOND));
        let id = cluster
            .node(2)
            .operate(DECOMMISSION)
            .await
            .unwrap()
            .unwrap();
        first
            .run(One, &format!("ALTER KEYSPACE k WITH {}", replication(2)))
            .await;
        assert_refused(
            first.node.shared.group0.await_request(id).await,
            "replication factor 2",
        );
        cluster.settle(2).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_pending_removal_takes_no_further_dead_nodes() {
    run(1, async {
        let mut cluster = Cluster::new(5, 3, TABLE).await;
        let ((first, _), (second, _)) = (cluster.lose(1).await, cluster.lose(2).await);
        for member in &cluster.members {
            member.inject("stream_before_fetch", HOLD);
        }
        let leader = cluster.node(cluster.leader().await);
        leader.operate(leader.removal(first, true)).await.unwrap();
        let repeated = NodeOperation::Remove {
            host: first,
            ignore: [second].into(),
            force: true.into(),
            down: [first, second].into(),
        };
        assert_refused(leader.operate(repeated).await, "already being removed");
    });
}

#[rstest]
fn the_schema_changes_while_the_factor_does(#[values(false, true)] is_dropped: bool) {
    run(1, async {
        let cluster = Cluster::new(3, 1, TABLE).await;
        cluster.fill(One).await;
        for member in &cluster.members {
            member.inject("stream_before_fetch", HOLD);
        }
        let (first, second) = (cluster.node(1), cluster.node(2));
        let raise = format!("ALTER KEYSPACE k WITH {}", replication(3));
        let (raised, ()) = tokio::join!(first.request(One, &raise), async {
            second.hit("stream_before_fetch").await;
            second
                .run(One, "ALTER KEYSPACE k WITH durable_writes = true")
                .await;
            assert_eq!(
                second
                    .run(Quorum, "SELECT p FROM k.t WHERE p = 0")
                    .await
                    .len(),
                1
            );
            let change = if is_dropped {
                "DROP KEYSPACE k"
            } else {
                "CREATE TABLE k.new (p int PRIMARY KEY)"
            };
            second.run(One, change).await;
            cluster.members.iter().for_each(Member::end_injections);
        });
        assert_eq!(raised.is_err(), is_dropped, "{raised:?}");
        cluster.settle(3).await;
        if !is_dropped {
            first.insert(Three, "k.new", 1).await.unwrap();
            cluster.assert_all_have(&all_keys()).await;
        }
    });
}

#[test]
fn a_decommission_can_be_cancelled_while_its_tablets_move() {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.fill(One).await;
        let (staying, leaving) = (cluster.node(1), cluster.node(2));
        staying.inject("stream_before_fetch", HOLD);
        let id = leaving.operate(DECOMMISSION).await.unwrap().unwrap();
        staying.hit("stream_before_fetch").await;
        staying.operate(NodeOperation::Cancel(id)).await.unwrap();
        assert_refused(
            leaving.node.shared.group0.await_request(id).await,
            "cancelled",
        );
        staying.end_injections();
        let is_back = || {
            tablets(&leaving.state()).iter().any(|tablet| {
                tablet.transition.is_none() && tablet.replicas[0].host == leaving.host()
            })
        };
        sleep(SECOND).await;
        until("the node has tablets again", is_back).await;
        cluster.settle(1).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

/// It serves clients for a while after its tablets have left, so it could still apply a revoked permission.
#[test]
fn a_leaving_node_that_is_late_with_a_change_is_named() {
    run(1, async {
        let cluster = Cluster::new(3, 1, TABLE).await;
        cluster.fill(One).await;
        let (first, leaving) = (cluster.node(1), cluster.node(3));
        leaving.operate(DECOMMISSION).await.unwrap();
        let is_leaving = || !first.state().topology.is_normal(leaving.host());
        until("the tablets have left the node", is_leaving).await;
        leaving.inject("group0_keep_after", Action::Delay(3 * SECOND));
        let warning = first.warnings("ALTER TABLE k.t ADD late int").await;
        assert!(
            warning.contains("not confirmed it (127.0.0.3)"),
            "{warning}"
        );
    });
}

#[test]
fn node_operations_fail_in_time_without_a_quorum() {
    run(1, async {
        let mut cluster = Cluster::new(3, 1, TABLE).await;
        let ((dead, machine), _) = (cluster.lose(2).await, cluster.lose(3).await);
        let first = cluster.node(1);
        let limit = first.node.shared.group0.timeouts().load().change + SECOND;
        for operation in [DECOMMISSION, first.removal(dead, true)] {
            let began = Instant::now();
            assert_refused(first.operate(operation).await, "quorum");
            assert!(began.elapsed() < limit);
        }
        let mut replacement = cluster.machine(4);
        replacement.set_replaced(dead);
        timeout(TIMEOUT, refusal(&mut replacement))
            .await
            .unwrap()
            .unwrap_err();
        cluster.start(2, machine).await;
        cluster
            .node(2)
            .run(One, "CREATE TABLE k.later (p int PRIMARY KEY)")
            .await;
    });
}

#[test]
fn the_batch_of_a_removed_coordinator_is_replayed_before_the_next_round() {
    run(1, async {
        let began = Instant::now();
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.stop_hints();
        cluster.node(2).inject("rpc_receive_write", Action::Fail);
        let inserts = (0..KEYS).map(|key| format!("INSERT INTO k.t (p) VALUES ({key});"));
        let batch = format!("BEGIN BATCH {} APPLY BATCH", String::from_iter(inserts));
        cluster.node(1).request(All, &batch).await.unwrap_err();
        let (dead, _) = cluster.lose(1).await;
        cluster.members.iter().for_each(Member::end_injections);
        let other = cluster.node(2);
        assert!(other.keys("k.t").await.is_empty());
        other.operate(other.removal(dead, true)).await.unwrap();
        sleep(15 * SECOND).await;
        assert_eq!(other.keys("k.t").await, all_keys());
        assert!(began.elapsed() < 55 * SECOND, "a periodic round has run");
    });
}
