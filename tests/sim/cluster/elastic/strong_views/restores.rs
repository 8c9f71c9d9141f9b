//! Views and unique indexes during a restore of their table, and after it is abandoned.

use cql_types::Consistency::{One, Quorum};
use node_cluster::ViewRebuild;
use node_env::injection::Action;
use node_snapshot::{Id, RestoreMarker};
use tokio::time::sleep;

use super::super::super::Member;
use super::super::super::view_check::await_builds;
use super::super::availability::{monitor, serve};
use super::super::restore_records::{has_data, mark_restoring, set_comment};
use super::super::strong_times::import_rows;
use super::super::{Cluster, SECOND, TABLE, all_keys};
use super::{DUPLICATE, UNIQUE, VIEW, assert_exact, assert_refused, cluster_with, set};
use crate::machine::run;

const ABANDON: &str = "ALTER TABLE k.t WITH comment = ''";

/// The state of the only view of `k.t` that is an index, or of the only one that is none.
fn rebuild(member: &Member, is_index: bool) -> Option<ViewRebuild> {
    let state = member.state();
    let view = state.views().find(|view| view.is_index() == is_index);
    state.view_rebuild(view.unwrap().id)
}

#[test]
fn a_unique_index_that_imported_rows_violate_stays_and_is_built_once_they_are_gone() {
    run(1, async {
        let cluster = cluster_with(3, 3, &[UNIQUE, VIEW]).await;
        serve(&cluster).await;
        let (node, keys) = (cluster.node(2), all_keys());
        node.run(Quorum, &set(keys[0], 7)).await;
        import_rows(&cluster, 0).await;
        sleep(30 * SECOND).await;
        for is_index in [false, true] {
            assert_eq!(rebuild(node, is_index), Some(ViewRebuild::AwaitsRestore));
        }
        assert_refused(node, &set(-1, 0), "until a restore of its table has ended").await;
        assert_refused(node, "SELECT p FROM k.by_v", "until it is built").await;

        node.run(One, ABANDON).await;
        sleep(30 * SECOND).await;
        assert_eq!(rebuild(node, true), Some(ViewRebuild::Running));
        let problems = monitor(node).data().problems().join("\n");
        assert!(problems.contains("waits for a repair"), "{problems}");
        cluster.repair_automatically(1_000_000);
        sleep(60 * SECOND).await;
        assert_eq!(rebuild(node, true), Some(ViewRebuild::Violated));
        assert_refused(node, &set(-1, 5), "restored rows violate it").await;
        let problems = monitor(node).data().problems().join("\n");
        assert!(problems.contains("unique index k.one_v"), "{problems}");
        assert_exact(node, &["by_v"]).await;

        for key in &keys[1..] {
            let delete = format!("DELETE FROM k.t WHERE p = {key}");
            node.run(Quorum, &delete).await;
        }
        await_builds(&cluster.members).await;
        assert_exact(node, &["by_v", "one_v"]).await;
        assert_refused(node, &set(-1, 0), DUPLICATE).await;
        // The import has replaced this value, and its entry has gone.
        node.run(Quorum, &set(-1, 7)).await;
        assert_eq!(monitor(node).data().problems(), Vec::<String>::new());
    });
}

#[test]
fn an_eventually_consistent_view_is_built_once_and_keeps_no_replaced_row() {
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        let (node, keys) = (cluster.node(1), all_keys());
        node.run(One, VIEW).await;
        await_builds(&cluster.members).await;
        node.run(Quorum, &set(keys[0], 7)).await;
        import_rows(&cluster, 0).await;
        node.run(One, "CREATE INDEX of_v ON k.t (v)").await;
        node.run(Quorum, &set(keys[1], 8)).await;
        sleep(30 * SECOND).await;
        for is_index in [false, true] {
            assert_eq!(rebuild(node, is_index), Some(ViewRebuild::AwaitsRestore));
        }

        node.run(One, ABANDON).await;
        node.run(Quorum, &set(keys[2], 9)).await;
        sleep(SECOND).await;
        await_builds(&cluster.members).await;
        assert_exact(node, &["by_v", "of_v"]).await;
        let stale = node.run(Quorum, "SELECT p FROM k.by_v WHERE v = 7").await;
        assert!(stale.is_empty(), "{stale:?}");
        assert_eq!(node.run(Quorum, "SELECT p FROM k.by_v").await, all_keys());
    });
}

#[test]
fn the_command_of_release_0_5_imports_below_no_view_and_meets_no_build_that_waits_for_it() {
    run(1, async {
        let cluster = cluster_with(1, 1, &[]).await;
        let (node, id) = (cluster.node(1), Id(1));
        let marker = RestoreMarker { id, done: 0 }.to_string();
        for comment in [marker.as_str(), ""] {
            set_comment(node, comment, false).await.unwrap();
        }
        has_data(node, false).await.unwrap();
        node.run(One, UNIQUE).await;
        await_builds(&cluster.members).await;
        has_data(node, true).await.unwrap();
        let error = has_data(node, false).await.unwrap_err();
        assert!(error.to_string().contains("has views"), "{error}");
        let error = set_comment(node, &marker, false).await.unwrap_err();
        assert!(error.to_string().contains("has views"), "{error}");
        assert_eq!(rebuild(node, true), None);

        mark_restoring(node, id).await;
        node.inject("view_build_step", Action::Fail);
        node.run(One, ABANDON).await;
        assert_eq!(rebuild(node, true), Some(ViewRebuild::Running));
        assert_refused(node, &set(1, 1), "the index is rebuilt").await;

        mark_restoring(node, id).await;
        let error = set_comment(node, "", false).await.unwrap_err();
        assert!(error.to_string().contains("not rebuilt yet"), "{error}");
    });
}
