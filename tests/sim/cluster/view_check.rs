//! A view check finds and repairs what single replicas lack or have too much, and reports nothing else.

mod lost_writes;
mod rounds;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    CellRef, Liveness, Mutation, PartitionUpdate, RowBuilder, ViewUpdater, ViewUpdates,
};
use cql_schema::Table;
use cql_types::Consistency::{All, One, Quorum};
use cql_types::{PartitionKey, WriteTime, encode_clustering};
use futures_util::future::join_all;
use node_api::{TaskState, ViewCheckResult};
use node_env::files::Crash;
use node_env::injection::Action;
use node_env::{Deadline, InjectedBugs, Rng as _, SeededRng};
use node_rpc::simulation::SimLink;
use node_storage::{LogOptions, SyncMode, WriteBatch};
use rstest::rstest;
use tokio::time::sleep;

use super::{Member, NODES, address, cluster_with, nodes_of};
use crate::machine::{Machine, run};

pub(super) const DEFINITIONS: [&str; 5] = [
    "CREATE TABLE k.t (p int, c int, v int, w int, s set<int>, PRIMARY KEY (p, c))",
    "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t \
     WHERE v IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (v, p, c)",
    "CREATE MATERIALIZED VIEW k.by_c AS SELECT p, c, w FROM k.t \
     WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p)",
    "CREATE INDEX t_v ON k.t (v)",
    "CREATE INDEX t_s ON k.t (s)",
];

const VIEWS: [&str; 4] = ["by_v", "by_c", "t_v", "t_s"];

const COMPARE: &str = "view_check_compare";

const SECOND: Duration = Duration::from_secs(1);

async fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Deadline::after(600 * SECOND);
    while !holds() {
        assert!(!deadline.has_passed(), "timed out waiting until {what}");
        sleep(SECOND / 10).await;
    }
}

/// Any node may be the one that checks a row.
fn inject_all(members: &[Member], point: &str, action: Action) {
    for member in members {
        member.inject(point, action);
    }
}

fn hits(member: &Member, point: &str) -> u64 {
    member.node.shared.env.injections.state(point).unwrap().hits
}

pub(super) async fn await_builds(members: &[Member]) {
    let has_built = |member: &Member| {
        let state = member.node.shared.published.load();
        let mut views = state.schema.tables().filter(|table| table.view.is_some());
        views.all(|view| state.is_view_built(view.id))
    };
    until("the views are built", || members.iter().all(has_built)).await;
}

async fn start(nodes: u8, seed: u64, change: impl Fn(u8, &mut Machine)) -> Vec<Member> {
    let (_, members) = cluster_with(nodes, seed, &DEFINITIONS, change).await;
    await_builds(&members).await;
    members
}

async fn check(member: &Member, view: &str, repair: bool) -> ViewCheckResult {
    let result = messina::check_view(&member.node.shared, "k", view, repair).await;
    result.unwrap_or_else(|error| panic!("{view}: {error}"))
}

/// Missing, surplus and different rows.
fn differences(result: ViewCheckResult) -> [u64; 3] {
    [result.missing, result.surplus, result.different]
}

pub(super) async fn assert_agree(member: &Member) {
    for view in VIEWS {
        assert_eq!(
            differences(check(member, view, false).await),
            [0; 3],
            "{view}"
        );
    }
}

fn base(member: &Member) -> Arc<Table> {
    let state = member.node.shared.published.load();
    Arc::clone(state.schema.table("k", "t").unwrap())
}

/// A write of `k.t` at a time: an INSERT if that is 1. The value of `s` is an element to add.
fn write(member: &Member, (p, c): (i32, i32), time: i64, cells: &[(&str, i32)]) -> Mutation {
    let (table, at) = (base(member), WriteTime(time));
    let mut clustering = Vec::new();
    encode_clustering(
        table.clustering_types(),
        &[&c.to_be_bytes()],
        &mut clustering,
    )
    .unwrap();
    let mut row = RowBuilder::new();
    if time == 1 {
        row.liveness(Liveness::non_expiring(at));
    }
    let mut row = row.finish();
    for (name, value) in cells {
        let (column, value) = (table.column(name).unwrap(), value.to_be_bytes());
        let mut cell = RowBuilder::new();
        if *name == "s" {
            cell.element(column.number, &value, CellRef::live(at, &[]));
        } else {
            cell.set(column.number, at, &value);
        }
        row = row.merged(&cell.finish());
    }
    let key = PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap();
    Mutation::new(&table, key, PartitionUpdate::of_row(clustering.into(), row))
}

fn insert(member: &Member, p: i32, c: i32) -> Mutation {
    write(member, (p, c), 1, &[("v", p % 7), ("w", c), ("s", c % 3)])
}

/// Stores a mutation past the write path, on so many of its replicas.
pub(super) async fn store(members: &[Member], mutation: &Mutation, replicas: usize) {
    let places = members.iter().filter_map(|member| {
        let state = member.node.shared.published.load();
        let shard = state.owner(mutation.table, mutation.token)?;
        let space = state.space(mutation.table, mutation.token)?;
        let mut all = member.node.shards.iter().map(|one| &one.replica);
        Some((all.nth(shard.0 as usize)?.store(), space))
    });
    for (store, space) in places.take(replicas) {
        store.admit(mutation.encoded_len()).await.unwrap();
        let position = store
            .apply(WriteBatch::of(space, mutation.clone()))
            .unwrap();
        store.durable(position).await.unwrap();
    }
}

/// Gives a write to so many base replicas, and its updates to so many replicas of each view. `old` is what it overwrites.
async fn plant(
    members: &[Member],
    write: &Mutation,
    old: Option<&Mutation>,
    (base_replicas, view_replicas): (usize, usize),
) {
    store(members, write, base_replicas).await;
    let shared = &members[0].node.shared;
    let (state, base) = (shared.published.load(), base(&members[0]));
    let stored = old.map(|old| old.update.clone()).unwrap_or_default();
    let mut out = ViewUpdates::default();
    for view in state.schema.views_of(&base) {
        let updater = ViewUpdater::new(Arc::clone(&base), Arc::clone(view)).unwrap();
        updater.derive(write, &stored, shared.env.clock.expiry_seconds(), &mut out);
    }
    for update in out.updates {
        store(members, &update.mutation, view_replicas).await;
    }
}

/// One row that a replica of each view lacks, and one that it has too much.
pub(super) async fn plant_two(members: &[Member]) {
    plant(members, &insert(&members[0], 1, 1), None, (3, 1)).await;
    plant(members, &insert(&members[0], 2, 2), None, (0, 2)).await;
}

/// Waits until the nodes have ended an automatic check of each view, and returns how many rows they have repaired.
pub(super) async fn await_automatic_checks(members: &[Member]) -> u64 {
    let checks = || members.iter().map(|member| &member.node.shared.view_checks);
    until("the automatic checks have ended", || {
        let tasks = Vec::from_iter(checks().flat_map(|checks| checks.list()));
        let is_done = |view| {
            tasks
                .iter()
                .any(|task| task.table == view && task.state == TaskState::Done)
        };
        VIEWS.into_iter().all(is_done) && tasks.iter().all(|task| task.state != TaskState::Running)
    })
    .await;
    checks().map(|checks| checks.counters.repaired.get()).sum()
}

#[test]
fn prune_deletes_the_surplus_rows_of_the_partitions_that_it_names() {
    run(1, async {
        let members = start(NODES, 1, |_, _| {}).await;
        let first = &members[0];
        // The partition of `by_v` is `p`.
        plant(&members, &insert(first, 0, 0), None, (3, 1)).await;
        plant(&members, &insert(first, 1, 1), None, (3, 3)).await;
        for p in 1..=4 {
            plant(&members, &insert(first, p, 0), None, (0, 2)).await;
        }
        for (partitions, surplus) in [
            (" WHERE v IN (1, 6)", 3),
            (" WHERE token(v) > token(2) AND token(v) < token(2)", 3),
            (" WHERE token(v) >= token(2) AND token(v) <= token(2)", 2),
            (" USING TIMEOUT 1m", 0),
        ] {
            let statement = format!("PRUNE MATERIALIZED VIEW k.by_v{partitions}");
            first.request(One, &statement).await.unwrap();
            assert_eq!(
                differences(check(first, "by_v", false).await),
                [1, surplus, 0],
                "{statement}"
            );
        }
        for (statement, message) in [
            ("k.t", "not a materialized view"),
            ("k.by_v WHERE v = 1 AND p = 1", "whole partitions"),
            ("k.by_v WHERE w = 1", "whole partitions"),
            ("k.by_v WHERE v > 1", "whole partitions"),
            ("k.by_v WHERE v = ?", "Bind variables"),
            ("k.by_v USING TIMEOUT 1ms", "timed out"),
        ] {
            let error = first
                .request(One, &format!("PRUNE MATERIALIZED VIEW {statement}"))
                .await
                .unwrap_err();
            assert!(error.to_string().contains(message), "{statement}: {error}");
        }
    });
}

#[test]
fn planted_differences_are_found_and_repaired() {
    for seed in crate::seeds(2) {
        run(seed, async {
            let members = start(nodes_of(seed), seed, |_, _| {}).await;
            let first = &members[0];
            // More than a page of one partition, and many small ones.
            for (p, c) in (0..300).map(|c| (0, c)).chain((1..40).map(|p| (p, 0))) {
                plant(&members, &insert(first, p, c), None, (3, 3)).await;
            }
            assert_agree(first).await;

            plant(&members, &insert(first, 0, 300), None, (3, 2)).await;
            plant(&members, &insert(first, 50, 0), None, (0, 1)).await;
            for (p, cell, replicas) in [(1, "w", (3, 2)), (2, "v", (3, 2)), (3, "s", (0, 1))] {
                let (old, new) = (insert(first, p, 0), write(first, (p, 0), 2, &[(cell, 99)]));
                plant(&members, &new, Some(&old), replicas).await;
            }
            let planted = [[2, 2, 2], [1, 1, 3], [2, 2, 0], [1, 2, 0]];
            for (view, planted) in VIEWS.into_iter().zip(planted) {
                let found = check(first, view, false).await;
                assert_eq!((differences(found), found.repaired), (planted, 0), "{view}");
                assert_eq!(found.base_rows, 340, "{view}");
                let repaired = check(&members[1], view, true).await;
                assert_eq!(
                    (differences(repaired), repaired.unrepaired()),
                    (planted, 0),
                    "{view}"
                );
                let after = check(&members[2], view, false).await;
                assert_eq!(
                    (differences(after), after.view_rows),
                    ([0; 3], 340),
                    "{view}"
                );
            }
            for (columns, view) in [("p, c, v, w", "by_v"), ("p, c, w", "by_c")] {
                let select = |table| format!("SELECT {columns} FROM k.{table}");
                let rows = first.request(All, &select("t")).await.unwrap();
                for member in &members {
                    assert_eq!(member.request(One, &select(view)).await.unwrap(), rows);
                }
            }
        });
    }
}

#[test]
fn long_rows_are_checked_and_too_long_keys_are_counted() {
    run(1, async {
        let large = |_, machine: &mut Machine| {
            machine.options.storage.log = LogOptions::with_segments(1 << 20);
            machine.options.storage.part_bytes = node_storage::PART_BYTES;
        };
        let table = "CREATE TABLE k.l (p int PRIMARY KEY, v text)";
        let (_network, members) = cluster_with(NODES, 1, &[table], large).await;
        let first = &members[0];
        for p in 0..40 {
            let value = "x".repeat(if p == 0 { 70_000 } else { 30_000 });
            let insert = format!("INSERT INTO k.l (p, v) VALUES ({p}, '{value}')");
            first.request(All, &insert).await.unwrap();
        }
        let view = "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.l \
                    WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";
        first.request(One, view).await.unwrap();
        sleep(SECOND).await;
        await_builds(&members).await;
        let expected = ViewCheckResult {
            base_rows: 40,
            view_rows: 39,
            skipped: 1,
            ..ViewCheckResult::default()
        };
        assert_eq!(check(first, "by_v", true).await, expected);
    });
}

#[test]
fn nothing_is_reported_under_concurrent_writes() {
    for seed in crate::seeds(2) {
        run(seed, async {
            let few_tablets = [
                "DROP KEYSPACE k",
                "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} \
                 AND tablets = {'initial': 2}",
            ];
            let definitions = [&few_tablets[..], &DEFINITIONS].concat();
            let tiny_parts = |number, machine: &mut Machine| {
                if number == 1 {
                    machine.options.storage.part_bytes = 9;
                }
            };
            let (network, members) = cluster_with(NODES, seed, &definitions, tiny_parts).await;
            await_builds(&members).await;
            for (from, to) in (1..=NODES).flat_map(|from| (1..=NODES).map(move |to| (from, to))) {
                let delay = SECOND / 1_000..SECOND / 10;
                network.set_link(
                    address(from),
                    address(to),
                    SimLink {
                        is_cut: false,
                        delay,
                    },
                );
            }
            inject_all(&members, COMPARE, Action::Delay(SECOND / 10));
            let is_done = Cell::new(false);
            let writers = members.iter().map(async |member| {
                let mut rng = SeededRng::new(seed).fork(&format!("writer {}", member.number));
                while !is_done.get() {
                    let [p, c, n] = [3, 2, 4].map(|count| rng.below(count));
                    let row = format!("WHERE p = {p} AND c = {c}");
                    let statement = match rng.below(8) {
                        0 => format!("DELETE FROM k.t {row}"),
                        1 => format!("DELETE FROM k.t WHERE p = {p}"),
                        2 => format!("UPDATE k.t USING TTL 2 SET v = {n}, s = s + {{{n}}} {row}"),
                        3 => format!("UPDATE k.t SET w = {n}, s = s - {{{n}}} {row}"),
                        4 => format!("UPDATE k.t SET v = {n} {row}"),
                        _ => format!(
                            "INSERT INTO k.t (p, c, v, w, s) VALUES ({p}, {c}, {n}, {n}, {{{n}}})"
                        ),
                    };
                    member.request(Quorum, &statement).await.unwrap();
                }
            });
            let checks = async {
                sleep(2 * SECOND).await;
                for view in VIEWS {
                    let result = check(&members[0], view, true).await;
                    assert_eq!(differences(result), [0; 3], "{view}, seed {seed}");
                }
                is_done.set(true);
            };
            let flushes = async {
                while !is_done.get() {
                    sleep(SECOND).await;
                    members[0].node.purge().await.unwrap();
                }
            };
            tokio::join!(join_all(writers), checks, flushes);
            let has_compared = |member| hits(member, COMPARE) > 0;
            assert!(members.iter().any(has_compared), "no row was ever suspect");
            assert_agree(&members[0]).await;
        });
    }
}

/// The differences that are left after a row was repaired while it got new elements.
fn repair_under_writes(bugs: InjectedBugs) -> [u64; 3] {
    run(1, async {
        let members = start(NODES, 1, |_, machine| machine.bugs = bugs).await;
        let (first, old) = (&members[0], insert(&members[0], 1, 1));
        plant(&members, &old, None, (3, 3)).await;
        plant(
            &members,
            &write(first, (1, 1), 2, &[("s", -1)]),
            Some(&old),
            (0, 1),
        )
        .await;
        inject_all(&members, COMPARE, Action::Delay(SECOND));
        let mut repair = std::pin::pin!(check(first, "by_v", true));
        for element in 10.. {
            if let Ok(result) = tokio::time::timeout(SECOND / 2, &mut repair).await {
                assert_eq!(differences(result), [0, 0, 1]);
                break;
            }
            let add = format!("UPDATE k.t SET s = s + {{{element}}} WHERE p = 1 AND c = 1");
            first.request(All, &add).await.unwrap();
        }
        differences(check(first, "by_v", false).await)
    })
}

#[test]
fn a_repair_that_reads_the_base_first_deletes_good_cells() {
    assert_eq!(repair_under_writes(InjectedBugs::NONE), [0; 3]);
    let bug = InjectedBugs::only(node_coordinator::bugs::ReadBaseBeforeView);
    assert_eq!(repair_under_writes(bug), [0, 0, 1]);
}

#[test]
fn a_check_is_a_task_that_can_be_aborted_and_needs_all_replicas() {
    run(1, async {
        let mut members = start(NODES, 1, |_, _| {}).await;
        plant_two(&members).await;
        let shared = members[0].node.shared.clone();
        let failure = async |view| {
            let result = messina::check_view(&shared, "k", view, true).await;
            result.unwrap_err().to_string()
        };
        assert!(failure("t").await.contains("does not exist"));

        inject_all(&members, COMPARE, Action::Delay(3_600 * SECOND));
        let abort = async {
            sleep(5 * SECOND).await;
            let [task] = &shared.view_checks.list()[..] else {
                panic!("the second request has not found the first")
            };
            assert!(task.is_abortable && task.progress.is_some() && task.table == "t_v");
            assert_eq!(shared.view_checks.abort(task.id), Ok(()));
        };
        let (one, other, ()) = tokio::join!(failure("t_v"), failure("t_v"), abort);
        assert!(one.contains("aborted") && one == other, "{one}");
        members.iter().for_each(Member::end_injections);
        assert_eq!(
            differences(check(&members[0], "t_v", false).await),
            [1, 1, 0]
        );

        let Member {
            mut machine, node, ..
        } = members.pop().unwrap();
        machine.crash(Some(node), Crash::Process, 1).await;
        let down = failure("by_v").await;
        assert!(down.contains("down: 127.0.0.3"), "{down}");
    });
}

#[test]
fn a_required_check_survives_a_restart_and_waits_for_replicas() {
    run(1, async {
        let mut members = start(NODES, 1, |_, _| {}).await;
        plant_two(&members).await;
        let Member {
            mut machine, node, ..
        } = members.pop().unwrap();
        machine.crash(Some(node), Crash::Process, 1).await;
        members[1]
            .node
            .shared
            .view_checks
            .require(None, "a test says so")
            .await;
        let second = members.pop().unwrap();
        members.push(second.crash_and_start(&mut SeededRng::new(1)).await);

        sleep(100 * SECOND).await;
        let tasks = members[1].node.shared.view_checks.list();
        assert_eq!(tasks.len(), VIEWS.len());
        for task in tasks {
            let text = &task.description;
            assert!(
                text.contains("a test says so") && text.contains("down: 127.0.0.3"),
                "{text}"
            );
        }
        members.push(Member::start(3, machine).await);
        assert_eq!(await_automatic_checks(&members).await, 8);
        assert_agree(&members[0]).await;

        let second = members
            .remove(1)
            .crash_and_start(&mut SeededRng::new(2))
            .await;
        sleep(30 * SECOND).await;
        assert_eq!(second.node.shared.view_checks.list(), []);
    });
}

#[rstest]
fn an_unclean_start_in_periodic_mode_begins_a_check(#[values(true, false)] replays: bool) {
    run(1, async {
        let periodic = |_, machine: &mut Machine| {
            machine.options.storage.log.sync = SyncMode::Periodic(SECOND)
        };
        let mut members = start(NODES, 1, periodic).await;
        plant_two(&members).await;
        sleep(30 * SECOND).await;
        assert!(
            members
                .iter()
                .all(|member| member.node.shared.view_checks.list().is_empty())
        );
        let third = members.pop().unwrap();
        for shard in third.node.shards.iter().filter(|_| !replays) {
            shard.replica.store().flush().await.unwrap();
        }
        members.push(third.crash_and_start(&mut SeededRng::new(1)).await);
        assert_eq!(await_automatic_checks(&members).await, 8);
        assert_agree(&members[0]).await;
    });
}

#[test]
fn an_update_that_a_view_replica_misses_without_a_hint_begins_a_check() {
    run(1, async {
        let mut members = start(NODES, 1, |_, _| {}).await;
        let Member {
            mut machine, node, ..
        } = members.pop().unwrap();
        machine.crash(Some(node), Crash::Process, 1).await;
        for member in &members {
            member.set_hints(|hints| hints.window = Duration::ZERO);
        }
        sleep(20 * SECOND).await;
        let insert = "INSERT INTO k.t (p, c, v, w, s) VALUES (1, 1, 1, 1, {1})";
        members[0].request(Quorum, insert).await.unwrap();
        sleep(20 * SECOND).await;
        members.push(Member::start(3, machine).await);
        assert!(await_automatic_checks(&members).await >= 4);
        assert_eq!(members[2].keys("k.by_v").await, [1]);
    });
}
