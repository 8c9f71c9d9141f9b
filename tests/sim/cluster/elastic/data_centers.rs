//! What streams send between data centers and racks, and what a comparison of replicas must find.

use std::ops::Range;

use cql_types::Consistency::{self, All, LocalQuorum, One, Quorum};
use node_env::injection::{Action, Parameters, Times};
use node_env::{InjectedBug, InjectedBugs, Rng as _, SeededRng};
use rstest::rstest;
use system_tables::types::TabletStage;
use tokio::time::sleep;

use super::super::{Member, isolate};
use super::injected_bugs::assert_needed;
use super::strong::strong_with;
use super::strong_loss::flush_shards;
use super::{Cluster, HOLD, SECOND, all_keys, begin_move, end_move, replication, until};
use crate::machine::run;

const WIDE_TABLE: &str = "CREATE TABLE k.t (p int, c int, v int, text text, PRIMARY KEY (p, c))";

/// The length of the text in each row.
const ROW_BYTES: u64 = 4 << 10;

fn alter(near: usize, far: usize) -> String {
    format!(
        "ALTER KEYSPACE k WITH replication = {{'class': 'NetworkTopologyStrategy', 'datacenter1': {near}, 'far': {far}}}"
    )
}

fn raise(factor: usize) -> String {
    format!("ALTER KEYSPACE k WITH {}", replication(factor))
}

async fn join_at(cluster: &mut Cluster, number: u8, data_center: &str, rack: &str) {
    let mut machine = cluster.machine(number);
    let identity = &mut machine.options.identity;
    (identity.data_center, identity.rack) = (data_center.to_owned(), rack.to_owned());
    cluster.start(number, machine).await;
    // Until all have heard each other.
    sleep(SECOND).await;
}

/// Writes rows that do not compress, each partition with so many.
async fn load(member: &Member, level: Consistency, rows: Range<i32>, per_partition: i32) {
    let mut rng = SeededRng::new(1);
    for row in rows {
        let words = (0..ROW_BYTES / 16).map(|_| format!("{:016x}", rng.next_u64()));
        let (key, text) = (row / per_partition, String::from_iter(words));
        let insert = format!("INSERT INTO k.t (p, c, text) VALUES ({key}, {row}, '{text}')");
        member.run(level, &insert).await;
    }
}

fn streamed_by(member: &Member) -> u64 {
    member.node.shared.streams.sent_bytes()
}

/// The bytes that all nodes have sent to other data centers, before and after compression.
fn cross_dc_bytes(cluster: &Cluster) -> (u64, u64) {
    cluster.members.iter().fold((0, 0), |sums, member| {
        let counters = member.node.shared.endpoint.counters();
        (
            sums.0 + counters.cross_dc_uncompressed_bytes.get(),
            sums.1 + counters.cross_dc_sent_bytes.get(),
        )
    })
}

#[test]
fn a_new_data_center_gets_each_byte_once_while_clients_write() {
    const ROWS: i32 = 512;
    const DATA: u64 = 512 * ROW_BYTES;
    run(1, async {
        let mut cluster = Cluster::new(3, 3, WIDE_TABLE).await;
        cluster.stop_balancer().await;
        load(cluster.node(1), All, 0..ROWS, 4).await;
        for number in 4..=6 {
            join_at(&mut cluster, number, "far", "rack1").await;
        }
        let (first, (before, _)) = (cluster.node(1), cross_dc_bytes(&cluster));
        // Each update makes a whole row differ between the nodes that have flushed it and the rest.
        let writing = async {
            for row in (0..ROWS).cycle().step_by(37) {
                let update = format!("UPDATE k.t SET v = 1 WHERE p = {} AND c = {row}", row / 4);
                first.run(LocalQuorum, &update).await;
                sleep(SECOND / 50).await;
            }
        };
        let adding = async {
            first.run(One, &alter(3, 3)).await;
            cluster.settle(6).await;
        };
        tokio::select! {
            biased;
            () = adding => {}
            () = writing => unreachable!(),
        }
        let streamed: u64 = cluster.members[..3].iter().map(streamed_by).sum();
        assert!((DATA / 2..DATA * 4 / 3).contains(&streamed), "{streamed}");
        // With the hashes, the writes, the heartbeats and group 0. Copies of all sources are 9.
        let crossed = cross_dc_bytes(&cluster).0 - before;
        assert!((streamed..2 * DATA).contains(&crossed), "{crossed}");
        for member in &cluster.members[3..] {
            let rows = member.run(One, "SELECT c FROM k.t").await;
            assert_eq!(rows, Vec::from_iter(0..ROWS), "node {}", member.number);
        }
    });
}

#[rstest]
fn a_new_replica_copies_the_one_in_its_rack(#[values(1, 2)] near: u8) {
    const DATA: u64 = 32 * ROW_BYTES;
    run(1, async {
        let mut cluster = Cluster::new(1, 1, WIDE_TABLE).await;
        cluster.stop_balancer().await;
        join_at(&mut cluster, 2, "datacenter1", "rack2").await;
        cluster.node(1).run(One, &raise(2)).await;
        load(cluster.node(1), All, 0..32, 1).await;
        join_at(&mut cluster, 3, "datacenter1", &format!("rack{near}")).await;
        cluster.node(1).run(One, &raise(3)).await;
        cluster.settle(3).await;
        let [of_near, of_other] = [near, 3 - near].map(|number| streamed_by(cluster.node(number)));
        assert!(of_near > DATA / 2, "{of_near}");
        assert!(of_other < DATA / 20, "{of_other}");
        assert_eq!(cluster.node(3).keys("k.t").await, Vec::from_iter(0..32));
    });
}

/// The rows are still in the memtables of those that stay, and each partition takes several chunks.
#[test]
fn a_replica_that_is_dropped_sends_no_row_that_the_others_have() {
    const DATA: u64 = 40 * ROW_BYTES;
    run(1, async {
        let cluster = Cluster::new(3, 3, WIDE_TABLE).await;
        cluster.stop_balancer().await;
        load(cluster.node(1), All, 0..40, 20).await;
        cluster.node(1).run(One, &raise(2)).await;
        cluster.settle(2).await;
        let streamed: u64 = cluster.members.iter().map(streamed_by).sum();
        assert!((1..DATA / 20).contains(&streamed), "{streamed}");
        let rows = cluster.node(1).run(One, "SELECT c FROM k.t").await;
        assert_eq!(rows, Vec::from_iter(0..40));
    });
}

#[rstest]
#[case(node_streaming::bugs::CompareToEndOfReceiver)]
#[case(node_streaming::bugs::CompareWithoutTombstones)]
fn a_further_source_sends_all_rows_and_deletions_that_the_nearest_lacks(#[case] bug: InjectedBug) {
    assert_needed(bug, async |bugs| {
        let mut cluster = Cluster::with_bugs(bugs, 1, 1, WIDE_TABLE).await;
        cluster.stop_balancer().await;
        join_at(&mut cluster, 2, "datacenter1", "rack2").await;
        let second = cluster.node(2);
        second.run(One, &raise(2)).await;
        load(second, All, 100..108, 4).await;
        cluster.stop_hints();
        cluster.node(1).inject("rpc_receive_write", Action::Fail);
        load(second, One, 0..40, 40).await;
        for delete in ["p = 25", "p = 26 AND c < 106", "p = 26 AND c = 107"] {
            let delete = format!("DELETE FROM k.t WHERE {delete}");
            second.run(One, &delete).await;
        }
        join_at(&mut cluster, 3, "datacenter1", "rack1").await;
        cluster.node(2).run(One, &raise(3)).await;
        cluster.settle(3).await;
        let rows = cluster.node(3).run(One, "SELECT c FROM k.t").await;
        rows == Vec::from_iter((0..40).chain([106]))
    });
}

#[rstest]
#[case::partition("p = 0", 0..40)]
#[case::range("p = 0 AND c >= 4 AND c < 30", 4..30)]
fn a_move_applies_a_deletion_that_only_its_source_gets_to_all_rows(
    #[case] deleted: &str,
    #[case] gone: Range<i32>,
) {
    assert_needed(node_storage::bugs::SkipPassedDeletions, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 2, 1, WIDE_TABLE).await;
        cluster.stop_balancer().await;
        cluster.stop_hints();
        load(cluster.node(1), All, 0..40, 40).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        let (injections, point) = (&to.node.shared.env.injections, "stream_before_fetch");
        // The Paxos state and the first rows pass.
        injections
            .enable(point, HOLD, Times::Once { skip: 2 }, Parameters::new())
            .unwrap();
        begin_move(0, from, to).await;
        until("the third fetch", || {
            injections.state(point).unwrap().hits == 3
        })
        .await;
        // The deletion fails for its client, but the source has it.
        from.inject("rpc_send_write", Action::Fail);
        let delete = format!("DELETE FROM k.t WHERE {deleted}");
        drop(from.request(One, &delete).await);
        flush_shards(&cluster).await;
        to.end_injections();
        end_move(0, to).await;
        let rows = to.run(One, "SELECT c FROM k.t WHERE p = 0").await;
        rows == Vec::from_iter((0..40).filter(|row| !gone.contains(row)))
    });
}

#[test]
fn a_comparison_sends_a_deletion_that_only_its_source_gets_meanwhile() {
    assert_needed(node_storage::bugs::SkipPassedDeletions, async |bugs| {
        let mut cluster = Cluster::with_bugs(bugs, 1, 1, WIDE_TABLE).await;
        cluster.stop_balancer().await;
        join_at(&mut cluster, 2, "datacenter1", "rack2").await;
        cluster.node(2).run(One, &raise(2)).await;
        join_at(&mut cluster, 3, "datacenter1", "rack1").await;
        let (further, new) = (cluster.node(2), cluster.node(3));
        cluster.stop_hints();
        further.inject("rpc_send_write", Action::Fail);
        load(further, One, 0..40, 40).await;
        new.inject("stream_before_fetch", Action::Delay(SECOND / 5));
        let (statement, before) = (raise(3), streamed_by(further));
        tokio::join!(cluster.node(1).run(One, &statement), async {
            let has_begun = || streamed_by(further) > before + ROW_BYTES;
            until("the first rows are sent", has_begun).await;
            further.run(One, "DELETE FROM k.t WHERE p = 0").await;
            flush_shards(&cluster).await;
        });
        cluster.settle(3).await;
        let rows = new.run(One, "SELECT c FROM k.t WHERE p = 0").await;
        rows.is_empty()
    });
}

#[test]
fn writes_to_another_data_center_are_compressed_by_default() {
    const DATA: u64 = 20 * ROW_BYTES;
    run(1, async {
        let mut cluster = Cluster::new(1, 1, WIDE_TABLE).await;
        join_at(&mut cluster, 2, "far", "rack1").await;
        cluster.node(1).run(One, &alter(1, 1)).await;
        cluster.settle(2).await;
        let (before, text) = (cross_dc_bytes(&cluster), "x".repeat(4 << 10));
        for row in 0..20 {
            let insert = format!("INSERT INTO k.t (p, c, text) VALUES (0, {row}, '{text}')");
            cluster.node(1).run(All, &insert).await;
        }
        let after = cross_dc_bytes(&cluster);
        let (uncompressed, sent) = (after.0 - before.0, after.1 - before.1);
        assert!(
            sent + DATA * 9 / 10 < uncompressed,
            "{sent} of {uncompressed}"
        );
    });
}

#[test]
fn a_learner_copies_a_follower_in_its_own_data_center() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 1, 1, 4).await;
        cluster.stop_balancer().await;
        cluster.fill(Quorum).await;
        join_at(&mut cluster, 2, "far", "rack1").await;
        cluster.node(1).run(One, &alter(1, 1)).await;
        cluster.settle(2).await;
        join_at(&mut cluster, 3, "far", "rack1").await;
        // The first node is the preferred leader of every other tablet.
        let before = streamed_by(cluster.node(1));
        cluster.node(1).run(One, &alter(1, 2)).await;
        cluster.settle(3).await;
        assert!(before > 0 && streamed_by(cluster.node(2)) > 0);
        assert_eq!(streamed_by(cluster.node(1)), before);
        assert_eq!(cluster.node(3).keys("k.t").await, all_keys());
    });
}

#[test]
fn a_learner_copies_its_leader_if_the_nearer_follower_is_behind() {
    assert_needed(node_strong::bugs::CopyFromLaggingFollower, async |bugs| {
        let mut cluster = strong_with(bugs, 3, 3, 1).await;
        cluster.stop_balancer().await;
        join_at(&mut cluster, 4, "far", "rack1").await;
        cluster.node(1).run(One, &alter(3, 1)).await;
        cluster.settle(4).await;
        join_at(&mut cluster, 5, "far", "rack1").await;
        let (first, behind, learner) = (cluster.node(1), cluster.node(4), cluster.node(5));
        // Until the preferred leader leads.
        sleep(5 * SECOND).await;
        for point in ["rpc_send_tablet_raft", "rpc_receive_tablet_raft"] {
            behind.inject(point, Action::Fail);
        }
        // If it was the leader, the others elect one when it is down.
        isolate(&cluster.network, behind.number);
        sleep(10 * SECOND).await;
        cluster.fill(Quorum).await;
        cluster.network.heal();
        sleep(5 * SECOND).await;
        let statement = alter(3, 2);
        tokio::join!(first.run(One, &statement), async {
            // The transition stays there until all replicas have the new voters.
            learner.reach(0, Some(TabletStage::UseNew)).await;
            behind.end_injections();
        });
        cluster.settle(5).await;
        learner.keys("k.t").await == all_keys()
    });
}
