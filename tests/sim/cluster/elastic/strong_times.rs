//! Every write time of a strongly consistent tablet is covered by its Raft log, however it has arrived.

use cql_types::Consistency::{One, Quorum};
use cql_types::ShardId;
use messina_sim::tablets;
use node_env::injection::Action;
use node_env::{Clock as _, InjectedBugs};
use node_rpc::Peers;
use node_snapshot::{
    Chunk, ColumnMap, Exported, FullReplicas, Id, LimitedRequest, Limits, Manifest, Message, Names,
    Step, StepError, Take, route,
};
use tokio::time::sleep;

use super::super::Member;
use super::injected_bugs::assert_needed;
use super::restore_records::mark_restoring;
use super::strong::{strong_with, too_many_deletes};
use super::{Cluster, HOLD, SECOND, all_keys, move_tablet, replication};
use crate::machine::run;

const HOUR: i64 = 3_600_000_000;

/// A difference that the cluster tolerates.
pub(super) const SKEW: i64 = 8_000_000;

/// The encoded response to a step of a backup or restore.
async fn backup_step(member: &Member, step: Step, chunks: &[Chunk]) -> bytes::Bytes {
    // As the command does, it goes on without the nodes that are down.
    let limits = Limits {
        full: None,
        stores_no_plaintext: true,
        awaits_rebuilds: true,
        stall_seconds: None,
        without: (member.node.shared.liveness.down.load().iter())
            .map(|host| host.0.into())
            .collect(),
    };
    limited_step(member, step, chunks, limits).await
}

async fn limited_step(
    member: &Member,
    step: Step,
    chunks: &[Chunk],
    limits: Limits,
) -> bytes::Bytes {
    let (shared, hosts) = (&member.node.shared, Vec::new());
    let peers = Peers::new(shared.endpoint.clone(), ShardId(0));
    let request = Message::encode(
        &LimitedRequest {
            hosts,
            step,
            limits,
        },
        chunks,
    );
    route(shared.backups(), &peers, request).await
}

/// The result in such a response, and its chunks.
macro_rules! decode {
    ($value:ty, $response:expr) => {{
        let message = Message::<Result<$value, StepError>>::decode($response).unwrap();
        (message.value.unwrap(), message.chunks)
    }};
}

/// Opens `k.t` for a restore of all keys with the value 0, at a time that is so many microseconds ahead. Returns the imports.
async fn begin_restore(cluster: &Cluster, ahead: i64) -> Vec<(Step, Vec<Chunk>)> {
    let (node, id) = (cluster.node(1), Id::checksum(b""));
    for statement in [
        format!("CREATE KEYSPACE e WITH {}", replication(3)),
        "CREATE TABLE e.t (p int PRIMARY KEY, v int)".to_owned(),
    ] {
        node.run(One, &statement).await;
    }
    mark_restoring(node, id).await;
    let time = node.machine.sim.clock.wall_micros() + ahead;
    for key in all_keys() {
        let insert = format!("INSERT INTO e.t (p, v) VALUES ({key}, 0) USING TIMESTAMP {time}");
        node.run(Quorum, &insert).await;
    }
    sleep(SECOND).await;
    let take = Step::Take(Take {
        tag: "saved".to_owned(),
        names: Names(vec!["e".to_owned()]),
        ttl: 0,
        skip_flush: false,
    });
    let (manifest, _) = decode!(Manifest, backup_step(node, take, &[]).await);
    let (saved, state) = (&manifest.catalog.tables[0], node.state());
    let table = state.schema.table("k", "t").unwrap().id;
    let mut imports = Vec::new();
    for range in &saved.ranges {
        let export = Step::Export {
            host: range.host,
            tag: manifest.tag.clone(),
            table: saved.id,
            first: range.first,
            cursor: None,
            known: Some(Vec::new()),
        };
        let (_, chunks) = decode!(Exported, backup_step(node, export, &[]).await);
        let import = Step::Import {
            table: table.0.into(),
            truncation: state.truncation(table).0,
            restore: id,
            columns: ColumnMap::new(saved, saved).unwrap(),
            placement: None,
        };
        imports.push((import, chunks));
    }
    imports
}

/// Imports the rows of [`begin_restore`], and leaves the restore open.
pub(super) async fn import_rows(cluster: &Cluster, ahead: i64) {
    for (import, chunks) in begin_restore(cluster, ahead).await {
        decode!((), backup_step(cluster.node(1), import, &chunks).await);
    }
}

/// Restores all keys with the value 0 into `k.t`, at a time that is so many microseconds ahead.
pub(super) async fn restore_rows(cluster: &Cluster, ahead: i64) {
    let node = cluster.node(1);
    import_rows(cluster, ahead).await;
    node.run(One, "ALTER TABLE k.t WITH comment = ''").await;
    assert_eq!(node.run(Quorum, "SELECT p FROM k.t").await, all_keys());
}

async fn restart_with_clock(cluster: &mut Cluster, number: u8, jump: i64, bugs: InjectedBugs) {
    let mut machine = cluster.kill(number).await;
    machine.sim.clock.jump_wall_micros(jump);
    machine.bugs = bugs;
    cluster.start(number, machine).await;
    sleep(3 * SECOND).await;
}

/// Whether an acknowledged update of each key is visible.
async fn keeps_updates(cluster: &Cluster) -> bool {
    let node = cluster.node(1);
    for key in all_keys() {
        node.run(One, &format!("UPDATE k.t SET v = 1 WHERE p = {key}"))
            .await;
    }
    node.run(Quorum, "SELECT v FROM k.t").await == vec![1; all_keys().len()]
}

/// Lets the groups find their leaders.
async fn wake_groups(cluster: &Cluster) {
    for _ in 0..8 {
        let _may_lack_leader = cluster.node(1).request(Quorum, "SELECT p FROM k.t").await;
        sleep(SECOND).await;
    }
}

#[test]
fn writes_follow_restored_rows_that_are_ahead_of_the_clocks() {
    assert_needed(node_strong::bugs::ImportOutsideTabletLog, async |bugs| {
        let cluster = strong_with(bugs, 3, 3, 2).await;
        restore_rows(&cluster, SKEW).await;
        keeps_updates(&cluster).await
    });
}

#[test]
fn an_outvoted_leader_writes_above_restored_rows() {
    assert_needed(node_strong::bugs::ImportOutsideTabletLog, async |bugs| {
        // A sole replica cannot make way for another.
        let mut cluster = strong_with(bugs, 3, 1, 8).await;
        restore_rows(&cluster, 0).await;
        restart_with_clock(&mut cluster, 3, HOUR, bugs).await;
        keeps_updates(&cluster).await
    });
}

#[test]
fn an_outvoted_leader_writes_above_rows_that_an_older_release_has_restored() {
    run(1, async {
        let older = InjectedBugs::only(node_strong::bugs::ImportOutsideTabletLog);
        let mut cluster = strong_with(older, 3, 1, 8).await;
        restore_rows(&cluster, 0).await;
        restart_with_clock(&mut cluster, 3, HOUR, InjectedBugs::NONE).await;
        assert!(keeps_updates(&cluster).await);
    });
}

#[test]
fn an_outvoted_node_leads_no_tablet_until_its_clock_is_right() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 4).await;
        let led = |cluster: &Cluster| cluster.node(3).node.shared.strong.led_groups();
        restart_with_clock(&mut cluster, 3, HOUR, InjectedBugs::NONE).await;
        wake_groups(&cluster).await;
        assert_eq!(led(&cluster), 0);
        assert!(keeps_updates(&cluster).await);
        sleep(5 * SECOND).await;
        for member in &cluster.members {
            assert_eq!(member.node.shared.strong.awake_groups(), 0);
        }

        restart_with_clock(&mut cluster, 3, -HOUR, InjectedBugs::NONE).await;
        wake_groups(&cluster).await;
        let groups = tablets::tablets(&cluster.node(1).state()).len() as u64;
        assert!(led(&cluster) >= groups / 3);
    });
}

#[test]
fn a_replica_that_is_down_during_a_restore_returns_with_the_rows() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 2).await;
        let (_, machine) = cluster.lose(3).await;
        restore_rows(&cluster, 0).await;
        cluster.start(3, machine).await;
        // It leads none of its old groups, and passes no barrier in them.
        let early = cluster.node(3).request(Quorum, "SELECT p FROM k.t").await;
        assert!(
            early.as_ref().ok().is_none_or(|keys| *keys == all_keys()),
            "{early:?}"
        );
        sleep(5 * SECOND).await;
        cluster.settle(3).await;
        cluster.lose(2).await;
        wake_groups(&cluster).await;
        assert_eq!(cluster.node(3).keys("k.t").await, all_keys());
        assert!(keeps_updates(&cluster).await);
    });
}

#[test]
fn the_replay_of_a_batch_overwrites_no_later_write() {
    assert_needed(
        node_coordinator::bugs::BatchTimeOutsideTabletLog,
        async |bugs| {
            let mut cluster = strong_with(bugs, 3, 3, 2).await;
            restart_with_clock(&mut cluster, 3, SKEW, bugs).await;
            wake_groups(&cluster).await;
            let (node, ahead) = (cluster.node(1), cluster.node(3));
            ahead.inject("batch_logged", Action::Fail);
            let inserts = all_keys()
                .into_iter()
                .map(|key| format!("INSERT INTO k.t (p, v) VALUES ({key}, 0);"));
            let batch = format!(
                "BEGIN BATCH {} {} APPLY BATCH",
                String::from_iter(inserts),
                too_many_deletes()
            );
            ahead.request(One, &batch).await.unwrap_err();
            let mut expected = vec![0];
            for key in all_keys().into_iter().skip(1) {
                node.run(One, &format!("UPDATE k.t SET v = 1 WHERE p = {key}"))
                    .await;
                expected.push(1);
            }
            for _ in 0..30 {
                sleep(5 * SECOND).await;
                if node.run(Quorum, "SELECT v FROM k.t WHERE p = 0").await == [0] {
                    sleep(SECOND).await;
                    return node.run(Quorum, "SELECT v FROM k.t").await == expected;
                }
            }
            panic!("the batch was not replayed");
        },
    );
}

#[test]
fn a_replica_that_moves_away_and_back_during_an_import_has_the_rows() {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 2, 1).await;
        cluster.stop_balancer().await;
        let (replicas, others) = cluster.replicas(0);
        let (early, late, router) = (replicas[0], replicas[1], others[0]);
        let imports = begin_restore(&cluster, 0).await;
        let step = imports[0].0.clone();
        let chunks = Vec::from_iter(imports.into_iter().flat_map(|(_, chunks)| chunks));
        let import = async || {
            let response = backup_step(router, step.clone(), &chunks).await;
            let message = Message::<Result<(), StepError>>::decode(response).unwrap();
            message.value
        };
        late.inject("rpc_receive_backup", HOLD);
        let moves = async {
            sleep(SECOND).await;
            move_tablet(0, early, router).await;
            move_tablet(0, router, early).await;
            let injections = &late.node.shared.env.injections;
            injections.disable("rpc_receive_backup").unwrap();
        };
        // The command repeats a step that fails.
        if tokio::join!(import(), moves).0.is_err() {
            import().await.unwrap();
        }
        for replica in replicas {
            assert_eq!(replica.run(Quorum, "SELECT p FROM k.t").await, all_keys());
        }
    });
}

#[rstest::rstest]
fn a_node_that_was_full_loses_its_replica_only_if_it_still_is(
    #[values(false, true)] is_full: bool,
) {
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 1).await;
        cluster.stop_balancer().await;
        let (router, node) = (cluster.node(1), cluster.node(2));
        let imports = begin_restore(&cluster, 0).await;
        if is_full {
            let files = &node.machine.sim.files;
            files.set_quota(Some(files.used()));
        }
        let full = vec![Id::from(node.host().0)];
        let limits = Limits {
            full: Some(full.clone()),
            stores_no_plaintext: true,
            awaits_rebuilds: true,
            stall_seconds: None,
            without: full,
        };
        let member = || {
            let state = router.state();
            let table = state.schema.table("k", "t").unwrap().id;
            let tablet = &state.tablets.get(table).unwrap().tablets()[0];
            tablet.raft_group.as_ref().unwrap().member(node.host())
        };
        let (before, mut retries) = (member(), 0);
        for (import, chunks) in imports {
            loop {
                let response = limited_step(router, import.clone(), &chunks, limits.clone()).await;
                let message = Message::<Result<FullReplicas, StepError>>::decode(response).unwrap();
                match message.value {
                    // The command repeats a step that a rebuild has disturbed.
                    Err(StepError::Transient(_)) if retries < 5 => retries += 1,
                    result => {
                        assert_eq!(result.unwrap(), None);
                        break;
                    }
                }
                sleep(SECOND).await;
            }
        }
        assert_eq!(member() != before, is_full);
        for replica in cluster.replicas(0).0 {
            assert_eq!(replica.run(Quorum, "SELECT p FROM k.t").await, all_keys());
        }
    });
}
