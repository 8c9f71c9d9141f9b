//! Tables that are strongly consistent by their own option, in a keyspace that is not.

use cql_protocol::ErrorCode;
use cql_types::Consistency::{All, LocalOne, One};
use messina_sim::tablets::tablets;
use node_env::injection::Action;
use tokio::time::sleep;

use super::strong::leader_and_followers;
use super::{Cluster, SECOND, all_keys, replication, until};
use crate::machine::run;

const TABLE: &str = "CREATE TABLE k.t (p int PRIMARY KEY, v int) WITH transactional_mode = 'full'";

#[test]
fn no_read_at_one_is_stale() {
    const READS: [&str; 5] = [
        "SELECT p FROM k.t WHERE p = 0",
        "SELECT p FROM k.t WHERE p IN (0, 1)",
        "SELECT p FROM k.t",
        "SELECT p FROM k.t WHERE v = 1",
        "SELECT p FROM k.by_v WHERE v = 1",
    ];
    run(1, async {
        let cluster = Cluster::new(3, 3, TABLE).await;
        for definition in [
            "CREATE INDEX ON k.t (v)",
            "CREATE MATERIALIZED VIEW k.by_v AS SELECT * FROM k.t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)",
        ] {
            cluster.node(1).run(One, definition).await;
        }
        sleep(10 * SECOND).await;
        let (leader, followers) = leader_and_followers(&cluster);
        let behind = followers[0];
        for point in ["rpc_receive_tablet_raft", "rpc_send_tablet_raft"] {
            behind.inject(point, Action::Fail);
        }
        // The node may lead the tablet of the view, which must then elect another leader.
        leader
            .run(
                One,
                "INSERT INTO k.t (p, v) VALUES (0, 1) USING TIMEOUT 60s",
            )
            .await;
        for level in [One, LocalOne] {
            for read in READS {
                match behind.request(level, read).await {
                    Ok(keys) => assert_eq!(keys, [0], "{read}"),
                    Err(error) => assert_eq!(error.code(), Some(ErrorCode::ReadTimeout), "{read}"),
                }
            }
        }
        behind.end_injections();
        sleep(5 * SECOND).await;
        for read in READS {
            assert_eq!(behind.run(One, read).await, [0], "{read}");
        }
    });
}

#[test]
fn each_table_keeps_its_consistency_through_a_replication_change_and_a_crash() {
    const TABLES: [(&str, bool); 3] = [("k.t", true), ("k.twin", true), ("k.plain", false)];
    run(1, async {
        let mut cluster = Cluster::new(3, 2, TABLE).await;
        let first = cluster.node(1);
        first.run(One, "CREATE TABLE k.twin LIKE k.t").await;
        first
            .run(
                One,
                "CREATE TABLE k.plain LIKE k.t WITH transactional_mode = 'off'",
            )
            .await;
        for (table, _) in TABLES {
            for key in all_keys() {
                first.insert(All, table, key).await.unwrap();
            }
        }
        first
            .run(One, &format!("ALTER KEYSPACE k WITH {}", replication(3)))
            .await;
        cluster.settle(3).await;
        let machine = cluster.kill(3).await;
        cluster.start(3, machine).await;
        sleep(5 * SECOND).await;
        let scan = |table| format!("SELECT p FROM {table}");
        for (table, _) in TABLES {
            assert_eq!(cluster.node(3).run(One, &scan(table)).await, all_keys());
        }
        for number in [1, 2] {
            cluster.lose(number).await;
        }
        for (table, needs_majority) in TABLES {
            let read = cluster.node(3).request(One, &scan(table)).await;
            let code = read.err().and_then(|error| error.code());
            assert_eq!(
                code,
                needs_majority.then_some(ErrorCode::Unavailable),
                "{table}"
            );
        }
    });
}

#[test]
fn idle_leaders_move_to_the_data_center_that_their_keyspace_prefers() {
    run(1, async {
        let mut cluster = Cluster::new(2, 2, "DROP KEYSPACE k").await;
        let mut machine = cluster.machine(3);
        machine.options.identity.data_center = "west".to_owned();
        cluster.start(3, machine).await;
        sleep(SECOND).await;
        let first = cluster.node(1);
        let keyspace = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2, 'west': 1} \
            AND leader_data_center = 'datacenter1'";
        let warnings = first.warnings(keyspace).await;
        assert!(warnings.contains("holds only for tables"), "{warnings}");
        first.run(One, TABLE).await;
        cluster.stop_balancer().await;
        sleep(40 * SECOND).await;
        let led = || cluster.node(3).node.shared.strong.led_groups();
        assert_eq!(led(), 0);
        let alter = "ALTER KEYSPACE k WITH leader_data_center = 'west'";
        assert_eq!(first.warnings(alter).await, "");
        let count = tablets(&first.state()).len() as u64;
        until("the west leads all tablets", || led() == count).await;
    });
}
