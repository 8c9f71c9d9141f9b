//! Views that are created and dropped beside writes.

use std::cell::Cell;

use cql_types::Consistency::{One, Quorum};
use futures_util::future::join_all;
use messina_sim::tablets;
use node_env::InjectedBugs;
use node_env::injection::Action;
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::super::view_check::await_builds;
use super::super::availability::{monitor, serve};
use super::super::injected_bugs::assert_needed;
use super::super::strong::{leader_and_followers, strong_with};
use super::super::{Cluster, KEYS, SECOND, all_keys, until};
use super::{DUPLICATE, UNIQUE, VIEW, assert_exact, assert_refused, cluster_with, set};
use crate::machine::run;

fn inject_all(cluster: &Cluster, point: &str) {
    cluster
        .members
        .iter()
        .for_each(|member| member.inject(point, Action::Fail));
}

fn end_injections(cluster: &Cluster) {
    cluster.members.iter().for_each(Member::end_injections);
}

/// The reported violation of the only index, which must exist.
fn violation(member: &Member) -> Option<String> {
    let state = member.state();
    let index = state.views().next().unwrap().id;
    state.view_violation(index)
}

#[rstest]
#[case::plain("UPDATE k.t SET v = 1 WHERE p = 0")]
#[case::on_leader("BEGIN TRANSACTION UPDATE k.t SET v = 1 WHERE p = 0; COMMIT TRANSACTION")]
#[case::one_phase(
    "BEGIN TRANSACTION SELECT DISTINCT p FROM k.t WHERE p = 0; UPDATE k.t SET v = 1 WHERE p = 0; COMMIT TRANSACTION"
)]
#[case::two_phases(
    "BEGIN BATCH UPDATE k.t SET v = 1 WHERE p = 0; DELETE FROM k.t WHERE p = 1 APPLY BATCH"
)]
fn a_coordinator_that_has_missed_a_view_waits_for_it(#[case] write: &str) {
    assert_needed(node_strong::bugs::WriteWithoutNewView, async |bugs| {
        let cluster = strong_with(bugs, 3, 1, 1).await;
        cluster.stop_balancer().await;
        let leader = cluster.node(cluster.leader().await);
        let (_, others) = cluster.replicas(0);
        let stale = others
            .iter()
            .find(|one| one.number != leader.number)
            .unwrap();
        stale.inject("rpc_receive_group0", Action::Fail);
        stale.set_options(|options| options.write_timeout = 30 * SECOND);
        leader.run(One, VIEW).await;
        // By then the other nodes have built their tablets.
        sleep(2 * SECOND).await;
        assert!(stale.state().views().next().is_none());
        tokio::join!(stale.run(One, write), async {
            sleep(SECOND).await;
            stale.end_injections();
        });
        await_builds(&cluster.members).await;
        leader.run(Quorum, "SELECT p FROM k.by_v").await == [0]
    });
}

/// It could otherwise be elected, and take writes without the index.
#[test]
fn a_replica_that_lacks_the_schema_holds_up_no_build_and_stays_behind_its_fence() {
    assert_needed(node_strong::bugs::FenceWithoutSchema, async |bugs| {
        let cluster = strong_with(bugs, 3, 3, 1).await;
        cluster.stop_balancer().await;
        let first = cluster.leader().await;
        let (leader, mut followers) = leader_and_followers(&cluster);
        followers.sort_by_key(|member| member.number == first);
        let (stale, other) = (followers[0], followers[1]);
        for statement in ["ALTER TABLE k.t ADD w int", &set(0, 1)] {
            leader.run(One, statement).await;
        }
        stale.inject("rpc_receive_group0", Action::Fail);
        leader.run(One, UNIQUE).await;
        await_builds(std::slice::from_ref(leader)).await;
        assert!(stale.state().views().next().is_none());
        assert_refused(leader, &set(1, 1), DUPLICATE).await;
        other.inject("rpc_receive_tablet_raft", Action::Fail);
        let write = "UPDATE k.t SET w = 1 WHERE p = 0";
        leader.request(One, write).await.is_err()
    });
}

#[test]
fn views_are_built_while_a_node_is_down() {
    run(1, async {
        let mut cluster = strong_with(InjectedBugs::NONE, 3, 3, 8).await;
        for key in all_keys() {
            cluster.node(1).run(One, &set(key, key)).await;
        }
        let (_, machine) = cluster.lose(3).await;
        sleep(10 * SECOND).await;
        let node = cluster.node(1);
        for definition in [UNIQUE, VIEW] {
            node.run(One, definition).await;
        }
        await_builds(&cluster.members).await;
        assert_refused(node, &set(-1, 1), DUPLICATE).await;
        assert_eq!(node.run(Quorum, "SELECT p FROM k.by_v").await, all_keys());
        cluster.start(3, machine).await;
        await_builds(&cluster.members).await;
        sleep(10 * SECOND).await;
        assert_refused(cluster.node(3), &set(-1, 1), DUPLICATE).await;
        assert_exact(cluster.node(1), &["one_v", "by_v"]).await;
    });
}

#[test]
fn a_duplicate_during_a_build_without_a_node_shows_in_health_until_it_is_corrected() {
    run(1, async {
        let mut cluster = cluster_with(3, 3, &[&set(70_001, 80_001)]).await;
        serve(&cluster).await;
        let (_, machine) = cluster.lose(3).await;
        sleep(10 * SECOND).await;
        inject_all(&cluster, "view_build_step");
        let node = cluster.node(1);
        assert!(node.warnings(UNIQUE).await.contains("still being built"));
        node.run(Quorum, &set(70_002, 80_001)).await;
        end_injections(&cluster);
        let problems = |member: &Member| monitor(member).data().problems().join("\n");
        let is_told = |member: &Member| problems(member).contains("unique index k.one_v");
        until("health tells", || cluster.members.iter().all(is_told)).await;
        let told = problems(node);
        assert!(!told.contains("70001") && !told.contains("80001"), "{told}");

        cluster.start(3, machine).await;
        for _ in 0..60 {
            sleep(SECOND).await;
            assert!(is_told(cluster.node(1)));
        }
        let node = cluster.node(3);
        assert!(violation(node).unwrap().contains("(p = 70001)"));
        node.run(Quorum, &set(70_002, 2)).await;
        await_builds(&cluster.members).await;
        assert!(!cluster.members.iter().any(is_told));
        assert_refused(node, &set(3, 80_001), DUPLICATE).await;
        assert_exact(node, &["one_v"]).await;
    });
}

#[test]
fn a_violated_index_gets_the_values_behind_the_violation() {
    run(1, async {
        let cluster = cluster_with(1, 1, &[]).await;
        cluster.stop_balancer().await;
        let (node, mut keys) = (cluster.node(1), all_keys());
        keys.sort_by_key(|key| tablets::token(&node.state(), *key));
        let (first, last) = (keys[0], keys[keys.len() - 1]);
        let expiring = format!("UPDATE k.t USING TTL 3600 SET v = 1 WHERE p = {first}");
        for statement in [&expiring, &set(last, 2)] {
            node.run(One, statement).await;
        }
        node.inject("view_build_step", Action::Fail);
        node.run(One, UNIQUE).await;
        node.end_injections();
        sleep(10 * SECOND).await;
        assert!(violation(node).unwrap().contains("has a TTL"));
        assert_refused(node, &set(-1, 2), DUPLICATE).await;
        node.run(One, &set(first, 1)).await;
        await_builds(&cluster.members).await;
    });
}

#[test]
fn a_second_create_of_an_index_that_is_given_up_fails_too() {
    run(1, async {
        let cluster = cluster_with(1, 1, &[&set(1, 1), &set(2, 1)]).await;
        let (node, create) = (
            cluster.node(1),
            "CREATE UNIQUE INDEX IF NOT EXISTS one_v ON k.t (v)",
        );
        node.inject("view_build_step", Action::Fail);
        let why = "have the same value";
        tokio::join!(assert_refused(node, create, why), async {
            sleep(SECOND).await;
            node.end_injections();
            assert_refused(node, create, why).await;
        });
        assert!(node.state().views().next().is_none());
    });
}

#[test]
fn an_index_stays_if_a_second_create_succeeds_while_the_first_gives_it_up() {
    run(1, async {
        let cluster = cluster_with(1, 1, &[]).await;
        cluster.stop_balancer().await;
        let (node, mut keys) = (cluster.node(1), all_keys());
        keys.sort_by_key(|key| tablets::token(&node.state(), *key));
        let (first, last) = (keys[0], keys[keys.len() - 1]);
        let expiring = format!("UPDATE k.t USING TTL 3600 SET v = 1 WHERE p = {first}");
        node.run(One, &expiring).await;
        node.inject("view_build_step", Action::Fail);
        // The first CREATE waits for this transaction before it drops the index.
        let write = async {
            sleep(SECOND / 2).await;
            node.inject("transaction_before_resolve", Action::Fail);
            let _may_time_out = node.request(One, &set(last, 2)).await;
        };
        let second = async {
            sleep(SECOND).await;
            let injections = &node.node.shared.env.injections;
            injections.disable("view_build_step").unwrap();
            let create = "CREATE UNIQUE INDEX IF NOT EXISTS one_v ON k.t (v)";
            assert!(node.warnings(create).await.contains("still being built"));
            node.end_injections();
        };
        let (warning, (), ()) = tokio::join!(node.warnings(UNIQUE), write, second);
        assert!(warning.contains("still being built"), "{warning}");
        sleep(10 * SECOND).await;
        assert!(violation(node).unwrap().contains("has a TTL"));
    });
}

#[test]
fn a_node_whose_clock_is_ahead_leaves_no_live_row_out_of_a_view() {
    const DAY_MICROS: i64 = 86_400_000_000;
    run(1, async {
        let cluster = strong_with(InjectedBugs::NONE, 3, 3, 16).await;
        let (node, wrong) = (cluster.node(1), cluster.node(3));
        for key in all_keys() {
            let insert = format!("INSERT INTO k.t (p, v) VALUES ({key}, {key}) USING TTL 3600");
            node.run(One, &insert).await;
        }
        let clock = &wrong.node.shared.env.clock;
        let jump = |micros| {
            wrong.machine.sim.clock.jump_wall_micros(micros);
            clock.follow_wall();
            clock.trust_wall();
        };
        jump(DAY_MICROS);
        until("the clock is outvoted", || clock.is_outvoted()).await;
        sleep(10 * SECOND).await;
        node.warnings(VIEW).await;
        sleep(10 * SECOND).await;
        jump(-DAY_MICROS);
        await_builds(&cluster.members).await;
        assert_eq!(node.run(Quorum, "SELECT p FROM k.by_v").await, all_keys());
    });
}

#[test]
fn a_unique_index_whose_name_another_index_has_is_skipped_with_a_warning() {
    run(1, async {
        let cluster = cluster_with(1, 1, &["CREATE INDEX plain ON k.t (v)"]).await;
        let create = |name| format!("CREATE UNIQUE INDEX IF NOT EXISTS {name} ON k.t (v)");
        let warning = cluster.node(1).warnings(&create("plain")).await;
        assert!(warning.contains("No unique index was created"), "{warning}");
        for _ in 0..2 {
            assert_eq!(cluster.node(1).warnings(&create("one_v")).await, "");
        }
    });
}

#[test]
fn no_write_fails_or_is_missed_while_views_come_and_go() {
    run(crate::seeds(1).start, async {
        let (cluster, is_done) = (cluster_with(3, 3, &[]).await, Cell::new(false));
        let node = cluster.node(1);
        for key in 0..3 * KEYS {
            node.run(One, &set(key, -key - 1)).await;
        }
        let writers = cluster.members.iter().map(async |member| {
            let values = (i32::from(member.number)..).step_by(3);
            for value in values.take_while(|_| !is_done.get()) {
                member.run(One, &set(value / 2 % KEYS, value)).await;
                sleep(SECOND / 100).await;
            }
        });
        tokio::join!(join_all(writers), async {
            for statement in [
                UNIQUE,
                VIEW,
                "DROP INDEX k.one_v",
                "ALTER TABLE k.t ADD w int",
                UNIQUE,
            ] {
                node.run(One, statement).await;
            }
            await_builds(&cluster.members).await;
            is_done.set(true);
        });
        assert_exact(node, &["one_v", "by_v"]).await;
    });
}

#[test]
fn a_build_slows_down_for_rows_that_overload_a_tablet_together() {
    run(1, async {
        let cluster = cluster_with(1, 1, &["ALTER TABLE k.t ADD x text"]).await;
        let (node, text) = (cluster.node(1), "x".repeat(2_000));
        for key in 0..100 {
            node.run(
                One,
                &format!("UPDATE k.t SET v = {key}, x = '{text}' WHERE p = {key}"),
            )
            .await;
        }
        assert_eq!(node.warnings(VIEW).await, "");
        assert_eq!(node.run(Quorum, "SELECT p FROM k.by_v").await.len(), 100);
    });
}

#[test]
fn a_build_names_a_row_that_fits_no_transaction_and_goes_on_without_it() {
    run(1, async {
        let large = format!(
            "UPDATE k.t SET v = 0, l = l + ['{}'] WHERE p = 0",
            "x".repeat(20_000)
        );
        let cluster =
            cluster_with(1, 1, &["ALTER TABLE k.t ADD l list<text>", &large, &large]).await;
        serve(&cluster).await;
        let node = cluster.node(1);
        node.run(One, VIEW).await;
        let is_told = || {
            let problems = monitor(node).data().problems().join("\n");
            problems.contains("k.by_v has stopped at a row")
        };
        until("health tells", is_told).await;
        assert_eq!(violation(node), None);
        let why = format!("token {} is too large", tablets::token(&node.state(), 0).0);
        let builds = node.node.shared.view_builds.list();
        assert!(
            builds[0].description.contains(&why),
            "{}",
            builds[0].description
        );
        node.run(One, "DELETE l FROM k.t WHERE p = 0").await;
        await_builds(&cluster.members).await;
        assert!(!is_told());
        assert_eq!(node.run(Quorum, "SELECT p FROM k.by_v").await, [0]);
    });
}

#[test]
fn a_long_build_enforces_new_values_and_keeps_its_index_through_a_restart() {
    run(1, async {
        let mut cluster = cluster_with(1, 1, &[&set(1, 1)]).await;
        inject_all(&cluster, "view_build_step");
        let node = cluster.node(1);
        assert!(node.warnings(UNIQUE).await.contains("nodetool health"));
        // The first row has no entry yet.
        node.run(One, &set(2, 1)).await;
        assert_refused(node, &set(3, 1), DUPLICATE).await;
        assert_eq!(
            node.run(Quorum, "SELECT p FROM k.t WHERE v = 1").await,
            [1, 2]
        );
        end_injections(&cluster);
        let machine = cluster.kill(1).await;
        cluster.start(1, machine).await;
        let node = cluster.node(1);
        until("the violation is found", || violation(node).is_some()).await;
        sleep(60 * SECOND).await;
        assert_eq!(
            violation(node).unwrap(),
            "the rows (p = 1) and (p = 2) have the same value"
        );
        node.run(One, "DELETE FROM k.t WHERE p = 2").await;
        await_builds(&cluster.members).await;
        assert_refused(node, &set(2, 1), DUPLICATE).await;
    });
}

#[test]
fn create_keeps_a_violated_index_whose_transactions_do_not_end() {
    run(1, async {
        let cluster = cluster_with(1, 1, &[]).await;
        cluster.stop_balancer().await;
        let (node, mut keys) = (cluster.node(1), all_keys());
        // The build fails in the first tablet, so it does not wait for a transaction in the last.
        keys.sort_by_key(|key| tablets::token(&node.state(), *key));
        let (first, last) = (keys[0], keys[keys.len() - 1]);
        let expiring = format!("UPDATE k.t USING TTL 3600 SET v = 1 WHERE p = {first}");
        node.run(One, &expiring).await;
        node.inject("view_build_step", Action::Fail);
        let write = async {
            sleep(SECOND / 2).await;
            node.inject("transaction_before_resolve", Action::Fail);
            let _may_time_out = node.request(One, &set(last, 2)).await;
        };
        let build = async {
            sleep(SECOND).await;
            let injections = &node.node.shared.env.injections;
            injections.disable("view_build_step").unwrap();
        };
        let (warning, (), ()) = tokio::join!(node.warnings(UNIQUE), write, build);
        assert!(warning.contains("still being built"), "{warning}");
        node.end_injections();
        sleep(30 * SECOND).await;
        assert!(violation(node).unwrap().contains("has a TTL"));
        node.run(One, &set(first, 1)).await;
        await_builds(&cluster.members).await;
        assert_eq!(node.run(Quorum, "SELECT v FROM k.t").await, [1, 2]);
    });
}

#[test]
fn the_replay_of_an_older_batch_updates_views_and_loses_to_later_writes() {
    run(1, async {
        let other = "CREATE TABLE k.other (p int PRIMARY KEY)";
        let cluster = cluster_with(3, 3, &[other, &set(4, 4)]).await;
        let node = cluster.node(1);
        inject_all(&cluster, "batch_logged");
        inject_all(&cluster, "skip_batch_replay");
        // Too many partitions for a transaction.
        let filler = (0..256).map(|p| format!("INSERT INTO k.other (p) VALUES ({p})"));
        let parts = Vec::from_iter((0..4).map(|p| set(p, p)).chain(filler)).join("; ");
        let batch = format!("BEGIN BATCH {parts}; DELETE FROM k.t WHERE p = 4 APPLY BATCH");
        node.request(One, &batch).await.unwrap_err();
        for statement in [
            UNIQUE,
            VIEW,
            &set(1, 11),
            "DELETE FROM k.t WHERE p = 2",
            &set(5, 3),
        ] {
            node.run(One, statement).await;
        }
        end_injections(&cluster);
        for _ in 0..30 {
            if node.keys("k.other").await.is_empty() {
                sleep(5 * SECOND).await;
            }
        }
        sleep(5 * SECOND).await;
        assert_eq!(node.run(Quorum, "SELECT p FROM k.by_v").await, [0, 1, 5]);
        assert_eq!(node.run(Quorum, "SELECT v FROM k.t").await, [0, 3, 11]);
        assert_exact(node, &["one_v", "by_v"]).await;
    });
}
