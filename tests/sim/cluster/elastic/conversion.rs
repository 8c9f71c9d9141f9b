//! Eventually consistent tables that become strongly consistent.

mod injected_bugs;

use std::cell::Cell;
use std::time::Duration;

use backend_memory::EngineKind;
use cql_protocol::ErrorCode;
use cql_types::Consistency::{All, One, Quorum};
use futures_util::future::join_all;
use node_env::injection::Action;
use node_env::{Clock as _, InjectedBugs, Stopwatch};
use rstest::rstest;
use tokio::time::sleep;

use super::super::Member;
use super::{Cluster, HOLD, SECOND, TABLE, all_keys, until};
use crate::machine::run;

pub(super) const CONVERT: &str = "ALTER TABLE k.t WITH transactional_mode = 'full'";
const VIEW: &str = "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";
const BEFORE_HOLD: &str = "conversion_before_hold";
const BEFORE_FINISH: &str = "conversion_before_finish";

fn is_converted(member: &Member) -> bool {
    member
        .state()
        .schema
        .table("k", "t")
        .unwrap()
        .is_strongly_consistent
}

async fn cells(member: &Member, select: &str) -> Vec<Vec<Option<Vec<u8>>>> {
    let mut client = member.node.connect(0).await.unwrap();
    client.query(select).await.unwrap().cells()
}

/// The state of the conversion and its reason.
async fn conversion(member: &Member) -> String {
    let rows = cells(member, "SELECT state, reason FROM system.table_conversions").await;
    let texts = rows
        .into_iter()
        .flatten()
        .flatten()
        .map(|cell| String::from_utf8(cell).unwrap());
    Vec::from_iter(texts).join(": ")
}

/// What it stores of the partitions 0 to 3, with write times, expiry and tombstones.
async fn stored_rows(member: &Member) -> Vec<Vec<Option<Vec<u8>>>> {
    let select = |key| {
        format!(
            "SELECT mutation_fragment_kind, metadata, value FROM MUTATION_FRAGMENTS(k.t) WHERE p = {key}"
        )
    };
    flush(member).await;
    let mut rows = Vec::new();
    for key in 0..4 {
        rows.extend(cells(member, &select(key)).await);
    }
    rows
}

async fn flush(member: &Member) {
    for shard in &member.node.shared.requests {
        shard.flush().await.unwrap();
    }
}

/// Begins the conversion, and returns the leader when it has reached a point.
async fn convert_until<'c>(cluster: &'c Cluster, point: &str) -> &'c Member {
    let leader = cluster.node(cluster.leader().await);
    leader.inject(point, HOLD);
    tokio::select! {
        biased;
        () = leader.hit(point) => {}
        _ = async { (leader.warnings(CONVERT).await, std::future::pending::<()>().await) } => {}
    }
    leader
}

async fn await_conversion(cluster: &Cluster) {
    until("the table is converted", || {
        cluster.members.iter().all(is_converted)
    })
    .await;
}

fn release(cluster: &Cluster, point: &str) {
    for member in &cluster.members {
        member.node.shared.env.injections.disable(point).unwrap();
    }
}

#[rstest]
fn replicas_get_all_rows_and_tombstones_with_their_times(
    #[values(EngineKind::Memory, EngineKind::Sstable)] engine: EngineKind,
) {
    run(1, async {
        let mut cluster = Cluster::empty(InjectedBugs::NONE);
        cluster.engine = Some(engine);
        let cluster = Cluster::found(cluster, 3, 3, TABLE).await;
        cluster.fill(All).await;
        cluster.set_hint_window(0);
        let alone = [
            "UPDATE k.t USING TIMESTAMP 1234 SET v = 1 WHERE p = 0",
            "UPDATE k.t USING TTL 900 SET v = 2 WHERE p = 1",
            "DELETE FROM k.t WHERE p = 2",
        ];
        for (member, statement) in cluster.members.iter().zip(alone) {
            member.run_alone(&[statement]).await;
        }
        let first = cluster.node(1);
        assert_eq!(first.warnings(CONVERT).await.lines().count(), 1);
        assert_eq!(conversion(first).await, "done");
        for member in &cluster.members {
            assert!(is_converted(member));
            let mut keys = all_keys();
            keys.remove(2);
            assert_eq!(member.keys("k.t").await, keys);
            let time = cells(member, "SELECT writetime(v) FROM k.t WHERE p = 0").await;
            assert_eq!(time, [[Some(1234_i64.to_be_bytes().to_vec())]]);
            let ttl = member.run(One, "SELECT ttl(v) FROM k.t WHERE p = 1").await;
            assert!(matches!(ttl[..], [890..=900]), "{ttl:?}");
        }
        let transaction = "BEGIN TRANSACTION UPDATE k.t SET v += 1 WHERE p = 0; UPDATE k.t SET v = 9 WHERE p = 3; COMMIT TRANSACTION";
        first.run(One, transaction).await;
        assert_eq!(
            first.run(One, "SELECT v FROM k.t WHERE p IN (0, 3)").await,
            [2, 9]
        );
    });
}

/// No request fails, none waits for a second, and none is lost.
#[rstest]
#[case::alone(1, 1, 0)]
#[case::small(3, 3, 0)]
#[case::large(3, 3, 20_000)]
#[case::with_a_spare_node(4, 3, 0)]
fn a_table_with_a_view_and_an_index_is_converted_under_load(
    #[case] nodes: u8,
    #[case] factor: usize,
    #[case] rows: i32,
) {
    run(1, async {
        let cluster = Cluster::new(
            nodes,
            factor,
            "CREATE TABLE k.t (p int PRIMARY KEY, v int, w int)",
        )
        .await;
        let first = cluster.node(1);
        for batch in 0..rows / 500 {
            let inserts = (1..=500)
                .map(|row| format!("INSERT INTO k.t (p) VALUES (-{});", batch * 500 + row));
            let batch = format!(
                "BEGIN UNLOGGED BATCH {} APPLY BATCH",
                String::from_iter(inserts)
            );
            first.run(All, &batch).await;
        }
        for definition in [VIEW, "CREATE INDEX ON k.t (w)"] {
            first.run(One, definition).await;
        }
        let (has_ended, longest) = (Cell::new(false), Cell::new(Duration::ZERO));
        let client = async |kind: i32| {
            let (member, mut written) = (
                &cluster.members[kind as usize % cluster.members.len()],
                Vec::new(),
            );
            while !has_ended.get() {
                let key = 8 * i32::try_from(written.len()).unwrap() + 2 * kind;
                let insert = |key| format!("INSERT INTO k.t (p, v, w) VALUES ({key}, {key}, 1)");
                let (statement, keys) = match kind {
                    0 | 1 => (insert(key), vec![key]),
                    2 => (insert(key) + " IF NOT EXISTS", vec![key]),
                    _ => (
                        format!(
                            "BEGIN BATCH {}; {} APPLY BATCH",
                            insert(key),
                            insert(key + 1)
                        ),
                        vec![key, key + 1],
                    ),
                };
                let watch = Stopwatch::start();
                let mut connection = member.node.connect(0).await.unwrap();
                let parameters =
                    cql_protocol::OutgoingParameters::new(if kind == 0 { One } else { Quorum });
                connection
                    .query_with(&statement, &parameters)
                    .await
                    .unwrap();
                longest.set(longest.get().max(watch.elapsed()));
                written.push(keys);
                sleep(SECOND / 50).await;
            }
            written.concat()
        };
        let converting = async {
            sleep(SECOND).await;
            first.run(One, CONVERT).await;
            await_conversion(&cluster).await;
            sleep(SECOND).await;
            has_ended.set(true);
        };
        let mut keys = tokio::join!(join_all((0..4).map(client)), converting)
            .0
            .concat();
        keys.sort_unstable();
        assert!(longest.get() < SECOND, "a write took {:?}", longest.get());
        assert_eq!(first.run(One, "SELECT p FROM k.by_v").await, keys);
        assert_eq!(first.run(One, "SELECT p FROM k.t WHERE w = 1").await, keys);
        for member in &cluster.members {
            let (state, storage) = (member.state(), &member.node.shared.storage);
            let table = state.schema.table("k", "t").unwrap();
            let index = &table.indexes()[0];
            assert!(index.is_attached() && storage.index_status(table.id, index.number).is_built);
        }
        first.run(One, "UPDATE k.t SET v = -1 WHERE p = 0").await;
        assert_eq!(
            first
                .run(One, "SELECT v FROM k.by_v WHERE v IN (-1, 0)")
                .await,
            [-1]
        );
    });
}

#[test]
fn counters_keep_their_totals() {
    run(1, async {
        let cluster = Cluster::new(3, 3, "CREATE TABLE k.t (p int PRIMARY KEY, n counter)").await;
        const ADD: &str = "UPDATE k.t SET n = n + 1 WHERE p = 0";
        cluster.set_hint_window(0);
        for member in &cluster.members {
            member.run_alone(&[ADD]).await;
        }
        cluster.node(1).run(One, CONVERT).await;
        for member in &cluster.members {
            member.run(One, ADD).await;
        }
        let total = cells(cluster.node(2), "SELECT n FROM k.t").await;
        assert_eq!(total, [[Some(6_i64.to_be_bytes().to_vec())]]);
    });
}

#[test]
fn it_names_the_node_that_it_waits_for_and_refuses_transactions_meanwhile() {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        let (_, machine) = cluster.lose(3).await;
        cluster.fill(Quorum).await;
        let first = cluster.node(1);
        let warnings = first.warnings(CONVERT).await;
        assert!(warnings.contains("127.0.0.3 is down"), "{warnings}");
        assert!(
            conversion(cluster.node(2))
                .await
                .starts_with("waiting: 127.0.0.3 is down")
        );
        for statement in [
            "BEGIN TRANSACTION UPDATE k.t SET v = 1 WHERE p = 0; COMMIT TRANSACTION",
            "CREATE UNIQUE INDEX ON k.t (v)",
        ] {
            let error = first.request(One, statement).await.unwrap_err();
            assert!(
                error.to_string().contains("until its conversion has ended"),
                "{error}"
            );
        }
        cluster.start(3, machine).await;
        await_conversion(&cluster).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[rstest]
fn it_goes_on_after_crashes(
    #[values(BEFORE_HOLD, BEFORE_FINISH)] point: &str,
    #[values(false, true)] kills_all: bool,
) {
    run(1, async {
        let mut cluster = Cluster::new(3, 3, TABLE).await;
        cluster.fill(One).await;
        let leader = convert_until(&cluster, point).await.number;
        let mut machines = Vec::new();
        for number in (1..=3).filter(|number| kills_all || *number == leader) {
            machines.push((number, cluster.kill(number).await));
        }
        if !kills_all {
            // The next leader releases the writes, although it cannot go on.
            sleep(10 * SECOND).await;
            cluster.members[0].insert(Quorum, "k.t", 0).await.unwrap();
        }
        let starting = machines
            .into_iter()
            .map(|(number, machine)| Member::start(number, machine));
        cluster.members.extend(join_all(starting).await);
        await_conversion(&cluster).await;
        sleep(5 * SECOND).await;
        cluster.assert_all_have(&all_keys()).await;
    });
}

#[test]
fn a_coordinator_that_backs_off_ends_the_hold_of_a_former_leader() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        let leader = cluster.node(cluster.leader().await);
        leader.inject(BEFORE_HOLD, Action::Fail);
        leader.run(One, CONVERT).await;
        // By then the coordinator pauses for 30 s.
        sleep(35 * SECOND).await;
        let id = leader.state().schema.table("k", "t").unwrap().id;
        let hold = node_group0::ConversionStep::Hold(7, node_cluster::ConversionStage::Draining);
        leader.node.shared.group0.convert(id, hold).await.unwrap();
        leader.insert(Quorum, "k.t", 0).await.unwrap();
    });
}

#[rstest]
fn it_can_be_cancelled_and_begun_again(#[values(BEFORE_HOLD, BEFORE_FINISH)] point: &str) {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        cluster.node(1).run(One, "CREATE INDEX ON k.t (v)").await;
        let leader = convert_until(&cluster, point).await;
        leader
            .run(One, "ALTER TABLE k.t WITH transactional_mode = 'off'")
            .await;
        leader
            .run(All, "UPDATE k.t USING TIMESTAMP 5 SET v = 7 WHERE p = 3")
            .await;
        release(&cluster, point);
        sleep(5 * SECOND).await;
        assert!(!is_converted(leader) && !leader.state().tablets.has_conversions());
        assert_eq!(conversion(leader).await, "");
        let warnings = leader.warnings(CONVERT).await;
        assert!(warnings.contains("USING TIMESTAMP"), "{warnings}");
        await_conversion(&cluster).await;
        assert_eq!(leader.run(One, "SELECT p FROM k.t WHERE v = 7").await, [3]);
    });
}

#[rstest]
#[case::row("INSERT INTO k.t (p, c) VALUES (0, 0) USING TIMESTAMP {}")]
#[case::static_row("INSERT INTO k.t (p, s) VALUES (0, 0) USING TIMESTAMP {}")]
#[case::row_deletion("DELETE FROM k.t USING TIMESTAMP {} WHERE p = 0 AND c = 0")]
#[case::range_deletion("DELETE FROM k.t USING TIMESTAMP {} WHERE p = 0 AND c > 0")]
#[case::partition_deletion("DELETE FROM k.t USING TIMESTAMP {} WHERE p = 0")]
fn a_write_time_in_the_future_is_refused(
    #[case] write: &str,
    #[values(false, true)] is_late: bool,
) {
    run(1, async {
        let cluster = Cluster::new(
            3,
            3,
            "CREATE TABLE k.t (p int, c int, s int STATIC, PRIMARY KEY (p, c))",
        )
        .await;
        let member = cluster.node(2);
        let tomorrow = member.machine.sim.clock.wall_micros() + 86_400_000_000;
        let write = write.replace("{}", &tomorrow.to_string());
        cluster.set_hint_window(0);
        if is_late {
            convert_until(&cluster, BEFORE_HOLD).await;
            member.run_alone(&[&write]).await;
            release(&cluster, BEFORE_HOLD);
            sleep(SECOND).await;
        } else {
            // No repair has to copy it, so only their reads can find it.
            member.run(All, &write).await;
            let error = member.request(One, CONVERT).await.unwrap_err();
            assert_eq!(error.code(), Some(ErrorCode::Invalid));
            assert!(
                error
                    .to_string()
                    .contains("s in the future among the tokens"),
                "{error}"
            );
        }
        let (state, node) = (conversion(member).await, if is_late { "2" } else { "" });
        assert!(
            state.starts_with(&format!("failed: 127.0.0.{node}"))
                && state.contains("has a write time"),
            "{state}"
        );
        assert!(
            !member
                .state()
                .schema
                .table("k", "t")
                .unwrap()
                .is_converting()
        );
        member
            .run(
                All,
                "INSERT INTO k.t (p, c) VALUES (1, 1) USING TIMESTAMP 1",
            )
            .await;
    });
}

#[test]
fn a_node_that_misses_the_end_serves_no_stale_read() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        let leader = convert_until(&cluster, BEFORE_FINISH).await;
        let behind = cluster.node(1 + leader.number % 3);
        behind.inject("rpc_receive_group0", Action::Fail);
        release(&cluster, BEFORE_FINISH);
        until("the leader has converted it", || is_converted(leader)).await;
        leader
            .run(One, "INSERT INTO k.t (p) VALUES (0) USING TIMEOUT 30s")
            .await;
        let error = behind.request(One, "SELECT p FROM k.t").await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::Overloaded));
        behind.end_injections();
        await_conversion(&cluster).await;
        assert_eq!(behind.keys("k.t").await, [0]);
    });
}

#[test]
fn it_waits_for_hints_and_for_the_checks_of_views() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        let member = cluster.node(2);
        member.run(One, VIEW).await;
        cluster.stop_hints();
        member.run_alone(&["INSERT INTO k.t (p) VALUES (0)"]).await;
        member.run(One, CONVERT).await;
        sleep(10 * SECOND).await;
        assert!(
            conversion(member)
                .await
                .starts_with("waiting: 127.0.0.2 has hints")
        );
        member.inject("view_check_compare", HOLD);
        let losses = &member.node.shards[0].replica.view_backlog().losses;
        losses.note(None, node_replica::LossCause::TooLarge);
        sleep(SECOND).await;
        release(&cluster, "rpc_send_hints");
        let reason = || {
            let state = member.state();
            let id = state.schema.table("k", "t").unwrap().id;
            state
                .conversion(id)
                .unwrap()
                .reason
                .clone()
                .unwrap_or_default()
        };
        until("it waits for the check", || {
            reason().contains("check a view")
        })
        .await;
        release(&cluster, "view_check_compare");
        await_conversion(&cluster).await;
    });
}

#[test]
fn it_says_that_it_waits_for_its_turn() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        let member = cluster.node(1);
        member.inject(BEFORE_HOLD, HOLD);
        let others = (0..8).map(|number| {
            let table = format!("k.u{number}");
            format!(
                "CREATE TABLE {table} (p int PRIMARY KEY); {};",
                CONVERT.replace("k.t", &table)
            )
        });
        let batch = format!(
            "BEGIN SCHEMA BATCH {} APPLY BATCH",
            String::from_iter(others)
        );
        member.run(One, &batch).await;
        let warnings = member.warnings(CONVERT).await;
        assert!(
            warnings.contains("8 other tables are being converted"),
            "{warnings}"
        );
        release(&cluster, BEFORE_HOLD);
        await_conversion(&cluster).await;
    });
}

#[test]
fn it_says_that_it_holds_requests() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        let state = conversion(convert_until(&cluster, BEFORE_FINISH).await).await;
        assert!(
            state.starts_with("waiting: it holds the requests"),
            "{state}"
        );
    });
}

#[test]
fn it_warns_of_batches_with_another_table() {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        let member = cluster.node(1);
        member.run(One, "CREATE TABLE k.u LIKE k.t").await;
        let batch = "BEGIN BATCH INSERT INTO k.t (p) VALUES (0); INSERT INTO k.u (p) VALUES (0) APPLY BATCH";
        member.run(One, batch).await;
        let warnings = member.warnings(CONVERT).await;
        assert!(warnings.contains("to this table and to k.u"), "{warnings}");
        assert_eq!(member.warnings(&CONVERT.replace("k.t", "k.u")).await, "");
        member.run(One, batch).await;
    });
}

#[test]
fn it_warns_of_two_replicas() {
    run(1, async {
        let cluster = Cluster::new(2, 2, TABLE).await;
        let warnings = cluster.node(1).warnings(CONVERT).await;
        assert!(warnings.contains("has two replicas"), "{warnings}");
    });
}
