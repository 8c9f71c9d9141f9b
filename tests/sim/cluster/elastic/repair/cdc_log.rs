//! A CDC log stays whole on all replicas, whatever happens to the tablets of its base.

use std::collections::BTreeSet;

use backend_memory::EngineKind;
use cql_types::Consistency::{All, One, Quorum};
use cql_types::{Space, Token, WriteTime};
use messina_sim::tablets::tablets;
use node_api::RepairRequest;
use node_env::InjectedBugs;
use node_group0::NodeOperation;
use node_storage::{ExportCursor, SmallRows, SpaceRange};
use node_topology::TabletChange;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::injected_bugs::assert_needed;
use super::super::restore_records::mark_restoring;
use super::super::streams::streamed;
use super::super::strong::{leader_and_followers, strong_with};
use super::super::strong_loss::restart_without_logs;
use super::super::strong_merges::resize;
use super::super::strong_shards::switch_shard;
use super::super::{
    Cluster, HOLD, KEYS, SECOND, TABLE, TIMEOUT, all_keys, begin_move, end_move, healing,
    move_tablet, replication, until,
};
use super::retained_rows::lone_write;
use super::{damage, whole};
use crate::machine::run;

const CAPTURED: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int) WITH cdc = {'enabled': true}";
const ENABLE: &str = "ALTER TABLE k.t WITH cdc = {'enabled': true}";
const DISABLE: &str = "ALTER TABLE k.t WITH cdc = {'enabled': false}";
const DROP_LOG: &str = "DROP TABLE k.t_scylla_cdc_log";
const LOGGED: &str = "SELECT p FROM k.t_scylla_cdc_log";
const LOG: &str = "t_scylla_cdc_log";

/// One tablet, which stays where a test puts it.
async fn one_tablet(bugs: InjectedBugs, (nodes, factor): (u8, usize), is_strong: bool) -> Cluster {
    let cluster = strong_with(bugs, nodes, factor, 1).await;
    cluster.stop_balancer().await;
    if !is_strong {
        let replication = replication(factor);
        let keyspace =
            format!("CREATE KEYSPACE k WITH {replication} AND tablets = {{'initial': 1}}");
        run_all(cluster.node(1), &["DROP KEYSPACE k", &keyspace, TABLE]).await;
    }
    run_all(cluster.node(1), &[ENABLE]).await;
    cluster
}

async fn run_all(member: &Member, statements: &[&str]) {
    for statement in statements {
        member.run(One, statement).await;
    }
    // Until the others know.
    sleep(SECOND).await;
}

/// The keys in the log after so many calls of [`Cluster::fill`].
fn filled(times: usize) -> Vec<i32> {
    Vec::from_iter((0..KEYS).flat_map(|key| vec![key; times]))
}

fn log_ranges(member: &Member) -> Vec<SpaceRange> {
    let state = member.state();
    let spaces = state.space_assignments(state.schema.table("k", LOG).unwrap().id);
    Vec::from_iter(spaces.unwrap().iter().map(|one| SpaceRange {
        space: one.space,
        first: one.first,
        last: one.last,
    }))
}

/// The change records that a node itself stores after a major compaction, live or not.
async fn records(member: &Member) -> usize {
    member.node.purge().await.unwrap();
    let (storage, mut count) = (&member.node.shared.storage, 0);
    let log = member.state().schema.table("k", LOG).unwrap().id;
    for range in log_ranges(member) {
        let from = ExportCursor::before(range.first);
        let chunk = storage.export(log, range, &from, 1 << 30, SmallRows::Decoded);
        for mutation in chunk.unwrap().mutations {
            count += mutation.update.rows.len();
        }
    }
    count
}

async fn assert_all_store(cluster: &Cluster, keys: &[i32]) {
    for member in &cluster.members {
        assert_eq!(records(member).await, keys.len(), "node {}", member.number);
    }
    assert_eq!(cluster.members[0].run(Quorum, LOGGED).await, keys);
}

async fn await_discarded(member: &Member, ranges: &[SpaceRange]) {
    assert_ne!(ranges, []);
    let is_dead = |one: &SpaceRange| member.node.shared.storage.is_dead(one.space, one.first);
    until("the log is discarded", || ranges.iter().all(is_dead)).await;
}

fn generation(member: &Member) -> WriteTime {
    let state = member.state();
    let table = state.schema.table("k", "t").unwrap();
    table.active_cdc_log().unwrap().generation
}

#[rstest]
fn a_move_takes_the_log_along(#[values(false, true)] is_strong: bool) {
    assert_needed(node_streaming::bugs::CdcMoveWithoutLog, async |bugs| {
        let cluster = one_tablet(bugs, (2, 1), is_strong).await;
        cluster.fill(Quorum).await;
        let (old, others) = cluster.replicas(0);
        move_tablet(0, old[0], others[0]).await;
        cluster.settle(1).await;
        others[0].run(Quorum, LOGGED).await == all_keys()
    });
}

#[rstest]
fn a_partition_of_many_chunks_moves(#[values(false, true)] as_files: bool) {
    run(1, async {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        cluster.engine = Some(EngineKind::Sstable);
        for number in 1..=2 {
            let mut machine = cluster.machine(number);
            let least = if as_files { 1_024 } else { 1 << 30 };
            machine.options.storage.streamed_file_bytes = least..=least;
            machine.options.balancing.stream_bytes_per_second = 8 << 10;
            cluster.start(number, machine).await;
        }
        let cluster = Cluster::found(cluster, 0, 1, CAPTURED).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        for _ in 0..300 {
            old[0].insert(One, "k.t", 0).await.unwrap();
        }
        move_tablet(0, old[0], others[0]).await;
        assert_eq!(streamed(others[0], "file_bytes_total") > 1_024, as_files);
        assert_eq!(others[0].run(One, LOGGED).await, [0; 300]);
        assert_eq!(records(old[0]).await, 0);
    });
}

#[rstest]
fn a_log_comes_and_goes_during_a_stream(#[values(false, true)] is_strong: bool) {
    run(1, async {
        let cluster = one_tablet(InjectedBugs::NONE, (2, 1), is_strong).await;
        cluster.fill(Quorum).await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        to.inject("stream_before_import", HOLD);
        begin_move(0, from, to).await;
        to.hit("stream_before_import").await;
        run_all(from, &[DISABLE, DROP_LOG, ENABLE]).await;
        cluster.fill(Quorum).await;
        to.end_injections();
        end_move(0, to).await;
        cluster.settle(1).await;
        assert_eq!(to.run(Quorum, LOGGED).await, all_keys());
    });
}

#[rstest]
fn splits_merges_moves_between_shards_and_crashes_lose_nothing(
    #[values(false, true)] is_strong: bool,
) {
    run(1, async {
        let mut cluster = one_tablet(InjectedBugs::NONE, (1, 1), is_strong).await;
        let node = cluster.node(1);
        // It divides the stream of partition 0.
        let cut = messina_sim::tablets::token(&node.state(), 0);
        let count = tablets(&node.state()).len();
        cluster.fill(Quorum).await;
        resize(node, TabletChange::Split(vec![cut])).await;
        for (times, token) in [(2, cut), (3, Token(cut.0 + 1))] {
            cluster.fill(Quorum).await;
            switch_shard(node, token).await;
            assert_eq!(node.run(Quorum, LOGGED).await, filled(times));
        }
        sleep(5 * SECOND).await;
        resize(node, TabletChange::Merge(vec![cut])).await;
        until("the tablets are merged", || {
            tablets(&node.state()).len() == count
        })
        .await;
        cluster.fill(Quorum).await;
        let machine = cluster.kill(1).await;
        cluster.start(1, machine).await;
        sleep(5 * SECOND).await;
        assert_all_store(&cluster, &filled(4)).await;
    });
}

#[test]
fn a_replacement_gets_the_records_of_all_sources() {
    run(1, async {
        let mut cluster = Cluster::for_repair(InjectedBugs::NONE, 3, CAPTURED).await;
        for (key, number) in (0..KEYS).zip([2, 3].into_iter().cycle()) {
            let insert = format!("INSERT INTO k.t (p) VALUES ({key})");
            cluster.node(number).run_alone(&[&insert]).await;
        }
        let (dead, _old) = cluster.lose(1).await;
        let mut machine = cluster.machine(4);
        machine.set_replaced(dead);
        cluster.start(4, machine).await;
        cluster.settle(3).await;
        assert_eq!(records(cluster.node(4)).await, all_keys().len());
    });
}

#[test]
fn a_member_behind_the_raft_log_copies_the_cdc_log() {
    assert_needed(node_streaming::bugs::CdcMoveWithoutLog, async |bugs| {
        let mut cluster = one_tablet(bugs, (3, 3), true).await;
        let number = leader_and_followers(&cluster).1[0].number;
        let (_, machine) = cluster.lose(number).await;
        sleep(5 * SECOND).await;
        let node = &cluster.members[0];
        run_all(node, &["ALTER TABLE k.t ADD t text"]).await;
        // A Raft log is cut without a member once it takes a quarter of the memtable budget.
        let writes = node.node.shared.storage.memtable_bytes() / 3 / 8_000;
        let update = format!("UPDATE k.t SET t = '{}' WHERE p = 0", "x".repeat(8_000));
        for _ in 0..writes {
            node.run(Quorum, &update).await;
        }
        sleep(2 * SECOND).await;
        cluster.start(number, machine).await;
        let counters = cluster.node(number).node.shared.strong.counters();
        until("it has a copy", || counters.snapshots_installed.get() > 0).await;
        sleep(10 * SECOND).await;
        records(cluster.node(number)).await as u64 == writes
    });
}

#[rstest]
fn a_repair_of_either_table_covers_both(#[values("t", LOG)] name: &str) {
    run(1, async {
        let cluster = Cluster::for_repair_on(EngineKind::Sstable, CAPTURED).await;
        let (node, mut keys) = (cluster.node(1), all_keys());
        cluster.fill(All).await;
        for (key, is_incremental) in [(KEYS, false), (KEYS + 1, true)] {
            let insert = format!("INSERT INTO k.t (p) VALUES ({key})");
            cluster.node(2).run_alone(&[&insert]).await;
            keys.push(key);
            let request = RepairRequest {
                tables: vec![name.to_owned()],
                is_incremental,
                ..whole()
            };
            let progress = node.try_repair(request).await.unwrap();
            let count = tablets(&node.state()).len() as u64;
            assert_eq!((progress.tablets, progress.tablets_done), (count, count));
            assert_eq!(progress.rows_written, 4);
        }
        assert_all_store(&cluster, &keys).await;
        assert!(node.repair_times().iter().all(Option::is_some));
    });
}

#[test]
fn expired_records_go_without_a_repair_and_none_brings_them_back() {
    run(1, async {
        let table = CAPTURED.replace("true", "true, 'ttl': 10");
        let cluster = Cluster::for_repair(InjectedBugs::NONE, 3, &table).await;
        cluster.fill(All).await;
        assert_all_store(&cluster, &all_keys()).await;
        for member in &cluster.members {
            member.machine.sim.clock.jump_wall_micros(3_600_000_000);
            member.node.shared.env.clock.trust_wall();
        }
        // Until the nodes have compared their clocks.
        sleep(5 * SECOND).await;
        assert_eq!(records(cluster.node(1)).await, 0);
        assert_eq!(cluster.node(1).repair_all().await, 0);
    });
}

#[test]
fn the_records_of_a_damaged_block_are_restored() {
    run(1, async {
        let cluster = Cluster::for_repair_on(EngineKind::Memory, CAPTURED).await;
        cluster.fill(All).await;
        let node = cluster.node(2);
        damage::lose(node, damage::keys(Space::FIRST_DYNAMIC, Space::DYNAMIC_END)).await;
        cluster.repair_automatically(1_000_000);
        until("the rows are restored", || !damage::has_losses(node)).await;
        assert_all_store(&cluster, &all_keys()).await;
    });
}

#[test]
fn a_record_that_only_a_healed_node_had_is_delivered() {
    assert_needed(
        node_group0::bugs::DiscardRowsOfHealedReplica,
        async |bugs| {
            let mut cluster = healing::cluster(bugs, "1111", 3, CAPTURED).await;
            let (number, machine) = lone_write(&mut cluster).await;
            cluster.start(number, machine).await;
            healing::await_delivered(&cluster).await;
            cluster.node(1).run(All, LOGGED).await == [0]
        },
    );
}

#[rstest]
fn truncate_and_drop_release_the_log(#[values(false, true)] is_strong: bool) {
    run(1, async {
        let cluster = one_tablet(InjectedBugs::NONE, (3, 3), is_strong).await;
        for statements in [
            &["TRUNCATE k.t"][..],
            &[DISABLE, DROP_LOG, ENABLE],
            &["DROP TABLE k.t", CAPTURED],
        ] {
            cluster.fill(Quorum).await;
            sleep(SECOND).await;
            assert_all_store(&cluster, &all_keys()).await;
            let old = Vec::from_iter(cluster.members.iter().map(log_ranges));
            run_all(cluster.node(1), statements).await;
            for (member, ranges) in cluster.members.iter().zip(&old) {
                await_discarded(member, ranges).await;
            }
            assert_all_store(&cluster, &[]).await;
        }
    });
}

#[rstest]
#[case::kept(&[], 2)]
#[case::replaced(&[DISABLE, DROP_LOG, ENABLE], 1)]
fn a_snapshot_of_group_0_gives_the_log_its_spaces(#[case] missed: &[&str], #[case] times: usize) {
    run(1, async {
        let mut cluster = Cluster::for_repair(InjectedBugs::NONE, 3, TABLE).await;
        // The snapshot must not apply this truncation to the later log.
        run_all(cluster.node(1), &["TRUNCATE k.t", ENABLE]).await;
        cluster.fill(All).await;
        let (_, machine) = cluster.lose(3).await;
        run_all(cluster.node(1), missed).await;
        for number in 0..12 {
            let alter = format!("ALTER TABLE k.t WITH comment = '{number}'");
            cluster.node(1).run(One, &alter).await;
        }
        for member in &cluster.members {
            member.node.shared.group0.snapshot(TIMEOUT).await.unwrap();
        }
        cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        cluster.fill(All).await;
        assert_all_store(&cluster, &filled(times)).await;
    });
}

#[rstest]
#[case::last_replica((3, 1), 1, true)]
#[case::majority((5, 3), 2, true)]
#[case::minority((4, 3), 1, false)]
fn a_removal_begins_a_generation_if_it_takes_a_quorum(
    #[case] (nodes, factor): (u8, usize),
    #[case] lost: usize,
    #[case] is_gap: bool,
    #[values(false, true)] is_strong: bool,
) {
    run(1, async {
        let mut cluster = one_tablet(InjectedBugs::NONE, (nodes, factor), is_strong).await;
        cluster.fill(Quorum).await;
        let (before, mut down) = (generation(cluster.node(1)), BTreeSet::new());
        for _ in 0..lost {
            down.insert(cluster.lose(healing::victim(&cluster)).await.0);
        }
        let node = cluster.node(cluster.leader().await);
        for &host in &down {
            let removal = NodeOperation::Remove {
                host,
                ignore: &down - &BTreeSet::from([host]),
                force: true.into(),
                down: down.clone(),
            };
            node.operate(removal).await.unwrap();
        }
        sleep(5 * SECOND).await;
        messina::recover_tablets(node.node.shared.clone(), true)
            .await
            .unwrap();
        cluster.settle(factor).await;
        assert_eq!(generation(node) > before, is_gap);
    });
}

#[test]
fn the_end_of_a_restore_and_a_loss_of_writes_begin_a_generation() {
    run(1, async {
        let mut cluster = one_tablet(InjectedBugs::NONE, (3, 3), true).await;
        cluster.fill(Quorum).await;
        mark_restoring(cluster.node(1), node_snapshot::Id(1)).await;
        let during = generation(cluster.node(1));
        run_all(cluster.node(1), &["ALTER TABLE k.t WITH comment = ''"]).await;
        let restored = generation(cluster.node(1));
        assert!(restored > during);
        for (numbers, is_lossless) in [(&[3][..], true), (&[2, 3], false)] {
            restart_without_logs(&mut cluster, numbers).await;
            sleep(20 * SECOND).await;
            cluster.settle(3).await;
            assert_eq!(generation(cluster.node(1)) == restored, is_lossless);
        }
    });
}
