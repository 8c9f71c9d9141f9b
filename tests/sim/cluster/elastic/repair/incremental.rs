//! Incremental repair: what it reads, when it is a full one, and each rule that lets it prove as much.

use std::path::Path;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One};
use cql_types::{Space, Token};
use messina_sim::tablets::{tablets, token};
use node_api::{RepairRequest, RepairTablets};
use node_cluster::{RepairRecord, RepairTimes, TokenRanges};
use node_env::injection::Action;
use node_env::{InjectedBug, InjectedBugs, Rng as _, SeededRng};
use node_repair::{RepairProgress, full_repair_age_s};
use node_topology::TabletChange;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::super::node_identity::{Backup, force, rejection};
use super::super::injected_bugs::assert_needed;
use super::super::strong_loss::restart_without_logs;
use super::super::{Cluster, HOLD, SECOND, TABLE, all_keys, move_tablet, until};
use super::{TEXTS, random_write, whole};
use crate::machine::run;

const INSERT: &str = "INSERT INTO k.t (p) VALUES (0)";

fn incremental() -> RepairRequest {
    RepairRequest {
        is_incremental: true,
        ..whole()
    }
}

async fn repair_changes(member: &Member) -> RepairProgress {
    member.try_repair(incremental()).await.unwrap()
}

/// How many tablets a repair has compared in full.
async fn count_full(member: &Member) -> u64 {
    let progress = repair_changes(member).await;
    progress.tablets_done - progress.tablets_incremental
}

fn read_bytes(member: &Member) -> u64 {
    member.node.shared.repairs.counters.read_bytes.get()
}

/// With the engine `memory`, whose changes are always worth reading.
async fn exact(bugs: InjectedBugs, nodes: u8, table: &str) -> Cluster {
    let empty = Cluster {
        engine: Some(EngineKind::Memory),
        ..Cluster::empty(bugs)
    };
    Cluster::found_for_repair(empty, nodes, table).await
}

/// Takes all user rows, as a damaged block does.
fn lose_rows(member: &Member) {
    let [start, end] = [Space::FIRST_DYNAMIC, Space::DYNAMIC_END];
    let keys = start.0.to_be_bytes().to_vec()..end.0.to_be_bytes().to_vec();
    member.machine.disk.lose(Path::new("/node/engine"), keys);
}

/// Ends the losses without their rows, as an operator can.
fn accept_losses(member: &Member) {
    let engine = member.node.shared.storage.engine();
    for lost in engine.damage().lost {
        engine.mark_restored(&lost, &lost).unwrap();
    }
}

#[rstest]
fn one_percent_of_new_rows_costs_three_percent_of_the_reads_also_after_a_restart(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
) {
    run(1, async {
        let mut cluster = Cluster::for_repair_on(engine, TEXTS).await;
        cluster.write_texts(0..1_000).await;
        cluster.purge_all().await;
        assert_eq!(repair_changes(cluster.node(1)).await.tablets_incremental, 0);
        let all = read_bytes(cluster.node(1));
        assert!(all > 100_000, "{all}");

        // Until the marks of all sessions are saved.
        sleep(11 * SECOND).await;
        let machine = cluster.kill(2).await;
        cluster.start(2, machine).await;
        sleep(3 * SECOND).await;

        cluster.write_texts(1_000..1_010).await;
        let before = Vec::from_iter(cluster.members.iter().map(read_bytes));
        let progress = repair_changes(cluster.node(1)).await;
        assert_eq!(
            (progress.tablets_incremental, progress.rows_written),
            (progress.tablets, 0)
        );
        for (member, before) in cluster.members.iter().zip(before) {
            let read = read_bytes(member) - before;
            assert!(0 < read && read <= all * 3 / 100, "{read} of {all}");
        }
    });
}

/// One replica has another engine, and stores most rows in parts.
#[rstest]
fn a_full_repair_finds_nothing_after_an_incremental_one(
    #[values(EngineKind::Memory, EngineKind::Sstable)] third: EngineKind,
) {
    for seed in crate::seeds(2) {
        run(seed, async {
            let table = "CREATE TABLE k.t (p int, c int, s map<int, int> STATIC, v int, m map<int, text>, PRIMARY KEY (p, c))";
            let (mut cluster, mut rng) = (Cluster::empty(InjectedBugs::NONE), SeededRng::new(seed));
            for (number, engine) in [(1, EngineKind::Memory), (2, EngineKind::Memory), (3, third)] {
                let mut machine = cluster.machine(number);
                machine.engine = engine;
                if number == 2 {
                    machine.options.storage.part_bytes = 40;
                }
                cluster.start(number, machine).await;
            }
            let cluster = Cluster::found_for_repair(cluster, 0, table).await;
            let mut written = 0;
            for time in 1..=180 {
                let (member, write) =
                    (&cluster.members[rng.index(3)], random_write(&mut rng, time));
                if rng.one_in(3) {
                    member.run_alone(&[&write]).await;
                } else {
                    member.run(All, &write).await;
                }
                if time > 80 && time % 10 == 0 {
                    let progress = repair_changes(member).await;
                    if progress.tablets_incremental == progress.tablets {
                        written += progress.rows_written;
                    }
                    if time % 30 == 0 {
                        assert_eq!(member.repair_all().await, 0, "after {time} writes");
                    }
                }
            }
            assert!(written > 0, "no incremental repair has found a difference");
            for member in &cluster.members {
                assert_eq!(member.fragments().await, cluster.node(1).fragments().await);
            }
        });
    }
}

#[test]
fn a_long_key_is_repaired_with_its_token() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int, c text, PRIMARY KEY (p, c))";
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        for number in 1..=3 {
            let mut machine = cluster.machine(number);
            machine.engine = EngineKind::Memory;
            // A write may take half a segment.
            machine.options.storage.log.segment_bytes = 256 << 10;
            cluster.start(number, machine).await;
        }
        let cluster = Cluster::found_for_repair(cluster, 0, table).await;
        let insert = |end: u8| {
            let key = "x".repeat(33_000);
            format!("INSERT INTO k.t (p, c) VALUES (0, '{key}{end}')")
        };
        cluster.node(1).run(All, &insert(1)).await;
        repair_changes(cluster.node(1)).await;
        cluster.node(2).run_alone(&[&insert(2)]).await;
        assert_eq!(count_full(cluster.node(1)).await, 0);
        assert_eq!(cluster.node(3).keys("k.t").await, [0, 0]);
    });
}

#[test]
fn a_rare_full_repair_finds_silent_damage() {
    run(1, async {
        let cluster = exact(InjectedBugs::NONE, 3, TABLE).await;
        let (node, damaged) = (cluster.node(1), cluster.node(2));
        let shared = &node.node.shared;
        let mut config = node_config::Config::clone(&shared.config.load());
        config.options.full_repair_interval_in_seconds = 30;
        shared.config.publish(config);
        let age = || {
            let (state, now) = (node.state(), shared.env.clock.expiry_seconds());
            let table = state.schema.table("k", "t").unwrap();
            full_repair_age_s(table, &state, &shared.storage, now)
        };
        cluster.fill(All).await;
        assert_eq!(age(), None);
        repair_changes(node).await;
        lose_rows(damaged);
        accept_losses(damaged);

        sleep(20 * SECOND).await;
        assert_eq!(count_full(node).await, 0);
        assert!(damaged.keys("k.t").await.is_empty() && age() >= Some(20));
        sleep(11 * SECOND).await;
        assert_eq!(repair_changes(node).await.tablets_incremental, 0);
        assert_eq!(damaged.keys("k.t").await, all_keys());
        assert!(age().is_some_and(|age| age < 20));
    });
}

#[test]
fn a_moved_or_truncated_tablet_gets_a_full_repair() {
    run(1, async {
        let cluster = exact(InjectedBugs::NONE, 4, TABLE).await;
        let (replicas, others) = cluster.replicas(0);
        let node = replicas[0];
        cluster.fill(All).await;
        repair_changes(node).await;
        assert_eq!(count_full(node).await, 0);
        move_tablet(0, replicas[1], others[0]).await;
        assert_eq!(count_full(node).await, 1);
        assert_eq!(count_full(node).await, 0);
        node.run(One, "TRUNCATE k.t").await;
        sleep(SECOND).await;
        assert_eq!(repair_changes(node).await.tablets_incremental, 0);
    });
}

#[test]
fn a_delete_that_may_be_purged_before_its_repair_needs_a_full_one() {
    assert_needed(
        node_repair::bugs::IncrementalRepairAfterGrace,
        async |bugs| {
            let table = format!(
                "{TABLE} WITH gc_grace_seconds = 20 AND tombstone_gc = {{'mode': 'timeout', 'propagation_delay_in_seconds': 0}}"
            );
            let cluster = exact(bugs, 3, &table).await;
            let node = cluster.node(1);
            node.run(All, INSERT).await;
            repair_changes(node).await;
            assert_eq!(count_full(node).await, 0);
            node.run_alone(&["DELETE FROM k.t WHERE p = 0"]).await;
            sleep(25 * SECOND).await;
            cluster.purge_all().await;
            let incremental = repair_changes(node).await.tablets_incremental;
            assert_eq!(incremental > 0, bugs.any());
            node.keys("k.t").await == cluster.node(2).keys("k.t").await
        },
    );
}

#[test]
fn a_mark_covers_nothing_that_was_flushed_during_its_session() {
    assert_needed(node_repair::bugs::RepairMarkAtEnd, async |bugs| {
        let cluster = exact(bugs, 3, TABLE).await;
        let node = cluster.node(1);
        node.inject("repair_before_close", HOLD);
        tokio::join!(repair_changes(node), async {
            node.hit("repair_before_close").await;
            node.run_alone(&[INSERT]).await;
            node.node.purge().await.unwrap();
            node.end_injections();
        });
        repair_changes(node).await;
        cluster.node(2).keys("k.t").await == [0]
    });
}

#[test]
fn a_failed_session_marks_nothing_that_it_has_not_compared() {
    assert_needed(
        node_repair::bugs::RepairMarkWithoutComparison,
        async |bugs| {
            let cluster = exact(bugs, 3, TABLE).await;
            let node = cluster.node(1);
            node.run_alone(&[INSERT]).await;
            node.inject("repair_before_write", Action::Fail);
            node.try_repair(incremental()).await.unwrap_err();
            node.end_injections();
            repair_changes(node).await;
            cluster.node(2).keys("k.t").await == [0]
        },
    );
}

#[rstest]
#[case(node_storage::bugs::KeepRepairMarkAfterLoss)]
#[case(node_repair::bugs::IgnoreMissingRepairMark)]
fn a_replica_that_has_lost_rows_gets_a_full_repair(#[case] bug: InjectedBug) {
    assert_needed(bug, async |bugs| {
        let cluster = exact(bugs, 3, TABLE).await;
        let (node, damaged) = (cluster.node(1), cluster.node(2));
        cluster.fill(All).await;
        repair_changes(node).await;
        lose_rows(damaged);
        sleep(3 * SECOND).await;
        accept_losses(damaged);
        repair_changes(node).await;
        damaged.keys("k.t").await == all_keys()
    });
}

#[test]
fn a_repaired_row_does_not_travel_back() {
    assert_needed(node_repair::bugs::CompareOnlyOwnChanges, async |bugs| {
        let cluster = exact(bugs, 3, TABLE).await;
        let node = cluster.node(1);
        repair_changes(node).await;
        node.run_alone(&[INSERT]).await;
        assert_eq!(repair_changes(node).await.rows_written, 2);
        // The row is a change of the others now, and of nobody after this repair.
        let written = repair_changes(node).await.rows_written;
        let before = read_bytes(node);
        repair_changes(node).await;
        written == 0 && read_bytes(node) == before
    });
}

#[test]
fn the_first_repair_after_a_restart_folds_counters() {
    run(1, async {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, n counter) WITH tombstone_gc = {'propagation_delay_in_seconds': 0}";
        let mut cluster = exact(InjectedBugs::NONE, 3, table).await;
        let mut written = Vec::new();
        for _ in 0..2 {
            let update = "UPDATE k.t SET n = n + 1 WHERE p = 0";
            cluster.node(2).run(All, update).await;
            repair_changes(cluster.node(1)).await;
            // Until the marks are saved.
            sleep(11 * SECOND).await;
            let machine = cluster.kill(2).await;
            cluster.start(2, machine).await;
            sleep(3 * SECOND).await;
            written.push(repair_changes(cluster.node(1)).await.rows_written);
            assert_eq!(count_full(cluster.node(1)).await, 0);
        }
        // One total alone would get no shorter.
        assert_eq!(written, [0, 3]);
        let select = "SELECT CAST(n AS int) FROM k.t";
        assert_eq!(cluster.node(3).run(One, select).await, [2]);
    });
}

#[test]
fn a_repair_time_ahead_of_the_clocks_needs_a_full_repair() {
    assert_needed(
        node_repair::bugs::IncrementalRepairWithTimeAhead,
        async |bugs| {
            let table = format!(
                "{TABLE} WITH gc_grace_seconds = 0 AND tombstone_gc = {{'propagation_delay_in_seconds': 0}}"
            );
            let cluster = exact(bugs, 3, &table).await;
            let node = cluster.node(1);
            node.run(All, INSERT).await;
            repair_changes(node).await;
            let (shared, state) = (&node.node.shared, node.state());
            let id = state.schema.table("k", "t").unwrap().id;
            let ahead = RepairRecord {
                table: id,
                truncation: state.truncation(id),
                ranges: TokenRanges::from_iter([(Token::MIN, Token::MAX)]),
                has_flushed_hints: false,
                held: None,
                times: RepairTimes {
                    repaired: Some(shared.env.clock.expiry_seconds().after(30)),
                    held_repair: None,
                    paxos_settled_before: None,
                },
            };
            shared.group0.record_repair(ahead).await.unwrap();
            // That time lets the delete be purged before any repair has seen it.
            node.run_alone(&["DELETE FROM k.t WHERE p = 0"]).await;
            sleep(2 * SECOND).await;
            cluster.purge_all().await;
            repair_changes(node).await;
            node.keys("k.t").await == cluster.node(2).keys("k.t").await
        },
    );
}

#[test]
fn a_mark_is_saved_only_with_the_rows_of_its_session() {
    assert_needed(node_repair::bugs::RepairMarkBeforeFlush, async |bugs| {
        let mut cluster = exact(bugs, 3, TABLE).await;
        cluster.node(1).run_alone(&[INSERT]).await;
        repair_changes(cluster.node(1)).await;
        // Until the marks are saved.
        sleep(11 * SECOND).await;
        restart_without_logs(&mut cluster, &[2, 3]).await;
        sleep(5 * SECOND).await;
        repair_changes(cluster.node(1)).await;
        cluster.node(2).keys("k.t").await == [0]
    });
}

/// Splits or merges, and waits until all nodes know.
async fn resize(cluster: &Cluster, change: TabletChange) {
    let leader = cluster.node(cluster.leader().await);
    let state = leader.state();
    let action = node_topology::Action {
        table: state.schema.table("k", "t").unwrap().id,
        change,
        reason: "resize".into(),
    };
    let group0 = &leader.node.shared.group0;
    group0.balance(vec![action]).await.unwrap();
    let knows = |member: &Member| tablets(&member.state()).len() != tablets(&state).len();
    until("the tablets are resized", || {
        cluster.members.iter().all(knows)
    })
    .await;
}

#[test]
fn a_split_keeps_the_mark_and_a_merge_only_one_that_both_halves_have() {
    assert_needed(node_repair::bugs::RepairMarkOfOnePart, async |bugs| {
        let cluster = exact(bugs, 3, TABLE).await;
        let node = cluster.node(1);
        // The row lies in the upper half.
        let cut = vec![Token(token(&node.state(), 0).0 - 1)];
        let split = || TabletChange::Split(cut.clone());
        let merge = || TabletChange::Merge(cut.clone());
        repair_changes(node).await;
        for change in [split(), merge(), split()] {
            resize(&cluster, change).await;
            assert_eq!(count_full(node).await, 0);
        }

        node.run_alone(&[INSERT]).await;
        node.node.purge().await.unwrap();
        let lower_half = RepairRequest {
            tablets: RepairTablets::Owning(cut.clone()),
            ..incremental()
        };
        assert_eq!(node.try_repair(lower_half).await.unwrap().rows_written, 0);
        resize(&cluster, merge()).await;
        assert_eq!(count_full(node).await, u64::from(!bugs.any()));
        cluster.node(2).keys("k.t").await == [0]
    });
}

/// Starts node 2 from a copy that has marks and no rows. Returns how many tablets the next repair has
/// compared in full, and whether the node has all rows then.
async fn repair_older_copy(bugs: InjectedBugs, has_missed_repair: bool) -> (u64, bool) {
    let mut cluster = exact(bugs, 3, TABLE).await;
    repair_changes(cluster.node(1)).await;
    // Until the marks are saved.
    sleep(11 * SECOND).await;
    let machine = cluster.kill(2).await;
    let backup = Backup::of(&machine);
    cluster.start(2, machine).await;
    sleep(3 * SECOND).await;
    cluster.fill(All).await;
    if has_missed_repair {
        repair_changes(cluster.node(1)).await;
    }
    sleep(SECOND).await;

    let mut machine = cluster.kill(2).await;
    backup.restore(&mut machine);
    let why = rejection(&mut machine).await;
    force(&mut machine, &why);
    cluster.start(2, machine).await;
    sleep(10 * SECOND).await;
    assert_eq!(cluster.node(2).keys("k.t").await, [0; 0]);
    let full = count_full(cluster.node(1)).await;
    (full, cluster.node(2).keys("k.t").await == all_keys())
}

#[test]
fn an_older_copy_that_has_missed_a_repair_gets_a_full_one() {
    assert_needed(node_repair::bugs::IgnoreMissingRepairMark, async |bugs| {
        repair_older_copy(bugs, true).await.1
    });
}

#[test]
fn an_older_copy_with_the_last_mark_gets_the_changes_of_the_others() {
    let outcome = run(1, repair_older_copy(InjectedBugs::NONE, false));
    assert_eq!(outcome, (0, true));
}
