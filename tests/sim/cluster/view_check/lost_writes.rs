//! A repair brings back the view rows that a write has replaced which the base table has lost.

use std::time::Duration;

use cql_mutation::{Deletion, Liveness, Mutation, RowBuilder};
use cql_types::Consistency::{All, One};
use cql_types::WriteTime;
use node_coordinator::RequiredChecks;
use node_env::injection::Action;
use rstest::rstest;
use tokio::time::sleep;

use super::super::{Member, NODES};
use super::{
    SECOND, VIEWS, assert_agree, await_automatic_checks, check, differences, insert, plant, start,
    until, write,
};
use crate::machine::run;

const ROW: &str = "WHERE p = 1 AND c = 1";

/// A write of the row at the time 10.
fn lost_write(member: &Member, kind: &str) -> Mutation {
    let (timestamp, mut row) = (WriteTime(10), RowBuilder::new());
    let deleted_at = member.node.shared.env.clock.expiry_seconds();
    match kind {
        "key" => return write(member, (1, 1), 10, &[("v", 99)]),
        "same key" => return write(member, (1, 1), 10, &[("v", 1)]),
        "cell" => return write(member, (1, 1), 10, &[("w", 99)]),
        "marker" => row.liveness(Liveness::non_expiring(timestamp)),
        "deletion" => row.delete_row(Deletion {
            timestamp,
            deleted_at,
        }),
        other => panic!("{other}"),
    };
    let mut mutation = insert(member, 1, 1);
    mutation.update.rows[0].1 = row.finish();
    mutation
}

async fn assert_shown(members: &[Member], w: i32) {
    for (member, table) in members
        .iter()
        .flat_map(|one| [(one, "t"), (one, "by_v"), (one, "by_c")])
    {
        let select = format!("SELECT w FROM k.{table}");
        assert_eq!(member.request(One, &select).await.unwrap(), [w], "{table}");
    }
    let select = "SELECT v FROM k.by_v";
    assert_eq!(members[0].request(All, select).await.unwrap(), [1]);
}

#[rstest]
fn a_repair_brings_back_a_row_that_a_lost_write_has_replaced(
    #[values("key", "same key", "cell", "marker", "deletion")] kind: &str,
    #[values(false, true)] has_marker: bool,
) {
    run(1, async {
        let members = start(NODES, 1, |_, _| {}).await;
        let first = &members[0];
        let time = if has_marker { 1 } else { 2 };
        let old = write(first, (1, 1), time, &[("v", 1), ("w", 1), ("s", 1)]);
        plant(&members, &old, None, (3, 3)).await;
        plant(&members, &lost_write(first, kind), Some(&old), (0, 3)).await;

        // The indexes come first, so that the rewrite meets their repaired entries.
        let mut repaired = 0;
        for view in VIEWS.into_iter().rev() {
            let result = check(first, view, true).await;
            assert_eq!(result.unrepaired(), 0, "{view}");
            repaired += result.repaired;
        }
        assert!(repaired > 0);
        assert_agree(first).await;
        assert_shown(&members, 1).await;

        // The views follow the row again, and a write soon after the lost one still wins.
        let update = format!("UPDATE k.t USING TIMESTAMP 20 SET w = 5 {ROW}");
        first.request(All, &update).await.unwrap();
        assert_agree(first).await;
        assert_shown(&members, 5).await;
    });
}

#[test]
fn an_automatic_check_leaves_the_base_table_alone_and_reports_the_row() {
    run(1, async {
        let members = start(NODES, 1, |_, _| {}).await;
        let (first, old) = (&members[0], insert(&members[0], 1, 1));
        plant(&members, &old, None, (3, 3)).await;
        plant(&members, &lost_write(first, "key"), Some(&old), (0, 3)).await;
        let shared = &first.node.shared;
        let problems = || shared.view_checks.problems(&shared.published.load().schema);
        shared.view_checks.require(None, "a test says so").await;
        await_automatic_checks(&members).await;
        let found = problems();
        let names_view = |one: &String| one.starts_with("k.by_v differs in 1 rows");
        assert!(found.iter().any(names_view), "{found:?}");
        let store = RequiredChecks::new(first.node.shards[0].service.executor.coordinator());
        sleep(Duration::from_secs(2)).await;
        assert!(!store.load().await.unwrap().0.is_empty());

        // The lost write comes back, as from a hint.
        let late = format!("UPDATE k.t USING TIMESTAMP 10 SET v = 99 {ROW}");
        first.request(All, &late).await.unwrap();
        assert_eq!(first.request(All, "SELECT v FROM k.t").await.unwrap(), [99]);
        for view in VIEWS {
            assert_eq!(check(first, view, true).await.unrepaired(), 0, "{view}");
        }
        let rows = first.request(All, "SELECT v FROM k.by_v").await;
        assert_eq!(rows.unwrap(), [99]);
        assert_eq!(problems(), Vec::<String>::new());
        // A conversion would wait for it.
        sleep(Duration::from_secs(2)).await;
        assert!(store.load().await.unwrap().0.is_empty());
    });
}

#[test]
fn an_aborted_automatic_check_stays_stored_until_its_rows_are_repaired() {
    run(1, async {
        let members = start(NODES, 1, |_, _| {}).await;
        let (first, shared) = (&members[0], &members[0].node.shared);
        // So many that the share of each node has some.
        for p in 0..40 {
            let (old, lost) = (insert(first, p, 1), write(first, (p, 1), 10, &[("v", 99)]));
            plant(&members, &old, None, (3, 3)).await;
            plant(&members, &lost, Some(&old), (0, 3)).await;
        }
        // The node checks its own share, and waits for the others.
        first.inject("rpc_send_view_check", Action::Delay(3_600 * SECOND));
        let (checks, state) = (&shared.view_checks, shared.published.load());
        let view = state.schema.table("k", "by_v").unwrap().id;
        checks.require(Some(view), "a test says so").await;
        until("rows are missing", || checks.counters.missing.get() > 0).await;
        assert_eq!(checks.abort(checks.list()[0].id), Ok(()));
        first.end_injections();

        let store = RequiredChecks::new(first.node.shards[0].service.executor.coordinator());
        sleep(5 * SECOND).await;
        assert!(!store.load().await.unwrap().0.is_empty());
        let found = checks.problems(&state.schema);
        assert!(found.concat().starts_with("k.by_v differs"), "{found:?}");

        assert_eq!(check(first, "by_v", true).await.unrepaired(), 0);
        sleep(2 * SECOND).await;
        assert!(store.load().await.unwrap().0.is_empty());
    });
}

#[test]
fn a_repair_gives_no_base_cell_a_time_in_the_future() {
    run(1, async {
        let members = start(NODES, 1, |_, _| {}).await;
        let (first, old) = (&members[0], insert(&members[0], 1, 1));
        plant(&members, &old, None, (3, 3)).await;
        let lost = write(first, (1, 1), i64::MAX / 2, &[("v", 99)]);
        plant(&members, &lost, Some(&old), (0, 3)).await;
        let result = check(first, "by_v", true).await;
        assert_eq!((differences(result), result.unrepaired()), ([1, 1, 0], 1));
        let update = format!("UPDATE k.t SET v = 2 {ROW}");
        first.request(All, &update).await.unwrap();
        assert_eq!(first.request(All, "SELECT v FROM k.t").await.unwrap(), [2]);
    });
}
