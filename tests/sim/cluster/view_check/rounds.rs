//! All shards of all replicas share a view check, and it finds the same however it is divided.

use cql_types::Consistency::{All, One};
use node_api::ViewCheckResult;
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::{Member, NODES, cluster_with};
use super::{
    COMPARE, DEFINITIONS, SECOND, await_builds, check, differences, hits, inject_all, insert,
    plant, start, until,
};
use crate::machine::run;

const SEND: &str = "rpc_send_view_check";

/// One partition has 600 rows, which take three pages, and 80 have ten each.
const ROWS: u64 = 1_400;

/// Three nodes with few tablets, their rows, and the view `by_v`.
async fn filled() -> Vec<Member> {
    let definitions = [
        "DROP KEYSPACE k",
        "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} \
         AND tablets = {'initial': 2}",
        DEFINITIONS[0],
    ];
    let (_, members) = cluster_with(NODES, 1, &definitions, |_, one| one.set_num_tokens(2)).await;
    let inserts = Vec::from_iter((0..ROWS).map(|row| {
        let p = if row < 600 { 0 } else { row / 10 };
        format!("INSERT INTO k.t (p, c, v) VALUES ({p}, {row}, {row});")
    }));
    for some in inserts.chunks(50) {
        let batch = format!("BEGIN UNLOGGED BATCH {} APPLY BATCH", some.concat());
        members[0].request(All, &batch).await.unwrap();
    }
    members[0].request(One, DEFINITIONS[1]).await.unwrap();
    sleep(SECOND).await;
    await_builds(&members).await;
    members
}

/// The pages that each shard of these nodes has scanned.
fn pages(members: &[Member]) -> Vec<u64> {
    let shards = members.iter().flat_map(|member| &member.node.shards);
    Vec::from_iter(shards.map(|shard| shard.replica.view_backlog().counters.checked_pages.get()))
}

#[test]
fn each_shard_of_each_node_scans_pages_and_one_node_alone_finds_the_same() {
    run(1, async {
        let members = filled().await;
        let (first, others) = (&members[0], &members[1..]);
        for p in 1..=10 {
            plant(&members, &insert(first, p, 0), None, (3, 1)).await;
            plant(&members, &insert(first, p, 1), None, (0, 2)).await;
        }
        let expected = ViewCheckResult {
            base_rows: ROWS + 10,
            view_rows: ROWS + 20,
            missing: 10,
            surplus: 10,
            ..ViewCheckResult::default()
        };
        assert_eq!(check(first, "by_v", false).await, expected);
        let scanned = pages(&members);
        assert!(scanned.len() == 5 && !scanned.contains(&0), "{scanned:?}");

        let before = pages(others);
        first.inject(SEND, Action::Fail);
        assert_eq!(check(first, "by_v", false).await, expected);
        assert_eq!((pages(others), hits(first, SEND)), (before, 2));

        first.end_injections();
        assert_eq!(check(first, "by_v", true).await.repaired, 20);
        assert_eq!(differences(check(first, "by_v", false).await), [0; 3]);
    });
}

#[test]
fn a_check_of_many_rounds_counts_each_row_once() {
    run(1, async {
        let members = filled().await;
        // A page has two such reads, each with as long a pause, and so outlasts a round.
        inject_all(&members, "rpc_receive_versions", Action::Delay(6 * SECOND));
        members[0].inject(SEND, Action::Custom);
        let expected = ViewCheckResult {
            base_rows: ROWS,
            view_rows: ROWS,
            ..ViewCheckResult::default()
        };
        assert_eq!(check(&members[0], "by_v", false).await, expected);
        assert!(hits(&members[0], SEND) >= 4);
    });
}

/// The rows that are missing after an automatic check whose first attempt has failed on one node,
/// after the others had ended.
fn missing_after_a_retry(bugs: InjectedBugs) -> u64 {
    run(1, async {
        let members = start(NODES, 1, |_, machine| machine.bugs = bugs).await;
        let (first, shared) = (&members[0], &members[0].node.shared);
        for p in 0..30 {
            plant(&members, &insert(first, p, 0), None, (3, 1)).await;
        }
        first.inject(COMPARE, Action::Fail);
        let view = shared
            .published
            .load()
            .schema
            .table("k", "by_v")
            .unwrap()
            .id;
        let checks = &shared.view_checks;
        checks.require(Some(view), "a test says so").await;
        until("an attempt has failed", || checks.counters.failed.get() > 0).await;
        first.end_injections();
        until("the check has ended", || checks.required() == 0).await;
        check(first, "by_v", false).await.missing
    })
}

#[test]
fn a_check_resumes_where_its_slowest_node_was() {
    assert_eq!(missing_after_a_retry(InjectedBugs::NONE), 0);
    let bug = InjectedBugs::only(node_views::bugs::ResumeCheckOfFastestNode);
    assert!(missing_after_a_retry(bug) > 0);
}
