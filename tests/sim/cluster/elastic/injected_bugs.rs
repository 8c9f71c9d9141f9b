//! Each safety rule of a transition, in a scenario that ends well with it and badly without it.

use std::sync::Arc;

use cql_protocol::{ErrorCode, OutgoingParameters};
use cql_types::Consistency::{All, Any, One, Quorum, Serial};
use cql_types::{PartitionKey, ShardId};
use messina_sim::tablets::{tablets, token};
use node_cluster::TabletReplica;
use node_env::injection::{Action, Parameters, Times};
use node_env::{Deadline, InjectedBug, InjectedBugs};
use node_group0::{NodeOperation, TabletMove, new_host_id};
use node_paxos::ProposerId;
use node_replica::truncation::fence_of;
use node_replica::{FencingToken, Operation, Update, WriteError};
use node_topology::TabletChange;
use system_tables::types::TabletStage;
use tokio::time::sleep;

use super::super::{Member, address, isolate};
use super::{
    Cluster, HOLD, KEYS, SECOND, TABLE, all_keys, begin_move, end_move, move_tablet, replication,
    until,
};
use crate::machine::{Machine, run};

const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
const UPDATE: &str = "UPDATE k.t SET v = 7 WHERE p = 0";

pub(super) fn assert_needed(bug: InjectedBug, ends_well: impl AsyncFn(InjectedBugs) -> bool) {
    assert!(
        run(1, ends_well(InjectedBugs::NONE)),
        "the scenario goes wrong anyway"
    );
    assert!(
        !run(1, ends_well(InjectedBugs::only(bug))),
        "{bug:?} does no harm"
    );
}

pub(super) async fn unbalanced(
    bugs: InjectedBugs,
    nodes: u8,
    factor: usize,
    table: &str,
) -> Cluster {
    let cluster = Cluster::with_bugs(bugs, nodes, factor, table).await;
    cluster.stop_balancer().await;
    cluster
}

/// Three nodes at factor 3, and each key on two of them.
async fn with_keys_on_quorums(bugs: InjectedBugs) -> Cluster {
    let cluster = Cluster::with_bugs(bugs, 3, 3, TABLE).await;
    for (key, number) in (0..KEYS).zip((1..=3).cycle()) {
        let (coordinator, deaf) = (cluster.node(number), cluster.node(1 + number % 3));
        deaf.inject("rpc_receive_write", Action::Fail);
        cluster.stop_hints();
        coordinator.insert(Quorum, "k.t", key).await.unwrap();
        sleep(SECOND / 50).await;
        deaf.node
            .shared
            .env
            .injections
            .disable("rpc_receive_write")
            .unwrap();
    }
    cluster
}

#[test]
fn a_source_is_flushed_before_it_is_exported() {
    assert_needed(node_streaming::bugs::ExportWithoutFlush, async |bugs| {
        let cluster = unbalanced(bugs, 2, 1, TABLE).await;
        let (old, others) = cluster.replicas(0);
        old[0].run(One, UPDATE).await;
        move_tablet(0, old[0], others[0]).await;
        others[0].run(One, SELECT).await == [7]
    });
}

#[test]
fn a_stream_waits_for_the_writes_of_earlier_stages() {
    assert_needed(node_group0::bugs::SkipTabletBarrier, async |bugs| {
        let cluster = unbalanced(bugs, 2, 1, TABLE).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        to.inject("rpc_send_write", Action::Delay(SECOND));
        to.inject("stream_before_import", Action::Delay(2 * SECOND));
        tokio::join!(to.run(One, UPDATE), async {
            to.hit("rpc_send_write").await;
            move_tablet(0, from, to).await;
        });
        to.run(One, SELECT).await == [7]
    });
}

#[test]
fn a_coordinator_that_has_fallen_behind_does_not_read_the_old_replica() {
    assert_needed(node_replica::bugs::SkipReadFence, async |bugs| {
        let cluster = unbalanced(bugs, 5, 1, TABLE).await;
        cluster.fill(One).await;
        let leader = cluster.leader().await;
        let key = (0..KEYS)
            .find(|key| cluster.replicas(*key).0[0].number != leader)
            .unwrap();
        let (old, mut others) = cluster.replicas(key);
        others.retain(|member| member.number != leader);
        let (from, to, behind) = (old[0], others[0], others[1]);
        behind.inject("rpc_receive_group0", Action::Fail);
        begin_move(key, from, to).await;
        from.reach(key, Some(TabletStage::UseNew)).await;
        from.inject("rpc_receive_group0", Action::Fail);
        to.reach(key, Some(TabletStage::UseNew)).await;
        to.run(One, &format!("DELETE FROM k.t WHERE p = {key}"))
            .await;
        let read = behind
            .request(One, &format!("SELECT p FROM k.t WHERE p = {key}"))
            .await;
        read.unwrap_or_default().is_empty()
    });
}

/// Only a stale update is tried again. A coordinator gives its own replica an update directly, so
/// no check of the fence comes first.
#[test]
fn a_former_replica_calls_an_update_stale() {
    assert_needed(
        node_replica::bugs::RejectUpdateAtFormerReplica,
        async |bugs| {
            let cluster = unbalanced(bugs, 2, 1, TABLE).await;
            let (old, others) = cluster.replicas(0);
            let from = old[0];
            let local = from.node.shards[0]
                .service
                .executor
                .coordinator()
                .local_shards();
            let table = Arc::clone(from.state().schema.table("k", "t").unwrap());
            let key = PartitionKey::from_components(&[&0_i32.to_be_bytes()]).unwrap();
            let prepare = Arc::new(Update {
                token: table.token(&key),
                fencing_token: FencingToken::Fenced(fence_of(&local.state(), [table.id])),
                table,
                key,
                operation: Operation::Prepare {
                    ballot: None,
                    proposer: ProposerId(0),
                    read: None,
                    element_test: None,
                },
            });
            move_tablet(0, from, others[0]).await;
            let response = local.update(&prepare, Deadline::after(SECOND)).await;
            matches!(response, Err(WriteError::Stale))
        },
    );
}

#[test]
fn an_accepted_value_moves_with_its_tablet() {
    assert_needed(node_streaming::bugs::SkipPaxosStream, async |bugs| {
        let cluster = unbalanced(bugs, 5, 2, TABLE).await;
        let (old, others) = cluster.replicas(0);
        cluster.stop_hints();
        // No replica gets the commit.
        others[2].inject("rpc_send_write", Action::Fail);
        let mut client = others[2].node.connect(0).await.unwrap();
        let update = format!("{UPDATE} IF v = null");
        client
            .query_with(&update, &OutgoingParameters::new(Any))
            .await
            .unwrap();
        move_tablet(0, old[0], others[0]).await;
        move_tablet(0, old[1], others[1]).await;
        others[0].run(Serial, SELECT).await == [7]
    });
}

#[test]
fn paxos_state_is_streamed_before_the_rows() {
    assert_needed(node_streaming::bugs::StreamPaxosLast, async |bugs| {
        let cluster = unbalanced(bugs, 2, 1, TABLE).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        cluster.stop_hints();
        let (injections, point) = (&to.node.shared.env.injections, "stream_before_fetch");
        injections
            .enable(point, HOLD, Times::Once { skip: 1 }, Parameters::new())
            .unwrap();
        begin_move(0, from, to).await;
        until("the second fetch", || {
            injections.state(point).unwrap().hits == 2
        })
        .await;
        // Only the source gets the commit.
        from.inject("rpc_send_write", Action::Fail);
        let mut client = from.node.connect(0).await.unwrap();
        let update = format!("{UPDATE} IF v = null");
        client
            .query_with(&update, &OutgoingParameters::new(Any))
            .await
            .unwrap();
        from.node.purge().await.unwrap();
        to.end_injections();
        end_move(0, to).await;
        to.run(Serial, SELECT).await == [7]
    });
}

#[test]
fn the_old_replicas_vote_until_the_new_ones_have_their_rows() {
    assert_needed(node_coordinator::bugs::OneReplicaSetVotes, async |bugs| {
        let cluster = unbalanced(bugs, 2, 1, TABLE).await;
        let (old, others) = cluster.replicas(0);
        old[0].run(One, UPDATE).await;
        others[0].inject("stream_before_fetch", HOLD);
        begin_move(0, old[0], others[0]).await;
        others[0].hit("stream_before_fetch").await;
        others[0].run(Serial, SELECT).await == [7]
    });
}

#[test]
fn a_counter_update_is_not_retried_with_too_few_replicas() {
    assert_needed(
        node_coordinator::bugs::RetryCounterWithoutReplicas,
        async |bugs| {
            let table = "CREATE TABLE k.t (p int PRIMARY KEY, n counter)";
            let cluster = unbalanced(bugs, 5, 2, table).await;
            let leader = cluster.leader().await;
            let (old, mut others) = cluster.replicas(0);
            others.retain(|member| member.number != leader);
            let (to, behind) = (others[0], others[1]);
            // It may need a snapshot to catch up.
            behind.set_options(|options| options.counter_timeout = 60 * SECOND);
            behind.inject("rpc_receive_group0", Action::Fail);
            behind.inject("rpc_send_group0", Action::Fail);
            move_tablet(0, old[0], to).await;
            // All replicas are up for the first attempt, and the new one is down for the retry.
            cluster
                .network
                .set_cut(address(behind.number), address(to.number), true);
            let down = &behind.node.shared.liveness.down;
            until("the new replica is down", || {
                down.load().contains(&to.host())
            })
            .await;
            let increment = behind.request(All, "UPDATE k.t SET n = n + 1 WHERE p = 0");
            let (response, ()) = tokio::join!(increment, async {
                sleep(SECOND / 10).await;
                behind.end_injections();
            });
            let rows = old[1].run(One, "SELECT p FROM k.t WHERE p = 0").await;
            response.unwrap_err().code() == Some(ErrorCode::Unavailable) && rows.is_empty()
        },
    );
}

#[test]
fn a_rebuild_merges_all_replicas() {
    assert_needed(node_streaming::bugs::RebuildFromOneSource, async |bugs| {
        let mut cluster = with_keys_on_quorums(bugs).await;
        let (dead, _) = cluster.lose(3).await;
        let mut machine = cluster.machine(4);
        machine.set_replaced(dead);
        cluster.start(4, machine).await;
        cluster.settle(3).await;
        cluster.node(4).keys("k.t").await == all_keys()
    });
}

#[test]
fn a_replica_that_is_dropped_hands_its_rows_over() {
    assert_needed(node_streaming::bugs::DropWithoutStreaming, async |bugs| {
        let cluster = with_keys_on_quorums(bugs).await;
        cluster.stop_balancer().await;
        cluster
            .node(1)
            .run(One, &format!("ALTER KEYSPACE k WITH {}", replication(1)))
            .await;
        cluster.settle(1).await;
        cluster.node(1).keys("k.t").await == all_keys()
    });
}

#[test]
fn a_pending_replica_keeps_its_tombstones() {
    assert_needed(node_cluster::bugs::PurgePendingSpace, async |bugs| {
        let cluster = unbalanced(
            bugs,
            4,
            3,
            &format!("{TABLE} WITH gc_grace_seconds = 0 AND tombstone_gc = {{'mode': 'timeout'}}"),
        )
        .await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        from.run(All, UPDATE).await;
        to.inject("stream_before_fetch", HOLD);
        begin_move(0, from, to).await;
        to.hit("stream_before_fetch").await;
        // The only replica that misses the deletion is the one that leaves.
        from.inject("rpc_receive_write", Action::Fail);
        to.run(Quorum, "DELETE FROM k.t WHERE p = 0").await;
        sleep(3 * SECOND).await;
        to.node.purge().await.unwrap();
        to.end_injections();
        end_move(0, to).await;
        to.run(One, SELECT).await.is_empty()
    });
}

#[test]
fn a_stream_imports_nothing_after_its_session() {
    assert_needed(node_replica::bugs::IgnoreClosedSession, async |bugs| {
        let cluster = unbalanced(bugs, 3, 1, TABLE).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        from.run(One, UPDATE).await;
        to.inject("stream_before_import", Action::Delay(10 * SECOND));
        begin_move(0, from, to).await;
        to.hit("stream_before_import").await;
        from.run(One, "DROP TABLE k.t").await;
        sleep(5 * SECOND).await;
        let imports = || to.node.shared.storage.counters().merges.get();
        let before = imports();
        sleep(10 * SECOND).await;
        imports() == before
    });
}

#[test]
fn a_value_that_was_read_does_not_leave_with_its_replica() {
    assert_needed(node_coordinator::bugs::ReadOneReplicaSet, async |bugs| {
        let cluster = unbalanced(bugs, 4, 3, TABLE).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        to.inject("stream_before_import", Action::Delay(20 * SECOND));
        begin_move(0, from, to).await;
        to.hit("stream_before_import").await;
        cluster.stop_hints();
        from.inject("rpc_send_write", Action::Fail);
        from.request(Quorum, UPDATE).await.unwrap_err();
        let injections = &from.node.shared.env.injections;
        injections.disable("rpc_send_write").unwrap();
        let read_without = async |hidden: &Member, coordinator: &Member| {
            isolate(&cluster.network, hidden.number);
            sleep(10 * SECOND).await;
            let rows = coordinator.run(Quorum, SELECT).await;
            cluster.network.heal();
            rows
        };
        assert_eq!(read_without(old[2], from).await, [7]);
        end_move(0, to).await;
        read_without(old[1], to).await == [7]
    });
}

#[test]
fn a_pending_replica_replays_its_writes() {
    assert_needed(messina::bugs::ReplayDropsPendingWrites, async |bugs| {
        let mut cluster = unbalanced(bugs, 5, 1, TABLE).await;
        let leader = cluster.leader().await;
        let key = (0..KEYS)
            .find(|key| cluster.replicas(*key).0[0].number != leader)
            .unwrap();
        let (old, mut others) = cluster.replicas(key);
        others.retain(|member| member.number != leader);
        let (from, to) = (old[0], others[0]);
        to.inject("stream_before_import", Action::Delay(SECOND));
        begin_move(key, from, to).await;
        to.hit("stream_before_import").await;
        from.insert(One, "k.t", key).await.unwrap();
        // Keeps the tablet in the next stage.
        from.inject("rpc_receive_group0", Action::Fail);
        to.reach(key, Some(TabletStage::WriteBothReadNew)).await;
        sleep(SECOND).await;
        let number = to.number;
        let machine = cluster.kill(number).await;
        cluster.start(number, machine).await;
        cluster.members.iter().for_each(Member::end_injections);
        end_move(key, cluster.node(number)).await;
        cluster.node(number).keys("k.t").await == [key]
    });
}

#[test]
fn a_tablet_that_returns_gets_a_new_space() {
    assert_needed(node_group0::bugs::ReuseOldSpace, async |bugs| {
        let cluster = unbalanced(bugs, 2, 1, TABLE).await;
        let (old, others) = cluster.replicas(0);
        old[0].run(One, UPDATE).await;
        move_tablet(0, old[0], others[0]).await;
        // Until its range is discarded.
        sleep(SECOND).await;
        move_tablet(0, others[0], old[0]).await;
        old[0].node.purge().await.unwrap();
        old[0].run(One, SELECT).await == [7]
    });
}

#[test]
fn a_space_keeps_its_other_ranges_when_one_leaves() {
    assert_needed(node_group0::bugs::DiscardSharedSpace, async |bugs| {
        let table = format!("{TABLE} WITH tablets = {{'min_tablet_count': 16}}");
        let cluster = unbalanced(bugs, 2, 1, &table).await;
        cluster.fill(One).await;
        let state = cluster.node(1).state();
        let tablets_of = |member: &Member| {
            let all = tablets(&state).iter();
            Vec::from_iter(all.filter(|tablet| tablet.replicas[0].host == member.host()))
        };
        let mut members = [cluster.node(1), cluster.node(2)];
        members.sort_by_key(|member| tablets_of(member).len());
        let [to, from] = members;
        // The first move leaves the lowest tablet with a range of its own.
        for index in [1, 0] {
            let tablet = tablets_of(from)[index];
            let wanted = TabletMove {
                table: state.schema.table("k", "t").unwrap().id,
                token: tablet.last_token,
                from: tablet.replicas[0],
                to: TabletReplica {
                    host: to.host(),
                    shard: ShardId(0),
                },
                force: false,
            };
            let group0 = &from.node.shared.group0;
            group0.move_tablet(wanted, "move").await.unwrap();
            sleep(SECOND).await;
            until("it has moved", || !from.state().tablets.has_transitions()).await;
            // Until its range is discarded.
            sleep(SECOND).await;
        }
        from.node.purge().await.unwrap();
        let keys = from.request(One, "SELECT p FROM k.t").await;
        keys.is_ok_and(|keys| keys == all_keys())
    });
}

#[test]
fn nothing_is_sent_to_a_node_that_has_left() {
    assert_needed(node_coordinator::bugs::ForgetLeftNode, async |bugs| {
        let mut cluster = Cluster::with_bugs(bugs, 3, 3, TABLE).await;
        let (dead, _) = cluster.lose(3).await;
        let mut machine = cluster.machine(4);
        machine.set_replaced(dead);
        for member in &cluster.members {
            member.inject("rpc_receive_stream", Action::Fail);
        }
        cluster.start(4, machine).await;
        sleep(5 * SECOND).await;
        let first = cluster.node(1);
        let refusal = first.request(All, UPDATE).await.unwrap_err();
        let hints = first.counters().hints_written.get();
        let written = first.request(Quorum, UPDATE).await;
        sleep(SECOND).await;
        refusal.code() == Some(ErrorCode::Unavailable)
            && written.is_ok()
            && first.counters().hints_written.get() == hints
    });
}

#[test]
fn hints_wait_for_a_stalled_disk() {
    assert_needed(
        node_coordinator::bugs::DropHintsWhileDiskStalls,
        async |bugs| {
            let mut cluster = unbalanced(bugs, 3, 2, TABLE).await;
            let (old, others) = cluster.replicas(0);
            let (lost, number) = (old[0].number, others[0].number);
            cluster.lose(lost).await;
            let coordinator = cluster.node(number);
            // The hint is the first write of its shard, so it has to wait for a commit log segment.
            coordinator.machine.stall.hold(10 * SECOND);
            coordinator.run(One, UPDATE).await;
            sleep(15 * SECOND).await;
            let counters = coordinator.counters();
            counters.hints_written.get() > 0 && counters.hints_dropped.get() == 0
        },
    );
}

#[test]
fn a_removed_node_changes_nothing() {
    assert_needed(node_replica::bugs::SkipWriteFence, async |bugs| {
        let mut cluster = Cluster::with_bugs(bugs, 4, 3, TABLE).await;
        let hidden = cluster.members.pop().unwrap();
        for member in cluster.members.iter().chain([&hidden]) {
            member.inject("rpc_send_hints", Action::Fail);
        }
        hidden.inject("rpc_receive_group0", Action::Fail);
        hidden.inject("rpc_send_group0", Action::Fail);
        let first = cluster.node(1);
        let removal = NodeOperation::Remove {
            host: hidden.host(),
            ignore: [].into(),
            force: false.into(),
            down: [hidden.host()].into(),
        };
        first.complete(removal).await.unwrap();
        let _acknowledged_or_not = hidden.request(Quorum, UPDATE).await;
        first.run(All, SELECT).await.is_empty()
    });
}

#[test]
fn a_new_node_knows_the_schema_when_it_serves() {
    assert_needed(messina::bugs::ServeBeforeJoin, async |bugs| {
        let mut cluster = Cluster::new(1, 1, TABLE).await;
        cluster
            .node(1)
            .inject("rpc_send_group0", Action::Delay(SECOND / 10));
        cluster.bugs = bugs;
        cluster.join(2).await;
        cluster.node(2).request(One, SELECT).await.is_ok()
    });
}

#[test]
fn a_new_node_founds_no_cluster_beside_a_seed_that_is_starting() {
    assert_needed(messina::bugs::DenyClusterWhileStarting, async |bugs| {
        let mut cluster = Cluster::with_bugs(bugs, 1, 1, TABLE).await;
        let founder = cluster.node(1).host();
        // Only the node with the smallest host id founds a cluster. A twin shows which id it draws.
        let new = (0..10_000).find_map(|_| {
            let machine = cluster.machine(2);
            let mut twin = Machine::in_network(&cluster.network, 2, cluster.seed);
            (new_host_id(&mut twin.sim.boot().rng("host id")) < founder).then_some(machine)
        });
        let seed = cluster.kill(1).await;
        let (point, delay) = ("group0_keep_after", Action::Delay(5 * SECOND));
        seed.injections
            .enable_early(point, delay, Times::Once { skip: 0 }, Parameters::new());
        let (seed, new) = tokio::join!(Member::start(1, seed), async {
            sleep(SECOND).await;
            Member::start(2, new.unwrap()).await
        });
        assert!(new.host() < founder, "the twin has drawn another id");
        seed.state().topology.nodes.contains_key(&new.host())
    });
}

#[test]
fn a_tablet_in_transition_is_not_split() {
    assert_needed(node_group0::bugs::SplitInTransition, async |bugs| {
        let cluster = unbalanced(bugs, 3, 1, TABLE).await;
        let leader = cluster.leader().await;
        let key = (0..KEYS)
            .find(|key| cluster.replicas(*key).0[0].number != leader)
            .unwrap();
        let (from, to) = (cluster.replicas(key).0[0], cluster.node(leader));
        begin_move(key, from, to).await;
        to.reach(key, Some(TabletStage::UseNew)).await;
        from.inject("rpc_receive_group0", Action::Fail);
        to.insert(One, "k.t", key).await.unwrap();
        let split = node_topology::Action {
            table: to.state().schema.table("k", "t").unwrap().id,
            change: TabletChange::Split(vec![token(&to.state(), key)]),
            reason: "split".into(),
        };
        to.node.shared.group0.balance(vec![split]).await.unwrap();
        from.end_injections();
        sleep(10 * SECOND).await;
        to.keys("k.t").await == [key]
    });
}

#[test]
fn a_higher_factor_causes_no_outage() {
    assert_needed(node_coordinator::bugs::CountFromNewFactor, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 3, 1, TABLE).await;
        for member in &cluster.members {
            member.inject("stream_before_fetch", HOLD);
        }
        let alter = format!("ALTER KEYSPACE k WITH {}", replication(3));
        let (_, written) = tokio::join!(cluster.node(1).run(One, &alter), async {
            cluster.node(2).hit("stream_before_fetch").await;
            let written = cluster.node(2).request(Quorum, UPDATE).await;
            cluster.members.iter().for_each(Member::end_injections);
            written
        });
        written.is_ok()
    });
}
