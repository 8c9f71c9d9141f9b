//! A node that is cut off and still runs, while the others remove it, replace it or add a node.

use cql_types::Consistency::{All, Any, LocalOne, One};
use node_env::InjectedBugs;
use rstest::rstest;
use tokio::time::sleep;

use super::super::{Member, address, isolate};
use super::healing::{SELECT, UPDATE, await_delivered, await_healed, cluster, victim};
use super::injected_bugs::assert_needed;
use super::{Cluster, SECOND, TABLE, until};
use crate::machine::run;

const DELETE: &str = "DELETE FROM k.t WHERE p = 0";

pub(super) fn require_lease(member: &Member, is_required: bool) {
    let balancing = &member.node.shared.balancing;
    let mut options = *balancing.load();
    options.requires_lease = is_required;
    balancing.publish(options);
}

fn has_lease(member: &Member) -> bool {
    let shared = &member.node.shared;
    let until = *shared.group0.reports().lease.load();
    until.is_some_and(|until| until > shared.env.clock.monotonic())
}

/// Whether it acknowledges no write and answers no read at the lowest levels.
async fn refuses(member: &Member) -> bool {
    for (level, statement) in [
        (One, SELECT),
        (LocalOne, SELECT),
        (One, UPDATE),
        (Any, UPDATE),
    ] {
        if member.request(level, statement).await.is_ok() {
            return false;
        }
    }
    true
}

/// Cuts off a replica of partition 0, which alone requires a lease, and waits until that is noticed.
async fn cut_off_holder(cluster: &Cluster) -> (u8, u8) {
    let number = victim(cluster);
    let (alone, other) = (cluster.node(number), cluster.node(1 + number % 3));
    require_lease(alone, true);
    sleep(2 * SECOND).await;
    assert!(has_lease(alone));
    isolate(&cluster.network, number);
    let down = &other.node.shared.liveness.down;
    until("the node is down", || down.load().contains(&alone.host())).await;
    (number, other.number)
}

#[test]
fn no_replica_of_a_removed_node_is_rebuilt_while_it_has_its_lease() {
    assert_needed(node_membership::bugs::SkipLeaseWait, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 4, 3, TABLE).await;
        cluster.stop_balancer().await;
        let (number, other) = cut_off_holder(&cluster).await;
        let (alone, other) = (cluster.node(number), cluster.node(other));
        let removal = other.removal(alone.host(), false);
        other.operate(removal).await.unwrap();
        until("a rebuild has begun", || {
            let state = other.state();
            state.tablets.has_transitions() || state.tablets_naming(alone.host()) == 0
        })
        .await;
        refuses(alone).await
    });
}

#[rstest]
fn a_removed_node_answers_nothing_alone(#[values(1, 3)] factor: usize) {
    run(1, async {
        let mut cluster = Cluster::new(4, factor, TABLE).await;
        cluster.stop_balancer().await;
        let (number, other) = cut_off_holder(&cluster).await;
        let removal = (cluster.node(other)).removal(cluster.node(number).host(), true);
        cluster.node(other).complete(removal).await.unwrap();
        assert!(refuses(cluster.node(number)).await);

        let mut machine = cluster.kill(number).await;
        machine.options.balancing.requires_lease = true;
        cluster.start(number, machine).await;
        assert!(refuses(cluster.node(number)).await);
    });
}

#[test]
fn a_replaced_node_answers_nothing_alone() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        let (number, other) = cut_off_holder(&cluster).await;
        let host = cluster.node(number).host();
        let mut machine = cluster.machine(4);
        machine.set_replaced(host);
        cluster.start(4, machine).await;
        let state = || cluster.node(other).state();
        until("it is replaced", || state().tablets_naming(host) == 0).await;
        assert!(refuses(cluster.node(number)).await);
    });
}

/// It still hears the old leader and most voters, and no election tells it of the new one.
#[test]
fn a_learner_that_cannot_reach_a_new_leader_loses_its_lease() {
    run(1, async {
        let cluster = Cluster::new(6, 3, TABLE).await;
        let voters = || cluster.node(1).state().voters();
        let has_five = || voters().iter().all(|set| set.len() == 5);
        until("five nodes vote", has_five).await;
        let is_learner = |member: &&Member| !voters()[0].contains(&member.host());
        let learner = cluster.members.iter().find(is_learner).unwrap();
        require_lease(learner, true);
        sleep(5 * SECOND).await;
        assert!(has_lease(learner));

        let cut_all_but = |reached: &dyn Fn(u8) -> bool| {
            for other in (1..=6).filter(|other| *other != learner.number) {
                let (one, is_cut) = (address(learner.number), !reached(other));
                cluster.network.set_cut(one, address(other), is_cut);
            }
        };
        let old = cluster.leader().await;
        cut_all_but(&|other| other == old);
        let group0 = &cluster.node(old).node.shared.group0;
        group0.step_down(5 * SECOND).await.unwrap();
        let new = cluster.leader().await;
        assert_ne!(new, old);
        cut_all_but(&|other| other != new);
        sleep(8 * SECOND).await;
        assert!(!has_lease(learner));
    });
}

#[test]
fn a_lease_outlasts_an_election_and_a_stall_of_the_disk() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        let leader = cluster.leader().await;
        let number = 1 + leader % 3;
        require_lease(cluster.node(number), true);
        sleep(2 * SECOND).await;
        let stays = async |member: &Member| {
            for _ in 0..120 {
                assert!(has_lease(member));
                sleep(SECOND / 10).await;
            }
        };
        cluster.node(number).machine.stall.hold(8 * SECOND);
        let creating = cluster
            .node(leader)
            .run(One, "CREATE TABLE k.u (p int PRIMARY KEY)");
        tokio::join!(creating, stays(cluster.node(number)));
        let _machine = cluster.kill(leader).await;
        stays(cluster.node(number)).await;
    });
}

#[test]
fn a_dead_node_is_healed_on_a_node_that_is_added_later() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "111", 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        let (host, _machine) = cluster.lose(3).await;
        join_healing(&mut cluster).await;
        await_healed(&cluster, host).await;
        assert_eq!(cluster.node(4).run(All, SELECT).await, [7]);
    });
}

#[test]
fn a_node_that_requires_a_lease_is_healed_after_a_join_that_it_has_missed() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "111", 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        assert_eq!(cut_off_holder(&cluster).await, (3, 1));
        join_healing(&mut cluster).await;
        let alone = cluster.node(3);
        await_healed(&cluster, alone.host()).await;
        cluster.node(1).run(All, DELETE).await;
        assert!(refuses(alone).await);

        cluster.network.heal();
        await_delivered(&cluster).await;
        until("it has a lease again", || has_lease(alone)).await;
        assert_eq!(alone.run(One, SELECT).await, [0; 0]);
    });
}

/// Adds node 4, which heals as soon as the others.
async fn join_healing(cluster: &mut Cluster) {
    let mut machine = cluster.machine(4);
    let delay = cluster.node(1).node.shared.balancing.load().healing_delay_s;
    machine.options.identity.rack = "rack1".to_owned();
    machine.options.balancing.healing_delay_s = delay;
    cluster.start(4, machine).await;
}

#[test]
fn the_last_node_answers_alone_once_its_operator_requires_no_lease() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        let last = cluster.node(cut_off_holder(&cluster).await.0);
        until("its lease has ended", || !has_lease(last)).await;
        assert!(refuses(last).await);
        require_lease(last, false);
        sleep(3 * SECOND).await;
        assert_eq!(last.run(One, SELECT).await, [7]);
    });
}
