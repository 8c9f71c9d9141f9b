//! Groups that still count the vote of a replica which was given up.

use cql_types::Consistency::Quorum;
use cql_types::HostId;
use messina_sim::tablets::tablets;
use node_env::InjectedBugs;
use node_env::injection::{Action, Parameters, Times};
use node_group0::ReplicaLoss;
use tokio::time::sleep;

use super::super::Member;
use super::strong::strong_with;
use super::strong_loss::{
    VALUES, all, flush_shards, heals, member_ids, restart_without_logs, set_all,
};
use super::{Cluster, SECOND, TABLE, replication};
use crate::machine::run;

const TABLET_RAFT: &str = "rpc_receive_tablet_raft";

/// Four replicas of each tablet. The fifth node comes too late for one, and keeps the quorum of group 0.
async fn four_replicas() -> Cluster {
    let mut cluster = strong_with(InjectedBugs::NONE, 4, 4, 2).await;
    cluster.stop_balancer().await;
    let mut machine = cluster.machine(5);
    machine.options.identity.data_center = "west".to_owned();
    cluster.start(5, machine).await;
    set_all(&cluster, 1).await;
    // Until the groups are idle.
    sleep(5 * SECOND).await;
    cluster
}

/// Takes the replicas of a node from their tablets, as a restore or a suspension does.
async fn give_up(member: &Member, host: HostId) {
    let state = member.state();
    let table = state.schema.table("k", "t").unwrap().id;
    let left = tablets(&state).iter().next().unwrap().replicas.len() - 1;
    let losses = tablets(&state).iter();
    let losses = losses.map(|tablet| ReplicaLoss::without(table, tablet, host).unwrap());
    let group0 = &member.node.shared.group0;
    group0.give_up_replicas(losses.collect()).await.unwrap();
    let state = member.state();
    assert!(tablets(&state).iter().all(|one| one.replicas.len() == left));
}

#[test]
fn an_idle_leader_removes_a_retired_voter_at_once() {
    run(1, async {
        let mut cluster = four_replicas().await;
        let (host, _) = cluster.lose(4).await;
        sleep(10 * SECOND).await;
        give_up(cluster.node(1), host).await;
        sleep(5 * SECOND).await;
        cluster.lose(3).await;
        sleep(5 * SECOND).await;
        set_all(&cluster, 2).await;
    });
}

#[test]
fn a_group_that_loses_another_voter_before_that_goes_on_with_all_writes() {
    run(1, async {
        let mut cluster = four_replicas().await;
        for member in &cluster.members {
            member.inject(TABLET_RAFT, Action::Fail);
        }
        give_up(cluster.node(1), cluster.node(4).host()).await;
        let (dead, _) = cluster.lose(3).await;
        cluster.members.iter().for_each(Member::end_injections);
        sleep(15 * SECOND).await;
        let first = cluster.node(1);
        let counts = Vec::from_iter(tablets(&first.state()).iter().map(|one| one.replicas.len()));
        assert_eq!(counts, [3, 3], "a node that is only down may come back");
        assert_eq!(first.run(Quorum, VALUES).await, all(1));
        set_all(&cluster, 2).await;

        first.complete(first.removal(dead, true)).await.unwrap();
        assert_eq!(first.run(Quorum, VALUES).await, all(2));
        set_all(&cluster, 3).await;
    });
}

#[test]
fn a_group_with_two_retired_voters_goes_on_from_its_best_replica() {
    run(1, async {
        let cluster = four_replicas().await;
        for member in &cluster.members {
            member.inject(TABLET_RAFT, Action::Fail);
        }
        for number in [4, 3] {
            give_up(cluster.node(1), cluster.node(number).host()).await;
        }
        sleep(SECOND).await;
        cluster.members.iter().for_each(Member::end_injections);
        sleep(20 * SECOND).await;
        assert_eq!(cluster.node(1).run(Quorum, VALUES).await, all(1));
        set_all(&cluster, 2).await;
    });
}

#[test]
fn a_suspended_replica_stays_until_no_leader_is_of_an_older_release() {
    run(1, async {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        let old = cluster.machine(1);
        let value = Parameters::from([("value".to_owned(), "tablet_log_times".to_owned())]);
        (old.injections).enable_early("suppress_features", Action::Custom, Times::Always, value);
        cluster.start(1, old).await;
        for number in 2..=3 {
            cluster.join(number).await;
        }
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 2}} AND consistency = 'global'",
            replication(3)
        );
        for definition in [&keyspace, TABLE] {
            cluster.node(1).run(Quorum, definition).await;
        }
        sleep(2 * SECOND).await;
        set_all(&cluster, 0).await;
        flush_shards(&cluster).await;
        let ids = member_ids(&cluster, 2);
        restart_without_logs(&mut cluster, &[2]).await;
        sleep(15 * SECOND).await;
        assert_eq!(member_ids(&cluster, 2), ids);
        assert!(cluster.node(2).node.shared.strong.suspended_groups() > 0);
        set_all(&cluster, 1).await;

        let upgraded = cluster.kill(1).await;
        cluster.start(1, upgraded).await;
        assert!(heals(&cluster, 3, 1).await);
        assert!(member_ids(&cluster, 2).is_disjoint(&ids));
    });
}
