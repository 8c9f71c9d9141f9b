//! Builds end, whatever happens to their node and to the base rows.

use cql_types::Consistency::{All, One};
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_group0::NodeOperation;
use rstest::rstest;
use tokio::time::{Instant, sleep};

use super::super::{Cluster, SECOND};
use super::shards::{build_and_report, built_rows, unreported};
use super::{BY_A, BY_C, INDEX, Member, VALUES, insert};
use crate::machine::run;

const BUILDS: &str = "scylla_view_builder_builds_in_progress";

pub(super) async fn filled(
    bugs: InjectedBugs,
    nodes: u8,
    factor: usize,
    partitions: i32,
) -> Cluster {
    let cluster = Cluster::with_views(bugs, nodes, factor, &[]).await;
    for p in 0..partitions {
        cluster
            .node(1)
            .run(All, &insert(p, p % 3, p % VALUES))
            .await;
    }
    cluster
}

pub(super) async fn statuses(member: &Member) -> Vec<String> {
    let rows = member
        .select(
            One,
            "SELECT status, host_id, view_name FROM system.view_build_status_v2",
        )
        .await;
    Vec::from_iter(
        rows.into_iter()
            .map(|row| String::from_utf8(row[0].clone().unwrap()).unwrap()),
    )
}

#[test]
fn a_view_of_an_empty_table_is_built_at_once() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 3, 3, 0).await;
        let began = Instant::now();
        cluster.create_views(&[BY_A]).await;
        assert!(began.elapsed() < SECOND / 4, "{:?}", began.elapsed());
    });
}

#[test]
fn a_build_goes_on_beside_writes_and_shows_its_progress() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 4, 3, 60).await;
        let (first, slow) = (cluster.node(1), cluster.replicas(0).0[0]);
        for member in &cluster.members {
            member.inject("view_build_step", Action::Delay(60 * SECOND));
        }
        for view in [BY_A, BY_C, INDEX] {
            first.run(One, view).await;
        }
        sleep(SECOND).await;
        // A replica that waits for another one is not done either.
        assert_eq!(statuses(first).await[..6], ["STARTED"; 6]);
        for (table, rows) in [("views_builds_in_progress", 2), ("built_views", 0)] {
            let select = format!("SELECT * FROM system.{table}");
            assert_eq!(slow.select(One, &select).await.len(), rows);
        }
        assert!(slow.metric(BUILDS) > 0);
        cluster.members.iter().for_each(Member::end_injections);
        for p in 0..60 {
            let write = match p % 3 {
                0 => format!("DELETE FROM k.t WHERE p = {p}"),
                c => format!("UPDATE k.t SET a = 0 WHERE p = {p} AND c = {c}"),
            };
            first.run(One, &write).await;
        }
        cluster.await_builds().await;
        assert_eq!(
            slow.select(One, "SELECT * FROM system.built_views")
                .await
                .len(),
            2
        );
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn a_build_resumes_from_its_last_report() {
    run(1, async {
        let mut cluster = filled(InjectedBugs::NONE, 4, 1, 60).await;
        cluster.stop_balancer().await;
        let base = cluster.node(1).table_id("t").unwrap();
        // Tablets far apart are ranges of their own.
        let ranges = |member: &&Member| {
            let state = member.state();
            let tablets = state
                .tablets
                .get(base)
                .unwrap()
                .ranges()
                .filter(|(_, tablet)| tablet.replicas[0].host == member.host());
            node_cluster::TokenRanges::from_iter(
                tablets.map(|(first, tablet)| (first, tablet.last_token)),
            )
            .iter()
            .count()
        };
        let member = cluster.members.iter().max_by_key(ranges).unwrap();
        assert!(ranges(&member) > 1);
        let view = build_and_report(member, 1).await;
        let (number, left) = (member.number, unreported(member, view, 60));
        let machine = cluster.kill(number).await;
        cluster.start(number, machine).await;
        cluster.await_builds().await;
        assert_eq!(built_rows(cluster.node(number)).iter().sum::<u64>(), left);
        cluster.assert_views_equal_base().await;
    });
}

#[rstest]
fn a_build_ends_when_its_base_rows_vanish(
    #[values("truncate", "decommission", "removenode")] how: &str,
) {
    run(1, async {
        let mut cluster = filled(InjectedBugs::NONE, 3, 2, 30).await;
        cluster.node(3).inject("view_build_step", Action::Fail);
        cluster.node(1).run(One, BY_A).await;
        sleep(SECOND).await;
        match how {
            "truncate" => {
                cluster.node(1).run(One, "TRUNCATE k.t").await;
                cluster.node(3).end_injections();
            }
            "decommission" => {
                cluster
                    .node(3)
                    .complete(NodeOperation::Decommission { force: false })
                    .await
                    .unwrap();
                cluster.kill(3).await;
            }
            _ => {
                let (dead, _) = cluster.lose(3).await;
                let leader = cluster.node(cluster.leader().await);
                leader.complete(leader.removal(dead, false)).await.unwrap();
            }
        }
        cluster.await_builds().await;
        cluster.settle(2).await;
        cluster.assert_views_equal_base().await;
        for member in &cluster.members {
            assert_eq!(
                statuses(member).await,
                vec!["SUCCESS"; cluster.members.len()]
            );
            assert_eq!(member.metric(BUILDS), 0);
        }
    });
}

#[test]
fn a_build_pages_through_a_large_partition_and_leaves_out_a_row_that_no_frame_holds() {
    run(1, async {
        let cluster = filled(InjectedBugs::NONE, 1, 1, 5).await;
        let member = cluster.node(1);
        for first in (0..1_200).step_by(50) {
            let inserts = (first..first + 50).map(|c| format!("{};", insert(9, c, c % VALUES)));
            member
                .run(
                    One,
                    &format!(
                        "BEGIN UNLOGGED BATCH {} APPLY BATCH",
                        String::from_iter(inserts)
                    ),
                )
                .await;
        }
        member.run(One, "ALTER TABLE k.t ADD l list<text>").await;
        for _ in 0..40 {
            member
                .run(
                    One,
                    &format!(
                        "UPDATE k.t SET l = l + ['{}'] WHERE p = 9 AND c = 700",
                        "x".repeat(9_000)
                    ),
                )
                .await;
        }
        let whole = "CREATE MATERIALIZED VIEW k.whole AS SELECT * FROM k.t \
                     WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c)";
        cluster.create_views(&[BY_A, INDEX, whole]).await;
        assert_eq!(member.run(One, "SELECT c FROM k.whole").await.len(), 1_204);
        let refusal = member
            .request(One, "UPDATE k.t SET a = 1 WHERE p = 9 AND c = 700")
            .await
            .unwrap_err();
        assert!(
            refusal
                .to_string()
                .contains("too large for their view updates"),
            "{refusal}"
        );
        cluster.assert_views_equal_base().await;
        member
            .run(One, "DELETE FROM k.t WHERE p = 9 AND c = 700")
            .await;
        cluster.assert_views_equal_base().await;
    });
}
