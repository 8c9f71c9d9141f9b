//! What the state `copying` means for views, CDC, expiry and snapshots.

use cql_types::Consistency::{One, Quorum};
use node_config::{Config, Ttl, TtlPeriod};
use node_env::{Clock as _, InjectedBug};
use rstest::rstest;
use tokio::time::sleep;

use super::super::super::Member;
use super::super::super::view_check::await_builds;
use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, SECOND, TABLE};
use super::{FOLLOWER, INSERT, PROMOTE, STRONG, read_only, session, standby};
use crate::machine::run;

const VIEW: &str = "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t \
                    WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)";

fn configure(member: &Member, change: impl FnOnce(&mut Config)) {
    let mut config = Config::clone(&member.node.shared.config.load());
    change(&mut config);
    member.node.shared.config.publish(config);
}

#[rstest]
fn views_and_the_cdc_log_begin_anew_after_a_copy(#[values(TABLE, STRONG)] table: &str) {
    assert_needed(node_cluster::bugs::CopyKeepsViewsBuilt, async |bugs| {
        let cluster = Cluster::with_bugs(bugs, 3, 3, table).await;
        let member = cluster.node(2);
        for statement in [VIEW, "ALTER TABLE k.t WITH cdc = {'enabled': true}"] {
            member.run(One, statement).await;
        }
        await_builds(&cluster.members).await;
        let generation = || {
            let state = member.state();
            let log = state.schema.table("k", "t").unwrap().dependents.cdc_log;
            log.unwrap().generation
        };
        let (before, logged) = (generation(), "SELECT p FROM k.t_scylla_cdc_log");
        member.run(One, &read_only("copying")).await;
        let mut follower = session(member, FOLLOWER).await;
        follower.query(INSERT).await.unwrap();
        sleep(10 * SECOND).await;
        assert!(member.run(Quorum, logged).await.is_empty());
        // Only a strongly consistent view refuses reads until it is built.
        let select = "SELECT p FROM k.by_v";
        let is_unbuilt = if table == STRONG {
            member.request(Quorum, select).await.is_err()
        } else {
            member.warnings(select).await.contains("still being built")
        };

        member.run(One, &read_only("following")).await;
        let next = "INSERT INTO k.t (p, v) VALUES (1, 1)";
        follower.query(next).await.unwrap();
        await_builds(&cluster.members).await;
        sleep(SECOND).await;
        assert_eq!(member.run(Quorum, logged).await, [1]);
        is_unbuilt && member.run(Quorum, select).await == [0, 1] && generation() > before
    });
}

#[test]
fn a_unique_index_judges_only_the_finished_copy_and_its_build_holds_no_follower_up() {
    run(1, async {
        let cluster = Cluster::new(1, 1, STRONG).await;
        let member = cluster.node(1);
        member.run(One, "CREATE UNIQUE INDEX ON k.t (v)").await;
        member.run(One, &read_only("copying")).await;
        let mut follower = session(member, FOLLOWER).await;
        for statement in [
            INSERT,
            "INSERT INTO k.t (p, v) VALUES (1, 0)",
            "UPDATE k.t SET v = 2 WHERE p = 0",
            &read_only("following"),
            "UPDATE k.t SET v = 3 WHERE p = 3",
        ] {
            follower.query(statement).await.unwrap();
        }
        await_builds(&cluster.members).await;
        for (value, key) in [(0, 1), (2, 0), (3, 3)] {
            let select = format!("SELECT p FROM k.t WHERE v = {value}");
            assert_eq!(member.run(Quorum, &select).await, [key]);
        }
    });
}

#[rstest]
fn no_row_expires_until_the_promotion(#[values("copying", "following")] state: &str) {
    assert_needed(node_expiry::bugs::ExpireOnStandby, async |bugs| {
        let table = "CREATE TABLE k.t (p int PRIMARY KEY, e bigint TTL)";
        let cluster = Cluster::with_bugs(bugs, 1, 1, table).await;
        let member = cluster.node(1);
        member.run(One, &read_only(state)).await;
        let now = member.machine.sim.clock.wall_micros() / 1_000_000;
        let insert = format!("INSERT INTO k.t (p, e) VALUES (0, {now})");
        session(member, FOLLOWER)
            .await
            .query(&insert)
            .await
            .unwrap();
        configure(member, |config| {
            config.options.row_ttl_period_in_seconds = TtlPeriod(1);
        });
        sleep(60 * SECOND).await;
        let is_kept = member.keys("k.t").await == [0];
        member.run(One, PROMOTE).await;
        sleep(60 * SECOND).await;
        assert!(member.keys("k.t").await.is_empty());
        is_kept
    });
}

#[rstest]
#[case(node_snapshot::bugs::CopyWithoutSnapshot)]
#[case(node_snapshot::bugs::ExpireSnapshotDuringCopy)]
fn the_old_rows_are_kept_until_the_new_copy_is_whole(#[case] bug: InjectedBug) {
    assert_needed(bug, async |bugs| {
        let table = format!("{TABLE} WITH allow_auto_snapshot = false");
        let cluster = Cluster::with_bugs(bugs, 1, 1, &table).await;
        let member = cluster.node(1);
        configure(member, |config| {
            (
                config.options.auto_snapshot,
                config.options.auto_snapshot_ttl,
            ) = (true, Ttl(30));
        });
        let tags = || member.node.shared.snapshots.tags_with_prefix("");
        let mut follower = session(member, FOLLOWER).await;
        for statement in [INSERT, &read_only("copying"), "TRUNCATE k.t"] {
            follower.query(statement).await.unwrap();
        }
        let first = tags();
        // The copy begins again.
        for statement in [INSERT, "TRUNCATE k.t"] {
            follower.query(statement).await.unwrap();
        }
        sleep(100 * SECOND).await;
        let is_kept = first.len() == 1 && tags() == first;
        follower.query(&read_only("following")).await.unwrap();
        sleep(100 * SECOND).await;
        assert_eq!(tags(), Vec::<String>::new());
        is_kept
    });
}

#[rstest]
fn the_old_rows_get_their_full_time_after_an_unfinished_copy(
    #[values("promoted", "stopped", "detached")] state: &str,
) {
    run(1, async {
        let cluster = Cluster::new(1, 1, TABLE).await;
        let member = cluster.node(1);
        configure(member, |config| {
            config.options.auto_snapshot = true;
            config.options.auto_snapshot_ttl = Ttl(60);
        });
        let expiries = || {
            let listed = node_snapshot::usage(&member.node.shared.snapshots);
            Vec::from_iter(listed.into_iter().map(|one| one.expires_at))
        };
        member.run(One, INSERT).await;
        member.run(One, &read_only("copying")).await;
        let mut follower = session(member, FOLLOWER).await;
        follower.query("TRUNCATE k.t").await.unwrap();
        sleep(100 * SECOND).await;
        assert_eq!(expiries(), [None]);
        let end = format!("ALTER TABLE k.t WITH standby = {{'state': '{state}'}}");
        member.run(One, &end).await;
        sleep(30 * SECOND).await;
        assert_eq!(expiries(), [Some(standby(member).since.0 / 1_000 + 60_000)]);
        sleep(100 * SECOND).await;
        assert_eq!(expiries(), []);
    });
}
