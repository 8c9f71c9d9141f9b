//! A build leaves no base replica behind that could later assert an old row, and none with a part of a row.

use std::time::Duration;

use cql_types::Consistency::{All, One, Quorum};
use node_env::InjectedBugs;
use node_env::injection::Action;
use tokio::time::sleep;

use super::super::{Cluster, SECOND, begin_move, end_move};
use super::{BY_A, insert};
use crate::machine::run;

#[test]
fn a_build_compares_the_replica_that_a_move_adds() {
    run(1, async {
        let cluster = Cluster::with_views(InjectedBugs::NONE, 2, 1, &[]).await;
        cluster.stop_balancer().await;
        let (old, others) = cluster.replicas(0);
        let (from, to) = (old[0], others[0]);
        to.inject("stream_before_fetch", Action::Delay(20 * SECOND));
        begin_move(0, from, to).await;
        to.hit("stream_before_fetch").await;
        from.run(One, &insert(0, 0, 1)).await;
        // The pending replica misses this write.
        from.set_hints(|hints| hints.window = Duration::ZERO);
        from.inject("rpc_send_write", Action::Fail);
        let update = "UPDATE k.t SET a = 2 WHERE p = 0 AND c = 0";
        from.request(One, update).await.unwrap_err();
        from.end_injections();
        cluster.create_views(&[BY_A]).await;

        // A replica that still had the old value would assert its row now.
        from.run(One, "UPDATE k.t SET b = 7 WHERE p = 0 AND c = 0")
            .await;
        cluster.await_view_updates().await;
        assert_eq!(from.run(Quorum, "SELECT a FROM k.by_a").await, [2]);
        end_move(0, to).await;
        cluster.assert_views_equal_base().await;
    });
}

#[test]
fn a_stale_replica_does_not_build_without_a_majority() {
    run(1, async {
        let mut cluster = Cluster::with_views(InjectedBugs::NONE, 5, 3, &[]).await;
        cluster.stop_balancer().await;
        cluster.node(1).run(All, &insert(0, 0, 1)).await;
        let (replicas, others) = cluster.replicas(0);
        let (stale, down) = (replicas[0].number, [replicas[1].number, replicas[2].number]);
        let up = others[0].number;
        cluster.stop_hints();
        let (_, machine) = cluster.lose(stale).await;
        let update = "UPDATE k.t SET a = 2 WHERE p = 0 AND c = 0";
        cluster.node(up).run(Quorum, update).await;
        cluster.start(stale, machine).await;
        sleep(5 * SECOND).await;
        for member in &cluster.members {
            member.inject("view_build_step", Action::Fail);
        }
        cluster.node(up).run(One, BY_A).await;
        let mut machines = Vec::new();
        for number in down {
            machines.push((number, cluster.lose(number).await.1));
        }
        cluster.node(stale).end_injections();
        sleep(20 * SECOND).await;
        let built = cluster.node(stale).metric("messina_view_build_rows_total");
        assert_eq!(built, 0);

        for (number, machine) in machines {
            cluster.start(number, machine).await;
        }
        cluster
            .members
            .iter()
            .for_each(super::Member::end_injections);
        cluster.await_builds().await;
        let rows = cluster.node(up).run(Quorum, "SELECT a FROM k.by_a").await;
        assert_eq!(rows, [2]);
    });
}

#[test]
fn a_build_repairs_static_columns_and_all_of_a_large_row() {
    const TABLE: &str = "CREATE TABLE k.t (p int, c int, a int, s int STATIC, m map<int, text>, z int, PRIMARY KEY (p, c))";
    const VIEW: &str = "CREATE MATERIALIZED VIEW k.by_a AS SELECT a, p, c FROM k.t \
                        WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c)";
    run(1, async {
        let mut cluster = Cluster::with_bugs(InjectedBugs::NONE, 3, 3, TABLE).await;
        cluster.stop_hints();
        let (_, machine) = cluster.lose(3).await;
        let first = cluster.node(1);
        let row = "INSERT INTO k.t (p, c, a, s, z) VALUES (0, 0, 1, 2, 3)";
        first.run(Quorum, row).await;
        for key in 0..10 {
            let value = "x".repeat(9_000);
            let update = format!("UPDATE k.t SET m[{key}] = '{value}' WHERE p = 0 AND c = 0");
            first.run(Quorum, &update).await;
        }
        cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        cluster.create_views(&[VIEW]).await;
        for columns in ["a, s, z", "m[0]", "m[5]", "m[9]"] {
            let select = format!("SELECT {columns} FROM k.t WHERE p = 0");
            let rows = cluster.node(3).select(One, &select).await;
            assert!(rows.iter().flatten().all(Option::is_some), "{columns}");
            assert_eq!(rows, cluster.node(1).select(One, &select).await);
        }
    });
}
