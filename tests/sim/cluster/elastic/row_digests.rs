//! Reads of one row from one or two replicas, which take no general path unless something is amiss.

use std::time::Duration;

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::{self, All, One, Quorum};
use node_cluster::ClusterFeature;
use node_env::InjectedBugs;
use node_env::injection::{Action, Parameters, Times};
use tokio::time::{Instant, sleep, timeout};

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::{Cluster, HOLD, SECOND, move_tablet, replication, until};
use crate::machine::run;

/// Without speculation, the path of a read does not depend on latencies.
const TABLE: &str =
    "CREATE TABLE k.t (p int PRIMARY KEY, v int, w int) WITH speculative_retry = 'NONE'";

const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
const SELECT_ABSENT: &str = "SELECT v FROM k.t WHERE p = 1";

fn update(value: i32) -> String {
    format!("UPDATE k.t SET v = {value} WHERE p = 0")
}

/// A cluster at factor 3 whose tablets stay where they are, and whose row 0 has the value 1. It
/// delivers no hints. Node 2 has one shard and has written the row, so its connections are open.
async fn cluster_of(bugs: InjectedBugs, nodes: u8) -> Cluster {
    let cluster = Cluster::with_bugs(bugs, nodes, 3, TABLE).await;
    cluster.settle(3).await;
    cluster.stop_balancer().await;
    cluster.stop_hints();
    cluster.node(2).run(All, &update(1)).await;
    cluster
}

async fn read_on(member: &Member, shard: usize, level: Consistency, select: &str) -> Vec<i32> {
    let mut client = member.node.connect(shard).await.unwrap();
    let parameters = OutgoingParameters::new(level);
    let rows = client.query_with(select, &parameters).await.unwrap();
    let cells = rows.cells().into_iter().flatten().flatten();
    cells
        .map(|cell| i32::from_be_bytes(cell.try_into().unwrap()))
        .collect()
}

fn general_reads(cluster: &Cluster) -> u64 {
    let table = cluster.members[0]
        .state()
        .schema
        .table("k", "t")
        .unwrap()
        .id;
    let shards = cluster.members.iter().flat_map(|one| &one.node.shards);
    shards
        .map(|shard| shard.service.executor.coordinator().general_reads(table))
        .sum()
}

/// Reads on every shard of every node. Returns how many reads were general once the connections
/// were open.
async fn read_everywhere(cluster: &Cluster, level: Consistency, select: &str, rows: &[i32]) -> u64 {
    let mut before = 0;
    for _ in 0..2 {
        before = general_reads(cluster);
        for member in &cluster.members {
            for shard in 0..member.node.shards.len() {
                assert_eq!(read_on(member, shard, level, select).await, rows);
            }
        }
    }
    general_reads(cluster) - before
}

/// Runs a write at QUORUM that `deaf` misses.
async fn write_without(deaf: &Member, coordinator: &Member, statement: &str) {
    deaf.inject("rpc_receive_write", Action::Fail);
    coordinator.run(Quorum, statement).await;
    sleep(SECOND / 10).await;
    let injections = &deaf.node.shared.env.injections;
    injections.disable("rpc_receive_write").unwrap();
}

fn mismatches_and_repairs(member: &Member) -> (u64, u64) {
    let counters = member.counters();
    (
        counters.digest_mismatches.get(),
        counters.read_repairs.get(),
    )
}

#[test]
fn no_shard_of_any_node_takes_a_general_path() {
    run(1, async {
        let cluster = cluster_of(InjectedBugs::NONE, 4).await;
        for level in [One, Quorum] {
            assert_eq!(read_everywhere(&cluster, level, SELECT, &[1]).await, 0);
            assert_eq!(
                read_everywhere(&cluster, level, SELECT_ABSENT, &[]).await,
                0
            );
        }
        // The general read compares the digests of rows, too.
        assert_ne!(read_everywhere(&cluster, All, SELECT, &[1]).await, 0);
        for member in &cluster.members {
            assert_eq!(mismatches_and_repairs(member), (0, 0));
        }
    });
}

#[test]
fn a_coordinator_compares_its_row_with_the_digest() {
    assert_needed(node_coordinator::bugs::IgnoreRowDigest, async |bugs| {
        let cluster = cluster_of(bugs, 3).await;
        let behind = cluster.node(2);
        write_without(behind, cluster.node(1), &update(2)).await;
        behind.run(Quorum, SELECT).await == [2]
    });
}

#[test]
fn only_a_visible_difference_is_a_mismatch_and_one_repair_ends_it() {
    run(1, async {
        let cluster = cluster_of(InjectedBugs::NONE, 3).await;
        let (behind, ahead) = (cluster.node(2), cluster.node(1));
        write_without(behind, ahead, "UPDATE k.t SET w = 5 WHERE p = 0").await;
        write_without(behind, ahead, "DELETE FROM k.t WHERE p = 1").await;
        assert_eq!(behind.run(Quorum, SELECT).await, [1]);
        assert_eq!(behind.run(Quorum, SELECT_ABSENT).await, [0; 0]);
        assert_eq!(general_reads(&cluster), 0);
        write_without(behind, ahead, &update(2)).await;
        for _ in 0..3 {
            assert_eq!(behind.run(Quorum, SELECT).await, [2]);
            assert_eq!(mismatches_and_repairs(behind), (1, 1));
        }
        assert_eq!(general_reads(&cluster), 1);
    });
}

#[test]
fn every_shard_sees_a_write_that_any_one_replica_has_missed() {
    run(1, async {
        let cluster = cluster_of(InjectedBugs::NONE, 4).await;
        read_everywhere(&cluster, Quorum, SELECT, &[1]).await;
        let (replicas, mut value) = (cluster.replicas(0).0, 1);
        for member in &cluster.members {
            for shard in 0..member.node.shards.len() {
                for deaf in 0..3 {
                    value += 1;
                    write_without(replicas[deaf], replicas[(deaf + 1) % 3], &update(value)).await;
                    assert_eq!(read_on(member, shard, Quorum, SELECT).await, [value]);
                }
            }
        }
    });
}

#[test]
fn the_general_read_takes_over_the_requests_of_a_node_without_a_replica() {
    run(1, async {
        let cluster = cluster_of(InjectedBugs::NONE, 4).await;
        read_everywhere(&cluster, Quorum, SELECT, &[1]).await;
        let (replicas, others) = cluster.replicas(0);
        let slow = |point, millis| {
            for replica in &replicas {
                replica.end_injections();
                replica.inject(point, Action::Delay(Duration::from_millis(millis)));
            }
        };
        let millis = async |level| {
            let began = Instant::now();
            assert_eq!(read_on(others[0], 0, level, SELECT).await, [1]);
            began.elapsed().as_millis()
        };
        // A request that was repeated when the fast path gave up would take 400 ms.
        for (point, level) in [
            ("rpc_receive_read", One),
            ("rpc_receive_read", Quorum),
            ("rpc_receive_digest", Quorum),
        ] {
            slow(point, 300);
            let took = millis(level).await;
            assert!((300..350).contains(&took), "{point} at {level}: {took}");
        }
        let alter = "ALTER TABLE k.t WITH speculative_retry = '50ms'";
        others[0].run(One, alter).await;
        sleep(SECOND).await;
        let took = millis(Quorum).await;
        assert!((50..120).contains(&took), "{took}");
        assert_eq!(others[0].counters().speculative_reads.get(), 1);
    });
}

#[test]
fn a_local_row_that_is_not_durable_is_not_returned() {
    run(1, async {
        let cluster = cluster_of(InjectedBugs::NONE, 3).await;
        let stalled = cluster.node(2);
        stalled.machine.stall.hold(SECOND);
        cluster.node(1).run(Quorum, &update(2)).await;
        sleep(SECOND / 10).await;
        let began = Instant::now();
        assert_eq!(stalled.run(Quorum, SELECT).await, [2]);
        assert!(began.elapsed() > SECOND / 2, "{:?}", began.elapsed());
    });
}

#[test]
fn the_choice_of_replicas_follows_moves_and_failures() {
    run(1, async {
        let mut cluster = cluster_of(InjectedBugs::NONE, 4).await;
        // Each replica leaves once, so the chosen ones do.
        for (value, leaving) in (2..).zip(cluster.replicas(0).0) {
            read_everywhere(&cluster, Quorum, SELECT, &[value - 1]).await;
            move_tablet(0, leaving, cluster.replicas(0).1[0]).await;
            cluster.node(1).run(All, &update(value)).await;
            assert_eq!(read_everywhere(&cluster, Quorum, SELECT, &[value]).await, 0);
        }
        let first = cluster.replicas(0).0[0].number;
        cluster.lose(first).await;
        sleep(10 * SECOND).await;
        assert_eq!(read_everywhere(&cluster, Quorum, SELECT, &[4]).await, 0);
    });
}

#[test]
fn the_read_of_a_client_that_has_left_holds_up_no_move() {
    run(1, async {
        let cluster = cluster_of(InjectedBugs::NONE, 4).await;
        read_everywhere(&cluster, Quorum, SELECT, &[1]).await;
        let (replicas, others) = cluster.replicas(0);
        for replica in &replicas {
            replica.inject("rpc_receive_digest", HOLD);
        }
        let select = format!("{SELECT} USING TIMEOUT 10m");
        let reading = read_on(replicas[1], 0, Quorum, &select);
        timeout(SECOND / 20, reading).await.unwrap_err();
        move_tablet(0, replicas[0], others[0]).await;
    });
}

#[test]
fn rows_are_compared_by_the_general_read_until_the_last_node_is_upgraded() {
    run(1, async {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        let old = cluster.machine(1);
        let value = Parameters::from([("value".to_owned(), "row_digests".to_owned())]);
        (old.injections).enable_early("suppress_features", Action::Custom, Times::Always, value);
        cluster.start(1, old).await;
        for number in 2..=3 {
            cluster.join(number).await;
        }
        let keyspace = format!("CREATE KEYSPACE k WITH {}", replication(3));
        for statement in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, statement).await;
        }
        cluster.stop_balancer().await;
        sleep(SECOND).await;
        cluster.node(1).run(All, &update(1)).await;
        // The three nodes have five shards.
        assert_eq!(read_everywhere(&cluster, Quorum, SELECT, &[1]).await, 5);

        let machine = cluster.kill(1).await;
        cluster.start(1, machine).await;
        let has_feature = |one: &Member| one.state().feature_enabled(ClusterFeature::RowDigests);
        until("the feature is enabled", || {
            cluster.members.iter().all(has_feature)
        })
        .await;
        sleep(10 * SECOND).await;
        assert_eq!(read_everywhere(&cluster, Quorum, SELECT, &[1]).await, 0);
    });
}
