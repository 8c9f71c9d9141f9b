//! An `ALTER KEYSPACE` that deletes replicas, takes long, waits for a node, or is replaced by another.

use std::collections::BTreeSet;

use cql_types::Consistency::{All, One, Quorum};
use cql_types::Uuid;
use messina_sim::tablets::tablets;
use node_env::injection::Action;
use node_group0::{Force, NodeOperation};
use rstest::rstest;
use tokio::time::{sleep, timeout};

use super::super::Member;
use super::nodes::assert_refused;
use super::{Cluster, HOLD, SECOND, TABLE, all_keys, replication, until};
use crate::machine::run;

fn alter(factor: usize) -> String {
    format!("ALTER KEYSPACE k WITH {}", replication(factor))
}

/// Sends a statement that will wait, and gives the id of its request.
async fn begin(member: &Member, statement: &str) -> Uuid {
    let waited = timeout(2 * SECOND, member.request(One, statement)).await;
    assert!(waited.is_err(), "{waited:?}");
    member.state().topology.replication_changes["k"].request
}

async fn outcome(member: &Member, request: Uuid) -> Result<(), String> {
    member.node.shared.group0.await_request(request).await
}

#[test]
fn deleted_replicas_are_named_and_kept_across_a_restart_until_they_are_cleared() {
    run(1, async {
        let mut cluster = Cluster::new(1, 1, TABLE).await;
        let mut machine = cluster.machine(2);
        machine.options.identity.data_center = "west".to_owned();
        machine.options.config.options.auto_snapshot = true;
        cluster.start(2, machine).await;
        let both = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1, 'west': 1}";
        assert_eq!(cluster.node(1).warnings(both).await, "");
        cluster.fill(All).await;

        let count = tablets(&cluster.node(1).state()).len();
        let warning = cluster.node(1).warnings(&alter(1)).await;
        let stake = format!("deletes all {count} tablet replicas in data center west");
        assert!(warning.contains(&stake), "{warning}");
        sleep(SECOND).await;
        // The rows are only in the commit log.
        let machine = cluster.kill(2).await;
        cluster.start(2, machine).await;
        let west = &cluster.node(2).node.shared;
        let kept_bytes = async || {
            sleep(40 * SECOND).await;
            for shard in &west.requests {
                shard.flush().await.unwrap();
            }
            west.storage.compact().await.unwrap();
            let usage = node_snapshot::usage(&west.snapshots).into_iter();
            Vec::from_iter(usage.map(|one| (one.tag, one.live)))
        };
        let kept = kept_bytes().await;
        assert!(
            matches!(&kept[..], [(tag, 1..)] if warning.contains(tag)),
            "{kept:?}"
        );
        let spaces = west.snapshots.kept().load();
        let cleared = west.snapshots.clear(None, node_snapshot::Names::default());
        cleared.await.unwrap();
        assert_eq!(kept_bytes().await, []);
        for space in spaces.iter() {
            let (first, last) = (cql_types::Token::MIN, cql_types::Token::MAX);
            let sample = west.storage.sample(*space, 1 << 20).unwrap();
            assert_eq!(sample.estimate(first, last).partitions, 0);
        }
    });
}

#[test]
fn a_factor_of_zero_says_what_it_leaves() {
    run(1, async {
        let cluster = Cluster::new(2, 2, TABLE).await;
        let zero = "ALTER KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 0}";
        let warning = cluster.node(1).warnings(zero).await;
        assert!(
            warning.contains("keeps 1 of each tablet even at factor 0"),
            "{warning}"
        );
    });
}

#[test]
fn a_long_change_succeeds_with_a_warning_that_names_the_failing_source() {
    run(1, async {
        let cluster = Cluster::new(2, 1, TABLE).await;
        cluster.fill(One).await;
        cluster.node(2).inject("rpc_receive_stream", Action::Fail);
        let first = cluster.node(1);
        let warning = first.warnings(&alter(2)).await;
        let request = first.state().topology.replication_changes["k"].request;
        for part in [
            &format!("nodetool tasks wait {request}"),
            "node 127.0.0.2 to send the data; the last request failed: ",
        ] {
            assert!(warning.contains(part), "{warning}");
        }
        cluster.node(2).end_injections();
        outcome(first, request).await.unwrap();
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[rstest]
fn a_change_that_has_deleted_replicas_is_taken_back_without_an_outage(
    #[values(false, true)] is_cancelled: bool,
) {
    run(1, async {
        // Two tablets could end on the same node, and so at the same time.
        let table = format!("{TABLE} WITH tablets = {{'min_tablet_count': 8}}");
        let cluster = Cluster::new(3, 3, &table).await;
        cluster.fill(All).await;
        let first = cluster.node(1);
        // The tablets come down to one replica at different times.
        for member in &cluster.members {
            let delay = SECOND * u32::from(member.number);
            member.inject("stream_before_fetch", Action::Delay(delay));
        }
        let fewest = || {
            tablets(&first.state())
                .iter()
                .map(|one| one.replicas.len())
                .min()
        };
        let lower = alter(1);
        tokio::select! {
            biased;
            () = until("a tablet has one replica", || fewest() == Some(1)) => {}
            _ = first.run(One, &lower) => panic!("the change has ended"),
        }
        let is_behind = tablets(&first.state())
            .iter()
            .any(|one| one.replicas.len() > 1);
        assert!(is_behind, "fast streams have waited for slow ones");
        let request = first.state().topology.replication_changes["k"].request;
        for member in &cluster.members {
            member.inject("stream_before_fetch", HOLD);
        }
        if is_cancelled {
            first.operate(NodeOperation::Cancel(request)).await.unwrap();
            assert_refused(outcome(first, request).await, "cancelled");
        } else {
            begin(first, &alter(3)).await;
            assert_refused(outcome(first, request).await, "has replaced");
        }
        cluster.fill(Quorum).await;
        cluster.members.iter().for_each(Member::end_injections);
        cluster.settle(3).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_replaced_change_deletes_nothing_more() {
    run(1, async {
        let cluster = Cluster::new(2, 2, TABLE).await;
        cluster.fill(All).await;
        for member in &cluster.members {
            member.inject("stream_before_fetch", HOLD);
        }
        begin(cluster.node(1), &alter(1)).await;
        // It would have to stream if a replica were dropped.
        assert_eq!(cluster.node(2).warnings(&alter(2)).await, "");
        cluster.settle(2).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn the_advice_to_lower_the_factor_lets_a_dead_node_be_removed() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.fill(All).await;
        let (dead, _) = cluster.lose(3).await;
        let leader = cluster.node(cluster.leader().await);
        assert_refused(
            leader.operate(leader.removal(dead, false)).await,
            "lower the factor",
        );
        let warning = leader.warnings(&alter(2)).await;
        assert!(
            warning.contains("replace or remove them: 127.0.0.3"),
            "{warning}"
        );
        leader.complete(leader.removal(dead, false)).await.unwrap();
        cluster.settle(2).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_lost_data_center_is_removed_while_the_quorum_holds() {
    run(1, async {
        let mut cluster = Cluster::new(3, 1, TABLE).await;
        for number in [4, 5] {
            let mut machine = cluster.machine(number);
            machine.options.identity.data_center = "west".to_owned();
            cluster.start(number, machine).await;
        }
        let both = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 1, 'west': 2}";
        cluster.node(1).run(One, both).await;
        cluster.fill(All).await;
        let dead = [cluster.lose(4).await.0, cluster.lose(5).await.0];
        let leader = cluster.node(cluster.leader().await);
        let removal = |host, ignore: &[_], (fewer_replicas, data_loss)| NodeOperation::Remove {
            host,
            ignore: BTreeSet::from_iter(ignore.iter().copied()),
            force: Force {
                fewer_replicas,
                data_loss,
            },
            down: dead.into(),
        };
        for (force, missing) in [
            ((true, false), "--accept-data-loss"),
            ((false, true), "--allow-fewer-replicas"),
        ] {
            assert_refused(
                leader.operate(removal(dead[0], &dead[1..], force)).await,
                missing,
            );
        }
        let request = begin(leader, &alter(1)).await;
        leader
            .complete(removal(dead[0], &dead[1..], (false, true)))
            .await
            .unwrap();
        leader
            .complete(removal(dead[1], &[], (false, true)))
            .await
            .unwrap();
        outcome(leader, request).await.unwrap();
        cluster.settle(1).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}
