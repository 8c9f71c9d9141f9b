//! The view update backlog is bounded, and slows writers before it refuses them.

use cql_protocol::ErrorCode;
use cql_types::Consistency::{All, One};
use messina_sim::tablets::token;
use node_env::InjectedBugs;
use node_env::injection::Action;
use node_topology::TabletMove;
use rstest::rstest;
use tokio::time::{Instant, sleep};

use super::super::{Cluster, HOLD, SECOND, until};
use super::{BY_A, BY_C, INDEX, Member, VALUES, insert};
use crate::machine::run;

const BACKLOG: &str = "scylla_database_view_update_backlog";
/// A quarter of the memtables of a simulated node.
const LIMIT: u64 = 64 << 10;

async fn fill_partition(member: &Member, rows: i32) {
    for first in (0..rows).step_by(25) {
        let inserts = (first..first + 25).map(|c| format!("{};", insert(0, c, c % VALUES)));
        member
            .run(
                All,
                &format!(
                    "BEGIN UNLOGGED BATCH {} APPLY BATCH",
                    String::from_iter(inserts)
                ),
            )
            .await;
    }
}

#[test]
fn a_full_backlog_refuses_writes_before_they_are_applied() {
    run(1, async {
        let cluster = Cluster::with_views(
            InjectedBugs::NONE,
            2,
            1,
            &[&format!("{BY_A} WITH synchronous_updates = false")],
        )
        .await;
        cluster.stop_balancer().await;
        let (base, value) = cluster.apart_from_view();
        base.inject("view_update_send", Action::Delay(100 * SECOND));
        let (mut written, mut latencies) = (0, Vec::new());
        let refusal = loop {
            let began = Instant::now();
            match base.request(One, &insert(0, written, value)).await {
                Ok(_) => latencies.push(began.elapsed()),
                Err(error) => break error,
            }
            written += 1;
        };
        assert_eq!(refusal.code(), Some(ErrorCode::Overloaded));
        assert!(
            refusal
                .to_string()
                .contains("View update backlog is too high"),
            "{refusal}"
        );
        assert!(
            latencies[0] < SECOND / 50 && latencies[latencies.len() - 1] > SECOND / 2,
            "{latencies:?}"
        );
        assert!(base.metric(BACKLOG) < LIMIT + 1_024);
        assert_eq!(
            base.run(One, "SELECT c FROM k.t").await,
            Vec::from_iter(0..written)
        );
        base.end_injections();
        cluster.assert_views_equal_base().await;
        base.run(One, &insert(0, written, value)).await;
    });
}

#[test]
fn a_page_of_hints_waits_for_the_updates_of_its_own_first_frames() {
    run(1, async {
        let mut cluster = Cluster::with_views(InjectedBugs::NONE, 3, 3, &[BY_A, BY_C]).await;
        let (_, machine) = cluster.lose(3).await;
        let text = "x".repeat(300);
        for c in 0..250 {
            let write = format!("INSERT INTO k.t (p, c, a, x) VALUES (0, {c}, 0, '{text}')");
            cluster.node(1).run(One, &write).await;
        }
        cluster.start(3, machine).await;
        let hints = &cluster.node(1).node.shared.hint_backlog;
        until("the hints are delivered", || hints.queues() == 0).await;
        assert_eq!(
            cluster.node(3).metric("messina_view_writes_refused_total"),
            0
        );
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn an_update_counts_until_the_pending_view_replica_has_it_too() {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 2, 1, &[BY_A]).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (base, other, state) = (old[0], others[0], old[0].state());
        let view = base.table_id("by_a").unwrap();
        let value = (0..100)
            .find(|value| state.owner(view, token(&state, *value)).is_some())
            .unwrap();
        other.inject("stream_before_fetch", HOLD);
        let token = token(&state, value);
        let from = state
            .tablets
            .get(view)
            .unwrap()
            .tablet(token)
            .unwrap()
            .replicas[0];
        let to = node_cluster::TabletReplica {
            host: other.host(),
            shard: cql_types::ShardId(0),
        };
        base.node
            .shared
            .group0
            .move_tablet(
                TabletMove {
                    table: view,
                    token,
                    from,
                    to,
                    force: false,
                },
                "move",
            )
            .await
            .unwrap();
        other.hit("stream_before_fetch").await;
        other.inject("rpc_receive_write", Action::Delay(SECOND));
        let write = insert(0, 0, value);
        tokio::join!(base.run(One, &write), async {
            sleep(SECOND / 2).await;
            assert_eq!(
                base.run(One, &format!("SELECT p FROM k.by_a WHERE a = {value}"))
                    .await,
                [0]
            );
            assert!(base.metric(BACKLOG) > 0);
        });
        other.end_injections();
        until("the backlog is empty", || base.metric(BACKLOG) == 0).await;
        cluster.settle(1).await;
        cluster.assert_views_equal_base().await;
    });
}

#[rstest]
fn a_large_deletion_is_applied_in_pieces_and_outlives_a_crash(
    #[values(false, true)] crashes: bool,
) {
    run(1, async {
        let mut cluster = Cluster::with_views(InjectedBugs::NONE, 2, 1, &[BY_A, BY_C, INDEX]).await;
        cluster.stop_balancer().await;
        let base = cluster.replicas(0).0[0];
        fill_partition(base, 1_500).await;
        base.inject("view_update_send", Action::Delay(SECOND));
        let (deleted, most) =
            tokio::join!(base.request(One, "DELETE FROM k.t WHERE p = 0"), async {
                let mut most = 0;
                for _ in 0..250 {
                    most = base.metric(BACKLOG).max(most);
                    sleep(SECOND / 100).await;
                }
                most
            });
        assert_eq!(deleted.unwrap_err().code(), Some(ErrorCode::WriteTimeout));
        let left = base.run(One, "SELECT c FROM k.t").await.len() as u64;
        assert!((1..1_500).contains(&left), "{left}");
        // Tiny updates count for far more than their bytes, and only a piece of them is in memory.
        assert!((50 * 512..8 * LIMIT).contains(&most), "{most}");
        base.end_injections();
        if crashes {
            let number = base.number;
            let machine = cluster.kill(number).await;
            cluster.start(number, machine).await;
        }
        cluster.assert_views_equal_base().await;
        assert_eq!(cluster.node(1).run(One, "SELECT c FROM k.t").await, [0; 0]);
    });
}

#[test]
fn a_large_deletion_that_is_acknowledged_is_in_the_views() {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 3, 3, &[BY_A]).await;
        let first = cluster.node(1);
        fill_partition(first, 1_100).await;
        first
            .run(All, "DELETE FROM k.t WHERE p = 0 AND c >= 3")
            .await;
        assert_eq!(first.run(One, "SELECT c FROM k.by_a").await, [0, 1, 2]);
    });
}
