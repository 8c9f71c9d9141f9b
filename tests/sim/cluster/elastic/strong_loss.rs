//! Replicas of strongly consistent tablets after a start that has lost Raft state.

use std::collections::BTreeSet;
use std::path::Path;

use cql_types::Consistency::{One, Quorum};
use messina_sim::tablets;
use node_env::injection::Action;
use node_env::{Files as _, InjectedBugs};
use node_storage::LogId;
use system_tables::types::TabletStage;
use tokio::time::sleep;

use super::super::node_identity::{Backup, force, rejection};
use super::injected_bugs::assert_needed;
use super::strong::strong_with;
use super::{Cluster, HOLD, SECOND, all_keys, begin_move, until};
use crate::machine::{Machine, run};

pub(super) const VALUES: &str = "SELECT v FROM k.t";

pub(super) fn all(value: i32) -> Vec<i32> {
    vec![value; all_keys().len()]
}

/// Deletes the commit logs of the shards, and accepts that.
fn lose_logs(machine: &mut Machine) {
    let (files, directory) = (&machine.sim.files, Path::new("/node/log"));
    for entry in files.list(directory).unwrap() {
        let log = entry.name.rsplit_once('-');
        let log = log.and_then(|(log, _)| LogId::parse(log));
        if let Some(log) = log.filter(|log| log.shard != LogId::LOCAL) {
            files.remove(&directory.join(&entry.name)).unwrap();
            machine.options.storage.start_without.push(log);
        }
    }
}

pub(super) async fn set_all(cluster: &Cluster, value: i32) {
    for key in all_keys() {
        let update = format!("UPDATE k.t SET v = {value} WHERE p = {key}");
        cluster.members[0].run(One, &update).await;
    }
    sleep(SECOND).await;
}

pub(super) async fn flush_shards(cluster: &Cluster) {
    for member in &cluster.members {
        for shard in &member.node.shared.requests {
            shard.flush().await.unwrap();
        }
    }
}

/// The member ids of a node.
pub(super) fn member_ids(cluster: &Cluster, number: u8) -> BTreeSet<u64> {
    let (state, host) = (cluster.node(number).state(), cluster.node(number).host());
    let groups = tablets::tablets(&state).iter();
    groups
        .filter_map(|tablet| tablet.raft_group.as_ref()?.member(host))
        .collect()
}

pub(super) async fn restart_without_logs(cluster: &mut Cluster, numbers: &[u8]) {
    let mut machines = Vec::new();
    for number in numbers {
        machines.push((*number, cluster.kill(*number).await));
    }
    for (number, mut machine) in machines {
        lose_logs(&mut machine);
        cluster.start(number, machine).await;
    }
}

/// Waits until no replica is suspended and the tablets are at rest; returns whether all nodes then read this value.
pub(super) async fn heals(cluster: &Cluster, factor: usize, value: i32) -> bool {
    sleep(10 * SECOND).await;
    let groups = || {
        cluster
            .members
            .iter()
            .map(|member| &member.node.shared.strong)
    };
    until("no replica is suspended", || {
        groups().all(|strong| strong.suspended_groups() == 0)
    })
    .await;
    cluster.settle(factor).await;
    let mut is_healed = groups().all(|strong| strong.failed_groups() == 0);
    for level in [Quorum, One] {
        for member in &cluster.members {
            is_healed &= member.request(level, VALUES).await.ok() == Some(all(value));
        }
    }
    is_healed
}

#[test]
fn a_forced_copy_is_rebuilt_under_new_member_ids() {
    assert_needed(node_strong::bugs::KeepMemberIdsAfterLoss, async |bugs| {
        let mut cluster = strong_with(bugs, 3, 3, 2).await;
        set_all(&cluster, 0).await;
        let (old, machine) = (member_ids(&cluster, 2), cluster.kill(2).await);
        let backup = Backup::of(&machine);
        cluster.start(2, machine).await;
        sleep(3 * SECOND).await;
        set_all(&cluster, 1).await;
        let mut machine = cluster.kill(2).await;
        backup.restore(&mut machine);
        let why = rejection(&mut machine).await;
        force(&mut machine, &why);
        cluster.start(2, machine).await;
        if !heals(&cluster, 3, 1).await || !member_ids(&cluster, 2).is_disjoint(&old) {
            return false;
        }
        // Its vote counts again.
        cluster.lose(3).await;
        sleep(3 * SECOND).await;
        set_all(&cluster, 2).await;
        cluster.node(2).run(Quorum, VALUES).await == all(2)
    });
}

#[test]
fn a_forced_start_has_unique_indexes_checked() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 2).await;
        cluster
            .node(1)
            .run(One, "CREATE UNIQUE INDEX ON k.t (v)")
            .await;
        let machine = cluster.kill(2).await;
        let backup = Backup::of(&machine);
        cluster.start(2, machine).await;
        sleep(4 * SECOND).await;
        let mut machine = cluster.kill(2).await;
        backup.restore(&mut machine);
        let why = rejection(&mut machine).await;
        force(&mut machine, &why);
        cluster.start(2, machine).await;
        sleep(SECOND).await;
        assert_eq!(cluster.node(2).node.shared.view_checks.required(), 1);
    });
}

#[test]
fn a_member_that_has_lost_entries_elects_no_leader_that_lacks_them() {
    assert_needed(node_strong::bugs::KeepMemberIdsAfterLoss, async |bugs| {
        // Two more nodes keep the quorum of group 0.
        let mut cluster = strong_with(bugs, 5, 3, 2).await;
        cluster.stop_balancer().await;
        set_all(&cluster, 0).await;
        flush_shards(&cluster).await;
        let replicas = Vec::from_iter(cluster.replicas(0).0.iter().map(|one| one.number));
        let [lagging, losing, whole] = replicas[..] else {
            panic!("{replicas:?}")
        };
        let (_, machine) = cluster.lose(lagging).await;
        sleep(3 * SECOND).await;
        let update = "UPDATE k.t SET v = 1 WHERE p = 0";
        cluster.node(whole).run(One, update).await;
        let absent = cluster.kill(whole).await;
        cluster.start(lagging, machine).await;
        restart_without_logs(&mut cluster, &[losing]).await;
        sleep(15 * SECOND).await;
        let select = "SELECT v FROM k.t WHERE p = 0";
        if let Ok(values) = cluster.node(lagging).request(Quorum, select).await {
            return values == [1];
        }
        cluster.start(whole, absent).await;
        sleep(15 * SECOND).await;
        cluster.settle(3).await;
        cluster.node(losing).run(Quorum, select).await == [1]
    });
}

#[test]
fn tablets_go_on_from_their_best_replica_if_no_majority_is_sound() {
    // Nodes, which of them lose their logs, and the value that survives.
    for (nodes, losing, value) in [
        (1, &[1][..], 0),
        (2, &[2], 1),
        (3, &[2, 3], 1),
        (3, &[1, 2, 3], 0),
    ] {
        run(1, async {
            let mut cluster = strong_with(InjectedBugs::NONE, nodes, nodes.into(), 2).await;
            set_all(&cluster, 0).await;
            flush_shards(&cluster).await;
            set_all(&cluster, 1).await;
            restart_without_logs(&mut cluster, losing).await;
            assert!(heals(&cluster, nodes.into(), value).await, "{losing:?}");
            set_all(&cluster, 2).await;

            // The option that is left behind gives up nothing again.
            let (ids, machine) = (member_ids(&cluster, nodes), cluster.kill(nodes).await);
            cluster.start(nodes, machine).await;
            assert!(heals(&cluster, nodes.into(), 2).await, "{losing:?}");
            assert_eq!(member_ids(&cluster, nodes), ids);
        });
    }
}

#[test]
fn a_loss_during_a_move_ends_neither_the_tablet_nor_its_writes() {
    // Which node loses its logs: the leaving replica, one that stays, or the new one.
    for (stage, point) in [
        (TabletStage::Streaming, "stream_before_fetch"),
        (TabletStage::UseNew, "tablet_before_applying_members"),
    ] {
        for role in 0..3 {
            run(1, async {
                let mut cluster = strong_with(InjectedBugs::NONE, 4, 3, 2).await;
                cluster.stop_balancer().await;
                set_all(&cluster, 1).await;
                let (old, others) = cluster.replicas(0);
                let (to, losing) = (others[0], [old[0], old[1], others[0]][role].number);
                let action = match stage {
                    TabletStage::Streaming => HOLD,
                    _ => Action::Fail,
                };
                to.inject(point, action);
                begin_move(0, old[0], to).await;
                to.reach(0, Some(stage)).await;
                sleep(SECOND).await;
                let to = to.number;
                restart_without_logs(&mut cluster, &[losing]).await;
                sleep(3 * SECOND).await;
                cluster.node(to).end_injections();
                assert!(heals(&cluster, 3, 1).await, "{stage:?} {role}");
            });
        }
    }
}

#[test]
fn a_replica_whose_disk_has_gone_back_unnoticed_is_rebuilt() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 2).await;
        set_all(&cluster, 0).await;
        let (old, backup) = (
            member_ids(&cluster, 2),
            Backup::of(&cluster.node(2).machine),
        );
        set_all(&cluster, 1).await;
        let mut machine = cluster.kill(2).await;
        backup.restore(&mut machine);
        cluster.start(2, machine).await;
        sleep(3 * SECOND).await;
        set_all(&cluster, 2).await;
        assert!(heals(&cluster, 3, 2).await);
        assert_ne!(member_ids(&cluster, 2), old);
    });
}

#[test]
fn a_replica_that_was_found_to_lack_entries_stays_suspended_after_a_restart() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 2).await;
        set_all(&cluster, 0).await;
        let backup = Backup::of(&cluster.node(2).machine);
        set_all(&cluster, 1).await;
        let (_, mut machine) = cluster.lose(2).await;
        backup.restore(&mut machine);
        let inject = |cluster: &Cluster, point| {
            (cluster.members.iter()).for_each(|member| member.inject(point, Action::Fail));
        };
        // It cannot ask the others, so it gives up nothing.
        inject(&cluster, "rpc_receive_tablet_operation");
        cluster.start(2, machine).await;
        let suspended = |cluster: &Cluster| cluster.node(2).node.shared.strong.suspended_groups();
        until("a replica is suspended", || suspended(&cluster) > 0).await;
        sleep(3 * SECOND).await;

        let (before, machine) = (suspended(&cluster), cluster.kill(2).await);
        // No leader tells it again.
        inject(&cluster, "rpc_send_tablet_raft");
        cluster.start(2, machine).await;
        sleep(3 * SECOND).await;
        assert_eq!(suspended(&cluster), before);
        for member in &cluster.members {
            member.end_injections();
        }
        assert!(heals(&cluster, 3, 1).await);
    });
}
