//! Clusters in which relays report most nodes, as in a large one.

use std::collections::BTreeSet;

use cql_types::Consistency::{All, One, Quorum};
use cql_types::HostId;
use messina::boot::Phase;
use node_env::{Deadline, InjectedBugs, NodeClock};
use node_group0::RelayOptions;
use node_rpc::simulation::Traffic;
use tokio::time::{sleep, timeout};

use super::super::{Member, address};
use super::injected_bugs::assert_needed;
use super::{Cluster, SECOND, TABLE, until};
use crate::machine::run;

/// Five of them vote, so two hear nobody but the relays.
const NODES: u8 = 7;

const HOUR_MICROS: i64 = 3_600_000_000;

fn down(member: &Member) -> BTreeSet<HostId> {
    BTreeSet::clone(&member.node.shared.liveness.down.load())
}

fn is_relay(member: &Member) -> bool {
    let relays = member.node.shared.group0.reports().relays.load();
    assert!(!relays.is_empty(), "node {} has no relays", member.number);
    relays.contains(&member.host())
}

fn jump_clock(member: &Member) {
    member.machine.sim.clock.jump_wall_micros(HOUR_MICROS);
    member.node.shared.env.clock.trust_wall();
}

impl Cluster {
    /// A cluster at rest in which so many voters are relays, beside the leader.
    pub(super) async fn with_relays(
        bugs: InjectedBugs,
        (nodes, voters): (u8, usize),
        factor: usize,
        table: &str,
    ) -> Self {
        let mut cluster = Self::empty(bugs);
        cluster.network.count_traffic();
        for number in 1..=nodes {
            let mut machine = cluster.machine(number);
            machine.options.group0.relaying = RelayOptions {
                direct_nodes_max: 3,
                voters,
            };
            cluster.start(number, machine).await;
        }
        let cluster = Self::found(cluster, 0, factor, table).await;
        // Until no node asks for heartbeats any more.
        sleep(8 * SECOND).await;
        cluster
    }

    /// The last node that neither votes nor relays.
    fn learner(&self) -> &Member {
        let mut members = self.members.iter();
        let votes = |member: &Member| {
            member
                .state()
                .voters()
                .iter()
                .any(|all| all.contains(&member.host()))
        };
        members
            .rfind(|member| !votes(member) && !is_relay(member))
            .unwrap()
    }

    /// A node that is no relay, other than this one.
    fn plain_beside(&self, one: &Member) -> &Member {
        let mut members = self.members.iter();
        members
            .rfind(|member| member.number != one.number && !is_relay(member))
            .unwrap()
    }
}

/// Every node has every row.
async fn relayed(bugs: InjectedBugs) -> Cluster {
    Cluster::with_relays(bugs, (NODES, 1), NODES.into(), TABLE).await
}

/// Whether something holds all the time for so many seconds.
async fn lasts(seconds: u32, holds: impl Fn() -> bool) -> bool {
    let end = Deadline::after(seconds * SECOND);
    while holds() && !end.has_passed() {
        sleep(SECOND / 20).await;
    }
    holds()
}

#[test]
fn an_idle_node_sends_no_more_in_a_larger_cluster() {
    let [small, large] = [6, 12].map(|nodes| {
        run(1, async move {
            let cluster = Cluster::with_relays(InjectedBugs::NONE, (nodes, 5), 3, TABLE).await;
            drop(cluster.network.take_traffic());
            sleep(5 * SECOND).await;
            let (learner, mut sum) = (address(cluster.learner().number), Traffic::default());
            for ((sender, _), sent) in cluster.network.take_traffic() {
                if sender == learner {
                    sum += sent;
                }
            }
            sum
        })
    });
    assert!(small.messages > 50, "{small:?}");
    assert!(
        4 * large.messages < 5 * small.messages,
        "{small:?} {large:?}"
    );
    assert!(4 * large.bytes < 5 * small.bytes, "{small:?} {large:?}");
}

#[test]
fn a_small_cluster_has_no_relays() {
    run(1, async {
        let cluster = Cluster::empty(InjectedBugs::NONE);
        cluster.network.count_traffic();
        let cluster = Cluster::found(cluster, 4, 3, TABLE).await;
        sleep(2 * SECOND).await;
        let verbs = BTreeSet::from_iter(
            cluster
                .network
                .take_traffic()
                .into_keys()
                .map(|(_, verb)| verb),
        );
        assert!(
            verbs.contains("alive") && !verbs.contains("relay"),
            "{verbs:?}"
        );
    });
}

#[test]
fn only_the_dead_are_down_and_as_soon_as_without_relays() {
    run(1, async {
        let mut cluster = relayed(InjectedBugs::NONE).await;
        let relays = cluster.members.iter().filter(|member| is_relay(member));
        let relays = Vec::from_iter(relays.map(|member| member.number));
        let mut dead = BTreeSet::new();
        for victims in [vec![cluster.learner().number], relays] {
            for number in victims {
                dead.insert(cluster.node(number).host());
                cluster.kill(number).await;
            }
            let members = || cluster.members.iter();
            assert!(lasts(3, || members().all(|one| down(one).is_subset(&dead))).await);
            assert!(lasts(12, || members().all(|one| down(one) == dead)).await);
        }
        let stopping = cluster.plain_beside(cluster.node(cluster.leader().await));
        stopping.node.shared.liveness.phase.publish(Phase::Stopping);
        sleep(SECOND / 5).await;
        for member in cluster
            .members
            .iter()
            .filter(|one| one.number != stopping.number)
        {
            assert!(down(member).contains(&stopping.host()));
        }
    });
}

#[test]
fn the_successor_of_all_relays_relays_at_once() {
    run(1, async {
        let mut cluster = relayed(InjectedBugs::NONE).await;
        let relays = cluster.members.iter().filter(|member| is_relay(member));
        for number in Vec::from_iter(relays.map(|member| member.number)) {
            cluster.kill(number).await;
        }
        let leader = cluster.node(cluster.leader().await);
        sleep(SECOND / 5).await;
        assert!(is_relay(leader));
    });
}

#[test]
fn a_replica_that_only_its_coordinator_cannot_reach_is_down_for_that() {
    assert_needed(node_membership::bugs::TrustRelaysOverLinks, async |bugs| {
        let cluster = relayed(bugs).await;
        let coordinator = cluster.learner();
        let replica = cluster.plain_beside(coordinator);
        coordinator.insert(All, "k.t", 1).await.unwrap();
        let ends = (address(coordinator.number), address(replica.number));
        cluster.network.set_cut(ends.0, ends.1, true);
        coordinator.insert(Quorum, "k.t", 2).await.unwrap();
        sleep(7 * SECOND / 2).await;
        if down(coordinator) != BTreeSet::from([replica.host()]) {
            return false;
        }
        let error = coordinator.insert(All, "k.t", 3).await.unwrap_err();
        assert!(error.to_string().contains("Unavailable"), "{error}");
        // The relay tells the replica, which has sent nothing.
        let missed = BTreeSet::from([coordinator.host()]);
        until("the replica misses the coordinator", || {
            down(replica) == missed
        })
        .await;
        let missing = cluster.members.iter().filter(|one| !down(one).is_empty());
        assert_eq!(missing.count(), 2);
        cluster.network.heal();
        until("all are up", || {
            cluster.members.iter().all(|one| down(one).is_empty())
        })
        .await;
        true
    });
}

#[test]
fn the_wrong_clock_of_a_relay_outvotes_nobody() {
    assert_needed(node_membership::bugs::TakeRelayClockForAll, async |bugs| {
        let cluster = relayed(bugs).await;
        let (relays, others): (Vec<_>, Vec<_>) =
            cluster.members.iter().partition(|one| is_relay(one));
        relays.iter().for_each(|relay| jump_clock(relay));
        let is_outvoted = |one: &&Member| one.node.shared.env.clock.is_outvoted();
        lasts(5, || !others.iter().any(is_outvoted)).await && relays.iter().all(is_outvoted)
    });
}

#[test]
fn every_node_learns_of_a_wrong_clock() {
    run(1, async {
        let cluster = relayed(InjectedBugs::NONE).await;
        let wrong = cluster.learner();
        jump_clock(wrong);
        sleep(4 * SECOND).await;
        assert!(wrong.node.shared.env.clock.is_outvoted());
        for member in cluster
            .members
            .iter()
            .filter(|one| one.number != wrong.number)
        {
            let skews = member.node.shared.liveness.clock_skews.load();
            let skews = (*skews).as_ref().unwrap();
            assert_eq!(skews.len(), usize::from(NODES) - 1);
            for (node, skew) in skews {
                assert_eq!(
                    NodeClock::is_tolerable(*skew),
                    *node != address(wrong.number)
                );
            }
        }
    });
}

#[test]
fn a_copy_of_a_node_that_only_the_relays_hear_does_not_start() {
    assert_needed(messina::bugs::StartAfterFirstPing, async |bugs| {
        let mut cluster = relayed(bugs).await;
        let mut copy = cluster.machine(NODES + 1);
        let original = cluster.learner();
        copy.options.group0.relaying = original.machine.options.group0.relaying;
        // The next generation of the original would give the copy away too.
        let generation = || original.node.shared.endpoint.membership().lineage();
        let before = generation();
        until("the node has a new generation", || generation() != before).await;
        copy.set_disk(original.machine.disk.copy());
        let started = timeout(9 * SECOND, copy.boot(1)).await;
        matches!(started, Ok(Err(error)) if error.why.contains("have the same host ID"))
    });
}

#[test]
fn a_learner_knows_all_loads_and_truncates_while_all_replicas_are_up() {
    run(1, async {
        let mut cluster = relayed(InjectedBugs::NONE).await;
        for member in &cluster.members {
            let loads = member.node.shared.group0.reports().loads.load();
            assert_eq!(loads.len(), usize::from(NODES), "node {}", member.number);
        }
        cluster.fill(All).await;
        let learner = cluster.learner();
        learner.run(One, "TRUNCATE k.t").await;
        cluster.assert_all_have(&[]).await;

        let (learner, victim) = (learner.number, cluster.plain_beside(learner).number);
        cluster.fill(All).await;
        cluster.lose(victim).await;
        sleep(3 * SECOND).await;
        let learner = cluster.node(learner);
        learner.request(One, "TRUNCATE k.t").await.unwrap_err();
        assert!(!learner.keys("k.t").await.is_empty());
    });
}
