//! Self-healing: when the replicas of a node are rebuilt, and how that node returns.
//!
//! What becomes of its rows is in `repair/retained_rows.rs`.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::{All, Any, One, Quorum};
use cql_types::HostId;
use node_cluster::{ClusterFeature, PurgeHold, RetainedRange};
use node_env::InjectedBugs;
use node_env::injection::{Action, Parameters, Times};
use node_group0::HealingChange;
use node_topology::removal_stakes;
use rstest::rstest;
use system_tables::types::TabletStage;
use tokio::time::sleep;

use super::super::{Member, isolate};
use super::injected_bugs::assert_needed;
use super::{Cluster, HOLD, KEYS, SECOND, TABLE, all_keys, begin_move, replication, until};
use crate::machine::{Machine, run};

const DELAY_S: u32 = 2;

/// Enough to notice a death, elect a leader, wait for the delay and rebuild a few tablets.
const HEALING_S: u32 = 15;

pub(super) const SELECT: &str = "SELECT v FROM k.t WHERE p = 0";
pub(super) const UPDATE: &str = "UPDATE k.t SET v = 7 WHERE p = 0";

/// Nodes 1, 2, ... in the racks with these digits. They heal soon, and store no hints.
pub(super) async fn nodes(bugs: InjectedBugs, racks: &str, change: fn(&mut Machine)) -> Cluster {
    let mut cluster = Cluster::empty(bugs);
    for (number, rack) in (1..).zip(racks.chars()) {
        let mut machine = cluster.machine(number);
        machine.options.identity.rack = format!("rack{rack}");
        machine.options.balancing.healing_delay_s = Some(DELAY_S);
        machine.options.coordinator.hints.window = Duration::ZERO;
        change(&mut machine);
        cluster.start(number, machine).await;
    }
    cluster.stop_balancer().await;
    cluster
}

/// The same with a keyspace and a table.
pub(super) async fn cluster(
    bugs: InjectedBugs,
    racks: &str,
    factor: usize,
    table: &str,
) -> Cluster {
    Cluster::found(nodes(bugs, racks, |_| {}).await, 0, factor, table).await
}

/// A replica of partition 0 other than node 1, through which the scenarios look at the cluster.
pub(super) fn victim(cluster: &Cluster) -> u8 {
    let (replicas, _) = cluster.replicas(0);
    replicas.iter().map(|member| member.number).max().unwrap()
}

pub(super) async fn await_healed(cluster: &Cluster, host: HostId) {
    until("a node is out, and its replicas are rebuilt", || {
        let state = cluster.node(1).state();
        state.topology.is_out(host) && state.tablets_naming(host) == 0
    })
    .await;
    // Until the others know.
    sleep(SECOND / 10).await;
}

/// Kills a node, and waits until its replicas are rebuilt.
pub(super) async fn heal(cluster: &mut Cluster, number: u8) -> Machine {
    let (host, machine) = cluster.lose(number).await;
    await_healed(cluster, host).await;
    machine
}

/// Waits until no node is out, and none has rows to deliver.
pub(super) async fn await_delivered(cluster: &Cluster) {
    let is_done = |member: &Member| {
        let state = member.state();
        state.topology.healing.out.is_empty()
            && !PurgeHold::any(&state.system_cache)
            && !RetainedRange::any(&state.system_cache)
    };
    until("all rows are delivered", || {
        cluster.members.iter().all(is_done)
    })
    .await;
}

/// Whether the health of node 1 has some words about self-healing.
fn says(cluster: &Cluster, words: &str) -> bool {
    let status = cluster.node(1).node.shared.group0.reports().healing.load();
    status.notices.iter().any(|notice| notice.contains(words))
}

#[test]
fn one_node_after_another_is_lost_and_healed() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "12345", 3, TABLE).await;
        cluster
            .node(1)
            .set_hints(|hints| hints.window = 3_600 * SECOND);
        for _ in 0..2 {
            let number = victim(&cluster);
            let (host, _machine) = cluster.lose(number).await;
            cluster.fill(Quorum).await;
            await_healed(&cluster, host).await;
            assert!(!cluster.node(1).state().topology.is_excluded(host));
            assert_eq!(
                cluster.node(1).run(All, "SELECT p FROM k.t").await,
                all_keys()
            );
            until("only live nodes vote", || {
                let voters = cluster.node(1).state().voters();
                voters.iter().all(|set| !set.contains(&host))
            })
            .await;
        }
        let live = BTreeSet::from_iter(cluster.members.iter().map(Member::host));
        assert_eq!(cluster.node(1).state().voters().first(), Some(&live));
        let backlog = &cluster.node(1).node.shared.hint_backlog;
        until("the hints for the lost nodes are forwarded", || {
            backlog.queues() == 0
        })
        .await;
        until("health says what is left to do", || {
            says(&cluster, "has rebuilt all")
        })
        .await;
    });
}

#[test]
fn a_healed_node_is_removed_or_replaced() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "11111", 3, TABLE).await;
        cluster.fill(All).await;
        let number = victim(&cluster);
        let host = cluster.node(number).host();
        let _machine = heal(&mut cluster, number).await;
        let first = cluster.node(1);
        let stakes = removal_stakes(&first.state(), &BTreeSet::from([host])).join("\n");
        assert!(stakes.contains("without it, in k.t. Writes"), "{stakes}");
        first.complete(first.removal(host, false)).await.unwrap();
        let number = victim(&cluster);
        let host = cluster.node(number).host();
        let _machine = heal(&mut cluster, number).await;
        let mut machine = cluster.machine(6);
        machine.set_replaced(host);
        cluster.start(6, machine).await;
        await_delivered(&cluster).await;
        assert_eq!(
            cluster.node(6).run(All, "SELECT p FROM k.t").await,
            all_keys()
        );
    });
}

#[test]
fn a_tablet_without_a_live_majority_is_left_alone() {
    assert_needed(node_topology::bugs::HealWithoutMajority, async |bugs| {
        let mut cluster = cluster(bugs, "1111", 2, TABLE).await;
        let _lost = cluster.lose(victim(&cluster)).await;
        sleep(HEALING_S * SECOND).await;
        !cluster.node(1).state().tablets.has_transitions()
            && says(&cluster, "too few other replicas")
    });
}

#[test]
fn nothing_is_healed_while_several_racks_are_affected() {
    assert_needed(node_topology::bugs::HealSeveralRacks, async |bugs| {
        let mut cluster = cluster(bugs, "12345", 3, TABLE).await;
        let mut lost = Vec::new();
        for _ in 0..2 {
            lost.push(cluster.kill(victim(&cluster)).await);
        }
        sleep(HEALING_S * SECOND).await;
        cluster.node(1).state().topology.healing.out.is_empty()
            && says(&cluster, "more than one rack")
    });
}

#[test]
fn a_tablet_never_ends_up_in_fewer_racks() {
    assert_needed(node_topology::bugs::HealIntoUsedRack, async |bugs| {
        let mut cluster = cluster(bugs, "1233", 3, TABLE).await;
        let (host, _machine) = cluster.lose(2).await;
        sleep(HEALING_S * SECOND).await;
        cluster.node(1).state().tablets_naming(host) > 0
            && says(&cluster, "rack of another replica")
    });
}

#[test]
fn a_maintenance_suspends_healing_until_it_expires() {
    assert_needed(node_topology::bugs::HealDuringMaintenance, async |bugs| {
        let mut cluster = cluster(bugs, "1111", 3, TABLE).await;
        let number = victim(&cluster);
        let change = HealingChange::BeginMaintenance(cluster.node(number).host(), 2 * HEALING_S);
        let group0 = &cluster.node(1).node.shared.group0;
        group0.change_healing(change).await.unwrap();
        let (host, _machine) = cluster.lose(number).await;
        sleep(HEALING_S * SECOND).await;
        let is_spared =
            !cluster.node(1).state().topology.is_out(host) && says(&cluster, "maintenance");
        await_healed(&cluster, host).await;
        is_spared
    });
}

#[test]
fn a_node_that_returns_during_its_rebuild_keeps_the_replica() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "1111", 3, TABLE).await;
        cluster.fill(All).await;
        for member in &cluster.members {
            member.inject("stream_before_import", HOLD);
        }
        let number = victim(&cluster);
        let (host, machine) = cluster.lose(number).await;
        cluster.node(1).reach(0, Some(TabletStage::Streaming)).await;
        cluster.node(1).run(Quorum, UPDATE).await;
        cluster.start(number, machine).await;
        until("the node is in", || {
            !cluster.node(1).state().topology.is_out(host)
        })
        .await;
        cluster.members.iter().for_each(Member::end_injections);
        await_delivered(&cluster).await;
        cluster.settle(3).await;
        assert!(
            cluster
                .replicas(0)
                .0
                .iter()
                .any(|member| member.host() == host)
        );
        assert_eq!(cluster.node(number).run(All, SELECT).await, [7]);
        assert_eq!(
            cluster.node(number).run(All, "SELECT p FROM k.t").await,
            all_keys()
        );
    });
}

#[test]
fn a_node_that_is_cut_off_forms_no_quorum_and_delivers_its_writes() {
    run(1, async {
        let cluster = cluster(InjectedBugs::NONE, "1111", 3, TABLE).await;
        let alone = cluster.node(victim(&cluster));
        isolate(&cluster.network, alone.number);
        alone.run(One, UPDATE).await;
        await_healed(&cluster, alone.host()).await;
        assert!(alone.request(Quorum, SELECT).await.is_err());
        assert_eq!(cluster.node(1).run(All, SELECT).await, [0; 0]);
        cluster.network.heal();
        await_delivered(&cluster).await;
        for member in &cluster.members {
            assert_eq!(member.run(One, SELECT).await, [7]);
        }
    });
}

#[rstest]
fn a_node_that_is_cut_off_does_not_answer_alone(#[values(false, true)] restarts: bool) {
    assert_needed(node_membership::bugs::ServeAloneWhileCutOff, async |bugs| {
        let mut cluster = cluster(bugs, "1111", 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        let number = victim(&cluster);
        isolate(&cluster.network, number);
        await_healed(&cluster, cluster.node(number).host()).await;
        cluster.node(1).run(All, "TRUNCATE k.t").await;
        if restarts {
            let machine = cluster.kill(number).await;
            cluster.start(number, machine).await;
        }
        let alone = cluster.node(number);
        let is_refusing =
            alone.request(One, SELECT).await.is_err() && alone.request(One, UPDATE).await.is_err();
        cluster.network.heal();
        await_delivered(&cluster).await;
        let required = &alone.node.shared.group0.reports().quorum_keyspaces;
        until("one replica is enough again", || required.load().is_empty()).await;
        assert_eq!(alone.run(One, SELECT).await, [0; 0]);
        is_refusing
    });
}

/// Its own replica has no list, so a read of it alone would make the statement invalid.
#[test]
fn a_node_that_is_cut_off_does_not_read_a_list_alone_before_a_write() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, v int, l list<int>)";
        let cluster = cluster(InjectedBugs::NONE, "1111", 3, table).await;
        let alone = cluster.node(victim(&cluster));
        isolate(&cluster.network, alone.number);
        await_healed(&cluster, alone.host()).await;
        let set = "UPDATE k.t SET l = [1] WHERE p = 0";
        cluster.node(1).run(All, set).await;
        let update = alone.request(One, "UPDATE k.t SET l[0] = 2 WHERE p = 0");
        let code = update.await.unwrap_err().code();
        assert_eq!(code, Some(ErrorCode::Unavailable));
    });
}

#[test]
fn the_last_node_answers_alone_once_its_operator_turns_healing_off() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "1111", 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        let (number, mut lost) = (victim(&cluster), Vec::new());
        for other in (1..=4).filter(|other| *other != number) {
            lost.push(cluster.kill(other).await);
        }
        sleep(HEALING_S * SECOND).await;
        let last = cluster.node(number);
        assert!(last.request(One, SELECT).await.is_err());
        let invalid = last.request(Any, SELECT).await.unwrap_err().to_string();
        assert!(invalid.contains("ANY"), "{invalid}");
        let balancing = &last.node.shared.balancing;
        let mut options = *balancing.load();
        options.healing_delay_s = Some(0);
        balancing.publish(options);
        sleep(SECOND).await;
        assert_eq!(last.run(One, SELECT).await, [7]);
    });
}

/// The others would see nodes down in two racks, and heal nothing.
#[test]
fn a_survivor_that_restarts_answers_alone_once_it_hears_another_rack() {
    run(1, async {
        let mut cluster = cluster(InjectedBugs::NONE, "12345", 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        let (number, mut lost) = (victim(&cluster), Vec::new());
        for other in (2..=5).filter(|other| *other != number) {
            lost.push(cluster.kill(other).await);
        }
        sleep(HEALING_S * SECOND).await;
        let machine = cluster.kill(number).await;
        cluster.start(number, machine).await;
        sleep(5 * SECOND).await;
        let survivor = cluster.node(number);
        let required = &survivor.node.shared.group0.reports().quorum_keyspaces;
        assert!(required.load().is_empty());
        assert_eq!(survivor.run(One, SELECT).await, [7]);
    });
}

/// The peer is in another rack, but the two have not failed together.
#[test]
fn a_node_that_restarts_keeps_its_quorums_if_a_peer_says_that_it_is_out() {
    assert_needed(messina::bugs::IgnorePeerThatSaysOut, async |bugs| {
        let mut cluster = cluster(bugs, "12345", 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        let (number, mut lost) = (victim(&cluster), Vec::new());
        let machine = heal(&mut cluster, number).await;
        let delete = "DELETE FROM k.t WHERE p = 0";
        cluster.node(1).run(All, delete).await;
        for other in (2..=5).filter(|other| *other != number) {
            lost.push(cluster.kill(other).await);
        }
        isolate(&cluster.network, number);
        cluster.start(number, machine).await;
        cluster.network.heal();
        sleep(HEALING_S * SECOND).await;
        let rows = cluster.node(number).request(One, SELECT).await;
        rows.unwrap_or_default().is_empty()
    });
}

/// The clock is hours behind at the start, or turns out to have been.
#[rstest]
fn a_wrong_clock_does_not_let_a_node_answer_alone(#[values(false, true)] is_corrected: bool) {
    const HOURS_MICROS: i64 = 4 * 3_600_000_000;
    assert_needed(
        node_membership::bugs::TrustWrongClockAtStart,
        async |bugs| {
            let mut cluster = cluster(bugs, "1111", 3, TABLE).await;
            cluster.node(1).run(All, UPDATE).await;
            let number = victim(&cluster);
            let mut machine = heal(&mut cluster, number).await;
            isolate(&cluster.network, number);
            // By this delay, a right clock shows that the node was away only briefly.
            machine.options.balancing.healing_delay_s = Some(3_600);
            if !is_corrected {
                machine.sim.clock.jump_wall_micros(-HOURS_MICROS);
            }
            cluster.start(number, machine).await;
            let alone = cluster.node(number);
            if is_corrected {
                assert_eq!(alone.run(One, SELECT).await, [7]);
                alone.machine.sim.clock.jump_wall_micros(HOURS_MICROS);
                alone.node.shared.env.clock.follow_wall();
                sleep(SECOND).await;
            }
            let required = &alone.node.shared.group0.reports().quorum_keyspaces;
            let needs_quorums = required.load().contains("k");
            needs_quorums && alone.request(One, SELECT).await.is_err()
        },
    );
}

/// The one old replica is a quorum by itself, and no fence reaches it.
#[test]
fn a_barrier_waits_for_a_node_that_is_out_if_a_quorum_needs_no_other() {
    assert_needed(node_group0::bugs::BypassWithoutQuorums, async |bugs| {
        let cluster = cluster(bugs, "11111", 1, TABLE).await;
        cluster.fill(One).await;
        let leader = cluster.leader().await;
        let key = (0..KEYS)
            .find(|key| cluster.replicas(*key).0[0].number != leader)
            .unwrap();
        let (old, others) = cluster.replicas(key);
        let (from, to) = (old[0], others[0]);
        to.inject("stream_before_import", Action::Delay(SECOND));
        begin_move(key, from, to).await;
        from.reach(key, Some(TabletStage::Streaming)).await;
        from.inject("rpc_receive_group0", Action::Fail);
        to.reach(key, Some(TabletStage::WriteBothReadNew)).await;
        isolate(&cluster.network, from.number);
        sleep(HEALING_S * SECOND).await;
        assert!(to.state().topology.is_out(from.host()));
        let delete = format!("DELETE FROM k.t WHERE p = {key}");
        let select = format!("SELECT p FROM k.t WHERE p = {key}");
        to.request(All, &delete).await.is_err()
            || from.request(One, &select).await.ok() != Some(vec![key])
    });
}

/// Two replicas have acknowledged a write, and the second is lost while the first is rebuilt.
#[test]
fn a_stream_waits_for_a_source_that_is_out_if_a_quorum_needs_no_other() {
    assert_needed(node_streaming::bugs::StreamWithoutQuorums, async |bugs| {
        let mut cluster = nodes(bugs, "11111", |_| {}).await;
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 1}}",
            replication(3)
        );
        for definition in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(SECOND).await;
        let [deaf, second, first] = [0, 1, 2].map(|place| cluster.replicas(0).0[place].number);
        cluster.node(deaf).inject("rpc_receive_write", Action::Fail);
        cluster.node(first).run(Quorum, UPDATE).await;
        for member in &cluster.members {
            member.inject("stream_before_fetch", HOLD);
        }
        let (healed, _lost) = cluster.lose(first).await;
        cluster.node(1).reach(0, Some(TabletStage::Streaming)).await;
        let (host, machine) = cluster.lose(second).await;
        until("the second node is out", || {
            let mut members = cluster.members.iter();
            members.all(|member| member.state().topology.is_out(host))
        })
        .await;
        cluster.members.iter().for_each(Member::end_injections);
        sleep(5 * SECOND).await;
        cluster.start(second, machine).await;
        await_healed(&cluster, healed).await;
        let mut copies = 0;
        for member in cluster.replicas(0).0 {
            copies += member.keys("k.t").await.len();
        }
        copies >= 2
    });
}

#[test]
fn a_node_that_is_marked_out_catches_up_before_it_serves() {
    assert_needed(node_membership::bugs::ServeBeforeCatchUp, async |bugs| {
        let mut cluster = cluster(bugs, "1111", 3, TABLE).await;
        cluster.node(1).run(All, UPDATE).await;
        let number = victim(&cluster);
        let machine = heal(&mut cluster, number).await;
        cluster
            .node(1)
            .run(All, "DELETE FROM k.t WHERE p = 0")
            .await;
        let injections = machine.injections.clone();
        injections.enable_early(
            "rpc_receive_group0",
            Action::Fail,
            Times::Always,
            Parameters::new(),
        );
        let reading = async {
            let member = Member::start(number, machine).await;
            (member.request(One, SELECT).await, member)
        };
        let ((rows, _member), ()) = tokio::join!(reading, async {
            sleep(HEALING_S * SECOND).await;
            injections.disable_all();
        });
        rows.unwrap_or_default().is_empty()
    });
}

#[test]
fn a_strongly_consistent_tablet_gets_another_voter() {
    run(1, async {
        let mut cluster = nodes(InjectedBugs::NONE, "1111", |_| {}).await;
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 2}} AND consistency = 'global'",
            replication(3)
        );
        for definition in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(3 * SECOND).await;
        cluster.node(1).run(Quorum, UPDATE).await;
        let number = victim(&cluster);
        let machine = heal(&mut cluster, number).await;
        assert!(!PurgeHold::any(&cluster.node(1).state().system_cache));
        assert_eq!(cluster.node(1).run(Quorum, SELECT).await, [7]);
        cluster
            .node(1)
            .run(Quorum, "UPDATE k.t SET v = 8 WHERE p = 0")
            .await;
        cluster.start(number, machine).await;
        await_delivered(&cluster).await;
        sleep(3 * SECOND).await;
        // The new voter and one of the old ones are a majority.
        let _lost = cluster.lose(victim(&cluster)).await;
        sleep(5 * SECOND).await;
        let returned = cluster.node(number);
        assert_eq!(returned.run(Quorum, SELECT).await, [8]);
        assert_eq!(returned.node.shared.strong.failed_groups(), 0);
    });
}

#[test]
fn it_is_on_in_a_new_cluster_and_off_in_an_upgraded_one() {
    for (suppressed, delay_s) in [("", 1_800), (ClusterFeature::SelfHealing.name(), 0)] {
        run(1, async {
            let mut cluster = Cluster::empty(InjectedBugs::NONE);
            let mut machine = cluster.machine(1);
            machine.options.balancing.healing_delay_s = None;
            let value = Parameters::from([("value".to_owned(), suppressed.to_owned())]);
            (machine.injections).enable_early(
                "suppress_features",
                Action::Custom,
                Times::Always,
                value,
            );
            cluster.start(1, machine).await;
            let machine = cluster.kill(1).await;
            cluster.start(1, machine).await;
            let node = cluster.node(1);
            until("the feature is enabled", || {
                node.state().feature_enabled(ClusterFeature::SelfHealing)
            })
            .await;
            sleep(SECOND).await;
            assert_eq!(
                node.node.shared.group0.reports().healing.load().delay_s,
                delay_s
            );
        });
    }
}
