//! The shards of a node share the build of a view, and resume it from one report.

use cql_types::Consistency::One;
use cql_types::{PartitionKey, TableId};
use node_env::InjectedBugs;
use node_env::injection::Action;
use rstest::rstest;
use tokio::time::sleep;

use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, SECOND, until};
use super::{BY_A, INDEX, Member, VALUES, insert};
use crate::machine::run;

const PAGE: &str = "view_build_step";

/// Together they take eight pages.
const PARTITIONS: i32 = 400;
const PARTITION_ROWS: i32 = 10;

/// The base rows from which each of the shards of a node has built views.
pub(super) fn built_rows(member: &Member) -> Vec<u64> {
    let shards = member.node.shards.iter();
    Vec::from_iter(shards.map(|shard| shard.replica.view_backlog().counters.built_rows.get()))
}

/// Creates `by_a`, of which a node then builds only so many pages, and waits for its report.
pub(super) async fn build_and_report(member: &Member, pages: usize) -> TableId {
    member.inject(PAGE, Action::AwaitOwnMessage);
    for _ in 0..pages {
        member.node.shared.env.injections.message(PAGE).unwrap();
    }
    member.run(One, BY_A).await;
    let view = member.table_id("by_a").unwrap();
    until("a part is reported", || {
        let build = member.state().view_build(view).unwrap();
        build.reported_by(member.host()).iter().next().is_some()
    })
    .await;
    // Until the report is durable.
    sleep(SECOND).await;
    view
}

/// How many of the first partitions a node stores and has not reported as built.
pub(super) fn unreported(member: &Member, view: TableId, partitions: i32) -> u64 {
    let state = member.state();
    let (base, build) = (state.schema.table("k", "t"), state.view_build(view));
    let (base, build) = (base.unwrap(), build.unwrap());
    let (stored, reported) = (
        build.stored_on(member.host()),
        build.reported_by(member.host()),
    );
    let is_left = |p: &i32| {
        let token = base.token(&PartitionKey::from_components(&[&p.to_be_bytes()]).unwrap());
        stored.first_gap(token, token).is_none() && reported.first_gap(token, token).is_some()
    };
    (0..partitions).filter(is_left).count() as u64
}

async fn fill(member: &Member) {
    let rows = (0..PARTITIONS).flat_map(|p| (0..PARTITION_ROWS).map(move |c| (p, c)));
    let inserts = Vec::from_iter(rows.map(|(p, c)| insert(p, c, p % VALUES)));
    for some in inserts.chunks(50) {
        let batch = format!("BEGIN UNLOGGED BATCH {}; APPLY BATCH", some.join("; "));
        member.run(One, &batch).await;
    }
}

#[rstest]
fn each_shard_builds_pages_and_no_row_is_read_twice(#[values(BY_A, INDEX)] view: &str) {
    run(1, async {
        let mut cluster = Cluster::with_views(InjectedBugs::NONE, 1, 1, &[]).await;
        // The table keeps the tablets that it got for two shards.
        cluster.stop_balancer().await;
        let mut machine = cluster.kill(1).await;
        let node = machine.boot(4).await.unwrap();
        cluster.members.push(Member {
            number: 1,
            machine,
            node,
        });
        let member = cluster.node(1);
        fill(member).await;
        // A simulated page takes next to no time, so pages would overlap only by chance.
        member.inject(PAGE, Action::Delay(SECOND));
        cluster.create_views(&[view]).await;
        let rows = built_rows(member);
        assert!(rows.len() == 4 && !rows.contains(&0), "{rows:?}");
        let all = (PARTITIONS * PARTITION_ROWS) as u64;
        assert_eq!(rows.iter().sum::<u64>(), all);
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn a_restart_builds_exactly_what_no_shard_had_built_at_the_last_report() {
    assert_needed(node_views::bugs::ReportUnbuiltParts, async |bugs| {
        let mut cluster = Cluster::with_views(bugs, 1, 1, &[]).await;
        fill(cluster.node(1)).await;
        // The first page, and then one of each half of the rest.
        let view = build_and_report(cluster.node(1), 3).await;
        let left = unreported(cluster.node(1), view, PARTITIONS);
        assert!((1..PARTITIONS as u64).contains(&left), "{left}");
        let machine = cluster.kill(1).await;
        cluster.start(1, machine).await;
        cluster.await_builds().await;
        let rows = built_rows(cluster.node(1)).iter().sum::<u64>();
        assert_eq!(rows, left * PARTITION_ROWS as u64);
        cluster.divergence().await.is_none()
    });
}
