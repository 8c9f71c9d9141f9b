//! A damaged block while another replica is dead or damaged too: no recovery waits for the other.

use std::ops::Range;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One, Quorum, Serial};
use cql_types::{Space, Token};
use messina_sim::tablets::tablet;
use node_api::{Lack, RepairRequest};
use node_cluster::{ClusterFeature, IncompleteRange, RepairRecord, RepairTimes, TokenRanges};
use node_env::injection::{Action, Parameters, Times};
use node_env::{Deadline, InjectedBugs};
use node_repair::{Recovery, bugs};
use node_storage::Reserve;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::{Member, address, isolate};
use super::super::availability::{monitor, ok_to_stop, serve};
use super::super::healing::{SELECT, UPDATE, await_delivered, nodes, victim};
use super::super::injected_bugs::assert_needed;
use super::super::restore_records::mark_restoring;
use super::super::{Cluster, SECOND, TABLE, all_keys, replication, until};
use super::damage::{cas, has_losses, keys, lose};
use super::retained_rows::expire_holds;
use super::whole;
use crate::machine::run;

const PERIOD_S: u32 = 1_000_000;
const SCAN: &str = "SELECT p FROM k.t";
const INCOMPLETE: &str = "of k.t are possibly incomplete";

fn rows() -> Range<Vec<u8>> {
    keys(Space::FIRST_DYNAMIC, Space::DYNAMIC_END)
}

/// Nodes that heal soon, without a keyspace.
async fn healing(bugs: InjectedBugs, racks: &str) -> Cluster {
    nodes(bugs, racks, |machine| machine.engine = EngineKind::Memory).await
}

/// Three nodes that do not heal within a scenario.
async fn three(bugs: InjectedBugs, table: &str) -> Cluster {
    let empty = Cluster {
        engine: Some(EngineKind::Memory),
        ..Cluster::empty(bugs)
    };
    Cluster::found_for_repair(empty, 3, table).await
}

fn problems(member: &Member) -> String {
    let node = &member.node.shared;
    let recovery = Recovery {
        repairs: &node.repairs,
        state: &member.state(),
        losses: &node.storage.for_repair().lost_ranges(),
        down: &node.liveness.down.load(),
        is_automatic: node.config.load().options.auto_repair_enabled,
        now: node.env.clock.expiry_seconds(),
    };
    recovery.problems().join("\n")
}

#[track_caller]
fn assert_says(member: &Member, words: &str) {
    let problems = problems(member);
    assert!(problems.contains(words), "{problems:?} lacks {words:?}");
}

async fn within(seconds: u32, holds: impl Fn() -> bool) -> bool {
    let deadline = Deadline::after(seconds * SECOND);
    while !holds() && !deadline.has_passed() {
        sleep(SECOND / 10).await;
    }
    holds()
}

/// The replicas of partition 0: one that is to die, one that is to be damaged, and the third.
fn roles(cluster: &Cluster) -> [u8; 3] {
    let (dead, (replicas, _)) = (victim(cluster), cluster.replicas(0));
    let mut others = (replicas.iter().map(|one| one.number)).filter(|one| *one != dead);
    let intact = others.next().unwrap();
    [dead, others.next().unwrap(), intact]
}

/// Runs a write that one replica misses.
async fn write_without(cluster: &Cluster, deaf: u8, coordinator: u8, statement: &str) {
    cluster.node(deaf).inject("rpc_receive_write", Action::Fail);
    cluster.node(coordinator).run(Quorum, statement).await;
    sleep(SECOND).await;
    cluster.node(deaf).end_injections();
}

#[test]
fn a_dead_node_is_rebuilt_past_a_damaged_block_and_later_delivers_what_is_missing() {
    assert_needed(bugs::RestoreWaitsForDeadReplica, async |bugs| {
        let mut cluster = Cluster::found(healing(bugs, "1111").await, 0, 3, TABLE).await;
        cluster.fill(All).await;
        let [dead, damaged, intact] = roles(&cluster);
        write_without(&cluster, intact, damaged, UPDATE).await;
        let (host, machine) = cluster.lose(dead).await;
        lose(cluster.node(damaged), rows()).await;
        if !within(60, || cluster.node(1).state().tablets_naming(host) == 0).await {
            return false;
        }
        cluster.repair_automatically(PERIOD_S);
        until("all is restored", || !has_losses(cluster.node(damaged))).await;
        assert_eq!(cluster.node(damaged).run(All, SCAN).await, all_keys());

        let stopped = cluster.kill(damaged).await;
        cluster.start(damaged, stopped).await;
        cluster.repair_automatically(PERIOD_S);
        sleep(40 * SECOND).await;
        assert_says(cluster.node(damaged), INCOMPLETE);
        assert_says(cluster.node(damaged), "start that node");

        cluster.start(dead, machine).await;
        await_delivered(&cluster).await;
        let node = cluster.node(damaged);
        until("the notice ends", || problems(node).is_empty()).await;
        assert_eq!(node.run(Quorum, SELECT).await, [7]);
        true
    });
}

#[test]
fn a_range_stays_incomplete_if_the_absent_node_returns_too_late_to_deliver() {
    run(1, async {
        let table = format!(
            "{TABLE} WITH gc_grace_seconds = 0 AND tombstone_gc = {{'propagation_delay_in_seconds': 0}}"
        );
        let empty = healing(InjectedBugs::NONE, "1111").await;
        let mut cluster = Cluster::found(empty, 0, 3, &table).await;
        cluster.fill(All).await;
        let [dead, damaged, intact] = roles(&cluster);
        write_without(&cluster, intact, damaged, UPDATE).await;
        let (host, machine) = cluster.lose(dead).await;
        lose(cluster.node(damaged), rows()).await;
        assert!(within(60, || cluster.node(1).state().tablets_naming(host) == 0).await);
        cluster.repair_automatically(PERIOD_S);
        until("all is restored", || !has_losses(cluster.node(damaged))).await;
        assert_says(cluster.node(damaged), "start that node");

        expire_holds(&cluster, &machine).await;
        assert_says(cluster.node(damaged), "such writes are lost");
        cluster.start(dead, machine).await;
        await_delivered(&cluster).await;
        cluster.repair_automatically(5);
        sleep(60 * SECOND).await;
        assert_says(cluster.node(damaged), "such writes are lost");
    });
}

#[test]
fn a_restore_does_without_a_node_that_is_heard_but_stays_out() {
    run(1, async {
        let empty = healing(InjectedBugs::NONE, "111").await;
        let cluster = Cluster::found(empty, 0, 3, TABLE).await;
        cluster.fill(All).await;
        let (node, host) = (cluster.node(2), cluster.node(3).host());
        for point in [
            "rpc_send_group0",
            "rpc_receive_group0",
            "rpc_receive_repair",
        ] {
            cluster.node(3).inject(point, Action::Fail);
        }
        isolate(&cluster.network, 3);
        until("a node is out", || node.state().topology.is_out(host)).await;
        cluster.network.heal();
        let down = &node.node.shared.liveness.down;
        until("it is heard", || !down.load().contains(&host)).await;
        lose(node, rows()).await;
        cluster.repair_automatically(PERIOD_S);
        until("all is restored", || !has_losses(node)).await;
        assert!(node.state().topology.is_out(host));
        assert_eq!(node.keys("k.t").await, all_keys());
        assert_says(node, INCOMPLETE);
    });
}

#[test]
fn a_replica_with_a_full_disk_holds_up_no_restore() {
    run(1, async {
        let empty = nodes(InjectedBugs::NONE, "111", |machine| {
            machine.engine = EngineKind::Memory;
            machine.options.storage.reserve = Reserve::Fixed(4 << 20);
        });
        let cluster = Cluster::found(empty.await, 0, 3, TABLE).await;
        cluster.fill(All).await;
        let (node, full) = (cluster.node(2), cluster.node(3));
        let (storage, files) = (&full.node.shared.storage, &full.machine.sim.files);
        files.set_quota(Some(files.used()));
        until("the disk is full", || storage.disk().is_full()).await;
        node.run(Quorum, UPDATE).await;
        lose(node, rows()).await;
        cluster.repair_automatically(PERIOD_S);
        until("all is restored", || !has_losses(node)).await;
        assert!(storage.disk().is_full());
        assert_eq!(node.keys("k.t").await, all_keys());
        assert_eq!(node.run(Quorum, SELECT).await, [7]);
        assert_eq!(problems(node), "");
    });
}

#[test]
fn health_names_a_source_that_fails_also_while_automatic_repair_is_off() {
    run(1, async {
        let cluster = three(InjectedBugs::NONE, TABLE).await;
        cluster.fill(All).await;
        let node = cluster.node(2);
        cluster.node(3).inject("rpc_receive_repair", Action::Fail);
        lose(node, between(node, Token(-1 << 62), Token((-1 << 62) + 9))).await;
        messina::request_repair(&node.node.shared, &whole()).unwrap();
        let cause = "could not be restored so far: 127.0.0.3 has failed";
        assert!(within(200, || problems(node).contains(cause)).await);
        assert_says(node, "stop that node, and replace it");
        assert_says(node, "run `messina nodetool repair` on this node");

        cluster.node(3).end_injections();
        messina::request_repair(&node.node.shared, &whole()).unwrap();
        assert!(within(400, || !has_losses(node)).await);
    });
}

#[test]
fn health_names_the_restore_of_a_backup_that_lost_rows_wait_for() {
    run(1, async {
        let cluster = three(InjectedBugs::NONE, TABLE).await;
        mark_restoring(cluster.node(1), node_snapshot::Id(1)).await;
        cluster.fill(All).await;
        let node = cluster.node(2);
        lose(node, rows()).await;
        cluster.repair_automatically(PERIOD_S);
        sleep(40 * SECOND).await;
        assert_says(node, "from a backup; finish or abandon that first");
        node.run(One, "ALTER TABLE k.t WITH comment = ''").await;
        until("all is restored", || !has_losses(node)).await;
        assert_eq!(node.keys("k.t").await, all_keys());
    });
}

#[test]
fn a_restore_waits_for_a_node_that_is_merely_down_until_that_is_replaced() {
    run(1, async {
        let mut cluster = three(InjectedBugs::NONE, TABLE).await;
        cluster.fill(All).await;
        let (host, _machine) = cluster.lose(3).await;
        lose(cluster.node(2), rows()).await;
        cluster.repair_automatically(PERIOD_S);
        sleep(40 * SECOND).await;
        assert!(has_losses(cluster.node(2)));
        assert_says(cluster.node(2), "is down (127.0.0.3); start it, or else");

        let mut machine = cluster.machine(4);
        machine.set_replaced(host);
        cluster.start(4, machine).await;
        cluster.settle(3).await;
        cluster.assert_all_have(&all_keys()).await;
        // No periodic repair takes the notice from the operator.
        cluster.repair_automatically(5);
        sleep(30 * SECOND).await;
        assert_says(cluster.node(2), "such writes are lost");
        // Group 0 has it, so only the replication factor keeps the node.
        assert!(
            !decommission_refusal(cluster.node(2))
                .await
                .contains(INCOMPLETE)
        );
        cluster.node(2).repair_all().await;
        assert_eq!(problems(cluster.node(2)), "");
    });
}

async fn decommission_refusal(member: &Member) -> String {
    let leaving = messina::decommission(&member.node.shared, false);
    leaving.await.unwrap_err().to_string()
}

/// Replaces node 3 by node 4, while node 2 restores its rows without it.
async fn restore_during_replacement(cluster: &mut Cluster) {
    cluster.fill(All).await;
    let (host, _machine) = cluster.lose(3).await;
    lose(cluster.node(2), rows()).await;
    cluster.repair_automatically(PERIOD_S);
    sleep(40 * SECOND).await;
    let mut machine = cluster.machine(4);
    machine.set_replaced(host);
    cluster.start(4, machine).await;
    cluster.settle(3).await;
    until("all is restored", || !has_losses(cluster.node(2))).await;
}

async fn await_notice_on_all(cluster: &Cluster) {
    let reports = |member: &Member| problems(member).contains("such writes are lost");
    until("all report the range", || {
        cluster.members.iter().all(reports)
    })
    .await;
}

async fn await_no_trace(cluster: &Cluster) {
    let is_clear =
        |member: &Member| problems(member).is_empty() && !IncompleteRange::any(&member.state());
    until("the rows are gone", || cluster.members.iter().all(is_clear)).await;
}

#[test]
fn a_range_is_reported_after_the_removal_of_the_damaged_node_until_it_is_accepted() {
    run(1, async {
        let mut cluster = three(InjectedBugs::NONE, TABLE).await;
        restore_during_replacement(&mut cluster).await;
        await_notice_on_all(&cluster).await;
        cluster.join(5).await;
        cluster.settle(3).await;
        let (host, _machine) = cluster.lose(2).await;
        let first = cluster.node(1);
        first.complete(first.removal(host, false)).await.unwrap();
        cluster.settle(3).await;
        let stopped = cluster.kill(4).await;
        cluster.start(4, stopped).await;
        cluster.repair_automatically(5);
        sleep(30 * SECOND).await;
        for member in &cluster.members {
            assert_says(member, INCOMPLETE);
        }

        cluster.repair_automatically(PERIOD_S);
        cluster.node(5).repair_all().await;
        await_no_trace(&cluster).await;
    });
}

#[test]
fn a_range_that_is_accepted_while_its_reporter_is_down_does_not_come_back() {
    run(1, async {
        let mut cluster = three(InjectedBugs::NONE, TABLE).await;
        restore_during_replacement(&mut cluster).await;
        await_notice_on_all(&cluster).await;
        let (_, machine) = cluster.lose(2).await;
        let survivors = RepairRequest {
            hosts: [1, 4].map(|one| address(one).to_string()).into(),
            ..whole()
        };
        cluster.node(1).try_repair(survivors).await.unwrap();
        assert_eq!(problems(cluster.node(1)), "");
        assert!(IncompleteRange::any(&cluster.node(1).state()));
        cluster.start(2, machine).await;
        await_no_trace(&cluster).await;
    });
}

#[rstest]
fn a_range_ends_with_the_rows_of_its_table(
    #[values("TRUNCATE k.t", "DROP TABLE k.t")] statement: &str,
) {
    run(1, async {
        let mut cluster = three(InjectedBugs::NONE, TABLE).await;
        restore_during_replacement(&mut cluster).await;
        await_notice_on_all(&cluster).await;
        cluster.node(1).run(One, statement).await;
        await_no_trace(&cluster).await;
    });
}

#[test]
fn without_the_cluster_feature_a_range_keeps_its_reporter_from_leaving() {
    run(1, async {
        let mut empty = Cluster {
            engine: Some(EngineKind::Memory),
            ..Cluster::empty(InjectedBugs::NONE)
        };
        // The founder lacks the feature, so the cluster never enables it.
        let (founder, feature) = (empty.machine(1), ClusterFeature::IncompleteRanges);
        let value = Parameters::from([("value".to_owned(), feature.name().to_owned())]);
        let injections = &founder.injections;
        injections.enable_early("suppress_features", Action::Custom, Times::Always, value);
        empty.start(1, founder).await;
        for number in [2, 3] {
            empty.join(number).await;
        }
        let mut cluster = Cluster::found_for_repair(empty, 0, TABLE).await;
        restore_during_replacement(&mut cluster).await;
        sleep(10 * SECOND).await;
        let node = cluster.node(2);
        assert!(!IncompleteRange::any(&node.state()));
        assert!(decommission_refusal(node).await.contains(INCOMPLETE));
        node.repair_all().await;
        assert_eq!(problems(node), "");
        assert!(!decommission_refusal(node).await.contains(INCOMPLETE));
    });
}

/// Gives `k.t` a repair time as from clocks that were ahead.
async fn record_time_ahead(member: &Member) {
    let (shared, state) = (&member.node.shared, member.state());
    let table = state.schema.table("k", "t").unwrap().id;
    let ahead = RepairRecord {
        table,
        truncation: state.truncation(table),
        ranges: TokenRanges::from_iter([(Token::MIN, Token::MAX)]),
        has_flushed_hints: true,
        held: None,
        times: RepairTimes {
            repaired: Some(shared.env.clock.expiry_seconds().after(3_000)),
            held_repair: None,
            paxos_settled_before: None,
        },
    };
    shared.group0.record_repair(ahead).await.unwrap();
}

#[rstest]
fn a_repair_among_the_survivors_restores_and_the_return_of_the_node_completes_it(
    #[values(false, true)] is_time_ahead: bool,
) {
    run(1, async {
        let mut cluster = three(InjectedBugs::NONE, TABLE).await;
        cluster.fill(All).await;
        if is_time_ahead {
            record_time_ahead(cluster.node(2)).await;
        }
        write_without(&cluster, 1, 2, UPDATE).await;
        lose(cluster.node(2), rows()).await;
        assert_says(cluster.node(2), "automatic repair is off");
        let (_, machine) = cluster.lose(3).await;
        let survivors = RepairRequest {
            hosts: [1, 2].map(|one| address(one).to_string()).into(),
            ..whole()
        };
        let progress = cluster.node(2).try_repair(survivors).await.unwrap();
        assert!(progress.rows_written > 0, "{progress:?}");
        assert_eq!(cluster.node(2).run(Quorum, SCAN).await, all_keys());
        assert_says(cluster.node(2), INCOMPLETE);

        cluster.start(3, machine).await;
        cluster.repair_automatically(PERIOD_S);
        until("the notice ends", || problems(cluster.node(2)).is_empty()).await;
        assert_eq!(cluster.node(1).run(One, SELECT).await, [7]);
    });
}

/// The keys of the rows of `k.t` from one token up to another.
fn between(member: &Member, first: Token, end: Token) -> Range<Vec<u8>> {
    let state = member.state();
    let space = state.space(state.schema.table("k", "t").unwrap().id, first);
    let key = |token: Token| {
        let space = space.unwrap().0.to_be_bytes();
        [&space[..], &token.unsigned().to_be_bytes()].concat()
    };
    key(first)..key(end)
}

#[test]
fn a_replica_with_an_overlapping_loss_gives_what_it_has_beside_that() {
    assert_needed(bugs::RestoreSkipsDamagedReplica, async |bugs| {
        let cluster = three(bugs, TABLE).await;
        for key in all_keys() {
            let insert = format!("INSERT INTO k.t (p) VALUES ({key})");
            write_without(&cluster, 3, 1, &insert).await;
        }
        // Within one tablet, and without any row.
        let (first, second) = (cluster.node(1), cluster.node(2));
        lose(
            second,
            between(second, Token(-1 << 62), Token((-1 << 62) + 9)),
        )
        .await;
        lose(first, rows()).await;
        let _outcome = first.try_repair(whole()).await;
        assert!(!has_losses(first));
        assert_says(first, "a damaged block of another replica");
        first.keys("k.t").await == all_keys()
    });
}

#[test]
fn rows_without_an_intact_replica_stay_lost_and_hold_up_no_others() {
    run(1, async {
        let cluster = three(InjectedBugs::NONE, TABLE).await;
        cluster.fill(All).await;
        for member in &cluster.members[1..] {
            lose(
                member,
                between(member, Token(-1 << 62), Token((-1 << 62) + 9)),
            )
            .await;
        }
        let first = cluster.node(1);
        lose(first, rows()).await;
        cluster.repair_automatically(PERIOD_S);
        sleep(60 * SECOND).await;
        assert_says(first, "have no intact replica; restore them from a backup");
        for key in all_keys() {
            let select = format!("{SCAN} WHERE p = {key}");
            assert_eq!(first.run(All, &select).await, [key]);
        }
    });
}

#[test]
fn a_strongly_consistent_tablet_is_restored_while_its_new_voter_waits_for_the_copy() {
    assert_needed(bugs::RestoreWaitsForTransition, async |bugs| {
        let mut cluster = healing(bugs, "1111").await;
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 1}} AND consistency = 'global'",
            replication(3)
        );
        for definition in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(3 * SECOND).await;
        cluster.node(1).run(Quorum, UPDATE).await;
        let [dead, damaged, intact] = roles(&cluster);
        // Whichever of the two leads, it cannot send the tablet.
        let Token(last) = tablet(&cluster.node(1).state(), 0).last_token;
        for (number, token) in [(damaged, last - 100), (intact, last - 50)] {
            let member = cluster.node(number);
            lose(member, between(member, Token(token), Token(token + 9))).await;
        }
        let (host, _machine) = cluster.lose(dead).await;
        if !within(60, || cluster.node(1).state().tablets_naming(host) == 0).await {
            return false;
        }
        cluster.repair_automatically(PERIOD_S);
        for member in &cluster.members {
            until("all is restored", || !has_losses(member)).await;
            assert_eq!(member.run(Quorum, SELECT).await, [7]);
            assert_eq!(problems(member), "");
        }
        true
    });
}

#[test]
fn a_strongly_consistent_replica_gets_every_write_from_one_that_was_behind() {
    run(1, async {
        let mut cluster = nodes(InjectedBugs::NONE, "111", |machine| {
            machine.engine = EngineKind::Memory;
            machine.options.balancing.healing_delay_s = Some(0);
        })
        .await;
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 1}} AND consistency = 'global'",
            replication(3)
        );
        for definition in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(3 * SECOND).await;
        let (_, behind) = cluster.lose(2).await;
        sleep(3 * SECOND).await;
        cluster.node(1).run(Quorum, UPDATE).await;
        sleep(SECOND).await;
        lose(cluster.node(1), rows()).await;
        cluster.start(2, behind).await;
        let _dead = cluster.lose(3).await;
        cluster.repair_automatically(PERIOD_S);
        let node = cluster.node(1);
        until("the rows are restored", || !has_losses(node)).await;
        assert_eq!(node.run(Quorum, SELECT).await, [7]);
        assert_eq!(node.keys("k.t").await, [0]);
        assert_eq!(problems(node), "");
    });
}

#[test]
fn a_requested_repair_restores_a_strongly_consistent_replica() {
    run(1, async {
        let cluster = healing(InjectedBugs::NONE, "111").await;
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 1}} AND consistency = 'global'",
            replication(3)
        );
        for definition in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(3 * SECOND).await;
        let node = cluster.node(1);
        node.run(Quorum, UPDATE).await;
        sleep(SECOND).await;
        lose(node, rows()).await;
        sleep(20 * SECOND).await;
        assert_says(node, "run `messina nodetool repair` on this node");
        node.repair_all().await;
        assert!(!has_losses(node));
        assert_eq!(node.keys("k.t").await, [0]);
        assert_eq!(problems(node), "");
    });
}

#[rstest]
fn a_dead_node_is_rebuilt_past_lost_paxos_state(#[values(false, true)] is_removed: bool) {
    assert_needed(
        node_streaming::bugs::RebuildWaitsForPaxosState,
        async |bugs| {
            let table =
                format!("{TABLE} WITH tombstone_gc = {{'propagation_delay_in_seconds': 0}}");
            let cluster = nodes(bugs, "1111", |machine| machine.engine = EngineKind::Memory);
            let mut cluster = Cluster::found(cluster.await, 0, 3, &table).await;
            let [dead, damaged, intact] = roles(&cluster);
            let insert = "INSERT INTO k.t (p, v) VALUES (0, 7) IF NOT EXISTS";
            assert!(cas(cluster.node(intact), insert).await);
            let paxos_state = keys(Space::FIRST_DYNAMIC.companion(), Space::POSTINGS);
            lose(cluster.node(damaged), paxos_state).await;
            let (host, _machine) = cluster.lose(dead).await;
            cluster.repair_automatically(PERIOD_S);
            let (first, node) = (cluster.node(1), cluster.node(damaged));
            if is_removed {
                first.operate(first.removal(host, false)).await.unwrap();
            }
            if !within(50, || first.state().tablets_naming(host) == 0).await {
                return false;
            }
            // The new replica makes a majority without the damaged one.
            assert!(has_losses(node));
            assert_says(node, INCOMPLETE);
            assert!(cas(node, "UPDATE k.t SET v = 8 WHERE p = 0 IF v = 7").await);
            assert!(within(400, || !has_losses(node)).await);
            assert_eq!(node.run(Serial, SELECT).await, [8]);
            true
        },
    );
}

#[test]
fn a_counter_total_that_only_an_absent_replica_has_is_not_overwritten() {
    assert_needed(bugs::ContinueRestoredTotals, async |bugs| {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, n counter)";
        let mut cluster = three(bugs, table).await;
        let add = |amount: i32| format!("UPDATE k.t SET n = n + {amount} WHERE p = 0");
        cluster.node(2).run(All, &add(1)).await;
        write_without(&cluster, 1, 2, &add(10)).await;
        let (_, machine) = cluster.lose(3).await;
        lose(cluster.node(2), rows()).await;
        let survivors = RepairRequest {
            hosts: [1, 2].map(|one| address(one).to_string()).into(),
            ..whole()
        };
        cluster.node(2).try_repair(survivors).await.unwrap();
        cluster.node(2).run(Quorum, &add(100)).await;
        cluster.start(3, machine).await;
        sleep(3 * SECOND).await;
        let select = "SELECT CAST(n AS int) FROM k.t WHERE p = 0";
        cluster.node(1).run(All, select).await == [111]
    });
}

#[rstest]
fn a_damaged_replica_does_not_count_toward_the_quorum_that_a_stop_leaves(
    #[values(false, true)] is_paxos_state: bool,
) {
    run(1, async {
        let cluster = three(InjectedBugs::NONE, TABLE).await;
        cluster.fill(All).await;
        serve(&cluster).await;
        assert!(ok_to_stop(&cluster, 1).await.ok);
        let lost = if is_paxos_state {
            keys(Space::FIRST_DYNAMIC.companion(), Space::POSTINGS)
        } else {
            rows()
        };
        lose(cluster.node(2), lost).await;
        let verdict = ok_to_stop(&cluster, 1).await;
        let why = "would lack a quorum (127.0.0.2 has yet to restore what a damaged block held)";
        assert!(verdict.reasons.concat().contains(why), "{verdict:?}");
        assert!(!verdict.reasons.concat().contains("Raft log"));
        assert!(ok_to_stop(&cluster, 2).await.ok);
    });
}

/// How many tablets lack a replica, and how many a quorum, as a node sees it.
fn lacking(member: &Member) -> [u64; 2] {
    let health = monitor(member).data();
    [Lack::Replica, Lack::Quorum].map(|lack| health.lacking(lack))
}

#[test]
fn every_node_counts_a_replica_with_lost_rows_as_missing_until_they_are_restored() {
    run(1, async {
        let mut cluster = three(InjectedBugs::NONE, TABLE).await;
        cluster.fill(All).await;
        serve(&cluster).await;
        let second = cluster.node(2);
        let Token(last) = tablet(&second.state(), 0).last_token;
        lose(second, between(second, Token(last - 100), Token(last - 91))).await;
        sleep(3 * SECOND).await;
        for member in &cluster.members {
            assert_eq!(lacking(member), [1, 0]);
        }

        let (_, machine) = cluster.lose(3).await;
        let health = monitor(cluster.node(1)).data();
        assert_eq!(health.lacking(Lack::Quorum), 1);
        let why = "127.0.0.3 is down; 127.0.0.2 has yet to restore what a damaged block held";
        let problems = health.problems().concat();
        assert!(problems.contains(why), "{problems}");

        cluster.start(3, machine).await;
        serve(&cluster).await;
        cluster.repair_automatically(PERIOD_S);
        until("all is restored", || !has_losses(cluster.node(2))).await;
        sleep(3 * SECOND).await;
        for member in &cluster.members {
            assert_eq!(lacking(member), [0, 0]);
        }
    });
}

#[test]
fn a_damaged_replica_still_counts_toward_a_raft_majority() {
    run(1, async {
        let mut cluster = nodes(InjectedBugs::NONE, "111", |machine| {
            machine.engine = EngineKind::Memory;
            machine.options.balancing.healing_delay_s = Some(0);
        })
        .await;
        let keyspace = format!(
            "CREATE KEYSPACE k WITH {} AND tablets = {{'initial': 1}} AND consistency = 'global'",
            replication(3)
        );
        for definition in [keyspace.as_str(), TABLE] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(3 * SECOND).await;
        cluster.node(1).run(Quorum, UPDATE).await;
        serve(&cluster).await;
        lose(cluster.node(2), rows()).await;
        sleep(3 * SECOND).await;
        assert!(matches!(lacking(cluster.node(1)), [count, 0] if count > 0));
        let _dead = cluster.lose(3).await;
        assert!(matches!(lacking(cluster.node(1)), [count, 0] if count > 0));
    });
}

#[test]
fn only_purging_waits_for_a_dead_node_that_is_no_replica() {
    run(1, async {
        let mut cluster = Cluster::for_repair(InjectedBugs::NONE, 4, TABLE).await;
        let (replicas, others) = cluster.replicas(0);
        let (reporter, absent, dead) = (replicas[0].number, replicas[1].host(), others[0].number);
        let (dead, _machine) = cluster.lose(dead).await;
        let (node, state) = (cluster.node(reporter), cluster.node(reporter).state());
        let table = state.schema.table("k", "t").unwrap().id;
        let token = messina_sim::tablets::token(&state, 0);
        let incomplete = &node.node.shared.repairs.incomplete;
        incomplete.add(&state, table, (token, token), Some(absent));
        assert_says(node, INCOMPLETE);
        cluster.repair_automatically(PERIOD_S);
        assert!(within(120, || problems(node).is_empty()).await);
        assert!(node.repair_times().iter().all(Option::is_none));

        let repaired = || -> u64 {
            let nodes = cluster.members.iter().map(|one| &one.node.shared);
            nodes.map(|one| one.repairs.counters.tablets.get()).sum()
        };
        let before = repaired();
        cluster.repair_automatically(60);
        sleep(200 * SECOND).await;
        let tablets = state.tablets.get(table).unwrap().tablets().iter();
        let whole = tablets.filter(|one| one.storage_on(dead).is_none()).count() as u64;
        let count = repaired() - before;
        assert!((whole..=4 * whole).contains(&count), "{count} of {whole}");
    });
}
