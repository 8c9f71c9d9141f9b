//! A node is removed in the middle of a transition: the transition ends, and the last copy of its tablet stays.

use cql_types::Consistency::{One, Quorum};
use messina_sim::tablets;
use node_env::InjectedBugs;
use node_env::injection::Action;
use rstest::rstest;
use system_tables::types::TabletStage;
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::strong::strong_with;
use super::{Cluster, HOLD, SECOND, TABLE, all_keys, begin_move, replication};
use crate::machine::run;

/// Three nodes with rows at factor 1, whose tablets stay where they are.
async fn filled(bugs: InjectedBugs, is_strong: bool) -> Cluster {
    let cluster = if is_strong {
        strong_with(bugs, 3, 1, 1).await
    } else {
        Cluster::with_bugs(bugs, 3, 1, TABLE).await
    };
    cluster.stop_balancer().await;
    cluster.fill(One).await;
    cluster
}

/// Cuts the power of a node, forces its removal, and recovers what can be; gives whether the removal ends.
async fn remove(cluster: &mut Cluster, victim: u8) -> bool {
    let (dead, _) = cluster.lose(victim).await;
    cluster.members.iter().for_each(Member::end_injections);
    let leader = cluster.node(cluster.leader().await);
    leader.operate(leader.removal(dead, true)).await.unwrap();
    for _ in 0..10 {
        sleep(2 * SECOND).await;
        let recovered = messina::recover_tablets(leader.node.shared.clone(), true);
        recovered.await.unwrap();
        let state = leader.state();
        if state.tablets_naming(dead) == 0 && !state.tablets.has_transitions() {
            sleep(2 * SECOND).await;
            return true;
        }
    }
    false
}

/// Moves the tablet of a key, and removes one end in a stage; gives whether the key is still there.
async fn survives(
    bugs: InjectedBugs,
    is_strong: bool,
    stage: TabletStage,
    is_source: bool,
) -> bool {
    let mut cluster = filled(bugs, is_strong).await;
    let leader = cluster.leader().await;
    let mut keys = all_keys().into_iter();
    let key = keys
        .find(|key| cluster.replicas(*key).0[0].number != leader)
        .unwrap();
    let (old, mut others) = cluster.replicas(key);
    others.retain(|member| member.number != leader);
    let victim = if is_source { old[0] } else { others[0] };
    let reached = async {
        if stage == TabletStage::UseNew && !is_strong {
            // If it applied this stage, the next one would follow before anybody noticed its death.
            victim.reach(key, Some(TabletStage::WriteBothReadNew)).await;
            victim.inject("rpc_receive_group0", Action::Fail);
            old[0].reach(key, Some(stage)).await;
        } else {
            victim.reach(key, Some(stage)).await;
        }
    };
    tokio::select! {
        biased;
        () = reached => {}
        () = async { begin_move(key, old[0], others[0]).await; std::future::pending().await } => {}
    }
    let victim = victim.number;
    assert!(remove(&mut cluster, victim).await, "the removal hangs");
    let select = format!("SELECT p FROM k.t WHERE p = {key}");
    cluster.node(leader).run(Quorum, &select).await == [key]
}

#[rstest]
fn the_old_replica_outlives_a_new_one_that_is_removed(#[values(false, true)] is_strong: bool) {
    assert_needed(node_group0::bugs::IgnoreExcludedReplicas, async |bugs| {
        survives(bugs, is_strong, TabletStage::UseNew, false).await
    });
}

#[rstest]
fn a_streamed_copy_outlives_its_source(#[values(false, true)] is_strong: bool) {
    let stage = TabletStage::WriteBothReadNew;
    assert!(run(1, survives(InjectedBugs::NONE, is_strong, stage, true)));
}

#[test]
fn a_strong_tablet_that_loses_its_only_source_begins_again() {
    assert_needed(node_group0::bugs::IgnoreExcludedReplicas, async |bugs| {
        let mut cluster = filled(bugs, true).await;
        for member in &cluster.members {
            member.inject("stream_before_fetch", HOLD);
        }
        let (old, others) = cluster.replicas(0);
        let alter = format!("ALTER KEYSPACE k WITH {}", replication(2));
        tokio::select! {
            biased;
            () = others[0].reach(0, Some(TabletStage::Streaming)) => {}
            _ = others[0].run(One, &alter) => panic!("the streams are held"),
        }
        let victim = old[0].number;
        if !remove(&mut cluster, victim).await {
            return false;
        }
        cluster.settle(2).await;
        let member = &cluster.members[0];
        assert_eq!(tablets::replicas(&member.state(), 0).len(), 2);
        assert!(
            member
                .run(Quorum, "SELECT p FROM k.t WHERE p = 0")
                .await
                .is_empty()
        );
        member.insert(Quorum, "k.t", 0).await.unwrap();
        true
    });
}
