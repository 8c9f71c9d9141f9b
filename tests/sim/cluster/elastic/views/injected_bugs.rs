//! Each safety rule of view updates and builds, in a scenario that ends well with it and badly without it.

use cql_types::Consistency::{All, One, Quorum};
use node_env::InjectedBug;
use node_env::injection::Action;
use rstest::rstest;
use tokio::time::sleep;

use super::super::injected_bugs::assert_needed;
use super::super::{Cluster, SECOND, begin_move, end_move, move_tablet, until};
use super::builds::filled;
use super::{BY_A, insert};

#[test]
fn a_pending_view_update_is_in_the_frame_of_its_write() {
    assert_needed(node_replica::bugs::ViewUpdatesOutsideFrame, async |bugs| {
        let mut cluster = Cluster::with_views(bugs, 3, 1, &[BY_A]).await;
        cluster.stop_balancer().await;
        let (base, value) = cluster.apart_from_view();
        base.inject("view_update_send", Action::Delay(10 * SECOND));
        base.run(One, &insert(0, 0, value)).await;
        let number = base.number;
        let machine = cluster.kill(number).await;
        cluster.start(number, machine).await;
        cluster.await_hints().await;
        cluster.divergence().await.is_none()
    });
}

#[test]
fn a_view_update_leaves_only_when_its_write_is_durable() {
    assert_needed(node_coordinator::bugs::SendViewUpdatesEarly, async |bugs| {
        let mut cluster = Cluster::with_views(bugs, 3, 1, &[BY_A]).await;
        cluster.stop_balancer().await;
        let (base, value) = cluster.apart_from_view();
        // So that the log has a segment.
        base.run(One, &insert(0, 1, value)).await;
        base.machine.stall.hold(3 * SECOND);
        tokio::time::timeout(SECOND, base.request(One, &insert(0, 0, value)))
            .await
            .unwrap_err();
        let number = base.number;
        let machine = cluster.kill(number).await;
        cluster.start(number, machine).await;
        cluster.await_hints().await;
        cluster.divergence().await.is_none()
    });
}

#[test]
fn no_write_comes_between_the_read_of_a_range_and_its_deletion() {
    assert_needed(node_replica::bugs::SkipViewLock, async |bugs| {
        let cluster = Cluster::with_views(bugs, 1, 1, &[BY_A]).await;
        let member = cluster.node(1);
        tokio::join!(
            member.run(One, "DELETE FROM k.t USING TIMESTAMP 20 WHERE p = 0"),
            async {
                sleep(SECOND / 200).await;
                member
                    .run(One, &format!("{} USING TIMESTAMP 10", insert(0, 0, 1)))
                    .await;
            }
        );
        cluster.divergence().await.is_none()
    });
}

#[test]
fn a_retraction_goes_to_all_view_replicas() {
    assert_needed(node_replica::bugs::RetractAtPartnerOnly, async |bugs| {
        let mut cluster = Cluster::with_views(bugs, 3, 3, &[BY_A]).await;
        let (_, machine) = cluster.lose(3).await;
        // Only the first base replica ever has this value, and with a node down it sends its assertion to all.
        let first = cluster.node(1);
        first.set_hints(|hints| hints.window = std::time::Duration::ZERO);
        first.inject("rpc_send_write", Action::Fail);
        first.inject("view_update_send", Action::Delay(2 * SECOND));
        first.run(One, &insert(0, 0, 1)).await;
        first.end_injections();
        cluster.await_view_updates().await;
        cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        cluster.node(1).run(All, &insert(0, 0, 2)).await;
        cluster.divergence().await.is_none()
    });
}

#[rstest]
fn a_build_retracts_what_a_stale_base_replica_asserts(
    #[values(
        "UPDATE k.t SET a = 2 WHERE p = 0 AND c = 0",
        "DELETE FROM k.t WHERE p = 0"
    )]
    missed: &str,
) {
    assert_needed(node_coordinator::bugs::BuildFromOwnRows, async |bugs| {
        let mut cluster = Cluster::with_views(bugs, 3, 3, &[]).await;
        cluster.node(1).run(All, &insert(0, 0, 1)).await;
        cluster.stop_hints();
        let (_, machine) = cluster.lose(3).await;
        cluster.node(1).run(Quorum, missed).await;
        cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        cluster.create_views(&[BY_A]).await;
        cluster
            .node(1)
            .select(All, "SELECT p FROM k.by_a WHERE a = 1")
            .await
            .is_empty()
    });
}

#[rstest]
fn a_late_hint_of_a_value_that_was_overwritten_before_the_build_asserts_nothing(
    #[values(
        "UPDATE k.t SET a = 2 WHERE p = 0 AND c = 0",
        "DELETE FROM k.t WHERE p = 0"
    )]
    missed: &str,
) {
    assert_needed(node_coordinator::bugs::BuildWithoutRepair, async |bugs| {
        let mut cluster = Cluster::with_views(bugs, 3, 3, &[]).await;
        cluster.stop_hints();
        let (_, machine) = cluster.lose(3).await;
        cluster.node(1).run(Quorum, &insert(0, 0, 1)).await;
        sleep(SECOND).await;
        cluster.node(2).run(Quorum, missed).await;
        cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        cluster.create_views(&[BY_A]).await;
        // The hint of the second write stays on its coordinator.
        let first = cluster.node(1);
        first.end_injections();
        let hints = &first.node.shared.hint_backlog;
        assert!(hints.queues() > 0);
        until("the first hint is delivered", || hints.queues() == 0).await;
        cluster.await_view_updates().await;
        let rows = first.select(All, "SELECT p FROM k.by_a WHERE a = 1").await;
        rows.is_empty()
    });
}

#[test]
fn a_range_that_arrives_during_a_build_is_built() {
    assert_needed(node_cluster::bugs::BuildForgetsRange, async |bugs| {
        let cluster = filled(bugs, 2, 1, 12).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        old[0].inject("view_build_step", Action::Fail);
        old[0].run(One, BY_A).await;
        sleep(SECOND).await;
        move_tablet(0, old[0], others[0]).await;
        old[0].end_injections();
        cluster.await_builds().await;
        cluster.divergence().await.is_none()
    });
}

#[test]
fn a_streamed_row_that_meets_a_newer_one_is_retracted() {
    assert_needed(
        node_streaming::bugs::StreamWithoutViewUpdates,
        async |bugs| {
            let cluster = Cluster::with_views(bugs, 2, 1, &[BY_A]).await;
            cluster.stop_balancer().await;
            let (old, others) = cluster.replicas(0);
            let (from, to) = (old[0], others[0]);
            from.run(One, &insert(0, 0, 1)).await;
            to.inject("stream_before_fetch", Action::Delay(10 * SECOND));
            begin_move(0, from, to).await;
            to.hit("stream_before_fetch").await;
            // Only the pending replica gets this write.
            to.set_hints(|hints| hints.window = std::time::Duration::ZERO);
            to.inject("rpc_send_write", Action::Fail);
            to.request(One, "UPDATE k.t SET a = 2 WHERE p = 0 AND c = 0")
                .await
                .unwrap_err();
            to.end_injections();
            end_move(0, to).await;
            assert_eq!(to.run(One, "SELECT a FROM k.t").await, [2]);
            cluster.divergence().await.is_none()
        },
    );
}

#[rstest::rstest]
#[case(node_coordinator::bugs::DigestWithoutRejected)]
#[case(node_coordinator::bugs::CandidatesByWholeFilter)]
fn attached_indexes_find_a_row_whose_cells_are_on_different_replicas(#[case] bug: InjectedBug) {
    assert_needed(bug, async |bugs| {
        let indexes = [
            "CREATE INDEX ON k.t (a) USING 'sai'",
            "CREATE INDEX ON k.t (b) USING 'sai'",
        ];
        let cluster = Cluster::with_views(bugs, 3, 3, &indexes).await;
        for (number, column) in [(1, "a"), (2, "b")] {
            let member = cluster.node(number);
            member.set_hints(|hints| hints.window = std::time::Duration::ZERO);
            member.inject("rpc_send_write", Action::Fail);
            member
                .run(
                    One,
                    &format!("UPDATE k.t SET {column} = 1 WHERE p = 0 AND c = 0"),
                )
                .await;
        }
        cluster
            .node(3)
            .select(All, "SELECT p FROM k.t WHERE a = 1 AND b = 1")
            .await
            .len()
            == 1
    });
}
